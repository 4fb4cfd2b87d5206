#include "backup/repo/packer.h"

#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/pool.h"

enum { PACK_BLOBS_MAX = 1 << 16 };

void packer_init(struct packer *k, struct backup_repo *r, struct pack_table *table, uint64_t run,
                 int64_t lock_s)
{
    *k = (struct packer){.repo = r, .table = table, .next_id.run = run, .lock_s = lock_s};
    check(gnutls_rnd(GNUTLS_RND_RANDOM, &k->next_id.serial, sizeof(k->next_id.serial)) == 0);
    k->next_id.serial /= 2; /* so that counting up never wraps */
    codec_init(&k->codec, &r->codec.key, r->codec.id);
}

static void open_pack_deinit(struct open_pack *pack)
{
    free(pack->bytes);
    free(pack->blobs);
}

void packer_deinit(struct packer *k)
{
    for (size_t kind = 0; kind < BLOB_KINDS; kind++)
        open_pack_deinit(&k->open[kind]);
    open_pack_deinit(&k->sent);
    codec_deinit(&k->codec);
}

/* ---- On the other thread ---- */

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
    struct packer *k = arg;
    const struct slice bytes = {k->sent.bytes, k->sent.len};
    char name[BACKUP_FILE_SIZE];

    storage_name_pack(k->sent.id, name);
    k->sent_hash = codec_hash(&k->codec, bytes);
    if (decodes(&k->codec, &k->sent))
        return backup_target_put(t, name, bytes, k->sent_until_s, p);
    problem_set(p, PROBLEM_FAILED, "backup_unreadable",
                "%s could not be read back, and was not uploaded", name);
    problem_action(p, "test this machine's memory");
    return -1;
}

/* ---- On the caller's ---- */

static int await_upload(struct packer *k, struct problem *p)
{
    if (storage_wait(&k->repo->storage, &k->call, p) < 0)
        return -1;
    if (k->sent.len > 0) {
        struct pack_row *row = table_find(k->table, k->sent.id);
        row->hash = k->sent_hash;
        row->locked_until_s = k->sent_until_s;
        k->packs_written++;
    }
    k->sent.len = 0;
    return 0;
}

static int send_pack(struct packer *k, struct open_pack *pack, struct problem *p)
{
    if (await_upload(k, p) < 0)
        return -1;
    if (pack->len == 0)
        return 0;
    const struct open_pack spare = k->sent;
    k->sent = *pack;
    *pack = spare;
    k->sent_until_s = k->lock_s != 0 ? time(NULL) + k->lock_s : 0;
    k->call = (struct storage_call){.run = upload, .arg = k};
    storage_start(&k->repo->storage, &k->call);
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
    const bool is_full = pack->len >= k->repo->pack_size || pack->blobs_count == PACK_BLOBS_MAX;
    return is_full ? send_pack(k, pack, p) : 0;
}

int packer_flush(struct packer *k, struct problem *p)
{
    for (size_t kind = 0; kind < BLOB_KINDS; kind++) {
        if (send_pack(k, &k->open[kind], p) < 0)
            return -1;
    }
    return await_upload(k, p);
}

void packer_abandon(struct packer *k)
{
    struct problem ignored;

    await_upload(k, &ignored);
    k->call = (struct storage_call){0};
    k->sent.len = 0;
    for (size_t kind = 0; kind < BLOB_KINDS; kind++)
        k->open[kind].len = 0;
}
