/*
 * Snapshots of the image that everybody writes to, taken by any node in the middle of it all, and read
 * again and again through any node until the end.
 *
 * Checked: a snapshot is a read of all registers at one moment between its call and its answer, so
 * it has whatever was answered before, and is a cut; and it never changes. What is said to be empty, or
 * not to have changed since a snapshot, is so, also of the image itself at that moment. Some are deleted: then the
 * layers behind them become one with others (osd/layers/fold.c), which is over in the end.
 */

#ifndef TESTS_SIM_SNAPS_H
#define TESTS_SIM_SNAPS_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct snaps;

struct snaps *snaps_create(struct run *r);
void snaps_free(struct snaps *s);
void snaps_step(struct snaps *s);                /* time passed */
void snaps_lost(struct snaps *s, uint32_t node); /* its process is gone */
void snaps_stop(struct snaps *s);                /* each is read once more */
void snaps_take_last(struct snaps *s);           /* behind snaps_stop(), of a whole cluster; and
                                                    cloned, and deleted */
void snaps_read_all(struct snaps *s);            /* behind snaps_stop(): each is read again */
bool snaps_idle(const struct snaps *s);
void snaps_check(struct snaps *s); /* the histories are complete */

#endif /* TESTS_SIM_SNAPS_H */
