#include "meta/state/state_db.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/prng.h"
#include "meta/record_kind.h"
#include "meta/recovery_key.h"
#include "meta/ref.h"
#include "meta/visits.h"
#include "meta/level_replay.h"

/* ---- Rows of any table: `row` is the struct that the table's columns name ---- */

#define GET(s, table, id, out) row_get(s, META_TABLE_##table, id, out, sizeof(*(out)))
#define TAKE(st, table, out)   db_take_row(st, META_TABLE_##table, out, sizeof(*(out)))

/* A table that comes with a later feature level is empty until then. */
static bool has_table(const struct meta_state *s, enum meta_table table)
{
    return table_columns(&meta_tables[table], s->cluster.feature_level) > 0;
}

static bool row_get(struct meta_state *s, enum meta_table table, uint64_t id, void *out,
                    size_t size)
{
    if (!has_table(s, table))
        return false;
    sqlite3_stmt *st = db_table_query(s, Q_GET, table);

    db_bind_u64(st, 1, id);
    return db_take_row(st, table, out, size);
}

static void row_write(struct meta_state *s, enum meta_table table, const void *row)
{
    sqlite3_stmt *st = db_table_query(s, Q_PUT, table);

    db_bind_row(s, st, table, row);
    db_run(st);
}

static void row_put(struct meta_state *s, enum meta_table table, const void *row)
{
    row_write(s, table, row);
    state_change_put(s, table, column_integer(&meta_tables[table].columns[0], row));
}

static void row_delete(struct meta_state *s, enum meta_table table, uint64_t id)
{
    sqlite3_stmt *st = db_table_query(s, Q_DELETE, table);

    db_bind_u64(st, 1, id);
    db_run(st);
    state_change_put(s, table, id);
}

uint32_t state_count(struct meta_state *s, enum meta_table table)
{
    return has_table(s, table) ? db_count(db_table_query(s, Q_COUNT, table)) : 0;
}

/* ---- cluster ---- */

void state_cluster_read(struct meta_state *s)
{
    struct state_cluster *c = &s->cluster;
    sqlite3_stmt *st = db_query(s, Q_CLUSTER_GET);

    memset(c, 0, sizeof(*c));
    if (db_step(st)) {
        db_bin(st, 1, c->uuid, sizeof(c->uuid));
        c->default_replicas = db_u32(st, 2);
        c->feature_level = db_u32(st, 3);
        c->revision = db_u64(st, 4);
        c->applied_index = db_u64(st, 5);
        c->entries = db_u64(st, 6);
        c->node_last = db_u32(st, 7);
        c->osd_last = db_u32(st, 8);
        c->pool_last = db_u32(st, 9);
        c->image_last = db_u64(st, 10);
        c->client_last = db_u64(st, 11);
        c->volume_last = db_u32(st, 12);
        c->export_last = db_u32(st, 13);
        c->s3_key_last = db_u32(st, 14);
        c->request_last = db_u64(st, 15);
        c->change_last = db_u64(st, 16);
        c->change_floor = db_u64(st, 17);
    }
    db_finish(st);
    state_read_changes(s);
}

static void cluster_write(struct meta_state *s)
{
    struct state_cluster *c = &s->cluster;

    sqlite3_stmt *st = db_query(s, Q_CLUSTER_PUT);
    db_bind_blob(st, 1, c->uuid, sizeof(c->uuid));
    db_bind_u64(st, 2, c->default_replicas);
    db_bind_u64(st, 3, c->feature_level);
    db_bind_u64(st, 4, c->revision);
    db_bind_u64(st, 5, c->applied_index);
    db_bind_u64(st, 6, c->entries);
    db_bind_u64(st, 7, c->node_last);
    db_bind_u64(st, 8, c->osd_last);
    db_bind_u64(st, 9, c->pool_last);
    db_bind_u64(st, 10, c->image_last);
    db_bind_u64(st, 11, c->client_last);
    db_bind_u64(st, 12, c->volume_last);
    db_bind_u64(st, 13, c->export_last);
    db_bind_u64(st, 14, c->s3_key_last);
    db_bind_u64(st, 15, c->request_last);
    db_bind_u64(st, 16, c->change_last);
    db_bind_u64(st, 17, c->change_floor);
    db_run(st);
}

/* ---- node ---- */

bool state_node_get(struct meta_state *s, uint32_t id, struct state_node *out)
{
    return GET(s, NODE, id, out);
}

bool state_node_by_name(struct meta_state *s, const char *name, struct state_node *out)
{
    sqlite3_stmt *st = db_query(s, Q_NODE_BY_NAME);
    db_bind_text(st, 1, name);
    return TAKE(st, NODE, out);
}

bool state_node_new_by_join(struct meta_state *s, const uint8_t join_id[16], struct state_node *out)
{
    sqlite3_stmt *st = db_query(s, Q_NODE_NEW_BY_JOIN);
    db_bind_blob(st, 1, join_id, 16);
    return TAKE(st, NODE, out);
}

bool state_node_by_join(struct meta_state *s, const uint8_t join_id[16], struct state_node *out)
{
    sqlite3_stmt *st = db_query(s, Q_NODE_BY_JOIN);
    db_bind_blob(st, 1, join_id, 16);
    return TAKE(st, NODE, out);
}

void state_node_put(struct meta_state *s, const struct state_node *n)
{
    row_put(s, META_TABLE_NODE, n);
}

uint64_t *state_node_ids(struct meta_state *s, uint32_t *count)
{
    return db_ids(db_table_query(s, Q_ALL, META_TABLE_NODE), count);
}

void state_node_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_NODE, id);
}

/* ---- osd ---- */

bool state_osd_get(struct meta_state *s, uint32_t id, struct map_osd *out)
{
    return GET(s, OSD, id, out);
}

bool state_osd_by_uuid(struct meta_state *s, const uint8_t uuid[16], struct map_osd *out)
{
    sqlite3_stmt *st = db_query(s, Q_OSD_BY_UUID);
    db_bind_blob(st, 1, uuid, 16);
    return TAKE(st, OSD, out);
}

void state_osd_put(struct meta_state *s, const struct map_osd *o)
{
    check(!o->up || !o->failed);
    check(o->dead_incarnation <= o->incarnation);
    row_put(s, META_TABLE_OSD, o);
}

void state_osd_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_OSD, id);
}

