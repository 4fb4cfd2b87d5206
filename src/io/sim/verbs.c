#include "io/sim/verbs.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "io/sim/internal.h"

/*
 * Simulated RDMA devices and queue pairs; sim/verbs.h has the fault model.
 *
 * Each send or read that is posted to a queue pair becomes a *job*, which crosses the network once
 * (a message) or twice (a read). The jobs of a pair arrive in order. A job names its pairs by
 * number, so one that arrives after its pair was closed finds no receiver.
 */

static const uint64_t retries_ns =
    NS_PER_S; /* what a device does before it gives up the other side */
static const uint64_t retry_ns = NS_PER_MS;

struct sim_region {
    struct list link;
    uintptr_t base;
    size_t len;
    uint32_t key;
    enum verbs_use use;
};

struct sim_verbs {
    struct verbs base;
    struct sim_fabric *fabric;
    struct sim_host *host;
    struct list regions;
    uint64_t locked, locked_max;
    uint64_t bytes_read, bytes_received;
    uint64_t connect_ns;
    bool has_failed, is_down;
};

struct sim_receive {
    uint64_t tag;
    struct iovec to;
};

struct sim_pair {
    struct verbs_pair base;
    struct list link; /* fabric.pairs */
    struct sim_verbs *device;
    struct task *task;
    uint32_t number, peer;
    bool is_broken;
    bool is_connecting;
    struct sim_event connected;
    uint64_t posted, arrived; /* jobs */
    struct sim_receive receives[VERBS_RECEIVES_MAX];
    uint32_t receives_first, receives_count;
    struct verbs_result results[2 * VERBS_RECEIVES_MAX];
    uint32_t results_first, results_count;
};

struct sim_job {
    struct sim_event event;
    struct list link; /* fabric.jobs */
    struct sim_fabric *fabric;
    uint32_t from, to; /* pairs */
    uint64_t since, turn;
    bool is_read, is_back;
    uint64_t tag;
    struct iovec into; /* of a read */
    uint64_t remote;
    uint32_t remote_key;
    uint32_t len;
    uint8_t bytes[];
};

struct sim_fabric {
    struct sim *sim;
    struct list pairs, jobs;
    uint32_t number_last, key_last;
    bool is_cut;
    uint32_t len_max;
};

static struct sim_verbs *device_of(struct verbs *v)
{
    return container_of(v, struct sim_verbs, base);
}

static struct sim_pair *pair_of(struct verbs_pair *p)
{
    return container_of(p, struct sim_pair, base);
}

/* NULL: closed, or its process is dead. */
static struct sim_pair *pair_find(struct sim_fabric *f, uint32_t number)
{
    list_for_each (pos, &f->pairs) {
        struct sim_pair *p = container_of(pos, struct sim_pair, link);
        if (p->number == number)
            return sim_loop_is_dead(p->base.loop) ? NULL : p;
    }
    return NULL;
}

static const struct sim_region *region_find(const struct sim_verbs *v, uint32_t key, uint64_t at,
                                            size_t len)
{
    list_for_each (pos, &v->regions) {
        const struct sim_region *r = container_of(pos, struct sim_region, link);
        if (r->key == key && at >= r->base && at - r->base <= r->len &&
            len <= r->len - (at - r->base))
            return r;
    }
    return NULL;
}

static bool is_registered(const struct sim_verbs *v, uint32_t key, uint64_t at, size_t len)
{
    return region_find(v, key, at, len) != NULL;
}

static void pair_break(struct sim_pair *p, const char *status)
{
    if (p == NULL || p->is_broken)
        return;
    p->is_broken = true;
    str_copy(p->base.failure, sizeof(p->base.failure), status);
    loop_wake(p->base.loop, p->task);
}

static void pair_tell(struct sim_pair *p, uint64_t tag, uint32_t len)
{
    check(p->results_count < COUNT_OF(p->results));
    uint32_t at = (p->results_first + p->results_count++) % COUNT_OF(p->results);
    p->results[at] = (struct verbs_result){tag, len};
    loop_wake(p->base.loop, p->task);
}

