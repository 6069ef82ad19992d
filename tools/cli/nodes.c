/*
 * Collects node URIs and the password from arguments, the environment and files. The library
 * validates them.
 *
 * A URI may contain a password, so messages identify it by position and never quote it. Copies are
 * wiped before they are freed, and credentials in argv are overwritten.
 */
#include "cli/nodes.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

static const char blanks[] = " \t\r\n\f\v";
static const char separators[] = " \t\r\n\f\v,";

void nodes_init(struct nodes *nodes)
{
    memset(nodes, 0, sizeof *nodes);
}

/* Zero a buffer. The volatile pointer stops the compiler from removing stores before free(). */
static void wipe(char *text, size_t length)
{
    volatile char *at = text;

    while (length-- > 0)
        *at++ = '\0';
}

void nodes_free_secret(char *text)
{
    if (text)
        wipe(text, strlen(text));
    free(text);
}

void nodes_clear(struct nodes *nodes)
{
    for (size_t i = 0; i < nodes->count; i++)
        nodes_free_secret(nodes->uris[i]);
    nodes_free_secret(nodes->password);
    nodes_init(nodes);
}

static int add_uri(struct nodes *nodes, const char *uri, size_t length,
                   char problem[NODES_PROBLEM_LEN])
{
    char *copy;

    if (nodes->count == REDLOCK_MAX_NODES) {
        snprintf(problem, NODES_PROBLEM_LEN, "more than %d nodes", REDLOCK_MAX_NODES);
        return -1;
    }
    if (length == 0) {
        snprintf(problem, NODES_PROBLEM_LEN, "the URI of node %zu is empty", nodes->count + 1);
        return -1;
    }
    copy = strndup(uri, length);
    if (!copy) {
        snprintf(problem, NODES_PROBLEM_LEN, "out of memory");
        return -1;
    }
    nodes->uris[nodes->count++] = copy;
    return 0;
}

/* Return the length of the first URI in a comma-separated list. A comma is part of a password if an
 * "@" follows before the next scheme. */
static size_t first_uri_length(const char *list)
{
    for (const char *comma = strchr(list, ','); comma; comma = strchr(comma + 1, ',')) {
        const char *at = strchr(comma, '@'), *scheme = strstr(comma, "://");

        if (!at || (scheme && scheme < at))
            return (size_t)(comma - list);
    }
    return strlen(list);
}

static void hide_credentials(char *uri, size_t length)
{
    char *user = strstr(uri, "://"), *at = uri + length;
    char *parameter = memmem(uri, length, "password=", strlen("password="));

    if (parameter != NULL) {
        parameter += strlen("password=");
        memset(parameter, '*', (size_t)(at - parameter));
    }
    while (at > uri && *at != '@')
        at--;
    user = user && user + 3 <= at ? user + 3 : uri;
    memset(user, '*', (size_t)(at - user));
}

/* Return the length of the credentials at the start of `authority`, including the final @. */
static size_t credentials_length(const char *authority)
{
    size_t length = strcspn(authority, "/");

    while (length > 0 && authority[length - 1] != '@')
        length--;
    return length;
}

/* Return true if a URI has a blank outside its credentials and socket path. Those may contain
 * blanks, so a blank cannot separate the URIs of an argument. */
static bool has_stray_blank(const char *uri)
{
    const char *scheme_end = strstr(uri, "://");
    const char *host = scheme_end ? scheme_end + 3 : uri;

    host += credentials_length(host);
    return strspn(uri, blanks) > 0 || (*host != '/' && strpbrk(host, blanks));
}

int nodes_add_argument(struct nodes *nodes, char *argument, char problem[NODES_PROBLEM_LEN])
{
    for (;;) {
        size_t length = first_uri_length(argument);
        int rc = add_uri(nodes, argument, length, problem);

        hide_credentials(argument, length);
        if (rc == 0 && has_stray_blank(nodes->uris[nodes->count - 1])) {
            snprintf(problem, NODES_PROBLEM_LEN,
                     "node %zu contains a space; separate nodes with commas only", nodes->count);
            return -1;
        }
        if (rc != 0 || argument[length] == '\0')
            return rc;
        argument += length + 1;
    }
}

int nodes_add_list(struct nodes *nodes, const char *list, char problem[NODES_PROBLEM_LEN])
{
    list += strspn(list, separators);
    while (*list) {
        size_t length = strcspn(list, separators);

        if (add_uri(nodes, list, length, problem) != 0)
            return -1;
        list += length;
        list += strspn(list, separators);
    }
    return 0;
}

/* Open a file or pipe without waiting for a writer. On failure, return NULL and set `problem`. */
static FILE *open_file(const char *path, char problem[NODES_PROBLEM_LEN])
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOCTTY);
    FILE *file = NULL;
    struct stat status;

    if (fd >= 0 && fstat(fd, &status) == 0 && !S_ISREG(status.st_mode) &&
        !S_ISFIFO(status.st_mode)) {
        snprintf(problem, NODES_PROBLEM_LEN, "%.300s: it is %s", path,
                 S_ISDIR(status.st_mode) ? "a directory, not a file" : "neither a file nor a pipe");
        close(fd);
        return NULL;
    }
    if (fd >= 0 && fcntl(fd, F_SETFL, 0) == 0)
        file = fdopen(fd, "r");
    if (!file) {
        snprintf(problem, NODES_PROBLEM_LEN, "%.300s: %s", path, strerror(errno));
        if (fd >= 0)
            close(fd);
    }
    return file;
}

