#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "store/internal.h"

/*
 * What the device holds, in memory: objects by id, by PG, and by the age of their newest full
 * record. Nothing here decides. write.c and replay.c say what becomes of an object, and call
 * object_account() when they have changed one.
 *
 * Objects are named by handles. The table of buckets never grows, so no insert ever stops the store
 * to move ten million entries. It is as long as the device has room for objects of full size; with
 * smaller objects, a bucket holds a few.
 */
enum {
    BUCKETS_MIN = 1024,
    BUCKETS_MAX = 1 << 28,
    REGION_SHIFT = 10, /* a region is 1,024 consecutive objects, in all layers */
    REGIONS_MIN = 1024,
    BUCKETS_PER_REGION = 8,
    /* In a PG's places: free, and the place of the next free one. */
    PLACE_NONE = 0x7fffffff,
};
#define PLACE_FREE ((uint32_t)1 << 31)

/* The same for all layers: so a read that goes through them finds them together. */
static uint64_t object_key(const struct store_id *id)
{
    return mix64(mix64(store_layer_root(id->image)) ^ id->object);
}

void index_init(struct store *s)
{
    slab_init(&s->objects, sizeof(struct object));
    slab_init(&s->works, WORK_SIZE);
    hash_init(&s->pgs, 64);
    hash_init(&s->dedups, 1024);
    hash_init(&s->clients, 64);
    hash_init(&s->images, 64);
    heap_init(&s->held);
    list_init(&s->wanted);
}

void index_size(struct store *s)
{
    uint64_t objects = s->super.blocks / (s->super.object_size / STORE_BLOCK), count = BUCKETS_MIN;

    while (count < objects && count < BUCKETS_MAX)
        count *= 2;
    s->buckets = mem_zalloc(count * sizeof(*s->buckets));
    s->buckets_mask = count - 1;
    count = count / BUCKETS_PER_REGION > REGIONS_MIN ? count / BUCKETS_PER_REGION : REGIONS_MIN;
    s->regions = mem_zalloc(count * sizeof(*s->regions));
    s->regions_mask = count - 1;
}

static uint32_t *region_of(const struct store *s, const struct store_id *id)
{
    const struct store_id region = {id->image, id->object >> REGION_SHIFT};

    return &s->regions[object_key(&region) & s->regions_mask];
}

struct object *object_at(const struct store *s, uint32_t handle)
{
    return handle == 0 ? NULL : slab_at(&s->objects, handle);
}

static uint32_t object_handle(const struct store *s, const struct object *o)
{
    return slab_handle(&s->objects, o);
}

/* ---- PGs: objects by place ---- */

static struct pg *pg_find(struct store *s, uint64_t id)
{
    struct hash_link *l = hash_find(&s->pgs, id);

    return l == NULL ? NULL : container_of(l, struct pg, by_id);
}

static struct pg *pg_get(struct store *s, uint64_t id)
{
    struct pg *pg = pg_find(s, id);
    uint32_t index = s->pgs_free; /* none below is */

    if (pg != NULL)
        return pg;
    while (index < s->pgs_count && s->pgs_by_index[index] != NULL)
        index++;
    if (index == s->pgs_count) {
        s->pgs_count = s->pgs_count == 0 ? 64 : 2 * s->pgs_count;
        s->pgs_by_index = mem_realloc(s->pgs_by_index, s->pgs_count * sizeof(*s->pgs_by_index));
        memset(s->pgs_by_index + index, 0, (s->pgs_count - index) * sizeof(*s->pgs_by_index));
    }
    pg = mem_zalloc(sizeof(*pg));
    pg->id = id;
    pg->index = index;
    pg->places_free = PLACE_NONE;
    s->pgs_by_index[index] = pg;
    s->pgs_free = index + 1;
    hash_insert(&s->pgs, &pg->by_id, id);
    return pg;
}

static void pg_free(struct store *s, struct pg *pg)
{
    hash_remove(&s->pgs, &pg->by_id);
    s->pgs_by_index[pg->index] = NULL;
    if (pg->index < s->pgs_free)
        s->pgs_free = pg->index;
    s->places_bytes -= pg->places_capacity * sizeof(*pg->places);
    free(pg->places);
    free(pg);
}