struct map_osd *state_osds(struct meta_state *s, uint32_t *count)
{
    sqlite3_stmt *st = db_table_query(s, Q_ALL, META_TABLE_OSD);
    struct map_osd *osds = mem_zalloc(((size_t)s->cluster.osd_last + 1) * sizeof(*osds));

    *count = 0;
    while (db_step(st)) {
        check(*count < s->cluster.osd_last);
        db_read_row(st, META_TABLE_OSD, &osds[(*count)++], sizeof(*osds));
    }
    db_finish(st);
    return osds;
}

/* ---- pool ---- */

bool state_pool_get(struct meta_state *s, uint32_t id, struct map_pool *out)
{
    return GET(s, POOL, id, out);
}

bool state_pool_by_name(struct meta_state *s, const char *name, struct map_pool *out)
{
    sqlite3_stmt *st = db_query(s, Q_POOL_BY_NAME);
    db_bind_text(st, 1, name);
    return TAKE(st, POOL, out);
}

void state_pool_put(struct meta_state *s, const struct map_pool *p)
{
    row_put(s, META_TABLE_POOL, p);
}

void state_pool_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_POOL, id);
}

uint32_t state_pgs_promised(struct meta_state *s)
{
    sqlite3_stmt *st = db_table_query(s, Q_ALL, META_TABLE_POOL);
    struct map_pool p;
    uint32_t count = 0;

    while (db_step(st)) {
        db_read_row(st, META_TABLE_POOL, &p, sizeof(p));
        count += map_pool_turn(&p);
    }
    db_finish(st);
    return count;
}

/* ---- pg ---- */

/* What holds of every PG after every command. */
static void pg_check(const struct map_pg *g)
{
    bool primary_in_set = g->primary == 0;

    check(g->epoch >= 1);
    check(g->set_count >= 1);
    check(!g->active || g->primary != 0);
    check(g->activated <= g->epoch);
    for (uint8_t i = 0; i < g->set_count; i++) {
        check(i == 0 || g->set[i - 1] < g->set[i]);
        primary_in_set |= g->set[i] == g->primary;
    }
    check(primary_in_set);
}

/* Mostly there is such a row, and its primary stays: then no index changes. */
static void pg_write(struct meta_state *s, const struct map_pg *g)
{
    sqlite3_stmt *st = db_query(s, Q_PG_UPDATE);

    db_bind_row(s, st, META_TABLE_PG, g);
    db_run(st);
    if (sqlite3_changes(s->db) == 0)
        row_write(s, META_TABLE_PG, g);
}

static void pg_write_kept(struct meta_state *s, struct state_pg *kept)
{
    if (kept->is_newer)
        pg_write(s, &kept->row);
    kept->is_newer = false;
}

/* The place of this PG, which has its row or may take it. PGs of a pool are numbered without gaps.
 */
static struct state_pg *pg_kept(struct meta_state *s, uint64_t id)
{
    struct state_pg *kept = &s->pgs_kept[(id ^ id >> 32) % STATE_PGS_KEPT];

    if (kept->row.id != id)
        pg_write_kept(s, kept);
    return kept;
}

bool state_pg_get(struct meta_state *s, uint64_t id, struct map_pg *out)
{
    struct state_pg *kept = pg_kept(s, id);

    if (id == 0 || kept->row.id != id) {
        if (!GET(s, PG, id, out))
            return false;
        kept->row = *out;
    }
    *out = kept->row;
    return true;
}

/* Which PGs there are, and who is their primary, is always right in the table. */
void state_pg_put(struct meta_state *s, const struct map_pg *g)
{
    struct state_pg *kept = pg_kept(s, g->id);

    pg_check(g);
    kept->is_newer = kept->row.id == g->id && kept->row.primary == g->primary;
    kept->row = *g;
    if (!kept->is_newer)
        pg_write(s, g);
    state_change_put(s, META_TABLE_PG, g->id);
}

void state_pg_delete(struct meta_state *s, uint64_t id)
{
    struct state_pg *kept = pg_kept(s, id);

    if (kept->row.id == id)
        *kept = (struct state_pg){.is_newer = false};
    row_delete(s, META_TABLE_PG, id);
}

uint64_t *state_pgs_of_primary(struct meta_state *s, uint32_t osd, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_PG_OF_PRIMARY);
    db_bind_u64(st, 1, osd);
    return db_ids(st, count);
}

uint64_t *state_pgs(struct meta_state *s, uint32_t *count)
{
    return db_ids(db_query(s, Q_PG_IDS), count);
}

struct state_candidate *state_candidates_load(struct meta_state *s, uint32_t *count)
{
    uint32_t osds_count;
    struct map_osd *osds = state_osds(s, &osds_count);
    struct state_candidate *items = mem_zalloc(((size_t)s->cluster.osd_last + 1) * sizeof(*items));

    for (uint32_t i = 0; i < osds_count; i++) {
        items[osds[i].id].weight = osds[i].weight;
        items[osds[i].id].up = osds[i].up;
        items[osds[i].id].is_awaited = !osds[i].up && osds[i].life == RECOVERY_LIFE_AWAITED;
    }
    free(osds);

    sqlite3_stmt *st = db_query(s, Q_PG_PRIMARIES);
    while (db_step(st)) {
        uint32_t osd = db_u32(st, 0);
        check(osd <= s->cluster.osd_last);
        items[osd].primaries = db_u32(st, 1);
    }
    db_finish(st);
    *count = s->cluster.osd_last + 1;
    return items;
}

/* ---- session ---- */

static struct map_session *sessions_read(sqlite3_stmt *st, uint32_t *count)
{
    struct map_session *all = NULL;

    for (uint32_t capacity = 0; db_step(st); ++*count) {
        if (*count == capacity) {
            capacity = 2 * capacity + 4;
            all = mem_realloc(all, capacity * sizeof(*all));
        }
        db_read_row(st, META_TABLE_SESSION, &all[*count], sizeof(*all));
    }
    db_finish(st);
    return all;
}

struct map_session *state_sessions_of(struct meta_state *s, uint64_t image, enum session_mode mode,
                                      uint32_t *count)
{
    *count = 0;
    if (!has_table(s, META_TABLE_SESSION))
        return NULL;
    sqlite3_stmt *st = db_query(s, Q_SESSION_BETWEEN);
    db_bind_u64(st, 1, image << 32);
    db_bind_u64(st, 2, image << 32 | UINT32_MAX);
    db_bind_u64(st, 3, mode);
    return sessions_read(st, count);
}

