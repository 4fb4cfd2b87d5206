#include "meta/doubt.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "meta/level.h"
#include "meta/record_kind.h"

static const char doubt_prefix[] = DOUBT_SETTING_PREFIX;

struct doubt_report doubt_report_make(const struct map_pg *pg, uint32_t awaited)
{
    struct doubt_report report;

    snprintf(report.name, sizeof(report.name), "%s%u.%x", doubt_prefix, (uint32_t)(pg->id >> 32),
             (uint32_t)pg->id);
    snprintf(report.value, sizeof(report.value), "%u %x", pg->epoch, awaited);
    return report;
}

uint64_t doubt_report_pg(const struct map_setting *setting)
{
    return doubt_setting_pg(setting, doubt_prefix);
}

uint64_t doubt_setting_pg(const struct map_setting *setting, const char *prefix)
{
    char *end;

    if (strncmp(setting->name, prefix, strlen(prefix)) != 0)
        return 0;
    const uint64_t pool = strtoull(setting->name + strlen(prefix), &end, 10);
    return *end == '.' ? pool << 32 | (uint32_t)strtoull(end + 1, NULL, 16) : 0;
}

uint32_t doubt_members_down(const struct map *m, const struct map_pg *pg)
{
    uint32_t down = 0;

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *osd = map_osd(m, pg->set[i]);
        down |= (uint32_t)(osd == NULL || !osd->up) << i;
    }
    return down;
}

/* Level 1 has no settings. The map still shows the common case: a lone member that dropped a write. */
static const struct map_pg *next_without_reports(const struct map *m, uint32_t *cursor)
{
    while (*cursor < m->pgs_count) {
        const struct map_pg *pg = &m->pgs[(*cursor)++];
        if (!pg->active && pg->set_count > 1 && map_pg_stale(pg, pg->primary) != NULL &&
            __builtin_popcount(doubt_members_down(m, pg)) == pg->set_count - 1)
            return pg;
    }
    return NULL;
}

const struct map_pg *doubt_next(const struct map *m, uint32_t *cursor)
{
    if (m->level < META_LEVEL_SETTINGS)
        return next_without_reports(m, cursor);
    while (*cursor < m->settings_count) {
        const struct map_setting *setting = &m->settings[(*cursor)++];
        const uint64_t id = doubt_report_pg(setting);
        const struct map_pg *pg = id != 0 ? map_pg(m, id) : NULL;
        if (pg == NULL || pg->active || pg->primary == 0)
            continue;
        const struct doubt_report current = doubt_report_make(pg, doubt_members_down(m, pg));
        if (strcmp(setting->value, current.value) == 0)
            return pg;
    }
    return NULL;
}

uint32_t doubt_accept_loss(const struct map *m, const struct map_pg *pg,
                           struct meta_pg_change changes[META_MEMBERS_MAX])
{
    uint32_t count = 0;

    for (uint32_t down = doubt_members_down(m, pg); down != 0; down &= down - 1, count++) {
        changes[count] = (struct meta_pg_change){
            .kind = META_PG_EXPEL,
            .pg = pg->id,
            .epoch = pg->epoch + count, /* each one starts a new epoch */
            .primary = pg->primary,
            .primary_incarnation = map_osd(m, pg->primary)->incarnation,
            .set_count = 1,
            .set = {pg->set[__builtin_ctz(down)]},
        };
    }
    return count;
}
