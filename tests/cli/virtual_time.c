/* The test's side of virtual time. shim/virtual_clock.c is the side of the CLI. */
#include "virtual_time.h"

#include <check.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "servers.h"
#include "shim/virtual_clock.h"
#include "testkit/paths.h"

static struct virtual_clock *shared;
static char path[64];

/* By default, AddressSanitizer refuses to start if another library is loaded before it. */
static void allow_preloading(void)
{
    const char *old = getenv("ASAN_OPTIONS");
    char options[1024];

    snprintf(options, sizeof options, "%s:verify_asan_link_order=0", old ? old : "");
    setenv("ASAN_OPTIONS", options, 1);
}

void virtual_time_start(void)
{
    static int library_fd = -1;
    char library[PATH_MAX] = VIRTUAL_CLOCK_LIBRARY;
    int fd = open(driver_file("", path), O_RDWR | O_CLOEXEC);

    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(ftruncate(fd, sizeof *shared), 0);
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ck_assert_ptr_ne(shared, MAP_FAILED);
    close(fd);
    allow_preloading();
    setenv(VIRTUAL_CLOCK_VARIABLE, path, 1);
    ck_assert(paths_fit_for_preload(library, sizeof library, &library_fd));
    setenv("LD_PRELOAD", library, 1);
}

void virtual_time_set_up(void)
{
    driver_set_nodes(servers_uris(), (size_t)servers_total());
    driver_use_strict_mode(servers_total(), VIRTUAL_TTL);
    virtual_time_start();
}

void virtual_time_tear_down(void)
{
    unsetenv("LD_PRELOAD");
    if (shared != NULL) {
        unlink(path);
        munmap(shared, sizeof *shared);
        shared = NULL;
    }
    servers_stop();
}

void virtual_time_advance(int64_t ns)
{
    int64_t real_ns = clock_now_ns();

    shared->offset_ns = virtual_clock_read(shared, real_ns) + ns - real_ns;
    shared->stopped_ns = 0;
}

void virtual_time_step(int64_t ns)
{
    shared->stopped_ns = virtual_clock_read(shared, clock_now_ns()) + ns;
}

void virtual_time_stop_at(int64_t at_ns)
{
    ck_assert_int_ge(at_ns, virtual_clock_read(shared, clock_now_ns()));
    shared->stopped_ns = at_ns;
}

void virtual_time_stop(void)
{
    shared->stopped_ns = virtual_clock_read(shared, clock_now_ns());
}

void virtual_time_acquire(struct driver *driver, const char *const *args, int node_count)
{
    virtual_time_stop();
    driver_start(driver, args);
    WAIT_UNTIL(servers_with_key("k") == node_count);
    shared->stopped_ns = 0;
}

int64_t virtual_time_watchdog_ns(void)
{
    return shared->watchdog_ns;
}

int virtual_time_watchdog_is_at(int64_t at_ns)
{
    return llabs(shared->watchdog_ns - at_ns) <= WATCHDOG_ERROR_NS;
}

void virtual_time_renew(void)
{
    int64_t before_ns = shared->watchdog_ns;

    virtual_time_advance(4 * MINUTE_NS);
    WAIT_UNTIL(shared->watchdog_ns > before_ns + 3 * MINUTE_NS);
}

void virtual_time_hold_start(int hold)
{
    shared->hold_start = hold;
}
