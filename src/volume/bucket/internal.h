/*
 * Inside of bucket.h: rows of the database, and one request on its way through.
 *
 * Functions return 0, a refusal (-errno, < 0) or what SQLite said (> 0). A row that must be there
 * and is not is SQLITE_CORRUPT. A refusal comes before the first change: look, decide, write.
 */

#ifndef VOLUME_BUCKET_INTERNAL_H
#define VOLUME_BUCKET_INTERNAL_H

#include "meta/map/map.h"
#include "volume/bucket/bucket.h"
#include "volume/bucket/document.h"
#include "volume/bucket/names.h"
#include "volume/query.h"

/* ---- rows.c: the tables ---- */

enum bucket_query {
    BUCKET_TOTAL_GET,
    BUCKET_TOTAL_SET,
    BUCKET_ROW_GET,
    BUCKET_ROW_ADD,
    BUCKET_ROW_COUNT,
    BUCKET_ROW_SUM,
    BUCKET_ROW_DROP,
    BUCKET_ROW_CHANGE,
    BUCKET_ROW_LIST,
    BUCKET_OBJECT_GET,
    BUCKET_OBJECT_SET,
    BUCKET_OBJECT_DROP,
    BUCKET_OBJECT_LIST,
    BUCKET_UPLOAD_GET,
    BUCKET_UPLOAD_ADD,
    BUCKET_UPLOAD_DROP,
    BUCKET_UPLOAD_LIST,
    BUCKET_UPLOAD_ANY,
    BUCKET_PART_SET,
    BUCKET_PART_LIST,
    BUCKET_PART_DROP,
    BUCKET_BODY_ADD,
    BUCKET_BODY_GET,
    BUCKET_BODY_SET,
    BUCKET_BODY_DROP,
    BUCKET_SEGMENT_ADD,
    BUCKET_SEGMENT_LIST,
    BUCKET_SEGMENT_FIRST,
    BUCKET_SEGMENT_COUNT,
    BUCKET_SEGMENT_DROP,
    BUCKET_BEGUN_ADD,
    BUCKET_BEGUN_GET,
    BUCKET_BEGUN_FIRST,
    BUCKET_BEGUN_DROP,
    BUCKET_CONTENT_ADD,
    BUCKET_CONTENT_GET,
    BUCKET_CONTENT_SET,
    BUCKET_CONTENT_DROP,
    BUCKET_GARBAGE_ADD,
    BUCKET_GARBAGE_GET,
    BUCKET_GARBAGE_SIZE,
    BUCKET_GARBAGE_DROP,
    BUCKET_LOOSE_ADD,
    BUCKET_LOOSE_GET,
    BUCKET_LOOSE_DROP,
    BUCKET_SETTING_READ,
    BUCKET_SETTING_WRITE,
    BUCKET_SETTING_DROP,
    BUCKET_GONE_GET,
    BUCKET_GONE_SET,
    BUCKET_SETTING_ALL,
    BUCKET_BEGUN_RENEW,
    BUCKET_INLINE_ADD,
    BUCKET_INLINE_GET,
    BUCKET_INLINE_DROP,
    BUCKET_BOUNDARY_ADD,
    BUCKET_BOUNDARY_LIST,
    BUCKET_BOUNDARY_DROP,
    BUCKET_VERSION_FROM,
    BUCKET_VERSION_NULL,
    BUCKET_VERSION_SET,
    BUCKET_VERSION_DROP,
    BUCKET_VERSION_ANY,
    BUCKET_VERSION_LIST,
    BUCKET_VERSION_NEWER,
    BUCKET_PURGE_LIST,
    BUCKET_FORWARD_GET,
    BUCKET_FORWARD_SET,
    BUCKET_UNFINISHED_GET,
    BUCKET_UNFINISHED_START,
    BUCKET_UNFINISHED_ADD,
    BUCKET_UNFINISHED_END_UPLOAD,
    BUCKET_UNFINISHED_DROP,
    BUCKET_SWEEP_DUE,
    BUCKET_SWEEP_SET,
    BUCKET_SWEEP_DROP,
    BUCKET_SWEEP_LIST,
    BUCKET_SWEEP_OBJECT,
    BUCKET_SWEEP_VERSION,
    BUCKET_SWEEP_UPLOAD,
    BUCKET_QUERY_COUNT
};

