/* Requests that came in on the control endpoint, for kinds 120 to 149. Nothing in them is believed
 * before it was read whole; a joiner may only join. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/audit.h"
#include "meta/command_codec.h"
#include "meta/host_gate.h"
#include "meta/internal.h"
#include "meta/level.h"
#include "meta/meta_join.h"
#include "meta/pack.h"
#include "net/token.h"
#include "meta/map/map_keys.h"

enum { SERVE_DEADLINE_MS = 10000, SERVE_HERE_MS = 2500 };

/* A command that somebody else waits for. */
struct served {
    struct list link;
    struct meta *meta;
    struct rpc_request *req;
    struct meta_call call;
    struct meta_sender sender;
    enum meta_kind kind;           /* of a client's command */
    bool is_stamped;               /* with its sender */
    struct meta_join_request join; /* what the command of a join points to */
    uint32_t node;                 /* that it gave */
    uint64_t token;                /* 0: none was shown */
    struct grant_terms terms;      /* of join.grant */
    char token_name[NET_TOKEN_NAME];
    char token_setting[META_NAME_MAX], token_owner[33];
};

static struct served *served_new(struct meta *m, struct rpc_request *req,
                                 void (*done)(struct meta_call *), uint64_t deadline_ms)
{
    struct served *s = mem_zalloc(sizeof(*s));

    s->meta = m;
    s->req = req;
    s->call.loop = m->config.loop;
    s->call.done = done;
    s->call.deadline_ns = loop_now(m->config.loop) + deadline_ms * NS_PER_MS;
    list_init(&s->link);
    list_push(&m->served, &s->link);
    return s;
}

static void served_free(struct served *s)
{
    list_remove(&s->link);
    free(s);
}

void meta_serve_close(struct meta *m)
{
    struct list *link;

    while ((link = list_pop(&m->served)) != NULL)
        free(container_of(link, struct served, link));
}

/* ---- Programs that do not know the cluster's level ---- */

static bool is_too_old(struct meta *m, const struct rpc_request *req)
{
    return meta_map(m) != NULL && req->version < meta_map(m)->level;
}

static void say_too_old(const struct meta *m, char *dst, size_t size)
{
    snprintf(dst, size,
             "this host has an earlier version of skerry than the cluster needs: install %s",
             m->config.program != NULL ? m->config.program : "the cluster's");
}

/*
 * A node that keeps the log stops at the entry that raised the level. One that only follows would
 * go on by rules that no longer hold. So its start is not registered; this result ends every program.
 */
static void refuse_to_register(struct meta *m, struct rpc_request *req)
{
    struct meta_result r = {.code = -EINVAL};
    uint8_t body[META_RESULT_MAX];

    say_too_old(m, r.message, sizeof(r.message));
    size_t len = calls_answer_put(body, sizeof(body), meta_leader(m), &r);
    replies_send(&m->replies, req, 0, (struct slice){body, len});
}

/* ---- Commands ---- */

static void on_submitted(struct meta_call *call)
{
    struct served *s = container_of(call, struct served, call);
    uint8_t body[META_RESULT_MAX];
    uint32_t leader = meta_leader(s->meta);
    int status = call->nowhere ? -EAGAIN : call->result.code == -ETIMEDOUT ? -EINPROGRESS : 0;
    size_t len = calls_answer_put(body, sizeof(body), leader, status == 0 ? &call->result : NULL);

    if (s->kind != 0)
        meta_audit_reply(&s->sender.origin, s->is_stamped, s->kind, call->result.code);
    replies_send(&s->meta->replies, s->req, status, (struct slice){body, len});
    served_free(s);
}

/* What nobody may ask for: a hash that is not the leader's own, or a level that a node does not
 * know, would stop nodes, and a command without a name could be carried out twice. */
static int judge_command(const struct meta_command *c)
{
    static const uint8_t none[16];

    if (c->kind == META_STATE_HASH || c->kind == META_LEVEL_RAISE)
        return -EPERM;
    return memcmp(c->request_id, none, sizeof(none)) == 0 ? -EPROTO : 0;
}

