#include "meta/state/rebuild.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/layer.h"
#include "meta/apply/apply_absent.h"
#include "meta/recovery_key.h"
#include "meta/state/state_internal.h"

/* A map lacks the counters of pools, volumes, exports and S3 keys. */
enum { COUNTER_GAP = 1 << 16, COUNTER_GENERATION = 1 << 20 };
enum { NODES_PART = 16 }; /* of the unused node numbers, which are few */

/* ---- Rows ---- */

static bool is_present(const struct rebuild *r, uint32_t osd)
{
    const struct map_osd *row = map_osd(r->map, osd);

    return row != NULL && r->is_present[row - r->map->osds];
}

static void put_node(struct meta_state *s, const struct rebuild *r, const struct map_node *old)
{
    struct state_node n = {.map = *old};

    n.map.incarnation = 0;
    n.map.nvme = (struct loop_addr){.port = 0};
    if (old->id == r->node) {
        n.map.addr = r->addr;
        memcpy(n.join_id, r->join_id, sizeof(n.join_id));
    }
    state_node_put(s, &n);
}

static void put_osd(struct meta_state *s, const struct rebuild *r, struct map_osd *o)
{
    if (o->up)
        o->down_since_ms = r->time_ms;
    o->up = false;
    o->dead_incarnation = o->incarnation;
    o->life = is_present(r, o->id) && !o->failed ? RECOVERY_LIFE_AWAITED : 0;
    state_osd_put(s, o);
}

/* Nothing vouches for what a missing disk has done since. So it loses its place and its stale row, and is
 * compared in full if it returns. But a PG that cannot do without it waits. */
static void put_pg(struct meta_state *s, struct rebuild *r, const struct map_pg *old)
{
    const struct map_pool *pool = map_pool(r->map, (uint32_t)(old->id >> 32));
    struct map_pg g = *old;
    uint32_t usable = 0;

    g.set_count = g.stale_count = 0;
    for (uint8_t i = 0; i < old->set_count; i++) {
        if (!is_present(r, old->set[i]))
            continue;
        g.set[g.set_count++] = old->set[i];
        usable += !map_osd(r->map, old->set[i])->failed;
    }
    for (uint8_t i = 0; i < old->stale_count; i++) {
        if (is_present(r, old->stale[i].osd))
            g.stale[g.stale_count++] = old->stale[i];
    }
    if (usable < map_pool_parts(pool)) {
        g = *old;
        r->pgs_short++;
    }
    apply_absent_see_rebuild(s, &g, old);
    g.primary = 0;
    g.active = false;
    state_pg_put(s, &g);
}

/* The nodes' keys were lost with their directories, or are in unknown hands. */
static void put_host(struct meta_state *s, const struct rebuild *r, const struct map_host_key *old)
{
    struct map_host_key first = {.id = r->node, .added_ms = r->time_ms};

    memcpy(first.key, r->key, sizeof(first.key));
    if (old->id == r->node)
        state_host_put(s, &first);
    else if (host_is_client(old->id))
        state_host_put(s, old);
}

static void put_row(struct meta_state *s, struct rebuild *r, struct meta_row *row)
{
    if (row->table == META_TABLE_TRASH) /* nobody could restore it during the outage */
        row->trashed.deleted_ms = r->time_ms;
    if (row->table == META_TABLE_NODE)
        put_node(s, r, &row->node);
    else if (row->table == META_TABLE_OSD)
        put_osd(s, r, &row->osd);
    else if (row->table == META_TABLE_PG)
        put_pg(s, r, &row->pg);
    else if (row->table == META_TABLE_HOST)
        put_host(s, r, &row->host);
    else if (row->table != META_TABLE_CLIENT)
        state_row_put(s, row->table, &row->node);
}

static void put_rows(struct meta_state *s, struct rebuild *r)
{
    struct meta_row row;

    for (enum meta_table table = META_TABLE_NODE; table <= META_TABLE_LAST; table++) {
        for (uint32_t i = 0; i < map_rows_count(r->map, table); i++) {
            map_row_get(r->map, table, map_row_key(r->map, table, i), &row);
            put_row(s, r, &row);
        }
    }
}

/* ---- Counters ---- */

static uint32_t highest_id(const struct map *m, enum meta_table table)
{
    const uint32_t count = map_rows_count(m, table);

    return count > 0 ? (uint32_t)map_row_key(m, table, count - 1) : 0;
}

static uint32_t counter_after(const struct rebuild *r, enum meta_table table)
{
    const uint32_t beyond = highest_id(r->map, table) + COUNTER_GAP;
    const uint32_t least = r->generation * COUNTER_GENERATION;

    return beyond > least ? beyond : least;
}

