/*
 * Finds the *bystanders* of an image's first rule: the clients that have the image open without any
 * rule, and that the new one does not name. The rule restricts the image, which disconnects them.
 *
 * They are read from the sessions, which record a client's host, but neither its user nor its key.
 * So a rule for a user or a key names none of them. Pure.
 */

#ifndef ADMIN_BYSTANDERS_H
#define ADMIN_BYSTANDERS_H

#include "meta/args/rule.h"
#include "meta/consent.h"
#include "meta/problem.h"

enum { BYSTANDERS_MAX = META_RULES_BATCH_MAX - 1 }; /* one command holds them and the rule */

struct bystanders {
    struct map_rule grants[BYSTANDERS_MAX]; /* a kept grant for each address */
    uint32_t count;
    bool has_more;
    bool opens_port; /* some grant would admit NBD clients that are refused now */
};

void bystanders_find(const struct map *m, const struct map_rule *rule, struct bystanders *out);

/* `text` names them, since a loss has space for only a few. */
void bystanders_describe(const struct bystanders *b, const char *image, struct consent_loss *loss,
                         char text[PROBLEM_TEXT_MAX]);

#endif /* ADMIN_BYSTANDERS_H */
