/*
 * What a node tells the others about its health, with each probe and each answer (probes.h).
 *
 *   [directory, its file system's size, free bytes, layer steps, [[node, fault, MTU]...],
 *    [volumes near a limit, the fullest, its percent of bytes, and of files],
 *    [subject, cause, subject, cause... of its OSDs' obstacles],
 *    [an OSD whose log device is in RAM, whether it lacks PR_SET_IO_FLUSHER, has tls = off, has peers without a key],
 *    [MiB of disk.memory that it asks for, and for each enum index_trouble before INDEX_ON_HDD: OSDs, the first one],
 *    [for each enum listen_kind: the errno with which its port cannot be opened, or 0],
 *    [for each later enum index_trouble: OSDs, the first one],
 *    [for each enum strain_kind: volumes, the worst one, its percent],
 *    enum rdma_obstacle]
 *
 * Release 0.5 sends all but the last.
 *
 * Later versions may append fields and add kinds of fault: both are ignored. A report fits into the
 * smallest IPv6 packet, so it also crosses a link that drops large ones. Pure.
 */

#ifndef ADMIN_HEALTH_PEER_REPORT_H
#define ADMIN_HEALTH_PEER_REPORT_H

#include <stdbool.h>

#include "admin/listen.h"
#include "base/bytes.h"
#include "meta/obstacles.h"
#include "volume/fullness.h"
#include "volume/strain.h"

enum { PEER_REPORT_MAX = 512, PEER_REPORT_LINKS_MAX = 24, PEER_REPORT_DIR_MAX = 64 };

enum link_fault {
    LINK_OK,
    LINK_UNREACHABLE, /* the node runs, but does not answer at its address */
    LINK_DROPS_LARGE, /* small packets arrive, full-size ones do not */
};

/* Why a node does not use the RDMA device that its node file names. */
enum rdma_obstacle {
    RDMA_OBSTACLE_NONE,
    RDMA_OBSTACLE_TLS,
    RDMA_OBSTACLE_NO_LIBRARY,
    RDMA_OBSTACLE_NO_DEVICE,
    RDMA_OBSTACLE_NO_ACCESS,
    RDMA_OBSTACLES
};

/* What would relieve a saturated loop of a node's disks. */
enum loop_remedy {
    LOOP_REMEDY_NONE,  /* no loop is saturated */
    LOOP_REMEDY_LOOPS, /* it has several disks, and there are fewer loops than cores */
    LOOP_REMEDY_CORES,
    LOOP_REMEDY_DISKS, /* it has only one */
    LOOP_REMEDIES
};

struct host_risks {
    uint32_t ram_log_osd;  /* the first whose log device is in RAM; 0: none */
    bool lacks_io_flusher; /* and needs it (host/io_flusher.h) */
    bool has_tls_off;
    bool has_keyless_peers; /* somebody is connected by the shared secret alone */
    uint32_t locked_osd;    /* the first whose key is missing or wrong; 0: none */
};

/* The order is that of a report. */
enum index_trouble {
    INDEX_BELOW_MINIMUM,
    INDEX_THRASHING,
    INDEX_DAMAGED,
    INDEX_CANNOT_MIGRATE,
    INDEX_ON_HDD, /* from here on, they are in a later array */
    INDEX_DEFRAG_NO_SPACE,
    INDEX_DEFRAG_NO_ALLOWANCE,
    INDEX_TROUBLES
};

struct index_troubles {
    uint32_t wanted_mib; /* twice the largest budget that is too small */
    struct {
        uint32_t count, osd;
    } of[INDEX_TROUBLES];
};

struct peer_report {
    uint32_t node;                 /* whose it is; known from the connection */
    char dir[PEER_REPORT_DIR_MAX]; /* the node directory, in printable ASCII */
    uint64_t dir_size, dir_free;   /* size 0: unknown */
    uint64_t layer_steps;          /* of all its OSDs (osd_status) */
    uint32_t links_count;
    struct faulty_link {
        uint32_t to;
        uint32_t fault; /* enum link_fault */
        uint32_t mtu;   /* of the sender's route */
    } links[PEER_REPORT_LINKS_MAX];
    struct full_volumes full_volumes; /* of those that it owns */
    struct strained_volumes strained; /* likewise */
    struct obstacles obstacles;
    struct host_risks risks;
    struct index_troubles index;
    uint8_t listen_errors[LISTEN_KINDS];
    uint8_t rdma_obstacle; /* enum rdma_obstacle, or a later release's */
    uint8_t loop_remedy;   /* enum loop_remedy, likewise */
};

void peer_report_set_dir(struct peer_report *r, const char *path); /* keeps the end of a long one */
struct slice peer_report_put(const struct peer_report *r, uint8_t buf[PEER_REPORT_MAX]);
/* False: it is malformed, and `out` is unchanged. */
bool peer_report_get(struct slice bytes, uint32_t node, struct peer_report *out);

/* With fewer free bytes, the file system of a node directory counts as nearly full. */
uint64_t peer_report_dir_free_min(uint64_t dir_size);

#endif /* ADMIN_HEALTH_PEER_REPORT_H */
