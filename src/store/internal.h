/*
 * Inside the store: what its files share. store.h has the promises, README.md the argument.
 *
 * The way of a write:
 *
 *   start --no slot or ring room, or too many--> DEFERRED --its turn--+
 *     |                                                               v
 *     +--applied to the index, data on its way---------------------> QUEUED
 *                                                                     | its record is composed
 *                                                                     v
 *                                     finished <--acked (S4)-------- LOGGED
 *
 * (To write.c, QUEUED and LOGGED are one state: WRITE_APPLIED.)
 *
 * Completions of the device only record what has happened, and wake the store. Two tasks in store.c
 * take all decisions, in a fixed order, and each for all writes at once: store_step() acknowledges
 * what is durable, and store_submit() gives the device what the loop's turn has brought.
 */

#ifndef STORE_INTERNAL_H
#define STORE_INTERNAL_H

#include "base/bitmap.h"
#include "base/heap.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "io/aside.h"
#include "store/index/slab.h"
#include "store/claim.h"
#include "store/format.h"
#include "store/logdev/logdev.h"
#include "store/index/map.h"
#include "store/paged/budget.h"
#include "store/paged/changes.h"
#include "store/paged/checkpoint.h"
#include "store/paged/note.h"
#include "store/log/parity.h"
#include "store/scrub/sums.h"

enum {
    STORE_TRANSFERS_MAX = 2048,     /* data operations on the device; beyond, they wait in order */
    STORE_TRANSFERS_WRITING = 1536, /* of them: the rest is left to reads */
    STORE_HDD_READS_MAX = 64,       /* at an HDD, since a write waits for all that are before it */
    STORE_HDD_READS_MIN = 8,        /* of data, however many index pages are being read */
    STORE_GATHER = 16,              /* runs of slots that may go as one of them */
    /* A read passes over so many slots to save a transfer. On SATA, a longer gap takes more time than a command. */
    STORE_GAP_BLOCKS = 2,
    STORE_GAPS_MAX = 512,     /* in flight; beyond, only adjacent runs are merged */
    STORE_RECORDS_MAX = 4096, /* composed and not answered; beyond, composing waits */
    /* Groups of ring blocks that are not durable: one waits for its flush while the next is
     * written. More would only make them smaller. */
    STORE_BATCHES = 2,
    STORE_BATCH_BLOCKS = 64,
    RING_RECORD_BLOCKS = 72, /* kept for the longest record, cut anywhere, and for a start block */
    STORE_SPLIT_WRITES = 8,  /* so many that came together become two batches */
    /* Ring blocks for start blocks: they name all records that were in flight, if need be. */
    STORE_START_RESERVE = STORE_RECORDS_MAX / RECORD_DROPS_MAX + 8,
    /* Up to so many writes in flight, each is made durable by itself where the device can (FUA);
     * beyond, one flush for all of them costs less. */
    STORE_FUA_WRITES = 4,
    STORE_IDLE_NS = 50 * 1000 * 1000, /* then an empty block says what the last one could not */
    RING_LIVE_TENTHS = 4,             /* of the ring that live state may take: below half (T11) */
    /* Of the copies of a checkpoint, or in haste. Long groups make up for the space that parity takes. */
    PAGED_GROUP_BYTES = 24 * BLOCK_ROOM,
    STORE_TRIM_STEP = 256,
    STORE_LIST_STEP = 4096, /* objects that one listing call looks at */
    /* What an object costs in the ring at most: a full record, cut anywhere. */
    OBJECT_BYTES = RECORD_HEADER + 2 * PIECE_HEADER + 8,
    OBJECT_BLOCK_BYTES = RECORD_RUN + RECORD_CRC,
    PREPARED_BLOCKS = 2, /* what a prepared part takes besides its blocks, as if it were so many */
};

static_assert((RECORD_BYTES_MAX + BLOCK_ROOM - 1) / BLOCK_ROOM + 1 <= STORE_BATCH_BLOCKS,
              "the longest record fits into a batch");

/* clean_blocks(), as a constant. */
static_assert((RECORD_BYTES_MAX + RECORD_BYTES_MAX / 4) / BLOCK_ROOM + 1 < RING_RECORD_BLOCKS,
              "the longest record finds room in any ring");

#define OBJECTS_MAX (SLAB_HANDLE_MAX - 65536)

/* ---- Index ---- */

