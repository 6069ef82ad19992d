/* Validates the records of a history file and adds them to the model. history.h has the format. */
#include <errno.h>
#include <stdarg.h>

#include "chaos/checker/metrics.h"
#include "chaos/history/model.h"

#define MAX_TIME_NS INT64_C(4000000000000000000)
#define MAX_DURATION_MS INT64_C(100000000000)

/* After the first error, the accessors return harmless values until the record is finished. */
struct parser {
    struct model *model;
    size_t line;
    json_t *object;
    const char *type;
    int64_t t, record;
    uint64_t nodes_with_clock;
    const char *error;
};

typedef void record_parser(struct parser *parser);

static void reject(struct parser *parser, const char *field, const char *problem)
{
    if (parser->error == NULL)
        parser->error = model_format(parser->model, "line %zu: %s.%s: %s", parser->line,
                                     parser->type, field, problem);
}

/* Unpack a value with a jansson format, and name `field` in the error. */
static void unpack(struct parser *parser, const char *field, json_t *value, const char *format, ...)
{
    json_error_t error;
    va_list arguments;

    va_start(arguments, format);
    if (json_vunpack_ex(value, &error, 0, format, arguments) != 0)
        reject(parser, field, value != NULL ? error.text : "missing");
    va_end(arguments);
}

/* Return a field of the record, or NULL if it is missing or null. */
static json_t *get_field(const struct parser *parser, const char *field)
{
    json_t *value = json_object_get(parser->object, field);

    return json_is_null(value) ? NULL : value;
}

static int64_t check_range(struct parser *parser, const char *field, json_int_t value,
                           json_int_t min, json_int_t max)
{
    if (value >= min && value <= max)
        return value;
    reject(parser, field,
           model_format(parser->model, "%lld is not between %lld and %lld", value, min, max));
    return min;
}

static int64_t get_integer(struct parser *parser, const char *field, int64_t min, int64_t max)
{
    json_int_t value = min;

    unpack(parser, field, get_field(parser, field), "I", &value);
    return check_range(parser, field, value, min, max);
}

/* Return a required time or count. */
static int64_t get_unsigned(struct parser *parser, const char *field)
{
    return get_integer(parser, field, 0, MAX_TIME_NS);
}

/* Return an optional integer. A missing or negative value yields 0. */
static int64_t get_optional_integer(struct parser *parser, const char *field, int64_t max)
{
    int64_t value = get_field(parser, field) ? get_integer(parser, field, -max, max) : 0;

    return MAX(value, 0);
}

static double get_real(struct parser *parser, const char *field)
{
    double value = 0;

    unpack(parser, field, get_field(parser, field), "F", &value);
    return value;
}

static bool get_bool(struct parser *parser, const char *field)
{
    int value = 0;

    unpack(parser, field, get_field(parser, field), "b", &value);
    return value != 0;
}

static bool get_optional_bool(struct parser *parser, const char *field)
{
    return get_field(parser, field) != NULL && get_bool(parser, field);
}

static const char *get_string(struct parser *parser, const char *field)
{
    const char *value = "";

    unpack(parser, field, get_field(parser, field), "s", &value);
    return model_intern(parser->model, value);
}

static const char *get_optional_string(struct parser *parser, const char *field)
{
    return get_field(parser, field) != NULL ? get_string(parser, field) : "";
}

static json_t *get_optional_array(struct parser *parser, const char *field)
{
    json_t *array = get_field(parser, field);

    if (array != NULL)
        unpack(parser, field, array, "[]");
    return array;
}

/* Return the index of a string field's value in the NULL-terminated `choices`. */
static int get_choice(struct parser *parser, const char *field, const char *const *choices)
{
    const char *value = get_string(parser, field);

    for (int i = 0; choices[i] != NULL; i++)
        if (strcmp(value, choices[i]) == 0)
            return i;
    reject(parser, field, model_format(parser->model, "unknown value \"%s\"", value));
    return 0;
}

static unsigned get_node(struct parser *parser, const char *field)
{
    return (unsigned)get_integer(parser, field, 1, MAX_NODES);
}

/* Return the index of the record's worker, adding the worker if it is new. */
static unsigned get_worker(struct parser *parser)
{
    struct model *model = parser->model;
    const char *name = get_string(parser, "worker");

    for (unsigned i = 0; i < model->workers.count; i++)
        if (model->workers.rows[i].name == name)
            return i;
    *TABLE_ADD(model->workers) = (struct worker_info){.name = name, .exit_ns = NEVER};
    return (unsigned)model->workers.count - 1;
}

