/* Placement groups in the status report: their states, and the checks and advice that follow from them. */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/health/status.h"
#include "base/plural.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/leader/duties.h"
#include "meta/map/map_coverage.h"
#include "meta/missed.h"

static uint32_t count_hosts_up(const struct map *m)
{
    uint32_t *locations = map_locations(m, MAP_DOMAIN_HOST), hosts = 0;
    bool *is_counted = mem_zalloc(m->nodes_count + 1);

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_node *n = map_node(m, m->osds[i].node);
        if (n == NULL || !status_osd_is_up(&m->osds[i]))
            continue;
        hosts += !is_counted[locations[n - m->nodes]];
        is_counted[locations[n - m->nodes]] = true;
    }
    free(is_counted);
    free(locations);
    return hosts;
}

void status_say_no_pool(const struct map *m, struct status_no_pool *out)
{
    const uint32_t wanted = m->default_replicas, hosts = count_hosts_up(m);
    char now[24] = "none has";

    if (hosts > 0)
        snprintf(now, sizeof(now), "%u %s", hosts, hosts == 1 ? "has" : "have");
    snprintf(out->why, sizeof(out->why),
             "pool \"default\" is created once %u %s a disk that is up; now %s one", wanted,
             wanted == 1 ? "host has" : "hosts have", now);
    out->action = hosts >= wanted
                      ? "wait a moment; if it was deleted, run skerry pool create default"
                      : "run skerry disk add PATH [--size SIZE] on hosts that have no disk yet; "
                        "with fewer hosts, skerry pool create default --replicas N";
}

struct status_members {
    uint32_t count, osds[META_MEMBERS_MAX];
};

static struct status_members status_members_up(const struct map *m, const struct map_pg *pg)
{
    struct status_members up = {0};

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *o = map_osd(m, pg->set[i]);
        if (status_osd_is_up(o))
            up.osds[up.count++] = o->id;
    }
    return up;
}

/*
 * One that was split just now begins anew, under the same primary, within milliseconds. Nobody who
 * looks while a pool doubles should be alarmed. If it took longer, another OSD would lead, in a new
 * epoch.
 */
static bool status_pg_serves(const struct map *m, const struct map_pg *pg)
{
    const bool is_just_split = pg->split != 0 && pg->split == pg->epoch;

    return (pg->active || is_just_split) && status_osd_is_up(map_osd(m, pg->primary));
}

enum status_pg status_of_pg(const struct map *m, const struct map_pool *pool,
                            const struct map_pg *pg)
{
    const struct map_coverage c = map_coverage(m, pool, pg);

    if (c.places < pool->min_size) {
        const struct status_members up = status_members_up(m, pg);
        if (!map_are_enough(m, pool, pg, up.osds, up.count))
            return STATUS_PG_BLOCKED;
    }
    if (!status_pg_serves(m, pg))
        return STATUS_PG_ACTIVATING;
    if (c.vacant > 0 || c.down > 0 || (c.missing > 0 && c.awaited > 0))
        return STATUS_PG_DEGRADED;
    return c.missing > 0 ? STATUS_PG_MISPLACED : STATUS_PG_WHOLE;
}

/* Adds an erasure-coded PG with `up` shards up to the report's smallest margins above k, which reads
 * need, and above min_size, which writes need (E12: min_size is between k and k+m). */
static void status_count_shards(const struct map_pool *pool, uint32_t up, struct status_report *r)
{
    const int above_k = (int)up - (int)pool->data_shards, above_min = (int)up - (int)pool->min_size;

    if (!r->knows_shards || above_k < r->shards_above_k) {
        r->shards_above_k = above_k;
        str_copy(r->shards_pool, sizeof(r->shards_pool), pool->name);
    }
    if (!r->knows_shards || above_min < r->shards_above_min_size)
        r->shards_above_min_size = above_min;
    r->knows_shards = true;
    r->pgs_bare += above_k == 0;
}

