/*
 * Inside the state machine: rows of each table as structs, for the apply functions. Getting
 * returns false when there is no such row; putting replaces the row and writes the change log.
 */

#ifndef META_STATE_STATE_INTERNAL_H
#define META_STATE_STATE_INTERNAL_H

#include <sqlite3.h>

#include "meta/map/map_session.h"
#include "meta/state/state.h"

/* The one row of table `cluster`; here while the state is open. */
struct state_cluster {
    uint8_t uuid[16]; /* all zero: CLUSTER_INIT has not been applied */
    uint32_t default_replicas;
    uint32_t feature_level;
    uint64_t revision, applied_index, entries;
    uint32_t node_last, osd_last, pool_last, volume_last, export_last, s3_key_last;
    uint64_t image_last, client_last, request_last;
    uint64_t change_last, change_floor; /* rows of the change log; deltas reach back to this
                                           revision */
};

struct state_node {
    struct map_node map;
    uint8_t join_id[16];
    uint64_t life; /* random, of the start that `incarnation` counts; 0: not known */
};

struct state_client {
    struct map_client map;
    uint32_t node_incarnation;
    uint8_t join_id[16];
};

/* What choosing a primary needs of each OSD; loaded when a command first asks, dropped at its end.
 */
struct state_candidate {
    uint32_t weight;
    uint32_t primaries; /* PGs it is primary of */
    bool up;
    bool is_awaited; /* meta/recovery_key.h */
};

struct state_candidates {
    struct state_candidate *items; /* at the OSD's id; NULL: not loaded */
    uint32_t count;
};

/* A row of a PG that was read or written lately. */
struct state_pg {
    struct map_pg row; /* id 0: none */
    bool is_newer;     /* than the table's, which has the same primary */
};

/* A row of the change log. */
struct state_change {
    uint64_t revision, key;
    enum meta_table table;
};

struct state_hash_mark {
    uint64_t index, hash;
};

enum { STATE_HASH_MARKS = 8, STATE_QUERIES_MAX = 320, STATE_PGS_KEPT = 1024 };

struct meta_state {
    struct meta_state_env env;
    sqlite3 *db;
    sqlite3_stmt *queries[STATE_QUERIES_MAX];
    struct state_cluster cluster;
    bool cluster_changed; /* a column that maps show */
    bool touched;         /* the command being applied changed a row: it gets a revision */
    bool stopped;         /* fatal() was called: nothing is applied any more */
    struct state_candidates candidates;
    struct state_hash_mark marks[STATE_HASH_MARKS]; /* what this replica held when */
    uint32_t marks_next;
    uint8_t *arena;
    struct state_pg *pgs_kept;          /* STATE_PGS_KEPT places */
    struct state_change *changes;       /* the last META_CHANGES_KEPT, by number */
    uint64_t changes_written;           /* the table has them up to here */
    struct visits *visits;              /* is told of sessions that end; may be NULL */
    const struct meta_command *command; /* that is being applied, if `visits` is to see it */
};

uint32_t state_count(struct meta_state *s, enum meta_table table); /* looks at all of its rows */

bool state_node_get(struct meta_state *s, uint32_t id, struct state_node *out);
bool state_node_by_name(struct meta_state *s, const char *name, struct state_node *out);
/* One that has never started. */
bool state_node_new_by_join(struct meta_state *s, const uint8_t join_id[16],
                            struct state_node *out);
bool state_node_by_join(struct meta_state *s, const uint8_t join_id[16], struct state_node *out);
void state_node_put(struct meta_state *s, const struct state_node *n);
void state_node_delete(struct meta_state *s, uint32_t id);
uint64_t *state_node_ids(struct meta_state *s, uint32_t *count); /* ascending; free() them */

bool state_osd_get(struct meta_state *s, uint32_t id, struct map_osd *out);
bool state_osd_by_uuid(struct meta_state *s, const uint8_t uuid[16], struct map_osd *out);
void state_osd_put(struct meta_state *s, const struct map_osd *o);
void state_osd_delete(struct meta_state *s, uint32_t id);
/* All OSDs by id; free() it. */
struct map_osd *state_osds(struct meta_state *s, uint32_t *count);

bool state_pool_get(struct meta_state *s, uint32_t id, struct map_pool *out);
bool state_pool_by_name(struct meta_state *s, const char *name, struct map_pool *out);
void state_pool_put(struct meta_state *s, const struct map_pool *p);
void state_pool_delete(struct meta_state *s, uint32_t id);
uint32_t state_pgs_promised(struct meta_state *s); /* that all pools have, or are to get */

