/* Keys come in order, so those below one directory are consecutive, and each is made only once. */

#include "backup/browse/object_tree.h"

#include <stdlib.h>

#include "backup/browse/escape.h"
#include "backup/browse/object.h"
#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

enum { DEPTH_MAX = BUCKET_KEY_MAX / 2 + 1 }; /* a directory takes a byte and a slash */

struct copying {
    const struct place *from;
    const struct tree_sink *sink;
    const struct object_tree_options *options;
    struct tree_node directories[DEPTH_MAX]; /* that are open, the top one first */
    size_t depth;
    uint64_t nodes_made;

    /* The object that is being copied. */
    struct slice key;
    struct tree_node file;
    struct s3_cipher cipher;
    const struct bucket_segment *segment;
    bool has_loss;
    uint8_t plain[BACKUP_CHUNK];
};

static void note(json_t *list, struct slice key, const char *why)
{
    json_array_append_new(list, json_pack("{s:o, s:s}", "path", escape_name(key), "why", why));
}

static int make(struct copying *c, struct tree_node *n, const char *name, enum fs_type type,
                int64_t time_ns, struct problem *p)
{
    const struct object_tree_options *o = c->options;

    *n = (struct tree_node){.attr = {.file = ++c->nodes_made,
                                     .type = type,
                                     .mode = type == FS_FOLDER ? o->mode : o->mode & 0666,
                                     .links = 1,
                                     .uid = o->uid,
                                     .gid = o->gid,
                                     .atime_ns = time_ns,
                                     .mtime_ns = time_ns}};
    check(str_copy(n->name, sizeof(n->name), name));
    return c->sink->make(c->sink->arg,
                         c->depth > 0 ? c->directories[c->depth - 1].copy : c->sink->top_directory,
                         n, "", p);
}

/* ---- One object ---- */

static int on_data(void *arg, size_t index, uint64_t offset, const uint8_t *data, uint64_t len,
                   struct problem *p)
{
    struct copying *c = arg;

    (void)index;
    c->has_loss |= data == NULL;
    if (data == NULL)
        return 0;
    memcpy(c->plain, data, len);
    s3_cipher_apply(&c->cipher, c->segment->nonce, c->segment->offset + offset, c->plain, len);
    return tree_write_sparse(c->sink, &c->file, c->segment->at + offset,
                             (struct slice){c->plain, len}, p);
}

static int on_segment(void *arg, const struct bucket_segment *segment, struct problem *p)
{
    struct copying *c = arg;
    const struct point_sink sink = {on_data, c, .salvages = c->sink->lost != NULL};

    c->segment = segment;
    return object_read_segment(c->from, segment, &sink, p);
}

static int copy_file(struct copying *c, const char *name, const struct bucket_reply *object,
                     struct problem *p)
{
    struct slice header, value;

    if ((s3_cipher_mode(&c->cipher) != S3_PLAIN &&
         object_unlock(c->from, c->options->repository_key, &c->cipher, p) < 0) ||
        make(c, &c->file, name, FS_FILE, object->object.modified_ns, p) < 0)
        return -1;
    c->file.attr.size = object->object.size;
    c->has_loss = false;
    if (object_each_segment(c->from, c->key, 0, object->object.size, on_segment, c, p) < 0)
        return -1;
    if (c->has_loss)
        note(c->sink->lost, c->key, "it has zeros in place of lost data");
    for (size_t at = 0; c->options->annotate != NULL &&
                        pairs_next(object->object.headers, &at, &header, &value);) {
        if (c->options->annotate(c->sink->arg, &c->file, header, value, p) < 0)
            return -1;
    }
    return c->sink->finish(c->sink->arg, &c->file, p);
}

/* ---- From keys to paths ---- */

static bool is_file_name(const char *name, size_t len)
{
    return len > 0 && len <= FS_NAME_MAX && !(len <= 2 && strncmp(name, "..", len) == 0);
}

