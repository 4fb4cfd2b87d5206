#include "meta/args/cluster.h"

#include <errno.h>

#include "meta/args/table.h"
#include "meta/stop.h"

static const struct meta_arg cluster_init_fields[] = {
    ARG_BYTES(cluster_init, uuid, .key = "cluster"),
    ARG(cluster_init, default_replicas, .key = "replicas"),
};
COMMAND_TYPE(cluster_init);

static const struct meta_arg level_raise_fields[] = {
    ARG(level_raise, level),
};
COMMAND_TYPE(level_raise);

static const struct meta_arg state_hash_fields[] = {
    ARG(state_hash, index, .key = "revision"),
    ARG(state_hash, hash),
};
COMMAND_TYPE(state_hash);

const struct meta_command_type meta_look_type = {.name = "look"};

static const struct meta_arg request_note_fields[] = {
    ARG(request_note, hash),
};
COMMAND_TYPE(request_note);

const struct meta_command_type meta_numbers_skip_type = {.name = "numbers_skip"};

static const struct meta_arg node_add_fields[] = {
    ARG_BYTES(node_add, join_id),
    ARG_TEXT(node_add, name, META_NAME_MAX, .is_subject = true),
    ARG_TEXT(node_add, location, META_NAME_MAX),
    ARG(node_add, addr),
    ARG_TEXT(node_add, token_name, META_NAME_MAX, .key = "value", FOLLOWS_VERSION_2),
    ARG(node_add, token_kept_ms, .key = "until", VERSION_2(2)),
};
COMMAND_TYPE(node_add);

static const struct meta_arg node_set_fields[] = {
    ARG_BYTES(node_set, join_id), ARG_TEXT(node_set, location, META_NAME_MAX),
    ARG(node_set, addr),          ARG(node_set, node),
    ARG(node_set, incarnation),   ARG(node_set, life, VERSION_2(2)),
};
COMMAND_TYPE(node_set);

static const struct meta_arg node_portal_fields[] = {
    ARG(node_portal, addr),
    ARG(node_portal, node),
    ARG(node_portal, incarnation),
};
COMMAND_TYPE(node_portal);

static const struct meta_arg node_drain_fields[] = {
    ARG(node_drain, node),
    ARG(node_drain, is_leaving, .key = "leaving"),
};
COMMAND_TYPE(node_drain);

static const struct meta_arg node_rename_fields[] = {
    ARG_TEXT(node_rename, name, META_NAME_MAX, .is_subject = true),
    ARG(node_rename, node),
};
COMMAND_TYPE(node_rename);

static const struct meta_arg node_remove_fields[] = {
    ARG(node_remove, node),
    ARG(node_remove, nodes_left, .key = "keep"),
};
COMMAND_TYPE(node_remove);

static const struct meta_arg cluster_stop_fields[] = {
    ARG(cluster_stop, node),
    ARG(cluster_stop, incarnation),
    ARG_TEXT(cluster_stop, by, META_NAME_MAX),
};

static void cluster_stop_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->cluster_stop.node == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no node is named");
}

COMMAND_TYPE(cluster_stop, .validate = cluster_stop_validate);

static const struct meta_arg node_stop_fields[] = {
    ARG(node_stop, node),
    ARG(node_stop, incarnation),
    ARG(node_stop, phase),
};

static void node_stop_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->node_stop.phase < STOP_ACCEPTED || c->node_stop.phase > STOP_VOLUMES_DONE)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid phase of a stop");
}

COMMAND_TYPE(node_stop, .validate = node_stop_validate);
