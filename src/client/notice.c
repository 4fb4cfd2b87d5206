/*
 * Publishes *notices*: that an image has lost cached writes, or that its writes wait for space. A
 * notice is a setting in the cluster state that expires. So `skerry status` shows it on every node,
 * even if this host's own node is down, and it disappears if this process dies.
 */

#include "client/internal.h"

#include <stdio.h>
#include <stdlib.h>

static const struct {
    const char *prefix;
    uint32_t shown_s;
} kinds[] = {
    [CLIENT_NOTICE_LOSS] = {META_LOSS_SETTING, META_LOSS_SHOWN_S},
    [CLIENT_NOTICE_SPACE] = {META_SPACE_SETTING, META_SPACE_SHOWN_S},
};

/* One that is on its way. It may outlive every handle. */
struct notice {
    struct list link; /* in client.notices */
    uint64_t image;
    enum client_notice kind;
    struct meta_call call;
    char name[META_NAME_MAX], where[META_NAME_MAX];
};

static void notice_name(enum client_notice kind, uint64_t image, char name[META_NAME_MAX])
{
    snprintf(name, META_NAME_MAX, "%s%llu", kinds[kind].prefix, (unsigned long long)image);
}

static void notice_on_answer(struct meta_call *call)
{
    struct notice *n = container_of(call, struct notice, call);

    list_remove(&n->link);
    free(n);
}

bool client_notice_is_pending(const struct client *c, enum client_notice kind, uint64_t image)
{
    list_for_each (pos, &c->notices) {
        const struct notice *n = container_of(pos, struct notice, link);
        if (n->kind == kind && n->image == image)
            return true;
    }
    return false;
}

bool client_notice_is_shown(const struct client *c, enum client_notice kind, uint64_t image)
{
    char name[META_NAME_MAX];

    notice_name(kind, image, name);
    const struct map_setting *shown = map_setting(c->map, name);
    return shown != NULL && shown->until_ms > loop_wall_ms(c->loop);
}

static struct meta_command command_of_client_host(enum client_notice kind, uint64_t image,
                                                  bool is_shown)
{
    const enum meta_notice space = is_shown ? META_NOTICE_WAITING : META_NOTICE_RESUMED;

    return (struct meta_command){
        .kind = META_IMAGE_NOTICE,
        .image_notice = {image, kind == CLIENT_NOTICE_LOSS ? META_NOTICE_LOSS : space}};
}

/* It has no deadline: a host in trouble has often been cut off, and may still be. */
bool client_notice_set(struct client *c, enum client_notice kind, uint64_t image, bool is_shown)
{
    if (client_notice_is_pending(c, kind, image))
        return false;

    const struct map_node *node =
        map_node(c->map, kind == CLIENT_NOTICE_LOSS ? c->config.node : c->config.home);
    struct notice *n = mem_zalloc(sizeof(*n));
    n->image = image;
    n->kind = kind;
    notice_name(kind, image, n->name);
    snprintf(n->where, sizeof(n->where), "%s%.100s", node != NULL ? "on " : "in a client",
             node != NULL ? node->name : "");
    n->call = (struct meta_call){
        .loop = c->loop,
        .command = {.kind = META_SETTING_SET,
                    .setting_set = {.name = n->name,
                                    .value = is_shown ? n->where : "",
                                    .until_ms =
                                        loop_wall_ms(c->loop) + kinds[kind].shown_s * 1000ull}},
        .done = notice_on_answer,
    };
    if (host_is_client(c->config.home))
        n->call.command = command_of_client_host(kind, image, is_shown);
    list_init(&n->link);
    list_push(&c->notices, &n->link);
    c->config.meta->submit(c->config.meta, &n->call);
    return true;
}

void client_notices_free(struct client *c)
{
    struct list *link;

    while ((link = list_pop(&c->notices)) != NULL)
        free(container_of(link, struct notice, link));
}
