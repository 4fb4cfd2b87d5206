#include "backup/browse/volume.h"

#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "backup/cluster/holes.h"
#include "base/check.h"
#include "base/pool.h"
#include "host/api.h"
#include "volume/db.h"
#include "volume/volume.h"

enum {
    CACHED_CHUNKS = 128,
    CACHED_PAGES_BYTES = 8 << 20,
};

/* A chunk of the database's file. Its slot in the cache is its number modulo CACHED_CHUNKS. */
struct cached_chunk {
    uint64_t number;
    uint8_t bytes[BACKUP_CHUNK];
};

struct point_volume {
    struct backup_repo *repo;
    const struct backup_object *object;
    struct db *db;
    bool has_read_holes;
    struct problem disk_problem; /* of the first download that has failed for the database */
    struct cached_chunk *cache[CACHED_CHUNKS];
    uint8_t request[BUCKET_REQUEST_MAX];
};
static_assert((int)FS_REQUEST_MAX <= (int)BUCKET_REQUEST_MAX, "either request fits");

static bool has_kind(const struct backup_object *object, const char *kind)
{
    return !object->description.is_image &&
           strcmp(api_text_of(object->description.info, "kind"), kind) == 0;
}

bool point_object_has_files(const struct backup_object *object)
{
    return has_kind(object, "files");
}

bool point_object_has_buckets(const struct backup_object *object)
{
    return has_kind(object, "buckets");
}

int point_volume_damaged(const struct point_volume *v, struct problem *p)
{
    backup_fail(p, BACKUP_DAMAGED, "the database of %.140s is damaged in this restore point",
                v->object->name);
    problem_action(p, "choose another point, or restore the whole volume and run skerry volume "
                      "salvage on it");
    return -1;
}

/* ---- Data ---- */

struct reading {
    const struct point_range *ranges;
    size_t count, next;
    const struct point_sink *sink;
};

static struct backup_key_range keys_of(const struct point_range *range)
{
    const uint64_t base = range->file << BACKUP_FILE_SHIFT;
    const uint64_t last = base + (range->offset + range->len - 1) / BACKUP_CHUNK;

    return (struct backup_key_range){base + range->offset / BACKUP_CHUNK,
                                     last + (last < BACKUP_KEY_END)};
}

/* A chunk belongs to one range, but a lost index page may cover several. */
static int on_change(void *arg, const struct backup_change *change, struct problem *p)
{
    struct reading *r = arg;

    while (r->next < r->count && keys_of(&r->ranges[r->next]).end <= change->key)
        r->next++;
    for (size_t i = r->next; i < r->count && keys_of(&r->ranges[i]).key < change->end; i++) {
        const struct point_range *range = &r->ranges[i];
        const struct backup_key_range keys = keys_of(range);
        const uint64_t base = range->file << BACKUP_FILE_SHIFT;
        const uint64_t first = (MAX(change->key, keys.key) - base) * BACKUP_CHUNK;
        const uint64_t from = MAX(first, range->offset);
        const uint64_t end =
            MIN((MIN(change->end, keys.end) - base) * BACKUP_CHUNK, range->offset + range->len);
        const uint8_t *data = change->kind == BACKUP_DATA ? change->data + (from - first) : NULL;
        if (r->sink->take(r->sink->arg, i, from, data, end - from, p) < 0)
            return -1;
    }
    return 0;
}

int point_volume_read(struct point_volume *v, const struct point_range *ranges, size_t count,
                      const struct point_sink *sink, struct problem *p)
{
    struct reading reading = {.ranges = ranges, .count = count, .sink = sink};
    const struct backup_sink chunks = {
        .take = on_change, .arg = &reading, .salvages = sink->salvages};

    if (count == 0)
        return 0;
    for (size_t i = 0; i < count; i++) {
        check(ranges[i].len > 0 && (i == 0 || ranges[i - 1].file < ranges[i].file));
        if (ranges[i].file > VOLUME_FILES_MAX || ranges[i].len > FS_SIZE_MAX ||
            ranges[i].offset > FS_SIZE_MAX - ranges[i].len)
            return point_volume_damaged(v, p);
        v->has_read_holes |=
            ranges[i].file != 0 && holes_overlap(v->object->description.info, ranges[i].file,
                                                 ranges[i].offset, ranges[i].len);
    }
    struct backup_key_range *keys = mem_zalloc(count * sizeof(*keys));
    for (size_t i = 0; i < count; i++)
        keys[i] = keys_of(&ranges[i]);
    const int result = backup_read_ranges(v->repo, &v->object->index, keys, count, &chunks, p);
    free(keys);
    return result;
}

bool point_volume_has_read_holes(const struct point_volume *v)
{
    return v->has_read_holes;
}

/* ---- The database's disk ---- */

static struct cached_chunk *cache_find(const struct point_volume *v, uint64_t number)
{
    struct cached_chunk *c = v->cache[number % CACHED_CHUNKS];

    return c != NULL && c->number == number ? c : NULL;
}

static int cache_take(void *arg, size_t index, uint64_t offset, const uint8_t *data, uint64_t len,
                      struct problem *p)
{
    struct cached_chunk *chunk = cache_find(arg, offset / BACKUP_CHUNK);

    (void)index;
    (void)p;
    check(chunk != NULL && data != NULL);
    memcpy(chunk->bytes, data, len);
    return 0;
}

