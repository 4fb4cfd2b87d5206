#include "osd/listed.h"

#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "base/prng.h"

enum { GROUPS_MAX = 1 << 15 }; /* their sums stay in a processor's cache */

struct osd_list_question osd_list_question_at(const struct store_cursor *cursor, uint64_t above)
{
    return (struct osd_list_question){.above = above,
                                      .goes_on = cursor->started,
                                      .position = {cursor->position[0], cursor->position[1]}};
}

/* ---- Where lists agree ---- */

static uint64_t hash_on(uint64_t hash, uint64_t word)
{
    return mix64(hash + word + 1);
}

static uint64_t hash_of_id(const struct store_id *id)
{
    return hash_on(hash_on(0, id->image), id->object);
}

void osd_agreement_init(struct osd_agreement *a, size_t list_len)
{
    *a = (struct osd_agreement){.groups = 1};
    while (a->groups < GROUPS_MAX && a->groups < list_len / WIRE_LIST_ITEM)
        a->groups *= 2;
    a->first = mem_zalloc(a->groups * sizeof(*a->first));
    a->sums = mem_zalloc(a->groups * sizeof(*a->sums));
    a->differs = mem_zalloc(a->groups * sizeof(*a->differs));
}

void osd_agreement_deinit(struct osd_agreement *a)
{
    free(a->first);
    free(a->sums);
    free(a->differs);
}

void osd_agreement_add(struct osd_agreement *a, struct slice list, uint64_t stable)
{
    uint64_t *sums = a->lists++ == 0 ? a->first : a->sums;
    struct osd_listed l;

    memset(sums, 0, a->groups * sizeof(*sums));
    for (size_t at = 0; osd_listed_next(list, &at, &l);) {
        const uint64_t id = hash_of_id(&l.id);
        uint64_t *sum = &sums[id & (a->groups - 1)];
        if (l.version > stable)
            *sum += hash_on(hash_on(id, l.version), l.is_deleted);
        for (uint32_t i = 0; i < l.dedups_count; i++) {
            const struct store_dedup d = osd_listed_dedup(&l, i);
            if (d.version > stable)
                *sum += hash_on(hash_on(hash_on(id, d.version), d.client), d.seq);
        }
    }
    for (uint32_t i = 0; i < a->groups; i++)
        a->differs[i] = a->differs[i] || sums[i] != a->first[i];
}

bool osd_agreement_holds(const struct osd_agreement *a, const struct store_id *id)
{
    return !a->differs[hash_of_id(id) & (a->groups - 1)];
}
