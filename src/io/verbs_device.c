/*
 * Implements io/verbs.h for real RDMA devices, with libibverbs.
 *
 * The library is loaded when the first device is opened, so a host without it runs the same binary.
 * It stays loaded, with the driver that it loads for each kind of device.
 *
 * Each queue pair has a completion queue, and a channel that becomes readable when that queue has
 * an entry. The event loop watches the channel only while verbs_poll() has found nothing.
 *
 * Only RoCE v2 is supported. There, a port's address is an IP address of the host, and the kernel
 * resolves the route.
 */

#include "io/verbs.h"

#include <errno.h>

#include "io/os.h"

#ifdef SKERRY_VERBS

#include <dlfcn.h>
#include <fcntl.h>
#include <infiniband/verbs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "io/threads.h"

enum {
    GIDS_MAX = 256,
    READS_MAX = 4,    /* of remote memory at once */
    SIGNAL_EVERY = 8, /* sends: the queue forgets those before one whose end is told */
    TIMEOUT = 14,     /* 67 ms, … */
    RETRIES = 7,
    RNR_TIMER = 12,
    HOPS = 64,
    CONNECTS_MAX = 64, /* at once, per device */
    CONNECT_NOT_STARTED = 1,
    RESULTS_MAX = VERBS_RECEIVES_MAX + VERBS_SENDS_MAX,
};

#define TAG_SENT UINT64_MAX

/* What is called by name. The rest of the library is reached through the device. */
static struct {
    struct ibv_device **(*get_device_list)(int *count);
    void (*free_device_list)(struct ibv_device **list);
    struct ibv_context *(*open_device)(struct ibv_device *d);
    int (*close_device)(struct ibv_context *c);
    ssize_t (*query_gid_table)(struct ibv_context *c, struct ibv_gid_entry *e, size_t max,
                               uint32_t flags, size_t entry_size);
    int (*query_port)(struct ibv_context *c, uint8_t port, struct _compat_ibv_port_attr *out);
    struct ibv_pd *(*alloc_pd)(struct ibv_context *c);
    int (*dealloc_pd)(struct ibv_pd *pd);
    struct ibv_mr *(*reg_mr)(struct ibv_pd *pd, void *base, size_t len, int access);
    int (*dereg_mr)(struct ibv_mr *mr);
    struct ibv_comp_channel *(*create_comp_channel)(struct ibv_context *c);
    int (*destroy_comp_channel)(struct ibv_comp_channel *c);
    struct ibv_cq *(*create_cq)(struct ibv_context *c, int entries, void *arg,
                                struct ibv_comp_channel *channel, int vector);
    int (*destroy_cq)(struct ibv_cq *cq);
    int (*get_cq_event)(struct ibv_comp_channel *c, struct ibv_cq **cq, void **arg);
    void (*ack_cq_events)(struct ibv_cq *cq, unsigned count);
    struct ibv_qp *(*create_qp)(struct ibv_pd *pd, struct ibv_qp_init_attr *attr);
    int (*modify_qp)(struct ibv_qp *qp, struct ibv_qp_attr *attr, int mask);
    int (*destroy_qp)(struct ibv_qp *qp);
    int (*get_async_event)(struct ibv_context *c, struct ibv_async_event *out);
    void (*ack_async_event)(struct ibv_async_event *e);
    const char *(*event_type_str)(enum ibv_event_type type);
    const char *(*wc_status_str)(enum ibv_wc_status status);
} lib;

struct device {
    struct verbs base;
    struct ibv_context *context;
    struct ibv_pd *pd;
    struct loop_addr near; /* the node's address, or zeros */
    struct threads connects;
    atomic_uint queues_count; /* completion queues so far, of all loops */
};

struct port {
    struct ibv_gid_entry gid;
    enum ibv_mtu mtu;
};

struct verbs_memory {
    struct ibv_mr *mr;
    bool is_spare;
    size_t len;
};

/*
 * The move to RTR blocks until the kernel has resolved the peer's address, or for a second. So a thread makes it.
 * `result` changes once: the thread sets it, or else the pair's owner, to -ECANCELED. In that case the thread
 * destroys the queue pair, with its CQ and channel.
 */
