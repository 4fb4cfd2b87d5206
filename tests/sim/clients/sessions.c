#include "tests/sim/clients/sessions.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "tests/nfs4_client.h"
#include "tests/sim/checks/checks.h"
#include "tests/sim/cluster/services.h"

enum {
    HOST = 90,
    LEN = 700,
    PUNCH_MAX = 64 << 20, /* so it is a wide WRITE, and a wide operation of the client */
    MOVE_MS = 2500,       /* no client gives up on a connection sooner (volume/README.md, F15) */
    LINGER_S = 30,        /* a connection that was left stays open for so long */
};

/* In this order, then again from LOCK. Some rounds skip UNLOCK and end with CLOSE, PROBE and OPEN.
 * With SESSIONS_REMOVE, those also have REMOVE and FIND. Only SESSIONS_4_2 has ALLOCATE to UNLABEL. */
enum stage {
    EXCHANGE,
    CREATE,
    RECLAIM,
    OPEN,
    LOCK,
    ALLOCATE,
    PUNCH,
    SEEK,
    LABEL,
    UNLABEL,
    WRITE,
    RENAME,
    UNLOCK,
    REMOVE,
    FIND,
    READ,
    CLOSE,
    PROBE,
    DONE
};

struct path {
    struct path *older;
    uint64_t used_ns;
    bool is_held; /* its request is delayed */
    uint8_t fill; /* of the last WRITE then */
    struct v4_link link;
};

struct sessions {
    struct run *run;
    struct prng prng;
    struct sim_host *host;
    struct loop *loop;
    struct path *paths, *current;
    enum sessions_kind kind;
    enum stage stage;
    uint32_t removed_count, lost_count;
    bool is_sent, is_renamed, skips_unlock;
    uint64_t began_ns, next_ns;
    uint32_t offset;
    uint8_t fill, file[NFS_HANDLE_SIZE];
    struct nfs4_stateid open, lock;
    struct v4_client c;
};

static const char *const names[] = {"session-a", "session-b"};

static void wait_ms(struct sessions *s, uint64_t min, uint64_t spread)
{
    s->next_ns = sim_now(s->run->sim) + (min + prng_below(&s->prng, spread)) * NS_PER_MS;
}

/* ---- Connections ---- */

static struct path *path_open(struct sessions *s)
{
    struct path *p = mem_zalloc(sizeof(*p));
    struct loop_addr addr;

    sim_host_addr(s->run->cluster.nodes[prng_below(&s->prng, CLUSTER_FOUNDERS)].host,
                  SERVICES_NFS_PORT, &addr);
    v4_link_open(&p->link, s->loop, &addr);
    p->used_ns = sim_now(s->run->sim);
    p->older = s->paths;
    s->paths = p;
    return p;
}

static void paths_tend(struct sessions *s)
{
    for (struct path *p = s->paths; p != NULL; p = p->older) {
        if (s->stage == DONE ||
            (p != s->current && sim_now(s->run->sim) - p->used_ns > LINGER_S * NS_PER_S))
            v4_link_close(&p->link);
        if (p->is_held && p->fill != s->fill && s->stage > WRITE) {
            p->is_held = false;
            v4_link_send(&p->link);
        }
    }
}

static void send_stray_copy(struct sessions *s)
{
    struct path *p = path_open(s);

    v4_link_load(&p->link, &s->c);
    p->fill = s->fill;
    p->is_held = prng_chance(&s->prng, 3, 4);
    if (!p->is_held)
        v4_link_send(&p->link);
    wait_ms(s, MOVE_MS, 500);
}

/* ---- Requests ---- */

