#include <errno.h>
#include <stdio.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "gw/s3/s3.h"
#include "meta/level.h"
#include "meta/s3_user.h"
#include "net/seal.h"

/* Longer than any failover; clients of S3 wait for about as long. */
enum {
    DEADLINE_MS = 60 * 1000,
    /* Tickets come from memory. An owner that has not given any for so long may have lost its
     * power, and the next one is asked. */
    DRAW_MS = 500,
    GUARD_SLACK_MS = 3600 * 1000,
};

static void follow_map(struct s3_volumes_backend *b, const struct map *map)
{
    if (map->revision == b->revision)
        return;
    b->revision = map->revision;
    s3_volumes_of(map, 0, &b->all);
    s3_volumes_for_new(map, &b->for_new);
    s3_master_get(map, &b->keys, &b->master);
    master_keyring_update(&b->keyring, map, &b->keys, S3_MASTER_SETTING);
    b->master.others = &b->keyring;
    if (s3_guarded_ms(map) > b->guarded_ms)
        b->guarded_ms = s3_guarded_ms(map);
}

uint64_t s3_expiry_clock_ms(const struct meta_access *meta, struct loop *loop)
{
    const int64_t agreed_ms = meta_agreed_ms(meta, loop_now(loop));

    return agreed_ms != 0 ? (uint64_t)agreed_ms : loop_wall_ms(loop);
}

uint8_t s3_default_ownership(const struct map *map)
{
    static const uint8_t bits[] = {[OWNERSHIP_WRITER] = BUCKET_WRITER_OWNS,
                                   [OWNERSHIP_PREFERRED] = BUCKET_OWNER_PREFERRED,
                                   [OWNERSHIP_ENFORCED] = BUCKET_OWNER_ENFORCED};

    return bits[map_config(map, SETTING_S3_OWNERSHIP)];
}

static const struct map_s3_key *key_in(struct s3_volumes_backend *b, const struct map *map,
                                       const char *access)
{
    uint16_t *hint = &b->key_hints[crc32c(0, access, strlen(access)) % COUNT_OF(b->key_hints)];

    if (*hint < map->s3_keys_count && strcmp(map->s3_keys[*hint].access, access) == 0)
        return &map->s3_keys[*hint];
    const struct map_s3_key *k = map_s3_key_by_access(map, access);
    if (k != NULL)
        *hint = (uint16_t)(k - map->s3_keys);
    return k;
}

static int backend_find_key(struct s3_backend *base, const char *access, struct s3_key *out)
{
    struct s3_volumes_backend *b = container_of(base, struct s3_volumes_backend, base);
    const struct map *map = client_map_since_start(b->client);
    const struct map_s3_key *k = map != NULL && access != NULL ? key_in(b, map, access) : NULL;

    if (k == NULL && (map == NULL || access != NULL))
        return map != NULL ? -ENOENT : -EAGAIN;
    follow_map(b, map);
    *out = (struct s3_key){.user = BUCKET_STRANGER,
                           .master = b->master,
                           .level = map->level,
                           .volume = b->all.ids[0],
                           .volumes = b->all,
                           .for_new = b->for_new,
                           .audits_objects = map_config(map, SETTING_AUDIT_S3_OBJECTS) != 0,
                           .default_ownership = s3_default_ownership(map)};
    if (k == NULL)
        return 0;
    str_copy(out->access, sizeof(out->access), k->access);
    s3_user_id(k->user, k->generation, out->user);
    if (k->scope[0] != '\0' && map->level >= META_LEVEL_RIGHTS)
        out->made_ms = k->made_ms;
    str_copy(out->scope, sizeof(out->scope), k->scope);
    out->is_read_only = k->read_only;
    out->id = k->id;
    out->policy = text_slice(k->policy);
    out->has_expired = k->expires_ms != 0 && k->expires_ms <= s3_expiry_clock_ms(b->meta, b->loop);
    return seal_open(&b->keys, k->access, k->secret, out->secret, sizeof(out->secret)) ? 0
                                                                                       : -EBADMSG;
}

/* ---- Compliance retention: the cluster must guard the volume for as long, first ---- */

static void backend_ask(struct s3_backend *base, struct s3_meta *m);