enum { BUCKET_GONE_SLOTS = 1 << 15 };
struct bucket_gone {
    uint64_t ticket;      /* of the last change that left nothing */
    uint64_t bucket, key; /* which key it was, if bucket is not 0 */
};

/* A parsed policy or lifecycle. It is recognised by its text, so it is never stale. */
struct bucket_parsed {
    uint64_t bucket, used; /* buckets.parsed_uses at its last use */
    void *text;
    size_t len;
    json_t *policy;
    struct lifecycle *lifecycle;
};

enum {
    BUCKET_PARSED_SLOTS = 61,
    BUCKET_ROWS_SIZE = 512 << 10, /* two buckets' settings and a handful of versions */
    BUCKET_ATTRS_HEADER = 18,
    BUCKET_ATTRS_MAX = BUCKET_ATTRS_HEADER + BUCKET_TAGS_MAX + BUCKET_ACL_MAX + BUCKET_CIPHER_MAX,
};

struct buckets {
    sqlite3 *db;
    uint32_t level; /* what may be stored (schema.h) */
    sqlite3_stmt *queries[BUCKET_QUERY_COUNT];
    struct pins *pins;              /* or NULL */
    const struct bucket_keys *keys; /* or NULL */
    uint64_t left;                  /* bytes, on the disks */
    bool is_full;
    /* Of BUCKET_NUMBERS, by the owner's epoch: a rollback takes the counter back, and clients keep ids of uploads. */
    uint64_t number_min;
    struct bucket_gone gone[BUCKET_GONE_SLOTS]; /* order.c */
    struct {
        uint64_t next, end;
        int64_t since_ns;
    } lease;                  /* content.c */
    int64_t agreed_ms, day_s; /* buckets_set_time() */
    int64_t compliance_max_ms;
    int64_t sweep_second; /* expire.c: in which … */
    uint32_t sweep_rows;  /* … so many rows were examined */
    bool sweep_is_paused;
    struct {
        uint64_t revision; /* of the map */
        uint32_t count, ids[MAP_BUCKET_VOLUMES_MAX], first_ids[MAP_BUCKET_VOLUMES_MAX];
        uint64_t stamp; /* quarantine.c; 0: none */
    } restored;         /* buckets_set_map() */
    struct {
        uint64_t bucket; /* that had the last step */
        /* No pass that waits has ended before this. 0: unknown; INT64_MAX: there is no purge. */
        int64_t ended_ms;
    } purge;
    struct bucket_names names;
    uint64_t parsed_uses;
    struct bucket_parsed policies[BUCKET_PARSED_SLOTS], lifecycles[BUCKET_PARSED_SLOTS];
    struct bucket_parsed key_policies[BUCKET_PARSED_SLOTS]; /* `bucket` is a hash of the text */
    uint8_t rows[BUCKET_ROWS_SIZE];                         /* what the current call has read */
};

/* A query with its first parameters bound; the others are the caller's. */
sqlite3_stmt *bucket_query(struct buckets *b, enum bucket_query query, int count,
                           const int64_t *values);
int bucket_run(struct buckets *b, enum bucket_query query, uint64_t number); /* … without a row */
/* Numbers are never used again. Contents have their own: gateways write their bytes as files. */
enum bucket_counter { BUCKET_NUMBERS, BUCKET_CONTENTS };
int bucket_take(struct buckets *b, enum bucket_counter counter, uint64_t *number); /* -ENOSPC */
int bucket_number_last(struct buckets *b, uint64_t *number); /* of BUCKET_NUMBERS */

/* References more or less to a body or content. */
enum bucket_counted { BUCKET_BODY, BUCKET_CONTENT };
struct bucket_use {
    int64_t refs; /* that it has now */
    uint64_t len; /* of a content */
};
int bucket_use(struct buckets *b, enum bucket_counted what, uint64_t number, int change,
               struct bucket_use *out);
