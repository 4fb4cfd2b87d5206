#include "store/paged/unknown.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/log.h"
#include "store/index/lookup.h"
#include "store/paged/note.h"

struct range {
    struct list link;
    struct unknown_range keys;
};

/* A LOST record on its way. */
struct report {
    struct list link; /* in unknown.held, .logged or .finished */
    struct note note;
    struct catalog_row row;
    struct tree_address page;
    struct store_resolve *op;
};

/* Takes an entry of a lost page from memory into the ring. Look-ups have seen it, so it must not vanish. */
struct rescue {
    struct list link;
    struct store_write write;
};

struct unknown {
    struct store *store;
    struct task task;
    struct list ranges;
    struct list held; /* resolutions, until no rescue is in flight */
    struct list logged, finished;
    struct list rescues;
    uint64_t serial; /* the highest in the catalog and the log */
    uint64_t entry_ranges;
    bool has_news;
};

/* ---- Ranges ---- */

static bool range_overlaps(const struct unknown_range *r, const struct tree_key *first,
                           const struct tree_key *end)
{
    return tree_key_less(&r->first, end) && tree_key_less(first, &r->end);
}

/* False: nothing is left. */
static bool range_clip(struct unknown_range *r, struct tree_key first, struct tree_key end)
{
    if (tree_key_less(&r->first, &first))
        r->first = first;
    if (tree_key_less(&end, &r->end))
        r->end = end;
    return tree_key_less(&r->first, &r->end);
}

/* Of two moduli of a pool, one divides the other. */
static bool range_meets_places(const struct unknown_range *r, const struct unknown_range *other)
{
    const uint32_t modulus = r->modulus < other->modulus ? r->modulus : other->modulus;

    return modulus != 0 && r->pool == other->pool &&
           r->remainder % modulus == other->remainder % modulus;
}

/* All keys and places of a PG. While its pool is not set, that could be any of the pool. */
static struct unknown_range range_of_pg(const struct store *s, uint64_t pg)
{
    const uint32_t id = (uint32_t)(pg >> 32);
    const struct pool_use *pool = placement_find_pool(s, id);
    struct lane_range lanes = {.modulus = 1, .end = LANES_TURN_MAX};

    if (pool != NULL && pool->is_set)
        lanes = lanes_of_pg(&pool->lanes, pg);
    return (struct unknown_range){
        .first = key_of_lane(id, lanes.first),
        .end = key_of_lane(id, lanes.end),
        .pool = id,
        .modulus = lanes.first < lanes.end ? lanes.modulus : 0,
        .remainder = lanes.remainder,
    };
}

static bool range_meets_markers(const struct unknown_range *r, uint64_t image, struct tree_key *end)
{
    const struct tree_key first = key_of_marker(0, &(struct store_id){image, 0});

    *end = tree_key_after(&first, KEY_PREFIX_LAYER);
    return r->modulus == 0 && range_overlaps(r, &first, end);
}

/* Ends a range of markers with its last stored image, so that it spares later ones. False: it has none. */
static bool range_clip_markers(const struct store *s, struct unknown_range *r)
{
    struct tree_key last = {0}, end;

    list_for_each (root, &s->usage->all_roots) {
        list_for_each (l, &container_of(root, struct root_use, in_all)->images) {
            const struct image_use *image = container_of(l, struct image_use, in_root);
            if (image->is_stored && range_meets_markers(r, image->by_id.key, &end) &&
                tree_key_less(&last, &end))
                last = end;
        }
    }
    return range_clip(r, r->first, last);
}

static void range_remove(struct unknown *u, struct range *range)
{
    u->entry_ranges -= range->keys.modulus != 0;
    list_remove(&range->link);
    free(range);
}

void unknown_add(struct store *s, const struct unknown_range *range)
{
    struct unknown *u = s->unknown;
    struct list *before = u->ranges.prev;

    if (range->serial > u->serial)
        u->serial = range->serial;
    if (!tree_key_less(&range->first, &range->end))
        return;
    for (; before != &u->ranges; before = before->prev) {
        const struct unknown_range *r = &container_of(before, struct range, link)->keys;
        if (r->serial < range->serial)
            break;
        if (r->serial == range->serial && r->pool == range->pool && r->modulus == range->modulus &&
            r->remainder == range->remainder)
            return;
    }
    struct range *added = mem_zalloc(sizeof(*added));
    added->keys = *range;
    list_init(&added->link);
    list_push_front(before, &added->link);
    if (range->modulus != 0) {
        u->entry_ranges++;
        lane_sums_taint(s, range);
        pgs_get(s, (uint64_t)range->pool << 32 | range->remainder);
    }
    cache_enable(s);
}