/* ---- Jobs ---- */

static void job_free(struct sim_job *j)
{
    list_remove(&j->link);
    free(j);
}

static void job_deliver_message(struct sim_job *j, struct sim_pair *to)
{
    struct sim_receive *r = &to->receives[to->receives_first];

    if (to->receives_count == 0 || j->len > r->to.iov_len) {
        pair_break(to, "local length error");
        pair_break(pair_find(j->fabric, j->from), "remote invalid request error");
        return;
    }
    memcpy(r->to.iov_base, j->bytes, j->len);
    to->receives_first = (to->receives_first + 1) % VERBS_RECEIVES_MAX;
    to->receives_count--;
    to->device->bytes_received += j->len;
    pair_tell(to, r->tag, j->len);
}

/* It has reached the memory, or is back with what lay there. True: it goes on. */
static bool job_read(struct sim_job *j, struct sim_pair *at)
{
    if (!j->is_back) {
        const struct sim_region *r = region_find(at->device, j->remote_key, j->remote, j->len);
        if (r == NULL || r->use != VERBS_DATA) {
            pair_break(at, "flushed");
            pair_break(pair_find(j->fabric, j->from), "remote access error");
            return false;
        }
        memcpy(j->bytes, (const void *)(uintptr_t)j->remote, j->len);
        j->is_back = true;
        return true;
    }
    memcpy(j->into.iov_base, j->bytes, j->len);
    at->device->bytes_read += j->len;
    pair_tell(at, j->tag, j->len);
    return false;
}

static void job_travel(struct sim_job *j)
{
    struct sim *s = j->fabric->sim;

    sim_at(s, &j->event, s->now + sim_between(s, s->config.net_ns_min, s->config.net_ns_max));
}

static bool is_cut(const struct sim_pair *a, const struct sim_pair *b)
{
    struct sim *s = a->device->fabric->sim;
    uint64_t from = a->device->host->number, to = b->device->host->number;

    if (a->device->fabric->is_cut || a->device->is_down || b->device->is_down)
        return true;
    if (s->spare_clients &&
        (sim_loop_of(a->base.loop)->is_client || sim_loop_of(b->base.loop)->is_client))
        return false;
    return from != to && (hash_find(&s->cuts, from << 32 | to) != NULL ||
                          hash_find(&s->cuts, to << 32 | from) != NULL);
}

/* Its way is cut, or others of its pair come first. */
static bool job_must_wait(const struct sim_job *j, const struct sim_pair *from,
                          const struct sim_pair *to)
{
    const bool is_too_long = j->fabric->len_max != 0 && j->len > j->fabric->len_max;

    return is_too_long || is_cut(from, to) || (!j->is_back && j->turn != from->arrived);
}

static void job_fire(struct sim_event *e)
{
    struct sim_job *j = container_of(e, struct sim_job, event);
    struct sim *s = j->fabric->sim;
    struct sim_pair *from = pair_find(j->fabric, j->from), *to = pair_find(j->fabric, j->to);

    if (from == NULL || to == NULL || from->is_broken || to->is_broken ||
        to->peer != from->number || s->now - j->since >= retries_ns) {
        pair_break(from, "transport retry counter exceeded");
        job_free(j);
        return;
    }
    if (job_must_wait(j, from, to)) {
        sim_at(s, &j->event, s->now + retry_ns / (is_cut(from, to) ? 1 : 100));
        return;
    }
    from->arrived += !j->is_back;
    if (j->is_read && job_read(j, j->is_back ? from : to)) {
        job_travel(j);
        return;
    }
    if (!j->is_read)
        job_deliver_message(j, to);
    job_free(j);
}

static struct sim_job *job_new(struct sim_pair *p, uint32_t len)
{
    struct sim_fabric *f = p->device->fabric;
    struct sim_job *j = mem_zalloc(sizeof(*j) + len);

    j->fabric = f;
    j->from = p->number;
    j->to = p->peer;
    j->since = f->sim->now;
    j->turn = p->posted++;
    j->len = len;
    j->event.fire = job_fire;
    list_init(&j->link);
    list_push(&f->jobs, &j->link);
    return j;
}

