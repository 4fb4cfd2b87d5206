/*
 * Commands that convert a pool between replication and erasure coding. Its images move to a second
 * pool, each by itself, and that pool takes the first one's name in the end. A tool moves the data
 * (transfer/pool_convert.c). All its progress is recorded here, so it may die at any time, or run
 * twice. A single image moves to an existing pool by the same commands (apply_move.c).
 *
 * Each image gets a *copy* in the second pool, which nobody else can open. The copy is filled one
 * point in time (`copy_moment`) after the other: each snapshot, as the changes since the one
 * before, and at last the image itself. AIM selects the next point, COPIED records progress, and
 * SWITCH replaces the image with its copy:
 *
 *     AIM --> COPIED (so far) ... --> COPIED (all of a snapshot) --> AIM ...
 *     FREEZE --> AIM (no snapshot is left) --> SWITCH
 *
 * V1 Each snapshot of a copy is the *twin* of a snapshot of the image: it has the same content, and
 *    the original's number as its name. All older snapshots of the image have a twin too.
 * V2 The copy's head (its writable layer) holds the snapshot `copy_since`, plus some of the changes
 *    from there to `copy_moment`. If that pair is no longer the next step, AIM drops the head.
 * V3 AIM begins a new epoch of the copy. The tool fences earlier epochs before it writes, and sends
 *    its own epoch (its *ticket*) with each later command. So an earlier run can neither write nor
 *    record progress.
 * V4 FREEZE makes the image read-only in a new epoch, and the tool fences earlier epochs before it
 *    reads. SWITCH is refused unless the image has been frozen ever since. So the copy has every
 *    acknowledged write, and until SWITCH the image has too.
 * V5 A volume moves while it is in use. A client that knows an epoch in which the volume is frozen
 *    neither reads nor writes, and all earlier epochs are fenced. So once the copy is the volume,
 *    nobody reads the old image. The leader thaws the volume if the switch takes too long
 *    (meta/leader/duties.c), and its epochs keep rising. A frozen block device can be read, but
 *    each read first asks whether it has moved (client/frozen.c).
 */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mutant.h"
#include "base/text.h"
#include "meta/apply/apply_absent.h"
#include "meta/apply/apply_rule.h"
#include "meta/convert.h"
#include "meta/record_kind.h"
#include "meta/state/state_internal.h"

enum { NUMBERS_A_STEP = 4 }; /* of images, layers and snapshots that a command takes at most */

/* An image, and its copy if it has one. */
struct pair {
    struct map_image image, copy;
    struct map_note note, copy_note;
    uint32_t to; /* the pool */
};

static bool pair_find(struct meta_state *s, uint64_t image, struct pair *x, struct meta_result *r)
{
    struct map_pool from = {0};

    memset(x, 0, sizeof(*x));
    if (!state_image_get(s, image, &x->image) || !convert_moves(&x->image)) {
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE, "the image was deleted meanwhile");
        return false;
    }
    state_note_get(s, x->image.id, &x->note);
    state_pool_get(s, x->image.pool, &from);
    x->to = x->note.move.pool != 0 ? x->note.move.pool : from.converts_to;
    if (x->to == 0)
        meta_refuse(r, -ENOENT, REASON_JOB_MISSING, "the pool of %.64s is not being converted",
                    x->image.name);
    else if (s->cluster.image_last >= UINT32_MAX - NUMBERS_A_STEP)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED,
                    "the cluster has run out of IDs for images and layers");
    if (r->code != 0)
        return false;
    if (x->note.copy != 0) {
        const bool is_there = state_image_get(s, x->note.copy, &x->copy);
        check(is_there && x->copy.pool == x->to);
        state_note_get(s, x->copy.id, &x->copy_note);
    }
    return true;
}

/*
 * Finds the image and its copy, and refuses a command whose ticket is not of the copy's current
 * epoch: it comes from an earlier run of the tool (V3).
 */
