/* libskerry's snapshots: creating, deleting and listing them. Each request first refreshes the map
 * (struct query). */

#include "lib/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "base/text.h"
#include "meta/convert.h"
#include "meta/ref.h"
#include "meta/snapshot_name.h"

enum { SNAPSHOT_MS = 4000, DELETE_MS = 10000 };

/* Allocates a query. Its buffer holds a copy of `text`, followed by `more` bytes for the caller. */
static struct query *query_make(struct skerry *s, void (*on_map)(struct query *q), const char *text,
                                size_t more, void (*done)(void *arg, int result), void *arg)
{
    struct query *q = mem_zalloc(sizeof(*q));
    size_t size = strlen(text) + 1;

    q->request = (struct request){.s = s, .done = done, .arg = arg};
    q->request.buf = q->name = mem_zalloc(size + more);
    memcpy(q->name, text, size);
    q->on_map = on_map;
    return q;
}

/* ---- Creating ---- */

static void on_snapshot(struct client_snapshot *snapshot)
{
    lib_query_finish(container_of(snapshot, struct query, u.snapshot),
                     snapshot->result == -EALREADY ? -EBUSY : snapshot->result);
}

static void create_on_map(struct query *q)
{
    struct skerry *s = q->request.s;

    q->u.snapshot = (struct client_snapshot){
        .name = q->name,
        .images = q->names,
        .deadline_ns = loop_now(s->thread.loop) + SNAPSHOT_MS * NS_PER_MS,
        .done = on_snapshot,
    };
    client_snapshot_start(s->way.net.client, &q->u.snapshot);
}

int skerry_snapshot_create(struct skerry *s, const char *const *images, int images_count,
                           const char *name, void (*done)(void *arg, int result), void *arg)
{
    size_t len = 0;

    if (images_count < 1 || !snapshot_name_is_valid(name, META_LEVEL_LAST) ||
        convert_owns_snapshot(name))
        return -EINVAL;
    for (int i = 0; i < images_count; i++) {
        if (!ref_or_name_is_valid(images[i]))
            return -EINVAL;
        len += strlen(images[i]) + 1;
    }
    struct query *q = query_make(s, create_on_map, name, len, done, arg);
    char *end = q->names = q->name + strlen(name) + 1;
    for (int i = 0; i < images_count; i++) {
        size_t size = strlen(images[i]);
        memcpy(end, images[i], size);
        end[size] = i < images_count - 1 ? '\n' : '\0';
        end += size + 1;
    }
    lib_query_start(q);
    return 0;
}

/* ---- Deleting ---- */

static void on_deleted(struct meta_call *call)
{
    lib_query_finish(container_of(call, struct query, u.call), call->result.code);
}

static const struct map_snapshot *find(const struct map *m, char *name)
{
    char *at = strchr(name, '@');

    if (at == NULL)
        return NULL;
    *at = '\0';
    const struct map_image *i = map_image_by_name(m, name);
    return i != NULL ? map_snapshot_by_name(m, i->id, at + 1) : NULL;
}

static void delete_on_map(struct query *q)
{
    struct skerry *s = q->request.s;
    struct meta_access *meta = meta_remote_access(s->way.net.remote);
    const struct map_snapshot *t = find(client_map(s->way.net.client), q->name);

    if (t == NULL) {
        lib_query_finish(q, -ENOENT);
        return;
    }
    q->u.call = (struct meta_call){
        .loop = s->thread.loop,
        .command = {.kind = META_SNAPSHOT_DELETE, .snapshot_delete = {.snapshot = t->id}},
        .deadline_ns = loop_now(s->thread.loop) + DELETE_MS * NS_PER_MS,
        .done = on_deleted,
    };
    meta->submit(meta, &q->u.call);
}

int skerry_snapshot_delete(struct skerry *s, const char *snapshot,
                           void (*done)(void *arg, int result), void *arg)
{
    lib_query_start(query_make(s, delete_on_map, snapshot, 0, done, arg));
    return 0;
}

/* ---- Listing ---- */

static void list_on_map(struct query *q)
{
    const struct map *m = client_map(q->request.s->way.net.client);
    const struct map_image *image = map_image_by_name(m, q->name);
    size_t len = 0;
    bool has_space = true;

    if (image == NULL) {
        lib_query_finish(q, -ENOENT);
        return;
    }
    for (uint32_t i = 0; i < m->snapshots_count; i++) {
        const struct map_snapshot *t = &m->snapshots[i];
        size_t size = strlen(t->name);
        if (t->image != image->id || map_snapshot_is_internal(t))
            continue;
        has_space = has_space && len + size + 1 < q->names_size;
        if (has_space) {
            memcpy(q->names + len, t->name, size);
            memcpy(q->names + len + size, "\n", 2);
        }
        len += size + 1;
    }
    lib_query_finish(q, (int)len);
}

int skerry_snapshot_list(struct skerry *s, const char *image, char *names, size_t size,
                         void (*done)(void *arg, int result), void *arg)
{
    if (size == 0)
        return -EINVAL;
    struct query *q = query_make(s, list_on_map, image, 0, done, arg);
    names[0] = '\0';
    q->names = names;
    q->names_size = size;
    lib_query_start(q);
    return 0;
}
