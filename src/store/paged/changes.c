#include "store/paged/changes.h"

#include <stdlib.h>

#include "base/log.h"
#include "store/index/lookup.h"
#include "store/paged/cache.h"
#include "store/paged/key.h"

enum { RESTORED_MAX = 1 << 20 }; /* markers, which take 32 MiB */
enum { HEAP_TOP = 7 };           /* entries in its first three levels */
enum { PREFETCH_AHEAD = 4 };     /* changes; an object's map is fetched at half that distance */

/* What the accounts need of a base or frozen state. Its object stays in the index until the release. */
struct change {
    uint64_t digest;
    uint32_t handle;
    uint16_t charge;
  uint16_t slots : 9;
    bool deleted : 1;
    bool has_version : 1;
};

struct keyed_change {
    struct tree_key key;
    uint32_t handle;
    enum tree_change_kind kind;
};

struct retaken {
    struct hash_link by_handle;
    struct object *state;
};

void changes_init(struct changes *c)
{
    hash_init(&c->retaken, 16);
}

static struct retaken *retaken_find(const struct changes *c, uint32_t handle)
{
    struct hash_link *l = hash_find(&c->retaken, handle);

    return l != NULL ? container_of(l, struct retaken, by_handle) : NULL;
}

static void retaken_drop(struct store *s, uint32_t handle)
{
    struct retaken *r = retaken_find(&s->changes, handle);

    if (r == NULL)
        return;
    hash_remove(&s->changes.retaken, &r->by_handle);
    object_copy_free(s, r->state);
    free(r);
}

void changes_deinit(struct store *s)
{
    struct changes *c = &s->changes;

    for (uint32_t i = 0; i < c->frozen.count; i++)
        retaken_drop(s, c->frozen.items[i].handle);
    hash_deinit(&c->retaken);
    free(c->taken.items);
    free(c->removed.items);
    free(c->frozen.items);
    free(c->heap);
}

uint64_t changes_bytes(const struct changes *c)
{
    const uint64_t listed = (uint64_t)c->taken.capacity + c->removed.capacity + c->frozen.capacity;

    return listed * sizeof(struct change) + c->heap_capacity * sizeof(struct keyed_change) +
           c->retaken.count * sizeof(struct retaken) + c->retaken.mask * sizeof(void *);
}

static const struct change *change_add(struct change_list *list, uint32_t handle,
                                       const struct object *state)
{
    const struct lane_sum sum = lane_sum_of_object(state);

    if (list->count == list->capacity) {
        list->capacity += list->capacity / 4 + 16;
        list->items = mem_realloc(list->items, list->capacity * sizeof(*list->items));
    }
    list->items[list->count] = (struct change){
        .digest = sum.digest,
        .handle = handle,
        .charge = (uint16_t)object_charge(state),
        .slots = sum.slots & 0x1ff,
        .deleted = state->deleted,
        .has_version = state->version != 0,
    };
    return &list->items[list->count++];
}

/* ---- Key order. A heap spreads the sorting of millions of keys over many steps. ---- */

static void keyed_push(struct changes *c, const struct keyed_change *item)
{
    uint64_t at = c->heap_count++;

    if (at == c->heap_capacity) {
        c->heap_capacity += c->heap_capacity / 8 + 16;
        c->heap = mem_realloc(c->heap, c->heap_capacity * sizeof(*c->heap));
    }
    for (; at > 0 && tree_key_less(&item->key, &c->heap[(at - 1) / 2].key); at = (at - 1) / 2)
        c->heap[at] = c->heap[(at - 1) / 2];
    c->heap[at] = *item;
}

static struct keyed_change keyed_pop(struct changes *c)
{
    const struct keyed_change lowest = c->heap[0], last = c->heap[--c->heap_count];
    uint64_t at = 0;

    for (uint64_t child = 1; child < c->heap_count; at = child, child = 2 * at + 1) {
        if (child + 1 < c->heap_count)
            child += tree_key_less(&c->heap[child + 1].key, &c->heap[child].key);
        if (!tree_key_less(&c->heap[child].key, &last.key))
            break;
        c->heap[at] = c->heap[child];
    }
    c->heap[at] = last;
    return lowest;
}

static bool keyed_is_next(const struct changes *c, const struct tree_key *key)
{
    return c->heap_count > 0 && tree_key_compare(&c->heap[0].key, key) == 0;
}