bool state_session_find(struct meta_state *s, uint64_t client, uint64_t serial,
                        struct map_session *out)
{
    sqlite3_stmt *st = db_query(s, Q_SESSION_BY_SERIAL);
    db_bind_u64(st, 1, client);
    db_bind_u64(st, 2, serial);
    return TAKE(st, SESSION, out);
}

/* The one after the image's highest, or its first free one once the numbers run out. */
uint64_t state_session_next_id(struct meta_state *s, uint64_t image)
{
    sqlite3_stmt *st = db_query(s, Q_SESSION_LAST);
    struct map_session taken;

    db_bind_u64(st, 1, image << 32);
    db_bind_u64(st, 2, image << 32 | UINT32_MAX);
    uint64_t id = image << 32 | (db_step(st) ? ((uint32_t)db_u64(st, 0) + 1) % UINT32_MAX : 0);
    db_finish(st);
    while (GET(s, SESSION, id, &taken))
        id++;
    return id;
}

void state_session_put(struct meta_state *s, const struct map_session *t)
{
    row_put(s, META_TABLE_SESSION, t);
}

void state_session_delete(struct meta_state *s, uint64_t id)
{
    const struct meta_command *c = s->command;
    struct map_session t;

    if (c != NULL && GET(s, SESSION, id, &t))
        visits_see_session_end(s->visits, &t, c->time_ms,
                               c->kind == META_CLIENT_REMOVE || c->kind == META_NODE_SET);
    row_delete(s, META_TABLE_SESSION, id);
}

enum session_standing state_session_standing(struct meta_state *s, const struct map_session *t)
{
    struct state_client client;

    return session_standing(t, state_client_get(s, t->client, &client) ? &client.map : NULL);
}

/* `attachment` 0: all of them. */
static void sessions_delete(struct meta_state *s, uint64_t image, uint32_t attachment)
{
    uint32_t count;
    struct map_session *all = state_sessions_of(s, image, SESSION_READ_ONLY, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (attachment == 0 || all[n].attachment == attachment)
            state_session_delete(s, all[n].id);
    }
    free(all);
}

void state_sessions_clear(struct meta_state *s, uint64_t image)
{
    sessions_delete(s, image, 0);
}

void state_sessions_clear_clean(struct meta_state *s)
{
    uint32_t count = 0;

    if (!has_table(s, META_TABLE_SESSION))
        return;
    struct map_session *all = sessions_read(db_table_query(s, Q_ALL, META_TABLE_SESSION), &count);
    for (uint32_t n = 0; n < count; n++) {
        if (!all[n].is_dirty)
            state_session_delete(s, all[n].id);
    }
    free(all);
}

/* Frees `all`. */
static void sessions_prune(struct meta_state *s, struct map_session *all, uint32_t count)
{
    struct map_image i;

    for (uint32_t n = 0; n < count; n++) {
        if (!state_image_get(s, all[n].id >> 32, &i) ||
            !session_is_kept(&all[n], state_session_standing(s, &all[n]), &i))
            state_session_delete(s, all[n].id);
    }
    free(all);
}

static void sessions_prune_client(struct meta_state *s, uint64_t client)
{
    uint32_t count = 0;

    if (!has_table(s, META_TABLE_SESSION))
        return;
    sqlite3_stmt *st = db_query(s, Q_SESSION_OF_CLIENT);
    db_bind_u64(st, 1, client);
    struct map_session *all = sessions_read(st, &count);
    sessions_prune(s, all, count);
}

/* ---- rule ---- */

static sqlite3_stmt *rules_query(struct meta_state *s, uint32_t query, uint64_t image)
{
    sqlite3_stmt *st = db_query(s, query);

    db_bind_u64(st, 1, image << 32);
    db_bind_u64(st, 2, image << 32 | UINT32_MAX);
    return st;
}

uint32_t state_rules_count(struct meta_state *s, uint64_t image)
{
    return has_table(s, META_TABLE_RULE) ? db_count(rules_query(s, Q_RULE_COUNT, image)) : 0;
}

struct map_rule *state_rules_of(struct meta_state *s, uint64_t image, uint32_t *count)
{
    *count = state_rules_count(s, image);
    if (*count == 0)
        return NULL;
    struct map_rule *all = mem_zalloc(*count * sizeof(*all));
    sqlite3_stmt *st = rules_query(s, Q_RULE_BETWEEN, image);
    for (uint32_t n = 0; n < *count && db_step(st); n++)
        db_read_row(st, META_TABLE_RULE, &all[n], sizeof(*all));
    db_finish(st);
    return all;
}

uint64_t *state_rules_of_node(struct meta_state *s, uint32_t node, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_RULE_OF_NODE);

    db_bind_u64(st, 1, node);
    return db_ids(st, count);
}

struct map_setting *state_rule_settings(struct meta_state *s, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_SETTING_BETWEEN);

    db_bind_text(st, 1, RULE_SETTING_PREFIX);
    db_bind_text(st, 2, RULE_SETTING_PREFIX "~");
    uint64_t *ids = db_ids(st, count);
    struct map_setting *all = mem_zalloc((*count + 1) * sizeof(*all));
    for (uint32_t n = 0; n < *count; n++)
        check(GET(s, SETTING, ids[n], &all[n]));
    free(ids);
    return all;
}

bool state_rule_find(struct meta_state *s, uint64_t image, const struct rule_who *who,
                     struct map_rule *out)
{
    sqlite3_stmt *st = rules_query(s, Q_RULE_BY_WHO, image);

    db_bind_u64(st, 3, who->node);
    db_bind_u64(st, 4, who->uid);
    db_bind_text(st, 5, who->name);
    db_bind_blob(st, 6, who->network.ip, sizeof(who->network.ip));
    db_bind_u64(st, 7, who->network.bits);
    db_bind_u64(st, 8, who->kind);
    return db_take_row(st, META_TABLE_RULE, out, sizeof(*out));
}

uint64_t state_rule_next_id(struct meta_state *s, uint64_t image)
{
    sqlite3_stmt *st = rules_query(s, Q_RULE_LAST, image);
    uint64_t id = image << 32 | (db_step(st) ? ((uint32_t)db_u64(st, 0) + 1) % UINT32_MAX : 0);
    struct map_rule taken;

    db_finish(st);
    while (row_get(s, META_TABLE_RULE, id, &taken, sizeof(taken)))
        id++;
    return id;
}

