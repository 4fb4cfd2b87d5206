#include "osd/scrub/scrub.h"

#include <errno.h>

#include "base/crc32c.h"
#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "osd/blocks.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/stuck.h"
#include "osd/scrub/repair.h"
#include "osd/wire.h"
#include "store/lost.h"

/*
 * Collects a replicated object block by block, for a recovery or repair (osd/recovery/copy.c), when
 * no disk can read all of it. Each block comes from our own store, or from any OSD that has it. So
 * bad blocks in different places of the replicas do not add up.
 *
 * A block is accepted only from our version of the object. An equal checksum is not enough: all
 * blocks that end with their own CRC have the same checksum.
 *
 * When recovery may give blocks up (osd/recovery/stuck.c), the recovering OSD gets an unreadable
 * stand-in for each block that nobody has (store/lost.h). But once the in-sync set is complete, all
 * other OSDs drop their data of the PG. So every OSD is asked first, and a block is not given up
 * while one has it in another version with the same checksum: that may be the last good copy.
 *
 * Reads do not try a former member that has been down for an hour, or if no disk is available to
 * replace it.
 */

bool osd_can_salvage(const struct osd_pg *pg)
{
    return pg->code.k == 0 && RULE(salvage);
}

/* ---- Asking for one block ---- */

static uint8_t *salvage_place(const struct osd_copy *c)
{
    return c->data + (size_t)c->salvage.block * STORE_BLOCK;
}

static void salvage_read(struct osd_copy *c)
{
    c->salvage.source = 0;
    c->waits = 1;
    c->sr.offset = c->salvage.block * STORE_BLOCK;
    c->sr.len = STORE_BLOCK;
    c->sr.buf = salvage_place(c);
    c->sr.crcs = NULL;
    store_read_start(c->osd->store, &c->sr);
}

/* Who has left S keeps its copy while one is missing. */
static bool salvage_asks(const struct osd_copy *c, uint32_t osd)
{
    const struct osd_pg *pg = c->pg;

    return c->gives_up || osd_pg_in_set(pg, osd) ||
           (pg->coverage.missing > 0 && map_pg_stale(&pg->view, osd) != NULL);
}

static bool salvage_fetch_next(struct osd_copy *c)
{
    struct osd_salvage *s = &c->salvage;
    const struct map *map = c->osd->map;

    for (const struct map_osd *osd = map->osds; osd < map->osds + map->osds_count; osd++) {
        if (osd->id > s->source && osd->id != c->osd->config.id && osd->up &&
            salvage_asks(c, osd->id)) {
            s->source = osd->id;
            osd_copy_fetch_block(c, osd->id, s->block);
            return true;
        }
    }
    return false;
}

/* Of the answer to either. */
static bool salvage_has_block(struct osd_copy *c)
{
    struct osd_salvage *s = &c->salvage;
    struct wire_state_name name;

    if (c->result != 0 && !osd_is_unreadable(c->result))
        s->silence = c->result;
    if (c->result != 0 || s->source == 0)
        return c->result == 0;
    const bool is_our_version =
        wire_state_peek(c->fetch.reply_body, &name) && name.version == c->st.version;
    if (!is_our_version && !c->pg->mine) /* only the primary keeps writes away */
        s->silence = -EAGAIN;
    if (c->fetch.reply_data_len != STORE_BLOCK)
        return false;
    if (crc32c_block(c->st.id.image, c->st.id.object, s->block, salvage_place(c), STORE_BLOCK) !=
        c->st.crcs[s->block]) {
        s->silence = is_our_version ? -EAGAIN : s->silence; /* damage on the way */
        return false;
    }
    s->is_spared = s->is_spared || !is_our_version;
    MARK_IF(is_our_version, block_is_salvaged);
    return is_our_version || !RULE(version_of_block);
}

/* ---- One after the other ---- */

/* Asks for the first one that is there, from `block` on. */
static int salvage_go_on(struct osd_copy *c, uint32_t block)
{
    block = osd_next_block(c->st.present, block);
    if (block == STORE_BLOCKS_MAX)
        return 0;
    if (!store_block_crc(c->osd->store, &c->st.id, block, &c->st.crcs[block]))
        return -EAGAIN;
    c->salvage = (struct osd_salvage){.block = block};
    salvage_read(c);
    return -EINPROGRESS;
}

static int salvage_stand_in(struct osd_copy *c)
{
    const uint32_t block = c->salvage.block;

    store_lost_make(salvage_place(c), &c->st.id, block, c->st.crcs[block]);
    return salvage_go_on(c, block + 1);
}

static int salvage_give_up(struct osd_copy *c)
{
    const uint32_t block = c->salvage.block;

    MARK(block_is_lost);
    log_error(c->osd->name,
              "no disk gives a block back: it is lost object=%llu image=%llu block=%u",
              (unsigned long long)c->st.id.object, (unsigned long long)c->st.id.image, block);
    osd_stuck_give_up(c->pg, &c->st.id);
    return salvage_stand_in(c);
}

int osd_salvage_step(struct osd_copy *c)
{
    struct osd_salvage *s = &c->salvage;
    struct store_status st;

    store_status(c->osd->store, &st);
    if (st.failed || c->sr.version != c->st.version) /* neither is the block's fault */
        return -EAGAIN;
    const int silence = s->silence;
    if (salvage_has_block(c))
        return salvage_go_on(c, s->block + 1);
    if (c->serving) /* the asker will look for it elsewhere (restore.c) */
        return s->silence != 0 ? s->silence : salvage_stand_in(c);
    if (!c->gives_up && !osd_pg_in_set(c->pg, s->source) && s->source != 0)
        s->silence = silence; /* how long to wait for who has left is for repair.c to say */
    if (salvage_fetch_next(c))
        return -EINPROGRESS;
    if (s->silence != 0)
        return s->silence;
    if (!c->gives_up || osd_stuck_awaits_return(c->pg) || (s->is_spared && RULE(last_copy_spared)))
        return -EBADMSG;
    if (++s->round == OSD_STUCK_TRIES)
        return salvage_give_up(c);
    salvage_read(c);
    return -EINPROGRESS;
}

int osd_salvage_start(struct osd_copy *c)
{
    return salvage_go_on(c, 0);
}
