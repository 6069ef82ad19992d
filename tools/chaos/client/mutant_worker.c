/*
 * redlock-chaos-mutant is the worker program for the broken clients in mutants.h. It replaces
 * internal functions with the linker's --wrap option, so the library itself has no such switches.
 */
#include <stdio.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <time.h>

#include <netinet/in.h>
#include <netinet/tcp.h>

#include "chaos/client/mutants.h"
#include "chaos/workload/worker.h"
#include "common/clock.h"
#include "eligibility/monitor.h"
#include "eligibility/node_record.h"
#include "lock/lease.h"
#include "os/system.h"
#include "proto/command.h"
#include "proto/server_info.h"

static enum mutant mutant;

/* Begin the definition of a wrapper, and declare the original function. */
#define WRAPPED(type, name, arguments)                                                             \
    type __real_##name arguments;                                                                  \
    type __wrap_##name arguments;                                                                  \
    type __wrap_##name arguments

WRAPPED(bool, redlock__monitor_init,
        (struct redlock__monitor * monitor, const struct redlock__voting_rules *settings))
{
    struct redlock__voting_rules changed = *settings;

    if (mutant == MUTANT_MINORITY_QUORUM)
        changed.quorum = MAX(changed.node_count / 2, 1);
    return __real_redlock__monitor_init(monitor, &changed);
}

WRAPPED(void, redlock__find_duplicate_nodes,
        (const struct redlock__voting_rules *rules, struct redlock__node_record *records,
         uint32_t ready))
{
    __real_redlock__find_duplicate_nodes(rules, records, ready);
    for (uint32_t i = 0; i < rules->node_count && mutant == MUTANT_COUNT_DUPLICATES; i++)
        records[i].duplicate_of = NULL;
}

WRAPPED(void, redlock__server_info_update,
        (struct redlock__server_info * info, enum redlock__command command,
         const struct redisReply *reply, int64_t sent_ns, int64_t read_ns))
{
    __real_redlock__server_info_update(info, command, reply, sent_ns, read_ns);
    if (mutant == MUTANT_IGNORE_EVICTION)
        info->eviction_policy[0] = '\0';
}

/* Pretend that all grants have proposed the highest token, so that none seems to need a commit. */
static void level_proposals(struct redlock__lease *lease, struct redlock__proposal *latest)
{
    for (uint32_t i = 0; i < lease->node_count; i++)
        latest->token = MAX(latest->token, lease->nodes[i].proposal.token);
    for (uint32_t i = 0; i < lease->node_count; i++)
        if (lease->nodes[i].proposal.token != 0)
            lease->nodes[i].proposal.token = latest->token;
}

WRAPPED(void, redlock__lease_handle_vote,
        (struct redlock__lease * lease, const struct redlock__lease_vote *vote, int64_t now_ns))
{
    struct redlock__lease_vote changed = *vote;

    if (mutant == MUTANT_SKIP_FENCE_COMMIT && vote->proposal.token != 0)
        level_proposals(lease, &changed.proposal);
    if (mutant == MUTANT_UNCHECKED_FENCE_COMMIT)
        changed.proposal.previous = 0;
    __real_redlock__lease_handle_vote(lease, &changed, now_ns);
}

/* Ignore the options that discard unsent data when a connection closes or its process dies. */
WRAPPED(int, setsockopt, (int fd, int level, int option, const void *value, socklen_t len))
{
    if (mutant == MUTANT_NO_CONNECTION_RESET &&
        ((level == SOL_SOCKET && option == SO_LINGER) ||
         (level == IPPROTO_TCP && option == TCP_USER_TIMEOUT)))
        return 0;
    return __real_setsockopt(fd, level, option, value, len);
}

/* Ignore a connect to AF_UNSPEC, with which the library resets a connection. */
WRAPPED(int, connect, (int fd, const struct sockaddr *address, socklen_t len))
{
    if (mutant == MUTANT_NO_CONNECTION_RESET && address->sa_family == AF_UNSPEC)
        return 0;
    return __real_connect(fd, address, len);
}

WRAPPED(int64_t, redlock__clock_ns, (void))
{
    if (mutant != MUTANT_IGNORE_SUSPEND)
        return __real_redlock__clock_ns();
    return clock_read_ns(CLOCK_MONOTONIC);
}

int main(int argc, char **argv)
{
    mutant = mutant_find(argc == 4 ? argv[3] : NULL);
    if (mutant == MUTANT_NONE) {
        (void)fputs("redlock-chaos-mutant: unknown mutant. Run redlock-chaos instead.\n", stderr);
        return EX_USAGE;
    }
    return worker_main(argv[2]);
}
