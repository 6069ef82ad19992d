# tests/<label>/test_*.c   one Check program each
# tests/<label>/*.c        helpers, linked into each program with that label
# tests/support/*.c        linked into every program
# tests/scripts/*.sh       one test each
#
# Most tests spend their time waiting, so the presets run many more tests at once than there are
# cores. The simulations are CPU-bound and run one at a time beside the others. CTest starts tests
# in the order in which they are added, until it has recorded their durations.
pkg_check_modules(check REQUIRED IMPORTED_TARGET check)
include_directories(support ${PROJECT_SOURCE_DIR}/tools)
add_library(test_support OBJECT support/marks.c support/support.c)
target_link_libraries(test_support PRIVATE PkgConfig::check)
target_link_options(test_support INTERFACE "LINKER:--wrap=_mark_point")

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

# redlock_tests(label timeout_seconds [helper folders...]) adds the test programs in <label>/.
function(redlock_tests label seconds)
    # Skip these under ThreadSanitizer: the simulator is single-threaded, and the CLI has only
    # the library's threads, which the integration tests cover.
    if(REDLOCK_SANITIZE MATCHES "thread" AND label MATCHES "^(sim|cli)$")
        return()
    endif()
    set(helpers)
    foreach(folder IN LISTS label ARGN)
        file(GLOB files CONFIGURE_DEPENDS ${folder}/*.c)
        list(FILTER files EXCLUDE REGEX "/test_[^/]*$")
        list(APPEND helpers ${files})
    endforeach()
    set(with_servers OFF)
    if("support/redis" IN_LIST ARGN)
        set(with_servers ON) # the server fixture needs clock plans to skew clocks
        list(APPEND helpers ${PROJECT_SOURCE_DIR}/tools/testkit/faketime/clock_plan.c)
    endif()
    if(helpers)
        add_library(test_${label}_helpers OBJECT ${helpers})
        target_include_directories(test_${label}_helpers PUBLIC ${PROJECT_SOURCE_DIR}/src ${label} ${ARGN})
        target_link_libraries(test_${label}_helpers PUBLIC ${hiredis_target} PkgConfig::check Threads::Threads)
        target_include_directories(test_${label}_helpers PUBLIC ${PROJECT_SOURCE_DIR}/include)
        target_compile_definitions(test_${label}_helpers PRIVATE REDLOCK_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
    endif()
    if(with_servers AND TARGET redlock_clock_preload)
        target_compile_definitions(test_${label}_helpers PUBLIC
            SERVERS_CLOCK_PRELOAD="$<TARGET_FILE:redlock_clock_preload>")
    endif()

    file(GLOB_RECURSE tests CONFIGURE_DEPENDS ${label}/test_*.c)
    if(REDLOCK_SANITIZE MATCHES "thread" AND label STREQUAL unit) # only these use threads
        list(FILTER tests INCLUDE REGEX "/test_bench_[^/]*$")
    endif()
    if(NOT TARGET redlock_clock_preload)
        list(FILTER tests EXCLUDE REGEX "integration/test_(clock_faults|drift)[.]c$")
    endif()
    foreach(source IN LISTS tests)
        get_filename_component(name ${source} NAME_WE)
        string(REGEX REPLACE "^test_" "" name ${name})
        add_executable(test_${label}_${name} ${source})
        target_include_directories(test_${label}_${name} PRIVATE ${PROJECT_SOURCE_DIR}/src ${label} ${ARGN})
        target_link_libraries(test_${label}_${name} PRIVATE redlock_objects test_support PkgConfig::check)
        if(helpers)
            target_link_libraries(test_${label}_${name} PRIVATE test_${label}_helpers)
        endif()
        if(with_servers AND TARGET redlock_clock_preload)
            add_dependencies(test_${label}_${name} redlock_clock_preload)
        endif()
        if(TARGET redlock_cli)
            set(cli $<TARGET_FILE:redlock_cli>)
            if(label STREQUAL "cli" AND NOT name MATCHES "^cli_(args|remedies)")
                set(cli ${cli_with_long_timeouts})
                add_dependencies(test_${label}_${name} test_virtual_clock)
            endif()
            target_compile_definitions(test_${label}_${name} PRIVATE REDLOCK_CLI_PATH="${cli}")
            add_dependencies(test_${label}_${name} redlock_cli)
        endif()
        add_test(NAME ${label}.${name} COMMAND test_${label}_${name})
        set_tests_properties(${label}.${name} PROPERTIES
            LABELS ${label} TIMEOUT ${seconds} SKIP_RETURN_CODE 77 ENVIRONMENT "${environment}")
        # LeakSanitizer scans every process at exit, which takes far longer than one of these cases.
        if(REDLOCK_SANITIZE AND label MATCHES "^(unit|sim)$" AND NOT name MATCHES "^bench_")
            set_property(TEST ${label}.${name} APPEND PROPERTY ENVIRONMENT CK_FORK=no)
        endif()
        if(label STREQUAL sim)
            set_tests_properties(${label}.${name} PROPERTIES RESOURCE_LOCK cpu)
            set_property(TEST ${label}.${name} APPEND PROPERTY ENVIRONMENT CK_TIMEOUT_MULTIPLIER=10)
        endif()
    endforeach()
endfunction()

redlock_tests(unit 600)
# Inject allocation failures.
if(TARGET test_unit_conn_failures)
    target_link_options(test_unit_conn_failures PRIVATE
        "LINKER:--wrap=malloc,--wrap=calloc,--wrap=realloc")
endif()
redlock_tests(sim 1800 support/sim)
# Refuse to queue a request.
if(TARGET test_sim_bounds)
    target_link_options(test_sim_bounds PRIVATE "LINKER:--wrap=redlock__conn_request")
endif()
# Substitute other ways of choosing fencing tokens.
if(TARGET test_sim_fencing)
    target_link_options(test_sim_fencing PRIVATE "LINKER:--wrap=redlock__fence_choose")
endif()
# Count how often lease deadlines are handled.
if(TARGET test_sim_scale)
    target_link_options(test_sim_scale PRIVATE "LINKER:--wrap=redlock__lease_handle_deadline")
endif()
# Count allocated bytes.
if(TARGET test_sim_reported_cases)
    target_link_options(test_sim_reported_cases PRIVATE
        "LINKER:--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strndup,--wrap=free")
endif()
redlock_tests(integration 900 support/redis)
target_link_options(test_integration_errors PRIVATE "LINKER:--wrap=calloc")
target_link_options(test_integration_system_calls PRIVATE "LINKER:--wrap=send")
if(TARGET test_integration_clock_faults)
    target_link_libraries(test_integration_clock_faults PRIVATE ${CMAKE_DL_LIBS})
endif()
if(TARGET redlock_cli)
    set(cli_with_long_timeouts ${CMAKE_CURRENT_BINARY_DIR}/redlock-$<CONFIG>)
    file(GENERATE OUTPUT ${cli_with_long_timeouts} INPUT ${CMAKE_CURRENT_SOURCE_DIR}/cli/shim/redlock.in)
    redlock_tests(cli 600 support/redis)
endif()
if(TARGET test_cli_helpers)
    # Shells load this library too, and they have no sanitizer runtime.
    add_library(test_virtual_clock MODULE cli/shim/virtual_clock.c)
    target_compile_options(test_virtual_clock PRIVATE -fno-sanitize=all)
    target_link_options(test_virtual_clock PRIVATE -fno-sanitize=all)
    target_compile_definitions(test_cli_helpers PRIVATE
        VIRTUAL_CLOCK_LIBRARY="$<TARGET_FILE:test_virtual_clock>")
endif()

# Tests of the fault-injection harness.
if(TARGET chaos)
    file(GLOB helpers CONFIGURE_DEPENDS chaos/*.c)
    list(FILTER helpers EXCLUDE REGEX "/test_[^/]*$")
    add_library(test_chaos_helpers OBJECT ${helpers} support/redis/servers.c)
    target_include_directories(test_chaos_helpers PUBLIC chaos support/redis)
    target_compile_definitions(test_chaos_helpers PUBLIC REDLOCK_SOURCE_DIR="${PROJECT_SOURCE_DIR}"
        SERVERS_CLOCK_PRELOAD="$<TARGET_FILE:redlock_clock_preload>")
    # Bypass wrappers such as pyenv's, which can take many seconds to start on a busy machine.
    execute_process(COMMAND python3 -c "import sys; print(sys.executable, end='')" OUTPUT_VARIABLE python)
    target_compile_definitions(test_chaos_helpers PUBLIC PYTHON="${python}")
    target_link_libraries(test_chaos_helpers PUBLIC chaos PkgConfig::check)
    file(GLOB tests CONFIGURE_DEPENDS chaos/test_*.c testkit/test_*.c)
    if(REDLOCK_SANITIZE MATCHES "thread") # only these use threads
        list(FILTER tests INCLUDE REGEX "/test_(proxy|proxy_flows|proxy_triggers|resource|worker)[.]c$")
    endif()
    foreach(source IN LISTS tests)
        get_filename_component(name ${source} NAME_WE)
        string(REGEX REPLACE "^test_" "" name ${name})
        add_executable(test_chaos_${name} ${source})
        target_link_libraries(test_chaos_${name} PRIVATE test_chaos_helpers chaos redlock_static
            test_support)
        foreach(program redlock_chaos redlock_chaos_control)
            if(TARGET ${program})
                target_compile_definitions(test_chaos_${name} PRIVATE ${program}_path="$<TARGET_FILE:${program}>")
                add_dependencies(test_chaos_${name} ${program})
            endif()
        endforeach()
        add_dependencies(test_chaos_${name} redlock_clock_preload)
        add_test(NAME chaos.${name} COMMAND test_chaos_${name})
        set_tests_properties(chaos.${name} PROPERTIES
            LABELS chaos TIMEOUT 300 SKIP_RETURN_CODE 77 ENVIRONMENT "${environment}")
    endforeach()
    if(NOT REDLOCK_SANITIZE) # sanitizers do not apply to the browser
        add_test(NAME chaos.browser COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/chaos/check_browser.sh)
        set_tests_properties(chaos.browser PROPERTIES LABELS chaos TIMEOUT 300 SKIP_RETURN_CODE 77
            ENVIRONMENT "CHAOS_REPORT_TEST=$<TARGET_FILE:test_chaos_report>")
    endif()
    # Complete runs of the harness. Sanitizer builds cover its modules with the programs above.
    if(NOT REDLOCK_SANITIZE AND TARGET redlock_chaos AND TARGET redlock_chaos_control)
        set(chaos $<TARGET_FILE:redlock_chaos>)
        set(failures ${CMAKE_CURRENT_BINARY_DIR}/chaos-failures)
        set(run_scenarios ${CMAKE_CURRENT_SOURCE_DIR}/chaos/check_scenarios.sh ${chaos} ${failures})
        # These scenarios have no latency or availability thresholds, so they pass on a busy machine.
        set(scenarios partition-sides empty-restart-guard empty-restart-noguard freeze-holder-blind)
        add_test(NAME chaos.smoke_process COMMAND ${run_scenarios} default process ${scenarios})
        add_test(NAME chaos.smoke_docker COMMAND ${run_scenarios} ci docker ${scenarios})
        add_test(NAME chaos.all_scenarios COMMAND ${run_scenarios} full process all)
        add_test(NAME chaos.compare COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/chaos/check_compare.py
            ${chaos} ${failures})
        add_test(NAME chaos.cli COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/chaos/check_cli.sh)
        set_tests_properties(chaos.smoke_process chaos.smoke_docker chaos.all_scenarios chaos.compare
            chaos.cli PROPERTIES LABELS chaos TIMEOUT 600 SKIP_RETURN_CODE 77)
        set_tests_properties(chaos.cli PROPERTIES ENVIRONMENT "REDLOCK_CHAOS=${chaos}")
        # Many of the other scenarios do have such thresholds, and need the machine to themselves.
        set_tests_properties(chaos.all_scenarios PROPERTIES RUN_SERIAL ON TIMEOUT 3600)
        # The first test that needs the Docker image may have to build it.
        set_tests_properties(chaos.smoke_docker chaos.db chaos.cli PROPERTIES RESOURCE_LOCK docker)
    endif()
endif()

# The scripts check the sources and the installed package, so sanitizer builds skip them.
if(NOT REDLOCK_SANITIZE)
    file(GLOB scripts CONFIGURE_DEPENDS scripts/*.sh)
    foreach(script IN LISTS scripts)
        get_filename_component(name ${script} NAME_WE)
        add_test(NAME scripts.${name} COMMAND ${script})
        set_tests_properties(scripts.${name} PROPERTIES
            LABELS scripts TIMEOUT 600 SKIP_RETURN_CODE 77
            ENVIRONMENT "REDLOCK_SOURCE_DIR=${PROJECT_SOURCE_DIR};REDLOCK_BUILD_DIR=${PROJECT_BINARY_DIR};CC=${CMAKE_C_COMPILER}")
    endforeach()
    # The scenarios of the quick start need the machine to themselves.
    add_test(NAME scripts.quickstart COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/scripts/check_readme.sh --quickstart)
    set_tests_properties(scripts.quickstart PROPERTIES LABELS scripts TIMEOUT 900 SKIP_RETURN_CODE 77
        RUN_SERIAL ON ENVIRONMENT "REDLOCK_BUILD_DIR=${PROJECT_BINARY_DIR}")
endif()
