/* The state as JSON, for people and for tests: the rows of the newest map, table by table. */

#include <jansson.h>
#include <stdio.h>

#include "base/check.h"
#include "base/text.h"
#include "meta/internal.h"
#include "meta/record_kind.h"
#include "meta/state/tables.h"
#include "net/seal.h"

static json_t *id_text(uint64_t id)
{
    return json_sprintf("%llu", (unsigned long long)id);
}

static json_t *hex_text(const uint8_t *bytes, size_t len)
{
    char text[2 * COLUMN_BYTES_MAX + 1];

    hex_encode(bytes, len, text, sizeof(text));
    return json_string(text);
}

static json_t *bin_text(const uint8_t bytes[16])
{
    return hex_text(bytes, 16);
}

static json_t *ids_array(const uint32_t *ids, uint8_t count)
{
    json_t *array = json_array();

    for (uint8_t i = 0; i < count; i++)
        json_array_append_new(array, json_integer(ids[i]));
    return array;
}

static json_t *cluster_table(const struct map *m)
{
    json_t *array = json_array();

    json_array_append_new(array,
                          json_pack("{s:o, s:o, s:i, s:o, s:o, s:i, s:i}", "uuid",
                                    bin_text(m->cluster), "revision", id_text(m->revision),
                                    "default_replicas", (int)m->default_replicas, "client_last",
                                    id_text(m->client_last), "image_last", id_text(m->image_last),
                                    "osd_last", (int)m->osd_last, "node_last", (int)m->node_last));
    return array;
}

static json_t *node_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->nodes_count; i++) {
        const struct map_node *n = &m->nodes[i];
        char addr[LOOP_ADDR_STR];
        loop_addr_format(&n->addr, addr, sizeof(addr));
        json_array_append_new(
            array, json_pack("{s:I, s:s, s:s, s:s, s:I, s:i}", "id", (json_int_t)n->id, "name",
                             n->name, "location", n->location, "addr", addr, "incarnation",
                             (json_int_t)n->incarnation, "stop_phase", (int)n->stop_phase));
    }
    return array;
}

static json_t *osd_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_osd *o = &m->osds[i];
        json_array_append_new(array, json_pack("{s:I, s:I, s:I, s:I, s:b, s:b, s:I, s:I, s:o}",
                                               "id", (json_int_t)o->id, "node", (json_int_t)o->node,
                                               "incarnation", (json_int_t)o->incarnation,
                                               "dead_incarnation", (json_int_t)o->dead_incarnation,
                                               "up", o->up, "failed", o->failed, "size_bytes",
                                               (json_int_t)o->size, "weight", (json_int_t)o->weight,
                                               "uuid", bin_text(o->uuid)));
    }
    return array;
}

static json_t *pool_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->pools_count; i++) {
        const struct map_pool *p = &m->pools[i];
        json_array_append_new(
            array, json_pack("{s:I, s:s, s:I, s:I, s:I, s:I, s:I}", "id", (json_int_t)p->id, "name",
                             p->name, "replicas", (json_int_t)p->replicas, "min_size",
                             (json_int_t)p->min_size, "pg_count", (json_int_t)p->pg_count,
                             "object_size_bytes", (json_int_t)map_pool_run_size(p), "data_shards",
                             (json_int_t)p->data_shards));
    }
    return array;
}

static json_t *stale_array(const struct map_pg *g)
{
    json_t *array = json_array();

    for (uint8_t i = 0; i < g->stale_count; i++)
        json_array_append_new(array, json_pack("{s:I, s:o}", "osd", (json_int_t)g->stale[i].osd,
                                               "version", id_text(g->stale[i].version)));
    return array;
}

static json_t *pg_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->pgs_count; i++) {
        const struct map_pg *g = &m->pgs[i];
        json_array_append_new(
            array, json_pack("{s:o, s:I, s:I, s:I, s:b, s:o, s:o, s:o, s:o}", "id",
                             json_sprintf("%u.%x", (unsigned)(g->id >> 32), (unsigned)g->id),
                             "epoch", (json_int_t)g->epoch, "primary", (json_int_t)g->primary,
                             "activated", (json_int_t)g->activated, "active", g->active, "in_sync",
                             ids_array(g->set, g->set_count), "target",
                             ids_array(g->target, g->target_count), "stale", stale_array(g),
                             "holders", ids_array(g->holders, g->holders_count)));
    }
    return array;
}

