#include <errno.h>

#include "store/index/lookup.h"
#include "store/paged/entry.h"

/*
 * Lists the objects of a placement group (PG) with a cursor.
 *
 * A listing merges the PG's resident objects (those in the in-memory index) with the PG's key range
 * of the on-disk tree. Each call searches both again from the cursor's position, so objects may
 * move between the two at any time without being missed.
 *
 * A *layer* holds the objects that an image wrote between two snapshots; `image` in an id or a
 * cursor names a layer. A *lane* is a slice of the placement hash, and a PG is a range of lanes.
 * The tree has two keys for each object: its *entry*, which holds its state and is sorted by lane,
 * and an empty *marker*, which is sorted by layer, so that one layer can be listed cheaply.
 *
 * The caller may restrict the cursor to one layer (`image`), to a range of keys (`within`), or to
 * objects with a prepared, uncommitted version (`only_prepared`). It may leave out the live objects
 * of some lanes (`equal_lanes`). The cursor's `position` is the layer and object that it passed last.
 *
 * Of the objects that are too old to be listed, the cursor takes two *notes*: the highest version
 * (`below`), and the highest version in a layer that still exists (`there`). Tombstones older than
 * the version `graves` are not noted.
 *
 * seek_ask() searches the tree. It returns 1 if it found an item, 0 if there is none, -EAGAIN while
 * a page is being read, -EINTR if it has just declared a bad page lost, or another -errno.
 */

enum { READ_AHEAD = 8 }; /* leaves */

/* One call. */
struct listing {
    struct store *store;
    struct store_cursor *cursor;
    const struct pg *pg;
    const struct order *order;
    uint64_t above; /* only higher versions are listed */
    bool takes_notes;
    bool has_tree; /* the tree may have objects for this listing */

    struct order_scan scan;
    struct seek_query query;
    struct tree_key resident_end;

    /* The next of each side, with tree_key_end if there is none. */
    const struct object *resident;
    struct tree_key resident_key;
    struct seek_answer stored;
    bool has_resident, has_stored;
};

static bool cursor_has_position(const struct store_cursor *c)
{
    return c->position[0] != 0 || c->position[1] != 0;
}

static struct tree_key listing_key(const struct listing *l, uint32_t lane,
                                   const struct store_id *id)
{
    return l->order->kind == ORDER_BY_MARKER ? key_of_marker(lane, id)
                                             : key_of_entry(l->pg->pool->lanes.pool, lane, id);
}

static struct tree_key listing_key_of(const struct listing *l, const struct store_id *id)
{
    return listing_key(l, placement_lane(l->store, l->pg->pool, id), id);
}

static struct tree_key listing_lane_key(const struct listing *l, uint32_t lane)
{
    const struct store_id first = {.image =
                                       l->order->kind == ORDER_BY_MARKER ? l->cursor->image : 0};

    return listing_key(l, lane, &first);
}

static struct tree_key key_max(struct tree_key a, struct tree_key b)
{
    return tree_key_less(&a, &b) ? b : a;
}

static struct tree_key key_min(struct tree_key a, struct tree_key b)
{
    return tree_key_less(&a, &b) ? a : b;
}

/* Lists one layer by its markers, unless some were lost with a bad page. Entries yield a layer in
 * the same order as its markers, so a listing may fall back on them. */
static enum order_kind listing_order(const struct store *s, const struct store_cursor *c)
{
    const bool has_markers =
        c->image != 0 && c->within == NULL && !unknown_hides_markers(s, c->image);

    return has_markers && (!cursor_has_position(c) || c->position[0] == c->image) ? ORDER_BY_MARKER
                                                                                  : ORDER_BY_ENTRY;
}

/* Positions both sides at the cursor. A resident object belongs to the PG that is recorded in it,
 * so it may lie outside the PG's lanes. */
