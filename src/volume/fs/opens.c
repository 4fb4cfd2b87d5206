/*
 * Remembers which files NFSv4 clients have open, so that a file outlives its last name
 * (../README.md, F22 to F24).
 *
 * Most files are closed within a moment, and a commit for each would slow down every read. So an
 * open starts in memory, where it is *young*. It becomes a row when it has lasted for YOUNG_MS, or
 * when its file loses its last name. A row is replaced by a later open of the same open owner.
 */

#include "volume/fs/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "base/prng.h"
#include "volume/schema.h"

enum {
    YOUNG_MS = 500,
    YOUNG_MAX = 1 << 16,
    ROWS_MAX = 1 << 20, /* beyond these, opens stay young */
    CLOSED_SLOTS = 1 << 14,
    STEP_MAX = 256, /* rows or clients in one step of fs_opens_tend() */
};

struct young {
    struct hash_link by_file;
    struct list link; /* in opens.young, the oldest first */
    uint64_t client, owner, stateid;
    int64_t stamp_ns;
};

static bool has_table(const struct fs *fs)
{
    return fs->level >= SCHEMA_LEVEL_OPENS;
}

/* ---- Young opens ---- */

static void young_forget(struct fs_opens *o, struct young *y)
{
    hash_remove(&o->by_file, &y->by_file);
    list_remove(&y->link);
    free(y);
}

/* The request's client's open with the same stateid, or else with the same owner; or NULL. */
static struct young *young_find(const struct fs_opens *o, const struct fs_request *req,
                                bool is_by_owner)
{
    for (struct hash_link *l = hash_find(&o->by_file, req->file); l != NULL; l = hash_next(l)) {
        struct young *y = container_of(l, struct young, by_file);
        if (y->client == req->lock.client &&
            (is_by_owner ? y->owner == req->cookie : y->stateid == req->lock.open >> 32))
            return y;
    }
    return NULL;
}

static void young_add(struct fs_opens *o, const struct fs_request *req)
{
    struct young *y = young_find(o, req, true);

    if (y == NULL && o->by_file.count == YOUNG_MAX)
        return;
    if (y == NULL) {
        y = mem_zalloc(sizeof(*y));
        *y = (struct young){
            .client = req->lock.client, .owner = req->cookie, .stamp_ns = req->stamp_ns};
        list_init(&y->link);
        list_push(&o->young, &y->link);
        hash_insert(&o->by_file, &y->by_file, req->file);
    }
    y->stateid = req->lock.open >> 32;
}

static int young_store(struct fs *fs, const struct young *y)
{
    const int64_t values[] = {(int64_t)y->by_file.key, (int64_t)y->client, (int64_t)y->owner,
                              (int64_t)y->stateid, (int64_t)fs->policy.lineage};

    fs->opens.rows_bound++;
    return query_run(fs_query(fs, FS_OPEN_SET, COUNT_OF(values), values));
}

void fs_opens_init(struct fs_opens *o)
{
    *o = (struct fs_opens){.rows_bound = ROWS_MAX, .swept = {INT64_MIN, INT64_MIN}};
    hash_init(&o->by_file, 0);
    list_init(&o->young);
}

void fs_opens_deinit(struct fs_opens *o)
{
    struct list *link;

    while ((link = list_pop(&o->young)) != NULL)
        free(container_of(link, struct young, link));
    hash_deinit(&o->by_file);
    free(o->closed);
}

/* ---- Opens that were closed lately. Nobody would close a late copy of their OPEN. ---- */

static uint64_t closed_key(const struct fs_request *req)
{
    return mix64(mix64(mix64(req->lock.client) ^ req->file) ^ req->lock.open >> 32);
}

static void closed_add(struct fs_opens *o, const struct fs_request *req)
{
    if (o->closed == NULL)
        o->closed = mem_zalloc(CLOSED_SLOTS * sizeof(*o->closed));
    o->closed[closed_key(req) % CLOSED_SLOTS] = closed_key(req);
}

static bool closed_has(const struct fs_opens *o, const struct fs_request *req)
{
    return o->closed != NULL && o->closed[closed_key(req) % CLOSED_SLOTS] == closed_key(req);
}

/* ---- Files without a name ---- */

/* The young ones stay in memory, since this transaction may be rolled back and repeated. */
int fs_opens_keep(struct fs *fs, uint64_t file, bool *is_open)
{
    const int64_t values[] = {(int64_t)file, (int64_t)fs->policy.lineage};
    int rc = 0;

    *is_open = false;
    if (!has_table(fs))
        return 0;
    for (struct hash_link *l = hash_find(&fs->opens.by_file, file); l != NULL && rc == 0;
         l = hash_next(l))
        rc = young_store(fs, container_of(l, struct young, by_file));
    return rc != 0 ? rc : query_finds(fs_query(fs, FS_OPEN_OF_LINEAGE, 2, values), is_open);
}

int fs_opens_have_row(struct fs *fs, uint64_t file, bool *found)
{
    *found = false;
    if (!has_table(fs))
        return 0;
    return query_finds(fs_query(fs, FS_OPEN_OF_FILE, 1, (int64_t[]){(int64_t)file}), found);
}

/* A row of this file was deleted. */
static int release(struct fs *fs, uint64_t file, int64_t stamp_ns)
{
    struct fs_node n;
    bool is_open = false;
    int rc = fs_node_get(fs, file, &n);

    if (rc != 0 || n.attr.links > 0)
        return rc == -ESTALE ? 0 : rc;
    rc = fs_opens_keep(fs, file, &is_open);
    return rc != 0 || is_open ? rc : fs_node_destroy(fs, &n, stamp_ns);
}

/* ---- OPEN and CLOSE ---- */

