/*
 * Which OSD takes much longer than its peers, so that everything that waits for all of them waits
 * for it. Pure: it is told how long things took, and says which OSD to leave out, and until when.
 *
 * After every period with enough answers, the mean time of each OSD is compared with the median of
 * the others. If it is over SLOW_TIMES as long, and over SLOW_MIN_NS, for SLOW_PERIODS in a row,
 * the OSD is left out. After a while it may come back; if it is slow again, it is left out for
 * longer. Only one is left out at a time: if two are slow, the cause may be this OSD, or the
 * network.
 *
 * Threading: one loop. Memory: the owner's.
 */

#ifndef OSD_SLOW_H
#define OSD_SLOW_H

#include <stdbool.h>
#include <stdint.h>

enum {
    SLOW_TIMES = 4,
    SLOW_PERIODS = 10,
    SLOW_SAMPLES = 8,     /* say something; fewer are kept for the next period … */
    SLOW_AGE = 10,        /* … for so many at most */
    SLOW_OTHERS = 2,      /* to be compared with, at least */
    SLOW_COMPARED = 1024, /* OSDs at most */
    SLOW_DOUBLINGS = 5,
};
static const uint64_t SLOW_MIN_NS = 50ull * 1000 * 1000;

struct slow_gauge {
    uint64_t sum_ns;
    uint32_t count, age; /* … of so many answers, in so many periods */
    uint64_t mean_ns;    /* of the last answers that said something; 0: they are too old */
    uint32_t periods;    /* in a row in which it was slow */
    uint32_t times;      /* it was left out lately: each time twice as long */
    uint64_t until_ns;   /* it is left out; for ten times as long it is remembered that it was */
    uint64_t out_ns;     /* how long that was */
};

static inline void slow_note(struct slow_gauge *g, uint64_t ns)
{
    g->sum_ns += ns;
    g->count++;
}

static inline bool slow_is_out(const struct slow_gauge *g, uint64_t now)
{
    return now < g->until_ns;
}

/*
 * The end of a period. Returns who is to be left out from now on, for `out_ns` the first time;
 * UINT32_MAX: nobody. `usual_ns`: what the others take.
 */
uint32_t slow_judge(struct slow_gauge *const gauges[], uint32_t count, uint64_t now,
                    uint64_t out_ns, uint64_t *usual_ns);

#endif /* OSD_SLOW_H */
