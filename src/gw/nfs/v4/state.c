/*
 * A gateway's cache of NFSv4.1 clients, sessions and opens. Any entry may be evicted at any time
 * (README.md, X1).
 *
 * A session ID is signed like a file handle, so any gateway can verify it without a cache entry:
 *
 *    0  u64 client    little-endian
 *    8  u8[3] nonce
 *   11  u8 slots
 *   12  u32 tag       HMAC-SHA256 of the above under the cluster's secret, truncated
 *
 * It grants no access: exports and permissions are checked for each operation.
 */

#include <stdlib.h>

#include "gw/nfs/v4/internal.h"

enum { NONCE_AT = 8, SLOTS_AT = 11, TAG_AT = 12 };

const struct nfs4_channel nfs4_limits = {NFS4_RECORD_MAX, NFS4_RECORD_MAX, NFS4_RECORD_MAX,
                                         NFS4_OPS_MAX, NFS4_SLOTS_MAX};

/* ---- Tables ---- */

static void table_init(struct nfs4_table *t, uint32_t count, size_t size)
{
    pool_init(&t->pool, count, size, sizeof(uint64_t));
    hash_init(&t->ids, 0);
    list_init(&t->entries);
}

static void table_deinit(struct nfs4_table *t)
{
    hash_deinit(&t->ids);
    pool_deinit(&t->pool);
}

static void *table_find(struct nfs4_table *t, uint64_t id)
{
    struct hash_link *link = hash_find(&t->ids, id);

    if (link == NULL)
        return NULL;
    struct nfs4_entry *entry = container_of(link, struct nfs4_entry, by_id);
    list_remove(&entry->link);
    list_push(&t->entries, &entry->link);
    return entry;
}

/* The entry that must go before another is added, or NULL. */
static void *table_victim(const struct nfs4_table *t)
{
    return t->pool.used < t->pool.count ? NULL
                                        : container_of(t->entries.next, struct nfs4_entry, link);
}

static void *table_add(struct nfs4_table *t, uint64_t id)
{
    struct nfs4_entry *entry = pool_get(&t->pool);

    check(entry != NULL);
    memset(entry, 0, t->pool.item_size);
    list_init(&entry->link);
    list_push(&t->entries, &entry->link);
    hash_insert(&t->ids, &entry->by_id, id);
    return entry;
}

static void table_remove(struct nfs4_table *t, struct nfs4_entry *entry)
{
    list_remove(&entry->link);
    hash_remove(&t->ids, &entry->by_id);
    pool_put(&t->pool, entry);
}

/* ---- Clients ---- */

static void session_forget(struct nfs4 *v4, struct nfs4_session *session)
{
    list_remove(&session->link);
    table_remove(&v4->sessions, &session->entry);
}

/* Its entry stays, so that its sessions are not adopted again. */
void nfs4_client_destroy(struct nfs4 *v4, struct nfs4_client *client)
{
    if (client == NULL || client->state == NFS4_DESTROYED)
        return;
    client->state = NFS4_DESTROYED;
    hash_remove(&v4->client_owners, &client->by_owner);
    while (!list_empty(&client->sessions))
        session_forget(v4, container_of(client->sessions.next, struct nfs4_session, link));
}

struct nfs4_client *nfs4_client_add(struct nfs4 *v4, uint64_t id, uint64_t owner)
{
    struct nfs4_client *client = table_victim(&v4->clients);

    if (client != NULL) {
        nfs4_client_destroy(v4, client);
        table_remove(&v4->clients, &client->entry);
    }
    client = table_add(&v4->clients, id);
    client->id = id;
    client->created_ns = loop_now(v4->server->loop);
    client->visit = loop_random_u64(v4->server->loop);
    list_init(&client->sessions);
    hash_insert(&v4->client_owners, &client->by_owner, owner);
    return client;
}

struct nfs4_client *nfs4_client_find(struct nfs4 *v4, uint64_t id)
{
    struct nfs4_client *client = table_find(&v4->clients, id);

    return client != NULL && client->state != NFS4_DESTROYED ? client : NULL;
}

struct nfs4_client *nfs4_client_of_owner(struct nfs4 *v4, uint64_t owner,
                                         enum nfs4_client_state state)
{
    for (struct hash_link *l = hash_find(&v4->client_owners, owner); l != NULL; l = hash_next(l)) {
        struct nfs4_client *client = container_of(l, struct nfs4_client, by_owner);
        if (client->state == state)
            return client;
    }
    return NULL;
}

static struct nfs4_client *client_adopt(struct nfs4 *v4, uint64_t id)
{
    struct nfs4_client *client = table_find(&v4->clients, id);

    if (client == NULL)
        client = nfs4_client_add(v4, id, id); /* its name is unknown */
    if (client->state == NFS4_DESTROYED)
        return NULL;
    client->state = NFS4_CONFIRMED;
    client->is_adopted = client->may_hold_state = true;
    client->visit++;
    return client;
}

