/*
 * The functions of the C++ guide, docs/cpp.md. The first argument selects one of them, and each
 * line of standard input is a job.
 */
#include <atomic>
#include <cstdlib>
#include <iostream>
#include <map>
#include <redlock.hpp>
#include <thread>

using namespace std::chrono_literals;

/* This stands in for real work. It lasts until Enter is pressed. */
static void write_report()
{
    std::cout << "Working. Press Enter to finish." << std::endl;
    std::cin.get();
}

static void report_unless_busy(redlock::client &client)
{
    if (auto lock = client.try_acquire("report", 10s, redlock::lock_options().renew()))
        write_report(); // the lock is released when the `if` ends
    else
        std::cout << "Another process is writing the report.\n";
}

static void process_jobs(redlock::client &client)
{
    redlock::mutex queue(client, "queue", 10s, redlock::lock_options().min_validity(2s));

    for (std::string job; std::getline(std::cin, job);) {
        std::unique_lock guard(queue, 1min);

        if (!guard) {
            std::cout << "Skipped " << job << std::endl;
            continue;
        }
        queue.current().throw_if_lost();
        std::cout << "Processed " << job << std::endl;
    }
}

static void rebuild_index(redlock::client &client)
{
    std::atomic<bool> stop = false; // declared before the lock, so that it outlives the callback
    auto options = redlock::lock_options().wait(redlock::wait_forever).renew().min_validity(2s);

    options.on_lost([&stop](const redlock::error &cause) {
        std::cout << "Stopping: " << cause.what() << std::endl;
        stop = true;
    });
    auto lock = client.acquire("index", 10s, options);

    std::cout << "Rebuilding." << std::endl;
    for (int step = 0; step < 600 && !stop; step++) // long work that knows nothing about locks
        std::this_thread::sleep_for(100ms);
    lock.throw_if_lost();
    std::cout << "Published." << std::endl;
}

static void report_or_explain(redlock::client &client)
{
    try {
        auto lock = client.acquire("report", 10s, redlock::lock_options().wait(3s).renew());

        write_report();
        lock.release();
    } catch (const redlock::error &error) {
        if (error.cause() == REDLOCK_BUSY)
            std::cout << "Still busy. Try again later.\n";
        else if (error.code() == REDLOCK_LOST || error.code() == REDLOCK_EXPIRED)
            std::cout << "The lock ended early. Check the report.\n";
        else
            throw; // an outage, or something that needs repair
    }
}

static void export_report(redlock::client &client)
{
    auto options = redlock::lock_options().permits(2).wait(1min).renew();
    auto permit = client.acquire("export", 10s, options);

    write_report(); // at most two processes are here at once
}

int main(int argc, char **argv)
{
    const std::map<std::string, void (*)(redlock::client &)> commands = {
        {"scope", report_unless_busy}, {"mutex", process_jobs},      {"loss", rebuild_index},
        {"errors", report_or_explain}, {"semaphore", export_report},
    };
    const char *nodes = std::getenv("REDLOCK_NODES");

    if (argc != 2 || commands.count(argv[1]) == 0) {
        std::cerr << "usage: jobs scope|mutex|loss|errors|semaphore\n";
        return EXIT_FAILURE;
    }
    try {
        redlock::client client(nodes ? nodes : "redis://127.0.0.1:6379");

        commands.at(argv[1])(client);
    } catch (const redlock::error &error) {
        std::cerr << error.what() << '\n';
        return EXIT_FAILURE;
    }
}
