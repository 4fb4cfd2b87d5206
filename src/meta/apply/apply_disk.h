/* The tag `encrypted` of an OSD follows the record of its disk. */

#ifndef META_APPLY_APPLY_DISK_H
#define META_APPLY_APPLY_DISK_H

#include "meta/state/state_internal.h"

/* For a command that has changed the tags of `old` to those of `o`. An encrypted disk keeps the tag.
 * Returns false, with the refusal in `r`, if any other disk was given it. */
bool apply_disk_tags(const struct meta_state *s, const struct map_osd *old, struct map_osd *o,
                     struct meta_result *r);

#endif /* META_APPLY_APPLY_DISK_H */
