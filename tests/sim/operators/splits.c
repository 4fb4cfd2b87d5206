#include "tests/sim/operators/splits.h"

#include "base/mark.h"
#include "tests/sim/run.h"

enum { GAP_MS = 12000, DEADLINE_S = 5, PGS_MOST = 64, PGS_OWN = 8, PGS_OWN_MOST = 16 };

void splits_init(struct run *r)
{
    struct splits *s = &r->splits;

    prng_init(&s->prng, mix64(r->result->seed ^ 0x73706c697473ULL));
    s->is_on = run_knob(r, KNOB_SPLITS, prng_chance(&s->prng, 2, 5)) != 0;
    if (s->is_on && prng_chance(&s->prng, 3, 4)) /* few, with much in them, several times */
        s->pgs = 1 + (uint32_t)prng_below(&s->prng, PGS_OWN);
}

void splits_heal(struct run *r)
{
    r->splits.is_over = true;
}

static void on_done(struct meta_call *call)
{
    container_of(call, struct splits, call)->calling = false;
}

/* A node that can be asked, and what it knows; CLUSTER_NODES: none. */
static uint32_t choose_node(struct run *r, const struct map **map)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        const struct cluster_node *n = &r->cluster.nodes[i];
        *map = n->running && !n->stopped && n->stop.state == STOP_NONE ? meta_map(n->meta) : NULL;
        if (*map != NULL)
            return i;
    }
    return CLUSTER_NODES;
}

/* That of the image, mostly, which is the last one. */
static const struct map_pool *choose_pool(struct splits *s, const struct map *map)
{
    if (map->pools_count == 0)
        return NULL;
    uint32_t i = prng_chance(&s->prng, 7, 8) ? map->pools_count - 1 : 0;
    const struct map_pool *p = &map->pools[i];
    uint32_t most = i == 0 ? PGS_MOST : PGS_OWN_MOST; /* so that there is much in each */
    return p->pg_count <= most && p->pg_count == map_pool_turn(p) ? p : NULL;
}

void splits_step(struct run *r)
{
    struct splits *s = &r->splits;
    const struct map *map;

    if (s->calling) {
        const struct cluster_node *n = &r->cluster.nodes[s->node];
        s->calling = n->running && n->starts == s->starts;
    }
    if (!s->is_on || s->is_over || s->calling || sim_now(r->sim) < s->next_ns)
        return;
    s->next_ns = sim_now(r->sim) + prng_below(&s->prng, GAP_MS) * NS_PER_MS;
    uint32_t node = choose_node(r, &map);
    const struct map_pool *p = node < CLUSTER_NODES ? choose_pool(s, map) : NULL;
    if (p == NULL)
        return;
    struct cluster_node *n = &r->cluster.nodes[node];
    r->busy_ns = sim_now(r->sim) + 2 * NS_PER_S; /* clients write the more */
    s->calling = true;
    s->node = node;
    s->starts = n->starts;
    s->call = (struct meta_call){
        .loop = n->control_loop,
        .command = {.kind = META_POOL_SET,
                    .pool_set = {.pool = p->id,
                                 .replicas = p->replicas,
                                 .min_size = p->min_size,
                                 .domain = p->domain,
                                 .class = p->class,
                                 .tags = p->tags,
                                 .quota = p->quota,
                                 .pg_count = 2 * p->pg_count}},
        .deadline_ns = loop_now(n->control_loop) + DEADLINE_S * NS_PER_S,
        .done = on_done,
    };
    run_note(r, "placement groups are to be doubled: pool, how many it has", p->id, p->pg_count);
    meta_access(n->meta)->submit(meta_access(n->meta), &s->call);
}
