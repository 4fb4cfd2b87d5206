/*
 * `skerry store export`: writes an image to a file, directly from the disks of a cluster in which
 * no node is running.
 *
 * For each object, it reads the newest replica on a disk that was in sync with its placement group,
 * according to the state in a node directory. If no such disk is given, it reads the newest replica
 * on any disk. For an erasure-coded object with k data shards, it reads the newest version that k
 * shards have, as peering would decide. One run takes at most 63 disks, and those must have the k
 * shards.
 */

#include "cli/offline/store_cmd.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/pool.h"
#include "cli/offline/offline.h"
#include "node/disks/coding.h"
#include "osd/ec/code.h"
#include "transfer/partial_file.h"
#include "base/plural.h"

enum { EXPORT_DISKS_MAX = CLI_ARGS_MAX };

/* What a disk has of the object that is being read. */
struct export_copy {
    bool is_there, is_deleted, is_in_sync;
    uint64_t version;
    struct layout layout;
    uint8_t shard;
    uint64_t prepared;
    struct layout next; /* with what is prepared */
};

struct export
{
    struct store_cmd disks[EXPORT_DISKS_MAX];
    struct export_copy copies[EXPORT_DISKS_MAX];
    uint32_t disks_count;
    uint32_t members; /* how many were in sync with the object's PG, given or not */
    bool is_dir_old;  /* the disks have layers or images that the node directory does not know */
    const struct map *map;
    const struct map_image *image;
    uint32_t layer; /* the newest that counts: of the image, or of a snapshot */
    const struct map_pool *pool;
    int file;
    uint8_t *block; /* room for one of each shard */
    uint64_t size, bytes, bad_blocks, old_objects;
};

/* ---- Copies of an object ---- */

static void on_copy(void *arg, const struct inspect_object *o)
{
    struct export_copy *copy = arg;

    copy->is_there = true;
    copy->is_deleted = o->deleted;
    copy->version = o->version;
    copy->layout = *o->now;
    copy->shard = o->shard;
    copy->prepared = o->prepared;
    copy->next = *o->next;
}

/* Its log lacks records that may have been answered. */
static bool is_damaged(const struct store_cmd *disk)
{
    return disk->report.verdict >= INSPECT_LOSES;
}

/* A member of the PG that has a stale row may have lost an acknowledged write (R8). */
static bool is_in_sync(const struct map_pg *pg, const struct store_cmd *disk)
{
    const uint32_t osd = disk->report.super.osd;

    return map_pg_has(pg, osd) && map_pg_stale(pg, osd) == NULL && !is_damaged(disk);
}

static void find_copies(struct export *e, const struct store_id *id)
{
    const struct map_pg *pg = map_pg(e->map, map_pg_of(e->pool, e->image, id->object));

    e->members = pg != NULL ? pg->set_count : 0;
    for (uint32_t i = 0; i < e->disks_count; i++) {
        struct export_copy *copy = &e->copies[i];
        copy->is_there = false;
        copy->version = copy->prepared = 0;
        copy->is_in_sync = pg != NULL && is_in_sync(pg, &e->disks[i]);
        if (inspect_object(e->disks[i].in, id, on_copy, copy) < 0)
            copy->is_in_sync = false; /* its index has lost it, which must not read as a hole */
    }
}

/* The copy that counts. A disk in sync that has nothing says that nothing is there. */
static const struct export_copy *choose_copy(struct export *e)
{
    const struct export_copy *best = NULL;

    for (uint32_t i = 0; i < e->disks_count; i++) {
        const struct export_copy *copy = &e->copies[i];
        if (best == NULL || copy->is_in_sync > best->is_in_sync ||
            (copy->is_in_sync == best->is_in_sync && copy->version > best->version))
            best = copy;
    }
    return best;
}

/* A disk that was not in sync, by a node directory that is perhaps older than the disks. */
static bool has_newer(const struct export *e, uint64_t version)
{
    for (uint32_t i = 0; i < e->disks_count; i++) {
        if (e->copies[i].is_there && e->copies[i].version > version)
            return true;
    }
    return false;
}

/* From any disk that has the same version of the object. */
static bool read_block(struct export *e, const struct store_id *id, uint64_t version,
                       uint32_t block)
{
    for (uint32_t i = 0; i < e->disks_count; i++) {
        const struct export_copy *copy = &e->copies[i];
        if (copy->is_there && copy->version == version && layout_slot(&copy->layout, block) != 0 &&
            inspect_block(e->disks[i].in, id, &copy->layout, block, e->block) == 0)
            return true;
    }
    return false;
}

