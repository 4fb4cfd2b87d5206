/*
 * Restores the current objects of a bucket, or some of them, into a new bucket of the same owner.
 *
 * A bucket cannot be renamed, so it is created under its real name, with a *guard*: a policy that
 * denies every request of a client, and names the job. Each object appears whole or not at all, so
 * a later worker skips those that are there. Removing the guard publishes the bucket.
 *
 * Encrypted objects are copied as they are stored, segment by segment, since only their owner may
 * have the key.
 */

#include "backup/excerpt/live.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "backup/browse/object.h"
#include "backup/cluster/s3_users.h"
#include "base/text.h"
#include "meta/level.h"
#include "meta/s3.h"
#include "meta/s3_user.h"

/* Gateways supply the condition key with every request. This worker does not. */
#define GUARD_START "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Sid\":\"IncompleteSkerryRestore"
#define GUARD_REST                                                                  \
    "\",\"Effect\":\"Deny\",\"Principal\":\"*\",\"Action\":\"s3:*\",\"Resource\":[" \
    "\"arn:aws:s3:::%s\",\"arn:aws:s3:::%s/*\"],\"Condition\":{\"Null\":{"          \
    "\"aws:SecureTransport\":\"false\"}}}]}"

enum { GUARD_SIZE = 512, WRITE_TRIES_MAX = 20, WRITE_AGAIN_MS = 100 };

struct restoring {
    struct live *l;
    const struct place *from;
    const char *name;             /* of the new bucket */
    struct buckets_answer source; /* the original's configuration, and its owner */
    bool is_continuation;         /* an earlier worker has made the bucket */
    uint64_t bytes_done;

    /* The object that is being copied. `put` stores it, or its current part. */
    struct slice key;
    struct s3_cipher cipher;
    struct bucket_request put;
    uint8_t inline_bytes[BUCKET_INLINE_MAX];
    uint64_t unplaced; /* bytes of `put` for which no content was begun yet */
    uint64_t filled;   /* bytes of its last content that were gathered */
    uint64_t last_id;  /* of the last part */
};

/* Sends a request about the new bucket as its owner. */
static int query(struct restoring *r, struct bucket_request *request, struct bucket_reply *reply,
                 struct problem *p)
{
    request->bucket = text_slice(r->name);
    request->user = r->source.reply.user;
    return live_query_buckets(r->l, request, reply, p);
}

/* The request must succeed. */
static int change(struct restoring *r, struct bucket_request *request, struct bucket_reply *reply,
                  struct problem *p)
{
    if (query(r, request, reply, p) < 0)
        return -1;
    return reply->status == 0 ? 0 : live_fail(r->l, reply->status, p);
}

/* ---- The data of an object or a part ---- */

static int flush(struct restoring *r, struct problem *p)
{
    struct live *l = r->l;
    int error = l->data_len > 0 ? -EAGAIN : 0;

    for (int tries = 0; tries < WRITE_TRIES_MAX && (error == -EAGAIN || error == -EKEYREVOKED);
         tries++) {
        if (worker_tick(l->w, p) < 0 ||
            (tries > 0 && image_io_rest(&l->w->io, WRITE_AGAIN_MS, p) < 0))
            return -1;
        error = live_write(l, r->put.room[r->put.contents_count - 1].number, 0,
                           (uint32_t)r->put.begun_epoch);
    }
    l->data_len = 0;
    return error == 0 ? 0 : live_fail(l, error, p);
}

static int begin_content(struct restoring *r, uint64_t len, struct problem *p)
{
    struct bucket_request begin = {.op = BUCKET_BEGIN,
                                   .action = ACTION_PUT,
                                   .key = r->key,
                                   .upload = r->put.upload,
                                   .part = r->put.part,
                                   .object.size = len};
    struct bucket_reply reply;

    if (r->put.contents_count == BUCKET_CONTENTS_MAX)
        return live_fail(r->l, -EFBIG, p);
    if (flush(r, p) < 0 || change(r, &begin, &reply, p) < 0)
        return -1;
    if (r->put.contents_count == 0)
        r->put.begun_epoch = r->l->call.owner_epoch;
    r->put.room[r->put.contents_count++] = (struct bucket_content){reply.number, len};
    r->unplaced -= len;
    r->filled = 0;
    return 0;
}

static uint64_t content_space(const struct restoring *r)
{
    return r->put.contents_count > 0 ? r->put.room[r->put.contents_count - 1].len - r->filled : 0;
}

