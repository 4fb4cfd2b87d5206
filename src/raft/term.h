/*
 * The current term and the vote given in it: what a server must never forget.
 *
 * File DIR/term, two copies of 4 KiB, all numbers little-endian:
 *
 *   0  u32  magic 0x4d524554 ("TERM")
 *   4  u32  format version, 1
 *   8  u64  generation: one more for each change
 *  16  u64  term
 *  24  u64  vote: the id voted for in this term, 0 for none
 *  32  u64  number of the newest segment of the log; 0: not recorded
 *  40  u32  0
 *  44  u32  crc32c of bytes 0..43
 *  48  ...  zero to 4096
 *
 * A change is written to copy 0 and flushed, then written to copy 1 and flushed, and only then
 * acted upon. So both copies hold every change that was acted upon, and one damaged copy loses
 * nothing. After a crash between the two, only copy 0 has the change, and nobody has acted upon it;
 * the next load completes it. If both copies are bad, the node does not know what it promised, and
 * must not run.
 *
 * Threading: the control loop; everything here blocks. Memory: the struct belongs to the caller.
 */

#ifndef RAFT_TERM_H
#define RAFT_TERM_H

#include <stdint.h>

#include "io/loop.h"

enum { RAFT_TERM_COPY = 4096 };

struct raft_term_file {
    struct loop_file *file;
    void *copy; /* aligned staging */
    uint64_t generation;
    uint64_t term;
    uint64_t vote;
    uint64_t segment;
};

/* Create the file durably, with this term and no vote. -EEXIST if there is one. */
int raft_term_create(struct loop *l, const char *dir, uint64_t term);

/* -ENOENT: there is no file; -EBADMSG: both copies are bad; -ENOTSUP: a newer version wrote it. */
int raft_term_open(struct raft_term_file *t, struct loop *l, const char *dir);
void raft_term_close(struct raft_term_file *t);

/* Durable when it returns 0. A new term clears the vote. */
int raft_term_set(struct raft_term_file *t, uint64_t term);
int raft_term_set_vote(struct raft_term_file *t, uint64_t vote);
int raft_term_set_segment(struct raft_term_file *t, uint64_t segment);

#endif /* RAFT_TERM_H */
