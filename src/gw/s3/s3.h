/*
 * The S3 gateway: buckets and objects over HTTP.
 *
 * Promise: what is answered is done and durable in the whole cluster, and every gateway sees it. An
 * object is there as a whole or not at all: it appears in one transaction, after all of its bytes
 * are durable and everything that the client said about them (size, hashes, signatures) has been
 * found true. A request without a key can do only what a bucket's owner has granted to everyone.
 *
 * Limits: connections, requests under way, memory for the data of all of them together. A client
 * that is faster than the cluster is read no further; one that is silent for a minute is dropped.
 *
 * Threading: a loop does all the work of its connections, TLS included, so give the server loops that
 * serve no other protocol. Any thread may make the calls of a server.
 */

#ifndef GW_S3_S3_H
#define GW_S3_S3_H

#include "base/text.h"
#include "gw/s3/protocol/auth.h"
#include "meta/s3.h"
#include "net/keys.h"
#include "volume/volume.h"

/* A request to the owner of the buckets. The caller's until done(). */
struct s3_meta {
    uint64_t volume; /* s3_key.volume of who asks */
    struct bucket_request request;
    bool changes;
    uint64_t ticket;      /* volume_call.ticket */
    uint32_t hops;        /* the caller's: how often it was sent on to another volume */
    uint32_t patience_ms; /* 0: for longer than any failover */
    uint8_t *memory; /* what the reply's slices point to, and what the backend needs meanwhile */
    uint32_t memory_size;
    void (*done)(struct s3_meta *m);
    /* 0: there is a reply; -EAGAIN: nobody serves buckets now. All else: nobody knows whether it
     * was done. */
    int result;
    struct bucket_reply reply;
    uint32_t owner_epoch;    /* of who gave it */
    void *asker;             /* the caller's */
    struct volume_call call; /* the backend's */
    struct list link;        /* likewise, and the next */
    struct s3_backend *backend;
};

/* When a change began (volume/ticket.h). The caller's until done(). */
struct s3_ticket {
    uint64_t volume;
    void (*done)(struct s3_ticket *t);
    int result;      /* 0; -EAGAIN: nobody serves buckets now */
    uint64_t number; /* 0: who serves them is of an older version and has no tickets */
    uint64_t before; /* the last one that this gateway had when it asked; 0: none */
    /* The backend's. */
    struct list link;
    uint64_t deadline_ns;
};

/* Who may speak. */
struct s3_key {
    char access[S3_ACCESS_KEY_SIZE];
    char secret[S3_SECRET_SIZE];
    char user[META_NAME_MAX]; /* the ID (meta/s3_user.h) whose buckets and objects it makes */
    uint64_t volume;          /* the catalog; in a request, the volume that is asked next */
    struct s3_volumes volumes, for_new; /* all, from the catalog on; s3_volumes_for_new() */
    bool audits_objects;                /* SETTING_AUDIT_S3_OBJECTS */
    uint8_t default_ownership;          /* s3_default_ownership() */
    bool is_read_only;
    char scope[META_NAME_MAX]; /* scope_covers() */
    struct s3_master master;
    uint32_t id;      /* another key may get its name, but not this */
    uint32_t level;   /* the cluster's */
    uint64_t made_ms; /* for bucket_request.key_made_ms */
    bool has_expired;
    struct slice policy; /* the backend's memory, until its loop goes on; see s3_key_keep() */
};

/* The name by which clients know the key's user. */
struct slice s3_key_user_name(const struct s3_key *key);

struct s3_backend {
    /* -ENOENT: there is none; -EAGAIN: not known yet. `access` NULL: somebody without a key, whose
     * user is BUCKET_STRANGER. */
    int (*find_key)(struct s3_backend *b, const char *access, struct s3_key *out);
    void (*ask)(struct s3_backend *b, struct s3_meta *m);
    void (*draw)(struct s3_backend *b, struct s3_ticket *t);
    /* As volume_io_start(). With -EKEYREVOKED it comes again. */
    void (*submit)(struct s3_backend *b, struct volume_io *io);
    /* As volume_call_cancel() and volume_io_cancel(); a ticket is done at once. All NULL: everything ends soon. */
    void (*cancel_ask)(struct s3_meta *m);
    void (*cancel_io)(struct volume_io *io);
    void (*cancel_draw)(struct s3_ticket *t);
};

/* Keys expire by the cluster's time, or by this node's clock while that is unknown. */
uint64_t s3_expiry_clock_ms(const struct meta_access *meta, struct loop *loop);

/* The BUCKET_OWNERSHIP bits of a new bucket whose creator chooses none. */
uint8_t s3_default_ownership(const struct map *map);

