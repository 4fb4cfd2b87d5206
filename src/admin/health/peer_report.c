#include "admin/health/peer_report.h"

#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "meta/pack.h"
#include "net/removed.h"

enum { REPORT_FIELDS_MIN = 12, REPORT_FIELDS = 14 };

void peer_report_set_dir(struct peer_report *r, const char *path)
{
    const size_t len = strlen(path);
    const size_t skip = len < sizeof(r->dir) ? 0 : len + 1 - sizeof(r->dir);

    memcpy(r->dir, path + skip, len + 1 - skip);
    if (skip > 0)
        memset(r->dir, '.', 3);
    for (char *c = r->dir; *c != '\0'; c++) {
        if (*c < ' ' || *c > '~')
            *c = '?';
    }
}

static void full_volumes_put(struct pack *p, const struct full_volumes *full)
{
    pack_array(p, 4);
    pack_u64(p, full->count);
    pack_u64(p, full->volume);
    pack_u64(p, full->bytes_percent);
    pack_u64(p, full->files_percent);
}

static void full_volumes_get(struct unpack *u, struct full_volumes *out)
{
    unpack_array_exact(u, 4);
    out->count = unpack_u32(u);
    out->volume = unpack_u32(u);
    out->bytes_percent = (uint32_t)unpack_u64(u, 100);
    out->files_percent = (uint32_t)unpack_u64(u, 100);
}

static void obstacles_put(struct pack *p, const struct obstacles *set)
{
    pack_array(p, 2 * set->count);
    for (uint32_t i = 0; i < set->count; i++) {
        pack_u64(p, set->items[i].subject);
        pack_u64(p, set->items[i].cause);
    }
}

static void obstacles_get(struct unpack *u, struct obstacles *out)
{
    out->count = unpack_array(u, 2 * OBSTACLES_MAX) / 2;
    for (uint32_t i = 0; i < out->count; i++) {
        out->items[i].subject = unpack_u32(u);
        out->items[i].cause = (uint8_t)unpack_u64(u, INT8_MAX);
    }
}

static void risks_put(struct pack *p, const struct host_risks *risks)
{
    pack_array(p, 5);
    pack_u64(p, risks->ram_log_osd);
    pack_bool(p, risks->lacks_io_flusher);
    pack_bool(p, risks->has_tls_off);
    pack_bool(p, risks->has_keyless_peers);
    pack_u64(p, risks->locked_osd);
}

static void risks_get(struct unpack *u, struct host_risks *out)
{
    unpack_array_exact(u, 5);
    out->ram_log_osd = unpack_u32(u);
    out->lacks_io_flusher = unpack_bool(u);
    out->has_tls_off = unpack_bool(u);
    out->has_keyless_peers = unpack_bool(u);
    out->locked_osd = unpack_u32(u);
}

static void troubles_put(struct pack *p, const struct index_troubles *index, uint32_t first,
                         uint32_t end)
{
    for (uint32_t kind = first; kind < end; kind++) {
        pack_u64(p, index->of[kind].count);
        pack_u64(p, index->of[kind].osd);
    }
}

static void troubles_get(struct unpack *u, struct index_troubles *out, uint32_t first, uint32_t end)
{
    for (uint32_t kind = first; kind < end; kind++) {
        out->of[kind].count = (uint32_t)unpack_u64(u, UINT8_MAX);
        out->of[kind].osd = unpack_u32(u);
    }
}

static void index_put(struct pack *p, const struct index_troubles *index)
{
    pack_array(p, 1 + 2 * INDEX_ON_HDD);
    pack_u64(p, index->wanted_mib);
    troubles_put(p, index, 0, INDEX_ON_HDD);
}

static void index_get(struct unpack *u, struct index_troubles *out)
{
    unpack_array_exact(u, 1 + 2 * INDEX_ON_HDD);
    out->wanted_mib = unpack_u32(u);
    troubles_get(u, out, 0, INDEX_ON_HDD);
}

static void listen_errors_put(struct pack *p, const uint8_t errors[LISTEN_KINDS])
{
    pack_array(p, LISTEN_KINDS);
    for (uint32_t i = 0; i < LISTEN_KINDS; i++)
        pack_u64(p, errors[i]);
}

static void listen_errors_get(struct unpack *u, uint8_t out[LISTEN_KINDS])
{
    unpack_array_exact(u, LISTEN_KINDS);
    for (uint32_t i = 0; i < LISTEN_KINDS; i++)
        out[i] = (uint8_t)unpack_u64(u, UINT8_MAX);
}