static uint32_t pg_take_place(struct store *s, struct pg *pg)
{
    uint32_t place = pg->places_free;

    if (place != PLACE_NONE) {
        pg->places_free = pg->places[place] & ~PLACE_FREE;
        return place;
    }
    if (pg->places_count == pg->places_capacity) {
        uint32_t capacity = pg->places_capacity + pg->places_capacity / 4 + 16;
        pg->places = mem_realloc(pg->places, capacity * sizeof(*pg->places));
        s->places_bytes += (capacity - pg->places_capacity) * sizeof(*pg->places);
        pg->places_capacity = capacity;
    }
    return pg->places_count++;
}

static void pg_add(struct store *s, struct pg *pg, struct object *o)
{
    check(pg->index <= PG_INDEX_MAX);
    o->pg = pg->index & PG_INDEX_MAX;
    o->pg_place = pg_take_place(s, pg);
    pg->places[o->pg_place] = object_handle(s, o);
    pg->objects++;
}

static void pg_remove(struct store *s, struct object *o)
{
    struct pg *pg = s->pgs_by_index[o->pg];

    check(pg->places[o->pg_place] == object_handle(s, o));
    pg->places[o->pg_place] = PLACE_FREE | pg->places_free;
    pg->places_free = o->pg_place;
    pg->objects--;
    if (pg->objects == 0)
        pg_free(s, pg);
}

static struct object *pg_object(const struct store *s, const struct pg *pg, uint32_t place)
{
    return (pg->places[place] & PLACE_FREE) != 0 ? NULL : object_at(s, pg->places[place]);
}

uint64_t object_pg(const struct store *s, const struct object *o)
{
    return s->pgs_by_index[o->pg]->id;
}

void object_set_pg(struct store *s, struct object *o, uint64_t pg)
{
    if (object_pg(s, o) == pg)
        return;
    dedup_rekey(s, o, pg);
    pg_remove(s, o);
    pg_add(s, pg_get(s, pg), o);
}

/* ---- Objects ---- */

static uint32_t *object_bucket(struct store *s, const struct store_id *id)
{
    return &s->buckets[object_key(id) & s->buckets_mask];
}

struct object *object_find(struct store *s, const struct store_id *id)
{
    struct object *o = object_at(s, *object_bucket(s, id));

    while (o != NULL && (o->id.object != id->object || o->id.image != id->image))
        o = object_at(s, o->by_id);
    return o;
}

static struct image_use *image_find(const struct store *s, uint64_t id)
{
    struct hash_link *l = hash_find(&s->images, id);

    return l != NULL ? container_of(l, struct image_use, by_id) : NULL;
}

static void image_add_object(struct store *s, uint64_t id)
{
    struct image_use *image = image_find(s, id);

    if (image == NULL) {
        image = mem_zalloc(sizeof(*image));
        image->id = id;
        hash_insert(&s->images, &image->by_id, id);
    }
    image->objects++;
}

static void image_remove_object(struct store *s, uint64_t id)
{
    struct image_use *image = image_find(s, id);

    if (--image->objects > 0)
        return;
    check(image->blocks == 0);
    hash_remove(&s->images, &image->by_id);
    free(image);
}

struct object *object_get(struct store *s, const struct store_id *id, uint64_t pg)
{
    struct object *o = object_find(s, id);

    if (o != NULL) {
        object_set_pg(s, o, pg);
        return o;
    }
    o = slab_take(&s->objects);
    check(o != NULL); /* write_admit() and the log's size see to it */
    uint32_t *bucket = object_bucket(s, id);
    o->id = *id;
    o->gone = true;
    o->full_needed = true;
    o->deleted = true;
    o->full_place = FULL_NOWHERE;
    o->by_id = *bucket;
    *bucket = object_handle(s, o);
    pg_add(s, pg_get(s, pg), o);
    image_add_object(s, id->image);
    ++*region_of(s, id);
    return o;
}

static void object_free(struct store *s, struct object *o)
{
    uint32_t *link = object_bucket(s, &o->id);

    check(o->map == NULL && o->work == 0 && o->full_place == FULL_NOWHERE);
    while (*link != object_handle(s, o))
        link = &object_at(s, *link)->by_id;
    *link = o->by_id;
    pg_remove(s, o);
    image_remove_object(s, o->id.image);
    --*region_of(s, &o->id);
    slab_put(&s->objects, o);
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
    o->full_place = (uint32_t)(block % s->super.ring_blocks);
    age_push(s, o);
}

/* It lies after the durable tail, and less than a ring further. */
uint64_t object_full(const struct store *s, const struct object *o)
{
    uint64_t ring = s->super.ring_blocks;

    if (o->full_place == FULL_NOWHERE)
        return 0;
    return s->tail_durable + (o->full_place + ring - s->tail_durable % ring) % ring;
}

