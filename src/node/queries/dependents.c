#include "node/queries/dependents.h"

#include "attach/mapping.h"
#include "gw/nfs/clients.h"
#include "gw/s3/server/clients.h"
#include "node/internal.h"

/* Collects distinct rows: one client may have hundreds of connections. */
struct row_set {
    json_t *rows, *seen;
};

static struct row_set row_set_make(void)
{
    return (struct row_set){json_array(), json_object()};
}

/* Takes the reference of `row`, which may be NULL. */
static void row_set_add(struct row_set *set, json_t *row)
{
    char key[2 * MAPPING_NAME_MAX + 256];
    const size_t len = json_dumpb(row, key, sizeof(key) - 1, JSON_COMPACT);

    if (len > 0 && len < sizeof(key) && json_array_size(set->rows) < ADMIN_SAY_LIST_MAX) {
        key[len] = '\0';
        if (json_object_get(set->seen, key) == NULL)
            json_array_append(set->rows, row);
        json_object_set_new(set->seen, key, json_true());
    }
    json_decref(row);
}

static json_t *row_set_finish(struct row_set *set)
{
    json_decref(set->seen);
    return set->rows;
}

static void add_mapping(void *set, const struct mapping_record *r)
{
    if (r->is_running)
        row_set_add(set, json_pack("{s:s}", "image", r->name[0] != '\0' ? r->name : r->image));
}

static void add_mount(void *set, const struct loop_addr *client, uint64_t volume)
{
    char ip[MAP_NETWORK_STR];

    map_ip_format(client->ip, ip);
    row_set_add(set, json_pack("{s:s, s:I}", "client", ip, "volume", (json_int_t)volume));
}

static void add_s3_client(void *set, const struct s3_client *c)
{
    char ip[MAP_NETWORK_STR];

    map_ip_format(c->ip, ip);
    row_set_add(set, json_pack("{s:s, s:s, s:o}", "client", ip, "key", c->key, "bucket",
                               problem_text(c->bucket)));
}

json_t *node_say_gateway_dependents(void *gateway)
{
    const struct gateway *g = gateway;
    struct row_set mappings = row_set_make(), mounts = row_set_make(), s3 = row_set_make();
    char folder[NODEDIR_PATH_MAX];

    if (g == &g->node->gateways[0] && mapping_folder_of(g->node->conf.dir, folder))
        mapping_records_each(folder, add_mapping, &mappings);
    if (g->nfs != NULL)
        nfs_server_each_mount(g->nfs, add_mount, &mounts);
    if (g->s3 != NULL)
        s3_server_each_client(g->s3, add_s3_client, &s3);
    return json_pack("{s:o, s:o, s:o}", "mappings", row_set_finish(&mappings), "mounts",
                     row_set_finish(&mounts), "s3", row_set_finish(&s3));
}

json_t *node_say_api_dependents(void *node)
{
    const struct node *n = node;

    return json_pack("{s:o, s:b}", "callers",
                     n->admin != NULL ? admin_api_callers(n->admin) : json_array(), "has_other_api",
                     node_has_other_api(n));
}
