#include "client/internal.h"

#include <stdlib.h>

/*
 * A lane for each pool that is used. OSDs remember the names of writes for each PG, and no object leaves its pool. So
 * each lane numbers its writes by itself. It stays as long as its pool, or it would give the same numbers again.
 */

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
    seq_window_init(&l->window);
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
    free(l);
}

void client_lanes_see_id(struct client *c)
{
    list_for_each (pos, &c->lanes) {
        struct client_lane *l = container_of(pos, struct client_lane, link);
        seq_window_init(&l->window);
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
    for (struct list *pos = c->lanes.next, *next; pos != &c->lanes; pos = next) {
        next = pos->next;
        lane_free(container_of(pos, struct client_lane, link));
    }
}

uint32_t client_lanes_count_parts(const struct client *c)
{
    uint32_t count = 0;

    list_for_each (pos, &c->lanes)
        count += container_of(pos, struct client_lane, link)->parts.used;
    return count;
}
