#include "client/session.h"

#include <errno.h>
#include <string.h>
#include <stdio.h>

#include "base/mutant.h"
#include "base/state.h"
#include "base/text.h"
#include "client/hold.h"

enum {
    LOOK_MS = 1000,
    RECORD_MS = 1000,
    RELEASE_MS = 2000, /* of a claim or a dirty record, which would outlast this process */
};

static const uint32_t moves[] = {
    [SESSION_CLOSED] = TO(SESSION_LOOKING),
    [SESSION_LOOKING] = TO(SESSION_SETTLING) | TO(SESSION_CLOSED),
    [SESSION_SETTLING] = TO(SESSION_RECORDING) | TO(SESSION_RELEASING) | TO(SESSION_CLOSED),
    [SESSION_RECORDING] = TO(SESSION_CLAIMING) | TO(SESSION_RELEASING) | TO(SESSION_CLOSED),
    [SESSION_CLAIMING] = TO(SESSION_OPEN) | TO(SESSION_RELEASING) | TO(SESSION_CLOSED),
    [SESSION_OPEN] = TO(SESSION_DRAINING),
    [SESSION_DRAINING] = TO(SESSION_RELEASING),
    [SESSION_RELEASING] = TO(SESSION_CLOSED),
};

static void session_move(struct client_session *s, enum session_state next)
{
    check(state_may_move(moves, s->state, next));
    check((s->hold != NULL) == (next > SESSION_LOOKING));

    s->state = next;
    loop_timer_stop(s->client->loop, &s->patience);
}

/* An NVMe host is admitted by its attachment and gets its epoch from its path. A tool acts for an operator,
 * and keeps the epoch in which it looked at the image. Neither meets rules, claims or caches. */
static bool is_preadmitted(const struct client_session *s)
{
    return s->config.via == SESSION_VIA_NVME || s->config.via == SESSION_VIA_TOOL;
}

/* A command that is unanswered already counts, so without quorum only the first session waits. */
static void wait_for_hold(struct client_session *s, uint64_t ms)
{
    struct loop *l = s->client->loop;

    loop_timer_start(l, &s->patience,
                     (s->hold->is_calling ? s->hold->called_ns : loop_now(l)) + ms * NS_PER_MS);
}

static bool is_patient(const struct client_session *s)
{
    return loop_timer_is_running(&s->patience) && !s->client->is_revoked;
}

/* ---- The end ---- */

static void session_finish(struct client_session *s)
{
    if (s->hold != NULL)
        hold_touch(s->hold);
    if (s->handle != NULL)
        client_handle_close(s->handle);
    s->hold = NULL;
    s->handle = NULL;
    list_remove(&s->link);
    throttle_leave(&s->throttle);
    task_cancel(&s->task);
    session_move(s, SESSION_CLOSED);
}

static void session_refuse(struct client_session *s, int error, const char *why)
{
    s->result = error;
    str_copy(s->why, sizeof(s->why), why);
    session_finish(s);
}

static void session_release(struct client_session *s)
{
    session_move(s, SESSION_RELEASING);
    hold_touch(s->hold);
    wait_for_hold(s, s->claim_round != 0 || s->hold->record.told.is_dirty ? RELEASE_MS : RECORD_MS);
}

/* ---- Access ---- */

bool client_was_replaced(const struct client *c)
{
    const struct map_client *self = c->map != NULL ? map_client(c->map, c->id) : NULL;

    return self != NULL && self->was_replaced;
}

static enum access_right right_of(const struct client_session *s)
{
    const struct client *c = s->client;
    const bool reconnects = s->config.via == SESSION_VIA_MAP || s->config.via == SESSION_VIA_VHOST;

    if (is_preadmitted(s))
        return ACCESS_WRITE;
    if (reconnects && client_was_replaced(c) && RULE(replaced_stays_out))
        return ACCESS_NONE;
    if (s->config.right != NULL)
        return s->config.right(s->config.arg, s->handle->id);
    /* A removed node gets an address that only the rules for all match. */
    const struct map_host home = map_host_of_node(c->map, c->config.home);
    struct access_visitor host = {.address.port = 1};
    memcpy(host.address.ip, home.ip, sizeof(home.ip));
    return access_member_right(c->map, s->handle->id, s->handle->snapshot != 0, c->config.home,
                               &host);
}

