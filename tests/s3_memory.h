/*
 * Buckets for the S3 gateway without a cluster: metadata in an SQLite database in memory, by the
 * very functions that an owner runs; contents in memory too. Answers come in a shuffled order, as a
 * cluster may give them, and requests and replies travel as bytes.
 *
 * For bench/s3/bench_gw_s3_memory.c.
 */

#ifndef TESTS_S3_MEMORY_H
#define TESTS_S3_MEMORY_H

#include <errno.h>
#include <sqlite3.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/pool.h"
#include "base/prng.h"
#include "base/text.h"
#include "gw/s3/s3.h"
#include "meta/level.h"
#include "volume/bucket/pins.h"

enum {
    S3_MEMORY_BLOCK = 256 << 10,
    S3_MEMORY_VOLUME = 7,
    S3_MEMORY_CLEAN_EVERY = 64, /* requests */
};

struct s3_memory_block {
    struct hash_link link; /* number of the content << 20 | of the block */
    uint8_t data[S3_MEMORY_BLOCK];
};

struct s3_memory_job { /* one of them */
    struct s3_meta *meta;
    struct s3_ticket *ticket;
    struct volume_io *io;
};

struct s3_memory {
    struct s3_backend backend; /* first */
    struct loop *loop;
    struct task task;
    struct prng prng;
    struct s3_memory_job *jobs;
    uint32_t jobs_count, jobs_room;
    sqlite3 *db;
    struct buckets *buckets;
    uint64_t ticket_last;
    struct hash blocks;      /* of contents */
    uint64_t stored_bytes;   /* written: holes are not */
    uint32_t delay_ms;       /* before anything is answered */
    uint32_t refused_one_in; /* moves of bytes, as by a new owner; 0: none */
    struct pins pins;
    struct loop_timer timer;
    struct s3_key key;
    uint8_t replies[BUCKET_REPLY_MAX];
    uint8_t request[BUCKET_CONFIGURE_MAX], reply[BUCKET_REPLY_MAX + 1024];
};

static void s3_memory_sql(struct s3_memory *m, const char *sql)
{
    check(sqlite3_exec(m->db, sql, NULL, NULL, NULL) == SQLITE_OK);
}

/* ---- Bytes ---- */

static uint8_t *s3_memory_block(struct s3_memory *m, uint64_t file, uint64_t number)
{
    struct hash_link *link = hash_find(&m->blocks, file << 20 | number);

    if (link == NULL) {
        struct s3_memory_block *b = mem_zalloc(sizeof(*b));
        hash_insert(&m->blocks, &b->link, file << 20 | number);
        link = &b->link;
    }
    return container_of(link, struct s3_memory_block, link)->data;
}

static void s3_memory_move(struct s3_memory *m, struct volume_io *io)
{
    check(io->file != 0 && io->len > 0 && (uintptr_t)io->buf % 4096 == 0);
    if (m->refused_one_in > 0 && prng_below(&m->prng, m->refused_one_in) == 0) {
        io->result = -EKEYREVOKED;
        io->done(io);
        return;
    }
    for (uint64_t done = 0, len; done < io->len; done += len) {
        uint64_t at = io->offset + done, skip = at % S3_MEMORY_BLOCK;
        uint8_t *data = s3_memory_block(m, io->file, at / S3_MEMORY_BLOCK) + skip;
        uint8_t *buf = (uint8_t *)io->buf + done;

        len = S3_MEMORY_BLOCK - skip < io->len - done ? S3_MEMORY_BLOCK - skip : io->len - done;
        memcpy(io->kind == CLIENT_READ ? buf : data, io->kind == CLIENT_READ ? data : buf, len);
    }
    if (io->kind == CLIENT_WRITE)
        m->stored_bytes += io->len;
    io->result = 0;
    io->done(io);
}

static void s3_memory_drop(struct s3_memory *m, uint64_t file, uint64_t len)
{
    for (uint64_t number = 0; number * S3_MEMORY_BLOCK < len; number++) {
        struct hash_link *link = hash_find(&m->blocks, file << 20 | number);
        if (link == NULL)
            continue;
        hash_remove(&m->blocks, link);
        free(container_of(link, struct s3_memory_block, link));
    }
}

/* ---- Metadata ---- */

/* As an owner does between requests. */
static void s3_memory_clean(struct s3_memory *m, int64_t now_ns)
{
    const struct ages now = {.now_ns = now_ns};
    struct dead_extent extent;
    bool has_more;

    check(buckets_clean(m->buckets, now, &has_more) == 0);
    for (int i = 0; i < S3_MEMORY_CLEAN_EVERY; i++) {
        check(buckets_garbage_from(m->buckets, now, 1, &extent) == 0);
        if (extent.file == 0 || extent.is_held)
            break;
        s3_memory_drop(m, extent.file, extent.end);
        check(buckets_garbage_done(m->buckets, extent.file) == 0);
    }
}

static void s3_memory_answer(struct s3_memory *m, struct s3_meta *a)
{
    struct bucket_request req;
    struct bucket_reply reply;
    size_t len = bucket_request_encode(&a->request, m->request, sizeof(m->request));

    check(len > 0);
    check(bucket_request_decode((struct slice){m->request, len}, &req) == 0);
    req.now_ns = req.stamp_ns = (int64_t)loop_wall_ms(m->loop) * 1000000;
    req.ticket = a->ticket;
    req.guarded_ms = INT64_MAX; /* nothing rolls memory back */
    buckets_set_time(m->buckets, req.now_ns / 1000000, 24 * 3600);
    req.ticket_now = ++m->ticket_last;
    s3_memory_sql(m, "BEGIN");
    check(buckets_execute(m->buckets, &req, &reply, m->replies) == 0);
    len = bucket_reply_encode(&reply, m->reply, sizeof(m->reply)); /* before cleaning reuses it */
    if (m->ticket_last % S3_MEMORY_CLEAN_EVERY == 0)
        s3_memory_clean(m, req.now_ns);
    s3_memory_sql(m, "COMMIT");
    check(len > 0 && len <= a->memory_size);
    memcpy(a->memory, m->reply, len);
    check(bucket_reply_decode((struct slice){a->memory, len}, &a->reply) == 0);
    a->result = 0;
    a->done(a);
}

