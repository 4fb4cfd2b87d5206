#include "meta/map/view.h"

#include <string.h>

#include "base/check.h"
#include "meta/command.h"
#include "meta/copy.h"
#include "meta/record_kind.h"

static const enum view_rule rules[META_TABLE_LAST + 1] = {
    [META_TABLE_CLUSTER] = VIEW_ALL_ROWS,
    [META_TABLE_NODE] = VIEW_ALL_ROWS,
    [META_TABLE_OSD] = VIEW_ALL_ROWS,
    [META_TABLE_POOL] = VIEW_ALL_ROWS,
    [META_TABLE_PG] = VIEW_ALL_ROWS,
    [META_TABLE_CLIENT] = VIEW_ALL_ROWS, /* only numbers, and a missing one would count as fenced */

    [META_TABLE_HOST] = VIEW_SOME_ROWS,
    [META_TABLE_SETTING] = VIEW_SOME_ROWS,
    [META_TABLE_IMAGE] = VIEW_SOME_ROWS,
    [META_TABLE_SNAPSHOT] = VIEW_SOME_ROWS,
    [META_TABLE_TRASH] = VIEW_SOME_ROWS,
    [META_TABLE_NOTE] = VIEW_SOME_ROWS,
    [META_TABLE_ATTACHMENT] = VIEW_SOME_ROWS,
    [META_TABLE_RULE] = VIEW_SOME_ROWS,
    [META_TABLE_SESSION] = VIEW_SOME_ROWS,
    [META_TABLE_WRITER] = VIEW_SOME_ROWS,

    [META_TABLE_LAYER] = VIEW_NO_ROWS, /* OSDs read through a clone's parents by themselves */
    [META_TABLE_VOLUME] = VIEW_NO_ROWS,
    [META_TABLE_EXPORT] = VIEW_NO_ROWS,
    [META_TABLE_S3_KEY] = VIEW_NO_ROWS,
    [META_TABLE_S3_USER] = VIEW_NO_ROWS,
    [META_TABLE_EVENT] = VIEW_NO_ROWS,
    [META_TABLE_BACKUP_TARGET] = VIEW_NO_ROWS,
    [META_TABLE_BACKUP_JOB] = VIEW_NO_ROWS,
    [META_TABLE_BACKUP_POINT] = VIEW_NO_ROWS,
    [META_TABLE_BACKUP_TRIAL] = VIEW_NO_ROWS,
    [META_TABLE_BACKUP_ORIGIN] = VIEW_NO_ROWS,
    [META_TABLE_MASTER_KEY] = VIEW_NO_ROWS,
    [META_TABLE_DOUBT] = VIEW_NO_ROWS,
    [META_TABLE_INDEX_LOSS] = VIEW_NO_ROWS,
    [META_TABLE_MISSED] = VIEW_NO_ROWS,
    [META_TABLE_ACCEPTANCE] = VIEW_NO_ROWS,
};

enum view_rule view_rule_of(enum meta_table table)
{
    check(table <= META_TABLE_LAST);
    return rules[table];
}

/* The image whose clients need this setting, or 0. */
static uint64_t image_of_setting(const struct map *m, const struct map_setting *t)
{
    const struct meta_record_kind *kind = meta_record_kind_of(t->name);
    struct copy_order order;

    if (kind->hosts != HOSTS_OF_IMAGE)
        return 0;
    if (kind->subject != SUBJECT_IMAGE_COPY)
        return meta_record_subject_id(t->name, SUBJECT_IMAGE);
    const struct map_image *copy =
        copy_order_read(t, &order) ? copy_unready_image(m, &order) : NULL;
    return copy != NULL ? copy->id : 0;
}

