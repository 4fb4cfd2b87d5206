/*
 * `skerry map`, `vhost`, `unmap`, `maps`, `mount` and `unmount`, which make images available on
 * this host. This file has their options and output; src/attach/ does the work.
 */

#include "cli/cli.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "attach/attachment.h"
#include "attach/mount.h"
#include "base/text.h"
#include "host/path.h"

static int run_here(struct cli *c, const struct mapping_options *options, struct problem *p)
{
    static struct mapping_config config;

    config.image = options->image;
    config.ref = options->ref;
    config.attachment = options->attachment;
    config.socket = options->socket;
    config.is_vhost = options->is_vhost;
    config.is_read_only = options->is_read_only;
    config.waits_for_space = options->waits_for_space;
    config.is_unprobed = options->is_unprobed;
    config.is_service = cli_value(c, "--saved") != NULL;
    config.is_json = c->json;
    if (options->is_persistent)
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "--persist cannot be combined with --foreground");
    if (cluster_dir(&c->target, config.dir, p) < 0 ||
        mapping_folder(&c->target, config.folder, p) < 0)
        return -1;
    return mapping_run(&config, p);
}

static void print_record(const struct mapping_record *r)
{
    if (r->index != DEVICE_NONE)
        printf("%s is /dev/nbd%u.\n", r->image, r->index);
    else
        printf("%s is served at %s.\n", r->image, r->socket);
}

static int run_there(struct cli *c, const struct mapping_options *options, struct problem *p)
{
    struct mapping_record r;

    if (mapping_start(&c->target, options, &r, p) < 0)
        return -1;
    json_t *o = mapping_record_json(&r);
    if (!cli_print_json(c, o))
        print_record(&r);
    json_decref(o);
    return 0;
}

static int run_attached(struct cli *c, const struct mapping_options *options, struct problem *p)
{
    struct mapping_record r;
    enum meta_other_hosts others = META_OTHERS_REFUSE;

    if (cli_value(c, "--shared") != NULL && cli_value(c, "--exclusive") != NULL)
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "an attachment cannot be both shared and exclusive");
    if (cli_value(c, "--shared") != NULL)
        others = META_OTHERS_KEEP;
    if (cli_value(c, "--exclusive") != NULL)
        others = META_OTHERS_DETACH;
    if (attachment_map(&c->target, options, others, &r, p) < 0)
        return -1;
    json_t *o = mapping_record_json(&r);
    if (!cli_print_json(c, o))
        printf("%s is at %s.\n", r.name,
               cli_text_of(o, options->socket != NULL ? "socket" : "path"));
    json_decref(o);
    return 0;
}

static int check_names(const struct mapping_options *options, struct problem *p)
{
    if (strlen(options->image) >= MAPPING_NAME_MAX)
        return problem_set(p, PROBLEM_USAGE, "invalid_name", "the image name is too long");
    if (options->socket != NULL &&
        (options->socket[0] != '/' || strpbrk(options->socket, " \t\n\"'\\$") != NULL))
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "a socket needs a path that begins with /, without spaces and quotes");
    return 0;
}

int cli_map(struct cli *c, struct problem *p)
{
    const bool is_here = cli_value(c, "--foreground") != NULL,
               is_saved = cli_value(c, "--saved") != NULL;
    static char socket[NODEDIR_PATH_MAX], ref[REF_MAX];
    struct mapping_options options = {.image = c->args[0],
                                      .socket = cli_value(c, "--socket"),
                                      .is_vhost = cli_value(c, "--vhost") != NULL,
                                      .is_unprobed = cli_value(c, "--no-probe") != NULL,
                                      .waits_for_space = cli_value(c, "--wait-for-space") != NULL,
                                      .is_read_only = cli_value(c, "--read-only") != NULL,
                                      .is_persistent = cli_value(c, "--persist") != NULL};

    if (is_saved && !is_here)
        return problem_set(p, PROBLEM_USAGE, "usage", "--saved needs --foreground");
    if ((is_saved && mapping_options_read(&options, socket, ref, p) < 0) ||
        check_names(&options, p) < 0)
        return -1;
    if (options.is_vhost && options.socket == NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "--vhost needs --socket");
    if (cli_value(c, "--attach") != NULL && is_here)
        return problem_set(
            p, PROBLEM_USAGE, "usage",
            "--attach cannot be combined with --foreground: run skerry image attach first");
    if (cli_value(c, "--attach") != NULL)
        return run_attached(c, &options, p);
    if (cli_value(c, "--shared") != NULL || cli_value(c, "--exclusive") != NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "--shared and --exclusive need --attach");
    if (options.socket != NULL && !options.is_vhost && options.is_read_only) {
        problem_set(p, PROBLEM_USAGE, "usage", "--read-only is for devices");
        problem_action(p, "map a snapshot, IMAGE@SNAPSHOT, or let QEMU open it with read-only=on");
        return -1;
    }
    return is_here ? run_here(c, &options, p) : run_there(c, &options, p);
}

