#include "store/scrub/scrub.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/prng.h"
#include "store/internal.h"

/*
 * Scrubbing reads and checks every block in use once per round. Rounds follow each other, so that
 * damage is found while another copy is still good.
 *
 * A *sweep* checks the groups of slots in disk order (scrub_group.c). Groups that do not match their
 * sums are *suspects*. Beside the sweep, one search at a time finds their bad blocks
 * (scrub_locate.c), and takes all suspects that have gathered. A round ends when both are done.
 *
 * A round has a fixed number of *parts*, over which the groups are spread evenly. Each block of the
 * ring says how many are done (store.scrub_at), and when the round began. That count stays before the
 * first suspect that is not located yet. So a block that keeps its slot for a whole round is checked
 * in it, restarts included.
 *
 *     pause --timer: a goal, some parts on--> sweep --goal reached--> pause
 *
 * Pace. From one pause to the next, scrub does the share of the round that the time left asks for.
 * The pauses are random, so that the disks of a cluster do not work in step; for the same reason,
 * the first round of a new store is shorter by a random part. Scrub aims at 15/16 of the period, to
 * have time for delays. While the store is busy, it waits until it is a certain part of the round
 * behind. If it is late, it still reads one range after the other, never exceeds the rate, and
 * reports that it is late (status).
 *
 * Time. While the process runs, only the clock that never steps counts. The wall clock is read
 * once, at the start, to find out how long ago the round began. An impossible answer (before the
 * beginning) counts as "on schedule". An answer that leaves little or no time, or makes no sense,
 * speeds scrub up to at most SCRUB_HASTE times the even pace.
 */
enum {
    SCRUB_RATE = 64 << 20, /* bytes a second, if nothing else was asked for */
    SCRUB_BEAT_MS = 100,   /* the shortest pause */
    SCRUB_BUSY_OPS = 4,    /* more than this in flight: others go first */
    SCRUB_BUSY_MS = 20,
    SCRUB_LOOK = 4096, /* groups that one step looks at */
    SCRUB_STEP_MS = 1,
    SCRUB_PARTS_MIN = 1024,
    SCRUB_PARTS_MAX = 1 << 28,
    SCRUB_HASTE = 4,
    SCRUB_URGENT_PARTS = 8, /* an urgent round takes one part of the usual time */
    SCRUB_PART = 64,        /* it is polite until it is this part of a round behind */
    SCRUB_SAY_MS = 10 * 60 * 1000,
    SCRUB_SAY_MS_MIN = 5000, /* it costs seeks */
};

/* A year: times a number of parts it fits 64 bits. */
static const uint64_t period_ms_max = 366ull * 86400 * 1000;

struct scrub {
    struct store *s;
    struct task task;
    struct loop_timer timer;
    uint64_t round_ms;    /* what a round aims at: 15/16 of the period */
    uint64_t deadline_ms; /* of loop_now(): when this round should be done */
    uint64_t over_ms;     /* … and when its period is over */
    uint64_t parts;
    uint64_t at, goal; /* parts that are swept, and that will be before the next pause */
    uint64_t rate;
    uint64_t pause_ns;  /* the sweep rests until then */
    uint64_t read_ns;   /* the rate allows no read before */
    uint64_t say_ms;    /* the next time to look whether the position was written down */
    uint64_t said_head; /* … the last block at the time before */
    uint64_t said_at;
    bool is_urgent; /* this round follows a discarded log (S20) */

    uint64_t next_group; /* for space_group() */
    struct space_group group;
    struct group_check *check;
    bool is_checking; /* that group */

    uint64_t *suspects;
    uint64_t suspects_count;
    struct locate *locate; /* NULL: no search is running */
    uint64_t suspects_at,
        locate_at; /* the part of the first one that waits, and of the first in that search */
};

static uint64_t scrub_now_ms(const struct scrub *sc)
{
    return loop_now(sc->s->loop) / NS_PER_MS;
}

static uint64_t scrub_wall_s(const struct scrub *sc)
{
    return loop_wall_ms(sc->s->loop) / 1000;
}

/* The stored position depends on this number, so all releases must agree on it. */
static uint64_t scrub_parts_of(const struct superblock *sb)
{
    const uint64_t objects = superblock_formatted(sb) / (sb->object_size / STORE_BLOCK);
    uint64_t parts = SCRUB_PARTS_MIN;

    while (parts < objects && parts < SCRUB_PARTS_MAX)
        parts *= 2;
    return parts;
}

/* What an even round takes for the parts that are left. */
static uint64_t scrub_need_ms(const struct scrub *sc)
{
    return (sc->parts - sc->at) * sc->round_ms / sc->parts;
}

static uint64_t scrub_have_ms(const struct scrub *sc, uint64_t now_ms)
{
    return sc->deadline_ms > now_ms ? sc->deadline_ms - now_ms : 0;
}

