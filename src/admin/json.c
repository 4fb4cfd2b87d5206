#include "admin/json.h"

#include <inttypes.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "admin/api/storage/room.h"
#include "admin/jobs/job.h"
#include "base/text.h"
#include "meta/convert.h"
#include "meta/leader/withhold.h"
#include "meta/property.h"
#include "meta/ref.h"
#include "meta/space.h"

static json_t *json_id(uint64_t id)
{
    char text[24];
    snprintf(text, sizeof(text), "%" PRIu64, id);
    return json_string(text);
}

static json_t *json_count(uint64_t n)
{
    return json_integer((json_int_t)n);
}

static json_t *json_addr(const struct loop_addr *addr)
{
    char text[LOOP_ADDR_STR];
    loop_addr_format(addr, text, sizeof(text));
    return json_string(text);
}

static json_t *json_uuid(const uint8_t uuid[16])
{
    char text[UUID_TEXT];
    uuid_encode(uuid, text);
    return json_string(text);
}

static const char *node_name(const struct map *m, uint32_t id)
{
    const struct map_node *n = map_node(m, id);
    return n != NULL ? n->name : "";
}

/* ---- Status ---- */

static json_t *status_checks(const struct status_report *r)
{
    json_t *checks = json_array();
    for (uint32_t i = 0; i < r->checks_count; i++) {
        const struct status_check *c = &r->checks[i];
        json_array_append_new(
            checks, json_pack("{s:s, s:s, s:s, s:s, s:o, s:s?}", "code", c->code, "severity",
                              status_severity_name(c->severity), "message", c->message, "action",
                              c->action, "muted_until", admin_json_time(c->muted_until_ms / 1000),
                              "caused_by", c->caused_by));
    }
    return checks;
}

static json_t *status_pgs(const struct status_report *r)
{
    return json_pack("{s:i, s:i, s:i, s:i, s:i, s:i, s:i}", "total", (int)r->pgs, "active",
                     (int)r->pgs_active, "whole", (int)r->pgs_whole, "misplaced",
                     (int)r->pgs_misplaced, "degraded", (int)r->pgs_degraded, "activating",
                     (int)r->pgs_activating, "blocked", (int)r->pgs_blocked);
}

static json_t *status_raft(const struct status_report *r, const struct map *m,
                           const struct raft_core_status *raft)
{
    static const char *const states[] = {"down", "follower", "candidate", "leader"};
    json_t *object =
        json_pack("{s:s, s:i, s:i, s:i}", "state", states[raft->state], "leader", (int)raft->leader,
                  "voters", (int)r->voters, "voters_up", (int)r->voters_up);
    json_object_set_new(object, "leader_name", json_string(node_name(m, raft->leader)));
    json_object_set_new(object, "term", json_count(raft->term));
    json_object_set_new(object, "commit_index", json_count(raft->commit_index));
    json_object_set_new(object, "applied_index", json_count(raft->applied_index));
    return object;
}

/* Block devices. */
static uint32_t images_of(const struct map *m, uint32_t pool)
{
    uint32_t images = 0;

    for (uint32_t i = 0; i < m->images_count; i++)
        images += map_image_is_device(&m->images[i]) && m->images[i].pool == pool;
    return images;
}

static json_t *status_conversions(const struct map *m)
{
    json_t *all = json_array();
    char text[ADMIN_CONVERSION_MAX];

    for (const struct map_pool *p = m->pools; p < m->pools + m->pools_count; p++) {
        if (p->converts_to != 0 && admin_say_conversion(m, p, text, sizeof(text)))
            json_array_append_new(all, json_string(text));
    }
    return all;
}

