/*
 * A volume for the NFS gateway without a cluster: metadata in an SQLite database in memory, by the
 * very functions that an owner runs; files' bytes in memory too. Answers come in a shuffled order,
 * as a cluster may give them, and requests and replies travel as bytes.
 *
 * For bench/nfs/bench_gw_nfs_memory.c and tests/unit/gw/test_gw_nfs.c.
 */

#ifndef TESTS_NFS_MEMORY_H
#define TESTS_NFS_MEMORY_H

#include <errno.h>
#include <sqlite3.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/pool.h"
#include "base/prng.h"
#include "base/text.h"
#include "gw/nfs/nfs.h"
#include "meta/level.h"

enum {
    NFS_MEMORY_VOLUME = 7,
    NFS_MEMORY_DONE = 4096,
    NFS_MEMORY_PIECE = 64 << 10,
    NFS_MEMORY_GARBAGE_S = 10, /* a removed file's bytes stay so long: nothing takes longer here */
};

/* Files may be 16 TiB long, so there is only what was written of them. */
struct nfs_memory_piece {
    struct hash_link link; /* by file and place */
    uint8_t data[NFS_MEMORY_PIECE];
};

/* A request that changed something, and what was answered. */
struct nfs_memory_done {
    uint64_t client, id;
    uint8_t *reply;
    size_t len;
};

struct nfs_memory_job {
    struct nfs_meta *meta; /* or io */
    struct volume_io *io;
};

struct nfs_memory {
    struct nfs_backend backend; /* first */
    struct loop *loop;
    struct task task;
    struct prng prng;
    struct nfs_memory_job jobs[4096];
    uint32_t jobs_count;
    sqlite3 *db;
    struct fs *fs;
    struct hash pieces;
    struct nfs_memory_done done[NFS_MEMORY_DONE]; /* a ring */
    uint32_t done_next, repeated_count, requests_count;
    struct nfs_export export;
    uint8_t fs_memory[FS_REPLY_MAX];
    uint8_t request[FS_REQUEST_MAX], reply[FS_REPLY_MAX + 1024];
};

static void nfs_memory_sql(struct nfs_memory *m, const char *sql)
{
    check(sqlite3_exec(m->db, sql, NULL, NULL, NULL) == SQLITE_OK);
}

/* ---- Bytes ---- */

static uint64_t nfs_memory_key(uint64_t file, uint64_t offset)
{
    static_assert(FS_SIZE_MAX / NFS_MEMORY_PIECE <= UINT64_C(1) << 28, "a place has 28 bits");
    return file << 28 | offset / NFS_MEMORY_PIECE;
}

/* `make`: or a new one. */
static uint8_t *nfs_memory_find(struct nfs_memory *m, uint64_t file, uint64_t offset, bool make)
{
    uint64_t key = nfs_memory_key(file, offset);
    struct hash_link *link = hash_find(&m->pieces, key);

    if (link == NULL && !make)
        return NULL;
    if (link == NULL) {
        link = &((struct nfs_memory_piece *)mem_zalloc(sizeof(struct nfs_memory_piece)))->link;
        hash_insert(&m->pieces, link, key);
    }
    return container_of(link, struct nfs_memory_piece, link)->data + offset % NFS_MEMORY_PIECE;
}

static uint64_t nfs_memory_to_end(uint64_t offset, uint64_t end)
{
    uint64_t len = NFS_MEMORY_PIECE - offset % NFS_MEMORY_PIECE;

    return len < end - offset ? len : end - offset;
}

static void nfs_memory_zero(struct nfs_memory *m, uint64_t file, uint64_t from, uint64_t end)
{
    for (uint64_t i = 0; i <= m->pieces.mask; i++) {
        for (struct hash_link *l = m->pieces.buckets[i]; l != NULL; l = l->next) {
            uint64_t at = (l->key & ((1 << 28) - 1)) * NFS_MEMORY_PIECE;
            if (l->key >> 28 != file || at >= end || at + NFS_MEMORY_PIECE <= from)
                continue;
            at = at < from ? from : at;
            memset(nfs_memory_find(m, file, at, false), 0, nfs_memory_to_end(at, end));
        }
    }
}

