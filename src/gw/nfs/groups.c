#include "gw/nfs/groups.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "io/user_groups.h"

enum {
    USERS_MAX = 4096,
    LOOKUPS_MAX = 16,
    REFRESH_S = 30, /* in the background, so that a busy user never waits */
    VALID_S = 60,
    RETRY_S = 1,
};

struct user {
    struct hash_link by_uid;
    struct list link;
    struct user_groups *lookup; /* NULL: it is idle */
    uint64_t asked_ns, refresh_ns, valid_ns;
    bool is_in_root_group; /* which is not in `gids` */
    size_t gids_len;
    uint8_t gids[4 * FS_MORE_GROUPS_MAX];
};

static void user_free(struct nfs_groups *g, struct list *link)
{
    struct user *u = container_of(link, struct user, link);

    if (u->lookup != NULL)
        user_groups_release(u->lookup);
    hash_remove(&g->by_uid, &u->by_uid);
    free(u);
}

static struct user *user_get(struct nfs_groups *g, uint32_t uid)
{
    struct hash_link *link = hash_find(&g->by_uid, uid);

    if (link != NULL)
        return container_of(link, struct user, by_uid);
    if (g->by_uid.count == USERS_MAX)
        user_free(g, list_pop(&g->idle));
    struct user *u = mem_zalloc(sizeof(*u));
    list_init(&u->link);
    list_push(&g->idle, &u->link);
    hash_insert(&g->by_uid, &u->by_uid, uid);
    return u;
}

static void user_store(struct user *u, const uint32_t *gids, int count)
{
    u->refresh_ns = u->asked_ns + REFRESH_S * NS_PER_S;
    u->valid_ns = u->asked_ns + VALID_S * NS_PER_S;
    u->is_in_root_group = false;
    u->gids_len = 0;
    for (int i = 0; i < count && i < FS_MORE_GROUPS_MAX; i++) {
        if (gids[i] == 0) {
            u->is_in_root_group = true;
        } else {
            put_u32(u->gids + u->gids_len, gids[i]);
            u->gids_len += 4;
        }
    }
}

static void groups_take_results(struct nfs_groups *g)
{
    for (uint32_t left = g->pending_count; left > 0; left--) {
        struct list *link = list_pop(&g->pending);
        struct user *u = container_of(link, struct user, link);
        const uint32_t *gids = NULL;
        const int count = user_groups_poll(u->lookup, &gids);
        list_push(count == -EINPROGRESS ? &g->pending : &g->idle, link);
        if (count == -EINPROGRESS)
            continue;
        if (count >= 0)
            user_store(u, gids, count);
        user_groups_release(u->lookup);
        u->lookup = NULL;
        g->pending_count--;
    }
}

bool nfs_groups_fill(struct nfs_groups *g, struct fs_cred *cred, uint64_t now_ns)
{
    groups_take_results(g);
    struct user *u = user_get(g, cred->uid);
    if (u->lookup == NULL && now_ns >= u->refresh_ns && g->pending_count < LOOKUPS_MAX) {
        u->lookup = user_groups_start(cred->uid);
        u->asked_ns = now_ns;
        u->refresh_ns = now_ns + RETRY_S * NS_PER_S;
        list_remove(&u->link);
        list_push(&g->pending, &u->link);
        g->pending_count++;
    }
    if (now_ns >= u->valid_ns)
        return false;
    cred->groups[0] = 0;
    cred->groups_count = u->is_in_root_group && cred->keeps_root_group;
    cred->more_groups = (struct slice){u->gids, u->gids_len};
    return true;
}

void nfs_groups_init(struct nfs_groups *g)
{
    g->pending_count = 0;
    hash_init(&g->by_uid, 0);
    list_init(&g->idle);
    list_init(&g->pending);
}

void nfs_groups_deinit(struct nfs_groups *g)
{
    struct list *link;

    while ((link = list_pop(&g->idle)) != NULL || (link = list_pop(&g->pending)) != NULL)
        user_free(g, link);
    hash_deinit(&g->by_uid);
}
