/*
 * Where a repository is stored: named objects in a directory or under a prefix of an S3 bucket.
 *
 * A name is `NAME` or `FOLDER/NAME`, of lower-case letters, digits, dots and hyphens. An object is
 * written once. It appears whole or not at all, and is durable and listed when the put returns.
 *
 * All calls block, and return 0, or -1 with a problem (error.h). Many threads may make them at once,
 * and share the rate limit and the counters. Each call ends: one that makes no progress fails with
 * BACKUP_UNREACHABLE.
 */

#ifndef BACKUP_TARGET_TARGET_H
#define BACKUP_TARGET_TARGET_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "backup/target/error.h"
#include "base/bytes.h"

enum {
    BACKUP_URL_SIZE = 1024, /* with the terminator, like the next ones */
    BACKUP_CREDENTIAL_SIZE = 129,
    BACKUP_FILE_SIZE = 64, /* a name */
    BACKUP_VERSION_SIZE = 1025,
    BACKUP_RATE_MIN = 64 << 10,
    BACKUP_CALLS_MAX = 32, /* that should be in flight at once */
};

struct backup_credentials {
    char access_key[BACKUP_CREDENTIAL_SIZE];
    char secret_key[BACKUP_CREDENTIAL_SIZE];
};

/* Reads `aws_access_key_id` and `aws_secret_access_key` from a file in the AWS format: from its only
 * profile, or from `[default]`. Nothing else is ever searched for credentials. */
int backup_credentials_read(const char *path, struct backup_credentials *out, struct problem *p);

/* The same from a text with a terminator, which it changes. `path` is for messages. */
int backup_credentials_parse(char *text, size_t len, const char *path,
                             struct backup_credentials *out, struct problem *p);

struct backup_target_config {
    const char *url; /* /DIRECTORY, file:///DIRECTORY or s3://BUCKET[/PREFIX] */
    uint64_t rate;   /* bytes a second, both directions together; 0: no limit */
    /* Without a connection, or without progress. 0: 60 for each attempt in S3, 300 in a directory. */
    uint32_t timeout_s;

    /* For S3. NULL and "" both mean that a text is not given. */
    const char *endpoint; /* http[s]://HOST[:PORT]; required */
    const char *region;   /* default: us-east-1 */
    const char *ca_pem;   /* certificates to trust instead of the system's */
    const char *cluster;  /* this cluster's ID, for backup_target_is_own() */
    struct backup_credentials credentials;
    uint32_t attempts; /* of one request; 0: 6, with pauses of 15 s in all */
};

struct backup_counters {
    uint64_t requests; /* retries included */
    uint64_t bytes_sent, bytes_received;
};

/* One version of an object. The texts last until the callback returns. */
struct backup_listed {
    const char *name;
    const char *version; /* "" where objects have no versions */
    uint64_t size;
    int64_t written_s; /* since 1970, by the target's clock */
};

struct backup_listing {
    const char *prefix; /* `FOLDER/`, `FOLDER/NAME` or `NAME`: names in one folder that begin so */
    const char *after;  /* only names that sort after this one; or NULL */
    /* In any order. It may call the target, except to list. -1 ends the listing. */
    int (*each)(void *arg, const struct backup_listed *object, struct problem *p);
    void *arg;
};

struct backup_range {
    const char *name;
    const char *version; /* NULL or "": the current one */
    uint64_t offset;
    size_t len; /* > 0 */
    void *buf;
    size_t received;  /* the result: less than `len` only where the object ends */
    bool was_refused; /* with BACKUP_MISSING: the read was refused, and only a listing has told */
};

struct backup_target;

/* What a kind of target implements. Callers use the functions below. */
struct backup_target_ops {
    int (*prepare)(struct backup_target *t, struct problem *p);
    int (*put)(struct backup_target *t, const char *name, struct slice data, int64_t lock_until_s,
               struct problem *p);
    int (*get)(struct backup_target *t, struct backup_range *range, struct problem *p);
    int (*list)(struct backup_target *t, const struct backup_listing *l, struct problem *p);
    int (*remove)(struct backup_target *t, const char *name, const char *version,
                  struct problem *p);
    int (*lock)(struct backup_target *t, const char *name, const char *version, int64_t until_s,
                struct problem *p);
    /* NULL if the kind has no locks. */
    int (*read_lock)(struct backup_target *t, const char *name, const char *version,
                     int64_t *until_s, struct problem *p);
    void (*close)(struct backup_target *t);
};

struct backup_target {
    const struct backup_target_ops *ops;
    char url[BACKUP_URL_SIZE];
    uint64_t rate; /* as in the configuration */
    /* Private. */
    _Atomic uint64_t paced_until_ns, requests, bytes_sent, bytes_received;
    atomic_bool is_cancelled, is_own;
    struct {
        const struct backup_target_ops *ops; /* the kind's own, which may hang */
        struct backup_target_ops calls;      /* the same, with deadlines */
        uint32_t timeout_s;
        _Atomic uint32_t users, overdue;
    } watch; /* watch.c */
};

/* Checks and copies the configuration. It does not touch the target, so it does not block. */
int backup_target_open(const struct backup_target_config *config, struct backup_target **out,
                       struct problem *p);
void backup_target_close(struct backup_target *t); /* NULL is fine */

struct backup_counters backup_target_counters(const struct backup_target *t);

/* How many calls should be in flight at most. Under a low rate limit, more would starve each other. */
uint32_t backup_target_calls_max(const struct backup_target *t);

/* Starts a thread for calls to a target. It takes no signals. */
int backup_target_start_thread(pthread_t *thread, void *(*run)(void *arg), void *arg,
                               struct problem *p);

/* From any thread: while this is set, calls end as soon as they can, with PROBLEM_INTERRUPTED. */
void backup_target_cancel(struct backup_target *t, bool is_cancelled);

/* After a listing: whether the bucket is one of the configured cluster's own. */
bool backup_target_is_own(const struct backup_target *t);

/* For a new repository: creates the directory, but not its parent. A bucket must exist. */
int backup_target_prepare(struct backup_target *t, struct problem *p);

/* lock_until_s: nobody can delete it before then (S3 object lock, compliance mode); 0: no lock. */
int backup_target_put(struct backup_target *t, const char *name, struct slice data,
                      int64_t lock_until_s, struct problem *p);
int backup_target_get(struct backup_target *t, struct backup_range *range, struct problem *p);

/* Lists every version, also those behind a delete marker. A put that was cut off may have left its
 * name with BACKUP_PARTIAL at the end. */
#define BACKUP_PARTIAL ".partial"
int backup_target_list(struct backup_target *t, const struct backup_listing *l, struct problem *p);

/* Succeeds if it is already gone. BACKUP_REFUSED: it may be locked. */
int backup_target_remove(struct backup_target *t, const char *name, const char *version,
                         struct problem *p);

/*
 * Extends the lock of a listed version. A lock that already lasts longer is left as it is. Until one
 * lock has been read back, each call first makes sure that the server knows the request.
 */
int backup_target_lock(struct backup_target *t, const char *name, const char *version,
                       int64_t until_s, struct problem *p);

/* *until_s is 0 if that version has no lock, and BACKUP_LOCK_HIDDEN if the key may not read it. */
#define BACKUP_LOCK_HIDDEN INT64_C(-1)
int backup_target_read_lock(struct backup_target *t, const char *name, const char *version,
                            int64_t *until_s, struct problem *p);

#endif /* BACKUP_TARGET_TARGET_H */
