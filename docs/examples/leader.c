/*
 * Leader election. Each instance campaigns for one lock, and its owner leads.
 *
 * The fencing token is the term, so a later leader always has a higher one. Send the term with each
 * write, and have the receiver reject a lower term than it has seen: a leader that was paused
 * learns of its successor only when it resumes.
 */
#include <inttypes.h>
#include <poll.h>
#include <redlock_monitor.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KEY "leader"

enum {
    TTL_MS = 3000,       /* a crashed leader blocks its successor for at most this long */
    STEP_DOWN_MS = 1000, /* a leader that cannot renew stops this long before its lock ends */
    CAMPAIGN_MS = 1000,  /* a follower checks this often who leads */
    TICK_MS = 100
};

static volatile sig_atomic_t stopping;

static void request_stop(int signal_number)
{
    (void)signal_number;
    stopping = 1;
}

/* Lead until the lock is lost or the process must stop. The library renews the lock. */
static void lead(redlock_lock *lock)
{
    printf("leading in term %" PRId64 "\n", redlock_fencing_token(lock));
    while (!stopping && redlock_is_held(lock))
        poll(NULL, 0, TICK_MS); /* Do one short step of the leader's work here. */
    puts("stepping down");
    redlock_release(lock, NULL); /* This wakes a follower. A lost lock must be released too. */
}

/* Print the leader's name if it differs from `known`. The answer may be out of date at once. */
static void follow(redlock_client *client, char known[REDLOCK_OWNER_LEN])
{
    redlock_inspection found;
    const char *name;

    if (redlock_inspect(client, KEY, 0, &found, NULL, 0, NULL) != REDLOCK_OK ||
        found.state != REDLOCK_LOCK_HELD)
        return;
    name = redlock_owner_label(found.owner);
    if (name && strcmp(name, known) != 0) {
        snprintf(known, REDLOCK_OWNER_LEN, "%s", name);
        printf("following %s\n", name);
    }
}

/* Alternate between following and leading until the process must stop. Return the exit status. */
static int campaign(redlock_client *client)
{
    const redlock_lock_options options = {
        .wait_ms = CAMPAIGN_MS,
        .renew = 1,
        .fence = 1,
        .min_validity_ms = STEP_DOWN_MS,
    };
    redlock_error error;
    redlock_lock *lock;
    char known[REDLOCK_OWNER_LEN] = "";

    while (!stopping) {
        int rc = redlock_acquire(client, KEY, TTL_MS, &options, &lock, &error);

        if (rc == REDLOCK_OK) {
            known[0] = '\0';
            lead(lock);
        } else if (error.cause == REDLOCK_BUSY) {
            follow(client, known);
        } else {
            fprintf(stderr, "%s\n", error.message);
            if (rc != REDLOCK_TIMED_OUT) /* Keep campaigning through an outage. */
                return EXIT_FAILURE;
        }
    }
    return EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
    struct sigaction action = {.sa_handler = request_stop};
    redlock_error error;
    redlock_client *client;
    int status;

    if (argc != 2) {
        fputs("usage: leader NAME\n", stderr);
        return EXIT_FAILURE;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGINT, &action, NULL);

    redlock_options options = {.label = argv[1]}; /* followers read the name from the lock */
    if (redlock_client_new(getenv("REDLOCK_NODES"), &options, &client, &error) != REDLOCK_OK) {
        fprintf(stderr, "%s\n", error.message);
        return EXIT_FAILURE;
    }
    status = campaign(client);
    redlock_client_free(client);
    return status;
}
