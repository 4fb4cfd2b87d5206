/* The configuration of a node. The command line overrides the environment, then come the node file,
 * what the node remembers of its last run, and the defaults (DESIGN.md section 17). */

#ifndef NODE_CONFIG_CONF_H
#define NODE_CONFIG_CONF_H

#include <stdio.h>

#include "base/log.h"
#include "gw/nbd/proto.h"
#include "host/nodedir.h"
#include "io/lookup.h"
#include "node/node.h"
#include "store/store.h"

enum {
    NODE_SOCKET_MAX = 108, /* what the kernel takes, with the terminator */
    NODE_DOMAINS_MAX = 1024,
    NODE_CONTACTS_MAX = 8,
    NODE_GATEWAYS_MAX = 16
};

/* Where the node listens for whom. */
enum conf_port {
    CONF_PORT_LISTEN,
    CONF_PORT_NBD,
    CONF_PORT_NFS,
    CONF_PORT_S3,
    CONF_PORT_HTTP,
    CONF_PORT_NVME
};
enum { CONF_PORTS = CONF_PORT_NVME + 1 };

/* Which connections between nodes are encrypted. */
enum conf_tls { CONF_TLS_ON /* those to other hosts */, CONF_TLS_ALWAYS, CONF_TLS_OFF };

struct node_conf {
    char dir[NODEDIR_PATH_MAX];
    char name[META_NAME_MAX];     /* empty: the identity's */
    char location[META_NAME_MAX]; /* empty: the node's name */
    char admin[512];
    bool admin_of_env; /* SKERRY_ADMIN says it, which may mean a node to ask */
    bool listen_given, advertise_given, nbd_given, nfs_given, s3_given, http_given;
    /* A node file says where, and no option. Without that line it is the default again. */
    bool from_file[CONF_PORTS];
    bool nbd_off; /* no port for NBD clients */
    bool nfs_off, s3_off, http_off;
    bool s3_tls, http_tls; /* HTTPS */
    enum nbd_tls_rule nbd_tls;
    char nbd_keys[NODEDIR_PATH_MAX]; /* empty: clients show none */
    bool http_api;                   /* the admin API is served there, too */
    char certificate[NODEDIR_PATH_MAX],
        certificate_key[NODEDIR_PATH_MAX];    /* empty: the cluster's */
    char certificate_names[NODE_DOMAINS_MAX]; /* more names in the cluster's */
    bool s3_private;                          /* no bucket or object is public */
    bool nfs_hairpin;                         /* see nfs_server_config.is_local */
    bool portmapper_given, portmapper_off;
    bool nvme_given, nvme_off, nvme_discovery;
    struct loop_addr listen, advertise, nbd, nfs, s3, http, nvme;
    struct loop_addr portmapper;        /* if given */
    char nbd_socket[NODE_SOCKET_MAX];   /* a unix socket for them; empty: none */
    char s3_domains[NODE_DOMAINS_MAX];  /* as in s3_server_config; empty: none */
    bool log_given, scrub_period_given; /* else, the cluster's settings count */
    enum log_level log_level;
    enum loop_kind io;
    uint32_t s3_workers;                 /* 0: by the host's size */
    uint32_t loops;                      /* of the gateways; 0: by the host's size */
    uint32_t disk_loops;                 /* likewise (disks/loop_plan.h) */
    uint64_t busy_poll_ns;               /* 0: off */
    uint64_t scrub_period_s, scrub_rate; /* of each disk; 0: none, and the
                                            cluster's setting */
    enum store_discard discard;
    char key_dir[NODEDIR_PATH_MAX], key_command[NODEDIR_PATH_MAX]; /* host/kek_source.h */
    char key_name[KEK_NAME_MAX]; /* for new disks; empty: the cluster decides */
    enum conf_tls tls;
    char rdma[64]; /* a device, or "auto"; empty or "off": none */
    uint8_t rdma_traffic_class;
    struct lookup_name contacts[NODE_CONTACTS_MAX];
    uint32_t contacts_count;
    bool refusals_ignored;
    uint32_t lease_ms, write_ms, silence_ms, election_ms; /* 0: the defaults */
    /* The first line that is valid but cannot be what its author meant; empty: none. It fails a check. A start only
     * warns, because released versions accept such files. */
    char mistake[PROBLEM_TEXT_MAX];
    char warning[PROBLEM_TEXT_MAX]; /* likewise, but the check passes */
};

/* Is this file right? If it can be parsed, its effective values are printed to `values`, which may be NULL. */
int node_conf_check(const char *path, FILE *values, struct node_conf *out, struct problem *p);

/* Everything but what the node directory remembers. `admin` stays empty if no socket is named. */
int node_conf_read(const struct node_options *c, struct node_conf *out, struct problem *p);

extern const char *const conf_port_names[CONF_PORTS];

/* Fill in what was not given, from the identity and from the ports of the last run. */
int node_conf_complete(struct node_conf *conf, const struct identity *id, struct problem *p);

#endif /* NODE_CONFIG_CONF_H */
