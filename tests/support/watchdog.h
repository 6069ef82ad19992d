/*
 * A timeout for tests that run with CK_FORK=no, where Check enforces none.
 */
#ifndef TESTS_WATCHDOG_H
#define TESTS_WATCHDOG_H

/* Aborts the program once `timeout_s` seconds pass without a restart. 0 means no timeout. */
void watchdog_start(double timeout_s);

/* Restarts the timeout for a test. `function` must be a static string. */
void watchdog_restart(const char *function, int iteration);

/* Ends the watchdog, if it is running. */
void watchdog_stop(void);

#endif
