#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "store/index/crowd.h"
#include "store/index/lookup.h"
#include "store/index/share.h"
#include "store/paged/trees.h"

/*
 * What the device holds, in memory: objects by id, by PG, and by the age of their newest full
 * record. Nothing here decides. write.c and replay.c say what becomes of an object, and call
 * object_account() when they have changed one.
 *
 * Objects are named by handles. The table grows and shrinks by one bucket at a time (linear hashing),
 * so no insert ever stops the store to move ten million entries.
 */
enum {
    BUCKETS_MIN = 1024,
    BUCKETS_PER_OBJECT_MAX = 4,
};

void index_init(struct store *s)
{
    slab_init(&s->objects, sizeof(struct object));
    slab_init(&s->works, WORK_SIZE);
    hash_init(&s->clients, 64);
    hash_init(&s->crowds, 16);
    lookup_init(s);
    heap_init(&s->held);
    list_init(&s->wanted);
    notes_init(&s->notes);
    changes_init(&s->changes);
    checkpoint_init(&s->checkpoint);
    s->buckets = mem_zalloc(BUCKETS_MIN * sizeof(*s->buckets));
    s->buckets_count = BUCKETS_MIN;
    s->buckets_mask = BUCKETS_MIN - 1;
}

uint32_t object_handle(const struct store *s, const struct object *o)
{
    return slab_handle(&s->objects, o);
}

/* ---- The table ---- */

static inline uint32_t *object_bucket(struct store *s, const struct store_id *id)
{
    const uint64_t i = object_key(id) & s->buckets_mask;

    return &s->buckets[i < s->buckets_count ? i : i & s->buckets_mask >> 1];
}

static void table_link(struct store *s, struct object *o)
{
    uint32_t *bucket = object_bucket(s, &o->id);

    o->by_id = *bucket;
    *bucket = object_handle(s, o);
}

static void table_rehash(struct store *s, uint64_t bucket)
{
    struct object *o = object_at(s, s->buckets[bucket]);

    s->buckets[bucket] = 0;
    for (struct object *next; o != NULL; o = next) {
        next = object_at(s, o->by_id);
        table_link(s, o);
    }
}

static void table_grow(struct store *s)
{
    const uint64_t count = s->buckets_count++;

    if (count > s->buckets_mask) {
        s->buckets = mem_realloc(s->buckets, 2 * count * sizeof(*s->buckets));
        memset(s->buckets + count, 0, count * sizeof(*s->buckets));
        s->buckets_mask = 2 * count - 1;
    }
    table_rehash(s, count & s->buckets_mask >> 1);
}

static void table_shrink(struct store *s)
{
    table_rehash(s, --s->buckets_count);
    if (s->buckets_count - 1 == s->buckets_mask >> 1) {
        s->buckets_mask >>= 1;
        s->buckets = mem_realloc(s->buckets, s->buckets_count * sizeof(*s->buckets));
    }
}

static inline struct object *table_find(struct store *s, const struct store_id *id)
{
    struct object *o = object_at(s, *object_bucket(s, id));

    while (o != NULL && (o->id.object != id->object || o->id.image != id->image))
        o = object_at(s, o->by_id);
    return o != NULL || s->crowds.count == 0 ? o : crowd_find(s, id);
}

static bool is_layer_of(const struct object *o, const struct store_id *id)
{
    return o->id.object == id->object &&
           store_layer_root(o->id.image) == store_layer_root(id->image);
}

static bool bucket_takes_layer(struct store *s, const struct store_id *id)
{
    uint32_t layers = 0;

    for (struct object *o = object_at(s, *object_bucket(s, id)); o != NULL;
         o = object_at(s, o->by_id))
        layers += is_layer_of(o, id) && store_layer_number(o->id.image) != 0;
    return layers < CROWD_BUCKET_LAYERS || MUTANT(store_layers_fill_a_bucket);
}

