/*
 * Lists a client's I/O in progress for diagnostics: the age of each request, and the OSD that it
 * waits for.
 */

#include "client/internal.h"

uint32_t client_waits(struct client *c, struct client_wait *out, uint32_t max)
{
    uint64_t now = loop_now(c->loop);
    uint32_t count = 0;

    list_for_each (pos, &c->parts_open) {
        const struct client_part *p = container_of(pos, struct client_part, link);
        if (count == max)
            break;
        if (p->state == CLIENT_PART_CARRIED)
            continue;
        out[count++] =
            (struct client_wait){.kind = p->op->kind,
                                 .image = client_handle_id(p->op->handle),
                                 .object = p->object,
                                 .len = p->len,
                                 .age_ns = now - p->op->started_ns,
                                 .osd = p->route.primary,
                                 .tries = p->tries,
                                 .is_in_line = p->state == CLIENT_PART_WAITING && p->flow != NULL};
    }
    return count;
}
