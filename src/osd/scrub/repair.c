#include "osd/scrub/repair.h"

#include <errno.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "osd/internal.h"
#include "osd/object_id.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/missed.h"
#include "osd/scrub/scrub.h"
#include "osd/scrub/unknown.h"
#include "osd/split.h"
#include "osd/wire.h"

/*
 * An object that our own device does not give back (a bad checksum, an error). The primary fetches
 * it from another member of S and writes it anew, to other slots. Clients that want to read it are
 * told to come again; or that it is lost, if all other members were asked and none gave it back. An
 * error of a device may pass, so they are asked more than once; and one that has just left is waited for.
 * If the other copy is bad too, the object is put together from single blocks (salvage.c).
 *
 * An unplugged device fails reads too, but has lost nothing. The store probes other blocks, and if none
 * is readable, the OSD stops, so that clients wait for the device instead of being told of a loss.
 *
 * The copy is taken only if it is of our own version: while it is under way nothing writes to the
 * object (OSD_USE_COPY), and what is not in flight is the same on every member.
 *
 * What scrub finds is mended here too, by the OSD that found it. The primary does it as above.
 * Another member does the same without the lock, which only the primary has. If a write comes
 * between, the versions differ, the copy is not taken, and the next attempt asks for a hold
 * (hold.c). Copies of the same version have the same content: a version is given once, to what is
 * written on top of one other version, and members write it on top of no other (member.c). The
 * version is checked when the new content is handed to the store, which keeps its writes in order.
 *
 * A shard is made from k others instead. Clients do not wait for that, as their rows are computed the same
 * way: whoever finds its shard bad treats it as what scrub has found.
 */

enum {
    REPAIR_ROUNDS = 3,       /* of all others; then it is lost */
    REPAIR_SHARD_ROUNDS = 6, /* … of shards, where each try asks them all */
    REPAIR_AT_ONCE = 2,      /* of what scrub found */
    REPAIR_TRIES = 60,
    REPAIR_BACKLOG = OSD_ROTTEN_MAX / 4,
    REPAIR_SHARD_PAUSE_MS = 50,
    REPAIR_COMMIT_MS = 700, /* leases bring W sooner than this */
    REPAIR_FORGET_S = 10,
    REPAIR_RETRY_MS = 1000,
};

bool osd_is_unreadable(int result)
{
    return result == -EBADMSG || result == -EIO;
}

static uint32_t repair_others(const struct osd_pg *pg)
{
    uint32_t need[OSD_MEMBERS_MAX], others = 0;

    for (uint32_t i = 0, count = osd_pg_need(pg, NULL, need); i < count; i++)
        others += osd_pg_in_set(pg, need[i]);
    return others;
}

static uint32_t bad_tries_enough(const struct osd_pg *pg)
{
    return pg->code.k != 0 ? REPAIR_SHARD_ROUNDS : REPAIR_ROUNDS * repair_others(pg);
}

/* Without waiting for a page. */
static bool can_look_up(const struct osd *o, const struct store_id *id)
{
    return osd_pin_is_loaded(store_peek_layers(o->store, id, STORE_ONE_LAYER)) &&
           !store_is_unknown(o->store, id);
}

static uint64_t bad_version(const struct osd_pg *pg, const struct osd_bad *b)
{
    struct store_object own;

    if (!can_look_up(pg->osd, &b->id))
        return b->version;
    return store_lookup(pg->osd->store, &b->id, &own) ? own.version : 0;
}

static bool bad_is_old(const struct osd_pg *pg, const struct osd_bad *b)
{
    return loop_now(pg->osd->loop) > b->tried_ns + REPAIR_FORGET_S * NS_PER_S;
}

/* No repair says that an object was overwritten, or that shards can be read again: that is forgotten in time. */
static struct osd_bad *bad_find(struct osd_pg *pg, const struct store_id *id)
{
    for (struct osd_bad *b = pg->bad; b < pg->bad + OSD_BAD_MAX; b++) {
        if (b->tries == 0 || !osd_same_id(&b->id, id))
            continue;
        if (!bad_is_old(pg, b) || (pg->code.k == 0 && b->version == bad_version(pg, b)))
            return b;
        b->tries = 0;
    }
    return NULL;
}

/* One that still counts stays: else many objects that are tried in turn would never come to an end. NULL: all do. */
static struct osd_bad *bad_find_room(struct osd_pg *pg)
{
    struct osd_bad *room = NULL;

    for (struct osd_bad *b = pg->bad; b < pg->bad + OSD_BAD_MAX; b++) {
        if (b->tries == 0)
            return b;
        const bool is_over = b->is_said || b->tries > bad_tries_enough(pg) || bad_is_old(pg, b);
        if (is_over && (room == NULL || b->tried_ns < room->tried_ns))
            room = b;
    }
    return room;
}

