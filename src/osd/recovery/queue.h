/* Recovery sessions that wait for a copy slot (queue.c). session.h has the functions that take one. */

#ifndef OSD_RECOVERY_QUEUE_H
#define OSD_RECOVERY_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

struct osd_pg;

/* Their totals. They do not count in osd.sessions. */
struct osd_recovery_queue {
    uint32_t sessions, opening;
    uint64_t objects; /* in their tables */
};

bool osd_recovery_is_queued(const struct osd_pg *pg); /* its session waits for a copy slot */

#endif /* OSD_RECOVERY_QUEUE_H */