static void listing_seek(struct listing *l)
{
    const struct store_cursor *c = l->cursor;
    const struct pool_use *pool = l->pg->pool;
    const struct lane_range lanes =
        pool->is_set ? lanes_of_pg(&pool->lanes, l->pg->id) : (struct lane_range){0};
    /* `skip` is the part of the PG to leave out at its start, in 65,536ths. */
    const uint32_t skipped = (uint32_t)((uint64_t)(lanes.end - lanes.first) * c->skip >> 16);
    struct tree_key from = listing_lane_key(l, skipped > 0 ? lanes.first + skipped : 0);

    l->resident_end = listing_lane_key(l, LANES_TURN_MAX); /* past the last lane of any pool */
    if (cursor_has_position(c)) {
        const struct tree_key last =
            listing_key_of(l, &(struct store_id){c->position[0], c->position[1]});
        from =
            tree_key_after(&last, l->order->kind == ORDER_BY_MARKER ? KEY_PREFIX_OBJECT : TREE_KEY);
    }
    if (c->within != NULL) {
        from = key_min(key_max(from, key_import(c->within->first)), l->resident_end);
        l->resident_end = key_min(l->resident_end, key_import(c->within->end));
    }
    const struct store_id id = key_id(&from);
    const struct order_key start = order_key_make(l->order->kind, key_lane(&from), &id);
    l->scan = order_seek(l->order, &start);
    l->query.from = key_max(from, listing_lane_key(l, lanes.first));
    l->query.end = key_min(l->resident_end, listing_lane_key(l, lanes.end));
    if (c->equal_lanes != NULL) {
        check(c->image == 0);
        l->query.equal_lanes = c->equal_lanes;
        l->query.first_lane = lanes.first;
        l->query.lanes_count = lanes.end - lanes.first;
    }
}

/* The version from which objects matter, if those up to `bound` do not. Version 0 is listed with bound 0. */
static uint64_t version_after(uint64_t bound)
{
    return bound == 0 || bound == UINT64_MAX ? bound : bound + 1;
}

/* The tree is not searched if no object has ever left memory (`may_miss`), or if the pool has never
 * had an entry (`groups_count`). Prepared objects are always resident. */
static bool listing_has_tree(const struct listing *l)
{
    const struct store_cursor *c = l->cursor;

    if (!l->store->may_miss || l->pg->pool->groups_count == 0 || c->only_prepared ||
        c->only_resident)
        return false;
    if (c->image == 0)
        return true;
    const struct image_use *image = usage_find_image(l->store, c->image);
    return image != NULL && image->tallies[TALLY_PAGED_OUT].entries > 0 &&
           image->root->pool == l->pg->pool;
}

static void listing_init(struct listing *l)
{
    const struct store_cursor *c = l->cursor;

    l->order = &l->pg->orders[listing_order(l->store, c)];
    l->takes_notes = l->above > 0 && c->image == 0 && c->within == NULL && !c->only_prepared;
    l->has_tree = listing_has_tree(l);
    l->query.read_ahead = READ_AHEAD;
    l->query.is_background = l->above == 0 && l->order->kind == ORDER_BY_ENTRY;
    if (l->order->kind == ORDER_BY_ENTRY)
        l->query.version_min = version_after(l->above);
    listing_seek(l);
}

/* ---- Notes ---- */

static void cursor_note(struct store_cursor *c, const struct store_id *id, uint64_t version)
{
    if (version > c->below) {
        c->below = version;
        c->below_image = id->image;
    }
    if (version > c->there && (c->is_gone == NULL || !c->is_gone(c->arg, id->image))) {
        c->there = version;
        c->there_id = *id;
    }
}

