#include "volume/relief.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mark.h"
#include "base/pool.h"
#include "meta/space.h"

enum {
    LOOK_MS = 1000,
    /* A look or a trial takes time by the number of PGs, and so does the pause after it. */
    PAUSE_NS_PER_PG = 20000,
    SUBMIT_S = 5,
    RETRY_S = 2, /* after a search in vain; doubles */
    FAILURES_MAX = 5,
    RELEASE_S = 20, /* after any decision; doubles with each relapse */
    RELAPSES_MAX = 12,
    RELAPSE_MEMORY_S = 2 * 86400,
};

static void relief_check(const struct relief *r)
{
    check((r->search != NULL) == (r->state == RELIEF_SEARCHING));
    check((r->changes != NULL) == (r->state == RELIEF_RECORDING));
    check(r->changes_sent <= r->changes_count);
}

static uint64_t relief_now(const struct relief *r)
{
    return loop_now(r->room->loop);
}

static void postpone_release(struct relief *r)
{
    r->release_ns = relief_now(r) + (RELEASE_S * NS_PER_S << r->relapses);
}

/* ---- Recording ---- */

/* The model takes a pool's PGs to be of one size. If they are not, a release may fill a disk again. */
static void note_decision(struct relief *r)
{
    const uint64_t now = relief_now(r), memory_ns = RELAPSE_MEMORY_S * NS_PER_S;

    if (now - r->relapsed_ns > memory_ns)
        r->relapses = 0;
    if (r->goal == WITHHOLD_RELIEVE && r->released_ns != 0 && now - r->released_ns < memory_ns) {
        r->relapses += r->relapses < RELAPSES_MAX;
        r->relapsed_ns = now;
    }
    r->released_ns = r->goal == WITHHOLD_RELEASE ? now : 0;
    MARK_IF(r->goal == WITHHOLD_RELIEVE, full_disk_is_relieved);
    MARK_IF(r->goal == WITHHOLD_RELEASE, relieved_disk_is_released);
    postpone_release(r);
}

static void record_next(struct relief *r);

static void record_on_done(struct meta_call *call)
{
    struct relief *r = container_of(call, struct relief, call);
    const bool is_recorded = call->result.code == 0 && call->result.id > 0;

    if (is_recorded && r->changes_sent < r->changes_count) {
        record_next(r);
        return;
    }
    if (is_recorded)
        note_decision(r);
    free(r->changes);
    r->changes = NULL;
    r->state = RELIEF_IDLE;
}

static void record_next(struct relief *r)
{
    const uint32_t rest = r->changes_count - r->changes_sent;
    const uint32_t count = rest < META_WITHHELD_MAX ? rest : META_WITHHELD_MAX;

    r->call = (struct meta_call){
        .loop = r->room->loop,
        .command = {.kind = META_OSDS_WITHHOLD,
                    .osds_withhold = {r->changes + r->changes_sent, count}},
        .deadline_ns = relief_now(r) + SUBMIT_S * NS_PER_S,
        .done = record_on_done,
    };
    r->changes_sent += count;
    r->meta->submit(r->meta, &r->call);
}

static void record_start(struct relief *r, const uint16_t *steps)
{
    const struct withhold_model *m = &r->model;

    r->changes = mem_zalloc(m->disks_count * sizeof(*r->changes));
    r->changes_count = r->changes_sent = 0;
    for (uint32_t d = 0; d < m->disks_count; d++) {
        if (steps[d] != m->steps[d])
            r->changes[r->changes_count++] =
                (struct meta_withheld){m->disks[d].id, m->steps[d], steps[d]};
    }
    log_info("volume", "%s disks=%u",
             r->goal == WITHHOLD_RELIEVE ? "moving data off disks that are nearly full"
                                         : "giving shares back to disks that have space again",
             r->changes_count);
    r->state = RELIEF_RECORDING;
    record_next(r);
}

/* ---- Searching ---- */

static void search_free(struct relief *r)
{
    if (r->search != NULL)
        withhold_search_close(r->search);
    r->search = NULL;
    withhold_model_free(&r->model);
}

static void search_end(struct relief *r)
{
    const uint16_t *steps = withhold_search_result(r->search);

    r->state = RELIEF_IDLE;
    if (steps != NULL) {
        r->failures = 0;
        record_start(r, steps);
    } else if (r->goal == WITHHOLD_RELIEVE) {
        r->relieve_ns = relief_now(r) + (RETRY_S * NS_PER_S << r->failures);
        r->failures += r->failures < FAILURES_MAX;
    }
    search_free(r);
}

/* A report may be older than the map, so a disk must look too full twice in a row. */
static struct withhold_search *open_relief(struct relief *r)
{
    struct withhold_search *search = withhold_search_open(&r->model, WITHHOLD_RELIEVE);
    const bool is_confirmed = r->was_crowded;

    r->was_crowded = search != NULL && !is_confirmed;
    if (search == NULL)
        r->failures = 0;
    if (search == NULL || is_confirmed)
        return search;
    withhold_search_close(search);
    return NULL;
}

static bool is_our_turn(const struct relief *r, const struct map *map)
{
    for (uint32_t i = 0; i < map->osds_count; i++) {
        if (map->osds[i].up)
            return map->osds[i].node == r->node;
    }
    return false;
}

static void relief_look(struct relief *r, const struct map *map)
{
    const uint64_t now = relief_now(r);
    const bool may_relieve = now >= r->relieve_ns && relief_may_be_needed(&r->room->table, map);
    const bool may_release = now >= r->release_ns && space_is_withheld(map);

    r->was_crowded &= may_relieve;
    if (!may_relieve && !may_release)
        return;
    relief_model(&r->room->table, map, &r->model);
    r->goal = WITHHOLD_RELIEVE;
    r->search = may_relieve ? open_relief(r) : NULL;
    if (r->search == NULL && may_release && !r->was_crowded) {
        r->goal = WITHHOLD_RELEASE;
        r->search = withhold_search_open(&r->model, WITHHOLD_RELEASE);
        postpone_release(r);
    }
    if (r->search != NULL)
        r->state = RELIEF_SEARCHING;
    else
        search_free(r);
}

static void relief_on_timer(struct loop_timer *timer)
{
    struct relief *r = container_of(timer, struct relief, timer);
    const struct map *map = r->room->map;
    const uint64_t pause_ns = map != NULL ? (uint64_t)map->pgs_count * PAUSE_NS_PER_PG : 0;

    relief_check(r);
    if (map == NULL || (r->state == RELIEF_IDLE && !is_our_turn(r, map)))
        postpone_release(r); /* the node that searches now may just have decided */
    else if (r->state == RELIEF_IDLE)
        relief_look(r, map);
    else if (r->state == RELIEF_SEARCHING && !withhold_search_step(r->search))
        search_end(r);

    loop_timer_start(
        r->room->loop, timer,
        r->state == RELIEF_SEARCHING
            ? relief_now(r) + pause_ns
            : loop_period_end(r->room->loop, LOOK_MS * NS_PER_MS * (1 + 4 * pause_ns / NS_PER_S)));
}

void relief_open(struct relief *r, const struct room *room, struct meta_access *meta, uint32_t node)
{
    *r = (struct relief){.room = room, .meta = meta, .node = node};
    postpone_release(r);
    loop_timer_init(&r->timer, relief_on_timer);
    loop_timer_start(room->loop, &r->timer, loop_now(room->loop) + LOOK_MS * NS_PER_MS);
}

void relief_close(struct relief *r)
{
    search_free(r);
    free(r->changes);
}
