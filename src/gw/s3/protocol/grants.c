#include "gw/s3/protocol/grants.h"

#include "base/check.h"
#include "base/text.h"
#include "meta/s3_user.h"

#define GRANTEE "Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type="

static const struct {
    const char *name, *header;
    uint8_t bits;
} permissions[] = {
    {"READ", "x-amz-grant-read", ACL_READ},
    {"WRITE", "x-amz-grant-write", ACL_WRITE},
    {"READ_ACP", "x-amz-grant-read-acp", ACL_READ_ACP},
    {"WRITE_ACP", "x-amz-grant-write-acp", ACL_WRITE_ACP},
    {"FULL_CONTROL", "x-amz-grant-full-control", ACL_FULL_CONTROL},
};

static const struct {
    const char *grantee, *uri;
} groups[] = {
    {ACL_EVERYONE, "http://acs.amazonaws.com/groups/global/AllUsers"},
    {ACL_AUTHENTICATED, "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"},
    {ACL_LOG_DELIVERY, "http://acs.amazonaws.com/groups/s3/LogDelivery"},
};

/* What they grant besides full control to the owner. */
static const struct {
    const char *name, *grantee;
    uint8_t bits[2];
} canned[] = {
    {"private", NULL, {0}},
    {"aws-exec-read", NULL, {0}},
    {"public-read", ACL_EVERYONE, {ACL_READ}},
    {"public-read-write", ACL_EVERYONE, {ACL_READ, ACL_WRITE}},
    {"authenticated-read", ACL_AUTHENTICATED, {ACL_READ}},
    {"bucket-owner-read", ACL_BUCKET_OWNER, {ACL_READ}},
    {"bucket-owner-full-control", ACL_BUCKET_OWNER, {ACL_FULL_CONTROL}},
    {"log-delivery-write", ACL_LOG_DELIVERY, {ACL_WRITE, ACL_READ_ACP}},
};

static enum s3_error add(struct pairs *acl, const char *grantee, uint8_t bits)
{
    return pairs_count(pairs_slice(acl)) < S3_GRANTS_MAX &&
                   pairs_add(acl, text_slice(grantee), (struct slice){&bits, 1})
               ? S3_OK
               : S3_MALFORMED_ACL;
}

/* `kind`: ID, URI or EmailAddress, in any case. */
static enum s3_error add_named(struct pairs *acl, struct slice kind, struct slice name,
                               uint8_t bits)
{
    char user[BUCKET_USER_MAX + 1];

    if (wildcard_matches(text_slice("EmailAddress"), kind, true))
        return S3_UNRESOLVABLE_GRANT;
    if (wildcard_matches(text_slice("ID"), kind, true) && s3_slice_copy(name, user, sizeof(user)) &&
        s3_user_parse(name, &(struct s3_user_ref){0}))
        return add(acl, user, bits);
    for (size_t i = 0; i < COUNT_OF(groups); i++) {
        if (wildcard_matches(text_slice("URI"), kind, true) && s3_slice_is(name, groups[i].uri))
            return add(acl, groups[i].grantee, bits);
    }
    return S3_INVALID_GRANTEE;
}

/* id="ann", uri="http://…" */
static enum s3_error add_list(struct pairs *acl, struct slice list, uint8_t bits)
{
    enum s3_error error = S3_OK;

    while (list.base != NULL && error == S3_OK) {
        struct slice name = s3_slice_trim(s3_slice_cut(&list, ','));
        const struct slice kind = s3_slice_cut(&name, '=');
        error = add_named(acl, kind, s3_slice_unquote(name), bits);
    }
    return error;
}

enum s3_error s3_grants_from_headers(const struct s3_pairs *headers, struct pairs *out)
{
    const struct slice name = s3_header(headers, "x-amz-acl");
    enum s3_error error = s3_header_count(headers, "x-amz-acl") > 1 ? S3_INVALID_CANNED_ACL : S3_OK;

    for (size_t i = 0; i < COUNT_OF(permissions) && error == S3_OK; i++)
        error = add_list(out, s3_header(headers, permissions[i].header), permissions[i].bits);
    if (error != S3_OK || name.len == 0)
        return error;
    for (size_t i = 0; i < COUNT_OF(canned) && out->len == 0; i++) {
        if (!s3_slice_is(name, canned[i].name))
            continue;
        for (size_t k = 0; k < 2 && canned[i].bits[k] != 0; k++)
            add(out, canned[i].grantee, canned[i].bits[k]);
        return add(out, ACL_OWNER, ACL_FULL_CONTROL);
    }
    return S3_INVALID_CANNED_ACL;
}