/* True: the request is answered. */
static bool is_refused_to_host(struct meta *m, struct rpc_request *req, struct meta_command *c)
{
    struct meta_result r = {0};
    uint8_t body[META_RESULT_MAX];

    if (!host_is_client(req->from_host) ||
        host_gate_admit_command(meta_map(m), req, loop_wall_ms(m->config.loop), c, &r))
        return false;
    size_t len = calls_answer_put(body, sizeof(body), meta_leader(m), &r);
    replies_send(&m->replies, req, 0, (struct slice){body, len});
    return true;
}

static void stamp(struct served *s, struct meta_command *c)
{
    const struct map *map = meta_map(s->meta);

    /* Without a map, the state may be too old to take an origin (meta/migrate.h). */
    s->is_stamped = meta_has_origin(c) || s->sender.origin.host != 0 || map != NULL;
    if (s->is_stamped)
        c->origin = s->sender.origin;
}

static void start_for_client(struct served *s, struct meta_command *c)
{
    struct meta_sender *sender = &s->sender;
    struct pack p;

    meta_sender_init(sender, meta_map(s->meta), s->req);
    str_copy(sender->action, sizeof(sender->action), meta_kind_name(c->kind));
    if (meta_has_origin(c)) {
        str_copy(sender->claim, sizeof(sender->claim), c->origin.actor.claim);
        str_copy(sender->action, sizeof(sender->action), c->origin.action);
    }
    meta_audit_target(meta_map(s->meta), c, sender->target);
    s->kind = c->kind;
    stamp(s, c);
    pack_init_growing(&p);
    meta_command_encode(&p, c);
    calls_start_encoded(&s->meta->calls, &s->call, (struct slice){p.base, p.len},
                        meta_command_level(c), false);
    pack_deinit(&p);
}

/* From a client it goes on to the leader; from a node it came to the leader, or is sent back with
 * the leader's number. */
static void handle_submit(struct meta *m, struct rpc_request *req)
{
    struct meta_arena arena = {m->calls.arena, META_COMMAND_ARENA, 0};
    struct meta_command command;
    struct unpack u;
    bool from_node = net_endpoint_kind(req->from) == NET_CONTROL;

    unpack_init(&u, req->body);
    int error =
        req->body.len > META_COMMAND_MAX ? -EPROTO : meta_command_decode(&u, &arena, &command);
    if (error == 0 && unpack_left(&u) > 0)
        error = -EPROTO;
    if (error == 0)
        error = judge_command(&command);
    if (error == 0 && m->calls.count >= META_CALLS_MAX)
        error = -EBUSY;
    if (error == -EPERM)
        meta_audit_refusal(meta_map(m), req, meta_kind_name(command.kind), "EPERM");
    if (error < 0) {
        rpc_reply_status(req, error);
        return;
    }
    if (is_refused_to_host(m, req, &command))
        return;
    if (command.kind == META_NODE_SET && is_too_old(m, req)) {
        refuse_to_register(m, req);
        return;
    }
    /* It was cut off while the level rose. Whom it speaks for tries another node in the end. */
    if (from_node && is_too_old(m, req)) {
        rpc_reply_status(req, -EAGAIN);
        return;
    }
    struct served *s =
        served_new(m, req, on_submitted, from_node ? SERVE_HERE_MS : SERVE_DEADLINE_MS);
    if (command.kind == META_CLIENT_RENEW) /* the leader answers it without the log */
        s->call.command = command;
    memcpy(s->call.command.request_id, command.request_id, sizeof(command.request_id));
    if (from_node)
        calls_start_encoded(&m->calls, &s->call, req->body, meta_command_level(&command), true);
    else
        start_for_client(s, &command);
}

/* ---- Joining ---- */

static void joiner_init(struct meta_sender *s, struct meta *m, struct rpc_request *req,
                        const char *name)
{
    meta_sender_init(s, meta_map(m), req);
    s->origin.action = "join";
    s->origin.target = name;
}

