#include "store/paged/full_scan.h"

#include <errno.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "store/paged/space_internal.h"
#include "store/paged/sweep.h"

/*
 *     INNER --> GATHERING <--> RETURNING
 *                   |
 *                   +--> FINDING <--> FETCHING
 *                           |
 *                           +--> ENDED
 */

enum { READ_AHEAD = 32, CONTINUES = FULL_SCAN_LEAF + 1 };

enum scan_state {
    SCAN_INNER,
    SCAN_GATHERING, /* the leaves of one group */
    SCAN_RETURNING,
    SCAN_FINDING, /* the next leaf whose group did not add up */
    SCAN_FETCHING,
    SCAN_ENDED,
};

struct full_scan {
    struct store *s;
    enum scan_state state;
    struct tree_seek inner, fetch;
    struct delta leaves[DEVICES];
    uint64_t *verified[DEVICES]; /* a bit for each group */
    uint64_t leaves_left;        /* that are not verified */

    struct sweep *sweep;
    struct swept_page swept; /* with has_swept: the first leaf of the next group */
    bool has_swept;

    /* The gathered leaves. */
    uint64_t slots[SLOTS_GROUP];
    uint8_t *pages;
    uint32_t count, capacity, returned;
    struct group_sum sum;
    struct tree_page leaf;
};

static uint32_t device_of(uint64_t slot)
{
    return slot >= PAGES_LOGDEV_FIRST ? DEVICE_LOGDEV : DEVICE_DISK;
}

static uint64_t group_of(uint64_t slot)
{
    return slot % PAGES_LOGDEV_FIRST / SLOTS_GROUP;
}

/* With the lowest key and the size, so that a leaf must be what its parent says. */
static uint32_t leaf_checksum(uint32_t crc, const struct tree_key *first, uint32_t used)
{
    return crc32c(crc ^ used, first, sizeof(*first));
}

static void scan_enter_inner(struct full_scan *f, enum scan_state state)
{
    f->state = state;
    f->inner.from = (struct tree_key){0};
}

/* ---- Inner pages ---- */

static int scan_inner(struct full_scan *f, struct tree_address *address)
{
    const struct tree_page *page;
    struct tree_pointer p;
    const int result = tree_next_page(f->s->trees[TREE_OBJECTS], &f->inner, &p, &page);

    if (result == 0) {
        f->state = SCAN_GATHERING;
        f->sweep = sweep_new(f->s, (struct sweep_config){f->inner.wake, .slots = f->leaves});
        return CONTINUES;
    }
    if (result != 1 && result != -EBADMSG)
        return result;
    *address = p.address;
    if (result != 1 || p.level > 0)
        return FULL_SCAN_PAGE;
    f->leaves_left++;
    if (pages_address_is_possible(f->s->space, address))
        delta_add(&f->leaves[device_of(address->slot)], 1, address->slot % PAGES_LOGDEV_FIRST,
                  leaf_checksum(address->crc, &p.first, p.used), address->crc2);
    return FULL_SCAN_PAGE;
}

/* ---- Leaves in disk order ---- */

static void scan_keep_swept(struct full_scan *f)
{
    const struct tree_page *page = &f->swept.page;
    struct tree_address a;

    f->has_swept = false;
    if (page->level > 0)
        return;
    if (f->count == f->capacity) {
        f->capacity = f->capacity == 0 ? 16 : 2 * f->capacity;
        f->pages = mem_realloc(f->pages, (size_t)f->capacity * TREE_PAGE);
    }
    memcpy(f->pages + (size_t)f->count * TREE_PAGE, page->bytes, TREE_PAGE);
    f->slots[f->count++] = f->swept.slot;
    tree_address_seal(&a, page->bytes);
    group_sum_add(&f->sum, 1, f->swept.slot,
                  leaf_checksum(a.crc, tree_page_key(page, 0), page->used), a.crc2);
}

static void scan_verify_group(struct full_scan *f)
{
    const uint32_t device = device_of(f->slots[0]);
    const uint64_t group = group_of(f->slots[0]);
    struct row row;

    delta_read(&f->leaves[device], group / ROW_GROUPS, &row);
    f->state = SCAN_RETURNING;
    f->returned = 0;
    if (memcmp(&f->sum, &row.sums[group % ROW_GROUPS], sizeof(f->sum)) != 0 &&
        !MUTANT(store_scan_is_not_checked)) {
        f->returned = f->count;
        return;
    }
    bitmap_set(f->verified[device], (uint32_t)group, 1);
    f->leaves_left -= f->count;
}

