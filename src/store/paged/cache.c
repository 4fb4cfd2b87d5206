#include "store/paged/cache.h"

#include <errno.h>
#include <stdlib.h>

#include "store/index/lookup.h"
#include "store/paged/entry.h"

enum {
    UPPER_PAGES_BYTES = 64 << 20, /* pages get two thirds up to here, and one third of the rest */
    EVICTIONS_MAX = 4096,         /* in one turn */
    OVERHEAD_BYTES = 16,          /* of an allocation, and its share of the hash table */
    FEW_LAYERS = 8,               /* so many take no longer to load than a chain of them */
};

struct layer {
    struct object object; /* `gone`: it is not in the tree, or is hidden */
    uint32_t below;       /* with has_chain: the number of the next layer at that time */
    bool has_chain;       /* the family knows all layers below */
    bool is_spared;       /* as for a family */
};

struct family {
    struct hash_link by_id;
    struct list link;   /* in cache.pinned, .recent or .idle */
    struct store_id id; /* of layer 0 */
    union {
        struct layer *one;
        struct layer **many; /* by rising number, with space for a power of two */
    };
    struct load *load;
    uint32_t pins;        /* a load counts as one */
    uint32_t count : 26;  /* of layers */
    bool is_complete : 1; /* a layer that it lacks is not in the tree, or is hidden */
    bool is_wanted : 1;   /* in the foreground, so it is worth keeping */
    bool is_recent : 1;   /* it counts as pinned until the cache's task runs */
    bool is_spared : 1;   /* it has been pinned since before any range could hide it */
    bool has_spared : 1;  /* some layers are */
    bool has_chains : 1;  /* some layers have */
};

enum { LAYERS_MAX = (1 << 26) - 1 };

