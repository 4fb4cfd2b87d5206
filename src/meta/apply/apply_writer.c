/*
 * Keeps the writer rows (meta/map/map_writer.h), and turns them into lockouts when their hosts lose
 * an image. The rules are W1 to W6 in client/README.md. Below META_LEVEL_LOCKOUT there are no rows,
 * and nothing here has an effect.
 */

#include "meta/state/state_internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/text.h"
#include "meta/level.h"

static bool keeps_writers(const struct meta_state *s)
{
    return s->cluster.feature_level >= META_LEVEL_LOCKOUT;
}

static struct writer_key key_of(uint32_t node, const uint8_t ip[16], uint32_t attachment)
{
    struct writer_key key = {.host.node = node, .attachment = attachment};

    memcpy(key.host.ip, ip, sizeof(key.host.ip));
    return key;
}

static struct writer_key key_of_session(const struct map_session *t)
{
    return (struct writer_key){writer_host(t->host, t->via), t->attachment};
}

/* ---- Rows ---- */

/* As map_writer(). */
static bool writer_find(struct meta_state *s, uint64_t image, const struct writer_key *key,
                        struct map_writer *out)
{
    uint32_t count;
    struct map_writer *all = state_writers_of(s, image, &count);
    bool is_found = false;

    for (uint32_t n = 0; n < count; n++) {
        if ((is_found && all[n].loss == WRITER_LOSS_NONE) || !writer_is_same(&all[n].key, key))
            continue;
        *out = all[n];
        is_found = true;
    }
    free(all);
    return is_found;
}

static bool has_session(const struct map_session *sessions, uint32_t count,
                        const struct writer_key *key)
{
    for (uint32_t n = 0; n < count; n++) {
        const struct writer_key other = key_of_session(&sessions[n]);
        if (writer_is_same(&other, key))
            return true;
    }
    return false;
}

/* The ID of the oldest row whose host does not have the image open; 0: all have. */
static uint64_t oldest_absent(struct meta_state *s, const struct map_writer *all, uint32_t count)
{
    uint32_t sessions_count;
    struct map_session *sessions =
        state_sessions_of(s, all[0].id >> 32, SESSION_READ_ONLY, &sessions_count);
    const struct map_writer *oldest = NULL;

    for (uint32_t n = 0; n < count; n++) {
        if ((oldest == NULL || all[n].since_ms < oldest->since_ms) &&
            !has_session(sessions, sessions_count, &all[n].key))
            oldest = &all[n];
    }
    free(sessions);
    return oldest != NULL ? oldest->id : 0;
}

/* The ID for another row of the image, which may replace an old one; 0: there is no space. */
static uint64_t writer_next_id(struct meta_state *s, uint64_t image)
{
    uint32_t count, number = 0;
    struct map_writer *all = state_writers_of(s, image, &count);

    while (number < count && (uint32_t)all[number].id == number)
        number++;
    const uint64_t id =
        number < META_IMAGE_WRITERS_MAX ? image << 32 | number : oldest_absent(s, all, count);
    free(all);
    return id;
}

/* Adds `now`, or updates its host's row with it. False: there is no space. */
static bool writer_record(struct meta_state *s, uint64_t image, struct map_writer now)
{
    const bool is_write = now.has_written;
    struct map_writer was;

    if (writer_find(s, image, &now.key, &was)) {
        now.id = was.id;
        now.since_ms = was.since_ms;
        now.has_written |= was.has_written;
        if (now.name[0] == '\0' || (was.name[0] != '\0' && !is_write))
            memcpy(now.name, was.name, sizeof(now.name));
    } else {
        now.id = writer_next_id(s, image);
    }
    if (now.id != 0)
        state_writer_put(s, &now);
    return now.id != 0;
}

/* The row's host can no longer write to its image, but may still come back for the name. */
static void writer_keep_only_name(struct meta_state *s, struct map_writer w)
{
    w.key.attachment = 0;
    w.loss = WRITER_LOSS_NONE;
    w.has_written = false;
    if (w.name[0] != '\0' && RULE(name_outlives_image))
        state_writer_put(s, &w);
    else
        state_writer_delete(s, w.id);
}

/* ---- Losing an image ---- */

/* Locks out every host that has written, except `spared`, which may be NULL. */
static void lock_out(struct meta_state *s, uint64_t image, const struct writer_key *spared,
                     enum writer_loss loss, uint64_t time_ms)
{
    uint32_t count;
    struct map_writer *all = state_writers_of(s, image, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (!all[n].has_written || all[n].loss != WRITER_LOSS_NONE ||
            (spared != NULL && writer_is_same(&all[n].key, spared) && RULE(own_host_is_spared)))
            continue;
        MARK(host_is_locked_out);
        all[n].loss = (uint8_t)loss;
        all[n].since_ms = time_ms;
        state_writer_put(s, &all[n]);
    }
    free(all);
}

void apply_writers_lock_out(struct meta_state *s, uint64_t image, enum writer_loss loss,
                            uint64_t time_ms)
{
    lock_out(s, image, NULL, loss, time_ms);
}

