#include <stdlib.h>

#include "store/internal.h"

/*
 * Free space: a bitmap of the device, and the number of free slots in each group of 4096. The
 * search for a free run begins where the last one ended, so that what is written together lies
 * together. Within one call, it passes over a few shorter runs to find one that holds everything.
 *
 * Single blocks that are overwritten at random would leave no long run anywhere in time. So they go
 * to groups where only small pieces are free, and long runs go to groups with more space.
 *
 * But single blocks that come together are one transfer only if their slots follow each other, and
 * among crumbs none do. So these go through a group that is about half free, from run to run. That
 * scatters free space, so the emptiest groups, with a quarter of the device, are left to long runs.
 * If no more than that is free, all single blocks get crumbs.
 *
 * None of this holds for a disk with an arm. There it takes as long to pass over a slot as to write
 * it, so nothing is passed over: all writes sweep through the emptiest group, and then the next.
 */
enum {
    SLOTS_LOOK = 4096, /* slots to look through for a better run, once there is one */
    SLOTS_LONG = 8,
    SLOTS_ROOMY = SLOTS_GROUP / 4, /* free slots of a group that has more than crumbs */
    SLOTS_KEPT_PARTS = 4,          /* one part of the device is left to long runs */
    SLOTS_ROW = 3,                 /* a run that is never too short for single blocks */
    SLOTS_RANKS_NEAR = 2,          /* a group is not so much emptier as to be worth a seek */
    SLOTS_RANKS_BETTER = 8,        /* a group is much emptier than another */
};

static_assert(SLOTS_ROOMY % SLOTS_RANK == 0, "a group becomes roomy when its rank changes");

static uint32_t slots_rank(uint32_t free)
{
    return free == 0 ? 0 : free / SLOTS_RANK + 1;
}

uint64_t slots_groups_count(const struct slots *sl)
{
    return (sl->count + SLOTS_GROUP - 1) / SLOTS_GROUP;
}

/* Of a bitmap with a bit per group. */
static uint64_t slots_group_words(const struct slots *sl)
{
    return (slots_groups_count(sl) + 63) / 64;
}

/* Full groups are not listed. */
static void slots_rank_group(struct slots *sl, uint64_t group, uint32_t rank, bool has)
{
    if (rank == 0)
        return;
    sl->ranks[rank * slots_group_words(sl) + group / 64] ^= (uint64_t)1 << (group % 64);
    sl->ranks_count[rank] = has ? sl->ranks_count[rank] + 1 : sl->ranks_count[rank] - 1;
}

/* The group has so many free slots now. */
static void slots_sort_group(struct slots *sl, uint64_t group, uint32_t before, uint32_t now)
{
    bool had_crumbs = before > 0 && before < SLOTS_ROOMY;
    bool has_crumbs = now > 0 && now < SLOTS_ROOMY;

    sl->roomy_count = sl->roomy_count + (now >= SLOTS_ROOMY) - (before >= SLOTS_ROOMY);
    sl->crumbs_count = sl->crumbs_count + has_crumbs - had_crumbs;
    if (has_crumbs != had_crumbs)
        sl->crumbs[group / 64] ^= (uint64_t)1 << (group % 64);
    slots_rank_group(sl, group, slots_rank(before), false);
    slots_rank_group(sl, group, slots_rank(now), true);
}

static void slots_sort_all(struct slots *sl)
{
    free(sl->crumbs);
    free(sl->ranks);
    sl->crumbs = mem_zalloc(slots_group_words(sl) * sizeof(uint64_t));
    sl->ranks = mem_zalloc(SLOTS_RANKS * slots_group_words(sl) * sizeof(uint64_t));
    memset(sl->ranks_count, 0, sizeof(sl->ranks_count));
    sl->crumbs_count = sl->roomy_count = 0;
    for (uint64_t group = 0; group < slots_groups_count(sl); group++)
        slots_sort_group(sl, group, 0, sl->groups[group]);
}

