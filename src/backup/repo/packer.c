#include "backup/repo/packer.h"

#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/pool.h"

enum { PACK_BLOBS_MAX = 1 << 16, UPLOADS_BYTES_MAX = 8 * PACK_MAX, BACKLOG_S = 2 };

struct pack_upload {
    struct storage_call call;
    const struct backup_repo *repo;
    struct open_pack pack;
    bool is_full;
    int64_t locked_until_s;
    struct repo_hash hash; /* the result */
};

void packer_init(struct packer *k, struct backup_repo *r, struct pack_table *table, uint64_t run,
                 int64_t lock_s)
{
    *k = (struct packer){.repo = r, .table = table, .next_id.run = run, .lock_s = lock_s};
    check(gnutls_rnd(GNUTLS_RND_RANDOM, &k->next_id.serial, sizeof(k->next_id.serial)) == 0);
    k->next_id.serial /= 2; /* so that counting up never wraps */
}

static void open_pack_deinit(struct open_pack *pack)
{
    free(pack->bytes);
    free(pack->blobs);
}

/* ---- On another thread ---- */

/* Catches a faulty compressor or bad memory while the source can still be read again. */
static bool decodes(struct codec *codec, const struct open_pack *pack)
{
    uint8_t data[BACKUP_CHUNK];
    uint32_t at = 0;

    codec_select(codec, FILE_PACK, pack->id);
    for (const struct packed_blob *b = pack->blobs; b < pack->blobs + pack->blobs_count; b++) {
        const size_t len =
            codec_open(codec, at, (struct slice){pack->bytes + at, b->len}, data, sizeof(data));
        if (len == 0 || !hash_equals(codec_hash(codec, (struct slice){data, len}), b->hash))
            return false;
        at += b->len;
    }
    return true;
}

static int upload(struct backup_target *t, void *arg, struct problem *p)
{
    struct pack_upload *u = arg;
    const struct slice bytes = {u->pack.bytes, u->pack.len};
    char name[BACKUP_FILE_SIZE];
    struct codec codec;

    storage_name_pack(u->pack.id, name);
    codec_init(&codec, &u->repo->codec.key, u->repo->codec.id);
    u->hash = codec_hash(&codec, bytes);
    const bool is_readable = decodes(&codec, &u->pack);
    codec_deinit(&codec);
    if (is_readable)
        return backup_target_put(t, name, bytes, u->locked_until_s, p);
    problem_set(p, PROBLEM_FAILED, "backup_unreadable",
                "%s could not be read back, and was not uploaded", name);
    problem_action(p, "test this machine's memory");
    return -1;
}

/* ---- On the caller's ---- */

/* Waits for the upload at this place in the list, and takes it out. */
static int retire(struct packer *k, uint32_t at, struct problem *p)
{
    struct pack_upload *u = k->uploads[at];
    const int result = storage_wait(&k->repo->storage, &u->call, p);

    if (result == 0) {
        struct pack_row *row = table_find(k->table, u->pack.id);
        row->hash = u->hash;
        row->locked_until_s = u->locked_until_s;
        k->packs_written++;
    } else if (at < k->promised_count && k->broken_promise.kind == PROBLEM_NONE) {
        k->broken_promise = *p;
    }
    k->promised_count -= at < k->promised_count;
    k->uploads_bytes -= u->pack.len;
    for (k->uploads_count--; at < k->uploads_count; at++)
        k->uploads[at] = k->uploads[at + 1];
    if (u->is_full && k->spare.bytes == NULL)
        k->spare = (struct open_pack){.bytes = u->pack.bytes, .blobs = u->pack.blobs};
    else
        open_pack_deinit(&u->pack);
    free(u);
    return result;
}

static int check_promises(const struct packer *k, struct problem *p)
{
    if (k->broken_promise.kind == PROBLEM_NONE)
        return 0;
    *p = k->broken_promise;
    return -1;
}

/* Under a rate limit, a long backlog of uploads would only delay the next checkpoint. */
static uint64_t uploads_bytes_max(const struct backup_target *t)
{
    return t->rate != 0 && t->rate < UPLOADS_BYTES_MAX / BACKLOG_S ? t->rate * BACKLOG_S
                                                                   : UPLOADS_BYTES_MAX;
}

/* Retires the uploads that have ended, and waits for others until one of `len` bytes may begin. */
static int make_space(struct packer *k, size_t len, struct problem *p)
{
    const uint32_t count_max = backup_target_calls_max(k->repo->storage.target);
    const uint64_t bytes_max = uploads_bytes_max(k->repo->storage.target);

    for (uint32_t at = k->uploads_count; at-- > 0;) {
        if (storage_has_ended(&k->repo->storage, &k->uploads[at]->call) && retire(k, at, p) < 0)
            return -1;
    }
    while (k->uploads_count == count_max ||
           (k->uploads_count > 0 && k->uploads_bytes + len > bytes_max)) {
        if (retire(k, 0, p) < 0)
            return -1;
    }
    return check_promises(k, p);
}