json_t *admin_json_status(const struct status_report *r, const struct map *m,
                          const struct raft_core_status *raft, const char *node)
{
    json_t *object = json_object();
    json_object_set_new(object, "cluster", json_uuid(m->cluster));
    json_object_set_new(object, "node", json_string(node));
    json_object_set_new(object, "version", json_string(SKERRY_VERSION));
    json_object_set_new(object, "health", json_string(status_severity_name(r->health)));
    json_object_set_new(object, "writable", json_boolean(r->writable));
    json_object_set_new(object, "writable_why", json_string(r->writable_why));
    json_object_set_new(object, "survives_another_failure", json_boolean(r->survives));
    json_object_set_new(object, "survives_another_failure_why", json_string(r->survives_why));
    json_object_set_new(object, "spare_shards",
                        !r->knows_shards ? json_null()
                                         : json_pack("{s:s, s:i, s:i}", "pool", r->shards_pool,
                                                     "above_k", r->shards_above_k, "above_min_size",
                                                     r->shards_above_min_size));
    json_object_set_new(object, "checks", status_checks(r));
    json_object_set_new(object, "reachable",
                        r->own_links == STATUS_LINKS_UNKNOWN
                            ? json_null()
                            : json_boolean(r->own_links == STATUS_LINKS_OK));
    json_object_set_new(object, "nodes",
                        json_pack("{s:i, s:i, s:i}", "total", (int)r->nodes, "up", (int)r->nodes_up,
                                  "never_started", (int)r->nodes_new));
    json_object_set_new(object, "osds",
                        json_pack("{s:i, s:i, s:i}", "total", (int)r->osds, "up", (int)r->osds_up,
                                  "never_started", (int)r->osds_new));
    json_object_set_new(object, "pgs", status_pgs(r));
    json_object_set_new(object, "raft", status_raft(r, m, raft));
    json_object_set_new(object, "images", json_count(r->images));
    json_object_set_new(object, "size_bytes", json_count(r->size_bytes));
    json_object_set_new(object, "local",
                        json_pack("{s:i, s:i, s:I, s:I}", "osds", (int)r->local_osds, "osds_full",
                                  (int)r->local_full, "size_bytes", (json_int_t)r->local_size_bytes,
                                  "used_bytes", (json_int_t)r->local_used_bytes));
    json_object_set_new(object, "recovery_objects_left", json_count(r->recovery_objects_left));
    json_object_set_new(object, "recovery_bytes_left", json_count(r->recovery_bytes_left));
    json_object_set_new(object, "recovery_eta_seconds",
                        r->recovery_eta_s == UINT64_MAX ? json_null()
                                                        : json_count(r->recovery_eta_s));
    json_object_set_new(object, "conversions", status_conversions(m));
    json_object_set_new(object, "revision", json_count(m->revision));
    json_object_set_new(object, "level", json_count(m->level));
    return object;
}

/* ---- Rows ---- */

json_t *admin_json_node(const struct map_node *n, bool up, const struct admin_program *program,
                        const struct raft_core_status *raft)
{
    bool voter = false;
    for (uint32_t i = 0; i < raft->members_count; i++)
        voter |= raft->members[i].id == n->id && raft->members[i].role == RAFT_CORE_VOTER;

    json_t *object = json_object();
    json_object_set_new(object, "id", json_count(n->id));
    json_object_set_new(object, "name", json_string(n->name));
    json_object_set_new(object, "location", json_string(n->location));
    json_object_set_new(object, "address", json_addr(&n->addr));
    json_object_set_new(object, "incarnation", json_count(n->incarnation));
    json_object_set_new(object, "up", json_boolean(up));
    json_object_set_new(object, "state",
                        json_string(n->incarnation == 0 ? "never started"
                                    : up                ? "up"
                                                        : "down"));
    json_object_set_new(object, "version",
                        program->version[0] != '\0' ? json_string(program->version) : json_null());
    json_object_set_new(object, "level",
                        program->level == 0 ? json_null() : json_count(program->level));
    json_object_set_new(object, "voter", json_boolean(voter));
    json_object_set_new(object, "leader", json_boolean(raft->leader == n->id));
    json_object_set_new(object, "leaving", json_boolean(n->leaving));
    json_object_set_new(object, "nvme", n->nvme.port != 0 ? json_addr(&n->nvme) : json_null());
    return object;
}

json_t *admin_json_time(uint64_t seconds)
{
    time_t at = (time_t)seconds;
    struct tm tm;
    char text[40];

    if (seconds == 0 || gmtime_r(&at, &tm) == NULL ||
        strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &tm) == 0)
        return json_null();
    return json_string(text);
}