struct connect {
    struct threads_job job;
    struct ibv_qp *qp;
    struct ibv_cq *cq;
    struct ibv_comp_channel *channel;
    struct ibv_qp_attr rtr, rts;
    atomic_int result;  /* at first -EINPROGRESS */
    atomic_int holders; /* the pair and the thread */
    int done_fd;        /* an eventfd */
};

struct pair {
    struct verbs_pair base;
    struct os_end end; /* for a loop that ends before the pair is closed */
    struct device *device;
    struct port port; /* as it was when the pair was opened */
    struct task *task;
    struct ibv_comp_channel *channel;
    struct ibv_cq *cq;
    struct ibv_qp *qp;       /* NULL: closed */
    struct connect *connect; /* until the loop has its result */
    int connect_result;      /* at first CONNECT_NOT_STARTED */
    uint32_t sequence;
    uint32_t sends;
    bool is_armed; /* the channel will become readable */
    bool is_watched, is_broken;
    struct loop_op watch;
};

/* ---- The library ---- */

static bool lib_load(void)
{
    static const char *const names[] = {
        "ibv_get_device_list", "ibv_free_device_list",    "ibv_open_device",
        "ibv_close_device",    "_ibv_query_gid_table",    "ibv_query_port",
        "ibv_alloc_pd",        "ibv_dealloc_pd",          "ibv_reg_mr",
        "ibv_dereg_mr",        "ibv_create_comp_channel", "ibv_destroy_comp_channel",
        "ibv_create_cq",       "ibv_destroy_cq",          "ibv_get_cq_event",
        "ibv_ack_cq_events",   "ibv_create_qp",           "ibv_modify_qp",
        "ibv_destroy_qp",      "ibv_get_async_event",     "ibv_ack_async_event",
        "ibv_event_type_str",  "ibv_wc_status_str",
    };
    void *functions[COUNT_OF(names)];
    void *handle = dlopen("libibverbs.so.1", RTLD_NOW | RTLD_LOCAL);

    static_assert(sizeof(lib) == sizeof(functions), "each function has its name, in order");
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        functions[i] = handle != NULL ? dlsym(handle, names[i]) : NULL;
        if (functions[i] == NULL)
            return false;
    }
    memcpy(&lib, functions, sizeof(lib));
    return true;
}

/* ---- Devices ---- */

/* Logs the asynchronous events, which the kernel queues without limit. Those that break a pair also fail its posted
 * receives, so it is enough to read them whenever a pair fails or a new one is opened. */
static void device_log_events(const struct device *d)
{
    struct ibv_async_event event;

    while (lib.get_async_event(d->context, &event) == 0) {
        const enum ibv_event_type type = event.event_type;
        lib.ack_async_event(&event);
        if (type == IBV_EVENT_DEVICE_FATAL)
            log_error("net",
                      "the RDMA device has failed: restart the node to use it again device=%s",
                      d->base.name);
        else if (type != IBV_EVENT_COMM_EST)
            log_info("net", "RDMA event: %s device=%s", lib.event_type_str(type), d->base.name);
    }
}

static bool gid_is_near(const struct device *d, const struct ibv_gid_entry *e)
{
    return memcmp(e->gid.raw, d->near.ip, sizeof(d->near.ip)) == 0;
}

/* The entry with the node's address, else the first IPv4 one, else any. Its index may change with each link flap. */
static bool device_choose_gid(const struct device *d, struct ibv_gid_entry *out)
{
    struct ibv_gid_entry *all = mem_zalloc(GIDS_MAX * sizeof(*all));
    ssize_t count = lib.query_gid_table(d->context, all, GIDS_MAX, 0, sizeof(*all));
    int best = 0;

    for (ssize_t i = 0; i < count; i++) {
        const bool is_v4 = all[i].gid.raw[10] == 0xff && all[i].gid.raw[11] == 0xff;
        const int rank = gid_is_near(d, &all[i]) ? 3 : is_v4 ? 2 : 1;
        if (all[i].gid_type == IBV_GID_TYPE_ROCE_V2 && rank > best) {
            *out = all[i];
            best = rank;
        }
    }
    free(all);
    return best > 0;
}

/* False: no port is up that speaks RoCE v2. */
static bool device_read_port(const struct device *d, struct port *out)
{
    union {
        struct ibv_port_attr now;
        uint8_t room[sizeof(struct ibv_port_attr) + 64];
    } port = {0};

    if (!device_choose_gid(d, &out->gid) ||
        lib.query_port(d->context, (uint8_t)out->gid.port_num,
                       (struct _compat_ibv_port_attr *)&port.now) != 0)
        return false;
    out->mtu = port.now.active_mtu;
    return port.now.state == IBV_PORT_ACTIVE;
}

