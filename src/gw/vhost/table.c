/*
 * Reference-counted tables of the guest memory regions that this process has mapped. A table in use
 * never changes, and several tables can share a region. So a request keeps the mappings that it
 * started with, even if the guest's memory layout changes.
 */

#include <errno.h>
#include <stdlib.h>

#include "gw/vhost/internal.h"

struct vhost_table *vhost_table_new(struct list *tables)
{
    struct vhost_table *t = mem_zalloc(sizeof(*t));

    t->refs = 1;
    list_init(&t->link);
    list_push(tables, &t->link);
    return t;
}

static void part_put(struct vhost_part *part)
{
    if (--part->refs > 0)
        return;
    shared_memory_unmap(&part->memory);
    free(part);
}

static void table_free(struct vhost_table *t)
{
    for (uint32_t i = 0; i < t->memory.count; i++)
        part_put(t->parts[i]);
    list_remove(&t->link);
    free(t);
}

void vhost_table_put(struct vhost_table *t)
{
    if (t != NULL && --t->refs == 0)
        table_free(t);
}

void vhost_tables_free(struct list *tables)
{
    for (struct list *link; (link = list_pop(tables)) != NULL;)
        table_free(container_of(link, struct vhost_table, link));
}

int vhost_table_add(struct vhost_table *t, const struct vhost_entry *e, int fd)
{
    struct vhost_region r = {.guest = e->guest, .user = e->user, .size = e->size};

    if (!vhost_memory_takes(&t->memory, &r))
        return -EINVAL;
    struct vhost_part *part = mem_zalloc(sizeof(*part));
    part->refs = 1;
    int error = shared_memory_map(&part->memory, fd, e->offset, e->size);
    if (error != 0) {
        free(part);
        return error;
    }
    r.base = part->memory.base;
    t->parts[t->memory.count] = part;
    t->memory.regions[t->memory.count++] = r;
    return 0;
}

void vhost_table_copy(struct vhost_table *t, const struct vhost_table *from,
                      const struct vhost_entry *without)
{
    for (uint32_t i = 0; i < from->memory.count; i++) {
        const struct vhost_region *r = &from->memory.regions[i];
        if (without != NULL && r->guest == without->guest && r->user == without->user &&
            r->size == without->size)
            continue;
        from->parts[i]->refs++;
        t->parts[t->memory.count] = from->parts[i];
        t->memory.regions[t->memory.count++] = *r;
    }
}

bool vhost_table_is_torn(const struct vhost_table *t)
{
    for (uint32_t i = 0; i < t->memory.count; i++) {
        if (shared_memory_is_torn(&t->parts[i]->memory))
            return true;
    }
    return false;
}
