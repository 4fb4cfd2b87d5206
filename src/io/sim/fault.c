#include "io/sim/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "io/disk_error.h"

/*
 * Fault injection for the disk of a simulated host. A test can make operations fail, take too long,
 * or *lie*: report success although a write was dropped or misdirected, or a read gave wrong data.
 */

static const uint64_t latency_ns_max = 3600 * NS_PER_S;

static void fault_add(struct sim_host *h, const char *prefix, const struct sim_fault *fault)
{
    struct sim_fault *f = mem_zalloc(sizeof(*f));

    *f = *fault;
    check(str_copy(f->prefix, sizeof(f->prefix), prefix + strspn(prefix, "/")));
    list_init(&f->link);
    list_push(&h->disk.faults, &f->link);
}

void sim_disk_fail(struct sim_host *h, const char *prefix, enum sim_disk_op op, uint64_t after,
                   int error, bool once)
{
    int fault = error < 0 ? error : -error;

    check(error != 0);
    fault_add(h, prefix,
              &(struct sim_fault){.op = op, .after = after, .fault = fault, .once = once});
}

int sim_disk_failure(uint64_t n)
{
    static const int errors[] = {EIO,   ENODATA,    EREMOTEIO, ETIMEDOUT, ENOLINK, EILSEQ, EBADE,
                                 EPERM, EOPNOTSUPP, EOVERFLOW, ENODEV,    ENXIO,   EROFS,  EUCLEAN};

    return -errors[n % COUNT_OF(errors)];
}

int sim_disk_no_room(uint64_t n)
{
    static const int errors[] = {ENOSPC, EDQUOT, EFBIG};

    return -errors[n % COUNT_OF(errors)];
}

int sim_disk_error(uint64_t n)
{
    return n % 4 == 3 ? sim_disk_no_room(n / 4) : sim_disk_failure(n);
}

int sim_disk_passing(uint64_t n)
{
    static const int errors[] = {EAGAIN, ENOMEM, EBUSY, EINTR};

    return -errors[n % COUNT_OF(errors)];
}

void sim_disk_lie(struct sim_host *h, const char *prefix, enum sim_disk_lie lie, uint64_t after)
{
    bool writes = lie == SIM_LIE_WRITE_DROPPED || lie == SIM_LIE_WRITE_MISDIRECTED;
    enum sim_disk_op op = writes ? SIM_DISK_WRITE : SIM_DISK_READ;

    fault_add(h, prefix,
              &(struct sim_fault){.op = op, .after = after, .fault = (int)lie, .once = true});
}

void sim_disk_clear_faults(struct sim_host *h)
{
    for (struct list *link; (link = list_pop(&h->disk.faults)) != NULL;)
        free(container_of(link, struct sim_fault, link));
    h->disk.slow_num = 0;
}

static bool loop_is_failing(const struct sim_loop *l)
{
    list_for_each (pos, &l->ops) {
        const struct sim_op *o = container_of(pos, struct sim_op, in_loop);
        if (o->file != NULL && o->fault < 0)
            return true;
    }
    return false;
}

bool sim_disk_is_failing(const struct sim_host *h)
{
    list_for_each (pos, &h->loops) {
        if (loop_is_failing(container_of(pos, struct sim_loop, in_host)))
            return true;
    }
    return false;
}

void sim_disk_watch(struct sim_host *h, void (*watch)(void *arg, enum sim_disk_op op), void *arg)
{
    h->disk.watch = watch;
    h->disk.watch_arg = arg;
}

void sim_disk_set_slow(struct sim_host *h, uint32_t num, uint32_t den, uint64_t ns_max)
{
    check(den > 0);
    h->disk.slow_num = num;
    h->disk.slow_den = den;
    h->disk.slow_ns_max = ns_max < latency_ns_max ? ns_max : latency_ns_max;
}

void sim_disk_watched(struct sim_host *h, enum sim_disk_op op)
{
    if (h->disk.watch != NULL)
        h->disk.watch(h->disk.watch_arg, op);
}

void sim_disk_lies_from(struct sim_host *h, uint64_t offset)
{
    h->disk.lies_from = offset;
}