static struct origin get_origin(struct parser *parser)
{
    return (struct origin){get_worker(parser), get_unsigned(parser, "try"), parser->t,
                           parser->record};
}

/* Records of the runner */

static void parse_run(struct parser *parser)
{
    struct model *model = parser->model;
    const char *client = get_optional_string(parser, "client");

    if (model->run != NULL) {
        reject(parser, "type", "duplicate record");
        return;
    }
    model->run = json_incref(parser->object);
    model->nodes = get_node(parser, "nodes");
    model->quorum = model->nodes / 2 + 1;
    model->ttl_ms = get_integer(parser, "ttl_ms", 0, MAX_DURATION_MS);
    model->node_timeout_ms = get_integer(parser, "node_timeout_ms", 0, MAX_DURATION_MS);
    model->drift_ppm = get_optional_integer(parser, "drift_ppm", 1000000);
    model->external_client = client[0] != '\0' && strcmp(client, "libredlock") != 0;
    model->control = get_optional_bool(parser, "control");
    model->overridden = get_optional_string(parser, "overridden");
}

static void parse_phase(struct parser *parser)
{
    *TABLE_ADD(parser->model->phases) =
        (struct phase){.name = get_string(parser, "name"), .begin_ns = parser->t};
}

static void parse_node(struct parser *parser)
{
    static const char *const states[] = {"up", "down", "paused", "resumed", NULL};

    *TABLE_ADD(parser->model->node_events) = (struct node_event){
        .node = get_node(parser, "node"),
        .t = parser->t,
        .state = states[get_choice(parser, "state", states)],
    };
}

static void parse_clock(struct parser *parser)
{
    uint64_t node = NODE_BIT(get_node(parser, "node"));

    if (get_integer(parser, "rate_ppb", INT64_MIN, INT64_MAX) != 0 ||
        (parser->nodes_with_clock & node) != 0)
        parser->model->skewed_nodes |= node;
    parser->nodes_with_clock |= node;
}

/* Return a fault's parameters in the form "worker w1, ms 300". */
static const char *describe_parameters(struct model *model, json_t *params)
{
    const char *text = "";

    for (void *it = json_object_iter(params); it != NULL; it = json_object_iter_next(params, it)) {
        json_t *value = json_object_iter_value(it);
        char *dump = require_memory(json_dumps(value, JSON_ENCODE_ANY));

        text = model_format(model, "%s%s%s %s", text, text[0] != '\0' ? ", " : "",
                            json_object_iter_key(it),
                            json_is_string(value) ? json_string_value(value) : dump);
        free(dump);
    }
    return text;
}

static void parse_fault(struct parser *parser)
{
    static const char *const states[] = {"start", "stop", NULL};
    struct model *model = parser->model;
    json_t *params = get_field(parser, "params");
    json_t *nodes = get_optional_array(parser, "nodes");
    bool stop = get_choice(parser, "state", states) == 1;
    struct fault fault = {
        .number = get_unsigned(parser, "fault"),
        .action = get_string(parser, "action"),
        .text = get_optional_string(parser, "text"),
        .worker = "",
        .begin_ns = parser->t,
        .end_ns = stop ? parser->t : NEVER,
        .verified = get_field(parser, "verified") == NULL || get_bool(parser, "verified"),
    };

    TABLE_FOREACH (started, model->faults) {
        if (stop && started->number == fault.number && started->end_ns == NEVER) {
            started->end_ns = parser->t;
            started->verified &= fault.verified;
            return;
        }
    }
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_int_t node = json_integer_value(json_array_get(nodes, i));

        fault.nodes |= NODE_BIT(check_range(parser, "nodes", node, 1, MAX_NODES));
    }
    if (params != NULL)
        unpack(parser, "params", params, "{s?s}", "worker", &fault.worker);
    fault.worker = model_intern(model, fault.worker);
    if (fault.text[0] == '\0')
        fault.text = describe_parameters(model, params);
    *TABLE_ADD(model->faults) = fault;
}

static void parse_measure(struct parser *parser)
{
    *TABLE_ADD(parser->model->measures) = (struct metric){
        .name = get_string(parser, "name"),
        .phase = get_optional_string(parser, "phase"),
        .value = get_real(parser, "value"),
    };
}

