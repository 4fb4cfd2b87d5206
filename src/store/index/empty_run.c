#include <errno.h>

#include "store/index/lookup.h"

/*
 * store_find_empty_run(): finds out which objects exist in a *run* of evenly spaced object numbers.
 * Callers use it to find the holes of an image.
 *
 * Resident objects (those in the in-memory index) are looked up one by one, but only in the regions
 * that have any: one step passes all that lies between two of those (regions.h). The other objects
 * are found by their *markers*, the keys of the on-disk tree that list a layer's objects by *lane*,
 * a slice of the pool's placement hash (paged/key.h). The lanes of a run's objects repeat, so a
 * layer takes one seek for each lane, plus one for each object that is found.
 *
 * A run of consecutive objects touches all lanes. It seeks only in those that have markers of the
 * layer, and so learns where the layer's next marker is, however far away. A published tree never
 * changes, so later runs in that gap need no seek at all. The marker of a purged object still ends
 * a gap, until the next checkpoint.
 */

enum {
    SEEKS_MAX = 1024, /* in one call */
    RESTARTS_MAX = 3,
};

static struct store_id run_object(const struct store_run *run, uint64_t image, uint64_t index)
{
    return (struct store_id){image, run->first.object + index * run->stride};
}

/* The object exists, or may. */
static void run_mark(struct store_run *run, uint64_t index)
{
    if (run->bits != NULL)
        run->bits[index / 64] |= (uint64_t)1 << (index % 64);
    else if (index < run->count)
        run->count = (uint32_t)index;
}

static void run_give_up(struct store_run *run)
{
    for (uint32_t i = 0; i < run->count; i++)
        run_mark(run, i);
}

static void run_scan_resident(struct store *s, const struct root_use *root, struct store_run *run)
{
    struct region_span span = {0};

    for (uint64_t i = 0, lookups = 0; i < run->count;) {
        const struct store_id id = run_object(run, run->first.image, i);
        if ((i == 0 || id.object > span.last) && !regions_find(&root->regions, id.object, &span))
            return;
        if (id.object < span.first)
            i += least_of((span.first - id.object - 1) / run->stride + 1, run->count);
        else if (run->is_one_layer ? object_find(s, &id) != NULL : object_exists(s, &id))
            run_mark(run, i++);
        else
            i++;
        if (run->bits == NULL && ++lookups >= run->lookups)
            run_mark(run, i);
    }
}

static void run_scan_unknown(struct store *s, struct store_run *run)
{
    for (uint32_t i = 0; i < run->count && unknown_count(s) > 0; i++) {
        const struct store_id id = run_object(run, run->first.image, i);
        if ((run->bits == NULL && i == run->lookups) ||
            unknown_hides(s, &id, run->is_one_layer ? TREE_KEY : KEY_PREFIX_OBJECT))
            run_mark(run, i);
    }
}

/* After how many objects their lanes repeat. They do not across files, or where places wrap around. */
static uint32_t run_period(const struct store *s, const struct pool_use *pool,
                           const struct store_run *run)
{
    const struct store_id last = run_object(run, run->first.image, run->count - 1);
    const uint64_t from = placement_place(s, pool, &run->first),
                   to = placement_place(s, pool, &last);
    const uint32_t step = run->stride >> pool->lanes.run_shift;
    const uint32_t lanes = pool->lanes.odd << pool->lanes.bits;
    uint32_t divisor = lanes;

    if (step << pool->lanes.run_shift != run->stride || last.object < run->first.object ||
        to < from || to - from != (uint64_t)step * (run->count - 1))
        return run->count;
    for (uint32_t rest = step, next; rest != 0; divisor = rest, rest = next)
        next = divisor % rest;
    return lanes / divisor;
}

/* Looks for the next object in the lane of run->step, and moves that on. 0 or as seek_ask(). */
static int run_seek(struct store *s, const struct image_use *image, struct store_run *run)
{
    const uint64_t layer = image->by_id.key, gap = (uint64_t)run->period * run->stride;
    const struct store_id first = run_object(run, layer, run->step);
    const struct store_id last = {layer,
                                  first.object + (run->count - 1 - run->step) / run->period * gap};
    const bool has_markers = !unknown_hides_markers(s, layer);
    const struct tree_key last_key =
        has_markers ? placement_marker_key(s, &last) : placement_entry_key(s, &last);
    const struct seek_query query = {
        .from = has_markers ? placement_marker_key(s, &first) : placement_entry_key(s, &first),
        .end = tree_key_after(&last_key, TREE_KEY),
    };
    struct seek_answer answer;
    uint64_t next = run->count;

    const int result = seek_ask(s, &query, run->wake, &answer);
    if (result < 0)
        return result;
    if (result == 1) {
        const struct store_id found = key_id(&answer.item.key);
        next = run->step + (found.object - first.object + gap - 1) / gap * run->period;
        const bool is_hit = next < run->count && found.image == layer &&
                            found.object == run_object(run, layer, next).object;
        if (is_hit && (!index_hides(s, &found) || object_find(s, &found) != NULL))
            run_mark(run, next);
        if (is_hit || next == run->step)
            next += run->period;
    }
    const uint32_t next_lane = run->step % run->period + 1;
    run->step = next < run->count         ? (uint32_t)next
                : next_lane < run->period ? next_lane
                                          : UINT32_MAX;
    return 0;
}

