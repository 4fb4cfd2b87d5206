/*
 * Commands about session records, which say which client has which image open, and the checks that
 * other commands make against them. The rules are C19 to C25 in client/README.md.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "meta/state/state_internal.h"

/* ---- What other commands ask ---- */

static bool others_allow(struct meta_state *s, const struct map_image *i, uint64_t own_client,
                         enum session_threat threat, struct meta_result *r)
{
    char why[SESSION_TEXT_MAX];
    uint32_t count;
    struct map_session *all = state_sessions_of(s, i->id, SESSION_READ_ONLY, &count);

    for (uint32_t n = 0; n < count && r->code == 0; n++) {
        const enum session_standing standing = state_session_standing(s, &all[n]);
        if (all[n].client == own_client || !session_prevents(&all[n], standing, i, threat))
            continue;
        session_explain(&all[n], standing, why);
        meta_refuse(r, -EBUSY,
                    threat == SESSION_THREAT_UNCACHE ? REASON_UNFLUSHED_WRITES : REASON_HAS_CLIENTS,
                    "%s", why);
    }
    free(all);
    return r->code == 0;
}

bool apply_sessions_allow(struct meta_state *s, const struct map_image *i,
                          enum session_threat threat, struct meta_result *r)
{
    return others_allow(s, i, 0, threat, r);
}

static bool has_record(struct meta_state *s, uint64_t image, uint64_t client, bool must_be_dirty)
{
    uint32_t count;
    struct map_session *all = state_sessions_of(s, image, SESSION_WRITABLE, &count);
    bool is_found = false;

    for (uint32_t n = 0; n < count; n++)
        is_found |= all[n].client == client && (all[n].is_dirty || !must_be_dirty);
    free(all);
    return is_found;
}

bool apply_has_session(struct meta_state *s, uint64_t image, uint64_t client)
{
    return has_record(s, image, client, false);
}

bool apply_claim_has_lapsed(struct meta_state *s, uint64_t image, uint64_t client)
{
    struct state_client row;

    return state_client_get(s, client, &row) && row.map.is_expired &&
           (!has_record(s, image, client, true) || MUTANT(dirty_claim_lapses));
}

bool apply_client_replace(struct meta_state *s, uint64_t client)
{
    struct state_client row;

    if (!state_client_get(s, client, &row) || !row.map.is_expired)
        return false;
    MARK(expired_program_is_replaced);
    row.map.was_replaced = true;
    state_client_put(s, &row);
    return true;
}

/* ---- Exclusive sessions (C25) ---- */

static bool exclude_others(struct meta_state *s, struct map_image *i, uint64_t client,
                           struct meta_result *r)
{
    struct map_image next = *i;
    struct map_note note;

    if (!others_allow(s, i, client, SESSION_THREAT_OVERWRITE, r) ||
        !apply_image_begin_anew(&next, r))
        return false;
    bool must_fence = i->many_writers;
    uint32_t count;
    struct map_session *writers = state_sessions_of(s, i->id, SESSION_WRITING, &count);
    for (uint32_t n = 0; n < count; n++) {
        if (writers[n].client == client || !apply_client_replace(s, writers[n].client))
            continue;
        state_session_delete(s, writers[n].id);
        must_fence = true;
    }
    free(writers);
    state_note_get(s, i->id, &note);
    for (uint8_t n = 0; n < note.claims_count; n++)
        must_fence |= apply_client_replace(s, note.claims[n].client);
    if (must_fence)
        state_image_put(s, &next);
    return true;
}

static void demote_exclusive(struct meta_state *s, uint64_t image)
{
    uint32_t count;
    struct map_session *all = state_sessions_of(s, image, SESSION_EXCLUSIVE, &count);

    for (uint32_t n = 0; n < count && RULE(demotion_of_import); n++) {
        all[n].mode = SESSION_WRITING;
        state_session_put(s, &all[n]);
    }
    free(all);
}

/* ---- Commands ---- */

