/* The layouts and codecs of QUERY, LIST and INHERIT. list.h says what the fields mean. */

#include "osd/wire/list.h"

#include "base/check.h"

/* ---- QUERY ---- */

WIRE_INLINE void query_layout(struct wire_codec c, struct wire_query *m)
{
    wire_u64(c, 0, &m->round);
}

struct slice wire_query_encode(struct wire_query m, uint8_t out[WIRE_QUERY_SIZE])
{
    query_layout(wire_encoder(out), &m);
    return (struct slice){out, m.round != 0 ? WIRE_QUERY_SIZE : 0};
}

struct wire_query wire_query_decode(struct slice body)
{
    struct wire_query m = {0};

    if (body.len == WIRE_QUERY_SIZE)
        query_layout(wire_decoder(body.base), &m);
    return m;
}

WIRE_INLINE void query_reply_layout(struct wire_codec c, struct wire_query_reply *m)
{
    wire_u64(c, 0, &m->stable);
}

struct slice wire_query_reply_encode(struct wire_query_reply m, uint8_t out[WIRE_QUERY_SIZE])
{
    query_reply_layout(wire_encoder(out), &m);
    return (struct slice){out, WIRE_QUERY_SIZE};
}

bool wire_query_reply_decode(struct slice body, struct wire_query_reply *m)
{
    if (body.len != WIRE_QUERY_SIZE)
        return false;
    query_reply_layout(wire_decoder(body.base), m);
    return true;
}

/* ---- INHERIT, whose body is a range of keys ---- */

/* Returns false if the range is empty. */
WIRE_INLINE bool range_layout(struct wire_codec c, struct store_range *r)
{
    static_assert(sizeof(r->first.bytes) == 24, "a key is sent as the store has it");

    wire_bytes(c, 0, r->first.bytes, 24);
    wire_bytes(c, 24, r->end.bytes, 24);
    wire_u64(c, 48, &r->newest);
    return osd_key_is_before(&r->first, &r->end);
}

struct slice wire_inherit_encode(struct wire_inherit m, uint8_t out[WIRE_INHERIT_MAX])
{
    range_layout(wire_encoder(out), &m.range);
    if (m.range.last_root == 0)
        return (struct slice){out, WIRE_RANGE_SIZE};
    wire_u32(wire_encoder(out), WIRE_RANGE_SIZE, &m.range.last_root);
    return (struct slice){out, WIRE_INHERIT_MAX};
}

bool wire_inherit_decode(struct slice body, struct wire_inherit *m)
{
    m->range.last_root = 0;
    if (body.len == WIRE_INHERIT_MAX)
        wire_u32(wire_decoder(body.base), WIRE_RANGE_SIZE, &m->range.last_root);
    return (body.len == WIRE_RANGE_SIZE || m->range.last_root != 0) &&
           range_layout(wire_decoder(body.base), &m->range);
}

/* ---- LIST ---- */

enum { LIST_LANES_AT = 30 };

static size_t question_size(const struct osd_list_question *q)
{
    if (q->has_range)
        return WIRE_LIST_RANGE_SIZE;
    return WIRE_LIST_SIZE + ((size_t)q->lanes + 63) / 64 * 8;
}

/* Returns false if the request is malformed. */
WIRE_INLINE bool question_layout(struct wire_codec c, struct osd_list_question *q)
{
    if (!wire_bool(c, 24, 4, &q->goes_on) || !wire_bool(c, 28, 2, &q->joins))
        return false;
    wire_u64(c, 0, &q->above);
    wire_u64(c, 8, q->goes_on ? &q->position[0] : &q->number);
    wire_u64(c, 16, q->goes_on ? &q->position[1] : &q->stable);
    wire_u16(c, LIST_LANES_AT, &q->lanes);
    return !q->has_range ||
           (range_layout(wire_part(c, WIRE_LIST_SIZE), &q->range) && q->goes_on && !q->joins);
}

struct slice osd_list_question_encode(const struct osd_list_question *q, uint8_t *out)
{
    struct osd_list_question m = *q;

    check(!q->has_range || q->lanes == 0);
    question_layout(wire_encoder(out), &m);
    for (size_t i = 0; 64 * i < q->lanes; i++)
        put_u64(out + WIRE_LIST_SIZE + 8 * i, q->equal->words[i]);
    return (struct slice){out, question_size(q)};
}

bool osd_list_question_decode(struct slice body, struct osd_list_question *out)
{
    *out = (struct osd_list_question){0};
    if (body.len < WIRE_LIST_SIZE)
        return false;
    wire_u16(wire_decoder(body.base), LIST_LANES_AT, &out->lanes);
    out->has_range = out->lanes == 0 && body.len == WIRE_LIST_RANGE_SIZE;
    return out->lanes <= STORE_PG_LANES_MAX && body.len == question_size(out) &&
           question_layout(wire_decoder(body.base), out);
}