/* What another member said when it was asked for the object. */
static void bad_note(struct osd_pg *pg, const struct store_id *id, int result)
{
    struct osd_bad *b = bad_find(pg, id);

    if (b != NULL && result == 0)
        b->tries = 0;
    if (!osd_is_unreadable(result))
        return;
    if (b == NULL && (b = bad_find_room(pg)) != NULL)
        *b = (struct osd_bad){.id = *id};
    if (b == NULL)
        return;
    b->tries++;
    b->tried_ns = loop_now(pg->osd->loop);
    b->version = bad_version(pg, b);
}

/* All shards were asked in vain. Requests that come together are one try. */
static void bad_note_shards(struct osd_pg *pg, const struct store_id *id)
{
    const struct osd_bad *b = bad_find(pg, id);

    if (b == NULL || loop_now(pg->osd->loop) >= b->tried_ns + REPAIR_SHARD_PAUSE_MS * NS_PER_MS)
        bad_note(pg, id, -EBADMSG);
}

/* ---- What scrub found ---- */

static struct osd_rotten *rotten_find(struct osd *o, const struct store_id *id)
{
    for (uint32_t i = 0; i < o->rotten_count; i++) {
        struct osd_rotten *r = &o->rotten[i];
        if (osd_same_id(&r->id, id))
            return r;
    }
    return NULL;
}

static void rotten_forget(struct osd *o, const struct store_id *id)
{
    struct osd_rotten *r = rotten_find(o, id);

    if (r != NULL)
        *r = o->rotten[--o->rotten_count];
}

/* May there be anything left to mend? If the object is not in memory, a repair finds out. */
static bool rotten_is_here(struct osd *o, const struct osd_rotten *r)
{
    const struct osd_pg *pg = osd_pg_find(o, r->pg);
    struct store_object own;

    if (pg == NULL || pg->foreign || osd_image_is_gone(o, r->id.image))
        return false;
    if (store_peek_layers(o->store, &r->id, STORE_ONE_LAYER) == -EAGAIN)
        return true;
    return can_look_up(o, &r->id) && store_lookup(o->store, &r->id, &own) && !own.deleted;
}

/* Recovery does not copy an object whose version is right, so its repair waits until we are in S. */
static bool rotten_awaits_join(const struct osd_pg *pg)
{
    const uint32_t self = pg->osd->config.id;

    return !osd_pg_in_set(pg, self) && osd_pg_is_target(pg, self);
}

/* What has failed a few times, or has long had no source, must not hold scrub up. */
static bool rotten_has_prospects(struct osd *o, const struct osd_rotten *r)
{
    const struct osd_pg *pg = osd_pg_find(o, r->pg);

    return pg != NULL && r->tries < REPAIR_ROUNDS && r->waits < REPAIR_TRIES &&
           (rotten_awaits_join(pg) || (osd_pg_in_set(pg, o->config.id) && pg->view.set_count > 1));
}

bool osd_has_repair_backlog(void *arg)
{
    struct osd *o = arg;
    uint32_t count = 0;

    if (o->rotten_count < REPAIR_BACKLOG)
        return false;
    for (uint32_t i = 0; i < o->rotten_count; i++)
        count += !o->registered || rotten_has_prospects(o, &o->rotten[i]);
    return count >= REPAIR_BACKLOG;
}

/* What finds no room comes again with the next round of scrub. */
void osd_repair_note(struct osd *o, const struct store_id *id, uint64_t pg)
{
    struct osd_rotten *known = rotten_find(o, id);

    if (known != NULL)
        known->is_told = false;
    if (known != NULL || o->rotten_count == OSD_ROTTEN_MAX)
        return;
    o->rotten[o->rotten_count++] = (struct osd_rotten){.id = *id, .pg = pg};
    loop_wake(o->loop, &o->task);
}

void osd_repair_inherit(struct osd *o, const struct store_id *id, uint64_t from)
{
    const struct osd_rotten *source = rotten_find(o, &(struct store_id){from, id->object});

    if (source != NULL && RULE(rot_follows_adoption))
        osd_repair_note(o, id, source->pg);
}

/* ---- One repair ---- */

