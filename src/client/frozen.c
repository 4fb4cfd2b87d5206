#include "client/internal.h"

#include "base/mark.h"
#include "base/mutant.h"

/*
 * C16. A conversion freezes an image, and then puts a copy in its place (meta/apply/apply_convert.c). No
 * fence ends the epoch in which it is frozen, so an OSD whose map is late serves it while others write
 * to the copy. Hence a read of a frozen image waits for a look that began after it. If the image is
 * still there then, it was the image at some moment of the read.
 *
 * Nobody but the conversion reads a frozen volume (V5).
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