/* The oldest rows are forgotten first, and a name is at risk only from the time that it is lost. */
static void renew_rows(struct meta_state *s, uint64_t image, uint64_t time_ms)
{
    uint32_t count;
    struct map_writer *all = state_writers_of(s, image, &count);

    for (uint32_t n = 0; n < count; n++) {
        all[n].since_ms = time_ms;
        if (all[n].loss == WRITER_LOSS_NONE)
            state_writer_put(s, &all[n]);
    }
    free(all);
}

void apply_writers_keep_name(struct meta_state *s, const struct map_image *i, uint64_t time_ms)
{
    uint32_t count;

    if (!keeps_writers(s) || !map_image_is_device(i) || !RULE(readers_keep_name))
        return;
    renew_rows(s, i->id, time_ms);
    struct map_session *all = state_sessions_of(s, i->id, SESSION_READ_ONLY, &count);
    for (uint32_t n = 0; n < count; n++) {
        struct map_writer reader = {
            .key = key_of_session(&all[n]), .client = all[n].client, .since_ms = time_ms};
        str_copy(reader.name, sizeof(reader.name), i->name);
        if (all[n].via == SESSION_VIA_NBD && all[n].snapshot == 0 &&
            !writer_find(s, i->id, &reader.key, &(struct map_writer){0}))
            writer_record(s, i->id, reader);
    }
    free(all);
}

void apply_writers_of_deleted(struct meta_state *s, uint64_t image)
{
    uint32_t count, surplus = 0;
    struct map_writer *all = state_writers_of(s, image, &count);

    for (uint32_t n = 0; n < count; n++)
        writer_keep_only_name(s, all[n]);
    free(all);
    uint64_t *ids = count > 0 ? state_surplus_orphan_writers(s, &surplus) : NULL;
    for (uint32_t n = 0; n < surplus; n++)
        state_writer_delete(s, ids[n]);
    free(ids);
}

void apply_writers_of_detached(struct meta_state *s, uint64_t attachment)
{
    uint32_t count;
    struct map_writer *all = state_writers_of(s, attachment >> 32, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (all[n].key.attachment == (uint32_t)attachment)
            writer_keep_only_name(s, all[n]);
    }
    free(all);
}

/* A removed node's machine can still connect, and is then known by its address. */
void apply_writers_of_removed(struct meta_state *s, uint32_t host)
{
    uint32_t count;
    struct map_writer *all = state_writers_of_host(s, host, &count);

    for (uint32_t n = 0; n < count; n++) {
        all[n].key.host.node = 0;
        if (host_is_client(host))
            state_writer_delete(s, all[n].id);
        else
            state_writer_put(s, &all[n]);
    }
    free(all);
}

void apply_writers_move(struct meta_state *s, uint64_t from, uint64_t to)
{
    uint32_t count;
    struct map_writer *all = state_writers_of(s, from, &count);

    for (uint32_t n = 0; n < count; n++) {
        state_writer_delete(s, all[n].id);
        all[n].id = to << 32 | (uint32_t)all[n].id;
        state_writer_put(s, &all[n]);
    }
    free(all);
}

/* ---- Letting a host in ---- */

void apply_writers_admit(struct meta_state *s, const struct map_image *i,
                         const struct writer_key *key)
{
    uint32_t count;
    struct map_writer *all = state_writers_of(s, i->id, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (all[n].loss != WRITER_LOSS_NONE && (key == NULL || writer_is_same(&all[n].key, key)))
            state_writer_delete(s, all[n].id);
    }
    free(all);
    all = state_writers_named(s, i->name, &count);
    for (uint32_t n = 0; n < count; n++) {
        if (!writer_knows_namesake(&all[n], i) ||
            (key != NULL && !writer_is_same(&all[n].key, &(struct writer_key){.host = key->host})))
            continue;
        memset(all[n].name, 0, sizeof(all[n].name));
        if (all[n].has_written)
            state_writer_put(s, &all[n]);
        else
            state_writer_delete(s, all[n].id);
    }
    free(all);
}

void apply_writers_share(struct meta_state *s, uint64_t image)
{
    uint32_t count;
    struct map_writer *all = state_writers_of(s, image, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (all[n].loss == WRITER_LOSS_TAKEOVER)
            state_writer_delete(s, all[n].id);
    }
    free(all);
}

void apply_image_admit(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_admit *a = &c->image_admit;
    const struct writer_key key = key_of(a->host_node, a->host_ip, a->attachment);
    struct map_image i;

    if (!state_image_get(s, a->image, &i) || !map_image_is_device(&i)) {
        meta_refuse(r, -ENOENT, REASON_IMAGE_MISSING, "there is no image with number %llu",
                    (unsigned long long)a->image);
        return;
    }
    apply_writers_admit(s, &i, a->is_for_all ? NULL : &key);
    r->id = i.id;
}

/* ---- The write lease ---- */

static bool is_let_in(struct meta_state *s, uint64_t image, const struct writer_key *key,
                      struct meta_result *r)
{
    struct map_writer w;

