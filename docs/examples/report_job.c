/*
 * A report job that extends its lock between chunks and makes fenced writes to SQLite.
 *
 * Each number on standard input is one chunk, and the report is their running total. A job that
 * stalls stops extending, so another job can take over. The fencing token keeps the stalled job
 * from overwriting the newer report when it resumes.
 */
#include <inttypes.h>
#include <redlock.h>
#include <sqlite3.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

static const char schema[] =
    "CREATE TABLE IF NOT EXISTS reports (name TEXT PRIMARY KEY, total INTEGER, fence INTEGER)";

/* One statement compares the token and writes, so no other write can come in between. An equal
 * token is accepted because an owner writes more than once. */
static const char fenced_write[] = "INSERT INTO reports VALUES ('sales', ?1, ?2)"
                                   " ON CONFLICT (name) DO UPDATE SET total = ?1, fence = ?2"
                                   " WHERE fence <= ?2";

/* Store the total unless a later owner has written. Return true if it was stored. */
static bool write_total(sqlite3 *db, int64_t total, int64_t fence)
{
    sqlite3_stmt *statement;
    bool written = false;

    if (sqlite3_prepare_v2(db, fenced_write, -1, &statement, NULL) == SQLITE_OK &&
        sqlite3_bind_int64(statement, 1, total) == SQLITE_OK &&
        sqlite3_bind_int64(statement, 2, fence) == SQLITE_OK &&
        sqlite3_step(statement) == SQLITE_DONE) {
        written = sqlite3_changes(db) == 1;
        puts(written ? "write: success" : "write: the fencing token is stale");
    } else {
        fprintf(stderr, "write: %s\n", sqlite3_errmsg(db));
    }
    sqlite3_finalize(statement);
    return written;
}

/* Print the result of a lock operation. Return true if it succeeded. */
static bool log_result(const char *operation, int rc)
{
    printf("%s: %s\n", operation, redlock_strerror(rc));
    return rc == REDLOCK_OK;
}

static bool process_chunks(sqlite3 *db, redlock_lock *lock)
{
    int64_t total = 0;
    int amount;

    while (scanf("%9d", &amount) == 1) {
        total += amount;
        /* Checking the lock here would not be enough: the process can stall after any check. */
        bool written = write_total(db, total, redlock_fencing_token(lock));
        bool extended = log_result("extend", redlock_extend(lock, 0, NULL));

        if (!written || !extended)
            return false;
    }
    if (!feof(stdin))
        fputs("the input must consist of numbers\n", stderr);
    return feof(stdin);
}

static bool run_report(sqlite3 *db, int64_t ttl_ms)
{
    redlock_error error = REDLOCK_ERROR_INIT;
    redlock_options options;
    redlock_lock_options lock_options;
    redlock_client *client = NULL;
    redlock_lock *lock;
    bool complete = false;

    redlock_options_init(&options);
    options.max_ttl_ms = 60000;     /* fencing needs strict mode */
    options.node_timeout_ms = 5000; /* a batch job can afford to wait for a slow node */
    redlock_lock_options_init(&lock_options);
    lock_options.wait_ms = 60000;
    lock_options.fence = 1;

    if (redlock_client_new(getenv("REDLOCK_NODES"), &options, &client, &error) == REDLOCK_OK &&
        redlock_acquire(client, "report", ttl_ms, &lock_options, &lock, &error) == REDLOCK_OK) {
        printf("fencing token: %" PRId64 "\n", redlock_fencing_token(lock));
        complete = process_chunks(db, lock);
        log_result("release", redlock_release(lock, NULL));
    } else {
        fprintf(stderr, "%s\n", error.message);
    }
    redlock_client_free(client);
    return complete;
}

int main(int argc, char **argv)
{
    sqlite3 *db;
    bool complete = false;

    if (argc != 3) {
        fputs("usage: report_job DATABASE TTL_MS\n", stderr);
        return EXIT_FAILURE;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (sqlite3_open(argv[1], &db) == SQLITE_OK && sqlite3_busy_timeout(db, 10000) == SQLITE_OK &&
        sqlite3_exec(db, schema, NULL, NULL, NULL) == SQLITE_OK)
        complete = run_report(db, atoll(argv[2]));
    else
        fprintf(stderr, "%s: %s\n", argv[1], sqlite3_errmsg(db));
    sqlite3_close(db);
    return complete ? EXIT_SUCCESS : EXIT_FAILURE;
}
