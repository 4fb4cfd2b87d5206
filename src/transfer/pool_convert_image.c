/*
 * Moves a batch of images, or one volume, to the new pool. An image's snapshots are copied first,
 * while clients keep writing. Then the image is *frozen* (made read-only), the remaining changes are
 * copied, and the copy replaces it. V3 to V5 are rules of meta/apply/apply_convert.c.
 *
 * Each step is taken for the whole batch at once, so that the commands share entries of Raft's log.
 * Only the data is copied image by image. An item that fails, or cannot move yet, takes no more steps.
 */

#include "transfer/pool_convert.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "admin/in_use.h"
#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "meta/convert.h"
#include "transfer/volume_read.h"

/* A volume's clients wait during its final copy. So its changes are first copied in up to
 * ROUNDS_MAX rounds, until one takes less than ROUND_MS. If the last round takes ROUND_MS_MAX or
 * more, the volume does not move. */
enum { ROUND_MS = 1000, ROUND_MS_MAX = CONVERT_HOLD_S * 1000 * 2 / 3, ROUNDS_MAX = 8 };

static int changed(struct problem *p)
{
    return problem_set(
        p, PROBLEM_FAILED, "changed",
        "the image or a snapshot was deleted meanwhile, or another command is converting it");
}

/* ---- The cluster ---- */

int convert_open(struct convert *k, const struct transfer *t, struct problem *p)
{
    const int result = image_io_open(&k->io, t, "copied", p);

    image_ring_open(&k->from, &k->io, NULL);
    image_ring_open(&k->to, &k->io, NULL);
    image_ring_open(&k->pages, &k->io, NULL);
    return result;
}

void convert_close(struct convert *k)
{
    image_io_close(&k->io);
    image_ring_close(&k->from);
    image_ring_close(&k->to);
    image_ring_close(&k->pages);
}

int convert_query_space(const struct transfer *t, const char *pool, struct convert_space *out,
                        struct problem *p)
{
    char path[600];
    json_t *reply;

    api_path(path, sizeof(path), "pools", pool);
    if (api_request(&t->target, "GET", path, NULL, &reply, p) < 0)
        return -1;
    const json_t *bytes = json_object_get(reply, "free_bytes");
    out->free_bytes = json_is_integer(bytes) ? (uint64_t)json_integer_value(bytes) : UINT64_MAX;
    out->is_freeing = api_number_of(reply, NULL, "freeing_bytes") > 0;
    json_decref(reply);
    return 0;
}

int convert_query_clients(const struct transfer *t, json_t **clients, struct problem *p)
{
    return api_request(&t->target, "GET", "possible-clients", NULL, clients, p);
}

/* ---- The batch ---- */

void convert_add(struct convert *k, const struct map_image *i)
{
    check(k->count < IMAGE_STEPS_MAX &&
          (k->count == 0 || (i->volume == 0 && !k->items->is_volume)));
    struct convert_item *x = &k->items[k->count++];

    *x = (struct convert_item){.image = i->id, .is_volume = i->volume != 0};
    map_subject(convert_map(k), i, x->name);
}

/* Returns the next item after `x` that is still on its way, or with NULL the first. */
static struct convert_item *next_item(struct convert *k, struct convert_item *x)
{
    for (x = x != NULL ? x + 1 : k->items; x < k->items + k->count; x++) {
        if (x->result == 0)
            return x;
    }
    return NULL;
}

static void fail_all(struct convert *k, const struct problem *p)
{
    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;) {
        x->result = -1;
        x->problem = *p;
    }
}

static void leave(struct convert_item *x, const char *why)
{
    x->result = 1;
    str_copy(x->why_left, sizeof(x->why_left), why);
}

static struct image_step *step_of(struct convert *k, const struct convert_item *x)
{
    return &k->steps[x - k->items];
}

static void plan_command(struct convert *k, const struct convert_item *x,
                         struct meta_command command)
{
    *step_of(k, x) = (struct image_step){.kind = IMAGE_STEP_COMMAND, .command = command};
}

