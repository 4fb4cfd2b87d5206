/*
 * A salvage needs exclusive access to the volume's database. It fences the image epoch of the
 * volume's owner (the node that runs the database) and works in the next epoch, so nobody else can
 * write without fencing the salvage too. The *hold*, a setting that expires unless it is renewed
 * (volume/damage.h), only keeps owners from doing that.
 */

#include "transfer/volume_salvage.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/pool.h"
#include "base/text.h"
#include "meta/s3.h"
#include "transfer/volume_read.h"
#include "transfer/volume_relink.h"
#include "volume/damage.h"

enum { HOLD_MS = 60000, RENEW_MS = 10000, FENCE_TRIES = 10, ZERO_OBJECTS = 256 };

/* The callbacks of struct salvage_disk return this when they have already set the problem. */
enum { REPORTED = -ECANCELED };

struct run {
    const struct transfer *transfer;
    const struct salvage_options *options;
    struct problem *problem;
    struct problem unfinished; /* a warning, which does not suppress the report */
    struct image_io io;
    struct image_ring pages;
    struct client_handle *handle;
    struct map_volume volume;
    char tag[9];
    uint64_t renew_ns; /* when to renew the hold; 0: this run has no hold */
    struct salvage salvage;

    /* These are valid during disk_list(). */
    int (*found)(void *context, const struct salvage_span *span);
    void *found_context;
    int found_result;
};

static const struct map *map_of(const struct run *r)
{
    return client_map(r->io.way.net.client);
}

/* ---- The hold ---- */

/* Sets, renews or releases the hold. Only the first call replaces another run's hold: later ones
 * are a compare-and-set on our tag. The other run is then fenced, and leaves our hold alone. */
static int hold_set(struct run *r, bool holds, struct problem *p)
{
    char name[META_NAME_MAX];
    struct meta_command command = {.kind = META_SETTING_SET,
                                   .setting_set = {.name = name,
                                                   .value = holds ? r->tag : "",
                                                   .was = r->renew_ns != 0 ? r->tag : "",
                                                   .until_ms = loop_wall_ms(r->io.loop) + HOLD_MS}};

    damage_mark_name(DAMAGE_SALVAGING, r->volume.id, name);
    r->renew_ns = holds ? loop_now(r->io.loop) + RENEW_MS * NS_PER_MS : 0;
    return image_io_command(&r->io, &command, p);
}

static int refuse_as_taken(struct run *r)
{
    problem_set(r->problem, PROBLEM_FAILED, "changed_meanwhile",
                "volume %s was taken away from this salvage", r->volume.name);
    problem_why(r->problem, "another salvage began, it was rolled back, converted or deleted, or "
                            "this command was stalled for a minute");
    problem_action(r->problem, "run the command again");
    return REPORTED;
}

static int hold_renew(struct run *r)
{
    if (loop_now(r->io.loop) < r->renew_ns || hold_set(r, true, r->problem) == 0)
        return 0;
    return r->io.call.result.code == -ESTALE ? refuse_as_taken(r) : REPORTED;
}

/* Fences the image's current epoch, and opens the volume in the next. It retries, because an owner
 * may end one more epoch before its map shows the hold. */
static int epoch_take(struct run *r, struct problem *p)
{
    for (int i = 0; i < FENCE_TRIES; i++) {
        if (image_io_look(&r->io, p) < 0)
            return -1;
        const struct map_image *image = map_image(map_of(r), r->volume.image);
        if (image == NULL)
            break;
        if (image_io_fence(&r->io, image->id, image->epoch, p) < 0) {
            if (r->io.fence.result != -ESTALE)
                return -1;
            continue;
        }
        if (client_volume_open(r->io.way.net.client, r->volume.id, &r->handle) == 0 &&
            client_handle_epoch(r->handle) == r->io.fence.epoch_next)
            return 0;
    }
    refuse_as_taken(r);
    return -1;
}

/* ---- The callbacks of struct salvage_disk ---- */

/* Renews the hold if that is due, and runs one operation. The caller frees op->buf afterwards,
 * which is NULL if the operation is still in flight. */
static int disk_do(struct run *r, struct client_op *op)
{
    op->handle = r->handle;
    const int result = hold_renew(r);
    if (result < 0 || image_io_do(&r->io, op, r->problem) == 0)
        return result;
    if (op->result == -EKEYREVOKED || op->result == -ENOENT)
        return refuse_as_taken(r);
    return op->result == -ENODATA || op->result == -ENOSPC ? op->result : REPORTED;
}

