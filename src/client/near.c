#include "client/internal.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/prng.h"
#include "meta/level.h"

/*
 * Local ("near") reads, which bypass the primary (C17 in README.md, which has the argument).
 *
 * The client that holds an image's write lease (the *pen*) reads from the replica on its own node,
 * so that no data crosses the network. If the pool has several replicas in each site, one in the
 * client's site will do too. In an erasure-coded pool, it asks only the shard that has
 * the data. This is a shortcut, tried once, or twice if the checksums did not match: after any other
 * failure, the data is read from the primary. A volume has no write lease, so the primary confirms
 * its local reads (confirm.c).
 *
 * Only a handle that has itself taken the lease reads this way. If our machine is paused with its
 * clock, the lease may move unnoticed, and other handles must then see the new holder's data. For
 * the same reason they ask a primary on our own node to renew its read leases first (osd/fresh.h).
 *
 * A client host has no location, and so always reads from the primary.
 */

enum {
    NEAR_REFUSED_MS = 20, /* it is left alone for so long, if it is behind, … */
    NEAR_SLOW_MS = 10000, /* … or slow */
};

/* ---- What we have written ---- */

static struct client_writing *writing_of(const struct client_part *p)
{
    const uint64_t key = mix64(p->op->handle->id) + p->object;

    return &p->client->near.writing[key % CLIENT_WRITING_PLACES];
}

void client_near_write_begins(const struct client_part *p)
{
    struct client_writing *w = writing_of(p);

    w->open++;
    w->begun++;
}

void client_near_write_ends(const struct client_part *p)
{
    writing_of(p)->open--;
}

void client_near_hear(struct client *c, const struct rpc_call *call)
{
    if (call->answered && call->reply_revision > c->near.revision)
        c->near.revision = call->reply_revision;
}

/* ---- That the pen stays ---- */

static void stay_on_answer(struct rpc_call *call)
{
    struct client_stay *s = container_of(call, struct client_stay, call);

    s->is_asking = false;
    client_near_hear(s->client, call);
    if (call->status != 0)
        return;
    s->epoch = get_u32(s->body + 8);
    s->end_ns = s->asked_ns + WIRE_PEN_STAY_MS * NS_PER_MS;
}

static void stay_ask(struct client_stay *s, const struct map_image *image)
{
    struct client *c = s->client;
    const struct map_pg *pg = map_pg(c->map, map_pg_of(map_pool(c->map, image->pool), image, 0));
    const struct map_osd *osd = pg != NULL && pg->active ? map_osd(c->map, pg->primary) : NULL;

    s->asked_ns = loop_now(c->loop);
    if (osd == NULL || !osd->up)
        return;
    put_u64(s->body, image->id);
    put_u32(s->body + 8, image->epoch);
    rpc_call_clear(&s->call);
    s->call.to = net_endpoint_make(NET_OSD, osd->id);
    s->call.kind = WIRE_OSD_PEN;
    s->call.to_incarnation = osd->incarnation;
    s->call.revision = c->map->revision;
    s->call.body = (struct slice){s->body, sizeof(s->body)};
    s->call.deadline_ns = s->asked_ns + CLIENT_TRY_MS * NS_PER_MS;
    s->call.done = stay_on_answer;
    s->is_asking = true;
    rpc_call_start(c->config.net, &s->call);
}

/* The promise is renewed when half of it is over, and only by reads. */
static bool pen_stays(struct client *c, const struct client_handle *h)
{
    const struct map_image *image = map_image(c->map, h->id);
    struct client_stay *s = client_pen_stay(c, image);
    const uint64_t now = loop_now(c->loop);

    if (s == NULL)
        return false;
    if (!s->is_asking && now >= s->asked_ns + WIRE_PEN_STAY_MS * NS_PER_MS / 2)
        stay_ask(s, image);
    return s->epoch == image->epoch && (now < s->end_ns || !RULE(end_of_promise));
}

/* ---- Who may trust our clock ---- */

/* By our map, nobody has taken the write lease from this handle. */
static bool handle_is_writer(const struct client_handle *h)
{
    const struct client *c = h->client;
    const struct map_image *image = h->has_pen ? map_image(c->map, h->id) : NULL;

    return image != NULL && image->pen == c->id && image->epoch == h->epoch;
}

/* We may have been paused with the primary, or get our map from its node. */
static bool may_have_missed_failover(const struct client *c, uint32_t primary)
{
    const struct map_osd *osd = map_osd(c->map, primary);

    return (osd != NULL && osd->node == c->config.home) ||
           (meta_map_is_in_doubt(c->config.meta, loop_turn_ns(c->loop)) && RULE(fresh_in_doubt));
}

uint32_t client_fresh_flag(const struct client_handle *h, uint32_t primary)
{
    const struct client *c = h->client;
    const bool is_needed = may_have_missed_failover(c, primary) && h->snapshot == 0 &&
                           c->map->level >= META_LEVEL_FRESH_READS && !handle_is_writer(h);

    return is_needed && RULE(fresh_local_read) ? WIRE_OSD_FRESH : 0;
}

