/*
 * Lets simulated hosts share memory, as processes of one host do. The memory and the bells are the kernel's. One thread
 * has both ends and never waits, so a seed stays the same run. Link with --wrap=loop_conn_is_local.
 */

#ifndef TESTS_UNIT_NET_ONE_HOST_H
#define TESTS_UNIT_NET_ONE_HOST_H

#include <poll.h>

#include "base/check.h"
#include "io/shared.h"
#include "io/sim/sim.h"

static bool is_one_host;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
bool __wrap_loop_conn_is_local(const struct loop_conn *c);
bool __wrap_loop_conn_is_local(const struct loop_conn *c)
{
    (void)c;
    return is_one_host;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static bool bell_has_rung(int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};

    poll(&p, 1, 0); /* it fails while a test allows no descriptors */
    check((p.revents & POLLNVAL) == 0);
    return p.revents != 0;
}

static const struct sim_descriptors one_host = {bell_has_rung, shared_is_over, shared_close};

#endif /* TESTS_UNIT_NET_ONE_HOST_H */
