/* The small notations inside a scenario file: durations, node sets, comparisons and word lists. */
#ifndef CHAOS_SCENARIO_VALUES_H
#define CHAOS_SCENARIO_VALUES_H

#include <stdbool.h>
#include <stdint.h>

#define SCENARIO_MAX_DURATION_MS INT64_C(86400000)

#define NODE_SELECTORS "all majority minority other-majority overlap"

/* Nodes are numbered from 1. A node set is a mask in which bit 0 is node 1. */
#define NODE(number) (UINT32_C(1) << ((number)-1))
#define FIRST_NODES(count) ((UINT32_C(1) << (count)) - 1)
#define FOR_EACH_NODE(node, set)                                                                   \
    for (unsigned node = next_node(set, 0); (node) != 0; (node) = next_node(set, node))

/* Return the lowest node in `set` that is greater than `node`, or 0. */
unsigned next_node(uint32_t set, unsigned node);

/* Resolve a selector such as "majority" for `count` nodes. Returns false if it is unknown. */
bool parse_node_selector(const char *text, unsigned count, uint32_t *set);

/* Evaluate a sum such as "2*ttl + 500ms". Returns false if it is malformed or exceeds 24 hours. */
bool parse_duration_sum(const char *text, int64_t ttl_ms, int64_t quarantine_ms, int64_t *ms);

/* Return true if a duration refers to the TTL or the quarantine. */
bool duration_is_relative(const char *text);

/* Parse a comparison such as ">= 10". Returns the name of its operator in a history, or NULL. */
const char *parse_comparison(const char *text, double *value);

/* Return the position of `word` in a list that is separated by spaces, or -1. */
int find_word(const char *list, const char *word);

#endif
