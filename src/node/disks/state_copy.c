#include "node/disks/state_copy.h"

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/pool.h"
#include "node/internal.h"
#include "rescue/copy.h"

enum {
    REPEAT_S = 30
}; /* so often a disk that has lost its copy, or lacked the space, gets it again */

enum { ESCROW_POLL_MS = 2 };

struct base {
    uint32_t refs;
    uint64_t serial;
    struct feeds_map *map;
    uint8_t public_key[RECOVERY_KEY_SIZE];
    struct box box;
};

/* A map, with its copy if `base` is set. If it needs one but is too large, the disks must drop theirs. */
struct edition {
    uint32_t refs;
    uint64_t serial;
    struct feeds_map *map;
    bool needs_copy;
    struct base *base;
    struct box head;
};

struct state_copy {
    struct node *node;
    struct map_feed feed;
    struct task task;
    struct loop_timer repeat;
    bool is_repeat_due;
    bool has_news; /* the feed has a map that no edition has */
    uint64_t serial_last;
    struct edition *current;

    /* While `next` is set, it and the rest are the thread's. */
    struct edition *next;
    uint8_t public_key[RECOVERY_KEY_SIZE];
    struct copy_secrets secrets;
    struct box new_base;
    pthread_t thread;
    bool has_thread;
    struct loop_msg msg_sealed;
};

static void base_drop(struct base *b)
{
    if (b == NULL || --b->refs > 0)
        return;
    feeds_drop(b->map);
    free(b->box.bytes);
    free(b);
}

static void edition_drop(struct edition *e)
{
    if (e == NULL || --e->refs > 0)
        return;
    feeds_drop(e->map);
    base_drop(e->base);
    free(e->head.bytes);
    free(e);
}

/* ---- Sealing ---- */

/* Without a head in the end, the state is too large for a copy. */
static void *seal_main(void *arg)
{
    struct state_copy *c = arg;
    struct edition *e = c->next;
    const struct map *map = e->map->map;

    if ((e->base == NULL ||
         rescue_copy_seal_head(c->public_key, e->base->map->map, box_slice(e->base->box), map,
                               &c->secrets, &e->head) < 0) &&
        rescue_copy_seal_base(c->public_key, map, &c->new_base) == 0)
        rescue_copy_seal_head(c->public_key, map, box_slice(c->new_base), map, &c->secrets,
                              &e->head);
    loop_post(c->node->control.loop, &c->msg_sealed);
    return NULL;
}

static void seal_end(struct state_copy *c)
{
    struct edition *e = c->next;

    if (c->has_thread)
        pthread_join(c->thread, NULL);
    c->has_thread = false;
    if (c->new_base.bytes != NULL || e->head.bytes == NULL) {
        base_drop(e->base);
        e->base = NULL;
    }
    if (c->new_base.bytes != NULL) {
        e->base = mem_zalloc(sizeof(*e->base));
        *e->base = (struct base){
            .refs = 1, .serial = e->serial, .map = feeds_hold(e->map), .box = c->new_base};
        memcpy(e->base->public_key, c->public_key, sizeof(c->public_key));
    }
    c->new_base = (struct box){0};
    edition_drop(c->current);
    c->current = e;
    c->next = NULL;
}

static void on_sealed(struct loop_msg *msg)
{
    struct state_copy *c = container_of(msg, struct state_copy, msg_sealed);

    seal_end(c);
    if (c->current->base == NULL)
        log_error("node", "the cluster's state is too large for a copy on the disks");
    loop_wake(c->node->control.loop, &c->task);
}

/* A map from before this start may be older than the disks' copies. No OSD serves by it. */
static bool needs_copy(struct state_copy *c, const struct map *map)
{
    return c->node->osds_count > 0 && meta_map_shows_start(c->node->meta, map) &&
           recovery_key_get(map, c->public_key);
}

static void seal_begin(struct state_copy *c)
{
    struct node *n = c->node;
    struct base *base = c->current != NULL ? c->current->base : NULL;
    struct edition *e = mem_zalloc(sizeof(*e));

    *e = (struct edition){
        .refs = 1, .serial = ++c->serial_last, .map = feeds_hold(feeds_shown(&c->feed))};
    c->next = e;
    c->has_news = false;
    e->needs_copy = needs_copy(c, e->map->map);
    if (!e->needs_copy) {
        seal_end(c);
        return;
    }
    if (base != NULL && memcmp(base->public_key, c->public_key, sizeof(c->public_key)) == 0) {
        e->base = base;
        base->refs++;
    }
    c->secrets =
        (struct copy_secrets){.history = n->net_identity.history, .keys = n->rotation.keys};
    memcpy(c->secrets.secret, n->identity.secret, sizeof(c->secrets.secret));
    c->has_thread = pthread_create(&c->thread, NULL, seal_main, c) == 0;
    if (!c->has_thread)
        seal_main(c);
}

/* ---- Writing ---- */

static struct node_osd *osd_of(struct osd_relay *r)
{
    return container_of(r, struct node_osd, relay);
}

static void written_on_control(struct loop_msg *msg)
{
    struct osd_relay *r = container_of(msg, struct osd_relay, msg);
    struct node_osd *o = osd_of(r);

    if (r->keep.result == -ENOSPC && !r->lacks_space)
        log_warn("node", "osd.%u has no space for a copy of the cluster's state", o->id);
    r->lacks_space = r->keep.result == -ENOSPC;
    if (!r->keep.is_repeat)
        feeds_relay(&r->feeds, r->writing->map);
    edition_drop(r->writing);
    r->writing = NULL;
    loop_wake(o->node->control.loop, &o->node->state_copy->task);
}

