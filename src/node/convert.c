/*
 * Conversions of pools that were left to the cluster (`pool convert --background`). The node that leads
 * runs `skerry pool convert --unattended` for one of them at a time, again and again, until it is over.
 * What holds it up, the command itself notes in the cluster's state.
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
    REST_S_MIN = 2,       /* after a run that has left something; it doubles … */
    REST_S_IN_USE = 60,   /* … up to this, if only clients are in the way, */
    REST_S_FAILED = 3600, /* … and else to this: a try may make the clients of a volume wait */
    REST_S_FROZEN = 8,    /* at most, while an image is read-only */
    STOP_MS = 2000,
    STOP_LOOK_MS = 10,
};

struct wanted {
    struct node *node;
    bool is_any;
    uint32_t pool; /* that images are to leave now; 0: none */
    char name[META_NAME_MAX];
};

static uint64_t now_s(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec;
}

/* ---- Which one ---- */

/* If there are too many, the one that is due first is forgotten. */
static struct converter_rest *rest_of(struct converter *c, uint32_t pool, bool makes)
{
    struct converter_rest *first = c->rests;

    for (struct converter_rest *r = c->rests; r < c->rests + COUNT_OF(c->rests); r++) {
        if (r->pool == pool)
            return r;
        first = r->end_s < first->end_s ? r : first;
    }
    if (!makes)
        return NULL;
    *first = (struct converter_rest){.pool = pool};
    return first;
}

/* A run has died, and left an image read-only. */
static bool has_frozen_image(const struct map *m, uint32_t pool)
{
    for (const struct map_note *note = m->notes; note < m->notes + m->notes_count; note++) {
        const struct map_image *i = note->frozen != 0 ? map_image(m, note->id) : NULL;
        if (i != NULL && i->pool == pool)
            return true;
    }
    return false;
}

/* When a pool may have its next run. 0: it has had none. */
static uint64_t due_s(struct converter *c, uint32_t pool, bool is_frozen)
{
    const struct converter_rest *rest = rest_of(c, pool, false);

    if (rest == NULL)
        return 0;
    return is_frozen && rest->len_s > REST_S_FROZEN ? rest->end_s - rest->len_s + REST_S_FROZEN
                                                    : rest->end_s;
}

const struct map_pool *node_convert_choose(struct converter *c, const struct map *m, uint64_t now)
{
    const struct map_pool *best = NULL;
    uint64_t best_due_s = UINT64_MAX;
    bool best_is_frozen = false;

    if (c->pid != 0) {
        const struct map_pool *running = map_pool(m, c->pool);
        return running != NULL && convert_background_of(m, running) != NULL ? running : NULL;
    }
    for (const struct map_pool *from = m->pools; from < m->pools + m->pools_count; from++) {
        if (convert_background_of(m, from) == NULL)
            continue;
        const bool is_frozen = has_frozen_image(m, from->id);
        const uint64_t due = due_s(c, from->id, is_frozen);
        if (is_frozen == best_is_frozen ? due < best_due_s : is_frozen) {
            best = from;
            best_due_s = due;
            best_is_frozen = is_frozen;
        }
    }
    return best_due_s <= now ? best : NULL;
}

/* Main waits meanwhile. */
static int look_on_control(void *arg)
{
    struct wanted *w = arg;
    const struct map *m = meta_map(w->node->meta);
    struct raft_core_status raft;

    meta_group(w->node->meta, &raft);
    if (m == NULL || raft.leader != w->node->identity.node)
        return 0;
    for (uint32_t i = 0; i < m->pools_count; i++)
        w->is_any = w->is_any || convert_background_of(m, &m->pools[i]) != NULL;
    const struct map_pool *from = node_convert_choose(&w->node->converter, m, now_s());
    if (from == NULL)
        return 0;
    const struct map_pool *to = map_pool(m, from->converts_to);
    w->pool = from->id;
    str_copy(w->name, sizeof(w->name), convert_goes_forward(from, to) ? from->name : to->name);
    return 0;
}

/* ---- The process ---- */

