/*
 * Forms a pool's teams from scratch (teams.h), in three steps:
 *
 *   1. Choose teams and their sizes, until the OSDs' shares are used up. Present teams are tried
 *      first, the largest before the others.
 *   2. Add the PGs that rounding has left over to teams whose members have room.
 *   3. Give each PG to the team that has the most of its present members.
 *
 * The danger in step 1 is to be left with OSDs that may not share a team. So it tracks what each
 * *group* still has to get: each host and domain, and the OSDs that are not leads. A group that
 * could not get that from the remaining PGs is *urgent*, and its OSDs are chosen first.
 */

#include <stdlib.h>

#include "base/pool.h"
#include "base/prng.h"
#include "meta/leader/teams.h"

struct draft {
    struct placement_pg members;
    uint32_t size;                  /* PGs that it is to have */
    uint32_t filled;                /* … and has */
    int32_t next[META_MEMBERS_MAX]; /* for each member, its previous team */
};

struct group {
    int64_t due;     /* what its OSDs still have to get */
    int64_t slack;   /* … of which they can do without this */
    uint32_t limit;  /* of members in one team */
    uint32_t chosen; /* members in the team that is being formed */
};

enum { GROUPS_OF_OSD = 3 };

struct forming {
    struct placement *p;
    const struct layout *l;
    uint32_t pgs_left;
    struct draft *drafts;
    uint32_t drafts_count, drafts_size;
    struct group *groups; /* hosts, domains, the OSDs that are not leads, and those that are */
    uint32_t groups_count;
    /* By OSD: */
    uint64_t *load;
    int32_t *last_team;
    uint32_t
        *partner_in; /* the attempt at a team in which a chosen member is its partner already */
    uint32_t attempt;
};

static int64_t due(const struct forming *f, uint32_t osd)
{
    return (int64_t)f->l->share[osd] - (int64_t)f->load[osd];
}

static struct group *group_of(const struct forming *f, uint32_t osd, int which)
{
    const struct layout *l = f->l;

    if (which == 0)
        return &f->groups[l->host[osd]];
    if (which == 1)
        return &f->groups[l->hosts_count + l->domain[osd]];
    return &f->groups[l->hosts_count + l->domains_count + l->is_lead[osd]];
}

/* ---- One team ---- */

static void begin_team(struct forming *f, struct placement_pg *members)
{
    for (uint8_t i = 0; i < members->count; i++) {
        for (int which = 0; which < GROUPS_OF_OSD; which++)
            group_of(f, members->osds[i], which)->chosen = 0;
    }
    members->count = 0;
    f->attempt++;
}

static void choose(struct forming *f, struct placement_pg *members, uint32_t osd)
{
    members->osds[members->count++] = osd;
    for (int which = 0; which < GROUPS_OF_OSD; which++)
        group_of(f, osd, which)->chosen++;
    for (int32_t t = f->last_team[osd]; t != NONE;) {
        const struct draft *d = &f->drafts[t];
        for (uint8_t i = 0; i < d->members.count; i++)
            f->partner_in[d->members.osds[i]] = f->attempt;
        t = d->next[member_of(&d->members, osd)];
    }
}

static void enlarge(struct forming *f, struct draft *d, uint32_t pgs)
{
    d->size += pgs;
    f->pgs_left -= pgs;
    for (uint8_t i = 0; i < d->members.count; i++) {
        f->load[d->members.osds[i]] += (uint64_t)pgs * UNIT;
        for (int which = 0; which < GROUPS_OF_OSD; which++)
            group_of(f, d->members.osds[i], which)->due -= (int64_t)pgs * UNIT;
    }
}

static void add_team(struct forming *f, const struct placement_pg *members, uint32_t size)
{
    if (f->drafts_count == f->drafts_size) {
        f->drafts_size *= 2;
        f->drafts = mem_realloc(f->drafts, f->drafts_size * sizeof(*f->drafts));
    }
    struct draft *d = &f->drafts[f->drafts_count];
    *d = (struct draft){.members = *members};
    for (uint8_t i = 0; i < members->count; i++) {
        d->next[i] = f->last_team[members->osds[i]];
        f->last_team[members->osds[i]] = (int32_t)f->drafts_count;
    }
    f->drafts_count++;
    enlarge(f, d, size);
}

