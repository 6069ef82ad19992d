/*
 * libredlock: a lock with a time limit, held on a majority of independent
 * Redis or Valkey primaries.
 *
 * WHAT A LEASE DOES NOT GUARANTEE
 *
 * A lease is a promise about time, made by clocks. It is good for efficiency:
 * it keeps two workers from doing the same work. On its own it is not good
 * enough where two holders at once would destroy data. Read this first:
 *
 *  - It ends by itself. A process that is paused (SIGSTOP, swap, a debugger, a
 *    suspended laptop, a paused virtual machine) can wake up after its lease
 *    ended and go on. The library notices before it touches a key, and
 *    redlock_is_held() says so, but it cannot stop your code in between two
 *    instructions. Ask before every step that matters, and leave a margin.
 *  - Events can be late. REDLOCK_EVENT_LOST becomes due min_validity_ms before
 *    the deadline, and an overloaded machine delivers it later than that. Set
 *    min_validity_ms to the time your work needs to stop plus the longest stall
 *    you expect. Two seconds is a reasonable first allowance for stalls.
 *  - It trusts that clocks run at about the same rate. The drift allowance
 *    (1 % of the ttl and 2 ms, by default, more where more was measured) covers
 *    rates, not steps: Redis and Valkey expire keys by wall clock, and a primary
 *    whose clock is stepped forward forgets the lock early. A client that holds
 *    leases looks at the primaries' clocks once a second and takes such a vote
 *    away; until then, and in a process that lives shorter, a step goes unseen.
 *  - A node that restarts without its data can grant a lock twice. Standard mode, the
 *    default, prevents that only in common cases. Strict mode (see max_ttl_ms)
 *    quarantines the node. Neither mode can prevent eviction or deletion of a key.
 *  - It is not a fence. Writes already on their way when a lease ends still
 *    arrive. Only the guarded resource can refuse them, by comparing a number
 *    that grows with each holder: redlock_fencing_token() gives one.
 *  - It is not a strict queue. Waiters of one client are served in order; those of
 *    several clients are woken in order where the primaries allow it, but whoever
 *    asks at the right moment may come in between.
 *  - It is not reentrant, and it protects nothing from code that does not ask.
 *
 * docs/safety.md has the assumptions and the argument in full.
 *
 * WHAT IT DOES GUARANTEE
 *
 * While redlock_is_held() is true, at least quorum primaries, a majority of the
 * configured list, were seen to keep this lock's key, and by their own clocks
 * will keep it at least until redlock_deadline_ns(), provided no clock stepped,
 * no rate differed by more than the drift allowance and no primary forgot.
 *
 * RESULTS
 *
 * Functions that return int: 0 is the only value that means "you hold it" (or
 * extended, released, done). Everything else is negative: outcomes, which are a
 * normal part of locking, and errors; redlock_is_outcome() tells them apart.
 * A call that writes an output struct writes every field. Array entries beyond the
 * number of nodes are untouched, as are outputs after an error unless stated otherwise.
 *
 * THREADS
 *
 * Any thread may use a client and its locks. A lock must not be released or
 * detached while another thread still uses it, except for the lock's own callback
 * (see redlock_event_fn). The library's threads block all signals.
 *
 * BLOCKING
 *
 * Each function states how long it can block, not counting time during which the
 * operating system does not run the process. "Node timeout" is node_timeout_ms if
 * set, otherwise TTL / 20 limited to 20..500 ms. That TTL is the one in the lock's
 * options, or of its last successful extend. redlock_inspect() and redlock_initialize_nodes()
 * use the maximum TTL. With options.replicas, acquire without a wait, extend and
 * detach may take one more node timeout plus replica_timeout_ms.
 *
 * UNITS
 *
 * Durations are int64_t milliseconds and say so in their names (_ms).
 * Absolute times are nanoseconds (_ns) of the clock that counts suspend:
 * CLOCK_BOOTTIME on Linux, CLOCK_MONOTONIC elsewhere.
 *
 * FORK
 *
 * A client belongs to the process that made it. In a child process every call
 * returns REDLOCK_ERR_FORKED; freeing there closes descriptors, sends nothing.
 * What a child still has open keeps no connection of the parent's alive.
 */
#ifndef REDLOCK_H
#define REDLOCK_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__) || defined(__clang__)
#define REDLOCK_API __attribute__((visibility("default")))
#define REDLOCK_MUST_USE __attribute__((warn_unused_result))
#else
#define REDLOCK_API
#define REDLOCK_MUST_USE
#endif

#define REDLOCK_VERSION_MAJOR 0
#define REDLOCK_VERSION_MINOR 1
#define REDLOCK_VERSION_PATCH 0
#define REDLOCK_VERSION_STRING "0.1.0"
#define REDLOCK_VERSION_NUMBER                                                                     \
    (REDLOCK_VERSION_MAJOR * 10000 + REDLOCK_VERSION_MINOR * 100 + REDLOCK_VERSION_PATCH)

/* ---- limits: each has an error of its own ------------------------------- */

#define REDLOCK_MAX_NODES 31            /* primaries of one client */
#define REDLOCK_MAX_KEY_LEN 4096        /* bytes of a lock name, prefix included */
#define REDLOCK_MAX_PASSWORD_LEN 16384  /* bytes of a password or a user name */
#define REDLOCK_MAX_PREFIX_LEN 256      /* bytes of the key prefix */
#define REDLOCK_MAX_TTL_MS 31536000000  /* 365 days: upper bound of max_ttl_ms */
#define REDLOCK_MAX_WAIT_MS 31536000000 /* longer waits: REDLOCK_WAIT_FOREVER */
#define REDLOCK_MAX_DRIFT_PPM 500000    /* half the ttl */
#define REDLOCK_MAX_LOCKS 1048576       /* locks, and keys still being removed, of one client */
#define REDLOCK_TEXT_LEN 256            /* bytes of a node's text, final NUL included */
#define REDLOCK_ADDRESS_LEN 256         /* bytes of a node's address, final NUL included */
#define REDLOCK_OWNER_LEN 80            /* bytes of an inspected value, final NUL included */
#define REDLOCK_TOKEN_LEN 384           /* bytes of a token text, final NUL included */
#define REDLOCK_RUN_ID_LEN 41           /* bytes of a primary's run id, final NUL included */
#define REDLOCK_SERVER_LEN 32           /* bytes of a server's name and version, NUL included */
#define REDLOCK_POLICY_LEN 32           /* bytes of an eviction policy name, NUL included */