static bool set_nonblocking(int fd)
{
    return fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK) == 0;
}

static void device_close(struct verbs *v)
{
    struct device *d = container_of(v, struct device, base);

    threads_deinit(&d->connects);
    if (d->pd != NULL)
        lib.dealloc_pd(d->pd);
    if (d->context != NULL)
        lib.close_device(d->context);
    free(d);
}

static int device_memory_add(struct verbs *v, void *base, size_t len, enum verbs_use use,
                             struct verbs_key *out)
{
    struct device *d = container_of(v, struct device, base);
    const bool is_spare = use == VERBS_DATA;

    if (is_spare && os_lock_spare(len) < 0)
        return -ENOMEM;
    struct ibv_mr *mr =
        lib.reg_mr(d->pd, base, len,
                   IBV_ACCESS_LOCAL_WRITE | (use == VERBS_DATA ? IBV_ACCESS_REMOTE_READ : 0));
    if (mr == NULL) {
        int error = errno;
        if (is_spare)
            os_unlock_spare(len);
        return error == 0 ? -ENOMEM : -error;
    }
    struct verbs_memory *m = mem_zalloc(sizeof(*m));
    *m = (struct verbs_memory){mr, is_spare, len};
    *out = (struct verbs_key){mr->lkey, mr->rkey, m};
    return 0;
}

static void device_memory_remove(struct verbs *v, struct verbs_key *key)
{
    (void)v;
    lib.dereg_mr(key->memory->mr);
    if (key->memory->is_spare)
        os_unlock_spare(key->memory->len);
    free(key->memory);
    *key = (struct verbs_key){0};
}

/* ---- Connecting, on a thread ---- */

static void connect_release(struct connect *c)
{
    if (atomic_fetch_sub(&c->holders, 1) > 1)
        return;
    close(c->done_fd);
    free(c);
}

/* False: the other side has set the result first. */
static bool connect_settle(struct connect *c, int result)
{
    int expected = -EINPROGRESS;

    return atomic_compare_exchange_strong(&c->result, &expected, result);
}

static int connect_modify(struct connect *c)
{
    int error = lib.modify_qp(c->qp, &c->rtr,
                              IBV_QP_STATE | IBV_QP_AV | IBV_QP_PATH_MTU | IBV_QP_DEST_QPN |
                                  IBV_QP_RQ_PSN | IBV_QP_MAX_DEST_RD_ATOMIC | IBV_QP_MIN_RNR_TIMER);
    if (error == 0)
        error = lib.modify_qp(c->qp, &c->rts,
                              IBV_QP_STATE | IBV_QP_TIMEOUT | IBV_QP_RETRY_CNT | IBV_QP_RNR_RETRY |
                                  IBV_QP_SQ_PSN | IBV_QP_MAX_QP_RD_ATOMIC);
    return error == EINPROGRESS ? -EIO : -error;
}

static void connect_run(struct threads_job *job)
{
    struct connect *c = container_of(job, struct connect, job);

    if (atomic_load(&c->result) == -EINPROGRESS && connect_settle(c, connect_modify(c))) {
        check(eventfd_write(c->done_fd, 1) == 0);
    } else {
        lib.destroy_qp(c->qp);
        lib.destroy_cq(c->cq);
        lib.destroy_comp_channel(c->channel);
    }
    connect_release(c);
}

/* ---- Pairs ---- */

static struct pair *pair_of(struct verbs_pair *p)
{
    return container_of(p, struct pair, base);
}

/* From here on, the device touches none of the owner's memory. */
static void pair_end(struct os_end *end)
{
    struct pair *p = container_of(end, struct pair, end);

    if (p->connect != NULL && connect_settle(p->connect, -ECANCELED)) {
        p->qp = NULL;
        p->cq = NULL;
        p->channel = NULL;
    }
    if (p->qp != NULL)
        lib.destroy_qp(p->qp);
    if (p->cq != NULL)
        lib.destroy_cq(p->cq);
    p->qp = NULL;
    p->cq = NULL;
}

