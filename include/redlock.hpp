/**
 * @file
 * A header-only C++17 wrapper for redlock.h.
 *
 * @code
 * redlock::client client("redis://a,redis://b,redis://c");
 *
 * if (auto lock = client.try_acquire("report", 30s, redlock::lock_options().renew()))
 *     write_report(); // The lock is released when the `if` ends.
 * @endcode
 *
 * Failures throw redlock::error. Thread safety and blocking times are those of the C functions, and
 * native_handle() gives access to the rest of the C API. A lock keeps its client's connections
 * open, so the two may be destroyed in any order. Do not destroy the last of them in a callback.
 */
#ifndef REDLOCK_HPP
#define REDLOCK_HPP

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "redlock.h"

namespace redlock
{

using std::chrono::milliseconds;

/** A wait without a timeout. */
inline constexpr milliseconds forever = milliseconds::max();

/** A failed call. what() gives the cause and the per-node reasons. */
class error : public std::runtime_error
{
  public:
    error(int code, int cause, const char *message)
        : std::runtime_error(message), code_(code), cause_(cause)
    {
    }

    /** Get the ::redlock_result. */
    int code() const noexcept
    {
        return code_;
    }

    /** Get the result of the last attempt after REDLOCK_TIMED_OUT, and otherwise code(). */
    int cause() const noexcept
    {
        return cause_;
    }

  private:
    int code_, cause_;
};

namespace detail
{

/** Call a C function whose last parameter is a ::redlock_error, and throw if it fails. */
template <typename Function, typename... Arguments>
void call(Function function, Arguments... arguments)
{
    redlock_error details;

    if (function(arguments..., &details) != REDLOCK_OK)
        throw error(details.code, details.cause, details.message);
}

} // namespace detail

/** Client options, initialized to their defaults. */
struct client_options : redlock_options {
    client_options() noexcept
    {
        redlock_options_init(this);
    }
};

/** Lock options with chainable setters. ::redlock_lock_options describes them in detail. */
struct lock_options {
    /** The C options, including those without a setter. `key_len` is ignored. */
    redlock_lock_options native;

    lock_options() noexcept
    {
        redlock_lock_options_init(&native);
    }

    /** Keep trying for this time, or `forever`. Zero or a negative time makes one attempt. */
    lock_options &wait(milliseconds time) noexcept
    {
        if (time == forever)
            native.wait_ms = REDLOCK_WAIT_FOREVER;
        else
            native.wait_ms = time.count() > 0 ? time.count() : 0;
        return *this;
    }

    /** Count the lock as held only while more than this time remains. */
    lock_options &min_validity(milliseconds time) noexcept
    {
        native.min_validity_ms = time.count();
        return *this;
    }

    /** Keep the key for this time after the acquire, even if the lock is released earlier. */
    lock_options &min_hold(milliseconds time) noexcept
    {
        native.min_hold_ms = time.count();
        return *this;
    }

    /** Stop renewing and lose the lock after this time. */
    lock_options &max_hold(milliseconds time) noexcept
    {
        native.max_hold_ms = time.count();
        return *this;
    }

    /** Renew the lock in the background. */
    lock_options &renew(bool enabled = true) noexcept
    {
        native.renew = enabled;
        return *this;
    }

    /** Let redlock_cancel() end the wait. The handle must outlive the lock. */
    lock_options &cancel(redlock_cancel_handle *handle) noexcept
    {
        native.cancel = handle;
        return *this;
    }

    /** Obtain a fencing token. */
    lock_options &fence(bool enabled = true) noexcept
    {
        native.fence = enabled;
        return *this;
    }
};

/**
 * The only owner of one lock, which it releases on destruction. Move-only.
 *
 * A temporary releases its lock at the end of the expression, so testing or extending one does not
 * compile. Store the lock in a variable first.
 */
class [[nodiscard]] lock
{
  public:
    /** Create an empty object, like one that was moved from, released or detached. */
    lock() noexcept = default;

    lock(lock &&other) noexcept
        : client_(std::move(other.client_)), handle_(std::exchange(other.handle_, nullptr))
    {
    }

    /** Take over `other`, and release the previous lock. */
    lock &operator=(lock &&other) noexcept
    {
        lock previous(std::move(other));

        std::swap(client_, previous.client_);
        std::swap(handle_, previous.handle_);
        return *this;
    }

    /** Release the lock and ignore the result. Call release() to learn whether it was lost. */
    ~lock()
    {
        (void)redlock_release(handle_, nullptr);
    }

    /** Check that the object is not empty. The lock may have ended since; see is_held(). */
    explicit operator bool() const &noexcept
    {
        return handle_ != nullptr;
    }
    explicit operator bool() const && = delete;

    /** Check by the local clock whether the lock is valid. */
    bool is_held() const &noexcept
    {
        return redlock_is_held(handle_) != 0;
    }
    bool is_held() const && = delete;