/* ---- Reading ---- */

/* Disks that rotate gain more by sharing the work than the network costs. */
static bool may_be_read(const struct map_osd *osd)
{
    return osd->up && strcmp(osd->class, "hdd") != 0;
}

/* A member in our failure domain, if the primary is in another one. PGs take turns among them. */
static const struct map_osd *member_in_site(const struct client_part *p, const struct map_pg *pg)
{
    const struct client *c = p->client;
    const struct map_pool *pool = map_pool(c->map, (uint32_t)(pg->id >> 32));
    const struct map_node *home = pool->per_domain > 1 ? map_node(c->map, c->config.home) : NULL;
    const struct map_osd *members[META_MEMBERS_MAX];
    uint32_t count = 0;

    for (uint32_t i = 0; home != NULL && i < pg->set_count; i++) {
        const struct map_osd *osd = map_osd(c->map, pg->set[i]);
        const struct map_node *node = osd != NULL ? map_node(c->map, osd->node) : NULL;
        if (node == NULL || !map_domain_is_same(node->location, home->location, pool->domain))
            continue;
        if (osd->id == p->route.primary)
            return NULL;
        if (may_be_read(osd))
            members[count++] = osd;
    }
    return count > 0 ? members[(uint32_t)pg->id % count] : NULL;
}

static const struct map_osd *near_member(const struct client_part *p)
{
    const struct client *c = p->client;
    const struct map_pg *pg = map_pg(c->map, p->route.pg);
    const struct map_osd *near = NULL;

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *osd = map_osd(c->map, pg->set[i]);
        if (osd == NULL || osd->node != c->config.home)
            continue;
        if (osd->id == p->route.primary)
            return NULL;
        if (may_be_read(osd))
            near = osd;
    }
    return near != NULL ? near : member_in_site(p, pg);
}

static bool near_may_help(const struct client_part *p)
{
    const struct client *c = p->client;

    return p->route.serves && map_config(c->map, SETTING_READ_NEAR_MAX) != 0 &&
           loop_turn_ns(c->loop) >= c->near.paused_ns;
}

bool client_near_begin(struct client_part *p, const struct map_osd *osd)
{
    const struct client_handle *h = p->op->handle;

    if (!handle_is_writer(h) && RULE(near_only_for_writer))
        return false;
    if (h->volume != 0 || h->snapshot != 0 || !near_may_help(p) || !pen_stays(p->client, h))
        return false;
    const struct client_writing *w = writing_of(p);
    if (w->open > 0 && RULE(near_beside_writes)) {
        MARK(near_read_would_meet_a_write);
        return false;
    }
    p->near = osd->id;
    p->writes_begun = w->begun;
    p->client->near.copy_reads += !p->route.is_coded;
    return true;
}

/* Many reads at once go to the primaries: all disks together do more than ours. */
const struct map_osd *client_near_begin_copy(struct client_part *p)
{
    struct client *c = p->client;

    if (c->config.home == 0 || host_is_client(c->config.home) || p->len > WIRE_NEAR_LEN_MAX ||
        c->near.copy_reads >= map_config(c->map, SETTING_READ_NEAR_MAX))
        return NULL;
    const struct map_osd *osd = near_member(p);
    if (osd == NULL || client_near_begin(p, osd))
        return osd;
    if (!near_may_help(p) || !client_confirm_begin(p))
        return NULL;
    p->near = osd->id;
    c->near.copy_reads++;
    return osd;
}

uint64_t client_near_revision(const struct client_part *p)
{
    const struct client *c = p->client;

    return p->near != 0 && c->near.revision > c->map->revision && RULE(revision_heard)
               ? c->near.revision
               : c->map->revision;
}

bool client_near_end(struct client_part *p, int status)
{
    struct client *c = p->client;
    const bool is_overtaken =
        p->confirm != NULL ? !client_confirm_end(p, status == 0)
                           : writing_of(p)->begun != p->writes_begun && RULE(near_before_writes);

    p->near = 0;
    c->near.copy_reads -= !p->route.is_coded;
    MARK_IF(status == 0 && is_overtaken, near_read_is_overtaken_by_a_write);
    if (status == 0 && !is_overtaken) {
        MARK(read_is_answered_near);
        c->status.near_reads_total++;
        return true;
    }
    c->status.near_reads_in_vain_total++;
    if (status == 0 || !p->has_had_shortcut)
        return false;
    const uint64_t ms = status == -ETIMEDOUT ? NEAR_SLOW_MS : NEAR_REFUSED_MS;
    const uint64_t until_ns = loop_turn_ns(c->loop) + ms * NS_PER_MS;
    if (until_ns > c->near.paused_ns)
        c->near.paused_ns = until_ns;
    return false;
}
