#include "tests/sim/operators/copiers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "base/text.h"
#include "transfer/image_io.h"
#include "meta/copy.h"
#include "meta/lineage.h"
#include "tests/sim/operators/exporters.h"
#include "tests/sim/run.h"
#include "tests/sim/cluster/tools.h"

#define ORIGINAL "original"
#define COPY     "copy"

enum {
    RUNNERS = 2,
    FIRST_HOST = 210,
    MOMENTS = 3,
    USED = MOMENTS, /* in place of a moment: what the user of the copy writes */
    PLACES = 8,
    PLACE_GAP = 1 << 20,
    GAP_MS = 300,     /* between two commands of the user, at most */
    RIVAL_DEN = 10,   /* a second run begins in one of so many steps, … */
    MISHAP_DEN = 10,  /* … one is killed or paused, … */
    CANCEL_DEN = 100, /* … and the job is cancelled */
    PAUSE_MS_MAX = 4000,
};

/* What each place has in each moment; 0: nothing. The last two lie behind the end of the first. */
static const uint8_t contents[MOMENTS + 1][PLACES] = {
    {11, 12, 13, 14, 0, 16, 0, 0},
    {21, 12, 0, 24, 25, 16, 27, 0},
    {31, 0, 33, 24, 35, 16, 37, 38},
    {41, 42, 43, 44, 45, 46, 47, 48},
};
static const uint32_t places_of[MOMENTS + 1] = {6, 8, 8, 8};
static const char *const moment_names[MOMENTS] = {"a", "b", "c"};

struct copiers {
    struct run *run;
    struct prng prng;
    struct tool *user, *runners[RUNNERS];
    struct exporters *exporters; /* with copies=2, in place of those */
    struct image_io io;          /* the user's, like these: */
    struct image_ring ring;
    uint8_t found[PLACES];

    bool with_snapshots; /* of the newest job */
    bool is_doomed;      /* … whose image is written to, or is being deleted */
    char leftover[META_NAME_MAX];
    uint64_t revision; /* of the newest map so far: nodes that start show old ones */
    uint64_t next_ns;
    bool stopping;
};

static struct copiers *copiers; /* for the commands of the user */

/* ---- Commands of the user. Each may fail anywhere, and is then said again. ---- */

static int write_moment(struct copiers *v, const char *name, uint32_t moment, struct problem *p)
{
    if (image_io_find(&v->io, name, &v->ring.handle, p) < 0 ||
        image_io_take_lease(&v->io, v->ring.handle, p) < 0)
        return -1;
    for (uint32_t i = 0; i < places_of[moment]; i++) {
        const uint8_t value = contents[moment][i];
        if (value == (moment > 0 ? contents[moment - 1][i] : 0))
            continue;
        struct image_piece *piece = image_ring_take(&v->ring, p);
        if (piece == NULL)
            return -1;
        memset(piece->buf, value, IMAGE_BLOCK);
        image_ring_start(&v->ring, piece, value != 0 ? CLIENT_WRITE : CLIENT_ZERO,
                         (uint64_t)i * PLACE_GAP, IMAGE_BLOCK);
    }
    return image_ring_drain(&v->ring, p);
}

static uint32_t moments_made(const struct map *m)
{
    const struct map_image *i = map_image_by_name(m, ORIGINAL);
    uint32_t count = 0;

    while (i != NULL && count < MOMENTS &&
           map_snapshot_by_name(m, i->id, moment_names[count]) != NULL)
        count++;
    return count;
}

static int fill(struct copiers *v, const struct transfer *c, struct problem *p)
{
    const struct map *m = client_map(v->io.way.net.client);
    const struct map_image *i = map_image_by_name(m, ORIGINAL);
    const uint32_t moment = moments_made(m);
    const struct meta_command create = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = ORIGINAL,
                         .size = (uint64_t)places_of[moment] * PLACE_GAP,
                         .pool = v->run->pool}};

    if (i == NULL)
        return image_io_command(&v->io, &create, p);
    if (moment == MOMENTS)
        return 0;
    if (i->size < create.image_create.size)
        return image_new_grow(c, ORIGINAL, create.image_create.size, p);
    return write_moment(v, ORIGINAL, moment, p) < 0
               ? -1
               : image_new_snapshot(c, ORIGINAL, moment_names[moment], p);
}

static int on_read(void *arg, struct image_piece *piece, struct problem *p)
{
    struct copiers *v = arg;

    (void)p;
    if (piece->op.kind != CLIENT_READ)
        return 0;
    if (memcmp(piece->buf, piece->buf + 1, IMAGE_BLOCK - 1) != 0)
        run_fail(v->run, "a block of a copy is a mixture");
    v->found[piece->op.offset / PLACE_GAP] = piece->buf[0];
    return 0;
}

