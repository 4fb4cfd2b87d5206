/*
 * The command line. One table (cli/commands.c) has all commands and options. Parsing, usage errors,
 * `skerry help` and docs/reference/cli.md use it, so they cannot disagree.
 *
 * A handler gets arguments that were checked against the table, and returns 0, or -1 with the
 * problem filled in. cli_main() turns that into text or JSON and an exit code (DESIGN.md section
 * 17).
 */

#ifndef CLI_CLI_H
#define CLI_CLI_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "meta/problem.h"
#include "host/api.h"

enum { CLI_ARGS_MAX = 64, CLI_NAMES_MAX = 16, CLI_OPTIONS_MAX = 32 };

struct cli;

struct cli_option {
    const char *name;  /* with its dashes */
    const char *value; /* what it takes, as help shows it; NULL: a flag */
    const char *help;
};

/* In a table of options, these stand for all of a route's flags, or for one (admin/field.h). */
#define FLAGS_OF(route)                   route, NULL, NULL
#define FLAG_OF(route, flag)              route, flag, NULL
#define FLAG_WITH_HELP(route, flag, help) route, flag, help

struct cli_command {
    const char *noun;
    const char *verb; /* may be several words; NULL: a bare command */
    const char *args; /* as help shows them, names in capitals, [] around what may be left out */
    int args_min, args_max;
    const struct cli_option *options; /* ended by an empty one; NULL: none */
    const char *summary;              /* one line, no full stop */
    const char *text;                 /* what else there is to say; NULL: nothing */
    int (*run)(struct cli *c, struct problem *p);
};

struct cli {
    const struct cli_command *command;
    const char *args[CLI_ARGS_MAX];
    int args_count;
    struct {
        const char *name, *value;
    } given[CLI_OPTIONS_MAX];
    int given_count;
    bool json;
    struct target target;
    int exit_code;            /* of a handler that returns 0, but has bad news, and has told them */
    const json_t *dependents; /* a report that joins the command's JSON (dependents.h), or NULL */
    const struct source_commit *commit; /* cli/version.h */
};

int cli_main(int argc, char **argv, const struct source_commit *commit);

extern const struct cli_command cli_commands[];
extern const struct cli_option cli_globals[];

/* A command's options with the routes' flags spelled out, stored in `all`. NULL: it has none. */
struct cli_options {
    struct cli_option items[CLI_OPTIONS_MAX + 1];
    int count;
};
const struct cli_option *cli_options_of(const struct cli_command *cmd, struct cli_options *all);

/* The value of an option, or NULL if it was not given. For a flag that was given, it is not
 * NULL. */
const char *cli_value(const struct cli *c, const char *name);

/* Parse an argument that must be a size ("8G") or a number; `what` names it in the error. */
int cli_parse_size(const char *text, const char *what, uint64_t *out, struct problem *p);
int cli_parse_count(const char *text, const char *what, uint64_t min, uint64_t max, uint64_t *out,
                    struct problem *p);

/* For a duration that is an argument. The parser does it for options that take a TIME or WHEN. */
void cli_warn_of_months(const char *duration);

/* "did you mean …? Otherwise, ", or "" if nothing is near (guess.c). */
enum { CLI_GUESS_MAX = 120 };
void cli_guess_command(const char *const *words, int count, char dst[CLI_GUESS_MAX]);
void cli_guess_option(const struct cli_command *cmd, const char *name, char dst[CLI_GUESS_MAX]);

/* ---- The node that the command line names: shorthands for host/target.h and host/api.h ---- */

static inline const char *cli_dir(const struct cli *c)
{
    return target_dir(&c->target);
}

static inline int cli_api(const struct cli *c, const char *method, const char *path, json_t *body,
                          json_t **reply, struct problem *p)
{
    return api_request(&c->target, method, path, body, reply, p);
}

static inline const char *cli_text_of(const json_t *object, const char *key)
{
    return api_text_of(object, key);
}

static inline long cli_number_of(const json_t *object, const char *group, const char *key)
{
    return api_number_of(object, group, key);
}

/* ---- Output ---- */

enum { CLI_WORD_MAX = 1024 }; /* of a URL in a command to copy */

/* With -o json, print the object as it is; otherwise do nothing. Returns c->json. Does not take the
 * reference. */
