/*
 * Reads an object's data from a repository: all of it, a range, or the chunks that differ from
 * another index or from local data. Chunks are downloaded in batches, with one request for
 * neighbours in a pack (a data file), while the previous batch is delivered. Each chunk is
 * authenticated and compared with its hash before it is delivered.
 *
 * A *key* is a chunk's position in its object: the number of its file, if the object is a volume,
 * followed by the chunk's number in that file or image. An *index* is a tree from keys to chunks.
 */

#ifndef BACKUP_REPO_READ_H
#define BACKUP_REPO_READ_H

#include "backup/repo/point.h"

enum backup_change_kind {
    BACKUP_DATA,  /* one chunk */
    BACKUP_ZEROS, /* chunks that the base has and the index has not */
    BACKUP_LOST, /* chunks that cannot be read; under a lost index page, some may have been zeros */
};

struct backup_change {
    enum backup_change_kind kind;
    uint64_t key, end;   /* from `key` to before `end` */
    const uint8_t *data; /* DATA: BACKUP_CHUNK bytes, until the callback returns */
    size_t len;          /* DATA: only zeros follow so many bytes */
};

struct backup_sink {
    /* In ascending order of keys. It may block, but must not call the repository. -1 ends the read. */
    int (*take)(void *arg, const struct backup_change *change, struct problem *p);
    void *arg;
    bool salvages;   /* report missing and damaged data as BACKUP_LOST, instead of failing */
    bool skips_data; /* download no chunks: DATA only says which differ, and `data` is NULL */
};

/*
 * Starts to download the top page of an index that will soon be read or written, so that many small
 * objects do not each wait for theirs. The pages of BACKUP_PREFETCH_MAX indexes can wait for their turn.
 */
enum { BACKUP_PREFETCH_MAX = 16 };
void backup_index_prefetch(struct backup_repo *r, const struct backup_index *index);

/*
 * Delivers what turns `base` into `index`, from `key` to before `end`. Subtrees that they share are not
 * read. With a NULL base, that is every chunk. If the base was pruned, it fails with BACKUP_MISSING:
 * compare instead.
 *
 * A range of ZEROS may span keys that neither index has, but never two files of a volume.
 */
int backup_read(struct backup_repo *r, const struct backup_index *index,
                const struct backup_index *base, uint64_t key, uint64_t end,
                const struct backup_sink *sink, struct problem *p);

/*
 * An *early read* downloads all chunks of a small object before its turn, so that many small objects do not
 * each wait for theirs. Early reads of BACKUP_EARLY_CHUNKS_TOTAL chunks take the memory of one batch.
 */
enum { BACKUP_EARLY_CHUNKS_MAX = 512, BACKUP_EARLY_CHUNKS_TOTAL = 1024 };
struct backup_early_read;

/* Waits only for the index, which has at most BACKUP_EARLY_CHUNKS_MAX chunks. */
int backup_early_read_start(struct backup_repo *r, const struct backup_index *index,
                            struct backup_early_read **out, struct problem *p);
/* Delivers what backup_read() would without a base. Call it once. */
int backup_early_read_deliver(struct backup_early_read *e, const struct backup_sink *sink,
                              struct problem *p);
void backup_early_read_close(struct backup_early_read *e); /* delivered or not; NULL is fine */

struct backup_key_range {
    uint64_t key, end;
};

/* Delivers the chunks of several ascending ranges that do not overlap, with requests in common. */
int backup_read_ranges(struct backup_repo *r, const struct backup_index *index,
                       const struct backup_key_range *ranges, size_t count,
                       const struct backup_sink *sink, struct problem *p);

/*
 * As backup_read(), with local data as the base. Give it every local chunk from `key` on, in ascending order;
 * those that are left out are zeros. The sink is called from within put and finish, and only for keys
 * up to the last one given, until finish.
 */
struct backup_comparison;

struct backup_comparison *backup_comparison_open(struct backup_repo *r,
                                                 const struct backup_index *index, uint64_t key,
                                                 const struct backup_sink *sink);
int backup_comparison_put(struct backup_comparison *c, uint64_t key, const void *data, size_t len,
                          struct problem *p);
int backup_comparison_finish(struct backup_comparison *c, struct problem *p);
void backup_comparison_close(struct backup_comparison *c); /* finished or not; NULL is fine */

#endif /* BACKUP_REPO_READ_H */