    /** Throw, with the key and the cause, if the lock has expired or been lost. Does not block. */
    void throw_if_lost() const &
    {
        detail::call(redlock_loss, handle_);
    }
    void throw_if_lost() const && = delete;

    /** Get the time until the deadline, or zero if the lock is not held. */
    milliseconds remaining() const noexcept
    {
        return milliseconds(redlock_remaining_ms(handle_));
    }

    /** Get the fencing token. Throws if the lock has none. */
    std::int64_t fencing_token() const
    {
        std::int64_t token = redlock_fencing_token(handle_);

        if (token < 0)
            throw error(static_cast<int>(token), static_cast<int>(token),
                        "the lock has no fencing token. Acquire it with lock_options::fence().");
        return token;
    }

    /** Make the lock expire `ttl` from now. Zero reuses the current TTL. */
    void extend(milliseconds ttl = milliseconds::zero()) &
    {
        detail::call(redlock_extend, handle_, ttl.count());
    }

    /** Throw unless a quorum of the nodes still stores the lock. */
    void verify() const &
    {
        detail::call(redlock_verify, handle_);
    }
    void verify() const && = delete;

    /** Release the lock, if any. The object is empty afterwards, even if this throws. */
    void release()
    {
        auto client = std::move(client_);

        if (handle_ != nullptr)
            detail::call(redlock_release, std::exchange(handle_, nullptr));
    }

    /** Give up the lock without releasing it, and return the ticket for client::take_over(). */
    [[nodiscard]] std::string detach()
    {
        std::string ticket(REDLOCK_TICKET_LEN, '\0');

        detail::call(redlock_detach, handle_, ticket.data(), ticket.size());
        handle_ = nullptr;
        client_.reset();
        ticket.resize(ticket.find('\0'));
        return ticket;
    }

    /** Get the C handle, which this object still owns, or nullptr if it is empty. */
    redlock_lock *native_handle() const noexcept
    {
        return handle_;
    }

  private:
    friend class client;

    lock(std::shared_ptr<redlock_client> owner, redlock_lock *handle) noexcept
        : client_(std::move(owner)), handle_(handle)
    {
    }

    std::shared_ptr<redlock_client> client_;
    redlock_lock *handle_ = nullptr;
};

/** The connections to a set of nodes. Move-only. */
class client
{
  public:
    /** Start connecting to the nodes in `uris`, which are separated by commas or whitespace. */
    explicit client(const std::string &uris, const redlock_options &options = client_options())
    {
        redlock_client *handle = nullptr;

        detail::call(redlock_client_new, uris.c_str(), &options, &handle);
        handle_.reset(handle, redlock_client_free);
    }

    client(client &&) noexcept = default;
    client &operator=(client &&) noexcept = default;

    /** Acquire a lock. Throws after any failure, including another owner. */
    lock acquire(std::string_view key, milliseconds ttl, lock_options options = {})
    {
        redlock_lock *handle = nullptr;

        detail::call(redlock_acquire, native_handle(), pass_key(key, options), ttl.count(),
                     &options.native, &handle);
        return lock(handle_, handle);
    }

    /** Acquire a lock, or return an empty one if another owner holds it. An outage throws. */
    lock try_acquire(std::string_view key, milliseconds ttl, lock_options options = {})
    {
        redlock_error details;
        redlock_lock *handle = nullptr;

        if (redlock_acquire(native_handle(), pass_key(key, options), ttl.count(), &options.native,
                            &handle, &details) == REDLOCK_OK)
            return lock(handle_, handle);
        if (details.cause == REDLOCK_BUSY)
            return lock();
        throw error(details.code, details.cause, details.message);
    }

    /** Acquire all keys and return their locks in the same order, or acquire none and throw. */
    [[nodiscard]] std::vector<lock> acquire_all(const std::vector<std::string> &keys,
                                                milliseconds ttl, lock_options options = {})
    {
        std::vector<const char *> names;
        std::vector<redlock_lock *> handles(keys.size());
        std::vector<lock> locks(keys.size());

        for (const std::string &key : keys) {
            if (key.find('\0') != std::string::npos)
                throw error(REDLOCK_ERR_ARGUMENT, REDLOCK_ERR_ARGUMENT,
                            "the keys of acquire_all() must not contain NUL bytes");
            names.push_back(key.c_str());
        }
        options.native.key_len = 0;
        detail::call(redlock_acquire_all, native_handle(), names.data(), names.size(), ttl.count(),
                     &options.native, handles.data());
        for (std::size_t i = 0; i < handles.size(); i++)
            locks[i] = lock(handle_, handles[i]);
        return locks;
    }

    /** Acquire one of the `limit` permits of a semaphore. Throws after any failure. */
    lock acquire_permit(std::string_view name, std::uint32_t limit, milliseconds ttl,
                        lock_options options = {})
    {
        redlock_lock *handle = nullptr;

        detail::call(redlock_acquire_permit, native_handle(), pass_key(name, options), limit,
                     ttl.count(), &options.native, &handle);
        return lock(handle_, handle);
    }

