#include <errno.h>

#include "base/log.h"
#include "base/mutant.h"
#include "gw/vhost/internal.h"

/*
 * Opens the image for each virtual machine that connects, in the image's newest epoch. The
 * machine's first write takes the image's write lease, which fences earlier writers (DESIGN.md,
 * R15). So the writes that an earlier process, host or machine had in flight have ended before this
 * machine's requests are replayed.
 */

void vhost_image_open(struct vhost_session *s)
{
    const struct vhost_server *server = s->server;
    const struct session_config config = {.name = server->ref,
                                          .watcher = &s->task,
                                          .right = server->right,
                                          .arg = server->arg,
                                          .via = SESSION_VIA_VHOST,
                                          .mode = server->is_read_only ? SESSION_READ_ONLY
                                                                       : SESSION_WRITABLE};

    client_session_open(&s->image, server->client, &config);
}

bool vhost_image_take(struct vhost_session *s)
{
    struct client_handle *handle = s->image.handle;

    if (s->image.result != 0) {
        log_warn("vhost", "a virtual machine is refused: %s", s->image.why);
        return false;
    }
    client_handle_wait_for_space(handle); /* virtio-blk has no error for a full disk */
    s->identity = client_handle_identity(handle);
    s->terms.size = client_handle_size(handle);
    s->terms.is_read_only = s->image.is_read_only;
    return true;
}

bool vhost_image_may_change(struct vhost_session *s)
{
    if (s->image.lease == SESSION_LEASE_HELD || !RULE(pen_of_machine))
        return true;
    if (s->image.lease == SESSION_LEASE_NONE)
        client_session_take_lease(&s->image, SESSION_TAKE_ARRIVED);
    /* After a fence, deletion or lockout, the write will say so. */
    return s->image.lease == SESSION_LEASE_REFUSED &&
           !vhost_image_must_reopen(s, s->image.take.result);
}

/* QEMU stops the queues of a guest that shuts down or migrates, but not before it reconnects. */
void vhost_image_see_hangup(struct vhost_session *s)
{
    s->image.exit = SESSION_EXIT_ORDERLY;
    for (uint32_t i = 0; i < s->queues_count; i++) {
        if (s->queues[i].is_open)
            s->image.exit = SESSION_EXIT_ABRUPT;
    }
}