static enum s3_error add_grant(struct pairs *acl, json_t *grant)
{
    static const char *const kinds[] = {"ID", "URI", "EmailAddress"};

    for (size_t i = 0; i < COUNT_OF(permissions); i++) {
        for (size_t k = 0; k < COUNT_OF(kinds); k++) {
            const struct slice name =
                s3_slice_trim(document_member(json_object_get(grant, "Grantee"), kinds[k]));
            if (name.len > 0 && s3_slice_is(s3_slice_trim(document_member(grant, "Permission")),
                                            permissions[i].name))
                return add_named(acl, text_slice(kinds[k]), name, permissions[i].bits);
        }
    }
    return S3_MALFORMED_ACL;
}

enum s3_error s3_grants_from_tree(json_t *policy, struct pairs *out)
{
    json_t *grants = json_object_get(json_object_get(policy, "AccessControlList"), "Grants");
    enum s3_error error = S3_OK;

    for (size_t i = 0; i < json_array_size(grants) && error == S3_OK; i++)
        error = add_grant(out, json_array_get(grants, i));
    return error == S3_OK && out->len == 0 ? add(out, ACL_OWNER, 0) : error;
}

static bool is_permission(struct slice value, uint8_t bits)
{
    return slice_equals(value, (struct slice){&bits, 1});
}

bool s3_grants_are_simple(struct slice acl, bool *is_public)
{
    bool has_owner = acl.len == 0;
    struct slice who, what;

    *is_public = false;
    for (size_t at = 0; pairs_next(acl, &at, &who, &what);) {
        if (s3_slice_is(who, ACL_EVERYONE) && is_permission(what, ACL_READ))
            *is_public = true;
        else if (s3_slice_is(who, ACL_OWNER))
            has_owner = has_owner || is_permission(what, ACL_FULL_CONTROL);
        else
            return false;
    }
    return has_owner;
}

static const char *group_uri(struct slice grantee)
{
    for (size_t i = 0; i < COUNT_OF(groups); i++) {
        if (s3_slice_is(grantee, groups[i].grantee))
            return groups[i].uri;
    }
    return NULL;
}

static void put_grant(struct s3_xml_out *out, struct slice who, struct slice what)
{
    for (size_t i = 0; i < COUNT_OF(permissions); i++) {
        if (!is_permission(what, permissions[i].bits))
            continue;
        s3_xml_begin(out, "Grant");
        if (group_uri(who) != NULL) {
            s3_xml_begin(out, GRANTEE "\"Group\"");
            s3_xml_put_str(out, "URI", group_uri(who));
        } else {
            s3_xml_begin(out, GRANTEE "\"CanonicalUser\"");
            s3_xml_put(out, "ID", who);
            s3_xml_put(out, "DisplayName", who);
        }
        s3_xml_finish(out, "Grantee");
        s3_xml_put_str(out, "Permission", permissions[i].name);
        s3_xml_finish(out, "Grant");
    }
}

void s3_grants_put(struct s3_xml_out *out, struct slice acl, struct slice owner,
                   struct slice bucket_owner)
{
    struct slice who, what;

    s3_xml_begin(out, "Owner");
    s3_xml_put(out, "ID", owner);
    s3_xml_put(out, "DisplayName", owner);
    s3_xml_finish(out, "Owner");
    s3_xml_begin(out, "AccessControlList");
    for (size_t at = 0; pairs_next(acl, &at, &who, &what);) {
        if (group_uri(who) != NULL)
            put_grant(out, who, what);
    }
    for (size_t at = 0; pairs_next(acl, &at, &who, &what);) {
        if (group_uri(who) != NULL)
            continue;
        if (!s3_slice_is(who, ACL_BUCKET_OWNER))
            put_grant(out, s3_slice_is(who, ACL_OWNER) ? owner : who, what);
        else if (!slice_equals(owner, bucket_owner))
            put_grant(out, bucket_owner, what);
    }
    s3_xml_finish(out, "AccessControlList");
}
