/*
 * Every public call writes its outputs completely, and nothing beyond them. Buffers are filled
 * with a poison byte before each call.
 */
#include <stdio.h>
#include <string.h>

#include "locking.h"
#include "redlock_admin.h"
#include "servers.h"
#include "support.h"

enum {
    POISON = 0xa5,
    POISON_RUN = 4, /* size of the smallest field */
    LONG_MS = 60000
};

#define FILL(object) memset(&(object), POISON, sizeof(object))
#define ASSERT_WRITTEN(object)                                                                     \
    ck_assert_uint_lt(longest_poison_run(&(object), sizeof(object)), POISON_RUN)
#define ASSERT_UNTOUCHED(object)                                                                   \
    ck_assert_uint_eq(longest_poison_run(&(object), sizeof(object)), sizeof(object))

static redlock_client *client;

static size_t longest_poison_run(const void *object, size_t size)
{
    const unsigned char *bytes = object;
    size_t run = 0, longest = 0;

    for (size_t i = 0; i < size; i++) {
        run = bytes[i] == POISON ? run + 1 : 0;
        if (run > longest)
            longest = run;
    }
    return longest;
}

static redlock_client *new_external_client(void)
{
    redlock_options options = options_with_timeouts(LONG_MS);

    options.external_loop = 1;
    return new_client(servers_uris(), N, &options);
}

static void poison_results(void)
{
    memset(results, POISON, REDLOCK_MAX_NODES * sizeof results[0]);
}

static void start(void)
{
    servers_start(N);
    client = client_of(servers_uris(), N, LONG_MS);
    AWAIT(is_idle_with_nodes(client, N));
    poison_results();
}

static void stop(void)
{
    redlock_client_free(client);
    servers_stop();
}

/* Check that `results` is complete, poison it again, and return how many nodes had `vote`. */
static int take_results(redlock_vote vote)
{
    int count = 0;

    for (int i = 0; i < N; i++) {
        ck_assert_mem_eq(results[i].address, servers_address(i), strlen(servers_address(i)) + 1);
        ck_assert_ptr_nonnull(memchr(results[i].text, '\0', sizeof results[i].text));
        ASSERT_WRITTEN(results[i].vote);
        ASSERT_WRITTEN(results[i].elapsed_us);
        count += results[i].vote == vote;
    }
    poison_results();
    return count;
}

START_TEST(test_health_before_and_after_connecting)
{
    redlock_client *unconnected = new_external_client();
    redlock_node_health health[3];

    FILL(health);
    ck_assert_uint_eq(redlock_health(_i == 0 ? unconnected : client, health, 2), N);
    ck_assert_int_eq(health[0].clock_jump_us, 0);
    ck_assert_int_eq(health[0].clock_jump_age_ms, -1);
    ASSERT_WRITTEN(health[0]);
    ASSERT_WRITTEN(health[1]);
    ASSERT_UNTOUCHED(health[2]);
    redlock_client_free(unconnected);
}
END_TEST

START_TEST(test_outputs_of_a_held_lock)
{
    struct lock_request request = lock_request(LONG_MS, 0);
    redlock_lock *lock = acquire(client, &request);
    char tickets[2][REDLOCK_TICKET_LEN];

    ck_assert_int_gt(take_results(REDLOCK_VOTE_OURS), N / 2);
    ck_assert_int_eq(try_lock(client, &request), REDLOCK_BUSY);
    ck_assert_int_eq(take_results(REDLOCK_VOTE_NONE), N);
    ck_assert_int_eq(extend_with_results(lock, 0), 0);
    ck_assert_int_gt(take_results(REDLOCK_VOTE_OURS), N / 2);
    ck_assert_uint_eq(redlock_node_results(lock, results, 1), N);
    ASSERT_UNTOUCHED(results[1]);
    ck_assert_uint_eq(redlock_node_results(lock, results, N), N);
    ck_assert_int_gt(take_results(REDLOCK_VOTE_OURS), N / 2);

    FILL(tickets);
    ck_assert_int_eq(redlock_detach(lock, tickets[0], sizeof tickets[0], NULL), 0);
    ck_assert_ptr_nonnull(memchr(tickets[0], '\0', sizeof tickets[0]));
    ASSERT_UNTOUCHED(tickets[1]);

    ck_assert_int_eq(redlock_import(client, "job", tickets[0], NULL, &lock, NULL), 0);
    ck_assert_int_eq(release_with_results(lock), 0);
    ck_assert_int_gt(take_results(REDLOCK_VOTE_OURS), N / 2);
}
END_TEST

