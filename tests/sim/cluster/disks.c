#include "tests/sim/cluster/disks.h"

#include <errno.h>
#include <string.h>

#include "base/mark.h"
#include "osd/blocks.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "store/internal.h"

bool disk_serves(const struct cluster_osd *o)
{
    return o->node->running && !o->node->stopped && o->object != NULL && o->object->registered &&
           !o->object->failed;
}

/* ---- Objects on it ---- */

/* Its blocks are not on their way to the device. */
static bool is_settled(const struct cluster_osd *o, const struct store_id *id)
{
    struct store_object object;

    return disk_serves(o) && view_lookup(o->object->store, id, &object) && !object.deleted &&
           osd_object_find(o->object, id) == NULL;
}

/* By the map of `o`: a copy of who is not in S is no copy. */
static bool is_in_set(const struct cluster_osd *o, const struct store_id *id, uint32_t osd)
{
    struct store_object object;

    if (!view_lookup(o->object->store, id, &object))
        return false;
    const struct map_pg *pg = map_pg(o->object->map, object.pg);
    for (uint32_t i = 0; pg != NULL && i < pg->set_count; i++) {
        if (pg->set[i] == osd)
            return true;
    }
    return false;
}

static bool find_image(const struct cluster_osd *o, uint64_t offset, struct store_id *id)
{
    if (!disk_serves(o) || o->object->map->images_count == 0)
        return false;
    *id = (struct store_id){o->object->map->images[0].id, offset / CLUSTER_OBJECT};
    return true;
}

/* So many members of the PG it takes to read it. */
static uint32_t parts_of(const struct map *map, uint64_t pg)
{
    const struct map_pool *pool = map_pool(map, (uint32_t)(pg >> 32));

    return pool != NULL ? map_pool_parts(pool) : 1;
}

/* Where on the device the block is, or its row; 0: nowhere, or on its way. */
static uint64_t block_slot(const struct cluster_osd *o, uint64_t offset)
{
    struct store_id id;
    struct layout l;
    struct store_object object;

    if (!find_image(o, offset, &id) || !is_settled(o, &id) ||
        !view_lookup(o->object->store, &id, &object))
        return 0;
    const struct code *code = &osd_pg_find(o->object, object.pg)->code;
    const uint32_t block = (uint32_t)(offset % CLUSTER_OBJECT) / STORE_BLOCK;
    view_layout(o->object->store, &id, true, &l);
    const uint64_t slot = layout_slot(&l, code->k != 0 ? code_row_of(code, block) : block);
    return slot_is_real(slot) ? slot : 0;
}

bool disk_peek_block(const struct cluster_osd *o, const struct store_id *id, uint32_t block,
                     uint8_t *out)
{
    struct layout l;

    view_layout(o->object->store, id, true, &l);
    const uint64_t slot = layout_slot(&l, block);
    memset(out, 0, STORE_BLOCK);
    if (slot_is_real(slot))
        view_read_slot(o, slot, out);
    return slot != 0 &&
           l.crcs[block] == crc32c_block(id->image, id->object, block, out, STORE_BLOCK);
}

static bool layout_is_sound(const struct cluster_osd *o, const struct store_id *id,
                            const struct layout *l)
{
    uint8_t block[STORE_BLOCK];

    for (uint32_t b = 0; b < STORE_BLOCKS_MAX; b++) {
        uint64_t slot = layout_slot(l, b);
        if (!slot_is_real(slot))
            continue;
        view_read_slot(o, slot, block);
        if (crc32c_block(id->image, id->object, b, block, STORE_BLOCK) != l->crcs[b])
            return false;
    }
    return true;
}

/* The version that it may go back to, too. */
bool disk_object_is_sound(const struct cluster_osd *o, const struct store_id *id)
{
    struct store *s = o->object->store;
    struct store_object object;
    struct layout l;

    if (!view_lookup(s, id, &object))
        return true;
    view_layout(s, id, false, &l);
    return layout_is_sound(o, id, &l) &&
           (object.prepared == 0 || (view_layout(s, id, true, &l) && layout_is_sound(o, id, &l)));
}

/* ---- Bit rot ---- */

bool disks_rot_all(struct cluster *c, uint64_t offset, uint32_t bit)
{
    bool any = false;

    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        uint64_t slot = block_slot(&c->osds[i], offset);
        any = (slot != 0 && view_flip_slot(&c->osds[i], slot, bit)) || any;
    }
    return any;
}

