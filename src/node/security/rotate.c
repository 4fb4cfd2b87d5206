/*
 * Carries out a CA rotation, which replaces the cluster's certificates with those of a new secret
 * (net/keys.h has the steps).
 *
 * The setting `authority` holds the progress: "STEP FINGERPRINT SECONDS". Every few seconds, the
 * main thread checks whether this node has something to do for the current step. The node first
 * stores its keys, then uses them, and only then confirms the step when the leader asks.
 *
 * The leader generates the secret, and sends it to each node in the cluster's state: by a call to
 * the node's address, never through that state. It begins the next step when all nodes have
 * confirmed the current one. So it waits for a node that is down, even one that has joined and
 * never started.
 *
 * The last two steps also replace the master keys of disks and S3 objects (master_keys.h).
 *
 * No node can join meanwhile: it might have only the old secret, and would get the new one. The
 * rotation can be cancelled until nodes may present certificates of the new secret. All nodes then
 * forget that secret.
 */

#include "node/internal.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "admin/api/cluster/authority.h"
#include "base/log.h"
#include "base/text.h"
#include "gw/certificate.h"
#include "meta/map/map_backup.h"
#include "meta/meta_join.h"
#include "meta/s3.h"
#include "net/seal.h"
#include "net/tls.h"

enum {
    ROTATE_KIND = 151, /* of the control endpoint; its body is a step, and a secret */
    ROTATE_TELL_MS = 2000,
};

/* ---- Keys in the node directory, on a plain thread ---- */

int node_keys_open(struct node *n, struct problem *p)
{
    struct net_identity *id = &n->net_identity;

    if (nodedir_read_keys(n->conf.dir, &n->identity, &n->rotation.keys, p) < 0)
        return -1;
    int result = net_tls_set_keys(id->tls, id->cluster, &n->rotation.keys);
    return result == 0 ? 0
                       : problem_set(p, PROBLEM_FAILED, "no_tls", "cannot create a certificate: %s",
                                     strerror(-result));
}

/* In this order: what others are told that this node has, it has after a crash, too. */
static bool keys_change(struct node *n, const struct keys *keys)
{
    struct net_identity *id = &n->net_identity;
    struct problem p;

    if (nodedir_write_keys(n->conf.dir, keys, &p) < 0) {
        log_warn("node", "%s: %s", p.message, p.why);
        return false;
    }
    int result = net_tls_set_keys(id->tls, id->cluster, keys);
    if (result < 0)
        log_warn("node", "cannot create a certificate: %s", strerror(-result));
    else
        certificate_set_secret(keys_for_clients(keys, (uint64_t)time(NULL)));
    return result == 0;
}

/* ---- The leader, on the control loop ---- */

static void on_proposed(struct meta_call *call)
{
    container_of(call, struct rotation, call)->is_proposing = false;
}

static void propose(struct node *n, const struct authority_state *was, enum authority_step step,
                    const char *print, uint64_t seconds)
{
    struct rotation *r = &n->rotation;
    struct meta_access *access = meta_access(n->meta);

    if (r->is_proposing)
        return;
    r->is_proposing = true;
    str_copy(r->was, sizeof(r->was), was->text);
    authority_put(step, print, seconds, r->value);
    r->call = (struct meta_call){
        .command = {.kind = META_SETTING_SET,
                    .setting_set = {.name = AUTHORITY_SETTING, .value = r->value, .was = r->was}},
        .loop = n->control.loop,
        .deadline_ns = loop_now(n->control.loop) + ROTATE_TELL_MS * NS_PER_MS,
        .done = on_proposed};
    access->submit(access, &r->call);
}

static void on_told(struct rpc_call *call)
{
    struct rotation_tell *t = container_of(call, struct rotation_tell, call);

    if (call->status == 0 && strcmp(t->text, t->rotation->told_of) == 0)
        t->rotation->is_done[t->node] = true;
    gnutls_memset(t->body, 0, sizeof(t->body));
    t->node = 0;
}

/* False: all are told at the moment that can be. */
static bool tell(struct node *n, uint32_t node, const struct authority_state *s)
{
    struct rotation *r = &n->rotation;
    const struct keys *k = &r->keys;
    struct rotation_tell *free_one = NULL;

    for (size_t i = 0; i < ROTATION_TELLS; i++) {
        if (r->tells[i].node == node)
            return true;
        if (r->tells[i].node == 0)
            free_one = &r->tells[i];
    }
    if (free_one == NULL)
        return false;
    free_one->rotation = r;
    free_one->node = node;
    str_copy(free_one->text, sizeof(free_one->text), s->text);
    free_one->body[0] = (uint8_t)authority_keys_step(s->step);
    memcpy(free_one->body + 1, keys_done(k, s->print) == KEYS_ONLY ? k->now : k->next, 32);
    free_one->call =
        (struct rpc_call){.to = net_endpoint_make(NET_CONTROL, node),
                          .kind = ROTATE_KIND,
                          .body = {free_one->body, sizeof(free_one->body)},
                          .deadline_ns = loop_now(n->control.loop) + ROTATE_TELL_MS * NS_PER_MS,
                          .done = on_told};
    rpc_call_start(n->control_net, &free_one->call);
    return true;
}

