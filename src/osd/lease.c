#include "osd/lease.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/fresh.h"
#include "osd/internal.h"
#include "osd/osd.h"
#include "osd/pg.h"
#include "osd/recovery/recovery.h"
#include "osd/space.h"
#include "osd/wire.h"

/*
 * Leases (R7): every needed member permits the primary to answer reads, for a time L from the
 * moment the request for the lease was *sent*. One message from one OSD to another has the list of
 * PGs and epochs it is about, so both have agreed on exactly these.
 *
 * Each member has a queue of PGs that it is to be asked for. All that we lead come into it once a
 * period, and a PG whose reign begins, or gets another member, at once. One message is under way to
 * each member, with as many PGs as it has room for; its answer lets the next one go.
 *
 * A member remembers until when it has granted a lease. If it becomes the primary of that PG, it
 * waits until its last grant has run out by its own clock, which may be slower: L(1 + 2 drift)
 * (R6a). L is in the request: the OSD that asks says how long it will use the lease, so settings
 * may differ. A restart forgets the grants; none of them was for more than OSD_LEASE_MS, and soon it
 * is known who alone can hold one (osd_grants_settle()). No wait is needed for a grant to an
 * incarnation that is known to be dead, or that gave the lease back.
 */

enum {
    LEASE_DRIFT_PERCENT = 1,
    LEASE_ITEMS_MIN = 16, /* there is memory for */
};

static_assert((int)WIRE_LEASE_REPLY_MAX <= (int)NET_BODY_INLINE, "the answer is copied by the net");

struct osd_lease_call {
    struct osd_lease_call *next;
    struct osd *osd;
    uint32_t to;
    uint64_t *queue; /* PGs, the next one last: those that began just now go first */
    uint32_t queue_count, queue_size;
    bool is_behind; /* a period has begun, and messages had no room for all of the last one */
    bool busy;
    bool is_behind_writes; /* the last request was late, but the member acknowledged writes */
    uint32_t number;       /* of the last request (osd.lease_last) */
    uint64_t sent_ns;
    uint64_t unanswered_ns[OSD_SILENT]; /* when the last ones in a row were sent; 0: answered */
    struct rpc_call call;
    uint8_t *body;
    uint32_t count, room; /* items in it, and how many it has memory for */
    uint8_t answer[WIRE_LEASE_REPLY_MAX];
};

/* ---- Got from others ---- */

static struct osd_lease *lease_of(struct osd_pg *pg, uint32_t osd)
{
    struct osd_lease *free_slot = NULL;

    for (uint32_t i = 0; i < pg->leases_count; i++) {
        if (pg->leases[i].osd == osd)
            return &pg->leases[i];
        uint32_t holder = pg->leases[i].osd;
        if (!osd_pg_in_set(pg, holder) && holder != pg->pending_add)
            free_slot = &pg->leases[i];
    }
    if (pg->leases_count < OSD_MEMBERS_MAX)
        free_slot = &pg->leases[pg->leases_count++];
    if (free_slot != NULL)
        *free_slot = (struct osd_lease){.osd = osd};
    return free_slot;
}

static inline const struct osd_lease *lease_find(const struct osd_pg *pg, uint32_t osd)
{
    for (const struct osd_lease *l = pg->leases; l < pg->leases + pg->leases_count; l++) {
        if (l->osd == osd)
            return l;
    }
    return NULL;
}

bool osd_leased(const struct osd_pg *pg)
{
    uint32_t need[OSD_MEMBERS_MAX];
    uint32_t count = osd_pg_need(pg, NULL, need);
    uint64_t now = loop_now(pg->osd->loop);

    if (MUTANT(no_lease_check))
        return true;
    for (uint32_t i = 0; i < count; i++) {
        if (need[i] == pg->pending_add && MUTANT(joiner_lease_not_needed))
            continue;
        const struct osd_lease *l = lease_find(pg, need[i]);
        if (l == NULL || l->sent_ns == 0 || now >= l->sent_ns + pg->osd->lease_ns)
            return false;
    }
    return true;
}

