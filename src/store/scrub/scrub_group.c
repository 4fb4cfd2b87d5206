#include <stdlib.h>

#include "base/crc32c.h"
#include "store/internal.h"
#include "store/paged/pages.h"
#include "store/scrub/scrub.h"

/*
 * Scrubs one group of 4,096 slots: reads its used slots in disk order, and compares their checksums
 * with the group's sums (sums.h).
 *
 * The *members* of the group are the slots that its sums cover when the check begins. A write may
 * free any member meanwhile, which removes it from the check. So the members' checksums are kept,
 * and added up only at the end. A mismatch costs a walk of the index, so it counts only if it
 * occurs twice.
 */

enum {
    READ_BLOCKS = 256,
    GAP_BLOCKS = 16, /* without an arm, a longer gap ends a read */
    ATTEMPTS = 2,
};

struct group_check {
    struct store *s;
    struct task *wake;
    struct space_group group;
    struct loop_op op;
    uint8_t *buf;
    uint64_t is_read[SLOTS_GROUP_WORDS];
    uint32_t crcs[SLOTS_GROUP], crcs2[SLOTS_GROUP];
    uint32_t next,
        count; /* members before `next` are read; so many slots from it on are being read */
    uint32_t careful_end; /* up to here a read has failed, so members are read one by one */
    uint32_t attempts;
    bool is_waiting;
    bool is_written; /* all members have reached a device */
    bool has_crcs2;
    bool matches;
};

struct group_check *group_check_new(struct store *s, struct task *wake)
{
    struct group_check *c = mem_zalloc(sizeof(*c));

    c->s = s;
    c->wake = wake;
    c->buf = mem_alloc_aligned((size_t)READ_BLOCKS * STORE_BLOCK, STORE_BLOCK);
    return c;
}

void group_check_free(struct group_check *c)
{
    free(c->buf);
    free(c);
}

/* ---- Members ---- */

static void clear_runs(uint64_t *bits, uint64_t group, const struct slot_run *runs, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        slots_clear_bits(bits, group, slot_run_first(runs[i]), slot_run_count(runs[i]));
}

/* Slots that are marked as used, though the index does not name them. */
static void clear_unowned(const struct store *s, uint64_t *bits, uint64_t group)
{
    const struct freed_queue *q = &s->freed;

    for (uint64_t i = 0; i < q->count; i++)
        clear_runs(bits, group, &q->items[(q->first + i) % q->capacity].slots, 1);
    list_for_each (l, &s->writes) {
        const struct store_write *w = container_of(l, struct store_write, link);
        clear_runs(bits, group, ((const struct room *)w->room)->freed, w->freed_count);
    }
    if (s->discard != NULL)
        slots_clear_bits(bits, group, s->discard->first, s->discard->held);
    const struct layout *moved = defrag_held(s);
    for (uint32_t b = 0; moved != NULL && b < moved->count; b++)
        slots_clear_bits(bits, group, moved->slots[b], slot_is_real(moved->slots[b]));
}

static void check_begin_attempt(struct group_check *c)
{
    struct sums *sums = c->group.sums;

    space_group_slots(c->s, &c->group, sums->members);
    if (!MUTANT(store_paged_scrub_unowned))
        clear_unowned(c->s, sums->members, c->group.first / SLOTS_GROUP);
    sums->watched = c->group.number;
    sums->expected = sums->groups[c->group.number];
    memset(c->is_read, 0, sizeof(c->is_read));
    c->next = c->count = c->careful_end = 0;
    c->attempts++;
    c->is_written = false;
    /* The sum of second checksums is compared only if every block of the group has one. */
    c->has_crcs2 = sums->expected.slots_without_crc2 == 0;
}

void group_check_begin(struct group_check *c, const struct space_group *group)
{
    check(!c->is_waiting && !group->is_doubtful);
    c->group = *group;
    c->attempts = 0;
    check_begin_attempt(c);
}

