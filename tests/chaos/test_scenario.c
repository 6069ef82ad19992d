/* Tests the parsing and validation of scenario files. The JSON here uses ' in place of ". */
#include <stdlib.h>
#include <string.h>

#include "chaos/scenario/catalog.h"
#include "support.h"

#define LENGTH(array) ((int)(sizeof(array) / sizeof((array)[0])))
#define SETTINGS(fields) "{" fields ", 'steps': [{}]}"
#define STEPS(steps) "{'clients': {'a': {}}, 'steps': [" steps "]}"

static char error[SCENARIO_ERROR_SIZE];

static struct scenario *try_parse(const char *text, const struct scenario_overrides *overrides)
{
    char *json = strdup(text);
    struct scenario *scenario;

    for (char *quote = json; (quote = strchr(quote, '\'')) != NULL;)
        *quote = '"';
    scenario = scenario_parse("test", json, strlen(json), overrides, error);
    free(json);
    return scenario;
}

static struct scenario *parse(const char *text, const struct scenario_overrides *overrides)
{
    struct scenario *scenario = try_parse(text, overrides);

    ck_assert_msg(scenario != NULL, "%s: %s", text, error);
    return scenario;
}

static const struct {
    const char *text, *error;
} invalid_files[] = {
    {"{\n'steps': [}", "line 2, column 11: "},
    {"{'steps': [{}], 'steps': [{}]}", "line 1"},
    {"[]", "expected an object"},
    {"{}", "steps: expected an array"},
    {SETTINGS("'ttl': '5s'"), "ttl: unknown field"},
    {SETTINGS("'lock': 1"), "lock: expected an object"},
    {SETTINGS("'lock': {'ttl': 5}"), "lock.ttl: expected a duration"},
    {SETTINGS("'lock': {'ttl': '5ms'}"), "lock.ttl: \"5ms\" is below"},
    {SETTINGS("'lock': {'ttl': 'ttl'}"), "lock.ttl: "},
    {SETTINGS("'lock': {'max_ttl': '1s'}"), "lock.max_ttl: "},
    {SETTINGS("'lock': {'mode': 'safe'}"), "lock.mode: unknown value"},
    {SETTINGS("'lock': {'fencing': 1}"), "lock.fencing: "},
    {SETTINGS("'lock': {'mutant': 'x'}"), "lock.mutant: "},
    {SETTINGS("'lock': {'wait_replicas': 1}"), "lock.wait_replicas: "},
    {SETTINGS("'topology': {'nodes': 32}"), "topology.nodes: "},
    {SETTINGS("'topology': {'replicas': 1}"), "topology.replicas: "},
    {SETTINGS("'topology': {'nodes': 1, 'sentinels': 3}"), "topology.sentinels: "},
    {SETTINGS("'workload': false"), "clients: "},
    {SETTINGS("'clients': {'workers': {}}"), "clients.workers: "},
    {SETTINGS("'clients': {'a b': {}}"), "clients.a b: "},
    {SETTINGS("'expect': {'allow': ['mutx']}"), "expect.allow: unknown checker"},
    {SETTINGS("'expect': {'metrics': {'x': '> 1'}}"), "expect.metrics.x: unknown metric"},
    {SETTINGS("'expect': {'metrics': {'probe.count': 1}}"), "expect.metrics.probe.count: "},
    {STEPS("{}, 5"), "steps[1]: expected an object"},
    {STEPS("{'do': 'crash'}"), "steps[0].do: unknown value"},
    {STEPS("{'do': 'kill'}"), "steps[0].nodes: this field is required"},
    {STEPS("{'do': 'kill', 'nodes': [1, 6]}"), "steps[0].nodes: "},
    {STEPS("{'do': 'kill', 'nodes': []}"), "steps[0].nodes: "},
    {STEPS("{'do': 'kill', 'nodes': 'current'}"), "steps[0].nodes: "},
    {STEPS("{'do': 'kill', 'nodes': 1, 'by': '1s'}"), "steps[0].by: unknown field"},
    {STEPS("{'do': 'restart', 'nodes': 1, 'data': 'snapshot'}"), "steps[0].data: "},
    {STEPS("{'do': 'snapshot', 'nodes': 1}"), "steps[0].do: the nodes have no files"},
    {STEPS("{'do': 'failover'}"), "steps[0].do: failover needs a replica"},
    {STEPS("{'do': 'cut-replica'}"), "steps[0].do: cut-replica needs a replica"},
    {"{'topology': {'nodes': 2}, 'steps': [{'do': 'kill', 'nodes': 'minority'}]}",
     "steps[0].nodes: a minority"},
    {"{'clients': {'a': {'direct': true}}, 'steps': [{'do': 'reset', 'nodes': 1, 'client': 'a'}]}",
     "steps[0].client: "},
    {SETTINGS("'clients': {'a': {'direct': true, 'reaches': 1}}"), "clients.a.reaches: "},
    {STEPS("{'do': 'pause-client', 'client': 'a'}, {'do': 'suspend-client', 'client': 'a'}"),
     "steps[1].client: \"a\" is paused"},
    {STEPS("{'do': 'pause-client', 'client': 'a'}, {'do': 'stop-client', 'client': 'a'}"),
     "steps[1].client: "},
    {STEPS("{'if': 'strict', 'sleep': '-1s'}"), "steps[0].sleep: "},
    {STEPS("{'phase': 'recovery'}"), "steps[0].phase: "},
    {STEPS("{'expect': {'available': true}}"), "steps[0].expect.available: "},
    {STEPS("{'do': 'acquire', 'client': 'b'}"), "steps[0].client: "},
    {STEPS("{'do': 'acquire', 'client': 'workers'}"), "steps[0].client: "},
    {STEPS("{'do': 'acquire', 'client': 'a', 'result': 'ok no'}"), "steps[0].result: "},
    {STEPS("{'do': 'release', 'client': 'a'}"), "steps[0].key: "},
    {STEPS("{'do': 'await-acquire', 'client': 'a'}"), "steps[0].do: "},
    {STEPS("{'do': 'kill-client', 'client': 'a'}, {'do': 'acquire', 'client': 'a'}"),
     "steps[1].client: \"a\" has exited"},
    {STEPS("{'do': 'pause-client', 'client': 'a'}, {'do': 'acquire', 'client': 'a'}"),
     "steps[1].client: \"a\" is paused"},
    {STEPS("{'do': 'for-each', 'steps': [{'for': 1}]}"), "steps[0].steps[0].for: "},
};

