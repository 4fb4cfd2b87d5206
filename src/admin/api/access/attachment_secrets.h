/*
 * Reads the DH-HMAC-CHAP secrets from a request to attach an NVMe host. They are sealed (encrypted,
 * see net/seal.h) at once, and never shown.
 */

#ifndef ADMIN_API_ATTACHMENT_SECRETS_H
#define ADMIN_API_ATTACHMENT_SECRETS_H

#include "meta/problem.h"
#include "meta/command.h"

struct admin_op;

struct attachment_secrets {
    bool clears;
    char host[MAP_SECRET_SIZE], controller[MAP_SECRET_SIZE]; /* sealed, or empty */
};

/* Reads the body. `nqn` is empty for other hosts. */
int attachment_take_secrets(const struct admin_op *op, const char *nqn,
                            struct attachment_secrets *out, struct problem *p);

/* The command that attaches as `a` says, and changes the secrets, if there is anything to change. It points into both. */
struct meta_command attachment_with_secrets(const struct meta_image_attach *a,
                                            const struct attachment_secrets *secrets);

#endif /* ADMIN_API_ATTACHMENT_SECRETS_H */
