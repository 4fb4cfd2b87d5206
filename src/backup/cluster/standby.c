/*
 * The jobs of a standby cluster: following another cluster's backups, and promotion.
 *
 * A standby restores each new restore point into hidden images (*copies*). An extra copy holds the
 * manifest (plan.h) of the last complete point, and one command snapshots it together with the
 * others (*settles* them). So a promotion needs neither the source cluster nor the repository. If the
 * repository answers, though, the promotion first fetches its newest point.
 *
 * In a failback, the cluster's own images and volumes become the copies. Their description is
 * stored first, as point 0, so that a promotion at any time gives them back.
 */

#include "backup/cluster/plan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/cluster/master_keys.h"
#include "backup/cluster/origins.h"
#include "backup/cluster/remarks.h"
#include "backup/cluster/rights.h"
#include "backup/cluster/roster.h"
#include "base/pool.h"
#include "base/text.h"
#include "net/seal.h"

enum { MANIFEST_MAX = 256 << 20, ATTEMPTS_AT_A_POINT = 3 };

/* How long a promotion waits for a silent target: to learn of a newer point, and to fetch it. */
enum { LOOK_PATIENCE_MS = 5000, FETCH_PATIENCE_MS = 20000 };

#define MANIFEST_KEY "manifest"
#define OWN_POINT    UINT32_MAX /* what the manifest of point 0 is aimed at */

/* ---- The manifest ---- */

static int store_manifest(struct worker *w, const struct plan *plan, uint32_t pool,
                          struct problem *p)
{
    char *text = json_dumps(plan->manifest, JSON_COMPACT);
    const struct plan_item item = {.key = MANIFEST_KEY, .size = strlen(text), .pool = pool};
    /* From its start: an earlier worker may have stored another text for the same point. */
    int result = fill_aim(w, &item, 0, p) < 0 ? -1 : fill_aim(w, &item, w->job.aim, p);

    w->to.file = 0;
    for (uint64_t at = 0, len; at < item.size && result == 0; at += len) {
        struct image_piece *piece = image_ring_take(&w->to, p);
        len = item.size - at < IMAGE_PIECE ? item.size - at : IMAGE_PIECE;
        if (piece == NULL) {
            result = -1;
            break;
        }
        memcpy(piece->buf, text + at, len);
        image_ring_start(&w->to, piece, CLIENT_WRITE, at, len);
    }
    free(text);
    return result < 0 ? -1 : fill_done(w, &item, p);
}

static int on_manifest_chunk(void *arg, uint64_t key, const void *data, size_t len,
                             struct problem *p)
{
    (void)p;
    memcpy((char *)arg + key * BACKUP_CHUNK, data, len);
    return 0;
}

/* That of the last complete point. Without one, the plan stays empty. */
static int load_plan(struct worker *w, struct plan *out, struct problem *p)
{
    const struct map_image *copy = map_backup_copy(worker_map(w), w->job.id, MANIFEST_KEY);
    const struct map_snapshot *t =
        map_snapshot(worker_map(w), copy != NULL ? fill_base(worker_map(w), copy->id) : 0);

    if (t == NULL || t->size > MANIFEST_MAX)
        return 0;
    const size_t size = (size_t)t->size;
    char *text = mem_zalloc(size + BACKUP_CHUNK);
    const struct chunk_source source = {t->image, t->id, .put = on_manifest_chunk, .arg = text};
    const int result = chunks_read(w, &source, p) < 0
                           ? -1
                           : plan_make(json_loadb(text, size, 0, NULL), NULL, out, p);
    free(text);
    return result;
}

/* Calls `each` for every copy of the job, and says whether the plan has it. */
static int visit_copies(struct worker *w, const struct plan *plan,
                        int (*each)(struct worker *, const struct plan_item *, bool,
                                    struct problem *),
                        struct problem *p)
{
    uint32_t count;
    const uint64_t *ids = map_backup_copies_of(worker_map(w), w->job.id, &count);
    struct plan_item *copies = mem_zalloc((count + 1) * sizeof(*copies));
    int result = 0;