bool osd_leased_since(const struct osd_pg *pg, uint32_t number)
{
    uint32_t need[OSD_MEMBERS_MAX];
    const uint32_t count = osd_pg_need(pg, NULL, need);

    for (uint32_t i = 0; i < count; i++) {
        const struct osd_lease *l = lease_find(pg, need[i]);
        if (l == NULL || (int32_t)(l->number - number) <= 0)
            return false;
    }
    return true;
}

bool osd_pg_has_heard(const struct osd_pg *pg, uint32_t osd, uint64_t since_ns)
{
    const struct osd_lease *l = lease_find(pg, osd);

    return l != NULL && l->sent_ns >= since_ns;
}

/* A connection that fails at once counts too, but no faster than requests time out. */
static void lease_note_silence(struct osd_lease_call *c)
{
    const uint64_t wait_ns = OSD_SILENT * c->osd->lease_ns / OSD_LEASE_WAITS;
    const bool has_failed = c->call.status == -EPIPE || c->call.status == -ECONNREFUSED;

    if ((c->call.status != -ETIMEDOUT && !has_failed) || c->call.answered) {
        memset(c->unanswered_ns, 0, sizeof(c->unanswered_ns));
        return;
    }
    if (has_failed && c->unanswered_ns[0] != 0 && c->sent_ns < c->unanswered_ns[0] + wait_ns)
        return;
    memmove(c->unanswered_ns + 1, c->unanswered_ns, (OSD_SILENT - 1) * sizeof(c->unanswered_ns[0]));
    c->unanswered_ns[0] = c->sent_ns;
}

/* A member whose request memory is full leaves a request in the socket, behind our writes. */
static void lease_note_delay(struct osd_lease_call *c)
{
    const uint64_t wait_ns = c->osd->lease_ns / OSD_LEASE_WAITS, now = loop_now(c->osd->loop);

    c->is_behind_writes = now >= c->sent_ns + wait_ns &&
                          osd_peer(c->osd, c->to)->acked_ns + wait_ns / 2 > now &&
                          RULE(wait_for_lease_behind_writes);
}

/*
 * How many requests in a row it has not answered, each in a second, of those that were sent since
 * it is needed. At OSD_SILENT we do not reach it, whatever the leader says: soon its lease runs
 * out, and with it our reads, also where nobody writes.
 */
uint32_t osd_pg_unanswered(const struct osd_pg *pg, uint32_t osd)
{
    const struct osd_lease_call *c = pg->osd->lease_calls;
    uint32_t count = 0;

    while (c != NULL && c->to != osd)
        c = c->next;
    if (c == NULL || c->call.to_incarnation != osd_incarnation_of(pg->osd, osd))
        return 0;
    while (count < OSD_SILENT && c->unanswered_ns[count] != 0 &&
           c->unanswered_ns[count] >= pg->asking_ns)
        count++;
    return count;
}

static void lease_take(struct osd_lease_call *c, struct wire_lease_item item, uint32_t grant)
{
    struct osd *o = c->osd;
    struct osd_pg *pg = osd_pg_find(o, item.pg);

    if (grant == WIRE_LEASE_REFUSED || pg == NULL || !osd_pg_acting(pg))
        return;
    /* The reign may have changed hands and come back since it was sent. */
    if (item.epoch < pg->view.activated && RULE(reign_of_leases)) {
        MARK(lease_of_an_earlier_reign);
        return;
    }
    struct osd_lease *l = lease_of(pg, c->to);
    if (l == NULL)
        return;
    uint64_t from_ns = MUTANT(lease_from_answer) ? loop_now(o->loop) : c->sent_ns;
    if (from_ns > l->sent_ns)
        l->sent_ns = from_ns;
    l->number = c->number;
    if (pg->pending_add == c->to)
        osd_pg_wake(pg);
}