/* Whether to list it. If not, it may be noted. */
static bool listing_judge(struct listing *l, const struct object *o)
{
    struct store_cursor *c = l->cursor;
    /* An object with writes in progress has a `work`, with the state that readers see. */
    const struct work *x = object_work(l->store, o);
    const uint64_t version = x != NULL ? x->version_visible : o->version;
    const bool is_deleted = x != NULL ? x->deleted_visible : o->deleted;

    if (object_is_hidden(l->store, o) || (c->image != 0 && o->id.image != c->image))
        return false;
    if ((x != NULL && x->prepared != NULL) || (version == 0 && !c->only_prepared))
        return true;
    if (c->equal_lanes != NULL && (!is_deleted || MUTANT(store_equal_lane_hides_tombstones)) &&
        store_lanes_hold(l->store, l->pg->id, c->equal_lanes, &o->id))
        return version > l->above && x != NULL && x->dedups_count > 0 &&
               !MUTANT(store_equal_lane_hides_records);
    if (version > l->above)
        return true;
    if (l->takes_notes && (version >= c->graves || !is_deleted))
        cursor_note(c, &o->id, version);
    return false;
}

static int listing_note_newest(struct listing *l, bool skips_gone)
{
    struct store_cursor *c = l->cursor;
    const struct lane_range lanes = lanes_of_pg(&l->pg->pool->lanes, l->pg->id);
    const uint64_t noted = skips_gone ? c->there : c->below;
    const struct seek_query query = {
        .from = listing_lane_key(l, lanes.first),
        .end = listing_lane_key(l, lanes.end),
        .version_min = noted + 1,
        .version_max = l->above,
        .pg = l->pg->id,
        .graves = c->graves,
        .is_gone = skips_gone ? c->is_gone : NULL,
        .arg = skips_gone ? c->arg : NULL,
        .first_lane = l->query.first_lane,
        .lanes_count = l->query.lanes_count,
        .equal_lanes = c->equal_lanes,
    };
    struct seek_answer newest = {0};

    const int result = noted < l->above ? seek_ask(l->store, &query, c->wake, &newest) : 0;
    c->there_is_inexact = newest.is_truncated;
    if (result != 1)
        return result;
    const struct store_id id = key_id(&newest.item.key);
    cursor_note(c, &id, newest.version);
    return 0;
}

/* Resident objects are looked at again, since some may have left the tree behind the cursor. */
static int listing_finish(struct listing *l)
{
    struct store_cursor *c = l->cursor;
    struct order_scan scan = {.order = l->order, .version_min = version_after(c->there)};

    if (!l->takes_notes || !l->has_tree)
        return 0;
    for (const struct object *o; c->there < l->above && (o = order_next(&scan)) != NULL;) {
        listing_judge(l, o);
        scan.version_min = version_after(c->there);
    }
    const struct store_cursor before = *c;
    int result = listing_note_newest(l, false);
    if (result == 0 && c->there < c->below)
        result = listing_note_newest(l, true);
    if (result != 0) /* so that the next call asks the same */
        *c = before;
    return result;
}

/* ---- The merge ---- */

static int listing_fill(struct listing *l)
{
    if (!l->has_stored) {
        const bool has_keys = l->has_tree && tree_key_less(&l->query.from, &l->query.end);
        const int result =
            has_keys ? seek_ask(l->store, &l->query, l->cursor->wake, &l->stored) : 0;
        if (result < 0)
            return result;
        if (result == 0)
            l->stored.item.key = tree_key_end;
        l->has_stored = true;
    }
    if (!l->has_resident) {
        if (l->order->kind == ORDER_BY_ENTRY)
            l->scan.version_min = version_after(l->takes_notes ? l->cursor->there : l->above);
        l->resident = order_next(&l->scan);
        if (l->resident != NULL && l->order->kind == ORDER_BY_MARKER &&
            l->resident->id.image != l->cursor->image)
            l->resident = NULL;
        l->resident_key = l->resident != NULL ? listing_key_of(l, &l->resident->id) : tree_key_end;
        l->has_resident = true;
    }
    return 0;
}

/* Loads the object of the tree's next item. Leaves *out alone if the object is resident, hidden, or
 * of another layer or PG, or if its marker was found but its entry is lost. */
