/*
 * The servers of a run: local redis-server processes or containers, behind one interface. Each is
 * reached on a port of 127.0.0.1, has a wall clock of its own (clock_plan.h) and its own data.
 *
 * Everything a run starts is found again by what it wrote down in its directory before (and by a
 * label on containers), so that the next start removes what a killed one left.
 *
 * Calls return 0, or -1 with the reason in db_error(). Nodes are numbered from 1. One thread at
 * a time, except db_port(), db_clock(), db_interrupt() and connections made by
 * db_connect(). The thread that calls db_reset(), db_restart() or db_replicate()
 * must live as long as the servers are to: they die with it (PR_SET_PDEATHSIG).
 */
#ifndef TESTKIT_DB_DB_H
#define TESTKIT_DB_DB_H

#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

struct db;
struct clock_plan;

enum db_kind {
    DB_AUTO, /* containers where an engine answers, else processes */
    DB_PROCESS,
    DB_DOCKER
};

enum persistence {
    PERSIST_NONE,
    PERSIST_EVERYSEC, /* append-only file, fsync each second */
    PERSIST_ALWAYS
};

struct db_options {
    enum db_kind kind;
    unsigned nodes;
    const char *directory; /* of the run, made by the caller; for data, logs, plans, sockets */
    const char *server;    /* a redis-server or valkey-server; NULL: found on PATH */
    bool own_network; /* processes: in a network namespace of their own, with the calling thread and
                         all it starts, if it may; for db_drop() */
    const char *image; /* NULL: $REDLOCK_IMAGE, else the project's order (see docs) */
};

/* ---- directories of runs -------------------------------------------------------- */

/* Makes a directory for a run of this process, below ${TMPDIR:-/tmp}/redlock-chaos-<uid>/, where
 * db_clean_up_dead_runs() looks for it when this process is dead and removes it, with all that is
 * in it: what is to be kept belongs elsewhere. -1: text says why. */
int db_create_directory(char *path, size_t size, char *text, size_t text_size);
/* With all that is in it; after db_free(). */
void db_remove_directory(const char *path);

/* ---- a runtime ------------------------------------------------------------------- */

/* Starts no servers yet; finds out that it can. May take minutes where an image has to be had, and
 * says so on stderr. NULL: text says what is missing and what to do. */
struct db *db_new(const struct db_options *options, char *text, size_t text_size);
/* Ends and removes everything it started, and what it put in its directory. NULL is fine. */
void db_free(struct db *db);
/* The same for what runs that were killed left behind (a run that is alive is left alone). How many
 * things were removed; what they were is written to `stream` a line each. */
unsigned db_clean_up_dead_runs(FILE *stream);
/* Ends everything, as db_free() will, and looks: how many of the things this runtime started,
 * processes, containers, networks, volumes, are still there. 0 is right. */
unsigned db_count_leftovers(struct db *db);

/* From now on calls that wait give up, with -1, except those that end things. For all runtimes of
 * the process, also one that is being made, and for good. Async-signal-safe. */
void db_interrupt(void);

const char *db_error(const struct db *db);
enum db_kind db_kind(const struct db *db);
/* To start a server takes seconds, and both hands of a small machine. */
bool db_is_slow(const struct db *db);
const char *db_version(const struct db *db); /* "Redis 7.0.15" */

/* All nodes afresh: empty, right clocks, this persistence, and answering when it returns. Whatever
 * ran before is ended. Called before each scenario; keeps ports, and containers where that is
 * faster. The first time it also finds out whether the servers show the clocks of their plans. */
int db_reset(struct db *db, enum persistence persistence);

int db_port(const struct db *db, unsigned node);
struct clock_plan *db_clock(struct db *db, unsigned node);

/* ---- life and death --------------------------------------------------------- */

enum restart_data {
    RESTART_WITH_DATA,    /* with what is in its directory */
    RESTART_EMPTY,        /* with nothing */
    RESTART_FROM_SNAPSHOT /* with what was there at db_snapshot() */
};
int db_kill(struct db *db, unsigned node); /* SIGKILL; it is dead at return */
/* It answers at return (unless it is made to load for long: `arguments`). NULL-terminated extra
 * arguments for the server, or NULL. */
int db_restart(struct db *db, unsigned node, enum restart_data restart_data,
               const char *const *arguments);
/* Keeps a copy of the node's data as they are on disk now: what a power cut leaves of
 * writes that were not yet on the disk, or a backup. */
int db_snapshot(struct db *db, unsigned node);
int db_pause(struct db *db, unsigned node); /* it does nothing at return */
int db_resume(struct db *db, unsigned node);

enum node_state {
    NODE_DOWN,
    NODE_UP,
    NODE_PAUSED
};
enum node_state db_state(struct db *db, unsigned node);

/* ---- talking to a node, past the links --------------------------------------- */

/* A new connection with this time limit for each command; NULL: db_error() is NOT set. Any
 * thread. */
redisContext *db_connect(const struct db *db, unsigned node, int timeout_ms);
/* One command on a connection of the runtime's own, which is renewed as needed; 2 s. Caller frees.
 * NULL: no answer. printf-like as redisCommand(). */
redisReply *db_command(struct db *db, unsigned node, const char *format, ...);
/* The same, 0 if it answered without an error. */
int db_execute(struct db *db, unsigned node, const char *format, ...);
/* Until it answers PING; -1 after timeout_ms. */
int db_await(struct db *db, unsigned node, int timeout_ms);

/* ---- replication -------------------------------------------------------------- */

/* Makes `node` a replica of `of`; it has all of its data at return. In every runtime over loopback:
 * a container is made anew for that, with the host's network, until the next db_reset(). */
int db_replicate(struct db *db, unsigned node, unsigned of);
/* The replica stops hearing from its primary and keeps what it has. */
int db_cut_replica(struct db *db, unsigned node);
int db_promote(struct db *db, unsigned node);

/* ---- the kernel's packets (K17) ------------------------------------------------ */

/* Whether requests to a node can be dropped in the kernel, inside namespaces of our own. */
bool db_can_drop(const struct db *db);
/* TCP segments with data that go to the node are dropped from now on, or no longer; connections
 * stay, and what was sent meanwhile arrives after it. Ends with the node's server. */
int db_drop(struct db *db, unsigned node, bool on);

#endif