/* What each of the OSD's teams should hold: at least one PG. */
static int64_t usual_size(const struct layout *l, uint32_t osd)
{
    const int64_t size = (int64_t)(l->share[osd] / l->teams);

    return size > UNIT ? size : UNIT;
}

/* More is due to it than rounding leaves over. */
static bool needs_a_team(const struct forming *f, uint32_t osd)
{
    return due(f, osd) >= UNIT && due(f, osd) > (int64_t)(f->l->share[osd] - f->l->low[osd]);
}

/* What is due to it is divided evenly among the teams that it will take. */
static int64_t size_for_osd(const struct forming *f, uint32_t osd)
{
    if (!needs_a_team(f, osd))
        return (int64_t)f->l->high[osd] - (int64_t)f->load[osd];
    const int64_t usual = usual_size(f->l, osd);
    const int64_t teams = (due(f, osd) + usual * 3 / 4) / usual;
    return due(f, osd) / (teams > 0 ? teams : 1);
}

/* The PGs for the chosen members: as many as suit each, and leave the other groups enough. */
static uint32_t size_for_team(const struct forming *f, const struct placement_pg *members)
{
    const int64_t left = (int64_t)f->pgs_left * UNIT;
    int64_t size = left;

    for (uint8_t i = 0; i < members->count; i++) {
        const int64_t own = size_for_osd(f, members->osds[i]) + UNIT / 2;
        size = own < size ? own : size;
    }
    for (const struct group *g = f->groups; g < f->groups + f->groups_count; g++) {
        if (g->chosen >= g->limit)
            continue;
        const int64_t spare = (g->limit * left - g->due + g->slack) / (g->limit - g->chosen);
        size = spare < size ? spare : size;
    }
    return size > 0 ? (uint32_t)(size / UNIT) : 0;
}

/* ---- Step 1: choosing teams ---- */

static int by_size(const void *a, const void *b)
{
    const struct team *x = a, *y = b;

    if (x->size != y->size)
        return x->size > y->size ? -1 : 1;
    return (x->first > y->first) - (x->first < y->first);
}

/* A present team stays if its members are not partners yet, and it can have about its usual size. */
static void keep_teams(struct forming *f)
{
    struct placement_pg members = {0};
    struct teams present;

    teams_init(&present, f->p);
    qsort(present.all, present.count, sizeof(*present.all), by_size);
    for (const struct team *t = present.all; t < present.all + present.count; t++) {
        const struct placement_pg *g = &f->p->pgs[t->first];
        int64_t usual = INT64_MAX;

        begin_team(f, &members);
        for (uint8_t i = 0; i < g->count; i++) {
            const uint32_t osd = g->osds[i];
            if (!needs_a_team(f, osd) || f->partner_in[osd] == f->attempt)
                break;
            choose(f, &members, osd);
            usual = usual_size(f->l, osd) < usual ? usual_size(f->l, osd) : usual;
        }
        const uint32_t size = members.count == f->l->wanted ? size_for_team(f, &members) : 0;
        if (size > 0 && (int64_t)(size + 1) * UNIT >= usual * 3 / 4)
            add_team(f, &members, size);
    }
    begin_team(f, &members);
    teams_deinit(&present);
}

/* The reasons to choose an OSD, in their order. */
struct merit {
    int64_t urgency;
    bool needs_a_team, is_stranger;
    int64_t due;
    uint64_t lot;
};

static bool has_more_merit(const struct merit *a, const struct merit *b)
{
    if (a->urgency != b->urgency)
        return a->urgency > b->urgency;
    if (a->needs_a_team != b->needs_a_team)
        return a->needs_a_team;
    if (a->is_stranger != b->is_stranger)
        return a->is_stranger;
    return a->due != b->due ? a->due > b->due : a->lot > b->lot;
}

