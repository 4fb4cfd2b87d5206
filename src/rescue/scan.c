#include "rescue/scan.h"

#include <errno.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/pool.h"
#include "osd/keep.h"

static const char first_line[] = SCAN_MAGIC "1\n";

enum { FIRST_LINE = sizeof(first_line) - 1, CRC_SIZE = 4, DISK_FIELDS = 8, LAYER_FIELDS = 3 };

void rescue_scan_free(struct rescue_scan *s)
{
    for (struct scan_disk *d = s->disks; d != NULL && d < s->disks + s->count; d++) {
        free(d->head.bytes);
        free(d->base.bytes);
        free(d->layers);
    }
    free(s->disks);
    *s = (struct rescue_scan){0};
}

static struct scan_disk *scan_append(struct rescue_scan *s)
{
    s->disks = mem_realloc(s->disks, (s->count + 1) * sizeof(*s->disks));
    s->disks[s->count] = (struct scan_disk){0};
    return &s->disks[s->count++];
}

/* ---- From a disk ---- */

struct reader {
    struct inspect *in;
    struct box *box; /* the object is appended to it */
    uint64_t version;
    bool is_whole;
};

static void read_object(void *arg, const struct inspect_object *o)
{
    struct reader *r = arg;
    uint8_t *block = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);

    r->version = o->version;
    r->box->bytes =
        mem_realloc(r->box->bytes, r->box->len + (size_t)o->now->count * STORE_BLOCK + 1);
    r->is_whole = true;
    for (uint32_t b = 0; b < o->now->count && r->is_whole; b++) {
        r->is_whole =
            layout_slot(o->now, b) != 0 && inspect_block(r->in, &o->id, o->now, b, block) == 0;
        if (r->is_whole) {
            memcpy(r->box->bytes + r->box->len, block, STORE_BLOCK);
            r->box->len += STORE_BLOCK;
        }
    }
    free(block);
}

static bool read_into(struct reader *r, struct store_id id, struct box *box)
{
    r->box = box;
    return inspect_object(r->in, &id, read_object, r) == 1 && r->is_whole;
}

/* The stamp is in the index, so it is known even if the copy is damaged. */
static void read_copy(struct scan_disk *d, struct inspect *in)
{
    struct reader r = {.in = in};
    bool has_more = read_into(&r, keep_head_id(), &d->head);
    const uint32_t side = r.version & 1;

    d->stamp = r.version >> 1;
    for (uint32_t n = 0; has_more && n < KEEP_BASE_OBJECTS; n++)
        has_more = read_into(&r, keep_base_id(side, n), &d->base) &&
                   d->base.len < box_len(box_slice(d->base));
}

static bool has_data(const struct layout *l)
{
    for (uint32_t b = 0; b < l->count; b++) {
        if (slot_is_real(l->slots[b]))
            return true;
    }
    return false;
}

