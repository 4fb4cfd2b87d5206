/*
 * Verifies a repository's restore points and packs (data files). Every blob was decoded before its
 * pack was uploaded, and the table of packs has the hash of each whole pack. So a pack with that
 * hash is intact, and no index has to be walked. A restore reads parts of packs, which a server may
 * get wrong although it serves whole files. So some chunks are also read that way.
 */

#include "backup/repo/verify.h"

#include <stdlib.h>

#include "backup/repo/run_internal.h"
#include "base/check.h"
#include "base/pool.h"
#include "base/prng.h"

enum { SAMPLED_OBJECTS = 8 };

/* Packs are downloaded ahead, up to this size together, and judged in the table's order. */
enum { AHEAD_BYTES_MAX = 8 * PACK_MAX };

struct download {
    struct pack_row *row;
    struct storage_read read; /* it owns the buffer */
};

struct verifier {
    struct backup_repo *repo;
    const struct backup_verify_config *config;
    struct backup_verified *result;
    struct repo_head *head;
    struct repo_head *later; /* one that was written during the check; or NULL */
    const struct pack_row *row;
    uint8_t *buffer;

    struct download downloads[BACKUP_CALLS_MAX]; /* a ring */
    uint64_t started, judged, bytes_ahead;
    size_t next_row;
};

/* A run's serial numbers are consecutive, so the shares are even. */
static bool is_in_share(const struct verifier *v, uint64_t number)
{
    const uint32_t shares = v->config->shares;

    return shares <= 1 || number % shares == v->config->turn % shares;
}

static bool is_chosen(const struct verifier *v, const struct pack_row *row)
{
    const struct backup_verify_config *config = v->config;

    if (config->point != 0 && (config->point < row->first_run || config->point > row->last_run ||
                               (config->object != 0 && config->object != row->object)))
        return false;
    return is_in_share(v, row->id.serial) && table_row_is_needed(row, &v->head->retained);
}

static void report(struct verifier *v, const struct backup_damage *damage)
{
    v->result->damaged++;
    if (v->config->on_damage != NULL)
        v->config->on_damage(v->config->arg, damage);
}

static int note_head(void *arg, const struct backup_listed *object, struct problem *p)
{
    struct rank rank;

    (void)p;
    *(bool *)arg |=
        storage_parse_rank(object->name, &rank) == NAME_WHOLE && rank.step != STEP_CLAIM;
    return 0;
}

/* A file is not missing if a run has pruned it meanwhile. Returns the head that decides, or NULL. */
static const struct repo_head *current_head(struct verifier *v, struct problem *p)
{
    const struct repo_head *known = v->later != NULL ? v->later : v->head;
    char name[BACKUP_FILE_SIZE];
    bool has_newer = false;
    struct backup_listing listing = {RUNS_FOLDER, name, note_head, &has_newer};

    storage_name_rank(known->rank, name);
    if (v->config->run == NULL && storage_list(&v->repo->storage, &listing, p) < 0)
        return NULL;
    if (!has_newer)
        return known;
    head_free(v->later);
    return head_fetch_newest(v->repo, &v->later, p) == 0 ? v->later : NULL;
}

/* ---- Packs ---- */

static int judge_pack(void *arg, const struct backup_range *range, struct problem *p)
{
    const struct verifier *v = arg;

    if (range->received < range->len)
        return storage_damaged(&v->repo->storage, range->name, "it is too short", p);
    if (!hash_equals(codec_hash(&v->repo->codec, (struct slice){range->buf, range->len}),
                     v->row->hash))
        return storage_damaged(&v->repo->storage, range->name, "its bytes have changed", p);
    return 0;
}

/* NULL: only older points have that object. */
static const char *name_of(const struct repo_head *h, uint32_t number)
{
    const struct backup_point *const lists[] = {&h->point, &h->drafts};

    for (size_t k = 0; k < 2; k++) {
        for (size_t i = 0; i < lists[k]->objects_count; i++) {
            if (lists[k]->objects[i].number == number)
                return lists[k]->objects[i].name;
        }
    }
    return NULL;
}

