#include "meta/map/rows.h"

#include <errno.h>

#include "base/check.h"
#include "meta/convert.h"
#include "meta/state/tables.h"

static void put_ids(struct pack *p, const uint32_t *ids, uint8_t count)
{
    check(count <= META_MEMBERS_MAX);
    pack_array(p, count);
    for (uint8_t i = 0; i < count; i++)
        pack_u64(p, ids[i]);
}

static uint8_t get_ids(struct unpack *u, uint32_t *ids, size_t size)
{
    uint32_t count = unpack_array(u, (uint32_t)(size / sizeof(*ids)));

    for (uint32_t i = 0; i < count; i++)
        ids[i] = unpack_u32(u);
    return (uint8_t)count;
}

/* ---- cluster: [uuid, default replicas, client_last, image_last, level, osd_last, node_last] ---- */

enum { CLUSTER_FIELDS = 7 };

static void put_cluster(struct pack *p, const struct meta_row_cluster *c)
{
    pack_array(p, CLUSTER_FIELDS);
    pack_bin(p, c->cluster, sizeof(c->cluster));
    pack_u64(p, c->default_replicas);
    pack_u64(p, c->client_last);
    pack_u64(p, c->image_last);
    pack_u64(p, c->level);
    pack_u64(p, c->osd_last);
    pack_u64(p, c->node_last);
}

static void get_cluster(struct unpack *u, struct meta_row *r)
{
    unpack_array_exact(u, CLUSTER_FIELDS);
    unpack_bin_exact(u, r->cluster.cluster, sizeof(r->cluster.cluster));
    r->cluster.default_replicas = unpack_u32(u);
    r->cluster.client_last = unpack_u64(u, UINT64_MAX);
    r->cluster.image_last = unpack_u64(u, UINT64_MAX);
    r->cluster.level = unpack_u32(u);
    r->cluster.osd_last = unpack_u32(u);
    r->cluster.node_last = unpack_u32(u);
    if (r->key != 0)
        u->failed = true;
}

/* ---- The other tables: the columns behind the id, in their order ---- */

static void put_stale(struct pack *p, const struct map_stale *rows, uint8_t count)
{
    check(count <= META_STALE_MAX);
    pack_array(p, count);
    for (uint8_t i = 0; i < count; i++) {
        pack_array(p, 2);
        pack_u64(p, rows[i].osd);
        pack_u64(p, rows[i].version);
    }
}

static uint8_t get_stale(struct unpack *u, struct map_stale *rows, size_t size)
{
    uint32_t count = unpack_array(u, (uint32_t)(size / sizeof(*rows)));

    for (uint32_t i = 0; i < count; i++) {
        unpack_array_exact(u, 2);
        rows[i].osd = unpack_u32(u);
        rows[i].version = unpack_u64(u, UINT64_MAX);
    }
    return (uint8_t)count;
}

static void put_claims(struct pack *p, const struct map_claim *claims, uint8_t count)
{
    check(count <= META_CLAIMS_MAX);
    pack_array(p, count);
    for (uint8_t i = 0; i < count; i++) {
        pack_array(p, 2);
        pack_u64(p, claims[i].client);
        pack_u64(p, claims[i].number);
    }
}

static uint8_t get_claims(struct unpack *u, struct map_claim *claims)
{
    uint32_t count = unpack_array(u, META_CLAIMS_MAX);

    for (uint32_t i = 0; i < count; i++) {
        unpack_array_exact(u, 2);
        claims[i].client = unpack_u64(u, UINT64_MAX);
        claims[i].number = unpack_u64(u, UINT64_MAX);
    }
    return (uint8_t)count;
}

static void put_column(struct pack *p, const struct column *c, const void *item)
{
    const void *at = (const uint8_t *)item + c->offset;
    const uint8_t *count = (const uint8_t *)item + c->count;

    switch (c->type) {
    case COLUMN_INTEGER:
        pack_u64(p, column_integer(c, item));
        return;
    case COLUMN_BOOL:
        pack_bool(p, *(const bool *)at);
        return;
    case COLUMN_TEXT:
        pack_str(p, at);
        return;
    case COLUMN_BYTES:
        pack_bin(p, at, c->size);
        return;
    case COLUMN_IDS:
        put_ids(p, at, *count);
        return;
    case COLUMN_STALE:
        put_stale(p, at, *count);
        return;
    case COLUMN_CLAIMS:
        put_claims(p, at, *count);
        return;
    }
}

