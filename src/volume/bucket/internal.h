/*
 * Inside of bucket.h: rows of the database, and one request on its way through.
 *
 * Functions return 0, a refusal (-errno, < 0) or what SQLite said (> 0). A row that must be there
 * and is not is SQLITE_CORRUPT. A refusal comes before the first change: look, decide, write.
 */

#ifndef VOLUME_BUCKET_INTERNAL_H
#define VOLUME_BUCKET_INTERNAL_H

#include "volume/bucket/bucket.h"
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
    BUCKET_GARBAGE_DROP,
    BUCKET_LOOSE_ADD,
    BUCKET_LOOSE_GET,
    BUCKET_LOOSE_DROP,
    BUCKET_SETTING_READ,
    BUCKET_SETTING_WRITE,
    BUCKET_SETTING_DROP,
    BUCKET_GONE_GET,
    BUCKET_GONE_SET,
    BUCKET_ACCESS_OF_OBJECT,
    BUCKET_QUERY_COUNT
};

enum { BUCKET_GONE_SLOTS = 1 << 15 };
struct bucket_gone {
    uint64_t ticket;      /* of the last change that left nothing */
    uint64_t bucket, key; /* which key it was, if bucket is not 0 */
};

struct buckets {
    sqlite3 *db;
    uint32_t level; /* what may be stored (schema.h) */
    sqlite3_stmt *queries[BUCKET_QUERY_COUNT];
    uint64_t left; /* bytes, on the disks */
    bool is_full;
    /* Of BUCKET_NUMBERS, by the owner's epoch: a rollback takes the counter back, and clients keep ids of uploads. */
    uint64_t number_min;
    struct bucket_gone gone[BUCKET_GONE_SLOTS]; /* order.c */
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

int bucket_body_begin(struct buckets *b, uint64_t number);
/* A body of what was checked. */
int bucket_body_put(struct buckets *b, uint64_t number, const struct bucket_request *req);
/* Adds these bytes of the body `from`, at *at, which moves on. */
int bucket_body_append(struct buckets *b, uint64_t number, uint64_t *at, uint64_t from,
                       uint64_t offset, uint64_t len);
int bucket_body_share(struct buckets *b, uint64_t number);
int bucket_body_release(struct buckets *b, uint64_t number);
int bucket_segment_read(sqlite3_stmt *st, struct bucket_segment *out);

/* ---- clean.c ---- */

/* Whose rows go later, a piece at a time. */
enum bucket_loose { BUCKET_LOOSE_BUCKET = 1, BUCKET_LOOSE_UPLOAD, BUCKET_LOOSE_BODY };

int bucket_loosen(struct buckets *b, enum bucket_loose kind, uint64_t number);

/* ---- bucket.c: a request ---- */

struct bucket_row {
    uint64_t number, objects, bytes;
    int64_t made_ns;
    struct slice user;
};

/* The columns of an object that a part has too; md5 stays until the query has run. */
int bucket_object_read(sqlite3_stmt *st, struct bucket_object *out);

struct bucket_object_row {
    struct bucket_object object; /* id 0: there is none */
    struct slice user;
    uint64_t body;
    int64_t ticket; /* bucket_order_ticket() of who put it there */
    uint8_t access;
};

struct bucket_call {
    struct buckets *b;
    const struct bucket_request *req;
    struct bucket_reply *reply;
    uint8_t *memory; /* for slices of the reply, and rows that were read */
    size_t used;
    struct bucket_row bucket; /* that the request names */
    bool is_past;             /* bucket_order_judge() */
};

/* A column into the call's memory. */
int bucket_call_keep(struct bucket_call *c, sqlite3_stmt *st, int i, size_t max, struct slice *out);
int bucket_call_open(struct bucket_call *c);     /* c->bucket. -ENXIO, -EACCES */
int bucket_call_open_key(struct bucket_call *c); /* … of an operation with a key */
/* -ENXIO. -EACCES: *out is the bucket, but another user's. */
int bucket_find(struct bucket_call *c, struct slice name, struct bucket_row *out);

/* ---- access.c: what others may read ---- */

int bucket_access_get(struct bucket_call *c, uint64_t bucket, uint8_t *access);
int bucket_access_set(struct bucket_call *c, uint64_t bucket, uint8_t access);
/* `owner` is what bucket_find() has said of this bucket. If that is -EACCES: 0 if everybody may read
 * the object, which may not exist, or list the bucket (NULL). */
int bucket_may_read(struct bucket_call *c, int owner, const struct bucket_row *bucket,
                    const struct bucket_object_row *object);
int bucket_may_publish(struct bucket_call *c); /* May the request's bucket get what it makes? */
int bucket_access(struct bucket_call *c);

/* ---- order.c: changes that come late ---- */

int bucket_order_open(struct buckets *b);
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

/* What is under the request's key. */
int bucket_object_open(struct bucket_call *c, struct bucket_object_row *out);
/* COPY, PART_COPY. -ESTALE: it is another object by now, or none. */
int bucket_source_open(struct bucket_call *c, struct bucket_object_row *out);
/* May an object of now->size take the place of what is under the request's key? Then *there is
 * that (or id 0), and *now has its id and time. Or c->is_past. */
int bucket_object_prepare(struct bucket_call *c, struct bucket_object_row *there,
                          struct bucket_object *now);
/* Of one that is past: what it would have become is gone already. */
int bucket_object_skip(struct bucket_call *c, const struct bucket_object *now);
/* Puts it there. Its body exists, and counts it already. */
int bucket_object_replace(struct bucket_call *c, const struct bucket_object_row *there,
                          const struct bucket_object_row *now);

int bucket_put(struct bucket_call *c);
int bucket_get(struct bucket_call *c);
int bucket_remove(struct bucket_call *c);
int bucket_copy(struct bucket_call *c);

/* ---- upload.c ---- */

int bucket_upload_drop(struct buckets *b, uint64_t bucket, struct slice key, uint64_t number);

int bucket_upload(struct bucket_call *c);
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
    /* Of entries or segments, so that the whole reply fits. */
    BUCKET_LIST_MAX = BUCKET_REPLY_MAX - BUCKET_REPLY_HEADER - BUCKET_USER_MAX - BUCKET_HEADERS_MAX,
};

/* Bytes used; 0: `room` does not do. */
size_t bucket_entry_put(uint8_t *out, size_t room, const struct bucket_entry *e);
size_t bucket_segment_put(uint8_t *out, size_t room, const struct bucket_segment *s);

#endif /* VOLUME_BUCKET_INTERNAL_H */