static void begin_cluster(struct meta_state *s, const struct map *m)
{
    struct state_cluster *c = &s->cluster;

    state_schema_raise(s, m->level);
    memcpy(c->uuid, m->cluster, sizeof(c->uuid));
    c->default_replicas = m->default_replicas;
    c->revision = m->revision;
    c->applied_index = REBUILD_INDEX;
    c->node_last = m->node_last;
    c->osd_last = m->osd_last;
    c->image_last = m->image_last;
    c->client_last = m->client_last;
    c->volume_last = highest_id(m, META_TABLE_VOLUME);
}

static void skip_numbers(struct meta_state *s, const struct rebuild *r)
{
    struct state_cluster *c = &s->cluster;

    apply_numbers_skip(s, &(struct meta_command){0}, &(struct meta_result){0});
    if (r->map->pools_count > 0 || r->map->image_last > 0) /* else the default pool is to come */
        c->pool_last = counter_after(r, META_TABLE_POOL);
    c->node_last += (META_NODES_MAX - c->node_last) / NODES_PART;
    c->volume_last = counter_after(r, META_TABLE_VOLUME);
    c->export_last = counter_after(r, META_TABLE_EXPORT);
    c->s3_key_last = counter_after(r, META_TABLE_S3_KEY);
}

/* ---- Data that the map does not account for ---- */

bool rebuild_is_unknown(const struct map *m, uint64_t layer)
{
    return store_layer_number(layer) > m->image_last || store_layer_root(layer) > m->image_last;
}

static uint64_t bytes_of(const struct rebuild *r, const struct rebuild_layer *l)
{
    return (l->end > 0 ? l->end : 1) * map_pool(r->map, l->pool)->object_size;
}

/* Numbers are unique, but a user may have chosen such a name. */
static void name_after(struct meta_state *s, uint64_t image, uint64_t number,
                       char name[META_NAME_MAX])
{
    struct map_image i;
    struct map_volume v;
    struct map_snapshot t;

    snprintf(name, META_NAME_MAX, "recovered-%" PRIu64, number);
    for (uint32_t n = 2; state_image_by_name(s, name, &i) || state_volume_by_name(s, name, &v) ||
                         state_snapshot_by_name(s, image, name, &t);
         n++)
        snprintf(name, META_NAME_MAX, "recovered-%" PRIu64 "-%u", number, n);
}

static void adopt_root(struct meta_state *s, const struct rebuild *r, const struct rebuild_layer *l,
                       size_t count, struct map_image *i)
{
    const uint64_t root = store_layer_root(l->id);
    struct map_volume v = {.kind = MAP_VOLUME_FILES, .image = root};
    bool is_volume = false;

    for (size_t n = 0; n < count; n++)
        is_volume = is_volume || l[n].is_volume;
    *i = (struct map_image){.id = root, .root = root, .pool = l->pool, .epoch = 1};
    name_after(s, root, root, v.name);
    if (is_volume) {
        i->volume = v.id = ++s->cluster.volume_last;
        i->epoch = COUNTER_GAP; /* its database orders changes by the epochs of its owners */
        snprintf(i->name, sizeof(i->name), "@%u", v.id);
        state_volume_put(s, &v);
    } else {
        i->size = bytes_of(r, l);
        str_copy(i->name, sizeof(i->name), v.name);
    }
    state_image_put(s, i);
    r->kept(r->arg, is_volume ? REBUILD_VOLUME : REBUILD_IMAGE, v.name);
}

/* Nothing says what the layer lay on, so it must not change what the image shows. It becomes a snapshot on a
 * branch of its own, as after a rollback. */
static void adopt_layer(struct meta_state *s, const struct rebuild *r,
                        const struct rebuild_layer *l, const struct map_image *i, uint32_t parent)
{
    const struct map_layer layer = {.id = store_layer_number(l->id),
                                    .root = i->root,
                                    .parent = parent,
                                    .pool = i->pool,
                                    .is_volume = i->volume != 0};
    struct map_snapshot t = {.id = (uint32_t)++s->cluster.image_last,
                             .image = i->id,
                             .root = i->root,
                             .layer = layer.id,
                             .size = i->volume == 0 && bytes_of(r, l) > i->size ? bytes_of(r, l)
                                                                                : i->size,
                             .made_ms = r->time_ms};
    char name[MAP_SUBJECT_MAX + META_NAME_MAX];
    struct map_volume v;

    name_after(s, i->id, layer.id, t.name);
    state_layer_put(s, &layer);
    state_snapshot_put(s, &t);
    snprintf(name, sizeof(name), "%s%s@%s", i->volume != 0 ? MAP_VOLUME_PREFIX : "",
             apply_image_title(s, i, &v), t.name);
    r->kept(r->arg, parent == MAP_NO_LAYER ? REBUILD_WRITES : REBUILD_SNAPSHOT, name);
}

static bool is_of_family(const struct map *m, const struct map_image *i, uint64_t root)
{
    return i->root == root && map_hidden(m, i->id) == NULL;
}