/* ---- The contract ---- */

static void fabric_close(struct verbs *v)
{
    check(list_empty(&device_of(v)->regions));
    free(device_of(v));
}

static int fabric_memory_add(struct verbs *base, void *memory, size_t len, enum verbs_use use,
                             struct verbs_key *out)
{
    struct sim_verbs *v = device_of(base);

    if (v->has_failed)
        return -ENODEV;
    if (v->locked + len > v->locked_max / (use == VERBS_DATA ? 2 : 1))
        return -ENOMEM;
    struct sim_region *r = mem_zalloc(sizeof(*r));
    *r = (struct sim_region){
        .base = (uintptr_t)memory, .len = len, .key = ++v->fabric->key_last, .use = use};
    list_init(&r->link);
    list_push(&v->regions, &r->link);
    v->locked += len;
    *out = (struct verbs_key){r->key, r->key, (struct verbs_memory *)r};
    return 0;
}

static void fabric_memory_remove(struct verbs *v, struct verbs_key *key)
{
    struct sim_region *r = (struct sim_region *)key->memory;

    device_of(v)->locked -= r->len;
    list_remove(&r->link);
    free(r);
    *key = (struct verbs_key){0};
}

static int fabric_pair_open(struct verbs *v, struct loop *l, struct task *task,
                            struct verbs_pair **out)
{
    struct sim_verbs *device = device_of(v);

    if (device->has_failed)
        return -ENODEV;
    if (device->is_down)
        return -ENETDOWN;
    struct sim_pair *p = mem_zalloc(sizeof(*p));
    p->base = (struct verbs_pair){.ops = v->ops, .loop = l};
    p->device = device;
    p->task = task;
    p->number = ++device->fabric->number_last;
    list_init(&p->link);
    list_push(&device->fabric->pairs, &p->link);
    *out = &p->base;
    return 0;
}

static void fabric_pair_address(struct verbs_pair *p, struct verbs_address *out)
{
    *out = (struct verbs_address){.number = pair_of(p)->number, .mtu = 1024};
}

static void pair_on_connected(struct sim_event *e)
{
    struct sim_pair *p = container_of(e, struct sim_pair, connected);

    p->is_connecting = false;
    if (!sim_loop_is_dead(p->base.loop))
        loop_wake(p->base.loop, p->task);
}

static int fabric_pair_connect(struct verbs_pair *base, const struct verbs_address *peer)
{
    struct sim_pair *p = pair_of(base);
    struct sim *s = p->device->fabric->sim;

    if (p->connected.fire == NULL && p->device->connect_ns > 0) {
        p->is_connecting = true;
        p->connected.fire = pair_on_connected;
        sim_at(s, &p->connected, s->now + p->device->connect_ns);
    }
    if (p->is_connecting)
        return -EINPROGRESS;
    p->peer = peer->number;
    return p->device->has_failed ? -ENODEV : 0;
}

static void fabric_pair_close(struct verbs_pair *base)
{
    struct sim_pair *p = pair_of(base);

    if (p->is_connecting)
        heap_remove(&p->device->fabric->sim->events, &p->connected.node);
    list_remove(&p->link);
    free(p);
}

static int fabric_receive(struct verbs_pair *base, uint64_t tag, struct iovec to, uint32_t key)
{
    struct sim_pair *p = pair_of(base);

    check(is_registered(p->device, key, (uintptr_t)to.iov_base, to.iov_len));
    check(!p->is_connecting && p->receives_count < VERBS_RECEIVES_MAX);
    p->receives[(p->receives_first + p->receives_count++) % VERBS_RECEIVES_MAX] =
        (struct sim_receive){tag, to};
    return p->is_broken ? -EPIPE : 0;
}

static int fabric_send(struct verbs_pair *base, struct iovec from, uint32_t key)
{
    struct sim_pair *p = pair_of(base);

    check(is_registered(p->device, key, (uintptr_t)from.iov_base, from.iov_len));
    if (p->is_broken)
        return -EPIPE;
    struct sim_job *j = job_new(p, (uint32_t)from.iov_len);
    memcpy(j->bytes, from.iov_base, from.iov_len);
    job_travel(j);
    return 0;
}

