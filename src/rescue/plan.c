#include "rescue/plan.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "osd/keep.h"

enum { IDS_AHEAD_MAX = 1 << 24 }; /* that a recovery skips */

/* ---- The copy ---- */

static int check_disks(const struct rescue_scan *scan, struct problem *p)
{
    char first[UUID_TEXT], other[UUID_TEXT];

    for (uint32_t i = 1; i < scan->count; i++) {
        const struct scan_disk *d = &scan->disks[i];
        if (memcmp(d->cluster, scan->disks[0].cluster, sizeof(d->cluster)) == 0)
            continue;
        uuid_encode(scan->disks[0].cluster, first);
        uuid_encode(d->cluster, other);
        problem_set(p, PROBLEM_USAGE, "another_cluster", "the disks belong to different clusters");
        problem_why(p, "the first is of cluster %s, but osd.%u (%.200s) is of cluster %s", first,
                    d->osd, d->path != NULL ? d->path : "in a scan file", other);
        problem_action(p, "leave out the disks of the other cluster");
        return -1;
    }
    return 0;
}

/* The stamp and the superblock are not authenticated, so they have to match the copy. */
static int open_copy(struct rescue_plan *plan, const struct scan_disk *d,
                     const struct rescue_key *key)
{
    const struct map *map;
    const int result =
        rescue_copy_open(key, box_slice(d->head), box_slice(d->base), &plan->secrets, &map);

    if (result < 0)
        return result;
    if (keep_stamp(plan->secrets.history, map->revision) != d->stamp ||
        memcmp(map->cluster, d->cluster, sizeof(d->cluster)) != 0) {
        map_free(map);
        return -EBADMSG;
    }
    plan->map = map;
    plan->source = d;
    return 0;
}

static int refuse_copy(const struct scan_disk *d, const struct rescue_key *key, int error,
                       struct problem *p)
{
    char needed[KEYS_PRINT], given[KEYS_PRINT];

    if (error == -EKEYREJECTED) {
        box_fingerprint(box_slice(d->head), needed);
        keys_print(key->public_key, given);
        problem_set(p, PROBLEM_NOT_PERMITTED, "wrong_key",
                    "this is not the cluster's recovery key");
        problem_why(p, "the copy on osd.%u needs the key with the fingerprint %s, not %s", d->osd,
                    needed, given);
        problem_action(p, "use the key that was set last");
    } else if (error == -ENOTSUP) {
        problem_set(p, PROBLEM_FAILED, "newer_version",
                    "the state on osd.%u was written by a newer version", d->osd);
        problem_action(p, "install the version that the cluster ran");
    } else {
        problem_set(p, PROBLEM_FAILED, "no_state_copy",
                    "none of these disks has a readable copy of the cluster's state");
        problem_why(p, d != NULL ? "every copy is damaged"
                                 : "disks keep one only once the cluster has a recovery key");
        problem_action(p, "add the other disks of the cluster, or restore from a backup");
    }
    return -1;
}

static int newest_first(const void *a, const void *b)
{
    const struct scan_disk *const *x = a, *const *y = b;

    return ((*x)->stamp < (*y)->stamp) - ((*x)->stamp > (*y)->stamp);
}

/* Only damage is a reason to fall back on an older copy: a former key must not bring back a former state. */
static int choose_copy(struct rescue_plan *plan, const struct rescue_scan *scan,
                       const struct rescue_key *key, struct problem *p)
{
    const struct scan_disk **order = mem_zalloc((scan->count + 1) * sizeof(struct scan_disk *));
    const struct scan_disk *tried = NULL;
    int result = -EBADMSG;

    for (uint32_t i = 0; i < scan->count; i++)
        order[i] = &scan->disks[i];
    qsort(order, scan->count, sizeof(struct scan_disk *), newest_first);
    for (uint32_t i = 0; i < scan->count && order[i]->stamp != 0 && result == -EBADMSG; i++) {
        tried = order[i];
        result = open_copy(plan, tried, key);
    }
    free(order);
    return result < 0 ? refuse_copy(tried, key, result, p) : 0;
}

