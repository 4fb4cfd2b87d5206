/*
 * Merges a replica's layers without moving data (R19 in docs/design/DESIGN.md).
 *
 * The lower object *adopts* the blocks of the upper one, its *source*: each member's store lets both
 * name the same slots. That is one write of the lower object, and the source is deleted by another.
 * Since no write changes two objects, activation and recovery need not know about it.
 *
 * The write carries no data, so it is only right on a member that has the primary's version of the
 * source. The merge holds the object's lock, so every member of S does.
 */

#include "osd/layers/layers.h"

#include <errno.h>
#include <string.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "osd/blocks.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/scrub/repair.h"
#include "osd/space.h"
#include "osd/wire.h"
#include "osd/write.h"

enum { WORDS = STORE_BLOCKS_MAX / 64 };

bool osd_pg_adopts(const struct osd_pg *pg)
{
    return pg->code.k == 0;
}

/* ---- The primary ---- */

/* A joiner may have received the lower object, and not yet the upper one. Only it can be extra. */
static bool joiner_lacks_source(const struct osd_pg *pg, const struct store_id *to,
                                const struct store_id *from)
{
    uint32_t need[OSD_MEMBERS_MAX];
    const bool lacks = osd_pg_need(pg, to, need) > osd_pg_need(pg, from, need);

    MARK_IF(lacks, merge_copies_for_a_joiner);
    return lacks && !MUTANT(adopt_for_joiner);
}

bool osd_adoption_plan(const struct osd_pg *pg, const struct store_id *to, struct osd_adoption *a)
{
    struct store *store = pg->osd->store;
    const struct store_id from = {a->source.from, to->object};
    uint64_t source_zeros[WORDS], lower_zeros[WORDS], kept[WORDS], new_slots[WORDS];
    struct store_object source, lower;

    if (!store_can_adopt(store, to, from.image) || !store_lookup(store, &from, &source) ||
        !store_may_link(store, 1, osd_count_blocks(source.present)) || !osd_pg_has_log_space(pg) ||
        joiner_lacks_source(pg, to, &from))
        return false;
    if (!store_lookup(store, to, &lower))
        memset(lower.present, 0, sizeof(lower.present));
    store_zeros(store, &from, source_zeros);
    store_zeros(store, to, lower_zeros);
    for (uint32_t i = 0; i < WORDS; i++) {
        kept[i] = (source.present[i] | lower.present[i]) & ~a->source.holes[i];
        new_slots[i] =
            kept[i] & source.present[i] & ~source_zeros[i] & ~(lower.present[i] & ~lower_zeros[i]);
    }
    a->source.version = source.version;
    a->new_bytes = osd_count_blocks(new_slots) * STORE_BLOCK;
    return osd_count_blocks(kept) > 0; /* an object without blocks is deleted instead (I11) */
}

/* ---- Every member ---- */

int osd_adoption_judge(const struct osd_pg *pg, const struct store_id *to,
                       const struct wire_adoption *a)
{
    struct store *store = pg->osd->store;
    const struct store_id from = {a->from, to->object};
    struct store_object source;

    if (store_is_unknown(store, &from))
        return -EUCLEAN;
    const bool is_there = store_lookup(store, &from, &source);
    if (is_there && (source.version == a->version || MUTANT(adopt_any_source))) {
        const bool can_adopt = store_can_adopt(store, to, a->from);
        MARK_IF(!can_adopt, adoption_waits_for_a_members_store);
        return can_adopt ? 0 : -EAGAIN;
    }
    if (osd_image_is_gone(pg->osd, a->from)) /* a purged source says nothing against the primary */
        return -EAGAIN;
    if (is_there && source.version > a->version)
        return -EALREADY;
    return !is_there && a->version <= pg->stable ? -ENOENT : -EAGAIN;
}

void osd_adoption_describe(struct osd *o, const struct wire_adoption *a, struct store_write *w)
{
    w->kind = STORE_ADOPT;
    w->from = a->from;
    memcpy(w->holes, a->holes, sizeof(w->holes));
    osd_repair_inherit(o, &w->id, a->from);
}
