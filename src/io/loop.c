#include "io/loop.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mutant.h"
#include "base/pool.h"
#include "base/text.h"
#include "io/filter.h"
#include "io/loop_child.h"
#include "io/loop_internal.h"
#include "io/loop_last.h"

/*
 * All calls of loop.h come through here. Arguments are checked once for all back ends, and a dead
 * loop lets nothing through. What all back ends share (tasks, timers, addresses) is done here, too.
 */

void loop_base_init(struct loop *l, const struct loop_backend *backend)
{
    l->backend = backend;
    l->dead = false;
    runq_init(&l->runq);
    runq_init(&l->last);
    heap_init(&l->timers);
    list_init(&l->lookouts);
}

void loop_base_deinit(struct loop *l)
{
    check(l->dead);
    heap_deinit(&l->timers);
}

void loop_base_kill(struct loop *l)
{
    l->dead = true;
    while (list_pop(&l->runq.ready) != NULL || list_pop(&l->last.ready) != NULL ||
           list_pop(&l->lookouts) != NULL)
        ;
    for (uint32_t i = 0; i < l->timers.count; i++)
        l->timers.nodes[i]->slot = 0;
    l->timers.count = 0;
}

void loop_run(struct loop *l)
{
    check(!l->dead);
    l->backend->run(l);
}

void loop_stop(struct loop *l)
{
    l->backend->stop(l);
}

void loop_busy_poll(struct loop *l, uint64_t ns)
{
    l->busy_poll.most_ns = ns;
}

void loop_usage(struct loop *l, struct loop_usage *out)
{
    out->turns = l->turns;
    out->cpu_ns = l->backend->cpu_ns != NULL ? l->backend->cpu_ns(l) : 0;
}

int64_t loop_work_ns(struct loop *l)
{
    struct loop_usage usage;

    loop_usage(l, &usage);
    return (int64_t)usage.cpu_ns - (int64_t)l->polled_ns;
}

int loop_child_start(struct loop *parent, const char *name, struct loop **out)
{
    return parent->dead ? -ECANCELED : parent->backend->child_start(parent, name, false, out);
}

#define OF(member) METRIC_OF(struct loop_usage, member)

static const struct metric_field loop_fields[] = {
    {"loop_turns_total", METRIC_COUNTER, OF(turns), .help = "Event loop iterations."},
    {"loop_cpu_seconds_total", METRIC_COUNTER, OF(cpu_ns), .divisor = 1000000000,
     .help = "CPU time; its rate is the loop's utilisation."},
};

const struct metric_table loop_metrics = {"Event loops, one per thread", "loop",
                                          sizeof(struct loop_usage), loop_fields,
                                          COUNT_OF(loop_fields)};

void loop_halt(struct loop *l)
{
    if (l->dead)
        return;
    if (l->backend->halt != NULL)
        l->backend->halt(l);
    loop_base_kill(l);
}

void loop_destroy(struct loop *l)
{
    loop_halt(l);
    l->backend->destroy(l);
}

/* ---- Lookouts ---- */

void loop_lookout_init(struct loop_lookout *o, void (*look)(struct loop_lookout *o, bool is_last))
{
    list_init(&o->link);
    o->look = look;
}

bool loop_lookout_start(struct loop *l, struct loop_lookout *o)
{
    if (l->dead || !l->backend->has_lookouts || l->busy_poll.most_ns == 0)
        return false;
    if (list_empty(&o->link))
        list_push(&l->lookouts, &o->link);
    return true;
}

void loop_lookout_stop(struct loop_lookout *o)
{
    list_remove(&o->link);
}

void loop_lookouts_look(struct loop *l)
{
    list_for_each (pos, &l->lookouts) {
        struct loop_lookout *o = container_of(pos, struct loop_lookout, link);
        o->look(o, false);
    }
}

void loop_lookouts_end(struct loop *l)
{
    for (struct list *link; (link = list_pop(&l->lookouts)) != NULL;) {
        struct loop_lookout *o = container_of(link, struct loop_lookout, link);
        o->look(o, true);
    }
}

/* ---- Tasks, time, randomness ---- */

void loop_wake(struct loop *l, struct task *task)
{
    if (l->dead)
        return;

    bool first = list_empty(&l->runq.ready);
    runq_wake(&l->runq, task);
    if (first)
        l->backend->woken(l);
}

void loop_wake_last(struct loop *l, struct task *task)
{
    if (l->dead || !list_empty(&task->link))
        return;
    runq_wake(&l->last, task);
    l->backend->woken(l);
}

