#include "store/paged/cache.h"

#include <errno.h>
#include <stdlib.h>

#include "store/index/lookup.h"
#include "store/paged/entry.h"

enum {
    UPPER_PAGES_BYTES = 64 << 20, /* pages get two thirds up to here, and one third of the rest */
    EVICTIONS_MAX = 4096,         /* in one turn */
    OVERHEAD_BYTES = 16,          /* of an allocation, and its share of the hash table */
};

struct layer {
    struct layer *next;
    struct object object;
};

struct family {
    struct hash_link by_id;
    struct list link;   /* in cache.pinned, .recent or .idle */
    struct store_id id; /* of layer 0 */
    struct layer *layers;
    struct load *load;
    uint32_t pins;    /* a load counts as one */
    bool is_complete; /* a layer that it lacks is not in the tree, or is hidden */
    bool is_wanted;   /* in the foreground, so it is worth keeping */
    bool is_recent;   /* it counts as pinned until the cache's task runs */
    bool is_spared;   /* it has been pinned since before any range could hide it */
};

struct load {
    struct store *store;
    struct family *family;
    struct task task;
    struct tree_seek seek;
    struct list pins;
    bool has_waited;
};

struct object_cache {
    struct store *store;
    struct task task;
    struct list early_pins; /* until cache_enable() */
    struct hash families;
    struct list pinned, recent, idle; /* the least recently used first */
    uint64_t bytes, limit;
    bool is_partial; /* otherwise it has every entry of the tree, and nothing misses */
};

/* ---- Layers ---- */

static uint64_t layer_bytes(const struct layer *layer)
{
    const struct object *o = &layer->object;

    return sizeof(*layer) + OVERHEAD_BYTES + map_bytes(o->map, o->runs, o->blocks);
}

static struct layer **layer_link(struct family *f, uint64_t image)
{
    struct layer **link = &f->layers;

    while (*link != NULL && (*link)->object.id.image != image)
        link = &(*link)->next;
    return link;
}

static void layer_remove(struct object_cache *c, struct layer **link)
{
    struct layer *layer = *link;

    *link = layer->next;
    c->bytes -= layer_bytes(layer);
    free(layer->object.map);
    free(layer);
}

/* Takes ownership of `map`. */
static struct layer *layer_add(struct object_cache *c, struct family *f, uint64_t image,
                               struct entry e, struct map *map, uint32_t runs, uint32_t blocks)
{
    struct layer *layer = mem_zalloc(sizeof(*layer));

    layer->object = (struct object){
        .id = {image, f->id.object},
        .version = e.version,
        .map = map,
        .shard = e.shard & 0x1fu,
        .state = OBJECT_CLEAN,
        .pg_place = CACHE_PLACE,
        .full_place = FULL_NOWHERE,
        .runs = runs & 0x1ff,
        .blocks = blocks & 0x1ff,
        .deleted = e.deleted,
    };
    layer->next = f->layers;
    f->layers = layer;
    c->bytes += layer_bytes(layer);
    return layer;
}

static struct layer *layer_of_entry(struct object_cache *c, struct family *f,
                                    const struct tree_item *entry)
{
    const uint64_t image = key_id(&entry->key).image;
    struct layer *layer = *layer_link(f, image);
    uint32_t runs = 0, blocks = 0;
    struct layout l;

    if (layer != NULL)
        return layer;
    const struct entry e = entry_decode(entry->value, &l);
    struct map *map = map_pack(NULL, &runs, &blocks, &l);
    return layer_add(c, f, image, e, map, runs, blocks);
}

/* ---- Families ---- */

static struct family *family_find(const struct object_cache *c, const struct store_id *id)
{
    for (struct hash_link *l = hash_find(&c->families, object_key(id)); l != NULL;
         l = hash_next(l)) {
        struct family *f = container_of(l, struct family, by_id);
        if (f->id.object == id->object && f->id.image == store_layer_root(id->image))
            return f;
    }
    return NULL;
}

