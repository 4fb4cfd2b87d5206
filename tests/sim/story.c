#include "tests/sim/story.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/pool.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "store/internal.h"
#include "tests/sim/cluster/disks.h"

enum {
    PGS_MAX = 1024,
    MARK_GAP_MS = 200, /* the same mark is not told again so soon */
    AROUND_MS = 1500,  /* of a failure: what is told before and after */
};

/* What a store holds of the register. */
struct held {
    bool there, up;
    uint64_t version, value;
};

struct sight {
    uint64_t ns;
    uint32_t osd;
    struct held held;
};

struct story {
    struct run *run;
    struct map_pg rows[PGS_MAX]; /* as last told */
    uint32_t rows_count;
    bool acts[CLUSTER_OSDS][PGS_MAX];
    uint64_t mark_ns[MARKS_MAX];
    struct held held[CLUSTER_OSDS];
    struct sight *sights;
    size_t sights_count, sights_capacity;
};

static void tell_time(uint64_t ns)
{
    fprintf(stderr, "-- %9.3f ms: ", (double)ns / 1e6);
}

/* ---- Trace ---- */

static void tell_set(const char *what, const uint32_t *osds, uint32_t count)
{
    fprintf(stderr, " %s ", what);
    for (uint32_t i = 0; i < count; i++)
        fprintf(stderr, "%s%u", i > 0 ? "," : "", osds[i]);
}

static void tell_pg(const struct story *s, const struct map_pg *pg)
{
    tell_time(sim_now(s->run->sim));
    fprintf(stderr, "pg %u.%x epoch %u: %s under osd.%u", (uint32_t)(pg->id >> 32),
            (uint32_t)pg->id, pg->epoch, pg->active ? "active" : "not active", pg->primary);
    tell_set("S", pg->set, pg->set_count);
    tell_set("wanted on", pg->target, pg->target_count);
    for (uint32_t i = 0; i < pg->stale_count; i++)
        fprintf(stderr, "%s%u at %u.%u", i > 0 ? ", " : " without ", pg->stale[i].osd,
                (uint32_t)(pg->stale[i].version >> 32), (uint32_t)pg->stale[i].version);
    fprintf(stderr, "\n");
}

static const struct osd *osd_at(const struct story *s, uint32_t place)
{
    const struct cluster_osd *o = &s->run->cluster.osds[place];

    return o->node->running && !o->node->stopped ? o->object : NULL;
}

static void step_rows(struct story *s)
{
    const struct map *map = NULL;

    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        const struct osd *o = osd_at(s, i);
        if (o != NULL && o->map != NULL && (map == NULL || o->map->revision > map->revision))
            map = o->map;
    }
    for (uint32_t i = 0; map != NULL && i < map->pgs_count && i < PGS_MAX; i++) {
        if (map->pgs[i].epoch < s->rows[i].epoch ||
            memcmp(&map->pgs[i], &s->rows[i], sizeof(s->rows[i])) == 0)
            continue;
        s->rows[i] = map->pgs[i];
        tell_pg(s, &s->rows[i]);
    }
    if (map != NULL)
        s->rows_count = map->pgs_count < PGS_MAX ? map->pgs_count : PGS_MAX;
}

static void step_reigns(struct story *s)
{
    for (uint32_t place = 0; place < CLUSTER_OSDS; place++) {
        for (uint32_t i = 0; i < s->rows_count; i++) {
            const struct osd *o = osd_at(s, place);
            const struct osd_pg *pg =
                o != NULL && o->registered ? osd_pg_find((struct osd *)o, s->rows[i].id) : NULL;
            bool acts = pg != NULL && osd_pg_acting(pg);
            if (acts == s->acts[place][i])
                continue;
            s->acts[place][i] = acts;
            tell_time(sim_now(s->run->sim));
            fprintf(stderr, "pg %u.%x: osd.%u %s\n", (uint32_t)(s->rows[i].id >> 32),
                    (uint32_t)s->rows[i].id, s->run->cluster.osds[place].id,
                    acts ? "acts" : "acts no more");
        }
    }
}

void story_step(struct story *s)
{
    if (s == NULL || !s->run->options->trace)
        return;
    step_rows(s);
    step_reigns(s);
}

static void story_on_mark(void *arg, uint32_t mark)
{
    struct story *s = arg;
    uint64_t now = sim_now(s->run->sim);

    if (s->mark_ns[mark] != 0 && now < s->mark_ns[mark] + MARK_GAP_MS * NS_PER_MS)
        return;
    s->mark_ns[mark] = now;
    tell_time(now);
    fprintf(stderr, "mark %s\n", marks_name(mark));
}

/* ---- The story of a register: watching ---- */

static void look_at(const struct story *s, uint32_t place, struct held *out)
{
    const struct reg *g = &s->run->regs[s->run->options->story];
    const struct osd *o = osd_at(s, place);
    uint32_t block = (uint32_t)(g->offset % CLUSTER_OBJECT) / STORE_BLOCK;
    uint8_t bytes[STORE_BLOCK];
    struct layout l;

    memset(out, 0, sizeof(*out));
    out->up = o != NULL && o->store != NULL && o->map != NULL && o->map->images_count > 0;
    if (!out->up)
        return;
    struct store_id id = {o->map->images[0].id, g->offset / CLUSTER_OBJECT};
    struct store_object object;
    if (!view_lookup(o->store, &id, &object))
        return;
    out->there = true;
    out->version = object.version;
    view_layout(o->store, &id, true, &l);
    uint64_t slot = object.deleted ? 0 : layout_slot(&l, block);
    if (!slot_is_real(slot))
        return;
    view_read_slot(&s->run->cluster.osds[place], slot, bytes);
    out->value = get_u64(bytes + g->offset % STORE_BLOCK);
}

