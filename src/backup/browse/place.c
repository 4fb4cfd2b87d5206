#include "backup/browse/place.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "admin/api/backup/backup.h"
#include "admin/body.h"
#include "backup/browse/escape.h"
#include "base/text.h"

const char *place_bucket_of(const char *name)
{
    const size_t len = strlen(BACKUP_BUCKET_PREFIX);

    return strncmp(name, BACKUP_BUCKET_PREFIX, len) == 0 ? name + len : NULL;
}

bool place_is_absent(const struct problem *p)
{
    return strcmp(p->code, "not_in_backup") == 0;
}

static int no_name(const struct place *place, const char *name, struct problem *p)
{
    json_t *shown = escape_name(text_slice(name));

    problem_set(p, PROBLEM_NOT_FOUND, "not_in_backup",
                "restore point %" PRIu64 " has no \"%.140s\"", place->point->run,
                json_string_value(shown));
    problem_action(p, "name a volume as volume:NAME, and a bucket as bucket:NAME");
    json_decref(shown);
    return -1;
}

static int no_path(const struct place *place, struct problem *p)
{
    const bool is_bucket = place->bucket[0] != '\0';

    problem_set(p, PROBLEM_NOT_FOUND, "not_in_backup",
                "restore point %" PRIu64 " has no such path in %s%.140s", place->point->run,
                is_bucket ? BACKUP_BUCKET_PREFIX : "",
                is_bucket ? place->bucket : place->object->name);
    problem_action(p, "list the directory or prefix above it; symbolic links are not followed");
    return -1;
}

static int unescape_path(const char *text, char *dst, size_t size, struct problem *p)
{
    if (unescape_name(text, dst, size))
        return 0;
    problem_set(p, PROBLEM_USAGE, "invalid_value", "the path is not valid");
    problem_action(p, "use at most %zu bytes; write a backslash as \\\\, and any byte as \\xNN",
                   size - 1);
    return -1;
}

/* ---- Volumes ---- */

int place_parse_path(const char *text, char dst[PLACE_PATH_SIZE], struct problem *p)
{
    char raw[PLACE_PATH_SIZE], *end = dst;

    if (unescape_path(text, raw, sizeof(raw), p) < 0)
        return -1;
    for (char *rest = raw; rest != NULL;) {
        const char *name = strsep(&rest, "/");
        if (strcmp(name, "..") == 0 || strlen(name) > FS_NAME_MAX) {
            problem_set(p, PROBLEM_USAGE, "invalid_value", "the path is not valid");
            problem_action(p, "write it without \"..\", and with names of at most %d bytes",
                           FS_NAME_MAX);
            return -1;
        }
        if (name[0] == '\0' || strcmp(name, ".") == 0)
            continue;
        if (end > dst)
            *end++ = '/';
        end = mempcpy(end, name, strlen(name));
    }
    *end = '\0';
    return 0;
}

static int find_node(struct place *place, struct problem *p)
{
    struct fs_request request = {.op = FS_GETATTR, .file = FS_ROOT};
    struct files_answer answer = {0};
    int result = point_volume_query_files(place->volume, &request, &answer, p);

    for (const char *rest = place->path; result == 0 && *rest != '\0';) {
        const size_t len = strcspn(rest, "/");
        request = (struct fs_request){
            .op = FS_LOOKUP, .file = answer.reply.attr.file, .name = {rest, len}};
        rest += len + (rest[len] == '/');
        result = point_volume_query_files(place->volume, &request, &answer, p);
        if (result == 0 && answer.reply.status != 0)
            result = no_path(place, p);
    }
    place->kind = PLACE_NODE;
    place->attr = answer.reply.attr;
    free(answer.memory);
    return result;
}

/* ---- Buckets ---- */

/* A forward names a shard by the number that it first had. 0 stands for the catalog, whose name is
 * the start of the other shards' names, and so sorts first. */
static const struct backup_object *find_shard(const struct backup_point *point, uint64_t first_id)
{
    for (size_t i = 0; i < point->objects_count; i++) {
        const struct backup_object *o = &point->objects[i];
        if (point_object_has_buckets(o) &&
            (first_id == 0 || body_number(o->description.info, "first_id", 0) == first_id))
            return o;
    }
    return NULL;
}

/* Executes a request on the place's bucket. The reply's slices are not valid. */
static int query(struct place *place, struct bucket_request *request, struct bucket_reply *reply,
                 struct problem *p)
{
    struct buckets_answer answer = {0};

    request->bucket = text_slice(place->bucket);
    const int result = point_volume_query_buckets(place->volume, request, &answer, p);
    *reply = answer.reply;
    reply->object.headers = (struct slice){0};
    free(answer.memory);
    return result;
}

