#include "meta/args/attachment.h"

#include <errno.h>

#include "meta/args/table.h"
#include "net/seal.h"

static const struct meta_arg image_attach_fields[] = {
    ARG_TEXT(image_attach, name, META_NAME_MAX, .is_subject = true),
    ARG(image_attach, host_addr, .key = "addr"),
    ARG(image_attach, host_node, .key = "node"),
    ARG(image_attach, snapshot, .key = "image"),
    ARG(image_attach, read_only),
    ARG_TEXT(image_attach, networks, META_NAME_MAX, .key = "access"),
    ARG_TEXT(image_attach, nqn, MAP_NQN_MAX, .key = "by"),
    ARG(image_attach, others, .key = "set"),
};
COMMAND_TYPE(image_attach);

static const struct meta_arg image_detach_fields[] = {
    ARG_TEXT(image_detach, name, META_NAME_MAX, .is_subject = true),
    ARG(image_detach, host_addr, .key = "addr"),
    ARG(image_detach, host_node, .key = "node"),
    ARG(image_detach, snapshot, .key = "image"),
    ARG_TEXT(image_detach, nqn, MAP_NQN_MAX, .key = "by"),
    ARG(image_detach, others, .key = "set"),
};
COMMAND_TYPE(image_detach);

static const struct meta_arg image_close_fields[] = {
    ARG_TEXT(image_close, name, META_NAME_MAX, .is_subject = true),
    ARG(image_close, reopen, .key = "lost"),
};
COMMAND_TYPE(image_close);

static const struct meta_arg nvme_attach_fields[] = {
    ARG_TEXT(nvme_attach, name, META_NAME_MAX),
    ARG(nvme_attach, snapshot),
    ARG_TEXT(nvme_attach, nqn, MAP_NQN_MAX),
    ARG_TEXT(nvme_attach, networks, META_NAME_MAX),
    ARG(nvme_attach, others),
    ARG(nvme_attach, read_only),
    ARG(nvme_attach, clears_secrets),
    ARG_TEXT(nvme_attach, host_secret, MAP_SECRET_SIZE),
    ARG_TEXT(nvme_attach, controller_secret, MAP_SECRET_SIZE),
};

static void nvme_attach_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_nvme_attach *a = &c->nvme_attach;
    const bool has_controller = a->controller_secret[0] != '\0';

    if (a->nqn[0] == '\0' || a->others > META_OTHERS_DETACH)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid NVMe attachment");
    if (((has_controller || a->host_secret[0] != '\0') && !seal_is_text(a->host_secret)) ||
        (has_controller && !seal_is_text(a->controller_secret)))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a sealed secret");
}

COMMAND_TYPE(nvme_attach, .validate = nvme_attach_validate);

static const struct meta_arg resealed_fields[] = {
    ARG(resealed, attachment),
    ARG_TEXT(resealed, was, MAP_SECRET_SIZE),
    ARG_TEXT(resealed, sealed, MAP_SECRET_SIZE),
};

static const struct meta_arg attachment_reseal_fields[] = {
    ARG_LIST(attachment_reseal, secrets, resealed_fields, META_RESEALED_MAX),
};

static void attachment_reseal_validate(const struct meta_command *c, struct meta_result *r)
{
    for (uint32_t i = 0; i < c->attachment_reseal.secrets_count; i++) {
        const struct meta_resealed *secret = &c->attachment_reseal.secrets[i];
        if (!seal_is_text(secret->was) || !seal_is_text(secret->sealed))
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a sealed secret");
    }
}

COMMAND_TYPE(attachment_reseal, .validate = attachment_reseal_validate);

static const struct meta_arg image_path_fields[] = {
    ARG(image_path, image),
    ARG(image_path, client),
    ARG(image_path, was_path, .key = "hash"),
    ARG(image_path, path, .key = "life"),
    ARG(image_path, attachment, .key = "owner"),
};
COMMAND_TYPE(image_path);

static const struct meta_arg paths_vacate_fields[] = {
    ARG(paths_vacate, client),
};
COMMAND_TYPE(paths_vacate);
