#include "osd/recovery/rejoin.h"

#include <string.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/state.h"
#include "osd/ec/shards.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/lease.h"
#include "osd/prefetch.h"
#include "osd/scrub/scrub.h"

/*
 * Another life without another process.
 *
 * A connection to our node was refused, by a firewall's reset perhaps, and the cluster took that
 * for the end of our process: since then our leases count for nothing, and others serve in our
 * place (R7). So this incarnation must never act or grant again (R3), and there is no way back but
 * that of a process that was restarted (R4):
 *
 *   serving   --the map says that we are dead-->              ENDING
 *   ENDING    --nothing is in flight, and its time is up-->   RENEWING
 *   RENEWING  --the store's next boot number is durable-->    NONE, as after the store was opened
 *
 * In ENDING nothing is answered. In NONE the new incarnation is registered through Raft.
 *
 * What a restart would forget is kept: promises, grants and W only bind us more, and no answer that
 * an earlier life waited for is left.
 *
 * Connections that were refused once may be refused again, and each life costs epochs. So each rest
 * is twice as long as the last, until a life was quiet for long. The longest is longer than the
 * cluster waits before it makes our copies elsewhere, so that it does.
 */

enum { REJOIN_MS_MIN = 500, REJOIN_DOUBLINGS = 11, REJOIN_QUIET_S = 600 };

static const uint32_t rejoin_moves[] = {
    [OSD_REJOIN_NONE] = TO(OSD_REJOIN_ENDING),
    [OSD_REJOIN_ENDING] = TO(OSD_REJOIN_RENEWING),
    [OSD_REJOIN_RENEWING] = TO(OSD_REJOIN_NONE),
};

static void rejoin_move(struct osd_rejoin *j, enum osd_rejoin_state next)
{
    check(state_may_move(rejoin_moves, j->state, next));
    j->state = next;
}

void osd_rejoin_start(struct osd *o)
{
    struct osd_rejoin *j = &o->rejoin;
    uint64_t now = loop_now(o->loop);

    if (j->state != OSD_REJOIN_NONE)
        return;
    MARK(osd_was_declared_dead_and_lives);
    if (o->registered && now - j->begun_ns >= REJOIN_QUIET_S * NS_PER_S)
        j->times = 0;
    uint64_t rest_ms = (uint64_t)REJOIN_MS_MIN << j->times;
    if (j->times < REJOIN_DOUBLINGS)
        j->times++;
    log_warn(o->name,
             "was declared dead and lives: it comes back as another incarnation ms=%llu "
             "incarnation=%u",
             (unsigned long long)rest_ms, o->incarnation);
    rejoin_move(j, OSD_REJOIN_ENDING);
    j->next_ns = now + rest_ms * NS_PER_MS;
    o->registered = false;
    osd_reset_all(o);
    loop_wake(o->loop, &o->task);
}

bool osd_is_quiet(struct osd *o)
{
    return osd_is_idle(o) && o->writes_pool.used == 0 && o->reads_pool.used == 0 &&
           o->subs_pool.used == 0 && o->copies_pool.used == 0 && list_empty(&o->peerings_leaving) &&
           list_empty(&o->recoveries_leaving) && osd_leases_are_quiet(o) &&
           osd_compare_is_quiet(o) && osd_coder_is_quiet(o) && osd_folds_are_quiet(o) &&
           osd_flattens_are_quiet(o) && osd_holds_are_quiet(o) && osd_restore_is_quiet(o) &&
           osd_prefetch_is_quiet(o) && osd_batches_are_quiet(&o->batches);
}

static void rejoin_on_renewed(struct store_renew *n)
{
    struct osd *o = container_of(n, struct osd, rejoin.renew);

    o->rejoin.renewed = true;
    loop_wake(o->loop, &o->task);
}

static void rejoin_begin_life(struct osd *o)
{
    struct osd_rejoin *j = &o->rejoin;

    if (j->renew.result != 0) {
        osd_fail(o, j->renew.result, "its store takes no new incarnation");
        return;
    }
    MARK(osd_begins_another_life);
    o->incarnation = j->renew.incarnation;
    net_set_incarnation(o->net, o->incarnation);
    rejoin_move(j, OSD_REJOIN_NONE);
    loop_wake(o->loop, &o->task);
}

static bool rejoin_awaits_move(struct osd *o)
{
    struct store_status status;

    store_status(o->store, &status);
    return status.is_moving;
}

void osd_rejoin_step(struct osd *o)
{
    struct osd_rejoin *j = &o->rejoin;

    if (j->state == OSD_REJOIN_ENDING) {
        if (loop_now(o->loop) < j->next_ns || !osd_is_quiet(o) || rejoin_awaits_move(o))
            return;
        rejoin_move(j, OSD_REJOIN_RENEWING);
        j->renewed = false;
        j->renew = (struct store_renew){.done = rejoin_on_renewed};
        store_renew_start(o->store, &j->renew);
    } else if (j->renewed) {
        rejoin_begin_life(o);
    }
}
