/* Two hosts in a simulated world, for the tests of its faults. */

#ifndef TESTS_UNIT_IO_SIM_WORLD_H
#define TESTS_UNIT_IO_SIM_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>
#include <errno.h>

#include "io/sim/sim.h"

enum { HOSTS = 2, SEEDS = 200, PAGE = 4096, SECTOR = 512 };

struct world {
    struct sim *sim;
    struct sim_host *host[HOSTS];
    struct loop *loop[HOSTS];
};

static inline void world_init_config(struct world *w, const struct sim_config *config)
{
    w->sim = sim_create(config);
    for (uint32_t i = 0; i < HOSTS; i++) {
        w->host[i] = sim_host_create(w->sim, i + 1);
        w->loop[i] = sim_loop_create(w->host[i]);
    }
}

static inline void world_init(struct world *w, uint64_t seed)
{
    world_init_config(w, &(struct sim_config){.seed = seed});
}

static inline void world_deinit(struct world *w)
{
    for (uint32_t i = 0; i < HOSTS; i++)
        loop_destroy(w->loop[i]);
    sim_destroy(w->sim);
}

static inline void world_restart(struct world *w, uint32_t i, bool power_loss)
{
    sim_host_crash(w->host[i], power_loss);
    assert_true(sim_loop_is_dead(w->loop[i]));
    loop_destroy(w->loop[i]);
    w->loop[i] = sim_loop_create(w->host[i]);
}

static inline void world_rest(struct world *w, uint64_t ns)
{
    sim_run_until(w->sim, sim_now(w->sim) + ns);
}

struct call {
    struct loop_op op; /* first: done() finds the rest */
    uint32_t done_count;
    struct iovec iov;
};

static inline void on_done(struct loop_op *op)
{
    ((struct call *)op)->done_count++;
}

static inline bool is_done(void *arg)
{
    return ((struct call *)arg)->done_count > 0;
}

static inline struct call *call_init(struct call *c)
{
    c->done_count = 0;
    loop_op_init(&c->op, on_done);
    return c;
}

static inline int64_t wait_for(struct world *w, struct call *c)
{
    assert_true(sim_run_until_true(w->sim, is_done, c, sim_now(w->sim) + 1000 * NS_PER_S));
    assert_int_equal(c->done_count, 1);
    return c->op.result;
}

/* ---- Disk ---- */

static inline struct loop_file *open_file(struct world *w, const char *path)
{
    struct loop_file *f;

    assert_int_equal(loop_file_open(w->loop[0], path, LOOP_FILE_WRITE | LOOP_FILE_CREATE, &f), 0);
    return f;
}

/* Its name will be there after power loss. */
static inline struct loop_file *open_named(struct world *w, const char *path)
{
    struct loop_file *f = open_file(w, path);

    assert_int_equal(loop_dir_sync(w->loop[0], ""), 0);
    return f;
}

static inline int64_t write_page(struct world *w, struct loop_file *f, char fill, uint64_t page)
{
    uint8_t buf[PAGE];
    struct call c;

    memset(buf, fill, sizeof(buf));
    loop_write(w->loop[0], &call_init(&c)->op, f, buf, sizeof(buf), page * PAGE);
    return wait_for(w, &c);
}

static inline int64_t flush(struct world *w, struct loop_file *f)
{
    struct call c;

    loop_flush(w->loop[0], &call_init(&c)->op, f);
    return wait_for(w, &c);
}

/* How many sectors of the page hold `fill`; each must hold one of the letters of `allowed`. */
static inline uint32_t count_sectors(struct world *w, const char *path, uint64_t page, char fill,
                                     const char *allowed)
{
    uint8_t buf[PAGE];
    uint32_t count = 0;

    assert_int_equal(sim_disk_peek(w->host[0], path, page * PAGE, buf, sizeof(buf)), 0);
    for (uint32_t i = 0; i < PAGE; i++) {
        assert_int_equal(buf[i], buf[i - i % SECTOR]);
        bool is_allowed = buf[i] == 0 ? allowed[0] == '0' : strchr(allowed, buf[i]) != NULL;
        assert_true(is_allowed);
    }
    for (uint32_t i = 0; i < PAGE; i += SECTOR)
        count += buf[i] == (uint8_t)fill;
    return count;
}

static inline bool exists(struct world *w, const char *path)
{
    uint8_t x;

    return sim_disk_peek(w->host[0], path, 0, &x, 0) == 0;
}

#endif /* TESTS_UNIT_IO_SIM_WORLD_H */
