#include "store/index/lookup.h"
#include "store/paged/trees.h"

void lookup_init(struct store *s)
{
    placement_init(s);
    usage_init(s);
    pgs_init(s);
    catalog_init(s);
    cache_init(s);
    seeks_init(s);
    unknown_init(s);
}

void lookup_halt(struct store *s)
{
    loop_timer_stop(s->loop, &s->checkpoint.timer);
    seeks_halt(s);
    trees_halt(s);
    unknown_halt(s);
    cache_halt(s);
    trim_halt(s);
}

void lookup_deinit(struct store *s)
{
    unknown_free(s);
    seeks_free(s);
    cache_free(s);
    catalog_free(s);
    pgs_free(s);
    trim_free(s);
    usage_free(s);
    placement_free(s);
}

uint64_t lookup_bytes(const struct store *s)
{
    return pgs_bytes(s) + usage_bytes(s) + s->placement->bytes + catalog_bytes(s);
}

void lookup_published(struct store *s)
{
    if (tree_root(s->trees[TREE_OBJECTS])->height > 0)
        cache_enable(s);
    usage_published(s);
    unknown_published(s);
    seeks_invalidate(s);
}

void lookup_page_in(struct store *s, struct object *o, uint64_t pg)
{
    pgs_add(s, o, pg);
    usage_add(s, &o->id, pg);
    usage_paged_out(s, o, -1);
}

void lookup_page_out(struct store *s, struct object *o)
{
    usage_paged_out(s, o, 1);
    if (o->deleted)
        trim_note_paged_out(s, o);
    cache_update(s, &o->id, o);
    pgs_remove(s, o);
    usage_remove(s, &o->id);
}

void lookup_wake(struct store *s, struct task *task)
{
    if (s->loop != NULL)
        loop_wake(s->loop, task);
}

static_assert(sizeof(struct store_key) == sizeof(struct tree_key), "the same bytes");

struct store_key key_export(struct tree_key key)
{
    struct store_key out;

    memcpy(out.bytes, key.bytes, TREE_KEY);
    return out;
}

struct tree_key key_import(struct store_key key)
{
    struct tree_key out;

    memcpy(out.bytes, key.bytes, TREE_KEY);
    return out;
}
