/*
 * Keeps a working token for Skerry's admin API in a Kubernetes Secret. Skerry shows a token only
 * once, so one that is missing or rejected is replaced.
 */

#include "kube/operator/internal.h"

static bool is_rejected(struct pass *pass, struct rest_client *https, const char *token)
{
    const char *own = https->token;

    if (token[0] == '\0')
        return true;
    https->token = token;
    pass_skerry(pass, https, "GET", "authority",
                NULL); /* any cheap route: 403 proves a token too */
    https->token = own;
    return pass->status == 401 || pass->status == 429;
}

static json_t *replace_user(struct pass *pass, struct rest_client *admin, json_t *user)
{
    const char *path = pass_format(pass, "users/%s", kobj_text(user, "name"));

    if (pass_skerry(pass, admin, "DELETE", path, NULL) == NULL && pass->status != 404)
        return NULL;
    return pass_skerry(pass, admin, "POST", "users", json_incref(user));
}

int credentials_ensure(struct pass *pass, struct rest_client *admin, struct rest_client *https,
                       const json_t *secret, json_t *user, json_t *data)
{
    const json_t *stored = pass_keep(pass, kobj_secret_data(secret));

    json_object_set_new(pass_keep(pass, data), "user", kobj_to_string(pass_keep(pass, user)));
    if (!kobj_is(stored, "user", kobj_text(data, "user")) ||
        is_rejected(pass, https, kobj_text(stored, "token"))) {
        const json_t *created = replace_user(pass, admin, user);
        if (created == NULL)
            return -1;
        json_object_set(data, "token", kobj_at(created, "token"));
    }
    if (kobj_contains(stored, data))
        return 0;
    const char *path = pass_format(pass, "secrets/%s", kobj_name(secret));
    return pass_kube(pass, "PATCH", path, json_pack("{s:O}", "stringData", data)) != NULL ? 0 : -1;
}
