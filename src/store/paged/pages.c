#include "store/paged/pages.h"

#include <errno.h>

#include "store/index/lookup.h"
#include "store/paged/space_internal.h"

enum {
    MIRROR_DISTANCE = 512, /* slots: about a track, or an erase block */
    RELEASE_STEP = 32768,  /* slots and words that one step looks at */
};

/* ---- The quota (T10) ---- */

void pages_count(struct space *sp, struct space_device *d, int64_t change)
{
    d->pages += change;
    const int64_t left = (int64_t)sp->quota - sp->devices[DEVICE_DISK].pages;
    sp->s->slots.kept = left > 0 ? (uint64_t)left : 0;
}

bool pages_are_ready(const struct store *s)
{
    /* Without slots that are on their way back, waiting would not help. */
    return s->slots.free + s->slots.zone_free >= s->slots.kept ||
           space_data_slots(s->space) <= s->slots_live - s->slots_shared + s->space->doubtful;
}

static uint64_t charge_without_catalog(const struct store *s, uint64_t charge)
{
    return charge - least_of(charge, 2 * catalog_charge(s)); /* all its pages are mirrored */
}

uint64_t pages_charge_max(const struct store *s)
{
    return charge_without_catalog(s, s->space->charge_max);
}

uint64_t pages_charge_limit(const struct store *s)
{
    return charge_without_catalog(s, s->space->charge_limit);
}

/* ---- Allocation ---- */

static uint64_t next_free(const struct slots *sl, uint64_t from)
{
    return sl->zone_free > 0 ? slots_next_in_zone(sl, from)
                             : slots_next_free(sl, from, sl->count, 1);
}

static uint64_t next_free_around(const struct slots *sl, uint64_t from)
{
    const uint64_t slot = next_free(sl, from);

    return slot < sl->count ? slot : next_free(sl, 0);
}

/* First copies and mirrors each follow their predecessor, so that a checkpoint writes two sequences. */
static uint64_t device_allocate(struct space_device *d, uint64_t twin)
{
    uint64_t *next = &d->next[twin != 0];
    uint64_t slot = next_free_around(d->slots, *next);
    const uint64_t address = d->first + slot;

    if (twin != 0 && (address > twin ? address - twin : twin - address) < MIRROR_DISTANCE)
        slot = next_free_around(d->slots, slot + (uint64_t)2 * MIRROR_DISTANCE);
    slots_mark(d->slots, slot, true);
    *next = slot + 1;
    return d->first + slot;
}

uint64_t pages_allocate(struct store *s, uint64_t twin)
{
    struct space *sp = s->space;
    const bool is_on_logdev = sp->logdev_slots.free > 0 && !s->config.avoids_logdev_pages;
    struct space_device *d = &sp->devices[is_on_logdev ? DEVICE_LOGDEV : DEVICE_DISK];

    if (d->slots->free + d->slots->zone_free == 0)
        return 0;
    pages_count(sp, d, 1);
    return device_allocate(d, twin);
}

/* ---- Accounts ---- */

static uint32_t copies_of(const struct tree_address *a, uint64_t slots[2])
{
    slots[0] = a->slot;
    slots[1] = a->mirror;
    return a->mirror != 0 ? 2 : 1;
}

bool pages_address_is_possible(struct space *sp, const struct tree_address *a)
{
    return a->slot != 0 && space_has_slot(sp, a->slot) && space_has_slot(sp, a->mirror);
}

void pages_note_in_rows(struct space *sp, const struct tree_address *a, int sign)
{
    uint64_t slots[2];

    for (uint32_t i = copies_of(a, slots); i-- > 0;) {
        struct row_table *t = space_page_table_of(sp, slots[i]);
        delta_add(&t->changes, sign, slots[i] - t->device->first, a->crc, a->crc2);
    }
    space_repair_note_page(sp, sign > 0 ? SLOT_ADDED : SLOT_REMOVED, a);
}

static void pages_note_exchanged(struct space *sp, const struct tree_address *a, int sign)
{
    uint64_t slots[2];

    for (uint32_t i = copies_of(a, slots); i-- > 0;) {
        struct space_device *d = space_device_of(sp, slots[i]);
        delta_add(sign > 0 ? &d->written : &d->retired, 1, slots[i] - d->first, a->crc, a->crc2);
        if (sign < 0)
            sums_remove(d->sums, slots[i] - d->first, a->crc, a->crc2);
    }
}

void pages_account(struct store *s, enum page_owner owner, const struct tree_address *a, int sign)
{
    if (!pages_address_is_possible(s->space, a)) { /* a bad pointer is dropped */
        check(sign < 0);
        return;
    }
    pages_note_exchanged(s->space, a, sign);
    if (owner == PAGE_OF_OBJECTS)
        pages_note_in_rows(s->space, a, sign);
}

int pages_found(struct store *s, const struct tree_address *a)
{
    if (!pages_address_is_possible(s->space, a))
        return -EBADMSG;
    if (!MUTANT(store_paged_catalog_pages_free))
        pages_note_exchanged(s->space, a, 1);
    return 0;
}

/* ---- Freeing replaced pages, once the new checkpoint is known to be durable (T7) ---- */

static void settle_written(struct space_device *d, uint64_t number)
{
    struct row row;

    delta_read(&d->written, number, &row);
    for (uint32_t g = 0; g < ROW_GROUPS; g++) {
        if (row.sums[g].slots > 0)
            group_sum_merge(&d->sums->groups[number * ROW_GROUPS + g], 1, &row.sums[g]);
    }
    delta_drop(&d->written, number);
}

static uint32_t free_retired(struct space *sp, struct space_device *d, uint64_t number)
{
    struct row row, clashes;
    uint32_t count = 0;

    delta_read(&d->retired, number, &row);
    if (delta_has(&d->clashes, number) && !MUTANT(store_paged_clash_is_freed)) {
        delta_read(&d->clashes, number, &clashes);
        for (uint64_t i = 0; i < ROW_WORDS; i++)
            row.words[i] &= ~clashes.words[i];
    }
    for (uint64_t i = 0; i < ROW_WORDS; i++) {
        for (uint64_t word = row.words[i]; word != 0; word &= word - 1, count++)
            slots_mark(d->slots, number * ROW_SLOTS + 64 * i + (uint64_t)__builtin_ctzll(word),
                       false);
    }
    pages_count(sp, d, -(int64_t)count);
    delta_drop(&d->retired, number);
    return count;
}

/* Pages start over at the front, so that they neither inflate a sparse file nor scatter among the data. But an HDD's zone is swept in order. */
static void device_end_release(struct space_device *d)
{
    delta_clear(&d->written);
    delta_clear(&d->retired);
    delta_clear(&d->clashes);
    if (!d->slots->has_arm || d->slots->is_sparse || d->slots->zone_free == 0)
        d->next[0] = d->next[1] = 0;
}

bool pages_release(struct store *s)
{
    struct space *sp = s->space;
    uint32_t work = 0;

    for (struct space_device *d = sp->devices; d < sp->devices + DEVICES; d++) {
        while (d->written.count + d->retired.count > 0) {
            if (work++ >= RELEASE_STEP)
                return false;
            const uint64_t number = d->release_next++;
            check(number < d->written.end || number < d->retired.end);
            if (!delta_has(&d->written, number) && !delta_has(&d->retired, number))
                continue;
            settle_written(d, number);
            work += ROW_WORDS + free_retired(sp, d, number);
        }
        d->release_next = 0;
        device_end_release(d);
    }
    return true;
}
