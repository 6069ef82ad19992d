/* File and directory helpers. Each returns 0, or -1 with errno set. Modes ignore the umask. */
#ifndef COMMON_FS_H
#define COMMON_FS_H

#include <stddef.h>
#include <sys/types.h>

/* Create a directory unless it exists, and set its mode. */
int fs_make(const char *path, mode_t mode);
/* Remove a file or directory recursively. A missing path is not an error. */
int fs_remove(const char *path);
/* Remove the contents of a directory. */
int fs_empty(const char *path);
/* Copy the contents of `from` into the empty directory `to`. Preserve modes, and owners if run as
 * root. Skip symbolic links and files that disappear during the copy. */
int fs_copy(const char *from, const char *to);

/* Create or overwrite a file. */
int fs_write(const char *path, mode_t mode, const char *text, size_t len);
int fs_copy_file(const char *from, const char *to, mode_t mode);

#endif
