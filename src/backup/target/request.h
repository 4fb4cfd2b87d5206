/*
 * Signed requests to an S3 endpoint, with retries. endpoint.c builds the S3 backup target on them.
 */

#ifndef BACKUP_TARGET_REQUEST_H
#define BACKUP_TARGET_REQUEST_H

#include "backup/target/internal.h"
#include "base/check.h"
#include "base/text.h"
#include "host/libcurl.h"

enum {
    ENDPOINT_PREFIX_MAX = 200, /* so that a page of a listing fits the XML parser's limit */
    REQUEST_PARAMS_MAX = 4,
    REPLY_CODE_SIZE = 64,
};

struct endpoint {
    struct backup_target target;
    char bucket[64];
    char prefix[ENDPOINT_PREFIX_MAX + 2]; /* empty, or with a slash at its end */
    const char *scheme;                   /* "http://" or "https://" */
    char host[300];                       /* with the port, if one was given */
    char region[65];
    struct backup_credentials credentials;
    uint32_t attempts, timeout_s;
    int ca_file;             /* -1: the system's CAs */
    char cluster[UUID_TEXT]; /* this cluster's ID, or empty */

    /* What is known of the server so far. */
    atomic_bool lists_no_versions;
    atomic_bool has_opaque_etags; /* they look like an MD5, but are none */
    atomic_bool keeps_locks;

    /* Handles that no request is using, each with its open connection; or NULL. */
    CURL *_Atomic idle[BACKUP_CALLS_MAX];
};

static inline struct endpoint *endpoint_of(struct backup_target *t)
{
    return container_of(t, struct endpoint, target);
}

struct request {
    const char *method;
    const char *what;       /* for messages: "write" */
    const char *permission; /* that it needs: "s3:PutObject" */
    const char *name;       /* NULL: the bucket itself */
    struct {
        const char *name, *value; /* a NULL value: left out */
    } params[REQUEST_PARAMS_MAX];
    struct slice body;
    int64_t lock_until_s;       /* 0: none */
    struct backup_range *range; /* where a successful reply's body goes; NULL: into `reply` */

    /* The last reply, also after a failure. */
    long status; /* 0: there was none */
    char code[REPLY_CODE_SIZE];
    char *reply; /* the caller frees it */
    size_t reply_len;
    bool has_other_etag; /* the ETag has the form of an MD5, but is not that of `body` */
};

int endpoint_send(struct endpoint *e, struct request *r, struct problem *p);

/* Whether a reply begins like an error, or a web page. Servers and proxies send both with status 200. */
bool endpoint_reply_is_error(struct slice reply);

/* Makes a problem of the error in r->status and r->reply, and fills in r->code. Returns whether the
 * request may succeed if it is sent again. */
bool endpoint_explain(const struct endpoint *e, struct request *r, struct problem *p);

/* endpoint_lock.c: the operations of these names in struct backup_target_ops. */
int endpoint_lock(struct backup_target *t, const char *name, const char *version, int64_t until_s,
                  struct problem *p);
int endpoint_read_lock(struct backup_target *t, const char *name, const char *version,
                       int64_t *until_s, struct problem *p);
int endpoint_advise_lock(struct problem *p); /* after a failed request for a lock; always -1 */

/* Where the next page of a listing begins. */
struct marker {
    char key[BACKUP_VERSION_SIZE];
    char token[BACKUP_VERSION_SIZE]; /* a version, or a continuation token */
    bool is_at_end;
};

/* Reports the objects in one page of a listing, and moves the marker on. */
int endpoint_parse_listing(const struct endpoint *e, struct slice page,
                           const struct backup_listing *l, struct marker *marker,
                           struct problem *p);

#endif /* BACKUP_TARGET_REQUEST_H */
