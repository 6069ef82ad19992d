/*
 * A worker is a process that uses one lock client and records every call in the history. It can be
 * paused and killed like an application. spec.h describes its roles and configuration.
 *
 * A scripted worker executes these commands in order. Each has one reply, which is {error} if the
 * command cannot be executed. "lock" is the number in the reply to a successful acquire.
 *
 *   Command                                             Reply
 *   {op: acquire, key, ttl_ms, wait_ms, renew, fence}   the return record (history.h) and "lock"
 *   {op: poll, key, interval_ms, timeout_ms, ...}       the same, after repeating the acquire
 *   {op: extend, lock, ttl_ms}, {op: release, lock}     the return record
 *   {op: check, lock}                                   {held, remaining_ms, deadline_ns}
 *   {op: enter, lock}                                   the enter record
 *   {op: write, lock, unchecked}                        {plain, fenced}: write records, or null
 *   {op: health}                                {nodes: [{ready, can_vote, text, clock_jump_ms}]}
 *
 * "unchecked" writes to the resource even if the client no longer holds the lock. Only libredlock
 * supports "health". A reply may arrive before its records reach the history.
 *
 * Call these functions from the main thread. Workers die with the thread that started them.
 */
#ifndef CHAOS_WORKLOAD_WORKER_H
#define CHAOS_WORKLOAD_WORKER_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct history;
struct workers;
struct worker;

/* Create an empty pool that appends its workers' records to the history. Returns NULL and sets
 * errno on failure. */
struct workers *workers_new(struct history *history);

/* Kill the remaining workers, and free them and the pool. Accepts NULL. */
void workers_free(struct workers *pool);

/* Start a worker and wait until its client is ready. Takes ownership of the spec. Returns a worker
 * that the pool owns, or NULL on failure. */
struct worker *worker_start(struct workers *pool, json_t *spec);

/* Return the reason why the last worker_start() failed, or "" if it succeeded. */
const char *worker_error(const struct workers *pool);

pid_t worker_pid(const struct worker *worker);
const char *worker_name(const struct worker *worker);

/* Return false once the worker has exited and all of its records are in the history. */
bool worker_is_running(struct worker *worker);

/* Send a command and take ownership of it. Returns 0, or -1 if the worker has exited. */
int worker_send(struct worker *worker, json_t *command);

/* Wait for the next reply, which the caller owns. Returns NULL after a timeout or an exit. */
json_t *worker_receive(struct worker *worker, int timeout_ms);

/* Call worker_send() and then worker_receive(). */
json_t *worker_call(struct worker *worker, json_t *command, int timeout_ms);

/* Send SIGSTOP to the worker and its external client, and wait until every thread has stopped. */
void worker_pause(struct worker *worker);
void worker_resume(struct worker *worker);

/* Send SIGKILL to the worker and its external client, and wait until the worker has exited. */
void worker_kill(struct worker *worker);

/* Make the worker release its locks and exit. Does not wait. */
void worker_request_stop(struct worker *worker);

/* Request a stop, wait for it, and kill the worker after the timeout. Returns 0 after a clean exit
 * and -1 otherwise. */
int worker_stop(struct worker *worker, int timeout_ms);

/* Run as a worker and return the exit status. A program that uses worker_start() must call this
 * function when its arguments are "worker NAME". */
int worker_main(const char *name);

#endif
