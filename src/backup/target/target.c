#include "backup/target/internal.h"

#include <signal.h>
#include <time.h>

#include "base/check.h"
#include "base/text.h"
#include "io/wait.h"

#define NS_IN_MS UINT64_C(1000000)
#define NS_IN_S  UINT64_C(1000000000)

enum { NAP_MS = 50, BURST_MS = 100, RATE_PER_CALL = 256 << 10 };

/* One fsync() of each pack in flight must fit in, also over a slow link. */
enum { DIRECTORY_TIMEOUT_S = 300 };

/* ---- Opening ---- */

static int open_kind(const struct backup_target_config *config, struct backup_target **out,
                     struct problem *p)
{
    const char *url = config->url;

    if (strncmp(url, "s3://", strlen("s3://")) == 0)
        return target_open_endpoint(config, out, p);
    if (strncmp(url, "file://", strlen("file://")) == 0)
        url += strlen("file://");
    if (url[0] == '/') {
        *out = target_open_directory(url);
        target_watch(*out, config->timeout_s != 0 ? config->timeout_s : DIRECTORY_TIMEOUT_S);
        return 0;
    }
    problem_set(p, PROBLEM_USAGE, "usage", "\"%.200s\" is not a backup target", config->url);
    problem_action(p, "give a directory's absolute path, or s3://BUCKET/PREFIX with --endpoint");
    return -1;
}

int backup_target_open(const struct backup_target_config *config, struct backup_target **out,
                       struct problem *p)
{
    *out = NULL;
    if (strlen(config->url) >= BACKUP_URL_SIZE)
        return problem_set(p, PROBLEM_USAGE, "usage", "a target's URL has at most %d bytes",
                           BACKUP_URL_SIZE - 1);
    if (config->rate != 0 && config->rate < BACKUP_RATE_MIN)
        return problem_set(p, PROBLEM_USAGE, "usage", "the rate must be at least %d KiB a second",
                           BACKUP_RATE_MIN >> 10);
    if (open_kind(config, out, p) < 0)
        return -1;
    str_copy((*out)->url, sizeof((*out)->url), config->url);
    (*out)->rate = config->rate;
    return 0;
}

void backup_target_close(struct backup_target *t)
{
    if (t != NULL)
        t->ops->close(t);
}

/* ---- Counting and waiting ---- */

struct backup_counters backup_target_counters(const struct backup_target *t)
{
    return (struct backup_counters){t->requests, t->bytes_sent, t->bytes_received};
}

uint32_t backup_target_calls_max(const struct backup_target *t)
{
    const uint64_t calls = (t->rate + RATE_PER_CALL - 1) / RATE_PER_CALL;

    return calls == 0 || calls > BACKUP_CALLS_MAX ? BACKUP_CALLS_MAX : (uint32_t)calls;
}

int backup_target_start_thread(pthread_t *thread, void *(*run)(void *arg), void *arg,
                               struct problem *p)
{
    sigset_t all, before;

    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    const int error = pthread_create(thread, NULL, run, arg);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error == 0 ? 0
                      : problem_set(p, PROBLEM_FAILED, "no_thread", "cannot start a thread: %s",
                                    strerror(error));
}

bool backup_target_is_own(const struct backup_target *t)
{
    return t->is_own;
}

void backup_target_cancel(struct backup_target *t, bool is_cancelled)
{
    t->is_cancelled = is_cancelled;
}

int target_cancelled(struct problem *p)
{
    return problem_set(p, PROBLEM_INTERRUPTED, "interrupted", "interrupted");
}

static uint64_t now_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * NS_IN_S + (uint64_t)now.tv_nsec;
}

static bool sleep_until(struct backup_target *t, uint64_t until_ns)
{
    for (uint64_t now = now_ns(); now < until_ns && !t->is_cancelled; now = now_ns()) {
        const uint64_t left_ms = (until_ns - now + NS_IN_MS - 1) / NS_IN_MS;
        sleep_ms(left_ms < NAP_MS ? left_ms : NAP_MS);
    }
    return !t->is_cancelled;
}