static void nfs_memory_move(struct nfs_memory *m, struct volume_io *io)
{
    const uint64_t end = io->offset + io->len;
    uint8_t *buf = io->buf;
    uint64_t len;

    check(io->volume == NFS_MEMORY_VOLUME && (uintptr_t)io->buf % 4096 == 0);
    if (io->kind == CLIENT_ZERO)
        nfs_memory_zero(m, io->file, io->offset, end);
    for (uint64_t at = io->offset; at < end && io->kind != CLIENT_ZERO; at += len, buf += len) {
        uint8_t *data = nfs_memory_find(m, io->file, at, io->kind != CLIENT_READ);
        len = nfs_memory_to_end(at, end);
        if (io->kind != CLIENT_READ)
            memcpy(data, buf, len);
        else if (data != NULL)
            memcpy(buf, data, len);
        else
            memset(buf, 0, len);
    }
    io->result = 0;
    io->done(io);
}

/* Free what removed files held. */
static void nfs_memory_reap(struct nfs_memory *m, int64_t now_ns)
{
    const int64_t early_ns = (FS_GARBAGE_S - NFS_MEMORY_GARBAGE_S) * INT64_C(1000000000);
    const struct ages ages = {.now_ns = now_ns + early_ns};
    struct dead_extent extent = {0};

    do
        check(fs_garbage_from(m->fs, ages, extent.file + 1, &extent) == 0);
    while (extent.is_tail);
    const uint64_t file = extent.file;
    if (file == 0 || extent.is_held)
        return;
    check(fs_garbage_done(m->fs, file) == 0);
    for (uint64_t i = 0; i <= m->pieces.mask; i++) {
        struct hash_link *next;
        for (struct hash_link *l = m->pieces.buckets[i]; l != NULL; l = next) {
            next = l->next;
            if (l->key >> 28 != file)
                continue;
            hash_remove(&m->pieces, l);
            free(container_of(l, struct nfs_memory_piece, link));
        }
    }
}

/* ---- Metadata ---- */

static size_t nfs_memory_execute(struct nfs_memory *m, struct slice request)
{
    struct fs_request req;
    struct fs_reply reply;

    check(fs_request_decode(request, &req) == 0);
    req.now_ns = req.stamp_ns = (int64_t)loop_wall_ms(m->loop) * 1000000;
    m->requests_count++;
    nfs_memory_sql(m, "BEGIN");
    check(fs_execute(m->fs, &req, &reply, m->fs_memory) == 0);
    if (reply.trim_file != 0) {
        struct fs_trim trim = {reply.trim_file, reply.trim_from, reply.trim_end};
        nfs_memory_zero(m, trim.file, trim.from, trim.end);
        check(fs_trim_done(m->fs, &trim) == 0);
    }
    nfs_memory_reap(m, req.now_ns);
    nfs_memory_sql(m, "COMMIT");
    return fs_reply_encode(&reply, m->reply, sizeof(m->reply));
}

static struct nfs_memory_done *nfs_memory_find_done(struct nfs_memory *m, const struct nfs_meta *a)
{
    for (uint32_t i = 0; a->changes && i < NFS_MEMORY_DONE; i++) {
        struct nfs_memory_done *d = &m->done[i];
        if (d->reply != NULL && d->client == a->client_id && d->id == a->call_id)
            return d;
    }
    return NULL;
}

static void nfs_memory_remember(struct nfs_memory *m, const struct nfs_meta *a, size_t len)
{
    struct nfs_memory_done *d = &m->done[m->done_next++ % NFS_MEMORY_DONE];

    free(d->reply);
    *d = (struct nfs_memory_done){a->client_id, a->call_id, malloc(len), len};
    check(d->reply != NULL);
    memcpy(d->reply, m->reply, len);
}

static void nfs_memory_answer(struct nfs_memory *m, struct nfs_meta *a)
{
    size_t len = fs_request_encode(&a->request, m->request, sizeof(m->request));
    struct nfs_memory_done *d = nfs_memory_find_done(m, a);

    /* Leases are renewed at every volume that a test pretends to export. */
    if (a->volume != NFS_MEMORY_VOLUME && a->request.op == FS_LOCK_RENEW) {
        a->result = -ENOENT;
        a->done(a);
        return;
    }
    check(len > 0 && a->volume == NFS_MEMORY_VOLUME);
    if (d != NULL) {
        m->repeated_count++;
        len = d->len;
        memcpy(m->reply, d->reply, len);
    } else {
        len = nfs_memory_execute(m, (struct slice){m->request, len});
        check(len > 0);
        if (a->changes)
            nfs_memory_remember(m, a, len);
    }
    check(len <= a->memory_size);
    memcpy(a->memory, m->reply, len);
    check(fs_reply_decode((struct slice){a->memory, len}, &a->reply) == 0);
    a->result = 0;
    a->owner_epoch = 1;
    a->done(a);
}

