/*
 * The route by which an operator accepts a loss of data in a pool. A request accepts only one kind
 * of loss, the first of these that the pool has:
 *
 *   1. placement groups in doubt, whose members that are up may lack an acknowledged write
 *      (meta/doubt.h);
 *   2. missed objects, which have too few shards to be computed (meta/missed.h);
 *   3. a part of the index that is lost on every member of a placement group (meta/index_loss.h).
 */

#include "admin/api/storage/damage.h"
#include "admin/internal.h"
#include "base/check.h"
#include "base/plural.h"
#include "meta/doubt.h"
#include "meta/index_loss.h"
#include "meta/loss_command.h"
#include "meta/missed.h"

struct acceptance {
    uint32_t pgs, pgs_left; /* in this command; beyond what it can hold */
    uint32_t count;         /* of changes; 0: the loss is of another kind than a doubt */
    struct loss_command_memory memory;
    struct missed_summary missed; /* no objects: the loss is of another kind */
    struct meta_pg_change changes[META_LIST_MAX];
};

static void gather_changes(const struct map *m, uint32_t pool, struct acceptance *a)
{
    const struct map_pg *pg;

    for (uint32_t cursor = 0; (pg = doubt_next(m, &cursor)) != NULL;) {
        if (pg->id >> 32 != pool)
            continue;
        if (a->count + META_MEMBERS_MAX > META_LIST_MAX) {
            a->pgs_left++;
            continue;
        }
        a->count += doubt_accept_loss(m, pg, a->changes + a->count);
        a->pgs++;
    }
    if (a->count > 0) /* each kind needs its own confirmation */
        return;
    a->missed = missed_summarize(m, pool);
    if (a->missed.objects > 0) {
        a->pgs = a->missed.pgs;
        return;
    }
    for (uint32_t cursor = 0; (pg = index_loss_next(m, &cursor)) != NULL;)
        a->pgs += pg->id >> 32 == pool;
}

static void refuse(struct admin_op *op, const struct acceptance *a)
{
    struct problem p;

    if (a->pgs == 0) {
        problem_set(&p, PROBLEM_USAGE, "not_possible",
                    "no placement group of pool %.128s is in doubt", op->name);
        problem_action(&p, "run skerry status to see what clients are waiting for");
    } else if (a->missed.objects > 0) {
        problem_set(&p, PROBLEM_SAFETY, "needs_yes", "pool %.64s would give up %llu %s, in %s",
                    op->name, (unsigned long long)a->missed.objects,
                    plural(a->missed.objects, "object", "objects"), a->missed.names);
        problem_why(&p,
                    "they have too few shards: reading them would fail until they are overwritten; "
                    "all other objects stay as they are");
        problem_action(&p, "follow the advice of skerry status if you can; otherwise add --yes");
    } else if (a->count == 0) {
        problem_set(&p, PROBLEM_SAFETY, "needs_yes",
                    "%u %s of pool %.128s would give up the objects of a lost index page",
                    COUNTED(a->pgs, "placement group"), op->name);
        problem_why(&p, "these would read as zeros or as older data, without an error");
        problem_action(
            &p,
            "first read the pool's images and volumes to learn which are affected; then add --yes");
    } else {
        problem_set(&p, PROBLEM_SAFETY, "needs_yes",
                    "%u %s of pool %.128s may lose acknowledged writes",
                    COUNTED(a->pgs + a->pgs_left, "placement group"), op->name);
        problem_why(&p, "they would continue with the data on the disks that are up; anything "
                        "newer is discarded, even if the other disks return");
        problem_action(
            &p, "bring back the disks that skerry status names if you can; otherwise add --yes");
    }
    admin_answer_problem(op, &p);
}

static void admin_accept_loss(struct admin_op *op)
{
    if (admin_look_first(op))
        return;
    const struct map_pool *pool = admin_find_pool(op->admin->map, op->name);
    if (pool == NULL) {
        admin_answer_not_found(op, "pool");
        return;
    }
    struct acceptance *a = admin_memory(op, sizeof(*a));
    gather_changes(op->admin->map, pool->id, a);
    if (a->pgs == 0 || !body_flag(op->body, "yes")) {
        refuse(op, a);
        return;
    }
    if (a->count == 0)
        op->u.call.command =
            loss_command_accept(op->admin->map, pool->id,
                                a->missed.objects > 0 ? LOSS_OF_MISSED : LOSS_OF_INDEX, &a->memory);
    else
        op->u.call.command =
            (struct meta_command){.kind = META_PG_CHANGE,
                                  .pg_changes = {.changes_count = a->count, .changes = a->changes}};
    admin_submit(op);
}

static void admin_loss_accepted(struct admin_op *op)
{
    const struct acceptance *a = op->memory;
    const bool is_complete =
        a->pgs_left == 0 && (a->count == 0 || op->u.call.result.id == a->count);

    json_t *reply = json_pack("{s:s, s:I, s:b}", "name", op->name, "pgs", (json_int_t)a->pgs,
                              "complete", is_complete);
    if (a->missed.objects > 0) {
        json_object_set_new(reply, "objects", json_integer((json_int_t)a->missed.objects));
        json_object_set_new(reply, "affected", json_string(a->missed.names));
    }
    admin_answer(op, 200, reply);
}

static void admin_list_missing(struct admin_op *op)
{
    const struct map_pool *pool = admin_find_pool(op->admin->map, op->name);

    if (pool == NULL) {
        admin_answer_not_found(op, "pool");
        return;
    }
    const struct damage_lists lists = admin_list_missed(op->admin->map, pool->id);
    admin_answer(
        op, 200,
        json_pack("{s:o, s:o}", "damaged", lists.certain, "maybe_damaged", lists.possible));
}

/* ---- Routes ---- */

static const struct field accept_fields[] = {
    {"yes", FIELD_BOOLEAN, .text = "confirm that acknowledged writes may be lost", .flag = "--yes"},
    {0},
};

const struct route accept_loss_routes[] = {
    {ROUTE(POST, "pools/{name}/accept-loss", ROLE_ADMIN, SCOPE_CLOSED,
           "accepted the loss of writes in pool"),
     .id = "acceptLostWrites", .summary = "Accept lost writes", .body = accept_fields,
     .body_is_optional = true, .returns = "LossAccepted", .start = admin_accept_loss,
     .finish = admin_loss_accepted},

    {ROUTE(GET, "pools/{name}/missing", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT),
     .id = "getMissingObjects", .summary = "Name the images that have missing objects",
     .returns = "PoolMissing", .start = admin_catch_up, .finish = admin_list_missing},
    {0},
};