/* paged/changes.h has the diagram. */
enum object_state {
    OBJECT_RING,   /* the log has it, or is about to */
    OBJECT_FROZEN, /* on its way into the tree (T3) */
    OBJECT_CLEAN,  /* as in the tree, and only in the index while a write waits */
    OBJECT_SHADOW, /* purged: it only hides its entry, and object_find() passes over it (T1) */
};

enum { WORK_HANDLE_MAX = (1 << 27) - 1 };

/*
 * What the store keeps of every object, in 64 bytes, because there may be ten million of them.
 * While something is going on with the object, or still has to be done, it also has a struct work.
 */
struct object {
    struct store_id id;
    uint64_t version; /* of what is in `map` */
    struct map *map;
    uint32_t by_id;              /* the next of the same bucket, or crowd */
    uint32_t age_prev, age_next; /* store.age: by its newest full record that is composed */
    uint32_t pg : 19;            /* in pgs.by_index */
    uint32_t shard : 5;
    /* While it has no work: by how many work.ring_blocks and next_blocks exceed object_blocks(). */
    uint32_t ring_more : 8;
    uint32_t pg_place;   /* in pg.unsorted, or see ORDER_PLACED */
    uint32_t full_place; /* the block of its newest composed full record, modulo FULL_NOWHERE */
    uint32_t work : 27;
    uint32_t state : 2;   /* enum object_state */
    uint32_t bases : 2;   /* times that it was taken, as far as no checkpoint has released them */
    bool is_stranded : 1; /* the last checkpoint had no placement or quota for it */
    uint32_t runs : 9, blocks : 9; /* of the map */
    bool gone : 1;                 /* purged, or not made yet */
    bool deleted : 1;
    bool trimmed : 1;     /* a tombstone nobody sees any more; cleaning purges it */
    bool full_needed : 1; /* there is no record to put a delta on */
    bool headless : 1;    /* at start: only deltas so far; a full record must follow */
    bool broken : 1;      /* at start: a record of it was dropped, and so are all later ones (S2) */
    uint8_t ring_dedups;  /* while it has no work: work.ring_dedups and next_dedups */
};

static_assert(sizeof(struct object) == 64, "a cache line, and what the budget counts");

enum { PG_INDEX_MAX = (1 << 19) - 1 }; /* four times the PGs of the largest cluster */

#define FULL_NOWHERE UINT32_MAX

/* One more version (DESIGN.md section 9): what it changes compared with the current one. */
struct prepared {
    uint64_t version;
    bool clear, deleted;
    uint32_t touched_count;
    uint64_t touched[STORE_BLOCKS_MAX / 64]; /* of these, those that the map has not are holes */
    struct map *map;
    uint32_t runs, blocks;
};

struct work {
    struct object *object;
    struct list in_wanted; /* store.wanted: cleaning waits to copy it */
    struct list dedups;    /* struct dedup.in_object */
    struct list waiting;   /* struct store_write.object_link: applied, not composed */
    struct list records;   /* struct record.in_object: composed, not acked */
    struct list writing;   /* struct store_write.data_link */
    /* store.held: keyed by the block of its newest full record that is acked (S6), while a newer
     * one, or a purge, is in flight. */
    struct heap_node held;
    struct prepared *prepared;
    struct object *base;      /* its state in the tree, until the TAKE is composed (T1) */
    uint64_t version_visible; /* with deferred writes */
    uint32_t dedups_count;
    uint32_t deferred;
    uint32_t deferred_plain;  /* … of kind STORE_WRITE */
    uint32_t deferred_states; /* … that show a version before their turn has come */
    uint32_t steps_waiting;   /* of erasure coding, in `waiting` */
    uint32_t promised_dedups; /* of deferred writes, not in the list yet */
    uint32_t bytes_counted;   /* in store.live_bytes */
    uint32_t bytes_retained;  /* in store.retained_bytes */
    uint32_t bytes_ring;      /* in store.ring_bytes: what a restart may find of it, at most */
    uint32_t ring_blocks, ring_dedups; /* that bytes_ring stands for */
    uint32_t next_blocks, next_dedups; /* … once the newest full record is acked: its own, and all
                                          that came since */
    bool deleted_visible;
    bool gone_visible; /* no look-up finds it: gone or trimmed, with deferred writes */
    bool counted_entry, counted_object, counted_tombstone;
    bool is_linked; /* it may share slots with other layers (index/share.h) */
};

static inline bool work_is_idle(const struct work *x)
{
    return list_empty(&x->waiting) && list_empty(&x->records) && x->deferred == 0;
}