static void parse_violations(struct parser *parser)
{
    static const char *const policies[] = {"expected", "allowed", NULL};
    const char *checkers[CHECKER_COUNT + 1] = {NULL};

    for (enum checker_id id = 0; id < CHECKER_COUNT; id++)
        checkers[id] = checker_name(id);
    *TABLE_ADD(parser->model->declarations) = (struct declaration){
        .checker = (enum checker_id)get_choice(parser, "checker", checkers),
        .expected = get_choice(parser, "policy", policies) == 0,
        .phase = get_optional_string(parser, "phase"),
    };
}

static void parse_expect(struct parser *parser)
{
    static const char *const ops[] = {"eq", "ne", "ge", "le", "gt", "lt", NULL};

    *TABLE_ADD(parser->model->expectations) = (struct expectation){
        .metric = get_string(parser, "metric"),
        .phase = get_optional_string(parser, "phase"),
        .op = ops[get_choice(parser, "op", ops)],
        .value = get_real(parser, "value"),
        .precondition = get_optional_bool(parser, "precondition"),
    };
    if (metric_find(get_string(parser, "metric")) == NULL)
        reject(parser, "metric", "unknown metric");
}

static void parse_step(struct parser *parser)
{
    *TABLE_ADD(parser->model->expectations) = (struct expectation){
        .metric = "",
        .phase = "",
        .text = model_format(parser->model, "%s", get_string(parser, "text")),
        .t = parser->t,
        .met = get_bool(parser, "met"),
        .precondition = get_optional_bool(parser, "precondition"),
        .since_ns = get_optional_integer(parser, "since_ns", parser->t),
        .limit_ms = get_optional_integer(parser, "limit_ms", MAX_DURATION_MS),
    };
}

static void parse_expect_error(struct parser *parser)
{
    *TABLE_ADD(parser->model->expected_errors) = (struct expected_error){
        .node = get_node(parser, "node"),
        .t = parser->t,
        .record = parser->record,
        .phase = get_optional_string(parser, "phase"),
        .text = get_string(parser, "text"),
    };
}

static void parse_error(struct parser *parser)
{
    if (parser->model->harness_error == NULL)
        parser->model->harness_error = get_string(parser, "text");
}

static void parse_end(struct parser *parser)
{
    parser->model->ended = true;
}

/* Records of the workers */

static void parse_worker(struct parser *parser)
{
    static const char *const roles[] = {"contender", "renewer", "prober", "scripted", NULL};
    unsigned index = get_worker(parser);
    struct worker_info *worker = &parser->model->workers.rows[index];

    if (worker->role != NULL)
        reject(parser, "worker", "duplicate name");
    worker->role = roles[get_choice(parser, "role", roles)];
}

/* A worker that fails to start exits without a "worker" record, and is left out of the model. */
static void parse_exit(struct parser *parser)
{
    const char *name = get_string(parser, "worker");

    TABLE_FOREACH (worker, parser->model->workers)
        if (worker->name == name)
            worker->exit_ns = parser->t;
}

static void parse_invoke(struct parser *parser)
{
    *TABLE_ADD(parser->model->calls) = (struct call){
        .at = get_origin(parser),
        .op = (enum call_op)get_choice(parser, "op", call_op_names),
        .key = get_string(parser, "key"),
        .ttl_ms = get_optional_integer(parser, "ttl_ms", MAX_DURATION_MS),
        .wait_ms = get_optional_integer(parser, "wait_ms", MAX_DURATION_MS),
        .fence = get_optional_bool(parser, "fence"),
        .renew = get_optional_bool(parser, "renew"),
        .result = {.at = {.t = NEVER, .record = -1}, .rc = "", .owner = ""},
    };
}

static void parse_votes(struct parser *parser, struct call_result *result)
{
    struct model *model = parser->model;
    json_t *votes = get_optional_array(parser, "node");

    result->first_vote = model->votes.count;
    result->vote_count = json_array_size(votes);
    for (size_t i = 0; i < result->vote_count; i++) {
        const char *name = "", *text = "";
        json_int_t node = 1;

        unpack(parser, "node", json_array_get(votes, i), "{s:I, s?s, s?s}", "node", &node, "vote",
               &name, "text", &text);
        *TABLE_ADD(model->votes) = (struct vote){
            .node = (unsigned)check_range(parser, "node", node, 1, MAX_NODES),
            .name = model_intern(model, name),
            .text = model_intern(model, text),
        };
        result->grants += strcmp(name, "ours") == 0;
    }
}

