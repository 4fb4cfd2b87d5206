/* Recounts a store's slots and counters from its leaves and resident objects. Pages are read by blocking calls. */

#ifndef TEST_STORE_AUDIT_H
#define TEST_STORE_AUDIT_H

#include <errno.h>
#include <stdlib.h>

#include "store/index/lookup.h"
#include "store/index/share.h"
#include "store/paged/key.h"
#include "store/paged/pages.h"

struct audit {
    struct store *s;
    uint64_t *owned; /* a bit for each slot of the disk */
    uint64_t owned_count;
    uint64_t data_slots, objects, tombstones, charge, tree_charge;
    uint64_t in_pgs;
    uint64_t entries_hash, markers_hash;
    uint64_t hidden, bases;
    uint64_t shared_slots, linked_bytes;
    uint64_t live_bytes, ring_bytes, retained_bytes, dedups;
    const char *error;
};

static inline void audit_require(struct audit *a, bool holds, const char *error)
{
    if (!holds && a->error == NULL)
        a->error = error;
}

static inline void audit_slot(struct audit *a, uint64_t slot)
{
    if (slot >= PAGES_LOGDEV_FIRST)
        return;
    audit_require(a, (a->owned[slot / 64] >> slot % 64 & 1) == 0, "a slot has two owners");
    audit_require(a, slots_is_used(&a->s->slots, slot), "a slot with an owner is free");
    a->owned[slot / 64] |= (uint64_t)1 << slot % 64;
    a->owned_count++;
}

static inline void audit_address(struct audit *a, struct tree_address address)
{
    if (address.slot != 0)
        audit_slot(a, address.slot);
    if (address.mirror != 0)
        audit_slot(a, address.mirror);
}

static inline void audit_data(struct audit *a, const struct layout *l)
{
    for (uint32_t b = 0; b < l->count; b++) {
        if (slot_is_real(l->slots[b])) {
            audit_slot(a, l->slots[b]);
            a->data_slots++;
        }
    }
}

static inline uint32_t audit_charge(const struct layout *l)
{
    uint64_t present[STORE_BLOCKS_MAX / 64] = {0};
    uint32_t blocks = 0;

    for (uint32_t b = 0; b < l->count; b++) {
        bitmap_set(present, b, l->slots[b] != 0);
        blocks += l->slots[b] != 0;
    }
    return entry_charge(blocks, blocks == 0 ? 0 : bitmap_end(present) - bitmap_next(present, 0));
}

static inline void audit_object(struct audit *a, const struct layout *l, bool deleted,
                                uint64_t version)
{
    audit_data(a, l);
    a->objects += !deleted;
    a->tombstones += deleted && version != 0;
    a->charge += audit_charge(l);
    a->in_pgs++;
}

static inline void audit_item(struct audit *a, const struct tree_item *item)
{
    const enum key_kind kind = key_kind(&item->key);
    struct layout l;

    if ((kind == KEY_DATA_ROW || kind == KEY_PAGE_ROW) && item->value.len == TREE_ADDRESS_BYTES)
        audit_address(a, tree_address_get(item->value.base));
    if (kind != KEY_ENTRY && kind != KEY_MARKER)
        return;
    const struct store_id id = key_id(&item->key);
    *(kind == KEY_ENTRY ? &a->entries_hash : &a->markers_hash) +=
        mix64(mix64(mix64(id.image) + id.object) + key_lane(&item->key));
    if (kind == KEY_MARKER)
        return;
    const struct entry e = entry_decode(item->value, &l);
    a->tree_charge += audit_charge(&l);
    if (index_hides(a->s, &id))
        a->hidden++;
    else
        audit_object(a, &l, e.deleted, e.version);
}

static inline void audit_tree(struct audit *a, enum tree_id id)
{
    struct tree_seek seek = {.end = tree_key_end, .is_blocking = true, .is_background = true};
    struct tree_pointer pointer;
    const struct tree_page *page;
    int result;

    while ((result = tree_next_page(a->s->trees[id], &seek, &pointer, &page)) == 1) {
        audit_address(a, pointer.address);
        for (uint32_t i = 0; page->level == 0 && i < page->count; i++) {
            const struct tree_item item = tree_page_item(page, i);
            audit_item(a, &item);
        }
    }
    audit_require(a, result == 0, "a page is bad");
}