/* Takes the steps that are planned. With `may_wait`, a refusal is no failure if it is temporary,
 * because somebody else is using or changing the image. */
static void take_steps(struct convert *k, bool may_wait)
{
    image_io_together(&k->io, k->steps, k->count);
    for (struct convert_item *x = k->items; x < k->items + k->count; x++) {
        struct image_step *s = step_of(k, x);
        if (s->kind == IMAGE_STEP_NONE)
            continue;
        s->kind = IMAGE_STEP_NONE;
        if (may_wait && (s->result.code == -ESTALE || s->result.code == -EBUSY)) {
            leave(x, s->result.message);
            x->left_for = s->result.reason;
            x->is_open = s->result.reason == REASON_HAS_CLIENTS;
        } else {
            x->result = image_step_check(s, &x->problem);
        }
    }
}

/* Refreshes the map, and fails the items that it lacks. */
static void look(struct convert *k)
{
    struct problem p;

    if (next_item(k, NULL) != NULL && image_io_look(&k->io, &p) < 0)
        fail_all(k, &p);
    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;) {
        if (map_image(convert_map(k), x->image) == NULL)
            x->result = changed(&x->problem);
    }
}

/* ---- Copying one snapshot ---- */

/* Writes a piece to the copy, and now and then saves the progress. Pieces arrive in order, so once
 * the writes are drained, the copy is complete up to this piece's end. */
static int on_read(void *arg, struct image_piece *piece, struct problem *p)
{
    struct convert *k = arg;
    const struct convert_item *x = k->copying;
    const uint64_t end = piece->op.offset + piece->op.len;
    const struct meta_command so_far = {
        .kind = META_CONVERT_COPIED,
        .convert_copied = {
            .image = x->image,
            .ticket = x->ticket,
            .done = x->is_volume ? (piece->op.file << META_FILE_SHIFT) + end / k->object_size : end,
            .is_partial = true}};

    if (image_copy_piece(&k->to, piece, k->since == 0, p) < 0)
        return -1;
    if (x->snapshot == 0 || !image_io_note_is_due(&k->io))
        return 0;
    return image_ring_drain(&k->to, p) < 0 ? -1 : image_io_command(&k->io, &so_far, p);
}

/* Opens the source and the destination from the same map. Sets *done to how far an earlier run has
 * copied this snapshot. */
static int open_handles(struct convert *k, struct convert_item *x, uint64_t *done,
                        struct problem *p)
{
    struct client *client = k->io.way.net.client;
    const struct map *m = convert_map(k);
    const struct map_image *i = map_image(m, x->image), *copy = map_image(m, x->ticket >> 32);
    const struct map_note *note = map_note(m, x->ticket >> 32);

    k->since = note != NULL ? note->copy_since : 0;
    x->snapshot = note != NULL ? note->copy_moment : 0;
    *done = note != NULL ? note->copy_done : 0;
    if (i == NULL || copy == NULL || convert_ticket(copy->id, copy->epoch) != x->ticket ||
        client_moment_open(client, i->id, x->snapshot, &k->from.handle) != 0 ||
        client_moment_open(client, copy->id, 0, &k->to.handle) != 0)
        return changed(p);
    k->copying = x;
    k->from.file = k->to.file = 0;
    k->object_size = map_pool(m, i->pool)->object_size;
    x->size = k->io.total = client_handle_size(k->from.handle);
    return 0;
}

/* Zeroes the copy beyond x->size, where it may have data from a time when the image was larger. */
static int clear_tail(struct convert *k, const struct convert_item *x, struct problem *p)
{
    const uint64_t end = client_handle_size(k->to.handle);
    struct image_piece *piece = end > x->size ? image_ring_take(&k->to, p) : NULL;

    if (piece != NULL)
        image_ring_start(&k->to, piece, CLIENT_ZERO, x->size, end - x->size);
    return piece != NULL || end <= x->size ? 0 : -1;
}

static int copy_from(struct convert *k, const struct convert_item *x, uint64_t done,
                     struct problem *p)
{
    const struct volume_delta delta = {x->image, x->snapshot, k->since};

