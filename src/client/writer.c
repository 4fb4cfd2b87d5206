/*
 * The client's side of writer rows (meta/map/map_writer.h, and W1 to W6 in README.md). It refuses
 * the sessions of a host that is locked out. And a hold (hold.h) reports to the cluster when its
 * host writes without a row, has returned through this client, or has left in order.
 */

#include "client/hold.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/text.h"
#include "meta/level.h"
#include "meta/ref.h"

/* Tools act for an operator, and a snapshot has no writer. */
static bool is_tracked(const struct client_hold *h)
{
    return h->client->map->level >= META_LEVEL_LOCKOUT && h->key.snapshot == 0 &&
           h->key.via != SESSION_VIA_TOOL;
}

static struct writer_key key_of(const struct client_hold *h)
{
    return (struct writer_key){writer_host(h->key.host, h->key.via), h->key.attachment};
}

static const struct map_writer *row_of(const struct client_hold *h)
{
    const struct writer_key key = key_of(h);

    return is_tracked(h) ? map_writer(h->client->map, h->key.image, &key) : NULL;
}

/* ---- Lockouts ---- */

enum writer_loss client_session_loss(const struct client_session *s)
{
    const struct map_writer *w = s->hold != NULL ? row_of(s->hold) : NULL;

    return w != NULL ? (enum writer_loss)w->loss : WRITER_LOSS_NONE;
}

bool client_session_is_locked_out(const struct client_session *s)
{
    if (client_session_loss(s) == WRITER_LOSS_NONE)
        return false;
    const struct map_image *row = map_image(s->client->map, s->handle->id);
    return row != NULL && s->handle->epoch < row->epoch;
}

/* The command must stay whole, so a long name gives way to the image's ref. */
static void explain(const struct map *m, const struct map_image *i, const struct map_writer *w,
                    char why[SESSION_TEXT_MAX])
{
    char host[MAP_NQN_MAX], ref[REF_MAX], cause[48] = "this host had another image of this name";

    map_writer_title(m, w, host);
    map_image_ref(m, i->id, ref);
    if (w->id >> 32 == i->id)
        snprintf(cause, sizeof(cause), "this host is locked out since a %s",
                 writer_loss_name(w->loss));
    for (const char *name = i->name;; name = ref) {
        const int len = snprintf(why, SESSION_TEXT_MAX,
                                 "%s: stop its old client, then run skerry image admit %s %s",
                                 cause, name, host);
        if (len < SESSION_TEXT_MAX || name == ref)
            return;
    }
}

bool writer_may_open(struct client_session *s, char why[SESSION_TEXT_MAX])
{
    const struct map *m = s->client->map;
    const struct map_image *i = map_image(m, s->handle->id);
    const struct writer_key key = key_of(s->hold);
    const struct map_writer *w = NULL;

    if (!is_tracked(s->hold))
        return true;
    if (s->config.mode != SESSION_READ_ONLY && s->right == ACCESS_WRITE &&
        RULE(open_needs_admission))
        w = map_lockout(m, i->id, &key);
    if (w == NULL && s->config.is_by_name && RULE(name_keeps_image))
        w = map_namesake_writer(m, i, &key.host);
    if (w == NULL)
        return true;
    MARK(locked_out_host_is_refused);
    explain(m, i, w, why);
    return false;
}

/* ---- Sessions come and go ---- */

static bool has_written(const struct client_session *s)
{
    return s->handle->has_pen || s->handle->shares_pen;
}

static bool is_alone(const struct client_session *s)
{
    list_for_each (pos, &s->hold->sessions) {
        const struct client_session *other = container_of(pos, struct client_session, link);
        if (other != s && other->state != SESSION_RELEASING)
            return false;
    }
    return true;
}

void writer_see_open(struct client_session *s)
{
    struct client_hold *h = s->hold;
    const struct map_writer *w = row_of(h);

    h->writer.is_gone = false;
    if (h->key.via != SESSION_VIA_TOOL)
        client_handle_set_writer(s->handle, writer_host(h->key.host, h->key.via));
    if (s->config.is_by_name && (h->writer.name[0] == '\0' || is_alone(s)))
        str_copy(h->writer.name, sizeof(h->writer.name),
                 map_image(h->client->map, h->key.image)->name);
    if (w == NULL || w->loss != WRITER_LOSS_NONE || h->key.via == SESSION_VIA_NVME ||
        s->config.mode == SESSION_READ_ONLY)
        return;
    h->writer.was_cut_off = false;
    h->writer.has_returned = w->client != h->client->id && RULE(row_follows_host);
    if (h->writer.has_returned)
        hold_touch(h);
}

