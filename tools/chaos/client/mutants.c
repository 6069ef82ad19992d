#include "chaos/client/mutants.h"

#include <string.h>

static const char *const names[MUTANT_COUNT] = {
    [MUTANT_MINORITY_QUORUM] = "minority-quorum",
    [MUTANT_IGNORE_EVICTION] = "ignore-eviction",
    [MUTANT_SKIP_FENCE_COMMIT] = "skip-fence-commit",
    [MUTANT_UNCHECKED_FENCE_COMMIT] = "unchecked-fence-commit",
    [MUTANT_IGNORE_SUSPEND] = "ignore-suspend",
    [MUTANT_COUNT_DUPLICATES] = "count-duplicates",
    [MUTANT_NO_CONNECTION_RESET] = "no-connection-reset",
};

enum mutant mutant_find(const char *name)
{
    for (int i = MUTANT_NONE + 1; name != NULL && i < MUTANT_COUNT; i++)
        if (strcmp(name, names[i]) == 0)
            return (enum mutant)i;
    return MUTANT_NONE;
}
