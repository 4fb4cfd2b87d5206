/* Routes that make, change and delete pools. */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/body.h"
#include "admin/internal.h"
#include "admin/json.h"
#include "base/text.h"
#include "meta/level.h"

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
    op->u.call.command.class = op->class;
    op->u.call.command.tags = op->tags;
}

bool admin_take_class(struct admin_op *op, const json_t *body, struct problem *p)
{
    const char *class = json_string_value(json_object_get(body, "class"));
    const char *tags = json_string_value(json_object_get(body, "tags"));

    if (class != NULL && class[0] != '\0' && !map_class_is_valid(class))
        problem_set(p, PROBLEM_USAGE, "invalid_class", "\"%.40s\" is no valid class", class);
    else if (tags != NULL && !map_tags_parse(tags, op->tags))
        problem_set(p, PROBLEM_USAGE, "invalid_tags", "\"%.40s\" are no valid tags", tags);
    else if (class == NULL || str_copy(op->class, sizeof(op->class), class))
        return true;
    problem_action(p,
                   "use a word of at most %d letters, digits, dots and dashes; several tags are "
                   "separated by commas",
                   META_CLASS_MAX - 1);
    return false;
}

/* ---- Routes ---- */

/* As many copies of PGs for each OSD of the pool that data is spread well, in a power of two. */
static uint32_t pgs_for(const struct map *m, const struct meta_command *c)
{
    uint32_t pgs = POOL_PGS_MIN, osds = 0;
    struct map_pool pool = {0};

    str_copy(pool.class, sizeof(pool.class), c->class);
    str_copy(pool.tags, sizeof(pool.tags), c->tags);
    for (uint32_t i = 0; i < m->osds_count; i++)
        osds += map_pool_takes(&pool, &m->osds[i]);
    while (pgs < POOL_PGS_MAX && pgs * c->replicas < osds * POOL_PGS_OSD)
        pgs *= 2;
    return pgs;
}

/* What the body says goes over what the command has. */
static bool take_number(const json_t *body, const char *key, uint32_t *out, struct problem *p)
{
    const json_t *value = json_object_get(body, key);
    json_int_t number = json_integer_value(value);

    if (value == NULL)
        return true;
    if (number > 0 && number <= UINT32_MAX) {
        *out = (uint32_t)number;
        return true;
    }
    problem_set(p, PROBLEM_USAGE, "invalid_number", "%s is a positive number", key);
    return false;
}

/* Disks tell of so many pools at most, those with a quota first. */
static bool take_quota(struct admin_op *op, const json_t *body, struct problem *p)
{
    const struct map *m = op->admin->map;
    struct meta_command *c = &op->u.call.command;
    const json_t *value = json_object_get(body, "quota_bytes");
    json_int_t quota = json_integer_value(value);
    uint32_t others = 0;

    if (value == NULL)
        return true;
    for (uint32_t i = 0; i < m->pools_count; i++)
        others += m->pools[i].quota != 0 && m->pools[i].id != c->pool;
    if (quota < 0)
        problem_set(p, PROBLEM_USAGE, "invalid_quota", "quota_bytes is a number of bytes, or 0");
    else if (quota > 0 && others >= WIRE_ROOM_POOLS_MAX)
        problem_set(p, PROBLEM_EXISTS, "too_many_quotas",
                    "%d pools have a quota, which is the most", WIRE_ROOM_POOLS_MAX);
    else
        c->quota = (uint64_t)quota;
    return quota >= 0 && c->quota == (uint64_t)quota;
}

static bool take_copies(struct admin_op *op, const json_t *body, struct problem *p)
{
    const char *domain = json_string_value(json_object_get(body, "domain"));
    struct meta_command *c = &op->u.call.command;

    return take_number(body, "replicas", &c->replicas, p) &&
           take_number(body, "min_size", &c->min_size, p) &&
           (domain == NULL || take_domain(domain, &c->domain, p));
}

bool admin_pool_take_code(struct meta_command *c, const char *text, struct problem *p)
{
    char part[4] = "";
    uint64_t data = 0, parity = 0;

    const size_t len = strcspn(text, "+");
    if (len < sizeof(part))
        memcpy(part, text, len);
    if (text[len] != '+' || !str_to_u64(part, &data) || !str_to_u64(text + len + 1, &parity) ||
        data == 0 || parity > UINT8_MAX) {
        problem_set(p, PROBLEM_USAGE, "invalid_code", "\"%.40s\" is no code", text);
        problem_action(p, "name the shards of data and those of parity, such as 2+1 or 4+2");
        return false;
    }
    c->data_shards = (uint32_t)data;
    c->replicas = (uint32_t)(data + parity);
    /* A shard is about as large as a whole copy of the usual pool, and costs as much memory (E1). */
    while (c->object_size < META_OBJECT_SIZE_MAX && c->object_size < data * ADMIN_POOL_OBJECT_SIZE)
        c->object_size *= 2;
    if (c->min_size == 0)
        c->min_size = map_coded_min_size(c->data_shards, c->replicas);
    return true;
}

static bool take_code(struct meta_command *c, const json_t *body, struct problem *p)
{
    const char *text = json_string_value(json_object_get(body, "ec"));

    if (text == NULL)
        return true;
    if (json_object_get(body, "replicas") != NULL) {
        problem_set(p, PROBLEM_USAGE, "invalid_code", "a pool has replicas or a code, not both");
        return false;
    }
    return admin_pool_take_code(c, text, p);
}