bool state_pg_get(struct meta_state *s, uint64_t id, struct map_pg *out);
void state_pg_put(struct meta_state *s, const struct map_pg *g);
void state_pg_delete(struct meta_state *s, uint64_t id);
/* Ids, ascending, of the PGs whose primary is `osd` (0: that have none); free() them. */
uint64_t *state_pgs_of_primary(struct meta_state *s, uint32_t osd, uint32_t *count);
uint64_t *state_pgs(struct meta_state *s, uint32_t *count); /* of all, the same way */
struct state_candidate *state_candidates_load(struct meta_state *s, uint32_t *count);

bool state_image_get(struct meta_state *s, uint64_t id, struct map_image *out);
bool state_image_by_name(struct meta_state *s, const char *name, struct map_image *out);
uint32_t state_images_of(struct meta_state *s, uint32_t pool); /* how many; volumes' too */
/* Their ids, ascending; free() them. */
uint64_t *state_images_in(struct meta_state *s, uint32_t pool, uint32_t *count);
uint64_t *state_images_moving(struct meta_state *s, uint32_t *count); /* to another pool */
uint64_t *state_images_like(struct meta_state *s, const char *prefix, uint32_t *count);
/* Who may open one image may open the other instead. */
/* ---- Access rules. Lists are by ID, ascending; free() them. ---- */
struct map_rule *state_rules_of(struct meta_state *s, uint64_t image, uint32_t *count);
uint64_t *state_rules_of_node(struct meta_state *s, uint32_t node, uint32_t *count);
struct map_setting *state_rule_settings(struct meta_state *s, uint32_t *count); /* of all images */
uint32_t state_rules_count(struct meta_state *s, uint64_t image);
bool state_rule_find(struct meta_state *s, uint64_t image, const struct rule_who *who,
                     struct map_rule *out);
uint64_t state_rule_next_id(struct meta_state *s, uint64_t image);
void state_rule_put(struct meta_state *s, const struct map_rule *r);
void state_rule_delete(struct meta_state *s, uint64_t id);
void state_rules_delete(struct meta_state *s, uint64_t image);
/* The same as settings, below META_LEVEL_GRANTS. */
void state_image_move_rules(struct meta_state *s, uint64_t from, uint64_t to);
void state_image_delete_rules(struct meta_state *s, uint64_t id);
void state_image_put(struct meta_state *s, const struct map_image *i);
void state_image_delete(struct meta_state *s, uint64_t id);

bool state_volume_get(struct meta_state *s, uint32_t id, struct map_volume *out);
bool state_volume_by_name(struct meta_state *s, const char *name, struct map_volume *out);
void state_volume_put(struct meta_state *s, const struct map_volume *v);
void state_volume_delete(struct meta_state *s, uint32_t id);
uint64_t *state_volumes_of_buckets(struct meta_state *s, uint32_t *count); /* the oldest first */
bool state_volumes_have_buckets(struct meta_state *s);                     /* one of them does */

bool state_export_get(struct meta_state *s, uint32_t id, struct map_export *out);
bool state_export_find(struct meta_state *s, uint32_t volume, const struct map_network *network,
                       struct map_export *out);
void state_export_put(struct meta_state *s, const struct map_export *e);
void state_export_delete(struct meta_state *s, uint32_t id);
/* Ids, ascending; free() them. */
uint64_t *state_exports_of(struct meta_state *s, uint32_t volume, uint32_t *count);

bool state_s3_key_get(struct meta_state *s, uint32_t id, struct map_s3_key *out);
bool state_s3_key_by_access(struct meta_state *s, const char *access, struct map_s3_key *out);
void state_s3_key_put(struct meta_state *s, const struct map_s3_key *k);
void state_s3_key_delete(struct meta_state *s, uint32_t id);
uint64_t *state_s3_keys_of(struct meta_state *s, const char *user,
                           uint32_t *count); /* free() them */

bool state_s3_user_by_name(struct meta_state *s, const char *name, struct map_s3_user *out);
void state_s3_user_put(struct meta_state *s, const struct map_s3_user *u);

bool state_setting_get(struct meta_state *s, uint32_t id, struct map_setting *out);
/* The IDs of the records with this prefix, which ends in a slash; free() them. */
uint64_t *state_settings_of_kind(struct meta_state *s, const char *prefix, uint32_t *count);
bool state_setting_by_name(struct meta_state *s, const char *name, struct map_setting *out);
uint32_t state_setting_last(struct meta_state *s); /* the highest id */
/* How many names begin so, of those that have not ended. */
uint32_t state_settings_like(struct meta_state *s, const char *prefix, uint64_t time_ms);
void state_setting_put(struct meta_state *s, const struct map_setting *t);
void state_setting_delete(struct meta_state *s, uint32_t id);
/* Ids of those that have ended by then; free() them. */
uint64_t *state_settings_ended(struct meta_state *s, uint64_t time_ms, uint32_t *count);