/* Decides whether an unreadable block is really lost (-ENODATA). Reads wait for a PG that is down,
 * but an active PG may have a good replica on an OSD that is down. */
static int loss_confirm(struct run *r)
{
    const struct map *m = map_of(r);
    const struct map_image *image = map_image(m, r->volume.image);

    if (image == NULL || map_pool(m, image->pool)->replicas == 1 || r->options->ignores_down_disks)
        return -ENODATA;
    for (const struct map_osd *osd = m->osds; osd < m->osds + m->osds_count; osd++) {
        if (osd->up)
            continue;
        problem_set(r->problem, PROBLEM_SAFETY, "disk_down",
                    "a block of volume %s is unreadable, but osd.%u is down and may have it",
                    r->volume.name, osd->id);
        problem_action(r->problem, "start that disk, or add --force if it is gone for good");
        return REPORTED;
    }
    return -ENODATA;
}

static int disk_read(void *arg, void *buf, uint64_t offset, uint32_t len)
{
    struct client_op op = {.kind = CLIENT_READ,
                           .offset = offset,
                           .len = len,
                           .buf = mem_alloc_aligned(len, IMAGE_BLOCK)};
    const int result = disk_do(arg, &op);

    if (result == 0)
        memcpy(buf, op.buf, len);
    free(op.buf);
    return result == -ENODATA ? loss_confirm(arg) : result;
}

/* Zeroes a range in several requests, since a single long one would count as a timeout. */
static int disk_zero(struct run *r, uint64_t from, uint64_t end)
{
    struct client_op op;
    int result = 0;

    for (uint64_t at = from; at < end && result == 0; at += op.len) {
        op = (struct client_op){.kind = CLIENT_ZERO,
                                .offset = at,
                                .len = end - at,
                                .reserve = true,
                                .work_max = ZERO_OBJECTS};
        result = disk_do(r, &op);
    }
    return result;
}

static int disk_put(struct run *r, const void *buf, uint64_t offset, uint64_t len, bool reserve)
{
    struct client_op op = {.kind = CLIENT_WRITE, .offset = offset, .len = len, .reserve = reserve};

    op.buf = memcpy(mem_alloc_aligned(len, IMAGE_BLOCK), buf, len);
    const int result = disk_do(r, &op);
    free(op.buf);
    return result;
}

static int disk_write(void *arg, const void *buf, uint64_t offset, uint64_t len)
{
    return buf == NULL ? disk_zero(arg, offset, offset + len)
                       : disk_put(arg, buf, offset, len, true);
}

static int disk_stage(void *arg, const void *buf, uint64_t offset, uint64_t len)
{
    return disk_put(arg, buf, offset, len, false);
}

static int disk_on_span(void *arg, uint64_t file, uint64_t from, uint64_t end, struct problem *p)
{
    struct run *r = arg;

    (void)p;
    r->found_result = r->found(r->found_context, &(struct salvage_span){file, from, end});
    return r->found_result != 0 ? -1 : 0;
}

static int disk_on_query(void *arg, struct problem *p)
{
    (void)p;
    return hold_renew(arg) != 0 ? -1 : 0;
}

/* Lists the volume's data without waiting for layer merges: a merge may be stuck on the very block
 * that made the salvage necessary. */
static int disk_list(void *arg, int (*found)(void *context, const struct salvage_span *span),
                     void *context)
{
    struct run *r = arg;
    const struct volume_delta delta = {.image = r->volume.image};
    const struct volume_visitor visitor = {
        .visit = disk_on_span, .tick = disk_on_query, .arg = r, .ignores_merges = true};

    r->found = found;
    r->found_context = context;
    if (volume_list_from(&r->pages, &delta, 0, &visitor, r->problem) == 0)
        return 0;
    return r->found_result != 0 ? r->found_result : REPORTED;
}

static int blocks_end(struct run *r, const struct salvage_span *span, uint64_t *out)
{
    struct client_op op;
    int result = 0;

    *out = 0;
    for (uint64_t at = span->from; at < span->end && result == 0; at += op.len) {
        op = (struct client_op){.kind = CLIENT_EXTENTS,
                                .file = span->file,
                                .offset = at,
                                .len = MIN(span->end - at, CLIENT_EXTENTS_MAX)};
        op.buf = mem_alloc_aligned(client_extents_size(r->handle, at, op.len), IMAGE_BLOCK);
        result = disk_do(r, &op);
        for (uint64_t next = at; result == 0 && next < at + op.len;) {
            const struct client_extent run = client_extents_next(&op, next);
            next += run.len;
            *out = run.has_data ? next : *out;
        }
        free(op.buf);
    }
    return result;
}

