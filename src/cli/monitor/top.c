/*
 * `skerry top` prints the current I/O rates of the busiest clients, images and disks.
 * `skerry debug ops` prints running and recent slow operations, and what each waits for.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "cli/cli.h"
#include "io/wait.h"

enum { TOP_S = 2, TOP_ROWS = 10, OPS_SHOWN = 20 };

/* ---- Rates: the difference of two answers ---- */

static const json_t *find_named(const json_t *array, const char *key, const char *name)
{
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (strcmp(cli_text_of(json_array_get(array, i), key), name) == 0)
            return json_array_get(array, i);
    }
    return NULL;
}

static json_int_t integer_of(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

/* A second; 0: whoever counts has begun anew. */
static json_int_t rate_of(const json_t *now, const json_t *before, const char *key, double seconds)
{
    json_int_t more = integer_of(now, key) - integer_of(before, key);

    return more <= 0 || seconds <= 0 ? 0 : (json_int_t)((double)more / seconds + 0.5);
}

/* Of an operation, in microseconds. */
static json_t *mean_of(const json_t *now, const json_t *before, const char *ns, const char *count)
{
    json_int_t ops = integer_of(now, count) - integer_of(before, count);

    return ops <= 0 ? json_null()
                    : json_integer((integer_of(now, ns) - integer_of(before, ns)) / ops / 1000);
}

static json_t *make_row(const json_t *now, const json_t *before, const char *node, double seconds)
{
    json_int_t reads = rate_of(now, before, "reads", seconds),
               writes = rate_of(now, before, "writes", seconds),
               requests = rate_of(now, before, "requests", seconds);

    return json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o, s:o}", "name",
                     cli_text_of(now, "name"), "node", node, "connections",
                     integer_of(now, "connections"), "reads", reads, "writes", writes, "requests",
                     requests, "busy", reads + writes + requests, "read_bytes",
                     rate_of(now, before, "read_bytes", seconds), "written_bytes",
                     rate_of(now, before, "written_bytes", seconds), "read_us",
                     mean_of(now, before, "read_ns", "reads"), "write_us",
                     mean_of(now, before, "write_ns", "writes"));
}

/* The busiest ones of a list that every node has, the busiest first. */
static json_t *make_rows(const json_t *now, const json_t *before, const char *list)
{
    json_t *rows = json_array();

    for (size_t i = 0; i < json_array_size(now); i++) {
        const json_t *node = json_array_get(now, i);
        const char *name = cli_text_of(node, "node");
        const json_t *was = find_named(before, "node", name), *items = json_object_get(node, list);
        double seconds = (double)(integer_of(node, "at_ns") - integer_of(was, "at_ns")) / 1e9;
        for (size_t k = 0; was != NULL && k < json_array_size(items); k++) {
            const json_t *item = json_array_get(items, k);
            const json_t *old =
                find_named(json_object_get(was, list), "name", cli_text_of(item, "name"));
            json_t *row = make_row(item, old, name, seconds);
            size_t at = 0;
            while (at < json_array_size(rows) &&
                   integer_of(json_array_get(rows, at), "busy") >= integer_of(row, "busy"))
                at++;
            json_array_insert_new(rows, at, row);
            json_array_remove(rows, TOP_ROWS);
        }
    }
    return rows;
}

/* ---- Top ---- */

static void print_rows(const json_t *now, const json_t *before, const char *list,
                       const struct cli_column *columns, int columns_count)
{
    json_t *rows = make_rows(now, before, list);

    if (json_array_size(rows) > 0) {
        cli_print_table(rows, columns, columns_count);
        printf("\n");
    }
    json_decref(rows);
}

static void print_top(const json_t *now, const json_t *before)
{
    static const struct cli_column clients[] = {
        {"CLIENTS", "name", CLI_TEXT},
        {"NODE", "node", CLI_TEXT},
        {"CONNECTED", "connections", CLI_NUMBER},
        {"REQUESTS/S", "requests", CLI_NUMBER},
        {"READ/S", "read_bytes", CLI_SIZE},
        {"WRITTEN/S", "written_bytes", CLI_SIZE},
    };
    static const struct cli_column images[] = {
        {"IMAGE", "name", CLI_TEXT},        {"NODE", "node", CLI_TEXT},
        {"READS/S", "reads", CLI_NUMBER},   {"WRITES/S", "writes", CLI_NUMBER},
        {"READ/S", "read_bytes", CLI_SIZE}, {"WRITTEN/S", "written_bytes", CLI_SIZE},
    };
    static const struct cli_column disks[] = {
        {"DISK", "name", CLI_TEXT},         {"NODE", "node", CLI_TEXT},
        {"READS/S", "reads", CLI_NUMBER},   {"US", "read_us", CLI_NUMBER},
        {"WRITES/S", "writes", CLI_NUMBER}, {"US", "write_us", CLI_NUMBER},
        {"READ/S", "read_bytes", CLI_SIZE}, {"WRITTEN/S", "written_bytes", CLI_SIZE},
    };

    print_rows(now, before, "protocols", clients, COUNT_OF(clients));
    print_rows(now, before, "images", images, COUNT_OF(images));
    print_rows(now, before, "osds", disks, COUNT_OF(disks));
}

