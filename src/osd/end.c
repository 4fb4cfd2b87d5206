#include "osd/internal.h"

#include "osd/keep.h"
#include "osd/osd.h"

/*
 * Shuts down an OSD that has failed, while its loop and its network endpoint keep running for the
 * next OSD.
 *
 * The OSD serves nothing any more, but others still refer to its memory: I/O on the device, calls
 * to peers, and commands to the cluster state. When all of those have ended, its feed of maps is
 * removed. That comes last, because operations in progress read the map.
 */

static void end_on_feed_removed(struct map_feed *f)
{
    container_of(f, struct osd, feed)->feed_is_removed = true;
}

bool osd_is_over(struct osd *o)
{
    check(o->failed);
    if (!osd_is_quiet(o) || osd_keep_is_busy(o) || (o->store != NULL && !store_is_quiet(o->store)))
        return false;
    if (!o->opened)
        return true; /* it had no feed yet */
    if (o->feed.removed == NULL) {
        o->feed.removed = end_on_feed_removed;
        o->map = NULL;
        o->config.meta->feed_remove(o->config.meta, &o->feed);
    }
    return o->feed_is_removed;
}
