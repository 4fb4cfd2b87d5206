#include "meta/args/session.h"

#include <errno.h>

#include "base/text.h"
#include "meta/args/table.h"
#include "meta/map/map_session.h"

static void client_validate(uint64_t client, struct meta_result *r)
{
    if (client == 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the command names no client");
}

static const struct meta_arg client_add_fields[] = {
    ARG_BYTES(client_add, join_id),
    ARG(client_add, node),
};
COMMAND_TYPE(client_add);

static const struct meta_arg client_remove_fields[] = {
    ARG(client_remove, client),
};
COMMAND_TYPE(client_remove);

static const struct meta_arg client_renew_fields[] = {ARG(client_renew, client)};

static void client_renew_validate(const struct meta_command *c, struct meta_result *r)
{
    client_validate(c->client_renew.client, r);
}

COMMAND_TYPE(client_renew, .validate = client_renew_validate);

static const struct meta_arg client_expire_fields[] = {ARG(client_expire, client)};

static void client_expire_validate(const struct meta_command *c, struct meta_result *r)
{
    client_validate(c->client_expire.client, r);
}

COMMAND_TYPE(client_expire, .validate = client_expire_validate);

static const struct meta_arg session_set_fields[] = {
    ARG(session_set, client),    ARG(session_set, serial),        ARG(session_set, image),
    ARG(session_set, snapshot),  ARG(session_set, attachment),    ARG(session_set, node),
    ARG(session_set, host_node), ARG_BYTES(session_set, host_ip), ARG(session_set, via),
    ARG(session_set, mode),      ARG(session_set, is_dirty),
};

static void session_set_validate(const struct meta_command *c, struct meta_result *r)
{
    const struct meta_session_set *a = &c->session_set;

    client_validate(a->client, r);
    if (a->via > SESSION_VIA_LAST || a->mode > SESSION_EXCLUSIVE ||
        (a->is_dirty && a->mode < SESSION_WRITING) ||
        (a->snapshot != 0 && a->mode != SESSION_READ_ONLY))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid session");
}

COMMAND_TYPE(session_set, .validate = session_set_validate);

static const struct meta_arg session_end_fields[] = {
    ARG(session_end, client),
    ARG(session_end, serial),
    ARG(session_end, image),
    ARG(session_end, claim),
};

static void session_end_validate(const struct meta_command *c, struct meta_result *r)
{
    client_validate(c->session_end.client, r);
}

COMMAND_TYPE(session_end, .validate = session_end_validate);

static const struct meta_arg image_fence_fields[] = {
    ARG(image_fence, image),
    ARG(image_fence, epoch, .key = "image_epoch"),
};
COMMAND_TYPE(image_fence);

static const struct meta_arg image_pen_fields[] = {
    ARG(image_pen, image),
    ARG(image_pen, client),
    ARG(image_pen, epoch, .key = "image_epoch"),
    ARG(image_pen, path, .key = "life", VERSION_2(2)),
    ARG(image_pen, attachment, .key = "owner", VERSION_2(3)),
};
COMMAND_TYPE(image_pen);

static const struct meta_arg image_lease_fields[] = {
    ARG(image_lease, image),         ARG(image_lease, client),
    ARG(image_lease, path),          ARG(image_lease, epoch),
    ARG(image_lease, attachment),    ARG(image_lease, host_node),
    ARG_BYTES(image_lease, host_ip), ARG_TEXT(image_lease, name, META_NAME_MAX),
};

static void writer_validate(uint64_t image, const char *name, struct meta_result *r)
{
    if (image == 0 || image > UINT32_MAX || (name[0] != '\0' && !name_is_valid(name)))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid image");
}

static void image_lease_validate(const struct meta_command *c, struct meta_result *r)
{
    client_validate(c->image_lease.client, r);
    writer_validate(c->image_lease.image, c->image_lease.name, r);
}

COMMAND_TYPE(image_lease, .validate = image_lease_validate);

static const struct meta_arg writer_report_fields[] = {
    ARG(writer_report, image),         ARG(writer_report, client),
    ARG(writer_report, news),          ARG(writer_report, epoch),
    ARG(writer_report, attachment),    ARG(writer_report, host_node),
    ARG_BYTES(writer_report, host_ip), ARG_TEXT(writer_report, name, META_NAME_MAX),
};

static void writer_report_validate(const struct meta_command *c, struct meta_result *r)
{
    client_validate(c->writer_report.client, r);
    writer_validate(c->writer_report.image, c->writer_report.name, r);
    if (c->writer_report.news > META_WRITER_LEFT)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid report on a writer");
}

COMMAND_TYPE(writer_report, .validate = writer_report_validate);

static const struct meta_arg image_admit_fields[] = {
    ARG(image_admit, image),         ARG(image_admit, attachment), ARG(image_admit, host_node),
    ARG_BYTES(image_admit, host_ip), ARG(image_admit, is_for_all),
};

static void image_admit_validate(const struct meta_command *c, struct meta_result *r)
{
    writer_validate(c->image_admit.image, "", r);
}

COMMAND_TYPE(image_admit, .validate = image_admit_validate);

static const struct meta_arg image_lock_fields[] = {
    ARG(image_lock, image),
    ARG(image_lock, client),
    ARG(image_lock, claim, .key = "life"),
    ARG_TEXT(image_lock, holder, META_NAME_MAX, .key = "value"),
};
COMMAND_TYPE(image_lock);

static const struct meta_arg image_unlock_fields[] = {
    ARG(image_unlock, image),
    ARG(image_unlock, client),
    ARG(image_unlock, claim, .key = "life"),
};
COMMAND_TYPE(image_unlock);
