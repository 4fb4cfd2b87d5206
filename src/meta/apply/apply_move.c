/*
 * Commands that move one image to another pool. The *order* is in the image's note. While it
 * exists, the leader runs a worker (transfer/image_move.c), which fills a copy and switches to it
 * with the commands of a pool conversion, under the same rules (V1 to V5 in apply_convert.c). The
 * switch ends the order.
 *
 *     order --> MOVE_DUE <--> MOVE_OPEN, MOVE_HELD_UP      as the worker reports
 *                  '--> switch, cancellation or deletion
 *
 * 1. An image has one destination. So no move leaves or enters a pool that is being converted, and
 *    such a pool's conversion does not begin. The destination is not deleted either.
 * 2. An order that ends without a switch takes its copy and its own snapshots along, and thaws the
 *    image.
 * 3. If the destination loses data, the copy starts over.
 * 4. A switch deletes the image's internal snapshots, so it waits while a backup reads one.
 * 5. A switch yields to a client that opens the image, such as a guest whose gateway has restarted:
 *    its session thaws the image. So the worker only drains the epochs before its freeze. A fence
 *    that came after a thaw would lock that guest out.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mutant.h"
#include "base/text.h"
#include "meta/convert.h"
#include "meta/level.h"
#include "meta/state/state_internal.h"

static void move_check(const struct map_image *i, const struct map_note *n)
{
    check(map_image_is_device(i) && n->id == i->id);
    check(n->move.pool != 0 && n->move.pool != i->pool && n->move.state <= MOVE_STATE_LAST);
    check((n->move.state == MOVE_DUE) == (n->move.obstacle[0] == '\0'));
    check(n->move.state != MOVE_OPEN || n->move.has_waited);
}

static void move_put(struct meta_state *s, const struct map_image *i, const struct map_note *n)
{
    move_check(i, n);
    state_note_put(s, n);
}

/* Discards the move's progress. It starts over for `pool`, or ends if that is 0. */
static void move_reset(struct meta_state *s, struct map_image *i, struct map_note *n, uint32_t pool)
{
    n->move = (struct map_move){.pool = pool};
    apply_convert_discard(s, i, n);
}

/* ---- What other commands ask ---- */

void apply_move_end(struct meta_state *s, struct map_image *i)
{
    struct map_note n;

    if (state_note_get(s, i->id, &n) && n.move.pool != 0 && RULE(move_ends_with_its_image))
        move_reset(s, i, &n, 0);
}

void apply_move_data_is_lost(struct meta_state *s, uint32_t pool)
{
    uint32_t count;
    uint64_t *ids = state_images_moving(s, &count);
    struct map_image i;
    struct map_note note;

    for (uint32_t n = 0; n < count && RULE(move_restarts_after_loss); n++) {
        if (state_note_get(s, ids[n], &note) && note.move.pool == pool &&
            state_image_get(s, ids[n], &i))
            move_reset(s, &i, &note, pool);
    }
    free(ids);
}

bool apply_moves_spare_pool(struct meta_state *s, uint32_t pool, struct meta_result *r)
{
    uint32_t count;
    uint64_t *ids = state_images_moving(s, &count);
    struct map_image i;
    struct map_note note;

    for (uint32_t n = 0; n < count && r->code == 0 && RULE(move_holds_its_pools); n++) {
        if (state_note_get(s, ids[n], &note) && state_image_get(s, ids[n], &i) &&
            (i.pool == pool || note.move.pool == pool))
            meta_refuse(r, -EBUSY, REASON_COPY_IN_PROGRESS, "%.64s is moving %s this pool", i.name,
                        i.pool == pool ? "out of" : "into");
    }
    free(ids);
    return r->code == 0;
}

uint32_t apply_move_count_snapshots(struct meta_state *s, uint64_t image)
{
    struct map_snapshot t;
    struct map_note note;
    uint32_t count, own = 0;

    if (!state_note_get(s, image, &note) || note.move.pool == 0)
        return 0;
    uint64_t *ids = state_snapshots_list(s, image, &count);
    for (uint32_t n = 0; n < count; n++)
        own += state_snapshot_get(s, (uint32_t)ids[n], &t) && convert_owns_snapshot(t.name);
    free(ids);
    return own;
}

