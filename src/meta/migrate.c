#include "meta/migrate.h"

#include "base/check.h"
#include "base/log.h"
#include "meta/level.h"

enum { WARN_PERIOD_S = 60 };

void migration_deinit(struct migration *g)
{
    map_free(g->withheld);
    *g = (struct migration){0};
}

bool migration_withholds(struct migration *g, const struct map *map)
{
    if (map->level >= META_LEVEL_OLDEST) {
        migration_deinit(g);
        return false;
    }
    map_free(g->withheld);
    g->withheld = map;
    return true;
}

uint32_t migration_next_level(const struct migration *g, uint64_t revision, uint32_t level_max)
{
    if (g->withheld == NULL || g->withheld->revision != revision)
        return 0;
    /* The founder adds itself only when it has a map. */
    return g->withheld->nodes_count == 0 ? level_max : META_LEVEL_OLDEST;
}

void migration_note_held(struct migration *g, uint64_t now)
{
    struct problem p;

    check(g->withheld != NULL);
    g->held_level = g->withheld->level;
    if (now < g->warn_ns || !migration_is_held(g, &p))
        return;
    g->warn_ns = now + WARN_PERIOD_S * NS_PER_S;
    log_warn("meta", "%s: %s; %s", p.message, p.why, p.action);
}

bool migration_is_held(const struct migration *g, struct problem *p)
{
    if (g->held_level == 0)
        return false;
    problem_set(p, PROBLEM_FAILED, "refused",
                "the cluster is at feature level %u, and this version needs level %d",
                g->held_level, META_LEVEL_OLDEST);
    problem_reason(p, REASON_UPGRADE_UNFINISHED);
    problem_why(p, "its leader runs release 0.5, and waits for nodes that are older, or for up to "
                   "an hour for those that are down");
    problem_action(p, "upgrade the nodes that skerry status names on the leader to 0.5; or stop "
                      "all nodes, and start them with this version");
    return true;
}
