# The fault-injection harness. Its tests link everything except main.c.
add_library(chaos STATIC
    args.c
    checker/analysis.c
    checker/critical_section.c
    checker/deadline.c
    checker/errors.c
    checker/fenced_writes.c
    checker/fencing_order.c
    checker/leaks.c
    checker/mutex.c
    checker/orphans.c
    checker/perf.c
    checker/recovery.c
    checker/validity.c
    checker/verdict.c
    client/external.c
    client/libredlock.c
    compare.c
    history/history.c
    history/intervals.c
    history/leases.c
    history/model.c
    history/observer.c
    history/parser.c
    nemesis/client.c
    nemesis/nemesis.c
    report/atomic_file.c
    report/charts.c
    report/comparison.c
    report/format.c
    report/html.c
    report/json.c
    report/lease_plot.c
    report/plot.c
    report/report_chapter.c
    report/report_html.c
    report/report_style.c
    report/text.c
    report/timeline.c
    run/run.c
    run/scripted.c
    run/workers.c
    scenario/clock.c
    scenario/crash.c
    scenario/mutants.c
    scenario/network.c
    scenario/pause.c
    scenario/registry.c
    scenario/server_errors.c
    scenario/soak.c
    suite.c
    workload/config.c
    workload/contender.c
    workload/events.c
    workload/line_reader.c
    workload/ops.c
    workload/pool.c
    workload/resource.c
    workload/scripted.c
    workload/spawn.c
    workload/worker.c)
target_compile_definitions(chaos PRIVATE CHAOS_VERSION="${PROJECT_VERSION}")
target_link_libraries(chaos PUBLIC testkit redlock_static)

add_executable(redlock_chaos main.c)
set_target_properties(redlock_chaos PROPERTIES OUTPUT_NAME redlock-chaos)
target_link_libraries(redlock_chaos PRIVATE chaos)

# The worker for negative controls. It breaks the library by wrapping internal functions.
add_executable(redlock_chaos_control client/mutants.c)
set_target_properties(redlock_chaos_control PROPERTIES OUTPUT_NAME redlock-chaos-control)
target_include_directories(redlock_chaos_control PRIVATE ${PROJECT_SOURCE_DIR}/src)
target_link_libraries(redlock_chaos_control PRIVATE chaos)
foreach(function
    redlock__membership_update redlock__server_info_update redlock__fence_choose redlock__encode_fence_commit
    redlock__claim_abandon redlock__lease_handle_vote redlock__clock_ns setsockopt connect)
    target_link_options(redlock_chaos_control PRIVATE "LINKER:--wrap=${function}")
endforeach()
add_dependencies(redlock_chaos redlock_chaos_control)

if(REDLOCK_INSTALL)
    install(TARGETS redlock_chaos redlock_chaos_control)
    install(DIRECTORY adapters DESTINATION ${data_dir} USE_SOURCE_PERMISSIONS)
endif()
