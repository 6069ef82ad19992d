/*
 * Parser for node URIs:
 *
 *   "redis[s]://"  [user [":" password] "@"]  host [":" port] ["/" database]
 *                           ["?addr=" host [":" port] {"&addr=" host [":" port]} | "?proxy=1"]
 *   "redis[s]+sentinel://"  [user [":" password] "@"]  host [":" port] "/" service ["/" database]
 *                           ["?" name "=" value {"&" name "=" value}]
 *   "unix://"      [user [":" password] "@"]  "/" path ["?db=" database]
 *
 * "valkey[s]://" means "redis[s]://", and the scheme may be omitted from host ":" port.
 *
 * The credentials end at the last "@" before the first "/", so a password may contain an unescaped
 * "@". In a Sentinel URI they also end before the first "?", since a parameter may be a password.
 * Error messages never quote the input, because any part of a malformed URI may be a password. An
 * address does appear in messages, so text that looks like misplaced credentials is refused.
 *
 * Each endpoint gets a canonical address: the lower-case host, the port, and the database unless
 * it is 0. The scheme is left out, so that enabling TLS does not change a node's identity.
 *
 * The parse_*() functions for the parts return a static error message, or NULL on success. A failed
 * allocation also sets *out_of_memory. The endpoint must be cleared even after a failure.
 */
#include "config/uri.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "util/wipe.h"

enum {
    MAX_NAME_LEN = 32 /* of a parameter that an error names */
};

static const char whitespace[] = " \t\r\n\f\v";
static const char unescaped_slash[] = "the user name or password contains a slash; write it as %2F";
static const char unsupported_parameter[] =
    "unsupported query parameter; use the form redis://user:password@host:port/database, and add "
    "further members of a cluster as ?addr=host:port&addr=host:port";

/* ---- characters --------------------------------------------------------- */