static json_t *scrub_json(const struct admin_osd_row *row)
{
    json_t *object = json_object();
    json_object_set_new(object, "permille", json_count(row->scrub_permille));
    json_object_set_new(object, "started", admin_json_time(row->scrub_started_s));
    json_object_set_new(object, "finished", admin_json_time(row->scrub_finished_s));
    json_object_set_new(object, "late", json_boolean(row->scrub_late));
    json_object_set_new(object, "bad_blocks", json_count(row->scrub_bad_blocks));
    json_object_set_new(object, "compare_rounds", json_count(row->compare_rounds));
    json_object_set_new(object, "differing_objects", json_count(row->differing_objects));
    json_object_set_new(object, "mended_objects", json_count(row->mended_objects));
    json_object_set_new(object, "undecided_objects", json_count(row->undecided_objects));
    return object;
}

static json_t *index_json(const struct admin_osd_index *index)
{
    json_t *object = json_object();
    json_object_set_new(object, "memory_bytes", json_count(index->memory_bytes));
    json_object_set_new(object, "budget_bytes", json_count(index->budget_bytes));
    json_object_set_new(object, "min_bytes", json_count(index->min_bytes));
    json_object_set_new(object, "hits", json_count(index->hits));
    json_object_set_new(object, "misses", json_count(index->misses));
    return object;
}

static void osd_row(json_t *object, const struct admin_osd_row *row)
{
    json_object_set_new(object, "used_bytes", row ? json_count(row->used_bytes) : json_null());
    json_object_set_new(object, "data_bytes", row ? json_count(row->data_bytes) : json_null());
    json_object_set_new(object, "objects", row ? json_count(row->objects) : json_null());
    json_object_set_new(object, "pgs_recovering",
                        row ? json_count(row->pgs_recovering) : json_null());
    json_object_set_new(object, "recovery_objects_left",
                        row ? json_count(row->recovery_objects_left) : json_null());
    json_object_set_new(object, "crc_errors", row ? json_count(row->crc_errors) : json_null());
    json_object_set_new(object, "repaired_objects",
                        row ? json_count(row->repaired_objects) : json_null());
    json_object_set_new(object, "discarded_bytes",
                        row ? json_count(row->discarded_bytes) : json_null());
    json_object_set_new(object, "log",
                        row && row->log[0] != '\0' ? json_string(row->log) : json_null());
    json_object_set_new(object, "scrub", row ? scrub_json(row) : json_null());
    const bool is_open = row != NULL && row->index.format != NULL;
    json_object_set_new(object, "format", is_open ? json_string(row->index.format) : json_null());
    json_object_set_new(object, "index", is_open ? index_json(&row->index) : json_null());
}

static json_t *text_or_null(const char *text)
{
    return text[0] != '\0' ? problem_text(text) : json_null();
}

/* What this node knows of its own disks comes first: it is newer. */
static void osd_disk(json_t *object, const struct map_osd *o, const struct admin_osd_row *row)
{
    const struct map_disk *d = &o->disk;
    const bool is_open = row != NULL && row->index.format != NULL;
    const bool is_refused = row != NULL && row->failed;
    const bool is_read = is_open || (row != NULL && row->key_name[0] != '\0');
    const bool is_recorded = map_disk_is_recorded(d);
    const char *key_name = is_read ? row->key_name : d->key_name;
    const bool is_locked = !o->up && (is_refused ? row->error == -ENOKEY : d->is_locked);

    json_object_set_new(
        object, "path",
        text_or_null(is_open || (is_refused && !is_recorded) ? row->path : d->path));
    json_object_set_new(object, "model", text_or_null(d->model));
    json_object_set_new(object, "serial", text_or_null(d->serial));
    json_object_set_new(object, "encrypted",
                        is_read || is_recorded ? json_boolean(key_name[0] != '\0') : json_null());
    json_object_set_new(object, "key_name", text_or_null(key_name));
    json_object_set_new(object, "key_last_worked", admin_json_time(d->key_worked_ms / 1000));
    json_object_set_new(object, "key_lost", json_boolean(d->key_fails || is_locked));
    json_object_set_new(object, "locked", json_boolean(is_locked));
    json_object_set_new(object, "why_down", text_or_null(is_refused ? row->why : ""));
}

static const char *osd_state(const struct map_osd *o)
{
    if (o->failed)
        return "failed";
    if (o->incarnation == 0)
        return "never started";
    return o->up ? "up" : "down";
}

