/* Each worker stores the time in shared memory every few milliseconds as a heartbeat. */
#include "worker.h"

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "driver.h"
#include "support.h"

#define BEAT_NS 5000000

static char program[512];
static char board_path[64];
static struct worker *self;

/* ---- the worker ----------------------------------------------------------- */

static struct worker_board *map_board(const char *path)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    void *memory =
        fd < 0 ? MAP_FAILED
               : mmap(NULL, sizeof(struct worker_board), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

    close(fd);
    return memory == MAP_FAILED ? NULL : memory;
}

/* Record the signal and die of it. */
static void on_signal(int number)
{
    self->signal = number;
    signal(number, SIG_DFL);
    raise(number);
}

static void count_term(int number)
{
    (void)number;
    self->terms++;
}

static void record_signal(int number)
{
    self->received[number]++;
}

static void record_signals(void)
{
    static const int numbers[] = {SIGTERM, SIGINT,   SIGHUP,  SIGQUIT, SIGUSR1,
                                  SIGUSR2, SIGWINCH, SIGTSTP, SIGCONT};
    struct sigaction action = {.sa_handler = record_signal};

    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        sigaction(numbers[i], &action, NULL);
}

static void set_signals(int ignore)
{
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP, SIGQUIT};

    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        signal(numbers[i], ignore ? SIG_IGN : on_signal);
}

/* Fork the chain of workers. In each process, return that worker's flags. */
static const char *fork_chain(struct worker_board *board, char **flags)
{
    for (int slot = 0; slot < WORKER_MAX; slot++, flags++) {
        self = &board->workers[slot];
        if (TEST_ON_LINUX && strchr(*flags, 'g'))
            setpgid(0, 0);
        if (TEST_ON_LINUX && strchr(*flags, 'd'))
            setsid();
        set_signals(strchr(*flags, 's') != NULL);
        if (strchr(*flags, 'r'))
            record_signals();
        if (strchr(*flags, 'c'))
            signal(SIGTERM, count_term);
        if (!flags[1] || fork() != 0)
            break;
    }
    return *flags;
}

static _Noreturn void *beat_until_stopped(void *context)
{
    const struct worker_board *board = context;

    while (board->stop == 0) {
        nanosleep(&(struct timespec){.tv_nsec = BEAT_NS}, NULL);
        self->beat = clock_now_ns();
    }
    _exit(board->stop - 1);
}

static int run_worker(struct worker_board *board, char **flags)
{
    const char *own_flags = fork_chain(board, flags);

    self->beat = clock_now_ns();
    self->pid = getpid();
    if (strchr(own_flags, 'o')) {
        for (int later = 1; flags[self - board->workers + later] != NULL; later++)
            while (self[later].pid == 0)
                clock_sleep_ns(CLOCK_NS_PER_MS);
        return 0;
    }
    if (strchr(own_flags, 't')) {
        pthread_t thread;

        if (pthread_create(&thread, NULL, beat_until_stopped, board) != 0)
            return 97;
        pthread_exit(NULL);
    }
    beat_until_stopped(board);
}

/* ---- the test ------------------------------------------------------------- */

int worker_main(int argc, char **argv, const char *cli_path, Suite *(*suite)(void))
{
    if (argc > 3 && strcmp(argv[1], "--worker") == 0) {
        struct worker_board *board = map_board(argv[2]);

        _exit(board ? run_worker(board, argv + 3) : 98);
    }
    if (readlink("/proc/self/exe", program, sizeof program - 1) < 0)
        return EXIT_FAILURE;
    driver_use(cli_path);
    return test_run_suite(suite());
}

struct worker_board *worker_board_new(void)
{
    struct worker_board *board;

    driver_file("", board_path);
    ck_assert_int_eq(truncate(board_path, sizeof *board), 0);
    board = map_board(board_path);
    ck_assert_ptr_nonnull(board);
    return board;
}

void worker_board_free(struct worker_board *board)
{
    unlink(board_path);
    munmap(board, sizeof *board);
}

const char *worker_board_path(void)
{
    return board_path;
}

const char *worker_program(void)
{
    return program;
}

void worker_wait(const struct worker_board *board, int count)
{
    for (int i = 0; i < count; i++)
        WAIT_UNTIL(board->workers[i].pid != 0);
}

int64_t worker_last_beat(const struct worker_board *board)
{
    int64_t last = 0;

    for (int i = 0; i < WORKER_MAX; i++)
        if (board->workers[i].beat > last)
            last = board->workers[i].beat;
    return last;
}

void worker_wait_dead(const struct worker_board *board)
{
    for (int i = 0; i < WORKER_MAX; i++)
        if (board->workers[i].pid != 0)
            WAIT_UNTIL(!driver_is_alive(board->workers[i].pid));
}
