/*
 * Says where the next resident object of a root image may be, however far away. It is an ordered set
 * of the *regions* that have such objects, in any layer, each with their count.
 *
 * Most files of a volume are small, and each would need a region. So the first objects of all files
 * but file 0, their *heads*, share one count. While that is not 0, any head may have objects.
 */

#ifndef STORE_INDEX_REGIONS_H
#define STORE_INDEX_REGIONS_H

#include <stdbool.h>
#include <stdint.h>

enum { REGION_OBJECTS = 1024, HEAD_OBJECTS = 64 }; /* consecutive ones */

/* All zeros: it is empty. */
struct regions {
    struct region *top;
    uint64_t heads; /* objects in them */
    uint64_t draws; /* of ranks */
};

struct region_span {
    uint64_t first, last; /* objects */
};

bool regions_add(struct regions *r, uint64_t object);    /* true: there is one region more */
bool regions_remove(struct regions *r, uint64_t object); /* it was added; true: one less */
void regions_clear(struct regions *r);
uint64_t regions_bytes(uint64_t count); /* of memory, for so many regions */

/* The first region or head that may have an object from this one on. False: there is none. */
bool regions_find(const struct regions *r, uint64_t object, struct region_span *out);

#endif /* STORE_INDEX_REGIONS_H */
