/*
 * Keeps an S3 object's data from being freed during a download, and detects if it was freed anyway
 * (../README.md, S8). A *pin* is a short lease on the object's *body* (its list of data segments),
 * which the download renews at the bucket's volume.
 *
 * The reply that lists an object's segments has already pinned the body, so a short download needs
 * no further request.
 */

#include <stdlib.h>
#include <sys/param.h>

#include "base/pool.h"
#include "gw/s3/internal.h"

enum {
    RENEW_MS = BUCKET_PIN_S * 1000 / 4,
    TRUST_MS = BUCKET_PIN_S * 1000 * 3 / 4, /* clocks drift */
    BLOCK = 4096,
};

/* It may outlive its request. */
struct s3_renewal {
    struct s3_meta meta; /* asker NULL: the download is over */
    struct list link;    /* in s3_carrier.renewals */
    uint64_t asked_ms;
    uint8_t memory[512];
};

/* Freed data reads as zeros, in whole blocks. */
static bool piece_has_zero_block(const struct s3_piece *piece)
{
    static const uint8_t zeros[BLOCK];

    for (uint64_t at = 0, len; at < piece->len; at += len) {
        len = MIN(BLOCK - (piece->offset + at) % BLOCK, piece->len - at);
        if (memcmp(piece->buf + at, zeros, len) == 0)
            return true;
    }
    return false;
}

static bool pin_covers(const struct s3_pin *pin, const struct s3_piece *piece)
{
    return piece->read_ms < pin->confirmed_ms + TRUST_MS;
}

/* Ends the pieces in doubt that the pin now covers; with an error, all of them. True: some are left. */
static bool pin_settle(struct s3_request *r, int error)
{
    bool has_doubts = false;

    for (struct s3_piece *piece = r->pieces; piece < r->pieces + S3_DEPTH_MAX; piece++) {
        if (piece->is_in_doubt && (error != 0 || pin_covers(&r->pin, piece))) {
            piece->is_in_doubt = false;
            piece->result = error;
            s3_piece_is_done(piece);
        }
        has_doubts |= piece->is_in_doubt;
    }
    return has_doubts;
}

static void pin_renew_in(struct s3_request *r, uint64_t ms)
{
    struct loop *l = r->carrier->loop;

    if (r->pin.renewal == NULL)
        loop_timer_start(l, &r->pin.timer, loop_turn_ns(l) + ms * NS_PER_MS);
}

static void pin_on_reply(struct s3_meta *m)
{
    struct s3_renewal *renewal = container_of(m, struct s3_renewal, meta);
    struct s3_request *r = m->asker;
    const bool is_intact = m->result == 0 && m->reply.status == 0;

    if (r != NULL) {
        r->pin.renewal = NULL;
        if (is_intact)
            r->pin.confirmed_ms = MAX(r->pin.confirmed_ms, renewal->asked_ms);
        pin_renew_in(r, pin_settle(r, is_intact ? 0 : -ESTALE) ? 0 : RENEW_MS);
    }
    list_remove(&renewal->link);
    free(renewal);
}

static void pin_on_timer(struct loop_timer *timer)
{
    struct s3_request *r = container_of(timer, struct s3_request, pin.timer);
    struct s3_renewal *renewal = mem_zalloc(sizeof(*renewal));

    renewal->asked_ms = s3_clock_ms();
    renewal->meta = (struct s3_meta){
        .volume = r->pin.volume,
        .request = {.op = BUCKET_PIN, .body = r->pin.body, .begun_epoch = r->pin.epoch},
        .memory = renewal->memory,
        .memory_size = sizeof(renewal->memory),
        .asker = r,
        .done = pin_on_reply};
    list_init(&renewal->link);
    list_push(&r->carrier->renewals, &renewal->link);
    r->pin.renewal = renewal;
    r->carrier->backend->ask(r->carrier->backend, &renewal->meta);
}

void s3_pin_hold(const struct s3_piece *piece)
{
    struct s3_request *r = piece->request;

    if (piece->body == 0)
        return;
    if (piece->body != r->pin.body || piece->io.volume != r->pin.volume) {
        s3_pin_release(r);
        r->pin = (struct s3_pin){.body = piece->body, .volume = piece->io.volume};
        loop_timer_init(&r->pin.timer, pin_on_timer);
        pin_renew_in(r, RENEW_MS);
    }
    r->pin.epoch = piece->io.named_epoch;
    r->pin.confirmed_ms = MAX(r->pin.confirmed_ms, piece->named_ms);
}

void s3_pin_verify(struct s3_piece *piece)
{
    struct s3_request *r = piece->request;

    piece->read_ms = s3_clock_ms();
    if (piece->body == 0) {
        if (piece->read_ms - piece->named_ms >= (uint64_t)BUCKET_GARBAGE_S * 1000)
            piece->result = -ESTALE;
    } else if (piece->body != r->pin.body) {
        piece->result = -ECANCELED;
    } else if (!pin_covers(&r->pin, piece) && piece_has_zero_block(piece)) {
        piece->is_in_doubt = true;
        pin_renew_in(r, 0);
        return;
    }
    s3_piece_is_done(piece);
}

void s3_pin_release(struct s3_request *r)
{
    if (r->pin.body == 0)
        return;
    loop_timer_stop(r->carrier->loop, &r->pin.timer);
    if (r->pin.renewal != NULL) {
        r->pin.renewal->meta.asker = NULL;
        if (r->carrier->backend->cancel_ask != NULL)
            r->carrier->backend->cancel_ask(&r->pin.renewal->meta);
    }
    r->pin.body = 0;
    pin_settle(r, -ECANCELED);
}

void s3_pin_close(struct s3_carrier *c)
{
    for (struct list *link; (link = list_pop(&c->renewals)) != NULL;)
        free(container_of(link, struct s3_renewal, link));
}
