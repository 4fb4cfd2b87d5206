/*
 * Keeps our services registered with the host's rpcbind. Each periodic pass, called a *look*, reads
 * rpcbind's list, finds out who holds each of our entries, and makes the necessary changes. A pass
 * does not rely on the findings of earlier ones, so any process may be killed or restarted between
 * two passes.
 */

#include "gw/nfs/rpcbind.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/pool.h"
#include "gw/nfs/portmap.h"
#include "io/errand.h"

#define RPCBIND_ADDR   "127.0.0.1:111"
#define RPCBIND_SOCKET "/run/rpcbind.sock" /* changes are only taken there */

enum {
    RPCBIND_VERSION = 3,
    ENTRIES_MAX = 14, /* seven services, for IPv4 and IPv6 */
    CALL_SIZE = 256,
    REPLY_MAX = 64 << 10, /* a list of about a thousand entries */
    STRING_MAX = 1024,
    TROUBLE_SIZE = 160,
    /* One change is often followed by another, as when a host starts. So the pause between two looks
     * is short after a change, and doubles from there. */
    PAUSE_MS_MIN = 250,
    PAUSE_MS_MAX = 8000,
    PAUSE_MS_WITHOUT_PORT = 1000,
    PORT_HAS_UDP = 1 << 16,
};

/* What is in the place of an entry. */
enum holder {
    HOLDER_NONE,
    HOLDER_WE,
    HOLDER_DEAD,
    HOLDER_SAME_PORT, /* at another address; clients only need the port, so it does for us, too */
    HOLDER_OTHER,
};

struct rpcbind {
    struct errand *errand;
    struct rpcbind_entry entries[ENTRIES_MAX];
    uint32_t entries_count;
    struct loop_addr addr;
    uint32_t port;           /* of the entries, perhaps with PORT_HAS_UDP */
    atomic_uint port_wanted; /* likewise */
    uint32_t xid, pause_ms;
    atomic_bool has_seen_statd, offers_v4;
    bool may_hold;              /* some entry may be ours */
    bool is_silent;             /* the last look got no answer in time */
    char trouble[TROUBLE_SIZE]; /* what the log has said last; empty: all is well */
    uint8_t reply[REPLY_MAX];
};

/* ---- The list ---- */

static const char *netid_of(const struct rpcbind_entry *e)
{
    if (e->is_udp)
        return loop_addr_is_v4(&e->ours) ? "udp" : "udp6";
    return loop_addr_is_v4(&e->ours) ? "tcp" : "tcp6";
}

static bool netid_is(struct slice netid, const char *name)
{
    return netid.len == strlen(name) && memcmp(netid.base, name, netid.len) == 0;
}

int rpcbind_list_parse(struct xdr_in *list, struct rpcbind_entry *entries, uint32_t count)
{
    bool has_socket = false;

    for (uint32_t i = 0; i < count; i++)
        entries[i].is_listed = false;
    while (xdr_get_bool(list)) {
        const uint32_t program = xdr_get_u32(list);
        const uint32_t version = xdr_get_u32(list);
        const struct slice netid = xdr_get_opaque(list, STRING_MAX);
        const struct slice uaddr = xdr_get_opaque(list, STRING_MAX);
        xdr_get_opaque(list, STRING_MAX); /* its owner */
        has_socket |=
            program == ONC_PORTMAP && (netid_is(netid, "local") || netid_is(netid, "unix"));
        for (struct rpcbind_entry *e = entries; e < entries + count; e++) {
            if (e->program != program || e->version != version || !netid_is(netid, netid_of(e)))
                continue;
            e->is_listed = true;
            if (!portmap_uaddr_parse(uaddr, &e->listed))
                e->listed = (struct loop_addr){0};
        }
    }
    if (list->is_bad)
        return -EBADMSG;
    return has_socket ? 0 : -ENOTSUP;
}

/* ---- Calls ---- */

/* A record, in as many fragments as it comes. */
static int reply_receive(struct rpcbind *r, struct errand *errand, struct slice *out)
{
    size_t len = 0;

    for (bool is_last = false; !is_last;) {
        uint8_t bytes[4];
        int result = errand_receive(errand, bytes, sizeof(bytes));
        if (result < 0)
            return result;
        struct xdr_in in = xdr_in((struct slice){bytes, sizeof(bytes)});
        const uint32_t mark = xdr_get_u32(&in), more = mark & INT32_MAX;
        if (more > REPLY_MAX - len)
            return -EMSGSIZE;
        result = errand_receive(errand, r->reply + len, more);
        if (result < 0)
            return result;
        len += more;
        is_last = mark != more;
    }
    *out = (struct slice){r->reply, len};
    return 0;
}

