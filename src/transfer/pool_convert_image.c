/*
 * Moves one image or volume to the new pool. Its snapshots are copied first, while clients keep
 * writing. Then the image is *frozen* (made read-only), the remaining changes are copied, and the
 * copy replaces it. V3 to V5 are rules of meta/apply/apply_convert.c.
 */

#include "transfer/pool_convert.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "admin/in_use.h"
#include "base/mark.h"
#include "base/mutant.h"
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

/* ---- Copying one snapshot ---- */

/* Writes a piece to the copy, and now and then saves the progress. Pieces arrive in order, so once
 * the writes are drained, the copy is complete up to this piece's end. */
static int on_read(void *arg, struct image_piece *piece, struct problem *p)
{
    struct convert *k = arg;
    const uint64_t end = piece->op.offset + piece->op.len;
    const struct meta_command so_far = {
        .kind = META_CONVERT_COPIED,
        .convert_copied = {
            .image = k->image,
            .ticket = k->ticket,
            .done = k->is_volume ? (piece->op.file << META_FILE_SHIFT) + end / k->object_size : end,
            .is_partial = true}};

    if (image_copy_piece(&k->to, piece, k->since == 0, p) < 0)
        return -1;
    if (k->snapshot == 0 || !image_io_note_is_due(&k->io))
        return 0;
    return image_ring_drain(&k->to, p) < 0 ? -1 : image_io_command(&k->io, &so_far, p);
}

/* Takes over the destination image, and fences the writes of earlier runs (V3). */
static int claim_destination(struct convert *k, struct problem *p)
{
    const struct meta_command aim = {.kind = META_CONVERT_AIM, .convert_aim = {.image = k->image}};

    if (image_io_command(&k->io, &aim, p) < 0)
        return -1;
    const uint64_t copy = k->io.call.result.id >> 32;
    if (image_io_fence(&k->io, copy, (uint32_t)k->io.call.result.id, p) < 0)
        return -1;
    k->ticket = convert_ticket(copy, k->io.fence.epoch_next);
    return 0;
}

/* Opens the source and the destination from the same map. Sets *done to how far an earlier run has
 * copied this snapshot. */
static int open_handles(struct convert *k, uint64_t *done, struct problem *p)
{
    struct client *client = k->io.way.net.client;
    const struct map *m = convert_map(k);
    const struct map_image *i = map_image(m, k->image), *copy = map_image(m, k->ticket >> 32);
    const struct map_note *note = map_note(m, k->ticket >> 32);

    k->since = note != NULL ? note->copy_since : 0;
    k->snapshot = note != NULL ? note->copy_moment : 0;
    *done = note != NULL ? note->copy_done : 0;
    if (i == NULL || copy == NULL || convert_ticket(copy->id, copy->epoch) != k->ticket ||
        client_moment_open(client, i->id, k->snapshot, &k->from.handle) != 0 ||
        client_moment_open(client, copy->id, 0, &k->to.handle) != 0)
        return changed(p);
    k->from.file = k->to.file = 0;
    k->object_size = map_pool(m, i->pool)->object_size;
    k->size = k->io.total = client_handle_size(k->from.handle);
    return 0;
}

/* Zeroes the copy beyond k->size, where it may have data from a time when the image was larger. */
static int clear_tail(struct convert *k, struct problem *p)
{
    const uint64_t end = client_handle_size(k->to.handle);
    struct image_piece *piece = end > k->size ? image_ring_take(&k->to, p) : NULL;

    if (piece != NULL)
        image_ring_start(&k->to, piece, CLIENT_ZERO, k->size, end - k->size);
    return piece != NULL || end <= k->size ? 0 : -1;
}

static int copy_from(struct convert *k, uint64_t done, struct problem *p)
{
    const struct volume_delta delta = {k->image, k->snapshot, k->since};

    if (done > 0 && !k->io.transfer->is_quiet)
        printf("  going on at %s %" PRIu64 "\n", k->is_volume ? "file" : "byte",
               k->is_volume ? done >> META_FILE_SHIFT : done);
    const int result = k->is_volume ? volume_read_from(&k->from, &k->pages, &delta, done, p)
                                    : image_read_from(&k->from, done, true, k->since, p);
    return result < 0 || clear_tail(k, p) < 0 ? -1 : image_ring_drain(&k->to, p);
}

