/*
 * The commands `skerry backup` and `skerry standby`. The cluster's leader does the work: these
 * commands submit a job through the admin API, and poll it until it ends.
 */

#include "cli/cli.h"

#include <gnutls/gnutls.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "admin/body.h"
#include "backup/cluster/work.h"
#include "host/backup_key.h"
#include "backup/target/target.h"
#include "base/date.h"
#include "base/text.h"
#include "cli/backup/trials.h"
#include "cli/request.h"
#include "host/interrupt.h"
#include "io/wait.h"
#include "volume/bucket/document.h"

enum { POLL_MS_FIRST = 32, POLL_MS_MAX = 1000, POLL_FAILURES_MAX = 30 };

#define TARGET(action) "backup-targets/{name}" action

static bool has(const struct cli *c, const char *flag)
{
    return cli_value(c, flag) != NULL;
}

/* ---- Waiting for a job ---- */

/* The pause grows slowly, so that a command ends soon after its job. Ctrl-C ends it early. */
static int rest(long *ms, struct problem *p)
{
    const struct poller pause = poller_start((uint64_t)*ms, UINT64_MAX);

    poller_wait(&pause);
    *ms = *ms + *ms / 16 < POLL_MS_MAX ? *ms + *ms / 16 : POLL_MS_MAX;
    if (!interrupt_has_come())
        return 0;
    problem_set(p, PROBLEM_INTERRUPTED, "interrupted",
                "interrupted, but the job continues in the cluster");
    problem_action(p, "see skerry jobs");
    return -1;
}

static bool has_state(const json_t *job, const char *state)
{
    return strcmp(cli_text_of(job, "state"), state) == 0;
}

static int job_problem(const json_t *job, struct problem *p)
{
    const json_t *error = json_object_get(job, "error");
    enum problem_kind kind = PROBLEM_KIND_COUNT - 1;

    while (kind > PROBLEM_FAILED &&
           problem_exit_code(kind) != cli_number_of(error, NULL, "exit_code"))
        kind--;
    problem_of_json(p, kind, error);
    if (!has_state(job, "failed"))
        problem_why(p, "the job %s has not ended: the cluster keeps trying",
                    cli_text_of(job, "name"));
    return -1;
}

static void show_progress(const struct cli *c, const json_t *job, bool is_over)
{
    char size[32];

    if (c->json || !isatty(STDERR_FILENO))
        return;
    size_to_str(body_number(job, "moved_bytes", 0), size, sizeof(size));
    if (is_over)
        fputs("\r\033[K", stderr);
    else
        fprintf(stderr, "\r%s: %s, %ld %%, %s\033[K", cli_text_of(job, "name"),
                cli_text_of(job, "state"), cli_number_of(job, NULL, "percent"), size);
}

static bool is_awaited(const json_t *job)
{
    if (has_state(job, "waiting")) /* a timeout within the cluster passes by itself */
        return body_number(job, "failures", 0) > 0 &&
               cli_number_of(job, "error", "exit_code") == problem_exit_code(PROBLEM_TIMED_OUT);
    if (has_state(job, "queued")) /* a standby may be due again as soon as it has a point */
        return body_number(job, "every_seconds", 0) == 0 || body_number(job, "point", 0) == 0;
    return has_state(job, "running");
}

/* Replaces *job until its attempt has ended. */
static int await(const struct cli *c, json_t **job, struct problem *p)
{
    long pause_ms = POLL_MS_FIRST;
    json_t *now;

    interrupt_catch();
    for (int failures = 0; is_awaited(*job);) {
        show_progress(c, *job, false);
        if (rest(&pause_ms, p) < 0)
            return -1;
        if (cli_send(c, "GET backup-jobs/{name}", cli_text_of(*job, "name"), NULL, &now, p) == 0) {
            json_decref(*job);
            *job = now;
            failures = 0;
        } else if (p->kind == PROBLEM_NOT_FOUND || ++failures == POLL_FAILURES_MAX) {
            return -1;
        }
    }
    show_progress(c, *job, true);
    return body_number(*job, "failures", 0) > 0 ? job_problem(*job, p) : 0;
}

/* Orders a job of the target that the command names, and tells how it has ended. */
static int order(struct cli *c, const char *route, json_t *body, struct problem *p)
{
    json_t *job;

    if (cli_request(c, route, c->args[0], body, &job, p) < 0)
        return -1;
    const bool waits = !has(c, "--background");
    const int result = waits ? await(c, &job, p) : 0;
    if (result == 0 && !cli_print_json(c, job)) {
        if (waits && body_text(job, "result") != NULL)
            puts(cli_text_of(job, "result"));
        else
            printf("The job %s has begun: see skerry jobs.\n", cli_text_of(job, "name"));
    }
    json_decref(job);
    return result;
}

