/* Commands about pools. */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/plural.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/leader/placement.h"
#include "meta/level.h"
#include "meta/state/state_internal.h"

enum { CODED_OBJECT_SIZE_MIN = 128 << 10, CHUNK_SIZE = 16 << 10 };
enum { OBJECT_SIZE_MIN = 4096, DEFAULT_PG_COUNT = 64, DEFAULT_OBJECT_SIZE = 128 << 10 };

static bool copies_are_valid(const struct meta_pool_define *c, struct meta_result *r)
{
    if (c->data_shards != 0 &&
        (c->data_shards < 2 || c->data_shards > META_DATA_SHARDS_MAX ||
         c->replicas <= c->data_shards || c->replicas > c->data_shards + META_PARITIES_MAX))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "an EC pool has 2 to %d data shards, and 1 to %d parity shards",
                    META_DATA_SHARDS_MAX, META_PARITIES_MAX);
    else if (c->data_shards != 0 && (c->min_size < c->data_shards || c->min_size > c->replicas))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "min_size is %u to %u for this code",
                    c->data_shards, c->replicas);
    else if (c->data_shards == 0 && (c->replicas < 1 || c->replicas > META_REPLICAS_MAX))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a pool has 1 to %d replicas",
                    META_REPLICAS_MAX);
    else if (c->min_size < 1 || c->min_size > c->replicas)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "min_size is 1 to the number of replicas");
    else if (c->quota > INT64_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "the quota is too large");
    else if (c->domain > MAP_DOMAIN_LAST)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "there is no such failure domain");
    return r->code == 0;
}

/* Rows are compared as bytes. */
static bool apply_tags(const char *text, char tags[META_NAME_MAX])
{
    if (strcmp(text, META_TEXT_KEPT) == 0)
        return true;
    memset(tags, 0, META_NAME_MAX);
    return map_tags_parse(text, tags);
}

bool apply_class(const char *new_class, const char *new_tags, char class[META_CLASS_MAX],
                 char tags[META_NAME_MAX], struct meta_result *r)
{
    bool is_kept = strcmp(new_class, META_TEXT_KEPT) == 0;

    if (!is_kept && new_class[0] != '\0' && !map_class_is_valid(new_class))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid class");
    else if (!apply_tags(new_tags, tags))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not valid tags");
    if (r->code != 0 || is_kept)
        return r->code == 0;
    memset(class, 0, META_CLASS_MAX);
    str_copy(class, META_CLASS_MAX, new_class);
    return true;
}

/* Sets what the command names of `per_domain`, `teams` and `lead`. The pool has its other properties already. */
static bool apply_placement(const struct meta_pool_define *c, struct map_pool *p,
                            struct meta_result *r)
{
    const uint32_t per_domain = c->per_domain != META_KEPT ? c->per_domain : p->per_domain;

    if (per_domain > 1 && p->domain == MAP_DOMAIN_OSD)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "if each disk is a failure domain, per_domain must be 1");
    else if (per_domain > 1 && per_domain + map_pool_parts(p) > p->replicas)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "with %u %s in one failure domain, its loss would lose data: this pool allows "
                    "per_domain up to %u",
                    per_domain, p->data_shards != 0 ? "shards" : "replicas",
                    p->replicas > map_pool_parts(p) ? p->replicas - map_pool_parts(p) : 1);
    if (r->code != 0)
        return false;
    p->per_domain = per_domain > 1 ? (uint8_t)per_domain : 0;
    if (c->teams != META_KEPT)
        p->teams = (uint8_t)c->teams;
    if (strcmp(c->lead, META_TEXT_KEPT) != 0) {
        memset(p->lead, 0, sizeof(p->lead));
        str_copy(p->lead, sizeof(p->lead), c->lead);
    }
    return true;
}

static bool pool_is_valid(const struct meta_state *s, const struct meta_pool_define *c,
                          struct meta_result *r)
{
    const bool has_runs = s->cluster.feature_level >= META_LEVEL_RUNS;
    const uint32_t size_max = (uint32_t)META_OBJECT_SIZE_MAX << (has_runs ? META_RUN_SHIFT_MAX : 0);

