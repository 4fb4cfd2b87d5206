/* Reads and builds Kubernetes objects as JSON. A missing field reads as NULL, "", 0 or false. */

#ifndef KUBE_OPERATOR_KOBJ_H
#define KUBE_OPERATOR_KOBJ_H

#include <jansson.h>
#include <stdbool.h>

#define ANNOTATION_HASH "skerry.io/hash"

/* `path` is keys separated by dots. */
json_t *kobj_at(const json_t *object, const char *path);
const char *kobj_text(const json_t *object, const char *path);
json_int_t kobj_number(const json_t *object, const char *path);
bool kobj_flag(const json_t *object, const char *path);
bool kobj_is(const json_t *object, const char *path, const char *text);
json_int_t kobj_bytes(const json_t *object, const char *path); /* of "10Gi" */

const char *kobj_name(const json_t *object);
const char *kobj_annotation(const json_t *object, const char *key);
bool kobj_is_deleted(const json_t *object);

/* The first element that has `text` at `path`. */
json_t *kobj_find(const json_t *array, const char *path, const char *text);

/* Does `object` have everything that `part` has? */
bool kobj_contains(const json_t *object, json_t *part);

/* Kubernetes deletes the new object with its owner, which may be NULL. Takes `fields`. */
json_t *kobj_new(const char *api_version, const char *kind, const char *name, const json_t *owner,
                 json_t *fields);

/* Annotates an object that cannot be updated, to tell later whether it must be replaced. */
void kobj_set_hash(json_t *object);
bool kobj_has_same_hash(const json_t *object, const json_t *other);

/* JSON within a string, as a ConfigMap holds it. Both return a new reference. */
json_t *kobj_to_string(const json_t *value);
json_t *kobj_from_string(const json_t *string);

/* The decoded data of a Secret, as a new object of strings. */
json_t *kobj_secret_data(const json_t *secret);

json_t *kobj_now(void);
json_t *kobj_size_text(const json_t *bytes); /* "1.50 GiB"; NULL if it is no number */

#endif /* KUBE_OPERATOR_KOBJ_H */
