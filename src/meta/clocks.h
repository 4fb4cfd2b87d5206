/*
 * Detects skew between the nodes' wall clocks. The cluster's own timeouts use other clocks, but
 * users see these: S3 checks signatures against them, and files get their timestamps from them.
 *
 * The leader's reply to a heartbeat carries the leader's time, which was read between the request
 * and the reply. So a node knows how far its own clock is ahead, give or take half the round trip,
 * and reports that in its next heartbeat. The leader compares all clocks with the median one, which
 * is right if most clocks are. Its replies name the nodes that are certainly more than a second
 * off.
 *
 * Threading: the control loop. Memory: 32 bytes for each possible node. Pure: the caller passes the
 * time in.
 */

#ifndef META_CLOCKS_H
#define META_CLOCKS_H

#include "meta/pack.h"

enum {
    CLOCKS_OFF_MS = 1000,
    CLOCKS_OFF_MAX = 16,     /* nodes that are named */
    CLOCKS_PACKED_MAX = 512, /* bytes of a verdict */
};

/* How far a clock is ahead of the leader's. */
struct clock_lead {
    bool is_known;
    int64_t ahead_ms; /* negative: behind */
    uint32_t error_ms;
};

struct clock_off {
    uint32_t node;
    int64_t ahead_ms; /* of the clock in the middle */
};

struct clocks_verdict {
    uint32_t middle;        /* the node with the clock in the middle; 0: nothing is known */
    struct clock_lead lead; /* of that clock */
    uint32_t off_count;
    struct clock_off off[CLOCKS_OFF_MAX];
};

struct clocks {
    struct clocks_heard {
        struct clock_lead lead;
        uint64_t at_ns; /* 0: nothing was heard */
    } * nodes;          /* by id */
    int64_t *sorted;
    int64_t off_ms; /* how far one may be ahead or behind */
};

void clocks_init(struct clocks *c);
void clocks_deinit(struct clocks *c);

/* By a node's own clock it was `sent_ms` when it asked; the answer came `took_ms` later. */
struct clock_lead clocks_lead_of(uint64_t sent_ms, uint64_t took_ms, uint64_t leader_ms);

/* On the leader: what a node has found out, or the leader of itself. */
void clocks_hear(struct clocks *c, uint32_t node, const struct clock_lead *lead, uint64_t now);

/* Only of those that were heard since then. */
void clocks_judge(const struct clocks *c, uint64_t since_ns, struct clocks_verdict *out);

/* How far a clock surely is ahead of the one in the middle; 0: perhaps not at all. */
int64_t clocks_ahead_ms(const struct clocks_verdict *v, const struct clock_lead *lead);

/* Half of the clocks are ahead of the middle one, so nobody can tell which half is right. */
bool clocks_are_tied(const struct clocks_verdict *v, uint32_t nodes_up);

/* When a clock is set, comparisons are wrong until every node has been heard again. So an estimate
 * of the middle clock, as an offset from the monotonic one, counts once it has been steady that long. */
struct clocks_agreement {
    int64_t offset_ms; /* 0: there is no estimate */
    uint64_t since_ns;
    uint32_t count; /* of estimates since then: a process that was stopped has made none */
};
bool clocks_agree(struct clocks_agreement *a, int64_t offset_ms, uint64_t now, uint64_t steady_ns);

/* nil, or [ahead, error] */
void clocks_lead_put(const struct clock_lead *lead, struct pack *p);
void clocks_lead_get(struct clock_lead *lead, struct unpack *u);

/* [the node in the middle, its lead, [[node, ahead]...]] */
void clocks_verdict_put(const struct clocks_verdict *v, struct pack *p);
void clocks_verdict_get(struct clocks_verdict *v, struct unpack *u);

#endif /* META_CLOCKS_H */
