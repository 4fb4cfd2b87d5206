/* Who the real kernel says is behind a connection. The tests with other users need root. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>
#include <sys/fsuid.h>
#include <unistd.h>

#include "io/ident.h"
#include "io/os.h"
#include "io/route.h"
#include "io/tcp_owner.h"
#include "io/wait.h"

enum { OTHER_UID = 1999999 }; /* no account has it, so it is in no group */

struct pair {
    int client, server;
    struct loop_addr from, to;
};

static struct loop *loop;

static struct loop_addr name_of(int fd)
{
    struct sockaddr_in6 name = {0};
    socklen_t len = sizeof(name);
    struct loop_addr a;

    assert_int_equal(getsockname(fd, (struct sockaddr *)&name, &len), 0);
    os_addr(&name, &a);
    return a;
}

static int socket_of(uid_t uid, int family)
{
    setfsuid(uid);
    const int fd = socket(family, SOCK_STREAM, 0);
    setfsuid(geteuid());
    return fd;
}

static int listen_at(const struct loop_addr *a)
{
    struct sockaddr_in6 name;
    const socklen_t len = os_sockaddr(a, &name);
    const int fd = socket(name.sin6_family, SOCK_STREAM, 0);

    if (bind(fd, (struct sockaddr *)&name, len) != 0) {
        close(fd);
        skip(); /* this machine has no IPv6 */
    }
    assert_int_equal(listen(fd, 1), 0);
    return fd;
}

/* A client of the family AF_INET6 reaches an IPv4 server by a mapped address. */
static struct pair connect_pair(uid_t uid, int family, const char *server, const char *device)
{
    struct pair p;
    struct sockaddr_in6 name;

    assert_true(loop_addr_parse(server, &p.to));
    const int listener = listen_at(&p.to);
    p.to = name_of(listener);
    socklen_t len = os_sockaddr(&p.to, &name);
    if (family == AF_INET6) {
        name = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons(p.to.port)};
        memcpy(&name.sin6_addr, p.to.ip, sizeof(p.to.ip));
        len = sizeof(name);
    }
    p.client = socket_of(uid, family);
    if (device != NULL)
        assert_int_equal(
            setsockopt(p.client, SOL_SOCKET, SO_BINDTODEVICE, device, (socklen_t)strlen(device)),
            0);
    assert_int_equal(connect(p.client, (struct sockaddr *)&name, len), 0);
    p.server = accept(listener, NULL, NULL);
    p.from = name_of(p.client);
    close(listener);
    return p;
}

static void assert_ident(const struct pair *p, enum ident_kind kind, uint32_t uid)
{
    struct ident_lookup q;

    ident_start_tcp(&q, loop, &p->from, &p->to);
    while (!ident_poll(&q))
        sleep_ms(IDENT_POLL_MS);
    assert_int_equal(q.result.kind, kind);
    assert_int_equal(q.result.uid, uid);
}

static void check_user(uid_t uid, enum ident_kind kind, int family, const char *server)
{
    const struct pair p = connect_pair(uid, family, server, NULL);
    uint32_t found = IDENT_NO_UID, searched = IDENT_NO_UID;

    assert_true(tcp_owner_search(&p.from, &p.to, &searched));
    assert_int_equal(searched, uid);
    assert_true(tcp_owner_find(&p.from, &p.to, &found));
    assert_int_equal(found, uid);
    assert_ident(&p, kind, uid);
    close(p.client);
    close(p.server);
}

static void check_every_kind_of_address(uid_t uid, enum ident_kind kind)
{
    check_user(uid, kind, AF_INET, "127.0.0.1:0");
    check_user(uid, kind, AF_INET, "127.0.0.2:0");
    check_user(uid, kind, AF_INET6, "[::1]:0");
    check_user(uid, kind, AF_INET6, "127.0.0.1:0");
}

static void our_own_user_is_the_host(void **state)
{
    (void)state;
    check_every_kind_of_address(geteuid(), IDENT_HOST);
}

static void another_user_is_unprivileged(void **state)
{
    (void)state;
    if (geteuid() != 0)
        skip();
    check_every_kind_of_address(OTHER_UID, IDENT_USER);
}

static void a_socket_that_is_bound_to_a_device_is_found(void **state)
{
    (void)state;
    if (geteuid() != 0)
        skip();
    const struct pair p = connect_pair(0, AF_INET, "127.0.0.1:0", "lo");
    assert_ident(&p, IDENT_HOST, 0);
    close(p.client);
    close(p.server);
}

/* In FIN_WAIT2 and TIME_WAIT, the kernel reports uid 0. */
static void a_closed_socket_has_no_user(void **state)
{
    const struct pair p = connect_pair(geteuid(), AF_INET, "127.0.0.1:0", NULL);

    (void)state;
    close(p.client);
    assert_ident(&p, IDENT_USER, IDENT_NO_UID);
    close(p.server);
    assert_ident(&p, IDENT_USER, IDENT_NO_UID);
}

static void a_listener_on_the_clients_port_is_not_the_client(void **state)
{
    struct pair p;

    (void)state;
    assert_true(loop_addr_parse("127.0.0.1:0", &p.from) && loop_addr_parse("127.0.0.1:1", &p.to));
    const int listener = listen_at(&p.from);
    p.from = name_of(listener);
    assert_ident(&p, IDENT_USER, IDENT_NO_UID);
    close(listener);
}

/* These addresses are only looked up. Nothing is sent to them. */
static void only_our_addresses_are_local(void **state)
{
    struct pair p;

    (void)state;
    assert_true(loop_addr_parse("127.0.0.9:1", &p.to) && route_may_be_local(&p.to));
    assert_true(loop_addr_parse("203.0.113.77:1", &p.from));
    assert_ident(&p, IDENT_REMOTE, 0);
    assert_true(loop_addr_parse("[2001:db8::77]:1", &p.from) && loop_addr_parse("[::1]:1", &p.to));
    assert_ident(&p, IDENT_REMOTE, 0);
}

static int setup(void **state)
{
    (void)state;
    return loop_create(&loop, LOOP_AUTO, 16);
}

static int teardown(void **state)
{
    (void)state;
    loop_destroy(loop);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(our_own_user_is_the_host),
        cmocka_unit_test(another_user_is_unprivileged),
        cmocka_unit_test(a_socket_that_is_bound_to_a_device_is_found),
        cmocka_unit_test(a_closed_socket_has_no_user),
        cmocka_unit_test(a_listener_on_the_clients_port_is_not_the_client),
        cmocka_unit_test(only_our_addresses_are_local),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