    if (writer_find(s, image, key, &w) && w.loss != WRITER_LOSS_NONE && RULE(lease_needs_admission))
        meta_refuse(r, -EACCES, REASON_LOCKED, "this host is locked out of the image since a %s",
                    writer_loss_name(w.loss));
    return r->code == 0;
}

/* Gives the lease to `w`'s host, and locks the previous one out. */
static void take_over(struct meta_state *s, const struct meta_image_pen *pen,
                      const struct map_writer *w, bool is_recorded, struct meta_result *r)
{
    if (is_recorded && !is_let_in(s, pen->image, &w->key, r))
        return;
    apply_image_grant_pen(s, pen, r);
    if (r->code != 0)
        return;
    if (RULE(takeover_locks_out))
        lock_out(s, pen->image, &w->key, WRITER_LOSS_TAKEOVER, w->since_ms);
    if (is_recorded)
        writer_record(s, pen->image, *w);
}

void apply_image_lease(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_lease *a = &c->image_lease;
    const struct meta_image_pen pen = {.image = a->image,
                                       .epoch = a->epoch,
                                       .client = a->client,
                                       .attachment = a->attachment,
                                       .path = a->path};
    struct map_writer w = {.key = key_of(a->host_node, a->host_ip, a->attachment),
                           .client = a->client,
                           .since_ms = c->time_ms,
                           .has_written = true};

    str_copy(w.name, sizeof(w.name), a->name);
    take_over(s, &pen, &w, true, r);
}

/*
 * This command names no host. It comes from a tool, or from a program of release 0.5, whose session
 * tells the host. Neither says when it leaves, so only an attached mapping gets a row, which its
 * detach ends.
 */
void apply_image_pen(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_image_pen *a = &c->image_pen;
    uint32_t count = 0, n = 0;
    struct map_session *all =
        keeps_writers(s) ? state_sessions_of(s, a->image, SESSION_WRITABLE, &count) : NULL;

    while (n < count && (all[n].client != a->client || all[n].via == SESSION_VIA_NBD))
        n++;
    if (n < count) {
        const struct map_writer w = {.key = key_of_session(&all[n]),
                                     .client = a->client,
                                     .since_ms = c->time_ms,
                                     .has_written = true,
                                     .is_inferred = true};
        const bool is_mapping = all[n].via == SESSION_VIA_MAP || all[n].via == SESSION_VIA_VHOST;
        take_over(s, a, &w, is_mapping && w.key.attachment != 0, r);
    } else {
        apply_image_grant_pen(s, a, r);
    }
    free(all);
}

/* A mapping of release 0.5 would ask for the lease forever. It stops once it counts as replaced. */
void apply_writer_stop_if_locked_out(struct meta_state *s, const struct map_session *t)
{
    const struct writer_key key = key_of_session(t);
    struct state_client client;
    struct map_writer w;

    if (t->mode < SESSION_WRITING || (t->via != SESSION_VIA_MAP && t->via != SESSION_VIA_VHOST) ||
        !writer_find(s, t->id >> 32, &key, &w) || !w.is_inferred || w.loss == WRITER_LOSS_NONE ||
        !state_client_get(s, t->client, &client))
        return;
    client.map.was_replaced = true;
    state_client_put(s, &client);
}

/* ---- What clients report ---- */

static void report_writing(struct meta_state *s, const struct meta_writer_report *a,
                           const struct map_writer *w, struct meta_result *r)
{
    struct map_image i;

    if (!state_image_get(s, a->image, &i) || i.epoch != a->epoch)
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "the image's epoch has ended");
    else if (is_let_in(s, a->image, &w->key, r) && !writer_record(s, a->image, *w))
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "an image has at most %d recorded writers",
                    META_IMAGE_WRITERS_MAX);
}

/* An NVMe host leaves by all of its paths, in any order. Others leave where they arrived last. */
static bool has_left(struct meta_state *s, const struct map_writer *w, uint64_t client)
{
    const uint64_t image = w->id >> 32;
    struct map_attachment a;
    uint32_t count;

    if (!state_attachment_get(s, image << 32 | w->key.attachment, &a) ||
        !map_attachment_is_nvme(&a))
        return w->client == client || !RULE(leaving_needs_last_client);
    struct map_session *all = state_sessions_of(s, image, SESSION_READ_ONLY, &count);
    const bool is_connected = has_session(all, count, &w->key);
    free(all);
    return !is_connected;
}

void apply_writer_report(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_writer_report *a = &c->writer_report;
    struct map_writer was;
    struct map_writer w = {.key = key_of(a->host_node, a->host_ip, a->attachment),
                           .client = a->client,
                           .since_ms = c->time_ms,
                           .has_written = a->news == META_WRITER_WRITES};
    const bool has_row = writer_find(s, a->image, &w.key, &was);

    str_copy(w.name, sizeof(w.name), a->name);
    if (a->news == META_WRITER_WRITES)
        report_writing(s, a, &w, r);
    else if (has_row && a->news == META_WRITER_RETURNED && was.loss == WRITER_LOSS_NONE)
        writer_record(s, a->image, w);
    else if (has_row && a->news == META_WRITER_LEFT && has_left(s, &was, a->client))
        state_writer_delete(s, was.id);
}
