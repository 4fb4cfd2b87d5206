/*
 * Our struct raft_io: it gives libraft's core the term, log, snapshots and transport of this
 * folder.
 *
 * raft_disk_open() reads and checks the whole directory before there is a core. So anything wrong
 * with it can be reported, or mended with the help of peers, first. libraft's own load() then only
 * hands over what was read.
 *
 * Any failure of storage calls fatal() once. After that, no callback of the core is called any
 * more.
 */

#ifndef RAFT_DISK_H
#define RAFT_DISK_H

#include <raft.h>

#include "raft/log.h"
#include "raft/snapshot.h"
#include "raft/term.h"
#include "raft/transport.h"

struct raft_disk_config {
    struct loop *loop;
    struct net *net;
    const char *dir;
    uint32_t id;
    uint64_t segment_size;     /* 0: the default */
    uint32_t trailing_entries; /* given to the core at load, behind the snapshot */
    bool accepts_short_log;    /* one that has lost its newest segments */
    void (*fatal)(void *arg, const char *what, int error);
    void *arg;
};

struct raft_disk {
    struct raft_io io; /* first: container_of */
    struct raft_disk_config config;
    struct raft_term_file term;
    struct raft_log_disk log;
    struct raft_snapshots snapshots;
    struct raft_transport transport;
    struct raft_snapshot *snapshot; /* read at open, until load() */
    uint64_t snapshot_index, snapshot_term;
    bool snapshot_is_bad; /* it could not be read for a follower; core.c replaces it */

    raft_io_tick_cb tick;
    raft_io_recv_cb recv;
    struct loop_timer timer;
    struct task task;
    uint64_t tick_ns;
    bool tick_due;
    bool failed;
    bool is_anchored; /* the term file follows the newest segment (L6) */

    struct list appends;   /* struct disk_append */
    struct list truncates; /* struct disk_truncate */
    struct list answers;   /* struct repair_answer: replies that have not left yet */
    uint32_t answers_count;
    struct list snapshot_ops; /* struct disk_snapshot */
};

/* Create a server that has nothing yet (term 0 and an empty log), or, with a configuration, the
 * first member of a cluster. -EEXIST if the directory has been used. Blocks. */
int raft_disk_create(struct loop *loop, const char *dir, uint64_t segment_size,
                     const struct raft_configuration *conf);

/*
 * Blocks. -ENOENT: never created; -EBADMSG: damaged beyond what peers can mend; -ENOTSUP: a newer
 * version wrote it. If the log has bad records that peers may hold, this returns 0, and
 * raft_disk_bad_index() is not 0. Do not start the core before it is.
 */
int raft_disk_open(struct raft_disk *d, const struct raft_disk_config *config);
uint64_t raft_disk_bad_index(const struct raft_disk *d);

/* See raft_core_anchor_log(). Blocks. */
int raft_disk_anchor(struct raft_disk *d);

/* Before the core is started: replace our snapshot by a peer's, which is durable here. The log is
 * checked against it as at start. Takes `snapshot`. Blocks. */
int raft_disk_adopt(struct raft_disk *d, struct raft_snapshot *snapshot);

/* Call it after the core was closed (io.close), or if it never was started. */
void raft_disk_close(struct raft_disk *d);

#endif /* RAFT_DISK_H */
