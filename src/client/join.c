#include "client/internal.h"

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/prng.h"

/*
 * Coalesces small sequential writes to an erasure-coded object (C18 in README.md).
 *
 * Such an object takes one write at a time (E5), and a write of less than a stripe must read old
 * data first. So small sequential writes would be no faster at any queue depth than one by one.
 * Writes that would wait at the primary wait here instead, and are sent as one request.
 *
 * The first of them, the *carrier*, is sent with the data of all. The others keep their sequence
 * numbers, which no OSD sees unless the request is split up again. For that case the carrier has a
 * spare sequence number, since the primary remembers the one that it has refused.
 */

enum {
    JOIN_AHEAD =
        2, /* writes that go at once: the primary has the next one when it is done with one */
    JOIN_LEN_MAX = 256 << 10,
};

static struct client_stream *stream_of(const struct client_part *p)
{
    const struct client_handle *h = p->op->handle;

    return &h->lane->streams[mix64(mix64(h->id) + p->object) % CLIENT_STREAMS];
}

static bool continues(const struct client_part *p, const struct client_part *before)
{
    return before != NULL && p->op->handle == before->op->handle && p->object == before->object &&
           p->offset == before->offset + before->len && p->op->reserve == before->op->reserve &&
           p->state == CLIENT_PART_WAITING;
}

/* The lowest name is the one that is sent: a primary may take nothing but the write at our floor. */
static bool has_room_for(const struct client_part *carrier, const struct client_part *p)
{
    return carrier->joint.is_gathering && carrier->state == CLIENT_PART_WAITING &&
           carrier->seq < p->seq && carrier->joint.count < CLIENT_JOINED_MAX &&
           carrier->len + p->len <= JOIN_LEN_MAX && !seq_window_is_full(&p->window->seqs);
}

/* The checksum of a block that they share runs on over the bytes of `p`. */
static void append_crcs(struct client_part *carrier, const struct client_part *p)
{
    uint8_t *end =
        carrier->body + WIRE_OSD_IO_SIZE + 4 * (size_t)wire_pieces(carrier->offset, carrier->len);
    const uint32_t rest = WIRE_BLOCK - p->offset % WIRE_BLOCK;
    const size_t shared = rest < WIRE_BLOCK;

    if (shared)
        put_u32(end - 4, crc32c(get_u32(end - 4), p->data, rest < p->len ? rest : p->len));
    memcpy(end, p->body + WIRE_OSD_IO_SIZE + 4 * shared,
           4 * (wire_pieces(p->offset, p->len) - shared));
}

static void carry(struct client_part *carrier, struct client_part *p)
{
    struct client_joint *j = &carrier->joint;

    MARK(writes_are_joined);
    client_part_checksum(carrier);
    client_part_checksum(p);
    if (j->count == 1) {
        carrier->iovs[0] = (struct iovec){carrier->data, carrier->len};
        j->spare_seq = client_part_new_seq(carrier);
    }
    carrier->iovs[j->count++] = (struct iovec){p->data, p->len};
    append_crcs(carrier, p);
    carrier->len += p->len;
    list_push(&j->carried, &p->joint.link);
    p->client->status.joined_writes_total++;
}

static void stream_wake(const struct client_stream *s)
{
    if (s->last != NULL && s->last->joint.is_gathering)
        loop_wake(s->last->client->loop, &s->last->task);
}

enum client_join client_join_enter(struct client_part *p)
{
    if (p->stream != NULL) {
        p->joint.is_gathering = MUTANT(write_joins_what_was_sent);
        return CLIENT_JOIN_GOES;
    }
    struct client_stream *s = p->stream = stream_of(p);
    const bool follows = continues(p, s->last);

    p->joint = (struct client_joint){.count = 1};
    list_init(&p->joint.carried);
    list_init(&p->joint.link);
    if (follows && has_room_for(s->last, p)) {
        carry(s->last, p);
        return CLIENT_JOIN_IS_CARRIED;
    }
    stream_wake(s);
    p->joint.is_gathering = follows && s->requests >= JOIN_AHEAD && p->len <= JOIN_LEN_MAX / 2;
    s->last = p;
    s->requests++;
    return p->joint.is_gathering ? CLIENT_JOIN_GATHERS : CLIENT_JOIN_GOES;
}

struct client_part *client_join_unload(struct client_part *carrier)
{
    struct client_part *p =
        container_of(list_pop(&carrier->joint.carried), struct client_part, joint.link);

    carrier->joint.count--;
    carrier->len -= p->len;
    p->stream->requests++;
    return p;
}

void client_join_leave(struct client_part *p)
{
    struct client_stream *s = p->stream;

    check(!client_part_carries(p));
    s->requests--;
    if (s->last == p)
        s->last = NULL;
    stream_wake(s);
}
