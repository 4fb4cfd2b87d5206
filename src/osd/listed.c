#include "osd/listed.h"

#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "base/prng.h"

enum { GROUPS_MAX = 1 << 15 }; /* their sums stay in a processor's cache */

void osd_range_encode(const struct store_range *range, uint8_t out[WIRE_RANGE_SIZE])
{
    memcpy(out, range->first.bytes, sizeof(range->first));
    memcpy(out + 24, range->end.bytes, sizeof(range->end));
    put_u64(out + 48, range->newest);
}

bool osd_range_decode(const uint8_t in[WIRE_RANGE_SIZE], struct store_range *out)
{
    memcpy(out->first.bytes, in, sizeof(out->first));
    memcpy(out->end.bytes, in + 24, sizeof(out->end));
    out->newest = get_u64(in + 48);
    return osd_key_is_before(&out->first, &out->end);
}

struct osd_list_question osd_list_question_at(const struct store_cursor *cursor, uint64_t above)
{
    return (struct osd_list_question){.above = above,
                                      .goes_on = cursor->started,
                                      .position = {cursor->position[0], cursor->position[1]}};
}

struct slice osd_list_question_encode(const struct osd_list_question *q, uint8_t *out)
{
    put_u64(out, q->above);
    put_u64(out + 8, q->goes_on ? q->position[0] : q->number);
    put_u64(out + 16, q->goes_on ? q->position[1] : q->stable);
    put_u32(out + 24, q->goes_on);
    put_u32(out + 28, q->joins);
    if (q->has_range)
        osd_range_encode(&q->range, out + WIRE_LIST_SIZE);
    return (struct slice){out, q->has_range ? WIRE_LIST_RANGE_SIZE : WIRE_LIST_SIZE};
}

bool osd_list_question_decode(struct slice body, struct osd_list_question *out)
{
    const uint8_t *p = body.base;
    const bool has_range = body.len == WIRE_LIST_RANGE_SIZE;

    if ((body.len != WIRE_LIST_SIZE && !has_range) || get_u32(p + 24) > 1 || get_u32(p + 28) > 1)
        return false;
    *out = (struct osd_list_question){.above = get_u64(p),
                                      .goes_on = get_u32(p + 24),
                                      .joins = get_u32(p + 28),
                                      .has_range = has_range};
    if (has_range &&
        (!out->goes_on || out->joins || !osd_range_decode(p + WIRE_LIST_SIZE, &out->range)))
        return false;
    if (out->goes_on) {
        out->position[0] = get_u64(p + 8);
        out->position[1] = get_u64(p + 16);
    } else {
        out->number = get_u64(p + 8);
        out->stable = get_u64(p + 16);
    }
    return true;
}

static bool list_has_items(struct slice list, uint32_t count)
{
    struct osd_listed l;
    size_t at = 0;

    while (count > 0 && osd_listed_next(list, &at, &l))
        count--;
    return count == 0 && at == list.len;
}

bool osd_list_chunk_decode(struct slice answer, struct store_cursor *cursor,
                           struct osd_list_chunk *out)
{
    const uint8_t *p = answer.base;

    if (answer.len < WIRE_LIST_HEAD)
        return false;
    *out = (struct osd_list_chunk){.has_more = (p[4] & WIRE_LIST_MORE) != 0,
                                   .has_unknown = (p[4] & WIRE_LIST_UNKNOWN) != 0,
                                   .logs_stable = (p[4] & WIRE_LIST_LOGS_STABLE) != 0,
                                   .there_is_inexact = (p[4] & WIRE_LIST_INEXACT) != 0,
                                   .below = get_u64(p + 24),
                                   .below_image = get_u64(p + 32),
                                   .items = {p + WIRE_LIST_HEAD, answer.len - WIRE_LIST_HEAD}};
    if (!list_has_items(out->items, get_u32(p)))
        return false;
    cursor->started = true;
    cursor->position[0] = get_u64(p + 8);
    cursor->position[1] = get_u64(p + 16);
    return true;
}

bool osd_listed_next(struct slice list, size_t *at, struct osd_listed *out)
{
    const size_t left = list.len - *at;

    if (left < WIRE_LIST_ITEM)
        return false;
    const uint8_t *item = (const uint8_t *)list.base + *at;
    const size_t size = wire_list_item_size(item);
    if (left < size || get_u32(item + 28) > (left - size) / WIRE_DEDUP_SIZE)
        return false;
    *out = (struct osd_listed){.item = item,
                               .id = {get_u64(item), get_u64(item + 8)},
                               .version = get_u64(item + 16),
                               .is_deleted = (item[24] & WIRE_ITEM_DELETED) != 0,
                               .dedups_count = get_u32(item + 28),
                               .dedups = item + size};
    *at += size + (size_t)out->dedups_count * WIRE_DEDUP_SIZE;
    return true;
}

struct store_dedup osd_listed_dedup(const struct osd_listed *l, uint32_t i)
{
    const uint8_t *d = l->dedups + (size_t)i * WIRE_DEDUP_SIZE;

    return (struct store_dedup){get_u64(d), get_u64(d + 8), get_u64(d + 16)};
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
