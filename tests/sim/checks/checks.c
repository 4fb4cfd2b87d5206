#include "tests/sim/checks/checks.h"

#include <errno.h>
#include <raft.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "client/internal.h"
#include "meta/internal.h"
#include "osd/admit.h"
#include "osd/ec/shards.h"
#include "osd/internal.h"
#include "osd/member.h"
#include "osd/split.h"
#include "store/index/lookup.h"
#include "tests/sim/cluster/view.h"
#include "tests/sim/faults/atlas.h"
#include "tests/sim/checks/stripes.h"
#include "tests/sim/memory.h"

enum {
    OP_AGE_S = 30,
    OVERDUE_CHECKS_MAX = 10,
    LOSS_GAP_S = 20, /* between two looks at what power loss would leave */
    FULL_FOR_S = 10, /* after a disk was full, clients may still hear of it */
    LIST_MAX = 4096, /* of things on their way out: releases, activations given up */
    QUEUED_BYTES_MAX = OSD_WRITES_MAX * STORE_OBJECT_MAX,
};

/* ---- Who there is ---- */

/* By its place in the cluster; NULL: it does not serve. */
static struct osd *osd_at(const struct run *r, uint32_t place)
{
    const struct cluster_osd *o = &r->cluster.osds[place];

    if (!o->node->running || o->node->stopped || o->object == NULL || o->object->failed ||
        !o->object->registered)
        return NULL;
    return o->object;
}

static const struct map *newest_map(const struct run *r)
{
    const struct map *newest = NULL;

    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        const struct osd *o = osd_at(r, i);
        if (o != NULL && o->map != NULL && (newest == NULL || o->map->revision > newest->revision))
            newest = o->map;
    }
    return newest;
}

bool checks_all_active(const struct run *r)
{
    const struct map *map = newest_map(r);

    if (map == NULL || map->pgs_count == 0)
        return false;
    for (uint32_t i = 0; i < map->pgs_count; i++) {
        const struct map_pg *row = &map->pgs[i];
        bool acts = false;
        for (uint32_t k = 0; row->active && k < CLUSTER_OSDS; k++) {
            struct osd *o = osd_at(r, k);
            const struct osd_pg *pg =
                o != NULL && o->config.id == row->primary ? osd_pg_find(o, row->id) : NULL;
            acts = acts || (pg != NULL && osd_pg_acting(pg));
        }
        if (!acts)
            return false;
    }
    return true;
}

bool checks_takes_snapshot(const struct run *r)
{
    const struct map *map = newest_map(r);

    for (uint32_t i = 0; map != NULL && i < map->images_count; i++) {
        if (map->images[i].pending != 0)
            return true;
    }
    return false;
}

/* ---- One serves ---- */

/* Whoever has not heard of a split serves what was split off by its old PG. */
static bool osd_serves(struct osd *o, uint64_t id, const struct map_pool *p)
{
    const struct osd_pg *pg = osd_pg_find(o, id);
    uint32_t number = (uint32_t)id, turn = p != NULL ? p->pg_turn : 0;

    while (pg == NULL && p != NULL && map_pg_parent(p, &number, &turn))
        pg = osd_pg_find(o, (id >> 32) << 32 | number);

    return pg != NULL && osd_pg_acting(pg) && osd_leased(pg);
}

static void check_one_serves(struct run *r, uint64_t id)
{
    const struct map *map = newest_map(r);
    const struct map_pool *p = map != NULL ? map_pool(map, (uint32_t)(id >> 32)) : NULL;
    uint32_t first = 0;

    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        struct osd *o = osd_at(r, i);
        if (o == NULL || r->cluster.osds[i].node == r->suspended || !osd_serves(o, id, p))
            continue;
        if (first != 0)
            run_fail(r, "pg %llx is served by osd.%u and osd.%u at once", (unsigned long long)id,
                     first, o->config.id);
        first = o->config.id;
    }
}

/* ---- Durability ---- */

/* A newer epoch is known to somebody: the members may be others by now. */
static bool epoch_is_old(const struct run *r, const struct osd_pg *pg)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        struct osd *o = osd_at(r, i);
        const struct osd_pg *other = o != NULL ? osd_pg_find(o, pg->id) : NULL;
        if (other != NULL &&
            (other->view.epoch > pg->view.epoch || other->promised > pg->view.epoch))
            return true;
    }
    return false;
}

struct loss {
    struct store_open open;
    bool done;
};

