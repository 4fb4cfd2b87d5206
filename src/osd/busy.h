/*
 * Tells a busy disk from one that has stopped. A late write may be stuck on a hung disk, or queued at
 * one that is working as fast as it can. Dropping a busy disk costs redundancy, and adds its recovery to
 * the load. So a member leaves only if it has also made no progress for the write timeout, or if the
 * write has waited for OSD_BUSY_WRITE_S. This only decides when R5 is used, so no guarantee depends on it.
 *
 * A sub-write is not resent to a member that makes progress, since the duplicate would only take its
 * memory. A lease request to it gets more time, since it waits behind the writes in the socket.
 *
 * A primary sees a member's *progress* in two ways: the member acknowledges some write, or it
 * reports that its HDD is *busy*, that is, working through a queue at the pace of a sound disk. The
 * report is for a primary that has few writes in that queue, and so gets few acknowledgements.
 * Neither counts while the member reports that the disk behind its log device *hangs*.
 */

#ifndef OSD_BUSY_H
#define OSD_BUSY_H

#include <stdbool.h>
#include <stdint.h>

#include "osd/wire/report.h"

struct osd;

/* The start of the running measurement of our own disk's pace. */
struct osd_busy {
    uint64_t completions, since_ns;
};

void osd_busy_tick(struct osd *o, uint64_t now);

/* `busy_age` and `hangs` of a load report: ours, and one from another OSD. */
void osd_busy_report_make(const struct osd *o, struct wire_load_report *out);
void osd_busy_report_take(struct osd *o, uint32_t from, struct wire_load_report report);

/* The OSD has been busy lately, so its latency says nothing about its disk's health. */
bool osd_peer_is_busy(const struct osd *o, uint32_t osd, uint64_t now);
/* The OSD has made progress within the write timeout. */
bool osd_peer_makes_progress(const struct osd *o, uint32_t osd, uint64_t now);

#endif /* OSD_BUSY_H */
