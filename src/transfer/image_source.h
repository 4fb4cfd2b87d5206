/*
 * The source of an export or a copy, which is read as of one point in time even while a guest
 * writes to it.
 *
 * A snapshot is read as it is. For a live image, the command takes a read snapshot
 * (meta/read_snapshot.h), which ends with its client. If it cannot take one, it reads the image
 * itself, and *watches* it: reading fails if the image has a writer at the start, or may have been
 * written to before the end.
 */

#ifndef TRANSFER_IMAGE_SOURCE_H
#define TRANSFER_IMAGE_SOURCE_H

#include "transfer/image_io.h"

struct image_source {
    struct image_io *io;
    /* What to read. It has a snapshot unless the image is watched. */
    struct client_handle *handle;
    bool is_live; /* the user named an image, and not a snapshot */

    /* Private, for a watched image. */
    struct problem no_snapshot; /* why it has no read snapshot */
    uint32_t epoch;             /* the image's, at the start */
    bool needs_second_pass;     /* a client could begin to write without ending that epoch */
};

/* Opens IMAGE or IMAGE@SNAPSHOT, with a session, and fixes the point in time. It needs no
 * closing. */
int image_source_open(struct image_source *s, struct image_io *io, const char *name,
                      struct problem *p);

/* Does image_read() on s->handle, through the caller's open ring. If it succeeds, the retired
 * pieces are all of one point in time. */
int image_source_read(struct image_source *s, struct image_ring *r, bool only_changed,
                      uint32_t since, struct problem *p);

#endif /* TRANSFER_IMAGE_SOURCE_H */
