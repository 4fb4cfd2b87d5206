#include "meta/args/host.h"

#include <errno.h>

#include "base/text.h"
#include "meta/args/table.h"

static void host_key_validate(const uint8_t *key, struct meta_result *r)
{
    if (!fingerprint_is_set(key))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the command names no key");
}

static void host_scope_validate(const char *pool, const char *prefix, struct meta_result *r)
{
    if ((pool[0] != '\0' && !name_is_valid(pool)) || (prefix[0] != '\0' && !name_is_valid(prefix)))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid pool or prefix");
}

static void client_host_validate(uint32_t host, struct meta_result *r)
{
    if (!host_is_client(host))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a client host");
}

static const struct meta_arg host_join_fields[] = {
    ARG_TEXT(host_join, name, META_NAME_MAX),
    ARG_BYTES(host_join, key),
    ARG_BYTES(host_join, issuer),
    ARG(host_join, token),
    ARG_BYTES(host_join, join_id),
    ARG_BYTES(host_join, ip),
    ARG(host_join, port),
    ARG(host_join, is_client),
    ARG(host_join, read_only),
    ARG_TEXT(host_join, pool, HOST_SCOPE_MAX),
    ARG_TEXT(host_join, prefix, HOST_SCOPE_MAX),
};

static void host_join_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_host_join *a = &c->host_join;

    host_key_validate(a->key, r);
    host_key_validate(a->issuer, r);
    host_scope_validate(a->pool, a->prefix, r);
    if (!name_is_valid(a->name) || a->port > UINT16_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "not a valid name or address for a host");
}

COMMAND_TYPE(host_join, .validate = host_join_validate);

static const struct meta_arg host_register_fields[] = {
    ARG(host_register, node),
    ARG_BYTES(host_register, key),
    ARG(host_register, is_new_cluster),
};

static void host_register_validate(const struct meta_command *c, struct meta_result *r)
{
    host_key_validate(c->host_register.key, r);
}

COMMAND_TYPE(host_register, .validate = host_register_validate);

static const struct meta_arg host_rekey_fields[] = {
    ARG(host_rekey, host),
    ARG_BYTES(host_rekey, key),
    ARG_BYTES(host_rekey, next_key),
};

static void host_rekey_validate(const struct meta_command *c, struct meta_result *r)
{
    host_key_validate(c->host_rekey.key, r);
}

COMMAND_TYPE(host_rekey, .validate = host_rekey_validate);

static const struct meta_arg host_set_fields[] = {
    ARG(host_set, host),
    ARG(host_set, sets_pool),
    ARG(host_set, sets_prefix),
    ARG(host_set, sets_read_only),
    ARG_TEXT(host_set, pool, HOST_SCOPE_MAX),
    ARG_TEXT(host_set, prefix, HOST_SCOPE_MAX),
    ARG(host_set, read_only),
};

static void host_set_validate(const struct meta_command *c, struct meta_result *r)
{
    client_host_validate(c->host_set.host, r);
    host_scope_validate(c->host_set.pool, c->host_set.prefix, r);
}

COMMAND_TYPE(host_set, .validate = host_set_validate);

static const struct meta_arg host_move_fields[] = {ARG(host_move, host), ARG_BYTES(host_move, ip)};

static void host_move_validate(const struct meta_command *c, struct meta_result *r)
{
    client_host_validate(c->host_move.host, r);
}

COMMAND_TYPE(host_move, .validate = host_move_validate);

static const struct meta_arg host_remove_fields[] = {ARG(host_remove, host)};

static void host_remove_validate(const struct meta_command *c, struct meta_result *r)
{
    client_host_validate(c->host_remove.host, r);
}

COMMAND_TYPE(host_remove, .validate = host_remove_validate);

static const struct meta_arg host_enforce_fields[] = {ARG(host_enforce, nodes_count)};

static void host_enforce_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->host_enforce.nodes_count == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a cluster has at least one node");
}

COMMAND_TYPE(host_enforce, .validate = host_enforce_validate);
