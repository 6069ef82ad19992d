#include "chaos/scenario/actions.h"

const struct action_info actions[ACTION_COUNT] = {
    [ACTION_NONE] = {"none", KIND_NONE, "", ""},
    [ACTION_FOR_EACH] = {"for-each", KIND_NONE, "steps", "nodes"},

    [ACTION_KILL] = {"kill", KIND_SERVER, "nodes", "data"},
    [ACTION_RESTART] = {"restart", KIND_SERVER, "nodes", "data"},
    [ACTION_SNAPSHOT] = {"snapshot", KIND_SERVER, "nodes", ""},
    [ACTION_PAUSE] = {"pause", KIND_SERVER, "nodes", ""},
    [ACTION_RESUME] = {"resume", KIND_SERVER, "nodes", ""},
    [ACTION_FLUSH] = {"flush", KIND_SERVER, "nodes", ""},
    [ACTION_COMMAND] = {"command", KIND_SERVER, "nodes command", "undo"},
    [ACTION_DROP_PACKETS] = {"drop-packets", KIND_SERVER, "nodes", ""},
    [ACTION_CUT_REPLICA] = {"cut-replica", KIND_SERVER, "", "replica"},
    [ACTION_FAILOVER] = {"failover", KIND_SERVER, "", "replica"},

    [ACTION_CLOCK_JUMP] = {"clock-jump", KIND_CLOCK, "nodes by", ""},
    [ACTION_CLOCK_RATE] = {"clock-rate", KIND_CLOCK, "nodes ppm", ""},
    [ACTION_CLOCK_STROBE] = {"clock-strobe", KIND_CLOCK, "nodes by", ""},

    [ACTION_PARTITION] = {"partition", KIND_NETWORK, "nodes", "client direction"},
    [ACTION_DISCARD] = {"discard", KIND_NETWORK, "nodes", "client direction"},
    [ACTION_REFUSE] = {"refuse", KIND_NETWORK, "nodes", "client"},
    [ACTION_BLACKHOLE] = {"blackhole", KIND_NETWORK, "nodes", "client"},
    [ACTION_HALF_OPEN] = {"half-open", KIND_NETWORK, "nodes", "client"},
    [ACTION_DELAY] = {"delay", KIND_NETWORK, "nodes by", "client direction jitter"},
    [ACTION_RESET] = {"reset", KIND_NETWORK, "nodes", "client probability"},
    [ACTION_SLICE] = {"slice", KIND_NETWORK, "nodes bytes", "client direction"},
    [ACTION_THROTTLE] = {"throttle", KIND_NETWORK, "nodes bytes", "client direction"},
    [ACTION_INTERCEPT] = {"intercept", KIND_NETWORK, "nodes client effect",
                          "key request nth bytes"},
    [ACTION_HEAL] = {"heal", KIND_NETWORK, "", "nodes client"},

    [ACTION_PAUSE_CLIENT] = {"pause-client", KIND_PROCESS, "client", ""},
    [ACTION_SUSPEND_CLIENT] = {"suspend-client", KIND_PROCESS, "client", ""},
    [ACTION_RESUME_CLIENT] = {"resume-client", KIND_PROCESS, "client", ""},
    [ACTION_KILL_CLIENT] = {"kill-client", KIND_PROCESS, "client", ""},
    [ACTION_STOP_CLIENT] = {"stop-client", KIND_PROCESS, "client", ""},

    [ACTION_RANDOM_PARTITIONS] = {"random-partitions", KIND_RANDOM, "for", ""},
    [ACTION_RANDOM_FAULTS] = {"random-faults", KIND_RANDOM, "for", ""},

    [ACTION_ACQUIRE] = {"acquire", KIND_SCRIPT, "client", "key wait poll renew async result"},
    [ACTION_AWAIT_ACQUIRE] = {"await-acquire", KIND_SCRIPT, "client", "key result"},
    [ACTION_EXTEND] = {"extend", KIND_SCRIPT, "client", "key result"},
    [ACTION_RELEASE] = {"release", KIND_SCRIPT, "client", "key result"},
    [ACTION_WRITE] = {"write", KIND_SCRIPT, "client", "key unchecked"},

    [ACTION_CHECK] = {"check", KIND_CONDITION, "client held", "key within not_before precondition"},
    [ACTION_AWAIT_VOTES] = {"await-votes", KIND_CONDITION, "client",
                            "nodes can_vote clock_jump within not_before precondition"},
    [ACTION_AWAIT_RECOVERY] = {"await-recovery", KIND_CONDITION, "",
                               "within not_before precondition"},
    [ACTION_AWAIT_REPLY] = {"await-reply", KIND_CONDITION, "command reply",
                            "nodes within not_before precondition"},
    [ACTION_AWAIT_INTERCEPT] = {"await-intercept", KIND_CONDITION, "nodes client",
                                "within not_before precondition"},
};