/* Looks for the first marker from the run's start on, in lane run->step or the next that has any. 0 or as seek_ask(). */
static int run_seek_gap(struct store *s, struct image_use *image, struct store_run *run)
{
    const struct store_id first = run_object(run, image->by_id.key, 0);
    struct marker_gap *gap = &image->gap;

    if (unknown_hides_markers(s, first.image))
        return -EBADMSG;
    if (gap->generation == run->generation && gap->first <= first.object &&
        first.object <= gap->end) {
        run_mark(run, gap->end - first.object);
        run->step = UINT32_MAX;
        return 0;
    }
    const struct tree_key from = key_of_marker(run->step, &first);
    const struct seek_query query = {.from = from, .end = tree_key_after(&from, KEY_PREFIX_LAYER)};
    struct seek_answer answer;

    if (run->step == 0)
        run->nearest = UINT64_MAX;
    const int result = seek_ask(s, &query, run->wake, &answer);
    if (result == 0)
        *gap = (struct marker_gap){run->generation, first.object, run->nearest};
    if (result != 1)
        return result;
    const uint64_t found = key_id(&answer.item.key).object;
    run->step = key_lane(&answer.item.key);
    if (found < first.object)
        return 0;
    run->step++;
    if (found < run->nearest)
        run->nearest = found;
    if (found - first.object < run->count_min)
        run->count = 0;
    return 0;
}

static bool run_has_step(const struct store_run *run)
{
    return run->count_min != 0 ? run->count > 0 && run->step != UINT32_MAX : run->step < run->count;
}

/* The lowest layer from run->layer on that has entries. */
static struct image_use *run_layer(const struct root_use *root, const struct store_run *run)
{
    struct image_use *lowest = NULL;

    list_for_each (l, &root->images) {
        struct image_use *image = container_of(l, struct image_use, in_root);
        const uint64_t id = image->by_id.key;
        if (id >= run->layer && image->is_stored &&
            (!run->is_one_layer || id == run->first.image) &&
            (lowest == NULL || id < lowest->by_id.key))
            lowest = image;
    }
    return lowest;
}

static int run_scan_tree(struct store *s, const struct root_use *root, struct store_run *run)
{
    uint32_t seeks = 0;

    if (run->period == 0)
        run->period = run_period(s, root->pool, run);
    for (struct image_use *image; run->count > 0 && (image = run_layer(root, run)) != NULL;) {
        if (image->by_id.key != run->layer)
            run->step = 0;
        run->layer = image->by_id.key;
        if (run->count_min == 0 && run->step != UINT32_MAX && run->step >= run->count)
            run->step %= run->period; /* the count has fallen since */
        while (run_has_step(run)) {
            if (++seeks > SEEKS_MAX && run->wake != NULL && !s->is_blocking) {
                loop_wake(s->loop, run->wake);
                return -EAGAIN;
            }
            const int result =
                run->count_min != 0 ? run_seek_gap(s, image, run) : run_seek(s, image, run);
            if (result < 0 && result != -EINTR)
                return result;
        }
        if (++run->layer == 0)
            break;
    }
    return 0;
}

bool store_find_empty_run(struct store *s, struct store_run *run)
{
    const struct root_use *root = usage_find_root(s, run->first.image);
    const struct tree *t = s->trees[TREE_OBJECTS];
    const uint64_t generation = 1 + (t != NULL ? tree_generation(t) : 0);

    check(run->stride > 0 && (run->bits == NULL || run->is_one_layer));
    check(run->count_min == 0 || (run->stride == 1 && run->bits == NULL));
    if (root != NULL && (run->bits == NULL || run->generation != generation))
        run_scan_resident(s, root, run);
    /* A publication may have put new objects behind the scan. */
    if (run->bits == NULL && run->generation != generation) {
        run->layer = run->step = 0;
        if (run->restarts++ > RESTARTS_MAX)
            run_give_up(run);
    }
    run->generation = generation;
    /* An object that is repaired while we wait is neither unknown afterwards, nor in the tree. */
    if (run->bits != NULL)
        run_scan_unknown(s, run);
    if (root != NULL && root->pool->groups_count > 0 && run->count > 0 &&
        !MUTANT(store_paged_run_ignores_tree)) {
        const int result = run_scan_tree(s, root, run);
        if (result == -EAGAIN)
            return false;
        if (result != 0)
            run_give_up(run);
    }
    run_scan_unknown(s, run);
    return true;
}
