redlock_tests(bench TIMEOUT 600 LIBRARIES test_redis PkgConfig::jansson DEPENDS redlock_bench)
target_sources(test_bench_results PRIVATE ${PROJECT_SOURCE_DIR}/tools/bench/results.c)
target_compile_definitions(test_bench_program PRIVATE BENCH_PATH="$<TARGET_FILE:redlock_bench>"
    REDSYNC_SOURCE="${PROJECT_SOURCE_DIR}/tools/bench/redsync"
    REDSYNC_PATH="${CMAKE_CURRENT_BINARY_DIR}/redsync-bench")
