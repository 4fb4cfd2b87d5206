#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "store/index/lookup.h"
#include "store/paged/entry.h"
#include "store/paged/key.h"
#include "store/paged/space_internal.h"

/*
 * Recomputes *invalid* space rows (row.h), the pages of the allocation map that a checkpoint could
 * not read. It walks the object tree while writes and checkpoints continue (rule T13 in
 * src/store/paged/README.md).
 *
 *     WALKING --every data slot is accounted for--> COMPLETE --a checkpoint reaches its rows--> WRITING
 *
 * A *draft* is the new contents of one such row. It receives the same changes as the row's deltas,
 * and the walk adds the slots that no change has touched. Those slots have had the same owner in
 * every tree since the repair began, so the walk finds them. Nothing is stored before the
 * checkpoint that writes the drafts. The allocator is not changed: slots that it counts as used
 * only because their row was unreadable become free at the next startup.
 *
 * The drafts are stored only if they have exactly the data slots that the counters miss. So a row
 * that also covers objects of a lost index page waits for a rebuild. If another row was unreadable
 * only at startup, no row can be repaired until the next restart.
 */

enum {
    REPAIR_ROWS_MAX = 1024, /* 7 MiB of drafts */
    REPAIR_STEP = 32,       /* pages */
};

struct draft {
    struct row row;           /* with all deltas applied */
    uint64_t seen[ROW_WORDS]; /* by a change, or by the walk */
    struct row_id id;
};

struct space_repair {
    struct tree_seek seek;
    uint64_t unseen; /* data slots that the counters had beyond the valid rows, at the beginning */
    enum { REPAIR_WALKING, REPAIR_COMPLETE, REPAIR_WRITING } state;
    uint32_t count;
    struct draft drafts[];
};

/* ---- Drafts ---- */

static void repair_note_slot(struct space *sp, const struct row_table *t, enum slot_event event,
                             struct map_block block)
{
    const uint64_t slot = block.slot - t->device->first;
    const uint32_t index = t->refs[slot / ROW_SLOTS].draft, at = (uint32_t)(slot % ROW_SLOTS);

    if (index == 0)
        return;
    struct draft *d = &sp->repair->drafts[index - 1];
    const bool was_seen = bitmap_has(d->seen, at);
    d->seen[at / 64] |= (uint64_t)1 << at % 64;
    if (!was_seen && event != SLOT_ADDED && t->kind == ROW_DATA)
        sp->repair->unseen--;
    if (event == (was_seen ? SLOT_FOUND : SLOT_REMOVED))
        return;
    d->row.words[at / 64] ^= (uint64_t)1 << at % 64;
    group_sum_add(&d->row.sums[at / SLOTS_GROUP], event == SLOT_REMOVED ? -1 : 1, slot, block.crc,
                  block.crc2);
}

void space_repair_note_layout(struct space *sp, enum slot_event event, const struct store_id *id,
                              const struct layout *l)
{
    if (sp->repair == NULL)
        return;
    const uint32_t seed = sums_object_seed(id);
    for (uint32_t b = 0; b < l->count; b++) {
        if (!slot_is_real(l->slots[b]))
            continue;
        const struct map_block block = {l->slots[b], l->crcs[b] ^ seed ^ sums_block_seed(b),
                                        l->crcs2[b]};
        repair_note_slot(sp, &sp->tables[TABLE_DATA], event, block);
    }
}

void space_repair_note_page(struct space *sp, enum slot_event event, const struct tree_address *a)
{
    const uint64_t slots[] = {a->slot, a->mirror};

    for (size_t i = 0; i < COUNT_OF(slots) && slots[i] != 0; i++)
        repair_note_slot(sp, space_page_table_of(sp, slots[i]), event,
                         (struct map_block){slots[i], a->crc, a->crc2});
}

/* ---- Beginning and end ---- */

static void repair_add_draft(struct space *sp, struct row_id id)
{
    struct space_repair *r = sp->repair;
    struct draft *d = &r->drafts[r->count++];
    struct row taken;

    d->id = id;
    space_ref(sp, id)->draft = (uint16_t)r->count;
    if (id.table != TABLE_DATA)
        return;
    delta_read(&sp->taken, id.number, &taken);
    memcpy(d->seen, taken.words, sizeof(d->seen));
    for (size_t g = 0; g < ROW_GROUPS; g++)
        r->unseen -= slots_count_bits(&d->seen[g * SLOTS_GROUP_WORDS]);
}

static void repair_begin(struct space *sp)
{
    uint64_t invalid = 0;

    sp->wants_repair = false;
    for (struct row_id id = {0}; space_find_row(sp, &id); id.number++)
        invalid += space_ref(sp, id)->is_invalid;
    if (invalid == 0 || invalid > REPAIR_ROWS_MAX)
        return;
    sp->repair = mem_zalloc(sizeof(*sp->repair) + invalid * sizeof(struct draft));
    sp->repair->unseen = usage_stored_slots(sp->s);
    for (struct row_id id = {0}; space_find_row(sp, &id); id.number++) {
        if (space_ref(sp, id)->is_invalid)
            repair_add_draft(sp, id);
        else if (id.table == TABLE_DATA)
            sp->repair->unseen -= space_ref(sp, id)->used;
    }
}

