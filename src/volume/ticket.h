/*
 * A *ticket* is a number that an S3 change gets when it begins. Tickets show which of two changes
 * began first, through whichever gateways and however late they arrive (README.md, B6).
 *
 * A volume's owner (the node that runs its database) issues them from memory, in increasing order.
 * Below the sign bit, 24 bits hold that owner's image epoch, and the lower 39 bits a counter. So a
 * ticket is never negative, and the next owner's tickets are higher. 0 means no ticket.
 */

#ifndef VOLUME_TICKET_H
#define VOLUME_TICKET_H

#include <stdbool.h>
#include <stdint.h>

enum { TICKET_EPOCH_SHIFT = 39 };

/* With this bit, we only know that the change began after this ticket was given out. */
#define TICKET_AT_LEAST (UINT64_C(1) << 63)

static inline uint64_t ticket_of_epoch(uint32_t epoch)
{
    return (uint64_t)(epoch & 0xffffff) << TICKET_EPOCH_SHIFT;
}

static inline bool ticket_is_of_same_owner(uint64_t a, uint64_t b)
{
    return a >> TICKET_EPOCH_SHIFT == b >> TICKET_EPOCH_SHIFT;
}

#endif /* VOLUME_TICKET_H */
