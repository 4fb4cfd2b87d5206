/*
 * Checks which commands a client host may submit, and on which images (meta/host_gate.h). A client
 * host maps images but runs no node, and its *scope* is the images that it may use. A removed host
 * may submit no command.
 *
 * An image outside the scope gets the same refusal as one that does not exist. A host can always
 * give up its own clients and sessions, even after their image has left the scope.
 */

#include <errno.h>
#include <stdlib.h>

#include "meta/convert.h"
#include "meta/host_gate.h"
#include "meta/map/map_scope.h"
#include "meta/read_snapshot.h"
#include "meta/snapshot_name.h"
#include "meta/state/state_internal.h"

/* A command under review. A check that fails may leave a refusal; otherwise it is -EACCES. */
struct review {
    struct meta_state *state;
    struct map_host_key host;
    struct map_image image; /* the last one that was looked up */
    struct meta_result *result;
};

/* ---- What is the host's ---- */

/* As scope_has_image(). */
static bool is_in_scope(const struct review *v)
{
    const struct scope scope = scope_of_host(&v->host);
    const struct map_image *i = &v->image;
    struct map_trashed trashed;
    struct map_pool pool;
    const bool is_trashed = state_trashed_get(v->state, i->id, &trashed);

    if (i->volume != 0 || (is_trashed && trashed.volume_kind != 0) ||
        !scope_has_name(&scope, is_trashed ? trashed.name : i->name))
        return false;
    return scope.pool[0] == '\0' ||
           (state_pool_by_name(v->state, scope.pool, &pool) && map_pool_stands_for(&pool, i->pool));
}

static bool refuse_as_missing(struct review *v)
{
    meta_refuse(v->result, -ENOENT, REASON_IMAGE_MISSING,
                "there is no such image or snapshot in this host's scope");
    return false;
}

static bool has_image(struct review *v, uint64_t id)
{
    return (state_image_get(v->state, id, &v->image) && is_in_scope(v)) || refuse_as_missing(v);
}

static bool has_image_named(struct review *v, const char *name)
{
    return (apply_image_subject(v->state, name, &v->image) && is_in_scope(v)) ||
           refuse_as_missing(v);
}

static bool has_snapshot(struct review *v, uint64_t id, struct map_snapshot *out)
{
    if (id > UINT32_MAX || !state_snapshot_get(v->state, (uint32_t)id, out))
        return refuse_as_missing(v);
    return has_image(v, out->image);
}

/* One that is gone passes: each command has its own answer for a fenced client. */
static bool has_client(const struct review *v, uint64_t id)
{
    struct state_client client;

    if (state_client_get(v->state, id, &client))
        return client.map.host == v->host.id;
    return id != 0 && id <= v->state->cluster.client_last;
}

/* Of `v->image`. Likewise, one that is gone passes. */
static bool has_attachment(const struct review *v, uint32_t number)
{
    struct map_attachment a;

    return !state_attachment_get(v->state, v->image.id << 32 | number, &a) ||
           a.host.node == v->host.id;
}

static bool is_self(const struct review *v, uint32_t id, const uint8_t ip[16])
{
    return id == v->host.id && memcmp(ip, v->host.ip, sizeof(v->host.ip)) == 0;
}

static bool may_write(struct review *v)
{
    if (v->host.read_only)
        meta_refuse(v->result, -EACCES, REASON_READ_ONLY, "the host %.64s is read-only",
                    v->host.name);
    return !v->host.read_only;
}

/* ---- Clients and sessions ---- */

static bool always(struct review *v, const struct meta_command *c)
{
    (void)v, (void)c;
    return true;
}

static bool nodes_only(struct review *v, const struct meta_command *c)
{
    (void)v, (void)c;
    return false;
}

static bool may_add_client(struct review *v, const struct meta_command *c)
{
    struct state_client same;

    return c->client_add.node == 0 &&
           (!state_client_by_join(v->state, c->client_add.join_id, &same) ||
            same.map.host == v->host.id);
}

static bool may_remove_client(struct review *v, const struct meta_command *c)
{
    return has_client(v, c->client_remove.client);
}

