#include "testkit/paths.h"

#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool find_in(const char *directory, const char *name, char *path, size_t size)
{
    char program[PATH_MAX];

    path[0] = '\0';
    return realpath("/proc/self/exe", program) != NULL &&
           snprintf(path, size, "%s/%s/%s", dirname(program), directory, name) < (int)size &&
           access(path, R_OK) == 0;
}

bool paths_fit_for_preload(char *path, size_t size, int *fd)
{
    if (strpbrk(path, " :") == NULL)
        return true;
    if (*fd < 0)
        *fd = open(path, O_RDONLY | O_CLOEXEC);
    return *fd >= 0 && snprintf(path, size, "/proc/%ld/fd/%d", (long)getpid(), *fd) < (int)size;
}

/* The build tree always has the default layout. An installation may use other directories. */
bool paths_preload(char *path, size_t size)
{
    const char *name = "libredlock_clock_preload.so";

    return find_in("../lib/redlock", name, path, size) ||
           find_in(RELATIVE_LIBRARY_DIR, name, path, size);
}

bool paths_libexec(const char *name, char *path, size_t size)
{
    return find_in("../libexec/redlock", name, path, size) ||
           find_in(RELATIVE_LIBEXEC_DIR, name, path, size);
}

bool paths_data(const char *name, char *path, size_t size)
{
    return find_in("../share/redlock", name, path, size) ||
           find_in(RELATIVE_DATA_DIR, name, path, size);
}