void state_rule_put(struct meta_state *s, const struct map_rule *r)
{
    row_put(s, META_TABLE_RULE, r);
}

void state_rule_delete(struct meta_state *s, uint64_t id)
{
    row_delete(s, META_TABLE_RULE, id);
}

void state_rules_delete(struct meta_state *s, uint64_t image)
{
    uint32_t count;
    struct map_rule *all = state_rules_of(s, image, &count);

    for (uint32_t n = 0; n < count; n++)
        state_rule_delete(s, all[n].id);
    free(all);
}

/* ---- writer ---- */

static struct map_writer *writers_read(sqlite3_stmt *st, uint32_t *count)
{
    struct map_writer *all = NULL;

    for (uint32_t capacity = 0; db_step(st); ++*count) {
        if (*count == capacity) {
            capacity = 2 * capacity + 4;
            all = mem_realloc(all, capacity * sizeof(*all));
        }
        db_read_row(st, META_TABLE_WRITER, &all[*count], sizeof(*all));
    }
    db_finish(st);
    return all;
}

struct map_writer *state_writers_of(struct meta_state *s, uint64_t image, uint32_t *count)
{
    *count = 0;
    if (!has_table(s, META_TABLE_WRITER))
        return NULL;
    sqlite3_stmt *st = db_query(s, Q_WRITER_BETWEEN);
    db_bind_u64(st, 1, image << 32);
    db_bind_u64(st, 2, image << 32 | UINT32_MAX);
    return writers_read(st, count);
}

struct map_writer *state_writers_named(struct meta_state *s, const char *name, uint32_t *count)
{
    *count = 0;
    if (!has_table(s, META_TABLE_WRITER))
        return NULL;
    sqlite3_stmt *st = db_query(s, Q_WRITER_BY_NAME);
    db_bind_text(st, 1, name);
    return writers_read(st, count);
}

struct map_writer *state_writers_of_host(struct meta_state *s, uint32_t host, uint32_t *count)
{
    *count = 0;
    if (!has_table(s, META_TABLE_WRITER))
        return NULL;
    sqlite3_stmt *st = db_query(s, Q_WRITER_OF_HOST);
    db_bind_u64(st, 1, host);
    return writers_read(st, count);
}

uint64_t *state_surplus_orphan_writers(struct meta_state *s, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_WRITER_ORPHANS);
    db_bind_u64(st, 1, META_ORPHAN_WRITERS_MAX);
    return db_ids(st, count);
}

void state_writer_put(struct meta_state *s, const struct map_writer *w)
{
    row_put(s, META_TABLE_WRITER, w);
}

void state_writer_delete(struct meta_state *s, uint64_t id)
{
    row_delete(s, META_TABLE_WRITER, id);
}

/* ---- image ---- */

bool state_image_get(struct meta_state *s, uint64_t id, struct map_image *out)
{
    return GET(s, IMAGE, id, out);
}

static bool is_ref(const struct meta_state *s, const char *name, uint32_t *id)
{
    return s->cluster.feature_level >= META_LEVEL_REFS && ref_parse(name, id);
}

static bool image_by_ref(struct meta_state *s, uint32_t id, struct map_image *out)
{
    if (state_image_get(s, id, out))
        return true;
    sqlite3_stmt *st = db_query(s, Q_IMAGE_BY_FIRST_ID);
    db_bind_u64(st, 1, id);
    return TAKE(st, IMAGE, out);
}

bool state_image_by_name(struct meta_state *s, const char *name, struct map_image *out)
{
    uint32_t id;

    if (is_ref(s, name, &id))
        return image_by_ref(s, id, out);
    sqlite3_stmt *st = db_query(s, Q_IMAGE_BY_NAME);
    db_bind_text(st, 1, name);
    return TAKE(st, IMAGE, out);
}

uint64_t *state_images_like(struct meta_state *s, const char *prefix, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_IMAGE_LIKE);
    db_bind_text(st, 1, prefix);
    return db_ids(st, count);
}

uint32_t state_images_of(struct meta_state *s, uint32_t pool)
{
    sqlite3_stmt *st = db_query(s, Q_IMAGE_OF_POOL);
    db_bind_u64(st, 1, pool);
    return db_count(st);
}

uint64_t *state_images_in(struct meta_state *s, uint32_t pool, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_IMAGE_IN_POOL);
    db_bind_u64(st, 1, pool);
    return db_ids(st, count);
}

uint64_t *state_images_moving(struct meta_state *s, uint32_t *count)
{
    *count = 0;
    if (s->cluster.feature_level < META_LEVEL_IMAGE_MOVE)
        return NULL;
    return db_ids(db_query(s, Q_IMAGE_MOVING), count);
}

void state_image_put(struct meta_state *s, const struct map_image *i)
{
    uint32_t count;
    struct map_session *writers = state_sessions_of(s, i->id, SESSION_WRITING, &count);

    row_put(s, META_TABLE_IMAGE, i);
    sessions_prune(s, writers, count);
}

/* The records of this kind that end with the image: "PREFIX" "ID/...". In ASCII, '0' follows '/'. */
static uint64_t *image_rules(struct meta_state *s, const struct meta_record_kind *kind, uint64_t id,
                             uint32_t *count)
{
    char first[META_NAME_MAX], end[META_NAME_MAX];

    *count = 0;
    if (kind->ends != ENDS_WITH_IMAGE)
        return NULL;
    snprintf(first, sizeof(first), "%s%llu/", kind->name, (unsigned long long)id);
    snprintf(end, sizeof(end), "%s%llu0", kind->name, (unsigned long long)id);
    sqlite3_stmt *st = db_query(s, Q_SETTING_BETWEEN);
    db_bind_text(st, 1, first);
    db_bind_text(st, 2, end);
    return db_ids(st, count);
}

void state_image_move_rules(struct meta_state *s, uint64_t from, uint64_t to)
{
    uint32_t count;
    struct map_setting t;

    for (size_t n = 0; n < meta_record_kinds_count; n++) {
        const struct meta_record_kind *kind = &meta_record_kinds[n];
        uint64_t *ids = image_rules(s, kind, from, &count);
        for (uint32_t i = 0; i < count && GET(s, SETTING, ids[i], &t); i++) {
            char name[META_NAME_MAX] = "";
            snprintf(name, sizeof(name), "%s%llu%.100s", kind->name, (unsigned long long)to,
                     strchr(t.name + strlen(kind->name), '/'));
            memcpy(t.name, name, sizeof(t.name));
            state_setting_put(s, &t);
        }
        free(ids);
    }
}

