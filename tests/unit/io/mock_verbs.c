/* The mock aborts where the real library would fail or block: if an object is destroyed while it is in use. */

#include "tests/unit/io/mock_verbs.h"

#include <errno.h>
#include <infiniband/verbs.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#undef ibv_get_device_list
#undef ibv_query_port
#undef ibv_reg_mr

struct mock_verbs mock_verbs;

struct mock_qp {
    struct ibv_qp qp;
    atomic_bool is_being_modified;
};

static void require(bool condition)
{
    if (!condition)
        abort();
}

static void *create(size_t size)
{
    void *object = calloc(1, size);

    require(object != NULL);
    mock_verbs.objects++;
    return object;
}

static int destroy(void *object)
{
    mock_verbs.objects--;
    free(object);
    return 0;
}

/* ---- The device ---- */

struct ibv_device **ibv_get_device_list(int *num_devices)
{
    static struct ibv_device device = {.name = "mock0"}, *list[] = {&device, NULL};

    *num_devices = 1;
    return list;
}

void ibv_free_device_list(struct ibv_device **list)
{
    (void)list;
}

struct ibv_context *ibv_open_device(struct ibv_device *device)
{
    struct ibv_context *context = create(sizeof(*context));

    context->device = device;
    context->num_comp_vectors = MOCK_VECTORS;
    context->async_fd = eventfd(0, EFD_CLOEXEC);
    return context;
}

int ibv_close_device(struct ibv_context *context)
{
    close(context->async_fd);
    return destroy(context);
}

/* NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the library's name */
ssize_t _ibv_query_gid_table(struct ibv_context *context, struct ibv_gid_entry *entries,
                             size_t max_entries, uint32_t flags, size_t entry_size)
{
    (void)context, (void)max_entries, (void)flags, (void)entry_size;
    entries[0] = (struct ibv_gid_entry){.port_num = 1, .gid_type = IBV_GID_TYPE_ROCE_V2};
    return 1;
}

int ibv_query_port(struct ibv_context *context, uint8_t port_num,
                   struct _compat_ibv_port_attr *port_attr)
{
    struct ibv_port_attr *port = (struct ibv_port_attr *)port_attr;

    (void)context, (void)port_num;
    port->state = IBV_PORT_ACTIVE;
    port->active_mtu = IBV_MTU_1024;
    return 0;
}

struct ibv_pd *ibv_alloc_pd(struct ibv_context *context)
{
    (void)context;
    return create(sizeof(struct ibv_pd));
}

int ibv_dealloc_pd(struct ibv_pd *pd)
{
    require(mock_verbs.resolving == 0);
    return destroy(pd);
}

int ibv_get_async_event(struct ibv_context *context, struct ibv_async_event *event)
{
    (void)context, (void)event;
    return -1;
}

/* ---- Queues ---- */

struct ibv_comp_channel *ibv_create_comp_channel(struct ibv_context *context)
{
    struct ibv_comp_channel *channel = create(sizeof(*channel));

    channel->context = context;
    channel->fd = eventfd(0, EFD_CLOEXEC);
    return channel;
}

int ibv_destroy_comp_channel(struct ibv_comp_channel *channel)
{
    require(channel->refcnt == 0);
    close(channel->fd);
    return destroy(channel);
}

struct ibv_cq *ibv_create_cq(struct ibv_context *context, int cqe, void *cq_context,
                             struct ibv_comp_channel *channel, int comp_vector)
{
    struct ibv_cq *cq = create(sizeof(*cq));

    (void)context, (void)cqe, (void)cq_context;
    if (comp_vector < 0 || comp_vector >= MOCK_VECTORS)
        abort();
    mock_verbs.queues_of_vector[comp_vector]++;
    cq->channel = channel;
    channel->refcnt++;
    return cq;
}

/* `handle` counts the CQ's queue pairs. */
int ibv_destroy_cq(struct ibv_cq *cq)
{
    require(cq->handle == 0);
    cq->channel->refcnt--;
    return destroy(cq);
}

struct ibv_qp *ibv_create_qp(struct ibv_pd *pd, struct ibv_qp_init_attr *qp_init_attr)
{
    struct mock_qp *q = create(sizeof(*q));

    q->qp.pd = pd;
    q->qp.send_cq = qp_init_attr->send_cq;
    q->qp.send_cq->handle++;
    return &q->qp;
}

int ibv_modify_qp(struct ibv_qp *qp, struct ibv_qp_attr *attr, int attr_mask)
{
    struct mock_qp *q = (struct mock_qp *)qp;

    require((attr_mask & IBV_QP_STATE) != 0 && attr->qp_state == qp->state + 1);
    if (attr->qp_state == IBV_QPS_RTR && attr->dest_qp_num == mock_verbs.unreachable_number) {
        q->is_being_modified = true;
        mock_verbs.resolving++;
        usleep(mock_verbs.unreachable_ms * 1000);
        mock_verbs.resolving--;
        q->is_being_modified = false;
        return ETIMEDOUT;
    }
    qp->state = attr->qp_state;
    mock_verbs.connected += qp->state == IBV_QPS_RTS;
    return 0;
}

int ibv_destroy_qp(struct ibv_qp *qp)
{
    require(!((struct mock_qp *)qp)->is_being_modified);
    qp->send_cq->handle--;
    return destroy(qp);
}

/* ---- Loaded by name, but not needed to connect ---- */

static void unused(void)
{
    abort();
}

#define UNUSED(name) void mock_##name(void) __asm__(#name) __attribute__((alias("unused")))

UNUSED(ibv_reg_mr);
UNUSED(ibv_dereg_mr);
UNUSED(ibv_get_cq_event);
UNUSED(ibv_ack_cq_events);
UNUSED(ibv_ack_async_event);
UNUSED(ibv_event_type_str);
UNUSED(ibv_wc_status_str);
