/* `skerry jobs`: lists, pauses, resumes and cancels the cluster's background jobs. */

#include <stdio.h>
#include <string.h>

#include "admin/jobs/job.h"
#include "cli/request.h"
#include "transfer/transfer.h"

static void print_job(const json_t *job)
{
    const json_t *percent = json_object_get(job, "percent"),
                 *eta = json_object_get(job, "eta_seconds");
    const char *since = cli_text_of(job, "paused_since");
    char done[24] = "", left[64] = "";

    if (json_is_integer(percent))
        snprintf(done, sizeof(done), " (%lld %%)", (long long)json_integer_value(percent));
    if (json_is_integer(eta)) {
        snprintf(left, sizeof(left), "; done in about ");
        cli_say_seconds(json_integer_value(eta), left + strlen(left), sizeof(left) - strlen(left));
    }
    if (since[0] != '\0')
        snprintf(left, sizeof(left), "; paused since %.30s", since);
    cli_print_line(cli_text_of(job, "name"), 12, "%s%s%s", cli_text_of(job, "text"), done, left);
}

int cli_jobs(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_api(c, "GET", "jobs", NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply)) {
        for (size_t i = 0; i < json_array_size(reply); i++)
            print_job(json_array_get(reply, i));
        if (json_array_size(reply) == 0)
            printf("nothing\n");
    }
    json_decref(reply);
    return 0;
}

/* ---- Pausing ---- */

int cli_jobs_pause(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_send(c, "POST jobs/{name}/pause", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("%s is paused until skerry jobs resume %s.\n", c->args[0], c->args[0]);
    json_decref(reply);
    return 0;
}

int cli_jobs_resume(struct cli *c, struct problem *p)
{
    json_t *reply;

    if (cli_send(c, "POST jobs/{name}/resume", c->args[0], NULL, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        printf("%s is resumed.\n", c->args[0]);
    json_decref(reply);
    return 0;
}

/* ---- Cancelling ---- */

static bool can_be_cancelled(const json_t *job)
{
    const struct job_kind *kind = job_kind_find(cli_text_of(job, "kind"));

    return kind != NULL && kind->cancel.done != NULL &&
           (!kind->cancel.drops_image || json_object_get(job, "image") != NULL);
}

/* Appends a command that cancels only this job, if there is one. */
static void add_exact_command(const json_t *job, char dst[PROBLEM_TEXT_MAX])
{
    const struct job_kind *kind = job_kind_find(cli_text_of(job, "kind"));
    const size_t len = strlen(dst), left = PROBLEM_TEXT_MAX - len;

    if (kind->cancel.drops_image)
        snprintf(dst + len, left, ", or run skerry jobs cancel %s", cli_text_of(job, "image"));
    else if (kind == &job_kind_drain_node)
        snprintf(dst + len, left, ", or run skerry node drain %s --undo", cli_text_of(job, "name"));
    else if (kind == &job_kind_drain_osd)
        snprintf(dst + len, left, ", or run skerry osd in %s", cli_text_of(job, "name"));
    else if (kind == &job_kind_bucket_deletion)
        snprintf(dst + len, left, ", or run skerry bucket delete %s --cancel",
                 cli_text_of(job, "name"));
}

/* Images, pools and nodes may have the same name. NULL with the problem. */
static const json_t *find_job(const json_t *jobs, const char *name, struct problem *p)
{
    const json_t *found = NULL;

    for (size_t i = 0; i < json_array_size(jobs); i++) {
        const json_t *job = json_array_get(jobs, i);
        const char *image = cli_text_of(job, "image");
        if (strcmp(cli_text_of(job, "name"), name) != 0 &&
            (image[0] == '\0' || strcmp(image, name) != 0))
            continue;
        if (found == NULL || !can_be_cancelled(found)) {
            found = job;
        } else if (can_be_cancelled(job)) {
            char action[PROBLEM_TEXT_MAX] = "wait until one has finished";
            add_exact_command(found, action);
            add_exact_command(job, action);
            problem_set(p, PROBLEM_USAGE, "ambiguous", "two jobs are named \"%.100s\"", name);
            problem_action(p, "%s", action);
            return NULL;
        }
    }
    if (found == NULL) {
        problem_set(p, PROBLEM_NOT_FOUND, "job_not_found", "there is no job \"%.100s\"", name);
        problem_action(p, "list the jobs with skerry jobs");
    }
    return found;
}

/* Replaces each {} of a struct job_cancel's text. */
static const char *expand(const char *text, const char *name, char dst[JOB_TEXT_MAX])
{
    dst[0] = '\0';
    while (*text != '\0') {
        const char *gap = strchrnul(text, '{');
        const size_t len = strlen(dst);
        snprintf(dst + len, JOB_TEXT_MAX - len, "%.*s%s", (int)(gap - text), text,
                 *gap != '\0' ? name : "");
        text = *gap != '\0' ? gap + strlen("{}") : gap;
    }
    return dst;
}

/* `kind` is NULL if the node is newer than this program. */
static int refuse(const struct job_kind *kind, const char *name, struct problem *p)
{
    const struct job_cancel how = kind != NULL ? kind->cancel : (struct job_cancel){0};
    char text[JOB_TEXT_MAX];

    problem_set(p, PROBLEM_USAGE, "not_possible", "%s",
                expand(how.refusal != NULL ? how.refusal : "{} cannot be cancelled", name, text));
    if (how.why != NULL)
        problem_why(p, "%s", expand(how.why, name, text));
    if (how.action != NULL)
        problem_action(p, "%s", expand(how.action, name, text));
    else if (kind != NULL && kind->pause != NULL)
        problem_action(p, "it can be paused: skerry jobs pause %s", kind->pause);
    else
        problem_action(p, "wait until skerry jobs no longer shows it");
    return -1;
}

static int send_cancel(struct cli *c, const struct job_cancel *how, const json_t *job,
                       json_t **reply, struct problem *p)
{
    const char *name = cli_text_of(job, "name");

    if (how->drops_image) {
        const struct transfer t = {.target = c->target};
        if (image_copy_cancel(&t, name, cli_text_of(job, "image"), p) < 0)
            return -1;
        *reply = json_pack("{s:s}", "name", name);
        return 0;
    }
    json_t *body = how->body != NULL ? json_loads(how->body, 0, NULL) : NULL;
    return cli_send(c, how->route, strchr(how->route, '{') != NULL ? name : NULL, body, reply, p);
}

static int cancel(struct cli *c, const json_t *job, struct problem *p)
{
    const struct job_kind *kind = job_kind_find(cli_text_of(job, "kind"));
    const char *name = cli_text_of(job, "name");
    char text[JOB_TEXT_MAX];
    json_t *reply;

    if (!can_be_cancelled(job))
        return refuse(kind, name, p);
    if (send_cancel(c, &kind->cancel, job, &reply, p) < 0)
        return -1;
    if (!cli_print_json(c, reply))
        puts(expand(kind->cancel.done, name, text));
    json_decref(reply);
    return 0;
}

int cli_jobs_cancel(struct cli *c, struct problem *p)
{
    json_t *jobs;

    if (cli_api(c, "GET", "jobs", NULL, &jobs, p) < 0)
        return -1;
    const json_t *job = find_job(jobs, c->args[0], p);
    const int result = job != NULL ? cancel(c, job, p) : -1;
    json_decref(jobs);
    return result;
}
