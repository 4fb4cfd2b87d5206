/* Turns rows of the cluster map into the JSON objects of the API (DESIGN.md section 17: snake_case,
 * *_bytes, u64 ids as strings). Pure. */

#ifndef ADMIN_JSON_H
#define ADMIN_JSON_H

#include "admin/admin.h"
#include "admin/health/status.h"
#include "gw/nbd/nbd.h"
#include "volume/bucket/bucket.h"

json_t *admin_json_time(uint64_t seconds); /* RFC 3339; 0 is null */

/* Finds what clones began with, in a map that does not change meanwhile. Begins as {.map = m}. */
struct admin_origins {
    const struct map *map;
    const struct map_snapshot **snapshots; /* by layer; NULL until a clone is asked for */
};
void admin_origins_deinit(struct admin_origins *o);

/* What a clone shares data with: IMAGE@SNAPSHOT, an image, or null (flatten.c). */
json_t *admin_json_clone_of(struct admin_origins *o, const struct map_image *i);

json_t *admin_json_status(const struct status_report *r, const struct map *m,
                          const struct raft_core_status *raft, const char *node_name);
/* What a node runs; level 0: not known. */
struct admin_program {
    const char *version; /* "": it does not say */
    uint32_t level;
};
json_t *admin_json_node(const struct map_node *n, bool up, const struct admin_program *program,
                        const struct raft_core_status *raft);
/* With what the disks say. */
json_t *admin_json_osd(const struct map *m, const struct map_osd *o, const struct admin_osds *q);
enum { ADMIN_DOMAIN_MAX = 16 };
/* "host", "osd", or how many parts of a location count. */
void admin_domain_name(uint32_t domain, char dst[ADMIN_DOMAIN_MAX]);

enum { ADMIN_TEAMS_MAX = 16 };
/* "auto", "off" or the number. */
void admin_teams_name(uint32_t teams, char dst[ADMIN_TEAMS_MAX]);
enum { ADMIN_CONVERSION_MAX = 600 };
/* False: the pool is no part of a conversion. */
bool admin_say_conversion(const struct map *m, const struct map_pool *p, char *dst,
                          size_t dst_size);
json_t *admin_json_pool(const struct map *m, const struct map_pool *p, const struct admin_osds *q);
json_t *admin_json_image(const struct map *m, const struct map_image *i, const char *nbd);
/* Adds the URLs of an image or snapshot, which are null if `nbd` is NULL. */
void admin_json_put_nbd(json_t *object, const char *nbd, const char *name, const char *ref);
/* The same, for one of many. */
json_t *admin_json_listed_image(struct admin_origins *o, const struct map_image *i,
                                const char *nbd);

/* Adds "closed" and "attachments" (attachment.c). */
void admin_json_put_attachments(const struct map *m, const struct map_image *i, json_t *object);
json_t *admin_json_lockouts(const struct map *m,
                            const struct map_image *i); /* api/access/lockout.c */

/* Who has an image open. `from`: its address, or the way that it came. */
json_t *admin_json_client(const struct gw_client *c, const char *from, uint64_t now_s);

/* With its exports. */
json_t *admin_json_volume(const struct map *m, const struct map_volume *v);
void admin_json_exports(const struct map *m, const struct map_volume *v,
                        json_t *array); /* appends */
json_t *admin_json_export(const char *volume, const struct map_export *e);
const char *admin_squash_name(uint32_t squash); /* of enum map_squash */

json_t *admin_json_bucket(const struct bucket_entry *e);

#endif /* ADMIN_JSON_H */
