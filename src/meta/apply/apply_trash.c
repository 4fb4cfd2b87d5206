/*
 * Commands about the trash, which holds deleted images that can still be restored.
 *
 * Such an image keeps its ID, its data and its snapshots, which are hidden meanwhile. It gets an
 * internal name that no user can ask for, so its own name is free, and a new epoch, so clients that
 * had it open are refused. The leader purges it when it has been there for the longest
 * SETTING_TRASH_KEEP since its deletion (meta/leader/trash.c), or a node does when its pool gets
 * full (volume/trash.c). Both name the image in their command, since applying a command reads no clock.
 */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mutant.h"
#include "base/text.h"
#include "meta/level.h"
#include "meta/state/state_internal.h"

static bool trashed_find(struct meta_state *s, uint64_t image, struct map_trashed *t,
                         struct map_image *i, struct meta_result *r)
{
    if (state_trashed_get(s, image, t) && !t->is_hidden && state_image_get(s, image, i))
        return true;
    meta_refuse(r, -ENOENT, REASON_NOT_IN_TRASH, "there is no image with number %llu in the trash",
                (unsigned long long)image);
    return false;
}

static void trashed_purge(struct meta_state *s, const struct map_image *i)
{
    state_trashed_delete(s, i->id);
    apply_image_drop(s, i->id);
}

/* So that programs which make and delete images all the time fill neither this table nor that of
 * images. What has clones stays, and hidden parents do not count. */
static void keep_few(struct meta_state *s)
{
    bool is_purged = state_count(s, META_TABLE_TRASH) < META_TRASH_MAX;
    struct map_image i;
    uint32_t count;

    if (is_purged)
        return;
    uint64_t *ids = state_trashed_oldest(s, &count);
    for (uint32_t n = 0; count >= META_TRASH_MAX && n < count && !is_purged; n++) {
        struct meta_result r = {0};
        is_purged =
            state_image_get(s, ids[n], &i) && apply_layers_may_go(s, &i, LAYERS_FROM_TRASH, &r);
        if (is_purged)
            trashed_purge(s, &i);
    }
    free(ids);
}

/* Gateways give back what is there for clients only. What an operator has locked stays so. */
static void end_claim(struct meta_state *s, uint64_t image)
{
    struct map_note n;

    if (state_note_get(s, image, &n) && n.claims_count > 0)
        apply_claims_end(s, &n);
}

void apply_trash_put(struct meta_state *s, struct map_image *i, const struct map_trashed *t)
{
    apply_move_end(s, i);
    apply_snapshots_drop_internal(s, i->id);
    apply_writers_keep_name(s, i, t->deleted_ms);
    memset(i->name, 0, sizeof(i->name));
    snprintf(i->name, sizeof(i->name), META_TRASH_PREFIX "%llu", (unsigned long long)i->id);
    i->pen = 0;
    i->pen_since = 0;
    i->pending = 0; /* a snapshot that is being taken is one of the others */
    apply_convert_thaw(s, i);
    state_image_put(s, i);
    state_trashed_put(s, t);
    apply_flatten_end(s, i);
    end_claim(s, i->id);
    state_sessions_clear(s, i->id);
    apply_attachments_drop(s, i->id);
}

void apply_trash_keep_promises(struct meta_state *s)
{
    struct map_trashed t;
    uint32_t count;

    if (s->cluster.feature_level < META_LEVEL_CONSENT || !RULE(trash_keeps_promise))
        return;
    const uint64_t keep_ms = apply_config(s, SETTING_TRASH_KEEP) / NS_PER_MS;
    uint64_t *ids = state_trashed_oldest(s, &count);
    for (uint32_t n = 0; n < count; n++) {
        if (!state_trashed_get(s, ids[n], &t) || t.promised_ms >= keep_ms)
            continue;
        t.promised_ms = keep_ms;
        state_trashed_put(s, &t);
    }
    free(ids);
}

void apply_image_trash(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_trash *a = &c->image_trash;
    struct map_image i;

    if (!apply_image_named(s, a->name, &i, r) || !apply_image_may_go(a->name, a->image, &i, r) ||
        !apply_copy_spares(s, &i, r) || !apply_layers_may_go(s, &i, LAYERS_TO_TRASH, r) ||
        !apply_image_next_epoch(&i, r))
        return;
    keep_few(s);
    struct map_trashed t = {.id = i.id, .deleted_ms = c->time_ms};
    str_copy(t.name, sizeof(t.name), i.name);
    apply_trash_put(s, &i, &t);
    r->id = i.id;
}

void apply_image_restore(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_restore *a = &c->image_restore;
    struct map_trashed t;
    struct map_image i;

    if (!trashed_find(s, a->image, &t, &i, r))
        return;
    const char *name = a->new_name[0] != '\0' ? a->new_name : t.name;
    if (!apply_image_may_be_named(s, name, 0, r)) {
        if (r->reason == REASON_NAME_TAKEN)
            r->reason = REASON_RESTORED_NAME_TAKEN;
        return;
    }
    memset(i.name, 0, sizeof(i.name));
    str_copy(i.name, sizeof(i.name), name);
    state_trashed_delete(s, i.id);
    state_image_put(s, &i);
    r->id = i.id;
}

void apply_image_purge(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_trashed t;
    struct map_image i;

    if (!trashed_find(s, c->image_purge.image, &t, &i, r))
        return;
    str_copy(i.name, sizeof(i.name), t.name); /* for the sentence that refuses it */
    if (!apply_layers_may_go(s, &i, LAYERS_FROM_TRASH, r))
        return;
    trashed_purge(s, &i);
    r->id = i.id;
}
