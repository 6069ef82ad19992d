/* Press Tab in interactive shells that have loaded the completion scripts. */
#include <check.h>
#include <signal.h>
#include <stdlib.h>

#include "common/subprocess.h"
#include "driver.h"
#include "support.h"

#define PROMPT "ready> "
#define CTRL_A "\x01"
#define SET_UP "redlock() { \"$CLI\" \"$@\"; }; unset HISTFILE; HOME=$CLI_DIRECTORY; "

static const struct {
    const char *typed, *completed;
} cases[] = {
    {"redlock li", "[list]"},
    {"~/redlock doc", "[doctor]"},
    {"redlock run --min-", "[--min-hold"},
    {"redlock release --f", "[--force]"},
    {"redlock acquire k --f", "[--fence]"},
    {"redlock run --confl", "[--conflict-exit-code"},
    {"redlock show --nodes-file /dev/nul", "[/dev/null]"},
    {"redlock show --cacert=/dev/zer", "[--cacert=/dev/zero]"},
    {"redlock run --ttl /dev/ful", "[/dev/ful]"},
    {"redlock run k -- mkfif", "[mkfifo]"},
};

static void check_shell(const char *const *shell, const char *set_up)
{
    static struct driver driver;

    setenv("TERM", "dumb", 1);
    setenv("INPUTRC", "/dev/null", 1);
    setenv("PS1", PROMPT, 1);
    setenv("CLI", REDLOCK_CLI_PATH, 1);
    setenv("CLI_DIRECTORY", CLI_DIRECTORY, 1);
    setenv("SCRIPTS", COMPLETION_DIRECTORY, 1);
    driver_start_program(&driver, shell, 1);
    driver_expect(&driver, PROMPT);
    driver_type(&driver, set_up);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        driver_type(&driver, cases[i].typed);
        /* Print the completed words instead of running them. */
        driver_type(&driver, "\t" CTRL_A "printf '[%s]' \n");
        driver_expect(&driver, cases[i].completed);
    }
    kill(driver.pid, SIGKILL);
    driver_wait(&driver);
}

START_TEST(test_bash)
{
    check_shell(ARGS("bash", "--norc", "-i"), SET_UP ". \"$SCRIPTS/redlock.bash\"\n");
}
END_TEST

START_TEST(test_zsh)
{
    char path[4096];

    REQUIRE_TIER(TEST_TIER_CI);
    if (subprocess_find("zsh", path, sizeof path) != 0)
        SKIP("zsh is not installed");
    check_shell(ARGS(path, "-fi"),
                SET_UP "bindkey -e; fpath=($SCRIPTS $fpath); autoload compinit; compinit -uD\n");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli completion");
    TCase *tests = test_add_case(suite, "completion", NULL, NULL);

    tcase_add_test(tests, test_bash);
    tcase_add_test(tests, test_zsh);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
