/* `skerry pg list`: fetches the placement groups page by page, and prints them with their OSDs. */

#include <stdio.h>

#include "admin/query.h"
#include "base/check.h"
#include "cli/cli.h"
#include "cli/request.h"

static int fetch_pgs(struct cli *c, json_t *pgs, struct problem *p)
{
    for (size_t count = QUERY_LIMIT_MAX; count == QUERY_LIMIT_MAX;) {
        const size_t known = json_array_size(pgs);
        char path[CLI_PATH_MAX];
        json_t *page;

        cli_route_path(c, "GET pgs", NULL, path);
        if (known > 0)
            cli_add_parameter(path, "after", cli_text_of(json_array_get(pgs, known - 1), "id"));
        if (cli_api(c, "GET", path, NULL, &page, p) < 0)
            return -1;
        count = json_array_size(page);
        json_array_extend(pgs, page);
        json_decref(page);
    }
    return 0;
}

/* Replaces a list of OSD numbers by text such as "3,-,5", and an empty list by null. */
static void join_osds(json_t *pg, const char *key)
{
    const json_t *osds = json_object_get(pg, key);
    char text[sizeof(",4294967295") * 2 * META_MEMBERS_MAX];
    size_t len = 0;

    for (size_t i = 0; i < json_array_size(osds) && i < (size_t)2 * META_MEMBERS_MAX; i++) {
        const json_t *osd = json_array_get(osds, i);
        if (json_is_integer(osd))
            len += (size_t)snprintf(text + len, sizeof(text) - len, ",%u",
                                    (uint32_t)json_integer_value(osd));
        else
            len += (size_t)snprintf(text + len, sizeof(text) - len, ",-");
    }
    json_object_set_new(pg, key, len > 0 ? json_string(text + 1) : json_null());
}

static void print_pgs(const json_t *pgs)
{
    static const struct cli_column columns[] = {
        {"PG", "id", CLI_TEXT},           {"POOL", "pool", CLI_TEXT},
        {"STATE", "state", CLI_TEXT},     {"PRIMARY", "primary", CLI_NUMBER},
        {"IN SYNC", "in_sync", CLI_TEXT}, {"TARGET", "target", CLI_TEXT},
        {"DOWN", "down", CLI_TEXT},
    };

    for (size_t i = 0; i < json_array_size(pgs); i++) {
        json_t *pg = json_array_get(pgs, i);
        if (json_is_true(json_object_get(pg, "on_target")))
            json_object_del(pg, "target");
        join_osds(pg, "in_sync");
        join_osds(pg, "target");
        join_osds(pg, "down");
    }
    cli_print_table(pgs, columns, COUNT_OF(columns));
}

int cli_pg_list(struct cli *c, struct problem *p)
{
    json_t *pgs = json_array();
    const int result = fetch_pgs(c, pgs, p);

    if (result == 0 && !cli_print_json(c, pgs))
        print_pgs(pgs);
    json_decref(pgs);
    return result;
}
