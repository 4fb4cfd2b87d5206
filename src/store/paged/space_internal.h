/*
 * The private state of space accounting and page allocation, shared by the files that implement
 * space.h and pages.h.
 */

#ifndef STORE_PAGED_SPACE_INTERNAL_H
#define STORE_PAGED_SPACE_INTERNAL_H

#include "store/paged/delta.h"
#include "store/internal.h"
#include "store/paged/pages.h"
#include "store/paged/space.h"

static_assert(PAGES_LOGDEV_FIRST % ROW_SLOTS == 0 && (uint32_t)PAGES_LOGDEV_FIRST == 0,
              "a slot has the same place in its row, and the same weight, in both numberings");

/* Slots, groups and rows count from the start of the device. */
struct space_device {
    struct slots *slots;
    struct sums *sums;
    uint64_t first; /* its slot 0, as a page's address names it */
    /* The pages that a checkpoint exchanges are in no sum until T7. During a start, `written` has those of pages_found(). */
    struct delta written, retired;
    /* Slots that both a page and an entry name, after a log was discarded. They count as data (space_load.c). */
    struct delta clashes;
    uint64_t release_next; /* row */
    uint64_t next[2];      /* where to look for a first copy's slot, and a mirror's */
    int64_t
        pages; /* without those that the start missed in invalid rows, so it may become negative */
};

struct row_ref {
    uint64_t slot; /* of its page; 0: the row is empty or invalid */
    uint32_t crc, crc2;
    uint16_t used;  /* slots, once its page has been read or written */
    uint16_t draft; /* its number in the running repair, from 1; 0: none */
    bool is_invalid;
    bool is_doubtful;  /* the start could not load it */
    bool must_rewrite; /* even if it has no delta */
    bool is_changed;   /* the catalog has yet to learn of it */
};

/* The rows of one kind on one device. */
struct row_table {
    struct space_device *device;
    struct row_ref *refs;
    uint64_t count;
    struct delta changes; /* for the running checkpoint */
    enum row_kind kind;
};

enum { DEVICE_DISK, DEVICE_LOGDEV, DEVICES };
enum { TABLE_DATA, TABLE_DISK_PAGES, TABLE_LOGDEV_PAGES, TABLES }; /* in key order */

struct row_id {
    uint32_t table, number;
};

struct space {
    struct store *s;
    struct space_device devices[DEVICES];
    struct row_table tables[TABLES];
    struct delta taken;        /* bases since the last cut */
    struct slots logdev_slots; /* empty unless it has space for pages */
    struct sums logdev_sums;

    uint64_t reserved; /* blocks of the disk that are not slots */
    uint64_t doubtful; /* slots that are marked as used, and have no known owner */
    uint64_t quota;
    uint64_t charge_max, charge_limit; /* of both trees, without the rows' addresses */
    bool is_rebuilt;                   /* the stored rows are void */
    bool wants_repair;                 /* a row has become invalid since the last one began */

    uint64_t sweep_bytes; /* the memory of all sweeps */
    struct space_repair *repair;
    struct space_load *load;
    struct space_update *update;
    struct row_id next_change;
    uint8_t change_value[TREE_ADDRESS_BYTES];

    /* page_io.c */
    struct task io_task;
    struct list requests_idle, requests_busy, requests_in_doubt, requests_ended;
};

static inline struct space_device *space_device_of(struct space *sp, uint64_t slot)
{
    return &sp->devices[slot >= PAGES_LOGDEV_FIRST ? DEVICE_LOGDEV : DEVICE_DISK];
}

static inline struct row_table *space_page_table_of(struct space *sp, uint64_t slot)
{
    return &sp->tables[slot >= PAGES_LOGDEV_FIRST ? TABLE_LOGDEV_PAGES : TABLE_DISK_PAGES];
}

static inline bool space_has_slot(struct space *sp, uint64_t slot)
{
    const struct space_device *d = space_device_of(sp, slot);

    return slot - d->first < d->slots->count;
}

static inline struct row_ref *space_ref(const struct space *sp, struct row_id id)
{
    return &sp->tables[id.table].refs[id.number];
}

static inline struct tree_address row_ref_address(const struct row_ref *ref)
{
    return (struct tree_address){.slot = ref->slot, .crc = ref->crc, .crc2 = ref->crc2};
}

/* As pages and keys have it. */
static inline uint64_t space_row_number(const struct space *sp, struct row_id id)
{
    return sp->tables[id.table].device->first / ROW_SLOTS + id.number;
}

/* For loops over all rows: moves on at the end of a table. False: the end of the last. */
static inline bool space_find_row(const struct space *sp, struct row_id *id)
{
    while (id->table < TABLES && id->number >= sp->tables[id->table].count)
        *id = (struct row_id){id->table + 1, 0};
    return id->table < TABLES;
}

/* space.c */
void space_reset_slots(struct space *sp); /* to those of an empty store */
void space_set_limits(struct space *sp);
uint64_t space_data_slots(const struct space *sp); /* used ones of the disk, without pages */
/* False: `page` is not what the row's address says. */
bool space_open_row(const struct space *sp, struct row_id id, const uint8_t *page, struct row *out);

/* pages.c */
void pages_count(struct space *sp, struct space_device *d, int64_t change);
/* Adds a page of the object tree, and its mirror, to the rows' changes. */
void pages_note_in_rows(struct space *sp, const struct tree_address *a, int sign);
bool pages_address_is_possible(struct space *sp, const struct tree_address *a);

/* page_io.c */
void page_io_init(struct space *sp);
void page_io_deinit(struct space *sp);

/* space_update.c */
void space_update_free(struct space *sp);

/* space_load.c */
void space_load_free(struct space *sp);
/* False: a slot is used already. */
bool space_mark_layout(struct store *s, const struct store_id *id, const struct layout *l);

/* space_rebuild.c: T13. The step returns 0, -EAGAIN until the scan wakes its task, or an error. */
struct full_scan;
void space_rebuild_begin(struct space *sp);
int space_rebuild_step(struct space *sp, struct full_scan *scan);
/* A data row for the checkpoint that follows. */
void space_rebuild_row(const struct space *sp, uint64_t number, struct row *out);

/* space_repair.c */
enum slot_event { SLOT_ADDED, SLOT_REMOVED, SLOT_FOUND };
void space_repair_note_layout(struct space *sp, enum slot_event event, const struct store_id *id,
                              const struct layout *l);
void space_repair_note_page(struct space *sp, enum slot_event event, const struct tree_address *a);
/* If the walk is complete, the update that now begins must rewrite the rows that have a draft. */
void space_repair_schedule(struct space *sp);
void space_repair_row(const struct space *sp, struct row_id id, struct row *out);

#endif /* STORE_PAGED_SPACE_INTERNAL_H */
