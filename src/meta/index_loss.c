#include "meta/index_loss.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "meta/record_kind.h"

static const char report_prefix[] = INDEX_LOST_SETTING_PREFIX;
static const char acceptance_prefix[] = INDEX_ACCEPTED_SETTING_PREFIX;

struct doubt_report index_loss_acceptance(const struct map *m, uint32_t pool)
{
    struct doubt_report acceptance;

    snprintf(acceptance.name, sizeof(acceptance.name), "%s%u", acceptance_prefix, pool);
    snprintf(acceptance.value, sizeof(acceptance.value), "%" PRIx64, m->revision);
    return acceptance;
}

struct doubt_report index_loss_report(const struct map *m, const struct map_pg *pg, uint64_t serial)
{
    const uint32_t pool = (uint32_t)(pg->id >> 32);
    const struct doubt_report acceptance = index_loss_acceptance(m, pool);
    const struct map_setting *last = map_setting(m, acceptance.name);
    struct doubt_report report;

    snprintf(report.name, sizeof(report.name), "%s%u.%x", report_prefix, pool, (uint32_t)pg->id);
    snprintf(report.value, sizeof(report.value), "%u.%" PRIx64 " %.16s", pg->primary, serial,
             last != NULL ? last->value : "0");
    return report;
}

enum index_loss_state index_loss_state(const struct map *m, const struct map_pg *pg,
                                       uint64_t serial)
{
    const struct doubt_report current = index_loss_report(m, pg, serial);
    const struct map_setting *setting = map_setting(m, current.name);
    const size_t damage_len = strcspn(current.value, " ") + 1;

    if (setting == NULL || strncmp(setting->value, current.value, damage_len) != 0)
        return INDEX_LOSS_UNREPORTED;
    return strcmp(setting->value, current.value) == 0 ? INDEX_LOSS_REPORTED : INDEX_LOSS_ACCEPTED;
}

uint64_t index_loss_pg(const struct map_setting *setting)
{
    return doubt_setting_pg(setting, report_prefix);
}

const struct map_pg *index_loss_next(const struct map *m, uint32_t *cursor)
{
    while (*cursor < m->settings_count) {
        const uint64_t id = index_loss_pg(&m->settings[(*cursor)++]);
        const struct map_pg *pg = id != 0 ? map_pg(m, id) : NULL;
        if (pg != NULL)
            return pg;
    }
    return NULL;
}