static void on_kept(struct osd_keep *keep)
{
    struct osd_relay *r = container_of(keep, struct osd_relay, keep);

    r->msg.run = written_on_control;
    loop_post(osd_of(r)->node->control.loop, &r->msg);
}

/* An OSD that is not open serves only by a later map, which shows its registration.
 * A copy on an encrypted disk is useless until the recovery key opens that disk, so this comes first. */
static void write_on_loop(struct loop_msg *msg)
{
    struct osd_relay *r = container_of(msg, struct osd_relay, msg);
    struct node_osd *o = osd_of(r);
    struct loop *loop = o->loop->thread.loop;
    const struct base *base = r->writing->base;

    if (o->osd != NULL && base != NULL && node_osd_escrow(o, base->public_key) == -EINPROGRESS)
        loop_timer_start(loop, &r->escrow_timer, loop_now(loop) + ESCROW_POLL_MS * NS_PER_MS);
    else if (o->osd == NULL || !osd_keep_start(o->osd, &r->keep))
        on_kept(&r->keep);
}

static void on_escrow_timer(struct loop_timer *t)
{
    struct osd_relay *r = container_of(t, struct osd_relay, escrow_timer);

    loop_post(osd_of(r)->loop->thread.loop, &r->msg);
}

static void offer(struct node_osd *o, struct edition *e)
{
    struct osd_relay *r = &o->relay;
    const struct map *map = e->map->map;
    const bool is_repeat = r->serial == e->serial;

    r->serial = e->serial;
    if (!e->needs_copy) {
        feeds_relay(&r->feeds, e->map);
        return;
    }
    e->refs++;
    r->writing = e;
    r->keep = (struct osd_keep){.head = box_slice(e->head),
                                .base = box_slice(e->base != NULL ? e->base->box : (struct box){0}),
                                .base_serial = e->base != NULL ? e->base->serial : e->serial,
                                .stamp = keep_stamp(o->node->net_identity.history, map->revision),
                                .origin = recovery_origin(map),
                                .is_repeat = is_repeat,
                                .done = on_kept};
    r->msg.run = write_on_loop;
    loop_post(o->loop->thread.loop, &r->msg);
}

static void on_repeat(struct loop_timer *t)
{
    struct state_copy *c = container_of(t, struct state_copy, repeat);

    c->is_repeat_due = true;
    loop_wake(c->node->control.loop, &c->task);
}

static void state_copy_step(struct task *task)
{
    struct state_copy *c = container_of(task, struct state_copy, task);
    struct loop *loop = c->node->control.loop;

    if (c->has_news && c->next == NULL)
        seal_begin(c);
    if (c->current == NULL)
        return;
    const bool has_copy = c->current->base != NULL, repeats = has_copy && c->is_repeat_due;
    c->is_repeat_due = false;
    for (uint32_t i = 0; i < c->node->osds_count; i++) {
        struct node_osd *o = c->node->osds[i];
        if (o->relay.writing == NULL && (repeats || o->relay.serial != c->current->serial))
            offer(o, c->current);
    }
    if (has_copy && !loop_timer_is_running(&c->repeat))
        loop_timer_start(loop, &c->repeat, loop_period_end(loop, REPEAT_S * NS_PER_S));
}

static void on_map(struct map_feed *feed, const struct map *map)
{
    struct state_copy *c = container_of(feed, struct state_copy, feed);

    (void)map;
    c->has_news = true;
    loop_wake(feed->loop, &c->task);
}

/* ---- An OSD's access: only its maps take another way ---- */

static struct osd_relay *relay_of(struct meta_access *a)
{
    return container_of(a, struct osd_relay, access);
}

static struct meta_access *direct(struct meta_access *a)
{
    return meta_access(osd_of(relay_of(a))->node->meta);
}

static void relay_submit(struct meta_access *a, struct meta_call *call)
{
    direct(a)->submit(direct(a), call);
}

static void relay_report(struct meta_access *a, uint32_t osd, uint32_t incarnation, bool refused)
{
    direct(a)->report(direct(a), osd, incarnation, refused);
}

static void relay_feed_add(struct meta_access *a, struct map_feed *feed)
{
    feeds_add(&relay_of(a)->feeds, feed);
}

static void relay_feed_remove(struct meta_access *a, struct map_feed *feed)
{
    feeds_remove(&relay_of(a)->feeds, feed);
}

void node_state_copy_add(struct node_osd *o)
{
    struct osd_relay *r = &o->relay;

    r->access.submit = relay_submit;
    r->access.report = relay_report;
    r->access.feed_add = relay_feed_add;
    r->access.feed_remove = relay_feed_remove;
    loop_timer_init(&r->escrow_timer, on_escrow_timer);
    feeds_init(&r->feeds, o->node->control.loop);
    loop_wake(o->node->control.loop, &o->node->state_copy->task);
}

void node_state_copy_open(struct node *n)
{
    struct state_copy *c = mem_zalloc(sizeof(*c));
    struct meta_access *access = meta_access(n->meta);

    n->state_copy = c;
    c->node = n;
    c->feed = (struct map_feed){.loop = n->control.loop, .on_map = on_map};
    c->msg_sealed.run = on_sealed;
    task_init(&c->task, state_copy_step);
    loop_timer_init(&c->repeat, on_repeat);
    access->feed_add(access, &c->feed);
}

void node_state_copy_free(struct node *n)
{
    struct state_copy *c = n->state_copy;

    if (c == NULL)
        return;
    if (c->next != NULL)
        seal_end(c);
    for (uint32_t i = 0; i < n->osds_count; i++)
        edition_drop(n->osds[i]->relay.writing);
    edition_drop(c->current);
    loop_timer_stop(n->control.loop, &c->repeat);
    task_cancel(&c->task);
    explicit_bzero(c, sizeof(*c));
    free(c);
    n->state_copy = NULL;
}