enum { WORK_SIZE = 256 };
static_assert(sizeof(struct work) <= WORK_SIZE, "a power of two for the slab");

struct dedup {
    struct list in_object, in_client;
    struct object *object;
    struct dedup_client *client;
    uint64_t seq, version;
    bool deferred; /* its write is not applied yet */
};

struct dedup_client {
    struct hash_link by_id;
    struct list dedups; /* by seq */
    uint64_t pg, id;
    uint64_t floor; /* the highest one we were told; 0: none */
};

/* ---- Slots ---- */

/* Slots that follow each other: the first (48 bits), how many (16). */
struct slot_run {
    uint64_t word;
};

/* Of a write, from when it is applied until it is answered. The three arrays follow each other without gaps, so that a small
 * write touches one cache line. */
struct room {
    uint32_t seed;           /* sums_object_seed() */
    bool is_linked;          /* its object was, when it was applied */
    struct slot_run *freed;  /* what it replaces; follows `crcs2` */
    uint32_t *crcs2;         /* of its data; follows `slots` */
    struct slot_run slots[]; /* where its data goes */
};

/* A write may replace the blocks of both versions. */
enum {
    ROOM_SIZE =
        sizeof(struct room) + STORE_BLOCKS_MAX * (3 * sizeof(struct slot_run) + sizeof(uint32_t)),
};

/* Slots that wait: for a durable mark >= seq, and for the reads that began before it (S1). */
struct freed {
    uint64_t seq, read_number;
    struct slot_run slots;
};

struct freed_queue {
    struct freed *items;
    uint64_t first, count, capacity;
};

/* ---- Ring ---- */

struct record {
    struct list in_flight; /* store.records, by seq */
    struct list in_object;
    struct object *object;
    struct list writes; /* struct store_write.object_link: answered together */
    uint64_t seq;
    uint64_t first_block, last_block;
    struct list in_undurable; /* store.undurable, by seq */
    uint32_t unwritten;       /* writes whose data is not on the device */
    uint32_t undurable;       /* … not durable */
    bool full, purge;
};

/* How what is written becomes durable: S10. */
enum store_sync {
    SYNC_FLUSH, /* a flush for all that came together */
    SYNC_FUA,   /* … and while little is in flight, each write by itself */
    SYNC_NONE,  /* the device's cache is written through: what is done is durable */
};

enum batch_state { BATCH_FREE, BATCH_WRITING, BATCH_WRITTEN };

struct batch {
    struct list link; /* store.batches, by first block */
    struct store *store;
    struct loop_op ops[2];
    uint8_t *buf;
    uint64_t first;
    uint32_t count; /* blocks */
    uint32_t ops_left;
    enum batch_state state;
    bool fua; /* durable when written */
    uint64_t mark, tail, durable;
};

struct transfer {
    struct loop_op op;
    struct store *store;
    struct store_read *read; /* or writes, whose slots follow each other */
    uint32_t first, count;   /* the first block that it reads; slots, with gaps */
    uint32_t parts_count;    /* of a read */
    uint32_t gaps;           /* a bit for each part that belongs to store.gaps_pool */
    uint32_t writes_count;
    struct store_write *writes[STORE_GATHER];
    struct iovec parts[STORE_GATHER];
};

struct recovery;
struct scrub;

/* discard.c */
enum discard_state { DISCARD_PAUSE, DISCARD_BUSY };

struct discard {
    struct store *store;
    struct task task;
    struct loop_timer timer;
    struct loop_op op;
    enum discard_state state;
    bool came;             /* … the op did */
    bool off;              /* it failed once */
    uint64_t first, count; /* slots that are discarded now */
    uint64_t held;         /* … as many are marked as used for it */
    bool in_group;
    uint64_t group, at;    /* the next group; the next slot in the one before */
    uint64_t old;          /* groups below this have been looked at since the start */
    uint64_t pass_ns;      /* when this pass began */
    uint64_t align, least; /* slots */
    uint64_t keep;         /* slots that must be free */
    uint64_t pause_ms, busy_ms, pass_ms;
};

enum device_use { DEVICE_READS, DEVICE_WRITES /* and flushes */ };

struct device_wait {
    uint32_t ops;         /* in flight */
    uint64_t answered_ns; /* when the last one ended, or the first of these began */
};

