/*
 * Allocates slots (blocks of a device) for index pages, and reads and writes those pages.
 *
 * In order of preference, a page gets a slot on the log device after its ring, in a *zone* (an area
 * of the disk that is kept for pages), or among the data. Data must leave a quota of slots to
 * pages, so there is always one (rule T10 in src/store/paged/README.md).
 */

#ifndef STORE_PAGED_PAGES_H
#define STORE_PAGED_PAGES_H

#include "store/tree/page.h"

struct store;

/* Slot PAGES_LOGDEV_FIRST + n is block n of the log device. It is the first of a space row. */
#define PAGES_LOGDEV_FIRST ((uint64_t)7 << 43)

/* ---- I/O ----
 * As the loop's calls: the caller has called loop_op_init(), and done() is a completion. Any number may be in flight. */

/* Only a read of one slot sees what is still in the log device's ring. */
void pages_read(struct store *s, struct loop_op *op, void *buf, uint64_t slot, uint32_t count);
int pages_read_now(struct store *s, void *buf, uint64_t slot); /* blocks; 0 or -EIO */
/* Waits for the lease (S14), and goes through the log device (T6). An error fails the store. */
void pages_write(struct store *s, struct loop_op *op, const void *buf, uint64_t slot,
                 uint32_t count);
/* Makes the completed writes durable, on both devices. An error fails the store. */
void pages_flush(struct store *s, struct loop_op *op);
/* For the store's step, also after a failure: starts or ends what is in store.page_writes. */
void pages_submit(struct store *s);

/* ---- Slots ---- */

/* Only the object tree's pages are in space rows (T5). */
enum page_owner { PAGE_OF_OBJECTS, PAGE_OF_CATALOG /* also space rows and the checkpoint page */ };

/* The quota is free. That takes a moment after migration, until the slots of earlier writes have returned. */
bool pages_are_ready(const struct store *s);
/* A mirror is kept away from its `twin`, which is 0 for a first copy. 0: no slot is free. */
uint64_t pages_allocate(struct store *s, uint64_t twin);
/* The running checkpoint has written (1) or retired (-1) the page, and its mirror. */
void pages_account(struct store *s, enum page_owner owner, const struct tree_address *a, int sign);
/* T7: frees what the last checkpoint retired, a step at a time. True: finished. */
bool pages_release(struct store *s);
/* A start has met a page of the catalog, or the checkpoint page. -EBADMSG: its slot is impossible. */
int pages_found(struct store *s, const struct tree_address *a);

/* T10: what the object tree may be charged: now, and once the ring has its final length. */
uint64_t pages_charge_max(const struct store *s);
uint64_t pages_charge_limit(const struct store *s);

#endif /* STORE_PAGED_PAGES_H */
