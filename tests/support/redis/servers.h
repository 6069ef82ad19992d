/*
 * Real redis-server processes for tests, each on a free loopback port.
 *
 * A test process has one set of servers, which are killed when it exits for any reason.
 * Functions fail the running test on errors. The parameter `i` is the index of a server.
 */
#ifndef SERVERS_H
#define SERVERS_H

#include <check.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>

struct db;
struct redisContext;

enum {
    SERVERS_MAX = 16,
    SERVERS_VERSIONS = 4 /* see REQUIRE_VERSION() */
};

/* Poll until `condition` is true. Fails the test after ten seconds. */
#define AWAIT(condition) AWAIT_WITHIN(10000, condition)

/* The same with another limit, for conditions that take seconds even on an idle machine. */
#define AWAIT_WITHIN(limit_ms, condition)                                                          \
    do {                                                                                           \
        int64_t give_up_ms_ = servers_now_ms() + (limit_ms);                                       \
        int64_t pause_ns_ = 0;                                                                     \
        while (!(condition)) {                                                                     \
            ck_assert_msg(servers_now_ms() < give_up_ms_, "never: %s", #condition);                \
            servers_backoff(&pause_ns_);                                                           \
        }                                                                                          \
    } while (0)

/* Return the monotonic time in milliseconds. */
int64_t servers_now_ms(void);
/* Sleep between two checks of a condition. The pause doubles on each call, up to 20 ms. */
void servers_backoff(int64_t *pause_ns);

/* Select the server version for later starts: a name from tools/scripts/fetch-servers.sh, or NULL
 * for the system's redis-server (the default). Returns false if the version is not installed. */
bool servers_use(const char *flavour);
/*
 * Call servers_use() and return true on success. Reports the test as skipped and returns false
 * if the version is not installed, or if a version is named outside the full tier.
 */
bool servers_require(const char *flavour);
/* Call servers_require() for the system's server (0), Redis 8.6 (1), Valkey 9.1 (2) or Redis 6.0
 * (3). */
bool servers_require_version(int version);
/* Select a version in a loop test over SERVERS_VERSIONS, or skip the test. */
#define REQUIRE_VERSION(version)                                                                   \
    do {                                                                                           \
        if (!servers_require_version(version))                                                     \
            return;                                                                                \
    } while (0)

/* Skip the test unless `is_present`, which must come from asking the server. */
#define REQUIRE_FEATURE(is_present, name)                                                          \
    do {                                                                                           \
        if (!(is_present))                                                                         \
            SKIP("the server lacks %s", name);                                                     \
    } while (0)
/* Run a command on server `i`, and skip the test if it fails. */
#define REQUIRE_COMMAND(name, i, ...)                                                              \
    REQUIRE_FEATURE(servers_command(i, __VA_ARGS__, NULL)[0] != '-', name)
#define REQUIRE_SETTING(i, setting) REQUIRE_FEATURE(servers_has_setting(i, setting), setting)
#define REQUIRE_SENTINEL_ACL(i) REQUIRE_COMMAND("ACLs in Sentinel", i, "ACL", "WHOAMI")
#define REQUIRE_WRITE_PAUSE(i) REQUIRE_COMMAND("CLIENT PAUSE WRITE", i, "CLIENT", "UNPAUSE")

/* Start `n` servers without persistence and wait until they reply. */
void servers_start(int n);
/* Start `n` servers with additional NULL-terminated `arguments`, which must outlive the servers. */
void servers_start_with(int n, const char *const *arguments);
/* Start `n` servers with `arguments` and additional TLS ports. Returns a borrowed handle. */
const struct db *servers_start_with_tls(int n, const char *const *arguments);
/* Start `n` servers that write every change to an AOF before replying. */
void servers_start_durable(int n);
/* Start `n` servers with individually adjustable wall clocks, initially set to the real time. */
void servers_start_with_clocks(int n);
/* Start a primary (server 0), then `replicas` replicas, then `sentinels` Sentinels that monitor it
 * as the service "locks". They fail over only on request, so that load cannot cause a failover. */
void servers_start_sentinel(int replicas, int sentinels);
/* Start a cluster of `shards` primaries, which share the slots in order, and then `replicas`
 * replicas for each. Server i belongs to shard i % shards. Takes at least two seconds.
 * The cluster fails over only on request. */
void servers_start_cluster(int shards, int replicas);
/* Restart `n` servers from `first` as a group of Sentinels for server `primary`, after `epoch`
 * failovers. Groups with different primaries do not learn of each other. */
void servers_make_sentinels(int first, int n, int primary, int epoch);
/* Restart the servers from `first` as a cluster like that of servers_start_cluster(). */
void servers_make_cluster(int first, int shards, int replicas);
/* Add server `i` to the cluster that was made last, as a primary without slots. */
void servers_join_cluster(int i);
/* Give member `i` a new ID, and wait until `observer` flags its former self as "noaddr". */
void servers_reset_member(int i, int observer);
/* Give member `i` the hash slots from `first` up to, but not including, `end`. */
void servers_add_slots(int i, int first, int end);
/* Kill all servers, in any state, and delete their files. */
void servers_stop(void);

int servers_total(void); /* the number of servers, running or not */
int servers_port(int i);
const char *servers_uri(int i);        /* redis://127.0.0.1:port */
const char *servers_address(int i);    /* 127.0.0.1:port, as in node results */
const char *const *servers_uris(void); /* the URIs of all servers, in order */
/* Return redis+sentinel://host:port/locks, with all other Sentinels in order as ?addr=. */
const char *servers_sentinel_uri(void);
/* Return the index of the server that Sentinel `i` names as the primary, or -1 without a reply. */
int servers_ask_sentinel(int i);

/* Make Sentinel `i` promote a replica, and wait until all running Sentinels name it. Returns its
 * index. */
int servers_fail_over_sentinel(int i);
/* Promote replica `i` of a cluster, whether or not its primary is running, and wait for it. */
void servers_fail_over_cluster(int i);

/* Kill a server with SIGKILL and wait for it to exit. */
void servers_kill(int i);
/* Restart a killed server on the same port and wait for it. Only durable servers keep their
 * data. */
void servers_restart(int i);
/* Call servers_restart(), this once with `arguments` in place of those of servers_start_with(). */
void servers_restart_with(int i, const char *const *arguments);
/* Prepare a server so that DEBUG RELOAD takes a minute, during which it replies promptly. This may
 * restart it. Needs the setting SERVERS_LOADING_INTERVAL. */
void servers_slow_down_loading(int i);
#define SERVERS_LOADING_INTERVAL "loading-process-events-interval-bytes"
/* Pause a server with SIGSTOP. Its connections stay open. */
void servers_suspend(int i);
/* Resume a paused server. */
void servers_resume(int i);
/* Return whether a server has a process, which may be paused. */
bool servers_is_running(int i);
/* Return the data directory of a durable server. */
const char *servers_directory(int i);
/* Delete the data of a durable server that is not running. */
void servers_erase_data(int i);

/* Move a server's clock by `ms`. Requires servers_start_with_clocks(). Clocks survive restarts. */
void servers_clock_step(int i, int64_t ms);
/* Make a server's clock run `ppm` parts per million fast from now on. -1000000 stops it. */
void servers_clock_rate(int i, int64_t ppm);

/* Make server `i` a replica of server `of` and wait for the initial sync. A restart undoes this. */
void servers_replicate(int i, int of);
/* Promote a replica to a primary. */
void servers_promote(int i);

/* Send a command with NULL-terminated arguments on a new connection and return the reply as
 * text. Nil is NULL, errors start with '-', and arrays have one element per line. The text is
 * valid until the next call. */
__attribute__((sentinel)) const char *servers_command(int i, const char *first, ...);

/* Return whether a server has SET IFEQ, with which a client can extend without a script. */
bool servers_has_native_extend(int i);
/* Return the command with which a client releases a lock that has no waiters, in upper case. */
const char *servers_release_command(int i);
/* Deny the default user the commands that release without a script, if the server has any. */
void servers_deny_native_release(int i);

/* Return whether a server knows a setting. */
bool servers_has_setting(int i, const char *setting);
/* Change one setting. Redis 6 accepts no more in a CONFIG SET. */
void servers_configure(int i, const char *setting, const char *value);

/* Open a connection to server `i`, for redisFree(). */
struct redisContext *servers_connect(int i);

/* Return how often a server has executed `command` (lower case), with any subcommand. Versions
 * differ in whether they count a command that still blocks, so wait with servers_blocked(). */
long servers_count(int i, const char *command);
/* Return the sum of servers_count() over all servers. */
long servers_count_all(const char *command);
/* Reset the command statistics of all servers. */
void servers_reset_counts(void);
/* Return the number of clients that a server has blocked, as in BLPOP or WAIT. */
long servers_blocked(int i);
/* Return the sum of servers_blocked() over all servers. */
long servers_blocked_all(void);

/* Assert that a server's ACL has denied no key, and no command but CONFIG GET, DELEX or DELIFEQ. */
void servers_assert_only_optional_denials(int i);

/* Return the server's strict-mode marker, or "". The text is valid until the next command. */
const char *servers_marker(int i);

/* Return the number of running servers on which `key` exists. */
int servers_with_key(const char *key);

/* Return the URI of an endpoint without a server. Valid until servers_stop(). */
const char *servers_black_hole(void); /* accepts connections but never replies */
const char *servers_refused(void);    /* refuses connections */

/* Let strict clients use the first `n` servers at once. No lock may be held on them. */
void servers_skip_quarantine(int n);

#endif