struct store {
    struct loop *loop;
    struct store_config config;
    struct store_open *open; /* until it is answered */
    struct recovery *recovery;
    struct aside aside; /* of the start; meanwhile `loop` is its loop */
    struct loop_file *file;
    struct logdev *logdev; /* NULL: there is no log device */
    struct loop_file_info info;
    enum store_sync sync;
    struct superblock super;
    struct task task, submit_task;
    struct loop_timer idle_timer;
    bool idle_due;
    bool is_started; /* the log has been read, or the start has failed */
    bool reopens;    /* it has discarded the log, and another start follows */
    int failed;
    const char *failed_what;
    bool failed_told;
    struct store_drop *drops; /* what the start found to be lacking */
    uint64_t drops_count;

    /* Index. */
    struct slab objects, works;
    uint32_t *buckets; /* of objects; those from buckets_count up to the mask are empty */
    uint64_t buckets_count;
    uint64_t buckets_mask;
    struct hash crowds; /* index/crowd.h */
    uint64_t crowds_bytes;
    struct hash clients;
    uint32_t age_first, age_last; /* oldest first: what cleaning takes next */
    struct heap held;             /* struct work: where else the tail stays (S6) */
    struct list wanted;
    uint64_t maps_bytes;
    uint64_t clean_credit; /* bytes that may be copied without haste */
    uint64_t
        clean_past; /* a bad or outdated block of the ring, which the tail is to pass; 0: none */
    bool cleaning;  /* in haste */
    bool copies_blocked;   /* a copy found no room in the ring */
    bool queue_blocked;    /* a record found no room in the ring */
    bool notes_blocked;    /* likewise a note */
    bool deferred_blocked; /* a write waits until its object may grow in the ring */
    uint64_t objects_count, tombstones_count, dedups_count;
    uint64_t live_bytes;   /* of full records of all objects as they are */
    uint64_t ring_bytes;   /* … as a restart may find them */
    uint64_t queued_bytes; /* records of all writes that wait to be composed, at most */
    uint64_t promised_bytes, promised_slots;
    uint64_t live_limit;
    uint64_t
        retained_bytes; /* of full records that a checkpoint would copy, once deferred writes are applied */
    uint64_t linked_bytes; /* the part of them that linked objects take (S15) */
    uint64_t charge;       /* what all objects would take in the tree (T10) */

    /* The paged index. */
    struct tree_cache *tree_cache;
    struct tree *trees[TREE_COUNT];
    struct task trees_task;
    struct budget budget;
    struct notes notes;
    struct checkpoint checkpoint;
    struct changes changes;

    /* Look-ups, listings and counters (lookup.h). */
    struct pgs *pgs;
    struct usage *usage;
    struct placement *placement;
    struct catalog *catalog;
    struct object_cache *object_cache;
    struct seeks *seeks;
    struct unknown *unknown;
    struct trimmer *trimmer; /* NULL: it has never run */
    bool may_miss, is_blocking;

    /* Slots. */
    struct slots slots;
    struct sums sums;
    struct space *space;     /* paged/space.h */
    struct list page_writes; /* that wait for pages_submit() */
    struct freed_queue freed;
    uint64_t slots_live;     /* in the index; a shared one counts for each layer (S15) */
    uint64_t slots_shared;   /* by how many that exceeds the slots in the bitmap */
    uint64_t slots_capacity; /* that data may take; the rest is turnover */

    /* Operations. */
    struct list writes;            /* applied, not finished; store_write.link */
    struct list deferred;          /* store_write.link */
    struct list finished;          /* store_write.link */
    struct list queue;             /* store_write.queue_link */
    struct list unsent;            /* store_write.flush_link: data that waits for writes_submit() */
    struct list written, flushing; /* store_write.flush_link */
    uint32_t writes_count;
    uint32_t writing_blocks; /* of their data */
    uint32_t queued_count;   /* in `queue` */
    struct pool rooms_pool;
    struct list reads, reads_starved, reads_blocked;
    uint64_t read_number;
    struct pool transfers_pool;
    uint32_t transfers_writing;

