/* The route that lists placement groups. A pool can have very many, so the list always comes in pages. */

#include <stdlib.h>
#include <string.h>

#include "admin/health/status.h"
#include "admin/internal.h"
#include "base/check.h"
#include "base/pool.h"

#define STATE_CHOICES "whole|misplaced|degraded|activating|blocked"

static const char *const state_names[STATUS_PG_LAST + 1] = {
    [STATUS_PG_WHOLE] = "whole",       [STATUS_PG_MISPLACED] = "misplaced",
    [STATUS_PG_DEGRADED] = "degraded", [STATUS_PG_ACTIVATING] = "activating",
    [STATUS_PG_BLOCKED] = "blocked",
};

/* A member that is NULL or 0 filters nothing. */
struct pg_filter {
    const struct map_pool *pool;
    const char *state;
    bool *osds; /* indexed like the map's */
    uint64_t after;
};

/* ---- Rows ---- */

static json_t *json_osds(const uint32_t *osds, uint32_t count)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < count; i++)
        json_array_append_new(list, osds[i] != 0 ? json_integer(osds[i]) : json_null());
    return list;
}

/* Shards are listed by position, with null for a position that no member holds. */
static json_t *json_in_sync(const struct map_pg *g)
{
    uint32_t shards[META_MEMBERS_MAX] = {0};

    if (g->holders_count == 0)
        return json_osds(g->set, g->set_count);
    for (uint32_t i = 0; i < g->holders_count; i++)
        shards[i] = map_pg_has(g, g->holders[i]) ? g->holders[i] : 0;
    return json_osds(shards, g->holders_count);
}

static json_t *json_down(const struct map *m, const struct map_pg *g)
{
    uint32_t down[2 * META_MEMBERS_MAX] = {0}, count = 0;

    for (uint32_t i = 0; i < g->set_count; i++) {
        if (!status_osd_is_up(map_osd(m, g->set[i])))
            down[count++] = g->set[i];
    }
    for (uint32_t i = 0; i < g->target_count; i++) {
        if (!map_pg_has(g, g->target[i]) && !status_osd_is_up(map_osd(m, g->target[i])))
            down[count++] = g->target[i];
    }
    return json_osds(down, count);
}

static bool is_on_target(const struct map_pg *g)
{
    for (uint32_t i = 0; i < g->target_count; i++) {
        if (!map_pg_has(g, g->target[i]))
            return false;
    }
    return g->set_count == g->target_count;
}

static json_t *json_pg(const struct map *m, const struct map_pool *pool, const struct map_pg *g,
                       const char *state)
{
    json_t *row = json_object();

    json_object_set_new(row, "id", json_sprintf("%u.%x", pool->id, (uint32_t)g->id));
    json_object_set_new(row, "pool", json_string(pool->name));
    json_object_set_new(row, "state", json_string(state));
    json_object_set_new(row, "primary", g->primary != 0 ? json_integer(g->primary) : json_null());
    json_object_set_new(row, "in_sync", json_in_sync(g));
    json_object_set_new(row, "target", json_osds(g->target, g->target_count));
    json_object_set_new(row, "on_target", json_boolean(is_on_target(g)));
    json_object_set_new(row, "down", json_down(m, g));
    return row;
}

/* ---- Filters ---- */

static bool has_any(const struct map *m, const bool *is_wanted, const uint32_t *osds,
                    uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct map_osd *o = map_osd(m, osds[i]);
        if (o != NULL && is_wanted[o - m->osds])
            return true;
    }
    return false;
}

static json_t *list_pgs(const struct map *m, const struct pg_filter *f, uint32_t limit)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < m->pgs_count && json_array_size(list) < limit; i++) {
        const struct map_pg *g = &m->pgs[i];
        const struct map_pool *pool =
            g->id > f->after ? map_pool(m, (uint32_t)(g->id >> 32)) : NULL;
        if (pool == NULL || (f->pool != NULL && pool != f->pool))
            continue;
        if (f->osds != NULL && !has_any(m, f->osds, g->set, g->set_count) &&
            !has_any(m, f->osds, g->target, g->target_count))
            continue;
        const char *state = state_names[status_of_pg(m, pool, g)];
        if (f->state == NULL || strcmp(state, f->state) == 0)
            json_array_append_new(list, json_pg(m, pool, g, state));
    }
    return list;
}

