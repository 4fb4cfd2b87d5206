#include "meta/pool_rule.h"

#include <errno.h>
#include <string.h>

#include "base/text.h"
#include "meta/level_replay.h"

enum { OBJECT_SIZE_MIN = 4096, CODED_OBJECT_SIZE_MIN = 128 << 10, CHUNK_SIZE = 16 << 10 };

/* ---- Valid properties ---- */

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
static bool take_tags(const char *text, char tags[META_NAME_MAX])
{
    if (strcmp(text, META_TEXT_KEPT) == 0)
        return true;
    memset(tags, 0, META_NAME_MAX);
    return map_tags_parse(text, tags);
}

bool pool_rule_take_class(const char *new_class, const char *new_tags, char class[META_CLASS_MAX],
                          char tags[META_NAME_MAX], struct meta_result *r)
{
    bool is_kept = strcmp(new_class, META_TEXT_KEPT) == 0;

    if (!is_kept && new_class[0] != '\0' && !map_class_is_valid(new_class))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid class");
    else if (!take_tags(new_tags, tags))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not valid tags");
    if (r->code != 0 || is_kept)
        return r->code == 0;
    memset(class, 0, META_CLASS_MAX);
    str_copy(class, META_CLASS_MAX, new_class);
    return true;
}

/* Sets what the command names of `per_domain`, `teams` and `lead`. The pool has its other properties already. */
static bool take_placement(const struct meta_pool_define *c, struct map_pool *p,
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

static bool pool_is_valid(const struct meta_pool_define *c, uint32_t level, struct meta_result *r)
{
    const bool has_runs = level >= META_LEVEL_RUNS;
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

uint8_t pool_usual_teams(uint32_t level)
{
    return level >= META_LEVEL_PLACEMENT ? MAP_TEAMS_AUTO : MAP_TEAMS_OFF;
}

bool pool_rule_create(const struct meta_pool_define *c, uint32_t level, struct map_pool *p,
                      struct meta_result *r)
{
    *p = (struct map_pool){.replicas = c->replicas,
                           .min_size = c->min_size,
                           .pg_count = c->pg_count,
                           .object_size = c->object_size,
                           .domain = (uint8_t)c->domain,
                           .quota = c->quota,
                           .data_shards = c->data_shards,
                           .teams = pool_usual_teams(level)};
    if (!pool_is_valid(c, level, r) ||
        !pool_rule_take_class(c->class, c->tags, p->class, p->tags, r) || !take_placement(c, p, r))
        return false;
    for (; p->object_size > META_OBJECT_SIZE_MAX; p->object_size /= 2)
        p->run_shift++;
    str_copy(p->name, sizeof(p->name), c->name);
    return true;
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

bool pool_rule_change(const struct meta_pool_define *c, const struct map_pool *old,
                      struct map_pool *p, uint32_t *min_size, struct meta_result *r)
{
    const struct meta_pool_define wants = pool_wants(old, c);

    if (old->data_shards != 0 && wants.replicas != old->replicas) {
        meta_refuse(
            r, -EINVAL, REASON_NOT_APPLICABLE,
            "an EC pool has a fixed number of shards, which only skerry pool convert can change");
        return false;
    }
    if (!copies_are_valid(&wants, r))
        return false;
    memcpy(p, old, sizeof(*p));
    p->domain = (uint8_t)wants.domain;
    p->replicas = wants.replicas;
    p->quota = wants.quota;
    *min_size = wants.min_size;
    if (!pool_rule_take_class(c->class, c->tags, p->class, p->tags, r) || !take_placement(c, p, r))
        return false;
    if (c->teams != META_KEPT)
        p->regroups = p->teams != MAP_TEAMS_OFF;
    return true;
}

/* ---- Enough disks ---- */

struct pool_offer pool_offer_of(const struct map_pool *p, const struct placement_osd *osds,
                                uint32_t count)
{
    struct pool_offer offer = {.places = placement_places(osds, count, map_pool_per_domain(p)),
                               .domains = placement_places(osds, count, 1)};

    for (uint32_t i = 0; i < count; i++)
        offer.has_lead |= osds[i].is_lead && osds[i].weight > 0;
    return offer;
}

static void say_too_few(const struct map_pool *p, struct pool_offer offer, struct meta_result *r)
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

bool pool_rule_allows_new(const struct map_pool *p, struct pool_offer offer, struct meta_result *r)
{
    if (offer.places < p->replicas)
        say_too_few(p, offer, r);
    else if (p->lead[0] != '\0' && !offer.has_lead)
        say_no_lead(p, r);
    return r->code == 0;
}

bool pool_rule_allows_change(const struct map_pool *old, struct pool_offer old_offer,
                             const struct map_pool *p, struct pool_offer offer,
                             struct meta_result *r)
{
    const bool is_narrower = strcmp(p->class, old->class) != 0 || strcmp(p->tags, old->tags) != 0 ||
                             p->per_domain < old->per_domain;
    /* Earlier releases let a pool with one replica in each domain have too few domains for a while. */
    const bool loses_places = (p->data_shards != 0 || p->per_domain > 1) &&
                              p->domain != old->domain && offer.places < old_offer.places;
    const bool asks_more = p->replicas > old->replicas || is_narrower || loses_places ||
                           p->per_domain > old->per_domain;

    if ((p->converts_to != 0 || p->converts_from != 0) &&
        (is_narrower || p->domain != old->domain || p->per_domain != old->per_domain))
        meta_refuse(r, -EINVAL, REASON_CONVERSION_IN_PROGRESS,
                    "pool %.64s is being converted: see `skerry jobs`", p->name);
    else if (offer.places < p->replicas && asks_more)
        say_too_few(p, offer, r);
    else if (p->lead[0] != '\0' && strcmp(p->lead, old->lead) != 0 && !offer.has_lead)
        say_no_lead(p, r);
    return r->code == 0;
}
