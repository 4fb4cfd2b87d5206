/* Routes that order and cancel the move of an image to another pool (meta/apply/apply_move.c). */

#include "admin/internal.h"

#include "admin/json.h"
#include "meta/convert.h"
#include "meta/level.h"
#include "meta/ref.h"

/* Returns the image, or NULL if the request is answered or will start again. Every move leaves the
 * scope of a token that is limited to a pool, so such a token can neither order nor cancel one. */
static const struct map_image *image_to_move(struct admin_op *op)
{
    struct problem p;

    if (op->scope.pool[0] != '\0') {
        scope_forbid(&op->scope, &p);
        admin_answer_problem(op, &p);
        return NULL;
    }
    const struct map_image *i = admin_current_image(op);
    return i != NULL && admin_has_level(op, META_LEVEL_IMAGE_MOVE) ? i : NULL;
}

/* The command names the image by its ref, which also holds if the switch comes first. */
static void submit(struct admin_op *op, const struct map_image *i, uint32_t pool)
{
    map_image_ref(op->admin->map, i->id, op->subject);
    op->u.call.command =
        (struct meta_command){.kind = META_IMAGE_MOVE, .image_move = {op->subject, pool}};
    admin_submit(op);
}

static bool is_moving(const struct map *m, const struct map_image *i)
{
    const struct map_note *note = map_note(m, i->id);

    return note != NULL && note->move.pool != 0;
}

static void move_begin(struct admin_op *op)
{
    const struct map_image *i = image_to_move(op);
    struct problem p;

    if (i == NULL)
        return;
    const struct map *m = op->admin->map;
    const char *name = body_text(op->body, "pool");
    const struct map_pool *pool = admin_find_pool(m, name);
    if (pool == NULL) {
        problem_set(&p, PROBLEM_NOT_FOUND, "pool_not_found", "there is no pool \"%.100s\"", name);
        admin_suggest(m, "pool", name, &p);
        admin_answer_problem(op, &p);
    } else if (pool->id != i->pool && !is_moving(m, i) && !body_flag(op->body, "flatten") &&
               i->root != i->id && convert_shares_with(m, i) != NULL) {
        problem_set(&p, PROBLEM_SAFETY, "has_clones", "%s is a clone that shares data", i->name);
        problem_why(&p, "a moved image shares nothing, so a clone takes more space afterwards");
        problem_action(&p, "add --flatten if there is enough space");
        admin_answer_problem(op, &p);
    } else {
        op->is_unchanged = pool->id == i->pool;
        submit(op, i, pool->id);
    }
}

static void move_cancel(struct admin_op *op)
{
    const struct map_image *i = image_to_move(op);

    if (i == NULL)
        return;
    op->is_unchanged = !is_moving(op->admin->map, i);
    submit(op, i, 0);
}

static void move_answer(struct admin_op *op)
{
    const struct map_image *i = map_image_by_name(op->admin->map, op->subject);

    if (i == NULL)
        admin_answer_not_found(op, "image");
    else
        admin_answer(op, 200, admin_json_image(op->admin->map, i, op->admin->endpoints.nbd));
}

/* ---- Routes ---- */

static const struct field move_fields[] = {
    {"pool", FIELD_STRING, .is_required = true, .text = "the pool to move it to", .flag = "--pool",
     .value = "POOL"},
    {"flatten", FIELD_BOOLEAN, .text = "allow a clone, which then shares no data",
     .flag = "--flatten"},
    {0},
};

const struct route move_routes[] = {
    {ROUTE(POST, "images/{name}/move", ROLE_OPERATOR, SCOPE_IMAGE, "began to move image"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "moveImage",
     .summary = "Move an image to another pool", .body = move_fields, .returns = "Image",
     .start = move_begin, .finish = move_answer},

    {ROUTE(DELETE, "images/{name}/move", ROLE_OPERATOR, SCOPE_IMAGE, "cancelled the move of image"),
     .event_flags = EVENT_EVERYDAY, .id = "cancelImageMove", .summary = "Cancel an image's move",
     .returns = "Image", .start = move_cancel, .finish = move_answer},
    {0},
};