    for (uint32_t i = 0; i < count; i++) {
        const struct map_image *image = map_image(worker_map(w), ids[i]);
        str_copy(copies[i].key, sizeof(copies[i].key), strrchr(image->name, '.') + 1);
        copies[i].volume_kind = image->volume != 0 ? MAP_VOLUME_FILES : 0;
    }
    for (uint32_t i = 0; i < count && result == 0; i++) {
        const char *key = copies[i].key;
        result =
            each(w, &copies[i], plan_find(plan, key) != NULL || strcmp(key, MANIFEST_KEY) == 0, p);
    }
    free(copies);
    return result;
}

static bool is_unsettled(const struct worker *w, const char *key)
{
    const struct map_image *copy = map_backup_copy(worker_map(w), w->job.id, key);
    const struct map_note *note = copy != NULL ? map_note(worker_map(w), copy->id) : NULL;

    return copy == NULL || (note != NULL && (note->copy_moment != 0 || note->copy_since != 0));
}

static int drop_unplanned(struct worker *w, const struct plan_item *copy, bool is_planned,
                          struct problem *p)
{
    if (is_planned)
        return 0;
    return worker_command(
        w,
        (struct meta_command){.kind = META_BACKUP_DROP, .backup_drop = {WORKER_TURN(w), copy->key}},
        p);
}

static int take_back(struct worker *w, const struct plan_item *copy, bool is_planned,
                     struct problem *p)
{
    return is_planned && is_unsettled(w, copy->key) ? fill_aim(w, copy, 0, p) : 0;
}

/* ---- Failback ---- */

/* Their snapshots stay, and could not be read with unrelated master keys. */
static bool are_same_buckets(const struct worker *w, const struct plan *theirs,
                             const struct plan *own)
{
    return body_text(own->config, "s3_master_key") == NULL ||
           master_keys_are_related(w, own->config, theirs->config);
}

/* Lists the cluster's own images and volumes that the other site's plan lacks. */
static struct remark_names find_dropped(const struct plan *theirs, const struct plan *own)
{
    struct remark_names dropped = {0};

    for (uint32_t i = 0; i < own->count; i++) {
        if (plan_find(theirs, own->items[i].key) == NULL)
            remark_names_add(&dropped, own->items[i].source);
    }
    return dropped;
}

static int refuse_take_over(const struct plan *theirs, const struct plan *own, const char *name,
                            struct problem *p)
{
    const struct remark_names dropped = find_dropped(theirs, own);

    if (dropped.text[0] == '\0')
        problem_set(p, PROBLEM_SAFETY, "needs_yes",
                    "%.140s exists here, and may have writes that the other site lacks", name);
    else
        problem_set(p, PROBLEM_SAFETY, "needs_yes",
                    "following would delete here what the other site no longer has: %s%s",
                    dropped.text, dropped.left_out > 0 ? " and more" : "");
    problem_action(p, "add --yes to cut off the clients of all that the other site has taken over, "
                      "and follow it; the data stays as snapshots");
    return -1;
}

static int check_take_over(const struct worker *w, const struct plan *theirs,
                           const struct plan *own, struct problem *p)
{
    if (own->buckets_count > 0 && theirs->buckets_count > 0 && !are_same_buckets(w, theirs, own)) {
        problem_set(p, PROBLEM_EXISTS, "exists",
                    "a cluster has one set of buckets, and this one has its own");
        problem_action(p, "use a cluster without the volume %.40s as the standby",
                       own->items[0].name);
        return -1;
    }
    for (uint32_t i = 0; i < own->count && !body_flag(w->spec, "take_over"); i++) {
        const struct map_image *rival = plan_rival(worker_map(w), &own->items[i]);
        const struct map_note *note = rival != NULL ? map_note(worker_map(w), rival->id) : NULL;
        if (rival != NULL && (note == NULL || note->demoted == 0))
            return refuse_take_over(theirs, own, own->items[i].source, p);
    }
    return 0;
}

static int adopt(struct worker *w, const struct plan_item *items, uint32_t count, struct problem *p)
{
    struct meta_backup_adopted images[MAP_BUCKET_VOLUMES_MAX];

    for (uint32_t i = 0; i < count; i++) {
        const struct map_image *rival = plan_rival(worker_map(w), &items[i]);
        if (rival == NULL || map_backup_copy(worker_map(w), w->job.id, items[i].key) != NULL)
            return 0; /* an earlier worker has done it */
        images[i] = (struct meta_backup_adopted){items[i].key, rival->id};
        if (run_freeze(w, images[i].image, p) < 0)
            return -1;
    }
    return worker_command(w,
                          (struct meta_command){.kind = META_BACKUP_ADOPT,
                                                .backup_adopt = {WORKER_TURN(w), images, count}},
                          p);
}