    if (done > 0 && !k->io.transfer->is_quiet)
        printf("  going on at %s %" PRIu64 "\n", x->is_volume ? "file" : "byte",
               x->is_volume ? done >> META_FILE_SHIFT : done);
    const int result = x->is_volume ? volume_read_from(&k->from, &k->pages, &delta, done, p)
                                    : image_read_from(&k->from, done, true, k->since, p);
    return result < 0 || clear_tail(k, x, p) < 0 ? -1 : image_ring_drain(&k->to, p);
}

/* Adds the snapshot's name to a read error, and returns -1. Overwriting the image's block would not
 * help, since the snapshot keeps the bad one. The snapshot may be the conversion's own. */
static int name_unreadable(const struct convert *k, const struct convert_item *x, struct problem *p)
{
    const struct map_snapshot *t = map_snapshot(convert_map(k), x->snapshot);

    if (t != NULL && problem_has_reason(p, REASON_DATA_UNREADABLE)) {
        const struct problem error = *p;
        problem_set(p, error.kind, "read_failed", "snapshot %s: %.200s", t->name, error.message);
        problem_reason(p, REASON_DATA_UNREADABLE);
        problem_action(p, "see skerry health explain DATA_UNREADABLE; also delete the image's "
                          "snapshots " CONVERT_SNAPSHOT_PREFIX "N, and run the command again");
    }
    return -1;
}

/*
 * After a failed copy, frees the rings for the other items. That waits for the writes in flight.
 * Frozen images must not wait, so they stay in their pool instead.
 */
static void give_up_copy(struct convert *k, const struct convert_item *failed)
{
    struct problem interrupted;

    if (failed->is_frozen || next_item(k, NULL) == NULL) {
        for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;)
            leave(x, "another image of its batch could not be copied");
    } else if (image_ring_abandon(&k->from, &interrupted) < 0 ||
               image_ring_abandon(&k->to, &interrupted) < 0) {
        fail_all(k, &interrupted);
    } else {
        client_handle_close(k->from.handle);
        client_handle_close(k->to.handle);
    }
}

/* Copies the snapshot that the copy is aimed at. If none is left, x->snapshot becomes 0, and the image
 * itself is copied if it is frozen. */
static void copy_delta(struct convert *k, struct convert_item *x)
{
    uint64_t done;

    x->result = open_handles(k, x, &done, &x->problem);
    if (x->result < 0)
        return;
    if ((x->snapshot != 0 || (x->is_frozen && RULE(last_copy))) &&
        copy_from(k, x, done, &x->problem) < 0) {
        x->result = name_unreadable(k, x, &x->problem);
        give_up_copy(k, x);
        return;
    }
    client_handle_close(k->from.handle);
    client_handle_close(k->to.handle);
}

/* ---- Rounds of copying ---- */

static struct convert_item *next_behind(struct convert *k, struct convert_item *x)
{
    do
        x = next_item(k, x);
    while (x != NULL && !x->is_behind);
    return x;
}

/* Takes over the destination images, and fences the writes of earlier runs (V3). */
static void claim_destinations(struct convert *k)
{
    for (struct convert_item *x = NULL; (x = next_behind(k, x)) != NULL;)
        plan_command(
            k, x,
            (struct meta_command){.kind = META_CONVERT_AIM, .convert_aim = {.image = x->image}});
    take_steps(k, false);
    for (struct convert_item *x = NULL; (x = next_behind(k, x)) != NULL;) {
        const uint64_t ticket = step_of(k, x)->result.id;
        *step_of(k, x) = (struct image_step){
            .kind = IMAGE_STEP_FENCE, .image = ticket >> 32, .epoch = (uint32_t)ticket};
    }
    take_steps(k, false);
    for (struct convert_item *x = NULL; (x = next_behind(k, x)) != NULL;)
        x->ticket = convert_ticket(step_of(k, x)->image, (uint32_t)step_of(k, x)->result.id);
}