static void loss_on_open(struct store_open *o)
{
    container_of(o, struct loss, open)->done = true;
}

static void loss_on_failed(void *arg, int error, const char *what)
{
    (void)error, (void)what;
    ((struct loss *)arg)->done = true;
}

static bool loss_is_over(void *arg)
{
    return ((struct loss *)arg)->done;
}

static void copy_what_is_durable(struct sim_host *from, struct sim_host *to, const char *path)
{
    struct sim_image *image = sim_image_take(from, path);

    check(image != NULL);
    struct sim_page_choice *oldest =
        mem_zalloc((sim_image_open_pages(image) + 1) * sizeof(*oldest));
    check(sim_image_put(to, path, image, oldest, true) == 0);
    sim_image_free(image);
    free(oldest);
}

/* The version that this device shows of an object after it lost all it may lose. */
static bool version_after_loss(const struct cluster_osd *of, const struct store_id *id,
                               bool may_be_unknown, uint64_t *version)
{
    const struct osd *o = of->object;
    struct sim_config config = {.seed = 1};
    struct sim *world = sim_create(&config);
    struct sim_host *host = sim_host_create(world, 1);
    struct loop *loop = sim_loop_create(host);
    struct loss loss = {.done = false};
    struct store_object object = {.version = 0};

    cluster_format_devices(of, loop, (const uint8_t[16]){0});
    copy_what_is_durable(of->node->host, host, of->path);
    if (of->log_path != NULL)
        copy_what_is_durable(of->node->host, host, of->log_path);
    loss.open = (struct store_open){
        .config =
            {
                .loop = loop,
                .path = o->config.path,
                .key = o->config.key,
                .osd = o->config.id,
                .failed = loss_on_failed,
                .arg = &loss,
            },
        .done = loss_on_open,
    };
    memcpy(loss.open.config.cluster, o->config.cluster, sizeof(o->config.cluster));
    store_open_start(&loss.open);
    bool opened = sim_run_until_true(world, loss_is_over, &loss, sim_now(world) + 60 * NS_PER_S) &&
                  loss.open.result == 0;
    if (opened)
        store_set_blocking(loss.open.store, true);
    if (opened && store_is_unknown(loss.open.store, id))
        object.version = may_be_unknown ? UINT64_MAX : 0;
    else if (opened)
        store_lookup(loss.open.store, id, &object);
    *version = object.version;
    sim_host_crash(host, false);
    if (loss.open.store != NULL)
        store_close(loss.open.store);
    loop_destroy(loop);
    sim_destroy(world);
    return opened;
}

static void check_power_loss(struct run *r, const struct cluster_osd *o, const struct osd_retry *a)
{
    uint64_t version;

    if (!version_after_loss(o, &a->id, r->paging.disks[o - r->cluster.osds].may_leak, &version))
        run_fail(r, "the store of osd.%u would not open after a loss of power", o->id);
    else if (version < a->version)
        run_fail(r,
                 "osd.%u would have object %llu of version %llx after a loss of power, and %llx "
                 "is acknowledged",
                 o->id, (unsigned long long)a->id.object, (unsigned long long)version,
                 (unsigned long long)a->version);
    r->result->losses++;
}

/* Its store shows a version when its turn has come; this one is not on its device yet. */
static bool is_on_its_way(struct osd *o, const struct osd_retry *a)
{
    const struct osd_pg *pg = osd_pg_find(o, a->pg->id);

    if (pg == NULL) /* its map is from before a split */
        return false;
    list_for_each (pos, &pg->subs) {
        const struct osd_sub *s = container_of(pos, struct osd_sub, link);
        if (s->sw.version == a->version && s->sw.id.image == a->id.image &&
            s->sw.id.object == a->id.object)
            return true;
    }
    list_for_each (pos, &pg->writes) {
        const struct osd_write *w = container_of(pos, struct osd_write, link);
        if (w->version == a->version && !w->local_done)
            return true;
    }
    return false;
}

static void note_answer(struct run *r, const struct osd_retry *a)
{
    struct acked *k = &r->acked[(a->id.object * 2 + a->id.image % 2) % ACKED_MAX];
    bool same = k->image == a->id.image && k->object == a->id.object;

    if (!same || a->version > k->version)
        *k = (struct acked){a->id.image, a->id.object, a->version, a->pg->view.epoch};
}

