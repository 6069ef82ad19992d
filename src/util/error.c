/*
 * Texts for result codes and votes, and the helpers that fill a redlock_error.
 */
#include "util/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

_Static_assert(sizeof(redlock_error) <= 1280, "an error must fit on a small stack");

static const struct {
    int rc;
    const char *text;
} results[] = {
    {REDLOCK_OK, "success"},
    {REDLOCK_PENDING, "the operation is still in progress"},
    {REDLOCK_BUSY, "the lock is held by another owner"},
    {REDLOCK_NO_QUORUM, "too few nodes are available for a quorum"},
    {REDLOCK_TIMED_OUT, "the wait timed out"},
    {REDLOCK_EXPIRED, "the lock has expired"},
    {REDLOCK_LOST, "the lock was lost: too few nodes still have its key"},
    {REDLOCK_CANCELLED, "the operation was cancelled"},
    {REDLOCK_QUARANTINED, "too many nodes are in quarantine"},
    {REDLOCK_ERR_ARGUMENT, "invalid argument or option"},
    {REDLOCK_ERR_STATE, "the call is not allowed in the current state of the lock or client"},
    {REDLOCK_ERR_LIMIT, "a library limit was exceeded"},
    {REDLOCK_ERR_MEMORY, "out of memory"},
    {REDLOCK_ERR_SYSTEM, "a system call failed"},
    {REDLOCK_ERR_FORKED, "the client was created before fork() and belongs to the parent process; "
                         "create a client in each child, and none in the parent"},
    {REDLOCK_ERR_UNSUPPORTED, "not supported by this build or system"},
    {REDLOCK_ERR_MISCONFIGURED, "the nodes are misconfigured"},
    {REDLOCK_ERR_AUTH, "authentication failed or permission denied"},
};

static const char *const votes[] = {
    [REDLOCK_VOTE_NONE] = "no vote",      [REDLOCK_VOTE_OURS] = "ours",
    [REDLOCK_VOTE_FREE] = "free",         [REDLOCK_VOTE_OTHER_OWNER] = "other owner",
    [REDLOCK_VOTE_ERROR] = "error",       [REDLOCK_VOTE_TIMEOUT] = "timeout",
    [REDLOCK_VOTE_DOWN] = "down",         [REDLOCK_VOTE_INELIGIBLE] = "ineligible",
    [REDLOCK_VOTE_SKIPPED] = "not asked",
};

const char *redlock_strerror(int rc)
{
    for (size_t i = 0; i < sizeof results / sizeof results[0]; i++)
        if (results[i].rc == rc)
            return results[i].text;
    return "unknown result";
}

const char *redlock_version(void)
{
    return REDLOCK_VERSION_STRING;
}

const char *redlock_vote_name(redlock_vote vote)
{
    size_t i = (size_t)vote;
    return i < sizeof votes / sizeof votes[0] ? votes[i] : "unknown";
}

int redlock__fail(redlock_error *error, int code, const char *format, ...)
{
    va_list arguments;

    if (error == NULL)
        return code;
    error->code = code;
    error->cause = code;
    memset(error->reserved, 0, sizeof error->reserved);
    error->key_index = 0;
    va_start(arguments, format);
    (void)vsnprintf(error->message, sizeof error->message, format, arguments);
    va_end(arguments);
    return code;
}

int redlock__result(redlock_error *error, int code)
{
    return redlock__fail(error, code, "%s", code == REDLOCK_OK ? "" : redlock_strerror(code));
}

void redlock__error_append(redlock_error *error, const char *format, ...)
{
    static const char ellipsis[] = "...";
    va_list arguments;
    size_t used;

    if (error == NULL)
        return;
    used = strlen(error->message);
    va_start(arguments, format);
    used +=
        (size_t)vsnprintf(error->message + used, sizeof error->message - used, format, arguments);
    va_end(arguments);
    if (used >= sizeof error->message)
        memcpy(error->message + sizeof error->message - sizeof ellipsis, ellipsis, sizeof ellipsis);
}