/* The next tree gains (1) or loses (-1) an entry (T4, T5). */
static void change_schedule(struct store *s, const struct change *change, int sign)
{
    const struct store_id *id = &object_at(s, change->handle)->id;
    const struct keyed_change keyed = {placement_entry_key(s, id), change->handle,
                                       sign > 0 ? TREE_PUT : TREE_REMOVE};

    usage_stored(s, id, (struct lane_sum){change->slots, change->digest},
                 usage_kind_of(change->deleted, change->has_version), sign);
    s->changes.charge += (uint64_t)((int64_t)sign * change->charge);
    if (sign > 0 || !MUTANT(store_paged_taken_entry_stays))
        keyed_push(&s->changes, &keyed);
}

/* ---- Taking ---- */

void changes_take(struct store *s, struct object *o)
{
    check(o->state == OBJECT_CLEAN || o->state == OBJECT_FROZEN);
    check(o->bases < 2 && o->full_place == FULL_NOWHERE);

    if (o->state == OBJECT_FROZEN && s->checkpoint.state <= CHECKPOINT_OBJECTS) {
        struct retaken *r = mem_zalloc(sizeof(*r));
        r->state = object_copy(s, o);
        hash_insert(&s->changes.retaken, &r->by_handle, object_handle(s, o));
    }
    o->bases++;
    o->state = OBJECT_RING;
    object_account(s, o);
}

/* It counts as acknowledged at once, since no start drops it. */
void changes_log_take(struct store *s, struct object *o, const struct object *base, uint64_t block)
{
    struct layout l;

    object_read(base, &l);
    space_take(s, &o->id, &l);
    change_add(&s->changes.taken, object_handle(s, o), base);
    object_set_full(s, o, block);
    if (!MUTANT(store_paged_tail_passes_take))
        checkpoint_hold_tail(s, block);
}

/* ---- Lost markers ---- */

void changes_restore_marker(struct store *s, const struct tree_key *entry)
{
    struct changes *c = &s->changes;

    if (c->restored_serial == 0)
        return;
    const struct store_id id = key_id(entry);
    const struct keyed_change marker = {key_of_marker(key_lane(entry), &id), .kind = TREE_PUT};
    if (!unknown_has_marker(s, &marker.key))
        return;
    keyed_push(c, &marker);
    if (++c->restored == RESTORED_MAX) {
        log_warn("store", "too many markers of the index are lost to restore them osd=%u",
                 s->super.osd);
        c->restored_serial = 0;
    }
}

/* The entry of a base may be lost too, and what replaces it will bring no marker. */
void changes_restore_begin(struct store *s)
{
    struct changes *c = &s->changes;
    const struct change_list *bases[] = {&c->removed, &c->taken};

    c->restored_serial = unknown_last_markers(s);
    for (size_t i = 0; i < COUNT_OF(bases) && c->restored_serial != 0; i++) {
        for (uint32_t k = 0; k < bases[i]->count; k++) {
            const struct tree_key entry =
                placement_entry_key(s, &object_at(s, bases[i]->items[k].handle)->id);
            changes_restore_marker(s, &entry);
        }
    }
}

void changes_restore_end(struct store *s)
{
    if (s->changes.restored_serial != 0)
        unknown_forget_markers(s, s->changes.restored_serial);
    s->changes.restored_serial = 0;
    s->changes.restored = 0;
}

/* ---- A checkpoint ---- */

void changes_cut(struct store *s)
{
    struct changes *c = &s->changes;

    check(c->removed.items == NULL && c->frozen.items == NULL && c->heap_count == c->restored);
    c->removed = c->taken;
    c->taken = (struct change_list){0};
    c->gathered = 0;
    c->merged = 0;
    c->charge = 0;
    space_cut(s);
}

bool changes_gather(struct store *s)
{
    struct changes *c = &s->changes;

    for (uint32_t n = 0; n < CHECKPOINT_STEP && c->gathered < c->removed.count; n++)
        change_schedule(s, &c->removed.items[c->gathered++], -1);
    return c->gathered == c->removed.count;
}

void changes_freeze(struct store *s, struct object *o)
{
    struct work *x = object_work_make(s, o);
    struct layout l;

    check(o->state == OBJECT_RING && !o->gone && !o->trimmed);
    check(list_empty(&x->waiting) && list_empty(&x->records) && x->prepared == NULL);

    object_read(o, &l);
    space_freeze(s, &o->id, &l);
    change_schedule(s, change_add(&s->changes.frozen, object_handle(s, o), o), 1);
    s->changes.frozen_ring_bytes += x->bytes_ring;
    x->bytes_ring = 0;
    x->ring_blocks = x->next_blocks = 0;
    x->ring_dedups = x->next_dedups = 0;
    o->state = OBJECT_FROZEN;
    o->is_stranded = false;
    object_set_full(s, o, 0);
    object_account(s, o);
    object_rest(s, o);
}

