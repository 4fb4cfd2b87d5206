/*
 * The parts of a node, and the thread on which each of them lives:
 *
 *   main       starts and stops everything, one step after the other; in between waits for signals
 *   control    acceptor, control net, meta (and raft), requests of the admin API, the table of OSDs
 *   gateways   up to 16 threads: each a client, its net, and a share of the images and NFS hosts;
 *              the first also listens
 *   s3         up to 16 threads: each a client, its net, and a share of the S3 connections
 *   s3.hash    while large uploads arrive: their hashes
 *   volumes    one thread or a few: each a share of the volumes that this node owns, a net, and a
 *              client of its own; the first also takes the requests for all
 *   disks      one thread or several (disks/loop_plan.h): each some OSDs and their nets
 *   disk-start while a disk is probed or its store starts: what must block (io/aside.h)
 *   databases  one thread for each volume that this node owns: its database, which blocks
 *   MHD        libmicrohttpd's own threads, for the admin socket and for metrics: pass requests on
 *   worker     while a disk is added, or disks are listed: what must block
 *   sealer     while a new map is sealed for the disks (state_copy.h)
 *   keys       while the keys of the disks are tried (key_watch.h)
 *   watchdog   ends the process if the node directory hangs, or a stop takes too long
 *   finder     looks for disks that are not where they were, and opens them
 *
 * main, worker and finder are plain threads. They may block, and use node_thread_call() to have
 * something done on a loop; a loop never waits for them. The table of OSDs is only changed on the
 * control loop. Only plain threads start OSDs: main before the finder runs, then whoever holds
 * `osds_lock`. So that thread may also read the table.
 *
 * Stopping (R7). First, the gateway finishes what is in flight; then the volumes, which the gateway
 * asks; then the OSDs, to which both write. The cluster is told, and Raft leadership is handed
 * over. Only then, the listener is closed, so that "connection refused" means that nothing here
 * serves any more. In the end, all loops are halted, and what is on them is freed: volumes end
 * their threads, then their nets go.
 */

#ifndef NODE_INTERNAL_H
#define NODE_INTERNAL_H

#include <stdatomic.h>

#include "admin/admin.h"
#include "admin/metrics/metrics.h"
#include "client/net.h"
#include "gw/nbd/nbd.h"
#include "gw/nbd/tls.h"
#include "gw/nfs/nfs.h"
#include "gw/nvme/nvme.h"
#include "gw/s3/s3.h"
#include "io/aside.h"
#include "io/child.h"
#include "io/disks.h"
#include "meta/state/state.h"
#include "net/ident_service.h"
#include "net/removed.h"
#include "node/cluster_stop.h"
#include "node/config/conf.h"
#include "node/clients/console.h"
#include "node/disks/disk_key.h"
#include "node/disks/disk_record.h"
#include "node/monitor/health.h"
#include "node/history.h"
#include "node/older.h"
#include "node/disks/key_watch.h"
#include "node/disks/loops.h"
#include "node/clients/listen.h"
#include "node/disks/state_copy.h"
#include "host/thread.h"
#include "osd/osd.h"
#include "store/store.h"
#include "volume/owner.h"
#include "volume/volume.h"
#include "node/security/host_keys.h"
#include "node/security/master_keys.h"
#include "node/security/removal.h"

enum {
    NODE_OSDS_MAX = ADMIN_OSDS_MAX,
    NODE_DISK_SIZE_MIN = STORE_SIZE_MIN,
    NODE_DISK_ANSWER_S = 5, /* a disk that says nothing for so long is left alone */
    NODE_OSD_START_MS = 20000,
    NODE_COMMAND_MS = 10000,
    NODE_STOP_COMMAND_MS = 1500,
};

#define NODE_DISK_SIZE_MAX (1ull << 46) /* as large as was tried, with the log that goes with it */

struct node;

enum node_osd_outcome {
    NODE_OSD_STARTING,
    NODE_OSD_SERVING,
    NODE_OSD_FAILED, /* it is opened again when its disk is found */
    NODE_OSD_BROKEN, /* a write to its device failed: it never comes back */
    NODE_OSD_GONE,   /* it was removed from the cluster, or is another node's now */
};

/* An OSD tells the cluster of data that it cannot mend (damage.c): one thing at a time. */
struct node_damage {
    atomic_bool is_busy; /* the rest is the control loop's */
    const char *prefix;  /* of the setting's name */
    uint64_t root, shown_days;
    struct loop_msg msg;
    struct meta_call call;
    char name[META_NAME_MAX], where[24];
};