void loop_wake_to_send(struct loop *l, struct task *task)
{
    if (l->dead || !list_empty(&task->link))
        return;
    list_push_front(&l->last.ready, &task->link);
    l->backend->woken(l);
}

/* A loop that dies meanwhile has no tasks left. */
void loop_tasks_run(struct loop *l, int max)
{
    for (int i = 0; i < max; i++) {
        if (!runq_run_one(&l->runq) && !runq_run_one(&l->last))
            return;
    }
    while (RULE(last_tasks_in_busy_turn) && runq_run_one(&l->last))
        ;
}

uint64_t loop_now(struct loop *l)
{
    return l->backend->now(l);
}

uint64_t loop_turn_ns(struct loop *l)
{
    return l->turn_ns != 0 ? l->turn_ns : loop_now(l);
}

uint64_t loop_wall_ms(struct loop *l)
{
    return l->backend->wall_ms(l);
}

void loop_random(struct loop *l, void *buf, size_t len)
{
    l->backend->random(l, buf, len);
}

uint64_t loop_random_u64(struct loop *l)
{
    uint64_t x;

    loop_random(l, &x, sizeof(x));
    return x;
}

void loop_timer_init(struct loop_timer *t, void (*fire)(struct loop_timer *t))
{
    *t = (struct loop_timer){.fire = fire};
}

void loop_timer_start(struct loop *l, struct loop_timer *t, uint64_t at_ns)
{
    check(t->fire != NULL);
    if (l->dead)
        return;

    heap_remove(&l->timers, &t->node);
    heap_insert(&l->timers, &t->node, at_ns);
    if (heap_min(&l->timers) == &t->node)
        l->backend->woken(l);
}

void loop_timer_stop(struct loop *l, struct loop_timer *t)
{
    heap_remove(&l->timers, &t->node);
}

uint64_t loop_period_end(struct loop *l, uint64_t period_ns)
{
    return (loop_now(l) / period_ns + 1) * period_ns;
}

uint64_t loop_timers_next(const struct loop *l)
{
    const struct heap_node *n = heap_min(&l->timers);
    return n == NULL ? UINT64_MAX : n->key;
}

/* Fires only as many timers as there were: one that restarts itself in the past must not hold up
 * the loop. */
void loop_timers_fire(struct loop *l, uint64_t now)
{
    for (uint32_t left = l->timers.count; left > 0; left--) {
        struct heap_node *n = heap_min(&l->timers);
        if (n == NULL || n->key > now)
            return;
        heap_remove(&l->timers, n);
        struct loop_timer *t = container_of(n, struct loop_timer, node);
        t->fire(t);
    }
}

void loop_post(struct loop *to, struct loop_msg *msg)
{
    check(msg->run != NULL);
    to->backend->post(to, msg);
}

/* ---- Operations ---- */

enum { LOOP_BLOCK_BYTES = 4096 };

/* False: the loop is dead and the op will never come back. */
static bool op_begin(struct loop *l, struct loop_op *op)
{
    check(op->done != NULL);

    op->result = 0;
    op->conn = NULL;
    op->loop = l;
    list_init(&op->link);
    return !l->dead;
}

static struct iovec *op_iovec(struct loop_op *op, const void *buf, size_t len)
{
    struct iovec iov = {.iov_base = (void *)(uintptr_t)buf, .iov_len = len};

    return memcpy(&op->priv[LOOP_PRIV_IOV], &iov, sizeof(iov));
}

static void check_iov(const struct iovec *iov, int iov_count)
{
    check(iov_count > 0 && iov_count <= LOOP_IOV_MAX);
    check(iov != NULL);
}

/* ---- Files ---- */

/* A quota that is used up is no room, as for a write. */
static int room_error(int result)
{
    return result == -EDQUOT ? -ENOSPC : result;
}

int loop_file_open(struct loop *l, const char *path, unsigned flags, struct loop_file **out)
{
    check((flags & LOOP_FILE_CREATE) == 0 || (flags & LOOP_FILE_WRITE) != 0);
    check((flags & LOOP_FILE_EXCLUSIVE) == 0 || (flags & LOOP_FILE_CREATE) != 0);

    *out = NULL;
    return l->dead ? -ECANCELED : room_error(l->backend->file_open(l, path, flags, out));
}

struct loop_file *loop_file_stack(struct loop_file *raw, struct loop_filter *filter)
{
    struct loop_file *f = mem_zalloc(sizeof(*f));

    check(raw->filter == NULL);
    filter->loop = raw->loop;
    *f = (struct loop_file){.loop = raw->loop, .filter = filter, .raw = raw};
    return f;
}

