/*
 * `skerry image import`: creates an image from a raw file or stream, or applies a diff.
 *
 * A file's holes are not read, and the zeros of a raw source are not written. A stream's length is
 * unknown until it ends, so its image grows by STREAM_STEP at a time.
 */

#include "transfer/image_io.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "meta/convert.h"
#include "meta/lineage.h"
#include "meta/ref.h"
#include "meta/snapshot_name.h"
#include "transfer/diff.h"

enum { STREAM_STEP = 64 << 20, SECTOR = 512 };

struct import {
    struct image_io io;
    struct image_ring ring;
    const char *path; /* NULL: standard input */
    int file;
    int error; /* the errno of a failed read; or 0 */
    uint8_t begin[IMAGE_BLOCK];
    size_t begin_len, begin_at; /* bytes read ahead into `begin`, and consumed from it */

    struct image_new new;
    bool is_new;      /* `new` was created, and must be finished or dropped */
    bool is_changing; /* a diff is being applied to an existing image */
    bool is_applied;  /* the whole diff is written and verified */
    uint8_t *buf;
    uint64_t size;
    struct diff_reader diff;
    uint32_t base;         /* the image's snapshot from which the diff starts; 0: none */
    bool is_base_verified; /* by its lineage or its contents */
    uint64_t grown_size;   /* the image's size before the import, if larger than the base; or 0 */

    bool has_manifest; /* from --manifest, or the file's sidecar */
    struct manifest manifest;
    struct problem no_manifest; /* why there is no manifest */
    struct digest seen;         /* the digest of the source so far */
    struct image_ring base_ring;
};

/* ---- The manifest ---- */

static int load_manifest(struct import *m, const struct transfer *t, struct problem *p)
{
    if (t->manifest != NULL && t->ignores_manifest)
        return problem_set(p, PROBLEM_USAGE, "usage",
                           "--manifest and --ignore-manifest exclude each other");
    if (t->manifest != NULL) {
        m->has_manifest = true;
        return manifest_load(t->manifest, &m->manifest, p);
    }
    if (t->ignores_manifest)
        problem_set(&m->no_manifest, PROBLEM_USAGE, "usage", "--ignore-manifest was given");
    else if (m->path == NULL)
        problem_set(&m->no_manifest, PROBLEM_USAGE, "usage", "a stream needs --manifest FILE");
    else
        m->has_manifest = manifest_load_sidecar(m->path, &m->manifest, &m->no_manifest) == 0;
    return 0;
}

/* Adds bytes of the source to its digest. They are a hole if `data` is NULL. */
static void digest_source(struct import *m, const void *data, uint64_t len)
{
    if (m->has_manifest)
        digest_add(&m->seen, data, len);
}

static int mismatch(const struct import *m, const char *how, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "manifest_mismatch",
                "the export does not match its manifest: %s", how);
    if (m->io.transfer->manifest != NULL)
        problem_action(
            p, "check that the two files belong together, or use another copy of the export");
    else
        problem_action(p,
                       "use another copy of the export; or, if it was changed on purpose since "
                       "%.200s.manifest was written, add --ignore-manifest",
                       m->path);
    return -1;
}

static int check_length(const struct import *m, uint64_t len, struct problem *p)
{
    char how[80];

    if (!m->has_manifest || len == m->manifest.content.len)
        return 0;
    snprintf(how, sizeof(how), "it has %" PRIu64 " bytes instead of %" PRIu64, len,
             m->manifest.content.len);
    return mismatch(m, how, p);
}

static int check_content(const struct import *m, struct problem *p)
{
    if (!m->has_manifest || digest_equals(m->seen, m->manifest.content))
        return 0;
    return check_length(m, m->seen.len, p) < 0 ? -1 : mismatch(m, "the checksum differs", p);
}

static int wrong_base(const struct import *m, struct problem *p)
{
    return problem_set(p, PROBLEM_SAFETY, "wrong_base", "%.64s@%.64s is not the base of this diff",
                       m->io.transfer->to, m->diff.head.from);
}