bool target_sleep(struct backup_target *t, uint64_t ms)
{
    return sleep_until(t, now_ns() + ms * NS_IN_MS);
}

/* Idle time earns credit for BURST_MS at most. */
static bool pace(struct backup_target *t, size_t len)
{
    if (t->rate == 0)
        return !t->is_cancelled;
    const uint64_t earliest = now_ns() - BURST_MS * NS_IN_MS;
    uint64_t before_ns = t->paced_until_ns, until_ns;
    do
        until_ns = (before_ns > earliest ? before_ns : earliest) + len * NS_IN_S / t->rate;
    while (!atomic_compare_exchange_weak(&t->paced_until_ns, &before_ns, until_ns));
    return sleep_until(t, until_ns);
}

bool target_sent(struct backup_target *t, size_t len)
{
    t->bytes_sent += len;
    return pace(t, len);
}

bool target_received(struct backup_target *t, size_t len)
{
    t->bytes_received += len;
    return pace(t, len);
}

/* ---- Calls ---- */

static bool word_is_valid(const char *word, size_t len)
{
    return len > 0 && word[0] != '.' &&
           strspn(word, "abcdefghijklmnopqrstuvwxyz0123456789.-") == len;
}

static bool file_is_valid(const char *name)
{
    const size_t len = strlen(name), first = strcspn(name, "/");

    return len < BACKUP_FILE_SIZE && word_is_valid(name, first) &&
           (first == len || word_is_valid(name + first + 1, len - first - 1));
}

int target_report(const struct backup_listing *l, const struct backup_listed *object,
                  struct problem *p)
{
    if (!file_is_valid(object->name) || strncmp(object->name, l->prefix, strlen(l->prefix)) != 0 ||
        strchr(object->name + strlen(l->prefix), '/') != NULL ||
        (l->after != NULL && strcmp(object->name, l->after) <= 0))
        return 0;
    return l->each(l->arg, object, p);
}

int backup_target_prepare(struct backup_target *t, struct problem *p)
{
    return t->ops->prepare(t, p);
}

int backup_target_put(struct backup_target *t, const char *name, struct slice data,
                      int64_t lock_until_s, struct problem *p)
{
    check(file_is_valid(name));
    return t->is_cancelled ? target_cancelled(p) : t->ops->put(t, name, data, lock_until_s, p);
}

int backup_target_get(struct backup_target *t, struct backup_range *range, struct problem *p)
{
    check(file_is_valid(range->name) && range->len > 0);
    range->received = 0;
    range->was_refused = false;
    return t->is_cancelled ? target_cancelled(p) : t->ops->get(t, range, p);
}

int backup_target_list(struct backup_target *t, const struct backup_listing *l, struct problem *p)
{
    check(strlen(l->prefix) < BACKUP_FILE_SIZE);
    return t->is_cancelled ? target_cancelled(p) : t->ops->list(t, l, p);
}

int backup_target_remove(struct backup_target *t, const char *name, const char *version,
                         struct problem *p)
{
    check(file_is_valid(name));
    return t->is_cancelled ? target_cancelled(p) : t->ops->remove(t, name, version, p);
}

int backup_target_lock(struct backup_target *t, const char *name, const char *version,
                       int64_t until_s, struct problem *p)
{
    check(file_is_valid(name));
    return t->is_cancelled ? target_cancelled(p) : t->ops->lock(t, name, version, until_s, p);
}

int backup_target_read_lock(struct backup_target *t, const char *name, const char *version,
                            int64_t *until_s, struct problem *p)
{
    check(file_is_valid(name));
    *until_s = 0;
    if (t->is_cancelled)
        return target_cancelled(p);
    return t->ops->read_lock != NULL ? t->ops->read_lock(t, name, version, until_s, p) : 0;
}