/* Without a space report, a grant tells only roughly how full the disk is. */
static void lease_guess_space(struct osd_lease_call *c, uint32_t grant)
{
    static const struct osd_tiers tiers[] = {
        [WIRE_LEASE_GRANTED] = {OSD_TIER_CLIENT, OSD_TIER_CLIENT},
        [WIRE_LEASE_GRANTED_FULL] = {OSD_TIER_REPAIR, OSD_TIER_CLIENT},
        [WIRE_LEASE_GRANTED_TIGHT] = {OSD_TIER_NONE, OSD_TIER_TRANSIENT},
    };

    if (grant != WIRE_LEASE_REFUSED)
        osd_peer(c->osd, c->to)->space.tiers = tiers[grant];
}

static void lease_on_answer(struct rpc_call *call)
{
    struct osd_lease_call *c = container_of(call, struct osd_lease_call, call);
    struct osd *o = c->osd;
    struct wire_lease_reply reply;

    c->busy = false;
    lease_note_silence(c);
    lease_note_delay(c);
    if (c->unanswered_ns[OSD_SILENT - 1] != 0) {
        list_for_each (pos, &o->ours)
            osd_pg_wake(container_of(pos, struct osd_pg, ours_link));
    }
    reply.count = c->count;
    if (call->status != 0 || !wire_lease_reply_decode(call->reply_body, &reply)) {
        c->queue_count = 0; /* the next period asks anew */
        return;
    }
    if (reply.has_reports) {
        osd_disk_report_take(o, c->to, reply.space);
        osd_load_report_take(o, c->to, reply.load);
    }
    for (uint32_t i = 0; i < c->count; i++) {
        lease_take(c, wire_lease_item_decode(c->body, i), reply.grants[i]);
        if (!reply.has_reports)
            lease_guess_space(c, reply.grants[i]);
    }
    osd_fresh_wake(o);
    if (c->queue_count > 0) {
        o->leases_wanted = true;
        loop_wake(o->loop, &o->task);
    }
}

static struct osd_lease_call *lease_call(struct osd *o, uint32_t to)
{
    struct osd_peer *peer = osd_peer(o, to);

    if (peer->lease_call == NULL) {
        struct osd_lease_call *c = mem_zalloc(sizeof(*c));
        c->osd = o;
        c->to = to;
        c->next = o->lease_calls;
        o->lease_calls = peer->lease_call = c;
    }
    return peer->lease_call;
}

static void lease_queue(struct osd_lease_call *c, uint64_t pg)
{
    if (c->queue_count == c->queue_size) {
        c->queue_size = c->queue_size == 0 ? LEASE_ITEMS_MIN : 2 * c->queue_size;
        c->queue = mem_realloc(c->queue, c->queue_size * sizeof(c->queue[0]));
    }
    c->queue[c->queue_count++] = pg;
}

/* To each OSD that it needs; but, with a new period, to none that is behind with the last one. */
static void lease_queue_pg(const struct osd_pg *pg, bool is_period)
{
    uint32_t need[OSD_MEMBERS_MAX];
    uint32_t count = osd_pg_need(pg, NULL, need);

    for (uint32_t i = 0; i < count; i++) {
        struct osd_lease_call *c = lease_call(pg->osd, need[i]);
        if (!is_period || !c->is_behind)
            lease_queue(c, pg->id);
    }
}

void osd_lease_want(const struct osd_pg *pg)
{
    struct osd *o = pg->osd;

    lease_queue_pg(pg, false);
    o->leases_wanted = true;
    loop_wake(o->loop, &o->task);
}

void osd_leases_renew(struct osd *o)
{
    for (struct osd_lease_call *c = o->lease_calls; c != NULL; c = c->next)
        c->is_behind =
            c->queue_count >= (c->count == WIRE_LEASE_ITEMS_MAX ? 1 : WIRE_LEASE_ITEMS_MAX);
    list_for_each (pos, &o->ours) {
        const struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        if (osd_pg_acting(pg))
            lease_queue_pg(pg, true);
    }
    o->leases_wanted = true;
}

static bool lease_needs(const struct osd_pg *pg, uint32_t osd)
{
    uint32_t need[OSD_MEMBERS_MAX];
    uint32_t count = osd_pg_need(pg, NULL, need);

    for (uint32_t i = 0; i < count; i++) {
        if (need[i] == osd)
            return true;
    }
    return false;
}