/* The one of this name that lasts. */
bool state_event_open(struct meta_state *s, const char *name, struct map_event *out);
uint32_t state_event_last(struct meta_state *s);
void state_event_put(struct meta_state *s, const struct map_event *e);
void state_event_delete(struct meta_state *s, uint32_t id);
/* Ids of all but the newest `kept` of those that are everyday, or are not; free() them. */
uint64_t *state_events_old(struct meta_state *s, bool is_everyday, uint32_t kept, uint32_t *count);

bool state_layer_get(struct meta_state *s, uint32_t id, struct map_layer *out);
void state_layer_put(struct meta_state *s, const struct map_layer *l);
void state_layer_delete(struct meta_state *s, uint32_t id);
/* Numbers, ascending, of all layers but the first one; free() them. */
uint64_t *state_layers_of(struct meta_state *s, uint64_t root, uint32_t *count);

/* … of those right above this one. */
uint64_t *state_layers_on(struct meta_state *s, uint64_t root, uint32_t parent, uint32_t *count);

bool state_snapshot_get(struct meta_state *s, uint32_t id, struct map_snapshot *out);
bool state_snapshot_by_name(struct meta_state *s, uint64_t image, const char *name,
                            struct map_snapshot *out);
/* Of a layer that is not a first one. */
bool state_snapshot_by_layer(struct meta_state *s, uint32_t layer, struct map_snapshot *out);
uint32_t state_snapshots_of(struct meta_state *s, uint64_t root, uint32_t layer);
uint32_t state_snapshots_of_image(struct meta_state *s, uint64_t image); /* but internal ones */
/* Their numbers, ascending; free() them. */
uint64_t *state_snapshots_list(struct meta_state *s, uint64_t image, uint32_t *count);
uint64_t *state_snapshots_list_all(struct meta_state *s, uint64_t image, uint32_t *count);
uint64_t *state_snapshots_like(struct meta_state *s, const char *prefix, uint32_t *count);
void state_snapshot_put(struct meta_state *s, const struct map_snapshot *t);
void state_snapshot_delete(struct meta_state *s, uint32_t id);
/* False: nothing is said of this image, and *out is all zero but for its number. */
bool state_note_get(struct meta_state *s, uint64_t image, struct map_note *out);
void state_note_put(struct meta_state *s, const struct map_note *n);
uint64_t *state_notes_of_holder(struct meta_state *s, const char *holder, uint32_t *count);
/* Returns how many the image has. `out` is NULL, or has space for META_IMAGE_HOSTS_MAX. */
uint32_t state_attachments_of(struct meta_state *s, uint64_t image, struct map_attachment *out);
bool state_attachment_get(struct meta_state *s, uint64_t id, struct map_attachment *out);
uint64_t *state_attachments_served_by(struct meta_state *s, uint64_t client, uint32_t *count);
void state_attachment_put(struct meta_state *s, const struct map_attachment *a);
void state_attachment_delete(struct meta_state *s, uint64_t id);
/* By the number of the image. */
bool state_trashed_get(struct meta_state *s, uint64_t image, struct map_trashed *out);
uint64_t *state_trashed_oldest(struct meta_state *s, uint32_t *count); /* first; free() them */
void state_trashed_put(struct meta_state *s, const struct map_trashed *t);
void state_trashed_delete(struct meta_state *s, uint64_t image);
/* Ids, ascending, of images that this attempt is about; free() them. */
uint64_t *state_images_pending(struct meta_state *s, uint64_t attempt, uint32_t *count);

bool state_client_get(struct meta_state *s, uint64_t id, struct state_client *out);
bool state_client_by_join(struct meta_state *s, const uint8_t join_id[16],
                          struct state_client *out);
void state_client_put(struct meta_state *s, const struct state_client *c);
void state_client_delete(struct meta_state *s, uint64_t id);
/* The oldest client that belongs to no node; 0: there is none. */
uint64_t state_client_oldest_tool(struct meta_state *s);
/* Ids, ascending, of clients of a node registered under an incarnation below this; free() them. */
uint64_t *state_clients_before(struct meta_state *s, uint32_t node, uint32_t incarnation,
                               uint32_t *count);

/* A session's record goes by itself with its image, its attachment or its client (session_is_kept()). */
bool state_session_find(struct meta_state *s, uint64_t client, uint64_t serial,
                        struct map_session *out);
/* Those of this mode or a higher one; free() them. */
struct map_session *state_sessions_of(struct meta_state *s, uint64_t image, enum session_mode mode,
                                      uint32_t *count);
uint64_t state_session_next_id(struct meta_state *s, uint64_t image);
void state_session_put(struct meta_state *s, const struct map_session *t);
void state_session_delete(struct meta_state *s, uint64_t id);
/* The image's users have been cut off. Those that are alive record themselves again. */
void state_sessions_clear(struct meta_state *s, uint64_t image);
void state_sessions_clear_clean(struct meta_state *s); /* of all images, unless they are dirty */
enum session_standing state_session_standing(struct meta_state *s, const struct map_session *t);