/* SQLITE_CORRUPT: the column is longer than it may be. */
int bucket_column(sqlite3_stmt *st, int i, size_t max, struct slice *out);

/* ---- content.c: bytes that gateways write ---- */

/* Do bytes or contents make up the size, and may they be used? */
int bucket_content_check(struct buckets *b, const struct bucket_request *req);
/* It was begun, and gets its first segment. */
int bucket_content_add(struct buckets *b, const struct bucket_content *content);
int bucket_content_release(struct buckets *b, uint64_t number, int64_t stamp_ns);
/* It was begun, and is garbage. */
int bucket_content_forget(struct buckets *b, uint64_t number, int64_t stamp_ns);

/* ---- body.c: the bytes of an object or a part ---- */

struct bucket_call;
int bucket_body_begin(struct buckets *b, uint64_t number);
/* A body of what was checked. */
int bucket_body_put(struct buckets *b, uint64_t number, const struct bucket_request *req);
/* Adds these bytes of the body `from`, at *at, which moves on. */
int bucket_body_append(struct buckets *b, uint64_t number, uint64_t *at, uint64_t from,
                       uint64_t offset, uint64_t len);
int bucket_body_share(struct buckets *b, uint64_t number);
int bucket_body_release(struct buckets *b, uint64_t number);
/* The only segment of a small body, if that can be found without `segment` (B14); else its len is 0. */
int bucket_body_find_whole(struct bucket_call *c, uint64_t number, uint64_t size,
                           struct bucket_segment *out);
int bucket_segment_read(sqlite3_stmt *st, struct bucket_segment *out);

/* ---- hold.c: what keeps dead data from being freed ---- */

enum { BUCKET_NO_WAIT = -1 }; /* as the stamp of garbage: it need not wait for the timer */

struct pins *bucket_pins(const struct buckets *b); /* NULL: downloads rely on the timer */
bool bucket_relies_on_pins(struct buckets *b, struct ages ages); /* and no download on the timer */
int bucket_pins_since_set(struct buckets *b, int64_t since_ns);
/* Lets pins expire. *stamp_ns is for contents that lose their last segment now. */
int bucket_holds_tick(struct buckets *b, struct ages ages, int64_t *stamp_ns);
void bucket_pin_body(struct bucket_call *c, uint64_t body);
int bucket_pin(struct bucket_call *c);

/* ---- clean.c ---- */

/* Whose rows go later, a piece at a time. */
enum bucket_loose { BUCKET_LOOSE_BUCKET = 1, BUCKET_LOOSE_UPLOAD, BUCKET_LOOSE_BODY };

int bucket_loosen(struct buckets *b, enum bucket_loose kind, uint64_t number);

/* ---- bucket.c: a request ---- */

enum bucket_quarantine { QUARANTINE_NONE, QUARANTINE_RESTORE, QUARANTINE_SALVAGE };

struct bucket_row {
    uint64_t number, objects, bytes;
    int64_t made_ns;
    struct slice name, user;
    uint8_t access;
    bool is_purged;
    enum bucket_quarantine quarantine;
    bool is_after_key; /* the request's key was limited to an earlier bucket of this name */
    struct slice settings[BUCKET_SETTING_COUNT];
};

/* The columns of an object that a part has too; md5 stays until the query has run. */
int bucket_object_read(sqlite3_stmt *st, struct bucket_object *out);

struct bucket_object_row {
    struct bucket_object object; /* id 0: there is none */
    struct slice user;
    uint64_t body;  /* 0: a delete marker */
    int64_t ticket; /* bucket_order_ticket() of who put it there */
    uint8_t access;
    bool is_versioned;     /* else it is its key's null version */
    int64_t superseded_ns; /* 0: it is its key's latest */
    struct bucket_attrs attrs;
};

struct bucket_call {
    struct buckets *b;
    const struct bucket_request *req;
    struct bucket_reply *reply;
    uint8_t *memory;            /* for the reply's segments or entries */
    size_t kept;                /* bytes of b->rows */
    struct bucket_row bucket;   /* that the request names */
    bool is_past;               /* bucket_order_judge() */
    json_t *key_policy;         /* the request's, or NULL */
    bool overwrites, is_repeat; /* bucket_overwrite_find() */
};