uint64_t disk_last_record(const struct cluster_osd *o)
{
    return o->object->store->seq_last;
}

bool disk_rot_fresh(struct cluster_osd *o, uint64_t offset, uint64_t record)
{
    const struct store *s = o->object->store;
    const struct map_image *image = map_image_by_name(o->object->map, "sim");
    const struct store_id id = {store_layer(image->root, image->head), offset / CLUSTER_OBJECT};
    struct layout l;

    if (!is_settled(o, &id) || s->mark_durable > record || s->head != s->head_durable)
        return false;
    view_layout(o->object->store, &id, true, &l);
    return slot_is_real(layout_slot(&l, 0)) && view_flip_slot(o, layout_slot(&l, 0), 0);
}

/* Enough other members of S have the object as this one has it, and all of it sound. */
static bool can_be_mended(const struct cluster_osd *o, const struct store_object *object)
{
    const struct cluster *c = o->node->cluster;
    uint32_t elsewhere = 0;

    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        const struct cluster_osd *other = &c->osds[i];
        struct store_object copy;
        elsewhere += other != o && is_settled(other, &object->id) &&
                     view_lookup(other->object->store, &object->id, &copy) &&
                     copy.version == object->version && is_in_set(o, &object->id, other->id) &&
                     disk_object_is_sound(other, &object->id) &&
                     !view_is_damaged(other->object->store);
    }
    return elsewhere >= parts_of(o->object->map, object->pg);
}

/* Any of those that take a slot; 0: none does. */
static uint64_t any_slot(const struct cluster_osd *o, struct store_id id, struct prng *p)
{
    struct layout l;
    uint64_t slot = 0, seen = 0;

    view_layout(o->object->store, &id, true, &l);
    for (uint32_t b = 0; b < l.count; b++) {
        if (slot_is_real(l.slots[b]) && prng_below(p, ++seen) == 0)
            slot = l.slots[b];
    }
    return slot;
}

bool disk_rot(struct cluster_osd *o, struct prng *p, struct store_id *id)
{
    struct store_object object, chosen = {.version = 0};
    struct view_walk walk = {0};
    uint64_t seen = 0;

    while (disk_serves(o) && view_next(o->object->store, &walk, &object)) {
        if (is_settled(o, &object.id) && prng_below(p, ++seen) == 0)
            chosen = object;
    }
    if (seen == 0 || !can_be_mended(o, &chosen))
        return false;
    const uint64_t slot = any_slot(o, chosen.id, p);
    *id = chosen.id;
    if (slot == 0)
        return false;
    /* Half of the damage passes the second checksum, so only the client notices it on a first read. */
    const uint32_t bit = (uint32_t)prng_below(p, 8ull * STORE_BLOCK);
    return bit % 2 == 0 ? view_flip_past_crc(o, slot, bit, VIEW_CRC_64)
                        : view_flip_slot(o, slot, bit);
}

/* S, if all of it run and have it sound in this version. None is about to leave, with what it alone has. */
static uint32_t find_copies(struct cluster *c, const struct map_pg *pg,
                            const struct store_object *object, struct cluster_osd **copies)
{
    for (uint32_t i = 0; i < pg->set_count; i++) {
        struct store_object copy;
        copies[i] = &c->osds[cluster_find_osd(c, pg->set[i])];
        if (!map_pg_is_target(pg, pg->set[i]) || !is_settled(copies[i], &object->id) ||
            !view_lookup(copies[i]->object->store, &object->id, &copy) ||
            copy.version != object->version || !disk_object_is_sound(copies[i], &object->id) ||
            view_is_damaged(copies[i]->object->store))
            return 0;
    }
    return pg->set_count;
}

/* Each block stays sound on one copy alone. */
static bool object_rot_apart(struct cluster *c, const struct map_pg *pg,
                             const struct store_object *object, struct prng *p)
{
    struct cluster_osd *copies[META_MEMBERS_MAX];
    const uint32_t count = find_copies(c, pg, object, copies);
    bool any = false;

    for (uint32_t b = 0; b < STORE_BLOCKS_MAX && count > 1; b++) {
        if (!osd_has_block(object->present, b) || !prng_chance(p, 1, 2))
            continue;
        const uint64_t sound = prng_below(p, count);
        for (uint32_t i = 0; i < count; i++) {
            struct layout l;
            view_layout(copies[i]->object->store, &object->id, true, &l);
            if (i != sound && slot_is_real(layout_slot(&l, b)))
                any = view_flip_slot(copies[i], layout_slot(&l, b), b) || any;
        }
    }
    return any;
}