const struct unknown_range *unknown_next(const struct store *s, const struct unknown_range *after)
{
    const struct list *ranges = &s->unknown->ranges;
    const struct list *next =
        after == NULL ? ranges->next : container_of(after, struct range, keys)->link.next;

    return next == ranges ? NULL : &container_of(next, struct range, link)->keys;
}

/* If the range's PG has been split since, the other half of each split stays unknown. */
static void range_keep_siblings(struct store *s, const struct unknown_range *r,
                                const struct unknown_range *resolved)
{
    const struct pool_use *pool = placement_find_pool(s, r->pool);

    for (uint32_t modulus = r->modulus; 2 * modulus <= resolved->modulus; modulus *= 2) {
        struct unknown_range sibling = *r;
        sibling.modulus = 2 * modulus;
        sibling.remainder = (resolved->remainder + modulus) % sibling.modulus;
        if (pool != NULL && pool->is_set && modulus >> __builtin_ctz(modulus) == pool->lanes.odd) {
            const struct lane_range lanes =
                lanes_of_places(&pool->lanes, sibling.modulus, sibling.remainder);
            range_clip(&sibling, key_of_lane(r->pool, lanes.first),
                       key_of_lane(r->pool, lanes.end));
        }
        unknown_add(s, &sibling);
    }
}

static void ranges_resolve(struct store *s, const struct unknown_range *resolved)
{
    struct unknown *u = s->unknown;

    if (resolved->serial > u->serial)
        u->serial = resolved->serial;
    for (struct list *l = u->ranges.next; l != &u->ranges;) {
        struct range *range = container_of(l, struct range, link);
        l = l->next;
        if (range->keys.serial > resolved->serial || !range_meets_places(&range->keys, resolved))
            continue;
        if (!MUTANT(store_paged_resolve_all))
            range_keep_siblings(s, &range->keys, resolved);
        range_remove(u, range);
    }
}

void unknown_published(struct store *s)
{
    for (struct list *l = s->unknown->ranges.next; l != &s->unknown->ranges;) {
        struct range *range = container_of(l, struct range, link);
        l = l->next;
        if (range->keys.modulus == 0 && !range_clip_markers(s, &range->keys))
            range_remove(s->unknown, range);
    }
}

/* ---- Questions ---- */

/* By root: new layers and clones of an old root stay unknown, since they depend on the layers below. */
static bool range_spares(const struct unknown_range *r, uint64_t image)
{
    return r->last_root != 0 &&
           store_layer_root(image) + MUTANT(store_paged_bound_too_low) > r->last_root;
}

static bool range_hides(struct store *s, const struct unknown_range *r, const struct store_id *id,
                        uint32_t prefix)
{
    const struct pool_use *pool = placement_find_pool(s, r->pool);

    if (range_spares(r, id->image))
        return false;
    if (pool == NULL || !pool->is_set || !placement_decide(s, pool, id))
        return true;
    const uint64_t place = placement_place(s, pool, id);
    if (place % r->modulus != r->remainder)
        return false;
    struct tree_key first = key_of_entry(r->pool, lanes_lane(&pool->lanes, place), id);
    const struct tree_key end = tree_key_after(&first, prefix);
    memset(first.bytes + prefix, 0, TREE_KEY - prefix);
    return range_overlaps(r, &first, &end);
}

bool unknown_hides(struct store *s, const struct store_id *id, uint32_t prefix)
{
    uint32_t pool = 0;

    if (s->unknown->entry_ranges == 0 || MUTANT(store_paged_lost_is_absent))
        return false;
    const bool has_pool =
        store_pool_of(s, id->image, &pool) ||
        (s->config.pool_of != NULL && s->config.pool_of(s->config.arg, id->image, &pool));
    for (const struct unknown_range *r = NULL; (r = unknown_next(s, r)) != NULL;) {
        if (r->modulus != 0 && (!has_pool || r->pool == pool) && range_hides(s, r, id, prefix))
            return true;
    }
    return false;
}

bool unknown_hides_markers(const struct store *s, uint64_t image)
{
    struct tree_key end;

    for (const struct unknown_range *r = NULL; (r = unknown_next(s, r)) != NULL;) {
        if (range_meets_markers(r, image, &end))
            return true;
    }
    return false;
}

uint64_t unknown_count(const struct store *s)
{
    return s->unknown->entry_ranges;
}

