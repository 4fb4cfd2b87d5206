/*
 * `skerry backup extract`: lists a restore point, or writes an image, files or S3 objects from it to
 * a local path. It needs no cluster, only the repository's URL and key.
 */

#include "cli/cli.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "admin/body.h"
#include "backup/browse/listing.h"
#include "backup/browse/object_tree.h"
#include "backup/cluster/holes.h"
#include "base/date.h"
#include "base/text.h"
#include "cli/backup/browse.h"
#include "cli/backup/local_tree.h"
#include "host/interrupt.h"
#include "host/path.h"
#include "io/whole_file.h"
#include "transfer/output_file.h"
#include "volume/bucket/document.h"

enum { CA_FILE_MAX = 1 << 20, TIME_SIZE = 32 };

struct extraction {
    struct cli *cli;
    struct backup_target *target;
    struct backup_repo *repo;
    struct backup_key key;
    struct backup_point *point;
    struct place place;
    struct local_tree tree;
    json_t *skipped; /* files and objects (backup/browse/tree.h) */

    /* An image, or one file on standard output. */
    struct output_file output;
    uint64_t written;
    json_t *lost; /* ranges of an image, or files and objects */
    uint64_t lost_bytes, lost_end;
};

/* ---- The repository ---- */

static int open_target(struct extraction *x, struct problem *p)
{
    const char *url = x->cli->args[0], *ca_path = cli_value(x->cli, "--endpoint-ca");
    const char *credentials = cli_value(x->cli, "--credentials");
    struct backup_target_config config = {.url = url,
                                          .endpoint = cli_value(x->cli, "--endpoint"),
                                          .region = cli_value(x->cli, "--region")};
    char path[BACKUP_URL_SIZE], *ca = NULL;
    size_t len;

    if (strstr(url, "://") == NULL) {
        if (path_make_absolute(url, path, sizeof(path), p) < 0)
            return -1;
        config.url = path;
    }
    if (credentials != NULL && backup_credentials_read(credentials, &config.credentials, p) < 0)
        return -1;
    const int error = ca_path != NULL ? whole_file_read(ca_path, CA_FILE_MAX, &ca, &len) : 0;
    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "no_file", "cannot read %.200s: %s", ca_path,
                           strerror(-error));
    config.ca_pem = ca;
    const int result = backup_target_open(&config, &x->target, p);
    free(ca);
    return result;
}

static int await_unless_interrupted(void *arg, int fd, struct problem *p)
{
    (void)arg;
    return image_io_await_file(NULL, fd, POLLIN, p);
}

static int open_repository(struct extraction *x, struct problem *p)
{
    struct backup_repo_config config = {.await = await_unless_interrupted};
    const char *key = cli_value(x->cli, "--key");

    if (key == NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "--key FILE is required");
    if (backup_key_read(key, &x->key, p) < 0 || open_target(x, p) < 0)
        return -1;
    config.key = x->key;
    config.target = x->target;
    return backup_repo_open(&config, &x->repo, p);
}

/* ---- The point, and the place in it ---- */

static const char *time_text(int64_t time_ms, char text[TIME_SIZE])
{
    const time_t seconds = time_ms / 1000;
    struct tm tm;

    if (gmtime_r(&seconds, &tm) == NULL ||
        strftime(text, TIME_SIZE, "%Y-%m-%dT%H:%M:%SZ", &tm) == 0)
        str_copy(text, TIME_SIZE, "an unknown time");
    return text;
}

/* Times are shown in whole seconds, so a time stands for the end of its second. */
static int parse_time(const char *text, int64_t *time_ms, struct problem *p)
{
    *time_ms = INT64_MAX;
    if (text == NULL)
        return 0;
    if (date_parse(text_slice(text), time_ms)) {
        *time_ms += strchr(text, '.') == NULL ? 999 : 0;
        return 0;
    }
    problem_set(p, PROBLEM_USAGE, "usage", "\"%.100s\" is not a time", text);
    problem_action(p, "write it as 2030-01-31T12:00:00Z, or with an offset such as +02:00");
    return -1;
}

static int no_point(const struct backup_points *list, struct problem *p)
{
    char first[TIME_SIZE];

    if (list->count == 0)
        return problem_set(p, PROBLEM_NOT_FOUND, "no_restore_point",
                           "the repository has no restore point");
    problem_set(p, PROBLEM_NOT_FOUND, "no_restore_point", "no restore point is that old");
    problem_why(p, "the oldest is from %s", time_text(list->points[0].time_ms, first));
    return -1;
}

