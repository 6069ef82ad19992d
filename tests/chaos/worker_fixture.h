/*
 * Runs workers against the servers of servers.h and keeps their history. Any error fails the test.
 *
 * JSON arguments use single quotes. A pattern matches an object that has all of its fields.
 */
#ifndef TESTS_CHAOS_WORKER_FIXTURE_H
#define TESTS_CHAOS_WORKER_FIXTURE_H

#include <check.h>
#include <jansson.h>

#include "chaos/workload/worker.h"
#include "servers.h"

#define ACQUIRE "{'op': 'acquire', 'key': 'k'}"
#define CHECK "{'op': 'check', 'lock': 1}"
#define RELEASE "{'op': 'release', 'lock': 1}"
#define OK "{'rc': 'ok'}"

/* Run the suite, or run as a worker if the pool started this program. Returns the exit status. */
int fixture_main(int argc, char **argv, Suite *(*create_suite)(void));

void fixture_open(int server_count);
void fixture_close(void);

/* Skip the servers' quarantine. Later specs use strict mode and fencing. */
void fixture_enable_fencing(void);

/* Return a new spec with the given fields. The default is a scripted worker for all servers. */
json_t *fixture_spec(const char *name, const char *fields);

/* Start a worker, or expect that it fails to start. Both functions take ownership of the spec. */
struct worker *fixture_start(json_t *spec);
void fixture_expect_start_error(json_t *spec, const char *substring);

/* Stop a worker and expect a clean exit. */
void fixture_stop(struct worker *worker);

/* Send a command, receive a reply that must match the pattern, or both. The reply is valid until
 * the next one arrives. */
void fixture_send(struct worker *worker, const char *command);
const json_t *fixture_receive(struct worker *worker, const char *pattern);
const json_t *fixture_call(struct worker *worker, const char *command, const char *pattern);

/* Return the number of matching records. */
int fixture_count(const char *pattern);

/* Return the matching record with this index, which is valid until fixture_close(). */
const json_t *fixture_record(const char *pattern, int index);

/* Return a field of an object, or 0 or "" if it is missing. */
int64_t get_integer(const json_t *object, const char *field);
const char *get_string(const json_t *object, const char *field);

#endif
