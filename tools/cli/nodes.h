/* The node URIs and their common passwords. */
#ifndef CLI_NODES_H
#define CLI_NODES_H

#include <stddef.h>

#include "redlock.h"

#define NODES_MAX_FILE_SIZE (1024 * 1024)
#define NODES_PROBLEM_LEN 512

/* Owns its strings, which may hold passwords: nodes_clear() wipes them. */
struct nodes {
    char *list;              /* for redlock_client_new(), or NULL */
    char *password;          /* NULL: none */
    char *sentinel_password; /* NULL: none */
};

void nodes_init(struct nodes *nodes);
void nodes_clear(struct nodes *nodes);

/* Add the URIs of an argument, and overwrite it if it may have credentials, to hide them from
 * ps(1). Return 0, or -1 and set `problem`. */
int nodes_add_argument(struct nodes *nodes, char *argument, char problem[NODES_PROBLEM_LEN]);

/* Add the URIs in a file or pipe, without its comments. Return 0, or -1 and set `problem`. */
int nodes_add_file(struct nodes *nodes, const char *path, char problem[NODES_PROBLEM_LEN]);

/* Add URIs separated by whitespace or commas. Return 0, or -1 and set `problem`. */
int nodes_add_list(struct nodes *nodes, const char *list, char problem[NODES_PROBLEM_LEN]);

/* Replace *field, a password of struct nodes. Return 0, or -1 and set `problem`. */
int nodes_set_password(char **field, const char *password, char problem[NODES_PROBLEM_LEN]);

/* Do the same with the first line of a file. */
int nodes_read_password(char **field, const char *path, char problem[NODES_PROBLEM_LEN]);

#endif
