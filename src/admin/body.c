#include "admin/body.h"

#include <stdio.h>
#include <string.h>

static bool body_key_fits(const struct admin_key *k, const json_t *value)
{
    return k->type == JSON_TRUE ? json_is_boolean(value) : json_typeof(value) == k->type;
}

static bool body_invalid(const struct admin_key *keys, size_t count, struct problem *p)
{
    char list[PROBLEM_TEXT_MAX] = "";
    for (size_t i = 0; i < count; i++) {
        size_t len = strlen(list);
        snprintf(list + len, sizeof(list) - len, "%s%s (%s%s)", i > 0 ? ", " : "", keys[i].name,
                 keys[i].type == JSON_STRING    ? "a string"
                 : keys[i].type == JSON_INTEGER ? "a number"
                 : keys[i].type == JSON_ARRAY   ? "an array"
                                                : "true or false",
                 keys[i].must ? "" : "; optional");
    }
    problem_why(p, "these keys are known: %.380s", list);
    problem_action(p, "send only these keys");
    return false;
}

bool admin_body_fits(json_t *body, const struct admin_key *keys, size_t count, struct problem *p)
{
    const char *name;
    json_t *value;
    json_object_foreach(body, name, value)
    {
        size_t i = 0;
        while (i < count && strcmp(keys[i].name, name) != 0)
            i++;
        if (i < count && body_key_fits(&keys[i], value))
            continue;
        problem_set(p, PROBLEM_USAGE, "invalid_body",
                    i < count ? "the value of \"%.100s\" in the body has the wrong type"
                              : "the body has an unknown key \"%.100s\"",
                    name);
        return body_invalid(keys, count, p);
    }
    for (size_t i = 0; i < count; i++) {
        if (!keys[i].must || json_object_get(body, keys[i].name) != NULL)
            continue;
        problem_set(p, PROBLEM_USAGE, "invalid_body", "the body lacks the key \"%s\"",
                    keys[i].name);
        return body_invalid(keys, count, p);
    }
    return true;
}

bool admin_body_number(const json_t *body, const char *key, uint64_t max, uint64_t *out,
                       struct problem *p)
{
    const json_t *value = json_object_get(body, key);

    if (value == NULL)
        return true;
    *out = (uint64_t)json_integer_value(value);
    if (json_integer_value(value) >= 0 && *out <= max)
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_value", "%s must be from 0 to %llu", key,
                (unsigned long long)max);
    return false;
}