static int on_data(void *arg, size_t index, uint64_t offset, const uint8_t *data, uint64_t len,
                   struct problem *p)
{
    struct restoring *r = arg;
    struct live *l = r->l;

    (void)index;
    (void)offset;
    r->bytes_done += len;
    l->w->chunks++;
    l->w->step_part = MIN(1, (double)r->bytes_done / (double)(r->from->stored.size + 1));
    if (r->put.contents_count == 0 && r->unplaced <= BUCKET_INLINE_MAX) {
        memcpy(r->inline_bytes + r->put.bytes.len, data, len);
        r->put.bytes.len += len;
        return 0;
    }
    for (uint64_t part; len > 0; data += part, len -= part) {
        if ((content_space(r) == 0 &&
             begin_content(r, MIN(r->unplaced, BUCKET_CONTENT_MAX), p) < 0) ||
            (l->data_len == IMAGE_PIECE && flush(r, p) < 0))
            return -1;
        if (l->data_len == 0)
            l->data_offset = r->filled;
        part = MIN(MIN(len, content_space(r)), IMAGE_PIECE - l->data_len);
        memcpy(l->data + l->data_len, data, part);
        l->data_len += part;
        r->filled += part;
    }
    return 0;
}

/* The key stream depends on the nonce and on the offset in the content, so both must stay. */
static int on_segment(void *arg, const struct bucket_segment *s, struct problem *p)
{
    struct restoring *r = arg;

    if (s3_cipher_mode(&r->cipher) != S3_PLAIN) {
        const bool is_first = r->put.contents_count == 0;
        if (s->offset != 0 || (!is_first && s->nonce != r->put.nonce) ||
            (s->number == 0 && s->len != r->put.object.size))
            return point_volume_damaged(r->from->volume, p);
        r->put.nonce = s->nonce;
        if (s->number != 0 && begin_content(r, s->len, p) < 0)
            return -1;
    }
    return object_read_segment(r->from, s, &(struct point_sink){.take = on_data, .arg = r}, p);
}

/* Copies r->put.object.size bytes from `offset` on, and sends r->put. */
static int put(struct restoring *r, uint64_t offset, struct problem *p)
{
    struct bucket_reply reply;

    r->put.action = ACTION_PUT;
    r->put.key = r->key;
    r->put.bytes = (struct slice){r->inline_bytes, 0};
    r->put.contents = r->put.room;
    r->unplaced = r->put.object.size;
    if (object_each_segment(r->from, r->key, offset, offset + r->unplaced, on_segment, r, p) < 0 ||
        flush(r, p) < 0 || change(r, &r->put, &reply, p) < 0)
        return -1;
    r->put.contents_count = 0;
    r->last_id = reply.object.id;
    return 0;
}

/* ---- Objects ---- */

/* The point does not have the ETags of the parts, which nothing shows after the upload. */
static int put_parts(struct restoring *r, const struct bucket_request *whole, struct problem *p)
{
    struct bucket_request request = *whole;
    struct buckets_answer memory = {0};
    struct bucket_reply reply;
    struct bucket_entry part;
    uint64_t offset = 0;

    request.op = BUCKET_UPLOAD;
    int result = change(r, &request, &reply, p);
    request.op = BUCKET_COMPLETE;
    request.upload = result == 0 ? reply.upload : 0;
    for (uint32_t n = 1; result == 0 && n <= whole->object.etag.parts; n++) {
        if ((result = object_part(r->from, r->key, n, &memory, &part, p)) < 0)
            break;
        if (n > BUCKET_PARTS_MAX || part.part != n || part.offset != offset ||
            part.object.size > whole->object.size - offset) {
            result = point_volume_damaged(r->from->volume, p);
            break;
        }
        r->put = (struct bucket_request){
            .op = BUCKET_PART_PUT,
            .upload = request.upload,
            .part = n,
            .object = {.size = part.object.size, .headers = part.object.headers},
            .attrs.cipher = whole->attrs.cipher};
        result = put(r, offset, p);
        offset += part.object.size;
        request.chosen[n / 8] |= (uint8_t)(1u << n % 8);
    }
    free(memory.memory);
    if (result == 0 && offset != whole->object.size)
        return point_volume_damaged(r->from->volume, p);
    request.id = r->last_id;
    return result < 0 ? -1 : change(r, &request, &reply, p);
}

