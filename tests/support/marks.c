/*
 * Check writes down where a test is after each assertion that held, for the case that it crashes
 * next: a system call, which in a loop takes more time than what is tested. Where a line comes
 * again and again one in 256 is enough. Linked into every test (--wrap).
 */
enum {
    LINES = 1024,
    ALWAYS = 16, /* so often, of those that have the same place in the table */
    SELDOM = 256
};

void __real__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line);

void __wrap__mark_point(const char *file, int line)
{
    static _Thread_local unsigned held[LINES];
    unsigned times = held[(unsigned)line % LINES]++;

    if (times < ALWAYS || times % SELDOM == 0)
        __real__mark_point(file, line);
}