/* A body with the arguments behind the target's name. */
static json_t *body_with_names(const struct cli *c)
{
    json_t *body = json_object(), *names = json_array();

    for (int i = 1; i < c->args_count; i++)
        json_array_append_new(names, json_string(c->args[i]));
    if (c->args_count > 1)
        json_object_set(body, "names", names);
    json_decref(names);
    return body;
}

/* ---- Targets ---- */

static int add_credentials(const struct cli *c, json_t *body, struct problem *p)
{
    struct backup_credentials credentials;

    if (!has(c, "--credentials"))
        return 0;
    if (backup_credentials_read(cli_value(c, "--credentials"), &credentials, p) < 0)
        return -1;
    json_object_set_new(body, "access_key", json_string(credentials.access_key));
    json_object_set_new(body, "secret_key", json_string(credentials.secret_key));
    gnutls_memset(&credentials, 0, sizeof(credentials));
    return 0;
}

/* A new key is on the disk before anything is encrypted with it. */
static int add_key(const struct cli *c, json_t *body, struct problem *p)
{
    char digits[2 * BACKUP_KEY_SIZE + 1];
    struct backup_key key;

    if (has(c, "--key") == has(c, "--new-key")) {
        problem_set(p, PROBLEM_USAGE, "usage", "give either --new-key FILE or --key FILE");
        problem_action(p, "use --new-key for a new repository, and --key for one that exists");
        return -1;
    }
    if (has(c, "--new-key")) {
        backup_key_generate(&key);
        json_object_set_new(body, "create", json_true());
    }
    if ((has(c, "--key") ? backup_key_read(cli_value(c, "--key"), &key, p)
                         : backup_key_write(cli_value(c, "--new-key"), &key, p)) < 0)
        return -1;
    hex_encode(key.bytes, sizeof(key.bytes), digits, sizeof(digits));
    json_object_set_new(body, "key", json_string(digits));
    return 0;
}

int cli_backup_target_add(struct cli *c, struct problem *p)
{
    const char *new_key = cli_value(c, "--new-key");
    json_t *body = json_pack("{s:s, s:s}", "name", c->args[0], "url", c->args[1]), *job = NULL;

    if (cli_add_flags(c, "POST backup-targets", body, p) < 0 || add_credentials(c, body, p) < 0 ||
        add_key(c, body, p) < 0) {
        json_decref(body);
        return -1;
    }
    const int result =
        cli_send(c, "POST backup-targets", NULL, body, &job, p) < 0 ? -1 : await(c, &job, p);
    const bool is_refused = job != NULL
                                ? has_state(job, "failed")
                                : p->kind != PROBLEM_TIMED_OUT && p->kind != PROBLEM_UNREACHABLE;
    if (result < 0 && is_refused && new_key != NULL)
        unlink(new_key);
    if (result == 0 && !cli_print_json(c, job)) {
        printf("Added backup target %s.\n", c->args[0]);
        if (new_key != NULL)
            printf("Keep a copy of %s outside this cluster: without it, nothing can be restored.\n",
                   new_key);
    }
    if (result == 0)
        cli_backup_warn_of_flaws(c, true);
    json_decref(job);
    return result;
}

int cli_backup_target_set(struct cli *c, struct problem *p)
{
    json_t *body = json_object(), *reply;

    if (add_credentials(c, body, p) < 0) {
        json_decref(body);
        return -1;
    }
    if (cli_request(c, "PATCH " TARGET(""), c->args[0], body, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("Changed backup target %s.\n", c->args[0]);
    cli_backup_warn_of_flaws(c, true);
    json_decref(reply);
    return 0;
}

int cli_backup_target_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"NAME", "name", CLI_TEXT},           {"URL", "url", CLI_TEXT},
        {"POINTS", "points", CLI_NUMBER},     {"NEWEST", "newest_point", CLI_TEXT},
        {"STORED", "stored_bytes", CLI_SIZE}, {"WRITABLE", "writable", CLI_YESNO}};

    return cli_show_list(c, "backup-targets", columns, COUNT_OF(columns), NULL, NULL, p);
}

static void print_standing(const char *label, const json_t *job)
{
    const char *keep = body_text(json_object_get(job, "options"), "keep");
    char every[40], lag[40];

    if (!json_is_object(job))
        return;
    cli_say_time(cli_number_of(job, NULL, "every_seconds"), every, sizeof(every));
    cli_say_seconds(cli_number_of(job, NULL, "lag_seconds"), lag, sizeof(lag));
    if (body_number(job, "every_seconds", 0) != 0)
        cli_print_line(label, 15, "every %s%s%s; %s%s", every, keep != NULL ? ", keeping " : "",
                       keep != NULL ? keep : "", cli_text_of(job, "state"),
                       body_flag(job, "late") ? ", late" : "");
    else
        cli_print_line(label, 15, "being promoted");
    if (body_text(job, "good_as_of") != NULL)
        cli_print_line("", 15, "good as of %s, a lag of %s", cli_text_of(job, "good_as_of"), lag);
    if (body_number(job, "failures", 0) > 0)
        cli_print_line("", 15, "last error: %s",
                       cli_text_of(json_object_get(job, "error"), "message"));
    else if (body_text(job, "result") != NULL)
        cli_print_line("", 15, "%s", cli_text_of(job, "result"));
}

