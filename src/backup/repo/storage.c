#include "backup/repo/storage.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

enum { COLLECTED_MAX = 1 << 18 };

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

void storage_read_start(struct storage *s, struct storage_read *read, struct file_id pack,
                        uint64_t offset, size_t len, void *buf)
{
    storage_name_pack(pack, read->name);
    read->range =
        (struct backup_range){.name = read->name, .offset = offset, .len = len, .buf = buf};
    read->call = (struct storage_call){.run = run_get, .arg = &read->range};
    storage_start(s, &read->call);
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
    *file = (struct stored_file){.version = mem_strdup(object->version),
                                 .size = object->size,
                                 .written_s = object->written_s};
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

int storage_read_judged(struct storage *s, struct storage_read *read, storage_judge *judge,
                        void *arg, struct problem *p)
{
    if (storage_wait(s, &read->call, p) == 0 && judge(arg, &read->range, p) == 0)
        return 0;
    return storage_recover(s, &read->range, judge, arg, p);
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
