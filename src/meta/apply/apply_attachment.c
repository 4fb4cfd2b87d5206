/* 
 * Attachments (R16): which hosts may use a closed image.
 *
 * The pen is taken under an attachment's number, so each image epoch has writers of one host only.
 * A detach deletes the number for good, and ends the epoch only if that host has the pen. The caller
 * then drains all earlier epochs. docs/design/models/attach.py explores these rules.
 */

#include "meta/state/state_internal.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"

/* An image's attachments, as the host of a command sees them. */
struct attachments {
    struct map_image image;
    struct map_attachment all[META_IMAGE_HOSTS_MAX];
    bool is_own[META_IMAGE_HOSTS_MAX]; /* a node that changes its address may come to have two */
    uint32_t count;
    struct map_host host;
    const struct map_attachment *own; /* NULL: the host is not attached */
    bool has_other_writer;
};

/* As map_attachment_host(). */
static struct map_host current_host(struct meta_state *s, struct map_host host)
{
    struct state_node node;

    if (state_node_get(s, host.node, &node))
        memcpy(host.ip, node.map.addr.ip, sizeof(host.ip));
    else
        host.node = 0;
    return host;
}

static bool attachments_load(struct meta_state *s, const struct meta_command *c,
                             struct attachments *x, struct meta_result *r)
{
    *x = (struct attachments){.host.node = c->node};
    memcpy(x->host.ip, c->addr.ip, sizeof(x->host.ip));
    if (!apply_image_named(s, c->name, &x->image, r))
        return false;
    x->count = state_attachments_of(s, x->image.id, x->all);
    for (uint32_t n = 0; n < x->count; n++) {
        const struct map_host host = current_host(s, x->all[n].host);
        x->is_own[n] = map_host_is_same(&host, &x->host);
        if (x->is_own[n] && x->own == NULL)
            x->own = &x->all[n];
        x->has_other_writer |= !x->is_own[n] && !x->all[n].read_only;
    }
    if (x->image.epoch == UINT32_MAX) /* so that nothing fails halfway */
        meta_result_set(r, -ENOSPC, "the image has had all of its epochs");
    return r->code == 0;
}

static void end_epoch(struct meta_state *s, struct map_image *i, struct meta_result *r)
{
    const bool has_ended = apply_image_begin_anew(i, r);

    check(has_ended);
    state_image_put(s, i);
}

static void detach(struct meta_state *s, struct map_image *i, const struct map_attachment *a,
                   struct meta_result *r)
{
    const bool has_pen = i->pen != 0 && i->pen_attachment == (uint32_t)a->id;

    MARK_IF(has_pen, writer_is_detached);
    if ((has_pen && RULE(detach_ends_epoch)) || MUTANT(detach_fences_all))
        end_epoch(s, i, r);
    state_attachment_delete(s, a->id);
}

/* Attachments take the place of claims. */
static bool image_close(struct meta_state *s, struct map_image *i, struct meta_result *r)
{
    struct map_note note;

    if (i->is_closed)
        return true;
    state_note_get(s, i->id, &note);
    if (i->many_writers)
        meta_result_set(r, -EINVAL, "%.64s has --writers many, so a single host cannot be fenced",
                        i->name);
    else if (note.is_reserved)
        meta_result_set(r, -ENOLCK, "%.64s is locked for %.50s", i->name, note.holder);
    if (r->code != 0 || !apply_copy_spares(s, i, r))
        return false;
    if (note.claims_count > 0)
        apply_claims_end(s, &note);
    i->is_closed = true;
    end_epoch(s, i, r);
    return true;
}