/* After a failure, the cache has zeros in place of data, so the disk is never read again. */
static int cache_fill(struct point_volume *v, uint64_t first, uint64_t count)
{
    const struct point_range range = {0, first * BACKUP_CHUNK, count * BACKUP_CHUNK};
    struct problem p;

    for (uint64_t number = first; number < first + count; number++) {
        struct cached_chunk **slot = &v->cache[number % CACHED_CHUNKS];
        free(*slot);
        *slot = mem_zalloc(sizeof(**slot));
        (*slot)->number = number;
    }
    if (point_volume_read(v, &range, 1, &(struct point_sink){.take = cache_take, .arg = v}, &p) ==
        0)
        return 0;
    v->disk_problem = p;
    return -1;
}

static int disk_read(void *arg, void *buf, uint64_t offset, uint32_t len)
{
    struct point_volume *v = arg;

    if (v->disk_problem.kind != PROBLEM_NONE || offset > FS_SIZE_MAX)
        return -EIO;
    for (uint64_t at = offset, end = offset + len, part; at < end; at += part) {
        const uint64_t number = at / BACKUP_CHUNK, left = (end - 1) / BACKUP_CHUNK + 1 - number;
        if (cache_find(v, number) == NULL && cache_fill(v, number, MIN(left, CACHED_CHUNKS)) < 0)
            return -EIO;
        const struct cached_chunk *chunk = cache_find(v, number);
        check(chunk != NULL);
        part = MIN(BACKUP_CHUNK - at % BACKUP_CHUNK, end - at);
        memcpy((uint8_t *)buf + (at - offset), chunk->bytes + at % BACKUP_CHUNK, part);
    }
    return 0;
}

/* ---- The database ---- */

/* The pins that reading an object leaves in memory expire by this clock. */
static struct db_time now(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (struct db_time){.steady_ns = (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec};
}

static int fail(const struct point_volume *v, int error, struct problem *p)
{
    if (v->disk_problem.kind != PROBLEM_NONE) {
        *p = v->disk_problem;
        return -1;
    }
    if (error == -EPROTONOSUPPORT)
        return backup_fail(p, BACKUP_NEWER_FORMAT, "a newer release has written %.140s",
                           v->object->name);
    return point_volume_damaged(v, p);
}

int point_volume_open(struct backup_repo *repo, const struct backup_object *object,
                      struct point_volume **out, struct problem *p)
{
    struct point_volume *v = mem_zalloc(sizeof(*v));
    const struct volume_disk disk = {
        .read = disk_read, .arg = v, .object_size = BACKUP_CHUNK, .unit = VFS_BLOCK};

    v->repo = repo;
    v->object = object;
    int error =
        db_open(&disk, point_object_has_buckets(object) ? MAP_VOLUME_BUCKETS : MAP_VOLUME_FILES,
                now(), &v->db);
    if (error == 0) {
        db_set_cache(v->db, CACHED_PAGES_BYTES);
        error = db_prepare_snapshot(v->db);
    }
    *out = error == 0 ? v : NULL;
    if (error == 0)
        return 0;
    fail(v, error, p);
    point_volume_close(v);
    return -1;
}

void point_volume_close(struct point_volume *v)
{
    if (v == NULL)
        return;
    if (v->db != NULL)
        db_close(v->db);
    for (size_t i = 0; i < CACHED_CHUNKS; i++)
        free(v->cache[i]);
    free(v);
}

/* Executes v->request, and replaces *memory by the encoded reply. Returns 0 or -errno. */
static int execute(struct point_volume *v, size_t len, uint8_t **memory, struct slice *reply)
{
    struct db_request request = {.request = {v->request, len}};
    const int error = db_execute(v->db, (struct db_request *[]){&request}, &(uint32_t){1}, now());

    if (error < 0 || request.status < 0)
        return error < 0 ? error : request.status;
    free(*memory);
    *memory = request.reply != request.room
                  ? request.reply
                  : memcpy(mem_zalloc(request.reply_len), request.room, request.reply_len);
    *reply = (struct slice){*memory, request.reply_len};
    return 0;
}

int point_volume_query_files(struct point_volume *v, const struct fs_request *request,
                             struct files_answer *out, struct problem *p)
{
    struct slice reply;
    int error = execute(v, fs_request_encode(request, v->request, sizeof(v->request)), &out->memory,
                        &reply);

    if (error == 0)
        error = fs_reply_decode(reply, &out->reply);
    if (error != 0)
        return fail(v, error, p);
    const int status = out->reply.status;
    const bool is_absent = status == -ENOENT || status == -ENOTDIR || status == -ENAMETOOLONG;
    return status == 0 || (is_absent && request->op == FS_LOOKUP) ? 0 : fail(v, status, p);
}

int point_volume_query_buckets(struct point_volume *v, const struct bucket_request *request,
                               struct buckets_answer *out, struct problem *p)
{
    struct slice reply;
    int error = execute(v, bucket_request_encode(request, v->request, sizeof(v->request)),
                        &out->memory, &reply);

    if (error == 0)
        error = bucket_reply_decode(reply, &out->reply);
    if (error != 0)
        return fail(v, error, p);
    const int status = out->reply.status;
    return status == 0 || status == -ENOENT || status == -ENXIO || status == -EREMOTE
               ? 0
               : fail(v, status, p);
}
