/* The arguments of commands about hosts. Keys are fingerprints. The result's id is the host's. */

#ifndef META_ARGS_HOST_H
#define META_ARGS_HOST_H

#include "net/host_id.h"

enum { META_CLIENT_HOSTS_MAX = 4096 };

/* Exists once the shared secret alone admits nobody. */
#define META_ENFORCED_SETTING "host_keys_enforced"

/* Adds a node or client host that has shown a signed token. Repeating it is harmless. */
struct meta_host_join {
    const char *name;
    uint8_t key[HOST_FINGERPRINT], issuer[HOST_FINGERPRINT];
    uint64_t token; /* net/token.h; 0: it may be used again */
    uint8_t join_id[16], ip[16];
    uint32_t port;
    bool is_client, read_only;
    const char *pool, *prefix;
};

/* The key of a node that founded the cluster, or joined by the shared secret. */
struct meta_host_register {
    uint32_t node;
    uint8_t key[HOST_FINGERPRINT];
    bool is_new_cluster; /* keys are enforced at once if it is the only node */
};

/* `key` must be accepted already. */
struct meta_host_rekey {
    uint32_t host;
    uint8_t key[HOST_FINGERPRINT], next_key[HOST_FINGERPRINT];
};

/* Of a client host. */
struct meta_host_set {
    uint32_t host;
    bool sets_pool, sets_prefix, sets_read_only;
    const char *pool, *prefix;
    bool read_only;
};

/* The address by which access rules know a client host. */
struct meta_host_move {
    uint32_t host;
    uint8_t ip[16];
};

/* Of a client host. A node's key goes with the node. */
struct meta_host_remove {
    uint32_t host;
};

struct meta_host_enforce {
    uint32_t nodes_count; /* that the caller has checked */
};

#endif /* META_ARGS_HOST_H */
