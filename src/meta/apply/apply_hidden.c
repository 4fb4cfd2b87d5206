/*
 * Lets images and volumes be deleted in any order. One whose data is still needed by clones or kept
 * snapshots becomes a *hidden parent*: a row in the trash that cannot be restored and does not
 * expire. So everything that refuses an image in the trash refuses this one too, including clients
 * of earlier releases.
 *
 * 1. A hidden parent exists exactly as long as it has a kept snapshot, or its first layer has a
 *    child.
 * 2. Its head (its writable layer) is empty, and lies on its newest kept snapshot or on nothing. So
 *    data that only the image itself could read is freed at once, and its own parent still sees it
 *    as a clone.
 * 3. Nothing merges into its first layer: only a root (an image that is not a clone) may have that
 *    layer as its head.
 *
 * The command that removes a hidden parent's last user removes the parent too, so no collector can
 * fall behind.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/text.h"
#include "meta/state/state_internal.h"

bool apply_is_hidden(struct meta_state *s, uint64_t image)
{
    struct map_trashed t;

    return state_trashed_get(s, image, &t) && t.is_hidden;
}

static uint32_t newest_snapshot_layer(struct meta_state *s, uint64_t image)
{
    struct map_snapshot t = {.layer = MAP_NO_LAYER};
    uint32_t count;
    uint64_t *ids = state_snapshots_list(s, image, &count);

    if (count > 0)
        state_snapshot_get(s, (uint32_t)ids[count - 1], &t);
    free(ids);
    return t.layer;
}

void apply_hidden_move_head(struct meta_state *s, uint64_t image)
{
    struct map_image i;
    struct map_layer head;

    if (!apply_is_hidden(s, image) || !state_image_get(s, image, &i) ||
        !state_layer_get(s, i.head, &head))
        return;
    head.parent = newest_snapshot_layer(s, image);
    state_layer_put(s, &head);
}

void apply_hidden_collect(struct meta_state *s, uint64_t image)
{
    uint32_t dependents;

    if (!apply_is_hidden(s, image) || state_snapshots_of_image(s, image) > 0)
        return;
    free(state_layers_on(s, image, 0, &dependents));
    if (dependents > 0)
        return;
    MARK(hidden_parent_goes_with_its_last_user);
    state_trashed_delete(s, image);
    apply_image_drop(s, image);
}

/* Its labels and its id stay: kept snapshots are found by them. So do its rows of access rules, which
 * clones of those snapshots inherit. */
static void forget_settings(struct meta_state *s, uint64_t image)
{
    struct map_note before, n = {.id = image};

    state_note_get(s, image, &before);
    if (before.copy != 0)
        apply_image_drop(s, before.copy);
    memcpy(n.labels, before.labels, sizeof(n.labels));
    n.first_id = before.first_id;
    state_note_put(s, &n);
    state_image_delete_rules(s, image);
}

static void hide(struct meta_state *s, struct map_image *i, bool keeps_snapshots, uint64_t time_ms,
                 struct meta_result *r)
{
    struct map_trashed t = {.id = i->id, .deleted_ms = time_ms, .is_hidden = true};
    struct map_volume v = {0};

    check(i->head != 0);
    if (!apply_has_numbers(s, 1, r) || !apply_image_next_epoch(i, r))
        return;
    str_copy(t.name, sizeof(t.name), apply_image_title(s, i, &v));
    t.volume_kind = v.kind;
    t.bytes_max = v.bytes_max;
    t.files_max = v.files_max;
    apply_trash_put(s, i, &t);
    forget_settings(s, i->id);
    if (!keeps_snapshots)
        apply_layers_of_deleted(s, i);
    apply_head_replace(s, i, newest_snapshot_layer(s, i->id));
    apply_convert_drop_snapshots(s, i->id);
}