#define REDLOCK_WAIT_FOREVER INT64_C(-1)

#define REDLOCK_MESSAGE_LEN 4096 /* bytes of an error message, final NUL included */

/* ---- results ------------------------------------------------------------ */

typedef enum redlock_result {
    REDLOCK_OK = 0, /* you hold it; extended; released; done */

    /* Outcomes: what locking is about. */
    REDLOCK_PENDING = -1,     /* started with redlock_start_*, no verdict yet */
    REDLOCK_BUSY = -2,        /* somebody else holds it, or a split vote */
    REDLOCK_NO_QUORUM = -3,   /* fewer than quorum primaries gave a lock answer */
    REDLOCK_TIMED_OUT = -4,   /* the wait ended before any attempt had a verdict */
    REDLOCK_EXPIRED = -5,     /* the lease reached its deadline */
    REDLOCK_LOST = -6,        /* the nodes lost the key before the deadline */
    REDLOCK_CANCELLED = -7,   /* redlock_cancel() was called */
    REDLOCK_QUARANTINED = -8, /* a quorum needs nodes that are in quarantine */

    /* Errors: something to repair. */
    REDLOCK_ERR_ARGUMENT = -20,       /* an argument or option is out of its range */
    REDLOCK_ERR_URI = -21,            /* an endpoint cannot be understood */
    REDLOCK_ERR_DUPLICATE = -22,      /* an endpoint is listed twice */
    REDLOCK_ERR_QUORUM = -23,         /* a quorum under a majority, or over N */
    REDLOCK_ERR_TTL = -24,            /* ttl < 1, not above its own drift, or > max_ttl_ms */
    REDLOCK_ERR_KEY = -25,            /* empty, too long, or starts with "libredlock:" */
    REDLOCK_ERR_TOKEN = -26,          /* a token text cannot be understood */
    REDLOCK_ERR_NODE_LIST = -27,      /* a token from another list of primaries */
    REDLOCK_ERR_STATE = -28,          /* not now: an operation is running, or no loop/thread */
    REDLOCK_ERR_LIMIT = -29,          /* over REDLOCK_MAX_LOCKS or another named limit */
    REDLOCK_ERR_MEMORY = -30,         /* out of memory */
    REDLOCK_ERR_SYSTEM = -31,         /* threads, descriptors, clock or entropy failed: errno */
    REDLOCK_ERR_FORKED = -32,         /* the client belongs to the parent process */
    REDLOCK_ERR_UNSUPPORTED = -33,    /* not in this build or on this system */
    REDLOCK_ERR_MISCONFIGURED = -34,  /* the nodes are misconfigured */
    REDLOCK_ERR_AUTH = -35,           /* the nodes rejected the credentials */
    REDLOCK_ERR_TTL_TOO_LONG = -36,   /* the TTL exceeds the maximum TTL */
    REDLOCK_ERR_NOT_INITIALIZED = -37 /* the operation needs initialized nodes */
} redlock_result;

/* A short English text for a result; never NULL, static, no newline.
 * Threads: any. Blocks: never. */
REDLOCK_API const char *redlock_strerror(int rc);

/* 1 for outcomes (and for REDLOCK_OK), 0 for errors. Threads: any. */
REDLOCK_API int redlock_is_outcome(int rc);

/* "major.minor.patch" of the library in use. Threads: any. */
REDLOCK_API const char *redlock_version(void);

/* 1 if this build understands rediss:// endpoints. Threads: any. */
REDLOCK_API int redlock_has_tls(void);

/* ---- what each primary said --------------------------------------------- */

typedef enum redlock_vote {
    REDLOCK_VOTE_NONE = 0,        /* not asked, or no answer before the verdict: see text */
    REDLOCK_VOTE_OURS = 1,        /* granted, extended or removed: the key was ours */
    REDLOCK_VOTE_FREE = 2,        /* there was no key */
    REDLOCK_VOTE_OTHER_OWNER = 3, /* the key is another owner's */
    REDLOCK_VOTE_ERROR = 4,       /* the primary answered with an error: see text */
    REDLOCK_VOTE_TIMEOUT = 5,     /* no answer within the node timeout */
    REDLOCK_VOTE_DOWN = 6,        /* no connection: see text */
    REDLOCK_VOTE_INELIGIBLE = 7   /* not asked, since its vote doesn't count now: see text */
} redlock_vote;

typedef struct redlock_node_result {
    char address[REDLOCK_ADDRESS_LEN]; /* as configured, without user and password */
    redlock_vote vote;
    int64_t elapsed_us;            /* from the round's start to this answer; -1: no answer */
    char text[REDLOCK_TEXT_LEN];   /* the reason in words; "" where the vote says it all */
    int64_t remaining_ms;          /* redlock_inspect(): TTL of the key, or -1 for none */
    char owner[REDLOCK_OWNER_LEN]; /* redlock_inspect(): start of the value */
} redlock_node_result;

/* Details of one call. Initialize it with REDLOCK_ERROR_INIT or REDLOCK_ERROR_WITH_NODES. */
typedef struct redlock_error {
    size_t size;
    int code;  /* the result of the call */
    int cause; /* after TIMED_OUT, the result of the last attempt; otherwise equal to code */
    char message[REDLOCK_MESSAGE_LEN]; /* empty after success */
    redlock_node_result *nodes; /* optional array for per-node results, also filled on success */
    size_t node_capacity;
    size_t node_size;
    size_t node_count; /* entries that the call wrote */
} redlock_error;