/* What is found out before an OSD's store opens (probe.c). */
struct osd_probe {
    struct aside aside;
    int error;
    char refusal[2 * PROBLEM_TEXT_MAX + 2];
    bool has_keys; /* also if they did not open the disk */
    struct osd_keys keys;
};

/* A net on one of the disks' loops, which stays until the node ends, and the OSD that uses it. */
struct node_osd {
    struct node *node;
    _Atomic uint32_t id; /* changes when the next disk takes the place of one that is gone */
    char path[NODEDIR_PATH_MAX];
    char class[DISK_CLASS_MAX];
    atomic_bool index_on_hdd; /* when it began to serve */
    struct disk_mark device;  /* none: a file. Written before it serves */
    struct disk_label label;  /* likewise */
    bool has_ram_log;         /* a reboot would lose its log device. Likewise */
    uint64_t host_memory;     /* or the limit of its container, when it was started */
    uint64_t memory;          /* the budget with which its store is opened */
    struct disk_loop *loop;
    bool is_hdd; /* when its loop was chosen */
    struct net *net;
    struct osd *osd; /* on its loop; NULL: it is not open */
    struct osd_relay relay;
    struct osd_keys keys;
    struct disk_note note;

    /* Before its store is opened, the control loop finds out whose it is, and tells the OSD's. */
    struct meta_call call_look;
    struct loop_timer look_timer;
    struct loop_msg msg_proceed;
    bool is_ours;
    bool is_dispensable; /* by the same map: osd_is_dispensable() */
    struct osd_probe probe;

    /* On the control loop, told by the OSD's. */
    enum node_osd_outcome outcome;
    bool is_locked; /* its last start lacked the key */
    uint32_t incarnation;

    /* From the OSD's loop to the control loop: it serves. Sent once in each of its lives; the
     * newest counts. */
    struct loop_msg msg_serving;
    atomic_bool serving_posted; /* and not taken yet: the message may not be posted again */
    atomic_uint serving_incarnation;
    /* Once in each of its lives. */
    struct loop_msg msg_failed;
    int error;
    bool can_discard_log; /* with the error -EBADMSG */
    struct loop_timer broken_timer;
    struct meta_call call_failed; /* tells the cluster that its device failed */
    char why[PROBLEM_TEXT_MAX];   /* of the failure */
    sem_t settled;                /* the first outcome has arrived at the control loop */

    struct node_damage damage;

    bool is_closed; /* under osds_lock: it has failed and let go of its disk */
    /* On the control loop: when it was started last, and how often it has failed in a row. */
    uint64_t started_ns;
    uint32_t failures;
    /* The incarnation that its disk came to, which is an older state; 0: is not. */
    uint32_t refused;

    struct loop_msg msg_stop, msg_stopped;
    sem_t stopped;
};

/* Replacing the cluster's certificates (rotate.c). */
enum { ROTATION_TELLS = 16 };

struct rotation {
    struct keys keys; /* as they are stored; main changes them on the control loop */

    /* The control loop's. */
    uint8_t offer[32]; /* the next secret, until main has stored it */
    bool is_offered;
    /* Leading: of the secret that this node made; which state the answers are about, and whose are there. */
    char made[KEYS_PRINT], told_of[META_NAME_MAX];
    bool is_done[META_NODES_MAX + 1];
    struct rotation_tell {
        struct rotation *rotation;
        uint32_t node; /* 0: free */
        char text[META_NAME_MAX];
        uint8_t body[33];
        struct rpc_call call;
    } tells[ROTATION_TELLS];
    struct meta_call call;
    bool is_proposing;
    char was[META_NAME_MAX], value[META_NAME_MAX];
    struct master_key_change changes[MASTER_KEY_KINDS];
};

/* A loop of the client protocols. */
struct gateway {
    struct node *node;
    struct node_thread thread;
    char name[16]; /* of the loop: "gateway", "gateway.1" */
    struct client_net client;
    struct volumes *volume_calls; /* to whoever owns a volume */
    struct nbd_images_backend nbd_backend;
    struct nbd_server *nbd;         /* NULL: --nbd off */
    struct nvme_server *nvme;       /* NULL: --nvme off */
    struct gw_buffers nvme_buffers; /* only if there are none of NBD to share */
    struct nfs_volumes_backend nfs_backend;
    struct nfs_server *nfs; /* NULL: --nfs off */
    struct s3_server
        *s3; /* only the first loop names it, and it runs on those of S3; NULL: --s3 off */
    struct map_feed settings;
    const struct map *map; /* that it was told last; may be NULL */
};