/* The serial of the PG's newest range that does not spare the image. None spares image 0. */
static uint64_t unknown_newest_serial(struct store *s, uint64_t pg, uint64_t image)
{
    uint64_t serial = 0;

    if (s->unknown->entry_ranges == 0)
        return 0;
    const struct unknown_range whole = range_of_pg(s, pg);
    for (const struct unknown_range *r = NULL; (r = unknown_next(s, r)) != NULL;) {
        if (range_meets_places(r, &whole) && range_overlaps(r, &whole.first, &whole.end) &&
            !range_spares(r, image))
            serial = r->serial;
    }
    return serial;
}

uint64_t store_unknown(struct store *s, uint64_t pg)
{
    return unknown_newest_serial(s, pg, 0);
}

bool store_unknown_in(struct store *s, uint64_t pg, uint64_t image)
{
    return unknown_newest_serial(s, pg, image) != 0;
}

uint32_t store_unknown_ranges(struct store *s, uint64_t pg, struct store_range *out,
                              uint32_t out_max)
{
    const struct unknown_range whole = range_of_pg(s, pg);
    uint32_t count = 0;

    for (const struct unknown_range *r = NULL; (r = unknown_next(s, r)) != NULL;) {
        struct unknown_range part = *r;
        if (!range_meets_places(r, &whole) || !range_clip(&part, whole.first, whole.end))
            continue;
        if (count < out_max)
            out[count] = (struct store_range){key_export(part.first), key_export(part.end),
                                              part.newest, part.last_root};
        count++;
    }
    return count;
}

/* ---- Markers that a rebuild restores ---- */

uint64_t unknown_last_markers(const struct store *s)
{
    uint64_t serial = 0;

    for (const struct unknown_range *r = NULL; (r = unknown_next(s, r)) != NULL;) {
        if (r->modulus == 0)
            serial = r->serial;
    }
    return serial;
}

bool unknown_has_marker(const struct store *s, const struct tree_key *key)
{
    for (const struct unknown_range *r = NULL; (r = unknown_next(s, r)) != NULL;) {
        if (r->modulus == 0 && !tree_key_less(key, &r->first) && tree_key_less(key, &r->end))
            return true;
    }
    return false;
}

void unknown_forget_markers(struct store *s, uint64_t serial)
{
    check(s->open != NULL);
    for (struct list *l = s->unknown->ranges.next; l != &s->unknown->ranges;) {
        struct range *range = container_of(l, struct range, link);
        l = l->next;
        if (range->keys.modulus == 0 && range->keys.serial <= serial)
            range_remove(s->unknown, range);
    }
}

/* ---- LOST records ---- */

static void report_move(struct report *r, struct list *to)
{
    list_remove(&r->link);
    list_push(to, &r->link);
}

/* A resolution only takes effect here, behind the records of its ranges. */
static uint32_t report_encode(struct store *s, struct note *n, uint8_t *record)
{
    const struct report *r = container_of(n, struct report, note);
    uint8_t row[TREE_KEY + CATALOG_VALUE_MAX];
    const struct tree_item item = catalog_row_encode(&r->row, row + TREE_KEY);

    if (r->row.kind == KEY_RESOLVED)
        ranges_resolve(s, &r->row.range);
    memcpy(row, &item.key, TREE_KEY);
    return lost_encode(record,
                       &(struct record_lost){r->page, row, TREE_KEY + (uint32_t)item.value.len});
}

static void report_finish(struct store *s, struct note *n)
{
    note_drop(s, n);
    report_move(container_of(n, struct report, note), &s->unknown->finished);
    unknown_wake(s);
}

static struct report *report_create(enum key_kind kind, const struct unknown_range *range,
                                    struct store_resolve *op)
{
    struct report *r = mem_zalloc(sizeof(*r));

    r->note = (struct note){.encode = report_encode,
                            .durable = report_finish,
                            .bytes_max = RECORD_LOST_HEADER + RECORD_LOST_ROW_MAX};
    note_init(&r->note);
    list_init(&r->link);
    r->row = (struct catalog_row){kind, .range = *range};
    r->op = op;
    return r;
}

static void report_log(struct store *s, struct report *r)
{
    if (r->row.kind == KEY_UNKNOWN) {
        r->row.range.serial = s->unknown->serial + 1;
        unknown_add(s, &r->row.range);
    }
    report_move(r, &s->unknown->logged);
    note_log(s, &r->note);
    unknown_wake(s);
}

