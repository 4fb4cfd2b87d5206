/*
 * The route that checks whether an image holds no data, so that it is safe to format. It returns
 * either a certain result or an error.
 */

#include "admin/internal.h"

#include <errno.h>
#include <string.h>

static void blank_on_done(struct admin_blank *ask)
{
    struct admin_op *op = container_of(ask, struct admin_op, u.blank);

    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

static void admin_image_blank(struct admin_op *op)
{
    const struct map_image *i = admin_current_image(op);

    if (i == NULL)
        return;
    op->u.blank = (struct admin_blank){.image = i->id, .done = blank_on_done};
    op->state = ADMIN_OSDS;
    op->busy = true;
    op->admin->config.image_blank(op->admin->config.arg, &op->u.blank);
}

static void admin_image_blank_known(struct admin_op *op)
{
    const int result = op->u.blank.result;
    struct problem p;

    if (result == 0 || result == -ENOTEMPTY) {
        admin_answer(op, 200, json_pack("{s:b}", "blank", result == 0));
        return;
    }
    problem_set(&p, PROBLEM_UNREACHABLE, "contents_unknown",
                "cannot tell whether image %.128s holds data", op->name);
    problem_why(&p, "not all of its placement groups have answered: %s", strerror(-result));
    problem_action(&p, "check skerry status, and try again");
    admin_answer_problem(op, &p);
}

/* ---- Routes ---- */

const struct route blank_routes[] = {
    {ROUTE(GET, "images/{name}/blank", ROLE_VIEWER, SCOPE_IMAGE, NO_EVENT), .id = "getImageBlank",
     .summary = "Check that an image holds no data", .returns = "Blank", .start = admin_image_blank,
     .finish = admin_image_blank_known},
    {0},
};
