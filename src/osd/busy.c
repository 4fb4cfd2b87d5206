#include "osd/busy.h"

#include "base/mutant.h"
#include "osd/internal.h"
#include "osd/wire.h"

/*
 * A disk that crawls is failing, and not busy. While writes wait, only they count as progress,
 * because a frozen file system still reads. A hang is reported because a member with a log device
 * still acknowledges the writes that need no read.
 */

enum {
    QUEUE_MIN = 8, /* operations at the disk; one write alone has fewer */
    /* A sound HDD completes so many operations in this time, even if each needs a long seek. */
    PACE_COMPLETIONS = 8,
    PACE_MS = 250,
    LATELY_MS = 1500, /* three lease renewals, each of which brings a report */
};

static const uint64_t AGE_UNIT_NS = WIRE_LOAD_AGE_MS * NS_PER_MS;

/* Our own disk is recorded like a peer's. */
void osd_busy_tick(struct osd *o, uint64_t now)
{
    struct osd_busy *b = &o->busy;

    if (!o->opened)
        return;
    const struct store_activity disk = store_activity(o->store);
    if (disk.completions < b->completions + PACE_COMPLETIONS)
        return;
    const bool keeps_pace = now - b->since_ns <= PACE_MS * NS_PER_MS || !RULE(pace_of_busy_disk);
    *b = (struct osd_busy){disk.completions, now};
    if (disk.is_rotating && disk.queued >= QUEUE_MIN && keeps_pace)
        osd_peer(o, o->config.id)->busy_ns = MUTANT(reads_are_progress) ? now : disk.written_ns;
}

/* Rounded up, so that a disk never seems to have worked later than it did. */
static uint64_t age_of(uint64_t span_ns)
{
    return span_ns / AGE_UNIT_NS + 1;
}

/* A hang is reported from half the write timeout on, so that a lease renewal brings it in time. */
void osd_busy_report_make(const struct osd *o, struct wire_load_report *out)
{
    const uint32_t self = o->config.id;

    out->busy_age = 0;
    out->hangs = false;
    if (!o->opened)
        return;
    const uint64_t hung_ns = store_activity(o->store).hung_ns;
    if (hung_ns >= o->subwrite_ns / 2) {
        const uint64_t age = age_of(hung_ns);
        out->hangs = true;
        out->busy_age = (uint8_t)(age < WIRE_LOAD_AGE_MAX ? age : WIRE_LOAD_AGE_MAX);
    } else if (self < o->peers_count && o->peers[self].busy_ns != 0) {
        const uint64_t age = age_of(loop_now(o->loop) - o->peers[self].busy_ns);
        out->busy_age = (uint8_t)(age <= WIRE_LOAD_AGE_MAX ? age : 0);
    }
}

void osd_busy_report_take(struct osd *o, uint32_t from, struct wire_load_report report)
{
    struct osd_peer *peer = osd_peer(o, from);
    const uint64_t now = loop_now(o->loop), age_ns = report.busy_age * AGE_UNIT_NS;
    const uint64_t then_ns = now > age_ns ? now - age_ns : 1;

    if (!report.hangs)
        peer->hung_ns = 0;
    else if (peer->hung_ns == 0 || report.busy_age < WIRE_LOAD_AGE_MAX)
        peer->hung_ns = then_ns;
    if (!report.hangs && report.busy_age != 0 && RULE(report_of_busy_disk))
        peer->busy_ns = then_ns;
}

static bool is_recent(uint64_t then_ns, uint64_t span_ns, uint64_t now)
{
    return then_ns != 0 && now < then_ns + span_ns;
}

bool osd_peer_is_busy(const struct osd *o, uint32_t osd, uint64_t now)
{
    return is_recent(o->peers[osd].busy_ns, LATELY_MS * NS_PER_MS, now);
}

bool osd_peer_makes_progress(const struct osd *o, uint32_t osd, uint64_t now)
{
    const struct osd_peer *peer = &o->peers[osd];

    if (peer->hung_ns != 0 && !is_recent(peer->hung_ns, o->subwrite_ns, now) &&
        RULE(report_of_hung_disk))
        return false;
    return (is_recent(peer->acked_ns, o->subwrite_ns, now) && RULE(progress_by_acks)) ||
           is_recent(peer->busy_ns, o->subwrite_ns, now);
}
