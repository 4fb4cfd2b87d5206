/*
 * Lists of buckets, objects and uploads, by name. All names that have the delimiter after the
 * prefix are one entry, their common prefix. The list continues after the last name that can begin
 * with it, so it reads one row for each entry, however many names there are.
 */

#include "volume/bucket/internal.h"

#include "base/check.h"

/* The search for shared buckets, in bytes of settings: what one request reads, and the least that a
 * bucket counts for. */
enum { SEARCH_BUDGET = 256 << 10, SEARCH_BUCKET_COST = 512 };

struct lister {
    struct bucket_call *c;
    sqlite3_stmt *st;
    /* Where it begins: the first name that is not lower. At most a common prefix, or a byte more
     * than `after`. */
    uint8_t from[BUCKET_KEY_MAX + 1];
    size_t from_len;
    uint64_t
        from_upload; /* of this name: the uploads with higher numbers, or the versions with lower ids */
    bool at_end;     /* no name can be higher */
    size_t len;      /* of the entries */
    size_t searched; /* of SEARCH_BUDGET */
};

/* Its bytes up to the end of the first delimiter behind the prefix; 0: there is none. */
static size_t common_prefix(const struct bucket_request *req, struct slice name)
{
    if (req->delimiter.len == 0 || !slice_starts_with(name, req->prefix))
        return 0;
    const uint8_t *rest = (const uint8_t *)name.base + req->prefix.len;
    const uint8_t *at =
        memmem(rest, name.len - req->prefix.len, req->delimiter.base, req->delimiter.len);
    return at == NULL ? 0 : (size_t)(at - (const uint8_t *)name.base) + req->delimiter.len;
}

static void begin_at(struct lister *l, struct slice name)
{
    if (name.len > 0)
        memmove(l->from, name.base, name.len);
    l->from_len = name.len;
    l->from_upload = 0;
}

/* … behind all names that begin with this one. */
static void begin_behind(struct lister *l, struct slice prefix)
{
    begin_at(l, prefix);
    while (l->from_len > 0 && l->from[l->from_len - 1] == UINT8_MAX)
        l->from_len--;
    l->at_end = l->from_len == 0;
    if (!l->at_end)
        l->from[l->from_len - 1]++;
}

static void begin(struct lister *l, uint64_t after_number)
{
    const struct bucket_request *req = l->c->req;
    size_t common = common_prefix(req, req->after);

    if (slice_compare(req->after, req->prefix) < 0) {
        begin_at(l, req->prefix);
    } else if (common > 0) {
        begin_behind(l, (struct slice){req->after.base, common});
    } else {
        begin_at(l, req->after);
        l->from_upload = after_number;
        if (req->after.len > 0 && after_number == 0)
            l->from[l->from_len++] = 0; /* the next name there can be */
    }
}

/* Empty: everyone's buckets, since they may be shared. Programs with a plain key may rely on owning
 * all that is listed, as on AWS. */
static struct slice owner_wanted(const struct bucket_call *c)
{
    return c->key_policy != NULL ? (struct slice){0} : c->req->user;
}

static int seek(struct lister *l)
{
    const bool wants_all_versions = l->c->req->op == BUCKET_VERSIONS && l->from_upload == 0;
    const int64_t values[] = {(int64_t)l->c->bucket.number,
                              wants_all_versions ? INT64_MAX : (int64_t)l->from_upload};

    sqlite3_reset(l->st);
    query_bind(l->st, COUNT_OF(values), values);
    int rc = query_bind_bytes(l->st, 3, (struct slice){l->from, l->from_len});
    return rc == 0 && l->c->req->op == BUCKET_ALL ? query_bind_bytes(l->st, 4, owner_wanted(l->c))
                                                  : rc;
}

static int entry_read(struct lister *l, struct bucket_entry *out)
{
    struct bucket_attrs attrs;
    int rc = bucket_object_read(l->st, &out->object);

    if (rc == 0)
        rc = bucket_column(l->st, 5, BUCKET_KEY_MAX, &out->name);
    if (rc == 0)
        rc = bucket_column(l->st, 6, BUCKET_USER_MAX, &out->user);
    if (l->c->req->op == BUCKET_UPLOADS)
        out->upload = out->object.id;
    if (l->c->req->op == BUCKET_ALL)
        out->objects = query_column(l->st, 7);
    else if (bucket_attrs_get(query_column_bytes(l->st, 7), &attrs))
        out->storage_class = attrs.storage_class;
    if (rc == 0 && l->c->req->op == BUCKET_ALL)
        rc = bucket_column(l->st, 8, BUCKET_NAME_MAX, &out->object.headers);
    if (l->c->req->op == BUCKET_VERSIONS) {
        out->version = query_column(l->st, 8) != 0 ? out->object.id : BUCKET_NULL_VERSION;
        out->is_marker = query_column(l->st, 9) == 0;
        out->is_latest = query_column(l->st, 10) == 0;
    }
    return rc;
}

