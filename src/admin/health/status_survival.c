/*
 * Whether the cluster survives another failure, and whether one failure domain holds its quorum.
 *
 * A failure is the loss of one failure domain of a pool, or of one node if the pool's domain is the
 * disk. A PG is judged by the domains of its own pool, and the voters by those of every pool.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/health/status.h"
#include "base/plural.h"
#include "base/pool.h"

enum { DOMAINS_FOR_QUORUM = 3 };

/* The nodes that fail together. of[kind][i] is the number of the failure domain of map.nodes[i]:
 * the index of the first node in that domain. */
struct domains {
    const struct map *map;
    uint32_t *of[MAP_DOMAIN_LAST + 1]; /* NULL: no pool has this kind. MAP_DOMAIN_OSD: each node */
};

struct domain {
    uint32_t kind, number;
};

struct domain_name {
    char text[STATUS_TEXT_MAX / 3];
};

static void domains_init(struct domains *d, const struct map *m)
{
    *d = (struct domains){.map = m};
    d->of[MAP_DOMAIN_OSD] = mem_zalloc((m->nodes_count + 1) * sizeof(uint32_t));
    for (uint32_t i = 0; i < m->nodes_count; i++)
        d->of[MAP_DOMAIN_OSD][i] = i;
    for (const struct map_pool *p = m->pools; p < m->pools + m->pools_count; p++) {
        if (d->of[p->domain] == NULL)
            d->of[p->domain] = map_locations(m, p->domain);
    }
}

static void domains_deinit(struct domains *d)
{
    for (size_t kind = 0; kind < COUNT_OF(d->of); kind++)
        free(d->of[kind]);
}

/* UINT32_MAX: the node has left the map. */
static uint32_t domain_of(const struct domains *d, uint32_t kind, uint32_t node)
{
    const struct map_node *n = map_node(d->map, node);

    return n != NULL ? d->of[kind][n - d->map->nodes] : UINT32_MAX;
}

/* `node n1`, or `failure domain "hall-1"` if it has several nodes. */
static struct domain_name domain_name(const struct domains *d, struct domain domain)
{
    struct domain_name name = {"a removed node"};
    uint32_t nodes = 0;

    for (uint32_t i = 0; i < d->map->nodes_count; i++)
        nodes += d->of[domain.kind][i] == domain.number;
    if (nodes == 0)
        return name;
    const struct map_node *first = &d->map->nodes[domain.number];
    char path[META_NAME_MAX];
    memcpy(path, first->location, sizeof(path));
    for (char *slash = strrchr(path, '/'); slash != NULL; slash = strrchr(path, '/')) {
        *slash = '\0';
        if (!map_domain_is_same(path, first->location, domain.kind)) {
            *slash = '/';
            break;
        }
    }
    if (nodes == 1)
        snprintf(name.text, sizeof(name.text), "node %.64s", first->name);
    else
        snprintf(name.text, sizeof(name.text), "failure domain \"%.64s\"", path);
    return name;
}

static bool has_domain_of_several_nodes(const struct domains *d)
{
    for (size_t kind = 0; kind < COUNT_OF(d->of); kind++) {
        for (uint32_t i = 0; d->of[kind] != NULL && i < d->map->nodes_count; i++) {
            if (d->of[kind][i] != i)
                return true;
        }
    }
    return false;
}

/* ---- Pools with several members in a domain ---- */

/* Prefers the changes that cost no redundancy, if the cluster has the disks for them. */
static void advise_on_domain_loss(const struct map *m, const struct map_pool *pool,
                                  uint32_t min_size, struct map_spread spread, char *dst,
                                  size_t dst_size)
{
    const uint32_t left = pool->replicas - spread.largest, replicas = min_size + spread.largest;
    struct map_pool narrower = *pool;

    narrower.per_domain = (uint8_t)(pool->replicas - min_size);
    if (narrower.per_domain > 0 && status_pool_spread(m, &narrower).places >= pool->replicas)
        snprintf(dst, dst_size, "run skerry pool set %.40s --per-domain %u", pool->name,
                 narrower.per_domain);
    else if (pool->data_shards == 0 && replicas <= spread.places && replicas <= META_REPLICAS_MAX)
        snprintf(dst, dst_size, "run skerry pool set %.40s --replicas %u", pool->name, replicas);
    else
        snprintf(dst, dst_size,
                 "accept writes with %s redundancy: skerry pool set %.40s --min-size %u",
                 left == map_pool_parts(pool) ? "no" : "less", pool->name, left);
}

