#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/prng.h"
#include "base/state.h"
#include "base/text.h"
#include "meta/copy.h"

/*
 * The client id under which our writes go.
 *
 *     ASKING --given--> VALID --fenced--> FENCED --no write of it in flight--> ASKING
 *       |  ^
 *       |  +--timer--+
 *       +--refused--> REFUSED
 *
 * A write that may have been executed under the old id is never sent under a new one: it could be
 * executed twice, with somebody else's write in between. It ends with -EPERM (part.c). We only ask
 * for a new id when all writes of the old one are gone. So at any time, all numbers belong to one
 * id, and the windows start over with the next.
 */
static const uint32_t id_moves[] = {
    [CLIENT_ID_ASKING] = TO(CLIENT_ID_ASKING) | TO(CLIENT_ID_REFUSED) | TO(CLIENT_ID_VALID),
    [CLIENT_ID_REFUSED] = TO(CLIENT_ID_ASKING),
    [CLIENT_ID_VALID] = TO(CLIENT_ID_FENCED),
    [CLIENT_ID_FENCED] = TO(CLIENT_ID_ASKING),
};

static void client_id_move(struct client *c, enum client_id_state next)
{
    check(state_may_move(id_moves, c->id_state, next));
    check(next == CLIENT_ID_FENCED || c->named_count == 0);

    c->id_state = next;
}

static void client_id_ask(struct client *c)
{
    client_id_move(c, CLIENT_ID_ASKING);
    c->id = 0;
    c->id_call_is_done = false;
    memset(&c->id_call.command, 0, sizeof(c->id_call.command));
    c->id_call.command.kind = META_CLIENT_ADD;
    c->id_call.command.client_add.node = c->config.node;
    loop_random(c->loop, c->id_call.command.client_add.join_id,
                sizeof(c->id_call.command.client_add.join_id));
    c->config.meta->submit(c->config.meta, &c->id_call);
}

static void client_on_id(struct meta_call *call)
{
    struct client *c = container_of(call, struct client, id_call);

    c->id_call_is_done = true;
    if (c->start_revision == 0)
        c->start_revision = call->result.revision;
    loop_wake(c->loop, &c->id_task);
}

static void client_on_id_timer(struct loop_timer *timer)
{
    struct client *c = container_of(timer, struct client, id_timer);

    loop_wake(c->loop, &c->id_task);
}

static void client_tell_parts_of_id(struct client *c)
{
    list_for_each (pos, &c->parts_open)
        client_part_see_id(container_of(pos, struct client_part, link));
}

static void client_id_take(struct client *c)
{
    c->id = c->id_call.result.id;
    client_id_move(c, CLIENT_ID_VALID);
    client_tell_parts_of_id(c); /* first: these get the first numbers */
    client_lanes_see_id(c);
    client_paths_wake(c);
    client_holds_wake(c);
}

static void client_id_step(struct task *task)
{
    struct client *c = container_of(task, struct client, id_task);

    switch (c->id_state) {
    case CLIENT_ID_ASKING:
        if (!c->id_call_is_done)
            return;
        if (c->id_call.result.code == 0) {
            client_id_take(c);
            return;
        }
        log_warn("client", "no client id: %s code=%d", c->id_call.result.message,
                 c->id_call.result.code);
        client_id_move(c, CLIENT_ID_REFUSED);
        loop_timer_start(c->loop, &c->id_timer, loop_now(c->loop) + CLIENT_ID_RETRY_MS * NS_PER_MS);
        return;

    case CLIENT_ID_REFUSED:
        if (!loop_timer_is_running(&c->id_timer))
            client_id_ask(c);
        return;

    case CLIENT_ID_VALID:
        return;

    case CLIENT_ID_FENCED:
        if (c->named_count == 0 && !c->holds.is_retired)
            client_id_ask(c);
        return;
    }
}

void client_set_fenced(struct client *c)
{
    if (c->id_state != CLIENT_ID_VALID)
        return;

    if (!c->holds.is_retired)
        log_warn("client", "fenced id=%llu", (unsigned long long)c->id);
    client_id_move(c, CLIENT_ID_FENCED);
    c->status.fenced_total++;
    client_tell_parts_of_id(c);
    loop_wake(c->loop, &c->id_task);
}

/* ---- The map ---- */

static void client_on_map(struct map_feed *feed, const struct map *map)
{
    struct client *c = container_of(feed, struct client, feed);

    c->map = map;
    loop_wake(c->loop, &c->map_task);
}

