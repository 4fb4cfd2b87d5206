/*
 * The NFS gateway: volumes over NFS versions 3, 4.1 and 4.2, with MOUNT version 3 on the same TCP port.
 *
 * Promise: what is answered is done and durable in the whole cluster, and every gateway sees it. A
 * handle is good at every gateway, for as long as its file exists. A call that changes names or
 * attributes is executed once, also when its client sends it again, over another connection or to
 * another gateway. Trouble of the cluster makes a call wait; when nobody can say any more whether
 * it was done, the connection ends without an answer, and the client sends it again.
 *
 * Limits: connections, 64 calls in flight per connection and volume, memory for all together. At a limit
 * we stop reading from the socket, but not for long if other volumes need it (README.md, F7).
 *
 * Threading: a server has one loop, and one that listens may give hosts to `others` (loops.c). Memory: all of it is reserved by nfs_server_create().
 */

#ifndef GW_NFS_NFS_H
#define GW_NFS_NFS_H

#include "base/metric.h"
#include "gw/nfs/groups.h"
#include "gw/nfs/proto.h"
#include "volume/fs/fs.h"
#include "volume/volume.h"

enum nfs_squash { NFS_SQUASH_NONE = 1, NFS_SQUASH_ROOT, NFS_SQUASH_ALL }; /* who becomes nobody */

/* What a client may do with a volume. */
struct nfs_export {
    enum nfs_squash squash;
    bool read_only;
    bool any_port;                /* else only from ports below 1024, which are root's */
    uint32_t pool;                /* of the volume */
    bool server_groups, has_anon; /* as in struct map_export */
    uint32_t anon_uid, anon_gid;
    struct map_network network;
};

/* A request to the owner of a volume. The caller's until done(). */
struct nfs_meta {
    uint64_t volume;
    struct fs_request request;
    /* Who asks, and which of its calls this is: under the same two a request that changes something
     * is executed once, and its recorded reply given again. */
    uint64_t client_id, call_id;
    bool changes, repeats; /* volume.h */
    uint32_t write;        /* the same */
    uint64_t conn_ns;      /* the same */
    uint8_t *memory; /* what the reply's slices point to, and what the backend needs meanwhile */
    uint32_t memory_size;
    void (*done)(struct nfs_meta *m);
    /* 0: there is a reply; -ENOENT: no such volume. All else: nobody knows whether it was done. */
    int result;
    struct fs_reply reply;
    uint64_t owner_epoch;
    uint32_t copy_ms, known_ms; /* volume.h */
    /* The backend's. */
    struct volume_call call;
    struct nfs_backend *backend;
    struct loop_timer retry;
};

struct nfs_backend {
    /* By the network of `client` that says most. -ENOENT: no such volume; -EACCES: not for this
     * client; -EAGAIN: not known yet. */
    int (*find_export)(struct nfs_backend *b, uint64_t volume, const struct loop_addr *client,
                       struct nfs_export *out);
    /* The first volume after *volume (0 to begin), which becomes its number. False: no more. */
    bool (*next)(struct nfs_backend *b, uint64_t *volume, char name[META_NAME_MAX]);
    void (*ask)(struct nfs_backend *b, struct nfs_meta *m);
    void (*submit)(struct nfs_backend *b, struct volume_io *io); /* as volume_io_start() */
    /* As volume_call_cancel() and volume_io_cancel(). NULL: everything ends soon. */
    void (*cancel)(struct nfs_meta *m, struct volume_io *io);
    /* 0: version 4.1 is offered; -ENOTSUP: it is not; -EAGAIN: not known yet. NULL: it is not. */
    int (*check_v4)(struct nfs_backend *b);
};

/* The volumes of a cluster. */
struct nfs_volumes_backend {
    struct nfs_backend base;
    struct loop *loop;
    struct client *client;
    struct volumes *volumes;
    struct nfs_groups groups;
};
void nfs_volumes_backend_init(struct nfs_volumes_backend *b, struct loop *loop,
                              struct client *client, struct volumes *volumes);
void nfs_volumes_backend_deinit(struct nfs_volumes_backend *b);

struct nfs_server;

enum { NFS_OTHERS_MAX = 15 };

struct nfs_server_config {
    struct loop *loop;
    struct nfs_backend *backend;
    struct net *net;          /* through which its data goes; may be NULL */
    struct loop_addr listen;  /* port 0: any free one */
    uint32_t node;            /* its ID in the cluster */
    uint8_t secret[32];       /* the cluster's: handles are signed with it */
    uint32_t connections_max; /* 0: 4096 */
    uint64_t memory_max;      /* bytes of buffers; 0: 64 MiB. With sharers, it takes 5/8 of that */
    uint32_t sharers;         /* so many servers are one gateway; 0: 1 */
    bool no_port;             /* it is made first, to be one of the `others` of the last */
    /* From now on, they are stopped and closed with this one. */
    struct nfs_server *others[NFS_OTHERS_MAX];
    uint32_t others_count;
    /* If set: a client on this host counts as coming from the address that it connected to. */
    bool (*is_local)(const struct loop_addr *client);
};

/* -errno of the listener. `bound`: the address in use. */
int nfs_server_create(const struct nfs_server_config *config, struct nfs_server **out,
                      struct loop_addr *bound);

/* Say at this address, over TCP and UDP, where the server listens (portmap.h). -errno: somebody else
 * does, or this process may not use the port. */
int nfs_server_map_ports(struct nfs_server *s, const struct loop_addr *at);

/* Or have the rpcbind of this host say it, whenever one runs, until the server stops (rpcbind.h).
 * -errno: there is no thread for that. */
int nfs_server_register(struct nfs_server *s);

struct nfs_port_config {
    struct loop_addr addr;
    bool has_udp;        /* for locks and reboot notices */
    bool has_portmapper; /* its own, or else the host's rpcbind, as far as either is possible */
};

/* One more port, of a server that listens and is not registered. It always has the same IP address. Returns -errno. */
int nfs_server_open_port(struct nfs_server *s, const struct nfs_port_config *config);
void nfs_server_close_port(struct nfs_server *s);
void nfs_server_end_closed(struct nfs_server *s); /* then on each loop: ends its connections */

/* Orderly stop: accept nobody, start nothing new, answer what is in flight, drop the connections.
 * Then `done_msg` is posted to `to`. The caller has a deadline, and may close without it. */
void nfs_server_stop(struct nfs_server *s, struct loop *to, struct loop_msg *done_msg);

void nfs_server_close(struct nfs_server *s); /* its loops are dead, but not destroyed */

struct nfs_status {
    uint32_t connections, calls_in_flight;
    uint64_t connections_total, compounds_total;
    /* Calls that were answered, and those of them with an error. Neither NULL nor MOUNT. */
    uint64_t calls_total[NFS_PROCEDURES], errors_total[NFS_PROCEDURES];
    /* Of those without an error: READ, WRITE, what else changes a file system, and what does not */
    struct metric_times read_times, write_times, change_times, look_times;
    uint64_t read_bytes_total, written_bytes_total;
    uint64_t memory_bytes, memory_bytes_max;
};
/* On its loop: serve no more clients than that at once, and close a connection that is idle for so
 * long; from now on. */
void nfs_server_limit(struct nfs_server *s, uint32_t connections_max, uint64_t idle_ns);

/* Of this loop. Connections all count at the one that listens. */
void nfs_server_status(const struct nfs_server *s, struct nfs_status *out);

extern const struct metric_table nfs_metrics; /* of struct nfs_status */

#endif /* GW_NFS_NFS_H */