    if (!name_is_valid(c->name))
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for a pool");
    else if (!copies_are_valid(c, r))
        return false;
    else if (c->pg_count < 1 || c->pg_count > META_PGS_NEW_MAX)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a pool has 1 to %d PGs",
                    META_PGS_NEW_MAX);
    else if (c->object_size < OBJECT_SIZE_MIN || c->object_size > size_max ||
             (c->object_size & (c->object_size - 1)) != 0)
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "the object size is a power of two, 4 KiB to %u MiB", size_max >> 20);
    else if (c->data_shards != 0 && (c->object_size < CODED_OBJECT_SIZE_MIN ||
                                     c->object_size < c->data_shards * CHUNK_SIZE))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "objects of an EC pool need at least 128 KiB, and 16 KiB for each data shard");
    return r->code == 0;
}

/* The OSDs that are up, and that the pool takes. The first one of a failure domain gives it its
 * number. */
static struct placement_osd *usable_osds(struct meta_state *s, const struct map_pool *p,
                                         uint32_t *count)
{
    uint32_t osds_count;
    struct map_osd *osds = state_osds(s, &osds_count);
    struct placement_osd *usable = mem_zalloc((osds_count + 1) * sizeof(*usable));
    struct state_node *nodes = mem_zalloc((osds_count + 1) * sizeof(*nodes));

    *count = 0;
    for (uint32_t i = 0; i < osds_count; i++) {
        if (!osds[i].up || !map_pool_takes(p, &osds[i]) ||
            !state_node_get(s, osds[i].node, &nodes[*count]))
            continue;
        const struct map_node *n = &nodes[*count].map;
        usable[*count] = (struct placement_osd){.id = osds[i].id,
                                                .domain = *count,
                                                .weight = map_osd_share(&osds[i], n),
                                                .host = n->id,
                                                .is_lead = map_osd_is_lead(p, &osds[i], n)};
        for (uint32_t k = 0; k < *count && p->domain != MAP_DOMAIN_OSD; k++) {
            if (map_domain_is_same(nodes[k].map.location, n->location, p->domain)) {
                usable[*count].domain = usable[k].domain;
                break;
            }
        }
        ++*count;
    }
    free(nodes);
    free(osds);
    return usable;
}

static void create_pgs(struct meta_state *s, const struct map_pool *p,
                       const struct placement_osd *osds, uint32_t osds_count)
{
    const struct placement_rule rule = placement_rule_of(p);
    struct placement_pg *pgs = mem_zalloc(p->pg_count * sizeof(*pgs));

    for (uint32_t i = 0; i < p->pg_count; i++)
        pgs[i].id = (uint64_t)p->id << 32 | i;
    placement_run(osds, osds_count, pgs, p->pg_count, &rule);
    for (uint32_t i = 0; i < p->pg_count; i++) {
        struct map_pg g = {.id = pgs[i].id, .epoch = 1, .primary = pgs[i].osds[0]};
        check(pgs[i].count == p->replicas);
        g.target_count = g.set_count = pgs[i].count;
        memcpy(g.target, pgs[i].osds, sizeof(g.target));
        if (p->data_shards != 0) {
            g.holders_count = g.target_count;
            memcpy(g.holders, g.target, sizeof(g.holders));
        }
        for (uint8_t k = 0; k < g.set_count; k++) { /* S is kept by id */
            uint8_t at = k;
            for (; at > 0 && g.set[at - 1] > g.target[k]; at--)
                g.set[at] = g.set[at - 1];
            g.set[at] = g.target[k];
        }
        state_pg_put(s, &g);
    }
    free(pgs);
}

/* What the OSDs that are up offer a pool. */
struct offer {
    uint32_t places; /* members that a PG can have */
    uint32_t domains;
    bool has_lead;
};

static struct offer offer_for(struct meta_state *s, const struct map_pool *p)
{
    uint32_t count;
    struct placement_osd *osds = usable_osds(s, p, &count);
    struct offer offer = {.places = placement_places(osds, count, map_pool_per_domain(p)),
                          .domains = placement_places(osds, count, 1)};

