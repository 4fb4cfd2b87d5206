/*
 * How much recovery copies at once: as many objects as clients do not feel. Pure: it is told the
 * time and what happens.
 *
 * It remembers how long clients' operations take while nothing is copied, and compares that with
 * how long they take during recovery. If they take much longer (twice as long, unless it is set), half
 * as many objects are copied, otherwise a few more. If there are no clients, as many are copied as there may be.
 * But if copies themselves take long, they wait in front of leases and writes, and would soon miss their
 * deadlines: then there are half as many, too, and only a few more at a time for a minute.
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

enum pace_kind { PACE_WRITE, PACE_READ, PACE_KINDS };

struct pace {
    struct pace_latency {
        uint64_t quiet_ns, busy_ns; /* means, the newest count most; 0: not known */
        uint32_t ops;               /* since the last step */
    } of[PACE_KINDS];
    bool copying; /* in this step; what is measured counts as busy */
    bool is_late; /* a copy, in this step */
    uint64_t wary_until_ns;
    uint32_t window, window_max;
    uint32_t felt_percent; /* so much longer than usual operations may take */
    uint64_t next_ns;
    uint64_t copies, copies_before; /* that went well; … up to the last step */
    uint64_t rate_milli;            /* of them a second, in thousandths */
};

void pace_init(struct pace *p);

/* A client's operation was answered; it took so long. */
void pace_op(struct pace *p, enum pace_kind kind, uint64_t ns);

/* The copy of an object has ended after so long. */
void pace_copied(struct pace *p, uint64_t ns, bool went_well);

/* From time to time: `copying`, objects are being copied, or wait for it. */
void pace_step(struct pace *p, uint64_t now, bool copying);

/* How long so many objects will take at the present rate, in seconds; UINT64_MAX: nothing moves. */
uint64_t pace_eta_s(const struct pace *p, uint64_t objects);

#endif /* OSD_RECOVERY_PACE_H */