static bool pair_of_ticket(struct meta_state *s, uint64_t image, uint64_t ticket, struct pair *x,
                           struct meta_result *r)
{
    if (pair_find(s, image, x, r) &&
        (x->copy.id == 0 || ticket != convert_ticket(x->copy.id, x->copy.epoch)))
        meta_refuse(r, -ECANCELED, REASON_CONVERSION_IN_PROGRESS,
                    "another command is converting %.64s", x->image.name);
    return r->code == 0;
}

/* With its snapshots. */
static void image_drop(struct meta_state *s, uint64_t id)
{
    struct map_image i;

    if (!state_image_get(s, id, &i))
        return;
    state_image_delete(s, id);
    apply_writers_of_deleted(s, id);
    apply_layers_of_deleted(s, &i);
    apply_hidden_collect(s, i.root);
}

void apply_image_drop(struct meta_state *s, uint64_t id)
{
    struct map_note note;

    if (state_note_get(s, id, &note) && note.copy != 0)
        image_drop(s, note.copy);
    image_drop(s, id);
    apply_attachments_drop(s, id);
}

/* ---- Snapshots and their twins ---- */

static void snapshot_drop(struct meta_state *s, uint64_t id)
{
    struct meta_result r = {0};

    apply_snapshot_delete(s, &(struct meta_command){.snapshot_delete.snapshot = id}, &r);
    check(r.code == 0);
}

/* Of a snapshot of a copy. False: it was deleted. */
static bool original_of(struct meta_state *s, uint64_t twin, struct map_snapshot *out)
{
    uint64_t number;

    return state_snapshot_get(s, (uint32_t)twin, out) && str_to_u64(out->name, &number) &&
           state_snapshot_get(s, (uint32_t)number, out);
}

/* The newest snapshot of the copy whose original is still there, and that; 0: there is none. */
static uint64_t newest_twin(struct meta_state *s, uint64_t copy, uint32_t *original)
{
    uint32_t count;
    uint64_t *ids = state_snapshots_list(s, copy, &count);
    struct map_snapshot t;

    while (count > 0 && !original_of(s, ids[count - 1], &t))
        count--;
    const uint64_t twin = count > 0 ? ids[count - 1] : 0;
    *original = count > 0 ? t.id : 0;
    free(ids);
    return twin;
}

/* The image's oldest one after `since`. False: there is none. */
static bool next_snapshot(struct meta_state *s, uint64_t image, uint32_t since,
                          struct map_snapshot *out)
{
    uint32_t count, n = 0;
    uint64_t *ids = state_snapshots_list(s, image, &count);

    while (n < count && ids[n] <= since)
        n++;
    const bool is_found = n < count && state_snapshot_get(s, (uint32_t)ids[n], out);
    free(ids);
    return is_found;
}

/* Those that the conversion has taken, older than `before`. */
static void drop_own_snapshots(struct meta_state *s, uint64_t image, uint32_t before)
{
    uint32_t count;
    uint64_t *ids = state_snapshots_list(s, image, &count);
    struct map_snapshot t;

    for (uint32_t n = 0; n < count && ids[n] < before; n++) {
        if (state_snapshot_get(s, (uint32_t)ids[n], &t) && convert_owns_snapshot(t.name))
            snapshot_drop(s, t.id);
    }
    free(ids);
}

void apply_convert_drop_snapshots(struct meta_state *s, uint64_t image)
{
    drop_own_snapshots(s, image, UINT32_MAX);
}

static void drop_lone_twins(struct meta_state *s, uint64_t copy)
{
    uint32_t count;
    uint64_t *ids = state_snapshots_list(s, copy, &count);
    struct map_snapshot t;

    for (uint32_t n = 0; n < count; n++) {
        if (!original_of(s, ids[n], &t))
            snapshot_drop(s, ids[n]);
    }
    free(ids);
}