/* Strikes from `l` the slots that a lower layer names too. Returns whether it shares any with any layer. */
static inline bool audit_shared(struct audit *a, const struct object *o, struct layout *l)
{
    const struct work *x = object_work(a->s, o);
    struct layout own, theirs;
    bool shares = false;

    object_read(o, &own);
    for (const struct object *other = NULL;
         (other = object_next_layer(a->s, &o->id, other)) != NULL;) {
        object_read(other, &theirs);
        for (uint32_t b = 0; b < own.count && other != o; b++) {
            if (!slot_is_real(own.slots[b]) || own.slots[b] != layout_slot(&theirs, b))
                continue;
            shares = true;
            if (other->id.image < o->id.image && l->slots[b] != SLOT_ZEROS) {
                l->slots[b] = SLOT_ZEROS;
                a->shared_slots++;
            }
        }
    }
    audit_require(a, !shares || (x != NULL && x->is_linked && o->state == OBJECT_RING),
                  "an object that shares a slot is not linked, or not in the ring");
    return shares;
}

static inline void audit_resident(void *arg, struct object *o)
{
    struct audit *a = arg;
    const struct work *x = object_work(a->s, o);
    const uint32_t bytes = object_bytes(a->s, o);
    struct layout l;

    a->bases += o->bases;
    if (o->state == OBJECT_SHADOW)
        return;
    object_read(o, &l);
    const bool shares = audit_shared(a, o, &l), is_linked = x != NULL && x->is_linked;
    audit_require(a,
                  shares || !is_linked || !list_empty(&a->s->records) ||
                      !list_empty(&a->s->writes) || !list_empty(&a->s->deferred),
                  "an object stays linked for nothing");
    a->linked_bytes += is_linked ? bytes : 0;
    audit_object(a, &l, o->deleted, o->version);
    if (o->gone || o->trimmed)
        a->charge -= audit_charge(&l);
    a->live_bytes += bytes;
    if (o->is_stranded || is_linked || (x != NULL && (x->dedups_count > 0 || x->prepared != NULL)))
        a->retained_bytes += bytes;
    if (x == NULL) {
        a->ring_bytes += OBJECT_BYTES +
                         (object_blocks(a->s, o) + o->ring_more) * OBJECT_BLOCK_BYTES +
                         (uint32_t)o->ring_dedups * RECORD_DEDUP;
        return;
    }
    a->ring_bytes += x->bytes_ring;
    a->dedups += x->dedups_count;
    if (x->prepared != NULL) {
        a->charge += prepared_charge(x->prepared);
        prepared_changes(x->prepared, &l);
        audit_data(a, &l);
    }
}

static inline void audit_at_rest(struct audit *a, uint64_t ballast)
{
    struct store *s = a->s;
    uint64_t notes = 0;

    list_for_each (l, &s->notes.kept)
        notes += container_of(l, struct note, in_kept)->bytes_max + 2 * PIECE_HEADER;
    for (uint64_t i = 0; i < s->freed.count; i++)
        ballast += slot_run_count(s->freed.items[(s->freed.first + i) % s->freed.capacity].slots);
    audit_require(a,
                  a->owned_count + ballast + discard_held(s) + s->slots.free + s->slots.zone_free ==
                      s->slots.count,
                  "a used slot has no owner");
    audit_require(a, a->hidden == a->bases, "the hidden entries are not those that were taken");
    audit_require(a, a->live_bytes + notes == s->live_bytes, "live_bytes has drifted");
    audit_require(a, a->ring_bytes + notes == s->ring_bytes, "ring_bytes has drifted");
    audit_require(a, a->retained_bytes + notes == s->retained_bytes, "retained_bytes has drifted");
    audit_require(a, a->linked_bytes == s->linked_bytes, "linked_bytes has drifted");
    audit_require(a,
                  (s->queued_bytes | s->promised_bytes | s->promised_slots | s->queued_count |
                   s->writing_blocks) == 0,
                  "space is reserved for no write");
}

/* ---- Sums of lanes (T17), from the leaves and from what look-ups show ---- */

struct audit_lanes {
    struct store *s;
    uint64_t pg;
    uint32_t count;
    struct store_lane_sum *sums; /* less all objects so far */
    bool has_stray;              /* an object outside the lanes */
};

static inline void audit_lanes_take(struct audit_lanes *a, const struct store_id *id,
                                    struct entry e, const struct layout *l)
{
    const struct pool_use *pool = placement_find_pool(a->s, (uint32_t)(a->pg >> 32));
    const uint32_t lane = placement_lane(a->s, pool, id) - lanes_of_pg(&pool->lanes, a->pg).first;
    const struct lane_sum sum = lane_sum_of_entry(id, &e, l);

    if (lane >= a->count) {
        a->has_stray = true;
        return;
    }
    a->sums[lane].slots -= sum.slots;
    a->sums[lane].digest -= e.deleted ? 0 : sum.digest;
}