/* By ID, ascending; free() them. */
struct map_writer *state_writers_of(struct meta_state *s, uint64_t image, uint32_t *count);
struct map_writer *state_writers_named(struct meta_state *s, const char *name, uint32_t *count);
struct map_writer *state_writers_of_host(struct meta_state *s, uint32_t host, uint32_t *count);
/* The IDs of the rows of deleted images, except the newest META_ORPHAN_WRITERS_MAX; free() them. */
uint64_t *state_surplus_orphan_writers(struct meta_state *s, uint32_t *count);
void state_writer_put(struct meta_state *s, const struct map_writer *w);
void state_writer_delete(struct meta_state *s, uint64_t id);

bool state_backup_target_get(struct meta_state *s, uint32_t id, struct map_backup_target *out);
bool state_backup_job_get(struct meta_state *s, uint32_t id, struct map_backup_job *out);
bool state_backup_point_get(struct meta_state *s, uint64_t id, struct map_backup_point *out);
bool state_backup_trial_get(struct meta_state *s, uint64_t id, struct map_backup_trial *out);
bool state_backup_origin_get(struct meta_state *s, uint64_t id, struct map_backup_origin *out);
/* For any of these tables. The ids ascend; free() them. */
uint64_t *state_backup_ids(struct meta_state *s, enum meta_table table, uint32_t *count);
void state_backup_put(struct meta_state *s, enum meta_table table, const void *row);
void state_backup_delete(struct meta_state *s, enum meta_table table, uint64_t id);

bool state_master_key_get(struct meta_state *s, uint64_t id, struct map_master_key *out);
uint64_t *state_master_keys(struct meta_state *s, uint32_t *count);
void state_master_key_put(struct meta_state *s, const struct map_master_key *k);

bool state_host_get(struct meta_state *s, uint32_t id, struct map_host_key *out);
bool state_host_by_key(struct meta_state *s, const uint8_t *key, struct map_host_key *out);
bool state_host_by_name(struct meta_state *s, const char *name, struct map_host_key *out);
void state_host_put(struct meta_state *s, const struct map_host_key *h);
void state_host_delete(struct meta_state *s, uint32_t id);
uint32_t state_nodes_without_key(struct meta_state *s);
/* Ids, ascending; free() them. */
uint64_t *state_attachments_of_host(struct meta_state *s, uint32_t host, uint32_t *count);
uint64_t *state_session_clients_of_host(struct meta_state *s, uint32_t host, uint32_t *count);
uint64_t *state_sessions_of_host(struct meta_state *s, uint32_t host, uint32_t *count);
/* Of a client host. Those without a session come first. */
uint64_t *state_clients_of_host(struct meta_state *s, uint32_t host, uint32_t *count);

bool state_request_get(struct meta_state *s, const uint8_t id[16], struct meta_result *out);
void state_request_put(struct meta_state *s, const uint8_t id[16], const struct meta_result *r);

/* Of a table that holds just what maps show, and needs no checks. */
void state_row_put(struct meta_state *s, enum meta_table table, const void *row);
void state_row_delete(struct meta_state *s, enum meta_table table, uint64_t key);
/* Ascending, with `first` and `last`; free() them. */
uint64_t *state_keys_between(struct meta_state *s, enum meta_table table, uint64_t first,
                             uint64_t last, uint32_t *count);

/* Reads one row for the change log's readers; row->present tells if it is there. */
void state_row_read(struct meta_state *s, enum meta_table table, uint64_t key,
                    struct meta_row *row);

/* ---- state_schema.c: the tables of the state's feature level ---- */

int state_schema_create(struct meta_state *s);
void state_schema_raise(struct meta_state *s, uint32_t level);
/* -ENOTSUP: a later program made it. -EINVAL: it is none of ours. */
int state_schema_check(struct meta_state *s, uint32_t level_max);

void state_queries_close(struct meta_state *s);
void state_begin(struct meta_state *s);
void state_commit(struct meta_state *s);
void state_cluster_read(struct meta_state *s);
void state_change_put(struct meta_state *s, enum meta_table table, uint64_t key);
void state_cluster_changed(struct meta_state *s); /* into the change log, with this command */
void state_read_changes(struct meta_state *s);
uint64_t state_hash_tables(struct meta_state *s);

/* What is kept beside the tables goes into them, before anybody reads them as they are: all but the
 * change log, or that. */
void state_write_rows(struct meta_state *s);
void state_write_changes(struct meta_state *s);

