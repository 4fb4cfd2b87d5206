#include <errno.h>
#include <stdio.h>

#include "base/text.h"
#include "gw/nbd/nbd.h"
#include "gw/nbd/proto.h"
#include "gw/visitor.h"
#include "meta/copy.h"
#include "meta/ref.h"

/* Images by name, in order of id: the map may change between two steps of a listing. */

/* "10.00 GiB in pool default"; of a snapshot, the size is its own. */
static void describe(const struct map *map, uint64_t image, uint64_t size, const char *what,
                     char out[NBD_DESCRIPTION_MAX])
{
    const struct map_image *i = map_image(map, image);
    const struct map_pool *pool = i == NULL ? NULL : map_pool(map, i->pool);
    char text[32];

    size_to_str(size, text, sizeof(text));
    snprintf(out, NBD_DESCRIPTION_MAX, "%s%s in pool %s", what, text,
             pool == NULL ? "?" : pool->name);
}

/* The newest of the two. */
static const struct map *images_map(const struct nbd_images_backend *b)
{
    const struct map *map = client_map(b->client);

    return b->rules != NULL && b->rules->revision >= map->revision ? b->rules : map;
}

static int images_open(struct nbd_backend *b, const char *name, struct nbd_opened *out)
{
    const struct nbd_images_backend *images = container_of(b, struct nbd_images_backend, base);
    struct client *client = images->client;

    if (client_map_since_start(client) == NULL ||
        (images->via == SESSION_VIA_NBD &&
         access_awaits_grants(images_map(images), client_home(client))))
        return -EAGAIN;
    if (!ref_or_name_is_valid(name) && !nbd_name_is_snapshot(name))
        return -ENOENT;
    int error = client_image_open(client, name, &out->handle);
    if (error != 0)
        return error;

    const bool is_snapshot = client_handle_is_snapshot(out->handle);
    out->image = client_handle_id(out->handle);
    out->terms.size = client_handle_size(out->handle);
    const struct map_image *i = map_image(client_map(client), client_handle_id(out->handle));
    out->pool = i != NULL ? i->pool : 0;
    out->terms.has_extents = true;
    out->terms.is_read_only = is_snapshot || (i != NULL && i->read_only);
    describe(client_map(client), client_handle_id(out->handle), out->terms.size,
             is_snapshot ? "snapshot, " : "", out->description);
    return 0;
}

static void images_close(struct nbd_backend *b, struct client_handle *handle)
{
    (void)b;
    client_handle_close(handle);
}

/* Clients that list open each one, and give up at the first that they cannot. */
static bool is_listed(const struct map *map, const struct map_image *i)
{
    struct copy_order order;

    return map_image_is_device(i) && !copy_order_of(map, i->name, &order);
}

static bool images_next(struct nbd_backend *b, uint64_t *cursor, struct nbd_listed *out)
{
    /* An older map may lack the rules that hide an image. */
    const struct map *map =
        client_map_since_start(container_of(b, struct nbd_images_backend, base)->client);
    uint32_t low = 0, high = map == NULL ? 0 : map->images_count;

    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        if (map->images[mid].id <= *cursor)
            low = mid + 1;
        else
            high = mid;
    }
    while (map != NULL && low < map->images_count && !is_listed(map, &map->images[low]))
        low++;
    if (map == NULL || low == map->images_count)
        return false;
    const struct map_image *i = &map->images[low];
    *cursor = i->id;
    out->image = i->id;
    describe(map, i->id, i->size, "", out->description);
    return str_copy(out->name, sizeof(out->name), i->name);
}

/* Its clients come back when the image does. */
static bool is_trashed(const struct nbd_images_backend *b, uint64_t image)
{
    return map_trashed(client_map(b->client), image) != NULL ||
           (b->rules != NULL && map_trashed(b->rules, image) != NULL);
}

static enum access_right images_right(struct nbd_backend *b, uint64_t image,
                                      const struct access_visitor *v)
{
    const struct nbd_images_backend *i = container_of(b, struct nbd_images_backend, base);

    if (is_trashed(i, image))
        return ACCESS_NONE;
    const struct map *map = images_map(i);
    const struct map_host host = map_host_of_peer(map, client_home(i->client), &v->address);
    if (visitor_lacks_proof(map, image, &host, &v->ident))
        return ACCESS_NONE;
    return access_peer_right(map, image, client_home(i->client), v);
}