int unknown_replay(struct store *s, const uint8_t *record, uint32_t len)
{
    struct record_lost lost;
    struct catalog_row row;

    if (lost_decode(record, len, &lost) != 0 || lost.row_len < TREE_KEY)
        return -EBADMSG;
    struct tree_item item = {.value = {lost.row + TREE_KEY, lost.row_len - TREE_KEY}};
    memcpy(&item.key, lost.row, TREE_KEY);
    if (catalog_row_decode(&item, &row) != 0 ||
        (row.kind != KEY_UNKNOWN && row.kind != KEY_RESOLVED))
        return -EBADMSG;
    if (row.kind == KEY_RESOLVED)
        ranges_resolve(s, &row.range);
    else
        unknown_add(s, &row.range);
    if (lost.page.slot != 0)
        tree_mark_lost(s->trees[TREE_OBJECTS], &lost.page, &row.range.first, &row.range.end);
    return 0;
}

static bool pool_is_set(const struct store *s, uint32_t id)
{
    const struct pool_use *pool = placement_find_pool(s, id);

    return pool != NULL && pool->is_set;
}

void store_resolve_start(struct store *s, struct store_resolve *op)
{
    struct unknown *u = s->unknown;
    struct unknown_range range = range_of_pg(s, op->pg);

    range.serial = op->serial < u->serial ? op->serial : u->serial;
    const bool is_due = range.serial != 0 && store_unknown(s, op->pg) != 0;
    op->result = 0;
    report_move(report_create(KEY_RESOLVED, &range, op), is_due ? &u->held : &u->finished);
    unknown_wake(s);
}

void store_inherit_start(struct store *s, struct store_resolve *op)
{
    struct unknown_range range = range_of_pg(s, op->pg);
    const bool has_keys =
        range_clip(&range, key_import(op->range.first), key_import(op->range.end));

    range.newest = op->range.newest;
    range.last_root = op->range.last_root;
    op->result = pool_is_set(s, range.pool) && range.modulus != 0 ? 0 : -ENOTSUP;
    struct report *r = report_create(KEY_UNKNOWN, &range, op);
    if (op->result != 0 || !has_keys) {
        report_finish(s, &r->note);
        return;
    }
    cache_spare_pinned(s);
    report_log(s, r);
}

/* ---- Losing a page ---- */

static void rescue_on_done(struct store_write *w)
{
    struct rescue *r = container_of(w, struct rescue, write);

    if (w->result != 0) /* the next start finds it unknown */
        store_fail(w->store, w->result, "an object of a lost index page cannot be logged");
    unknown_wake(w->store);
    list_remove(&r->link);
    free(r);
}

static void rescue_start(struct store *s, const struct object *o, const void *arg)
{
    const struct unknown_range *page = arg;
    const struct store_id *id = &o->id;
    const struct tree_key key = placement_entry_key(s, id);

    if (tree_key_less(&key, &page->first) || !tree_key_less(&key, &page->end))
        return;
    struct rescue *r = mem_zalloc(sizeof(*r));

    r->write = (struct store_write){
        .kind = STORE_DEDUP, .id = *id, .pg = object_pg(s, o), .done = rescue_on_done};
    list_init(&r->link);
    list_push(&s->unknown->rescues, &r->link);
    store_write_start(s, &r->write);
}

static void rescue_untaken(struct store *s, const struct object *o,
                           const struct unknown_range *page)
{
    if (!object_is_hidden(s, o) && (o->state == OBJECT_CLEAN || object_work(s, o)->base != NULL))
        rescue_start(s, o, page);
}

/* Until its TAKE is composed, the object of a write depends on its page too, and so does an ADOPT's source. */
static void rescue_written(struct store *s, const struct list *writes,
                           const struct unknown_range *page)
{
    list_for_each (l, writes) {
        const struct store_write *w = container_of(l, struct store_write, link);
        if (w->done != rescue_on_done)
            rescue_untaken(s, w->object, page);
        if (w->kind == STORE_ADOPT && w->record == NULL &&
            !MUTANT(store_share_paged_source_is_lost))
            rescue_untaken(s, object_find(s, &(struct store_id){w->from, w->id.object}), page);
    }
}

/* A page's keys also span the gaps between this disk's PGs, where it had nothing to lose. */
static void lose_entries(struct store *s, const struct pool_use *pool,
                         const struct unknown_range *page)
{
    for (uint32_t i = 0; i < pool->lanes.pg_count && pool->groups_count > 0; i++) {
        const uint64_t pg = (uint64_t)pool->lanes.pool << 32 | i;
        struct unknown_range range = range_of_pg(s, pg);
        range.newest = page->newest;
        range.last_root = pool->last_root;
        if (range_clip(&range, page->first, page->end) && placement_may_have_entries(pool, pg))
            report_log(s, report_create(KEY_UNKNOWN, &range, NULL));
    }
}