/* Every key of every table, or the keys touched after `since`, in the order (table, key). */
typedef void state_visit(struct meta_state *s, enum meta_table table, uint64_t key, void *arg);
void state_keys_all(struct meta_state *s, state_visit *each, void *arg);
void state_keys_since(struct meta_state *s, uint64_t since, state_visit *each, void *arg);

/* ---- Apply functions, one for each kind (apply_*.c) ---- */

#define APPLY_PROTOTYPE(kind, name, level) \
    void apply_##name(struct meta_state *s, const struct meta_command *c, struct meta_result *r);
META_COMMANDS(APPLY_PROTOTYPE)

/* apply_stop.c: a node has a new incarnation; a PG change would drop a member while the cluster stops. */
void apply_stop_on_restart(struct meta_state *s, uint32_t node);
bool apply_stop_forbids(struct meta_state *s, const struct map_pg *g,
                        const struct meta_pg_change *c);
/* So many more for images, layers and snapshots: they have 32 bits. */
bool apply_has_numbers(struct meta_state *s, uint64_t count, struct meta_result *r);

/* apply_shard.c */
struct apply_shards {
    uint32_t count;
    struct map_image images[MAP_BUCKET_VOLUMES_MAX];
};
/* None, unless `i` is the catalog's image. False, with the reason: it is a shard's. */
bool apply_shards_of(struct meta_state *s, const struct map_image *i, struct apply_shards *out,
                     struct meta_result *r);
bool apply_shards_may_go(struct meta_state *s, const struct map_image *i, struct apply_shards *out,
                         struct meta_result *r);
void apply_shards_drop(struct meta_state *s, const struct apply_shards *shards);
/* Before and after a volume of buckets is created. */
bool apply_shard_may_begin(struct meta_state *s, const char *name, bool is_clone,
                           struct meta_result *r);
void apply_shard_begin(struct meta_state *s, struct map_image *i);

/* False, with the reason: S3 objects in it are under compliance retention (meta/s3.h). */
bool apply_volume_may_lose_data(struct meta_state *s, uint32_t volume, struct meta_result *r);

/* apply_s3_user.c. The user that a new key would belong to. The caller stores it. False: refused. */
bool apply_s3_user_for_key(struct meta_state *s, const char *name, uint64_t made_ms,
                           struct map_s3_user *out, struct meta_result *r);
void apply_s3_users_begin(struct meta_state *s); /* from the keys, when their level is reached */

/* apply_pool_scope.c. Each check ends a scope whose pool does not exist. */
void apply_scope_check_user(struct meta_state *s, uint32_t setting); /* which may be any record */
void apply_scope_check_host(struct meta_state *s, uint32_t host);
void apply_scopes_check(struct meta_state *s);
void apply_scopes_end(struct meta_state *s, const char *deleted_pool); /* and its join tokens */

/* Without a look at how many there are; its id. */
uint32_t apply_setting_put(struct meta_state *s, const struct meta_setting_set *a,
                           uint64_t time_ms);
/* False: r says that it may still have data behind its end. */
bool apply_image_has_no_tail(struct meta_state *s, const struct map_image *i,
                             struct meta_result *r);
/* Whoever writes connects again, as if the pen had been taken (apply_image.c). */
bool apply_image_begin_anew(struct map_image *i, struct meta_result *r);
void apply_claims_end(struct meta_state *s, struct map_note *n);

/* The locks of a node's host follow it to its new address. */
void apply_locks_follow(struct meta_state *s, const struct map_node *old,
                        const struct map_node *now);

/* apply_session.c. False: a session is in the way, and `r` says which. */
bool apply_sessions_allow(struct meta_state *s, const struct map_image *i,
                          enum session_threat threat, struct meta_result *r);
bool apply_has_session(struct meta_state *s, uint64_t image, uint64_t client);
/* The client has expired, and has no write-back data of the image. */
bool apply_claim_has_lapsed(struct meta_state *s, uint64_t image, uint64_t client);
/* An image is taken from this client. True: it had expired, and the caller has to end the epoch. */
bool apply_client_replace(struct meta_state *s, uint64_t client);

/* apply_host.c. Removes a host's key, fences its clients and detaches its images. */
void apply_host_revoke(struct meta_state *s, uint32_t host);
/* apply_attachment.c */
void apply_attachments_drop_host(struct meta_state *s, uint32_t host);

/* apply_scope.c. False: the host that the command is from may not submit it. */
bool apply_scope_allows(struct meta_state *s, const struct meta_command *c, struct meta_result *r);

/* apply_attachment.c */
/* Records that `number` takes the pen in the image's epoch. False: it may not. */
bool apply_attachment_take_pen(struct meta_state *s, struct map_image *i, uint32_t number,
                               uint64_t path, struct meta_result *r);
