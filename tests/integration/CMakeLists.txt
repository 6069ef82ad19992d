# Only the test of redlock.hpp needs C++. It must use the same sanitizer runtime as the C code.
include(CheckLanguage)
check_language(CXX)
if(CMAKE_CXX_COMPILER AND (CMAKE_C_COMPILER_ID STREQUAL GNU OR NOT REDLOCK_SANITIZE))
    enable_language(CXX)
    set(CMAKE_CXX_STANDARD 17)
else()
    add_test(NAME integration.cpp COMMAND sh -c "echo 'skipped: needs a matching C++ compiler'; exit 77")
    set_tests_properties(integration.cpp PROPERTIES LABELS integration SKIP_RETURN_CODE 77)
endif()

redlock_tests(integration TIMEOUT 900 LIBRARIES test_redis)

string(COMPARE NOTEQUAL "${REDLOCK_SANITIZE}" "" is_sanitized)
target_compile_definitions(test_integration_stack PRIVATE IS_SANITIZED=${is_sanitized})
target_link_options(test_integration_helpers INTERFACE
    "LINKER:--wrap=redlock__clock_ns,--wrap=redlock__watch_poll")
target_link_options(test_integration_outputs PRIVATE "LINKER:--wrap=malloc,--wrap=calloc")
target_link_options(test_integration_descriptors PRIVATE
    "LINKER:--wrap=socket,--wrap=epoll_create1,--wrap=pipe,--wrap=pipe2,--wrap=open,--wrap=open64"
    "LINKER:--wrap=getaddrinfo,--wrap=redlock__tls_new")
target_link_options(test_integration_errors PRIVATE "LINKER:--wrap=calloc")
target_link_options(test_integration_system_calls PRIVATE "LINKER:--wrap=send,--wrap=syscall")
target_link_options(test_integration_several_keys_in_doubt PRIVATE
    "LINKER:--wrap=redlock__extend_locked")
