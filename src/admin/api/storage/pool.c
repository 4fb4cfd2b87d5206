/* Routes that make, change and delete pools, and one that says what a change would move. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/internal.h"
#include "admin/json.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/leader/plan.h"
#include "meta/pool_rule.h"

enum {
    POOL_PGS_MIN = 64,
    POOL_PGS_MAX = 8192, /* that are chosen; more can be asked for */
    POOL_PGS_OSD = 64,   /* copies of PGs an OSD, about */
};

/* ---- Failure domains as people name them ---- */

void admin_domain_name(uint32_t domain, char dst[ADMIN_DOMAIN_MAX])
{
    if (domain >= MAP_DOMAIN_PARTS)
        snprintf(dst, ADMIN_DOMAIN_MAX, "%u", domain - MAP_DOMAIN_PARTS + 1);
    else
        snprintf(dst, ADMIN_DOMAIN_MAX, "%s", domain == MAP_DOMAIN_OSD ? "osd" : "host");
}

static bool take_domain(const char *text, uint32_t *domain, struct problem *p)
{
    char name[ADMIN_DOMAIN_MAX];

    for (uint32_t d = 0; d <= MAP_DOMAIN_LAST; d++) {
        admin_domain_name(d, name);
        if (strcmp(text, name) != 0)
            continue;
        *domain = d;
        return true;
    }
    problem_set(p, PROBLEM_USAGE, "invalid_domain", "there is no failure domain \"%.40s\"", text);
    problem_action(p, "use host, osd, or how many parts of a node's location count, such as 1");
    return false;
}

/* ---- Classes and tags ---- */

void admin_keep_class(struct admin_op *op, const char *class, const char *tags)
{
    str_copy(op->class, sizeof(op->class), class);
    str_copy(op->tags, sizeof(op->tags), tags);
}

bool admin_take_class(struct admin_op *op, const json_t *body, struct problem *p)
{
    const char *class = body_text(body, "class");
    const char *tags = body_text(body, "tags");

    if (class != NULL && class[0] != '\0' && !map_class_is_valid(class))
        problem_set(p, PROBLEM_USAGE, "invalid_class", "\"%.40s\" is not a valid class", class);
    else if (tags != NULL && !map_tags_parse(tags, op->tags))
        problem_set(p, PROBLEM_USAGE, "invalid_tags", "\"%.40s\" is not a valid list of tags",
                    tags);
    else if (class == NULL || str_copy(op->class, sizeof(op->class), class))
        return true;
    problem_action(p,
                   "use a word of at most %d letters, digits, dots and dashes; several tags are "
                   "separated by commas",
                   META_CLASS_MAX - 1);
    return false;
}

/* ---- Teams, shared domains and the lead ---- */

void admin_teams_name(uint32_t teams, char dst[ADMIN_TEAMS_MAX])
{
    if (teams == MAP_TEAMS_AUTO || teams == MAP_TEAMS_OFF)
        snprintf(dst, ADMIN_TEAMS_MAX, "%s", teams == MAP_TEAMS_AUTO ? "auto" : "off");
    else
        snprintf(dst, ADMIN_TEAMS_MAX, "%u", teams);
}

static bool take_teams(const char *text, uint32_t *teams, struct problem *p)
{
    uint64_t number = 0;

    if (strcmp(text, "auto") == 0 || strcmp(text, "off") == 0) {
        *teams = strcmp(text, "auto") == 0 ? MAP_TEAMS_AUTO : MAP_TEAMS_OFF;
        return true;
    }
    if (str_to_u64(text, &number) && number >= 1 && number <= MAP_TEAMS_MAX) {
        *teams = (uint32_t)number;
        return true;
    }
    problem_set(p, PROBLEM_USAGE, "invalid_teams", "\"%.40s\" is not a valid number of teams",
                text);
    problem_action(p, "use auto, off, or a number from 1 to %d", MAP_TEAMS_MAX);
    return false;
}