/* A loop of the S3 gateway. */
struct node_s3_loop {
    struct node *node;
    struct node_thread thread;
    char name[16]; /* "s3", "s3.1" */
    struct client_net client;
    struct volumes *volume_calls;
    struct s3_volumes_backend backend;
};

/* A loop of the volumes that this node owns. */
struct volumes_loop {
    struct node *node;
    struct node_thread thread;
    char name[16]; /* "volumes", "volumes.1" */
    struct client_net client;
    struct owners *owners;
    struct keys keys; /* this loop's copy of rotation.keys */
};

/*
 * Runs a command of this program for one job of the cluster at a time (runner.c); main's. It is a process of its own, so
 * the node's memory and loops know nothing of it. Nothing is handed over when another node leads.
 */
struct runner {
    struct child child;
    uint32_t subject; /* the number of its job, or of the last one; not 0 */
    char name[META_NAME_MAX];
    uint32_t lane;    /* it runs only the jobs of this lane (admin/jobs/job.h) */
    uint32_t stuck_s; /* the process is stuck after so long without output; 0: never */
    int output;       /* with `stuck_s`: the pipe from its standard output */
    uint64_t heard_s; /* when it was started, or last printed something */
    struct runner_rest {
        uint32_t subject, len_s;
        uint64_t end_s;
    } rests[META_SETTINGS_MAX]; /* one for each job that there can be */
};

struct node {
    struct node_conf conf;
    struct identity identity;
    struct net_identity net_identity;
    struct node_host_keys host_keys;
    struct net_removed removed;
    struct node_history history;
    struct node_older older;
    struct cluster_stop cluster_stop;
    bool is_encrypted; /* all nodes know TLS */
    enum rdma_obstacle rdma_obstacle;
    bool is_io_flusher;
    atomic_bool lacks_io_flusher; /* it is none, and the host has kernel clients */
    uint32_t incarnation;
    struct nbd_tls *nbd_tls;

    struct nodedir_peers peers; /* as they were last written down; main's */
    struct job_lane *lanes;     /* of jobs.c; main's */
    struct runner *trials;      /* one for each backup target; NULL until there is one */

    /* Control loop. */
    uint32_t targets_untried; /* backup targets, by this node */
    struct node_thread control;
    struct net_acceptor *acceptor;
    struct net *control_net;
    struct net *volumes_route; /* that of the first volumes loop, once it serves */
    struct meta *meta;
    struct admin *admin;
    struct node_health *health;       /* there once meta is */
    struct metrics *metrics;          /* NULL: --http off */
    uint64_t started_ms;              /* since 1970 */
    uint32_t connections_most;        /* of each protocol, by the descriptors that there are */
    atomic_ullong dir_size, dir_free; /* bytes of the file system of the node directory */
    uint32_t osds_count;
    struct node_osd *osds[NODE_OSDS_MAX];
    struct disk_loops disk_loops;
    struct rotation rotation;
    struct list surveys;  /* of the control loop: io/survey.h */
    struct list says_all; /* of activity.c */
    pthread_mutex_t osds_lock;
    atomic_uint migrating_osd; /* whose turn it is; 0: nobody's */
    struct finder *finder;
    struct state_copy *state_copy;
    struct disk_records disk_records;
    struct key_watch key_watch;
    struct disk_keys disk_keys;
    struct node_removal removal;
    struct ident_service ident_service;
    struct node_console console;
    struct node_listen listen;
    struct map_feed control_settings;
    uint32_t backups_ordered; /* jobs that waited for their first worker in the last map */

    /* Gateway loops. The first one also does what the admin API wants of a client. */
    struct gateway gateways[NODE_GATEWAYS_MAX];
    uint32_t gateways_count;
    struct loop_addr nbd_bound; /* zero: no port, or it could not be had */
    struct loop_msg msg_nbd_stopped, msg_nvme_stopped, msg_nfs_stopped, msg_s3_stopped;
    uint32_t servers_left; /* that have something in flight; the control loop's */
    sem_t servers_stopped;
    struct list fences;    /* struct fence_job of fence.c */
    struct list snapshots; /* struct snapshot_job of snapshot.c */
    struct list usages;    /* struct usage_job of usage.c */
    struct list blanks;    /* struct blank_job of blank.c */

    struct node_s3_loop *s3_loops;
    uint32_t s3_loops_count; /* 0: --s3 off */

