# LeakSanitizer and gcov run at every process exit, which takes far longer than one of these cases.
if(REDLOCK_SANITIZE OR REDLOCK_COVERAGE)
    list(APPEND environment CK_FORK=no)
endif()
redlock_tests(unit TIMEOUT 600)

# Run an engine against model servers.
target_link_libraries(test_unit_monitor PRIVATE fuzz_cluster)
# Inject allocation failures.
target_link_options(test_unit_conn_failures PRIVATE
    "LINKER:--wrap=malloc,--wrap=calloc,--wrap=realloc")
# Count freed leases, and align them to pages.
target_link_options(test_unit_lease_table PRIVATE "LINKER:--wrap=redlock__lease_free,--wrap=calloc")
# Replace the slot map.
target_link_options(test_unit_replica_queue PRIVATE
    "LINKER:--wrap=redlock__router_find_host,--wrap=redlock__router_find_shard")
