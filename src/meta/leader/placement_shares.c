/*
 * Works out each OSD's share of a pool's PGs, before any PG is placed.
 *
 * Shares follow the weights, within two limits: a host can hold each PG once, and a failure domain
 * `per_domain` times. What a limit cuts off goes to the others. Lead OSDs get one member of every
 * PG, even if their weights ask for less.
 */

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "meta/leader/placement_internal.h"

enum {
    BAND_PART = 20,       /* of an OSD's share: 5 % */
    OSDS_FOR_A_TEAM = 12, /* by default, an OSD is in one more team for each so many OSDs */
    AUTO_TEAMS_MAX = 8,
};

/* ---- Domains and hosts ---- */

static int compare_u64(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

/* Numbers the distinct keys from 0, ascending. Returns how many there are. */
static uint32_t number_keys(const uint64_t *keys, uint32_t count, uint32_t *numbers)
{
    uint64_t *sorted = mem_zalloc((count + 1) * sizeof(*sorted));
    uint32_t distinct = 0;

    memcpy(sorted, keys, count * sizeof(*sorted));
    qsort(sorted, count, sizeof(*sorted), compare_u64);
    for (uint32_t i = 0; i < count; i++) {
        if (i == 0 || sorted[i] != sorted[distinct - 1])
            sorted[distinct++] = sorted[i];
    }
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t *at = bsearch(&keys[i], sorted, distinct, sizeof(*sorted), compare_u64);
        numbers[i] = (uint32_t)(at - sorted);
    }
    free(sorted);
    return distinct;
}

/* The hosts of a domain get consecutive numbers. */
static void number_domains_and_hosts(struct layout *l)
{
    uint64_t *keys = mem_zalloc((l->osds_count + 1) * sizeof(*keys));

    l->domain = mem_zalloc((l->osds_count + 1) * sizeof(*l->domain));
    l->host = mem_zalloc((l->osds_count + 1) * sizeof(*l->host));
    for (uint32_t i = 0; i < l->osds_count; i++)
        keys[i] = (uint64_t)l->osds[i].domain << 32;
    l->domains_count = number_keys(keys, l->osds_count, l->domain);
    for (uint32_t i = 0; i < l->osds_count && l->per_domain > 1; i++)
        keys[i] |= l->osds[i].host;
    l->hosts_count = number_keys(keys, l->osds_count, l->host);
    free(keys);
}

static uint32_t count_places(const struct layout *l)
{
    bool *is_counted = mem_zalloc(l->hosts_count + 1);
    uint32_t *hosts = mem_zalloc((l->domains_count + 1) * sizeof(*hosts));
    uint32_t places = 0;

    for (uint32_t i = 0; i < l->osds_count; i++) {
        if (l->osds[i].weight == 0 || is_counted[l->host[i]])
            continue;
        is_counted[l->host[i]] = true;
        places += hosts[l->domain[i]]++ < l->per_domain;
    }
    free(is_counted);
    free(hosts);
    return places;
}

/* ---- Shares ---- */

/* A host or a domain. Each unit of weight in it gets `amount` ÷ `by`. */
struct group {
    uint64_t weight;
    uint64_t limit;
    uint64_t amount, by;
    uint32_t first_host, hosts_count; /* of a domain */
    bool is_full;
};

static uint64_t part_of(const struct group *g, uint64_t weight)
{
    return g->by == 0 ? 0 : (uint64_t)((unsigned __int128)g->amount * weight / g->by);
}

/* The groups get the rate of `whole`. But one that would exceed its limit gets that, and the others more. */
static void divide(const struct group *whole, struct group *groups, uint32_t count)
{
    uint64_t rest = part_of(whole, whole->weight), weight_rest = whole->weight;

    for (bool again = true; again;) {
        again = false;
        for (struct group *g = groups; g < groups + count; g++) {
            if (g->is_full || g->weight == 0 ||
                (unsigned __int128)rest * g->weight < (unsigned __int128)g->limit * weight_rest)
                continue;
            again = g->is_full = true;
            rest -= g->limit;
            weight_rest -= g->weight;
        }
    }
    for (struct group *g = groups; g < groups + count; g++) {
        const bool is_unlimited = weight_rest == whole->weight; /* it is not rounded twice then */
        g->amount = g->is_full ? g->limit : is_unlimited ? whole->amount : rest;
        g->by = g->is_full ? g->weight : is_unlimited ? whole->by : weight_rest;
    }
}

static uint64_t less_or_0(uint64_t from, uint64_t amount)
{
    return from > amount ? from - amount : 0;
}

/* Divides `members` of each PG among the OSDs that `takes` marks (NULL: all). The others keep their shares. */
static void share_out(struct layout *l, uint32_t members, const bool *takes)
{
    const uint64_t all = (uint64_t)l->pgs_count * UNIT;
    struct group *hosts = mem_zalloc((l->hosts_count + 1) * sizeof(*hosts));
    struct group *domains = mem_zalloc((l->domains_count + 1) * sizeof(*domains));
    struct group pool = {.amount = all * members};

    for (uint32_t h = 0; h < l->hosts_count; h++)
        hosts[h].limit = all;
    for (uint32_t d = 0; d < l->domains_count; d++)
        domains[d] = (struct group){.limit = all * l->per_domain, .first_host = UINT32_MAX};
    for (uint32_t i = 0; i < l->osds_count; i++) {
        struct group *host = &hosts[l->host[i]], *domain = &domains[l->domain[i]];
        const uint64_t weight = takes == NULL || takes[i] ? l->osds[i].weight : 0;
        const uint64_t taken = takes == NULL || takes[i] ? 0 : l->share[i];

        domain->hosts_count += host->hosts_count++ == 0;
        domain->first_host = l->host[i] < domain->first_host ? l->host[i] : domain->first_host;
        host->weight += weight;
        domain->weight += weight;
        pool.weight += weight;
        host->limit = less_or_0(host->limit, taken);
        domain->limit = less_or_0(domain->limit, taken);
    }
    for (struct group *d = domains; d < domains + l->domains_count; d++) {
        uint64_t of_hosts = 0;
        for (uint32_t h = d->first_host; h < d->first_host + d->hosts_count; h++)
            of_hosts += hosts[h].weight > 0 ? hosts[h].limit : 0;
        d->limit = of_hosts < d->limit ? of_hosts : d->limit;
    }
    pool.by = pool.weight;
    divide(&pool, domains, l->domains_count);
    for (const struct group *d = domains; d < domains + l->domains_count; d++)
        divide(d, hosts + d->first_host, d->hosts_count);
    for (uint32_t i = 0; i < l->osds_count; i++) {
        if (takes == NULL || takes[i])
            l->share[i] = part_of(&hosts[l->host[i]], l->osds[i].weight);
    }
    free(hosts);
    free(domains);
}

