/*
 * The CSI driver's gRPC server. One thread owns all connections and never blocks, so every call is
 * answered by its deadline, even if its handler hangs. Calls with the same *subject*, such as a
 * volume, run one at a time:
 *
 *   WAITING (for earlier calls with its subject) --> RUNNING (in its own thread) --> DONE
 *
 * A call that passes its deadline while RUNNING is answered, but later calls with its subject still
 * wait for it: mkfs is not interrupted, and no retry overtakes it.
 */

#include "kube/csi/server.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/list.h"
#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/interrupt.h"
#include "io/wait.h"
#include "kube/csi/methods.h"

enum {
    CONNECTIONS_MAX = 256, /* the kubelet opens one for each call; more wait in the backlog */
    CALLS_MAX = 512,
    CALL_MS_MAX = 120000,
    TURN_MS = 5000,
    CHORE_MS = 3000,
    STOP_MS = 10000,
    IDLE_MS = 1000,
};

enum job_state { JOB_WAITING, JOB_RUNNING, JOB_DONE };

struct job {
    struct list link;
    struct csi_call call;
    const struct csi_method *method;
    const char *subject;
    struct grpc *client; /* NULL once it is answered or gone */
    int32_t stream;
    uint64_t begun_ms, due_ms;
    _Atomic enum job_state state;
    pthread_t thread;
    int wake_fd;
};

struct connection {
    int fd;
    struct grpc *grpc;
};

struct chore {
    struct csi_method method;
    uint64_t due_ms; /* UINT64_MAX while it runs */
};

struct server {
    const struct csi_driver *driver;
    int listen_fd, wake_fd;
    struct connection connections[CONNECTIONS_MAX];
    uint32_t connections_count;
    struct list jobs; /* the oldest first */
    uint32_t jobs_count;
    struct chore chores[CSI_CHORES];
    uint64_t stop_ms; /* when to give up on running calls; 0 until a signal has come */
};

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- Calls ---- */

static struct job *job_new(struct server *s, uint64_t timeout_ms)
{
    struct job *j = mem_zalloc(sizeof(*j));

    csi_call_init(&j->call, s->driver, timeout_ms);
    j->begun_ms = monotonic_ms();
    j->due_ms = j->begun_ms + earlier(timeout_ms, TURN_MS);
    j->wake_fd = s->wake_fd;
    list_init(&j->link);
    list_push(&s->jobs, &j->link);
    s->jobs_count++;
    return j;
}

static void job_free(struct server *s, struct job *j)
{
    for (struct chore *k = s->chores; k < s->chores + CSI_CHORES; k++) {
        if (j->method == &k->method)
            k->due_ms = monotonic_ms() + CHORE_MS;
    }
    list_remove(&j->link);
    s->jobs_count--;
    csi_call_deinit(&j->call);
    free(j);
}

static void job_refuse(struct job *j, enum grpc_code code, const char *text)
{
    log_warn("csi", "%s %s: %s", j->method != NULL ? j->method->name : "request",
             j->subject != NULL ? j->subject : "failed", text);
    if (j->client != NULL)
        grpc_refuse(j->client, j->stream, code, text);
    j->client = NULL;
}

/* Says what `running`, which may be the job itself, is waiting for. */
static void job_refuse_overdue(struct job *j, enum grpc_code code, struct job *running)
{
    char step[CSI_STEP_MAX], text[GRPC_TEXT_MAX];

    csi_step_get(&running->call, step);
    snprintf(text, sizeof(text), "%s%s began %u s ago and is still %s",
             running != j ? "an earlier " : "", running->method->name,
             (unsigned)((monotonic_ms() - running->begun_ms) / 1000), step);
    job_refuse(j, code, text);
    j->due_ms = UINT64_MAX;
}

static void job_finish(struct job *j)
{
    struct csi_call *c = &j->call;

    pthread_join(j->thread, NULL);
    if (c->code != GRPC_OK) {
        job_refuse(j, c->code, c->text);
        return;
    }
    if (j->subject != NULL && j->method->run != csi_node_stats)
        log_info("csi", "%s %s: done in %u ms", j->method->name, j->subject,
                 (unsigned)(monotonic_ms() - j->begun_ms));
    if (j->client != NULL) {
        uint8_t *data = csi_alloc(c, protobuf_c_message_get_packed_size(c->response));
        grpc_reply(j->client, j->stream, data, protobuf_c_message_pack(c->response, data));
    }
}