START_TEST(test_cancelled_calls_do_not_report_earlier_votes)
{
    struct lock_request request = lock_request(LONG_MS, 0);
    redlock_lock *lock;

    ck_assert_int_eq(redlock_cancel_new(&request.options.cancel), 0);
    lock = acquire(client, &request);
    redlock_cancel(request.options.cancel);
    poison_results();
    ck_assert_int_eq(redlock_extend(lock, 0, test_error()), REDLOCK_CANCELLED);
    ck_assert_str_eq(test_error()->message, "cannot extend 'job': the operation was cancelled");
    assert_rc(redlock_start_extend(lock, 0, test_error()), REDLOCK_CANCELLED);
    ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_OK);
    ck_assert_int_eq(try_lock(client, &request), REDLOCK_CANCELLED);
    ck_assert_int_eq(take_results(REDLOCK_VOTE_NONE), N);
    assert_rc(redlock_start_acquire(client, "job", LONG_MS, &request.options, &lock, test_error()),
              REDLOCK_CANCELLED);
    assert_rc(redlock_acquire_all(client, (const char *[]){"a", "b"}, 2, LONG_MS, &request.options,
                                  (redlock_lock *[2]){0}, test_error()),
              REDLOCK_CANCELLED);
    redlock_cancel_free(request.options.cancel);
}
END_TEST

START_TEST(test_results_in_an_external_loop)
{
    redlock_client *external = new_external_client();
    struct lock_request request = lock_request(LONG_MS, 0);
    redlock_lock *lock;

    ck_assert_int_eq(try_lock(external, &request), REDLOCK_ERR_STATE);
    ASSERT_UNTOUCHED(results[0]);
    lock = start_acquire(external, "job", &request);
    AWAIT(redlock_process(external) == 0 && redlock_poll_result(lock, NULL) == 0 &&
          is_idle_with_nodes(external, N));
    ck_assert_int_eq(redlock_extend(lock, 0, test_error()), REDLOCK_ERR_STATE);
    ck_assert_uint_eq(redlock_node_results(lock, results, N), N);
    ck_assert_int_gt(take_results(REDLOCK_VOTE_OURS), N / 2);
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_PENDING);
    redlock_client_free(external);
}
END_TEST

START_TEST(test_inspection)
{
    redlock_node_result nodes[N + 1];
    redlock_inspection summary;

    (void)servers_command(0, "SET", "job", "owner", NULL);
    (void)servers_command(1, "SET", "job", "owner", NULL);
    (void)servers_command(1, "ACL", "SETUSER", "default", "-pttl", NULL);
    servers_kill(2);
    FILL(nodes);
    FILL(summary);
    ck_assert_int_eq(redlock_inspect(client, "job", 3, &summary, nodes, N + 1, NULL), 0);
    ASSERT_WRITTEN(summary);
    for (int i = 0; i < N; i++)
        ASSERT_WRITTEN(nodes[i]);
    ASSERT_UNTOUCHED(nodes[N]);
    ck_assert_str_eq(nodes[0].owner, "owner");
    ck_assert_int_eq(nodes[1].vote, REDLOCK_VOTE_ERROR);
    ck_assert_str_eq(nodes[1].owner, "");
}
END_TEST

static void check_listed_lock(void *context, const char *key, size_t key_len,
                              const redlock_inspection *lock)
{
    (void)context;
    (void)key;
    (void)key_len;
    ASSERT_WRITTEN(*lock);
}

