#include "meta/args/snapshot.h"

#include <errno.h>

#include "meta/args/table.h"
#include "meta/lineage.h"

static const struct meta_arg snapshot_begin_fields[] = {
    ARG_TEXT(snapshot_begin, name, META_NAME_MAX, .is_subject = true),
    ARG_TEXT(snapshot_begin, images, META_ARG_TEXT_MAX, .key = "value"),
};
COMMAND_TYPE(snapshot_begin);

static const struct meta_arg snapshot_end_fields[] = {
    ARG_TEXT(snapshot_end, name, META_NAME_MAX, .is_subject = true),
    ARG(snapshot_end, attempt, .key = "image"),
    ARG(snapshot_end, cancel, .key = "lost"),
    ARG_TEXT(snapshot_end, taken_by, META_NAME_MAX, .key = "by"),
};
COMMAND_TYPE(snapshot_end);

static const struct meta_arg snapshot_delete_fields[] = {
    ARG(snapshot_delete, snapshot, .key = "image"),
    ARG_TEXT(snapshot_delete, image_name, META_NAME_MAX, .key = "was", VERSION_2(2)),
};
COMMAND_TYPE(snapshot_delete);

static const struct meta_arg snapshot_inherit_fields[] = {
    ARG(snapshot_inherit, snapshot),
    ARG(snapshot_inherit, lineage),
    ARG(snapshot_inherit, has_known_origin),
};

static void snapshot_inherit_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->snapshot_inherit.lineage > LINEAGE_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid lineage of a snapshot");
}

COMMAND_TYPE(snapshot_inherit, .validate = snapshot_inherit_validate);

static const struct meta_arg image_rollback_fields[] = {
    ARG(image_rollback, snapshot, .key = "image"),
    ARG_TEXT(image_rollback, image_name, META_NAME_MAX, .key = "was", VERSION_2(2)),
};
COMMAND_TYPE(image_rollback);

static const struct meta_arg image_flatten_fields[] = {
    ARG(image_flatten, image),
    ARG(image_flatten, cancel, .key = "lost"),
};
COMMAND_TYPE(image_flatten);

static const struct meta_arg layer_flattened_fields[] = {
    ARG(layer_flattened, layer, .key = "image"),
};
COMMAND_TYPE(layer_flattened);

static const struct meta_arg merge_step_fields[] = {
    ARG(merge_step, upper),
    ARG(merge_step, lower),
    ARG(merge_step, finding),
};

static const struct meta_arg merges_advance_fields[] = {
    ARG_LIST(merges_advance, steps, merge_step_fields, META_MERGE_STEPS_MAX),
};

static void steps_validate(const struct meta_merge_step *steps, uint32_t count,
                           enum meta_merge_finding last, struct meta_result *r)
{
    for (uint32_t i = 0; i < count; i++) {
        if (steps[i].finding < META_MERGE_LOWER_USED || steps[i].finding > last)
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid step of a merge");
    }
}

static void merges_advance_validate(const struct meta_command *c, struct meta_result *r)
{
    steps_validate(c->merges_advance.steps, c->merges_advance.steps_count, META_MERGE_UPPER_EMPTY,
                   r);
}

COMMAND_TYPE(merges_advance, .validate = merges_advance_validate);

static const struct meta_arg layers_advance_fields[] = {
    ARG_LIST(layers_advance, steps, merge_step_fields, META_MERGE_STEPS_MAX),
    ARG(layers_advance, pool),
    ARG(layers_advance, departures),
};

static void layers_advance_validate(const struct meta_command *c, struct meta_result *r)
{
    steps_validate(c->layers_advance.steps, c->layers_advance.steps_count, META_MERGE_FLATTENED, r);
}

COMMAND_TYPE(layers_advance, .validate = layers_advance_validate);
