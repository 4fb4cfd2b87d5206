/*
 * What a volume has, file by file. Its files are too many to ask about each that there might be, so the
 * disks are asked which objects they have (CLIENT_OBJECTS).
 */

#ifndef TRANSFER_VOLUME_READ_H
#define TRANSFER_VOLUME_READ_H

#include "transfer/image_io.h"

/* The ring's handle is of this image, or of its `snapshot`. */
struct volume_moment {
    uint64_t image;
    uint32_t snapshot; /* 0: the image itself, to which nobody writes */
    uint32_t since;    /* a snapshot; 0: there was nothing */
};

/* Its functions return 0, or -1 with the problem. */
struct volume_visitor {
    int (*visit)(void *arg, uint64_t file, uint64_t from, uint64_t end, struct problem *p);
    int (*tick)(void *arg, struct problem *p); /* optional: before each question to a disk */
    void *arg;
    bool ignores_merges; /* it does not wait for them. Only without `since` */
};

/* Names ranges of files that cover all changes, in order, and reads no data. `pages`: a ring with the
 * volume's handle, for the disks' answers. */
int volume_list_from(struct image_ring *pages, const struct volume_moment *moment, uint64_t object,
                     const struct volume_visitor *visitor, struct problem *p);

/* As image_read_from() with only_changed, from the object with this number on. `pages`: another
 * ring, for the disks' answers. */
int volume_read_from(struct image_ring *r, struct image_ring *pages,
                     const struct volume_moment *moment, uint64_t object, struct problem *p);

#endif /* TRANSFER_VOLUME_READ_H */