/* NULL: another node serves it. */
static const struct admin_osd_row *row_of_osd(const struct admin_osds *q, uint32_t osd)
{
    for (uint32_t i = 0; i < q->count; i++) {
        if (q->rows[i].id == osd)
            return &q->rows[i];
    }
    return NULL;
}

static uint32_t count_others_up(const struct map *m, const struct map_pg *g, uint32_t osd)
{
    uint32_t up = 0;

    for (uint32_t i = 0; i < g->set_count; i++)
        up += g->set[i] != osd && status_osd_is_up(map_osd(m, g->set[i]));
    return up;
}

static bool have_others_failed(const struct map *m, const struct map_pg *g, uint32_t osd)
{
    for (uint32_t i = 0; i < g->set_count; i++) {
        const struct map_osd *o = map_osd(m, g->set[i]);
        if (g->set[i] != osd && o != NULL && !o->failed)
            return false;
    }
    return true;
}

json_t *admin_json_osd(const struct map *m, const struct map_osd *o, const struct admin_osds *q)
{
    uint32_t pgs = 0, primary = 0, needed = 0, behind = 0, last = 0, last_shard = 0;
    for (uint32_t i = 0; i < m->pgs_count; i++) {
        const struct map_pg *g = &m->pgs[i];
        const struct map_pool *pool = map_pool(m, (uint32_t)(g->id >> 32));
        primary += g->primary == o->id;
        pgs += map_pg_has(g, o->id);
        last += map_pg_has(g, o->id) && have_others_failed(m, g, o->id);
        last_shard += map_pg_has(g, o->id) && pool != NULL && pool->data_shards != 0 &&
                      count_others_up(m, g, o->id) < pool->data_shards;
        needed += pool != NULL && map_pg_needs(g, pool, o->id);
        for (uint32_t k = 0; k < g->target_count; k++)
            behind += g->target[k] == o->id && !map_pg_has(g, o->id);
    }
    char name[24];
    snprintf(name, sizeof(name), "osd.%u", o->id);

    json_t *object = json_object();
    json_object_set_new(object, "id", json_count(o->id));
    json_object_set_new(object, "name", json_string(name));
    json_object_set_new(object, "node", json_string(node_name(m, o->node)));
    json_object_set_new(object, "up", json_boolean(status_osd_is_up(o)));
    json_object_set_new(object, "state", json_string(osd_state(o)));
    json_object_set_new(object, "failed", json_boolean(o->failed));
    json_object_set_new(object, "incarnation", json_count(o->incarnation));
    json_object_set_new(object, "size_bytes", json_count(o->size));
    json_object_set_new(object, "pgs", json_count(pgs));
    json_object_set_new(object, "pgs_primary", json_count(primary));
    json_object_set_new(object, "pgs_needed", json_count(needed));
    json_object_set_new(object, "pgs_behind", json_count(behind));
    json_object_set_new(object, "pgs_last_copy", json_count(last));
    json_object_set_new(object, "pgs_last_shard", json_count(last_shard));
    json_object_set_new(object, "uuid", json_uuid(o->uuid));
    json_object_set_new(object, "share_percent",
                        json_count(100 - o->held_back / (MAP_OSD_OUT / 100)));
    json_object_set_new(object, "withheld_percent", json_count(withhold_percent(o->withheld)));
    json_object_set_new(object, "class", json_string(o->class));
    json_object_set_new(object, "tags", json_string(o->tags));
    json_object_set_new(object, "given_up", json_boolean(o->given_up));
    json_object_set_new(object, "down_since", admin_json_time(o->down_since_ms / 1000));
    const struct admin_osd_row *row = row_of_osd(q, o->id);
    osd_row(object, row);
    osd_disk(object, o, row);
    admin_room_of_osd(object, &q->room, o->id, row != NULL ? &row->used_bytes : NULL);
    return object;
}

static uint32_t moving_of(const struct map *m, uint32_t pool)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < m->images_count; i++)
        count += convert_moves(&m->images[i]) && m->images[i].pool == pool;
    return count;
}