static void request_build(struct sessions *s)
{
    struct v4_client *c = &s->c;

    if (s->stage == OPEN || s->stage == RENAME || s->stage == REMOVE)
        v4_begin_in(c, "home");
    else
        v4_begin(c, s->stage > OPEN ? s->file : NULL);
    switch (s->stage) {
    case EXCHANGE:
        v4_exchange_id(c, "client", (uint32_t)prng_below(&s->prng, UINT32_MAX));
        break;
    case CREATE:
        v4_create_session(c);
        break;
    case RECLAIM:
        V4_OP(c, NFS4_RECLAIM_COMPLETE, false);
        break;
    case OPEN:
        v4_open(c, names[s->is_renamed], s->skips_unlock ? FS_UNCHECKED : FS_GUARDED, 0600);
        break;
    case LOCK:
        v4_lock(c, s->open);
        break;
    case ALLOCATE:
        v4_on_range(c, NFS4_ALLOCATE, s->lock, s->offset, s->fill % 2 == 0 ? LEN : 20000);
        break;
    case PUNCH: /* a late copy would wipe the next WRITE, or make it a hole */
        v4_on_range(c, NFS4_DEALLOCATE, s->lock, 0, s->fill % 4 < 2 ? PUNCH_MAX : 16384);
        break;
    case SEEK:
        v4_seek(c, s->open, s->offset, NFS4_CONTENT_HOLE);
        v4_read(c, s->open, s->offset, LEN);
        break;
    case LABEL: /* either fails if it is done twice */
        v4_set_xattr(c, NFS4_XATTR_CREATE, "label", LEN, s->fill);
        break;
    case UNLABEL:
        v4_named(c, NFS4_REMOVEXATTR, "label");
        break;
    case WRITE:
        v4_write(c, s->lock, s->offset, LEN, ++s->fill);
        break;
    case RENAME:
        V4_OP(c, NFS4_SAVEFH);
        v4_named(c, NFS4_RENAME, names[s->is_renamed]);
        v4_text(c, names[!s->is_renamed]);
        break;
    case UNLOCK:
        v4_unlock(c, s->lock);
        break;
    case REMOVE:
        v4_named(c, NFS4_REMOVE, names[s->is_renamed]);
        break;
    case FIND:
    case READ:
        if (s->kind == SESSIONS_4_2)
            v4_seek(c, s->open, s->offset, NFS4_CONTENT_DATA);
        v4_read(c, s->open, s->offset, LEN);
        break;
    case CLOSE:
        v4_close(c, s->open);
        break;
    case PROBE: /* for another owner, so a lock that is left means DENIED */
        V4_OP(c, NFS4_LOCKT, NFS4_WRITE_LOCK, 0, 0, UINT32_MAX, UINT32_MAX, 0, 0);
        v4_text(c, "other");
        break;
    case DONE:
        break;
    }
}

static void stage_begin(struct sessions *s, enum stage stage)
{
    s->stage = stage;
    s->is_sent = false;
    s->began_ns = sim_now(s->run->sim);
    request_build(s);
    wait_ms(s, 0, 100);
    if (stage >= OPEN && !s->run->stopping &&
        prng_chance(&s->prng, 1, stage == WRITE || stage == PUNCH ? 2 : 16))
        send_stray_copy(s);
}

/* ---- Replies ---- */

static void take_lock(struct sessions *s, struct xdr_in *in)
{
    const struct nfs4_stateid lock =
        nfs4_stateid_get(v4_result(in, s->stage == LOCK ? NFS4_LOCK : NFS4_LOCKU));

    if (lock.seqid != s->lock.seqid + 1)
        run_fail(s->run, "a lock's seqid goes from %u to %u", s->lock.seqid, lock.seqid);
    s->lock = lock;
}

static enum stage stage_next(struct sessions *s)
{
    if (s->stage == RENAME) {
        s->skips_unlock = s->fill % 3 == 0;
        return !s->skips_unlock ? UNLOCK : s->kind == SESSIONS_REMOVE ? REMOVE : READ;
    }
    if (s->stage == LOCK && s->kind != SESSIONS_4_2)
        return WRITE;
    if (s->stage == UNLOCK)
        return READ;
    if (s->stage == READ && s->run->stopping)
        return DONE;
    if (s->stage == READ)
        return s->skips_unlock ? CLOSE : LOCK;
    return s->stage == PROBE ? OPEN : s->stage + 1;
}

/* SEEK finds what it has asked for just where the READ behind it begins. */
static bool has_found(const struct sessions *s, struct xdr_in *in, uint8_t fill)
{
    if (s->kind == SESSIONS_4_2) {
        xdr_get_bool(v4_result(in, NFS4_SEEK));
        if (xdr_get_u64(in) != s->offset)
            return false;
    }
    return v4_has_read(in, LEN, fill);
}

static void take_success(struct sessions *s, struct xdr_in *in)
{
    if (s->stage == EXCHANGE)
        s->c.id = xdr_get_u64(v4_result(in, NFS4_EXCHANGE_ID));
    else if (s->stage == CREATE)
        v4_take_session(&s->c, in);
    else if (s->stage == OPEN)
        s->open = v4_take_open(in, s->file);
    else if (s->stage == LOCK || s->stage == UNLOCK)
        take_lock(s, in);
    else if (s->stage == RENAME)
        s->is_renamed = !s->is_renamed;
    else if (s->stage == CLOSE)
        s->lock.seqid = 0;
    else if (s->stage == REMOVE)
        s->removed_count++;
    else if (s->stage == PROBE && s->kind == SESSIONS_REMOVE)
        run_fail(s->run, "a removed file outlives its CLOSE");
    else if (s->stage == SEEK && !has_found(s, in, 0))
        run_fail(s->run, "an NFSv4.2 client finds no hole where it has punched one");
    else if (s->stage == READ && !has_found(s, in, s->fill))
        run_fail(s->run, "an NFSv4.1 client does not read its last WRITE");
    stage_begin(s, stage_next(s));
}

