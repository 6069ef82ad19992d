/* Rereads the password files in the background, so that long commands survive a password rotation.
 */
#ifndef CLI_PASSWORD_FILE_H
#define CLI_PASSWORD_FILE_H

#include "cli/args.h"
#include "redlock.h"

struct password_file;

/* Start passing changes of --password-file and --sentinel-password-file to the client. Both
 * arguments must outlive the result. Return NULL and set errno on failure. */
struct password_file *password_file_watch(const struct cli_args *args, redlock_client *client);

/* Return 1 if `file`, which may be NULL, could still give a node a new password. That of the
 * Sentinels cannot help once they answer. */
int password_file_can_change(const struct password_file *file);

/* Stop watching and free `file`, which may be NULL. */
void password_file_close(struct password_file *file);

#endif
