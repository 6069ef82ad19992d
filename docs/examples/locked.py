"""Distributed locks for Python, with nothing but ctypes. Import this file, or run it to hold a lock."""

import contextlib
import os
import select
from ctypes import CDLL, Structure, byref, c_char, c_int, c_int64, c_size_t, c_uint64, c_void_p

lib = CDLL("libredlock.so.1")

OK, BUSY, NO_QUORUM, EXPIRED, LOST, QUARANTINED = 0, -2, -3, -5, -6, -8  # from redlock_result


class Details(Structure):  # redlock_error
    _fields_ = [("code", c_int), ("cause", c_int), ("key_index", c_size_t), ("message", c_char * 1200),
                ("reserved", c_uint64 * 8)]


class Options(Structure):  # the first fields of redlock_lock_options, and zeros for the rest
    _fields_ = [("wait_ms", c_int64), ("renew", c_int), ("fence", c_int), ("min_validity_ms", c_int64),
                ("max_hold_ms", c_int64), ("rest", c_uint64 * 23)]


class Error(Exception):
    """A failure. Unless it has one of the following types, the program or the configuration must be corrected."""


class Busy(Error):
    """Another owner holds the lock."""


class Unavailable(Error):
    """Too few nodes could answer in time."""


class Lost(Error):
    """The lock ended before its block did, so another owner may have run."""


ACQUIRE_ERRORS = {BUSY: Busy, NO_QUORUM: Unavailable, QUARANTINED: Unavailable, EXPIRED: Unavailable}
RELEASE_ERRORS = {EXPIRED: Lost, LOST: Lost, NO_QUORUM: Unavailable}


def call(function, *arguments):
    details = Details()
    if function(*arguments, byref(details)) != OK:
        raise ACQUIRE_ERRORS.get(details.cause, Error)(details.message.decode())


@contextlib.contextmanager
def connect(uris):
    """Yield a client. Threads may share it, but all of its locks must end before this block does."""
    client = c_void_p()
    call(lib.redlock_client_new, uris.encode(), None, byref(client))
    try:
        yield client
    finally:
        handle, client.value = c_void_p(client.value), None  # A later use then raises Error.
        lib.redlock_client_free(handle)


@contextlib.contextmanager
def locked(client, key, ttl_ms, wait_ms=0):
    """Hold and renew a lock. Yield a function that tells this thread whether the lock is still held.

    Raise Busy or Unavailable before the block. After it, raise Lost, or Unavailable if the release was not confirmed.
    """
    options, lock, details = Options(wait_ms=wait_ms, renew=1), c_void_p(), Details()
    release, release_arguments, released = lib.redlock_release, (lock, byref(details)), False
    try:
        # Python cannot handle a signal during a C call, so start the acquire and wait for it here.
        call(lib.redlock_start_acquire, client, key.encode(), c_int64(ttl_ms), byref(options), byref(lock))
        events = select.poll()
        events.register(lib.redlock_event_fd(lock), select.POLLIN)
        events.poll()
        call(lib.redlock_poll_result, lock)
        yield lambda: not released and lib.redlock_is_held(lock) == 1
    finally:
        released = True  # The release frees the handle.
        result = release(*release_arguments)  # The first call here, so that no signal can skip it. It also ends a wait.
    if result != OK:
        raise RELEASE_ERRORS.get(result, Error)(details.message.decode())


if __name__ == "__main__":
    with connect(os.environ["REDLOCK_NODES"]) as client:
        with locked(client, "report", ttl_ms=30000, wait_ms=60000) as is_held:
            input("Locked. Press Enter to release.\n")
            print("still held:", is_held())