static int fabric_read(struct verbs_pair *base, uint64_t tag, struct iovec to, uint32_t key,
                       uint64_t from, uint32_t remote_key)
{
    struct sim_pair *p = pair_of(base);

    check(is_registered(p->device, key, (uintptr_t)to.iov_base, to.iov_len));
    if (p->is_broken)
        return -EPIPE;
    struct sim_job *j = job_new(p, (uint32_t)to.iov_len);
    j->is_read = true;
    j->tag = tag;
    j->into = to;
    j->remote = from;
    j->remote_key = remote_key;
    job_travel(j);
    return 0;
}

static int fabric_poll(struct verbs_pair *base, struct verbs_result *out, int max)
{
    struct sim_pair *p = pair_of(base);
    int count = 0;

    while (count < max && p->results_count > 0) {
        out[count++] = p->results[p->results_first];
        p->results_first = (p->results_first + 1) % COUNT_OF(p->results);
        p->results_count--;
    }
    return count == 0 && p->is_broken ? -EPIPE : count;
}

static const struct verbs_ops fabric_ops = {
    .close = fabric_close,
    .memory_add = fabric_memory_add,
    .memory_remove = fabric_memory_remove,
    .pair_open = fabric_pair_open,
    .pair_address = fabric_pair_address,
    .pair_connect = fabric_pair_connect,
    .pair_close = fabric_pair_close,
    .receive = fabric_receive,
    .send = fabric_send,
    .read = fabric_read,
    .poll = fabric_poll,
};

/* ---- For tests ---- */

struct sim_fabric *sim_fabric_create(struct sim *s)
{
    struct sim_fabric *f = mem_zalloc(sizeof(*f));

    f->sim = s;
    list_init(&f->pairs);
    list_init(&f->jobs);
    return f;
}

void sim_fabric_destroy(struct sim_fabric *f)
{
    struct list *link;

    check(list_empty(&f->pairs));
    while ((link = list_pop(&f->jobs)) != NULL) {
        struct sim_job *j = container_of(link, struct sim_job, link);
        heap_remove(&f->sim->events, &j->event.node);
        free(j);
    }
    free(f);
}

void sim_fabric_cut(struct sim_fabric *f, bool cut)
{
    f->is_cut = cut;
}

void sim_fabric_narrow(struct sim_fabric *f, uint32_t len)
{
    f->len_max = len;
}

struct verbs *sim_verbs_create(struct sim_fabric *f, struct sim_host *h)
{
    struct sim_verbs *v = mem_zalloc(sizeof(*v));

    v->base.ops = &fabric_ops;
    str_copy(v->base.name, sizeof(v->base.name), "sim0");
    v->fabric = f;
    v->host = h;
    v->locked_max = UINT64_MAX;
    list_init(&v->regions);
    return &v->base;
}

void sim_verbs_limit(struct verbs *v, uint64_t locked_bytes_max)
{
    device_of(v)->locked_max = locked_bytes_max;
}

void sim_verbs_set_link(struct verbs *v, bool is_up)
{
    device_of(v)->is_down = !is_up;
}

void sim_verbs_delay_connects(struct verbs *v, uint64_t ns)
{
    device_of(v)->connect_ns = ns;
}

void sim_verbs_fail(struct verbs *v)
{
    device_of(v)->has_failed = true;
    list_for_each (pos, &device_of(v)->fabric->pairs) {
        struct sim_pair *p = container_of(pos, struct sim_pair, link);
        if (p->device == device_of(v) && !sim_loop_is_dead(p->base.loop))
            pair_break(p, "fatal error");
    }
}

uint64_t sim_verbs_bytes_read(const struct verbs *v)
{
    return container_of(v, struct sim_verbs, base)->bytes_read;
}

uint64_t sim_verbs_bytes_received(const struct verbs *v)
{
    return container_of(v, struct sim_verbs, base)->bytes_received;
}
