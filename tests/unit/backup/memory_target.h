/*
 * A target in memory, on which any call can fail or be held up. Targets can share their files.
 *
 * Calls come from many threads, in any order. They take effect one at a time, so a hook that waits
 * freezes the whole target, and needs no lock of its own.
 */

#ifndef TESTS_BACKUP_MEMORY_TARGET_H
#define TESTS_BACKUP_MEMORY_TARGET_H

#include <stdlib.h>

#include "backup/repo/internal.h"
#include "backup/target/internal.h"
#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

struct memory_file {
    char name[BACKUP_FILE_SIZE];
    uint8_t *bytes;
    size_t len;
    int64_t locked_until_s; /* recorded, but not enforced */
};

struct memory {
    struct memory_file *files;
    size_t count;
};

struct memory_target {
    struct backup_target target;
    struct memory *memory;
    /* Optional: called before each call takes effect, and after, with ever higher numbers. -1 fails it. */
    int (*hook)(struct memory_target *t, uint64_t moment, struct problem *p);
    void *arg;
    uint64_t moments;
    /* Optional: called first for each file's request, on many threads at once. -1 fails it. */
    int (*gate)(struct memory_target *t, const char *name, struct problem *p);
    pthread_mutex_t mutex;
    const char *hides;      /* listings lack the names that begin so */
    uint32_t bad_downloads; /* so many of the next downloads have a flipped byte */
};

static inline struct memory_file *memory_find(const struct memory *m, const char *name)
{
    for (size_t i = 0; i < m->count; i++) {
        if (strcmp(m->files[i].name, name) == 0)
            return &m->files[i];
    }
    return NULL;
}

static inline void memory_remove(struct memory *m, const char *name)
{
    struct memory_file *file = memory_find(m, name);

    if (file != NULL) {
        check(m->files != NULL);
        free(file->bytes);
        *file = m->files[--m->count];
    }
}

static inline void memory_write(struct memory *m, const char *name, struct slice data)
{
    struct memory_file file = {.bytes = mem_zalloc(data.len), .len = data.len};

    check(str_copy(file.name, sizeof(file.name), name));
    memcpy(file.bytes, data.base, data.len);
    memory_remove(m, name);
    m->files = mem_realloc(m->files, (m->count + 1) * sizeof(file));
    m->files[m->count++] = file;
}

static inline struct memory memory_copy(const struct memory *m)
{
    struct memory copy = {0};

    for (size_t i = 0; i < m->count; i++)
        memory_write(&copy, m->files[i].name, (struct slice){m->files[i].bytes, m->files[i].len});
    return copy;
}

static inline void memory_free(struct memory *m)
{
    for (size_t i = 0; i < m->count; i++)
        free(m->files[i].bytes);
    free(m->files);
    *m = (struct memory){0};
}

static inline uint64_t memory_bytes(const struct memory *m)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < m->count; i++)
        sum += m->files[i].len;
    return sum;
}

/* ---- The target ---- */

static inline struct memory_target *memory_of(struct backup_target *t)
{
    return container_of(t, struct memory_target, target);
}

/* Guards the files of all targets. It is taken after a target's mutex, and released for its hook. */
static pthread_mutex_t memory_files_mutex = PTHREAD_MUTEX_INITIALIZER;

static inline int memory_moment(struct backup_target *t, struct problem *p)
{
    struct memory_target *m = memory_of(t);

    if (m->hook == NULL)
        return 0;
    pthread_mutex_unlock(&memory_files_mutex);
    const int result = m->hook(m, m->moments++, p);
    pthread_mutex_lock(&memory_files_mutex);
    return result;
}

static inline int memory_end(struct backup_target *t, int result)
{
    pthread_mutex_unlock(&memory_files_mutex);
    pthread_mutex_unlock(&memory_of(t)->mutex);
    return result;
}

/* After a success, the call has both mutexes until memory_end(). */
static inline int memory_begin(struct backup_target *t, const char *name, struct problem *p)
{
    struct memory_target *m = memory_of(t);

    t->requests++;
    if (name != NULL && m->gate != NULL && m->gate(m, name, p) < 0)
        return -1;
    pthread_mutex_lock(&m->mutex);
    pthread_mutex_lock(&memory_files_mutex);
    return memory_moment(t, p) < 0 ? memory_end(t, -1) : 0;
}

