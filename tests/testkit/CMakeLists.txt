redlock_tests(testkit TIMEOUT 600 THREADED "^proxy" LIBRARIES test_redis ${CMAKE_DL_LIBS})

# The first test that needs the Docker image may have to build it.
if(TEST testkit.db)
    set_tests_properties(testkit.db PROPERTIES RESOURCE_LOCK docker)
endif()