bool cli_print_json(const struct cli *c, const json_t *object);

struct cli_column {
    const char *title, *key;
    enum {
        CLI_TEXT,
        CLI_NUMBER,
        CLI_SIZE,
        CLI_YESNO,
        CLI_COPIES /* a number, or the row's code */
    } form;
};

void cli_print_table(const json_t *rows, const struct cli_column *columns, int columns_count);
void cli_print_object(const json_t *object, const struct cli_column *columns, int columns_count);

/* A label, and text behind it that is broken at column 80 and indented. */
void cli_print_line(const char *label, int indent, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

/* "1 h 20 min" */
void cli_say_seconds(json_int_t seconds, char *dst, size_t dst_size);
/* "7 days", "1 hour"; what is no whole number of one unit: as above. */
void cli_say_time(json_int_t seconds, char *dst, size_t dst_size);

/* In names of what snapshots are of. The API names volumes so among images. */
#define CLI_VOLUME_PREFIX "volume:"
/* The name behind the @; NULL: there is none, and the problem says so. */
const char *cli_snapshot_of(const char *arg, struct problem *p);
/* What was not found among the images may be a volume. Returns -1 (snapshot.c). */
int cli_suggest_volume(const struct cli *c, struct problem *p);
/* How often snapshots are taken of an image or a volume, if they are (image.c). */
void cli_print_snapshots(const json_t *image);

/* What is wrong by `skerry status`, the worst first, and what to do. False: nothing is. */
bool cli_print_checks(const json_t *status);

/* Shows the objects of a list that fit `arg`; fits NULL: all. */
int cli_show_list(struct cli *c, const char *path, const struct cli_column *columns,
                  int columns_count, bool (*fits)(const json_t *row, const char *arg),
                  const char *arg, struct problem *p);
/* Asks the node to make this path a data disk, with the options of `disk add`. Takes minutes.
 * Unless they say otherwise, it is encrypted with `key_name`, if that is not NULL. */
int cli_add_disk(struct cli *c, const char *name, const char *key_name, json_t **reply,
                 struct problem *p);
/* Nothing if nobody has it open. */
void cli_print_clients_of(struct cli *c, const char *image);
void cli_print_rules(const json_t *image); /* of an image, if there are any */
/* What an erasure-coded pool survives, in words (pool.c). */
void cli_pool_say_code(const json_t *pool);

/* ---- Help ---- */

void cli_help_overview(void);
void cli_print_completion(void);                           /* for bash (completion.c) */
bool cli_help_command(const char *noun, const char *verb); /* false: there is none */
void cli_help_reference(void);                             /* Markdown: docs/reference/cli.md */
void cli_help_settings(void);                              /* … settings.md (config.c) */

/* ---- Handlers ---- */

int cli_init(struct cli *c, struct problem *p);
int cli_join(struct cli *c, struct problem *p);
int cli_node(struct cli *c, struct problem *p);
int cli_demo(struct cli *c, struct problem *p);
int cli_operator(struct cli *c, struct problem *p);
int cli_operator_agent(struct cli *c, struct problem *p);
int cli_recover(struct cli *c, struct problem *p);
int cli_status(struct cli *c, struct problem *p);
int cli_health(struct cli *c, struct problem *p);
int cli_health_explain(struct cli *c, struct problem *p);
int cli_health_mute(struct cli *c, struct problem *p);
int cli_health_unmute(struct cli *c, struct problem *p);
int cli_console(struct cli *c, struct problem *p);
int cli_console_on(struct cli *c, struct problem *p);
int cli_console_off(struct cli *c, struct problem *p);
int cli_df(struct cli *c, struct problem *p);
int cli_events(struct cli *c, struct problem *p);
int cli_top(struct cli *c, struct problem *p);
int cli_debug_ops(struct cli *c, struct problem *p);
int cli_config_list(struct cli *c, struct problem *p);
int cli_config_get(struct cli *c, struct problem *p);
int cli_config_set(struct cli *c, struct problem *p);
int cli_config_unset(struct cli *c, struct problem *p);
int cli_config_explain(struct cli *c, struct problem *p);
int cli_jobs(struct cli *c, struct problem *p);
int cli_jobs_pause(struct cli *c, struct problem *p);
int cli_jobs_resume(struct cli *c, struct problem *p);
int cli_jobs_cancel(struct cli *c, struct problem *p);
int cli_jobs_run(struct cli *c, struct problem *p);
int cli_token_show(struct cli *c, struct problem *p);
int cli_token_create(struct cli *c, struct problem *p);
int cli_token_revoke(struct cli *c, struct problem *p);
int cli_user_create(struct cli *c, struct problem *p);
int cli_user_list(struct cli *c, struct problem *p);
int cli_user_delete(struct cli *c, struct problem *p);
int cli_ca_rotate(struct cli *c, struct problem *p);
int cli_ca_show(struct cli *c, struct problem *p);
int cli_disk_add(struct cli *c, struct problem *p);
int cli_disk_list(struct cli *c, struct problem *p);
int cli_pool_create(struct cli *c, struct problem *p);
int cli_pool_set(struct cli *c, struct problem *p);
int cli_pool_convert(struct cli *c, struct problem *p);
int cli_pool_accept_loss(struct cli *c, struct problem *p);
int cli_pool_list(struct cli *c, struct problem *p);
int cli_pool_show(struct cli *c, struct problem *p);
int cli_pg_list(struct cli *c, struct problem *p);
int cli_image_set(struct cli *c, struct problem *p);
int cli_image_create(struct cli *c, struct problem *p);
int cli_image_list(struct cli *c, struct problem *p);
int cli_image_show(struct cli *c, struct problem *p);
int cli_image_allow(struct cli *c, struct problem *p);
int cli_image_unrestrict(struct cli *c, struct problem *p);
int cli_image_deny(struct cli *c, struct problem *p);
int cli_image_flatten(struct cli *c, struct problem *p);
int cli_image_fence(struct cli *c, struct problem *p);
int cli_client_list(struct cli *c, struct problem *p);
int cli_image_clone(struct cli *c, struct problem *p);
int cli_volume_clone(struct cli *c, struct problem *p);
int cli_image_resize(struct cli *c, struct problem *p);
int cli_image_export(struct cli *c, struct problem *p);
int cli_image_import(struct cli *c, struct problem *p);
int cli_image_copy(struct cli *c, struct problem *p);
int cli_image_rename(struct cli *c, struct problem *p);
int cli_image_move(struct cli *c, struct problem *p);
int cli_snapshot_create(struct cli *c, struct problem *p);
int cli_snapshot_show(struct cli *c, struct problem *p);
int cli_snapshot_list(struct cli *c, struct problem *p);
int cli_snapshot_delete(struct cli *c, struct problem *p);
int cli_snapshot_rollback(struct cli *c, struct problem *p);
int cli_image_attach(struct cli *c, struct problem *p);
int cli_image_detach(struct cli *c, struct problem *p);
int cli_image_attachments(struct cli *c, struct problem *p);
int cli_image_close(struct cli *c, struct problem *p);
int cli_image_open(struct cli *c, struct problem *p);
void cli_print_attachments(const json_t *image);
int cli_image_admit(struct cli *c, struct problem *p);
void cli_print_lockouts(const json_t *image);
int cli_image_lock(struct cli *c, struct problem *p);
int cli_image_unlock(struct cli *c, struct problem *p);
int cli_snapshot_schedule(struct cli *c, struct problem *p);
int cli_image_delete(struct cli *c, struct problem *p);
int cli_backup_extract(struct cli *c, struct problem *p);
int cli_trash_list(struct cli *c, struct problem *p);
int cli_trash_restore(struct cli *c, struct problem *p);
int cli_trash_purge(struct cli *c, struct problem *p);
int cli_volume_create(struct cli *c, struct problem *p);
int cli_volume_list(struct cli *c, struct problem *p);
int cli_volume_show(struct cli *c, struct problem *p);
int cli_volume_set(struct cli *c, struct problem *p);
int cli_volume_rename(struct cli *c, struct problem *p);
int cli_volume_move(struct cli *c, struct problem *p);
int cli_volume_locks(struct cli *c, struct problem *p);
int cli_volume_check(struct cli *c, struct problem *p);
int cli_volume_delete(struct cli *c, struct problem *p);
int cli_export_add(struct cli *c, struct problem *p);
int cli_export_list(struct cli *c, struct problem *p);
int cli_export_remove(struct cli *c, struct problem *p);
int cli_s3_key_create(struct cli *c, struct problem *p);
int cli_s3_master_key(struct cli *c, struct problem *p);
int cli_bucket_show(struct cli *c, struct problem *p);
int cli_bucket_set(struct cli *c, struct problem *p);
int cli_bucket_delete(struct cli *c, struct problem *p);
int cli_s3_key_import(struct cli *c, struct problem *p);
int cli_s3_key_show(struct cli *c, struct problem *p);
int cli_s3_key_list(struct cli *c, struct problem *p);
int cli_s3_key_delete(struct cli *c, struct problem *p);
int cli_s3_user_list(struct cli *c, struct problem *p);
int cli_s3_user_show(struct cli *c, struct problem *p);
int cli_bucket_create(struct cli *c, struct problem *p);
int cli_bucket_list(struct cli *c, struct problem *p);
int cli_node_list(struct cli *c, struct problem *p);
int cli_osd_list(struct cli *c, struct problem *p);
int cli_osd_set(struct cli *c, struct problem *p);
int cli_osd_out(struct cli *c, struct problem *p);
/* True, after a warning, if the OSD gets no data because its node is drained. */
bool cli_warn_if_drained(const struct cli *c, const json_t *osd);
int cli_osd_in(struct cli *c, struct problem *p);
int cli_osd_reweight(struct cli *c, struct problem *p);
int cli_osd_grow(struct cli *c, struct problem *p);
int cli_osd_drain(struct cli *c, struct problem *p);
int cli_osd_replace(struct cli *c, struct problem *p);
int cli_osd_remove(struct cli *c, struct problem *p);
int cli_osd_ok_to_stop(struct cli *c, struct problem *p);
int cli_node_drain(struct cli *c, struct problem *p);
int cli_node_rename(struct cli *c, struct problem *p);
int cli_node_remove(struct cli *c, struct problem *p);
int cli_backup_target_add(struct cli *c, struct problem *p);
int cli_backup_target_set(struct cli *c, struct problem *p);
int cli_backup_target_list(struct cli *c, struct problem *p);
int cli_backup_target_show(struct cli *c, struct problem *p);
int cli_backup_list(struct cli *c, struct problem *p);
int cli_backup_run(struct cli *c, struct problem *p);
int cli_backup_schedule(struct cli *c, struct problem *p);
int cli_backup_prune(struct cli *c, struct problem *p);
int cli_backup_forget(struct cli *c, struct problem *p);
int cli_backup_verify(struct cli *c, struct problem *p);
int cli_backup_browse(struct cli *c, struct problem *p);
int cli_backup_find(struct cli *c, struct problem *p);
int cli_backup_read(struct cli *c, struct problem *p);
int cli_backup_restore(struct cli *c, struct problem *p);
int cli_backup_work(struct cli *c, struct problem *p);
int cli_backup_try(struct cli *c, struct problem *p);
int cli_standby_follow(struct cli *c, struct problem *p);
int cli_standby_promote(struct cli *c, struct problem *p);
int cli_standby_demote(struct cli *c, struct problem *p);
int cli_bench(struct cli *c, struct problem *p);
int cli_map(struct cli *c, struct problem *p);
int cli_vhost(struct cli *c, struct problem *p);
int cli_csi(struct cli *c, struct problem *p);
int cli_unmap(struct cli *c, struct problem *p);
int cli_maps(struct cli *c, struct problem *p);
int cli_mount(struct cli *c, struct problem *p);
int cli_unmount(struct cli *c, struct problem *p);
int cli_meta_dump(struct cli *c, struct problem *p);
int cli_store_format(struct cli *c, struct problem *p);
int cli_store_rebuild(struct cli *c, struct problem *p);
int cli_store_set_log(struct cli *c, struct problem *p);
int cli_store_check(struct cli *c, struct problem *p);
int cli_store_dump(struct cli *c, struct problem *p);
int cli_store_export(struct cli *c, struct problem *p);
int cli_store_verify(struct cli *c, struct problem *p);
int cli_support_bundle(struct cli *c, struct problem *p);
int cli_version(struct cli *c, struct problem *p);
int cli_help(struct cli *c, struct problem *p);

#endif /* CLI_CLI_H */
