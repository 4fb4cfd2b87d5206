/*
 * What to tell a user about a refused command: one table gives the cause and the next step for each
 * reason (reason.h).
 *
 * Pure. Threading: any.
 */

#ifndef META_ADVICE_H
#define META_ADVICE_H

#include "meta/problem.h"

/* What the refused request was about. The advice quotes these. */
struct advice_subject {
    const char *noun;  /* as in `skerry NOUN list` */
    const char *name;  /* as the request gave it */
    const char *image; /* the image or "volume:NAME" that the command acts on; else like `name` */
};

/* Sets the problem's `why` and `action`. False: the table has no advice for this reason. */
bool advice_give(struct problem *p, enum reason reason, const struct advice_subject *subject);

/* The noun of what does not exist, if this reason says that something is missing. Otherwise NULL. */
const char *advice_missing_noun(enum reason reason);

#endif /* META_ADVICE_H */