static void guard_on_done(struct meta_call *call)
{
    struct s3_volumes_backend *b = container_of(call, struct s3_volumes_backend, guard);
    const int code = call->result.code;
    struct list *link;

    if (code == 0 && b->guard_ms > b->guarded_ms)
        b->guarded_ms = b->guard_ms;
    while ((link = list_pop(&b->unguarded)) != NULL) {
        struct s3_meta *m = container_of(link, struct s3_meta, link);
        m->result = -EAGAIN;
        if (code == 0 || code == -ESTALE || code == -EEXIST) /* or another gateway was faster */
            backend_ask(&b->base, m);
        else
            m->done(m);
    }
}

/* A little further than needed, so that default retention does not take a command for each PUT. */
static void guard_extend(struct s3_volumes_backend *b, struct s3_meta *m)
{
    const struct map *map = client_map_since_start(b->client);
    const struct map_setting *row = map_setting(map, S3_GUARD_SETTING);
    const int64_t until_ms = m->reply.attrs.until_ms,
                  slack_ms = (until_ms - (int64_t)loop_wall_ms(b->loop)) / 16;
    const bool is_under_way = !list_empty(&b->unguarded);

    follow_map(b, map);
    if (until_ms <= b->guarded_ms) {
        backend_ask(&b->base, m);
        return;
    }
    list_init(&m->link);
    list_push(&b->unguarded, &m->link);
    if (is_under_way)
        return;
    b->guard_ms =
        until_ms + (slack_ms >= 0 && slack_ms < GUARD_SLACK_MS ? slack_ms : GUARD_SLACK_MS);
    const int name_len = (int)m->request.bucket.len;
    snprintf(b->guard_text, sizeof(b->guard_text), "%lld%s%.*s", (long long)b->guard_ms,
             name_len > 0 ? " " : "", name_len, (const char *)m->request.bucket.base);
    str_copy(b->guard_was, sizeof(b->guard_was), row != NULL ? row->value : "");
    b->guard = (struct meta_call){
        .loop = b->loop,
        .command = {.kind = META_SETTING_SET,
                    .setting_set = {.name = S3_GUARD_SETTING,
                                    .value = b->guard_text,
                                    .was = b->guard_was,
                                    .is_new = row == NULL}},
        .deadline_ns = m->call.deadline_ns,
        .done = guard_on_done,
    };
    b->meta->submit(b->meta, &b->guard);
}

/* ---- Requests ---- */

static void backend_on_call(struct volume_call *call)
{
    struct s3_meta *m = container_of(call, struct s3_meta, call);

    m->result = call->result == -ENOENT ? -EAGAIN : call->result;
    m->owner_epoch = (uint32_t)call->owner_epoch;
    if (m->result == 0)
        m->result = bucket_reply_decode((struct slice){call->reply, call->reply_len}, &m->reply);
    if (m->result == 0 && m->reply.status == -ENOLCK)
        guard_extend(container_of(m->backend, struct s3_volumes_backend, base), m);
    else
        m->done(m);
}

/* The request lies in the first part of the memory, the reply in the rest. Without a volume it goes
 * to number 0, which nobody has: the answer is the same as when it went away. */
static void backend_ask(struct s3_backend *base, struct s3_meta *m)
{
    struct s3_volumes_backend *b = container_of(base, struct s3_volumes_backend, base);

    m->backend = base;
    m->request.guarded_ms = b->guarded_ms;
    size_t len = bucket_request_encode(&m->request, m->memory, m->memory_size);
    check(len > 0);
    m->call = (struct volume_call){
        .volume = m->volume,
        .request = {m->memory, len},
        .ticket = m->ticket,
        .changes = m->changes,
        .reply = m->memory + len,
        .reply_size = m->memory_size - (uint32_t)len,
        .deadline_ns =
            loop_now(b->loop) + (m->patience_ms != 0 ? m->patience_ms : DEADLINE_MS) * NS_PER_MS,
        .done = backend_on_call,
    };
    volume_call_start(b->volumes, &m->call);
}

/* ---- Tickets ---- */

static void draw_next(struct s3_drawer *d);

/* They go before all who came later. */
static void want_again(struct s3_drawer *d)
{
    struct list *pos = d->drawn.prev;

    while (pos != &d->drawn) {
        struct s3_ticket *t = container_of(pos, struct s3_ticket, link);
        pos = pos->prev;
        if (loop_now(d->backend->loop) < t->deadline_ns) {
            list_remove(&t->link);
            list_push_front(&d->tickets, &t->link);
        }
    }
}

