/*
 * The state as seen by a process that is no node: it follows any node's map and sends commands to
 * any node, which pass them on. The parts are the node's own (calls, feeds, follow); what differs
 * is who can be asked.
 */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "meta/calls.h"
#include "meta/map/feeds.h"
#include "meta/map/follow.h"
#include "meta/meta.h"
#include "meta/migrate.h"
#include "meta/reports.h"

struct meta_remote {
    struct meta_access access; /* First: an access pointer is a meta_remote pointer. */
    struct loop *loop;
    struct net *net;
    struct loop_addr *contacts;
    uint32_t contacts_count;
    uint32_t leader; /* as the node we follow says */
    struct migration migration;
    struct feeds feeds;
    struct calls calls;
    struct follow follow;
    struct reports reports;
    char user[META_ORIGIN_TEXT_MAX], tool[META_ORIGIN_TEXT_MAX];
};

static struct meta_remote *remote_of(struct meta_access *a)
{
    return (struct meta_remote *)a;
}

/* Contacts first, then the nodes of the map. */
static bool any_node(struct meta_remote *m, uint32_t place, net_endpoint *out)
{
    const struct map *map = feeds_map(&m->feeds);
    uint32_t nodes = map == NULL ? 0 : map->nodes_count;

    if (m->contacts_count + nodes == 0)
        return false;
    place %= m->contacts_count + nodes;
    *out = place < m->contacts_count
               ? meta_contact_endpoint(place)
               : net_endpoint_make(NET_CONTROL, map->nodes[place - m->contacts_count].id);
    return true;
}

static bool follow_upstream(void *arg, uint32_t place, uint32_t failures, net_endpoint *out)
{
    (void)failures;
    return any_node(arg, place, out);
}

/* To the leader if it is known and answers; else to anybody, who will pass it on. */
static enum calls_route route(void *arg, uint32_t attempts, net_endpoint *to)
{
    struct meta_remote *m = arg;
    const struct map *map = feeds_map(&m->feeds);

    if (attempts == 0 && m->leader != 0 && map != NULL && map_node(map, m->leader) != NULL) {
        *to = net_endpoint_make(NET_CONTROL, m->leader);
        return CALLS_THERE;
    }
    return any_node(m, attempts, to) ? CALLS_THERE : CALLS_NOWHERE;
}

static void on_queued(void *arg)
{
    (void)arg;
    never("a client process leads nothing");
}

static void on_leader(void *arg, uint32_t leader)
{
    struct meta_remote *m = arg;
    m->leader = leader;
}

static bool may_send(void *arg)
{
    (void)arg;
    return true;
}

void meta_remote_introduce(struct meta_remote *m, const char *user, const char *tool)
{
    snprintf(m->user, sizeof(m->user), "%s", user);
    snprintf(m->tool, sizeof(m->tool), "%s", tool);
}

static void sign(void *arg, struct meta_origin *origin)
{
    struct meta_remote *m = arg;
    const struct map *map = feeds_map(&m->feeds);

    if (m->tool[0] != '\0' && map != NULL)
        *origin =
            (struct meta_origin){.actor = {.via = "native", .claim = m->user}, .action = m->tool};
}

static const struct map *current_map(void *arg)
{
    struct meta_remote *m = arg;
    return m->migration.withheld != NULL ? m->migration.withheld : feeds_map(&m->feeds);
}

static void on_map(void *arg, const struct map *map, struct slice rows, bool whole)
{
    struct meta_remote *m = arg;

    (void)rows, (void)whole;
    if (migration_withholds(&m->migration, map)) { /* only a node of release 0.5 passes it on */
        migration_note_held(&m->migration, loop_now(m->loop));
        return;
    }
    feeds_publish(&m->feeds, map);
    net_kick(m->net);
}

bool meta_remote_has_version_problem(const struct meta_remote *m, struct problem *p)
{
    if (migration_is_held(&m->migration, p))
        return true;
    if (feeds_map(&m->feeds) != NULL || !m->follow.has_met_other_version)
        return false;
    problem_other_version(p);
    return true;
}

