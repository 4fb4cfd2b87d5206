#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "store/paged/pages.h"
#include "store/scrub/scrub.h"
#include "store/index/walk.h"

/*
 * Finds and reports the bad blocks and index pages in *suspect* groups of slots: those that scrub
 * could not verify by their checksum sums.
 *
 * Nothing maps a slot to its owner. So the search visits every page and object, and reads those of
 * their blocks that lie in a suspect group. Pages come first, since their addresses are known
 * without reading a leaf.
 *
 *     OBJECT_PAGES --> CATALOG_PAGES --> ROW_PAGES --> CHECKPOINT_PAGE --> OBJECTS --> ENDED
 *
 * On an HDD, a checkpoint can move a leaf behind the walk (index/walk.h). So the objects are then
 * walked again, for the groups in which nothing was found. What is left waits for the next round.
 */

enum {
    LOCATE_STEP = 512, /* pages or objects that one step looks at */
    READ_BLOCKS = 32,
    PAGE_READS = 2,
    WALKS_MAX = 3,
};

enum locate_state {
    LOCATE_OBJECT_PAGES,
    LOCATE_CATALOG_PAGES,
    LOCATE_ROW_PAGES,
    LOCATE_CHECKPOINT_PAGE,
    LOCATE_OBJECTS,
    LOCATE_ENDED
};

struct locate {
    struct store *s;
    struct task *wake;
    uint64_t *groups;
    uint64_t groups_count;
    bool *is_explained; /* for each of them: something bad was found in it */
    uint32_t walks;
    uint8_t *buf;
    enum locate_state state;
    bool is_reading, has_read;

    struct tree_seek seek;
    uint64_t cursor; /* the next row, or 1 after the checkpoint page */
    struct tree_pointer page;
    uint64_t generation; /* of the trees, when the page was met */
    uint64_t copies[2];  /* its suspect slots that are left */
    uint32_t copies_count, page_reads;
    struct loop_op op;

    struct object_walk walk;
    /* Suspect blocks that are left of the object, [1] of its prepared version. */
    uint64_t wanted[2][STORE_BLOCKS_MAX / 64];
    struct store_read read;
    uint64_t slots[READ_BLOCKS]; /* of that read */
    bool is_careful;             /* a read has failed: one block at a time, so that each is named */
};

