#include "cli/nodes.h"

json_t *cli_nodes_where(const struct cli *c, const char *key, bool value)
{
    json_t *nodes, *names = json_object();
    struct problem ignored;

    if (cli_api(c, "GET", "nodes", NULL, &nodes, &ignored) < 0)
        return names;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        if (json_is_true(json_object_get(node, key)) == value)
            json_object_set_new(names, cli_text_of(node, "name"), json_true());
    }
    json_decref(nodes);
    return names;
}

bool cli_node_is(const struct cli *c, const char *name, const char *key, bool value)
{
    json_t *names = cli_nodes_where(c, key, value);
    const bool matches = json_object_get(names, name) != NULL;

    json_decref(names);
    return matches;
}