static int layer_compare(const void *a, const void *b)
{
    const struct scan_layer *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

static void note_object(void *disk, const struct inspect_object *o)
{
    struct scan_disk *d = disk;
    struct scan_layer *l = bsearch(&(struct scan_layer){.id = o->id.image}, d->layers,
                                   d->layers_count, sizeof(*l), layer_compare);

    if (l == NULL || o->id.image == KEEP_IMAGE || o->blocks + o->prepared_blocks == 0)
        return;
    const bool is_last = o->id.object >= l->end && (has_data(o->now) || has_data(o->next));
    if (is_last)
        l->end = o->id.object + 1;
    if (is_last || l->pg == 0)
        l->pg = o->pg;
}

static void read_layers(struct scan_disk *d, struct inspect *in,
                        const struct inspect_report *report)
{
    uint32_t kept = 0;

    d->layers = mem_zalloc((report->images_count + 1) * sizeof(*d->layers));
    for (; d->layers_count < report->images_count; d->layers_count++)
        d->layers[d->layers_count].id = report->images[d->layers_count].id;
    inspect_objects(in, note_object, d);
    for (uint32_t i = 0; i < d->layers_count; i++) {
        if (d->layers[i].pg != 0)
            d->layers[kept++] = d->layers[i];
    }
    d->layers_count = kept;
}

void rescue_scan_add_disk(struct rescue_scan *s, struct inspect *in,
                          const struct inspect_report *report, const char *path)
{
    struct scan_disk *d = scan_append(s);

    d->path = path;
    memcpy(d->cluster, report->super.cluster, sizeof(d->cluster));
    memcpy(d->uuid, report->super.uuid, sizeof(d->uuid));
    d->osd = report->super.osd;
    d->boots = report->super.boot;
    read_copy(d, in);
    read_layers(d, in, report);
}

/* ---- As a file ---- */

static void encode_disk(const struct scan_disk *d, struct pack *p)
{
    pack_array(p, DISK_FIELDS);
    pack_bin(p, d->cluster, sizeof(d->cluster));
    pack_bin(p, d->uuid, sizeof(d->uuid));
    pack_u64(p, d->osd);
    pack_u64(p, d->boots);
    pack_u64(p, d->stamp);
    pack_bin(p, d->head.bytes, d->head.len);
    pack_bin(p, d->base.bytes, d->base.len);
    pack_array(p, d->layers_count);
    for (uint32_t i = 0; i < d->layers_count; i++) {
        pack_array(p, LAYER_FIELDS);
        pack_u64(p, d->layers[i].id);
        pack_u64(p, d->layers[i].end);
        pack_u64(p, d->layers[i].pg);
    }
}

void rescue_scan_encode(const struct rescue_scan *s, struct pack *out)
{
    uint8_t crc[CRC_SIZE];

    pack_raw(out, first_line, FIRST_LINE);
    pack_array(out, s->count);
    for (uint32_t i = 0; i < s->count; i++)
        encode_disk(&s->disks[i], out);
    put_u32(crc, crc32c(0, out->base, out->len));
    pack_raw(out, crc, sizeof(crc));
}

static struct box decode_box(struct unpack *u, size_t len_max)
{
    const struct slice bytes = unpack_bin(u, len_max);

    if (bytes.len == 0)
        return (struct box){0};
    return (struct box){memcpy(mem_realloc(NULL, bytes.len), bytes.base, bytes.len), bytes.len};
}

static void decode_disk(struct scan_disk *d, struct unpack *u)
{
    unpack_array_exact(u, DISK_FIELDS);
    unpack_bin_exact(u, d->cluster, sizeof(d->cluster));
    unpack_bin_exact(u, d->uuid, sizeof(d->uuid));
    d->osd = unpack_u32(u);
    d->boots = unpack_u32(u);
    d->stamp = unpack_u64(u, INT64_MAX);
    d->head = decode_box(u, STORE_OBJECT_MAX);
    d->base = decode_box(u, BOX_BYTES_MAX);
    d->layers_count = unpack_array(u, (uint32_t)(unpack_left(u) / (1 + LAYER_FIELDS)));
    d->layers = mem_zalloc(((size_t)d->layers_count + 1) * sizeof(*d->layers));
    for (uint32_t i = 0; i < d->layers_count; i++) {
        unpack_array_exact(u, LAYER_FIELDS);
        d->layers[i].id = unpack_u64(u, UINT64_MAX);
        d->layers[i].end = unpack_u64(u, UINT64_MAX);
        d->layers[i].pg = unpack_u64(u, UINT64_MAX);
    }
}

int rescue_scan_decode(struct rescue_scan *s, struct slice file)
{
    const uint8_t *bytes = file.base;
    struct unpack u;

    if (file.len < FIRST_LINE + CRC_SIZE || file.len > SCAN_FILE_MAX ||
        get_u32(bytes + file.len - CRC_SIZE) != crc32c(0, bytes, file.len - CRC_SIZE))
        return -EBADMSG;
    if (memcmp(bytes, first_line, FIRST_LINE) != 0)
        return -ENOTSUP;
    unpack_init(&u, (struct slice){bytes + FIRST_LINE, file.len - FIRST_LINE - CRC_SIZE});
    const uint32_t count = unpack_array(&u, SCAN_DISKS_MAX);
    for (uint32_t i = 0; i < count && !u.failed; i++)
        decode_disk(scan_append(s), &u);
    return u.failed || unpack_left(&u) != 0 ? -EBADMSG : 0;
}