void state_image_delete_rules(struct meta_state *s, uint64_t id)
{
    uint32_t count;

    if (s->cluster.feature_level < META_LEVEL_SETTINGS)
        return;
    for (size_t n = 0; n < meta_record_kinds_count; n++) {
        uint64_t *ids = image_rules(s, &meta_record_kinds[n], id, &count);
        for (uint32_t i = 0; i < count; i++)
            state_setting_delete(s, (uint32_t)ids[i]);
        free(ids);
    }
}

void state_image_delete(struct meta_state *s, uint64_t id)
{
    struct map_note n;

    if (state_note_get(s, id, &n))
        row_delete(s, META_TABLE_NOTE, id);
    row_delete(s, META_TABLE_IMAGE, id);
    state_sessions_clear(s, id);
    state_rules_delete(s, id);
    state_image_delete_rules(s, id);
}

/* ---- attachment ---- */

uint32_t state_attachments_of(struct meta_state *s, uint64_t image, struct map_attachment *out)
{
    uint32_t count = 0;

    if (!has_table(s, META_TABLE_ATTACHMENT))
        return 0;
    sqlite3_stmt *st = db_query(s, Q_ATTACHMENT_BETWEEN);
    db_bind_u64(st, 1, image << 32);
    db_bind_u64(st, 2, image << 32 | UINT32_MAX);
    for (; count < META_IMAGE_HOSTS_MAX && db_step(st); count++) {
        if (out != NULL)
            db_read_row(st, META_TABLE_ATTACHMENT, &out[count], sizeof(*out));
    }
    db_finish(st);
    return count;
}

bool state_attachment_get(struct meta_state *s, uint64_t id, struct map_attachment *out)
{
    return GET(s, ATTACHMENT, id, out);
}

uint64_t *state_attachments_served_by(struct meta_state *s, uint64_t client, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_ATTACHMENT_SERVED);
    db_bind_u64(st, 1, client);
    return db_ids(st, count);
}

void state_attachment_put(struct meta_state *s, const struct map_attachment *a)
{
    row_put(s, META_TABLE_ATTACHMENT, a);
}

void state_attachment_delete(struct meta_state *s, uint64_t id)
{
    row_delete(s, META_TABLE_ATTACHMENT, id);
    sessions_delete(s, id >> 32, (uint32_t)id);
}

/* ---- volume ---- */

bool state_volume_get(struct meta_state *s, uint32_t id, struct map_volume *out)
{
    return GET(s, VOLUME, id, out);
}

bool state_volume_by_name(struct meta_state *s, const char *name, struct map_volume *out)
{
    uint32_t id;

    if (is_ref(s, name, &id))
        return state_volume_get(s, id, out);
    sqlite3_stmt *st = db_query(s, Q_VOLUME_BY_NAME);
    db_bind_text(st, 1, name);
    return TAKE(st, VOLUME, out);
}

void state_volume_put(struct meta_state *s, const struct map_volume *v)
{
    row_put(s, META_TABLE_VOLUME, v);
}

void state_volume_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_VOLUME, id);
}

uint64_t *state_volumes_of_buckets(struct meta_state *s, uint32_t *count)
{
    return db_ids(db_query(s, Q_VOLUME_OF_BUCKETS), count);
}

bool state_volumes_have_buckets(struct meta_state *s)
{
    uint32_t count;

    free(state_volumes_of_buckets(s, &count));
    return count > 0;
}

/* ---- export ---- */

bool state_export_get(struct meta_state *s, uint32_t id, struct map_export *out)
{
    return GET(s, EXPORT, id, out);
}

bool state_export_find(struct meta_state *s, uint32_t volume, const struct map_network *network,
                       struct map_export *out)
{
    sqlite3_stmt *st = db_query(s, Q_EXPORT_FIND);
    db_bind_u64(st, 1, volume);
    db_bind_blob(st, 2, network->ip, sizeof(network->ip));
    db_bind_u64(st, 3, network->bits);
    return TAKE(st, EXPORT, out);
}

void state_export_put(struct meta_state *s, const struct map_export *e)
{
    row_put(s, META_TABLE_EXPORT, e);
}

void state_export_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_EXPORT, id);
}

uint64_t *state_exports_of(struct meta_state *s, uint32_t volume, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_EXPORT_OF_VOLUME);
    db_bind_u64(st, 1, volume);
    return db_ids(st, count);
}

/* ---- S3 key ---- */

bool state_s3_key_get(struct meta_state *s, uint32_t id, struct map_s3_key *out)
{
    return GET(s, S3_KEY, id, out);
}

bool state_s3_key_by_access(struct meta_state *s, const char *access, struct map_s3_key *out)
{
    sqlite3_stmt *st = db_query(s, Q_S3_KEY_BY_ACCESS);
    db_bind_text(st, 1, access);
    return TAKE(st, S3_KEY, out);
}

void state_s3_key_put(struct meta_state *s, const struct map_s3_key *k)
{
    row_put(s, META_TABLE_S3_KEY, k);
}

void state_s3_key_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_S3_KEY, id);
}

uint64_t *state_s3_keys_of(struct meta_state *s, const char *user, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_S3_KEY_OF_USER);
    db_bind_text(st, 1, user);
    return db_ids(st, count);
}

/* ---- S3 user ---- */

bool state_s3_user_by_name(struct meta_state *s, const char *name, struct map_s3_user *out)
{
    sqlite3_stmt *st = db_query(s, Q_S3_USER_BY_NAME);
    db_bind_text(st, 1, name);
    return TAKE(st, S3_USER, out);
}

void state_s3_user_put(struct meta_state *s, const struct map_s3_user *u)
{
    row_put(s, META_TABLE_S3_USER, u);
}

/* ---- backups ---- */

bool state_backup_target_get(struct meta_state *s, uint32_t id, struct map_backup_target *out)
{
    return GET(s, BACKUP_TARGET, id, out);
}

bool state_backup_job_get(struct meta_state *s, uint32_t id, struct map_backup_job *out)
{
    return GET(s, BACKUP_JOB, id, out);
}

bool state_backup_point_get(struct meta_state *s, uint64_t id, struct map_backup_point *out)
{
    return GET(s, BACKUP_POINT, id, out);
}

