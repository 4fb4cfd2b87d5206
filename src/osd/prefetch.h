/*
 * Lets the members of a PG read an object's index page while its primary does.
 *
 * A primary parks a write until the object's index entry is in memory (park.h), and only then sends
 * the write to the members, which usually have to read their own page. So when it parks the write,
 * it sends them a PREFETCH (wire/write.h), and all of them read at the same time.
 *
 * A PREFETCH only fills a cache. It checks no epoch, makes no promise, and no request waits for it.
 * Both sides have a small pool, and drop the message when that is empty.
 */

#ifndef OSD_PREFETCH_H
#define OSD_PREFETCH_H

#include "net/rpc.h"
#include "store/store.h"

enum {
    OSD_PREFETCH_SENDS_MAX = 64,
    OSD_PREFETCH_LOADS_MAX = 32,
};

struct osd;

void osd_prefetch_open(struct osd *o);
void osd_prefetch_close(struct osd *o);          /* before the store */
bool osd_prefetch_is_quiet(const struct osd *o); /* the net has none of its messages */

/* Does nothing unless this OSD is the acting primary of the PG. */
void osd_prefetch_send(struct osd *o, uint64_t pg_id, const struct store_id *id);
void osd_prefetch_handle(struct osd *o, struct rpc_request *req);

/*
 * Returns true once for each PREFETCH that had to read the index. A sub-write then counts as a
 * miss even if it finds its object in memory, so that a budget that is too small is still noticed.
 */
bool osd_prefetch_take_miss(struct osd *o);

#endif /* OSD_PREFETCH_H */