static void parse_return(struct parser *parser)
{
    struct call_result result = {
        .at = get_origin(parser),
        .op = (enum call_op)get_choice(parser, "op", call_op_names),
        .rc = get_string(parser, "rc"),
        .owner = model_format(parser->model, "%.16s", get_optional_string(parser, "owner")),
        .fence = get_optional_integer(parser, "fence", INT64_MAX),
    };

    result.ok = strcmp(result.rc, "ok") == 0;
    if (result.ok && result.op != CALL_RELEASE)
        result.deadline_ns = get_unsigned(parser, "deadline_ns");
    parse_votes(parser, &result);
    *TABLE_ADD(parser->model->results) = result;
}

static void parse_event(struct parser *parser)
{
    static const char *const names[] = {[EVENT_RENEWED] = "renewed",
                                        [EVENT_SHORTENED] = "shortened",
                                        [EVENT_FAILING] = "failing",
                                        [EVENT_LOST] = "lost",
                                        NULL};
    enum event_kind kind = (enum event_kind)get_choice(parser, "event", names);
    bool has_deadline = kind == EVENT_RENEWED || kind == EVENT_SHORTENED;

    *TABLE_ADD(parser->model->events) = (struct lease_event){
        .at = get_origin(parser),
        .kind = kind,
        .deadline_ns = has_deadline ? get_unsigned(parser, "deadline_ns") : 0,
    };
}

static void parse_check(struct parser *parser)
{
    *TABLE_ADD(parser->model->events) = (struct lease_event){
        .at = get_origin(parser),
        .kind = get_bool(parser, "held") ? EVENT_HELD : EVENT_NOT_HELD,
    };
}

static void parse_enter_or_leave(struct parser *parser)
{
    *TABLE_ADD(parser->model->events) = (struct lease_event){
        .at = get_origin(parser),
        .kind = strcmp(parser->type, "enter") == 0 ? EVENT_ENTER : EVENT_LEAVE,
        .key = get_string(parser, "key"),
        .ok = get_bool(parser, "ok"),
        .lost_update = get_optional_bool(parser, "lost_update"),
    };
}

static void parse_write(struct parser *parser)
{
    *TABLE_ADD(parser->model->writes) = (struct resource_write){
        .at = get_origin(parser),
        .key = get_string(parser, "key"),
        .fence = get_optional_integer(parser, "fence", INT64_MAX),
        .sequence = get_unsigned(parser, "sequence"),
        .fenced = get_bool(parser, "fenced"),
        .accepted = get_bool(parser, "accepted"),
        .stale = get_bool(parser, "stale"),
    };
}

static void parse_probe(struct parser *parser)
{
    static const char *const results[] = {"ok", "failed", "missed", NULL};
    const char *result = results[get_choice(parser, "result", results)];

    *TABLE_ADD(parser->model->probes) = (struct probe){
        .worker = get_worker(parser),
        .begin_ns = parser->t,
        .end_ns = parser->t,
        .ok = strcmp(result, "ok") == 0,
        .missed = strcmp(result, "missed") == 0,
    };
}

static void parse_usage(struct parser *parser)
{
    static const char *const times[] = {"begin", "end", NULL};

    *TABLE_ADD(parser->model->usages) = (struct process_usage){
        .process = get_string(parser, "worker"),
        .t = parser->t,
        .record = parser->record,
        .fds = get_unsigned(parser, "fds"),
        .threads = get_unsigned(parser, "threads"),
        .rss_kb = get_unsigned(parser, "rss_kb"),
        .final = get_choice(parser, "when", times) == 1,
    };
}

/* Records of the observer */

static void parse_sample(struct parser *parser)
{
    json_t *keys = get_optional_array(parser, "keys");
    struct sample sample = {
        .node = get_node(parser, "node"),
        .since_ns = get_integer(parser, "since_ns", 0, parser->t),
        .t = parser->t,
        .record = parser->record,
    };

    for (size_t i = 0; i < json_array_size(keys); i++) {
        const char *name = "", *owner = "";
        json_int_t ttl_ms = 0;

        unpack(parser, "keys", json_array_get(keys, i), "[s, s, I]", &name, &owner, &ttl_ms);
        *TABLE_ADD(sample.keys) = (struct sampled_key){
            .name = model_intern(parser->model, name),
            .owner = model_intern(parser->model, owner),
            .ttl_ms = ttl_ms < 0 || ttl_ms > MAX_DURATION_MS ? -1 : ttl_ms,
        };
    }
    *TABLE_ADD(parser->model->samples) = sample;
}

