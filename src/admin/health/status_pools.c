/*
 * Health checks for individual pools: too few eligible disks, a lead without disks, quotas,
 * stuck drains, placement groups that may lack acknowledged writes, and lost parts of an
 * index.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/api/storage/drain.h"
#include "admin/health/status.h"
#include "base/plural.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/doubt.h"
#include "meta/index_loss.h"

enum { QUOTA_WARN_PERCENT = 85 };

bool status_osd_may_hold(const struct map *m, const struct map_osd *o)
{
    const struct map_node *n = map_node(m, o->node);

    return n != NULL && o->incarnation != 0 && !o->failed && !o->given_up &&
           map_osd_share(o, n) > 0;
}

struct map_spread status_pool_spread(const struct map *m, const struct map_pool *p)
{
    bool *is_usable = mem_zalloc(m->osds_count + 1);

    for (uint32_t i = 0; i < m->osds_count; i++)
        is_usable[i] = map_pool_takes(p, &m->osds[i]) && status_osd_may_hold(m, &m->osds[i]);
    const struct map_spread spread = map_measure_spread(m, p, is_usable);
    free(is_usable);
    return spread;
}

const char *status_domain_noun(const struct map_pool *p)
{
    if (p->domain == MAP_DOMAIN_OSD)
        return "disk";
    return p->domain == MAP_DOMAIN_HOST && map_pool_per_domain(p) == 1 ? "host" : "failure domain";
}

static void check_class(const struct map *m, const struct map_pool *p, struct status_report *r)
{
    const struct map_spread spread = status_pool_spread(m, p);
    char places[32] = "";

    if (!map_pool_is_picky(p) || spread.places >= p->replicas)
        return;
    struct status_check *c = status_find(r, "POOL_UNPLACED");
    if (c != NULL) {
        c->count++;
        return;
    }
    if (map_pool_per_domain(p) > 1)
        snprintf(places, sizeof(places), ", enough for %u", spread.places);
    c = status_add(r, "POOL_UNPLACED", STATUS_WARN);
    status_say(
        c->message, "pool %.40s keeps %u %s on disks%s%s%s%.60s, but only %u %s%s such a disk%s",
        p->name, p->replicas,
        p->data_shards != 0 ? "shards" : plural(p->replicas, "replica", "replicas"),
        p->class[0] != '\0' ? " of class " : "", p->class, p->tags[0] != '\0' ? " tagged " : "",
        p->tags, spread.domains, p->domain == MAP_DOMAIN_OSD ? "OSD" : status_domain_noun(p),
        plural(spread.domains, " has", "s have"), places);
    snprintf(c->action, sizeof(c->action),
             "add such disks, reclassify others (skerry osd set), or let the pool use any disk: "
             "skerry pool set %.80s --class none --tag none",
             p->name);
}

static void check_lead(const struct map *m, const struct map_pool *p, struct status_report *r)
{
    if (p->lead[0] == '\0')
        return;
    for (const struct map_osd *o = m->osds; o < m->osds + m->osds_count; o++) {
        if (map_pool_takes(p, o) && status_osd_may_hold(m, o) &&
            map_osd_is_lead(p, o, map_node(m, o->node)))
            return;
    }
    struct status_check *c = status_find(r, "POOL_NO_LEAD");
    if (c != NULL) {
        c->count++;
        return;
    }
    c = status_add(r, "POOL_NO_LEAD", STATUS_WARN);
    status_say(
        c->message,
        "the lead of pool %.64s, %.64s, matches no usable disk, so its primaries are elsewhere",
        p->name, p->lead);
    status_say(c->action,
               "add or bring back such a disk, name another lead, or remove it: skerry pool set "
               "%.128s --lead none",
               p->name);
}

static void check_quota(const struct map *m, const struct map_pool *p, const struct room_table *t,
                        struct status_report *r)
{
    struct room_of_pool room;
    char used[32], quota[32];

    if (p->quota == 0 || !room_of_pool(t, m, p->id, &room) ||
        room.stored < p->quota / 100 * QUOTA_WARN_PERCENT)
        return;
    struct status_check *c = status_find(r, "POOL_QUOTA");
    if (c != NULL) {
        c->count++;
        return;
    }
    size_to_str(room.stored, used, sizeof(used));
    size_to_str(p->quota, quota, sizeof(quota));
    c = status_add(r, "POOL_QUOTA", STATUS_WARN);
    snprintf(c->message, sizeof(c->message), "pool %.100s holds %s of its quota of %s%s", p->name,
             used, quota,
             room.stored >= p->quota ? "; new data is refused there, block overwrites still work"
                                     : "");
    snprintf(c->action, sizeof(c->action),
             "delete something in it%s, or raise its quota: skerry pool set %.100s --quota SIZE",
             map_trash_oldest(m, p->id) != NULL ? " (skerry trash purge frees space at once)" : "",
             p->name);
}

static void check_drains(const struct status_input *in, struct status_report *r)
{
    const struct map *m = in->map;
    bool *leaving = mem_zalloc((m->osds_count + 1) * sizeof(*leaving));
    const struct map_osd *first = NULL;
    struct drain_block block;
    uint32_t count = 0;

    for (uint32_t i = 0; i < m->osds_count; i++) {
        leaving[i] = drain_is_wanted(m, &m->osds[i]);
        first = leaving[i] && first == NULL ? &m->osds[i] : first;
        count += leaving[i];
    }
    if (first != NULL && drain_is_blocked(m, in->room, leaving, &block)) {
        struct status_check *c = status_add(r, "DRAIN_STUCK", STATUS_WARN);
        c->count = count;
        snprintf(c->message, sizeof(c->message), "osd.%u%s cannot be emptied: %.200s", first->id,
                 count > 1 ? " and others" : "", block.why);
        if (first->held_back == MAP_OSD_OUT)
            snprintf(c->action, sizeof(c->action), "%.200s; or keep it: skerry osd in osd.%u",
                     block.action, first->id);
        else
            snprintf(c->action, sizeof(c->action), "%.200s", block.action);
    }
    free(leaving);
}

static void check_doubts(const struct map *m, struct status_report *r)
{
    uint32_t cursor = 0;
    const struct map_pg *pg = doubt_next(m, &cursor);
    const struct map_pool *pool = pg != NULL ? map_pool(m, (uint32_t)(pg->id >> 32)) : NULL;
    char osds[STATUS_LIST_MAX] = "", name[24];
    bool has_other_pools = false;

    if (pool == NULL)
        return;
    struct status_check *c = status_add(r, "PG_IN_DOUBT", STATUS_ERROR);
    bool *is_named = mem_zalloc(m->osds_count + 1);
    for (c->count = 0; pg != NULL; pg = doubt_next(m, &cursor), c->count++) {
        has_other_pools = has_other_pools || pg->id >> 32 != pool->id;
        for (uint32_t i = 0; i < pg->set_count; i++) {
            const struct map_osd *o = map_osd(m, pg->set[i]);
            if (o == NULL || o->up || is_named[o - m->osds])
                continue;
            is_named[o - m->osds] = true;
            snprintf(name, sizeof(name), "osd.%u", o->id);
            status_list(osds, name);
        }
    }
    free(is_named);
    snprintf(c->message, sizeof(c->message),
             "%u %s of pool %.40s%s may lack acknowledged writes, and must wait for %.110s",
             COUNTED(c->count, "placement group"), pool->name, has_other_pools ? " and others" : "",
             osds);
    snprintf(
        c->action, sizeof(c->action),
        "bring those disks back; to continue without those writes, run skerry pool accept-loss %s",
        pool->name);
}

static void check_lost_indexes(const struct map *m, struct status_report *r)
{
    uint32_t cursor = 0;
    const struct map_pg *pg = index_loss_next(m, &cursor);
    const struct map_pool *pool = pg != NULL ? map_pool(m, (uint32_t)(pg->id >> 32)) : NULL;
    bool has_other_pools = false;

    if (pool == NULL)
        return;
    struct status_check *c = status_add(r, "INDEX_LOST", STATUS_WARN);
    for (c->count = 0; pg != NULL; pg = index_loss_next(m, &cursor), c->count++)
        has_other_pools = has_other_pools || pg->id >> 32 != pool->id;
    snprintf(c->message, sizeof(c->message),
             "%u %s of pool %.40s%s %s objects that no in-sync disk can find",
             COUNTED(c->count, "placement group"), pool->name, has_other_pools ? " and others" : "",
             plural(c->count, "has", "have"));
    snprintf(
        c->action, sizeof(c->action),
        "start any disks that are down; to give up those objects, run skerry pool accept-loss %s",
        pool->name);
}

void status_check_pools(const struct status_input *in, struct status_report *r)
{
    check_doubts(in->map, r);
    check_lost_indexes(in->map, r);
    check_drains(in, r);
    for (uint32_t i = 0; i < in->map->pools_count; i++) {
        check_class(in->map, &in->map->pools[i], r);
        check_lead(in->map, &in->map->pools[i], r);
        if (in->room != NULL)
            check_quota(in->map, &in->map->pools[i], in->room, r);
    }
}