/* A column into the call's memory. */
int bucket_call_keep(struct bucket_call *c, sqlite3_stmt *st, int i, size_t max, struct slice *out);
int bucket_call_open(
    struct bucket_call *c); /* c->bucket, if the request is allowed. -ENXIO, -EACCES */
int bucket_call_open_key(struct bucket_call *c); /* … of an operation with a key */
int bucket_find(struct bucket_call *c, struct slice name, struct bucket_row *out); /* -ENXIO */
int bucket_head(struct bucket_call *c);
int bucket_drop(struct bucket_call *c);

/* ---- forward.c ---- */

int bucket_forward_find(struct bucket_call *c, struct slice name); /* -EREMOTE or -ENXIO */
int bucket_forward_add(struct bucket_call *c); /* to the request's shard: -EREMOTE */
int bucket_forward_end(struct bucket_call *c); /* the request creates its bucket here */
int bucket_floor_read(struct bucket_call *c, uint64_t *floor_ms); /* for a MAKE */
int bucket_floor_raise(struct bucket_call *c); /* the request deletes its bucket */

/* ---- overwrite.c ---- */

/* Call it before an upload is judged. It looks only if the key's policy needs to know. */
int bucket_overwrite_find(struct bucket_call *c);

/* ---- access.c ---- */

/* These return 0 or -EACCES. `object` is NULL if the action is not about an existing one. */
int bucket_may(struct bucket_call *c, enum bucket_action action,
               const struct bucket_object_row *object);
int bucket_may_request(struct bucket_call *c, const struct bucket_object_row *object);
int bucket_may_make(struct bucket_call *c); /* c->bucket, with the request's ACL and settings */
int bucket_may_delete_some(struct bucket_call *c); /* the keys are not known yet */
int bucket_may_copy(struct bucket_call *c, const struct bucket_row *bucket,
                    const struct bucket_object_row *source);
/* … go on with an upload, which `upload` describes; NULL: there is none. */
int bucket_may_continue(struct bucket_call *c, const struct bucket_object_row *upload,
                        struct slice context);
/* … make an object with the request's attrs; also -EOPNOTSUPP, -ENOTTY, -EROFS */
int bucket_may_create(struct bucket_call *c);
struct slice bucket_owner_of_new(const struct bucket_call *c, const struct bucket_object_row *row);
int bucket_access_set(struct bucket_call *c, uint8_t access); /* and the request's ACL */
int bucket_access(struct bucket_call *c);

/* ---- version.c ---- */

/* Version 0: the latest, which may be a delete marker. */
int bucket_version_get(struct bucket_call *c, const struct bucket_row *bucket, struct slice key,
                       uint64_t version, struct bucket_object_row *out);
/* The others are about the request's key. This one: the newest in `version` with at most that id. */
int bucket_version_from(struct bucket_call *c, uint64_t id, struct bucket_object_row *out);
int bucket_version_write(struct bucket_call *c, const struct bucket_object_row *row);
/* `now` becomes the latest instead of `there`, which is kept if the bucket's versioning says so. */
int bucket_version_push(struct bucket_call *c, const struct bucket_object_row *there,
                        struct bucket_object_row *now);
int bucket_version_delete(struct bucket_call *c, const struct bucket_object_row *row);
void bucket_version_tell(struct bucket_call *c, const struct bucket_object_row *row);
bool bucket_has_versions(const struct bucket_row *bucket);   /* enabled or suspended */
bool bucket_keeps_versions(const struct bucket_row *bucket); /* enabled */

/* ---- retention.c ---- */

int bucket_lock_may_delete(struct bucket_call *c, const struct bucket_object_row *row);
int bucket_lock_check(struct bucket_call *c); /* what the request asks for */
int bucket_lock_new(struct bucket_call *c, struct bucket_attrs *attrs); /* adds the default */
int bucket_lock_amend(struct bucket_call *c, struct bucket_object_row *row);