uint32_t disks_rot_apart(struct cluster *c, struct prng *p, uint32_t most)
{
    const struct map *map = cluster_newest_map(c);
    uint32_t count = 0;

    for (const struct map_pg *pg = map->pgs; pg < map->pgs + map->pgs_count; pg++) {
        const struct cluster_osd *o = &c->osds[cluster_find_osd(c, pg->primary)];
        struct view_walk walk = {.pg = pg->id};
        struct store_object object;
        while (count < most && disk_serves(o) && parts_of(map, pg->id) == 1 &&
               view_next(o->object->store, &walk, &object))
            count += object_rot_apart(c, pg, &object, p);
    }
    return count;
}

bool disk_damage_log(struct cluster_osd *o, struct prng *p, uint64_t most)
{
    const struct store *s = o->object->store;

    if (s->durable_said < s->tail)
        return false;
    const uint64_t first = s->tail + prng_below(p, s->durable_said + 1 - s->tail);
    for (uint64_t n = first; n < first + most && n <= s->durable_said; n++) {
        if (view_flip_slot(o, ring_slot(&s->super, n), (uint32_t)prng_below(p, 8ull * STORE_BLOCK)))
            o->gap_last = n;
    }
    return o->gap_last != 0;
}

uint64_t disks_end_defrag(struct cluster *c)
{
    uint64_t moved = 0;

    c->options.defrags_all = c->options.defrags_reads = false;
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        if (!disk_serves(&c->osds[i]))
            continue;
        struct store *s = c->osds[i].object->store;
        s->config.defrags_all = s->config.defrags_reads = false;
        moved += s->counters.defrag_bytes_total;
    }
    return moved;
}

/* ---- What may be lost ---- */

static bool osd_is_sound(const struct cluster_osd *o, uint64_t pg)
{
    struct view_walk walk = {.pg = pg};
    struct store_object object;

    while (view_next(o->object->store, &walk, &object)) {
        if (!disk_object_is_sound(o, &object.id))
            return false;
    }
    return true;
}

/* The PG has another sound copy in S than this one: of each object that is there. */
static bool others_are_sound(const struct cluster_osd *o, const struct map_pg *pg)
{
    const struct cluster *c = o->node->cluster;
    uint32_t sound = 0;

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct cluster_osd *other = &c->osds[cluster_find_osd(c, pg->set[i])];
        if (other == o || other->id != pg->set[i])
            continue; /* or its copy is lost already */
        if (!osd_is_sound(other, pg->id))
            return false;
        sound += map_pg_stale(pg, other->id) == NULL; /* else it is in doubt */
    }
    return sound >= parts_of(o->object->map, pg->id);
}

bool disk_can_be_spared(struct cluster_osd *o)
{
    struct cluster *c = o->node->cluster;

    for (uint32_t i = 0; i < cluster_osds(c); i++) {
        if (cluster_has_node(c, i % CLUSTER_NODES) &&
            (!disk_serves(&c->osds[i]) ||
             (&c->osds[i] != o && view_is_damaged(c->osds[i].object->store))))
            return false;
    }
    const struct map *map = cluster_newest_map(c);
    for (uint32_t i = 0; map != NULL && i < map->pgs_count; i++) {
        if (!others_are_sound(o, &map->pgs[i]))
            return false;
    }
    return true;
}

/* Another member of S has all that this one has of the PG, as new or newer. What is deleted goes in
 * each copy's own time. */
static bool other_has_all(const struct map *map, const struct cluster_osd *o, uint64_t pg,
                          const struct cluster_osd *other)
{
    struct view_walk walk = {.pg = pg};
    struct store_object object, theirs;

    while (view_next(o->object->store, &walk, &object)) {
        if (object.deleted || map_image(map, object.id.image) == NULL)
            continue;
        if (!view_lookup(other->object->store, &object.id, &theirs) ||
            theirs.version < object.version)
            return false;
    }
    return true;
}

