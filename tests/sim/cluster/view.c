#include "tests/sim/cluster/view.h"

#include <gnutls/crypto.h>
#include <stdlib.h>

#include "osd/internal.h"
#include "osd/pg.h"
#include "store/index/crowd.h"
#include "store/index/lookup.h"
#include "store/paged/entry.h"
#include "store/paged/pages.h"

enum { PAGES_MAX = 1024, ENTRIES_MAX = 16384 };

struct view_entry {
    struct store_id id;
    struct slice value;
    uint64_t leaf;
};

/* A copy of one store's published object tree. */
struct view {
    struct tree_address root;
    uint32_t lost; /* pages, when it was read */
    uint32_t pages_count, entries_count;
    bool has_bad_page;
    uint64_t slots[PAGES_MAX];
    struct view_entry entries[ENTRIES_MAX]; /* by id */
    uint8_t pages[PAGES_MAX][TREE_PAGE];
};

static struct view views[CLUSTER_OSDS];

/* ---- Slots ---- */

static const char *locate(const struct cluster_osd *o, uint64_t slot, uint64_t *offset)
{
    const bool is_on_logdev = slot >= PAGES_LOGDEV_FIRST;

    *offset = (is_on_logdev ? slot - PAGES_LOGDEV_FIRST : slot) * STORE_BLOCK;
    return is_on_logdev ? o->log_path : o->path;
}

static void decrypt(const struct store *s, uint64_t slot, uint64_t offset, uint8_t *block)
{
    struct disk_key key = *s->config.key;
    gnutls_cipher_hd_t cipher;
    uint8_t tweak[16];

    put_u64(tweak, offset / STORE_BLOCK);
    put_u64(tweak + 8, slot >= PAGES_LOGDEV_FIRST ? s->super.logdev_nonce : 0);
    check(gnutls_cipher_init(&cipher, GNUTLS_CIPHER_AES_256_XTS,
                             &(gnutls_datum_t){key.bytes, sizeof(key.bytes)},
                             &(gnutls_datum_t){tweak, sizeof(tweak)}) == 0);
    check(gnutls_cipher_decrypt(cipher, block, STORE_BLOCK) == 0);
    gnutls_cipher_deinit(cipher);
}

void view_read_slot(const struct cluster_osd *o, uint64_t slot, uint8_t *out)
{
    uint64_t offset;
    const char *path = locate(o, slot, &offset);

    check(sim_disk_peek(o->node->host, path, offset, out, STORE_BLOCK) == 0);
    if (key_slots_are_used(&o->object->store->super.slots))
        decrypt(o->object->store, slot, offset, out);
    check((o->object->store->logdev != NULL) ==
          (o->log_path != NULL || o->node->cluster->options.own_log_devices));
    logdev_overlay(o->object->store->logdev, slot, 1, out);
}

bool view_flip_slot(const struct cluster_osd *o, uint64_t slot, uint32_t bit)
{
    const struct logdev *logdev = o->object->store->logdev;
    uint64_t offset;
    const char *path = locate(o, slot, &offset);

    return (logdev == NULL || logdev_find(logdev, slot) == NULL) &&
           sim_disk_flip(o->node->host, path, 8 * offset + bit) == 0;
}

/* A CRC is a remainder, so adding its polynomial to the data does not change it. */
bool view_flip_past_crc(const struct cluster_osd *o, uint64_t slot, uint32_t bit,
                        struct view_crc crc)
{
    const uint32_t first = bit % (8 * STORE_BLOCK - crc.degree);

    if (!view_flip_slot(o, slot, first))
        return false;
    for (uint32_t i = 0; i < crc.degree; i++) {
        if ((crc.polynomial >> i & 1) != 0)
            check(view_flip_slot(o, slot, first + 1 + i));
    }
    return true;
}

/* ---- Reading the tree ---- */

static const struct cluster_osd *owner_of(const struct store *s)
{
    return ((const struct osd *)s->config.arg)->config.arg;
}

/* Those with this address, or with NULL all. */
static uint32_t count_lost(const struct store *s, const struct tree_address *address)
{
    uint32_t count = 0;

    for (const struct tree_damage *d = NULL;
         (d = tree_next_damage(s->trees[TREE_OBJECTS], d)) != NULL;)
        count +=
            d->state == TREE_LOST && (address == NULL || tree_address_equal(&d->address, address));
    return count;
}

static bool read_copy(const struct store *s, const struct tree_address *a, uint64_t slot,
                      uint8_t *out)
{
    if (slot != 0)
        view_read_slot(owner_of(s), slot, out);
    return slot != 0 && tree_address_matches(a, out);
}

static void read_subtree(struct view *v, struct store *s, const struct tree_address *a)
{
    const struct tree_format format = entry_tree_format(s->super.nonce, &s->super.blocks);
    struct tree_page page;

    check(v->pages_count < PAGES_MAX);
    uint8_t *bytes = v->pages[v->pages_count];
    if (count_lost(s, a) > 0)
        return;
    if (!read_copy(s, a, a->slot, bytes) && !read_copy(s, a, a->mirror, bytes)) {
        v->has_bad_page = true;
        return;
    }
    v->slots[v->pages_count++] = a->slot;
    check(tree_page_open(&page, &format, bytes) == 0);
    for (uint32_t i = 0; i < page.count; i++) {
        if (page.level > 0) {
            const struct tree_pointer child = tree_page_pointer(&page, i, &tree_key_end);
            read_subtree(v, s, &child.address);
        } else if (key_kind(tree_page_key(&page, i)) == KEY_ENTRY) {
            const struct tree_item item = tree_page_item(&page, i);
            check(v->entries_count < ENTRIES_MAX);
            v->entries[v->entries_count++] =
                (struct view_entry){key_id(&item.key), item.value, a->slot};
        }
    }
}

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct store_id));
}

