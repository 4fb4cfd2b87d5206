/*
 * The in-memory set of *pinned* bodies. A body is an S3 object's list of data segments. A download
 * pins it, so that the data is not freed even if the object is deleted (../README.md, Q5). A pin
 * lasts at least BUCKET_PIN_S, not counting time in which the volume is stalled.
 */

#ifndef VOLUME_BUCKET_PINS_H
#define VOLUME_BUCKET_PINS_H

#include <stdbool.h>

#include "base/hash.h"
#include "base/list.h"

struct pins {
    /* An earlier owner may have pinned any body below this number. It becomes 1 when those expire. */
    uint64_t inherited_end;
    /* A dead body below this number may have lost data, unless it is pinned here (Q8). */
    uint64_t stranded_end;

    /* Private. */
    struct hash by_body;
    struct list by_age;
    int64_t served_ns, stamp_ns;
};

void pins_init(struct pins *p);
void pins_deinit(struct pins *p);

void pins_add(struct pins *p, uint64_t body, int64_t stamp_ns);
void pins_expire(struct pins *p, int64_t stamp_ns); /* call it about once a second */
bool pins_has(const struct pins *p, uint64_t body); /* apart from inherited ones */

#endif /* VOLUME_BUCKET_PINS_H */
