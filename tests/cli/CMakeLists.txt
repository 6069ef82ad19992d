# The names of both shims have a space, so that every run shows that the tests allow one in a path.
# Shells load this library too, and they have no sanitizer runtime.
add_library(test_virtual_clock MODULE shim/virtual_clock.c)
set_target_properties(test_virtual_clock PROPERTIES OUTPUT_NAME "virtual clock")
target_compile_options(test_virtual_clock PRIVATE -fno-sanitize=all)
target_link_options(test_virtual_clock PRIVATE -fno-sanitize=all)

redlock_tests(cli TIMEOUT 600 LIBRARIES test_redis PkgConfig::jansson DEPENDS redlock_cli test_virtual_clock)
target_compile_definitions(test_cli_helpers PRIVATE
    VIRTUAL_CLOCK_LIBRARY="$<TARGET_FILE:test_virtual_clock>")

set(cli_with_long_timeouts "${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/redlock $<CONFIG>")
file(GENERATE OUTPUT ${cli_with_long_timeouts} INPUT ${CMAKE_CURRENT_SOURCE_DIR}/shim/redlock.in)
foreach(name IN LISTS names)
    set(cli ${cli_with_long_timeouts})
    if(name MATCHES "^cli_(args|maintenance|remedies|secrets)")
        set(cli $<TARGET_FILE:redlock_cli>)
    endif()
    target_compile_definitions(test_cli_${name} PRIVATE REDLOCK_CLI_PATH="${cli}")
endforeach()
target_compile_definitions(test_cli_cli_json PRIVATE
    MANUAL_PATH="${PROJECT_SOURCE_DIR}/docs/man/redlock.1.md")
target_compile_definitions(test_cli_cli_completion PRIVATE
    CLI_DIRECTORY="$<TARGET_FILE_DIR:redlock_cli>"
    COMPLETION_DIRECTORY="${PROJECT_SOURCE_DIR}/tools/cli/completion")
if(REDLOCK_BUILD_HARNESS)
    add_dependencies(test_cli_cli_secrets redlock_chaos redlock_bench)
    target_compile_definitions(test_cli_cli_secrets PRIVATE
        CHAOS_PATH="$<TARGET_FILE:redlock_chaos>" BENCH_PATH="$<TARGET_FILE:redlock_bench>")
endif()
