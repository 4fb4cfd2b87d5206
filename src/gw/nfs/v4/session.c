/* The operations on client IDs and sessions (RFC 8881, 18.34 to 18.37, 18.46, 18.50 and 18.51). */

#include "gw/nfs/v4/internal.h"

#define EXCHANGE_NON_PNFS  0x00010000U
#define EXCHANGE_UPDATE    0x40000000U
#define EXCHANGE_CONFIRMED 0x80000000U
#define EXCHANGE_FLAGS     0x40070103U /* all that a client may send, … */
#define EXCHANGE_FENCE_OPS 0x00000004U /* … and in version 4.2 this; we do not grant it */

enum {
    SESSION_FLAGS = 7,
    RECORD_MIN = 80, /* bytes of a lone SEQUENCE */
    CHANNEL_FORE = 1,
    CHANNEL_FORE_OR_BOTH = 3,
};

/* Never 0. */
static uint64_t connection_id(const struct nfs4_compound *c)
{
    return (c->call->conn->client_id ^ c->call->conn->began_ns) | 1;
}

/* ---- Client IDs ---- */

/* Each address of each gateway is a server of its own. Linux sends all mounts of one server to the
 * address of the first, and they would not follow a floating address when that moves. */
static uint64_t server_id(const struct nfs4_compound *c)
{
    if (c->v4->instance == 0)
        c->v4->instance = loop_random_u64(c->v4->server->loop);
    return c->v4->instance ^ nfs_client_id(c->v4->server, &c->call->conn->local);
}

/* A name counts only with the host that it comes from, so that hosts with one name, or a host's
 * unprivileged users, do not end each other's sessions. */
static uint64_t owner_key(const struct nfs4_compound *c)
{
    const struct nfs_conn *conn = c->call->conn;

    return nfs_key_hash(conn->server, "skerry nfs name", c->op.owner) ^ conn->host_id ^
           server_id(c) ^ (conn->address.port < NFS_PORT_PRIVILEGED);
}

static enum nfs4_status exchange_put(struct nfs4_compound *c, const struct nfs4_client *client)
{
    const uint64_t server = server_id(c);

    xdr_put_u64(c->out, client->id);
    xdr_put_u32(c->out, client->sequence + 1);
    xdr_put_u32(c->out,
                EXCHANGE_NON_PNFS | (client->state == NFS4_CONFIRMED ? EXCHANGE_CONFIRMED : 0));
    xdr_put_u32(c->out, 0); /* no state protection */
    xdr_put_u64(c->out, 0); /* the server's owner: minor and major ID */
    xdr_put_opaque(c->out, &server, sizeof(server));
    xdr_put_opaque(c->out, &server, sizeof(server)); /* its scope */
    xdr_put_u32(c->out, 0);                          /* no implementation ID */
    return NFS4_OK;
}

static enum nfs4_status exchange_update(struct nfs4_compound *c, const struct nfs4_client *client)
{
    if (client == NULL)
        return NFS4ERR_NOENT;
    if (client->uid != c->call->rpc.cred.uid)
        return NFS4ERR_PERM;
    return client->verifier == c->op.verifier ? exchange_put(c, client) : NFS4ERR_NOT_SAME;
}

enum nfs4_status nfs4_exchange_id(struct nfs4_compound *c)
{
    const uint64_t owner = owner_key(c);
    const uint32_t uid = c->call->rpc.cred.uid;
    struct nfs4_client *client = nfs4_client_of_owner(c->v4, owner, NFS4_CONFIRMED);

    if ((c->op.flags & ~(EXCHANGE_FLAGS | (c->minor_version >= 2 ? EXCHANGE_FENCE_OPS : 0))) != 0)
        return NFS4ERR_INVAL;
    if ((c->op.flags & EXCHANGE_UPDATE) != 0)
        return exchange_update(c, client);
    if (client != NULL && client->uid != uid) {
        if (!list_empty(&client->sessions))
            return NFS4ERR_CLID_INUSE;
        nfs4_client_destroy(c->v4, client);
    } else if (client != NULL && client->verifier == c->op.verifier) {
        return exchange_put(c, client);
    }
    nfs4_client_destroy(c->v4, nfs4_client_of_owner(c->v4, owner, NFS4_UNCONFIRMED));
    client = nfs4_client_add(c->v4, loop_random_u64(c->v4->server->loop) | 1, owner);
    client->uid = uid;
    client->verifier = c->op.verifier;
    client->name_len = (uint32_t)MIN(c->op.owner.len, sizeof(client->name));
    memcpy(client->name, c->op.owner.base, client->name_len);
    return exchange_put(c, client);
}

/* An earlier client ID under the same name is from before a reboot. */
static enum nfs4_status client_confirm(struct nfs4_compound *c, struct nfs4_client *client)
{
    struct nfs4_client *old = nfs4_client_of_owner(c->v4, client->by_owner.key, NFS4_CONFIRMED);