/* `about` is NULL for DUMP. */
static int rpcbind_call(struct rpcbind *r, struct errand *errand, enum portmap_procedure procedure,
                        const struct rpcbind_entry *about, struct xdr_in *out)
{
    uint8_t bytes[CALL_SIZE];
    struct xdr_out call = xdr_out(bytes, sizeof(bytes));
    struct slice reply = {0};

    onc_call_begin(&call, ++r->xid, ONC_PORTMAP, RPCBIND_VERSION, procedure);
    if (about != NULL) {
        const char *netid = netid_of(about);
        xdr_put_u32(&call, about->program);
        xdr_put_u32(&call, about->version);
        xdr_put_opaque(&call, netid, strlen(netid));
        portmap_uaddr_put(&call, &about->ours);
        xdr_put_u32(&call, 0); /* an owner: rpcbind asks the kernel who we are */
    }
    onc_call_end(&call);
    int result = errand_send(errand, bytes, call.len);
    if (result == 0)
        result = reply_receive(r, errand, &reply);
    return result < 0 ? result : onc_reply_parse(reply, r->xid, out);
}

/* Through the port, although the socket would give it, too: a process with a network of its own may
 * well see the socket of the host's rpcbind, and has no business there. */
static int rpcbind_read_list(struct rpcbind *r, struct errand *errand)
{
    struct loop_addr addr;
    struct xdr_in list;

    check(loop_addr_parse(RPCBIND_ADDR, &addr));
    int result = errand_connect(errand, &addr);
    if (result == 0)
        result = rpcbind_call(r, errand, PORTMAP_DUMP, NULL, &list);
    return result < 0 ? result : rpcbind_list_parse(&list, r->entries, r->entries_count);
}

/* SET or UNSET. -EACCES: somebody else was faster, or the entry is another user's. */
static int rpcbind_change(struct rpcbind *r, struct errand *errand,
                          enum portmap_procedure procedure, const struct rpcbind_entry *e)
{
    struct xdr_in in;

    int result = errand_connect_unix(errand, RPCBIND_SOCKET);
    if (result == 0)
        result = rpcbind_call(r, errand, procedure, e, &in);
    if (result < 0)
        return result;
    const bool is_done = xdr_get_bool(&in);
    if (in.is_bad)
        return -EBADMSG;
    return is_done ? 0 : -EACCES;
}

/* ---- A look ---- */

static enum holder holder_of(const struct rpcbind_entry *e)
{
    if (!e->is_listed)
        return HOLDER_NONE;
    if (loop_addr_equal(&e->listed, &e->ours))
        return HOLDER_WE;
    if (e->listed.port != 0 && errand_addr_is_free(&e->listed, e->is_udp))
        return HOLDER_DEAD;
    return e->listed.port == e->ours.port ? HOLDER_SAME_PORT : HOLDER_OTHER;
}

static bool is_nfs4(const struct rpcbind_entry *e)
{
    return e->program == ONC_NFS && e->version == 4;
}

/* The entry of another NFS server, or NULL. NLM and NSM do not count: every host that mounts
 * something has them. Nor does version 4, whose clients do not ask rpcbind. */
static const struct rpcbind_entry *rpcbind_find_rival(const struct rpcbind *r)
{
    for (const struct rpcbind_entry *e = r->entries; e < r->entries + r->entries_count; e++) {
        if (e->program != ONC_NLM && e->program != ONC_NSM && !is_nfs4(e) &&
            holder_of(e) == HOLDER_OTHER)
            return e;
    }
    return NULL;
}

/* Ends at the first refusal: of two nodes that start at once, one gets all. */
static int rpcbind_take(struct rpcbind *r, struct errand *errand)
{
    int result = 0;

    r->may_hold = true;
    for (uint32_t i = 0; i < r->entries_count && result == 0; i++) {
        const enum holder holder = holder_of(&r->entries[i]);
        const bool is_wanted = !is_nfs4(&r->entries[i]) || atomic_load(&r->offers_v4);
        if (holder == HOLDER_OTHER && r->entries[i].program == ONC_NSM)
            atomic_store(&r->has_seen_statd, true);
        if (is_wanted ? holder == HOLDER_DEAD : holder == HOLDER_WE)
            result = rpcbind_change(r, errand, PORTMAP_UNSET, &r->entries[i]);
        if (result == 0 && is_wanted && (holder == HOLDER_DEAD || holder == HOLDER_NONE))
            result = rpcbind_change(r, errand, PORTMAP_SET, &r->entries[i]);
    }
    return result;
}

static int rpcbind_give_back(struct rpcbind *r, struct errand *errand)
{
    int result = 0;

    for (uint32_t i = 0; i < r->entries_count && result == 0; i++) {
        if (holder_of(&r->entries[i]) == HOLDER_WE)
            result = rpcbind_change(r, errand, PORTMAP_UNSET, &r->entries[i]);
    }
    r->may_hold = result < 0;
    return result;
}

