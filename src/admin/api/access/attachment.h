/*
 * A check and error messages for attaching an image to a host. The admin API shares them with
 * `skerry map --attach`, which works without the API.
 */

#ifndef ADMIN_API_ATTACHMENT_H
#define ADMIN_API_ATTACHMENT_H

#include "meta/problem.h"
#include "meta/command.h"

struct admin_op;

/* Reads the body's "host". An NVMe host leaves `host` zero, and any other leaves `nqn` alone. */
bool attachment_parse_host(const struct admin_op *op, struct map_host *host, char nqn[MAP_NQN_MAX],
                           struct problem *p);

/* True: this attach would close the image while a client may still be writing to it. */
bool attachment_may_disturb_writer(const struct map *m, const struct map_image *i,
                                   const struct meta_image_attach *a);

/* Explains why an attach, detach or close was refused. False: the reason is not specific to them. */
bool attachment_explain_refusal(const struct meta_result *r, const char *image, struct problem *p);

#endif /* ADMIN_API_ATTACHMENT_H */