    for (uint32_t i = 0; i < count; i++)
        offer.has_lead |= osds[i].is_lead && osds[i].weight > 0;
    free(osds);
    return offer;
}

/* There must be enough places. It sets p->id. */
static void make_pool(struct meta_state *s, struct map_pool *p)
{
    uint32_t osds_count;
    struct placement_osd *osds = usable_osds(s, p, &osds_count);

    p->id = ++s->cluster.pool_last;
    state_pool_put(s, p);
    create_pgs(s, p, osds, osds_count);
    free(osds);
}

static void say_too_few(const struct map_pool *p, struct offer offer, struct meta_result *r)
{
    const bool selects = map_pool_is_picky(p);
    const char *which = selects ? " of this class and with these tags" : "";
    const char *member = p->data_shards != 0 ? "shard" : "replica";
    const uint32_t per_domain = map_pool_per_domain(p);
    const uint32_t needed = (p->replicas + per_domain - 1) / per_domain;
    const enum reason reason = selects               ? REASON_TOO_FEW_MATCHING_DISKS
                               : p->data_shards != 0 ? REASON_TOO_FEW_FOR_SHARDS
                                                     : REASON_TOO_FEW_FOR_REPLICAS;

    if (per_domain == 1)
        meta_refuse(r, -ENODEV, reason,
                    "too few %s%s are up: the pool needs %u, one for each %s, but has %u",
                    p->domain == MAP_DOMAIN_OSD    ? "OSDs"
                    : p->domain == MAP_DOMAIN_HOST ? "hosts with OSDs"
                                                   : "failure domains with OSDs",
                    which, p->replicas, member, offer.domains);
    else if (offer.domains < needed)
        meta_refuse(r, -ENODEV, reason,
                    "too few failure domains with OSDs%s are up: the pool needs %u, with %u %ss in "
                    "each, but has %u",
                    which, needed, per_domain, member, offer.domains);
    else
        meta_refuse(r, -ENODEV, reason,
                    "the %u failure domains with OSDs%s have places for %u of %u %ss: those in one "
                    "domain need different hosts",
                    offer.domains, which, offer.places, p->replicas, member);
}

static void say_no_lead(const struct map_pool *p, struct meta_result *r)
{
    meta_refuse(r, -ENODEV, REASON_LEAD_WITHOUT_DISKS,
                "%.64s is no host, location or tag with a disk of this pool that is up", p->lead);
}

static uint8_t usual_teams(const struct meta_state *s)
{
    return s->cluster.feature_level >= META_LEVEL_PLACEMENT ? MAP_TEAMS_AUTO : MAP_TEAMS_OFF;
}

void apply_pool_add(struct meta_state *s, const struct meta_pool_define *c, struct meta_result *r)
{
    struct map_pool same;
    struct map_pool p = {.replicas = c->replicas,
                         .min_size = c->min_size,
                         .pg_count = c->pg_count,
                         .object_size = c->object_size,
                         .domain = (uint8_t)c->domain,
                         .quota = c->quota,
                         .data_shards = c->data_shards,
                         .teams = usual_teams(s)};
    const uint32_t pgs_max =
        s->cluster.feature_level >= META_LEVEL_SPLIT ? META_PGS_MAX : META_PGS_NEW_MAX;

    if (!pool_is_valid(s, c, r) || !apply_class(c->class, c->tags, p.class, p.tags, r) ||
        !apply_placement(c, &p, r))
        return;
    for (; p.object_size > META_OBJECT_SIZE_MAX; p.object_size /= 2)
        p.run_shift++;
    str_copy(p.name, sizeof(p.name), c->name);
    if (state_pool_by_name(s, c->name, &same)) {
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "a pool named %.64s already exists", c->name);
        return;
    }
    if (state_count(s, META_TABLE_POOL) >= META_POOLS_MAX ||
        state_pgs_promised(s) + c->pg_count > pgs_max) {
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d pools and %u PGs",
                    META_POOLS_MAX, pgs_max);
        return;
    }
    const struct offer offer = offer_for(s, &p);
    if (offer.places < p.replicas)
        say_too_few(&p, offer, r);
    else if (p.lead[0] != '\0' && !offer.has_lead)
        say_no_lead(&p, r);
    else
        make_pool(s, &p);
    r->id = p.id;
}