static void list_contacts(struct meta *m, struct meta_join_answer *a)
{
    const struct map *map = meta_map(m);

    for (uint32_t i = 0; map != NULL && i < map->nodes_count; i++) {
        if (a->contacts_count == META_JOIN_CONTACTS_MAX)
            return;
        if (map->nodes[i].id == a->node || map->nodes[i].addr.port == 0)
            continue;
        a->contacts[a->contacts_count++] =
            (struct meta_join_contact){map->nodes[i].id, map->nodes[i].addr};
    }
}

/* Enough to reach the contacts. The rest comes with the first map. */
static void list_node_keys(const struct map *map, struct meta_join_answer *a)
{
    struct host_list list;

    map_node_keys(map, &list);
    if (list.count > META_JOIN_CONTACTS_MAX)
        list.count = META_JOIN_CONTACTS_MAX;
    char *text = host_list_format(&list);
    check(str_copy(a->node_keys, sizeof(a->node_keys), text));
    free(text);
    host_list_free(&list);
}

static void answer_join(struct served *s, const struct meta_result *r)
{
    struct meta *m = s->meta;
    const struct map *map = meta_map(m);
    struct meta_join_answer a = {.code = r->code};
    uint8_t body[META_JOIN_ANSWER_MAX];
    /* There is a next secret since he asked: it is not for him (node/security/rotate.c). */
    bool is_replaced = m->keys.step != KEYS_WANTED;
    bool later = a.code == -EAGAIN || a.code == -ETIMEDOUT || map == NULL || is_replaced;

    str_copy(a.message, sizeof(a.message), r->message);
    if (a.code == 0 && !later) {
        a.node = s->node;
        list_contacts(m, &a);
        if (map != NULL)
            memcpy(a.cluster, map->cluster, sizeof(a.cluster));
        a.has_secret = s->token != 0 || s->join.grant.len > 0;
        if (s->join.grant.len > 0)
            list_node_keys(map, &a);
    }
    if (a.node != 0 && !s->terms.is_client) {
        memcpy(a.secret, m->config.secret, sizeof(a.secret));
        keys_put(&m->keys, a.keys);
        meta_heard(m, a.node, 0, &s->join.addr);
    }
    size_t len = meta_join_answer_put(body, sizeof(body), &a);
    check(len > 0);
    if (!later)
        meta_audit_join(&s->sender.origin, a.code, a.message);
    replies_send(&m->replies, s->req, later ? -EAGAIN : 0, (struct slice){body, len});
    served_free(s);
}

/*
 * A join that comes again gets its number again, whatever token it shows. The secrets are only for
 * one whose token is its own: the state says so, since a map may be older. `was` is the join if the
 * token should be its own already, and "" if nobody should have used it.
 */
static void take_token(struct served *s, const char *was, void (*done)(struct meta_call *))
{
    s->call.command =
        (struct meta_command){.kind = META_SETTING_SET,
                              .setting_set = {.name = s->token_setting,
                                              .value = s->token_owner,
                                              .was = was,
                                              .is_new = was[0] == '\0',
                                              .until_ms = meta_token_kept_ms(s->token)}};
    s->call.done = done;
    calls_start(&s->meta->calls, &s->call, true);
}

static void on_token_taken(struct meta_call *call)
{
    if (call->result.code == -EEXIST)
        meta_refuse(&call->result, -EACCES, REASON_TOKEN_NOT_VALID,
                    "this token has been used or revoked");
    answer_join(container_of(call, struct served, call), &call->result);
}

static void on_token_compared(struct meta_call *call)
{
    struct served *s = container_of(call, struct served, call);

    if (call->result.code == -ESTALE)
        take_token(s, "", on_token_taken);
    else
        answer_join(s, &call->result);
}

static void on_joined(struct meta_call *call)
{
    struct served *s = container_of(call, struct served, call);

    s->node = (uint32_t)call->result.id;
    if (call->result.code == 0 && s->token != 0)
        take_token(s, s->token_owner, on_token_compared);
    else
        answer_join(s, &call->result);
}

void meta_refuse_to_join(struct meta *m, struct rpc_request *req, int code, const char *why)
{
    struct meta_join_answer a = {.code = code};
    uint8_t body[META_JOIN_ANSWER_MAX];
    struct meta_sender joiner;

    joiner_init(&joiner, m, req, NULL);
    meta_audit_join(&joiner.origin, code, why);
    str_copy(a.message, sizeof(a.message), why);
    size_t len = meta_join_answer_put(body, sizeof(body), &a);
    check(len > 0);
    replies_send(&m->replies, req, 0, (struct slice){body, len});
}