/* The caller then pins it, or calls family_use(). */
static struct family *family_get(struct object_cache *c, const struct store_id *id)
{
    struct family *f = family_find(c, id);

    if (f != NULL)
        return f;
    f = mem_zalloc(sizeof(*f));
    f->id = (struct store_id){store_layer_root(id->image), id->object};
    list_init(&f->link);
    hash_insert(&c->families, &f->by_id, object_key(id));
    c->bytes += sizeof(*f) + OVERHEAD_BYTES;
    return f;
}

static void family_free(struct object_cache *c, struct family *f)
{
    c->is_partial = c->is_partial || f->layers != NULL;
    while (f->layers != NULL)
        layer_remove(c, &f->layers);
    if (f->load != NULL)
        task_cancel(&f->load->task);
    free(f->load);
    hash_remove(&c->families, &f->by_id);
    c->bytes -= sizeof(*f) + OVERHEAD_BYTES;
    free(f);
}

static void family_move(struct family *f, struct list *to)
{
    list_remove(&f->link);
    list_push(to, &f->link);
}

static void family_use(struct object_cache *c, struct family *f)
{
    if (f->pins > 0)
        return;
    f->is_recent = true;
    family_move(f, &c->recent);
    lookup_wake(c->store, &c->task);
}

static void family_pin(struct object_cache *c, struct family *f)
{
    if (f->pins++ == 0)
        family_move(f, &c->pinned);
}

static void family_unpin(struct object_cache *c, struct family *f)
{
    check(f->pins > 0);
    f->pins--;
    family_use(c, f);
}

/* Whether the counters prove that the tree has nothing more to say about the object. */
static bool family_is_in_memory(struct store *s, const struct store_id *id)
{
    const struct root_use *root = usage_find_root(s, id->image);

    if (!s->object_cache->is_partial || root == NULL || root->paged_out == 0 ||
        !placement_decide(s, root->pool, id))
        return true;
    return root->images.next == root->images.prev && lookup_object(s, id) != NULL;
}

static struct tree_seek family_seek(const struct store *s, const struct family *f)
{
    const struct tree_key first = placement_entry_key(s, &f->id);

    return (struct tree_seek){.from = first, .end = tree_key_after(&first, KEY_PREFIX_OBJECT)};
}

/* A publication in between does no harm: cache_update() corrects the layers that it changed. */
static int family_read(struct store *s, struct family *f, struct tree_seek *seek)
{
    struct tree_item entry;
    int result = seek_step(s, seek, &entry);

    while (result == 1) {
        const struct store_id id = key_id(&entry.key);
        if (!index_hides(s, &id))
            layer_of_entry(s->object_cache, f, &entry);
        result = seek->is_at_last ? 0 : seek_step(s, seek, &entry);
    }
    f->is_complete = f->is_complete || result == 0;
    return result;
}

/* Completes it if that takes no waiting. False: it needs a load. */
static bool family_try(struct store *s, struct family *f, const struct store_id *id)
{
    f->is_complete = f->is_complete || family_is_in_memory(s, id);
    if (!f->is_complete && s->is_blocking) {
        struct tree_seek seek = family_seek(s, f);
        seek.is_blocking = seek.is_background = true;
        family_read(s, f, &seek);
    }
    return s->is_blocking || (f->load == NULL && (f->is_complete || s->failed != 0));
}

static int family_result(struct store *s, const struct family *f)
{
    if (!f->is_complete)
        return s->failed != 0 ? -EIO : -EBADMSG;
    return !f->is_spared && unknown_hides(s, &f->id, KEY_PREFIX_OBJECT) ? -EBADMSG : 0;
}

/* ---- Loads ---- */