/* What the OSD's groups would fall short by, if a team of this size took no more of their OSDs. */
static int64_t urgency_of(const struct forming *f, uint32_t osd, int64_t size)
{
    const int64_t later = (int64_t)f->pgs_left * UNIT - size;
    int64_t urgency = 0;

    for (int which = 0; which < GROUPS_OF_OSD; which++) {
        const struct group *g = group_of(f, osd, which);
        const int64_t lack = g->due - g->slack - g->chosen * size - g->limit * later;
        urgency += lack > 0 ? lack : 0;
    }
    return urgency;
}

static int32_t best_member(const struct forming *f, const struct placement_pg *members,
                           int64_t size)
{
    struct merit best = {0};
    int32_t found = NONE;

    for (uint32_t i = 0; i < f->l->osds_count; i++) {
        if (f->load[i] >= f->l->high[i])
            continue;
        const struct merit m = {.urgency = urgency_of(f, i, size),
                                .needs_a_team = needs_a_team(f, i),
                                .is_stranger = f->partner_in[i] != f->attempt,
                                .due = due(f, i),
                                .lot = mix64(f->p->mixed[i] + f->p->pgs[0].id + f->attempt)};
        if ((found == NONE || has_more_merit(&m, &best)) && may_join(f->l, members, i, NONE)) {
            best = m;
            found = (int32_t)i;
        }
    }
    return found;
}

/* The size that the next team will probably have; 0: no OSD needs one. */
static int64_t next_size(const struct forming *f)
{
    const int64_t left = (int64_t)f->pgs_left * UNIT;
    int32_t neediest = NONE;

    for (uint32_t i = 0; i < f->l->osds_count; i++) {
        if (needs_a_team(f, i) && (neediest == NONE || due(f, i) > due(f, (uint32_t)neediest)))
            neediest = (int32_t)i;
    }
    const int64_t size = neediest != NONE ? size_for_osd(f, (uint32_t)neediest) : 0;
    return size < left ? size : left;
}

static void add_teams(struct forming *f)
{
    struct placement_pg members = {0};

    for (int64_t likely = next_size(f); likely > 0; likely = next_size(f)) {
        begin_team(f, &members);
        while (members.count < f->l->wanted) {
            const int32_t osd = best_member(f, &members, likely);
            if (osd == NONE)
                return;
            choose(f, &members, (uint32_t)osd);
        }
        const uint32_t size = size_for_team(f, &members);
        add_team(f, &members, size > 0 ? size : 1);
    }
}

/* ---- Step 2: what is left over ---- */

/* Some member is below its aim, and all have room for one more PG. */
static bool wants_more(const struct forming *f, const struct draft *d, const uint64_t *aim)
{
    bool is_below = false;

    for (uint8_t i = 0; i < d->members.count; i++) {
        const uint32_t osd = d->members.osds[i];
        if (f->load[osd] >= f->l->high[osd])
            return false;
        is_below |= f->load[osd] < aim[osd];
    }
    return is_below;
}

static void top_up(struct forming *f, const uint64_t *aim)
{
    for (uint32_t before = 0; f->pgs_left != before;) {
        before = f->pgs_left;
        for (uint32_t t = 0; t < f->drafts_count && f->pgs_left > 0; t++) {
            if (wants_more(f, &f->drafts[t], aim))
                enlarge(f, &f->drafts[t], 1);
        }
    }
}

/* ---- Step 3: PGs ---- */

static uint32_t count_common(const struct placement_pg *a, const struct placement_pg *b)
{
    uint32_t common = 0;

    for (uint8_t i = 0; i < a->count; i++)
        common += member_of(b, a->osds[i]) != NONE;
    return common;
}

/* The emptiest team with at least `common` of the members of `g`; NULL: all such are full. */
static struct draft *team_near(const struct forming *f, const struct placement_pg *g,
                               uint32_t common)
{
    struct draft *best = NULL;

    for (uint8_t i = 0; i + common <= g->count; i++) {
        for (int32_t t = f->last_team[g->osds[i]]; t != NONE;) {
            struct draft *d = &f->drafts[t];
            if (d->size - d->filled > (best != NULL ? best->size - best->filled : 0) &&
                count_common(g, &d->members) >= common)
                best = d;
            t = d->next[member_of(&d->members, g->osds[i])];
        }
    }
    return best;
}

