/* The private structs and functions that the files of the B+tree share. */

#ifndef STORE_TREE_INTERNAL_H
#define STORE_TREE_INTERNAL_H

#include "base/pool.h"
#include "store/tree/tree.h"

/*
 *   QUEUED --> BUSY --> READY
 *                +----> STALE    it could not be read, or a publication intervened
 */
enum frame_state {
    FRAME_QUEUED, /* for its read or write */
    FRAME_BUSY,
    FRAME_READY,
    FRAME_STALE, /* no look-up finds it; freed once nobody holds it */
};

enum frame_queue { QUEUE_READS, QUEUE_BACKGROUND_READS, QUEUE_WRITES, QUEUE_COUNT };

/* How much a cached page is worth. */
enum frame_rank { RANK_BACKGROUND, RANK_FOREGROUND, RANK_UPPER_LEVEL, RANK_COUNT };

/* A page in memory. */
struct tree_frame {
    struct hash_link by_slot; /* in tree.frames */
    struct list link;         /* in its queue; while READY and not held, in its rank's LRU list */
    struct list waiters;      /* tree_seek.state.in_frame */
    struct tree *tree;
    uint64_t generation;
    struct tree_pointer pointer;
    struct tree_page page; /* its bytes end with the payload; NULL until it has been read */
    enum frame_state state;
    enum frame_queue queue;
    enum frame_rank rank;
    uint32_t holds;
    uint32_t failures; /* of reads of the current copy */
    bool is_at_mirror, has_bad_copy;
};

struct tree_cache {
    struct tree_cache_config config;
    struct tree_cache_status status;
    struct task task;
    struct list trees;
    struct pool ios, buffers;
    struct list finished; /* tree_io.link */
    struct {
        struct list frames;
        uint32_t queued, busy;
    } queues[QUEUE_COUNT];
    struct {
        struct list frames; /* least recently used first */
        uint64_t bytes;
    } idle[RANK_COUNT];
};

struct tree {
    struct tree_config config;
    struct list in_cache;
    struct tree_root root;
    uint64_t generation;
    struct hash frames;
    struct list seeks; /* tree_seek.state.in_tree: those that wait */
    uint32_t restarted_seeks;

    struct hash damage_by_slot;
    struct list damage;

    struct merge *merge; /* the running update */
    uint32_t writes;     /* its pages that are not written yet */
    /* Of the last update, until it is published. */
    bool has_next_root;
    struct tree_root next_root;
    uint64_t *retired; /* slots */
    uint64_t retired_count, retired_capacity;
};

static inline void tree_wake(const struct tree *t, struct task *task)
{
    const struct tree_cache_config *config = &t->config.cache->config;

    if (task != NULL)
        config->wake(config->arg, task);
}

/* cache.c */
/* Holds the page's frame, and reads it if need be. For a blocking seek it is READY or STALE. */
struct tree_frame *frame_hold(struct tree *t, const struct tree_pointer *p,
                              const struct tree_seek *seek);
void frame_release(struct tree_frame *f, const struct tree_seek *seek);
/* How many more pages are worth reading before anybody waits for them. */
uint32_t frames_ahead_max(const struct tree *t);
void frame_read_ahead(struct tree *t, const struct tree_pointer *p);
/* Copies the page, and writes it to both its slots. A failure fails the cache. */
void frame_write(struct tree *t, const struct tree_pointer *p, const struct tree_page *page);
void frames_evict(struct tree *t, uint64_t slot);
void frames_free(struct tree *t);

/* seek.c */
/* Makes the seek hold the page until tree_cancel(). 0, -EAGAIN, -EIO, -EBADMSG, or -ENOENT if it is lost. */
int seek_page(struct tree *t, struct tree_seek *seek, const struct tree_pointer *p,
              const struct tree_page **out);
/* Likewise for as much of the path to `from` as has been read. Call it again when `wake` runs. */
void seek_path(struct tree *t, struct tree_seek *seek);
void seeks_restart(struct tree *t);

/* damage.c */
/* 0 if the page may be read, -EBADMSG, or -ENOENT if it is lost. */
int damage_check(const struct tree *t, const struct tree_address *a);
void damage_note(struct tree *t, const struct tree_pointer *p, enum tree_damage_state state);
/* An update starts. Returns a key of each damaged page, sorted and followed by tree_key_end, to be freed. */
struct tree_key *damage_take_on(struct tree *t);
void damage_retire(struct tree *t, const struct tree_address *a);
void damage_forget(struct tree *t, bool only_obsolete);

/* tree.c */
struct tree_pointer tree_root_pointer(const struct tree *t);
void tree_retire(struct tree *t, const struct tree_address *a);
bool tree_has_retired(const struct tree *t, uint64_t slot);
void tree_forget_update(struct tree *t);

/* update.c */
void tree_update_free(struct tree *t);

#endif /* STORE_TREE_INTERNAL_H */