/* Does a member lack a write that was answered? Of an object that was deleted nothing is left after
 * a while. That is no loss if nobody has the write; whether there was a deletion, clients see by
 * what they read. Some time after the answer an older tombstone is nothing too: a start brings back
 * those that were trimmed. */
static bool lacks_write(struct run *r, const struct map_pg *pg, struct osd *o,
                        const struct store_id *id, uint64_t version, bool is_later, uint64_t *has)
{
    struct store_object object = {.version = 0};

    view_lookup(o->store, id, &object);
    *has = object.version;
    if (object.version >= version || view_is_unknown(o->store, id))
        return false;
    if (object.version != 0 && !(object.deleted && is_later))
        return true;
    for (uint32_t i = 0; i < pg->set_count; i++) {
        struct osd *other = osd_at(r, cluster_find_osd(&r->cluster, pg->set[i]));
        if (other != NULL && view_lookup(other->store, id, &object) && !object.deleted &&
            object.version == version)
            return true;
    }
    return false;
}

/* Its start has dropped something, and said so: what it has of this counts when it was looked at.
 */
static bool is_in_doubt(const struct map_pg *row, uint32_t osd, uint64_t version)
{
    for (uint32_t i = 0; i < row->stale_count; i++) {
        if (row->stale[i].osd == osd)
            return version > row->stale[i].version;
    }
    return false;
}

/* Somebody knows that the image or the layer was deleted, or has become one with another: what is
 * left of it goes, on each member in its own time. */
static bool image_is_gone(const struct run *r, uint64_t image)
{
    const struct map *map = newest_map(r);
    uint32_t layer = store_layer_number(image);

    if (map == NULL || layer == 0)
        return map != NULL && map_image(map, image) == NULL;
    return layer <= map->image_last && map_layer(map, layer) == NULL;
}

/* Whoever is in S has every write that was answered, from when it comes in until it is out. */
static void check_holders(struct run *r, const struct map *map, const struct acked *a)
{
    struct map_image image;
    const struct map_pool *pool =
        map_layer_place(map, a->image, &image) ? map_pool(map, image.pool) : NULL;
    const struct map_pg *row =
        pool != NULL ? map_pg(map, map_pg_of(pool, &image, a->object)) : NULL; /* by now */

    if (a->version == 0 || row == NULL || r->exceeded || image_is_gone(r, a->image))
        return;
    /* The map is older than the answer, if only by the ACTIVATE that came before it. */
    if (row->epoch < a->epoch || (row->epoch == a->epoch && !row->active))
        return;
    for (uint32_t i = 0; i < row->set_count; i++) {
        uint32_t place = cluster_find_osd(&r->cluster, row->set[i]);
        struct osd *o = osd_at(r, place);
        uint64_t has;
        if (o == NULL || r->disk_lies[place] || o->config.id != row->set[i] ||
            is_in_doubt(row, row->set[i], a->version))
            continue;
        if (lacks_write(r, row, o, &(const struct store_id){a->image, a->object}, a->version, true,
                        &has))
            run_fail(r, "osd.%u is in S with version %llx of object %llu, and %llx is answered",
                     row->set[i], (unsigned long long)has, (unsigned long long)a->object,
                     (unsigned long long)a->version);
    }
}

/* A write is answered, for the first time or again: every member has it. */
static void check_answer(struct run *r, const struct osd_retry *a, bool is_retry)
{
    const struct map_pg *view = &a->pg->view;
    /* Where nothing rots, and not of a device that may have lied: others have that write. */
    bool look = sim_now(r->sim) >= r->loss_ns && a->id.object < 2;

    check_one_serves(r, a->pg->id);
    if (epoch_is_old(r, a->pg) || image_is_gone(r, a->id.image))
        return;
    note_answer(r, a);
    if (view->set_count < a->pg->min_size)
        run_fail(r, "a write of pg %llx is answered by %u members", (unsigned long long)a->pg->id,
                 view->set_count);
    for (uint32_t i = 0; i < view->set_count; i++) {
        uint32_t place = cluster_find_osd(&r->cluster, view->set[i]);
        struct osd *o = osd_at(r, place);
        uint64_t has;
        if (o == NULL || r->disk_lies[place] || o->config.id != view->set[i])
            continue; /* or it has another disk by now */
        if (lacks_write(r, view, o, &a->id, a->version, is_retry, &has))
            run_fail(r, "object %llx/%llu is of version %llx on osd.%u, and %llx is acknowledged",
                     (unsigned long long)a->id.image, (unsigned long long)a->id.object,
                     (unsigned long long)has, view->set[i], (unsigned long long)a->version);
        if (is_on_its_way(o, a))
            run_fail(r, "object %llu is acknowledged before osd.%u has it on its device",
                     (unsigned long long)a->id.object, view->set[i]);
        if (look && a->version % view->set_count == i &&
            !atlas_is_frail(r, place % CLUSTER_NODES)) {
            check_power_loss(r, &r->cluster.osds[place], a);
            r->loss_ns = sim_now(r->sim) + LOSS_GAP_S * NS_PER_S;
        }
    }
}