bool status_say_domain_loss(const struct map *m, const struct map_pool *pool,
                            char dst[STATUS_TEXT_MAX])
{
    const uint32_t min_size = pool->min_size_wanted != 0 ? pool->min_size_wanted : pool->min_size;
    char advice[STATUS_TEXT_MAX / 2];

    if (map_pool_per_domain(pool) == 1)
        return false;
    const struct map_spread spread = status_pool_spread(m, pool);
    if (spread.largest < 2 || pool->replicas >= min_size + spread.largest)
        return false;
    advise_on_domain_loss(m, pool, min_size, spread, advice, sizeof(advice));
    status_say(dst,
               "a lost failure domain stops writes to pool %.40s: it can leave %u of %u %s, and "
               "min_size is %u. To avoid that, %s",
               pool->name, pool->replicas - spread.largest, pool->replicas,
               pool->data_shards != 0 ? "shards" : "replicas", min_size, advice);
    return true;
}

/* ---- PGs ---- */

/* False: the loss of one domain would block the PG. `why` names that domain, or the pool's rule if that is the cause. */
static bool pg_survives(const struct domains *d, const struct map_pool *pool,
                        const struct map_pg *pg, char why[STATUS_TEXT_MAX])
{
    const struct map *m = d->map;
    const bool shares_places = map_count_places(m, pool, pg->set, pg->set_count) < pg->set_count;
    uint32_t osds[META_MEMBERS_MAX], places[META_MEMBERS_MAX], up = 0;

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *o = map_osd(m, pg->set[i]);
        if (!status_osd_is_up(o))
            continue;
        osds[up] = o->id;
        places[up++] = domain_of(d, pool->domain, o->node);
    }
    for (uint32_t lost = 0; lost < up; lost++) {
        uint32_t left[META_MEMBERS_MAX], count = 0;
        for (uint32_t i = 0; i < up; i++) {
            if (places[i] != places[lost])
                left[count++] = osds[i];
        }
        if (count >= pool->min_size && (!shares_places || map_are_enough(m, pool, pg, left, count)))
            continue;
        if (up >= pool->replicas && !shares_places && status_say_domain_loss(m, pool, why))
            return false;
        status_say(why,
                   "pg %u.%x of pool \"%s\" has %u in-sync %s up; without %s, it would %s than "
                   "min_size %u",
                   pool->id, (unsigned)pg->id, pool->name, up,
                   pool->data_shards != 0 ? "shards" : plural(up, "replica", "replicas"),
                   domain_name(d, (struct domain){pool->domain, places[lost]}).text,
                   count < pool->min_size ? "have fewer" : "be in fewer failure domains",
                   pool->min_size);
        return false;
    }
    return true;
}

static bool pgs_survive(const struct domains *d, char why[STATUS_TEXT_MAX])
{
    const struct map *m = d->map;

    for (const struct map_pg *pg = m->pgs; pg < m->pgs + m->pgs_count; pg++) {
        /* The upper half of a PG's id is its pool's id. */
        const struct map_pool *pool = map_pool(m, (uint32_t)(pg->id >> 32));
        if (pool != NULL && !pg_survives(d, pool, pg, why))
            return false;
    }
    return true;
}

/* ---- Voters ---- */

struct domain_voters {
    struct domain domain;
    uint32_t voters;
};

/* The domain of this kind that has the most voters. */
static struct domain_voters domain_with_most_voters(const struct status_input *in,
                                                    const struct domains *d, uint32_t kind,
                                                    bool only_up)
{
    uint32_t places[RAFT_SERVERS_MAX], count = 0;
    struct domain_voters largest = {0};

    for (uint32_t i = 0; i < in->raft->members_count; i++) {
        const struct raft_core_member *member = &in->raft->members[i];
        const uint32_t place = domain_of(d, kind, member->id);
        if (member->role != RAFT_CORE_VOTER || place == UINT32_MAX ||
            (only_up && !status_voter_is_up(in, member)))
            continue;
        struct domain_voters held = {{kind, place}, 0};
        places[count++] = place;
        for (uint32_t k = 0; k < count; k++)
            held.voters += places[k] == place;
        if (held.voters > largest.voters)
            largest = held;
    }
    return largest;
}

/* The failure that would take the most votes. */
static struct domain_voters worst_loss(const struct status_input *in, const struct domains *d)
{
    struct domain_voters worst = {.voters = 1};