/* The next entry; without a name: there is none. */
static int entry_next(struct lister *l, struct bucket_entry *out)
{
    bool found = false;
    int rc = l->at_end ? 0 : query_row(l->st, &found);

    *out = (struct bucket_entry){0};
    if (rc != 0 || !found)
        return rc;
    rc = entry_read(l, out);
    if (rc != 0)
        return rc;
    size_t common = common_prefix(l->c->req, out->name);
    if (!slice_starts_with(out->name, l->c->req->prefix))
        *out = (struct bucket_entry){0};
    else if (common > 0)
        *out = (struct bucket_entry){.is_prefix = true, .name = {out->name.base, common}};
    return 0;
}

static bool entry_put(struct lister *l, struct bucket_entry *e)
{
    uint8_t *out = l->c->memory + l->len;
    char user[META_NAME_MAX];

    if (l->c->b->names.users_count > 0)
        e->user = bucket_names_show_user(&l->c->b->names, e->user, user);
    const size_t len = bucket_entry_put(out, BUCKET_LIST_MAX - l->len, e);
    e->user = (struct slice){0};
    l->len += len;
    return len > 0;
}

static bool mentions(struct slice setting, struct slice user)
{
    return setting.len > 0 && memmem(setting.base, setting.len, user.base, user.len) != NULL;
}

/* Settings matter here only in another user's bucket, or to a key with a scope. */
static int bucket_is_hidden(struct lister *l, const struct bucket_entry *e, bool *is_hidden)
{
    struct bucket_call *c = l->c;
    const size_t kept = c->kept;
    bool is_candidate = c->req->user.len == 0 || slice_equals(e->user, c->req->user);
    int rc = 0;

    c->bucket = (struct bucket_row){.number = e->object.id, .name = e->name, .user = e->user};
    if (!is_candidate || c->req->key_made_ms != 0) {
        rc = bucket_settings_load(c, &c->bucket);
        l->searched += SEARCH_BUCKET_COST + c->kept - kept;
        is_candidate = is_candidate || mentions(c->bucket.settings[BUCKET_POLICY], c->req->user) ||
                       mentions(c->bucket.settings[BUCKET_ACL], c->req->user);
    }
    *is_hidden = rc == 0 && (!is_candidate || bucket_may(c, ACTION_LIST_BUCKETS, NULL) != 0);
    c->bucket = (struct bucket_row){0};
    c->kept = kept;
    return rc;
}

static int list(struct lister *l)
{
    uint32_t left = l->c->req->count == 0 ? UINT32_MAX : l->c->req->count;
    struct bucket_entry e;
    int rc;

    for (;;) {
        bool is_hidden = false;
        rc = entry_next(l, &e);
        if (rc == 0 && e.name.len > 0 && l->c->req->op == BUCKET_ALL)
            rc = bucket_is_hidden(l, &e, &is_hidden);
        if (!is_hidden && (rc != 0 || e.name.len == 0 || left-- == 0 || !entry_put(l, &e)))
            break;
        if (l->searched >= SEARCH_BUDGET) {
            /* If this does not fit, the page is full anyway. */
            entry_put(l, &(struct bucket_entry){.is_marker = true, .name = e.name});
            break;
        }
        if (!e.is_prefix)
            continue;
        begin_behind(l, e.name);
        rc = seek(l);
        if (rc != 0)
            break;
    }
    l->c->reply->more = rc == 0 && e.name.len > 0;
    return rc;
}

/* The upload or version after which the list continues; 0: after its key. If a null version is
 * gone, its key is listed again, so that nothing is skipped. */
static int find_marker(struct bucket_call *c, uint64_t *number)
{
    const struct bucket_request *req = c->req;
    struct bucket_object_row row;

    *number = req->op == BUCKET_UPLOADS    ? req->after_upload
              : req->op == BUCKET_VERSIONS ? req->version
                                           : 0;
    if (req->op != BUCKET_VERSIONS || req->version != BUCKET_NULL_VERSION)
        return 0;
    int rc = bucket_version_get(c, &c->bucket, req->after, req->version, &row);
    *number = row.object.id != 0 ? row.object.id : INT64_MAX;
    return rc;
}

int bucket_list(struct bucket_call *c)
{
    enum bucket_query query = c->req->op == BUCKET_ALL        ? BUCKET_ROW_LIST
                              : c->req->op == BUCKET_LIST     ? BUCKET_OBJECT_LIST
                              : c->req->op == BUCKET_VERSIONS ? BUCKET_VERSION_LIST
                                                              : BUCKET_UPLOAD_LIST;
    struct lister l = {.c = c, .st = c->b->queries[query]};
    uint64_t after_number = 0;
    int rc = c->req->op == BUCKET_ALL ? 0 : bucket_call_open(c);

    if (rc == 0)
        rc = find_marker(c, &after_number);
    if (rc != 0)
        return rc;
    begin(&l, after_number);
    rc = seek(&l);
    if (rc == 0)
        rc = list(&l);
    sqlite3_reset(l.st);
    c->reply->entries = (struct slice){c->memory, l.len};
    return rc;
}
