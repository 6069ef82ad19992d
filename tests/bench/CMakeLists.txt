redlock_tests(bench TIMEOUT 600 LIBRARIES test_redis)