/* ---- quota.c: each returns -EOVERFLOW if it does not fit ---- */

int bucket_quota_check(struct bucket_call *c, const struct bucket_object_row *there, uint64_t size);
int bucket_quota_precheck(struct bucket_call *c, uint64_t size); /* before the bytes come */
int bucket_quota_check_bytes(struct bucket_call *c, uint64_t freed, uint64_t added);

/* ---- expire.c ---- */

int bucket_sweep_restart(struct bucket_call *c, bool has_rules);
int bucket_sweep(struct buckets *b, struct ages ages, bool *has_more);
int bucket_sweeps(struct bucket_call *c);
void bucket_expiry_tell(struct bucket_call *c, const struct bucket_object_row *row);

/* ---- rewrap.c ---- */

/* Gives encoded attributes the current master key, in place. False: they stay as they are. */
bool bucket_attrs_rewrap(const struct buckets *b, uint8_t *bytes, size_t len);
/* Whether both hold the same key, even if different master keys wrap it. */
bool bucket_ciphers_match(const struct buckets *b, struct slice one, struct slice other);

/* ---- purge.c ---- */

int bucket_purge_start(struct bucket_call *c);
int bucket_purge_stop(struct bucket_call *c);
int bucket_purges(struct bucket_call *c);            /* the first entries of SWEEPS */
int bucket_purge(struct buckets *b, bool *has_more); /* one step; it never clears *has_more */

/* ---- order.c: changes that come late ---- */

int bucket_order_open(struct buckets *b);
bool bucket_copies_onto_itself(const struct bucket_request *req);
/* To be kept with what the request changes. */
int64_t bucket_order_ticket(const struct bucket_request *req);
/* May it change what has this ticket? c->is_past: it is as if it had done so just before. -EBUSY:
 * nobody can tell. */
int bucket_order_judge(struct bucket_call *c, int64_t there, uint64_t there_id);
int bucket_order_judge_gone(struct bucket_call *c);   /* … if there is nothing under its key */
int bucket_order_judge_bucket(struct bucket_call *c); /* May it make or delete the bucket? */
/* Nothing is under this key now; or, if it is empty, in the bucket. */
int bucket_order_set_gone(struct bucket_call *c, struct slice key);

/* ---- bucket.c again ---- */

int bucket_begin(struct bucket_call *c);  /* in content.c */
int bucket_forget(struct bucket_call *c); /* there too */

/* ---- object.c ---- */

/* The version that the request names, if the request is allowed and it is not a delete marker. */
int bucket_object_open(struct bucket_call *c, struct bucket_object_row *out);
/* COPY, PART_COPY. -ESTALE: it is another object by now, or none. */
int bucket_source_open(struct bucket_call *c, struct bucket_object_row *out);
int bucket_object_precheck(struct bucket_call *c); /* do the request's conditions hold for now? */
/* May an object of now->size take the place of what is under the request's key? Then *there is
 * that (or id 0), and *now has its id and time. Or c->is_past. */
int bucket_object_prepare(struct bucket_call *c, struct bucket_object_row *there,
                          struct bucket_object_row *now);
bool bucket_must_encrypt(const struct bucket_call *c);
/* Of one that is past: what it would have become is gone already. */
int bucket_object_skip(struct bucket_call *c, const struct bucket_object *now);
/* Puts it there. Its body exists, and counts it already. */
int bucket_object_replace(struct bucket_call *c, const struct bucket_object_row *there,
                          struct bucket_object_row *now);
/* Deletes the key, whose latest version is `there`. */
int bucket_object_delete(struct bucket_call *c, const struct bucket_object_row *there);

int bucket_amend(struct bucket_call *c);
int bucket_put(struct bucket_call *c);
int bucket_get(struct bucket_call *c);
int bucket_remove(struct bucket_call *c);
int bucket_copy(struct bucket_call *c);

/* ---- upload.c ---- */

int bucket_upload_drop(struct buckets *b, uint64_t bucket, struct slice key, uint64_t number);

