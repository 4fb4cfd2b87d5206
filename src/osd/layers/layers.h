/* Inside the OSD: the layers behind snapshots and clones. */

#ifndef OSD_LAYERS_LAYERS_H
#define OSD_LAYERS_LAYERS_H

#include "meta/obstacles.h"
#include "net/wire_osd.h"
#include "osd/object.h"
#include "osd/wire.h"
#include "osd/write.h"

struct osd;
struct osd_pg;

/* ---- layers.c ---- */

/* For store_read: the layer below `image`; 0: there is none. */
uint64_t osd_layer_below(const void *osd, uint64_t image);
static inline void osd_see_layers(struct wire_osd_io *io, const struct map_image *image)
{
    io->head = store_layer(image->root, image->head);
    io->is_held = image->pending != 0;
    io->is_read_only = image->read_only;
}
/* Where a write of the image goes now: to its head, unless that folds. */
struct store_id osd_layer_to_write(const struct osd *o, const struct wire_osd_io *io);
static inline struct store_id osd_head_id(const struct osd *o, const struct wire_osd_io *io)
{
    if (store_layer_number(io->head) == 0)
        return (struct store_id){io->head, io->object};
    return osd_layer_to_write(o, io);
}
/* Where a read begins: of the image, or of the snapshot that it names. -EAGAIN: not known here yet;
 * -ENOENT: deleted. */
int osd_read_id(const struct osd *o, const struct wire_osd_io *io, struct store_id *out);
/* -EAGAIN, -ENOENT: as above. */
int osd_find_snapshot(const struct osd *o, uint64_t number, const struct map_snapshot **out);

enum osd_access {
    OSD_ACCESS_READ,
    OSD_ACCESS_CHANGE,    /* what it writes depends on what is there */
    OSD_ACCESS_OVERWRITE, /* whole blocks of data, in a replicated PG */
};
static inline enum osd_access osd_access_of(const struct rpc_request *req,
                                            const struct wire_osd_io *io, bool is_coded)
{
    if (req->kind == WIRE_OSD_READ || req->kind == WIRE_OSD_ROWS)
        return OSD_ACCESS_READ;
    return req->kind == WIRE_OSD_ZERO || is_coded || osd_io_is_partial(io) ? OSD_ACCESS_CHANGE
                                                                           : OSD_ACCESS_OVERWRITE;
}
/* The layers that a client's request looks at, by the current map: from `top` on. */
enum store_reach osd_layers_needed(const struct osd *o, const struct wire_osd_io *io,
                                   enum osd_access access, struct store_id *top);
/* store_peek_layers() of these. A request that has waited asks again after each new map. */
int osd_layers_peek(const struct osd *o, const struct wire_osd_io *io, enum osd_access access);

/* Does a layer below `id` have blocks of this range? */
bool osd_layers_have(struct osd *o, const struct store_id *id, const struct wire_osd_io *io);
/* Blocks where a read from this layer down finds data: no holes, nor zeros that hide something. */
void osd_layers_show(struct osd *o, const struct store_id *top, uint64_t *data);
/* Does such a block take a slot, on every member? Zeros in a layer or a shard may do without (STORE_COVER). */
bool osd_takes_slot(const struct store_id *id, bool is_shard, uint32_t block, uint32_t crc);
/* A snapshot is being taken: no write gets a version. It is woken by the map that ends it. */
bool osd_snapshot_holds(struct osd *o, const struct wire_osd_io *io);
void osd_snapshots_see_map(struct osd *o);

/* ---- damage.c ---- */

/* The highest layer from `top` down that is unreadable in this PG; 0: there is none. */
uint64_t osd_pg_damaged_layer(const struct osd_pg *pg, uint64_t top);
bool osd_damage_is_below(const struct osd *o, const struct store_id *top); /* or in it */
/* Adds the blocks at which a read from this layer down fails. The object must be pinned. */
void osd_damage_add(struct osd *o, const struct store_id *top, uint64_t *blocks);
/* -ENODATA: the write covers only a part of such a block. */
int osd_damage_check_edges(struct osd *o, const struct store_id *top, const struct wire_osd_io *io);