static bool take_placement(struct meta_pool_define *d, const json_t *body, struct problem *p)
{
    const char *teams = body_text(body, "teams"), *lead = body_text(body, "lead");

    if (teams != NULL && !take_teams(teams, &d->teams, p))
        return false;
    if (lead != NULL && lead[0] != '\0' &&
        (strlen(lead) >= META_NAME_MAX || !map_lead_is_valid(lead))) {
        problem_set(p, PROBLEM_USAGE, "invalid_lead",
                    "\"%.40s\" is not a valid host, location or tag", lead);
        problem_action(p, "give one node's name, one location such as hall-1, or " MAP_LEAD_TAG
                          "WORD");
        return false;
    }
    d->lead = lead != NULL ? lead : d->lead;
    d->per_domain = (uint32_t)body_number(body, "per_domain", d->per_domain);
    return true;
}

/* ---- Handlers ---- */

/* As many copies of PGs for each OSD of the pool that data is spread well, in a power of two. */
static uint32_t pgs_for(const struct map *m, const struct meta_pool_define *d)
{
    uint32_t pgs = POOL_PGS_MIN, osds = 0;
    struct map_pool pool = {0};

    str_copy(pool.class, sizeof(pool.class), d->class);
    str_copy(pool.tags, sizeof(pool.tags), d->tags);
    for (uint32_t i = 0; i < m->osds_count; i++)
        osds += map_pool_takes(&pool, &m->osds[i]);
    while (pgs < POOL_PGS_MAX && pgs * d->replicas < osds * POOL_PGS_OSD)
        pgs *= 2;
    return pgs;
}

/* Disks tell of so many pools at most, those with a quota first. */
static bool take_quota(struct admin_op *op, const json_t *body, struct problem *p)
{
    const struct map *m = op->admin->map;
    struct meta_pool_define *d = &op->u.call.command.pool_define;
    uint32_t others = 0;

    d->quota = body_number(body, "quota_bytes", d->quota);
    for (uint32_t i = 0; i < m->pools_count; i++)
        others += m->pools[i].quota != 0 && m->pools[i].id != d->pool;
    if (d->quota == 0 || d->quota == META_QUOTA_KEPT || others < WIRE_ROOM_POOLS_MAX)
        return true;
    problem_set(p, PROBLEM_EXISTS, "too_many_quotas", "at most %d pools can have a quota",
                WIRE_ROOM_POOLS_MAX);
    return false;
}

static bool take_copies(struct admin_op *op, const json_t *body, struct problem *p)
{
    const char *domain = body_text(body, "domain");
    struct meta_pool_define *d = &op->u.call.command.pool_define;

    d->replicas = (uint32_t)body_number(body, "replicas", d->replicas);
    d->min_size = (uint32_t)body_number(body, "min_size", d->min_size);
    return domain == NULL || take_domain(domain, &d->domain, p);
}

bool admin_pool_take_code(struct meta_pool_define *d, const char *text, struct problem *p)
{
    char part[4] = "";
    uint64_t data = 0, parity = 0;

    const size_t len = strcspn(text, "+");
    if (len < sizeof(part))
        memcpy(part, text, len);
    if (text[len] != '+' || !str_to_u64(part, &data) || !str_to_u64(text + len + 1, &parity) ||
        data == 0 || parity > UINT8_MAX) {
        problem_set(p, PROBLEM_USAGE, "invalid_code", "\"%.40s\" is not a valid erasure code",
                    text);
        problem_action(p, "give the numbers of data and parity shards, such as 2+1 or 4+2");
        return false;
    }
    d->data_shards = (uint32_t)data;
    d->replicas = (uint32_t)(data + parity);
    /* A shard is about as large as a whole copy of the usual pool, and costs as much memory (E1). */
    while (d->object_size < META_OBJECT_SIZE_MAX && d->object_size < data * ADMIN_POOL_OBJECT_SIZE)
        d->object_size *= 2;
    if (d->min_size == 0)
        d->min_size = map_coded_min_size(d->data_shards, d->replicas);
    return true;
}

