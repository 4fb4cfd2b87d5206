/*
 * Admission: the checks that a client's request passes before it may use its object. Unless noted, 0
 * admits the request, and -errno refuses it.
 */

#ifndef OSD_ADMIT_H
#define OSD_ADMIT_H

#include <errno.h>

#include "net/rpc.h"
#include "net/wire_osd.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/space.h"
#include "osd/wire.h"
#include "osd/write.h"
#include "store/store.h"

/* An object with so many dedup records makes further writes wait. */
enum { OSD_DEDUPS_LIMIT = OSD_DEDUPS_MAX - OSD_WRITES_MAX };

/* For the probe of a request that had been executed before, and is acknowledged only now. */
struct osd_retry {
    const struct osd_pg *pg;
    struct store_id id;
    uint64_t version;
};

/* By our current map, a member that is not the primary may serve this local read (C17). */
bool osd_admit_is_near(const struct osd_pg *pg, const struct rpc_request *req);
int osd_admit_read(const struct osd_pg *pg, const struct rpc_request *req, struct wire_osd_io *io);
/* The same for a request that only asks what exists, and whose `io` is decoded already. */
int osd_admit_look(const struct osd_pg *pg, const struct rpc_request *req, struct wire_osd_io *io);
/* Returns 1 for a duplicate, or a write with nothing to do: its reply has been taken care of. */
int osd_admit_write(struct osd_pg *pg, struct rpc_request *req, struct wire_osd_io *io,
                    struct osd_space_grant *space);

/* The object may be looked up. A request for an unknown object is always parked first. */
int osd_admit_parked_object(struct osd_pg *pg, const struct rpc_request *req,
                            const struct wire_osd_io *io);

static inline int osd_admit_object(struct osd_pg *pg, const struct rpc_request *req,
                                   const struct wire_osd_io *io)
{
    return pg->osd->resumed != NULL ? osd_admit_parked_object(pg, req, io) : 0;
}

/* The object has a held version in this layer or one below, so its contents are undecided (E19). */
bool osd_held_blocks(const struct osd *o, const struct store_id *top);

static inline bool osd_admit_is_held(const struct osd_pg *pg, const struct wire_osd_io *io)
{
    return pg->code.k != 0 && osd_held_blocks(pg->osd, &(struct store_id){io->head, io->object});
}

/* -ENODATA: the read needs a damaged layer (layers/damage.c). */
int osd_damage_check_read(struct osd *o, const struct wire_osd_io *io);

/* The blocks that a read asks for are neither undecided nor damaged. */
static inline int osd_admit_contents(struct osd *o, const struct osd_pg *pg,
                                     const struct wire_osd_io *io)
{
    if (!o->checks_contents)
        return 0;
    if (pg->view.is_damaged)
        return osd_damage_check_read(o, io);
    return osd_admit_is_held(pg, io) ? -EAGAIN : 0;
}

#endif /* OSD_ADMIT_H */
