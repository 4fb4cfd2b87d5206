#include "tests/sim/cluster/stops.h"

#include <string.h>

#include "gw/nbd/nbd.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "volume/owner.h"

/* As long as src/node/ waits for each. */
static const uint32_t patience_ms[] = {
    [STOP_GATEWAY] = 2500, [STOP_VOLUMES] = 1000, [STOP_OSD] = 2500,
    [STOP_TELL] = 1500,    [STOP_LEAD] = 300,
};

static void gateway_on_stopped(struct loop_msg *msg)
{
    container_of(msg, struct cluster_stop, gateway_msg)->gateway_is_done = true;
}

static void osd_on_stopped(struct loop_msg *msg)
{
    container_of(msg, struct cluster_osd, stop_msg)->has_stopped = true;
}

static struct cluster_osd *next_osd(const struct cluster_node *n, struct cluster_osd *o)
{
    struct cluster *c = n->cluster;

    for (o = o == NULL ? c->osds : o + 1; o < c->osds + CLUSTER_OSDS; o++) {
        if (o->node == n && o->object != NULL)
            return o;
    }
    return NULL;
}

static void osds_stop(struct cluster_node *n)
{
    for (struct cluster_osd *o = next_osd(n, NULL); o != NULL; o = next_osd(n, o)) {
        o->stop_msg.run = osd_on_stopped;
        osd_stop(o->object, n->control_loop, &o->stop_msg);
    }
}

static bool osds_have_stopped(const struct cluster_node *n)
{
    struct cluster_osd *o = next_osd(n, NULL);

    while (o != NULL && o->has_stopped)
        o = next_osd(n, o);
    return o == NULL;
}

static void tell_on_done(struct meta_call *call)
{
    container_of(call, struct cluster_stop, call)->is_told = true;
}

/* So nobody has to wait for their leases. Not if one still had work in flight. */
static void tell(struct cluster_node *n)
{
    struct cluster_stop *s = &n->stop;
    bool all = osds_have_stopped(n);
    uint32_t count = 0;

    for (struct cluster_osd *o = next_osd(n, NULL); o != NULL; o = next_osd(n, o)) {
        if (!o->object->registered)
            continue;
        meta_serve_osd(n->meta, o->id, o->object->incarnation, false);
        s->osds[count++] = (struct meta_osd_state){
            .osd = o->id, .incarnation = o->object->incarnation, .dead = true};
    }
    s->is_told = !all || count == 0;
    if (s->is_told)
        return;
    s->call = (struct meta_call){
        .loop = n->control_loop,
        .command = {.kind = META_OSD_DOWN, .osd_down = {.osds_count = count, .osds = s->osds}},
        .deadline_ns = loop_now(n->control_loop) + patience_ms[STOP_TELL] * NS_PER_MS,
        .done = tell_on_done,
    };
    meta_access(n->meta)->submit(meta_access(n->meta), &s->call);
}

static void hand_over(struct cluster_node *n)
{
    struct raft_core_status st;

    meta_raft_status(n->meta, &st);
    if (st.leader == n->id)
        meta_step_down(n->meta);
}

static void stop_enter(struct cluster_node *n, enum cluster_stop_state state)
{
    struct cluster_stop *s = &n->stop;

    s->state = state;
    s->until_ns = loop_now(n->control_loop) + patience_ms[state] * NS_PER_MS;
    if (state == STOP_GATEWAY && n->nbd != NULL)
        nbd_server_stop(n->nbd, n->control_loop, &s->gateway_msg);
    else if (state == STOP_OSD)
        osds_stop(n);
    else if (state == STOP_TELL)
        tell(n);
    else if (state == STOP_LEAD)
        hand_over(n);
}

static bool state_is_over(struct cluster_node *n)
{
    const struct cluster_stop *s = &n->stop;

    switch (s->state) {
    case STOP_GATEWAY:
        return n->nbd == NULL || s->gateway_is_done;
    case STOP_VOLUMES:
        return n->owners == NULL || owners_finish(n->owners);
    case STOP_OSD:
        return osds_have_stopped(n);
    case STOP_TELL:
        return s->is_told;
    case STOP_LEAD:
    case STOP_NONE:
        return false;
    }
    return false;
}

void stop_begin(struct cluster_node *n)
{
    check(n->running && !n->stopped && n->stop.state == STOP_NONE);
    n->stop.gateway_msg.run = gateway_on_stopped;
    stop_enter(n, STOP_GATEWAY);
}

bool stop_step(struct cluster_node *n)
{
    const struct cluster_stop *s = &n->stop;

    if (s->state == STOP_NONE || (!state_is_over(n) && loop_now(n->control_loop) < s->until_ns))
        return false;
    if (s->state == STOP_LEAD)
        return true;
    stop_enter(n, s->state + 1);
    return false;
}