    if (loop_now(c->v4->server->loop) - client->created_ns > NFS4_LEASE_S * NS_PER_S)
        return NFS4ERR_STALE_CLIENTID;
    if (client->uid != c->call->rpc.cred.uid)
        return NFS4ERR_CLID_INUSE;
    if (old != NULL) {
        old->has_restarted = true;
        nfs4_leases_note(c->v4->leases, old);
        nfs4_client_destroy(c->v4, old);
    }
    client->state = NFS4_CONFIRMED;
    return NFS4_OK;
}

enum nfs4_status nfs4_destroy_clientid(struct nfs4_compound *c)
{
    struct nfs4_client *client = nfs4_client_find(c->v4, c->op.client);

    if (client == NULL)
        return NFS4ERR_STALE_CLIENTID;
    if (!list_empty(&client->sessions))
        return NFS4ERR_CLIENTID_BUSY;
    nfs4_client_destroy(c->v4, client);
    return NFS4_OK;
}

/* There is never anything to reclaim, since locks outlive gateways and owners. */
enum nfs4_status nfs4_reclaim_complete(struct nfs4_compound *c)
{
    struct nfs4_client *client = nfs4_client_find(c->v4, c->client);
    const bool is_for_one_volume = c->op.flags != 0;

    if (is_for_one_volume)
        return c->current.file != 0 ? NFS4_OK : NFS4ERR_NOFILEHANDLE;
    if (client == NULL)
        return NFS4_OK;
    if (client->has_reclaimed && client->reclaim_operation != nfs4_operation_id(c))
        return NFS4ERR_COMPLETE_ALREADY;
    client->has_reclaimed = true;
    client->reclaim_operation = nfs4_operation_id(c);
    return NFS4_OK;
}

/* ---- Sessions ---- */

static bool channel_is_too_small(const struct nfs4_channel *channel)
{
    return channel->request_max < RECORD_MIN || channel->reply_max < RECORD_MIN;
}

static struct nfs4_channel channel_limit(const struct nfs4_channel *asked)
{
    return (struct nfs4_channel){
        MIN(asked->request_max, nfs4_limits.request_max),
        MIN(asked->reply_max, nfs4_limits.reply_max),
        MIN(asked->cached_max, nfs4_limits.cached_max),
        MIN(asked->ops_max, nfs4_limits.ops_max),
        MIN(asked->slots, nfs4_limits.slots),
    };
}

static void channel_put(struct xdr_out *out, struct nfs4_channel channel)
{
    xdr_put_u32(out, 0); /* header padding */
    xdr_put_u32(out, channel.request_max);
    xdr_put_u32(out, channel.reply_max);
    xdr_put_u32(out, channel.cached_max);
    xdr_put_u32(out, channel.ops_max);
    xdr_put_u32(out, channel.slots);
    xdr_put_u32(out, 0); /* no RDMA */
}

static enum nfs4_status session_put(struct nfs4_compound *c, const struct nfs4_client *client)
{
    xdr_put_fixed(c->out, client->session, NFS4_SESSION_SIZE);
    xdr_put_u32(c->out, client->sequence);
    xdr_put_u32(c->out, 0); /* no flags, and so no back channel */
    channel_put(c->out, channel_limit(&c->op.fore));
    channel_put(c->out, c->op.back);
    return NFS4_OK;
}

enum nfs4_status nfs4_create_session(struct nfs4_compound *c)
{
    const struct nfs4_op *op = &c->op;
    struct nfs4_client *client = nfs4_client_find(c->v4, op->client);

    if (op->flags > SESSION_FLAGS || op->fore.slots == 0 || op->fore.ops_max == 0)
        return NFS4ERR_INVAL;
    if (channel_is_too_small(&op->fore) || channel_is_too_small(&op->back))
        return NFS4ERR_TOOSMALL;
    if (client == NULL)
        return NFS4ERR_STALE_CLIENTID;
    if (!client->is_adopted && op->sequence != client->sequence + 1) {
        const bool is_retry = op->sequence == client->sequence && client->state == NFS4_CONFIRMED;
        return is_retry ? session_put(c, client) : NFS4ERR_SEQ_MISORDERED;
    }
    const enum nfs4_status status =
        client->state == NFS4_CONFIRMED ? NFS4_OK : client_confirm(c, client);
    if (status != NFS4_OK)
        return status;
    struct nfs4_session *session = nfs4_session_create(c->v4, client, channel_limit(&op->fore));
    for (int i = 0; i < NFS4_SLOTS_MAX; i++)
        session->slots[i] = (struct nfs4_slot){connection_id(c), c->call->started_ns, 0};
    client->is_adopted = false;
    client->sequence = op->sequence;
    memcpy(client->session, session->id, NFS4_SESSION_SIZE);
    return session_put(c, client);
}

