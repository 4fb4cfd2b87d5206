/*
 * Conversions of pools that were left to the cluster (`pool convert --background`). The node that leads
 * runs `skerry pool convert --resume` for one of them, again and again, until that is over.
 *
 * It is a process of its own, so the node's memory and loops know nothing of it. It may die at any time,
 * or run twice (meta/apply_convert.c). So nothing is handed over when another node leads.
 */

#include "node/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "meta/convert.h"

enum {
    REST_S_MIN = 2,  /* after a run that has left something, … */
    REST_S_MAX = 60, /* … doubling up to this */
    STOP_MS = 2000,
    STOP_LOOK_MS = 10,
};

struct wanted {
    const struct node *node;
    uint32_t pool; /* that images leave; 0: there is nothing to do here */
    char name[META_NAME_MAX];
    bool flattens;
};

static uint64_t now_s(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec;
}

/* The one that runs, or else the next one: so one that is held up does not keep others waiting. */
static int look_on_control(void *arg)
{
    struct wanted *w = arg;
    const struct converter *c = &w->node->converter;
    const struct map *m = meta_map(w->node->meta);
    const uint32_t first = c->pid != 0 ? c->pool : c->pool + 1;
    struct raft_core_status raft;

    meta_group(w->node->meta, &raft);
    if (m == NULL || raft.leader != w->node->identity.node)
        return 0;
    for (const struct map_pool *from = m->pools; from < m->pools + m->pools_count; from++) {
        const struct map_setting *order = convert_background_of(m, from);
        if (order == NULL || (w->pool != 0 && (w->pool >= first || from->id < first)))
            continue;
        const struct map_pool *to = map_pool(m, from->converts_to);
        w->pool = from->id;
        w->flattens = strcmp(order->value, CONVERT_BACKGROUND_FLATTEN) == 0;
        str_copy(w->name, sizeof(w->name), convert_goes_forward(from, to) ? from->name : to->name);
    }
    return 0;
}

/* It gets no disk and no listener of ours, which would outlive us. */
static int spawn(const char *const words[], int errors, pid_t *out)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;

    sigemptyset(&none);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, errors, STDERR_FILENO);
    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    const int error = posix_spawn(out, "/proc/self/exe", &files, &attributes,
                                  (char *const *)(uintptr_t)words, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    return -error;
}

/* The kernel signals the writer of a pipe whose reader is gone: so it ends with us, also if we are killed. */
static void tie_to_us(int errors, pid_t pid)
{
    fcntl(errors, F_SETOWN, pid);
    fcntl(errors, F_SETSIG, SIGTERM);
    fcntl(errors, F_SETFL, O_NONBLOCK | O_ASYNC);
}

static void converter_rest(struct converter *c)
{
    c->rest_s = c->rest_s == 0               ? REST_S_MIN
                : 2 * c->rest_s < REST_S_MAX ? 2 * c->rest_s
                                             : REST_S_MAX;
    c->next_s = now_s() + c->rest_s;
}

static void converter_start(struct node *n, const struct wanted *w)
{
    const char *const words[] = {
        "skerry", "--dir", n->conf.dir, "--admin", n->conf.admin, "-o",
        "table",  "pool",  "convert",   w->name,   "--resume",    w->flattens ? "--flatten" : NULL,
        NULL};
    struct converter *c = &n->converter;
    int ends[2];

    c->pool = w->pool;
    str_copy(c->name, sizeof(c->name), w->name);
    int result = pipe2(ends, O_CLOEXEC | O_NONBLOCK) == 0 ? 0 : -errno;
    if (result == 0) {
        result = spawn(words, ends[1], &c->pid);
        if (result == 0)
            tie_to_us(ends[1], c->pid);
        else
            close(ends[0]);
        close(ends[1]);
        c->errors = ends[0];
    }
    if (result == 0)
        return;
    c->pid = 0;
    log_warn("node", "pool %s cannot be converted in the background: %s", c->name,
             strerror(-result));
    converter_rest(c);
}

/* The end of what it has said, in one line, and without its advice to say it again. */
static void converter_read(const struct converter *c, char *dst, size_t dst_size)
{
    size_t len = 0;
    char letter;

    while (read(c->errors, &letter, 1) == 1) {
        const bool is_space = letter == '\n' || letter == ' ';
        if (len == dst_size - 1)
            memmove(dst, dst + 1, --len);
        if (!is_space || (len > 0 && dst[len - 1] != ' '))
            dst[len++] = (char)(is_space ? ' ' : letter);
    }
    dst[len > 0 && dst[len - 1] == ' ' ? len - 1 : len] = '\0';
    char *advice = strstr(dst, " do: ");
    if (advice != NULL && strstr(advice, "same command again") != NULL)
        *advice = '\0';
}

/* False: it still runs. The same trouble is logged once. */
static bool converter_reap(struct converter *c, int how, bool tells)
{
    char said[sizeof(c->said)];
    int status = 0;

    if (waitpid(c->pid, &status, how) == 0)
        return false;
    converter_read(c, said, sizeof(said));
    close(c->errors);
    c->pid = 0;
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0) {
        log_info("node", "the conversion of pool %s is over", c->name);
        c->rest_s = 0;
    } else if (tells) {
        if (said[0] == '\0' || strcmp(said, c->said) != 0)
            log_warn("node", "the conversion of pool %s will be tried again: %s", c->name,
                     said[0] != '\0' ? said : "it was killed");
        converter_rest(c);
    }
    str_copy(c->said, sizeof(c->said), said);
    return true;
}

/* It is asked first, since it may have to make an image writable again. */
void node_convert_stop(struct node *n)
{
    const struct timespec moment = {.tv_nsec = STOP_LOOK_MS * 1000000L};
    struct converter *c = &n->converter;

    if (c->pid == 0)
        return;
    kill(c->pid, SIGTERM);
    for (uint32_t ms = 0; ms < STOP_MS; ms += STOP_LOOK_MS) {
        if (converter_reap(c, WNOHANG, false))
            return;
        nanosleep(&moment, NULL);
    }
    kill(c->pid, SIGKILL);
    converter_reap(c, 0, false);
}

bool node_convert(struct node *n)
{
    struct converter *c = &n->converter;
    struct wanted w = {.node = n};

    if (c->pid != 0)
        converter_reap(c, WNOHANG, true);
    node_thread_call(&n->control, look_on_control, &w);
    if (w.pool != c->pool)
        node_convert_stop(n);
    if (w.pool == 0)
        c->rest_s = 0;
    else if (c->pid == 0 && now_s() >= c->next_s)
        converter_start(n, &w);
    return w.pool != 0;
}