/* ---- Work ---- */

struct work *object_work(const struct store *s, const struct object *o)
{
    return o->work == 0 ? NULL : slab_at(&s->works, o->work);
}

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

struct work *object_work_make(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);

    if (x != NULL)
        return x;
    x = slab_take(&s->works);
    check(x != NULL);
    o->work = slab_handle(&s->works, x);
    x->object = o;
    list_init(&x->in_wanted);
    list_init(&x->dedups);
    list_init(&x->waiting);
    list_init(&x->records);
    list_init(&x->writing);
    x->ring_blocks = x->next_blocks = (uint32_t)o->blocks + o->ring_more;
    x->ring_dedups = o->ring_dedups;
    x->next_dedups = o->ring_dedups;
    x->version_visible = o->version;
    x->deleted_visible = o->deleted;
    x->gone_visible = o->gone || o->trimmed;
    x->counted_object = object_is_plain(o);
    x->counted_tombstone = object_is_tombstone(o);
    x->bytes_counted = o->gone || o->trimmed ? 0 : bytes_of(o->blocks, 0);
    x->bytes_ring = o->gone ? 0 : bytes_of(x->ring_blocks, o->ring_dedups);
    return x;
}

static bool work_is_idle(const struct work *x)
{
    return list_empty(&x->waiting) && list_empty(&x->records) && x->deferred == 0;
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
           x->ring_blocks == x->next_blocks && x->ring_blocks - o->blocks <= UINT8_MAX &&
           x->ring_dedups == x->next_dedups && x->ring_dedups <= UINT8_MAX;
}

/* A purged object stays while records of it are not acked or a write waits for it. */
void object_rest(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);

    if (x != NULL) {
        if (!work_is_idle(x))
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
            o->ring_more = (uint8_t)(x->ring_blocks - o->blocks);
            work_free(s, o, x);
        }
    }
    if (o->gone && !o->headless && !o->broken)
        object_free(s, o);
}

bool object_is_hidden(const struct store *s, const struct object *o)
{
    const struct work *x = object_work(s, o);

    return x != NULL ? x->gone_visible : o->gone || o->trimmed;
}

uint32_t object_blocks(const struct store *s, const struct object *o)
{
    const struct work *x = object_work(s, o);

    if (x == NULL || x->prepared == NULL)
        return o->blocks;
    return o->blocks + x->prepared->touched_count + PREPARED_BLOCKS;
}

uint32_t object_bytes(const struct store *s, const struct object *o)
{
    const struct work *x = object_work(s, o);

    if (o->gone || o->trimmed)
        return 0;
    return bytes_of(object_blocks(s, o), x == NULL ? 0 : x->dedups_count);
}

void object_account(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);
    uint32_t bytes = object_bytes(s, o), blocks = object_blocks(s, o);
    bool is_object = object_is_plain(o), is_tombstone = object_is_tombstone(o);

    s->live_bytes = s->live_bytes + bytes - x->bytes_counted;
    x->bytes_counted = bytes;
    s->objects_count = s->objects_count + is_object - x->counted_object;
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

/* Zeros that take no slot are not counted. */
static void slots_count(struct store *s, uint64_t image_id, uint32_t before, uint32_t now)
{
    if (before == now)
        return;
    struct image_use *image = image_find(s, image_id);
    image->blocks = image->blocks + now - before;
    s->slots_live = s->slots_live + now - before;
}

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

    s->maps_bytes -= map_bytes(o->map, runs, blocks);
    o->map = map_pack(o->map, &runs, &blocks, l);
    s->maps_bytes += map_bytes(o->map, runs, blocks);
    o->runs = runs & 0x1ff;
    o->blocks = blocks & 0x1ff;
    slots_count(s, o->id.image, slots, object_slots(o));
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
    for (uint32_t b = 0; b < end; b++) {
        if (p->clear || bitmap_has(p->touched, b))
            layout_set(out, b, layout_slot(&changes, b), changes.crcs[b], changes.crcs2[b]);
    }
}

uint32_t prepared_slots(const struct prepared *p)
{
    return p->blocks - map_zeros(p->map, p->runs);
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
    slots_count(s, o->id.image, 0, prepared_slots(p));
    x->prepared = p;
    return p;
}

