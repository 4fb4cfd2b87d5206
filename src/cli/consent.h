/* For commands that always need --yes or --confirm, because their purpose is to destroy data. */

#ifndef CLI_CONSENT_H
#define CLI_CONSENT_H

#include "cli/cli.h"

bool cli_is_confirmed(const struct cli *c);

/*
 * Sets the problem that asks for confirmation, with the loss that the cluster describes for this
 * request (admin/consent.h). If it describes none, the message is `fallback`. Returns -1.
 */
int cli_ask_for_consent(const struct cli *c, const char *route, const char *name,
                        const char *fallback, struct problem *p);

#endif /* CLI_CONSENT_H */
