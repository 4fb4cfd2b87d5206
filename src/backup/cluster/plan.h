/*
 * A *plan* lists the images, volumes and configuration that a restore or a standby is to bring into
 * the cluster. Each image or volume is an *item*, and is downloaded into a hidden image, its
 * *copy*.
 *
 * A plan is made from a *manifest*: a restore point without its data, as JSON. The manifest is
 * foreign input, so all of it is checked here, before any data moves.
 *
 *     {"point": N, "time_ms": N, "config": {...}, "owner": ID OF ITS CLUSTER (optional),
 *      "objects": {NAME: {"number": N, "size": N, "index": HEX, "info": {...}}}}
 */

#ifndef BACKUP_CLUSTER_PLAN_H
#define BACKUP_CLUSTER_PLAN_H

#include "backup/cluster/worker.h"

struct plan_item {
    const char *source;                 /* its name in the point */
    char name[META_NAME_MAX];           /* that it gets; of a volume, without the prefix */
    uint32_t number;                    /* in its repository; 0: it is in none */
    char key[MAP_BACKUP_COPY_KEY_SIZE]; /* of its copy */
    uint32_t volume_kind;               /* 0: an image */
    uint64_t size;
    uint64_t time_ms; /* of its snapshot, or of the point if that is earlier */
    struct backup_index index;
    json_t *info;
    uint32_t pool; /* set by plan_place() */
};

struct plan {
    json_t *manifest; /* it holds all that is pointed to */
    json_t *config;
    uint32_t point;
    uint64_t point_ms; /* when the point's run began */
    uint64_t
        time_ms; /* of the oldest item, which may have been carried over from an earlier point */
    struct plan_item *items; /* those of buckets come first, and the catalog before its shards */
    uint32_t count, buckets_count;
    json_t *rights; /* the names of the rights that are asked for (rights.h), as keys */
    struct plan_item
        *granted; /* those that the cluster has already, and that only get grants back */
    uint32_t granted_count;
    json_t *places;     /* of the items, by key */
    bool is_everything; /* with the configuration */
    bool is_renamed;    /* it is restored beside the original */
};

json_t *plan_manifest_of(const struct backup_point *point);

/* Takes the manifest's reference. `spec` has the keys "names", "all" and "as"; without them it
 * means everything. The plan needs plan_free() even if this fails. Pure. */
int plan_make(json_t *manifest, const json_t *spec, struct plan *out, struct problem *p);
void plan_free(struct plan *plan);
const struct plan_item *plan_find(const struct plan *plan, const char *key); /* or NULL */

bool plan_names_right(const struct plan *plan, const char *prefix, const char *name);

/* These give what a command takes, from an item or a configuration that plan_make() has accepted. */
uint32_t plan_flags(const struct plan_item *item);
uint32_t plan_properties(const struct plan_item *item,
                         struct meta_property out[META_PROPERTIES_MAX]);
bool plan_export(const json_t *described, struct meta_command *out);
bool plan_user(const json_t *described, struct map_setting *out);

/* ---- place.c ---- */

/* The image of the cluster that has the item's name; or NULL. */
const struct map_image *plan_rival(const struct map *m, const struct plan_item *item);
/* Fails if an item has a rival, or if both the plan and the cluster have buckets. */
int plan_check_names(const struct map *m, const struct plan *plan, struct problem *p);
/* The name of the pool that the job's spec chooses for data from the pool `source`. */
void plan_pool_name(const json_t *spec, const char *source, char dst[META_NAME_MAX]);
/* Chooses each item's pool, and checks its space. For everything, it creates the pools that it needs. */
int plan_place(struct worker *w, struct plan *plan, struct problem *p);

/* ---- fill.c ---- */

struct fill_losses {
    uint64_t ranges;
    char first[200];
};

struct fill_order {
    const struct plan_item *item;
    const struct backup_index *base; /* what its copy's last complete point had; NULL: not known */
};

/* Prepares a copy for w->job.aim, and opens it as w->to.handle. With `point` 0, it takes the copy back. */
int fill_aim(struct worker *w, const struct plan_item *item, uint32_t point, struct problem *p);
uint32_t fill_base(const struct map *m, uint64_t copy); /* the snapshot of its last point; or 0 */
int fill_done(struct worker *w, const struct plan_item *item, struct problem *p);
/* Brings the items' copies to w->job.aim. losses: NULL, unless it is to salvage. If it fails with a loss in
 * the repository, *object is the number of the item that has met it. */
int fill_items(struct worker *w, const struct fill_order *orders, uint32_t count,
               struct fill_losses *losses, uint32_t *object, struct problem *p);
int fill_settle(struct worker *w, const struct plan *plan, struct problem *p);

/* ---- publish.c ---- */

/* Has an earlier worker of the job published anything? */
bool plan_is_being_published(const struct worker *w);
/* Publishes the copies that are left, and installs the configuration. It may be repeated. If a name is
 * taken, it does all the rest before it fails. */
int plan_publish(struct worker *w, const struct plan *plan, struct problem *p);

#endif /* BACKUP_CLUSTER_PLAN_H */