void status_count_pgs(const struct map *m, struct status_report *r)
{
    uint32_t counts[STATUS_PG_LAST + 1] = {0};

    for (uint32_t i = 0; i < m->pgs_count; i++) {
        const struct map_pg *pg = &m->pgs[i];
        const struct map_pool *pool = map_pool(m, (uint32_t)(pg->id >> 32));
        if (pool == NULL)
            continue;
        enum status_pg state = status_of_pg(m, pool, pg);
        if (state == STATUS_PG_BLOCKED && r->blocked_pool == 0)
            r->blocked_pool = pool->id;
        else if (state == STATUS_PG_BLOCKED && r->blocked_pool != pool->id)
            r->blocks_other_pools = true;
        counts[state]++;
        r->pgs++;
        r->pgs_active += pg->active;
        if (pool->data_shards != 0)
            status_count_shards(pool, status_members_up(m, pg).count, r);
    }
    r->pgs_whole = counts[STATUS_PG_WHOLE];
    r->pgs_misplaced = counts[STATUS_PG_MISPLACED];
    r->pgs_degraded = counts[STATUS_PG_DEGRADED];
    r->pgs_activating = counts[STATUS_PG_ACTIVATING];
    r->pgs_blocked = counts[STATUS_PG_BLOCKED] + counts[STATUS_PG_ACTIVATING];
}

void status_no_pool(const struct map *m, struct status_report *r)
{
    struct status_check *c = status_add(r, "NO_POOL", STATUS_WARN);
    struct status_no_pool no_pool;

    status_say_no_pool(m, &no_pool);
    status_say(c->message, "there is no pool yet: %s", no_pool.why);
    status_say(c->action, "%s", no_pool.action);
    status_say(r->writable_why, "there is no pool yet");
}

static bool has_place_for_each_copy(const struct map *m, const struct map_pool *pool)
{
    uint32_t osds[META_MEMBERS_MAX], count = 0;

    for (uint32_t i = 0; i < m->osds_count && count < pool->replicas; i++) {
        const struct map_osd *o = &m->osds[i];
        const struct map_node *n = map_node(m, o->node);
        if (!status_osd_is_up(o) || n == NULL || map_osd_share(o, n) == 0 ||
            !map_pool_takes(pool, o))
            continue;
        osds[count] = o->id;
        count = map_count_places(m, pool, osds, count + 1);
    }
    return count == pool->replicas;
}

/* Returns a pool that has fewer places than replicas or shards, unless a disk is still waited for; or NULL. */
static const struct map_pool *find_pool_without_places(const struct map *m, struct status_report *r)
{
    uint32_t judged = 0;

    for (uint32_t i = 0; i < m->pgs_count; i++) {
        const struct map_pg *g = &m->pgs[i];
        const struct map_pool *pool = map_pool(m, (uint32_t)(g->id >> 32));
        if (pool == NULL || pool->id == judged || g->target_count == 0)
            continue;
        const struct map_coverage c = map_coverage(m, pool, g);
        if (c.missing <= c.arriving)
            continue;
        if (!has_place_for_each_copy(m, pool)) /* else placement is still to come */
            return status_find(r, "OSD_DOWN") == NULL ? pool : NULL;
        judged = pool->id;
    }
    return NULL;
}

static const char *where_disks_lack(const struct map_pool *pool)
{
    if (map_pool_per_domain(pool) > 1)
        return "on more hosts, in failure domains that have few or none";
    return pool->domain >= MAP_DOMAIN_PARTS ? "in more failure domains" : "on more hosts";
}

/* A PG is active below min_size only if no disk had space for another member. */
static bool status_has_read_only_pg(const struct map *m)
{
    for (const struct map_pg *pg = m->pgs; pg < m->pgs + m->pgs_count; pg++) {
        const struct map_pool *pool = map_pool(m, (uint32_t)(pg->id >> 32));
        if (pool != NULL && pg->active && pg->set_count < pool->min_size)
            return true;
    }
    return false;
}

