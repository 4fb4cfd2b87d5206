#include "meta/missed.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "base/prng.h"
#include "meta/map/readers.h"

/* ---- Records ---- */

bool missed_record_add_image(struct missed_record *r, uint32_t image)
{
    for (uint32_t i = 0; i < r->images_count; i++) {
        if (r->images[i] == image)
            return false;
    }
    if (r->images_count == MISSED_IMAGES_MAX) {
        r->has_more_images = true;
        return false;
    }
    r->images[r->images_count++] = image;
    return true;
}

uint64_t missed_digest(const struct missed_record *r)
{
    if (r == NULL)
        return 0;
    const uint64_t numbers[] = {r->epoch,          r->above,        r->acceptance,
                                r->objects,        r->hold.above,   r->hold.epoch,
                                r->hold.witnesses, r->images_count, r->has_more_images};
    uint64_t digest = mix64(r->id);

    for (size_t i = 0; i < COUNT_OF(numbers); i++)
        digest = mix64(digest ^ numbers[i]);
    for (uint32_t i = 0; i < r->images_count; i++)
        digest = mix64(digest ^ r->images[i]);
    return digest | 1;
}

bool missed_is_open(const struct map *m, const struct missed_record *r)
{
    const struct map_pg *pg = map_pg(m, r->pg);

    if (pg == NULL || map_pg_position(pg, r->osd) == pg->holders_count)
        return false;
    return (!pg->active || map_pg_has(pg, r->osd) || r->hold.witnesses != 0) &&
           !missed_is_accepted(r, map_acceptance(m, (uint32_t)(r->pg >> 32), LOSS_OF_MISSED));
}

/* ---- Holders ---- */

uint32_t missed_returners(const struct map *m, const struct map_pg *pg)
{
    uint32_t positions = 0;

    for (uint32_t p = 0; p < pg->holders_count; p++) {
        const struct map_osd *o = map_osd(m, pg->holders[p]);
        positions |= (uint32_t)(o != NULL && o->up && !map_pg_has(pg, o->id)) << p;
    }
    return positions;
}

uint32_t missed_awaited(const struct map *m, const struct map_pg *pg)
{
    uint32_t positions = 0;

    for (uint32_t p = 0; p < pg->holders_count; p++) {
        const struct map_osd *o = map_osd(m, pg->holders[p]);
        positions |= (uint32_t)(o != NULL && !o->up) << p;
    }
    return positions;
}

/* ---- For operators ---- */

/* False: the list is full. */
static bool names_add(const struct map *m, uint32_t image, char names[MISSED_NAMES_MAX])
{
    char subject[READERS_NAME_MAX], list[MISSED_NAMES_MAX + 4], item[READERS_NAME_MAX + 4];
    const size_t len = strlen(names);

    readers_name(m, map_image(m, image), subject);
    snprintf(list, sizeof(list), ", %s,", names);
    snprintf(item, sizeof(item), ", %s,", subject);
    if (subject[0] == '\0' || strstr(list, item) != NULL)
        return true;
    if (len + strlen(subject) + sizeof(", , ...") > MISSED_NAMES_MAX)
        return false;
    snprintf(names + len, MISSED_NAMES_MAX - len, "%s%.*s", len > 0 ? ", " : "",
             (int)strlen(subject), subject);
    return true;
}

static void summary_add_record(const struct map *m, const struct missed_record *r,
                               struct missed_summary *s)
{
    const struct map_pg *pg = map_pg(m, r->pg);
    const uint32_t awaited = missed_awaited(m, pg), k = s->pool->data_shards;
    uint32_t holders = 0, witnesses = 0;

    for (uint32_t p = 0; p < pg->holders_count; p++) {
        const bool exists = map_osd(m, pg->holders[p]) != NULL;
        holders += exists;
        witnesses += exists && (r->hold.witnesses >> p & 1) != 0;
    }
    s->is_lost = s->is_lost || holders <= k || (r->hold.witnesses != 0 && witnesses < k);
    if (awaited != 0)
        s->awaited = pg->holders[__builtin_ctz(awaited)];
}

struct missed_summary missed_summarize(const struct map *m, uint32_t pool)
{
    struct missed_summary s = {.pool = NULL};
    uint32_t *objects = NULL; /* by PG number: two returners may have missed the same ones */
    bool is_complete = true;

    for (uint32_t i = 0; i < m->missed_count; i++) {
        const struct missed_record *r = &m->missed[i];
        if (r->objects == 0 || !missed_is_open(m, r))
            continue;
        pool = pool != 0 ? pool : (uint32_t)(r->pg >> 32);
        s.has_other_pools = s.has_other_pools || r->pg >> 32 != pool;
        if (r->pg >> 32 != pool)
            continue;
        if (s.pool == NULL) {
            s.pool = map_pool(m, pool);
            objects = mem_zalloc(s.pool->pg_count * sizeof(*objects));
        }
        uint32_t *counted = &objects[(uint32_t)r->pg];
        s.pgs += *counted == 0;
        summary_add_record(m, r, &s);
        if (r->objects > *counted) {
            s.objects += r->objects - *counted;
            *counted = r->objects;
        }
        for (uint32_t k = 0; k < r->images_count; k++)
            is_complete = names_add(m, r->images[k], s.names) && is_complete;
        is_complete = is_complete && !r->has_more_images;
    }
    free(objects);
    const size_t len = strlen(s.names);
    if (!is_complete)
        snprintf(s.names + len, sizeof(s.names) - len, "%s...", len > 0 ? ", " : "");
    return s;
}