#define REDLOCK_ERROR_WITH_NODES(array, capacity)                                                  \
    {                                                                                              \
        sizeof(redlock_error), 0, 0, "", (array), (capacity), sizeof(redlock_node_result), 0       \
    }
#define REDLOCK_ERROR_INIT REDLOCK_ERROR_WITH_NODES(NULL, 0)

/* ---- client ------------------------------------------------------------- */

/* Connections to N nodes, a background thread for renewals and a dispatcher thread for callbacks.
 */
typedef struct redlock_client redlock_client;

/* One lock's life: acquiring, held, renewed, then lost or released. */
typedef struct redlock_lock redlock_lock;

/* Wakes every call that carries it. */
typedef struct redlock_cancel_handle redlock_cancel_handle;

enum {
    REDLOCK_LOG_ERROR = 0,
    REDLOCK_LOG_WARNING = 1,
    REDLOCK_LOG_INFO = 2,
    REDLOCK_LOG_DEBUG = 3
};

/* Receives one log line without a newline. Lines never contain a password or a whole token.
 * The threading rules of redlock_event_fn apply. The first call may come before
 * redlock_client_new() returns, and the context must stay valid until redlock_client_free()
 * returns. If the callback falls more than 64 lines behind, the oldest lines are dropped. */
typedef void redlock_log_fn(void *context, int level, const char *line);

/*
 * Options of a client. Always start from redlock_options_init(): `size` lets
 * later versions append fields. The struct owns nothing: strings are copied by
 * redlock_client_new() and may be freed after it.
 */
typedef struct redlock_options {
    size_t size; /* set by redlock_options_init() */

    /*
     * Endpoints, one per primary, all independent of each other:
     *   redis://[user[:password]@]host[:port][/database]
     *   rediss://...                the same, encrypted: see ca_file below
     *   redis://[::1]:6379          IPv6 in brackets
     *   unix:///path/to/socket[?db=n]   (unix://user:password@/path to log in)
     * Append ?proxy=1 for a proxy such as twemproxy, which forwards only commands with a key.
     * Percent-escapes are decoded in user, password and path.
     */
    const char *const *nodes;
    size_t node_count;    /* 1 is single-instance mode, through the same path */
    const char *password; /* used where a URI has none; NULL: no AUTH */

    /*
     * What all clients of the same primaries have to agree on. Where redlock_initialize_nodes() has
     * marked the primaries, 0 takes what they are marked with, and any other value must
     * equal it, else acquire and extend return MISCONFIGURED.
     */
    uint32_t quorum; /* 0: as marked, or a majority. Else n/2+1 .. n */

    /*
     * A nonzero value turns strict mode on: longer TTLs are refused, and a node that may have lost
     * its data cannot vote for max_ttl_ms + drift + 1 s. If the nodes were initialized with another
     * maximum, the smaller one limits TTLs and the larger one sets the quarantine.
     * 0 selects standard mode, unless the client finds initialized nodes and follows their maximum.
     */
    int64_t max_ttl_ms;

    uint32_t drift_ppm;          /* summed rate error of client and primary: 10000 (1 %) */
    int64_t node_timeout_ms;     /* 0: clamp(ttl / 20, 20, 500), per lock */
    int64_t connect_timeout_ms;  /* 1000: name, connect, TLS and greeting together */
    int64_t response_timeout_ms; /* 2000: a link with a request pending this long closes */

    const char *prefix;      /* put before every key; NULL: none */
    const char *client_name; /* CLIENT SETNAME; NULL: "libredlock" */

    redlock_log_fn *log; /* NULL: silent */
    void *log_context;
    int log_level; /* the most detailed level to log; default: REDLOCK_LOG_INFO */

    /*
     * 1: no background thread; the application's own event loop drives the
     * client (redlock_fd() below). Host names are resolved on short-lived threads.
     */
    int external_loop;

    /* 1 lets a node vote in strict mode although its maxmemory-policy may evict locks. */
    int allow_eviction;

    /*
     * For rediss:// nodes; an error if there are none. A node's certificate is always verified.
     * A server certificate that is itself in ca_file is pinned: it needs neither a trusted issuer
     * nor a name that matches the URI. All files are in PEM form and read by redlock_client_new().
     */
    const char *ca_file;   /* CAs or pinned certificates; NULL: the system trust store */
    const char *cert_file; /* a certificate of our own, with its chain; NULL: none */
    const char *key_file;  /* its private key, without a passphrase; with cert_file or not at all */
    const char *server_name; /* the name in all primaries' certificates; NULL: the node's host */
    uint32_t tls_min;        /* 12: TLS 1.2 and later. 13: 1.3. 0: 12, or what the system demands */

    /*
     * With a single node only: an acquire or extend succeeds only if that many replicas of it have
     * acknowledged it (WAIT), within replica_timeout_ms; else it is NO_QUORUM, with the number in
     * the node's text, and the key is removed again. A replica that is promoted then has the lock,
     * if it is one of those that acknowledged; nothing here sees to that. At most 8 such operations
     * of a client are under way at a time, each on a connection of its own.
     */
    uint32_t replicas;          /* 0: none is waited for */
    int64_t replica_timeout_ms; /* 100: of the node's answer, besides its own time limit */
} redlock_options;

/* Threads: any. Blocks: never. */
REDLOCK_API void redlock_options_init_sized(redlock_options *options, size_t size);
static inline void redlock_options_init(redlock_options *options)
{
    redlock_options_init_sized(options, sizeof *options);
}

