#include "volume/damage.h"

#include <errno.h>
#include <stdio.h>

#include "base/check.h"
#include "meta/record_kind.h"

enum { SHOWN_DAYS = 30, TELL_MS = 10000 };

void damage_mark_name(enum damage_mark mark, uint32_t volume, char name[META_NAME_MAX])
{
    snprintf(name, META_NAME_MAX, "%s%u",
             mark == DAMAGE_FOUND ? VOLUME_DAMAGED_SETTING_PREFIX : VOLUME_SALVAGE_SETTING_PREFIX,
             volume);
}

bool damage_is_marked(const struct map *m, enum damage_mark mark, uint32_t volume, uint64_t now_ms)
{
    char name[META_NAME_MAX];

    damage_mark_name(mark, volume, name);
    const struct map_setting *setting = map_setting(m, name);
    return setting != NULL && setting->until_ms > now_ms;
}

bool damage_explains(int error)
{
    return error == -ENODATA || error == -EBADMSG || error == -EIO || error == -EUCLEAN;
}

static void teller_on_answer(struct meta_call *call)
{
    container_of(call, struct damage_teller, call)->is_busy = false;
}

bool damage_tell(struct damage_teller *t, struct loop *loop, struct meta_access *meta,
                 const struct map *m, uint32_t volume, bool is_damaged)
{
    const uint64_t now_ms = loop_wall_ms(loop);

    if (t->is_busy)
        return false;
    if (damage_is_marked(m, DAMAGE_FOUND, volume, now_ms) == is_damaged)
        return true;
    damage_mark_name(DAMAGE_FOUND, volume, t->name);
    t->call = (struct meta_call){
        .loop = loop,
        .command = {.kind = META_SETTING_SET,
                    .setting_set = {.name = t->name,
                                    .value = is_damaged ? "yes" : "",
                                    .until_ms = now_ms + SHOWN_DAYS * UINT64_C(86400000)}},
        .deadline_ns = loop_now(loop) + TELL_MS * NS_PER_MS,
        .done = teller_on_answer,
    };
    t->is_busy = true;
    meta->submit(meta, &t->call);
    return true;
}