/* The members take turns at being first, unless the PG's primary is among them. */
static void assign(struct draft *d, uint32_t turn, const struct placement_pg *was,
                   struct placement_pg *g)
{
    const int primary = was->count > 0 ? member_of(&d->members, was->osds[0]) : NONE;
    const uint32_t first = primary != NONE ? (uint32_t)primary : turn + d->filled;

    g->count = d->members.count;
    for (uint8_t i = 0; i < g->count; i++)
        g->osds[i] = d->members.osds[(first + i) % g->count];
    d->filled++;
}

/* The PGs that share no member with any team are dealt in turn, so that neighbours part. */
static void deal_rest(struct forming *f, struct placement_pg *pgs)
{
    uint32_t k = 0;

    for (bool has_room = true; has_room;) {
        has_room = false;
        for (uint32_t t = 0; t < f->drafts_count; t++) {
            if (f->drafts[t].filled == f->drafts[t].size)
                continue;
            while (pgs[k].count > 0)
                k++;
            assign(&f->drafts[t], t, &f->p->pgs[k], &pgs[k]);
            has_room = true;
        }
    }
}

static void assign_pgs(struct forming *f)
{
    const struct layout *l = f->l;
    struct placement_pg *pgs = mem_zalloc((l->pgs_count + 1) * sizeof(*pgs));
    struct placement_pg *was = mem_zalloc((l->pgs_count + 1) * sizeof(*was));

    for (uint32_t k = 0; k < l->pgs_count; k++) {
        for (uint8_t i = 0; i < f->p->old[k].count; i++) {
            const int32_t osd = placement_find(l, f->p->old[k].osds[i]);
            if (osd != NONE)
                was[k].osds[was[k].count++] = (uint32_t)osd;
        }
    }
    for (uint32_t common = l->wanted; common > 0; common--) {
        for (uint32_t n = 0; n < l->pgs_count; n++) {
            const uint32_t k = scattered(l, n);
            struct draft *d = pgs[k].count == 0 ? team_near(f, &was[k], common) : NULL;
            if (d != NULL)
                assign(d, (uint32_t)(d - f->drafts), &was[k], &pgs[k]);
        }
    }
    deal_rest(f, pgs);
    placement_reset(f->p, pgs);
    free(pgs);
    free(was);
}

/* ---- The whole ---- */

static void init_groups(struct forming *f)
{
    const struct layout *l = f->l;
    const uint32_t limits[GROUPS_OF_OSD] = {1, l->per_domain, l->wanted};

    for (uint32_t i = 0; i < l->osds_count; i++) {
        f->last_team[i] = NONE;
        for (int which = 0; which < GROUPS_OF_OSD; which++) {
            struct group *g = group_of(f, i, which);
            g->due += (int64_t)l->share[i];
            g->slack = UNIT / 2;
            g->limit = limits[which];
        }
        if (l->needs_lead && !l->is_lead[i])
            group_of(f, i, GROUPS_OF_OSD - 1)->limit = l->wanted - 1;
    }
}

void teams_form(struct placement *p)
{
    enum { DRAFTS_FIRST = 64 };
    const struct layout *l = &p->l;
    const size_t n = (size_t)l->osds_count + 1;
    const uint32_t groups = l->hosts_count + l->domains_count + 2;
    struct forming f = {.p = p,
                        .l = l,
                        .pgs_left = l->pgs_count,
                        .drafts = mem_zalloc(DRAFTS_FIRST * sizeof(*f.drafts)),
                        .drafts_size = DRAFTS_FIRST,
                        .groups = mem_zalloc(groups * sizeof(*f.groups)),
                        .groups_count = groups,
                        .load = mem_zalloc(n * sizeof(*f.load)),
                        .last_team = mem_zalloc(n * sizeof(*f.last_team)),
                        .partner_in = mem_zalloc(n * sizeof(*f.partner_in))};

    init_groups(&f);
    keep_teams(&f);
    add_teams(&f);
    top_up(&f, l->low);
    top_up(&f, l->share);
    assign_pgs(&f);
    free(f.drafts);
    free(f.groups);
    free(f.load);
    free(f.last_team);
    free(f.partner_in);
}