static int expect(struct copiers *v, const char *name, uint32_t moment, struct problem *p)
{
    if (image_io_find(&v->io, name, &v->ring.handle, p) < 0) {
        if (p->kind == PROBLEM_NOT_FOUND)
            run_fail(v->run, "a copy has its name, but there is no %s", name);
        return -1;
    }
    if (client_handle_size(v->ring.handle) != (uint64_t)places_of[moment] * PLACE_GAP)
        run_fail(v->run, "%s has another size than its original", name);
    for (uint32_t i = 0; i < places_of[moment]; i++) {
        struct image_piece *piece = image_ring_take(&v->ring, p);
        if (piece == NULL)
            return -1;
        image_ring_start(&v->ring, piece, CLIENT_READ, (uint64_t)i * PLACE_GAP, IMAGE_BLOCK);
    }
    if (image_ring_drain(&v->ring, p) < 0)
        return -1;
    for (uint32_t i = 0; i < places_of[moment]; i++) {
        if (v->found[i] != contents[moment][i])
            run_fail(v->run, "place %u of %s has %u, not %u", i, name, v->found[i],
                     contents[moment][i]);
    }
    return 0;
}

static void expect_lineage(struct copiers *v, const char *name)
{
    const struct map *m = client_map(v->io.way.net.client);
    const struct map_snapshot *original =
        map_snapshot_by_name(m, map_image_by_name(m, ORIGINAL)->id, name);
    const struct map_snapshot *copy = map_snapshot(m, client_handle_snapshot(v->ring.handle));

    if (copy != NULL && original->has_known_origin &&
        lineage_of(m, copy) != lineage_of(m, original))
        run_fail(v->run, "snapshot %s of a copy has another lineage than its original", name);
}

static bool is_any_run(const struct copiers *v)
{
    return tool_runs(v->runners[0]) || tool_runs(v->runners[1]);
}

static int await_runs(struct copiers *v, struct problem *p)
{
    while (is_any_run(v)) {
        if (image_io_rest(&v->io, GAP_MS, p) < 0)
            return -1;
    }
    return 0;
}

/* A user who writes shuts late runs out. So half of them wait first for whatever those may do. */
static int audit(struct copiers *v, const struct transfer *c, struct problem *p)
{
    char name[META_NAME_MAX];

    (void)c;
    if ((prng_chance(&v->prng, 1, 2) && await_runs(v, p) < 0) ||
        expect(v, COPY, MOMENTS - 1, p) < 0)
        return -1;
    for (uint32_t moment = 0; v->with_snapshots && moment < MOMENTS; moment++) {
        snprintf(name, sizeof(name), COPY "@%s", moment_names[moment]);
        if (expect(v, name, moment, p) < 0)
            return -1;
        expect_lineage(v, moment_names[moment]);
    }
    MARK_IF(v->with_snapshots, copy_has_its_snapshots);
    v->is_doomed = true;
    if (write_moment(v, COPY, USED, p) < 0)
        return -1;
    MARK_IF(is_any_run(v), copy_is_used_beside_a_late_run);
    return await_runs(v, p) < 0 ? -1 : expect(v, COPY, USED, p);
}

static int drop(struct copiers *v, const struct transfer *c, struct problem *p)
{
    struct image_new image = {0};

    v->is_doomed = true;
    if (strstr(v->leftover, ".unready.") != NULL)
        return image_copy_cancel(c, COPY, v->leftover, p);
    str_copy(image.temp_name, sizeof(image.temp_name), v->leftover);
    image_new_drop(&image, c, p);
    return 0;
}

static int as_user(int (*work)(struct copiers *v, const struct transfer *c, struct problem *p),
                   const struct cli *c, struct problem *p)
{
    const struct transfer t = {.target = c->target, .is_quiet = c->json};
    struct copiers *v = copiers;

    image_ring_open(&v->ring, &v->io, NULL);
    v->ring.retire = on_read;
    v->ring.arg = v;
    const int result =
        image_io_open(&v->io, &t, "", p) < 0 || image_io_look(&v->io, p) < 0 ? -1 : work(v, &t, p);
    image_io_close(&v->io);
    image_ring_close(&v->ring);
    return result;
}

static int command_fill(struct cli *c, struct problem *p)
{
    return as_user(fill, c, p);
}

static int command_audit(struct cli *c, struct problem *p)
{
    return as_user(audit, c, p);
}

static int command_drop(struct cli *c, struct problem *p)
{
    return as_user(drop, c, p);
}

/* ---- What to do next ---- */

/* The copy, by whatever name. */
static const struct map_image *find_copy(const struct map *m)
{
    for (uint32_t i = 0; i < m->images_count; i++) {
        if (strncmp(m->images[i].name, COPY, strlen(COPY)) == 0)
            return &m->images[i];
    }
    return NULL;
}