void prepared_free(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);
    struct prepared *p = x->prepared;

    s->maps_bytes -= map_bytes(p->map, p->runs, p->blocks) + sizeof(*p);
    slots_count(s, o->id.image, prepared_slots(p), 0);
    free(p->map);
    free(p);
    x->prepared = NULL;
}

/* ---- The end ---- */

static void object_drop(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);

    if (x != NULL) {
        dedup_free_all(s, x);
        if (x->prepared != NULL)
            prepared_free(s, o);
    }
    slots_count(s, o->id.image, object_slots(o), 0);
    image_remove_object(s, o->id.image);
    --*region_of(s, &o->id);
    free(o->map);
}

void index_deinit(struct store *s)
{
    for (uint32_t i = 0; i < s->pgs_count; i++) {
        struct pg *pg = s->pgs_by_index[i];
        if (pg == NULL)
            continue;
        for (uint32_t k = 0; k < pg->places_count; k++) {
            if (pg_object(s, pg, k) != NULL)
                object_drop(s, pg_object(s, pg, k));
        }
        pg_free(s, pg);
    }
    dedup_free_clients(s);
    free(s->pgs_by_index);
    free(s->buckets);
    free(s->regions);
    heap_deinit(&s->held);
    slab_deinit(&s->objects);
    slab_deinit(&s->works);
    hash_deinit(&s->pgs);
    hash_deinit(&s->dedups);
    hash_deinit(&s->clients);
    hash_deinit(&s->images);
}

/* ---- Looking ---- */

static void object_show_committed(const struct store *s, const struct object *o,
                                  struct store_object *out)
{
    const struct work *x = object_work(s, o);

    *out = (struct store_object){
        .id = o->id,
        .pg = object_pg(s, o),
        .version = x != NULL ? x->version_visible : o->version,
        .deleted = x != NULL ? x->deleted_visible : o->deleted,
        .waits = x != NULL && x->deferred_states > 0,
        .prepared = x != NULL && x->prepared != NULL ? x->prepared->version : 0,
        .dedups = x != NULL ? x->dedups_count : 0,
        .shard = (uint8_t)o->shard,
    };
    map_present(o->map, o->runs, o->blocks, out->present);
}

/* A copy that waits for room will take the place of what is prepared, and shows already. */
static void object_show(const struct store *s, const struct object *o, struct store_object *out)
{
    uint64_t written[STORE_BLOCKS_MAX / 64];

    object_show_committed(s, o, out);
    if (out->prepared == 0 || out->waits)
        return;
    const struct prepared *p = object_work(s, o)->prepared;
    out->version = p->version;
    out->deleted = p->deleted;
    map_present(p->map, p->runs, p->blocks, written);
    for (uint32_t i = 0; i < COUNT_OF(written); i++)
        out->present[i] = (p->clear ? 0 : out->present[i] & ~p->touched[i]) | written[i];
}

bool store_lookup_committed(struct store *s, const struct store_id *id, struct store_object *out)
{
    const struct object *o = object_find(s, id);

    if (o == NULL || object_is_hidden(s, o))
        return false;
    object_show_committed(s, o, out);
    return true;
}

void store_prepared_range(struct store *s, const struct store_id *id, uint32_t *first,
                          uint32_t *count)
{
    const uint64_t *touched = object_work(s, object_find(s, id))->prepared->touched;
    const uint32_t end = bitmap_end(touched);

    *first = end == 0 ? 0 : bitmap_next(touched, 0);
    *count = end - *first;
}

bool store_lookup(struct store *s, const struct store_id *id, struct store_object *out)
{
    const struct object *o = object_find(s, id);

    if (o == NULL || object_is_hidden(s, o))
        return false;
    object_show(s, o, out);
    return true;
}

uint64_t store_digest(struct store *s, const struct store_id *id, uint64_t *version)
{
    const struct object *o = object_find(s, id);
    struct layout l;

    *version = 0;
    if (o != NULL && !object_is_at_rest(s, o))
        return STORE_DIGEST_BUSY;
    if (o == NULL || object_is_hidden(s, o))
        return STORE_DIGEST_NOTHING;
    *version = o->version;
    if (o->deleted || o->version == 0)
        return STORE_DIGEST_NOTHING;
    uint64_t digest = mix64(o->version);
    object_read(o, &l);
    for (uint32_t b = 0; b < l.count; b++) {
        if (l.slots[b] != 0)
            digest = mix64(digest ^ ((uint64_t)b << 32 | l.crcs[b]));
    }
    return digest < STORE_DIGEST_MIN ? STORE_DIGEST_MIN : digest;
}