/* Adds the snapshot's name to a read error, and returns -1. Overwriting the image's block would not
 * help, since the snapshot keeps the bad one. The snapshot may be the conversion's own. */
static int name_unreadable(const struct convert *k, struct problem *p)
{
    const struct map_snapshot *t = map_snapshot(convert_map(k), k->snapshot);

    if (t != NULL && problem_has_reason(p, REASON_DATA_UNREADABLE)) {
        const struct problem error = *p;
        problem_set(p, error.kind, "read_failed", "snapshot %s: %.200s", t->name, error.message);
        problem_reason(p, REASON_DATA_UNREADABLE);
        problem_action(p, "see skerry health explain DATA_UNREADABLE; also delete the image's "
                          "snapshots " CONVERT_SNAPSHOT_PREFIX "N, and run the command again");
    }
    return -1;
}

/* Copies the next snapshot. If none is left, k->snapshot becomes 0, and the image itself is copied
 * if it is frozen. */
static int copy_next_delta(struct convert *k, bool is_frozen, struct problem *p)
{
    uint64_t done;

    if (claim_destination(k, p) < 0 || open_handles(k, &done, p) < 0)
        return -1;
    if ((k->snapshot != 0 || (is_frozen && RULE(last_copy))) && copy_from(k, done, p) < 0)
        return name_unreadable(k, p);
    client_handle_close(k->from.handle);
    client_handle_close(k->to.handle);
    const struct meta_command copied = {.kind = META_CONVERT_COPIED,
                                        .convert_copied = {.image = k->image, .ticket = k->ticket}};
    return k->snapshot != 0 ? image_io_command(&k->io, &copied, p) : 0;
}

static int copy_deltas(struct convert *k, bool is_frozen, struct problem *p)
{
    do {
        if (copy_next_delta(k, is_frozen, p) < 0)
            return -1;
    } while (k->snapshot != 0);
    return 0;
}

/* ---- The image ---- */

int convert_thaw(struct convert *k, struct problem *p)
{
    const struct meta_command thaw = {.kind = META_CONVERT_FREEZE,
                                      .convert_freeze = {.image = k->image, .thaw = true}};

    return image_io_command(&k->io, &thaw, p);
}

int convert_thaw_all(struct convert *k, uint32_t pool, struct problem *p)
{
    for (uint32_t n = 0; n < convert_map(k)->notes_count; n++) {
        const struct map_note *note = &convert_map(k)->notes[n];
        const struct map_image *i = note->frozen != 0 ? map_image(convert_map(k), note->id) : NULL;
        k->image = note->id;
        if (i != NULL && i->pool == pool && convert_moves(i) && convert_thaw(k, p) < 0)
            return -1;
    }
    return 0;
}

static uint32_t count_own_snapshots(const struct convert *k)
{
    const struct map *m = convert_map(k);
    uint32_t count = 0;

    for (const struct map_snapshot *t = m->snapshots; t < m->snapshots + m->snapshots_count; t++)
        count += t->image == k->image && convert_owns_snapshot(t->name);
    return count;
}

/* Takes a snapshot and copies up to it, while clients keep writing. The conversion's older
 * snapshots are deleted once a newer one is copied. So if it has several, they are copied first,
 * and failing runs do not pile up more. */
static int copy_in_use(struct convert *k, struct problem *p)
{
    char name[MAP_SUBJECT_MAX], snapshot[META_NAME_MAX];

    if (convert_thaw(k, p) < 0 || image_io_look(&k->io, p) < 0)
        return -1;
    if (map_image(convert_map(k), k->image) == NULL)
        return changed(p);
    k->is_volume = map_image(convert_map(k), k->image)->volume != 0;
    if (count_own_snapshots(k) > 1 &&
        (copy_deltas(k, false, p) < 0 || image_io_look(&k->io, p) < 0))
        return -1;
    const struct map *m = convert_map(k);
    const struct map_image *i = map_image(m, k->image);
    if (i == NULL)
        return changed(p);
    map_subject(m, i, name);
    snprintf(snapshot, sizeof(snapshot), CONVERT_SNAPSHOT_PREFIX "%" PRIu64, m->image_last);
    return image_new_snapshot(k->io.transfer, name, snapshot, p) < 0 ? -1
                                                                     : copy_deltas(k, false, p);
}

