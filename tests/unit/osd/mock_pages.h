/*
 * The paged index of a store that a test plays.
 *
 * A *cold* store has no memory at all: whatever is not pinned misses, and a look-up without a pin
 * aborts. Pages arrive in the next task of the loop, unless the test holds them back.
 */

#ifndef TESTS_OSD_MOCK_PAGES_H
#define TESTS_OSD_MOCK_PAGES_H

#include "osd/object_id.h"
#include "osd/pg.h"
#include "store/prefetch.h"

static struct mock_pages {
    struct loop *loop;
    struct task task;
    struct list loading, pinned;
    struct task *wakes[64]; /* of scans that wait */
    struct store_id listed; /* last: it counts as pinned */
    uint64_t unknown;       /* the serial number of a range that has all objects; 0: none */
    uint64_t unknown_newest;
    uint64_t missing_layer;       /* it is not in memory, though other layers are pinned */
    struct store_resolve *change; /* under way */
    uint64_t stable_wanted, stable_logged;
    uint64_t budget;
    uint32_t wakes_count, loads;
    bool is_cold, is_held, scan_is_loaded, is_migrating;
    bool is_old; /* it has the format of release 0.3, without pages */
    bool there_is_inexact;
    bool can_adopt, has_many_links;
    bool holds_pins; /* unlike is_held, it lets scans go on */
} pages;

static inline void pages_load_pin(struct store_pin *pin)
{
    list_remove(&pin->link);
    list_push(&pages.pinned, &pin->link);
    pin->result = pages.unknown != 0 ? -EBADMSG : 0;
    pin->has_waited = true;
    pin->done(pin);
}

static inline void pages_load(struct task *task)
{
    (void)task;
    if (pages.is_held)
        return;
    while (!pages.holds_pins && !list_empty(&pages.loading))
        pages_load_pin(container_of(pages.loading.next, struct store_pin, link));
    struct store_resolve *change = pages.change;
    pages.change = NULL;
    if (change != NULL) {
        pages.unknown = change->serial != 0 ? 0 : pages.unknown + 1;
        change->done(change);
    }
    pages.scan_is_loaded = true;
    while (pages.wakes_count > 0)
        loop_wake(pages.loop, pages.wakes[--pages.wakes_count]);
}

static inline void pages_init(struct loop *loop, bool is_cold)
{
    pages = (struct mock_pages){.loop = loop, .is_cold = is_cold};
    task_init(&pages.task, pages_load);
    list_init(&pages.loading);
    list_init(&pages.pinned);
}

static inline bool pages_are_pinned(const struct store_id *id)
{
    list_for_each (pos, &pages.pinned) {
        if (osd_same_object(&container_of(pos, struct store_pin, link)->id, id))
            return true;
    }
    return !pages.is_cold;
}

static inline void pages_check_pin(const struct store_id *id)
{
    check(pages_are_pinned(id) || osd_same_id(id, &pages.listed));
}

void store_cancel_wake(struct store *s, struct task *wake)
{
    (void)s;
    for (uint32_t i = 0; i < pages.wakes_count; i++) {
        if (pages.wakes[i] == wake)
            pages.wakes[i] = pages.wakes[--pages.wakes_count];
    }
}

/* Every other step of a scan waits. */
static inline bool pages_scan_waits(struct task *wake)
{
    const bool waits = pages.is_cold && (pages.is_held || !pages.scan_is_loaded);

    pages.scan_is_loaded = false;
    if (!waits)
        return false;
    store_cancel_wake(NULL, wake);
    check(pages.wakes_count < COUNT_OF(pages.wakes));
    if (wake != NULL)
        pages.wakes[pages.wakes_count++] = wake;
    loop_wake(pages.loop, &pages.task);
    return true;
}

int store_peek_layers(struct store *s, const struct store_id *id, enum store_reach reach)
{
    (void)s;
    if (pages.missing_layer != 0 && reach != STORE_NO_LAYER &&
        (id->image == pages.missing_layer || reach == STORE_ALL_LAYERS))
        return -EAGAIN;
    return !pages_are_pinned(id) ? -EAGAIN : pages.unknown != 0 ? -EBADMSG : 0;
}

int store_pin(struct store *s, struct store_pin *pin)
{
    const int result = store_peek_layers(s, &pin->id, pin->reach);

    list_init(&pin->link);
    list_push(result == -EAGAIN ? &pages.loading : &pages.pinned, &pin->link);
    if (result != -EAGAIN)
        return result;
    pages.loads++;
    loop_wake(pages.loop, &pages.task);
    return -EINPROGRESS;
}

void store_unpin(struct store *s, struct store_pin *pin)
{
    (void)s;
    check(!list_empty(&pin->link));
    list_remove(&pin->link);
}

