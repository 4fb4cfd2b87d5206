#include "tests/sim/stripes.h"

#include "base/crc32c.h"
#include "tests/sim/disks.h"

static bool is_being_written(const struct osd_pg *pg, uint64_t object)
{
    list_for_each (pos, &pg->writes) {
        if (container_of(pos, struct osd_write, link)->id.object == object)
            return true;
    }
    return false;
}

/* Members forget records in their own time. */
static const char *judge_records(struct store *ours, struct store *theirs,
                                 const struct store_object *own)
{
    struct store_dedup our, their;

    if (store_dedup_list(theirs, &own->id, own->version, &their, 1) > 0)
        return "a record without its write";
    if (store_dedup_list(ours, &own->id, own->version - 1, &our, 1) == 1 &&
        store_dedup_list(theirs, &own->id, own->version - 1, &their, 1) == 1 &&
        (our.client != their.client || our.seq != their.seq))
        return "the record of another request";
    return NULL;
}

/* What is wrong with a member's shard, or NULL. A deletion is not prepared, and its tombstone may be forgotten. */
static const char *judge_shard(const struct osd_pg *pg, struct store *theirs,
                               const struct store_object *own)
{
    struct store_object newest = {.deleted = true}, committed = newest, our_committed = newest;

    store_lookup(theirs, &own->id, &newest);
    if (!is_being_written(pg, own->id.object))
        return newest.version != own->version ? "another version"
                                              : judge_records(pg->osd->store, theirs, own);
    store_lookup_committed(theirs, &own->id, &committed);
    store_lookup_committed(pg->osd->store, &own->id, &our_committed);
    if (!committed.deleted && committed.version > own->version)
        return "committed what the primary lacks";
    if (!our_committed.deleted && !newest.deleted && our_committed.version > newest.version)
        return "less than the primary has committed";
    return NULL;
}

/* Without the blocks that have rotted. */
static bool row_fits(const struct code *code, const struct cluster_osd *const *holders,
                     const struct store_id *id, uint32_t row)
{
    uint8_t blocks[CODE_SHARDS_MAX][STORE_BLOCK], *shards[CODE_SHARDS_MAX];
    uint32_t have = 0, crc;

    for (uint32_t p = 0; p < code->n; p++) {
        shards[p] = blocks[p];
        if (holders[p] == NULL || !store_block_crc(holders[p]->object->store, id, row, &crc))
            continue;
        disk_peek_block(holders[p], id, row, blocks[p]);
        have |= (uint32_t)(crc == crc32c_block(id->image, id->object, row, blocks[p], STORE_BLOCK))
                << p;
    }
    if ((uint32_t)__builtin_popcount(have) <= code->k)
        return true;
    MARK(row_is_checked_in_a_new_set);
    return code_find_wrong(code, have, shards) == CODE_FITS;
}

void stripes_check(struct run *r, const struct osd_pg *pg, const struct cluster_osd *const *holders,
                   const struct store_object *own)
{
    const unsigned long long image = own->id.image, object = own->id.object;

    for (uint32_t p = 0; p < pg->code.n; p++) {
        const char *wrong =
            holders[p] != NULL ? judge_shard(pg, holders[p]->object->store, own) : NULL;
        if (wrong == NULL)
            continue;
        run_fail(r, "osd.%u is in a new S, and of object %llx/%llu it has %s", pg->view.holders[p],
                 image, object, wrong);
        return;
    }
    if (is_being_written(pg, object))
        return;
    for (uint32_t row = 0; row < CODE_ROWS_MAX; row++) {
        if (osd_has_block(own->present, row) && !row_fits(&pg->code, holders, &own->id, row))
            run_fail(r, "row %u of object %llx/%llu is no code word in a new S", row, image,
                     object);
    }
}