/* Another node that runs at the joiner's address, or NULL. A dead node's address may be reused. */
static const struct map_node *node_at_address_of(struct meta *m,
                                                 const struct meta_join_request *join)
{
    const struct map *map = meta_map(m);

    for (const struct map_node *n = map->nodes; n < map->nodes + map->nodes_count; n++) {
        if (join->addr.port != 0 && loop_addr_equal(&n->addr, &join->addr) && n->incarnation > 0 &&
            strcmp(n->name, join->name) != 0 && meta_node_is_up(m, n->id))
            return n;
    }
    return NULL;
}

/* Is it refused, whoever leads? */
static bool is_refused_to_join(struct meta *m, struct rpc_request *req,
                               const struct meta_join_request *join)
{
    uint64_t token = net_endpoint_id(req->from);
    const struct map_node *rival = node_at_address_of(m, join);
    char addr[LOOP_ADDR_STR];
    struct meta_result r;

    if (join->grant.len == 0 && map_keys_are_enforced(meta_map(m))) {
        meta_refuse_to_join(m, req, -EACCES, "this token is from before skerry host enforce");
    } else if (join->grant.len == 0 && token != 0 &&
               net_token_until(token) < loop_wall_ms(m->config.loop) / 1000) {
        meta_refuse_to_join(m, req, -EACCES, "the time of this token is over");
    } else if (token == 0 && keys_were_replaced(&m->keys)) { /* it would not get the new ones */
        meta_refuse_to_join(m, req, -EACCES,
                            "this token is from before skerry ca rotate: use skerry token create");
    } else if (is_too_old(m, req)) {
        say_too_old(m, r.message, sizeof(r.message));
        meta_refuse_to_join(m, req, -EPROTONOSUPPORT, r.message);
    } else if (memcmp(join->join_id, meta_map(m)->cluster, sizeof(join->join_id)) == 0) {
        /* Everybody with a token knows that one. */
        meta_refuse_to_join(m, req, -EINVAL,
                            "only the node that began the cluster has this join_id");
    } else if (rival != NULL) {
        loop_addr_format(&rival->addr, addr, sizeof(addr));
        meta_refuse(&r, -EADDRINUSE, REASON_IDENTITY_CONFLICT,
                    "the running node %.64s already has the address %s", rival->name, addr);
        meta_refuse_to_join(m, req, r.code, r.message);
    } else {
        return false;
    }
    return true;
}

static void join_by_grant(struct served *s)
{
    struct meta *m = s->meta;
    struct meta_host_join *a = &s->call.command.host_join;
    struct loop_addr addr = s->join.addr;
    uint8_t issuer[HOST_FINGERPRINT];

    if (!grant_verify(&s->join.grant, keys_shown(&m->keys), loop_wall_ms(m->config.loop) / 1000,
                      &s->terms, issuer)) {
        meta_refuse_to_join(m, s->req, -EACCES, "this token has expired, or is not valid");
        served_free(s);
        return;
    }
    joiner_init(&s->sender, m, s->req, s->join.name);
    net_token_name(s->terms.token, s->token_name);
    snprintf(s->sender.user, sizeof(s->sender.user), "token:%s",
             s->terms.token != 0 ? s->token_name : "permanent");
    /* Access rules go by a client host's address, so it may not choose one. */
    if (s->terms.is_client && !loop_addr_parse(s->sender.origin.actor.from, &addr))
        addr = (struct loop_addr){0};
    s->call.command = (struct meta_command){.kind = META_HOST_JOIN,
                                            .host_join = {.name = s->join.name,
                                                          .token = s->terms.token,
                                                          .port = addr.port,
                                                          .is_client = s->terms.is_client,
                                                          .read_only = s->terms.read_only,
                                                          .pool = s->terms.pool,
                                                          .prefix = s->terms.prefix}};
    memcpy(a->key, s->join.key, sizeof(a->key));
    memcpy(a->issuer, issuer, sizeof(a->issuer));
    memcpy(a->join_id, s->join.join_id, sizeof(a->join_id));
    memcpy(a->ip, addr.ip, sizeof(a->ip));
    stamp(s, &s->call.command);
    calls_start(&m->calls, &s->call, true);
}