/* They become what their originals are. */
static void name_twins(struct meta_state *s, uint64_t copy)
{
    uint32_t count;
    uint64_t *ids = state_snapshots_list(s, copy, &count);
    struct map_snapshot t, twin;

    for (uint32_t n = 0; n < count; n++) {
        if (!original_of(s, ids[n], &t) || convert_owns_snapshot(t.name)) {
            snapshot_drop(s, ids[n]);
        } else if (state_snapshot_get(s, (uint32_t)ids[n], &twin)) {
            memcpy(twin.name, t.name, sizeof(twin.name));
            twin.made_ms = t.made_ms;
            twin.first_id = t.first_id != 0 ? t.first_id : t.id;
            twin.is_scheduled = t.is_scheduled;
            twin.lineage = t.lineage;
            twin.has_known_origin = t.has_known_origin;
            state_snapshot_put(s, &twin);
        }
    }
    free(ids);
}

/* ---- Filling a copy ---- */

static bool copy_make(struct meta_state *s, struct pair *x, struct meta_result *r)
{
    image_drop(s, x->copy.id); /* then there is room for another */
    x->copy = (struct map_image){.volume = x->image.volume};
    snprintf(x->copy.name, sizeof(x->copy.name), CONVERT_COPY_PREFIX "%llu",
             (unsigned long long)x->image.id);
    if (!apply_image_make(s, x->to, &x->copy, r))
        return false;
    x->note.copy = x->copy.id;
    state_note_put(s, &x->note);
    return true;
}

/* V2: it is that snapshot of its own again, or empty. */
static bool copy_reset(struct meta_state *s, struct pair *x, uint64_t twin, struct meta_result *r)
{
    if (twin == 0)
        return copy_make(s, x, r);
    apply_image_rollback(s, &(struct meta_command){.image_rollback.snapshot = twin}, r);
    return r->code == 0 && state_image_get(s, x->copy.id, &x->copy);
}

void apply_convert_aim(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_snapshot next;
    struct pair x;
    uint32_t since;

    if (!pair_find(s, c->convert_aim.image, &x, r))
        return;
    const uint64_t twin = newest_twin(s, x.copy.id, &since);
    if (!next_snapshot(s, x.image.id, since, &next))
        next = (struct map_snapshot){.size = x.image.size};
    const bool goes_on =
        next.id != 0 && next.id == x.copy_note.copy_moment && since == x.copy_note.copy_since;
    if (goes_on ? !apply_image_next_epoch(&x.copy, r) : !copy_reset(s, &x, twin, r))
        return;
    /* If the image has shrunk, the tool clears what is behind its end. */
    x.copy.size = x.copy.size > next.size ? x.copy.size : next.size;
    state_image_put(s, &x.copy);
    state_note_put(s, &(struct map_note){.id = x.copy.id,
                                         .copy_since = since,
                                         .copy_moment = next.id,
                                         .copy_done = goes_on ? x.copy_note.copy_done : 0});
    r->id = convert_ticket(x.copy.id, x.copy.epoch);
}

/* The snapshot needs no attempt: the only writer has had all its answers, and its epoch ends. */
void apply_convert_copied(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_convert_copied *a = &c->convert_copied;
    struct map_snapshot t = {0};
    struct pair x;
    char name[16];

    if (!pair_of_ticket(s, a->image, a->ticket, &x, r))
        return;
    if (!state_snapshot_get(s, x.copy_note.copy_moment, &t))
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE,
                    "a snapshot of %.64s was deleted meanwhile", x.image.name);
    else if (!a->is_partial && state_count(s, META_TABLE_SNAPSHOT) >= META_SNAPSHOTS_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d snapshots",
                    META_SNAPSHOTS_MAX);
    if (r->code != 0)
        return;
    if (a->is_partial) {
        x.copy_note.copy_done = a->done < t.size || x.image.volume != 0 ? a->done : t.size;
        state_note_put(s, &x.copy_note);
        return;
    }
    if (!apply_image_next_epoch(&x.copy, r))
        return;
    snprintf(name, sizeof(name), "%u", t.id);
    x.copy.size = t.size;
    apply_snapshot_take(s, name, 0, false, &x.copy, r);
    state_image_put(s, &x.copy);
    state_note_put(s, &(struct map_note){.id = x.copy.id, .copy_since = t.id});
    drop_own_snapshots(s, x.image.id, t.id);
    drop_lone_twins(s, x.copy.id);
}