/* In the order in which they were wanted. Who came after the question was sent takes the next. */
static void on_drawn(struct volume_call *call)
{
    struct s3_drawer *d = container_of(call, struct s3_drawer, draw);
    bool is_good = call->result == 0 && call->reply_len == sizeof(d->draw_reply);
    uint64_t number = is_good ? get_u64(d->draw_reply) : 0;
    struct list *link;

    if (call->result == -ETIMEDOUT)
        want_again(d);
    while ((link = list_pop(&d->drawn)) != NULL) {
        struct s3_ticket *t = container_of(link, struct s3_ticket, link);
        t->result = is_good || call->result == -EPROTO ? 0 : -EAGAIN;
        t->number = number;
        if (is_good)
            d->ticket_last = number++;
        t->done(t);
    }
    d->is_busy = false;
    draw_next(d);
}

static void draw_next(struct s3_drawer *d)
{
    uint64_t count = 0;

    if (d->is_busy || list_empty(&d->tickets))
        return;
    for (struct list *link; (link = list_pop(&d->tickets)) != NULL; count++)
        list_push(&d->drawn, link);
    d->is_busy = true;
    d->draw = (struct volume_call){
        .volume = d->volume,
        .ticket = count,
        .reply = d->draw_reply,
        .reply_size = sizeof(d->draw_reply),
        .deadline_ns = loop_now(d->backend->loop) + DRAW_MS * NS_PER_MS,
        .done = on_drawn,
    };
    volume_call_start(d->backend->volumes, &d->draw);
}

/* The volume's own, or the idle one of the oldest volume. NULL: all are busy. */
static struct s3_drawer *drawer_of(struct s3_volumes_backend *b, uint64_t volume)
{
    struct s3_drawer *spare = NULL;

    for (struct s3_drawer *d = b->drawers; d < b->drawers + COUNT_OF(b->drawers); d++) {
        if (d->backend != NULL && d->volume == volume)
            return d;
        if (!d->is_busy && (spare == NULL || d->volume < spare->volume))
            spare = d;
    }
    if (spare != NULL) {
        *spare = (struct s3_drawer){.backend = b, .volume = volume};
        list_init(&spare->tickets);
        list_init(&spare->drawn);
    }
    return spare;
}

static void backend_draw(struct s3_backend *base, struct s3_ticket *t)
{
    struct s3_volumes_backend *b = container_of(base, struct s3_volumes_backend, base);
    struct s3_drawer *d = drawer_of(b, t->volume);

    if (d == NULL) {
        t->result = -EAGAIN;
        t->done(t);
        return;
    }
    t->before = d->ticket_last;
    t->deadline_ns = loop_now(b->loop) + DEADLINE_MS * NS_PER_MS;
    list_init(&t->link);
    list_push(&d->tickets, &t->link);
    draw_next(d);
}

static void backend_submit(struct s3_backend *base, struct volume_io *io)
{
    struct s3_volumes_backend *b = container_of(base, struct s3_volumes_backend, base);

    volume_io_start(b->volumes, io);
}

static void backend_cancel_ask(struct s3_meta *m)
{
    volume_call_cancel(&m->call);
}

static void backend_cancel_draw(struct s3_ticket *t)
{
    list_remove(&t->link);
    t->result = -EAGAIN;
    t->done(t);
}

void s3_volumes_backend_init(struct s3_volumes_backend *b, struct loop *loop, struct client *client,
                             struct volumes *volumes, struct meta_access *meta,
                             const struct keys *keys)
{
    *b = (struct s3_volumes_backend){
        .base = {backend_find_key, backend_ask, backend_draw, backend_submit, backend_cancel_ask,
                 volume_io_cancel, backend_cancel_draw},
        .loop = loop,
        .client = client,
        .volumes = volumes,
        .meta = meta,
    };
    b->keys = *keys;
    list_init(&b->unguarded);
}

/* A rotation's last step comes after its new master key. Requests in flight may meet that key. */
void s3_volumes_backend_set_keys(struct s3_volumes_backend *b, const struct keys *keys)
{
    b->keys = *keys;
    b->revision = 0;
    if (b->client != NULL)
        master_keyring_update(&b->keyring, client_map(b->client), keys, S3_MASTER_SETTING);
}

void s3_volumes_backend_deinit(struct s3_volumes_backend *b)
{
    master_keyring_free(&b->keyring);
}
