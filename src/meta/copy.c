#include "meta/copy.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "meta/convert.h"

/* A value is these numbers, each with a space behind it, and then the trouble. */
enum { NUMBER, LAST, FLAGS, SINCE, MOMENT, DONE, TURN, FIELDS };
enum { WITH_SNAPSHOTS = 1, LOST_DATA = 2 /* from META_LEVEL_JOBS */ };

/* What follows the space; NULL: there is no such number. */
static const char *read_field(const char *text, uint64_t most, uint64_t *out)
{
    const size_t len = strcspn(text, " ");
    char digits[META_NAME_MAX];

    snprintf(digits, sizeof(digits), "%.*s", (int)len, text);
    return text[len] == ' ' && str_to_u64(digits, out) && *out <= most ? text + len + 1 : NULL;
}

bool copy_order_read(const struct map_setting *t, struct copy_order *out)
{
    const size_t prefix_len = strlen(COPY_SETTING_PREFIX);
    const char *text = t->value;
    uint64_t fields[FIELDS];

    if (strncmp(t->name, COPY_SETTING_PREFIX, prefix_len) != 0)
        return false;
    for (uint32_t i = 0; i < FIELDS; i++) {
        text = read_field(text, i == DONE ? UINT64_MAX : UINT32_MAX, &fields[i]);
        if (text == NULL)
            return false;
    }
    *out = (struct copy_order){.number = (uint32_t)fields[NUMBER],
                               .last = (uint32_t)fields[LAST],
                               .with_snapshots = (fields[FLAGS] & WITH_SNAPSHOTS) != 0,
                               .has_lost_data = (fields[FLAGS] & LOST_DATA) != 0,
                               .since = (uint32_t)fields[SINCE],
                               .moment = (uint32_t)fields[MOMENT],
                               .done = fields[DONE],
                               .turn = (uint32_t)fields[TURN]};
    str_copy(out->trouble, sizeof(out->trouble), text);
    return str_copy(out->name, sizeof(out->name), t->name + prefix_len);
}

void copy_order_write(const struct copy_order *o, struct map_setting *out)
{
    *out = (struct map_setting){0};
    snprintf(out->name, sizeof(out->name), COPY_SETTING_PREFIX "%s", o->name);
    snprintf(out->value, sizeof(out->value), "%u %u %d %u %u %" PRIu64 " %u ", o->number, o->last,
             (o->with_snapshots ? WITH_SNAPSHOTS : 0) | (o->has_lost_data ? LOST_DATA : 0),
             o->since, o->moment, o->done, o->turn);
    map_setting_append(out->value, o->trouble);
}

void copy_setting_name(const char *name, char dst[COPY_SETTING_MAX])
{
    snprintf(dst, COPY_SETTING_MAX, COPY_SETTING_PREFIX "%s", name);
}

bool copy_order_find(const struct map *m, const char *name, struct copy_order *out)
{
    char setting[COPY_SETTING_MAX];

    copy_setting_name(name, setting);
    const struct map_setting *t = map_setting(m, setting);
    return t != NULL && copy_order_read(t, out);
}

void copy_unready_name(const struct copy_order *o, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, "%s.unready.%u", o->name, o->number);
}

void copy_dropped_name(const struct copy_order *o, char dst[META_NAME_MAX])
{
    snprintf(dst, META_NAME_MAX, "%s.dropped.%u", o->name, o->number);
}

bool copy_final_name(const char *image, char dst[META_NAME_MAX])
{
    const size_t word_len = strlen(".unready");
    const char *number = strrchr(image, '.');
    const size_t len = number != NULL ? (size_t)(number - image) : 0;

    if (len <= word_len || strncmp(number - word_len, ".unready", word_len) != 0)
        return false;
    snprintf(dst, META_NAME_MAX, "%.*s", (int)(len - word_len), image);
    return true;
}

bool copy_order_names(const struct copy_order *o, const char *image)
{
    char unready[META_NAME_MAX];

    copy_unready_name(o, unready);
    return strcmp(unready, image) == 0;
}

bool copy_order_of(const struct map *m, const char *image, struct copy_order *out)
{
    char name[META_NAME_MAX];

    return copy_final_name(image, name) && copy_order_find(m, name, out) &&
           copy_order_names(out, image);
}

const struct map_image *copy_unready_image(const struct map *m, const struct copy_order *o)
{
    char name[META_NAME_MAX];

    copy_unready_name(o, name);
    return map_image_by_name(m, name);
}

const struct map_snapshot *copy_next_snapshot(const struct map *m, uint64_t image, uint32_t since,
                                              uint32_t last)
{
    const struct map_snapshot *next = NULL;

    for (const struct map_snapshot *s = m->snapshots; s < m->snapshots + m->snapshots_count; s++) {
        if (s->image == image && s->id > since && s->id <= last &&
            !convert_owns_snapshot(s->name) && !map_snapshot_is_internal(s) &&
            (next == NULL || s->id < next->id))
            next = s;
    }
    return next;
}