static int check_base_contents(struct import *m, const struct client_handle *h, struct problem *p)
{
    struct digest base;

    if (!m->manifest.has_base)
        return mismatch(m, "the manifest describes a full export", p);
    if (image_digest_snapshot(&m->base_ring, &m->io, h, m->base, &base, p) < 0)
        return -1;
    m->is_base_verified = digest_equals(base, m->manifest.base);
    if (m->is_base_verified)
        return 0;
    wrong_base(m, p);
    problem_why(p, "the snapshot has the right name, but different contents");
    problem_action(p, "name the image that was restored from the same series of exports");
    return -1;
}

static int check_base_lineage(struct import *m, struct problem *p)
{
    const struct map *map = client_map(m->io.way.net.client);
    const enum lineage_match match =
        lineage_compare(map, map_snapshot(map, m->base), m->diff.head.from_lineage);

    m->is_base_verified = match == LINEAGE_SAME;
    if (match != LINEAGE_OTHER || m->io.transfer->trusts_base)
        return 0;
    wrong_base(m, p);
    problem_why(p, "the diff starts from another snapshot of that name");
    problem_action(p, "start a new chain with image export --diff; or, if both snapshots have the "
                      "same contents, export and import with --manifest FILE, or add --trust-base");
    return -1;
}

/* A manifest's checksum of the base takes precedence, since it also recognises a base that came
 * here another way, such as a raw export. */
static int check_base(struct import *m, const struct client_handle *h, struct problem *p)
{
    return m->has_manifest && !m->manifest.omits_base ? check_base_contents(m, h, p)
                                                      : check_base_lineage(m, p);
}

static void report_verification(const struct import *m, struct transfer_result *out)
{
    const bool doubts_base = m->base != 0 && !m->is_base_verified;

    out->is_verified = m->has_manifest;
    if (!m->has_manifest)
        snprintf(out->warning, sizeof(out->warning),
                 "the data is not verified, and may be truncated or corrupt: %.280s%s",
                 m->no_manifest.message, doubts_base ? "; its base was matched only by name" : "");
    else if (doubts_base)
        str_copy(out->warning, sizeof(out->warning),
                 "the diff is intact, but its base was matched only by name: to compare contents, "
                 "export and import with --manifest FILE");
}

/* ---- Reading ---- */

/* Reads `len` bytes of the source, and returns how many it got: fewer at the end, or if m->error is
 * set. */
static size_t read_some(struct import *m, void *dst, size_t len)
{
    size_t at = m->begin_len - m->begin_at;

    at = at < len ? at : len;
    memcpy(dst, m->begin + m->begin_at, at);
    m->begin_at += at;
    while (at < len) {
        struct problem p;
        if (image_io_await_file(&m->io, m->file, POLLIN, &p) < 0)
            m->error = EINTR;
        const ssize_t n = m->error == 0 ? read(m->file, (uint8_t *)dst + at, len - at) : 0;
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            m->error = errno;
        if (n <= 0)
            break;
        at += (size_t)n;
    }
    return at;
}

static bool read_exactly(void *arg, void *dst, size_t len)
{
    const size_t got = read_some(arg, dst, len);

    digest_source(arg, dst, got);
    return got == len;
}

static int read_problem(const struct import *m, struct problem *p)
{
    if (image_io_interrupted(p) < 0)
        return -1;
    return problem_set(p, PROBLEM_FAILED, "read_failed", "cannot read %.200s: %s",
                       m->path != NULL ? m->path : "standard input", strerror(m->error));
}