static bool may_attach(struct meta_state *s, const struct meta_command *c,
                       const struct attachments *x, struct meta_result *r)
{
    const bool adds_row = c->set != META_OTHERS_DETACH || x->count == 0;

    if (x->own != NULL) {
        if (x->own->read_only != c->read_only)
            meta_result_set(r, -EEXIST, "%.64s is already attached to this host %s", x->image.name,
                            x->own->read_only ? "read-only" : "read-write");
    } else if (x->has_other_writer && !c->read_only && c->set == META_OTHERS_REFUSE) {
        meta_result_set(r, -EUSERS, "%.64s is attached read-write to another host", x->image.name);
    } else if (adds_row && x->count == META_IMAGE_HOSTS_MAX) {
        meta_result_set(r, -EMLINK, "an image is attached to at most %d hosts",
                        META_IMAGE_HOSTS_MAX);
    } else if (adds_row && state_count(s, META_TABLE_ATTACHMENT) >= META_ATTACHMENTS_MAX) {
        meta_result_set(r, -EMLINK, "a cluster has at most %d attachments", META_ATTACHMENTS_MAX);
    } else {
        apply_has_numbers(s, 2, r); /* the last number is MAP_ATTACHMENT_TOOL */
    }
    return r->code == 0;
}

void apply_image_attach(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct attachments x;

    if (!attachments_load(s, c, &x, r) || !may_attach(s, c, &x, r) || !image_close(s, &x.image, r))
        return;
    for (uint32_t n = 0; n < x.count; n++) {
        if (!x.is_own[n] && c->set == META_OTHERS_DETACH)
            detach(s, &x.image, &x.all[n], r);
    }
    if (x.own != NULL) {
        r->id = x.own->id;
        return;
    }
    const struct map_attachment added = {.id = x.image.id << 32 | ++s->cluster.image_last,
                                         .host = x.host,
                                         .made_ms = c->time_ms,
                                         .read_only = c->read_only};
    state_cluster_changed(s);
    state_attachment_put(s, &added);
    r->id = added.id;
}

void apply_image_detach(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct attachments x;

    if (!attachments_load(s, c, &x, r))
        return;
    for (uint32_t n = 0; n < x.count; n++) {
        if (x.is_own[n] || c->set == META_OTHERS_DETACH)
            detach(s, &x.image, &x.all[n], r);
    }
    r->id = x.image.id;
}

void apply_image_close(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct attachments x;

    if (!attachments_load(s, c, &x, r))
        return;
    if (!c->lost) {
        image_close(s, &x.image, r);
    } else if (x.count > 0) {
        meta_result_set(r, -EISCONN, "%.64s stays closed while it is attached", x.image.name);
    } else if (x.image.is_closed) {
        x.image.is_closed = false;
        state_image_put(s, &x.image);
    }
    if (r->code == 0)
        r->id = x.image.id;
}

bool apply_attachment_take_pen(struct meta_state *s, struct map_image *i, uint32_t number,
                               struct meta_result *r)
{
    struct map_attachment all[META_IMAGE_HOSTS_MAX];
    const uint32_t count = state_attachments_of(s, i->id, all);

    if (!map_attachments_allow_pen(i, all, count, number) && RULE(pen_needs_attachment)) {
        meta_result_set(r, -EACCES, "%.64s is not attached read-write to this host", i->name);
        return false;
    }
    for (uint32_t n = 0; n < count; n++) {
        if ((uint32_t)all[n].id == number) {
            all[n].pen_epoch = i->epoch;
            state_attachment_put(s, &all[n]);
        }
    }
    i->pen_attachment = number;
    return true;
}

void apply_attachments_drop(struct meta_state *s, uint64_t image)
{
    struct map_attachment all[META_IMAGE_HOSTS_MAX];
    const uint32_t count = state_attachments_of(s, image, all);

    for (uint32_t n = 0; n < count; n++)
        state_attachment_delete(s, all[n].id);
}

void apply_attachments_move(struct meta_state *s, uint64_t from, uint64_t to)
{
    struct map_attachment all[META_IMAGE_HOSTS_MAX];
    const uint32_t count = state_attachments_of(s, from, all);

    for (uint32_t n = 0; n < count; n++) {
        state_attachment_delete(s, all[n].id);
        all[n].id = to << 32 | (uint32_t)all[n].id;
        all[n].pen_epoch = 0; /* the new row counts its own epochs */
        state_attachment_put(s, &all[n]);
    }
}