static int load_point(struct extraction *x, struct problem *p)
{
    const char *number = cli_value(x->cli, "--point"), *at = cli_value(x->cli, "--at");
    struct backup_points list;
    int64_t time_ms;
    uint64_t run;

    if (number != NULL && at != NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "give either --point or --at");
    if ((number != NULL && cli_parse_count(number, "--point", 1, INT64_MAX, &run, p) < 0) ||
        parse_time(at, &time_ms, p) < 0 || open_repository(x, p) < 0)
        return -1;
    if (number != NULL)
        return backup_point_load(x->repo, run, &x->point, p);
    if (cli_value(x->cli, "--unlisted") != NULL)
        return backup_point_load_unlisted(x->repo, time_ms, &x->point, p);
    if (backup_points_list(x->repo, &list, p) < 0)
        return -1;
    const struct backup_retained *chosen = backup_points_at(&list, time_ms);
    const int result =
        chosen != NULL ? backup_point_load(x->repo, chosen->run, &x->point, p) : no_point(&list, p);
    backup_points_deinit(&list);
    return result;
}

static int no_image(const struct extraction *x, struct problem *p)
{
    char names[PROBLEM_TEXT_MAX] = "", made[TIME_SIZE];

    for (size_t i = 0; i < x->point->objects_count; i++) {
        const size_t len = strlen(names);
        if (x->point->objects[i].description.is_image)
            snprintf(names + len, sizeof(names) - len, " %s", x->point->objects[i].name);
    }
    problem_set(p, PROBLEM_NOT_FOUND, "not_found", "the restore point of %s has no image %.200s",
                time_text(x->point->time_ms, made), x->cli->args[1]);
    problem_why(p, "its images are:%s", names[0] != '\0' ? names : " none");
    problem_action(p,
                   "see its names with --list: a volume is volume:NAME, and a bucket bucket:NAME");
    return -1;
}

static int open_place(struct extraction *x, struct problem *p)
{
    const struct cli *c = x->cli;
    const char *name = c->args_count > 1 ? c->args[1] : "", *given = cli_value(c, "--path");
    const char *path = given != NULL ? given : "";
    /* Standard output takes one object, so there even a key that ends with a slash names one. */
    const bool is_key = place_bucket_of(name) != NULL && c->args_count == 3 &&
                        x->output.path == NULL && path[0] != '\0';

    if (place_open(&x->place, x->repo, x->point, name, is_key ? "" : path, p) == 0 &&
        (!is_key || place_select_object(&x->place, path, p) == 0))
        return 0;
    if (!place_is_absent(p))
        return -1;
    if (strchr(name, ':') == NULL)
        no_image(x, p);
    listing_suggest_point(x->repo, name, path, p);
    return -1;
}

static int list_page(void *arg, const json_t *previous, json_t **page, struct problem *p)
{
    return listing_of_place(arg, cli_text_of(previous, "next"), LISTING_ENTRIES_MAX, page, p);
}

/* ---- An image ---- */

static void note_loss(struct extraction *x, uint64_t offset, uint64_t end)
{
    const size_t count = json_array_size(x->lost);
    json_t *len = json_object_get(json_array_get(x->lost, count - 1), "length_bytes");

    if (count > 0 && x->lost_end == offset)
        json_integer_set(len, json_integer_value(len) + (json_int_t)(end - offset));
    else
        json_array_append_new(x->lost, json_pack("{s:I, s:I}", "offset_bytes", (json_int_t)offset,
                                                 "length_bytes", (json_int_t)(end - offset)));
    x->lost_bytes += end - offset;
    x->lost_end = end;
}

static int write_at(struct extraction *x, uint64_t offset, const void *data, uint64_t len,
                    struct problem *p)
{
    const uint64_t gap = offset - x->written;

    x->written = offset + len;
    return output_file_write(&x->output, NULL, gap, p) < 0
               ? -1
               : output_file_write(&x->output, data, len, p);
}

