#include "store/index/usage.h"

#include <stdlib.h>

#include "store/index/lookup.h"

void usage_init(struct store *s)
{
    s->usage = mem_zalloc(sizeof(*s->usage));
    hash_init(&s->usage->images, 64);
    hash_init(&s->usage->roots, 64);
    list_init(&s->usage->all_roots);
}

void usage_free(struct store *s)
{
    struct usage *u = s->usage;

    for (struct list *l; (l = list_pop(&u->all_roots)) != NULL;) {
        struct root_use *root = container_of(l, struct root_use, in_all);
        while (!list_empty(&root->images))
            free(container_of(list_pop(&root->images), struct image_use, in_root));
        regions_clear(&root->regions);
        free(root);
    }
    hash_deinit(&u->images);
    hash_deinit(&u->roots);
    free(u);
}

uint64_t usage_bytes(const struct store *s)
{
    const struct usage *u = s->usage;

    return u->images.count * sizeof(struct image_use) + u->roots.count * sizeof(struct root_use) +
           regions_bytes(u->regions_count);
}

/* ---- Roots and images ---- */

struct root_use *usage_find_root(const struct store *s, uint64_t image)
{
    struct hash_link *l = hash_find(&s->usage->roots, store_layer_root(image));

    return l != NULL ? container_of(l, struct root_use, by_id) : NULL;
}

struct root_use *usage_get_root(struct store *s, uint64_t image, uint32_t pool)
{
    struct root_use *root = usage_find_root(s, image);

    if (root != NULL)
        return root;
    root = mem_zalloc(sizeof(*root));
    root->pool = placement_get_pool(s, pool);
    list_init(&root->images);
    list_init(&root->in_all);
    list_push(&s->usage->all_roots, &root->in_all);
    hash_insert(&s->usage->roots, &root->by_id, store_layer_root(image));
    return root;
}

/* The rare image that is large enough to have a kind stays: a cursor may still point into it. */
static void root_release(struct store *s, struct root_use *root)
{
    if (!list_empty(&root->images) || root->kind == STORE_ROOT_IMAGE)
        return;
    check(root->regions.top == NULL && root->regions.heads == 0);
    list_remove(&root->in_all);
    hash_remove(&s->usage->roots, &root->by_id);
    free(root);
}

struct image_use *usage_find_image(const struct store *s, uint64_t image)
{
    struct hash_link *l = hash_find(&s->usage->images, image);

    return l != NULL ? container_of(l, struct image_use, by_id) : NULL;
}

static struct image_use *image_create(struct store *s, struct root_use *root, uint64_t id)
{
    struct image_use *image = mem_zalloc(sizeof(*image));

    check(root != NULL);
    image->root = root;
    list_init(&image->in_root);
    list_push(&root->images, &image->in_root);
    root->images_count++;
    hash_insert(&s->usage->images, &image->by_id, id);
    return image;
}

static void image_release(struct store *s, struct image_use *image)
{
    if (image->resident > 0 || image->is_stored)
        return;
    list_remove(&image->in_root);
    image->root->images_count--;
    hash_remove(&s->usage->images, &image->by_id);
    free(image);
}

static bool image_has_objects(const struct image_use *image)
{
    return image->resident > 0 || image->tallies[TALLY_PAGED_OUT].entries > 0;
}

/* ---- Resident objects ---- */

void usage_add(struct store *s, const struct store_id *id, uint64_t pg)
{
    struct image_use *image = usage_find_image(s, id->image);

    if (image == NULL)
        image = image_create(s, usage_get_root(s, id->image, (uint32_t)(pg >> 32)), id->image);
    image->resident++;
    s->usage->regions_count += regions_add(&image->root->regions, id->object);
}

void usage_remove(struct store *s, const struct store_id *id)
{
    struct image_use *image = usage_find_image(s, id->image);
    struct root_use *root = image->root;

    s->usage->regions_count -= regions_remove(&root->regions, id->object);
    image->resident--;
    check(image->resident > 0 || image->is_stored || image->slots == 0);
    image_release(s, image);
    root_release(s, root);
}

void usage_slots(struct store *s, uint64_t image, uint32_t before, uint32_t now)
{
    if (before == now)
        return;
    usage_find_image(s, image)->slots += (uint64_t)now - before;
    s->slots_live += (uint64_t)now - before;
}

void usage_objects(struct store *s, uint64_t image, int sign)
{
    usage_find_image(s, image)->objects += (uint64_t)sign;
    s->objects_count += (uint64_t)sign;
}

void usage_prepared(struct store *s, uint64_t image, uint32_t slots, int sign)
{
    struct image_use *use = usage_find_image(s, image);

    use->objects += (uint64_t)sign;
    use->slots += (uint64_t)sign * slots;
    s->slots_live += (uint64_t)sign * slots;
}

/* ---- Entries ---- */

static struct image_use *image_tally(struct store *s, uint64_t id, enum tally_kind which,
                                     struct tally t, int sign)
{
    struct image_use *image = usage_find_image(s, id);
    const uint64_t factor = (uint64_t)sign;

    if (image == NULL)
        image = image_create(s, usage_find_root(s, id), id);
    image->is_stored = true;
    if (store_layer_root(id) > image->root->pool->last_root)
        image->root->pool->last_root = (uint32_t)store_layer_root(id);
    image->tallies[which].entries += factor * t.entries;
    image->tallies[which].objects += factor * t.objects;
    image->tallies[which].tombstones += factor * t.tombstones;
    image->tallies[which].slots += factor * t.slots;
    if (which == TALLY_PAGED_OUT)
        image->root->paged_out += factor * t.entries;
    return image;
}

