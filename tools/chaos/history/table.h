/* Growable arrays for the analysis. A failed allocation aborts, since the history is on disk. */
#ifndef CHAOS_HISTORY_TABLE_H
#define CHAOS_HISTORY_TABLE_H

#include <stdio.h>
#include <stdlib.h>

/* A zeroed table is empty. Release it with free(table.rows). */
#define TABLE(type)                                                                                \
    struct {                                                                                       \
        type *rows;                                                                                \
        size_t count, capacity;                                                                    \
    }

/* Append an uninitialized row and return its address. Invalidates pointers to other rows. */
#define TABLE_ADD(table)                                                                           \
    ((table).rows =                                                                                \
         table_grow((table).rows, (table).count, &(table).capacity, sizeof *(table).rows),         \
     &(table).rows[(table).count++])

#define TABLE_SORT(table, compare)                                                                 \
    ((table).count > 1 ? qsort((table).rows, (table).count, sizeof *(table).rows, compare)         \
                       : (void)0)

/* Loop over a table, declaring `row` as a pointer to each of its rows. */
#define TABLE_FOREACH(row, table)                                                                  \
    for (__typeof__(*(table).rows) *row = (table).rows;                                            \
         (row) != NULL && (row) < (table).rows + (table).count; (row)++)

static inline void *require_memory(void *memory)
{
    if (memory == NULL) {
        (void)fputs("redlock-chaos: out of memory while analyzing the history\n", stderr);
        abort();
    }
    return memory;
}

/* Return a zeroed array, which the caller frees. `count` may be 0. */
static inline void *allocate_array(size_t count, size_t size)
{
    return require_memory(calloc(count > 0 ? count : 1, size));
}

static inline void *table_grow(void *rows, size_t count, size_t *capacity, size_t size)
{
    if (count < *capacity)
        return rows;
    *capacity = count > 0 ? 2 * count : 16;
    return require_memory(reallocarray(rows, *capacity, size));
}

#endif
