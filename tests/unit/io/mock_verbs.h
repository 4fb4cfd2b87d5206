/*
 * A stand-in for libibverbs with one device, "mock0", that moves no data. It has the real library's
 * soname, so io/verbs_device.c loads it in a program that is linked with it.
 */

#ifndef TESTS_MOCK_VERBS_H
#define TESTS_MOCK_VERBS_H

#include <stdatomic.h>

enum { MOCK_VECTORS = 3 };

struct mock_verbs {
    /* The move to RTR takes this long for a peer with such a number, and then fails. So does the kernel's
     * when it cannot resolve the peer's address. */
    unsigned unreachable_number, unreachable_ms;
    atomic_int objects;   /* contexts, protection domains, channels, CQs and QPs that exist */
    atomic_int resolving; /* calls that are waiting for an unreachable peer */
    atomic_int connected; /* QPs that have reached RTS */
    atomic_int queues_of_vector[MOCK_VECTORS];
};

extern struct mock_verbs mock_verbs;

#endif /* TESTS_MOCK_VERBS_H */
