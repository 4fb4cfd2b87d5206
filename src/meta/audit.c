#include "meta/audit.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "meta/level_replay.h"
#include "net/token.h"
#include "net/grant.h"

void meta_sender_init(struct meta_sender *s, const struct map *map, struct rpc_request *req)
{
    const struct map_host_key *host = map != NULL ? map_host_key(map, req->from_host) : NULL;
    const struct map_node *node = map != NULL ? map_node(map, req->from_host) : NULL;
    char token[NET_TOKEN_NAME];

    *s = (struct meta_sender){
        .origin = {req->from_host, {"native", s->user, s->claim, s->from}, s->action, s->target}};
    rpc_request_address(req, s->from);
    if (node != NULL || host != NULL) {
        snprintf(s->user, sizeof(s->user), "host:%s", node != NULL ? node->name : host->name);
    } else if (req->from_host != 0) {
        snprintf(s->user, sizeof(s->user), "host:#%u", req->from_host);
    } else if (req->from == net_endpoint_make(NET_JOINER, GRANT_JOINER)) {
        str_copy(s->user, sizeof(s->user), "token:signed"); /* its number is in the request */
    } else if (net_endpoint_kind(req->from) == NET_JOINER && net_endpoint_id(req->from) != 0) {
        net_token_name(net_endpoint_id(req->from), token);
        snprintf(s->user, sizeof(s->user), "token:%s", token);
    } else {
        str_copy(s->user, sizeof(s->user), "cluster:secret");
    }
}

/* Bookkeeping and progress reports. A kind that is not listed is logged. */
static bool is_routine(enum meta_kind kind)
{
    return kind == META_LOOK || kind == META_CLIENT_RENEW || kind == META_CLIENT_REMOVE ||
           kind == META_SESSION_END || kind == META_EVENT_ADD || kind == META_CONVERT_COPIED ||
           kind == META_BACKUP_PROGRESS || kind == META_BACKUP_COPIED || kind == META_BACKUP_LIST ||
           kind == META_BACKUP_PRUNED || kind == META_NODE_STOP || kind == META_WRITER_REPORT ||
           kind == META_MOVE_REPORT;
}

/* 0 if the target is not an image that the command names by its ID. */
static uint64_t target_image(const struct meta_command *c)
{
    if (c->kind == META_SESSION_SET)
        return c->session_set.image;
    if (c->kind == META_IMAGE_LEASE)
        return c->image_lease.image;
    if (c->kind == META_IMAGE_ADMIT)
        return c->image_admit.image;
    if (c->kind == META_IMAGE_PEN)
        return c->image_pen.image;
    if (c->kind == META_IMAGE_FENCE)
        return c->image_fence.image;
    if (c->kind == META_IMAGE_CHANGE)
        return c->image_change.image;
    if (c->kind == META_IMAGE_LOCK)
        return c->image_lock.image;
    return c->kind == META_IMAGE_UNLOCK ? c->image_unlock.image : 0;
}

void meta_audit_target(const struct map *map, const struct meta_command *c,
                       char dst[META_ORIGIN_TEXT_MAX])
{
    const struct map_image *image = map != NULL ? map_image(map, target_image(c)) : NULL;
    const struct map_snapshot *snapshot = NULL;

    if (map != NULL && c->kind == META_SESSION_SET) {
        snapshot = map_snapshot(map, c->session_set.snapshot);
    } else if (map != NULL && c->kind == META_SNAPSHOT_DELETE) {
        snapshot = map_snapshot(map, (uint32_t)c->snapshot_delete.snapshot);
        image = snapshot != NULL ? map_image(map, snapshot->image) : NULL;
    }
    if (snprintf(dst, META_ORIGIN_TEXT_MAX, "%s%s%s",
                 image != NULL ? image->name : meta_command_subject(c), snapshot != NULL ? "@" : "",
                 snapshot != NULL ? snapshot->name : "") >= META_ORIGIN_TEXT_MAX)
        memcpy(dst + META_ORIGIN_TEXT_MAX - sizeof("..."), "...", sizeof("..."));
}

static struct audit_record record_of(enum audit_type type, const struct meta_origin *o, int code)
{
    const char *error = strerrorname_np(-code);

    return (struct audit_record){.type = code == -EACCES || code == -EPERM ? AUDIT_REFUSAL : type,
                                 .actor = o->actor,
                                 .action = o->action,
                                 .target = o->target,
                                 .result = code == 0       ? NULL
                                           : error != NULL ? error
                                                           : "failed"};
}

void meta_audit_commit(const struct meta_command *c, uint32_t level, uint64_t index)
{
    static const struct meta_origin cluster = {.actor.via = "cluster", .action = "expire"};
    const bool destroys = c->kind == META_IMAGE_PURGE || c->kind == META_SNAPSHOT_DELETE;

    if (!audit_is_enabled() || level < META_LEVEL_ORIGIN || is_routine(c->kind) ||
        (!meta_has_origin(c) && !destroys))
        return;
    struct audit_record r = record_of(AUDIT_COMMIT, meta_has_origin(c) ? &c->origin : &cluster, 0);
    struct audit_detail detail = {.len = 0};
    audit_detail_add(&detail, "command=%s time_ms=%" PRIu64, meta_kind_name(c->kind), c->time_ms);
    meta_command_describe(c, &detail);
    r.detail = detail.text;
    r.index = index;
    audit_log(&r);
}

void meta_audit_reply(const struct meta_origin *origin, bool is_stamped, enum meta_kind kind,
                      int code)
{
    struct audit_record r = record_of(AUDIT_CHANGE, origin, code);
    char detail[64];

    if (r.type != AUDIT_REFUSAL && (is_routine(kind) || (code == 0 && is_stamped)))
        return;
    snprintf(detail, sizeof(detail), "command=%s", meta_kind_name(kind));
    r.detail = detail;
    audit_log(&r);
}

void meta_audit_join(const struct meta_origin *origin, int code, const char *why)
{
    struct audit_record r = record_of(code == 0 ? AUDIT_CHANGE : AUDIT_REFUSAL, origin, code);

    r.detail = why;
    audit_log(&r);
}

void meta_audit_refusal(const struct map *map, struct rpc_request *req, const char *target,
                        const char *result)
{
    struct meta_sender s;

    if (!audit_is_enabled())
        return;
    meta_sender_init(&s, map, req);
    snprintf(s.action, sizeof(s.action), "rpc:%u", req->kind);
    audit_log(
        &(struct audit_record){AUDIT_REFUSAL, s.origin.actor, s.action, target, .result = result});
}