bool admin_say_conversion(const struct map *m, const struct map_pool *p, char *dst, size_t dst_size)
{
    const struct map_pool *from = p->converts_from != 0 ? map_pool(m, p->converts_from) : p;
    const struct map_pool *to = from != NULL ? map_pool(m, from->converts_to) : NULL;

    if (to == NULL)
        return false;
    const bool is_forward = convert_goes_forward(from, to);
    const struct map_setting *order = convert_background_of(m, from);
    char how[2 * META_NAME_MAX];
    if (order == NULL)
        snprintf(how, sizeof(how),
                 "They move only while this runs: skerry pool convert %s --resume",
                 is_forward ? from->name : to->name);
    else
        snprintf(how, sizeof(how), "The cluster moves them%s%s",
                 order->value[1] != '\0' ? ". Last held up by " : "", order->value + 1);
    snprintf(dst, dst_size,
             "%sfrom pool %.100s to pool %.100s: %u of %u images and volumes to go. %s",
             is_forward ? "" : "back ", from->name, to->name, moving_of(m, from->id),
             moving_of(m, from->id) + moving_of(m, to->id), how);
    return true;
}

/* What a disk can hold of a pool, by the rule for added replicas. */
static uint64_t space_for_pool(const struct map *m, const struct map_osd *o,
                               const struct room_of_osd *room, uint32_t pool)
{
    const uint64_t kept = space_kept_from_moves(m, o, room->now.total);
    uint64_t bytes = room->now.left > kept ? room->now.left - kept : 0;

    for (uint32_t i = 0; i < room->pools_count; i++)
        bytes += room->pools[i].pool == pool ? room->pools[i].used : 0;
    return bytes;
}

/* How often `stored` bytes fit if the data goes wherever there is space, as far as the pool's domains allow. */
static double fit_by_free_space(const struct map *m, const struct map_pool *p,
                                const struct room_table *t, uint64_t stored)
{
    uint32_t *locations = map_locations(m, p->domain);
    double *in_domain = mem_zalloc((m->osds_count + m->nodes_count + 1) * sizeof(*in_domain));
    double fit = 0;

    for (const struct map_osd *o = m->osds; o < m->osds + m->osds_count; o++) {
        if (!map_pool_takes(p, o) || !status_osd_may_hold(m, o) || room_of_osd(t, o->id) == NULL)
            continue;
        double *sum =
            &in_domain[p->domain == MAP_DOMAIN_OSD ? (size_t)(o - m->osds)
                                                   : locations[map_node(m, o->node) - m->nodes]];
        const double own = (double)space_for_pool(m, o, &t->osds[o->id], p->id) / (double)stored;
        const double rest = map_pool_per_domain(p) - *sum;
        *sum += own < rest ? own : rest;
        fit += own < rest ? own : rest;
    }
    free(in_domain);
    free(locations);
    return fit;
}

/* An estimate: each disk gets its share of all replicas, but no more than one of each object. */
static json_t *replicas_that_fit(const struct map *m, const struct map_pool *p,
                                 const struct room_table *t)
{
    struct room_of_pool room;
    double shares = 0, per_share = META_REPLICAS_MAX;

    if (p->data_shards != 0 || !room_of_pool(t, m, p->id, &room))
        return json_null();
    for (const struct map_osd *o = m->osds; o < m->osds + m->osds_count; o++) {
        if (!map_pool_takes(p, o) || !status_osd_may_hold(m, o) || room_of_osd(t, o->id) == NULL)
            continue;
        const double share = (double)map_osd_share(o, map_node(m, o->node));
        const uint64_t space = space_for_pool(m, o, &t->osds[o->id], p->id);
        shares += share;
        if (space < room.stored && (double)space / (double)room.stored / share < per_share)
            per_share = (double)space / (double)room.stored / share;
    }
    const double by_size = per_share * shares;
    const double by_space = room.stored > 0 ? fit_by_free_space(m, p, t, room.stored) : 0;
    const double fit = by_size > by_space ? by_size : by_space;
    return json_count(fit < META_REPLICAS_MAX ? (uint64_t)fit : META_REPLICAS_MAX);
}