/*
 * Makes a client and starts to connect in the background.
 * Threads: any. Blocks: no network is waited for; TLS's files are read.
 * Returns 0 and *client; or an error with *client untouched, and, if text is not
 * NULL, up to text_size bytes saying what is wrong and where (never a password):
 * ARGUMENT, URI, DUPLICATE, QUORUM, UNSUPPORTED, LIMIT, MEMORY, SYSTEM.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_client_new(const char *uris,
                                                    const redlock_options *options,
                                                    redlock_client **client, redlock_error *error);

/*
 * Frees a client. Removals of keys already under way are flushed first, also to
 * primaries that owe an answer or are being connected to: at most one node timeout
 * (500 ms unless set).
 * Every lock handle must have been released or detached before (what a detached
 * lock left on the primaries stays until its ttl); calls in other threads must
 * have ended. NULL is accepted. In a forked child: closes descriptors, sends nothing.
 * Waits for a running callback and delivers the queued ones, including every outstanding
 * REDLOCK_EVENT_CLOSED, so do not hold a mutex that a callback takes. No callback runs afterwards.
 * Threads: one, and not from a callback. Blocks: for those callbacks, plus one node timeout.
 */
REDLOCK_API void redlock_client_free(redlock_client *client);

/** Selects every node in redlock_set_credentials(). */
#define REDLOCK_ALL_NODES SIZE_MAX

/**
 * Replace the credentials for future connections, for example when an access token is rotated.
 *
 * Established connections and held locks are not affected. The client reconnects with the new
 * credentials when a server closes the connection or replies NOAUTH. This call does not check them.
 * It is thread-safe and does not wait for the network.
 *
 * @param client   The client.
 * @param node     Index in the node list, starting at 0, or REDLOCK_ALL_NODES.
 * @param user     ACL user name, or NULL to keep the current one. It is copied.
 * @param password The new password, without percent-encoding. It is copied.
 * @param error    Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK, REDLOCK_ERR_ARGUMENT, REDLOCK_ERR_LIMIT, REDLOCK_ERR_FORKED, or
 *         REDLOCK_ERR_MEMORY, in which case only some of the nodes may have been updated.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_set_credentials(redlock_client *client, size_t node,
                                                         const char *user, const char *password,
                                                         redlock_error *error);

/**
 * Wait until a quorum of nodes is connected and can vote.
 *
 * Use this at start-up or in a readiness check. It is optional, because redlock_acquire() waits for
 * connections too. In strict mode it also waits out a quarantine. It takes no lock, so it does not
 * test write permissions or fencing.
 *
 * Thread-safe. Blocks for at most `timeout_ms`.
 *
 * @param client      A client.
 * @param timeout_ms  Milliseconds to wait, 0 to check once, or REDLOCK_WAIT_FOREVER. Must be 0 with
 *                    `external_loop`.
 * @param error       Receives the reason for each node that cannot vote. May be NULL.
 * @return REDLOCK_OK; REDLOCK_TIMED_OUT; REDLOCK_ERR_MISCONFIGURED if the nodes cannot be used
 *         together; REDLOCK_ERR_STATE, REDLOCK_ERR_ARGUMENT or REDLOCK_ERR_FORKED.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_wait_ready(redlock_client *client, int64_t timeout_ms,
                                                    redlock_error *error);

/* ---- cancelling --------------------------------------------------------- */

/* Threads: any. Returns 0, ERR_ARGUMENT or ERR_MEMORY. */
REDLOCK_API REDLOCK_MUST_USE int redlock_cancel_new(redlock_cancel_handle **cancel);

/*
 * Every call that carries this handle, now and later, in any client, returns
 * REDLOCK_CANCELLED at once. What the call already asked of the primaries is
 * still removed in the background.
 * Threads: any, not from a signal handler. Blocks: never on the network.
 */
REDLOCK_API void redlock_cancel(redlock_cancel_handle *cancel);

/* No call and no lock may carry it any more. NULL is accepted. */
REDLOCK_API void redlock_cancel_free(redlock_cancel_handle *cancel);

/* ---- locks -------------------------------------------------------------- */

typedef enum redlock_event {
    REDLOCK_EVENT_NONE = 0,
    REDLOCK_EVENT_DONE = 1,            /* an operation begun by redlock_start_* has its result */
    REDLOCK_EVENT_RENEWED = 2,         /* automatic renewal moved the deadline */
    REDLOCK_EVENT_RENEWAL_FAILING = 3, /* a renewal failed; tried again while validity lasts */
    REDLOCK_EVENT_LOST = 4,            /* the lock is no longer held; sent once */
    /* The deadline moved earlier, for example after a clock jump, a node restart or an extend with
     * a shorter TTL. Read redlock_deadline_ns() again. Automatic renewal starts immediately. */
    REDLOCK_EVENT_SHORTENED = 5,
    /* The last callback of a handle. Its context may now be freed. */
    REDLOCK_EVENT_CLOSED = 6
} redlock_event;

/*
 * Receives the events of a lock, starting after the call that creates the handle has set *lock.
 *
 * Threads. A client's callbacks run one at a time on its dispatcher thread. They may block, and
 * may call any function except redlock_client_free(). A slow callback delays the client's other
 * callbacks, including LOST, but not renewals, other calls or redlock_event_fd(). If an event
 * recurs before it is delivered, only its latest occurrence is reported. With external_loop,
 * callbacks run inside redlock_process() and redlock_client_free(), and must not block.
 *
 * Context lifetime. redlock_release() and redlock_detach() discard undelivered events and never
 * wait for a callback, so one callback may still be starting or running when they return.
 * REDLOCK_EVENT_CLOSED follows exactly once, as the last event, and may arrive before they return.
 * Keep the context valid until that event, or until redlock_client_free() returns. A call that
 * fails without returning a handle causes no callback at all.
 *
 * Handle lifetime. `lock` stays valid until the callback returns, even if another thread releases
 * or detaches it. A release makes a running redlock_extend() return CANCELLED. From then on the
 * lock reads as not held, and attempts to extend, release or detach it return ERR_STATE.
 * A callback may release its own lock, provided that no other thread uses the handle afterwards.
 */
typedef void redlock_event_fn(void *context, redlock_lock *lock, redlock_event event);

