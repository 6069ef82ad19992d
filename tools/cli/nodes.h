/* The node URIs and their common password. */
#ifndef CLI_NODES_H
#define CLI_NODES_H

#include <stdbool.h>
#include <stddef.h>

#include "redlock.h"

#define NODES_MAX_FILE_SIZE (1024 * 1024)
#define NODES_PROBLEM_LEN 512

/* Owns its strings, which may hold passwords: nodes_clear() wipes them. */
struct nodes {
    char *uris[REDLOCK_MAX_NODES];
    size_t count;
    char *password; /* NULL: none */
};

void nodes_init(struct nodes *nodes);
void nodes_clear(struct nodes *nodes);

/* Add the comma-separated URIs of an argument, and overwrite their credentials to hide them from
 * ps(1). Return 0, or -1 and set `problem`. */
int nodes_add_argument(struct nodes *nodes, char *argument, char problem[NODES_PROBLEM_LEN]);

/* Add one URI per line of a file or pipe. Return 0, or -1 and set `problem`. */
int nodes_add_file(struct nodes *nodes, const char *path, char problem[NODES_PROBLEM_LEN]);

/* Add URIs separated by whitespace or commas. Return 0, or -1 and set `problem`. */
int nodes_add_list(struct nodes *nodes, const char *list, char problem[NODES_PROBLEM_LEN]);

int nodes_set_password(struct nodes *nodes, const char *password, char problem[NODES_PROBLEM_LEN]);

/* Return the URIs as one list for redlock_client_new(), or NULL if out of memory. The caller passes
 * it to nodes_free_secret(). */
char *nodes_join(const struct nodes *nodes);

/* Wipe and free a string that may be NULL. */
void nodes_free_secret(char *text);

/* Return true if any URI selects TLS. */
bool nodes_use_tls(const struct nodes *nodes);

/* Return true if a valid URI has its own password, which overrides the common one. */
bool nodes_uri_has_password(const char *uri);

/* Set the password to the first line of a file. Return 0, or -1 and set `problem`. */
int nodes_read_password(struct nodes *nodes, const char *path, char problem[NODES_PROBLEM_LEN]);

#endif
