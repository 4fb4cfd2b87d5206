/* libskerry's connection to a cluster: opens and closes it, and passes requests between the event
 * loop and the application. */

#include "lib/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "base/pool.h"
#include "io/wait.h"

enum {
    ACCESS_MS = 1000,
    LEAVE_MS = 500,
    RELEASE_POLL_MS = 5,
    LOOK_MS = 5000,
};

static _Thread_local char error_text[3 * PROBLEM_TEXT_MAX + 8];

/* ---- Requests ---- */

void lib_request_start(struct request *r, void (*run)(struct loop_msg *msg))
{
    struct skerry *s = r->s;

    r->msg.run = run;
    list_init(&r->link);
    pthread_mutex_lock(&s->lock);
    list_push(&s->open, &r->link);
    if (r->image != NULL)
        r->image->requests_count++;
    pthread_mutex_unlock(&s->lock);
    loop_post(s->thread.loop, &r->msg);
}

void lib_request_finish(struct request *r, int result)
{
    struct skerry *s = r->s;

    r->result = result;
    pthread_mutex_lock(&s->lock);
    bool is_first = list_empty(&s->ready);
    list_remove(&r->link);
    list_push(&s->ready, &r->link);
    pthread_mutex_unlock(&s->lock);
    if (is_first)
        lib_runner_announce(s);
}

static void request_free(struct request *r)
{
    free(r->buf);
    free(r);
}

int skerry_fd(const struct skerry *s)
{
    return s->fd;
}

/* Handles only the requests that are ready now. New ones from done callbacks may finish at once,
 * and would starve the rest of the application's event loop. */
int skerry_run(struct skerry *s)
{
    const bool is_embedded = s->is_embedded;
    struct list ready, *link;
    eventfd_t value;
    int count = 0;

    list_init(&ready);
    if (is_embedded)
        lib_runner_resume(s);
    else if (eventfd_read(s->fd, &value) != 0)
        return 0; /* unsignalled requests stay queued, or their signal would find none */
    pthread_mutex_lock(&s->lock);
    while ((link = list_pop(&s->ready)) != NULL)
        list_push(&ready, link);
    pthread_mutex_unlock(&s->lock);
    if (is_embedded && !list_empty(&ready))
        lib_runner_begin_callbacks(s);
    while ((link = list_pop(&ready)) != NULL) {
        struct request *r = container_of(link, struct request, link);
        void (*done)(void *arg, int result) = r->done;
        void *arg = r->arg;
        int result = r->result;
        /* The request counts until now, since an earlier callback may try to close the image. */
        if (r->image != NULL) {
            pthread_mutex_lock(&s->lock);
            r->image->requests_count--;
            pthread_mutex_unlock(&s->lock);
        }
        request_free(r);
        done(arg, result);
        count++;
    }
    if (is_embedded && count > 0)
        lib_runner_end_callbacks(s);
    if (is_embedded)
        lib_runner_pause(s);
    return count;
}

/* ---- Queries, which need a current map ---- */

void lib_query_finish(struct query *q, int result)
{
    if (q->waiter == NULL) {
        lib_request_finish(&q->request, result);
        return;
    }
    q->request.result = result;
    sem_post(q->waiter);
}

static void query_on_look(struct client_look *look)
{
    struct query *q = container_of(look, struct query, look);

    if (client_map(q->request.s->way.net.client) != NULL)
        q->on_map(q);
    else
        lib_query_finish(q, -ETIMEDOUT);
}

static void query_on_loop(struct loop_msg *msg)
{
    struct query *q = container_of(msg, struct query, request.msg);
    struct skerry *s = q->request.s;
    uint64_t ms = q->timeout_ms != 0 ? q->timeout_ms : LOOK_MS;

    q->look.done = query_on_look;
    q->look.is_impatient = true;
    client_look_start(s->way.net.client, &q->look, loop_now(s->thread.loop) + ms * NS_PER_MS);
}

void lib_query_start(struct query *q)
{
    lib_request_start(&q->request, query_on_loop);
}

int lib_query_wait(struct query *q)
{
    sem_t waiter;

    sem_init(&waiter, 0, 0);
    q->waiter = &waiter;
    q->request.msg.run = query_on_loop;
    loop_post(q->request.s->thread.loop, &q->request.msg);
    lib_wait(q->request.s, &waiter);
    return q->request.result;
}

/* ---- Open and close ---- */

const char *skerry_error(void)
{
    return error_text;
}

/* Sets the text of skerry_error(), and returns `error`. Advice about command-line options is
 * replaced, since a library has none. */
static int refuse(int error, const struct problem *p)
{
    const bool is_wrong_dir = strcmp(p->code, "no_node") == 0 ||
                              strcmp(p->code, "not_permitted") == 0 ||
                              strcmp(p->code, "directory_failed") == 0;
    const char *action = is_wrong_dir
                             ? "give skerry_open() the directory of a node that this user can read"
                             : p->action;

    snprintf(error_text, sizeof(error_text), "%s%s%s%s%s", p->message,
             p->why[0] != '\0' ? ": " : "", p->why, action[0] != '\0' ? "; " : "", action);
    return error;
}

