/*
 * The command by which a client host reports on an image, for example that writes were lost or wait
 * for space. A client host may not write settings or events itself, so their text is composed here.
 */

#include <errno.h>
#include <stdio.h>

#include "meta/state/state_internal.h"

static const struct {
    const char *setting; /* followed by the image's number */
    uint32_t shown_s;    /* 0: the setting is removed */
} notices[META_NOTICE_LAST + 1] = {
    [META_NOTICE_LOSS] = {.setting = META_LOSS_SETTING, .shown_s = META_LOSS_SHOWN_S},
    [META_NOTICE_WAITING] = {.setting = META_SPACE_SETTING, .shown_s = META_SPACE_SHOWN_S},
    [META_NOTICE_RESUMED] = {.setting = META_SPACE_SETTING},
};

void apply_image_notice(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const uint32_t kind = c->image_notice.notice;
    char name[META_NAME_MAX] = META_EVENT_EVERYDAY, text[META_NAME_MAX] = "";
    struct meta_command made = {.time_ms = c->time_ms};
    struct map_host_key host;
    struct map_image i;

    if (!state_host_get(s, c->origin.host, &host) ||
        !state_image_get(s, c->image_notice.image, &i)) {
        meta_refuse(r, -ENOENT, REASON_IMAGE_MISSING, "a notice needs a host and an image");
    } else if (meta_notice_verb(kind) != NULL) {
        snprintf(text, sizeof(text), "%s image %.80s", meta_notice_verb(kind), i.name);
        made.event_add = (struct meta_event_add){.name = name, .text = text, .by = host.name};
        apply_event_add(s, &made, r);
    } else {
        snprintf(name, sizeof(name), "%s%llu", notices[kind].setting, (unsigned long long)i.id);
        if (notices[kind].shown_s != 0)
            snprintf(text, sizeof(text), "on %.100s", host.name);
        made.setting_set = (struct meta_setting_set){
            .name = name,
            .value = text,
            .was = "",
            .until_ms = c->time_ms + notices[kind].shown_s * UINT64_C(1000)};
        apply_setting_set(s, &made, r);
    }
}
