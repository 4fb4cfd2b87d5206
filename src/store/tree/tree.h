/*
 * A copy-on-write B+tree with a bounded page cache. It knows only keys and bytes: its owner supplies
 * I/O and slots, and decides when a new root is durable. README.md has the invariants.
 *
 * Readers see the published root. One update at a time builds the next tree beside it.
 *
 * Threading: one loop. Memory: items and pages that a seek returns are valid until the caller
 * returns to the loop, publishes a root, or makes a blocking seek.
 */

#ifndef STORE_TREE_TREE_H
#define STORE_TREE_TREE_H

#include "io/loop.h"
#include "store/tree/page.h"

struct tree;
struct tree_cache;
struct tree_frame;

/* ---- The cache, which several trees share ---- */

/* The transfer of one page. */
struct tree_io {
    struct loop_op op; /* for the owner's use */
    struct list link;  /* likewise; on no list at first and at tree_io_done() */
    void *arg;         /* of the cache's configuration */
    uint8_t *page;     /* aligned */
    uint64_t slot;     /* of a read: not checked against the device's size */
    bool is_write;
    /* Private. */
    int result;
    struct tree_frame *frame;
};

/* 0 or -errno; a short read is -EIO. It only records and wakes, so submit() itself may call it. */
void tree_io_done(struct tree_io *io, int result);

enum {
    TREE_READS_MAX = 128,           /* in flight; more wait inside */
    TREE_BACKGROUND_READS_MAX = 16, /* of them */
    TREE_WRITES_MAX = 64,           /* an update pauses while so many are in flight */
};

struct tree_cache_config {
    void (*submit)(struct tree_io *io);
    int (*read_now)(void *arg, void *page, uint64_t slot); /* for blocking seeks: 0 or -errno */
    void (*wake)(void *arg, struct task *task); /* loop_wake(), or runq_wake() without a loop */
    void *arg;
    uint64_t bytes;      /* any limit works, even 0: only pages in use exceed it */
    bool checks_mirrors; /* read the second copy even if the first is good */
};

struct tree_cache_status {
    uint64_t bytes;                    /* of cached pages, and lists of retired ones */
    uint64_t hits_total, misses_total; /* seeks that ended without waiting, and the others */
    uint64_t reads_total, writes_total, bad_reads_total;
    uint32_t in_flight;
    bool has_failed;
};

struct tree_cache *tree_cache_open(const struct tree_cache_config *config);
/* Ends the updates of its trees, and cancels its task. What is left can be closed on any thread. */
void tree_cache_halt(struct tree_cache *c);
/* After its trees, when nothing is in flight or the loop is dead. */
void tree_cache_close(struct tree_cache *c);
void tree_cache_set_limit(struct tree_cache *c, uint64_t bytes);
/* For good: nothing more is submitted, no page becomes bad, and seeks and updates end with -EIO. */
void tree_cache_fail(struct tree_cache *c);
const struct tree_cache_status *tree_cache_status(const struct tree_cache *c);

/* ---- A tree ---- */

struct tree_config {
    struct tree_cache *cache;
    struct tree_format format;
    /* Optional: woken for new damage, for a failure, and when tree_may_publish() may have become true. */
    struct task *owner;
    uint32_t fanout_max; /* tests only, for deep trees: 4 or more; 0: as many pointers as fit */
};

struct tree *tree_open(const struct tree_config *config); /* empty */
/* Only just before its cache. Abandons a running update and waiting seeks without touching them: do not
 * cancel those afterwards. */
void tree_close(struct tree *t);

/* Publishes a stored root, or the result of the last update. Waiting seeks start over (T8).
 * No update may be running. */
void tree_set_root(struct tree *t, const struct tree_root *root);
const struct tree_root *tree_root(const struct tree *t);
uint64_t tree_generation(const struct tree *t); /* counts publications */
/* False while a foreground seek that the last publication restarted still waits (T8). */
bool tree_may_publish(const struct tree *t);

/* ---- Seeks ---- */

/*
 * Zero it, and set the query. After -EAGAIN the seek holds pages and must stay in place: repeat the
 * call when `wake` runs (earlier does no harm), or cancel it. Of the query, only `from` and `end` may
 * change meanwhile, and accepts() may raise `version_min`.
 * After any other result it holds nothing.
 *
 * Each result is true of the tree that is published when it is returned: -EAGAIN never moves `from`.
 * Any call may return -EIO after tree_cache_fail().
 */
struct tree_seek {
    struct tree_key from, end;                                             /* `end` is excluded */
    uint64_t version_min;                                                  /* skip older items */
    bool (*accepts)(struct tree_seek *seek, const struct tree_item *item); /* optional filter */
    struct task *wake;
    uint32_t read_ahead;   /* on a miss, also read up to so many of the next leaves that match */
    bool wants_tombstones; /* skip all other items */
    bool is_background;    /* its reads yield to others, and its pages displace few */
    bool is_blocking;      /* never -EAGAIN: for tools and tests */
    bool skips_leaves;     /* tree_next_page() returns leaves without reading them */
    bool wants_path;       /* it begins with all pages above `from`, and then clears this */

