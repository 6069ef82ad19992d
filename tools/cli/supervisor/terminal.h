/* Control of the terminal's foreground process group. */
#ifndef CLI_SUPERVISOR_TERMINAL_H
#define CLI_SUPERVISOR_TERMINAL_H

#include <sys/types.h>
#include <termios.h>

struct terminal {
    int fd;          /* the controlling terminal; -1: none */
    int wanted;      /* pass the foreground on whenever this process has it */
    int given;       /* the command is in the foreground */
    int modes_saved; /* `modes` holds the settings from before the command */
    struct termios modes;
};

void terminal_open(struct terminal *terminal);
void terminal_close(struct terminal *terminal);

/* Move `group` to the foreground. Return 0, or -1 if this process is in the background. */
int terminal_give(struct terminal *terminal, pid_t group);

/* Take the foreground back. With `reset`, also restore the modes that a killed command left
 * changed. */
void terminal_take(struct terminal *terminal, int reset);

#endif
