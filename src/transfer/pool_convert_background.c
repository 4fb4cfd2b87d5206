/* Writes the setting that hands a conversion to the cluster. While it exists, the leader's node
 * runs the conversion (node/jobs.c). Its value holds the --flatten option and the last run's
 * obstacle (meta/convert.h). */

#include "transfer/pool_convert.h"

#include <stdio.h>

#include "meta/convert.h"

static int order_set(struct convert *k, const struct map_pool *from, const char *value,
                     const char *was, struct problem *p)
{
    char name[META_NAME_MAX];

    convert_background_name(from, name);
    const struct meta_command set = {.kind = META_SETTING_SET,
                                     .setting_set = {.name = name, .value = value, .was = was}};
    return image_io_command(&k->io, &set, p);
}

int convert_background_begin(struct convert *k, const struct map_pool *from, bool flattens,
                             struct problem *p)
{
    const char value[] = {flattens ? CONVERT_BACKGROUND_FLATTEN : CONVERT_BACKGROUND_PLAIN, '\0'};

    return order_set(k, from, value, "", p);
}

int convert_background_end(struct convert *k, const struct map_pool *from, struct problem *p)
{
    return order_set(k, from, "", "", p);
}

/* The update is a compare-and-set, because a command may have taken the conversion back
 * meanwhile. */
void convert_background_record_error(struct convert *k, const struct map_pool *from,
                                     const struct problem *error)
{
    const struct map_setting *order = convert_background_of(convert_map(k), from);
    char value[META_NAME_MAX], was[META_NAME_MAX];
    struct problem ignored;

    if (order == NULL || error->kind == PROBLEM_INTERRUPTED)
        return;
    str_copy(was, sizeof(was), order->value);
    snprintf(value, sizeof(value), "%c%s", was[0],
             error->kind == PROBLEM_PARTIAL ? "" : CONVERT_ERROR_PREFIX);
    map_setting_append(value, error->kind == PROBLEM_PARTIAL ? error->why : error->message);
    if (strcmp(value, was) != 0)
        order_set(k, from, value, was, &ignored);
}