static void pair_free(struct os_end *end)
{
    struct pair *p = container_of(end, struct pair, end);

    if (p->connect != NULL)
        connect_release(p->connect);
    if (p->channel != NULL)
        lib.destroy_comp_channel(p->channel);
    list_remove(&p->end.link);
    free(p);
}

static void pair_on_event(struct loop_op *op)
{
    struct pair *p = container_of(op, struct pair, watch);
    struct ibv_cq *cq;
    void *arg;

    p->is_watched = false;
    if (p->qp == NULL) {
        pair_free(&p->end);
        return;
    }
    if (p->connect != NULL) {
        p->connect_result = atomic_load(&p->connect->result);
        if (p->connect_result != -EINPROGRESS) {
            connect_release(p->connect);
            p->connect = NULL;
        }
    } else if (lib.get_cq_event(p->channel, &cq, &arg) == 0) {
        lib.ack_cq_events(cq, 1);
        p->is_armed = false;
    }
    loop_wake(p->base.loop, p->task);
}

static void device_pair_close(struct verbs_pair *base)
{
    struct pair *p = pair_of(base);

    pair_end(&p->end);
    if (base->loop->dead)
        return; /* loop_destroy() frees it */
    if (p->is_watched)
        loop_watch_end(base->loop, &p->watch);
    else
        pair_free(&p->end);
}

/* The queues take the interrupt vectors in turn, so that no single CPU serves them all. */
static int device_next_vector(struct device *d)
{
    const int vectors = d->context->num_comp_vectors;

    return vectors > 1 ? (int)(atomic_fetch_add(&d->queues_count, 1) % (unsigned)vectors) : 0;
}

static int pair_make(struct pair *p)
{
    struct device *d = p->device;

    device_log_events(d);
    if (!device_read_port(d, &p->port))
        return -ENETDOWN;
    p->channel = lib.create_comp_channel(d->context);
    if (p->channel == NULL)
        return -errno;
    if (!set_nonblocking(p->channel->fd))
        return -errno;
    p->cq = lib.create_cq(d->context, RESULTS_MAX, NULL, p->channel, device_next_vector(d));
    if (p->cq == NULL)
        return -errno;
    struct ibv_qp_init_attr init = {
        .send_cq = p->cq,
        .recv_cq = p->cq,
        .qp_type = IBV_QPT_RC,
        .cap = {.max_send_wr = VERBS_SENDS_MAX,
                .max_recv_wr = VERBS_RECEIVES_MAX,
                .max_send_sge = 1,
                .max_recv_sge = 1},
    };
    p->qp = lib.create_qp(d->pd, &init);
    if (p->qp == NULL)
        return -errno;
    struct ibv_qp_attr attr = {
        .qp_state = IBV_QPS_INIT,
        .port_num = (uint8_t)p->port.gid.port_num,
        .qp_access_flags = IBV_ACCESS_REMOTE_READ,
    };
    return -lib.modify_qp(p->qp, &attr,
                          IBV_QP_STATE | IBV_QP_PKEY_INDEX | IBV_QP_PORT | IBV_QP_ACCESS_FLAGS);
}

static int device_pair_open(struct verbs *v, struct loop *l, struct task *task,
                            struct verbs_pair **out)
{
    struct pair *p = mem_zalloc(sizeof(*p));
    p->base = (struct verbs_pair){.ops = v->ops, .loop = l};
    p->device = container_of(v, struct device, base);
    p->task = task;
    p->connect_result = CONNECT_NOT_STARTED;
    p->end = (struct os_end){.end = pair_end, .free = pair_free};
    loop_op_init(&p->watch, pair_on_event);
    list_init(&p->end.link);
    list_push(&os_loop(l)->ends, &p->end.link);
    loop_random(l, &p->sequence, sizeof(p->sequence));
    p->sequence &= 0xffffff;
    int error = pair_make(p);
    if (error != 0) {
        pair_end(&p->end);
        pair_free(&p->end);
        return error;
    }
    *out = &p->base;
    return 0;
}

static uint32_t mtu_bytes(enum ibv_mtu mtu)
{
    return 128u << mtu;
}

static void device_pair_address(struct verbs_pair *base, struct verbs_address *out)
{
    const struct pair *p = pair_of(base);

    *out = (struct verbs_address){
        .number = p->qp->qp_num, .sequence = p->sequence, .mtu = mtu_bytes(p->port.mtu)};
    memcpy(out->gid, p->port.gid.gid.raw, sizeof(out->gid));
}

