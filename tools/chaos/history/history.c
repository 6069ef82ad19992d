/* A single mutex keeps record numbers, listener calls and lines in the same order. */
#include "chaos/history/history.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "testkit/faketime/clock_plan.h"

struct history {
    pthread_mutex_t mutex;
    FILE *stream;
    json_int_t next;
    json_t *keys;
    int error;
    history_listener *listener;
    void *context;
};

int64_t history_now(void)
{
    return clock_real_ns(CLOCK_MONOTONIC);
}

struct history *history_create(const char *path)
{
    struct history *history = calloc(1, sizeof *history);
    int fd;

    if (history == NULL)
        return NULL;
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd >= 0)
        history->stream = fdopen(fd, "w");
    if (history->stream == NULL) {
        if (fd >= 0)
            close(fd);
        free(history);
        return NULL;
    }
    history->keys = json_object();
    (void)pthread_mutex_init(&history->mutex, NULL);
    return history;
}

void history_listen(struct history *history, history_listener *listener, void *context)
{
    history->listener = listener;
    history->context = context;
}

static void write_locked(struct history *history, const json_t *record)
{
    if (history->error != 0)
        return;
    errno = 0;
    if (json_dumpf(record, history->stream, JSON_COMPACT) != 0 ||
        putc('\n', history->stream) == EOF)
        history->error = errno != 0 ? errno : EIO;
}

static void remember_key(struct history *history, const json_t *record)
{
    const char *type = json_string_value(json_object_get(record, "type"));
    const char *key = json_string_value(json_object_get(record, "key"));

    if (type != NULL && key != NULL && strcmp(type, "invoke") == 0)
        (void)json_object_set_new(history->keys, key, json_null());
}

void history_append(struct history *history, json_t *record)
{
    int64_t now = history_now();
    json_t *numbered;

    if (record == NULL) { /* The caller's json_pack() failed. */
        pthread_mutex_lock(&history->mutex);
        if (history->error == 0)
            history->error = ENOMEM;
        pthread_mutex_unlock(&history->mutex);
        return;
    }
    pthread_mutex_lock(&history->mutex);
    numbered = json_pack("{s:I, s:I}", "i", (json_int_t)history->next++, "t", (json_int_t)now);
    (void)json_object_update(numbered, record); /* The record's own "t" takes precedence. */
    remember_key(history, record);
    if (history->listener != NULL)
        history->listener(history->context, numbered);
    write_locked(history, numbered);
    pthread_mutex_unlock(&history->mutex);
    json_decref(numbered);
    json_decref(record);
}

json_t *history_keys(struct history *history)
{
    json_t *keys;

    pthread_mutex_lock(&history->mutex);
    keys = json_copy(history->keys);
    pthread_mutex_unlock(&history->mutex);
    return keys;
}

int history_error(struct history *history)
{
    int error;

    pthread_mutex_lock(&history->mutex);
    error = history->error;
    pthread_mutex_unlock(&history->mutex);
    return error;
}

int history_close(struct history *history)
{
    int error = history->error;

    errno = 0;
    if (fclose(history->stream) != 0 && error == 0)
        error = errno != 0 ? errno : EIO;
    json_decref(history->keys);
    (void)pthread_mutex_destroy(&history->mutex);
    free(history);
    return error;
}
