#include "net/ident_service.h"

#include <errno.h>

#include "net/wire_ident.h"

/* False: the request goes on waiting. */
static bool try_reply(struct ident_waiting *w, bool may_wait)
{
    uint8_t body[WIRE_IDENT_REPLY];

    if (ident_poll(&w->lookup)) {
        wire_ident_put_reply(body, &w->lookup.result);
        w->request->reply_body = (struct slice){body, sizeof(body)};
        rpc_reply_status(w->request, 0);
        return true;
    }
    if (may_wait)
        return false;
    ident_cancel(&w->lookup);
    rpc_reply_status(w->request, -EBUSY);
    return true;
}

static void service_step(struct task *task)
{
    struct ident_service *s = container_of(task, struct ident_service, task);
    const uint64_t now = loop_now(s->loop);

    for (uint32_t i = s->waiting_count; i-- > 0;) {
        if (try_reply(&s->waiting[i], now < s->waiting[i].deadline_ns))
            s->waiting[i] = s->waiting[--s->waiting_count];
    }
    if (s->waiting_count > 0)
        loop_timer_start(s->loop, &s->timer, now + IDENT_POLL_MS * NS_PER_MS);
}

static void service_on_timer(struct loop_timer *timer)
{
    struct ident_service *s = container_of(timer, struct ident_service, timer);

    loop_wake(s->loop, &s->task);
}

bool ident_service_handle(struct ident_service *s, struct rpc_request *req)
{
    const uint8_t *body = req->body.base;

    if (req->kind != WIRE_IDENT_KIND || net_endpoint_kind(req->from) != NET_CLIENT)
        return false;
    if (req->body.len != WIRE_IDENT_REQUEST) {
        rpc_reply_status(req, -EINVAL);
        return true;
    }
    const struct loop_addr from = wire_ident_get_addr(body);
    const struct loop_addr to = wire_ident_get_addr(body + WIRE_IDENT_ADDR);
    struct ident_waiting w = {.request = req,
                              .deadline_ns = loop_now(s->loop) + WIRE_IDENT_MS * NS_PER_MS};
    ident_start_tcp(&w.lookup, s->loop, &from, &to);
    if (!try_reply(&w, s->waiting_count < IDENT_SERVICE_WAITING_MAX)) {
        s->waiting[s->waiting_count++] = w;
        loop_wake(s->loop, &s->task);
    }
    return true;
}

void ident_service_init(struct ident_service *s, struct loop *loop)
{
    *s = (struct ident_service){.loop = loop};
    loop_timer_init(&s->timer, service_on_timer);
    task_init(&s->task, service_step);
}

void ident_service_deinit(struct ident_service *s)
{
    while (s->waiting_count > 0)
        ident_cancel(&s->waiting[--s->waiting_count].lookup);
}