/* A hash over what connections depend on: where the nodes are, and which OSDs live there. */
static uint64_t client_hash_addresses(const struct map *map)
{
    uint64_t hash = 0;

    for (uint32_t i = 0; i < map->nodes_count; i++) {
        const struct loop_addr *addr = &map->nodes[i].addr;
        hash = mix64(hash ^ map->nodes[i].id);
        hash = mix64(hash ^ get_u64(addr->ip));
        hash = mix64(hash ^ get_u64(addr->ip + 8) ^ (uint64_t)addr->port << 48);
    }
    for (uint32_t i = 0; i < map->osds_count; i++) {
        const struct map_osd *osd = &map->osds[i];
        hash = mix64(hash ^ osd->id ^ (uint64_t)osd->node << 32);
        hash = mix64(hash ^ osd->incarnation);
    }
    return hash;
}

/* Up to where an image may have data, while what it has lost is being deleted. */
static uint64_t tail_end(const struct client *c, const struct map_image *row)
{
    const struct map_note *note = map_note(c->map, row->id);

    return note != NULL && note->tail > row->size ? note->tail : row->size;
}

static void client_refresh_images(struct client *c)
{
    list_for_each (pos, &c->handles) {
        struct client_handle *h = container_of(pos, struct client_handle, link);
        const struct map_image *row = map_image(c->map, h->id);
        if (row != NULL && h->snapshot == 0)
            h->size = h->has_tail ? tail_end(c, row) : row->size;
        if (client_handle_lost_pen(h))
            h->read_epoch = row->epoch;
    }
}

/* ---- A map that is late for nothing ---- */

static void look_finish(struct client_look *l)
{
    list_remove(&l->link);
    loop_timer_stop(l->client->loop, &l->timer);
    l->done(l);
}

static void client_looks_see_map(struct client *c)
{
    for (struct list *pos = c->looks.next, *next; pos != &c->looks; pos = next) {
        struct client_look *l = container_of(pos, struct client_look, link);
        next = pos->next;
        if (c->map->revision >= l->call.result.revision)
            look_finish(l);
    }
}

static void look_on_deadline(struct loop_timer *timer)
{
    look_finish(container_of(timer, struct client_look, timer));
}

/* The first map may come later than the answer, by another connection. */
static void look_await_map(struct client *c, struct client_look *l)
{
    const struct meta_result *r = &l->call.result;

    loop_timer_init(&l->timer, look_on_deadline);
    if (r->code != 0 || (c->map != NULL && c->map->revision >= r->revision)) {
        look_finish(l);
        return;
    }
    list_push(&c->looks, &l->link);
    if (c->map == NULL || l->is_impatient)
        loop_timer_start(c->loop, &l->timer, l->call.deadline_ns);
}

static void look_on_answer(struct meta_call *call)
{
    struct client_look *l = container_of(call, struct client_look, call);

    look_await_map(l->client, l);
}

void client_look_start(struct client *c, struct client_look *l, uint64_t deadline_ns)
{
    list_init(&l->link);
    l->client = c;
    l->call = (struct meta_call){.loop = c->loop,
                                 .command = {.kind = META_LOOK},
                                 .deadline_ns = deadline_ns,
                                 .done = look_on_answer};
    c->config.meta->submit(c->config.meta, &l->call);
}

bool client_look_was_answered(const struct client_look *l)
{
    const struct map *map = l->client->map;

    return l->call.result.code == 0 && map != NULL && map->revision >= l->call.result.revision;
}

static void client_map_step(struct task *task)
{
    struct client *c = container_of(task, struct client, map_task);

    client_refresh_images(c);

    uint64_t hash = client_hash_addresses(c->map);
    if (hash != c->addresses_hash) {
        c->addresses_hash = hash;
        net_kick(c->config.net);
    }
    if (c->id_state == CLIENT_ID_VALID && map_client_is_fenced(c->map, c->id))
        client_set_fenced(c);

    list_for_each (pos, &c->parts_open)
        client_part_see_map(container_of(pos, struct client_part, link));
    client_fence_see_map(c);
    client_flattens_see_map(c);
    client_merges_see_map(c);
    client_pens_see_map(c);
    client_paths_wake(c);
    client_holds_wake(c);
    client_caches_wake(c, 0);
    client_looks_see_map(c);
    client_lanes_see_map(c);
}

const struct map *client_map(struct client *c)
{
    return c->map;
}

uint32_t client_home(const struct client *c)
{
    return c->config.home;
}