/* Each round copies one more snapshot of each item that is behind. */
static void copy_deltas(struct convert *k)
{
    while (next_behind(k, NULL) != NULL) {
        claim_destinations(k);
        for (struct convert_item *x = NULL; (x = next_behind(k, x)) != NULL;)
            copy_delta(k, x);
        for (struct convert_item *x = NULL; (x = next_behind(k, x)) != NULL;) {
            x->is_behind = x->snapshot != 0;
            if (x->is_behind)
                plan_command(k, x,
                             (struct meta_command){
                                 .kind = META_CONVERT_COPIED,
                                 .convert_copied = {.image = x->image, .ticket = x->ticket}});
        }
        take_steps(k, false);
    }
}

/* ---- While the images are in use ---- */

static struct meta_command thaw_command(uint64_t image)
{
    return (struct meta_command){.kind = META_CONVERT_FREEZE,
                                 .convert_freeze = {.image = image, .thaw = true}};
}

int convert_thaw(struct convert *k, uint64_t image, struct problem *p)
{
    const struct meta_command thaw = thaw_command(image);

    return image_io_command(&k->io, &thaw, p);
}

/* The map may change with each command, so this goes by IDs and not by places. */
int convert_thaw_all(struct convert *k, uint32_t pool, struct problem *p)
{
    uint64_t *frozen = mem_zalloc((convert_map(k)->notes_count + 1) * sizeof(*frozen));
    const struct map *m = convert_map(k);
    uint32_t count = 0;
    int result = 0;

    for (const struct map_note *note = m->notes; note < m->notes + m->notes_count; note++) {
        const struct map_image *i = note->frozen != 0 ? map_image(m, note->id) : NULL;
        if (i != NULL && i->pool == pool && convert_moves(i))
            frozen[count++] = i->id;
    }
    for (uint32_t n = 0; n < count && result == 0; n++)
        result = convert_thaw(k, frozen[n], p);
    free(frozen);
    return result;
}

static uint32_t count_own_snapshots(const struct map *m, uint64_t image)
{
    uint32_t count = 0;

    for (const struct map_snapshot *t = m->snapshots; t < m->snapshots + m->snapshots_count; t++)
        count += t->image == image && convert_owns_snapshot(t->name);
    return count;
}

/* Takes a snapshot of each item and copies up to it, while clients keep writing. The conversion's
 * older snapshots are deleted once a newer one is copied. So if an item has several, they are copied
 * first, and failing runs do not pile up more. */
static void copy_in_use(struct convert *k)
{
    char snapshot[META_NAME_MAX];

    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;)
        plan_command(k, x, thaw_command(x->image));
    take_steps(k, false);
    look(k);
    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;)
        x->is_behind = count_own_snapshots(convert_map(k), x->image) > 1;
    if (next_behind(k, NULL) != NULL) {
        copy_deltas(k);
        look(k);
    }
    const struct map *m = convert_map(k);
    snprintf(snapshot, sizeof(snapshot), CONVERT_SNAPSHOT_PREFIX "%" PRIu64, m->image_last);
    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;) {
        map_subject(m, map_image(m, x->image), x->name);
        *step_of(k, x) =
            (struct image_step){.kind = IMAGE_STEP_SNAPSHOT, .name = snapshot, .images = x->name};
        x->is_behind = true;
    }
    take_steps(k, false);
    copy_deltas(k);
}

/* Returns the pool that the items leave, if they should not for now; else 0. */
static uint32_t unsafe_to_leave(struct convert *k)
{
    const struct map *m = convert_map(k);

    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;) {
        const struct map_image *i = map_image(m, x->image);
        if (i == NULL)
            continue;
        const bool is_unsafe = k->moves_to != 0 ? convert_is_unsafe_between(m, i->pool, k->moves_to)
                                                : convert_is_unsafe(m, i->pool);
        return is_unsafe ? i->pool : 0;
    }
    return 0;
}

