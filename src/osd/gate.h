/*
 * Restricts the requests that a client host, which maps images but runs no node, may send to an
 * OSD: only I/O on the images in its scope, under its own client IDs.
 *
 * A request names an image, never a layer, so a clone reads through parents outside the scope. Any
 * other image gets the same answer as one that was deleted.
 *
 * A *pass* remembers, for one revision of the map, that a host may read an image (client 0) or
 * write it under a client ID. So plain reads and writes cost a few comparisons.
 */

#ifndef OSD_GATE_H
#define OSD_GATE_H

#include "meta/map/map.h"
#include "net/rpc.h"
#include "net/wire_osd.h"

enum {
    OSD_GATE_PASSES = 1024,
    /* Not RESERVE, which takes space that is kept back, nor TAIL, which only a shrink needs. */
    OSD_GATE_FLAGS = WIRE_OSD_TRIM | WIRE_OSD_LEADS | WIRE_OSD_NEAR | WIRE_OSD_CHANGES |
                     WIRE_OSD_DIGEST | WIRE_OSD_STORED_CRCS | WIRE_OSD_COARSE | WIRE_OSD_ALL_PGS |
                     WIRE_OSD_FRESH,
};

struct osd_pass {
    uint64_t revision, image, client;
    uint32_t host;
    uint16_t kind; /* of request */
};

struct osd_gate {
    struct osd_pass passes[OSD_GATE_PASSES];
};

/* 0, or the status to answer with. The request is a client host's. */
int osd_gate_judge(struct osd_gate *g, const struct map *m, struct rpc_request *req);

/* Has anybody decided about this kind of request? If not, it is refused. */
bool osd_gate_is_classified(uint16_t kind);

static inline struct osd_pass *osd_gate_slot(struct osd_gate *g, uint64_t image, uint64_t client)
{
    return &g->passes[(image + client) % OSD_GATE_PASSES];
}

/* True: osd_gate_judge() would return 0. Reads of snapshots have no pass. */
static inline bool osd_gate_has_pass(struct osd_gate *g, const struct map *m,
                                     struct rpc_request *req)
{
    struct wire_osd_io io;

    if (req->body.len < WIRE_OSD_IO_SIZE)
        return false;
    wire_osd_io_get(req->body.base, &io);
    const struct osd_pass *p = osd_gate_slot(g, io.image, io.client);
    return p->revision == m->revision && p->image == io.image && p->client == io.client &&
           p->host == req->from_host && p->kind == req->kind &&
           (io.flags & ~(uint32_t)OSD_GATE_FLAGS) == 0 && (io.seq == 0 || io.client != 0);
}

#endif /* OSD_GATE_H */
