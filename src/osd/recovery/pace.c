#include "osd/recovery/pace.h"

#include "base/bytes.h"

enum {
    STEP_MS = 100,
    SECOND_MS = 1000,
    TURN_MS_MIN = 50, /* two of the OSD's ticks, so that each turn starts some copies */
    MEAN_SHIFT = 4,   /* each operation counts for a sixteenth */
    PEAK_SHIFT = 6,   /* how soon a long copy is forgotten */
    RATE_STEPS = 64,  /* several turns and pauses */
};

static const uint64_t ms_ns = 1000ull * 1000;
static const uint64_t late_ns = 300 * 1000 * 1000; /* of a copy, beyond a usual operation */
static const uint64_t too_late_ns = 1000 * 1000 * 1000;
static const uint64_t wary_ns = 60ull * 1000 * 1000 * 1000; /* after a late one */

void pace_init(struct pace *p)
{
    *p = (struct pace){.window = PACE_WINDOW_START, .window_max = PACE_WINDOW_MAX};
}

bool pace_has_clients(const struct pace *p)
{
    return p->requests >= PACE_REQUESTS_MIN || p->requests_before >= PACE_REQUESTS_MIN;
}

void pace_op(struct pace *p, uint64_t ns)
{
    if (p->copying)
        return;
    if (p->usual_ns == 0)
        p->usual_ns = ns;
    p->usual_ns = p->usual_ns - (p->usual_ns >> MEAN_SHIFT) + (ns >> MEAN_SHIFT);
}

/* The last copies must end within the turn, too: on an HDD they take much of it. */
bool pace_is_turn(const struct pace *p, uint64_t wall_ms)
{
    const uint64_t turn_ms = SECOND_MS * p->slowdown_percent / (100 + p->slowdown_percent);
    const uint64_t at_ms = wall_ms % SECOND_MS;

    return at_ms < TURN_MS_MIN || at_ms + p->copy_ns / ms_ns < turn_ms;
}

void pace_copied(struct pace *p, uint64_t ns, bool went_well)
{
    p->copies += went_well;
    if (went_well)
        p->copy_ns = ns >= p->copy_ns ? ns : p->copy_ns - ((p->copy_ns - ns) >> PEAK_SHIFT);
    if (ns > p->usual_ns + late_ns || ns > too_late_ns)
        p->is_late = true;
}

static void pace_adapt(struct pace *p, uint64_t now)
{
    if (p->is_late)
        p->window = p->window / 2 > PACE_WINDOW_MIN ? p->window / 2 : PACE_WINDOW_MIN;
    else if (now >= p->wary_until_ns)
        p->window = p->window_max;
    else if (p->copies > p->copies_before && p->copy_ns < p->usual_ns + late_ns / 4 * 3)
        p->window += PACE_WINDOW_STEP;
    if (p->window > p->window_max)
        p->window = p->window_max;
}

static void pace_rate(struct pace *p, uint64_t passed_ns)
{
    uint64_t now = (p->copies - p->copies_before) * 1000 * 1000 * 1000 * 1000 / passed_ns;

    p->copies_before = p->copies;
    p->rate_steps += p->rate_steps < RATE_STEPS;
    p->rate_milli = (p->rate_milli * (p->rate_steps - 1) + now) / p->rate_steps;
}

void pace_step(struct pace *p, uint64_t now, bool copying)
{
    const uint64_t step_ns = STEP_MS * ms_ns;

    if (now >= p->second_end_ns) {
        p->requests_before = p->requests;
        p->requests = 0;
        p->second_end_ns = now + SECOND_MS * ms_ns;
    }
    if (now < p->next_ns && copying == p->copying)
        return;
    if (p->copying && copying) {
        pace_adapt(p, now);
        pace_rate(p, now - p->next_ns + step_ns);
    } else if (copying) { /* it begins */
        p->window = PACE_WINDOW_START < p->window_max ? PACE_WINDOW_START : p->window_max;
        p->rate_milli = p->rate_steps = 0;
        p->copies_before = p->copies;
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