/* For an image that is deleted: the caller ends its epoch. */
void apply_attachments_drop(struct meta_state *s, uint64_t image);
void apply_attachments_drop_nvme(struct meta_state *s, uint64_t image); /* fenced or rolled back */
void apply_attachments_drop_snapshot(struct meta_state *s, const struct map_snapshot *t);
void apply_attachments_move(struct meta_state *s, uint64_t from, uint64_t to);

/* What META_IMAGE_PEN does to the image's row and its attachments. */
void apply_image_grant_pen(struct meta_state *s, const struct meta_image_pen *a,
                           struct meta_result *r);
void apply_writers_lock_out(struct meta_state *s, uint64_t image, enum writer_loss loss,
                            uint64_t time_ms);
/* Before the image loses its name and its sessions: connected NBD hosts get no other of that name. */
void apply_writers_keep_name(struct meta_state *s, const struct map_image *i, uint64_t time_ms);
/* Lets a host open the image again, also by name. NULL: all hosts. */
void apply_writers_admit(struct meta_state *s, const struct map_image *i,
                         const struct writer_key *key);
void apply_writers_share(struct meta_state *s, uint64_t image);      /* it has many writers now */
void apply_writers_of_deleted(struct meta_state *s, uint64_t image); /* its row is gone */
void apply_writers_of_detached(struct meta_state *s, uint64_t attachment);
void apply_writers_of_removed(struct meta_state *s, uint32_t host);
void apply_writers_move(struct meta_state *s, uint64_t from, uint64_t to);
void apply_writer_stop_if_locked_out(struct meta_state *s, const struct map_session *t);

/* Deletes an image with its snapshots, and the copy that a conversion has begun. */
void apply_image_drop(struct meta_state *s, uint64_t id);
/* The same for an image that hosts may have open. */
void apply_image_erase(struct meta_state *s, const struct map_image *i, uint64_t time_ms);
/* Of an image that the conversion will not come back to. The caller stores it. */
void apply_convert_thaw(struct meta_state *s, struct map_image *i);
/* Of some PG of the pool. If images move there, their copies are no good, and are made anew. */
void apply_convert_data_is_lost(struct meta_state *s, uint32_t pool);
/* Deletes the image's copy and the snapshots taken for it, thaws the image, and stores both rows. */
void apply_convert_discard(struct meta_state *s, struct map_image *i, struct map_note *n);
/* Cancels the image's move, if it has one. That updates and stores `i`. */
void apply_move_end(struct meta_state *s, struct map_image *i);
void apply_move_data_is_lost(struct meta_state *s, uint32_t pool);
/* Refuses while an image moves into or out of the pool. */
bool apply_moves_spare_pool(struct meta_state *s, uint32_t pool, struct meta_result *r);
/* The snapshots that the image's move has taken for itself. They do not prevent a deletion. */
uint32_t apply_move_count_snapshots(struct meta_state *s, uint64_t image);
/* True, too, if the image has no move. */
bool apply_move_may_switch(struct meta_state *s, const struct map_note *note,
                           struct meta_result *r);

/* A new epoch of `g` under this primary, who has to activate it (0: nobody). S stays (apply_pg.c). */
void apply_pg_give(struct meta_state *s, struct map_pg *g, uint32_t primary);
/* `p` is to get so many PGs (0: as it is); false: that is not possible (apply_split.c). */
bool apply_pg_count(struct meta_state *s, struct map_pool *p, uint32_t pg_count,
                    struct meta_result *r);
/* What was written before a PG was split may be in those that were split off: `doubt` is for them
 * too (apply_split.c). */
void apply_doubts_of_split(struct meta_state *s, const struct meta_pg_change *c,
                           bool (*doubt)(struct meta_state *s, struct map_pg *g,
                                         const struct meta_pg_change *c));

/* Creates an empty image with the name, pool, size and policy for writers of `a` (apply_image.c). */
void apply_image_add(struct meta_state *s, const struct meta_image_provision *a,
                     struct meta_result *r);
/* Gives `i` a number, epoch 1 and that pool (0: the default one), and puts it (apply_image.c). */
bool apply_image_make(struct meta_state *s, uint32_t pool, struct map_image *i,
                      struct meta_result *r);

/* The same for one that begins with a snapshot: apply_layer.c. */
bool apply_image_make_on(struct meta_state *s, const struct map_snapshot *t, struct map_image *i,
                         struct meta_result *r);
/* `from`: the volume that the snapshot is of, whose limit the clone gets if `bytes_max` is 0. */
void apply_volume_clone(struct meta_state *s, const char *name, uint64_t bytes_max,
                        const struct map_snapshot *t, uint32_t from, struct meta_result *r);
/* The block device that clients find under this name: no volume's image, and not in the trash.
 * False: r says that there is none (apply_image.c). */
bool apply_image_named(struct meta_state *s, const char *name, struct map_image *i,
                       struct meta_result *r);