void admin_pool_create(struct admin_op *op)
{
    static const struct admin_key keys[] = {
        {"name", JSON_STRING, true},          {"replicas", JSON_INTEGER, false},
        {"min_size", JSON_INTEGER, false},    {"domain", JSON_STRING, false},
        {"pg_count", JSON_INTEGER, false},    {"object_size_bytes", JSON_INTEGER, false},
        {"class", JSON_STRING, false},        {"tags", JSON_STRING, false},
        {"quota_bytes", JSON_INTEGER, false}, {"ec", JSON_STRING, false}};
    struct meta_command *c = &op->u.call.command;
    const struct map *m = op->admin->map;
    struct problem p;
    json_t *body = admin_body(op, &p);

    *c = (struct meta_command){.kind = META_POOL_CREATE,
                               .replicas = m->default_replicas,
                               .object_size = ADMIN_POOL_OBJECT_SIZE};
    admin_keep_class(op, "", "");
    bool is_right = body != NULL && admin_body_fits(body, keys, COUNT_OF(keys), &p) &&
                    admin_take_name(op, json_string_value(json_object_get(body, "name")), &p) &&
                    take_copies(op, body, &p) && admin_take_class(op, body, &p) &&
                    take_quota(op, body, &p) && take_code(c, body, &p);
    /* Release 0.1 would go along, but the pool could neither be changed nor deleted. */
    if (is_right && m->level < META_LEVEL_CLASSES)
        is_right = problem_before_upgrade(&p) == 0;
    if (is_right && c->min_size == 0)
        c->min_size = map_usual_min_size(c->replicas);
    if (is_right)
        c->pg_count = pgs_for(m, c);
    if (is_right && take_number(body, "pg_count", &c->pg_count, &p) &&
        take_number(body, "object_size_bytes", &c->object_size, &p))
        admin_submit(op);
    else
        admin_answer_problem(op, &p);
    json_decref(body);
}

/* What is there may be said again. */
static bool take_pg_count(struct admin_op *op, const json_t *body, const struct map_pool *pool,
                          struct problem *p)
{
    const uint64_t most = map_config(op->admin->map, SETTING_POOL_GROUPS_MAX);
    struct meta_command *c = &op->u.call.command;

    if (!take_number(body, "pg_count", &c->pg_count, p))
        return false;
    if (c->pg_count <= pool->pg_count || c->pg_count <= most)
        return true;
    problem_set(p, PROBLEM_NOT_PERMITTED, "too_many_groups",
                "the setting pool.groups_max does not allow a pool to get %u placement groups",
                c->pg_count);
    problem_action(p, "skerry config explain pool.groups_max");
    return false;
}

/* Also as many as it has shards: who asks for them must not think that it has got them. */
static bool may_have_copies(const json_t *body, const struct map_pool *pool, struct problem *p)
{
    if (pool->data_shards == 0 || json_object_get(body, "replicas") == NULL)
        return true;
    problem_set(p, PROBLEM_USAGE, "has_code",
                "a coded pool keeps the number of shards that it was made with, and has no copies");
    problem_action(p, "to give it copies: skerry pool convert %.128s --replicas 3", pool->name);
    return false;
}

void admin_pool_set(struct admin_op *op)
{
    static const struct admin_key keys[] = {
        {"replicas", JSON_INTEGER, false}, {"min_size", JSON_INTEGER, false},
        {"domain", JSON_STRING, false},    {"class", JSON_STRING, false},
        {"tags", JSON_STRING, false},      {"quota_bytes", JSON_INTEGER, false},
        {"pg_count", JSON_INTEGER, false}};
    const struct map_pool *pool = admin_find_pool(op->admin->map, op->name);
    struct meta_command *c = &op->u.call.command;
    struct problem p;

    if (pool == NULL) {
        admin_answer_not_found(op, "pool");
        return;
    }
    *c = (struct meta_command){
        .kind = META_POOL_SET, .pool = pool->id, .domain = META_KEPT, .quota = META_QUOTA_KEPT};
    admin_keep_class(op, META_TEXT_KEPT, META_TEXT_KEPT);
    json_t *body = admin_body(op, &p);
    if (body != NULL && admin_body_fits(body, keys, COUNT_OF(keys), &p) &&
        may_have_copies(body, pool, &p) && take_copies(op, body, &p) &&
        admin_take_class(op, body, &p) && take_quota(op, body, &p) &&
        take_pg_count(op, body, pool, &p))
        admin_submit(op);
    else
        admin_answer_problem(op, &p);
    json_decref(body);
}

/* It was created or changed. */
void admin_pool_was_set(struct admin_op *op)
{
    const struct map_pool *pool = map_pool(op->admin->map, (uint32_t)op->u.call.result.id);
    bool is_new = op->u.call.command.kind == META_POOL_CREATE;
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

void admin_pool_delete(struct admin_op *op)
{
    op->u.call.command.kind = META_POOL_DELETE;
    if (admin_take_path(op))
        admin_submit(op);
    else
        admin_answer_not_found(op, "pool");
}

void admin_pool_deleted(struct admin_op *op)
{
    admin_answer(op, 200, json_pack("{s:s, s:b}", "name", op->subject, "deleted", true));
}

void admin_pool(struct admin_op *op)
{
    const struct map_pool *pool = admin_find_pool(op->admin->map, op->name);

    if (pool == NULL)
        admin_answer_not_found(op, "pool");
    else if (admin_has_osds(op))
        admin_answer(op, 200, admin_json_pool(op->admin->map, pool, op->osds));
}

void admin_pools(struct admin_op *op)
{
    const struct map *m = op->admin->map;

    if (!admin_has_osds(op))
        return;
    json_t *list = json_array();
    for (uint32_t i = 0; i < m->pools_count; i++)
        json_array_append_new(list, admin_json_pool(m, &m->pools[i], op->osds));
    admin_answer(op, 200, list);
}