static void table_add(struct store *s, struct object *o)
{
    if (store_layer_number(o->id.image) == 0 || bucket_takes_layer(s, &o->id))
        table_link(s, o);
    else
        crowd_add(s, o);
}

static void table_remove(struct store *s, struct object *o)
{
    if (s->crowds.count > 0 && crowd_remove(s, o))
        return;
    uint32_t *link = object_bucket(s, &o->id);

    while (*link != object_handle(s, o))
        link = &object_at(s, *link)->by_id;
    *link = o->by_id;
}

void index_visit(struct store *s, void (*each)(void *arg, struct object *o), void *arg)
{
    for (uint64_t i = 0; i < s->buckets_count; i++) {
        for (struct object *o = object_at(s, s->buckets[i]), *next; o != NULL; o = next) {
            next = object_at(s, o->by_id);
            each(arg, o);
        }
    }
    crowds_visit(s, each, arg);
}

/* ---- Objects ---- */

struct object *object_find(struct store *s, const struct store_id *id)
{
    struct object *o = table_find(s, id);

    return o != NULL && o->state != OBJECT_SHADOW ? o : NULL;
}

const struct object *object_first_in_bucket(struct store *s, const struct store_id *id)
{
    return object_at(s, *object_bucket(s, id));
}

bool index_hides(struct store *s, const struct store_id *id)
{
    const struct object *o = table_find(s, id);

    return o != NULL && (o->state != OBJECT_SHADOW || !MUTANT(store_paged_no_shadow));
}

static struct object *object_new(struct store *s, const struct object *state)
{
    struct object *o = slab_take(&s->objects);

    check(o != NULL); /* write_admit() and the log's size see to it */
    *o = *state;
    o->full_place = FULL_NOWHERE;
    table_add(s, o);
    while (s->buckets_count < (uint64_t)s->objects.count * 3 / 2)
        table_grow(s);
    return o;
}

void object_free(struct store *s, struct object *o)
{
    check(o->work == 0 && o->full_place == FULL_NOWHERE && o->bases == 0);
    table_remove(s, o);
    s->maps_bytes -= map_bytes(o->map, o->runs, o->blocks);
    free(o->map);
    slab_put(&s->objects, o);
    while (s->buckets_count > BUCKETS_MIN + (uint64_t)s->objects.count * BUCKETS_PER_OBJECT_MAX)
        table_shrink(s);
}

struct object *object_get(struct store *s, const struct store_id *id, uint64_t pg)
{
    struct object *o = table_find(s, id);

    if (o != NULL && o->state != OBJECT_SHADOW) {
        object_set_pg(s, o, pg);
        return o;
    }
    if (o == NULL)
        o = object_new(
            s, &(struct object){.id = *id, .gone = true, .full_needed = true, .deleted = true});
    o->state = OBJECT_RING;
    pgs_add(s, o, pg);
    usage_add(s, id, pg);
    return o;
}

static void object_remove(struct store *s, struct object *o)
{
    check(o->map == NULL);
    pgs_remove(s, o);
    usage_remove(s, &o->id);
    o->state = OBJECT_SHADOW;
    o->shard = 0;
    o->is_stranded = false;
    if (o->bases == 0)
        object_free(s, o);
}

/* ---- From and to the tree ---- */

static struct object object_clone(struct store *s, const struct object *o)
{
    s->maps_bytes += map_bytes(o->map, o->runs, o->blocks);
    return (struct object){
        .id = o->id,
        .version = o->version,
        .map = map_copy(o->map, o->runs, o->blocks),
        .shard = o->shard,
        .state = OBJECT_CLEAN,
        .runs = o->runs,
        .blocks = o->blocks,
        .deleted = o->deleted,
    };
}

struct object *object_copy(struct store *s, const struct object *o)
{
    struct object *copy = mem_realloc(NULL, sizeof(*copy));

    *copy = object_clone(s, o);
    s->maps_bytes += sizeof(*copy);
    return copy;
}