void client_report_visit(struct client *c, const struct visit *visit)
{
    if (c->config.meta->visit != NULL)
        c->config.meta->visit(c->config.meta, visit);
}

const struct map *client_map_since_start(struct client *c)
{
    const bool is_new =
        c->map != NULL && c->start_revision != 0 && c->map->revision >= c->start_revision;

    return is_new || c->config.node == 0 ? c->map : NULL; /* no node gives such a map to others */
}

/* ---- Where OSDs are ---- */

static struct client_osd *client_osd_find(struct client *c, uint32_t osd, uint32_t *place)
{
    uint32_t low = 0, high = c->osds_count;

    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        if (c->osds[mid].osd == osd)
            return &c->osds[mid];
        if (c->osds[mid].osd < osd)
            low = mid + 1;
        else
            high = mid;
    }
    *place = low;
    return NULL;
}

static void client_osd_note(struct client *c, uint32_t osd, uint32_t incarnation)
{
    uint32_t place = 0;
    struct client_osd *o = client_osd_find(c, osd, &place);

    if (o == NULL) {
        c->osds = mem_realloc(c->osds, (c->osds_count + 1) * sizeof(c->osds[0]));
        o = &c->osds[place];
        memmove(o + 1, o, (c->osds_count - place) * sizeof(*o));
        c->osds_count++;
        o->osd = osd;
    }
    o->incarnation = incarnation;
}

static bool client_addr_is_set(const struct loop_addr *addr)
{
    return addr->port != 0;
}

/* The address and the incarnation that was registered there come from the same map. */
int client_resolve(struct client *c, net_endpoint e, struct loop_addr *out)
{
    uint64_t id = net_endpoint_id(e);
    const struct map_node *node = NULL;

    if (c->map == NULL || id > UINT32_MAX)
        return -ENOENT;
    if (net_endpoint_kind(e) == NET_CONTROL || net_endpoint_kind(e) == NET_VOLUMES) {
        node = map_node(c->map, (uint32_t)id);
    } else if (net_endpoint_kind(e) == NET_OSD) {
        const struct map_osd *osd = map_osd(c->map, (uint32_t)id);
        if (osd != NULL) {
            node = map_node(c->map, osd->node);
            client_osd_note(c, osd->id, osd->incarnation);
        }
    }
    if (node == NULL || !client_addr_is_set(&node->addr))
        return -ENOENT;
    *out = node->addr;
    return 0;
}

/*
 * A refused connection proves one thing: the incarnation that was registered at the address we
 * tried is gone (R7). It is the one in the map that the address came from. The newest map may
 * already name its successor at another port. If we called that one dead, a new primary would skip
 * a wait that it needs.
 */
bool client_is_revoked(const struct client *c)
{
    return c->is_revoked;
}

/* No map will come any more, so whatever waits for one has to end. */
static void client_revoke(struct client *c)
{
    c->is_revoked = true;
    loop_wake(c->loop, &c->cancel_task);
    if (c->map != NULL)
        loop_wake(c->loop, &c->map_task);
}

void client_peer_lost(struct client *c, net_endpoint e, uint32_t incarnation, int why)
{
    if (why == -ENOENT && c->config.node == 0)
        client_revoke(c);
    if ((why != -ECONNREFUSED && why != -ETIMEDOUT) || net_endpoint_kind(e) != NET_OSD)
        return;

    uint32_t osd = (uint32_t)net_endpoint_id(e);
    if (why == -ETIMEDOUT) { /* somebody that we reach shall serve us */
        c->config.meta->report(c->config.meta, osd, incarnation, false);
        return;
    }
    uint32_t place = 0;
    const struct client_osd *o = client_osd_find(c, osd, &place);
    if (o != NULL)
        incarnation = o->incarnation;
    if (incarnation != 0)
        c->config.meta->report(c->config.meta, osd, incarnation, true);
}

/* ---- Open and close ---- */

void client_set_parts_max(struct client *c, uint32_t parts_max)
{
    check(list_empty(&c->lanes));

    c->config.parts_max = parts_max;
    c->parts_of_max[CLIENT_QUEUE_READS] = parts_max - parts_max / 4;
    c->parts_of_max[CLIENT_QUEUE_WRITES] = parts_max - parts_max / 4;
    c->parts_of_max[CLIENT_QUEUE_EXTENTS] = parts_max / 4;
    c->parts_of_max[CLIENT_QUEUE_ZEROS] = parts_max / 4;
}