static json_t *image_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->images_count; i++) {
        const struct map_image *g = &m->images[i];
        json_array_append_new(
            array,
            json_pack("{s:o, s:o, s:s, s:I, s:I, s:I, s:I, s:o, s:I, s:b}", "id", id_text(g->id),
                      "root", id_text(g->root), "name", g->name, "size_bytes", (json_int_t)g->size,
                      "pool", (json_int_t)g->pool, "epoch", (json_int_t)g->epoch, "volume",
                      (json_int_t)g->volume, "pen", id_text(g->pen), "pen_since",
                      (json_int_t)g->pen_since, "many_writers", g->many_writers));
    }
    return array;
}

static json_t *volume_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->volumes_count; i++) {
        const struct map_volume *v = &m->volumes[i];
        json_array_append_new(
            array,
            json_pack("{s:I, s:s, s:i, s:o, s:I, s:I, s:I, s:I}", "id", (json_int_t)v->id, "name",
                      v->name, "kind", (int)v->kind, "image", id_text(v->image), "owner",
                      (json_int_t)v->owner, "bytes_max", (json_int_t)v->bytes_max, "files_max",
                      (json_int_t)v->files_max, "rewrapped_epoch", (json_int_t)v->rewrapped_epoch));
    }
    return array;
}

static json_t *export_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->exports_count; i++) {
        const struct map_export *e = &m->exports[i];
        json_array_append_new(
            array, json_pack("{s:I, s:I, s:o, s:i, s:i, s:b, s:b, s:b, s:b, s:I, s:I, s:s}", "id",
                             (json_int_t)e->id, "volume", (json_int_t)e->volume, "ip",
                             bin_text(e->network.ip), "bits", (int)e->network.bits, "squash",
                             (int)e->squash, "read_only", e->read_only, "any_port", e->any_port,
                             "server_groups", e->server_groups, "has_anon", e->has_anon, "anon_uid",
                             (json_int_t)e->anon_uid, "anon_gid", (json_int_t)e->anon_gid,
                             "holders", e->holders));
    }
    return array;
}

/* Not the secrets: what is dumped gets around. */
static json_t *s3_key_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->s3_keys_count; i++) {
        const struct map_s3_key *k = &m->s3_keys[i];
        json_array_append_new(array, json_pack("{s:I, s:s, s:s, s:b}", "id", (json_int_t)k->id,
                                               "access", k->access, "user", k->user, "is_sealed",
                                               seal_is_text(k->secret)));
    }
    return array;
}

static json_t *setting_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->settings_count; i++) {
        const struct map_setting *t = &m->settings[i];
        const enum meta_record_secrecy secrecy = meta_record_kind_of(t->name)->secrecy;
        const char *value = secrecy == SECRECY_SEALED   ? "(sealed)"
                            : secrecy == SECRECY_SECRET ? "(hidden)"
                                                        : t->value;
        json_array_append_new(array, json_pack("{s:I, s:s, s:s, s:I}", "id", (json_int_t)t->id,
                                               "name", t->name, "value", value, "until_ms",
                                               (json_int_t)t->until_ms));
    }
    return array;
}

static json_t *event_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->events_count; i++) {
        const struct map_event *e = &m->events[i];
        json_array_append_new(array, json_pack("{s:I, s:s, s:s, s:s, s:I, s:I}", "id",
                                               (json_int_t)e->id, "name", e->name, "text", e->text,
                                               "by", e->by, "begun_ms", (json_int_t)e->begun_ms,
                                               "ended_ms", (json_int_t)e->ended_ms));
    }
    return array;
}

static json_t *client_table(const struct map *m)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < m->clients_count; i++) {
        const struct map_client *c = &m->clients[i];
        json_array_append_new(array, json_pack("{s:o, s:I, s:b, s:b}", "id", id_text(c->id), "node",
                                               (json_int_t)c->node, "fenced", c->fenced, "expired",
                                               c->is_expired));
    }
    return array;
}

/* Lists only say how long they are. */
static json_t *column_value(const struct column *c, const uint8_t *row)
{
    switch (c->type) {
    case COLUMN_INTEGER:
        return c->size == 8 ? id_text(column_integer(c, row))
                            : json_integer((json_int_t)column_integer(c, row));
    case COLUMN_BOOL:
        return json_boolean(column_integer(c, row));
    case COLUMN_TEXT:
        return json_string((const char *)row + c->offset);
    case COLUMN_BYTES:
        return hex_text(row + c->offset, c->size);
    case COLUMN_IDS:
    case COLUMN_STALE:
    case COLUMN_CLAIMS:
        return json_integer(row[c->count]);
    }
    never("a column of no type");
}