static int put_block(struct export *e, uint64_t object, uint32_t block, const uint8_t *data)
{
    const uint64_t at = object * e->pool->object_size + (uint64_t)block * STORE_BLOCK;
    const uint64_t len = e->size - at < STORE_BLOCK ? e->size - at : STORE_BLOCK;

    e->bytes += len;
    for (uint64_t done = 0; done < len;) {
        const ssize_t n = pwrite(e->file, data + done, len - done, (off_t)(at + done));
        if (n <= 0)
            return n < 0 ? -errno : -EIO;
        done += (uint64_t)n;
    }
    return 0;
}

/* Is it a block of the image that no newer layer has? Then this one has it. */
static bool take_block(const struct export *e, uint64_t object, uint32_t block, uint64_t *seen)
{
    const uint64_t bit = (uint64_t)1 << (block % 64);
    const bool is_new = (seen[block / 64] & bit) == 0;

    seen[block / 64] |= bit;
    return is_new && object * e->pool->object_size + (uint64_t)block * STORE_BLOCK < e->size;
}

/* ---- Shards ---- */

/* NULL: the disk has no shard of this version. */
static const struct layout *shard_of(const struct export *e, const struct export_copy *copy,
                                     uint64_t version)
{
    if (!copy->is_there || copy->shard > e->pool->replicas)
        return NULL;
    return copy->prepared == version  ? &copy->next
           : copy->version == version ? &copy->layout
                                      : NULL;
}

/* Do k positions have it? A tombstone may be of none, and needs no other. */
static bool is_restorable(const struct export *e, uint64_t version)
{
    uint32_t positions = 0;

    for (uint32_t i = 0; i < e->disks_count; i++) {
        const struct export_copy *copy = &e->copies[i];
        if (shard_of(e, copy, version) != NULL && copy->version == version && copy->is_deleted)
            return true;
        if (shard_of(e, copy, version) != NULL && copy->shard != 0)
            positions |= 1u << (copy->shard - 1);
    }
    return (uint32_t)__builtin_popcount(positions) >= e->pool->data_shards;
}

/* The newest that can be had of what a disk in sync has, or of any if none is given; else the newest that
 * is committed. 0: there is none. */
static uint64_t choose_version(struct export *e)
{
    const bool has_sync = choose_copy(e)->is_in_sync;
    uint64_t best = 0, committed = 0, prepared = 0;
    uint32_t in_sync = 0;

    for (uint32_t i = 0; i < e->disks_count; i++) {
        const struct export_copy *copy = &e->copies[i];
        in_sync += copy->is_in_sync;
        prepared = copy->prepared > prepared ? copy->prepared : prepared;
        if (has_sync && !copy->is_in_sync)
            continue;
        if (copy->prepared > best && is_restorable(e, copy->prepared))
            best = copy->prepared;
        if (copy->version > best && is_restorable(e, copy->version))
            best = copy->version;
        committed = copy->version > committed ? copy->version : committed;
    }
    const uint64_t version = best != 0 ? best : committed;
    /* The members that were not given may have prepared it too, and then it was answered. */
    const bool may_lack_one = prepared > version && in_sync < e->members;
    e->old_objects += in_sync < e->pool->data_shards || has_newer(e, version) || may_lack_one;
    return version;
}

/* Into e->block, by position. Returns the positions that are there. */
static uint32_t read_row(struct export *e, const struct code *code, const struct store_id *id,
                         uint64_t version, uint32_t row)
{
    const uint32_t data = code_data_positions(code);
    uint8_t *shards[CODE_SHARDS_MAX];
    uint32_t have = 0;

    for (uint32_t p = 0; p < code->n; p++)
        shards[p] = e->block + (size_t)p * STORE_BLOCK;
    for (uint32_t i = 0; i < e->disks_count; i++) {
        const struct layout *l = shard_of(e, &e->copies[i], version);
        const uint32_t p = e->copies[i].shard - 1u;
        if (l != NULL && p < code->n && (have >> p & 1) == 0 && layout_slot(l, row) != 0 &&
            inspect_block(e->disks[i].in, id, l, row, shards[p]) == 0)
            have |= 1u << p;
    }
    if ((data & ~have) == 0 || (uint32_t)__builtin_popcount(have) < code->k)
        return have;
    code_restore(code, have, data & ~have, shards, STORE_BLOCK);
    return have | data;
}