/* An owner that fails forgets the opens of its last moment, so some files are lost when they are
 * removed. One that was kept must stay. */
static void take_stale(struct sessions *s)
{
    if (s->stage == FIND && ++s->lost_count > 2 + s->removed_count / 2)
        run_fail(s->run, "%u of %u open files were lost when they were removed", s->lost_count,
                 s->removed_count);
    stage_begin(s, s->stage == FIND ? CLOSE : OPEN);
}

static void take_reply(struct sessions *s)
{
    struct xdr_in in;
    const uint32_t status = v4_status(&s->current->link, &in);
    /* A gateway may not have heard of the export yet. */
    const bool is_early = s->stage == OPEN && (status == NFS4ERR_NOENT || status == NFS4ERR_ACCESS);

    if (status == NFS4_OK) {
        take_success(s, &in);
        return;
    }
    if (status == NFS4ERR_STALE && s->kind == SESSIONS_REMOVE &&
        (s->stage == FIND || s->stage == PROBE)) {
        take_stale(s);
        return;
    }
    if (status == NFS_NOSPC || status == NFS_IO)
        checks_see_answer(s->run, status == NFS_IO ? -EIO : -ENOSPC, s->began_ns,
                          "an NFSv4.1 client");
    else if (status != NFS4ERR_DELAY && status != NFS4ERR_STALE_CLIENTID && !is_early)
        run_fail(s->run, "an NFSv4.1 client gets status %u in stage %u", status, s->stage);
    stage_begin(s, status == NFS4ERR_STALE_CLIENTID ? EXCHANGE : s->stage);
}

/* ---- The run ---- */

void sessions_step(struct sessions *s)
{
    if (s == NULL || s->current == NULL || s->stage == DONE)
        return;
    struct v4_link *link = &s->current->link;
    const bool is_time = sim_now(s->run->sim) >= s->next_ns;
    if (!s->is_sent && is_time) {
        s->is_sent = true;
        s->current->used_ns = sim_now(s->run->sim);
        v4_link_load(link, &s->c);
        v4_link_send(link);
        wait_ms(s, MOVE_MS, 5000);
    } else if (s->is_sent && v4_link_has_reply(link)) {
        take_reply(s);
        paths_tend(s);
    } else if (s->is_sent && (is_time || link->is_lost)) {
        s->is_sent = false;
        s->current = path_open(s);
        paths_tend(s);
        wait_ms(s, 100, 400);
    }
}

bool sessions_setup(struct sessions *s)
{
    struct meta_command export = {.kind = META_EXPORT_SET,
                                  .export_set = {.volume = "home",
                                                 .squash = MAP_SQUASH_NONE,
                                                 .any_port = true,
                                                 .network = {.bits = 128}}};
    struct meta_result result;
    struct loop_addr addr;

    if (s == NULL)
        return true;
    sim_host_addr(s->host, 0, &addr);
    memcpy(export.export_set.network.ip, addr.ip, sizeof(addr.ip));
    if (!cluster_command(&s->run->cluster, 0, &export, &result))
        return false;
    s->current = path_open(s);
    stage_begin(s, EXCHANGE);
    return true;
}

bool sessions_idle(const struct sessions *s)
{
    return s == NULL || s->stage == DONE;
}

struct sessions *sessions_create(struct run *r, enum sessions_kind kind)
{
    struct sessions *s = mem_zalloc(sizeof(*s));

    s->run = r;
    s->kind = kind;
    s->c.speaks_4_2 = kind == SESSIONS_4_2;
    s->host = sim_host_create(r->sim, HOST);
    s->loop = sim_loop_create(s->host);
    prng_init(&s->prng, mix64(r->result->seed ^ 0x6e667334));
    s->offset = r->result->seed % 2 == 0 ? 0 : 8000; /* an inline file, or two blocks */
    return s;
}

void sessions_free(struct sessions *s)
{
    if (s == NULL)
        return;
    sim_host_crash(s->host, false);
    loop_destroy(s->loop);
    while (s->paths != NULL) {
        struct path *p = s->paths;
        s->paths = p->older;
        free(p);
    }
    free(s);
}