static bool take_code(struct meta_pool_define *d, const json_t *body, struct problem *p)
{
    const char *text = body_text(body, "ec");

    if (text == NULL)
        return true;
    if (json_object_get(body, "replicas") != NULL) {
        problem_set(p, PROBLEM_USAGE, "invalid_code",
                    "a pool has replicas or erasure coding, not both");
        return false;
    }
    return admin_pool_take_code(d, text, p);
}

/* The class and the tags are `absent` unless the body names them. */
static void begin_definition(struct admin_op *op, const char *absent)
{
    admin_keep_class(op, absent, absent);
    op->u.call.command = (struct meta_command){.kind = META_POOL_DEFINE,
                                               .pool_define = {.class = op->class,
                                                               .tags = op->tags,
                                                               .lead = META_TEXT_KEPT,
                                                               .per_domain = META_KEPT,
                                                               .teams = META_KEPT}};
}

static void admin_pool_create(struct admin_op *op)
{
    struct meta_pool_define *d = &op->u.call.command.pool_define;
    const struct map *m = op->admin->map;
    struct problem p;
    const json_t *body = op->body;

    begin_definition(op, "");
    d->name = op->subject;
    d->replicas = m->default_replicas;
    d->object_size = ADMIN_POOL_OBJECT_SIZE;
    bool is_right = admin_take_name(op, body_text(body, "name"), &p) && take_copies(op, body, &p) &&
                    admin_take_class(op, body, &p) && take_quota(op, body, &p) &&
                    take_code(d, body, &p);
    if (!is_right) {
        admin_answer_problem(op, &p);
        return;
    }
    if (d->min_size == 0)
        d->min_size = map_usual_min_size(d->replicas);
    d->pg_count = (uint32_t)body_number(body, "pg_count", pgs_for(m, d));
    d->object_size = (uint32_t)body_number(body, "object_size_bytes", d->object_size);
    if (take_placement(d, body, &p))
        admin_submit(op);
    else
        admin_answer_problem(op, &p);
}

/* What is there may be said again. */
static bool take_pg_count(struct admin_op *op, const json_t *body, const struct map_pool *pool,
                          struct problem *p)
{
    const uint64_t most = map_config(op->admin->map, SETTING_POOL_GROUPS_MAX);
    struct meta_pool_define *d = &op->u.call.command.pool_define;

    d->pg_count = (uint32_t)body_number(body, "pg_count", 0);
    if (d->pg_count <= pool->pg_count || d->pg_count <= most)
        return true;
    problem_set(p, PROBLEM_NOT_PERMITTED, "too_many_groups",
                "the setting pool.groups_max does not allow a pool to get %u placement groups",
                d->pg_count);
    problem_action(p, "skerry config explain pool.groups_max");
    return false;
}

/* Also as many as it has shards: who asks for them must not think that it has got them. */
static bool may_have_copies(const json_t *body, const struct map_pool *pool, struct problem *p)
{
    if (pool->data_shards == 0 || json_object_get(body, "replicas") == NULL)
        return true;
    problem_set(p, PROBLEM_USAGE, "has_code",
                "an EC pool has a fixed number of shards, and no replicas");
    problem_action(p, "to make it a replicated pool: skerry pool convert %.128s --replicas 3",
                   pool->name);
    return false;
}

/* Makes the command that changes the pool as `values` say. NULL: the request has been answered. */
static const struct map_pool *take_change(struct admin_op *op, const json_t *values)
{
    const struct map_pool *pool = admin_find_pool(op->admin->map, op->name);
    struct meta_pool_define *d = &op->u.call.command.pool_define;
    struct problem p;

    if (pool == NULL) {
        admin_answer_not_found(op, "pool");
        return NULL;
    }
    begin_definition(op, META_TEXT_KEPT);
    d->pool = pool->id;
    d->domain = META_KEPT;
    d->quota = META_QUOTA_KEPT;
    if (may_have_copies(values, pool, &p) && take_copies(op, values, &p) &&
        admin_take_class(op, values, &p) && take_quota(op, values, &p) &&
        take_pg_count(op, values, pool, &p) && take_placement(d, values, &p))
        return pool;
    admin_answer_problem(op, &p);
    return NULL;
}

