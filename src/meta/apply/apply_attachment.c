/*
 * Commands that attach an image to hosts, and detach it (R16 in docs/design/DESIGN.md). A *closed*
 * image may be used only by the hosts that have an attachment to it.
 *
 * The image's write lease (`pen`) is taken under an attachment's number, so each image epoch has
 * writers of one host only. A detach deletes the number permanently, and ends the epoch only if
 * that host has the lease. The caller then drains all earlier epochs. docs/design/models/attach.py
 * explores these rules.
 *
 * An NVMe host is identified by its NQN. It can also be attached to a single snapshot. That
 * attachment is kept with the image's, but it is read-only, does not close the image, and is
 * untouched by a takeover.
 */

#include "meta/state/state_internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/text.h"
#include "meta/map/map_nvme.h"
#include "meta/ref.h"

/* An image's attachments, as the host of a command sees them. */
struct attachments {
    struct map_image image;
    struct map_attachment all[META_IMAGE_HOSTS_MAX];
    bool is_own[META_IMAGE_HOSTS_MAX]; /* a node that changes its address may come to have two */
    uint32_t count;
    struct map_host host;
    const char *nqn;                  /* of an NVMe host, or "" */
    const struct map_attachment *own; /* NULL: the host is not attached */
    bool has_other_writer;
    uint32_t snapshot;    /* that the command names, as in map_attachment */
    uint32_t peers_count; /* attachments to the same thing: that snapshot, or the image itself */
};

/* As map_attachment_host(). */
static struct map_host current_host(struct meta_state *s, struct map_host host)
{
    struct state_node node;

    if (state_node_get(s, host.node, &node))
        memcpy(host.ip, node.map.addr.ip, sizeof(host.ip));
    else if (!host_is_client(host.node))
        host.node = 0;
    return host;
}

static bool is_of_host(struct meta_state *s, const struct map_attachment *a,
                       const struct map_host *host, const char *nqn)
{
    if (map_attachment_is_nvme(a) || nqn[0] != '\0')
        return strcmp(a->nqn, nqn) == 0;
    const struct map_host current = current_host(s, a->host);
    return map_host_is_same(&current, host);
}

static bool snapshot_load(struct meta_state *s, uint64_t id, struct attachments *x,
                          struct meta_result *r)
{
    struct map_snapshot t;

    if (id > UINT32_MAX || !state_snapshot_get(s, (uint32_t)id, &t) || t.image != x->image.id)
        meta_refuse(r, -ENOENT, REASON_SNAPSHOT_MISSING, "%.64s has no such snapshot",
                    x->image.name);
    else
        x->snapshot = map_snapshot_number(&t);
    return r->code == 0;
}

static void attachments_init(struct attachments *x, uint32_t node, const struct loop_addr *addr,
                             const char *nqn)
{
    *x = (struct attachments){.host.node = node, .nqn = nqn};
    memcpy(x->host.ip, addr->ip, sizeof(x->host.ip));
}

static bool attachments_load(struct meta_state *s, const char *name, uint64_t snapshot,
                             struct attachments *x, struct meta_result *r)
{
    if (!apply_image_named(s, name, &x->image, r) ||
        (snapshot != 0 && !snapshot_load(s, snapshot, x, r)))
        return false;
    x->count = state_attachments_of(s, x->image.id, x->all);
    for (uint32_t n = 0; n < x->count; n++) {
        if (x->all[n].snapshot != x->snapshot)
            continue;
        x->peers_count++;
        x->is_own[n] = is_of_host(s, &x->all[n], &x->host, x->nqn);
        if (x->is_own[n] && x->own == NULL)
            x->own = &x->all[n];
        x->has_other_writer |= !x->is_own[n] && !x->all[n].read_only;
    }
    if (x->image.epoch == UINT32_MAX) /* so that nothing fails halfway */
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "the image has run out of epochs");
    return r->code == 0;
}