static bool is_unsafe_to_move(const struct convert *k)
{
    const struct map_image *i = map_image(convert_map(k), k->image);

    if (i == NULL)
        return false;
    return k->moves_to != 0 ? convert_is_unsafe_between(convert_map(k), i->pool, k->moves_to)
                            : convert_is_unsafe(convert_map(k), i->pool);
}

static int await_safety(struct convert *k, struct problem *p)
{
    const struct map *m = convert_map(k);
    struct problem obstacle;

    problem_set(&obstacle, PROBLEM_FAILED, "failed",
                "the new pool lacks replicas or shards (see skerry status)");
    if (k->moves_to != 0) { /* moves to other pools are queued behind this one */
        *p = obstacle;
        return -1;
    }
    if (k->is_unattended)
        convert_background_record_error(k, map_pool(m, map_image(m, k->image)->pool), &obstacle);
    if (!k->io.transfer->is_quiet) {
        printf("  waiting: %s\n", obstacle.message);
        fflush(stdout);
    }
    while (is_unsafe_to_move(k)) {
        if (image_io_rest(&k->io, ROUND_MS, p) < 0)
            return -1;
    }
    return 0;
}

/* Brings the copy up to date while the image is in use. Returns 0, -1, or 1 if a volume changes too
 * fast to move, so that freezing it would stall its clients in vain. */
static int catch_up(struct convert *k, struct problem *p)
{
    uint64_t took_ms;
    uint32_t rounds = 0;

    do {
        if (is_unsafe_to_move(k) && await_safety(k, p) < 0)
            return -1;
        const uint64_t begun_ns = loop_now(k->io.loop);
        if (copy_in_use(k, p) < 0)
            return -1;
        took_ms = (loop_now(k->io.loop) - begun_ns) / NS_PER_MS;
    } while (is_unsafe_to_move(k) ||
             (k->is_volume && took_ms >= ROUND_MS && ++rounds < ROUNDS_MAX));
    if (k->is_volume) /* a volume has no size */
        k->io.total = k->io.moved / 2;
    image_io_progress_end(&k->io);
    if (!k->is_volume || took_ms < ROUND_MS_MAX)
        return 0;
    snprintf(k->why_left, sizeof(k->why_left),
             "what its clients write meanwhile takes %" PRIu64 " s to copy", took_ms / 1000);
    return 1;
}

/* Handles a refused command. Returns 1 if the refusal is temporary, because somebody else is using
 * or changing the image (`why_left` says how), and -1 otherwise. */
static int leave_or_fail(struct convert *k, struct problem *p)
{
    const struct meta_result *r = &k->io.call.result;

    if (r->code != -ESTALE && r->code != -EBUSY)
        return -1;
    str_copy(k->why_left, sizeof(k->why_left), r->message);
    k->left_for = r->reason;
    k->is_open = r->reason == REASON_HAS_CLIENTS;
    *p = (struct problem){0};
    return 1;
}

int convert_query_in_use(struct convert *k, struct problem *p)
{
    json_t *clients;

    if (image_io_look(&k->io, p) < 0 || convert_query_clients(k->io.transfer, &clients, p) < 0)
        return -1;
    const struct map_image *i = map_image(convert_map(k), k->image);
    k->is_open =
        i != NULL && image_is_in_use(convert_map(k), i, SESSION_THREAT_MOVE, clients, k->why_left);
    json_decref(clients);
    return i == NULL ? changed(p) : k->is_open;
}

/* Returns true if the copy has a whole snapshot, and is not in the middle of another. */
static bool was_copied_once(const struct convert *k)
{
    const struct map_note *note = map_note(convert_map(k), k->image);
    const struct map_note *copy = note != NULL ? map_note(convert_map(k), note->copy) : NULL;

    return copy != NULL && copy->copy_since != 0 && copy->copy_moment == 0;
}

/* Freezes the image (0), unless it is in use (1). A client without a session that connects after
 * the check gets errors, but loses no acknowledged write. */