static uint64_t image_of_row(const struct map *m, const struct meta_row *row)
{
    if (row->table == META_TABLE_SETTING)
        return image_of_setting(m, &row->setting);
    if (row->table == META_TABLE_SNAPSHOT)
        return row->snapshot.image;
    if (row->table == META_TABLE_ATTACHMENT || row->table == META_TABLE_SESSION ||
        row->table == META_TABLE_WRITER || row->table == META_TABLE_RULE)
        return row->key >> 32;
    check(row->table == META_TABLE_IMAGE || row->table == META_TABLE_TRASH ||
          row->table == META_TABLE_NOTE);
    return row->key;
}

static bool is_visible(const struct view *v, const struct map *m, const struct meta_row *row)
{
    if (rules[row->table] != VIEW_SOME_ROWS)
        return rules[row->table] == VIEW_ALL_ROWS;
    if (row->table == META_TABLE_HOST)
        return row->key == v->scope.host || !host_is_client((uint32_t)row->key);
    if (row->table == META_TABLE_SETTING &&
        meta_record_kind_of(row->setting.name)->hosts == HOSTS_ALL)
        return true;
    return scope_has_image(&v->scope, m, map_image(m, image_of_row(m, row)));
}

/* The last error of a background copy may name its source. */
static void redact_setting(struct map_setting *t)
{
    struct copy_order order;

    if (!copy_order_read(t, &order))
        return;
    order.trouble[0] = '\0';
    copy_order_write(&order, t);
}

void view_filter(const struct view *v, const struct map *m, struct meta_row *row)
{
    row->present = row->present && is_visible(v, m, row);
    if (!row->present)
        return;
    if (row->table == META_TABLE_IMAGE)
        row->image.read_only |= v->is_read_only; /* so every front end offers it read-only */
    else if (row->table == META_TABLE_OSD)
        memset(&row->osd.disk, 0, sizeof(row->osd.disk));
    else if (row->table == META_TABLE_SETTING)
        redact_setting(&row->setting);
    else if (row->table == META_TABLE_ATTACHMENT)
        memset(row->attachment.secrets, 0, sizeof(row->attachment.secrets));
}

void view_each_dependent(const struct map *old, const struct map *m, uint64_t image,
                         void (*each)(void *arg, enum meta_table table, uint64_t key), void *arg)
{
    const struct map_image *was = map_image(old, image), *is = map_image(m, image);
    uint32_t count;

    if (was == NULL || is == NULL ||
        (was->pool == is->pool && was->volume == is->volume &&
         strcmp(map_image_title(old, was), map_image_title(m, is)) == 0))
        return;
    each(arg, META_TABLE_NOTE, image);
    for (const struct map_attachment *a = map_attachments_of(m, image, &count); count > 0; count--)
        each(arg, META_TABLE_ATTACHMENT, a[count - 1].id);
    for (const struct map_rule *r = map_rules_of(m, image, &count); count > 0; count--)
        each(arg, META_TABLE_RULE, r[count - 1].id);
    for (const struct map_session *t = map_sessions_of(m, image, &count); count > 0; count--)
        each(arg, META_TABLE_SESSION, t[count - 1].id);
    for (const struct map_writer *w = map_writers_of(m, image, &count); count > 0; count--)
        each(arg, META_TABLE_WRITER, w[count - 1].id);
    for (uint32_t n = 0; n < m->snapshots_count; n++) {
        if (m->snapshots[n].image == image)
            each(arg, META_TABLE_SNAPSHOT, m->snapshots[n].id);
    }
    for (uint32_t n = 0; n < m->settings_count; n++) {
        if (image_of_setting(m, &m->settings[n]) == image)
            each(arg, META_TABLE_SETTING, m->settings[n].id);
    }
}

bool view_pool_has_changed(const struct map *old, const struct map *m, uint32_t pool)
{
    const struct map_pool *was = map_pool(old, pool), *is = map_pool(m, pool);

    return was != NULL && is != NULL &&
           (strcmp(was->name, is->name) != 0 || was->converts_to != is->converts_to ||
            was->converts_from != is->converts_from);
}