int client_open(const struct client_config *config, struct client **out)
{
    check(config->loop != NULL && config->net != NULL && config->meta != NULL);

    struct client *c = mem_zalloc(sizeof(*c));

    c->config = *config;
    c->loop = config->loop;
    list_init(&c->handles);
    list_init(&c->fences);
    list_init(&c->snapshots);
    list_init(&c->usages);
    client_flattens_open(c);
    list_init(&c->pens);
    list_init(&c->paths);
    list_init(&c->caches);
    hash_init(&c->pens_by_image, 0);
    hash_init(&c->caches_by_image, 0);
    client_holds_init(c);
    list_init(&c->notices);
    list_init(&c->space_waits);
    list_init(&c->settling);
    list_init(&c->looks);
    list_init(&c->ops_open);
    list_init(&c->parts_open);
    list_init(&c->lanes);
    client_set_parts_max(c, config->parts_max != 0 ? config->parts_max : CLIENT_PARTS_DEFAULT);
    task_init(&c->map_task, client_map_step);
    task_init(&c->cancel_task, client_parts_see_cancel);
    task_init(&c->id_task, client_id_step);
    loop_timer_init(&c->id_timer, client_on_id_timer);

    c->feed.loop = c->loop;
    c->feed.on_map = client_on_map;
    config->meta->feed_add(config->meta, &c->feed);

    c->id_call.loop = c->loop;
    c->id_call.done = client_on_id;
    client_id_ask(c);
    *out = c;
    return 0;
}

/* A dead loop has forgotten our tasks and timers, and the feed's maps come no more. */
void client_close(struct client *c)
{
    struct list *link;

    while ((link = list_pop(&c->handles)) != NULL) {
        struct client_handle *h = container_of(link, struct client_handle, link);
        client_account_close(h->lane, h->account);
        free(h);
    }
    while (!list_empty(&c->fences))
        client_fence_free(container_of(c->fences.next, struct client_fence, link));
    client_snapshots_free(c);
    client_merges_free(c);
    client_usages_free(c);
    client_pens_close(c);
    client_caches_close(c);
    client_holds_deinit(c);
    client_notices_free(c);
    client_space_waits_free(c);
    client_lanes_free(c);
    pool_deinit(&c->legs);
    free(c->osds);
    free(c);
}

/* ---- Images ---- */

struct client_handle *client_handle_copy(const struct client_handle *like)
{
    struct client_handle *h = mem_zalloc(sizeof(*h));

    *h = (struct client_handle){.client = like->client,
                                .id = like->id,
                                .root = like->root,
                                .size = like->size,
                                .pool = like->pool,
                                .object_size = like->object_size,
                                .volume = like->volume};
    h->lane = client_lane_of(h->client, h->pool);
    h->account = client_account_open(h->lane, h->id);
    client_handle_set_epoch(h, like->epoch);
    list_init(&h->link);
    list_init(&h->writes);
    list_init(&h->flushes);
    list_init(&h->settling_link);
    list_push(&h->client->handles, &h->link);
    return h;
}

int client_image_open_row(struct client *c, const struct map_image *row, struct client_handle **out)
{
    if (row == NULL)
        return -ENOENT;
    const struct map_pool *pool = map_pool(c->map, row->pool);
    if (pool == NULL || pool->object_size == 0 || pool->object_size > META_OBJECT_SIZE_MAX)
        return -ENOENT;

    *out = client_handle_copy(&(struct client_handle){.client = c,
                                                      .id = row->id,
                                                      .root = row->root,
                                                      .size = row->size,
                                                      .pool = row->pool,
                                                      .object_size = pool->object_size,
                                                      .volume = row->volume,
                                                      .epoch = row->epoch});
    const struct map_host home = map_host_of_node(c->map, c->config.home);
    client_handle_set_host(*out, &home);
    return 0;
}

void client_handle_set_host(struct client_handle *h, const struct map_host *host)
{
    const struct map_attachment *a = map_attachment_for(h->client->map, h->id, host);

    h->attachment = a != NULL ? (uint32_t)a->id : 0;
}

void client_handle_set_tool(struct client_handle *h)
{
    const struct map_image *row = map_image(h->client->map, h->id);

    h->attachment = row != NULL && row->is_closed ? MAP_ATTACHMENT_TOOL : 0;
}

uint32_t client_handle_attachment(const struct client_handle *h)
{
    return h->attachment;
}

uint32_t client_handle_snapshot(const struct client_handle *h)
{
    return h->snapshot;
}

