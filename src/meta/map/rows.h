/*
 * Rows: how state travels from the state machine to maps, and from node to node. A row is the
 * msgpack array [table, key, fields] or [table, key, nil] for one that is gone; a list of rows is
 * rows one after the other, no frame. Tables are numbered by enum meta_table.
 *
 * The fields are the columns after `id`, in order and without internal ones (state/tables.c). The
 * cluster's row is [UUID, default replicas, highest client, highest image, level,
 * highest OSD, highest node]. A client or image whose ID was issued but has no row is
 * fenced or deleted.
 */

#ifndef META_MAP_ROWS_H
#define META_MAP_ROWS_H

#include "meta/map/map_backup_trial.h"
#include "meta/map/map_loss.h"
#include "meta/map/map_rule.h"
#include "meta/map/map_writer.h"
#include "meta/pack.h"
#include "meta/s3_user.h"

enum meta_table {
    META_TABLE_CLUSTER = 1, /* key 0 */
    META_TABLE_NODE,
    META_TABLE_OSD,
    META_TABLE_POOL,
    META_TABLE_PG,
    META_TABLE_IMAGE,
    META_TABLE_CLIENT,
    META_TABLE_VOLUME,
    META_TABLE_EXPORT,
    META_TABLE_S3_KEY,
    META_TABLE_SETTING,
    META_TABLE_EVENT,
    META_TABLE_LAYER,
    META_TABLE_SNAPSHOT,
    META_TABLE_TRASH,
    META_TABLE_NOTE,
    META_TABLE_ATTACHMENT,
    META_TABLE_SESSION,
    META_TABLE_BACKUP_TARGET,
    META_TABLE_BACKUP_JOB,
    META_TABLE_BACKUP_POINT,
    META_TABLE_HOST,
    META_TABLE_BACKUP_TRIAL,
    META_TABLE_BACKUP_ORIGIN,
    META_TABLE_WRITER,
    META_TABLE_S3_USER,
    META_TABLE_MASTER_KEY,
    META_TABLE_RULE,
    META_TABLE_DOUBT,
    META_TABLE_INDEX_LOSS,
    META_TABLE_MISSED,
    META_TABLE_ACCEPTANCE,
    META_TABLE_LAST = META_TABLE_ACCEPTANCE
};

struct meta_row_cluster {
    uint8_t cluster[16];
    uint32_t default_replicas;
    uint64_t client_last, image_last;
    uint32_t level; /* the feature level (meta/state/tables.h) */
    uint32_t osd_last, node_last;
};

struct meta_row {
    enum meta_table table;
    uint64_t key;
    bool present; /* else the row is gone */
    union {
        struct meta_row_cluster cluster;
        struct map_node node;
        struct map_osd osd;
        struct map_pool pool;
        struct map_pg pg;
        struct map_image image;
        struct map_client client;
        struct map_volume volume;
        struct map_export export;
        struct map_s3_key s3_key;
        struct map_s3_user s3_user;
        struct map_setting setting;
        struct map_event event;
        struct map_layer layer;
        struct map_snapshot snapshot;
        struct map_trashed trashed;
        struct map_note note;
        struct map_attachment attachment;
        struct map_rule rule;
        struct map_session session;
        struct map_writer writer;
        struct map_backup_target backup_target;
        struct map_backup_job backup_job;
        struct map_backup_point backup_point;
        struct map_host_key host;
        struct map_backup_trial backup_trial;
        struct map_backup_origin backup_origin;
        struct map_master_key master_key;
        struct map_doubt doubt;
        struct map_index_loss index_loss;
        struct missed_record missed;
        struct map_acceptance acceptance;
    };
};

enum { META_ROW_MAX = 3072 }; /* bytes of an encoded row */

/* For a program that knows this level, and the table. */
void meta_row_put(struct pack *p, const struct meta_row *row, uint32_t level);

/* -EPROTO: not a row. Never accepts what no state machine would write: keys that do not match,
 * counts beyond their limits, names without end. */
int meta_row_get(struct unpack *u, struct meta_row *out);

/* ---- The rows of a map, for any table ---- */

uint32_t map_rows_count(const struct map *m, enum meta_table table);
uint64_t map_row_key(const struct map *m, enum meta_table table, uint32_t place);
/* row->present tells if it is there. */
void map_row_get(const struct map *m, enum meta_table table, uint64_t key, struct meta_row *row);

#endif /* META_MAP_ROWS_H */
