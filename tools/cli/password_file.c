/*
 * The file is polled by path, which also notices a rename or a swapped symbolic link. Polling has
 * its own thread so that a slow file system cannot delay renewal or the supervision of a command.
 */
#include "cli/password_file.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "api/diagnostics.h"
#include "cli/supervisor/self_pipe.h"
#include "cli/supervisor/signals.h"
#include "redlock_monitor.h"

#define POLL_INTERVAL_MS 250

struct password_file {
    const struct cli_args *args;
    redlock_client *client;
    struct self_pipe stop; /* any event ends the thread */
    pthread_t thread;
    /* These are set at startup, because a file may later be missing while it is replaced. */
    bool is_regular, sentinel_is_regular;
};

static bool is_regular_file(const char *path)
{
    struct stat info;

    return path != NULL && stat(path, &info) == 0 && S_ISREG(info.st_mode);
}

/* Give the password in `path`, which may be NULL, to `set`. After any failure the
 * previous password stays in use, because the file may be missing or empty while it is being
 * replaced. */
static void reload_password(redlock_client *client, const char *path,
                            int (*set)(redlock_client *, const char *, redlock_error *))
{
    char problem[NODES_PROBLEM_LEN];
    struct nodes current;
    int rc;

    /* A pipe can be read only once. */
    if (!is_regular_file(path))
        return;
    nodes_init(&current);
    if (nodes_read_password(&current.password, path, problem) != 0)
        return;
    rc = set(client, current.password, NULL);
    (void)rc; /* No node needs this file, or else the next poll tries again. */
    nodes_clear(&current);
}

static void reload_passwords(const struct password_file *file)
{
    reload_password(file->client, file->args->password_file, redlock_set_password);
    reload_password(file->client, file->args->sentinel_password_file,
                    redlock_set_sentinel_password);
}

static void *poll_file(void *context)
{
    const struct password_file *file = context;
    struct pollfd stop = {.fd = file->stop.read_fd, .events = POLLIN};

    while (poll(&stop, 1, POLL_INTERVAL_MS) <= 0)
        reload_passwords(file);
    return NULL;
}

struct password_file *password_file_watch(const struct cli_args *args, redlock_client *client)
{
    struct password_file *file = calloc(1, sizeof *file);
    sigset_t old;
    int error;

    if (!file || self_pipe_open(&file->stop) != 0) {
        free(file);
        return NULL;
    }
    file->args = args;
    file->client = client;
    file->is_regular = is_regular_file(args->password_file);
    file->sentinel_is_regular = is_regular_file(args->sentinel_password_file);
    reload_passwords(file); /* A command may create a client long after it parsed its arguments. */
    signals_block(&old);
    error = pthread_create(&file->thread, NULL, poll_file, file);
    signals_unblock(&old);
    if (error == 0)
        return file;
    self_pipe_close(&file->stop);
    free(file);
    errno = error;
    return NULL;
}

int password_file_can_change(const struct password_file *file)
{
    redlock_node_health nodes[REDLOCK_MAX_NODES];
    struct redlock__node_details details[REDLOCK_MAX_NODES];
    size_t count;

    if (file == NULL)
        return 0;
    count = redlock__diagnostics_health(file->client, nodes, details);
    for (size_t i = 0; i < count; i++)
        if ((file->is_regular && !details[i].uri_has_password) ||
            (file->sentinel_is_regular && nodes[i].sentinels > 0 &&
             nodes[i].sentinels_answering == 0))
            return 1;
    return 0;
}

void password_file_close(struct password_file *file)
{
    if (!file)
        return;
    self_pipe_post_blocking(&file->stop, EVENT_SIGNAL, 0);
    pthread_join(file->thread, NULL);
    self_pipe_close(&file->stop);
    free(file);
}