static void repair_on_done(struct osd_copy *c)
{
    struct osd *o = c->osd;
    struct osd_rotten *rotten = rotten_find(o, &c->st.id);

    if (rotten != NULL)
        rotten->is_overtaken = c->result == -EAGAIN;
    if (rotten != NULL && !rotten_is_here(o, rotten))
        rotten_forget(o, &c->st.id);
    loop_wake(o->loop, &o->task); /* to release a hold */
    /* The one that was asked first has failed, and a bad sector may take another longer than we wait. */
    bad_note(c->pg, &c->st.id, c->result == -ETIMEDOUT && c->from == 0 ? -EBADMSG : c->result);
    MARK_IF(c->result == -EAGAIN, repair_is_overtaken);
    /* No write overtakes a primary: the versions may differ. */
    if (c->result == -EAGAIN && osd_pg_acting(c->pg))
        osd_compare_suspect(c->pg, &c->st.id);
    if (c->result == 0) {
        MARK(repair_from_another_copy);
        rotten_forget(o, &c->st.id);
        o->counters.repaired_objects_total++;
        if (c->shard != 0)
            log_warn(o->name, "repaired object=%llu image=%llu shard=%u",
                     (unsigned long long)c->st.id.object, (unsigned long long)c->st.id.image,
                     c->shard - 1u);
        else if (c->from == 0)
            log_warn(o->name, "repaired object=%llu image=%llu from=all",
                     (unsigned long long)c->st.id.object, (unsigned long long)c->st.id.image);
        else
            log_warn(o->name, "repaired object=%llu image=%llu from=osd.%u",
                     (unsigned long long)c->st.id.object, (unsigned long long)c->st.id.image,
                     c->from);
    }
    osd_copy_put(c);
}

bool osd_repair_awaits_commit(const struct osd_copy *c)
{
    uint64_t version;

    return c->shard != 0 && loop_now(c->osd->loop) < c->begun_ns + REPAIR_COMMIT_MS * NS_PER_MS &&
           store_digest(c->osd->store, &c->st.id, &version) == STORE_DIGEST_BUSY;
}

void osd_repairs_tick(struct osd_pg *pg)
{
    list_for_each (pos, &pg->copies) {
        struct osd_copy *c = container_of(pos, struct osd_copy, link);
        if (c->repair && c->state == OSD_COPY_LOCKING) {
            loop_wake(pg->osd->loop, &c->task);
            osd_tick_soon(pg->osd);
        }
    }
}

bool osd_repair_is_under_way(const struct osd_pg *pg, const struct store_id *id)
{
    list_for_each (pos, &pg->copies) {
        const struct osd_copy *c = container_of(pos, struct osd_copy, link);
        if (c->repair && osd_same_id(&c->st.id, id))
            return true;
    }
    return false;
}

/* Another member that is up: the next one each time, for its copy may be bad too. 0: none is. */
static uint32_t repair_source(struct osd_pg *pg)
{
    uint32_t need[OSD_MEMBERS_MAX], count = osd_pg_need(pg, NULL, need);

    for (uint32_t i = 0; i < count; i++) {
        uint32_t osd = need[(pg->repair_next + i) % count];
        if (!osd_is_up(pg->osd, osd) || !osd_pg_in_set(pg, osd))
            continue;
        pg->repair_next = (pg->repair_next + i + 1) % count;
        return osd;
    }
    return 0;
}

/* A node that is restarted is back in seconds. To wait for that is better than an error, which ends a
 * guest's file system. */
bool osd_repair_awaits_return(const struct osd_pg *pg)
{
    const uint64_t since = pg->unreadable_ns > pg->shrunk_ns ? pg->unreadable_ns : pg->shrunk_ns;
    const uint64_t away_s = (loop_now(pg->osd->loop) - since) / NS_PER_S;

    for (uint32_t i = 0; i < pg->view.stale_count && pg->coverage.missing > 0; i++) {
        if (away_s < (osd_is_up(pg->osd, pg->view.stale[i].osd) ? OSD_CATCH_UP_S : OSD_RETURN_S))
            return true;
    }
    return osd_missed_awaits_return(pg);
}

static int repair_hope(struct osd_pg *pg, const struct store_id *id)
{
    struct osd_bad *b = bad_find(pg, id);
    struct store_status st;

    store_status(pg->osd->store, &st);
    if (st.failed) /* not the object, but the whole device: another primary will have it, or we when
                      the device is back */
        return -EAGAIN;
    if (osd_repair_awaits_return(pg))
        return -EAGAIN;
    if (repair_others(pg) == 0)
        return -ENODATA;
    if (b == NULL || b->tries < bad_tries_enough(pg))
        return -EAGAIN;
    b->is_said = true;
    return -ENODATA;
}

bool osd_repair_tell_loss(const struct osd *o, const struct store_id *id)
{
    return o->config.unreadable == NULL || o->config.unreadable(o->config.arg, id->image);
}