static void load_step(struct task *task)
{
    struct load *load = container_of(task, struct load, task);
    struct store *s = load->store;
    struct family *f = load->family;

    if (family_read(s, f, &load->seek) == -EAGAIN) {
        load->has_waited = true;
        return;
    }
    f->load = NULL;
    for (struct list *l; (l = list_pop(&load->pins)) != NULL;) {
        struct store_pin *pin = container_of(l, struct store_pin, link);
        s->counters.misses_total += !pin->is_background && load->has_waited;
        s->counters.hits_total += !pin->is_background && !load->has_waited;
        pin->has_waited = load->has_waited;
        pin->result = family_result(s, f);
        pin->done(pin);
    }
    store_cancel_wake(s, task);
    task_cancel(task);
    free(load);
    family_unpin(s->object_cache, f);
}

static void load_start(struct store *s, struct family *f)
{
    struct load *load = mem_realloc(NULL, sizeof(*load)); /* calloc() has no thread cache */

    *load = (struct load){.store = s, .family = f, .seek = family_seek(s, f)};
    load->seek.wake = &load->task;
    load->seek.is_background = !f->is_wanted;
    list_init(&load->pins);
    task_init(&load->task, load_step);
    f->load = load;
    family_pin(s->object_cache, f);
    loop_wake(s->loop, &load->task);
}

/* A client must not queue behind background reads. */
static void load_promote(struct store *s, struct load *load)
{
    tree_cancel(s->trees[TREE_OBJECTS], &load->seek);
    load->seek.is_background = false;
    loop_wake(s->loop, &load->task);
}

/* ---- Pins ---- */

void cache_hold(struct store *s, struct store_pin *pin)
{
    struct object_cache *c = s->object_cache;

    list_init(&pin->link);
    if (s->may_miss) {
        pin->family = family_get(c, &pin->id);
        family_pin(c, pin->family);
    } else {
        pin->family = NULL;
        list_push(&c->early_pins, &pin->link);
    }
}

int store_pin(struct store *s, struct store_pin *pin)
{
    cache_hold(s, pin);
    struct family *f = pin->family;
    if (f == NULL)
        return 0;
    f->is_wanted = f->is_wanted || !pin->is_background;
    if (family_try(s, f, &pin->id)) {
        s->counters.hits_total += !pin->is_background && f->pins == 1;
        return family_result(s, f);
    }
    if (f->load == NULL)
        load_start(s, f);
    else if (f->is_wanted && f->load->seek.is_background)
        load_promote(s, f->load);
    list_push(&f->load->pins, &pin->link);
    return -EINPROGRESS;
}

void store_unpin(struct store *s, struct store_pin *pin)
{
    list_remove(&pin->link);
    if (pin->family != NULL)
        family_unpin(s->object_cache, pin->family);
    pin->family = NULL;
}

int store_peek(struct store *s, const struct store_id *id)
{
    if (!s->may_miss)
        return 0;
    struct family *f = family_get(s->object_cache, id);
    family_use(s->object_cache, f);
    return family_try(s, f, id) ? family_result(s, f) : -EAGAIN;
}

bool store_may_miss(const struct store *s)
{
    return s->may_miss;
}

bool store_set_blocking(struct store *s, bool is_blocking)
{
    const bool before = s->is_blocking;

    s->is_blocking = is_blocking;
    return before;
}

void cache_enable(struct store *s)
{
    s->may_miss = true;
    for (struct list *l; (l = list_pop(&s->object_cache->early_pins)) != NULL;) {
        struct store_pin *pin = container_of(l, struct store_pin, link);
        struct family *f = family_get(s->object_cache, &pin->id);
        f->is_complete = true; /* all its layers are still resident */
        family_pin(s->object_cache, f);
        pin->family = f;
    }
}

/* ---- Look-ups ---- */

const struct object *cache_find(struct store *s, const struct store_id *id)
{
    struct family *f = family_find(s->object_cache, id);
    const struct layer *layer = f != NULL ? *layer_link(f, id->image) : NULL;

    return layer != NULL && !index_hides(s, id) ? &layer->object : NULL;
}

