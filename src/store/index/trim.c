#include "store/index/trim.h"

#include <errno.h>
#include <stdlib.h>

#include "store/index/lookup.h"
#include "store/paged/entry.h"

enum { PURGES_MAX = 32, READ_AHEAD = 4 };

/* Searches the tree for one PG at a time, and purges its tombstones like any other writer. */
struct trimmer {
    struct store *store;
    struct task task;
    struct list queue; /* struct pg.trim.in_queue */
    struct tree_seek seek;
    struct trim_pass pass;
    struct store_write purges[PURGES_MAX];
    uint32_t busy; /* a bit for each */
};

static bool image_is_gone(const struct store *s, uint64_t image)
{
    return s->config.is_gone != NULL && s->config.is_gone(s->config.arg, image);
}

static void lower(uint64_t *bound, uint64_t version)
{
    if (version < *bound)
        *bound = version;
}

/* Notes a tombstone at or below the floor. True: a newer one displaces it. */
static bool pass_meet(struct trim_pass *pass, uint64_t version, bool is_gone)
{
    for (size_t i = is_gone; i < COUNT_OF(pass->newest); i++) {
        if (version > pass->newest[i])
            pass->newest[i] = version;
    }
    return version < pass->below[is_gone];
}

static void pass_restart(struct trim_pass *pass)
{
    *pass = (struct trim_pass){.below = {pass->newest[0], pass->newest[1]}};
}

static bool pass_displaces(const struct trim_pass *pass, const uint64_t kept[2])
{
    return kept[0] < pass->below[0] || kept[1] < pass->below[1];
}

/* ---- The tree ---- */

static void trimmer_on_purged(struct store_write *w)
{
    struct trimmer *t = w->store->trimmer;
    struct pg *pg = pgs_find(t->store, w->pg);

    if (w->result != 0 && pg != NULL)
        pg->trim.due = 0;
    t->busy &= ~((uint32_t)1 << (w - t->purges));
    loop_wake(t->store->loop, &t->task);
}

static void trimmer_meet(struct trimmer *t, struct pg *pg, const struct tree_item *entry)
{
    struct store *s = t->store;
    const struct store_id id = key_id(&entry->key);
    const uint64_t version = entry_decode(entry->value, NULL).version;

    if (index_hides(s, &id) || placement_pg(s, &id) != pg->id)
        return;
    if (version > pg->trim.floor) {
        lower(&pg->trim.due, version);
        return;
    }
    if (unknown_hides(s, &id, TREE_KEY)) /* without its tombstone it would be unknown again */
        return;
    const bool is_gone = image_is_gone(s, id.image);
    if (!pass_meet(&t->pass, version, is_gone) && !MUTANT(store_paged_trim_newest)) {
        lower(&pg->trim.kept[is_gone], version);
        return;
    }
    const int index = __builtin_ctz(~t->busy);
    t->busy |= (uint32_t)1 << index;
    t->purges[index] = (struct store_write){
        .kind = STORE_PURGE, .id = id, .pg = pg->id, .done = trimmer_on_purged};
    cache_list_entry(s, entry);
    store_write_start(s, &t->purges[index]);
}

static void trimmer_begin(struct trimmer *t, struct pg *pg)
{
    const struct lanes *lanes = &pg->pool->lanes;
    const struct lane_range range = lanes_of_pg(lanes, pg->id);

    tree_cancel(t->store->trees[TREE_OBJECTS], &t->seek);
    t->seek = (struct tree_seek){
        .from = key_of_lane(lanes->pool, range.first),
        .end = key_of_lane(lanes->pool, range.end),
        .wake = &t->task,
        .read_ahead = READ_AHEAD,
        .wants_tombstones = true,
        .is_background = true,
    };
    pg->trim.due = pg->trim.kept[0] = pg->trim.kept[1] = UINT64_MAX;
    pg->trim.is_searched = true;
}

static void trimmer_end(struct trimmer *t, struct pg *pg)
{
    pass_restart(&t->pass);
    if (pass_displaces(&t->pass, pg->trim.kept)) {
        trimmer_begin(t, pg);
        return;
    }
    pg->trim.is_searched = false;
    list_remove(&pg->trim.in_queue);
}