/* Finds where a span's data ends, without the zeros that pad a write to a whole block or EC stripe.
 * If the last block is unreadable, its padding counts as data. */
static int disk_data_end(void *arg, const struct salvage_span *span, uint64_t *out)
{
    struct run *r = arg;
    int result = blocks_end(r, span, out);

    if (result < 0 || *out == 0)
        return result;
    const uint64_t len = MIN(*out, r->salvage.disk.unit);
    struct client_op op = {.kind = CLIENT_READ,
                           .file = span->file,
                           .offset = *out - len,
                           .len = len,
                           .buf = mem_alloc_aligned(len, IMAGE_BLOCK)};
    result = disk_do(r, &op);
    while (result == 0 && *out > op.offset + 1 && ((uint8_t *)op.buf)[*out - 1 - op.offset] == 0)
        --*out;
    free(op.buf);
    return result == -ENODATA ? 0 : result;
}

/* Runs the event loop during long computations, since the cluster considers a silent client
 * dead. */
static int disk_tick(void *arg)
{
    struct run *r = arg;

    return image_io_rest(&r->io, 0, r->problem) < 0 ? REPORTED : hold_renew(r);
}

/* ---- The steps ---- */

static const char *scratch_dir(void)
{
    const char *dir = getenv("TMPDIR");

    return dir != NULL && dir[0] != '\0' ? dir : "/var/tmp";
}

static int refuse_scratch(const char *why, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "scratch_failed", "temporary files in %.200s failed: %s",
                scratch_dir(), why);
    problem_action(p, "set TMPDIR to a directory with twice the database's size free");
    return -1;
}

/* Opens the scratch database. Its file is unlinked at once, so a killed run leaves nothing
 * behind. */
static int scratch_open(struct run *r, struct problem *p)
{
    char path[PATH_MAX];

    snprintf(path, sizeof(path), "%s/skerry-salvage-XXXXXX", scratch_dir());
    const int file = mkstemp(path);
    if (file < 0)
        return refuse_scratch(strerror(errno), p);
    close(file);
    const int rc = sqlite3_open_v2(path, &r->salvage.scratch, SQLITE_OPEN_READWRITE, NULL);
    unlink(path);
    return rc == SQLITE_OK ? 0 : refuse_scratch(sqlite3_errstr(rc), p);
}

static int refuse_as_full(const struct run *r, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "write_failed",
                "the pool of volume %s has no space for its new database", r->volume.name);
    problem_action(p, "raise the pool's quota, free space or add disks, and run the command again");
    return -1;
}

/* Turns the result of a function in salvage.h into 0, or -1 with the problem. */
static int result_explain(const struct run *r, int result, struct problem *p)
{
    if (result == 0 || result == REPORTED)
        return result == 0 ? 0 : -1;
    if (result == -ENOSPC)
        return refuse_as_full(r, p);
    if (result == SQLITE_FULL || result == SQLITE_IOERR || result == SQLITE_CANTOPEN)
        return refuse_scratch(sqlite3_errstr(result), p);
    problem_set(p, PROBLEM_FAILED, "salvage_failed", "volume %s cannot be salvaged",
                r->volume.name);
    problem_why(p, "%s",
                result == -EPROTONOSUPPORT ? "a newer version of skerry wrote its database"
                : result == -ENODATA       ? "too much of its database is unreadable"
                : result == -EUCLEAN       ? "the rows that are left could not be made consistent"
                : result > 0               ? sqlite3_errstr(result)
                                           : strerror(-result));
    problem_action(p, "restore it from a snapshot or a backup");
    return -1;
}

static int volume_find(struct run *r, struct problem *p)
{
    const char *owner = r->options->owner;

    if (owner != NULL && !name_is_valid(owner))
        return problem_set(p, PROBLEM_USAGE, "invalid_name", "\"%.100s\" is not a valid user name",
                           owner);
    if (image_io_look(&r->io, p) < 0)
        return -1;
    const struct map_volume *volume = map_volume_by_name(map_of(r), r->transfer->from);
    if (volume == NULL) {
        problem_set(p, PROBLEM_NOT_FOUND, "volume_not_found", "there is no volume \"%.128s\"",
                    r->transfer->from);
        problem_action(p, "see skerry volume list");
        return -1;
    }
    r->volume = *volume;
    return 0;
}