/* 0, or the error that has ended it. `trouble` is left alone if clients find us. */
static int rpcbind_look(struct rpcbind *r, struct errand *errand, char trouble[TROUBLE_SIZE])
{
    char text[LOOP_ADDR_STR];
    int result = rpcbind_read_list(r, errand);

    if (result < 0) {
        snprintf(trouble, TROUBLE_SIZE, "no rpcbind answers at " RPCBIND_ADDR ": %s",
                 strerror(-result));
        return result;
    }
    const struct rpcbind_entry *rival = rpcbind_find_rival(r);
    if (rival != NULL) {
        loop_addr_format(&rival->listed, text, sizeof(text));
        snprintf(trouble, TROUBLE_SIZE, "rpcbind has another NFS server, at %s", text);
        return rpcbind_give_back(r, errand);
    }
    result = rpcbind_take(r, errand);
    if (result < 0)
        snprintf(trouble, TROUBLE_SIZE, "rpcbind takes no entry at " RPCBIND_SOCKET ": %s",
                 strerror(-result));
    return result;
}

static void rpcbind_say(struct rpcbind *r, const char trouble[TROUBLE_SIZE])
{
    if (trouble[0] != '\0')
        log_info("nfs", "no portmapper: NFS clients have to name the port: %s", trouble);
    else
        log_info("nfs", "registered with rpcbind: NFS clients find the port");
    memcpy(r->trouble, trouble, TROUBLE_SIZE);
}

static void rpcbind_want(struct rpcbind *r, const struct loop_addr *addr, bool has_udp)
{
    static const struct rpcbind_entry services[] = {
        {.program = ONC_NFS, .version = 3},
        {.program = ONC_MOUNT, .version = 3},
        {.program = ONC_NLM, .version = 4},
        {.program = ONC_NLM, .version = 4, .is_udp = true},
        {.program = ONC_NSM, .version = 1, .is_udp = true},
        {.program = ONC_NSM, .version = 1},
        {.program = ONC_NFS, .version = 4},
    };

    for (size_t i = 0; i < COUNT_OF(services); i++) {
        if (services[i].is_udp && !has_udp)
            continue;
        check(r->entries_count < ENTRIES_MAX);
        r->entries[r->entries_count] = services[i];
        r->entries[r->entries_count++].ours = *addr;
    }
}

/* What stays behind is dropped by rpcbind when a client asks for it, or by our next start. */
static void rpcbind_withdraw(struct rpcbind *r, struct errand *errand)
{
    if (r->may_hold && !r->is_silent && rpcbind_read_list(r, errand) == 0)
        rpcbind_give_back(r, errand);
}

static void rpcbind_take_port(struct rpcbind *r, uint32_t port)
{
    const bool has_udp = (port & PORT_HAS_UDP) != 0;

    r->port = port;
    r->addr.port = (uint16_t)port;
    r->entries_count = 0;
    r->pause_ms = PAUSE_MS_MIN;
    if (r->addr.port == 0)
        return;
    if (loop_addr_equal(&r->addr,
                        &(struct loop_addr){.port = r->addr.port})) /* [::] takes IPv4, too */
        rpcbind_want(r, &(struct loop_addr){.ip = {[10] = 0xff, 0xff}, .port = r->addr.port},
                     has_udp);
    rpcbind_want(r, &r->addr, has_udp);
}

static uint32_t rpcbind_run(struct errand *errand, void *arg, bool is_last)
{
    struct rpcbind *r = arg;
    char trouble[TROUBLE_SIZE] = "";
    const uint32_t port = atomic_load(&r->port_wanted);

    if (is_last || port != r->port)
        rpcbind_withdraw(r, errand);
    if (is_last)
        return 0;
    if (port != r->port)
        rpcbind_take_port(r, port);
    if (r->entries_count == 0)
        return PAUSE_MS_WITHOUT_PORT;
    const int result = rpcbind_look(r, errand, trouble);
    if (result == -ECANCELED)
        return r->pause_ms;
    r->is_silent = result == -ETIMEDOUT;
    if (strcmp(trouble, r->trouble) != 0) {
        rpcbind_say(r, trouble);
        r->pause_ms = PAUSE_MS_MIN;
    } else if (r->pause_ms < PAUSE_MS_MAX) {
        r->pause_ms *= 2;
    }
    return r->pause_ms;
}

/* ---- Open, stop, close ---- */

int rpcbind_open(const struct loop_addr *nfs, bool has_udp, struct rpcbind **out)
{
    struct rpcbind *r = mem_zalloc(sizeof(*r));

    r->addr = *nfs;
    rpcbind_move(r, nfs->port, has_udp);
    const int result = errand_open(rpcbind_run, r, &r->errand);
    if (result < 0)
        free(r);
    else
        *out = r;
    return result;
}

void rpcbind_move(struct rpcbind *r, uint16_t port, bool has_udp)
{
    atomic_store(&r->port_wanted, port | (has_udp ? (uint32_t)PORT_HAS_UDP : 0));
}

void rpcbind_offer_v4(struct rpcbind *r, bool is_offered)
{
    atomic_store(&r->offers_v4, is_offered);
}

bool rpcbind_has_seen_statd(struct rpcbind *r)
{
    return atomic_load(&r->has_seen_statd);
}

void rpcbind_stop(struct rpcbind *r)
{
    errand_stop(r->errand);
}

void rpcbind_close(struct rpcbind *r)
{
    errand_close(r->errand);
    free(r);
}