/* ---- The switch ---- */

static void thaw(struct map_image *i, struct map_note *n)
{
    if (n->frozen == CONVERT_WAS_WRITABLE)
        i->read_only = false;
    n->frozen = 0;
}

void apply_convert_thaw(struct meta_state *s, struct map_image *i)
{
    struct map_note n;

    if (!state_note_get(s, i->id, &n) || n.frozen == 0)
        return;
    thaw(i, &n);
    state_note_put(s, &n);
}

void apply_convert_discard(struct meta_state *s, struct map_image *i, struct map_note *n)
{
    image_drop(s, n->copy);
    n->copy = 0;
    thaw(i, n);
    state_image_put(s, i);
    state_note_put(s, n);
    drop_own_snapshots(s, i->id, UINT32_MAX);
}

static bool freeze(struct meta_state *s, const struct meta_convert_freeze *a, struct pair *x,
                   struct meta_result *r)
{
    if (x->image.epoch != a->epoch)
        meta_refuse(r, -ESTALE, REASON_HAS_CLIENTS, "a client has begun to write to it");
    else if (x->note.demoted != 0)
        meta_refuse(r, -EBUSY, REASON_READ_ONLY, "it is demoted: see skerry standby promote");
    else if (x->note.writes_back && x->image.pen != 0 && !x->image.pen_has_session)
        meta_refuse(r, -EBUSY, REASON_HAS_CLIENTS, "a host may have cached writes to it");
    if (r->code != 0 || !apply_sessions_allow(s, &x->image, SESSION_THREAT_MOVE, r) ||
        !apply_move_may_switch(s, &x->note, r) || !apply_image_has_no_tail(s, &x->image, r) ||
        !apply_image_next_epoch(&x->image, r))
        return false;
    if (x->note.frozen == 0)
        x->note.frozen = x->image.read_only ? CONVERT_WAS_READ_ONLY : CONVERT_WAS_WRITABLE;
    x->image.read_only = true;
    x->image.pen = 0;
    x->image.pen_since = 0;
    return true;
}

void apply_convert_freeze(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_convert_freeze *a = &c->convert_freeze;
    struct pair x;

    if (!pair_find(s, a->image, &x, r))
        return;
    if (a->thaw)
        thaw(&x.image, &x.note);
    else if (!freeze(s, a, &x, r))
        return;
    state_image_put(s, &x.image);
    state_note_put(s, &x.note);
    r->id = x.image.epoch;
}

/*
 * The copy may replace the image only if the image has been frozen ever since the epoch that the
 * tool fenced (V4), and no snapshot is left to copy.
 */
static bool may_switch(struct meta_state *s, const struct meta_convert_switch *a,
                       const struct pair *x, struct meta_result *r)
{
    struct map_snapshot t;

    if ((x->note.frozen == 0 || x->image.epoch != a->epoch || x->image.size != a->size) &&
        RULE(frozen_since))
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE, "it was changed meanwhile");
    else if (x->copy_note.copy_moment != 0 || x->image.pending != 0 ||
             next_snapshot(s, x->image.id, x->copy_note.copy_since, &t))
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE, "a snapshot of it was taken meanwhile");
    else if (x->image.epoch == UINT32_MAX || x->copy.epoch == UINT32_MAX)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "the image has run out of epochs");
    return r->code == 0 && apply_sessions_allow(s, &x->image, SESSION_THREAT_MOVE, r) &&
           apply_move_may_switch(s, &x->note, r) &&
           apply_layers_may_go(s, &x->image, LAYERS_FROM_TRASH, r);
}