/* Has every node done this step? Those that have not are told. */
static bool all_are_done(struct node *n, const struct map *map, const struct authority_state *s)
{
    struct rotation *r = &n->rotation;
    bool all = keys_done(&r->keys, s->print) >= authority_keys_step(s->step), goes_on = true;

    if (strcmp(r->told_of, s->text) != 0) {
        memset(r->is_done, 0, sizeof(r->is_done));
        str_copy(r->told_of, sizeof(r->told_of), s->text);
    }
    for (uint32_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *m = &map->nodes[i];
        if (m->id == n->identity.node || m->id > META_NODES_MAX || r->is_done[m->id])
            continue;
        all = false;
        goes_on = goes_on && (!node_is_up(n, m->id) || tell(n, m->id, s));
    }
    return all;
}

/* A secret that nobody has heard of: main stores it, then it is proposed. */
static void make_secret(struct node *n, const struct authority_state *s)
{
    struct rotation *r = &n->rotation;

    if (r->made[0] != '\0' && keys_done(&r->keys, r->made) == KEYS_SPREAD) {
        propose(n, s, AUTHORITY_SPREAD, r->made, s->seconds);
        return;
    }
    loop_random(n->control.loop, r->offer, sizeof(r->offer));
    keys_print(r->offer, r->made);
    r->is_offered = true;
}

/* What only the secret before opens must not outlive it. The leader seals it anew (meta/leader/meta_lead.c). */
static bool all_is_sealed(const struct node *n, const struct map *map)
{
    struct seal_id id;
    uint32_t left = 0;

    seal_id_of(keys_shown(&n->rotation.keys), &id);
    for (uint32_t i = 0; i < map->s3_keys_count; i++) {
        const char *secret = map->s3_keys[i].secret;
        left += seal_is_text(secret) && !seal_has_id(secret, &id);
    }
    for (uint32_t i = 0; i < map->attachments_count; i++) {
        for (uint32_t k = 0; k < MAP_SECRETS; k++) {
            const char *secret = map->attachments[i].secrets[k];
            left += seal_is_text(secret) && !seal_has_id(secret, &id);
        }
    }
    for (uint32_t i = 0; i < map->backup_targets_count; i++)
        left += !seal_has_id(map->backup_targets[i].sealed, &id);
    for (uint32_t i = 0; i < map->master_keys_count; i++)
        left += !seal_has_id(map->master_keys[i].sealed, &id);
    const struct map_setting *disks = map_setting(map, DISK_MASTER_SETTING);
    left += disks != NULL && !seal_has_id(disks->value, &id);
    const struct map_setting *master = map_setting(map, S3_MASTER_SETTING);
    return left == 0 && (master == NULL || seal_has_id(master->value, &id));
}

static void lead(struct node *n, const struct map *map, const struct authority_state *s)
{
    struct rotation *r = &n->rotation;
    uint64_t now_s = loop_wall_ms(n->control.loop) / 1000;

    if (s->step == AUTHORITY_WANTED ||
        (s->step == AUTHORITY_SPREAD && keys_done(&r->keys, s->print) == KEYS_WANTED)) {
        make_secret(n, s);
        return;
    }
    r->made[0] = '\0';
    const enum keys_step done = keys_done(&r->keys, s->print);
    if (s->step == AUTHORITY_SETTLED || done == KEYS_WANTED)
        return;
    const bool has_next_keys =
        s->step == AUTHORITY_USE && done >= KEYS_USE && node_master_keys_prepare(n, map, s->print);
    if (!all_are_done(n, map, s))
        return;
    if (s->step == AUTHORITY_SPREAD)
        propose(n, s, AUTHORITY_USE, s->print, s->seconds != 0 ? now_s + s->seconds : 0);
    else if (s->step == AUTHORITY_USE ? has_next_keys && all_is_sealed(n, map)
                                      : node_master_keys_switch(n, map, s->print))
        propose(n, s, s->step + 1, s->print, s->seconds);
}

/* ---- Every node ---- */

static bool refuse_to_join(struct node *n, struct rpc_request *req)
{
    struct authority_state s;

    if (!authority_get(meta_map(n->meta), &s) || s.step == AUTHORITY_SETTLED)
        return false;
    meta_refuse_to_join(n->meta, req, -EBUSY,
                        "its certificates are being replaced; join when that is done, and if that "
                        "waits for this node, remove it");
    return true;
}

