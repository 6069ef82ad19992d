/*
 * The command has its own process group, so it needs the foreground to read input and receive
 * Ctrl-C. The supervisor hands the foreground over until the command stops or exits.
 *
 * In a pipeline such as `redlock run k -- make | less`, the pager shares the supervisor's group and
 * must stay in the foreground. The command then gets the terminal only after SIGTTIN or SIGTTOU.
 */
#include "cli/supervisor/terminal.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

void terminal_open(struct terminal *terminal)
{
    memset(terminal, 0, sizeof *terminal);
    terminal->fd = open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY);
    terminal->wanted = isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
}

void terminal_close(struct terminal *terminal)
{
    if (terminal->fd >= 0)
        close(terminal->fd);
    terminal->fd = -1;
}

static int is_in_foreground(const struct terminal *terminal)
{
    return terminal->fd >= 0 && tcgetpgrp(terminal->fd) == getpgrp();
}

int terminal_give(struct terminal *terminal, pid_t group)
{
    if (!is_in_foreground(terminal))
        return -1;
    if (!terminal->modes_saved)
        terminal->modes_saved = tcgetattr(terminal->fd, &terminal->modes) == 0;
    if (tcsetpgrp(terminal->fd, group) != 0)
        return -1;
    terminal->given = 1;
    terminal->wanted = 1;
    return 0;
}

void terminal_take(struct terminal *terminal, int reset)
{
    if (!terminal->given)
        return;
    terminal->given = 0;
    tcsetpgrp(terminal->fd, getpgrp());
    if (reset && terminal->modes_saved)
        tcsetattr(terminal->fd, TCSADRAIN, &terminal->modes);
}