/* Of "IMAGE@SNAPSHOT", or IMAGE. */
static const struct map_image *image_named(const struct map *map, const char *name)
{
    char image[NBD_NAME_MAX];

    str_copy(image, sizeof(image), name);
    image[strcspn(image, "@")] = 0;
    return map == NULL ? NULL : map_image_by_name(map, image);
}

static void images_advise(struct nbd_backend *b, const char *name, const struct access_visitor *v,
                          char dst[ACCESS_ADVICE_MAX])
{
    const struct nbd_images_backend *images = container_of(b, struct nbd_images_backend, base);
    const struct map *map = images_map(images);
    const struct map_image *i = image_named(map, name);

    if (i != NULL && images->via == SESSION_VIA_NBD)
        access_advise(map, i->id, name, client_home(images->client), v, dst);
}

static void images_admitted(struct nbd_backend *b, uint64_t image, const struct access_visitor *v,
                            enum access_right right)
{
    const struct nbd_images_backend *images = container_of(b, struct nbd_images_backend, base);
    struct visit visit;

    if (access_visit(images_map(images), image, client_home(images->client), v, right, &visit))
        client_report_visit(images->client, &visit);
}

static uint64_t images_image_of(struct nbd_backend *b, const char *name)
{
    const struct nbd_images_backend *images = container_of(b, struct nbd_images_backend, base);
    const struct map_image *i = image_named(client_map(images->client), name);

    return i != NULL ? i->id : 0;
}

static bool images_next_snapshot(struct nbd_backend *b, const char *name, uint32_t *cursor,
                                 char out[META_NAME_MAX])
{
    const struct map *map = client_map(container_of(b, struct nbd_images_backend, base)->client);
    const struct map_image *i = image_named(map, name);

    for (uint32_t at = 0; i != NULL && at < map->snapshots_count; at++) {
        const struct map_snapshot *s = &map->snapshots[at];
        if (s->image != i->id || s->id <= *cursor || map_snapshot_is_internal(s))
            continue;
        *cursor = s->id;
        return str_copy(out, META_NAME_MAX, s->name);
    }
    return false;
}

static void images_submit(struct nbd_backend *b, struct client_op *op)
{
    client_op_start(container_of(b, struct nbd_images_backend, base)->client, op);
}

static void images_begin(struct nbd_backend *b, struct client_session *s,
                         struct session_config config)
{
    const struct nbd_images_backend *images = container_of(b, struct nbd_images_backend, base);

    config.via = images->via;
    config.mode = images->mode;
    config.is_by_name &= images->via == SESSION_VIA_NBD; /* a mapping keeps its image by ref */
    client_session_open(s, images->client, &config);
}

static void images_look(struct nbd_backend *b, struct client_look *l, uint64_t deadline_ns)
{
    client_look_start(container_of(b, struct nbd_images_backend, base)->client, l, deadline_ns);
}

void nbd_images_backend_init(struct nbd_images_backend *b, struct client *client)
{
    *b = (struct nbd_images_backend){
        .base = {.open = images_open,
                 .close = images_close,
                 .next = images_next,
                 .right = images_right,
                 .advise = images_advise,
                 .admitted = images_admitted,
                 .begin = images_begin,
                 .end = client_session_close,
                 .find_snapshot = client_snapshot_find,
                 .image_of = images_image_of,
                 .next_snapshot = images_next_snapshot,
                 .extents_size = client_extents_size,
                 .extents_next = client_extents_next,
                 .submit = images_submit,
                 .stop_waiting = client_handle_stop_waiting,
                 .cancel = client_handle_cancel,
                 .take_lease = client_session_take_lease,
                 .cancel_lease = client_session_cancel_lease,
                 .look = images_look,
                 .size = client_handle_size,
                 .client = client},
        .client = client,
        .via = SESSION_VIA_NBD,
        .mode = SESSION_WRITABLE,
    };
}
