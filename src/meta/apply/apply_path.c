/*
 * Commands that choose an NVMe host's active path to an image (R17 in docs/design/DESIGN.md). Only
 * that path gets the image's write lease (`pen`) under the host's attachment.
 *
 * Vacating a path does not fence it; it only lets a standby take over. So a host with a single path
 * loses nothing if that path is wrongly suspected to have failed. docs/design/models/paths.py
 * explores these rules.
 */

#include "meta/state/state_internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"

static void vacate(struct meta_state *s, struct map_attachment *a)
{
    a->path_client = 0;
    state_attachment_put(s, a);
}

/* The claimant drains the earlier epochs before it serves. */
static void promote(struct meta_state *s, const struct meta_image_path *args, struct map_image *i,
                    struct map_attachment *a, struct meta_result *r)
{
    const bool has_pen = i->pen != 0 && i->pen_attachment == args->attachment;
    const bool is_spared = MUTANT(same_node_keeps_epoch) && i->pen == args->client;

    MARK_IF(has_pen && i->pen == args->client, path_is_promoted_on_the_same_node);
    MARK_IF(!has_pen && i->pen != 0, path_is_promoted_beside_a_writer);
    if ((has_pen && !is_spared && RULE(promotion_ends_epoch)) || MUTANT(promotion_fences_all)) {
        if (!apply_image_begin_anew(i, r))
            return;
        state_image_put(s, i);
    }
    a->path = args->path;
    a->path_client = args->client;
    state_attachment_put(s, a);
}

void apply_image_path(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_path *args = &c->image_path;
    struct map_attachment a;
    struct map_image i;

    if (!state_image_get(s, args->image, &i) ||
        !state_attachment_get(s, i.id << 32 | args->attachment, &a))
        meta_refuse(r, -ENOENT, REASON_NOT_ATTACHED, "the image is not attached to this host");
    else if (a.path != (args->client == 0 ? args->path : args->was_path))
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "another path has been promoted");
    else if (args->client != 0)
        promote(s, args, &i, &a, r);
    else
        vacate(s, &a);
}

void apply_paths_vacate(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    uint32_t count;
    uint64_t *ids = state_attachments_served_by(s, c->paths_vacate.client, &count);
    struct map_attachment a;

    MARK_IF(count > 0, paths_of_a_silent_node_are_vacated);
    for (uint32_t n = 0; n < count; n++) {
        if (state_attachment_get(s, ids[n], &a))
            vacate(s, &a);
    }
    free(ids);
    r->id = count;
}
