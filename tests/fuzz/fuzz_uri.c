/*
 * Fuzzes the parser of node lists. A refused list must be explained without its password, and the
 * canonical address of an accepted node must name the same node when it is parsed again.
 */
#include <string.h>

#include "config/options.h"
#include "fuzz.h"

bool fuzz_reached_goal;

static void check_canonical_address(const struct redlock__endpoint *endpoint)
{
    char uri[sizeof "redis+sentinel://" + REDLOCK_ADDRESS_LEN];
    struct redlock__endpoint again;
    const char *reason;

    (void)snprintf(uri, sizeof uri, "redis%s://%s", endpoint->sentinels != NULL ? "+sentinel" : "",
                   endpoint->address);
    FUZZ_CHECK(redlock__endpoint_parse(uri, &again, &reason) == 0);
    FUZZ_CHECK(strcmp(again.host, endpoint->host) == 0);
    FUZZ_CHECK(again.port == endpoint->port && again.database == endpoint->database);
    FUZZ_CHECK(again.user == NULL && again.password == NULL);
    redlock__endpoint_clear(&again);
    fuzz_reached_goal = true;
}

/* Return true if the word "secret" is the password of the first node and occurs nowhere else. */
static bool has_secret_password(const char *uris)
{
    int end = 0;

    (void)sscanf(uris, "%*[a-z]://user:secret@%n", &end);
    return end > 0 && strstr(uris, "secret") == uris + end - strlen("secret@") &&
           strcasestr(uris + end, "secret") == NULL && strchr(uris + end, '%') == NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *uris = strndup((const char *)data, size);
    redlock_error error = {0};
    struct redlock__settings *settings;

    if (redlock__settings_parse(uris, NULL, &settings, &error) == 0) {
        FUZZ_CHECK(settings->node_count >= 1 && settings->node_count <= REDLOCK_MAX_NODES);
        for (uint32_t i = 0; i < settings->node_count; i++)
            if (!settings->endpoints[i].unix_socket) /* A socket's address is a decoded path. */
                check_canonical_address(&settings->endpoints[i]);
        redlock__settings_free(settings);
    } else {
        FUZZ_CHECK(error.message[0] != '\0');
        FUZZ_CHECK(!has_secret_password(uris) || strstr(error.message, "secret") == NULL);
    }
    free(uris);
    return 0;
}