static int take_change(void *arg, const struct backup_change *change, struct problem *p)
{
    struct extraction *x = arg;
    const uint64_t offset = change->key * BACKUP_CHUNK, size = x->output.size;
    const uint64_t end = change->end * BACKUP_CHUNK < size ? change->end * BACKUP_CHUNK : size;

    if (change->kind == BACKUP_LOST) {
        note_loss(x, offset, end);
        return 0;
    }
    const size_t len = change->len < end - offset ? change->len : end - offset;
    for (size_t at = 0, run; at < len; at += run) {
        bool is_zero;
        run = image_run(change->data + at, len - at, &is_zero);
        if (!is_zero && write_at(x, offset + at, change->data + at, run, p) < 0)
            return -1;
    }
    return 0;
}

static int extract_image(struct extraction *x, struct problem *p)
{
    const struct backup_sink sink = {
        .take = take_change, .arg = x, .salvages = cli_value(x->cli, "--salvage") != NULL};
    const struct backup_object *image = x->place.object;
    const uint64_t size = x->output.size = image->description.size;

    if (output_file_open(&x->output, p) < 0 ||
        backup_read(x->repo, &image->index, NULL, 0, (size + BACKUP_CHUNK - 1) / BACKUP_CHUNK,
                    &sink, p) < 0 ||
        write_at(x, size, NULL, 0, p) < 0)
        return -1;
    return output_file_close(&x->output, p);
}

/* ---- Files and objects ---- */

static int stream_make(void *arg, uint64_t directory, struct tree_node *node, const char *text,
                       struct problem *p)
{
    (void)directory;
    (void)text;
    node->copy = node->attr.file;
    if (node->attr.type == FS_FILE)
        return output_file_open(&((struct extraction *)arg)->output, p);
    problem_set(p, PROBLEM_USAGE, "usage", "standard output takes only one file or object");
    problem_action(p, "choose one with --path, or name a new directory");
    return -1;
}

static int stream_write(void *arg, const struct tree_node *node, uint64_t offset, struct slice data,
                        struct problem *p)
{
    (void)node;
    return write_at(arg, offset, data.base, data.len, p);
}

static int stream_finish(void *arg, const struct tree_node *node, struct problem *p)
{
    struct extraction *x = arg;

    x->output.size = node->attr.size;
    return write_at(x, node->attr.size, NULL, 0, p) < 0 ? -1 : output_file_close(&x->output, p);
}

static int annotate(void *arg, const struct tree_node *node, struct slice header,
                    struct slice value, struct problem *p)
{
    char name[XATTR_NAME_MAX + 1];
    const int len =
        snprintf(name, sizeof(name), "user.s3.%.*s", (int)header.len, (const char *)header.base);

    return len <= XATTR_NAME_MAX ? local_tree_annotate(arg, node, name, value, p) : 0;
}

static int extract_tree(struct extraction *x, struct problem *p)
{
    const char *path = x->output.path;
    const struct object_tree_options options = {&x->key, 0700, geteuid(), getegid(),
                                                path != NULL ? annotate : NULL};
    struct tree_sink sink = {.make = stream_make,
                             .write = stream_write,
                             .finish = stream_finish,
                             .arg = x,
                             .top_name = "-",
                             .skipped = x->skipped,
                             .lost = cli_value(x->cli, "--salvage") != NULL ? x->lost : NULL};

    umask(077);
    if ((path != NULL && local_tree_open(&x->tree, path, &sink, p) < 0) ||
        (x->place.kind == PLACE_NODE ? tree_copy(&x->place, &sink, p)
                                     : object_tree_copy(&x->place, &sink, &options, p)) < 0)
        return -1;
    return path != NULL ? local_tree_publish(&x->tree, p) : 0;
}

/* ---- The command ---- */

static void print_warnings(struct cli *c, const json_t *list, const char *label)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *row = json_array_get(list, i);
        fprintf(stderr, "%s: %s: %s\n", label, body_text(row, "path"), body_text(row, "why"));
        c->exit_code = problem_exit_code(PROBLEM_PARTIAL);
    }
}

static void report_tree(const struct extraction *x)
{
    struct cli *c = x->cli;
    char made[TIME_SIZE];

    print_warnings(c, x->lost, "lost");
    print_warnings(c, x->skipped, "skipped");
    if (x->output.path == NULL)
        return;
    json_t *object =
        json_pack("{s:s, s:s, s:I, s:s, s:I, s:O, s:O}", "name", c->args[1], "file", c->args[2],
                  "point", (json_int_t)x->point->run, "time", time_text(x->point->time_ms, made),
                  "downloaded_bytes", (json_int_t)backup_target_counters(x->target).bytes_received,
                  "lost", x->lost, "skipped", x->skipped);
    if (!cli_print_json(c, object))
        printf("Extracted from %s, as of %s, to %s.\n", c->args[1], made, c->args[2]);
    json_decref(object);
}

