/* Whether the cluster survives another failure. */

#include "admin/health/status.h"
#include "base/plural.h"

struct status_members {
    uint32_t count, osds[META_MEMBERS_MAX];
};

/* Members of S that are up and not on node `without` (0: on any node). */
static struct status_members status_members_up(const struct map *m, const struct map_pg *pg,
                                               uint32_t without)
{
    struct status_members up = {0};

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *o = map_osd(m, pg->set[i]);
        if (status_osd_is_up(o) && (without == 0 || o->node != without))
            up.osds[up.count++] = o->id;
    }
    return up;
}

/* The node whose loss would block this PG, 0 if there is none. */
static uint32_t status_pg_fatal_node(const struct map *m, const struct map_pool *pool,
                                     const struct map_pg *pg)
{
    const bool shares_domains = map_count_domains(m, pool, pg->set, pg->set_count) < pg->set_count;

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *o = map_osd(m, pg->set[i]);
        if (!status_osd_is_up(o))
            continue;
        const struct status_members left = status_members_up(m, pg, o->node);
        if (left.count < pool->min_size ||
            (shares_domains && !map_are_enough(m, pool, pg, left.osds, left.count)))
            return o->node;
    }
    return 0;
}

static void status_judge_pg(const struct map *m, const struct map_pool *pool,
                            const struct map_pg *pg, struct status_report *r)
{
    const uint32_t node = r->survives_why[0] == '\0' ? status_pg_fatal_node(m, pool, pg) : 0;
    const struct map_node *n = map_node(m, node);

    if (node == 0)
        return;
    const uint32_t up = status_members_up(m, pg, 0).count;
    status_say(r->survives_why,
               "pg %u.%x of pool \"%s\" has %u in-sync %s up; without node %s, it would %s "
               "than min_size %u",
               pool->id, (unsigned)pg->id, pool->name, up,
               pool->data_shards != 0 ? "shards" : plural(up, "replica", "replicas"),
               n != NULL ? n->name : "?",
               status_members_up(m, pg, node).count < pool->min_size
                   ? "have fewer"
                   : "be in fewer failure domains",
               pool->min_size);
}

void status_judge_survives(const struct status_input *in, struct status_report *r)
{
    uint32_t majority = r->voters / 2 + 1;

    for (uint32_t i = 0; i < in->map->pgs_count; i++) {
        const struct map_pg *pg = &in->map->pgs[i];
        const struct map_pool *pool = map_pool(in->map, (uint32_t)(pg->id >> 32));
        if (pool != NULL)
            status_judge_pg(in->map, pool, pg, r);
    }
    if (!r->writable) {
        status_say(r->survives_why, "the cluster is not writable now");
    } else if (r->survives_why[0] != '\0') {
        return; /* a PG would be blocked, and it says which */
    } else if (r->voters_up < majority + 1) {
        status_say(
            r->survives_why,
            "%u of %u %s %s up; with one fewer, there is no majority, and nothing can be changed",
            r->voters_up, COUNTED(r->voters, "voter"), plural(r->voters_up, "is", "are"));
    } else if (status_find(r, "NVME_ONE_PATH") != NULL) {
        status_say(r->survives_why, "an NVMe host would lose its only path");
    } else {
        r->survives = true;
        status_say(
            r->survives_why,
            "whichever node fails next, every placement group keeps enough replicas, and %u of %u "
            "voters remain",
            r->voters_up - 1, r->voters);
    }
}