void slots_grow(struct slots *sl, uint64_t count)
{
    const uint64_t old_count = sl->count, old_groups = slots_groups_count(sl);
    const size_t old_bytes = slots_group_words(sl) * sizeof(uint64_t);

    check(count > old_count);
    sl->count = count;
    sl->free += count - old_count;
    const uint64_t groups = slots_groups_count(sl);
    const size_t bytes = slots_group_words(sl) * sizeof(uint64_t);
    sl->words = array_extend(sl->words, old_groups * (SLOTS_GROUP / 8), groups * (SLOTS_GROUP / 8));
    sl->groups = array_extend(sl->groups, old_groups * sizeof(uint16_t), groups * sizeof(uint16_t));
    sl->zones = array_extend(sl->zones, old_bytes, bytes);
    sl->freed = array_extend(sl->freed, old_bytes, bytes);
    memset(sl->freed, 0xff, bytes); /* of what was before nothing is known */
    for (uint64_t slot = old_count, end; slot < count; slot = end) {
        const uint64_t group = slot / SLOTS_GROUP;
        end = least_of((group + 1) * SLOTS_GROUP, count);
        sl->groups[group] = (uint16_t)(sl->groups[group] + end - slot);
    }
    slots_sort_all(sl);
}

void slots_init(struct slots *sl, uint64_t count)
{
    *sl = (struct slots){0};
    slots_grow(sl, count);
}

uint64_t slots_bytes(const struct slots *sl)
{
    return slots_groups_count(sl) * (SLOTS_GROUP / 8 + sizeof(uint16_t)) +
           slots_group_words(sl) * (SLOTS_RANKS + 3) * sizeof(uint64_t);
}

void slots_deinit(struct slots *sl)
{
    free(sl->words);
    free(sl->groups);
    free(sl->zones);
    free(sl->freed);
    free(sl->crumbs);
    free(sl->ranks);
    *sl = (struct slots){0};
}

bool slots_is_used(const struct slots *sl, uint64_t slot)
{
    check(slot < sl->count);
    return (sl->words[slot / 64] >> (slot % 64) & 1) != 0;
}

static bool slots_is_zone(const struct slots *sl, uint64_t group)
{
    return (sl->zones[group / 64] >> (group % 64) & 1) != 0;
}

static inline void slots_count_free(struct slots *sl, uint64_t group, int32_t change)
{
    const uint16_t before = sl->groups[group], now = (uint16_t)(before + change);

    if (before == 0 && slots_is_zone(sl, group)) {
        sl->zone_free += (uint64_t)change;
        return;
    }
    sl->free += (uint64_t)change;
    sl->groups[group] = now;
    if (slots_rank(before) != slots_rank(now))
        slots_sort_group(sl, group, before, now);
}

/* The slots lie in one word of the bitmap. */
static inline void slots_change(struct slots *sl, uint64_t first, uint32_t count, bool used)
{
    const uint64_t mask = UINT64_MAX >> (64 - count) << (first % 64);

    check(first < sl->count && (sl->words[first / 64] & mask) == (used ? 0 : mask));
    sl->words[first / 64] ^= mask;
    if (!used && first < sl->crumbs_from && first / SLOTS_GROUP == sl->crumbs_next)
        sl->crumbs_from = first;
    slots_count_free(sl, first / SLOTS_GROUP, used ? -(int32_t)count : (int32_t)count);
}

static void slots_change_range(struct slots *sl, uint64_t first, uint64_t end, bool used)
{
    check(end <= sl->count);
    for (uint64_t slot = first, count; slot < end; slot += count) {
        count = least_of(end - slot, 64 - slot % 64);
        slots_change(sl, slot, (uint32_t)count, used);
    }
}

void slots_mark_used(struct slots *sl, uint64_t first, uint64_t end)
{
    slots_change_range(sl, first, end, true);
}

