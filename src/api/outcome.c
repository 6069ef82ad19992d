/*
 * Result codes and error messages for lock operations.
 */
#include "api/outcome.h"

#include <inttypes.h>
#include <string.h>

#include "util/error.h"

int redlock__fail_blocking(redlock_error *error)
{
    return redlock__fail(
        error, REDLOCK_ERR_STATE,
        "this call would block a client with external_loop. Use its "
        "redlock_start_*() form if it has one, or a client without external_loop.");
}

void redlock__name_key(redlock_error *error, const char *verb, const void *key, size_t key_len)
{
    char name[REDLOCK_TEXT_LEN], reason[REDLOCK_MESSAGE_LEN];

    if (error == NULL)
        return;
    redlock__copy_printable(name, sizeof name, key, key_len);
    memcpy(reason, error->message, strlen(error->message) + 1);
    error->message[0] = '\0';
    redlock__error_append(error, "cannot %s '%s': %s", verb, name, reason);
}

/* Return true unless node i has failed or may not vote. A node that has not replied or connected
 * yet counts as healthy, because an attempt ends as soon as a quorum is impossible. */
static bool may_be_healthy(const struct redlock__driver *driver, uint32_t i, redlock_vote vote)
{
    if (vote == REDLOCK_VOTE_DOWN)
        return redlock__conn_last_failure(redlock__engine_conn(driver->engine, i)) ==
               REDLOCK__FAILURE_NONE;
    return vote != REDLOCK_VOTE_ERROR && vote != REDLOCK_VOTE_TIMEOUT &&
           vote != REDLOCK_VOTE_INELIGIBLE;
}

/* Return the time until node i can vote, which is positive only if it is temporarily ineligible. */
static int64_t quarantine_ms(const struct redlock__driver *driver, uint32_t i, redlock_vote vote)
{
    redlock_node_health health;

    if (vote != REDLOCK_VOTE_INELIGIBLE)
        return 0;
    redlock__engine_health(driver->engine, i, &health, driver->now_ns);
    return health.can_vote_in_ms;
}

/* Explain a missed quorum. Return QUARANTINED if nodes that temporarily may not vote, as after a
 * restart, would complete it. Return ERR_AUTH if nodes that failed authentication are also needed
 * and would suffice, and NO_QUORUM otherwise. */
static int classify_no_quorum(const struct redlock__driver *driver,
                              const struct redlock__outcome *outcome)
{
    uint32_t healthy = 0, quarantined = 0, unauthenticated = 0;
    uint32_t quorum = redlock__engine_quorum(driver->engine);

    for (uint32_t i = 0; i < outcome->node_count; i++) {
        redlock_vote vote = outcome->nodes[i].vote;

        if (vote == REDLOCK_VOTE_DOWN && redlock__engine_auth_failed(driver->engine, i))
            unauthenticated++;
        else if (quarantine_ms(driver, i, vote) > 0)
            quarantined++;
        else if (may_be_healthy(driver, i, vote))
            healthy++;
    }
    if (quarantined > 0 && healthy + quarantined >= quorum)
        return REDLOCK_QUARANTINED;
    if (unauthenticated > 0 && healthy + quarantined + unauthenticated >= quorum)
        return REDLOCK_ERR_AUTH;
    return REDLOCK_NO_QUORUM;
}

/* Return the most specific cause of an operation's result. */
static int find_cause(const struct redlock__driver *driver, const struct redlock__outcome *outcome)
{
    if (outcome->code == REDLOCK_TIMED_OUT && outcome->waited)
        return REDLOCK_BUSY; /* It made no attempt, being queued behind a lock of this client. */
    if (outcome->code == REDLOCK_NO_QUORUM || outcome->code == REDLOCK_TIMED_OUT)
        return classify_no_quorum(driver, outcome);
    return outcome->code;
}

/* Return true if the operation used up its wait. A waiting acquire retries after BUSY, NO_QUORUM
 * and EXPIRED, so these also mean a timeout. */
static bool wait_timed_out(const struct redlock__outcome *outcome)
{
    int code = outcome->code;

    if (code == REDLOCK_TIMED_OUT)
        return true;
    return outcome->waited &&
           (code == REDLOCK_BUSY || code == REDLOCK_NO_QUORUM || code == REDLOCK_EXPIRED);
}

/* Return the time until all temporarily ineligible nodes can vote. */
static int64_t longest_quarantine_ms(const struct redlock__driver *driver,
                                     const struct redlock__outcome *outcome)
{
    int64_t longest_ms = 0;

    for (uint32_t i = 0; i < outcome->node_count; i++)
        longest_ms = redlock__max(longest_ms, quarantine_ms(driver, i, outcome->nodes[i].vote));
    return longest_ms;
}