/* The buckets and keys of a cluster, by the newest map. */
struct s3_volumes_backend {
    struct s3_backend base;
    struct loop *loop;
    struct client *client;
    struct volumes *volumes;
    struct keys keys;         /* that open secrets */
    uint16_t key_hints[4096]; /* by a hash of its ID, where a key last was in the map */
    /* Each volume's tickets are drawn apart, so that one that hangs delays no other. */
    struct s3_drawer {
        struct s3_volumes_backend *backend;
        uint64_t volume, ticket_last;
        bool is_busy;
        struct list tickets, drawn; /* s3_ticket.link: wanted; asked for */
        struct volume_call draw;
        uint8_t draw_reply[8];
    } drawers[2 * MAP_BUCKET_VOLUMES_MAX];
    /* From the map of this revision (meta/s3.h). */
    uint64_t revision;
    struct s3_volumes all, for_new;
    struct s3_master master;
    struct master_keyring keyring;
    int64_t guarded_ms;
    struct meta_access *meta;
    struct list unguarded; /* s3_meta.link: they wait for `guard` */
    struct meta_call guard;
    int64_t guard_ms; /* what that asks for */
    char guard_text[META_NAME_MAX], guard_was[META_NAME_MAX];
};
void s3_volumes_backend_init(struct s3_volumes_backend *b, struct loop *loop, struct client *client,
                             struct volumes *volumes, struct meta_access *meta,
                             const struct keys *keys);
/* On its loop: they have changed. */
void s3_volumes_backend_set_keys(struct s3_volumes_backend *b, const struct keys *keys);
void s3_volumes_backend_deinit(struct s3_volumes_backend *b); /* after s3_server_close() */

struct s3_server;

enum { S3_LOOPS_MAX = 16, S3_WORKERS_MAX = 64 };

struct s3_server_config {
    struct s3_loop {
        struct loop *loop;
        struct s3_backend *backend; /* is called only there */
    } loops[S3_LOOPS_MAX];
    uint32_t loops_count;
    struct loop_addr listen;  /* port 0: any free one */
    const char *domains;      /* buckets are names below these, too; NULL: only paths */
    uint32_t connections_max; /* half of them for one address at most; 0: 4096 */
    uint32_t requests_max;    /* under way; 0: 1024. Others are told to slow down */
    uint64_t memory_max;      /* bytes of buffers; 0: gw_memory_default() */
    bool is_https;            /* with the process' certificate (gw/certificate.h) */
    bool is_private;          /* nothing is public, whatever its owner says */
    char cluster[UUID_TEXT];  /* its ID, for S3_CLUSTER_HEADER */
};

/* -errno of the listener. `bound`: the address in use. */
int s3_server_create(const struct s3_server_config *config, struct s3_server **out,
                     struct loop_addr *bound);

/* One more port. Returns -errno. Closing it ends its connections. */
int s3_server_open_port(struct s3_server *s, const struct loop_addr *addr);
void s3_server_close_port(struct s3_server *s);

/* Orderly stop: new requests are refused, those under way answered. Then `done_msg` is posted to
 * `to`. The caller has a deadline, and may close without it. */
void s3_server_stop(struct s3_server *s, struct loop *to, struct loop_msg *done_msg);

void s3_server_close(struct s3_server *s); /* its loops are dead; ends the threads */

/* ---- Figures ---- */

enum s3_kind {
    S3_KIND_GET, /* and HEAD, of objects */
    S3_KIND_PUT, /* also of parts */
    S3_KIND_COPY,
    S3_KIND_DELETE,
    S3_KIND_LIST,
    S3_KIND_UPLOAD, /* begin, complete, abort */
    S3_KIND_BUCKET,
    S3_KIND_OTHER, /* also what was refused before it was known what it is */
    S3_KINDS
};

extern const char *const s3_kind_names[S3_KINDS];

struct s3_kind_status {
    uint64_t done_total, refused_total, failed_total; /* 2xx and 3xx; 4xx; 5xx */
    uint64_t lost_total;                              /* the client went away before its answer */
    struct metric_times times; /* of those done, from their headers to the end of the answer */
};

struct s3_status {
    uint32_t connections, requests_in_flight;
    uint64_t read_bytes_total, written_bytes_total; /* contents of objects */
    uint64_t memory_bytes, memory_bytes_max;
    struct s3_kind_status kinds[S3_KINDS];
};
/* Serve no more clients than that at once, from now on. */
void s3_server_limit(struct s3_server *s, uint32_t connections_max);

void s3_server_status(struct s3_server *s, struct s3_status *out);

extern const struct metric_table s3_metrics;      /* of struct s3_status */
extern const struct metric_table s3_kind_metrics; /* of struct s3_kind_status, a row each: `op` */

#endif /* GW_S3_S3_H */