/* The record as it is, or a new one. */
static bool record_load(struct meta_state *s, const struct meta_command *c, struct map_session *t,
                        struct meta_result *r)
{
    const struct meta_session_set *a = &c->session_set;

    if (state_session_find(s, a->client, a->serial, t)) {
        if (t->id >> 32 != a->image || t->snapshot != a->snapshot)
            meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a session cannot change its image");
        return r->code == 0;
    }
    if (state_count(s, META_TABLE_SESSION) >= META_SESSIONS_MAX) {
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d sessions",
                    META_SESSIONS_MAX);
        return false;
    }
    *t = (struct map_session){.id = state_session_next_id(s, a->image),
                              .client = a->client,
                              .serial = a->serial,
                              .opened_ms = c->time_ms,
                              .host.node = a->host_node,
                              .node = a->node,
                              .attachment = a->attachment,
                              .snapshot = a->snapshot,
                              .via = (uint8_t)a->via};
    memcpy(t->host.ip, a->host_ip, sizeof(t->host.ip));
    return true;
}

/* The client sees its record and the thaw in one map (rule 5 in apply_move.c). */
static void thaw_if_moving(struct meta_state *s, uint64_t image)
{
    struct map_note note;
    struct map_image i;

    if (!state_note_get(s, image, &note) || note.move.pool == 0 || note.frozen == 0 ||
        !state_image_get(s, image, &i) || !RULE(move_yields_to_client))
        return;
    apply_convert_thaw(s, &i);
    state_image_put(s, &i);
}

void apply_session_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_session_set *a = &c->session_set;
    struct map_attachment attachment;
    struct state_client client;
    struct map_session t;
    struct map_image i;

    if (!state_client_get(s, a->client, &client) || client.map.fenced) {
        meta_refuse(r, -EPERM, REASON_CLIENT_MISSING, "there is no client %llu",
                    (unsigned long long)a->client);
        return;
    }
    if (!state_image_get(s, a->image, &i) || i.volume != 0 ||
        (a->attachment != 0 && !state_attachment_get(s, i.id << 32 | a->attachment, &attachment))) {
        meta_refuse(r, -ENOENT, REASON_IMAGE_MISSING, "the image was deleted or detached");
        return;
    }
    if (!record_load(s, c, &t, r) || (a->mode == SESSION_EXCLUSIVE && t.mode != SESSION_EXCLUSIVE &&
                                      !exclude_others(s, &i, a->client, r)))
        return;
    if (a->mode >= SESSION_WRITING && i.many_writers)
        demote_exclusive(s, i.id);
    MARK_IF(client.map.is_expired && !client.map.was_replaced, expired_program_returns);
    if (client.map.node == 0 && (!client.map.can_expire || client.map.is_expired)) {
        client.map.can_expire = true;
        client.map.is_expired = false;
        state_client_put(s, &client);
    }
    t.mode = (uint8_t)a->mode;
    t.is_dirty = a->is_dirty;
    state_session_put(s, &t);
    apply_writer_stop_if_locked_out(s, &t);
    thaw_if_moving(s, i.id);
    r->id = t.id;
}

void apply_session_end(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_session_end *a = &c->session_end;
    const struct meta_command unlock = {
        .image_unlock = {.image = a->image, .client = a->client, .claim = a->claim}};
    struct meta_result ignored = {0}; /* a deleted image has no claims */
    struct map_session t;

    (void)r;
    if (a->claim != 0)
        apply_image_unlock(s, &unlock, &ignored);
    if (state_session_find(s, a->client, a->serial, &t))
        state_session_delete(s, t.id);
}

void apply_client_renew(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    (void)s, (void)c;
    meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "a renewal does not belong in the log");
}

void apply_client_expire(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct state_client client;

    (void)r;
    if (!state_client_get(s, c->client_expire.client, &client) || !client.map.can_expire)
        return;
    client.map.is_expired = true;
    state_client_put(s, &client);
    if (MUTANT(expiry_fences))
        state_client_delete(s, client.map.id);
}
