/*
 * `skerry backup browse` and `backup find`, and the internal `backup read`, which a node runs to
 * answer them. The names that they print are escaped (backup/browse/escape.h), and never cut.
 */

#include "cli/backup/browse.h"

#include <stdio.h>

#include "admin/body.h"
#include "backup/browse/query.h"
#include "base/text.h"
#include "cli/request.h"

#define ENTRY_FORMAT "%-9s  %4s  %-11s  %10s  %-20s  "
#define POINT_FORMAT "%5s  %-20s  "

/* ---- Printing ---- */

static const char *text_or_dash(const json_t *object, const char *key)
{
    return body_text(object, key) != NULL ? body_text(object, key) : "-";
}

static void print_titles(void)
{
    printf(ENTRY_FORMAT "NAME\n", "KIND", "MODE", "OWNER", "SIZE", "MODIFIED");
}

static void print_entry(const json_t *entry)
{
    const char *target = body_text(entry, "target");
    char size[32] = "-", owner[48] = "-";

    if (json_is_integer(json_object_get(entry, "size_bytes")))
        size_to_str(body_number(entry, "size_bytes", 0), size, sizeof(size));
    if (json_is_integer(json_object_get(entry, "uid")))
        snprintf(owner, sizeof(owner), "%ld:%ld", cli_number_of(entry, NULL, "uid"),
                 cli_number_of(entry, NULL, "gid"));
    printf(ENTRY_FORMAT "%s%s%s\n", cli_text_of(entry, "kind"), text_or_dash(entry, "mode"), owner,
           size, text_or_dash(entry, "modified"), cli_text_of(entry, "name"),
           target != NULL ? " -> " : "", target != NULL ? target : "");
}

/* A row with an error stands for something that could not be read, so the result is partial. */
static void warn_of_error(struct cli *c, const json_t *row, const char *subject)
{
    if (body_text(row, "error") == NULL)
        return;
    fprintf(stderr, "warning: %s cannot be read: %s\n", subject, body_text(row, "error"));
    c->exit_code = problem_exit_code(PROBLEM_PARTIAL);
}

int cli_print_listing(struct cli *c, cli_listing_source *source, void *arg, struct problem *p)
{
    json_t *all = json_array(), *page = NULL, *next;
    int result;

    while ((result = source(arg, page, &next, p)) == 0) {
        json_t *entries = json_object_get(next, "entries");
        if (page == NULL && !c->json) {
            printf("Point %ld, of %s\n", cli_number_of(next, NULL, "point"),
                   cli_text_of(next, "time"));
            print_titles();
        }
        json_decref(page);
        page = next;
        for (size_t i = 0; i < json_array_size(entries); i++) {
            json_t *entry = json_array_get(entries, i);
            warn_of_error(c, entry, cli_text_of(entry, "name"));
            if (c->json)
                json_array_append(all, entry);
            else
                print_entry(entry);
        }
        if (body_text(page, "next") == NULL)
            break;
    }
    if (result == 0) {
        json_object_set(page, "entries", all);
        cli_print_json(c, page);
    }
    json_decref(page);
    json_decref(all);
    return result;
}

/* ---- Commands ---- */

/* Sends a GET for the place that the arguments name. `more` has pairs of a key and a value. */
static int query(const struct cli *c, const char *route, const char *const more[4], json_t **out,
                 struct problem *p)
{
    char path[CLI_PATH_MAX];

    cli_route_path(c, route, c->args[0], path);
    for (int i = 1; i < c->args_count; i++)
        cli_add_parameter(path, i == 1 ? "object" : "path", c->args[i]);
    for (int i = 0; i < 4; i += 2) {
        if (more[i] != NULL && more[i + 1] != NULL)
            cli_add_parameter(path, more[i], more[i + 1]);
    }
    if (strlen(path) + 4 < sizeof(path))
        return cli_api(c, "GET", path, NULL, out, p);
    problem_set(p, PROBLEM_USAGE, "invalid_value", "the path is too long for a request");
    problem_action(p, "use skerry backup extract --list");
    return -1;
}

/* Later pages name the first page's point, since a newer one may appear meanwhile. */
static int fetch_page(void *arg, const json_t *previous, json_t **page, struct problem *p)
{
    const struct cli *c = arg;
    char point[24];

    snprintf(point, sizeof(point), "%ld", cli_number_of(previous, NULL, "point"));
    const char *const more[] = {"point", previous != NULL ? point : cli_value(c, "--point"),
                                "after", body_text(previous, "next")};
    return query(c, "GET backup-targets/{name}/contents", more, page, p);
}

int cli_backup_browse(struct cli *c, struct problem *p)
{
    uint64_t point;

    if (cli_value(c, "--point") != NULL &&
        cli_parse_count(cli_value(c, "--point"), "--point", 1, UINT32_MAX, &point, p) < 0)
        return -1;
    return cli_print_listing(c, fetch_page, c, p);
}

static void print_matches(struct cli *c, const json_t *rows)
{
    char point[24], subject[40];

    if (!cli_print_json(c, rows)) {
        printf(POINT_FORMAT, "POINT", "TIME");
        print_titles();
    }
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i), *entry = json_object_get(row, "entry");
        snprintf(point, sizeof(point), "%ld", cli_number_of(row, NULL, "point"));
        snprintf(subject, sizeof(subject), "point %s", point);
        warn_of_error(c, row, subject);
        if (entry != NULL && !c->json) {
            printf(POINT_FORMAT, point, cli_text_of(row, "time"));
            print_entry(entry);
        }
    }
}

int cli_backup_find(struct cli *c, struct problem *p)
{
    json_t *rows = json_array(), *page;
    char before[24] = "";
    int result;

    do {
        const char *const more[4] = {"before", before[0] != '\0' ? before : NULL};
        if ((result = query(c, "GET backup-targets/{name}/matches", more, &page, p)) < 0)
            break;
        json_array_extend(rows, json_object_get(page, "points"));
        snprintf(before, sizeof(before), "%ld", cli_number_of(page, NULL, "next"));
        json_decref(page);
    } while (strcmp(before, "0") != 0);
    if (result == 0 && json_array_size(rows) == 0) {
        result = problem_set(p, PROBLEM_NOT_FOUND, "not_in_backup", "no restore point has it");
        problem_action(p, "give the exact name and path, as skerry backup browse shows them");
    }
    if (result == 0)
        print_matches(c, rows);
    json_decref(rows);
    return result;
}

int cli_backup_read(struct cli *c, struct problem *p)
{
    json_t *request = json_loads(c->args[1], 0, NULL), *reply = NULL;
    const int result = json_is_object(request)
                           ? backup_query(&c->target, c->args[0], request, &reply, p)
                           : problem_set(p, PROBLEM_USAGE, "usage", "QUERY is not a JSON object");

    if (result == 0)
        json_dumpf(reply, stdout, JSON_COMPACT);
    json_decref(reply);
    json_decref(request);
    return result;
}
