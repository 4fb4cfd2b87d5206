/*
 * The worker of `skerry image move`, which the leader runs until the image's order is gone
 * (meta/apply/apply_move.c). It checks what a pool conversion would check for this image, runs the
 * conversion's mover (pool_convert_image.c) once, and records why the image has stayed.
 */

#include "transfer/pool_convert.h"

#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "meta/convert.h"

/* Returns the order as the map has it now; its pool is 0 if there is none. */
static struct map_move order_of(const struct convert *k)
{
    const struct map_note *note = map_note(convert_map(k), k->items->image);

    return note != NULL ? note->move : (struct map_move){0};
}

/* Records the state of the move, unless the map shows it already. */
static int report(struct convert *k, enum move_state state, const char *obstacle, struct problem *p)
{
    const struct map_move was = order_of(k);
    char text[MAP_MOVE_OBSTACLE_MAX];

    str_copy(text, sizeof(text), obstacle);
    for (char *at = text; *at != '\0'; at++) /* truncation may have split a character */
        *at = (char)(*at >= ' ' && *at <= '~' ? *at : '?');
    if (was.state == state && strcmp(was.obstacle, text) == 0)
        return 0;
    const struct meta_command command = {
        .kind = META_MOVE_REPORT, .move_report = {k->items->image, k->moves_to, state, text}};
    return image_io_command(&k->io, &command, p);
}

/* The text names no clone, because tokens with a scope can read it. */
static int refuse_original(struct problem *p)
{
    return problem_set(p, PROBLEM_SAFETY, "has_clones",
                       "it has clones: flatten, move or delete them, also those in the trash");
}

static int check_space(struct convert *k, const char *image, const char *pool, struct problem *p)
{
    struct convert_space space;
    char path[600];
    json_t *reply;

    api_path(path, sizeof(path), "images", image);
    if (api_request(&k->io.transfer->target, "GET", path, NULL, &reply, p) < 0)
        return -1;
    const uint64_t need = (uint64_t)api_number_of(reply, NULL, "used_bytes");
    json_decref(reply);
    if (convert_query_space(k->io.transfer, pool, &space, p) < 0)
        return -1;
    if (space.free_bytes >= need)
        return 0;
    return problem_set(p, PROBLEM_FAILED, "no_room",
                       "pool %.128s has no space for it (see skerry df)", pool);
}

/* Fails for what would make the copy pointless. */
static int check_order(struct convert *k, struct problem *p)
{
    const struct map *m = convert_map(k);
    const struct map_image *i = map_image(m, k->items->image);

    if (order_of(k).pool != k->moves_to)
        return problem_set(p, PROBLEM_FAILED, "changed", "the move has finished, or was cancelled");
    if (i->root == i->id && convert_shares_with(m, i) != NULL)
        return refuse_original(p);
    if (map_note(m, i->id)->copy != 0)
        return 0;
    char image[META_NAME_MAX], pool[META_NAME_MAX]; /* a request may replace the map */
    str_copy(image, sizeof(image), i->name);
    str_copy(pool, sizeof(pool), map_pool(m, k->moves_to)->name);
    return check_space(k, image, pool, p);
}

/* Returns as convert_item.result says. */
static int try_move(struct convert *k, const struct map_note *note, struct problem *p)
{
    struct convert_item *x = k->items;
    /* An image may stay open for weeks, so it is copied again only on request, or once it is idle. */
    const bool awaits_close = note->move.has_waited && note->move.state != MOVE_DUE;

    if (note->frozen != 0 &&
        convert_thaw(k, x->image, p) < 0) /* the last worker has died in the switch */
        return -1;
    const int is_in_use = awaits_close ? convert_query_in_use(k, x, p) : 0;
    if (is_in_use != 0)
        return is_in_use;
    if (check_order(k, p) < 0 || report(k, MOVE_DUE, "", p) < 0)
        return -1;
    convert_batch(k);
    if (x->result < 0)
        *p = x->problem;
    if (x->result <= 0 || x->is_open)
        return x->result;
    if (x->left_for == REASON_CHANGED_MEANWHILE && convert_query_in_use(k, x, p) > 0)
        return 1; /* a client has thawed it */
    if (x->left_for == REASON_HAS_CLONES)
        return refuse_original(p);
    return problem_set(p, PROBLEM_FAILED, "held_up", "%s", x->why_left);
}

static int run(struct convert *k, const struct transfer *t, struct problem *p)
{
    struct problem ignored;

    if (convert_open(k, t, p) < 0 || image_io_look(&k->io, p) < 0)
        return -1;
    const struct map_image *i = map_image_by_name(convert_map(k), t->from);
    const struct map_note *note = i != NULL ? map_note(convert_map(k), i->id) : NULL;
    if (note == NULL || note->move.pool == 0)
        return 0;
    convert_add(k, i);
    k->moves_to = note->move.pool;
    k->io.gives_up = true; /* other moves are queued behind this one */
    const int result = try_move(k, note, p);
    if (result < 0 && p->kind != PROBLEM_INTERRUPTED)
        report(k, MOVE_HELD_UP, p->message, &ignored);
    if (result <= 0)
        return result;
    if (report(k, MOVE_OPEN, k->items->why_left, p) < 0)
        return -1;
    return problem_set(p, PROBLEM_PARTIAL, "in_use", "%s", k->items->why_left);
}

int image_move_run_job(const struct transfer *t, struct problem *p)
{
    struct convert *k = mem_zalloc(sizeof(*k));
    const int result = run(k, t, p);

    convert_close(k);
    free(k);
    return result;
}