static int export_shards(struct export *e, const struct store_id *id, uint64_t *seen)
{
    const struct code code = {e->pool->data_shards, e->pool->replicas,
                              e->pool->object_size / STORE_BLOCK};
    const uint64_t version = choose_version(e);
    const struct layout *rows = NULL;
    int result = 0;

    for (uint32_t i = 0; i < e->disks_count && rows == NULL && version != 0; i++)
        rows = shard_of(e, &e->copies[i], version);
    for (uint32_t row = 0; rows != NULL && row < rows->count && row < CODE_ROWS_MAX; row++) {
        if (layout_slot(rows, row) == 0)
            continue;
        const uint32_t have = read_row(e, &code, id, version, row);
        for (uint32_t p = 0; p < code.k && result == 0; p++) {
            const uint32_t block = code_block_at(&code, p, row);
            if (block >= code.blocks || !take_block(e, id->object, block, seen))
                continue;
            if ((have >> p & 1) != 0)
                result = put_block(e, id->object, block, e->block + (size_t)p * STORE_BLOCK);
            else
                e->bad_blocks++;
        }
    }
    return result;
}

/* ---- Layers ---- */

/* `seen` has the blocks that a newer layer has, readable or not. */
static int export_layer(struct export *e, const struct store_id *id,
                        uint64_t seen[STORE_BLOCKS_MAX / 64])
{
    int result = 0;

    find_copies(e, id);
    if (e->pool->data_shards != 0)
        return export_shards(e, id, seen);
    const struct export_copy *copy = choose_copy(e);
    /* Also if nothing is there: another disk may have it. */
    e->old_objects += !copy->is_in_sync || has_newer(e, copy->version);
    if (!copy->is_there || copy->is_deleted)
        return 0;
    for (uint32_t block = 0; block < copy->layout.count && result == 0; block++) {
        const uint64_t slot = layout_slot(&copy->layout, block);
        if (slot == 0 || !take_block(e, id->object, block, seen) || slot == SLOT_ZEROS)
            continue; /* the new file is zeros */
        if (read_block(e, id, copy->version, block))
            result = put_block(e, id->object, block, e->block);
        else
            e->bad_blocks++;
    }
    return result;
}

/* What a layer lacks, the one below has. */
static int export_object(struct export *e, uint64_t object)
{
    uint64_t seen[STORE_BLOCKS_MAX / 64] = {0};
    uint64_t layer = store_layer(e->image->root, e->layer);
    int result = 0;

    for (; layer != 0 && result == 0; layer = map_layer_below(e->map, layer)) {
        const struct store_id id = {layer, object};
        result = export_layer(e, &id, seen);
    }
    return result;
}

/* ---- The command ---- */

static bool is_newer_than(const struct inspect_report *disk, const struct map *map)
{
    for (uint64_t i = 0; i < disk->images_count; i++) {
        const uint64_t id = disk->images[i].id;
        if (store_layer_number(id) > map->image_last || store_layer_root(id) > map->image_last)
            return true;
    }
    return false;
}

static int open_disks(struct export *e, struct cli *c, struct problem *p)
{
    for (int i = 1; i < c->args_count; i++) {
        struct store_cmd *sc = &e->disks[e->disks_count++];
        if (store_cmd_open(sc, c, c->args[i], p) < 0)
            return -1;
        if (!sc->report.has_state) {
            problem_set(p, PROBLEM_FAILED, "damaged", "the log of %.200s cannot be read",
                        c->args[i]);
            problem_action(p, "export from the other disks; skerry store check shows the damage");
            return -1;
        }
        if (memcmp(sc->report.super.cluster, e->map->cluster, 16) != 0)
            return problem_set(p, PROBLEM_USAGE, "another_cluster",
                               "%.200s and the node directory belong to different clusters",
                               c->args[i]);
        e->is_dir_old |= is_newer_than(&sc->report, e->map);
    }
    return 0;
}