static void *job_run(void *arg)
{
    struct job *j = arg;

    if (j->method->run(&j->call) == 0)
        j->call.code = GRPC_OK;
    else
        check(j->call.code != GRPC_OK);
    j->state = JOB_DONE;
    eventfd_write(j->wake_fd, 1);
    return NULL;
}

static bool job_start(struct job *j)
{
    j->state = JOB_RUNNING;
    j->due_ms = j->call.deadline_ms;
    if (pthread_create(&j->thread, NULL, job_run, j) == 0)
        return true;
    job_refuse(j, GRPC_RESOURCE_EXHAUSTED, "the driver cannot start another thread");
    return false;
}

static struct job *job_ahead_of(const struct server *s, const struct job *j)
{
    for (struct list *link = s->jobs.next; j->subject != NULL && link != &j->link;
         link = link->next) {
        struct job *other = container_of(link, struct job, link);
        if (other->subject != NULL && strcmp(other->subject, j->subject) == 0)
            return other;
    }
    return NULL;
}

/* False: it is over. */
static bool job_step(const struct server *s, struct job *j)
{
    const bool is_due = monotonic_ms() >= j->due_ms;
    const enum job_state state = j->state;
    struct job *ahead;

    switch (state) {
    case JOB_WAITING:
        ahead = job_ahead_of(s, j);
        if (ahead == NULL)
            return job_start(j);
        if (is_due)
            job_refuse_overdue(j, GRPC_ABORTED, ahead);
        return !is_due;
    case JOB_RUNNING:
        if (is_due)
            job_refuse_overdue(j, GRPC_DEADLINE_EXCEEDED, j);
        return true;
    case JOB_DONE:
        job_finish(j);
        break;
    }
    return false;
}

/* Returns how many milliseconds may pass until the next step. */
static int step_jobs(struct server *s)
{
    const uint64_t now_ms = monotonic_ms();
    uint64_t next_ms = now_ms + IDLE_MS;

    for (struct chore *k = s->chores; k < s->chores + CSI_CHORES; k++) {
        if (k->method.run != NULL && s->stop_ms == 0 && now_ms >= k->due_ms) {
            job_new(s, CALL_MS_MAX)->method = &k->method;
            k->due_ms = UINT64_MAX;
        }
    }
    for (struct list *link = s->jobs.next, *next; link != &s->jobs; link = next) {
        struct job *j = container_of(link, struct job, link);
        next = link->next;
        if (job_step(s, j))
            next_ms = earlier(next_ms, j->due_ms);
        else
            job_free(s, j);
    }
    return next_ms > now_ms ? (int)(next_ms - now_ms) : 0;
}

static void server_on_request(void *arg, struct grpc *g, const struct grpc_request *q)
{
    const uint64_t timeout_ms = earlier(q->timeout_ms, CALL_MS_MAX);
    struct server *s = arg;

    if (s->stop_ms != 0) {
        grpc_refuse(g, q->stream, GRPC_UNAVAILABLE, "the driver is stopping");
        return;
    }
    if (s->jobs_count >= CALLS_MAX) {
        grpc_refuse(g, q->stream, GRPC_RESOURCE_EXHAUSTED, "too many calls are in progress");
        return;
    }
    /* Our explanation must arrive before the client gives up. */
    struct job *j = job_new(s, timeout_ms - earlier(timeout_ms / 4, 1000));
    j->client = g;
    j->stream = q->stream;
    j->method = csi_method_prepare(&j->call, q);
    if (j->method == NULL) {
        job_refuse(j, j->call.code, j->call.text);
        job_free(s, j);
        return;
    }
    j->subject = csi_method_subject(j->method, &j->call);
}

/* ---- Connections ---- */