static struct slice frozen_encode(struct store *s, uint32_t handle)
{
    const struct object *o = object_at(s, handle);
    struct layout l;

    if (o->state != OBJECT_FROZEN && !MUTANT(store_paged_frozen_changes))
        o = retaken_find(&s->changes, handle)->state;
    const struct entry e = {
        .version = o->version, .shard = (uint8_t)o->shard, .deleted = o->deleted};
    object_read(o, &l);
    return (struct slice){s->changes.value, entry_encode(s->changes.value, &e, &l)};
}

/* In key order, objects lie anywhere in memory. The next few come from the top of the heap. */
static void keyed_prefetch(const struct store *s)
{
    const struct changes *c = &s->changes;

    if (c->heap_count > 0 && c->heap[0].handle != 0)
        object_prefetch_map(object_at(s, c->heap[0].handle));
    for (uint64_t i = 1; i < HEAP_TOP && i < c->heap_count; i++)
        prefetch_range(object_at(s, c->heap[i].handle), sizeof(struct object));
}

/* Markers sort after all entries, so each joins the heap when its entry leaves. A replaced entry keeps its marker. */
int changes_next(struct store *s, struct tree_change *out)
{
    struct changes *c = &s->changes;

    if (c->heap_count == 0) {
        free(c->heap);
        c->heap = NULL;
        c->heap_capacity = 0;
        return 0;
    }
    struct keyed_change next = keyed_pop(c);
    c->merged++;
    *out = (struct tree_change){.item = {next.key, {c->value, 0}}, .kind = next.kind};
    if (key_kind(&next.key) == KEY_MARKER) {
        while (keyed_is_next(c, &next.key)) { /* a restored marker yields to its removal */
            if (keyed_pop(c).kind == TREE_REMOVE)
                out->kind = TREE_REMOVE;
        }
        return 1;
    }
    if (keyed_is_next(c, &next.key)) {
        keyed_pop(c);
        c->merged += 3;
        out->kind = TREE_PUT;
    } else if (!MUTANT(store_paged_no_marker)) {
        next.key = key_of_marker(key_lane(&next.key), &object_at(s, next.handle)->id);
        keyed_push(c, &next);
    }
    if (out->kind == TREE_PUT)
        out->item.value = frozen_encode(s, next.handle);
    keyed_prefetch(s);
    return 1;
}

static void release_base(struct store *s, struct object *o)
{
    check(o->bases > 0);
    o->bases--;
    cache_update(s, &o->id, NULL);
    if (o->state == OBJECT_SHADOW && o->bases == 0)
        object_free(s, o);
}

static void release_frozen(struct store *s, struct object *o)
{
    if (o->state != OBJECT_FROZEN) {
        retaken_drop(s, object_handle(s, o));
        return;
    }
    o->state = OBJECT_CLEAN;
    object_rest(s, o);
}

static struct object *change_pop(struct store *s, struct change_list *list)
{
    const struct change *last = &list->items[--list->count];

    if (list->count >= PREFETCH_AHEAD) {
        prefetch_range(object_at(s, last[-PREFETCH_AHEAD].handle), sizeof(struct object));
        if (list == &s->changes.frozen) /* the cache may copy its map */
            object_prefetch_map(object_at(s, last[-PREFETCH_AHEAD / 2].handle));
    }
    return object_at(s, last->handle);
}

/* Bases come first, since an object may have been taken and then frozen. */
bool changes_release(struct store *s)
{
    struct changes *c = &s->changes;

    s->ring_bytes -= c->frozen_ring_bytes;
    c->frozen_ring_bytes = 0;
    for (uint32_t n = 0; n < CHECKPOINT_STEP; n++) {
        if (c->removed.count > 0) {
            release_base(s, change_pop(s, &c->removed));
        } else if (c->frozen.count > 0) {
            release_frozen(s, change_pop(s, &c->frozen));
        } else {
            free(c->removed.items);
            free(c->frozen.items);
            c->removed = c->frozen = (struct change_list){0};
            return true;
        }
    }
    return false;
}
