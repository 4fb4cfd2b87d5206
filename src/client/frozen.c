#include "client/internal.h"

#include "base/mark.h"
#include "base/mutant.h"

/*
 * Reads of an image that a pool conversion has frozen (C16 in README.md).
 *
 * A conversion freezes an image, which makes it read-only, and then replaces it with a copy
 * (meta/apply/apply_convert.c). No fence ends the epoch in which the image is frozen, so an OSD
 * with an outdated map still serves the image while other clients write to the copy. Hence a read
 * of a frozen image waits for a *look* that began after the read: a request to the leader that
 * brings our map up to date. If that map still has the image, it had not been replaced at some
 * point during the read.
 *
 * Volumes need no such wait: only the conversion reads a frozen volume (V5 in apply_convert.c).
 */

enum { FROZEN_LOOK_S = 5 };

static void frozen_on_look(struct client_look *look)
{
    struct client *c = container_of(look, struct client, frozen.look);

    c->frozen.is_looking = false;
    if (look->call.result.code != 0)
        return; /* the parts' timers bring them back */
    c->frozen.sure = c->frozen.asked;
    list_for_each (pos, &c->parts_open)
        client_part_see_look(container_of(pos, struct client_part, link));
}

static bool reads_frozen(const struct client_op *op)
{
    const struct map_note *note = client_handle_note(op->handle);

    return note != NULL && note->frozen != 0 && op->handle->volume == 0 &&
           op->handle->snapshot == 0 && !client_op_is_write(op);
}

bool client_frozen_lets_pass(const struct client_op *op)
{
    struct client *c = op->client;

    if (!reads_frozen(op) || op->order <= c->frozen.sure || !RULE(look_while_frozen))
        return true;
    MARK(read_of_a_frozen_image_waits);
    if (!c->frozen.is_looking) {
        c->frozen.is_looking = true;
        c->frozen.asked = c->order_last;
        c->frozen.look.done = frozen_on_look;
        client_look_start(c, &c->frozen.look, loop_now(c->loop) + FROZEN_LOOK_S * NS_PER_S);
    }
    return false;
}