    bool has_bad_pages; /* a result of tree_newest() */
    bool is_at_last;    /* tree_next() has returned an item, and saw that the range has no other */

    struct tree_seek_state { /* private */
        struct list in_tree, in_frame;
        struct tree_frame *held[TREE_HEIGHT_MAX];
        struct tree_key from, end, at;
        uint64_t best;
        uint8_t child[TREE_HEIGHT_MAX];
        uint8_t walked, pages;
        bool is_active, is_waiting, is_restarted, has_best;
    } state;
};

/* 1: the first matching item; `from` moves behind it. 0: there is none. -EBADMSG: keys from out->key
 * up to the new `from` are in a bad page, and the seek may continue. */
int tree_next(struct tree *t, struct tree_seek *seek, struct tree_item *out);

/* 1: the matching item with the highest version up to `version_max`. 0: there is none. It searches
 * newer subtrees first, skips bad pages, and leaves `from` alone. */
int tree_newest(struct tree *t, struct tree_seek *seek, uint64_t version_max, struct tree_key *key,
                uint64_t *version);

/*
 * Walks the pages of the range, parents first, and ignores the filters. 1: a page; *page is NULL for a
 * skipped leaf. -EBADMSG: `out` is bad or lost, and the walk may continue. 0: the end. Across a
 * publication it misses no key, but may repeat some, and may miss inner pages.
 */
int tree_next_page(struct tree *t, struct tree_seek *seek, struct tree_pointer *out,
                   const struct tree_page **page);

/* Harmless if it does not wait. It does not cancel the `wake` task. */
void tree_cancel(struct tree *t, struct tree_seek *seek);

/* ---- Damage (T12) ---- */

/* The next update that starts rewrites or drops all damaged pages, and its publication forgets them. */
enum tree_damage_state {
    TREE_DEGRADED, /* a copy is bad, but the mirror or the cache may have the page */
    TREE_BAD,      /* each copy failed two reads, and is not read again */
    TREE_REPLACED, /* bad, but the unpublished update read it in time: it must get no LOST record */
    TREE_LOST,     /* counts as empty */
};

enum { TREE_DAMAGE_MAX = 1 << 16 }; /* pages of one tree; beyond, the cache fails */

struct tree_damage {
    struct tree_key first, end;
    struct tree_address address;
    uint64_t newest; /* version that it held; UINT64_MAX: not known */
    enum tree_damage_state state;
};

/* In the order of discovery; begin with NULL. Valid until the next publication. */
const struct tree_damage *tree_next_damage(const struct tree *t, const struct tree_damage *after);
/* For a LOST record, new or replayed. The page need not be in the tree any more. */
void tree_mark_lost(struct tree *t, const struct tree_address *address,
                    const struct tree_key *first, const struct tree_key *end);
/* Scrub found a bad copy of this page of the published tree. It is degraded, or turns out bad. */
void tree_report_damage(struct tree *t, const struct tree_pointer *page);

/* ---- Updates ---- */

enum tree_change_kind {
    TREE_PUT,
    TREE_REMOVE, /* the key need not exist */
    TREE_TOUCH,  /* only rewrites the pages on the path to the key */
};

struct tree_change {
    struct tree_item item; /* the value is copied at once */
    enum tree_change_kind kind;
};

/* Callbacks run in the update's own task, and may use seeks. */
struct tree_update {
    /* Keys rise strictly. 1: a change. 0: the end. -EAGAIN: call tree_update_resume() later. Any other
     * error ends the update. It runs up to 256 changes ahead of the other callbacks. */
    int (*next)(struct tree_update *u, struct tree_change *out);
    /* A free slot; 0 ends the update with -ENOSPC. For a mirror, `twin` is the first copy's, else 0. */
    uint64_t (*allocate)(struct tree_update *u, uint64_t twin);
    /* +1: a page of the new tree. -1: one that only the old tree has, bad and lost ones included, but
     * not their descendants. No page gets both. */
    void (*page)(struct tree_update *u, const struct tree_address *address, int sign);
    /* Optional: the contents of each page that gets -1, or NULL if it is bad or lost. */
    void (*retires)(struct tree_update *u, const struct tree_address *address,
                    const struct tree_page *page);
    /* It drops a bad page that was not marked as lost. Not in key order. */
    void (*lost)(struct tree_update *u, const struct tree_pointer *page);
    void (*done)(struct tree_update *u); /* all pages are written, but not flushed */
    uint64_t cut;                        /* for the pages' headers */
    bool rewrites_all;                   /* keep no page of the old tree */

    uint64_t applied; /* changes so far */
    /* Valid in done(). The root may also be dropped; the owner then frees the new pages. */
    struct tree_root root;
    int result;
};

void tree_update_start(struct tree *t, struct tree_update *u);
void tree_update_resume(struct tree *t); /* harmless at any time */

#endif /* STORE_TREE_TREE_H */
