#include "tests/sim/operators/shares.h"

#include "base/mark.h"
#include "tests/sim/run.h"

enum { GAP_MS = 15000, DEADLINE_S = 5, HALF = MAP_OSD_OUT / 2, QUOTA = 1 << 20 };

static void operator_init(struct run *r, struct shares *s, uint64_t salt, int knob)
{
    prng_init(&s->prng, mix64(r->result->seed ^ salt));
    s->is_on = run_knob(r, knob, prng_chance(&s->prng, 1, 4)) != 0;
}

void shares_init(struct run *r)
{
    operator_init(r, &r->shares, 0x736861726573ULL, KNOB_SHARES);
    operator_init(r, &r->classes, 0x636c6173736573ULL, KNOB_CLASSES);
    operator_init(r, &r->leavers, 0x6c656176657273ULL, KNOB_LEAVERS);
}

void shares_heal(struct run *r)
{
    r->shares.is_over = r->classes.is_over = r->leavers.is_over = true;
    r->shares.next_ns = r->classes.next_ns = r->leavers.next_ns = 0;
}

static void on_done(struct meta_call *call)
{
    container_of(call, struct shares_request, call)->is_open = false;
}

/* A node that can be asked, and what it knows; CLUSTER_NODES: none. */
static uint32_t choose_node(struct run *r, const struct shares *s, const struct map **map)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        const struct cluster_node *n = &r->cluster.nodes[i];
        const bool may_answer =
            n->running && !n->stopped && n->stop.state == STOP_NONE && !s->requests[i].is_open;
        *map = may_answer ? meta_map(n->meta) : NULL;
        if (*map != NULL && (*map)->osds_count > 0)
            return i;
    }
    return CLUSTER_NODES;
}

/* One OSD at a time has less than its share. */
static const struct map_osd *choose_osd(struct run *r, struct shares *s, const struct map *map)
{
    for (uint32_t i = 0; i < map->osds_count; i++) {
        if (map->osds[i].held_back != 0 && !layouts_is_on_witness(r, map->osds[i].id))
            return &map->osds[i];
    }
    if (s->is_over)
        return NULL;
    const struct map_osd *osd = &map->osds[prng_below(&s->prng, map->osds_count)];
    return layouts_is_on_witness(r, osd->id) ? NULL : osd;
}

static struct meta_command share_command(struct run *r, const struct map_osd *osd,
                                         uint32_t held_back)
{
    MARK_IF(held_back == MAP_OSD_OUT, osd_is_taken_out);
    run_note(r, "the share of an osd is changed: osd, held back", osd->id, held_back);
    return (struct meta_command){
        .kind = META_OSD_SET,
        .osd_set = {
            .osd = osd->id, .held_back = held_back, .class = osd->class, .tags = osd->tags}};
}

static bool next_share(struct run *r, struct shares *s, const struct map *map,
                       struct meta_command *out)
{
    static const uint32_t choices[] = {0, HALF, MAP_OSD_OUT, MAP_OSD_OUT};
    const struct map_osd *osd = choose_osd(r, s, map);

    if (osd == NULL)
        return false;
    uint32_t held_back = s->is_over ? 0 : choices[prng_below(&s->prng, COUNT_OF(choices))];
    *out = share_command(r, osd, held_back);
    return true;
}

/* In the end every pool takes all OSDs, and any amount of data. */
static bool next_class(struct run *r, struct shares *s, const struct map *map,
                       struct meta_command *out)
{
    static const char *const classes[] = {"hdd", "ssd", "ssd", ""};
    const struct map_osd *osd = &map->osds[prng_below(&s->prng, map->osds_count)];
    uint64_t class = prng_below(&s->prng, COUNT_OF(classes));
    const struct map_pool *pool = NULL;

    for (uint32_t i = 0; i < map->pools_count; i++) {
        if (pool == NULL || map->pools[i].class[0] != '\0' || map->pools[i].quota != 0)
            pool = &map->pools[i];
    }
    if (pool == NULL || (s->is_over && pool->class[0] == '\0' && pool->quota == 0))
        return false;
    if (!s->is_over && prng_chance(&s->prng, 2, 3)) {
        *out = (struct meta_command){
            .kind = META_OSD_SET,
            .osd_set = {.osd = osd->id, .held_back = osd->held_back, .class = classes[class]}};
        run_note(r, "an osd gets another class: osd, class", osd->id, class);
        return true;
    }
    uint32_t min_size = pool->min_size_wanted != 0 ? pool->min_size_wanted : pool->min_size;
    bool has_quota = !s->is_over && prng_chance(&s->prng, 1, 2);
    *out = (struct meta_command){.kind = META_POOL_SET,
                                 .pool_set = {.pool = pool->id,
                                              .replicas = pool->replicas,
                                              .min_size = min_size,
                                              .domain = pool->domain,
                                              .class = s->is_over ? "" : classes[class],
                                              .quota = has_quota ? QUOTA : 0}};
    run_note(r, "a pool asks for another class: pool, class", pool->id, class);
    return true;
}