static int scan_gather(struct full_scan *f)
{
    const int result = f->has_swept ? 1 : sweep_next(f->sweep, &f->swept);

    if (result == -EAGAIN || result == -EIO)
        return result;
    f->has_swept = result == 1;
    if (f->has_swept && (f->count == 0 || f->swept.slot / SLOTS_GROUP == f->slots[0] / SLOTS_GROUP))
        scan_keep_swept(f);
    else if (result >= 0 && f->count > 0)
        scan_verify_group(f);
    else if (result == 0)
        scan_enter_inner(f, f->leaves_left > 0 ? SCAN_FINDING : SCAN_ENDED);
    return CONTINUES;
}

static int scan_return(struct full_scan *f, struct tree_address *address,
                       const struct tree_page **leaf)
{
    const struct tree_format format = entry_tree_format(f->s->super.nonce, &f->s->super.blocks);

    if (f->returned == f->count) {
        f->state = SCAN_GATHERING;
        f->count = 0;
        f->sum = (struct group_sum){0};
        return CONTINUES;
    }
    *address = (struct tree_address){.slot = f->slots[f->returned]};
    const int result =
        tree_page_open(&f->leaf, &format, f->pages + (size_t)f->returned++ * TREE_PAGE);
    check(result == 0); /* as in the sweep */
    *leaf = &f->leaf;
    return FULL_SCAN_LEAF;
}

/* ---- The other leaves ---- */

static bool scan_has_verified(const struct full_scan *f, const struct tree_address *a)
{
    return pages_address_is_possible(f->s->space, a) &&
           bitmap_has(f->verified[device_of(a->slot)], (uint32_t)group_of(a->slot));
}

static int scan_find(struct full_scan *f)
{
    const struct tree_page *page;
    struct tree_pointer p;
    const int result = tree_next_page(f->s->trees[TREE_OBJECTS], &f->inner, &p, &page);

    if (result == 0) {
        f->state = SCAN_ENDED;
    } else if (result == 1 && p.level == 0 && !scan_has_verified(f, &p.address)) {
        f->state = SCAN_FETCHING;
        f->fetch.from = p.first;
        f->fetch.end = p.end;
    }
    return result >= 0 || result == -EBADMSG ? CONTINUES : result;
}

static int scan_fetch(struct full_scan *f, struct tree_address *address,
                      const struct tree_page **leaf)
{
    struct tree_pointer p;
    const int result = tree_next_page(f->s->trees[TREE_OBJECTS], &f->fetch, &p, leaf);

    if (result == 0)
        f->state = SCAN_FINDING;
    if (result != 1 || p.level > 0)
        return result >= 0 || result == -EBADMSG ? CONTINUES : result;
    *address = p.address;
    return FULL_SCAN_LEAF;
}

/* ---- The machine ---- */

int full_scan_next(struct full_scan *f, struct tree_address *address, const struct tree_page **leaf)
{
    int result = CONTINUES;

    while (result == CONTINUES) {
        switch (f->state) {
        case SCAN_INNER:
            result = scan_inner(f, address);
            break;
        case SCAN_GATHERING:
            result = scan_gather(f);
            break;
        case SCAN_RETURNING:
            result = scan_return(f, address, leaf);
            break;
        case SCAN_FINDING:
            result = scan_find(f);
            break;
        case SCAN_FETCHING:
            result = scan_fetch(f, address, leaf);
            break;
        case SCAN_ENDED:
            return FULL_SCAN_END;
        }
    }
    return result;
}

struct full_scan *full_scan_new(struct store *s, struct task *wake)
{
    struct full_scan *f = mem_zalloc(sizeof(*f));

    f->s = s;
    f->fetch = (struct tree_seek){.end = tree_key_end,
                                  .wake = wake,
                                  .read_ahead = READ_AHEAD,
                                  .is_background = true,
                                  .is_blocking = s->loop == NULL};
    f->inner = f->fetch;
    f->inner.skips_leaves = true;
    for (uint32_t i = 0; i < DEVICES; i++)
        f->verified[i] = mem_zalloc(s->space->devices[i].sums->groups_count / 64 * 8 + 8);
    return f;
}

void full_scan_free(struct full_scan *f)
{
    if (f == NULL)
        return;
    sweep_free(f->sweep);
    for (uint32_t i = 0; i < DEVICES; i++) {
        delta_clear(&f->leaves[i]);
        free(f->verified[i]);
    }
    free(f->pages);
    free(f);
}