static void await_safety(struct convert *k)
{
    const uint32_t pool = unsafe_to_leave(k);
    struct problem obstacle;

    if (pool == 0)
        return;
    problem_set(&obstacle, PROBLEM_FAILED, "failed",
                "the new pool lacks replicas or shards (see skerry status)");
    if (k->moves_to != 0) { /* moves to other pools are queued behind this one */
        fail_all(k, &obstacle);
        return;
    }
    if (k->is_unattended)
        convert_background_record_error(k, map_pool(convert_map(k), pool), &obstacle);
    if (!k->io.transfer->is_quiet) {
        printf("  waiting: %s\n", obstacle.message);
        fflush(stdout);
    }
    while (unsafe_to_leave(k) != 0) {
        if (image_io_rest(&k->io, ROUND_MS, &obstacle) < 0)
            fail_all(k, &obstacle);
    }
}

/* Brings the copies up to date while the images are in use. A volume stays if it changes too fast,
 * so that freezing it would stall its clients in vain. */
static void catch_up(struct convert *k)
{
    struct convert_item *volume = k->items->is_volume ? k->items : NULL;
    uint64_t took_ms;
    uint32_t rounds = 0;

    do {
        await_safety(k);
        const uint64_t begun_ns = loop_now(k->io.loop);
        copy_in_use(k);
        if (next_item(k, NULL) == NULL)
            return;
        took_ms = (loop_now(k->io.loop) - begun_ns) / NS_PER_MS;
    } while (unsafe_to_leave(k) != 0 ||
             (volume != NULL && took_ms >= ROUND_MS && ++rounds < ROUNDS_MAX));
    if (volume != NULL || k->count > 1) /* there is no one size to show */
        k->io.total = k->io.moved / 2;
    image_io_progress_end(&k->io);
    if (volume == NULL || took_ms < ROUND_MS_MAX)
        return;
    volume->result = 1;
    snprintf(volume->why_left, sizeof(volume->why_left),
             "what its clients write meanwhile takes %" PRIu64 " s to copy", took_ms / 1000);
}

static int query_fresh_clients(struct convert *k, json_t **clients, struct problem *p)
{
    return image_io_look(&k->io, p) < 0 ? -1 : convert_query_clients(k->io.transfer, clients, p);
}

static int judge_in_use(const struct map *m, struct convert_item *x, const json_t *clients,
                        struct problem *p)
{
    const struct map_image *i = map_image(m, x->image);

    x->is_open = i != NULL && image_is_in_use(m, i, SESSION_THREAT_MOVE, clients, x->why_left);
    return i == NULL ? changed(p) : x->is_open;
}

int convert_query_in_use(struct convert *k, struct convert_item *x, struct problem *p)
{
    json_t *clients;

    if (query_fresh_clients(k, &clients, p) < 0)
        return -1;
    const int result = judge_in_use(convert_map(k), x, clients, p);
    json_decref(clients);
    return result;
}

/* Returns true if the copy has a whole snapshot, and is not in the middle of another. */
static bool was_copied_once(const struct map *m, uint64_t image)
{
    const struct map_note *note = map_note(m, image);
    const struct map_note *copy = note != NULL ? map_note(m, note->copy) : NULL;

    return copy != NULL && copy->copy_since != 0 && copy->copy_moment == 0;
}

/* Leaves the items that are in use: all of them, or only those that were copied once. */
static void leave_those_in_use(struct convert *k, bool only_copied)
{
    json_t *clients = NULL;
    struct problem p;

    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;) {
        if (only_copied && !was_copied_once(convert_map(k), x->image))
            continue;
        if (clients == NULL && query_fresh_clients(k, &clients, &p) < 0) {
            fail_all(k, &p);
            return;
        }
        x->result = judge_in_use(convert_map(k), x, clients, &x->problem);
    }
    json_decref(clients);
}

/* ---- The switch ---- */

/* Freezes the items that are not in use, and waits until no write from before can land. A client
 * without a session that connects after the check gets errors, but loses no acknowledged write. */