void slots_mark_free(struct slots *sl, uint64_t first, uint64_t end)
{
    slots_change_range(sl, first, end, false);
    sl->crumbs_from = sl->crumbs_next * SLOTS_GROUP;
}

void slots_clear_bits(uint64_t bits[SLOTS_GROUP_WORDS], uint64_t group, uint64_t first,
                      uint64_t count)
{
    const uint64_t begin = group * SLOTS_GROUP, end = least_of(first + count, begin + SLOTS_GROUP);

    for (uint64_t slot = first > begin ? first : begin; slot < end; slot++)
        bits[(slot - begin) / 64] &= ~((uint64_t)1 << (slot % 64));
}

/* Without a flag for the CPU, __builtin_popcountll() is a call. This loop is vectorised. */
uint32_t slots_count_bits(const uint64_t bits[SLOTS_GROUP_WORDS])
{
    uint64_t quarters = 0;

    for (uint32_t i = 0; i < SLOTS_GROUP_WORDS; i++) {
        uint64_t x = bits[i] - (bits[i] >> 1 & 0x5555555555555555u);
        x = (x & 0x3333333333333333u) + (x >> 2 & 0x3333333333333333u);
        x = (x + (x >> 4)) & 0x0f0f0f0f0f0f0f0fu;
        quarters += (x + (x >> 8)) & 0x00ff00ff00ff00ffu;
    }
    return (uint32_t)(quarters * 0x0001000100010001u >> 48);
}

bool slots_use_group(struct slots *sl, uint64_t group, const uint64_t bits[SLOTS_GROUP_WORDS],
                     uint32_t count)
{
    check(group < slots_groups_count(sl));
    uint64_t *words = &sl->words[group * SLOTS_GROUP_WORDS], clash = 0;

    if (sl->groups[group] < SLOTS_GROUP) {
        for (uint32_t i = 0; i < SLOTS_GROUP_WORDS; i++)
            clash |= words[i] & bits[i];
    }
    for (uint64_t i = sl->count - group * SLOTS_GROUP; i < SLOTS_GROUP; i++)
        clash |= bitmap_has(bits, (uint32_t)i);
    if (clash != 0)
        return false;
    for (uint32_t i = 0; i < SLOTS_GROUP_WORDS; i++)
        words[i] |= bits[i];
    slots_count_free(sl, group, -(int32_t)count);
    return true;
}

void slots_release(struct slots *sl, uint64_t first, uint64_t end)
{
    slots_change_range(sl, first, end, false);
    for (uint64_t group = first / SLOTS_GROUP; group * SLOTS_GROUP < end; group++)
        sl->freed[group / 64] |= (uint64_t)1 << (group % 64);
}

void slots_mark(struct slots *sl, uint64_t slot, bool used)
{
    if (used)
        slots_change(sl, slot, 1, true);
    else
        slots_release(sl, slot, slot + 1);
}

void slots_return(struct slots *sl, uint64_t slot)
{
    slots_change(sl, slot, 1, false);
}

bool slots_take_freed(struct slots *sl, uint64_t group)
{
    uint64_t bit = (uint64_t)1 << (group % 64);
    bool freed = (sl->freed[group / 64] & bit) != 0;

    sl->freed[group / 64] &= ~bit;
    return freed;
}

void slots_forget_freed(struct slots *sl)
{
    memset(sl->freed, 0, slots_group_words(sl) * sizeof(uint64_t));
}

uint64_t slots_next_free(const struct slots *sl, uint64_t from, uint64_t end, uint32_t least)
{
    uint64_t at = from;

    while (at < end) {
        if (sl->groups[at / SLOTS_GROUP] < least) {
            at = (at / SLOTS_GROUP + 1) * SLOTS_GROUP;
            continue;
        }
        uint64_t word = ~sl->words[at / 64] >> (at % 64);
        if (word != 0) {
            at += (uint64_t)__builtin_ctzll(word);
            break;
        }
        at = (at / 64 + 1) * 64;
    }
    return at < end ? at : end;
}