    /** Acquire a permit, or return an empty lock if all are in use. An outage throws. */
    lock try_acquire_permit(std::string_view name, std::uint32_t limit, milliseconds ttl,
                            lock_options options = {})
    {
        redlock_error details;
        redlock_lock *handle = nullptr;

        if (redlock_acquire_permit(native_handle(), pass_key(name, options), limit, ttl.count(),
                                   &options.native, &handle, &details) == REDLOCK_OK)
            return lock(handle_, handle);
        if (details.cause == REDLOCK_BUSY)
            return lock();
        throw error(details.code, details.cause, details.message);
    }

    /**
     * Become the only owner of a detached lock; see redlock_import(). It is not held until
     * lock::extend() succeeds. Destroying the result releases the lock, so call lock::detach() to
     * pass it on.
     */
    lock take_over(std::string_view key, const std::string &ticket, lock_options options = {})
    {
        redlock_lock *handle = nullptr;

        detail::call(redlock_import, native_handle(), pass_key(key, options), ticket.c_str(),
                     &options.native, &handle);
        return lock(handle_, handle);
    }

    /** Get the C handle, which this object still owns. */
    redlock_client *native_handle() const noexcept
    {
        return handle_.get();
    }

  private:
    friend class mutex;

    explicit client(std::shared_ptr<redlock_client> handle) noexcept : handle_(std::move(handle))
    {
    }

    /** Store the key's length in `options` and return its bytes. Length 0 requires a C string. */
    static const char *pass_key(std::string_view key, lock_options &options) noexcept
    {
        options.native.key_len = key.size();
        return key.empty() ? "" : key.data();
    }

    std::shared_ptr<redlock_client> handle_;
};

/**
 * A key that works with std::unique_lock, std::scoped_lock and their timed forms. Threads may share
 * it. It is not recursive, and it is renewed while it is locked.
 *
 * Unlike a local mutex it can be lost, and unlock() cannot report that. Check it during the work:
 *
 * @code
 * redlock::mutex report(client, "report", 30s);
 * std::unique_lock guard(report);
 *
 * for (auto &chunk : chunks) {
 *     report.current().throw_if_lost();
 *     write(chunk);
 * }
 * @endcode
 */
class mutex
{
  public:
    /** Name a key without locking it. The `wait` and `renew` options are ignored. */
    mutex(const client &nodes, std::string key, milliseconds ttl, lock_options options = {})
        : client_(nodes.handle_), key_(std::move(key)), ttl_(ttl), options_(options.renew())
    {
    }

    /** Wait for the lock, also through an outage. Throws after a cancellation or an error. */
    void lock()
    {
        std::unique_lock local(local_);

        current_ = client_.acquire(key_, ttl_, options_.wait(forever));
        local.release();
    }

    /** Make one attempt. Return false if the lock is busy or too few nodes reply in time. */
    [[nodiscard]] bool try_lock()
    {
        return try_lock_for(milliseconds::zero());
    }

    /** Like try_lock(), but keep trying for `time`, or for at most REDLOCK_MAX_WAIT_MS. */
    template <typename Rep, typename Period>
    [[nodiscard]] bool try_lock_for(std::chrono::duration<Rep, Period> time)
    {
        using namespace std::chrono;
        auto wait = std::clamp<duration<double>>(time, 0ms, milliseconds(REDLOCK_MAX_WAIT_MS));
        auto end = steady_clock::now() + ceil<milliseconds>(wait);
        std::unique_lock local(local_, std::try_to_lock);

        if (!local && !local.try_lock_until(end))
            return false;
        options_.wait(ceil<milliseconds>(end - steady_clock::now()));
        try {
            current_ = client_.try_acquire(key_, ttl_, options_);
        } catch (const error &failure) {
            if (failure.cause() != REDLOCK_NO_QUORUM)
                throw;
        }
        if (!current_)
            return false;
        local.release();
        return true;
    }

    /** Like try_lock(), but keep trying until `time`. */
    template <typename Clock, typename Duration>
    [[nodiscard]] bool try_lock_until(std::chrono::time_point<Clock, Duration> time)
    {
        return try_lock_for(time - Clock::now());
    }

    /** Release the lock and ignore the result. */
    void unlock() noexcept
    {
        current_ = redlock::lock();
        local_.unlock();
    }

    /** Get the lock, to check it or read its fencing token. Only its thread may call this. */
    const redlock::lock &current() const noexcept
    {
        return current_;
    }

  private:
    client client_;
    std::string key_;
    milliseconds ttl_;
    std::timed_mutex local_; /* guards the fields below, even after the lock is lost */
    lock_options options_;
    redlock::lock current_;
};

} // namespace redlock

#endif
