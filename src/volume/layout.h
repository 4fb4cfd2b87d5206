/*
 * Where a volume's database lies in file 0 of its image. In blocks of 4 KiB, little-endian:
 *
 *   0              header A     the newer one that is whole counts; they are written in turn, so
 *   4 KiB          header B     one is whole at any time
 *   1 MiB          the WAL, 1 GiB: as SQLite writes it, or packed (wal.h)
 *   1 GiB + 1 MiB  the database
 *
 *   header: 0 u32 magic   4 u32 version (1)   8 u64 generation   16 u64 database's size
 *          24 u64 WAL's size   32 u32 crc32c of these 32 bytes   36 u64 watermark (0 below level 4)
 *
 * Version 2 exists only while a salvage replaces the database (salvage/README.md). There is no WAL
 * then, and the field at 24 says where the database is staged.
 */

#ifndef VOLUME_LAYOUT_H
#define VOLUME_LAYOUT_H

#include <stdint.h>

#define LAYOUT_WAL_BEGIN (UINT64_C(1) << 20)
#define LAYOUT_DB_BEGIN  (LAYOUT_WAL_BEGIN + (UINT64_C(1) << 30))

struct layout_header {
    uint64_t generation, db_size, wal_size, watermark;
    uint64_t staged_at; /* 0: the database is in its place */
};

/* -EBADMSG: the block is not a whole header. -EPROTONOSUPPORT: a newer program wrote it; only its
 * generation is valid. */
int layout_header_get(const uint8_t *block, struct layout_header *out);

/* Fills a block, and returns its offset: that of the previous generation is left alone. */
uint64_t layout_header_put(const struct layout_header *h, uint8_t *block);

#endif /* VOLUME_LAYOUT_H */
