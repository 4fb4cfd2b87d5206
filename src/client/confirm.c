#include "client/internal.h"

#include "base/mark.h"
#include "base/mutant.h"

/*
 * Reads from a local replica that the primary confirms (C27 in README.md, which has the argument).
 * A volume has no write lease: every gateway writes to it, so no gateway knows whether a replica is
 * current. The client reads the local replica anyway, and at the same time asks the primary for a
 * digest of the object. It accepts the data only if the replica's digest is the same.
 */

/* Below this, the question costs about as much as it saves. */
enum { CONFIRM_LEN_MIN = 64 << 10 };

bool client_confirm_begin(struct client_part *p)
{
    struct client *c = p->client;
    const bool is_worth_it = p->op->handle->volume != 0 && p->len >= CONFIRM_LEN_MIN;

    if (!is_worth_it && !c->near.confirms_all)
        return false;
    p->confirm = pool_get(client_legs(c));
    return p->confirm != NULL;
}

static void confirm_on_answer(struct rpc_call *call)
{
    struct client_part *p = container_of(call, struct client_leg, call)->part;

    p->legs_left--;
    if (p->call_is_done)
        loop_wake(p->client->loop, &p->task);
}

void client_confirm_ask(struct client_part *p)
{
    struct client *c = p->client;
    struct client_leg *leg = p->confirm;
    struct rpc_call *call = &leg->call;
    struct wire_osd_io io;

    wire_osd_io_get(p->body, &io);
    io.flags &= ~(uint32_t)WIRE_OSD_NEAR;
    wire_osd_io_put(leg->body, &io);
    leg->part = p;
    p->legs_left = 1;

    rpc_call_clear(call);
    call->to = net_endpoint_make(NET_OSD, p->route.primary);
    call->kind = WIRE_OSD_READ;
    call->pg = p->route.pg;
    call->epoch = p->route.epoch;
    call->to_incarnation = p->route.incarnation;
    call->revision = c->map->revision;
    call->body = (struct slice){leg->body, WIRE_OSD_IO_SIZE};
    call->deadline_ns = p->call.deadline_ns;
    call->done = confirm_on_answer;
    rpc_call_start(c->config.net, call);
}

/* It ends the body of either answer. */
static uint64_t digest_of(const struct rpc_call *call)
{
    return get_u64(call->reply_body.base + call->reply_body.len - WIRE_DIGEST_SIZE);
}

bool client_confirm_end(struct client_part *p, bool is_read)
{
    const struct rpc_call *call = &p->confirm->call;
    const bool has_both = is_read && call->status == 0 && call->reply_body.len == WIRE_DIGEST_SIZE;
    const bool is_same = has_both && (digest_of(call) == digest_of(&p->call) || !RULE(same_digest));

    check(p->legs_left == 0);
    MARK_IF(is_same, near_read_is_confirmed);
    MARK_IF(has_both && !is_same, near_copy_differs_from_its_primary);
    pool_put(&p->client->legs, p->confirm);
    p->confirm = NULL;
    return is_same;
}