void object_copy_free(struct store *s, struct object *copy)
{
    s->maps_bytes -= sizeof(*copy) + map_bytes(copy->map, copy->runs, copy->blocks);
    free(copy->map);
    free(copy);
}

struct object *object_load(struct store *s, const struct object *entry, uint64_t pg)
{
    const struct object state = object_clone(s, entry);
    struct object *o = object_new(s, &state);

    lookup_page_in(s, o, pg);
    return o;
}

static void object_evict(struct store *s, struct object *o)
{
    lookup_page_out(s, o);
    object_free(s, o);
}

uint32_t object_charge(const struct object *o)
{
    if (o->runs <= 1)
        return entry_charge(o->blocks, o->blocks);
    const struct map_run last = map_run(o->map, o->runs - 1u);
    return entry_charge(o->blocks, last.first + last.count - map_run(o->map, 0).first);
}

/* ---- Age ---- */

static void age_remove(struct store *s, struct object *o)
{
    struct object *prev = object_at(s, o->age_prev), *next = object_at(s, o->age_next);

    if (prev != NULL)
        prev->age_next = o->age_next;
    else
        s->age_first = o->age_next;
    if (next != NULL)
        next->age_prev = o->age_prev;
    else
        s->age_last = o->age_prev;
    o->age_prev = 0;
    o->age_next = 0;
}

static void age_push(struct store *s, struct object *o)
{
    struct object *last = object_at(s, s->age_last);

    o->age_prev = s->age_last;
    s->age_last = object_handle(s, o);
    if (last != NULL)
        last->age_next = s->age_last;
    else
        s->age_first = s->age_last;
}

void object_set_full(struct store *s, struct object *o, uint64_t block)
{
    if (o->full_place != FULL_NOWHERE)
        age_remove(s, o);
    o->full_place = FULL_NOWHERE;
    if (block == 0)
        return;
    o->full_place = (uint32_t)(block % FULL_NOWHERE);
    age_push(s, o);
}

/* It lies after the durable tail, and less than a ring further. */
uint64_t object_full(const struct store *s, const struct object *o)
{
    if (o->full_place == FULL_NOWHERE)
        return 0;
    const uint64_t block = s->tail_durable - s->tail_durable % FULL_NOWHERE + o->full_place;
    return block >= s->tail_durable ? block : block + FULL_NOWHERE;
}

/* ---- Work ---- */

/* What an object without work stands for in the accounts. */
static bool object_is_plain(const struct object *o)
{
    return !o->gone && !o->trimmed && !o->deleted;
}

static bool object_is_tombstone(const struct object *o)
{
    return !o->gone && !o->trimmed && o->deleted && o->version != 0;
}

static uint32_t bytes_of(uint32_t blocks, uint32_t dedups)
{
    return (uint32_t)OBJECT_BYTES + blocks * OBJECT_BLOCK_BYTES + dedups * RECORD_DEDUP;
}

/* Without a prepared version. */
static inline uint32_t object_own_blocks(const struct object *o)
{
    return o->blocks + (map_has_crcs2(o->map) ? blocks_for_crcs2(o->blocks) : 0);
}

struct work *object_work_make(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);

    if (x != NULL)
        return x;
    x = slab_take(&s->works);
    check(x != NULL && slab_handle(&s->works, x) <= WORK_HANDLE_MAX);
    o->work = slab_handle(&s->works, x) & WORK_HANDLE_MAX;
    x->object = o;
    pgs_touch(s, o);
    list_init(&x->in_wanted);
    list_init(&x->dedups);
    list_init(&x->waiting);
    list_init(&x->records);
    list_init(&x->writing);
    x->ring_blocks = x->next_blocks = object_own_blocks(o) + o->ring_more;
    x->ring_dedups = o->ring_dedups;
    x->next_dedups = o->ring_dedups;
    x->version_visible = o->version;
    x->deleted_visible = o->deleted;
    x->gone_visible = o->gone || o->trimmed;
    x->counted_entry = object_needs_entry(o);
    x->counted_object = object_is_plain(o);
    x->counted_tombstone = object_is_tombstone(o);
    if (o->state != OBJECT_RING || o->gone)
        return x;
    x->bytes_counted = o->trimmed ? 0 : bytes_of(object_own_blocks(o), 0);
    x->bytes_retained = o->is_stranded ? x->bytes_counted : 0;
    x->bytes_ring = bytes_of(x->ring_blocks, o->ring_dedups);
    return x;
}

