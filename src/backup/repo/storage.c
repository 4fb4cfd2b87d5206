#include "backup/repo/storage.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

enum { COLLECTED_MAX = 1 << 18 };

/* ---- The other thread ---- */

static void take_turn(sem_t *turn)
{
    while (sem_wait(turn) != 0)
        check(errno == EINTR);
}

static void *storage_main(void *arg)
{
    struct storage *s = arg;

    for (take_turn(&s->started); s->running != NULL; take_turn(&s->started)) {
        struct storage_call *call = s->running;
        call->result = call->run(s->target, call->arg, &call->problem);
        check(eventfd_write(s->done, 1) == 0);
        sem_post(&s->ended);
    }
    return NULL;
}

/* Signals are the caller's business, and the thread inherits this mask. Returns an errno. */
static int start_thread(struct storage *s)
{
    sigset_t all, before;

    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    const int error = pthread_create(&s->thread, NULL, storage_main, s);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error;
}

int storage_init(struct storage *s, const struct backup_repo_config *config, struct problem *p)
{
    *s = (struct storage){.target = config->target, .await = config->await, .arg = config->arg};
    sem_init(&s->started, 0, 0);
    sem_init(&s->ended, 0, 0);
    s->done = eventfd(0, EFD_CLOEXEC);
    const int error = s->done < 0 ? errno : start_thread(s);
    s->has_thread = error == 0;
    return s->has_thread ? 0
                         : problem_set(p, PROBLEM_FAILED, "no_thread", "cannot start a thread: %s",
                                       strerror(error));
}

void storage_deinit(struct storage *s)
{
    check(s->running == NULL);
    sem_post(&s->started);
    if (s->has_thread)
        pthread_join(s->thread, NULL);
    if (s->done >= 0)
        close(s->done);
    sem_destroy(&s->started);
    sem_destroy(&s->ended);
}

static void finish_running(struct storage *s)
{
    eventfd_t count;

    if (s->running == NULL)
        return;
    if (s->await != NULL && s->await(s->arg, s->done, &s->interruption) < 0) {
        s->is_interrupted = true;
        backup_target_cancel(s->target, true);
    }
    take_turn(&s->ended);
    check(eventfd_read(s->done, &count) == 0);
    if (s->is_interrupted)
        backup_target_cancel(s->target, false);
    s->running = NULL;
}

void storage_start(struct storage *s, struct storage_call *call)
{
    finish_running(s);
    if (s->is_interrupted)
        return;
    s->running = call;
    sem_post(&s->started);
}

int storage_wait(struct storage *s, struct storage_call *call, struct problem *p)
{
    if (s->running == call)
        finish_running(s);
    if (!s->is_interrupted && call->result == 0)
        return 0;
    *p = s->is_interrupted ? s->interruption : call->problem;
    return -1;
}

int storage_do(struct storage *s, int (*run)(struct backup_target *t, void *arg, struct problem *p),
               void *arg, struct problem *p)
{
    struct storage_call call = {.run = run, .arg = arg};

    storage_start(s, &call);
    return storage_wait(s, &call, p);
}

/* ---- Single requests ---- */

struct put {
    const char *name;
    struct slice data;
    int64_t lock_until_s;
};

static int run_put(struct backup_target *t, void *arg, struct problem *p)
{
    const struct put *put = arg;

    return backup_target_put(t, put->name, put->data, put->lock_until_s, p);
}

int storage_put(struct storage *s, const char *name, struct slice data, int64_t lock_until_s,
                struct problem *p)
{
    return storage_do(s, run_put, &(struct put){name, data, lock_until_s}, p);
}

static int run_get(struct backup_target *t, void *range, struct problem *p)
{
    return backup_target_get(t, range, p);
}

int storage_get(struct storage *s, struct backup_range *range, struct problem *p)
{
    return storage_do(s, run_get, range, p);
}

static int run_list(struct backup_target *t, void *listing, struct problem *p)
{
    return backup_target_list(t, listing, p);
}

int storage_list(struct storage *s, struct backup_listing *listing, struct problem *p)
{
    return storage_do(s, run_list, listing, p);
}

/* ---- Listings in memory ---- */

static int collect(void *arg, const struct backup_listed *object, struct problem *p)
{
    struct stored_files *files = arg;

    if (files->count == COLLECTED_MAX)
        return backup_fail(p, BACKUP_LIMIT, "the repository has more than %d files of runs",
                           COLLECTED_MAX);
    if (files->count == files->capacity) {
        files->capacity = 2 * files->capacity + 16;
        files->at = mem_realloc(files->at, files->capacity * sizeof(*files->at));
    }
    struct stored_file *file = &files->at[files->count++];
    *file = (struct stored_file){.version = mem_strdup(object->version), .size = object->size};
    check(str_copy(file->name, sizeof(file->name), object->name));
    return 0;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct stored_file *)a)->name, ((const struct stored_file *)b)->name);
}

int storage_collect(struct storage *s, const char *prefix, const char *after,
                    struct stored_files *out, struct problem *p)
{
    *out = (struct stored_files){0};
    if (storage_list(s, &(struct backup_listing){prefix, after, collect, out}, p) < 0) {
        storage_forget(out);
        return -1;
    }
    if (out->count > 1)
        qsort(out->at, out->count, sizeof(*out->at), compare_names);
    return 0;
}

void storage_forget(struct stored_files *files)
{
    for (size_t i = 0; i < files->count; i++)
        free(files->at[i].version);
    free(files->at);
    *files = (struct stored_files){0};
}

/* ---- Reading past a bad version ---- */

int storage_recover(struct storage *s, struct backup_range *range, storage_judge *judge, void *arg,
                    struct problem *p)
{
    struct stored_files files;
    int result = -1;

    if (!backup_error_is_loss(p) || storage_collect(s, range->name, NULL, &files, p) < 0)
        return -1;
    for (size_t i = 0; i < files.count && result < 0 && backup_error_is_loss(p); i++) {
        if (strcmp(files.at[i].name, range->name) != 0)
            continue;
        range->version = files.at[i].version;
        result = storage_get(s, range, p) < 0 ? -1 : judge(arg, range, p);
    }
    range->version = NULL;
    storage_forget(&files);
    return result;
}

int storage_get_judged(struct storage *s, struct backup_range *range, storage_judge *judge,
                       void *arg, struct problem *p)
{
    if (storage_get(s, range, p) == 0 && judge(arg, range, p) == 0)
        return 0;
    return storage_recover(s, range, judge, arg, p);
}

int storage_damaged(const struct storage *s, const char *name, const char *why, struct problem *p)
{
    backup_fail(p, BACKUP_DAMAGED, "%s in %.200s is damaged", name, s->target->url);
    problem_why(p, "%s", why);
    return -1;
}
