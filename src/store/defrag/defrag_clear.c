#include "store/defrag/defrag_clear.h"

#include "store/defrag/defrag_plan.h"

/* Clearing works until a disk is about 98 % full. On one of a few hundred MiB, it stops earlier. */

enum {
    RUN_STAYS = 8,     /* blocks */
    RUN_LONG = 16,     /* free slots: an object in such runs does not count as scattered */
    WIDTH_PARTS = 256, /* each walk of the index clears at least one part of the disk */
    GAIN_PARTS = 16,   /* one part of the window must be in long runs after a pass */
};

static_assert(SLOTS_GROUP / GAIN_PARTS >= STORE_BLOCKS_MAX, "a pass that gains rejoins an object");

/* ---- The window ---- */

/* Empty groups are left to large writes. */
static bool group_is_candidate(const struct slots *sl, uint64_t group)
{
    return sl->groups[group] > 0 && sl->groups[group] < DEFRAG_EMPTY_MIN;
}

/* The window's data then fits into the other groups, and leaves a quarter of the free slots to small writes. */
uint32_t defrag_clear_width(const struct slots *sl, uint64_t wanted)
{
    const uint64_t groups = slots_groups_count(sl);
    uint64_t free = 0;

    for (uint64_t g = 0; g < groups; g++)
        free += group_is_candidate(sl, g) ? sl->groups[g] : 0;
    const uint64_t most = least_of(free, slots_for_data(sl)) / 4 * 3 / SLOTS_GROUP;
    const uint64_t needed = wanted / SLOTS_GROUP + 2 + groups / WIDTH_PARTS;
    return (uint32_t)least_of(least_of(needed, most), CLEAR_GROUPS_MAX);
}

void defrag_clear_begin(struct defrag_clear *c, const struct slots *sl, uint32_t width)
{
    uint32_t groups_by_free[DEFRAG_EMPTY_MIN] = {0};
    uint32_t least = DEFRAG_EMPTY_MIN - 1, ties = width;

    check(width <= CLEAR_GROUPS_MAX);
    for (uint64_t g = 0; g < slots_groups_count(sl); g++) {
        if (group_is_candidate(sl, g))
            groups_by_free[sl->groups[g]]++;
    }
    for (; least > 1 && groups_by_free[least] < ties; least--)
        ties -= groups_by_free[least];
    c->count = c->in_group = c->in_next = 0;
    c->out_next = 0;
    c->out_free = SLOTS_RANK;
    for (uint64_t g = 0; g < slots_groups_count(sl); g++) {
        if (!group_is_candidate(sl, g) || sl->groups[g] < least + (ties == 0))
            continue;
        ties -= sl->groups[g] == least;
        check(c->count < width);
        c->groups[c->count++] = g;
    }
}

static bool window_has(const struct defrag_clear *c, uint64_t group)
{
    uint32_t low = 0, high = c->count;

    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (c->groups[middle] < group)
            low = middle + 1;
        else
            high = middle;
    }
    return low < c->count && c->groups[low] == group;
}

/* ---- Out of it ---- */

bool defrag_clear_select(const struct defrag_clear *c, const struct object *o,
                         uint64_t blocks[STORE_BLOCKS_MAX / 64])
{
    for (uint32_t i = 0; i < o->runs; i++) {
        const struct map_run run = map_run(o->map, i);
        if (!slot_is_real(run.slot) || run.count >= RUN_STAYS)
            continue;
        for (uint32_t k = 0; k < run.count; k++) {
            if (window_has(c, (run.slot + k) / SLOTS_GROUP))
                bitmap_set(blocks, run.first + k, 1);
        }
    }
    return bitmap_end(blocks) > 0;
}

/* Each sweep over the disk admits somewhat emptier groups. Returns 0 if no slot is left. */
static uint64_t clear_find_outside(struct defrag_clear *c, const struct slots *sl)
{
    for (; c->out_free <= DEFRAG_EMPTY_MIN; c->out_free += SLOTS_RANK, c->out_next = 0) {
        while (c->out_next < sl->count) {
            const uint64_t group = c->out_next / SLOTS_GROUP;
            const uint64_t end = least_of((group + 1) * SLOTS_GROUP, sl->count);
            const bool suits = sl->groups[group] < c->out_free && !window_has(c, group);
            c->out_next = suits ? slots_next_free(sl, c->out_next, end, 1) : end;
            if (c->out_next < end)
                return c->out_next;
        }
    }
    return 0;
}

bool defrag_clear_evict(struct defrag_clear *c, struct slots *sl, struct layout *l)
{
    struct slot_run runs[STORE_BLOCKS_MAX];
    const uint32_t count = defrag_layout_slots(l);
    uint32_t taken = 0;

    if (slots_for_data(sl) < count)
        return false;
    for (uint64_t slot; taken < count && (slot = clear_find_outside(c, sl)) != 0;) {
        slots_mark(sl, slot, true);
        runs[taken++] = slot_run_make(slot, 1);
    }
    return defrag_layout_assign(sl, l, runs, taken);
}

/* ---- Into it ---- */

/* Finds the next free run of at least `least` slots in one group, from `*first` on. Returns at most `most`; 0: none. */
static uint32_t group_find_run(const struct slots *sl, uint64_t group, uint64_t *first,
                               uint32_t least, uint32_t most)
{
    const uint64_t end = least_of((group + 1) * SLOTS_GROUP, sl->count);

    while ((*first = slots_next_free(sl, *first, end, 1)) < end) {
        uint32_t len = 1;
        while (len < most && *first + len < end && !slots_is_used(sl, *first + len))
            len++;
        if (len >= least)
            return len;
        *first += len;
    }
    return 0;
}

bool defrag_clear_has_gained(const struct defrag_clear *c, const struct slots *sl)
{
    const uint64_t enough = (uint64_t)c->count * SLOTS_GROUP / GAIN_PARTS;
    uint64_t found = 0;

    for (uint32_t i = 0; i < c->count && found < enough; i++) {
        uint64_t slot = c->groups[i] * SLOTS_GROUP;
        for (uint32_t len; (len = group_find_run(sl, c->groups[i], &slot, RUN_LONG, SLOTS_GROUP));
             slot += len)
            found += len;
    }
    return found > 0 && found >= enough;
}

bool defrag_clear_rejoin(struct defrag_clear *c, struct slots *sl, struct layout *l)
{
    struct slot_run runs[STORE_BLOCKS_MAX / RUN_LONG];
    uint32_t left = defrag_layout_slots(l), taken = 0;

    if (slots_for_data(sl) < left)
        return false;
    while (left > 0 && c->in_group < c->count) {
        const uint64_t group = c->groups[c->in_group];
        uint64_t first = group * SLOTS_GROUP + c->in_next;
        const uint32_t len =
            group_find_run(sl, group, &first, (uint32_t)least_of(left, RUN_LONG), left);
        if (len == 0) {
            c->in_group++;
            c->in_next = 0;
            continue;
        }
        slots_mark_used(sl, first, first + len);
        runs[taken++] = slot_run_make(first, len);
        c->in_next = (uint32_t)(first + len - group * SLOTS_GROUP);
        left -= len;
    }
    return defrag_layout_assign(sl, l, runs, taken);
}