bool node_rotate_handle(struct node *n, struct rpc_request *req)
{
    struct rotation *r = &n->rotation;
    const uint8_t *body = req->body.base;
    struct authority_state s;
    char print[KEYS_PRINT];

    if (req->kind == META_RPC_JOIN)
        return refuse_to_join(n, req);
    if (req->kind != ROTATE_KIND || net_endpoint_kind(req->from) != NET_CONTROL)
        return false;
    if (req->body.len != 33 || body[0] >= KEYS_STEPS) {
        rpc_reply_status(req, -EPROTO);
        return true;
    }
    keys_print(body + 1, print);
    bool is_done = keys_done(&r->keys, print) >= (enum keys_step)body[0];
    /* Only the one that the state names, whoever tells it. */
    if (!is_done && authority_get(meta_map(n->meta), &s) && strcmp(s.print, print) == 0) {
        memcpy(r->offer, body + 1, sizeof(r->offer));
        r->is_offered = true;
    }
    rpc_reply_status(req, is_done ? 0 : -EAGAIN);
    return true;
}

struct look {
    struct node *node;
    struct keys keys;
    bool is_changed, is_busy, is_cancelled;
};

static int look_on_control(void *arg)
{
    struct look *l = arg;
    struct node *n = l->node;
    struct rotation *r = &n->rotation;
    const struct map *map = meta_map(n->meta);
    struct authority_state s;
    struct raft_core_status raft;

    if (!authority_get(map, &s))
        return 0;
    l->is_busy = node_disks_renew_keys(n);
    meta_raft_status(n->meta, &raft);
    if (raft.leading)
        lead(n, map, &s);
    else
        r->told_of[0] = r->made[0] = '\0';
    l->keys = r->keys;
    l->is_changed = r->is_offered && keys_take(&l->keys, r->offer);
    l->is_changed |= keys_follow(&l->keys, authority_keys_step(s.step), s.print);
    if (keys_done(&l->keys, s.print) == KEYS_ONLY && l->keys.overlap_s != s.seconds) {
        l->keys.overlap_s = s.seconds;
        l->is_changed = true;
    }
    /* A map from before this start may show the cancellation of an earlier rotation. */
    l->is_cancelled = authority_is_cancelled(&s) && meta_map_shows_start(n->meta, map) &&
                      keys_drop_next(&l->keys);
    l->is_changed |= l->is_cancelled;
    l->is_busy |= s.step != AUTHORITY_SETTLED;
    r->is_offered = false;
    return 0;
}

static int changed_on_control(void *arg)
{
    const struct look *l = arg;

    l->node->rotation.keys = l->keys;
    meta_set_keys(l->node->meta, &l->keys);
    return 0;
}

struct new_keys {
    struct gateway *gateway;
    const struct keys *keys;
};

static int changed_on_gateway(void *arg)
{
    const struct new_keys *k = arg;

    if (k->gateway->nvme != NULL)
        nvme_server_set_keys(k->gateway->nvme, k->keys);
    return 0;
}

struct new_s3_keys {
    struct node_s3_loop *loop;
    const struct keys *keys;
};

static int changed_on_s3(void *arg)
{
    const struct new_s3_keys *k = arg;

    s3_volumes_backend_set_keys(&k->loop->backend, k->keys);
    return 0;
}

struct new_volume_keys {
    struct volumes_loop *volumes;
    const struct keys *keys;
};

static int changed_on_volumes(void *arg)
{
    const struct new_volume_keys *k = arg;

    k->volumes->keys = *k->keys;
    return 0;
}

bool node_rotate(struct node *n)
{
    struct look l = {.node = n};

    node_thread_call(&n->control, look_on_control, &l);
    if (l.is_changed && keys_change(n, &l.keys)) {
        /* First: what is sealed with the next secret comes when all have said that they have it. */
        for (uint32_t i = 0; i < n->gateways_count; i++)
            node_thread_call(&n->gateways[i].thread, changed_on_gateway,
                             &(struct new_keys){&n->gateways[i], &l.keys});
        for (uint32_t i = 0; i < n->s3_loops_count; i++)
            node_thread_call(&n->s3_loops[i].thread, changed_on_s3,
                             &(struct new_s3_keys){&n->s3_loops[i], &l.keys});
        for (uint32_t i = 0; i < n->volumes_count; i++)
            node_thread_call(&n->volumes[i].thread, changed_on_volumes,
                             &(struct new_volume_keys){&n->volumes[i], &l.keys});
        node_thread_call(&n->control, changed_on_control, &l);
        log_info("node", "%s",
                 l.is_cancelled ? "the CA rotation was cancelled"
                 : l.keys.step == KEYS_SPREAD
                     ? "certificates of the cluster's next secret are accepted"
                 : l.keys.step == KEYS_USE ? "this node shows a certificate of the next secret"
                                           : "certificates of the secret before are refused");
    }
    certificate_set_secret(keys_for_clients(&n->rotation.keys, (uint64_t)time(NULL)));
    gnutls_memset(&l.keys, 0, sizeof(l.keys));
    return l.is_busy;
}