static uint32_t slots_free_run(const struct slots *sl, uint64_t first, uint32_t want)
{
    uint64_t at = first, end = first + want < sl->count ? first + want : sl->count;

    if (sl->groups[(end - 1) / SLOTS_GROUP] == 0) /* the next group may be in a zone */
        end = (first / SLOTS_GROUP + 1) * SLOTS_GROUP;
    while (at < end) {
        uint64_t word = sl->words[at / 64] >> (at % 64);
        if (word != 0) {
            at += (uint64_t)__builtin_ctzll(word);
            break;
        }
        at = (at / 64 + 1) * 64;
    }
    return (uint32_t)((at < end ? at : end) - first);
}

/* The longest run up to `want`, in groups that have at least so many free slots. 0: none. */
static uint32_t slots_search(const struct slots *sl, uint32_t want, uint32_t least, uint64_t *first)
{
    uint64_t at = sl->next, limit = sl->count;
    uint32_t best = 0;
    bool wrapped = false;

    while (best < want) {
        at = slots_next_free(sl, at, sl->count, least);
        if (at >= limit) {
            if (wrapped || best > 0)
                break;
            wrapped = true;
            at = 0;
            limit = sl->next; /* the second half of the round */
            continue;
        }
        uint32_t len = slots_free_run(sl, at, want);
        if (best == 0)
            limit = limit < at + SLOTS_LOOK ? limit : at + SLOTS_LOOK;
        if (len > best) {
            *first = at;
            best = len;
        }
        at += len;
    }
    return best;
}

/* The first group from `from` on, all round the device, whose bit is set. There must be one. */
static uint64_t slots_next_group(const struct slots *sl, const uint64_t *bits, uint64_t from)
{
    uint64_t i = from / 64, word = bits[i] >> (from % 64) << (from % 64);

    while (word == 0) {
        i = i + 1 < slots_group_words(sl) ? i + 1 : 0;
        word = bits[i];
    }
    return 64 * i + (uint64_t)__builtin_ctzll(word);
}

/* Where the next group of this rank begins, from that of `slot` on. */
static uint64_t slots_next_of_rank(const struct slots *sl, uint32_t rank, uint64_t slot)
{
    const uint64_t *bits = &sl->ranks[rank * slots_group_words(sl)];

    check(sl->ranks_count[rank] > 0);
    return slots_next_group(sl, bits, slot < sl->count ? slot / SLOTS_GROUP : 0) * SLOTS_GROUP;
}

/* Of the emptiest groups. A slot must be free. */
static uint32_t slots_top_rank(const struct slots *sl)
{
    uint32_t top = SLOTS_RANKS - 1;

    while (sl->ranks_count[top] == 0)
        top--;
    return top;
}

/* In a roomy group. If that has only shorter runs, in a much emptier one, if there is any. */
static uint32_t slots_search_long(struct slots *sl, uint32_t want, uint64_t *first)
{
    uint32_t len = slots_search(sl, want, SLOTS_ROOMY, first);

    if (len == 0 || len == want)
        return len;
    const uint32_t top = slots_top_rank(sl);
    if (top < slots_rank(sl->groups[*first / SLOTS_GROUP]) + SLOTS_RANKS_BETTER)
        return len;
    sl->next = slots_next_of_rank(sl, top, sl->next);
    return slots_search(sl, want, SLOTS_ROOMY, first);
}

/* The first free slot of a group that has only crumbs; groups take turns when one is used up. */
static uint64_t slots_crumb(struct slots *sl)
{
    uint64_t group = slots_next_group(sl, sl->crumbs, sl->crumbs_next);

    if (group != sl->crumbs_next)
        sl->crumbs_from = group * SLOTS_GROUP;
    sl->crumbs_next = group;
    sl->crumbs_from = slots_next_free(sl, sl->crumbs_from, sl->count, 1);
    return sl->crumbs_from;
}