void usage_load(struct store *s, uint64_t id, struct tally t, int sign)
{
    struct image_use *image = image_tally(s, id, TALLY_STORED, t, sign);
    const uint64_t factor = (uint64_t)sign;

    image_tally(s, id, TALLY_PAGED_OUT, t, sign);
    image->objects += factor * t.objects;
    image->slots += factor * t.slots;
    s->objects_count += factor * t.objects;
    s->tombstones_count += factor * t.tombstones;
    s->slots_live += factor * t.slots;
}

static struct tally tally_of(uint64_t slots, enum usage_kind kind)
{
    return (struct tally){1, kind == USAGE_OBJECT, kind == USAGE_TOMBSTONE, slots};
}

void usage_paged_out(struct store *s, const struct object *o, int sign)
{
    const struct lane_sum sum = lane_sum_of_object(o);
    const struct tally t = tally_of(sum.slots, usage_kind_of(o->deleted, o->version));

    image_tally(s, o->id.image, TALLY_PAGED_OUT, t, sign);
    placement_tally(s, &o->id, TALLY_PAGED_OUT, sum, sign);
}

void usage_stored(struct store *s, const struct store_id *id, struct lane_sum sum,
                  enum usage_kind kind, int sign)
{
    image_tally(s, id->image, TALLY_STORED, tally_of(sum.slots, kind), sign);
    placement_tally(s, id, TALLY_STORED, sum, sign);
}

uint64_t usage_stored_slots(const struct store *s)
{
    uint64_t slots = 0;

    list_for_each (r, &s->usage->all_roots) {
        list_for_each (l, &container_of(r, struct root_use, in_all)->images)
            slots += container_of(l, struct image_use, in_root)->tallies[TALLY_STORED].slots;
    }
    return slots;
}

void usage_published(struct store *s)
{
    for (struct list *r = s->usage->all_roots.next; r != &s->usage->all_roots;) {
        struct root_use *root = container_of(r, struct root_use, in_all);
        r = r->next;
        for (struct list *l = root->images.next; l != &root->images;) {
            struct image_use *image = container_of(l, struct image_use, in_root);
            l = l->next;
            image->is_stored = image->tallies[TALLY_STORED].entries > 0;
            image_release(s, image);
        }
        root_release(s, root);
    }
}

void usage_recount_begin(struct store *s)
{
    list_for_each (r, &s->usage->all_roots) {
        list_for_each (l, &container_of(r, struct root_use, in_all)->images) {
            const struct image_use *image = container_of(l, struct image_use, in_root);
            usage_load(s, image->by_id.key, image->tallies[TALLY_PAGED_OUT], -1);
        }
    }
    placement_recount_begin(s);
}

void usage_recount(struct store *s, const struct store_id *id, struct lane_sum sum,
                   enum usage_kind kind)
{
    usage_load(s, id->image, tally_of(sum.slots, kind), 1);
    placement_tally(s, id, TALLY_STORED, sum, 1);
    placement_tally(s, id, TALLY_PAGED_OUT, sum, 1);
}

/* ---- Questions ---- */

bool store_has_image(struct store *s, uint64_t image)
{
    const struct image_use *use = usage_find_image(s, image);

    return use != NULL && image_has_objects(use);
}

bool store_pool_of(struct store *s, uint64_t image, uint32_t *pool)
{
    const struct root_use *root = usage_find_root(s, image);

    if (root != NULL)
        *pool = root->pool->lanes.pool;
    return root != NULL;
}

uint64_t store_image_objects(struct store *s, uint64_t image)
{
    const struct image_use *use = usage_find_image(s, image);

    return use != NULL ? use->objects : 0;
}

uint64_t store_image_blocks(struct store *s, uint64_t image)
{
    const struct image_use *use = usage_find_image(s, image);

    return use != NULL ? use->slots : 0;
}

uint64_t store_image_blocks_where(struct store *s,
                                  bool (*is_meant)(const void *arg, uint64_t image),
                                  const void *arg)
{
    const struct hash *images = &s->usage->images;
    uint64_t blocks = 0;

    for (uint64_t i = 0; i <= images->mask; i++) {
        for (const struct hash_link *l = images->buckets[i]; l != NULL; l = l->next) {
            if (is_meant(arg, l->key))
                blocks += container_of(l, struct image_use, by_id)->slots;
        }
    }
    return blocks;
}

bool store_images_walk(struct store *s, struct store_images *w, uint64_t buckets,
                       void (*each)(void *arg, uint64_t image, uint64_t blocks), void *arg)
{
    const struct hash *images = &s->usage->images;

    if (w->size == 0)
        w->size = images->mask + 1;
    for (; w->at < w->size && buckets > 0; w->at++, buckets--) {
        /* If the table has grown since, the bucket has become several. */
        for (uint64_t i = w->at; i <= images->mask; i += w->size) {
            for (const struct hash_link *l = images->buckets[i]; l != NULL; l = l->next) {
                const struct image_use *image = container_of(l, struct image_use, by_id);
                if (image_has_objects(image))
                    each(arg, l->key, image->slots);
            }
        }
    }
    if (w->at < w->size)
        return true;
    *w = (struct store_images){0};
    return false;
}