struct loop_file *loop_file_raw(struct loop_file *f)
{
    return f->filter != NULL ? f->raw : f;
}

void loop_file_gate_writes(struct loop_file *f, int (*gate)(void *arg), void *arg)
{
    if (f->filter == NULL)
        return;
    f->filter->gate = gate;
    f->filter->gate_arg = arg;
}

struct loop_file *loop_file_unstack(struct loop_file *f)
{
    struct loop_file *raw = f->raw;

    if (f->filter == NULL)
        return f;
    f->filter->close(f->filter);
    free(f);
    return raw;
}

void loop_file_close(struct loop_file *f)
{
    f = loop_file_unstack(f);
    if (!f->loop->dead)
        f->loop->backend->file_close(f);
}

uint64_t loop_file_size(const struct loop_file *f)
{
    return f->loop->backend->file_size(f->filter != NULL ? f->raw : f);
}

void loop_file_info(const struct loop_file *f, struct loop_file_info *out)
{
    *out = (struct loop_file_info){.is_volatile = true, .io_align = LOOP_BLOCK_BYTES};
    if (!f->loop->dead)
        f->loop->backend->file_info(f->filter != NULL ? f->raw : f, out);
}

int loop_file_resize(struct loop_file *f, uint64_t size, bool reserve)
{
    check(size <= INT64_MAX);
    return f->loop->dead
               ? -ECANCELED
               : room_error(f->loop->backend->file_resize(loop_file_raw(f), size, reserve));
}

void loop_readv(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
                int iov_count, uint64_t offset)
{
    check(f->loop == l);
    check(offset <= INT64_MAX);
    check_iov(iov, iov_count);
    if (!op_begin(l, op))
        return;
    if (f->filter != NULL)
        f->filter->start(f->filter, op,
                         (struct loop_transfer){iov, offset, iov_count, false, false});
    else
        l->backend->readv(l, op, f, iov, iov_count, offset);
}

static void write_begin(struct loop *l, struct loop_op *op, struct loop_file *f,
                        const struct iovec *iov, int iov_count, uint64_t offset, bool is_durable)
{
    check(f->loop == l);
    check(offset <= INT64_MAX);
    check_iov(iov, iov_count);
    if (!op_begin(l, op))
        return;
    if (f->filter != NULL)
        f->filter->start(f->filter, op,
                         (struct loop_transfer){iov, offset, iov_count, true, is_durable});
    else
        l->backend->writev(l, op, f, iov, iov_count, offset, is_durable || f->writes_through);
}

void loop_transfer_start(struct loop *l, struct loop_op *op, struct loop_file *f,
                         const struct loop_transfer *t)
{
    if (t->is_write)
        write_begin(l, op, f, t->iov, t->iov_count, t->offset, t->is_durable);
    else
        loop_readv(l, op, f, t->iov, t->iov_count, t->offset);
}

void loop_file_write_through(struct loop_file *f)
{
    loop_file_raw(f)->writes_through = true;
}

void loop_writev(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
                 int iov_count, uint64_t offset)
{
    write_begin(l, op, f, iov, iov_count, offset, false);
}

void loop_read(struct loop *l, struct loop_op *op, struct loop_file *f, void *buf, size_t len,
               uint64_t offset)
{
    loop_readv(l, op, f, op_iovec(op, buf, len), 1, offset);
}

void loop_write(struct loop *l, struct loop_op *op, struct loop_file *f, const void *buf,
                size_t len, uint64_t offset)
{
    write_begin(l, op, f, op_iovec(op, buf, len), 1, offset, false);
}

void loop_write_durable(struct loop *l, struct loop_op *op, struct loop_file *f, const void *buf,
                        size_t len, uint64_t offset)
{
    write_begin(l, op, f, op_iovec(op, buf, len), 1, offset, true);
}

void loop_discard(struct loop *l, struct loop_op *op, struct loop_file *f, uint64_t offset,
                  uint64_t len)
{
    check(f->loop == l);
    check(offset % LOOP_BLOCK_BYTES == 0 && len % LOOP_BLOCK_BYTES == 0);
    check(len > 0 && offset <= INT64_MAX && len <= INT64_MAX - offset);
    if (op_begin(l, op))
        l->backend->discard(l, op, loop_file_raw(f), offset, len);
}

void loop_flush(struct loop *l, struct loop_op *op, struct loop_file *f)
{
    check(f->loop == l);
    if (op_begin(l, op))
        l->backend->flush(l, op, loop_file_raw(f));
}

