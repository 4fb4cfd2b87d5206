#include "meta/args/loss.h"

#include <errno.h>

#include "meta/args/table.h"
#include "meta/map/map_loss.h"

static void loss_record_validate(uint64_t pg, uint32_t osd, struct meta_result *r)
{
    if (!missed_id_fits(pg, osd))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid placement group or OSD");
}

static const struct meta_arg doubt_set_fields[] = {
    ARG(doubt_set, pg),
    ARG(doubt_set, epoch),
    ARG(doubt_set, awaited),
};

static void doubt_set_validate(const struct meta_command *c, struct meta_result *r)
{
    loss_record_validate(c->doubt_set.pg, 0, r);
}

COMMAND_TYPE(doubt_set, .validate = doubt_set_validate);

static const struct meta_arg index_loss_set_fields[] = {
    ARG(index_loss_set, pg),
    ARG(index_loss_set, primary),
    ARG(index_loss_set, serial),
    ARG(index_loss_set, acceptance),
};

static void index_loss_set_validate(const struct meta_command *c, struct meta_result *r)
{
    loss_record_validate(c->index_loss_set.pg, c->index_loss_set.primary, r);
}

COMMAND_TYPE(index_loss_set, .validate = index_loss_set_validate);

static const struct meta_arg missed_image_fields[] = {
    ARG(missed_image, image),
};

static const struct meta_arg missed_set_fields[] = {
    ARG(missed_set, pg),
    ARG(missed_set, osd),
    ARG(missed_set, was),
    ARG(missed_set, removes),
    ARG(missed_set, epoch),
    ARG(missed_set, objects),
    ARG(missed_set, above),
    ARG(missed_set, acceptance),
    ARG(missed_set, hold_above),
    ARG(missed_set, hold_epoch),
    ARG(missed_set, hold_witnesses),
    ARG_LIST(missed_set, images, missed_image_fields, MISSED_IMAGES_MAX),
    ARG(missed_set, has_more_images),
};

static void missed_set_validate(const struct meta_command *c, struct meta_result *r)
{
    loss_record_validate(c->missed_set.pg, c->missed_set.osd, r);
}

COMMAND_TYPE(missed_set, .validate = missed_set_validate);

static const struct meta_arg loss_accept_fields[] = {
    ARG(loss_accept, pool),
    ARG(loss_accept, kind),
    ARG(loss_accept, stamp),
};

static void loss_accept_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->loss_accept.kind > LOSS_KIND_LAST)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid kind of loss");
}

COMMAND_TYPE(loss_accept, .validate = loss_accept_validate);
