/*
 * Makes assertions in loops cheap. After each passing assertion, Check records its location with
 * a system call, for use in crash reports. Every test is linked with this wrapper (--wrap),
 * which records only one in 256 passes of a frequently executed line.
 */
enum {
    LINES = 1024,
    UNSAMPLED_PASSES = 16, /* passes of a line that are recorded before sampling starts */
    SAMPLE_INTERVAL = 256
};

void __real__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line);

void __wrap__mark_point(const char *file, int line)
{
    static _Thread_local unsigned passes[LINES];
    unsigned times = passes[(unsigned)line % LINES]++;

    if (times < UNSAMPLED_PASSES || times % SAMPLE_INTERVAL == 0)
        __real__mark_point(file, line);
}