void apply_image_discard(struct meta_state *s, struct map_image *i, bool keeps_snapshots,
                         uint64_t time_ms)
{
    if (!keeps_snapshots && apply_layers_may_go(s, i, LAYERS_FROM_TRASH, &(struct meta_result){0}))
        apply_image_drop(s, i->id);
    else
        hide(s, i, keeps_snapshots, time_ms, &(struct meta_result){0});
}

/* The sender has looked for clients without a session. If one has written since, it began an epoch. */
static bool is_unused(struct meta_state *s, const struct meta_image_retire *a,
                      const struct map_image *i, struct meta_result *r)
{
    uint32_t exports = 0;

    if (i->volume != 0)
        free(state_exports_of(s, i->volume, &exports));
    if (exports > 0)
        meta_refuse(r, -EBUSY, REASON_EXPORTED, "%.64s is exported", a->name);
    else if (state_attachments_of(s, i->id, NULL) > 0)
        meta_refuse(r, -EBUSY, REASON_ATTACHED, "%.64s is attached to a host", i->name);
    else if (i->volume == 0 && i->epoch != a->unused_epoch)
        meta_refuse(r, -EBUSY, REASON_HAS_CLIENTS, "a client may have begun to write to %.64s",
                    i->name);
    return r->code == 0 && apply_sessions_allow(s, i, SESSION_THREAT_DELETE, r);
}

/* Does anything stand in the way of an ordinary deletion? If so, *why has the refusal. */
static bool is_needed(struct meta_state *s, const struct meta_image_retire *a,
                      const struct map_image *i, bool to_trash, struct meta_result *why)
{
    const bool drops_snapshots =
        (a->flags & (META_RETIRE_ANY_ORDER | META_RETIRE_KEEP_SNAPSHOTS)) == META_RETIRE_ANY_ORDER;
    const bool must_keep_some =
        (a->flags & META_RETIRE_KEEP_SNAPSHOTS) != 0 &&
        state_snapshots_of_image(s, i->id) > apply_move_count_snapshots(s, i->id);

    if (to_trash && !must_keep_some)
        return !apply_layers_may_go(s, i, LAYERS_TO_TRASH, why);
    return !apply_layers_may_go(s, i, drops_snapshots ? LAYERS_FROM_TRASH : LAYERS_FOR_GOOD, why);
}

void apply_image_retire(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_retire *a = &c->image_retire;
    struct meta_result refusal = {0};
    struct map_image i;
    struct apply_shards shards;

    if (!apply_image_subject(s, a->name, &i)) {
        meta_refuse(r, -ENOENT, REASON_IMAGE_OR_VOLUME_MISSING, "there is nothing named %.80s",
                    a->name);
        return;
    }
    if (!apply_volume_may_lose_data(s, i.volume, r) || !apply_shards_may_go(s, &i, &shards, r) ||
        !apply_image_may_go(a->name, a->image, &i, r) || !apply_copy_spares(s, &i, r) ||
        ((a->flags & META_RETIRE_IF_UNUSED) != 0 && !is_unused(s, a, &i, r)))
        return;
    const bool to_trash = (a->flags & META_RETIRE_TO_TRASH) != 0 && i.volume == 0;
    const bool is_parent = is_needed(s, a, &i, to_trash, &refusal);
    if (is_parent && (a->flags & META_RETIRE_ANY_ORDER) == 0)
        *r = refusal;
    else if (is_parent)
        hide(s, &i, (a->flags & META_RETIRE_KEEP_SNAPSHOTS) != 0, c->time_ms, r);
    else if (to_trash)
        apply_image_trash(
            s, &(struct meta_command){.time_ms = c->time_ms, .image_trash = {a->name, a->image}},
            r);
    else
        apply_image_erase(s, &i, c->time_ms);
    if (r->code != 0)
        return;
    if (i.volume != 0)
        apply_volume_drop(s, i.volume);
    apply_shards_drop(s, &shards);
    r->id = i.id;
}
