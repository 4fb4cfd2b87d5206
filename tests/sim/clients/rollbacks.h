/*
 * An image of its own that goes back to earlier snapshots while everybody writes to it, and grows.
 *
 * An *era* lasts from one rollback to the next. Which era an operation belongs to, the image epoch
 * says that it went by. Checked: each era is a linearizable history that begins with what the
 * snapshot had, so nothing of one era is seen in another; when a rollback has been answered,
 * operations of older eras are over; a snapshot has what was there at one moment of its era.
 */

#ifndef TESTS_SIM_ROLLBACKS_H
#define TESTS_SIM_ROLLBACKS_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct rollbacks;

struct rollbacks *rollbacks_create(struct run *r);
void rollbacks_free(struct rollbacks *b);
void rollbacks_start(struct rollbacks *b, uint32_t node);
void rollbacks_lost(struct rollbacks *b, uint32_t node); /* its process is gone */
void rollbacks_step(struct rollbacks *b);                /* time passed */
void rollbacks_stop(struct rollbacks *b); /* nothing new; what is under way goes on */
bool rollbacks_idle(const struct rollbacks *b);
void rollbacks_go_back(struct rollbacks *b); /* behind rollbacks_stop(), of a whole cluster */
void rollbacks_read_all(struct rollbacks *b, uint32_t node); /* behind rollbacks_stop() */
void rollbacks_check(struct rollbacks *b);

#endif /* TESTS_SIM_ROLLBACKS_H */