static void connect_set_attributes(struct connect *c, const struct pair *p,
                                   const struct verbs_address *peer)
{
    c->rtr = (struct ibv_qp_attr){
        .qp_state = IBV_QPS_RTR,
        .path_mtu = p->port.mtu,
        .dest_qp_num = peer->number,
        .rq_psn = peer->sequence,
        .max_dest_rd_atomic = READS_MAX,
        .min_rnr_timer = RNR_TIMER,
        .ah_attr = {.is_global = 1,
                    .port_num = (uint8_t)p->port.gid.port_num,
                    .grh = {.sgid_index = (uint8_t)p->port.gid.gid_index,
                            .hop_limit = HOPS,
                            .traffic_class = p->device->base.traffic_class}},
    };
    while (c->rtr.path_mtu > IBV_MTU_256 && mtu_bytes(c->rtr.path_mtu) > peer->mtu)
        c->rtr.path_mtu--;
    memcpy(c->rtr.ah_attr.grh.dgid.raw, peer->gid, sizeof(peer->gid));
    c->rts = (struct ibv_qp_attr){
        .qp_state = IBV_QPS_RTS,
        .timeout = TIMEOUT,
        .retry_cnt = RETRIES,
        .rnr_retry = RETRIES,
        .sq_psn = p->sequence,
        .max_rd_atomic = READS_MAX,
    };
}

/* -EINPROGRESS, or why it cannot start. */
static int connect_start(struct pair *p, const struct verbs_address *peer)
{
    const int done_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);

    if (done_fd < 0)
        return -errno;
    struct connect *c = mem_zalloc(sizeof(*c));
    *c = (struct connect){.job.run = connect_run,
                          .qp = p->qp,
                          .cq = p->cq,
                          .channel = p->channel,
                          .result = -EINPROGRESS,
                          .holders = 2,
                          .done_fd = done_fd};
    connect_set_attributes(c, p, peer);
    const int error = threads_submit(&p->device->connects, &c->job);
    if (error != 0) {
        close(done_fd);
        free(c);
        return error;
    }
    p->connect = c;
    return -EINPROGRESS;
}

static int device_pair_connect(struct verbs_pair *base, const struct verbs_address *peer)
{
    struct pair *p = pair_of(base);

    if (base->loop->dead)
        return -EPIPE;
    if (p->connect_result == CONNECT_NOT_STARTED)
        p->connect_result = connect_start(p, peer);
    if (p->connect != NULL && !p->is_watched) {
        p->is_watched = true;
        loop_watch(base->loop, &p->watch, p->connect->done_fd);
    }
    return p->connect_result;
}

/* ---- Work ---- */

static struct ibv_sge sge_of(struct iovec v, uint32_t key)
{
    return (struct ibv_sge){(uintptr_t)v.iov_base, (uint32_t)v.iov_len, key};
}

static int device_receive(struct verbs_pair *p, uint64_t tag, struct iovec to, uint32_t key)
{
    struct ibv_sge sge = sge_of(to, key);
    struct ibv_recv_wr work = {.wr_id = tag, .sg_list = &sge, .num_sge = 1}, *bad;

    check(pair_of(p)->connect_result == 0);
    return p->loop->dead ? -EPIPE : -ibv_post_recv(pair_of(p)->qp, &work, &bad);
}

static int device_send(struct verbs_pair *base, struct iovec from, uint32_t key)
{
    struct pair *p = pair_of(base);
    struct ibv_sge sge = sge_of(from, key);
    struct ibv_send_wr *bad,
        work = {.wr_id = TAG_SENT, .sg_list = &sge, .num_sge = 1, .opcode = IBV_WR_SEND};

    if (base->loop->dead)
        return -EPIPE;
    if (++p->sends % SIGNAL_EVERY == 0)
        work.send_flags = IBV_SEND_SIGNALED;
    return -ibv_post_send(p->qp, &work, &bad);
}

static int device_read(struct verbs_pair *p, uint64_t tag, struct iovec to, uint32_t key,
                       uint64_t from, uint32_t remote_key)
{
    struct ibv_sge sge = sge_of(to, key);
    struct ibv_send_wr *bad, work = {
                                 .wr_id = tag,
                                 .sg_list = &sge,
                                 .num_sge = 1,
                                 .opcode = IBV_WR_RDMA_READ,
                                 .send_flags = IBV_SEND_SIGNALED,
                                 .wr.rdma = {.remote_addr = from, .rkey = remote_key},
                             };

    return p->loop->dead ? -EPIPE : -ibv_post_send(pair_of(p)->qp, &work, &bad);
}

