/* Maps the results of the library to exit statuses. */
#include "cli/exit_codes.h"

#include "cli/args.h"

int exit_status_for(const struct cli_args *args, int rc)
{
    switch (rc) {
    case REDLOCK_OK:
        return CLI_OK;
    case REDLOCK_BUSY:
        return (int)args->busy_status;
    case REDLOCK_NO_QUORUM:
    case REDLOCK_QUARANTINED:
    case REDLOCK_TIMED_OUT:
        return CLI_NO_QUORUM;
    case REDLOCK_EXPIRED:
    case REDLOCK_LOST:
        return CLI_LOST;
    case REDLOCK_ERR_AUTH:
    case REDLOCK_ERR_MISCONFIGURED:
        return CLI_MISCONFIGURED;
    case REDLOCK_ERR_ARGUMENT:
    case REDLOCK_ERR_UNSUPPORTED:
    case REDLOCK_ERR_LIMIT: /* an option value is too long */
        return CLI_USAGE;
    default:
        return CLI_INTERNAL;
    }
}
