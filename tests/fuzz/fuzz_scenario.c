/*
 * Fuzzes the parser of scenario files, with and without command-line overrides. A refused file must
 * be explained.
 */
#include "chaos/scenario/scenario.h"
#include "fuzz.h"

bool fuzz_reached_goal;

static void parse_scenario(const uint8_t *data, size_t size,
                           const struct scenario_overrides *overrides)
{
    char error[SCENARIO_ERROR_SIZE] = "";
    struct scenario *scenario = scenario_parse("fuzz", (const char *)data, size, overrides, error);

    fuzz_reached_goal |= scenario != NULL;
    if (scenario != NULL)
        scenario_free(scenario);
    else
        FUZZ_CHECK(error[0] != '\0');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct scenario_overrides overrides = {
        .nodes = 3, .ttl_ms = 5000, .quick = true, .external_servers = true};

    parse_scenario(data, size, NULL);
    parse_scenario(data, size, &overrides);
    return 0;
}
