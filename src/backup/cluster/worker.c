#include "backup/cluster/worker.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "admin/api/backup/backup.h"
#include "admin/json.h"
#include "backup/cluster/work.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "host/interrupt.h"
#include "io/whole_file.h"
#include "net/seal.h"

enum { REPORT_MS = 2000, DOUBT_MS = 1000, POLL_MS = 20, CA_FILE_MAX = 1 << 20 };

/* ---- Talking to the cluster ---- */

/* Prints a dot if the cluster or the target has done something. The node ends a worker that prints
 * nothing for long (node/jobs.c). */
static void on_heartbeat(struct loop_timer *timer)
{
    struct worker *w = container_of(timer, struct worker, heartbeat);
    const struct backup_counters moved =
        w->target != NULL ? backup_target_counters(w->target) : (struct backup_counters){0};
    const uint64_t advanced =
        w->io.replies - w->reports + moved.requests + moved.bytes_sent + moved.bytes_received;

    if (advanced > w->advanced && write(STDOUT_FILENO, ".", 1) == 1)
        w->advanced = advanced;
    loop_timer_start(w->io.loop, timer, loop_now(w->io.loop) + REPORT_MS * NS_PER_MS);
}

static int submit(struct worker *w, const struct meta_command *command, struct problem *p)
{
    const int result = image_io_command(&w->io, command, p);

    w->is_dismissed |= w->io.call.result.code == -ECANCELED;
    return result;
}

int worker_command(struct worker *w, struct meta_command command, struct problem *p)
{
    if (submit(w, &command, p) < 0)
        return -1;
    return image_io_await_revision(&w->io, w->io.call.result.revision, p);
}

int worker_together(struct worker *w, struct image_step *steps, uint32_t count, struct problem *p)
{
    const int result = image_io_together_shown(&w->io, steps, count, p);

    for (const struct image_step *s = steps; s < steps + count; s++) {
        if (s->result.code == -ECANCELED) {
            w->is_dismissed = true;
            return image_step_check(s, p);
        }
    }
    return result;
}

int worker_report(struct worker *w, struct problem *p)
{
    const double done =
        w->steps > 0 ? ((double)w->steps_done + w->step_part) / (double)w->steps : 0;
    const struct backup_counters moved =
        w->target != NULL ? backup_target_counters(w->target) : (struct backup_counters){0};

    w->reported_ns = loop_now(w->io.loop);
    w->reports++;
    return submit(
        w,
        &(struct meta_command){
            .kind = META_BACKUP_PROGRESS,
            .backup_progress = {WORKER_TURN(w), .percent = done < 1 ? (uint32_t)(100 * done) : 100,
                                .aim = w->job.aim,
                                .bytes = moved.bytes_sent + moved.bytes_received}},
        p);
}

int worker_tick(struct worker *w, struct problem *p)
{
    if (w->job.turn == 0 || loop_now(w->io.loop) - w->reported_ns < REPORT_MS * NS_PER_MS)
        return 0;
    return worker_report(w, p);
}

void worker_remark(struct worker *w, const char *format, ...)
{
    char sentence[sizeof(w->remarks)];
    const size_t len = strlen(w->remarks);
    va_list args;

    va_start(args, format);
    vsnprintf(sentence, sizeof(sentence), format, args);
    va_end(args);
    snprintf(w->remarks + len, sizeof(w->remarks) - len, " %.398s", sentence);
}

bool worker_must_stop(const struct worker *w, const struct problem *p)
{
    return w->is_dismissed || interrupt_has_come() || p->kind == PROBLEM_INTERRUPTED;
}

/* ---- The repository ---- */

static int await_target(void *arg, int fd, struct problem *p)
{
    struct worker *w = arg;
    struct pollfd done = {.fd = fd, .events = POLLIN};
    uint64_t bytes = UINT64_MAX, moved_ns = 0;

    /* The loop must run even if the target always answers at once. */
    do {
        if (image_io_rest(&w->io, 0, p) < 0 || worker_tick(w, p) < 0)
            return -1;
        const struct backup_counters moved = backup_target_counters(w->target);
        if (moved.bytes_sent + moved.bytes_received != bytes)
            moved_ns = loop_now(w->io.loop);
        bytes = moved.bytes_sent + moved.bytes_received;
        if (w->patience_ms != 0 && loop_now(w->io.loop) - moved_ns > w->patience_ms * NS_PER_MS &&
            poll(&done, 1, 0) <= 0)
            return backup_fail(p, BACKUP_UNREACHABLE, "the target gave no answer for %" PRIu64 " s",
                               w->patience_ms / 1000);
    } while (poll(&done, 1, POLL_MS) <= 0);
    return 0;
}