/* The first group that is mostly free, or one of the emptiest. */
static uint64_t slots_first_thin(const struct slots *sl, uint32_t top)
{
    uint64_t first = slots_next_of_rank(sl, top, 0);

    for (uint32_t rank = slots_rank(SLOTS_GROUP / 4 * 3); rank < top; rank++) {
        const uint64_t slot = sl->ranks_count[rank] > 0 ? slots_next_of_rank(sl, rank, 0) : first;
        first = slot < first ? slot : first;
    }
    return first;
}

/* Where the arm goes on when it has come to the group that begins at `slot`. A sparse file is not to grow more than it must. */
static uint64_t slots_sweep_on(const struct slots *sl, uint64_t slot)
{
    const uint32_t top = slots_top_rank(sl);

    if (sl->is_sparse)
        return slots_first_thin(sl, top);
    const uint32_t rank = slot < sl->count ? slots_rank(sl->groups[slot / SLOTS_GROUP]) : 0;
    return rank > 0 && rank + SLOTS_RANKS_NEAR >= top ? slot : slots_next_of_rank(sl, top, slot);
}

/* The next free run, however short it is. */
static uint32_t slots_sweep(const struct slots *sl, uint32_t want, uint64_t *first)
{
    const uint64_t border = (sl->next + SLOTS_GROUP - 1) / SLOTS_GROUP * SLOTS_GROUP;
    const uint64_t end = border < sl->count ? border : sl->count;

    *first = slots_next_free(sl, sl->next, end, 1);
    if (*first == end)
        *first = slots_next_free(sl, slots_sweep_on(sl, end), sl->count, 1);
    return slots_free_run(sl, *first, want);
}

static inline uint32_t slots_take_found(struct slots *sl, uint64_t first, uint32_t len)
{
    check(len > 0);
    slots_mark_used(sl, first, first + len);
    sl->next = first + len < sl->count ? first + len : 0;
    return len;
}

uint32_t slots_take(struct slots *sl, uint32_t want, uint64_t *first)
{
    uint32_t len = 0;

    check(want > 0);
    if (sl->free == 0)
        return 0;
    if (want == 1 && sl->crumbs_count > 0 && !sl->has_arm) {
        *first = slots_crumb(sl);
        slots_mark(sl, *first, true);
        return 1;
    }
    if (sl->has_arm)
        len = slots_sweep(sl, want, first);
    else if (want >= SLOTS_LONG && sl->roomy_count > 0)
        len = slots_search_long(sl, want, first);
    if (len == 0)
        len = slots_search(sl, want, 1, first);
    return slots_take_found(sl, *first, len);
}

uint32_t slots_take_long(struct slots *sl, uint32_t want, uint64_t *first)
{
    const uint32_t len = sl->roomy_count > 0 ? slots_search_long(sl, want, first) : 0;

    return len > 0 ? slots_take_found(sl, *first, len) : 0;
}

uint64_t slots_free_in_groups(const struct slots *sl, uint32_t least)
{
    uint64_t sum = 0;

    for (uint32_t free = least; free <= SLOTS_GROUP; free += SLOTS_RANK)
        sum += sl->ranks_count[slots_rank(free)] * free;
    return sum;
}

/* ---- Single blocks that come together ---- */

/* That of the fullest groups that are half free; a lower one if long runs need these. */
static uint32_t slots_row_rank(const struct slots *sl)
{
    uint64_t spare = sl->free - sl->count / SLOTS_KEPT_PARTS, at_most = 0;

    for (uint32_t rank = 1; rank < SLOTS_RANKS; rank++) {
        at_most += sl->ranks_count[rank] * rank * SLOTS_RANK;
        if (sl->ranks_count[rank] > 0 && (at_most >= spare || rank >= slots_rank(SLOTS_GROUP / 2)))
            return rank;
    }
    never("free slots are in no group");
}

