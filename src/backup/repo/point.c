#include "backup/repo/point.h"

#include <stdlib.h>

#include "backup/repo/head.h"
#include "base/check.h"

void backup_points_expect(struct backup_repo *r, struct backup_points *seen)
{
    backup_points_deinit(&r->expected);
    r->expected = *seen;
    *seen = (struct backup_points){0};
}

static uint64_t newest_expected(const struct backup_repo *r)
{
    return r->expected.count > 0 ? r->expected.points[r->expected.count - 1].run : 0;
}

static int note_run(void *arg, const struct backup_listed *object, struct problem *p)
{
    uint64_t *last = arg;
    struct rank rank;

    (void)p;
    if (storage_parse_rank(object->name, &rank) == NAME_WHOLE)
        *last = greater(*last, rank.run);
    return 0;
}

int backup_points_last_run(struct backup_repo *r, uint64_t *run, struct problem *p)
{
    *run = newest_expected(r);
    return storage_list(&r->storage, &(struct backup_listing){RUNS_FOLDER, NULL, note_run, run}, p);
}

int backup_points_list(struct backup_repo *r, struct backup_points *out, struct problem *p)
{
    struct repo_head *h;

    *out = (struct backup_points){0};
    if (head_fetch_newest(r, &h, p) < 0)
        return -1;
    *out = h->retained;
    h->retained = (struct backup_points){0};
    head_free(h);
    return 0;
}

void backup_points_deinit(struct backup_points *list)
{
    for (size_t i = 0; i < list->count; i++)
        json_decref(list->points[i].summary);
    free(list->points);
    *list = (struct backup_points){0};
}

const struct backup_retained *backup_points_at(const struct backup_points *list, int64_t time_ms)
{
    for (size_t i = list->count; i-- > 0;) {
        if (list->points[i].time_ms <= time_ms)
            return &list->points[i];
    }
    return NULL;
}

static int note_point(void *arg, const struct backup_listed *object, struct problem *p)
{
    uint64_t *newest = arg;
    struct rank rank;

    (void)p;
    if (storage_parse_rank(object->name, &rank) == NAME_WHOLE && rank.step == STEP_POINT)
        *newest = greater(*newest, rank.run);
    return 0;
}

int backup_points_poll(struct backup_repo *r, uint64_t after, uint64_t *run, struct problem *p)
{
    char name[BACKUP_FILE_SIZE];

    *run = newest_expected(r) > after ? newest_expected(r) : 0;
    storage_name_rank((struct rank){after, STEP_POINT}, name);
    return storage_list(&r->storage, &(struct backup_listing){RUNS_FOLDER, name, note_point, run},
                        p);
}

/* Readers find packs through the index, so they do not need the table. */
static struct backup_point *point_of(struct repo_head *h)
{
    if (h == NULL)
        return NULL;
    table_deinit(&h->packs);
    return &h->point;
}

int backup_point_load(struct backup_repo *r, uint64_t run, struct backup_point **out,
                      struct problem *p)
{
    struct repo_head *h;
    const int result = head_fetch(r, (struct rank){run, STEP_POINT}, &h, p);

    *out = point_of(h);
    return result;
}

static int load_at(struct backup_repo *r, const struct stored_files *files, int64_t time_ms,
                   struct repo_head **out, struct problem *p)
{
    struct rank rank;

    for (size_t i = files->count; i-- > 0;) {
        if (storage_parse_rank(files->at[i].name, &rank) != NAME_WHOLE || rank.step != STEP_POINT)
            continue;
        if (head_load(r, files, rank, out, p) < 0 && !backup_error_is_loss(p))
            return -1;
        if (*out != NULL && (*out)->point.time_ms <= time_ms)
            return 0;
        head_free(*out);
        *out = NULL;
    }
    backup_fail(p, BACKUP_MISSING, "%.200s has no readable restore point from that time or before",
                r->storage.target->url);
    problem_action(p, "choose a later time");
    return -1;
}

int backup_point_load_unlisted(struct backup_repo *r, int64_t time_ms, struct backup_point **out,
                               struct problem *p)
{
    struct stored_files files;
    struct repo_head *h = NULL;
    int result = storage_collect(&r->storage, RUNS_FOLDER, NULL, &files, p);

    if (result == 0)
        result = load_at(r, &files, time_ms, &h, p);
    storage_forget(&files);
    *out = point_of(h);
    return result;
}

void backup_point_free(struct backup_point *point)
{
    if (point != NULL)
        head_free(container_of(point, struct repo_head, point));
}

const struct backup_object *backup_point_find(const struct backup_point *point, const char *name)
{
    return head_find(point, name);
}
