/*
 * Builds histories by hand and analyzes them. A test calls begin(), adds records, calls finish()
 * and inspects `analysis`. Times are milliseconds since the start. JSON is written with ' for ".
 */
#ifndef SYNTHETIC_H
#define SYNTHETIC_H

#include <check.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "chaos/checker/analysis.h"
#include "chaos/checker/metrics.h"
#include "support.h"

#define AT(ms) (INT64_C(5000000000000) + (int64_t)((ms)*1e6))
#define ALL_NODES 0x1fu

static FILE *history_file;
static int record_count;
static const char *lock_key; /* The key that the helpers use. */
static struct analysis *analysis;
static char analysis_error[300];

__attribute__((format(printf, 3, 4))) static inline void record(const char *type, double ms,
                                                                const char *format, ...)
{
    char fields[4096];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(fields, sizeof fields, format, arguments);
    va_end(arguments);
    for (char *c = fields; (c = strchr(c, '\'')) != NULL;)
        *c = '"';
    (void)fprintf(history_file, "{\"i\":%d,\"type\":\"%s\",\"t\":%" PRId64 ",%s}\n", record_count++,
                  type, AT(ms), fields);
}

static inline const char *json_bool_text(bool value)
{
    return value ? "true" : "false";
}

static inline void begin_empty(void)
{
    history_file = fdopen(memfd_create("history", MFD_CLOEXEC), "w+");
    ck_assert_ptr_nonnull(history_file);
    record_count = 0;
    lock_key = "a";
}

/* Start a run with a TTL of 2000 ms, the contenders w1 to w3 and the probers p1 and p2. */
static inline void begin_with(int nodes, const char *client)
{
    begin_empty();
    record("run", 0,
           "'nodes':%d,'client':'%s','ttl_ms':2000,'drift_ppm':10000,'node_timeout_ms':100", nodes,
           client);
    for (int i = 1; i <= 3; i++)
        record("worker", 0, "'worker':'w%d','role':'contender'", i);
    for (int i = 1; i <= 2; i++)
        record("worker", 0, "'worker':'p%d','role':'prober'", i);
}

static inline void begin(void)
{
    begin_with(5, "libredlock");
}

static inline void free_analysis(void)
{
    analysis_free(analysis);
    analysis = NULL;
}

/* Analyze and close the file as it is. Returns false if it is rejected. */
static inline bool analyze(void)
{
    char path[40];

    free_analysis();
    analysis_error[0] = '\0';
    ck_assert_int_eq(fflush(history_file), 0);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fileno(history_file));
    analysis = analyze_history(path, analysis_error, sizeof analysis_error);
    (void)fclose(history_file);
    return analysis != NULL;
}

static inline void end_run(double ms)
{
    (void)fprintf(history_file, "{\"i\":%d,\"type\":\"end\",\"t\":%" PRId64 "}\n", record_count++,
                  AT(ms));
}

/* End the run after 20 seconds and analyze it. */
static inline void finish(void)
{
    end_run(20000);
    ck_assert_msg(analyze(), "%s", analysis_error);
    for (size_t i = 0; i < analysis->metric_count; i++) {
        const char *name = analysis->metrics[i].name;

        if (metric_find(name) == NULL)
            ck_abort_msg("metric_find() does not know %s", name);
    }
}

static inline void invoke(const char *worker, int number, const char *op, double ms)
{
    record("invoke", ms, "'worker':'%s','try':%d,'op':'%s','key':'%s','ttl_ms':2000,'wait_ms':1000",
           worker, number, op, lock_key);
}

static inline void complete(const char *worker, int number, const char *op, double ms,
                            const char *rc)
{
    record("return", ms, "'worker':'%s','try':%d,'op':'%s','rc':'%s'", worker, number, op, rc);
}

/* Complete an acquire successfully, with additional `fields`. */
static inline void grant(const char *worker, int number, double ms, double deadline,
                         const char *fields)
{
    record("return", ms,
           "'worker':'%s','try':%d,'op':'acquire','rc':'ok','deadline_ns':%" PRId64 ",%s", worker,
           number, AT(deadline), fields);
}

/* Add a lease with the value "<worker>-<number>" and a deadline 1978 ms after `invoked`. */
static inline void acquire(const char *worker, int number, double invoked, double returned,
                           int token)
{
    char fields[100];

    (void)snprintf(fields, sizeof fields, "'owner':'%s-%d','fence':%d,'validity_ms':1970", worker,
                   number, token);
    invoke(worker, number, "acquire", invoked);
    grant(worker, number, returned, invoked + 1978, fields);
}

/* Start a run in which w1 holds the key from 5 ms, with its deadline at 1978 ms. */
static inline void begin_held(void)
{
    begin();
    acquire("w1", 1, 0, 5, 0);
}