static bool has_space_for_session(struct review *v, const struct meta_session_set *a)
{
    struct map_session existing;
    uint32_t count = 0;

    if (!state_session_find(v->state, a->client, a->serial, &existing))
        free(state_sessions_of_host(v->state, v->host.id, &count));
    if (count >= META_HOST_SESSIONS_MAX)
        meta_refuse(v->result, -ENOSPC, REASON_LIMIT_REACHED,
                    "a client host has at most %d sessions", META_HOST_SESSIONS_MAX);
    return count < META_HOST_SESSIONS_MAX;
}

static bool may_set_session(struct review *v, const struct meta_command *c)
{
    const struct meta_session_set *a = &c->session_set;
    struct map_snapshot t;

    return has_client(v, a->client) && a->node == v->host.id &&
           is_self(v, a->host_node, a->host_ip) &&
           (a->snapshot == 0 || has_snapshot(v, a->snapshot, &t)) && has_image(v, a->image) &&
           has_attachment(v, a->attachment) && (a->mode < SESSION_WRITING || may_write(v)) &&
           has_space_for_session(v, a);
}

/* The claims and dirty sessions of a client outlive it, and then only its image tells whose they are. */
static bool may_release(struct review *v, uint64_t client, uint64_t image)
{
    struct state_client row;

    return has_client(v, client) &&
           (state_client_get(v->state, client, &row) || (has_image(v, image) && may_write(v)));
}

static bool may_end_session(struct review *v, const struct meta_command *c)
{
    const struct meta_session_end *a = &c->session_end;
    struct map_session t;

    if (state_session_find(v->state, a->client, a->serial, &t) && t.node != v->host.id)
        return false;
    return a->claim == 0 || may_release(v, a->client, a->image);
}

/* ---- Images ---- */

static bool may_fence(struct review *v, const struct meta_command *c)
{
    return has_image(v, c->image_fence.image) && may_write(v);
}

static bool may_take_pen(struct review *v, const struct meta_command *c)
{
    const struct meta_image_pen *a = &c->image_pen;

    return has_image(v, a->image) && may_write(v) && has_client(v, a->client) &&
           has_attachment(v, a->attachment);
}

static bool may_take_lease(struct review *v, const struct meta_command *c)
{
    const struct meta_image_lease *a = &c->image_lease;

    return has_image(v, a->image) && may_write(v) && has_client(v, a->client) &&
           has_attachment(v, a->attachment) && is_self(v, a->host_node, a->host_ip);
}

static bool may_report_writer(struct review *v, const struct meta_command *c)
{
    const struct meta_writer_report *a = &c->writer_report;

    return has_image(v, a->image) && (a->news != META_WRITER_WRITES || may_write(v)) &&
           has_client(v, a->client) && has_attachment(v, a->attachment) &&
           is_self(v, a->host_node, a->host_ip);
}

/* A host may let itself in, as it may attach itself. */
static bool may_admit(struct review *v, const struct meta_command *c)
{
    const struct meta_image_admit *a = &c->image_admit;

    return has_image(v, a->image) && may_write(v) && !a->is_for_all &&
           has_attachment(v, a->attachment) && is_self(v, a->host_node, a->host_ip);
}

static bool may_lock(struct review *v, const struct meta_command *c)
{
    const struct meta_image_lock *a = &c->image_lock;

    return has_image(v, a->image) && may_write(v) && has_client(v, a->client) &&
           strcmp(a->holder, v->host.name) == 0;
}

static bool may_unlock(struct review *v, const struct meta_command *c)
{
    return may_release(v, c->image_unlock.client, c->image_unlock.image);
}

/* The first attachment closes an image, and so cuts off its other users. */
static bool may_attach(struct review *v, const struct meta_command *c)
{
    const struct meta_image_attach *a = &c->image_attach;

    return has_image_named(v, a->name) && is_self(v, a->host_node, a->host_addr.ip) &&
           a->nqn[0] == '\0' && a->snapshot == 0 &&
           ((a->read_only && v->image.is_closed && a->others != META_OTHERS_DETACH) ||
            may_write(v));
}

static bool may_detach(struct review *v, const struct meta_command *c)
{
    const struct meta_image_detach *a = &c->image_detach;

    return has_image_named(v, a->name) && is_self(v, a->host_node, a->host_addr.ip) &&
           a->nqn[0] == '\0' && a->snapshot == 0 && a->others == 0;
}