static int read_pack(struct verifier *v, const struct pack_row *row, struct problem *p)
{
    char name[BACKUP_FILE_SIZE];

    v->buffer = mem_realloc(v->buffer, row->size);
    struct backup_range range = {.name = name, .len = row->size, .buf = v->buffer};
    storage_name_pack(row->id, name);
    v->row = row;
    return storage_get_judged(&v->repo->storage, &range, judge_pack, v, p);
}

/* After a read from the pack has failed with `p`. Returns 0 if that was damage, or a pruned pack. */
static int note_failure(struct verifier *v, struct pack_row *row, struct problem *p)
{
    char name[BACKUP_FILE_SIZE];
    const struct problem loss = *p;
    const struct repo_head *now = backup_error_is_loss(p) ? current_head(v, p) : NULL;

    if (now == NULL)
        return -1;
    const struct pack_row *current = table_find(&now->packs, row->id);
    row->is_damaged = true;
    storage_name_pack(row->id, name);
    if (current != NULL && table_row_is_needed(current, &now->retained))
        report(v, &(struct backup_damage){name, name_of(v->head, row->object), row->first_run,
                                          row->last_run, &loss});
    return 0;
}

static void start_downloads(struct verifier *v)
{
    const struct pack_table *table = &v->head->packs;

    for (; v->next_row < table->count; v->next_row++) {
        struct pack_row *row = &table->rows[v->next_row];
        if (!is_chosen(v, row))
            continue;
        if (v->started - v->judged == BACKUP_CALLS_MAX ||
            v->bytes_ahead + row->size > AHEAD_BYTES_MAX)
            return;
        struct download *d = &v->downloads[v->started++ % BACKUP_CALLS_MAX];
        d->row = row;
        v->bytes_ahead += row->size;
        storage_read_start(&v->repo->storage, &d->read, row->id, 0, row->size,
                           mem_realloc(NULL, row->size));
    }
}

static void abandon_downloads(struct verifier *v)
{
    struct problem ignored;

    for (uint64_t i = v->judged; i < v->started; i++)
        storage_withdraw(&v->repo->storage, &v->downloads[i % BACKUP_CALLS_MAX].read.call);
    for (; v->judged < v->started; v->judged++) {
        struct storage_read *read = &v->downloads[v->judged % BACKUP_CALLS_MAX].read;
        storage_wait(&v->repo->storage, &read->call, &ignored);
        free(read->range.buf);
    }
}

static int verify_pack(struct verifier *v, struct download *d, struct problem *p)
{
    struct pack_row *row = d->row;

    v->row = row;
    const int result = storage_read_judged(&v->repo->storage, &d->read, judge_pack, v, p);
    free(d->read.range.buf);
    v->bytes_ahead -= row->size;
    if (result < 0)
        return note_failure(v, row, p);
    v->result->repaired += row->is_damaged;
    row->is_damaged = false;
    return 0;
}

static int verify_samples(struct verifier *v, struct problem *p)
{
    const struct backup_point *point = &v->head->point;
    const uint64_t turn = v->config->turn;
    struct file_id pack;

    for (size_t i = 0; i < lesser(point->objects_count, SAMPLED_OBJECTS); i++) {
        const struct backup_object *o =
            &point->objects[(turn * SAMPLED_OBJECTS + i) % point->objects_count];
        if (table_object_is_damaged(&v->head->packs, o->number) ||
            sample_object(v->repo, o, turn, &pack, p) == 0)
            continue;
        struct pack_row *row = table_find(&v->head->packs, pack);
        if (row == NULL || note_failure(v, row, p) < 0)
            return -1;
    }
    return 0;
}

static int verify_packs(struct verifier *v, struct problem *p)
{
    const struct pack_table *table = &v->head->packs;
    uint64_t total = 0;

    for (size_t i = 0; i < table->count; i++)
        total += is_chosen(v, &table->rows[i]) ? table->rows[i].size : 0;
    for (start_downloads(v); v->judged < v->started; start_downloads(v)) {
        struct download *d = &v->downloads[v->judged++ % BACKUP_CALLS_MAX];
        if (verify_pack(v, d, p) < 0) {
            abandon_downloads(v);
            return -1;
        }
        v->result->packs++;
        v->result->bytes += d->row->size;
        if (v->config->on_progress != NULL)
            v->config->on_progress(v->config->arg, v->result->bytes, total);
    }
    return 0;
}

