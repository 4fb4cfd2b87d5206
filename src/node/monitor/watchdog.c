/*
 * A hung node directory shows in one of two ways: the control loop blocks in a system call, or Raft's
 * log completes no append. Either way the node gets no new maps, and its clients hang sooner or later.
 *
 * Exiting is not enough to release them: a thread in uninterruptible sleep keeps all descriptors of
 * the process open. So the sockets are shut down first.
 *
 * Time is counted in the watchdog's own ticks, so a process that was suspended is not taken for hung.
 */

#include "node/monitor/watchdog.h"

#include <netinet/in.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "io/log_backlog.h"
#include "node/internal.h"

enum {
    TICK_MS = 1000,
    HUNG_TICKS = 20,
#ifdef __SANITIZE_THREAD__
    STOP_TICKS = 60, /* its free() walks all of each pool, used or not: seconds of CPU */
#else
    STOP_TICKS = 10,
#endif
    DESCRIPTORS_MAX = 1 << 20,
};

static struct {
    pthread_t thread;
    sem_t stop;
    struct node *_Atomic node; /* NULL: not watched yet */
    clockid_t control_clock;
    struct loop_timer timer; /* on the control loop */
    atomic_bool log_is_hung, has_peers, is_stopping;
    atomic_int exit_code;
    atomic_uint extra_ticks; /* that the stop may take */
} watchdog;

/* ---- On the control loop ---- */

static void watchdog_on_timer(struct loop_timer *timer)
{
    struct node *n = watchdog.node;
    struct raft_core_status raft;

    meta_group(n->meta, &raft);
    watchdog.log_is_hung = raft.log_is_hung;
    watchdog.has_peers = raft.members_count > 1;
    loop_timer_start(n->control.loop, timer, loop_period_end(n->control.loop, TICK_MS * NS_PER_MS));
}

static int watch_on_control(void *arg)
{
    check(pthread_getcpuclockid(pthread_self(), &watchdog.control_clock) == 0);
    watchdog.node = arg;
    loop_timer_init(&watchdog.timer, watchdog_on_timer);
    watchdog_on_timer(&watchdog.timer);
    return 0;
}

/* ---- Ending the process ---- */

static bool has_port(int fd, uint16_t port)
{
    struct sockaddr_in6 addr = {0}; /* IPv4 has its port in the same place */
    socklen_t len = sizeof(addr);

    return getsockname(fd, (struct sockaddr *)&addr, &len) == 0 && addr.sin6_family != AF_UNIX &&
           ntohs(addr.sin6_port) == port;
}

/* The cluster port keeps listening: a refusal there would prove to peers that no OSD serves any more (R7). */
static void shut_down_sockets(const struct node *n, bool listeners)
{
    const long limit = sysconf(_SC_OPEN_MAX);

    for (int fd = STDERR_FILENO + 1; fd < limit && fd < DESCRIPTORS_MAX; fd++) {
        int listens = 0;
        socklen_t len = sizeof(listens);
        if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &len) < 0 ||
            (listens != 0) != listeners)
            continue;
        if (!listeners || !has_port(fd, n->conf.listen.port))
            shutdown(fd, SHUT_RDWR);
    }
}

static void *log_reason(void *is_hung)
{
    if (*(const bool *)is_hung)
        log_error("node",
                  "the node directory has not responded for %d s: this node exits so that its "
                  "clients can fail over",
                  HUNG_TICKS);
    else
        log_warn("node", "the node has not stopped within %u s: it exits now",
                 STOP_TICKS + watchdog.extra_ticks);
    log_backlog_wait();
    sem_post(&watchdog.stop);
    return NULL;
}

static _Noreturn void end_process(bool is_hung)
{
    const struct node *n = watchdog.node;
    pthread_t logger; /* the log may be on the hung disk */

    if (pthread_create(&logger, NULL, log_reason, &is_hung) == 0) {
        pthread_detach(logger);
        node_sem_wait(&watchdog.stop, TICK_MS);
    }
    if (n != NULL) {
        shut_down_sockets(n, true);
        shut_down_sockets(n, false);
    }
    _exit(is_hung ? 1 : watchdog.exit_code);
}

/* ---- The thread ---- */

static bool stop_is_wanted(void)
{
    sigset_t pending;

    sigpending(&pending);
    return watchdog.is_stopping || sigismember(&pending, SIGTERM) || sigismember(&pending, SIGINT);
}

/* A control loop that is only busy uses CPU time. The clients of a single node have nowhere else to go. */
static bool directory_is_hung(struct timespec *cpu)
{
    const struct timespec before = *cpu;

    if (!watchdog.has_peers || clock_gettime(watchdog.control_clock, cpu) < 0)
        return false;
    return watchdog.log_is_hung || (cpu->tv_sec == before.tv_sec && cpu->tv_nsec == before.tv_nsec);
}

static void *watchdog_main(void *arg)
{
    struct timespec cpu = {0};
    uint32_t hung_ticks = 0, stop_ticks = 0;

    (void)arg;
    while (!node_sem_wait(&watchdog.stop, TICK_MS)) {
        if (stop_is_wanted())
            stop_ticks++;
        else
            hung_ticks = directory_is_hung(&cpu) ? hung_ticks + 1 : 0;
        if (stop_ticks == STOP_TICKS + watchdog.extra_ticks || hung_ticks == HUNG_TICKS)
            end_process(hung_ticks == HUNG_TICKS);
    }
    return NULL;
}

int watchdog_start(struct problem *p)
{
    sem_init(&watchdog.stop, 0, 0);
    const int error = pthread_create(&watchdog.thread, NULL, watchdog_main, NULL);
    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "no_thread",
                           "the system refuses to start a thread: %s", strerror(error));
    pthread_setname_np(watchdog.thread, "watchdog");
    return 0;
}

void watchdog_watch(struct node *n)
{
    node_thread_call(&n->control, watch_on_control, n);
}

void watchdog_expect_exit(int exit_code, unsigned extra_s)
{
    watchdog.extra_ticks = extra_s * 1000 / TICK_MS;
    watchdog.exit_code = exit_code;
    watchdog.is_stopping = true;
}

void watchdog_stop(void)
{
    sem_post(&watchdog.stop);
    pthread_join(watchdog.thread, NULL);
}