/* All columns of a table, under their own names. */
static json_t *plain_table(enum meta_table number, const void *rows, uint32_t count, size_t size)
{
    const struct table *t = &meta_tables[number];
    json_t *array = json_array();

    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *row = (const uint8_t *)rows + i * size;
        json_t *object = json_object();
        for (uint32_t k = 0; k < t->count; k++)
            json_object_set_new(object, t->columns[k].name, column_value(&t->columns[k], row));
        json_array_append_new(array, object);
    }
    return array;
}

#define PLAIN_TABLE(number, rows, count) \
    plain_table(META_TABLE_##number, rows, count, sizeof(*(rows)))

static json_t *hide_sealed(json_t *table, const char *column)
{
    for (size_t i = 0; i < json_array_size(table); i++) {
        json_t *value = json_object_get(json_array_get(table, i), column);
        if (json_string_length(value) > 0)
            json_string_set(value, "(sealed)");
    }
    return table;
}

static json_t *attachment_table(const struct map *m)
{
    json_t *table = PLAIN_TABLE(ATTACHMENT, m->attachments, m->attachments_count);

    return hide_sealed(hide_sealed(table, "host_secret"), "controller_secret");
}

static json_t *backup_target_table(const struct map *m)
{
    return hide_sealed(PLAIN_TABLE(BACKUP_TARGET, m->backup_targets, m->backup_targets_count),
                       "sealed");
}

char *meta_dump_json(struct meta *m)
{
    const struct map *map = meta_map(m);
    struct map *none = NULL;

    if (map == NULL) {
        int error = map_build(NULL, (struct slice){NULL, 0}, 0, &none);
        check(error == 0);
        map = none;
    }
    json_t *all = json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "cluster",
                            cluster_table(map), "node", node_table(map), "osd", osd_table(map),
                            "pool", pool_table(map), "pg", pg_table(map), "image", image_table(map),
                            "client", client_table(map), "volume", volume_table(map), "export",
                            export_table(map), "s3_key", s3_key_table(map));
    json_object_set_new(all, "s3_user", PLAIN_TABLE(S3_USER, map->s3_users, map->s3_users_count));
    json_object_set_new(all, "setting", setting_table(map));
    json_object_set_new(all, "event", event_table(map));
    json_object_set_new(all, "layer", PLAIN_TABLE(LAYER, map->layers, map->layers_count));
    json_object_set_new(all, "snapshot",
                        PLAIN_TABLE(SNAPSHOT, map->snapshots, map->snapshots_count));
    json_object_set_new(all, "trash", PLAIN_TABLE(TRASH, map->trash, map->trash_count));
    json_object_set_new(all, "note", PLAIN_TABLE(NOTE, map->notes, map->notes_count));
    json_object_set_new(all, "attachment", attachment_table(map));
    json_object_set_new(all, "rule", PLAIN_TABLE(RULE, map->rules, map->rules_count));
    json_object_set_new(all, "session", PLAIN_TABLE(SESSION, map->sessions, map->sessions_count));
    json_object_set_new(all, "writer", PLAIN_TABLE(WRITER, map->writers, map->writers_count));
    json_object_set_new(all, "backup_target", backup_target_table(map));
    json_object_set_new(all, "backup_job",
                        PLAIN_TABLE(BACKUP_JOB, map->backup_jobs, map->backup_jobs_count));
    json_object_set_new(all, "backup_point",
                        PLAIN_TABLE(BACKUP_POINT, map->backup_points, map->backup_points_count));
    json_object_set_new(all, "backup_trial",
                        PLAIN_TABLE(BACKUP_TRIAL, map->backup_trials, map->backup_trials_count));
    json_object_set_new(all, "backup_origin",
                        PLAIN_TABLE(BACKUP_ORIGIN, map->backup_origins, map->backup_origins_count));
    json_object_set_new(all, "host", PLAIN_TABLE(HOST, map->hosts, map->hosts_count));
    json_object_set_new(
        all, "master_key",
        hide_sealed(PLAIN_TABLE(MASTER_KEY, map->master_keys, map->master_keys_count), "sealed"));
    json_object_set_new(all, "doubt", PLAIN_TABLE(DOUBT, map->doubts, map->doubts_count));
    json_object_set_new(all, "index_loss",
                        PLAIN_TABLE(INDEX_LOSS, map->index_losses, map->index_losses_count));
    json_object_set_new(all, "missed", PLAIN_TABLE(MISSED, map->missed, map->missed_count));
    json_object_set_new(all, "acceptance",
                        PLAIN_TABLE(ACCEPTANCE, map->acceptances, map->acceptances_count));
    check(all != NULL);
    char *text = json_dumps(all, JSON_INDENT(2));
    json_decref(all);
    map_free(none);
    return text;
}