/* Who is deposed and does not know may still say of a write what its members said before. */
static void check_fences(struct run *r, const struct osd_write *w)
{
    const struct map *map = newest_map(r);
    const struct map_pg *pg = map != NULL ? map_pg(map, w->pg->id) : NULL;

    if (pg != NULL && pg->epoch == w->pg->view.epoch)
        fences_see_write(r->fences, w->io.image, w->io.object, w->io.image_epoch);
}

/* Scrub puts right what differs, and so covers up what the protocol did to make it so. */
static void check_copies(struct run *r, const struct store_id *id)
{
    bool excused = r->exceeded || r->damaging;

    for (uint32_t i = 0; i < CLUSTER_OSDS; i++)
        excused = excused || r->disk_lies[i];
    if (!excused)
        run_fail(r, "copies of object %llu differ, and no disk has lied",
                 (unsigned long long)id->object);
}

/* Which layer of the object has the record by which a retry was answered? The write may have been done
 * before a snapshot was taken, in a layer below; or before a rollback, in one that the image has left. */
static struct store_id layer_that_has(const struct osd_retry *a)
{
    struct store_dedup records[OSD_DEDUPS_MAX];
    struct osd *o = a->pg->osd;

    for (uint32_t layer = (uint32_t)o->map->image_last + 1; layer-- > 0;) {
        struct store_id id = {store_layer(store_layer_root(a->id.image), layer), a->id.object};
        uint32_t count =
            store_dedup_list(o->store, &id, a->version - 1, records, COUNT_OF(records));
        for (uint32_t i = 0; i < count && i < COUNT_OF(records); i++) {
            if (records[i].version == a->version)
                return id;
        }
    }
    return a->id;
}

/* Nobody begins to lead in a term twice, either. */
static void check_one_leader(struct run *r, const struct raft *raft)
{
    struct reign *known = &r->reigns[raft->current_term % REIGNS_MAX];

    if (known->term == raft->current_term)
        run_fail(r, "node.%u and node.%u lead Raft in term %llu", known->leader, (uint32_t)raft->id,
                 (unsigned long long)known->term);
    *known = (struct reign){raft->current_term, (uint32_t)raft->id};
}

/* A leader that has just gone back to its old program may get one that it cannot read. */
static void check_heartbeat(struct run *r, const struct meta *m)
{
    if (m->beat.status == -EPROTO && m->beat_version <= m->beat.reply_version)
        run_fail(r, "node %u cannot read the heartbeat of node %u", m->beat_to, m->config.node);
}

/* Counted without map_coverage(), which is what this checks. With sites, a node counts only if its site has a place left. */
static uint32_t count_covered(const struct run *r, const struct osd_pg *pg, uint32_t without,
                              uint32_t with)
{
    const struct map *map = pg->osd->map;
    const struct map_pool *pool = map_pool(map, (uint32_t)(pg->id >> 32));
    struct osd_group domains[CLUSTER_SITES] = {0};
    const bool by_site = pool->domain == MAP_DOMAIN_PARTS;
    uint32_t count = 0;

    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        const struct map_osd *o = map_osd(map, pg->view.set[i] == without ? with : pg->view.set[i]);
        if (o == NULL || !o->up)
            continue;
        struct osd_group *g = &domains[by_site ? layouts_site_of(r, o->id) : 0];
        if (!by_site || g->count < LAYOUT_PER_SITE)
            osd_group_add(g, pool->domain == MAP_DOMAIN_OSD ? o->id : o->node);
    }
    for (uint32_t site = 0; site < CLUSTER_SITES; site++)
        count += domains[site].count;
    return count < pg->replicas ? count : pg->replicas;
}

static void check_departure(struct run *r, const struct osd_departure *d)
{
    const uint32_t before = count_covered(r, d->pg, 0, 0);
    const uint32_t after = count_covered(r, d->pg, d->osd, d->successor);

    if (after < before)
        run_fail(r, "pg %llx drops osd.%u, and covers %u failure domains instead of %u",
                 (unsigned long long)d->pg->id, d->osd, after, before);
}