/* The page's own record has all its keys, and so stands for its markers too. */
static void lose_page(struct store *s, struct tree_address address,
                      const struct unknown_range *page)
{
    struct report *r = report_create(KEY_UNKNOWN, page, NULL);
    const bool is_blocking = store_set_blocking(s, false);

    log_error("store", "an index page is lost osd=%u slot=%" PRIu64, s->super.osd, address.slot);
    cache_spare_pinned(s);
    list_for_each (l, &s->placement->all_pools)
        lose_entries(s, container_of(l, struct pool_use, in_all), page);
    r->page = address;
    report_log(s, r);
    tree_mark_lost(s->trees[TREE_OBJECTS], &address, &page->first, &page->end);
    if (key_kind(&page->first) != KEY_MARKER && s->failed == 0) {
        rescue_written(s, &s->writes, page);
        rescue_written(s, &s->deferred, page);
        cache_evacuate(s, rescue_start, page);
    }
    seeks_invalidate(s);
    s->counters.bad_pages_total++;
    s->unknown->has_news = true;
    store_set_blocking(s, is_blocking);
}

void unknown_note_lost(struct store *s, const struct tree_pointer *page)
{
    lose_page(s, page->address,
              &(struct unknown_range){page->first, page->end, .newest = page->summary.newest});
}

/* Frozen objects first leave the index, or they would seem to have survived their page. */
bool unknown_declare_losses(struct store *s)
{
    const struct tree *t = s->trees[TREE_OBJECTS];
    bool has_declared = false;

    if (t == NULL || s->loop == NULL || s->failed != 0)
        return false;
    for (const struct tree_damage *d = NULL; (d = tree_next_damage(t, d)) != NULL;) {
        if (d->state != TREE_BAD)
            continue;
        if (s->checkpoint.state == CHECKPOINT_RELEASING && s->changes.frozen.count > 0) {
            seeks_sleep(s, &s->unknown->task);
            break;
        }
        lose_page(s, d->address, &(struct unknown_range){d->first, d->end, .newest = d->newest});
        has_declared = true;
    }
    return has_declared;
}

/* ---- The task ---- */

static void unknown_step(struct task *task)
{
    struct unknown *u = container_of(task, struct unknown, task);
    struct store *s = u->store;

    unknown_declare_losses(s);
    while (list_empty(&u->rescues) && !list_empty(&u->held))
        report_log(s, container_of(u->held.next, struct report, link));
    while (s->failed != 0 && !list_empty(&u->logged))
        report_finish(s, &container_of(u->logged.next, struct report, link)->note);
    for (struct list *l; (l = list_pop(&u->finished)) != NULL;) {
        struct report *r = container_of(l, struct report, link);
        struct store_resolve *op = r->op;
        free(r);
        if (op != NULL && s->failed != 0)
            op->result = -EIO;
        if (op != NULL)
            op->done(op);
    }
    const bool tells = u->has_news && s->open == NULL && s->config.lost != NULL;
    u->has_news = false;
    if (tells)
        s->config.lost(s->config.arg);
}

void unknown_wake(struct store *s)
{
    lookup_wake(s, &s->unknown->task);
}

bool unknown_is_quiet(const struct store *s)
{
    const struct unknown *u = s->unknown;

    return list_empty(&u->held) && list_empty(&u->logged) && list_empty(&u->finished);
}

void unknown_init(struct store *s)
{
    struct unknown *u = mem_zalloc(sizeof(*u));

    u->store = s;
    task_init(&u->task, unknown_step);
    list_init(&u->ranges);
    list_init(&u->held);
    list_init(&u->logged);
    list_init(&u->finished);
    list_init(&u->rescues);
    s->unknown = u;
}

void unknown_halt(struct store *s)
{
    task_cancel(&s->unknown->task);
}

void unknown_free(struct store *s)
{
    struct unknown *u = s->unknown;
    struct list *reports[] = {&u->held, &u->logged, &u->finished};

    for (size_t i = 0; i < COUNT_OF(reports); i++) {
        while (!list_empty(reports[i]))
            free(container_of(list_pop(reports[i]), struct report, link));
    }
    while (!list_empty(&u->rescues))
        free(container_of(list_pop(&u->rescues), struct rescue, link));
    while (!list_empty(&u->ranges))
        free(container_of(list_pop(&u->ranges), struct range, link));
    free(u);
}
