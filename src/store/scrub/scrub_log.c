#include <stdlib.h>

#include "base/log.h"
#include "store/internal.h"

/*
 * Scrubs the store's metadata log: reads and verifies it once in each scrub period.
 *
 * Otherwise only startup reads the log, and it refuses a disk for a bad block that parity cannot
 * rebuild. Undetected, such blocks would accumulate on all disks, until a power failure exposes
 * them together. While the store runs, its in-memory index has everything that a bad block held. So
 * scrub sets store.clean_past, and log cleaning writes those records again.
 *
 * The scrub's position is not stored, because startup has just read the whole log.
 */

enum {
    LOG_SCRUB_BLOCKS = 32,   /* of one read */
    LOG_SCRUB_READS_MIN = 4, /* in a period: a short log may grow */
    LOG_SCRUB_PAUSE_MS_MIN = 2,
};

struct log_scrub {
    struct store *s;
    struct loop_timer timer;
    uint64_t round_ms;
    uint64_t next, end; /* blocks that are left of this pass */
    uint32_t count;     /* of them, so many are being read; 0: none */
    bool doubts;        /* they were bad once: an error may pass */
    struct loop_op op;
    uint8_t *buf;
};

static void log_scrub_pause(struct log_scrub *ls)
{
    const struct store *s = ls->s;
    const uint64_t reads = ring_used(s) / LOG_SCRUB_BLOCKS + LOG_SCRUB_READS_MIN;
    const uint64_t ms = ls->doubts ? 0 : ls->round_ms / reads;

    loop_timer_start(s->loop, &ls->timer,
                     loop_now(s->loop) + (ms + LOG_SCRUB_PAUSE_MS_MIN) * NS_PER_MS);
}

/* The last bad one of those that were read, and are still needed; 0: none. */
static uint64_t log_scrub_find_bad(const struct log_scrub *ls)
{
    const bool has_come = ls->op.result == (int64_t)ls->count * STORE_BLOCK;
    struct block_head h;

    for (uint32_t i = ls->count; i-- > 0 && ls->next + i >= ls->s->tail_durable;) {
        const uint8_t *block = ls->buf + (size_t)i * STORE_BLOCK;
        if (!has_come || block_open(block, ring_nonce(&ls->s->super), &h) != 0 ||
            h.seq != ls->next + i)
            return ls->next + i;
    }
    return 0;
}

static void log_scrub_on_read(struct loop_op *op)
{
    struct log_scrub *ls = container_of(op, struct log_scrub, op);
    struct store *s = ls->s;
    const uint64_t bad = log_scrub_find_bad(ls);

    device_answered(s, DEVICE_READS);
    if (bad > s->clean_past && ls->doubts) {
        log_warn("store", "scrub: bad block in the log, which is rewritten osd=%u block=%llu",
                 s->super.osd, (unsigned long long)bad);
        s->counters.scrub_bad_total++;
        s->clean_past = bad;
        store_wake(s);
    }
    ls->doubts = bad != 0 && !ls->doubts;
    if (!ls->doubts)
        ls->next += ls->count;
    ls->count = 0;
    log_scrub_pause(ls);
}

/* What a log device still holds is not on the disk yet. */
static bool log_scrub_is_on_disk(const struct store *s, uint64_t block)
{
    return s->logdev == NULL || logdev_find(s->logdev, ring_slot(&s->super, block)) == NULL;
}

/* How many from the next one on lie in a row. */
static uint32_t log_scrub_choose(struct log_scrub *ls)
{
    const struct store *s = ls->s;
    uint32_t count = 0;

    if (ls->next >= ls->end || s->tail_durable >= ls->end) {
        ls->next = 0;
        ls->end = s->head_durable + 1;
    }
    if (ls->next < s->tail_durable)
        ls->next = s->tail_durable;
    while (ls->next < ls->end && !log_scrub_is_on_disk(s, ls->next))
        ls->next++;
    while (count < LOG_SCRUB_BLOCKS && ls->next + count < ls->end &&
           count < ring_contiguous(&s->super, ls->next) &&
           log_scrub_is_on_disk(s, ls->next + count))
        count++;
    return count;
}

static void log_scrub_on_timer(struct loop_timer *t)
{
    struct log_scrub *ls = container_of(t, struct log_scrub, timer);
    struct store *s = ls->s;

    if (s->failed != 0 || s->config.scrub_period_s == 0)
        return;
    ls->count = log_scrub_choose(ls);
    if (ls->count == 0) {
        ls->doubts = false;
        log_scrub_pause(ls);
        return;
    }
    device_asked(s, DEVICE_READS, 1);
    loop_op_init(&ls->op, log_scrub_on_read);
    loop_read(s->loop, &ls->op, s->file, ls->buf, (size_t)ls->count * STORE_BLOCK,
              ring_slot(&s->super, ls->next) * STORE_BLOCK);
}

void log_scrub_pace(struct store *s, uint64_t round_ms)
{
    struct log_scrub *ls = s->log_scrub;

    if (ls == NULL) {
        ls = s->log_scrub = mem_zalloc(sizeof(*ls));
        ls->s = s;
        ls->buf = mem_alloc_aligned((size_t)LOG_SCRUB_BLOCKS * STORE_BLOCK, STORE_BLOCK);
        loop_timer_init(&ls->timer, log_scrub_on_timer);
    }
    const bool goes_on = ls->round_ms == round_ms && loop_timer_is_running(&ls->timer);
    ls->round_ms = round_ms;
    if (ls->count == 0 && !goes_on)
        log_scrub_pause(ls);
}

void log_scrub_free(struct store *s)
{
    if (s->log_scrub == NULL)
        return;
    loop_timer_stop(s->loop, &s->log_scrub->timer);
    free(s->log_scrub->buf);
    free(s->log_scrub);
    s->log_scrub = NULL;
}
