/*
 * Finds and iterates over the objects of a store that is inspected offline. These are the objects
 * in the log, and the entries of the on-disk tree that the log does not override.
 */

#include <errno.h>

#include "base/crc32c.h"
#include "store/inspect/inspect_internal.h"
#include "store/index/lookup.h"

bool inspect_entry_key(struct store *s, const struct store_id *id, struct tree_key *out)
{
    const struct root_use *root = usage_find_root(s, id->image);

    if (root == NULL || !placement_is_known(s, root->pool, id))
        return false;
    *out = placement_entry_key(s, id);
    return true;
}

static void view_resident(struct inspect_view *v, struct store *s, const struct object *o)
{
    const struct work *x = object_work(s, o);
    const struct prepared *p = x == NULL ? NULL : x->prepared;

    v->object = (struct inspect_object){
        .id = o->id,
        .pg = object_pg(s, o),
        .version = o->version,
        .deleted = o->deleted,
        .blocks = o->blocks,
        .dedups = x == NULL ? 0 : x->dedups_count,
        .full_block = object_full(s, o),
        .now = &v->now,
        .changes = &v->changes,
        .next = p != NULL ? &v->next : &v->now,
        .shard = (uint8_t)o->shard,
    };
    v->changes.count = 0;
    object_read(o, &v->now);
    if (p == NULL)
        return;
    prepared_changes(p, &v->changes);
    prepared_read(o, p, &v->next);
    v->object.prepared = p->version;
    v->object.prepared_clear = p->clear;
    v->object.prepared_deleted = p->deleted;
    v->object.prepared_blocks = p->blocks;
}

static void view_entry(struct inspect_view *v, struct store *s, const struct tree_item *item)
{
    const struct store_id id = key_id(&item->key);
    const struct entry e = entry_decode(item->value, &v->now);

    v->object = (struct inspect_object){
        .id = id,
        .pg = placement_pg(s, &id),
        .version = e.version,
        .deleted = e.deleted,
        .now = &v->now,
        .changes = &v->changes,
        .next = &v->now,
        .shard = e.shard,
    };
    v->changes.count = 0;
    for (uint32_t b = 0; b < v->now.count; b++)
        v->object.blocks += v->now.slots[b] != 0;
}

void inspect_cursor_init(struct inspect_cursor *c, struct inspect *in)
{
    c->store = in->s;
    c->resident = object_at(in->s, in->s->age_first);
    c->seek = (struct tree_seek){.end = {{KEY_MARKER}}, .is_blocking = true, .is_background = true};
}

bool inspect_cursor_next(struct inspect_cursor *c)
{
    struct store *s = c->store;
    struct tree_item item;
    struct tree_key key;

    if (c->resident != NULL) {
        view_resident(&c->view, s, c->resident);
        c->resident = object_at(s, c->resident->age_next);
        return true;
    }
    for (;;) {
        const int result = tree_next(s->trees[TREE_OBJECTS], &c->seek, &item);
        c->has_gaps |= result < 0;
        if (result == -EBADMSG)
            continue;
        if (result != 1)
            return false;
        const struct store_id id = key_id(&item.key);
        if (!index_hides(s, &id) && inspect_entry_key(s, &id, &key)) {
            view_entry(&c->view, s, &item);
            return true;
        }
    }
}

bool inspect_objects(struct inspect *in, void (*each)(void *arg, const struct inspect_object *o),
                     void *arg)
{
    struct inspect_cursor c = {0};

    if (!in->report.has_state)
        return true;
    inspect_cursor_init(&c, in);
    while (inspect_cursor_next(&c))
        each(arg, &c.view.object);
    return !c.has_gaps && unknown_count(in->s) == 0;
}

/* As tree_next(). */
static int find_entry(struct store *s, const struct store_id *id, struct tree_item *out)
{
    struct tree_seek seek = {.is_blocking = true};

    if (index_hides(s, id) || !inspect_entry_key(s, id, &seek.from))
        return 0;
    seek.end = tree_key_after(&seek.from, TREE_KEY);
    return tree_next(s->trees[TREE_OBJECTS], &seek, out);
}

int inspect_object(struct inspect *in, const struct store_id *id,
                   void (*each)(void *arg, const struct inspect_object *o), void *arg)
{
    struct inspect_view view;
    struct tree_item entry;

    if (!in->report.has_state)
        return 0;

    const struct object *o = object_find(in->s, id);
    const int found = find_entry(in->s, id, &entry);
    if (o != NULL && !o->gone)
        view_resident(&view, in->s, o);
    else if (found == 1)
        view_entry(&view, in->s, &entry);
    else
        return found < 0 || unknown_hides(in->s, id, TREE_KEY) ? -EBADMSG : 0;
    each(arg, &view.object);
    return 1;
}

int inspect_block(struct inspect *in, const struct store_id *id, const struct layout *l,
                  uint32_t block, uint8_t buf[STORE_BLOCK])
{
    const uint64_t slot = layout_slot(l, block);
    int64_t len = STORE_BLOCK;

    if (slot == SLOT_ZEROS)
        memset(buf, 0, STORE_BLOCK);
    else
        len = loop_read_now(in->file, buf, STORE_BLOCK, slot * STORE_BLOCK);
    if (len != STORE_BLOCK)
        return len < 0 ? (int)len : -EIO;
    logdev_overlay(in->logdev, slot, 1, buf);
    if (crc32c_block(id->image, id->object, block, buf, STORE_BLOCK) != l->crcs[block])
        return -EBADMSG;
    return block_crc2_matches(buf, l->crcs2[block]) ? 0 : -EBADMSG;
}