/* The same, or a volume's data: MAP_VOLUME_PREFIX (apply_layer.c). */
bool apply_image_subject(struct meta_state *s, const char *name, struct map_image *i);
/* False: `i` is protected, or is not the `image` (0: any) that the sender knew by this name. */
bool apply_image_may_go(const char *name, uint64_t image, const struct map_image *i,
                        struct meta_result *r);
/* No other image has it, or is about to get it. `image`: that would get it, or 0. */
bool apply_image_may_be_named(struct meta_state *s, const char *name, uint64_t image,
                              struct meta_result *r);
/* Its clients are cut off: what they have under way is over once the epoch is fenced (R11). */
bool apply_image_next_epoch(struct map_image *i, struct meta_result *r);

/* Read snapshots (apply_read_snapshot.c). */
bool apply_read_snapshot_has_reader(struct meta_state *s, const char *name); /* a live one */
void apply_read_snapshots_drop(struct meta_state *s, uint64_t client);
/* For a new snapshot of this name. Read snapshots do not count against any others. */
bool apply_snapshots_are_at_limit(struct meta_state *s, const char *name);

/* Backups (apply_backup.c). */
bool apply_backup_turn(struct meta_state *s, uint32_t job, uint32_t turn,
                       struct map_backup_job *out, struct meta_result *r);
bool apply_backup_names_snapshot(struct meta_state *s, const char *name); /* a current run does */
void apply_backup_forget_trials(struct meta_state *s, uint32_t target);   /* apply_backup_trial.c */
void apply_snapshots_drop_internal(struct meta_state *s, uint64_t image); /* apply_layer.c */
/* It is deleted, or becomes a hidden parent if clones need it or its snapshots are to be kept. */
void apply_image_discard(struct meta_state *s, struct map_image *i, bool keeps_snapshots,
                         uint64_t time_ms);

/* The copies of restores and standbys (apply_restore.c). False: refused. */
bool apply_restore_may_drop_copies(struct meta_state *s, uint32_t job, struct meta_result *r);
void apply_restore_drop_copies(struct meta_state *s, const struct meta_command *c, uint32_t job);
bool apply_restore_spares_pool(struct meta_state *s, uint32_t pool, struct meta_result *r);
void apply_restore_data_is_lost(struct meta_state *s, uint32_t pool);
void apply_restore_end(struct meta_state *s, uint32_t job); /* before its copies are dropped */

/* apply_revocation.c. Call them before an image's rules, or an export, are changed or removed. */
void apply_revocation_note(struct meta_state *s, uint64_t image);
void apply_revocation_note_export(struct meta_state *s, const struct map_export *e,
                                  bool is_removed);

/* Lost data (apply_loss.c). */
void apply_loss_in_pool(struct meta_state *s, uint32_t pool);
void apply_loss_by_expulsion(struct meta_state *s, const struct map_pg *g, uint32_t expelled);
/* A member has stand-ins for objects whose loss is not accepted (meta/missed.h). */
bool apply_has_missed_objects(struct meta_state *s, const struct map_pg *g);
void apply_loss_report(struct meta_state *s, const char *name);    /* this setting has been set */
void apply_copy_data_is_lost(struct meta_state *s, uint32_t pool); /* apply_copy.c */

/* Copies that are being made (apply_copy.c). False: refused. `image`: that would get the name, or 0. */
bool apply_copy_spares(struct meta_state *s, const struct map_image *i, struct meta_result *r);
bool apply_copy_spares_name(struct meta_state *s, const char *name, uint64_t image,
                            struct meta_result *r);
bool apply_copy_allows_setting(struct meta_state *s, const struct meta_command *c,
                               struct meta_result *r);
bool apply_copy_allows_change(struct meta_state *s, const struct map_image *i,
                              const struct meta_image_change *a, struct meta_result *r);
bool apply_copy_allows_update(struct meta_state *s, const struct map_image *i,
                              const struct meta_image_update *u, struct meta_result *r);
bool apply_copy_allows_snapshot(struct meta_state *s, const struct map_image *i, const char *name,
                                struct meta_result *r);

/* Does nothing that stays need what the image has? Then it may be deleted; and what is left of its
 * snapshots and layers after that (apply_layer.c). */
enum apply_layers_go {
    LAYERS_TO_TRASH,   /* its snapshots go with it, and come back with it */
    LAYERS_FROM_TRASH, /* … and are deleted with it */
    LAYERS_FOR_GOOD,   /* somebody has to delete them first */
};
bool apply_layers_may_go(struct meta_state *s, const struct map_image *i,
                         enum apply_layers_go where, struct meta_result *r);
void apply_layers_of_deleted(struct meta_state *s, const struct map_image *i);