static void start_order(struct copiers *v)
{
    struct cli words = {.args = {ORIGINAL "@c", COPY}, .args_count = 2};

    v->with_snapshots = prng_chance(&v->prng, 3, 4);
    v->is_doomed = false;
    words.given_count = 1 + v->with_snapshots;
    words.given[0].name = "--background";
    words.given[1].name = "--snapshots";
    words.given[0].value = words.given[1].value = "";
    tool_start(v->user, cli_image_copy, &words);
}

static void step_user(struct copiers *v, const struct map *m)
{
    const struct map_image *copy = find_copy(m);
    const struct cli words = {0};
    struct copy_order o;
    const bool is_under_way = copy_order_find(m, COPY, &o) && copy_unready_image(m, &o) != NULL;

    if (is_under_way && !v->is_doomed && (v->stopping || !prng_chance(&v->prng, 1, CANCEL_DEN)))
        return;
    MARK_IF(is_under_way, copy_is_cancelled);
    if (copy != NULL) {
        str_copy(v->leftover, sizeof(v->leftover), copy->name);
        tool_start(v->user,
                   !v->is_doomed && strcmp(copy->name, COPY) == 0 ? command_audit : command_drop,
                   &words);
    } else if (!v->stopping && moments_made(m) < MOMENTS) {
        tool_start(v->user, command_fill, &words);
    } else if (!v->stopping) {
        start_order(v);
    }
}

static void step_runner(struct copiers *v, struct tool *t, const struct map *m)
{
    const struct cli words = {.args = {COPY}, .args_count = 1};
    struct copy_order o;

    if (tool_runs(t)) {
        if (v->stopping || !prng_chance(&v->prng, 1, MISHAP_DEN))
            return;
        if (prng_chance(&v->prng, 1, 2))
            tool_kill(t, prng_chance(&v->prng, 1, 2));
        else
            tool_pause(t, prng_below(&v->prng, PAUSE_MS_MAX) * NS_PER_MS);
    } else if (copy_order_find(m, COPY, &o) &&
               (!is_any_run(v) || (!v->stopping && prng_chance(&v->prng, 1, RIVAL_DEN)))) {
        MARK_IF(is_any_run(v), copy_has_a_rival);
        MARK_IF(o.done > 0 && o.done < (uint64_t)places_of[0] * PLACE_GAP, copy_goes_on_midway);
        tool_start(t, cli_jobs_run, &words);
    }
}

void copiers_step(struct copiers *v)
{
    const struct map *m =
        v != NULL && v->user != NULL ? cluster_newest_map(&v->run->cluster) : NULL;

    if (v != NULL && v->exporters != NULL)
        exporters_step(v->exporters, v->stopping);
    if (m == NULL || m->revision < v->revision)
        return;
    v->revision = m->revision;
    if (tool_runs(v->user))
        v->next_ns = sim_now(v->run->sim) + prng_below(&v->prng, GAP_MS) * NS_PER_MS;
    else if (sim_now(v->run->sim) >= v->next_ns)
        step_user(v, m);
    step_runner(v, v->runners[prng_below(&v->prng, RUNNERS)], m);
}

void copiers_stop(struct copiers *v)
{
    if (v == NULL)
        return;
    v->stopping = true;
    for (uint32_t i = 0; v->user != NULL && i < RUNNERS; i++)
        tool_set_restless(v->runners[i], false);
}

bool copiers_idle(const struct copiers *v)
{
    const struct map *m = v != NULL ? cluster_newest_map(&v->run->cluster) : NULL;
    struct copy_order o;

    if (v != NULL && v->exporters != NULL)
        return m != NULL && exporters_are_idle(v->exporters, m);
    return v == NULL || (m != NULL && m->revision >= v->revision && find_copy(m) == NULL &&
                         !copy_order_find(m, COPY, &o) && !tool_runs(v->user) && !is_any_run(v));
}

struct copiers *copiers_create(struct run *r)
{
    struct copiers *v = mem_zalloc(sizeof(*v));

    v->run = r;
    prng_init(&v->prng, mix64(r->result->seed ^ 0x636f70696573ull));
    return copiers = v;
}

void copiers_setup(struct copiers *v)
{
    if (v == NULL)
        return;
    if (run_knob(v->run, KNOB_COPIES, 0) == 2) {
        v->exporters = exporters_create(v->run, FIRST_HOST);
        return;
    }
    v->user = tool_create(v->run, FIRST_HOST);
    for (uint32_t i = 0; i < RUNNERS; i++) {
        v->runners[i] = tool_create(v->run, FIRST_HOST + 2 * (i + 1));
        tool_set_restless(v->runners[i], true);
    }
}

void copiers_free(struct copiers *v)
{
    if (v == NULL)
        return;
    exporters_free(v->exporters);
    tool_free(v->user);
    for (uint32_t i = 0; i < RUNNERS; i++)
        tool_free(v->runners[i]);
    free(v);
}