static bool may_notify(struct review *v, const struct meta_command *c)
{
    return has_image(v, c->image_notice.image);
}

/* ---- Snapshots ---- */

/* Not one of a backup's, or of a conversion's. */
static bool is_users_snapshot(const struct review *v, const char *name)
{
    return snapshot_name_is_valid(name, v->state->cluster.feature_level) &&
           !convert_owns_snapshot(name);
}

static bool may_name_snapshot(const struct review *v, const char *name)
{
    const uint64_t reader = read_snapshot_client(name);

    return is_users_snapshot(v, name) ||
           (reader != 0 && v->state->cluster.feature_level >= META_LEVEL_LINEAGE &&
            has_client(v, reader));
}

static bool may_begin_snapshot(struct review *v, const struct meta_command *c)
{
    char name[MAP_SUBJECT_MAX];

    for (const char *list = c->snapshot_begin.images; *list != '\0';) {
        const size_t len = strcspn(list, "\n");
        if (len >= sizeof(name))
            return refuse_as_missing(v);
        memcpy(name, list, len);
        name[len] = '\0';
        if (!has_image_named(v, name))
            return false;
        list += len + (list[len] == '\n');
    }
    if (!may_name_snapshot(v, c->snapshot_begin.name))
        meta_refuse(v->result, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for a snapshot");
    return v->result->code == 0 && may_write(v);
}

/* The name is checked again, since nothing ties it to the one with which the attempt began. */
static bool may_end_snapshot(struct review *v, const struct meta_command *c)
{
    const struct meta_snapshot_end *a = &c->snapshot_end;
    struct map_snapshot taken;
    uint32_t count;

    if (a->attempt == 0 || a->taken_by[0] != '\0' || !may_name_snapshot(v, a->name) ||
        !may_write(v))
        return false;
    uint64_t *ids = state_images_pending(v->state, a->attempt, &count);
    bool is_allowed = true;
    for (uint32_t n = 0; n < count && is_allowed; n++)
        is_allowed = has_image(v, ids[n]) &&
                     (a->cancel || !state_snapshot_by_name(v->state, ids[n], a->name, &taken));
    free(ids);
    return is_allowed;
}

static bool may_change_snapshot(struct review *v, uint64_t id)
{
    struct map_snapshot t = {0};

    return has_snapshot(v, id, &t) && is_users_snapshot(v, t.name) && may_write(v);
}

static bool may_delete_snapshot(struct review *v, const struct meta_command *c)
{
    return may_change_snapshot(v, c->snapshot_delete.snapshot);
}

static bool may_inherit(struct review *v, const struct meta_command *c)
{
    return may_change_snapshot(v, c->snapshot_inherit.snapshot);
}

/* ---- The table ---- */

static bool (*const rules[META_KIND_LAST + 1])(struct review *v, const struct meta_command *c) = {
    [META_LOOK] = always,
    [META_CLIENT_ADD] = may_add_client,
    [META_CLIENT_REMOVE] = may_remove_client,
    [META_CLIENT_RENEW] = always, /* it is never applied: see host_gate.c */
    [META_SESSION_SET] = may_set_session,
    [META_SESSION_END] = may_end_session,
    [META_IMAGE_FENCE] = may_fence,
    [META_IMAGE_PEN] = may_take_pen,
    [META_IMAGE_LEASE] = may_take_lease,
    [META_WRITER_REPORT] = may_report_writer,
    [META_IMAGE_ADMIT] = may_admit,
    [META_IMAGE_LOCK] = may_lock,
    [META_IMAGE_UNLOCK] = may_unlock,
    [META_IMAGE_ATTACH] = may_attach,
    [META_IMAGE_DETACH] = may_detach,
    [META_IMAGE_NOTICE] = may_notify,
    [META_SNAPSHOT_BEGIN] = may_begin_snapshot,
    [META_SNAPSHOT_END] = may_end_snapshot,
    [META_SNAPSHOT_DELETE] = may_delete_snapshot,
    [META_SNAPSHOT_INHERIT] = may_inherit,

    /* For some of these, a host can use the admin API. */
    [META_CLUSTER_INIT] = nodes_only,
    [META_NODE_ADD] = nodes_only,
    [META_NODE_SET] = nodes_only,
    [META_OSD_ADD] = nodes_only,
    [META_OSD_UP] = nodes_only,
    [META_OSD_DOWN] = nodes_only,
    [META_OSD_FAILED] = nodes_only,
    [META_POOL_CREATE] = nodes_only,
    [META_PG_CHANGE] = nodes_only,
    [META_PG_TARGET] = nodes_only,
    [META_IMAGE_CREATE] = nodes_only,
    [META_IMAGE_DELETE] = nodes_only,
    [META_STATE_HASH] = nodes_only,
    [META_VOLUME_CREATE] = nodes_only,
    [META_VOLUME_DELETE] = nodes_only,
    [META_VOLUME_OWN] = nodes_only,
    [META_VOLUME_MOVE] = nodes_only,
    [META_EXPORT_SET] = nodes_only,
    [META_EXPORT_REMOVE] = nodes_only,
    [META_S3_KEY_CREATE] = nodes_only,
    [META_S3_KEY_DELETE] = nodes_only,
    [META_IMAGE_SET] = nodes_only,
    [META_LEVEL_RAISE] = nodes_only,
    [META_OSD_SET] = nodes_only,
    [META_OSD_GIVE_UP] = nodes_only,
    [META_OSD_REMOVE] = nodes_only,
    [META_NODE_DRAIN] = nodes_only,
    [META_NODE_RENAME] = nodes_only,
    [META_NODE_REMOVE] = nodes_only,
    [META_POOL_SET] = nodes_only,
    [META_POOL_SETTLE] = nodes_only,
    [META_POOL_DELETE] = nodes_only,
    [META_REQUEST_NOTE] = nodes_only,
    [META_SETTING_SET] = nodes_only,
    [META_EVENT_ADD] = nodes_only,
    [META_EVENT_END] = nodes_only,
    [META_S3_KEY_SEAL] = nodes_only,
    [META_POOL_SPLIT] = nodes_only,
    [META_IMAGE_CLONE] = nodes_only,
    [META_IMAGE_ROLLBACK] = nodes_only,
    [META_LAYER_FOLDED] = nodes_only,
    [META_IMAGE_CHANGE] = nodes_only,
    [META_IMAGE_TRASH] = nodes_only,
    [META_IMAGE_RESTORE] = nodes_only,
    [META_IMAGE_PURGE] = nodes_only,
    [META_IMAGE_CUT] = nodes_only,
    [META_IMAGE_FLATTEN] = nodes_only,
    [META_LAYER_FLATTENED] = nodes_only,
    [META_CONVERT_BEGIN] = nodes_only,
    [META_CONVERT_AIM] = nodes_only,
    [META_CONVERT_COPIED] = nodes_only,
    [META_CONVERT_FREEZE] = nodes_only,
    [META_CONVERT_SWITCH] = nodes_only,
    [META_CONVERT_END] = nodes_only,
    [META_IMAGE_MOVE] = nodes_only,
    [META_MOVE_REPORT] = nodes_only,
    [META_MASTER_KEY_PUT] = nodes_only,
    [META_MASTER_KEY_USE] = nodes_only,
    [META_REWRAP_REPORT] = nodes_only,
    [META_NUMBERS_SKIP] = nodes_only,
    [META_IMAGE_CLOSE] = nodes_only,
    [META_RULE_SET] = nodes_only,
    [META_RULES_CLEAR] = nodes_only,
    [META_GRANTS_KEEP] = nodes_only,
    [META_IMAGE_PROVISION] = nodes_only,
    [META_IMAGE_RETIRE] = nodes_only,
    [META_VOLUME_CHANGE] = nodes_only,
    [META_S3_KEY_LIMITED] = nodes_only,
    [META_NODE_PORTAL] = nodes_only,
    [META_IMAGE_PATH] = nodes_only,
    [META_PATHS_VACATE] = nodes_only,
    [META_IMAGE_UPDATE] = nodes_only,
    [META_EXPORT_ADD] = nodes_only,
    [META_EXPORT_HOLD] = nodes_only,
    [META_CLIENT_EXPIRE] = nodes_only,
    [META_BACKUP_TARGET_ADD] = nodes_only,
    [META_BACKUP_TARGET_SET] = nodes_only,
    [META_BACKUP_TARGET_REMOVE] = nodes_only,
    [META_BACKUP_JOB_ADD] = nodes_only,
    [META_BACKUP_JOB_REMOVE] = nodes_only,
    [META_BACKUP_BEGIN] = nodes_only,
    [META_BACKUP_PROGRESS] = nodes_only,
    [META_BACKUP_END] = nodes_only,
    [META_BACKUP_NUMBER] = nodes_only,
    [META_BACKUP_LIST] = nodes_only,
    [META_BACKUP_IDENTIFY] = nodes_only,
    [META_BACKUP_DAMAGE] = nodes_only,
    [META_BACKUP_PRUNED] = nodes_only,
    [META_BACKUP_FREEZE] = nodes_only,
    [META_BACKUP_AIM] = nodes_only,
    [META_BACKUP_COPIED] = nodes_only,
    [META_BACKUP_DROP] = nodes_only,
    [META_BACKUP_ADOPT] = nodes_only,
    [META_BACKUP_SETTLE] = nodes_only,
    [META_BACKUP_PUBLISH] = nodes_only,
    [META_BACKUP_TRIED] = nodes_only,
    [META_BACKUP_ORIGINS] = nodes_only,
    [META_HOST_JOIN] = nodes_only,
    [META_HOST_REGISTER] = nodes_only,
    [META_HOST_REKEY] = nodes_only,
    [META_HOST_SET] = nodes_only,
    [META_HOST_MOVE] = nodes_only,
    [META_HOST_REMOVE] = nodes_only,
    [META_HOST_ENFORCE] = nodes_only,
    [META_S3_KEY_ADD] = nodes_only,
    [META_S3_KEY_SET] = nodes_only,
    [META_S3_KEY_RESEAL] = nodes_only,
    [META_S3_USER_PUT] = nodes_only,
    [META_S3_USER_DELETE] = nodes_only,
    [META_S3_USER_RESTORE] = nodes_only,
    [META_CLUSTER_STOP] = nodes_only,
    [META_NODE_STOP] = nodes_only,
    [META_NVME_ATTACH] = nodes_only,
    [META_ATTACHMENT_RESEAL] = nodes_only,
    [META_DISKS_RECORD] = nodes_only,
    [META_OSDS_WITHHOLD] = nodes_only,
    [META_MERGES_ADVANCE] = nodes_only,
    [META_LAYERS_ADVANCE] = nodes_only,
    [META_POOL_SHORTAGE] = nodes_only,
    [META_POOL_DEFINE] = nodes_only,
    [META_POOL_REGROUPED] = nodes_only,
    [META_DOUBT_SET] = nodes_only,
    [META_INDEX_LOSS_SET] = nodes_only,
    [META_MISSED_SET] = nodes_only,
    [META_LOSS_ACCEPT] = nodes_only,
};

enum host_rule host_rule_of(enum meta_kind kind)
{
    if (kind > META_KIND_LAST || rules[kind] == NULL)
        return HOST_RULE_UNCLASSIFIED;
    return rules[kind] == nodes_only ? HOST_RULE_NEVER : HOST_RULE_IN_SCOPE;
}

/* A node that was away during a removal admits the removed one until it has caught up, and passes its commands on. */
static bool is_removed_node(struct meta_state *s, uint32_t id)
{
    return id != 0 && id <= s->cluster.node_last && !state_node_get(s, id, &(struct state_node){0});
}

bool apply_scope_allows(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct review v = {.state = s, .result = r};
    const uint32_t host = c->origin.host;
    const bool is_client = host_is_client(host);

    if (is_client ? !state_host_get(s, host, &v.host) : is_removed_node(s, host))
        meta_refuse(r, -EACCES, REASON_HOST_REMOVED, "this host was removed from the cluster");
    else if (is_client && (rules[c->kind] == NULL || !rules[c->kind](&v, c)) && r->code == 0)
        meta_refuse(r, -EACCES, REASON_NOT_PERMITTED, "a client host may not do this");
    return r->code == 0;
}
