/*
 * When recovery copies, and how much at once. Pure: it is told the time and what happens.
 *
 * Beside clients, recovery takes a turn at the start of each second and leaves them the rest. The
 * turn is so short that they are at most `slowdown` slower even if they get nothing done in it.
 * Seconds are those of the wall clock, so all OSDs pause together, however many send to one disk.
 *
 * As many objects are copied at once as there may be. But if copies take long, they wait in front of
 * leases and writes, and would soon miss their deadlines: then there are half as many, and only a
 * few more at a time for a minute.
 *
 * Threading: one loop. Memory: the owner's.
 */

#ifndef OSD_RECOVERY_PACE_H
#define OSD_RECOVERY_PACE_H

#include <stdbool.h>
#include <stdint.h>

/* Of PACE_BYTES each: a larger object counts as several. */
enum { PACE_BYTES = 32 << 10 };
enum { PACE_WINDOW_MIN = 4, PACE_WINDOW_START = 16, PACE_WINDOW_MAX = 64, PACE_WINDOW_STEP = 4 };

enum { PACE_REQUESTS_MIN = 4 }; /* in a second; fewer are not worth a slower recovery */

struct pace {
    uint32_t slowdown_percent, window_max; /* the owner sets them */
    uint32_t window;
    uint32_t requests, requests_before; /* of clients, in this second and the last */
    uint64_t second_end_ns;
    uint64_t usual_ns; /* the mean of clients' operations while nothing is copied */
    uint64_t copy_ns;  /* the longest of the recent copies */
    bool copying;      /* in this step */
    bool is_late;      /* a copy, in this step */
    uint64_t wary_until_ns;
    uint64_t next_ns;
    uint64_t copies, copies_before; /* that went well; … up to the last step */
    uint64_t rate_milli;            /* of them a second, in thousandths */
    uint32_t rate_steps;            /* that it is the mean of */
};

void pace_init(struct pace *p);

/* A client's read or write has arrived, or a replica of its write. */
static inline void pace_request(struct pace *p)
{
    p->requests++;
}

bool pace_has_clients(const struct pace *p);

/* A client's operation was answered; it took so long. */
void pace_op(struct pace *p, uint64_t ns);

/* May a copy start now, beside clients? Any clock is safe: a wrong one only misses the others' pause. */
bool pace_is_turn(const struct pace *p, uint64_t wall_ms);

/* The copy of an object has ended after so long. */
void pace_copied(struct pace *p, uint64_t ns, bool went_well);

/* From time to time: `copying`, objects are being copied, or wait for it. */
void pace_step(struct pace *p, uint64_t now, bool copying);

/* How long so many objects will take at the present rate, in seconds; UINT64_MAX: nothing moves. */
uint64_t pace_eta_s(const struct pace *p, uint64_t objects);

#endif /* OSD_RECOVERY_PACE_H */
