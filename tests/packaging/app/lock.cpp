// Acquires and releases a lock on the nodes in REDLOCK_NODES.
#include <cstdlib>
#include <redlock.hpp>

int main()
{
    using namespace std::chrono_literals;

    redlock::client_options options;
    options.node_timeout_ms = 60000;
    options.connect_timeout_ms = 60000;
    redlock::client client(std::getenv("REDLOCK_NODES"), options);

    const redlock::lock lock = client.acquire("c++", 1h);
    lock.verify();
    const redlock::lock second = client.try_acquire("c++", 1h);
    return second ? EXIT_FAILURE : EXIT_SUCCESS;
}
