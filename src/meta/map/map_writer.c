#include "meta/map/map_writer.h"

#include <string.h>

#include "base/check.h"
#include "base/text.h"

static bool is_loopback(const struct map_host *host)
{
    struct loop_addr addr = {0};

    memcpy(addr.ip, host->ip, sizeof(addr.ip));
    return !host_is_client(host->node) && loop_addr_is_loopback(&addr);
}

/* Nodes with loopback addresses share one machine, so its NBD clients belong to none of them. */
struct map_host writer_host(struct map_host host, enum session_via via)
{
    if (via == SESSION_VIA_NVME)
        return (struct map_host){0};
    if (via == SESSION_VIA_NBD && is_loopback(&host))
        host.node = 0;
    return host;
}

bool writer_is_same(const struct writer_key *a, const struct writer_key *b)
{
    if (a->attachment != 0 && b->attachment != 0)
        return a->attachment == b->attachment;
    if ((a->host.node == 0 || b->host.node == 0) && is_loopback(&a->host) && is_loopback(&b->host))
        return true;
    return map_host_is_same(&a->host, &b->host);
}

const char *writer_loss_name(enum writer_loss loss)
{
    static const char *const names[] = {"none", "takeover", "fence", "rollback"};

    static_assert(COUNT_OF(names) == WRITER_LOSS_LAST + 1, "each has a name");
    return names[loss];
}

const struct map_writer *map_writer(const struct map *m, uint64_t image,
                                    const struct writer_key *key)
{
    uint32_t count;
    const struct map_writer *all = map_writers_of(m, image, &count), *found = NULL;

    for (uint32_t n = 0; n < count; n++) {
        if ((found == NULL || all[n].loss != WRITER_LOSS_NONE) && writer_is_same(&all[n].key, key))
            found = &all[n];
    }
    return found;
}

const struct map_writer *map_lockout(const struct map *m, uint64_t image,
                                     const struct writer_key *key)
{
    const struct map_writer *w = map_writer(m, image, key);

    return w != NULL && w->loss != WRITER_LOSS_NONE ? w : NULL;
}

bool writer_knows_namesake(const struct map_writer *w, const struct map_image *i)
{
    return w->id >> 32 != i->id && strcmp(w->name, i->name) == 0;
}

const struct map_writer *map_namesake_writer(const struct map *m, const struct map_image *i,
                                             const struct map_host *host)
{
    const struct writer_key key = {.host = *host};

    for (uint32_t n = 0; n < m->writers_count; n++) {
        const struct map_writer *w = &m->writers[n];
        if (writer_knows_namesake(w, i) && writer_is_same(&w->key, &key))
            return w;
    }
    return NULL;
}

void map_writer_title(const struct map *m, const struct map_writer *w, char dst[MAP_NQN_MAX])
{
    const struct map_attachment *a = map_attachment(m, w->id >> 32, w->key.attachment);
    const char *title = map_host_title(m, a != NULL ? a->host.node : w->key.host.node);

    if (a != NULL && map_attachment_is_nvme(a))
        title = a->nqn;
    if (title != NULL)
        str_copy(dst, MAP_NQN_MAX, title);
    else
        map_ip_format(w->key.host.ip, dst);
}