enum access_right client_session_check_access(struct client_session *s)
{
    s->right = right_of(s);
    return s->right;
}

/* False: it was refused. */
static bool session_admit(struct client_session *s)
{
    const struct map_image *row = map_image(s->client->map, s->handle->id);

    if (row == NULL || map_image_is_deleted(row)) {
        session_refuse(s, -ENOENT, "the image was deleted or moved meanwhile");
        return false;
    }
    if (s->client->is_revoked) {
        session_refuse(s, -EACCES, "this host was removed from the cluster");
        return false;
    }
    if (client_session_check_access(s) == ACCESS_NONE) {
        session_refuse(s, -EACCES, "this host may not use the image (skerry image allow)");
        return false;
    }
    s->is_read_only = s->config.mode == SESSION_READ_ONLY || s->right == ACCESS_READ ||
                      s->handle->snapshot != 0 || row->read_only;
    return true;
}

/* ---- Opening ---- */

static void session_join_hold(struct client_session *s)
{
    struct client *c = s->client;
    struct client_handle *h = s->handle;
    struct hold_key key = {.image = h->id,
                           .host = map_host_of_peer(c->map, c->config.home, &s->config.peer),
                           .snapshot = h->snapshot,
                           .via = s->config.via};

    if (!is_preadmitted(s))
        client_handle_set_host(h, &key.host);
    s->is_attached = key.via != SESSION_VIA_TOOL && h->attachment != 0;
    /* A program on a member reads snapshots whether its host is attached or not. */
    if (s->is_attached && (h->snapshot == 0 || c->config.node != 0))
        key.attachment = h->attachment;
    s->hold = hold_get(c, &key);
    list_push(&s->hold->sessions, &s->link);
    hold_touch(s->hold);
}

static void step_looking(struct client_session *s)
{
    if (s->is_looking)
        return;
    if (s->is_closing) {
        session_finish(s);
        return;
    }
    if (s->handle == NULL) {
        const bool is_current = client_look_was_answered(&s->look);
        s->is_unconfirmed = !is_current;
        s->config.is_hurried |= !is_current;
        if (client_image_open(s->client, s->config.name, &s->handle) != 0) {
            session_refuse(s, is_current ? -ENOENT : -ETIMEDOUT,
                           is_current ? "there is no image of this name"
                                      : "the cluster does not answer");
            return;
        }
    }
    if (!session_admit(s))
        return;
    session_join_hold(s);
    session_move(s, SESSION_SETTLING);
}

static bool cache_has_settled(struct client_session *s)
{
    return is_preadmitted(s) || client_cache_settle(s->handle, &s->task);
}

static void step_settling(struct client_session *s)
{
    if (!cache_has_settled(s))
        return;
    session_move(s, SESSION_RECORDING);
    if (!s->config.is_hurried && RULE(record_before_open))
        wait_for_hold(s, RECORD_MS);
}

static void step_recording(struct client_session *s)
{
    struct loop *l = s->client->loop;
    const struct client_hold *h = s->hold;

    if (!h->is_recorded && is_patient(s))
        return;
    if (h->is_recorded && h->record.answer.code == -ENOSPC) {
        session_refuse(s, -EBUSY, h->record.answer.message);
        return;
    }
    session_move(s, SESSION_CLAIMING);
    if (s->config.timeout_ms != 0)
        loop_timer_start(l, &s->patience, loop_now(l) + s->config.timeout_ms * NS_PER_MS);
}

/* The claim, the right and the epoch all come from one map. */
static void step_claiming(struct client_session *s)
{
    char why[SESSION_TEXT_MAX];

    if (!session_admit(s))
        return;
    s->was_locked_out = !is_preadmitted(s) && !writer_may_open(s, why);
    if (s->was_locked_out) {
        session_refuse(s, -EACCES, why);
        return;
    }
    const int error = !is_preadmitted(s) && claim_is_needed(s->hold) ? claim_judge(s) : 0;
    if (error == -EAGAIN && s->config.timeout_ms != 0 && !is_patient(s))
        session_refuse(s, -ETIMEDOUT, "the cluster does not answer");
    else if (error != 0 && error != -EAGAIN)
        session_refuse(s, error, s->hold->claim.answer.message);
    if (error != 0)
        return;
    if (!is_preadmitted(s))
        client_handle_begin_anew(s->handle);
    if (s->config.via != SESSION_VIA_TOOL)
        throttle_join(&s->throttle, hold_throttle(s->hold), s->config.watcher);
    writer_see_open(s);
    session_move(s, SESSION_OPEN);
}

