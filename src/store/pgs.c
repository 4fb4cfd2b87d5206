#include <stdlib.h>

#include "store/lookup.h"

enum {
    /* In a PG's places: free, and the place of the next free one. */
    PLACE_NONE = 0x7fffffff,
};
#define PLACE_FREE ((uint32_t)1 << 31)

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

void pgs_add(struct store *s, struct object *o, uint64_t id)
{
    struct pg *pg = pg_get(s, id);

    check(pg->index <= PG_INDEX_MAX);
    o->pg = pg->index & PG_INDEX_MAX;
    o->pg_place = pg_take_place(s, pg);
    pg->places[o->pg_place] = slab_handle(&s->objects, o);
    pg->objects++;
}

void pgs_remove(struct store *s, struct object *o)
{
    struct pg *pg = s->pgs_by_index[o->pg];

    check(pg->places[o->pg_place] == slab_handle(&s->objects, o));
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
    pgs_remove(s, o);
    pgs_add(s, o, pg);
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
        object_trim(s, o);
    }
    if (pg->trim_place < pg->places_count)
        return;
    pg->trim_place = 0;
    memcpy(pg->trim_below, pg->trim_newest, sizeof(pg->trim_below));
    memset(pg->trim_newest, 0, sizeof(pg->trim_newest));
}

void lookup_init(struct store *s)
{
    hash_init(&s->pgs, 64);
    hash_init(&s->images, 64);
}

void lookup_deinit(struct store *s)
{
    for (uint32_t i = 0; i < s->pgs_count; i++) {
        if (s->pgs_by_index[i] != NULL)
            pg_free(s, s->pgs_by_index[i]);
    }
    free(s->pgs_by_index);
    free(s->regions);
    hash_deinit(&s->pgs);
    hash_deinit(&s->images);
}