    /* Ring. */
    uint64_t ring_limit; /* super.ring_blocks, or what it is shrinking to (T14) */
    bool copied_last;    /* the last batch had only the copies of a checkpoint */
    struct pool records_pool;
    struct list records;   /* composed, not acked */
    struct list undurable; /* of them, those whose data is not durable */
    struct batch batches_all[STORE_BATCHES];
    uint8_t *batches_memory;
    struct list batches;   /* not FREE */
    uint8_t *scratch;      /* one record */
    uint64_t head;         /* last composed block */
    uint64_t head_records; /* last composed block that has a record */
    uint64_t head_durable;
    uint32_t head_crc;
    uint64_t seq_last;
    uint64_t tail; /* of the last composed block */
    uint64_t tail_durable;
    uint64_t mark_durable;
    uint64_t durable_said; /* what the last durable block says is durable */
    bool flush_running, flush_done;
    struct device_wait for_any, for_writes, for_logdev_pages;
    struct device_wait for_disk; /* what a log device cannot answer: reads, and its rounds */
    uint64_t completions;        /* of operations, also of those that empty a log device */
    uint64_t flush_head;         /* the flush covers ring blocks up to here */
    struct loop_op flush_op;

    /* Scrub (scrub.c): carried by every ring block. */
    uint64_t scrub_at;    /* parts of the round that are done */
    uint32_t scrub_since; /* when this round began: seconds since 1970; 0: there was none */
    uint64_t scrub_want;  /* a block of this number is wanted, to carry them */
    struct scrub *scrub;  /* NULL: off */
    struct log_scrub *log_scrub;

    struct claim claim;

    struct stable *stable;       /* NULL: none was ever set */
    struct geometry *geometry;   /* NULL unless it is changing */
    struct migration *migration; /* NULL unless one is under way */
    bool is_unmigrated;          /* the ring holds the whole index (legacy/legacy.h) */

    struct discard *discard; /* NULL: off */

    struct defrag *defrag; /* NULL: it has never been on */
    uint32_t defrag_percent, defrag_wear_percent;
    bool has_defrag_percent;
    uint64_t own_reads; /* of counters.reads_total: by scrub and defrag */

    /* Where merged reads put the slots that they pass over. They share no buffer, since btrfs and
     * dm-integrity verify their checksums in it. */
    struct pool gaps_pool;

    struct store_status counters;

    uint64_t run_due_ns;  /* from then on, the next records end the open parity group */
    uint64_t run_paid_ns; /* the runs that ended groups early are paid off by then */
    struct parity parity;
};

/* slots.c */
void freed_push(struct freed_queue *q, const struct freed *f);
struct freed *freed_first(struct freed_queue *q); /* NULL when empty */
void freed_pop(struct freed_queue *q);

/* index.c */
void index_init(struct store *s);
void index_deinit(struct store *s);
/* All resident objects and shadows. each() may remove its object. */
void index_visit(struct store *s, void (*each)(void *arg, struct object *o), void *arg);

static inline struct object *object_at(const struct store *s, uint32_t handle)
{
    return handle == 0 ? NULL : slab_at(&s->objects, handle, sizeof(struct object));
}

/* NULL: nothing goes on with it. */
static inline struct work *object_work(const struct store *s, const struct object *o)
{
    return o->work == 0 ? NULL : slab_at(&s->works, o->work, WORK_SIZE);
}

static inline bool object_is_hidden(const struct store *s, const struct object *o)
{
    return o->work != 0 ? object_work(s, o)->gone_visible : o->gone || o->trimmed;
}

struct object *object_find(struct store *s, const struct store_id *id); /* also hidden ones */
const struct object *object_first_in_bucket(struct store *s, const struct store_id *id);
struct object *object_get(struct store *s, const struct store_id *id,
                          uint64_t pg); /* made hidden */
/* Goes through the resident layers of an object, hidden ones too. Begin with `after` NULL. */
struct object *object_next_layer(struct store *s, const struct store_id *id,
                                 const struct object *after);
uint32_t object_handle(const struct store *s, const struct object *o);
bool index_hides(struct store *s,
                 const struct store_id *id); /* its entry in the tree does not count */
/* Makes a clean object of an entry of the tree. object_rest() evicts it again, unless it is taken. */
struct object *object_load(struct store *s, const struct object *entry, uint64_t pg);
void object_free(struct store *s, struct object *o); /* a shadow */
/* Its current version, outside the index. */
struct object *object_copy(struct store *s, const struct object *o);
void object_copy_free(struct store *s, struct object *copy);
uint32_t object_charge(const struct object *o);

/* Only these count in store.charge: on a full disk, no write would make cleaning remove the others. */
static inline bool object_needs_entry(const struct object *o)
{
    return !o->gone && !o->trimmed;
}

