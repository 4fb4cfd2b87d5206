/*
 * Enforces an image's rate limits, in requests and bytes per second. Each request is charged a
 * time: its count divided by the IOPS limit, and its size divided by the bandwidth limit. The next
 * request starts when the time charged to earlier ones has passed. Unused time is saved up for
 * bursts, as far as the limits allow. The users of a throttle take turns.
 *
 * Threading: one loop. Without limits, a request costs one test of `is_limited`.
 */

#ifndef CLIENT_THROTTLE_H
#define CLIENT_THROTTLE_H

#include "io/loop.h"

struct throttle_limits {
    uint64_t rate;    /* bytes a second; 0: any */
    uint32_t iops;    /* 0: any */
    uint32_t burst_s; /* so many seconds' worth may be saved up */
};

struct throttle {
    struct loop *loop;
    struct throttle_limits limits;
    uint64_t requests_ns, bytes_ns; /* when the time of what was admitted is over */
    struct list users;
    struct loop_timer timer;
};

/* All zero: it has no throttle, and no limits. */
struct throttle_user {
    bool is_limited, is_waiting;
    struct throttle *throttle;
    struct task *task;
    struct list link;
};

void throttle_init(struct throttle *t, struct loop *loop);
void throttle_set(struct throttle *t, struct throttle_limits limits);
/* It has no users and no debt, and may be freed. */
bool throttle_is_idle(const struct throttle *t);

void throttle_join(struct throttle_user *u, struct throttle *t, struct task *task);
void throttle_leave(struct throttle_user *u);

bool throttle_admits_limited(struct throttle_user *u);
void throttle_charge_limited(struct throttle_user *u, uint32_t requests, uint64_t bytes);

/* May a request start? If not, the user's task is woken when it may. */
static inline bool throttle_admits(struct throttle_user *u)
{
    return !u->is_limited || throttle_admits_limited(u);
}

static inline void throttle_charge(struct throttle_user *u, uint32_t requests, uint64_t bytes)
{
    if (u->is_limited)
        throttle_charge_limited(u, requests, bytes);
}

static inline struct throttle_limits throttle_limits_of(const struct throttle_user *u)
{
    return u->is_limited ? u->throttle->limits : (struct throttle_limits){0};
}

#endif /* CLIENT_THROTTLE_H */