/* ---- The backend ---- */

static int nfs_memory_find_export(struct nfs_backend *b, uint64_t volume,
                                  const struct loop_addr *client, struct nfs_export *out)
{
    (void)client;
    *out = ((struct nfs_memory *)b)->export;
    return volume == NFS_MEMORY_VOLUME ? 0 : -ENOENT;
}

static bool nfs_memory_next(struct nfs_backend *b, uint64_t *volume, char name[META_NAME_MAX])
{
    (void)b;
    if (*volume >= NFS_MEMORY_VOLUME)
        return false;
    *volume = NFS_MEMORY_VOLUME;
    return str_copy(name, META_NAME_MAX, "files");
}

static int nfs_memory_check_v4(struct nfs_backend *b)
{
    (void)b;
    return 0;
}

static void nfs_memory_add(struct nfs_memory *m, struct nfs_meta *meta, struct volume_io *io)
{
    check(m->jobs_count < COUNT_OF(m->jobs));
    m->jobs[m->jobs_count++] = (struct nfs_memory_job){meta, io};
    loop_wake(m->loop, &m->task);
}

static void nfs_memory_ask(struct nfs_backend *b, struct nfs_meta *a)
{
    nfs_memory_add((struct nfs_memory *)b, a, NULL);
}

static void nfs_memory_submit(struct nfs_backend *b, struct volume_io *io)
{
    nfs_memory_add((struct nfs_memory *)b, NULL, io);
}

static void nfs_memory_step(struct task *task)
{
    struct nfs_memory *m = container_of(task, struct nfs_memory, task);

    if (m->jobs_count == 0)
        return;
    uint64_t i = prng_below(&m->prng, m->jobs_count);
    struct nfs_memory_job job = m->jobs[i];
    m->jobs[i] = m->jobs[--m->jobs_count];
    if (job.meta != NULL)
        nfs_memory_answer(m, job.meta);
    else
        nfs_memory_move(m, job.io);
    loop_wake(m->loop, &m->task);
}

static struct nfs_memory *nfs_memory_create(struct loop *loop)
{
    struct nfs_memory *m = mem_zalloc(sizeof(*m));

    m->backend = (struct nfs_backend){
        nfs_memory_find_export, nfs_memory_next, nfs_memory_ask, nfs_memory_submit, NULL,
        nfs_memory_check_v4};
    m->loop = loop;
    m->export = (struct nfs_export){.squash = NFS_SQUASH_NONE, .any_port = true};
    prng_init(&m->prng, 1);
    task_init(&m->task, nfs_memory_step);
    hash_init(&m->pieces, 1 << 12);
    check(sqlite3_open(":memory:", &m->db) == SQLITE_OK);
    nfs_memory_sql(m, "BEGIN");
    check(fs_format(m->db, (int64_t)loop_wall_ms(loop) * 1000000, 0777) == 0);
    nfs_memory_sql(m, "COMMIT");
    check(fs_open(m->db, &m->fs) == 0 && fs_upgrade(m->fs, META_LEVEL_LAST) == 0);
    fs_set_room(m->fs,
                &(struct room_of_pool){
                    .total = UINT64_C(1) << 40, .left = UINT64_MAX, .small_left = UINT64_MAX},
                false);
    return m;
}

/* The loop is dead. */
static void nfs_memory_free(struct nfs_memory *m)
{
    for (uint64_t i = 0; i <= m->pieces.mask; i++) {
        struct hash_link *next;
        for (struct hash_link *l = m->pieces.buckets[i]; l != NULL; l = next) {
            next = l->next;
            free(container_of(l, struct nfs_memory_piece, link));
        }
    }
    hash_deinit(&m->pieces);
    for (uint32_t i = 0; i < NFS_MEMORY_DONE; i++)
        free(m->done[i].reply);
    task_cancel(&m->task);
    fs_close(m->fs);
    sqlite3_close(m->db);
    free(m);
}

#endif /* TESTS_NFS_MEMORY_H */