static void freeze_unused(struct convert *k)
{
    const bool drains = k->moves_to != 0; /* rule 5 in apply_move.c */

    leave_those_in_use(k, false);
    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;) {
        const uint32_t epoch = map_image(convert_map(k), x->image)->epoch;
        plan_command(k, x,
                     (struct meta_command){.kind = META_CONVERT_FREEZE,
                                           .convert_freeze = {.image = x->image, .epoch = epoch}});
    }
    take_steps(k, true);
    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;) {
        const uint32_t epoch = (uint32_t)step_of(k, x)->result.id; /* that the freeze began */
        x->is_frozen = true;
        *step_of(k, x) = (struct image_step){.kind = drains ? IMAGE_STEP_DRAIN : IMAGE_STEP_FENCE,
                                             .image = x->image,
                                             .epoch = drains ? epoch - 1 : epoch};
    }
    take_steps(k, false);
    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;)
        x->epoch = (uint32_t)step_of(k, x)->result.id;
}

/* Copies the last changes, and switches to the copies. A switch is refused unless its image has
 * stayed frozen, so the copy has every acknowledged write (V4). */
static void switch_frozen(struct convert *k)
{
    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;)
        x->is_behind = true;
    copy_deltas(k);
    const bool is_unsafe = unsafe_to_leave(k) != 0;
    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;) {
        if (is_unsafe)
            leave(x, "the new pool has just lost replicas or shards");
        else
            plan_command(k, x,
                         (struct meta_command){.kind = META_CONVERT_SWITCH,
                                               .convert_switch = {.image = x->image,
                                                                  .ticket = x->ticket,
                                                                  .epoch = x->epoch,
                                                                  .size = x->size}});
    }
    take_steps(k, true);
    for (struct convert_item *x = NULL; (x = next_item(k, x)) != NULL;) {
        MARK_IF(x->is_volume, volume_moves_to_another_pool);
        MARK_IF(!x->is_volume, image_moves_to_another_pool);
        MARK_IF(k->moves_to != 0, single_image_moves);
        MARK_IF(next_item(k, x) != NULL, images_move_together);
    }
}

/* The leader thaws a volume whose move takes too long (V5). That is then the volume's failure. */
static void notice_thaw(struct convert *k, struct convert_item *x)
{
    struct problem interrupted;

    if (!x->is_volume || !x->is_frozen || x->result == 0 || image_io_look(&k->io, &interrupted) < 0)
        return;
    const struct map_image *i = map_image(convert_map(k), x->image);
    if (i == NULL || map_image_is_held(i))
        return;
    MARK(volume_was_thawed_before_it_moved);
    if (x->result < 0)
        str_copy(x->why_left, sizeof(x->why_left), x->problem.message);
    x->is_frozen = false;
    x->result = problem_set(&x->problem, PROBLEM_TIMED_OUT, "timed_out",
                            "the volume did not move within %d s, and its clients have resumed",
                            CONVERT_HOLD_S);
    problem_why(&x->problem, "%s", x->why_left);
    problem_action(&x->problem, "run the command again when its write load is lower");
}

static void thaw_unmoved(struct convert *k)
{
    struct problem not_thawed;

    notice_thaw(k, k->items);
    for (struct convert_item *x = k->items; x < k->items + k->count; x++) {
        if (x->is_frozen && x->result != 0)
            plan_command(k, x, thaw_command(x->image));
    }
    image_io_together(&k->io, k->steps, k->count);
    for (struct convert_item *x = k->items; x < k->items + k->count; x++) {
        struct image_step *s = step_of(k, x);
        if (s->kind != IMAGE_STEP_NONE && s->result.code != -ENOENT &&
            image_step_check(s, &not_thawed) < 0) {
            x->problem = x->result > 0 ? not_thawed : x->problem;
            x->result = -1;
            problem_why(&x->problem,
                        "the image may be read-only until the conversion is resumed or cancelled");
        }
        s->kind = IMAGE_STEP_NONE;
    }
}

void convert_batch(struct convert *k)
{
    const bool gives_up = k->io.gives_up;

    k->from.retire = on_read;
    k->from.arg = k;
    /* An image may be in use for weeks, so a background run copies it again only once it is idle. */
    if (k->is_unattended)
        leave_those_in_use(k, true);
    catch_up(k);
    freeze_unused(k);
    k->io.gives_up = true; /* else the images stay read-only for as long as the new pool is down */
    switch_frozen(k);
    k->io.gives_up = gives_up;
    thaw_unmoved(k);
}
