/*
 * Collects blobs (compressed, encrypted chunks and index pages) into *packs*, the repository's data
 * files, and uploads each pack while the next is filled. Chunks and index pages go into separate
 * packs, so that reading an index downloads no data.
 */

#ifndef BACKUP_REPO_PACKER_H
#define BACKUP_REPO_PACKER_H

#include "backup/repo/table.h"

enum blob_kind { BLOB_CHUNK, BLOB_PAGE, BLOB_KINDS };

struct packed_blob {
    uint32_t len;
    struct repo_hash hash; /* of what it must decode to */
};

struct open_pack {
    struct file_id id;
    uint8_t *bytes;
    uint32_t len;
    struct packed_blob *blobs;
    uint32_t blobs_count;
};

struct packer {
    struct backup_repo *repo;
    struct pack_table *table;
    struct file_id next_id;
    int64_t lock_s; /* how long new packs are locked; 0: not at all */
    uint64_t packs_written;
    struct open_pack open[BLOB_KINDS];

    /* The other thread's, during an upload. */
    struct storage_call call;
    struct open_pack sent;
    struct repo_hash sent_hash;
    int64_t sent_until_s;
    struct codec codec;
};

void packer_init(struct packer *k, struct backup_repo *r, struct pack_table *table, uint64_t run,
                 int64_t lock_s);
void packer_deinit(struct packer *k); /* also if it is all zeros */

/* Adds a blob of this object, and counts it in its row's `work`. It may report an earlier upload's
 * failure. */
int packer_add(struct packer *k, enum blob_kind kind, uint32_t object, struct slice data,
               struct repo_hash hash, struct blob_place *out, struct problem *p);

/* Everything that was added is stored. */
int packer_flush(struct packer *k, struct problem *p);

/* Forgets whatever is not stored yet, and any failure. */
void packer_abandon(struct packer *k);

#endif /* BACKUP_REPO_PACKER_H */
