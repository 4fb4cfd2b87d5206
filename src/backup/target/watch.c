/*
 * Gives a deadline to the calls of a target that can hang in the kernel, as a directory does on a
 * hard NFS mount without its server.
 *
 * Nothing interrupts such a system call. So each call runs on a thread of its own, and the caller
 * *abandons* that thread when the target is cancelled, or has made no progress for too long. The
 * thread may wake at any later time. It therefore works on copies of its arguments, and reaches the
 * caller's memory only under the call's mutex, if it was not abandoned. A late write or deletion is
 * harmless, like that of a frozen run (../README.md).
 */

#include "backup/target/internal.h"

#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

enum { NAP_NS = 50000000, NAPS_PER_S = 20 };

enum watched_kind { WATCHED_PREPARE, WATCHED_PUT, WATCHED_GET, WATCHED_LIST, WATCHED_REMOVE };

/* The caller frees it, or the thread if it was abandoned. */
struct watched_call {
    struct backup_target *target;
    enum watched_kind kind;
    char name[BACKUP_FILE_SIZE]; /* or a listing's prefix */
    struct slice data;
    int64_t lock_until_s;
    struct backup_range range;
    const struct backup_listing *listing;
    int result;
    struct problem problem;

    pthread_mutex_t mutex;
    pthread_cond_t ended;
    uint64_t entries; /* listed so far */
    bool has_ended, is_abandoned, is_overdue;
};

static _Thread_local struct watched_call *current;

static void call_free(struct watched_call *c)
{
    pthread_mutex_destroy(&c->mutex);
    pthread_cond_destroy(&c->ended);
    free(c);
}

/* The target is closed by its last user: the owner, or an abandoned thread. */
static void watched_close(struct backup_target *t)
{
    if (atomic_fetch_sub(&t->watch.users, 1) == 1)
        t->watch.ops->close(t);
}

/* ---- On the call's thread ---- */

bool target_watched_copy(void *to, const void *from, size_t len)
{
    pthread_mutex_lock(&current->mutex);
    const bool is_wanted = !current->is_abandoned;
    if (is_wanted)
        memcpy(to, from, len);
    pthread_mutex_unlock(&current->mutex);
    return is_wanted;
}

static int on_entry(void *arg, const struct backup_listed *object, struct problem *p)
{
    struct watched_call *c = arg;

    pthread_mutex_lock(&c->mutex);
    const int result = c->is_abandoned ? target_cancelled(p) : target_report(c->listing, object, p);
    c->entries++;
    pthread_mutex_unlock(&c->mutex);
    return result;
}

static int perform(struct watched_call *c, struct problem *p)
{
    struct backup_target *t = c->target;
    const struct backup_target_ops *ops = t->watch.ops;

    switch (c->kind) {
    case WATCHED_PREPARE:
        return ops->prepare(t, p);
    case WATCHED_PUT:
        return ops->put(t, c->name, c->data, c->lock_until_s, p);
    case WATCHED_GET:
        return ops->get(t, &c->range, p);
    case WATCHED_LIST:
        return ops->list(t, &(struct backup_listing){.prefix = c->name, .each = on_entry, .arg = c},
                         p);
    case WATCHED_REMOVE:
        return ops->remove(t, c->name, NULL, p);
    }
    never("a call of no kind");
}

static void *call_main(void *arg)
{
    struct watched_call *c = current = arg;
    struct backup_target *t = c->target;

    c->result = perform(c, &c->problem);
    pthread_mutex_lock(&c->mutex);
    const bool is_abandoned = c->is_abandoned;
    c->has_ended = true;
    pthread_cond_signal(&c->ended);
    pthread_mutex_unlock(&c->mutex);
    if (is_abandoned) {
        t->watch.overdue -= c->is_overdue;
        call_free(c);
        watched_close(t);
    }
    return NULL;
}

/* ---- On the caller's thread ---- */

static int overdue(const struct backup_target *t, struct problem *p)
{
    backup_fail(p, BACKUP_UNREACHABLE, "%.200s does not answer", t->url);
    problem_why(p, "a call to its file system has made no progress for %u s", t->watch.timeout_s);
    problem_action(p, "check the directory's mount, and its file server or disk");
    return -1;
}