/* `plain` gets the key's digits, and the S3 secret behind them. */
static int take_key(struct worker *w, char plain[SEAL_LONG_PLAIN_MAX + 1], struct problem *p)
{
    const struct map_backup_target *t = map_backup_target(worker_map(w), w->job.target);
    char digits[BACKUP_KEY_DIGITS + 1] = "";

    if (t == NULL)
        return problem_set(p, PROBLEM_NOT_FOUND, "backup_target_not_found",
                           "the backup target was removed");
    str_copy(w->sealed, sizeof(w->sealed), t->sealed);
    if (seal_open(&w->io.way.keys, t->name, t->sealed, plain, SEAL_LONG_PLAIN_MAX + 1))
        snprintf(digits, sizeof(digits), "%.*s", BACKUP_KEY_DIGITS, plain);
    const bool is_key = hex_decode(digits, w->key.bytes, sizeof(w->key.bytes));
    gnutls_memset(digits, 0, sizeof(digits));
    if (is_key)
        return 0;
    problem_set(p, PROBLEM_FAILED, "key_not_readable",
                "the target's key is not sealed with this node's secret");
    problem_action(p, "remove the target, and add it again with its key file");
    return -1;
}

static int open_location(struct worker *w, const json_t *location, const char *secret,
                         struct problem *p)
{
    const char *ca_file = api_text_of(location, "ca_file");
    struct backup_target_config config = {.url = api_text_of(location, "url"),
                                          .rate = body_number(location, "bytes_per_second", 0),
                                          .endpoint = body_text(location, "endpoint"),
                                          .region = body_text(location, "region"),
                                          .cluster = w->owner};
    struct backup_credentials *credentials = &config.credentials;
    char *ca = NULL;
    size_t len;

    if (!str_copy(credentials->access_key, BACKUP_CREDENTIAL_SIZE,
                  api_text_of(location, "access_key")) ||
        !str_copy(credentials->secret_key, BACKUP_CREDENTIAL_SIZE, secret))
        return problem_set(p, PROBLEM_USAGE, "invalid_value", "the credentials are too long");
    const int error = ca_file[0] != '\0' ? whole_file_read(ca_file, CA_FILE_MAX, &ca, &len) : 0;
    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "no_file", "the node cannot read %.200s: %s", ca_file,
                           strerror(-error));
    config.ca_pem = ca;
    const int result = backup_target_open(&config, &w->target, p);
    gnutls_memset(credentials, 0, sizeof(*credentials));
    free(ca);
    return result;
}

/* This takes the key, and contacts nobody. */
static int open_target(struct worker *w, bool is_needed, struct problem *p)
{
    char plain[SEAL_LONG_PLAIN_MAX + 1];

    if (take_key(w, plain, p) < 0)
        return -1;
    json_t *location =
        json_loads(map_backup_target(worker_map(w), w->job.target)->location, 0, NULL);
    const int result = is_needed ? open_location(w, location, plain + BACKUP_KEY_DIGITS, p) : 0;
    gnutls_memset(plain, 0, sizeof(plain));
    json_decref(location);
    return result;
}

struct backup_repo_config worker_repo_config(struct worker *w)
{
    return (struct backup_repo_config){
        .target = w->target, .key = w->key, .await = await_target, .arg = w, .doubt_ms = DOUBT_MS};
}

static int open_or_create(struct worker *w, bool creates, struct problem *p)
{
    /* A promotion does not depend on its target, and so has not opened it yet. */
    if (w->target == NULL && open_target(w, true, p) < 0)
        return -1;
    const struct backup_repo_config config = worker_repo_config(w);
    struct problem ignored;

    if (!creates)
        return backup_repo_open(&config, &w->repo, p);
    if (backup_repo_create(&config, w->owner, &w->repo, p) == 0)
        return 0;
    /* An earlier worker may have created it. */
    return p->kind == PROBLEM_EXISTS && w->job.turn > 1 &&
                   backup_repo_open(&config, &w->repo, &ignored) == 0 &&
                   strcmp(backup_repo_owner(w->repo), w->owner) == 0
               ? 0
               : -1;
}