static void checks_on_probe(void *arg, const char *point, const void *object)
{
    struct run *r = arg;

    if (strcmp(point, "write_is_answered") == 0) {
        const struct osd_write *w = object;
        check_answer(r, &(const struct osd_retry){w->pg, w->id, w->version}, false);
        check_fences(r, w);
    } else if (strcmp(point, "retry_is_answered") == 0) {
        struct osd_retry a = *(const struct osd_retry *)object;
        a.id = layer_that_has(&a);
        check_answer(r, &a, true);
    } else if (strcmp(point, "version_is_committed") == 0) {
        stripes_see_commit(r, object);
    } else if (strcmp(point, "term_is_led") == 0) {
        check_one_leader(r, object);
    } else if (strcmp(point, "heartbeat_is_answered") == 0) {
        check_heartbeat(r, object);
    } else if (strcmp(point, "member_departs") == 0) {
        check_departure(r, object);
    } else if (strcmp(point, "copies_differ") == 0) {
        check_copies(r, object);
    } else {
        check_one_serves(r, ((const struct osd_read *)object)->pg->id);
    }
}

/* ---- Shards ---- */

/* NULL: it is not there to be asked, or need not have everything. */
static const struct cluster_osd *sure_holder(struct run *r, const struct osd_pg *pg, uint32_t osd)
{
    if (!osd_pg_in_set(pg, osd))
        return NULL;
    const uint32_t place = cluster_find_osd(&r->cluster, osd);
    const struct osd *o = osd_at(r, place);
    const bool is_sure = o != NULL && o->config.id == osd && !r->disk_lies[place] &&
                         o->incarnation == osd_incarnation_of(pg->osd, osd) &&
                         !is_in_doubt(&pg->view, osd, UINT64_MAX);
    return is_sure ? &r->cluster.osds[place] : NULL;
}

static bool has_new_set(struct run *r, const struct osd_pg *pg)
{
    uint64_t *last =
        &r->sets_checked[((pg->id >> 32) * 64 + (uint32_t)pg->id) % COUNT_OF(r->sets_checked)];
    uint64_t set = mix64(pg->id) + pg->view.epoch;

    for (uint32_t i = 0; i < pg->view.set_count; i++)
        set = mix64(set) + pg->view.set[i];
    const bool is_new = *last != set;
    *last = set;
    return is_new;
}

/* Of a member, only those that the primary does not have. */
static void check_objects_of(struct run *r, const struct osd_pg *pg,
                             const struct cluster_osd *const *holders, const struct osd *o)
{
    struct view_walk walk = {.pg = pg->id};
    struct store_object object, own;

    while (view_next(o->store, &walk, &object)) {
        if (view_is_unknown(pg->osd->store, &object.id) || object.deleted ||
            image_is_gone(r, object.id.image))
            continue;
        if (o == pg->osd || (osd_object_belongs(pg, &object.id) &&
                             (!view_lookup(pg->osd->store, &object.id, &own) || own.deleted)))
            stripes_check(r, pg, holders, &object.id);
    }
}

static void check_new_set(struct run *r, const struct osd_pg *pg)
{
    const struct cluster_osd *holders[CODE_SHARDS_MAX] = {NULL};

    for (uint32_t p = 0; p < pg->code.n; p++)
        holders[p] = sure_holder(r, pg, pg->view.holders[p]);
    for (uint32_t p = 0; p < pg->code.n; p++) {
        if (holders[p] != NULL)
            check_objects_of(r, pg, holders, holders[p]->object);
    }
}

static void check_shards(struct run *r, struct osd *o)
{
    if (r->coded.k == 0 || r->exceeded || r->damaging)
        return;
    list_for_each (pos, &o->ours) {
        const struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        if (pg->code.k != 0 && osd_pg_acting(pg) && !epoch_is_old(r, pg) &&
            sure_holder(r, pg, o->config.id) != NULL && has_new_set(r, pg))
            check_new_set(r, pg);
    }
}

/* ---- Limits ---- */

static uint32_t list_length(const struct list *head)
{
    uint32_t length = 0;

    list_for_each (pos, head)
        length++;
    return length;
}

