#include "store/paged/space.h"

#include <errno.h>
#include <stdlib.h>

#include "store/paged/space_internal.h"

/*
 * Sets up and reports a store's space accounting (space.h). It divides a disk's slots among data,
 * index pages and *turnover*: a reserve that lets a write take new slots before its old ones are
 * free.
 */

enum {
    TURNOVER_PARTS = 20, /* one part of the slots is kept for turnover */
    TURNOVER_MIN = 4 * STORE_BLOCKS_MAX,
    QUOTA_MIN = TURNOVER_MIN - STORE_BLOCKS_MAX, /* the largest write still finds its slots */
    LOGDEV_ZONE_PARTS = 8,                       /* of the disk's size: more than any index takes */
    CHECKPOINT_PAGES = 2,
};

/* ---- Shares (T10) ---- */

struct shares {
    uint64_t reserved, capacity, quota;
};

static uint64_t ranges_total(const struct slot_range *ranges, uint32_t count)
{
    uint64_t total = 0;

    for (uint32_t i = 0; i < count; i++)
        total += ranges[i].count;
    return total;
}

static struct shares shares_of(const struct superblock *sb)
{
    struct slot_range ranges[SUPER_RANGES_MAX];
    const uint64_t reserved = ranges_total(ranges, superblock_reserved(sb, ranges));
    const uint64_t zones = ranges_total(ranges, superblock_zones(sb, ranges));
    const uint64_t slots = sb->blocks - reserved - zones;
    const uint64_t turnover =
        slots / TURNOVER_PARTS > TURNOVER_MIN ? slots / TURNOVER_PARTS : TURNOVER_MIN;

    return (struct shares){
        .reserved = reserved,
        .capacity = slots > turnover ? slots - turnover : 0,
        .quota = zones + (turnover / 2 > QUOTA_MIN ? turnover / 2 : QUOTA_MIN),
    };
}

static uint64_t rows_for(uint64_t slots)
{
    return (slots + ROW_SLOTS - 1) / ROW_SLOTS;
}

/* Half the quota, since a checkpoint may replace every page. It does not depend on the log device, which may come and go. */
static uint64_t charge_max_of(const struct superblock *sb)
{
    const uint64_t rows = ROW_KINDS * rows_for(sb->blocks) +
                          rows_for(LOGDEV_SIZE_MAX + sb->blocks / LOGDEV_ZONE_PARTS);
    const uint64_t addresses = 2 * tree_pages_max(rows * (TREE_ITEM_HEADER + TREE_ADDRESS_BYTES));
    const uint64_t fixed = rows + addresses + CHECKPOINT_PAGES + tree_pages_max(0);
    const uint64_t half = shares_of(sb).quota / 2;
    const uint64_t charge = half > fixed ? (half - fixed) * TREE_PAYLOAD * 5 / 11 : 0;

    check(charge == 0 || tree_pages_max(charge) - tree_pages_max(0) <= half - fixed);
    return charge;
}

void space_set_limits(struct space *sp)
{
    struct store *s = sp->s;
    const struct shares shares = shares_of(&s->super);
    const struct superblock migrated = super_paged(&s->super);

    sp->reserved = shares.reserved;
    sp->quota = MUTANT(store_paged_data_takes_quota) ? 0 : shares.quota;
    sp->charge_max = charge_max_of(&s->super);
    sp->charge_limit = charge_max_of(&migrated);
    s->slots_capacity = shares.capacity - least_of(sp->doubtful, shares.capacity);
    pages_count(sp, &sp->devices[DEVICE_DISK], 0);
}

/* ---- Geometry ---- */

static uint64_t logdev_ring_end(const struct store *s)
{
    return LOGDEV_CHECKPOINTS + s->logdev->size;
}

static void device_grow(struct space_device *d, uint64_t count)
{
    if (count <= d->slots->count)
        return;
    slots_grow(d->slots, count);
    sums_grow(d->sums, slots_groups_count(d->slots));
}

static void space_lay_out_logdev(struct space *sp)
{
    const struct store *s = sp->s;
    const bool is_new = sp->logdev_slots.count == 0;

    if (s->logdev == NULL || logdev_page_blocks(s->logdev) == 0)
        return;
    const uint64_t zone =
        least_of(logdev_page_blocks(s->logdev), s->super.blocks / LOGDEV_ZONE_PARTS);
    device_grow(&sp->devices[DEVICE_LOGDEV], logdev_ring_end(s) + zone);
    if (is_new)
        slots_mark_used(&sp->logdev_slots, 0, logdev_ring_end(s));
}