/* False: not now. */
static bool repair_begin(struct osd_pg *pg, const struct store_id *id, bool scrubbed)
{
    uint32_t from = repair_source(pg);

    if (from == 0 || osd_repair_is_under_way(pg, id))
        return false;
    struct osd_copy *c = osd_copy_get(pg, OSD_COPY_OWN);
    if (c == NULL)
        return false;
    c->scrubbed = scrubbed;
    c->begun_ns = loop_now(pg->osd->loop);
    pg->osd->repairs += scrubbed;
    c->st.id = *id;
    c->st.dedup_above = UINT64_MAX; /* our dedup records are not concerned */
    c->how = WIRE_PUSH_RECOVERY;
    if (pg->code.k != 0)
        c->shard = (uint8_t)(1 + map_pg_position(&pg->view, pg->osd->config.id));
    else
        c->from = from;
    c->locked = c->replace = c->repair = true;
    c->salvages = osd_can_salvage(pg);
    c->done = repair_on_done;
    osd_copy_start(c);
    return true;
}

void osd_repair_needs_joiner(struct osd_pg *pg)
{
    if (pg->osd->recovery_is_paused && pg->unreadable_ns <= pg->shrunk_ns) {
        pg->unreadable_ns = loop_now(pg->osd->loop);
        osd_pg_wake(pg);
    }
}

int osd_repair_start(struct osd_pg *pg, const struct store_id *id)
{
    if (store_peek_layers(pg->osd->store, id, STORE_ONE_LAYER) == -EBADMSG &&
        store_is_unknown(pg->osd->store, id))
        return osd_pg_meets_unknown(pg, id);
    osd_repair_needs_joiner(pg);
    if (pg->code.k != 0)
        bad_note_shards(pg, id);
    const int hope = repair_hope(pg, id);

    if (hope == -ENODATA)
        osd_repair_tell_loss(pg->osd, id);
    if (pg->code.k == 0)
        repair_begin(pg, id, false); /* who reads it again asks again */
    return hope;
}

/* A member of S, and nothing newer was promised; as primary, an active one. */
static bool rotten_may_try(const struct osd_pg *pg)
{
    if (pg->mine)
        return osd_pg_acting(pg);
    return osd_pg_is_sorted(pg) && osd_pg_in_set(pg, pg->osd->config.id) &&
           pg->promised <= pg->view.epoch && pg->peering == NULL;
}

void osd_repair_retry(struct osd_pg *pg, const struct store_id *id)
{
    const struct osd_rotten *r = rotten_find(pg->osd, id);

    if (r != NULL && r->pg == pg->id && rotten_is_here(pg->osd, r) && rotten_may_try(pg))
        repair_begin(pg, id, true);
}

/* False: not now. */
static bool rotten_try(struct osd_pg *pg, const struct osd_rotten *r)
{
    if (r->is_overtaken && !pg->mine && pg->view.active)
        return !osd_repair_is_under_way(pg, &r->id) && osd_hold_and_repair(pg, &r->id);
    return repair_begin(pg, &r->id, true);
}

/* Before the first try, what the PG remembers is of an earlier damage. */
static bool rotten_is_lost(struct osd_pg *pg, const struct osd_rotten *r)
{
    return (r->tries > 0 || pg->view.set_count == 1) && repair_hope(pg, &r->id) == -ENODATA;
}

/* Some at a time; each again after a while, until it is mended, gone, or was tried often. */
void osd_repairs_step(struct osd *o)
{
    uint64_t now = loop_now(o->loop);

    for (uint32_t i = 0; i < o->rotten_count && o->repairs < REPAIR_AT_ONCE; i++) {
        struct osd_rotten *r = &o->rotten[i];
        if (now < r->next_ns)
            continue;
        /* What waits for a source must not keep out what has one. */
        const bool is_given_up = r->tries == REPAIR_TRIES ||
                                 (r->waits >= REPAIR_TRIES && o->rotten_count > OSD_ROTTEN_MAX / 2);
        if (is_given_up || !rotten_is_here(o, r)) {
            if (is_given_up)
                log_warn(o->name, "cannot repair object=%llu image=%llu until scrub finds it again",
                         (unsigned long long)r->id.object, (unsigned long long)r->id.image);
            *r = o->rotten[--o->rotten_count];
            i--;
            continue;
        }
        struct osd_pg *pg = osd_pg_find(o, r->pg);
        r->next_ns = now + REPAIR_RETRY_MS * NS_PER_MS;
        const bool may_try = rotten_may_try(pg);
        if (may_try && !r->is_told && rotten_is_lost(pg, r))
            r->is_told = osd_repair_tell_loss(o, &r->id);
        const bool has_begun = may_try && rotten_try(pg, r);
        r->tries += has_begun;
        r->waits = has_begun || rotten_awaits_join(pg) ? 0 : r->waits + 1;
    }
}
