#include "store/defrag/defrag_plan.h"

/*
 * By calculation, an idle HDD defragments about 30 GiB a day of data that was overwritten block by
 * block. Gathering half of its free space takes days on a 16 TB disk, and is not possible on one
 * that is evenly over 92 % full. Aged flash that is taken for an HDD gets its large writes in 7 to
 * 20 pieces.
 */

enum {
    WINDOWS_MIN = 16,
    WINDOWS_MAX = 256,
    WINDOW_GROUPS_MIN = 16,
    HOLES_MIN = SLOTS_GROUP / 8, /* free slots that are worth emptying a group */
    GROUPS_FINE = 2,             /* that any object may lie in: it is put into no more */
    BLOCKS_A_GROUP = 32, /* … and one more for so many blocks, as a larger one costs more to move */
    BREAKS_FINE = 2,     /* likewise on flash: one overwritten block makes so many */
    BLOCKS_A_BREAK = 16,
    GAIN_MIN = 4, /* a move divides the breaks by so much, so that it is rarely repeated */
    /* One part of the free space stays in groups that are half free, for large writes. */
    SPARE_PARTS = 4,
};

uint32_t defrag_layout_slots(const struct layout *l)
{
    uint32_t count = 0;

    for (uint32_t b = 0; b < l->count; b++)
        count += slot_is_real(l->slots[b]);
    return count;
}

bool defrag_layout_assign(struct slots *sl, struct layout *l, const struct slot_run *runs,
                          uint32_t count)
{
    uint32_t slots = 0;

    for (uint32_t i = 0; i < count; i++)
        slots += slot_run_count(runs[i]);
    if (slots < defrag_layout_slots(l)) {
        for (uint32_t i = 0; i < count; i++) {
            const uint64_t first = slot_run_first(runs[i]);
            slots_mark_free(sl, first, first + slot_run_count(runs[i]));
        }
        return false;
    }
    for (uint32_t i = 0, b = 0; i < count; i++) {
        for (uint32_t k = 0; k < slot_run_count(runs[i]); b++) {
            if (slot_is_real(l->slots[b]))
                l->slots[b] = slot_run_first(runs[i]) + k++;
        }
    }
    return true;
}

/* ---- HDDs ---- */

static bool plan_has_in_window(const struct defrag_plan *p, uint64_t group)
{
    return group >= p->window && group < p->window_end;
}

static uint64_t holes_between(const struct slots *sl, uint64_t first, uint64_t end)
{
    uint64_t holes = 0;

    for (uint64_t g = first; g < end; g++)
        holes += sl->groups[g] >= HOLES_MIN && sl->groups[g] < DEFRAG_EMPTY_MIN ? sl->groups[g] : 0;
    return holes;
}

/* What the empty groups cannot take is cut into pieces by the holes of others. So a window is small while there are few. */
static uint64_t plan_window_width(const struct defrag_plan *p, uint64_t groups)
{
    const uint64_t least = WINDOW_GROUPS_MIN + groups / WINDOWS_MAX;

    return least_of(p->empty_groups > least ? p->empty_groups : least,
                    (groups + WINDOWS_MIN - 1) / WINDOWS_MIN);
}

static void plan_choose_window(struct defrag_plan *p, const struct slots *sl)
{
    const uint64_t groups = slots_groups_count(sl), width = plan_window_width(p, groups);
    uint64_t most = SLOTS_GROUP; /* fewer do not make an empty group */

    for (uint64_t first = 0; first < groups; first += width) {
        const uint64_t end = least_of(first + width, groups), holes = holes_between(sl, first, end);
        if (holes > most) {
            most = holes;
            p->window = first;
            p->window_end = end;
        }
    }
}

void defrag_plan_pass(struct defrag_plan *p, const struct slots *sl)
{
    p->window = p->window_end = p->empty_groups = 0;
    for (uint64_t g = 0; g < slots_groups_count(sl); g++)
        p->empty_groups += sl->groups[g] >= DEFRAG_EMPTY_MIN;
    if (p->empty_groups * SLOTS_GROUP < sl->free / 2)
        plan_choose_window(p, sl);
    if (plan_has_in_window(p, p->next / SLOTS_GROUP))
        p->end = p->next;
}

static bool plan_empties(const struct defrag_plan *p, const struct slots *sl, uint64_t group)
{
    return plan_has_in_window(p, group) && sl->groups[group] >= HOLES_MIN;
}

