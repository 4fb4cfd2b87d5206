/*
 * The packed WAL. SQLite logs a whole page for a change of a few bytes, and a CREATE changes seven
 * pages. From feature level 3 on, the disk gets only the parts of each frame that differ from an
 * earlier frame, so a commit usually fits one block. Frames are unpacked when SQLite reads them.
 *
 * On the disk, little-endian:
 *
 *    0 u64 magic    8 SQLite's WAL header, 32 bytes    40 a record for each frame
 *
 *   record:  0 SQLite's frame header, 24 bytes
 *           24 u32 base: an earlier frame, counted from 1; 0: a page of zeros
 *           28 a bit for each 32 bytes of the page, lowest first: they differ from the base
 *           44 those bytes
 *
 * The log ends at the first record whose salt is not the header's, or whose base is not an earlier
 * frame. It needs no checksum: SQLite verifies its own on the unpacked frames. A record depends only
 * on earlier ones, so a torn commit cannot damage those before it.
 */

#ifndef VOLUME_WAL_H
#define VOLUME_WAL_H

#include <stdint.h>

/* Where the packed bytes are kept. Both return 0 or -errno. What was read or written once is read
 * again and again, and must be the same. */
struct wal_store {
    int (*read)(void *arg, uint8_t *out, uint64_t offset, uint32_t len);
    int (*write)(void *arg, const uint8_t *data, uint64_t offset, uint32_t len);
    void *arg;
};

struct wal;

struct wal *wal_create(struct wal_store store); /* an empty one */
/* *out is NULL after an error, or if the store holds no packed WAL. */
int wal_load(struct wal_store store, struct wal **out);
void wal_free(struct wal *w); /* may be NULL */

uint64_t
wal_memory(const struct wal *w); /* bytes: the packed ones, and pages that are kept unpacked */

/* The file that SQLite sees. Reads and writes start within its size. A write over what was flushed
 * starts at the header or a frame, and the file then ends with it. */
uint64_t wal_size(const struct wal *w);
int wal_read(struct wal *w, uint8_t *out, uint64_t offset,
             uint32_t len); /* 0, or the store's error */
void wal_write(struct wal *w, const uint8_t *data, uint64_t offset, uint32_t len);
uint64_t wal_truncate(struct wal *w, uint64_t size); /* returns how many packed bytes are left */

/* What was written since the last call of either goes to the store, or never does. */
int wal_flush(struct wal *w);
void wal_forget(struct wal *w);

#endif /* VOLUME_WAL_H */
