/* A fixture in which the test is both the client and the server of one link. Reads time out after
 * ten seconds. */
#ifndef PROXY_DRIVER_H
#define PROXY_DRIVER_H

#include <arpa/inet.h>
#include <check.h>
#include <dirent.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "servers.h"
#include "support.h"
#include "testkit/proxy/proxy.h"

#define MS INT64_C(1000000)
#define SET_A "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n"
#define SET_B "*3\r\n$3\r\nset\r\n$1\r\nb\r\n$1\r\n1\r\n"
#define GET_A "*2\r\n$3\r\nGET\r\n$1\r\na\r\n"
#define PING "*1\r\n$4\r\nPING\r\n"

static struct proxy *proxy;
static struct link *link_;
static int listening, client, server; /* client and server belong to the latest connection */

static int configure_socket(int fd)
{
    struct timeval timeout = {.tv_sec = 10};
    int one = 1;

    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout), 0);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    return fd;
}

/* Listen on a free port and store it. */
static int listen_anywhere(int *port)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t len = sizeof address;
    int fd = configure_socket(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof address), 0);
    ck_assert_int_eq(listen(fd, 64), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    *port = ntohs(address.sin_port);
    return fd;
}

/* Return a connected socket, or -1 with errno set. */
static int try_connect(int port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((in_port_t)port)};
    int fd = configure_socket(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
        return fd;
    (void)close(fd);
    return -1;
}

static void open_client(void)
{
    client = try_connect(link_port(link_));
    ck_assert_int_ge(client, 0);
}

static void open_pair(void)
{
    open_client();
    server = configure_socket(accept4(listening, NULL, NULL, SOCK_CLOEXEC));
}

static void setup(void)
{
    int port;

    listening = listen_anywhere(&port);
    proxy = proxy_start(1, NULL, NULL);
    ck_assert_ptr_nonnull(proxy);
    link_ = proxy_link(proxy, "a to 1", port);
    ck_assert_ptr_nonnull(link_);
    open_pair();
}

static inline void close_socket(int *fd)
{
    if (*fd >= 0)
        (void)close(*fd);
    *fd = -1;
}

static inline void reset_socket(int *fd)
{
    struct linger linger = {.l_onoff = 1, .l_linger = 0};

    (void)setsockopt(*fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
    close_socket(fd);
}

static void teardown(void)
{
    close_socket(&client);
    close_socket(&server);
    close_socket(&listening);
    proxy_stop(proxy);
}

static inline void send_text(int fd, const char *text)
{
    ck_assert_int_eq(send(fd, text, strlen(text), MSG_NOSIGNAL), (ssize_t)strlen(text));
}

/* Send each byte in its own segment. */
static inline void send_bytewise(int fd, const char *text)
{
    for (; *text != '\0'; text++)
        ck_assert_int_eq(send(fd, text, 1, MSG_NOSIGNAL), 1);
}

/* Assert that `text` arrives next. */
static inline void expect_text(int fd, const char *text)
{
    size_t len = strlen(text);
    char *received = calloc(1, len + 1);

    ck_assert_ptr_nonnull(received);
    for (size_t got = 0; got < len;) {
        ssize_t n = recv(fd, received + got, len - got, 0);
        ck_assert_msg(n > 0, "\"%s\" and then %s, not \"%s\"", received,
                      n == 0 ? "the end" : strerror(errno), text);
        got += (size_t)n;
    }
    ck_assert_str_eq(received, text);
    free(received);
}

/* Assert that no data is pending. First use link_count() to wait until the proxy has handled it. */
static inline void expect_no_data(int fd)
{
    char byte;

    ck_assert_int_eq(recv(fd, &byte, 1, MSG_DONTWAIT), -1);
    ck_assert_int_eq(errno, EAGAIN);
}

static inline void expect_eof(int fd)
{
    char byte;

    ck_assert_int_eq(recv(fd, &byte, 1, 0), 0);
}

static inline void expect_reset(int fd)
{
    char byte;

    ck_assert_int_eq(recv(fd, &byte, 1, 0), -1);
    ck_assert_int_eq(errno, ECONNRESET);
}

static inline void assert_forwarding(void)
{
    send_text(client, PING);
    expect_text(server, PING);
    send_text(server, "+PONG\r\n");
    expect_text(client, "+PONG\r\n");
}

static inline int count_descriptors(void)
{
    DIR *directory = opendir("/proc/self/fd");
    int n = 0;

    ck_assert_ptr_nonnull(directory);
    while (readdir(directory) != NULL)
        n++;
    (void)closedir(directory);
    return n;
}

#endif
