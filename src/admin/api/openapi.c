/*
 * The API's OpenAPI document. Its paths come from the routes. The rest is openapi.json in this folder, which has
 * the schemas of responses: those under "x-inline" are copied to where they are used, and the others referenced.
 */

#include "admin/internal.h"

#include <ctype.h>
#include <string.h>

#include "admin/files.h"

static json_t *reference(const char *kind, const char *name)
{
    return json_pack("{s:o}", "$ref", json_sprintf("#/components/%s/%s", kind, name));
}

static json_t *schemas_of(const json_t *document)
{
    return json_object_get(json_object_get(document, "components"), "schemas");
}

static json_t *schema_named(const json_t *document, const char *name)
{
    json_t *schema = json_object_get(json_object_get(document, "x-inline"), name);

    check(schema != NULL || json_object_get(schemas_of(document), name) != NULL);
    return schema != NULL ? json_incref(schema) : reference("schemas", name);
}

static json_t *content_of(json_t *schema)
{
    return json_pack("{s:{s:o}}", "application/json", "schema", schema);
}

/* ---- Requests ---- */

static json_t *sentence_of(const struct field *f)
{
    return json_sprintf("%c%s.", toupper(f->text[0]), f->text + 1);
}

static json_t *list_choices(const char *choices)
{
    json_t *list = json_array();

    for (size_t len = 0; *choices != '\0'; choices += len + (choices[len] == '|')) {
        len = strcspn(choices, "|");
        json_array_append_new(list, json_stringn(choices, len));
    }
    return list;
}

static json_t *describe_field(const json_t *document, const struct field *f)
{
    static const char *const types[] = {[FIELD_STRING] = "string",
                                        [FIELD_INTEGER] = "integer",
                                        [FIELD_BOOLEAN] = "boolean",
                                        [FIELD_ARRAY] = "array",
                                        [FIELD_OBJECT] = "object"};
    json_t *schema = json_pack("{s:s}", "type", types[f->type]);

    if (f->type == FIELD_INTEGER && f->max != 0) {
        json_object_set_new(schema, "minimum", json_integer(f->min));
        if (f->max != INT64_MAX)
            json_object_set_new(schema, "maximum", json_integer(f->max));
    }
    if (f->choices != NULL)
        json_object_set_new(schema, "enum", list_choices(f->choices));
    if (f->items != NULL)
        json_object_set_new(schema, f->type == FIELD_ARRAY ? "items" : "additionalProperties",
                            schema_named(document, f->items));
    if (f->is_nullable)
        json_object_set_new(schema, "nullable", json_true());
    if (f->type == FIELD_STRING && f->example != NULL)
        json_object_set_new(schema, "example", json_string(f->example));
    return schema;
}

/* NULL in place of an empty list. */
static json_t *unless_empty(json_t *list)
{
    if (json_array_size(list) > 0)
        return list;
    json_decref(list);
    return NULL;
}

static json_t *describe_body(json_t *document, const struct route *r)
{
    json_t *properties = json_object(), *required = json_array();

    for (const struct field *f = r->body; f->name != NULL; f++) {
        json_t *property = describe_field(document, f);

        if (f->type == FIELD_INTEGER)
            json_object_set_new(property, "format", json_string("int64"));
        json_object_set_new(property, "description", sentence_of(f));
        json_object_set_new(properties, f->name, property);
        if (f->is_required)
            json_array_append_new(required, json_string(f->name));
    }
    json_t *schema = json_pack("{s:s, s:b, s:o*, s:o}", "type", "object", "additionalProperties",
                               false, "required", unless_empty(required), "properties", properties);
    if (r->body_name != NULL) {
        json_object_set_new(schemas_of(document), r->body_name, schema);
        schema = reference("schemas", r->body_name);
    }
    return json_pack("{s:b, s:o}", "required", !r->body_is_optional, "content", content_of(schema));
}

