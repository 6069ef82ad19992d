/*
 * redlock-chaos-mutant is the worker program for the broken clients in mutants.h. It replaces
 * internal functions with the linker's --wrap option, so the library itself has no such switches.
 */
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <time.h>

#include <netinet/in.h>
#include <netinet/tcp.h>

#include "chaos/client/mutants.h"
#include "chaos/workload/worker.h"
#include "common/clock.h"
#include "membership/member.h"
#include "os/system.h"
#include "proto/command.h"
#include "proto/fence.h"
#include "proto/server_info.h"

static enum mutant mutant;

/* Begin the definition of a wrapper, and declare the original function. */
#define WRAPPED(type, name, arguments)                                                             \
    type __real_##name arguments;                                                                  \
    type __wrap_##name arguments;                                                                  \
    type __wrap_##name arguments

WRAPPED(void, redlock__membership_update,
        (struct redlock__membership * membership, struct redlock__member *members, uint32_t ready))
{
    __real_redlock__membership_update(membership, members, ready);
    if (mutant == MUTANT_MINORITY_QUORUM)
        membership->quorum = membership->node_count > 1 ? membership->node_count / 2 : 1;
    for (uint32_t i = 0; i < membership->node_count && mutant == MUTANT_COUNT_DUPLICATES; i++)
        members[i].duplicate_of = NULL;
}

WRAPPED(void, redlock__server_info_update,
        (struct redlock__server_info * info, enum redlock__command command,
         const struct redisReply *reply, int64_t sent_ns, int64_t read_ns))
{
    __real_redlock__server_info_update(info, command, reply, sent_ns, read_ns);
    if (mutant == MUTANT_IGNORE_EVICTION)
        info->eviction_policy[0] = '\0';
}

WRAPPED(int64_t, redlock__fence_choose,
        (const int64_t *tokens, uint32_t granted, uint32_t *committed))
{
    int64_t token = __real_redlock__fence_choose(tokens, granted, committed);

    if (mutant == MUTANT_SKIP_FENCE_COMMIT)
        *committed = granted;
    return token;
}

/* Patch the Lua script inside an encoded request. */
static void remove_counter_check(struct redlock__bytes *bytes)
{
    static const char original[] = "then return -1 end", patched[] = "then return  1 end";
    char *at = memmem(bytes->data, bytes->len, original, sizeof original - 1);

    _Static_assert(sizeof original == sizeof patched, "the request already contains the length");
    if (at != NULL)
        memcpy(at, patched, sizeof patched - 1);
}

WRAPPED(struct redlock__bytes *, redlock__encode,
        (struct redlock__bytes * bytes, enum redlock__command command,
         const struct redlock__args *args))
{
    (void)__real_redlock__encode(bytes, command, args);
    if (mutant == MUTANT_UNCHECKED_FENCE_COMMIT && command == REDLOCK__CMD_FENCE_COMMIT)
        remove_counter_check(bytes);
    return bytes;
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
