#include "client/internal.h"

#include <stdlib.h>

/*
 * Lanes. A *lane* is the client's state for one pool that it uses: its queues, and its windows of
 * write sequence numbers. A lane lasts as long as its pool, since a new one would number writes
 * from the start again.
 *
 * OSDs deduplicate writes by sequence number, separately for each PG. So each PG has its own
 * window, and a write that hangs fills no other PG's.
 *
 * When a PG is split, objects take their dedup records along. But an OSD's log still lists those
 * records under the parent PG, whose floor (its lowest unacknowledged number) applies to them after
 * a restart. So the child shares its parent's window until no write uses that window. Then both
 * continue from the same number.
 */

static struct client_window *lane_add_window(struct client_lane *l)
{
    struct client_window *w = mem_zalloc(sizeof(*w));

    seq_window_init(&w->seqs);
    list_init(&w->waiting);
    w->older = l->newest_window;
    l->newest_window = w;
    return w;
}

static struct client_window *lane_inherit_window(struct client_lane *l,
                                                 struct client_window *parent)
{
    if (parent->parts > 0) {
        parent->is_shared = true;
        return parent;
    }
    check(parent->seqs.floor == parent->seqs.next);
    struct client_window *w = lane_add_window(l);
    w->seqs = parent->seqs;
    return w;
}

void client_lane_split_window(struct client_lane *l, struct client_window *w)
{
    uint32_t users = 0;

    w->is_shared = false;
    for (uint32_t i = 0; i < l->row.pg_count; i++) {
        if (l->windows[i] == w && users++ > 0)
            l->windows[i] = lane_inherit_window(l, w);
    }
}

static void lane_follow_pool(struct client_lane *l, const struct map_pool *pool)
{
    if (pool->pg_count <
        l->row.pg_count) /* `recover` has undone a split: our numbers would collide */
        client_set_fenced(l->client);
    l->windows = mem_realloc(l->windows, pool->pg_count * sizeof(struct client_window *));
    for (uint32_t i = l->row.pg_count; i < pool->pg_count; i++) {
        uint32_t parent = i, turn = pool->pg_turn;
        l->windows[i] = map_pg_parent(pool, &parent, &turn)
                            ? lane_inherit_window(l, l->windows[parent])
                            : lane_add_window(l);
    }
    l->row = *pool;
}

struct client_window *client_lane_window(const struct client_handle *h, uint64_t object)
{
    const struct map_image image = {.root = h->root, .volume = h->volume};

    return h->lane->windows[(uint32_t)map_pg_of(&h->lane->row, &image, object)];
}

struct client_lane *client_lane_of(struct client *c, uint32_t pool)
{
    list_for_each (pos, &c->lanes) {
        struct client_lane *l = container_of(pos, struct client_lane, link);
        if (l->pool == pool)
            return l;
    }
    struct client_lane *l = mem_zalloc(sizeof(*l));
    l->client = c;
    l->pool = pool;
    uint32_t parts = 0;
    for (uint32_t q = 0; q < CLIENT_QUEUES; q++) {
        list_init(&l->turns[q]);
        parts += 2 * c->parts_of_max[q];
    }
    hash_init(&l->accounts, 0);
    task_init(&l->cut_task, client_cut_step);
    pool_init(&l->parts, parts, sizeof(struct client_part), 64);
    const struct map_pool *row = map_pool(c->map, pool);
    lane_follow_pool(l, row != NULL ? row : &(struct map_pool){.pg_count = 1}); /* deleted */
    list_init(&l->flows);
    hash_init(&l->flows_by_osd, 0);
    list_init(&l->link);
    list_push(&c->lanes, &l->link);
    return l;
}

static void lane_free(struct client_lane *l)
{
    list_remove(&l->link);
    client_holes_free(l);
    client_flows_free(l);
    pool_deinit(&l->parts);
    hash_deinit(&l->accounts);
    for (struct client_window *w = l->newest_window, *older; w != NULL; w = older) {
        older = w->older;
        free(w);
    }
    free(l->windows);
    free(l);
}

void client_lanes_see_id(struct client *c)
{
    list_for_each (pos, &c->lanes) {
        struct client_lane *l = container_of(pos, struct client_lane, link);
        for (struct client_window *w = l->newest_window; w != NULL; w = w->older)
            seq_window_init(&w->seqs);
        client_lane_wake(l);
    }
}

void client_lanes_see_map(struct client *c)
{
    for (struct list *pos = c->lanes.next, *next; pos != &c->lanes; pos = next) {
        struct client_lane *l = container_of(pos, struct client_lane, link);
        next = pos->next;
        const struct map_pool *pool = map_pool(c->map, l->pool);
        if (pool != NULL && pool->pg_count != l->row.pg_count)
            lane_follow_pool(l, pool);
        if (pool == NULL && l->accounts.count == 0 && l->holes.asks_left == 0) {
            task_cancel(&l->cut_task);
            lane_free(l);
        } else {
            client_holes_see_map(l);
            client_lane_wake(l);
        }
    }
}

void client_lanes_free(struct client *c)
{
    struct list *link;

    while ((link = list_pop(&c->parts_open)) != NULL) {
        struct client_part *p = container_of(link, struct client_part, link);
        if (p->is_on_heap)
            free(p);
    }
    for (struct list *pos = c->lanes.next, *next; pos != &c->lanes; pos = next) {
        next = pos->next;
        lane_free(container_of(pos, struct client_lane, link));
    }
}

uint32_t client_lanes_count_parts(const struct client *c)
{
    uint32_t count = 0;

    list_for_each (pos, &c->lanes) {
        const struct client_lane *l = container_of(pos, struct client_lane, link);
        count += l->stalled_count;
        for (uint32_t q = 0; q < CLIENT_QUEUES; q++)
            count += l->parts_of[q];
    }
    return count;
}