static json_t *describe_parameters(const json_t *document, const struct route *r)
{
    json_t *list = json_array();

    if (r->method != ROUTE_GET)
        json_array_append_new(list, reference("parameters", "idempotencyKey"));
    for (const struct field *f = r->query; f != NULL && f->name != NULL; f++)
        json_array_append_new(list, json_pack("{s:s, s:s, s:o, s:o}", "name", f->name, "in",
                                              "query", "description", sentence_of(f), "schema",
                                              describe_field(document, f)));
    return unless_empty(list);
}

/* ---- Responses ---- */

static void add_response(json_t *all, const char *status, const char *text, json_t *schema)
{
    json_object_set_new(
        all, status, json_pack("{s:s, s:o}", "description", text, "content", content_of(schema)));
}

static json_t *describe_responses(const json_t *document, const struct route *r)
{
    json_t *all = json_object();
    json_t *schema = r->lists == NULL ? schema_named(document, r->returns)
                                      : json_pack("{s:s, s:o}", "type", "array", "items",
                                                  schema_named(document, r->lists));

    if (field_find(r->body, "exist_ok") != NULL)
        add_response(all, "200", "It already exists", json_incref(schema));
    add_response(all, r->creates ? "201" : "200", r->creates ? "Created" : "OK", schema);
    if (r->pending != NULL)
        add_response(all, "202", "A step is done: repeat the request within 15 seconds",
                     schema_named(document, r->pending));
    if (r->query == consent_fields)
        add_response(all, "202", "A preview: nothing was changed",
                     schema_named(document, "Preview"));
    json_object_set_new(all, "default", reference("responses", "Error"));
    return all;
}

/* ---- The document ---- */

static json_t *describe_route(json_t *document, const struct route *r)
{
    const char *tag = r->tag != NULL ? r->tag : r->path;

    return json_pack("{s:s, s:s, s:[s%], s:s, s:o*, s:o*, s:o*, s:o}", "summary", r->summary,
                     "operationId", r->id, "tags", tag, strcspn(tag, "/"), "x-role",
                     user_role_name(r->role), "x-scoped",
                     r->scope != SCOPE_CLOSED ? json_true() : NULL, "parameters",
                     describe_parameters(document, r), "requestBody",
                     r->body != NULL ? describe_body(document, r) : NULL, "responses",
                     describe_responses(document, r));
}

static json_t *path_item_of(json_t *paths, const struct route *r)
{
    char path[HTTP_PATH_MAX] = "/";

    str_copy(path + 1, sizeof(path) - 1, r->path);
    if (json_object_get(paths, path) == NULL)
        json_object_set_new(
            paths, path,
            route_has_name(r) ? json_pack("{s:[o]}", "parameters", reference("parameters", "name"))
                              : json_object());
    return json_object_get(paths, path);
}

json_t *route_openapi(void)
{
    static const char *const methods[ROUTE_METHODS] = {"get", "post", "patch", "delete"};
    json_t *document =
        json_loads(admin_file_text("api/openapi.json"), JSON_REJECT_DUPLICATES, NULL);
    struct route_cursor cursor = {0};

    check(document != NULL);
    for (const struct route *r; (r = route_next(&cursor)) != NULL;) {
        json_t *operation = describe_route(document, r);

        check(operation != NULL);
        json_object_set_new(path_item_of(json_object_get(document, "paths"), r), methods[r->method],
                            operation);
    }
    json_object_del(document, "x-inline");
    json_object_set_new(json_object_get(document, "info"), "version", json_string(SKERRY_VERSION));
    return document;
}

static void admin_openapi(struct admin_op *op)
{
    admin_answer(op, 200, route_openapi());
}

/* ---- Routes ---- */

const struct route openapi_routes[] = {
    {ROUTE(GET, "openapi.json", ROLE_METRICS, SCOPE_PUBLIC, NO_EVENT), .id = "getDescription",
     .summary = "Get this description", .returns = "Object", .start = admin_openapi},
    {0},
};