/* ---- Points ---- */

/* An unread point (K10) can be read again. Its own table says which packs have to be kept for it. */
static int verify_unread(struct verifier *v, struct backup_retained *point,
                         const struct pack_table *own, struct problem *p)
{
    for (size_t i = 0; i < own->count; i++) {
        const struct pack_row *row = &own->rows[i];
        struct pack_row *known = table_find(&v->head->packs, row->id);
        if (row->live == 0)
            continue;
        if (known != NULL)
            table_row_use(known, point->run);
        else if (read_pack(v, row, p) < 0)
            return -1;
        else
            point->unread_from = lesser(point->unread_from, row->id.run);
    }
    return 0;
}

static int verify_point(struct verifier *v, const struct stored_files *files,
                        struct backup_retained *point, struct problem *p)
{
    const struct rank rank = {point->run, STEP_POINT};
    char name[BACKUP_FILE_SIZE];
    struct repo_head *h;

    v->result->points++;
    int result = head_load(v->repo, files, rank, &h, p);
    if (result == 0 && point->unread_from != 0)
        result = verify_unread(v, point, &h->packs, p);
    head_free(h);
    if (result < 0 && !backup_error_is_loss(p))
        return -1;
    v->result->repaired += point->is_lost && result == 0;
    point->is_lost = result < 0;
    if (!point->is_lost)
        return 0;
    const struct problem loss = *p;
    const struct repo_head *now = current_head(v, p);
    if (now == NULL)
        return -1;
    const size_t at = retained_from(&now->retained, rank.run);
    storage_name_rank(rank, name);
    if (at < now->retained.count && now->retained.points[at].run == rank.run)
        report(v, &(struct backup_damage){name, NULL, rank.run, rank.run, &loss});
    return 0;
}

/* Lost points are checked in every share, since their files may be back. */
static int verify_points(struct verifier *v, struct problem *p)
{
    const struct backup_points *list = &v->head->retained;
    const uint64_t only = v->config->point;
    struct stored_files files;
    int result = storage_collect(&v->repo->storage, RUNS_FOLDER, NULL, &files, p);

    for (size_t i = 0; i < list->count && result == 0; i++) {
        struct backup_retained *point = &list->points[i];
        if (only != 0 ? point->run == only : point->is_lost || is_in_share(v, mix64(point->run)))
            result = verify_point(v, &files, point, p);
    }
    storage_forget(&files);
    return result;
}

/* ---- The marker ---- */

/* A lost marker costs no point while its copy is there. It is damage only if it stays lost. */
static int verify_markers(struct verifier *v, struct problem *p)
{
    struct backup_run *run = v->config->run;
    struct problem loss;

    if (run != NULL && run->has_claim) {
        v->result->repaired += v->repo->lacks_marker;
        if (repo_check_marker_copy(v->repo, p) < 0 || run_repair_markers(run, p) < 0)
            return -1;
    }
    if (v->repo->lacks_marker) {
        storage_damaged(&v->repo->storage, MARKER_NAME, "only its copy can be read", &loss);
        report(v, &(struct backup_damage){MARKER_NAME, NULL, 0, 0, &loss});
    }
    return 0;
}

int backup_verify(struct backup_repo *r, const struct backup_verify_config *config,
                  struct backup_verified *out, struct problem *p)
{
    struct verifier v = {.repo = r, .config = config, .result = out};

    *out = (struct backup_verified){0};
    if (config->run != NULL) {
        check(!config->run->has_writer);
        v.head = config->run->head;
    } else if (head_fetch_newest(r, &v.head, p) < 0) {
        return -1;
    }
    int result = verify_points(&v, p) < 0 ? -1 : verify_packs(&v, p);
    if (result == 0 && config->point == 0)
        result = verify_samples(&v, p) < 0 ? -1 : verify_markers(&v, p);
    free(v.buffer);
    head_free(v.later);
    if (config->run == NULL)
        head_free(v.head);
    return result;
}