static const struct view *view_of(struct store *s, bool rereads)
{
    const struct cluster_osd *o = owner_of(s);
    const struct tree_root *root = tree_root(s->trees[TREE_OBJECTS]);
    struct view *v = &views[o - o->node->cluster->osds];
    const uint32_t lost = count_lost(s, NULL);

    if (!rereads && tree_address_equal(&v->root, &root->address) && v->lost == lost)
        return v;
    memset(v, 0, offsetof(struct view, slots));
    v->root = root->address;
    v->lost = lost;
    if (root->height > 0)
        read_subtree(v, s, &root->address);
    qsort(v->entries, v->entries_count, sizeof(v->entries[0]), compare_ids);
    return v;
}

void views_reset(void)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++)
        memset(&views[i], 0, offsetof(struct view, slots));
}

/* ---- Objects ---- */

static bool entry_is_visible(struct store *s, const struct store_id *id)
{
    return object_find(s, id) == NULL && !index_hides(s, id);
}

static const struct view_entry *entry_find(struct store *s, const struct store_id *id)
{
    if (!entry_is_visible(s, id))
        return NULL;
    const struct view *v = view_of(s, false);
    return bsearch(id, v->entries, v->entries_count, sizeof(v->entries[0]), compare_ids);
}

bool view_lookup(struct store *s, const struct store_id *id, struct store_object *out)
{
    const struct object *o = object_find(s, id);

    if (o != NULL && !object_is_hidden(s, o)) {
        object_show(s, o, out);
        return true;
    }
    const struct view_entry *stored = entry_find(s, id);
    if (stored == NULL)
        return false;
    const struct entry e = entry_decode(stored->value, NULL);
    *out = (struct store_object){.id = *id,
                                 .pg = placement_pg(s, id),
                                 .version = e.version,
                                 .deleted = e.deleted,
                                 .shard = e.shard};
    entry_present(stored->value, out->present);
    return true;
}

bool view_layout(struct store *s, const struct store_id *id, bool newest, struct layout *out)
{
    const struct object *o = object_find(s, id);
    const struct work *x = o != NULL ? object_work(s, o) : NULL;
    const struct view_entry *stored = entry_find(s, id);

    out->count = 0;
    if (newest && x != NULL && x->prepared != NULL)
        prepared_read(o, x->prepared, out);
    else if (o != NULL)
        object_read(o, out);
    else if (stored != NULL)
        entry_decode(stored->value, out);
    return o != NULL || stored != NULL;
}

/* Goes to the first object of the next bucket or crowd, if that has any. False: none is left. */
static bool walk_next_chain(const struct store *s, struct view_walk *walk)
{
    if (walk->bucket <= s->buckets_mask) {
        walk->handle = s->buckets[walk->bucket++];
    } else if (walk->crowd != NULL) {
        walk->handle = container_of(walk->crowd, const struct crowd, by_id)->members[0].handle;
        walk->crowd = walk->crowd->next;
    } else if (walk->crowds_bucket <= s->crowds.mask) {
        walk->crowd = s->crowds.buckets[walk->crowds_bucket++];
    } else {
        return false;
    }
    return true;
}

bool view_next(struct store *s, struct view_walk *walk, struct store_object *out)
{
    const struct view *v = view_of(s, false);

    while (walk->handle != 0 || walk_next_chain(s, walk)) {
        const struct object *o = object_at(s, walk->handle);
        if (o == NULL)
            continue;
        walk->handle = o->by_id;
        if (o == object_find(s, &o->id) && (walk->pg == 0 || object_pg(s, o) == walk->pg) &&
            view_lookup(s, &o->id, out))
            return true;
    }
    while (walk->entry < v->entries_count) {
        const struct store_id *id = &v->entries[walk->entry++].id;
        if (entry_is_visible(s, id) && (walk->pg == 0 || placement_pg(s, id) == walk->pg))
            return view_lookup(s, id, out);
    }
    return false;
}

/* ---- Damage ---- */

bool view_is_unknown(struct store *s, const struct store_id *id)
{
    struct store_object object;

    return !view_lookup(s, id, &object) &&
           (view_of(s, false)->has_bad_page || unknown_hides(s, id, TREE_KEY));
}

bool view_is_damaged(struct store *s)
{
    return unknown_count(s) > 0 || view_of(s, true)->has_bad_page;
}

uint64_t view_leaf_of(struct store *s, const struct store_id *id)
{
    const struct view_entry *stored = entry_find(s, id);

    return stored != NULL ? stored->leaf : 0;
}

uint64_t view_any_page(struct store *s, struct prng *p)
{
    const struct view *v = view_of(s, true);

    return v->pages_count > 0 ? v->slots[prng_below(p, v->pages_count)] : 0;
}
