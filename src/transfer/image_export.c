/*
 * `skerry image export`: writes an image or snapshot as a raw image, or as a diff from a snapshot.
 *
 * The OSDs report which extents have data and which have changed (client/client.h). Only those are
 * read, many pieces at a time, and written in order. Zeros take no space in a new file or in a
 * diff.
 */

#include "transfer/image_io.h"

#include <stdio.h>
#include <string.h>

#include "admin/in_use.h"
#include "base/text.h"
#include "meta/lineage.h"
#include "meta/ref.h"
#include "transfer/diff.h"
#include "transfer/image_source.h"
#include "transfer/output_file.h"

struct export
{
    struct image_io io;
    struct image_source source;
    struct image_ring ring;
    struct output_file output;
    uint32_t since; /* the diff's base snapshot; 0: none */

    struct manifest manifest;
    struct partial_file manifest_partial;
    int manifest_file;
    bool has_sidecar;
    struct image_ring base_ring;
    char stranded[PROBLEM_TEXT_MAX]; /* a warning about missing write-back data; may be empty */
};

/* ---- Writing ---- */

/* Writes `len` bytes to the output, and adds them to its digest. They are zeros if `data` is
 * NULL. */
static int put_bytes(struct export *e, const void *data, uint64_t len, struct problem *p)
{
    if (e->io.transfer->manifest != NULL || e->has_sidecar)
        digest_add(&e->manifest.content, data, len);
    return output_file_write(&e->output, data, len, p);
}

static int put_run(struct export *e, uint64_t offset, const uint8_t *data, uint64_t len,
                   struct problem *p)
{
    uint8_t record[DIFF_RECORD];

    if (e->output.is_diff &&
        put_bytes(e, record, diff_put_record(record, data != NULL ? 'w' : 'z', offset, len), p) < 0)
        return -1;
    return e->output.is_diff && data == NULL ? 0 : put_bytes(e, data, len, p);
}

/* Writes a piece to the output. Runs of zeros in its data are treated like holes. */
static int on_retire(void *arg, struct image_piece *piece, struct problem *p)
{
    struct export *e = arg;
    const struct client_op *op = &piece->op;

    image_io_progress(&e->io, op->offset);
    if (op->kind != CLIENT_READ)
        return put_run(e, op->offset, NULL, op->len, p);
    for (size_t at = 0; at < op->len;) {
        bool is_zero;
        const size_t len = image_run(piece->buf + at, op->len - at, &is_zero);
        if (put_run(e, op->offset + at, is_zero ? NULL : piece->buf + at, len, p) < 0)
            return -1;
        at += len;
    }
    return 0;
}

/* ---- The manifest ---- */

static int begin_manifest(struct export *e, const struct client_handle *h, struct problem *p)
{
    /* A sidecar omits the base: reading it would cost more than the diff. */
    if (e->io.transfer->manifest == NULL) {
        e->has_sidecar = e->output.partial.is_made;
        e->manifest = (struct manifest){.is_diff = e->output.is_diff, .omits_base = e->since != 0};
        return 0;
    }
    e->manifest = (struct manifest){.is_diff = e->output.is_diff, .has_base = e->since != 0};
    e->manifest_file = partial_file_create(&e->manifest_partial, e->io.transfer->manifest, p);
    if (e->manifest_file < 0)
        return -1;
    if (!e->manifest.has_base)
        return 0;
    return image_digest_snapshot(&e->base_ring, &e->io, h, e->since, &e->manifest.base, p);
}

/* Writes the manifest. This is the last step, so that only a complete export has one. */
static int finish_manifest(struct export *e, struct problem *p)
{
    if (e->io.transfer->manifest == NULL)
        return 0;
    if (manifest_save(&e->manifest, e->manifest_file, e->io.transfer->manifest, p) < 0)
        return -1;
    return partial_file_finish(&e->manifest_partial, p);
}

/* Without --manifest, writes the sidecar or sets a warning. The export is complete by now, so an
 * error here is only a warning too. */
static void finish_without_manifest(const struct export *e, struct transfer_result *out)
{
    struct problem p;

    if (e->has_sidecar && manifest_save_sidecar(&e->manifest, e->output.path, &p) < 0)
        snprintf(out->warning, sizeof(out->warning), "the export has no manifest: %.300s",
                 p.message);
    else if (!e->has_sidecar && !e->output.is_diff)
        str_copy(
            out->warning, sizeof(out->warning),
            "without --manifest FILE, an import cannot tell whether this raw export is complete");
}

