/*
 * How a request previews and confirms the loss of data (meta/consent.h). A route takes part by having
 * `.query = consent_fields`. admin_submit() then adds the request's consent to its command, and answers
 * if the state refuses for the lack of it. The handler needs no code.
 */

#ifndef ADMIN_CONSENT_H
#define ADMIN_CONSENT_H

#include "admin/field.h"
#include "meta/problem.h"

#define CONSENT_ACTION "add --yes to confirm, or --confirm %s to accept no other loss"

struct admin_op;

extern const struct field consent_fields[];

/* Sets op->consent from the query. False, with the problem, if that asks for what the route cannot do. */
bool admin_take_consent(struct admin_op *op, struct problem *p);

/* Answers a preview, or refuses a change that lacks consent. `text` is empty if nothing would be lost. */
void admin_answer_loss(struct admin_op *op, const char *text, uint64_t code);

/* Adds the consent to op->u.call.command. False: the request is answered instead. */
bool admin_add_consent(struct admin_op *op);

#endif /* ADMIN_CONSENT_H */