int bucket_upload_open(struct bucket_call *c, struct bucket_object_row *out); /* -ESRCH */
int bucket_upload(struct bucket_call *c);
int bucket_part_quota_check(struct bucket_call *c, uint64_t size);
int bucket_part_put(struct bucket_call *c);
int bucket_part_copy(struct bucket_call *c);
int bucket_parts(struct bucket_call *c);
int bucket_complete(struct bucket_call *c);
int bucket_abort(struct bucket_call *c);

/* ---- setting.c ---- */

struct bucket_setting_row {
    int64_t ticket; /* bucket_order_ticket() of who has set it; 0: there is no row */
    struct slice value;
};

int bucket_setting_read(struct bucket_call *c, uint64_t bucket, enum bucket_setting setting,
                        struct bucket_setting_row *out);
/* May the request change it? Or c->is_past. */
int bucket_setting_judge(struct bucket_call *c, const struct bucket_setting_row *there);
int bucket_setting_write(struct bucket_call *c, uint64_t bucket, enum bucket_setting setting,
                         struct slice value);

int bucket_settings_load(struct bucket_call *c, struct bucket_row *bucket);
/* Each is valid until its next call. NULL: not set, or damaged. */
json_t *bucket_policy(struct buckets *b, const struct bucket_row *bucket);
json_t *bucket_key_policy(struct buckets *b, struct slice text);
const struct lifecycle *bucket_lifecycle(struct buckets *b, const struct bucket_row *bucket);
void bucket_parsed_free(struct bucket_parsed *p);
int bucket_settings_check(struct bucket_call *c); /* the request's */
int bucket_settings_write(struct bucket_call *c);

int bucket_configure(struct bucket_call *c);
int bucket_configuration(struct bucket_call *c);
int bucket_setting_set(struct bucket_call *c);
int bucket_setting_get(struct bucket_call *c);

/* ---- list.c ---- */

int bucket_list(struct bucket_call *c); /* ALL, LIST, UPLOADS */

/* ---- check.c ---- */

int bucket_totals(struct bucket_call *c);
int bucket_check(struct bucket_call *c);

/* ---- codec.c ---- */

enum {
    BUCKET_OBJECT_SIZE = 48, /* of an encoded bucket_object, without its headers */
    BUCKET_ENTRY_HEADER = 24 + BUCKET_OBJECT_SIZE,
    BUCKET_SEGMENT_HEADER = 32,
    BUCKET_REPLY_HEADER = 32 + BUCKET_OBJECT_SIZE,
    BUCKET_EXTENSION_HEADER = 20, /* of a reply */
    /* Of entries or segments, so that the whole reply fits. */
    BUCKET_LIST_MAX = BUCKET_REPLY_MAX - BUCKET_REPLY_HEADER - 2 * BUCKET_USER_MAX -
                      BUCKET_HEADERS_MAX - BUCKET_EXTENSION_HEADER - BUCKET_RULE_MAX -
                      BUCKET_ATTRS_MAX,
};

/* Empty if all are defaults. `out` has BUCKET_ATTRS_MAX bytes. */
struct slice bucket_attrs_put(const struct bucket_attrs *attrs, uint8_t *out);
bool bucket_attrs_get(struct slice bytes, struct bucket_attrs *out);

/* Bytes used; 0: `room` does not do. */
size_t bucket_entry_put(uint8_t *out, size_t room, const struct bucket_entry *e);
size_t bucket_segment_put(uint8_t *out, size_t room, const struct bucket_segment *s);

/* quarantine.c. `row` is the bucket's setting BUCKET_QUARANTINE, or empty. */
enum bucket_quarantine bucket_quarantine_of(const struct buckets *b, struct slice row);
struct slice bucket_quarantine_name(const struct bucket_row *bucket);
int bucket_quarantine_lift(struct bucket_call *c);
/* -ETXTBSY: an overwrite, or a deletion without a version, could destroy a version that is kept. */
int bucket_quarantine_may_replace(const struct bucket_call *c,
                                  const struct bucket_object_row *there);

#endif /* VOLUME_BUCKET_INTERNAL_H */
