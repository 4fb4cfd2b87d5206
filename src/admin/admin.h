/*
 * The admin API of a node, on its unix socket, and for users over HTTPS (metrics.h): /api/v1/NOUNS[/NAME[/ACTION]], with JSON in and out.
 * Errors are application/problem+json {"error": {code, message, why, action}}.
 *
 * Each route is described beside its handler (route.h).
 *
 * The header Idempotency-Key (key.c) makes it safe to repeat a POST or DELETE: the recorded
 * result is returned again. A change is answered when this node's map shows it.
 *
 * Threading: everything runs on the control loop; the thread of libmicrohttpd only passes requests
 * on (admin/http.h). Memory: one small allocation per request, for at most HTTP_REQUESTS_MAX of
 * them.
 */

#ifndef ADMIN_ADMIN_H
#define ADMIN_ADMIN_H

#include "admin/health/peer_report.h"
#include "admin/http.h"
#include "meta/meta.h"
#include "meta/obstacles.h"
#include "volume/room.h"
#include "volume/volume.h"

/* What only the node itself can do: turn a file or device into an OSD, and serve it. */
struct admin_disk {
    /* Set by the caller. */
    char path[HTTP_PATH_MAX];
    char log[HTTP_PATH_MAX]; /* its log device; empty: none */
    uint64_t size;           /* 0: as large as it is */
    uint64_t log_blocks;     /* 0: what fits the size */
    bool sparse;             /* do not reserve the space now (the demo) */
    bool force;              /* overwrite what is there */
    enum { ADMIN_ENCRYPT_DEFAULT, ADMIN_ENCRYPT_YES, ADMIN_ENCRYPT_NO } encrypt;
    char key_name[META_NAME_MAX]; /* empty: the default; in done(), it is not encrypted */
    void (*done)(struct admin_disk *d);

    /* Valid in done(). */
    struct problem problem; /* kind NONE: it worked */
    uint32_t osd;
    uint64_t size_bytes, added_bytes;
    bool is_back;      /* it was an OSD of this cluster before, and still is the same */
    bool index_on_hdd; /* the health check INDEX_ON_HDD will name it */
    uint64_t flush_ns; /* what a durable write took; 0: not tried */
};

/* A block device of the machine that the node runs on, or a file that is a disk of this node. */
struct admin_disk_row {
    char path[HTTP_PATH_MAX], model[48];
    uint64_t size_bytes;
    const char *code; /* why it cannot become an OSD as it is; NULL: it can */
    char why[256];    /* the same for people */
};

enum { ADMIN_DISKS_MAX = 1024 };

struct admin_disks {
    /* Set by the caller. */
    struct admin_disk_row *rows; /* ADMIN_DISKS_MAX, all zero */
    void (*done)(struct admin_disks *q);

    /* Valid in done(). */
    struct problem problem;
    uint32_t count;
};

/* Has a node try the keys of its running disks, and record the outcome (struct map_disk). */
struct admin_key_trial {
    /* Set by the caller. */
    uint32_t node;
    void (*done)(struct admin_key_trial *t); /* on the control loop, within a few seconds */
    void *arg;

    bool is_recorded; /* valid in done(); false: the node or a key did not answer in time */

    struct rpc_call call; /* the node's */
};

/* The end of an image epoch (client.h), on the loop of the node's client. */
struct admin_fence {
    /* Set by the caller. */
    uint64_t image;
    uint32_t epoch; /* that ends */
    bool drains;    /* it has already ended: only wait for its writes */
    uint64_t timeout_ms;
    uint8_t request_id[16];
    void (*done)(struct admin_fence *f); /* on the control loop */

    /* Valid in done(): as of struct client_fence. */
    int result;
    uint32_t epoch_next, pgs_left;
};

/* Does an image hold any data? */
struct admin_blank {
    uint64_t image;
    void (*done)(struct admin_blank *b); /* on the control loop */
    int result;                          /* 0: it does not; -ENOTEMPTY: it may; otherwise unknown */

    /* The node's. */
    void *node;
    struct loop_msg msg;
};

/* A snapshot (client.h), taken on the loop of the node's client. */
struct admin_snapshot {
    /* Set by the caller. */
    const char *name, *images;
    const struct meta_command *clone;
    struct meta_origin origin;
    uint64_t timeout_ms;
    void (*done)(struct admin_snapshot *s); /* on the control loop */

    /* Valid in done(): as of struct client_snapshot. */
    int result;
    enum reason reason;
    char message[160];
    struct meta_result cloned;
};

/* How much room layers take (client.h), asked on the loop of the node's client. */
struct admin_usage {
    /* Set by the caller. */
    uint64_t *layers, *blocks;
    uint32_t count;
    uint64_t timeout_ms;
    void (*done)(struct admin_usage *u); /* on the control loop */

    int result; /* valid in done() */
};

/* A request to the owner of a volume, which the node's gateway makes. */
struct admin_ask {
    /* Set by the caller. */
    struct volume_call call; /* but its deadline and done() */
    uint64_t timeout_ms;
    void (*done)(struct admin_ask *q); /* on the control loop. call.result: how it went */

    /* The node's until then. */
    void *node;
    struct loop_msg msg;
};

/* A row of what the OSDs served here know of themselves. */
struct admin_osd_index {
    const char *format; /* "resident", "migrating" or "paged"; NULL: its store is not open */
    uint64_t memory_bytes, budget_bytes, min_bytes, hits, misses;
    bool has_trouble[INDEX_TROUBLES];
};