/* No reserved block of the disk is marked yet. */
static void space_lay_out(struct space *sp)
{
    struct store *s = sp->s;
    struct slot_range ranges[SUPER_RANGES_MAX];

    device_grow(&sp->devices[DEVICE_DISK], s->super.blocks);
    for (uint32_t i = superblock_reserved(&s->super, ranges); i-- > 0;)
        slots_mark_used(&s->slots, ranges[i].first, ranges[i].first + ranges[i].count);
    for (uint32_t i = superblock_zones(&s->super, ranges); i-- > 0;)
        slots_make_zone(&s->slots, ranges[i].first, ranges[i].first + ranges[i].count);
    space_lay_out_logdev(sp);
    for (struct row_table *t = sp->tables; t < sp->tables + TABLES; t++) {
        const uint64_t count = rows_for(t->device->slots->count);
        if (count > t->count)
            t->refs = array_extend(t->refs, t->count * sizeof(*t->refs), count * sizeof(*t->refs));
        t->count = count;
    }
    space_set_limits(sp);
}

static void space_free_slots(struct space *sp)
{
    for (struct space_device *d = sp->devices; d < sp->devices + DEVICES; d++) {
        slots_deinit(d->slots);
        sums_deinit(d->sums);
        d->pages = 0;
    }
}

void space_reset_slots(struct space *sp)
{
    struct store *s = sp->s;

    space_free_slots(sp);
    sp->doubtful = 0;
    s->slots.has_arm = s->super.logdev_nonce != 0;
    s->slots.is_sparse = s->info.is_sparse;
    space_lay_out(sp);
}

void space_init(struct store *s)
{
    struct space *sp = mem_zalloc(sizeof(*sp));
    struct space_device *disk = &sp->devices[DEVICE_DISK], *logdev = &sp->devices[DEVICE_LOGDEV];

    check(s->space == NULL);
    s->space = sp;
    sp->s = s;
    *disk = (struct space_device){.slots = &s->slots, .sums = &s->sums};
    *logdev = (struct space_device){
        .slots = &sp->logdev_slots, .sums = &sp->logdev_sums, .first = PAGES_LOGDEV_FIRST};
    sp->tables[TABLE_DATA] = (struct row_table){.device = disk, .kind = ROW_DATA};
    sp->tables[TABLE_DISK_PAGES] = (struct row_table){.device = disk, .kind = ROW_PAGES};
    sp->tables[TABLE_LOGDEV_PAGES] = (struct row_table){.device = logdev, .kind = ROW_PAGES};
    page_io_init(sp);
    space_reset_slots(sp);
}

void space_resize(struct store *s, const struct superblock *old)
{
    struct slot_range ranges[SUPER_RANGES_MAX];

    for (uint32_t i = superblock_reserved(old, ranges); i-- > 0;)
        slots_mark_free(&s->slots, ranges[i].first, ranges[i].first + ranges[i].count);
    space_lay_out(s->space);
}

void space_halt(struct store *s)
{
    if (s->space == NULL)
        return;
    space_load_free(s->space);
    space_update_free(s->space);
    task_cancel(&s->space->io_task);
}

void space_free(struct store *s)
{
    struct space *sp = s->space;

    if (sp == NULL)
        return;
    space_load_free(sp);
    space_update_free(sp);
    free(sp->repair);
    page_io_deinit(sp);
    space_free_slots(sp);
    for (struct space_device *d = sp->devices; d < sp->devices + DEVICES; d++) {
        delta_clear(&d->written);
        delta_clear(&d->retired);
        delta_clear(&d->clashes);
    }
    for (struct row_table *t = sp->tables; t < sp->tables + TABLES; t++) {
        delta_clear(&t->changes);
        free(t->refs);
    }
    delta_clear(&sp->taken);
    free(sp);
    s->space = NULL;
}

/* ---- Status ---- */

uint64_t space_fixed_bytes(const struct store *s)
{
    const struct space *sp = s->space;
    uint64_t bytes = sp->sweep_bytes;

    for (const struct space_device *d = sp->devices; d < sp->devices + DEVICES; d++)
        bytes += slots_bytes(d->slots) + d->sums->groups_count * sizeof(struct group_sum);
    for (const struct row_table *t = sp->tables; t < sp->tables + TABLES; t++)
        bytes += t->count * (sizeof(struct row_ref) + 3 * sizeof(struct delta_row *));
    return bytes;
}

uint64_t space_delta_bytes(const struct store *s)
{
    const struct space *sp = s->space;
    uint64_t bytes = sp->taken.bytes;

    for (const struct space_device *d = sp->devices; d < sp->devices + DEVICES; d++)
        bytes += d->written.bytes + d->retired.bytes;
    for (const struct row_table *t = sp->tables; t < sp->tables + TABLES; t++)
        bytes += t->changes.bytes;
    return bytes;
}

uint64_t space_data_slots(const struct space *sp)
{
    const struct slots *sl = &sp->s->slots;

    return sl->count - sp->reserved - sl->free - sl->zone_free -
           (uint64_t)sp->devices[DEVICE_DISK].pages;
}

static uint64_t device_page_bytes(const struct space_device *d)
{
    return d->pages > 0 ? (uint64_t)d->pages * STORE_BLOCK : 0;
}

bool space_has_disk_pages(const struct store *s)
{
    return s->space != NULL && s->space->devices[DEVICE_DISK].pages > 0;
}