static void connection_accept(struct server *s)
{
    const int fd = accept4(s->listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

    if (fd >= 0)
        s->connections[s->connections_count++] =
            (struct connection){fd, grpc_open(server_on_request, s)};
}

static void connection_close(struct server *s, struct connection *k)
{
    list_for_each (link, &s->jobs) {
        struct job *j = container_of(link, struct job, link);
        if (j->client == k->grpc)
            j->client = NULL;
    }
    grpc_close(k->grpc);
    close(k->fd);
    *k = s->connections[--s->connections_count];
}

/* Reads only when all is sent, so a client that does not read cannot pile up answers. False: it ends. */
static bool connection_transfer(const struct connection *k)
{
    uint8_t input[16 << 10];
    const uint8_t *output;

    for (size_t len; (len = grpc_pending(k->grpc, &output)) > 0;) {
        const ssize_t sent = send(k->fd, output, len, MSG_NOSIGNAL);
        if (sent < 0)
            return errno == EAGAIN;
        grpc_sent(k->grpc, (size_t)sent);
    }
    const ssize_t got = recv(k->fd, input, sizeof(input), 0);
    if (got == 0 || (got < 0 && errno != EAGAIN))
        return false;
    if (got > 0)
        grpc_receive(k->grpc, input, (size_t)got);
    return !grpc_is_over(k->grpc);
}

static void server_poll(struct server *s, int timeout_ms)
{
    const uint32_t count = s->connections_count;
    struct pollfd fds[CONNECTIONS_MAX + 2];
    const uint8_t *output;
    eventfd_t wakes;

    for (uint32_t n = 0; n < count; n++) {
        const struct connection *k = &s->connections[n];
        fds[n] = (struct pollfd){k->fd, grpc_pending(k->grpc, &output) > 0 ? POLLOUT : POLLIN, 0};
    }
    fds[count] = (struct pollfd){count < CONNECTIONS_MAX ? s->listen_fd : -1, POLLIN, 0};
    fds[count + 1] = (struct pollfd){s->wake_fd, POLLIN, 0};
    if (poll(fds, count + 2, timeout_ms) <= 0)
        return;
    eventfd_read(s->wake_fd, &wakes);
    for (uint32_t n = count; n > 0; n--) {
        if (fds[n - 1].revents != 0 && !connection_transfer(&s->connections[n - 1]))
            connection_close(s, &s->connections[n - 1]);
    }
    if (fds[count].revents != 0)
        connection_accept(s);
}

/* Replaces a socket that a killed predecessor has left, but nothing else. Returns 0 or -errno. */
static int listen_at(int fd, const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct stat st;

    if (!str_copy(address.sun_path, sizeof(address.sun_path), path))
        return -ENAMETOOLONG;
    if (lstat(path, &st) == 0 && S_ISSOCK(st.st_mode)) {
        if (connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 || errno != ECONNREFUSED)
            return -EADDRINUSE;
        unlink(path);
    }
    if (fchmod(fd, 0600) < 0 || bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
        listen(fd, SOMAXCONN) < 0)
        return -errno;
    return 0;
}

static void server_run(struct server *s)
{
    while (!interrupt_has_come())
        server_poll(s, step_jobs(s));
    unlink(s->driver->config.socket);
    s->stop_ms = monotonic_ms() + STOP_MS;
    while (s->jobs_count > 0) {
        const int timeout_ms = step_jobs(s);
        if (monotonic_ms() >= s->stop_ms)
            _exit(0); /* a thread hangs, and still uses what we would free */
        server_poll(s, s->jobs_count > 0 ? timeout_ms : 0);
    }
    while (s->connections_count > 0)
        connection_close(s, &s->connections[0]);
}

int csi_serve(const struct csi_driver *driver, csi_handler *const chores[CSI_CHORES],
              struct problem *p)
{
    struct server s = {.driver = driver,
                       .listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0),
                       .wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)};

    for (uint32_t n = 0; n < CSI_CHORES; n++)
        s.chores[n].method = (struct csi_method){.name = "background work", .run = chores[n]};
    list_init(&s.jobs);
    interrupt_catch();
    const int result = s.wake_fd < 0 ? -EMFILE : listen_at(s.listen_fd, driver->config.socket);
    if (result == 0) {
        log_info("csi", "serving %s at %s", driver->config.driver_name, driver->config.socket);
        server_run(&s);
    } else {
        problem_set(p, PROBLEM_FAILED, "cannot_listen", "cannot listen at %.300s",
                    driver->config.socket);
        problem_why(p, "%s", strerror(-result));
        problem_action(p, "give --socket an unused path in a directory that exists");
    }
    close(s.listen_fd);
    close(s.wake_fd);
    return result == 0 ? 0 : -1;
}
