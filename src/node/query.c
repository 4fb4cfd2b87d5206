/* What the loops of this node know of themselves, for the admin API. */

#include "node/internal.h"

#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"

/*
 * Asks the loops of all OSDs, and that of the volumes how much room all disks of the cluster have.
 * One message goes to each, and comes back with what it knows, or a second passes. A message that
 * comes back too late frees itself: the query counts who still holds it.
 */
struct osds_query {
    struct node *node;
    struct list link;     /* in node->queries */
    struct admin_osds *q; /* NULL once answered */
    struct loop_timer timer;
    struct task task;
    uint32_t left; /* messages on their way */
    bool time_up;
    struct loop_msg room_msg;
    struct room_table room;
    struct osd_query_row {
        struct osds_query *query;
        struct node_osd *osd;
        struct loop_msg msg;
        struct admin_osd_row row;
    } rows[];
};

static void query_free(struct osds_query *s)
{
    room_table_free(&s->room);
    free(s);
}

static void query_step(struct task *task)
{
    struct osds_query *s = container_of(task, struct osds_query, task);
    if (s->q != NULL && (s->left == 0 || s->time_up)) {
        struct admin_osds *q = s->q;
        s->q = NULL;
        loop_timer_stop(s->node->control.loop, &s->timer);
        q->done(q);
    }
    if (s->q == NULL && s->left == 0) {
        list_remove(&s->link);
        query_free(s);
    }
}

static void query_on_timer(struct loop_timer *t)
{
    struct osds_query *s = container_of(t, struct osds_query, timer);
    s->time_up = true;
    loop_wake(s->node->control.loop, &s->task);
}

static void query_on_row(struct loop_msg *msg)
{
    struct osd_query_row *r = container_of(msg, struct osd_query_row, msg);
    struct osds_query *s = r->query;
    if (s->q != NULL)
        s->q->rows[s->q->count++] = r->row;
    s->left--;
    loop_wake(s->node->control.loop, &s->task);
}

static void query_on_osd(struct loop_msg *msg)
{
    struct osd_query_row *r = container_of(msg, struct osd_query_row, msg);
    struct osd_status status = {.failed = true};
    if (r->osd->osd != NULL)
        osd_status(r->osd->osd, &status);
    r->row = (struct admin_osd_row){.id = r->osd->id,
                                    .registered = status.registered,
                                    .failed = status.failed,
                                    .why = r->osd->why,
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
                                    .slow_osd = status.slow_osd,
                                    .slow_ns = status.slow_mean_ns,
                                    .usual_ns = status.slow_usual_ns,
                                    .discarded_bytes = status.store.discarded_bytes_total};
    if (status.store.logdev != NULL)
        str_copy(r->row.log, sizeof(r->row.log), status.store.logdev);
    msg->run = query_on_row;
    loop_post(r->query->node->control.loop, msg);
}

static void query_on_room(struct loop_msg *msg)
{
    struct osds_query *s = container_of(msg, struct osds_query, room_msg);
    if (s->q != NULL) {
        s->q->room = s->room;
        s->room = (struct room_table){0};
    }
    s->left--;
    loop_wake(s->node->control.loop, &s->task);
}

static void query_on_volumes(struct loop_msg *msg)
{
    struct osds_query *s = container_of(msg, struct osds_query, room_msg);
    room_table_copy(&s->room, &owners_room(s->node->volumes[0].owners)->table);
    msg->run = query_on_room;
    loop_post(s->node->control.loop, msg);
}

void node_osds_query(void *node, struct admin_osds *q)
{
    struct node *n = node;
    struct osds_query *s = mem_zalloc(sizeof(*s) + n->osds_count * sizeof(s->rows[0]));
    s->node = n;
    s->q = q;
    s->left = 1;
    list_init(&s->link);
    const struct map *map = meta_map(n->meta);
    list_push(&n->queries, &s->link);
    q->count = 0;
    q->room = (struct room_table){0};
    task_init(&s->task, query_step);
    loop_timer_init(&s->timer, query_on_timer);
    loop_timer_start(n->control.loop, &s->timer, loop_now(n->control.loop) + NS_PER_S);
    for (uint32_t i = 0; i < n->osds_count; i++) {
        struct osd_query_row *r = &s->rows[i];
        if (n->osds[i]->outcome == NODE_OSD_GONE ||
            (map != NULL && map_osd_is_removed(map, n->osds[i]->id)))
            continue;
        s->left++;
        r->query = s;
        r->osd = n->osds[i];
        r->msg.run = query_on_osd;
        loop_post(n->osds[i]->thread.loop, &r->msg);
    }
    s->room_msg.run = query_on_volumes;
    loop_post(n->volumes[0].thread.loop, &s->room_msg);
}

void node_queries_free(struct node *n)
{
    struct list *link;

    while ((link = list_pop(&n->queries)) != NULL)
        query_free(container_of(link, struct osds_query, link));
}