static int find_bucket(struct place *place, const char *name, struct problem *p)
{
    struct bucket_request head = {.op = BUCKET_HEAD, .action = ACTION_LIST};
    struct bucket_reply reply = {.status = -EREMOTE};

    if (!str_copy(place->bucket, sizeof(place->bucket), place_bucket_of(name)))
        return no_name(place, name, p);
    for (int hops = 0; reply.status == -EREMOTE && hops <= MAP_BUCKET_VOLUMES_MAX; hops++) {
        point_volume_close(place->volume);
        place->volume = NULL;
        if ((place->object = find_shard(place->point, reply.number)) == NULL)
            return no_name(place, name, p);
        if (point_volume_open(place->repo, place->object, &place->volume, p) < 0 ||
            query(place, &head, &reply, p) < 0)
            return -1;
    }
    place->kind = PLACE_PREFIX;
    place->stored = reply.object;
    return reply.status == 0 ? 0 : no_name(place, name, p);
}

/* Makes the place an object's, if its path is the key of one. */
static int try_object(struct place *place, struct problem *p)
{
    struct bucket_request get = {
        .op = BUCKET_GET, .action = ACTION_GET, .key = text_slice(place->path), .count = 1};
    struct bucket_reply reply;

    if (get.key.len == 0)
        return 0;
    if (query(place, &get, &reply, p) < 0)
        return -1;
    if (reply.status == 0) {
        place->kind = PLACE_OBJECT;
        place->stored = reply.object;
    }
    return 0;
}

int place_select_object(struct place *place, const char *key, struct problem *p)
{
    if (unescape_path(key, place->path, BUCKET_KEY_MAX + 1, p) < 0 || try_object(place, p) < 0)
        return -1;
    return place->kind == PLACE_OBJECT ? 0 : no_path(place, p);
}

static int find_keys(struct place *place, const char *path, struct problem *p)
{
    struct bucket_request list = {.op = BUCKET_LIST, .action = ACTION_LIST, .count = 1};
    struct bucket_reply reply;

    if (unescape_path(path, place->path, BUCKET_KEY_MAX + 1, p) < 0)
        return -1;
    const size_t len = strlen(place->path);
    if (len > 0 && place->path[len - 1] != '/') {
        if (try_object(place, p) < 0)
            return -1;
        if (place->kind == PLACE_OBJECT)
            return 0;
        memcpy(place->path + len, "/", 2);
    }
    list.prefix = text_slice(place->path);
    if (len == 0 || list.prefix.len > BUCKET_KEY_MAX)
        return len == 0 ? 0 : no_path(place, p);
    if (query(place, &list, &reply, p) < 0)
        return -1;
    return reply.entries.len > 0 ? 0 : no_path(place, p);
}

/* ---- Any place ---- */

int place_open(struct place *place, struct backup_repo *repo, const struct backup_point *point,
               const char *name, const char *path, struct problem *p)
{
    const struct backup_object *object = backup_point_find(point, name);

    *place = (struct place){.repo = repo, .point = point, .object = object};
    if (place_bucket_of(name) != NULL)
        return find_bucket(place, name, p) < 0 ? -1 : find_keys(place, path, p);
    if (object == NULL && name[0] != '\0')
        return no_name(place, name, p);
    if (object != NULL && point_object_has_files(object))
        return place_parse_path(path, place->path, p) < 0 ||
                       point_volume_open(repo, object, &place->volume, p) < 0
                   ? -1
                   : find_node(place, p);
    if (path[0] != '\0') {
        problem_set(p, PROBLEM_USAGE, "invalid_value", "only file systems and buckets have paths");
        problem_action(p, "name one as volume:NAME or bucket:NAME");
        return -1;
    }
    if (object == NULL || object->description.is_image) {
        place->kind = object == NULL ? PLACE_POINT : PLACE_IMAGE;
        return 0;
    }
    if (!point_object_has_buckets(object))
        return backup_fail(p, BACKUP_NEWER_FORMAT, "%.140s is of an unknown kind", object->name);
    place->kind = PLACE_SHARD;
    return point_volume_open(repo, object, &place->volume, p);
}

int64_t place_stale_ms(const struct place *place)
{
    const json_t *snapshot = json_object_get(place->object->description.info, "snapshot");
    const int64_t taken_ms = (int64_t)body_number(snapshot, "time_ms", 0);

    return taken_ms > 0 && taken_ms < place->point->time_ms ? taken_ms : 0;
}

void place_close(struct place *place)
{
    point_volume_close(place->volume);
    place->volume = NULL;
}
