/*
 * The C++ wrapper.
 */

/* The header must compile after those of Qt, which define this macro. */
#define forever for (;;)

#include "redlock.hpp"
#include "redlock_monitor.h"

#include <atomic>
#include <check.h>
#include <cstring>
#include <future>
#include <thread>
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

template <typename Duration> static void check_extreme_times()
{
    using options = redlock::lock_options;
    using time_point = std::chrono::time_point<std::chrono::system_clock, Duration>;
    auto client = make_client();
    auto lock = client.acquire("a", 10min);
    redlock::mutex taken(client, "a", 10min), free(client, "b", 10min);

    ck_assert_int_eq(options().wait(Duration::max()).native.wait_ms, REDLOCK_WAIT_FOREVER);
    ck_assert_int_eq(options().wait(Duration::min()).native.wait_ms, 0);
    /* The last of these would wrap around to a valid time. */
    for (Duration time : {Duration::max(), Duration::min(), Duration::min() + Duration(10)}) {
        std::function<void()> calls[] = {
            [&] { (void)client.acquire("b", time); },
            [&] { (void)client.try_acquire("b", time); },
            [&] { (void)client.acquire_all({"b"}, time); },
            [&] { (void)client.acquire("b", 24h, options().min_validity(time)); },
            [&] { (void)client.acquire("b", 24h, options().min_hold(time)); },
            [&] { (void)client.acquire("b", 24h, options().max_hold(time)); },
            [&] { lock.extend(time); },
            [&] { redlock::mutex(client, "b", time).lock(); }};

        for (const auto &call : calls)
            ck_assert_int_eq(catch_code(call), REDLOCK_ERR_ARGUMENT);
    }
    ck_assert(!taken.try_lock_for(Duration::min()));
    ck_assert(!taken.try_lock_until(time_point::min()));
    for (bool until : {false, true}) {
        servers_command(0, "SET", "b", "other", "PX", "200", nullptr);
        ck_assert(until ? free.try_lock_until(time_point::max())
                        : free.try_lock_for(Duration::max()));
        free.unlock();
    }
}

START_TEST(test_extreme_times_work_or_are_refused)
{
    check_extreme_times<std::chrono::milliseconds>();
    check_extreme_times<std::chrono::seconds>();
    check_extreme_times<std::chrono::minutes>();
    check_extreme_times<std::chrono::hours>();
}
END_TEST

START_TEST(test_times_accept_what_converts_to_milliseconds)
{
    std::atomic<std::chrono::milliseconds> shared(5ms);
    redlock::lock_options options;

    static_assert(!std::is_convertible_v<std::chrono::microseconds, redlock::detail::saturated_ms>);
    static_assert(!std::is_convertible_v<int, redlock::detail::saturated_ms>);
    ck_assert_int_eq(options.wait(2h).native.wait_ms, 7200000);
    ck_assert_int_eq(options.wait(shared).native.wait_ms, 5);
    ck_assert_int_eq(options.wait({}).native.wait_ms, 0);
}
END_TEST

START_TEST(test_one_of_several_locks_can_be_handed_over)
{
    auto client = make_client();
    auto locks =
        client.acquire_all({"b", "a"}, 10min, redlock::lock_options().wait(redlock::wait_forever));
    auto imported = client.take_over("b", locks[0].detach());

    locks.clear();
    ck_assert_int_eq(servers_with_key("a"), 0);
    imported.extend(1h);
    ck_assert(imported.remaining() > 30min);
}
END_TEST