static void admin_pool_set(struct admin_op *op)
{
    if (take_change(op, op->body) != NULL)
        admin_submit(op);
}

static struct pool_offer offer_in_map(const struct map *m, const struct map_pool *pool)
{
    bool *is_up = mem_zalloc(m->osds_count + 1);

    for (uint32_t i = 0; i < m->osds_count; i++)
        is_up[i] = m->osds[i].up;
    struct placement_osd *osds = plan_osds(m, pool, is_up);
    const struct pool_offer offer = pool_offer_of(pool, osds, m->osds_count);
    free(osds);
    free(is_up);
    return offer;
}

/* Judges the command as the state would. `changed` is the pool as it would be. */
static bool would_apply(const struct map *m, const struct map_pool *pool, struct meta_call *call,
                        struct map_pool *changed)
{
    uint32_t min_size;

    call->result = (struct meta_result){0};
    return pool_rule_change(&call->command.pool_define, pool, changed, &min_size, &call->result) &&
           pool_rule_allows_change(pool, offer_in_map(m, pool), changed, offer_in_map(m, changed),
                                   &call->result);
}

/* It takes all PGs of the pool to be of one size. */
static void admin_pool_plan(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    const struct map_pool *pool = admin_has_osds(op) ? take_change(op, op->query.values) : NULL;
    struct map_pool changed;
    struct room_of_pool room;

    if (pool == NULL)
        return;
    if (!would_apply(m, pool, &op->u.call, &changed)) {
        admin_refused(op, &op->u.call);
        return;
    }
    const uint32_t moves = plan_count_moves(m, &changed);
    const bool knows_size = room_of_pool(&op->osds->room, m, pool->id, &room);
    const uint64_t each = knows_size ? room.stored / pool->pg_count / map_pool_parts(pool) : 0;
    const uint64_t bytes = each * moves;
    admin_answer(op, 200,
                 json_pack("{s:s, s:I, s:I, s:o}", "name", pool->name, "pg_replicas",
                           (json_int_t)pool->pg_count * changed.replicas, "moving_pg_replicas",
                           (json_int_t)moves, "moving_bytes",
                           knows_size ? json_integer((json_int_t)bytes) : json_null()));
}

/* It was created or changed. */
static void admin_pool_was_set(struct admin_op *op)
{
    const struct map_pool *pool = map_pool(op->admin->map, (uint32_t)op->u.call.result.id);
    const bool is_new = op->route->creates;
    unsigned status = is_new ? 201 : 200;

    if (pool != NULL && !admin_has_osds(op))
        return;
    if (pool != NULL)
        admin_answer(op, status, admin_json_pool(op->admin->map, pool, op->osds));
    else if (admin_shows_result(op) && is_new)
        admin_answer_deleted(op, "pool");
    else if (admin_shows_result(op))
        admin_answer_not_found(op, "pool");
    else
        admin_answer(op, status, json_pack("{s:I}", "id", (json_int_t)op->u.call.result.id));
}

static void admin_pool_delete(struct admin_op *op)
{
    const char *ref = admin_take_path(op);

    op->u.call.command =
        (struct meta_command){.kind = META_POOL_DELETE, .pool_delete = {.name = ref}};
    if (ref != NULL)
        admin_submit(op);
    else
        admin_answer_not_found(op, "pool");
}

static void admin_pool_deleted(struct admin_op *op)
{
    admin_answer(op, 200, json_pack("{s:s, s:b}", "name", op->subject, "deleted", true));
}