bool state_backup_trial_get(struct meta_state *s, uint64_t id, struct map_backup_trial *out)
{
    return GET(s, BACKUP_TRIAL, id, out);
}

bool state_backup_origin_get(struct meta_state *s, uint64_t id, struct map_backup_origin *out)
{
    return GET(s, BACKUP_ORIGIN, id, out);
}

uint64_t *state_backup_ids(struct meta_state *s, enum meta_table table, uint32_t *count)
{
    *count = 0;
    return has_table(s, table) ? db_ids(db_table_query(s, Q_ALL, table), count) : NULL;
}

void state_backup_put(struct meta_state *s, enum meta_table table, const void *row)
{
    row_put(s, table, row);
}

void state_backup_delete(struct meta_state *s, enum meta_table table, uint64_t id)
{
    row_delete(s, table, id);
}

/* ---- master_key ---- */

bool state_master_key_get(struct meta_state *s, uint64_t id, struct map_master_key *out)
{
    return GET(s, MASTER_KEY, id, out);
}

uint64_t *state_master_keys(struct meta_state *s, uint32_t *count)
{
    return db_ids(db_table_query(s, Q_ALL, META_TABLE_MASTER_KEY), count);
}

void state_master_key_put(struct meta_state *s, const struct map_master_key *k)
{
    row_put(s, META_TABLE_MASTER_KEY, k);
}

/* ---- host ---- */

bool state_host_get(struct meta_state *s, uint32_t id, struct map_host_key *out)
{
    return GET(s, HOST, id, out);
}

bool state_host_by_key(struct meta_state *s, const uint8_t *key, struct map_host_key *out)
{
    sqlite3_stmt *st = db_query(s, Q_HOST_BY_KEY);
    db_bind_blob(st, 1, key, HOST_FINGERPRINT);
    return TAKE(st, HOST, out);
}

bool state_host_by_name(struct meta_state *s, const char *name, struct map_host_key *out)
{
    if (!has_table(s, META_TABLE_HOST))
        return false;
    sqlite3_stmt *st = db_query(s, Q_HOST_BY_NAME);
    db_bind_text(st, 1, name);
    return TAKE(st, HOST, out);
}

void state_host_put(struct meta_state *s, const struct map_host_key *h)
{
    row_put(s, META_TABLE_HOST, h);
}

void state_host_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_HOST, id);
}

uint32_t state_nodes_without_key(struct meta_state *s)
{
    return db_count(db_query(s, Q_NODES_WITHOUT_KEY));
}

uint64_t *state_clients_of_host(struct meta_state *s, uint32_t host, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_CLIENT_OF_HOST);
    db_bind_u64(st, 1, host);
    return db_ids(st, count);
}

uint64_t *state_sessions_of_host(struct meta_state *s, uint32_t host, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_SESSION_OF_HOST);
    db_bind_u64(st, 1, host);
    return db_ids(st, count);
}

uint64_t *state_attachments_of_host(struct meta_state *s, uint32_t host, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_ATTACHMENT_OF_HOST);
    db_bind_u64(st, 1, host);
    return db_ids(st, count);
}

uint64_t *state_session_clients_of_host(struct meta_state *s, uint32_t host, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_SESSION_CLIENTS_OF_HOST);
    db_bind_u64(st, 1, host);
    return db_ids(st, count);
}

/* ---- setting ---- */

bool state_setting_get(struct meta_state *s, uint32_t id, struct map_setting *out)
{
    return GET(s, SETTING, id, out);
}

/* In ASCII, '0' follows '/'. */
uint64_t *state_settings_of_kind(struct meta_state *s, const char *prefix, uint32_t *count)
{
    char end[META_NAME_MAX];
    sqlite3_stmt *st = db_query(s, Q_SETTING_BETWEEN);

    snprintf(end, sizeof(end), "%.*s0", (int)strlen(prefix) - 1, prefix);
    db_bind_text(st, 1, prefix);
    db_bind_text(st, 2, end);
    return db_ids(st, count);
}

bool state_setting_by_name(struct meta_state *s, const char *name, struct map_setting *out)
{
    sqlite3_stmt *st = db_query(s, Q_SETTING_BY_NAME);
    db_bind_text(st, 1, name);
    return TAKE(st, SETTING, out);
}

uint32_t state_setting_last(struct meta_state *s)
{
    return db_count(db_query(s, Q_SETTING_LAST));
}

uint32_t state_settings_like(struct meta_state *s, const char *prefix, uint64_t time_ms)
{
    sqlite3_stmt *st = db_query(s, Q_SETTING_LIKE);
    db_bind_text(st, 1, prefix);
    db_bind_u64(st, 2, time_ms);
    return db_count(st);
}

void state_setting_put(struct meta_state *s, const struct map_setting *t)
{
    row_put(s, META_TABLE_SETTING, t);
}

void state_setting_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_SETTING, id);
}

uint64_t *state_settings_ended(struct meta_state *s, uint64_t time_ms, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_SETTING_ENDED);
    db_bind_u64(st, 1, time_ms);
    return db_ids(st, count);
}

/* ---- event ---- */

bool state_event_open(struct meta_state *s, const char *name, struct map_event *out)
{
    sqlite3_stmt *st = db_query(s, Q_EVENT_OPEN);
    db_bind_text(st, 1, name);
    return TAKE(st, EVENT, out);
}

uint32_t state_event_last(struct meta_state *s)
{
    return db_count(db_query(s, Q_EVENT_LAST));
}

void state_event_put(struct meta_state *s, const struct map_event *e)
{
    row_put(s, META_TABLE_EVENT, e);
}

void state_event_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_EVENT, id);
}

uint64_t *state_events_old(struct meta_state *s, bool is_everyday, uint32_t kept, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_EVENT_OLD);
    db_bind_text(st, 1, META_EVENT_EVERYDAY);
    db_bind_u64(st, 2, is_everyday);
    db_bind_u64(st, 3, kept);
    return db_ids(st, count);
}

/* ---- layer, snapshot ---- */

bool state_layer_get(struct meta_state *s, uint32_t id, struct map_layer *out)
{
    return GET(s, LAYER, id, out);
}

void state_layer_put(struct meta_state *s, const struct map_layer *l)
{
    row_put(s, META_TABLE_LAYER, l);
}

void state_layer_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_LAYER, id);
}