/* ---- The backend ---- */

static int s3_memory_find_key(struct s3_backend *b, const char *access, struct s3_key *out)
{
    *out = ((struct s3_memory *)b)->key;
    if (access == NULL) {
        out->access[0] = out->secret[0] = '\0';
        str_copy(out->user, sizeof(out->user), BUCKET_STRANGER);
    }
    return access == NULL || strcmp(access, out->access) == 0 ? 0 : -ENOENT;
}

static void s3_memory_wake(struct s3_memory *m)
{
    if (m->delay_ms == 0)
        loop_wake(m->loop, &m->task);
    else if (!loop_timer_is_running(&m->timer))
        loop_timer_start(m->loop, &m->timer, loop_now(m->loop) + m->delay_ms * NS_PER_MS);
}

static void s3_memory_add(struct s3_memory *m, struct s3_memory_job job)
{
    if (m->jobs_count == m->jobs_room) {
        m->jobs_room = 2 * m->jobs_room + 64;
        m->jobs = mem_realloc(m->jobs, m->jobs_room * sizeof(*m->jobs));
    }
    m->jobs[m->jobs_count++] = job;
    s3_memory_wake(m);
}

static void s3_memory_ask(struct s3_backend *b, struct s3_meta *a)
{
    check(a->volume == S3_MEMORY_VOLUME);
    s3_memory_add((struct s3_memory *)b, (struct s3_memory_job){.meta = a});
}

static void s3_memory_draw(struct s3_backend *b, struct s3_ticket *t)
{
    t->before = ((struct s3_memory *)b)->ticket_last;
    s3_memory_add((struct s3_memory *)b, (struct s3_memory_job){.ticket = t});
}

static void s3_memory_give(struct s3_memory *m, struct s3_ticket *t)
{
    t->result = 0;
    t->number = ++m->ticket_last;
    t->done(t);
}

static void s3_memory_submit(struct s3_backend *b, struct volume_io *io)
{
    check(io->volume == S3_MEMORY_VOLUME);
    s3_memory_add((struct s3_memory *)b, (struct s3_memory_job){.io = io});
}

static void s3_memory_on_timer(struct loop_timer *timer)
{
    struct s3_memory *m = container_of(timer, struct s3_memory, timer);

    loop_wake(m->loop, &m->task);
}

static void s3_memory_step(struct task *task)
{
    struct s3_memory *m = container_of(task, struct s3_memory, task);

    if (m->jobs_count == 0)
        return;
    uint64_t i = prng_below(&m->prng, m->jobs_count);
    struct s3_memory_job job = m->jobs[i];
    m->jobs[i] = m->jobs[--m->jobs_count];
    if (job.meta != NULL)
        s3_memory_answer(m, job.meta);
    else if (job.ticket != NULL)
        s3_memory_give(m, job.ticket);
    else
        s3_memory_move(m, job.io);
    if (m->jobs_count > 0)
        s3_memory_wake(m);
}

static struct s3_memory *s3_memory_create(struct loop *loop)
{
    struct s3_memory *m = mem_zalloc(sizeof(*m));

    m->backend = (struct s3_backend){.find_key = s3_memory_find_key,
                                     .ask = s3_memory_ask,
                                     .draw = s3_memory_draw,
                                     .submit = s3_memory_submit};
    m->loop = loop;
    m->key = (struct s3_key){"memory",
                             "the-secret-of-memory",
                             "someone",
                             S3_MEMORY_VOLUME,
                             .volumes = {1, {S3_MEMORY_VOLUME}},
                             .master = {true, true, {1}}};
    prng_init(&m->prng, 1);
    task_init(&m->task, s3_memory_step);
    loop_timer_init(&m->timer, s3_memory_on_timer);
    hash_init(&m->blocks, 1 << 16);
    check(sqlite3_open(":memory:", &m->db) == SQLITE_OK);
    s3_memory_sql(m, "BEGIN");
    check(buckets_format(m->db) == 0);
    s3_memory_sql(m, "COMMIT");
    check(buckets_open(m->db, &m->buckets) == 0);
    check(buckets_upgrade(m->buckets, META_LEVEL_LAST) == 0);
    pins_init(&m->pins);
    buckets_set_pins(m->buckets, &m->pins);
    return m;
}

/* The loop is dead. */
static void s3_memory_free(struct s3_memory *m)
{
    for (uint64_t i = 0; i <= m->blocks.mask; i++) {
        struct hash_link *next;
        for (struct hash_link *l = m->blocks.buckets[i]; l != NULL; l = next) {
            struct s3_memory_block *b = container_of(l, struct s3_memory_block, link);
            next = l->next;
            free(b);
        }
    }
    hash_deinit(&m->blocks);
    task_cancel(&m->task);
    buckets_close(m->buckets);
    pins_deinit(&m->pins);
    sqlite3_close(m->db);
    free(m->jobs);
    free(m);
}

#endif /* TESTS_S3_MEMORY_H */
