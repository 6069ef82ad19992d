/*
 * Run directories. A user's runs share a private base directory. A lock file there keeps cleanup
 * away from a new directory until its owner is recorded.
 */
#include "common/clock.h"
#include "common/fs.h"
#include "common/subprocess.h"
#include "testkit/db/internal.h"
#include "testkit/db/owner.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    LOCK_TIMEOUT_MS = 60000,
    LOCK_POLL_MS = 20
};

static const char run_prefix[] = "run-";

static void get_base_path(char *path)
{
    const char *tmp = getenv("TMPDIR");

    (void)snprintf(path, PATH_MAX, "%s/redlock-chaos-%ld",
                   tmp == NULL || tmp[0] != '/' ? "/tmp" : tmp, (long)geteuid());
}

/* Return true if the directory belongs to this user and other users cannot write to it. */
static bool is_private_directory(const char *path)
{
    struct stat status;

    return lstat(path, &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == geteuid() &&
           (status.st_mode & 022) == 0;
}

/* Lock the base directory. Return a descriptor to close, or -1 on error, timeout or interrupt. */
static int lock_base(const char *base)
{
    int64_t deadline_ms = clock_now_ms() + LOCK_TIMEOUT_MS;
    char path[PATH_MAX];
    int fd;

    if (snprintf(path, sizeof path, "%s/lock", base) >= PATH_MAX)
        return -1;
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    while (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0) {
        if (clock_now_ms() < deadline_ms && subprocess_pause(LOCK_POLL_MS))
            continue;
        (void)close(fd);
        return -1;
    }
    return fd;
}

static int make_directory(const char *base, char *path, size_t size, char *error, size_t error_size)
{
    if (snprintf(path, size, "%s/%sXXXXXX", base, run_prefix) >= (int)size) {
        (void)snprintf(error, error_size, "the name of %s is too long; set a shorter TMPDIR", base);
        return -1;
    }
    if (mkdtemp(path) != NULL && owner_claim(path) == 0)
        return 0;
    (void)snprintf(error, error_size, "cannot create a directory in %s: %s", base, strerror(errno));
    return -1;
}

int db_create_directory(char *path, size_t size, char *error, size_t error_size)
{
    char base[PATH_MAX];
    int lock, rc;

    get_base_path(base);
    if (mkdir(base, 0700) != 0 && errno != EEXIST) {
        (void)snprintf(error, error_size,
                       "cannot create %s: %s; set TMPDIR to a writable directory", base,
                       strerror(errno));
        return -1;
    }
    if (!is_private_directory(base)) {
        (void)snprintf(error, error_size, "%s is not a private directory; remove it, or set TMPDIR",
                       base);
        return -1;
    }
    lock = lock_base(base);
    if (lock < 0) {
        (void)snprintf(
            error, error_size, "%s",
            subprocess_interrupted()
                ? "interrupted"
                : "another redlock-chaos has been cleaning up for a minute; try again later");
        return -1;
    }
    rc = make_directory(base, path, size, error, error_size);
    (void)close(lock);
    return rc;
}

void db_remove_directory(const char *path)
{
    if (path != NULL && path[0] != '\0')
        (void)fs_remove(path);
}

unsigned db_visit_directories(unsigned (*visit)(const char *path, FILE *log), FILE *log)
{
    char base[PATH_MAX], path[PATH_MAX];
    struct dirent *entry;
    unsigned total = 0;
    DIR *directory;
    int lock;

    get_base_path(base);
    if (!is_private_directory(base) || (lock = lock_base(base)) < 0)
        return 0;
    directory = opendir(base);
    while (directory != NULL && !subprocess_interrupted() && (entry = readdir(directory)) != NULL)
        if (strncmp(entry->d_name, run_prefix, sizeof run_prefix - 1) == 0 &&
            snprintf(path, sizeof path, "%s/%s", base, entry->d_name) < PATH_MAX)
            total += visit(path, log);
    if (directory != NULL)
        (void)closedir(directory);
    (void)close(lock);
    return total;
}
