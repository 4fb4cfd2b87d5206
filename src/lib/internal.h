/*
 * What the files of lib/ share.
 *
 * A request goes from the thread of its caller to the loop of the library, and back to whoever calls
 * skerry_run():
 *
 *   open --loop_post()--> the loop does it --lib_request_finish()--> ready --skerry_run()--> done()
 */

#ifndef LIB_INTERNAL_H
#define LIB_INTERNAL_H

#include <semaphore.h>

#include "client/session.h"
#include "host/cluster.h"
#include "lib/skerry.h"
#include "host/thread.h"

struct skerry {
    struct node_thread thread;
    struct cluster_way way;
    struct loop_timer access_timer;
    int fd;               /* eventfd: there is something in `ready` */
    struct task announce; /* writes to `fd` */

    pthread_mutex_t lock;
    struct list open, ready; /* request.link */
    struct list images;      /* skerry_image.link */
};

struct skerry_image {
    struct skerry *s;
    struct list link;
    uint32_t requests_count; /* under s->lock */

    /* Of the loop. */
    struct client_session session;
    struct task task;
    struct client_look look; /* for a request that waits for the image's current size */
    bool is_closing, is_looking;
    sem_t *waiter;       /* for the session to open or close; NULL: nobody waits */
    int lost;            /* what later writes end with; 0: they go on */
    struct list unsized; /* io.waiting: for the image's current size, in order */
    struct list paced;   /* io.waiting: for the throttle, in order */
    struct list waiting; /* io.waiting: for the write lease, in order */
};

struct request {
    struct loop_msg msg;
    struct skerry *s;
    struct skerry_image *image; /* NULL: of none */
    struct list link;
    void (*done)(void *arg, int result);
    void *arg;
    int result;
    void *buf; /* freed with the request */
};

/* From any thread: `run` gets it on the loop. */
void lib_request_start(struct request *r, void (*run)(struct loop_msg *msg));
/* On the loop. */
void lib_request_finish(struct request *r, int result);

/*
 * What asks the cluster's leader, and goes on with a map that is at least as new as the question.
 */
struct ask {
    struct request request;
    struct client_look look;
    void (*on_map)(struct ask *a);
    uint32_t timeout_ms;
    union {
        struct meta_call call;
        struct client_snapshot snapshot;
    } u;
    sem_t *waiter; /* instead of request.done */
    char *name;    /* in request.buf */
    char *names;
    size_t names_size;
};

void ask_start(struct ask *a);
void ask_finish(struct ask *a, int result);
/* Start it, and wait until it is finished. Its result. */
int ask_wait(struct ask *a);

/* On the loop, when the library is closed: ends the sessions of idle images. True: all have ended. */
bool lib_images_release(struct skerry *s);

#endif /* LIB_INTERNAL_H */
