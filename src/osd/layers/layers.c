#include "osd/layers/layers.h"

#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "net/wire_osd.h"
#include "osd/ec/ec.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/space.h"

/*
 * Chooses the layers for the reads and writes of an image with snapshots. Each *layer* holds what
 * was written between two snapshots, and the newest, the *head*, takes new writes. A block that a
 * layer lacks is read from the layers below. Only the primary knows about layers: clients name the
 * image, and other members write to the layer that the primary names. All layers of an object are
 * in one PG, and share one lock (osd/object.c). meta/apply/apply_layer.c has the rules by which
 * layers are created and removed.
 *
 * A write's layer is chosen when it gets its version. While a snapshot is being taken, no write of
 * the image gets a version. So every write in the snapshot ended before the first write outside it
 * began, on all OSDs.
 *
 * Zeros must hide the data below them. Where a lower layer has data, they are recorded in the
 * object like data, but take no space on disk (STORE_COVER). When the object is copied to another
 * OSD, they may or may not take space there.
 */

uint64_t osd_layer_below(const void *osd, uint64_t image)
{
    return map_layer_below(((const struct osd *)osd)->map, image);
}

/* Nothing new is made in a layer whose objects move down. Before that, the lower one may yet be dropped. */
struct store_id osd_layer_to_write(const struct osd *o, const struct wire_osd_io *io)
{
    struct store_id id = {io->head, io->object};
    const struct map_layer *l = map_layer(o->map, store_layer_number(io->head));
    struct store_object object;

    if (l != NULL &&
        (map_layer_moves_down(l) || (l->folds && MUTANT(unchecked_layer_is_written))) &&
        RULE(nothing_new_in_folds) && (!store_lookup(o->store, &id, &object) || object.deleted))
        id.image = store_layer(l->root, l->parent);
    return id;
}

int osd_find_snapshot(const struct osd *o, uint64_t number, const struct map_snapshot **out)
{
    *out = number <= UINT32_MAX ? map_snapshot(o->map, (uint32_t)number) : NULL;
    if (*out != NULL)
        return 0;
    return number > o->map->image_last ? -EAGAIN : -ENOENT;
}

int osd_read_id(const struct osd *o, const struct wire_osd_io *io, struct store_id *out)
{
    const struct map_snapshot *t;

    if (io->seq == 0) {
        *out = osd_head_id(o, io);
        return 0;
    }
    int result = osd_find_snapshot(o, io->seq, &t);
    if (result != 0)
        return result;
    *out = (struct store_id){store_layer(t->root, t->layer), io->object};
    return t->image == io->image ? 0 : -EINVAL;
}

enum store_reach osd_layers_needed(const struct osd *o, const struct wire_osd_io *io,
                                   enum osd_access access, struct store_id *top)
{
    const struct map_snapshot *t;

    *top = (struct store_id){io->head, io->object};
    if (access == OSD_ACCESS_READ && io->seq != 0 && osd_find_snapshot(o, io->seq, &t) == 0 &&
        t->image == io->image)
        top->image = store_layer(t->root, t->layer);
    if (store_layer_number(top->image) == 0)
        return STORE_ONE_LAYER;
    if (access != OSD_ACCESS_OVERWRITE)
        return STORE_CHAIN;
    const struct map_layer *l = map_layer(o->map, store_layer_number(io->head));
    return l != NULL && l->folds ? STORE_CHAIN : STORE_ONE_LAYER;
}

int osd_layers_peek(const struct osd *o, const struct wire_osd_io *io, enum osd_access access)
{
    struct store_id top;
    const enum store_reach reach = osd_layers_needed(o, io, access, &top);

    return store_peek_layers(o->store, &top, reach);
}

bool osd_layers_have(struct osd *o, const struct store_id *id, const struct wire_osd_io *io)
{
    struct store_id below = *id;
    struct store_object object;

    while (RULE(zeros_hide) && (below.image = osd_layer_below(o, below.image)) != 0) {
        if (osd_look(o, &below, &object) && osd_blocks_there(&object, io) > 0)
            return true;
    }
    return store_layer_number(id->image) != 0 && osd_damage_is_below(o, id);
}

void osd_layers_show(struct osd *o, const struct store_id *top, uint64_t *data)
{
    uint64_t hidden[STORE_BLOCKS_MAX / 64] = {0}, zeros[STORE_BLOCKS_MAX / 64] = {0};
    struct store_object there;

    memset(data, 0, sizeof(hidden));
    for (struct store_id id = *top; id.image != 0; id.image = osd_layer_below(o, id.image)) {
        if (!osd_look(o, &id, &there))
            continue;
        if (store_layer_number(id.image) != 0 && there.shard == 0) /* other shards may have data */
            store_zeros(o->store, &id, zeros);
        else
            memset(zeros, 0, sizeof(zeros));
        for (uint32_t i = 0; i < COUNT_OF(hidden); i++) {
            data[i] |= there.present[i] & ~zeros[i] & ~hidden[i];
            hidden[i] |= there.present[i];
        }
    }
    if (o->has_damage)
        osd_damage_add(o, top, data);
}

bool osd_takes_slot(const struct store_id *id, bool is_shard, uint32_t block, uint32_t crc)
{
    static const uint8_t zeros[STORE_BLOCK];

    return (store_layer_number(id->image) == 0 && !is_shard) ||
           crc != crc32c_block(id->image, id->object, block, zeros, STORE_BLOCK);
}

bool osd_snapshot_holds(struct osd *o, const struct wire_osd_io *io)
{
    if (!io->is_held || !RULE(snapshot_holds_writes))
        return false;
    MARK(write_waits_for_a_snapshot);
    o->writes_held = true;
    return true;
}

void osd_snapshots_see_map(struct osd *o)
{
    if (!o->writes_held)
        return;
    o->writes_held = false;
    list_for_each (pos, &o->pgs_list)
        osd_pg_wake_writes(container_of(pos, struct osd_pg, link));
}