/* `own` is point 0, if an earlier worker has stored it. */
static int take_over(struct worker *w, const struct plan *theirs, struct plan *own,
                     struct problem *p)
{
    const bool is_stored = own->manifest != NULL;
    json_t *config;

    if (!is_stored) {
        if (describe_cluster(w, &config, p) < 0)
            return -1;
        json_t *manifest =
            json_pack("{s:I, s:o, s:o}", "time_ms", (json_int_t)loop_wall_ms(w->io.loop), "config",
                      config, "objects", origins_find_replaced(w, theirs));
        if (plan_make(manifest, NULL, own, p) < 0)
            return -1;
    }
    if (own->count == 0 || check_take_over(w, theirs, own, p) < 0)
        return own->count == 0 ? 0 : -1;
    const struct map_image *first = plan_rival(worker_map(w), &own->items[0]);
    w->job.aim = OWN_POINT;
    if (!is_stored && (store_manifest(w, own, first != NULL ? first->pool : 0, p) < 0 ||
                       fill_settle(w, own, p) < 0))
        return -1;
    for (uint32_t i = 0, count; i < own->count; i += count) {
        count = i < own->buckets_count ? own->buckets_count : 1;
        if (adopt(w, &own->items[i], count, p) < 0)
            return -1;
    }
    return 0;
}

/* ---- Following ---- */

/* Records that a point is damaged, if the problem says so. One that was pruned meanwhile is not: a
 * fresh list no longer has it. `object`: as for worker_record_damage(). Returns -1. */
static int fail_at(struct worker *w, uint64_t point, uint32_t object, const struct problem *p)
{
    struct problem ignored;

    if (backup_error_is_loss(p)) {
        worker_refresh_points(w, &ignored);
        worker_record_damage(w, point, object);
    }
    return -1;
}

/* The first point of a failback ends the cluster's own images and volumes that it lacks. */
static void remark_on_dropped(struct worker *w, const struct plan *next, const struct plan *own)
{
    const struct remark_names dropped = find_dropped(next, own);

    remark_names(w, "Deleted as at the other site, and kept only as snapshots", &dropped);
}

static int fill_changed(struct worker *w, const struct plan *next, const struct plan *last,
                        struct problem *p)
{
    struct fill_order *orders = mem_zalloc((next->count + 1) * sizeof(*orders));
    uint32_t count = 0, object;

    for (const struct plan_item *item = next->items; item < next->items + next->count; item++) {
        const struct plan_item *before = last->point != 0 ? plan_find(last, item->key) : NULL;
        const bool is_same = before != NULL && before->size == item->size &&
                             memcmp(&before->index, &item->index, sizeof(item->index)) == 0 &&
                             !is_unsettled(w, item->key);
        if (!is_same)
            orders[count++] = (struct fill_order){item, before != NULL ? &before->index : NULL};
    }
    const int result = fill_items(w, orders, count, NULL, &object, p);
    free(orders);
    return result < 0 ? fail_at(w, next->point, object, p) : 0;
}

static int advance(struct worker *w, struct plan *next, const struct plan *last, struct problem *p)
{
    w->job.aim = next->point;
    if (worker_report(w, p) < 0 || plan_place(w, next, p) < 0 || fill_changed(w, next, last, p) < 0)
        return -1;
    if (rights_follow_removals(w, last, next, p) < 0 ||
        store_manifest(w, next, next->count > 0 ? next->items[0].pool : 0, p) < 0 ||
        fill_settle(w, next, p) < 0)
        return -1;
    if (last->point == 0)
        remark_on_dropped(w, next, last);
    return visit_copies(w, next, drop_unplanned, p);
}

static bool has_doubtful_copy(const struct worker *w)
{
    uint32_t count;
    const uint64_t *ids = map_backup_copies_of(worker_map(w), w->job.id, &count);

    for (uint32_t i = 0; i < count; i++) {
        const struct map_note *note = map_note(worker_map(w), ids[i]);
        if (note != NULL && note->copy_since != 0)
            return true;
    }
    return false;
}