int cli_vhost(struct cli *c, struct problem *p)
{
    char socket[NODEDIR_PATH_MAX];
    const struct mapping_options options = {.image = c->args[0],
                                            .socket = socket,
                                            .is_vhost = true,
                                            .is_read_only = cli_value(c, "--read-only") != NULL,
                                            .is_persistent = cli_value(c, "--persist") != NULL};

    if (path_make_absolute(c->args[1], socket, sizeof(socket), p) < 0 ||
        check_names(&options, p) < 0)
        return -1;
    return options.is_persistent ? run_there(c, &options, p) : run_here(c, &options, p);
}

int cli_unmap(struct cli *c, struct problem *p)
{
    struct mapping_record r = {0};
    struct problem unsaid;

    if (cli_value(c, "--detach") != NULL) {
        str_copy(r.image, sizeof(r.image), c->args[0]);
        if (attachment_unmap(&c->target, c->args[0], p) < 0)
            return -1;
    } else if (mapping_unmap(&c->target, c->args[0], &r, p) < 0) {
        return -1;
    }
    if (r.is_locked_out && attachment_admit(&c->target, r.ref, &unsaid) < 0 &&
        unsaid.kind != PROBLEM_NOT_FOUND)
        fprintf(stderr, "warning: this host may still be locked out: run skerry image admit %s\n",
                r.ref);
    if (!c->json)
        printf("%s is not mapped any more.\n", r.image);
    return 0;
}

static void add_row(void *arg, const struct mapping_record *r)
{
    json_array_append_new(arg, mapping_record_json(r));
}

/* An image was mapped by its ref, or has been renamed since. */
static bool has_other_names(const json_t *rows)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i), *name = json_object_get(row, "name");
        if (json_is_string(name) && !json_equal(name, json_object_get(row, "image")))
            return true;
    }
    return false;
}

static void print_fenced(const json_t *rows)
{
    const json_t *row;
    size_t i;

    json_array_foreach(rows, i, row)
    {
        if (json_is_true(json_object_get(row, "io_errors")))
            printf(
                "%s was fenced, rolled back or deleted: its user gets I/O errors. Stop that user, "
                "then unmap the image and map it again.\n",
                cli_text_of(row, "image"));
    }
}

int cli_maps(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"IMAGE", "image", CLI_TEXT},    {"DEVICE", "device", CLI_TEXT},
        {"SOCKET", "socket", CLI_TEXT},  {"READ-ONLY", "read_only", CLI_YESNO},
        {"SERVED", "served", CLI_YESNO}, {"NAME", "name", CLI_TEXT}};
    char folder[NODEDIR_PATH_MAX];

    if (mapping_folder(&c->target, folder, p) < 0)
        return -1;
    json_t *rows = json_array();
    mapping_records_each(folder, add_row, rows);
    if (!cli_print_json(c, rows)) {
        cli_print_table(rows, columns, COUNT_OF(columns) - !has_other_names(rows));
        print_fenced(rows);
    }
    json_decref(rows);
    return 0;
}

static int check_words(const struct cli *c, struct problem *p)
{
    const char *type = cli_value(c, "--mkfs");
    struct stat st;

    if (type != NULL && strcmp(type, "ext4") != 0 && strcmp(type, "xfs") != 0)
        return problem_set(p, PROBLEM_USAGE, "usage", "--mkfs must be ext4 or xfs, not \"%.60s\"",
                           type);
    if (stat(c->args[1], &st) == 0 && S_ISDIR(st.st_mode))
        return 0;
    problem_set(p, PROBLEM_NOT_FOUND, "no_directory", "%.200s is not a directory", c->args[1]);
    problem_action(p, "create it first: mkdir %.200s", c->args[1]);
    return -1;
}

int cli_mount(struct cli *c, struct problem *p)
{
    const struct mapping_options options = {.image = c->args[0],
                                            .is_read_only = cli_value(c, "--read-only") != NULL,
                                            .is_persistent = cli_value(c, "--persist") != NULL};

    if (check_words(c, p) < 0 ||
        mount_image(&c->target, &options, c->args[1], cli_value(c, "--mkfs"), p) < 0)
        return -1;
    if (!c->json)
        printf("%s is mounted at %s.\n", options.image, c->args[1]);
    return 0;
}

int cli_unmount(struct cli *c, struct problem *p)
{
    struct mapping_record r;

    if (mount_release(&c->target, c->args[0], &r, p) < 0)
        return -1;
    if (!c->json)
        printf("%s is not mounted any more.\n", r.image);
    return 0;
}
