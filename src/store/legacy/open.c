/* What a start does for the disk of an earlier release (legacy.h). */

#include "store/legacy/legacy.h"

#include "store/internal.h"
#include "store/paged/pages.h"

/* The old ring is a window that fills its whole area, so no block changes its place. */
void legacy_raise_version(struct superblock *sb)
{
    sb->is_paged = true;
    sb->is_upgraded = true;
}

bool legacy_has_long_ring(const struct superblock *sb)
{
    return sb->ring_blocks > super_paged_ring(sb);
}

/* A checkpoint replaces blocks that no parity run covers. Where a migration is still to come, it makes that checkpoint. */
void legacy_note_block(struct store *s, const struct block_head *h)
{
    if (!block_has_runs(h) && (block_is_paged(h) || !legacy_has_long_ring(&s->super)))
        s->clean_past = h->seq;
}

/* A TAKE in the log shows that an interrupted checkpoint had frozen its object (T9). */
static bool index_is_all_in_ring(const struct store *s)
{
    const struct changes *c = &s->changes;

    return s->checkpoint.roots[TREE_OBJECTS].height == 0 && c->frozen.count == 0 &&
           c->taken.count == 0 && c->removed.count == 0;
}

/*
 * A ring that was formatted short needs no shortening, but may still hold more than the tree could. Logged stable
 * versions show that a migration had begun, and the OSD counts on them from then on.
 */
void legacy_note_index(struct store *s)
{
    s->is_unmigrated = index_is_all_in_ring(s) && s->stable == NULL &&
                       (legacy_has_long_ring(&s->super) || s->charge > pages_charge_limit(s));
    s->checkpoint.keeps_objects = s->is_unmigrated; /* if the start has resumed one */
}