static void end_epoch(struct meta_state *s, struct map_image *i, struct meta_result *r)
{
    const bool has_ended = apply_image_begin_anew(i, r);

    check(has_ended);
    state_image_put(s, i);
}

static void attachment_end(struct meta_state *s, uint64_t id)
{
    state_attachment_delete(s, id);
    apply_writers_of_detached(s, id);
}

static void detach(struct meta_state *s, struct map_image *i, const struct map_attachment *a,
                   struct meta_result *r)
{
    const bool has_pen = i->pen != 0 && i->pen_attachment == (uint32_t)a->id;

    MARK_IF(has_pen, writer_is_detached);
    if ((has_pen && RULE(detach_ends_epoch)) || MUTANT(detach_fences_all))
        end_epoch(s, i, r);
    attachment_end(s, a->id);
}

/* Attachments take the place of claims. */
static bool image_close(struct meta_state *s, struct map_image *i, struct meta_result *r)
{
    struct map_note note;

    if (i->is_closed)
        return true;
    state_note_get(s, i->id, &note);
    if (i->many_writers)
        meta_refuse(r, -EINVAL, REASON_MANY_WRITERS,
                    "%.64s has --writers many, so a single host cannot be fenced", i->name);
    else if (note.is_reserved)
        meta_refuse(r, -ENOLCK, REASON_LOCKED, "%.64s is locked for %.50s", i->name, note.holder);
    if (r->code != 0 || !apply_copy_spares(s, i, r))
        return false;
    if (note.claims_count > 0)
        apply_claims_end(s, &note);
    state_sessions_clear(s, i->id);
    i->is_closed = true;
    end_epoch(s, i, r);
    return true;
}

static bool attach_is_valid(const struct meta_image_attach *a)
{
    if (a->nqn[0] == '\0')
        return a->snapshot == 0 && a->networks[0] == '\0';
    return map_nqn_is_valid(a->nqn) && map_networks_check(a->networks) == NULL &&
           (a->snapshot == 0 || a->read_only);
}

static bool may_attach(struct meta_state *s, const struct meta_image_attach *a,
                       const struct attachments *x, struct meta_result *r)
{
    const bool adds_row = a->others != META_OTHERS_DETACH || x->peers_count == 0;

    if (!attach_is_valid(a)) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid NVMe attachment");
    } else if (x->own != NULL) {
        if (x->own->read_only != a->read_only)
            meta_refuse(r, -EEXIST, REASON_ATTACHED, "%.64s is already attached to this host %s",
                        x->image.name, x->own->read_only ? "read-only" : "read-write");
    } else if (x->has_other_writer && !a->read_only && a->others == META_OTHERS_REFUSE) {
        meta_refuse(r, -EUSERS, REASON_ATTACHED, "%.64s is attached read-write to another host",
                    x->image.name);
    } else if (adds_row && x->count == META_IMAGE_HOSTS_MAX) {
        meta_refuse(r, -EMLINK, REASON_LIMIT_REACHED, "an image is attached to at most %d hosts",
                    META_IMAGE_HOSTS_MAX);
    } else if (adds_row && state_count(s, META_TABLE_ATTACHMENT) >= META_ATTACHMENTS_MAX) {
        meta_refuse(r, -EMLINK, REASON_LIMIT_REACHED, "a cluster has at most %d attachments",
                    META_ATTACHMENTS_MAX);
    } else {
        apply_has_numbers(s, 2, r); /* the last number is MAP_ATTACHMENT_TOOL */
    }
    if (r->code != 0 || x->image.is_closed || x->image.many_writers || x->snapshot != 0 ||
        a->others == META_OTHERS_DETACH)
        return r->code == 0;
    return apply_sessions_allow(s, &x->image, SESSION_THREAT_OVERWRITE,
                                r); /* closing cuts a writer off */
}

