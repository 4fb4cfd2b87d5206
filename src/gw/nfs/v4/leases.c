/*
 * Forwards the lease renewals of NFSv4.1 clients to the volumes.
 *
 * A client renews its lease at a gateway, but the volumes' owners (the nodes that run their databases)
 * keep its locks and opens. A gateway that has taken the client over from another cannot know
 * which volumes have its locks. So a periodic *round* tells every volume which clients were active
 * since the last round, among those that the volume is exported to. A client that reaches any
 * gateway thus keeps its locks (README.md, X5).
 */

#include <stdlib.h>

#include "gw/nfs/v4/internal.h"

enum {
    ROUND_MS = 5000,
    STEP_MS = 50, /* a round is spread out, so that it holds up no request */
    STEP_VOLUMES = 16,
    BATCH_MAX = FS_LINK_MAX / sizeof(uint64_t), /* clients in one request */
    PENDING_MAX = 32,                           /* requests that wait for one volume */
    MESSAGE_SIZE = 2048,                        /* a request without its clients, and its reply */
};

struct member {
    uint64_t client;
    struct loop_addr address;
    bool has_restarted;
};

struct notice {
    struct nfs4_leases *leases;
    struct list link; /* in leases.pending, then in leases.finished */
    struct hash_link by_volume;
    struct nfs_meta meta;
    uint8_t memory[]; /* the clients, then meta.memory */
};

struct nfs4_leases {
    struct nfs4 *v4;
    struct loop_timer timer;
    bool is_running, is_stopped;
    uint64_t round_ns;
    uint64_t volume; /* the last that this round has told; 0: between rounds */
    struct member *members;
    uint32_t members_count;
    struct list pending, finished;
    struct hash volumes; /* of what is pending */
};

/* ---- Telling a volume ---- */

static void notice_on_done(struct nfs_meta *m)
{
    struct notice *n = container_of(m, struct notice, meta);

    hash_remove(&n->leases->volumes, &n->by_volume);
    list_remove(&n->link);
    list_push(&n->leases->finished, &n->link);
}

static void notices_free(struct list *notices)
{
    struct list *next;

    for (struct list *pos = notices->next; pos != notices; pos = next) {
        next = pos->next;
        free(container_of(pos, struct notice, link));
    }
    list_init(notices);
}

static bool volume_is_stuck(const struct nfs4_leases *l)
{
    uint32_t count = 0;

    for (struct hash_link *link = hash_find(&l->volumes, l->volume); link != NULL;
         link = hash_next(link))
        count++;
    return count >= PENDING_MAX;
}

static void notice_send(struct nfs4_leases *l, enum fs_op op, uint64_t client, struct slice clients)
{
    struct nfs_backend *b = l->v4->server->backend;
    struct notice *n = mem_zalloc(sizeof(*n) + 2 * clients.len + MESSAGE_SIZE);

    n->leases = l;
    memcpy(n->memory, clients.base, clients.len);
    n->meta = (struct nfs_meta){
        .volume = l->volume,
        .request = {.op = op,
                    .file = FS_ROOT,
                    .text = {n->memory, clients.len},
                    .lock = {.client = client}},
        .changes = op == FS_LOCK_REVOKE,
        .memory = n->memory + clients.len,
        .memory_size = (uint32_t)clients.len + MESSAGE_SIZE,
        .done = notice_on_done,
    };
    list_init(&n->link);
    list_push(&l->pending, &n->link);
    hash_insert(&l->volumes, &n->by_volume, l->volume);
    b->ask(b, &n->meta);
}

