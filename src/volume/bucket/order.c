/*
 * Keeps a late S3 change from undoing a newer one (../README.md, B6 to B9). A change is late if it
 * arrives after its client has given up on it, retried it through another gateway, and made newer
 * changes. So each change carries a *ticket*, a number that orders changes by when they began
 * (volume/ticket.h).
 *
 * Objects and parts store the ticket of the change that created them. It is negated if the change
 * depended on the previous state, or if the stored ticket is not the change's own.
 *
 * A deleted key has no row. Instead, keys are hashed to slots in memory, and each slot holds the
 * highest ticket that deleted one of its keys. The database stores the highest of all, with which
 * the volume's next owner fills its slots. So a slot may suggest a deletion that never happened,
 * but never misses one.
 */

#include "volume/bucket/internal.h"

#include <errno.h>

#include "base/crc.h"
#include "base/crc32c.h"
#include "volume/ticket.h"

bool bucket_copies_onto_itself(const struct bucket_request *req)
{
    return slice_equals(req->source_key, req->key) && slice_equals(req->source_bucket, req->bucket);
}

/* Does what comes of it depend on what is under its key before? */
static bool depends(const struct bucket_request *req)
{
    return req->if_absent || req->if_match || req->if_match_any || req->op == BUCKET_ACCESS ||
           req->op == BUCKET_AMEND || req->op == BUCKET_CONFIGURE || req->version != 0 ||
           bucket_copies_onto_itself(req);
}

/* Only a ticket of the owner that makes the change is stored. For any other change (also without a
 * ticket, or with TICKET_AT_LEAST), the newest ticket is stored instead: an earlier owner may still
 * give out tickets after its successor has started, and they are lower all the same. */
static uint64_t ticket_to_keep(const struct bucket_request *req)
{
    return ticket_is_of_same_owner(req->ticket, req->ticket_now) ? req->ticket : req->ticket_now;
}

/* A ticket in place of its own says only that it began no later: nothing is dropped for that (B7). */
static bool is_vague(const struct bucket_request *req)
{
    return depends(req) || !ticket_is_of_same_owner(req->ticket, req->ticket_now);
}

int64_t bucket_order_ticket(const struct bucket_request *req)
{
    int64_t ticket = (int64_t)ticket_to_keep(req);
    return is_vague(req) ? -ticket : ticket;
}

static bool is_next(const struct bucket_request *req, uint64_t there)
{
    return req->ticket == 0 || (req->ticket & ~TICKET_AT_LEAST) >= there;
}

/* It is older than `there`. An owner that has been replaced and does not know yet still gives out
 * tickets: those of different owners do not tell which change was first. With versioning, no
 * change is dropped: every acknowledged one must be in the history. */
static int judge_older(struct bucket_call *c, uint64_t there, bool there_depends)
{
    c->is_past = !there_depends && !depends(c->req) && !bucket_has_versions(&c->bucket) &&
                 ticket_is_of_same_owner(c->req->ticket, there);
    return c->is_past ? 0 : -EBUSY;
}

int bucket_order_judge(struct bucket_call *c, int64_t there, uint64_t there_id)
{
    uint64_t ticket = there < 0 ? -(uint64_t)there : (uint64_t)there;

    if (is_next(c->req, ticket))
        return 0;
    /* A copy cannot have been made before its source was. */
    return judge_older(c, ticket, there < 0 || c->req->source_id >= there_id);
}

/* ---- What is gone ---- */

static struct bucket_gone *slot_of(struct bucket_call *c, struct slice key)
{
    uint32_t sum = crc32c(0, c->req->bucket.base, c->req->bucket.len);

    if (key.len > 0)
        sum = crc32c(sum, key.base, key.len);
    return &c->b->gone[sum % BUCKET_GONE_SLOTS];
}

/* Whose key it was, and which. Its bucket is named exactly: only who may write there could make up
 * another key with the same sum. */
static struct bucket_gone gone_of(const struct bucket_call *c, struct slice key)
{
    return (struct bucket_gone){.ticket = ticket_to_keep(c->req),
                                .bucket = c->bucket.number,
                                .key = crc_nvme(0, key.base, key.len)};
}

int bucket_order_judge_gone(struct bucket_call *c)
{
    const struct bucket_gone *slot = slot_of(c, c->req->key), mine = gone_of(c, c->req->key);
    bool is_mine = slot->bucket == mine.bucket && slot->key == mine.key;

    if (!is_next(c->req, slot_of(c, (struct slice){0})->ticket))
        return -EBUSY;
    if (is_next(c->req, slot->ticket))
        return 0;
    return judge_older(c, slot->ticket, !is_mine || c->req->source_id != 0);
}

int bucket_order_judge_bucket(struct bucket_call *c)
{
    return is_next(c->req, slot_of(c, (struct slice){0})->ticket) ? 0 : -EBUSY;
}

int bucket_order_set_gone(struct bucket_call *c, struct slice key)
{
    struct bucket_gone *slot = slot_of(c, key), mine = gone_of(c, key);

    if (key.len == 0 || is_vague(c->req))
        mine.bucket = 0; /* nobody's: see judge_older() */
    if (slot->ticket < mine.ticket)
        *slot = mine;
    return bucket_run(c->b, BUCKET_GONE_SET, mine.ticket);
}

int bucket_order_open(struct buckets *b)
{
    sqlite3_stmt *st = b->queries[BUCKET_GONE_GET];
    bool found;
    int rc = query_row(st, &found);

    if (rc != 0 || !found)
        return rc != 0 ? rc : SQLITE_CORRUPT;
    for (uint32_t i = 0; i < BUCKET_GONE_SLOTS; i++)
        b->gone[i] = (struct bucket_gone){.ticket = query_column(st, 0)};
    sqlite3_reset(st);
    return 0;
}