/* An empty object whose key ends with a slash stands for a directory, as in S3's consoles. */
static bool is_path(const char *path, uint64_t size)
{
    for (;; path++) {
        const size_t len = strcspn(path, "/");
        if (path[len] == '\0')
            return is_file_name(path, len) || (len == 0 && size == 0);
        if (!is_file_name(path, len))
            return false;
        path += len;
    }
}

static int has_keys_below(const struct copying *c, bool *has_keys, struct problem *p)
{
    char prefix[BUCKET_KEY_MAX];
    const struct bucket_request list = {.op = BUCKET_LIST,
                                        .action = ACTION_LIST,
                                        .bucket = text_slice(c->from->bucket),
                                        .prefix = {prefix, c->key.len + 1},
                                        .count = 1};
    struct buckets_answer answer = {0};

    *has_keys = false;
    if (c->key.len == BUCKET_KEY_MAX)
        return 0;
    *(char *)mempcpy(prefix, c->key.base, c->key.len) = '/';
    const int result = object_list(c->from->volume, &list, &answer, p);
    *has_keys = result == 0 && answer.reply.entries.len > 0;
    free(answer.memory);
    return result;
}

static int leave_to(struct copying *c, size_t depth, struct problem *p)
{
    while (c->depth > depth) {
        if (c->sink->finish(c->sink->arg, &c->directories[--c->depth], p) < 0)
            return -1;
    }
    return 0;
}

/* Moves to the directory of *path, and leaves its last component there. */
static int enter_parents(struct copying *c, char **path, int64_t time_ns, struct problem *p)
{
    size_t depth = 1;

    for (; strchr(*path, '/') != NULL; depth++) {
        const char *name = strsep(path, "/");
        if (depth < c->depth && strcmp(c->directories[depth].name, name) == 0)
            continue;
        if (leave_to(c, depth, p) < 0 ||
            make(c, &c->directories[depth], name, FS_FOLDER, time_ns, p) < 0)
            return -1;
        c->depth++;
    }
    return leave_to(c, depth, p);
}

static int on_object(void *arg, struct slice key, const struct bucket_reply *object,
                     struct problem *p)
{
    struct copying *c = arg;
    char text[BUCKET_KEY_MAX + 1], *path = text + strlen(c->from->path);
    const char *obstacle = NULL;
    bool has_keys = false;

    c->key = key;
    s3_cipher_load(&c->cipher, object->attrs.cipher);
    if (s3_cipher_mode(&c->cipher) == S3_SSE_C)
        obstacle = "it is encrypted with a customer's key (SSE-C)";
    if (c->from->kind == PLACE_OBJECT && obstacle != NULL) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "backup_refused", "%s", obstacle);
        problem_action(p, "restore it to a cluster, and download it there with that key");
        return -1;
    }
    if (c->from->kind == PLACE_OBJECT)
        return copy_file(c, c->sink->top_name, object, p);
    *(char *)mempcpy(text, key.base, key.len) = '\0';
    if (!is_path(path, object->object.size))
        obstacle = "its key is not a valid path";
    else if (text[key.len - 1] != '/' && has_keys_below(c, &has_keys, p) < 0)
        return -1;
    if (obstacle != NULL || has_keys) {
        note(c->sink->skipped, key, has_keys ? "its key is also a directory" : obstacle);
        return 0;
    }
    if (enter_parents(c, &path, object->object.modified_ns, p) < 0)
        return -1;
    return path[0] != '\0' ? copy_file(c, path, object, p) : 0;
}

int object_tree_copy(const struct place *from, const struct tree_sink *sink,
                     const struct object_tree_options *options, struct problem *p)
{
    struct copying *c = mem_zalloc(sizeof(*c));
    int result = 0;

    c->from = from;
    c->sink = sink;
    c->options = options;
    if (from->kind == PLACE_PREFIX) {
        result =
            make(c, &c->directories[0], sink->top_name, FS_FOLDER, from->stored.modified_ns, p);
        c->depth = 1;
    }
    if (result == 0)
        result = object_each(from, on_object, c, p) < 0 ? -1 : leave_to(c, 0, p);
    explicit_bzero(&c->cipher, sizeof(c->cipher));
    free(c);
    return result;
}
