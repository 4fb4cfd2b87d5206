/* Looks up images and snapshots by their refs, such as "id:7", and formats refs (meta/ref.h). */

#include "meta/ref.h"

#include <stdio.h>

const struct map_image *map_image_by_ref(const struct map *m, uint32_t id)
{
    const struct map_image *image = map_image(m, id);

    for (uint32_t i = 0; image == NULL && i < m->notes_count; i++) {
        if (m->notes[i].first_id == id)
            image = map_image(m, m->notes[i].id);
    }
    return image;
}

const struct map_snapshot *map_snapshot_by_ref(const struct map *m, uint32_t id)
{
    const struct map_snapshot *t = map_snapshot(m, id);

    for (uint32_t i = 0; t == NULL && i < m->snapshots_count; i++) {
        if (m->snapshots[i].first_id == id)
            t = &m->snapshots[i];
    }
    return t;
}

uint32_t map_image_number(const struct map *m, uint64_t image)
{
    const struct map_note *note = map_note(m, image);

    return (uint32_t)(note != NULL && note->first_id != 0 ? note->first_id : image);
}

void map_image_ref(const struct map *m, uint64_t image, char dst[REF_MAX])
{
    const struct map_image *row = map_image(m, image);

    if (row != NULL && row->volume != 0)
        snprintf(dst, REF_MAX, MAP_VOLUME_PREFIX REF_PREFIX "%u", row->volume);
    else
        snprintf(dst, REF_MAX, REF_PREFIX "%u", map_image_number(m, image));
}

void map_snapshot_ref(const struct map *m, const struct map_snapshot *t, char dst[REF_MAX])
{
    map_image_ref(m, t->image, dst);
    const size_t len = strlen(dst);
    snprintf(dst + len, REF_MAX - len, "@" REF_PREFIX "%u", map_snapshot_number(t));
}

void map_source_ref(const struct map_image *i, char dst[REF_MAX])
{
    snprintf(dst, REF_MAX, "%s" REF_PREFIX "%u@" REF_PREFIX "%u",
             i->volume != 0 ? MAP_VOLUME_PREFIX : "", i->source_image, i->source_snapshot);
    if (i->source_snapshot == 0)
        dst[i->source_image != 0 ? strcspn(dst, "@") : 0] = '\0';
}
