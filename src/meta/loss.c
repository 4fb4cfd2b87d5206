#include "meta/loss.h"

#include <stdio.h>

#include "base/text.h"
#include "meta/record_kind.h"

void pool_loss_setting(uint32_t pool, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, POOL_LOSS_SETTING_PREFIX "%u", pool);
}

uint64_t pool_loss_count(const struct map *m, uint32_t pool)
{
    char name[META_NAME_MAX];
    uint64_t count;

    pool_loss_setting(pool, name);
    const struct map_setting *t = map_setting(m, name);
    return t != NULL && str_to_u64(t->value, &count) ? count : 0;
}
