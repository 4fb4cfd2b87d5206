/*
 * Starts, reaps and stops the worker process of a background job (jobs.c chooses the job). The
 * process runs a command of this program, and gets SIGTERM if the node dies. A *rest* is the
 * back-off before a job's next run, which doubles each time up to a limit.
 */

#include "node/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "io/wait.h"

enum { REST_S_MIN = 2, STOP_MS = 2000, STOP_LOOK_MS = 10 };

const struct map *runner_map_if_leading(struct node *n)
{
    struct raft_core_status raft;

    meta_group(n->meta, &raft);
    return raft.leader == n->identity.node ? meta_map(n->meta) : NULL;
}

/* ---- Rests ---- */

uint64_t runner_now_s(void)
{
    return monotonic_ms() / 1000;
}

struct runner_rest *runner_rest_of(struct runner *r, uint32_t subject)
{
    for (struct runner_rest *rest = r->rests; rest < r->rests + COUNT_OF(r->rests); rest++) {
        if (rest->subject == subject)
            return rest;
    }
    return NULL;
}

/* If there are too many, the one that is due first is forgotten. */
static struct runner_rest *rest_make(struct runner *r)
{
    struct runner_rest *first = r->rests;

    for (struct runner_rest *rest = r->rests; rest < r->rests + COUNT_OF(r->rests); rest++)
        first = rest->end_s < first->end_s ? rest : first;
    *first = (struct runner_rest){.subject = r->subject};
    return first;
}

void runner_rest(struct runner *r, uint32_t most_s)
{
    struct runner_rest *rest = runner_rest_of(r, r->subject);

    if (rest == NULL)
        rest = rest_make(r);
    rest->len_s = rest->len_s == 0 ? REST_S_MIN : 2 * rest->len_s;
    rest->len_s = rest->len_s < most_s ? rest->len_s : most_s;
    rest->end_s = runner_now_s() + rest->len_s;
}

/* ---- The process ---- */

int runner_start(struct runner *r, uint32_t subject, const char *name, const char *const words[])
{
    struct child_config config = {words, CHILD_SELF, .ends_with_us = true};
    int ends[2];

    r->subject = subject;
    str_copy(r->name, sizeof(r->name), name);
    if (r->stuck_s == 0)
        return child_start(&config, &r->child);
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0)
        return -errno;
    config.output = ends[1];
    const int result = child_start(&config, &r->child);
    close(ends[1]);
    if (result != 0)
        close(ends[0]);
    r->output = ends[0];
    r->heard_s = runner_now_s();
    return result;
}

bool runner_is_stuck(struct runner *r, uint64_t now_s)
{
    char output[4096];

    if (r->child.pid == 0 || r->stuck_s == 0)
        return false;
    if (read(r->output, output, sizeof(output)) > 0)
        r->heard_s = now_s;
    return now_s > r->heard_s + r->stuck_s;
}

static void close_output(struct runner *r)
{
    if (r->stuck_s != 0)
        close(r->output);
}

bool runner_has_ended(struct runner *r, int *code)
{
    if (r->child.pid == 0 || !child_has_ended(&r->child, code))
        return false;
    close_output(r);
    return true;
}

static bool ends_on(struct runner *r, int signal_number)
{
    const struct poller poller = poller_start(STOP_LOOK_MS, STOP_MS);
    int code;

    kill(r->child.pid, signal_number);
    while (!runner_has_ended(r, &code)) {
        if (!poller_wait(&poller))
            return false;
    }
    return true;
}

/* It is asked first, since it may have to make an image writable again. One that hangs in the kernel,
 * as on a dead mount, is left behind: once killed, it runs no more code. */
void runner_stop(struct runner *r)
{
    if (r->child.pid == 0 || ends_on(r, SIGTERM) || ends_on(r, SIGKILL))
        return;
    log_warn("node", "the worker of %s was killed, but has not ended pid=%d", r->name,
             (int)r->child.pid);
    child_forget(&r->child);
    close_output(r);
}
