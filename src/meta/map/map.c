#include "meta/map/map.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/place.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/level5_records.h"
#include "meta/map/diff.h"
#include "meta/map/rows.h"
#include "meta/ref.h"

enum { PATCH_ROWS_MAX = 16, PATCH_BYTES_MIN = 32 << 10 };

/*
 * Each table of a map is a block with a count of the maps that share it. References are counted
 * without atomics: only the control loop makes, shares and drops maps; other loops read what was
 * posted to them and hand it back (meta/map/feeds.c).
 *
 * A large block keeps its predecessor as a spare. Once no map uses that, it is patched to become the
 * successor: two buffers take turns, and a small change does not copy the table.
 */
struct block {
    uint32_t refs;
    uint32_t count, capacity;
    uint32_t differences_count;
    uint64_t differences[PATCH_ROWS_MAX]; /* keys of the rows in which the spare differs */
    struct block *spare;
    _Alignas(16) uint8_t items[];
};

enum { BLOCK_NAMES = 0 }; /* the blocks array: images by name here, then each table at its number */

struct map_full {
    struct map map; /* First: a map pointer is a map_full pointer. */
    struct block *blocks[META_TABLE_LAST + 1];
    struct level5_view *level5; /* NULL from META_LEVEL_LOSS_TABLES on */
};

/* Where a table's items lie in a row, and how they are keyed. */
static const struct table {
    size_t size;
    size_t row_offset;
    bool key64;
} tables[META_TABLE_LAST + 1] = {
    [META_TABLE_NODE] = {sizeof(struct map_node), offsetof(struct meta_row, node), false},
    [META_TABLE_OSD] = {sizeof(struct map_osd), offsetof(struct meta_row, osd), false},
    [META_TABLE_POOL] = {sizeof(struct map_pool), offsetof(struct meta_row, pool), false},
    [META_TABLE_PG] = {sizeof(struct map_pg), offsetof(struct meta_row, pg), true},
    [META_TABLE_IMAGE] = {sizeof(struct map_image), offsetof(struct meta_row, image), true},
    [META_TABLE_CLIENT] = {sizeof(struct map_client), offsetof(struct meta_row, client), true},
    [META_TABLE_VOLUME] = {sizeof(struct map_volume), offsetof(struct meta_row, volume), false},
    [META_TABLE_EXPORT] = {sizeof(struct map_export), offsetof(struct meta_row, export), false},
    [META_TABLE_S3_KEY] = {sizeof(struct map_s3_key), offsetof(struct meta_row, s3_key), false},
    [META_TABLE_S3_USER] = {sizeof(struct map_s3_user), offsetof(struct meta_row, s3_user), false},
    [META_TABLE_SETTING] = {sizeof(struct map_setting), offsetof(struct meta_row, setting), false},
    [META_TABLE_EVENT] = {sizeof(struct map_event), offsetof(struct meta_row, event), false},
    [META_TABLE_LAYER] = {sizeof(struct map_layer), offsetof(struct meta_row, layer), false},
    [META_TABLE_SNAPSHOT] = {sizeof(struct map_snapshot), offsetof(struct meta_row, snapshot),
                             false},
    [META_TABLE_TRASH] = {sizeof(struct map_trashed), offsetof(struct meta_row, trashed), true},
    [META_TABLE_NOTE] = {sizeof(struct map_note), offsetof(struct meta_row, note), true},
    [META_TABLE_ATTACHMENT] = {sizeof(struct map_attachment), offsetof(struct meta_row, attachment),
                               true},
    [META_TABLE_RULE] = {sizeof(struct map_rule), offsetof(struct meta_row, rule), true},
    [META_TABLE_SESSION] = {sizeof(struct map_session), offsetof(struct meta_row, session), true},
    [META_TABLE_WRITER] = {sizeof(struct map_writer), offsetof(struct meta_row, writer), true},
    [META_TABLE_BACKUP_TARGET] = {sizeof(struct map_backup_target),
                                  offsetof(struct meta_row, backup_target), false},
    [META_TABLE_BACKUP_JOB] = {sizeof(struct map_backup_job), offsetof(struct meta_row, backup_job),
                               false},
    [META_TABLE_BACKUP_POINT] = {sizeof(struct map_backup_point),
                                 offsetof(struct meta_row, backup_point), true},
    [META_TABLE_HOST] = {sizeof(struct map_host_key), offsetof(struct meta_row, host), false},
    [META_TABLE_BACKUP_TRIAL] = {sizeof(struct map_backup_trial),
                                 offsetof(struct meta_row, backup_trial), true},
    [META_TABLE_BACKUP_ORIGIN] = {sizeof(struct map_backup_origin),
                                  offsetof(struct meta_row, backup_origin), true},
    [META_TABLE_MASTER_KEY] = {sizeof(struct map_master_key), offsetof(struct meta_row, master_key),
                               true},
    [META_TABLE_DOUBT] = {sizeof(struct map_doubt), offsetof(struct meta_row, doubt), true},
    [META_TABLE_INDEX_LOSS] = {sizeof(struct map_index_loss), offsetof(struct meta_row, index_loss),
                               true},
    [META_TABLE_MISSED] = {sizeof(struct missed_record), offsetof(struct meta_row, missed), true},
    [META_TABLE_ACCEPTANCE] = {sizeof(struct map_acceptance), offsetof(struct meta_row, acceptance),
                               true},
};

