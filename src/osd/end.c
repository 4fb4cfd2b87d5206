#include "osd/pg.h"

#include "osd/keep.h"

/*
 * The end of an OSD that has failed, while its loop and its net go on, for the next one.
 *
 * It serves nothing any more, but others still hold parts of its memory: the device, peers that
 * were asked something, the cluster's state. When all of them have let go, its feed of maps is
 * removed, which comes last because what is under way looks at the map.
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