static int listing_load(struct listing *l, const struct store_id *id, const struct object **out)
{
    struct store *s = l->store;
    const uint64_t image = l->cursor->image;

    if (object_find(s, id) != NULL || (image != 0 && id->image != image))
        return 0;
    if (index_hides(s, id) && !MUTANT(store_paged_list_hidden))
        return 0;
    if (placement_pg(s, id) != l->pg->id && !MUTANT(store_paged_shared_lane))
        return 0;
    if (l->order->kind == ORDER_BY_MARKER) {
        struct seek_query query = {.from = placement_entry_key(s, id)};
        query.end = tree_key_after(&query.from, TREE_KEY);
        const int result = seek_ask(s, &query, l->cursor->wake, &l->stored);
        if (result <= 0)
            return result;
    }
    *out = cache_list_entry(s, &l->stored.item);
    return 0;
}

/* 1: it has passed a key, whose object is *out or NULL. 0: the end. Otherwise as seek_ask(). */
static int listing_next(struct listing *l, const struct object **out)
{
    int result = listing_fill(l);

    *out = NULL;
    if (result < 0)
        return result;
    const int order = tree_key_compare(&l->resident_key, &l->stored.item.key);
    const struct tree_key key = order <= 0 ? l->resident_key : l->stored.item.key;
    if (!tree_key_less(&key, &l->resident_end))
        return 0;
    const struct store_id id = key_id(&key);
    if (order <= 0)
        *out = l->resident;
    else if ((result = listing_load(l, &id, out)) < 0)
        return result;
    l->has_resident = order > 0;
    l->has_stored = order < 0;
    if (order >= 0)
        l->query.from =
            tree_key_after(&key, l->order->kind == ORDER_BY_MARKER ? KEY_PREFIX_OBJECT : TREE_KEY);
    l->cursor->position[0] = id.image;
    l->cursor->position[1] = id.object;
    return 1;
}

/* 0: the end. 1: there may be more. Otherwise as seek_ask(). */
static int listing_run(struct listing *l, struct store_object *out, uint32_t out_max,
                       uint32_t *count)
{
    struct store_cursor *c = l->cursor;
    const struct object *o;

    listing_init(l);
    for (; *count < out_max && c->looked < STORE_LIST_STEP; c->looked++) {
        const int result = listing_next(l, &o);
        if (result != 1)
            return result == 0 ? listing_finish(l) : result;
        if (o == NULL || !listing_judge(l, o))
            continue;
        cache_list_resident(l->store, &o->id);
        object_show(l->store, o, &out[(*count)++]);
    }
    /* The call's limit is reached. Without a tree, one more lookup can detect the end. */
    return l->has_tree || listing_fill(l) != 0 || l->resident != NULL;
}

/* 0: all resident objects are in order. 1: not yet. -EAGAIN: some wait for a map that knows their images. */
static int listing_sort(struct store *s, struct pg *pg, struct task *wake)
{
    if (pg->unsorted_count == 0 || MUTANT(store_list_short))
        return 0;
    if (pgs_sort(s, pg, STORE_LIST_STEP) > 0)
        return pg->unsorted_count > 0;
    seeks_sleep(s, wake);
    return -EAGAIN;
}

uint32_t store_list(struct store *s, uint64_t pg_id, uint64_t above, struct store_cursor *c,
                    struct store_object *out, uint32_t out_max)
{
    struct pg *pg = pgs_find(s, pg_id);
    int result = pg != NULL ? -EINTR : 0;
    uint32_t count = 0;

    if (!c->started) {
        c->pg = pg_id;
        c->position[0] = c->position[1] = c->below = c->below_image = c->there = c->looked = 0;
        c->there_is_inexact = false;
        c->started = true;
    }
    /* After -EINTR, the loss of a page may have changed both sides, so the merge starts again. */
    while (result == -EINTR && (result = listing_sort(s, pg, c->wake)) == 0) {
        struct listing l = {
            .store = s, .cursor = c, .pg = pg, .above = c->only_prepared ? UINT64_MAX : above};
        result = listing_run(&l, out, out_max, &count);
    }
    c->ended = result == 0;
    c->is_waiting = result < 0 && count == 0;
    if (count == 0)
        c->looked = 0;
    return count;
}