/* ---- progress.c ---- */

/* The PG's merges and flattens must write nothing now, for the sake of an absent disk (L10). */
bool osd_layer_jobs_wait(const struct osd_pg *pg);

/* Records how a step of the layer's job went, so that `skerry jobs` can say why it waits. */
void osd_layer_note_result(struct osd *o, uint32_t layer, int result);
/* False: a listing of the PG leaves out unknown objects now. Ask at every step, since a repair may
 * bring them back behind the cursor. */
bool osd_layer_check_listing(const struct osd_pg *pg, uint32_t layer);

/* For some layers, how many turns have ended with work left since their last step. */
struct layer_turns {
    uint32_t count;
    struct layer_count {
        uint32_t layer, unfinished;
    } items[OBSTACLES_MAX];
};

/* The next three tell a job that is stuck from one that waits for its turn. */
void osd_layer_note_step(struct osd *o, struct layer_turns *turns, uint32_t layer);
/* Not for a turn that had to leave a PG to a job of the other kind. */
void osd_layer_note_turn(struct osd *o, struct layer_turns *turns, uint32_t layer,
                         bool is_finished);
/* For an object that is being copied, and that last advanced at that time. */
void osd_layer_check_hang(struct osd *o, uint32_t layer, uint64_t advanced_ns);

/* ---- adopt.c ---- */

/* Whether the PG's merges adopt where they can. */
bool osd_pg_adopts(const struct osd_pg *pg);
/* At the primary, with the object locked: completes `a`, whose `from` and `holes` are set. Returns
 * false if the object must be copied. */
bool osd_adoption_plan(const struct osd_pg *pg, const struct store_id *to, struct osd_adoption *a);
/*
 * At a member: 0 if its store can apply the adoption now. -EUCLEAN: its source is unknown. -EALREADY:
 * it is newer. -ENOENT: it is absent, though every member should have it. Otherwise -EAGAIN.
 */
int osd_adoption_judge(const struct osd_pg *pg, const struct store_id *to,
                       const struct wire_adoption *a);
/* Turns a write of the lower object, which is about to start, into the adoption. */
void osd_adoption_describe(struct osd *o, const struct wire_adoption *a, struct store_write *w);

/* ---- fold.c ---- */

void osd_folds_open(struct osd *o);
void osd_folds_close(struct osd *o);
void osd_folds_step(struct osd *o);
/* Those that wait for their turn at an object of this PG. */
void osd_folds_refuse(struct osd_pg *pg, void (*refuse)(struct osd_object *object, int status),
                      int status);
bool osd_folds_are_quiet(const struct osd *o);
/* Nothing of the layer is left here, nor will be: it is known to fold. */
bool osd_pg_has_folded(const struct osd_pg *pg, uint32_t layer);

/* Something is brought down in this PG, or looked for. */
bool osd_folds_are_in(const struct osd_pg *pg);

/* ---- fold_report.c ---- */

void osd_merges_handle(struct osd *o, struct rpc_request *req);

/* ---- flatten.c ---- */

void osd_flattens_open(struct osd *o);
void osd_flattens_close(struct osd *o);
void osd_flattens_step(struct osd *o);
/* Those that wait for their turn at an object of this PG. */
void osd_flattens_refuse(struct osd_pg *pg, void (*refuse)(struct osd_object *object, int status),
                         int status);
bool osd_flattens_are_quiet(const struct osd *o);
/* The PG is gone through for a layer that gets what it lacks: nothing may move between its layers. */
bool osd_flattens_are_in(const struct osd_pg *pg);
/* The layer has all that is below it, and will keep that. */
bool osd_pg_has_flattened(const struct osd_pg *pg, uint32_t layer);
/* The first layer that the map knows of, and in how many of the PGs that we lead it has all. */
void osd_flattens_tell(const struct osd *o, struct wire_osd_room *room);

/* ---- extents.c ---- */

void osd_extents_handle(struct osd_pg *pg, struct rpc_request *req);
void osd_objects_handle(struct osd_pg *pg, struct rpc_request *req);

#endif /* OSD_LAYERS_LAYERS_H */