static struct map_attachment attachment_new(struct meta_state *s, const struct meta_command *c,
                                            const struct attachments *x)
{
    struct map_attachment a = {.id = x->image.id << 32 | ++s->cluster.image_last,
                               .host = x->host,
                               .made_ms = c->time_ms,
                               .read_only = c->image_attach.read_only,
                               .snapshot = x->snapshot};

    str_copy(a.nqn, sizeof(a.nqn), c->image_attach.nqn);
    state_cluster_changed(s);
    return a;
}

void apply_image_attach(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_attach *args = &c->image_attach;
    struct attachments x;

    attachments_init(&x, args->host_node, &args->host_addr, args->nqn);
    if (!attachments_load(s, args->name, args->snapshot, &x, r) || !may_attach(s, args, &x, r) ||
        (x.snapshot == 0 && !image_close(s, &x.image, r)))
        return;
    for (uint32_t n = 0; n < x.count; n++) {
        if (!x.is_own[n] && x.all[n].snapshot == x.snapshot && args->others == META_OTHERS_DETACH)
            detach(s, &x.image, &x.all[n], r);
    }
    struct map_attachment a = x.own != NULL ? *x.own : attachment_new(s, c, &x);
    if (x.own == NULL || strcmp(a.networks, args->networks) != 0) {
        str_copy(a.networks, sizeof(a.networks), args->networks);
        state_attachment_put(s, &a);
    }
    if (x.snapshot == 0 && RULE(attach_admits))
        apply_writers_admit(s, &x.image, &(struct writer_key){x.host, (uint32_t)a.id});
    r->id = a.id;
}

void apply_nvme_attach(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_nvme_attach *n = &c->nvme_attach;
    const char *const given[MAP_SECRETS] = {n->host_secret, n->controller_secret};
    const struct meta_command attach = {.kind = META_IMAGE_ATTACH,
                                        .image_attach = {.name = n->name,
                                                         .snapshot = n->snapshot,
                                                         .nqn = n->nqn,
                                                         .networks = n->networks,
                                                         .others = n->others,
                                                         .read_only = n->read_only},
                                        .time_ms = c->time_ms,
                                        .origin = c->origin};
    struct map_attachment a;

    apply_image_attach(s, &attach, r);
    if (r->code != 0)
        return;
    check(state_attachment_get(s, r->id, &a));
    for (uint32_t k = 0; k < MAP_SECRETS; k++) {
        if (n->clears_secrets || given[k][0] != '\0')
            check(str_copy(a.secrets[k], MAP_SECRET_SIZE, given[k]));
    }
    state_attachment_put(s, &a);
}

void apply_attachment_reseal(struct meta_state *s, const struct meta_command *c,
                             struct meta_result *r)
{
    struct map_attachment a;

    (void)r;
    for (uint32_t i = 0; i < c->attachment_reseal.secrets_count; i++) {
        const struct meta_resealed *secret = &c->attachment_reseal.secrets[i];
        if (!state_attachment_get(s, secret->attachment, &a))
            continue;
        for (uint32_t k = 0; k < MAP_SECRETS; k++) {
            if (strcmp(a.secrets[k], secret->was) == 0)
                check(str_copy(a.secrets[k], MAP_SECRET_SIZE, secret->sealed));
        }
        state_attachment_put(s, &a);
    }
}

void apply_image_detach(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_detach *a = &c->image_detach;
    struct attachments x;

    attachments_init(&x, a->host_node, &a->host_addr, a->nqn);
    if (!attachments_load(s, a->name, a->snapshot, &x, r))
        return;
    for (uint32_t n = 0; n < x.count; n++) {
        const bool is_covered = x.snapshot == 0 || x.all[n].snapshot == x.snapshot;
        if (x.is_own[n] || (a->others == META_OTHERS_DETACH && is_covered))
            detach(s, &x.image, &x.all[n], r);
    }
    r->id = x.image.id;
}