/* ---- Rounds ---- */

static void scrub_begin_round(struct scrub *sc, uint64_t past_ms)
{
    struct store *s = sc->s;

    s->scrub_at = sc->at = sc->next_group = 0;
    s->scrub_since = (uint32_t)(scrub_wall_s(sc) - past_ms / 1000);
    sc->deadline_ms = scrub_now_ms(sc) + sc->round_ms - past_ms;
    sc->over_ms = sc->deadline_ms + sc->round_ms / 15;
    sc->goal = 0;
}

/* An urgent round counts as begun long ago, which also holds after a restart. */
static uint64_t scrub_urgent_past_ms(const struct scrub *sc)
{
    return sc->round_ms - sc->round_ms / SCRUB_URGENT_PARTS;
}

static void scrub_end_round(struct scrub *sc)
{
    struct store *s = sc->s;

    sc->is_urgent = false;
    s->counters.scrub_finished_s = scrub_wall_s(sc);
    s->counters.scrub_rounds_total++;
    scrub_begin_round(sc, 0);
}

static void scrub_resume(struct scrub *sc)
{
    struct store *s = sc->s;
    uint64_t now_ms = scrub_now_ms(sc), wall_s = scrub_wall_s(sc);
    uint64_t need_ms = scrub_need_ms(sc), left_ms = need_ms;

    if (wall_s >= s->scrub_since) {
        uint64_t past_ms = (wall_s - s->scrub_since) * 1000;
        left_ms = past_ms < sc->round_ms ? sc->round_ms - past_ms : 0;
    } else {
        s->scrub_since = (uint32_t)(wall_s - (sc->round_ms - need_ms) / 1000);
    }
    sc->over_ms = now_ms + left_ms + sc->round_ms / 15;
    if (left_ms == 0)
        sc->over_ms = now_ms; /* it is, or may be, over already */
    sc->deadline_ms = now_ms + (left_ms > need_ms / SCRUB_HASTE ? left_ms : need_ms / SCRUB_HASTE);
}

/* ---- Pace ---- */

/* A while, and how far it shall be after it: the fraction of a part counts as a chance. */
static void scrub_pause(struct scrub *sc)
{
    struct store *s = sc->s;
    uint64_t now_ms = scrub_now_ms(sc), have_ms = scrub_have_ms(sc, now_ms);
    uint64_t left = sc->parts - sc->at, beat_ms = have_ms / left;

    if (beat_ms < SCRUB_BEAT_MS)
        beat_ms = SCRUB_BEAT_MS;
    sc->goal = sc->parts;
    if (have_ms > beat_ms) {
        uint64_t part = left * beat_ms;
        bool more = loop_random_u64(s->loop) % have_ms < part % have_ms;
        sc->goal = sc->at + part / have_ms + more;
    }
    beat_ms = beat_ms / 2 + loop_random_u64(s->loop) % beat_ms;
    sc->pause_ns = (now_ms + beat_ms) * NS_PER_MS;
}

/* Others have the device, and there is time. */
static bool scrub_is_polite(const struct scrub *sc)
{
    const struct store *s = sc->s;
    uint64_t have_ms = scrub_have_ms(sc, scrub_now_ms(sc));

    return (s->transfers_pool.used > SCRUB_BUSY_OPS || s->writes_count > SCRUB_BUSY_OPS) &&
           have_ms > 0 && have_ms + sc->round_ms / SCRUB_PART > scrub_need_ms(sc);
}

static uint64_t scrub_say_every_ms(const struct scrub *sc)
{
    uint64_t part_ms = sc->round_ms / 100;

    return part_ms < SCRUB_SAY_MS_MIN ? SCRUB_SAY_MS_MIN : least_of(part_ms, SCRUB_SAY_MS);
}

/*
 * Any block of the ring carries the position. But a store that writes no blocks must not begin
 * again far back. So if there was anything to check, an empty block is written now and then
 * (ring_wants_empty()).
 */
static void scrub_say(struct scrub *sc)
{
    struct store *s = sc->s;
    uint64_t now_ms = scrub_now_ms(sc);

    if (now_ms < sc->say_ms)
        return;
    if (s->head == sc->said_head && s->slots_live > 0 && s->scrub_at != sc->said_at) {
        s->scrub_want = s->head + 1;
        store_wake(s);
    }
    sc->said_head = s->scrub_want > s->head ? s->scrub_want : s->head;
    sc->said_at = s->scrub_at;
    sc->say_ms = now_ms + scrub_say_every_ms(sc);
}

/* ---- Suspects ---- */