    struct volumes_loop volumes[OWNERS_LOOPS_MAX];
    uint32_t volumes_count;

    /* The worker, on the control loop. */
    struct list jobs; /* the first is under way */
    struct admin_disk *disk;
    char disk_again_path[HTTP_PATH_MAX]; /* the last that was to be numbered, until it was linked */
    uint8_t disk_again_uuid[16];
    pthread_t worker;
    bool worker_started;
    struct loop_msg msg_worker_done;
};

/* ---- osd.c: on a plain thread ---- */

/* Calls from `from`, a net of `thread`, to `peer` go to the peer's net `to` without a socket. */
void node_link(struct node_thread *thread, struct net *from, net_endpoint peer, struct net *to);

/* Start serving the store at `path` as OSD `id`, with a loop, a net, and links to the other nets
 * of the process; or start it again, after node_osd_let_go(). The store opens in the background,
 * once the cluster has said that the disk is of this node. Only `disk add` takes it from another:
 * it gives `added`, and gets the OSD there. */
int node_osd_start(struct node *n, uint32_t id, const char *path, struct node_osd **added,
                   struct problem *p);

/* Under osds_lock. Returns -1 with the problem if the node can serve no further disk. */
int node_osd_check_place(struct node *n, struct problem *p);

struct node_osd *node_osd_find(struct node *n, uint32_t id); /* NULL: it has no place here */

/* Close an OSD that has failed, under osds_lock. False: something still uses it; try again
 * later. */
bool node_osd_let_go(struct node_osd *o);

/* The device of an OSD that serves is not there any more. */
void node_osd_device_gone(struct node_osd *o);
bool node_osd_on_unreadable(void *osd, uint64_t layer); /* osd_config.unreadable */
bool node_osd_on_differs(void *osd, uint64_t layer);    /* osd_config.differs */

/* Start every disk that the node directory names. One that cannot be served is logged. */
int node_osds_start_all(struct node *n, struct problem *p);

/* Serve no more: 0 when all have nothing in flight, within `ms`. */
void node_osds_stop(struct node *n, uint32_t ms);
void node_osds_free(struct node *n);

/* ---- osd.c: on the control loop ---- */

struct net *node_osd_route(struct node *n, uint32_t id);
/* NULL, with the problem: it is down, or on another node. */
struct node_osd *node_osd_serving(struct node *n, uint32_t id, struct problem *p);

/* ---- probe.c: on the OSD's loop ---- */

/* Ends with osd_proceed(). */
void node_osd_probe_and_open(struct node_osd *o);

/* ---- host_risks.c ---- */

void node_check_kernel_clients(struct node *n);                         /* now and then, on main */
struct host_risks node_host_risks(struct node *n, const struct map *m); /* on the control loop */

/* ---- query.c ---- */

/* admin's osds: on the control loop, asks the loops of the OSDs. */
void node_osds_query(void *node, struct admin_osds *q);

/* ---- runner.c, on main ---- */

const struct map *runner_map_if_leading(struct node *n); /* on control; else NULL */
int runner_start(struct runner *r, uint32_t subject, const char *name, const char *const words[]);
bool runner_has_ended(struct runner *r, int *code); /* once. `code`: as a shell has it */
void runner_stop(struct runner *r);
bool runner_is_stuck(struct runner *r, uint64_t now_s); /* reads its output: call it every step */
/* The last job is not run for a while: twice as long as the last time, up to `most_s`. */
void runner_rest(struct runner *r, uint32_t most_s);
struct runner_rest *runner_rest_of(struct runner *r, uint32_t subject); /* NULL: it has had none */
uint64_t runner_now_s(void);

/* ---- jobs.c, on main ---- */

bool node_jobs_step(struct node *n); /* true: there are jobs to look after */
void node_jobs_close(struct node *n);
void node_jobs_see_map(struct node *n, const struct map *m); /* on the control loop */

/* The same for this node's trials of backup targets (backup_trials.c). */
bool node_trials_step(struct node *n); /* true: there are targets */
void node_trials_close(struct node *n);
void node_trials_see_map(struct node *n, const struct map *m); /* on the control loop */

struct job_kind;
struct job_view;
struct job_choice {
    uint32_t id; /* of the job that is to run now; 0: none */
    bool has_jobs;
    char name[MAP_SUBJECT_MAX];
};
/* Of the runner's lane: the running job; else an urgent one; else the one that has been due longest; else the oldest. */
struct job_choice node_job_choose(struct runner *r, const struct job_kind *kind,
                                  const struct job_view *view, uint64_t now_s);