int64_t loop_read_now(struct loop_file *f, void *buf, size_t len, uint64_t offset)
{
    check(len <= INT64_MAX && offset <= INT64_MAX - len);
    if (f->filter != NULL)
        return f->filter->read_now(f->filter, buf, len, offset);
    return f->loop->dead ? -ECANCELED : f->loop->backend->read_now(f, buf, len, offset);
}

int64_t loop_write_now(struct loop_file *f, const void *buf, size_t len, uint64_t offset)
{
    check(len <= INT64_MAX && offset <= INT64_MAX - len);
    if (f->filter != NULL)
        return f->filter->write_now(f->filter, buf, len, offset);
    return f->loop->dead ? -ECANCELED : f->loop->backend->write_now(f, buf, len, offset);
}

int loop_flush_now(struct loop_file *f)
{
    return f->loop->dead ? -ECANCELED : f->loop->backend->flush_now(loop_file_raw(f));
}

int loop_buffers_register(struct loop *l, void *base, size_t len)
{
    check(base != NULL && len > 0);
    if (l->dead)
        return -ECANCELED;
    return l->backend->buffers_register == NULL ? -ENOTSUP
                                                : l->backend->buffers_register(l, base, len);
}

int loop_buffers_unregister(struct loop *l, void *base)
{
    if (l->dead)
        return -ECANCELED;
    return l->backend->buffers_unregister == NULL ? -ENOENT
                                                  : l->backend->buffers_unregister(l, base);
}

int loop_dir_create(struct loop *l, const char *path)
{
    return l->dead ? -ECANCELED : room_error(l->backend->dir_create(l, path));
}

int loop_dir_sync(struct loop *l, const char *path)
{
    return l->dead ? -ECANCELED : room_error(l->backend->dir_sync(l, path));
}

int loop_dir_list(struct loop *l, const char *path, void (*each)(void *arg, const char *name),
                  void *arg)
{
    return l->dead ? -ECANCELED : l->backend->dir_list(l, path, each, arg);
}

int loop_rename(struct loop *l, const char *from, const char *to)
{
    return l->dead ? -ECANCELED : room_error(l->backend->rename(l, from, to));
}

int loop_unlink(struct loop *l, const char *path)
{
    return l->dead ? -ECANCELED : l->backend->unlink(l, path);
}

int64_t loop_disk_free(struct loop *l, const char *path)
{
    return l->dead ? -ECANCELED : l->backend->disk_free(l, path);
}

/* ---- Addresses ---- */

static const uint8_t v4_prefix[12] = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};

bool loop_addr_is_v4(const struct loop_addr *a)
{
    return memcmp(a->ip, v4_prefix, sizeof(v4_prefix)) == 0;
}

/* Split at the last colon; an IPv6 address stands in brackets. */
bool loop_addr_parse(const char *s, struct loop_addr *out)
{
    char host[LOOP_ADDR_STR];
    const char *colon = strrchr(s, ':');
    uint64_t port;

    *out = (struct loop_addr){0};
    if (colon == NULL || (size_t)(colon - s) >= sizeof(host) || colon == s)
        return false;
    if (strlen(colon + 1) > 5 || !str_to_u64(colon + 1, &port) || port > UINT16_MAX)
        return false;
    size_t host_len = (size_t)(colon - s);
    memcpy(host, s, host_len);
    host[host_len] = '\0';

    struct loop_addr a = {.port = (uint16_t)port};
    if (host[0] == '[') {
        if (host[host_len - 1] != ']')
            return false;
        host[host_len - 1] = '\0';
        if (inet_pton(AF_INET6, host + 1, a.ip) != 1)
            return false;
    } else {
        memcpy(a.ip, v4_prefix, sizeof(v4_prefix));
        if (inet_pton(AF_INET, host, a.ip + sizeof(v4_prefix)) != 1)
            return false;
    }
    *out = a;
    return true;
}

void loop_addr_format(const struct loop_addr *a, char *dst, size_t dst_size)
{
    char host[INET6_ADDRSTRLEN];

    check(dst_size >= LOOP_ADDR_STR);
    if (loop_addr_is_v4(a)) {
        inet_ntop(AF_INET, a->ip + sizeof(v4_prefix), host, sizeof(host));
        snprintf(dst, dst_size, "%s:%" PRIu16, host, a->port);
    } else {
        inet_ntop(AF_INET6, a->ip, host, sizeof(host));
        snprintf(dst, dst_size, "[%s]:%" PRIu16, host, a->port);
    }
}