/* On a screen again and again, else once. */
int cli_top(struct cli *c, struct problem *p)
{
    bool is_screen = isatty(STDOUT_FILENO) == 1;
    static char screen[64 << 10];
    json_t *before, *now;

    if (cli_api(c, "GET", "traffic", NULL, &before, p) < 0)
        return -1;
    if (cli_print_json(c, before)) {
        json_decref(before);
        return 0;
    }
    setvbuf(stdout, screen, _IOFBF, sizeof(screen));
    do {
        sleep_ms(TOP_S * UINT64_C(1000));
        if (cli_api(c, "GET", "traffic", NULL, &now, p) < 0) {
            json_decref(before);
            return -1;
        }
        if (is_screen)
            printf("\033[H\033[J");
        print_top(now, before);
        fflush(stdout);
        json_decref(before);
        before = now;
    } while (is_screen);
    json_decref(before);
    return 0;
}

/* ---- Operations ---- */

struct aged {
    const json_t *op;
};

static int by_age(const void *a, const void *b)
{
    const struct aged *first = a, *second = b;
    json_int_t x = integer_of(first->op, "age_ns"), y = integer_of(second->op, "age_ns");

    return (x < y) - (x > y);
}

static void print_operation(const json_t *op)
{
    const json_t *waits = json_object_get(op, "waits");
    const char *waiting =
        json_is_true(json_object_get(op, "in_line")) ? "is busy: in line for " : "silent for ";
    char age[24], bytes[32], text[700];

    snprintf(age, sizeof(age), "%.3f s", (double)integer_of(op, "age_ns") / 1e9);
    size_to_str((uint64_t)integer_of(op, "bytes"), bytes, sizeof(bytes));
    int len =
        snprintf(text, sizeof(text), "%s of %s to %.100s, at %s on %s:", cli_text_of(op, "kind"),
                 bytes, cli_text_of(op, "image"), cli_text_of(op, "at"), cli_text_of(op, "node"));
    if (integer_of(op, "queued_ns") >= 1000000)
        len += snprintf(text + len, sizeof(text) - (size_t)len, " its turn after %lld ms,",
                        (long long)(integer_of(op, "queued_ns") / 1000000));
    for (size_t i = 0; i < json_array_size(waits) && len < 600; i++) {
        const json_t *w = json_array_get(waits, i);
        bool is_done = json_is_true(json_object_get(w, "done"));
        len += snprintf(text + len, sizeof(text) - (size_t)len, " osd.%lld %s%lld ms,",
                        (long long)integer_of(w, "osd"), is_done ? "" : waiting,
                        (long long)(integer_of(w, "ns") / 1000000));
    }
    text[len - 1] = '\0';
    if (json_is_true(json_object_get(op, "done")))
        snprintf(text + len - 1, sizeof(text) - (size_t)len, "; done %lld s ago",
                 (long long)(integer_of(op, "ago_ns") / 1000000000));
    cli_print_line(age, 10, "%s", text);
}

static bool has_answered(const json_t *nodes, json_int_t osd)
{
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *osds = json_object_get(json_array_get(nodes, i), "osds");
        for (size_t k = 0; k < json_array_size(osds); k++) {
            if (json_integer_value(json_array_get(osds, k)) == osd)
                return true;
        }
    }
    return false;
}

/* Disks say more about what they have. A gateway knows what waits for one that says nothing. */
static bool is_told_by_disk(const json_t *nodes, const json_t *op)
{
    const json_t *waits = json_object_get(op, "waits");

    return strcmp(cli_text_of(op, "at"), "gateway") == 0 &&
           !json_is_true(json_object_get(op, "in_line")) &&
           has_answered(nodes, integer_of(json_array_get(waits, 0), "osd"));
}

/* One list of what all nodes have. */
static json_t *take_operations(const json_t *nodes)
{
    json_t *all = json_array(), *op;
    size_t k;

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        json_array_foreach(json_object_get(node, "operations"), k, op)
        {
            json_object_set(op, "node", json_object_get(node, "node"));
            if (!is_told_by_disk(nodes, op))
                json_array_append(all, op);
        }
    }
    return all;
}

int cli_debug_ops(struct cli *c, struct problem *p)
{
    json_t *nodes;

    if (cli_api(c, "GET", "operations", NULL, &nodes, p) < 0)
        return -1;
    json_t *all = take_operations(nodes);
    if (!cli_print_json(c, all)) {
        size_t count = json_array_size(all);
        struct aged *sorted = mem_zalloc((count + 1) * sizeof(*sorted));
        for (size_t i = 0; i < count; i++)
            sorted[i].op = json_array_get(all, i);
        qsort(sorted, count, sizeof(*sorted), by_age);
        for (size_t i = 0; i < count && i < OPS_SHOWN; i++)
            print_operation(sorted[i].op);
        free(sorted);
        if (count > OPS_SHOWN)
            printf("and %zu more: -o json has all\n", count - OPS_SHOWN);
        if (count == 0)
            printf("No operation is under way, and none was slow lately.\n");
    }
    json_decref(all);
    json_decref(nodes);
    return 0;
}
