/* The arguments of the commands about volumes and their exports. */

#ifndef META_ARGS_VOLUME_H
#define META_ARGS_VOLUME_H

#include "meta/args/common.h"

/* Creates the volume's image too. The result's id is the volume's. */
struct meta_volume_create {
    const char *name;
    uint32_t kind; /* MAP_VOLUME_FILES or MAP_VOLUME_BUCKETS */
    uint32_t pool; /* 0: the default one */
    uint64_t bytes_max, files_max;
};

/* The result's id is the volume's. */
struct meta_volume_change {
    const char *name;
    const char *new_name;          /* empty: unchanged */
    uint64_t bytes_max, files_max; /* 0: no limit; META_QUOTA_KEPT: unchanged */
};

/* Deletes a volume with its image and its exports. */
struct meta_volume_delete {
    const char *name;
};

/* The leader gives a volume to a node. */
struct meta_volume_own {
    uint32_t volume, node;
    uint32_t was_owner; /* -ESTALE if it is another by now; 0: nobody */
};

/* An operator gives a volume to a node, whoever has it. */
struct meta_volume_move {
    uint32_t volume, node;
};

enum meta_export_flag {
    META_EXPORT_ANON = 1, /* squash to `anon_uid` and `anon_gid` */
    META_EXPORT_SERVER_GROUPS = 2,
};

/* Adds an export, or replaces the options of the one to that network. The result's id is the export's. */
struct meta_export_set {
    const char *volume;
    struct map_network network;
    uint32_t squash; /* enum map_squash */
    uint32_t flags;  /* enum meta_export_flag */
    uint32_t anon_uid, anon_gid;
    bool read_only, any_port;
};

/* META_EXPORT_SET, but an existing export may keep its restrictions. The result's id is the export's. */
struct meta_export_add {
    const char *volume;
    uint8_t ip[16]; /* with `bits`, its network */
    uint32_t bits;
    uint32_t squash; /* enum map_squash */
    uint32_t anon_uid, anon_gid;
    bool read_only, any_port, server_groups;
    bool keeps_read_only, keeps_server_groups;
    bool
        keeps_squash_all; /* with its anonymous IDs, unless the command has others than MAP_NOBODY */
};

/* Replaces the holders of an export. The result's id is the export's. */
struct meta_export_hold {
    const char *volume;
    uint8_t ip[16]; /* with `bits`, its network */
    uint32_t bits;
    const char *holders;
};

struct meta_export_remove {
    const char *volume;
    struct map_network network;
};

#endif /* META_ARGS_VOLUME_H */