void apply_pool_create(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_pool_define define = meta_pool_define_of(c);

    apply_pool_add(s, &define, r);
}

/*
 * The first pool of a cluster is there as soon as it can be: with the OSD on the last host that it
 * needs. So whoever is told that the OSD serves may make an image at once.
 */
void apply_default_pool(struct meta_state *s)
{
    uint32_t replicas = s->cluster.default_replicas;
    struct map_pool p = {.name = "default",
                         .replicas = replicas,
                         .min_size = map_usual_min_size(replicas),
                         .pg_count = DEFAULT_PG_COUNT,
                         .object_size = DEFAULT_OBJECT_SIZE,
                         .teams = usual_teams(s)};

    if (s->cluster.pool_last == 0 && offer_for(s, &p).places >= replicas)
        make_pool(s, &p);
}

/* ---- Changes ---- */

static bool pool_find(struct meta_state *s, uint32_t id, struct map_pool *p, struct meta_result *r)
{
    if (state_pool_get(s, id, p))
        return true;
    meta_refuse(r, -ENOENT, REASON_POOL_MISSING, "there is no pool with number %u", id);
    return false;
}

/* Every PG of the pool is active with this many copies. */
static bool has_copies(struct meta_state *s, const struct map_pool *p, uint32_t copies)
{
    for (uint32_t i = 0; i < p->pg_count; i++) {
        struct map_pg g;
        bool found = state_pg_get(s, (uint64_t)p->id << 32 | i, &g);
        check(found);
        if (!g.active || g.set_count < copies)
            return false;
    }
    return true;
}

/*
 * Fewer copies, and a lower min_size, count at once. A higher min_size would stop writes to PGs that
 * do not have as many copies yet, and would surprise who is just activating one: so it waits until
 * all are active and have them.
 */
static void set_min_size(struct meta_state *s, struct map_pool *p, uint32_t min_size)
{
    bool rises = min_size > p->min_size && !has_copies(s, p, min_size);

    p->min_size_wanted = rises ? min_size : 0;
    if (!rises)
        p->min_size = min_size;
}

/* What the command leaves out is as the pool has it now: somebody else may have changed it while
 * this one was on its way. A min_size that is usual stays so. */
static struct meta_pool_define pool_wants(const struct map_pool *p,
                                          const struct meta_pool_define *c)
{
    const uint32_t min_size = p->min_size_wanted != 0 ? p->min_size_wanted : p->min_size;
    struct meta_pool_define w = *c;

    if (w.replicas == 0)
        w.replicas = p->replicas;
    if (w.domain == META_KEPT)
        w.domain = p->domain;
    if (w.quota == META_QUOTA_KEPT)
        w.quota = p->quota;
    w.data_shards = p->data_shards;
    if (w.min_size == 0 && p->data_shards == 0 && min_size == map_usual_min_size(p->replicas))
        w.min_size = map_usual_min_size(w.replicas);
    else if (w.min_size == 0)
        w.min_size = min_size < w.replicas ? min_size : w.replicas;
    return w;
}

/* Can the disks that are up meet the pool's new rule? */
static bool is_possible(struct meta_state *s, const struct map_pool *old, const struct map_pool *p,
                        struct meta_result *r)
{
    const bool is_narrower = strcmp(p->class, old->class) != 0 || strcmp(p->tags, old->tags) != 0 ||
                             p->per_domain < old->per_domain;

    if ((p->converts_to != 0 || p->converts_from != 0) &&
        (is_narrower || p->domain != old->domain || p->per_domain != old->per_domain)) {
        meta_refuse(r, -EINVAL, REASON_CONVERSION_IN_PROGRESS,
                    "pool %.64s is being converted: see `skerry jobs`", p->name);
        return false;
    }
    const struct offer offer = offer_for(s, p);
    /* Copies can be fewer for a while. A shard without a domain would never be made again. */
    const bool moves_shards =
        p->data_shards != 0 && p->domain != old->domain && offer.places < offer_for(s, old).places;
    if (offer.places < p->replicas && (p->replicas > old->replicas || is_narrower || moves_shards))
        say_too_few(p, offer, r);
    else if (p->lead[0] != '\0' && strcmp(p->lead, old->lead) != 0 && !offer.has_lead)
        say_no_lead(p, r);
    return r->code == 0;
}

