/*
 * Counts the objects, tombstones and slots of each image.
 *
 * Each object is either *resident*, in the in-memory index, or *paged out*: only in the on-disk
 * tree. The *stored* counters describe the tree that the next checkpoint publishes. They include
 * entries that the index overrides with a newer state (rule T5 in src/store/paged/README.md).
 */

#ifndef STORE_INDEX_USAGE_H
#define STORE_INDEX_USAGE_H

#include "store/index/regions.h"
#include "store/internal.h"
#include "store/paged/catalog_row.h"

enum usage_kind { USAGE_OBJECT, USAGE_TOMBSTONE, USAGE_BLANK /* it only ever had dedup records */ };
enum tally_kind { TALLY_STORED, TALLY_PAGED_OUT, TALLY_KINDS };

static inline enum usage_kind usage_kind_of(bool deleted, uint64_t version)
{
    return !deleted ? USAGE_OBJECT : version != 0 ? USAGE_TOMBSTONE : USAGE_BLANK;
}

/* A root image with all its layers. */
struct root_use {
    struct hash_link by_id;
    struct list in_all;
    struct list images;
    uint64_t images_count;
    struct pool_use *pool; /* that of its first object */
    uint64_t paged_out;
    struct regions regions;    /* of its resident objects */
    enum store_root_kind kind; /* unknown until it matters */
};

struct image_use {
    struct hash_link by_id;
    struct list in_root;
    struct root_use *root;
    uint64_t resident;
    uint64_t objects, slots; /* resident or paged out */
    struct tally tallies[TALLY_KINDS];
    bool is_stored; /* the published tree, or the next one, has an entry of it */
    /* The tree of this generation has no marker of it from `first` to before `end` (empty_run.c). */
    struct marker_gap {
        uint64_t generation, first, end;
    } gap;
};

struct usage {
    struct hash images, roots;
    struct list all_roots;
    uint64_t regions_count; /* of all roots */
};

void usage_init(struct store *s);
void usage_free(struct store *s);
uint64_t usage_bytes(const struct store *s);

struct image_use *usage_find_image(const struct store *s, uint64_t image);
struct root_use *usage_find_root(const struct store *s, uint64_t image);
struct root_use *usage_get_root(struct store *s, uint64_t image, uint32_t pool);

/* ---- Resident objects ---- */

void usage_add(struct store *s, const struct store_id *id, uint64_t pg);
void usage_remove(struct store *s, const struct store_id *id);
void usage_slots(struct store *s, uint64_t image, uint32_t before, uint32_t now);
void usage_objects(struct store *s, uint64_t image, int sign); /* that are not tombstones */
void usage_prepared(struct store *s, uint64_t image, uint32_t slots, int sign);

/* ---- Entries. Their root must have a placement. ---- */

/* 1: it leaves the index; -1: it returns. The totals stay. */
void usage_paged_out(struct store *s, const struct object *o, int sign);
/* -1: a base from before the cut; 1: a frozen object. */
void usage_stored(struct store *s, const struct store_id *id, struct lane_sum sum,
                  enum usage_kind kind, int sign);
/* Counts entries as stored, as paged out and in all totals, but not in their lanes. */
void usage_load(struct store *s, uint64_t id, struct tally t, int sign);
uint64_t usage_stored_slots(const struct store *s);
/* Forgets the images that the new tree no longer has. */
void usage_published(struct store *s);

/* A rebuild (T13) forgets all that is paged out, and then counts each entry that the index does not hide. */
void usage_recount_begin(struct store *s);
void usage_recount(struct store *s, const struct store_id *id, struct lane_sum sum,
                   enum usage_kind kind);

#endif /* STORE_INDEX_USAGE_H */
