/* Lists and reads a volume's data, file by file. A volume has too many possible files to query
 * each, so the OSDs are asked which objects they hold (CLIENT_OBJECTS). */

#ifndef TRANSFER_VOLUME_READ_H
#define TRANSFER_VOLUME_READ_H

#include "transfer/image_io.h"

/* The changes to list: those of an image or snapshot since another snapshot. The ring's handle must
 * be open on the same image or snapshot. */
struct volume_delta {
    uint64_t image;
    uint32_t snapshot; /* 0: the image itself, to which nobody may be writing */
    uint32_t since;    /* the base snapshot; 0: an empty volume */
};

/* The callbacks of a listing. They return 0, or -1 with the problem. */
struct volume_visitor {
    int (*visit)(void *arg, uint64_t file, uint64_t from, uint64_t end, struct problem *p);
    int (*tick)(void *arg, struct problem *p); /* optional: called before each request to an OSD */
    void *arg;
    bool ignores_merges; /* do not wait for layer merges */
};

/* Calls visitor->visit() in order for file ranges that cover all changes from the object number
 * `object` on. It reads no data. `pages` is a ring with the volume's handle, for the OSDs'
 * replies. */
int volume_list_from(struct image_ring *pages, const struct volume_delta *delta, uint64_t object,
                     const struct volume_visitor *visitor, struct problem *p);

/* Reads a volume's changes as image_read_from() does with only_changed, from the object number
 * `object` on. `pages` is a second ring, for the OSDs' replies. */
int volume_read_from(struct image_ring *r, struct image_ring *pages,
                     const struct volume_delta *delta, uint64_t object, struct problem *p);

#endif /* TRANSFER_VOLUME_READ_H */