static void favour_leads(struct layout *l)
{
    bool *is_other = mem_zalloc(l->osds_count + 1);
    uint64_t of_leads = 0;

    for (uint32_t i = 0; i < l->osds_count; i++) {
        is_other[i] = !l->is_lead[i];
        of_leads += l->is_lead[i] ? l->share[i] : 0;
    }
    if (of_leads + l->osds_count < (uint64_t)l->pgs_count * UNIT) { /* each was rounded down */
        memset(l->share, 0, l->osds_count * sizeof(*l->share));
        share_out(l, 1, l->is_lead);
        share_out(l, l->wanted - 1, is_other);
    }
    free(is_other);
}

/* The band includes the whole numbers on both sides of the share. */
static void set_band(struct layout *l, uint32_t osd)
{
    const uint64_t share = l->share[osd], slack = share / BAND_PART;
    const uint64_t below = share / UNIT, above = (share + UNIT - 1) / UNIT;
    const uint64_t low = (share - slack + UNIT - 1) / UNIT, high = (share + slack) / UNIT;

    l->low[osd] = (low < below ? low : below) * UNIT;
    l->high[osd] = (high > above ? high : above) * UNIT;
}

/* ---- The layout ---- */

/* A lead OSD that is short of space must not be given more, and the others may be too small for its part. */
static void find_leads(struct layout *l)
{
    bool is_short = false;

    for (uint32_t i = 0; i < l->osds_count; i++) {
        l->is_lead[i] = l->osds[i].is_lead && l->osds[i].weight > 0;
        l->needs_lead |= l->is_lead[i];
        is_short |= l->osds[i].is_lead && l->osds[i].is_withheld;
    }
    l->needs_lead = l->needs_lead && !is_short;
}

uint32_t placement_teams(const struct placement_rule *rule, uint32_t osds_with_weight)
{
    if (rule->replicas == 1)
        return 0;
    if (rule->teams != MAP_TEAMS_AUTO)
        return rule->teams;
    const uint32_t teams = (osds_with_weight + OSDS_FOR_A_TEAM - 1) / OSDS_FOR_A_TEAM;
    if (teams <= 1)
        return 1;
    /* A team of two gives a rebuild only one source. */
    return (teams < AUTO_TEAMS_MAX ? teams : AUTO_TEAMS_MAX) * (rule->replicas == 2 ? 2 : 1);
}

void layout_init(struct layout *l, const struct placement_osd *osds, uint32_t osds_count,
                 uint32_t pgs_count, const struct placement_rule *rule)
{
    const size_t n = (size_t)osds_count + 1;

    check(rule->replicas >= 1 && rule->replicas <= META_MEMBERS_MAX);
    *l = (struct layout){.osds = osds,
                         .osds_count = osds_count,
                         .pgs_count = pgs_count,
                         .per_domain = rule->per_domain != 0 ? rule->per_domain : 1,
                         .is_lead = mem_zalloc(n * sizeof(*l->is_lead)),
                         .share = mem_zalloc(n * sizeof(*l->share)),
                         .low = mem_zalloc(n * sizeof(*l->low)),
                         .high = mem_zalloc(n * sizeof(*l->high))};
    number_domains_and_hosts(l);
    const uint32_t places = count_places(l);
    l->wanted = places < rule->replicas ? places : rule->replicas;
    find_leads(l);
    share_out(l, l->wanted, NULL);
    if (l->needs_lead)
        favour_leads(l);
    for (uint32_t i = 0; i < osds_count; i++) {
        set_band(l, i);
        l->holders += osds[i].weight > 0;
    }
    l->teams = l->wanted > 1 ? placement_teams(rule, l->holders) : 0;
}

void layout_deinit(struct layout *l)
{
    free(l->domain);
    free(l->host);
    free(l->is_lead);
    free(l->share);
    free(l->low);
    free(l->high);
}

uint32_t placement_places(const struct placement_osd *osds, uint32_t osds_count,
                          uint32_t per_domain)
{
    struct layout l = {.osds = osds, .osds_count = osds_count, .per_domain = per_domain};

    check(per_domain >= 1);
    number_domains_and_hosts(&l);
    const uint32_t places = count_places(&l);
    layout_deinit(&l);
    return places;
}

void placement_shares(const struct placement_osd *osds, uint32_t osds_count, uint32_t pgs_count,
                      const struct placement_rule *rule, uint64_t *shares)
{
    struct layout l;

    layout_init(&l, osds, osds_count, pgs_count, rule);
    memcpy(shares, l.share, osds_count * sizeof(*shares));
    layout_deinit(&l);
}
