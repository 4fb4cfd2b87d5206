/*
 * A table of the addresses that have recently used each API user's token at this node. It tells
 * admin/dependents.h which clients depend on the admin API. Pure.
 */

#ifndef ADMIN_CALLERS_H
#define ADMIN_CALLERS_H

#include <jansson.h>

#include "admin/api/access/user.h"

enum { CALLERS_MAX = 128, CALLERS_KEPT_MS = 10 * 60 * 1000 };

/* Begins as zero. */
struct callers {
    struct caller {
        char user[USER_NAME_MAX];
        uint8_t ip[16];
        uint64_t last_ms; /* 0: unused */
    } rows[CALLERS_MAX];
};

/* A new caller replaces the one that has been silent the longest. */
void callers_note(struct callers *c, const char *user, const uint8_t ip[16], uint64_t now_ms);
/* A new array of {client, user}. */
json_t *callers_list(const struct callers *c, uint64_t now_ms);

#endif /* ADMIN_CALLERS_H */
