/*
 * `skerry image export`, `import` and `copy`, `pool convert`, and the internal `jobs run`. This
 * file has their options and output; src/transfer/ moves the data.
 */

#include "cli/cli.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "transfer/transfer.h"

static bool has(const struct cli *c, const char *flag)
{
    return cli_value(c, flag) != NULL;
}

static struct transfer transfer_of(const struct cli *c)
{
    return (struct transfer){.target = c->target,
                             .from = c->args[0],
                             .to = c->args[1],
                             .pool = cli_value(c, "--pool"),
                             .since = cli_value(c, "--since"),
                             .manifest = cli_value(c, "--manifest"),
                             .is_diff = has(c, "--diff"),
                             .is_raw = has(c, "--raw"),
                             .ignores_manifest = has(c, "--ignore-manifest"),
                             .trusts_base = has(c, "--trust-base"),
                             .overwrites = has(c, "--yes"),
                             .with_snapshots = has(c, "--snapshots"),
                             .is_quiet = c->json};
}

static bool stderr_is_stdout(void)
{
    struct stat out, err;

    return fstat(STDOUT_FILENO, &out) == 0 && fstat(STDERR_FILENO, &err) == 0 &&
           out.st_dev == err.st_dev && out.st_ino == err.st_ino;
}

/* Prints it for people, but never into exported data. Returns it for JSON, or NULL. */
static const char *warn(const struct cli *c, struct transfer_result *r)
{
    if (r->warning[0] == '\0')
        return NULL;
    if (!c->json && !(r->is_on_stdout && stderr_is_stdout()))
        fprintf(stderr, "warning: %s\n", r->warning);
    for (char *at = r->warning; *at != '\0'; at++) { /* a file's name need not be UTF-8 */
        if ((unsigned char)*at > '~')
            *at = '?';
    }
    return r->warning;
}

int cli_image_export(struct cli *c, struct problem *p)
{
    const struct transfer t = transfer_of(c);
    struct transfer_result r = {0};

    if (image_export(&t, &r, p) < 0)
        return -1;
    const char *warning = warn(c, &r);
    if (r.is_on_stdout)
        return 0;
    json_t *object =
        json_pack("{s:s, s:s, s:I, s:I, s:s?}", "image", t.from, "file", t.to, "size_bytes",
                  (json_int_t)r.size, "read_bytes", (json_int_t)r.moved, "warning", warning);
    if (!cli_print_json(c, object))
        printf("Exported %s to %s.\n", t.from, t.to);
    json_decref(object);
    return 0;
}

int cli_image_import(struct cli *c, struct problem *p)
{
    struct transfer t = transfer_of(c);
    struct transfer_result r = {0};
    const char *size = cli_value(c, "--size");

    if (size != NULL && !t.is_diff && cli_parse_size(size, "--size", &t.size, p) < 0)
        return -1;
    if (image_import(&t, &r, p) < 0)
        return -1;
    json_t *object = json_pack("{s:s, s:I, s:I, s:s?, s:b, s:s?}", "image", t.to, "size_bytes",
                               (json_int_t)r.size, "written_bytes", (json_int_t)r.moved, "snapshot",
                               r.snapshot, "verified", r.is_verified, "warning", warn(c, &r));
    if (!cli_print_json(c, object))
        printf("Imported image %s.\n", t.to);
    json_decref(object);
    return 0;
}

static int copy_now(struct cli *c, struct problem *p)
{
    const struct transfer t = transfer_of(c);
    struct transfer_result r = {0};

    if (image_copy(&t, &r, p) < 0)
        return -1;
    json_t *object = json_pack("{s:s, s:s, s:I}", "image", t.to, "from", t.from, "size_bytes",
                               (json_int_t)r.size);
    if (!cli_print_json(c, object))
        printf("Copied %s to %s.\n", t.from, t.to);
    json_decref(object);
    return 0;
}

static void warn_if_paused(struct cli *c, const char *kind)
{
    struct problem ignored;
    json_t *jobs;

    if (c->json || cli_api(c, "GET", "jobs", NULL, &jobs, &ignored) < 0)
        return;
    for (size_t i = 0; i < json_array_size(jobs); i++) {
        const json_t *job = json_array_get(jobs, i);
        if (strcmp(cli_text_of(job, "kind"), kind) == 0 &&
            strcmp(cli_text_of(job, "state"), "paused") == 0) {
            fprintf(stderr, "warning: %s jobs are paused until skerry jobs resume %s\n", kind,
                    kind);
            break;
        }
    }
    json_decref(jobs);
}

static int copy_in_background(struct cli *c, struct problem *p)
{
    const struct transfer t = transfer_of(c);
    struct transfer_result r = {0};

    if (image_copy_in_background(&t, &r, p) < 0)
        return -1;
    json_t *object = json_pack("{s:s, s:s, s:I, s:b}", "image", t.to, "from", t.from, "size_bytes",
                               (json_int_t)r.size, "background", true);
    if (!cli_print_json(c, object))
        printf("The cluster is copying %s to pool %s: see skerry jobs. Until the copy is complete, "
               "%s is called %s.\n",
               t.from, t.pool != NULL ? t.pool : "default", t.to, r.temp_name);
    warn_if_paused(c, "copy");
    json_decref(object);
    return 0;
}

int cli_image_copy(struct cli *c, struct problem *p)
{
    return has(c, "--background") ? copy_in_background(c, p) : copy_now(c, p);
}

int cli_jobs_run(struct cli *c, struct problem *p)
{
    const struct transfer t = {.target = c->target, .to = c->args[0], .is_quiet = c->json};

    if (image_copy_run_job(&t, p) < 0)
        return -1;
    json_t *object = json_pack("{s:s}", "name", t.to);
    if (!cli_print_json(c, object))
        printf("The job %s is over.\n", t.to);
    json_decref(object);
    return 0;
}

static int take_convert_options(const struct cli *c, struct convert_options *o, struct problem *p)
{
    const char *replicas = cli_value(c, "--replicas");
    uint64_t count = 0;

    *o = (struct convert_options){.code = cli_value(c, "--ec"),
                                  .cancels = has(c, "--cancel"),
                                  .resumes = has(c, "--resume") || has(c, "--unattended"),
                                  .flattens = has(c, "--flatten"),
                                  .is_unattended = has(c, "--unattended"),
                                  .is_dry = has(c, "--dry-run"),
                                  .is_background = has(c, "--background")};
    if ((o->code != NULL) + (replicas != NULL) + o->cancels + o->resumes != 1)
        return problem_set(p, PROBLEM_USAGE, "nothing_to_set",
                           "give exactly one of --ec K+M, --replicas N, --resume and --cancel");
    if (replicas != NULL &&
        cli_parse_count(replicas, "--replicas", 1, META_REPLICAS_MAX, &count, p) < 0)
        return -1;
    o->replicas = (uint32_t)count;
    return 0;
}

int cli_pool_convert(struct cli *c, struct problem *p)
{
    const struct transfer t = transfer_of(c);
    struct convert_options o;
    struct convert_result r;

    if (take_convert_options(c, &o, p) < 0 || pool_convert(&t, &o, &r, p) < 0)
        return -1;
    json_t *object =
        json_pack("{s:s, s:i, s:b, s:b, s:o}", "pool", t.from, "images_moved", (int)r.moved,
                  "background", r.is_background, "dry_run", o.is_dry, "needs_bytes",
                  r.is_planned ? json_integer((json_int_t)r.needs) : json_null());
    cli_print_json(c, object);
    if (r.is_background)
        warn_if_paused(c, "convert");
    json_decref(object);
    return 0;
}
