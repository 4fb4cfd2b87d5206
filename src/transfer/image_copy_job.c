/*
 * `skerry image copy --background`. The command creates an empty image under a temporary name, and
 * an *order*: a setting that says what to copy and how far the copy has come (meta/copy.h). The
 * leader's node starts `skerry jobs run` until the job is over (node/jobs.c). Such a *run* may die
 * at any time, or overlap with another. These rules make that safe:
 *
 * J1 The job lasts as long as its image has the temporary name. So a single command ends it, by
 *    renaming or deleting the image. No later job uses that name, so a late run cannot affect one.
 * J2 A run takes the image's write lease, and then increments the order's `turn`. Every change of
 *    an order is a compare-and-set. So earlier runs can neither write data nor record progress.
 * J3 Only snapshots are read. So a range that is written twice gets the same data both times.
 * J4 The order records that a source snapshot is fully copied before the destination gets its
 *    matching snapshot, and names the next source snapshot only after that. So the matching
 *    snapshot is correct, whichever run takes it, and however late.
 * J5 No other client can open the image, and the cluster state refuses every change of its data
 *    that the order does not need next (meta/apply/apply_copy.c).
 */

#include "transfer/image_io.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mutant.h"
#include "base/text.h"
#include "host/api.h"
#include "meta/convert.h"
#include "meta/copy.h"
#include "meta/lineage.h"

struct job {
    struct image_io io;
    struct image_ring from, to;
    struct image_new new;
    struct copy_order order;
    struct map_setting stored; /* the order as the cluster has stored it; an empty value: none */
};

static const struct map *job_map(const struct job *j)
{
    return client_map(j->io.way.net.client);
}

static void job_close(struct job *j)
{
    image_io_close(&j->io);
    image_ring_close(&j->from);
    image_ring_close(&j->to);
}

/* ---- The order ---- */

static bool order_load(struct job *j, const char *name)
{
    if (!copy_order_find(job_map(j), name, &j->order))
        return false;
    copy_order_write(&j->order, &j->stored);
    str_copy(j->new.name, sizeof(j->new.name), name);
    copy_unready_name(&j->order, j->new.temp_name);
    return true;
}

/* Stores the order with a compare-and-set, which fails if a later run has taken over (J2). */
static int order_store(struct job *j, struct problem *p)
{
    struct map_setting next;

    copy_order_write(&j->order, &next);
    const struct meta_command set = {.kind = META_SETTING_SET,
                                     .setting_set = {.name = next.name,
                                                     .value = next.value,
                                                     .was = j->stored.value,
                                                     .is_new = j->stored.value[0] == '\0'}};
    if (image_io_command(&j->io, &set, p) < 0)
        return -1;
    j->stored = next;
    return 0;
}

static int order_delete(struct job *j, struct problem *p)
{
    const struct meta_command set = {
        .kind = META_SETTING_SET,
        .setting_set = {.name = j->stored.name, .value = "", .was = j->stored.value}};

    return image_io_command(&j->io, &set, p) < 0 && j->io.call.result.code != -ESTALE ? -1 : 0;
}

/* Records the error in the order, for `skerry jobs`. It starts from the stored order, since
 * progress that was not saved may not be durable. */
static void order_record_error(struct job *j, const struct problem *error)
{
    struct problem ignored;

    if (error->kind == PROBLEM_INTERRUPTED || !copy_order_read(&j->stored, &j->order))
        return;
    snprintf(j->order.trouble, sizeof(j->order.trouble), "%.120s", error->message);
    order_store(j, &ignored);
}

/* ---- A run ---- */

static int snapshot_is_gone(struct problem *p)
{
    return problem_set(p, PROBLEM_NOT_FOUND, "no_snapshot",
                       "a snapshot that it needs was deleted, or moved by pool convert: cancel it");
}

static int save_progress(struct job *j, uint64_t done, struct problem *p)
{
    if (RULE(drain_before_note) && image_ring_drain(&j->to, p) < 0)
        return -1;
    if (done > j->order.done)
        j->order.trouble[0] = '\0';
    j->order.done = done;
    return order_store(j, p);
}

static int on_read(void *arg, struct image_piece *piece, struct problem *p)
{
    struct job *j = arg;

    if (image_copy_piece(&j->to, piece, j->order.since == 0, p) < 0)
        return -1;
    return image_io_note_is_due(&j->io) ? save_progress(j, piece->op.offset + piece->op.len, p) : 0;
}

static int copy_snapshot(struct job *j, const struct map_snapshot *s, struct problem *p)
{
    if (s->size > client_handle_size(j->to.handle) &&
        (image_new_grow(j->io.transfer, j->new.temp_name, s->size, p) < 0 ||
         image_io_await_size(&j->io, j->to.handle, s->size, p) < 0))
        return -1;
    if ((j->order.since != 0 && map_snapshot(job_map(j), j->order.since) == NULL) ||
        client_moment_open(j->io.way.net.client, s->image, s->id, &j->from.handle) != 0)
        return snapshot_is_gone(p);
    if (image_read_from(&j->from, j->order.done, true, j->order.since, p) < 0)
        return -1;
    client_handle_close(j->from.handle);
    return save_progress(j, s->size, p);
}