int cache_require(struct store *s, const struct store_id *id)
{
    if (s->is_blocking && (s->config.checks_pins || !index_hides(s, id)))
        store_peek(s, id);
    const struct object *o = object_find(s, id);
    const bool is_visible = o != NULL && !object_is_hidden(s, o);
    const bool is_strict = s->config.checks_pins && (o == NULL || o->work == 0);

    if ((is_visible && !is_strict) || s->failed != 0)
        return 0;
    const struct family *f = family_find(s->object_cache, id);
    const bool is_pinned = f != NULL && (f->pins > 0 || f->is_recent);
    check(is_pinned || !is_strict);
    if (is_visible || cache_find(s, id) != NULL)
        return 0;
    if ((f == NULL || !f->is_complete) && !index_hides(s, id)) {
        if (!s->is_blocking)
            never("an object was used without a pin");
        return -EBADMSG;
    }
    return (f == NULL || !f->is_spared) && unknown_hides(s, id, TREE_KEY) ? -EBADMSG : 0;
}

bool store_is_unknown(struct store *s, const struct store_id *id)
{
    return s->may_miss && cache_require(s, id) != 0;
}

int cache_admit(struct store *s, const struct store_write *w)
{
    const int result = cache_require(s, &w->id);

    if (result == 0 || (w->kind != STORE_REPLACE && w->kind != STORE_PURGE))
        return result;
    /* A blocking caller may have met a bad page that is not lost yet. */
    return index_hides(s, &w->id) || family_find(s->object_cache, &w->id)->is_complete ? 0 : result;
}

const struct object *cache_list_entry(struct store *s, const struct tree_item *entry)
{
    const struct store_id id = key_id(&entry->key);
    struct family *f = family_get(s->object_cache, &id);

    family_use(s->object_cache, f);
    return &layer_of_entry(s->object_cache, f, entry)->object;
}

void cache_list_resident(struct store *s, const struct store_id *id)
{
    if (s->config.checks_pins)
        family_use(s->object_cache, family_get(s->object_cache, id));
}

/* ---- Changes of the tree ---- */

/* Recently written objects stay while there is space, but displace nothing. */
static struct family *family_adopt(struct object_cache *c, const struct store_id *id)
{
    if (c->bytes >= c->limit) {
        c->is_partial = true;
        return NULL;
    }
    struct family *f = family_get(c, id);
    f->is_complete = !c->is_partial;
    family_move(f, &c->idle);
    return f;
}

void cache_start_cold(struct store *s)
{
    s->object_cache->is_partial = true;
}

void cache_update(struct store *s, const struct store_id *id, const struct object *o)
{
    struct object_cache *c = s->object_cache;
    struct family *f = s->may_miss ? family_find(c, id) : NULL;

    if (f == NULL && o != NULL)
        f = family_adopt(c, id);
    if (f == NULL)
        return;
    struct layer **link = layer_link(f, id->image);
    if (*link != NULL && MUTANT(store_paged_stale_cache))
        return;
    if (*link != NULL)
        layer_remove(c, link);
    if (o == NULL)
        return;
    f->is_wanted = true;
    layer_add(c, f, id->image, (struct entry){o->version, (uint8_t)o->shard, o->deleted},
              map_copy(o->map, o->runs, o->blocks), o->runs, o->blocks);
    lookup_wake(s, &c->task);
}

void cache_spare_pinned(struct store *s)
{
    cache_enable(s);
    list_for_each (l, &s->object_cache->pinned) {
        struct family *f = container_of(l, struct family, link);
        f->is_spared = family_result(s, f) == 0;
    }
}

