#include "volume/bucket/rewrap.h"

#include "base/check.h"
#include "volume/bucket/internal.h"
#include "volume/bucket/object_key.h"

enum { STORED = 1 + OBJECT_KEY_WRAPPED }; /* the mode, and the key */
enum query { NEXT, UPDATE, QUERIES };

#define RANKED_QUERIES(table, rank)                                                            \
    {                                                                                          \
        "SELECT bucket, " rank ", key, attrs FROM " table " WHERE (bucket, key, " rank         \
        ") > (?1, ?3, ?2) ORDER BY bucket, key, " rank " LIMIT 1",                             \
            "UPDATE " table " SET attrs = ?4 WHERE bucket = ?1 AND key = ?3 AND " rank " = ?2" \
    }

/* The parameters are a cursor's bucket, rank and key, and then the attributes. */
static const char *const queries[BUCKET_REWRAP_TABLES][QUERIES] = {
    {"SELECT bucket, 0, key, attrs FROM object WHERE (bucket, key) > (?1, ?3)"
     " ORDER BY bucket, key LIMIT 1",
     "UPDATE object SET attrs = ?4 WHERE bucket = ?1 AND key = ?3"},
    RANKED_QUERIES("version", "rank"),
    RANKED_QUERIES("upload", "number"),
};

void buckets_set_keys(struct buckets *b, const struct bucket_keys *keys)
{
    check(keys == NULL || keys->current.is_known);
    b->keys = keys;
}

static bool is_of_master(struct slice cipher)
{
    return cipher.len == STORED && *(const uint8_t *)cipher.base == BUCKET_CIPHER_SSE_S3;
}

/* False: it has the current key, or one that the cluster does not know. */
static bool cipher_rewrap(const struct bucket_keys *keys, uint8_t cipher[STORED])
{
    uint8_t key[OBJECT_KEY_SIZE];
    const bool is_old = !object_key_unwrap(keys->current.bytes, cipher + 1, key) &&
                        object_key_unwrap_any(&keys->all, cipher + 1, key);

    if (is_old)
        object_key_wrap(keys->current.bytes, key, cipher + 1);
    explicit_bzero(key, sizeof(key));
    return is_old;
}

bool bucket_attrs_rewrap(const struct buckets *b, uint8_t *bytes, size_t len)
{
    struct bucket_attrs attrs;

    return b->keys != NULL && bucket_attrs_get((struct slice){bytes, len}, &attrs) &&
           is_of_master(attrs.cipher) &&
           cipher_rewrap(b->keys, bytes + ((const uint8_t *)attrs.cipher.base - bytes));
}

bool bucket_ciphers_match(const struct buckets *b, struct slice one, struct slice other)
{
    uint8_t copies[2][STORED];

    if (b->keys == NULL || !is_of_master(one) || !is_of_master(other))
        return slice_equals(one, other);
    cipher_rewrap(b->keys, memcpy(copies[0], one.base, STORED));
    cipher_rewrap(b->keys, memcpy(copies[1], other.base, STORED));
    return memcmp(copies[0], copies[1], STORED) == 0;
}

/* ---- A pass ---- */

static int bind_cursor(sqlite3_stmt *st, const struct bucket_cursor *at)
{
    return query_bind_bytes(query_bind(st, 2, (int64_t[]){at->bucket, at->rank}), 3,
                            (struct slice){at->key, at->key_len});
}

/* Moves the cursor to the next row of its table, and copies that row's attributes. */
static int row_next(sqlite3_stmt *st, struct bucket_cursor *at, uint8_t attrs[BUCKET_ATTRS_MAX],
                    size_t *len, bool *found)
{
    struct slice key, stored;
    int rc = bind_cursor(st, at);

    if (rc == 0)
        rc = query_row(st, found);
    if (rc != 0 || !*found)
        return rc;
    rc = bucket_column(st, 2, BUCKET_KEY_MAX, &key);
    if (rc == 0)
        rc = bucket_column(st, 3, BUCKET_ATTRS_MAX, &stored);
    if (rc == 0) {
        at->bucket = sqlite3_column_int64(st, 0);
        at->rank = sqlite3_column_int64(st, 1);
        at->key_len = (uint32_t)key.len;
        if (key.len > 0)
            memcpy(at->key, key.base, key.len);
        if (stored.len > 0)
            memcpy(attrs, stored.base, stored.len);
        *len = stored.len;
    }
    sqlite3_reset(st);
    return rc;
}

static int row_update(sqlite3_stmt *st, const struct bucket_cursor *at, struct slice attrs)
{
    int rc = bind_cursor(st, at);

    if (rc == 0)
        rc = query_bind_bytes(st, 4, attrs);
    return rc != 0 ? rc : query_run(st);
}

int buckets_rewrap(struct buckets *b, struct bucket_cursor *at)
{
    sqlite3_stmt *st[QUERIES] = {NULL};
    uint8_t attrs[BUCKET_ATTRS_MAX];
    size_t len = 0;
    bool found = true;

    check(b->keys != NULL && !bucket_cursor_is_at_end(at));
    int rc = queries_prepare(b->db, queries[at->table], QUERIES, st);
    for (int i = 0; i < BUCKET_REWRAP_ROWS && rc == 0 && found; i++) {
        rc = row_next(st[NEXT], at, attrs, &len, &found);
        if (rc == 0 && found && bucket_attrs_rewrap(b, attrs, len))
            rc = row_update(st[UPDATE], at, (struct slice){attrs, len});
    }
    queries_finalize(st, QUERIES);
    if (rc == 0 && !found)
        *at = (struct bucket_cursor){.table = at->table + 1};
    return rc;
}