/* Moves on to the next run of the group that is long enough. False: it has none. */
static bool slots_find_row(struct slots *sl)
{
    for (uint64_t at = sl->row_next; at < sl->row_end;) {
        uint64_t word = ~sl->words[at / 64] >> (at % 64);
        if (word == 0) {
            at = (at / 64 + 1) * 64;
            continue;
        }
        at += (uint64_t)__builtin_ctzll(word);
        if (at >= sl->row_end)
            break;
        uint32_t len = slots_free_run(sl, at, sl->row_least);
        if (len == sl->row_least) {
            sl->row_next = at;
            return true;
        }
        at += len;
    }
    return false;
}

/* The emptier the next group is, the more of its short runs are left to grow. */
static void slots_open_rows(struct slots *sl)
{
    uint64_t first = slots_next_of_rank(sl, slots_row_rank(sl), sl->row_end);
    uint32_t least = 1 + sl->groups[first / SLOTS_GROUP] / SLOTS_ROOMY;

    sl->row_next = first;
    sl->row_end = first + SLOTS_GROUP < sl->count ? first + SLOTS_GROUP : sl->count;
    sl->row_least = least < SLOTS_ROW ? least : SLOTS_ROW;
    while (!slots_find_row(sl)) {
        check(sl->row_least > 1);
        sl->row_least--;
    }
}

uint64_t slots_take_in_row(struct slots *sl)
{
    uint64_t slot;

    if (sl->has_arm || sl->free <= sl->count / SLOTS_KEPT_PARTS) {
        uint32_t len = slots_take(sl, 1, &slot);
        check(len == 1);
        return slot;
    }
    bool goes_on = sl->row_next < sl->row_end && !slots_is_used(sl, sl->row_next);
    if (!goes_on && !slots_find_row(sl))
        slots_open_rows(sl);
    slots_mark(sl, sl->row_next, true);
    return sl->row_next++;
}

/* ---- Zones ---- */

void slots_make_zone(struct slots *sl, uint64_t first, uint64_t end)
{
    check(end <= sl->count);
    for (uint64_t group = (first + SLOTS_GROUP - 1) / SLOTS_GROUP; group < end / SLOTS_GROUP;
         group++) {
        sl->zone_free += sl->groups[group];
        slots_count_free(sl, group, -(int32_t)sl->groups[group]);
        sl->zones[group / 64] |= (uint64_t)1 << (group % 64);
    }
    sl->row_next = sl->row_end;
}

uint64_t slots_next_in_zone(const struct slots *sl, uint64_t from)
{
    for (uint64_t at = from, end; at < sl->count; at = end) {
        const uint64_t group = at / SLOTS_GROUP;
        end = (sl->zones[group / 64] == 0 ? (group | 63) + 1 : group + 1) * SLOTS_GROUP;
        const uint64_t slot = slots_is_zone(sl, group) ? slots_next_free(sl, at, end, 0) : end;
        if (slot < end)
            return slot;
    }
    return sl->count;
}

/* ---- Slots that wait ---- */

void freed_push(struct freed_queue *q, const struct freed *f)
{
    if (q->count == q->capacity) {
        uint64_t capacity = q->capacity == 0 ? 1024 : 2 * q->capacity;
        struct freed *items = mem_zalloc(capacity * sizeof(*items));
        for (uint64_t i = 0; i < q->count; i++)
            items[i] = q->items[(q->first + i) % q->capacity];
        free(q->items);
        q->items = items;
        q->first = 0;
        q->capacity = capacity;
    }
    q->items[(q->first + q->count) % q->capacity] = *f;
    q->count++;
}

struct freed *freed_first(struct freed_queue *q)
{
    return q->count == 0 ? NULL : &q->items[q->first];
}

void freed_pop(struct freed_queue *q)
{
    check(q->count > 0);
    q->first = (q->first + 1) % q->capacity;
    q->count--;
}