START_TEST(test_administration_and_statistics)
{
    struct lock_request request = lock_request(LONG_MS, 0);
    redlock_inspection released;
    redlock_stats stats;

    (void)acquire(client, &request);
    poison_results();
    ck_assert_int_eq(redlock_list(client, NULL, check_listed_lock, NULL, results, N + 1, NULL), 0);
    ASSERT_UNTOUCHED(results[N]);
    ck_assert_int_eq(take_results(REDLOCK_VOTE_OURS), N);

    FILL(released);
    ck_assert_int_eq(redlock_force_release(client, "job", 0, NULL, &released, results, N + 1, NULL),
                     0);
    ASSERT_WRITTEN(released);
    ASSERT_UNTOUCHED(results[N]);
    ck_assert_int_gt(take_results(REDLOCK_VOTE_OURS), N / 2);

    FILL(stats);
    ck_assert_int_eq(redlock_stats_get(client, &stats), 0);
    ASSERT_WRITTEN(stats);
}
END_TEST

/* Make a call with a poisoned error, which must describe the result afterwards. */
#define ASSERT_FILLS_ERROR(call, expected)                                                         \
    do {                                                                                           \
        FILL(error);                                                                               \
        ck_assert_int_eq(call, expected);                                                          \
        assert_error_filled(&error, expected);                                                     \
    } while (0)

static void assert_error_filled(const redlock_error *error, int rc)
{
    ck_assert_int_eq(error->code, rc);
    ASSERT_WRITTEN(error->cause);
    ck_assert_uint_le(error->key_index, 1);
    ck_assert_ptr_nonnull(memchr(error->message, '\0', sizeof error->message));
    ck_assert_ptr_null(strchr(error->message, POISON));
    ASSERT_WRITTEN(error->reserved);
}

START_TEST(test_error_needs_no_initializer)
{
    static const char *const keys[] = {"a", "b"};
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock, *locks[2], *others[2];
    redlock_inspection found;
    redlock_client *second;
    redlock_error error;

    ASSERT_FILLS_ERROR(redlock_client_new("", NULL, &second, &error), REDLOCK_ERR_ARGUMENT);
    ASSERT_FILLS_ERROR(redlock_client_new(servers_uris()[0], NULL, &second, &error), 0);
    ASSERT_FILLS_ERROR(redlock_set_credentials(second, 0, NULL, "new", &error), 0);
    redlock_client_free(second);
    ASSERT_FILLS_ERROR(redlock_wait_ready(client, LONG_MS, &error), 0);
    ASSERT_FILLS_ERROR(redlock_acquire(client, "job", LONG_MS, NULL, &lock, &error), 0);
    ASSERT_FILLS_ERROR(redlock_acquire(client, "job", LONG_MS, NULL, others, &error), REDLOCK_BUSY);
    ASSERT_FILLS_ERROR(redlock_extend(lock, 0, &error), 0);
    ASSERT_FILLS_ERROR(redlock_verify(lock, &error), 0);
    ASSERT_FILLS_ERROR(redlock_loss(lock, &error), 0);
    ASSERT_FILLS_ERROR(redlock_poll_result(lock, &error), 0);
    ASSERT_FILLS_ERROR(redlock_inspect(client, "job", 0, &found, NULL, 0, &error), 0);
    ASSERT_FILLS_ERROR(redlock_detach(lock, ticket, sizeof ticket, &error), 0);
    ASSERT_FILLS_ERROR(redlock_import(client, "job", ticket, NULL, &lock, &error), 0);
    ASSERT_FILLS_ERROR(redlock_release(lock, &error), 0);
    ASSERT_FILLS_ERROR(redlock_force_release(client, "free", 0, NULL, NULL, NULL, 0, &error),
                       REDLOCK_EXPIRED);
    ASSERT_FILLS_ERROR(redlock_acquire_all(client, keys, 2, LONG_MS, NULL, locks, &error), 0);
    ASSERT_FILLS_ERROR(redlock_acquire_all(client, keys, 2, LONG_MS, NULL, others, &error),
                       REDLOCK_BUSY);
    ASSERT_FILLS_ERROR(redlock_release_all(locks, 2, &error), 0);
    ASSERT_FILLS_ERROR(
        redlock_acquire(client, "s", LONG_MS, &(redlock_lock_options){.permits = 1}, &lock, &error),
        0);
    ASSERT_FILLS_ERROR(redlock_acquire(client, "s", LONG_MS, &(redlock_lock_options){.permits = 1},
                                       others, &error),
                       REDLOCK_BUSY);
    ASSERT_FILLS_ERROR(redlock_start_extend(lock, 0, &error), 0);
    ASSERT_FILLS_ERROR(redlock_start_acquire(client, "c", LONG_MS, NULL, &lock, &error), 0);
}
END_TEST