/* Gives the destination its snapshot of the same name and lineage, unless an earlier run did. The
 * order must already record that `s` is fully copied (J4). */
static int snapshot_destination(struct job *j, const struct map_snapshot *s, struct problem *p)
{
    uint32_t existing;

    if (client_snapshot_find(j->to.handle, s->name, &existing) != 0 &&
        (image_new_snapshot(j->io.transfer, j->new.temp_name, s->name, p) < 0 ||
         image_io_look(&j->io, p) < 0))
        return -1;
    /* Once the job is over, a snapshot of this name may be a user's (J1). */
    if (copy_unready_image(job_map(j), &j->order) == NULL)
        return problem_set(p, PROBLEM_NOT_FOUND, "job_not_found", "the job has ended meanwhile");
    return image_new_inherit(&j->io, j->to.handle, s->name, lineage_of(job_map(j), s),
                             s->has_known_origin, p);
}

static int begin_next_snapshot(struct job *j, uint64_t image, struct problem *p)
{
    const struct map_snapshot *next =
        copy_next_snapshot(job_map(j), image, j->order.moment, j->order.last);

    if (next == NULL && j->order.moment != j->order.last)
        return snapshot_is_gone(p);
    j->order.since = j->order.moment;
    j->order.moment = next != NULL ? next->id : 0;
    j->order.done = 0;
    return order_store(j, p);
}

static int copy_snapshots(struct job *j, struct problem *p)
{
    while (!copy_is_complete(&j->order)) {
        const struct map_snapshot *row = map_snapshot(job_map(j), j->order.moment);
        if (row == NULL || map_snapshot(job_map(j), j->order.last) == NULL)
            return snapshot_is_gone(p);
        const struct map_snapshot s = *row; /* the map may be freed during a wait */
        if (j->order.done < s.size && copy_snapshot(j, &s, p) < 0)
            return -1;
        if (j->order.with_snapshots && snapshot_destination(j, &s, p) < 0)
            return -1;
        if (begin_next_snapshot(j, s.image, p) < 0)
            return -1;
    }
    return 0;
}

/* Takes the write lease and increments the order's turn, which shuts out earlier runs (J2). The
 * handle is opened from a map in which the image has its temporary name, so the lease is refused if
 * the job has ended and a user has written to the image since. */
static int take_over(struct job *j, const struct map_image *image, struct problem *p)
{
    struct client_handle *to;

    if (client_moment_open(j->io.way.net.client, image->id, 0, &to) != 0)
        return problem_set(p, PROBLEM_FAILED, "deleted", "the image was deleted meanwhile");
    image_ring_open(&j->to, &j->io, to);
    image_ring_open(&j->from, &j->io, NULL);
    j->from.retire = on_read;
    j->from.arg = j;
    if (RULE(pen_of_copy) && image_io_take_lease(&j->io, to, p) < 0)
        return -1;
    j->order.turn++;
    return order_store(j, p);
}

static int run(struct job *j, const struct transfer *t, struct problem *p)
{
    if (image_io_open(&j->io, t, "copied", p) < 0 || image_io_look(&j->io, p) < 0)
        return -1;
    if (!order_load(j, t->to))
        return problem_set(p, PROBLEM_NOT_FOUND, "job_not_found",
                           "no image \"%.100s\" is being copied in the background", t->to);
    const struct map_image *image = copy_unready_image(job_map(j), &j->order);
    if (image == NULL)
        return order_delete(j, p);
    if (j->order.has_lost_data)
        return problem_set(p, PROBLEM_FAILED, "data_lost", "%s", j->order.trouble);
    const struct map_snapshot *last = map_snapshot(job_map(j), j->order.last);
    if (last != NULL)
        image_new_set_source(&j->new, job_map(j), last->image);
    j->io.gives_up = true; /* other background copies are queued behind this run */
    if (take_over(j, image, p) < 0) {
        /* After any other error, another run has taken over, and its order must stay. */
        if (p->kind == PROBLEM_TIMED_OUT)
            order_record_error(j, p);
        return -1;
    }
    if (copy_snapshots(j, p) == 0 && image_new_finish(&j->new, t, p) == 0)
        return order_delete(j, p);
    order_record_error(j, p);
    return -1;
}

int image_copy_run_job(const struct transfer *t, struct problem *p)
{
    struct job j = {0};

    const int result = run(&j, t, p);
    job_close(&j);
    return result;
}

/* ---- The command ---- */

