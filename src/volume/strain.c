#include "volume/strain.h"

#include <sys/param.h>

#include "volume/vfs.h"
#include "volume/volume.h"

enum {
    PERIODS = 5,
    MISSES_PER_S_MIN = 10,
    REQUESTS_PER_MISS_MAX = 10,
    QUEUE_MIN = 128, /* two of the owner's largest batches */
    QUEUED_PERCENT_MIN = 80,
    IDS_PERCENT_MIN = 75,
    CACHE_HEADERS_PERCENT = 8, /* what SQLite adds to each page */
    CACHE_GROWTH_PERCENT = 10, /* so that the advice is not outdated at once */
};

/* ---- Judging ---- */

static uint64_t bytes_in_cache(const struct measure *m)
{
    return m->bytes / 100 * (100 + CACHE_HEADERS_PERCENT);
}

static bool period_lacks_cache(const struct strain *s, const struct strain_job *job)
{
    const uint64_t misses = job->misses_total - s->cleaning_misses - s->period.misses;
    const uint64_t requests = job->requests_total - s->period.requests;
    const uint64_t ms = (job->ended_ns - s->period.begun_ns) / NS_PER_MS;

    return bytes_in_cache(&s->measure) > job->cache_bytes &&
           job->misses_total * VFS_BLOCK >= job->cache_bytes &&
           misses * 1000 >= ms * MISSES_PER_S_MIN && misses * REQUESTS_PER_MISS_MAX >= requests;
}

static void period_judge(struct strain *s, const struct strain_job *job)
{
    const uint64_t ns = job->ended_ns - s->period.begun_ns;

    s->queued_percent = (uint32_t)(100 * s->period.queued_ns / ns);
    s->owner_periods = s->queued_percent >= QUEUED_PERCENT_MIN ? s->owner_periods + 1 : 0;
    s->cache_periods = period_lacks_cache(s, job) ? s->cache_periods + 1 : 0;
}

void strain_begin_job(struct strain *s, uint64_t misses_total)
{
    s->job_misses = misses_total;
}

void strain_end_job(struct strain *s, const struct strain_job *job, uint64_t patience_ns)
{
    if (job->measure.bytes != 0)
        s->measure = job->measure;
    if (!job->is_for_requests)
        s->cleaning_misses += job->misses_total - s->job_misses;
    if (job->waiting >= QUEUE_MIN)
        s->period.queued_ns += job->ended_ns - job->begun_ns;
    if (s->period.begun_ns != 0) {
        if (job->ended_ns - s->period.begun_ns < patience_ns / PERIODS)
            return;
        period_judge(s, job);
    }
    s->period = (struct strain_period){.begun_ns = job->ended_ns,
                                       .requests = job->requests_total,
                                       .misses = job->misses_total - s->cleaning_misses};
}

/* ---- Reporting ---- */

static void strained_add(struct strained *all, uint32_t volume, uint64_t percent)
{
    percent = MIN(percent, STRAIN_PERCENT_MAX);
    if (all->count == 0 || percent > all->percent) {
        all->volume = volume;
        all->percent = (uint32_t)percent;
    }
    all->count += all->count < STRAIN_COUNT_MAX;
}

void strained_volumes_consider(struct strained_volumes *all, uint32_t volume,
                               const struct strain *s, const struct cache_share *share,
                               uint64_t host_memory)
{
    const uint64_t ids_percent = MIN(s->measure.ids, VOLUME_FILES_MAX) * 100 / VOLUME_FILES_MAX;

    if (s->cache_periods >= PERIODS) {
        const uint64_t bytes = bytes_in_cache(&s->measure) / 100 * (100 + CACHE_GROWTH_PERCENT);
        const uint64_t total = cache_total_for(share, bytes);
        strained_add(&all->of[STRAIN_CACHE], volume, total / MAX(host_memory / 100, 1) + 1);
    } else if (s->owner_periods >= PERIODS) {
        strained_add(&all->of[STRAIN_OWNER], volume, s->queued_percent);
    }
    if (s->measure.needs_ids && ids_percent >= IDS_PERCENT_MIN)
        strained_add(&all->of[STRAIN_IDS], volume, ids_percent);
}

struct strain_figures {
    uint64_t bytes, misses_total, ids_left;
};

#define OF(member) METRIC_OF(struct strain_figures, member)

static const struct metric_field fields[] = {
    {"volume_database_bytes", METRIC_GAUGE, OF(bytes),
     .help = "The size of its database, without free pages. Caching all of it takes 8 % more."},
    {"volume_page_misses_total", METRIC_COUNTER, OF(misses_total),
     .help = "Database pages of 4 KiB that were read from the disks, including those read ahead."},
    {"volume_ids_left", METRIC_GAUGE, OF(ids_left),
     .help = "How many more files, or S3 uploads and parts over 2 KiB, it can ever create."},
};

const struct metric_table strain_metrics = {"Databases that this node runs", "volume",
                                            sizeof(struct strain_figures), fields,
                                            COUNT_OF(fields)};

void strain_add_metrics(const struct strain *s, uint64_t misses_total, const char *volume,
                        struct list *rows)
{
    const struct strain_figures f = {s->measure.bytes, misses_total,
                                     VOLUME_FILES_MAX - MIN(s->measure.ids, VOLUME_FILES_MAX)};

    if (s->measure.bytes != 0)
        metric_row_label(metric_row_add(rows, &strain_metrics, &f), "volume", volume);
}