START_TEST(test_error_text_is_terminated)
{
    redlock_error error;

    FILL(error);
    ck_assert_int_eq(redlock_client_new(servers_uri(0), NULL, NULL, &error), REDLOCK_ERR_ARGUMENT);
    ck_assert_str_eq(error.message, "client must not be NULL");
}
END_TEST

/* ---- calls that fail to create a handle ---------------------------------- */

static _Thread_local int allocations_until_failure; /* 0 disables the failure */

void *__real_malloc(size_t size);
void *__wrap_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__wrap_calloc(size_t count, size_t size);

static bool allocation_must_fail(void)
{
    return allocations_until_failure > 0 && --allocations_until_failure == 0;
}

void *__wrap_malloc(size_t size)
{
    return allocation_must_fail() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return allocation_must_fail() ? NULL : __real_calloc(count, size);
}

/* The functions that create lock handles. Those up to ACQUIRE_ALL_OF_TWO block. */
enum creator {
    ACQUIRE,
    ACQUIRE_ALL_OF_ONE,
    ACQUIRE_ALL_OF_TWO,
    START_ACQUIRE,
    IMPORT,
    CREATOR_COUNT
};

static char valid_ticket[REDLOCK_TICKET_LEN];

/* Call a creator with a poisoned output, and return its result. A failure must clear the output. */
static int create_lock(enum creator creator, redlock_client *owner, const char *key,
                       redlock_lock_options options)
{
    const char *keys[] = {key, "first"};
    size_t count = creator == ACQUIRE_ALL_OF_TWO ? 2 : 1;
    redlock_lock *locks[3];
    int rc;

    FILL(locks);
    if (creator == ACQUIRE)
        rc = redlock_acquire(owner, key, LONG_MS, &options, locks, NULL);
    else if (creator == START_ACQUIRE)
        rc = redlock_start_acquire(owner, key, LONG_MS, &options, locks, NULL);
    else if (creator == IMPORT)
        rc = redlock_import(owner, key, valid_ticket, &options, locks, NULL);
    else
        rc = redlock_acquire_all(owner, keys, count, LONG_MS, &options, locks, NULL);
    allocations_until_failure = 0;
    for (size_t i = 0; i < count; i++)
        ck_assert_msg((locks[i] == NULL) == (rc != REDLOCK_OK), "handle %zu after %d", i, rc);
    ck_assert_uint_eq(longest_poison_run(&locks[count], sizeof(void *)), sizeof(void *));
    return rc;
}

START_TEST(test_failure_to_create_a_lock_stores_null)
{
    enum creator creator = (enum creator)_i;
    redlock_client *read_only = new_client(servers_uris(), N, &(redlock_options){.read_only = 1});
    redlock_client *external = new_external_client();
    struct lock_request request = lock_request(LONG_MS, 0);
    redlock_lock_options plain = {0}, cancelled = {0};
    int failed_allocations = 0;
    char key[32];

    assert_rc(redlock_detach(acquire(client, &request), valid_ticket, sizeof valid_ticket, NULL),
              REDLOCK_OK);
    assert_rc(redlock_cancel_new(&cancelled.cancel), REDLOCK_OK);
    redlock_cancel(cancelled.cancel);

    assert_rc(create_lock(creator, NULL, "free", plain), REDLOCK_ERR_ARGUMENT);
    assert_rc(create_lock(creator, client, NULL, plain), REDLOCK_ERR_ARGUMENT);
    assert_rc(create_lock(creator, client, "", plain), REDLOCK_ERR_ARGUMENT);
    assert_rc(create_lock(creator, client, "free", (redlock_lock_options){.permits = UINT32_MAX}),
              REDLOCK_ERR_ARGUMENT);
    assert_rc(create_lock(creator, client, "free", (redlock_lock_options){.reserved = {1}}),
              REDLOCK_ERR_UNSUPPORTED);
    assert_rc(create_lock(creator, read_only, "free", plain), REDLOCK_ERR_STATE);
    if (creator != IMPORT)
        assert_rc(create_lock(creator, client, "free", cancelled), REDLOCK_CANCELLED);
    if (creator <= ACQUIRE_ALL_OF_TWO) {
        assert_rc(create_lock(creator, external, "free", plain), REDLOCK_ERR_STATE);
        assert_rc(create_lock(creator, client, "job", plain), REDLOCK_BUSY);
        ck_assert_int_ne(create_lock(creator, client, "job", (redlock_lock_options){.wait_ms = 1}),
                         REDLOCK_OK);
    }
    if (creator == ACQUIRE_ALL_OF_TWO)
        assert_rc(create_lock(creator, client, "first", plain), REDLOCK_ERR_ARGUMENT);
    do {
        allocations_until_failure = ++failed_allocations;
        (void)snprintf(key, sizeof key, "free-%d", failed_allocations);
    } while (create_lock(creator, client, key, plain) == REDLOCK_ERR_MEMORY);
    ck_assert_int_gt(failed_allocations, 1);
    if (creator == IMPORT) {
        valid_ticket[0] = '\0';
        assert_rc(create_lock(creator, client, "free", plain), REDLOCK_ERR_ARGUMENT);
    }
    redlock_cancel_free(cancelled.cancel);
    redlock_client_free(external);
    redlock_client_free(read_only);
}
END_TEST

