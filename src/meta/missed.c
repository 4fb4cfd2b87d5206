#include "meta/missed.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "meta/map/readers.h"
#include "meta/record_kind.h"

static const char record_prefix[] = MISSED_SETTING_PREFIX;
static const char acceptance_prefix[] = MISSED_ACCEPTED_SETTING_PREFIX;

/* ---- Records ---- */

enum { FIXED_NUMBERS = 7 };

/* The value has hexadecimal numbers: epoch, version, acceptance, objects, the hold's three, and as many images
 * as fit. "+" stands for more images. */
struct missed_setting missed_record_encode(const struct missed_record *r)
{
    struct missed_setting s;
    uint32_t i = 0;

    static_assert(4 * 9 + 3 * 17 + sizeof(" ffffffff +") <= META_NAME_MAX, "an image fits");
    snprintf(s.name, sizeof(s.name), "%s%u.%x.%u", record_prefix, (uint32_t)(r->pg >> 32),
             (uint32_t)r->pg, r->osd);
    size_t len = (size_t)snprintf(
        s.value, sizeof(s.value), "%x %" PRIx64 " %" PRIx64 " %x %" PRIx64 " %x %x", r->epoch,
        r->above, r->acceptance, r->objects, r->hold.above, r->hold.epoch, r->hold.witnesses);
    for (; i < r->images_count && len + sizeof(" ffffffff +") <= sizeof(s.value); i++)
        len += (size_t)snprintf(s.value + len, sizeof(s.value) - len, " %x", r->images[i]);
    if (r->has_more_images || i < r->images_count)
        snprintf(s.value + len, sizeof(s.value) - len, " +");
    return s;
}

bool missed_record_decode(const struct map_setting *setting, struct missed_record *out)
{
    const uint64_t pg = doubt_setting_pg(setting, record_prefix);
    uint64_t numbers[FIXED_NUMBERS + MISSED_IMAGES_MAX];
    const char *at = setting->value;
    uint32_t count = 0;

    if (pg == 0)
        return false;
    for (char *end; count < COUNT_OF(numbers); count++, at = end) {
        numbers[count] = strtoull(at, &end, 16);
        if (end == at)
            break;
    }
    if (count < FIXED_NUMBERS)
        return false;
    *out = (struct missed_record){
        .pg = pg,
        .osd = (uint32_t)strtoul(strrchr(setting->name, '.') + 1, NULL, 10),
        .epoch = (uint32_t)numbers[0],
        .above = numbers[1],
        .acceptance = numbers[2],
        .objects = (uint32_t)numbers[3],
        .hold = {numbers[4], (uint32_t)numbers[5], (uint32_t)numbers[6]},
        .has_more_images = strchr(at, '+') != NULL,
    };
    for (uint32_t i = FIXED_NUMBERS; i < count; i++)
        out->images[out->images_count++] = (uint32_t)numbers[i];
    return true;
}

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

/* ---- Acceptance ---- */

struct missed_setting missed_acceptance_make(uint32_t pool, uint64_t revision)
{
    struct missed_setting s;

    snprintf(s.name, sizeof(s.name), "%s%u", acceptance_prefix, pool);
    snprintf(s.value, sizeof(s.value), "%" PRIx64, revision);
    return s;
}

uint64_t missed_acceptance_of(const struct map_setting *setting)
{
    return setting != NULL ? strtoull(setting->value, NULL, 16) : 0;
}

uint64_t missed_acceptance(const struct map *m, uint32_t pool)
{
    const struct missed_setting s = missed_acceptance_make(pool, 0);

    return missed_acceptance_of(map_setting(m, s.name));
}

bool missed_is_open(const struct map *m, const struct missed_record *r)
{
    const struct map_pg *pg = map_pg(m, r->pg);

    if (pg == NULL || map_pg_position(pg, r->osd) == pg->holders_count)
        return false;
    return (!pg->active || map_pg_has(pg, r->osd) || r->hold.witnesses != 0) &&
           !missed_is_accepted(r, missed_acceptance(m, (uint32_t)(r->pg >> 32)));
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
    struct missed_record r;
    bool is_complete = true;

    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (!missed_record_decode(&m->settings[i], &r) || r.objects == 0 || !missed_is_open(m, &r))
            continue;
        pool = pool != 0 ? pool : (uint32_t)(r.pg >> 32);
        s.has_other_pools = s.has_other_pools || r.pg >> 32 != pool;
        if (r.pg >> 32 != pool)
            continue;
        if (s.pool == NULL) {
            s.pool = map_pool(m, pool);
            objects = mem_zalloc(s.pool->pg_count * sizeof(*objects));
        }
        uint32_t *counted = &objects[(uint32_t)r.pg];
        s.pgs += *counted == 0;
        summary_add_record(m, &r, &s);
        if (r.objects > *counted) {
            s.objects += r.objects - *counted;
            *counted = r.objects;
        }
        for (uint32_t k = 0; k < r.images_count; k++)
            is_complete = names_add(m, r.images[k], s.names) && is_complete;
        is_complete = is_complete && !r.has_more_images;
    }
    free(objects);
    const size_t len = strlen(s.names);
    if (!is_complete)
        snprintf(s.names + len, sizeof(s.names) - len, "%s...", len > 0 ? ", " : "");
    return s;
}