json_t *admin_json_pool(const struct map *m, const struct map_pool *p, const struct admin_osds *q)
{
    char domain[ADMIN_DOMAIN_MAX], teams[ADMIN_TEAMS_MAX];
    uint32_t pgs[STATUS_PG_LAST + 1] = {0};
    for (uint32_t i = 0; i < m->pgs_count; i++)
        if ((uint32_t)(m->pgs[i].id >> 32) == p->id)
            pgs[status_of_pg(m, p, &m->pgs[i])]++;
    admin_domain_name(p->domain, domain);
    admin_teams_name(p->teams, teams);

    json_t *object = json_object();
    json_object_set_new(object, "id", json_count(p->id));
    json_object_set_new(object, "name", json_string(p->name));
    json_object_set_new(object, "replicas", json_count(p->replicas));
    json_object_set_new(object, "ec",
                        p->data_shards == 0
                            ? json_null()
                            : json_sprintf("%u+%u", p->data_shards, p->replicas - p->data_shards));
    json_object_set_new(object, "data_shards", json_count(p->data_shards));
    json_object_set_new(object, "min_size", json_count(p->min_size));
    json_object_set_new(object, "min_size_wanted",
                        json_count(p->min_size_wanted != 0 ? p->min_size_wanted : p->min_size));
    json_object_set_new(object, "domain", json_string(domain));
    json_object_set_new(object, "per_domain", json_count(map_pool_per_domain(p)));
    json_object_set_new(object, "teams", json_string(teams));
    json_object_set_new(object, "lead", json_string(p->lead));
    json_object_set_new(object, "class", json_string(p->class));
    json_object_set_new(object, "tags", json_string(p->tags));
    json_object_set_new(object, "quota_bytes", p->quota != 0 ? json_count(p->quota) : json_null());
    json_object_set_new(object, "pg_count", json_count(p->pg_count));
    json_object_set_new(object, "pg_count_wanted", json_count(map_pool_turn(p)));
    json_object_set_new(object, "object_size_bytes", json_count(map_pool_run_size(p)));
    json_object_set_new(object, "pgs_whole", json_count(pgs[STATUS_PG_WHOLE]));
    json_object_set_new(object, "pgs_misplaced", json_count(pgs[STATUS_PG_MISPLACED]));
    json_object_set_new(object, "pgs_degraded", json_count(pgs[STATUS_PG_DEGRADED]));
    json_object_set_new(object, "pgs_blocked",
                        json_count(pgs[STATUS_PG_BLOCKED] + pgs[STATUS_PG_ACTIVATING]));
    json_object_set_new(object, "images", json_count(images_of(m, p->id)));
    char text[ADMIN_CONVERSION_MAX];
    json_object_set_new(object, "conversion",
                        admin_say_conversion(m, p, text, sizeof(text)) ? json_string(text)
                                                                       : json_null());
    char warning[STATUS_TEXT_MAX];
    json_object_set_new(object, "warning",
                        status_say_domain_loss(m, p, warning) ? json_string(warning) : json_null());
    json_object_set_new(object, "replicas_that_fit", replicas_that_fit(m, p, &q->room));
    admin_room_of_pool(object, &q->room, m, p->id);
    return object;
}

/* The node of a gateway that is there: whose clients write, or have an image. */
static json_t *json_gateway(const struct map *m, uint64_t id)
{
    const struct map_client *client = map_client(m, id);
    const struct map_node *node = client != NULL ? map_node(m, client->node) : NULL;

    return node != NULL ? json_string(node->name) : json_null();
}

static json_t *json_unless_0(uint64_t number)
{
    return number != 0 ? json_integer((json_int_t)number) : json_null();
}

static void json_properties(const struct map_note *n, bool is_volume, json_t *object)
{
    for (const struct column *c = property_next(NULL); c != NULL; c = property_next(c)) {
        const struct meta_property p = property_get(c, n);

        if (!c->is_internal && (!is_volume || c->is_for_volumes))
            json_object_set_new(object, p.key,
                                c->type == COLUMN_TEXT   ? json_string(p.text)
                                : c->type == COLUMN_BOOL ? json_boolean(p.number)
                                                         : json_unless_0(p.number));
    }
}

/* The node of the first gateway that is there of those through which its host has an image. */
static json_t *json_host_node(const struct map *m, const struct map_note *n)
{
    json_t *node = json_null();

    for (uint32_t i = 0; i < n->claims_count && json_is_null(node); i++)
        node = json_gateway(m, n->claims[i].client);
    return node;
}

