#include <errno.h>

#include "store/index/lookup.h"
#include "store/paged/entry.h"
#include "store/paged/full_scan.h"
#include "store/paged/key.h"
#include "store/paged/space_internal.h"

/*
 * Rebuilds the allocation map at startup by walking the object tree, when the stored space rows
 * (row.h) cannot be trusted (rule T13 in src/store/paged/README.md). The walk skips entries that a
 * TAKE record in the log overrides: their leaf may be lost, and the log describes them anyway.
 *
 * A second bitmap would exceed the memory budget. But no data moves until the next checkpoint is
 * published, so that checkpoint takes its data rows from the allocator's bitmap. A delta (delta.h)
 * corrects them. It removes the index pages and the objects in the log, and adds the *bases*, or
 * old states, that TAKE records have saved since the checkpoint began.
 */

void space_rebuild_begin(struct space *sp)
{
    struct delta *changes = &sp->tables[TABLE_DATA].changes;

    sp->is_rebuilt = true;
    sp->s->counters.rebuilds_total++;
    for (struct row_id id = {0}; space_find_row(sp, &id); id.number++) {
        struct row_ref *ref = space_ref(sp, id);
        ref->must_rewrite = id.table == TABLE_DATA || ref->slot != 0 || ref->is_invalid;
        ref->is_doubtful = false;
    }
    delta_clear(changes);
    if (!MUTANT(store_paged_rebuild_without_bases))
        delta_merge(changes, -1, &sp->taken);
    checkpoint_recount_begin(sp->s);
}

/* False: a slot is used twice. */
static bool rebuild_leaf(struct space *sp, const struct tree_page *leaf)
{
    struct layout l;

    for (uint32_t i = 0; i < leaf->count; i++) {
        const struct tree_item item = tree_page_item(leaf, i);
        const struct store_id id = key_id(&item.key);
        checkpoint_recount(sp->s, &item);
        if (key_kind(&item.key) != KEY_ENTRY || index_hides(sp->s, &id))
            continue;
        entry_decode(item.value, &l);
        if (!space_mark_layout(sp->s, &id, &l))
            return false;
    }
    return true;
}

static int rebuild_end(struct space *sp)
{
    struct delta *changes = &sp->tables[TABLE_DATA].changes;

    delta_merge(changes, -1, &sp->tables[TABLE_DISK_PAGES].changes);
    delta_merge(changes, -1, &sp->devices[DEVICE_DISK].written);
    return space_mark_ring(sp->s);
}

/* A bad page keeps its slot until the checkpoint drops it. Whatever it pointed to is free. */
int space_rebuild_step(struct space *sp, struct full_scan *scan)
{
    for (;;) {
        struct tree_address address;
        const struct tree_page *leaf = NULL;
        const int result = full_scan_next(scan, &address, &leaf);
        if (result <= 0)
            return result == FULL_SCAN_END ? rebuild_end(sp) : result;
        if (result == FULL_SCAN_LEAF ? !rebuild_leaf(sp, leaf)
                                     : !pages_address_is_possible(sp, &address))
            return -EBADMSG;
        if (result == FULL_SCAN_PAGE)
            pages_note_in_rows(sp, &address, 1);
    }
}

void space_rebuild_row(const struct space *sp, uint64_t number, struct row *out)
{
    const struct store *s = sp->s;
    struct row clashes;

    check(sp->is_rebuilt && s->open != NULL && s->freed.count == 0);
    memset(out, 0, sizeof(*out));
    for (size_t i = 0; i < ROW_GROUPS && number * ROW_GROUPS + i < s->sums.groups_count; i++) {
        const struct space_group g = space_group(s, number * ROW_GROUPS + i);
        space_group_slots(s, &g, &out->words[i * SLOTS_GROUP_WORDS]);
        out->sums[i] = s->sums.groups[g.number];
    }
    delta_apply(&sp->devices[DEVICE_DISK].retired, number, out); /* now as the start left it */
    delta_apply(&sp->tables[TABLE_DATA].changes, number, out);
    delta_read(&sp->devices[DEVICE_DISK].clashes, number, &clashes); /* they went with the pages */
    for (size_t i = 0; i < ROW_WORDS; i++)
        out->words[i] |= clashes.words[i];
}