/* ---- The disks ---- */

/* Of two scans of one disk, the one with more starts counts, and then the local one. */
static void match_disk(struct rescue_plan *plan, const struct scan_disk *d)
{
    const struct map_osd *row = map_osd(plan->map, d->osd);

    if (row == NULL || memcmp(row->uuid, d->uuid, sizeof(d->uuid)) != 0 ||
        d->boots < row->incarnation)
        return;
    const size_t place = (size_t)(row - plan->map->osds);
    const struct scan_disk *other = plan->disks[place];
    if (other == NULL || d->boots > other->boots || (d->boots == other->boots && d->path != NULL))
        plan->disks[place] = d;
    plan->is_present[place] = true;
}

/* What such a disk alone has lies below the numbers that were skipped, so it would look deleted. */
static int refuse_if_left_out(const struct rescue_plan *plan, const struct scan_disk *d,
                              struct problem *p)
{
    if (!keep_is_ahead_of_origin(d->stamp, recovery_origin(plan->map)))
        return 0;
    problem_set(p, PROBLEM_SAFETY, "left_out",
                "osd.%u has a newer state than the cluster was last recovered from", d->osd);
    problem_why(p, "the recovered cluster would delete what only that disk has");
    problem_action(p, "leave that disk out, and keep it disconnected; skerry store export reads "
                      "its images");
    return -1;
}

enum plan_disk rescue_plan_disk_of(const struct rescue_plan *plan, const struct map_osd *osd)
{
    const struct scan_disk *d = plan->disks[osd - plan->map->osds];

    if (d != NULL && d->stamp > plan->source->stamp)
        return PLAN_AHEAD;
    if (osd->failed || osd->incarnation == 0)
        return PLAN_SOUND;
    return d == NULL ? PLAN_MISSING : d->stamp == 0 ? PLAN_BLANK : PLAN_SOUND;
}

bool rescue_plan_uses(const struct rescue_plan *plan, const struct scan_disk *disk)
{
    const struct map_osd *row = map_osd(plan->map, disk->osd);
    const struct scan_disk *used = row != NULL ? plan->disks[row - plan->map->osds] : NULL;

    return used != NULL && used->boots == disk->boots &&
           memcmp(used->uuid, disk->uuid, sizeof(disk->uuid)) == 0;
}

/* ---- Data that the copy does not account for ---- */

/* Only a volume has objects this far out, unless the PG shows that it is a huge image. */
static bool looks_like_volume(const struct map_pool *pool, const struct scan_layer *l)
{
    const struct map_image image = {.root = store_layer_root(l->id)};
    const struct map_image volume = {.root = image.root, .volume = 1};

    return l->end > (uint64_t)1 << META_FILE_SHIFT &&
           (map_pg_of(pool, &image, l->end - 1) != l->pg ||
            map_pg_of(pool, &volume, l->end - 1) == l->pg);
}

/* Even an exact copy may lack a resize: OSDs take writes to the first object beyond an image's end. But a disk
 * that is out of sync may still have what was cut off since. */
static bool may_have_grown(const struct rescue_plan *plan, const struct scan_disk *d,
                           const struct scan_layer *l)
{
    const struct map_pool *pool;
    struct map_image place;

    if (l->end == 0 || !map_layer_place(plan->map, l->id, &place) || place.volume != 0 ||
        place.pool != l->pg >> 32 || (pool = map_pool(plan->map, place.pool)) == NULL)
        return false;
    const struct map_pg *pg = map_pg(plan->map, map_pg_of(pool, &place, l->end - 1));
    return pg != NULL && map_pg_has(pg, d->osd);
}

