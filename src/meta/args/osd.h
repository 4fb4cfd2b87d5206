/* The arguments of the commands about OSDs and their disks. */

#ifndef META_ARGS_OSD_H
#define META_ARGS_OSD_H

#include "meta/args/common.h"

/* The result's id is the OSD's, also if the store has been added before. */
struct meta_osd_add {
    uint8_t store_uuid[16];
    uint32_t node;
    uint64_t size;
};

/*
 * Registers an incarnation (R3, R4, S12). An older one than the last gets -ESTALE. The last one may
 * come up again, unless it is known to be dead or had another `life`.
 */
struct meta_osd_up {
    uint32_t osd, node, incarnation;
    uint64_t life; /* random, for this start */
    uint64_t size;
    const char *class; /* unless the OSD has one */
};

struct meta_osd_state {
    uint32_t osd, incarnation;
    bool dead; /* its process is known to be gone: its leases need not be waited for */
};

/* Skips outdated incarnations. The result's id counts the changes. */
struct meta_osd_down {
    const struct meta_osd_state *osds;
    uint32_t osds_count;
};

/* Those that are still down get no data until they are up again. The result's id counts them. */
struct meta_osd_give_up {
    const struct meta_osd_state *osds;
    uint32_t osds_count;
};

/* The device has failed: the OSD is down, and stays out. */
struct meta_osd_failed {
    uint32_t osd, incarnation;
};

/* See struct map_osd. What is not to change is META_KEPT or META_TEXT_KEPT. */
struct meta_osd_set {
    uint32_t osd, held_back;
    const char *class, *tags;
};

/* An OSD that is up and has data gets -EBUSY. The result's id counts the PGs that have lost data. */
struct meta_osd_remove {
    uint32_t osd;
    bool is_lost;       /* without it: -EBUSY while a PG depends on the OSD */
    bool may_lose_data; /* without it: -ENOTRECOVERABLE if the OSD has a last replica */
};

/* See struct map_disk. */
struct meta_disk {
    uint32_t osd;
    const char *path, *model, *serial, *key_name;
    uint64_t key_worked_ms;
    bool key_fails, is_locked;
};

enum { META_DISKS_MAX = 64 };

/* Replaces the records of a node's disks. Skips the OSDs that have left that node meanwhile. */
struct meta_disks_record {
    uint32_t node;
    const struct meta_disk *disks;
    uint32_t disks_count;
};

/* See meta/leader/withhold.h. */
struct meta_withheld {
    uint32_t osd;
    uint32_t was, steps;
};

enum { META_WITHHELD_MAX = 2048 };

/* Changes nothing if an OSD is gone, or its steps are not `was`. The result's id counts the changes. */
struct meta_osds_withhold {
    const struct meta_withheld *osds;
    uint32_t osds_count;
};

#endif /* META_ARGS_OSD_H */
