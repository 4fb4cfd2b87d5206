/*
 * Space that keeps Raft going on a full file system.
 *
 * DIR/reserve/0 to 7 are spare files: allocated, never written, each of the size of a log segment.
 * The node provides them (node/monitor/dir_space.c); any may be missing. A spare is renamed into place.
 * Deleting it would not do: whoever has filled the file system would take the space, and on ext4 it
 * would first go to the blocks that are reserved for root.
 */

#ifndef RAFT_RESERVE_H
#define RAFT_RESERVE_H

#include "io/loop.h"

#define RAFT_RESERVE_FOLDER "reserve"

enum { RAFT_RESERVE_SPARES = 8 };

/* Replaces `path`, which is DIR/FOLDER/NAME, with `size` allocated bytes of zeros, from the reserve if
 * there is no other space. Blocks. */
int raft_reserve_create(struct loop *l, const char *path, uint64_t size, struct loop_file **out);

#endif /* RAFT_RESERVE_H */
