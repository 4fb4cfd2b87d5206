/* The disks of OSDs: what rots on them, what they lose or keep to themselves, and their end. */

#ifndef TESTS_SIM_DISKS_H
#define TESTS_SIM_DISKS_H

#include "tests/sim/cluster/view.h"

bool disk_serves(const struct cluster_osd *o);

/* ---- What may be lost ---- */

/* Every OSD that there is serves, and the other members of each PG's S are sound: what this disk
 * holds may be lost. */
bool disk_can_be_spared(struct cluster_osd *o);
/* What it has, all others in S have too. A write that it has said to have, and others still lack, is
 * answered when they have it: if its disk was put back meanwhile, one copy may be left. */
bool disk_is_matched(struct cluster_osd *o);

/* By the newest map, S of each PG has somebody else, elsewhere, with the disk that he had. */
bool node_can_be_spared(struct cluster *c, uint32_t index);

/* As it lies on the device; zeros if it takes no slot. The object is there. False: it does not fit its checksum. */
bool disk_peek_block(const struct cluster_osd *o, const struct store_id *id, uint32_t block,
                     uint8_t *out);
/* Does the device hold the blocks of its object as they were written? */
bool disk_object_is_sound(const struct cluster_osd *o, const struct store_id *id);

/* ---- Damage ---- */

/* A bit rots in any object, of any image, layer or volume, if enough other members of S that run hold
 * it in the same version, all of it sound. *id: which. False: none has. */
bool disk_rot(struct cluster_osd *o, struct prng *p, struct store_id *id);

/* Blocks rot on all copies but one, each time another. Returns in how many objects: `most` at most. */
uint32_t disks_rot_apart(struct cluster *c, struct prng *p, uint32_t most);
/* Returns the bytes that were moved in the present lives of the disks. */
uint64_t disks_end_defrag(struct cluster *c);

/* A bit of the block rots on every device that holds it. False: on none. */
bool disks_rot_all(struct cluster *c, uint64_t offset, uint32_t bit);

/* Up to `most` adjacent blocks of a store's log go bad, and a later one vouches for them. False: none did. */
bool disk_damage_log(struct cluster_osd *o, struct prng *p, uint64_t most);

/* A write of data is lost or goes astray, after so many that do not, if what the disk holds can be
 * spared. False: it cannot. */
bool disk_lie(struct cluster_osd *o, bool astray, uint64_t after);

/* The store has room for little more than it holds: so much of a quarter. False: not now. */
bool disk_fill(struct cluster_osd *o, uint32_t sixteenths);
void disk_empty(struct cluster_osd *o);

/* What is written, or flushed, fails from now on with `error`. False: the disk cannot be spared. */
bool disk_break(struct cluster_osd *o, bool flush, uint64_t after, int error);

/* ---- Another disk ---- */

/* Keep what the device holds now; and put that back, while its node is down. False: nothing is
 * kept. */
void disk_keep(struct cluster_osd *o);
bool disk_put_back(struct cluster_osd *o);

/* The node is down, and the disk becomes a blank one, or what it was earlier. */
void disk_blank(struct cluster_osd *o);
void disk_roll_back(struct cluster_osd *o, const struct sim_image *image);

/* An OSD that has lost its disk lets go of it, while its node lives on, as by src/node/disks/find.c.
 * False: something still uses it. */
bool disk_let_go(struct cluster_osd *o);
/* The node is down: it will start without this OSD, and get a new one in its place. */
void disk_swap(struct cluster_osd *o);
/* Goes on with that; call it now and then. */
void disk_swap_step(struct cluster_osd *o);

uint64_t disk_last_record(const struct cluster_osd *o);
/* Corrupts the first block of an object, written after that record, so that the next start drops the write. False: it is too late. */
bool disk_rot_fresh(struct cluster_osd *o, uint64_t offset, uint64_t record);

#endif /* TESTS_SIM_DISKS_H */