/* A PG's id is its pool's id in decimal, a dot, and its number in hexadecimal. */
static bool parse_pg_id(const char *text, uint64_t *id)
{
    const size_t pool_len = strspn(text, "0123456789");

    if (pool_len == 0 || pool_len > 9 || text[pool_len] != '.')
        return false;
    const char *number = text + pool_len + 1;
    const size_t number_len = strspn(number, "0123456789abcdef");
    if (number_len == 0 || number_len > 8 || number[number_len] != '\0')
        return false;
    *id = (uint64_t)strtoull(text, NULL, 10) << 32 | strtoull(number, NULL, 16);
    return true;
}

/* The caller frees f->osds, also after a failure. */
static bool take_filter(const struct admin_op *op, struct pg_filter *f, struct problem *p)
{
    const struct map *m = op->admin->map;
    const struct query *q = &op->query;
    const char *osd = body_text(q->values, "osd");

    *f = (struct pg_filter){.pool = admin_find_pool(m, q->pool),
                            .state = body_text(q->values, "state"),
                            .osds = osd != NULL ? mem_zalloc(m->osds_count + 1) : NULL};
    if (q->pool[0] != '\0' && f->pool == NULL) {
        problem_set(p, PROBLEM_NOT_FOUND, "pool_not_found", "there is no pool \"%.100s\"", q->pool);
        admin_suggest(m, "pool", q->pool, p);
    } else if (osd != NULL && !admin_mark_named(m, osd, f->osds, NULL)) {
        problem_set(p, PROBLEM_NOT_FOUND, "osd_not_found", "there is no OSD or node \"%.100s\"",
                    osd);
        problem_action(p, "skerry osd list shows them");
    } else if (q->after[0] != '\0' && !parse_pg_id(q->after, &f->after)) {
        problem_set(p, PROBLEM_USAGE, "invalid_query", "after is not a placement group's id");
        problem_action(p, "use the id of the last row, such as 1.3f");
    } else {
        return true;
    }
    return false;
}

static void admin_pgs(struct admin_op *op)
{
    const uint32_t limit = op->query.limit < QUERY_LIMIT_MAX ? op->query.limit : QUERY_LIMIT_MAX;
    struct pg_filter filter;
    struct problem p;

    if (take_filter(op, &filter, &p))
        admin_answer(op, 200, list_pgs(op->admin->map, &filter, limit));
    else
        admin_answer_problem(op, &p);
    free(filter.osds);
}

/* ---- Routes ---- */

static const struct field pg_filters[] = {
    {"pool", FIELD_STRING, .max = META_NAME_MAX - 1, .text = "only those of this pool",
     .flag = "--pool", .value = "POOL"},
    {"osd", FIELD_STRING, .max = META_NAME_MAX - 1,
     .text = "only those that are on this OSD or node, or are to move there", .flag = "--osd",
     .value = "OSD|NODE"},
    {"state", FIELD_STRING, .choices = STATE_CHOICES,
     .text = "only those that are whole, misplaced, degraded, activating or blocked",
     .flag = "--state", .value = "STATE"},
    {"limit", FIELD_INTEGER, .min = 1, .max = QUERY_LIMIT_MAX,
     .text = "rows in a page (default 10000); a shorter page is the last"},
    {"after", FIELD_STRING, .max = META_NAME_MAX - 1, .text = "the last id of the previous page"},
    {0},
};

const struct route pg_routes[] = {
    {ROUTE(GET, "pgs", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listPlacementGroups",
     .summary = "List placement groups", .tag = "pools", .query = pg_filters,
     .lists = "PlacementGroup", .start = admin_catch_up, .finish = admin_pgs},
    {0},
};