static inline void audit_lanes_resident(void *arg, struct object *o)
{
    struct audit_lanes *a = arg;
    const struct work *x = object_work(a->s, o);
    struct store_object shown;
    struct layout l;

    if (o->state == OBJECT_SHADOW || object_is_hidden(a->s, o) || object_pg(a->s, o) != a->pg)
        return;
    object_show(a->s, o, &shown);
    if (x != NULL && x->prepared != NULL)
        prepared_read(o, x->prepared, &l);
    else
        object_read(o, &l);
    audit_lanes_take(a, &o->id, (struct entry){shown.version, shown.shard, shown.deleted}, &l);
}

static inline void audit_lanes_stored(struct audit_lanes *a)
{
    const uint32_t pool = (uint32_t)(a->pg >> 32);
    const struct lane_range lanes = lanes_of_pg(&placement_find_pool(a->s, pool)->lanes, a->pg);
    struct tree_seek seek = {.from = key_of_lane(pool, lanes.first),
                             .end = key_of_lane(pool, lanes.end),
                             .is_blocking = true,
                             .is_background = true};
    struct tree_item item;
    struct layout l;

    for (int result; (result = tree_next(a->s->trees[TREE_OBJECTS], &seek, &item)) == 1 ||
                     result == -EBADMSG;) {
        const struct store_id id = result == 1 ? key_id(&item.key) : (struct store_id){0};
        if (result == 1 && !index_hides(a->s, &id))
            audit_lanes_take(a, &id, entry_decode(item.value, &l), &l);
    }
}

/* Returns how many lanes of the PG are known, or -1 if one of those is wrong. Its reads may make
 * a watcher of the disk audit another store meanwhile. */
static inline int store_audit_lanes(struct store *s, uint64_t pg)
{
    struct audit_lanes a = {s, pg, .count = store_pg_lanes(s, pg)};
    bool is_wrong = false;
    int known = 0;

    if (a.count == 0)
        return 0;
    a.sums = mem_realloc(NULL, a.count * sizeof(*a.sums));
    for (uint32_t lane = 0; lane < a.count;)
        lane += store_lane_sums(s, pg, lane, &a.sums[lane], a.count - lane);
    audit_lanes_stored(&a);
    index_visit(s, audit_lanes_resident, &a);
    for (const struct store_lane_sum *sum = a.sums; sum < a.sums + a.count; sum++) {
        is_wrong |= sum->is_known && (a.has_stray || sum->slots != 0 || sum->digest != 0);
        known += sum->is_known;
    }
    free(a.sums);
    return is_wrong ? -1 : known;
}

/*
 * Returns the first mismatch, or NULL. It holds at any moment; leaks are only found while no write, move or
 * checkpoint runs. `ballast`: slots that the test has marked as used.
 */
static inline const char *store_audit(struct store *s, uint64_t ballast)
{
    struct audit a = {.s = s, .owned = mem_zalloc(s->slots.count / 8 + 8)};
    struct slot_range reserved[SUPER_RANGES_MAX];
    struct store_status status;
    uint64_t pg, in_pgs = 0;

    for (uint32_t i = superblock_reserved(&s->super, reserved); i-- > 0;) {
        for (uint64_t k = 0; k < reserved[i].count; k++)
            audit_slot(&a, reserved[i].first + k);
    }
    audit_address(&a, s->checkpoint.address);
    audit_tree(&a, TREE_OBJECTS);
    audit_tree(&a, TREE_CATALOG);
    index_visit(s, audit_resident, &a);
    for (uint32_t place = 0; store_next_pg(s, &place, &pg);) {
        in_pgs += store_count(s, pg);
        audit_require(&a, store_audit_lanes(s, pg) >= 0, "the sum of a lane is wrong");
    }
    store_status(s, &status);
    audit_require(&a, a.entries_hash == a.markers_hash, "entries and markers differ");
    audit_require(
        &a, a.data_slots + a.shared_slots == s->slots_live && a.shared_slots == s->slots_shared,
        "data slots are miscounted");
    audit_require(&a,
                  a.objects == status.objects && a.tombstones == status.tombstones &&
                      a.dedups == status.dedups,
                  "objects, tombstones or dedup records are miscounted");
    audit_require(&a, a.in_pgs == in_pgs, "the objects of the PGs are miscounted");
    audit_require(
        &a, a.charge == s->charge && a.tree_charge == s->checkpoint.roots[TREE_OBJECTS].charge,
        "the charge has drifted");
    if (!status.is_checkpointing && !status.is_moving && !status.is_defragmenting &&
        list_empty(&s->writes) && list_empty(&s->deferred))
        audit_at_rest(&a, ballast);
    free(a.owned);
    return a.error;
}

#endif /* TEST_STORE_AUDIT_H */
