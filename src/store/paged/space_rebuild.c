#include <errno.h>

#include "store/lookup.h"
#include "store/paged/entry.h"
#include "store/paged/key.h"
#include "store/paged/space_internal.h"

/*
 * T13: computes all rows from the object tree, as deltas to empty ones.
 *
 * A base counts as its TAKE describes it, not as its entry does, whose leaf may be lost. The next checkpoint removes the bases from
 * before its cut anyway. So its data rows are the entries that nothing hides, plus the bases since the cut.
 */
enum { REBUILD_READ_AHEAD = 32 };

void space_rebuild_begin(struct space *sp, struct tree_seek *seek, struct task *wake)
{
    struct delta *changes = &sp->tables[TABLE_DATA].changes;

    sp->is_rebuilt = true;
    sp->s->counters.rebuilds_total++;
    for (struct row_id id = {0}; space_find_row(sp, &id); id.number++) {
        struct row_ref *ref = space_ref(sp, id);
        ref->must_rewrite = ref->slot != 0 || ref->is_invalid;
        ref->is_doubtful = false;
    }
    delta_clear(changes);
    if (!paged_mutated(sp->s, PAGED_MUTANT_REBUILD_WITHOUT_BASES))
        delta_merge(changes, -1, &sp->taken);
    checkpoint_recount_begin(sp->s);
    *seek = (struct tree_seek){
        .end = tree_key_end, .wake = wake, .read_ahead = REBUILD_READ_AHEAD, .is_background = true};
}

static void rebuild_leaf(struct space *sp, const struct tree_page *leaf)
{
    struct layout l;

    for (uint32_t i = 0; i < leaf->count; i++) {
        const struct tree_item item = tree_page_item(leaf, i);
        const struct store_id id = key_id(&item.key);
        checkpoint_recount(sp->s, &item);
        if (key_kind(&item.key) != KEY_ENTRY || index_hides(sp->s, &id))
            continue;
        entry_decode(item.value, &l);
        delta_add_layout(&sp->tables[TABLE_DATA].changes, 1, &id, &l);
    }
}

/* A bad page keeps its slot until the checkpoint drops it. Whatever it pointed to is free. */
int space_rebuild_step(struct space *sp, struct tree_seek *seek)
{
    for (;;) {
        struct tree_pointer pointer;
        const struct tree_page *page = NULL;
        const int result = tree_next_page(sp->s->trees[TREE_OBJECTS], seek, &pointer, &page);
        if (result != 1 && result != -EBADMSG)
            return result;
        if (!pages_address_is_possible(sp, &pointer.address))
            return -EBADMSG;
        pages_note_in_rows(sp, &pointer.address, 1);
        if (result == 1 && pointer.level == 0)
            rebuild_leaf(sp, page);
    }
}
