/*
 * Applies the cluster's settings to an OSD and its store. The OSD caches them as numbers, so that
 * no request has to look them up.
 */

#include "osd/settings.h"

#include <string.h>

#include "osd/internal.h"
#include "osd/osd.h"

static void take_recovery(struct osd *o)
{
    o->sessions_max = (uint32_t)map_config(o->map, SETTING_RECOVERY_GROUPS_MAX);
    o->moves_max = (uint32_t)map_config(o->map, SETTING_REBALANCE_GROUPS_MAX);
    o->recovery_rate = map_config(o->map, SETTING_RECOVERY_RATE_MAX);
    o->recovery_is_paused = map_config(o->map, SETTING_PAUSE_RECOVERY) != 0;
    o->flatten_is_paused = map_config(o->map, SETTING_PAUSE_FLATTEN) != 0;
    o->pace.window_max = (uint32_t)map_config(o->map, SETTING_RECOVERY_COPIES_MAX);
    o->pace.slowdown_percent = (uint32_t)map_config(o->map, SETTING_RECOVERY_SLOWDOWN);
}

/* What the configuration of this OSD says goes first. */
static void take_scrub(struct osd *o)
{
    const struct osd_config *c = &o->config;
    uint64_t rate = c->scrub_rate;

    o->scrub_period_s = c->scrub_period_s;
    if (c->scrub_by_cluster)
        o->scrub_period_s = map_config(o->map, SETTING_SCRUB_PERIOD) / NS_PER_S;
    if (map_config(o->map, SETTING_PAUSE_SCRUB) != 0)
        o->scrub_period_s = 0;
    if (rate == 0)
        rate = map_config(o->map, SETTING_SCRUB_RATE_MAX);
    if (o->store != NULL)
        store_scrub_set(o->store, o->scrub_period_s, rate);
}

static bool class_is_of_device(const char *class)
{
    return class != NULL &&
           (strcmp(class, "hdd") == 0 || strcmp(class, "ssd") == 0 || strcmp(class, "nvme") == 0);
}

/* What the operator says of the device goes before what the kernel does. */
static void take_class(struct osd *o)
{
    const struct map_osd *self = o->map != NULL ? map_osd(o->map, o->config.id) : NULL;
    const char *class =
        self != NULL && class_is_of_device(self->class) ? self->class : o->config.class;

    if (o->opened && class_is_of_device(class))
        store_set_rotating(o->store, strcmp(class, "hdd") == 0);
}

static void take_defrag(struct osd *o)
{
    if (!o->opened || o->map == NULL)
        return;
    store_defrag_set_wear(o->store, (uint32_t)map_config(o->map, SETTING_DISK_DEFRAG_WEAR));
    store_defrag_set(o->store, (uint32_t)map_config(o->map, SETTING_DISK_DEFRAG));
}

void osd_take_settings(struct osd *o)
{
    o->slow_op_ns = map_config(o->map, SETTING_OPS_SLOW);
    o->reserve_percent = (uint32_t)map_config(o->map, SETTING_DISK_RESERVE);
    o->slow_out_ns = o->config.slow_out_ms != 0 ? o->config.slow_out_ms * NS_PER_MS
                                                : map_config(o->map, SETTING_DISK_SLOW_OUT);
    take_recovery(o);
    take_scrub(o);
    take_class(o);
    take_defrag(o);
}