static void check_limits(struct run *r, struct osd *o)
{
    const struct pool *pools[] = {&o->writes_pool,    &o->reads_pool,     &o->subs_pool,
                                  &o->objects_pool,   &o->copies_pool,    &o->merges_pool,
                                  &o->copy_data_pool, &o->copy_body_pool, &o->copy_small_pool};

    for (size_t i = 0; i < COUNT_OF(pools); i++) {
        if (pools[i]->used > pools[i]->count)
            run_fail(r, "osd.%u: pool %zu holds more than it has", o->config.id, i);
    }
    if (o->queued_bytes > QUEUED_BYTES_MAX || o->rotten_count > OSD_ROTTEN_MAX ||
        o->sessions > OSD_SESSIONS_MAX || o->joinings > OSD_SESSIONS_MAX)
        run_fail(r, "osd.%u: %llu bytes queued, %u rotten, %u and %u sessions", o->config.id,
                 (unsigned long long)o->queued_bytes, o->rotten_count, o->sessions, o->joinings);
    if (unknown_count(o->store) > 0 && !r->exceeded && !r->paging.has_lost_pages)
        run_fail(r, "osd.%u has lost an index page, though none was damaged", o->config.id);
    if (list_length(&o->releases) > LIST_MAX || list_length(&o->peerings_leaving) > LIST_MAX ||
        list_length(&o->recoveries_leaving) > LIST_MAX)
        run_fail(r, "osd.%u: what is on its way out piles up", o->config.id);
}

/* Nearly all of it is pools and arenas, which their owners reserve when they open. */
static uint64_t memory_allowed_mib(const struct run *r, const struct map *map)
{
    enum {
        OSD_MIB = 256,    /* pools 190, net 35, store 15, merges 8 */
        CODER_MIB = 116,  /* osd_coder_open(), and the clients' legs */
        CRYPT_MIB = 18,   /* bounce buffers of an encrypted disk and its log device */
        NODE_MIB = 128,   /* volumes 52, nets 41, two clients 14, NBD 9, state 7 */
        NFS_MIB = 52,     /* a gateway 49, and its connections */
        NVME_MIB = 4,     /* a gateway 3, and its queues */
        CONVERT_MIB = 64, /* buffers of a conversion or copy, which any node may be running */
        CLIENT_MIB = 14,  /* on a host of its own: its net, and its parts for one pool */
        VHOST_MIB = 82,   /* the one server: buffers 64, requests 18 */
        OWNERS_MIB = 160, /* five more volumes of 16, each at its last owner and its next */
        HARNESS_MIB = 32, /* histories, models, and the movers' client */
    };
    const uint64_t per_osd = OSD_MIB + (r->coded.k != 0 ? CODER_MIB : 0u) +
                             (r->cluster.options.encrypts ? CRYPT_MIB : 0u);
    const uint64_t per_node = NODE_MIB + per_osd * r->cluster.options.osds +
                              (r->sessions != NULL ? NFS_MIB : 0u) +
                              (r->multipath != NULL ? NVME_MIB : 0u) +
                              (r->converts != NULL || r->copiers != NULL ? CONVERT_MIB : 0u);
    const uint64_t once = HARNESS_MIB + (r->machines != NULL ? VHOST_MIB + CLIENT_MIB : 0u) +
                          (r->multipath != NULL ? CLIENT_MIB : 0u) +
                          (r->rivals != NULL ? 2 * CLIENT_MIB : 0u) +
                          (r->owners.is_on ? OWNERS_MIB : 0u);
    uint64_t chunks = 0;

    /* All PGs may activate at once. Each has a chunk for every member, and a smaller state. */
    for (uint32_t i = 0; map != NULL && i < map->pgs_count; i++)
        chunks += map->pgs[i].set_count + 1u;
    return per_node * r->nodes_count + once + (chunks * OSD_LIST_CHUNK >> 20);
}

/* All that the world has from malloc(), but for what its disks hold. */
static void check_memory(struct run *r, const struct map *map)
{
    const uint64_t used = memory_used_bytes(), disks = sim_contents_bytes();
    const uint64_t mib = used > disks ? (used - disks) >> 20 : 0;
    const uint64_t allowed_mib = memory_allowed_mib(r, map);

    if (mib > r->result->memory_mib_max)
        r->result->memory_mib_max = mib;
    if (mib > allowed_mib)
        run_fail(r, "the world takes %llu MiB, and may take %llu", (unsigned long long)mib,
                 (unsigned long long)allowed_mib);
}

