/* The actions that a step can perform, and the fields that each one accepts. */
#ifndef CHAOS_SCENARIO_ACTIONS_H
#define CHAOS_SCENARIO_ACTIONS_H

enum action {
    ACTION_NONE,
    ACTION_FOR_EACH,

    ACTION_KILL,
    ACTION_RESTART,
    ACTION_SNAPSHOT,
    ACTION_PAUSE,
    ACTION_RESUME,
    ACTION_FLUSH,
    ACTION_COMMAND,
    ACTION_BREAK_BGSAVE,
    ACTION_DROP_PACKETS,
    ACTION_CUT_REPLICA,
    ACTION_FAILOVER,

    ACTION_CLOCK_JUMP,
    ACTION_CLOCK_RATE,
    ACTION_CLOCK_STROBE,

    ACTION_PARTITION,
    ACTION_DISCARD,
    ACTION_REFUSE,
    ACTION_BLACKHOLE,
    ACTION_HALF_OPEN,
    ACTION_DELAY,
    ACTION_RESET,
    ACTION_SLICE,
    ACTION_THROTTLE,
    ACTION_INTERCEPT,
    ACTION_HEAL,

    ACTION_PAUSE_CLIENT,
    ACTION_SUSPEND_CLIENT,
    ACTION_RESUME_CLIENT,
    ACTION_KILL_CLIENT,
    ACTION_STOP_CLIENT,

    ACTION_RANDOM_PARTITIONS,
    ACTION_RANDOM_FAULTS,

    ACTION_ACQUIRE,
    ACTION_AWAIT_ACQUIRE,
    ACTION_EXTEND,
    ACTION_RELEASE,
    ACTION_WRITE,

    ACTION_CHECK,
    ACTION_AWAIT_VOTES,
    ACTION_AWAIT_RECOVERY,
    ACTION_AWAIT_REPLY,
    ACTION_AWAIT_INTERCEPT,

    ACTION_COUNT
};

/* Selects the module that performs an action. */
enum action_kind {
    KIND_NONE,
    KIND_SERVER,   /* nemesis/server.c */
    KIND_CLOCK,    /* nemesis/clock.c */
    KIND_NETWORK,  /* nemesis/network.c */
    KIND_PROCESS,  /* nemesis/client.c */
    KIND_RANDOM,   /* nemesis/random.c */
    KIND_SCRIPT,   /* run/scripted.c */
    KIND_CONDITION /* run/conditions.c */
};

struct action_info {
    const char *name;
    enum action_kind kind;
    const char *required, *optional; /* Field names, separated by spaces. */
};

extern const struct action_info actions[ACTION_COUNT];

#endif
