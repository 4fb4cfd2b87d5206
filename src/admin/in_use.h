/*
 * Checks whether an image is, or may be, in use before it is deleted, renamed or moved to another
 * pool. Also warns of write-back data that a snapshot or export may lack, or that a fence may
 * discard. Pure.
 */

#ifndef ADMIN_IN_USE_H
#define ADMIN_IN_USE_H

#include "meta/problem.h"
#include "meta/map/map_session.h"

/* `clients` is the answer to GET possible-clients. The state checks the sessions again when it acts. */
bool image_is_in_use(const struct map *m, const struct map_image *i, enum session_threat threat,
                     const json_t *clients, char why[PROBLEM_TEXT_MAX]);

/* Only clients of a node's NBD port look an image up again when they reconnect. Does one have it
 * open for writing, or has one lost its connection? */
bool image_has_nbd_writer(const struct map *m, const struct map_image *i);
/* Has such a client opened it by name, or is its node silent? `clients` is as above. */
bool image_is_written_by_name(const struct map *m, const struct map_image *i, const json_t *clients,
                              char why[PROBLEM_TEXT_MAX]);

/* If a snapshot or export of the image may lack stranded write-back data, writes a warning. `i` may be NULL. */
bool image_lacks_writes(const struct map *m, const struct map_image *i,
                        char warning[PROBLEM_TEXT_MAX]);
/* If a fence may discard write-back data, writes a warning. */
bool image_fence_discards(const struct map *m, const struct map_image *i,
                          char warning[PROBLEM_TEXT_MAX]);

#endif /* ADMIN_IN_USE_H */
