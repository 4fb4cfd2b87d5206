/*
 * Parses files that hold S3 keys (key_file.h). Each format is first converted to JSON. In that,
 * every object that has a secret counts as a key.
 */

#include "cli/volumes/key_file.h"

#include "base/date.h"
#include "base/ini.h"
#include "base/text.h"
#include "volume/bucket/document.h"

enum { DEPTH_MAX = 8, NAME_MAX_LEN = 40 };

/* The names of members, in any case, and without their spaces and underscores. */
#define ID_NAMES     "AccessKey AccessKeyId AwsAccessKeyId MinioRootUser MinioAccessKey"
#define SECRET_NAMES "SecretKey SecretAccessKey AwsSecretAccessKey MinioRootPassword MinioSecretKey"
#define TOKEN_NAMES  "SessionToken AwsSessionToken"

static json_t *member(json_t *object, const char *names)
{
    const char *name;
    json_t *value;

    json_object_foreach(object, name, value)
    {
        char word[NAME_MAX_LEN];
        size_t len = 0;
        for (const char *at = name; *at != '\0' && len < sizeof(word); at++) {
            if (strchr(" _*?", *at) == NULL)
                word[len++] = *at;
        }
        if (wildcard_matches_word((struct slice){word, len}, names))
            return value;
    }
    return NULL;
}

static const char *member_text(json_t *object, const char *names)
{
    const char *text = json_string_value(member(object, names));

    return text != NULL ? text : "";
}

/* ---- Formats ---- */

/* An object for each section. A name that comes again begins another one. */
static const char *read_ini(char *text, json_t *rows)
{
    const char *section = NULL;
    json_t *row = NULL;
    struct ini ini;

    ini_init(&ini, text, strlen(text));
    while (ini_next(&ini) == INI_PAIR) {
        const bool is_exported = slice_starts_with(text_slice(ini.key), text_slice("export "));
        const char *name = ini.key + (is_exported ? strlen("export ") : 0);
        if (ini.section != section || json_object_get(row, name) != NULL) {
            row = json_object();
            json_array_append_new(rows, row);
            section = ini.section;
        }
        if (json_object_set_new(row, name, json_string(ini.value)) != 0)
            return "it is not UTF-8";
    }
    return ini.why != NULL ? "it is not JSON, CSV with a header, or lines of name = value" : NULL;
}

/* The fields of one line. Between quotes a comma is text, and two quotes are one. */
static json_t *csv_fields(char *line)
{
    json_t *fields = json_array();
    bool is_quoted = false;
    size_t len = 0;

    for (const char *at = line;; at++) {
        if (*at == '\0' || (*at == ',' && !is_quoted)) {
            json_t *field = json_stringn(line, len);
            json_array_append_new(fields, field != NULL ? field : json_null());
            len = 0;
        } else if (*at == '"' && is_quoted && at[1] == '"') {
            line[len++] = *at++;
        } else if (*at == '"' && (is_quoted || len == 0)) {
            is_quoted = !is_quoted;
        } else {
            line[len++] = *at;
        }
        if (*at == '\0')
            return fields;
    }
}

static void read_csv(char *text, json_t *rows)
{
    char *rest;
    json_t *names = csv_fields(strtok_r(text, "\r\n", &rest));

    for (char *line; (line = strtok_r(NULL, "\r\n", &rest)) != NULL;) {
        json_t *fields = csv_fields(line), *row = json_object();
        for (size_t i = 0; i < json_array_size(fields); i++) {
            const json_t *name = json_array_get(names, i);
            if (json_string_length(name) <= NAME_MAX_LEN)
                json_object_set(row, json_string_value(name), json_array_get(fields, i));
        }
        json_array_append_new(rows, row);
        json_decref(fields);
    }
    json_decref(names);
}

static const char *read_any(char *text, size_t len, json_t *rows)
{
    static const char blanks[] = " \t\r\n";

    if (strlen(text) != len)
        return "it is UTF-16 or binary data: unpack it, or save it as UTF-8";
    text = str_skip_mark(text);
    text += strspn(text, blanks);
    if (text[0] == '{' || (text[0] == '[' && text[1 + strspn(text + 1, blanks)] == '{'))
        return json_array_append_new(rows, json_loads(text, JSON_REJECT_DUPLICATES, NULL)) == 0
                   ? NULL
                   : "it is not a single valid JSON document";
    if (text[strcspn(text, ",=:#;[\r\n")] != ',')
        return read_ini(text, rows);
    read_csv(text, rows);
    return NULL;
}