START_TEST(error_names_the_field)
{
    const char *expected = invalid_files[_i].error;

    ck_assert_ptr_null(try_parse(invalid_files[_i].text, NULL));
    ck_assert_msg(strncmp(error, expected, strlen(expected)) == 0, "%s", error);
}
END_TEST

START_TEST(durations_are_sums)
{
    static const char *const invalid[] = {"",        "5",     "ttl+", "ttl*2",
                                          "nan*ttl", "inf*0", "25h",  "20h+20h"};
    int64_t ms;

    ck_assert(parse_duration_sum("1.5*ttl + quarantine - 20ms", 2000, 3022, &ms));
    ck_assert_int_eq(ms, 6002);
    ck_assert(parse_duration_sum("-1h", 0, 0, &ms));
    ck_assert_int_eq(ms, -3600000);
    for (int i = 0; i < LENGTH(invalid); i++)
        ck_assert_msg(!parse_duration_sum(invalid[i], 2000, 0, &ms), "%s", invalid[i]);
}
END_TEST

START_TEST(selectors_follow_the_node_count)
{
    for (unsigned count = 1; count <= SCENARIO_MAX_NODES; count++) {
        uint32_t majority, minority, other, overlap;

        ck_assert(parse_node_selector("majority", count, &majority));
        ck_assert(parse_node_selector("minority", count, &minority));
        ck_assert(parse_node_selector("other-majority", count, &other));
        ck_assert(parse_node_selector("overlap", count, &overlap));
        ck_assert_int_eq(__builtin_popcount(majority), count / 2 + 1);
        ck_assert_int_eq(__builtin_popcount(overlap), 2 - count % 2);
        ck_assert_uint_eq(majority ^ minority, FIRST_NODES(count));
        ck_assert_uint_eq(other, minority | overlap);
    }
}
END_TEST

START_TEST(overrides_reach_the_steps)
{
    static const char text[] = STEPS("{'do': 'kill', 'nodes': 'minority', 'for': '9s', 'sleep': "
                                     "'8s'}, {'if': 'strict', 'for': 'quarantine'}");
    struct scenario_overrides overrides = {
        .nodes = 3, .workers = 7, .mode = MODE_STRICT, .ttl_ms = 5000, .duration_ms = 700};
    struct scenario *scenario = parse(text, &overrides);

    ck_assert_uint_eq(scenario->workers, 7);
    ck_assert(scenario->fencing);
    ck_assert_uint_eq(scenario->steps[0].nodes, NODE(3));
    ck_assert_int_eq(scenario->steps[0].for_ms, 700);
    ck_assert_int_eq(scenario->steps[0].sleep_ms, 8000);
    ck_assert_int_eq(scenario->steps[1].for_ms, 6052);
    scenario_free(scenario);

    scenario = parse(text, &(struct scenario_overrides){.quick = true});
    ck_assert_uint_eq(scenario->step_count, 1);
    ck_assert_uint_eq(scenario->steps[0].nodes, NODE(4) | NODE(5));
    ck_assert_int_eq(scenario->steps[0].for_ms, 2000);
    scenario_free(scenario);
}
END_TEST