/* ---- rotate.c ---- */

int node_keys_open(struct node *n, struct problem *p);
/* Now and then, by main. True: soon again. */
bool node_rotate(struct node *n);
/* On the control loop. False: it is another kind of request. */
bool node_rotate_handle(struct node *n, struct rpc_request *req);

/* ---- activity.c: on the control loop ---- */

/* admin's say: asks all nodes. */
void node_say(void *node, struct admin_say *q);
/* False: the request is not about that. */
bool node_say_handle(struct node *n, struct rpc_request *req);
void node_says_free(struct node *n); /* all loops are halted */

/* ---- settings.c ---- */

void node_settings_start(struct node *n); /* on a plain thread, when all servers are there */
json_t *node_say_settings(void *gateway); /* on its loop: what counts on this node */

/* ---- find.c: on a plain thread ---- */

int node_finder_start(struct node *n, struct problem *p);
void node_finder_stop(struct node *n); /* from now on, it starts nothing */

/* ---- disk.c ---- */

/* Write down where the disk of an OSD is: osd/ID in the node directory. Returns -errno. */
int node_disk_link(struct node *n, struct loop *loop, uint32_t osd, const char *path);
int node_disk_unlink(struct node *n, struct loop *loop, uint32_t osd);
/* Reads that link without touching the disk. */
void node_disk_last_path(const struct node *n, uint32_t osd, char path[NODEDIR_PATH_MAX]);

/* admin's disk_add: on the control loop, hands it to the worker. */
void node_disk_add(void *node, struct admin_disk *d);

/* ---- list.c ---- */

/* admin's disks: the same. */
void node_disks_list(void *node, struct admin_disks *q);

/* ---- known.c ---- */

struct disk_known {
    bool is_known;           /* the cluster gave the disk of that uuid that number, … */
    uint32_t node;           /* … and it is of this node */
    bool needs_claim;        /* another node may still have it open (store/claim.h) */
    bool is_removed;         /* it did, and the OSD has left the cluster since */
    bool has_failed;         /* for good */
    bool is_old;             /* an older state of what that OSD has served with since */
    bool is_served, is_down; /* this node serves that OSD, or did … */
    bool is_same;            /* … with the disk at this path, not with a copy */
    bool is_starting;        /* is_served, but it may still fail to open */
    bool is_twin;            /* that OSD is up with another disk that looks the same: with this very
                                one, maybe, through another path or from another host */
};

/* On a plain thread; `store` is as store_probe() says. */
void node_disk_known(struct node *n, const char *path, const struct store_format *store,
                     struct disk_known *out);

/* ---- grow.c ---- */

/* admin's disk_grow: on the control loop, hands it to the worker. */
void node_disk_grow(void *node, struct admin_disk *d);

/* ---- worker.c ---- */

struct node_job {
    /* Set by the caller. */
    void (*run)(struct node_job *j);  /* on the worker; may block */
    void (*done)(struct node_job *j); /* on the control loop */

    struct node *node;
    struct list link;
    struct loop *loop;      /* for the blocking calls of run() */
    struct problem problem; /* run() may set it; if it could not be called, it says why */
};

/* On the control loop: when those before it are done. */
void node_job_start(struct node *n, struct node_job *j);

/* ---- fence.c ---- */

/* admin's image_fence: from the control loop, to the client, and back. */
void node_image_fence(void *node, struct admin_fence *f);
void node_fences_free(struct node *n);
/* snapshot.c */
void node_image_snapshot(void *node, struct admin_snapshot *s);
void node_snapshots_free(struct node *n);
void node_image_usage(void *node, struct admin_usage *u);
void node_usages_free(struct node *n);
/* blank.c */
void node_image_blank(void *node, struct admin_blank *ask);
void node_blanks_free(struct node *n);

/* ---- ask.c ---- */

/* The volume_ask of admin: goes from the control loop to the gateway's, and back. */
void node_volume_ask(void *node, struct admin_ask *q);

/* ---- control.c: commands from plain threads ---- */

/* Wait until the map has all that was committed before. False: not within some seconds. */
bool node_catch_up(struct node *n);

/* Submit a command and wait for at most `ms`. What it points to must live until then. */
void node_command(struct node *n, const struct meta_command *command, uint32_t ms,
                  struct meta_result *result);

/* Write down who is in the Raft group, if that has changed. */
void node_remember_peers(struct node *n);

/* ---- encrypt.c ---- */

