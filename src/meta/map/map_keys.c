#include "meta/map/map_keys.h"

#include "meta/args/host.h"

bool map_keys_are_enforced(const struct map *m)
{
    return m->hosts_count > 0 && map_setting(m, META_ENFORCED_SETTING) != NULL;
}

const struct map_host_key *map_host_key_by_name(const struct map *m, const char *name)
{
    for (uint32_t i = 0; i < m->hosts_count; i++) {
        if (strcmp(map_host_title(m, m->hosts[i].id), name) == 0)
            return &m->hosts[i];
    }
    return NULL;
}

static void add_keys(struct host_list *list, const struct map_host_key *h)
{
    host_list_add(list, h->id, h->key);
    host_list_add(list, h->id, h->next_key);
}

void map_node_keys(const struct map *m, struct host_list *out)
{
    *out = (struct host_list){.revision = m->revision, .is_enforced = map_keys_are_enforced(m)};
    for (uint32_t i = 0; i < m->hosts_count && m->hosts[i].id <= NET_NODES_MAX; i++)
        add_keys(out, &m->hosts[i]);
}

void map_add_client_keys(const struct map *m, struct host_list *list)
{
    list->client_last = HOST_CLIENT_BASE + m->image_last;
    for (uint32_t i = 0; i < m->hosts_count; i++) {
        if (host_is_client(m->hosts[i].id))
            add_keys(list, &m->hosts[i]);
    }
}
