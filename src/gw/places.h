/*
 * Tracks a server's connection slots, called *places*, and finds the connection to evict when they
 * run out.
 *
 * Each connection has a place. It is `idle` while it keeps the server waiting, and only then can it
 * be evicted. Over the total limit, the victim is the connection that has been idle longest; over
 * an address's limit, one from that address. The server defines what "idle" means, and when it is
 * too early to evict.
 *
 * Pure: no clock, no socket. Threading: the caller serializes access; http_guests.c uses a lock.
 */

#ifndef GW_PLACES_H
#define GW_PLACES_H

#include <stdint.h>

#include "base/list.h"

struct places {
    struct list all;
    struct list idle; /* in the order in which they became it */
    uint32_t count;
    uint32_t address_max; /* for an address, of IPv6 a network of 64 bits. Not of unix sockets */
};

struct place {
    struct list link;      /* in places.all */
    struct list idle_link; /* in places.idle */
    uint8_t address[16];
    bool has_address;
};

void places_init(struct places *p, uint32_t address_max);

/* `ip`: as in struct loop_addr, all zero for who has none. It begins as idle. */
void place_enter(struct places *p, struct place *place, const uint8_t ip[16]);
void place_leave(struct places *p, struct place *place);

void place_set_idle(struct places *p, struct place *place); /* since now */
void place_set_busy(struct place *place);

struct place *places_first_idle(const struct places *p); /* NULL: all are busy */

/* After `newest` has come: does its address have too many? */
bool places_address_is_full(const struct places *p, const struct place *newest);
/* The one that is idle for the longest time; NULL: none is. */
struct place *places_first_idle_of_address(const struct places *p, const struct place *like);

#endif /* GW_PLACES_H */