START_TEST(test_throw_if_lost_throws_whenever_the_lock_is_not_held)
{
    auto client = make_client();
    auto lock = client.take_over("a", client.acquire("a", 10min).detach());
    auto check = [&] {
        int code = catch_code([&] { lock.throw_if_lost(); });

        ck_assert(lock.is_held() == (code == REDLOCK_OK));
        return code;
    };

    ck_assert_int_eq(check(), REDLOCK_ERR_STATE);
    lock.extend();
    ck_assert_int_eq(check(), REDLOCK_OK);
    auto ticket = lock.detach();
    ck_assert_int_ne(check(), REDLOCK_OK);

    servers_command(0, "SET", "a", "other", nullptr);
    lock = client.take_over("a", ticket, redlock::lock_options().renew());
    ck_assert_int_eq(check(), REDLOCK_ERR_STATE);
    ck_assert_int_ne(catch_code([&] { lock.extend(); }), REDLOCK_OK);
    ck_assert_int_ne(check(), REDLOCK_OK);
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

START_TEST(test_timed_mutex_is_false_during_a_quarantine)
{
    redlock::client_options options;

    options.max_ttl_ms = options.node_timeout_ms = options.connect_timeout_ms = 600000;
    redlock::client client(servers_uri(0), options);
    redlock::mutex mutex(client, "a", 10min);

    ck_assert_int_eq(catch_code([&] { return client.acquire("a", 10min); }), REDLOCK_QUARANTINED);
    ck_assert(!mutex.try_lock());
    ck_assert(!std::unique_lock(mutex, 1ms));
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
    ck_assert_int_eq(catch_code([&] { mutex.current().verify(); }), REDLOCK_LOST);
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
    auto options = redlock::lock_options().permits(2);
    auto first = client.acquire(std::string_view("abc", 1), 10min, options);
    auto second = client.try_acquire("a", 10min, options);
    auto third = client.try_acquire("a", 10min, options);

    ck_assert(first.is_held() && second.is_held() && !third);
    ck_assert_int_eq(catch_code([&] { return client.acquire("a", 1s, options); }), REDLOCK_BUSY);
}
END_TEST

START_TEST(test_fencing_tokens_increase)
{
    auto client = make_client();
    auto options = redlock::lock_options().fence();
    auto first = client.acquire("a", 10min, options).fencing_token();

    ck_assert_int_gt(client.acquire("a", 10min, options).fencing_token(), first);
}
END_TEST

/* Delete the key of `lock`, and make the library notice that. */
static void lose(const redlock::lock &lock)
{
    char key[64];

    ck_assert_int_gt(redlock_key(lock.native_handle(), key, sizeof key), 0);
    servers_command(0, "DEL", key, nullptr);
    ck_assert_int_eq(redlock_extend(lock.native_handle(), 0, nullptr), REDLOCK_LOST);
}

/* Return the lock that one of the functions that take options has acquired for the key "a". */
static redlock::lock acquire_with(int function, redlock::client &client,
                                  const redlock::lock_options &options)
{
    switch (function) {
    case 0:
        return client.acquire("a", 10min, options);
    case 1:
        return client.try_acquire("a", 10min, options);
    case 2:
        return client.acquire("a", 10min, redlock::lock_options(options).permits(2));
    case 3: /* The other lock is released first, and must not take the callback with it. */
        return std::move(client.acquire_all({"a", "b"}, 10min, options)[0]);
    default:
        auto lock = client.take_over("a", client.acquire("a", 10min).detach(), options);

        lock.extend();
        return lock;
    }
}

START_TEST(test_loss_callback_gets_the_cause)
{
    /* Copies of an exception share their text through a counter that ThreadSanitizer cannot see. */
    std::promise<std::pair<int, std::string>> loss;
    auto client = make_client();
    redlock::lock lock;

    lock = acquire_with(_i, client, redlock::lock_options().on_lost([&](const auto &error) {
        loss.set_value({error.code(), error.what()});
    }));
    lose(lock);
    auto [code, message] = loss.get_future().get();

    ck_assert_int_eq(code, REDLOCK_LOST);
    ck_assert_ptr_nonnull(strstr(message.c_str(), "the lock 'a"));
}
END_TEST

START_TEST(test_loss_callback_serves_every_use_of_a_mutex)
{
    std::atomic<int> losses = 0;
    redlock::mutex mutex(make_client(), "a", 10min,
                         redlock::lock_options().on_lost([&](const auto &) { losses++; }));

    for (int i = 1; i <= 2; i++) {
        std::unique_lock guard(mutex);

        lose(mutex.current());
        AWAIT(losses == i);
    }
}
END_TEST

START_TEST(test_loss_callback_is_destroyed_when_its_lock_ends)
{
    auto client = make_client();
    auto captured = std::make_shared<int>();
    auto acquire = [&] {
        return client.try_acquire("a", 10min, redlock::lock_options().on_lost([captured](auto &) {
            ck_abort_msg("no lock was lost");
        }));
    };
    auto lock = acquire();
    auto busy = acquire();

    ck_assert(lock && !busy);
    ck_assert_int_eq(captured.use_count(), 2);
    lock.release();
    ck_assert_int_eq(captured.use_count(), 1);
    lock = acquire();
    (void)lock.detach();
    ck_assert_int_eq(captured.use_count(), 1);
}
END_TEST

START_TEST(test_release_waits_for_a_running_loss_callback)
{
    std::atomic<bool> started = false, finished = false;
    auto client = make_client();
    auto lock = client.acquire("a", 10min, redlock::lock_options().on_lost([&](const auto &) {
        redlock_stats stats;

        started = true;
        AWAIT(redlock_stats_get(client.native_handle(), &stats) == REDLOCK_OK && stats.locks == 0);
        std::this_thread::sleep_for(100ms); /* A release that does not wait returns meanwhile. */
        finished = true;
    }));

    lose(lock);
    AWAIT(started);
    lock = redlock::lock();
    ck_assert(finished);
}
END_TEST

START_TEST(test_loss_callback_may_release_its_lock)
{
    std::promise<void> noticed;
    std::promise<int> released;
    auto client = make_client();
    redlock::lock lock;

    lock = client.acquire("a", 10min, redlock::lock_options().on_lost([&](const auto &) {
        noticed.get_future().wait();
        released.set_value(catch_code([&] { lock.release(); }));
    }));
    lose(lock);
    noticed.set_value();
    ck_assert_int_eq(released.get_future().get(), REDLOCK_LOST);
    ck_assert(!lock);
}
END_TEST

int main()
{
    Suite *suite = suite_create("C++");
    TCase *tcase = test_add_case(suite, "C++", set_up, servers_stop);

    tcase_add_test(tcase, test_lock_outlives_its_client_and_is_released_once);
    tcase_add_test(tcase, test_only_contention_does_not_throw);
    tcase_add_test(tcase, test_extreme_times_work_or_are_refused);
    tcase_add_test(tcase, test_times_accept_what_converts_to_milliseconds);
    tcase_add_test(tcase, test_one_of_several_locks_can_be_handed_over);
    tcase_add_test(tcase, test_throw_if_lost_throws_whenever_the_lock_is_not_held);
    tcase_add_test(tcase, test_mutex_works_with_the_standard_guards);
    tcase_add_test(tcase, test_timed_mutex_is_false_during_a_quarantine);
    tcase_add_test(tcase, test_mutex_reports_a_loss_and_a_cancellation);
    tcase_add_test(tcase, test_permits_are_locks);
    tcase_add_test(tcase, test_fencing_tokens_increase);
    tcase_add_loop_test(tcase, test_loss_callback_gets_the_cause, 0, 5);
    tcase_add_test(tcase, test_loss_callback_serves_every_use_of_a_mutex);
    tcase_add_test(tcase, test_loss_callback_is_destroyed_when_its_lock_ends);
    tcase_add_test(tcase, test_release_waits_for_a_running_loss_callback);
    tcase_add_test(tcase, test_loss_callback_may_release_its_lock);
    return test_run_suite(suite);
}
