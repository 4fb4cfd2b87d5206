#include "meta/leader/balance.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/pool.h"
#include "meta/record_kind.h"
#include "meta/stop.h"

/* The longest wait exceeds RELAPSE_S by default, so a node that never lasts that long gets nothing. */
enum { RELAPSE_S = 3600, DOUBLINGS_MAX = 7 };

struct share {
    uint32_t volumes;
    bool may_receive;
};

void balance_deinit(struct balance *b)
{
    free(b->nodes);
}

/* ---- Watching ---- */

static struct balance_node *node_at(struct balance *b, uint32_t id)
{
    if (id >= b->nodes_size) {
        b->nodes = mem_realloc(b->nodes, (id + 1) * sizeof(*b->nodes));
        memset(b->nodes + b->nodes_size, 0, (id + 1 - b->nodes_size) * sizeof(*b->nodes));
        b->nodes_size = id + 1;
    }
    return &b->nodes[id];
}

static void node_change_life(struct balance_node *n, uint32_t life, uint64_t now)
{
    const uint64_t relapse_ns = RELAPSE_S * NS_PER_S;

    if (n->given_ns != 0 && now - n->given_ns < relapse_ns)
        n->relapses += n->relapses < DOUBLINGS_MAX;
    else if (n->life != 0 && now - n->since_ns >= relapse_ns)
        n->relapses = 0;
    *n = (struct balance_node){.life = life, .relapses = n->relapses, .since_ns = now};
}

bool balance_watch(struct balance *b, const struct balance_view *view)
{
    const struct map *map = view->map;
    const uint64_t period_ns = map_config(map, SETTING_VOLUME_BALANCE);

    for (const struct map_node *m = map->nodes; m < map->nodes + map->nodes_count; m++) {
        struct balance_node *n = node_at(b, m->id);
        const bool stays =
            view->is_up(view->arg, m->id, view->now) && !m->leaving && m->stop_phase == STOP_NONE;
        const uint32_t life = stays ? m->incarnation : 0;
        if (life == n->life)
            continue;
        node_change_life(n, life, view->now);
        b->calm_ns = view->now;
    }
    if (view->is_disturbed)
        b->calm_ns = view->now;
    return period_ns != 0 && view->now - b->calm_ns >= period_ns;
}

/* ---- Choosing ---- */

/* A move may lie in the future, if the clocks were set back since. */
static bool is_held_by_operator(const struct map *map, uint64_t wall_ms)
{
    const uint64_t hold_ms = BALANCE_HOLD_S * UINT64_C(1000);

    for (const struct map_volume *v = map->volumes; v < map->volumes + map->volumes_count; v++) {
        if (v->moved_ms != 0 && wall_ms < v->moved_ms + hold_ms && v->moved_ms < wall_ms + hold_ms)
            return true;
    }
    return false;
}

/* By node ID. A node without disks may be a small witness, so it receives nothing. */
static struct share *count_shares(const struct balance *b, const struct balance_view *view)
{
    const struct map *map = view->map;
    const uint64_t period_ns = map_config(map, SETTING_VOLUME_BALANCE);
    struct share *shares = mem_zalloc((b->nodes_size + 1) * sizeof(*shares));

    for (const struct map_volume *v = map->volumes; v < map->volumes + map->volumes_count; v++) {
        if (v->owner < b->nodes_size)
            shares[v->owner].volumes++;
    }
    for (const struct map_osd *o = map->osds; o < map->osds + map->osds_count; o++) {
        const struct balance_node *n = o->node < b->nodes_size ? &b->nodes[o->node] : NULL;
        if (o->up && n != NULL && n->life != 0)
            shares[o->node].may_receive = view->now - n->since_ns >= period_ns << n->relapses;
    }
    return shares;
}

static bool has_mark(const struct balance_view *view, const char *prefix, uint32_t volume)
{
    char name[META_NAME_MAX];

    snprintf(name, sizeof(name), "%s%u", prefix, volume);
    const struct map_setting *mark = map_setting(view->map, name);
    return mark != NULL && mark->until_ms > view->wall_ms;
}

/* Otherwise the next owner would have to wait, or might fail to open the database. */
static bool may_move(const struct balance_view *view, const struct map_volume *v,
                     const struct map_image *image)
{
    return !map_image_is_held(image) && image->pending == 0 &&
           !has_mark(view, VOLUME_DAMAGED_SETTING_PREFIX, v->id) &&
           !has_mark(view, VOLUME_SALVAGE_SETTING_PREFIX, v->id);
}

static const struct sites *sites_of(const struct balance_view *view, uint32_t pool)
{
    for (uint32_t i = 0; i < view->sites_count; i++) {
        if (view->sites[i].pool == pool)
            return &view->sites[i];
    }
    return NULL;
}

/* The receiver with the fewest volumes, in the preferred site if `s` is not NULL. 0: there is none. */
static uint32_t least_receiver(const struct map *map, const struct share *shares,
                               const struct sites *s)
{
    uint32_t best = 0;

    for (const struct map_node *n = map->nodes; n < map->nodes + map->nodes_count; n++) {
        if (shares[n->id].may_receive &&
            (best == 0 || shares[n->id].volumes < shares[best].volumes) &&
            (s == NULL || sites_find(s, n->location) == sites_preferred(s)))
            best = n->id;
    }
    return best;
}

static bool goes_before(const struct share *shares, const struct map_volume *v,
                        const struct map_volume *other)
{
    const uint32_t its = shares[v->owner].volumes, others = shares[other->owner].volumes;

    return its != others ? its > others : v->moved_ms < other->moved_ms;
}

/* Among equals the newest goes: it tends to have the smallest cache to lose. */
static const struct map_volume *find_move(const struct balance *b, const struct balance_view *view,
                                          const struct share *shares, uint32_t *node)
{
    const struct map *map = view->map;
    const uint32_t anywhere = least_receiver(map, shares, NULL);
    const struct map_volume *best = NULL;

    for (uint32_t i = map->volumes_count; i-- > 0;) {
        const struct map_volume *v = &map->volumes[i];
        const struct map_image *image = map_image(map, v->image);
        if (image == NULL || v->owner >= b->nodes_size ||
            (best != NULL && !goes_before(shares, v, best)))
            continue;
        const struct sites *s = sites_of(view, image->pool);
        const uint32_t to = s != NULL ? least_receiver(map, shares, s) : anywhere;
        if (to != 0 && shares[v->owner].volumes >= shares[to].volumes + 2 &&
            may_move(view, v, image)) {
            best = v;
            *node = to;
        }
    }
    return best;
}

const struct map_volume *balance_choose(struct balance *b, const struct balance_view *view,
                                        uint32_t *node)
{
    b->calm_ns = view->now;
    if (is_held_by_operator(view->map, view->wall_ms))
        return NULL;
    struct share *shares = count_shares(b, view);
    const struct map_volume *v = find_move(b, view, shares, node);

    free(shares);
    if (v == NULL)
        return NULL;
    MARK(volume_moves_to_even_out);
    b->nodes[*node].given_ns = view->now;
    return v;
}
