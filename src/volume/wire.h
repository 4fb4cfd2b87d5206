/*
 * Between gateways and the owner of a volume: endpoint NET_VOLUMES/node.
 *
 * VOLUMES_REQUEST has the body
 *    0 u32 volume    4 u32 ticket, low half    8 u64 client   16 u64 id   24 u64 floor
 *   32 u8 changes   33 u8 flags               34 u16 level    36 u32 ticket, high half
 *   40 the request: fs_request_encode() or bucket_request_encode()
 *
 * The ids of a client rise, and it has done with all below the floor; or the floor is 0 (db.h).
 * With a floor and without `changes`, no reply is kept: the request may be done again, but not
 * below the floor. Without a request, `ticket` is the number of tickets (ticket.h) that are wanted,
 * and the answer's data is the first of them, a u64. Answer: body = u32 image epoch of the owner;
 * data = the reply, encoded likewise.
 *
 * `level` is the feature level in the gateway's map. An owner whose map is behind it answers -EAGAIN.
 *
 * Flag 2, from level 6: the gateway's map is in doubt, so the owner's read lease does not count (V3).
 *
 * A request with flag 1 belongs to a WRITE to a file, and has no ticket. At 4 it has `write`: which of the
 * WRITEs of the gateway that `client` stands for. At 36 it says for how many ms the connection has
 * existed by which the WRITE came. FS_WRITE_CHECK begins the WRITE, and its answer has two more u32
 * after the epoch, in ms and with UINT32_MAX for none: writes_copy_ago() and writes_known_ago().
 * Any other request ends it.
 *
 * Status: 0; -EAGAIN: not now, or not here: try again, under the same id; -EPROTO: it is not a
 * request; -ECANCELED: its id is below a floor that was given before, or its contents were begun before a rollback;
 * -EINPROGRESS: a check with an id needs another step (reader.h).
 * A check of a database that cannot be read gets an error for which damage_explains() holds.
 */

#ifndef VOLUME_WIRE_H
#define VOLUME_WIRE_H

#include <stdbool.h>

#include "base/bytes.h"

enum { VOLUMES_REQUEST = 150, VOLUMES_HEAD = 40 };
enum { VOLUMES_OF_WRITE = 1, VOLUMES_NEEDS_PROOF = 2 };

struct volumes_head {
    uint32_t volume;
    uint64_t client, id, floor, ticket;
    bool changes, needs_proof;
    uint16_t level;
    uint32_t write, age_ms; /* write 0: it is of none */
};

static inline void volumes_head_put(uint8_t *p, const struct volumes_head *h)
{
    const bool is_of_write = h->write != 0;

    memset(p, 0, VOLUMES_HEAD);
    put_u32(p, h->volume);
    put_u32(p + 4, is_of_write ? h->write : (uint32_t)h->ticket);
    put_u64(p + 8, h->client);
    put_u64(p + 16, h->id);
    put_u64(p + 24, h->floor);
    p[32] = h->changes;
    p[33] = (is_of_write ? VOLUMES_OF_WRITE : 0) | (h->needs_proof ? VOLUMES_NEEDS_PROOF : 0);
    put_u16(p + 34, h->level);
    put_u32(p + 36, is_of_write ? h->age_ms : (uint32_t)(h->ticket >> 32));
}

static inline void volumes_head_get(const uint8_t *p, struct volumes_head *h)
{
    const bool is_of_write = (p[33] & VOLUMES_OF_WRITE) != 0;
    const uint32_t low = get_u32(p + 4), high = get_u32(p + 36);

    *h = (struct volumes_head){.volume = get_u32(p),
                               .client = get_u64(p + 8),
                               .id = get_u64(p + 16),
                               .floor = get_u64(p + 24),
                               .ticket = is_of_write ? 0 : low | (uint64_t)high << 32,
                               .changes = p[32] != 0,
                               .needs_proof = (p[33] & VOLUMES_NEEDS_PROOF) != 0,
                               .level = get_u16(p + 34),
                               .write = is_of_write ? low : 0,
                               .age_ms = is_of_write ? high : 0};
}

#endif /* VOLUME_WIRE_H */
