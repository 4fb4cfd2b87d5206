#include "backup/cluster/holes.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "host/api.h"

enum { RANGES_MAX = 32, INDEX_MASK = (1 << BACKUP_FILE_SHIFT) - 1 };

static json_t *ranges_of(const json_t *info)
{
    return json_object_get(json_object_get(info, "unreadable"), "ranges");
}

static uint64_t bytes_of(const json_t *info)
{
    return body_number(json_object_get(info, "unreadable"), "bytes", 0);
}

/* ---- Recording ---- */

/* After a rollback, a volume gives the same file numbers to other files. */
static bool is_same_data(const struct map *m, uint64_t image, const json_t *info,
                         const json_t *before)
{
    const struct map_note *note = map_note(m, image);

    return strcmp(api_text_of(info, "ref"), api_text_of(before, "ref")) == 0 &&
           (note == NULL || note->rolled_epoch <= body_number(before, "epoch", UINT32_MAX));
}

void holes_open(struct holes *h, struct worker *w, uint64_t image, const json_t *info,
                const struct backup_object *before)
{
    const struct map *m = worker_map(w);
    const struct map_image *i = map_image(m, image);
    const struct map_volume *v = i != NULL ? map_volume(m, i->volume) : NULL;

    *h = (struct holes){
        .w = w, .info = json_deep_copy(info), .paths = {.w = w, .kind = v != NULL ? v->kind : 0}};
    if (before != NULL && is_same_data(m, image, info, before->description.info))
        h->previous = before->index;
}

void holes_close(struct holes *h)
{
    file_paths_close(&h->paths);
    json_decref(h->info);
}

/* Returns the range that has this block, or that ends just before it; or NULL. */
static json_t *find_range(const json_t *ranges, uint64_t file, uint64_t offset)
{
    json_t *range, *adjacent = NULL;
    size_t i;

    json_array_foreach(ranges, i, range)
    {
        const uint64_t from = body_number(range, "offset", 0);
        const uint64_t end = from + body_number(range, "length", 0);
        if (body_number(range, "file", 0) != file || offset < from || offset > end)
            continue;
        if (offset < end)
            return range;
        adjacent = range;
    }
    return adjacent;
}

static int record_block(struct holes *h, uint64_t file, uint64_t offset, struct problem *p)
{
    if (!json_is_array(ranges_of(h->info)))
        json_object_set_new(h->info, "unreadable", json_pack("{s:i, s:[]}", "bytes", 0, "ranges"));
    json_t *ranges = ranges_of(h->info), *range = find_range(ranges, file, offset);
    const uint64_t length = body_number(range, "length", 0);

    if (range != NULL && offset < body_number(range, "offset", 0) + length)
        return 0; /* before the last checkpoint */
    json_object_set_new(json_object_get(h->info, "unreadable"), "bytes",
                        json_integer((json_int_t)bytes_of(h->info) + IMAGE_BLOCK));
    if (range != NULL) {
        json_object_set_new(range, "length", json_integer((json_int_t)length + IMAGE_BLOCK));
    } else if (json_array_size(ranges) < RANGES_MAX) {
        if (file != 0 && file_paths_find(&h->paths, file, p) < 0)
            return -1;
        json_array_append_new(
            ranges, json_pack("{s:I, s:I, s:i, s:o?}", "file", (json_int_t)file, "offset",
                              (json_int_t)offset, "length", IMAGE_BLOCK, "path",
                              h->paths.path[0] != '\0' ? problem_text(h->paths.path) : NULL));
    }
    return 0;
}

struct patch {
    uint32_t blocks;
    uint8_t *data;
};

static int on_previous_chunk(void *arg, const struct backup_change *change, struct problem *p)
{
    const struct patch *patch = arg;

    (void)p;
    for (size_t at = 0; change->kind == BACKUP_DATA && at < BACKUP_CHUNK; at += IMAGE_BLOCK) {
        if ((patch->blocks >> (at / IMAGE_BLOCK) & 1) != 0)
            memcpy(patch->data + at, change->data + at, IMAGE_BLOCK);
    }
    return 0;
}

int holes_patch(struct worker *w, const struct backup_index *index, uint64_t key, uint32_t blocks,
                uint8_t *data, struct problem *p)
{
    struct patch patch = {.blocks = blocks};
    const struct backup_sink sink = {on_previous_chunk, &patch, .salvages = true};

    patch.data = data;
    return backup_read(w->repo, index, NULL, key, key + 1, &sink, p);
}