/* The point may be another cluster's, with another master key. */
static int rewrap(struct restoring *r, struct problem *p)
{
    struct worker *w = r->l->w;
    struct s3_master master;

    if (object_unlock(r->from, &w->key, &r->cipher, p) < 0)
        return -1;
    s3_master_get(worker_map(w), &w->io.way.keys, &master);
    if (master.is_everywhere)
        s3_cipher_wrap(&r->cipher, S3_SSE_S3, master.key);
    explicit_bzero(master.key, sizeof(master.key));
    explicit_bzero(r->cipher.key, sizeof(r->cipher.key));
    return master.is_everywhere
               ? 0
               : problem_set(p, PROBLEM_TIMED_OUT, "timed_out",
                             "the S3 master key has not reached every node yet: see skerry status");
}

static int copy_object(void *arg, struct slice key, const struct bucket_reply *object,
                       struct problem *p)
{
    struct restoring *r = arg;
    struct bucket_request get = {.op = BUCKET_GET, .action = ACTION_GET, .key = key, .count = 1};
    struct bucket_reply there = {.status = -ENOENT};
    struct buckets_answer memory = {0};
    struct bucket_entry first = {0};

    if (r->is_continuation && query(r, &get, &there, p) < 0)
        return -1;
    if (there.status == 0) {
        r->bytes_done += object->object.size;
        return 0;
    }
    r->key = key;
    s3_cipher_load(&r->cipher, object->attrs.cipher);
    if (s3_cipher_mode(&r->cipher) == S3_SSE_S3 && rewrap(r, p) < 0)
        return -1;
    const struct bucket_request whole = {
        .op = BUCKET_PUT,
        .action = ACTION_PUT,
        .key = key,
        .object = object->object,
        .if_absent = true,
        .attrs = {
            .storage_class = object->attrs.storage_class,
            .tags = object->attrs.tags,
            .cipher = {r->cipher.stored, object->attrs.cipher.len > 0 ? S3_CIPHER_STORED : 0}}};
    const int result =
        whole.object.etag.parts > 0 ? object_part(r->from, key, 1, &memory, &first, p) : 0;
    free(memory.memory);
    if (result < 0 || first.part != 0)
        return result < 0 ? -1 : put_parts(r, &whole, p);
    r->put = whole; /* also an upload from before feature level 3, which recorded no parts */
    return put(r, 0, p);
}

/* ---- The bucket ---- */

static struct slice guard_of(const struct restoring *r, uint64_t job, char text[GUARD_SIZE])
{
    snprintf(text, GUARD_SIZE, GUARD_START "%" PRIu64 GUARD_REST, job, r->name, r->name);
    return text_slice(text);
}

/* Finds the new bucket's volume. *job is that of its guard, or 0 if it has none or another owner. */
static int inspect(struct restoring *r, bool *exists, uint64_t *job, struct problem *p)
{
    const struct map_volume *catalog = map_volume_of_buckets(worker_map(r->l->w));
    const struct bucket_request request = {
        .op = BUCKET_CONFIGURATION, .action = ACTION_GET_POLICY, .bucket = text_slice(r->name)};
    struct bucket_reply reply = {.status = -EREMOTE, .number = catalog != NULL ? catalog->id : 0};
    char found[GUARD_SIZE] = "", expected[GUARD_SIZE], owner[META_NAME_MAX];

    *exists = false;
    *job = 0;
    if (catalog == NULL) {
        problem_set(p, PROBLEM_NOT_FOUND, "volume_not_found",
                    "the cluster has no volume for buckets");
        problem_action(p, "create an S3 key first, or restore all buckets together");
        return -1;
    }
    for (int hops = 0; reply.status == -EREMOTE && hops <= MAP_BUCKET_VOLUMES_MAX; hops++) {
        r->l->volume = (uint32_t)reply.number;
        if (live_query_buckets(r->l, &request, &reply, p) < 0)
            return -1;
    }
    if (reply.status != 0) /* a cycle of forwards has no bucket */
        return reply.status == -ENXIO || reply.status == -EREMOTE
                   ? 0
                   : live_fail(r->l, reply.status, p);
    *exists = true;
    const struct slice policy = bucket_settings_find(reply.entries, BUCKET_POLICY);
    if (policy.len > 0 && policy.len < sizeof(found))
        memcpy(found, policy.base, policy.len);
    const uint64_t named = strtoull(found + strlen(GUARD_START), NULL, 10);
    map_s3_user_title(worker_map(r->l->w), r->source.reply.user, owner);
    if (slice_equals(policy, guard_of(r, named, expected)) &&
        slice_equals(reply.user, text_slice(owner)))
        *job = named;
    return 0;
}