static void parse_timeout(struct parser *parser)
{
    *TABLE_ADD(parser->model->read_timeouts) = (struct slow_read){
        .node = get_node(parser, "node"),
        .since_ns = get_integer(parser, "since_ns", 0, parser->t),
        .t = parser->t,
    };
}

static void parse_unobserved(struct parser *parser)
{
    if (parser->model->observer_error == NULL)
        parser->model->observer_error =
            model_format(parser->model, "cannot read node %u: %s", get_node(parser, "node"),
                         get_string(parser, "text"));
}

static void parse_stall(struct parser *parser)
{
    *TABLE_ADD(parser->model->stalls) =
        (struct stall){"", get_unsigned(parser, "since_ns"), parser->t};
}

static const struct {
    const char *type;
    record_parser *parse; /* NULL if the analysis ignores the record. */
} record_types[] = {
    {"invoke", parse_invoke},
    {"return", parse_return},
    {"write", parse_write},
    {"enter", parse_enter_or_leave},
    {"leave", parse_enter_or_leave},
    {"sample", parse_sample},
    {"probe", parse_probe},
    {"event", parse_event},
    {"check", parse_check},
    {"worker", parse_worker},
    {"exit", parse_exit},
    {"usage", parse_usage},
    {"stall", parse_stall},
    {"timeout", parse_timeout},
    {"unobserved", parse_unobserved},
    {"run", parse_run},
    {"phase", parse_phase},
    {"node", parse_node},
    {"clock", parse_clock},
    {"fault", parse_fault},
    {"measure", parse_measure},
    {"violations", parse_violations},
    {"expect", parse_expect},
    {"step", parse_step},
    {"expect_error", parse_expect_error},
    {"error", parse_error},
    {"end", parse_end},
    {"link", NULL},
};

static void parse_record(struct parser *parser)
{
    struct model *model = parser->model;

    parser->type = "record"; /* Names the record if its type is missing. */
    parser->type = get_string(parser, "type");
    parser->record = get_unsigned(parser, "i");
    parser->t = get_unsigned(parser, "t");
    model->begin_ns = model->records == 0 ? parser->t : MIN(model->begin_ns, parser->t);
    model->end_ns = MAX(model->end_ns, parser->t);
    model->highest_record = MAX(model->highest_record, parser->record);
    model->records++;
    for (size_t i = 0; i < sizeof record_types / sizeof record_types[0]; i++) {
        if (strcmp(parser->type, record_types[i].type) == 0) {
            if (record_types[i].parse != NULL)
                record_types[i].parse(parser);
            return;
        }
    }
    reject(parser, "type", "unknown record type");
}

static void parse_line(struct parser *parser, const char *line, size_t length)
{
    struct model *model = parser->model;
    json_error_t error;

    parser->line++;
    parser->object = json_loadb(line, length, JSON_REJECT_DUPLICATES, &error);
    if (json_is_object(parser->object))
        parse_record(parser);
    else if (parser->object != NULL)
        parser->error = model_format(model, "line %zu: not an object", parser->line);
    else if (line[length - 1] != '\n' && !model->ended)
        model->truncated = true; /* A killed run leaves a partial last line. */
    else
        parser->error = model_format(model, "line %zu: not JSON: %s", parser->line, error.text);
    json_decref(parser->object);
}

bool model_parse(struct model *model, const char *path, char *error, size_t error_size)
{
    struct parser parser = {.model = model};
    FILE *stream = fopen(path, "re");
    char *line = NULL;
    size_t capacity = 0;
    ssize_t length;

    if (stream == NULL) {
        (void)snprintf(error, error_size, "%s", strerror(errno));
        return false;
    }
    while (parser.error == NULL && (length = getline(&line, &capacity, stream)) > 0)
        parse_line(&parser, line, (size_t)length);
    if (ferror(stream))
        parser.error = strerror(errno);
    free(line);
    (void)fclose(stream);

    if (parser.error == NULL && model->run == NULL)
        parser.error = "the file has no \"run\" record, so it is not a history";
    TABLE_FOREACH (worker, model->workers)
        if (parser.error == NULL && worker->role == NULL)
            parser.error = model_format(model, "\"%s\" has no \"worker\" record", worker->name);
    if (parser.error != NULL)
        (void)snprintf(error, error_size, "%s", parser.error);
    return parser.error == NULL;
}