static void on_access_timer(struct loop_timer *timer)
{
    struct skerry *s = container_of(timer, struct skerry, access_timer);
    struct loop *l = s->thread.loop;

    pthread_mutex_lock(&s->lock);
    list_for_each (pos, &s->images) {
        struct client_session *session = &container_of(pos, struct skerry_image, link)->session;
        if (session->state == SESSION_OPEN)
            client_session_check_access(session);
    }
    pthread_mutex_unlock(&s->lock);
    loop_timer_start(l, timer, loop_now(l) + ACCESS_MS * NS_PER_MS);
}

struct opening {
    struct skerry *s;
    const char *dir;
    struct problem *problem;
};

static int open_on_loop(void *arg)
{
    const struct opening *o = arg;
    struct skerry *s = o->s;

    if (cluster_open(&s->way, s->thread.loop, o->dir, o->problem) < 0)
        return -1;
    client_cache_use(s->way.net.client, &keeper_of_process);
    loop_timer_init(&s->access_timer, on_access_timer);
    on_access_timer(&s->access_timer);
    return 0;
}

static void on_first_map(struct query *q)
{
    lib_query_finish(q, 0);
}

static int explain_on_loop(void *arg)
{
    const struct opening *o = arg;

    if (cluster_check_member(&o->s->way, o->problem) == 0)
        cluster_fail_unreachable(&o->s->way, o->problem);
    return 0;
}

static int wait_for_cluster(struct skerry *s, int timeout_ms, struct problem *p)
{
    struct query q = {.request.s = s,
                      .on_map = on_first_map,
                      .timeout_ms = timeout_ms > 0 ? (uint32_t)timeout_ms : 1};

    int error = lib_query_wait(&q);
    if (error != 0)
        lib_call(s, explain_on_loop, &(struct opening){.s = s, .problem = p});
    return error;
}

/* Frees `s`, even if it was only partly opened. */
static void destroy(struct skerry *s)
{
    struct list *link;

    lib_runner_stop(s);
    cluster_close(&s->way);
    node_thread_destroy(&s->thread);
    while ((link = list_pop(&s->open)) != NULL || (link = list_pop(&s->ready)) != NULL)
        request_free(container_of(link, struct request, link));
    while ((link = list_pop(&s->images)) != NULL)
        free(container_of(link, struct skerry_image, link));
    pthread_mutex_destroy(&s->lock);
    free(s);
}

int skerry_open_with(const char *dir, int timeout_ms, unsigned flags, struct skerry **out)
{
    struct problem p = {0};

    if ((flags & ~(unsigned)SKERRY_CALLER_LOOP) != 0) {
        snprintf(error_text, sizeof(error_text), "this libskerry does not know the flags %#x",
                 flags);
        return -EINVAL;
    }
    struct skerry *s = mem_zalloc(sizeof(*s));
    struct opening o = {.s = s, .dir = dir != NULL ? dir : "/var/lib/skerry", .problem = &p};

    pthread_mutex_init(&s->lock, NULL);
    list_init(&s->open);
    list_init(&s->ready);
    list_init(&s->images);
    int error = lib_runner_start(s, (flags & SKERRY_CALLER_LOOP) != 0);
    if (error != 0)
        problem_set(&p, PROBLEM_FAILED, "no_thread", "cannot start an event loop: %s",
                    strerror(-error));
    else if (lib_call(s, open_on_loop, &o) < 0)
        error = p.kind == PROBLEM_NOT_FOUND ? -ENOENT : -EINVAL;
    else
        error = wait_for_cluster(s, timeout_ms, &p);
    if (error != 0) {
        destroy(s);
        return refuse(error, &p);
    }
    *out = s;
    return 0;
}

int skerry_open(const char *dir, int timeout_ms, struct skerry **out)
{
    return skerry_open_with(dir, timeout_ms, 0, out);
}

static void on_left(struct meta_call *call)
{
    lib_query_finish(container_of(call, struct query, u.call), 0);
}

static void leave(struct query *q)
{
    struct skerry *s = q->request.s;

    q->u.call = (struct meta_call){
        .loop = s->thread.loop,
        .deadline_ns = loop_now(s->thread.loop) + LEAVE_MS * NS_PER_MS,
        .done = on_left,
    };
    if (!cluster_leave(&s->way, &q->u.call))
        lib_query_finish(q, 0);
}

static int release_on_loop(void *s)
{
    return lib_images_release(s) ? 0 : -EAGAIN;
}

void skerry_close(struct skerry *s)
{
    struct query q = {.request.s = s, .on_map = leave, .timeout_ms = 1};

    if (s == NULL)
        return;
    const struct poller poller = poller_start(RELEASE_POLL_MS, LEAVE_MS);
    while (lib_call(s, release_on_loop, s) != 0 && poller_wait(&poller))
        continue;
    lib_query_wait(&q);
    destroy(s);
}