/* Only a job can record the ID. Commands that just read a repository compare it too. */
static int check_identity(struct worker *w, struct problem *p)
{
    const struct map_backup_target *t = map_backup_target(worker_map(w), w->job.target);
    char id[MAP_BACKUP_REPOSITORY_SIZE];

    if (t == NULL)
        return 0;
    hex_encode(backup_repo_id(w->repo), BACKUP_ID_SIZE, id, sizeof(id));
    const bool is_new = t->repository[0] == '\0';
    const bool is_replaced = !is_new && strcmp(t->repository, id) != 0;
    const struct meta_command identify = {.kind = META_BACKUP_IDENTIFY,
                                          .backup_identify = {WORKER_TURN(w), id}};
    if (w->job.turn != 0 && (is_new || is_replaced != t->is_replaced) &&
        worker_command(w, identify, p) < 0)
        return -1;
    if (!is_replaced)
        return 0;
    problem_set(p, PROBLEM_FAILED, "backup_replaced",
                "%.200s holds another repository than when the target was added", w->target->url);
    problem_action(p, "put the old one back; to use this one, remove the target and add it again");
    return -1;
}

/* So the repository's lists keep the points that the cluster has seen, even if it has gone back. */
static void expect_points(struct worker *w)
{
    uint32_t count;
    const struct map_backup_point *rows =
        map_backup_points_of(worker_map(w), w->job.target, &count);
    struct backup_points seen = {.points = mem_zalloc((count + 1) * sizeof(*seen.points)),
                                 .count = count};

    for (uint32_t i = 0; i < count; i++)
        seen.points[i] = (struct backup_retained){
            .run = (uint32_t)rows[i].id,
            .time_ms = (int64_t)rows[i].time_ms,
            .summary = json_pack("{s:I, s:b}", "objects", (json_int_t)rows[i].objects, "partial",
                                 rows[i].is_partial)};
    backup_points_expect(w->repo, &seen);
}

int worker_open_repo(struct worker *w, bool creates, struct problem *p)
{
    if (open_or_create(w, creates, p) < 0 || check_identity(w, p) < 0)
        return -1;
    expect_points(w);
    return 0;
}

int worker_record_points(struct worker *w, const struct backup_points *list, bool is_verified,
                         struct problem *p)
{
    struct meta_backup_listed *points = mem_zalloc(MAP_BACKUP_POINTS_MAX * sizeof(*points));
    uint32_t count = 0;

    for (size_t i = list->count > MAP_BACKUP_POINTS_MAX ? list->count - MAP_BACKUP_POINTS_MAX : 0;
         i < list->count && list->points[i].run <= UINT32_MAX; i++) {
        const struct backup_retained *x = &list->points[i];
        points[count++] =
            (struct meta_backup_listed){.run = (uint32_t)x->run,
                                        .objects = (uint32_t)body_number(x->summary, "objects", 0),
                                        .time_ms = x->time_ms > 0 ? (uint64_t)x->time_ms : 0,
                                        .is_partial = body_flag(x->summary, "partial"),
                                        .is_damaged = damage_affects(x)};
    }
    const int result = worker_command(
        w,
        (struct meta_command){
            .kind = META_BACKUP_LIST,
            .backup_list = {WORKER_TURN(w), points, count, list->stored_bytes,
                            .is_foreign = strcmp(backup_repo_owner(w->repo), w->owner) != 0,
                            .is_verified = is_verified}},
        p);
    free(points);
    return result;
}

int worker_refresh_points(struct worker *w, struct problem *p)
{
    struct backup_points list;

    if (backup_points_list(w->repo, &list, p) < 0)
        return -1;
    const int result = worker_record_points(w, &list, false, p);
    backup_points_deinit(&list);
    return result;
}

static int job_open(struct worker *w, struct problem *p)
{
    str_copy(w->result, sizeof(w->result), "Read the list of restore points.");
    const bool creates = body_flag(w->spec, "create");
    if ((creates && trial_before_creation(w, p) < 0) || worker_open_repo(w, creates, p) < 0)
        return -1;
    return worker_refresh_points(w, p);
}

/* ---- One attempt ---- */

static struct worker *worker_new(const struct target *node)
{
    struct worker *w = mem_zalloc(sizeof(*w));

    w->transfer = (struct transfer){.target = *node, .is_quiet = true};
    image_ring_open(&w->from, &w->io, NULL);
    image_ring_open(&w->pages, &w->io, NULL);
    image_ring_open(&w->to, &w->io, NULL);
    return w;
}

static int worker_connect(struct worker *w, struct problem *p)
{
    if (image_io_open(&w->io, &w->transfer, "", p) < 0 || image_io_look(&w->io, p) < 0)
        return -1;
    w->io.gives_up = true; /* or a pool that is down would hold up the others */
    uuid_encode(worker_map(w)->cluster, w->owner);
    return 0;
}

