/*
 * Compares the options of backup jobs by their meaning. A tool that applies a schedule again may
 * order its keys, names and rules differently, or spell out a default.
 */

#include "admin/api/backup/backup.h"

#include "admin/body.h"
#include "meta/retention.h"

static bool is_default(const json_t *value)
{
    return json_is_null(value) || json_is_false(value) ||
           (json_is_integer(value) && json_integer_value(value) == 0) ||
           (json_is_array(value) && json_array_size(value) == 0);
}

/* Returns an object whose keys are the array's strings. */
static json_t *set_of(const json_t *array)
{
    json_t *set = json_object();

    for (size_t i = 0; i < json_array_size(array); i++)
        json_object_set_new(set, json_string_value(json_array_get(array, i)), json_true());
    return set;
}

static json_t *counts_of(const struct retention *retention)
{
    json_t *counts = json_array();

    for (size_t i = 0; i < RETENTION_RULES; i++)
        json_array_append_new(counts, json_integer(retention->counts[i]));
    return counts;
}

static json_t *normalize(const char *spec)
{
    json_t *options = json_loads(spec, 0, NULL), *normal = json_object(), *value;
    const char *keep = body_text(options, "keep"), *key;
    struct retention retention;

    json_object_foreach(options, key, value)
    {
        if (!is_default(value))
            json_object_set_new(normal, key,
                                json_is_array(value) ? set_of(value) : json_incref(value));
    }
    if (keep != NULL && retention_parse(keep, &retention) == NULL)
        json_object_set_new(normal, "keep", counts_of(&retention));
    json_decref(options);
    return normal;
}

bool backup_specs_are_equal(const char *a, const char *b)
{
    json_t *normal_a = normalize(a), *normal_b = normalize(b);
    const bool are_equal = json_equal(normal_a, normal_b);

    json_decref(normal_a);
    json_decref(normal_b);
    return are_equal;
}
