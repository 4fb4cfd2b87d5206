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
#include "io/wait.h"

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
    problem_action(p, "choose an older restore point, with --point or --at");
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

/* Appends a point that is newer than the head. Without a known time, it gets the earliest that
 * leaves its predecessor a second of its own, so a restore by time never passes over it. */
static void retain_unread(struct repo_head *h, uint64_t run, const struct backup_retained *known)
{
    struct backup_points *list = &h->retained;
    const struct backup_retained last =
        list->count > 0 ? list->points[list->count - 1] : (struct backup_retained){0};

    if (rank_compare((struct rank){run, STEP_POINT}, h->rank) <= 0 || run <= last.run)
        return;
    const int64_t earliest_ms = last.time_ms + (last.time_ms < INT64_MAX - 1000 ? 1000 : 0);
    list->points = mem_realloc(list->points, (list->count + 1) * sizeof(*list->points));
    list->points[list->count++] = (struct backup_retained){
        .run = run,
        .time_ms = known != NULL ? known->time_ms : earliest_ms,
        .summary = known != NULL ? json_deep_copy(known->summary) : json_null(),
        .is_lost = true,
        .unread_from = h->rank.run + (h->rank.step == STEP_POINT || h->rank.run == 0)};
}

/* K10: the points above the head stay, and so do the packs that they may have inherited from it. */
static void retain_newer(const struct backup_repo *r, const struct stored_files *files,
                         struct repo_head *h)
{
    const struct backup_points *expected = &r->expected;
    struct backup_points *list = &h->retained;
    const size_t first = list->count;
    struct rank rank;
    size_t k = 0;

    for (size_t i = 0; i < files->count; i++) {
        if (storage_parse_rank(files->at[i].name, &rank) != NAME_WHOLE || rank.step != STEP_POINT)
            continue;
        for (; k < expected->count && expected->points[k].run <= rank.run; k++)
            retain_unread(h, expected->points[k].run, &expected->points[k]);
        retain_unread(h, rank.run, NULL);
    }
    for (; k < expected->count; k++)
        retain_unread(h, expected->points[k].run, &expected->points[k]);
    list->unreadable += (uint32_t)(list->count - first);
    for (size_t i = 0; i < h->packs.count && list->count > first; i++) {
        struct pack_row *row = &h->packs.rows[i];
        if (row->live > 0 || row->draft > 0) {
            table_row_use(row, list->points[first].run);
            table_row_use(row, list->points[list->count - 1].run);
        }
    }
}

static void find_lost_points(const struct stored_files *files, struct backup_points *list)
{
    for (size_t i = 0; i < list->count; i++) {
        struct backup_retained *point = &list->points[i];
        if (!point->is_lost &&
            find_file(files, (struct rank){point->run, STEP_POINT}) == files->count) {
            point->is_lost = true;
            list->unreadable++;
        }
    }
}

int head_load_newest(struct backup_repo *r, const struct stored_files *files,
                     struct repo_head **out, struct problem *p)
{
    struct rank rank, tried = {0};
    uint64_t last_run = 0;
    uint32_t checkpoints_lost = 0;

    *out = NULL;
    for (size_t i = files->count; i-- > 0 && *out == NULL;) {
        if (storage_parse_rank(files->at[i].name, &rank) != NAME_WHOLE)
            continue;
        last_run = greater(last_run, rank.run);
        if (rank.step == STEP_CLAIM || rank_compare(rank, tried) == 0)
            continue;
        tried = rank;
        if (head_load(r, files, rank, out, p) < 0 && !backup_error_is_loss(p))
            return -1;
        checkpoints_lost += *out == NULL && rank.step != STEP_POINT;
    }
    if (*out == NULL)
        *out = head_new();
    struct backup_points *list = &(*out)->retained;
    list->unreadable = checkpoints_lost;
    find_lost_points(files, list);
    retain_newer(r, files, *out);
    list->last_run = greater(last_run, list->count > 0 ? list->points[list->count - 1].run : 0);
    head_summarize(*out);
    return 0;
}

/* It runs as a call to the target, so that the caller's `await` goes on meanwhile. */
static int pause_in_doubt(struct backup_target *t, void *arg, struct problem *p)
{
    (void)t, (void)p;
    sleep_ms(((const struct backup_repo *)arg)->doubt_ms);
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
        if (result < 0 || (*out)->retained.unreadable == 0 || listing == LISTINGS)
            return result;
        head_free(*out);
        *out = NULL;
        if (storage_do(&r->storage, pause_in_doubt, r, p) < 0)
            return -1;
    }
}
