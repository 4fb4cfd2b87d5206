#include "io/user_groups.h"

#include <errno.h>
#include <grp.h>
#include <pthread.h>
#include <pwd.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/pool.h"

enum { ENTRY_SIZE = 16 << 10 };

struct user_groups {
    atomic_int holders; /* the caller, and the thread until it has written the result */
    uint32_t uid;
    int result;
    uint32_t gids[USER_GROUPS_MAX];
};

int user_groups_read(uint32_t uid, uint32_t gids[USER_GROUPS_MAX])
{
    struct passwd entry, *found = NULL;
    char text[ENTRY_SIZE];
    int count = USER_GROUPS_MAX;
    const int error = getpwuid_r(uid, &entry, text, sizeof(text), &found);

    if (found == NULL)
        return error == 0 || error == ENOENT || error == ESRCH ? 0 : -EIO;
    return getgrouplist(entry.pw_name, entry.pw_gid, gids, &count) < 0 ? USER_GROUPS_MAX : count;
}

static void *user_groups_run(void *arg)
{
    struct user_groups *g = arg;

    g->result = user_groups_read(g->uid, g->gids);
    user_groups_release(g);
    return NULL;
}

struct user_groups *user_groups_start(uint32_t uid)
{
    struct user_groups *g = mem_zalloc(sizeof(*g));
    pthread_t thread;

    g->uid = uid;
    atomic_init(&g->holders, 2);
    if (pthread_create(&thread, NULL, user_groups_run, g) == 0) {
        pthread_detach(thread);
    } else {
        g->result = -EIO;
        atomic_store(&g->holders, 1);
    }
    return g;
}

int user_groups_poll(struct user_groups *g, const uint32_t **gids)
{
    *gids = g->gids;
    return atomic_load(&g->holders) == 1 ? g->result : -EINPROGRESS;
}

void user_groups_release(struct user_groups *g)
{
    if (atomic_fetch_sub(&g->holders, 1) == 1)
        free(g);
}
