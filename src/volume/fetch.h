/*
 * Reads the pages that parked requests have missed, all at the same time, while the worker serves
 * other requests (README.md, V19). Requests that miss the same page share one read. The pages are
 * kept until the last of these requests lets go of them.
 *
 * Threading: the volume's loop. The worker only reads pages that have arrived, of its own requests.
 */

#ifndef VOLUME_FETCH_H
#define VOLUME_FETCH_H

#include "client/client.h"
#include "volume/vfs.h"

enum { FETCHER_BYTES_MAX = 16 << 20 };

struct fetcher {
    /* Set by the caller. */
    struct loop *loop;
    struct client *client;
    struct task *task; /* woken when a read ends */

    bool has_news; /* then this is set */

    /* Private. */
    struct list running, done;
    uint64_t bytes;
};

void fetcher_init(struct fetcher *f);
void fetcher_deinit(struct fetcher *f); /* it is idle, or the loop is dead */

bool fetcher_has_room(const struct fetcher *f);
bool fetcher_is_idle(const struct fetcher *f); /* no read is in flight, so images may be closed */

/* Adds what the attempt has missed to what it has fetched. Returns how many pages are read for that. */
uint32_t fetcher_start(struct fetcher *f, struct client_handle *image, struct vfs_attempt *a);

/* Of the last one: 0; -EINPROGRESS; or why it failed. Only with 0 may the attempt be made again. */
int fetch_result(const struct vfs_attempt *a);

/* Empties the attempt. A read that nobody waits for is cancelled. */
void fetch_release(struct vfs_attempt *a);

#endif /* VOLUME_FETCH_H */