static void admin_pool(struct admin_op *op)
{
    const struct map_pool *pool = admin_find_pool(op->admin->map, op->name);

    if (pool == NULL)
        admin_answer_not_found(op, "pool");
    else if (admin_has_osds(op))
        admin_answer(op, 200, admin_json_pool(op->admin->map, pool, op->osds));
}

static void admin_pools(struct admin_op *op)
{
    const struct map *m = op->admin->map;

    if (!admin_has_osds(op))
        return;
    json_t *list = json_array();
    for (uint32_t i = 0; i < m->pools_count; i++)
        json_array_append_new(list, admin_json_pool(m, &m->pools[i], op->osds));
    admin_answer(op, 200, list);
}

/* ---- Routes ---- */

/* The state has the narrower limits, which depend on each other. */
#define POSITIVE(key)                                                          \
    key, FIELD_INTEGER, .min = 1, .max = UINT32_MAX, .code = "invalid_number", \
                        .message = key " is a positive number"

#define REPLICAS_FIELD                                                                 \
    POSITIVE("replicas"), .text = "number of replicas (1 to 7)", .flag = "--replicas", \
                          .value = "N", .flag_max = META_REPLICAS_MAX

#define MIN_SIZE_FIELD                                                                           \
    POSITIVE("min_size"),                                                                        \
        .text = "replicas or shards required for writes (default 2, or 1 with one replica; for " \
                "EC K+1, or K if M is 1)",                                                       \
        .flag = "--min-size", .value = "N", .flag_max = META_MEMBERS_MAX

#define DOMAIN_FIELD                                                                      \
    "domain", FIELD_STRING,                                                               \
        .text = "failure domain: host (default), disk, or the first N parts of a node's " \
                "location, such as hall-1/rack-2",                                        \
        .example = "osd", .flag = "--domain", .value = "host|osd|N"

#define PER_DOMAIN_FIELD                                                                          \
    "per_domain", FIELD_INTEGER,                                                                  \
        .min = 1, .max = META_MEMBERS_MAX,                                                        \
        .text =                                                                                   \
            "replicas or shards that may share a failure domain, on different hosts (default 1)", \
        .flag = "--per-domain", .value = "N", .flag_max = META_MEMBERS_MAX

#define TEAMS_FIELD                                                                               \
    "teams", FIELD_STRING,                                                                        \
        .text = "how many sets of disks each disk is in: auto (default), 1 to 32, or off. Fewer " \
                "make writes cheaper, and rebuilds slower",                                       \
        .example = "auto", .flag = "--teams", .value = "auto|N|off"

#define LEAD_FIELD                                                                                 \
    "lead", FIELD_STRING,                                                                          \
        .text = "where the primaries should be: a node, a location, or tag:WORD; empty: anywhere", \
        .flag = "--lead", .value = "NODE|LOCATION|tag:WORD", .none = "none",                       \
        .help = "where the primaries should be; none: anywhere"

#define CLASS_FIELD                                                                               \
    "class", FIELD_STRING, .text = "use only disks of this class; empty: any", .flag = "--class", \
                           .value = "WORD", .none = "none",                                       \
                           .help = "use only disks of this class; none: any"

#define TAGS_FIELD                                                                                \
    "tags", FIELD_STRING, .text = "use only disks with all of these tags (a,b)", .flag = "--tag", \
                          .value = "WORDS", .none = "none",                                       \
                          .help = "use only disks with all of these tags (a,b); none: any"

#define QUOTA_FIELD                                                                         \
    "quota_bytes", FIELD_INTEGER,                                                           \
        .max = INT64_MAX, .text = "limit on stored data, before replication; 0: unlimited", \
        .code = "invalid_quota", .message = "quota_bytes must be a number of bytes, or 0",  \
        .flag = "--quota", .value = "SIZE", .form = FLAG_SIZE, .none = "none",              \
        .is_byte_limit = true, .help = "limit on stored data, before replication; none: unlimited"