/* Some blocked PG is about to go on with shards that had left it (E18). */
static bool status_has_returners(const struct map *m)
{
    for (const struct map_pg *pg = m->pgs; pg < m->pgs + m->pgs_count; pg++) {
        const struct map_pool *pool = map_pool(m, (uint32_t)(pg->id >> 32));
        const uint32_t members = status_members_up(m, pg).count;
        if (pool != NULL && members > 0 && members < pool->data_shards &&
            members + (uint32_t)__builtin_popcount(missed_returners(m, pg)) >= pool->min_size)
            return true;
    }
    return false;
}

void status_blocked(const struct map *m, struct status_report *r)
{
    struct status_check *c = status_add(r, "PG_BLOCKED", STATUS_ERROR);
    uint32_t stuck = r->pgs_blocked - r->pgs_activating;

    if (stuck == 0) {
        status_say(r->writable_why, "%u of %u %s %s being activated, with no active primary yet",
                   r->pgs_blocked, COUNTED(r->pgs, "placement group"),
                   plural(r->pgs_blocked, "is", "are"));
        status_say(c->action, "%s",
                   status_find(r, "PG_IN_DOUBT") != NULL ? "see PG_IN_DOUBT"
                                                         : "wait a few seconds");
    } else {
        const struct map_pool *first = map_pool(m, r->blocked_pool);
        const struct map_pool *pool = m->pools_count > 1 && !r->blocks_other_pools ? first : NULL;
        const char *others = r->blocks_other_pools ? "; other pools are blocked too" : "";
        status_say(r->writable_why, "%u of %u %s %s too few replicas or shards up%s%.64s%s", stuck,
                   COUNTED(r->pgs, "placement group"), plural(stuck, "has", "have"),
                   pool != NULL ? ", all in pool " : "", pool != NULL ? pool->name : "",
                   r->pgs_activating > 0 ? ", and others are being activated" : "");
        const struct map_pool *unplaced = find_pool_without_places(m, r);
        if (status_has_returners(m))
            status_say(c->action, "bring back the disks that are down, or %s",
                       status_find(r, "PG_IN_DOUBT") != NULL
                           ? "see PG_IN_DOUBT"
                           : "wait a minute: shards that had left take their place");
        else if (unplaced != NULL)
            status_say(c->action,
                       "run skerry disk add %s, or accept writes with fewer replicas: skerry "
                       "pool set %s --min-size N%s",
                       where_disks_lack(unplaced), first->name, others);
        else if (status_has_read_only_pg(m))
            status_say(
                c->action,
                "no disk has space to rebuild them: bring disks back, add one, or delete an "
                "image or volume; to delete files or objects, first lower min_size: skerry pool "
                "set %s --min-size N%s",
                first->name, others);
        else
            status_say(c->action, "%s; skerry osd list shows which are missing", r->disks_remedy);
    }
    status_say(c->message, "%.200s", r->writable_why);
}

void status_append_rebuild(const struct map *m, char *text, size_t size)
{
    const uint64_t ms = map_config(m, SETTING_OSD_OUT_AFTER) / NS_PER_MS;
    const size_t len = strlen(text);
    char time[32];

    ms_to_str(ms, time, sizeof(time));
    if (ms == 0)
        snprintf(text + len, size - len, "; nothing is rebuilt, as osd.out_after is off");
    else
        snprintf(text + len, size - len, "; a rebuild starts after %s, if a host is spare", time);
}

void status_check_parity(struct status_report *r)
{
    if (r->pgs_bare == 0)
        return;
    const bool knows_pool = r->shards_above_k == 0;
    struct status_check *c = status_add(r, "NO_PARITY", STATUS_WARN);
    status_say(c->message,
               "%u erasure-coded placement %s no shard to spare: one more bad disk or block loses "
               "data%s%s",
               r->pgs_bare, plural(r->pgs_bare, "group has", "groups have"),
               knows_pool ? ", as in pool " : "", knows_pool ? r->shards_pool : "");
    status_say(c->action, "%s; stop nothing else meanwhile", r->disks_remedy);
}