enum nfs4_status nfs4_destroy_session(struct nfs4_compound *c)
{
    struct nfs4_session *session = nfs4_session_find(c->v4, c->op.bytes.base);

    if (session == NULL)
        return NFS4ERR_BADSESSION;
    if (session->entry.by_id.key == c->session && c->index + 1 < c->ops_count)
        return NFS4ERR_NOT_ONLY_OP;
    nfs4_session_destroy(session);
    return NFS4_OK;
}

enum nfs4_status nfs4_bind_conn(struct nfs4_compound *c)
{
    if (c->ops_count > 1)
        return NFS4ERR_NOT_ONLY_OP;
    if (nfs4_session_find(c->v4, c->op.bytes.base) == NULL)
        return NFS4ERR_BADSESSION;
    if (c->op.flags != CHANNEL_FORE && c->op.flags != CHANNEL_FORE_OR_BOTH)
        return NFS4ERR_INVAL;
    xdr_put_fixed(c->out, c->op.bytes.base, NFS4_SESSION_SIZE);
    xdr_put_u32(c->out, CHANNEL_FORE);
    xdr_put_u32(c->out, false); /* RDMA */
    return NFS4_OK;
}

/* ---- SEQUENCE ---- */

/* A retry runs again, even beside its original: the volume's owner makes each change once (X2). */
static bool slot_advance(struct nfs4_compound *c, struct nfs4_slot *slot,
                         struct nfs4_client *client)
{
    const int32_t step = (int32_t)(c->op.sequence - slot->sequence);
    const bool may_have_been_away = slot->conn != connection_id(c);

    if (slot->conn != 0 && (step < 0 || (step > 1 && !may_have_been_away)))
        return false;
    if (slot->conn != 0 && step > 1)
        client->visit++;
    client->may_hold_state |= may_have_been_away;
    c->is_new = slot->conn != 0 && step == 1 && slot->used_ns >= client->arrived_ns;
    *slot = (struct nfs4_slot){connection_id(c), c->call->started_ns, c->op.sequence};
    return true;
}

void nfs4_expect_reconnect(const struct nfs_conn *c)
{
    struct nfs4_client *client = nfs4_client_find(c->server->v4, c->v4_client);

    if (client != NULL)
        client->dismissed_ns = loop_now(c->server->loop);
}

static void client_see_connection(struct nfs4_client *client, const struct nfs_conn *conn)
{
    enum { RECONNECT_MS = 5000 };
    const bool is_expected = client->dismissed_ns != 0 &&
                             conn->began_ns < client->dismissed_ns + RECONNECT_MS * NS_PER_MS;

    if (!is_expected)
        client->arrived_ns = MAX(client->arrived_ns, conn->began_ns);
}

static enum nfs4_status sequence_check(const struct nfs4_compound *c,
                                       const struct nfs4_channel *limits)
{
    if (c->op.slot >= limits->slots)
        return NFS4ERR_BADSLOT;
    if (c->ops_count > limits->ops_max)
        return NFS4ERR_TOO_MANY_OPS;
    return c->request_len > limits->request_max ? NFS4ERR_REQ_TOO_BIG : NFS4_OK;
}

enum nfs4_status nfs4_sequence(struct nfs4_compound *c)
{
    const struct nfs4_op *op = &c->op;
    struct nfs4_session *session = nfs4_session_find(c->v4, op->bytes.base);

    if (session == NULL)
        return NFS4ERR_BADSESSION;
    const enum nfs4_status status = sequence_check(c, &session->limits);
    if (status != NFS4_OK)
        return status;
    struct nfs4_client *client = nfs4_client_find(c->v4, session->client->id);
    check(client == session->client);
    if (c->call->conn->v4_client != client->id)
        client_see_connection(client, c->call->conn);
    if (!slot_advance(c, &session->slots[op->slot], client))
        return NFS4ERR_SEQ_MISORDERED;
    client->address = c->call->conn->address;
    nfs4_leases_note(c->v4->leases, client);
    c->client = c->call->conn->v4_client = client->id;
    c->session = session->entry.by_id.key;
    c->slot = op->slot;
    c->sequence = op->sequence;
    c->reply_max = session->limits.reply_max;
    if (op->wants_cache)
        c->cached_max = session->limits.cached_max;
    xdr_put_fixed(c->out, session->id, NFS4_SESSION_SIZE);
    xdr_put_u32(c->out, op->sequence);
    xdr_put_u32(c->out, op->slot);
    xdr_put_u32(c->out, session->limits.slots - 1); /* the highest slot, and the highest desired */
    xdr_put_u32(c->out, session->limits.slots - 1);
    xdr_put_u32(c->out, 0); /* status flags */
    return NFS4_OK;
}