bool defrag_plan_wants(const struct defrag_plan *p, const struct slots *sl, const struct object *o)
{
    const uint32_t fine = GROUPS_FINE + (uint32_t)o->blocks / BLOCKS_A_GROUP;
    uint64_t seen[GROUPS_FINE + STORE_BLOCKS_MAX / BLOCKS_A_GROUP + 1];
    uint32_t seen_count = 0;

    for (uint32_t i = 0; i < o->runs && seen_count <= fine; i++) {
        const struct map_run run = map_run(o->map, i);
        const uint64_t group = run.slot / SLOTS_GROUP;
        if (!slot_is_real(run.slot))
            continue;
        if (plan_empties(p, sl, group) ||
            plan_empties(p, sl, (run.slot + run.count - 1) / SLOTS_GROUP))
            return true;
        uint32_t k = 0;
        while (k < seen_count && seen[k] != group)
            k++;
        if (k == seen_count)
            seen[seen_count++] = group;
    }
    return seen_count > fine;
}

static uint32_t plan_room(const struct defrag_plan *p, const struct slots *sl, uint32_t most)
{
    uint32_t room = 0;

    for (uint64_t slot = p->next; room < most; slot++, room++) {
        slot = slots_next_free(sl, slot, p->end, 1);
        if (slot == p->end)
            break;
    }
    return room;
}

/* Of equal ones the first: disks are faster there. False: none has so many free slots. */
static bool plan_find_emptiest(const struct defrag_plan *p, const struct slots *sl, uint32_t least,
                               uint64_t *out)
{
    uint32_t most = 0;

    for (uint64_t g = 0; g < slots_groups_count(sl) && most < SLOTS_GROUP; g++) {
        if (sl->groups[g] > most && !plan_has_in_window(p, g)) {
            most = sl->groups[g];
            *out = g;
        }
    }
    return most >= least;
}

bool defrag_plan_place(struct defrag_plan *p, struct slots *sl, struct layout *l)
{
    const uint32_t count = defrag_layout_slots(l);
    uint64_t further = 0;

    if (slots_for_data(sl) < count)
        return false;
    if (plan_room(p, sl, count) < count && !plan_find_emptiest(p, sl, count, &further))
        return false;
    for (uint32_t b = 0; b < l->count; b++) {
        if (!slot_is_real(l->slots[b]))
            continue;
        p->next = slots_next_free(sl, p->next, p->end, 1);
        if (p->next == p->end) {
            p->end = least_of((further + 1) * SLOTS_GROUP, sl->count);
            p->next = slots_next_free(sl, further * SLOTS_GROUP, p->end, 1);
        }
        check(p->next < p->end);
        slots_mark(sl, p->next, true);
        l->slots[b] = p->next++;
    }
    return true;
}

/* ---- Flash ---- */

/* Holes and zeros make no break: a read merges the runs on both sides. */
static uint32_t object_breaks(const struct object *o, uint32_t first, uint32_t count)
{
    uint64_t next = 0;
    uint32_t breaks = 0;

    for (uint32_t i = 0; i < o->runs; i++) {
        const struct map_run run = map_run(o->map, i);
        if (!slot_is_real(run.slot) || run.first + run.count <= first || run.first >= first + count)
            continue;
        breaks += next != 0 && run.slot != next;
        next = run.slot + run.count;
    }
    return breaks;
}

static uint32_t layout_breaks(const struct layout *l)
{
    uint64_t next = 0;
    uint32_t breaks = 0;

    for (uint32_t b = 0; b < l->count; b++) {
        if (!slot_is_real(l->slots[b]))
            continue;
        breaks += next != 0 && l->slots[b] != next;
        next = l->slots[b] + 1;
    }
    return breaks;
}

static uint32_t breaks_fine(uint32_t blocks)
{
    return BREAKS_FINE + blocks / BLOCKS_A_BREAK;
}

bool defrag_plan_is_scattered(const struct object *o, uint32_t first, uint32_t count,
                              bool is_frugal)
{
    const uint32_t fine = breaks_fine(o->blocks);

    if (o->runs <= fine + 1 || object_breaks(o, first, count) <= BREAKS_FINE)
        return false;
    const uint32_t breaks = object_breaks(o, 0, STORE_BLOCKS_MAX);
    return breaks > fine && (!is_frugal || breaks >= object_slots(o) / 2);
}

bool defrag_plan_rejoin(struct slots *sl, struct layout *l)
{
    struct slot_run runs[STORE_BLOCKS_MAX / GAIN_MIN + 1];
    uint32_t left = defrag_layout_slots(l), taken = 0;
    const uint64_t breaks_max = least_of(layout_breaks(l) / GAIN_MIN, breaks_fine(left));

    if (slots_for_data(sl) < left ||
        slots_free_in_groups(sl, SLOTS_GROUP / 2) < sl->free / SPARE_PARTS)
        return false;
    while (left > 0 && taken <= breaks_max) {
        uint64_t first;
        const uint32_t len = slots_take_long(sl, left, &first);
        if (len == 0)
            break;
        runs[taken++] = slot_run_make(first, len);
        left -= len;
    }
    return defrag_layout_assign(sl, l, runs, taken);
}
