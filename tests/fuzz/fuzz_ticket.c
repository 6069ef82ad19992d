/*
 * Fuzzes exported tokens. An accepted token must survive formatting. It is then imported, and
 * may yield a held lock only if the servers have the key and the token counts a quorum of them.
 */
#include <string.h>

#include "cluster.h"
#include "fuzz.h"
#include "util/arith.h"

bool fuzz_reached_goal;

static void check_round_trip(const struct redlock__ticket *token,
                             const struct redlock__ticket_list *list)
{
    char text[REDLOCK_TICKET_LEN];
    struct redlock__ticket copy;

    redlock__ticket_format(token, list, text);
    FUZZ_CHECK(redlock__ticket_parse(text, list, &copy) == 0);
    FUZZ_CHECK(strcmp(copy.value, token->value) == 0 && copy.fence == token->fence);
    FUZZ_CHECK(copy.ttl_ms == token->ttl_ms && copy.ttl_cap_ms == token->ttl_cap_ms);
    FUZZ_CHECK(copy.counted == token->counted && copy.distrusted == token->distrusted &&
               copy.capped == token->capped);
    FUZZ_CHECK(copy.hold_ms == token->hold_ms && copy.exported_ms == token->exported_ms);
    FUZZ_CHECK(memcmp(copy.runs, token->runs, sizeof copy.runs) == 0);
}

static void import_and_extend(const struct redlock__ticket *token, bool key_exists)
{
    struct redlock__engine_config engine_config = {.node_count = CLUSTER_NODES};
    struct redlock__lease_config config = {
        .ttl_ms = token->ttl_ms, .retry_base_ms = 10, .retry_cap_ms = 150};
    struct cluster *cluster = cluster_new(engine_config, 0);
    struct redlock__engine *engine = cluster->engine;
    struct redlock__lease *lease;

    for (int i = 0; key_exists && i < CLUSTER_NODES; i++)
        (void)sim_server_set(&cluster->servers[i], "key", token->value, 1000, cluster->now_ns);
    FUZZ_CHECK(redlock__engine_import(engine, "key", 3, token, &config, cluster->now_ns, &lease) ==
               0);
    (void)redlock__engine_extend(engine, lease, 0, cluster->now_ns);
    cluster_settle(cluster);
    if (redlock__lease_is_held(lease, cluster->now_ns)) {
        FUZZ_CHECK(key_exists && redlock__count_nodes(token->counted) > CLUSTER_NODES / 2);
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
    struct redlock__ticket token;
    int rc = redlock__ticket_parse(text, &list, &token);

    FUZZ_CHECK(rc == 0 || rc == REDLOCK_ERR_ARGUMENT || rc == REDLOCK_ERR_MISCONFIGURED);
    if (rc == 0) {
        check_round_trip(&token, &list);
        import_and_extend(&token, false);
        import_and_extend(&token, true);
    }
    free(text);
    return 0;
}
