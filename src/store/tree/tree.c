/*
 * Opens and closes a B+tree, and *publishes* a new root: makes it the one that readers see. It also
 * lists the pages that an update has replaced, which leave the cache at the publication.
 */

#include <stdlib.h>

#include "store/tree/internal.h"

struct tree *tree_open(const struct tree_config *config)
{
    struct tree *t = mem_zalloc(sizeof(*t));

    check(config->format.mirrored_from < TREE_HEIGHT_MAX);
    check(config->fanout_max == 0 || config->fanout_max >= 4);
    t->config = *config;
    list_init(&t->in_cache);
    list_push(&config->cache->trees, &t->in_cache);
    hash_init(&t->frames, 0);
    list_init(&t->seeks);
    hash_init(&t->damage_by_slot, 0);
    list_init(&t->damage);
    return t;
}

void tree_close(struct tree *t)
{
    if (t == NULL)
        return;
    tree_update_free(t);
    tree_forget_update(t);
    frames_free(t);
    damage_forget(t, false);
    hash_deinit(&t->frames);
    hash_deinit(&t->damage_by_slot);
    list_remove(&t->in_cache);
    free(t);
}

const struct tree_root *tree_root(const struct tree *t)
{
    return &t->root;
}

uint64_t tree_generation(const struct tree *t)
{
    return t->generation;
}

struct tree_pointer tree_root_pointer(const struct tree *t)
{
    check(t->root.height > 0);
    return (struct tree_pointer){
        .end = tree_key_end,
        .address = t->root.address,
        .summary = {.newest = UINT64_MAX, .has_tombstones = true},
        .level = t->root.height - 1,
    };
}

void tree_retire(struct tree *t, const struct tree_address *a)
{
    if (t->retired_count == t->retired_capacity) {
        const uint64_t more = t->retired_capacity / 4 + 64;
        t->retired_capacity += more;
        t->retired = mem_realloc(t->retired, t->retired_capacity * sizeof(*t->retired));
        t->config.cache->status.bytes += more * sizeof(*t->retired);
    }
    t->retired[t->retired_count++] = a->slot;
    damage_retire(t, a);
}

/* Only new damage asks, so a linear search will do. */
bool tree_has_retired(const struct tree *t, uint64_t slot)
{
    for (uint64_t i = 0; i < t->retired_count; i++) {
        if (t->retired[i] == slot)
            return true;
    }
    return false;
}

void tree_forget_update(struct tree *t)
{
    t->config.cache->status.bytes -= t->retired_capacity * sizeof(*t->retired);
    free(t->retired);
    t->retired = NULL;
    t->retired_count = t->retired_capacity = 0;
    t->has_next_root = false;
}

void tree_set_root(struct tree *t, const struct tree_root *root)
{
    check(t->merge == NULL && root->height <= TREE_HEIGHT_MAX);
    t->root = *root;
    t->generation++;
    seeks_restart(t);
    if (t->has_next_root && tree_address_equal(&root->address, &t->next_root.address)) {
        for (uint64_t i = 0; i < t->retired_count; i++)
            frames_evict(t, t->retired[i]);
        damage_forget(t, true);
    }
    tree_forget_update(t);
}
