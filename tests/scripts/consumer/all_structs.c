/*
 * Passes every public struct to the library. check_struct_growth.sh runs this under
 * AddressSanitizer against a library with larger structs. The nodes do not exist, which is enough
 * to fill every output.
 */
#undef NDEBUG
#include <assert.h>
#include <redlock_admin.h>
#include <redlock_monitor.h>
#include <string.h>

enum {
    NODES = 2
};

static const char uris[] = "unix:///nonexistent/first,unix:///nonexistent/second";

/* A wrong array stride would misplace the second address. */
static void check_and_clear(redlock_node_result results[NODES])
{
    assert(strstr(results[0].address, "first") != NULL);
    assert(strstr(results[1].address, "second") != NULL);
    memset(results, 0, NODES * sizeof results[0]);
}

static void use_locks(redlock_client *client)
{
    redlock_node_result results[NODES];
    redlock_error error;
    redlock_lock_options options = {0};
    redlock_lock *lock;
    int rc;

    rc = redlock_acquire(client, "key", 1000, &options, &lock, &error);
    assert(rc == REDLOCK_NO_QUORUM && error.code == rc && error.node_count == NODES);
    check_and_clear(error.nodes);
    rc = redlock_start_acquire(client, "key", 1000, &options, &lock, &error);
    assert(rc == REDLOCK_OK);
    redlock_node_results(lock, results, NODES);
    check_and_clear(results);
    redlock_release(lock, &error);
    check_and_clear(error.nodes);
}

static void use_administration(redlock_client *client)
{
    redlock_error error;
    int64_t wait_ms;
    int rc = redlock_initialize_nodes(client, 0, &wait_ms, &error);

    assert(rc == REDLOCK_NO_QUORUM);
    check_and_clear(error.nodes);
}

static void use_monitoring(redlock_client *client)
{
    redlock_stats stats;
    redlock_node_result results[NODES];
    redlock_node_health health[NODES];
    redlock_inspection inspection;
    int rc = redlock_inspect(client, "key", 0, &inspection, results, NODES, NULL);

    assert(rc == REDLOCK_OK && inspection.state == REDLOCK_LOCK_UNKNOWN);
    check_and_clear(results);
    redlock_health(client, health, NODES);
    assert(strstr(health[1].address, "second") != NULL);
    redlock_stats_get(client, &stats);
    assert(stats.no_quorum > 0);
}

int main(void)
{
    redlock_error error = {0};
    redlock_options options = {0};
    redlock_client *client;

    options.max_ttl_ms = 5000;
    if (redlock_client_new(uris, &options, &client, &error) != REDLOCK_OK)
        return 1;
    use_locks(client);
    use_administration(client);
    use_monitoring(client);
    redlock_client_free(client);
    return 0;
}
