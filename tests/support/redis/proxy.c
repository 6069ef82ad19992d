#include "proxy.h"

#include <stdio.h>
#include <stdlib.h>

#include "servers.h"
#include "testkit/proxy/proxy.h"

/* The context of a proxy with a single link. */
struct fixture {
    struct link *link;
    char uri[64];
};

static const enum direction directions[] = {[PROXY_REQUESTS] = REQUESTS, [PROXY_REPLIES] = REPLIES};
static const enum flow flows[] = {
    [PROXY_PASS] = FLOW_PASS, [PROXY_HOLD] = FLOW_HOLD, [PROXY_SWALLOW] = FLOW_DROP};

static struct link *get_link(const struct proxy *proxy)
{
    return ((struct fixture *)proxy_context(proxy))->link;
}

struct proxy *proxy_new(int port)
{
    struct fixture *fixture = calloc(1, sizeof *fixture);
    struct proxy *proxy = proxy_start(0, NULL, fixture);

    ck_assert(fixture != NULL && proxy != NULL);
    fixture->link = proxy_link(proxy, "test", port);
    ck_assert_ptr_nonnull(fixture->link);
    (void)snprintf(fixture->uri, sizeof fixture->uri, "redis://127.0.0.1:%d",
                   link_port(fixture->link));
    return proxy;
}

void proxy_free(struct proxy *proxy)
{
    if (proxy != NULL)
        free(proxy_context(proxy));
    proxy_stop(proxy);
}

const char *proxy_uri(const struct proxy *proxy)
{
    return ((struct fixture *)proxy_context(proxy))->uri;
}

void proxy_set(struct proxy *proxy, enum proxy_way way, enum proxy_mode mode)
{
    link_flow(get_link(proxy), directions[way], flows[mode]);
}

void proxy_set_at(struct proxy *proxy, const char *command, long k, enum proxy_way way,
                  enum proxy_mode mode)
{
    link_flow_at(get_link(proxy), command, k, directions[way], flows[mode]);
}

void proxy_delay(struct proxy *proxy, int ms)
{
    link_delay(get_link(proxy), REPLIES, (struct delay){.base_ns = ms * INT64_C(1000000)});
}

void proxy_cut(struct proxy *proxy)
{
    link_disconnect_clients(get_link(proxy));
}

void proxy_refuse(struct proxy *proxy, int refuse)
{
    link_refuse(get_link(proxy), refuse != 0);
}

void proxy_redirect(struct proxy *proxy, int port)
{
    link_redirect(get_link(proxy), port);
}

long proxy_count(struct proxy *proxy, const char *command)
{
    return (long)link_commands(get_link(proxy), command);
}

void proxy_await_command(struct proxy *proxy, const char *command, long k)
{
    AWAIT(proxy_count(proxy, command) >= k);
}

void proxy_await_held(struct proxy *proxy, enum proxy_way way, size_t n)
{
    AWAIT(link_count(get_link(proxy)).queued[directions[way]] >= n);
}