bool object_is_at_rest(const struct store *s, const struct object *o)
{
    const struct work *x = object_work(s, o);

    return x == NULL || (work_is_idle(x) && x->prepared == NULL);
}

static void work_free(struct store *s, struct object *o, struct work *x)
{
    check(list_empty(&x->writing) && !heap_has(&x->held));
    list_remove(&x->in_wanted);
    o->work = 0;
    slab_put(&s->works, x);
}

/* What is left of it, the object remembers by itself. */
static bool work_is_over(const struct object *o, const struct work *x)
{
    return list_empty(&x->in_wanted) && x->dedups_count == 0 && x->prepared == NULL &&
           x->ring_blocks == x->next_blocks && x->ring_blocks - object_own_blocks(o) <= UINT8_MAX &&
           x->ring_dedups == x->next_dedups && x->ring_dedups <= UINT8_MAX;
}

static bool work_stays_linked(struct store *s, struct object *o, const struct work *x)
{
    share_review(s, o);
    return x->is_linked;
}

/* A purged object stays while records of it are not acked or a write waits for it. */
void object_rest(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);

    if (x != NULL) {
        if (!work_is_idle(x) || (x->is_linked && work_stays_linked(s, o, x)))
            return;
        if (o->gone) {
            check(o->blocks == 0 && x->dedups_count == 0 && x->prepared == NULL);
            s->ring_bytes -= x->bytes_ring;
            object_set_full(s, o, 0);
            heap_remove(&s->held, &x->held);
            o->ring_dedups = 0;
            o->ring_more = 0;
            work_free(s, o, x);
        } else if (work_is_over(o, x)) {
            o->ring_dedups = (uint8_t)x->ring_dedups;
            o->ring_more = (uint8_t)(x->ring_blocks - object_own_blocks(o));
            work_free(s, o, x);
        }
    }
    if (o->gone && !o->headless && !o->broken)
        object_remove(s, o);
    else if (o->state == OBJECT_CLEAN)
        object_evict(s, o);
}

static inline uint32_t work_blocks(const struct object *o, const struct work *x)
{
    if (x == NULL || x->prepared == NULL)
        return object_own_blocks(o);
    const uint32_t blocks = o->blocks + x->prepared->touched_count;
    const bool has_crcs2 = map_has_crcs2(o->map) || map_has_crcs2(x->prepared->map);
    return blocks + (has_crcs2 ? blocks_for_crcs2(blocks) : 0) + PREPARED_BLOCKS;
}

uint32_t object_blocks(const struct store *s, const struct object *o)
{
    return work_blocks(o, object_work(s, o));
}

uint32_t object_bytes(const struct store *s, const struct object *o)
{
    const struct work *x = object_work(s, o);

    if (o->gone || o->trimmed)
        return 0;
    return bytes_of(work_blocks(o, x), x == NULL ? 0 : x->dedups_count);
}

static inline void work_retain(struct store *s, const struct object *o, struct work *x,
                               uint32_t bytes)
{
    if (x->is_linked)
        s->linked_bytes = s->linked_bytes + bytes - x->bytes_retained;
    else if (x->dedups_count + x->promised_dedups == 0 && x->prepared == NULL &&
             x->deferred == x->deferred_states && !o->is_stranded)
        bytes = 0;
    s->retained_bytes = s->retained_bytes + bytes - x->bytes_retained;
    x->bytes_retained = bytes;
}