static uint32_t held_by_operations(const struct osd *o)
{
    return o->charged.requests + o->writes_pool.used + o->reads_pool.used + o->subs_pool.used +
           o->objects_pool.used + o->copies_pool.used + o->merges_pool.used +
           !osd_coder_is_quiet(o) + !osd_batches_are_quiet(&o->batches);
}

static bool is_on_its_way_out(const struct osd *o)
{
    return o->queued_bytes > 0 || o->sessions + o->joinings + o->recovery_queue.sessions > 0 ||
           !list_empty(&o->releases) || !list_empty(&o->peerings_leaving) ||
           !list_empty(&o->recoveries_leaving);
}

bool checks_is_quiet(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        const struct osd *o = osd_at(r, i);
        if (o != NULL && (held_by_operations(o) > 0 || is_on_its_way_out(o)))
            return false;
    }
    return true;
}

void checks_quiet(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        struct osd *o = osd_at(r, i);
        struct client_status st;
        if (o == NULL)
            continue;
        if (held_by_operations(o) > 0)
            run_fail(r, "osd.%u is quiet and holds writes %u reads %u subs %u objects %u copies %u",
                     o->config.id, o->writes_pool.used, o->reads_pool.used, o->subs_pool.used,
                     o->objects_pool.used, o->copies_pool.used);
        if (is_on_its_way_out(o))
            run_fail(r, "osd.%u is quiet and has not let go of everything", o->config.id);
        client_status(r->cluster.osds[i].node->client, &st);
        if (st.ops_in_flight + st.parts_in_flight > 0)
            run_fail(r, "the client of node %u is quiet and has %u ops, %u parts",
                     r->cluster.osds[i].node->id, st.ops_in_flight, st.parts_in_flight);
    }
}

/* ---- Errors ---- */

static bool has_quota(const struct map *map)
{
    for (uint32_t i = 0; map != NULL && i < map->pools_count; i++) {
        if (map->pools[i].quota != 0)
            return true;
    }
    return false;
}

/* Or a pool that has a quota. */
static void look_for_full_disks(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        const struct cluster_node *n = &r->cluster.nodes[i];
        if (n->running && has_quota(meta_map(n->meta)))
            r->full_seen_ns = sim_now(r->sim);
    }
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        if (r->full_ns[i] != 0)
            r->full_seen_ns = sim_now(r->sim);
    }
}

static void look_for_fenced_clients(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        struct client *c = r->cluster.nodes[i].client;
        uint64_t times = c != NULL ? c->status.fenced_total : 0;
        if (times > r->fenced_times[i])
            r->fenced_ns[i] = loop_now(c->loop);
        r->fenced_times[i] = times;
    }
}

/* Since it began. */
static bool is_fenced(struct run *r, const struct client_op *op)
{
    look_for_fenced_clients(r);
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (r->cluster.nodes[i].client == op->client)
            return r->fenced_ns[i] >= op->started_ns;
    }
    return false;
}

/* Or just before it began: one part of it may have been refused long before the last one ended. */
static bool was_full(struct run *r, uint64_t began_ns)
{
    look_for_full_disks(r);
    return r->full_seen_ns != 0 && began_ns < r->full_seen_ns + FULL_FOR_S * NS_PER_S;
}

static void see_error(struct run *r, int error, bool is_excused, const char *whose)
{
    if (!r->exceeded && !is_excused)
        run_fail(r, "an operation of %s ended with %d, and no disk was full, nor was it fenced",
                 whose, error);
}

void checks_see_error(struct run *r, int error, const struct client_op *op, const char *whose)
{
    uint64_t age_ns = loop_now(op->client->loop) - op->started_ns;

    see_error(r, error,
              (error == -ENOSPC && was_full(r, sim_now(r->sim) - age_ns)) ||
                  (error == -EPERM && is_fenced(r, op)),
              whose);
}

void checks_see_answer(struct run *r, int error, uint64_t asked_ns, const char *whose)
{
    see_error(r, error, error == -ENOSPC && was_full(r, asked_ns), whose);
}

/* ---- Operations that wait ---- */

