#include "tests/sim/checks/coded.h"

#include <string.h>

#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "tests/sim/cluster/disks.h"
#include "tests/sim/run.h"

static bool is_as_if_wide;

bool real_takes_changes(const struct code *c) __asm__("__real_code_takes_changes");
bool coded_takes_changes(const struct code *c) __asm__("__wrap_code_takes_changes");

bool coded_takes_changes(const struct code *c)
{
    return is_as_if_wide || real_takes_changes(c);
}

void coded_init(struct run *r)
{
    static const struct coded kinds[CODED_KINDS] = {{0, 0}, {2, 1}, {2, 2}, {3, 2}, {5, 1}, {3, 2}};
    const uint64_t seed = r->result->seed;
    const uint64_t usual = seed % 10 == 9 ? 1 + seed / 10 % CODED_KINDS_USUAL : 0;
    const uint64_t kind = run_knob(r, KNOB_CODED, usual);

    is_as_if_wide = kind == CODED_AS_IF_WIDE;
    r->coded = kinds[kind];
    if (r->converts != NULL && r->coded.k == 0)
        r->coded = kinds[1 + seed % 2];
    if (r->layouts.kind == LAYOUT_SITES)
        r->coded = kinds[0];
    if (r->layouts.kind == LAYOUT_RACKS && r->coded.m != 2)
        r->coded = kinds[2 + seed % 2];
    if (r->coded.k + r->coded.m > CLUSTER_FOUNDERS)
        r->disks_count = 2;
}

void coded_shape_pool(const struct run *r, struct meta_command *pool)
{
    if (r->coded.k == 0)
        return;
    pool->pool_create.data_shards = r->coded.k;
    pool->pool_create.replicas = r->coded.k + r->coded.m;
    pool->pool_create.min_size =
        map_coded_min_size(pool->pool_create.data_shards, pool->pool_create.replicas);
    pool->pool_create.domain = coded_spares_a_node(r) ? MAP_DOMAIN_HOST : MAP_DOMAIN_OSD;
    pool->pool_create.class = pool->pool_create.tags = "";
}

bool coded_spares_data(const struct run *r)
{
    return r->coded.m != 1;
}

bool coded_spares_a_node(const struct run *r)
{
    return r->coded.k + r->coded.m <= CLUSTER_FOUNDERS;
}

static const struct cluster_osd *holder_of(struct run *r, const struct map_pg *pg,
                                           uint32_t position)
{
    return &r->cluster.osds[cluster_find_osd(&r->cluster, pg->holders[position])];
}

static bool row_is_code_word(struct run *r, const struct map_pg *pg, const struct store_id *id,
                             uint32_t row)
{
    const struct code code = {.k = r->coded.k, .n = pg->holders_count};
    const uint32_t data = (1u << code.k) - 1;
    uint8_t rows[CODE_SHARDS_MAX][STORE_BLOCK], parity[STORE_BLOCK], *shards[CODE_SHARDS_MAX];
    bool fits = true;

    for (uint32_t p = 0; p < code.n; p++) {
        shards[p] = p < code.k ? rows[p] : parity;
        disk_peek_block(holder_of(r, pg, p), id, row, rows[p]);
    }
    for (uint32_t p = code.k; p < code.n; p++) {
        code_restore(&code, data, 1u << p, shards, STORE_BLOCK);
        fits = fits && memcmp(parity, rows[p], STORE_BLOCK) == 0;
    }
    return fits;
}

void coded_audit(struct run *r, const struct map_pg *pg, const struct store_object *object)
{
    const unsigned long long number = object->id.object;

    for (uint32_t p = 0; p < pg->holders_count; p++) {
        struct store_object shard = {.version = 0};
        view_lookup(holder_of(r, pg, p)->object->store, &object->id, &shard);
        if (shard.shard == p + 1 && shard.prepared == 0)
            continue;
        run_fail(r, "position %u has object %llu as shard %u, and has prepared %llx", p, number,
                 shard.shard, (unsigned long long)shard.prepared);
        return;
    }
    for (uint32_t row = 0; row < CODE_ROWS_MAX; row++) {
        if (osd_has_block(object->present, row) && !row_is_code_word(r, pg, &object->id, row))
            run_fail(r, "row %u of object %llu is no code word", row, number);
    }
}
