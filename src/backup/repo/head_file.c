/*
 * Stores and loads heads (the repository's state, head.h) as files on the backup target, and finds
 * the newest readable one. A file consists of a magic number, the serial number from which its key
 * is derived, and one encrypted blob.
 */

#include "backup/repo/head.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

enum { SERIAL_AT = 8, BLOB_AT = 16, READS = 2, LISTINGS = 3 };

static const char magic[SERIAL_AT] = {'S', 'K', 'R', 'Y', 'H', 'E', 'A', 'D'};

/* ---- One file ---- */

static int head_open(struct backup_repo *r, struct rank rank, struct slice file,
                     struct repo_head **out, struct problem *p)
{
    const uint8_t *at = file.base;
    char name[BACKUP_FILE_SIZE];
    uint8_t *bytes = NULL;
    size_t len;

    storage_name_rank(rank, name);
    if (file.len > BLOB_AT && memcmp(at, magic, sizeof(magic)) == 0) {
        codec_select(&r->codec, FILE_HEAD, (struct file_id){rank.run, get_u64(at + SERIAL_AT)});
        bytes = codec_open_new(&r->codec, BLOB_AT, (struct slice){at + BLOB_AT, file.len - BLOB_AT},
                               HEAD_MAX, &len);
    }
    if (bytes == NULL)
        return storage_damaged(&r->storage, name, "it fails authentication", p);
    const enum head_verdict verdict = head_decode((struct slice){bytes, len}, out);
    free(bytes);
    if (verdict == HEAD_NEWER)
        return backup_fail(p, BACKUP_NEWER_FORMAT, "%s in %.200s has a newer format", name,
                           r->storage.target->url);
    if (verdict == HEAD_VALID && rank_compare((*out)->rank, rank) == 0)
        return 0;
    head_free(*out);
    *out = NULL;
    return storage_damaged(&r->storage, name, "its contents are not valid", p);
}

int head_store(struct backup_repo *r, const struct repo_head *h, int64_t lock_until_s,
               struct problem *p)
{
    char name[BACKUP_FILE_SIZE];
    struct repo_head *again = NULL;
    size_t len;
    uint8_t *bytes = head_encode(h, &len, p);

    if (bytes == NULL)
        return -1;
    uint8_t *file = mem_realloc(NULL, BLOB_AT + codec_bound(len));
    memcpy(file, magic, sizeof(magic));
    check(gnutls_rnd(GNUTLS_RND_RANDOM, file + SERIAL_AT, BLOB_AT - SERIAL_AT) == 0);
    codec_select(&r->codec, FILE_HEAD, (struct file_id){h->rank.run, get_u64(file + SERIAL_AT)});
    len = BLOB_AT + codec_seal(&r->codec, BLOB_AT, (struct slice){bytes, len}, file + BLOB_AT);
    free(bytes);
    int result = head_open(r, h->rank, (struct slice){file, len}, &again, p);
    head_free(again);
    storage_name_rank(h->rank, name);
    if (result < 0)
        problem_set(p, PROBLEM_FAILED, "backup_unreadable",
                    "%s could not be read back, and was not uploaded", name);
    else
        result = storage_put(&r->storage, name, (struct slice){file, len}, lock_until_s, p);
    free(file);
    return result;
}

static int load_version(struct backup_repo *r, const struct stored_file *file, struct rank rank,
                        struct repo_head **out, struct problem *p)
{
    if (file->size <= BLOB_AT || file->size > BLOB_AT + codec_bound(HEAD_MAX))
        return storage_damaged(&r->storage, file->name, "its size is not possible", p);
    struct backup_range range = {.name = file->name,
                                 .version = file->version,
                                 .len = file->size,
                                 .buf = mem_realloc(NULL, file->size)};
    int result = storage_get(&r->storage, &range, p);
    if (result == 0)
        result = head_open(r, rank, (struct slice){range.buf, range.received}, out, p);
    free(range.buf);
    return result;
}

