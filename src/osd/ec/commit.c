#include "osd/ec/commit.h"

#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/ec/shards.h"
#include "osd/internal.h"
#include "osd/local_pgs.h"
#include "osd/pg.h"
#include "osd/recovery/missed.h"
#include "osd/version.h"

/*
 * Commits the prepared versions of erasure-coded objects (E4 in docs/design/DESIGN.md). A store
 * keeps an object's previous version beside the prepared one, until that is known to be on all
 * members of the PG.
 *
 * There is no commit message. Each OSD remembers what it has prepared, and commits a version once
 * the PG's stable version W has passed it. The commit goes into the log block that the PG's next
 * write needs anyway.
 *
 * A version that an OSD finds prepared at startup may have been rolled back on the other members
 * meanwhile, even if it is below W. So it is queued here only when it is listed for an activation
 * or a recovery, which decides its fate.
 *
 * A version that is held (E19, osd/recovery/held.c) is put aside, and checked again with each map.
 */

static void prepareds_push(struct osd_prepareds *q, struct osd_prepared item)
{
    if (q->end == q->capacity && q->first > q->capacity / 2) {
        memmove(q->items, q->items + q->first, (q->end - q->first) * sizeof(*q->items));
        q->end -= q->first;
        q->first = 0;
    } else if (q->end == q->capacity) {
        q->capacity = q->capacity == 0 ? 16 : 2 * q->capacity;
        q->items = mem_realloc(q->items, q->capacity * sizeof(*q->items));
    }
    q->items[q->end++] = item;
}

void osd_commit_note(struct osd_pg *pg, const struct store_id *id, uint64_t version, uint64_t due)
{
    prepareds_push(&pg->prepareds, (struct osd_prepared){*id, version, due});
    osd_ours_note(pg);
}

uint64_t osd_commit_due_at_activation(uint32_t epoch)
{
    return MUTANT(commit_before_activation) ? 0 : osd_version(epoch, 0);
}

static void commit_on_done(struct store_write *w)
{
    struct osd_pg *pg = w->priv;

    pool_put(&pg->osd->coder->commits, w);
    osd_pg_store_done(pg);
    osd_commits_step(pg);
}

/* False: too many are under way. After a split, this W says nothing of what is another PG's. */
static bool commit_start(struct osd_pg *pg, const struct osd_prepared *p)
{
    struct osd *o = pg->osd;
    struct store_object own;

    if (!store_lookup_prepared(o->store, &p->id, &own) || own.prepared != p->version ||
        own.pg != pg->id)
        return true;
    if (!own.deleted && osd_missed_witnesses(o, pg->id, p->version) != 0 && RULE(hold_of_commits)) {
        prepareds_push(&pg->held, *p);
        pg->held_revision = o->map->revision;
        return true;
    }
    struct store_write *w = pool_get(&o->coder->commits);
    if (w == NULL)
        return false;
    *w = (struct store_write){.kind = STORE_COMMIT,
                              .id = p->id,
                              .pg = pg->id,
                              .version = p->version,
                              .done = commit_on_done,
                              .priv = pg};
    PROBE(version_is_committed, w);
    pg->store_busy++;
    store_write_start(o->store, w);
    return true;
}

/*
 * E20. A joiner may have prepared a version that the PG went on without, and the one below it may be
 * that of a missed object. A view without the ACTIVATE may be too old to show their record, or a hold.
 */
static bool commits_wait_for_missed(const struct osd_pg *pg)
{
    if (!pg->view.active)
        return true;
    return !osd_pg_in_set(pg, pg->osd->config.id) && osd_missed_is_open(pg) &&
           RULE(commits_await_missed);
}

static void commits_take_held(struct osd_pg *pg)
{
    for (size_t i = 0; i < pg->held.end; i++)
        prepareds_push(&pg->prepareds, pg->held.items[i]);
    pg->held.end = 0;
}

void osd_commits_step(struct osd_pg *pg)
{
    struct osd_prepareds *q = &pg->prepareds;
    const struct osd *o = pg->osd;

    if (pg->held.end != 0 && pg->held_revision != o->map->revision)
        commits_take_held(pg);
    if (q->first == q->end || !o->registered || o->failed || o->stopping || o->unsorted > 0)
        return;
    const uint64_t stable = osd_pg_acting(pg) ? osd_pg_stable(pg) : pg->stable;
    if (stable >> 32 > pg->view.epoch) /* we may not know of a split */
        return;
    if (!pg->acting && commits_wait_for_missed(pg))
        return;
    while (q->first < q->end && (q->items[q->first].due <= stable || MUTANT(commit_at_once)) &&
           commit_start(pg, &q->items[q->first]))
        q->first++;
    if (q->first == q->end)
        q->first = q->end = 0;
}