/* The copy has the same damage. The old warning stays until its time is over, for clones that have not moved. */
static void copy_warning(struct meta_state *s, const char *kind, uint64_t from, uint64_t to)
{
    char name[META_NAME_MAX];
    struct map_setting t, own;

    snprintf(name, sizeof(name), "%s%llu", kind, (unsigned long long)from);
    if (!state_setting_by_name(s, name, &t))
        return;
    snprintf(name, sizeof(name), "%s%llu", kind, (unsigned long long)to);
    if (state_setting_by_name(s, name, &own) && own.until_ms > t.until_ms)
        return;
    apply_setting_put(
        s, &(struct meta_setting_set){.name = name, .value = t.value, .until_ms = t.until_ms}, 0);
}

static void copy_warnings(struct meta_state *s, const struct pair *x)
{
    for (size_t n = 0; n < meta_record_kinds_count; n++) {
        const struct meta_record_kind *kind = &meta_record_kinds[n];
        if (kind->is_copied_by_conversion && kind->subject == SUBJECT_ROOT)
            copy_warning(s, kind->name, x->image.root, x->copy.root);
        else if (kind->is_copied_by_conversion)
            copy_warning(s, kind->name, x->image.id, x->copy.id);
    }
}

void apply_convert_switch(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_convert_switch *a = &c->convert_switch;
    struct map_volume volume;
    struct pair x;

    if (!pair_of_ticket(s, a->image, a->ticket, &x, r) || !may_switch(s, a, &x, r))
        return;
    name_twins(s, x.copy.id);
    state_image_move_rules(s, x.image.id, x.copy.id);
    apply_rules_move(s, x.image.id, x.copy.id);
    apply_attachments_move(s, x.image.id, x.copy.id);
    apply_writers_move(s, x.image.id, x.copy.id);
    copy_warnings(s, &x);
    image_drop(s, x.image.id);

    /* All that was said of the image stays. Only where its data are is the copy's. */
    struct map_image i = x.image;
    thaw(&i, &x.note);
    i.id = x.copy.id;
    i.root = x.copy.root;
    i.pool = x.copy.pool;
    i.head = x.copy.head;
    i.first_fill = x.copy.first_fill;
    i.epoch = x.copy.epoch;
    if (state_volume_get(s, i.volume, &volume)) {
        i.epoch = 1 + (x.image.epoch > i.epoch ? x.image.epoch : i.epoch);
        volume.image = i.id;
        state_volume_put(s, &volume);
    }
    state_image_put(s, &i);
    apply_root_filled(s, i.root);
    x.note.first_id = x.note.first_id != 0 ? x.note.first_id : x.image.id;
    x.note.id = i.id;
    x.note.copy = 0;
    x.note.move = (struct map_move){0};
    state_note_put(s, &x.note);
    if (x.note.claims_count > 0) /* their gateways know it by its old number */
        apply_claims_end(s, &x.note);
    r->id = i.id;
}

/* ---- Pools ---- */

void apply_convert_begin(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_convert_begin *a = &c->convert_begin;
    char name[META_NAME_MAX + sizeof(CONVERT_POOL_SUFFIX)];
    struct map_pool from = {0}, to = {0};

    if (!state_pool_get(s, a->pool, &from))
        meta_refuse(r, -ENOENT, REASON_POOL_MISSING, "there is no pool with number %u", a->pool);
    else if (from.converts_to != 0 || from.converts_from != 0)
        meta_refuse(r, -EBUSY, REASON_CONVERSION_IN_PROGRESS,
                    "pool %.64s is already being converted", from.name);
    if (r->code != 0 || !apply_restore_spares_pool(s, from.id, r) ||
        !apply_moves_spare_pool(s, from.id, r))
        return;
    snprintf(name, sizeof(name), "%s" CONVERT_POOL_SUFFIX, from.name);
    const struct meta_pool_define create = {.name = name,
                                            .object_size = a->object_size,
                                            .data_shards = a->data_shards,
                                            .replicas = a->replicas,
                                            .min_size = a->min_size,
                                            .pg_count = a->pg_count,
                                            .domain = from.domain,
                                            .class = from.class,
                                            .tags = from.tags,
                                            .lead = from.lead,
                                            .per_domain = from.per_domain,
                                            .teams = from.teams != MAP_TEAMS_OFF ? from.teams
                                                                                 : META_KEPT};
    apply_pool_add(s, &create, r);
    if (r->code != 0 || !state_pool_get(s, (uint32_t)r->id, &to))
        return;
    from.converts_to = to.id;
    to.converts_from = from.id;
    state_pool_put(s, &from);
    state_pool_put(s, &to);
}

