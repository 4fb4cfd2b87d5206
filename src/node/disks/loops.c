#include "node/disks/loops.h"

#include <stdio.h>
#include <string.h>

#include "host/loops.h"
#include "host/setup.h"
#include "io/cgroup.h"
#include "io/loop_child.h"
#include "node/internal.h"

enum { LOOP_ENTRIES = 1024 };

static_assert((int)DISK_LOOPS_MAX == (int)NODE_OSDS_MAX, "each disk may have a loop of its own");

/* ---- Load ---- */

#define OF(member) METRIC_OF(struct loop_load, member)

static const struct metric_field load_fields[] = {
    {"disk_loop_load_ratio", METRIC_GAUGE, OF(permille), .divisor = 1000,
     .help = "Share of a core that the loop used in the last 5 s, without busy polling."},
    {"disk_loop_saturated", METRIC_GAUGE, OF(is_saturated),
     .help = "1 once its load has been 0.9 or more for a minute, until it falls below 0.75."},
};

const struct metric_table disk_loop_metrics = {
    "Loops that serve disks", "loop", sizeof(struct loop_load), load_fields, COUNT_OF(load_fields)};

static void load_on_timer(struct loop_timer *t)
{
    struct disk_loop *d = container_of(t, struct disk_loop, timer);
    struct loop *loop = d->thread.loop;
    const uint64_t now = loop_now(loop);
    const int64_t work_ns = loop_work_ns(loop);

    if (d->sampled_ns != 0)
        loop_load_sample(&d->load, work_ns - d->work_ns, now - d->sampled_ns);
    d->sampled_ns = now;
    d->work_ns = work_ns;
    atomic_store(&d->is_saturated, d->load.is_saturated);
    loop_timer_start(loop, t, loop_period_end(loop, LOOP_SAMPLE_S * NS_PER_S));
}

static int load_watch_on_loop(void *arg)
{
    struct disk_loop *d = arg;

    loop_timer_init(&d->timer, load_on_timer);
    load_on_timer(&d->timer);
    return 0;
}

/* ---- The plan ---- */

/* A disk that has failed counts, since it may come back. */
static void plan_of(const struct node *n, struct loop_plan *out)
{
    *out = (struct loop_plan){.cores = n->disk_loops.cores, .setting = n->conf.disk_loops};
    for (uint32_t i = 0; i < n->osds_count; i++) {
        const struct node_osd *o = n->osds[i];
        struct loop_disks *disks = &out->loops[o->loop->number];
        if (o->outcome != NODE_OSD_GONE)
            *(o->is_hdd ? &disks->hdds : &disks->flash) += 1;
    }
}

enum loop_remedy disk_loops_remedy(const struct node *n)
{
    struct loop_plan plan;

    for (uint32_t i = 0; i < DISK_LOOPS_MAX; i++) {
        if (!atomic_load(&n->disk_loops.all[i].is_saturated))
            continue;
        plan_of(n, &plan);
        return loop_plan_remedy(&plan, i);
    }
    return LOOP_REMEDY_NONE;
}

struct choice {
    const struct node *node;
    bool is_hdd;
};

static int choose_on_control(void *arg)
{
    const struct choice *c = arg;
    struct loop_plan plan;

    plan_of(c->node, &plan);
    return (int)loop_plan_add(&plan, c->is_hdd);
}

bool disk_loops_is_hdd(const char *path)
{
    char class[DISK_CLASS_MAX] = "";

    if (strncmp(path, "/dev/", 5) == 0)
        disk_class_of(path, class);
    return strcmp(class, "hdd") == 0;
}

/* ---- Threads ---- */

struct disk_loop *disk_loops_choose(struct node *n, bool is_hdd, struct problem *p)
{
    const int number =
        node_thread_call(&n->control, choose_on_control, &(struct choice){n, is_hdd});
    struct disk_loop *d = &n->disk_loops.all[number];

    if (d->thread.running)
        return d;
    d->number = (uint32_t)number;
    snprintf(d->name, sizeof(d->name), "disks.%u", (uint8_t)number);
    const int result =
        node_thread_start(&d->thread, n->conf.io, LOOP_ENTRIES, n->conf.busy_poll_ns, d->name);
    if (result < 0) {
        setup_no_loop(n->conf.io, result, p);
        return NULL;
    }
    node_thread_call(&d->thread, load_watch_on_loop, d);
    return d;
}

void disk_loops_init(struct node *n)
{
    n->disk_loops.cores = cgroup_limit_cpus(loops_cpus_allowed());
}

void disk_loops_halt(struct node *n)
{
    for (uint32_t i = 0; i < DISK_LOOPS_MAX; i++)
        node_thread_stop(&n->disk_loops.all[i].thread);
}

void disk_loops_destroy(struct node *n)
{
    for (uint32_t i = 0; i < DISK_LOOPS_MAX; i++)
        node_thread_destroy(&n->disk_loops.all[i].thread);
}
