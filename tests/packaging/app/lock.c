/* Acquires, extends and releases a lock on the nodes in REDLOCK_NODES. */
#include <redlock.h>
#include <stdio.h>
#include <stdlib.h>

#define TIMEOUT_MS 60000
#define TTL_MS (INT64_C(1) << 33) /* Truncation to 32 bits would make this 0. */

#define EXPECT(condition) expect(condition, #condition)

static redlock_error error;

static void expect(int condition, const char *text)
{
    if (!condition) {
        fprintf(stderr, "expected %s: %s\n", text, error.message);
        exit(EXIT_FAILURE);
    }
}

int main(void)
{
    redlock_options options = {.node_timeout_ms = TIMEOUT_MS, .connect_timeout_ms = TIMEOUT_MS};
    redlock_client *client;
    redlock_lock *lock;
    redlock_lock *rival;

    EXPECT(redlock_client_new(getenv("REDLOCK_NODES"), &options, &client, &error) == REDLOCK_OK);

    EXPECT(redlock_acquire(client, "c", TTL_MS, NULL, &lock, &error) == REDLOCK_OK);
    EXPECT(redlock_acquire(client, "c", TTL_MS, NULL, &rival, &error) == REDLOCK_BUSY);
    EXPECT(redlock_extend(lock, 2 * TTL_MS, &error) == REDLOCK_OK);
    EXPECT(redlock_remaining_ms(lock) > TTL_MS);
    EXPECT(redlock_verify(lock, &error) == REDLOCK_OK);
    EXPECT(redlock_release(lock, &error) == REDLOCK_OK);
    redlock_client_free(client);
    return EXIT_SUCCESS;
}