static bool backup_reads(struct meta_state *s, const struct map_snapshot *t)
{
    struct map_backup_job j;
    uint32_t target, run, count;
    bool is_running = false;

    if (!map_backup_snapshot_parse(t->name, &target, &run) ||
        !apply_backup_names_snapshot(s, t->name))
        return false;
    uint64_t *jobs = state_backup_ids(s, META_TABLE_BACKUP_JOB, &count);
    for (uint32_t n = 0; n < count; n++)
        is_running |= state_backup_job_get(s, (uint32_t)jobs[n], &j) && j.target == target &&
                      j.kind == MAP_BACKUP_RUN && j.is_running;
    free(jobs);
    return is_running;
}

bool apply_move_may_switch(struct meta_state *s, const struct map_note *note, struct meta_result *r)
{
    struct map_snapshot t;
    uint32_t count;

    if (note->move.pool == 0 || !RULE(move_waits_for_backup))
        return true;
    uint64_t *ids = state_snapshots_list_all(s, note->id, &count);
    for (uint32_t n = 0; n < count && r->code == 0; n++) {
        if (state_snapshot_get(s, (uint32_t)ids[n], &t) && backup_reads(s, &t))
            meta_refuse(r, -EBUSY, REASON_BUSY, "a backup of it is running");
    }
    free(ids);
    return r->code == 0;
}

/* ---- Commands ---- */

static bool pool_allows_move(struct meta_state *s, uint32_t id, struct meta_result *r)
{
    struct map_pool pool;

    if (!state_pool_get(s, id, &pool))
        meta_refuse(r, -ENOENT, REASON_POOL_MISSING, "there is no pool with number %u", id);
    else if ((pool.converts_to != 0 || pool.converts_from != 0) && RULE(move_avoids_conversion))
        meta_refuse(r, -EBUSY, REASON_CONVERSION_IN_PROGRESS, "pool %.64s is being converted",
                    pool.name);
    return r->code == 0;
}

static bool move_may_begin(struct meta_state *s, const struct map_image *i, uint32_t pool,
                           struct meta_result *r)
{
    return pool_allows_move(s, pool, r) && pool_allows_move(s, i->pool, r) &&
           apply_copy_spares(s, i, r) && apply_layers_may_go(s, i, LAYERS_FROM_TRASH, r);
}

/* Repeating an order makes the worker copy what has changed, even if the image is still open. */
void apply_image_move(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_move *a = &c->image_move;
    struct map_image i;
    struct map_note n;

    if (!apply_image_named(s, a->name, &i, r))
        return;
    state_note_get(s, i.id, &n);
    if (a->pool == 0) {
        apply_move_end(s, &i);
    } else if (n.move.pool != 0 && n.move.pool != a->pool) {
        meta_refuse(r, -EBUSY, REASON_COPY_IN_PROGRESS, "%.64s is already moving to another pool",
                    i.name);
    } else if (i.pool != a->pool && move_may_begin(s, &i, a->pool, r)) {
        n.move = (struct map_move){.pool = a->pool, .has_waited = n.move.has_waited};
        move_put(s, &i, &n);
    }
    if (r->code == 0)
        r->id = i.id;
}

void apply_move_report(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_move_report *a = &c->move_report;
    struct map_image i;
    struct map_note n;

    if (!state_note_get(s, a->image, &n) || n.move.pool != a->pool ||
        !state_image_get(s, a->image, &i)) {
        meta_refuse(r, -ENOENT, REASON_JOB_MISSING, "the move has finished, or was cancelled");
        return;
    }
    n.move = (struct map_move){.pool = a->pool,
                               .state = (uint8_t)a->state,
                               .has_waited = n.move.has_waited || a->state == MOVE_OPEN};
    str_copy(n.move.obstacle, sizeof(n.move.obstacle), a->obstacle);
    move_put(s, &i, &n);
}
