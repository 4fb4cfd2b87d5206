#include "admin/internal.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/api/storage/room.h"
#include "admin/health/takeover.h"
#include "admin/json.h"
#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "gw/certificate.h"
#include "meta/ref.h"

enum {
    ADMIN_MAP_MS = 3000,
    ADMIN_LOOK_MS = 2000,
    ADMIN_METHODS_MAX = 64,
};

/* ---- Answers ---- */

static void admin_op_drop(struct admin_op *op)
{
    if (op->osds != NULL)
        room_table_free(&op->osds->room);
    free(op->osds);
    free(op->stop_keys);
    admin_usage_free(op->usage);
    json_decref(op->rows);
    json_decref(op->body);
    json_decref(op->query.values);
    json_decref(op->refs);
    free(op->memory);
    free(op);
}

/* The last step of an op whose request is answered and that nobody else holds. */
static void admin_op_free(struct admin_op *op)
{
    loop_timer_stop(op->admin->config.loop, &op->timer);
    task_cancel(&op->task);
    list_remove(&op->link);
    admin_op_drop(op);
}

static void admin_reply(struct admin_op *op, unsigned status, char *text)
{
    struct http_request *req = op->req;
    op->req = NULL;
    http_reply(req, status,
               status < 300 || status == 207 ? "application/json" : "application/problem+json",
               text);
    if (!op->busy)
        admin_op_free(op);
}

void admin_answer(struct admin_op *op, unsigned status, json_t *body)
{
    if (status < 300)
        scope_filter_answer(op, body);
    char *text = json_dumps(body, JSON_COMPACT);
    if (status < 300 && !op->is_unchanged)
        events_note_change(&op->admin->events, op, body);
    admin_audit(op, status, body);
    json_decref(body);
    check(text != NULL);
    admin_reply(op, status, text);
}

void admin_answer_text(struct admin_op *op, unsigned status, char *text)
{
    admin_audit(op, status, NULL);
    admin_reply(op, status, text);
}

/*
 * What a request names is not in the map that this node has. Somebody may have made it a moment ago,
 * by another node. So the request begins anew, once, with a map that shows all that was answered
 * anywhere before it.
 */
static bool admin_look_again(struct admin_op *op)
{
    if (op->state != ADMIN_START || op->route == NULL || op->has_looked || op->admin->map == NULL)
        return false;
    op->has_looked = op->starts_again = true;
    admin_catch_up(op);
    return true;
}

bool admin_look_first(struct admin_op *op)
{
    op->must_look = !op->has_looked && op->state == ADMIN_START;
    return admin_look_again(op);
}

void admin_answer_problem(struct admin_op *op, const struct problem *p)
{
    if (p->kind == PROBLEM_NOT_FOUND && admin_look_again(op))
        return;
    if (p->kind == PROBLEM_EXISTS && op->exist_ok && !op->has_collided) {
        op->has_collided = op->has_looked = op->starts_again = op->must_look = true;
        memset(&op->u, 0, sizeof(op->u));
        admin_catch_up(op);
        return;
    }
    struct problem shown = *p;
    scope_filter_problem(op, &shown);
    unsigned status = gate_status(p);
    if (strcmp(p->code, "method_not_allowed") == 0)
        status = 405; /* of its kind, but HTTP has a word for it */
    if (strcmp(p->code, "idempotency_key_reused") == 0)
        status = 422;
    admin_answer(op, status, json_pack("{s:o}", "error", problem_to_json(&shown)));
}

bool admin_has_level(struct admin_op *op, uint32_t level)
{
    struct problem p;

    if (op->admin->map->level >= level)
        return true;
    problem_before_upgrade(&p);
    admin_answer_problem(op, &p);
    return false;
}

void admin_code_not_found(char code[PROBLEM_CODE_MAX], const char *noun)
{
    snprintf(code, PROBLEM_CODE_MAX, "%s_not_found", noun);
    for (char *c = code; (c = strchr(c, ' ')) != NULL;)
        *c = '_';
}