void status_check_missed(const struct map *m, struct status_report *r)
{
    const struct missed_summary s = missed_summarize(m, 0);

    if (s.pool == NULL)
        return;
    struct status_check *c = status_add(r, "OBJECTS_MISSING", STATUS_ERROR);
    c->count = s.pgs;
    status_say(c->message, "%llu %s of pool %.40s %s too few shards, in %s%s",
               (unsigned long long)s.objects, plural(s.objects, "object", "objects"), s.pool->name,
               plural(s.objects, "has", "have"), s.names,
               s.has_other_pools ? "; other pools have some too" : "");
    if (s.awaited != 0)
        status_say(c->action,
                   "bring osd.%u back; if it is dead, skerry pool accept-loss %s gives up only "
                   "these objects",
                   s.awaited, s.pool->name);
    else if (s.is_lost)
        status_say(c->action,
                   "their disk was removed: run skerry pool accept-loss %s, and restore them from "
                   "a backup",
                   s.pool->name);
    else if (map_config(m, SETTING_PAUSE_RECOVERY) != 0)
        status_say(c->action, "recovery is paused: run skerry jobs resume recovery");
    else
        status_say(c->action, "wait, and stop no node: they are being repaired");
}

/* PGs in this state that accept writes in fewer domains than min_size, as map_are_enough() lets them. */
static void status_say_narrow(const struct map *m, enum status_pg state, struct status_check *c)
{
    const size_t len = strlen(c->message);
    uint32_t count = 0;

    for (const struct map_pg *g = m->pgs; g < m->pgs + m->pgs_count; g++) {
        const struct map_pool *pool = map_pool(m, (uint32_t)(g->id >> 32));
        count += pool != NULL && map_coverage(m, pool, g).places < pool->min_size &&
                 status_of_pg(m, pool, g) == state;
    }
    if (count > 0)
        snprintf(c->message + len, sizeof(c->message) - len,
                 "; %u %s writes in fewer failure domains than min_size", count,
                 plural(count, "accepts", "accept"));
}

static void status_advise_recovery(const struct map *m, struct status_report *r,
                                   struct status_check *c, const char *otherwise)
{
    const struct map_pool *unplaced = find_pool_without_places(m, r);

    if (status_find(r, "OSD_DOWN") != NULL) {
        status_say(c->action, "%s", r->disks_remedy);
        status_append_rebuild(m, c->action, sizeof(c->action));
    } else if (map_config(m, SETTING_PAUSE_RECOVERY) != 0) {
        status_say(c->action, "recovery is paused: run skerry jobs resume recovery");
    } else if (unplaced != NULL) {
        status_say(c->action,
                   "run skerry disk add %s: there are too few for all replicas or shards",
                   where_disks_lack(unplaced));
    } else {
        status_say(c->action, "%s", otherwise);
    }
}

static const char *say_misplacement(const struct map *m)
{
    for (const struct map_pool *p = m->pools; p < m->pools + m->pools_count; p++) {
        if (map_pool_per_domain(p) > 1)
            return "too many replicas or shards on one host or in one failure domain";
    }
    return "two replicas or shards in one failure domain";
}

void status_check_redundancy(const struct map *m, struct status_report *r)
{
    if (r->pgs_degraded > 0) {
        struct status_check *c = status_add(r, "PG_DEGRADED", STATUS_WARN);
        status_say(c->message, "%u of %u %s %s missing a replica or shard", r->pgs_degraded,
                   COUNTED(r->pgs, "placement group"), plural(r->pgs_degraded, "is", "are"));
        status_say_narrow(m, STATUS_PG_DEGRADED, c);
        status_advise_recovery(
            m, r, c, "wait for recovery; a broken link that prevents it is reported shortly");
    }
    if (r->pgs_misplaced > 0) {
        struct status_check *c = status_add(r, "PG_MISPLACED", STATUS_WARN);
        status_say(c->message, "%u of %u %s %s %s", r->pgs_misplaced,
                   COUNTED(r->pgs, "placement group"), plural(r->pgs_misplaced, "has", "have"),
                   say_misplacement(m));
        status_say_narrow(m, STATUS_PG_MISPLACED, c);
        status_advise_recovery(m, r, c,
                               "wait: data is being moved; until then, one failure can take both");
    }
}
