#include "chaos/grade/trial.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/report/document.h"
#include "chaos/run/run.h"
#include "chaos/scenario/values.h"
#include "common/clock.h"
#include "common/duration.h"
#include "common/subprocess.h"
#include "testkit/faketime/clock_plan.h"

enum {
    POLL_MS = 5,
    STALL_MS = 500,
    NODE_TIMEOUT_MS = 5000,
    MAX_TTL_MS = 3600000, /* the longest TTL in the rules */
    DRIFT_PPM = 10000
};

static const char too_slow[] = "The machine or the client was too slow for a reliable result.";

int64_t trial_get_ms(const json_t *object, const char *field, int64_t fallback)
{
    const char *text = doc_get_text(object, field);
    char problem[DURATION_PROBLEM_LEN];
    int64_t ms = fallback;

    if (text[0] != '\0' && duration_parse(text, &ms, problem) != 0)
        abort(); /* rules_load() has checked it. */
    return ms;
}

bool trial_is_active(const struct trial *trial)
{
    return json_object_get(trial->result, "verdict") == NULL && !subprocess_interrupted();
}

static void end_trial(struct trial *trial, const char *verdict, json_t *finding, uint32_t nodes)
{
    if (!trial_is_active(trial)) {
        json_decref(finding);
        return;
    }
    doc_set(trial->result, "verdict", json_string(verdict));
    doc_set(trial->result, "finding", finding);
    if (strcmp(verdict, "fail") == 0)
        doc_set(trial->result, "fix", json_string(doc_get_text(trial->rule, "fix")));
    if (trial->transcript != NULL)
        doc_set(trial->result, "evidence", transcript_excerpt(trial->transcript, nodes));
}

void trial_give_up(struct trial *trial, const char *format, ...)
{
    char text[2 * CLIENT_ERROR_SIZE];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    end_trial(trial, "inconclusive", doc_format("%s", text), UINT32_MAX);
}

void trial_fail(struct trial *trial, enum observation observation, uint32_t nodes,
                const char *detail)
{
    const char *finding = doc_get_text(trial->step, "else");
    const char *placeholder = strstr(finding, "{}");

    if (observation == OBSERVED_TIMEOUT && trial->stalled)
        trial_give_up(trial, too_slow);
    else if (finding[0] == '\0')
        trial_give_up(trial, "The rule was not tested, because its step \"%s\" went wrong: %s.",
                      doc_get_text(trial->step, "do"), detail);
    else if (placeholder == NULL)
        end_trial(trial, "fail", json_string(finding), nodes);
    else
        end_trial(
            trial, "fail",
            doc_format("%.*s%s%s", (int)(placeholder - finding), finding, detail, placeholder + 2),
            nodes);
}

bool trial_keep_waiting(struct trial *trial, int64_t *remaining_ms)
{
    int64_t begin_ms = clock_now_ms();

    if (*remaining_ms <= 0 || !trial_is_active(trial) || !subprocess_pause(POLL_MS))
        return false;
    *remaining_ms -= POLL_MS;
    if (clock_now_ms() - begin_ms > STALL_MS)
        trial->stalled = true;
    return true;
}

void trial_end_if_broken(struct trial *trial)
{
    if (trial->client == NULL || trial->client->failure[0] == '\0' || trial->killed)
        return;
    trial->candidate->broken = true;
    trial_give_up(trial, "The %s", trial->client->failure);
}

void trial_heal(struct trial *trial)
{
    for (unsigned i = 0; i < trial->node_count; i++)
        link_heal(trial->links[i]);
    trial->unreachable = 0;
    trial->faulty = 0;
}

static void ignore_event(void *context, int64_t id, const char *event, int64_t deadline_ns)
{
    (void)context, (void)id, (void)event, (void)deadline_ns;
}

void trial_release(struct trial *trial)
{
    if (trial->lock != NULL)
        json_decref(trial->client->ops->release(trial->lock).nodes);
    trial->lock = NULL;
    trial_end_if_broken(trial);
}

static void stop_client(struct trial *trial)
{
    trial_release(trial);
    if (trial->client != NULL)
        trial->client->ops->free(trial->client);
    trial->client = NULL;
}

void trial_restart_client(struct trial *trial)
{
    char error[CLIENT_ERROR_SIZE];

    stop_client(trial);
    if (trial->candidate->broken)
        return;
    if (trial->candidate->argv != NULL)
        trial->client = external_client_new(&trial->spec, ignore_event, NULL, error);
    else
        trial->client = libredlock_client_new(&trial->spec, ignore_event, NULL, error);
    if (trial->client == NULL) {
        trial->candidate->broken = true;
        trial_give_up(trial, "The client did not start: %s", error);
    }
}

/* Put a link in front of each node, and list the links in the spec. Returns false and sets errno on
 * failure. */
static bool open_links(struct trial *trial, unsigned count)
{
    const struct db *db = trial->candidate->db;

    trial->proxy = proxy_start(0, NULL, NULL);
    for (unsigned i = 0; i < count; i++) {
        trial->links[i] = trial->proxy != NULL ? db_link(db, i + 1, trial->proxy, "client") : NULL;
        if (trial->links[i] == NULL)
            return false;
        (void)db_uri_via(db, i + 1, link_port(trial->links[i]), trial->uris[i],
                         sizeof trial->uris[i]);
        trial->spec.nodes.items[trial->spec.nodes.count++] = trial->uris[i];
    }
    trial->node_count = count;
    trial->transcript = transcript_new(trial->links, count);
    return true;
}

/* Undo what earlier trials did to the nodes, and end any quarantine. */
static bool reset_nodes(struct candidate *candidate)
{
    for (unsigned node = 1; node <= TRIAL_NODES; node++) {
        clock_plan_reset(db_clock(candidate->db, node));
        if (db_execute(candidate->db, node, "FLUSHALL") != 0)
            return false;
    }
    return !candidate->strict || run_skip_quarantine(candidate->db, TRIAL_NODES);
}

void trial_start(struct trial *trial, struct candidate *candidate, const json_t *rule,
                 json_t *result)
{
    struct spec_list *command = &trial->spec.client;

    *trial = (struct trial){
        .candidate = candidate,
        .rule = rule,
        .result = result,
        .values = json_array(),
        .spec = {.worker = "grade",
                 .node_timeout_ms = trial_get_ms(rule, "node_timeout", NODE_TIMEOUT_MS),
                 .max_ttl_ms = candidate->strict ? MAX_TTL_MS : 0,
                 .drift_ppm = DRIFT_PPM},
    };
    for (char *const *word = candidate->argv;
         word != NULL && *word != NULL && command->count < SPEC_MAX_LIST; word++)
        command->items[command->count++] = *word;
    if (!reset_nodes(candidate))
        trial_give_up(trial, "The nodes could not be reset. %s", db_error(candidate->db));
    else if (open_links(trial, candidate->info.one_node ? 1 : TRIAL_NODES))
        trial_restart_client(trial);
    else
        trial_give_up(trial, "The proxy did not start: %s", strerror(errno));
}

void trial_finish(struct trial *trial)
{
    trial_heal(trial);
    stop_client(trial);
    if (trial->stalled || trial->imprecise)
        trial_give_up(trial, too_slow);
    if (trial_is_active(trial))
        doc_set(trial->result, "verdict", json_string("pass"));
    proxy_stop(trial->proxy);
    if (trial->transcript != NULL)
        transcript_free(trial->transcript);
    json_decref(trial->values);
}