int cli_backup_target_show(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"name", "name", CLI_TEXT},           {"url", "url", CLI_TEXT},
        {"endpoint", "endpoint", CLI_TEXT},   {"writable", "writable", CLI_YESNO},
        {"points", "points", CLI_NUMBER},     {"damaged", "damaged_points", CLI_NUMBER},
        {"newest", "newest_point", CLI_TEXT}, {"stored", "stored_bytes", CLI_SIZE}};
    json_t *target;

    if (cli_send(c, "GET " TARGET(""), c->args[0], NULL, &target, p) < 0)
        return -1;
    if (!cli_print_json(c, target)) {
        cli_print_object(target, columns, COUNT_OF(columns));
        if (body_number(target, "refused_deletions", 0) > 0)
            cli_print_line("", 15, "the last pruning freed no space: %ld deletions were refused",
                           cli_number_of(target, NULL, "refused_deletions"));
        print_standing("schedule", json_object_get(target, "schedule"));
        print_standing("verification", json_object_get(target, "verification"));
        print_standing("standby", json_object_get(target, "standby"));
        cli_backup_print_trials(target);
    }
    json_decref(target);
    return 0;
}

/* ---- Restore points ---- */

static void print_unreadable(const json_t *object)
{
    const json_t *unreadable = json_object_get(object, "unreadable"), *range;
    long unlisted = cli_number_of(unreadable, NULL, "bytes");
    size_t i;

    json_array_foreach(json_object_get(unreadable, "ranges"), i, range)
    {
        /* As JSON, since a path may have control characters. */
        char *path =
            json_dumps(json_object_get(range, "path"), JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
        printf("unreadable: %s", cli_text_of(object, "name"));
        if (path != NULL && body_text(range, "path") != NULL)
            printf(", %s", path);
        else if (body_number(range, "file", 0) != 0)
            printf(", file number %ld", cli_number_of(range, NULL, "file"));
        printf(", %ld bytes at byte %ld\n", cli_number_of(range, NULL, "length"),
               cli_number_of(range, NULL, "offset"));
        unlisted -= cli_number_of(range, NULL, "length");
        free(path);
    }
    if (json_is_object(unreadable) && unlisted > 0)
        printf("unreadable: %s, %ld bytes more\n", cli_text_of(object, "name"), unlisted);
}

static int list_contents(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {
        {"NAME", "name", CLI_TEXT},       {"KIND", "kind", CLI_TEXT},
        {"POOL", "pool", CLI_TEXT},       {"SIZE", "size_bytes", CLI_SIZE},
        {"DATA", "data_bytes", CLI_SIZE}, {"AS OF", "time", CLI_TEXT}};
    uint64_t point;
    json_t *rows;

    if (cli_parse_count(cli_value(c, "--point"), "--point", 1, UINT32_MAX, &point, p) < 0 ||
        backup_point_contents(&c->target, c->args[0], point, &rows, p) < 0)
        return -1;
    if (!cli_print_json(c, rows)) {
        cli_print_table(rows, columns, COUNT_OF(columns));
        for (size_t i = 0; i < json_array_size(rows); i++)
            print_unreadable(json_array_get(rows, i));
    }
    json_decref(rows);
    return 0;
}

int cli_backup_list(struct cli *c, struct problem *p)
{
    static const struct cli_column columns[] = {{"POINT", "point", CLI_NUMBER},
                                                {"TIME", "time", CLI_TEXT},
                                                {"OBJECTS", "objects", CLI_NUMBER},
                                                {"STATE", "state", CLI_TEXT}};
    char path[CLI_PATH_MAX];
    json_t *job = NULL;

    if (has(c, "--point"))
        return list_contents(c, p);
    const bool has_failed = has(c, "--refresh") && (cli_send(c, "POST " TARGET("/refresh"),
                                                             c->args[0], NULL, &job, p) < 0 ||
                                                    await(c, &job, p) < 0);
    json_decref(job);
    cli_route_path(c, "GET " TARGET("/points"), c->args[0], path);
    return has_failed ? -1 : cli_show_list(c, path, columns, COUNT_OF(columns), NULL, NULL, p);
}

int cli_backup_run(struct cli *c, struct problem *p)
{
    if (order(c, "POST " TARGET("/run"), body_with_names(c), p) < 0)
        return -1;
    if (!has(c, "--background"))
        cli_backup_warn_of_flaws(c, false);
    return 0;
}

/* `job` is NULL if the schedule has ended. An unchanged schedule keeps its time. */
static void print_scheduled(const struct cli *c, const char *what, const json_t *job)
{
    if (job == NULL)
        printf("%s %s is no longer scheduled.\n", what, c->args[0]);
    else if (has_state(job, "waiting"))
        printf("%s %s is scheduled, and runs next at %s.\n", what, c->args[0],
               cli_text_of(job, "next"));
    else
        printf("%s %s is scheduled, and begins now: see skerry jobs.\n", what, c->args[0]);
}

/* `routes`: the one that sets a schedule, and the one that ends it. */
static int schedule(struct cli *c, const char *const routes[2], const char *what, struct problem *p)
{
    const bool ends = has(c, "--every") && strcmp(cli_value(c, "--every"), "none") == 0;
    json_t *reply;

    if ((ends ? cli_send(c, routes[1], c->args[0], NULL, &reply, p)
              : cli_request(c, routes[0], c->args[0], body_with_names(c), &reply, p)) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        print_scheduled(c, what, ends ? NULL : reply);
    json_decref(reply);
    return 0;
}

int cli_backup_schedule(struct cli *c, struct problem *p)
{
    static const char *const routes[] = {"POST " TARGET("/schedule"),
                                         "DELETE " TARGET("/schedule")};

    if (schedule(c, routes, "The backup to", p) < 0)
        return -1;
    if (has(c, "--lock"))
        cli_backup_warn_of_flaws(c, true);
    return 0;
}

int cli_backup_verify(struct cli *c, struct problem *p)
{
    static const char *const routes[] = {"POST " TARGET("/verify"), "DELETE " TARGET("/verify")};

    return has(c, "--every") ? schedule(c, routes, "The verification of", p)
                             : order(c, routes[0], NULL, p);
}

int cli_backup_prune(struct cli *c, struct problem *p)
{
    return order(c, "POST " TARGET("/prune"), NULL, p);
}

int cli_backup_forget(struct cli *c, struct problem *p)
{
    uint64_t point;

    if (cli_parse_count(c->args[1], "POINT", 1, UINT32_MAX, &point, p) < 0)
        return -1;
    if (has(c, "--yes"))
        return order(c, "POST " TARGET("/forget"), json_pack("{s:I}", "point", (json_int_t)point),
                     p);
    problem_set(p, PROBLEM_SAFETY, "needs_yes",
                "this deletes restore point %u of %.64s permanently", (unsigned)point, c->args[0]);
    problem_action(p, "add --yes");
    return -1;
}

int cli_backup_restore(struct cli *c, struct problem *p)
{
    const char *at = cli_value(c, "--at");
    int64_t at_ms = 0;

    if (at != NULL && (!date_parse(text_slice(at), &at_ms) || at_ms < 0)) {
        problem_set(p, PROBLEM_USAGE, "invalid_time", "--at: \"%.100s\" is not a time", at);
        problem_action(p, "write it as 2030-01-31T12:00:00Z, or with an offset such as +02:00");
        return -1;
    }
    json_t *body = body_with_names(c);
    if (at != NULL)
        json_object_set_new(body, "at_seconds", json_integer(at_ms / 1000));
    return order(c, "POST " TARGET("/restore"), body, p);
}

int cli_backup_work(struct cli *c, struct problem *p)
{
    return backup_work(&c->target, c->args[0], has(c, "--stuck"), p);
}

int cli_backup_try(struct cli *c, struct problem *p)
{
    return backup_try(&c->target, c->args[0], p);
}

/* ---- The standby ---- */

int cli_standby_follow(struct cli *c, struct problem *p)
{
    return order(c, "POST " TARGET("/follow"), NULL, p);
}

int cli_standby_demote(struct cli *c, struct problem *p)
{
    if (has(c, "--yes"))
        return order(c, "POST " TARGET("/demote"), NULL, p);
    problem_set(p, PROBLEM_SAFETY, "needs_yes",
                "this cuts off every writer of what is backed up to %.64s", c->args[0]);
    problem_action(p, "stop the clients, then add --yes");
    return -1;
}

int cli_standby_promote(struct cli *c, struct problem *p)
{
    long pause_ms = POLL_MS_FIRST;
    int result;

    interrupt_catch();
    while ((result = order(c, "POST " TARGET("/promote"), NULL, p)) < 0 && has(c, "--point") &&
           strcmp(p->code, "standby_behind") == 0) {
        if (pause_ms == POLL_MS_FIRST && !c->json)
            fprintf(stderr, "waiting: %s\n", p->message);
        if (rest(&pause_ms, p) < 0)
            return -1;
    }
    return result;
}