static void lease_make_room(struct osd_lease_call *c)
{
    uint32_t count = c->queue_count < WIRE_LEASE_ITEMS_MAX ? c->queue_count : WIRE_LEASE_ITEMS_MAX;
    uint32_t room = c->room == 0 ? LEASE_ITEMS_MIN : c->room;

    while (room < count)
        room *= 2;
    if (room > c->room)
        c->body = mem_realloc(c->body, wire_lease_size(room));
    c->room = room;
}

/* As much of its queue as one message has room for, without those that need it no longer. */
static void lease_fill(struct osd_lease_call *c)
{
    struct osd *o = c->osd;

    lease_make_room(c);
    c->count = 0;
    while (c->queue_count > 0 && c->count < WIRE_LEASE_ITEMS_MAX) {
        const struct osd_pg *pg = osd_pg_find(o, c->queue[--c->queue_count]);
        if (pg == NULL || !osd_pg_acting(pg) || !lease_needs(pg, c->to))
            continue;
        const struct wire_lease_item item = {
            .pg = pg->id,
            .epoch = pg->view.epoch,
            .is_complete = osd_pg_vouches_for(pg, c->to),
            .stable = osd_pg_stable(pg),
            .tombstone_floor = osd_pg_tombstone_floor(pg),
        };
        wire_lease_item_encode(item, c->body, c->count++);
    }
}

static void lease_ask(struct osd_lease_call *c)
{
    struct osd *o = c->osd;

    lease_fill(c);
    if (c->count == 0)
        return;
    const struct wire_lease m = {.count = c->count,
                                 .lease_ms = (uint32_t)(o->lease_ns / NS_PER_MS)};
    c->busy = true;
    c->number = ++o->lease_last;
    c->sent_ns = loop_now(o->loop);
    c->call = (struct rpc_call){
        .to = net_endpoint_make(NET_OSD, c->to),
        .kind = WIRE_LEASE,
        .to_incarnation = osd_incarnation_of(o, c->to),
        .revision = o->map->revision,
        .body = wire_lease_encode(m, c->body),
        .deadline_ns = c->sent_ns + o->lease_ns / (c->is_behind_writes ? 1 : OSD_LEASE_WAITS),
        .body_buf = c->answer,
        .body_buf_size = sizeof(c->answer),
        .done = lease_on_answer,
    };
    rpc_call_start(o->net, &c->call);
}

void osd_leases_request(struct osd *o)
{
    o->leases_wanted = false;
    for (struct osd_lease_call *c = o->lease_calls; c != NULL; c = c->next) {
        if (!osd_is_up(o, c->to))
            c->queue_count = 0;
        if (!c->busy && c->queue_count > 0)
            lease_ask(c);
    }
}

/* ---- Given to others ---- */

uint64_t osd_lease_longest(const struct osd *o)
{
    uint64_t longest = OSD_LEASE_MS * NS_PER_MS;

    return o->lease_ns > longest ? o->lease_ns : longest;
}

/* When a lease that begins now has surely run out, by whatever clock. */
uint64_t osd_lease_end(uint64_t now, uint64_t lease_ns)
{
    if (MUTANT(drift_ignored))
        return now + lease_ns;
    return now + lease_ns * (100 + 2 * LEASE_DRIFT_PERCENT + 1) / 100;
}

static void grant_remember(struct osd_pg *pg, uint32_t osd, uint32_t incarnation, uint32_t epoch,
                           uint64_t end_ns)
{
    struct osd_grant *g = NULL;

    for (uint32_t i = 0; i < pg->grants_count && g == NULL; i++) {
        if (pg->grants[i].osd == osd && pg->grants[i].incarnation == incarnation)
            g = &pg->grants[i];
    }
    if (g == NULL && pg->grants_count < OSD_GRANTS_MAX)
        g = &pg->grants[pg->grants_count++];
    if (g == NULL) { /* the oldest goes where nobody is known */
        MARK(grants_do_not_fit);
        g = &pg->grants[0];
        for (uint32_t i = 1; i < OSD_GRANTS_MAX; i++) {
            if (pg->grants[i].end_ns < g->end_ns)
                g = &pg->grants[i];
        }
        if (g->end_ns > pg->grant_unknown_ns)
            pg->grant_unknown_ns = g->end_ns;
    }
    *g = (struct osd_grant){osd, incarnation, epoch, end_ns};
}

