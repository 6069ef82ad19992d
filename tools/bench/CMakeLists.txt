# The benchmark.
target_sources(redlock_cli PRIVATE
    baseline/baseline.c
    baseline/event_loop.c
    baseline/queue.c
    client.c
    connect.c
    histogram.c
    links.c
    main.c
    measure.c
    report.c
    reroute.c
    results.c
    servers.c
    threads.c
    workloads/basic.c
    workloads/contention.c
    workloads/faults.c
    workloads/faulty_nodes.c
    workloads/idle.c
    workloads/native.c
    workloads/scale.c
    workloads/setup.c
    workloads/worker_processes.c
    workloads/workers.c)
target_include_directories(redlock_cli PRIVATE ${PROJECT_BINARY_DIR}/generated)
target_link_libraries(redlock_cli PRIVATE testkit)