typedef struct redlock_lock_options {
    size_t size; /* set by redlock_lock_options_init() */

    int64_t wait_ms; /* 0: exactly one attempt. D: all over by D. REDLOCK_WAIT_FOREVER */

    /* Between two polls of a lock that is busy: an attempt, or a look at enough primaries to know
     * that one would be in vain. */
    int64_t retry_base_ms; /* 10: least delay, > 0 */
    int64_t retry_cap_ms;  /* 150: delays grow up to this, with jitter */

    int64_t min_validity_ms; /* 0: held only while more than this is left */

    /* 1: renew in the background, at a third of the ttl, or of what min_validity_ms leaves of it.
     * With renewals of others that begin at most 10 ms, and a 64th of the ttl, before: together
     * with those. */
    int renew;
    int64_t max_hold_ms; /* 0: no cap. Else renewal ends and the lock is lost after this */

    redlock_event_fn *on_event; /* NULL: none */
    void *event_context;        /* must stay valid until REDLOCK_EVENT_CLOSED */

    redlock_cancel_handle *cancel; /* NULL: none. Must outlive the lock */

    size_t key_len; /* length of a binary key; 0: the key is a C string */

    /*
     * 1: with a fencing token, see redlock_fencing_token(). The primaries must have been marked by
     * redlock_initialize_nodes(), and allow scripts. Not with options.replicas
     * (UNSUPPORTED): a replica that is promoted may lack the last numbers.
     */
    int fence;
} redlock_lock_options;

/* Threads: any. Blocks: never. */
REDLOCK_API void redlock_lock_options_init_sized(redlock_lock_options *options, size_t size);
static inline void redlock_lock_options_init(redlock_lock_options *options)
{
    redlock_lock_options_init_sized(options, sizeof *options);
}

/*
 * Acquires `key` (key_len bytes, any bytes) on a majority of the primaries, by
 * SET key token NX PX ttl on every one of them in parallel.
 * Source: "Distributed Locks with Redis", redis.io, section "The Redlock algorithm".
 *
 * options may be NULL for the defaults.
 * Threads: any. Blocks: wait_ms; with wait 0 at most connect timeout + node timeout, and with a
 * fence one node timeout more, where the numbers of the primaries have to be settled.
 * Returns:
 *   0             you hold it; *lock is the handle
 *   BUSY          somebody else holds it, or the votes were split
 *   NO_QUORUM     too few primaries answered; the error says why
 *   WAIT_DEADLINE the wait ended before an attempt had a verdict (queued behind
 *                 another caller of this client)
 *   EXPIRED       the quorum answered only when the validity was used up
 *   CANCELLED     by redlock_cancel()
 *   errors        ARGUMENT, TTL, KEY, LIMIT, MEMORY, SYSTEM, FORKED, STATE, MISCONFIGURED
 *                 (the primaries don't fit together, the error says why: the same
 *                 server twice, a replica, other markers; only until a first lock was held:
 *                 later such a vote is left out)
 * On anything but 0 *lock is untouched and every key this call may have left
 * behind is being removed.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_acquire(redlock_client *client, const char *key,
                                                 int64_t ttl_ms,
                                                 const redlock_lock_options *options,
                                                 redlock_lock **lock, redlock_error *error);

/*
 * Sets the lock's time to ttl_ms from now (0: its last ttl), on the primaries that are
 * counted (docs/safety.md) and where the key is still ours; never creates a key on a
 * failed round, and never shortens what a primary keeps: a shorter ttl lowers this
 * handle's deadline, at once and whatever becomes of the round.
 * The extend succeeds while a quorum of the nodes that granted the lock within the node
 * timeout, or that joined it in a later extend, still has the key.
 * Threads: any, one operation per lock at a time (else ERR_STATE); a renewal
 * under way is waited for. Blocks: at most connect timeout + node timeout.
 * Returns 0 with a new deadline; EXPIRED, LOST, CANCELLED; NO_QUORUM (the deadline
 * stands, but for a shorter ttl_ms; the keys stay); errors TTL, STATE, MEMORY, FORKED,
 * MISCONFIGURED (as redlock_acquire).
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_extend(redlock_lock *lock, int64_t ttl_ms,
                                                redlock_error *error);

/*
 * Removes the key from every primary it was ever written to, and frees the handle
 * in every case. NULL is accepted (ERR_ARGUMENT).
 * Threads: any, as the last use of the handle. Blocks: at most a node timeout, and one
 * more while connections are being set up (an adopted lock: connect timeout + node timeout);
 * primaries that have not answered by then get the removal in the background.
 * Returns 0 if a majority still had it; else what was found:
 * EXPIRED, LOST, NO_QUORUM, CANCELLED; errors FORKED, STATE (in a callback whose lock is already
 * being released or detached). Never waits for a callback: see redlock_event_fn.
 */
REDLOCK_API int redlock_release(redlock_lock *lock, redlock_error *error);

/**
 * Hand a lock over to another process: stop renewal, export the lock and free the handle.
 *
 * The keys stay on the nodes until their TTL ends. The call first waits for a running renewal and
 * for outstanding replies to the acquire, so that the token names every node that granted the lock
 * in time. It waits for those grants only while half of the TTL remains.
 *
 * Thread safety is as for redlock_release(). Blocks for at most one node timeout. With
 * `external_loop` it returns REDLOCK_PENDING instead: call it again after redlock_process().
 *
 * @param lock        A held or imported lock. It is freed only if the result is REDLOCK_OK.
 * @param token       Receives the token for redlock_import().
 * @param token_size  Size of `token` in bytes, at least REDLOCK_TOKEN_LEN.
 * @param error       Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK; REDLOCK_PENDING; REDLOCK_EXPIRED or REDLOCK_LOST if the lock has ended;
 *         REDLOCK_ERR_STATE, REDLOCK_ERR_ARGUMENT or REDLOCK_ERR_FORKED.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_detach(redlock_lock *lock, char *token, size_t token_size,
                                                redlock_error *error);

/**
 * Create a lock handle from a token written by redlock_export() or redlock_detach().
 *
 * The handle has the fencing token and the TTL of the exported lock, limited to the client's
 * maximum TTL. It is not held or renewed until redlock_extend() succeeds, because only the nodes
 * know the remaining time. A node that has restarted since the export counts only if it is durable.
 *
 * Thread-safe. Does not block and sends nothing.
 *
 * @param client   A client with the same node addresses as the exporter, in any order.
 * @param key      The key of the exported lock.
 * @param token    The token. It is not retained.
 * @param options  Lock options, or NULL for the defaults. `wait_ms` and `fence` have no effect.
 * @param lock     Receives the handle, which the caller must release or detach.
 * @param error    Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK; REDLOCK_ERR_TOKEN if the token is malformed; REDLOCK_ERR_NODE_LIST if it
 *         belongs to other nodes; or an argument or resource error of redlock_acquire().
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_import(redlock_client *client, const char *key,
                                                const char *token,
                                                const redlock_lock_options *options,
                                                redlock_lock **lock, redlock_error *error);

/*
 * 1 while the lease is valid by this machine's clock, read now, with more than
 * min_validity_ms left; else 0. In a forked child 0.
 * Threads: any. Blocks: never on the network.
 */
