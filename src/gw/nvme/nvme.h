/*
 * The NVMe/TCP target: each attached image or snapshot is a subsystem with one namespace.
 *
 * Promise: a command that completes without an error is durable in the cluster. Trouble in the cluster
 * makes a command wait, or closes its controller so that the host retries on another path.
 *
 * Threading: a server per loop; connections move to the loop of their image. Memory: allocated per
 * connection; I/O commands allocate nothing.
 */

#ifndef GW_NVME_NVME_H
#define GW_NVME_NVME_H

#include "client/client.h"
#include "gw/block.h"
#include "net/keys.h"

struct nvme_server;

enum { NVME_OTHERS_MAX = 15, NVME_CONNECTIONS_MAX = 16384 };
enum { NVME_UNPROVEN_MAX = 64 }; /* connections to one subsystem that have not authenticated */

struct nvme_server_config {
    struct loop *loop;
    struct client *client;
    struct net *net;            /* the client's; NULL: no member is asked who its hosts are */
    struct gw_buffers *buffers; /* from gw_block_buffers_init(); may be shared with NBD */
    uint32_t node;
    struct keys keys;               /* unseal the attachments' secrets */
    const char *version;            /* reported as the firmware revision */
    const struct loop_addr *listen; /* NULL: it has no fixed port */
    struct nvme_server *others[NVME_OTHERS_MAX];
    uint32_t others_count;
};

/* Returns the listener's -errno. */
int nvme_server_create(const struct nvme_server_config *config, struct nvme_server **out);
/* A second port. It serves no I/O, so it is no way around a firewall rule for the first. */
int nvme_server_listen_for_discovery(struct nvme_server *s, const struct loop_addr *addr);
/* One more port, of the listener. `discovery` may be NULL, and may fail unnoticed. Returns -errno. */
int nvme_server_open_port(struct nvme_server *s, const struct loop_addr *addr,
                          const struct loop_addr *discovery);
void nvme_server_close_port(struct nvme_server *s);
void nvme_server_end_closed(struct nvme_server *s); /* then on each loop: ends its connections */
/* For the listener. Closes the controllers of all loops, and posts `done_msg` once their paths are
 * released. That needs the cluster, so the caller has a deadline. */
void nvme_server_stop(struct nvme_server *s, struct loop *to, struct loop_msg *done_msg);
/* All loops are dead, and their clients still open. Close the listener first. */
void nvme_server_close(struct nvme_server *s);
void nvme_server_set_keys(struct nvme_server *s, const struct keys *keys); /* on its loop */
void nvme_server_limit(struct nvme_server *s, uint32_t connections_max);

struct nvme_status {
    uint32_t connections, active_paths, standby_paths, requests_in_flight;
    uint64_t connections_total, promotions_total, refused_total, protocol_errors_total;
    uint64_t auth_failures_total, errors_total, read_bytes_total, written_bytes_total;
    struct metric_times read_times, write_times, flush_times, trim_times, zero_times;
};
void nvme_server_status(const struct nvme_server *s, struct nvme_status *out);
uint32_t nvme_server_clients(const struct nvme_server *s, struct gw_client *out, uint32_t max);
/* A row for each active path. */
uint32_t nvme_server_traffic(const struct nvme_server *s, struct gw_traffic *out, uint32_t max);
/* The attachment's id for each path that can carry I/O, active or standby. */
uint32_t nvme_server_paths(const struct nvme_server *s, uint64_t *out, uint32_t max);

extern const struct metric_table nvme_metrics; /* of struct nvme_status */

#endif /* GW_NVME_NVME_H */