void admin_say_not_found(const struct admin_op *op, const char *noun, struct problem *p)
{
    char code[PROBLEM_CODE_MAX];
    admin_code_not_found(code, noun);
    problem_set(p, PROBLEM_NOT_FOUND, code, "there is no %s \"%.300s\"", noun, op->name);
    admin_suggest(op->admin->map, noun, op->name, p);
}

void admin_answer_not_found(struct admin_op *op, const char *noun)
{
    struct problem p;
    admin_say_not_found(op, noun, &p);
    admin_answer_problem(op, &p);
}

/* ---- What a request says ---- */

bool admin_take_name(struct admin_op *op, const char *name, struct problem *p)
{
    if (name_is_valid(name) && str_copy(op->subject, sizeof(op->subject), name))
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_name", "\"%.150s\" is not a valid name", name);
    problem_why(p, "a name starts with a letter or digit, and continues with up to 127 of A-Z a-z "
                   "0-9 . _ / -");
    problem_action(p, "choose another name");
    return false;
}

const char *admin_take_path(struct admin_op *op)
{
    if (!ref_or_name_is_valid(op->name) || !str_copy(op->subject, sizeof(op->subject), op->name))
        return NULL;
    return subject_ref(op, op->subject);
}

const struct map_node *admin_find_node(const struct map *m, const char *name)
{
    for (uint32_t i = 0; i < m->nodes_count; i++) {
        if (strcmp(m->nodes[i].name, name) == 0)
            return &m->nodes[i];
    }
    return NULL;
}

bool admin_mark_named(const struct map *m, const char *name, bool *osds, bool *nodes)
{
    const struct map_osd *o = map_osd(m, admin_osd_number(name));
    const struct map_node *n = admin_find_node(m, name);

    for (uint32_t i = 0; i < m->osds_count; i++)
        osds[i] = osds[i] || &m->osds[i] == o || (n != NULL && m->osds[i].node == n->id);
    if (n != NULL && nodes != NULL)
        nodes[n - m->nodes] = true;
    return o != NULL || n != NULL;
}

const struct map_pool *admin_find_pool(const struct map *m, const char *name)
{
    for (uint32_t i = 0; i < m->pools_count; i++)
        if (strcmp(m->pools[i].name, name) == 0)
            return &m->pools[i];
    return NULL;
}

/* The default pool may exist before this node has heard of it; then the state looks it up. */
bool admin_take_pool(struct admin_op *op, const char *name, uint32_t *id, struct problem *p)
{
    const struct map_pool *pool = admin_find_pool(op->admin->map, name != NULL ? name : "default");

    *id = pool != NULL ? pool->id : 0;
    if (pool != NULL || name == NULL || strcmp(name, "default") == 0)
        return true;
    problem_set(p, PROBLEM_NOT_FOUND, "pool_not_found", "there is no pool \"%.100s\"", name);
    admin_suggest(op->admin->map, "pool", name, p);
    return false;
}

/* ---- Waiting for a command, then for the map that shows it ---- */

