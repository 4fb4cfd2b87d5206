/*
 * Data that no disk gives back: the cluster is told, so that `skerry status` shows it on every node.
 * While a report of an OSD is on its way, no other is taken from it.
 */

#include "node/internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/layer.h"
#include "meta/level.h"

enum { SHOWN_MS = 24 * 3600 * 1000, RENEWED_MS = 3600 * 1000 };

static void on_told(struct meta_call *call)
{
    atomic_store(&container_of(call, struct node_unreadable, call)->is_busy, false);
}

static bool is_news(const struct map *m, const char *name, uint64_t now_ms)
{
    if (m == NULL || m->level < META_LEVEL_SETTINGS)
        return false;
    const struct map_setting *shown = map_setting(m, name);
    return shown == NULL || shown->until_ms + RENEWED_MS < now_ms + SHOWN_MS;
}

static void tell_on_control(struct loop_msg *msg)
{
    struct node_osd *o = container_of(msg, struct node_osd, unreadable.msg);
    struct node_unreadable *u = &o->unreadable;
    struct meta_access *access = meta_access(o->node->meta);
    const uint64_t now_ms = loop_wall_ms(o->node->control.loop);

    snprintf(u->name, sizeof(u->name), META_UNREADABLE_SETTING "%" PRIu64, u->root);
    snprintf(u->where, sizeof(u->where), "osd.%u", o->id);
    u->call = (struct meta_call){
        .loop = o->node->control.loop,
        .command = {.kind = META_SETTING_SET,
                    .name = u->name,
                    .value = u->where,
                    .until = now_ms + SHOWN_MS},
        .done = on_told,
    };
    if (is_news(meta_map(o->node->meta), u->name, now_ms))
        access->submit(access, &u->call);
    else
        on_told(&u->call);
}

bool node_osd_on_unreadable(void *osd, uint64_t layer)
{
    struct node_osd *o = osd;
    struct node_unreadable *u = &o->unreadable;

    if (atomic_exchange(&u->is_busy, true))
        return false;
    u->root = store_layer_root(layer);
    u->msg.run = tell_on_control;
    loop_post(o->node->control.loop, &u->msg);
    return true;
}