bool disk_is_matched(struct cluster_osd *o)
{
    struct cluster *c = o->node->cluster;
    const struct map *map = cluster_newest_map(c);

    for (uint32_t i = 0; map != NULL && i < map->pgs_count; i++) {
        const struct map_pg *pg = &map->pgs[i];
        for (uint32_t k = 0; k < pg->set_count; k++) {
            const struct cluster_osd *other = &c->osds[cluster_find_osd(c, pg->set[k])];
            if (other != o && other->id == pg->set[k] && !other_has_all(map, o, pg->id, other))
                return false;
        }
    }
    return true;
}

bool node_can_be_spared(struct cluster *c, uint32_t index)
{
    const struct map *map = cluster_newest_map(c);

    for (uint32_t i = 0; map != NULL && i < map->pgs_count; i++) {
        const struct map_pg *pg = &map->pgs[i];
        uint32_t others = 0;
        for (uint32_t k = 0; k < pg->set_count; k++) {
            const struct cluster_osd *o = &c->osds[cluster_find_osd(c, pg->set[k])];
            others += o->node != &c->nodes[index] && o->id == pg->set[k];
        }
        if (others < parts_of(map, pg->id))
            return false;
    }
    return map != NULL;
}

/* ---- Lies ---- */

/* Where the blocks of data begin. */
static uint64_t data_offset(const struct cluster_osd *o)
{
    const struct superblock *sb = &o->object->store->super;

    return (sb->ring_first + sb->ring_blocks + sb->ring_spare) * STORE_BLOCK;
}

bool disk_lie(struct cluster_osd *o, bool astray, uint64_t after)
{
    if (!disk_serves(o) || !disk_can_be_spared(o))
        return false;
    sim_disk_lies_from(o->node->host, data_offset(o));
    sim_disk_lie(o->node->host, o->path, astray ? SIM_LIE_WRITE_MISDIRECTED : SIM_LIE_WRITE_DROPPED,
                 after);
    return true;
}

/* ---- A disk that is full ---- */

/* As if so much more were on it that of the room it keeps for what is under way (osd/space.h)
 * only a part is left. What is under way still fits. */
bool disk_fill(struct cluster_osd *o, uint32_t sixteenths)
{
    if (!disk_serves(o) || o->ballast != 0)
        return false;
    struct store *s = o->object->store;
    uint64_t kept = s->slots_capacity / 4 * sixteenths / 16;
    uint64_t taken = s->slots_live + s->promised_slots + kept;
    if (taken >= s->slots_capacity)
        return false;
    o->ballast = s->slots_capacity - taken;
    s->slots_live += o->ballast;
    return true;
}

void disk_empty(struct cluster_osd *o)
{
    if (o->ballast != 0)
        o->object->store->slots_live -= o->ballast;
    o->ballast = 0;
}

/* ---- A disk that failed ---- */

bool disk_let_go(struct cluster_osd *o)
{
    if (o->object != NULL && !osd_is_over(o->object))
        return false;
    if (o->object != NULL)
        osd_close(o->object);
    o->object = NULL;
    o->ballast = 0;
    return true;
}

/* ---- A disk that is what it was earlier ---- */

void disk_keep(struct cluster_osd *o)
{
    cluster_forget_kept(o);
    o->kept = sim_image_take(o->node->host, o->path);
    if (o->log_path != NULL)
        o->kept_log = sim_image_take(o->node->host, o->log_path);
}

bool disk_put_back(struct cluster_osd *o)
{
    check(!o->node->running);
    if (o->kept == NULL)
        return false;
    check(sim_image_put(o->node->host, o->path, o->kept, NULL, true) == 0);
    if (o->kept_log != NULL)
        check(sim_image_put(o->node->host, o->log_path, o->kept_log, NULL, true) == 0);
    cluster_forget_kept(o);
    return true;
}

void disk_roll_back(struct cluster_osd *o, const struct sim_image *image)
{
    o->may_lose = true;
    check(sim_image_put(o->node->host, o->path, image, NULL, true) == 0);
}

/* ---- A disk that is lost, and another one in its place ---- */

