#include "store/index/walk.h"

#include <errno.h>
#include <stdlib.h>

#include "store/index/lookup.h"

static void walk_end_wait(struct object_walk *w)
{
    w->is_waiting = false;
    w->done(w);
}

static void walk_on_listed(struct task *task)
{
    struct object_walk *w = container_of(task, struct object_walk, task);

    if (w->is_waiting && !w->has_pin && (w->sweep == NULL || !sweep_is_reading(w->sweep)))
        walk_end_wait(w);
}

static void walk_on_pinned(struct store_pin *pin)
{
    walk_end_wait(container_of(pin, struct object_walk, pin));
}

static void walk_set_object(struct object_walk *w, const struct store_id *id)
{
    w->pin = (struct store_pin){.id = *id, .done = walk_on_pinned, .is_background = true};
}

static void walk_end_sweep(struct object_walk *w)
{
    sweep_free(w->sweep);
    free(w->entry.map);
    w->sweep = NULL;
    w->entry = (struct object){0};
    w->items_left = 0;
}

void object_walk_init(struct object_walk *w, struct store *s, void (*done)(struct object_walk *w))
{
    *w = (struct object_walk){.s = s, .done = done};
    task_init(&w->task, walk_on_listed);
}

void object_walk_deinit(struct object_walk *w)
{
    store_cancel_wake(w->s, &w->task);
    task_cancel(&w->task);
    walk_end_sweep(w);
}

void object_walk_rewind(struct object_walk *w)
{
    check(!w->is_waiting);
    w->place = 0;
    w->has_begun = w->has_swept = w->has_pg = w->has_ended = false;
    walk_end_sweep(w);
}

bool object_walk_is_overtaken(const struct object_walk *w)
{
    return w->has_swept && w->generation != tree_generation(w->s->trees[TREE_OBJECTS]);
}

/* The entry stays out of the cache, since nothing has verified it. Only an object in the ring is sure to be resident later. */
static const struct object *walk_take_entry(struct object_walk *w, const struct tree_item *item)
{
    if (key_kind(&item->key) != KEY_ENTRY)
        return NULL;
    const struct store_id id = key_id(&item->key);
    const struct object *resident = object_find(w->s, &id);
    const struct pool_use *pool = placement_find_pool(w->s, key_pool(&item->key));
    uint32_t runs = w->entry.runs, blocks = w->entry.blocks;
    struct layout l;

    if ((resident != NULL && resident->state == OBJECT_RING) || pool == NULL ||
        !placement_is_known(w->s, pool, &id))
        return NULL;
    const struct entry e = entry_decode(item->value, &l);
    struct map *map = map_pack(w->entry.map, &runs, &blocks, &l);
    w->entry = (struct object){.id = id,
                               .version = e.version,
                               .map = map,
                               .shard = e.shard & 0x1fu,
                               .pg_place = CACHE_PLACE,
                               .full_place = FULL_NOWHERE,
                               .state = OBJECT_CLEAN,
                               .runs = runs & 0x1ff,
                               .blocks = blocks & 0x1ff,
                               .deleted = e.deleted};
    w->cursor.pg = placement_pg(w->s, &id);
    walk_set_object(w, &id);
    return blocks > 0 ? &w->entry : NULL;
}

/* Scrub finds bad pages by itself. Without a space row, the walk starts over in key order. */
static const struct object *walk_sweep(struct object_walk *w)
{
    if (w->items_left > 0) {
        const struct tree_item item =
            tree_page_item(&w->leaf.page, w->leaf.page.count - w->items_left--);
        return walk_take_entry(w, &item);
    }
    const int result = sweep_next(w->sweep, &w->leaf);
    w->is_waiting = result == -EAGAIN || result == -EIO;
    if (result == 1 && w->leaf.page.level == 0 &&
        key_kind(tree_page_key(&w->leaf.page, 0)) == KEY_ENTRY)
        w->items_left = w->leaf.page.count;
    if (result == 0 || result == -ENODATA) {
        w->has_swept = result == 0;
        walk_end_sweep(w);
    }
    return NULL;
}

static const struct object *walk_list(struct object_walk *w)
{
    struct store_object listed;

    if (!w->has_pg) {
        w->cursor = (struct store_cursor){.wake = &w->task, .only_resident = w->has_swept};
        w->has_pg = store_next_pg(w->s, &w->place, &w->cursor.pg);
        w->has_ended = !w->has_pg;
        return NULL;
    }
    const uint32_t count = store_list(w->s, w->cursor.pg, 0, &w->cursor, &listed, 1);
    w->has_pg = !w->cursor.ended;
    w->is_waiting = count == 0 && w->cursor.is_waiting;
    if (count == 0 || (listed.prepared == 0 && bitmap_end(listed.present) == 0))
        return NULL;
    walk_set_object(w, &listed.id);
    return lookup_object(w->s, &listed.id);
}

const struct object *object_walk_next(struct object_walk *w)
{
    check(!w->is_waiting && !w->has_ended);
    object_walk_unpin(w);
    if (!w->has_begun && sweep_pays(w->s)) {
        w->sweep = sweep_new(w->s, (struct sweep_config){.wake = &w->task});
        w->generation = tree_generation(w->s->trees[TREE_OBJECTS]);
    }
    w->has_begun = true;
    return w->sweep != NULL ? walk_sweep(w) : walk_list(w);
}

void object_walk_pin(struct object_walk *w)
{
    check(!w->has_pin && !w->is_waiting);
    w->has_pin = true;
    w->is_waiting = store_pin(w->s, &w->pin) == -EINPROGRESS;
}

void object_walk_pin_other(struct object_walk *w, const struct store_id *id)
{
    object_walk_unpin(w);
    walk_set_object(w, id);
    object_walk_pin(w);
}

void object_walk_unpin(struct object_walk *w)
{
    if (w->has_pin)
        store_unpin(w->s, &w->pin);
    w->has_pin = false;
}

const struct object *object_walk_pinned(const struct object_walk *w)
{
    check(w->has_pin && !w->is_waiting);
    return store_is_unknown(w->s, &w->pin.id) ? NULL : lookup_object(w->s, &w->pin.id);
}