/* Append the required quorum, the retry time or a remedy to the error message. */
static void append_advice(const struct redlock__driver *driver,
                          const struct redlock__outcome *outcome, int cause, redlock_error *error)
{
    switch (cause) {
    case REDLOCK_NO_QUORUM:
        if (outcome->node_count > 1)
            redlock__error_append(error, " (%" PRIu32 " of %" PRIu32 " required)",
                                  redlock__engine_quorum(driver->engine), outcome->node_count);
        break;
    case REDLOCK_QUARANTINED:
        redlock__error_append(error, ". Retry with this client in %" PRId64 " ms",
                              longest_quarantine_ms(driver, outcome));
        if (outcome->acquiring)
            redlock__error_append(error, ", or set a longer wait_ms");
        break;
    case REDLOCK_ERR_AUTH:
        redlock__error_append(error, ". Check the user, its password and its permissions");
        break;
    default:
        break;
    }
}

/* Return true if two nodes have the same vote and error text. */
static bool have_same_reason(const redlock_node_result *a, const redlock_node_result *b)
{
    return a->vote == b->vote && strcmp(a->text, b->text) == 0;
}

static const char *describe_vote(const redlock_node_result *node)
{
    if (node->text[0] != '\0')
        return node->text;
    return node->vote == REDLOCK_VOTE_FREE ? "the key does not exist"
                                           : redlock_vote_name(node->vote);
}

/* Append the address and reason of each node that failed or refused to the error message. Adjacent
 * nodes with the same reason share one entry. */
static void append_nodes(const struct redlock__outcome *outcome, redlock_error *error)
{
    const char *separator = ". Nodes: ";

    for (uint32_t i = 0; i < outcome->node_count; i++) {
        const redlock_node_result *node = &outcome->nodes[i];

        if (node->vote == REDLOCK_VOTE_NONE || node->vote == REDLOCK_VOTE_SKIPPED ||
            node->vote == REDLOCK_VOTE_OURS)
            continue;
        redlock__error_append(error, "%s%s", separator, node->address);
        separator = ", ";
        if (i + 1 < outcome->node_count && have_same_reason(node, node + 1))
            continue;
        redlock__error_append(error, " (%s%s)",
                              i > 0 && have_same_reason(node, node - 1) ? "on each: " : "",
                              describe_vote(node));
        separator = "; ";
    }
}

/* Append the cause to the error message. If the only node has failed, say how, and mention no
 * quorum. Return true if there is no more to say about the nodes. */
static bool append_cause(const struct redlock__outcome *outcome, int cause, redlock_error *error)
{
    const redlock_node_result *node = &outcome->nodes[0];

    if (cause == REDLOCK_BUSY && outcome->held_here) {
        redlock__error_append(
            error,
            "this client already holds the lock. Locks are not reentrant, so release it first");
        return true;
    }
    if (outcome->summary != NULL || outcome->node_count > 1 ||
        (cause != REDLOCK_NO_QUORUM && cause != REDLOCK_QUARANTINED)) {
        redlock__error_append(
            error, "%s", outcome->summary != NULL ? outcome->summary : redlock_strerror(cause));
        return false;
    }
    if (node->vote == REDLOCK_VOTE_DOWN)
        redlock__error_append(error, "cannot reach %s: %s", node->address, describe_vote(node));
    else if (node->vote == REDLOCK_VOTE_ERROR || node->vote == REDLOCK_VOTE_INELIGIBLE)
        redlock__error_append(error, "%s: %s", node->address, describe_vote(node));
    else
        redlock__error_append(error, "%s did not reply in time", node->address);
    return true;
}

int redlock__report_locked(const struct redlock__driver *driver,
                           const struct redlock__outcome *outcome, redlock_error *error)
{
    int cause = find_cause(driver, outcome);
    int code = wait_timed_out(outcome) ? REDLOCK_TIMED_OUT : cause;

    if (error == NULL)
        return code;
    redlock__fail(error, code, "%s%s", code != cause ? redlock_strerror(code) : "",
                  code != cause ? ": " : "");
    error->cause = cause;
    if (code != REDLOCK_OK) {
        bool has_nodes = append_cause(outcome, cause, error);

        append_advice(driver, outcome, cause, error);
        if (!has_nodes)
            append_nodes(outcome, error);
    }
    for (uint32_t i = 0; i < outcome->node_count; i++)
        redlock__error_add_node(error, &outcome->nodes[i]);
    return code;
}

int redlock__report_nodes(const struct redlock__driver *driver,
                          const struct redlock__settings *settings, redlock_node_result *nodes,
                          int rc, redlock_error *error)
{
    struct redlock__outcome outcome = {
        .code = rc, .node_count = settings->node_count, .nodes = nodes};

    for (uint32_t i = 0; i < settings->node_count; i++)
        if (nodes[i].address[0] == '\0')
            memcpy(nodes[i].address, settings->endpoints[i].address, sizeof nodes[i].address);
    return redlock__report_locked(driver, &outcome, error);
}
