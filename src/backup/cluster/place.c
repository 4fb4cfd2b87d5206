/*
 * Chooses a pool for each image and volume that is to be restored (the items of a plan, plan.h),
 * and checks that the pools have enough space and that the names are free.
 */

#include "backup/cluster/plan.h"

#include "base/text.h"
#include "host/api.h"

/* Returns the existing image that has the item's name, or NULL. An item with `volume_kind` 0 is an
 * image. For a volume, the result is the image that holds the existing volume's data. */
const struct map_image *plan_rival(const struct map *m, const struct plan_item *item)
{
    if (item->volume_kind == 0)
        return map_image_by_name(m, item->name);
    const struct map_volume *v = map_volume_by_name(m, item->name);
    return v != NULL ? map_image(m, v->image) : NULL;
}

int plan_check_names(const struct map *m, const struct plan *plan, struct problem *p)
{
    const struct map_volume *buckets = map_volume_of_buckets(m);

    if (plan->buckets_count > 0 && buckets != NULL) {
        problem_set(p, PROBLEM_EXISTS, "exists",
                    "a cluster has one set of buckets, and this one has its own");
        problem_action(p,
                       "restore onto a cluster without the volume %.40s, or name the images and "
                       "volumes to restore",
                       buckets->name);
        return -1;
    }
    for (const struct plan_item *item = plan->items; item < plan->items + plan->count; item++) {
        if (plan_rival(m, item) == NULL)
            continue;
        problem_set(p, PROBLEM_EXISTS, "exists", "%s named %s already exists",
                    item->volume_kind != 0 ? "a volume" : "an image", item->name);
        problem_action(p, "a restore overwrites nothing: use --as NAME, or rename that one");
        return -1;
    }
    return 0;
}

static uint32_t pool_id(const struct map *m, const char *name)
{
    for (uint32_t i = 0; i < m->pools_count; i++) {
        if (strcmp(m->pools[i].name, name) == 0)
            return m->pools[i].id;
    }
    return 0;
}

/* Chooses the pool for data that was backed up from the pool `source`. In `spec`, the job's
 * options, "pools" is a comma-separated list of OLD=NEW and POOL. A matching OLD=NEW takes
 * precedence over a bare POOL, which applies to all data. By default the name stays the same. */
void plan_pool_name(const json_t *spec, const char *source, char dst[META_NAME_MAX])
{
    char copy[MAP_BACKUP_JSON_SIZE];

    str_copy(dst, META_NAME_MAX, source);
    str_copy(copy, sizeof(copy), api_text_of(spec, "pools"));
    for (char *rest = copy[0] != '\0' ? copy : NULL; rest != NULL;) {
        char *to = strsep(&rest, ",");
        const char *from = strsep(&to, "=");
        if (to == NULL || strcmp(from, source) == 0)
            str_copy(dst, META_NAME_MAX, to != NULL ? to : from);
        if (to != NULL && strcmp(from, source) == 0)
            return;
    }
}

/* A pool's lead only affects speed, and may name a host that this cluster lacks. So a pool that is
 * refused with its lead is created without. */
static int post_pool(struct worker *w, json_t *pool, struct problem *p)
{
    const char *lead = api_text_of(pool, "lead");
    json_t *reply = NULL;
    int result = api_request(&w->transfer.target, "POST", "pools", json_incref(pool), &reply, p);

    if (result < 0 && lead[0] != '\0' && problem_has_reason(p, REASON_TOO_FEW_DISKS)) {
        json_t *without = json_copy(pool);
        json_object_del(without, "lead");
        result = api_request(&w->transfer.target, "POST", "pools", without, &reply, p);
        if (result == 0)
            worker_remark(w, "Pool %.40s has no lead now, as %.40s matches no disk here.",
                          api_text_of(pool, "name"), lead);
    }
    if (result == 0)
        json_decref(reply);
    return result;
}

/* Creates a missing pool from its description in the backup, and refreshes our map. Only a restore
 * of the whole cluster (`is_everything`) does so. The admin API validates the description. */
static int create_pool(struct worker *w, const struct plan *plan, const char *name,
                       struct problem *p)
{
    const json_t *pools = json_object_get(plan->config, "pools");
    struct problem cause = {0};

    for (size_t i = 0; plan->is_everything && i < json_array_size(pools); i++) {
        json_t *pool = json_array_get(pools, i);
        if (strcmp(api_text_of(pool, "name"), name) == 0 && post_pool(w, pool, &cause) == 0)
            return image_io_look(&w->io, p);
    }
    problem_set(p, PROBLEM_NOT_FOUND, "pool_not_found", "there is no pool \"%.100s\"%s", name,
                cause.kind != PROBLEM_NONE ? ", and it cannot be created as it was" : "");
    problem_why(p, "%s", cause.message);
    problem_action(p, "create it, or choose another with --pool %.64s=POOL", name);
    return -1;
}

/* Checks that the pool can hold its items, except those that the job has already begun to download
 * into a hidden image (a *copy*). Clones are restored flat, so they can need much more space than
 * their source took. */
static int check_space(struct worker *w, const struct plan *plan, const json_t *pool,
                       struct problem *p)
{
    const uint64_t free_bytes = body_number(pool, "free_bytes", UINT64_MAX);
    char needed_text[32], free_text[32];
    double needed = 0;

    for (const struct plan_item *item = plan->items; item < plan->items + plan->count; item++) {
        if (item->pool == body_number(pool, "id", 0) &&
            map_backup_copy(worker_map(w), w->job.id, item->key) == NULL)
            needed += (double)backup_index_chunks(&item->index) * BACKUP_CHUNK;
    }
    if (needed <= (double)free_bytes)
        return 0;
    /* The cap, about 1 EiB, keeps the conversion to an integer from overflowing. */
    size_to_str(needed < 1e18 ? (uint64_t)needed : UINT64_C(1) << 60, needed_text,
                sizeof(needed_text));
    size_to_str(free_bytes, free_text, sizeof(free_text));
    problem_set(p, PROBLEM_SAFETY, "no_room",
                "the data may take %s of pool %.64s, which has %s free", needed_text,
                api_text_of(pool, "name"), free_text);
    problem_action(p, "make space, or use --pool; sparse data and small files take less, so "
                      "--skip-space-check may work");
    return -1;
}

int plan_place(struct worker *w, struct plan *plan, struct problem *p)
{
    char name[META_NAME_MAX];
    json_t *pools;
    int result = 0;

    for (struct plan_item *item = plan->items; item < plan->items + plan->count; item++) {
        const struct map_image *copy = map_backup_copy(worker_map(w), w->job.id, item->key);
        plan_pool_name(w->spec, api_text_of(item->info, "pool"), name);
        item->pool = copy != NULL ? copy->pool : pool_id(worker_map(w), name);
        if (item->pool == 0 && create_pool(w, plan, name, p) < 0)
            return -1;
        item->pool = item->pool != 0 ? item->pool : pool_id(worker_map(w), name);
    }
    if (body_flag(w->spec, "skip_space_check"))
        return 0;
    if (api_request(&w->transfer.target, "GET", "pools", NULL, &pools, p) < 0)
        return -1;
    for (size_t i = 0; i < json_array_size(pools) && result == 0; i++)
        result = check_space(w, plan, json_array_get(pools, i), p);
    json_decref(pools);
    return result;
}