/* It gets no disk and no listener of ours, which would outlive us. */
static int spawn(const char *const words[], int input, pid_t *out)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;

    signal(SIGCHLD, SIG_DFL); /* whoever started us may have ignored it */
    sigemptyset(&none);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, input, STDIN_FILENO);
    posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    posix_spawn_file_actions_adddup2(&files, STDOUT_FILENO, STDERR_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    const int error = posix_spawn(out, "/proc/self/exe", &files, &attributes,
                                  (char *const *)(uintptr_t)words, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    return -error;
}

/* The kernel signals the reader of a pipe whose writer is gone: so it ends with us, also if we are killed. */
static int spawn_tied(const char *const words[], struct converter *c)
{
    int ends[2];
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return -errno;
    const int result = spawn(words, ends[0], &pid);
    if (result == 0) {
        fcntl(ends[0], F_SETOWN, pid);
        fcntl(ends[0], F_SETSIG, SIGTERM);
        fcntl(ends[0], F_SETFL, O_ASYNC);
        c->pid = pid;
        c->tie = ends[1];
    } else {
        close(ends[1]);
    }
    close(ends[0]);
    return result;
}

static void converter_rest(struct converter *c, uint32_t most_s)
{
    struct converter_rest *r = rest_of(c, c->pool, true);

    r->len_s = r->len_s == 0 ? REST_S_MIN : 2 * r->len_s;
    r->len_s = r->len_s < most_s ? r->len_s : most_s;
    r->end_s = now_s() + r->len_s;
}

static void converter_start(struct node *n, const struct wanted *w)
{
    const char *const words[] = {"skerry", "--dir",   n->conf.dir, "--admin",      n->conf.admin,
                                 "pool",   "convert", w->name,     "--unattended", NULL};
    struct converter *c = &n->converter;
    const int result = spawn_tied(words, c);

    c->pool = w->pool;
    str_copy(c->name, sizeof(c->name), w->name);
    if (result == 0)
        return;
    log_warn("node", "pool %s cannot be converted in the background: %s", c->name,
             strerror(-result));
    converter_rest(c, REST_S_FAILED);
}

/* False: it still runs. `code`: as a shell has it. */
static bool converter_reap(struct converter *c, int how, int *code)
{
    int status = 0;

    if (waitpid(c->pid, &status, how) == 0)
        return false;
    close(c->tie);
    c->pid = 0;
    *code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    return true;
}

static void converter_see_end(struct converter *c, int code)
{
    const bool has_failed = code != 0 && code != problem_exit_code(PROBLEM_PARTIAL);

    if (has_failed)
        log_warn("node",
                 "the conversion of pool %s has failed, and will be tried again: see skerry jobs "
                 "code=%d",
                 c->name, code);
    converter_rest(c, has_failed ? REST_S_FAILED : REST_S_IN_USE);
}

/* It is asked first, since it may have to make an image writable again. */
void node_convert_stop(struct node *n)
{
    const struct timespec moment = {.tv_nsec = STOP_LOOK_MS * 1000000L};
    struct converter *c = &n->converter;
    int code;

    if (c->pid == 0)
        return;
    kill(c->pid, SIGTERM);
    for (uint32_t ms = 0; ms < STOP_MS; ms += STOP_LOOK_MS) {
        if (converter_reap(c, WNOHANG, &code))
            return;
        nanosleep(&moment, NULL);
    }
    kill(c->pid, SIGKILL);
    converter_reap(c, 0, &code);
}

bool node_convert(struct node *n)
{
    struct converter *c = &n->converter;
    struct wanted w = {.node = n};
    int code;

    if (c->pid != 0 && converter_reap(c, WNOHANG, &code))
        converter_see_end(c, code);
    node_thread_call(&n->control, look_on_control, &w);
    if (w.pool == 0)
        node_convert_stop(n);
    else if (c->pid == 0)
        converter_start(n, &w);
    if (!w.is_any)
        memset(c->rests, 0, sizeof(c->rests));
    return w.is_any;
}