REDLOCK_API int redlock_is_held(const redlock_lock *lock);

/**
 * Check that a quorum of the nodes that granted this lock still stores it.
 *
 * Unlike redlock_is_held(), this asks the nodes, so it notices a deleted or evicted key. It sends
 * only GET and PTTL, and changes neither the nodes nor the handle, even if the lock is lost. The
 * lock can end right after a successful check, so this does not replace a fencing token.
 *
 * Thread-safe, but the handle must stay valid until the call returns. Blocks until every node has
 * replied or timed out, like redlock_inspect(). Not available with `external_loop`.
 *
 * @param lock   A held or imported lock.
 * @param error  Receives the details of a failure and each node's reply. May be NULL.
 * @return REDLOCK_OK; REDLOCK_LOST if too few nodes store the lock; REDLOCK_EXPIRED if its deadline
 *         has passed; REDLOCK_NO_QUORUM if too few nodes replied to decide; REDLOCK_ERR_STATE,
 *         REDLOCK_ERR_ARGUMENT, REDLOCK_ERR_MEMORY or REDLOCK_ERR_FORKED.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_verify(const redlock_lock *lock, redlock_error *error);

/* Milliseconds of validity left, rounded down; 0 if not held (or less than
 * min_validity_ms is left). Threads: any. Blocks: never on the network. */
REDLOCK_API int64_t redlock_remaining_ms(const redlock_lock *lock);

/* The instant the lease ends, on the clock named above; 0 if it is not held yet, or
 * lost, or its release has begun. Only for comparing with the same clock on the same machine.
 * Threads: any. Blocks: never on the network. */
REDLOCK_API int64_t redlock_deadline_ns(const redlock_lock *lock);

/**
 * Get the TTL of the acquire, import or last successful extend. Renewals use this TTL.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return The TTL in milliseconds, or 0 if `lock` is NULL or belongs to a parent process.
 */
REDLOCK_API int64_t redlock_ttl_ms(const redlock_lock *lock);

/**
 * Copy the random value that the nodes store at the lock's key, for example to log it.
 *
 * Thread-safe. Does not block, and does not change the lock.
 *
 * @param lock        A held or imported lock.
 * @param owner       Receives a printable, NUL-terminated string.
 * @param owner_size  Size of `owner` in bytes, at least REDLOCK_OWNER_LEN.
 * @return REDLOCK_OK; REDLOCK_ERR_STATE if the lock is not acquired, lost or being released;
 *         REDLOCK_ERR_ARGUMENT or REDLOCK_ERR_FORKED.
 */
REDLOCK_API int redlock_owner(const redlock_lock *lock, char *owner, size_t owner_size);

/**
 * Share a lock with another process, which passes the token to redlock_import().
 *
 * The token carries the owner value, the TTL, the fencing token and the nodes that have granted the
 * lock so far. Any process with the token can extend and release the lock.
 *
 * Exporting changes the lock. If this handle loses it, the keys are left for the other holder, and
 * in standard mode an extend needs EVAL from now on. Use redlock_owner() to identify a lock, and
 * redlock_detach() to hand it over completely.
 *
 * Thread-safe. Does not block.
 *
 * @param lock        A held or imported lock. The caller must still release or detach it.
 * @param token       Receives a printable, NUL-terminated string.
 * @param token_size  Size of `token` in bytes, at least REDLOCK_TOKEN_LEN.
 * @param error       Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK; REDLOCK_ERR_STATE if the lock is not acquired, lost or being released;
 *         REDLOCK_ERR_ARGUMENT or REDLOCK_ERR_FORKED.
 */
REDLOCK_API int redlock_export(redlock_lock *lock, char *token, size_t token_size,
                               redlock_error *error);

/*
 * The fencing token of a lock acquired with options.fence: larger than that of every earlier holder
 * of this name, whatever clocks do, as long as not a majority of the primaries forgot. Give
 * it to the guarded resource with each write, and have that refuse a smaller one than it has
 * seen: UPDATE ... SET ..., fence = f WHERE ... AND fence <= f. It stays the same while the
 * lock is held; numbers may be left out. Tokens start at the Unix time in microseconds and never
 * exceed 2^52, so store them in 64 bits. docs/safety.md has the argument.
 * Threads: any. Blocks: never on the network.
 * Returns the token, > 0, also of a lock that is lost or being released; or a negative error: STATE
 * (not a fenced lock, or one that was never held), ARGUMENT, FORKED.
 */
REDLOCK_API int64_t redlock_fencing_token(const redlock_lock *lock);

/*
 * How many of the primaries that keep the lock could fail before the quorum is gone; -1 if it is
 * not held. Renewal raises it again when primaries come back. Threads: any. Blocks: never on the
 * network.
 */
REDLOCK_API int redlock_margin(const redlock_lock *lock);

/* A word for a vote: "ours", "free", "foreign", ... Never NULL. Threads: any. */
REDLOCK_API const char *redlock_vote_name(redlock_vote vote);