/* The image that gets the family's unknown layers, if possible one outside the trash. NULL: there is none. */
static const struct map_image *find_keeper(const struct map *m, uint64_t root, uint32_t *relatives)
{
    const struct map_image *keeper = NULL;

    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        if (!is_of_family(m, i, root))
            continue;
        ++*relatives;
        if (keeper == NULL || map_trashed(m, keeper->id) != NULL)
            keeper = i;
    }
    return keeper != NULL ? keeper : map_image_of_root(m, root);
}

/* The trash would purge it with what it keeps. */
static void take_from_trash(struct meta_state *s, const struct rebuild *r, struct map_image *i)
{
    memset(i->name, 0, sizeof(i->name));
    name_after(s, i->id, i->id, i->name);
    state_trashed_delete(s, i->id);
    state_image_put(s, i);
    r->kept(r->arg, REBUILD_IMAGE, i->name);
}

static void report_relatives(struct meta_state *s, const struct rebuild *r, uint64_t root)
{
    const struct map *m = r->map;
    char name[MAP_SUBJECT_MAX];
    struct map_volume v;

    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        const struct map_trashed *t = map_trashed(m, i->id);
        if (!is_of_family(m, i, root))
            continue;
        snprintf(name, sizeof(name), "%s%s", i->volume != 0 ? MAP_VOLUME_PREFIX : "",
                 t != NULL ? t->name : apply_image_title(s, i, &v));
        r->kept(r->arg, REBUILD_RELATIVE, name);
    }
}

/* The unknown ones among `count` layers of one root. Among clones, a guess at their parents would mix the data
 * of different images, so each stands alone. */
static void adopt_family(struct meta_state *s, const struct rebuild *r,
                         const struct rebuild_layer *layers, size_t count)
{
    const uint64_t root = store_layer_root(layers[0].id);
    uint32_t relatives = 0;
    struct map_image i;

    if (!rebuild_is_unknown(r->map, layers[count - 1].id))
        return;
    const struct map_image *known = find_keeper(r->map, root, &relatives);
    if (known == NULL || !state_image_get(s, known->id, &i))
        adopt_root(s, r, layers, count, &i);
    else if (relatives > 0 && map_trashed(r->map, i.id) != NULL)
        take_from_trash(s, r, &i);
    uint32_t top = i.head;
    for (const struct rebuild_layer *l = layers; l < layers + count; l++) {
        if (store_layer_number(l->id) == 0 || !rebuild_is_unknown(r->map, l->id))
            continue;
        adopt_layer(s, r, l, &i, relatives > 1 ? MAP_NO_LAYER : top);
        top = relatives > 1 ? top : store_layer_number(l->id);
    }
    if (relatives > 1)
        report_relatives(s, r, root);
    if (top != i.head)
        apply_head_replace(s, &i, i.head);
}

/* The image that writes to this layer was enlarged, unless it is just being shrunk. */
static void grow_image(struct meta_state *s, const struct rebuild *r, const struct rebuild_layer *l)
{
    const struct map_layer *layer = map_layer(r->map, store_layer_number(l->id));
    const uint32_t object_size = map_pool(r->map, l->pool)->object_size;
    struct map_image i;
    struct map_note note;

    if (!state_image_get(s, layer != NULL ? layer->image : l->id, &i) || i.volume != 0 ||
        store_layer(i.root, i.head) != l->id || bytes_of(r, l) < i.size + object_size ||
        (state_note_get(s, i.id, &note) && note.tail != 0))
        return;
    i.size = bytes_of(r, l);
    state_image_put(s, &i);
    r->kept(r->arg, REBUILD_GROWN, i.name);
}

static void keep_layers(struct meta_state *s, const struct rebuild *r)
{
    for (size_t i = 0, first = 0; i < r->layers_count; i++) {
        const struct rebuild_layer *l = &r->layers[i];
        if (!rebuild_is_unknown(r->map, l->id))
            grow_image(s, r, l);
        if (i + 1 < r->layers_count && store_layer_root(l[1].id) == store_layer_root(l->id))
            continue;
        adopt_family(s, r, &r->layers[first], i + 1 - first);
        first = i + 1;
    }
}

int meta_rebuild(struct rebuild *r, void **snapshot, size_t *len)
{
    char origin[24];
    struct meta_state *s;
    int result = meta_state_open(&(struct meta_state_env){0}, &s);

    if (result < 0)
        return result;
    r->pgs_short = 0;
    state_begin(s);
    begin_cluster(s, r->map);
    put_rows(s, r);
    skip_numbers(s, r);
    keep_layers(s, r);
    snprintf(origin, sizeof(origin), "%" PRIu64, r->origin);
    apply_setting_put(s,
                      &(struct meta_setting_set){.name = RECOVERY_ORIGIN_SETTING, .value = origin},
                      r->time_ms);
    if (r->setting.name[0] != '\0')
        apply_setting_put(
            s, &(struct meta_setting_set){.name = r->setting.name, .value = r->setting.value},
            r->time_ms);
    s->cluster.change_floor = s->cluster.revision;
    state_commit(s);
    result = meta_state_serialize(s, snapshot, len);
    meta_state_close(s);
    return result;
}