/* Reads what its first pin lacks, then what the next one lacks, and so on. */
struct load {
    struct store *store;
    struct family *family;
    struct task task;
    struct tree_seek seek;
    uint64_t image;         /* the layer that the seek is for, unless it is for all */
    enum store_reach reach; /* … and whether those below follow */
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

static struct layer **family_layers(struct family *f)
{
    return f->count > 1 ? f->many : &f->one;
}

/* Where the layer is, or belongs. */
static uint32_t layer_place(struct family *f, uint64_t image)
{
    struct layer *const *layers = family_layers(f);
    uint32_t low = 0, high = f->count;

    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (layers[middle]->object.id.image < image)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct layer *layer_find_among_many(struct family *f, uint64_t image)
{
    const uint32_t place = layer_place(f, image);

    return place < f->count && f->many[place]->object.id.image == image ? f->many[place] : NULL;
}

static inline struct layer *layer_find(struct family *f, uint64_t image)
{
    if (f->count > 1)
        return layer_find_among_many(f, image);
    return f->one != NULL && f->one->object.id.image == image ? f->one : NULL;
}

static void layer_insert_among_many(struct family *f, struct layer *layer)
{
    const uint32_t place = layer_place(f, layer->object.id.image), count = f->count;
    struct layer **many = count > 1 ? f->many : NULL;

    check(count > 0 && count < LAYERS_MAX);
    if ((count & (count - 1)) == 0)
        many = mem_realloc(many, 2 * (size_t)count * sizeof(struct layer *));
    if (count == 1)
        many[0] = f->one;
    memmove(many + place + 1, many + place, (count - place) * sizeof(struct layer *));
    many[place] = layer;
    f->many = many;
}

/* It is absent until layer_set(). */
static inline struct layer *layer_add(struct object_cache *c, struct family *f, uint64_t image)
{
    struct layer *layer = mem_realloc(NULL, sizeof(*layer));

    *layer = (struct layer){.object = {.id = {image, f->id.object}, .gone = true}};
    if (f->count == 0)
        f->one = layer;
    else
        layer_insert_among_many(f, layer);
    f->count++;
    c->bytes += sizeof(*layer) + OVERHEAD_BYTES;
    return layer;
}

static inline struct layer *layer_get(struct object_cache *c, struct family *f, uint64_t image)
{
    struct layer *layer = layer_find(f, image);

    return layer != NULL ? layer : layer_add(c, f, image);
}

static void layer_free(struct object_cache *c, struct layer *layer)
{
    c->bytes -= layer_bytes(layer);
    free(layer->object.map);
    free(layer);
}

static void layer_remove(struct object_cache *c, struct family *f, struct layer *layer)
{
    struct layer **layers = family_layers(f);
    const uint32_t place = layer_place(f, layer->object.id.image);

    f->count--;
    memmove(layers + place, layers + place + 1, (f->count - place) * sizeof(struct layer *));
    if (f->count == 0) {
        f->one = NULL;
    } else if (f->count == 1) {
        f->one = layers[0];
        free(layers);
    }
    layer_free(c, layer);
}

static void layer_set_absent(struct object_cache *c, struct layer *layer)
{
    struct object *o = &layer->object;

    c->bytes -= map_bytes(o->map, o->runs, o->blocks);
    free(o->map);
    *o = (struct object){.id = o->id, .gone = true};
}

/* Takes ownership of `map`. */
static inline void layer_set(struct object_cache *c, struct layer *layer, struct entry e,
                             struct map *map, uint32_t runs, uint32_t blocks)
{
    check(layer->object.gone);
    layer->object = (struct object){
        .id = layer->object.id,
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
    c->bytes += map_bytes(map, runs, blocks);
}

static struct layer *layer_of_entry(struct object_cache *c, struct family *f,
                                    const struct tree_item *entry)
{
    struct layer *layer = layer_get(c, f, key_id(&entry->key).image);
    uint32_t runs = 0, blocks = 0;
    struct layout l;

    if (!layer->object.gone)
        return layer;
    const struct entry e = entry_decode(entry->value, &l);
    struct map *map = map_pack(NULL, &runs, &blocks, &l);
    layer_set(c, layer, e, map, runs, blocks);
    return layer;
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
    struct layer **layers = family_layers(f);

    for (uint32_t i = 0; i < f->count; i++) {
        c->is_partial = c->is_partial || !layers[i]->object.gone;
        layer_free(c, layers[i]);
    }
    if (f->count > 1)
        free(layers);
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
    return root->images_count <= 1 && lookup_object(s, id) != NULL;
}

static bool family_knows(struct family *f, uint64_t image)
{
    return f->is_complete || layer_find(f, image) != NULL;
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
    return result;
}

static int family_result(struct store *s, const struct family *f, bool is_loaded)
{
    if (!is_loaded)
        return s->failed != 0 ? -EIO : -EBADMSG;
    return !f->is_spared && unknown_hides(s, &f->id, KEY_PREFIX_OBJECT) ? -EBADMSG : 0;
}

/* ---- Parts of families (T19) ---- */

static uint64_t reach_next(const struct store *s, enum store_reach reach, uint64_t image)
{
    return reach == STORE_CHAIN ? s->config.below(s->config.arg, image) : 0;
}

/* Whether the family knows this layer and all that follow, without going through them. */
static bool layer_ends_reach(const struct layer *layer, uint64_t next)
{
    return layer != NULL &&
           (next == 0 || (layer->has_chain && (layer->below == store_layer_number(next) ||
                                               MUTANT(store_paged_chain_never_changes))));
}

/* Otherwise, to load all layers takes at most about twice the work. */
static bool reach_is_narrow(struct store *s, struct family *f, uint64_t image,
                            enum store_reach reach)
{
    if (reach == STORE_ALL_LAYERS || MUTANT(store_paged_loads_siblings))
        return false;
    if (s->config.checks_pins)
        return true;
    const struct root_use *root = usage_find_root(s, image);
    if (root == NULL || root->images_count <= FEW_LAYERS)
        return false;
    for (uint64_t left = root->images_count / 2; left > 0; left--) {
        const uint64_t next = reach_next(s, reach, image);
        if (next == 0 || layer_ends_reach(layer_find(f, image), next))
            return true;
        image = next;
    }
    return false;
}

/* Whether the counters or the index prove that the tree has nothing to say about it. */
static bool layer_is_in_memory(struct store *s, const struct store_id *id)
{
    const struct image_use *image = usage_find_image(s, id->image);

    return image == NULL || image->tallies[TALLY_PAGED_OUT].entries == 0 || index_hides(s, id) ||
           family_is_in_memory(s, id);
}

/* The first layer from `image` on that has to be read; 0: none. Those before it are known afterwards. */
static uint64_t reach_find_missing(struct store *s, struct family *f, uint64_t image,
                                   enum store_reach reach)
{
    for (uint64_t next; image != 0; image = next) {
        const struct layer *layer = layer_find(f, image);
        next = reach_next(s, reach, image);
        if (layer_ends_reach(layer, next))
            break;
        if (layer == NULL && !layer_is_in_memory(s, &(struct store_id){image, f->id.object}))
            return image;
        if (layer == NULL && !MUTANT(store_paged_absence_is_not_noted))
            layer_add(s->object_cache, f, image);
    }
    return 0;
}

/* Whether an incomplete family has what such a pin needs. Then it keeps that. */
static bool reach_is_loaded(struct store *s, struct family *f, uint64_t image,
                            enum store_reach reach)
{
    if (reach == STORE_ALL_LAYERS || reach == STORE_NO_LAYER)
        return reach == STORE_NO_LAYER;
    const uint64_t next = reach_next(s, reach, image);

    if (layer_ends_reach(layer_find(f, image), next))
        return true;
    if (!reach_is_narrow(s, f, image, reach) || reach_find_missing(s, f, image, reach) != 0)
        return false;
    if (next != 0) {
        struct layer *top = layer_get(s->object_cache, f, image);
        top->below = store_layer_number(next);
        top->has_chain = f->has_chains = true;
    }
    return true;
}

/* Loads what takes no waiting. With checks_pins, a pin gets no more than it asks for. */
static bool family_try_load(struct store *s, struct family *f, const struct store_id *id,
                            enum store_reach reach)
{
    if (reach == STORE_ALL_LAYERS || !s->config.checks_pins || s->is_blocking)
        f->is_complete = family_is_in_memory(s, id);
    if (!f->is_complete && s->is_blocking) {
        struct tree_seek seek = family_seek(s, f);
        seek.is_blocking = seek.is_background = true;
        if (family_read(s, f, &seek) == 0)
            f->is_complete = true;
    }
    return f->is_complete || reach_is_loaded(s, f, id->image, reach);
}

/* As store_peek_layers(). Whoever holds a part must get it again while the parts of others load. */
static inline int family_try(struct store *s, struct family *f, const struct store_id *id,
                             enum store_reach reach)
{
    const bool is_loaded = f->is_complete || family_try_load(s, f, id, reach);
    const bool waits =
        f->load != NULL ? !is_loaded || reach == STORE_ALL_LAYERS : !is_loaded && s->failed == 0;

    return waits && !s->is_blocking ? -EAGAIN : family_result(s, f, is_loaded);
}

/* ---- Loads ---- */

static void load_seek(struct load *load, uint64_t image, enum store_reach reach)
{
    const struct family *f = load->family;
    const bool is_whole = reach == STORE_ALL_LAYERS;
    const struct tree_key first = placement_entry_key(
        load->store, is_whole ? &f->id : &(struct store_id){image, f->id.object});

    load->image = image;
    load->reach = reach;
    load->seek = (struct tree_seek){
        .from = first,
        .end = tree_key_after(&first, is_whole ? KEY_PREFIX_OBJECT : TREE_KEY),
        .wake = &load->task,
        .is_background = !f->is_wanted,
    };
}

/* The pin lacks a layer. */
static void load_begin(struct load *load, const struct store_pin *pin)
{
    struct store *s = load->store;

    if (!reach_is_narrow(s, load->family, pin->id.image, pin->reach)) {
        load_seek(load, 0, STORE_ALL_LAYERS);
        return;
    }
    const uint64_t missing = reach_find_missing(s, load->family, pin->id.image, pin->reach);
    check(missing != 0);
    load_seek(load, missing, pin->reach);
}

/* 0: it has read what it began with. Otherwise as seek_step(). */
static int load_read(struct load *load)
{
    struct store *s = load->store;
    struct family *f = load->family;
    int result;

    while ((result = family_read(s, f, &load->seek)) == 0) {
        if (load->reach == STORE_ALL_LAYERS) {
            f->is_complete = true;
            break;
        }
        layer_get(s->object_cache, f, load->image);
        const uint64_t next =
            f->is_complete ? 0 : reach_find_missing(s, f, load->image, load->reach);
        if (next == 0)
            break;
        load_seek(load, next, load->reach);
    }
    return result;
}

/* Moves pins to `ended`, in their order, until one lacks a layer. True: the load has begun with that one. */
static bool load_advance(struct load *load, bool has_failed, struct list *ended)
{
    struct family *f = load->family;

    while (!list_empty(&load->pins)) {
        struct store_pin *pin = container_of(load->pins.next, struct store_pin, link);
        const bool is_loaded =
            f->is_complete || family_try_load(load->store, f, &pin->id, pin->reach);
        if (!is_loaded && !has_failed) {
            load_begin(load, pin);
            return true;
        }
        pin->result = family_result(load->store, f, is_loaded);
        list_push(ended, list_pop(&load->pins));
    }
    return false;
}

static void load_step(struct task *task)
{
    struct load *load = container_of(task, struct load, task);
    struct store *s = load->store;
    struct family *f = load->family;
    const int result = load_read(load);
    struct list ended;

    if (result == -EAGAIN) {
        load->has_waited = true;
        return;
    }
    list_init(&ended);
    const bool continues = load_advance(load, result != 0, &ended);
    if (continues)
        loop_wake(s->loop, task);
    else
        f->load = NULL;
    for (struct list *l; (l = list_pop(&ended)) != NULL;) {
        struct store_pin *pin = container_of(l, struct store_pin, link);
        s->counters.misses_total += !pin->is_background && load->has_waited;
        s->counters.hits_total += !pin->is_background && !load->has_waited;
        pin->has_waited = load->has_waited;
        pin->done(pin);
    }
    if (continues)
        return;
    store_cancel_wake(s, task);
    task_cancel(task);
    free(load);
    family_unpin(s->object_cache, f);
}

static void load_start(struct store *s, struct family *f, const struct store_pin *pin)
{
    struct load *load = mem_realloc(NULL, sizeof(*load)); /* calloc() has no thread cache */

    load->store = s;
    load->family = f;
    load->has_waited = false;
    list_init(&load->pins);
    task_init(&load->task, load_step);
    load_begin(load, pin);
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
    const int result = family_try(s, f, &pin->id, pin->reach);
    if (result != -EAGAIN) {
        s->counters.hits_total += !pin->is_background && f->pins == 1;
        return result;
    }
    if (f->load == NULL)
        load_start(s, f, pin);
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

int store_peek_layers(struct store *s, const struct store_id *id, enum store_reach reach)
{
    if (!s->may_miss)
        return 0;
    struct family *f = family_get(s->object_cache, id);
    family_use(s->object_cache, f);
    return family_try(s, f, id, reach);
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
    const struct layer *layer = f != NULL ? layer_find(f, id->image) : NULL;

    return layer != NULL && !layer->object.gone && !index_hides(s, id) ? &layer->object : NULL;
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
    struct family *f = family_find(s->object_cache, id);
    const bool is_pinned = f != NULL && (f->pins > 0 || f->is_recent);
    check(is_pinned || !is_strict);
    if (is_visible)
        return 0;
    const struct layer *layer = f != NULL ? layer_find(f, id->image) : NULL;
    if (layer != NULL && !layer->object.gone && !index_hides(s, id))
        return 0;
    if (layer == NULL && (f == NULL || !f->is_complete) && !index_hides(s, id)) {
        if (!s->is_blocking)
            never("an object was used without a pin");
        return -EBADMSG;
    }
    const bool is_spared = (f != NULL && f->is_spared) || (layer != NULL && layer->is_spared);
    return !is_spared && unknown_hides(s, id, TREE_KEY) ? -EBADMSG : 0;
}

void cache_require_held(struct store *s, const struct store_id *id)
{
    struct family *f = family_find(s->object_cache, id);

    check(!f->has_chains || family_knows(f, id->image) || index_hides(s, id) || s->failed != 0);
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
    if (index_hides(s, &w->id))
        return 0;
    return family_knows(family_find(s->object_cache, &w->id), w->id.image) ? 0 : result;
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
    struct layer *layer = layer_find(f, id->image);
    if (layer != NULL && !layer->object.gone) {
        if (MUTANT(store_paged_stale_cache))
            return;
        layer_set_absent(c, layer);
    }
    if (o == NULL) {
        if (layer != NULL &&
            ((f->is_complete && !layer->is_spared) || MUTANT(store_paged_purge_is_forgotten)))
            layer_remove(c, f, layer);
        return;
    }
    f->is_wanted = true;
    layer_set(c, layer != NULL ? layer : layer_add(c, f, id->image),
              (struct entry){o->version, (uint8_t)o->shard, o->deleted},
              map_copy(o->map, o->runs, o->blocks), o->runs, o->blocks);
    lookup_wake(s, &c->task);
}

/* A layer that it comes to know later may have been in the page that is lost now. */
static void family_spare_layers(struct store *s, struct family *f)
{
    for (uint32_t i = 0; i < f->count; i++) {
        struct layer *layer = family_layers(f)[i];
        layer->is_spared = layer->is_spared || !unknown_hides(s, &layer->object.id, TREE_KEY);
    }
    f->has_spared = true;
}

static void family_end_sparing(struct family *f)
{
    for (uint32_t i = 0; i < f->count; i++)
        family_layers(f)[i]->is_spared = false;
    f->has_spared = false;
}

void cache_spare_pinned(struct store *s)
{
    cache_enable(s);
    list_for_each (l, &s->object_cache->pinned) {
        struct family *f = container_of(l, struct family, link);
        f->is_spared =
            family_result(s, f, f->is_complete || MUTANT(store_paged_spares_all_layers)) == 0;
        if (!f->is_complete && !MUTANT(store_paged_spares_no_layer))
            family_spare_layers(s, f);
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
            struct family *f = container_of(l, struct family, link);
            for (uint32_t k = 0; k < f->count; k++) {
                const struct object *o = &family_layers(f)[k]->object;
                if (!o->gone && !index_hides(s, &o->id))
                    each(s, o, arg);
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
    const struct family *f = container_of(first, struct family, link);
    if (f->count == 1)
        object_prefetch_map(&f->one->object);
    prefetch_range(container_of(second, struct family, link)->one, sizeof(struct layer));
    prefetch_range(container_of(third, struct family, link), sizeof(struct family));
}

static void cache_step(struct task *task)
{
    struct object_cache *c = container_of(task, struct object_cache, task);

    for (struct list *l; (l = list_pop(&c->recent)) != NULL;) {
        struct family *f = container_of(l, struct family, link);
        f->is_recent = f->is_spared = false;
        if (f->has_spared)
            family_end_sparing(f);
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