static const struct field create_fields[] = {
    {"name", FIELD_STRING, .is_required = true, .text = "the pool's name"},
    {REPLICAS_FIELD},
    {MIN_SIZE_FIELD},
    {DOMAIN_FIELD},
    {PER_DOMAIN_FIELD},
    {TEAMS_FIELD},
    {LEAD_FIELD},
    {CLASS_FIELD},
    {TAGS_FIELD},
    {QUOTA_FIELD},
    {"ec", FIELD_STRING,
     .text = "erasure coding with K data and M parity shards, such as 2+1 or 4+2 (at most 16+4); "
             "survives M losses",
     .flag = "--ec", .value = "K+M"},
    {POSITIVE("object_size_bytes"), .text = "size of the objects that data is split into",
     .flag = "--object-size", .value = "SIZE", .form = FLAG_SIZE,
     .help = "size of the objects that data is split into: a power of two, 4K to 32M (default "
             "128K, times K with --ec; 4M suits HDDs)"},
    {POSITIVE("pg_count"), .text = "placement groups (default: by the number of disks)",
     .flag = "--pgs", .value = "N", .flag_max = META_PGS_NEW_MAX},
    {0},
};

static const struct field set_fields[] = {
    {DOMAIN_FIELD},
    {PER_DOMAIN_FIELD},
    {TEAMS_FIELD},
    {LEAD_FIELD},
    {CLASS_FIELD},
    {TAGS_FIELD},
    {QUOTA_FIELD},
    {REPLICAS_FIELD},
    {MIN_SIZE_FIELD},
    {POSITIVE("pg_count"), .text = "split placement groups to twice their number; moves no data",
     .flag = "--pgs", .value = "N", .flag_max = META_PGS_MAX},
    {0},
};

/* Those of set_fields that can move data. */
static const struct field plan_fields[] = {
    {DOMAIN_FIELD}, {PER_DOMAIN_FIELD}, {TEAMS_FIELD},    {LEAD_FIELD},
    {CLASS_FIELD},  {TAGS_FIELD},       {REPLICAS_FIELD}, {0},
};

const struct route pool_routes[] = {
    {ROUTE(GET, "pools", ROLE_VIEWER, SCOPE_POOL_ROWS, NO_EVENT), .id = "listPools",
     .summary = "List pools", .lists = "Pool", .start = admin_catch_up, .finish = admin_pools},

    {ROUTE(GET, "pools/{name}", ROLE_VIEWER, SCOPE_POOL, NO_EVENT), .id = "getPool",
     .summary = "Get a pool", .returns = "Pool", .start = admin_catch_up, .finish = admin_pool},

    {ROUTE(GET, "pools/{name}/plan", ROLE_ADMIN, SCOPE_CLOSED, NO_EVENT), .id = "planPool",
     .summary = "Say how much data a change of a pool would move", .query = plan_fields,
     .returns = "PoolPlan", .returns_no_secret = true, .start = admin_catch_up,
     .finish = admin_pool_plan},

    {ROUTE(POST, "pools", ROLE_ADMIN, SCOPE_CLOSED, "created pool"), .id = "createPool",
     .summary = "Create a pool", .body = create_fields, .returns = "Pool", .creates = true,
     .start = admin_pool_create, .finish = admin_pool_was_set},

    {ROUTE(PATCH, "pools/{name}", ROLE_ADMIN, SCOPE_CLOSED, "changed pool"),
     .event_flags = EVENT_BODY, .id = "changePool", .query = consent_fields,
     .summary = "Change a pool", .body = set_fields, .returns = "Pool", .start = admin_pool_set,
     .finish = admin_pool_was_set},

    {ROUTE(DELETE, "pools/{name}", ROLE_ADMIN, SCOPE_CLOSED, "deleted pool"), .id = "deletePool",
     .summary = "Delete a pool", .returns = "Deleted", .start = admin_pool_delete,
     .finish = admin_pool_deleted},
    {0},
};