static void admin_on_call(struct meta_call *c)
{
    struct admin_op *op = container_of(c, struct admin_op, u.call);
    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

static void admin_on_timer(struct loop_timer *t)
{
    struct admin_op *op = container_of(t, struct admin_op, timer);
    op->timed_out = true;
    loop_wake(op->admin->config.loop, &op->task);
}

static void admin_send_command(struct admin_op *op)
{
    struct meta_access *access = meta_access(op->admin->config.meta);
    struct meta_call *c = &op->u.call;
    uint64_t ms = op->looks && !op->must_look ? ADMIN_LOOK_MS : ADMIN_COMMAND_MS;
    c->loop = op->admin->config.loop;
    c->deadline_ns = loop_now(c->loop) + ms * NS_PER_MS;
    c->done = admin_on_call;
    if (!op->looks && !op->has_request_id)
        admin_request_id(op, c->command.request_id);
    if (!op->looks)
        c->command.origin = admin_origin(op);

    op->state = ADMIN_COMMAND;
    op->busy = true;
    access->submit(access, c);
}

void admin_submit(struct admin_op *op)
{
    if (admin_add_consent(op))
        admin_begin(op, admin_send_command);
}

bool admin_is_of_volume(const struct admin_op *op)
{
    return strncmp(op->name, MAP_VOLUME_PREFIX, strlen(MAP_VOLUME_PREFIX)) == 0;
}

/*
 * Reads wait for a command that changes nothing. So they show everything that was answered anywhere
 * before the request, even on a node that hears of changes last. Without a majority, the state that
 * this node has must do.
 */
void admin_catch_up(struct admin_op *op)
{
    op->u.call.command = (struct meta_command){.kind = META_LOOK};
    op->looks = true;
    admin_send_command(op);
}

/* Fills in op->query and op->body, once. False: it is answered. */
static bool admin_validate(struct admin_op *op)
{
    const struct route *r = op->route;
    const struct http_request *req = op->req;
    struct problem p;

    if (op->query.values != NULL)
        return true;
    bool is_valid = query_parse(req->query, r->query, &op->query, &p) && admin_take_consent(op, &p);
    if (is_valid && r->body != NULL) {
        op->body = r->body_is_optional && req->body_len == 0
                       ? json_object()
                       : body_parse(req->body, req->body_len, &p);
        is_valid = op->body != NULL && (r->checks_own_body || body_validate(op->body, r->body, &p));
    }
    if (!is_valid)
        admin_answer_problem(op, &p);
    return is_valid;
}

static void admin_route_start(struct admin_op *op)
{
    if (!scope_admit(op) || !admin_validate(op) || !subject_pin(op))
        return;
    admin_audit_resolve(op);
    op->route->start(op);
}

static void admin_finish(struct admin_op *op)
{
    if (!op->starts_again) {
        op->route->finish(op);
        return;
    }
    loop_timer_stop(op->admin->config.loop, &op->timer);
    memset(&op->u, 0, sizeof(op->u));
    op->looks = op->must_look = op->starts_again = op->timed_out = false;
    op->state = ADMIN_START;
    admin_route_start(op);
}

static void admin_answer_behind(struct admin_op *op)
{
    struct problem p;

    problem_set(&p, PROBLEM_UNREACHABLE, "no_quorum",
                "the change was not made: this node may lack the newest state");
    problem_why(&p, "it cannot reach a majority of the voters, or is far behind them");
    problem_action(&p, "ask another node, or see skerry status for the voters that are missing");
    admin_answer_problem(op, &p);
}

static void admin_command_step(struct admin_op *op)
{
    struct admin *a = op->admin;
    if (op->must_look &&
        (op->u.call.result.code != 0 || (op->timed_out && !admin_shows_result(op)))) {
        admin_answer_behind(op);
        return;
    }
    if (op->u.call.result.code != 0 && op->looks) {
        admin_finish(op);
        return;
    }
    const bool needs_consent = op->u.call.result.reason == REASON_NEEDS_CONSENT;
    if ((op->u.call.result.code == -ENOENT || needs_consent) && op->missing != NULL) {
        admin_answer_problem(op, op->missing);
        return;
    }
    if (needs_consent) {
        admin_answer_loss(op, op->u.call.result.message, op->u.call.result.id);
        return;
    }
    if (op->u.call.result.code != 0) {
        subject_restore_name(op, op->u.call.result.message, sizeof(op->u.call.result.message));
        if (!admin_attachment_refused(op))
            admin_refused(op, &op->u.call);
        return;
    }
    if (op->state == ADMIN_COMMAND) {
        op->state = ADMIN_MAP;
        loop_timer_start(a->config.loop, &op->timer,
                         loop_now(a->config.loop) + ADMIN_MAP_MS * NS_PER_MS);
    }
    /* The change is made. If this node lags for seconds, it answers a little early rather than
     * never. */
    if (op->timed_out || a->map->revision >= op->u.call.result.revision)
        admin_finish(op);
}

/* ---- Waiting for the owner of a volume ---- */

static void admin_on_ask(struct admin_ask *q)
{
    struct admin_op *op = container_of(q, struct admin_op, u.ask);
    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

/* If this node is behind, it does not know whether something that is missing was deleted. */
bool admin_shows_result(const struct admin_op *op)
{
    return op->admin->map->revision >= op->u.call.result.revision;
}

void *admin_memory(struct admin_op *op, size_t size)
{
    free(op->memory);
    op->memory = mem_zalloc(size);
    return op->memory;
}

static void admin_send_ask(struct admin_op *op)
{
    op->state = ADMIN_ASK;
    op->busy = true;
    op->admin->config.volume_ask(op->admin->config.arg, &op->u.ask);
}

void admin_ask_again(struct admin_op *op, uint64_t volume)
{
    op->u.ask.call.volume = volume;
    admin_send_ask(op);
}

void admin_ask(struct admin_op *op, uint32_t volume, size_t len, size_t size,
               enum admin_ask_how how, uint64_t timeout_ms)
{
    uint8_t id[16], *memory = op->memory;

    check(len > 0 && len < size);
    op->u.ask =
        (struct admin_ask){.call = {.volume = volume,
                                    .request = {memory, len},
                                    .changes = how == ADMIN_ASK_CHANGE || how == ADMIN_ASK_STEP,
                                    .slow = how == ADMIN_ASK_CHECK,
                                    .id = op->check_id,
                                    .reply = memory + len,
                                    .reply_size = (uint32_t)(size - len)},
                           .timeout_ms = timeout_ms,
                           .done = admin_on_ask};
    if (how != ADMIN_ASK_CHANGE) {
        admin_send_ask(op);
        return;
    }
    admin_request_id(op, id);
    op->u.ask.call.client = get_u64(id);
    op->u.ask.call.id = get_u64(id + 8);
    admin_begin(op, admin_send_ask);
}

/* ---- Waiting for the OSDs ---- */

static void admin_on_osds(struct admin_osds *q)
{
    struct admin_op *op = q->arg;
    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

void admin_ask_osds(struct admin_op *op)
{
    op->osds = mem_zalloc(sizeof(*op->osds));
    op->osds->done = admin_on_osds;
    op->osds->arg = op;
    op->state = ADMIN_OSDS;
    op->busy = true;
    op->admin->config.osds(op->admin->config.arg, op->osds);
}

bool admin_has_osds(struct admin_op *op)
{
    if (op->osds == NULL)
        admin_ask_osds(op);
    return !op->busy;
}

void admin_report(struct admin *a, const struct admin_osds *osds, const struct map *map,
                  struct raft_core_status *raft, struct status_report *out)
{
    struct clocks_verdict clocks;

    meta_group(a->config.meta, raft);
    meta_clocks(a->config.meta, &clocks);
    struct status_input in = {.map = map,
                              .raft = raft,
                              .node_is_up = a->config.node_is_up,
                              .arg = a->config.arg,
                              .clocks = &clocks,
                              .room = &osds->room,
                              .probes = a->config.probes,
                              .jobs = a->config.jobs,
                              .paths = a->config.paths,
                              .certificate_end_s = certificate_end_s(),
                              .now_ms = loop_wall_ms(a->config.loop)};
    struct status_use *uses = mem_zalloc((ADMIN_OSDS_MAX + map->osds_count) * sizeof(*uses));
    for (uint32_t i = 0; i < osds->count; i++) {
        const struct admin_osd_row *row = &osds->rows[i];
        in.recovery_objects_left += row->recovery_objects_left;
        in.recovery_rate_milli += row->recovery_rate_milli;
        if (row->objects > 0)
            in.recovery_bytes_left += row->recovery_objects_left * (row->used_bytes / row->objects);
        if (row->failed)
            uses[in.uses_count++] = (struct status_use){
                .osd = row->id, .error = row->error, .refused = row->why, .path = row->path};
        else if (row->data_bytes > 0)
            uses[in.uses_count++] = (struct status_use){.osd = row->id,
                                                        .full = row->full,
                                                        .slow_osd = row->slow_osd,
                                                        .slow_ns = row->slow_ns,
                                                        .usual_ns = row->usual_ns,
                                                        .data_bytes = row->data_bytes,
                                                        .free_bytes = row->free_bytes};
    }
    admin_room_uses(&osds->room, map, uses, &in.uses_count);
    in.uses = uses;
    status_make(&in, out);
    free(uses);
}

/* ---- Routes ---- */

/* PROBLEM_NONE, or why nothing serves this request. PROBLEM_USAGE: the path only takes
 * `methods`. */
static enum problem_kind admin_find_route(struct admin_op *op, char methods[ADMIN_METHODS_MAX])
{
    static const char prefix[] = "/api/v1/";
    if (strncmp(op->req->path, prefix, sizeof(prefix) - 1) != 0)
        return PROBLEM_NOT_FOUND;

    const char *noun = op->req->path + sizeof(prefix) - 1;
    size_t noun_len = strcspn(noun, "/");
    bool has_name = noun[noun_len] == '/';
    const char *name = has_name ? noun + noun_len + 1 : "";
    size_t name_len = strcspn(name, "/");
    const char *action = name[name_len] == '/' ? name + name_len + 1 : "";
    if (has_name && (name_len == 0 || !url_decode(name, name_len, op->name, sizeof(op->name))))
        return PROBLEM_NOT_FOUND;

    char path[HTTP_PATH_MAX + sizeof("/" ROUTE_NAME "/")];
    if (snprintf(path, sizeof(path), "%.*s%s%s%s", (int)noun_len, noun,
                 has_name ? "/" ROUTE_NAME : "", action[0] != '\0' ? "/" : "",
                 action) >= (int)sizeof(path))
        return PROBLEM_NOT_FOUND;
    op->route = route_find(op->req->method, path);
    if (op->route != NULL)
        return PROBLEM_NONE;

    size_t len = 0;
    for (size_t i = 0; i < ROUTE_METHODS; i++) {
        if (route_find(route_methods[i], path) != NULL)
            len += (size_t)snprintf(methods + len, ADMIN_METHODS_MAX - len, "%s%s",
                                    len > 0 ? ", " : "", route_methods[i]);
    }
    return len > 0 ? PROBLEM_USAGE : PROBLEM_NOT_FOUND;
}

/* A node that was started alone has nobody to tell it which part of its log is committed, so it
 * shows no state. But it knows who the voters are, and `status` says so instead of "starting". */
static bool admin_is_alone(struct admin_op *op)
{
    struct raft_core_status raft;
    meta_group(op->admin->config.meta, &raft);
    return op->admin->map == NULL && raft.members_count > 0 && raft.leader == 0 &&
           route_is_in(op->route, "status");
}

/* An older one may have users that were deleted since, and names that now mean something else. */
static const struct map *admin_map_since_start(const struct admin *a)
{
    return meta_map_shows_start(a->config.meta, a->map) ? a->map : NULL;
}

static void admin_hold(struct admin_op *op)
{
    struct loop *loop = op->admin->config.loop;

    op->state = ADMIN_HELD;
    op->was_held = true;
    loop_timer_start(loop, &op->timer, loop_now(loop) + ADMIN_COMMAND_MS * NS_PER_MS);
}

static void admin_held_step(struct admin_op *op)
{
    struct problem p;

    if (admin_map_since_start(op->admin) != NULL) {
        loop_timer_stop(op->admin->config.loop, &op->timer);
        op->timed_out = false;
        op->state = ADMIN_START;
        admin_route_start(op);
    } else if (op->timed_out) {
        problem_set(
            &p, PROBLEM_UNREACHABLE, "no_quorum",
            "the change was not made: this node has not heard from a leader since it started");
        problem_why(&p, "changes need a majority of the voters");
        problem_action(&p, "see skerry status for the voters that are missing, and try again once "
                           "a majority is back");
        admin_answer_problem(op, &p);
    }
}

/* False: it is answered. */
static bool admin_is_allowed(struct admin_op *op)
{
    struct admin *a = op->admin;
    struct problem p;
    /* Monitoring is needed most when there is no majority. */
    const bool is_monitoring = op->route != NULL && op->route->role == ROLE_METRICS;
    const struct map *users = is_monitoring ? a->map : admin_map_since_start(a);
    enum user_role role = gate_role(&a->gate, users, loop_wall_ms(a->config.loop), op->req, &p);

    op->scope = op->req->scope;
    op->role = role;
    if (role != ROLE_NONE && (op->route == NULL || role >= op->route->role))
        return true;
    if (role != ROLE_NONE)
        gate_forbid(op->req, role, op->route->role, &p);
    admin_answer_problem(op, &p);
    return false;
}

static void admin_start(struct admin_op *op)
{
    struct problem p;
    char methods[ADMIN_METHODS_MAX] = "";
    enum problem_kind kind = admin_find_route(op, methods);
    /* A route that waits may start again, but the gate has wiped the token by then. */
    if (op->role == ROLE_NONE && !admin_is_allowed(op))
        return;
    if (kind != PROBLEM_NONE) {
        problem_set(&p, kind, kind == PROBLEM_USAGE ? "method_not_allowed" : "no_such_route",
                    "the admin API has no %s %.300s", op->req->method, op->req->path);
        problem_why(&p,
                    kind == PROBLEM_USAGE ? "this path only takes %s" : "the path does not exist%s",
                    methods);
        problem_action(&p, "see man skerry-api for all paths and methods");
    } else if (op->admin->refusing) {
        problem_set(&p, PROBLEM_UNREACHABLE, "stopping", "this node is stopping");
        problem_action(&p, "ask another node, or wait until this one is back");
    } else if (meta_is_held(op->admin->config.meta, &p)) {
        /* It has described the problem. */
    } else if (op->admin->map == NULL && !admin_is_alone(op)) {
        problem_set(&p, PROBLEM_UNREACHABLE, "starting", "this node has no cluster state yet");
        problem_why(&p, "it has not heard from a leader since it started");
        problem_action(&p, "wait a moment; if that does not help, check that the other nodes run "
                           "and can be reached");
    } else {
        subject_note(op);
        if (op->route->method != ROUTE_GET && admin_map_since_start(op->admin) == NULL)
            admin_hold(op);
        else
            admin_route_start(op);
        return;
    }
    admin_answer_problem(op, &p);
}

static void admin_step(struct task *task)
{
    struct admin_op *op = container_of(task, struct admin_op, task);
    if (op->busy)
        return;
    if (op->req == NULL) { /* answered early: the node is stopping */
        admin_op_free(op);
        return;
    }
    switch (op->state) {
    case ADMIN_START:
        admin_start(op);
        break;
    case ADMIN_HELD:
        admin_held_step(op);
        break;
    case ADMIN_NOTE:
        admin_noted(op);
        break;
    case ADMIN_OSDS:
    case ADMIN_DISK:
    case ADMIN_FENCE:
    case ADMIN_ASK:
    case ADMIN_SAY:
    case ADMIN_CHILD:
        op->route->finish(op);
        break;
    case ADMIN_COMMAND:
    case ADMIN_MAP:
        admin_command_step(op);
        break;
    }
}

void admin_handle(struct admin *a, struct http_request *req)
{
    struct admin_op *op = mem_zalloc(sizeof(*op));
    op->admin = a;
    op->req = req;
    list_init(&op->link);
    task_init(&op->task, admin_step);
    loop_timer_init(&op->timer, admin_on_timer);
    list_push(&a->ops, &op->link);
    loop_wake(a->config.loop, &op->task);
}

static void admin_on_request(void *arg, struct http_request *req)
{
    admin_handle(arg, req);
}

bool admin_lets_read(struct admin *a, struct http_request *req)
{
    struct problem p;

    if (gate_role(&a->gate, a->map, loop_wall_ms(a->config.loop), req, &p) != ROLE_NONE) {
        if (!scope_is_limited(&req->scope))
            return true;
        scope_forbid(&req->scope, &p);
    }
    if (p.kind == PROBLEM_NOT_PERMITTED)
        admin_audit_refusal(req, &p);
    http_reply_problem(req, gate_status(&p), &p);
    return false;
}

void admin_host_token(const struct admin *a, const struct map_host_key *host,
                      char dst[HTTP_TOKEN_MAX])
{
    gate_host_token(&a->gate, host, dst);
}

static void admin_on_map(struct map_feed *feed, const struct map *map)
{
    struct admin *a = container_of(feed, struct admin, feed);

    if (a->map != NULL && map != NULL)
        takeover_log(a->map, map);
    a->map = map;
    list_for_each (link, &a->ops) {
        struct admin_op *op = container_of(link, struct admin_op, link);
        if (op->state == ADMIN_MAP || op->state == ADMIN_HELD)
            loop_wake(a->config.loop, &op->task);
    }
}

/* ---- For the owner ---- */

void admin_set_endpoints(struct admin *a, const struct admin_endpoints *e)
{
    str_copy(a->nbd, sizeof(a->nbd), e->nbd != NULL ? e->nbd : "");
    str_copy(a->s3, sizeof(a->s3), e->s3 != NULL ? e->s3 : "");
    a->endpoints = *e;
    a->endpoints.nbd = e->nbd != NULL ? a->nbd : NULL;
    a->endpoints.s3 = e->s3 != NULL ? a->s3 : NULL;
}

int admin_open(const struct admin_config *config, struct admin **out)
{
    struct admin *a = mem_zalloc(sizeof(*a));
    a->config = *config;
    memcpy(a->no_map.cluster, config->cluster, sizeof(a->no_map.cluster));
    list_init(&a->ops);
    check(gnutls_rnd(GNUTLS_RND_KEY, a->gate.secret, sizeof(a->gate.secret)) == 0);

    struct http_config http = {
        .loop = config->loop, .unix_path = config->unix_path, .handle = admin_on_request, .arg = a};
    int result = http_open(&http, &a->http);
    if (result < 0) {
        free(a);
        return result;
    }
    a->feed.loop = config->loop;
    a->feed.on_map = admin_on_map;
    struct meta_access *access = meta_access(config->meta);
    access->feed_add(access, &a->feed);
    events_open(&a->events, a);
    *out = a;
    return 0;
}

void admin_refuse(struct admin *a, bool is_cluster_stop)
{
    struct problem p;
    problem_set(&p, PROBLEM_UNREACHABLE, "stopping", "this node is stopping");
    problem_why(&p, "a change that was requested may or may not have been made");
    problem_action(&p, "ask another node, or wait until this one is back");

    a->refusing = true;
    events_refuse(&a->events);
    http_refuse(a->http);
    for (struct list *link = a->ops.next, *next; link != &a->ops; link = next) {
        next = link->next;
        struct admin_op *op = container_of(link, struct admin_op, link);
        if (op->req != NULL && !(is_cluster_stop && op->outlasts_stop))
            admin_answer_problem(op, &p);
    }
}

bool admin_idle(struct admin *a)
{
    return http_idle(a->http);
}

void admin_close(struct admin *a)
{
    http_close(a->http);
    events_close(&a->events);
    struct list *link;
    while ((link = list_pop(&a->ops)) != NULL)
        admin_op_drop(container_of(link, struct admin_op, link));
    free(a);
}
