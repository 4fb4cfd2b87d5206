#include "backup/browse/object.h"

#include <stdlib.h>
#include <sys/param.h>

#include "backup/cluster/master_keys.h"
#include "base/check.h"

/* ---- Listing ---- */

static bool is_above(struct slice a, struct slice b)
{
    const int order = a.len > 0 && b.len > 0 ? memcmp(a.base, b.base, MIN(a.len, b.len)) : 0;

    return order != 0 ? order > 0 : a.len > b.len;
}

int object_list(struct point_volume *v, const struct bucket_request *request,
                struct buckets_answer *out, struct problem *p)
{
    struct slice last = request->after;
    struct bucket_entry e;

    if (point_volume_query_buckets(v, request, out, p) < 0)
        return -1;
    bool is_sound = out->reply.status == 0 && (out->reply.entries.len > 0 || !out->reply.more);
    for (size_t at = 0; is_sound && at < out->reply.entries.len; last = e.name)
        is_sound = bucket_entry_next(out->reply.entries, &at, &e) && is_above(e.name, last) &&
                   e.name.len <= BUCKET_KEY_MAX && slice_starts_with(e.name, request->prefix) &&
                   memchr(e.name.base, 0, e.name.len) == NULL;
    return is_sound ? 0 : point_volume_damaged(v, p);
}

/* The object is known to exist. */
static int get(const struct place *place, struct bucket_request *request,
               struct buckets_answer *out, struct problem *p)
{
    request->op = BUCKET_GET;
    request->action = ACTION_GET;
    request->bucket = text_slice(place->bucket);
    if (point_volume_query_buckets(place->volume, request, out, p) < 0)
        return -1;
    return out->reply.status == 0 && out->reply.object.size <= BUCKET_OBJECT_MAX
               ? 0
               : point_volume_damaged(place->volume, p);
}

static int visit_key(const struct place *place, struct slice key, object_visitor *visit, void *arg,
                     struct problem *p)
{
    struct buckets_answer answer = {0};
    int result = get(place, &(struct bucket_request){.key = key, .count = 1}, &answer, p);

    if (result == 0)
        result = visit(arg, key, &answer.reply, p);
    free(answer.memory);
    return result;
}

int object_each(const struct place *place, object_visitor *visit, void *arg, struct problem *p)
{
    uint8_t after[BUCKET_KEY_MAX];
    struct bucket_request list = {.op = BUCKET_LIST,
                                  .action = ACTION_LIST,
                                  .bucket = text_slice(place->bucket),
                                  .prefix = text_slice(place->path),
                                  .after = {after, 0}};
    struct buckets_answer page = {.reply.more = true};
    struct bucket_entry e;
    int result = 0;

    if (place->kind == PLACE_OBJECT)
        return visit_key(place, text_slice(place->path), visit, arg, p);
    while (result == 0 && page.reply.more) {
        result = object_list(place->volume, &list, &page, p);
        for (size_t at = 0; result == 0 && bucket_entry_next(page.reply.entries, &at, &e);) {
            memcpy(after, e.name.base, list.after.len = e.name.len);
            result = visit_key(place, e.name, visit, arg, p);
        }
    }
    free(page.memory);
    return result;
}

/* ---- Data ---- */

int object_part(const struct place *place, struct slice key, uint32_t number,
                struct buckets_answer *memory, struct bucket_entry *part, struct problem *p)
{
    if (get(place, &(struct bucket_request){.key = key, .part = number, .count = 1}, memory, p) < 0)
        return -1;
    if (!bucket_entry_next(memory->reply.entries, &(size_t){0}, part))
        *part = (struct bucket_entry){0};
    return 0;
}

int object_each_segment(const struct place *place, struct slice key, uint64_t from, uint64_t end,
                        segment_visitor *visit, void *arg, struct problem *p)
{
    struct buckets_answer answer = {0};
    struct bucket_segment s;
    int result = 0;

    for (size_t at = 0; result == 0 && from < end;) {
        if (at == answer.reply.segments.len) {
            at = 0;
            result = get(place, &(struct bucket_request){.key = key, .from = from}, &answer, p);
        }
        if (result < 0)
            break;
        if (!bucket_segment_next(answer.reply.segments, &at, &s) || s.at != from ||
            s.len > MIN(end - from, BUCKET_CONTENT_MAX) || s.len == 0) {
            result = point_volume_damaged(place->volume, p);
            break;
        }
        from += s.len;
        result = visit(arg, &s, p);
    }
    free(answer.memory);
    return result;
}

struct segment_reading {
    const struct point_sink *sink;
    uint64_t start; /* of the segment in its content */
    uint64_t done;  /* bytes of the segment that were delivered */
};

/* Delivers the same `data` until so much of the segment is done. */
static int fill_to(struct segment_reading *r, const uint8_t *data, uint64_t end, struct problem *p)
{
    for (uint64_t len; r->done < end; r->done += len) {
        len = MIN(end - r->done, BACKUP_CHUNK);
        if (r->sink->take(r->sink->arg, 0, r->done, data, len, p) < 0)
            return -1;
    }
    return 0;
}

static uint8_t zeros[BACKUP_CHUNK]; /* not const, so that they take no space in the program */

static int on_data(void *arg, size_t index, uint64_t offset, const uint8_t *data, uint64_t len,
                   struct problem *p)
{
    struct segment_reading *r = arg;

    check(index == 0 && (data == NULL || len <= BACKUP_CHUNK));
    return fill_to(r, zeros, offset - r->start, p) < 0 ? -1 : fill_to(r, data, r->done + len, p);
}

int object_read_segment(const struct place *place, const struct bucket_segment *segment,
                        const struct point_sink *sink, struct problem *p)
{
    const struct point_range range = {segment->number, segment->offset, segment->len};
    struct segment_reading reading = {.sink = sink, .start = segment->offset};
    const struct point_sink sparse = {on_data, &reading, sink->salvages};

    if (segment->number == 0)
        return sink->take(sink->arg, 0, 0, segment->bytes.base, segment->len, p);
    return point_volume_read(place->volume, &range, 1, &sparse, p) < 0
               ? -1
               : fill_to(&reading, zeros, segment->len, p);
}

/* ---- Encryption ---- */

int object_unlock(const struct place *place, const struct backup_key *repository_key,
                  struct s3_cipher *cipher, struct problem *p)
{
    struct master_keyring ring = {NULL};

    master_keys_of_point(place->point->config, repository_key, &ring);
    const bool is_unlocked = s3_cipher_unwrap_any(cipher, &ring);
    master_keyring_free(&ring);
    return is_unlocked
               ? 0
               : backup_fail(p, BACKUP_DAMAGED,
                             "the restore point lacks the master key of an encrypted object");
}
