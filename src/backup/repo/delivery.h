/*
 * The download pipeline of a read from a repository. It takes changes (chunks and ranges of zeros)
 * in the order of their keys, downloads the chunks in batches, and passes the changes to the
 * reader's callback, the *sink* (read.h). All requests of a batch are started at once, before the
 * previous batch is delivered.
 */

#ifndef BACKUP_REPO_DELIVERY_H
#define BACKUP_REPO_DELIVERY_H

#include "backup/repo/cursor.h"
#include "backup/repo/read.h"

struct delivery;

struct delivery *delivery_open(struct backup_repo *r, const struct backup_sink *sink);
void delivery_close(struct delivery *d); /* finished or not */

int delivery_add_chunk(struct delivery *d, const struct page_entry *chunk, struct problem *p);

/* Extends the last range of zeros, if nothing has come between. */
int delivery_add_zeros(struct delivery *d, uint64_t key, struct problem *p);

/* A chunk or a subtree stays as it is, so no range of zeros may span it. */
void delivery_add_same(struct delivery *d);

/* Enters the cursor's entry. If that is lost and the sink salvages, it delivers the loss and raises the
 * cursor's `from` past it. */
int delivery_enter(struct delivery *d, struct index_cursor *c, struct problem *p);

int delivery_finish(struct delivery *d, struct problem *p);

/* The chunks of an early read (read.h) fit into one batch, so its sink is not needed before the end. These
 * two replace delivery_finish(). */
void delivery_start_early(struct delivery *d);
int delivery_finish_early(struct delivery *d, const struct backup_sink *sink, struct problem *p);

#endif /* BACKUP_REPO_DELIVERY_H */