/* ---- The command ---- */

/* Looks up a snapshot's lineage and name, which a diff records even if the user gave a ref. It sets
 * neither if `id` is 0. */
static int identify_snapshot(const struct export *e, uint32_t id, char name[META_NAME_MAX],
                             uint64_t *lineage, struct problem *p)
{
    const struct map *m = client_map(e->io.way.net.client);
    const struct map_snapshot *t = map_snapshot(m, id);

    if (id == 0)
        return 0;
    if (t == NULL)
        return problem_set(p, PROBLEM_FAILED, "deleted",
                           "a snapshot was deleted during the export");
    str_copy(name, META_NAME_MAX, t->name);
    *lineage = lineage_of(m, t);
    return 0;
}

static int put_head(struct export *e, struct problem *p)
{
    const uint32_t end = e->source.is_live ? 0 : client_handle_snapshot(e->source.handle);
    struct diff_head head = {.size = e->output.size};
    uint8_t bytes[DIFF_HEAD_MAX];

    if (identify_snapshot(e, e->since, head.from, &head.from_lineage, p) < 0 ||
        identify_snapshot(e, end, head.to, &head.to_lineage, p) < 0)
        return -1;
    return put_bytes(e, bytes, diff_put_head(bytes, &head), p);
}

static int find_since(struct export *e, struct client_handle *h, struct problem *p)
{
    const char *since = e->io.transfer->since;

    if (since == NULL)
        return 0;
    const char *at = strchr(since, '@');
    const char *own = at != NULL && ref_is_valid(at + 1) ? at + 1 : since;
    if (strchr(own, '@') == NULL && client_snapshot_find(h, own, &e->since) == 0)
        return 0;
    problem_set(p, PROBLEM_NOT_FOUND, "no_snapshot", "the image has no snapshot %.80s", since);
    problem_action(p, "choose one that skerry snapshot list shows, without the image's name");
    return -1;
}

static int export_image(struct export *e, const struct transfer *t, struct problem *p)
{
    if (image_io_open(&e->io, t, "exported", p) < 0 ||
        image_source_open(&e->source, &e->io, t->from, p) < 0)
        return -1;
    struct client_handle *h = e->source.handle;
    if (find_since(e, h, p) < 0)
        return -1;
    e->output.size = e->io.total = client_handle_size(h);
    const struct map *m = client_map(e->io.way.net.client);
    if (e->source.is_live)
        image_lacks_writes(m, map_image(m, client_handle_id(h)), e->stranded);
    if (output_file_open(&e->output, p) < 0 || begin_manifest(e, h, p) < 0)
        return -1;
    image_ring_open(&e->ring, &e->io, h);
    e->ring.retire = on_retire;
    e->ring.arg = e;
    if ((e->output.is_diff && put_head(e, p) < 0) ||
        image_source_read(&e->source, &e->ring, e->output.is_diff, e->since, p) < 0 ||
        (e->output.is_diff && put_bytes(e, "e", 1, p) < 0) || output_file_close(&e->output, p) < 0)
        return -1;
    image_io_progress_end(&e->io);
    return finish_manifest(e, p);
}

static void add_warning(struct transfer_result *out, const char *text)
{
    const size_t len = strlen(out->warning);

    if (text[0] != '\0')
        snprintf(out->warning + len, sizeof(out->warning) - len, "%s%.300s", len > 0 ? "; " : "",
                 text);
}

int image_export(const struct transfer *t, struct transfer_result *out, struct problem *p)
{
    static struct export e;

    e.output.path = strcmp(t->to, "-") != 0 ? t->to : NULL;
    e.output.is_diff = t->is_diff || t->since != NULL;
    e.output.overwrites = t->overwrites;
    e.output.io = &e.io;
    int result = export_image(&e, t, p);
    partial_file_drop(&e.output.partial);
    partial_file_drop(&e.manifest_partial);
    image_io_close(&e.io);
    image_ring_close(&e.ring);
    image_ring_close(&e.base_ring);
    if (result < 0)
        return result;
    if (t->manifest == NULL)
        finish_without_manifest(&e, out);
    add_warning(out, e.stranded);
    out->size = e.output.size;
    out->moved = e.io.moved;
    out->is_on_stdout = output_file_is_stdout(&e.output);
    return 0;
}
