/*
 * Runs a fuzz target on the files named on the command line, so that a corpus can serve as an
 * ordinary test without libFuzzer.
 */
#include <sys/stat.h>

#include "fuzz.h"

static void replay_file(const char *path)
{
    FILE *file = fopen(path, "rb");
    struct stat status;

    FUZZ_CHECK(file != NULL && fstat(fileno(file), &status) == 0);

    /* The buffer has the exact size, so that AddressSanitizer reports a read past its end. */
    size_t size = (size_t)status.st_size;
    uint8_t *data = malloc(size);

    FUZZ_CHECK(data != NULL && fread(data, 1, size, file) == size);
    (void)fclose(file);
    (void)LLVMFuzzerTestOneInput(data, size);
    free(data);
}

int main(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        (void)fprintf(stderr, "%s\n", argv[i]);
        replay_file(argv[i]);
    }
    FUZZ_CHECK(fuzz_reached_goal);
    return 0;
}