static int freeze_if_unused(struct convert *k, struct problem *p)
{
    const int is_in_use = convert_query_in_use(k, p);

    if (is_in_use != 0)
        return is_in_use;
    const struct map_image *i = map_image(convert_map(k), k->image);
    const struct meta_command freeze = {.kind = META_CONVERT_FREEZE,
                                        .convert_freeze = {.image = k->image, .epoch = i->epoch}};
    return image_io_command(&k->io, &freeze, p) < 0 ? leave_or_fail(k, p) : 0;
}

/* Waits until no write from before the freeze can land. `epoch` is the one that the freeze began. */
static int stop_writes(struct convert *k, uint32_t epoch, struct problem *p)
{
    const struct map_image frozen = {.id = k->image, .epoch = epoch};

    return k->moves_to != 0 ? image_io_drain(&k->io, &frozen, p) /* rule 5 in apply_move.c */
                            : image_io_fence(&k->io, k->image, epoch, p);
}

/* Stops earlier writes, copies the last changes, and switches to the copy. The switch is
 * refused unless the image has stayed frozen, so the copy has every acknowledged write (V4).
 * Returns as convert_image() does. */
static int switch_frozen(struct convert *k, uint32_t epoch, struct problem *p)
{
    if (stop_writes(k, epoch, p) < 0)
        return -1;
    const uint32_t fenced_epoch = k->io.fence.epoch_next;
    if (copy_deltas(k, true, p) < 0)
        return -1;
    if (is_unsafe_to_move(k)) {
        str_copy(k->why_left, sizeof(k->why_left), "the new pool has just lost replicas or shards");
        return 1;
    }
    const struct meta_command command = {
        .kind = META_CONVERT_SWITCH,
        .convert_switch = {
            .image = k->image, .ticket = k->ticket, .epoch = fenced_epoch, .size = k->size}};
    if (image_io_command(&k->io, &command, p) < 0)
        return leave_or_fail(k, p);
    MARK_IF(k->is_volume, volume_moves_to_another_pool);
    MARK_IF(!k->is_volume, image_moves_to_another_pool);
    MARK_IF(k->moves_to != 0, single_image_moves);
    return 0;
}

/* Returns true if the image is a volume that is no longer frozen. The leader thaws a volume whose
 * move takes too long (V5). */
static bool was_thawed(struct convert *k)
{
    struct problem interrupted;

    if (!k->is_volume || image_io_look(&k->io, &interrupted) < 0)
        return false;
    const struct map_image *i = map_image(convert_map(k), k->image);
    return i != NULL && !map_image_is_held(i);
}

int convert_image(struct convert *k, uint64_t image, struct problem *p)
{
    const bool gives_up = k->io.gives_up;
    struct problem not_thawed;

    k->image = image;
    k->from.retire = on_read;
    k->from.arg = k;
    /* An image may be in use for weeks, so a background run copies it again only once it is
     * idle. */
    int result = k->is_unattended && was_copied_once(k) ? convert_query_in_use(k, p) : 0;
    if (result == 0)
        result = catch_up(k, p);
    if (result == 0)
        result = freeze_if_unused(k, p);
    if (result != 0)
        return result;
    k->io.gives_up = true; /* else the image stays read-only for as long as the new pool is down */
    result = switch_frozen(k, (uint32_t)k->io.call.result.id, p);
    k->io.gives_up = gives_up;
    if (result != 0 && was_thawed(k)) {
        MARK(volume_was_thawed_before_it_moved);
        if (result < 0)
            str_copy(k->why_left, sizeof(k->why_left), p->message);
        problem_set(p, PROBLEM_TIMED_OUT, "timed_out",
                    "the volume did not move within %d s, and its clients have resumed",
                    CONVERT_HOLD_S);
        problem_why(p, "%s", k->why_left);
        problem_action(p, "run the command again when its write load is lower");
        return -1;
    }
    if (result != 0 && convert_thaw(k, &not_thawed) < 0 && k->io.call.result.code != -ENOENT) {
        *p = result > 0 ? not_thawed : *p;
        problem_why(p, "the image may be read-only until the conversion is resumed or cancelled");
        return -1;
    }
    return result;
}
