/*
 * Locates support files relative to the running program, so that an installation or a build tree
 * can be moved. Each function stores the path and returns true if the file is readable. Otherwise
 * it stores the path at which the file should be installed.
 */
#ifndef TESTKIT_PATHS_H
#define TESTKIT_PATHS_H

#include <stdbool.h>
#include <stddef.h>

/* Find a program in libexec/redlock. */
bool paths_libexec(const char *name, char *path, size_t size);
/* Find a file in share/redlock. */
bool paths_data(const char *name, char *path, size_t size);
/* Find the LD_PRELOAD library that applies clock plans. */
bool paths_preload(char *path, size_t size);

/*
 * Make the path of a library fit for LD_PRELOAD, which splits its value at spaces and colons and
 * has no quoting. Such a path is replaced by the name of a descriptor in /proc, which is valid
 * while this process lives. The descriptor is opened into `*fd` if that is -1, and must stay open.
 * Return false if the library cannot be opened.
 */
bool paths_fit_for_preload(char *path, size_t size, int *fd);

#endif
