#include <errno.h>

#include "base/text.h"
#include "gw/nfs/nfs.h"

/* Volumes and exports by the newest map; metadata as bytes to the volume's owner. */

/* Longer than any failover: then the client asks again, and finds the recorded answer. */
enum { DEADLINE_MS = 120 * 1000 };
enum { GROUPS_RETRY_MS = 5, GROUPS_WAIT_MS = 10 * 1000 };

static const struct map *backend_map(struct nfs_backend *b)
{
    return client_map_since_start(container_of(b, struct nfs_volumes_backend, base)->client);
}

static int backend_find_export(struct nfs_backend *b, uint64_t volume,
                               const struct loop_addr *client, struct nfs_export *out)
{
    static const enum nfs_squash squashes[] = {[MAP_SQUASH_NONE] = NFS_SQUASH_NONE,
                                               [MAP_SQUASH_ROOT] = NFS_SQUASH_ROOT,
                                               [MAP_SQUASH_ALL] = NFS_SQUASH_ALL};
    const struct map *map = backend_map(b);

    if (map == NULL)
        return -EAGAIN;
    const struct map_volume *v = volume <= UINT32_MAX ? map_volume(map, (uint32_t)volume) : NULL;
    if (v == NULL || v->kind != MAP_VOLUME_FILES)
        return -ENOENT;
    const struct map_export *e = map_export_for(map, v->id, client);
    if (e == NULL)
        return -EACCES;
    const struct map_image *image = map_image(map, v->image);
    *out = (struct nfs_export){.squash = squashes[e->squash],
                               .read_only = e->read_only,
                               .any_port = e->any_port,
                               .pool = image != NULL ? image->pool : 0,
                               .server_groups = e->server_groups,
                               .has_anon = e->has_anon,
                               .anon_uid = e->anon_uid,
                               .anon_gid = e->anon_gid,
                               .network = e->network};
    return 0;
}

static bool backend_next(struct nfs_backend *b, uint64_t *volume, char name[META_NAME_MAX])
{
    const struct map *map = backend_map(b);

    for (uint32_t i = 0; map != NULL && i < map->volumes_count; i++) {
        const struct map_volume *v = &map->volumes[i];
        if (v->id <= *volume || v->kind != MAP_VOLUME_FILES)
            continue;
        *volume = v->id;
        return str_copy(name, META_NAME_MAX, v->name);
    }
    return false;
}

static void backend_on_call(struct volume_call *call)
{
    struct nfs_meta *m = container_of(call, struct nfs_meta, call);

    m->result = call->result;
    m->owner_epoch = call->owner_epoch;
    m->copy_ms = call->copy_ms;
    m->known_ms = call->known_ms;
    if (m->result == 0)
        m->result = fs_reply_decode((struct slice){call->reply, call->reply_len}, &m->reply);
    m->done(m);
}

/* The request lies in the first part of the call's memory, the reply in the rest. */
static void backend_send(struct nfs_volumes_backend *b, struct nfs_meta *m)
{
    if (m->request.op == FS_READ_CHECK || m->request.op == FS_WRITE_CHECK)
        m->request.plus = true; /* we know inline files */
    size_t len = fs_request_encode(&m->request, m->memory, m->memory_size);

    check(len > 0 && len <= FS_REQUEST_MAX);
    m->call = (struct volume_call){
        .volume = m->volume,
        .request = {m->memory, len},
        .changes = m->changes,
        .repeats = m->repeats,
        .client = m->client_id,
        .id = m->call_id,
        .write = m->write,
        .conn_ns = m->conn_ns,
        .reply = m->memory + len,
        .reply_size = m->memory_size - (uint32_t)len,
        .deadline_ns = loop_now(b->loop) + DEADLINE_MS * NS_PER_MS,
        .done = backend_on_call,
    };
    volume_call_start(b->volumes, &m->call);
}

/* If the name service does not answer, the client gets no answer either, and sends its call again. */
static void backend_send_with_groups(struct loop_timer *retry)
{
    struct nfs_meta *m = container_of(retry, struct nfs_meta, retry);
    struct nfs_volumes_backend *b = container_of(m->backend, struct nfs_volumes_backend, base);
    const uint64_t now = loop_now(b->loop);

    if (nfs_groups_fill(&b->groups, &m->request.cred, now)) {
        backend_send(b, m);
        m->request.cred.more_groups = (struct slice){NULL, 0};
    } else if (now < m->call.deadline_ns) {
        loop_timer_start(b->loop, retry, now + GROUPS_RETRY_MS * NS_PER_MS);
    } else {
        m->result = -ETIMEDOUT;
        m->done(m);
    }
}

static void backend_ask(struct nfs_backend *base, struct nfs_meta *m)
{
    struct nfs_volumes_backend *b = container_of(base, struct nfs_volumes_backend, base);

    /* The report of a WRITE needs no permission, and must not fail for want of one. */
    if (!m->request.cred.wants_groups || m->request.op == FS_WRITTEN ||
        m->request.op == FS_NOT_WRITTEN) {
        backend_send(b, m);
        return;
    }
    m->backend = base;
    m->call.deadline_ns = loop_now(b->loop) + GROUPS_WAIT_MS * NS_PER_MS;
    loop_timer_init(&m->retry, backend_send_with_groups);
    backend_send_with_groups(&m->retry);
}

static void backend_submit(struct nfs_backend *b, struct volume_io *io)
{
    volume_io_start(container_of(b, struct nfs_volumes_backend, base)->volumes, io);
}

static void backend_cancel(struct nfs_meta *m, struct volume_io *io)
{
    volume_call_cancel(&m->call);
    volume_io_cancel(io);
}

static int backend_check_v4(struct nfs_backend *b)
{
    const struct map *map = backend_map(b);

    if (map == NULL)
        return -EAGAIN;
    return map_config(map, SETTING_NFS_V4) != 0 ? 0 : -ENOTSUP;
}

void nfs_volumes_backend_init(struct nfs_volumes_backend *b, struct loop *loop,
                              struct client *client, struct volumes *volumes)
{
    *b = (struct nfs_volumes_backend){
        .base = {backend_find_export, backend_next, backend_ask, backend_submit, backend_cancel,
                 backend_check_v4},
        .loop = loop,
        .client = client,
        .volumes = volumes,
    };
    nfs_groups_init(&b->groups);
}

void nfs_volumes_backend_deinit(struct nfs_volumes_backend *b)
{
    nfs_groups_deinit(&b->groups);
}
