/*
 * Collects the node list and the password from arguments, the environment and files. The list is
 * only text here: the library splits and parses it.
 *
 * Messages never quote the list or the name of the password file, because either may contain a
 * password. Copies are wiped before they are freed, and credentials in argv are overwritten.
 */
#include "cli/nodes.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char blanks[] = " \t\r\n\f\v";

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

/* Wipe and free a string that may be NULL. */
static void free_secret(char *text)
{
    if (text)
        wipe(text, strlen(text));
    free(text);
}

void nodes_clear(struct nodes *nodes)
{
    free_secret(nodes->list);
    free_secret(nodes->password);
    free_secret(nodes->sentinel_password);
    nodes_init(nodes);
}

int nodes_add_list(struct nodes *nodes, const char *list, char problem[NODES_PROBLEM_LEN])
{
    const char *earlier = nodes->list != NULL ? nodes->list : "";
    size_t size = strlen(earlier) + strlen(list) + sizeof " ";
    char *joined = malloc(size);

    if (joined == NULL) {
        snprintf(problem, NODES_PROBLEM_LEN, "out of memory");
        return -1;
    }
    stpcpy(stpcpy(stpcpy(joined, earlier), " "), list);
    free_secret(nodes->list);
    nodes->list = joined;
    return 0;
}

int nodes_add_argument(struct nodes *nodes, char *argument, char problem[NODES_PROBLEM_LEN])
{
    int rc;

    /* Ignoring an unset shell variable would change the quorum. */
    if (argument[strspn(argument, blanks)] == '\0') {
        snprintf(problem, NODES_PROBLEM_LEN, "the URI is empty");
        return -1;
    }
    rc = nodes_add_list(nodes, argument, problem);
    if (strpbrk(argument, "@=") != NULL) /* Every way to write a password has one of these. */
        memset(argument, '*', strlen(argument));
    return rc;
}

/* Open a file or pipe without waiting for a writer. On failure, return NULL and set `problem`. */
static FILE *open_file(const char *path, char problem[NODES_PROBLEM_LEN])
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOCTTY);
    FILE *file = NULL;
    struct stat status;

    if (fd >= 0 && fstat(fd, &status) == 0 && !S_ISREG(status.st_mode) &&
        !S_ISFIFO(status.st_mode)) {
        snprintf(problem, NODES_PROBLEM_LEN, "it is %s",
                 S_ISDIR(status.st_mode) ? "a directory, not a file" : "neither a file nor a pipe");
        close(fd);
        return NULL;
    }
    if (fd >= 0 && fcntl(fd, F_SETFL, 0) == 0)
        file = fdopen(fd, "r");
    if (!file) {
        snprintf(problem, NODES_PROBLEM_LEN, "%s", strerror(errno));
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
        snprintf(problem, NODES_PROBLEM_LEN, "%s", strerror(errno));
        goto out;
    }
    setvbuf(file, NULL, _IONBF, 0); /* Keep passwords out of stdio's buffer. */
    *size = fread(text, 1, NODES_MAX_FILE_SIZE + 1, file);
    text[*size] = '\0';
    if (ferror(file) || *size > NODES_MAX_FILE_SIZE || strlen(text) != *size) {
        snprintf(problem, NODES_PROBLEM_LEN, "%s",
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

int nodes_add_file(struct nodes *nodes, const char *path, char problem[NODES_PROBLEM_LEN])
{
    size_t size = 0;
    char *text = read_file(path, &size, problem);
    char *list;
    int rc = 0;

    if (text == NULL)
        return -1;
    list = skip_byte_order_mark(text);
    /* A password may contain "#", so it starts a comment only at the beginning of a word. */
    for (char *at = list; *at != '\0'; at++)
        if (*at == '#' && (at == list || strchr(blanks, at[-1]) != NULL))
            memset(at, ' ', strcspn(at, "\n"));
    if (list[strspn(list, blanks)] != '\0')
        rc = nodes_add_list(nodes, list, problem);
    wipe(text, size);
    free(text);
    return rc;
}

int nodes_set_password(char **field, const char *password, char problem[NODES_PROBLEM_LEN])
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
    free_secret(*field);
    *field = copy;
    return 0;
}

int nodes_read_password(char **field, const char *path, char problem[NODES_PROBLEM_LEN])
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
        snprintf(problem, NODES_PROBLEM_LEN, "the first line is empty");
    else
        rc = nodes_set_password(field, line, problem);
    wipe(text, size);
    free(text);
    return rc;
}