bool story_is_close(const struct story *s)
{
    return s != NULL && s->run->options->story != REGISTERS;
}

void story_look(struct story *s)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        struct held held;
        look_at(s, i, &held);
        if (memcmp(&held, &s->held[i], sizeof(held)) == 0)
            continue;
        s->held[i] = held;
        if (s->sights_count == s->sights_capacity) {
            s->sights_capacity = s->sights_capacity == 0 ? 256 : 2 * s->sights_capacity;
            s->sights = mem_realloc(s->sights, s->sights_capacity * sizeof(*s->sights));
        }
        s->sights[s->sights_count++] = (struct sight){
            .ns = sim_now(s->run->sim), .osd = s->run->cluster.osds[i].id, .held = held};
    }
}

/* ---- … and telling ---- */

static void tell_op(const struct history_op *op)
{
    tell_time(op->call_ns);
    fprintf(stderr, "worker %u on node %u %s %llu", op->worker, op->worker / WORKERS_PER_NODE + 1,
            !op->write ? "reads" : "writes", (unsigned long long)op->value);
    if (op->answer_ns == HISTORY_NEVER)
        fprintf(stderr, ", and what became of it is unknown\n");
    else
        fprintf(stderr, ", answered %.3f ms later\n", (double)(op->answer_ns - op->call_ns) / 1e6);
}

static void tell_sight(const struct sight *g)
{
    tell_time(g->ns);
    if (!g->held.up)
        fprintf(stderr, "    osd.%u has no store open\n", g->osd);
    else if (!g->held.there)
        fprintf(stderr, "    osd.%u holds nothing\n", g->osd);
    else
        fprintf(stderr, "    osd.%u holds %llu, object at version %u.%u\n", g->osd,
                (unsigned long long)g->held.value, (uint32_t)(g->held.version >> 32),
                (uint32_t)g->held.version);
}

static int compare_calls(const void *a, const void *b)
{
    const struct history_op *x = a, *y = b;

    return x->call_ns < y->call_ns ? -1 : x->call_ns > y->call_ns;
}

/* When something was done with either value. */
static void find_window(const struct history_op *ops, size_t count, uint64_t a, uint64_t b,
                        uint64_t *from, uint64_t *to)
{
    *from = UINT64_MAX;
    *to = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t end = ops[i].answer_ns == HISTORY_NEVER ? ops[i].call_ns : ops[i].answer_ns;
        if (ops[i].value != a && ops[i].value != b)
            continue;
        *from = ops[i].call_ns < *from ? ops[i].call_ns : *from;
        *to = end > *to ? end : *to;
    }
    *from -= *from < AROUND_MS * NS_PER_MS ? *from : AROUND_MS * NS_PER_MS;
    *to += AROUND_MS * NS_PER_MS;
}

void story_tell(struct story *s, uint64_t value_a, uint64_t value_b)
{
    uint32_t number = s->run->options->story;
    const struct reg *g = &s->run->regs[number];
    const struct history *h = &g->history;
    struct history_op *ops = mem_zalloc((h->count + 1) * sizeof(*ops));
    uint64_t from = 0, to = UINT64_MAX;
    size_t sight = 0;

    if (h->count > 0)
        memcpy(ops, h->ops, h->count * sizeof(*ops));
    qsort(ops, h->count, sizeof(*ops), compare_calls);
    if (value_a != value_b)
        find_window(ops, h->count, value_a, value_b, &from, &to);
    fprintf(stderr, "the story of register %u: %u bytes at %llu of the image, object %llu\n",
            number, g->len, (unsigned long long)g->offset,
            (unsigned long long)(g->offset / CLUSTER_OBJECT));
    for (size_t i = 0; i <= h->count; i++) {
        uint64_t until = i < h->count ? ops[i].call_ns : UINT64_MAX;
        for (; sight < s->sights_count && s->sights[sight].ns <= until; sight++) {
            if (s->sights[sight].ns >= from && s->sights[sight].ns <= to)
                tell_sight(&s->sights[sight]);
        }
        if (i < h->count && until >= from && until <= to)
            tell_op(&ops[i]);
    }
    free(ops);
}

/* ---- Its life ---- */

struct story *story_create(struct run *r)
{
    if (!r->options->trace && r->options->story == REGISTERS)
        return NULL;
    struct story *s = mem_zalloc(sizeof(*s));
    s->run = r;
    return s;
}

void story_begin(struct story *s)
{
    if (s != NULL && s->run->options->trace)
        marks_watch(story_on_mark, s);
}

void story_end(struct story *s)
{
    (void)s;
    marks_watch(NULL, NULL);
}

void story_free(struct story *s)
{
    if (s == NULL)
        return;
    free(s->sights);
    free(s);
}