static void get_integer(struct unpack *u, const struct column *c, void *item)
{
    uint64_t value = unpack_u64(u, column_max(c));

    if (value < c->min)
        u->failed = true;
    column_set_integer(c, item, value);
}

static void get_column(struct unpack *u, const struct column *c, void *item)
{
    void *at = (uint8_t *)item + c->offset;
    uint8_t *count = (uint8_t *)item + c->count;

    switch (c->type) {
    case COLUMN_INTEGER:
        get_integer(u, c, item);
        return;
    case COLUMN_BOOL:
        *(bool *)at = unpack_bool(u);
        return;
    case COLUMN_TEXT:
        unpack_text(u, at, c->size);
        return;
    case COLUMN_BYTES:
        unpack_bin_exact(u, at, c->size);
        return;
    case COLUMN_IDS:
        *count = get_ids(u, at, c->size);
        return;
    case COLUMN_STALE:
        *count = get_stale(u, at, c->size);
        return;
    case COLUMN_CLAIMS:
        *count = get_claims(u, at);
        return;
    }
}

/* What travels is what a program of this level knows. */
static uint32_t fields_count(const struct table *t, uint32_t level)
{
    const uint32_t columns = table_columns(t, level);
    uint32_t count = 0;

    for (uint32_t i = 1; i < columns; i++)
        count += !t->columns[i].is_inner;
    return count;
}

static void put_item(struct pack *p, const struct table *t, const void *item, uint32_t level)
{
    const uint32_t columns = table_columns(t, level);

    pack_array(p, fields_count(t, level));
    for (uint32_t i = 1; i < columns; i++) {
        if (!t->columns[i].is_inner)
            put_column(p, &t->columns[i], item);
    }
}

/* Fields that its writer did not know are 0. */
static void get_item(struct unpack *u, const struct table *t, struct meta_row *r)
{
    uint32_t count = unpack_array(u, fields_count(t, META_LEVEL_LAST));

    if (count < fields_count(t, table_level(t)))
        u->failed = true;
    column_set_integer(&t->columns[0], &r->node, r->key);
    for (uint32_t i = 1; i < t->count && count > 0; i++) {
        if (t->columns[i].is_inner)
            continue;
        get_column(u, &t->columns[i], &r->node);
        count--;
    }
}

/* ---- Rows ---- */

void meta_row_put(struct pack *p, const struct meta_row *row, uint32_t level)
{
    check(table_level(&meta_tables[row->table]) <= level);
    pack_array(p, 3);
    pack_u64(p, (uint64_t)row->table);
    pack_u64(p, row->key);
    if (!row->present)
        pack_nil(p);
    else if (row->table == META_TABLE_CLUSTER)
        put_cluster(p, &row->cluster);
    else
        put_item(p, &meta_tables[row->table], &row->node, level);
}

/* Names that begin with @ are of the images that volumes have, of those in the trash, and of a
 * conversion's copies: no block device that clients can open is named so. */
static bool image_is_named_right(const struct map_image *i)
{
    if (i->volume != 0)
        return i->name[0] == '@';
    return i->name[0] != '@' || convert_is_copy(i) ||
           strncmp(i->name, META_TRASH_PREFIX, sizeof(META_TRASH_PREFIX) - 1) == 0;
}

int meta_row_get(struct unpack *u, struct meta_row *out)
{
    memset(out, 0, sizeof(*out));
    unpack_array_exact(u, 3);
    uint64_t table = unpack_u64(u, META_TABLE_LAST);
    if (table == 0)
        u->failed = true;
    out->table = (enum meta_table)table;
    out->key = unpack_u64(u, table_has_wide_key(&meta_tables[table]) ? UINT64_MAX : UINT32_MAX);
    if (u->failed)
        return -EPROTO;
    if (unpack_try_nil(u))
        return 0;
    out->present = true;
    if (table == META_TABLE_CLUSTER)
        get_cluster(u, out);
    else
        get_item(u, &meta_tables[table], out);
    if (table == META_TABLE_IMAGE && !image_is_named_right(&out->image))
        u->failed = true;
    return u->failed ? -EPROTO : 0;
}
