/* The arguments of the commands about the cluster as a whole, and about its nodes. */

#ifndef META_ARGS_CLUSTER_H
#define META_ARGS_CLUSTER_H

#include "meta/args/common.h"

/* The first command of a cluster. */
struct meta_cluster_init {
    uint8_t uuid[16];
    uint32_t default_replicas;
};

/* Raises the feature level, unless it is that high already. The result's id is the level. */
struct meta_level_raise {
    uint32_t level;
};

/* The hash of the leader's state after an entry of the log. A replica that differs stops. */
struct meta_state_hash {
    uint64_t index, hash;
};

/* Changes nothing. A map of the result's revision shows all that was acknowledged before it. */
struct meta_look {
    char unused;
};

/* The result's id is the hash that the first command with this request ID had. */
struct meta_request_note {
    uint64_t hash;
};

/* Entries of the log may be lost, so the IDs and epochs that they can have given out are skipped. */
struct meta_numbers_skip {
    char unused;
};

/*
 * The result's id is the node's, also when a join is repeated. A name in use gets -EEXIST, unless
 * its node has never started: then this join takes that node's ID.
 */
struct meta_node_add {
    uint8_t join_id[16];
    const char *name, *location;
    struct loop_addr addr;
    const char *token_name; /* of a single-use token */
    uint64_t token_kept_ms; /* see meta_token_kept_ms(); 0: there is no such token */
};

/* Registers a start of a node, and fences the clients of its earlier ones. */
struct meta_node_set {
    uint32_t node, incarnation;
    uint64_t life;        /* random, for this start; or 0 */
    uint8_t join_id[16];  /* -EEXIST if another join has taken the node's ID; zeros: any */
    const char *location; /* empty: unchanged */
    struct loop_addr addr;
};

/* Where this start of a node serves NVMe/TCP. */
struct meta_node_portal {
    uint32_t node, incarnation;
    struct loop_addr addr; /* port 0: nowhere */
};

/* The result's id is the node's. */
struct meta_node_drain {
    uint32_t node;
    bool is_leaving;
};

/* The result's id is the node's. */
struct meta_node_rename {
    uint32_t node;
    const char *name;
};

/* Removes a node that has no OSDs. */
struct meta_node_remove {
    uint32_t node;
    uint32_t nodes_left; /* -ESTALE unless there are so many others; 0: any number */
};

/* Orders every node to stop (meta/stop.h). `node` is the one that was asked, and checks the outcome. */
struct meta_cluster_stop {
    uint32_t node, incarnation;
    const char *by; /* for the event */
};

/* A node's progress in that stop. */
struct meta_node_stop {
    uint32_t node, incarnation;
    uint32_t phase; /* enum stop_phase */
};

#endif /* META_ARGS_CLUSTER_H */
