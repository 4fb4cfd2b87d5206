#include "tests/sim/operators/exporters.h"

#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "meta/read_snapshot.h"
#include "tests/sim/cluster/tools.h"
#include "tests/sim/run.h"
#include "transfer/image_source.h"

#define IMAGE "live"

enum {
    PLACES = 2 * IMAGE_PIECES + 2, /* so the last one is read well after the first */
    PLACE_GAP = 64 << 10,
    GAP_MS = 2000, /* between two reads, at most */
    REST_MS = 20,
    MISHAP_DEN = 4, /* one in so many readers is killed or paused */
    PAUSE_MS_MAX = 8000,
};

struct program {
    struct tool *tool;
    struct image_io io;
    struct image_ring ring;
};

/* The writer stores each number in the first place, and then in the last one. */
struct exporters {
    struct run *run;
    struct prng prng;
    struct program writer, reader;
    uint64_t number; /* that is being written; 0: the image is not filled yet */
    uint64_t found[PLACES];
    uint64_t next_ns;
    bool is_reading, wants_mishap, is_stopping;
};

static struct exporters *exporters; /* for the commands */

static int write_place(struct program *w, uint32_t place, uint64_t number, struct problem *p)
{
    struct image_piece *piece = image_ring_take(&w->ring, p);

    if (piece == NULL)
        return -1;
    memset(piece->buf, 1, IMAGE_BLOCK);
    put_u64(piece->buf, number);
    image_ring_start(&w->ring, piece, CLIENT_WRITE, (uint64_t)place * PLACE_GAP, IMAGE_BLOCK);
    return image_ring_drain(&w->ring, p);
}

static int create_image(struct exporters *v, struct problem *p)
{
    const struct meta_command timeout = {
        .kind = META_SETTING_SET, .setting_set = {.name = "config.session.timeout", .value = "4s"}};
    const struct meta_command create = {.kind = META_IMAGE_CREATE,
                                        .image_create = {.name = IMAGE,
                                                         .size = (uint64_t)PLACES * PLACE_GAP,
                                                         .pool = v->run->pool}};
    struct image_io *io = &v->writer.io;

    return image_io_command(io, &timeout, p) < 0 ? -1 : image_io_command(io, &create, p);
}

static int write_numbers(struct exporters *v, struct problem *p)
{
    struct program *w = &v->writer;

    if (image_io_find(&w->io, IMAGE, &w->ring.handle, p) < 0)
        return p->kind == PROBLEM_NOT_FOUND ? create_image(v, p) : -1;
    if (image_io_take_lease(&w->io, w->ring.handle, p) < 0)
        return -1;
    for (uint32_t place = 0; v->number == 0 && place < PLACES; place++) {
        if (write_place(w, place, 0, p) < 0)
            return -1;
    }
    while (!v->is_stopping) {
        if (v->number == 0 || v->is_reading) {
            if (write_place(w, 0, v->number, p) < 0 || write_place(w, PLACES - 1, v->number, p) < 0)
                return -1;
            v->number++;
        } else if (image_io_rest(&w->io, REST_MS, p) < 0) {
            return -1;
        }
    }
    return 0;
}

static int on_read(void *arg, struct image_piece *piece, struct problem *p)
{
    struct exporters *v = arg;

    (void)p;
    if (piece->op.kind == CLIENT_READ && piece->op.offset % PLACE_GAP == 0)
        v->found[piece->op.offset / PLACE_GAP] = get_u64(piece->buf);
    return 0;
}

static int read_numbers(struct exporters *v, struct problem *p)
{
    struct program *r = &v->reader;
    struct image_source source;
    const uint64_t acknowledged = v->number - 1;

    memset(v->found, 0, sizeof(v->found));
    r->ring.retire = on_read;
    r->ring.arg = v;
    if (image_source_open(&source, &r->io, IMAGE, p) < 0)
        return -1;
    v->is_reading = true;
    /* A mishap comes at the next step. */
    if (v->wants_mishap && image_io_rest(&r->io, GAP_MS, p) < 0)
        return -1;
    if (image_source_read(&source, &r->ring, false, 0, p) < 0)
        return -1;
    const uint64_t first = v->found[0], last = v->found[PLACES - 1];
    if ((first != last && first != last + 1) || last < acknowledged)
        run_fail(v->run, "an export has write %llu beside write %llu, after write %llu",
                 (unsigned long long)first, (unsigned long long)last,
                 (unsigned long long)acknowledged);
    MARK_IF(v->number > first + 1, export_is_read_beside_writes);
    return 0;
}

static int run_program(struct program *program, int (*work)(struct exporters *, struct problem *),
                       const struct cli *c, struct problem *p)
{
    const struct transfer t = {.target = c->target, .from = IMAGE, .is_quiet = true};

    image_ring_open(&program->ring, &program->io, NULL);
    const int result = image_io_open(&program->io, &t, "", p) < 0 ? -1 : work(exporters, p);
    image_io_close(&program->io);
    image_ring_close(&program->ring);
    return result;
}

static int command_write(struct cli *c, struct problem *p)
{
    return run_program(&exporters->writer, write_numbers, c, p);
}

static int command_read(struct cli *c, struct problem *p)
{
    const int result = run_program(&exporters->reader, read_numbers, c, p);

    exporters->is_reading = false;
    return result;
}

static void harm_reader(struct exporters *v)
{
    v->wants_mishap = false;
    if (prng_chance(&v->prng, 1, 2)) {
        MARK(export_is_killed);
        tool_kill(v->reader.tool, prng_chance(&v->prng, 1, 2));
    } else {
        v->is_reading = false; /* or the writer would be busy for the whole pause */
        tool_pause(v->reader.tool, prng_below(&v->prng, PAUSE_MS_MAX) * NS_PER_MS);
    }
}

void exporters_step(struct exporters *v, bool is_stopping)
{
    const struct cli words = {0};
    const uint64_t now = sim_now(v->run->sim);

    v->is_stopping = is_stopping;
    if (is_stopping)
        return;
    if (!tool_runs(v->writer.tool))
        tool_start(v->writer.tool, command_write, &words);
    if (tool_runs(v->reader.tool)) {
        v->next_ns = now + prng_below(&v->prng, GAP_MS) * NS_PER_MS;
        if (v->is_reading && v->wants_mishap)
            harm_reader(v);
    } else if (v->number > 0 && now >= v->next_ns) {
        v->wants_mishap = prng_chance(&v->prng, 1, MISHAP_DEN);
        tool_start(v->reader.tool, command_read, &words);
    }
}

bool exporters_are_idle(const struct exporters *v, const struct map *m)
{
    for (uint32_t i = 0; i < m->snapshots_count; i++) {
        if (read_snapshot_client(m->snapshots[i].name) != 0)
            return false;
    }
    return !tool_runs(v->writer.tool) && !tool_runs(v->reader.tool);
}

struct exporters *exporters_create(struct run *r, uint32_t first_host)
{
    struct exporters *v = mem_zalloc(sizeof(*v));

    v->run = r;
    prng_init(&v->prng, mix64(r->result->seed ^ 0x6578706f7274ull));
    v->writer.tool = tool_create(r, first_host);
    v->reader.tool = tool_create(r, first_host + 2);
    return exporters = v;
}

void exporters_free(struct exporters *v)
{
    if (v == NULL)
        return;
    tool_free(v->writer.tool);
    tool_free(v->reader.tool);
    free(v);
}