static bool is_full(const struct packer *k, const struct open_pack *pack)
{
    return pack->len >= k->repo->pack_size || pack->blobs_count == PACK_BLOBS_MAX;
}

static void *copy_of(const void *bytes, size_t len)
{
    return memcpy(mem_realloc(NULL, len), bytes, len);
}

/* A full pack takes its buffers along. Any other is copied, so that it holds only what it needs. */
static int send_pack(struct packer *k, struct open_pack *pack, struct problem *p)
{
    if (pack->len == 0)
        return 0;
    if (make_space(k, pack->len, p) < 0)
        return -1;
    struct pack_upload *u = mem_zalloc(sizeof(*u));
    *u = (struct pack_upload){.call = {.run = upload, .arg = u},
                              .repo = k->repo,
                              .pack = *pack,
                              .is_full = is_full(k, pack),
                              .locked_until_s = k->lock_s != 0 ? time(NULL) + k->lock_s : 0};
    if (u->is_full) {
        *pack = k->spare;
        k->spare = (struct open_pack){0};
    } else {
        u->pack.bytes = copy_of(pack->bytes, pack->len);
        u->pack.blobs = copy_of(pack->blobs, pack->blobs_count * sizeof(*pack->blobs));
        pack->len = 0;
    }
    k->uploads[k->uploads_count++] = u;
    k->uploads_bytes += u->pack.len;
    storage_start(&k->repo->storage, &u->call);
    return 0;
}

static int begin_pack(struct packer *k, struct open_pack *pack, uint32_t object, struct problem *p)
{
    if (k->table->count >= TABLE_ROWS_MAX)
        return backup_fail(p, BACKUP_LIMIT, "the repository has reached its limit of %d packs",
                           TABLE_ROWS_MAX);
    if (pack->bytes == NULL) {
        pack->bytes = mem_realloc(NULL, k->repo->pack_size + BLOB_MAX);
        pack->blobs = mem_realloc(NULL, lesser(PACK_BLOBS_MAX, k->repo->pack_size / TAG_SIZE + 1) *
                                            sizeof(*pack->blobs));
    }
    pack->id = k->next_id;
    pack->blobs_count = 0;
    k->next_id.serial++;
    table_append(k->table, &(struct pack_row){.id = pack->id, .object = object});
    return 0;
}

int packer_add(struct packer *k, enum blob_kind kind, uint32_t object, struct slice data,
               struct repo_hash hash, struct blob_place *out, struct problem *p)
{
    struct open_pack *pack = &k->open[kind];

    check(data.len > 0 && data.len <= BACKUP_CHUNK);
    if (pack->len == 0 && begin_pack(k, pack, object, p) < 0)
        return -1;
    codec_select(&k->repo->codec, FILE_PACK, pack->id);
    const uint32_t len =
        (uint32_t)codec_seal(&k->repo->codec, pack->len, data, pack->bytes + pack->len);
    *out = (struct blob_place){pack->id, pack->len, len};
    pack->blobs[pack->blobs_count++] = (struct packed_blob){len, hash};
    pack->len += len;

    struct pack_row *row = table_find(k->table, pack->id);
    check(row->object == object);
    row->size = pack->len;
    row->work += len;
    return is_full(k, pack) ? send_pack(k, pack, p) : 0;
}

static int send_open_packs(struct packer *k, struct problem *p)
{
    for (size_t kind = 0; kind < BLOB_KINDS; kind++) {
        if (send_pack(k, &k->open[kind], p) < 0)
            return -1;
    }
    return check_promises(k, p);
}

int packer_flush(struct packer *k, struct problem *p)
{
    int result = send_open_packs(k, p);

    while (result == 0 && k->uploads_count > 0)
        result = retire(k, 0, p);
    return result;
}

int packer_promise(struct packer *k, struct problem *p)
{
    if (send_open_packs(k, p) < 0)
        return -1;
    k->promised_count = k->uploads_count;
    return 0;
}

bool packer_is_uploading(const struct packer *k, uint32_t object)
{
    for (uint32_t at = 0; at < k->uploads_count; at++) {
        if (table_find(k->table, k->uploads[at]->pack.id)->object == object)
            return true;
    }
    return false;
}

void packer_abandon(struct packer *k)
{
    struct problem ignored;

    for (uint32_t at = k->promised_count; at < k->uploads_count; at++)
        storage_withdraw(&k->repo->storage, &k->uploads[at]->call);
    while (k->uploads_count > k->promised_count)
        retire(k, k->promised_count, &ignored);
    for (size_t kind = 0; kind < BLOB_KINDS; kind++)
        k->open[kind].len = 0;
}

void packer_deinit(struct packer *k)
{
    k->promised_count = 0;
    packer_abandon(k);
    for (size_t kind = 0; kind < BLOB_KINDS; kind++)
        open_pack_deinit(&k->open[kind]);
    open_pack_deinit(&k->spare);
}