static void trimmer_step(struct task *task)
{
    struct trimmer *t = container_of(task, struct trimmer, task);
    struct store *s = t->store;
    struct tree_item entry;

    for (uint32_t n = 0; n < STORE_TRIM_STEP; n++) {
        if (list_empty(&t->queue) || t->busy == UINT32_MAX || s->failed != 0) {
            tree_cancel(s->trees[TREE_OBJECTS], &t->seek);
            return;
        }
        struct pg *pg = container_of(t->queue.next, struct pg, trim.in_queue);
        if (!pg->trim.is_searched) {
            t->pass = (struct trim_pass){
                .below = {pg->trim.resident.below[0], pg->trim.resident.below[1]}};
            trimmer_begin(t, pg);
        }
        const int result = seek_step(s, &t->seek, &entry);
        if (result < 0)
            return;
        if (result == 1)
            trimmer_meet(t, pg, &entry);
        else
            trimmer_end(t, pg);
    }
    loop_wake(s->loop, task);
}

static void trimmer_enqueue(struct store *s, struct pg *pg)
{
    if (s->trimmer == NULL) {
        s->trimmer = mem_zalloc(sizeof(*s->trimmer));
        s->trimmer->store = s;
        task_init(&s->trimmer->task, trimmer_step);
        list_init(&s->trimmer->queue);
    }
    list_push(&s->trimmer->queue, &pg->trim.in_queue);
    loop_wake(s->loop, &s->trimmer->task);
}

void trim_halt(struct store *s)
{
    if (s->trimmer != NULL)
        task_cancel(&s->trimmer->task);
}

void trim_free(struct store *s)
{
    free(s->trimmer);
}

void trim_reset(struct pg_trim *trim)
{
    list_remove(&trim->in_queue);
    trim->is_searched = false;
    trim->due = 0;
    trim->resident = (struct trim_pass){0};
}

void trim_note_paged_out(struct store *s, const struct object *tombstone)
{
    lower(&pgs_get(s, placement_pg(s, &tombstone->id))->trim.due, tombstone->version);
}

/* ---- Resident objects ---- */

static bool object_is_trimmable(struct store *s, const struct object *o, uint64_t floor)
{
    const struct work *x = object_work(s, o);

    if (o->gone || o->trimmed || !o->deleted || o->version > floor)
        return false;
    return object_is_at_rest(s, o) && (x == NULL || x->dedups_count == 0) &&
           !unknown_hides(s, &o->id, TREE_KEY);
}

/*
 * A trimmed tombstone leaves memory when cleaning comes to it, which writes a purge in place of a
 * copy (S8). Until then, a restart may bring it back. A frozen one is trimmed once it is paged out.
 */
static void trim_resident(struct store *s, struct pg *pg)
{
    const struct order *order = &pg->orders[ORDER_BY_ENTRY];
    struct pg_trim *trim = &pg->trim;
    struct object *o = NULL;

    pgs_sort(s, pg, STORE_TRIM_STEP);
    struct order_scan scan = order_seek(order, &trim->from);
    scan.wants_tombstones = true;
    for (uint32_t n = 0; n < STORE_TRIM_STEP && (o = order_next(&scan)) != NULL; n++) {
        if (object_is_trimmable(s, o, trim->floor) &&
            pass_meet(&trim->resident, o->version, image_is_gone(s, o->id.image)) &&
            o->state == OBJECT_RING)
            object_trim(s, o);
    }
    trim->from = o != NULL ? order_key_after(order_key_of(order, &o->id)) : (struct order_key){0};
    if (o == NULL)
        pass_restart(&trim->resident);
}

void store_trim(struct store *s, uint64_t pg_id, uint64_t floor)
{
    struct pg *pg = s->tombstones_count > 0 ? pgs_find(s, pg_id) : NULL;

    if (pg == NULL)
        return;
    struct pg_trim *trim = &pg->trim;
    trim->floor = floor;
    trim_resident(s, pg);
    const bool is_due = (floor >= trim->due && trim->due != UINT64_MAX) ||
                        pass_displaces(&trim->resident, trim->kept);
    if (is_due && floor > 0 && pg->pool->groups_count > 0 && list_empty(&trim->in_queue))
        trimmer_enqueue(s, pg);
}
