/*
 * A worker's requests to a live volume, one at a time. The worker acts as a gateway does
 * (volume/volume.h), so limits, fencing and exactly-once execution apply to it as to any client.
 * The functions block, and return 0, or -1 with `p` set.
 */

#ifndef BACKUP_EXCERPT_LIVE_H
#define BACKUP_EXCERPT_LIVE_H

#include "backup/browse/place.h"
#include "backup/cluster/worker.h"
#include "volume/volume.h"

struct live {
    struct worker *w;
    struct volumes *volumes;
    uint32_t volume;
    bool is_tidying; /* it removes its leftovers, even after an interrupt or a dismissal */
    struct volume_call call;
    struct volume_io io;
    uint8_t request[BUCKET_CONFIGURE_MAX], reply[BUCKET_REPLY_MAX];

    /* Data that is gathered for one write. */
    uint8_t *data; /* IMAGE_PIECE bytes */
    uint64_t data_offset;
    size_t data_len;
};

struct live *live_open(struct worker *w);
void live_close(struct live *l);

/* These succeed if there is a reply, whatever its status. It is valid until the next request. */
int live_query_files(struct live *l, const struct fs_request *request, uint32_t write,
                     struct fs_reply *reply, struct problem *p);
int live_query_buckets(struct live *l, const struct bucket_request *request,
                       struct bucket_reply *reply, struct problem *p);

/* Writes the gathered data to a file or content. Returns 0 or -errno (struct volume_io). */
int live_write(struct live *l, uint64_t file, uint32_t epoch, uint32_t named_epoch);

/* Sets the problem for a volume's -errno, and returns -1. */
int live_fail(const struct live *l, int error, struct problem *p);

/* Records in the job that all data is there. The state refuses this to a superseded worker. */
int live_settle(struct live *l, const struct backup_point *point, struct problem *p);

/* Whether that job has ended or was cancelled, so that its leftovers may be removed. */
bool live_job_is_over(const struct live *l, uint64_t job);

/* After a failure: sets w->retries, and returns whether no worker will continue the job. */
bool live_gives_up(struct live *l, const struct problem *p);

/* files.c and bucket.c. `as` is the job's option of that name, or NULL. */
int excerpt_restore_files(struct live *l, const struct place *from, const char *as,
                          struct problem *p);
int excerpt_restore_bucket(struct live *l, const struct place *from, const char *as,
                           struct problem *p);

#endif /* BACKUP_EXCERPT_LIVE_H */