bool shares_node_is_gone(const struct run *r, const struct map *map, const struct map_node *node)
{
    bool is_gone = node->incarnation > 0; /* else it may be about to join */

    for (uint32_t i = 0; i < CLUSTER_NODES; i++)
        is_gone = is_gone && r->cluster.nodes[i].id != node->id;
    for (uint32_t i = 0; i < map->osds_count; i++)
        is_gone = is_gone && map->osds[i].node != node->id;
    return is_gone;
}

bool shares_nodes_are_settled(struct run *r)
{
    const struct map *map;

    if (!r->leavers.is_on || choose_node(r, &r->leavers, &map) == CLUSTER_NODES)
        return true;
    for (uint32_t i = 0; i < map->nodes_count; i++) {
        if (map->nodes[i].leaving || shares_node_is_gone(r, map, &map->nodes[i]))
            return false;
    }
    return true;
}

/* One node at a time is drained, and taken back; and one that joined again under another number goes
 * under its old one. */
static bool next_node(struct run *r, struct shares *s, const struct map *map,
                      struct meta_command *out)
{
    const struct map_node *node =
        s->is_over ? NULL : &map->nodes[prng_below(&s->prng, map->nodes_count)];

    for (uint32_t i = 0; i < map->nodes_count; i++) {
        if (map->nodes[i].leaving)
            node = &map->nodes[i];
    }
    for (uint32_t i = 0; i < map->nodes_count; i++) {
        if (!shares_node_is_gone(r, map, &map->nodes[i]))
            continue;
        *out = (struct meta_command){.kind = META_NODE_REMOVE,
                                     .node_remove = {.node = map->nodes[i].id}};
        MARK(node_is_removed);
        run_note(r, "a node that is gone is removed: node", map->nodes[i].id, 0);
        return true;
    }
    if (node == NULL || (s->is_over && !node->leaving))
        return false;
    *out = (struct meta_command){.kind = META_NODE_DRAIN,
                                 .node_drain = {.node = node->id, .is_leaving = !node->leaving}};
    MARK_IF(!node->leaving, node_is_drained);
    run_note(r, "a node is drained, or taken back: node, leaving", node->id, !node->leaving);
    return true;
}

/* After healing, a node that hangs past the deadline is given up, and another one is asked. */
bool shares_operator_waits(const struct run *r, struct shares *s)
{
    bool waits = false;

    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        const struct cluster_node *n = &r->cluster.nodes[i];
        struct shares_request *q = &s->requests[i];
        q->is_open = q->is_open && n->running && n->starts == q->starts;
        waits |= q->is_open && !(s->is_over && sim_now(r->sim) > q->overdue_ns);
    }
    return waits;
}

void shares_operate(struct run *r, struct shares *s, operator_next *next)
{
    struct meta_command command;
    const struct map *map;

    if (!s->is_on || shares_operator_waits(r, s) || sim_now(r->sim) < s->next_ns)
        return;
    uint32_t node = choose_node(r, s, &map);
    if (node == CLUSTER_NODES || !next(r, s, map, &command))
        return;
    struct cluster_node *n = &r->cluster.nodes[node];
    s->next_ns = s->is_over ? 0 : sim_now(r->sim) + prng_below(&s->prng, GAP_MS) * NS_PER_MS;
    struct shares_request *q = &s->requests[node];
    q->is_open = true;
    q->starts = n->starts;
    q->overdue_ns = sim_now(r->sim) + (DEADLINE_S + 1) * NS_PER_S;
    q->call = (struct meta_call){
        .loop = n->control_loop,
        .command = command,
        .deadline_ns = loop_now(n->control_loop) + DEADLINE_S * NS_PER_S,
        .done = on_done,
    };
    meta_access(n->meta)->submit(meta_access(n->meta), &q->call);
}

static bool next_victim(struct run *r, struct shares *s, const struct map *map,
                        struct meta_command *out)
{
    *out = share_command(r, map_osd(map, s->victim), MAP_OSD_OUT);
    return true;
}

void shares_take_out(struct run *r, uint32_t osd)
{
    r->shares.is_on = true;
    r->shares.victim = osd;
    shares_operate(r, &r->shares, next_victim);
}

void shares_step(struct run *r)
{
    shares_operate(r, &r->shares, next_share);
    shares_operate(r, &r->classes, next_class);
    shares_operate(r, &r->leavers, next_node);
}
