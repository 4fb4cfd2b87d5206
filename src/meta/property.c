#include "meta/property.h"

#include "base/check.h"
#include "base/text.h"
#include "meta/level_replay.h"

const struct column *property_next(const struct column *previous)
{
    const struct table *t = &meta_tables[META_TABLE_NOTE];

    for (const struct column *c = previous != NULL ? previous + 1 : t->columns;
         c < t->columns + t->count; c++) {
        if (c->property != NULL)
            return c;
    }
    return NULL;
}

const struct column *property_find(const char *key)
{
    const struct column *c = property_next(NULL);

    while (c != NULL && strcmp(c->property, key) != 0)
        c = property_next(c);
    return c;
}

bool property_is_valid(const struct meta_property *p)
{
    const struct column *c = property_find(p->key);
    const size_t len = p->text != NULL ? strlen(p->text) : 0;

    if (c == NULL)
        return false;
    if (c->type == COLUMN_TEXT)
        return p->number == 0 && len < c->size;
    return len == 0 && p->number <= (c->type == COLUMN_BOOL ? 1 : column_max(c));
}

struct meta_property property_get(const struct column *c, const struct map_note *n)
{
    if (c->type == COLUMN_TEXT)
        return (struct meta_property){.key = c->property, .text = (const char *)n + c->offset};
    return (struct meta_property){.key = c->property, .number = column_integer(c, n)};
}

void property_set(const struct meta_property *p, struct map_note *n)
{
    const struct column *c = property_find(p->key);

    check(c != NULL && property_is_valid(p));
    if (c->type == COLUMN_TEXT)
        str_copy((char *)n + c->offset, c->size, p->text != NULL ? p->text : "");
    else
        column_set_integer(c, n, p->number);
}

uint32_t property_update_level(const struct meta_image_update *u)
{
    uint32_t level = META_LEVEL_PROPERTIES;

    for (uint32_t i = 0; i < u->properties_count; i++) {
        const struct column *c = property_find(u->properties[i].key);
        if (c == NULL)
            return META_LEVEL_LAST + 1;
        if (column_level(c) > level)
            level = column_level(c);
    }
    return level;
}
