/*
 * Resolves the name of the image, snapshot or volume that a request is about to its reference:
 * "id:N", which is never reused (meta/ref.h). A name, however, can be reused while a change waits:
 *
 * 1. When the request arrives, the node notes what each name refers to in the map that it has.
 * 2. The node catches up with the leader. If a name now refers to something else, nobody can tell
 *    which the sender meant: the node may have been cut off, or only behind the node that the
 *    sender used last. A route that destroys data is then refused. Other routes are refused only
 *    if the wait was long.
 * 3. From then on only the reference is used, also in the Raft command.
 */

#ifndef ADMIN_SUBJECT_H
#define ADMIN_SUBJECT_H

#include "meta/ref.h"

/* Each writes the reference and returns the id of the image behind it, or only returns 0. */
uint64_t subject_find_image(const struct map *m, const char *name, char ref[REF_MAX]);
uint64_t subject_find_snapshot(const struct map *m, const char *name, char ref[REF_MAX]);
uint64_t subject_find_volume(const struct map *m, const char *name, char ref[REF_MAX]);
uint64_t subject_find_trashed(const struct map *m, const char *name, char ref[REF_MAX]);

struct admin_op;

void subject_note(struct admin_op *op);

/* False: the request is answered, or will start again. */
bool subject_pin(struct admin_op *op);

/* What to use for a name from the request. If nothing had the name, nothing will ever have this
 * reference. */
const char *subject_ref(const struct admin_op *op, const char *name);

/* A refusal may quote such a reference: puts the sender's name in its place. */
void subject_restore_name(const struct admin_op *op, char *message, size_t size);

#endif /* ADMIN_SUBJECT_H */