bool disk_break(struct cluster_osd *o, bool flush, uint64_t after, int error)
{
    if (!disk_serves(o) || !disk_can_be_spared(o) || o->gone_count == CLUSTER_GONE_MAX)
        return false;
    o->may_lose = true;
    sim_disk_fail(o->node->host, o->path, flush ? SIM_DISK_FLUSH : SIM_DISK_WRITE, after, error,
                  false);
    return true;
}

static void remove_store(const struct cluster_osd *o, struct loop *loop)
{
    check(loop_unlink(loop, o->path) == 0);
    check(loop_dir_sync(loop, "/") == 0);
}

void disk_blank(struct cluster_osd *o)
{
    struct loop *loop = sim_loop_create(o->node->host);
    struct loop_file *f;

    o->may_lose = true;
    remove_store(o, loop);
    check(loop_file_open(loop, o->path, LOOP_FILE_WRITE | LOOP_FILE_CREATE, &f) == 0);
    check(loop_file_resize(f, CLUSTER_OSD_BYTES, false) == 0);
    check(loop_flush_now(f) == 0);
    check(loop_dir_sync(loop, "/") == 0);
    loop_file_close(f);
    loop_destroy(loop);
}

void disk_swap(struct cluster_osd *o)
{
    struct loop *loop = sim_loop_create(o->node->host);

    check(!o->node->running && o->id != 0 && o->gone_count < CLUSTER_GONE_MAX);
    remove_store(o, loop);
    loop_destroy(loop);
    cluster_forget_kept(o);
    o->gone[o->gone_count++] = o->id;
    o->id = 0;
    o->may_lose = o->lost = false;
    o->swap = SWAP_TELL;
}

/* Of the disk that comes next. */
static void say_uuid(const struct cluster_osd *o, uint8_t uuid[16])
{
    memset(uuid, 0, 16);
    uuid[0] = 7;
    uuid[1] = (uint8_t)(o - o->node->cluster->osds);
    uuid[2] = (uint8_t)(o->disks + 1);
}

static void swap_on_done(struct meta_call *call)
{
    struct cluster_osd *o = container_of(call, struct cluster_osd, swap_call);
    uint8_t uuid[16];

    o->swap_calling = false;
    if (o->swap == SWAP_TELL && (call->result.code == 0 || call->result.code == -ENOENT)) {
        o->swap = o->node->cluster->options.keeps_lost ? SWAP_ADD : SWAP_REMOVE;
    } else if (o->swap == SWAP_REMOVE && call->result.code != -ETIMEDOUT) {
        MARK_IF(call->result.code == 0, lost_osd_is_removed);
        o->pgs_lost += call->result.id;
        o->swap = SWAP_ADD;
    } else if (o->swap == SWAP_ADD && call->result.code == 0) {
        say_uuid(o, uuid);
        o->swap = SWAP_NONE;
        o->disks++;
        o->id = (uint32_t)call->result.id;
        cluster_make_store(o, uuid);
        cluster_open_osd(o);
    }
}

void disk_swap_step(struct cluster_osd *o)
{
    struct cluster_node *n = o->node;
    const struct map *map = n->running && !n->stopped ? meta_map(n->meta) : NULL;

    if (o->swap == SWAP_NONE || o->swap_calling || map == NULL)
        return;
    o->swap_call = (struct meta_call){
        .loop = n->control_loop,
        .command = {.kind = META_OSD_ADD, .osd_add = {.node = n->id, .size = CLUSTER_OSD_BYTES}},
        .deadline_ns = loop_now(n->control_loop) + 5 * NS_PER_S,
        .done = swap_on_done,
    };
    say_uuid(o, o->swap_call.command.osd_add.store_uuid);
    if (o->swap == SWAP_TELL) {
        const struct map_osd *old = map_osd(map, o->gone[o->gone_count - 1]);
        o->swap_call.command = (struct meta_command){
            .kind = META_OSD_FAILED,
            .osd_failed = {.osd = o->gone[o->gone_count - 1],
                           .incarnation = old != NULL ? old->incarnation : 0}};
    }
    if (o->swap == SWAP_REMOVE) /* refused while a program is old: it stays then */
        o->swap_call.command = (struct meta_command){
            .kind = META_OSD_REMOVE,
            .osd_remove = {
                .osd = o->gone[o->gone_count - 1], .is_lost = true, .may_lose_data = true}};
    o->swap_calling = true;
    meta_access(n->meta)->submit(meta_access(n->meta), &o->swap_call);
}
