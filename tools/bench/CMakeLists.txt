# The benchmark.
add_executable(redlock_bench
    baseline.c
    bench.c
    counters.c
    event_loop.c
    fleet.c
    handover.c
    main.c
    measure.c
    network.c
    options.c
    redsync.c
    results.c
    waiting.c
    workloads.c)
set_target_properties(redlock_bench PROPERTIES OUTPUT_NAME redlock-bench)
target_link_libraries(redlock_bench PRIVATE testkit redlock_static PkgConfig::jansson)

if(REDLOCK_INSTALL)
    install(TARGETS redlock_bench)
endif()