    for (uint32_t kind = 0; kind < COUNT_OF(d->of); kind++) {
        if (d->of[kind] == NULL)
            continue;
        const struct domain_voters held = domain_with_most_voters(in, d, kind, true);
        if (held.voters > worst.voters)
            worst = held;
    }
    return worst;
}

/* Counts the domains with a node that could be given a vote. A node with incarnation 0 has never
 * started. */
static uint32_t count_domains(const struct status_input *in, const struct domains *d, uint32_t kind,
                              bool only_up)
{
    bool *is_counted = mem_zalloc(d->map->nodes_count + 1);
    uint32_t count = 0;

    for (uint32_t i = 0; i < d->map->nodes_count; i++) {
        const struct map_node *n = &d->map->nodes[i];
        if (n->incarnation == 0 || n->leaving || (only_up && !in->node_is_up(in->arg, n->id)))
            continue;
        count += !is_counted[d->of[kind][i]];
        is_counted[d->of[kind][i]] = true;
    }
    free(is_counted);
    return count;
}

static const char *advise_spread(const struct status_input *in, const struct domains *d,
                                 uint32_t kind)
{
    if (count_domains(in, d, kind, true) >= DOMAINS_FOR_QUORUM)
        return "wait while the leader moves a vote; if this lasts, see skerry health explain "
               "VOTERS_CROWDED";
    if (count_domains(in, d, kind, false) >= DOMAINS_FOR_QUORUM)
        return "bring back the nodes that are down: the leader then spreads the votes";
    return "join nodes until three failure domains have one; they need no disks. To accept the "
           "risk, run skerry health mute VOTERS_CROWDED";
}

/* Warns if one domain has half of the voters or more. A sole voter is exempt, and so is a pool
 * without redundancy, which is not meant to survive a failure. */
static void check_crowded(const struct status_input *in, const struct domains *d,
                          struct status_report *r)
{
    const struct map *m = in->map;

    for (const struct map_pool *p = m->pools; p < m->pools + m->pools_count; p++) {
        const struct domain_voters held = domain_with_most_voters(in, d, p->domain, false);
        if (p->replicas < 2 || held.voters < 2 || 2 * held.voters < r->voters)
            continue;
        struct status_check *c = status_add(r, "VOTERS_CROWDED", STATUS_WARN);
        status_say(c->message, "%s of pool \"%.64s\" has %u of %u voters: its loss ends quorum",
                   domain_name(d, held.domain).text, p->name, held.voters, r->voters);
        status_say(c->action, "%s", advise_spread(in, d, p->domain));
        return;
    }
}

/* ---- The verdict ---- */

static bool quorum_survives(const struct domains *d, struct domain_voters loss,
                            struct status_report *r)
{
    const uint32_t majority = r->voters / 2 + 1;

    if (r->voters_up >= majority + loss.voters)
        return true;
    status_say(r->survives_why,
               "%u of %u %s %s up; %s %s, there is no majority, and nothing can be changed",
               r->voters_up, COUNTED(r->voters, "voter"), plural(r->voters_up, "is", "are"),
               r->voters_up > majority ? "without" : "with",
               r->voters_up > majority ? domain_name(d, loss.domain).text : "one fewer");
    return false;
}

static bool survives(const struct status_input *in, const struct domains *d,
                     struct status_report *r)
{
    const struct domain_voters loss = worst_loss(in, d);

    if (!r->writable) {
        status_say(r->survives_why, "the cluster is not writable now");
        return false;
    }
    if (!pgs_survive(d, r->survives_why) || !quorum_survives(d, loss, r))
        return false;
    if (status_find(r, "NVME_ONE_PATH") != NULL) {
        status_say(r->survives_why, "an NVMe host would lose its only path");
        return false;
    }
    status_say(r->survives_why, "%s keeps enough replicas, and %u of %u voters remain",
               has_domain_of_several_nodes(d)
                   ? "whichever failure domain of a pool fails next, each of its placement groups"
                   : "whichever node fails next, every placement group",
               r->voters_up - loss.voters, r->voters);
    return true;
}

void status_judge_survives(const struct status_input *in, struct status_report *r)
{
    struct domains d;

    domains_init(&d, in->map);
    if (in->raft->leader != 0)
        check_crowded(in, &d, r);
    r->survives = survives(in, &d, r);
    domains_deinit(&d);
}