/* What may keep an operation waiting; NULL: nothing. */
static const char *reason_to_wait(const struct run *r)
{
    if (r->exceeded)
        return "more was lost than may be";
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (r->restart_ns[i] != 0 && r->restart_ns[i] != UINT64_MAX)
            return "a node is down";
        if (r->slow_disk_ns[i] != 0)
            return "a disk is slow";
        if (r->stuck_ns[i] != 0)
            return "a disk is stuck";
        if (r->hold_ns[i] != 0)
            return "a control thread stands still";
    }
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        if (faults_disk_is_lost(r, i))
            return "a disk is lost";
        if (r->full_ns[i] != 0 || r->room_ns[i] != 0)
            return "a disk is full";
    }
    if (r->cut_ns != 0 || r->slow_net_ns != 0)
        return "the network is cut or slow";
    for (uint32_t i = 0; i < FAULTS_MAX; i++) {
        if (r->faults[i].open)
            return "a fault, or what came of it";
    }
    return checks_all_active(r) ? NULL : "a PG is not active";
}

static void check_ages(struct run *r)
{
    const char *reason = reason_to_wait(r);

    if (reason != NULL) {
        r->calm_ns = sim_now(r->sim);
        r->reason = reason;
    }
    for (uint32_t i = 0; i < WORKERS; i++) {
        const struct worker *w = &r->workers[i];
        uint64_t age = w->busy ? sim_now(r->sim) - w->call_ns : 0;
        if (age > r->result->op_ms_max * NS_PER_MS)
            r->result->op_ms_max = age / NS_PER_MS;
        if (age > OP_AGE_S * NS_PER_S && sim_now(r->sim) - r->calm_ns > OP_AGE_S * NS_PER_S)
            run_fail(r,
                     "an operation of register %u waits for %llu s, and for %d s nothing was "
                     "wrong (before: %s)",
                     w->first, (unsigned long long)(age / NS_PER_S), OP_AGE_S,
                     r->reason != NULL ? r->reason : "nothing");
    }
}

static bool has_overdue_local_call(const struct client *c)
{
    list_for_each (pos, &c->parts_open) {
        const struct client_part *p = container_of(pos, struct client_part, link);
        if (p->state == CLIENT_PART_SENT && p->legs == NULL && p->call.loan != NULL &&
            p->call.deadline_ns < loop_now(c->loop))
            return true;
    }
    return false;
}

/* A check counts only if the client's loop has run since the last one. */
static void check_local_deadlines(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        const struct cluster_node *n = &r->cluster.nodes[i];
        struct overdue *o = &r->overdue[i];
        struct loop_usage loop;
        if (!n->running || n->stopped || n->client == NULL)
            continue;
        loop_usage(n->client_loop, &loop);
        if (o->turns == loop.turns)
            continue;
        o->turns = loop.turns;
        o->checks = has_overdue_local_call(n->client) ? o->checks + 1 : 0;
        if (o->checks > OVERDUE_CHECKS_MAX)
            run_fail(r, "a call to a local OSD of node %u has outlived its deadline", i + 1);
    }
}

/* ---- All of it ---- */

void checks_init(struct run *r)
{
    probes_watch(checks_on_probe, r);
}

void checks_deinit(struct run *r)
{
    (void)r;
    probes_watch(NULL, NULL);
}

/* Else its other disks would stop serving. To damage a copy, the simulator itself makes blocking reads. */
static void check_shared_loops(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        const struct loop *loop = r->cluster.osds[i].loop;
        if (loop != NULL && cluster_shares_loop(&r->cluster, i) && !r->damaging &&
            sim_loop_held_ns(loop) > 0)
            run_fail(r, "a stuck disk blocks the shared loop of node %u", i + 1);
    }
}

void checks_step(struct run *r)
{
    const struct map *map = newest_map(r);

    look_for_full_disks(r);
    look_for_fenced_clients(r);
    check_local_deadlines(r);
    check_shared_loops(r);
    if (r->cluster.unreadable_layer != 0 && !r->exceeded)
        run_fail(r, "a block of layer %llx is said to be lost",
                 (unsigned long long)r->cluster.unreadable_layer);
    for (uint32_t i = 0; map != NULL && i < map->pgs_count; i++)
        check_one_serves(r, map->pgs[i].id);
    for (uint32_t i = r->checks_count % 4; map != NULL && i < ACKED_MAX; i += 4)
        check_holders(r, map, &r->acked[i]);
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        struct osd *o = osd_at(r, i);
        if (o == NULL)
            continue;
        check_limits(r, o);
        check_shards(r, o);
    }
    if (r->checks_count % 50 == 0)
        check_memory(r, map);
    r->checks_count++;
    if (r->checks_count % 10 == 0) {
        check_ages(r);
        layouts_check_targets(r);
    }
}
