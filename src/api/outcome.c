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

/* Return false if the node returned an error, timed out, may not vote, or is down after a
 * connection failure. A node that has not replied yet counts as healthy, because an attempt ends as
 * soon as a quorum is impossible. */
static bool may_be_healthy(const struct redlock__node_outcome *node)
{
    switch (node->result.vote) {
    case REDLOCK_VOTE_DOWN:
        return node->connecting;
    case REDLOCK_VOTE_ERROR:
    case REDLOCK_VOTE_TIMEOUT:
    case REDLOCK_VOTE_INELIGIBLE:
        return false;
    default:
        return true;
    }
}

/* Explain a missed quorum. Return QUARANTINED if nodes that temporarily may not vote, as after a
 * restart, would complete it. Return ERR_AUTH if nodes that failed authentication are also needed
 * and would suffice, and NO_QUORUM otherwise. */
static int classify_no_quorum(const struct redlock__outcome *outcome)
{
    uint32_t healthy = 0, quarantined = 0, unauthenticated = 0;

    for (uint32_t i = 0; i < outcome->node_count; i++) {
        const struct redlock__node_outcome *node = &outcome->nodes[i];

        if (node->auth_failed)
            unauthenticated++;
        else if (node->quarantine_ms > 0)
            quarantined++;
        else if (may_be_healthy(node))
            healthy++;
    }
    if (quarantined > 0 && healthy + quarantined >= outcome->quorum)
        return REDLOCK_QUARANTINED;
    if (unauthenticated > 0 && healthy + quarantined + unauthenticated >= outcome->quorum)
        return REDLOCK_ERR_AUTH;
    return REDLOCK_NO_QUORUM;
}

/* Return the cause of a lock operation's result: BUSY for a waiting acquire that timed out behind
 * another lock of this client; QUARANTINED, ERR_AUTH or NO_QUORUM for another timeout or a missed
 * quorum; or else the result itself. */
static int find_cause(const struct redlock__outcome *outcome)
{
    if (outcome->code == REDLOCK_TIMED_OUT && outcome->waited)
        return REDLOCK_BUSY; /* It made no attempt, being queued behind a lock of this client. */
    if (outcome->code == REDLOCK_NO_QUORUM || outcome->code == REDLOCK_TIMED_OUT)
        return classify_no_quorum(outcome);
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

/* Return the longest time until a temporarily excluded node, such as a restarted one, may vote
 * again, or 0 if there is none. */
static int64_t longest_quarantine_ms(const struct redlock__outcome *outcome)
{
    int64_t longest_ms = 0;

    for (uint32_t i = 0; i < outcome->node_count; i++)
        if (outcome->nodes[i].quarantine_ms > longest_ms)
            longest_ms = outcome->nodes[i].quarantine_ms;
    return longest_ms;
}

/* Append the required quorum, the retry time or a remedy to the error message if `cause` is
 * NO_QUORUM, QUARANTINED or ERR_AUTH. */
static void append_advice(const struct redlock__outcome *outcome, int cause, redlock_error *error)
{
    switch (cause) {
    case REDLOCK_NO_QUORUM:
        redlock__error_append(error, " (%" PRIu32 " of %" PRIu32 " required)", outcome->quorum,
                              outcome->node_count);
        break;
    case REDLOCK_QUARANTINED:
        redlock__error_append(error, ". Retry with this client in %" PRId64 " ms",
                              longest_quarantine_ms(outcome));
        if (outcome->acquiring)
            redlock__error_append(error, ", or set a longer wait_ms");
        break;
    case REDLOCK_ERR_AUTH:
        redlock__error_append(
            error, ". Check the user and password in the node URIs, or the password option");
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

/* Append the address and reason of each node that failed or refused to the error message. Adjacent
 * nodes with the same reason share one entry. */
static void append_nodes(const struct redlock__outcome *outcome, redlock_error *error)
{
    const char *separator = ". Nodes: ";

    for (uint32_t i = 0; i < outcome->node_count; i++) {
        const redlock_node_result *node = &outcome->nodes[i].result;

        if (node->vote == REDLOCK_VOTE_NONE || node->vote == REDLOCK_VOTE_SKIPPED ||
            node->vote == REDLOCK_VOTE_OURS)
            continue;
        redlock__error_append(error, "%s%s", separator, node->address);
        separator = ", ";
        if (i + 1 == outcome->node_count || !have_same_reason(node, &outcome->nodes[i + 1].result))
            redlock__error_append(
                error, " (%s)", node->text[0] != '\0' ? node->text : redlock_vote_name(node->vote));
    }
}

/* Return a lock operation's code for the application: TIMED_OUT if its wait ran out, or else the
 * most specific cause, such as ERR_AUTH for NO_QUORUM. Fill `error`, which may be NULL, with the
 * cause, a message with advice and the per-node results. */
static int report_outcome(const struct redlock__outcome *outcome, redlock_error *error)
{
    int cause = find_cause(outcome);
    int code = wait_timed_out(outcome) ? REDLOCK_TIMED_OUT : cause;

    if (error == NULL)
        return code;
    redlock__result(error, code);
    error->cause = cause;
    if (cause != code)
        redlock__error_append(error, ": %s", redlock_strerror(cause));
    append_advice(outcome, cause, error);
    if (code != REDLOCK_OK)
        append_nodes(outcome, error);
    for (uint32_t i = 0; i < outcome->node_count; i++)
        redlock__error_add_node(error, &outcome->nodes[i].result);
    return code;
}

int redlock__report_locked(const struct redlock__driver *driver,
                           const struct redlock__settings *settings,
                           struct redlock__outcome outcome, const redlock_node_result *results,
                           redlock_error *error)
{
    struct redlock__node_outcome nodes[REDLOCK_MAX_NODES];

    for (uint32_t i = 0; i < settings->node_count; i++) {
        const struct redlock__conn *conn = redlock__engine_conn(driver->engine, i);

        nodes[i] = (struct redlock__node_outcome){
            .result = results[i],
            .connecting = redlock__conn_last_failure(conn) == REDLOCK__FAILURE_NONE,
            .auth_failed = results[i].vote == REDLOCK_VOTE_DOWN &&
                           redlock__engine_auth_failed(driver->engine, i)};
        if (results[i].vote == REDLOCK_VOTE_INELIGIBLE) {
            redlock_node_health health;

            redlock__engine_health(driver->engine, i, &health, driver->now_ns);
            nodes[i].quarantine_ms = health.can_vote_in_ms;
        }
    }
    outcome.quorum = redlock__engine_quorum(driver->engine);
    outcome.nodes = nodes;
    outcome.node_count = settings->node_count;
    return report_outcome(&outcome, error);
}

int redlock__report_nodes(const struct redlock__driver *driver,
                          const struct redlock__settings *settings, redlock_node_result *nodes,
                          int rc, redlock_error *error)
{
    for (uint32_t i = 0; i < settings->node_count; i++)
        memcpy(nodes[i].address, settings->endpoints[i].address, sizeof nodes[i].address);
    return redlock__report_locked(driver, settings, (struct redlock__outcome){.code = rc}, nodes,
                                  error);
}
