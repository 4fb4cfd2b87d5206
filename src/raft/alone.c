/*
 * raft_core_stand_alone(): makes one server the whole Raft group, after a majority of the voters is
 * permanently lost.
 *
 * The server elects itself, which commits every entry in its log. Then the configuration without
 * the other servers must be written to the log. Only a membership change does that, so a dummy
 * server (ALONE_GUEST) is added and removed again. Once the first of these two changes is logged,
 * the server can lead alone, even if this procedure is interrupted. So the caller's entry is
 * proposed before them.
 */

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "raft/core.h"

enum { ALONE_LIMIT_S = 60, ALONE_GUEST = 0x7fffffff };

enum alone_step { ALONE_BEGIN, ALONE_PROPOSING, ALONE_ADDING, ALONE_REMOVING, ALONE_DONE };

struct alone {
    struct loop *loop;
    struct raft_core *core;
    const struct raft_core_fsm *fsm; /* of who wants the state; NULL: nobody does */
    int (*entry)(void *arg, struct slice *out);
    enum alone_step step;
    struct raft_proposal change;
    struct task task;
    struct loop_timer timer;
    int result;
};

static void alone_end(struct alone *a, int result)
{
    a->result = result;
    a->step = ALONE_DONE;
    loop_stop(a->loop);
}

static void on_changed(struct raft_proposal *p)
{
    struct alone *a = container_of(p, struct alone, change);
    loop_wake(a->loop, &a->task);
}

static void alone_step(struct task *task)
{
    struct alone *a = container_of(task, struct alone, task);

    if (a->step == ALONE_DONE || a->core == NULL)
        return;
    if (a->step != ALONE_BEGIN && a->change.result != 0) {
        alone_end(a, a->change.result);
        return;
    }
    a->step++;
    a->change = (struct raft_proposal){.done = on_changed};
    if (a->step == ALONE_PROPOSING) {
        struct slice entry = {0};
        const int result = a->entry != NULL ? a->entry(a->fsm->arg, &entry) : 0;
        if (result != 0) {
            alone_end(a, result);
            return;
        }
        a->change.entry = entry.base;
        a->change.len = entry.len;
        a->step += entry.len == 0;
    }
    if (a->step == ALONE_PROPOSING)
        raft_core_propose(a->core, &a->change);
    else if (a->step == ALONE_ADDING)
        raft_core_assign(a->core, &a->change, ALONE_GUEST, RAFT_CORE_SPARE);
    else if (a->step == ALONE_REMOVING)
        raft_core_remove(a->core, &a->change, ALONE_GUEST);
    else
        alone_end(a, 0);
}

static void on_limit(struct loop_timer *t)
{
    alone_end(container_of(t, struct alone, timer), -ETIMEDOUT);
}

/* ---- The state machine: somebody else's, or one that keeps nothing ---- */

static void on_apply(void *arg, uint64_t index, struct slice entry, void **result)
{
    const struct alone *a = arg;

    *result = NULL;
    if (a->fsm != NULL)
        a->fsm->apply(a->fsm->arg, index, entry, result);
}

static int on_snapshot(void *arg, void **buf, size_t *len)
{
    (void)arg, (void)buf, (void)len;
    return -ENOMEM; /* it is never time for one */
}

static int on_restore(void *arg, struct slice snapshot)
{
    const struct alone *a = arg;

    return a->fsm != NULL ? a->fsm->restore(a->fsm->arg, snapshot) : 0;
}

static void on_leading(void *arg, bool leading)
{
    struct alone *a = arg;

    if (leading && a->step == ALONE_BEGIN)
        loop_wake(a->loop, &a->task);
}

static void on_fatal(void *arg, const char *what, int error)
{
    (void)what;
    alone_end(arg, error != 0 ? error : -EIO);
}

static void say_config(const struct raft_core_alone *how, struct alone *a,
                       struct raft_core_config *out)
{
    *out = (struct raft_core_config){
        .loop = how->loop,
        .net = how->net,
        .dir = how->dir,
        .id = how->id,
        .snapshot_entries = UINT32_MAX,
        .accepts_short_log = !how->is_look,
        .fsm = {.apply = on_apply,
                .snapshot = on_snapshot,
                .restore = on_restore,
                .leading = on_leading,
                .arg = a},
        .fatal = on_fatal,
    };
}

int raft_core_stand_alone(const struct raft_core_alone *how, struct raft_core_status *out)
{
    struct alone a = {.loop = how->loop};
    struct raft_core_config config;

    task_init(&a.task, alone_step);
    loop_timer_init(&a.timer, on_limit);
    say_config(how, &a, &config);
    config.is_look = true;
    int result = raft_core_open(&config, &a.core);
    if (result < 0)
        return result;
    raft_core_status(a.core, out);
    result = out->state == RAFT_CORE_DOWN ? -EBADMSG : 0; /* its log needs the others */
    raft_core_close(a.core);
    a.core = NULL;
    if (result < 0 || how->is_look)
        return result;

    config.is_look = false;
    config.is_alone = true;
    a.fsm = how->fsm;
    a.entry = how->entry;
    result = raft_core_open(&config, &a.core);
    if (result < 0)
        return result;
    loop_timer_start(how->loop, &a.timer, loop_now(how->loop) + ALONE_LIMIT_S * NS_PER_S);
    loop_run(how->loop);
    loop_timer_stop(how->loop, &a.timer);
    loop_halt(
        how->loop); /* after a failure, its tasks and the disk's requests point into `a` and the core */
    raft_core_close(a.core);
    return a.result;
}