/* ---- The write lease ---- */

static void lease_on_taken(struct client_pen_take *take)
{
    struct client_session *s = container_of(take, struct client_session, take);

    s->is_taking = false;
    loop_wake(s->client->loop, &s->hold->task); /* its host may need a writer row now */
    loop_wake(s->client->loop, &s->task);
}

static void lease_ask(struct client_session *s)
{
    s->is_taking = true;
    client_pen_take(s->client, &s->take);
}

/* The exclusive record may have begun an epoch. */
static void lease_take_exclusion(struct client_session *s)
{
    const struct meta_result *answer = &s->hold->record.answer;

    s->awaits_exclusion = false;
    s->take.result = answer->code;
    str_copy(s->why, sizeof(s->why), answer->message);
    if (answer->code != 0)
        return;
    if (client_handle_lost_pen(s->handle) && map_image(s->client->map, s->handle->id)->pen == 0)
        client_handle_begin_anew(s->handle);
    lease_ask(s);
}

/* C25: only our record would tell it. A map that has its epoch has its record. */
static bool disturbs_import(const struct client_session *s)
{
    uint32_t count;
    const struct map_session *all = map_sessions_of(s->client->map, s->handle->id, &count);

    for (uint32_t n = 0; n < count && s->take.is_shared; n++) {
        if (all[n].mode == SESSION_EXCLUSIVE)
            return true;
    }
    return false;
}

static void step_leasing(struct client_session *s)
{
    if (s->awaits_exclusion && s->hold->is_recorded)
        lease_take_exclusion(s);
    if (s->awaits_exclusion || s->is_taking ||
        (s->take.result == 0 && !s->hold->is_recorded && (is_patient(s) || disturbs_import(s))))
        return;
    /* No lease has added the row of a host that shares the image. */
    if (s->take.is_shared && !writer_is_recorded(s->hold) && is_patient(s))
        return;
    loop_timer_stop(s->client->loop, &s->patience);
    s->lease = s->take.result == 0 ? SESSION_LEASE_HELD : SESSION_LEASE_REFUSED;
    if (s->lease == SESSION_LEASE_REFUSED)
        hold_touch(s->hold);
    loop_wake(s->client->loop, s->config.watcher);
}

/* The record and the pen are asked for together, unless the record may refuse. */
void client_session_take_lease(struct client_session *s, enum session_take how)
{
    check(s->state == SESSION_OPEN);
    check(s->lease == SESSION_LEASE_NONE ||
          (s->lease == SESSION_LEASE_HELD && how == SESSION_TAKE_ARRIVED));

    if (s->config.via == SESSION_VIA_TOOL)
        client_handle_set_tool(s->handle);
    s->lease = SESSION_LEASE_ASKED;
    s->is_exclusive = s->awaits_exclusion = how == SESSION_TAKE_ALONE;
    s->take = (struct client_pen_take){.handle = s->handle,
                                       .has_come = how == SESSION_TAKE_ARRIVED,
                                       .name = s->hold->writer.name,
                                       .done = lease_on_taken};
    hold_touch(s->hold);
    wait_for_hold(s, RECORD_MS);
    if (!s->awaits_exclusion)
        lease_ask(s);
}

void client_session_cancel_lease(struct client_session *s)
{
    if (s->lease != SESSION_LEASE_ASKED)
        return;
    if (s->is_taking)
        client_pen_leave(&s->take);
    s->is_taking = false;
    s->take.result = -ECANCELED;
    s->lease = SESSION_LEASE_REFUSED;
    hold_touch(s->hold);
}

