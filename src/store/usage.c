#include <stdlib.h>

#include "store/lookup.h"

enum {
    REGION_SHIFT = 10, /* a region is 1,024 consecutive objects, in all layers */
    REGIONS_MIN = 1024,
    BUCKETS_PER_REGION = 8,
};

void usage_size(struct store *s, uint64_t count)
{
    count = count / BUCKETS_PER_REGION > REGIONS_MIN ? count / BUCKETS_PER_REGION : REGIONS_MIN;
    s->regions = mem_zalloc(count * sizeof(*s->regions));
    s->regions_mask = count - 1;
}

static uint32_t *region_of(const struct store *s, const struct store_id *id)
{
    const struct store_id region = {id->image, id->object >> REGION_SHIFT};

    return &s->regions[object_key(&region) & s->regions_mask];
}

static struct image_use *image_find(const struct store *s, uint64_t id)
{
    struct hash_link *l = hash_find(&s->images, id);

    return l != NULL ? container_of(l, struct image_use, by_id) : NULL;
}

static void image_add_object(struct store *s, uint64_t id)
{
    struct image_use *image = image_find(s, id);

    if (image == NULL) {
        image = mem_zalloc(sizeof(*image));
        image->id = id;
        hash_insert(&s->images, &image->by_id, id);
    }
    image->objects++;
}

static void image_remove_object(struct store *s, uint64_t id)
{
    struct image_use *image = image_find(s, id);

    if (--image->objects > 0)
        return;
    check(image->blocks == 0);
    hash_remove(&s->images, &image->by_id);
    free(image);
}

/* Zeros that take no slot are not counted. */
void usage_slots(struct store *s, uint64_t image_id, uint32_t before, uint32_t now)
{
    if (before == now)
        return;
    struct image_use *image = image_find(s, image_id);
    image->blocks = image->blocks + now - before;
    s->slots_live = s->slots_live + now - before;
}

void usage_add(struct store *s, const struct store_id *id)
{
    image_add_object(s, id->image);
    ++*region_of(s, id);
}

void usage_remove(struct store *s, const struct store_id *id)
{
    image_remove_object(s, id->image);
    --*region_of(s, id);
}

void usage_objects(struct store *s, uint64_t image, int sign)
{
    (void)image;
    s->objects_count += (uint64_t)sign;
}

uint64_t store_image_blocks(struct store *s, uint64_t image)
{
    const struct image_use *use = image_find(s, image);

    return use != NULL ? use->blocks : 0;
}

bool store_has_image(struct store *s, uint64_t image)
{
    return image_find(s, image) != NULL;
}

uint32_t store_empty_run(struct store *s, const struct store_id *first, uint32_t stride,
                         uint32_t count, uint32_t lookups)
{
    const uint64_t region = (uint64_t)1 << REGION_SHIFT;
    uint64_t run = 0;

    for (; run < count && lookups > 0; lookups--) {
        const struct store_id id = {first->image, first->object + run * stride};
        if (*region_of(s, &id) == 0)
            run += (region - id.object % region + stride - 1) / stride;
        else if (object_exists(s, &id))
            break;
        else
            run++;
    }
    return run < count ? (uint32_t)run : count;
}

uint64_t store_image_blocks_where(struct store *s,
                                  bool (*is_meant)(const void *arg, uint64_t image),
                                  const void *arg)
{
    uint64_t blocks = 0;

    for (uint64_t i = 0; i <= s->images.mask; i++) {
        for (const struct hash_link *l = s->images.buckets[i]; l != NULL; l = l->next) {
            const struct image_use *image = container_of(l, struct image_use, by_id);
            if (is_meant(arg, image->id))
                blocks += image->blocks;
        }
    }
    return blocks;
}

bool store_images_walk(struct store *s, struct store_images *w, uint64_t buckets,
                       void (*each)(void *arg, uint64_t image, uint64_t blocks), void *arg)
{
    uint64_t size = s->images.mask + 1;

    if (w->size == 0)
        w->size = size;
    for (; w->at < w->size && buckets > 0; w->at++, buckets--) {
        /* If the table has grown since, the bucket has become several. */
        for (uint64_t i = w->at; i < size; i += w->size) {
            for (const struct hash_link *l = s->images.buckets[i]; l != NULL; l = l->next) {
                const struct image_use *image = container_of(l, struct image_use, by_id);
                each(arg, image->id, image->blocks);
            }
        }
    }
    if (w->at < w->size)
        return true;
    *w = (struct store_images){0};
    return false;
}