/* Convert an ASCII letter to lower case, regardless of the locale. */
static char to_lower(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Return the value of a hexadecimal digit, or -1. */
static int parse_hex_digit(char c)
{
    if (is_digit(c))
        return c - '0';
    c = to_lower(c);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Parse text[0..len) as a decimal number. Return false if it is malformed or exceeds `max`. */
static bool parse_number(const char *text, size_t len, uint32_t max, uint32_t *number)
{
    uint64_t sum = 0;

    if (len == 0 || len > 10)
        return false;
    for (size_t i = 0; i < len; i++) {
        if (!is_digit(text[i]))
            return false;
        sum = sum * 10 + (uint64_t)(text[i] - '0');
    }
    if (sum > max)
        return false;
    *number = (uint32_t)sum;
    return true;
}

/* Return a copy with percent-escapes decoded, which the caller frees. Return NULL if an escape is
 * malformed or %00, or if allocation fails, which sets *out_of_memory. */
static char *percent_decode(const char *from, size_t len, bool *out_of_memory)
{
    char *to = malloc(len + 1);
    size_t n = 0;

    *out_of_memory = to == NULL;
    for (size_t i = 0; to != NULL && i < len; i++) {
        int high = 0, low = 0;
        if (from[i] != '%') {
            to[n++] = from[i];
            continue;
        }
        if (i + 2 >= len || (high = parse_hex_digit(from[i + 1])) < 0 ||
            (low = parse_hex_digit(from[i + 2])) < 0 || (high | low) == 0) {
            redlock__wipe(to, n); /* The text may be a password. */
            free(to);
            return NULL;
        }
        to[n++] = (char)(high * 16 + low);
        i += 2;
    }
    if (to != NULL)
        to[n] = '\0';
    return to;
}

/* If text[0..*len) ends with `suffix`, shorten *len to exclude it and return true. */
static bool strip_suffix(const char *text, size_t *len, const char *suffix)
{
    size_t suffix_len = strlen(suffix);

    if (*len < suffix_len || memcmp(text + *len - suffix_len, suffix, suffix_len) != 0)
        return false;
    *len -= suffix_len;
    return true;
}

/* Advance *text past `prefix` and return true if it starts with it, ignoring case. */
static bool skip_prefix(const char **text, const char *prefix)
{
    size_t len = strlen(prefix);

    for (size_t i = 0; i < len; i++)
        if (to_lower((*text)[i]) != prefix[i])
            return false;
    *text += len;
    return true;
}

/* Return true if text[0..len) contains the lower-case `word`, ignoring case. */
static bool contains_word(const char *text, size_t len, const char *word)
{
    for (size_t i = 0; i + strlen(word) <= len; i++)
        if (skip_prefix(&(const char *){text + i}, word))
            return true;
    return false;
}

/* ---- hosts -------------------------------------------------------------- */

/* Recognize a dotted quad. Leading zeros are excluded because some systems read them as octal. */
static bool is_ipv4(const char *text, size_t len)
{
    size_t at = 0;

    for (int part = 0; part < 4; part++) {
        uint32_t octet;
        size_t digits = 0;
        while (at + digits < len && is_digit(text[at + digits]))
            digits++;
        if (!parse_number(text + at, digits, 255, &octet) || (digits > 1 && text[at] == '0'))
            return false;
        at += digits;
        if (part < 3 && (at >= len || text[at++] != '.'))
            return false;
    }
    return at == len;
}

/* Return true if the characters and length fit an IPv6 address. os/io.c validates it fully. */
static bool looks_like_ipv6(const char *text, size_t len)
{
    size_t colons = 0;

    for (size_t i = 0; i < len; i++) {
        if (text[i] == ':')
            colons++;
        else if (text[i] != '.' && parse_hex_digit(text[i]) < 0)
            return false;
    }
    return colons >= 2 && len <= REDLOCK__MAX_IPV6_LEN;
}

/* Parse a host name, IPv4 address or bracketed IPv6 address, and set *at to its end. */
static const char *parse_host(const char *text, size_t len, size_t *at,
                              struct redlock__endpoint *endpoint)
{
    size_t n = 0;

    if (len > 0 && text[0] == '[') {
        const char *end = memchr(text, ']', len);
        size_t inside = end == NULL ? 0 : (size_t)(end - text) - 1;
        if (!looks_like_ipv6(text + 1, inside))
            return "invalid IPv6 address: expected a form such as [::1], without a zone ID";
        for (size_t i = 0; i < inside; i++)
            endpoint->host[i] = to_lower(text[i + 1]);
        endpoint->numeric = true;
        *at = inside + 2;
        return NULL;
    }
    if (looks_like_ipv6(text, len))
        return "an IPv6 address must be in brackets, as in redis://[::1]:6379";
    while (n < len && text[n] != ':') {
        if (n == REDLOCK__MAX_HOST_LEN)
            return "the host name is longer than 238 characters";
        if (text[n] <= ' ' || text[n] > '~' ||
            strchr("!$&()*+=?#@[]%\\\"'<>^`{|}", text[n]) != NULL)
            return "the host name contains an invalid character";
        endpoint->host[n] = to_lower(text[n]);
        n++;
    }
    endpoint->host[n] = '\0';
    endpoint->numeric = is_ipv4(endpoint->host, n);
    *at = n;
    return n == 0 ? "the URI has no host" : NULL;
}

/* ---- endpoints ---------------------------------------------------------- */

/* Percent-decode user[:password] into strings that `endpoint` owns. An empty user stays NULL. */
static const char *parse_user(const char *text, size_t len, struct redlock__endpoint *endpoint,
                              bool *out_of_memory)
{
    const char *colon = memchr(text, ':', len);
    size_t user_len = colon == NULL ? len : (size_t)(colon - text);
    size_t password_len = colon == NULL ? 0 : len - user_len - 1;

    /* An "@" in a misplaced password parameter would turn the rest of its value into the host. */
    if (contains_word(text, len, "password=") || contains_word(text, len, "?password") ||
        contains_word(text, len, "&password") || contains_word(text, len, "sentinel_password"))
        return "a password parameter precedes the \"@\"; use the form user:password@host, start "
               "the parameters of a Sentinel URI with \"?\", and percent-encode a literal =, ?, & "
               "or _ as %3D, %3F, %26 or %5F";
    if (user_len > 0) {
        endpoint->user = percent_decode(text, user_len, out_of_memory);
        if (endpoint->user == NULL)
            return "invalid percent-escape in the user name; write a literal % as %25";
        if (strlen(endpoint->user) > REDLOCK_MAX_PASSWORD_LEN)
            return "the user name is longer than 16384 bytes";
    }
    if (colon != NULL && (password_len > 0 || user_len > 0)) {
        endpoint->password = percent_decode(colon + 1, password_len, out_of_memory);
        if (endpoint->password == NULL)
            return "invalid percent-escape in the password; write a literal % as %25";
        if (strlen(endpoint->password) > REDLOCK_MAX_PASSWORD_LEN)
            return "the password is longer than 16384 bytes";
    }
    return NULL;
}

/* Return a message for a common mistake after the credentials, or NULL. Such a mistake would
 * otherwise be reported as a bad host, port or database. */
static const char *diagnose_address(const char *text, size_t len)
{
    if (memmem(text, len, "://", 3) != NULL)
        return "the URI contains a second ://; each URI must name one node";
    if (strcspn(text, "@") < len)
        return unescaped_slash;
    if (strcspn(text, whitespace) < len)
        return "the URI contains whitespace";
    if (strcspn(text, "?") < len)
        return unsupported_parameter;
    if (strcspn(text, "#") < len)
        return "a fragment (#...) is not supported";
    if (strcspn(text, ",;") < len)
        return "the address contains a comma or semicolon; each URI must name one node, and lists "
               "further Sentinels or cluster members as ?addr=host:port&addr=host:port";
    if (text[0] == '/')
        return "the URI has no host; for a Unix socket, use unix:///path";
    return NULL;
}

/* Parse host[:port][/database]. endpoint->port is the default. */
static const char *parse_redis(const char *text, size_t len, struct redlock__endpoint *endpoint)
{
    const char *slash = memchr(text, '/', len);
    size_t authority = slash == NULL ? len : (size_t)(slash - text);
    size_t at = 0;
    uint32_t port = endpoint->port;
    const char *reason = diagnose_address(text, len);
    const char *brackets = text[0] == '[' ? "[]" : "";

    if (reason == NULL)
        reason = parse_host(text, authority, &at, endpoint);
    if (reason != NULL)
        return reason;
    if (at < authority &&
        (text[at] != ':' || !parse_number(text + at + 1, authority - at - 1, UINT16_MAX, &port) ||
         port == 0))
        return "the port must be a number from 1 to 65535";
    endpoint->port = (uint16_t)port;
    if (slash != NULL && authority + 1 < len &&
        !parse_number(slash + 1, len - authority - 1, INT32_MAX, &endpoint->database))
        return "the database must be a number from 0 to 2147483647";
    (void)snprintf(endpoint->address, sizeof endpoint->address, "%.1s%s%s:%u", brackets,
                   endpoint->host, brackets[0] != '\0' ? "]" : "", (unsigned)port);
    return NULL;
}

/* Return the Sentinels or the further cluster members in the endpoint's URI, and set *count. */
static const struct redlock__host *listed_hosts(const struct redlock__endpoint *endpoint,
                                                uint32_t *count)
{
    *count = endpoint->sentinels != NULL ? endpoint->sentinels->count : endpoint->seed_count;
    return endpoint->sentinels != NULL ? endpoint->sentinels->hosts : endpoint->seeds;
}

/* Return true if the endpoint's URI lists this address, as its own or in an addr parameter. */
static bool lists_address(const struct redlock__endpoint *endpoint, const char *name, uint16_t port)
{
    uint32_t count;
    const struct redlock__host *hosts = listed_hosts(endpoint, &count);

    for (uint32_t i = 0; i < count; i++)
        if (hosts[i].port == port && strcmp(hosts[i].name, name) == 0)
            return true;
    return endpoint->port == port && strcmp(endpoint->host, name) == 0;
}

/* Parse the host[:port] of an addr parameter of `endpoint` into *host. */
static const char *parse_addr(const char *text, size_t len,
                              const struct redlock__endpoint *endpoint, struct redlock__host *host)
{
    struct redlock__endpoint parsed = {.port = endpoint->sentinels != NULL
                                                   ? REDLOCK__DEFAULT_SENTINEL_PORT
                                                   : REDLOCK__DEFAULT_PORT};
    const char *reason;

    if (len == 0 || strcspn(text, "/?@") < len)
        return "addr takes only host:port; separate parameters with \"&\"";
    reason = parse_redis(text, len, &parsed);
    if (reason != NULL)
        return reason;
    if (lists_address(endpoint, parsed.host, parsed.port))
        return "the URI lists an address twice"; /* A Sentinel would get two votes. */
    memcpy(host->name, parsed.host, sizeof host->name);
    host->port = parsed.port;
    return NULL;
}

/* Parse host[:port][/database][?addr=host[:port]&...]. */
static const char *parse_tcp(const char *text, size_t len, struct redlock__endpoint *endpoint,
                             bool *out_of_memory)
{
    size_t at = strcspn(text, "?");
    const char *reason;

    if (at >= len || strchr(text, '@') != NULL || !contains_word(text + at, len - at, "addr="))
        return parse_redis(text, len, endpoint);
    if (endpoint->proxy || contains_word(text + at, len - at, "proxy="))
        return "addr lists further members of a cluster, so it cannot be combined with proxy=1";
    endpoint->seeds = calloc(REDLOCK__MAX_FURTHER_SEEDS, sizeof endpoint->seeds[0]);
    *out_of_memory = endpoint->seeds == NULL;
    reason = *out_of_memory ? "out of memory" : parse_redis(text, at, endpoint);
    for (text += at; *text != '\0' && reason == NULL; text += strcspn(text, "&")) {
        text++;
        if (!skip_prefix(&text, "addr="))
            return unsupported_parameter;
        if (endpoint->seed_count == REDLOCK__MAX_FURTHER_SEEDS)
            return "a URI may name at most 16 members of a cluster";
        reason =
            parse_addr(text, strcspn(text, "&"), endpoint, &endpoint->seeds[endpoint->seed_count]);
        endpoint->seed_count++;
    }
    return reason;
}

/* Parse one name=value parameter of a Sentinel URI. */
static const char *parse_sentinel_parameter(const char *text, size_t len,
                                            struct redlock__endpoint *endpoint, bool *out_of_memory)
{
    struct redlock__sentinels *sentinels = endpoint->sentinels;
    const char *value = text;
    char **field = NULL;

    if (skip_prefix(&value, "addr=")) {
        const char *reason = "a URI may name at most 7 Sentinels";

        if (sentinels->count < REDLOCK__MAX_SENTINELS)
            reason = parse_addr(value, len - (size_t)(value - text), endpoint,
                                &sentinels->hosts[sentinels->count]);
        sentinels->count += reason == NULL;
        return reason;
    }
    if (skip_prefix(&value, "sentinel_user="))
        field = &sentinels->user;
    else if (skip_prefix(&value, "sentinel_password="))
        field = &sentinels->password;
    if (field == NULL || *field != NULL)
        return "unknown or repeated query parameter; a Sentinel URI takes addr, sentinel_user and "
               "sentinel_password";
    *field = percent_decode(value, len - (size_t)(value - text), out_of_memory);
    if (*field == NULL)
        return "invalid percent-escape in the Sentinel credentials; write a literal % as %25";
    return strlen(*field) > REDLOCK_MAX_PASSWORD_LEN
               ? "the Sentinel user name or password is longer than 16384 bytes"
               : NULL;
}

/* Parse host[:port]/service[/database][?parameters]. */
static const char *parse_sentinel(const char *text, struct redlock__endpoint *endpoint,
                                  bool *out_of_memory)
{
    struct redlock__sentinels *sentinels = endpoint->sentinels;
    size_t len = strcspn(text, "/?"), used;
    const char *reason;

    if (strcspn(text, "@") < strcspn(text, "?"))
        return unescaped_slash;
    if (text[len] == '?' && strcspn(text, "@") < strcspn(text, "="))
        return "the user name or password contains a question mark; write it as %3F";
    endpoint->port = REDLOCK__DEFAULT_SENTINEL_PORT;
    if ((reason = parse_redis(text, len, endpoint)) != NULL)
        return reason;
    memcpy(sentinels->hosts[0].name, endpoint->host, sizeof endpoint->host);
    sentinels->hosts[0].port = endpoint->port;
    sentinels->count = 1;
    text += len + (text[len] == '/');
    len = strcspn(text, "/?");
    used = strlen(endpoint->address);
    if (len == 0)
        return "the URI names no service; use the form redis+sentinel://host:port/SERVICE";
    if (strcspn(text, "=") < len) /* The name appears in messages, so it must hide no password. */
        return "the service name contains \"=\"; parameters must start with \"?\"";
    if (len > REDLOCK__MAX_SERVICE_LEN || used + len > REDLOCK__MAX_HOST_LEN)
        return "the service name is too long";
    memcpy(sentinels->service, text, len);
    (void)snprintf(endpoint->address + used, sizeof endpoint->address - used, "/%.*s", (int)len,
                   text);
    text += len + (text[len] == '/');
    len = strcspn(text, "?");
    if (len > 0 && !parse_number(text, len, INT32_MAX, &endpoint->database))
        return "the database must be a number from 0 to 2147483647";
    for (text += len; *text != '\0' && reason == NULL; text += len) {
        len = strcspn(++text, "&");
        reason = parse_sentinel_parameter(text, len, endpoint, out_of_memory);
    }
    return reason;
}

/* Parse a percent-encoded Unix socket address, /path[?db=n]. */
static const char *parse_unix(const char *text, size_t len, struct redlock__endpoint *endpoint,
                              bool *out_of_memory)
{
    const char *query = memchr(text, '?', len);
    size_t path_len = query == NULL ? len : (size_t)(query - text);
    char *path;

    if (text[0] != '/' && strstr(text, "@/") != NULL)
        return unescaped_slash;
    if (path_len < 2 || text[0] != '/')
        return "the socket path must be absolute, as in unix:///run/redis.sock";
    if (query != NULL && contains_word(query, len - path_len, "addr="))
        return "addr lists further members of a cluster, so it needs a redis:// URI";
    if (query != NULL &&
        (len - path_len < 4 || memcmp(query, "?db=", 4) != 0 ||
         !parse_number(query + 4, len - path_len - 4, INT32_MAX, &endpoint->database)))
        return "invalid query after the socket path: expected ?db=NUMBER";
    if (memmem(text, path_len, "@/", 2) != NULL)
        return "the socket path contains \"@/\"; use the form unix://user:password@/path, and "
               "write a literal @ as %40";
    if (memchr(text, '=', path_len) != NULL)
        return "the socket path contains \"=\"; parameters must start with \"?\", and a literal = "
               "is written as %3D";
    path = percent_decode(text, path_len, out_of_memory);
    if (path == NULL)
        return "invalid percent-escape in the socket path; write a literal % as %25";
    path_len = strlen(path);
    if (path_len > REDLOCK__MAX_PATH_LEN) {
        free(path);
        return "the socket path is longer than 103 bytes";
    }
    memcpy(endpoint->host, path, path_len + 1);
    memcpy(endpoint->address, path, path_len + 1);
    free(path);
    endpoint->unix_socket = true;
    endpoint->numeric = true;
    return NULL;
}

/* Recognize host:port without a scheme. A lone word or anything with credentials is more likely to
 * be part of a URI that was split inside its password. */
static bool is_bare_address(const char *uri)
{
    return strchr(uri, ':') != NULL && strstr(uri, ":/") == NULL && strstr(uri, "//") == NULL &&
           strchr(uri, '@') == NULL;
}

/* Return a static error message for a URI that does not start with a known scheme. */
static const char *diagnose_scheme(const char *uri)
{
    if (strspn(uri, whitespace) > 0)
        return "the URI starts with whitespace";
    if (uri[0] == '"' || uri[0] == '\'')
        return "the URI starts with a quotation mark";
    return "the URI must start with redis://, rediss://, valkey://, valkeys://, "
           "redis+sentinel:// or unix://, or be host:port";
}

/* Parse the text after the scheme, which is unix:// if `local` is set. */
static const char *parse_rest(const char *text, bool local, struct redlock__endpoint *endpoint,
                              bool *out_of_memory)
{
    size_t len = strlen(text);
    size_t user_end = strcspn(text, endpoint->sentinels != NULL ? "/?" : "/");
    const char *reason = NULL;

    endpoint->proxy = strip_suffix(text, &len, "?proxy=1");
    while (user_end > 0 && text[user_end - 1] != '@')
        user_end--;
    if (user_end > 0)
        reason = parse_user(text, user_end - 1, endpoint, out_of_memory);
    if (reason == NULL && endpoint->sentinels != NULL)
        reason = parse_sentinel(text + user_end, endpoint, out_of_memory);
    else if (reason == NULL)
        reason = local ? parse_unix(text + user_end, len - user_end, endpoint, out_of_memory)
                       : parse_tcp(text + user_end, len - user_end, endpoint, out_of_memory);
    return reason;
}

int redlock__endpoint_parse(const char *uri, struct redlock__endpoint *endpoint,
                            const char **reason)
{
    const char *start = uri;
    bool out_of_memory = false, sentinel = false, local = false;
    size_t used;

    memset(endpoint, 0, sizeof *endpoint);
    if (skip_prefix(&uri, "redis") || skip_prefix(&uri, "valkey")) {
        endpoint->tls = skip_prefix(&uri, "s");
        sentinel = skip_prefix(&uri, "+sentinel");
    } else {
        local = skip_prefix(&uri, "unix");
    }
    if (uri == start || !skip_prefix(&uri, "://")) {
        if (!is_bare_address(start)) {
            *reason = diagnose_scheme(start);
            return REDLOCK_ERR_ARGUMENT;
        }
        uri = start;
        endpoint->tls = sentinel = local = false;
    }
    endpoint->port = local ? 0 : REDLOCK__DEFAULT_PORT;
    if (endpoint->tls && !REDLOCK__HAS_TLS) {
        *reason = "libredlock was built without TLS support";
        return REDLOCK_ERR_UNSUPPORTED;
    }
    if (sentinel && (endpoint->sentinels = calloc(1, sizeof *endpoint->sentinels)) == NULL) {
        *reason = "out of memory";
        return REDLOCK_ERR_MEMORY;
    }
    *reason = parse_rest(uri, local, endpoint, &out_of_memory);
    if (*reason != NULL) {
        redlock__endpoint_clear(endpoint);
        return out_of_memory ? REDLOCK_ERR_MEMORY : REDLOCK_ERR_ARGUMENT;
    }
    endpoint->uri_has_password = endpoint->password != NULL;
    used = strlen(endpoint->address);
    if (endpoint->database != 0)
        (void)snprintf(endpoint->address + used, sizeof endpoint->address - used,
                       local ? "?db=%u" : "/%u", (unsigned)endpoint->database);
    return 0;
}

bool redlock__endpoints_overlap(const struct redlock__endpoint *a,
                                const struct redlock__endpoint *b)
{
    uint32_t count;
    const struct redlock__host *hosts = listed_hosts(b, &count);

    if (a->sentinels != NULL && b->sentinels != NULL &&
        strcmp(a->sentinels->service, b->sentinels->service) != 0)
        return false;
    for (uint32_t i = 0; i < count; i++)
        if (lists_address(a, hosts[i].name, hosts[i].port))
            return true;
    return lists_address(a, b->host, b->port);
}

void redlock__endpoint_sorted_address(const struct redlock__endpoint *endpoint,
                                      char address[REDLOCK_ADDRESS_LEN])
{
    uint32_t count;
    const struct redlock__host *hosts = listed_hosts(endpoint, &count);
    const char *path = endpoint->address + strcspn(endpoint->address, "/");

    memcpy(address, endpoint->address, REDLOCK_ADDRESS_LEN);
    for (uint32_t i = 0; i < count; i++) {
        bool ipv6 = strchr(hosts[i].name, ':') != NULL;
        char other[REDLOCK_ADDRESS_LEN];
        int len = snprintf(other, sizeof other, "%s%s%s:%u%s", ipv6 ? "[" : "", hosts[i].name,
                           ipv6 ? "]" : "", (unsigned)hosts[i].port, path);

        if (len < REDLOCK_ADDRESS_LEN && strcmp(other, address) < 0)
            memcpy(address, other, (size_t)len + 1);
    }
}

bool redlock__has_password_parameter(const char *uri)
{
    return contains_word(uri, strlen(uri), "password=");
}

/* Return true if the scheme of `uri` has the parameter at `text`, other than a password. */
static bool takes_parameter(const char *uri, const char *text)
{
    if (skip_prefix(&text, "addr="))
        return true; /* Where it does not apply, the parser says why. */
    if (contains_word(uri, strcspn(uri, ":"), "+sentinel"))
        return skip_prefix(&text, "sentinel_user=");
    return skip_prefix(&text, "proxy=") ||
           (skip_prefix(&uri, "unix:") && skip_prefix(&text, "db="));
}

size_t redlock__find_unknown_parameter(const char *uri, const char **name)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_-";
    const char *at = strchr(uri, '@') == NULL ? strchr(uri, '?') : NULL;

    for (; at != NULL; at = strchr(at, '&')) {
        size_t len = strspn(++at, letters);

        if (len > MAX_NAME_LEN || at[len] != '=' ||
            contains_word(uri, (size_t)(at - uri) + len, "pass"))
            return 0;
        *name = at;
        if (!takes_parameter(uri, at))
            return len;
    }
    return 0;
}

/* Wipe a password, and free it and the user name. Either may be NULL. */
static void free_credentials(char *user, char *password)
{
    if (password != NULL)
        redlock__wipe(password, strlen(password));
    free(user);
    free(password);
}

void redlock__endpoint_clear(struct redlock__endpoint *endpoint)
{
    free_credentials(endpoint->user, endpoint->password);
    if (endpoint->sentinels != NULL)
        free_credentials(endpoint->sentinels->user, endpoint->sentinels->password);
    free(endpoint->sentinels);
    free(endpoint->seeds);
    endpoint->seeds = NULL;
    endpoint->seed_count = 0;
    endpoint->user = NULL;
    endpoint->password = NULL;
    endpoint->sentinels = NULL;
}