void store_zeros(struct store *s, const struct store_id *id, uint64_t zeros[STORE_BLOCKS_MAX / 64])
{
    const struct object *o = object_find(s, id);

    memset(zeros, 0, STORE_BLOCKS_MAX / 8);
    for (uint32_t i = 0; o != NULL && i < o->runs; i++) {
        struct map_run run = map_run(o->map, i);
        if (run.slot == SLOT_ZEROS)
            bitmap_set(zeros, run.first, run.count);
    }
}

bool store_block_crc(struct store *s, const struct store_id *id, uint32_t block, uint32_t *crc)
{
    const struct object *o = object_find(s, id);
    uint64_t slot = 0;

    if (o != NULL && block < STORE_BLOCKS_MAX)
        map_read(o->map, o->runs, block, 1, &slot, crc, &(uint32_t){0});
    return slot != 0;
}

static bool object_is_deleted(const struct store *s, const struct object *o)
{
    const struct work *x = object_work(s, o);

    return x != NULL ? x->deleted_visible : o->deleted;
}

/* It is newer than anything noted whose image is not gone. */
static void cursor_note(struct store_cursor *cursor, const struct store_id *id, uint64_t version)
{
    if (version > cursor->below) {
        cursor->below = version;
        cursor->below_image = id->image;
    }
    if (cursor->is_gone != NULL && cursor->is_gone(cursor->arg, id->image))
        return;
    cursor->there = version;
    cursor->there_id = *id;
}

/* position[0]: the place to look at next. */
uint32_t store_list(struct store *s, uint64_t pg_id, uint64_t above, struct store_cursor *cursor,
                    struct store_object *out, uint32_t out_max)
{
    const struct pg *pg = pg_find(s, pg_id);
    uint64_t end = pg == NULL ? 0 : pg->places_count;
    if (pg != NULL && store_mutated(s, STORE_MUTANT_LIST_SHORT))
        end = pg->objects;
    uint32_t count = 0;

    if (!cursor->started)
        *cursor = (struct store_cursor){.pg = pg_id,
                                        .graves = cursor->graves,
                                        .is_gone = cursor->is_gone,
                                        .arg = cursor->arg,
                                        .started = true};
    for (; cursor->looked < STORE_LIST_STEP && count < out_max && cursor->position[0] < end;
         cursor->looked++) {
        const struct object *o = pg_object(s, pg, (uint32_t)cursor->position[0]++);
        if (o == NULL || object_is_hidden(s, o))
            continue;
        const struct work *x = object_work(s, o);
        uint64_t version = x != NULL ? x->version_visible : o->version;
        if (version > above || version == 0 || (x != NULL && x->prepared != NULL)) {
            object_show(s, o, &out[count++]);
            continue;
        }
        if (version > cursor->there && (version >= cursor->graves || !object_is_deleted(s, o)))
            cursor_note(cursor, &o->id, version);
    }
    cursor->ended = cursor->position[0] >= end;
    if (count == 0)
        cursor->looked = 0;
    return count;
}

uint64_t store_image_blocks(struct store *s, uint64_t image)
{
    const struct image_use *use = image_find(s, image);

    return use != NULL ? use->blocks : 0;
}

bool store_has_image(struct store *s, uint64_t image)
{
    return image_find(s, image) != NULL;
}

/* In any layer. */
static bool object_exists(struct store *s, const struct store_id *id)
{
    const uint64_t root = store_layer_root(id->image);
    const struct object *o = object_at(s, *object_bucket(s, id));

    while (o != NULL && (o->id.object != id->object || store_layer_root(o->id.image) != root))
        o = object_at(s, o->by_id);
    return o != NULL;
}

uint32_t store_empty_run(struct store *s, const struct store_id *first, uint32_t stride,
                         uint32_t count, uint32_t lookups)
{
    const uint64_t region = (uint64_t)1 << REGION_SHIFT;
    uint64_t run = 0;

    for (; run < count && lookups > 0; lookups--) {
        const struct store_id id = {first->image, first->object + run * stride};
        if (*region_of(s, &id) == 0)
            run += (region - id.object % region + stride - 1) / stride;
        else if (object_exists(s, &id))
            break;
        else
            run++;
    }
    return run < count ? (uint32_t)run : count;
}