/* Of "IMAGE@SNAPSHOT"; NULL: there is none. */
static const struct map_image *image_before(const struct map *map, const char *name, const char *at)
{
    char image[META_NAME_MAX];

    if ((size_t)(at - name) >= sizeof(image))
        return NULL;
    memcpy(image, name, (size_t)(at - name));
    image[at - name] = '\0';
    return map_image_by_name(map, image);
}

int client_moment_open(struct client *c, uint64_t image, uint32_t snapshot,
                       struct client_handle **out)
{
    const struct map_snapshot *t = map_snapshot(c->map, snapshot);

    if (snapshot != 0 && (t == NULL || t->image != image))
        return -ENOENT;
    const int result = client_image_open_row(c, map_image(c->map, image), out);
    if (result == 0 && t != NULL) {
        (*out)->snapshot = t->id;
        (*out)->size = t->size;
    }
    return result;
}

static int client_snapshot_open(struct client *c, const char *name, const char *at,
                                struct client_handle **out)
{
    const struct map_image *row = image_before(c->map, name, at);
    const struct map_snapshot *t =
        row != NULL ? map_snapshot_by_name(c->map, row->id, at + 1) : NULL;

    return t != NULL ? client_moment_open(c, row->id, t->id, out) : -ENOENT;
}

int client_image_open(struct client *c, const char *name, struct client_handle **out)
{
    const char *at = strchr(name, '@');
    struct copy_order order;

    if (c->map == NULL)
        return -EAGAIN;
    if (at != NULL)
        return client_snapshot_open(c, name, at, out);
    const struct map_image *row = map_image_by_name(c->map, name);
    if (row != NULL && copy_order_of(c->map, row->name, &order))
        return -ENOENT;
    return client_image_open_row(c, row, out);
}

int client_tail_open(struct client *c, uint64_t image, struct client_handle **out)
{
    const struct map_image *row = c->map != NULL ? map_image(c->map, image) : NULL;
    int result = client_image_open_row(c, row, out);

    if (result == 0) {
        (*out)->has_tail = true;
        (*out)->size = tail_end(c, row);
    }
    return result;
}

int client_snapshot_find(const struct client_handle *h, const char *name, uint32_t *out)
{
    const struct map *map = h->client->map;
    const char *at = strchr(name, '@');
    const struct map_image *row = at != NULL ? image_before(map, name, at) : map_image(map, h->id);
    const struct map_snapshot *t =
        row != NULL ? map_snapshot_by_name(map, row->id, at != NULL ? at + 1 : name) : NULL;

    if (t == NULL)
        return -ENOENT;
    *out = t->id;
    return 0;
}

int client_volume_open(struct client *c, uint32_t volume, struct client_handle **out)
{
    if (c->map == NULL)
        return -EAGAIN;

    const struct map_volume *v = map_volume(c->map, volume);
    return v == NULL ? -ENOENT : client_image_open_row(c, map_image(c->map, v->image), out);
}

void client_handle_close(struct client_handle *h)
{
    check(h->ops_count == 0);

    client_account_close(h->lane, h->account);
    client_holes_forget(h->lane, h);
    client_caches_wake(h->client, h->id);
    list_remove(&h->settling_link);
    list_remove(&h->link);
    free(h);
}

uint64_t client_handle_size(const struct client_handle *h)
{
    return h->size;
}

struct client_grain client_handle_grain(const struct client_handle *h)
{
    const struct map_pool *pool = map_pool(h->client->map, h->pool);
    const uint32_t blocks =
        pool != NULL && pool->data_shards > 0 ? pool->data_shards * CODE_CHUNK : 1;

    return (struct client_grain){h->object_size, blocks * WIRE_BLOCK};
}

uint64_t client_handle_id(const struct client_handle *h)
{
    return h->id;
}

uint64_t client_handle_identity(const struct client_handle *h)
{
    const struct map_note *note = map_note(h->client->map, h->id);
    const struct map_snapshot *t = map_snapshot(h->client->map, h->snapshot);

    return (note != NULL && note->first_id != 0 ? note->first_id : h->id) ^
           (t != NULL ? t->made_ms << 20 : 0);
}

const struct map_note *client_handle_note(const struct client_handle *h)
{
    return h->client->map != NULL ? map_note(h->client->map, h->id) : NULL;
}

bool client_handle_is_snapshot(const struct client_handle *h)
{
    return h->snapshot != 0;
}