static int open_source(struct import *m, struct problem *p)
{
    m->file = m->path != NULL ? open(m->path, O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
    if (m->file < 0)
        return problem_set(p, PROBLEM_FAILED, "no_file", "cannot open %.200s: %s", m->path,
                           strerror(errno));
    m->begin_len = read_some(m, m->begin, sizeof(m->begin));
    if (m->error != 0)
        return read_problem(m, p);
    struct stat st;
    const bool is_file = m->path != NULL && fstat(m->file, &st) == 0 && S_ISREG(st.st_mode);
    return is_file ? check_length(m, (uint64_t)st.st_size, p) : 0;
}

/* ---- Recognising formats that are not raw images ---- */

static const struct format {
    const char *begin;
    size_t len, at;
    const char *name, *action; /* in `action`, %s stands for the file's path */
} formats[] = {
#define DISK                                                                                   \
    "skerry image create NAME SIZE, then qemu-img convert -n -O raw %s to the NBD address of " \
    "that "                                                                                    \
    "image"
    {"QFI\xfb", 4, 0, "a QCOW2 image", DISK},
    {"KDMV", 4, 0, "a VMDK image", DISK},
    {"# Disk DescriptorFile", 21, 0, "a VMDK image", DISK},
    {"vhdxfile", 8, 0, "a VHDX image", DISK},
    {"conectix", 8, 0, "a VHD image", DISK},
    {"\x7f\x10\xda\xbe", 4, 64, "a VDI image", DISK},
    {"\x1f\x8b\x08", 3, 0, "compressed", "gzip -dc %s | skerry image import - NAME"},
    {"\xfd"
     "7zXZ",
     5, 0, "compressed", "xz -dc %s | skerry image import - NAME"},
    {"\x28\xb5\x2f\xfd", 4, 0, "compressed", "zstd -dc %s | skerry image import - NAME"},
    {"BZh", 3, 0, "compressed", "bzip2 -dc %s | skerry image import - NAME"},
    {"rbd diff v1\n", 12, 0, "a diff", "skerry image import --diff %s NAME"},
    {"rbd diff v2\n", 12, 0, "a diff in another format", "make it with rbd export-diff"},
    {"rbd image v2\n", 13, 0, "an export of another form", "make it with --export-format 1"},
};

static int check_format(const struct import *m, struct problem *p)
{
    const char *file = m->path != NULL ? m->path : "FILE";

    for (size_t i = 0; i < COUNT_OF(formats) && !m->io.transfer->is_raw; i++) {
        const struct format *f = &formats[i];
        if (m->begin_len < f->at + f->len || memcmp(m->begin + f->at, f->begin, f->len) != 0)
            continue;
        problem_set(p, PROBLEM_USAGE, "not_raw", "%.200s is not a raw image: it is %s", file,
                    f->name);
        const char *gap = strstr(f->action, "%s");
        problem_action(p, "%.*s%.150s%s; or add --raw to import it unchanged",
                       gap != NULL ? (int)(gap - f->action) : (int)strlen(f->action), f->action,
                       gap != NULL ? file : "", gap != NULL ? gap + 2 : "");
        return -1;
    }
    return 0;
}

/* ---- Writing ---- */

/* Writes data to the image. `zeros` is the operation for runs of zeros: CLIENT_ZERO, or 0 to skip
 * them in a new image. */
static int put_data(struct import *m, uint64_t offset, const uint8_t *data, size_t len,
                    enum client_op_kind zeros, struct problem *p)
{
    for (size_t at = 0; at < len;) {
        bool is_zero;
        size_t some = image_run(data + at, len - at, &is_zero);
        if (some > IMAGE_PIECE)
            some = IMAGE_PIECE;
        if (!is_zero || zeros != 0) {
            struct image_piece *piece = image_ring_take(&m->ring, p);
            if (piece == NULL)
                return -1;
            if (!is_zero)
                memcpy(piece->buf, data + at, some);
            image_ring_start(&m->ring, piece, is_zero ? zeros : CLIENT_WRITE, offset + at, some);
        }
        at += some;
    }
    image_io_progress(&m->io, offset + len);
    return 0;
}

static int create(struct import *m, uint64_t size, struct problem *p)
{
    struct client_handle *h;

    if (image_new_create(&m->new, &m->io, m->io.transfer->to, size, p) < 0)
        return -1;
    m->is_new = true;
    m->size = size;
    if (image_new_open(&m->new, &m->io, &h, p) < 0)
        return -1;
    image_ring_open(&m->ring, &m->io, h);
    return 0;
}

static uint64_t whole_sectors(uint64_t size)
{
    return (size + SECTOR - 1) / SECTOR * SECTOR;
}

static int no_data(struct problem *p)
{
    return problem_set(p, PROBLEM_USAGE, "no_data", "there is nothing to import: it is empty");
}

static int too_long(uint64_t size, struct problem *p)
{
    problem_set(p, PROBLEM_USAGE, "too_long", "there is more data than --size says: %" PRIu64,
                size);
    problem_action(p, "leave out --size, and the image gets the size of the data");
    return -1;
}

/* ---- Raw ---- */

/* Finds the next range of data, [*from, *to), at or after `at`. If the source cannot report holes,
 * as some devices cannot, the whole rest counts as data. */
static void find_data(const struct import *m, uint64_t at, uint64_t end, uint64_t *from,
                      uint64_t *to)
{
    const off_t data = lseek(m->file, (off_t)at, SEEK_DATA);
    const bool has_none = data < 0 && errno == ENXIO;
    const off_t hole = data >= 0 ? lseek(m->file, data, SEEK_HOLE) : -1;

    *from = data >= 0 ? (uint64_t)data : has_none ? end : at;
    *to = hole >= 0 && (uint64_t)hole < end ? (uint64_t)hole : end;
    *from = *from < end ? *from : end;
}

static int import_file(struct import *m, uint64_t len, uint64_t size, struct problem *p)
{
    uint64_t from = 0, to = 0;

    if (m->has_manifest && len > m->manifest.content.len) /* a device larger than the export */
        len = m->manifest.content.len;
    if (len == 0 && size == 0)
        return no_data(p);
    if (size != 0 && len > size)
        return too_long(size, p);
    m->io.total = len;
    if (create(m, size != 0 ? size : whole_sectors(len), p) < 0)
        return -1;
    while (to < len) {
        const uint64_t hole = to;
        find_data(m, hole, len, &from, &to);
        digest_source(m, NULL, from - hole);
        while (from < to) {
            const size_t some = to - from < IMAGE_PIECE ? (size_t)(to - from) : IMAGE_PIECE;
            const ssize_t n = pread(m->file, m->buf, some, (off_t)from);
            if (n <= 0) {
                m->error = n < 0 ? errno : EIO; /* the file has become shorter */
                return read_problem(m, p);
            }
            digest_source(m, m->buf, (uint64_t)n);
            if (put_data(m, from, m->buf, (size_t)n, 0, p) < 0)
                return -1;
            from += (uint64_t)n;
        }
    }
    return 0;
}

static int grow_to_fit(struct import *m, uint64_t at, size_t len, uint64_t size, struct problem *p)
{
    const uint64_t end = whole_sectors(at + len);

    if (at == 0)
        return create(m, size != 0 ? size : end, p);
    if (size != 0 || end <= m->size)
        return 0;
    m->size = end;
    return image_new_check(&m->new, m->io.transfer, p) < 0 ||
                   image_new_grow(m->io.transfer, m->new.temp_name, end, p) < 0
               ? -1
               : image_io_await_size(&m->io, m->ring.handle, end, p);
}

static int import_stream(struct import *m, uint64_t size, struct problem *p)
{
    uint64_t at = 0;
    size_t len;

    do {
        len = read_some(m, m->buf, STREAM_STEP);
        if (m->error != 0)
            return read_problem(m, p);
        if (at + len == 0 && size == 0)
            return no_data(p);
        if (size != 0 && at + len > size)
            return too_long(size, p);
        digest_source(m, m->buf, len);
        if (grow_to_fit(m, at, len, size, p) < 0 || put_data(m, at, m->buf, len, 0, p) < 0)
            return -1;
        at += len;
    } while (len == STREAM_STEP);
    m->io.total = at;
    return 0;
}

static int import_raw(struct import *m, struct problem *p)
{
    const uint64_t size = m->io.transfer->size;
    struct stat st;

    if (m->io.transfer->manifest == NULL && check_format(m, p) < 0)
        return -1;
    /* Standard input counts as a stream even if it is a file: another program may have read a part
     * of it. */
    const off_t end =
        m->path != NULL && fstat(m->file, &st) == 0 && (S_ISREG(st.st_mode) || S_ISBLK(st.st_mode))
            ? lseek(m->file, 0, SEEK_END)
            : -1;
    return end >= 0 ? import_file(m, (uint64_t)end, size, p) : import_stream(m, size, p);
}

/* ---- Diffs ---- */

static int diff_problem(const struct import *m, const char *wrong, struct problem *p)
{
    if (m->error != 0 || image_io_interrupted(p) < 0)
        return read_problem(m, p);
    problem_set(p, PROBLEM_USAGE, "bad_diff", "this diff cannot be used: %s", wrong);
    problem_action(
        p, "export it again, with skerry image export --diff or --since, or with rbd export-diff");
    return -1;
}

/* Checks that the image has the diff's base snapshot, and does not have its end snapshot yet. */
static int check_snapshots(const struct import *m, const char *name, const struct client_handle *h,
                           uint32_t *since, struct problem *p)
{
    const struct diff_head *head = &m->diff.head;
    uint32_t number;

    if (client_snapshot_find(h, head->from, since) != 0) {
        problem_set(p, PROBLEM_NOT_FOUND, "no_snapshot", "image %.64s has no snapshot %.64s", name,
                    head->from);
        problem_why(p, "the diff starts from that snapshot");
        problem_action(p, "first import the diff that ends with it");
        return -1;
    }
    if (head->to[0] != '\0' && client_snapshot_find(h, head->to, &number) == 0) {
        problem_set(p, PROBLEM_EXISTS, "exists", "image %.64s already has a snapshot %.64s", name,
                    head->to);
        problem_reason(p, REASON_NAME_TAKEN);
        return -1;
    }
    return 0;
}

/* Checks that the image is unchanged since the base snapshot. A diff replaces only the ranges that
 * changed in the original, so other changes would survive it. */
static int check_unchanged(struct import *m, const char *name, struct client_handle *h,
                           struct problem *p)
{
    const struct map_snapshot *base = map_snapshot(client_map(m->io.way.net.client), m->base);
    /* The extent query misses a truncated tail. */
    bool has_changed = base == NULL || m->size < base->size;

    m->grown_size = !has_changed && m->size > base->size ? m->size : 0;
    if (!has_changed && image_has_changed(&m->io, h, m->base, &has_changed, p) < 0)
        return -1;
    if (!has_changed)
        return 0;
    problem_set(p, PROBLEM_SAFETY, "changed", "image %.64s was written to since its snapshot %.64s",
                name, m->diff.head.from);
    problem_why(p, "the diff starts from that snapshot, so the result would be inconsistent");
    problem_action(p, "roll back first: skerry snapshot rollback %.64s@%.64s --yes", name,
                   m->diff.head.from);
    return -1;
}

/* Fails if a node reports a client that has written to the image. It skips clients with a recorded
 * session, which the cluster checks itself. */
static int check_unwritten(const struct target *t, const char *image, struct problem *p)
{
    json_t *clients, *row;
    int result = 0;
    size_t i;

    if (api_clients_of(t, image, &clients, p) < 0)
        return -1;
    json_array_foreach(clients, i, row)
    {
        if (!json_is_true(json_object_get(row, "writer")) ||
            json_is_true(json_object_get(row, "recorded")))
            continue;
        result = problem_set(p, PROBLEM_SAFETY, "in_use", "client %.100s writes to image %.80s",
                             api_text_of(row, "client"), image);
        problem_reason(p, REASON_HAS_CLIENTS);
        problem_why(p, "it has the image open through node %.80s, and would lose it",
                    api_text_of(row, "node"));
        problem_action(p, "stop it first: see skerry client list %.80s", image);
    }
    json_decref(clients);
    return result;
}

/* Fails if a mapping or a libskerry program without a session may be writing to the image. The
 * cluster knows only that such a client holds the write lease, and has not left. */
static int check_no_program(const struct import *m, const char *name, const struct client_handle *h,
                            struct problem *p)
{
    const struct map *map = client_map(m->io.way.net.client);
    const struct map_image *row = map_image(map, client_handle_id(h));
    const struct map_client *writer =
        row != NULL && row->pen != 0 && !row->pen_has_session ? map_client(map, row->pen) : NULL;

    if (writer == NULL || writer->fenced || writer->node != 0)
        return 0;
    problem_set(p, PROBLEM_SAFETY, "in_use", "a program writes to image %.80s", name);
    problem_reason(p, REASON_HAS_CLIENTS);
    problem_why(p, "it uses skerry map or libskerry, and would lose the image");
    problem_action(p, "stop it first; if it has crashed: skerry image fence %.80s", name);
    return -1;
}

/* Checks that the image still exists, that no other client has written to it, and with `needs_name`
 * that it was not renamed. Otherwise only a write would notice, and the next diff would trust a
 * wrong snapshot. */
static int check_still_ours(struct import *m, const char *name, bool needs_name, struct problem *p)
{
    if (image_io_look(&m->io, p) < 0)
        return -1;
    const struct client_handle *h = m->ring.handle;
    const struct map_image *row = map_image(client_map(m->io.way.net.client), client_handle_id(h));
    if (row != NULL && (!needs_name || ref_is_valid(name) || strcmp(row->name, name) == 0) &&
        (m->is_new || image_io_is_alone(&m->io, h)))
        return 0;
    return problem_set(p, PROBLEM_FAILED, "changed",
                       "image %.64s was renamed, deleted, rolled back or written to meanwhile",
                       name);
}

/* Only a check under the write lease is conclusive. But taking the lease fences the image's idle
 * clients, which a diff that is refused should not do. An active writer refuses the lease itself. */
static int take_unchanged(struct import *m, const char *name, struct client_handle *h,
                          struct problem *p)
{
    const struct map *map = client_map(m->io.way.net.client);
    const struct map_image *row = map_image(map, client_handle_id(h));
    const bool has_writer =
        row != NULL && map_session_preventing(map, row, SESSION_THREAT_OVERWRITE) != NULL;

    if (!has_writer && check_unchanged(m, name, h, p) < 0)
        return -1;
    return image_io_take_alone(&m->io, h, p) < 0 ? -1 : check_unchanged(m, name, h, p);
}

static int open_existing(struct import *m, const char *name, struct problem *p)
{
    const struct diff_head *head = &m->diff.head;
    struct client_handle *h;
    const int found = image_io_find(&m->io, name, &h, p);

    if (found < 0 && p->kind == PROBLEM_NOT_FOUND)
        problem_why(p, "the file has only what changed since snapshot %.64s: import that first",
                    head->from);
    if (found < 0 || check_snapshots(m, name, h, &m->base, p) < 0 || check_base(m, h, p) < 0)
        return -1;
    m->size = client_handle_size(h);
    if (head->has_size && head->size < m->size) {
        problem_set(p, PROBLEM_USAGE, "smaller", "image %.64s has since been shrunk", name);
        problem_why(p, "a diff cannot shrink an image");
        problem_action(p, "export all of it, and import that under another name");
        return -1;
    }
    if (check_unwritten(&m->io.transfer->target, name, p) < 0 ||
        check_no_program(m, name, h, p) < 0 ||
        cluster_may_write(&m->io.way, h, name, true, p) < 0 || take_unchanged(m, name, h, p) < 0)
        return -1;
    image_ring_open(&m->ring, &m->io, h);
    /* The checks took long, and a resize goes by name. */
    if (check_still_ours(m, name, true, p) < 0)
        return -1;
    m->is_changing = true;
    if (!head->has_size || head->size == m->size)
        return 0;
    m->size = head->size;
    return image_new_grow(m->io.transfer, name, m->size, p) < 0
               ? -1
               : image_io_await_size(&m->io, h, m->size, p);
}

static int apply_data(struct import *m, const struct diff_record *r, struct problem *p)
{
    size_t some;

    for (uint64_t at = 0; at < r->len; at += some) {
        some = r->len - at < IMAGE_PIECE ? (size_t)(r->len - at) : IMAGE_PIECE;
        if (!read_exactly(m, m->buf, some))
            return diff_problem(m, "it ends in the middle", p);
        if (put_data(m, r->offset + at, m->buf, some, CLIENT_ZERO, p) < 0)
            return -1;
    }
    return 0;
}

static int apply_zeros(struct import *m, const struct diff_record *r, struct problem *p)
{
    struct image_piece *piece = r->len > 0 ? image_ring_take(&m->ring, p) : NULL;

    if (piece != NULL)
        image_ring_start(&m->ring, piece, CLIENT_ZERO, r->offset, r->len);
    return piece != NULL || r->len == 0 ? 0 : -1;
}

static int apply_records(struct import *m, struct problem *p)
{
    struct diff_record r;
    uint64_t end = 0;

    for (;;) {
        const char *wrong = diff_read_record(&m->diff, &r);
        if (wrong == NULL && r.tag != 'e' && (r.offset > m->size || r.len > m->size - r.offset))
            wrong = "it has data beyond the end of the image";
        if (wrong != NULL)
            return diff_problem(m, wrong, p);
        if (r.tag == 'e')
            return 0;
        if (m->is_changing && !image_io_is_alone(&m->io, m->ring.handle) &&
            check_still_ours(m, m->io.transfer->to, false, p) < 0)
            return -1;
        /* Requests in flight have no order, so a record that may overlap earlier ones waits for
         * them. */
        if (r.offset < end && image_ring_drain(&m->ring, p) < 0)
            return -1;
        end = r.offset + r.len;
        if ((r.tag == 'w' ? apply_data(m, &r, p) : apply_zeros(m, &r, p)) < 0)
            return -1;
    }
}

static int import_diff(struct import *m, struct problem *p)
{
    struct diff_head *head = &m->diff.head;

    m->diff.read = read_exactly;
    m->diff.arg = m;
    const char *wrong = diff_read_head(&m->diff);
    head->size = whole_sectors(head->size); /* a diff from elsewhere may have any size */
    if (wrong == NULL && head->from[0] == '\0' && (!head->has_size || head->size == 0))
        wrong = "it does not say how large the image is";
    if (wrong == NULL && head->to[0] != '\0' &&
        (!snapshot_name_is_valid(head->to, META_LEVEL_LAST) || convert_owns_snapshot(head->to)))
        wrong = "its snapshot has a name that is not possible here";
    if (wrong != NULL)
        return diff_problem(m, wrong, p);
    m->io.total = head->size;
    if ((head->from[0] != '\0' ? open_existing(m, m->io.transfer->to, p)
                               : create(m, head->size, p)) < 0)
        return -1;
    return apply_records(m, p);
}

/* ---- The command ---- */

/* The snapshot inherits the diff's lineage only if the image is still ours afterwards. Otherwise it
 * may hold somebody's writes, and keeps a lineage of its own, which the next diff refuses. */
static int take_snapshot(struct import *m, struct problem *p)
{
    const struct diff_head *head = &m->diff.head;
    const char *image = m->is_new ? m->new.temp_name : m->io.transfer->to;

    if (head->to[0] == '\0')
        return m->is_changing ? check_still_ours(m, image, false, p) : 0;
    if (check_still_ours(m, image, true, p) < 0)
        return -1;
    m->is_applied = true;
    if (image_new_snapshot(m->io.transfer, image, head->to, p) < 0 ||
        check_still_ours(m, image, true, p) < 0)
        return -1;
    return image_new_inherit(&m->io, m->ring.handle, head->to, head->to_lineage,
                             head->to_lineage != 0, p);
}

/* Fails if data follows the diff's end. This check comes last, so that the imported diff is
 * kept. */
static int check_end(struct import *m, struct problem *p)
{
    uint8_t byte;

    if (read_some(m, &byte, 1) == 0)
        return 0;
    problem_set(p, PROBLEM_USAGE, "more_follows", "there is more data after the end of this diff");
    problem_why(p, "only the first diff was imported");
    problem_action(p, "import each diff separately");
    return -1;
}

static int import_image(struct import *m, const struct transfer *t, struct problem *p)
{
    if (load_manifest(m, t, p) < 0)
        return -1;
    /* A diff changes an existing image, so only --diff or --manifest may select it, never a
     * sidecar. */
    const bool is_diff = t->is_diff || (t->manifest != NULL && m->manifest.is_diff);
    if (image_io_open(&m->io, t, "imported", p) < 0 || open_source(m, p) < 0)
        return -1;
    m->buf = mem_alloc_aligned(STREAM_STEP, IMAGE_BLOCK);
    if ((is_diff ? import_diff(m, p) : import_raw(m, p)) < 0 || image_ring_drain(&m->ring, p) < 0 ||
        check_content(m, p) < 0 || image_ring_check_no_loss(&m->ring, p) < 0 ||
        take_snapshot(m, p) < 0)
        return -1;
    image_io_progress_end(&m->io);
    const bool was_new = m->is_new;
    m->is_new = m->is_changing = false;
    if (was_new && image_new_finish(&m->new, t, p) < 0)
        return -1;
    return is_diff ? check_end(m, p) : 0;
}

/* ---- After a failure ---- */

/* What a failed import has left of a diff in an existing image. */
struct leftover {
    char image[META_NAME_MAX]; /* its current name; empty: nothing is left */
    char base[REF_MAX];        /* the snapshot to roll back to; empty: the user has to decide */
};

/* A rollback disconnects the image's clients, and detaches its NVMe hosts. */
static bool has_other_users(const struct map *map, uint64_t image)
{
    uint32_t sessions, attachments;

    map_sessions_of(map, image, &sessions);
    map_attachments_of(map, image, &attachments);
    return sessions > 1 || attachments > 0;
}

/* The image was unchanged since the base when the import began. So a rollback loses nothing if
 * nobody else has written since. */
static void find_leftover(struct import *m, struct leftover *out)
{
    struct problem ignored;

    *out = (struct leftover){0};
    if (!m->is_changing)
        return;
    const bool is_ours = !m->is_applied && image_io_interrupted(&ignored) == 0 &&
                         check_still_ours(m, "", false, &ignored) == 0;
    const struct map *map = client_map(m->io.way.net.client);
    const struct map_image *row = map_image(map, client_handle_id(m->ring.handle));
    const struct map_snapshot *base = map_snapshot(map, m->base);
    if (row == NULL)
        return;
    str_copy(out->image, sizeof(out->image), row->name);
    if (is_ours && base != NULL && !has_other_users(map, row->id))
        map_snapshot_ref(map, base, out->base);
}

static bool roll_back(const struct import *m, const struct transfer *t, const struct leftover *left)
{
    char path[600];
    json_t *reply = NULL;
    struct problem ignored;

    if (left->base[0] == '\0')
        return false;
    api_path(path, sizeof(path), "snapshots", left->base);
    strncat(path, "/rollback", sizeof(path) - strlen(path) - 1);
    const int result = api_request(&t->target, "POST", path, NULL, &reply, &ignored);
    json_decref(reply);
    return result == 0 &&
           (m->grown_size == 0 || image_new_grow(t, left->image, m->grown_size, &ignored) == 0);
}

/* Deletes a new image, or undoes a partly applied diff, or explains how to undo it. */
static void give_up(const struct import *m, const struct transfer *t, const struct leftover *left,
                    struct problem *p)
{
    if (m->is_new) {
        image_new_drop(&m->new, t, p);
    } else if (left->image[0] != '\0' && !roll_back(m, t, left)) {
        problem_why(p, "the diff was only partly applied to image %.64s", left->image);
        problem_action(
            p, "roll back with skerry snapshot rollback %.64s@%.64s --yes, and import it again",
            left->image, m->diff.head.from);
    }
}

int image_import(const struct transfer *t, struct transfer_result *out, struct problem *p)
{
    static struct import m;
    struct leftover left;

    m.path = strcmp(t->from, "-") != 0 ? t->from : NULL;
    int result = import_image(&m, t, p);
    find_leftover(&m, &left);
    image_io_close(&m.io);
    image_ring_close(&m.ring);
    image_ring_close(&m.base_ring);
    free(m.buf);
    if (result < 0) {
        give_up(&m, t, &left, p);
        return -1;
    }
    report_verification(&m, out);
    out->size = m.size;
    out->moved = m.io.moved;
    out->snapshot = m.diff.head.to[0] != '\0' ? m.diff.head.to : NULL;
    return 0;
}
