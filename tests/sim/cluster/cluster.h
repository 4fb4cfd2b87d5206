/*
 * A simulated cluster: each node is production code (raft, meta, store, osd,
 * client, net) on three loops of one host, as src/node/node.c wires it, without threads.
 */

#ifndef TESTS_SIM_CLUSTER_H
#define TESTS_SIM_CLUSTER_H

#include "client/net.h"
#include "io/sim/sim.h"
#include "io/sim/verbs.h"
#include "meta/meta.h"
#include "net/removed.h"
#include "osd/osd.h"

/* Those who are no founders are known from the beginning, and start only if somebody starts them.
 */
enum {
    CLUSTER_FOUNDERS = 3,
    CLUSTER_NODES = 5,
    CLUSTER_NODES_USUAL = 4,
    CLUSTER_OSDS = 2 * CLUSTER_NODES, /* the first of each node, then the second of each */
    CLUSTER_SITES =
        3, /* with `has_sites`: node i is in site i % 3, so the last site has only one */
    CLUSTER_WITNESS = 2,
    CLUSTER_PORT = 7400,
    CLUSTER_SCRUB_S = 30,
    CLUSTER_OBJECT = 128 << 10,
    CLUSTER_GONE_MAX = 32,
    CLUSTER_GUESTS_MAX = 15,
    CLUSTER_RAFT_SEGMENT = 512 << 10,
    CLUSTER_OSD_BYTES = 64 << 20, /* small, so that a start reads little, and logs come round */
    CLUSTER_LOG_BLOCKS = 256,     /* of a log device: it is often full */
    CLUSTER_BUFFERS = 16, /* of nets that get no data to write: there are many in one process */
};

/* A new disk comes in the place of one that was lost. */
enum cluster_swap {
    SWAP_NONE,
    SWAP_TELL,   /* the cluster that the old one is lost */
    SWAP_REMOVE, /* the old one from the cluster: before the new one comes, or after it */
    SWAP_ADD,    /* the new one */
};

/* It stops in order (stops.h): each is ended before the next. */
enum cluster_stop_state {
    STOP_NONE,
    STOP_GATEWAY,
    STOP_VOLUMES,
    STOP_OSD,
    STOP_TELL, /* the cluster that the OSD has stopped */
    STOP_LEAD, /* of Raft, if the node has it */
};

struct cluster_stop {
    enum cluster_stop_state state;
    uint64_t until_ns; /* then the next begins anyway */
    struct loop_msg gateway_msg;
    bool gateway_is_done, is_told;
    struct meta_call call;
    struct meta_osd_state osds[2];
};

struct cluster;
struct cluster_node;

struct cluster_osd {
    struct cluster_node *node;
    uint32_t id; /* 0: not added yet */
    const char *path;
    const char *log_path; /* of its log device; NULL: none. Faults of `path` hit it too */
    struct loop *loop;
    struct net *net;
    struct osd *object; /* NULL: it does not run */
    bool has_stopped;   /* in order (stops.h) */
    struct loop_msg stop_msg;
    struct sim_image *kept, *kept_log; /* of its devices, from some time ago; NULL: none */
    uint64_t ballast;  /* blocks that its store only seems to hold, for as long as it is open */
    bool is_cramped;   /* its file finds no room for now: it may fail ... */
    bool gave_up;      /* ... and did, until its node starts again */
    uint64_t gap_last; /* a bad block that its log still needs: a start may give up; 0: none */
    /* Its disk is lost: it failed or was refused, and the process lives. */
    bool may_lose; /* that is to happen: it may */
    bool lost;
    bool rebuilds_space, discards_log; /* at its next start */
    enum cluster_swap swap;
    bool swap_calling;
    struct meta_call fail_call, swap_call;
    uint64_t pgs_lost; /* that had nobody else when an OSD was removed */
    uint32_t disks, gone_count, gone[CLUSTER_GONE_MAX]; /* its ids before */
};