/* Copies go, and images are as if none had been made. */
static void drop_copies(struct meta_state *s, uint32_t pool)
{
    uint32_t count;
    uint64_t *ids = state_images_in(s, pool, &count);
    struct map_image i;
    struct map_note note;

    for (uint32_t n = 0; n < count; n++) {
        if (state_image_get(s, ids[n], &i) && convert_is_copy(&i)) {
            image_drop(s, i.id);
            continue;
        }
        if (state_note_get(s, ids[n], &note) && (note.copy != 0 || note.frozen != 0)) {
            thaw(&i, &note);
            note.copy = 0;
            state_image_put(s, &i);
            state_note_put(s, &note);
        }
        drop_own_snapshots(s, ids[n], UINT32_MAX);
    }
    free(ids);
}

void apply_convert_data_is_lost(struct meta_state *s, uint32_t pool)
{
    struct map_pool p;

    if (!state_pool_get(s, pool, &p) || p.converts_from == 0)
        return;
    drop_copies(s, p.converts_from);
    drop_copies(s, p.id);
}

/* `from` is empty. What was set under the pool's name meanwhile counts. */
static void pool_replace(struct meta_state *s, const struct map_pool *from, struct map_pool *to)
{
    if (convert_goes_forward(from, to)) {
        memcpy(to->name, from->name, sizeof(to->name));
        memcpy(to->class, from->class, sizeof(to->class));
        memcpy(to->tags, from->tags, sizeof(to->tags));
        memcpy(to->lead, from->lead, sizeof(to->lead));
        to->domain = from->domain;
        to->quota = from->quota;
        if (from->teams != MAP_TEAMS_OFF && from->teams != to->teams) {
            to->teams = from->teams;
            to->regroups = true;
        }
    }
    to->converts_to = to->converts_from = 0;
    apply_pool_drop(s, from);
    state_pool_put(s, to);
}

/* What has moved already has to move back: the pools change their parts. */
static void give_up(struct meta_state *s, struct map_pool *from, struct map_pool *to)
{
    drop_copies(s, from->id);
    drop_copies(s, to->id);
    if (state_images_of(s, to->id) == 0) {
        pool_replace(s, to, from);
        return;
    }
    from->converts_to = to->converts_from = 0;
    from->converts_from = to->id;
    to->converts_to = from->id;
    state_pool_put(s, from);
    state_pool_put(s, to);
}

void apply_convert_end(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_pool from = {0}, to = {0};

    if (!state_pool_get(s, c->convert_end.pool, &from) ||
        !state_pool_get(s, from.converts_to, &to)) {
        meta_refuse(r, -ENOENT, REASON_JOB_MISSING,
                    "the conversion has finished, or was cancelled");
    } else if (c->convert_end.cancel && convert_goes_forward(&from, &to)) {
        give_up(s, &from, &to);
    } else if (state_images_of(s, from.id) > 0) {
        meta_refuse(r, -EBUSY, REASON_NOT_EMPTY, "an image was added to pool %.64s meanwhile",
                    from.name);
    } else {
        drop_copies(s, to.id);
        pool_replace(s, &from, &to);
    }
}