uint64_t *state_layers_of(struct meta_state *s, uint64_t root, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_LAYER_OF);
    db_bind_u64(st, 1, root);
    return db_ids(st, count);
}

uint64_t *state_layers_on(struct meta_state *s, uint64_t root, uint32_t parent, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_LAYER_ON);
    db_bind_u64(st, 1, root);
    db_bind_u64(st, 2, parent);
    return db_ids(st, count);
}

bool state_snapshot_get(struct meta_state *s, uint32_t id, struct map_snapshot *out)
{
    return GET(s, SNAPSHOT, id, out);
}

bool state_snapshot_by_name(struct meta_state *s, uint64_t image, const char *name,
                            struct map_snapshot *out)
{
    sqlite3_stmt *st = db_query(s, Q_SNAPSHOT_BY_NAME);
    db_bind_u64(st, 1, image);
    db_bind_text(st, 2, name);
    return TAKE(st, SNAPSHOT, out);
}

bool state_snapshot_by_layer(struct meta_state *s, uint32_t layer, struct map_snapshot *out)
{
    sqlite3_stmt *st = db_query(s, Q_SNAPSHOT_BY_LAYER);
    db_bind_u64(st, 1, layer);
    return TAKE(st, SNAPSHOT, out);
}

uint32_t state_snapshots_of(struct meta_state *s, uint64_t root, uint32_t layer)
{
    sqlite3_stmt *st = db_query(s, Q_SNAPSHOT_OF_LAYER);
    db_bind_u64(st, 1, root);
    db_bind_u64(st, 2, layer);
    return db_count(st);
}

uint32_t state_snapshots_of_image(struct meta_state *s, uint64_t image)
{
    sqlite3_stmt *st = db_query(s, Q_SNAPSHOT_OF_IMAGE);
    db_bind_u64(st, 1, image);
    return db_count(st);
}

uint64_t *state_snapshots_list(struct meta_state *s, uint64_t image, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_SNAPSHOT_LIST);
    db_bind_u64(st, 1, image);
    return db_ids(st, count);
}

uint64_t *state_snapshots_list_all(struct meta_state *s, uint64_t image, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_SNAPSHOT_LIST_ALL);
    db_bind_u64(st, 1, image);
    return db_ids(st, count);
}

uint64_t *state_snapshots_like(struct meta_state *s, const char *prefix, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_SNAPSHOT_LIKE);
    db_bind_text(st, 1, prefix);
    return db_ids(st, count);
}

void state_snapshot_put(struct meta_state *s, const struct map_snapshot *t)
{
    row_put(s, META_TABLE_SNAPSHOT, t);
}

void state_snapshot_delete(struct meta_state *s, uint32_t id)
{
    row_delete(s, META_TABLE_SNAPSHOT, id);
}

uint64_t *state_notes_of_holder(struct meta_state *s, const char *holder, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_NOTE_OF_HOLDER);
    db_bind_text(st, 1, holder);
    return db_ids(st, count);
}

bool state_note_get(struct meta_state *s, uint64_t image, struct map_note *out)
{
    if (GET(s, NOTE, image, out))
        return true;
    *out = (struct map_note){.id = image};
    return false;
}

void state_note_put(struct meta_state *s, const struct map_note *n)
{
    struct map_note before;

    if (!table_row_is_empty(&meta_tables[META_TABLE_NOTE], n, s->cluster.feature_level))
        row_put(s, META_TABLE_NOTE, n);
    else if (state_note_get(s, n->id, &before))
        row_delete(s, META_TABLE_NOTE, n->id);
}

bool state_trashed_get(struct meta_state *s, uint64_t image, struct map_trashed *out)
{
    return GET(s, TRASH, image, out);
}

uint64_t *state_trashed_oldest(struct meta_state *s, uint32_t *count)
{
    return db_ids(db_query(s, s->cluster.feature_level < META_LEVEL_PROVISION ? Q_TRASH_OLDEST
                                                                              : Q_TRASH_VISIBLE),
                  count);
}

void state_trashed_put(struct meta_state *s, const struct map_trashed *t)
{
    row_put(s, META_TABLE_TRASH, t);
}

void state_trashed_delete(struct meta_state *s, uint64_t image)
{
    row_delete(s, META_TABLE_TRASH, image);
}

uint64_t *state_images_pending(struct meta_state *s, uint64_t attempt, uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_IMAGE_PENDING);
    db_bind_u64(st, 1, attempt);
    return db_ids(st, count);
}

/* ---- client ---- */

bool state_client_get(struct meta_state *s, uint64_t id, struct state_client *out)
{
    return GET(s, CLIENT, id, out);
}

bool state_client_by_join(struct meta_state *s, const uint8_t join_id[16], struct state_client *out)
{
    sqlite3_stmt *st = db_query(s, Q_CLIENT_BY_JOIN);
    db_bind_blob(st, 1, join_id, 16);
    return TAKE(st, CLIENT, out);
}

/* Ends what a client holds only for as long as it lives. */
static void client_release(struct meta_state *s, uint64_t id)
{
    sessions_prune_client(s, id);
    apply_read_snapshots_drop(s, id);
}

void state_client_put(struct meta_state *s, const struct state_client *c)
{
    row_put(s, META_TABLE_CLIENT, c);
    if (c->map.is_expired || c->map.fenced)
        client_release(s, c->map.id);
}

void state_client_delete(struct meta_state *s, uint64_t id)
{
    row_delete(s, META_TABLE_CLIENT, id);
    client_release(s, id);
}

uint64_t *state_clients_before(struct meta_state *s, uint32_t node, uint32_t incarnation,
                               uint32_t *count)
{
    sqlite3_stmt *st = db_query(s, Q_CLIENT_BEFORE);
    db_bind_u64(st, 1, node);
    db_bind_u64(st, 2, incarnation);
    return db_ids(st, count);
}

uint64_t state_client_oldest_tool(struct meta_state *s)
{
    sqlite3_stmt *st = db_query(s, Q_CLIENT_OLDEST);
    uint64_t id = db_step(st) ? db_u64(st, 0) : 0;

    db_finish(st);
    return id;
}

/* ---- request ---- */

