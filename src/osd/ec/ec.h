/* Inside the OSD: what replicas and erasure-coded shards do in different ways. shards.h has the rest. */

#ifndef OSD_EC_EC_H
#define OSD_EC_EC_H

#include "osd/ec/code.h"
#include "osd/internal.h"
#include "osd/pg.h"

void osd_spread(struct osd *o, struct store_object *shard);
/* As store_lookup(), with the blocks that the whole object has. */
static inline bool osd_look(struct osd *o, const struct store_id *id, struct store_object *out)
{
    if (!store_lookup(o->store, id, out))
        return false;
    if (out->shard != 0)
        osd_spread(o, out);
    return true;
}

/* As store_digest(), equal on all members. An unknown object is busy. */
uint64_t osd_digest(const struct osd_pg *pg, const struct store_id *id, uint64_t *version);

/* From all shards. Another result: -EAGAIN. */
bool osd_stripe_read(struct osd_pg *pg, struct store_read *r);
/* The same for only these rows, which lie within the range. Its other blocks are left as they are. */
bool osd_stripe_read_rows(struct osd_pg *pg, struct store_read *r, struct code_rows rows);
/* As store_read_start(), of the whole object. False: too much is under way. */
static inline bool osd_read_blocks(struct osd_pg *pg, struct store_read *r)
{
    if (pg->code.k != 0)
        return osd_stripe_read(pg, r);
    store_read_start(pg->osd->store, r);
    return true;
}

/* What a whole copy would write, a shard prepares. */
static inline void osd_write_as_shard(struct store_write *w, uint32_t shard)
{
    w->deleted = w->kind == STORE_DELETE;
    w->zero = w->kind == STORE_ZERO;
    w->covers = w->kind == STORE_WRITE;
    w->shard = (uint8_t)shard;
    w->kind = STORE_PREPARE;
}

void osd_parity_step(struct osd *o);

#endif /* OSD_EC_EC_H */