static void volume_tell(struct nfs4_leases *l)
{
    struct nfs_backend *b = l->v4->server->backend;
    uint8_t batch[BATCH_MAX * sizeof(uint64_t)];
    struct nfs_export export;
    size_t len = 0;

    for (const struct member *m = l->members; m < l->members + l->members_count; m++) {
        if (b->find_export(b, l->volume, &m->address, &export) != 0)
            continue;
        if (!m->has_restarted) {
            put_u64(batch + len, m->client);
            len += sizeof(uint64_t);
        } else if (!volume_is_stuck(l)) { /* otherwise its lease runs out */
            notice_send(l, FS_LOCK_REVOKE, m->client, (struct slice){"", 0});
        }
        if (len == sizeof(batch)) {
            notice_send(l, FS_LOCK_RENEW, 0, (struct slice){batch, len});
            len = 0;
        }
    }
    if (len > 0)
        notice_send(l, FS_LOCK_RENEW, 0, (struct slice){batch, len});
}

/* ---- Rounds ---- */

/* A client whose requests wait for the cluster may have no free slot to renew its lease with. */
static void round_add_waiting(struct nfs4_leases *l)
{
    list_for_each (pos, &l->v4->server->conns) {
        const struct nfs_conn *conn = container_of(pos, struct nfs_conn, link);
        if (conn->state != NFS_CONN_OPEN ||
            (conn->ops_count == 0 && conn->blocked == NULL && !nfs_accounts_have_dropped(conn)))
            continue;
        struct nfs4_client *client = nfs4_client_find(l->v4, conn->v4_client);
        if (client != NULL)
            nfs4_leases_note(l, client);
    }
}

static void round_begin(struct nfs4_leases *l)
{
    const struct nfs4_table *clients = &l->v4->clients;

    round_add_waiting(l);
    l->round_ns = loop_now(l->v4->server->loop);
    l->members = mem_realloc(l->members, clients->pool.used * sizeof(*l->members));
    l->members_count = 0;
    list_for_each (pos, &clients->entries) {
        struct nfs4_client *client = container_of(pos, struct nfs4_client, entry.link);
        if (client->is_due)
            l->members[l->members_count++] =
                (struct member){client->id, client->address, client->has_restarted};
        client->is_due = false;
    }
}

/* False: the round is over. */
static bool round_step(struct nfs4_leases *l)
{
    struct nfs_backend *b = l->v4->server->backend;
    char name[META_NAME_MAX];

    for (int i = 0; i < STEP_VOLUMES; i++) {
        if (l->members_count == 0 || !b->next(b, &l->volume, name)) {
            l->volume = 0;
            return false;
        }
        if (!volume_is_stuck(l))
            volume_tell(l);
    }
    return true;
}

static void leases_on_timer(struct loop_timer *timer)
{
    struct nfs4_leases *l = container_of(timer, struct nfs4_leases, timer);
    struct loop *loop = l->v4->server->loop;

    notices_free(&l->finished);
    if (l->volume == 0)
        round_begin(l);
    loop_timer_start(loop, timer,
                     round_step(l) ? loop_now(loop) + STEP_MS * NS_PER_MS
                                   : l->round_ns + ROUND_MS * NS_PER_MS);
}

void nfs4_leases_note(struct nfs4_leases *l, struct nfs4_client *client)
{
    struct loop *loop = l->v4->server->loop;

    client->is_due = client->may_hold_state;
    if (!client->is_due || l->is_running || l->is_stopped)
        return;
    l->is_running = true;
    loop_timer_start(loop, &l->timer, loop_now(loop));
}

struct nfs4_leases *nfs4_leases_create(struct nfs4 *v4)
{
    struct nfs4_leases *l = mem_zalloc(sizeof(*l));

    l->v4 = v4;
    loop_timer_init(&l->timer, leases_on_timer);
    list_init(&l->pending);
    list_init(&l->finished);
    hash_init(&l->volumes, 0);
    return l;
}

void nfs4_leases_stop(struct nfs4_leases *l)
{
    l->is_stopped = true;
    loop_timer_stop(l->v4->server->loop, &l->timer);
}

void nfs4_leases_free(struct nfs4_leases *l)
{
    notices_free(&l->pending);
    notices_free(&l->finished);
    hash_deinit(&l->volumes);
    free(l->members);
    free(l);
}
