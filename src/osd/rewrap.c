/* Rewrapping the key of an OSD's disk. The cluster takes no part, so the OSD need not be registered. */

#include "osd/internal.h"

#include <errno.h>

#include "osd/osd.h"

int osd_rewrap(struct osd *o, const struct key_slots *slots)
{
    return o->opened && !o->failed && !o->stopping ? store_rewrap(o->store, slots) : -ENODEV;
}