static void repair_end(struct space *sp)
{
    for (uint32_t i = 0; i < sp->repair->count; i++)
        space_ref(sp, sp->repair->drafts[i].id)->draft = 0;
    free(sp->repair);
    sp->repair = NULL;
}

/* A seek that outlives its tree may miss inner pages. If it was waiting, the publication has woken scrub. */
static void repair_renew_seek(struct store *s, struct space_repair *r)
{
    tree_cancel(s->trees[TREE_OBJECTS], &r->seek);
    r->seek = (struct tree_seek){.from = r->seek.from,
                                 .end = tree_key_end,
                                 .is_background = true,
                                 .wants_path = true,
                                 .skips_leaves = r->drafts[0].id.table != TABLE_DATA};
}

void space_published(struct store *s)
{
    struct space *sp = s->space;

    check(s->checkpoint.cut == 0 && sp->tables[TABLE_DATA].changes.count == 0);
    if (sp->repair != NULL && sp->repair->state == REPAIR_WRITING) {
        log_info("store", "repaired the space map osd=%u pages=%u", s->super.osd,
                 sp->repair->count);
        repair_end(sp);
    }
    if (sp->repair == NULL && sp->wants_repair)
        repair_begin(sp);
    if (space_is_repairing(s))
        repair_renew_seek(s, sp->repair);
}

/* ---- The walk ---- */

bool space_is_repairing(const struct store *s)
{
    return s->space->repair != NULL && s->space->repair->state == REPAIR_WALKING;
}

static void repair_note_leaf(struct space *sp, const struct tree_page *leaf)
{
    struct layout l;

    for (uint32_t i = 0; i < leaf->count; i++) {
        const struct tree_item item = tree_page_item(leaf, i);
        if (key_kind(&item.key) != KEY_ENTRY)
            continue;
        const struct store_id id = key_id(&item.key);
        entry_decode(item.value, &l);
        space_repair_note_layout(sp, SLOT_FOUND, &id, &l);
    }
}

/* Objects that were lost with a page are still counted, so rows without their slots would force a rebuild on the next start. */
static void repair_end_walk(struct space *sp)
{
    if (sp->repair->unseen == 0) {
        sp->repair->state = REPAIR_COMPLETE;
        checkpoint_want(sp->s);
        return;
    }
    log_warn("store",
             "cannot repair the space map online, since more of the index is damaged; use skerry "
             "store rebuild osd=%u",
             sp->s->super.osd);
    repair_end(sp);
}

bool space_repair_step(struct store *s, struct task *wake, uint32_t *blocks)
{
    for (uint32_t n = 0; n < REPAIR_STEP && space_is_repairing(s); n++) {
        struct space *sp = s->space;
        struct tree_pointer pointer;
        const struct tree_page *page = NULL;
        sp->repair->seek.wake = wake;
        const int result =
            tree_next_page(s->trees[TREE_OBJECTS], &sp->repair->seek, &pointer, &page);
        if (result == -EAGAIN || result == -EIO)
            return false;
        if (result == 0) {
            repair_end_walk(sp);
        } else if (result == -EBADMSG) { /* it starts over when a checkpoint has dropped the page */
            repair_end(sp);
            sp->wants_repair = true;
            checkpoint_want(s);
        } else if (pages_address_is_possible(sp, &pointer.address)) {
            *blocks += page != NULL;
            space_repair_note_page(sp, SLOT_FOUND, &pointer.address);
            if (page != NULL && pointer.level == 0)
                repair_note_leaf(sp, page);
        }
    }
    return space_is_repairing(s);
}

/* ---- The checkpoint ---- */

void space_repair_schedule(struct space *sp)
{
    struct space_repair *r = sp->repair;

    if (r == NULL || r->state != REPAIR_COMPLETE)
        return;
    r->state = REPAIR_WRITING;
    for (uint32_t i = 0; i < r->count; i++)
        space_ref(sp, r->drafts[i].id)->must_rewrite = true;
}

/* The new tree still has the bases that were taken since its cut. */
void space_repair_row(const struct space *sp, struct row_id id, struct row *out)
{
    struct row taken;

    check(sp->repair->state == REPAIR_WRITING);
    *out = sp->repair->drafts[space_ref(sp, id)->draft - 1].row;
    if (id.table != TABLE_DATA)
        return;
    delta_read(&sp->taken, id.number, &taken);
    for (uint32_t i = 0; i < ROW_WORDS; i++)
        out->words[i] ^= taken.words[i];
    for (uint32_t g = 0; g < ROW_GROUPS; g++)
        group_sum_merge(&out->sums[g], -1, &taken.sums[g]);
}
