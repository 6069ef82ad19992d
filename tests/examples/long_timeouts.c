/* Linked into each example, so that a slow machine does not look like an outage. */
#include <redlock.h>

__typeof__(redlock_client_new) __real_redlock_client_new, __wrap_redlock_client_new;

int __wrap_redlock_client_new(const char *uris, const redlock_options *given,
                              redlock_client **client, redlock_error *error)
{
    redlock_options options = {0};

    if (given)
        options = *given;
    options.node_timeout_ms = options.connect_timeout_ms = 30000;
    return __real_redlock_client_new(uris, &options, client, error);
}