/* A further OSD of a node, which somebody else runs: only connections to it are seen to here. */
struct cluster_guest {
    uint32_t osd;
    struct net *net;
};

struct cluster_node {
    struct cluster *cluster;
    uint32_t id;    /* 1.. */
    uint32_t level; /* the highest that its program knows (meta/level.h); 0: all there are */
    uint32_t starts;
    uint64_t life; /* of its process */
    struct net_removed removed;
    struct verbs *rdma; /* of its process; NULL: none */
    uint32_t wipes;     /* as often it has joined again, under a new id */
    bool joining;       /* join_call is under way, at the node with this index: */
    uint32_t join_at;
    struct meta_call join_call;
    char name[16], location[32];
    bool running;
    bool stopped;  /* it stopped by itself: `fatal` was called */
    bool may_stop; /* of its own accord: its disk was put back, or some reads failed in a row */
    char stopped_why[160];
    struct sim_host *host;
    struct loop *control_loop, *client_loop;
    struct net *control_net, *client_net;
    struct net_acceptor *acceptor;
    struct meta *meta;
    struct loop_timer peers_timer;
    struct meta_peer peers[RAFT_SERVERS_MAX]; /* as it wrote them down last */
    uint32_t peers_count;
    struct client *client;
    /* Of its services (services.c); NULL: there are none in this cluster. */
    struct loop *volumes_loop;
    struct net *volumes_net;
    struct client *volumes_client;
    struct owners *owners;
    struct volumes *volumes;
    struct nbd_server *nbd;
    struct nbd_images_backend *nbd_backend;
    struct nfs_server *nfs;
    struct nfs_volumes_backend *nfs_backend;
    struct nvme_server *nvme;
    struct gw_buffers *nvme_buffers;
    bool switching; /* switch_call is under way */
    struct meta_call switch_call;
    struct meta_pg_change switches[META_LIST_MAX];
    bool condemning; /* dead_call is under way */
    struct meta_call dead_call;
    struct meta_osd_state dead_states[2];
    bool moving; /* move_call is under way */
    struct meta_call move_call;
    struct meta_pg_target moves[META_LIST_MAX];
    struct cluster_stop stop;
    uint32_t guests_count;
    struct cluster_guest guests[CLUSTER_GUESTS_MAX];
};

/* 0: what production code takes. */
struct cluster_options {
    uint32_t nodes; /* that there are or will be */
    uint32_t osds;  /* of each; 0: one */
    uint32_t
        shared_loops; /* a bit for each node, by index, whose OSDs have one loop; else each has its own */
    uint32_t voter_dead_ms;
    uint32_t level; /* of the programs that the nodes begin with */
    uint32_t lease_ms, subwrite_ms;
    uint64_t scrub_s;          /* 0: no scrub */
    uint32_t snapshot_entries; /* of Raft */
    uint32_t recovery_window;
    uint64_t memory;       /* of each store; 0: unlimited */
    uint64_t volume_cache; /* bytes, of each volume; 0: as in production */
    uint64_t osd_bytes;    /* of an OSD's device; 0: a small one */
    /* What else runs in a node's process (services.h); NULL: nothing. */
    void (*services_open)(struct cluster_node *n);
    void (*services_close)(struct cluster_node *n);
    bool volumes, gateways, nfs, nvme; /* of which these */
    bool log_devices, own_log_devices;
    bool defrags_all, defrags_reads;
    uint32_t relays;   /* network loops of each client */
    bool confirms_all; /* every read without a pen tries the local replica (C27) */
    bool checks_pins;
    bool log_device_pages; /* log devices have space for some index pages */
    bool encrypts;
    bool has_hdds;    /* by their class; they are as fast as the others */
    bool has_sites;   /* locations are SITE/NODE; otherwise each is its node's name */
    bool has_witness; /* the OSDs of node CLUSTER_WITNESS are out for good */
    bool rdma;        /* nodes have RDMA devices, and use them */
    bool
        keeps_lost; /* lost OSDs are not removed: if they had the last copy, that would give its data up */
    bool bare; /* no pool comes by itself, and none is waited for; nothing is discarded */
};