void object_account_retained(struct store *s, const struct object *o, struct work *x)
{
    work_retain(s, o, x, object_bytes(s, o));
}

void object_account(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);
    const uint32_t blocks = work_blocks(o, x);
    uint32_t bytes = o->gone || o->trimmed ? 0 : bytes_of(blocks, x->dedups_count);
    bool is_object = object_is_plain(o), is_tombstone = object_is_tombstone(o);

    work_retain(s, o, x, bytes);
    if (o->state != OBJECT_RING)
        bytes = 0;
    s->live_bytes = s->live_bytes + bytes - x->bytes_counted;
    x->bytes_counted = bytes;
    if (object_needs_entry(o) != x->counted_entry) { /* object_write() charges the blocks */
        x->counted_entry = !x->counted_entry;
        s->charge += x->counted_entry ? entry_charge(0, 0) : -(uint64_t)entry_charge(0, 0);
    }
    if (is_object != x->counted_object)
        usage_objects(s, o->id.image, is_object ? 1 : -1);
    s->tombstones_count = s->tombstones_count + is_tombstone - x->counted_tombstone;
    x->counted_object = is_object;
    x->counted_tombstone = is_tombstone;
    if (x->deferred_states == 0) {
        x->version_visible = o->version;
        x->deleted_visible = o->deleted;
    }
    if (x->deferred == 0)
        x->gone_visible = o->gone || o->trimmed;
    if (x->ring_blocks < blocks)
        x->ring_blocks = blocks;
    if (x->next_blocks < blocks)
        x->next_blocks = blocks;
    if (o->state == OBJECT_RING)
        object_account_ring(s, x);
}

void object_account_ring(struct store *s, struct work *x)
{
    uint32_t bytes = bytes_of(x->ring_blocks, x->ring_dedups);

    s->ring_bytes = s->ring_bytes + bytes - x->bytes_ring;
    x->bytes_ring = bytes;
}

/* A tombstone that was trimmed becomes a purged object, with a record that says so. */
void object_forget(struct object *o)
{
    check(o->trimmed && o->blocks == 0);

    o->trimmed = false;
    o->gone = true;
    o->full_needed = true;
}

/* ---- Their blocks ---- */

uint32_t object_slots(const struct object *o)
{
    return o->blocks - map_zeros(o->map, o->runs);
}

void object_read(const struct object *o, struct layout *out)
{
    map_spread(o->map, o->runs, out);
}

void object_write(struct store *s, struct object *o, const struct layout *l)
{
    uint32_t runs = o->runs, blocks = o->blocks, slots = object_slots(o);

    s->charge -= object_charge(o);
    s->maps_bytes -= map_bytes(o->map, runs, blocks);
    o->map = map_pack(o->map, &runs, &blocks, l);
    s->maps_bytes += map_bytes(o->map, runs, blocks);
    o->runs = runs & 0x1ff;
    o->blocks = blocks & 0x1ff;
    s->charge += object_charge(o);
    usage_slots(s, o->id.image, slots, object_slots(o));
}

struct map_block object_move_block(struct store *s, struct object *o, uint32_t block,
                                   struct map_block to)
{
    uint32_t runs = o->runs;

    if (runs < o->blocks)
        o->map = map_isolate(o->map, &runs, o->blocks, block);
    if (runs != o->runs) {
        s->maps_bytes += map_bytes(o->map, runs, o->blocks) - map_bytes(o->map, o->runs, o->blocks);
        o->runs = runs & 0x1ff;
    }
    return map_move(o->map, runs, block, to.slot, to.crc, to.crc2);
}

void prepared_changes(const struct prepared *p, struct layout *out)
{
    map_spread(p->map, p->runs, out);
}

