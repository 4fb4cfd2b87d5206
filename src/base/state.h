/*
 * Transition tables for state machines. For each state, a table lists the states that may follow
 * it. Any other transition is a bug:
 *
 *     static const uint32_t slot_moves[] = {
 *         [SLOT_FREE] = TO(SLOT_SHAKING),
 *         [SLOT_SHAKING] = TO(SLOT_LENT) | TO(SLOT_CLOSING),
 *         ...
 *     };
 *
 *     static void slot_move(struct slot *s, enum slot_state next)
 *     {
 *         check(state_may_move(slot_moves, s->state, next));
 *         s->state = next;
 *     }
 */

#ifndef BASE_STATE_H
#define BASE_STATE_H

#include <stdbool.h>
#include <stdint.h>

#define TO(state) (1u << (state))

static inline bool state_may_move(const uint32_t *moves, uint32_t state, uint32_t next)
{
    return (moves[state] & TO(next)) != 0;
}

#endif /* BASE_STATE_H */