static void worker_free(struct worker *w)
{
    backup_repo_close(w->repo);
    backup_target_close(w->target);
    image_io_close(&w->io);
    image_ring_close(&w->from);
    image_ring_close(&w->pages);
    image_ring_close(&w->to);
    json_decref(w->spec);
    gnutls_memset(&w->key, 0, sizeof(w->key));
    free(w);
}

static int begin(struct worker *w, const char *name, struct problem *p)
{
    const struct map_backup_job *j = map_backup_job_by_name(worker_map(w), name);
    const uint32_t id = j != NULL ? j->id : UINT32_MAX;

    if (worker_command(w, (struct meta_command){.kind = META_BACKUP_BEGIN, .backup_begin = {id}},
                       p) < 0)
        return -1;
    j = map_backup_job(worker_map(w), id);
    if (j == NULL || j->turn != w->io.call.result.id)
        return problem_set(p, PROBLEM_FAILED, "changed", "another worker has the job now");
    w->job = *j;
    w->spec = json_loads(j->spec, 0, NULL);
    w->reported_ns = loop_now(w->io.loop);
    return 0;
}

/* Rows hold ASCII, so that they can be cut anywhere. */
static void append_ascii(char *dst, size_t size, const char *text)
{
    size_t len = strlen(dst);

    for (; *text != '\0' && len + 1 < size; text++)
        dst[len++] = (char)(*text >= ' ' && *text <= '~' ? *text : '?');
    dst[len] = '\0';
}

/* In bytes; 0: not known. getrusage() would give the peak of the node that has spawned the worker. */
static uint64_t peak_memory(void)
{
    static const char label[] = "VmHWM:";
    FILE *status = fopen("/proc/self/status", "re");
    uint64_t kib = 0;
    char line[256];

    if (status == NULL)
        return 0;
    while (fgets(line, sizeof(line), status) != NULL) {
        if (strncmp(line, label, strlen(label)) == 0)
            kib = strtoull(line + strlen(label), NULL, 10);
    }
    fclose(status);
    return kib << 10;
}

static int end(struct worker *w, const struct problem *outcome, struct problem *p)
{
    char message[MAP_BACKUP_MESSAGE_SIZE] = "", action[MAP_BACKUP_ACTION_SIZE] = "";
    char stats[MAP_BACKUP_STATS_SIZE];
    const struct backup_counters moved =
        w->target != NULL ? backup_target_counters(w->target) : (struct backup_counters){0};

    append_ascii(message, sizeof(message),
                 outcome->kind != PROBLEM_NONE ? outcome->message : w->result);
    append_ascii(message, sizeof(message), outcome->why[0] != '\0' ? ": " : "");
    append_ascii(message, sizeof(message), outcome->why);
    append_ascii(message, sizeof(message),
                 outcome->kind != PROBLEM_NONE && w->remarks[0] != '\0' ? "." : "");
    append_ascii(message, sizeof(message), w->remarks);
    append_ascii(action, sizeof(action), outcome->action);
    snprintf(stats, sizeof(stats),
             "{\"requests\":%" PRIu64 ",\"sent_bytes\":%" PRIu64 ",\"received_bytes\":%" PRIu64
             ",\"chunks\":%" PRIu64 ",\"memory_bytes\":%" PRIu64 "}",
             moved.requests, moved.bytes_sent, moved.bytes_received, w->chunks, peak_memory());
    return submit(
        w,
        &(struct meta_command){.kind = META_BACKUP_END,
                               .backup_end = {WORKER_TURN(w), outcome->kind, outcome->code, message,
                                              action, stats, w->point_made,
                                              w->retries || outcome->kind == PROBLEM_TIMED_OUT,
                                              w->is_as_scheduled}},
        p);
}

static int attempt(struct worker *w, struct problem *p)
{
    static int (*const jobs[MAP_BACKUP_KIND_LAST + 1])(struct worker *, struct problem *) = {
        [MAP_BACKUP_OPEN] = job_open,     [MAP_BACKUP_RUN] = job_run,
        [MAP_BACKUP_VERIFY] = job_verify, [MAP_BACKUP_RESTORE] = job_restore,
        [MAP_BACKUP_FOLLOW] = job_follow, [MAP_BACKUP_PROMOTE] = job_promote,
        [MAP_BACKUP_DEMOTE] = job_run,    [MAP_BACKUP_PRUNE] = job_prune,
        [MAP_BACKUP_FORGET] = job_prune};
    struct problem outcome = {0};

    w->retries = w->job.every_s != 0;
    if (open_target(w, w->job.kind != MAP_BACKUP_PROMOTE, &outcome) == 0 &&
        jobs[w->job.kind](w, &outcome) == 0) {
        outcome = (struct problem){0};
        w->steps_done = w->steps = 1;
    }
    if (outcome.kind != PROBLEM_NONE && worker_must_stop(w, &outcome)) {
        *p = outcome;
        return -1;
    }
    return worker_report(w, p) < 0 ? -1 : end(w, &outcome, p);
}