void osd_list_question_lanes(struct slice body, struct store_lanes *out)
{
    check(body.len <= WIRE_LIST_SIZE_MAX);
    *out = (struct store_lanes){0};
    for (size_t i = 0; WIRE_LIST_SIZE + 8 * i < body.len; i++)
        wire_u64(wire_decoder(body.base), WIRE_LIST_SIZE + 8 * i, &out->words[i]);
}

/* ---- An item of LIST's reply: a fixed part, one more if it is prepared, and its dedup records ---- */

WIRE_INLINE void item_layout(struct wire_codec c, struct osd_listed *l)
{
    wire_u64(c, 0, &l->id.image);
    wire_u64(c, 8, &l->id.object);
    wire_u64(c, 16, &l->version);
    wire_zeros(c, 24, 2);
    wire_flag(c, 24, WIRE_ITEM_DELETED, &l->is_deleted);
    wire_flag(c, 24, WIRE_ITEM_PREPARED, &l->is_prepared);
    wire_flag(c, 24, WIRE_ITEM_WAS_DELETED, &l->was_deleted);
    wire_flag(c, 24, WIRE_ITEM_HOLES, &l->makes_holes);
    wire_u16(c, 26, &l->shard);
    wire_u32(c, 28, &l->dedups_count);
}

WIRE_INLINE void item_prepared_layout(struct wire_codec c, struct osd_listed *l)
{
    wire_u64(c, 32, &l->committed);
    wire_u32(c, 40, &l->rows.first);
    wire_u32(c, 44, &l->rows.count);
}

static size_t item_dedups_at(const struct osd_listed *l)
{
    return WIRE_LIST_ITEM + (l->is_prepared ? WIRE_LIST_PREPARED : 0);
}

size_t osd_listed_size(const struct osd_listed *l)
{
    return item_dedups_at(l) + WIRE_DEDUP_SIZE * (size_t)l->dedups_count;
}

void osd_listed_encode(struct osd_listed l, struct store_dedup *dedups, uint8_t *out)
{
    item_layout(wire_encoder(out), &l);
    if (l.is_prepared)
        item_prepared_layout(wire_encoder(out), &l);
    wire_dedups(wire_encoder(out), item_dedups_at(&l), dedups, l.dedups_count);
}

bool osd_listed_next(struct slice list, size_t *at, struct osd_listed *out)
{
    const size_t left = list.len - *at;

    if (left < WIRE_LIST_ITEM)
        return false;
    const uint8_t *item = (const uint8_t *)list.base + *at;
    *out = (struct osd_listed){0};
    item_layout(wire_decoder(item), out);
    if (left < osd_listed_size(out))
        return false;
    if (out->is_prepared)
        item_prepared_layout(wire_decoder(item), out);
    out->dedups = item + item_dedups_at(out);
    *at += osd_listed_size(out);
    return true;
}

struct store_dedup osd_listed_dedup(const struct osd_listed *l, uint32_t i)
{
    struct store_dedup d;

    wire_dedup_layout(wire_decoder(l->dedups + WIRE_DEDUP_SIZE * (size_t)i), &d);
    return d;
}

/* ---- LIST's reply: a head, and the items ---- */

WIRE_INLINE void chunk_layout(struct wire_codec c, struct osd_list_chunk *m)
{
    wire_u32(c, 0, &m->count);
    wire_zeros(c, 4, 4);
    wire_flag(c, 4, WIRE_LIST_MORE, &m->has_more);
    wire_flag(c, 4, WIRE_LIST_UNKNOWN, &m->has_unknown);
    wire_flag(c, 4, WIRE_LIST_LOGS_STABLE, &m->logs_stable);
    wire_flag(c, 4, WIRE_LIST_INEXACT, &m->there_is_inexact);
    wire_u64(c, 8, &m->position[0]);
    wire_u64(c, 16, &m->position[1]);
    wire_u64(c, 24, &m->below);
    wire_u64(c, 32, &m->below_image);
}

struct slice osd_list_chunk_encode(struct osd_list_chunk chunk, uint8_t *out)
{
    check(chunk.items.base == out + WIRE_LIST_HEAD);
    chunk_layout(wire_encoder(out), &chunk);
    return (struct slice){out, WIRE_LIST_HEAD + chunk.items.len};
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
    if (answer.len < WIRE_LIST_HEAD)
        return false;
    chunk_layout(wire_decoder(answer.base), out);
    out->items =
        (struct slice){(const uint8_t *)answer.base + WIRE_LIST_HEAD, answer.len - WIRE_LIST_HEAD};
    if (!list_has_items(out->items, out->count))
        return false;
    cursor->started = true;
    memcpy(cursor->position, out->position, sizeof(out->position));
    return true;
}
