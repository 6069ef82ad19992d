/* A minimal program that uses the installed library. */
#include <redlock.h>
#include <stdio.h>
#include <string.h>

int main(void)
{
    char version[32];

    snprintf(version, sizeof version, "%d.%d.%d", REDLOCK_VERSION_MAJOR, REDLOCK_VERSION_MINOR,
             REDLOCK_VERSION_PATCH);
    puts(redlock_version());
    return strcmp(version, redlock_version()) != 0;
}