/* A client that still has the old handle of a replaced file must look its name up again. */
int fs_open_file(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    const int rc = fs_access(c);

    if (rc != 0)
        return rc;
    const struct fs_attr *attr = &c->at[0]->attr;
    if (req->count != 0 && attr->links == 0)
        return -ESTALE;
    const bool may_read = fs_may(&req->cred, attr, FS_READ) || fs_may(&req->cred, attr, FS_SEARCH);
    if (attr->type != FS_FILE || !has_table(c->fs) || req->lock.client == 0 ||
        ((req->count & FS_FOR_READING) && !may_read) ||
        ((req->count & FS_FOR_WRITING) && !fs_may(&req->cred, attr, FS_WRITE)))
        return 0;
    leases_start(&c->fs->leases, req->lock.client, req->stamp_ns);
    if (!closed_has(&c->fs->opens, req))
        young_add(&c->fs->opens, req);
    return 0;
}

static int client_has_row(struct fs *fs, const struct fs_request *req, bool *found)
{
    const int64_t values[] = {(int64_t)req->file, (int64_t)req->lock.client};

    *found = false;
    return has_table(fs) ? query_finds(fs_query(fs, FS_OPEN_OF_CLIENT, 2, values), found) : 0;
}

bool fs_close_is_lookup(struct fs *fs, const struct fs_request *req)
{
    bool has_row;

    return client_has_row(fs, req, &has_row) == 0 && !has_row;
}

int fs_opens_end(struct fs *fs, const struct fs_request *req)
{
    struct young *y = young_find(&fs->opens, req, false);
    bool has_row;
    int rc = client_has_row(fs, req, &has_row);

    closed_add(&fs->opens, req);
    if (rc == 0 && has_row) { /* a young open may not have replaced its owner's row yet */
        const int64_t values[] = {(int64_t)req->file, (int64_t)req->lock.client,
                                  (int64_t)(req->lock.open >> 32), y != NULL,
                                  y != NULL ? (int64_t)y->owner : 0};
        rc = query_run(fs_query(fs, FS_OPEN_DROP, COUNT_OF(values), values));
    }
    if (rc == 0 && y != NULL)
        young_forget(&fs->opens, y);
    return rc == 0 && has_row ? release(fs, req->file, req->stamp_ns) : rc;
}

int fs_close_file(struct fs_call *c)
{
    const int found = fs_getattr(c);
    const int rc = found > 0 ? found : fs_opens_end(c->fs, c->req);

    return rc != 0 ? rc : found;
}

/* ---- At leisure ---- */

static int rows_count(struct fs *fs)
{
    sqlite3_stmt *st = fs_query(fs, FS_OPEN_COUNT, 0, NULL);
    bool found;
    const int rc = query_row(st, &found);

    if (found)
        fs->opens.rows_bound = query_column(st, 0);
    sqlite3_reset(st);
    return rc;
}

/* In a full pool, reading must not need a commit. */
static int store_lasting(struct fs *fs, int64_t stamp_ns, bool *has_more)
{
    struct fs_opens *o = &fs->opens;

    for (uint32_t i = 0; i < STEP_MAX; i++) {
        if (fs->is_full || list_empty(&o->young))
            return 0;
        struct young *y = container_of(o->young.next, struct young, link);
        if (stamp_ns - y->stamp_ns < YOUNG_MS * (int64_t)NS_PER_MS)
            return 0;
        int rc = o->rows_bound >= ROWS_MAX ? rows_count(fs) : 0;
        if (rc != 0 || o->rows_bound >= ROWS_MAX)
            return rc;
        rc = young_store(fs, y);
        if (rc != 0)
            return rc;
        young_forget(o, y);
    }
    *has_more = true;
    return 0;
}

/* `who`: a lineage and a client. */
static int drop_rows_of(struct fs *fs, const int64_t who[2], int64_t stamp_ns)
{
    int rc = 0;

    for (uint32_t i = 0; i < STEP_MAX && rc == 0; i++) {
        sqlite3_stmt *st = fs_query(fs, FS_OPEN_FIRST_FILE, 2, who);
        bool found;
        rc = query_row(st, &found);
        if (!found)
            break;
        const uint64_t file = query_column(st, 0);
        sqlite3_reset(st);
        rc = query_run(
            fs_query(fs, FS_OPEN_DROP_CLIENT, 3, (int64_t[]){who[0], who[1], (int64_t)file}));
        if (rc == 0)
            rc = release(fs, file, stamp_ns);
    }
    return rc;
}

/* Goes on through the clients, up to one that is silent or has its files open in another volume. */
static int sweep(struct fs *fs, int64_t stamp_ns, bool *has_more)
{
    int64_t *swept = fs->opens.swept;

    for (uint32_t i = 0; i < STEP_MAX; i++) {
        sqlite3_stmt *st = fs_query(fs, FS_OPEN_NEXT_CLIENT, 2, swept);
        bool found;
        const int rc = query_row(st, &found);
        if (!found) {
            swept[0] = swept[1] = INT64_MIN;
            return rc;
        }
        const int64_t who[] = {sqlite3_column_int64(st, 0), sqlite3_column_int64(st, 1)};
        sqlite3_reset(st);
        if ((uint64_t)who[0] != fs->policy.lineage ||
            leases_has_expired(&fs->leases, (uint64_t)who[1], stamp_ns)) {
            *has_more = true;
            return drop_rows_of(fs, who, stamp_ns);
        }
        memcpy(swept, who, sizeof(who));
    }
    return 0;
}

int fs_opens_tend(struct fs *fs, int64_t stamp_ns, bool *has_more)
{
    if (!has_table(fs))
        return 0;
    const int rc = store_lasting(fs, stamp_ns, has_more);
    return rc != 0 ? rc : sweep(fs, stamp_ns, has_more);
}
