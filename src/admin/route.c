#include "admin/route.h"

#include <string.h>

#include "base/check.h"

/* Each is at the end of the file that it is named for, in api/ or health/. */
extern const struct route accept_loss_routes[];
extern const struct route activity_routes[];
extern const struct route allow_routes[];
extern const struct route attachment_routes[];
extern const struct route authority_routes[];
extern const struct route backup_contents_routes[];
extern const struct route backup_job_routes[];
extern const struct route backup_target_routes[];
extern const struct route blank_routes[];
extern const struct route bucket_routes[];
extern const struct route cluster_routes[];
extern const struct route create_routes[];
extern const struct route delete_routes[];
extern const struct route dependents_routes[];
extern const struct route disk_routes[];
extern const struct route events_routes[];
extern const struct route file_system_routes[];
extern const struct route flatten_routes[];
extern const struct route host_routes[];
extern const struct route image_routes[];
extern const struct route jobs_routes[];
extern const struct route leave_routes[];
extern const struct route list_routes[];
extern const struct route lockout_routes[];
extern const struct route move_routes[];
extern const struct route mute_routes[];
extern const struct route openapi_routes[];
extern const struct route owner_routes[];
extern const struct route pause_routes[];
extern const struct route pg_routes[];
extern const struct route pool_routes[];
extern const struct route recovery_key_routes[];
extern const struct route s3_key_routes[];
extern const struct route s3_routes[];
extern const struct route s3_user_routes[];
extern const struct route settings_routes[];
extern const struct route shutdown_routes[];
extern const struct route snapshot_routes[];
extern const struct route token_routes[];
extern const struct route trash_routes[];
extern const struct route user_routes[];
extern const struct route volume_routes[];

static const struct route *const tables[] = {
    cluster_routes,     openapi_routes,      user_routes,
    activity_routes,    events_routes,       jobs_routes,
    pause_routes,       settings_routes,     mute_routes,
    leave_routes,       token_routes,        pool_routes,
    accept_loss_routes, pg_routes,           list_routes,
    image_routes,       create_routes,       trash_routes,
    delete_routes,      blank_routes,        flatten_routes,
    attachment_routes,  allow_routes,        snapshot_routes,
    volume_routes,      owner_routes,        file_system_routes,
    s3_key_routes,      s3_routes,           bucket_routes,
    disk_routes,        authority_routes,    backup_target_routes,
    backup_job_routes,  recovery_key_routes, host_routes,
    shutdown_routes,    dependents_routes,   backup_contents_routes,
    lockout_routes,     move_routes,         s3_user_routes,
};

const char *const route_methods[ROUTE_METHODS] = {"GET", "POST", "PATCH", "DELETE"};

const struct route *route_next(struct route_cursor *cursor)
{
    for (; cursor->table < COUNT_OF(tables); cursor->table++, cursor->row = 0) {
        const struct route *r = &tables[cursor->table][cursor->row++];

        if (r->path == NULL)
            continue;
        check(r->role != ROLE_NONE && r->scope != SCOPE_UNSET && r->event != NULL);
        return r;
    }
    return NULL;
}

static const struct route *find(const char *method, size_t method_len, const char *path)
{
    struct route_cursor cursor = {0};

    for (const struct route *r; (r = route_next(&cursor)) != NULL;) {
        const char *own = route_methods[r->method];

        if (strcmp(r->path, path) == 0 && strlen(own) == method_len &&
            memcmp(own, method, method_len) == 0)
            return r;
    }
    return NULL;
}

const struct route *route_find(const char *method, const char *path)
{
    return find(method, strlen(method), path);
}

const struct route *route_named(const char *name)
{
    const size_t len = strcspn(name, " ");
    const struct route *r = name[len] == ' ' ? find(name, len, name + len + 1) : NULL;

    check(r != NULL);
    return r;
}

bool route_has_name(const struct route *r)
{
    return strstr(r->path, ROUTE_NAME) != NULL;
}

bool route_is_in(const struct route *r, const char *collection)
{
    const size_t len = strcspn(r->path, "/");

    return strlen(collection) == len && memcmp(r->path, collection, len) == 0;
}
