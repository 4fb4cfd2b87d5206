#include "backup/browse/query.h"

#include <sys/param.h>

#include "backup/browse/listing.h"
#include "backup/cluster/worker.h"
#include "host/api.h"

enum { FIND_PAGE_MS = 5000 }; /* well below the time that the node waits */

struct query_call {
    const json_t *query;
    json_t **out;
};

/* `run` 0 is the newest point. */
static int load_point(struct backup_repo *repo, uint64_t run, struct backup_point **out,
                      struct problem *p)
{
    struct backup_points list;
    uint64_t found = 0;

    if (backup_points_list(repo, &list, p) < 0)
        return -1;
    for (size_t i = 0; i < list.count; i++)
        found = run == 0 || list.points[i].run == run ? list.points[i].run : found;
    backup_points_deinit(&list);
    if (found != 0)
        return backup_point_load(repo, found, out, p);
    problem_set(p, PROBLEM_NOT_FOUND, "no_restore_point",
                "the repository has no such restore point");
    problem_action(p, "see skerry backup list");
    return -1;
}

static int answer(struct worker *w, void *arg, struct problem *p)
{
    const struct query_call *call = arg;
    const json_t *query = call->query;
    const char *name = api_text_of(query, "object"), *path = api_text_of(query, "path");
    const uint64_t limit = body_number(query, "limit", LISTING_ENTRIES_MAX);
    const struct listing_search search = {name, path, body_number(query, "before", 0),
                                          (uint32_t)MIN(MAX(limit, 1), LISTING_ENTRIES_MAX),
                                          FIND_PAGE_MS};
    struct backup_point *point = NULL;
    struct place place;

    if (body_flag(query, "find"))
        return listing_find(w->repo, &search, call->out, p);
    if (load_point(w->repo, body_number(query, "point", 0), &point, p) < 0)
        return -1;
    int result = place_open(&place, w->repo, point, name, path, p);
    if (result == 0)
        result = listing_of_place(&place, api_text_of(query, "after"), search.limit, call->out, p);
    else if (place_is_absent(p))
        problem_action(p, "see which points have it with skerry backup find; a volume is named "
                          "volume:NAME, and a bucket bucket:NAME");
    place_close(&place);
    backup_point_free(point);
    return result;
}

int backup_query(const struct target *node, const char *target, const json_t *query, json_t **out,
                 struct problem *p)
{
    return worker_inspect(node, target, answer, &(struct query_call){query, out}, p);
}