static bool can_be_kept(const struct map *m, const struct scan_layer *l)
{
    const struct map_pool *pool = map_pool(m, (uint32_t)(l->pg >> 32));
    const uint64_t root = store_layer_root(l->id), last = m->image_last + IDS_AHEAD_MAX;

    return pool != NULL && root != 0 && root <= last && store_layer_number(l->id) <= last &&
           (looks_like_volume(pool, l) || l->end <= (uint64_t)INT64_MAX / pool->object_size);
}

static int add_layers(struct rescue_plan *plan, const struct scan_disk *d, struct problem *p)
{
    plan->layers = mem_realloc(plan->layers,
                               (plan->layers_count + d->layers_count + 1) * sizeof(*plan->layers));
    for (const struct scan_layer *l = d->layers; l < d->layers + d->layers_count; l++) {
        if (!rebuild_is_unknown(plan->map, l->id) && !may_have_grown(plan, d, l))
            continue;
        if (!can_be_kept(plan->map, l)) {
            problem_set(p, PROBLEM_SAFETY, "unknown_pool",
                        "osd.%u has data of a pool that no readable copy knows", d->osd);
            problem_why(p, "the recovered cluster would delete that data");
            problem_action(p, "add the disks that are missing; or leave out this one, and keep it");
            return -1;
        }
        const struct map_pool *pool = map_pool(plan->map, (uint32_t)(l->pg >> 32));
        plan->layers[plan->layers_count++] = (struct rebuild_layer){
            .id = l->id, .end = l->end, .pool = pool->id, .is_volume = looks_like_volume(pool, l)};
    }
    return 0;
}

/* By root and number, and of one layer the longest first. */
static int layer_compare(const void *a, const void *b)
{
    const struct rebuild_layer *x = a, *y = b;
    const uint64_t p = x->id << 32 | x->id >> 32, q = y->id << 32 | y->id >> 32;

    return p != q ? (p > q) - (p < q) : (x->end < y->end) - (x->end > y->end);
}

static void merge_layers(struct rescue_plan *plan)
{
    size_t count = 0;

    qsort(plan->layers, plan->layers_count, sizeof(*plan->layers), layer_compare);
    for (size_t i = 0; i < plan->layers_count; i++) {
        if (count == 0 || plan->layers[count - 1].id != plan->layers[i].id)
            plan->layers[count++] = plan->layers[i];
    }
    plan->layers_count = count;
}

int rescue_plan_make(struct rescue_plan *plan, const struct rescue_scan *scan,
                     const struct rescue_key *key, struct problem *p)
{
    *plan = (struct rescue_plan){.is_exact = true};
    if (check_disks(scan, p) < 0 || choose_copy(plan, scan, key, p) < 0)
        return -1;
    const struct map *m = plan->map;
    plan->disks = mem_zalloc((m->osds_count + 1) * sizeof(struct scan_disk *));
    plan->is_present = mem_zalloc(m->osds_count + 1);
    plan->layers = mem_zalloc(sizeof(*plan->layers));
    for (uint32_t i = 0; i < scan->count; i++) {
        if (refuse_if_left_out(plan, &scan->disks[i], p) < 0)
            return -1;
        match_disk(plan, &scan->disks[i]);
        plan->is_exact = plan->is_exact && scan->disks[i].stamp <= plan->source->stamp;
    }
    for (uint32_t i = 0; i < m->osds_count; i++)
        plan->is_exact = plan->is_exact && rescue_plan_disk_of(plan, &m->osds[i]) == PLAN_SOUND;
    for (uint32_t i = 0; i < m->osds_count; i++) {
        if (plan->disks[i] != NULL && add_layers(plan, plan->disks[i], p) < 0)
            return -1;
    }
    merge_layers(plan);
    return 0;
}

void rescue_plan_free(struct rescue_plan *plan)
{
    if (plan->map != NULL)
        map_free(plan->map);
    free(plan->disks);
    free(plan->is_present);
    free(plan->layers);
    explicit_bzero(plan, sizeof(*plan));
}
