/*
 * The types and functions that the files of lib/ share.
 *
 * A request passes from its caller's thread to the library's event loop, and back to the thread
 * that calls skerry_run(). With SKERRY_CALLER_LOOP these may all be one thread.
 * `open` and `ready` are the lists of struct skerry:
 *
 *   open --loop_post()--> runs on the loop --lib_request_finish()--> ready --skerry_run()--> done()
 */

#ifndef LIB_INTERNAL_H
#define LIB_INTERNAL_H

#include <semaphore.h>

#include "client/session.h"
#include "host/cluster.h"
#include "lib/skerry.h"
#include "host/thread.h"

struct skerry {
    struct node_thread thread; /* if `is_embedded`, it has a loop but no thread */
    bool is_embedded;          /* the application's threads run the loop, … */
    pthread_mutex_t loop_lock; /* … and the one that holds this is the loop's thread */
    struct cluster_way way;
    struct loop_timer access_timer;
    int fd; /* an eventfd, which signals that `ready` has requests; or the embedded loop's */
    struct task announce; /* writes to that eventfd */

    pthread_mutex_t lock;
    struct list open, ready; /* unfinished and finished requests, by request.link */
    struct list images;      /* the open images, by skerry_image.link */
};

struct skerry_image {
    struct skerry *s;
    struct list link;
    uint32_t requests_count; /* under s->lock */

    /* The rest belongs to the loop's thread. */
    struct client_session session;
    struct task task;
    struct client_look look; /* the map refresh for the requests in `unsized` */
    bool is_closing, is_looking;
    sem_t *waiter;       /* posted when the session has opened or closed; or NULL */
    int lost;            /* the error with which later writes fail; 0: none */
    struct list unsized; /* requests that wait for the image's current size, in order */
    struct list paced;   /* requests that wait for the throttle, in order */
    struct list waiting; /* requests that wait for the write lease, in order */
};

struct request {
    struct loop_msg msg;
    struct skerry *s;
    struct skerry_image *image; /* NULL unless the request is I/O */
    struct list link;
    void (*done)(void *arg, int result);
    void *arg;
    int result;
    void *buf; /* freed with the request */
};

/* ---- The loop and its thread: runner.c ---- */

/* Creates the loop and `fd`, and returns 0 or -errno. Call lib_runner_stop() in either case. */
int lib_runner_start(struct skerry *s, bool is_embedded);
/* Halts the loop. node_thread_destroy() frees it. */
void lib_runner_stop(struct skerry *s);

/* Tells the application that `ready` is no longer empty. Only the loop's thread may call this. */
void lib_runner_announce(struct skerry *s);
/* Run an embedded loop, as in io/embed.h. The second returns true if `ready` has requests, and `fd`
 * then stays readable. */
void lib_runner_resume(struct skerry *s);
bool lib_runner_pause(struct skerry *s);
/* Between those two, keep `fd` readable while the application's callbacks run. */
void lib_runner_begin_callbacks(struct skerry *s);
void lib_runner_end_callbacks(struct skerry *s);

/* Waits until the loop posts the semaphore, and destroys it. */
void lib_wait(struct skerry *s, sem_t *done);
/* Runs fn(arg) on the loop, and returns its result. */
int lib_call(struct skerry *s, int (*fn)(void *arg), void *arg);

/* ---- Requests ---- */

/* Passes the request to the loop's thread, which calls `run`. Any thread may call this. */
void lib_request_start(struct request *r, void (*run)(struct loop_msg *msg));
/* Queues the finished request for skerry_run(). Only the loop's thread may call this. */
void lib_request_finish(struct request *r, int result);

/* A request that first refreshes the map from the cluster's leader, and then continues in on_map().
 * If the leader does not reply in time, on_map() gets the last known map. Without any map, the
 * request fails with -ETIMEDOUT. */
struct query {
    struct request request;
    struct client_look look;
    void (*on_map)(struct query *q);
    uint32_t timeout_ms;
    union {
        struct meta_call call;
        struct client_snapshot snapshot;
    } u;
    sem_t *waiter; /* if set, it is posted instead of calling request.done */
    char *name;    /* points into request.buf */
    char *names;
    size_t names_size;
};

void lib_query_start(struct query *q);
void lib_query_finish(struct query *q, int result);
/* Starts the query, waits until it has finished, and returns its result. */
int lib_query_wait(struct query *q);

/* Ends the sessions of idle images when the library is closed. Returns true once all of those have
 * ended. It runs on the loop's thread. */
bool lib_images_release(struct skerry *s);

#endif /* LIB_INTERNAL_H */
