#include "tests/sim/checks/stripes.h"

#include "client/internal.h"
#include "base/mark.h"
#include "osd/blocks.h"
#include "osd/internal.h"
#include "osd/recovery/recovery.h"
#include "osd/write.h"
#include "tests/sim/cluster/disks.h"

/* ---- Versions ---- */

static struct run_commit *commit_place(struct run *r, const struct store_id *id)
{
    return &r->commits[mix64(mix64(id->image) + id->object) % COUNT_OF(r->commits)];
}

static uint64_t highest_commit(struct run *r, const struct store_id *id)
{
    const struct run_commit *known = commit_place(r, id);

    return osd_same_id(&known->id, id) ? known->version : 0;
}

/* Who has left S may commit what went back without it. That is above its row, so recovery replaces it (E11). */
void stripes_see_commit(struct run *r, const struct store_write *commit)
{
    const struct osd_pg *pg = commit->priv;
    const struct map *map = cluster_newest_map(&r->cluster);
    const struct map_pg *row = map != NULL ? map_pg(map, pg->id) : NULL;

    if (row != NULL && map_pg_has(row, pg->osd->config.id) &&
        commit->version > highest_commit(r, &commit->id))
        *commit_place(r, &commit->id) = (struct run_commit){commit->id, commit->version};
}

/* NULL: no version of it is on its way. */
static const struct osd_write *write_in_flight(const struct osd_pg *pg, const struct store_id *id)
{
    list_for_each (pos, &pg->writes) {
        const struct osd_write *w = container_of(pos, struct osd_write, link);
        if (w->version != 0 && osd_same_id(&w->id, id))
            return w;
    }
    return NULL;
}

/* A tombstone may be forgotten, so it counts as nothing: version 0. */
static struct store_object shard_in(struct store *s, const struct store_id *id)
{
    struct store_object object;

    return view_lookup(s, id, &object) && !object.deleted ? object
                                                          : (struct store_object){.id = *id};
}

/* ---- Records ---- */

static bool may_be_asked_for(const struct run *r, const struct store_id *id,
                             const struct store_dedup *record)
{
    for (const struct cluster_node *n = r->cluster.nodes; n < r->cluster.nodes + CLUSTER_NODES;
         n++) {
        if (!n->running || n->client == NULL || n->client->id != record->client)
            continue;
        list_for_each (pos, &n->client->parts_open) {
            const struct client_part *p = container_of(pos, struct client_part, link);
            if (p->seq == record->seq && p->op->handle->root == store_layer_root(id->image) &&
                p->object == id->object)
                return true;
        }
    }
    return false;
}

static const char *judge_records(const struct run *r, const struct osd_pg *pg,
                                 const struct osd *member, const struct store_object *own)
{
    struct store_dedup our, their;

    if (store_dedup_list(member->store, &own->id, own->version, &their, 1) > 0)
        return "a record without its write";
    const bool has_ours = store_dedup_list(pg->osd->store, &own->id, own->version - 1, &our, 1) > 0;
    const bool has_theirs =
        store_dedup_list(member->store, &own->id, own->version - 1, &their, 1) > 0;
    if (has_ours == has_theirs)
        return has_ours && (our.client != their.client || our.seq != their.seq)
                   ? "the record of another request"
                   : NULL;
    const struct store_dedup *only = has_ours ? &our : &their;
    if (!may_be_asked_for(r, &own->id, only) ||
        map_client_is_fenced((has_ours ? member : pg->osd)->map, only->client))
        return NULL;
    return has_ours ? "no record of its last write" : "a record that the primary lacks";
}

/* ---- Shards ---- */

/* It joins without a held version, which the next activation rolls back (E19). */
static bool is_witness(const struct osd_pg *pg, const struct osd *member, const struct store_id *id)
{
    const uint32_t position = map_pg_position(&pg->view, member->config.id);

    return pg->has_refuted && (osd_held_witnesses(pg->osd, id) >> position & 1) != 0;
}

/* What is wrong with a member's shard, or NULL. */
static const char *judge_shard(struct run *r, const struct osd_pg *pg, const struct osd *member,
                               const struct store_object *own)
{
    const struct store_object theirs = shard_in(member->store, &own->id);
    const struct osd_write *w = write_in_flight(pg, &own->id);

    if (view_is_unknown(member->store, &own->id))
        return NULL;
    if (theirs.version != 0 && theirs.version < highest_commit(r, &own->id))
        return "less than was committed";
    if (w != NULL)
        return theirs.version == w->previous || theirs.version == (w->deletes ? 0 : w->version)
                   ? NULL
                   : "neither the version in flight nor the one before";
    if (theirs.version < own->version && is_witness(pg, member, &own->id))
        return NULL;
    if (theirs.version != own->version)
        return "another version";
    if (own->version == 0 || own->waits || theirs.waits) /* then only the version is new */
        return NULL;
    if (theirs.shard != 1 + map_pg_position(&pg->view, member->config.id))
        return "the shard of another position";
    if (memcmp(theirs.present, own->present, sizeof(own->present)) != 0)
        return "other rows";
    return judge_records(r, pg, member, own);
}

/* Without the blocks that have rotted. */
static bool row_fits(const struct code *code, const struct cluster_osd *const *holders,
                     const struct store_id *id, uint32_t row)
{
    uint8_t blocks[CODE_SHARDS_MAX][STORE_BLOCK], *shards[CODE_SHARDS_MAX];
    uint32_t have = 0;

    for (uint32_t p = 0; p < code->n; p++) {
        shards[p] = blocks[p];
        if (holders[p] != NULL && disk_peek_block(holders[p], id, row, blocks[p]))
            have |= 1u << p;
    }
    if ((uint32_t)__builtin_popcount(have) <= code->k)
        return true;
    MARK(row_is_checked_in_a_new_set);
    return code_find_wrong(code, have, shards) == CODE_FITS;
}

void stripes_check(struct run *r, const struct osd_pg *pg, const struct cluster_osd *const *holders,
                   const struct store_id *id)
{
    const unsigned long long image = id->image, object = id->object;
    const struct store_object own = shard_in(pg->osd->store, id);

    for (uint32_t p = 0; p < pg->code.n; p++) {
        const char *wrong =
            holders[p] != NULL ? judge_shard(r, pg, holders[p]->object, &own) : NULL;
        if (wrong == NULL)
            continue;
        run_fail(r,
                 "osd.%u is in a new S, and of object %llx/%llu it has %s: %llx, the primary %llx, "
                 "committed %llx",
                 pg->view.holders[p], image, object, wrong,
                 (unsigned long long)shard_in(holders[p]->object->store, id).version,
                 (unsigned long long)own.version, (unsigned long long)highest_commit(r, id));
        return;
    }
    if (write_in_flight(pg, id) != NULL ||
        (pg->has_refuted && osd_held_witnesses(pg->osd, id) != 0))
        return;
    for (uint32_t row = 0; row < CODE_ROWS_MAX; row++) {
        if (osd_has_block(own.present, row) && !row_fits(&pg->code, holders, id, row))
            run_fail(r, "row %u of object %llx/%llu is no code word in a new S", row, image,
                     object);
    }
}