/*
 * Whom did our earlier lives grant something? Only the present primary can hold it still: it needed
 * the leases of all earlier ones to run out before it became active. That is true of a view that is
 * newer than those lives, as one is that shows this life, and than whatever we granted since.
 */
void osd_grants_settle(struct osd_pg *pg)
{
    struct osd *o = pg->osd;
    uint32_t primary = pg->view.primary, self = o->config.id;
    uint64_t end_ns = pg->grant_unknown_ns;
    bool is_newer = o->registered && osd_incarnation_of(o, self) == o->incarnation &&
                    pg->promised <= pg->view.epoch;

    if (end_ns == 0 || !pg->view.active || primary == self || !is_newer)
        return;
    MARK(forgotten_leases_are_the_primarys);
    for (uint32_t i = 0; i < pg->grants_count; i++) {
        if (pg->grants[i].osd == primary && pg->grants[i].end_ns > end_ns)
            end_ns = pg->grants[i].end_ns;
    }
    pg->grant_unknown_ns = 0;
    grant_remember(pg, primary, osd_incarnation_of(o, primary), pg->view.epoch, end_ns);
}

static bool grant_is_void(const struct osd_pg *pg, const struct osd_grant *g)
{
    const struct map_osd *osd = map_osd(pg->osd->map, g->osd);

    return osd != NULL &&
           (osd->incarnation > g->incarnation || osd->dead_incarnation >= g->incarnation ||
            (!osd->up && MUTANT(silent_is_dead)));
}

uint64_t osd_grants_end(const struct osd_pg *pg)
{
    uint64_t last = pg->grant_unknown_ns;

    if (MUTANT(no_lease_wait))
        return 0;
    for (uint32_t i = 0; i < pg->grants_count; i++) {
        if (!grant_is_void(pg, &pg->grants[i]) && pg->grants[i].end_ns > last)
            last = pg->grants[i].end_ns;
    }
    return last;
}

static bool lease_grant(struct osd *o, const struct rpc_request *req, struct wire_lease_item item,
                        uint64_t end_ns)
{
    struct osd_pg *pg = osd_pg_find(o, item.pg);
    uint32_t epoch = item.epoch;
    uint32_t from = (uint32_t)net_endpoint_id(req->from);

    if (pg == NULL || (!osd_pg_promise(pg, epoch) && RULE(lease_by_pg))) {
        MARK(lease_is_refused);
        return false;
    }
    grant_remember(pg, from, req->from_incarnation, epoch, end_ns);
    if (item.is_complete)
        pg->complete = epoch;
    osd_pg_hear(pg, item.stable, item.tombstone_floor);
    return true;
}

void osd_lease_handle(struct osd *o, struct rpc_request *req)
{
    struct wire_lease m;
    struct wire_lease_reply reply;
    uint8_t body[WIRE_LEASE_REPLY_MAX];

    if (!wire_lease_decode(req->body, &m) || m.lease_ms * NS_PER_MS > osd_lease_longest(o)) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    uint64_t end_ns = osd_lease_end(loop_now(o->loop), m.lease_ms * NS_PER_MS);
    const uint8_t yes = osd_disk_has_space(o, OSD_TIER_CLIENT)     ? WIRE_LEASE_GRANTED
                        : osd_disk_has_space(o, OSD_TIER_METADATA) ? WIRE_LEASE_GRANTED_FULL
                                                                   : WIRE_LEASE_GRANTED_TIGHT;
    reply.count = m.count;
    for (uint32_t i = 0; i < m.count; i++) {
        const struct wire_lease_item item = wire_lease_item_decode(req->body.base, i);
        reply.grants[i] = lease_grant(o, req, item, end_ns) ? yes : WIRE_LEASE_REFUSED;
    }
    reply.has_reports = wire_lease_reports_fit(m.count);
    if (reply.has_reports) {
        reply.space = osd_disk_report_make(o);
        reply.load = osd_load_report_make(o);
    }
    req->status = 0;
    req->reply_body = wire_lease_reply_encode(&reply, body);
    rpc_reply(req);
}