void apply_image_close(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct attachments x = {.nqn = ""};

    if (!attachments_load(s, c->image_close.name, 0, &x, r))
        return;
    if (!c->image_close.reopen) {
        image_close(s, &x.image, r);
    } else if (x.peers_count > 0) {
        meta_refuse(r, -EISCONN, REASON_ATTACHED, "%.64s stays closed while it is attached",
                    x.image.name);
    } else if (x.image.is_closed) {
        x.image.is_closed = false;
        state_image_put(s, &x.image);
    }
    if (r->code == 0)
        r->id = x.image.id;
}

bool apply_attachment_take_pen(struct meta_state *s, struct map_image *i, uint32_t number,
                               uint64_t path, struct meta_result *r)
{
    struct map_attachment all[META_IMAGE_HOSTS_MAX];
    const uint32_t count = state_attachments_of(s, i->id, all);

    if (!map_attachments_allow_pen(i, all, count, number) && RULE(pen_needs_attachment)) {
        meta_refuse(r, -EACCES, REASON_NOT_ATTACHED,
                    "%.64s is not attached read-write to this host", i->name);
        return false;
    }
    for (uint32_t n = 0; n < count; n++) {
        if ((uint32_t)all[n].id != number)
            continue;
        if (all[n].path != path && RULE(pen_needs_path) && !MUTANT(all_paths_active)) {
            meta_refuse(r, -EACCES, REASON_OUTDATED, "another path has been promoted");
            return false;
        }
        all[n].pen_epoch = i->epoch;
        state_attachment_put(s, &all[n]);
    }
    i->pen_attachment = number;
    return true;
}

void apply_attachments_drop(struct meta_state *s, uint64_t image)
{
    struct map_attachment all[META_IMAGE_HOSTS_MAX];
    const uint32_t count = state_attachments_of(s, image, all);

    for (uint32_t n = 0; n < count; n++)
        attachment_end(s, all[n].id);
}

void apply_attachments_drop_host(struct meta_state *s, uint32_t host)
{
    uint32_t count;
    uint64_t *ids = state_attachments_of_host(s, host, &count);

    for (uint32_t n = 0; n < count; n++) {
        struct map_attachment a;
        struct map_image i;
        if (state_attachment_get(s, ids[n], &a) && state_image_get(s, ids[n] >> 32, &i))
            detach(s, &i, &a, &(struct meta_result){0});
    }
    free(ids);
}

/* Their kernels would reconnect unasked, and carry on with what they have cached and queued. */
void apply_attachments_drop_nvme(struct meta_state *s, uint64_t image)
{
    struct map_attachment all[META_IMAGE_HOSTS_MAX];
    const uint32_t count = state_attachments_of(s, image, all);

    for (uint32_t n = 0; n < count; n++) {
        if (map_attachment_is_nvme_head(&all[n]))
            attachment_end(s, all[n].id);
    }
}

void apply_attachments_drop_snapshot(struct meta_state *s, const struct map_snapshot *t)
{
    struct map_attachment all[META_IMAGE_HOSTS_MAX];
    const uint32_t count = state_attachments_of(s, t->image, all);

    for (uint32_t n = 0; n < count; n++) {
        if (all[n].snapshot == map_snapshot_number(t))
            state_attachment_delete(s, all[n].id);
    }
}

void apply_attachments_move(struct meta_state *s, uint64_t from, uint64_t to)
{
    struct map_attachment all[META_IMAGE_HOSTS_MAX];
    const uint32_t count = state_attachments_of(s, from, all);

    for (uint32_t n = 0; n < count; n++) {
        state_attachment_delete(s, all[n].id);
        all[n].id = to << 32 | (uint32_t)all[n].id;
        all[n].pen_epoch = 0;   /* the new row counts its own epochs */
        all[n].path_client = 0; /* its controller is closed, and cannot find this row */
        state_attachment_put(s, &all[n]);
    }
}