static void print_losses(const struct extraction *x)
{
    char size[32];

    for (size_t i = 0; i < json_array_size(x->lost); i++) {
        const json_t *range = json_array_get(x->lost, i);
        fprintf(stderr, "lost: %lld bytes at offset %lld\n",
                json_integer_value(json_object_get(range, "length_bytes")),
                json_integer_value(json_object_get(range, "offset_bytes")));
    }
    size_to_str(x->lost_bytes, size, sizeof(size));
    fprintf(stderr, "warning: %s could not be read from the backup, and are zeros\n", size);
}

static void report_image(const struct extraction *x)
{
    struct cli *c = x->cli;
    char made[TIME_SIZE];

    if (x->lost_bytes > 0) {
        c->exit_code = problem_exit_code(PROBLEM_PARTIAL);
        print_losses(x);
    }
    if (output_file_is_stdout(&x->output))
        return;
    time_text(x->point->time_ms, made);
    json_t *object = json_pack(
        "{s:s, s:o, s:s, s:I, s:I, s:O}", "image", c->args[1], "file", problem_text(c->args[2]),
        "time", made, "size_bytes", (json_int_t)x->output.size, "downloaded_bytes",
        (json_int_t)backup_target_counters(x->target).bytes_received, "lost", x->lost);
    if (!cli_print_json(c, object))
        printf("Extracted %s, as of %s, to %s.\n", c->args[1], made, c->args[2]);
    json_decref(object);
}

static int extract(struct extraction *x, struct problem *p)
{
    const bool lists = cli_value(x->cli, "--list") != NULL;
    char taken[TIME_SIZE];

    if (lists == (x->cli->args_count == 3)) {
        problem_set(p, PROBLEM_USAGE, "usage", "give either a NAME and a FILE, or --list");
        problem_action(p, "see skerry backup extract --help");
        return -1;
    }
    if (load_point(x, p) < 0 || open_place(x, p) < 0)
        return -1;
    if (lists)
        return cli_print_listing(x->cli, list_page, &x->place, p);
    if (x->place.kind == PLACE_POINT || x->place.kind == PLACE_SHARD) {
        problem_set(p, PROBLEM_USAGE, "usage", "that is not one image, file system or bucket");
        problem_action(p, "name a bucket as bucket:NAME; --list shows the names");
        return -1;
    }
    const bool is_image = x->place.kind == PLACE_IMAGE;
    if ((is_image ? extract_image(x, p) : extract_tree(x, p)) < 0)
        return -1;
    (is_image ? report_image : report_tree)(x);
    if (place_stale_ms(&x->place) != 0)
        fprintf(stderr, "warning: its data is older than the restore point, from %s\n",
                time_text(place_stale_ms(&x->place), taken));
    if (is_image ? holes_overlap(x->place.object->description.info, 0, 0, x->output.size)
                 : point_volume_has_read_holes(x->place.volume)) {
        fprintf(
            stderr,
            "warning: the backup could not read some blocks, and has older data or zeros there\n");
        x->cli->exit_code = problem_exit_code(PROBLEM_PARTIAL);
    }
    return 0;
}

int cli_backup_extract(struct cli *c, struct problem *p)
{
    const bool has_file = c->args_count == 3 && strcmp(c->args[2], "-") != 0;
    struct extraction x = {.cli = c,
                           .skipped = json_array(),
                           .output = {.path = has_file ? c->args[2] : NULL,
                                      .overwrites = cli_value(c, "--yes") != NULL},
                           .lost = json_array()};

    interrupt_catch();
    signal(SIGPIPE, SIG_IGN);
    const int result = extract(&x, p);
    local_tree_close(&x.tree);
    place_close(&x.place);
    json_decref(x.skipped);
    partial_file_drop(&x.output.partial);
    json_decref(x.lost);
    backup_point_free(x.point);
    backup_repo_close(x.repo);
    backup_target_close(x.target);
    return result;
}
