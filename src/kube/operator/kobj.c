#include "kube/operator/kobj.h"

#include <gnutls/crypto.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "admin/json.h"
#include "base/check.h"
#include "base/text.h"
#include "host/api.h"

json_t *kobj_at(const json_t *object, const char *path)
{
    const size_t len = strcspn(path, ".");
    json_t *value = json_object_getn(object, path, len);

    return path[len] == '\0' ? value : kobj_at(value, path + len + 1);
}

const char *kobj_text(const json_t *object, const char *path)
{
    const char *text = json_string_value(kobj_at(object, path));

    return text != NULL ? text : "";
}

json_int_t kobj_number(const json_t *object, const char *path)
{
    return json_integer_value(kobj_at(object, path));
}

bool kobj_flag(const json_t *object, const char *path)
{
    const json_t *value = kobj_at(object, path);

    return json_is_true(value);
}

bool kobj_is(const json_t *object, const char *path, const char *text)
{
    return strcmp(kobj_text(object, path), text) == 0;
}

json_int_t kobj_bytes(const json_t *object, const char *path)
{
    char text[32];
    uint64_t bytes;

    snprintf(text, sizeof(text), "%.20sB", kobj_text(object, path));
    return str_to_size(text, &bytes) ? (json_int_t)bytes : 0;
}

const char *kobj_name(const json_t *object)
{
    return kobj_text(object, "metadata.name");
}

const char *kobj_annotation(const json_t *object, const char *key)
{
    return api_text_of(kobj_at(object, "metadata.annotations"), key);
}

bool kobj_is_deleted(const json_t *object)
{
    return kobj_at(object, "metadata.deletionTimestamp") != NULL;
}

json_t *kobj_find(const json_t *array, const char *path, const char *text)
{
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (kobj_is(json_array_get(array, i), path, text))
            return json_array_get(array, i);
    }
    return NULL;
}

bool kobj_contains(const json_t *object, json_t *part)
{
    const char *key;
    json_t *value;

    if (!json_is_object(part))
        return json_equal(object, part);
    json_object_foreach(part, key, value)
    {
        if (!kobj_contains(json_object_get(object, key), value))
            return false;
    }
    return true;
}

json_t *kobj_new(const char *api_version, const char *kind, const char *name, const json_t *owner,
                 json_t *fields)
{
    json_t *owners = NULL;

    if (owner != NULL)
        owners =
            json_pack("[{s:s, s:s, s:s, s:s, s:b}]", "apiVersion", kobj_text(owner, "apiVersion"),
                      "kind", kobj_text(owner, "kind"), "name", kobj_name(owner), "uid",
                      kobj_text(owner, "metadata.uid"), "controller", true);
    json_t *object = json_pack(
        "{s:s, s:s, s:{s:s, s:o*, s:{s:s, s:s}, s:{}}}", "apiVersion", api_version, "kind", kind,
        "metadata", "name", name, "ownerReferences", owners, "labels", "app.kubernetes.io/name",
        "skerry", "app.kubernetes.io/managed-by", "skerry-operator", "annotations");
    check(json_object_update_recursive(object, fields) == 0);
    json_decref(fields);
    return object;
}

void kobj_set_hash(json_t *object)
{
    json_t *text = kobj_to_string(object);
    uint8_t digest[32];
    char hex[17];

    check(gnutls_hash_fast(GNUTLS_DIG_SHA256, json_string_value(text), json_string_length(text),
                           digest) == 0);
    hex_encode(digest, sizeof(hex) / 2, hex, sizeof(hex));
    json_object_set_new(kobj_at(object, "metadata.annotations"), ANNOTATION_HASH, json_string(hex));
    json_decref(text);
}

bool kobj_has_same_hash(const json_t *object, const json_t *other)
{
    return strcmp(kobj_annotation(object, ANNOTATION_HASH),
                  kobj_annotation(other, ANNOTATION_HASH)) == 0;
}

json_t *kobj_to_string(const json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS);
    json_t *string = json_string(text);

    free(text);
    return string;
}

json_t *kobj_from_string(const json_t *string)
{
    return json_loads(json_string_value(string), 0, NULL);
}

json_t *kobj_secret_data(const json_t *secret)
{
    json_t *decoded = json_object(), *data = kobj_at(secret, "data"), *value;
    const char *key;

    json_object_foreach(data, key, value)
    {
        const gnutls_datum_t in = {(unsigned char *)json_string_value(value),
                                   (unsigned)json_string_length(value)};
        gnutls_datum_t out;
        if (in.size == 0 || gnutls_base64_decode2(&in, &out) < 0)
            continue;
        json_object_set_new(decoded, key, json_stringn((const char *)out.data, out.size));
        gnutls_free(out.data);
    }
    return decoded;
}

json_t *kobj_now(void)
{
    return admin_json_time((uint64_t)time(NULL));
}

json_t *kobj_size_text(const json_t *bytes)
{
    char text[32];

    size_to_str((uint64_t)json_integer_value(bytes), text, sizeof(text));
    return json_is_integer(bytes) ? json_string(text) : NULL;
}