static int find_image(struct export *e, const char *name, struct problem *p)
{
    char image[META_NAME_MAX];
    size_t len_image = strcspn(name, "@");
    const struct map_snapshot *t = NULL;

    snprintf(image, sizeof(image), "%.*s", (int)len_image, name);
    e->image = map_image_by_name(e->map, image);
    e->pool = e->image != NULL ? map_pool(e->map, e->image->pool) : NULL;
    if (e->pool != NULL && name[len_image] == '@')
        t = map_snapshot_by_name(e->map, e->image->id, name + len_image + 1);
    if (e->pool != NULL && (t != NULL || name[len_image] == '\0')) {
        e->layer = t != NULL ? t->layer : e->image->head;
        e->size = t != NULL ? t->size : e->image->size;
        return 0;
    }
    problem_set(p, PROBLEM_NOT_FOUND, "image_not_found", "there was no image \"%.100s\"", name);
    for (uint32_t i = 0, len = 0; i < e->map->images_count && len < sizeof(p->why) - 1; i++) {
        const struct map_image *other = &e->map->images[i];
        if (map_image_is_device(other))
            len += (uint32_t)snprintf(p->why + len, sizeof(p->why) - len, "%s%s",
                                      len > 0 ? ", " : "the images are ", other->name);
    }
    return -1;
}

static int export_all(struct export *e, const char *path, struct problem *p)
{
    uint64_t objects = (e->size + e->pool->object_size - 1) / e->pool->object_size;
    struct partial_file partial;

    e->file = partial_file_create(&partial, path, p);
    if (e->file < 0)
        return -1;
    int result = ftruncate(e->file, (off_t)e->size) == 0 ? 0 : -errno;
    for (uint64_t i = 0; i < objects && result == 0; i++)
        result = export_object(e, i);
    if (result == 0 && fsync(e->file) < 0)
        result = -errno;
    close(e->file);
    if (result == 0)
        return partial_file_finish(&partial, p);
    partial_file_drop(&partial);
    problem_set(p, PROBLEM_FAILED, "cannot_write", "cannot write %.200s", path);
    problem_why(p, "%s", strerror(-result));
    return -1;
}

static void say_export(struct cli *c, const struct export *e, const char *path)
{
    json_t *o = json_pack("{s:s, s:s}", "image", e->image->name, "path", path);

    store_cmd_put(o, "size_bytes", e->size);
    store_cmd_put(o, "written_bytes", e->bytes);
    store_cmd_put(o, "bad_blocks", e->bad_blocks);
    store_cmd_put(o, "old_objects", e->old_objects);
    json_object_set_new(o, "directory_is_old", json_boolean(e->is_dir_old));
    if (!cli_print_json(c, o)) {
        printf("Wrote image %s to %s.\n", c->args[0], path);
        for (uint32_t i = 0; i < e->disks_count; i++) {
            if (is_damaged(&e->disks[i]))
                printf("The log of %s is damaged: it was used only where no other disk would do.\n",
                       c->args[i + 1]);
        }
        if (e->is_dir_old)
            printf("The node directory is older than the disks: what was written after a snapshot, "
                   "a rollback or a conversion that it does not know is missing. Take that of the "
                   "node that ran last.\n");
        if (e->bad_blocks > 0)
            printf("%llu %s of 4 KiB cannot be read on any of these disks: the export has zeros "
                   "there.\n",
                   COUNTED((unsigned long long)e->bad_blocks, "block"));
        if (e->old_objects > 0)
            printf("For %llu %s, none of these disks has the newest data: it may be old, or "
                   "missing.\n",
                   COUNTED((unsigned long long)e->old_objects, "object"));
    }
    json_decref(o);
    c->exit_code = e->bad_blocks + e->old_objects > 0 || e->is_dir_old ? 8 : 0;
}

int cli_store_export(struct cli *c, struct problem *p)
{
    const char *path = cli_value(c, "--output");
    struct export *e = mem_zalloc(sizeof(*e));
    int result = -1;

    e->block = mem_alloc_aligned((size_t)CODE_SHARDS_MAX * STORE_BLOCK, STORE_BLOCK);
    if (path == NULL)
        problem_set(p, PROBLEM_USAGE, "usage", "--output FILE is missing");
    else if (coding_check(p) == 0 && offline_map(cli_dir(c), &e->map, p) == 0 &&
             find_image(e, c->args[0], p) == 0 && open_disks(e, c, p) == 0)
        result = export_all(e, path, p);
    if (result == 0)
        say_export(c, e, path);
    for (uint32_t i = 0; i < e->disks_count; i++)
        store_cmd_close(&e->disks[i]);
    if (e->map != NULL)
        map_free(e->map);
    free(e->block);
    free(e);
    return result;
}