static bool members_are_written(const struct group_check *c)
{
    uint64_t written[SLOTS_GROUP_WORDS];

    memcpy(written, c->group.sums->members, sizeof(written));
    list_for_each (l, &c->s->writes) {
        const struct store_write *w = container_of(l, struct store_write, link);
        if (!w->data_written)
            clear_runs(written, c->group.first / SLOTS_GROUP, ((const struct room *)w->room)->slots,
                       w->slots_count);
    }
    return memcmp(written, c->group.sums->members, sizeof(written)) == 0;
}

/* ---- Reading ---- */

static bool check_wants(const struct group_check *c, uint32_t i)
{
    return bitmap_has(c->group.sums->members, i) && !bitmap_has(c->is_read, i);
}

static void check_take_block(struct group_check *c, uint32_t i, const uint8_t *data)
{
    c->crcs[i] = crc32c(0, data, STORE_BLOCK);
    c->crcs2[i] = c->has_crcs2 ? block_crc2(data) : 0;
    bitmap_set(c->is_read, i, 1);
    c->s->counters.scrub_blocks_total += c->attempts == 1;
}

static void check_on_read(struct loop_op *op)
{
    struct group_check *c = container_of(op, struct group_check, op);

    c->is_waiting = false;
    loop_wake(c->s->loop, c->wake);
}

/* What the log device still holds may reach the disk only during the read, so it is taken from memory first. */
static void check_read(struct group_check *c)
{
    struct store *s = c->s;
    const uint32_t most =
        c->next < c->careful_end ? 1 : (uint32_t)least_of(READ_BLOCKS, SLOTS_GROUP - c->next);
    const uint32_t gap = s->slots.has_arm ? READ_BLOCKS : GAP_BLOCKS;

    for (uint32_t n = 0; n < most && n <= c->count + gap; n++) {
        if (!check_wants(c, c->next + n))
            continue;
        const uint8_t *newer =
            s->logdev != NULL ? logdev_find(s->logdev, c->group.first + c->next + n) : NULL;
        if (newer != NULL)
            check_take_block(c, c->next + n, newer);
        c->count = n + 1;
    }
    c->is_waiting = true;
    loop_op_init(&c->op, check_on_read);
    pages_read(s, &c->op, c->buf, c->group.first + c->next, c->count);
}

/* A long read may fail for a free slot between the members. One unreadable member ends the attempt: a drive takes seconds for each. */
static void check_take_read(struct group_check *c)
{
    if (c->op.result == (int64_t)c->count * STORE_BLOCK) {
        for (uint32_t n = 0; n < c->count; n++) {
            if (check_wants(c, c->next + n))
                check_take_block(c, c->next + n, c->buf + (size_t)n * STORE_BLOCK);
        }
    } else if (c->count > 1) {
        c->careful_end = c->next + c->count;
    } else if (check_wants(c, c->next)) {
        c->next = SLOTS_GROUP;
    }
    c->count = 0;
}

static bool check_compare(const struct group_check *c)
{
    const struct sums *sums = c->group.sums;
    struct group_sum found = {0};

    for (uint32_t i = 0; i < SLOTS_GROUP; i++) {
        if (bitmap_has(sums->members, i) && bitmap_has(c->is_read, i))
            group_sum_add(&found, 1, c->group.first + i, c->crcs[i], c->crcs2[i]);
    }
    return found.slots == sums->expected.slots && found.crcs == sums->expected.crcs &&
           (!c->has_crcs2 || found.crcs2 == sums->expected.crcs2);
}

enum scrub_progress group_check_step(struct group_check *c, uint32_t *blocks)
{
    if (c->is_waiting)
        return SCRUB_WAITS;
    if (c->count > 0)
        check_take_read(c);
    c->is_written = c->is_written || members_are_written(c);
    if (!c->is_written)
        return SCRUB_CONTINUES;
    while (c->next < SLOTS_GROUP && !check_wants(c, c->next))
        c->next++;
    if (c->next < SLOTS_GROUP) {
        check_read(c);
        *blocks += c->count;
        return SCRUB_WAITS;
    }
    c->matches = check_compare(c);
    if (!c->matches && c->attempts < ATTEMPTS) {
        check_begin_attempt(c);
        return SCRUB_CONTINUES;
    }
    c->group.sums->watched = UINT64_MAX;
    return SCRUB_ENDED;
}

bool group_check_matches(const struct group_check *c)
{
    return c->matches;
}