#define DELAY(by) "{'do': 'delay', 'nodes': 'all', 'by': " by "}"

/* The node timeout is 500 ms. */
static const struct {
    const char *text;
    int interval_ms;
} delayed_files[] = {
    {STEPS("{}"), 100},
    {STEPS(DELAY("'60ms'") "," DELAY("'5ms'")), 360},
    {STEPS(DELAY("'60ms', 'jitter': '40ms'")), 600},
    {STEPS(DELAY("'60ms', 'jitter': '1h'")), 1500},
    {STEPS(DELAY("'300ms', 'direction': 'replies'")), 900},
    {STEPS(DELAY("'60ms', 'direction': 'replies'") "," DELAY("'40ms', 'direction': 'requests'")),
     300},
    {STEPS(DELAY("'300ms'")), 100},
    {STEPS(DELAY("'60ms', 'client': 'a'")), 100},
    {"{'lock': {'fencing': true}, 'steps': [" DELAY("'60ms'") "]}", 480},
    {"{'workload': {'probe_interval': '20ms'}, 'steps': [" DELAY("'60ms'") "]}", 20},
};

START_TEST(probe_interval_allows_for_the_delays)
{
    struct scenario *scenario = parse(delayed_files[_i].text, NULL);

    ck_assert_int_eq(scenario_choose_probe_interval_ms(scenario, 0), delayed_files[_i].interval_ms);
    scenario_free(scenario);
}
END_TEST

static const struct {
    const char *text;
    int round_trip_ms, interval_ms;
} distant_files[] = {
    {STEPS("{}"), 10, 100},
    {STEPS("{}"), 80, 240},
    {STEPS(DELAY("'60ms'")), 80, 600},
    {STEPS(DELAY("'60ms'")), 450, 1500},
    {"{'workload': {'probe_interval': '20ms'}, 'steps': [{}]}", 80, 20},
};

START_TEST(probe_interval_allows_for_the_round_trip_of_the_servers)
{
    struct scenario *scenario = parse(distant_files[_i].text, NULL);

    ck_assert_int_eq(scenario_choose_probe_interval_ms(scenario, distant_files[_i].round_trip_ms),
                     distant_files[_i].interval_ms);
    scenario_free(scenario);
}
END_TEST

static const struct {
    struct scenario_overrides overrides;
    const char *setting;
} changes[] = {
    {{.quick = true, .nodes = 5, .mode = MODE_STANDARD, .ttl_ms = 2000}, NULL},
    {{.nodes = 3}, "number of nodes"},
    {{.workers = 1}, "number of workers"},
    {{.mode = MODE_STRICT}, "mode"},
    {{.ttl_ms = 1000}, "TTL"},
    {{.max_ttl_ms = 9000}, "maximum TTL"},
    {{.node_timeout_ms = 50}, "node timeout"},
    {{.duration_ms = 100}, "duration"},
};

START_TEST(override_is_noted_only_if_it_changes_a_setting)
{
    struct scenario *scenario = parse(STEPS("{'for': '5s'}"), &changes[_i].overrides);

    ck_assert_pstr_eq(scenario->overridden, changes[_i].setting);
    scenario_free(scenario);
}
END_TEST

START_TEST(for_each_repeats_its_steps)
{
    struct scenario *scenario = parse(STEPS("{'do': 'for-each', 'nodes': [2, 4], 'steps': [{'do': "
                                            "'kill', 'nodes': 'current'}, {}]}"),
                                      NULL);

    ck_assert_uint_eq(scenario->step_count, 4);
    ck_assert_uint_eq(scenario->steps[0].nodes, NODE(2));
    ck_assert_uint_eq(scenario->steps[2].nodes, NODE(4));
    scenario_free(scenario);
}
END_TEST

static const struct {
    const char *text;
    struct scenario_overrides overrides;
} skipped_files[] = {
    {STEPS("{'do': 'kill', 'nodes': 5}"), {.nodes = 3}},
    {STEPS("{'do': 'kill', 'nodes': 'minority'}"), {.nodes = 2}},
    {SETTINGS("'topology': {'fixed': true}"), {.nodes = 7}},
    {SETTINGS("'requires': 'standard'"), {.mode = MODE_STRICT}},
    {SETTINGS("'requires': 'strict', 'lock': {'mode': 'strict'}"), {.external_client = true}},
    {SETTINGS("'control': true"), {.external_client = true}},
    {STEPS("{'do': 'await-votes', 'client': 'a'}"), {.external_client = true}},
    {SETTINGS("'topology': {'nodes': 1, 'replicas': 1}"), {.external_servers = true}},
    {SETTINGS("'topology': {'nodes': 1, 'replicas': 1, 'sentinels': 1}"),
     {.external_client = true}},
    {STEPS("{'do': 'flush', 'nodes': 1}"), {.external_servers = true}},
    {STEPS("{'do': 'command', 'nodes': 1, 'command': ['PING']}"), {.external_servers = true}},
    {STEPS("{'do': 'await-reply', 'command': ['PING'], 'reply': ''}"), {.external_servers = true}},
    {STEPS("{'do': 'clock-jump', 'nodes': 1, 'by': '1s'}"), {.external_servers = true}},
    {STEPS("{'do': 'random-faults', 'for': '1s'}"), {.external_servers = true}},
};

