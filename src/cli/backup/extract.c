/*
 * `skerry backup extract`: writes an image from a backup repository to a file. It needs no cluster,
 * only the repository's URL and key.
 */

#include "cli/cli.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "backup/repo/read.h"
#include "base/date.h"
#include "base/text.h"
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
    struct backup_point *point;
    struct output_file output;
    uint64_t written;
    json_t *lost; /* ranges of bytes */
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
    if (backup_key_read(key, &config.key, p) < 0 || open_target(x, p) < 0)
        return -1;
    config.target = x->target;
    return backup_repo_open(&config, &x->repo, p);
}

/* ---- The point, and the image in it ---- */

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

static int load_point(struct extraction *x, int64_t time_ms, struct problem *p)
{
    struct backup_points list;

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

/* Without a cluster, this message is the only way to see the names. */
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
    problem_action(
        p, "choose another name or --at TIME; volumes and buckets restore only to a cluster");
    return -1;
}

/* ---- The data ---- */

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

static int extract(struct extraction *x, struct problem *p)
{
    const struct backup_sink sink = {
        .take = take_change, .arg = x, .salvages = cli_value(x->cli, "--salvage") != NULL};
    int64_t time_ms;

    if (parse_time(cli_value(x->cli, "--at"), &time_ms, p) < 0 || open_repository(x, p) < 0 ||
        load_point(x, time_ms, p) < 0)
        return -1;
    const struct backup_object *image = backup_point_find(x->point, x->cli->args[1]);
    if (image == NULL || !image->description.is_image)
        return no_image(x, p);
    const uint64_t size = x->output.size = image->description.size;
    if (output_file_open(&x->output, p) < 0 ||
        backup_read(x->repo, &image->index, NULL, 0, (size + BACKUP_CHUNK - 1) / BACKUP_CHUNK,
                    &sink, p) < 0 ||
        write_at(x, size, NULL, 0, p) < 0)
        return -1;
    return output_file_close(&x->output, p);
}

/* ---- The command ---- */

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

static void report(const struct extraction *x)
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

int cli_backup_extract(struct cli *c, struct problem *p)
{
    struct extraction x = {.cli = c,
                           .output = {.path = strcmp(c->args[2], "-") != 0 ? c->args[2] : NULL,
                                      .overwrites = cli_value(c, "--yes") != NULL},
                           .lost = json_array()};

    interrupt_catch();
    signal(SIGPIPE, SIG_IGN);
    const int result = extract(&x, p);
    if (result == 0)
        report(&x);
    partial_file_drop(&x.output.partial);
    json_decref(x.lost);
    backup_point_free(x.point);
    backup_repo_close(x.repo);
    backup_target_close(x.target);
    return result;
}
