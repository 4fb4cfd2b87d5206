/*
 * Tells when a volume outgrows its cache, its owner or its IDs: for metrics and for `skerry status`.
 *
 * Load is judged in periods of a fifth of SETTING_HEALTH_VOLUME_LOAD. A strain begins with the fifth
 * period in a row that shows it, and ends with the first that does not.
 *
 *   cache   The database is larger than the cache, which has had time to fill. Requests miss at least
 *           ten pages a second, and one for every ten requests. What cleaning reads does not count.
 *   owner   For four fifths of the time, the worker ran jobs that ended with 128 or more requests at the
 *           owner. With fewer, more load still makes the batches larger, and so the volume faster. A
 *           strained cache explains such a queue, and is then reported alone.
 *   IDs     Three quarters are used.
 *
 * Pure. Threading: the volume's loop. A zeroed struct strain is ready for use.
 */

#ifndef VOLUME_STRAIN_H
#define VOLUME_STRAIN_H

#include "base/metric.h"
#include "volume/cache.h"
#include "volume/measure.h"

/* The order is that of a health report. */
enum strain_kind { STRAIN_CACHE, STRAIN_OWNER, STRAIN_IDS, STRAIN_KINDS };

enum { STRAIN_COUNT_MAX = 255, STRAIN_PERCENT_MAX = 100 };

/* Of a node, for each kind: how many volumes have it, and the worst of them. */
struct strained_volumes {
    struct strained {
        uint32_t count, volume;
        /* The `volume.cache` that would hold its database; its time with a queue; its used IDs. */
        uint32_t percent;
    } of[STRAIN_KINDS];
};

struct strain {
    struct measure measure; /* the last one */

    /* Private. */
    uint64_t job_misses, cleaning_misses;
    struct strain_period {
        uint64_t begun_ns;         /* 0: none has begun */
        uint64_t requests, misses; /* the totals then */
        uint64_t queued_ns;
    } period;
    uint32_t cache_periods, owner_periods; /* in a row */
    uint32_t queued_percent;               /* of the last period */
};

/* A job of the volume's worker, when it ends. Totals count from when this node got the volume. */
struct strain_job {
    uint64_t begun_ns, ended_ns;
    bool is_for_requests;
    uint32_t waiting; /* requests at the owner, with those of the job */
    uint64_t requests_total, misses_total;
    uint64_t cache_bytes;
    struct measure measure;
};

void strain_begin_job(struct strain *s, uint64_t misses_total);
void strain_end_job(struct strain *s, const struct strain_job *job, uint64_t patience_ns);

void strained_volumes_consider(struct strained_volumes *all, uint32_t volume,
                               const struct strain *s, const struct cache_share *share,
                               uint64_t host_memory);

extern const struct metric_table strain_metrics;

/* Adds nothing until the database has been measured. */
void strain_add_metrics(const struct strain *s, uint64_t misses_total, const char *volume,
                        struct list *rows);

#endif /* VOLUME_STRAIN_H */