uint64_t object_pg(const struct store *s, const struct object *o);
void object_set_pg(struct store *s, struct object *o, uint64_t pg);
struct work *object_work_make(struct store *s, struct object *o);
/* Give the work back if nothing is left of it; the object too, if it is gone. */
void object_rest(struct store *s, struct object *o);
/* No write of it is under way, and no version prepared. */
bool object_is_at_rest(const struct store *s, const struct object *o);
/* Keep counters and accounts right after any change of `o`, which has work. */
void object_account(struct store *s, struct object *o);
uint32_t object_bytes(const struct store *s,
                      const struct object *o); /* of its full record, at most */
void object_account_retained(struct store *s, const struct object *o, struct work *x);
/* What a restart may find of it: after a change of ring_blocks or ring_dedups. */
void object_account_ring(struct store *s, struct work *x);
/* Blocks that its records name: of both versions, and with blocks_for_crcs2(). */
uint32_t object_blocks(const struct store *s, const struct object *o);
uint32_t object_slots(const struct object *o); /* that its map takes */
void object_read(const struct object *o, struct layout *out);
void object_write(struct store *s, struct object *o, const struct layout *l);
/* As map_move(), also in the middle of a run. If that fails, object_write() must follow. */
struct map_block object_move_block(struct store *s, struct object *o, uint32_t block,
                                   struct map_block to);
/* The prepared version, as it is on top of what is; its holes are slot 0. */
void prepared_read(const struct object *o, const struct prepared *p, struct layout *out);
/* Only what it changes. */
void prepared_changes(const struct prepared *p, struct layout *out);
struct prepared *prepared_make(struct store *s, struct object *o, uint64_t version,
                               const struct layout *changes, const uint64_t *touched);
void prepared_free(struct store *s, struct object *o);
/* The most that its COMMIT, which cannot be refused, adds to the object's charge. */
uint32_t prepared_charge(const struct prepared *p);
uint32_t prepared_slots(const struct prepared *p);
void object_forget(struct object *o);
/* Its newest full record begins in this block of the ring (0: it has none), composed or found. */
void object_set_full(struct store *s, struct object *o, uint64_t block);
uint64_t object_full(const struct store *s, const struct object *o); /* 0: none */

/* The running checkpoint has yet to freeze or copy it. */
static inline bool object_precedes_cut(const struct store *s, const struct object *o)
{
    return s->checkpoint.cut != 0 && o->full_place != FULL_NOWHERE &&
           object_full(s, o) < s->checkpoint.cut;
}

/* The ring's accounts count second checksums as further blocks. So a migration changes no account. */
static inline uint32_t blocks_for_crcs2(uint32_t blocks)
{
    return (blocks * RECORD_CRC + OBJECT_BLOCK_BYTES - 1) / OBJECT_BLOCK_BYTES;
}

static inline struct slot_run slot_run_make(uint64_t first, uint32_t count)
{
    return (struct slot_run){first | (uint64_t)count << 48};
}

static inline uint64_t slot_run_first(struct slot_run run)
{
    return run.word & (((uint64_t)1 << 48) - 1);
}

static inline uint32_t slot_run_count(struct slot_run run)
{
    return (uint32_t)(run.word >> 48);
}

/* Appends zeros. A new array comes from calloc(), so that its unused parts take no memory. */
static inline void *array_extend(void *array, size_t old_size, size_t size)
{
    if (array == NULL)
        return mem_zalloc(size);
    uint8_t *longer = mem_realloc(array, size);
    memset(longer + old_size, 0, size - old_size);
    return longer;
}

/* One more than the last bit that is set. */
static inline uint32_t bitmap_end(const uint64_t words[STORE_BLOCKS_MAX / 64])
{
    for (uint32_t i = STORE_BLOCKS_MAX / 64; i-- > 0;) {
        if (words[i] != 0)
            return 64 * i + 64 - (uint32_t)__builtin_clzll(words[i]);
    }
    return 0;
}

/* The first bit that is set, from `from` on; STORE_BLOCKS_MAX: none. */
static inline uint32_t bitmap_next(const uint64_t words[STORE_BLOCKS_MAX / 64], uint32_t from)
{
    for (uint32_t i = from; i < STORE_BLOCKS_MAX; i = (i / 64 + 1) * 64) {
        uint64_t word = words[i / 64] >> (i % 64);
        if (word != 0)
            return i + (uint32_t)__builtin_ctzll(word);
    }
    return STORE_BLOCKS_MAX;
}