void prepared_read(const struct object *o, const struct prepared *p, struct layout *out)
{
    struct layout changes;

    object_read(o, out);
    prepared_changes(p, &changes);
    uint32_t end = out->count > changes.count ? out->count : changes.count;
    if (!p->clear && bitmap_end(p->touched) < end)
        end = bitmap_end(p->touched);
    for (uint32_t b = p->clear ? 0 : bitmap_next(p->touched, 0); b < end; b++) {
        if (p->clear || bitmap_has(p->touched, b))
            layout_set(out, b, layout_slot(&changes, b), changes.crcs[b], changes.crcs2[b]);
    }
}

uint32_t prepared_slots(const struct prepared *p)
{
    return p->blocks - map_zeros(p->map, p->runs);
}

uint32_t prepared_charge(const struct prepared *p)
{
    return entry_charge(p->blocks, STORE_BLOCKS_MAX) - entry_charge(0, 0);
}

struct prepared *prepared_make(struct store *s, struct object *o, uint64_t version,
                               const struct layout *changes, const uint64_t *touched)
{
    struct work *x = object_work(s, o);
    struct prepared *p = mem_zalloc(sizeof(*p));

    check(x->prepared == NULL);
    p->version = version;
    memcpy(p->touched, touched, sizeof(p->touched));
    for (uint32_t i = 0; i < COUNT_OF(p->touched); i++)
        p->touched_count += touched[i] != 0 ? (uint32_t)__builtin_popcountll(touched[i]) : 0;
    p->map = map_pack(NULL, &p->runs, &p->blocks, changes);
    s->maps_bytes += map_bytes(p->map, p->runs, p->blocks) + sizeof(*p);
    usage_prepared(s, o->id.image, prepared_slots(p), 1);
    s->charge += prepared_charge(p);
    x->prepared = p;
    return p;
}

void prepared_free(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);
    struct prepared *p = x->prepared;

    s->maps_bytes -= map_bytes(p->map, p->runs, p->blocks) + sizeof(*p);
    usage_prepared(s, o->id.image, prepared_slots(p), -1);
    s->charge -= prepared_charge(p);
    free(p->map);
    free(p);
    x->prepared = NULL;
}

/* ---- The end ---- */

static void object_drop(void *store, struct object *o)
{
    struct store *s = store;
    struct work *x = object_work(s, o);

    if (o->state == OBJECT_SHADOW)
        return;
    if (x != NULL) {
        dedup_free_all(s, x);
        if (x->base != NULL)
            object_copy_free(s, x->base);
        if (x->prepared != NULL)
            prepared_free(s, o);
    }
    free(o->map);
}

void index_deinit(struct store *s)
{
    index_visit(s, object_drop, s);
    crowds_free(s);
    dedup_free_clients(s);
    free(s->drops);
    free(s->buckets);
    heap_deinit(&s->held);
    slab_deinit(&s->objects);
    slab_deinit(&s->works);
    hash_deinit(&s->clients);
    trees_close(s);
    lookup_deinit(s);
    checkpoint_deinit(s);
    changes_deinit(s);
}

static struct object *first_layer_from(struct store *s, const struct store_id *id, struct object *o)
{
    while (o != NULL && (!is_layer_of(o, id) || o->state == OBJECT_SHADOW))
        o = object_at(s, o->by_id);
    return o;
}

/* Those of the bucket come first. */
struct object *object_next_layer(struct store *s, const struct store_id *id,
                                 const struct object *after)
{
    struct object *o =
        first_layer_from(s, id, object_at(s, after != NULL ? after->by_id : *object_bucket(s, id)));

    if (o != NULL || s->crowds.count == 0 || (after != NULL && crowd_find(s, &after->id) != NULL))
        return o;
    return MUTANT(store_crowd_is_passed_over) ? NULL : first_layer_from(s, id, crowd_first(s, id));
}

bool object_exists(struct store *s, const struct store_id *id)
{
    return object_next_layer(s, id, NULL) != NULL;
}

void object_trim(struct store *s, struct object *o)
{
    check(o->state == OBJECT_RING);
    object_work_make(s, o);
    o->trimmed = true;
    o->version = 0;
    object_account(s, o);
    object_rest(s, o);
}