/* The index of the first file of that name; files->count: there is none. */
static size_t find_file(const struct stored_files *files, struct rank rank)
{
    char name[BACKUP_FILE_SIZE];
    size_t low = 0, high = files->count;

    storage_name_rank(rank, name);
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (strcmp(files->at[middle].name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low < files->count && strcmp(files->at[low].name, name) == 0 ? low : files->count;
}

int head_load(struct backup_repo *r, const struct stored_files *files, struct rank rank,
              struct repo_head **out, struct problem *p)
{
    const size_t first = find_file(files, rank);

    *out = NULL;
    backup_fail(p, BACKUP_MISSING, "%.200s has no restore point %" PRIu64, r->storage.target->url,
                rank.run);
    for (size_t i = first;
         i < files->count && strcmp(files->at[i].name, files->at[first].name) == 0; i++) {
        for (int read = 0; read < READS; read++) {
            if (load_version(r, &files->at[i], rank, out, p) == 0)
                return 0;
            if (!backup_error_is_loss(p))
                return -1;
        }
    }
    problem_action(p, "use another restore point");
    return -1;
}

int head_fetch(struct backup_repo *r, struct rank rank, struct repo_head **out, struct problem *p)
{
    char name[BACKUP_FILE_SIZE];
    struct stored_files files;

    *out = NULL;
    storage_name_rank(rank, name);
    if (storage_collect(&r->storage, name, NULL, &files, p) < 0)
        return -1;
    const int result = head_load(r, &files, rank, out, p);
    storage_forget(&files);
    return result;
}

/* ---- The newest ---- */

static void summarize(struct repo_head *h, const struct stored_files *files, uint64_t last_run,
                      uint32_t unreadable)
{
    h->retained.last_run = last_run;
    h->retained.unreadable = unreadable;
    for (size_t i = 0; i < h->retained.count; i++) {
        struct backup_retained *point = &h->retained.points[i];
        point->is_lost |= find_file(files, (struct rank){point->run, STEP_POINT}) == files->count;
    }
    head_summarize(h);
}

int head_load_newest(struct backup_repo *r, const struct stored_files *files,
                     struct repo_head **out, struct problem *p)
{
    struct rank rank, tried = {0};
    uint64_t last_run = 0;
    uint32_t unreadable = 0;
    bool has_points = false;

    *out = NULL;
    for (size_t i = files->count; i-- > 0 && *out == NULL;) {
        if (storage_parse_rank(files->at[i].name, &rank) != NAME_WHOLE)
            continue;
        last_run = greater(last_run, rank.run);
        if (rank.step == STEP_CLAIM || rank_compare(rank, tried) == 0)
            continue;
        tried = rank;
        has_points |= rank.step == STEP_POINT;
        if (head_load(r, files, rank, out, p) < 0 && !backup_error_is_loss(p))
            return -1;
        unreadable += *out == NULL;
    }
    if (*out == NULL && has_points) {
        backup_fail(p, BACKUP_DAMAGED, "no restore point in %.200s can be read",
                    r->storage.target->url);
        problem_action(p, "restore its folder runs/ from a copy, or back up to a new repository");
        return -1;
    }
    if (*out == NULL)
        *out = head_new();
    summarize(*out, files, last_run, unreadable);
    return 0;
}

int head_fetch_newest(struct backup_repo *r, struct repo_head **out, struct problem *p)
{
    struct stored_files files;

    for (int listing = 1;; listing++) {
        *out = NULL;
        if (storage_collect(&r->storage, RUNS_FOLDER, NULL, &files, p) < 0)
            return -1;
        const int result = head_load_newest(r, &files, out, p);
        storage_forget(&files);
        const bool met_loss =
            result < 0 ? backup_error_is_loss(p) : (*out)->retained.unreadable > 0;
        if (!met_loss || listing == LISTINGS)
            return result;
        head_free(*out);
    }
}
