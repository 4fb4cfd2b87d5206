#include "store/index/lookup.h"

/* What look-ups show of one object. */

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
void object_show(const struct store *s, const struct object *o, struct store_object *out)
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

static const struct object *object_pinned(struct store *s, const struct store_id *id)
{
    if (s->may_miss && cache_require(s, id) != 0)
        never("an unknown object was looked up");
    return lookup_object(s, id);
}

bool store_lookup_prepared(struct store *s, const struct store_id *id, struct store_object *out)
{
    const struct object *o = object_find(s, id);
    const struct work *x = o != NULL ? object_work(s, o) : NULL;

    if (x == NULL || x->prepared == NULL || object_is_hidden(s, o))
        return false;
    object_show(s, o, out);
    return true;
}

bool store_lookup_committed(struct store *s, const struct store_id *id, struct store_object *out)
{
    const struct object *o = object_pinned(s, id);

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
    const struct object *o = object_pinned(s, id);

    if (o == NULL || object_is_hidden(s, o))
        return false;
    object_show(s, o, out);
    return true;
}

uint64_t store_digest(struct store *s, const struct store_id *id, uint64_t *version)
{
    const struct object *o = object_pinned(s, id);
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
    const struct object *o = object_pinned(s, id);

    memset(zeros, 0, STORE_BLOCKS_MAX / 8);
    for (uint32_t i = 0; o != NULL && i < o->runs; i++) {
        struct map_run run = map_run(o->map, i);
        if (run.slot == SLOT_ZEROS)
            bitmap_set(zeros, run.first, run.count);
    }
}

bool store_block_crc(struct store *s, const struct store_id *id, uint32_t block, uint32_t *crc)
{
    const struct object *o = object_pinned(s, id);
    uint64_t slot = 0;

    if (o != NULL && block < STORE_BLOCKS_MAX)
        map_read(o->map, o->runs, block, 1, &slot, crc, &(uint32_t){0});
    return slot != 0;
}