static void change_pool(struct meta_state *s, const struct meta_pool_define *c,
                        struct meta_result *r)
{
    struct map_pool p, old;

    if (!pool_find(s, c->pool, &p, r))
        return;
    const struct meta_pool_define wants = pool_wants(&p, c);
    if (p.data_shards != 0 && wants.replicas != p.replicas) {
        meta_refuse(
            r, -EINVAL, REASON_NOT_APPLICABLE,
            "an EC pool has a fixed number of shards, which only skerry pool convert can change");
        return;
    }
    if (!copies_are_valid(&wants, r))
        return;
    old = p;
    p.domain = (uint8_t)wants.domain;
    p.replicas = wants.replicas;
    p.quota = wants.quota;
    if (!apply_class(c->class, c->tags, p.class, p.tags, r) || !apply_placement(c, &p, r) ||
        !is_possible(s, &old, &p, r) || !apply_pg_count(s, &p, c->pg_count, r))
        return;
    if (c->teams != META_KEPT)
        p.regroups = p.teams != MAP_TEAMS_OFF;
    set_min_size(s, &p, wants.min_size);
    r->id = p.id;
    if (memcmp(&p, &old, sizeof(p)) != 0)
        state_pool_put(s, &p);
}

void apply_pool_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_pool_define define = meta_pool_define_of(c);

    change_pool(s, &define, r);
}

void apply_pool_define(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    if (c->pool_define.pool == 0)
        apply_pool_add(s, &c->pool_define, r);
    else
        change_pool(s, &c->pool_define, r);
}

void apply_pool_regrouped(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_pool p;

    if (!pool_find(s, c->pool_regrouped.pool, &p, r) || !p.regroups ||
        p.teams != c->pool_regrouped.teams)
        return;
    p.regroups = false;
    state_pool_put(s, &p);
}

void apply_pools_follow_rename(struct meta_state *s, const char *was, const char *name)
{
    struct map_pool p;

    for (uint32_t id = 1; id <= s->cluster.pool_last; id++) {
        if (!state_pool_get(s, id, &p) || strcmp(p.lead, was) != 0)
            continue;
        memset(p.lead, 0, sizeof(p.lead));
        str_copy(p.lead, sizeof(p.lead), name);
        state_pool_put(s, &p);
    }
}

void apply_pool_settle(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_pool p;

    if (!pool_find(s, c->pool, &p, r) || p.min_size_wanted == 0)
        return;
    if (!has_copies(s, &p, p.min_size_wanted)) {
        meta_refuse(r, -EAGAIN, REASON_NOT_READY, "not every placement group has %u replicas",
                    p.min_size_wanted);
        return;
    }
    p.min_size = p.min_size_wanted;
    p.min_size_wanted = 0;
    state_pool_put(s, &p);
}

void apply_pool_drop(struct meta_state *s, const struct map_pool *p)
{
    for (uint32_t i = 0; i < p->pg_count; i++)
        state_pg_delete(s, (uint64_t)p->id << 32 | i);
    state_pool_delete(s, p->id);
}

void apply_pool_delete(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_pool p;

    if (!state_pool_by_name(s, c->name, &p)) {
        meta_refuse(r, -ENOENT, REASON_POOL_MISSING, "there is no pool named %.64s", c->name);
        return;
    }
    if (p.converts_to != 0 || p.converts_from != 0) {
        meta_refuse(r, -EINVAL, REASON_CONVERSION_IN_PROGRESS,
                    "pool %.64s is being converted: see `skerry jobs`", c->name);
        return;
    }
    uint32_t images = state_images_of(s, p.id);
    if (images > 0) {
        meta_refuse(r, -EBUSY, REASON_POOL_NOT_EMPTY, "pool %.64s has %u %s", c->name, images,
                    plural(images, "image or volume: delete it first",
                           "images and volumes: delete them first"));
        return;
    }
    apply_pool_drop(s, &p);
    r->id = p.id;
}
