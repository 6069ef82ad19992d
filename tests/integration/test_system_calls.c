/*
 * Checks that an uncontended acquire and a release each cost one send() per node. The linker
 * redirects the library's send() calls to a counting wrapper.
 */
#include <check.h>
#include <stdatomic.h>
#include <sys/types.h>

#include "locking.h"
#include "servers.h"
#include "support.h"

enum {
    CYCLES = 200,
    SENDS_PER_CYCLE = 2 * N,
    BACKGROUND_SENDS = CYCLES / 2 /* allowance for periodic health checks */
};

static atomic_int sends;

ssize_t __real_send(int fd, const void *data, size_t length, int flags);
ssize_t __wrap_send(int fd, const void *data, size_t length, int flags);

ssize_t __wrap_send(int fd, const void *data, size_t length, int flags)
{
    (void)atomic_fetch_add(&sends, 1);
    return __real_send(fd, data, length, flags);
}

START_TEST(test_each_request_is_one_send_per_node)
{
    struct lock_request request = lock_request(30000, 0);
    redlock_client *client;

    servers_start(N);
    client = new_connected_client();
    atomic_store(&sends, 0);
    for (int i = 0; i < CYCLES; i++)
        assert_rc(try_lock(client, &request), REDLOCK_OK);
    ck_assert_int_ge(atomic_load(&sends), CYCLES);
    ck_assert_int_le(atomic_load(&sends), CYCLES * SENDS_PER_CYCLE + BACKGROUND_SENDS);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("system_calls");
    TCase *tcase = test_add_case(suite, "system_calls", NULL, servers_stop);

    tcase_add_test(tcase, test_each_request_is_one_send_per_node);
    return test_run_suite(suite);
}