/* A point that was begun is finished first, if it is still there: or a slow link would never end one. */
static int load_next(struct worker *w, struct backup_point **out, struct problem *p)
{
    uint64_t newest;

    *out = NULL;
    if (w->job.aim > w->job.point && w->job.aim != OWN_POINT &&
        w->job.failures < ATTEMPTS_AT_A_POINT &&
        backup_point_load(w->repo, w->job.aim, out, p) == 0)
        return 0;
    if (backup_points_poll(w->repo, has_doubtful_copy(w) ? 0 : w->job.point, &newest, p) < 0)
        return -1;
    return newest == 0 || backup_point_load(w->repo, newest, out, p) == 0
               ? 0
               : fail_at(w, newest, 0, p);
}

/* The standby goes on, but its operator is to know before a disaster. */
static int check_promotable(const struct worker *w, const struct plan *plan, struct problem *p)
{
    if (plan_check_names(worker_map(w), plan, p) == 0)
        return 0;
    problem_why(p, "the other site's could not be promoted");
    problem_action(p, "rename or delete this cluster's");
    return -1;
}

/* When this cluster stopped its writers. 0: they run, or that is no longer known. */
static uint64_t demoted_ms(const struct map *m)
{
    uint64_t time_ms = 0;
    bool is_demoted = false;

    for (uint32_t i = 0; i < m->notes_count; i++)
        is_demoted = is_demoted || m->notes[i].demoted != 0;
    for (const struct map_backup_job *j = m->backup_jobs; j < m->backup_jobs + m->backup_jobs_count;
         j++) {
        if (j->kind == MAP_BACKUP_DEMOTE && j->made_ms > time_ms)
            time_ms = j->made_ms;
    }
    return is_demoted ? time_ms : 0;
}

/* After a switch of sites, a point from before the other one took over would undo what this one wrote. */
static bool is_outdated(const struct worker *w, const struct backup_point *point)
{
    return body_flag(point->config, ROSTER_OUTDATED) ||
           (w->job.point == 0 && point->time_ms < (int64_t)demoted_ms(worker_map(w)));
}

/* Brings the copies to this point, which it frees. `next` gets the point's plan. */
static int move_to(struct worker *w, struct backup_point *point, struct plan *next,
                   struct problem *p)
{
    json_t *manifest = plan_manifest_of(point);
    const uint64_t run = point->run;
    struct plan last = {0};

    backup_point_free(point);
    json_object_set_new(manifest, "owner", json_string(backup_repo_owner(w->repo)));
    if (plan_make(manifest, NULL, next, p) < 0)
        return fail_at(w, run, 0, p);
    if (worker_refresh_points(w, p) < 0)
        return -1;
    int result = load_plan(w, &last, p);
    if (result < 0 && backup_error_is_loss(p)) {
        plan_free(&last); /* then every copy is compared */
        result = 0;
    }
    if (result == 0 && w->job.point == 0)
        result = take_over(w, next, &last, p);
    if (result == 0)
        result = advance(w, next, &last, p);
    plan_free(&last);
    return result;
}

/* `plan` gets that of the point which the standby has afterwards. */
static int follow(struct worker *w, struct plan *plan, struct problem *p)
{
    struct backup_point *point;

    if (worker_open_repo(w, false, p) < 0 || load_next(w, &point, p) < 0)
        return -1;
    if (point != NULL && is_outdated(w, point)) {
        backup_point_free(point);
        point = NULL;
    }
    if (point == NULL && w->job.point == 0)
        return 0;
    if ((point != NULL ? move_to(w, point, plan, p) : load_plan(w, plan, p)) < 0)
        return -1;
    remark_on_plan(w, plan);
    origins_remark(w, plan);
    return check_promotable(w, plan, p);
}

/* Was the command itself refused, before the job had changed anything? */
static bool is_refused_at_once(const struct worker *w, const struct problem *p)
{
    uint32_t copies;

    map_backup_copies_of(worker_map(w), w->job.id, &copies);
    return w->job.due_ms == MAP_BACKUP_DUE_NOW && w->job.good_ms == 0 && copies == 0 &&
           (p->kind == PROBLEM_SAFETY || p->kind == PROBLEM_EXISTS ||
            strcmp(p->code, "pool_not_found") == 0);
}

