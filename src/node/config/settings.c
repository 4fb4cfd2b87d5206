/*
 * Applies the cluster's settings to this node's control loop and gateways whenever the map changes,
 * and reports the values in use. OSDs read the settings themselves (osd/settings.c). The node's own
 * file, options and environment take precedence over the cluster's settings.
 */

#include "base/log.h"
#include "node/internal.h"

/* ---- On the control loop ---- */

static void settings_on_control(struct map_feed *f, const struct map *map)
{
    struct node *n = container_of(f, struct node, control_settings);

    node_console_set_port(n, (uint16_t)map_config(map, SETTING_CONSOLE_PORT));
    node_listen_see_map(n);
    node_jobs_see_map(n, map);
    node_trials_see_map(n, map);
    cluster_stop_see_map(n, map);
    if (!n->conf.log_given)
        log_set_level((enum log_level)map_config(map, SETTING_LOG_LEVEL));
}

/* ---- On the gateway's ---- */

static uint32_t connections_max(const struct gateway *g, enum setting_id id)
{
    const uint32_t wanted = (uint32_t)map_config(g->map, id);
    uint32_t most = g->node->connections_most;

    /* At the start, the descriptors were shared among three protocols. */
    if (g->node->conf.nvme_off && map_config(g->map, SETTING_NVME_PORT) != 0)
        most -= most / 4;
    return wanted < most ? wanted : most;
}

static void settings_on_gateway(struct map_feed *f, const struct map *map)
{
    struct gateway *g = container_of(f, struct gateway, settings);

    /* Tables that have not changed are shared with the map before. */
    const bool is_new = g->map == NULL || g->map->settings != map->settings ||
                        g->map->trash != map->trash || g->map->rules != map->rules ||
                        g->map->nodes != map->nodes;
    const bool may_close =
        is_new || g->map->attachments != map->attachments || g->map->images != map->images;

    g->map = map;
    g->nbd_backend.rules = map;
    if (g->nbd != NULL && is_new)
        nbd_server_look_at_rights(g->nbd);
    else if (g->nbd != NULL && may_close)
        nbd_server_look_at_attachments(g->nbd, map, client_home(g->client.client));
    if (g->nbd != NULL)
        nbd_server_limit(g->nbd, connections_max(g, SETTING_NBD_CONNECTIONS_MAX));
    if (g->nvme != NULL)
        nvme_server_limit(g->nvme, connections_max(g, SETTING_NVME_CONNECTIONS_MAX));
    if (g->nfs != NULL)
        nfs_server_limit(g->nfs, connections_max(g, SETTING_NFS_CONNECTIONS_MAX),
                         map_config(map, SETTING_NFS_IDLE));
    if (g->s3 != NULL)
        s3_server_limit(g->s3, connections_max(g, SETTING_S3_CONNECTIONS_MAX));
}

/* False: the cluster's setting counts here. */
static bool is_own(const struct node *n, enum setting_id id, uint64_t *value)
{
    if (id == SETTING_LOG_LEVEL && n->conf.log_given)
        *value = n->conf.log_level;
    else if (id == SETTING_SCRUB_PERIOD && n->conf.scrub_period_given)
        *value = n->conf.scrub_period_s * NS_PER_S;
    else if (id == SETTING_SCRUB_RATE_MAX && n->conf.scrub_rate != 0)
        *value = n->conf.scrub_rate;
    else
        return false;
    return true;
}

json_t *node_say_settings(void *gateway)
{
    const struct gateway *g = gateway;
    const struct node *n = g->node;
    json_t *all = json_object();
    char text[SETTING_TEXT_MAX];

    for (uint32_t i = 0; i < SETTINGS; i++) {
        enum setting_id id = (enum setting_id)i;
        uint64_t value = map_config(g->map, id);
        bool own = is_own(n, id, &value);
        if (own)
            setting_format(&settings[i], value, text, sizeof(text));
        else
            setting_format_current(g->map, id, text);
        const enum listen_kind kind = listen_kind_of(&settings[i]);
        json_object_set_new(all, settings[i].name,
                            kind != LISTEN_KINDS
                                ? node_listen_say_setting(g, kind)
                                : json_pack("{s:s, s:b}", "value", text, "own", own));
    }
    return json_pack("{s:o}", "settings", all);
}

/* ---- Starting ---- */

static int follow(const struct node_thread *thread, const struct node *n, struct map_feed *f,
                  void (*on_map)(struct map_feed *f, const struct map *map))
{
    struct meta_access *access = meta_access(n->meta);

    f->loop = thread->loop;
    f->on_map = on_map;
    access->feed_add(access, f);
    return 0;
}

static int follow_on_control(void *arg)
{
    struct node *n = arg;
    return follow(&n->control, n, &n->control_settings, settings_on_control);
}

static int follow_on_gateway(void *arg)
{
    struct gateway *g = arg;
    return follow(&g->thread, g->node, &g->settings, settings_on_gateway);
}

void node_settings_start(struct node *n)
{
    node_thread_call(&n->control, follow_on_control, n);
    for (uint32_t i = 0; i < n->gateways_count; i++)
        node_thread_call(&n->gateways[i].thread, follow_on_gateway, &n->gateways[i]);
}