static inline int memory_prepare(struct backup_target *t, struct problem *p)
{
    return memory_begin(t, NULL, p) < 0 ? -1 : memory_end(t, 0);
}

static inline int memory_put(struct backup_target *t, const char *name, struct slice data,
                             int64_t lock_until_s, struct problem *p)
{
    struct memory *m = memory_of(t)->memory;

    if (memory_begin(t, name, p) < 0)
        return -1;
    /* K1: only a damaged marker, or its copy, is written again. */
    check(data.len == 0 || memory_find(m, name) == NULL || strcmp(name, MARKER_NAME) == 0 ||
          strcmp(name, MARKER_COPY_NAME) == 0);
    memory_write(m, name, data);
    memory_find(m, name)->locked_until_s = lock_until_s;
    target_sent(t, data.len);
    return memory_end(t, memory_moment(t, p));
}

static inline int memory_get(struct backup_target *t, struct backup_range *range, struct problem *p)
{
    struct memory_target *m = memory_of(t);

    if (memory_begin(t, range->name, p) < 0)
        return -1;
    const struct memory_file *file = memory_find(m->memory, range->name);
    if (file == NULL)
        return memory_end(t, backup_fail(p, BACKUP_MISSING, "%s is missing", range->name));
    if (range->offset < file->len) {
        const size_t left = file->len - range->offset;
        range->received = left < range->len ? left : range->len;
        memcpy(range->buf, file->bytes + range->offset, range->received);
        if (m->bad_downloads > 0 && m->bad_downloads-- > 0)
            *(uint8_t *)range->buf ^= 1;
    }
    target_received(t, range->received);
    return memory_end(t, memory_moment(t, p));
}

static inline int memory_compare(const void *a, const void *b)
{
    return strcmp(((const struct memory_file *)a)->name, ((const struct memory_file *)b)->name);
}

/*
 * The names are taken first, so that the callback may be held up while the files change. They come in
 * ascending order only if any file is locked: locks need S3, which promises that order.
 */
static inline int memory_list(struct backup_target *t, const struct backup_listing *l,
                              struct problem *p)
{
    const struct memory_target *m = memory_of(t);
    bool is_sorted = false;

    if (memory_begin(t, NULL, p) < 0)
        return -1;
    const size_t count = m->memory->count;
    struct memory_file *files = mem_zalloc(count * sizeof(*files));
    for (size_t i = 0; i < count; i++) {
        files[i] = m->memory->files[i];
        is_sorted |= files[i].locked_until_s != 0;
    }
    int result = memory_end(t, memory_moment(t, p));
    if (is_sorted)
        qsort(files, count, sizeof(*files), memory_compare);
    for (const struct memory_file *f = files; f < files + count && result == 0; f++) {
        if (m->hides == NULL || strncmp(f->name, m->hides, strlen(m->hides)) != 0)
            result = target_report(l, &(struct backup_listed){f->name, "", f->len, 0}, p);
    }
    free(files);
    return result;
}

static inline int memory_delete(struct backup_target *t, const char *name, const char *version,
                                struct problem *p)
{
    (void)version;
    if (memory_begin(t, name, p) < 0)
        return -1;
    memory_remove(memory_of(t)->memory, name);
    return memory_end(t, memory_moment(t, p));
}

static inline int memory_lock(struct backup_target *t, const char *name, const char *version,
                              int64_t until_s, struct problem *p)
{
    (void)version;
    if (memory_begin(t, name, p) < 0)
        return -1;
    memory_find(memory_of(t)->memory, name)->locked_until_s = until_s;
    return memory_end(t, memory_moment(t, p));
}

static inline struct memory_target memory_target(struct memory *m)
{
    static const struct backup_target_ops ops = {.prepare = memory_prepare,
                                                 .put = memory_put,
                                                 .get = memory_get,
                                                 .list = memory_list,
                                                 .remove = memory_delete,
                                                 .lock = memory_lock};

    return (struct memory_target){
        .target = {.ops = &ops, .url = "memory"}, .memory = m, .mutex = PTHREAD_MUTEX_INITIALIZER};
}

#endif /* TESTS_BACKUP_MEMORY_TARGET_H */
