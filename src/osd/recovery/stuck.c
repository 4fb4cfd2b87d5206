#include "osd/recovery/stuck.h"

#include "osd/internal.h"
#include "osd/object_id.h"
#include "osd/pg.h"
#include "osd/recovery/missed.h"
#include "osd/scrub/repair.h"

/*
 * Decides when recovery gives up on blocks that no OSD can read (osd/scrub/salvage.c,
 * osd/ec/rebuild.c). One such block must not keep the recovering OSD out of the PG, or the whole PG
 * would stay without that replica or shard. But a block that is given up is lost permanently, once
 * the PG's former members drop their data.
 *
 * So one object has to keep failing for a minute. From then on, any object of the PG may give
 * blocks up. Any failure ends a recovery, so if several objects each needed their own minute, none
 * of them might ever reach its end.
 */

enum {
    STUCK_S = 60,
    FORGOTTEN_S = 600,
    RETURN_S = 3600,
};

static bool has_lasted(const struct osd_pg *pg)
{
    const struct osd_stuck *s = &pg->stuck;

    return s->last_ns >= s->since_ns + STUCK_S * NS_PER_S &&
           loop_now(pg->osd->loop) < s->last_ns + FORGOTTEN_S * NS_PER_S;
}

void osd_stuck_note(struct osd_pg *pg, const struct store_id *id, int result)
{
    struct osd_stuck *s = &pg->stuck;
    const uint64_t now = loop_now(pg->osd->loop);
    const bool has_failed = osd_is_unreadable(result);

    if (has_lasted(pg))
        s->last_ns = has_failed ? now : s->last_ns;
    else if (has_failed && (s->last_ns == 0 || now > s->last_ns + STUCK_S * NS_PER_S))
        *s = (struct osd_stuck){.id = *id, .since_ns = now, .last_ns = now};
    else if (has_failed && osd_same_id(&s->id, id))
        s->last_ns = now;
    else if (result == 0 && osd_same_id(&s->id, id))
        s->last_ns = 0;
}

/* A move that only evens out is not worth what the old disk may still give back one day. */
static bool needs_joiner(const struct osd_pg *pg)
{
    const struct map *map = pg->osd->map;
    uint32_t staying = 0;

    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        const struct map_osd *osd = map_osd(map, pg->view.set[i]);
        const struct map_node *node = osd != NULL ? map_node(map, osd->node) : NULL;
        staying += node != NULL && osd->up && map_osd_share(osd, node) != 0;
    }
    return staying < pg->replicas;
}

bool osd_stuck_is_due(const struct osd_pg *pg)
{
    return has_lasted(pg) && needs_joiner(pg);
}

void osd_stuck_see_map(struct osd *o)
{
    for (const struct map_osd *osd = o->map->osds; osd < o->map->osds + o->map->osds_count; osd++) {
        struct osd_peer *peer = osd_peer(o, osd->id);
        if (!osd->up && peer->down_incarnation != osd->incarnation)
            peer->down_ns = loop_now(o->loop);
        peer->down_incarnation = osd->up ? 0 : osd->incarnation;
    }
}

/* Nobody keeps a list of who still has something of the PG, so any OSD may that was ever up. Each has its own hour: the PG may
 * have been stuck for longer than that when one is restarted. */
bool osd_stuck_awaits_return(const struct osd_pg *pg)
{
    const struct map *map = pg->osd->map;
    const uint64_t now = loop_now(pg->osd->loop);

    for (const struct map_osd *osd = map->osds; osd < map->osds + map->osds_count; osd++) {
        if (osd->up || osd->incarnation == 0)
            continue;
        if (now < pg->stuck.since_ns + RETURN_S * NS_PER_S ||
            now < osd_peer(pg->osd, osd->id)->down_ns + RETURN_S * NS_PER_S)
            return true;
    }
    return osd_missed_awaits_return(pg);
}

void osd_stuck_give_up(struct osd_pg *pg, const struct store_id *id)
{
    pg->stuck.last_ns = loop_now(pg->osd->loop);
    osd_repair_tell_loss(pg->osd, id);
}