/* dedup.c */
struct dedup *dedup_add(struct store *s, struct object *o, const struct store_dedup *d);
struct dedup *dedup_find_in(struct store *s, const struct object *o, uint64_t client, uint64_t seq);
/* The next record that the client's floor would drop; NULL: it has none. */
const struct dedup *dedup_oldest(struct store *s, uint64_t pg, uint64_t client);
void dedup_undo(struct store *s, struct object *o, uint64_t client, uint64_t seq);
void dedup_drop_above(struct store *s, struct object *o, uint64_t above, bool all);
void dedup_drop_version(struct store *s, struct object *o, uint64_t version);
void dedup_free_all(struct store *s, struct work *x); /* the end */
uint32_t dedups_applied(const struct work *x);        /* without those of deferred writes */
/* The floor that a record with this request may tell. */
uint64_t dedup_floor_of(struct store *s, uint64_t pg, uint64_t client, uint64_t seq);
/* At a start: what the log says is needed no more. */
/* What the request of this record said of its client's floor. */
void dedup_hear_floor(struct dedup *d, uint64_t floor);
void dedup_replay_floor(struct store *s, uint64_t pg, uint64_t client, uint64_t floor);
void dedup_rekey(struct store *s, struct object *o, uint64_t pg);
void dedup_free_clients(struct store *s);

/* write.c */
uint32_t write_dedups(const struct store_write *w); /* records it brings */
/* An object at rest gets these slots, which are taken and have its data (S13). Blocks with slot 0 in `to` stay where they are (S21).
 * Of `w` the caller sets only done(), and then wakes the store. False: it would have to wait, and nothing has changed. */
bool write_relocate(struct store *s, struct store_write *w, const struct object *found,
                    const struct layout *to);
void writes_run_deferred(struct store *s);
void writes_submit(struct store *s);
void write_data_done(struct store_write *w);
void write_finish(struct store *s, struct store_write *w, int result); /* it is off all lists */
void writes_fail_all(struct store *s);
void writes_finish(struct store *s); /* calls done(); last */

/* prefetch.c: writes that have waited are no longer in the CPU's caches */
void writes_prefetch(struct store_write *const *writes, uint32_t count);

/* read.c */
void reads_unblock(struct store *s);
void reads_submit_starved(struct store *s);

/* transfer.c */
struct transfer *transfer_get(struct store *s, enum device_use use);
void device_wait_begin(struct device_wait *w, uint32_t ops, uint64_t now);
void device_wait_end(struct device_wait *w, uint64_t now);
/* For store_unanswered_ns(): operations of the device that begin, and one that has ended. */
void device_asked(struct store *s, enum device_use use, uint32_t ops);
void device_answered(struct store *s, enum device_use use);
/* By way of the log device, if there is one. A single part is copied, several stay the caller's. `fua` is for a single one. */
void device_write(struct store *s, struct loop_op *op, const struct iovec *parts,
                  uint32_t parts_count, uint64_t slot, bool fua);
void transfer_read_done(struct loop_op *op);
void transfer_write_done(struct loop_op *op);

/* How much of the ring the full records of all objects may take, counted as they are now and as a
 * restart may find them. Cleaning needs the same space again, and the longest record must fit
 * besides. */
static inline uint64_t ring_half(uint64_t ring_blocks)
{
    return (ring_blocks - RING_RECORD_BLOCKS) / 2;
}

/* ring.c */
void ring_init(struct store *s);
void ring_deinit(struct store *s);
uint64_t ring_used(const struct store *s); /* blocks that may not be written to */
/* T11: may a write join the queue whose record has `queued` bytes, which lets objects grow by `bytes`
 * in the ring, and brings `taken` more into it from the tree? If so, everything queued finds space. */
bool ring_admits(const struct store *s, uint64_t queued, uint64_t bytes, uint64_t taken);
int64_t ring_slack(const struct store *s); /* blocks that T11 leaves to ordinary records */
bool ring_fits(const struct store *s, uint64_t ring_blocks); /* T11 would hold in such a ring */
uint64_t ring_needed_from(const struct store *s,
                          uint64_t first_new); /* the tail, were it not for T2 */
uint64_t ring_mark(const struct store *s);
uint64_t ring_tail(const struct store *s, uint64_t first_new); /* where the tail may be now */
void record_write_durable(struct record *r);
void ring_submit(struct store *s, struct batch *b);
void ring_take_durable(struct store *s);
void ring_ack(struct store *s);
void ring_release_slots(struct store *s);
void ring_flush(struct store *s);
bool ring_wants_empty(struct store *s);
void ring_begin_group(struct store *s); /* the next batch opens a parity group */
/* True: the next batch with records is to end the open group with its run (S18). */
bool ring_run_is_due(const struct store *s);
/* Whether that batch, or an empty one, which has `blocks` so far, gets the run. If so, the run is paid for. */
bool ring_takes_run(struct store *s, uint32_t blocks, bool has_records);
void ring_watch_idle(struct store *s);