void scrub_tell_bad(struct store *s, const struct store_id *id, uint64_t pg, uint32_t block,
                    int error)
{
    s->counters.scrub_bad_total++;
    log_warn("store", "scrub: bad block osd=%u image=%llu object=%llu block=%u error=%d",
             s->super.osd, (unsigned long long)id->image, (unsigned long long)id->object, block,
             error);
    if (s->config.scrub_bad != NULL)
        s->config.scrub_bad(s->config.arg, id, pg, block, error);
}

static void scrub_suspect_group(struct scrub *sc)
{
    const uint64_t count = sc->suspects_count++;

    if (count == 0)
        sc->suspects_at = sc->at;
    if ((count & (count - 1)) == 0)
        sc->suspects = mem_realloc(sc->suspects, (2 * count + 1) * sizeof(*sc->suspects));
    sc->suspects[count] = sc->group.first / SLOTS_GROUP;
}

static bool scrub_has_suspects(const struct scrub *sc)
{
    return sc->locate != NULL || sc->suspects_count > 0;
}

/* A search can find bad blocks much faster than they are repaired. */
static bool scrub_awaits_repairs(const struct scrub *sc)
{
    const struct store_config *c = &sc->s->config;

    return scrub_has_suspects(sc) && c->has_repair_backlog != NULL && c->has_repair_backlog(c->arg);
}

static enum scrub_progress scrub_search(struct scrub *sc, uint32_t *blocks)
{
    if (sc->locate == NULL) {
        sc->locate = locate_new(sc->s, &sc->task, sc->suspects, sc->suspects_count);
        sc->locate_at = sc->suspects_at;
        sc->suspects = NULL;
        sc->suspects_count = 0;
    }
    const enum scrub_progress progress = locate_step(sc->locate, blocks);
    if (progress != SCRUB_ENDED)
        return progress;
    locate_free(sc->locate);
    sc->locate = NULL;
    return SCRUB_CONTINUES;
}

/* ---- The sweep ---- */

/* False: the goal is reached. */
static bool scrub_next_group(struct scrub *sc)
{
    sc->at = least_of(sc->next_group * sc->parts / space_groups_count(sc->s), sc->goal);
    if (sc->at == sc->goal)
        return false;
    sc->group = space_group(sc->s, sc->next_group++);
    sc->is_checking = !sc->group.is_doubtful && sc->group.sums->groups[sc->group.number].slots > 0;
    if (sc->is_checking)
        group_check_begin(sc->check, &sc->group);
    else if (sc->group.is_doubtful)
        scrub_suspect_group(sc);
    return true;
}

static void scrub_end_group(struct scrub *sc)
{
    sc->is_checking = false;
    if (group_check_matches(sc->check))
        return;
    sc->s->counters.scrub_mismatches_total++;
    scrub_suspect_group(sc);
}

static enum scrub_progress scrub_sweep(struct scrub *sc, uint32_t *blocks)
{
    for (uint32_t looked = 0; looked < SCRUB_LOOK; looked++) {
        if (sc->is_checking) {
            const enum scrub_progress progress = group_check_step(sc->check, blocks);
            if (progress != SCRUB_ENDED)
                return progress;
            scrub_end_group(sc);
        }
        if (!scrub_next_group(sc))
            return SCRUB_ENDED;
    }
    return SCRUB_CONTINUES;
}

/* ---- The machine ---- */

static bool scrub_is_sweeping(const struct scrub *sc)
{
    return sc->at < sc->parts && loop_now(sc->s->loop) >= sc->pause_ns;
}

static void scrub_note_position(struct scrub *sc)
{
    const uint64_t done = sc->locate != NULL       ? sc->locate_at
                          : sc->suspects_count > 0 ? sc->suspects_at
                                                   : sc->at;

    sc->s->scrub_at = done;
    if (done == sc->parts) {
        scrub_end_round(sc);
        scrub_pause(sc);
    }
    scrub_say(sc);
}

/* True: there is more to do that waits for nothing. */
static bool scrub_work(struct scrub *sc)
{
    enum scrub_progress sweep = SCRUB_WAITS, search = SCRUB_WAITS;
    uint32_t blocks = 0;

    if (scrub_is_sweeping(sc))
        sweep = scrub_sweep(sc, &blocks);
    if (sweep == SCRUB_ENDED && sc->at < sc->parts)
        scrub_pause(sc);
    if (scrub_has_suspects(sc))
        search = scrub_search(sc, &blocks);
    const bool repair_continues = space_repair_step(sc->s, &sc->task, &blocks);
    sc->read_ns = loop_now(sc->s->loop) + (uint64_t)blocks * STORE_BLOCK * NS_PER_S / sc->rate;
    scrub_note_position(sc);
    return sweep == SCRUB_CONTINUES || search == SCRUB_CONTINUES || repair_continues;
}

