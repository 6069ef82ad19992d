/* A state machine without I/O that decides when the command gets SIGTERM and SIGKILL. */
#ifndef CLI_SUPERVISOR_KILL_TIMER_H
#define CLI_SUPERVISOR_KILL_TIMER_H

#include <stdint.h>

enum kill_timer_state {
    KILL_TIMER_IDLE,        /* no command yet */
    KILL_TIMER_RUNNING,     /* the lock is kept */
    KILL_TIMER_TERMINATING, /* shutting down; a renewal cannot undo this */
    KILL_TIMER_KILLING      /* being killed */
};

enum kill_timer_action {
    KILL_TIMER_NOTHING,
    KILL_TIMER_TERMINATE,
    KILL_TIMER_KILL
};

struct kill_timer {
    enum kill_timer_state state;
    int64_t grace_ns;     /* TERM comes this long before the deadline */
    int64_t margin_ns;    /* KILL comes this long before the deadline */
    int64_t deadline_ns;  /* the lock's deadline */
    int64_t terminate_ns; /* time of SIGTERM */
    int64_t kill_ns;
};

/* Return the time from SIGKILL to the deadline: min(100 ms, TTL / 10). */
int64_t kill_timer_margin_ms(int64_t ttl_ms);

void kill_timer_init(struct kill_timer *timer, int64_t grace_ns, int64_t margin_ns);
void kill_timer_start(struct kill_timer *timer, int64_t deadline_ns);

/* Apply a new deadline. An earlier one always applies; a later one is ignored after SIGTERM. */
void kill_timer_update(struct kill_timer *timer, int64_t deadline_ns, int64_t now_ns);

/* Kill the command no later than at_ns, without a grace period. A renewal cannot undo this. */
void kill_timer_kill_by(struct kill_timer *timer, int64_t at_ns);

/* Return the time at which to call kill_timer_due(), or CLOCK_NEVER. */
int64_t kill_timer_next_ns(const struct kill_timer *timer);

/* Advance the state and return the action that is due. Each action is returned only once. */
enum kill_timer_action kill_timer_due(struct kill_timer *timer, int64_t now_ns);

#endif