/*
 * Copies the newest round's result per primary, in the order configured.
 * Answers that came after the verdict are in it too. Returns the number of
 * primaries; at most `count` are written.
 * Threads: any. Blocks: never on the network.
 */
REDLOCK_API size_t redlock_node_results_sized(const redlock_lock *lock,
                                              redlock_node_result *results, size_t count,
                                              size_t result_size);
static inline size_t redlock_node_results(const redlock_lock *lock, redlock_node_result *results,
                                          size_t count)
{
    return redlock_node_results_sized(lock, results, count, sizeof *results);
}

/* ---- signals as a descriptor -------------------------------------------- */

/*
 * A descriptor that is readable while an event of this lock is unread:
 * SHORTENED, RENEWAL_FAILING, LOST (and DONE). Made at the first call, closed with the
 * handle. Do not read or close it; call redlock_next_event().
 * Threads: any. Blocks: never. Returns the descriptor, or ARGUMENT, STATE, MEMORY, SYSTEM, FORKED.
 */
REDLOCK_API int redlock_event_fd(redlock_lock *lock);

/* The oldest unread event, or REDLOCK_EVENT_NONE. RENEWED and CLOSED go only to the callback.
 * Threads: any. Blocks: never. */
REDLOCK_API redlock_event redlock_next_event(redlock_lock *lock);

/* ---- without a handle --------------------------------------------------- */

typedef enum redlock_holder {
    REDLOCK_HOLDER_UNKNOWN = 0, /* the nodes that did not reply could complete a quorum */
    REDLOCK_HOLDER_NONE = 1,    /* no one owner has a majority */
    REDLOCK_HOLDER_ONE = 2      /* one owner has the key on a majority */
} redlock_holder;

typedef struct redlock_inspection {
    redlock_holder holder;
    int64_t remaining_ms;          /* ONE: until fewer than quorum keys are left, by the primaries'
                                      own clocks; -1: a key without a ttl */
    uint32_t votes;                /* primaries that have the majority owner's key */
    char owner[REDLOCK_OWNER_LEN]; /* ONE: the start of the stored value, printable, cut */
} redlock_inspection;

/*
 * Who holds `key`, per primary and by majority. Advisory: it may have changed
 * before this returns. nodes may be NULL; else it has room for node_count.
 * Threads: any. Blocks: at most connect timeout + node timeout.
 * Returns 0 when the question was put, whatever was found; errors KEY, ARGUMENT,
 * MEMORY, STATE (external_loop), FORKED.
 */
REDLOCK_API int redlock_inspect_sized(redlock_client *client, const void *key, size_t key_len,
                                      redlock_inspection *inspection, redlock_node_result *nodes,
                                      size_t node_count, redlock_error *error,
                                      size_t inspection_size, size_t node_size);
static inline REDLOCK_MUST_USE int redlock_inspect(redlock_client *client, const void *key,
                                                   size_t key_len, redlock_inspection *inspection,
                                                   redlock_node_result *nodes, size_t node_count,
                                                   redlock_error *error)
{
    return redlock_inspect_sized(client, key, key_len, inspection, nodes, node_count, error,
                                 sizeof *inspection, sizeof *nodes);
}

typedef enum redlock_node_state {
    REDLOCK_NODE_DOWN = 0,       /* waiting to connect again */
    REDLOCK_NODE_CONNECTING = 1, /* name, connect or greeting under way */
    REDLOCK_NODE_READY = 2
} redlock_node_state;

typedef enum redlock_eligibility {
    REDLOCK_ELIGIBILITY_UNKNOWN = 0, /* not connected yet */
    REDLOCK_ELIGIBILITY_CAN_VOTE = 1,
    REDLOCK_ELIGIBILITY_QUARANTINED = 2,     /* it may have forgotten a lease */
    REDLOCK_ELIGIBILITY_CLOCK_JUMP = 3,      /* its clock was: keys set before died early */
    REDLOCK_ELIGIBILITY_RETIRED = 4,         /* by redlock_retire_node() */
    REDLOCK_ELIGIBILITY_UNREADABLE = 5,      /* refuses to say what is needed to know */
    REDLOCK_ELIGIBILITY_REPLICA = 6,         /* from here on: it doesn't belong in the list */
    REDLOCK_ELIGIBILITY_DUPLICATE = 7,       /* the same server as an earlier one */
    REDLOCK_ELIGIBILITY_CONFIG_MISMATCH = 8, /* its marker and ours, or the others', differ */
    REDLOCK_ELIGIBILITY_EVICTING = 9,        /* it may evict locks: maxmemory with such a policy */
    REDLOCK_ELIGIBILITY_UNSUPPORTED = 10     /* a Redis Cluster node or a Sentinel */
} redlock_eligibility;

typedef struct redlock_node_health {
    char address[REDLOCK_ADDRESS_LEN];
    redlock_node_state state;
    uint32_t pending;            /* requests without an answer */
    uint64_t connects;           /* connections made */
    char text[REDLOCK_TEXT_LEN]; /* why it was last down; "" if never */

    redlock_eligibility eligibility;
    int can_vote;           /* 1: its vote counts for new locks, while it is READY */
    int64_t can_vote_in_ms; /* until it does, if nothing else happens; -1: not by waiting */
    char eligibility_text[REDLOCK_TEXT_LEN]; /* why it counts, or why not */
    char run_id[REDLOCK_RUN_ID_LEN];         /* of the server process; "" if not known */

    /* What the server says of itself. */
    char server[REDLOCK_SERVER_LEN];          /* "redis 7.0.15", "valkey 8.1.1"; "" if not known */
    char eviction_policy[REDLOCK_POLICY_LEN]; /* "" unless the node may evict keys */
    int durable;  /* 1: restarted, it has its data and counts at once; 0: not; -1: not known */
    int replicas; /* that copy from it; -1: not known */
    int can_wake; /* 0: it has refused what wakes waiters of late, so that they poll */

    /* Its wall clock against this machine's, measured at most once a second while locks are
     * held or a guard runs. */
    int64_t offset_us, offset_bound_us; /* its clock - ours, +- ; bound -1: never measured */
    int64_t clock_jump_us;              /* the last step seen, forward positive; 0: none */
    int64_t clock_jump_age_ms;          /* how long ago; -1: none */
    int32_t rate_ppm, rate_bound_ppm;   /* how much faster it runs, +- ; bound -1: not yet */
} redlock_node_health;