int meta_remote_resolve(struct meta_remote *m, net_endpoint e, struct loop_addr *out)
{
    const struct map *map = feeds_map(&m->feeds);
    uint64_t id = net_endpoint_id(e);
    uint64_t place = id - net_endpoint_id(meta_contact_endpoint(0));

    if (net_endpoint_kind(e) == NET_CONTROL && id >> 48 != 0) {
        if (place >= m->contacts_count)
            return -ENOENT;
        *out = m->contacts[place];
        return 0;
    }
    if (map == NULL)
        return -ENOENT;
    if (net_endpoint_kind(e) == NET_OSD) {
        const struct map_osd *o = map_osd(map, (uint32_t)id);
        id = o == NULL ? 0 : o->node;
    } else if (net_endpoint_kind(e) != NET_CONTROL) {
        return -ENOENT;
    }
    const struct map_node *n = map_node(map, (uint32_t)id);
    if (n == NULL || n->addr.port == 0)
        return -ENOENT;
    *out = n->addr;
    return 0;
}

/* ---- Reports ---- */

/* Whom a client does not reach is no node's business. */
static uint32_t report_receiver(void *arg, const struct report *r)
{
    struct meta_remote *m = arg;
    return r->refused ? m->leader : 0;
}

static void access_report(struct meta_access *a, uint32_t osd, uint32_t incarnation, bool refused)
{
    reports_send(&remote_of(a)->reports, osd, incarnation, refused);
}

/* ---- Access and life ---- */

static void access_submit(struct meta_access *a, struct meta_call *c)
{
    calls_submit(&remote_of(a)->calls, c);
}

static void access_feed_add(struct meta_access *a, struct map_feed *f)
{
    feeds_add(&remote_of(a)->feeds, f);
}

static void access_feed_remove(struct meta_access *a, struct map_feed *f)
{
    feeds_remove(&remote_of(a)->feeds, f);
}

struct meta_access *meta_remote_access(struct meta_remote *m)
{
    return &m->access;
}

int meta_remote_open(const struct meta_remote_config *config, struct meta_remote **out)
{
    struct meta_remote *m = mem_zalloc(sizeof(*m));

    check(config->loop != NULL && config->net != NULL);
    m->access = (struct meta_access){
        .submit = access_submit, access_feed_add, access_feed_remove, access_report};
    m->loop = config->loop;
    m->net = config->net;
    m->contacts_count = config->contacts_count;
    m->contacts = mem_zalloc((config->contacts_count + 1) * sizeof(*m->contacts));
    if (config->contacts_count > 0)
        memcpy(m->contacts, config->contacts, config->contacts_count * sizeof(*m->contacts));
    feeds_init(&m->feeds, m->loop);
    m->calls = (struct calls){.loop = m->loop,
                              .net = m->net,
                              .route = route,
                              .queued = on_queued,
                              .leader = on_leader,
                              .may_send = may_send,
                              .sign = sign,
                              .arg = m};
    calls_init(&m->calls);
    m->follow = (struct follow){.loop = m->loop,
                                .net = m->net,
                                .upstream = follow_upstream,
                                .base = current_map,
                                .on_map = on_map,
                                .leader = on_leader,
                                .doubt_ns = &m->access.map_doubt_ns,
                                .arg = m};
    follow_init(&m->follow);
    m->reports.loop = m->loop;
    m->reports.net = m->net;
    m->reports.receiver = report_receiver;
    m->reports.arg = m;
    follow_run(&m->follow, true);
    *out = m;
    return 0;
}

void meta_remote_close(struct meta_remote *m)
{
    follow_deinit(&m->follow);
    calls_deinit(&m->calls);
    feeds_deinit(&m->feeds);
    migration_deinit(&m->migration);
    free(m->contacts);
    free(m);
}
