/*
 * The interface between a worker and the lock client under test, which is libredlock or an external
 * program. Only cancel() is thread-safe. All times are on the clock of history_now().
 */
#ifndef CHAOS_CLIENT_CLIENT_H
#define CHAOS_CLIENT_CLIENT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "chaos/workload/spec.h"

enum {
    CLIENT_ERROR_SIZE = 400,
    CLIENT_NAME_SIZE = 64,
    CLIENT_OWNER_LENGTH = 16 /* The history identifies a lock by this much of its value. */
};

/* An adapter's description of its library. adapters/README.md defines the traits. */
struct client_info {
    char name[CLIENT_NAME_SIZE], version[CLIENT_NAME_SIZE];
    bool one_node, renews, no_extend, no_validity;
};

struct lock_request {
    int64_t id;
    const char *key;
    int64_t ttl_ms, wait_ms;
    bool renew, fence;
};

struct call_result {
    const char *rc; /* a static string, such as "ok" or "busy" */
    char text[CLIENT_ERROR_SIZE];
    int64_t attempts;
    json_t *nodes; /* per-node results that the caller owns, or NULL */
};

/* The client's claim about a lock, which the checkers verify. */
struct lock_status {
    bool held;
    int64_t remaining_ms, deadline_ns;
};

/* The first member of each implementation's client. */
struct client {
    const struct client_ops *ops;
    bool can_renew, can_extend;      /* whether it supports lock_request.renew and extend() */
    pid_t pid;                       /* the root of the process tree that is checked for leaks */
    char failure[CLIENT_ERROR_SIZE]; /* a fatal error that stops the worker, or "" */
};

/* The first member of each implementation's lock. */
struct client_lock {
    struct client *client;
    int64_t id;
    char owner[CLIENT_OWNER_LENGTH + 1];
    int64_t fence; /* 0 without a fencing token */
};

struct client_ops {
    /* Acquire a lock. Sets *lock only on success. */
    struct call_result (*acquire)(struct client *client, const struct lock_request *request,
                                  struct client_lock **lock);
    struct call_result (*extend)(struct client_lock *lock, int64_t ttl_ms);
    /* Release a lock, and free it even on failure. */
    struct call_result (*release)(struct client_lock *lock);
    struct lock_status (*get_status)(struct client_lock *lock);
    void (*free)(struct client *client);
    /* Cancel the current and all later acquires that wait. May be NULL. */
    void (*cancel)(struct client *client);
    /* Return the reply to the "health" command, which the caller owns. May be NULL. */
    json_t *(*get_health)(struct client *client);
};

/* Receives the events "renewed", "shortened", "failing" and "lost" on any thread. */
typedef void client_event_fn(void *context, int64_t id, const char *event, int64_t deadline_ns);

/* Create a libredlock client and wait up to a second for its connections. The spec must outlive the
 * client. Returns NULL and fills `error` on failure. */
struct client *libredlock_client_new(const struct worker_spec *spec, client_event_fn *on_event,
                                     void *context, char error[CLIENT_ERROR_SIZE]);

/* Start the adapter in spec->client and wait until it accepts the nodes. The spec must outlive the
 * client. Returns NULL and fills `error` on failure. */
struct client *external_client_new(const struct worker_spec *spec, client_event_fn *on_event,
                                   void *context, char error[CLIENT_ERROR_SIZE]);

/* Run an adapter only to read its description. Returns false and fills `error` on failure. */
bool external_client_describe(char *const *argv, struct client_info *info,
                              char error[CLIENT_ERROR_SIZE]);

#endif