/* Read a file into a string, which the caller wipes and frees. On failure, return NULL and set
 * `problem`. */
static char *read_file(const char *path, size_t *size, char problem[NODES_PROBLEM_LEN])
{
    FILE *file = open_file(path, problem);
    char *text = NULL;

    if (!file)
        return NULL;
    text = malloc(NODES_MAX_FILE_SIZE + 2);
    if (!text) {
        snprintf(problem, NODES_PROBLEM_LEN, "%.300s: %s", path, strerror(errno));
        goto out;
    }
    setvbuf(file, NULL, _IONBF, 0); /* Keep passwords out of stdio's buffer. */
    *size = fread(text, 1, NODES_MAX_FILE_SIZE + 1, file);
    text[*size] = '\0';
    if (ferror(file) || *size > NODES_MAX_FILE_SIZE || strlen(text) != *size) {
        snprintf(problem, NODES_PROBLEM_LEN, "%.300s: %s", path,
                 ferror(file)                  ? "read error"
                 : *size > NODES_MAX_FILE_SIZE ? "the file is larger than 1 MiB"
                                               : "the file contains a NUL byte");
        wipe(text, *size);
        free(text);
        text = NULL;
    }
out:
    fclose(file);
    return text;
}

/* Skip the UTF-8 byte order mark that some editors add. */
static char *skip_byte_order_mark(char *text)
{
    return strncmp(text, "\xef\xbb\xbf", 3) == 0 ? text + 3 : text;
}

/* Return the URI on a line, "" if there is none, or NULL if there are several. Passwords may
 * contain "#", so it starts a comment only at the beginning of a word. */
static char *extract_uri(char *line)
{
    char *word = line + strspn(line, blanks);
    char *end = word + strcspn(word, blanks);
    char *rest = end + strspn(end, blanks);

    if (*rest && *rest != '#' && *word != '#')
        return NULL;
    *end = '\0';
    if (*word == '#')
        *word = '\0';
    return word;
}

int nodes_add_file(struct nodes *nodes, const char *path, char problem[NODES_PROBLEM_LEN])
{
    char reason[NODES_PROBLEM_LEN] = "more than one URI on the line";
    size_t size = 0, number = 0;
    char *text = read_file(path, &size, problem);
    char *line, *next, *word;
    int rc = text ? 0 : -1;

    for (line = text ? skip_byte_order_mark(text) : NULL; line && rc == 0; line = next) {
        next = strchr(line, '\n');
        if (next)
            *next++ = '\0';
        number++;
        word = extract_uri(line);
        if (!word)
            rc = -1;
        else if (*word)
            rc = add_uri(nodes, word, strlen(word), reason);
        if (rc != 0)
            snprintf(problem, NODES_PROBLEM_LEN, "%.300s, line %zu: %.100s", path, number, reason);
    }
    if (text)
        wipe(text, size);
    free(text);
    return rc;
}

char *nodes_join(const struct nodes *nodes)
{
    size_t size = 1;
    char *list, *end;

    for (size_t i = 0; i < nodes->count; i++)
        size += strlen("%2C") * strlen(nodes->uris[i]) + 1;
    list = end = calloc(1, size);
    for (size_t i = 0; list && i < nodes->count; i++) {
        /* A URI from --node or a file may have a separator in its password or path. */
        for (const char *at = nodes->uris[i]; *at; at++) {
            if (strchr(separators, *at))
                end += snprintf(end, sizeof "%2C", "%%%02X", (unsigned char)*at);
            else
                *end++ = *at;
        }
        *end++ = ' ';
    }
    return list;
}

bool nodes_use_tls(const struct nodes *nodes)
{
    for (size_t i = 0; i < nodes->count; i++)
        if (strstr(nodes->uris[i], "://") != NULL &&
            (strncasecmp(nodes->uris[i], "rediss", strlen("rediss")) == 0 ||
             strncasecmp(nodes->uris[i], "valkeys", strlen("valkeys")) == 0))
            return true;
    return false;
}

bool nodes_uri_has_password(const char *uri)
{
    const char *credentials = strstr(uri, "://") + 3;
    size_t length = credentials_length(credentials);

    /* The library treats a lone colon as no credentials. */
    return length > strlen(":@") && memchr(credentials, ':', length) != NULL;
}

int nodes_set_password(struct nodes *nodes, const char *password, char problem[NODES_PROBLEM_LEN])
{
    char *copy;

    if (strlen(password) > REDLOCK_MAX_PASSWORD_LEN) {
        snprintf(problem, NODES_PROBLEM_LEN, "the password is longer than %d bytes",
                 REDLOCK_MAX_PASSWORD_LEN);
        return -1;
    }
    copy = strdup(password);
    if (!copy) {
        snprintf(problem, NODES_PROBLEM_LEN, "out of memory");
        return -1;
    }
    nodes_free_secret(nodes->password);
    nodes->password = copy;
    return 0;
}

int nodes_read_password(struct nodes *nodes, const char *path, char problem[NODES_PROBLEM_LEN])
{
    size_t size = 0;
    char *text = read_file(path, &size, problem);
    char *line;
    int rc = -1;

    if (!text)
        return -1;
    line = skip_byte_order_mark(text);
    line[strcspn(line, "\r\n")] = '\0';
    if (*line == '\0')
        snprintf(problem, NODES_PROBLEM_LEN, "%.300s: the first line is empty", path);
    else
        rc = nodes_set_password(nodes, line, problem);
    wipe(text, size);
    free(text);
    return rc;
}
