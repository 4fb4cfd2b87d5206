#include "net/shake_trip.h"

#include <errno.h>

#include "net/internal.h"

bool shake_begins_tls(const struct shake *s)
{
    return s->came && s->tls != NULL && !s->sending && s->op.result > 0 &&
           *s->first == STAGE_TLS_FIRST;
}

static void trip_on_return(struct loop_msg *msg)
{
    struct shake_trip *t = container_of(msg, struct shake_trip, msg);

    t->shake->task = t->home_task;
    t->done(t);
}

static void trip_return(struct shake_trip *t)
{
    struct shake *s = t->shake;

    loop_timer_stop(s->stage.loop, &t->timer);
    task_cancel(&t->task);
    if (!stage_can_move(&s->stage)) { /* the peer has made TLS speak out of turn */
        stage_close(&s->stage);
        s->error = -EPROTO;
    }
    if (s->stage.conn != NULL)
        stage_move(&s->stage, t->home);
    t->msg.run = trip_on_return;
    loop_post(t->home, &t->msg);
}

static void trip_step(struct task *task)
{
    struct shake_trip *t = container_of(task, struct shake_trip, task);

    if (t->is_overdue)
        stage_close(&t->shake->stage);
    if (!t->shake->busy && (t->is_overdue || shake_step(t->shake)))
        trip_return(t);
}

static void trip_on_deadline(struct loop_timer *timer)
{
    struct shake_trip *t = container_of(timer, struct shake_trip, timer);

    t->is_overdue = true;
    loop_wake(t->shake->stage.loop, &t->task);
}

static void trip_on_arrival(struct loop_msg *msg)
{
    struct shake_trip *t = container_of(msg, struct shake_trip, msg);
    struct loop *helper = t->shake->stage.loop;

    task_init(&t->task, trip_step);
    loop_timer_init(&t->timer, trip_on_deadline);
    loop_timer_start(helper, &t->timer, t->deadline_ns);
    t->shake->task = &t->task;
    loop_wake(helper, &t->task);
}

void shake_trip_start(struct shake_trip *trip, struct loop *helper)
{
    struct shake *s = trip->shake;

    check(!s->busy);
    trip->home = s->stage.loop;
    trip->home_task = s->task;
    trip->is_overdue = false;
    stage_move(&s->stage, helper);
    trip->msg.run = trip_on_arrival;
    loop_post(helper, &trip->msg);
}