START_TEST(incompatible_override_skips_the_scenario)
{
    struct scenario *plain = parse(skipped_files[_i].text, NULL);
    struct scenario *overridden = parse(skipped_files[_i].text, &skipped_files[_i].overrides);

    ck_assert_str_eq(plain->skip_reason, "");
    ck_assert_str_ne(overridden->skip_reason, "");
    scenario_free(plain);
    scenario_free(overridden);
}
END_TEST

static const struct {
    const char *name;
    int node_timeout_ms;
    bool is_skipped;
} short_timeouts[] = {
    {"validity", 50, true},
    {"validity", 51, false},
    {"delay", 60, true}, /* Its delay and jitter of 15 ms each apply in both directions. */
    {"delay", 61, false},
};

START_TEST(node_timeout_within_a_delay_skips_the_scenario)
{
    struct scenario_overrides overrides = {.node_timeout_ms = short_timeouts[_i].node_timeout_ms};
    struct catalog catalog = {0};

    ck_assert(catalog_add(&catalog, short_timeouts[_i].name, &overrides));
    ck_assert_int_eq(catalog.entries[0].scenario->skip_reason[0] != '\0',
                     short_timeouts[_i].is_skipped);
    catalog_free(&catalog);
}
END_TEST

START_TEST(slow_minority_or_intended_outage_skips_nothing)
{
    struct scenario *scenario =
        parse(STEPS("{'do': 'delay', 'nodes': 'minority', 'by': '50ms'}," DELAY("'1s'")),
              &(struct scenario_overrides){.node_timeout_ms = 20});

    ck_assert_str_eq(scenario->skip_reason, "");
    scenario_free(scenario);
}
END_TEST

static const struct scenario_overrides builtin_overrides[] = {
    {0},
    {.nodes = 1},
    {.nodes = 4},
    {.nodes = 31, .workers = 64},
    {.ttl_ms = 100},
    {.ttl_ms = 600000},
    {.max_ttl_ms = 2000},
    {.max_ttl_ms = 60000},
    {.mode = MODE_STANDARD},
    {.mode = MODE_STRICT},
    {.external_client = true},
    {.external_servers = true, .nodes = 3},
};

START_TEST(builtin_scenarios_are_valid_with_overrides)
{
    struct catalog catalog = {0};

    ck_assert(catalog_add(&catalog, "smoke", &builtin_overrides[_i]));
    ck_assert(catalog_add(&catalog, "all", &builtin_overrides[_i]));
    ck_assert(catalog_add(&catalog, "long", &builtin_overrides[_i]));
    for (size_t i = 0; i < catalog.count && _i == 0; i++) {
        const struct catalog_entry *entry = &catalog.entries[i];

        ck_assert_str_eq(entry->scenario->skip_reason, "");
        ck_assert(entry->scenario->control == (strcmp(entry->category, "controls") == 0));
    }
    ck_assert_uint_eq(catalog.count, builtin_scenario_count);
    catalog_free(&catalog);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("scenario");
    TCase *tcase = tcase_create("scenario");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, error_names_the_field, 0, LENGTH(invalid_files));
    tcase_add_test(tcase, durations_are_sums);
    tcase_add_test(tcase, selectors_follow_the_node_count);
    tcase_add_test(tcase, overrides_reach_the_steps);
    tcase_add_loop_test(tcase, probe_interval_allows_for_the_delays, 0, LENGTH(delayed_files));
    tcase_add_loop_test(tcase, probe_interval_allows_for_the_round_trip_of_the_servers, 0,
                        LENGTH(distant_files));
    tcase_add_loop_test(tcase, override_is_noted_only_if_it_changes_a_setting, 0, LENGTH(changes));
    tcase_add_test(tcase, for_each_repeats_its_steps);
    tcase_add_loop_test(tcase, incompatible_override_skips_the_scenario, 0, LENGTH(skipped_files));
    tcase_add_loop_test(tcase, node_timeout_within_a_delay_skips_the_scenario, 0,
                        LENGTH(short_timeouts));
    tcase_add_test(tcase, slow_minority_or_intended_outage_skips_nothing);
    tcase_add_loop_test(tcase, builtin_scenarios_are_valid_with_overrides, 0,
                        LENGTH(builtin_overrides));
    suite_add_tcase(suite, tcase);
    return test_run_suite(suite);
}