static int group_compare(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

static const uint64_t *suspect_of(const struct locate *l, uint64_t slot)
{
    const uint64_t group = slot / SLOTS_GROUP;

    return bsearch(&group, l->groups, l->groups_count, sizeof(group), group_compare);
}

static bool is_suspect(const struct locate *l, uint64_t slot)
{
    return slot_is_real(slot) && suspect_of(l, slot) != NULL;
}

static void suspect_explain(struct locate *l, uint64_t slot)
{
    if (is_suspect(l, slot))
        l->is_explained[suspect_of(l, slot) - l->groups] = true;
}

/* Returns false if none is left. */
static bool suspects_keep_unexplained(struct locate *l)
{
    uint64_t kept = 0;

    for (uint64_t i = 0; i < l->groups_count; i++) {
        if (!l->is_explained[i] && l->groups[i] * SLOTS_GROUP < PAGES_LOGDEV_FIRST)
            l->groups[kept++] = l->groups[i];
        l->is_explained[i] = false;
    }
    l->groups_count = kept;
    return kept > 0;
}

static void locate_enter(struct locate *l, enum locate_state state)
{
    const bool has_data = l->groups[0] * SLOTS_GROUP < PAGES_LOGDEV_FIRST;

    l->state = state == LOCATE_OBJECTS && !has_data ? LOCATE_ENDED : state;
    l->cursor = 0;
    l->seek = (struct tree_seek){
        .end = tree_key_end, .wake = l->wake, .is_background = true, .skips_leaves = true};
}

static void locate_end_read(struct locate *l)
{
    l->is_reading = false;
    l->has_read = true;
    loop_wake(l->s->loop, l->wake);
}

/* ---- Pages ---- */

/* NULL: the pages of this state are in none. */
static struct tree *locate_tree(const struct locate *l)
{
    if (l->state > LOCATE_CATALOG_PAGES)
        return NULL;
    return l->s->trees[l->state == LOCATE_OBJECT_PAGES ? TREE_OBJECTS : TREE_CATALOG];
}

/* As tree_next_page(). */
static int page_next(struct locate *l)
{
    const struct tree_page *contents;

    if (locate_tree(l) != NULL)
        return tree_next_page(locate_tree(l), &l->seek, &l->page, &contents);
    if (l->state == LOCATE_CHECKPOINT_PAGE) {
        l->page.address = l->s->checkpoint.address;
        return l->cursor++ == 0;
    }
    const bool is_found = space_find_row_page(l->s, &l->cursor, &l->page.address);
    l->cursor++;
    return is_found;
}

/* After a checkpoint the slot may hold something else. A page that was bad indeed is met again in the next round. */
static bool page_is_current(const struct locate *l)
{
    struct tree_address now;
    uint64_t row = l->cursor - 1;

    if (l->state == LOCATE_ROW_PAGES)
        return space_find_row_page(l->s, &row, &now) && tree_address_equal(&now, &l->page.address);
    return l->generation == tree_generation(l->s->trees[TREE_OBJECTS]);
}

static void page_report(struct locate *l, uint64_t slot)
{
    struct store *s = l->s;

    log_warn("store", "scrub: bad page of the index osd=%u device=%s block=%llu", s->super.osd,
             slot >= PAGES_LOGDEV_FIRST ? "log" : "disk",
             (unsigned long long)(slot % PAGES_LOGDEV_FIRST));
    s->counters.scrub_bad_total++;
    suspect_explain(l, slot);
    if (locate_tree(l) != NULL)
        tree_report_damage(locate_tree(l), &l->page);
    else if (l->state == LOCATE_ROW_PAGES)
        space_report_row(s, l->cursor - 1);
    checkpoint_want(s);
}

static void page_on_read(struct loop_op *op)
{
    locate_end_read(container_of(op, struct locate, op));
}

static void page_take_read(struct locate *l)
{
    const bool is_bad =
        l->op.result != STORE_BLOCK || !tree_address_matches(&l->page.address, l->buf);

    if (is_bad && ++l->page_reads < PAGE_READS)
        return;
    l->page_reads = 0;
    l->copies_count--;
    if (is_bad && page_is_current(l))
        page_report(l, l->copies[l->copies_count]);
}

/* False: it waits. */
static bool pages_advance(struct locate *l, uint32_t *blocks)
{
    if (l->copies_count > 0) {
        l->is_reading = true;
        ++*blocks;
        loop_op_init(&l->op, page_on_read);
        pages_read(l->s, &l->op, l->buf, l->copies[l->copies_count - 1], 1);
        return false;
    }
    const int result = page_next(l);
    if (result == 0)
        locate_enter(l, l->state + 1);
    if (result == -EBADMSG) /* the tree knows */
        checkpoint_want(l->s);
    if (result != 1)
        return result == 0 || result == -EBADMSG;
    l->generation = tree_generation(l->s->trees[TREE_OBJECTS]);
    if (is_suspect(l, l->page.address.mirror))
        l->copies[l->copies_count++] = l->page.address.mirror;
    if (is_suspect(l, l->page.address.slot))
        l->copies[l->copies_count++] = l->page.address.slot;
    return true;
}

/* ---- Objects ---- */

static void want_suspects(const struct locate *l, const struct map *m, uint32_t runs,
                          uint64_t *wanted)
{
    for (uint32_t i = 0; i < runs; i++) {
        const struct map_run run = map_run(m, i);
        if (slot_is_real(run.slot) &&
            (is_suspect(l, run.slot) ||
             (run.count > 1 && is_suspect(l, run.slot + run.count - 1)))) {
            for (uint32_t k = 0; k < run.count; k++)
                bitmap_set(wanted, run.first + k, is_suspect(l, run.slot + k));
        }
    }
}

static bool object_is_wanted(const struct locate *l)
{
    return bitmap_end(l->wanted[0]) + bitmap_end(l->wanted[1]) > 0;
}

static void object_on_read(struct store_read *r)
{
    locate_end_read(container_of(r, struct locate, read));
}

/* The prepared version comes first, and is read as the newest: if it is committed meanwhile, its blocks are not missed. */
static uint32_t object_read_next(struct locate *l, const struct object *o)
{
    const bool is_prepared = bitmap_end(l->wanted[1]) > 0;
    const uint32_t first = bitmap_next(l->wanted[is_prepared], 0);
    const uint32_t most =
        l->is_careful ? 1 : (uint32_t)least_of(READ_BLOCKS, STORE_BLOCKS_MAX - first);
    const struct work *x = object_work(l->s, o);
    uint32_t count = 1;
    struct layout layout;

    while (count < most && bitmap_has(l->wanted[is_prepared], first + count))
        count++;
    if (is_prepared && x != NULL && x->prepared != NULL)
        prepared_read(o, x->prepared, &layout);
    else
        object_read(o, &layout);
    for (uint32_t i = 0; i < count; i++)
        l->slots[i] = layout_slot(&layout, first + i);
    l->read = (struct store_read){.id = o->id,
                                  .offset = first * STORE_BLOCK,
                                  .len = count * STORE_BLOCK,
                                  .buf = l->buf,
                                  .newest = is_prepared,
                                  .done = object_on_read};
    l->is_reading = true;
    l->s->own_reads++;
    store_read_start(l->s, &l->read);
    return count;
}

static void object_take_read(struct locate *l)
{
    const struct store_read *r = &l->read;
    const uint32_t first = r->offset / STORE_BLOCK, count = r->len / STORE_BLOCK;
    const bool is_bad = r->result == -EBADMSG || r->result == -EIO;

    l->is_careful |= is_bad;
    if (r->result == -EIO && count > 1)
        return;
    for (uint32_t b = first; b < (is_bad ? r->bad_block + 1 : first + count); b++)
        l->wanted[r->newest][b / 64] &= ~((uint64_t)1 << (b % 64));
    if (!is_bad)
        return;
    suspect_explain(l, l->slots[r->bad_block - first]);
    scrub_tell_bad(l->s, &r->id, l->walk.cursor.pg, r->bad_block, r->result);
}

static void object_consider(struct locate *l, const struct object *o)
{
    const struct work *x = object_work(l->s, o);

    want_suspects(l, o->map, o->runs, l->wanted[0]);
    if (x != NULL && x->prepared != NULL)
        want_suspects(l, x->prepared->map, x->prepared->runs, l->wanted[1]);
    l->is_careful = false;
    if (object_is_wanted(l))
        object_walk_pin(&l->walk);
}

/* False: it waits. */
static bool objects_advance(struct locate *l, uint32_t *blocks)
{
    if (l->walk.is_waiting)
        return false;
    const struct object *o = object_is_wanted(l) ? object_walk_pinned(&l->walk) : NULL;
    if (o != NULL) {
        *blocks += object_read_next(l, o);
        return false;
    }
    memset(l->wanted, 0, sizeof(l->wanted));
    o = object_walk_next(&l->walk);
    if (o != NULL)
        object_consider(l, o);
    if (!l->walk.has_ended)
        return true;
    if (object_walk_is_overtaken(&l->walk) && ++l->walks < WALKS_MAX &&
        suspects_keep_unexplained(l))
        object_walk_rewind(&l->walk);
    else
        locate_enter(l, LOCATE_ENDED);
    return true;
}

static void locate_on_walked(struct object_walk *w)
{
    loop_wake(w->s->loop, container_of(w, struct locate, walk)->wake);
}

/* ---- The machine ---- */

enum scrub_progress locate_step(struct locate *l, uint32_t *blocks)
{
    if (l->is_reading)
        return SCRUB_WAITS;
    if (l->has_read && l->state == LOCATE_OBJECTS)
        object_take_read(l);
    else if (l->has_read)
        page_take_read(l);
    l->has_read = false;
    for (uint32_t i = 0; i < LOCATE_STEP && l->state != LOCATE_ENDED; i++) {
        if (!(l->state == LOCATE_OBJECTS ? objects_advance(l, blocks) : pages_advance(l, blocks)))
            return SCRUB_WAITS;
    }
    return l->state == LOCATE_ENDED ? SCRUB_ENDED : SCRUB_CONTINUES;
}

struct locate *locate_new(struct store *s, struct task *wake, uint64_t *groups, uint64_t count)
{
    struct locate *l = mem_zalloc(sizeof(*l));

    check(count > 0);
    qsort(groups, count, sizeof(*groups), group_compare);
    l->s = s;
    l->wake = wake;
    l->groups = groups;
    l->groups_count = count;
    l->is_explained = mem_zalloc(count * sizeof(*l->is_explained));
    l->buf = mem_alloc_aligned((size_t)READ_BLOCKS * STORE_BLOCK, STORE_BLOCK);
    object_walk_init(&l->walk, s, locate_on_walked);
    locate_enter(l, LOCATE_OBJECT_PAGES);
    return l;
}

void locate_free(struct locate *l)
{
    if (l == NULL)
        return;
    object_walk_deinit(&l->walk);
    free(l->groups);
    free(l->is_explained);
    free(l->buf);
    free(l);
}