static int name_is_taken(const struct restoring *r, struct problem *p)
{
    problem_set(p, PROBLEM_EXISTS, "exists", "a bucket named %s already exists", r->name);
    problem_action(p, "a restore overwrites nothing: choose another name with --as");
    return -1;
}

/* The bucket goes to the original's shard if the cluster has one of that name. Otherwise it goes
 * where any new bucket would. */
static uint32_t choose_shard(const struct restoring *r)
{
    const struct map *m = worker_map(r->l->w);
    const char *name = strchr(r->from->object->name, ':');
    const struct map_volume *same = name != NULL ? map_volume_by_name(m, name + 1) : NULL;
    struct s3_volumes among;

    if (same != NULL && same->kind == MAP_VOLUME_BUCKETS)
        return same != map_volume_of_buckets(m) ? same->id : 0;
    s3_volumes_for_new(m, &among);
    return s3_volumes_pick(&among, r->name, strlen(r->name));
}

static int make(struct restoring *r, struct problem *p)
{
    const struct map_volume *catalog = map_volume_of_buckets(worker_map(r->l->w));
    const uint32_t catalog_id = catalog != NULL ? catalog->id : r->l->volume;
    uint8_t bytes[GUARD_SIZE + 16];
    struct pairs list = {bytes, 0, sizeof(bytes)};
    char guard[GUARD_SIZE];
    struct bucket_reply reply = {.status = -EREMOTE, .number = catalog_id};

    check(bucket_settings_add(&list, BUCKET_POLICY, guard_of(r, r->l->w->job.id, guard)));
    struct bucket_request request = {.op = BUCKET_MAKE,
                                     .action = ACTION_CREATE_BUCKET,
                                     .access =
                                         r->source.reply.access & (BUCKET_BLOCK | BUCKET_OWNERSHIP),
                                     .settings = pairs_slice(&list)};
    /* Under its own name, this is the bucket for which the keys were made. */
    request.keeps_keys =
        worker_map(r->l->w)->level >= META_LEVEL_RIGHTS && strcmp(r->name, r->from->bucket) == 0;
    bucket_make_aim(&request, catalog_id, choose_shard(r), worker_map(r->l->w)->level);
    if (s3_users_adopt(r->l->w, r->source.reply.user, p) < 0)
        return -1;
    for (int hops = 0; reply.status == -EREMOTE && hops <= MAP_BUCKET_VOLUMES_MAX; hops++) {
        r->l->volume = (uint32_t)reply.number;
        if (query(r, &request, &reply, p) < 0)
            return -1;
        bucket_make_follow(&request, &reply, r->l->volume, r->l->call.owner_epoch);
    }
    if (reply.status == -EEXIST)
        return name_is_taken(r, p);
    return reply.status == 0 ? 0 : live_fail(r->l, reply.status, p);
}

/* Removes the first object or upload, if there is one. */
static int remove_first(struct restoring *r, enum bucket_op list_op, bool *is_empty,
                        struct problem *p)
{
    struct bucket_request request = {.op = list_op, .action = ACTION_LIST, .count = 1};
    struct bucket_reply reply;
    struct bucket_entry e;

    if (change(r, &request, &reply, p) < 0)
        return -1;
    *is_empty = !bucket_entry_next(reply.entries, &(size_t){0}, &e);
    if (*is_empty)
        return 0;
    request =
        (struct bucket_request){.op = list_op == BUCKET_LIST ? BUCKET_REMOVE : BUCKET_ABORT,
                                .action = list_op == BUCKET_LIST ? ACTION_DELETE : ACTION_ABORT,
                                .key = e.name,
                                .upload = e.upload};
    return change(r, &request, &reply, p);
}

/* Removes all objects or uploads, but only while the bucket has the guard of that job. */
static int remove_all(struct restoring *r, uint64_t job, enum bucket_op list_op, bool *is_empty,
                      struct problem *p)
{
    uint64_t guard;
    bool exists;

    for (*is_empty = false; !*is_empty;) {
        if (inspect(r, &exists, &guard, p) < 0)
            return -1;
        if (guard != job)
            return 0;
        if (remove_first(r, list_op, is_empty, p) < 0)
            return -1;
    }
    return 0;
}