int holes_add(struct holes *h, uint64_t key, uint32_t blocks, uint8_t *data, struct problem *p)
{
    const bool is_volume = h->paths.kind != 0;
    const uint64_t file = is_volume ? key >> BACKUP_FILE_SHIFT : 0;
    const uint64_t offset = (is_volume ? key & INDEX_MASK : key) * BACKUP_CHUNK;

    /* A database with a hole may lose any file, so the previous point's volume is worth more. */
    if (is_volume && file == 0) {
        problem_set(p, PROBLEM_FAILED, "read_failed", "no disk can read a block of its database");
        problem_reason(p, REASON_DATA_UNREADABLE);
        problem_action(p, "start any disk that is down, or run skerry volume salvage");
        return -1;
    }
    for (uint32_t block = 0; block < BACKUP_CHUNK / IMAGE_BLOCK; block++) {
        if ((blocks >> block & 1) != 0 &&
            record_block(h, file, offset + (uint64_t)block * IMAGE_BLOCK, p) < 0)
            return -1;
    }
    /* The repository may have the only good copy of a block, which must not expire with its points. */
    return holes_patch(h->w, &h->previous, key, blocks, data, p);
}

/* ---- Reading again ---- */

bool holes_inherit(json_t *info, const json_t *base_info)
{
    json_t *ranges = ranges_of(base_info);
    uint64_t listed = 0;

    for (size_t i = 0; i < json_array_size(ranges); i++)
        listed += body_number(json_array_get(ranges, i), "length", 0);
    if (listed != bytes_of(base_info))
        return false;
    if (listed > 0)
        json_object_set(info, "reread", ranges);
    return true;
}

uint64_t holes_next_reread(const struct holes *h, uint64_t key)
{
    const json_t *ranges = json_object_get(h->info, "reread");
    uint64_t next = BACKUP_KEY_END;

    for (size_t i = 0; i < json_array_size(ranges); i++) {
        const json_t *range = json_array_get(ranges, i);
        const uint64_t base = body_number(range, "file", 0) << BACKUP_FILE_SHIFT;
        const uint64_t offset = body_number(range, "offset", 0);
        const uint64_t first = base + offset / BACKUP_CHUNK;
        const uint64_t last = base + (offset + body_number(range, "length", 1) - 1) / BACKUP_CHUNK;
        const uint64_t from = first > key ? first : key;
        if (from <= last && from < next)
            next = from;
    }
    return next;
}

void holes_end_reread(struct holes *h)
{
    json_object_del(h->info, "reread");
}

/* ---- Reporting ---- */

bool holes_overlap(const json_t *info, uint64_t file, uint64_t offset, uint64_t len)
{
    const json_t *ranges = ranges_of(info);
    uint64_t listed = 0;

    for (size_t i = 0; i < json_array_size(ranges); i++) {
        const json_t *range = json_array_get(ranges, i);
        const uint64_t from = body_number(range, "offset", 0),
                       length = body_number(range, "length", 0);
        if (body_number(range, "file", 0) == file && from < offset + len && offset < from + length)
            return true;
        listed += length;
    }
    return listed != bytes_of(info);
}

void holes_count(struct holes_total *total, const char *name, const json_t *info)
{
    const json_t *range = json_array_get(ranges_of(info), 0);
    char file[40] = "";

    total->bytes += bytes_of(info);
    if (bytes_of(info) == 0 || total->first[0] != '\0')
        return;
    if (body_number(range, "file", 0) != 0)
        snprintf(file, sizeof(file), ", file number %" PRIu64, body_number(range, "file", 0));
    snprintf(total->first, sizeof(total->first), "%.64s%s, at byte %" PRIu64, name, file,
             body_number(range, "offset", 0));
}

struct holes_total holes_of_point(const struct backup_point *point)
{
    struct holes_total total = {0};

    for (size_t i = 0; i < point->objects_count; i++)
        holes_count(&total, point->objects[i].name, point->objects[i].description.info);
    return total;
}

void holes_remark(struct worker *w, const struct holes_total *total)
{
    char size[32];

    size_to_str(total->bytes, size, sizeof(size));
    if (total->bytes > 0)
        worker_remark(
            w, "The backup could not read %s, and has older data or zeros there: first in %s.",
            size, total->first);
}

int holes_fail(struct worker *w, uint32_t point, struct problem *p)
{
    const size_t len = strlen(w->result);

    w->retries = false;
    problem_set(p, PROBLEM_PARTIAL, "backup_unreadable_blocks", "%.*s",
                (int)(len > 0 && w->result[len - 1] == '.' ? len - 1 : len), w->result);
    problem_action(
        p,
        "skerry backup list TARGET --point %u names the blocks and their paths; see skerry health "
        "explain DATA_UNREADABLE",
        point);
    return -1;
}