uint32_t client_handle_epoch(const struct client_handle *h)
{
    return h->epoch;
}

void client_handle_begin_anew(struct client_handle *h)
{
    const struct map_image *row = h->client->map != NULL ? map_image(h->client->map, h->id) : NULL;

    check(h->ops_count == 0 && !h->has_pen);
    if (row != NULL && map_hidden(h->client->map, h->id) == NULL) /* it would read old data */
        client_handle_set_epoch(h, row->epoch);
}

void client_handle_set_epoch(struct client_handle *h, uint32_t epoch)
{
    h->epoch = h->read_epoch = epoch;
}

static const struct map_image *image_ended(const struct client_handle *h)
{
    const struct map_image *row = h->client->map != NULL ? map_image(h->client->map, h->id) : NULL;

    return row != NULL && row->epoch > h->epoch ? row : NULL;
}

bool client_handle_lost_pen(const struct client_handle *h)
{
    const struct map_image *row = image_ended(h);

    return row != NULL && row->pen_since != 0 && h->epoch >= row->pen_since;
}

bool client_handle_is_fenced(const struct client_handle *h)
{
    return h->client->is_revoked || (image_ended(h) != NULL && !client_handle_lost_pen(h));
}

/* ---- Status ---- */

void client_status(struct client *c, struct client_status *out)
{
    uint64_t now = loop_now(c->loop);

    if (!list_empty(&c->ops_open)) {
        const struct client_op *oldest =
            container_of(c->ops_open.next, struct client_op, open_link);
        if (now - oldest->started_ns > c->status.stall_ns_max)
            c->status.stall_ns_max = now - oldest->started_ns;
    }
    *out = c->status;
    out->id = c->id_state == CLIENT_ID_VALID ? c->id : 0;
    out->parts_in_flight = client_lanes_count_parts(c);
    c->status.stall_ns_max = 0;
}

#define OF(member) METRIC_OF(struct client_status, member)

static const struct metric_field client_fields[] = {
    {"client_operations_total", METRIC_COUNTER, OF(ops_total),
     .help = "Image operations started by this node's gateways."},
    {"client_operations_in_flight", METRIC_GAUGE, OF(ops_in_flight),
     .help = "Image operations in flight."},
    {"client_requests_total", METRIC_COUNTER, OF(parts_total),
     .help = "Requests to OSDs; an operation is split into one per object."},
    {"client_requests_in_flight", METRIC_GAUGE, OF(parts_in_flight),
     .help = "OSD requests in flight."},
    {"client_retries_total", METRIC_COUNTER, OF(retries_total),
     .help = "Requests retried because an OSD was down, unresponsive or not ready."},
    {"client_stall_seconds", METRIC_GAUGE, OF(stall_ns_max), .divisor = 1000000000,
     .help = "Longest operation latency, including pending operations, since the last scrape."},
    {"client_crc_errors_total", METRIC_COUNTER, OF(crc_errors_total),
     .help = "Replies that failed their checksum and were retried."},
    {"client_joined_writes_total", METRIC_COUNTER, OF(joined_writes_total),
     .help = "Erasure-coded writes merged with the preceding write."},
    {"client_shard_reads_total", METRIC_COUNTER, OF(shard_reads_total),
     .help = "Erasure-coded reads served directly by shards."},
    {"client_shard_reads_in_vain_total", METRIC_COUNTER, OF(shard_reads_in_vain_total),
     .help = "Direct shard reads retried at the primary after a concurrent write or a failure."},
    {"client_near_reads_total", METRIC_COUNTER, OF(near_reads_total),
     .help =
         "Local reads: served by a replica on this node, or by one shard, instead of the primary."},
    {"client_near_reads_in_vain_total", METRIC_COUNTER, OF(near_reads_in_vain_total),
     .help = "Local reads retried at the primary after a concurrent write or a cluster change."},
    {"client_cached_writes_total", METRIC_COUNTER, OF(cached_writes_total),
     .help = "Writes acknowledged from the write-back cache."},
    {"client_cache_losses_total", METRIC_COUNTER, OF(cache_losses_total),
     .help = "Times that cached writes were lost before a flush. The log names the image."},
    {"client_fenced_total", METRIC_COUNTER, OF(fenced_total),
     .help = "Times that the cluster fenced this node's gateways as dead."},
};

const struct metric_table client_metrics = {"Gateways as clients of OSDs", NULL,
                                            sizeof(struct client_status), client_fields,
                                            COUNT_OF(client_fields)};