static int end_as_stuck(struct worker *w, struct problem *p)
{
    struct problem outcome;

    problem_set(&outcome, PROBLEM_FAILED, "worker_stuck",
                "the job's worker made no progress, and was ended");
    problem_action(&outcome, "check the target, and the leader's mounts and log");
    w->retries = w->job.every_s != 0 || (w->job.kind == MAP_BACKUP_RESTORE && w->job.aim != 0);
    return end(w, &outcome, p);
}

int backup_work(const struct target *node, const char *job, bool was_stuck, struct problem *p)
{
    struct worker *w = worker_new(node);
    int result = worker_connect(w, p) < 0 ? -1 : begin(w, job, p);

    if (result == 0) {
        loop_timer_init(&w->heartbeat, on_heartbeat);
        on_heartbeat(&w->heartbeat);
        result = was_stuck ? end_as_stuck(w, p) : attempt(w, p);
        loop_timer_stop(w->io.loop, &w->heartbeat);
    }
    worker_free(w);
    return result;
}

/* ---- A voter's trial ---- */

static int try_named(struct worker *w, const char *name, struct problem *p)
{
    const struct map_backup_target *t = map_backup_target_by_name(worker_map(w), name);
    struct problem opening;

    if (t == NULL)
        return problem_set(p, PROBLEM_NOT_FOUND, "backup_target_not_found",
                           "there is no backup target \"%.100s\"", name);
    w->job.target = t->id;
    return trial_by_voter(w, open_target(w, true, &opening) < 0 ? &opening : NULL, p);
}

int backup_try(const struct target *node, const char *target, struct problem *p)
{
    struct worker *w = worker_new(node);
    const int result = worker_connect(w, p) < 0 ? -1 : try_named(w, target, p);

    worker_free(w);
    return result;
}

/* ---- A point's contents ---- */

static json_t *json_contents(const struct backup_point *point)
{
    json_t *list = json_array();

    for (size_t i = 0; i < point->objects_count; i++) {
        const struct backup_object *o = &point->objects[i];
        const json_t *info = o->description.info;
        const uint64_t data_bytes = backup_index_chunks(&o->index) * BACKUP_CHUNK;
        json_array_append_new(
            list,
            json_pack("{s:o, s:O?, s:s, s:s, s:o, s:I, s:o}", "name", problem_text(o->name),
                      "unreadable", json_object_get(info, "unreadable"), "kind",
                      api_text_of(info, "kind"), "pool", api_text_of(info, "pool"), "size_bytes",
                      o->description.is_image ? json_integer((json_int_t)o->description.size)
                                              : json_null(),
                      "data_bytes", (json_int_t)data_bytes, "time",
                      admin_json_time(body_number(json_object_get(info, "snapshot"), "time_ms", 0) /
                                      1000)));
    }
    return list;
}

static int open_by_name(struct worker *w, const char *name, struct problem *p)
{
    const struct map_backup_target *t = map_backup_target_by_name(worker_map(w), name);

    if (t == NULL)
        return problem_set(p, PROBLEM_NOT_FOUND, "backup_target_not_found",
                           "there is no backup target \"%.100s\"", name);
    w->job.target = t->id;
    return open_target(w, true, p) < 0 ? -1 : worker_open_repo(w, false, p);
}

int worker_inspect(const struct target *node, const char *target,
                   int (*use)(struct worker *w, void *arg, struct problem *p), void *arg,
                   struct problem *p)
{
    struct worker *w = worker_new(node);
    const int result =
        worker_connect(w, p) < 0 || open_by_name(w, target, p) < 0 ? -1 : use(w, arg, p);

    worker_free(w);
    return result;
}

struct contents_call {
    uint64_t run;
    json_t **out;
};

static int load_contents(struct worker *w, void *arg, struct problem *p)
{
    const struct contents_call *call = arg;
    struct backup_point *point;

    if (backup_point_load(w->repo, call->run, &point, p) < 0)
        return -1;
    *call->out = json_contents(point);
    backup_point_free(point);
    return 0;
}

int backup_point_contents(const struct target *node, const char *target, uint64_t run, json_t **out,
                          struct problem *p)
{
    return worker_inspect(node, target, load_contents, &(struct contents_call){run, out}, p);
}