/* ---- The key ---- */

/* What the objects around a key say of it. */
struct place {
    const char *name; /* of its member: MinIO lists users by their IDs */
    int depth;
    bool is_disabled, has_other_limits;
};

struct search {
    const char *wanted;
    size_t count;
    json_t *key; /* the last match, as are the next two */
    const char *id;
    struct place place;
};

static bool is_disabled(json_t *object)
{
    static const char words[] = "Inactive disabled off";
    const json_t *suspended = member(object, "suspended");

    return wildcard_matches_word(text_slice(member_text(object, "status")), words) ||
           wildcard_matches_word(text_slice(member_text(object, "accountStatus")), words) ||
           json_is_false(member(object, "active")) || json_is_true(suspended) ||
           json_integer_value(suspended) != 0;
}

/* Ceph's masks of operations, and its subusers, which are named USER:SUBUSER. */
static bool has_other_limits(json_t *object)
{
    const char *mask = member_text(object, "OpMask");

    return (mask[0] != '\0' && strcmp(mask, "read, write, delete") != 0) ||
           strchr(member_text(object, "user"), ':') != NULL;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static void search_in(struct search *s, json_t *node, struct place place)
{
    const char *id = member(node, ID_NAMES) != NULL ? member_text(node, ID_NAMES) : place.name,
               *name;
    json_t *child;

    if (place.depth++ == DEPTH_MAX)
        return;
    place.is_disabled |= is_disabled(node);
    place.has_other_limits |= has_other_limits(node);
    if (id[0] != '\0' && member_text(node, SECRET_NAMES)[0] != '\0' &&
        (s->wanted == NULL || strcmp(id, s->wanted) == 0))
        *s = (struct search){s->wanted, s->count + 1, node, id, place};
    place.name = "";
    for (size_t i = 0; i < json_array_size(node); i++)
        search_in(s, json_array_get(node, i), place);
    json_object_foreach(node, name, child)
    {
        place.name = name;
        search_in(s, child, place);
    }
}

/* For no limit, MinIO writes a policy without statements, and a date of 1970 or before. */
static const char *take_key(const struct search *s, struct key_file *out)
{
    json_t *policy = member(s->key, "sessionPolicy policy"), *expiry = member(s->key, "expiration");
    int64_t expires_ms = 0;

    if (s->place.is_disabled)
        return "the key or its user is disabled";
    if (member_text(s->key, TOKEN_NAMES)[0] != '\0')
        return "it has a session token, and temporary keys are not supported";
    if (expiry != NULL && !json_is_null(expiry) && !date_parse(document_text(expiry), &expires_ms))
        return "its expiration is not a date";
    const bool has_policy =
        json_is_object(policy) && !json_is_null(json_object_get(policy, "Statement"));
    out->has_other_limits =
        s->place.has_other_limits || json_string_length(policy) > 0 || json_is_array(policy);
    out->body =
        json_pack("{s:s, s:O, s:O*, s:O*}", "id", s->id, "secret", member(s->key, SECRET_NAMES),
                  "policy", has_policy ? policy : NULL, "expires", expires_ms > 0 ? expiry : NULL);
    return NULL;
}

const char *key_file_parse(char *text, size_t len, const char *id, struct key_file *out)
{
    struct search s = {.wanted = id};
    json_t *rows = json_array();
    const char *why = read_any(text, len, rows);

    *out = (struct key_file){0};
    search_in(&s, rows, (struct place){.name = ""});
    if (why == NULL && s.count == 0)
        why = id != NULL ? "it has no secret for this ID" : "it has no access key ID with a secret";
    if (why == NULL && s.count > 1)
        why = id != NULL ? "it has this ID more than once"
                         : "it has several keys: choose one with --id";
    if (why == NULL)
        why = take_key(&s, out);
    json_decref(rows);
    return why;
}
