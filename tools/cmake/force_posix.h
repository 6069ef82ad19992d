/*
 * With REDLOCK_FORCE_POSIX, the library and the CLI are compiled with this file first, and without
 * __linux__. It hides the interfaces that other POSIX systems may lack, so that code which uses one
 * either takes its fallback or fails to compile.
 */
#undef _GNU_SOURCE /* ppoll(), pipe2(), POLLRDHUP, memrchr() and the like */
#define _DEFAULT_SOURCE

#include <semaphore.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <time.h>

/* POSIX.1-2024, macOS and the BSDs have this function, but glibc declares it only for GNU. */
void *memmem(const void *haystack, size_t haystack_len, const void *needle, size_t needle_len);

#undef CLOCK_BOOTTIME
#undef MADV_WIPEONFORK
#undef SOCK_CLOEXEC
#pragma GCC poison epoll_create1 eventfd prctl signalfd timerfd_create

/* macOS lacks the first function, and its version of the second always fails. */
#pragma GCC poison explicit_bzero sem_init
