#include "osd/recovery/pace.h"

#include "base/bytes.h"

enum {
    STEP_MS = 100,
    MEAN_SHIFT = 4,     /* each operation counts for a sixteenth */
    FELT_PERCENT = 100, /* so much longer than without recovery is felt … */
    RATE_SHIFT = 4,     /* of steps */
    DRIFT_SHIFT = 6,    /* how soon a longer latency is taken for what there is */
};

static const uint64_t busy_slack_ns = 1000 * 1000; /* … beyond this */
static const uint64_t late_ns = 300 * 1000 * 1000; /* of a copy, unless writes are slow anyway */
static const uint64_t too_late_ns = 1000 * 1000 * 1000;
static const uint64_t wary_ns = 60ull * 1000 * 1000 * 1000; /* after a late one */
static const uint64_t unknown_ns = 10 * 1000 * 1000; /* while it is not known what is usual */

void pace_init(struct pace *p)
{
    *p = (struct pace){
        .window = PACE_WINDOW_START, .window_max = PACE_WINDOW_MAX, .felt_percent = FELT_PERCENT};
}

static void mean_add(uint64_t *mean, uint64_t value)
{
    if (*mean == 0)
        *mean = value;
    else
        *mean = *mean - (*mean >> MEAN_SHIFT) + (value >> MEAN_SHIFT);
}

void pace_op(struct pace *p, enum pace_kind kind, uint64_t ns)
{
    struct pace_latency *l = &p->of[kind];

    l->ops++;
    mean_add(p->copying ? &l->busy_ns : &l->quiet_ns, ns);
}

void pace_copied(struct pace *p, uint64_t ns, bool went_well)
{
    p->copies += went_well;
    if (ns > late_ns && (ns > 4 * p->of[PACE_WRITE].quiet_ns || ns > too_late_ns))
        p->is_late = true;
}

static bool latency_is_felt(const struct pace *p, const struct pace_latency *l)
{
    uint64_t more_ns = l->quiet_ns * p->felt_percent / 100;
    uint64_t usual = l->quiet_ns != 0 ? l->quiet_ns + more_ns + busy_slack_ns : unknown_ns;

    return l->ops > 0 && l->busy_ns > usual;
}

/* It stays long though hardly anything is copied: that is not ours, and is usual from now on. */
static void latency_drift(struct pace_latency *l)
{
    if (l->busy_ns > l->quiet_ns)
        l->quiet_ns += (l->busy_ns - l->quiet_ns) >> DRIFT_SHIFT;
}

static void pace_adapt(struct pace *p, uint64_t now)
{
    const bool is_wary = p->is_late || now < p->wary_until_ns;
    uint32_t ops = 0;
    bool felt = p->is_late;

    for (uint32_t i = 0; i < PACE_KINDS; i++) {
        ops += p->of[i].ops;
        felt = felt || latency_is_felt(p, &p->of[i]);
        if (p->window == PACE_WINDOW_MIN && p->of[i].ops > 0)
            latency_drift(&p->of[i]);
    }
    if (ops == 0 && !is_wary)
        p->window = p->window_max;
    else if (felt)
        p->window = p->window / 2 > PACE_WINDOW_MIN ? p->window / 2 : PACE_WINDOW_MIN;
    else if (!is_wary || p->copies > p->copies_before)
        p->window += PACE_WINDOW_STEP;
    if (p->window > p->window_max)
        p->window = p->window_max;
}

static void pace_rate(struct pace *p, uint64_t passed_ns)
{
    uint64_t now = (p->copies - p->copies_before) * 1000 * 1000 * 1000 * 1000 / passed_ns;

    p->copies_before = p->copies;
    if (p->rate_milli == 0)
        p->rate_milli = now;
    p->rate_milli = p->rate_milli - (p->rate_milli >> RATE_SHIFT) + (now >> RATE_SHIFT);
}

void pace_step(struct pace *p, uint64_t now, bool copying)
{
    const uint64_t step_ns = (uint64_t)STEP_MS * 1000 * 1000;

    if (now < p->next_ns && copying == p->copying)
        return;
    if (p->copying && copying) {
        pace_adapt(p, now);
        pace_rate(p, now - p->next_ns + step_ns);
    } else if (copying) { /* it begins */
        p->window = PACE_WINDOW_START;
        p->rate_milli = 0;
        p->copies_before = p->copies;
    }
    for (uint32_t i = 0; i < PACE_KINDS; i++) {
        p->of[i].ops = 0;
        if (copying && !p->copying)
            p->of[i].busy_ns = 0;
    }
    if (p->is_late)
        p->wary_until_ns = now + wary_ns;
    p->is_late = false;
    p->copying = copying;
    p->next_ns = now + step_ns;
}

uint64_t pace_eta_s(const struct pace *p, uint64_t objects)
{
    if (objects == 0)
        return 0;
    if (!p->copying || p->rate_milli == 0)
        return UINT64_MAX;
    return objects * 1000 / p->rate_milli;
}
