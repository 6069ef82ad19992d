/*
 * The C++ wrapper.
 */
#include "redlock.hpp"

#include <check.h>
#include <type_traits>

extern "C" {
#include "servers.h"
#include "support.h"
}

using namespace std::chrono_literals;

static_assert(!std::is_copy_constructible_v<redlock::client>);
static_assert(!std::is_copy_constructible_v<redlock::lock>);
static_assert(std::is_nothrow_move_assignable_v<redlock::client>);
static_assert(std::is_nothrow_move_assignable_v<redlock::lock>);

/* Each use must compile for a variable, but not for a temporary, which releases its lock at once.
 */
template <typename Use> constexpr bool needs_variable(Use)
{
    using temporary = decltype(std::declval<redlock::client>().try_acquire("k", 1s));

    return std::is_invocable_v<Use, temporary &> && !std::is_invocable_v<Use, temporary>;
}

#define FORWARD(name) std::forward<decltype(name)>(name)

static_assert(needs_variable([](auto &&lock) -> decltype(FORWARD(lock) ? 1 : 0) { return 0; }));
static_assert(needs_variable([](auto &&lock) -> decltype(void(FORWARD(lock).is_held())) {}));
static_assert(needs_variable([](auto &&lock) -> decltype(FORWARD(lock).extend()) {}));
static_assert(needs_variable([](auto &&lock) -> decltype(FORWARD(lock).verify()) {}));

static void set_up()
{
    servers_start(1);
}

static redlock::client make_client()
{
    redlock::client_options options;

    options.node_timeout_ms = options.connect_timeout_ms = 60000;
    return redlock::client(servers_uri(0), options);
}

/* Return the code of the error that `action` throws, or REDLOCK_OK. */
template <typename Action> static int catch_code(Action action)
{
    try {
        (void)action();
    } catch (const redlock::error &error) {
        return error.code();
    }
    return REDLOCK_OK;
}

START_TEST(test_lock_outlives_its_client_and_is_released_once)
{
    {
        redlock::lock first = make_client().acquire(std::string_view("abc", 1), 10min);
        redlock::lock second = std::move(first);

        ck_assert(!first.is_held() && second.is_held());
        ck_assert_int_eq(servers_with_key("a"), 1);
        second = make_client().acquire("b", 10min);
        ck_assert_int_eq(servers_with_key("a"), 0);
        second.verify();
    }
    ck_assert_int_eq(servers_with_key("b"), 0);
}
END_TEST

START_TEST(test_only_contention_does_not_throw)
{
    auto client = make_client();
    auto lock = client.try_acquire("a", 10min);

    ck_assert(lock);
    for (auto wait : {-1ms, 1ms}) {
        auto second = client.try_acquire("a", 10min, redlock::lock_options().wait(wait));

        ck_assert(!second);
    }
    ck_assert_int_eq(catch_code([&] { return client.acquire("a", 10min); }), REDLOCK_BUSY);
    ck_assert_int_eq(catch_code([&] { return client.acquire({}, 10min); }), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(catch_code([&] { return lock.fencing_token(); }), REDLOCK_ERR_STATE);
    servers_command(0, "DEL", "a", nullptr);
    ck_assert_int_eq(catch_code([&] { lock.release(); }), REDLOCK_LOST);
    ck_assert(lock.native_handle() == nullptr);
    servers_kill(0);
    ck_assert_int_eq(catch_code([&] { return client.try_acquire("a", 1s); }), REDLOCK_NO_QUORUM);
}
END_TEST

START_TEST(test_one_of_several_locks_can_be_handed_over)
{
    auto client = make_client();
    auto locks =
        client.acquire_all({"b", "a"}, 10min, redlock::lock_options().wait(redlock::forever));
    auto imported = client.take_over("b", locks[0].detach());

    locks.clear();
    ck_assert_int_eq(servers_with_key("a"), 0);
    imported.extend(1h);
    ck_assert(imported.remaining() > 30min);
}
END_TEST

START_TEST(test_mutex_works_with_the_standard_guards)
{
    auto client = make_client();
    redlock::mutex a(make_client(), "a", 10min), b(client, "b", 10min), rival(client, "a", 10min);

    {
        std::scoped_lock both(a, b);

        ck_assert_int_eq(servers_with_key("a") + servers_with_key("b"), 2);
        ck_assert(!std::unique_lock(rival, std::try_to_lock));
        ck_assert(!std::unique_lock(rival, 1ms));
        ck_assert(!std::unique_lock(rival, std::chrono::system_clock::now() - 1h));
    }
    ck_assert_int_eq(servers_with_key("a") + servers_with_key("b"), 0);
    ck_assert(std::unique_lock(rival, std::chrono::hours::max()).owns_lock());
    servers_suspend(0);
    ck_assert(!rival.try_lock_for(1ms));
    servers_resume(0);
}
END_TEST

START_TEST(test_mutex_reports_a_loss_and_a_cancellation)
{
    redlock_cancel_handle *cancel;

    ck_assert_int_eq(redlock_cancel_new(&cancel), REDLOCK_OK);
    redlock::mutex mutex(make_client(), "a", 10min, redlock::lock_options().cancel(cancel));
    std::unique_lock guard(mutex);

    mutex.current().throw_if_lost();
    servers_command(0, "SET", "a", "other", nullptr);
    ck_assert_int_eq(redlock_extend(mutex.current().native_handle(), 0, nullptr), REDLOCK_LOST);
    ck_assert_int_eq(catch_code([&] { mutex.current().throw_if_lost(); }), REDLOCK_LOST);
    guard.unlock();
    redlock_cancel(cancel);
    for (int i = 0; i < 2; i++) /* A failure leaves the mutex unlocked. */
        ck_assert_int_eq(catch_code([&] { guard.lock(); }), REDLOCK_CANCELLED);
    redlock_cancel_free(cancel);
}
END_TEST

START_TEST(test_permits_are_locks)
{
    auto client = make_client();
    auto first = client.acquire_permit(std::string_view("abc", 1), 2, 10min);
    auto second = client.try_acquire_permit("a", 2, 10min);
    auto third = client.try_acquire_permit("a", 2, 10min);

    ck_assert(first.is_held() && second.is_held() && !third);
    ck_assert_int_eq(catch_code([&] { return client.acquire_permit("a", 2, 1s); }), REDLOCK_BUSY);
}
END_TEST

int main()
{
    Suite *suite = suite_create("C++");
    TCase *tcase = test_add_case(suite, "C++", set_up, servers_stop);

    tcase_add_test(tcase, test_lock_outlives_its_client_and_is_released_once);
    tcase_add_test(tcase, test_only_contention_does_not_throw);
    tcase_add_test(tcase, test_one_of_several_locks_can_be_handed_over);
    tcase_add_test(tcase, test_mutex_works_with_the_standard_guards);
    tcase_add_test(tcase, test_mutex_reports_a_loss_and_a_cancellation);
    tcase_add_test(tcase, test_permits_are_locks);
    return test_run_suite(suite);
}