/* Add an acquire by w3 that fails after 10 ms, with one node's vote. */
static inline void fail_acquire(double ms, int node, const char *vote, const char *text)
{
    invoke("w3", (int)ms, "acquire", ms);
    record("return", ms + 10,
           "'worker':'w3','try':%d,'op':'acquire','rc':'no_quorum',"
           "'node':[{'node':%d,'vote':'%s','text':'%s'}]",
           (int)ms, node, vote, text);
}

static inline void release(const char *worker, int number, double ms)
{
    invoke(worker, number, "release", ms);
    complete(worker, number, "release", ms + 1, "ok");
}

/* The next five helpers apply to the worker's first lease. */
static inline void extend(const char *worker, double ms, const char *rc, double deadline)
{
    invoke(worker, 1, "extend", ms);
    record("return", ms + 1, "'worker':'%s','try':1,'op':'extend','rc':'%s','deadline_ns':%" PRId64,
           worker, rc, AT(deadline));
}

static inline void event(const char *worker, double ms, const char *name, double deadline)
{
    record("event", ms, "'worker':'%s','try':1,'event':'%s','deadline_ns':%" PRId64, worker, name,
           AT(deadline));
}

static inline void report_held(const char *worker, double ms, bool held)
{
    record("check", ms, "'worker':'%s','try':1,'held':%s", worker, json_bool_text(held));
}

static inline void enter(const char *worker, double ms, bool ok)
{
    record("enter", ms, "'worker':'%s','try':1,'key':'a','ok':%s", worker, json_bool_text(ok));
}

static inline void leave(const char *worker, double ms, bool ok, bool lost_update)
{
    record("leave", ms, "'worker':'%s','try':1,'key':'a','ok':%s,'lost_update':%s", worker,
           json_bool_text(ok), json_bool_text(lost_update));
}

static inline void kill_worker(const char *worker, double ms)
{
    record("exit", ms, "'worker':'%s','how':'killed'", worker);
}

/* Add a sample for each node in the mask. A NULL owner means that the key is absent. */
static inline void sample_between(unsigned nodes, double since, double ms, const char *owner,
                                  int pttl)
{
    char key[100] = "";

    if (owner != NULL)
        (void)snprintf(key, sizeof key, "['%s','%s',%d]", lock_key, owner, pttl);
    for (int node = 1; nodes != 0; node++, nodes >>= 1)
        if ((nodes & 1) != 0)
            record("sample", ms, "'node':%d,'since_ns':%" PRId64 ",'keys':[%s]", node, AT(since),
                   key);
}

static inline void sample(unsigned nodes, double ms, const char *owner, int pttl)
{
    sample_between(nodes, ms, ms, owner, pttl);
}

static inline void stall(double from, double to)
{
    record("stall", to, "'since_ns':%" PRId64, AT(from));
}

static inline void fault(const char *action, double from, double to, const char *fields)
{
    record("fault", from, "'fault':1,'action':'%s','state':'start',%s", action, fields);
    record("fault", to, "'fault':1,'action':'%s','state':'stop'", action);
}

static inline void phase(const char *name, double ms)
{
    record("phase", ms, "'name':'%s'", name);
}

static inline void assert_contains(const char *text, const char *part)
{
    ck_assert_ptr_nonnull(text);
    ck_assert_msg(strstr(text, part) != NULL, "\"%s\" does not contain \"%s\"", text, part);
}

static inline void assert_phase_metric(const char *name, const char *phase_name, double expected)
{
    const double *actual = analysis_metric(analysis, name, phase_name);

    ck_assert_msg(actual != NULL, "%s is absent", name);
    ck_assert_msg(*actual > expected - 1e-6 && *actual < expected + 1e-6, "%s is %.9g, not %.9g",
                  name, *actual, expected);
}

static inline void assert_metric(const char *name, double expected)
{
    assert_phase_metric(name, "", expected);
}

/* Finish the run, and check its verdict and a part of the reason. */
static inline void finish_with(enum verdict verdict, const char *reason)
{
    finish();
    ck_assert_msg(analysis->verdict == verdict, "%s: %s", verdict_name(analysis->verdict),
                  analysis->reason);
    assert_contains(analysis->reason, reason);
}

static inline void finish_passing(void)
{
    finish_with(VERDICT_PASS, "");
}

static inline TCase *add_case(Suite *suite, const char *name)
{
    TCase *tests = tcase_create(name);

    tcase_add_checked_fixture(tests, NULL, free_analysis);
    tcase_set_timeout(tests, 60);
    suite_add_tcase(suite, tests);
    return tests;
}

#endif
