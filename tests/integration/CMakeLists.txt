redlock_tests(integration TIMEOUT 900 LIBRARIES test_redis)

target_link_options(test_integration_errors PRIVATE "LINKER:--wrap=calloc")
target_link_options(test_integration_system_calls PRIVATE "LINKER:--wrap=send")
target_link_libraries(test_integration_clock_faults PRIVATE ${CMAKE_DL_LIBS})