void sim_disk_clear_lies(struct sim_host *h)
{
    struct list *next;

    for (struct list *pos = h->disk.faults.next; pos != &h->disk.faults; pos = next) {
        struct sim_fault *f = container_of(pos, struct sim_fault, link);
        next = pos->next;
        if (f->fault <= 0)
            continue;
        list_remove(&f->link);
        free(f);
    }
}

bool sim_disk_will_lie(const struct sim_host *h)
{
    list_for_each (pos, &h->disk.faults) {
        if (container_of(pos, struct sim_fault, link)->fault > 0)
            return true;
    }
    return false;
}

void sim_disk_stick(struct sim_host *h, uint64_t ns)
{
    uint64_t until = h->sim->now + ns;

    if (until > h->disk.stuck_until)
        h->disk.stuck_until = until;
}

void sim_disk_stick_file(struct sim_host *h, const char *path, uint64_t ns)
{
    h->disk.stuck_file.path = path;
    h->disk.stuck_file.until = h->sim->now + ns;
}

/* As a back end over a real kernel passes it on. That one tries again until a passing error is
 * over. */
static int fault_seen(const struct sim_host *h, enum sim_disk_op op, int fault)
{
    static const enum disk_call calls[] = {[SIM_DISK_READ] = DISK_READ,
                                           [SIM_DISK_WRITE] = DISK_WRITE,
                                           [SIM_DISK_FLUSH] = DISK_FLUSH,
                                           [SIM_DISK_DISCARD] = DISK_DISCARD,
                                           [SIM_DISK_NAME] = DISK_NAME};

    if (fault >= 0)
        return fault;
    int error = disk_error(fault, calls[op], h->disk.has_info && h->disk.info.is_device);
    return error == -EAGAIN && op != SIM_DISK_NAME ? 0 : error;
}

/* Every fault that covers the call counts it; the first that is due decides. */
int sim_disk_fault(struct sim_host *h, const char *path, enum sim_disk_op op, uint64_t offset)
{
    int fault = 0;
    struct list *next;

    for (struct list *pos = h->disk.faults.next; pos != &h->disk.faults; pos = next) {
        struct sim_fault *f = container_of(pos, struct sim_fault, link);
        next = pos->next;
        if ((f->op != op && f->op != SIM_DISK_ANY) ||
            strncmp(path, f->prefix, strlen(f->prefix)) != 0 ||
            (f->fault > 0 && offset < h->disk.lies_from))
            continue;
        if (f->after > 0) {
            f->after--;
            continue;
        }
        if (fault != 0)
            continue;
        fault = f->fault;
        if (f->once) {
            list_remove(&f->link);
            free(f);
        }
    }
    return fault_seen(h, op, fault);
}

int sim_name_fault(struct sim_host *h, const char *path)
{
    sim_disk_watched(h, SIM_DISK_NAME);
    return sim_disk_fault(h, path, SIM_DISK_NAME, 0);
}

/* ---- Time ---- */

uint64_t sim_disk_latency(struct sim_host *h)
{
    struct sim *s = h->sim;
    uint64_t ns = sim_between(s, s->config.disk_ns_min, s->config.disk_ns_max);

    if (h->disk.slow_num > 0 && prng_chance(&s->world, h->disk.slow_num, h->disk.slow_den))
        ns += prng_below(&s->world, h->disk.slow_ns_max + 1);
    return ns;
}

uint64_t sim_disk_stuck_ns(const struct sim_host *h, const char *path)
{
    const struct sim_disk *d = &h->disk;
    const bool is_stuck_file = d->stuck_file.until > d->stuck_until && path != NULL &&
                               strcmp(path, d->stuck_file.path) == 0;
    const uint64_t until = is_stuck_file ? d->stuck_file.until : d->stuck_until;

    return h->sim->now < until ? until - h->sim->now : 0;
}

/* Of several calls in one turn, the first waits until the disk is no longer stuck. */
void sim_disk_block(struct loop *l, const char *path)
{
    struct sim_loop *sl = sim_loop_of(l);
    uint64_t stuck_ns = sim_disk_stuck_ns(sl->host, path);

    sim_block(l, sim_disk_latency(sl->host));
    if (stuck_ns > 0)
        sl->held_until = sl->stuck_until = sl->sim->now + stuck_ns;
}
