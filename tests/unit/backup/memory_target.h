/* A target in memory, on which any call can fail or be held up. Targets can share their files. */

#ifndef TESTS_BACKUP_MEMORY_TARGET_H
#define TESTS_BACKUP_MEMORY_TARGET_H

#include <stdlib.h>

#include "backup/target/internal.h"
#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

struct memory_file {
    char name[BACKUP_FILE_SIZE];
    uint8_t *bytes;
    size_t len;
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

static inline int memory_moment(struct backup_target *t, struct problem *p)
{
    struct memory_target *m = memory_of(t);

    return m->hook != NULL ? m->hook(m, m->moments++, p) : 0;
}

static inline int memory_begin(struct backup_target *t, struct problem *p)
{
    t->requests++;
    return memory_moment(t, p);
}

static inline int memory_put(struct backup_target *t, const char *name, struct slice data,
                             int64_t lock_until_s, struct problem *p)
{
    struct memory *m = memory_of(t)->memory;

    check(lock_until_s == 0);
    if (memory_begin(t, p) < 0)
        return -1;
    check(data.len == 0 || memory_find(m, name) == NULL); /* nothing is overwritten */
    memory_write(m, name, data);
    target_sent(t, data.len);
    return memory_moment(t, p);
}

static inline int memory_get(struct backup_target *t, struct backup_range *range, struct problem *p)
{
    struct memory_target *m = memory_of(t);

    if (memory_begin(t, p) < 0)
        return -1;
    const struct memory_file *file = memory_find(m->memory, range->name);
    if (file == NULL)
        return backup_fail(p, BACKUP_MISSING, "%s is missing", range->name);
    if (range->offset < file->len) {
        const size_t left = file->len - range->offset;
        range->received = left < range->len ? left : range->len;
        memcpy(range->buf, file->bytes + range->offset, range->received);
        if (m->bad_downloads > 0 && m->bad_downloads-- > 0)
            *(uint8_t *)range->buf ^= 1;
    }
    target_received(t, range->received);
    return memory_moment(t, p);
}

/* The names are taken first, so that the callback may be held up while the files change. */
static inline int memory_list(struct backup_target *t, const struct backup_listing *l,
                              struct problem *p)
{
    const struct memory_target *m = memory_of(t);

    if (memory_begin(t, p) < 0)
        return -1;
    const size_t count = m->memory->count;
    struct memory_file *files = mem_zalloc(count * sizeof(*files));
    for (size_t i = 0; i < count; i++)
        files[i] = m->memory->files[i];
    int result = memory_moment(t, p);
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
    if (memory_begin(t, p) < 0)
        return -1;
    memory_remove(memory_of(t)->memory, name);
    return memory_moment(t, p);
}

static inline struct memory_target memory_target(struct memory *m)
{
    static const struct backup_target_ops ops = {.prepare = memory_begin,
                                                 .put = memory_put,
                                                 .get = memory_get,
                                                 .list = memory_list,
                                                 .remove = memory_delete};

    return (struct memory_target){.target = {.ops = &ops, .url = "memory"}, .memory = m};
}

#endif /* TESTS_BACKUP_MEMORY_TARGET_H */
