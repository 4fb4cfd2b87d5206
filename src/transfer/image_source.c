/*
 * A watched image is checked in three ways, since its reader may not be allowed to change anything
 * in the cluster:
 *
 * - A client that takes the write lease ends the image's epoch. So does a rollback or a shrink.
 * - A client that writes has a session that says so.
 * - The last holder of the lease, or any client of an image with many writers, can write in the
 *   same epoch, and its session may come and go between two maps. If there can be such a client,
 *   the data is read a second time, and must be the same.
 */

#include "transfer/image_source.h"

#include <errno.h>
#include <string.h>

#include "base/mutant.h"
#include "meta/level.h"
#include "meta/read_snapshot.h"
#include "meta/ref.h"

enum {
    SNAPSHOT_ATTEMPTS = 4,
    POLL_MS = 100,
    RECORD_POLLS = 100, /* for our own session's record */
    WRITER_POLLS = 20,  /* a session's record ends a little after its client has disconnected */
};

static const struct map *source_map(const struct image_source *s)
{
    return client_map(s->io->way.net.client);
}

static const struct map_image *source_image(const struct image_source *s)
{
    return map_image(source_map(s), client_handle_id(s->handle));
}

static uint64_t own_client_id(const struct image_source *s)
{
    struct client_status status;

    client_status(s->io->way.net.client, &status);
    return status.id;
}

static bool has_writer(const struct image_source *s)
{
    const struct map *m = source_map(s);
    const struct map_image *image = source_image(s);
    uint32_t count;
    const struct map_session *all = map_sessions_of(m, client_handle_id(s->handle), &count);

    for (uint32_t n = 0; image != NULL && n < count; n++) {
        if (map_session_standing(m, &all[n]) == SESSION_LIVE &&
            session_prevents(&all[n], SESSION_LIVE, image, SESSION_THREAT_OVERWRITE))
            return true;
    }
    return false;
}

static int image_is_gone(struct problem *p)
{
    return problem_set(p, PROBLEM_FAILED, "deleted", "the image was deleted meanwhile");
}

/* ---- The read snapshot ---- */

/* Returns NULL, or why an attempt would be in vain. */
static const char *snapshot_obstacle(const struct image_source *s, const struct map_image *image)
{
    const struct map *m = source_map(s);
    const struct map_host_key *host = map_client_host(m, s->io->way.id.node);

    if (m->level < META_LEVEL_LINEAGE)
        return META_LEVEL_REFUSAL;
    if (host != NULL && host->read_only)
        return "this host is read-only";
    if (!map_pool_is_served(m, image->pool) && !has_writer(s))
        return "the pool does not accept writes";
    return NULL;
}

/* Only a client that has recorded a session can expire, and so may own a read snapshot. */
static int await_own_record(struct image_source *s, struct problem *p)
{
    for (uint32_t polls = 0; polls < RECORD_POLLS; polls++) {
        const struct map_client *self = map_client(source_map(s), own_client_id(s));
        if (self != NULL && self->can_expire)
            break;
        if (image_io_rest(s->io, POLL_MS, p) < 0)
            return -1;
    }
    return 0;
}

/* Switches s->handle to a new read snapshot. If the cluster takes none, that is no error, and
 * s->no_snapshot says why. */
static int take_snapshot(struct image_source *s, struct problem *p)
{
    const uint64_t image = client_handle_id(s->handle);
    char name[META_NAME_MAX], ref[REF_MAX];

    if (await_own_record(s, p) < 0)
        return -1;
    map_image_ref(source_map(s), image, ref);
    for (uint32_t attempt = 0; attempt < SNAPSHOT_ATTEMPTS; attempt++) {
        const uint64_t client = own_client_id(s);
        read_snapshot_name(client, name);
        problem_set(&s->no_snapshot, PROBLEM_FAILED, "deleted", "it was deleted at once");
        image_io_snapshot(s->io, name, ref, &s->no_snapshot);
        if (image_io_look(s->io, p) < 0)
            return -1;
        /* The map decides, since an attempt that timed out may have succeeded. */
        const struct map_snapshot *t = read_snapshot_of(source_map(s), client);
        if (t != NULL)
            return client_moment_open(s->io->way.net.client, image, t->id, &s->handle) == 0
                       ? 0
                       : image_is_gone(p);
        if (s->io->snapshot.result != -EAGAIN && s->io->snapshot.result != -ETIMEDOUT)
            break;
    }
    return 0;
}

/* Explains a failed read, if the reason is that the read snapshot is gone. Returns -1. */
static int explain_failure(const struct image_source *s, struct problem *p)
{
    struct problem ignored;

    /* An OSD may know of the deletion before this client's map shows it. */
    if (strcmp(p->code, "read_failed") != 0 || image_io_look(s->io, &ignored) < 0)
        return -1;
    const struct map_image *image = source_image(s);
    if (image == NULL || map_image_is_deleted(image) ||
        map_snapshot(source_map(s), client_handle_snapshot(s->handle)) != NULL)
        return -1;
    problem_why(p, "its temporary snapshot was deleted, because the pool ran out of space or this "
                   "command was unresponsive for session.timeout");
    problem_action(p, "see skerry df, and run the command again");
    return -1;
}

