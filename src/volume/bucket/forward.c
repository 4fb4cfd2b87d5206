/*
 * Moves a bucket's name between volumes (../README.md, B17), and keeps what must outlast the bucket.
 *
 * The table `forward` has up to two rows for a name. One says where the name went and in which
 * *turn*, as turn << 32 | volume; the volume 0 means that it has come back. Rows from below feature
 * level 6 have no turn, and count as the first. The other row, under the name and an @, has the
 * name's *key floor* (B18).
 */

#include "volume/bucket/internal.h"

#include <errno.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/mutant.h"
#include "meta/level.h"

enum { TURN_FIRST = 1, TURN_SHIFT = 32 };

/* ---- What the map says ---- */

void buckets_set_map(struct buckets *b, const struct map *map)
{
    if (b->restored.revision == map->revision)
        return;
    b->restored.revision = map->revision;
    const struct map_volume *catalog = map_volume_of_buckets(map);
    const struct map_note *note = catalog != NULL ? map_note(map, catalog->image) : NULL;
    b->restored.stamp = note != NULL ? note->quarantine : 0;
    b->restored.count = 0;
    for (uint32_t i = 0; i < map->volumes_count; i++) {
        if (map->volumes[i].first_id == 0 || b->restored.count == MAP_BUCKET_VOLUMES_MAX)
            continue;
        b->restored.ids[b->restored.count] = map->volumes[i].id;
        b->restored.first_ids[b->restored.count++] = map->volumes[i].first_id;
    }
    bucket_names_follow(&b->names, map);
}

static uint64_t renumber(const struct buckets *b, const uint32_t *from, const uint32_t *to,
                         uint64_t shard)
{
    for (uint32_t i = 0; i < b->restored.count; i++) {
        if (from[i] == shard)
            return to[i];
    }
    return shard;
}

/* ---- Rows ---- */

/* *value is 0 if there is no row. */
static int row_read(struct buckets *b, struct slice name, uint64_t *value)
{
    sqlite3_stmt *st = b->queries[BUCKET_FORWARD_GET];
    bool found = false;
    int rc = query_bind_bytes(st, 1, name);

    if (rc == 0)
        rc = query_row(st, &found);
    *value = rc == 0 && found ? query_column(st, 0) : 0;
    sqlite3_reset(st);
    return rc;
}

static int row_write(struct buckets *b, struct slice name, uint64_t value)
{
    sqlite3_stmt *st = bucket_query(b, BUCKET_FORWARD_SET, 1, (int64_t[]){(int64_t)value});
    const int rc = query_bind_bytes(st, 2, name);

    return rc != 0 ? rc : query_run(st);
}

static struct slice floor_name(struct slice bucket, char dst[BUCKET_NAME_MAX + 1])
{
    check(bucket.len <= BUCKET_NAME_MAX);
    if (bucket.len > 0)
        memcpy(dst, bucket.base, bucket.len);
    dst[bucket.len] = '@';
    return (struct slice){dst, bucket.len + 1};
}

static uint32_t turn_of(uint64_t row)
{
    return MAX((uint32_t)(row >> TURN_SHIFT), (uint32_t)TURN_FIRST);
}

/* ---- The key floor ---- */

int bucket_floor_read(struct bucket_call *c, uint64_t *floor_ms)
{
    char name[BUCKET_NAME_MAX + 1];
    const int rc = row_read(c->b, floor_name(c->req->bucket, name), floor_ms);

    *floor_ms = MAX(*floor_ms, c->req->key_floor_ms);
    return rc;
}

int bucket_floor_raise(struct bucket_call *c)
{
    const uint64_t floor_ms = bucket_names_newest_key(&c->b->names, c->req->bucket);
    char name[BUCKET_NAME_MAX + 1];

    if (floor_ms == 0 || c->b->level < META_LEVEL_RIGHTS)
        return 0;
    return row_write(c->b, floor_name(c->req->bucket, name), floor_ms);
}

/* ---- At the owner ---- */

static int send_on(struct bucket_call *c, uint64_t volume, uint32_t turn)
{
    int rc = 0;

    c->reply->number = volume;
    if (c->req->op == BUCKET_MAKE && c->req->turn != 0) {
        c->reply->turn = turn;
        rc = bucket_floor_read(c, &c->reply->object.id);
    }
    return rc != 0 ? rc : -EREMOTE;
}

int bucket_forward_find(struct bucket_call *c, struct slice name)
{
    uint64_t row;
    const int rc = row_read(c->b, name, &row);
    const uint32_t first_id = (uint32_t)row;
    const bool is_handed_back =
        c->req->op == BUCKET_MAKE &&
        (RULE(name_turns) ? c->req->turn > turn_of(row) : c->req->turn > TURN_FIRST);

    if (rc != 0 || first_id == 0 || is_handed_back)
        return rc != 0 ? rc : -ENXIO;
    return send_on(c, renumber(c->b, c->b->restored.first_ids, c->b->restored.ids, first_id),
                   turn_of(row));
}

int bucket_forward_add(struct bucket_call *c)
{
    const uint64_t first_id =
        renumber(c->b, c->b->restored.ids, c->b->restored.first_ids, c->req->shard);
    uint64_t row;
    int rc = row_read(c->b, c->req->bucket, &row);
    const uint32_t turn =
        c->b->level >= META_LEVEL_RIGHTS ? MAX(turn_of(row), c->req->turn) + 1 : 0;

    if (rc == 0)
        rc = row_write(c->b, c->req->bucket, (uint64_t)turn << TURN_SHIFT | (uint32_t)first_id);
    return rc != 0 ? rc : send_on(c, c->req->shard, turn);
}

int bucket_forward_end(struct bucket_call *c)
{
    uint64_t row;
    const int rc = row_read(c->b, c->req->bucket, &row);

    if (rc != 0 || (uint32_t)row == 0)
        return rc;
    return row_write(c->b, c->req->bucket, (uint64_t)c->req->turn << TURN_SHIFT);
}

/* ---- At the sender ---- */

void bucket_make_aim(struct bucket_request *make, uint64_t catalog, uint64_t shard, uint32_t level)
{
    make->shard = shard != catalog ? shard : 0;
    if (level < META_LEVEL_RIGHTS)
        return;
    make->destination = shard != 0 ? shard : catalog;
    make->turn = TURN_FIRST;
}

void bucket_make_follow(struct bucket_request *make, const struct bucket_reply *reply,
                        uint64_t volume, uint64_t epoch)
{
    make->shard = 0;
    make->forwarder = volume;
    make->begun_epoch = epoch;
    if (make->turn == 0)
        return;
    make->shard = reply->number != make->destination ? make->destination : 0;
    make->turn = (uint32_t)reply->turn;
    make->key_floor_ms = reply->object.id;
}
