/* The operator lets the placement groups of a pool that are in doubt go on (meta/doubt.h). */

#include "admin/body.h"
#include "admin/internal.h"
#include "base/check.h"
#include "meta/doubt.h"

struct acceptance {
    uint32_t pgs, pgs_left; /* in this command; beyond what it can hold */
    uint32_t count;
    struct meta_pg_change changes[META_LIST_MAX];
};

static bool take_yes(struct admin_op *op, bool *yes, struct problem *p)
{
    static const struct admin_key keys[] = {{"yes", JSON_TRUE, false}};
    json_t *body = op->req->body_len == 0 ? json_object() : admin_body(op, p);
    const bool fits = body != NULL && admin_body_fits(body, keys, COUNT_OF(keys), p);

    *yes = json_is_true(json_object_get(body, "yes"));
    json_decref(body);
    return fits;
}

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
}

static void refuse(struct admin_op *op, const struct acceptance *a)
{
    struct problem p;

    if (a->pgs == 0) {
        problem_set(&p, PROBLEM_USAGE, "not_possible",
                    "no placement group of pool %.128s is in doubt", op->name);
        problem_action(&p, "run skerry status to see what clients are waiting for");
    } else {
        problem_set(&p, PROBLEM_SAFETY, "needs_yes",
                    "%u placement groups of pool %.128s may lose acknowledged writes",
                    a->pgs + a->pgs_left, op->name);
        problem_why(&p, "they would go on with what the disks that are up hold; anything newer is "
                        "discarded, even if the other disks return");
        problem_action(&p,
                       "bring back the disks that skerry status names if you can; else add --yes");
    }
    admin_answer_problem(op, &p);
}

void admin_accept_loss(struct admin_op *op)
{
    struct problem p;
    bool yes;

    if (admin_look_first(op))
        return;
    if (!take_yes(op, &yes, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    const struct map_pool *pool = admin_find_pool(op->admin->map, op->name);
    if (pool == NULL) {
        admin_answer_not_found(op, "pool");
        return;
    }
    struct acceptance *a = admin_memory(op, sizeof(*a));
    gather_changes(op->admin->map, pool->id, a);
    if (a->pgs == 0 || !yes) {
        refuse(op, a);
        return;
    }
    op->u.call.command = (struct meta_command){
        .kind = META_PG_CHANGE, .list_count = a->count, .changes = a->changes};
    admin_submit(op);
}

void admin_loss_accepted(struct admin_op *op)
{
    const struct acceptance *a = op->memory;
    const bool is_complete = a->pgs_left == 0 && op->u.call.result.id == a->count;

    admin_answer(op, 200,
                 json_pack("{s:s, s:I, s:b}", "name", op->name, "pgs", (json_int_t)a->pgs,
                           "complete", is_complete));
}
