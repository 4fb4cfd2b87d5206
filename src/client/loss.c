/* Cached writes that were lost: the cluster is told, so that `skerry status` shows it on every node. */

#include "client/internal.h"

#include <stdio.h>
#include <stdlib.h>

#include "meta/level.h"

enum { LOSS_SHOWN_S = 86400 };

/* A report on its way. It may outlive the cache and every handle. */
struct loss {
    struct list link; /* in client.losses */
    uint64_t image;
    struct meta_call call;
    char name[META_NAME_MAX], where[META_NAME_MAX];
};

static void loss_on_reported(struct meta_call *call)
{
    struct loss *l = container_of(call, struct loss, call);

    list_remove(&l->link);
    free(l);
}

static bool loss_is_on_its_way(const struct client *c, uint64_t image)
{
    list_for_each (pos, &c->losses) {
        if (container_of(pos, struct loss, link)->image == image)
            return true;
    }
    return false;
}

bool client_loss_is_shown(const struct client *c, uint64_t image)
{
    char name[META_NAME_MAX];

    snprintf(name, sizeof(name), META_LOSS_SETTING "%llu", (unsigned long long)image);
    const struct map_setting *shown = map_setting(c->map, name);
    return shown != NULL && shown->until_ms > loop_wall_ms(c->loop);
}

/* It has no deadline: a host that loses writes has often been cut off, and may still be. */
void client_loss_report(struct client *c, uint64_t image)
{
    if (c->map->level < META_LEVEL_SETTINGS || loss_is_on_its_way(c, image))
        return;

    const struct map_node *node = map_node(c->map, c->config.node);
    struct loss *l = mem_zalloc(sizeof(*l));
    l->image = image;
    snprintf(l->name, sizeof(l->name), META_LOSS_SETTING "%llu", (unsigned long long)image);
    snprintf(l->where, sizeof(l->where), "%s%.100s", node != NULL ? "on " : "in a client",
             node != NULL ? node->name : "");
    l->call = (struct meta_call){
        .loop = c->loop,
        .command = {.kind = META_SETTING_SET,
                    .name = l->name,
                    .value = l->where,
                    .until = loop_wall_ms(c->loop) + LOSS_SHOWN_S * 1000ull},
        .done = loss_on_reported,
    };
    list_init(&l->link);
    list_push(&c->losses, &l->link);
    c->config.meta->submit(c->config.meta, &l->call);
}

void client_losses_free(struct client *c)
{
    struct list *link;

    while ((link = list_pop(&c->losses)) != NULL)
        free(container_of(link, struct loss, link));
}
