#include "meta/args/image.h"

#include <errno.h>

#include "meta/args/table.h"
#include "meta/property.h"

static const struct meta_arg image_provision_fields[] = {
    ARG_TEXT(image_provision, name, META_NAME_MAX, .is_subject = true),
    ARG(image_provision, pool),
    ARG(image_provision, size),
    ARG(image_provision, source, .key = "image"),
    ARG(image_provision, attempt, .key = "life"),
    ARG(image_provision, volume_kind),
    ARG_TEXT(image_provision, rules, META_ARG_TEXT_MAX, .key = "access"),
    ARG_TEXT(image_provision, description, META_NAME_MAX, .key = "value"),
    ARG_TEXT(image_provision, labels, META_LABELS_MAX, .key = "tags"),
    ARG(image_provision, bytes_max, .key = "quota"),
    ARG(image_provision, flags, .key = "set"),
    ARG(image_provision, files_max, .key = "files"),
};
COMMAND_TYPE(image_provision);

static const struct meta_arg image_change_fields[] = {
    ARG_TEXT(image_change, new_name, META_NAME_MAX, .key = "name", .is_subject = true),
    ARG(image_change, size),
    ARG(image_change, image),
    ARG(image_change, may_shrink, .key = "lost"),
    ARG_TEXT(image_change, old_name, META_NAME_MAX, .key = "was", VERSION_2(2)),
};
COMMAND_TYPE(image_change);

static const struct meta_arg image_cut_fields[] = {
    ARG(image_cut, image),
    ARG(image_cut, epoch, .key = "image_epoch"),
};
COMMAND_TYPE(image_cut);

const struct meta_arg meta_property_fields[] = {
    ARG_TEXT(property, key, META_NAME_MAX),
    ARG(property, number),
    ARG_TEXT(property, text, META_LABELS_MAX),
};

static const struct meta_arg image_update_fields[] = {
    ARG_TEXT(image_update, name, MAP_SUBJECT_MAX),
    ARG(image_update, set),
    ARG(image_update, clear),
    ARG_LIST(image_update, properties, meta_property_fields, META_PROPERTIES_MAX),
};

static uint32_t image_update_level(const struct meta_command *c)
{
    return property_update_level(&c->image_update);
}

static void image_update_validate(const struct meta_command *c, struct meta_result *r)
{
    const uint32_t flags =
        META_IMAGE_MANY_WRITERS | META_IMAGE_ONE_HOST | META_IMAGE_READ_ONLY | META_IMAGE_PROTECTED;
    const struct meta_image_update *u = &c->image_update;

    if (((u->set | u->clear) & ~flags) != 0 || (u->set & u->clear) != 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "the image flags are unknown or contradictory");
    for (uint32_t i = 0; i < u->properties_count; i++) {
        if (!property_is_valid(&u->properties[i]))
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid value for %.64s",
                        u->properties[i].key);
    }
}

COMMAND_TYPE(image_update, .validate = image_update_validate, .level = image_update_level);

static const struct meta_arg image_delete_fields[] = {
    ARG_TEXT(image_delete, name, META_NAME_MAX, .is_subject = true),
    ARG(image_delete, image, VERSION_2(2)),
};
COMMAND_TYPE(image_delete);

static const struct meta_arg image_trash_fields[] = {
    ARG_TEXT(image_trash, name, META_NAME_MAX, .is_subject = true),
    ARG(image_trash, image),
};
COMMAND_TYPE(image_trash);

static const struct meta_arg image_restore_fields[] = {
    ARG_TEXT(image_restore, new_name, META_NAME_MAX, .key = "name", .is_subject = true),
    ARG(image_restore, image),
};
COMMAND_TYPE(image_restore);

static const struct meta_arg image_purge_fields[] = {
    ARG(image_purge, image),
};
COMMAND_TYPE(image_purge);

static const struct meta_arg image_retire_fields[] = {
    ARG_TEXT(image_retire, name, MAP_SUBJECT_MAX, .is_subject = true),
    ARG(image_retire, image),
    ARG(image_retire, unused_epoch, .key = "image_epoch"),
    ARG(image_retire, flags, .key = "set"),
};
COMMAND_TYPE(image_retire);

const char *meta_notice_verb(enum meta_notice notice)
{
    static const char *const verbs[META_NOTICE_LAST + 1] = {
        [META_NOTICE_ATTACHED] = "attached",
        [META_NOTICE_TOOK_OVER] = "exclusively attached",
        [META_NOTICE_DETACHED] = "detached",
    };

    return verbs[notice];
}

static const struct meta_arg image_notice_fields[] = {
    ARG(image_notice, image),
    ARG(image_notice, notice),
};

static void image_notice_validate(const struct meta_command *c, struct meta_result *r)
{
    if (c->image_notice.notice > META_NOTICE_LAST)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid notice");
}

COMMAND_TYPE(image_notice, .validate = image_notice_validate);