struct admin_osd_row {
    uint32_t id;
    bool registered, failed;
    int error;        /* with which it failed */
    const char *why;  /* … it failed: a sentence of the node's */
    const char *path; /* of a failed disk */
    bool full;        /* it refuses what is new */
    uint32_t pgs_primary, pgs_active, pgs_recovering;
    uint64_t recovery_rate_milli; /* osd.h */
    uint64_t recovery_objects_left, used_bytes, data_bytes, free_bytes, objects, crc_errors;
    uint64_t repaired_objects; /* that its own device did not give back */
    uint64_t scrub_bad_blocks, scrub_permille, scrub_started_s, scrub_finished_s; /* store.h */
    bool scrub_late;
    uint64_t compare_rounds, differing_objects, mended_objects, undecided_objects; /* osd.h */
    uint64_t discarded_bytes;
    uint64_t layer_steps; /* osd.h */
    struct admin_osd_index index;
    struct obstacles obstacles;
    uint32_t slow_osd; /* osd.h */
    uint64_t slow_ns, usual_ns;
    char log[256];     /* its log device; empty: it has none */
    char key_name[64]; /* empty: it is not encrypted */
};

enum { ADMIN_OSDS_MAX = 64, ADMIN_URL_MAX = 160 };

/* Asks the loop of every local OSD, and how much room all disks of the cluster have. Who does not
 * answer within a second is left out. */
struct admin_osds {
    void (*done)(struct admin_osds *q);
    void *arg; /* the caller's */
    uint32_t count;
    struct admin_osd_row rows[ADMIN_OSDS_MAX];
    struct room_table room; /* the caller's to free */
};

/* What all nodes know of what they do just now. Who does not answer within a second is left out. */
enum admin_say_what {
    ADMIN_SAY_TRAFFIC,
    ADMIN_SAY_OPS,
    ADMIN_SAY_SETTINGS,
    ADMIN_SAY_LOG,
    ADMIN_SAY_METRICS,
    ADMIN_SAY_CLIENTS,
    ADMIN_SAY_ENDPOINTS,
    ADMIN_SAY_PATHS,
    ADMIN_SAY_HOST_KEYS,
    ADMIN_SAY_DEPENDENTS
};
enum { ADMIN_SAY_LIST_MAX = 1024 }; /* rows of a node: of all its loops together */
enum { ADMIN_SAYS = ADMIN_SAY_DEPENDENTS + 1 };

struct admin_say {
    /* Set by the caller. */
    enum admin_say_what what;
    void (*done)(struct admin_say *q);

    /* Valid in done(): an array with an object for each node. It is the caller's. */
    json_t *nodes;
};

struct admin_config {
    struct loop *loop; /* the control loop */
    struct meta *meta;
    const char *dir, *unix_path; /* the node's directory and admin socket */
    uint32_t node;
    const char *node_name;
    const uint8_t *cluster;       /* 16 bytes */
    const struct keys *keys;      /* net/keys.h; they change on the control loop */
    const struct probes *probes;  /* health/probes.h; may be NULL */
    const struct job_watch *jobs; /* jobs/watch.h; may be NULL */
    struct path_watch *paths;     /* health/path_watch.h */

    void (*disk_add)(void *arg, struct admin_disk *d);
    void (*disk_grow)(void *arg, struct admin_disk *d);   /* takes osd, size and sparse */
    void (*disk_rewrap)(void *arg, struct admin_disk *d); /* takes osd and key_name */
    void (*try_keys)(void *arg, struct admin_key_trial *t);
    void (*disks)(void *arg, struct admin_disks *q);
    void (*image_fence)(void *arg, struct admin_fence *f);
    void (*image_snapshot)(void *arg, struct admin_snapshot *s);
    void (*image_usage)(void *arg, struct admin_usage *u);
    void (*image_blank)(void *arg, struct admin_blank *b);
    void (*volume_ask)(void *arg, struct admin_ask *q);
    void (*osds)(void *arg, struct admin_osds *q);
    void (*say)(void *arg, struct admin_say *q);
    bool (*recovery_key_is_stored)(void *arg); /* as a backup target's key; may be NULL */
    bool (*node_is_up)(void *arg, uint32_t node);
    void *arg;
};

struct admin;

/* As http_open(). */
int admin_open(const struct admin_config *config, struct admin **out);

/* Where this node serves clients. */
struct admin_endpoints {
    const char *nbd; /* "nbd://HOST:PORT" or "nbd+unix://?socket=PATH"; NULL: it has no NBD */
    const char *s3;  /* "http://HOST:PORT"; NULL: it has no S3 */
    struct loop_addr nfs, nfs_loopback; /* port 0: it has none */
};
void admin_set_endpoints(struct admin *a, const struct admin_endpoints *e); /* copies the texts */

/* A request that came over the network, to be answered like one of the socket. Only for users (user.h). */
void admin_handle(struct admin *a, struct http_request *req);
/* Has it any user's token? False: it is answered. */
bool admin_lets_read(struct admin *a, struct http_request *req);
json_t *admin_api_callers(const struct admin *a); /* admin/callers.h */
/* With which a client host may use this node's API (admin/gate.h). */
void admin_host_token(const struct admin *a, const struct map_host_key *host,
                      char dst[HTTP_TOKEN_MAX]);

/* Called on its loop: from now on, answer every request, waiting ones included, with "this node is
 * stopping". With `is_cluster_stop`, the request that ordered the stop goes on waiting (api/cluster/shutdown.h). */
void admin_refuse(struct admin *a, bool is_cluster_stop);
bool admin_idle(struct admin *a);
void admin_close(struct admin *a); /* admin_idle(), or its loop has stopped for good */

enum { ADMIN_POOL_OBJECT_SIZE = 128 << 10 };

/* "4+2" for a command that makes a pool, with the object size and min_size that go with it. Whether
 * there is such a code is the state's to say (pool.c). */
struct problem;
bool admin_pool_take_code(struct meta_pool_define *d, const char *text, struct problem *p);

#endif /* ADMIN_ADMIN_H */