void writer_see_close(struct client_session *s)
{
    struct hold_writer *w = &s->hold->writer;
    const bool is_orderly =
        s->exit == SESSION_EXIT_ORDERLY || MUTANT(lost_connection_leaves) ||
        (s->exit == SESSION_EXIT_ABRUPT && client_session_loss(s) == WRITER_LOSS_NONE);

    /* A session that has only read speaks for the host if it is the last, and no writer may return. */
    if (has_written(s))
        w->was_cut_off = !is_orderly && s->config.via != SESSION_VIA_NVME; /* one path of many */
    else if (w->was_cut_off || !is_alone(s))
        return;
    w->has_left = is_orderly && is_tracked(s->hold) && (has_written(s) || row_of(s->hold) != NULL);
    w->is_gone = is_orderly && is_alone(s);
}

/* ---- Reports ---- */

/* With `is_current`, only a session whose next write would succeed counts. */
static const struct client_session *writing_session(const struct client_hold *h, bool is_current)
{
    list_for_each (pos, &h->sessions) {
        const struct client_session *s = container_of(pos, struct client_session, link);
        if (s->state != SESSION_RELEASING &&
            (is_current ? has_written(s) && client_session_health(s) == SESSION_OK
                        : has_written(s) || s->lease == SESSION_LEASE_ASKED))
            return s;
    }
    return NULL;
}

bool writer_is_recorded(const struct client_hold *h)
{
    const struct map_image *i = map_image(h->client->map, h->key.image);
    const struct map_writer *w = row_of(h);

    if (!is_tracked(h) || i == NULL || h->writer.answer.code == -ENOSPC)
        return true;
    return w != NULL && w->has_written && (i->many_writers || w->client == h->client->id);
}

/* A row is corrected once for each map, since only a newer one can explain a refusal. */
static bool has_newer_map(const struct client_hold *h)
{
    const uint64_t revision = h->client->map->revision;

    return revision > h->writer.asked_revision && revision >= h->writer.answer.revision;
}

static bool must_restore(const struct client_hold *h)
{
    return !writer_is_recorded(h) && has_newer_map(h) && writing_session(h, true) != NULL &&
           RULE(writer_restored);
}

/* A deletion or rename that overtakes the end of our record takes the host for a reader (W4). */
static bool has_late_name(const struct client_hold *h)
{
    const struct map_writer *w = h->writer.is_gone ? row_of(h) : NULL;

    return w != NULL && !w->has_written && w->client == h->client->id && has_newer_map(h) &&
           RULE(leaving_ends_late_name);
}

static bool must_leave(const struct client_hold *h)
{
    return (h->writer.has_left || has_late_name(h)) && writing_session(h, false) == NULL &&
           RULE(leaving_ends_row);
}

bool writer_is_due(const struct client_hold *h)
{
    return h->writer.has_returned || must_leave(h) || must_restore(h);
}

struct meta_command writer_command(struct client_hold *h)
{
    const struct writer_key key = key_of(h);
    struct meta_writer_report report = {.image = h->key.image,
                                        .client = h->client->id,
                                        .attachment = key.attachment,
                                        .host_node = key.host.node,
                                        .name = h->writer.name};

    memcpy(report.host_ip, key.host.ip, sizeof(report.host_ip));
    if (h->writer.has_returned) {
        report.news = META_WRITER_RETURNED;
        h->writer.has_returned = false;
    } else if (must_leave(h)) {
        report.news = META_WRITER_LEFT;
        h->writer.has_left = false;
        h->writer.asked_revision = h->client->map->revision;
    } else {
        report.news = META_WRITER_WRITES;
        report.epoch = writing_session(h, true)->handle->epoch;
        h->writer.asked_revision = h->client->map->revision;
    }
    return (struct meta_command){.kind = META_WRITER_REPORT, .writer_report = report};
}
