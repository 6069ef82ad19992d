/* Tests of the process and INFO helpers in tools/common. */
#include <check.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/info.h"
#include "common/proc.h"
#include "common/subprocess.h"
#include "support.h"

START_TEST(test_child_receives_environment_and_descriptors)
{
    char output[64] = "";
    int fds[2];
    pid_t pid;

    ck_assert_int_eq(setenv("A", "old", 1) | setenv("B", "old", 1) | setenv("BB", "kept", 1), 0);
    ck_assert_int_eq(pipe2(fds, O_CLOEXEC), 0);
    pid = subprocess_spawn(&(struct subprocess_options){
        .argv = SUBPROCESS_ARGS("sh", "-c", "echo $A ${B-unset} $BB >&6"),
        .env = SUBPROCESS_ARGS("A=new", "B"),
        .extra_fds = {fds[0], fds[0], fds[0], fds[1]},
    });
    (void)close(fds[1]);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
    ck_assert_int_gt(read(fds[0], output, sizeof output - 1), 0);
    ck_assert_str_eq(output, "new unset kept\n");
    (void)close(fds[0]);
}
END_TEST

START_TEST(test_failures_are_described)
{
    struct subprocess child;

    ck_assert_int_eq(subprocess_run(&child, 60000, SUBPROCESS_ARGS("sh", "-c", "echo x; exit 3")),
                     -1);
    ck_assert_str_eq(child.output, "x\n");
    ck_assert_str_eq(child.errors, "sh exited with status 3");
    ck_assert_int_eq(subprocess_run(&child, 60000, SUBPROCESS_ARGS("sh", "-c", "kill -9 $$")), -1);
    ck_assert_str_eq(child.errors, "sh was killed by signal 9");
    ck_assert_int_eq(subprocess_run(&child, 60000, SUBPROCESS_ARGS("no-such-program")), -1);
    ck_assert_str_eq(child.errors, "cannot run no-such-program: No such file or directory");
    ck_assert_int_eq(subprocess_run(&child, 1, SUBPROCESS_ARGS("sleep", "600")), -1);
    ck_assert_str_eq(child.errors, "sleep timed out after 1 ms");
    ck_assert_int_eq(waitpid(-1, NULL, WNOHANG), -1);
}
END_TEST

START_TEST(test_process_name_cannot_shift_the_status_fields)
{
    struct proc_stat status;

    ck_assert_int_eq(prctl(PR_SET_NAME, "a) Z 1\n(b"), 0);
    ck_assert_int_eq(proc_read_stat(getpid(), &status), 0);
    ck_assert_int_eq(status.parent, getppid());
    ck_assert_int_eq(status.group, getpgrp());
    ck_assert(proc_is_alive(getpid(), status.start_ticks));
    ck_assert(!proc_is_alive(getpid(), status.start_ticks + 1));
}
END_TEST

START_TEST(test_info_matches_whole_field_names)
{
    const char *info = "tcp_port:1\r\nport_range:2\r\n\r\nport:3\r\n";

    ck_assert_int_eq(info_get_number(info, "tcp_port"), 1);
    ck_assert_int_eq(info_get_number(info, "port"), 3);
    ck_assert_int_eq(info_get_number(info, "range"), -1);
    ck_assert_int_eq(info_get_number(NULL, "port"), -1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("common");
    TCase *tcase = test_add_case(suite, "common", NULL, NULL);

    tcase_add_test(tcase, test_child_receives_environment_and_descriptors);
    tcase_add_test(tcase, test_failures_are_described);
    tcase_add_test(tcase, test_process_name_cannot_shift_the_status_fields);
    tcase_add_test(tcase, test_info_matches_whole_field_names);
    return test_run_suite(suite);
}