/* ---- Sessions ---- */

static uint64_t session_key(const uint8_t id[NFS4_SESSION_SIZE])
{
    return mix64(get_u64(id)) ^ get_u64(id + NONCE_AT);
}

static uint32_t session_tag(struct nfs4 *v4, const uint8_t id[NFS4_SESSION_SIZE])
{
    return (uint32_t)nfs_key_hash(v4->server, "skerry nfs sess", (struct slice){id, TAG_AT});
}

static struct nfs4_session *session_add(struct nfs4 *v4, struct nfs4_client *client,
                                        const uint8_t id[NFS4_SESSION_SIZE])
{
    struct nfs4_session *session = table_victim(&v4->sessions);

    if (session != NULL)
        session_forget(v4, session);
    session = table_add(&v4->sessions, session_key(id));
    session->client = client;
    session->limits = nfs4_limits;
    session->limits.slots = MIN(id[SLOTS_AT], nfs4_limits.slots);
    memcpy(session->id, id, NFS4_SESSION_SIZE);
    list_init(&session->link);
    list_push(&client->sessions, &session->link);
    return session;
}

struct nfs4_session *nfs4_session_create(struct nfs4 *v4, struct nfs4_client *client,
                                         struct nfs4_channel limits)
{
    uint8_t id[NFS4_SESSION_SIZE];

    put_u64(id, client->id);
    loop_random(v4->server->loop, id + NONCE_AT, SLOTS_AT - NONCE_AT);
    id[SLOTS_AT] = (uint8_t)limits.slots;
    put_u32(id + TAG_AT, session_tag(v4, id));
    struct nfs4_session *session = session_add(v4, client, id);
    session->limits = limits;
    return session;
}

struct nfs4_session *nfs4_session_find(struct nfs4 *v4, const uint8_t id[NFS4_SESSION_SIZE])
{
    struct nfs4_session *session = table_find(&v4->sessions, session_key(id));

    if (session != NULL && memcmp(session->id, id, NFS4_SESSION_SIZE) == 0)
        return session->client != NULL ? session : NULL;
    if (get_u32(id + TAG_AT) != session_tag(v4, id))
        return NULL;
    struct nfs4_client *client = client_adopt(v4, get_u64(id));
    return client != NULL ? session_add(v4, client, id) : NULL;
}

void nfs4_session_destroy(struct nfs4_session *session)
{
    list_remove(&session->link);
    session->client = NULL;
}

/* ---- Opens ---- */

struct nfs4_open *nfs4_open_add(struct nfs4 *v4, uint64_t id, uint64_t owner)
{
    struct nfs4_open *open = table_victim(&v4->opens);

    if (open != NULL)
        nfs4_open_forget(v4, open);
    open = table_add(&v4->opens, id);
    open->stateid = (struct nfs4_stateid){.volume = NFS4_OPEN_STATE, .id = id};
    hash_insert(&v4->open_owners, &open->by_owner, owner);
    return open;
}

struct nfs4_open *nfs4_open_find(struct nfs4 *v4, uint64_t id)
{
    return table_find(&v4->opens, id);
}

struct nfs4_open *nfs4_open_of_owner(struct nfs4 *v4, uint64_t owner)
{
    struct hash_link *link = hash_find(&v4->open_owners, owner);

    return link != NULL ? container_of(link, struct nfs4_open, by_owner) : NULL;
}

void nfs4_open_forget(struct nfs4 *v4, struct nfs4_open *open)
{
    hash_remove(&v4->open_owners, &open->by_owner);
    table_remove(&v4->opens, &open->entry);
}

/* ---- All of it ---- */

struct nfs4 *nfs4_create(struct nfs_server *server, uint32_t sharers)
{
    struct nfs4 *v4 = mem_zalloc(sizeof(*v4));

    v4->server = server;
    pool_init(&v4->compounds, server->calls_pool.count, sizeof(struct nfs4_compound), 64);
    table_init(&v4->clients, NFS4_CLIENTS_MAX, sizeof(struct nfs4_client));
    table_init(&v4->sessions, NFS4_SESSIONS_MAX, sizeof(struct nfs4_session));
    table_init(&v4->opens, NFS4_OPENS_MAX / sharers, sizeof(struct nfs4_open));
    hash_init(&v4->client_owners, 0);
    hash_init(&v4->open_owners, 0);
    v4->leases = nfs4_leases_create(v4);
    return v4;
}

void nfs4_stop(struct nfs4 *v4)
{
    nfs4_leases_stop(v4->leases);
}

void nfs4_free(struct nfs4 *v4)
{
    nfs4_leases_free(v4->leases);
    hash_deinit(&v4->open_owners);
    hash_deinit(&v4->client_owners);
    table_deinit(&v4->opens);
    table_deinit(&v4->sessions);
    table_deinit(&v4->clients);
    pool_deinit(&v4->compounds);
    free(v4);
}
