/*
 * What relay.c (which relay gets a call) and relay_loan.c (how the call travels) share. Every member
 * belongs to one thread, unless it is atomic or never changes.
 */

#ifndef NET_RELAY_INTERNAL_H
#define NET_RELAY_INTERNAL_H

#include "net/internal.h"
#include "net/relay.h"

enum { RELAY_CACHE_LINE = 64 };

/* Loans that go to the other loop in one message, at the end of this turn's tasks. */
struct relay_batch {
    struct relay_loan *first, *last;
    struct task task;
    struct loop *from, *to;
    void (*arrive)(struct loop_msg *msg); /* runs on `to`, with the first loan's message */
};

/* NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): each thread has its own cache lines */
struct relay {
    struct net *net; /* on the relay's loop */

    /* The owner's thread. */
    _Alignas(RELAY_CACHE_LINE) struct relay_batch out;
    struct list loans;        /* relay_loan.all_link */
    struct relay_loan *spare; /* a stack of those that are not in use */
    int64_t work_seen_ns;     /* work_ns when the period began */

    /* The relay's thread. */
    _Alignas(RELAY_CACHE_LINE) struct relay_batch back;
    uint64_t published_ns;
    int64_t loop_work_ns;    /* at that time */
    _Atomic int64_t work_ns; /* of its loop, while it was getting loans; the owner reads it */
};

void relay_init(struct relay *r, struct net *owner, struct net *net);
void relay_deinit(struct relay *r); /* memory only */

/* Lends a call that call_open() has accepted. Our own connection to its peer is up. */
void relay_lend(struct relay *r, struct rpc_call *c, const struct relay_work *work);

#endif /* NET_RELAY_INTERNAL_H */