static int check_names(const char *from, const char *name, struct problem *p)
{
    if (strchr(from, '@') == NULL) {
        problem_set(p, PROBLEM_USAGE, "usage", "only a snapshot can be copied in the background");
        problem_why(
            p,
            "the job may start much later, and writes during it would make the copy inconsistent");
        problem_action(p, "skerry snapshot create %.128s@NAME, and copy that", from);
        return -1;
    }
    if (strlen(name) > COPY_NAME_MAX)
        return problem_set(p, PROBLEM_USAGE, "invalid_name",
                           "\"%.80s\" is too long: at most %d characters", name, COPY_NAME_MAX);
    return 0;
}

/* Returns the snapshot with which the copy begins, or NULL with the problem if the image shrinks
 * between two of the snapshots to copy. */
static const struct map_snapshot *find_first_snapshot(const struct map *m,
                                                      const struct map_snapshot *last,
                                                      bool with_snapshots, struct problem *p)
{
    const struct map_snapshot *first =
        with_snapshots ? copy_next_snapshot(m, last->image, 0, last->id) : last;

    for (const struct map_snapshot *s = first, *next; s != last; s = next) {
        next = copy_next_snapshot(m, last->image, s->id, last->id);
        if (next->size < s->size) {
            image_copy_cannot_shrink(p);
            return NULL;
        }
    }
    return first;
}

static int create_job(struct job *j, const struct transfer *t, uint64_t *size, struct problem *p)
{
    const char *from = t->from, *name = t->to;
    const bool with_snapshots = t->with_snapshots;
    struct client_handle *h;

    if (check_names(from, name, p) < 0 || image_io_open(&j->io, t, "copied", p) < 0 ||
        image_io_find(&j->io, from, &h, p) < 0 || image_new_check_no_job(&j->io, name, p) < 0)
        return -1;
    order_load(j, name); /* loads a finished job's order, if any, which ours replaces */
    const struct map *m = job_map(j);
    const struct map_snapshot *last =
        map_snapshot_by_name(m, client_handle_id(h), strchr(from, '@') + 1);
    if (last == NULL || convert_owns_snapshot(last->name))
        return problem_set(p, PROBLEM_USAGE, "usage", "%.200s belongs to pool convert", from);
    const struct map_snapshot *first = find_first_snapshot(m, last, with_snapshots, p);
    if (first == NULL)
        return -1;
    image_new_set_source(&j->new, m, last->image);
    *size = last->size;
    j->order = (struct copy_order){.number = (uint32_t)m->image_last + 1,
                                   .last = last->id,
                                   .with_snapshots = with_snapshots,
                                   .moment = first->id};
    str_copy(j->order.name, sizeof(j->order.name), name);
    str_copy(j->new.name, sizeof(j->new.name), name);
    copy_unready_name(&j->order, j->new.temp_name);
    if (image_new_create_named(&j->new, t, first->size, p) < 0)
        return -1;
    int result = order_store(j, p);
    if (result < 0 && j->io.call.result.code == -ESTALE) { /* the old order was deleted meanwhile */
        j->stored.value[0] = '\0';
        result = order_store(j, p);
    }
    struct problem left; /* the order may have been stored despite the error */
    if (result < 0 && image_copy_cancel(t, name, j->new.temp_name, &left) < 0)
        problem_action(p, "see skerry jobs; if it shows no job: skerry image delete %s --yes",
                       j->new.temp_name);
    return result;
}

int image_copy_in_background(const struct transfer *t, struct transfer_result *out,
                             struct problem *p)
{
    struct job j = {0};

    if (target_is_client_host(&t->target)) {
        problem_set(p, PROBLEM_USAGE, "runs_on_a_node",
                    "a client host cannot start background jobs");
        problem_action(p, "leave out --background, or run it on a node");
        return -1;
    }
    const int result = create_job(&j, t, &out->size, p);
    job_close(&j);
    str_copy(out->temp_name, sizeof(out->temp_name), j.new.temp_name);
    return result;
}

/* Renames the image first, which ends the job (J1). A job that kept running while the image's
 * snapshots were deleted would produce a copy without them. */
int image_copy_cancel(const struct transfer *t, const char *name, const char *temp_name,
                      struct problem *p)
{
    const char *number = strrchr(temp_name, '.');
    struct copy_order o = {.number = number != NULL ? (uint32_t)strtoul(number + 1, NULL, 10) : 0};
    struct image_new dropped = {0};

    str_copy(o.name, sizeof(o.name), name);
    copy_dropped_name(&o, dropped.temp_name);
    if (image_new_rename(t, temp_name, dropped.temp_name, p) < 0)
        return -1;
    problem_set(p, PROBLEM_PARTIAL, "partial", "the job has ended, but its image is not deleted");
    if (!image_new_drop(&dropped, t, p))
        return -1;
    *p = (struct problem){0};
    return 0;
}
