# Each folder is a CTest label and has its own CMakeLists.txt.
#
# Most tests spend their time waiting, so the presets run many more tests at once than there are
# cores. The simulations are CPU-bound and run one at a time beside the others. CTest starts tests
# in the order in which they are added, until it has recorded their durations.
pkg_check_modules(check REQUIRED IMPORTED_TARGET check)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
set(CMAKE_LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
include_directories(support ${PROJECT_SOURCE_DIR}/include ${PROJECT_SOURCE_DIR}/src ${PROJECT_SOURCE_DIR}/tools)
add_compile_definitions(REDLOCK__HAS_TLS=$<BOOL:${REDLOCK_TLS}>)

add_library(test_support OBJECT support/marks.c support/support.c support/watchdog.c)
target_link_libraries(test_support PRIVATE PkgConfig::check)
target_link_options(test_support INTERFACE
    "LINKER:--wrap=_mark_point,--wrap=_tcase_add_test,--wrap=tcase_set_timeout")

set(environment
    "CK_DEFAULT_TIMEOUT=60" # timeouts only detect hangs; Check's 4 s is too short under load
    "ASAN_OPTIONS=halt_on_error=1:detect_leaks=1:detect_stack_use_after_return=1"
    "UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1"
    "TSAN_OPTIONS=halt_on_error=1:second_deadlock_stack=1")
if(REDLOCK_SANITIZE) # sanitizers look for memory errors and races, which needs fewer seeds
    list(APPEND environment "REDLOCK_SIM_SEEDS=40")
endif()
if(REDLOCK_SANITIZE MATCHES "thread")
    list(APPEND environment "CK_FORK=no") # a forked child of a threaded parent confuses TSan
endif()

# Add a static library of fixtures from the files in a folder that are not named test_*.c.
function(redlock_fixtures target folder)
    file(GLOB sources CONFIGURE_DEPENDS ${folder}/*.c)
    list(FILTER sources EXCLUDE REGEX "/test_[^/]*$")
    if(sources)
        add_library(${target} STATIC ${sources})
        target_include_directories(${target} PUBLIC ${folder})
        target_compile_definitions(${target} PUBLIC REDLOCK_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
        target_link_libraries(${target} PUBLIC ${ARGN} redlock_static ${hiredis_target} PkgConfig::check)
    endif()
endfunction()

# Build each test_<name>.c below the current folder as test_<label>_<name>, and register it as
# <label>.<name>. The folder's other C files become test_<label>_helpers. Set `names` in the caller.
#
#   TIMEOUT      seconds for each program
#   THREADED     regular expression for the names to run under ThreadSanitizer (default: all)
#   LIBRARIES    libraries to link
#   DEPENDS      targets that the tests need at run time
#   ENVIRONMENT  additional NAME=value settings
#   PROPERTIES   additional CTest properties
function(redlock_tests label)
    cmake_parse_arguments(arg "" "TIMEOUT;THREADED" "LIBRARIES;DEPENDS;ENVIRONMENT;PROPERTIES" ${ARGN})
    redlock_fixtures(test_${label}_helpers ${CMAKE_CURRENT_SOURCE_DIR} ${arg_LIBRARIES})
    list(APPEND environment ${arg_ENVIRONMENT})
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS test_*.c)
    if(CMAKE_CXX_COMPILER_LOADED)
        file(GLOB cxx_sources CONFIGURE_DEPENDS test_*.cpp)
        list(APPEND sources ${cxx_sources})
    endif()
    set(names)
    foreach(source IN LISTS sources)
        string(REGEX REPLACE "^.*/test_(.*)[.]c(pp)?$" "\\1" name ${source})
        if(REDLOCK_SANITIZE MATCHES "thread" AND arg_THREADED AND NOT name MATCHES "${arg_THREADED}")
            continue()
        endif()
        list(APPEND names ${name})
        set(target test_${label}_${name})
        add_executable(${target} ${source})
        target_link_libraries(${target} PRIVATE $<TARGET_NAME_IF_EXISTS:test_${label}_helpers>
            ${arg_LIBRARIES} redlock_objects test_support PkgConfig::check)
        if(arg_DEPENDS)
            add_dependencies(${target} ${arg_DEPENDS})
        endif()
        add_test(NAME ${label}.${name} COMMAND ${target})
        set_tests_properties(${label}.${name} PROPERTIES LABELS ${label} TIMEOUT ${arg_TIMEOUT}
            SKIP_RETURN_CODE 77 ENVIRONMENT "${environment}" ${arg_PROPERTIES})
    endforeach()
    set(names ${names} PARENT_SCOPE)
endfunction()

redlock_fixtures(test_redis support/redis testkit)

# ThreadSanitizer skips the single-threaded tests. It also skips the CLI, which has only the
# library's threads.
if(NOT REDLOCK_SANITIZE MATCHES "thread")
    add_subdirectory(unit)
    add_subdirectory(sim)
    add_subdirectory(fuzz)
    add_subdirectory(sweep)
endif()
add_subdirectory(integration)
add_subdirectory(testkit)
if(REDLOCK_BUILD_CLI AND NOT REDLOCK_SANITIZE MATCHES "thread")
    add_subdirectory(cli)
endif()
if(REDLOCK_BUILD_HARNESS)
    add_subdirectory(chaos)
    add_subdirectory(bench)
endif()
# The scripts check the sources and the installed package, so sanitizer builds skip them.
if(NOT REDLOCK_SANITIZE)
    add_subdirectory(scripts)
    add_subdirectory(packaging)
    add_subdirectory(model)
    if(REDLOCK_BUILD_CLI AND BUILD_SHARED_LIBS)
        add_subdirectory(examples)
    endif()
endif()