/* State per primary; returns their number, writes at most `count`.
 * Threads: any. Blocks: never on the network. */
REDLOCK_API size_t redlock_health_sized(const redlock_client *client, redlock_node_health *nodes,
                                        size_t count, size_t node_size);
static inline size_t redlock_health(const redlock_client *client, redlock_node_health *nodes,
                                    size_t count)
{
    return redlock_health_sized(client, nodes, count, sizeof *nodes);
}

/* What the clients of these primaries have to agree on, as far as this one knows: as marked, or as
 * asked for, or the defaults. Set `size` before the call. */
typedef struct redlock_membership {
    size_t size;
    int initialized; /* some primary is */
    uint32_t quorum;
    int64_t max_ttl_ms;    /* the TTL limit; 0 in standard mode */
    int64_t quarantine_ms; /* length of a quarantine; 0 in standard mode */
    /** The longest TTL that the nodes' records allow for, or 0 if the nodes are not initialized.
     * The strict guarantee requires at least this `max_ttl_ms` on every client. */
    int64_t node_max_ttl_ms;
} redlock_membership;

/* Threads: any. Blocks: never on the network. Returns 0, ARGUMENT or FORKED. */
REDLOCK_API int redlock_membership_get(const redlock_client *client, redlock_membership *fleet);

/* Counters since redlock_client_new(). Set `size` before the call. */
typedef struct redlock_stats {
    size_t size;
    uint64_t attempts;      /* acquire attempts sent */
    uint64_t acquired;      /* that ended held */
    uint64_t busy;          /* attempts answered busy */
    uint64_t no_quorum;     /* attempts without a quorum */
    uint64_t extended;      /* successful extends and renewals */
    uint64_t extend_failed; /* rounds that were not */
    uint64_t lost;          /* leases lost */
    uint64_t released;      /* leases released */
    uint64_t requests;      /* commands written to primaries */
    uint64_t late_replies;  /* replies after their node timeout */
    uint64_t connects;      /* connections made */
    uint64_t disconnects;   /* connections given up or closed by a primary */
    uint64_t leases;        /* now: locks known to the client */
    uint64_t cleanups;      /* now: keys still being removed */
} redlock_stats;

/* Threads: any. Blocks: never on the network. Returns 0, ARGUMENT or FORKED. */
REDLOCK_API int redlock_stats_get(const redlock_client *client, redlock_stats *stats);

/* ---- an application's own event loop ------------------------------------ */

/*
 * A client made with external_loop has no thread. The application polls
 * redlock_fd() for reading, at most redlock_next_timeout_ms(), and then calls
 * redlock_process(), which sends, receives, runs timers and callbacks, and never
 * blocks. All calls on such a client and its locks come from one thread at a
 * time; redlock_cancel() may come from any.
 */

/* Threads: any. ERR_STATE without external_loop; ERR_UNSUPPORTED where the
 * system has neither epoll nor kqueue. */
REDLOCK_API int redlock_fd(const redlock_client *client);

/* Until redlock_process() must be called next, rounded up; -1: never (or a client
 * with a thread). Threads: one at a time. Blocks: never. */
REDLOCK_API int64_t redlock_next_timeout_ms(const redlock_client *client);

/* Sends requests, reads replies, and runs timers and one batch of callbacks. If more callbacks are
 * due, redlock_fd() stays readable and redlock_next_timeout_ms() returns 0.
 * Threads: one at a time, not from a callback (STATE). Blocks: never.
 * Returns 0; errors STATE, FORKED, ARGUMENT. */
REDLOCK_API int redlock_process(redlock_client *client);

/*
 * As redlock_acquire, redlock_extend and redlock_release, without waiting; they work
 * on a client with a thread too. Threads: any (external_loop: one at a time).
 * Blocks: never. Return
 * 0 when started (redlock_start_acquire sets *lock) or an error. REDLOCK_EVENT_DONE
 * follows; redlock_poll_result() then gives the result. A lock whose acquire
 * failed is still to be released (which sends nothing more). With external_loop a redlock_release()
 * of a lock still held returns REDLOCK_PENDING and frees the handle; the removals go out with the
 * next calls of redlock_process(). So do all requests: what is started in one turn of the loop
 * leaves together, and redlock_fd() is readable until then. A lease's time counts from its start
 * all the same.
 *
 * A primary that owes 65536 answers takes no more: its connection is given up. Renewals and
 * removals keep well below that by themselves; who starts more locks than that at once has to wait
 * for some of them in between.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_start_acquire(redlock_client *client, const char *key,
                                                       int64_t ttl_ms,
                                                       const redlock_lock_options *options,
                                                       redlock_lock **lock, redlock_error *error);
REDLOCK_API REDLOCK_MUST_USE int redlock_start_extend(redlock_lock *lock, int64_t ttl_ms,
                                                      redlock_error *error);

/* Receives the result of redlock_start_release(). `lock` may be queried until this returns. */
typedef void redlock_release_fn(void *context, const redlock_lock *lock, int result);

/* Start a release and give up the handle. `on_released` may be NULL. */
REDLOCK_API int redlock_start_release(redlock_lock *lock, redlock_release_fn *on_released,
                                      void *context);

/* The result of the operation last started, or REDLOCK_PENDING. Threads: any.
 * Blocks: never on the network. Errors STATE, ARGUMENT, FORKED. */
REDLOCK_API int redlock_poll_result(const redlock_lock *lock, redlock_error *error);

#ifdef __cplusplus
}
#endif

#endif
