#include "osd/account.h"

#include "base/mark.h"
#include "base/share.h"
#include "net/budget.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/read.h"
#include "osd/write.h"

/*
 * Keeps stalled PGs from using up a primary's request slots, request memory and merge buffers. What
 * a client request holds of these is charged to its PG.
 *
 * While a PG makes progress, only the network layer limits it, by leaving requests in their
 * sockets. That is cheaper than refusing data that has already arrived, but holds up all PGs alike.
 * So a PG that is *stalled*, because a member is down or late or a request is overdue, gets only
 * its share (base/share.h) of two thirds of each resource. The last third is for the other PGs,
 * however many are stalled.
 *
 * A write cannot be taken back once it has a version, so a timeout would detect a stall too late.
 * Instead, a member has to keep proving that it acknowledges promptly. A wrong guess costs a client
 * one retry.
 *
 * Writes that arrive within PROOF_MS of a hung member's last acknowledgement may still fill the
 * primary's buffers, until that member leaves or is marked down.
 */

enum {
    PROMPT_MS = 400, /* beyond this, clients shrink their windows too */
    PROOF_MS = 100,  /* for which one prompt acknowledgement counts */
};

void osd_accounts_init(struct osd *o)
{
    const struct net_budget net = net_budget(0, 0); /* an OSD's net has the default size */

    o->stall_budget = (struct osd_charge){
        .requests = net.channel_requests * 2 / 3,
        .bytes = net.class_bytes * 2 / 3,
        .merges = OSD_MERGES_MAX * 2 / 3,
    };
}

void osd_account_see_ack(struct osd_peer *peer, uint64_t took_ns, uint64_t now)
{
    peer->acked_ns = now;
    if (took_ns < PROMPT_MS * NS_PER_MS)
        peer->prompt_until_ns = now + PROOF_MS * NS_PER_MS;
}

/* Writes without a version come first, and those with one follow, oldest first. */
static bool has_overdue_request(const struct osd_pg *pg, uint64_t now)
{
    const uint64_t prompt_ns = PROMPT_MS * NS_PER_MS;

    list_for_each (pos, &pg->writes) {
        const struct osd_write *w = container_of(pos, struct osd_write, link);
        if (now >= w->started_ns + prompt_ns)
            return true;
        if (w->version != 0)
            break;
    }
    return !list_empty(&pg->reads) &&
           now >= container_of(pg->reads.next, struct osd_read, link)->started_ns + prompt_ns;
}

bool osd_pg_is_stalled(const struct osd_pg *pg)
{
    struct osd *o = pg->osd;
    const uint64_t now = loop_turn_ns(o->loop);

    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        const struct osd_peer *peer = osd_peer(o, pg->view.set[i]);
        if (now >= peer->prompt_until_ns && peer->acks_owed > 0)
            return true;
    }
    return pg->coverage.down > 0 || has_overdue_request(pg, now);
}

/* Many writes can arrive before the first is sent. So for idle members, only one passes until they have answered. */
static bool take_probe(const struct osd_pg *pg)
{
    struct osd *o = pg->osd;
    const uint64_t now = loop_turn_ns(o->loop);

    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        const struct osd_peer *peer = osd_peer(o, pg->view.set[i]);
        if (now >= peer->prompt_until_ns && now < peer->probed_until_ns)
            return false;
    }
    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        if (pg->view.set[i] != o->config.id)
            osd_peer(o, pg->view.set[i])->probed_until_ns = now + PROOF_MS * NS_PER_MS;
    }
    return true;
}

static inline bool is_within_share(const struct osd_pg *pg, const struct osd_charge *c)
{
    const struct osd_charge *held = &pg->charged, *used = &pg->osd->charged;
    const struct osd_charge *total = &pg->osd->stall_budget;

    return share_allows(held->requests, c->requests, used->requests, total->requests) &&
           (c->bytes == 0 || share_allows(held->bytes, c->bytes, used->bytes, total->bytes)) &&
           (c->merges == 0 || share_allows(held->merges, c->merges, used->merges, total->merges));
}

static void charge_add(struct osd_charge *to, const struct osd_charge *c)
{
    to->requests += c->requests;
    to->bytes += c->bytes;
    to->merges += c->merges;
}

static void charge_subtract(struct osd_charge *from, const struct osd_charge *c)
{
    from->requests -= c->requests;
    from->bytes -= c->bytes;
    from->merges -= c->merges;
}

bool osd_account_charge(struct osd_pg *pg, struct osd_charge *holder, struct osd_charge more,
                        bool is_write)
{
    if (!is_within_share(pg, &more) && (osd_pg_is_stalled(pg) || (is_write && !take_probe(pg)))) {
        MARK(stalled_pg_is_over_its_share);
        return false;
    }
    charge_add(holder, &more);
    charge_add(&pg->charged, &more);
    charge_add(&pg->osd->charged, &more);
    return true;
}

void osd_account_release(struct osd_pg *pg, const struct osd_charge *holder)
{
    check(pg->charged.requests >= holder->requests);
    charge_subtract(&pg->charged, holder);
    charge_subtract(&pg->osd->charged, holder);
}

bool osd_accounts_are_overdrawn(const struct osd *o)
{
    return o->charged.requests > o->stall_budget.requests ||
           o->charged.bytes > o->stall_budget.bytes || o->charged.merges > o->stall_budget.merges;
}
