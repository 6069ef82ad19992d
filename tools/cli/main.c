/*
 * The redlock command-line tool.
 *
 * args.c parses the arguments, cmd/ implements the commands, and supervisor/ manages the child
 * process of `redlock run`. A function that fails prints the reason and returns an exit status.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "cli/args.h"
#include "cli/cmd/commands.h"
#include "cli/exit_codes.h"
#include "cli/messages.h"

static int run_command(const struct cli_args *args)
{
    switch (args->command) {
    case COMMAND_RUN:
        return command_run(args);
    case COMMAND_ACQUIRE:
        return command_acquire(args);
    case COMMAND_EXTEND:
    case COMMAND_RELEASE:
        return command_extend_or_release(args);
    case COMMAND_SHOW:
        return command_show(args);
    case COMMAND_LIST:
        return command_list(args);
    case COMMAND_DOCTOR:
        return command_doctor(args);
    case COMMAND_WAIT_READY:
        return command_wait_ready(args);
    case COMMAND_NONE:
    case COMMAND_ALL:
        break;
    }
    return CLI_INTERNAL;
}

/* Occupy closed standard descriptors so that pipes and sockets cannot take their numbers. Each is
 * opened in the wrong direction, so printing a ticket still fails. They close again on exec. */
static void fill_standard_fds(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && errno == EBADF &&
            open("/dev/null", (fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) | O_CLOEXEC) < 0)
            return;
}

/* Flush standard output. Return `status`, or CLI_INTERNAL after a write error. */
static int flush_output(const struct cli_args *args, int status)
{
    if (fflush(stdout) == 0 && !ferror(stdout))
        return status;
    message_output_failed(args, NULL);
    return CLI_INTERNAL;
}

int main(int argc, char **argv)
{
    struct cli_args args;
    int status;

    fill_standard_fds();
    status = args_parse(argc, argv, &args);
    if (status == CLI_CONTINUE)
        status = run_command(&args);
    status = flush_output(&args, status);
    args_clear(&args);
    return status;
}