static void scrub_step(struct task *task)
{
    struct scrub *sc = container_of(task, struct scrub, task);
    struct store *s = sc->s;
    const uint64_t now = loop_now(s->loop);

    check(s->scrub_at < sc->parts && sc->at <= sc->goal && sc->goal <= sc->parts);
    loop_timer_stop(s->loop, &sc->timer);
    if (s->failed != 0 || s->config.scrub_period_s == 0)
        return;
    if (now < sc->read_ns)
        loop_timer_start(s->loop, &sc->timer, sc->read_ns);
    else if ((scrub_is_sweeping(sc) || scrub_has_suspects(sc) || space_is_repairing(s)) &&
             (scrub_is_polite(sc) || scrub_awaits_repairs(sc)))
        loop_timer_start(s->loop, &sc->timer, now + SCRUB_BUSY_MS * NS_PER_MS);
    else if (scrub_work(sc))
        loop_timer_start(s->loop, &sc->timer, now + SCRUB_STEP_MS * NS_PER_MS);
    else if (now < sc->pause_ns)
        loop_timer_start(s->loop, &sc->timer, sc->pause_ns);
}

static void scrub_on_timer(struct loop_timer *t)
{
    struct scrub *sc = container_of(t, struct scrub, timer);

    loop_wake(sc->s->loop, &sc->task);
}

/* ---- Begin and end ---- */

static void scrub_set_pace(struct scrub *sc)
{
    const struct store_config *c = &sc->s->config;

    sc->rate = c->scrub_rate != 0 ? c->scrub_rate : SCRUB_RATE;
    sc->round_ms =
        c->scrub_period_s < period_ms_max / 1000 ? c->scrub_period_s * 1000 : period_ms_max;
    sc->round_ms -= sc->round_ms / 16;
    log_scrub_pace(sc->s, sc->round_ms);
}

void scrub_start(struct store *s)
{
    if (s->config.scrub_period_s == 0)
        return;
    struct scrub *sc = mem_zalloc(sizeof(*sc));
    s->scrub = sc;
    sc->s = s;
    sc->check = group_check_new(s, &sc->task);
    sc->parts = scrub_parts_of(&s->super);
    sc->at = least_of(s->scrub_at, sc->parts);
    sc->next_group = (sc->at * space_groups_count(s) + sc->parts - 1) / sc->parts;
    scrub_set_pace(sc);
    task_init(&sc->task, scrub_step);
    loop_timer_init(&sc->timer, scrub_on_timer);
    sc->is_urgent = s->scrub_since == SCRUB_SINCE_URGENT;
    if (sc->is_urgent)
        scrub_begin_round(sc, scrub_urgent_past_ms(sc));
    else if (s->scrub_since == 0 || s->scrub_at >= sc->parts)
        scrub_begin_round(sc, loop_random_u64(s->loop) % (sc->round_ms - sc->round_ms / 8));
    else
        scrub_resume(sc);
    sc->said_head = s->head;
    sc->say_ms = scrub_now_ms(sc) + scrub_say_every_ms(sc);
    scrub_pause(sc);
    loop_timer_start(s->loop, &sc->timer, sc->pause_ns);
}

void store_scrub_set(struct store *s, uint64_t period_s, uint64_t rate)
{
    struct scrub *sc = s->scrub;
    bool is_same = s->config.scrub_period_s == period_s;

    s->config.scrub_period_s = period_s;
    s->config.scrub_rate = rate;
    if (sc == NULL) {
        scrub_start(s);
        return;
    }
    if (period_s == 0)
        return; /* it ends with the next step */
    scrub_set_pace(sc);
    if (is_same)
        return;
    if (sc->is_urgent) /* an OSD learns the cluster's period only after its store is open */
        s->scrub_since = (uint32_t)(scrub_wall_s(sc) - scrub_urgent_past_ms(sc) / 1000);
    scrub_resume(sc);
    if (loop_now(s->loop) < sc->pause_ns)
        scrub_pause(sc);
    loop_wake(s->loop, &sc->task);
}

void scrub_free(struct store *s)
{
    struct scrub *sc = s->scrub;

    if (sc == NULL)
        return;
    s->scrub = NULL;
    loop_timer_stop(s->loop, &sc->timer);
    task_cancel(&sc->task);
    group_check_free(sc->check);
    locate_free(sc->locate);
    free(sc->suspects);
    free(sc);
}

void scrub_status(const struct store *s, struct store_status *out)
{
    const struct scrub *sc = s->scrub;

    if (sc == NULL || s->config.scrub_period_s == 0)
        return;
    out->scrub_permille = (uint32_t)(least_of(sc->at, sc->parts - 1) * 1000 / sc->parts);
    out->scrub_started_s = s->scrub_since;
    out->scrub_late = scrub_now_ms(sc) > sc->over_ms;
}
