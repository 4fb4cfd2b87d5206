#include "io/sim/internal.h"

#include <errno.h>

#include "base/check.h"

/*
 * The simulator's side of communication between the processes of one host (io/shared.h):
 * connections to unix sockets, *watches*, which wait until a descriptor is readable, and
 * *lookouts*, which are shared memory that an idle loop polls.
 */

void sim_use_descriptors(struct sim *s, const struct sim_descriptors *d)
{
    s->descriptors = d;
}

/* ---- Unix sockets ---- */

int sim_connect_unix(struct sim_host *h, const char *path, int socket)
{
    struct sim_listener *s = sim_net_find_unix(h, path);

    check(h->sim->descriptors != NULL && socket >= 0);
    if (s == NULL)
        return -ECONNREFUSED;
    if (s->backlog_count >= SIM_BACKLOG_MAX)
        return -EAGAIN;
    sim_trace(h->sim, SIM_CONNECT, s->loop->number, 0);
    sim_net_offer_unix(s, socket);
    return 0;
}

/* ---- Watches ---- */

void sim_watch(struct loop *l, struct loop_op *op, int fd)
{
    struct sim_op *o = sim_op_begin(l, op, SIM_OP_WATCH);

    check(o->loop->sim->descriptors != NULL);
    o->fd = fd;
    o->loop->host->has_watches = true;
    list_push(&o->loop->sim->watches, &o->completed);
}

void sim_watch_end(struct loop *l, struct loop_op *op)
{
    struct hash_link *flying = hash_find(&sim_loop_of(l)->sim->ops_flying, (uintptr_t)op);

    check(flying != NULL);
    struct sim_op *o = container_of(flying, struct sim_op, flying);
    if (!o->is_complete)
        sim_op_complete(o, -ECANCELED);
}

void sim_watches_look(struct sim *s)
{
    for (struct list *pos = s->watches.next, *next; pos != &s->watches; pos = next) {
        struct sim_op *o = container_of(pos, struct sim_op, completed);
        next = pos->next;
        if (s->descriptors->is_readable(o->fd))
            sim_op_complete(o, 0);
    }
}

/* ---- Lookouts ---- */

void sim_lookouts_plan(struct sim_loop *l)
{
    if (!list_empty(&l->base.lookouts))
        sim_at(l->sim, &l->idle,
               sim_turn_earliest(l) + sim_between(l->sim, 1, l->base.busy_poll.most_ns / 2));
}

/* Between two turns, a loop that has nothing to do looks some times, and then sleeps. */
void sim_lookouts_on_idle(struct sim_event *e)
{
    struct sim_loop *l = container_of(e, struct sim_loop, idle);

    if (l->stopped || sim_turn_has_work(l))
        return; /* that turn plans anew */
    if (sim_turn_earliest(l) <= l->sim->now) {
        if (prng_chance(&l->sim->world, 1, 2))
            loop_lookouts_look(&l->base);
        else
            loop_lookouts_end(&l->base);
    }
    sim_lookouts_plan(l);
}
