/*
 * Feature levels: what a program must support to be a member of the cluster. Each level adds kinds
 * of commands, columns of tables and messages. None of them is used before the cluster has reached
 * that level.
 *
 * A program announces the highest level that it supports as its protocol version, in the handshake
 * of each connection (NET_VERSION). The leader raises the cluster's level when every node supports
 * a higher one (leader/duties.c), and the level never falls. So until the last node has been
 * upgraded, every node can go back to its previous program. A new cluster starts at the last level.
 *
 * This program serves from META_LEVEL_OLDEST on, the level of the previous release: it connects to
 * no older program, and publishes no older map (meta/migrate.h). Only the state machine, which
 * replays logs from level 1, and the readers of stored data may ask about lower levels.
 *
 * Levels 1 to 5 (releases 0.1 to 0.5) are frozen, and their constants are in meta/level_replay.h.
 */

#ifndef META_LEVEL_H
#define META_LEVEL_H

#include "net/rpc.h"

enum {
    META_LEVEL_ABSENT = 6,      /* merges and flattening spare the disks that are away */
    META_LEVEL_LOCKOUT = 6,     /* a host that has lost an image stays out */
    META_LEVEL_FRESH_READS = 6, /* a local read needs a lease that is newer than the read */
    META_LEVEL_LINEAGE = 6,     /* copies read a snapshot; snapshots have identities */
    META_LEVEL_IMAGE_MOVE = 6,  /* one image moves to another pool */
    META_LEVEL_SCHEDULES = 6,   /* repeating an unchanged backup schedule does nothing */
    META_LEVEL_CONSENT = 6,     /* a change that would destroy data needs consent to that loss */
    META_LEVEL_GRANTS = 6,      /* a client opens only the images that it was granted */
    META_LEVEL_RIGHTS = 6,      /* rights end with their pool, bucket, S3 user or image */
    META_LEVEL_REVIVAL = 6,     /* a restore or a salvage revives no right that was removed */
    META_LEVEL_NEW_KEYS = 6,    /* a rotation replaces the keys of disks and objects too */
    META_LEVEL_LOSS_TABLES = 6, /* PGs in doubt, lost pages and missed objects have tables */
    META_LEVEL_BATCHES = 6,     /* sub-writes to one member share a call */
    META_LEVEL_FAR_HOLES = 6,   /* one question passes a hole of any length */
    META_LEVEL_OLDEST = 5,      /* the lowest at which this program serves */
    META_LEVEL_LAST = 6
};

static_assert((int)META_LEVEL_LAST == (int)NET_VERSION, "the handshake tells the level");
static_assert((int)META_LEVEL_OLDEST == (int)NET_VERSION_OLDEST, "and refuses older programs");

/* With -ENOTSUP, for what needs a higher level than the cluster has. */
#define META_LEVEL_REFUSAL "not every node of the cluster can do this yet"

#endif /* META_LEVEL_H */