/* compose.c */
void compose(struct store *s);
/* A block for the start (S3) that names dropped records. Advances the head; of several blocks only
 * the last one may raise the mark. */
void compose_start_block(struct store *s, uint8_t *block, const uint64_t *drops, uint32_t count,
                         bool raise_mark);

/* clean.c */
/* Ring blocks that hold `bytes` of records, with what the cuts between them leave empty. */
uint64_t clean_blocks(uint64_t bytes);
/* … and that are kept free for copying as much. */
uint64_t clean_reserve(uint64_t bytes);
/* So many bytes of ordinary records went to the head. */
void clean_pay(struct store *s, uint64_t bytes);
uint64_t clean_urgency(const struct store *s); /* in permille; paying begins at half */
bool clean_is_cheap(const struct store *s); /* copies of all objects take a small part of the log */
void clean_gather(struct store *s);
void clean_abandon(struct store *s); /* the objects that it has gathered */
/* The ring lacks the reserve for a checkpoint, and has to clean first. */
bool clean_must_hurry(const struct store *s);

/* Copies can move the tail (T2). */
static inline bool clean_is_possible(const struct store *s)
{
    return s->checkpoint.state == CHECKPOINT_IDLE && s->checkpoint.held == 0;
}

static inline bool clean_may_hurry(const struct store *s)
{
    return list_empty(&s->notes.kept) && clean_is_possible(s);
}

bool clean_is_ready(const struct store *s);

/* super.c */
uint64_t super_paged_ring(const struct superblock *sb); /* its blocks, once migration is complete */
struct superblock super_paged(const struct superblock *sb); /* with that ring */
/* A device that has grown since formatting has a fourth copy, in its last block. */
uint32_t super_copies(const struct superblock *sb, uint64_t device_blocks);
/* Returns the place of copy `i`. */
uint64_t super_encode_copy(struct superblock *sb, uint64_t device_blocks, uint32_t i,
                           uint8_t block[STORE_BLOCK]);

/* recover.c */
void recovery_start(struct store *s);
void recovery_free(struct store *s);

/* write.c: the part of a limit on the index that writes of new blocks may use */
uint64_t write_log_limit(uint64_t limit);

/* scrub.c: once it is open; off unless configured */
enum { SCRUB_SINCE_URGENT = 1 }; /* in place of a time: the next round is a short one */
void scrub_start(struct store *s);
void scrub_tell_bad(struct store *s, const struct store_id *id, uint64_t pg, uint32_t block,
                    int error);
void scrub_free(struct store *s);
void scrub_status(const struct store *s, struct store_status *out);

/* scrub_log.c */
void log_scrub_pace(struct store *s, uint64_t round_ms); /* it begins, or goes on so */
void log_scrub_free(struct store *s);

/* defrag.c */
enum { DEFRAG_READ_BLOCKS = 4 }; /* a client that reads fewer at once gains too little by a move */
/* A client reads these blocks of the object. */
void defrag_note_read(struct store *s, const struct object *o, uint32_t first, uint32_t count);
void defrag_free(struct store *s);
/* The slots that a move has taken, while the index does not name them; otherwise NULL. */
const struct layout *defrag_held(const struct store *s);
void defrag_status(const struct store *s, struct store_status *out);

/* discard.c: once it is open */
void discard_start(struct store *s);
void discard_free(struct store *s);
bool discard_is_busy(const struct store *s);  /* the device has one */
uint64_t discard_held(const struct store *s); /* slots that are free but for a moment */

/* store.c */
void store_fail(struct store *s, int error, const char *what);
void store_wake(struct store *s);
void store_wake_submit(struct store *s); /* enough if only the queue has grown */
void store_opened(struct store *s, int result, const char *error);
void store_renewed(struct store *s, struct store_renew *n, int result);
void store_limits(struct store *s); /* slots and ring, from the superblock */
void store_limit_ring(struct store *s, uint64_t ring_blocks);               /* sets ring_limit */
void store_geometry_changed(struct store *s, const struct superblock *old); /* T14 */

#endif /* STORE_INTERNAL_H */