START_TEST(test_failure_to_create_a_client_or_a_cancel_handle_stores_null)
{
    redlock_cancel_handle *cancel;
    redlock_client *created;
    int failed_allocations = 0, rc;

    FILL(created);
    assert_rc(redlock_client_new("http://a", NULL, &created, NULL), REDLOCK_ERR_ARGUMENT);
    ck_assert_ptr_null(created);
    do {
        FILL(created);
        allocations_until_failure = ++failed_allocations;
        rc = redlock_client_new(servers_uri(0), NULL, &created, NULL);
        allocations_until_failure = 0;
        ck_assert((created == NULL) == (rc != REDLOCK_OK));
    } while (rc != REDLOCK_OK);
    ck_assert_int_gt(failed_allocations, 1);
    redlock_client_free(created);

    FILL(cancel);
    allocations_until_failure = 1;
    assert_rc(redlock_cancel_new(&cancel), REDLOCK_ERR_MEMORY);
    ck_assert_ptr_null(cancel);
}
END_TEST

static void check_handle_and_delete_key(void *shared, const redlock_error *reason)
{
    (void)reason;
    ck_assert_ptr_nonnull(*(redlock_lock **)shared);
    for (int i = 0; i < N; i++)
        (void)servers_command(i, "DEL", "job", NULL);
}

/* Threads may keep the handle in a variable that the lock itself guards. */
START_TEST(test_waiter_does_not_clear_the_handle_of_the_owner)
{
    redlock_client *owner = new_connected_client();
    struct lock_request request = lock_request(LONG_MS, 0);
    redlock_lock *shared = acquire(owner, &request);
    redlock_lock_options options = {
        .wait_ms = LONG_MS, .on_wait = check_handle_and_delete_key, .wait_context = &shared};

    AWAIT(servers_with_key("job") == N);
    assert_rc(redlock_acquire(client, "job", LONG_MS, &options, &shared, NULL), REDLOCK_OK);
    redlock_client_free(owner);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("outputs");
    TCase *tcase = test_add_case(suite, "outputs", start, stop);

    tcase_add_loop_test(tcase, test_health_before_and_after_connecting, 0, 2);
    tcase_add_test(tcase, test_outputs_of_a_held_lock);
    tcase_add_test(tcase, test_cancelled_calls_do_not_report_earlier_votes);
    tcase_add_test(tcase, test_results_in_an_external_loop);
    tcase_add_test(tcase, test_inspection);
    tcase_add_test(tcase, test_error_needs_no_initializer);
    tcase_add_test(tcase, test_administration_and_statistics);
    tcase_add_test(tcase, test_error_text_is_terminated);
    tcase_add_loop_test(tcase, test_failure_to_create_a_lock_stores_null, 0, CREATOR_COUNT);
    tcase_add_test(tcase, test_failure_to_create_a_client_or_a_cancel_handle_stores_null);
    tcase_add_test(tcase, test_waiter_does_not_clear_the_handle_of_the_owner);
    return test_run_suite(suite);
}
