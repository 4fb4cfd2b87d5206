#include "client/internal.h"

#include <stdlib.h>

/*
 * A lane for each pool that is used. It stays as long as its pool, or it would number writes from the start again.
 *
 * OSDs remember the names of writes for each PG, and an object changes its PG only in a split. So each original PG has a
 * window of its own, which the PGs split off it share, and a write that hangs fills no other window.
 *
 * A lane has a budget of parts. A part that waits for a PG that is down, or for a full window, is *stalled*: it gives up its
 * place in the budget, so that operations on other PGs keep their full depth.
 */

static void lane_init_windows(struct client_lane *l, const struct map_pool *pool)
{
    l->unsplit = pool != NULL ? *pool : (struct map_pool){.pg_count = 1}; /* deleted */
    if (l->unsplit.pg_turn != 0)
        l->unsplit.pg_count = l->unsplit.pg_first;
    l->unsplit.pg_turn = 0;
    l->windows = mem_zalloc(l->unsplit.pg_count * sizeof(*l->windows));
    for (uint32_t i = 0; i < l->unsplit.pg_count; i++) {
        seq_window_init(&l->windows[i].seqs);
        list_init(&l->windows[i].waiting);
    }
}

struct client_window *client_lane_window(const struct client_handle *h, uint64_t object)
{
    const struct map_image image = {.root = h->root, .volume = h->volume};

    return &h->lane->windows[(uint32_t)map_pg_of(&h->lane->unsplit, &image, object)];
}

struct client_part *client_lane_get_part(struct client_lane *l, enum client_queue queue)
{
    struct client_part *pooled = pool_get(&l->parts);

    check(pooled != NULL || l->stalled_count > 0);
    struct client_part *p = pooled != NULL ? pooled : mem_alloc_aligned(sizeof(*p), 64);
    p->is_on_heap = pooled == NULL;
    p->is_stalled = false;
    l->parts_of[queue]++;
    return p;
}

/* Operations of the other queues have any number of parts, and need every PG anyway. */
void client_lane_stall_part(struct client_lane *l, struct client_part *p)
{
    const uint32_t queue = p->op->queue;

    if (p->is_stalled || l->stalled_count == CLIENT_STALLED_MAX ||
        (queue != CLIENT_QUEUE_READS && queue != CLIENT_QUEUE_WRITES))
        return;
    p->is_stalled = true;
    l->stalled_count++;
    l->parts_of[queue]--;
    client_lane_wake(l);
}

void client_lane_put_part(struct client_lane *l, struct client_part *p)
{
    if (p->is_stalled)
        l->stalled_count--;
    else
        l->parts_of[p->op->queue]--;
    if (p->is_on_heap)
        free(p);
    else
        pool_put(&l->parts, p);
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
    for (uint32_t q = 0; q < CLIENT_QUEUES; q++)
        list_init(&l->queues[q]);
    task_init(&l->cut_task, client_cut_step);
    pool_init(&l->parts,
              c->config.parts_max + c->parts_of_max[CLIENT_QUEUE_ZEROS] +
                  c->parts_of_max[CLIENT_QUEUE_EXTENTS],
              sizeof(struct client_part), 64);
    lane_init_windows(l, map_pool(c->map, pool));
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
    free(l->windows);
    free(l);
}

void client_lanes_see_id(struct client *c)
{
    list_for_each (pos, &c->lanes) {
        struct client_lane *l = container_of(pos, struct client_lane, link);
        for (uint32_t i = 0; i < l->unsplit.pg_count; i++)
            seq_window_init(&l->windows[i].seqs);
        client_lane_wake(l);
    }
}

void client_lanes_see_map(struct client *c)
{
    for (struct list *pos = c->lanes.next, *next; pos != &c->lanes; pos = next) {
        struct client_lane *l = container_of(pos, struct client_lane, link);
        next = pos->next;
        if (map_pool(c->map, l->pool) == NULL && l->handles_count == 0 && l->holes.asks_left == 0) {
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
