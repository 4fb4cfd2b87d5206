/*
 * Fails the I/O that would need a damaged layer (L11 in docs/design/DESIGN.md). In a damaged PG,
 * any block of such a layer may be outdated or missing. So the layer acts as if it had an unreadable
 * block everywhere: a block is sound only if a layer above has it, and zeros must cover it.
 */

#include "osd/layers/layers.h"

#include <errno.h>
#include <string.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "meta/map/map_absent.h"
#include "net/wire_osd.h"
#include "osd/admit.h"
#include "osd/blocks.h"
#include "osd/ec/ec.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/scrub/repair.h"

uint64_t osd_pg_damaged_layer(const struct osd_pg *pg, uint64_t top)
{
    return pg->view.is_damaged ? map_layer_damaged_below(pg->osd->map, top) : 0;
}

static uint64_t damaged_layer(const struct osd *o, const struct store_id *top)
{
    const uint64_t layer = o->has_damage ? map_layer_damaged_below(o->map, top->image) : 0;
    struct map_image place;

    if (layer == 0 || !map_layer_place(o->map, layer, &place))
        return 0;
    const struct map_pool *pool = map_pool(o->map, place.pool);
    const struct map_pg *g =
        pool != NULL ? map_pg(o->map, map_pg_of(pool, &place, top->object)) : NULL;
    return g != NULL && g->is_damaged ? layer : 0;
}

bool osd_damage_is_below(const struct osd *o, const struct store_id *top)
{
    return damaged_layer(o, top) != 0 && RULE(zeros_cover_damage);
}

/* Returns the damaged layer. If there is none, it returns 0 and leaves `blocks` alone. */
static uint64_t find_damage(struct osd *o, const struct store_id *top, uint64_t *blocks)
{
    const uint64_t layer = damaged_layer(o, top);
    struct store_object there;

    if (layer == 0)
        return 0;
    memset(blocks, UINT8_MAX, STORE_BLOCKS_MAX / 8);
    for (struct store_id id = *top; id.image != layer; id.image = osd_layer_below(o, id.image)) {
        if (!osd_look(o, &id, &there))
            continue;
        for (uint32_t i = 0; i < COUNT_OF(there.present); i++)
            blocks[i] &= ~there.present[i];
    }
    return layer;
}

void osd_damage_add(struct osd *o, const struct store_id *top, uint64_t *blocks)
{
    uint64_t damaged[STORE_BLOCKS_MAX / 64];

    if (find_damage(o, top, damaged) == 0)
        return;
    for (uint32_t i = 0; i < COUNT_OF(damaged); i++)
        blocks[i] |= damaged[i];
}

/* Of the blocks from `first` to `last`. */
static int check_blocks(struct osd *o, const struct store_id *top, uint32_t first, uint32_t last)
{
    uint64_t damaged[STORE_BLOCKS_MAX / 64];
    const uint64_t layer = find_damage(o, top, damaged);

    if (layer == 0 || osd_next_block(damaged, first) > last || !RULE(damaged_blocks_fail))
        return 0;
    MARK(read_meets_damage);
    osd_repair_tell_loss(o, &(struct store_id){layer, top->object});
    return -ENODATA;
}

int osd_damage_check_read(struct osd *o, const struct wire_osd_io *io)
{
    struct store_id top;
    const int result = osd_read_id(o, io, &top);

    if (result != 0)
        return result;
    return check_blocks(o, &top, io->offset / STORE_BLOCK,
                        (io->offset + io->len - 1) / STORE_BLOCK);
}

int osd_damage_check_edges(struct osd *o, const struct store_id *top, const struct wire_osd_io *io)
{
    const uint32_t edges[] = {io->offset, io->offset + io->len};
    int result = 0;

    for (size_t i = 0; i < COUNT_OF(edges) && result == 0; i++) {
        if (edges[i] % STORE_BLOCK != 0)
            result = check_blocks(o, top, edges[i] / STORE_BLOCK, edges[i] / STORE_BLOCK);
    }
    return result;
}