struct cluster {
    uint64_t unreadable_layer; /* of which an OSD has last said that no disk gives a block back */
    struct sim *sim;
    struct sim_fabric *fabric;
    struct cluster_options options;
    struct net_identity identity;
    struct cluster_node nodes[CLUSTER_NODES];
    struct cluster_osd osds[CLUSTER_OSDS];
};

/* Bootstraps a cluster of three nodes with an OSD each, and waits until its PGs are active. False:
 * it did not come up. */
bool cluster_create(struct cluster *c, struct sim *sim, const struct cluster_options *options);
void cluster_destroy(struct cluster *c);

/* What its nets say of the node. */
struct net_identity cluster_identity(struct cluster_node *n);

/* A client in a process that is no node. `home`: the node on its machine, or 0. */
void cluster_open_client(const struct cluster *c, struct loop *loop, uint32_t home,
                         struct client_net *out);

void cluster_start_node(struct cluster *c, uint32_t index);
/* The node is down, and what it keeps besides its OSD's disk is lost: it is to join again, under a
 * new id. */
void cluster_wipe_node(struct cluster *c, uint32_t index);
/* False: it has no id yet. Asks for one, so call it now and then. */
bool cluster_node_may_start(struct cluster *c, uint32_t index);
/* Every voter of Raft is there and hears a leader. */
bool cluster_raft_is_whole(struct cluster *c);
/* The process is gone, at this instant. Also frees its memory. */
void cluster_crash_node(struct cluster *c, uint32_t index, bool power_loss);

/* Submit a command at a node and wait, in virtual time. */
bool cluster_command(struct cluster *c, uint32_t index, const struct meta_command *command,
                     struct meta_result *result);

/* The first part of the locations in that site. */
const char *cluster_site_name(uint32_t site);
bool cluster_shares_loop(const struct cluster *c, uint32_t index);
bool cluster_is_witness(const struct cluster *c, uint32_t index);

/* It was started, and may have crashed since. */
bool cluster_has_node(const struct cluster *c, uint32_t index);
/* How many places of cluster.osds are used, by nodes that there are and others. */
uint32_t cluster_osds(const struct cluster *c);
/* The place of the OSD that has this id, or had it before its disk was lost. */
uint32_t cluster_find_osd(const struct cluster *c, uint32_t id);
/* Its node runs, and its device has a store that was made for it. */
void cluster_open_osd(struct cluster_osd *o);
void cluster_make_store(struct cluster_osd *o, const uint8_t uuid[16]);
/* The same files, on any host. */
void cluster_format_devices(const struct cluster_osd *o, struct loop *loop, const uint8_t uuid[16]);
void cluster_forget_kept(struct cluster_osd *o);

/* Of the nodes that run; NULL: none has one. */
const struct map *cluster_newest_map(const struct cluster *c);
/* By the maps of all nodes: every PG is active, and on the OSDs that placement wants. */
bool cluster_is_whole(struct cluster *c);

/* The sum of all PGs' epochs, as this node's OSD knows them. */
uint64_t cluster_epochs(struct cluster *c, uint32_t index);

/*
 * Ask at a node that OSDs of node `to` become primary of every PG they are members of; the answer
 * is not waited for. Returns how many PGs that is about; -1: it cannot be asked there now.
 */
int cluster_switch_primaries(struct cluster *c, uint32_t index, uint32_t to);

/* Tell the cluster, at a node, that OSDs of node `index` are dead that are down there, and live.
 * Not waited for: what was not heard by `deadline_ns` from now on never will be. False: not now. */
bool cluster_declare_dead(struct cluster *c, uint32_t at, uint32_t index, uint64_t deadline_ns);

/* Ask at a node that some PGs be moved: one place of each to an OSD that has none. Not waited for,
 * like the above. */
int cluster_move_pgs(struct cluster *c, uint32_t index);

#endif /* TESTS_SIM_CLUSTER_H */