bool state_request_get(struct meta_state *s, const uint8_t id[16], struct meta_result *out)
{
    sqlite3_stmt *st = db_query(s, Q_REQUEST_GET);

    memset(out, 0, sizeof(*out));
    db_bind_blob(st, 1, id, 16);
    bool found = db_step(st);
    if (found) {
        out->code = -(int)db_u32(st, 2);
        out->revision = db_u64(st, 3);
        out->id = db_u64(st, 4);
        db_text(st, 5, out->message, sizeof(out->message));
        if (s->cluster.feature_level >= META_LEVEL_REASONS)
            out->reason = reason_by_name((const char *)sqlite3_column_text(st, 6));
    }
    db_finish(st);
    return found;
}

void state_request_put(struct meta_state *s, const uint8_t id[16], const struct meta_result *r)
{
    sqlite3_stmt *st = db_query(s, Q_REQUEST_PUT);

    db_bind_u64(st, 1, ++s->cluster.request_last);
    db_bind_blob(st, 2, id, 16);
    db_bind_u64(st, 3, (uint64_t)-r->code);
    db_bind_u64(st, 4, r->revision);
    db_bind_u64(st, 5, r->id);
    db_bind_text(st, 6, r->message);
    db_run(st);
    if (r->reason != REASON_NONE) {
        st = db_query(s, Q_REQUEST_SET_REASON);
        db_bind_text(st, 1, reason_name(r->reason));
        db_bind_u64(st, 2, s->cluster.request_last);
        db_run(st);
    }
    if (s->cluster.request_last > META_REQUESTS_KEPT) {
        st = db_query(s, Q_REQUEST_PRUNE);
        db_bind_u64(st, 1, s->cluster.request_last - META_REQUESTS_KEPT);
        db_run(st);
    }
}

/* ---- Rows for readers ---- */

static void row_read_cluster(struct meta_state *s, struct meta_row *row)
{
    memcpy(row->cluster.cluster, s->cluster.uuid, sizeof(s->cluster.uuid));
    row->cluster.default_replicas = s->cluster.default_replicas;
    row->cluster.client_last = s->cluster.client_last;
    row->cluster.image_last = s->cluster.image_last;
    row->cluster.level = s->cluster.feature_level;
    row->cluster.osd_last = s->cluster.osd_last;
    row->cluster.node_last = s->cluster.node_last;
}

void state_row_put(struct meta_state *s, enum meta_table table, const void *row)
{
    row_put(s, table, row);
}

void state_row_delete(struct meta_state *s, enum meta_table table, uint64_t key)
{
    row_delete(s, table, key);
}

uint64_t *state_keys_between(struct meta_state *s, enum meta_table table, uint64_t first,
                             uint64_t last, uint32_t *count)
{
    sqlite3_stmt *st = db_table_query(s, Q_KEYS_BETWEEN, table);

    db_bind_u64(st, 1, first);
    db_bind_u64(st, 2, last);
    return db_ids(st, count);
}

void state_row_read(struct meta_state *s, enum meta_table table, uint64_t key, struct meta_row *row)
{
    struct state_node node;
    struct state_client client;

    memset(row, 0, sizeof(*row));
    row->table = table;
    row->key = key;
    if (table == META_TABLE_CLUSTER) {
        row->present = true;
        row_read_cluster(s, row);
    } else if (table == META_TABLE_PG) {
        row->present = state_pg_get(s, key, &row->pg);
    } else if (table == META_TABLE_NODE) {
        row->present = GET(s, NODE, key, &node);
        row->node = node.map;
    } else if (table == META_TABLE_CLIENT) {
        row->present = GET(s, CLIENT, key, &client);
        row->client = client.map;
    } else { /* the table has just what travels, and each member of the union begins here */
        row->present =
            row_get(s, table, key, &row->node, sizeof(*row) - offsetof(struct meta_row, node));
    }
}

/* ---- Hash ---- */

void state_write_rows(struct meta_state *s)
{
    state_begin(s);
    for (uint32_t i = 0; i < STATE_PGS_KEPT; i++)
        pg_write_kept(s, &s->pgs_kept[i]);
    cluster_write(s);
    state_commit(s);
}

static uint64_t hash_bytes(uint64_t h, const void *data, size_t len)
{
    const uint8_t *at = data;

    h = mix64(h ^ len);
    for (; len >= 8; len -= 8, at += 8)
        h = mix64(h ^ get_u64(at));
    uint8_t last[8] = {0};
    if (len > 0)
        memcpy(last, at, len);
    return mix64(h ^ get_u64(last));
}

static uint64_t hash_column(uint64_t h, sqlite3_stmt *st, int column)
{
    int type = sqlite3_column_type(st, column);

    h = mix64(h ^ (uint64_t)type);
    if (type == SQLITE_INTEGER)
        return mix64(h ^ db_u64(st, column));
    check(type == SQLITE_TEXT || type == SQLITE_BLOB);
    const void *data = sqlite3_column_blob(st, column);
    return hash_bytes(h, data, (size_t)sqlite3_column_bytes(st, column));
}

static uint64_t hash_rows(uint64_t h, sqlite3_stmt *st, int columns)
{
    while (db_step(st)) {
        for (int column = 0; column < columns; column++)
            h = hash_column(h, st, column);
    }
    db_finish(st);
    return h;
}

/* From level 2 on without the last column, the sentence that says why a command was refused:
 * programs may word it differently. The reason is left out too, so that a later release can add one. */
static uint64_t hash_requests(struct meta_state *s, uint64_t h)
{
    sqlite3_stmt *st = db_query(s, Q_REQUEST_ALL);

    return hash_rows(h, st,
                     sqlite3_column_count(st) - (s->cluster.feature_level >= META_LEVEL_PENS));
}

/* Every table but the change log, which says nothing that the others do not. The order is that of
 * release 0.1: replicas of all programs compare their hashes. */
uint64_t state_hash_tables(struct meta_state *s)
{
    uint64_t h = 0, place = 0;

    state_write_rows(s);
    sqlite3_stmt *st = db_query(s, Q_CLUSTER_GET);
    h = hash_rows(mix64(h ^ place++), st, sqlite3_column_count(st));
    for (uint32_t table = META_TABLE_NODE; table <= META_TABLE_LAST; table++) {
        if (table_columns(&meta_tables[table], s->cluster.feature_level) == 0)
            continue;
        st = db_table_query(s, Q_ALL, (enum meta_table)table);
        h = hash_rows(mix64(h ^ place++), st, sqlite3_column_count(st));
        if (table == META_TABLE_CLIENT)
            h = hash_requests(s, mix64(h ^ place++));
    }
    return h;
}
