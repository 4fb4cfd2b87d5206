#include "meta/leader/trash.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "meta/ref.h"

bool map_has_trash(const struct map *m)
{
    for (uint32_t i = 0; i < m->trash_count; i++) {
        if (!m->trash[i].is_hidden)
            return true;
    }
    return false;
}

const struct map_trashed *map_trashed_by_name(const struct map *m, const char *name)
{
    const struct map_trashed *best = NULL;
    uint64_t number;
    uint32_t id;

    if (ref_parse(name, &id)) {
        const struct map_image *image = map_image_by_ref(m, id);
        return image != NULL ? map_trashed(m, image->id) : NULL;
    }
    for (uint32_t i = 0; i < m->trash_count; i++) {
        if (!m->trash[i].is_hidden && strcmp(m->trash[i].name, name) == 0 &&
            (best == NULL || m->trash[i].deleted_ms >= best->deleted_ms))
            best = &m->trash[i];
    }
    return best == NULL && str_to_u64(name, &number) ? map_trashed(m, number) : best;
}

static bool is_older(const struct map_trashed *a, const struct map_trashed *b)
{
    return a->deleted_ms != b->deleted_ms ? a->deleted_ms < b->deleted_ms : a->id < b->id;
}

uint64_t trash_expiry_ms(const struct map *m, const struct map_trashed *t)
{
    const uint64_t keep_ms = map_config(m, SETTING_TRASH_KEEP) / NS_PER_MS;

    return t->deleted_ms + (t->promised_ms > keep_ms ? t->promised_ms : keep_ms);
}

/* Of those that expire by `until_ms`, the next by age behind `after`, which may be NULL. */
static const struct map_trashed *trash_next(const struct map *m, uint32_t pool, uint64_t until_ms,
                                            const struct map_trashed *after)
{
    const struct map_trashed *best = NULL;

    for (const struct map_trashed *t = m->trash; t < m->trash + m->trash_count; t++) {
        if (t->is_hidden || (after != NULL && !is_older(after, t)) ||
            (best != NULL && !is_older(t, best)) || trash_expiry_ms(m, t) > until_ms)
            continue;
        const struct map_image *image = map_image(m, t->id);
        if (image != NULL && (pool == 0 || image->pool == pool))
            best = t;
    }
    return best;
}

/* To look for clones takes all layers, so only who would go is asked. */
static const struct map_trashed *trash_oldest_until(const struct map *m, uint32_t pool,
                                                    uint64_t until_ms)
{
    const struct map_trashed *t = NULL;

    while (m->trash_count > 0 && (t = trash_next(m, pool, until_ms, t)) != NULL) {
        if (map_clone_of(m, t->id) == NULL)
            return t;
    }
    return NULL;
}

const struct map_trashed *map_trash_oldest(const struct map *m, uint32_t pool)
{
    return trash_oldest_until(m, pool, UINT64_MAX);
}

uint64_t trash_due(const struct map *m, uint64_t wall_ms)
{
    const struct map_trashed *t = trash_oldest_until(m, 0, wall_ms);

    return t != NULL ? t->id : 0;
}
