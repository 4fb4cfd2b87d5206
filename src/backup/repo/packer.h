/*
 * Collects blobs (compressed, encrypted chunks and index pages) into *packs*, the repository's data
 * files, and uploads full packs, many at once, while the next is filled. Chunks and index pages go into separate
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

struct pack_upload;

struct packer {
    struct backup_repo *repo;
    struct pack_table *table;
    struct file_id next_id;
    int64_t lock_s; /* how long new packs are locked; 0: not at all */
    uint64_t packs_written;
    struct open_pack open[BLOB_KINDS];
    struct open_pack spare; /* the buffers of a full pack that is stored */

    struct pack_upload *uploads[BACKUP_CALLS_MAX]; /* in flight, oldest first */
    uint32_t uploads_count;
    uint32_t promised_count; /* the first ones, which a draft already refers to */
    size_t uploads_bytes;
    struct problem broken_promise; /* the failure of such an upload; or PROBLEM_NONE */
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

/*
 * Starts to upload everything that was added, and *promises* it: the caller may refer to those blobs, as
 * long as it flushes before it writes a head. If one of these uploads fails, so does every later flush.
 */
int packer_promise(struct packer *k, struct problem *p);

/* Whether a pack of this object is still being uploaded, and so cannot be read yet. */
bool packer_is_uploading(const struct packer *k, uint32_t object);

/* Forgets whatever is neither stored nor promised, and its failures. */
void packer_abandon(struct packer *k);

#endif /* BACKUP_REPO_PACKER_H */
