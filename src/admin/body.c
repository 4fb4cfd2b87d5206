#include "admin/body.h"

#include <stdio.h>
#include <string.h>

static const struct {
    json_type json;
    const char *words;
} types[] = {
    [FIELD_STRING] = {JSON_STRING, "a string"},     [FIELD_INTEGER] = {JSON_INTEGER, "a number"},
    [FIELD_BOOLEAN] = {JSON_TRUE, "true or false"}, [FIELD_ARRAY] = {JSON_ARRAY, "an array"},
    [FIELD_OBJECT] = {JSON_OBJECT, "an object"},
};

json_t *body_parse(const char *text, size_t len, struct problem *p)
{
    json_error_t error;
    json_t *body = text != NULL ? json_loadb(text, len, JSON_REJECT_DUPLICATES, &error) : NULL;

    if (json_is_object(body))
        return body;
    problem_set(p, PROBLEM_USAGE, "invalid_body", "the request's body is not a JSON object");
    if (body == NULL)
        problem_why(p, "%s", text == NULL ? "the request has no body" : error.text);
    problem_action(p, "see man skerry-api for what to send");
    json_decref(body);
    return NULL;
}

static bool body_key_fits(const struct field *f, const json_t *value)
{
    if (json_is_null(value))
        return f->is_nullable;
    return (json_is_false(value) ? JSON_TRUE : json_typeof(value)) == types[f->type].json;
}

static bool body_invalid(const struct field *fields, struct problem *p)
{
    char list[PROBLEM_TEXT_MAX] = "";

    for (const struct field *f = fields; f->name != NULL; f++) {
        size_t len = strlen(list);
        snprintf(list + len, sizeof(list) - len, "%s%s (%s%s)", len > 0 ? ", " : "", f->name,
                 types[f->type].words, f->is_required ? "" : "; optional");
    }
    problem_why(p, "these keys are known: %.380s", list);
    problem_action(p, "send only these keys");
    return false;
}

static bool body_value_fits(const struct field *f, const json_t *value)
{
    if (json_is_string(value) && f->choices != NULL)
        return field_choice(f->choices, json_string_value(value)) >= 0;
    return !json_is_integer(value) || field_is_in_range(f, json_integer_value(value));
}

static bool body_refuse_value(const struct field *f, const char *word, struct problem *p)
{
    const char *code = f->code != NULL ? f->code : "invalid_value";
    char choices[FIELD_CHOICES_MAX];

    if (word != NULL && f->message != NULL) {
        problem_set(p, PROBLEM_USAGE, code, "%s \"%.40s\"", f->message, word);
    } else if (word != NULL) {
        field_list_choices(f->choices, choices);
        problem_set(p, PROBLEM_USAGE, code, "%s must be %s, not \"%.40s\"", f->name, choices, word);
    } else if (f->message != NULL) {
        problem_set(p, PROBLEM_USAGE, code, "%s", f->message);
    } else {
        problem_set(p, PROBLEM_USAGE, code, "%s must be from %lld to %lld", f->name,
                    (long long)f->min, (long long)f->max);
    }
    if (f->why != NULL)
        problem_why(p, "%s", f->why);
    if (f->action != NULL)
        problem_action(p, "%s", f->action);
    return false;
}

/* No useful limit is below one block, and one of a few KiB is written with its unit. */
bool body_check_byte_limit(const struct field *f, const json_t *value, struct problem *p)
{
    enum { KIB = 1024, BLOCK = 4 * KIB, UNIT_FORGOTTEN = 10000 };
    const long long bytes = json_integer_value(value);

    if (!f->is_byte_limit || bytes <= 0 || bytes >= UNIT_FORGOTTEN ||
        (bytes >= BLOCK && bytes % KIB == 0))
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_size", "a limit of %lld bytes is too low to be of use",
                bytes);
    problem_action(p, "did you mean %lld%c? A number without a unit means bytes", bytes,
                   f->form == FLAG_BANDWIDTH ? 'M' : 'G');
    return false;
}

bool body_validate(json_t *body, const struct field *fields, struct problem *p)
{
    const char *name;
    json_t *value;

    json_object_foreach(body, name, value)
    {
        const struct field *f = field_find(fields, name);
        if (f != NULL && body_key_fits(f, value))
            continue;
        problem_set(p, PROBLEM_USAGE, "invalid_body",
                    f != NULL ? "the value of \"%.100s\" in the body has the wrong type"
                              : "the body has an unknown key \"%.100s\"",
                    name);
        return body_invalid(fields, p);
    }
    for (const struct field *f = fields; f->name != NULL; f++) {
        value = json_object_get(body, f->name);
        if (value == NULL && f->is_required) {
            problem_set(p, PROBLEM_USAGE, "invalid_body", "the body lacks the key \"%s\"", f->name);
            return body_invalid(fields, p);
        }
        if (!body_value_fits(f, value))
            return body_refuse_value(f, json_string_value(value), p);
        if (!body_check_byte_limit(f, value, p))
            return false;
    }
    return true;
}