void space_status(const struct store *s, struct store_status *out)
{
    const struct space *sp = s->space;

    out->used_bytes = (space_data_slots(sp) - sp->doubtful - discard_held(s)) * STORE_BLOCK;
    out->doubtful_bytes = sp->doubtful * STORE_BLOCK;
    out->logdev_page_bytes = device_page_bytes(&sp->devices[DEVICE_LOGDEV]);
    out->page_bytes = device_page_bytes(&sp->devices[DEVICE_DISK]) + out->logdev_page_bytes;
    if (sp->logdev_slots.count > 0)
        out->logdev_zone_bytes = (sp->logdev_slots.count - logdev_ring_end(s)) * STORE_BLOCK;
}

/* ---- Objects that leave and enter the tree (T5) ---- */

void space_take(struct store *s, const struct store_id *id, const struct layout *base)
{
    if (!MUTANT(store_paged_base_keeps_slots))
        delta_add_layout(&s->space->taken, -1, id, base);
    space_repair_note_layout(s->space, SLOT_REMOVED, id, base);
}

void space_cut(struct store *s)
{
    struct space *sp = s->space;
    struct delta *changes = &sp->tables[TABLE_DATA].changes;
    const struct delta earlier = *changes;

    check(earlier.count == 0 || sp->is_rebuilt);
    if (earlier.count == 0) {
        *changes = sp->taken;
        sp->taken = earlier;
    } else {
        delta_merge(changes, 1, &sp->taken);
    }
    delta_clear(&sp->taken);
}

void space_freeze(struct store *s, const struct store_id *id, const struct layout *l)
{
    check(s->space->update == NULL);
    delta_add_layout(&s->space->tables[TABLE_DATA].changes, 1, id, l);
    space_repair_note_layout(s->space, SLOT_ADDED, id, l);
}

bool space_open_row(const struct space *sp, struct row_id id, const uint8_t *page, struct row *out)
{
    const struct tree_address address = row_ref_address(space_ref(sp, id));

    return tree_address_matches(&address, page) &&
           row_decode(page, sp->tables[id.table].kind, space_row_number(sp, id), out) == 0;
}

/* ---- For scrub ---- */

uint64_t space_groups_count(const struct store *s)
{
    return s->sums.groups_count + s->space->logdev_sums.groups_count;
}

struct space_group space_group(const struct store *s, uint64_t index)
{
    const struct space *sp = s->space;
    const bool is_on_disk = index < s->sums.groups_count;
    const struct space_device *d = &sp->devices[is_on_disk ? DEVICE_DISK : DEVICE_LOGDEV];
    const uint64_t number = is_on_disk ? index : index - s->sums.groups_count;
    struct space_group g = {
        .sums = d->sums, .number = number, .first = d->first + number * SLOTS_GROUP};

    check(number < d->sums->groups_count);
    for (const struct row_table *t = sp->tables; t < sp->tables + TABLES; t++)
        g.is_doubtful |= t->device == d && t->refs[number / ROW_GROUPS].is_doubtful;
    return g;
}

void space_group_slots(const struct store *s, const struct space_group *g,
                       uint64_t out[SLOTS_GROUP_WORDS])
{
    const struct space_device *d = space_device_of(s->space, g->first);
    struct slot_range ranges[SUPER_RANGES_MAX];
    struct row exchanged;

    delta_read(&d->written, g->number / ROW_GROUPS, &exchanged);
    delta_apply(&d->retired, g->number / ROW_GROUPS, &exchanged);
    for (uint32_t i = 0; i < SLOTS_GROUP_WORDS; i++)
        out[i] = d->slots->words[g->number * SLOTS_GROUP_WORDS + i] &
                 ~exchanged.words[g->number % ROW_GROUPS * SLOTS_GROUP_WORDS + i];
    if (d->first == PAGES_LOGDEV_FIRST) {
        slots_clear_bits(out, g->number, 0, logdev_ring_end(s));
        return;
    }
    for (uint32_t i = superblock_reserved(&s->super, ranges); i-- > 0;)
        slots_clear_bits(out, g->number, ranges[i].first, ranges[i].count);
}

static const uint64_t CURSORS_PER_TABLE = (uint64_t)1 << 32;

static struct row_id row_at_cursor(uint64_t cursor)
{
    return (struct row_id){(uint32_t)(cursor / CURSORS_PER_TABLE), (uint32_t)cursor};
}

bool space_find_row_page(const struct store *s, uint64_t *cursor, struct tree_address *out)
{
    for (struct row_id id = row_at_cursor(*cursor); space_find_row(s->space, &id); id.number++) {
        *cursor = id.table * CURSORS_PER_TABLE + id.number;
        *out = row_ref_address(space_ref(s->space, id));
        if (out->slot != 0)
            return true;
    }
    return false;
}

void space_report_row(struct store *s, uint64_t cursor)
{
    space_ref(s->space, row_at_cursor(cursor))->must_rewrite = true;
}
