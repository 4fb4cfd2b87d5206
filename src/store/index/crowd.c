#include "store/index/crowd.h"

#include <stdlib.h>

#include "store/index/lookup.h"

static struct crowd *crowd_of(const struct store *s, const struct store_id *id)
{
    for (struct hash_link *l = hash_find(&s->crowds, object_key(id)); l != NULL; l = hash_next(l)) {
        struct crowd *c = container_of(l, struct crowd, by_id);
        if (c->id.object == id->object && c->id.image == store_layer_root(id->image))
            return c;
    }
    return NULL;
}

static struct crowd *crowd_create(struct store *s, const struct store_id *id)
{
    struct crowd *c = mem_zalloc(sizeof(*c));

    c->id = (struct store_id){store_layer_root(id->image), id->object};
    hash_insert(&s->crowds, &c->by_id, object_key(id));
    s->crowds_bytes += sizeof(*c);
    return c;
}

static void crowd_free(struct store *s, struct crowd *c)
{
    hash_remove(&s->crowds, &c->by_id);
    s->crowds_bytes -= sizeof(*c) + c->capacity * sizeof(*c->members);
    free(c->members);
    free(c);
}

static void crowd_resize(struct store *s, struct crowd *c, uint32_t capacity)
{
    s->crowds_bytes += ((uint64_t)capacity - c->capacity) * sizeof(*c->members);
    c->members = mem_realloc(c->members, capacity * sizeof(*c->members));
    c->capacity = capacity;
}

/* Where the layer is, or belongs. */
static uint32_t crowd_place(const struct crowd *c, uint64_t image)
{
    uint32_t low = 0, high = c->count;

    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (c->members[middle].layer < store_layer_number(image))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool crowd_has(const struct crowd *c, uint32_t place, uint64_t image)
{
    return place < c->count && c->members[place].layer == store_layer_number(image);
}

void crowd_add(struct store *s, struct object *o)
{
    struct crowd *c = crowd_of(s, &o->id);

    if (c == NULL)
        c = crowd_create(s, &o->id);
    if (c->count == c->capacity)
        crowd_resize(s, c, c->capacity + c->capacity / 2 + 2);
    const uint32_t place = crowd_place(c, o->id.image);
    struct crowd_member *m = &c->members[place];

    check(!crowd_has(c, place, o->id.image));
    o->by_id = place < c->count ? m->handle : 0;
    memmove(m + 1, m, (c->count++ - place) * sizeof(*m));
    *m = (struct crowd_member){store_layer_number(o->id.image), object_handle(s, o)};
    if (place > 0)
        object_at(s, m[-1].handle)->by_id = m->handle;
}

bool crowd_remove(struct store *s, struct object *o)
{
    struct crowd *c = crowd_of(s, &o->id);
    const uint32_t place = c != NULL ? crowd_place(c, o->id.image) : 0;

    if (c == NULL || !crowd_has(c, place, o->id.image))
        return false;
    struct crowd_member *m = &c->members[place];

    check(m->handle == object_handle(s, o));
    if (place > 0)
        object_at(s, m[-1].handle)->by_id = o->by_id;
    memmove(m, m + 1, (--c->count - place) * sizeof(*m));
    if (c->count == 0)
        crowd_free(s, c);
    else if (c->count < c->capacity / 4)
        crowd_resize(s, c, c->capacity / 2);
    return true;
}

struct object *crowd_find(struct store *s, const struct store_id *id)
{
    const struct crowd *c = crowd_of(s, id);

    if (c == NULL)
        return NULL;
    const uint32_t place = crowd_place(c, id->image);
    return crowd_has(c, place, id->image) ? object_at(s, c->members[place].handle) : NULL;
}

struct object *crowd_first(struct store *s, const struct store_id *id)
{
    const struct crowd *c = crowd_of(s, id);

    return c != NULL ? object_at(s, c->members[0].handle) : NULL;
}

void crowds_visit(struct store *s, void (*each)(void *arg, struct object *o), void *arg)
{
    for (uint64_t i = 0; i <= s->crowds.mask; i++) {
        for (struct hash_link *l = s->crowds.buckets[i], *next; l != NULL; l = next) {
            next = l->next;
            for (uint32_t at = container_of(l, struct crowd, by_id)->members[0].handle; at != 0;) {
                struct object *o = object_at(s, at);
                at = o->by_id;
                each(arg, o);
            }
        }
    }
}

void crowds_free(struct store *s)
{
    for (uint64_t i = 0; i <= s->crowds.mask; i++) {
        while (s->crowds.buckets[i] != NULL)
            crowd_free(s, container_of(s->crowds.buckets[i], struct crowd, by_id));
    }
    hash_deinit(&s->crowds);
}