/* ---- Given back ---- */

struct lease_release {
    struct list link;
    struct rpc_call call;
    uint8_t body[WIRE_LEASE_HEAD + WIRE_RELEASE_ITEM];
};

static void release_on_sent(struct rpc_call *call)
{
    struct lease_release *r = container_of(call, struct lease_release, call);

    list_remove(&r->link);
    free(r);
}

/* Its OSD granted us a lease of this PG; or it may have, and the answer is on its way. */
static bool lease_may_be_ours(const struct osd_lease_call *c, const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < pg->leases_count; i++) {
        if (pg->leases[i].osd == c->to)
            return true;
    }
    for (uint32_t i = 0; c->busy && i < c->count; i++) {
        if (wire_lease_item_decode(c->body, i).pg == pg->id)
            return true;
    }
    return false;
}

/*
 * We hold no lease of this PG any more and will ask for none under this epoch; the
 * next primary need not wait for ours. A message that is lost only costs that wait.
 */
void osd_lease_release(struct osd_pg *pg)
{
    struct osd *o = pg->osd;

    if (!pg->acting)
        return;
    for (const struct osd_lease_call *c = o->lease_calls; c != NULL; c = c->next) {
        uint32_t member = c->to;
        if (!lease_may_be_ours(c, pg) || !osd_is_up(o, member))
            continue;
        struct lease_release *r = mem_zalloc(sizeof(*r));
        list_init(&r->link);
        list_push(&o->releases, &r->link);
        const struct wire_release_item item = {.pg = pg->id,
                                               .epoch = pg->view.epoch + (o->stopping ? 1 : 0)};
        wire_release_item_encode(item, r->body, 0);
        r->call = (struct rpc_call){
            .to = net_endpoint_make(NET_OSD, member),
            .kind = WIRE_RELEASE,
            .to_incarnation = osd_incarnation_of(o, member),
            .body = wire_release_encode((struct wire_release){.count = 1}, r->body),
            .deadline_ns = loop_now(o->loop) + NS_PER_S,
            .done = release_on_sent,
        };
        rpc_call_start(o->net, &r->call);
    }
}

static void release_grant(struct osd *o, const struct rpc_request *req,
                          struct wire_release_item item)
{
    struct osd_pg *pg = osd_pg_find(o, item.pg);
    uint32_t from = (uint32_t)net_endpoint_id(req->from);

    for (uint32_t i = 0; pg != NULL && i < pg->grants_count; i++) {
        struct osd_grant *g = &pg->grants[i];
        if (g->osd == from && g->incarnation == req->from_incarnation && g->epoch < item.epoch) {
            MARK(lease_is_given_back);
            *g = pg->grants[--pg->grants_count];
            osd_pg_wake(pg);
            return;
        }
    }
}

void osd_release_handle(struct osd *o, struct rpc_request *req)
{
    struct wire_release m;

    if (!wire_release_decode(req->body, &m)) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    for (uint32_t i = 0; i < m.count; i++)
        release_grant(o, req, wire_release_item_decode(req->body.base, i));
    rpc_reply_status(req, 0);
}

bool osd_leases_are_quiet(const struct osd *o)
{
    const struct osd_lease_call *c = o->lease_calls;

    while (c != NULL && !c->busy)
        c = c->next;
    return c == NULL && list_empty(&o->releases);
}

void osd_leases_free(struct osd *o)
{
    while (o->lease_calls != NULL) {
        struct osd_lease_call *c = o->lease_calls;
        o->lease_calls = c->next;
        free(c->queue);
        free(c->body);
        free(c);
    }
    for (struct list *l = list_pop(&o->releases); l != NULL; l = list_pop(&o->releases))
        free(container_of(l, struct lease_release, link));
}