/* Hidden parents (apply_hidden.c). The last two do nothing to other images. */
bool apply_is_hidden(struct meta_state *s, uint64_t image);
void apply_hidden_move_head(struct meta_state *s, uint64_t image); /* it has lost a snapshot */
void apply_hidden_collect(struct meta_state *s, uint64_t image); /* it goes, if nothing needs it */
/* The image gives up its name and its clients. The caller has begun its next epoch. */
void apply_trash_put(struct meta_state *s, struct map_image *i, const struct map_trashed *t);
/* Call it before SETTING_TRASH_KEEP changes. */
void apply_trash_keep_promises(struct meta_state *s);

/* apply_consent.c. False: `r` describes a loss that the command does not accept, with its code as `id`. */
bool apply_has_consent(struct meta_state *s, const struct meta_command *c, struct meta_result *r);
/* What it needs from other files: map_config() of the state, and whether a record is that setting. */
uint64_t apply_config(struct meta_state *s, enum setting_id id);
bool apply_sets_config(const char *setting, enum setting_id id);
bool apply_backup_target(struct meta_state *s, const char *name, struct map_backup_target *out);
bool apply_backup_schedule(struct meta_state *s, uint32_t target, struct map_backup_job *out);

/* apply_layer.c. The image's scheduled snapshots become manual ones, which no schedule deletes. */
void apply_snapshots_unschedule(struct meta_state *s, uint64_t image);
void apply_volume_drop(struct meta_state *s,
                       uint32_t volume); /* with its exports, but not its image */
void apply_convert_drop_snapshots(struct meta_state *s,
                                  uint64_t image); /* that a conversion took */

/* A snapshot and its image, which must have this name unless that is NULL or empty. */
bool apply_snapshot_find(struct meta_state *s, uint64_t snapshot, const char *image_name,
                         struct map_snapshot *t, struct map_image *i, struct meta_result *r);
/* A volume with this limit, if `from` is one. t->id is 0 for a live clone. */
void apply_clone_make(struct meta_state *s, const char *name, uint64_t bytes_max,
                      const struct map_snapshot *t, const struct map_image *from,
                      struct meta_result *r);
/* The image gets an empty head on that layer, and is stored. The caller knows that a number is left. */
void apply_head_replace(struct meta_state *s, struct map_image *i, uint32_t parent);

/* A snapshot begins there, or an image writes to it: it has a reason of its own to be there. */
bool apply_layer_is_named(struct meta_state *s, uint64_t root, uint32_t number);
/* This layer has changed: it goes, or becomes one with another, if nothing needs it any more. */
void apply_layers_tidy(struct meta_state *s, uint64_t root, uint32_t number);
/* The image goes: it needs no layer to itself any more (apply_flatten.c). */
void apply_flatten_end(struct meta_state *s, const struct map_image *i);
/* As people know the image; `v` is for a volume's. */
const char *apply_image_title(struct meta_state *s, const struct map_image *i,
                              struct map_volume *v);

/* The OSD is gone as a primary: its PGs get another (apply_pg.c). */
void apply_primary_lost(struct meta_state *s, uint32_t osd);
/* The OSD came up: PGs it led get a new epoch (R4), PGs without a primary that it may lead get one.
 */
void apply_primary_found(struct meta_state *s, uint32_t osd);

/*
 * Nothing in the PG names the OSD any more, which is down or has no data of it. If it was the last
 * one of S, `heir` is S alone, with what it has (apply_pg.c).
 */
void apply_pg_forget(struct meta_state *s, struct map_pg *g, uint32_t osd, uint32_t heir);

/* The two halves of META_POOL_DEFINE (apply_pool.c). */
void apply_pool_add(struct meta_state *s, const struct meta_pool_define *c, struct meta_result *r);
void apply_pool_change(struct meta_state *s, const struct meta_pool_define *c,
                       struct meta_result *r);
/* A new cluster's disks may have made the default pool before its level rose. It gets teams (apply_pool.c). */
void apply_first_pool_is_new(struct meta_state *s);
/* A node has a new name: the pools that it leads keep it as their lead, unless the old name is
 * also a location (apply_pool.c). */
void apply_pools_follow_rename(struct meta_state *s, const char *was, const char *name);

/* It has no images, and goes with its PGs (apply_pool.c). */
void apply_pool_drop(struct meta_state *s, const struct map_pool *p);
/* Of the head as it is. The caller puts `i` (apply_layer.c). */
bool apply_snapshot_take(struct meta_state *s, const char *name, uint64_t made_ms,
                         bool is_scheduled, struct map_image *i, struct meta_result *r);

/* Makes the pool `default`, unless there was a pool or too few hosts have an OSD that is up
 * (apply_pool.c). */
void apply_default_pool(struct meta_state *s);

#endif /* META_STATE_STATE_INTERNAL_H */
