/*
 * Looks up a user's groups in this host's name service without making the caller wait. A directory
 * server can block for minutes, so each lookup runs on a detached thread, as in lookup.h.
 */

#ifndef IO_USER_GROUPS_H
#define IO_USER_GROUPS_H

#include <stdint.h>

enum { USER_GROUPS_MAX = 1024 };

/* The lookup itself, for a thread that may block. Its result is that of user_groups_poll(). */
int user_groups_read(uint32_t uid, uint32_t gids[USER_GROUPS_MAX]);

struct user_groups;

struct user_groups *user_groups_start(uint32_t uid);

/* How many groups there are, 0 for an unknown user; -EINPROGRESS; -EIO: the name service failed.
 * *gids is valid until user_groups_release(). */
int user_groups_poll(struct user_groups *g, const uint32_t **gids);

void user_groups_release(struct user_groups *g); /* also while it runs */

#endif /* IO_USER_GROUPS_H */
