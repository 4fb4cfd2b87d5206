#include "store/index/share.h"

#include "store/index/lookup.h"

/* A slot can pass from one layer to another because its checksum is seeded with the root image, and
 * its encryption with the slot. A crash while layers are linked leaves both whole and writable. */

/* Of live_limit. Links end with deletions, which may queue behind a write that waits for the ring. */
enum { LINKED_PART = 16 };

/* ---- Linked layers ---- */

static bool is_linked(const struct store *s, const struct object *o)
{
    return o->work != 0 && object_work(s, o)->is_linked;
}

static struct object *next_linked(struct store *s, const struct store_id *id,
                                  const struct object *after)
{
    struct object *layer = object_next_layer(s, id, after);

    while (layer != NULL && !is_linked(s, layer))
        layer = object_next_layer(s, id, layer);
    return layer;
}

struct object *share_next(struct store *s, const struct object *o, const struct object *after)
{
    struct object *layer = next_linked(s, &o->id, after);

    return layer == o ? next_linked(s, &o->id, o) : layer;
}

bool share_has_slot(struct store *s, const struct object *o, uint32_t block, uint64_t slot)
{
    for (const struct object *other = NULL; (other = share_next(s, o, other)) != NULL;) {
        struct map_block there;
        map_read(other->map, other->runs, block, 1, &there.slot, &there.crc, &there.crc2);
        if (there.slot == slot)
            return true;
    }
    return false;
}

bool share_has_queued(struct store *s, const struct object *o)
{
    for (const struct object *other = NULL; (other = share_next(s, o, other)) != NULL;) {
        if (!list_empty(&object_work(s, other)->waiting))
            return true;
    }
    return false;
}

bool share_has_deferred(struct store *s, const struct object *o)
{
    for (const struct object *other = NULL; (other = share_next(s, o, other)) != NULL;) {
        if (object_work(s, other)->deferred > 0)
            return true;
    }
    return false;
}

/* ---- Linking and unlinking ---- */

void share_link(struct store *s, struct object *o)
{
    struct work *x = object_work_make(s, o);

    if (x->is_linked)
        return;
    x->is_linked = true;
    s->linked_bytes += x->bytes_retained;
    object_account_retained(s, o, x);
}

static void share_unlink(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);

    x->is_linked = false;
    s->linked_bytes -= x->bytes_retained;
    object_account_retained(s, o, x);
}

static bool shares_any_slot(struct store *s, const struct object *o)
{
    struct layout l;

    object_read(o, &l);
    for (uint32_t b = 0; b < l.count; b++) {
        if (slot_is_real(l.slots[b]) && share_has_slot(s, o, b, l.slots[b]))
            return true;
    }
    return false;
}

/* A layer that has dropped a slot keeps the others linked until its record is acknowledged. */
static bool may_unlink(struct store *s, const struct object *o)
{
    if (share_next(s, o, NULL) == NULL)
        return true;
    if (!work_is_idle(object_work(s, o)))
        return false;
    if (o->deleted)
        return true;
    for (const struct object *other = NULL; (other = share_next(s, o, other)) != NULL;) {
        if (!work_is_idle(object_work(s, other)))
            return false;
    }
    return !shares_any_slot(s, o);
}

void share_review(struct store *s, struct object *o)
{
    for (struct object *layer = NULL; (layer = next_linked(s, &o->id, layer)) != NULL;) {
        if (!may_unlink(s, layer))
            continue;
        share_unlink(s, layer);
        if (layer != o)
            object_rest(s, layer);
        layer = NULL; /* it may have left the table, and one that was passed may be alone now */
    }
}

/* ---- A start ---- */

/* Returns how many it has cleared. The same slot with another checksum is damage, and stays. */
static uint32_t clear_shared(struct layout *l, const struct object *other)
{
    struct layout theirs;
    uint32_t count = 0;

    object_read(other, &theirs);
    for (uint32_t b = 0; b < l->count; b++) {
        if (slot_is_real(l->slots[b]) && l->slots[b] == layout_slot(&theirs, b) &&
            l->crcs[b] == theirs.crcs[b] && l->crcs2[b] == theirs.crcs2[b]) {
            l->slots[b] = 0;
            count++;
        }
    }
    return count;
}

void share_recover(struct store *s, struct object *o, struct layout *l)
{
    if (store_layer_number(o->id.image) == 0)
        return;
    for (struct object *other = NULL; (other = object_next_layer(s, &o->id, other)) != NULL;) {
        const uint32_t count = other->id.image < o->id.image ? clear_shared(l, other) : 0;
        s->slots_shared += count;
        if (count > 0 && !MUTANT(store_share_start_forgets_links)) {
            share_link(s, o);
            share_link(s, other);
        }
    }
}

/* ---- What callers ask ---- */

static bool source_is_at_rest(const struct store *s, const struct object *o)
{
    if (MUTANT(store_share_source_in_flight) && o->work != 0)
        return object_work(s, o)->deferred == 0 && object_work(s, o)->prepared == NULL;
    return object_is_at_rest(s, o);
}

bool store_can_adopt(struct store *s, const struct store_id *id, uint64_t from)
{
    const struct store_id source_id = {from, id->object};

    check(from != id->image && store_layer_root(from) == store_layer_root(id->image));
    if (store_is_unknown(s, id) || store_is_unknown(s, &source_id))
        return false;
    const struct object *o = lookup_object(s, id), *source = lookup_object(s, &source_id);
    return source != NULL && !source->deleted && source->shard == 0 &&
           source_is_at_rest(s, source) && (o == NULL || object_is_at_rest(s, o));
}

bool store_may_link(const struct store *s, uint32_t objects, uint32_t blocks)
{
    const uint64_t bytes = (uint64_t)objects * OBJECT_BYTES +
                           (uint64_t)(blocks + blocks_for_crcs2(blocks)) * OBJECT_BLOCK_BYTES;

    return s->linked_bytes + 2 * bytes <= s->live_limit / LINKED_PART;
}
