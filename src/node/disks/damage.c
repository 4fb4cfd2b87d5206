/*
 * Reports damaged data to the cluster, so that `skerry status` shows it on every node: data that no
 * disk can read, or on which disks disagree. Each OSD has at most one report in flight, and further
 * ones are refused meanwhile.
 */

#include "node/internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/layer.h"

enum { DAY_MS = 24 * 3600 * 1000, RENEWED_MS = 3600 * 1000 };
enum { DIFFERS_DAYS = 15 }; /* only scrub finds it again, usually within 14 */

static void on_told(struct meta_call *call)
{
    atomic_store(&container_of(call, struct node_damage, call)->is_busy, false);
}

static bool is_news(const struct map *m, const char *name, uint64_t until_ms)
{
    if (m == NULL)
        return false;
    const struct map_setting *shown = map_setting(m, name);
    return shown == NULL || shown->until_ms + RENEWED_MS < until_ms;
}

static void tell_on_control(struct loop_msg *msg)
{
    struct node_osd *o = container_of(msg, struct node_osd, damage.msg);
    struct node_damage *d = &o->damage;
    struct meta_access *access = meta_access(o->node->meta);
    const uint64_t until_ms = loop_wall_ms(o->node->control.loop) + d->shown_days * DAY_MS;

    snprintf(d->name, sizeof(d->name), "%s%" PRIu64, d->prefix, d->root);
    snprintf(d->where, sizeof(d->where), "osd.%u", o->id);
    d->call = (struct meta_call){
        .loop = o->node->control.loop,
        .command = {.kind = META_SETTING_SET,
                    .setting_set = {.name = d->name, .value = d->where, .until_ms = until_ms}},
        .done = on_told,
    };
    if (is_news(meta_map(o->node->meta), d->name, until_ms))
        access->submit(access, &d->call);
    else
        on_told(&d->call);
}

static bool damage_tell(struct node_osd *o, const char *prefix, uint64_t shown_days, uint64_t layer)
{
    struct node_damage *d = &o->damage;

    if (atomic_exchange(&d->is_busy, true))
        return false;
    d->prefix = prefix;
    d->shown_days = shown_days;
    d->root = store_layer_root(layer);
    d->msg.run = tell_on_control;
    loop_post(o->node->control.loop, &d->msg);
    return true;
}

bool node_osd_on_unreadable(void *osd, uint64_t layer)
{
    return damage_tell(osd, META_UNREADABLE_SETTING, 1, layer);
}

bool node_osd_on_differs(void *osd, uint64_t layer)
{
    return damage_tell(osd, META_DIFFERS_SETTING, DIFFERS_DAYS, layer);
}