static json_t *json_source(const struct map_image *i)
{
    char ref[REF_MAX] = "";

    if (i != NULL)
        map_source_ref(i, ref);
    return ref[0] != '\0' ? json_string(ref) : json_null();
}

/* What is set of few images. */
static json_t *json_move(const struct map *m, const struct map_move *move)
{
    static const char *const states[] = {
        [MOVE_DUE] = "running", [MOVE_OPEN] = "waiting", [MOVE_HELD_UP] = "held_up"};
    const struct map_pool *to = move->pool != 0 ? map_pool(m, move->pool) : NULL;

    if (to == NULL)
        return json_null();
    return json_pack("{s:s, s:s, s:s?}", "pool", to->name, "state",
                     job_kind_paused_ms(&job_kind_move, m) != 0 ? "paused" : states[move->state],
                     "held_up_by", move->state != MOVE_DUE ? move->obstacle : NULL);
}

static void json_image_notes(const struct map *m, const struct map_image *i, json_t *object)
{
    static const struct map_note nothing;
    const struct map_note *n = map_note(m, i->id);

    n = n != NULL ? n : &nothing;
    json_object_set_new(object, "read_only", json_boolean(i->read_only));
    json_object_set_new(object, "protected", json_boolean(i->is_protected));
    json_object_set_new(object, "host",
                        n->holder[0] != '\0' ? json_string(n->holder) : json_null());
    json_object_set_new(object, "host_node", json_host_node(m, n));
    json_object_set_new(object, "host_has_it_open", json_boolean(map_is_claimed(m, n)));
    json_object_set_new(object, "host_since", admin_json_time(n->held_ms / 1000));
    json_object_set_new(object, "move", json_move(m, &n->move));
    json_properties(n, false, object);
}

static json_t *json_nbd_url(const char *nbd, const char *name)
{
    if (nbd == NULL)
        return json_null();
    const int host = (int)strcspn(nbd, "?"); /* the name stands before the query */
    return json_sprintf("%.*s/%s%s", host, nbd, name, nbd + host);
}

void admin_json_put_nbd(json_t *object, const char *nbd, const char *name, const char *ref)
{
    json_object_set_new(object, "nbd", json_nbd_url(nbd, name));
    json_object_set_new(object, "nbd_by_id", json_nbd_url(nbd, ref));
}

json_t *admin_json_image(const struct map *m, const struct map_image *i, const char *nbd)
{
    struct admin_origins origins = {.map = m};
    json_t *object = admin_json_listed_image(&origins, i, nbd);

    admin_origins_deinit(&origins);
    json_object_set_new(object, "locked_out", admin_json_lockouts(m, i));
    return object;
}

json_t *admin_json_listed_image(struct admin_origins *o, const struct map_image *i, const char *nbd)
{
    const struct map *m = o->map;
    const struct map_pool *pool = map_pool(m, i->pool);
    json_t *object = json_object();
    char ref[REF_MAX];

    map_image_ref(m, i->id, ref);
    json_object_set_new(object, "id", json_id(i->id));
    json_object_set_new(object, "ref", json_string(ref));
    json_object_set_new(object, "name", json_string(i->name));
    json_object_set_new(object, "size_bytes", json_count(i->size));
    json_object_set_new(object, "pool", json_string(pool != NULL ? pool->name : ""));
    json_object_set_new(object, "object_size_bytes",
                        json_count(pool != NULL ? map_pool_run_size(pool) : 0));
    json_object_set_new(object, "epoch", json_count(i->epoch));
    json_object_set_new(object, "writers",
                        json_string(i->many_writers ? "many"
                                    : i->one_host   ? "one"
                                                    : "turns"));
    json_object_set_new(object, "writer", json_gateway(m, i->pen));
    json_object_set_new(object, "clone_of", admin_json_clone_of(o, i));
    json_object_set_new(object, "source", json_source(i));
    json_object_set_new(object, "flattening",
                        json_boolean(i->head != 0 && map_image_flattens(m, i->id) != NULL));
    json_image_notes(m, i, object);
    admin_json_put_attachments(m, i, object);
    admin_json_put_nbd(object, nbd, i->name, ref);
    return object;
}

/* ---- Volumes ---- */

