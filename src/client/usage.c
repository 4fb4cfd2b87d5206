#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

/*
 * Asks the OSDs how many blocks they store of each of a list of layers, and adds up the replies.
 * The layers go in batches, each to all OSDs that are up, in parallel.
 */

struct usage_ask {
    struct client_usage *usage;
    struct rpc_call call;
    uint8_t *body, *answer;
};

enum { USAGE_BYTES = 8 * WIRE_USAGE_MAX };

static uint32_t usage_left(const struct client_usage *u)
{
    const uint32_t left = u->count - u->begun;

    return left < WIRE_USAGE_MAX ? left : WIRE_USAGE_MAX;
}

static void usage_free(struct client_usage *u)
{
    for (uint32_t i = 0; i < u->asks_count; i++) {
        free(u->asks[i].body);
        free(u->asks[i].answer);
    }
    free(u->asks);
    u->asks = NULL;
    u->asks_count = 0;
}

static void usage_on_end(struct task *task)
{
    struct client_usage *u = container_of(task, struct client_usage, task);

    usage_free(u);
    list_remove(&u->link);
    u->done(u);
}

static void usage_end(struct client_usage *u, int result)
{
    u->result = result;
    loop_wake(u->client->loop, &u->task);
}

static void usage_ask(struct client_usage *u);

static void ask_on_answer(struct rpc_call *call)
{
    struct usage_ask *a = container_of(call, struct usage_ask, call);
    struct client_usage *u = a->usage;
    const uint32_t count = usage_left(u);

    if (call->status == 0 && call->reply_data_len == 8 * count) {
        for (uint32_t i = 0; i < count; i++)
            u->blocks[u->begun + i] += get_u64(a->answer + 8 * (size_t)i);
    } else if (u->result == 0) {
        u->result = call->status != 0 ? call->status : -EPROTO;
    }
    if (--u->asks_left > 0)
        return;
    u->begun += count;
    usage_ask(u);
}

static void ask_start(struct usage_ask *a, const struct map_osd *osd)
{
    struct client_usage *u = a->usage;
    const uint32_t count = usage_left(u);

    for (uint32_t i = 0; i < count; i++)
        put_u64(a->body + 8 * (size_t)i, u->layers[u->begun + i]);
    rpc_call_clear(&a->call);
    a->call.to = net_endpoint_make(NET_OSD, osd->id);
    a->call.kind = WIRE_OSD_USAGE;
    a->call.to_incarnation = osd->incarnation;
    a->call.revision = u->client->map->revision;
    a->call.body = (struct slice){a->body, 8 * (size_t)count};
    a->call.data_buf = a->answer;
    a->call.data_buf_size = USAGE_BYTES;
    a->call.deadline_ns = u->deadline_ns;
    a->call.done = ask_on_answer;
    rpc_call_start(u->client->config.net, &a->call);
}

/* The next layers; or it is over. */
static void usage_ask(struct client_usage *u)
{
    const struct map *map = u->client->map;

    if (u->result != 0 || u->begun == u->count) {
        usage_end(u, u->result);
        return;
    }
    usage_free(u);
    u->asks = mem_zalloc((map->osds_count + 1) * sizeof(*u->asks));
    u->asks_count = map->osds_count;
    for (uint32_t i = 0; i < map->osds_count; i++)
        u->asks_left += map->osds[i].up;
    if (u->asks_left == 0) {
        usage_end(u, -EAGAIN);
        return;
    }
    for (uint32_t i = 0; i < map->osds_count; i++) {
        if (!map->osds[i].up)
            continue;
        u->asks[i].usage = u;
        u->asks[i].body = mem_zalloc(USAGE_BYTES);
        u->asks[i].answer = mem_alloc_aligned(USAGE_BYTES, WIRE_BLOCK);
        ask_start(&u->asks[i], &map->osds[i]);
    }
}

void client_usage_start(struct client *c, struct client_usage *u)
{
    check(u->done != NULL && u->deadline_ns != 0);

    u->client = c;
    u->result = c->map == NULL ? -EAGAIN : 0;
    u->begun = u->asks_left = u->asks_count = 0;
    u->asks = NULL;
    task_init(&u->task, usage_on_end);
    if (u->count > 0)
        memset(u->blocks, 0, u->count * sizeof(*u->blocks));
    list_init(&u->link);
    list_push(&c->usages, &u->link);
    usage_ask(u);
}

/* The loop is dead. */
void client_usages_free(struct client *c)
{
    list_for_each (pos, &c->usages)
        usage_free(container_of(pos, struct client_usage, link));
}