int job_follow(struct worker *w, struct problem *p)
{
    struct plan plan = {0};
    const int result = follow(w, &plan, p);

    /* Without retries, the state ends the job. */
    w->retries = result == 0 || !is_refused_at_once(w, p);
    if (w->job.point != 0)
        snprintf(w->result, sizeof(w->result), "The standby has restore point %u.", w->job.point);
    else
        snprintf(w->result, sizeof(w->result), "The standby waits for a new restore point.");
    plan_free(&plan);
    return result;
}

/* ---- Promotion ---- */

static int thaw_all(struct worker *w, struct problem *p)
{
    for (uint32_t i = 0; i < worker_map(w)->notes_count;) {
        const struct map_note *note = &worker_map(w)->notes[i];
        const struct meta_command thaw = {
            .kind = META_BACKUP_FREEZE, .backup_freeze = {WORKER_TURN(w), note->id, .thaws = true}};
        if (note->demoted == 0)
            i++;
        else if (worker_command(w, thaw, p) < 0)
            return -1;
    }
    return 0;
}

static int fetch(struct worker *w, uint64_t run, struct problem *p)
{
    struct backup_point *point;
    struct plan plan = {0};

    w->patience_ms = FETCH_PATIENCE_MS;
    if (backup_point_load(w->repo, run, &point, p) < 0)
        return fail_at(w, run, 0, p);
    if (is_outdated(w, point)) {
        backup_point_free(point);
        return 0;
    }
    const int result = move_to(w, point, &plan, p);
    plan_free(&plan);
    return result;
}

/*
 * Fetches the repository's newest point; *newer gets its number, if the standby lacked it. A
 * repository that is gone is no obstacle, but a point that is there and cannot be fetched is.
 */
static int catch_up(struct worker *w, uint64_t *newer, struct problem *p)
{
    w->patience_ms = LOOK_PATIENCE_MS;
    if (worker_open_repo(w, false, p) == 0 &&
        backup_points_poll(w->repo, w->job.point, newer, p) == 0 &&
        (*newer == 0 || fetch(w, *newer, p) == 0))
        return 0;
    const struct problem cause = *p;
    if (worker_must_stop(w, p))
        return -1;
    if (*newer == 0 || backup_error_is(p, BACKUP_UNREACHABLE) ||
        backup_error_is(p, BACKUP_NO_REPOSITORY)) {
        worker_remark(w, "The repository cannot be read (%s), and may have newer points.",
                      cause.code);
        return image_ring_abandon(&w->to, p);
    }
    problem_set(p, PROBLEM_SAFETY, "newer_point",
                "the standby has restore point %u, and cannot fetch the newer point %" PRIu64,
                w->job.point, *newer);
    problem_why(p, "%s", cause.message);
    problem_action(p, "correct that, or add --now to promote point %u", w->job.point);
    return -1;
}

static void remark_on_newer(struct worker *w, uint64_t seen)
{
    uint32_t count;
    const struct map_backup_point *points =
        map_backup_points_of(worker_map(w), w->job.target, &count);
    const uint64_t listed = count > 0 ? (uint32_t)points[count - 1].id : 0;
    const uint64_t newest = listed > seen ? listed : seen;

    if (w->job.point != 0 && newest > w->job.point)
        worker_remark(w, "The newer point %" PRIu64 " was not fetched.", newest);
}

static int promote(struct worker *w, struct plan *plan, struct problem *p)
{
    uint64_t newer = 0;

    if (w->job.point != 0 && !body_flag(w->spec, "now") && !plan_is_being_published(w) &&
        catch_up(w, &newer, p) < 0)
        return -1;
    remark_on_newer(w, newer);
    if (load_plan(w, plan, p) < 0 || visit_copies(w, plan, take_back, p) < 0 ||
        (plan->manifest != NULL && plan_publish(w, plan, p) < 0))
        return -1;
    if (plan->point != 0)
        origins_remark(w, plan);
    return thaw_all(w, p);
}

int job_promote(struct worker *w, struct problem *p)
{
    struct plan plan = {0};
    const int result = promote(w, &plan, p);
    char time[REMARK_TIME_SIZE];

    remark_time(plan.point_ms, time);
    if (plan.point != 0)
        snprintf(w->result, sizeof(w->result),
                 "Promoted: this cluster serves restore point %u, of %s.", plan.point, time);
    else
        snprintf(w->result, sizeof(w->result), "This cluster serves its own data again.");
    plan_free(&plan);
    return result;
}