static_assert(offsetof(struct map_node, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_osd, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_pool, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_pg, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_image, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_client, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_volume, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_export, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_s3_key, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_s3_user, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_trashed, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_note, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_attachment, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_rule, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_session, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_writer, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_backup_target, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_backup_job, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_backup_point, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_backup_trial, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_backup_origin, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_master_key, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_host_key, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_setting, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_event, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_layer, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_snapshot, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_doubt, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_index_loss, id) == 0, "items begin with their key");
static_assert(offsetof(struct missed_record, id) == 0, "items begin with their key");
static_assert(offsetof(struct map_acceptance, id) == 0, "items begin with their key");

static uint64_t item_key(const struct table *t, const void *item)
{
    uint64_t wide;
    uint32_t narrow;

    if (t->key64) {
        memcpy(&wide, item, sizeof(wide));
        return wide;
    }
    memcpy(&narrow, item, sizeof(narrow));
    return narrow;
}

/* ---- Look-ups ---- */

/* The place of `key` among the items, or where it would be. */
static uint32_t find_place(const struct table *t, const void *items, uint32_t count, uint64_t key)
{
    uint32_t low = 0, high = count;

    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        if (item_key(t, (const char *)items + mid * t->size) < key)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

/* Keys are given one after another, PGs in each pool. So where nothing was deleted an item is as
 * far from the first one as its key, or from the last one. */
static inline uint32_t guess_place(const struct table *t, const void *items, uint32_t count,
                                   uint64_t key)
{
    uint64_t place = key - item_key(t, items);

    if (place < count)
        return (uint32_t)place;
    place = count - 1 - (item_key(t, (const char *)items + (count - 1) * t->size) - key);
    return place < count ? (uint32_t)place : 0;
}

/* Each I/O looks up a dozen items. Inlined, the size of an item and of its key are constants. */
static inline __attribute__((always_inline)) const void *
find(enum meta_table table, const void *items, uint32_t count, uint64_t key)
{
    const struct table *t = &tables[table];

    if (count == 0)
        return NULL;
    uint32_t place = guess_place(t, items, count, key);
    if (item_key(t, (const char *)items + place * t->size) != key)
        place = find_place(t, items, count, key);

    if (place == count)
        return NULL;
    const void *item = (const char *)items + place * t->size;
    return item_key(t, item) == key ? item : NULL;
}

const struct map_node *map_node(const struct map *m, uint32_t id)
{
    return find(META_TABLE_NODE, m->nodes, m->nodes_count, id);
}

const struct map_osd *map_osd(const struct map *m, uint32_t id)
{
    return find(META_TABLE_OSD, m->osds, m->osds_count, id);
}

bool map_osd_is_removed(const struct map *m, uint32_t id)
{
    return id <= m->osd_last && map_osd(m, id) == NULL;
}

uint32_t map_osd_share(const struct map_osd *o, const struct map_node *n)
{
    uint64_t share = (uint64_t)o->weight * (MAP_OSD_OUT - o->held_back) / MAP_OSD_OUT;

    if (o->held_back == MAP_OSD_OUT || n->leaving)
        return 0;
    return share > 0 ? (uint32_t)share : 1;
}

bool map_pg_has(const struct map_pg *g, uint32_t osd)
{
    for (uint8_t i = 0; i < g->set_count; i++) {
        if (g->set[i] == osd)
            return true;
    }
    return false;
}

bool map_pg_is_target(const struct map_pg *g, uint32_t osd)
{
    for (uint8_t i = 0; i < g->target_count; i++) {
        if (g->target[i] == osd)
            return true;
    }
    return false;
}

uint32_t map_pg_position(const struct map_pg *g, uint32_t osd)
{
    uint32_t position = 0;

    while (position < g->holders_count && g->holders[position] != osd)
        position++;
    return position;
}

const struct map_stale *map_pg_stale(const struct map_pg *g, uint32_t osd)
{
    for (uint8_t i = 0; i < g->stale_count; i++) {
        if (g->stale[i].osd == osd)
            return &g->stale[i];
    }
    return NULL;
}

/* Apply decides by this, so it must count members as every release does. Where failure domains make an old replica
 * needless, the leader removes its row. */
bool map_pg_needs(const struct map_pg *g, const struct map_pool *pool, uint32_t osd)
{
    return map_pg_is_target(g, osd) || map_pg_has(g, osd) ||
           (map_pg_stale(g, osd) != NULL && g->set_count < pool->replicas);
}

const struct map_pool *map_pool(const struct map *m, uint32_t id)
{
    return find(META_TABLE_POOL, m->pools, m->pools_count, id);
}

const struct map_pg *map_pg(const struct map *m, uint64_t id)
{
    return find(META_TABLE_PG, m->pgs, m->pgs_count, id);
}

const struct map_image *map_image(const struct map *m, uint64_t id)
{
    return find(META_TABLE_IMAGE, m->images, m->images_count, id);
}

/* The place of `name` among images_by_name, or where it would be. */
static uint32_t find_name(const struct map *m, const uint64_t *ids, uint32_t count,
                          const char *name)
{
    uint32_t low = 0, high = count;

    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        const struct map_image *image = map_image(m, ids[mid]);
        check(image != NULL);
        if (strcmp(image->name, name) < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

uint32_t map_name_place(const struct map *m, const char *name)
{
    return find_name(m, m->images_by_name, m->images_count, name);
}

bool map_pool_is_led_by(const struct map *m, uint32_t pool, uint32_t node)
{
    const struct map_pg *pg;

    for (uint64_t id = (uint64_t)pool << 32; (pg = map_pg(m, id)) != NULL; id++) {
        const struct map_osd *osd = map_osd(m, pg->primary);
        if (osd != NULL)
            return osd->node == node;
    }
    return false;
}

const struct map_image *map_image_by_name(const struct map *m, const char *name)
{
    uint32_t id;

    if (ref_parse(name, &id)) {
        const struct map_image *image = map_image_by_ref(m, id);
        return image != NULL && map_image_is_device(image) ? image : NULL;
    }
    const uint32_t place = find_name(m, m->images_by_name, m->images_count, name);
    if (place == m->images_count)
        return NULL;
    const struct map_image *image = map_image(m, m->images_by_name[place]);
    return map_image_is_device(image) && strcmp(image->name, name) == 0 ? image : NULL;
}

const struct map_host_key *map_host_key(const struct map *m, uint32_t id)
{
    return find(META_TABLE_HOST, m->hosts, m->hosts_count, id);
}

const struct map_client *map_client(const struct map *m, uint64_t id)
{
    return find(META_TABLE_CLIENT, m->clients, m->clients_count, id);
}

bool map_client_is_fenced(const struct map *m, uint64_t id)
{
    const struct map_client *c = map_client(m, id);

    return c != NULL ? c->fenced : id <= m->client_last;
}

void map_host_name(const struct map *m, uint32_t node, char dst[META_NAME_MAX])
{
    const struct map_node *row = m != NULL ? map_node(m, node) : NULL;

    dst[0] = '\0';
    if (row != NULL)
        map_ip_format(row->addr.ip, dst);
    else if (m != NULL && map_client_host(m, node) != NULL)
        str_copy(dst, META_NAME_MAX, map_host_title(m, node));
}

/* As apply_claim_has_lapsed(). */
static bool claim_has_lapsed(const struct map *m, uint64_t image, uint64_t client)
{
    const struct map_client *c = map_client(m, client);
    uint32_t count;
    const struct map_session *all = map_sessions_of(m, image, &count);
    bool has_lapsed = c != NULL && c->is_expired;

    for (uint32_t n = 0; n < count && has_lapsed; n++)
        has_lapsed = all[n].client != client || !all[n].is_dirty;
    return has_lapsed;
}

bool map_is_claimed(const struct map *m, const struct map_note *note)
{
    for (uint32_t i = 0; note != NULL && i < note->claims_count; i++) {
        const uint64_t client = note->claims[i].client;
        if (!map_client_is_fenced(m, client) && !claim_has_lapsed(m, note->id, client))
            return true;
    }
    return false;
}

const struct map_volume *map_volume(const struct map *m, uint32_t id)
{
    return find(META_TABLE_VOLUME, m->volumes, m->volumes_count, id);
}

void map_subject(const struct map *m, const struct map_image *i, char dst[MAP_SUBJECT_MAX])
{
    const struct map_volume *v = i != NULL ? map_volume(m, i->volume) : NULL;

    if (v != NULL)
        snprintf(dst, MAP_SUBJECT_MAX, MAP_VOLUME_PREFIX "%s", v->name);
    else
        snprintf(dst, MAP_SUBJECT_MAX, "%s", i != NULL ? i->name : "");
}

const struct map_volume *map_volume_by_name(const struct map *m, const char *name)
{
    uint32_t id;

    if (ref_parse(name, &id))
        return map_volume(m, id);
    for (uint32_t i = 0; i < m->volumes_count; i++) {
        if (strcmp(m->volumes[i].name, name) == 0)
            return &m->volumes[i];
    }
    return NULL;
}

const struct map_export *map_export(const struct map *m, uint32_t id)
{
    return find(META_TABLE_EXPORT, m->exports, m->exports_count, id);
}

bool map_s3_access_is_valid(const char *access)
{
    const size_t len =
        strspn(access, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-@+");

    return access[len] == '\0' && access[0] != '-' && len >= 3 && len < META_S3_ACCESS_MAX;
}

const struct map_s3_key *map_s3_key(const struct map *m, uint32_t id)
{
    return find(META_TABLE_S3_KEY, m->s3_keys, m->s3_keys_count, id);
}

const struct map_s3_key *map_s3_key_by_access(const struct map *m, const char *access)
{
    for (uint32_t i = 0; i < m->s3_keys_count; i++) {
        if (strcmp(m->s3_keys[i].access, access) == 0)
            return &m->s3_keys[i];
    }
    return NULL;
}

void map_setting_append(char value[META_NAME_MAX], const char *text)
{
    size_t len = strlen(value);

    for (; *text != '\0' && len < META_NAME_MAX - 1; text++)
        value[len++] = (char)(*text >= ' ' && *text <= '~' ? *text : '?');
    value[len] = '\0';
}

const struct map_setting *map_setting(const struct map *m, const char *name)
{
    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (strcmp(m->settings[i].name, name) == 0)
            return &m->settings[i];
    }
    return NULL;
}

uint64_t map_config(const struct map *m, enum setting_id id)
{
    if (m != NULL && (m->config.is_set >> id & 1) != 0)
        return m->config.of[id];
    return (uint32_t)id < SETTINGS ? settings[id].usual : 0;
}

const struct map_trashed *map_trashed(const struct map *m, uint64_t image)
{
    return find(META_TABLE_TRASH, m->trash, m->trash_count, image);
}

const struct map_note *map_note(const struct map *m, uint64_t image)
{
    return find(META_TABLE_NOTE, m->notes, m->notes_count, image);
}

const struct map_attachment *map_attachment(const struct map *m, uint64_t image, uint32_t number)
{
    return find(META_TABLE_ATTACHMENT, m->attachments, m->attachments_count, image << 32 | number);
}

const struct map_attachment *map_attachments_of(const struct map *m, uint64_t image,
                                                uint32_t *count)
{
    const uint32_t first = find_place(&tables[META_TABLE_ATTACHMENT], m->attachments,
                                      m->attachments_count, image << 32);

    *count = 0;
    while (first + *count < m->attachments_count &&
           m->attachments[first + *count].id >> 32 == image)
        ++*count;
    return *count > 0 ? &m->attachments[first] : NULL;
}

const struct map_session *map_session(const struct map *m, uint64_t id)
{
    return find(META_TABLE_SESSION, m->sessions, m->sessions_count, id);
}

const struct map_session *map_sessions_of(const struct map *m, uint64_t image, uint32_t *count)
{
    const struct table *t = &tables[META_TABLE_SESSION];
    const uint32_t first = find_place(t, m->sessions, m->sessions_count, image << 32);

    *count = find_place(t, m->sessions, m->sessions_count, image << 32 | UINT32_MAX) - first;
    return *count > 0 ? &m->sessions[first] : NULL;
}

const struct map_rule *map_rules_of(const struct map *m, uint64_t image, uint32_t *count)
{
    const struct table *t = &tables[META_TABLE_RULE];
    const uint32_t first = find_place(t, m->rules, m->rules_count, image << 32);

    *count = find_place(t, m->rules, m->rules_count, image << 32 | UINT32_MAX) - first;
    return *count > 0 ? &m->rules[first] : NULL;
}

const struct map_writer *map_writers_of(const struct map *m, uint64_t image, uint32_t *count)
{
    const struct table *t = &tables[META_TABLE_WRITER];
    const uint32_t first = find_place(t, m->writers, m->writers_count, image << 32);

    *count = find_place(t, m->writers, m->writers_count, image << 32 | UINT32_MAX) - first;
    return *count > 0 ? &m->writers[first] : NULL;
}

const struct map_doubt *map_doubt(const struct map *m, uint64_t pg)
{
    return find(META_TABLE_DOUBT, m->doubts, m->doubts_count, pg);
}

const struct map_index_loss *map_index_loss(const struct map *m, uint64_t pg)
{
    return find(META_TABLE_INDEX_LOSS, m->index_losses, m->index_losses_count, pg);
}

const struct missed_record *map_missed(const struct map *m, uint64_t pg, uint32_t osd)
{
    return find(META_TABLE_MISSED, m->missed, m->missed_count, missed_id(pg, osd));
}

uint32_t map_missed_after(const struct map *m, uint64_t id)
{
    return find_place(&tables[META_TABLE_MISSED], m->missed, m->missed_count, id + 1);
}

const struct missed_record *map_missed_of(const struct map *m, uint64_t pg, uint32_t *count)
{
    const uint32_t first = map_missed_after(m, missed_id(pg, 0)); /* no OSD has the ID 0 */

    *count = 0;
    while (first + *count < m->missed_count && m->missed[first + *count].pg == pg)
        ++*count;
    return *count > 0 ? &m->missed[first] : NULL;
}

uint64_t map_acceptance(const struct map *m, uint32_t pool, enum loss_kind kind)
{
    const struct map_acceptance *a = find(META_TABLE_ACCEPTANCE, m->acceptances,
                                          m->acceptances_count, acceptance_id(pool, kind));

    return a != NULL ? a->stamp : 0;
}

const struct map_layer *map_layer(const struct map *m, uint32_t id)
{
    return find(META_TABLE_LAYER, m->layers, m->layers_count, id);
}

const struct map_snapshot *map_snapshot(const struct map *m, uint32_t id)
{
    return find(META_TABLE_SNAPSHOT, m->snapshots, m->snapshots_count, id);
}

const struct map_snapshot *map_snapshot_by_name(const struct map *m, uint64_t image,
                                                const char *name)
{
    uint32_t id;

    if (ref_parse(name, &id)) {
        const struct map_snapshot *t = map_snapshot_by_ref(m, id);
        return t != NULL && t->image == image && !map_snapshot_is_internal(t) ? t : NULL;
    }
    for (uint32_t i = 0; i < m->snapshots_count; i++) {
        const struct map_snapshot *t = &m->snapshots[i];
        if (t->image == image && strcmp(t->name, name) == 0 && !map_snapshot_is_internal(t))
            return t;
    }
    return NULL;
}

const struct map_volume *map_volume_of_buckets(const struct map *m)
{
    return map_next_volume_of_buckets(m, 0);
}

const struct map_volume *map_next_volume_of_buckets(const struct map *m, uint64_t after)
{
    for (uint32_t i = 0; i < m->volumes_count; i++) {
        if (m->volumes[i].id > after && m->volumes[i].kind == MAP_VOLUME_BUCKETS)
            return &m->volumes[i];
    }
    return NULL;
}

const struct map_export *map_export_for(const struct map *m, uint32_t volume,
                                        const struct loop_addr *addr)
{
    const struct map_export *best = NULL;

    for (uint32_t i = 0; i < m->exports_count; i++) {
        const struct map_export *e = &m->exports[i];
        if (e->volume == volume && map_network_has(&e->network, addr) &&
            (best == NULL || e->network.bits > best->network.bits))
            best = e;
    }
    return best;
}

uint32_t map_pool_turn(const struct map_pool *p)
{
    return p->pg_turn != 0 ? p->pg_turn : p->pg_count;
}

uint32_t map_pool_period(const struct map_pool *p)
{
    return map_pool_turn(p) << p->run_shift;
}

bool map_pg_parent(const struct map_pool *p, uint32_t *number, uint32_t *turn)
{
    while (*turn > p->pg_first && *number < *turn / 2)
        *turn /= 2;
    if (*turn <= p->pg_first)
        return false;
    *turn /= 2;
    *number -= *turn;
    return true;
}

/* One that cannot go on without a member that is down may still be active. */
bool map_pg_is_served(const struct map *m, const struct map_pg *pg)
{
    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *osd = map_osd(m, pg->set[i]);
        if (osd == NULL || !osd->up)
            return false;
    }
    return pg->active;
}

bool map_pool_is_served(const struct map *m, uint32_t pool)
{
    const struct map_pg *pg = map_pg(m, (uint64_t)pool << 32);

    for (; pg != NULL && pg < m->pgs + m->pgs_count && pg->id >> 32 == pool; pg++) {
        if (!map_pg_is_served(m, pg))
            return false;
    }
    return pg != NULL;
}

uint64_t map_pg_of(const struct map_pool *p, const struct map_image *image, uint64_t object)
{
    static_assert((int)META_FILE_SHIFT == (int)PLACE_FILE_SHIFT, "files are spread by number");
    const uint64_t place = place_of(image->root, image->volume != 0, p->run_shift, object);

    return place_pg(place, p->id, map_pool_turn(p), p->pg_count);
}

/* ---- Blocks ---- */

static struct block *block_new(uint32_t capacity, size_t item_size)
{
    struct block *b = mem_realloc(NULL, sizeof(*b) + (size_t)capacity * item_size);

    *b = (struct block){.refs = 1, .capacity = capacity};
    return b;
}

static void block_unref(struct block *b)
{
    while (b != NULL) {
        struct block *spare = b->spare;
        check(b->refs > 0);
        if (--b->refs > 0)
            return;
        free(b);
        b = spare;
    }
}

/* Let the public pointers and counts follow the blocks. */
static void map_point(struct map_full *f)
{
    struct map *m = &f->map;

    m->nodes = (void *)f->blocks[META_TABLE_NODE]->items;
    m->nodes_count = f->blocks[META_TABLE_NODE]->count;
    m->osds = (void *)f->blocks[META_TABLE_OSD]->items;
    m->osds_count = f->blocks[META_TABLE_OSD]->count;
    m->pools = (void *)f->blocks[META_TABLE_POOL]->items;
    m->pools_count = f->blocks[META_TABLE_POOL]->count;
    m->pgs = (void *)f->blocks[META_TABLE_PG]->items;
    m->pgs_count = f->blocks[META_TABLE_PG]->count;
    m->images = (void *)f->blocks[META_TABLE_IMAGE]->items;
    m->images_count = f->blocks[META_TABLE_IMAGE]->count;
    m->clients = (void *)f->blocks[META_TABLE_CLIENT]->items;
    m->clients_count = f->blocks[META_TABLE_CLIENT]->count;
    m->volumes = (void *)f->blocks[META_TABLE_VOLUME]->items;
    m->volumes_count = f->blocks[META_TABLE_VOLUME]->count;
    m->exports = (void *)f->blocks[META_TABLE_EXPORT]->items;
    m->exports_count = f->blocks[META_TABLE_EXPORT]->count;
    m->s3_keys = (void *)f->blocks[META_TABLE_S3_KEY]->items;
    m->s3_keys_count = f->blocks[META_TABLE_S3_KEY]->count;
    m->s3_users = (void *)f->blocks[META_TABLE_S3_USER]->items;
    m->s3_users_count = f->blocks[META_TABLE_S3_USER]->count;
    m->settings = (void *)f->blocks[META_TABLE_SETTING]->items;
    m->settings_count = f->blocks[META_TABLE_SETTING]->count;
    m->events = (void *)f->blocks[META_TABLE_EVENT]->items;
    m->events_count = f->blocks[META_TABLE_EVENT]->count;
    m->layers = (void *)f->blocks[META_TABLE_LAYER]->items;
    m->layers_count = f->blocks[META_TABLE_LAYER]->count;
    m->snapshots = (void *)f->blocks[META_TABLE_SNAPSHOT]->items;
    m->snapshots_count = f->blocks[META_TABLE_SNAPSHOT]->count;
    m->trash = (void *)f->blocks[META_TABLE_TRASH]->items;
    m->trash_count = f->blocks[META_TABLE_TRASH]->count;
    m->notes = (void *)f->blocks[META_TABLE_NOTE]->items;
    m->notes_count = f->blocks[META_TABLE_NOTE]->count;
    m->attachments = (void *)f->blocks[META_TABLE_ATTACHMENT]->items;
    m->attachments_count = f->blocks[META_TABLE_ATTACHMENT]->count;
    m->rules = (void *)f->blocks[META_TABLE_RULE]->items;
    m->rules_count = f->blocks[META_TABLE_RULE]->count;
    m->sessions = (void *)f->blocks[META_TABLE_SESSION]->items;
    m->sessions_count = f->blocks[META_TABLE_SESSION]->count;
    m->writers = (void *)f->blocks[META_TABLE_WRITER]->items;
    m->writers_count = f->blocks[META_TABLE_WRITER]->count;
    m->backup_targets = (void *)f->blocks[META_TABLE_BACKUP_TARGET]->items;
    m->backup_targets_count = f->blocks[META_TABLE_BACKUP_TARGET]->count;
    m->backup_jobs = (void *)f->blocks[META_TABLE_BACKUP_JOB]->items;
    m->backup_jobs_count = f->blocks[META_TABLE_BACKUP_JOB]->count;
    m->backup_points = (void *)f->blocks[META_TABLE_BACKUP_POINT]->items;
    m->backup_points_count = f->blocks[META_TABLE_BACKUP_POINT]->count;
    m->backup_trials = (void *)f->blocks[META_TABLE_BACKUP_TRIAL]->items;
    m->backup_trials_count = f->blocks[META_TABLE_BACKUP_TRIAL]->count;
    m->backup_origins = (void *)f->blocks[META_TABLE_BACKUP_ORIGIN]->items;
    m->backup_origins_count = f->blocks[META_TABLE_BACKUP_ORIGIN]->count;
    m->hosts = (void *)f->blocks[META_TABLE_HOST]->items;
    m->hosts_count = f->blocks[META_TABLE_HOST]->count;
    m->master_keys = (void *)f->blocks[META_TABLE_MASTER_KEY]->items;
    m->master_keys_count = f->blocks[META_TABLE_MASTER_KEY]->count;
    m->doubts = (void *)f->blocks[META_TABLE_DOUBT]->items;
    m->doubts_count = f->blocks[META_TABLE_DOUBT]->count;
    m->index_losses = (void *)f->blocks[META_TABLE_INDEX_LOSS]->items;
    m->index_losses_count = f->blocks[META_TABLE_INDEX_LOSS]->count;
    m->missed = (void *)f->blocks[META_TABLE_MISSED]->items;
    m->missed_count = f->blocks[META_TABLE_MISSED]->count;
    m->acceptances = (void *)f->blocks[META_TABLE_ACCEPTANCE]->items;
    m->acceptances_count = f->blocks[META_TABLE_ACCEPTANCE]->count;
    m->images_by_name = (const void *)f->blocks[BLOCK_NAMES]->items;
}

/* ---- Rows ---- */

static const struct block *block_of(const struct map *m, enum meta_table table)
{
    return ((const struct map_full *)m)->blocks[table];
}

uint32_t map_rows_count(const struct map *m, enum meta_table table)
{
    return table == META_TABLE_CLUSTER ? 1 : block_of(m, table)->count;
}

uint64_t map_row_key(const struct map *m, enum meta_table table, uint32_t place)
{
    const struct table *t = &tables[table];

    return table == META_TABLE_CLUSTER ? 0
                                       : item_key(t, block_of(m, table)->items + place * t->size);
}

static struct meta_row_cluster row_of_cluster(const struct map *m)
{
    struct meta_row_cluster c = {.default_replicas = m->default_replicas,
                                 .client_last = m->client_last,
                                 .image_last = m->image_last,
                                 .level = m->level,
                                 .osd_last = m->osd_last,
                                 .node_last = m->node_last};

    memcpy(c.cluster, m->cluster, sizeof(c.cluster));
    return c;
}

void map_row_get(const struct map *m, enum meta_table table, uint64_t key, struct meta_row *row)
{
    memset(row, 0, sizeof(*row));
    row->table = table;
    row->key = key;
    row->present = true;
    if (table == META_TABLE_CLUSTER) {
        row->cluster = row_of_cluster(m);
        return;
    }
    const struct block *b = block_of(m, table);
    const void *item = find(table, b->items, b->count, key);
    row->present = item != NULL;
    if (item != NULL)
        memcpy((char *)row + tables[table].row_offset, item, tables[table].size);
}

static void diff_put(const struct map *m, enum meta_table table, uint64_t key, struct pack *out)
{
    struct meta_row row;

    map_row_get(m, table, key, &row);
    meta_row_put(out, &row, META_LEVEL_LAST);
}

/* Items are compared as bytes: padding can only make a row seem new. */
void map_diff(const struct map *before, const struct map *after, enum meta_table table,
              struct pack *out)
{
    if (table == META_TABLE_CLUSTER) {
        diff_put(after, table, 0, out);
        return;
    }
    const struct block *old = before != NULL ? block_of(before, table) : NULL;
    const struct block *new = block_of(after, table);
    const uint32_t old_count = old != NULL ? old->count : 0;
    const size_t size = tables[table].size;
    uint32_t at = 0;

    if (old == new)
        return;
    for (uint32_t i = 0; i < new->count; i++) {
        const uint64_t key = map_row_key(after, table, i);
        for (; at < old_count && map_row_key(before, table, at) < key; at++)
            diff_put(after, table, map_row_key(before, table, at), out);
        const bool was_there = at < old_count && map_row_key(before, table, at) == key;
        if (!was_there || memcmp(old->items + at * size, new->items + i *size, size) != 0)
            diff_put(after, table, key, out);
        at += was_there;
    }
    for (; at < old_count; at++)
        diff_put(after, table, map_row_key(before, table, at), out);
}

/* ---- Building ---- */

/* Touched rows of all tables, in the order (table, key), each key once. */
struct touched {
    struct meta_row *rows;
    uint32_t count;
    uint32_t first[META_TABLE_LAST + 2]; /* of each table; the next table's is its end */
};

struct order {
    uint32_t row;
    uint32_t table;
    uint64_t key;
};

static int order_compare(const void *a, const void *b)
{
    const struct order *x = a, *y = b;

    if (x->table != y->table)
        return x->table < y->table ? -1 : 1;
    if (x->key != y->key)
        return x->key < y->key ? -1 : 1;
    return x->row < y->row ? -1 : 1;
}

/* All rows as they come, or -EPROTO. */
static int touched_read(struct slice bytes, struct meta_row **rows, uint32_t *count)
{
    struct unpack u;
    uint32_t capacity = 0;

    *rows = NULL;
    *count = 0;
    unpack_init(&u, bytes);
    while (unpack_left(&u) > 0) {
        if (*count == capacity) {
            capacity = capacity == 0 ? 16 : 2 * capacity;
            *rows = mem_realloc(*rows, capacity * sizeof(**rows));
        }
        if (meta_row_get(&u, &(*rows)[*count]) < 0) {
            free(*rows);
            *rows = NULL;
            return -EPROTO;
        }
        ++*count;
    }
    return 0;
}

static int touched_init(struct touched *t, struct slice bytes)
{
    struct meta_row *rows;
    uint32_t count;

    memset(t, 0, sizeof(*t));
    if (touched_read(bytes, &rows, &count) < 0)
        return -EPROTO;
    if (count == 0)
        return 0;

    struct order *order = mem_zalloc(count * sizeof(*order));
    for (uint32_t i = 0; i < count; i++)
        order[i] = (struct order){i, (uint32_t)rows[i].table, rows[i].key};
    qsort(order, count, sizeof(*order), order_compare);

    t->rows = mem_zalloc(count * sizeof(*t->rows));
    for (uint32_t i = 0; i < count; i++) {
        if (i + 1 < count && order[i].table == order[i + 1].table &&
            order[i].key == order[i + 1].key)
            continue; /* a later row of the same key counts */
        t->rows[t->count++] = rows[order[i].row];
    }
    free(order);
    free(rows);

    uint32_t at = 0;
    for (uint32_t table = 0; table <= META_TABLE_LAST + 1; table++) {
        while (at < t->count && (uint32_t)t->rows[at].table < table)
            at++;
        t->first[table] = at;
    }
    return 0;
}

static void block_add(struct block *b, const struct table *t, const void *items, uint32_t count)
{
    if (count > 0)
        memcpy(b->items + b->count * t->size, items, count * t->size);
    b->count += count;
}

/* The old items with the touched ones put in, replaced or left out. */
static struct block *block_merge(const struct block *old, enum meta_table table,
                                 const struct meta_row *rows, uint32_t count)
{
    const struct table *t = &tables[table];
    struct block *b = block_new(old->count + count + old->count / 16, t->size);
    uint32_t at = 0;

    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *rest = old->items + at * t->size;
        uint32_t before = find_place(t, rest, old->count - at, rows[i].key);

        block_add(b, t, rest, before);
        at += before;
        if (at < old->count && item_key(t, old->items + at * t->size) == rows[i].key)
            at++;
        if (rows[i].present)
            block_add(b, t, (const char *)&rows[i] + t->row_offset, 1);
    }
    block_add(b, t, old->items + at * t->size, old->count - at);
    return b;
}

/* In place. A NULL item is removed. */
static void block_patch(struct block *b, const struct table *t, uint64_t key, const void *item)
{
    const uint32_t place = find_place(t, b->items, b->count, key);
    uint8_t *at = b->items + place * t->size;
    const bool had = place < b->count && item_key(t, at) == key, has = item != NULL;

    if (had != has)
        memmove(at + has * t->size, at + had * t->size, (b->count - place - had) * t->size);
    if (has)
        memcpy(at, item, t->size);
    b->count = b->count + has - had;
}

static struct block *block_follow(struct block *old, enum meta_table table,
                                  const struct meta_row *rows, uint32_t count)
{
    const struct table *t = &tables[table];
    const bool is_patch = count <= PATCH_ROWS_MAX && old->count * t->size >= PATCH_BYTES_MIN;
    struct block *b = old->spare;

    old->spare = NULL;
    if (is_patch && b != NULL && b->refs == 1 &&
        b->count + old->differences_count + count <= b->capacity) {
        check(b->spare == NULL);
        for (uint32_t i = 0; i < old->differences_count; i++)
            block_patch(b, t, old->differences[i],
                        find(table, old->items, old->count, old->differences[i]));
        for (uint32_t i = 0; i < count; i++)
            block_patch(b, t, rows[i].key,
                        rows[i].present ? (const char *)&rows[i] + t->row_offset : NULL);
    } else {
        block_unref(b);
        b = block_merge(old, table, rows, count);
    }
    if (is_patch) {
        for (uint32_t i = 0; i < count; i++)
            b->differences[i] = rows[i].key;
        b->differences_count = count;
        b->spare = old;
        old->refs++;
    }
    return b;
}

static int name_compare(const void *a, const void *b)
{
    const struct map_image *const *x = a, *const *y = b;
    int order = strcmp((*x)->name, (*y)->name);

    if (order != 0)
        return order;
    return (*x)->id < (*y)->id ? -1 : (*x)->id > (*y)->id;
}

static struct block *names_build(const struct map *m)
{
    struct block *b = block_new(m->images_count, sizeof(uint64_t));
    const struct map_image **images = mem_zalloc((m->images_count + 1) * sizeof(*images));
    uint64_t *ids = (void *)b->items;

    for (uint32_t i = 0; i < m->images_count; i++)
        images[i] = &m->images[i];
    qsort(images, m->images_count, sizeof(*images), name_compare);
    for (uint32_t i = 0; i < m->images_count; i++)
        ids[i] = images[i]->id;
    b->count = m->images_count;
    free(images);
    return b;
}

/* Most changes of images are of pens and snapshots. */
static bool changes_name(const struct map *old, const struct meta_row *row)
{
    const struct map_image *before = map_image(old, row->key);

    return before == NULL ? row->present
                          : !row->present || strcmp(before->name, row->image.name) != 0;
}

/* Names that go are found by the old map, and then those that come by the new one. */
static struct block *names_follow(const struct map_full *o, const struct map *m,
                                  const struct touched *t)
{
    enum { CHANGES_MAX = 64 }; /* for more, it is quicker to sort them all */
    uint64_t changed[CHANGES_MAX];
    uint32_t count = 0;

    for (uint32_t i = t->first[META_TABLE_IMAGE]; i < t->first[META_TABLE_IMAGE + 1]; i++) {
        if (count == CHANGES_MAX)
            return names_build(m);
        if (changes_name(&o->map, &t->rows[i]))
            changed[count++] = t->rows[i].key;
    }
    if (count == 0) {
        o->blocks[BLOCK_NAMES]->refs++;
        return o->blocks[BLOCK_NAMES];
    }
    struct block *b = block_new(o->map.images_count + count, sizeof(uint64_t));
    b->count = o->map.images_count;
    uint64_t *ids = memcpy(b->items, o->map.images_by_name, b->count * sizeof(*ids));
    for (uint32_t i = 0; i < count; i++) {
        const struct map_image *gone = map_image(&o->map, changed[i]);
        if (gone == NULL)
            continue;
        uint32_t at = find_name(&o->map, ids, b->count, gone->name);
        while (ids[at] != gone->id) /* a faulty peer may have sent one name twice */
            at++;
        memmove(ids + at, ids + at + 1, (--b->count - at) * sizeof(*ids));
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct map_image *added = map_image(m, changed[i]);
        if (added == NULL)
            continue;
        const uint32_t at = find_name(m, ids, b->count, added->name);
        memmove(ids + at + 1, ids + at, (b->count++ - at) * sizeof(*ids));
        ids[at] = added->id;
    }
    return b;
}

static void map_take_cluster(struct map *m, const struct meta_row *row)
{
    struct meta_row_cluster gone = {0};
    const struct meta_row_cluster *c = row->present ? &row->cluster : &gone;

    memcpy(m->cluster, c->cluster, sizeof(m->cluster));
    m->default_replicas = c->default_replicas;
    m->client_last = c->client_last;
    m->image_last = c->image_last;
    m->level = c->level;
    m->osd_last = c->osd_last;
    m->node_last = c->node_last;
}

int map_build(const struct map *old, struct slice rows, uint64_t revision, struct map **out)
{
    const struct map_full *o = (const void *)old;
    struct touched t;

    if (touched_init(&t, rows) < 0)
        return -EPROTO;

    struct map_full *f = mem_zalloc(sizeof(*f));
    if (old != NULL)
        f->map = *old;
    f->map.revision = revision;
    if (t.first[META_TABLE_CLUSTER] < t.first[META_TABLE_CLUSTER + 1])
        map_take_cluster(&f->map, &t.rows[t.first[META_TABLE_CLUSTER]]);

    struct block empty = {.refs = 1};
    for (uint32_t table = META_TABLE_NODE; table <= META_TABLE_LAST; table++) {
        struct block *before = o != NULL ? o->blocks[table] : NULL;
        uint32_t first = t.first[table], count = t.first[table + 1] - first;

        if (before != NULL && count == 0) {
            before->refs++;
            f->blocks[table] = before;
        } else {
            f->blocks[table] =
                block_follow(before != NULL ? before : &empty, (enum meta_table)table,
                             count > 0 ? t.rows + first : NULL, count);
        }
    }
    f->blocks[BLOCK_NAMES] = &empty; /* until the images are in place */
    map_point(f);
    f->blocks[BLOCK_NAMES] = o != NULL ? names_follow(o, &f->map, &t) : names_build(&f->map);
    map_point(f);
    const bool has_same_settings =
        o != NULL && o->blocks[META_TABLE_SETTING] == f->blocks[META_TABLE_SETTING];
    if (!has_same_settings)
        settings_read(&f->map.config, f->map.settings, f->map.settings_count);
    if (level5_is_in_force(f->map.level))
        f->level5 = level5_view_attach(&f->map, has_same_settings ? o->level5 : NULL);
    free(t.rows);
    *out = &f->map;
    return 0;
}

void map_free(const struct map *m)
{
    struct map_full *f = (struct map_full *)(uintptr_t)m;

    if (m == NULL)
        return;
    for (uint32_t i = 0; i <= META_TABLE_LAST; i++) {
        if (f->blocks[i] != NULL)
            block_unref(f->blocks[i]);
    }
    level5_view_release(f->level5);
    free(f);
}