const char *admin_squash_name(uint32_t squash)
{
    return squash == MAP_SQUASH_NONE ? "none" : squash == MAP_SQUASH_ROOT ? "root" : "all";
}

json_t *admin_json_export(const char *volume, const struct map_export *e)
{
    char network[MAP_NETWORK_STR];
    map_network_format(&e->network, network, sizeof(network));
    return json_pack("{s:s, s:s, s:s, s:b, s:b, s:I, s:I, s:b, s:s}", "volume", volume, "network",
                     network, "squash", admin_squash_name(e->squash), "read_only", e->read_only,
                     "any_port", e->any_port, "anon_uid",
                     (json_int_t)(e->has_anon ? e->anon_uid : MAP_NOBODY), "anon_gid",
                     (json_int_t)(e->has_anon ? e->anon_gid : MAP_NOBODY), "server_groups",
                     e->server_groups, "holders", e->holders);
}

void admin_json_exports(const struct map *m, const struct map_volume *v, json_t *array)
{
    for (uint32_t i = 0; i < m->exports_count; i++)
        if (m->exports[i].volume == v->id)
            json_array_append_new(array, admin_json_export(v->name, &m->exports[i]));
}

json_t *admin_json_volume(const struct map *m, const struct map_volume *v)
{
    const struct map_image *image = map_image(m, v->image);
    const struct map_pool *pool = image != NULL ? map_pool(m, image->pool) : NULL;
    json_t *exports = json_array();

    admin_json_exports(m, v, exports);
    json_t *object = json_object();
    json_object_set_new(object, "id", json_count(v->id));
    json_object_set_new(object, "ref", json_sprintf(REF_PREFIX "%u", v->id));
    json_object_set_new(object, "name", json_string(v->name));
    json_object_set_new(object, "kind",
                        json_string(v->kind == MAP_VOLUME_FILES ? "files" : "buckets"));
    json_object_set_new(object, "pool", json_string(pool != NULL ? pool->name : ""));
    json_object_set_new(object, "owner",
                        v->owner != 0 ? json_string(node_name(m, v->owner)) : json_null());
    json_object_set_new(object, "size_bytes",
                        v->bytes_max != 0 ? json_count(v->bytes_max) : json_null());
    json_object_set_new(object, "max_files",
                        v->files_max != 0 ? json_count(v->files_max) : json_null());
    json_object_set_new(object, "exports", exports);
    const struct map_note *note = map_note(m, v->image);
    json_object_set_new(object, "source", json_source(image));
    json_properties(note != NULL ? note : &(struct map_note){0}, true, object);
    return object;
}

/* ---- S3 ---- */

json_t *admin_json_bucket(const struct bucket_entry *e)
{
    return json_pack("{s:s%, s:s%, s:o, s:I, s:I}", "name", (const char *)e->name.base, e->name.len,
                     "user", (const char *)e->user.base, e->user.len, "made",
                     admin_json_time((uint64_t)e->object.modified_ns / 1000000000), "objects",
                     (json_int_t)e->objects, "used_bytes", (json_int_t)e->object.size);
}

json_t *admin_json_client(const struct gw_client *c, const char *from, uint64_t now_s)
{
    static const char *const states[] = {
        [SESSION_OK] = "ok", [SESSION_STALE] = "stale", [SESSION_FENCED] = "fenced"};
    json_t *row = json_pack(
        "{s:s, s:s, s:I, s:b, s:I, s:I, s:I, s:I}", "client", from, "image", c->image, "since_s",
        (json_int_t)(now_s - c->age_ns / NS_PER_S), "writer", c->has_pen, "reads",
        (json_int_t)c->counts.reads, "writes", (json_int_t)c->counts.writes, "read_bytes",
        (json_int_t)c->counts.read_bytes, "written_bytes", (json_int_t)c->counts.written_bytes);

    json_object_set_new(row, "state", json_string(states[c->health]));
    if (c->writes_by_name)
        json_object_set_new(row, "writes_by_name", json_true());
    if (c->host_nqn != NULL) {
        json_object_set_new(row, "host_nqn", json_string(c->host_nqn));
        json_object_set_new(row, "nvme_path", json_string(c->is_standby ? "standby" : "active"));
    }
    return row;
}