bool store_may_miss(const struct store *s)
{
    (void)s;
    return pages.is_cold || pages.unknown != 0;
}

void store_prefetch(struct store *s, const struct store_hint *hints, uint32_t count)
{
    (void)s;
    (void)hints;
    (void)count;
}

bool store_is_unknown(struct store *s, const struct store_id *id)
{
    (void)s;
    pages_check_pin(id);
    return pages.unknown != 0;
}

uint64_t store_unknown(struct store *s, uint64_t pg)
{
    (void)s, (void)pg;
    return pages.unknown;
}

bool store_unknown_in(struct store *s, uint64_t pg, uint64_t image)
{
    (void)image;
    return store_unknown(s, pg) != 0;
}

uint32_t store_unknown_ranges(struct store *s, uint64_t pg, struct store_range *out,
                              uint32_t out_max)
{
    (void)s, (void)pg;
    if (out_max > 0)
        *out = (struct store_range){.end = {{UINT8_MAX}}, .newest = pages.unknown_newest};
    return pages.unknown != 0;
}

void store_resolve_start(struct store *s, struct store_resolve *r)
{
    (void)s;
    pages.change = r;
    loop_wake(pages.loop, &pages.task);
}

void store_inherit_start(struct store *s, struct store_resolve *r)
{
    store_resolve_start(s, r);
}

bool store_key_of(struct store *s, uint64_t pg, const struct store_id *id, struct store_key *out)
{
    (void)s, (void)pg;
    *out = (struct store_key){{1, (uint8_t)id->image, (uint8_t)id->object}};
    return true;
}

void store_set_stable(struct store *s, uint64_t history, uint64_t pg, uint64_t version)
{
    (void)s, (void)history, (void)pg;
    pages.stable_wanted = version;
}

uint64_t store_stable(struct store *s, uint64_t history, uint64_t pg)
{
    (void)s, (void)history, (void)pg;
    return pages.stable_logged;
}

uint64_t net_history(const struct net *n)
{
    (void)n;
    return 0;
}

void store_set_pool(struct store *s, uint32_t pool, uint32_t turn, uint32_t pg_count,
                    uint32_t run_shift)
{
    (void)s, (void)pool, (void)turn, (void)pg_count, (void)run_shift;
}

bool store_pool_of(struct store *s, uint64_t image, uint32_t *pool)
{
    (void)s, (void)image;
    *pool = 1;
    return true;
}

uint64_t store_image_objects(struct store *s, uint64_t image)
{
    return store_has_image(s, image);
}

void store_set_memory(struct store *s, uint64_t bytes)
{
    (void)s;
    pages.budget = bytes;
}

int store_grow(struct store *s, uint64_t bytes)
{
    (void)s, (void)bytes;
    return -ENOTSUP;
}

bool store_can_adopt(struct store *s, const struct store_id *id, uint64_t from)
{
    (void)s;
    check(from != id->image && store_layer_root(from) == store_layer_root(id->image));
    pages_check_pin(id);
    return pages.can_adopt;
}

bool store_may_link(const struct store *s, uint32_t objects, uint32_t blocks)
{
    (void)s, (void)objects, (void)blocks;
    return !pages.has_many_links;
}

void store_drops_reported(struct store *s)
{
    (void)s;
}

bool store_seal_log(struct store *s)
{
    (void)s;
    return true;
}

/* No lane's sum is known, so the mock's lists are whole. */
bool store_has_sums(struct store *s, uint64_t pg)
{
    (void)s, (void)pg;
    return !pages.is_old && pages.unknown == 0;
}

bool store_has_paged_out(struct store *s, uint64_t pg)
{
    (void)s, (void)pg;
    return false;
}

uint32_t store_pg_lanes(struct store *s, uint64_t pg)
{
    (void)s, (void)pg;
    return 64;
}

bool store_lanes_hold(struct store *s, uint64_t pg, const struct store_lanes *set,
                      const struct store_id *id)
{
    (void)s, (void)pg;
    return store_lanes_have(set, id->object % 64);
}

uint32_t store_lane_sums(struct store *s, uint64_t pg, uint32_t first, struct store_lane_sum *out,
                         uint32_t out_max)
{
    (void)s, (void)pg, (void)first;
    memset(out, 0, out_max * sizeof(*out));
    return out_max;
}

uint64_t store_digest_without_shard(uint64_t digest, uint32_t shard)
{
    return digest - shard;
}

void store_migrate(struct store *s)
{
    (void)s;
    pages.is_migrating = pages.is_old;
}

#endif /* TESTS_OSD_MOCK_PAGES_H */