static void strained_put(struct pack *p, const struct strained_volumes *all)
{
    pack_array(p, 3 * STRAIN_KINDS);
    for (uint32_t i = 0; i < STRAIN_KINDS; i++) {
        pack_u64(p, all->of[i].count);
        pack_u64(p, all->of[i].volume);
        pack_u64(p, all->of[i].percent);
    }
}

static void strained_get(struct unpack *u, struct strained_volumes *out)
{
    unpack_array_exact(u, 3 * STRAIN_KINDS);
    for (uint32_t i = 0; i < STRAIN_KINDS; i++) {
        out->of[i].count = (uint32_t)unpack_u64(u, STRAIN_COUNT_MAX);
        out->of[i].volume = unpack_u32(u);
        out->of[i].percent = (uint32_t)unpack_u64(u, STRAIN_PERCENT_MAX);
    }
}

struct slice peer_report_put(const struct peer_report *r, uint8_t buf[PEER_REPORT_MAX])
{
    struct pack p;

    pack_init(&p, buf, PEER_REPORT_MAX);
    pack_array(&p, REPORT_FIELDS);
    pack_str(&p, r->dir);
    pack_u64(&p, r->dir_size);
    pack_u64(&p, r->dir_free);
    pack_u64(&p, r->layer_steps);
    pack_array(&p, r->links_count);
    for (uint32_t i = 0; i < r->links_count; i++) {
        pack_array(&p, 3);
        pack_u64(&p, r->links[i].to);
        pack_u64(&p, r->links[i].fault);
        pack_u64(&p, MIN(r->links[i].mtu, UINT16_MAX)); /* no IP packet is larger */
    }
    full_volumes_put(&p, &r->full_volumes);
    obstacles_put(&p, &r->obstacles);
    risks_put(&p, &r->risks);
    index_put(&p, &r->index);
    listen_errors_put(&p, r->listen_errors);
    pack_array(&p, 2 * (INDEX_TROUBLES - INDEX_ON_HDD));
    troubles_put(&p, &r->index, INDEX_ON_HDD, INDEX_TROUBLES);
    strained_put(&p, &r->strained);
    pack_u64(&p, r->rdma_obstacle);
    pack_u64(&p, r->loop_remedy);
    check(!p.failed);
    return (struct slice){buf, p.len};
}

bool peer_report_get(struct slice bytes, uint32_t node, struct peer_report *out)
{
    struct peer_report r = {.node = node};
    char dir[PEER_REPORT_DIR_MAX];
    struct unpack u;

    unpack_init(&u, bytes);
    const uint32_t fields = unpack_array(&u, PEER_REPORT_MAX);
    if (fields < REPORT_FIELDS_MIN)
        return false;
    unpack_text(&u, dir, sizeof(dir));
    r.dir_size = unpack_u64(&u, UINT64_MAX);
    r.dir_free = unpack_u64(&u, UINT64_MAX);
    r.layer_steps = unpack_u64(&u, UINT64_MAX);
    r.links_count = unpack_array(&u, PEER_REPORT_LINKS_MAX);
    for (uint32_t i = 0; i < r.links_count; i++) {
        unpack_array_exact(&u, 3);
        r.links[i].to = (uint32_t)unpack_u64(&u, NET_NODES_MAX);
        r.links[i].fault = (uint32_t)unpack_u64(&u, UINT8_MAX);
        r.links[i].mtu = unpack_u32(&u);
    }
    full_volumes_get(&u, &r.full_volumes);
    obstacles_get(&u, &r.obstacles);
    risks_get(&u, &r.risks);
    index_get(&u, &r.index);
    listen_errors_get(&u, r.listen_errors);
    unpack_array_exact(&u, 2 * (INDEX_TROUBLES - INDEX_ON_HDD));
    troubles_get(&u, &r.index, INDEX_ON_HDD, INDEX_TROUBLES);
    strained_get(&u, &r.strained);
    if (fields > REPORT_FIELDS_MIN)
        r.rdma_obstacle = (uint8_t)unpack_u64(&u, INT8_MAX);
    if (fields >= REPORT_FIELDS)
        r.loop_remedy = (uint8_t)unpack_u64(&u, INT8_MAX);
    if (u.failed)
        return false;
    peer_report_set_dir(&r, dir);
    *out = r;
    return true;
}

uint64_t peer_report_dir_free_min(uint64_t dir_size)
{
    const uint64_t least = UINT64_C(64) << 20, most = UINT64_C(2) << 30, tenth = dir_size / 10;

    if (tenth < least)
        return least;
    return tenth < most ? tenth : most;
}