int node_encrypt_open(struct node *n, struct problem *p);     /* for the connections of all nets */
int node_certificate_open(struct node *n, struct problem *p); /* before any HTTPS server */
int node_certificate_need(struct node *n, struct problem *p); /* for one that starts later */
int node_encrypt_check(const struct node_conf *conf,
                       struct problem *p); /* the files that it names */
/* The device that the node file names; without it, all goes over TCP. */
void node_rdma_open(struct node *n);
void node_rdma_close(struct node *n); /* all nets are destroyed */
void node_demand_tls(struct node *n); /* once every node knows it */

/* Until the ports of a node that was killed in this directory are free. */
void node_await_leftovers(struct node *n);

/* Start the parts of the control loop, in order; the problem says which one failed. */
int node_control_start(struct node *n, struct problem *p);
int node_admin_start(struct node *n, struct problem *p);

/* Speak with the other nodes. Last, because they count on a new node from then on. */
void node_control_meet(struct node *n);

/* Is the node up, as far as this one knows? Called on the control loop. */
bool node_is_up(void *node, uint32_t id);

/* Fills in why we cannot listen, and returns -1. `option` is the one that chooses another
 * address. */
int node_cannot_listen(int error, const char *where, const char *whom, const char *option,
                       struct problem *p);
int node_cannot_listen_at(int error, const struct loop_addr *addr, const char *whom,
                          const char *option, struct problem *p);

/* ---- metrics.c: on a plain thread ---- */

int node_metrics_start(struct node *n, struct problem *p);
/* All loops that have figures, and the tables of these; on the control loop. */
extern const struct metric_table *const node_metric_tables[];
uint32_t node_metrics_sources(void *node, struct metrics_source out[METRICS_SOURCES_MAX]);

/* dir_space.c, on main: these may hang. */
int node_check_space(const char *dir, struct problem *p); /* is there enough for a start? */
/* Measures the file system of the node directory, and refills the reserve. */
void node_measure_dir(struct node *n);

/* Free what they hold. The loops are halted. */
void node_control_free(struct node *n);

/* ---- gateway.c: on a plain thread ---- */

/* Of a loop that is only a client. No other loop of the cluster has it, if `number` is unique in the node. */
net_endpoint node_client_endpoint(const struct node *n, uint32_t number);
/* On `loop`: makes it such a client. -errno */
int node_client_open(struct node *n, struct loop *loop, uint32_t number,
                     const struct relay_config *relays, struct client_net *client,
                     struct volumes **volume_calls);
int node_gateways_start_threads(struct node *n); /* -errno */
int node_gateway_start(struct node *n, struct problem *p);
/* Where hosts that are given no port look for the target at `nvme`. Port 0: nowhere. On any thread. */
struct loop_addr node_nvme_discovery_address(const struct node_conf *conf,
                                             const struct loop_addr *nvme);
/* Serve what is in flight, drop the connections; within `ms`. */
void node_gateway_stop(struct node *n, uint32_t ms);
void node_gateways_end_threads(struct node *n);
void node_gateway_free(struct node *n);
void node_gateways_destroy_threads(struct node *n);
/* Calls of all gateways to `peer` go to its net `to` without a socket. */
void node_gateways_link(struct node *n, net_endpoint peer, struct net *to);

/* ---- s3.c: for gateway.c ---- */

int node_s3_start_threads(struct node *n);                                    /* -errno */
int node_s3_start_clients(struct node *n, const struct relay_config *relays); /* -errno */
int node_s3_listen(struct node *n, struct s3_server **out);                   /* -errno */
void node_s3_link(struct node *n, net_endpoint peer, struct net *to);
void node_s3_end_threads(struct node *n);
void node_s3_free(struct node *n); /* after the server */
void node_s3_destroy_threads(struct node *n);

/* ---- volume.c: on a plain thread ---- */

int node_volumes_start_threads(struct node *n); /* after those of the gateways; -errno */
/* Call it after the gateway's start and before that of the OSDs: each links itself with those that
 * exist. */
int node_volumes_start(struct node *n, struct problem *p);
/* Answer what is in flight, within `ms`, and take no more. */
void node_volumes_stop(struct node *n, uint32_t ms);
void node_volumes_end_threads(struct node *n);
void node_volumes_free(struct node *n);
void node_volumes_destroy_threads(struct node *n);
/* Calls of all their loops to `peer` go to its net `to` without a socket. */
void node_volumes_link(struct node *n, net_endpoint peer, struct net *to);

uint64_t node_host_memory(void); /* bytes; 0: unknown */

#endif /* NODE_INTERNAL_H */