/* ---- Watching an image that has no read snapshot ---- */

static int refuse_written(const struct image_source *s, const char *what, struct problem *p)
{
    problem_set(p, PROBLEM_SAFETY, "changed", "image %.80s %s, so the result would be inconsistent",
                s->io->transfer->from, what);
    problem_why(p, "no temporary snapshot could be taken: %.160s", s->no_snapshot.message);
    problem_action(p, "name a snapshot of the image, or stop its writer");
    return -1;
}

static int watch_begin(struct image_source *s, struct problem *p)
{
    for (uint32_t polls = 0; has_writer(s); polls++) {
        if (polls == WRITER_POLLS)
            return refuse_written(s, "has a writer", p);
        if (image_io_rest(s->io, POLL_MS, p) < 0)
            return -1;
    }
    const struct map_image *image = source_image(s);
    /* A new handle has the size that the image has in this epoch. */
    if (image == NULL || client_moment_open(s->io->way.net.client, image->id, 0, &s->handle) != 0)
        return image_is_gone(p);
    s->epoch = image->epoch;
    s->needs_second_pass = image->many_writers ||
                           (image->pen != 0 && !map_client_is_fenced(source_map(s), image->pen));
    return 0;
}

static int watch_check(const struct image_source *s, struct problem *p)
{
    const struct map_image *image = source_image(s);

    if (image == NULL)
        return image_is_gone(p);
    /* Allowing many writers does not end the epoch. */
    const bool is_unchanged = image->epoch == s->epoch && !has_writer(s) &&
                              (s->needs_second_pass || !image->many_writers);
    return is_unchanged ? 0 : refuse_written(s, "was changed meanwhile", p);
}

/* One pass over a watched image. */
struct pass {
    const struct image_source *source;
    struct digest data, places; /* of the pieces, and of the gaps between them */
    uint64_t end;               /* of the last piece */
    /* The ring's own callback; NULL in the second pass. */
    int (*retire)(void *arg, struct image_piece *piece, struct problem *p);
    void *arg;
};

static int pass_on_retire(void *arg, struct image_piece *piece, struct problem *p)
{
    struct pass *pass = arg;
    const struct client_op *op = &piece->op;

    if (watch_check(pass->source, p) < 0)
        return -1;
    if (pass->source->needs_second_pass) {
        /* A skipped range is unchanged, which is not the same as zeros. */
        const uint64_t gap[] = {pass->end, op->offset};
        if (op->offset != pass->end)
            digest_add(&pass->places, gap, sizeof(gap));
        digest_add(&pass->data, op->kind == CLIENT_READ ? piece->buf : NULL, op->len);
        pass->end = op->offset + op->len;
    }
    return pass->retire != NULL ? pass->retire(pass->arg, piece, p) : 0;
}

static int watch_read(struct image_source *s, struct image_ring *r, bool only_changed,
                      uint32_t since, struct problem *p)
{
    struct pass first = {.source = s, .retire = r->retire, .arg = r->arg}, second = {.source = s};

    r->retire = pass_on_retire;
    r->arg = &first;
    int result = image_read(r, only_changed, since, p);
    if (result == 0 && s->needs_second_pass) {
        const uint64_t moved = s->io->moved; /* this pass does not count in the figures */
        r->arg = &second;
        result = image_read(r, only_changed, since, p);
        s->io->moved = moved;
    }
    r->retire = first.retire;
    r->arg = first.arg;
    if (result < 0 || image_io_look(s->io, p) < 0 || watch_check(s, p) < 0)
        return -1;
    return digest_equals(first.data, second.data) && digest_equals(first.places, second.places)
               ? 0
               : refuse_written(s, "was changed meanwhile", p);
}

/* ---- Either way ---- */

int image_source_open(struct image_source *s, struct image_io *io, const char *name,
                      struct problem *p)
{
    *s = (struct image_source){.io = io};
    if (image_io_find(io, name, &s->handle, p) < 0 || image_io_use(io, s->handle, p) < 0)
        return -1;
    s->is_live = client_handle_snapshot(s->handle) == 0 && RULE(one_point_in_time);
    if (!s->is_live)
        return 0;
    const struct map_image *image = source_image(s);
    if (image == NULL)
        return image_is_gone(p);
    const char *obstacle = snapshot_obstacle(s, image);
    if (obstacle != NULL)
        problem_set(&s->no_snapshot, PROBLEM_FAILED, "refused", "%s", obstacle);
    else if (take_snapshot(s, p) < 0)
        return -1;
    return client_handle_snapshot(s->handle) != 0 ? 0 : watch_begin(s, p);
}

int image_source_read(struct image_source *s, struct image_ring *r, bool only_changed,
                      uint32_t since, struct problem *p)
{
    r->handle = s->handle;
    if (s->is_live && client_handle_snapshot(s->handle) == 0)
        return watch_read(s, r, only_changed, since, p);
    if (image_read(r, only_changed, since, p) == 0)
        return 0;
    return s->is_live ? explain_failure(s, p) : -1;
}