uint64_t store_image_blocks_where(struct store *s,
                                  bool (*is_meant)(const void *arg, uint64_t image),
                                  const void *arg)
{
    uint64_t blocks = 0;

    for (uint64_t i = 0; i <= s->images.mask; i++) {
        for (const struct hash_link *l = s->images.buckets[i]; l != NULL; l = l->next) {
            const struct image_use *image = container_of(l, struct image_use, by_id);
            if (is_meant(arg, image->id))
                blocks += image->blocks;
        }
    }
    return blocks;
}

bool store_images_walk(struct store *s, struct store_images *w, uint64_t buckets,
                       void (*each)(void *arg, uint64_t image, uint64_t blocks), void *arg)
{
    uint64_t size = s->images.mask + 1;

    if (w->size == 0)
        w->size = size;
    for (; w->at < w->size && buckets > 0; w->at++, buckets--) {
        /* If the table has grown since, the bucket has become several. */
        for (uint64_t i = w->at; i < size; i += w->size) {
            for (const struct hash_link *l = s->images.buckets[i]; l != NULL; l = l->next) {
                const struct image_use *image = container_of(l, struct image_use, by_id);
                each(arg, image->id, image->blocks);
            }
        }
    }
    if (w->at < w->size)
        return true;
    *w = (struct store_images){0};
    return false;
}

bool store_split(struct store *s, uint64_t pg_id, uint32_t *place, uint32_t *looks,
                 uint64_t (*pg_of)(void *arg, const struct store_id *id, uint64_t pg), void *arg)
{
    const struct pg *pg = pg_find(s, pg_id);

    for (; pg != NULL && *place < pg->places_count; --*looks) {
        if (*looks == 0)
            return false;
        struct object *o = pg_object(s, pg, (*place)++);
        uint64_t now = o == NULL ? pg_id : pg_of(arg, &o->id, pg_id);
        if (now == pg_id)
            continue;
        object_set_pg(s, o, now);
        pg = pg_find(s, pg_id); /* it goes with its last object */
    }
    return true;
}

static bool object_is_trimmable(const struct store *s, const struct object *o, uint64_t floor)
{
    const struct work *x = object_work(s, o);

    if (o->gone || o->trimmed || !o->deleted || o->version > floor)
        return false;
    return object_is_at_rest(s, o) && (x == NULL || x->dedups_count == 0);
}

bool store_next_pg(struct store *s, uint32_t *place, uint64_t *pg_id)
{
    while (*place < s->pgs_count && s->pgs_by_index[*place] == NULL)
        ++*place;
    if (*place == s->pgs_count)
        return false;
    *pg_id = s->pgs_by_index[(*place)++]->id;
    return true;
}

uint32_t store_count(struct store *s, uint64_t pg_id)
{
    const struct pg *pg = pg_find(s, pg_id);

    return pg != NULL ? pg->objects : 0;
}

/*
 * A tombstone that is no longer needed leaves memory when cleaning comes to it, which writes a
 * purge in place of a copy. The tombstone may be a delta, so the tail must not pass the full record
 * below it without that purge. Until then, a restart may bring it back, and its place in the ring
 * is accounted for.
 *
 * The newest tombstone stays. It says how much this store has seen, in case another store still has
 * what was deleted. One of an image that is gone already displaces no other: it does not say what others must have seen.
 */
void store_trim(struct store *s, uint64_t pg_id, uint64_t floor)
{
    struct pg *pg = pg_find(s, pg_id);

    if (pg == NULL || s->tombstones_count == 0)
        return;
    for (uint32_t n = 0; n < STORE_TRIM_STEP && pg->trim_place < pg->places_count; n++) {
        struct object *o = pg_object(s, pg, pg->trim_place++);
        if (o == NULL || !object_is_trimmable(s, o, floor))
            continue;
        const bool is_gone =
            s->config.is_gone != NULL && s->config.is_gone(s->config.arg, o->id.image);
        for (size_t i = is_gone; i < COUNT_OF(pg->trim_newest); i++) {
            if (o->version > pg->trim_newest[i])
                pg->trim_newest[i] = o->version;
        }
        if (o->version >= pg->trim_below[is_gone])
            continue;
        object_work_make(s, o);
        o->trimmed = true;
        o->version = 0;
        object_account(s, o);
        object_rest(s, o);
    }
    if (pg->trim_place < pg->places_count)
        return;
    pg->trim_place = 0;
    memcpy(pg->trim_below, pg->trim_newest, sizeof(pg->trim_below));
    memset(pg->trim_newest, 0, sizeof(pg->trim_newest));
}
