/*
 * Queries the event loops of this node for the admin API: each OSD's loop for its status, and the
 * first volume loop for the free space of all the cluster's disks.
 */

#include "node/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"
#include "io/survey.h"

enum { QUERY_MS = 1000 };

/* Asks the loops of all OSDs, and that of the volumes how much room all disks of the cluster have. */
struct osds_query {
    struct survey survey;
    struct node *node;
    struct admin_osds *q;
    struct survey_question room_question;
    struct room_table room;
    uint32_t rows_count;
    struct osd_query_row {
        struct survey_question question;
        struct node_osd *osd;
        struct admin_osd_row row;
    } rows[];
};

static void query_release(struct survey *survey)
{
    struct osds_query *s = container_of(survey, struct osds_query, survey);

    room_table_free(&s->room);
    free(s);
}

static void query_done(struct survey *survey)
{
    struct osds_query *s = container_of(survey, struct osds_query, survey);
    struct admin_osds *q = s->q;

    for (uint32_t i = 0; i < s->rows_count; i++) {
        if (s->rows[i].question.is_back)
            q->rows[q->count++] = s->rows[i].row;
    }
    if (s->room_question.is_back) {
        q->room = s->room;
        s->room = (struct room_table){0};
    }
    q->done(q);
}

static struct admin_osd_index index_of(const struct osd_status *status)
{
    const struct store_status *st = &status->store;

    if (st->size_bytes == 0 || status->failed)
        return (struct admin_osd_index){0};
    return (struct admin_osd_index){
        .format = st->is_migrating ? "migrating"
                  : st->is_paged   ? "paged"
                                   : "resident",
        .memory_bytes = st->memory_bytes,
        .budget_bytes = st->budget_bytes,
        .min_bytes = st->memory_min_bytes,
        .hits = status->index_hits_total,
        .misses = status->index_misses_total,
        .has_trouble = {[INDEX_BELOW_MINIMUM] = status->memory_is_below_minimum,
                        [INDEX_THRASHING] = status->memory_is_too_small,
                        [INDEX_DAMAGED] = status->pgs_damaged > 0,
                        [INDEX_CANNOT_MIGRATE] = st->cannot_migrate,
                        [INDEX_ON_HDD] = st->index_lacks_ssd,
                        [INDEX_DEFRAG_NO_SPACE] = st->defrag_obstacle == STORE_DEFRAG_NO_SPACE,
                        [INDEX_DEFRAG_NO_ALLOWANCE] =
                            st->defrag_obstacle == STORE_DEFRAG_NO_ALLOWANCE},
    };
}

static void query_on_osd(struct survey_question *question)
{
    struct osd_query_row *r = container_of(question, struct osd_query_row, question);
    struct osd_status status = {.failed = true};
    if (r->osd->osd != NULL)
        osd_status(r->osd->osd, &status);
    r->row = (struct admin_osd_row){.id = r->osd->id,
                                    .registered = status.registered,
                                    .failed = status.failed,
                                    .error = r->osd->error,
                                    .why = r->osd->why,
                                    .path = r->osd->path,
                                    .full = status.full,
                                    .pgs_primary = status.pgs_primary,
                                    .pgs_active = status.pgs_active,
                                    .pgs_recovering = status.pgs_recovering,
                                    .recovery_objects_left = status.recovery_objects_left,
                                    .recovery_rate_milli = status.recovery_rate_milli,
                                    .used_bytes = status.store.used_bytes,
                                    .data_bytes = status.store.data_bytes,
                                    .free_bytes = status.store.free_bytes,
                                    .objects = status.store.objects,
                                    .crc_errors = status.store.crc_errors_total,
                                    .repaired_objects = status.repaired_objects_total,
                                    .scrub_bad_blocks = status.store.scrub_bad_total,
                                    .scrub_permille = status.store.scrub_permille,
                                    .scrub_started_s = status.store.scrub_started_s,
                                    .scrub_finished_s = status.store.scrub_finished_s,
                                    .scrub_late = status.store.scrub_late,
                                    .compare_rounds = status.compare_rounds_total,
                                    .differing_objects = status.differing_objects_total,
                                    .mended_objects = status.mended_objects_total,
                                    .undecided_objects = status.undecided_objects_total,
                                    .layer_steps = status.layer_steps,
                                    .index = index_of(&status),
                                    .obstacles = status.obstacles,
                                    .slow_osd = status.slow_osd,
                                    .slow_ns = status.slow_mean_ns,
                                    .usual_ns = status.slow_usual_ns,
                                    .discarded_bytes = status.store.discarded_bytes_total};
    str_copy(r->row.key_name, sizeof(r->row.key_name), r->osd->keys.slots.kek_name);
    if (status.store.logdev != NULL)
        str_copy(r->row.log, sizeof(r->row.log), status.store.logdev);
}

static void query_on_volumes(struct survey_question *question)
{
    struct osds_query *s = container_of(question, struct osds_query, room_question);

    room_table_copy(&s->room, &owners_room(s->node->volumes[0].owners)->table);
}

void node_osds_query(void *node, struct admin_osds *q)
{
    struct node *n = node;
    const struct map *map = meta_map(n->meta);
    struct osds_query *s = mem_zalloc(sizeof(*s) + n->osds_count * sizeof(s->rows[0]));

    s->survey = (struct survey){.done = query_done, .release = query_release};
    s->node = n;
    s->q = q;
    q->count = 0;
    q->room = (struct room_table){0};
    survey_start(&s->survey, n->control.loop, &n->surveys, QUERY_MS);
    for (uint32_t i = 0; i < n->osds_count; i++) {
        if (n->osds[i]->outcome == NODE_OSD_GONE ||
            (map != NULL && map_osd_is_removed(map, n->osds[i]->id)))
            continue;
        struct osd_query_row *r = &s->rows[s->rows_count++];
        r->osd = n->osds[i];
        survey_ask(&s->survey, &r->question, r->osd->loop->thread.loop, query_on_osd);
    }
    survey_ask(&s->survey, &s->room_question, n->volumes[0].thread.loop, query_on_volumes);
}