bool loop_addr_is_loopback(const struct loop_addr *a)
{
    static const uint8_t v6_loopback[16] = {[15] = 1};

    return (loop_addr_is_v4(a) && a->ip[12] == 127) || memcmp(a->ip, v6_loopback, 16) == 0;
}

bool loop_addr_equal(const struct loop_addr *a, const struct loop_addr *b)
{
    return a->port == b->port && memcmp(a->ip, b->ip, sizeof(a->ip)) == 0;
}

/* ---- Connections ---- */

int loop_listen(struct loop *l, const struct loop_addr *addr, struct loop_listener **out,
                struct loop_addr *bound)
{
    *out = NULL;
    return l->dead ? -ECANCELED : l->backend->listen(l, addr, out, bound);
}

int loop_listen_unix(struct loop *l, const char *path, struct loop_listener **out)
{
    *out = NULL;
    return l->dead ? -ECANCELED : l->backend->listen_unix(l, path, out);
}

void loop_listener_close(struct loop_listener *s)
{
    if (!s->loop->dead)
        s->loop->backend->listener_close(s);
}

void loop_accept(struct loop *l, struct loop_op *op, struct loop_listener *s)
{
    check(s->loop == l);
    if (op_begin(l, op))
        l->backend->accept(l, op, s);
}

void loop_connect(struct loop *l, struct loop_op *op, const struct loop_addr *addr)
{
    loop_connect_from(l, op, NULL, addr);
}

void loop_connect_from(struct loop *l, struct loop_op *op, const struct loop_addr *from,
                       const struct loop_addr *addr)
{
    if (op_begin(l, op))
        l->backend->connect(l, op, from, addr);
}

void loop_recv(struct loop *l, struct loop_op *op, struct loop_conn *c, void *buf, size_t len)
{
    check(c->loop == l);
    check(len > 0);
    if (op_begin(l, op))
        l->backend->recv(l, op, c, buf, len);
}

void loop_send(struct loop *l, struct loop_op *op, struct loop_conn *c, const struct iovec *iov,
               int iov_count)
{
    check(c->loop == l);
    check_iov(iov, iov_count);
    if (op_begin(l, op))
        l->backend->send(l, op, c, iov, iov_count);
}

void loop_conn_close(struct loop_conn *c)
{
    if (!c->loop->dead)
        c->loop->backend->conn_close(c);
}

void loop_conn_peer(const struct loop_conn *c, struct loop_addr *out)
{
    c->loop->backend->conn_peer(c, out);
}

void loop_conn_local(const struct loop_conn *c, struct loop_addr *out)
{
    c->loop->backend->conn_local(c, out);
}

bool loop_conn_is_over(const struct loop_conn *c)
{
    return !c->loop->dead && c->loop->backend->conn_is_over(c);
}

bool loop_conn_is_local(const struct loop_conn *c)
{
    return !c->loop->dead && c->loop->backend->conn_is_local != NULL &&
           c->loop->backend->conn_is_local(c);
}

int loop_conn_offload_tls(struct loop_conn *c, const struct loop_tls_key *send,
                          const struct loop_tls_key *receive)
{
    if (c->loop->dead || c->loop->backend->conn_offload_tls == NULL)
        return -ENOTSUP;
    return c->loop->backend->conn_offload_tls(c, send, receive);
}

uint32_t loop_conn_unacknowledged(const struct loop_conn *c)
{
    return c->loop->dead ? UINT32_MAX : c->loop->backend->conn_unacknowledged(c);
}

uint32_t loop_conn_unread(const struct loop_conn *c)
{
    return c->loop->dead ? 0 : c->loop->backend->conn_unread(c);
}

uint64_t loop_conn_age_ns(const struct loop_conn *c)
{
    return c->loop->backend->conn_age_ns(c);
}

void loop_conn_move(struct loop_conn *c, struct loop *to)
{
    check(c->loop->backend == to->backend);
    if (!c->loop->dead)
        c->loop->backend->conn_move(c, to);
}

int loop_conn_release(struct loop_conn *c)
{
    check(c->loop->backend->conn_release != NULL);
    return c->loop->dead ? -ECANCELED : c->loop->backend->conn_release(c);
}

void loop_watch(struct loop *l, struct loop_op *op, int fd)
{
    check(l->backend->watch != NULL && fd >= 0);
    if (op_begin(l, op))
        l->backend->watch(l, op, fd);
}

void loop_watch_end(struct loop *l, struct loop_op *op)
{
    if (!l->dead)
        l->backend->watch_end(l, op);
}
