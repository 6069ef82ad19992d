/* The supervisor turns signals into events and forwards them. The watchdog ignores them. The
 * command gets the original dispositions, so nohup(1) and background jobs behave as usual. */
#include "cli/supervisor/signals.h"

#include <errno.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    TERMINATES = 1,
    CATCH = 2,
    IGNORE = 4,
    WATCHDOG_IGNORES = 8
};

struct signal_rule {
    int number;
    int flags;
};

static const struct signal_rule rules[SIGNALS_COUNT] = {
    {SIGTERM, TERMINATES | CATCH | WATCHDOG_IGNORES},
    {SIGINT, TERMINATES | CATCH | WATCHDOG_IGNORES},
    {SIGHUP, TERMINATES | CATCH | WATCHDOG_IGNORES},
    {SIGQUIT, TERMINATES | CATCH | WATCHDOG_IGNORES},
    {SIGUSR1, TERMINATES | CATCH | WATCHDOG_IGNORES},
    {SIGUSR2, TERMINATES | CATCH | WATCHDOG_IGNORES},
    {SIGALRM, WATCHDOG_IGNORES},
    {SIGWINCH, CATCH},
    {SIGCONT, CATCH},
    {SIGTSTP, CATCH | WATCHDOG_IGNORES},
    {SIGTTIN, WATCHDOG_IGNORES},
    {SIGTTOU, IGNORE | WATCHDOG_IGNORES},
    {SIGPIPE, IGNORE | WATCHDOG_IGNORES},
    {SIGCHLD, 0},
};

static struct self_pipe handler_pipe = {-1, -1};
static pid_t unreaped_child;

static void post_signal(int number)
{
    self_pipe_post(&handler_pipe, EVENT_SIGNAL, number, 0);
}

static void set_handler(int number, void (*handler)(int))
{
    struct sigaction action;

    memset(&action, 0, sizeof action);
    action.sa_handler = handler;
    action.sa_flags = SA_RESTART;
    sigfillset(&action.sa_mask);
    sigaction(number, &action, NULL);
}

void signals_save(struct signals *signals)
{
    for (size_t i = 0; i < SIGNALS_COUNT; i++)
        sigaction(rules[i].number, NULL, &signals->saved[i]);
    pthread_sigmask(SIG_SETMASK, NULL, &signals->mask);
}

int signals_ignored(const struct signals *signals, int number)
{
    for (size_t i = 0; i < SIGNALS_COUNT; i++)
        if (rules[i].number == number)
            return signals->saved[i].sa_handler == SIG_IGN;
    return 0;
}

void signals_restore(const struct signals *signals)
{
    for (size_t i = 0; i < SIGNALS_COUNT; i++)
        sigaction(rules[i].number, &signals->saved[i], NULL);
    pthread_sigmask(SIG_SETMASK, &signals->mask, NULL);
}

void signals_block(sigset_t *old)
{
    sigset_t all;

    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, old);
}

void signals_unblock(const sigset_t *old)
{
    pthread_sigmask(SIG_SETMASK, old, NULL);
}

void signals_catch(const struct signals *signals, const struct self_pipe *events)
{
    handler_pipe = *events;
    for (size_t i = 0; i < SIGNALS_COUNT; i++) {
        if (rules[i].flags & IGNORE)
            set_handler(rules[i].number, SIG_IGN);
        else if ((rules[i].flags & CATCH) && signals->saved[i].sa_handler != SIG_IGN)
            set_handler(rules[i].number, post_signal);
    }
    set_handler(SIGCHLD, SIG_DFL); /* SIG_IGN would discard exit statuses */
}

void signals_catch_ignored(void)
{
    for (size_t i = 0; i < SIGNALS_COUNT; i++)
        if (rules[i].flags & CATCH)
            set_handler(rules[i].number, post_signal);
}

static void catch_children(void (*handler)(int))
{
    sigset_t child;

    set_handler(SIGCHLD, handler);
    sigemptyset(&child);
    sigaddset(&child, SIGCHLD);
    pthread_sigmask(SIG_UNBLOCK, &child, NULL);
}

static void reap_children(int number)
{
    int saved = errno;

    (void)number;
    signals_reap_except(unreaped_child);
    errno = saved;
}

void signals_reap_except(pid_t child)
{
    for (;;) {
        siginfo_t info = {0};

        if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid == 0 ||
            info.si_pid == child)
            return;
        waitpid(info.si_pid, NULL, WNOHANG);
    }
}

void signals_start_reaping(pid_t watchdog)
{
    unreaped_child = watchdog;
    catch_children(reap_children);
    signals_reap_except(watchdog);
}

void signals_stop_reaping(void)
{
    set_handler(SIGCHLD, SIG_DFL);
}

void signals_set_for_watchdog(const struct self_pipe *events)
{
    handler_pipe = *events;
    for (size_t i = 0; i < SIGNALS_COUNT; i++)
        if (rules[i].flags & WATCHDOG_IGNORES)
            set_handler(rules[i].number, SIG_IGN);
    catch_children(post_signal);
}

int signals_is_terminating(int number)
{
    for (size_t i = 0; i < SIGNALS_COUNT; i++)
        if (rules[i].number == number)
            return (rules[i].flags & TERMINATES) != 0;
    return 0;
}

int signals_is_shutdown(int number)
{
    return signals_is_terminating(number) && number != SIGUSR1 && number != SIGUSR2;
}

void signals_stop(int number, int whole_group)
{
    struct sigaction before;
    sigset_t only, old;

    if (number == SIGSTOP) {
        kill(getpid(), SIGSTOP);
        return;
    }
    sigaction(number, NULL, &before);
    set_handler(number, SIG_DFL);
    sigemptyset(&only);
    sigaddset(&only, number);
    pthread_sigmask(SIG_UNBLOCK, &only, &old);
    kill(whole_group ? 0 : getpid(), number);
    pthread_sigmask(SIG_SETMASK, &old, NULL);
    sigaction(number, &before, NULL);
}

void signals_die(int number)
{
    struct rlimit no_core = {0, 0};
    sigset_t only;

    setrlimit(RLIMIT_CORE, &no_core); /* only the command's core dump is useful */
    set_handler(number, SIG_DFL);
    sigemptyset(&only);
    sigaddset(&only, number);
    kill(0, number);
    pthread_sigmask(SIG_UNBLOCK, &only, NULL);
}