static void nap(struct watched_call *c)
{
    struct timespec until;

    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += NAP_NS;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_cond_timedwait(&c->ended, &c->mutex, &until);
}

/*
 * Returns false if it has abandoned the call. The progress of other calls counts, since they share
 * the link and the rate limit. Naps are counted instead of time, so a stopped process is not overdue.
 */
static bool await_end(struct watched_call *c)
{
    struct backup_target *t = c->target;
    uint64_t seen = 0, idle_naps = 0;

    pthread_mutex_lock(&c->mutex);
    while (!c->has_ended && !c->is_overdue && !t->is_cancelled) {
        nap(c);
        const uint64_t progress = t->bytes_sent + t->bytes_received + c->entries;
        idle_naps = progress == seen ? idle_naps + 1 : 0;
        seen = progress;
        c->is_overdue = idle_naps > (uint64_t)t->watch.timeout_s * NAPS_PER_S;
    }
    const bool has_ended = c->has_ended;
    if (!has_ended) {
        c->is_abandoned = true;
        t->watch.users++;
        t->watch.overdue += c->is_overdue;
    }
    pthread_mutex_unlock(&c->mutex);
    return has_ended;
}

/* `call` has the kind and the arguments. It gets the result of a read. */
static int watch(struct backup_target *t, const char *name, struct watched_call *call,
                 struct problem *p)
{
    pthread_condattr_t monotonic;
    pthread_t thread;

    if (t->watch.overdue > 0) /* Each further call would only wait as long again. */
        return overdue(t, p);
    struct watched_call *c = mem_zalloc(sizeof(*c));
    *c = *call;
    c->target = t;
    check(str_copy(c->name, sizeof(c->name), name));
    c->range.name = c->name;
    c->range.version = NULL;
    pthread_mutex_init(&c->mutex, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&c->ended, &monotonic);
    pthread_condattr_destroy(&monotonic);
    if (backup_target_start_thread(&thread, call_main, c, p) < 0) {
        call_free(c);
        return -1;
    }
    if (!await_end(c)) {
        pthread_detach(thread);
        return t->is_cancelled ? target_cancelled(p) : overdue(t, p);
    }
    pthread_join(thread, NULL);
    const int result = c->result;
    if (result < 0)
        *p = c->problem;
    call->range.received = c->range.received;
    call_free(c);
    return result;
}

static int watched_prepare(struct backup_target *t, struct problem *p)
{
    return watch(t, "", &(struct watched_call){.kind = WATCHED_PREPARE}, p);
}

static int watched_put(struct backup_target *t, const char *name, struct slice data,
                       int64_t lock_until_s, struct problem *p)
{
    struct watched_call call = {.kind = WATCHED_PUT, .data = data, .lock_until_s = lock_until_s};

    return watch(t, name, &call, p);
}

static int watched_get(struct backup_target *t, struct backup_range *range, struct problem *p)
{
    struct watched_call call = {.kind = WATCHED_GET, .range = *range};
    const int result = watch(t, range->name, &call, p);

    range->received = call.range.received;
    return result;
}

static int watched_list(struct backup_target *t, const struct backup_listing *l, struct problem *p)
{
    return watch(t, l->prefix, &(struct watched_call){.kind = WATCHED_LIST, .listing = l}, p);
}

static int watched_remove(struct backup_target *t, const char *name, const char *version,
                          struct problem *p)
{
    (void)version;
    return watch(t, name, &(struct watched_call){.kind = WATCHED_REMOVE}, p);
}

void target_watch(struct backup_target *t, uint32_t timeout_s)
{
    t->watch.ops = t->ops;
    t->watch.timeout_s = timeout_s;
    t->watch.users = 1;
    t->watch.calls = *t->ops;
    t->watch.calls.prepare = watched_prepare;
    t->watch.calls.put = watched_put;
    t->watch.calls.get = watched_get;
    t->watch.calls.list = watched_list;
    t->watch.calls.remove = watched_remove;
    t->watch.calls.close = watched_close;
    t->ops = &t->watch.calls;
}