static void pair_fail(struct pair *p, const struct ibv_wc *wc)
{
    p->is_broken = true;
    snprintf(p->base.failure, sizeof(p->base.failure), "%.60s, vendor error 0x%x",
             lib.wc_status_str(wc->status), wc->vendor_err);
    device_log_events(p->device);
}

/* What has ended since the last look; false: the pair is broken. */
static bool pair_reap(struct pair *p, struct verbs_result *out, int max, int *count)
{
    struct ibv_wc done[16];
    int got;

    while (*count < max && !p->is_broken) {
        int room = max - *count < (int)COUNT_OF(done) ? max - *count : (int)COUNT_OF(done);
        got = ibv_poll_cq(p->cq, room, done);
        p->is_broken = got < 0;
        for (int i = 0; i < got && !p->is_broken; i++) {
            if (done[i].status != IBV_WC_SUCCESS)
                pair_fail(p, &done[i]);
            else if (done[i].wr_id != TAG_SENT)
                out[(*count)++] = (struct verbs_result){done[i].wr_id, done[i].byte_len};
        }
        if (got <= 0)
            break;
    }
    return !p->is_broken;
}

static int device_poll(struct verbs_pair *base, struct verbs_result *out, int max)
{
    struct pair *p = pair_of(base);
    int count = 0;

    if (base->loop->dead)
        return -EPIPE;
    pair_reap(p, out, max, &count);
    if (count == 0 && !p->is_broken && !p->is_armed) {
        /* What came before this says nothing: look again. */
        p->is_armed = true;
        p->is_broken = ibv_req_notify_cq(p->cq, 0) != 0;
        pair_reap(p, out, max, &count);
    }
    if (count == 0 && p->is_armed && !p->is_watched && !p->is_broken) {
        p->is_watched = true;
        loop_watch(base->loop, &p->watch, p->channel->fd);
    }
    return count == 0 && p->is_broken ? -EPIPE : count;
}

static const struct verbs_ops device_ops = {
    .close = device_close,
    .memory_add = device_memory_add,
    .memory_remove = device_memory_remove,
    .pair_open = device_pair_open,
    .pair_address = device_pair_address,
    .pair_connect = device_pair_connect,
    .pair_close = device_pair_close,
    .receive = device_receive,
    .send = device_send,
    .read = device_read,
    .poll = device_poll,
};

static struct device *device_try(struct ibv_device *found, const char *name,
                                 const struct loop_addr *near, int *error)
{
    if (name != NULL && strcmp(name, found->name) != 0)
        return NULL;
    struct device *d = mem_zalloc(sizeof(*d));
    d->base.ops = &device_ops;
    threads_init(&d->connects, CONNECTS_MAX, "rdma-connect");
    str_copy(d->base.name, sizeof(d->base.name), found->name);
    if (near != NULL)
        d->near = *near;
    d->context = lib.open_device(found);
    if (d->context == NULL && (errno == EACCES || errno == EPERM))
        *error = -EACCES;
    struct ibv_gid_entry gid = {0};
    if (d->context != NULL && set_nonblocking(d->context->async_fd) &&
        (name != NULL || (device_choose_gid(d, &gid) && gid_is_near(d, &gid))))
        d->pd = lib.alloc_pd(d->context);
    if (d->pd != NULL)
        return d;
    device_close(&d->base);
    return NULL;
}

int verbs_open(const char *name, const struct loop_addr *near, struct verbs **out)
{
    struct device *d = NULL;
    int count = 0, error = -ENODEV;

    if (!lib_load())
        return -ENOSYS;
    struct ibv_device **list = lib.get_device_list(&count);
    if (list == NULL)
        return -ENODEV;
    for (int i = 0; i < count && d == NULL; i++)
        d = device_try(list[i], name, near, &error);
    lib.free_device_list(list);
    *out = d != NULL ? &d->base : NULL;
    return d != NULL ? 0 : error;
}

#else

int verbs_open(const char *name, const struct loop_addr *near, struct verbs **out)
{
    (void)name, (void)near;
    *out = NULL;
    return -ENOSYS;
}

#endif