static int discard(struct restoring *r, uint64_t job, struct problem *p)
{
    struct bucket_request drop = {.op = BUCKET_DROP, .action = ACTION_DELETE_BUCKET};
    struct bucket_reply reply;
    bool is_empty;

    if (remove_all(r, job, BUCKET_LIST, &is_empty, p) < 0)
        return -1;
    return is_empty ? change(r, &drop, &reply, p) : 0;
}

static int fill(struct restoring *r, struct problem *p)
{
    const uint32_t own = r->l->w->job.id;
    uint64_t job;
    bool exists, is_empty;

    if (inspect(r, &exists, &job, p) < 0)
        return -1;
    r->is_continuation = job == own;
    if (exists && job != own && (job == 0 || !live_job_is_over(r->l, job)))
        return name_is_taken(r, p);
    if (r->is_continuation ? remove_all(r, own, BUCKET_UPLOADS, &is_empty, p) < 0
                           : (exists && discard(r, job, p) < 0) || make(r, p) < 0)
        return -1;
    return object_each(r->from, copy_object, r, p) < 0 ? -1 : live_settle(r->l, r->from->point, p);
}

/* Settings that grant access, delete objects or forbid their deletion are left out. */
static int publish(struct restoring *r, struct problem *p)
{
    static const enum bucket_setting kept[] = {BUCKET_VERSIONING, BUCKET_ENCRYPTION, BUCKET_TAGS,
                                               BUCKET_LOCATION};
    uint8_t bytes[BUCKET_SETTINGS_SHORT];
    struct pairs list = {bytes, 0, sizeof(bytes)};
    struct bucket_reply reply;
    uint64_t job;
    bool exists;

    if (inspect(r, &exists, &job, p) < 0)
        return -1;
    if (!exists)
        return problem_set(p, PROBLEM_FAILED, "deleted", "the bucket was deleted meanwhile");
    if (job != r->l->w->job.id && r->l->w->job.point != 0)
        return 0; /* an earlier worker has published it */
    check(bucket_settings_add(&list, BUCKET_POLICY, text_slice("")));
    for (size_t i = 0; i < COUNT_OF(kept); i++) {
        const struct slice value = bucket_settings_find(r->source.reply.entries, kept[i]);
        if (value.len > 0 && !bucket_settings_add(&list, kept[i], value))
            return point_volume_damaged(r->from->volume, p);
    }
    return change(r,
                  &(struct bucket_request){.op = BUCKET_CONFIGURE,
                                           .action = ACTION_PUT_POLICY,
                                           .settings = pairs_slice(&list)},
                  &reply, p);
}

/* Contents that were begun for an object that will not be stored would otherwise stay for a day. */
static void forget_contents(struct restoring *r, const struct problem *why)
{
    struct bucket_request forget = {.op = BUCKET_FORGET,
                                    .contents = r->put.room,
                                    .contents_count = r->put.contents_count,
                                    .begun_epoch = r->put.begun_epoch};
    const bool may_be_writing = r->l->io.result != 0 && r->l->io.result != -ENOSPC;
    struct bucket_reply reply;
    struct problem ignored;

    if (forget.contents_count > 0 && !may_be_writing && why->kind != PROBLEM_TIMED_OUT)
        query(r, &forget, &reply, &ignored);
}

int excerpt_restore_bucket(struct live *l, const struct place *from, const char *as,
                           struct problem *p)
{
    const struct bucket_request configuration = {.op = BUCKET_CONFIGURATION,
                                                 .action = ACTION_GET_POLICY,
                                                 .bucket = text_slice(from->bucket)};
    struct restoring r = {.l = l, .from = from, .name = as != NULL ? as : from->bucket};
    struct problem ignored;

    r.name = place_bucket_of(r.name) != NULL ? place_bucket_of(r.name) : r.name;
    l->w->steps = 1;
    const bool is_done =
        point_volume_query_buckets(from->volume, &configuration, &r.source, p) == 0 &&
        (l->w->job.point != 0 || fill(&r, p) == 0) && publish(&r, p) == 0;
    if (!is_done) {
        l->is_tidying = true;
        forget_contents(&r, p);
        if (live_gives_up(l, p))
            discard(&r, l->w->job.id, &ignored);
    }
    free(r.source.memory);
    return is_done ? 0 : -1;
}