static void handle_join(struct meta *m, struct rpc_request *req)
{
    struct meta_join_request join;

    if (meta_join_request_get(req->body, &join) < 0 ||
        (join.grant.len > 0) != (net_endpoint_id(req->from) == GRANT_JOINER)) {
        rpc_reply_status(req, -EPROTO);
        return;
    }
    if (meta_map(m) == NULL) {
        rpc_reply_status(req, -EAGAIN);
        return;
    }
    if (is_refused_to_join(m, req, &join))
        return;
    const bool is_being_founded = join.grant.len > 0 && meta_map(m)->hosts_count == 0;
    if (is_being_founded || m->calls.count >= META_CALLS_MAX || !meta_hears_leader(m)) {
        rpc_reply_status(req, meta_hears_leader(m) ? -EBUSY : -EAGAIN);
        return;
    }
    struct served *s = served_new(m, req, on_joined, SERVE_DEADLINE_MS);
    s->join = join;
    if (join.grant.len > 0) {
        join_by_grant(s);
        return;
    }
    s->call.command = (struct meta_command){
        .kind = META_NODE_ADD,
        .node_add = {.name = s->join.name, .location = s->join.location, .addr = join.addr}};
    memcpy(s->call.command.node_add.join_id, join.join_id, sizeof(join.join_id));
    s->token = net_endpoint_id(req->from);
    if (s->token != 0) {
        net_token_name(s->token, s->token_name);
        meta_token_setting(s->token_name, s->token_setting);
        hex_encode(join.join_id, sizeof(join.join_id), s->token_owner, sizeof(s->token_owner));
        s->call.command.node_add.token_name = s->token_name;
        s->call.command.node_add.token_kept_ms = meta_token_kept_ms(s->token);
    }
    joiner_init(&s->sender, m, req, s->join.name);
    stamp(s, &s->call.command);
    calls_start(&m->calls, &s->call, true);
}

/* ---- All of them ---- */

void meta_handle(struct meta *m, struct rpc_request *req)
{
    enum net_kind from = net_endpoint_kind(req->from);

    bool of_raft = req->kind >= RAFT_RPC_KIND_FIRST && req->kind <= RAFT_RPC_KIND_LAST;
    bool of_nodes = of_raft || req->kind == META_RPC_HEARTBEAT || req->kind == META_RPC_LEADER;

    if ((from == NET_JOINER) != (req->kind == META_RPC_JOIN) || (of_nodes && from != NET_CONTROL)) {
        meta_audit_refusal(meta_map(m), req, NULL, "EPERM");
        rpc_reply_status(req, -EPERM);
        return;
    }
    if (from == NET_CONTROL)
        meta_heard(m, (uint32_t)net_endpoint_id(req->from), req->from_incarnation,
                   &req->from_advertise);
    if (of_raft) {
        raft_core_handle(m->raft, req);
        return;
    }
    switch (req->kind) {
    case META_RPC_SUBMIT:
        handle_submit(m, req);
        break;
    case META_RPC_HEARTBEAT:
        meta_beat_handle(m, req);
        break;
    case META_RPC_REPORT:
        meta_report_handle(m, req);
        break;
    case META_RPC_LEADER:
        meta_leader_has_called(m, (uint32_t)net_endpoint_id(req->from));
        rpc_reply_status(req, 0);
        break;
    case META_RPC_WATCH:
        if (from == NET_CLIENT && !meta_map_shows_start(m, feeds_map(&m->feeds)))
            rpc_reply_status(req, -EAGAIN); /* it would open images by what we had long ago */
        else
            watch_handle(&m->watch, req);
        break;
    case META_RPC_JOIN:
        handle_join(m, req);
        break;
    default:
        rpc_reply_status(req, -ENOSYS);
        break;
    }
}
