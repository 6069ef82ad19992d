/*
 * Fuzzes tickets. An accepted ticket must survive formatting. It is then imported, and
 * may yield a held lock only if the servers have the key and the ticket counts a quorum of them.
 */
#include <string.h>

#include "cluster.h"
#include "fuzz.h"
#include "util/arith.h"

bool fuzz_reached_goal;

static void check_round_trip(const struct redlock__ticket *ticket,
                             const struct redlock__ticket_list *list)
{
    char text[REDLOCK_TICKET_LEN];
    struct redlock__ticket copy;

    redlock__ticket_format(ticket, list, text);
    FUZZ_CHECK(redlock__ticket_parse(text, list, &copy) == 0);
    FUZZ_CHECK(strcmp(copy.value, ticket->value) == 0 && copy.fence == ticket->fence);
    FUZZ_CHECK(copy.ttl_ms == ticket->ttl_ms && copy.pinned_ttl_ms == ticket->pinned_ttl_ms);
    FUZZ_CHECK(copy.counted == ticket->counted && copy.distrusted == ticket->distrusted);
    FUZZ_CHECK(copy.hold_ms == ticket->hold_ms && copy.detached_ms == ticket->detached_ms);
    FUZZ_CHECK(memcmp(copy.runs, ticket->runs, sizeof copy.runs) == 0);
}

static void import_and_extend(const struct redlock__ticket *ticket, bool key_exists)
{
    struct redlock__engine_config engine_config = {.node_count = CLUSTER_NODES};
    struct redlock__lease_config config = {.ttl_ms = ticket->ttl_ms, .poll_ms = 150};
    struct cluster *cluster = cluster_new(engine_config, 0, TOPOLOGY_STANDALONE);
    struct redlock__engine *engine = cluster->engine;
    struct redlock__lease *lease;

    for (int i = 0; key_exists && i < CLUSTER_NODES; i++)
        (void)sim_server_set(&cluster->servers[i], "key", ticket->value, 1000, cluster->now_ns);
    FUZZ_CHECK(redlock__engine_import(engine, "key", 3, ticket, &config, cluster->now_ns, &lease) ==
               0);
    (void)redlock__engine_extend(engine, lease, 0, cluster->now_ns);
    cluster_settle(cluster);
    if (redlock__lease_is_held(lease, cluster->now_ns)) {
        FUZZ_CHECK(key_exists && redlock__count_nodes(ticket->counted) > CLUSTER_NODES / 2);
        cluster_check_validity(cluster, lease);
        fuzz_reached_goal = true;
    }
    (void)redlock__engine_release(engine, lease, cluster->now_ns);
    cluster_settle(cluster);
    cluster_free(cluster);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct redlock__ticket_list list = {
        .count = CLUSTER_NODES, .fingerprint = 0x12345678, .order = {2, 0, 1}};
    char *text = strndup((const char *)data, size);
    struct redlock__ticket ticket;
    int rc = redlock__ticket_parse(text, &list, &ticket);

    FUZZ_CHECK(rc == 0 || rc == REDLOCK_ERR_ARGUMENT || rc == REDLOCK_ERR_MISCONFIGURED);
    if (rc == 0) {
        check_round_trip(&ticket, &list);
        import_and_extend(&ticket, false);
        import_and_extend(&ticket, true);
    }
    free(text);
    return 0;
}
