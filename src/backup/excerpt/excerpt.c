#include "backup/excerpt/excerpt.h"

#include <inttypes.h>
#include <stdio.h>

#include "backup/browse/listing.h"
#include "backup/cluster/remarks.h"
#include "backup/excerpt/live.h"
#include "host/api.h"

static int restore(struct worker *w, const struct place *from, struct problem *p)
{
    const char *as = body_text(w->spec, "as");

    if (from->kind != PLACE_NODE && from->kind != PLACE_PREFIX && from->kind != PLACE_OBJECT)
        return problem_set(p, PROBLEM_USAGE, "invalid_value",
                           "only file systems and buckets have paths");
    struct live *l = live_open(w);
    const int result = from->kind == PLACE_NODE ? excerpt_restore_files(l, from, as, p)
                                                : excerpt_restore_bucket(l, from, as, p);
    live_close(l);
    return result;
}

/* Viewers can read the result, so it does not quote the path. */
static int conclude(struct worker *w, const struct place *from, const char *name, struct problem *p)
{
    struct holes_total holes = {0};
    char taken[REMARK_TIME_SIZE];

    holes_count(&holes, name, from->object->description.info);
    /* This worker has not read the data that an earlier one has copied. */
    const bool has_holes =
        point_volume_has_read_holes(from->volume) || (w->job.turn > 1 && holes.bytes > 0);
    remark_time((uint64_t)place_stale_ms(from), taken);
    if (place_stale_ms(from) != 0)
        worker_remark(w, "Its data is older than the point, from %s.", taken);
    snprintf(w->result, sizeof(w->result), "Restored %s%.140s from point %" PRIu64 "%s.",
             from->path[0] != '\0' ? "a path in " : "", name, from->point->run,
             has_holes ? ", with older data or zeros wherever the backup could not read" : "");
    return has_holes ? holes_fail(w, (uint32_t)from->point->run, p) : 0;
}

int excerpt_restore(struct worker *w, const struct backup_point *point, struct problem *p)
{
    const char *name = json_string_value(json_array_get(json_object_get(w->spec, "names"), 0));
    const char *path = api_text_of(w->spec, "path");
    struct place from;

    int result = place_open(&from, w->repo, point, name != NULL ? name : "", path, p);
    if (result == 0)
        result = restore(w, &from, p);
    else if (place_is_absent(p))
        listing_suggest_point(w->repo, name, path, p);
    if (result < 0 && p->kind == PROBLEM_NOT_FOUND)
        w->retries = false;
    if (result < 0 && backup_error_is_loss(p))
        worker_record_damage(w, point->run, from.object != NULL ? from.object->number : 0);
    if (result == 0)
        result = conclude(w, &from, name, p);
    place_close(&from);
    return result;
}
