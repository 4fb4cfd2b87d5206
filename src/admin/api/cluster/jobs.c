/* GET jobs: all background jobs (admin/jobs/job.h). */

#include "admin/internal.h"
#include "admin/jobs/watch.h"
#include "admin/json.h"
#include "volume/bucket/bucket.h"

static void append_job(void *arg, const struct job *job)
{
    struct admin_op *op = arg;

    if (job->is_over)
        return;
    const bool has_eta = job->eta_s != JOB_ETA_UNKNOWN && job->paused_ms == 0;
    const bool is_stalled = job_watch_is_stalled(op->admin->config.jobs, job);
    json_t *row =
        json_pack("{s:s, s:s, s:s}", "kind", job->kind->name, "name", job->name, "text", job->text);
    json_object_set_new(row, "percent",
                        job->percent != JOB_PERCENT_UNKNOWN ? json_integer(job->percent)
                                                            : json_null());
    json_object_set_new(row, "eta_seconds",
                        has_eta ? json_integer((json_int_t)job->eta_s) : json_null());
    json_object_set_new(row, "paused_since", admin_json_time(job->paused_ms / 1000));
    if (job->image != NULL)
        json_object_set_new(row, "image", json_string(job->image));
    json_object_set_new(row, "held_up_by", json_pack("s?", job->obstacle));
    json_object_set_new(row, "state", json_string(job_state_name(job_state(job, is_stalled))));
    json_array_append_new(op->rows, row);
}

/* The owner of one volume of buckets has answered. */
static void take_passes(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const struct map_volume *next = map_next_volume_of_buckets(m, op->u.ask.call.volume);
    const struct admin_config *c = &op->admin->config;
    const bool clocks_differ = meta_agreed_ms(meta_access(c->meta), loop_now(c->loop)) == 0;
    struct bucket_reply reply;

    if (admin_bucket_reply(op, &reply) >= 0) {
        const struct job_view view = {
            .map = m, .sweeps = reply.entries, .clocks_differ = clocks_differ};
        job_kind_visit(&job_kind_lifecycle, &view, append_job, op);
        job_kind_visit(&job_kind_bucket_deletion, &view, append_job, op);
    }
    if (next != NULL && op->u.ask.call.result == 0)
        admin_ask_again(op, next->id);
    else
        admin_answer(op, 200, json_incref(op->rows));
}

static void admin_jobs(struct admin_op *op)
{
    struct admin *a = op->admin;

    if (op->state == ADMIN_ASK) {
        take_passes(op);
        return;
    }
    const struct map_volume *buckets = map_volume_of_buckets(a->map);
    const struct job_view view = {.map = a->map,
                                  .room = op->osds->room,
                                  .probes = a->config.probes,
                                  .node_is_up = a->config.node_is_up,
                                  .arg = a->config.arg,
                                  .wall_ms = loop_wall_ms(a->config.loop)};
    op->rows = json_array();
    for (uint32_t k = 0; k < JOB_KINDS; k++)
        job_kind_visit(job_kinds[k], &view, append_job, op);
    if (buckets != NULL)
        admin_bucket_ask(op, buckets, &(struct bucket_request){.op = BUCKET_SWEEPS},
                         ADMIN_ASK_READ);
    else
        admin_answer(op, 200, json_incref(op->rows));
}

/* ---- Routes ---- */

const struct route jobs_routes[] = {
    {ROUTE(GET, "jobs", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listJobs",
     .summary = "List jobs", .lists = "Job", .start = admin_ask_osds, .finish = admin_jobs},
    {0},
};