void cache_evacuate(struct store *s,
                    void (*each)(struct store *s, const struct object *o, const void *arg),
                    const void *arg)
{
    struct object_cache *c = s->object_cache;
    const struct list *lists[] = {&c->pinned, &c->recent};

    while (!list_empty(&c->idle))
        family_free(c, container_of(list_pop(&c->idle), struct family, link));
    for (size_t i = 0; i < COUNT_OF(lists); i++) {
        list_for_each (l, lists[i]) {
            const struct family *f = container_of(l, struct family, link);
            for (const struct layer *layer = f->layers; layer != NULL; layer = layer->next) {
                if (!index_hides(s, &layer->object.id))
                    each(s, &layer->object, arg);
            }
        }
    }
}

/* ---- Memory ---- */

/*
 * The least recently used families have long left the CPU's caches. So each is fetched in three
 * steps, as it nears its eviction: the family, its layer, and the layer's map.
 */
static void cache_prefetch_victims(const struct object_cache *c)
{
    const struct list *first = c->idle.next, *second = first->next, *third = second->next;

    if (first == &c->idle || second == &c->idle || third == &c->idle)
        return;
    const struct layer *layer = container_of(first, struct family, link)->layers;
    if (layer != NULL)
        object_prefetch_map(&layer->object);
    prefetch_range(container_of(second, struct family, link)->layers, sizeof(struct layer));
    prefetch_range(container_of(third, struct family, link), sizeof(struct family));
}

static void cache_step(struct task *task)
{
    struct object_cache *c = container_of(task, struct object_cache, task);

    for (struct list *l; (l = list_pop(&c->recent)) != NULL;) {
        struct family *f = container_of(l, struct family, link);
        f->is_recent = f->is_spared = false;
        if (f->is_wanted)
            list_push(&c->idle, l);
        else
            family_free(c, f);
    }
    for (uint32_t count = 0; c->bytes > c->limit && !list_empty(&c->idle); count++) {
        if (count == EVICTIONS_MAX) {
            loop_wake(c->store->loop, task);
            return;
        }
        family_free(c, container_of(list_pop(&c->idle), struct family, link));
        cache_prefetch_victims(c);
    }
}

/* An object takes a seventh of the memory of its leaf, but inner pages serve every miss. */
void cache_set_limit(struct store *s, uint64_t bytes)
{
    struct object_cache *c = s->object_cache;

    c->limit = bytes / 3 + (bytes > UPPER_PAGES_BYTES ? (bytes - UPPER_PAGES_BYTES) / 3 : 0);
    if (s->tree_cache != NULL)
        tree_cache_set_limit(s->tree_cache, bytes - c->limit);
    if (c->bytes > c->limit && !list_empty(&c->idle))
        lookup_wake(s, &c->task);
}

uint64_t cache_bytes(const struct store *s)
{
    return s->object_cache->bytes +
           (s->tree_cache != NULL ? tree_cache_status(s->tree_cache)->bytes : 0);
}

void cache_init(struct store *s)
{
    struct object_cache *c = mem_zalloc(sizeof(*c));

    c->store = s;
    task_init(&c->task, cache_step);
    hash_init(&c->families, 64);
    list_init(&c->early_pins);
    list_init(&c->pinned);
    list_init(&c->recent);
    list_init(&c->idle);
    s->object_cache = c;
    s->may_miss = s->config.checks_pins;
}

/* A load pins its family. */
void cache_halt(struct store *s)
{
    list_for_each (l, &s->object_cache->pinned) {
        struct load *load = container_of(l, struct family, link)->load;
        if (load != NULL)
            task_cancel(&load->task);
    }
    task_cancel(&s->object_cache->task);
}

void cache_free(struct store *s)
{
    struct object_cache *c = s->object_cache;
    struct list *lists[] = {&c->pinned, &c->recent, &c->idle};

    for (size_t i = 0; i < COUNT_OF(lists); i++) {
        while (!list_empty(lists[i]))
            family_free(c, container_of(list_pop(lists[i]), struct family, link));
    }
    hash_deinit(&c->families);
    free(c);
}