bool client_session_is_alone(const struct client_session *s)
{
    const struct map_image *row = map_image(s->client->map, s->handle->id);
    const struct map_session *record = record_row(s->hold);

    if (row == NULL || row->epoch != s->handle->epoch)
        return false;
    return !s->is_exclusive || !row->many_writers ||
           (record != NULL && record->mode == SESSION_EXCLUSIVE);
}

/* ---- The machine ---- */

static void session_advance(struct client_session *s)
{
    if (s->state == SESSION_LOOKING)
        step_looking(s);
    if (s->is_closing && s->state > SESSION_LOOKING && s->state < SESSION_OPEN)
        session_release(s);
    if (s->state == SESSION_SETTLING)
        step_settling(s);
    if (s->state == SESSION_RECORDING)
        step_recording(s);
    if (s->state == SESSION_CLAIMING)
        step_claiming(s);
    if (s->state == SESSION_OPEN && s->lease == SESSION_LEASE_ASKED)
        step_leasing(s);
    if (s->state == SESSION_OPEN && s->is_closing)
        session_move(s, SESSION_DRAINING);
    if (s->state == SESSION_DRAINING && cache_has_settled(s)) {
        writer_see_close(s);
        session_release(s);
    }
    if (s->state == SESSION_RELEASING && (s->hold->is_settled || !is_patient(s)))
        session_finish(s);
}

static void session_step(struct task *task)
{
    struct client_session *s = container_of(task, struct client_session, task);
    const enum session_state before = s->state;

    session_advance(s);
    if (s->state != before && (s->state == SESSION_OPEN || s->state == SESSION_CLOSED))
        loop_wake(s->client->loop, s->config.watcher);
}

static void session_on_timer(struct loop_timer *timer)
{
    struct client_session *s = container_of(timer, struct client_session, patience);

    loop_wake(s->client->loop, &s->task);
}

static void session_on_look(struct client_look *look)
{
    struct client_session *s = container_of(look, struct client_session, look);

    s->is_looking = false;
    loop_wake(s->client->loop, &s->task);
}

void client_session_open(struct client_session *s, struct client *c,
                         const struct session_config *config)
{
    check((config->name == NULL) != (config->handle == NULL) && config->watcher != NULL);

    *s = (struct client_session){.client = c, .config = *config, .handle = config->handle};
    list_init(&s->link);
    task_init(&s->task, session_step);
    loop_timer_init(&s->patience, session_on_timer);
    session_move(s, SESSION_LOOKING);
    if (s->handle != NULL) {
        session_advance(s);
        return;
    }
    const uint64_t ms = config->timeout_ms != 0 ? config->timeout_ms : LOOK_MS;
    s->is_looking = true;
    s->look =
        (struct client_look){.done = session_on_look, .is_impatient = config->timeout_ms != 0};
    client_look_start(c, &s->look, loop_now(c->loop) + ms * NS_PER_MS);
}

bool client_session_close(struct client_session *s)
{
    if (s->state != SESSION_CLOSED && !s->is_closing) {
        s->is_closing = true;
        client_session_cancel_lease(s);
        session_advance(s);
    }
    return s->state == SESSION_CLOSED;
}

/* ---- For people ---- */

enum session_health client_session_health(const struct client_session *s)
{
    const struct client_handle *h = s->handle;

    if (s->hold == NULL)
        return SESSION_OK;
    const struct map *map = s->client->map;
    const struct map_image *row = map_image(map, h->id);
    if (row == NULL ||
        (h->snapshot != 0 ? map_snapshot(map, h->snapshot) == NULL : client_handle_is_fenced(h)))
        return SESSION_FENCED;
    return !s->is_read_only && client_pen_is_beyond(h, row) ? SESSION_STALE : SESSION_OK;
}

void client_session_name(const struct client_session *s, char dst[2 * META_NAME_MAX])
{
    if (s->hold == NULL)
        return;
    const struct map_image *row = map_image(s->client->map, s->handle->id);
    const struct map_snapshot *t = map_snapshot(s->client->map, s->handle->snapshot);
    if (row != NULL && map_image_is_device(row) && (t != NULL || s->handle->snapshot == 0))
        snprintf(dst, (size_t)2 * META_NAME_MAX, "%s%s%s", row->name, t != NULL ? "@" : "",
                 t != NULL ? t->name : "");
}