static int rebuild(struct run *r, struct problem *p)
{
    const struct client_grain grain = client_handle_grain(r->handle);
    struct salvage *s = &r->salvage;

    image_ring_open(&r->pages, &r->io, r->handle);
    s->disk = (struct salvage_disk){.read = disk_read,
                                    .write = disk_write,
                                    .stage = disk_stage,
                                    .list = disk_list,
                                    .data_end = disk_data_end,
                                    .tick = disk_tick,
                                    .arg = r,
                                    .size = (uint64_t)grain.object_size << META_FILE_SHIFT,
                                    .unit = grain.unit};
    s->kind = r->volume.kind;
    s->name = r->volume.name;
    s->level = map_of(r)->level;
    s->now_ns = (int64_t)(loop_wall_ms(r->io.loop) * NS_PER_MS);
    s->epoch = client_handle_epoch(r->handle);
    s->retained_ms = s3_guarded_ms(map_of(r));
    s->tag = r->tag;
    s->owner = r->options->owner;
    return result_explain(r, salvage_rebuild(s), p);
}

/* Older rows may return, with a former master key. They stay readable, so a failure stops no salvage. */
static void ask_for_rewrap(struct run *r)
{
    const struct map_setting *master = map_setting(map_of(r), S3_MASTER_SETTING);
    char sealed[SEAL_TEXT];
    struct problem ignored;

    if (r->volume.rewrapped_epoch == 0 || master == NULL)
        return;
    str_copy(sealed, sizeof(sealed), master->value);
    image_io_command(
        &r->io,
        &(struct meta_command){.kind = META_REWRAP_REPORT,
                               .rewrap_report = {.volume = r->volume.id, .sealed = sealed}},
        &ignored);
}

static int install(struct run *r, struct problem *p)
{
    char name[META_NAME_MAX];

    ask_for_rewrap(r);
    if (result_explain(r, salvage_install(&r->salvage), p) < 0)
        return -1;
    if (r->salvage.findings.has_leftover) {
        problem_set(&r->unfinished, PROBLEM_PARTIAL, "cleanup_unfinished",
                    "a temporary copy of the database may still take space in the pool");
        problem_action(&r->unfinished, "run this command again");
    }
    damage_mark_name(DAMAGE_FOUND, r->volume.id, name);
    return image_io_command(&r->io,
                            &(struct meta_command){.kind = META_SETTING_SET,
                                                   .setting_set = {.name = name, .value = ""}},
                            p);
}

/* Rebuilds and installs the database under the hold. If releasing the hold fails, it expires by
 * itself. */
static int work_alone(struct run *r, struct problem *p)
{
    struct problem ignored;

    if (hold_set(r, true, p) < 0)
        return -1;
    const bool is_done =
        epoch_take(r, p) == 0 && rebuild(r, p) == 0 && (r->options->is_dry || install(r, p) == 0);
    hold_set(r, false, &ignored);
    return is_done ? 0 : -1;
}

static int run_steps(struct run *r, struct problem *p)
{
    if (image_io_open(&r->io, r->transfer, "salvaged", p) < 0)
        return -1;
    r->io.gives_up = true;
    snprintf(r->tag, sizeof(r->tag), "%08x", (uint32_t)loop_random_u64(r->io.loop));
    if (volume_find(r, p) < 0 || scratch_open(r, p) < 0 || work_alone(r, p) < 0)
        return -1;
    if (r->volume.kind == MAP_VOLUME_BUCKETS && !r->options->is_dry)
        volume_relink(&r->io, &r->unfinished);
    return 0;
}

int volume_salvage(const struct transfer *t, const struct salvage_options *options,
                   struct problem *p)
{
    struct run *r = mem_zalloc(sizeof(*r));

    r->transfer = t;
    r->options = options;
    r->problem = p;
    int result = run_steps(r, p);
    image_io_close(&r->io);
    image_ring_close(&r->pages);
    if (result == 0) {
        options->on_findings(options->arg, &r->salvage.findings,
                             r->unfinished.kind != PROBLEM_NONE ? &r->unfinished : NULL);
        result = result_explain(r, salvage_losses(&r->salvage, options->on_loss, options->arg), p);
    }
    sqlite3_close(r->salvage.scratch);
    free(r);
    return result;
}
