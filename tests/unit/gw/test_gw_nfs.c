/*
 * The NFS gateway in the simulator: a network that cuts the stream where it likes, a client that
 * says byte for byte what the test wants, and a volume in memory. A test may hold back what the
 * gateway asks of the volume, and answer it otherwise.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>
#include <stdio.h>

#include "base/log.h"
#include "gw/nfs/internal.h"
#include "gw/nfs/nlm/codec.h"
#include "gw/nfs/proto.h"
#include "io/sim/sim.h"
#include "tests/nfs_memory.h"

enum { PEERS = 5, BYTES_MAX = 8 << 20, HELD_MAX = 512, ENOUGH_MS = 200, LOOK_MS = 600 };

/* The client's end of a connection. */
struct peer {
    struct rig *rig;
    struct loop_op connect, send, recv;
    struct loop_conn *conn;
    uint8_t *said; /* to be sent; the first said_start bytes have left or are leaving */
    size_t said_start, said_end;
    struct iovec iov;
    uint8_t *heard;
    size_t heard_start, heard_end; /* heard_start: what the test has taken */
    bool is_sending, is_closed, is_deaf;
};

struct rig {
    struct nfs_backend backend; /* first */
    struct sim *sim;
    struct loop *server_loop, *client_loop;
    struct nfs_server *server;
    struct loop_addr addr;
    struct nfs_memory *memory;
    bool holds;
    struct nfs_memory_job held[HELD_MAX];
    uint32_t held_count;
    int export_result;
    uint32_t pool;          /* of all volumes */
    uint64_t second_volume; /* has an export, too */
    struct peer peers[PEERS];
    uint32_t xid, uid, fragment; /* bytes of a fragment; 0: a record is one */
    uint8_t *arg_bytes;
    struct xdr_out args;
    uint8_t root[NFS_HANDLE_SIZE];
    struct loop_msg stopped_msg;
    bool is_stopped;
};

/* ---- Between gateway and volume ---- */

static int rig_find_export(struct nfs_backend *b, uint64_t volume, const struct loop_addr *client,
                           struct nfs_export *out)
{
    struct rig *r = (struct rig *)b;
    int found = r->memory->backend.find_export(
        &r->memory->backend, volume == r->second_volume ? NFS_MEMORY_VOLUME : volume, client, out);

    out->pool = r->pool;
    return r->export_result != 0 ? r->export_result : found;
}

static bool rig_next(struct nfs_backend *b, uint64_t *volume, char name[META_NAME_MAX])
{
    struct nfs_memory *m = ((struct rig *)b)->memory;

    return m->backend.next(&m->backend, volume, name);
}

static void rig_pass(struct rig *r, struct nfs_memory_job job)
{
    struct nfs_backend *b = &r->memory->backend;

    if (job.meta != NULL)
        b->ask(b, job.meta);
    else
        b->submit(b, job.io);
}

static void rig_take(struct rig *r, struct nfs_memory_job job)
{
    if (!r->holds) {
        rig_pass(r, job);
        return;
    }
    check(r->held_count < HELD_MAX);
    r->held[r->held_count++] = job;
}

static void rig_ask(struct nfs_backend *b, struct nfs_meta *m)
{
    rig_take((struct rig *)b, (struct nfs_memory_job){m, NULL});
}

static void rig_submit(struct nfs_backend *b, struct volume_io *io)
{
    rig_take((struct rig *)b, (struct nfs_memory_job){NULL, io});
}

static void run(struct rig *r, uint64_t ms)
{
    sim_run_until(r->sim, sim_now(r->sim) + ms * NS_PER_MS);
}

/* Pass on the first that is held. */
static void release(struct rig *r)
{
    struct nfs_memory_job job = r->held[0];

    check(r->held_count > 0);
    memmove(r->held, r->held + 1, --r->held_count * sizeof(job));
    rig_pass(r, job);
    run(r, ENOUGH_MS);
}

/* Answer the first that is held with a failure. */
static void refuse(struct rig *r, int result)
{
    struct nfs_memory_job job = r->held[0];

    check(r->held_count > 0);
    memmove(r->held, r->held + 1, --r->held_count * sizeof(job));
    if (job.meta != NULL) {
        job.meta->result = result;
        job.meta->done(job.meta);
    } else {
        job.io->result = result;
        job.io->done(job.io);
    }
    run(r, ENOUGH_MS);
}

static void release_all(struct rig *r)
{
    r->holds = false;
    while (r->held_count > 0)
        release(r);
}

/* ---- The client's end ---- */

static void peer_receive(struct peer *p)
{
    if (!p->is_closed && !p->is_deaf)
        loop_recv(p->rig->client_loop, &p->recv, p->conn, p->heard + p->heard_end,
                  BYTES_MAX - p->heard_end);
}

static void peer_on_received(struct loop_op *op)
{
    struct peer *p = container_of(op, struct peer, recv);

    if (op->result <= 0) {
        p->is_closed = true;
        return;
    }
    p->heard_end += (size_t)op->result;
    check(p->heard_end < BYTES_MAX);
    peer_receive(p);
}

static void peer_send(struct peer *p)
{
    if (p->is_sending || p->said_start == p->said_end || p->conn == NULL || p->is_closed)
        return;
    p->is_sending = true;
    p->iov = (struct iovec){p->said + p->said_start, p->said_end - p->said_start};
    loop_send(p->rig->client_loop, &p->send, p->conn, &p->iov, 1);
}

static void peer_on_sent(struct loop_op *op)
{
    struct peer *p = container_of(op, struct peer, send);

    p->is_sending = false;
    if (op->result < 0) {
        p->is_closed = true;
        return;
    }
    p->said_start += p->iov.iov_len;
    peer_send(p);
}

static void peer_on_connected(struct loop_op *op)
{
    struct peer *p = container_of(op, struct peer, connect);

    check(op->result == 0);
    p->conn = op->conn;
    peer_receive(p);
    peer_send(p);
}

static struct peer *peer_init(struct rig *r, uint32_t i)
{
    struct peer *p = &r->peers[i];

    p->rig = r;
    p->said = malloc(BYTES_MAX);
    p->heard = malloc(BYTES_MAX);
    check(p->said != NULL && p->heard != NULL);
    loop_op_init(&p->connect, peer_on_connected);
    loop_op_init(&p->send, peer_on_sent);
    loop_op_init(&p->recv, peer_on_received);
    return p;
}

static struct peer *peer_connect(struct rig *r, uint32_t i)
{
    struct peer *p = peer_init(r, i);

    loop_connect(r->client_loop, &p->connect, &r->addr);
    run(r, 50);
    return p;
}

static void say(struct peer *p, const void *data, size_t len)
{
    check(len <= BYTES_MAX - p->said_end);
    memcpy(p->said + p->said_end, data, len);
    p->said_end += len;
    peer_send(p);
}

static void say_record(struct peer *p, const uint8_t *data, size_t len)
{
    const size_t most = p->rig->fragment > 0 ? p->rig->fragment : len;

    for (size_t at = 0; at < len;) {
        size_t part = len - at < most ? len - at : most;
        uint8_t bytes[4];
        struct xdr_out mark = xdr_out(bytes, 4);
        xdr_put_u32(&mark, (at + part == len ? 1u << 31 : 0) | (uint32_t)part);
        say(p, bytes, 4);
        say(p, data + at, part);
        at += part;
    }
}

/* A call with what r->args holds, which begins anew then. Its xid. */
static uint32_t say_call_to(struct peer *p, uint32_t program, uint32_t version, uint32_t procedure)
{
    struct rig *r = p->rig;
    static uint8_t bytes[2 << 20];
    struct xdr_out out = xdr_out(bytes, sizeof(bytes));
    const uint32_t words[] = {++r->xid, 0, 2,      program, version, procedure, 1, 20,
                              0,        0, r->uid, r->uid,  0,       0,         0};

    for (size_t i = 0; i < COUNT_OF(words); i++)
        xdr_put_u32(&out, words[i]);
    xdr_put_fixed(&out, r->args.base, r->args.len);
    r->args.len = 0;
    check(!out.is_full);
    say_record(p, bytes, out.len);
    return r->xid;
}

static void say_call(struct peer *p, enum nfs_procedure procedure)
{
    say_call_to(p, ONC_NFS, 3, procedure);
}

/* The next reply, from its xid on. */
static struct xdr_in hear_record(struct peer *p)
{
    struct xdr_in in = xdr_in((struct slice){p->heard + p->heard_start, 4});

    assert_true(p->heard_end - p->heard_start >= 4);
    uint32_t len = xdr_get_u32(&in);
    assert_true(len >> 31 == 1);
    len &= ~(1u << 31);
    assert_true(p->heard_end - p->heard_start - 4 >= len);
    in = xdr_in((struct slice){p->heard + p->heard_start + 4, len});
    p->heard_start += 4 + len;
    return in;
}

static void hear_words(struct peer *p, const uint32_t *words, size_t count)
{
    struct xdr_in in = hear_record(p);

    for (size_t i = 0; i < count; i++)
        assert_int_equal(xdr_get_u32(&in), words[i]);
    assert_ptr_equal(in.at, in.end);
}

/* The next reply's result, behind its status. */
static struct xdr_in hear(struct peer *p, enum nfs_error error)
{
    struct xdr_in in = hear_record(p);

    xdr_get_u32(&in);
    assert_int_equal(xdr_get_u32(&in), 1);
    for (int i = 0; i < 4; i++) /* accepted, AUTH_NONE, done */
        assert_int_equal(xdr_get_u32(&in), 0);
    assert_int_equal(xdr_get_u32(&in), error);
    return in;
}

static struct xdr_in ask(struct peer *p, enum nfs_procedure procedure, enum nfs_error error)
{
    say_call(p, procedure);
    run(p->rig, ENOUGH_MS);
    return hear(p, error);
}

/* ---- Arguments and results ---- */

static void arg_handle(struct rig *r, const uint8_t *handle)
{
    xdr_put_opaque(&r->args, handle, NFS_HANDLE_SIZE);
}

static void arg_text(struct rig *r, const char *text)
{
    xdr_put_opaque(&r->args, text, strlen(text));
}

static void arg_words(struct rig *r, size_t count, ...)
{
    va_list list;

    va_start(list, count);
    for (size_t i = 0; i < count; i++)
        xdr_put_u32(&r->args, va_arg(list, uint32_t));
    va_end(list);
}

static void arg_mode(struct rig *r, uint32_t mode) /* sattr3 with nothing else */
{
    arg_words(r, 7, 1u, mode, 0u, 0u, 0u, 0u, 0u);
}

static void take_handle(struct xdr_in *in, uint8_t handle[NFS_HANDLE_SIZE])
{
    struct slice s = xdr_get_opaque(in, 64);

    assert_int_equal(s.len, NFS_HANDLE_SIZE);
    memcpy(handle, s.base, s.len);
}

struct attr {
    uint32_t type, mode, links, uid;
    uint64_t size, file;
};

static struct attr take_attr(struct xdr_in *in)
{
    struct attr a;

    a.type = xdr_get_u32(in);
    a.mode = xdr_get_u32(in);
    a.links = xdr_get_u32(in);
    a.uid = xdr_get_u32(in);
    xdr_get_u32(in);
    a.size = xdr_get_u64(in);
    xdr_get_fixed(in, 8 + 8 + 8);
    a.file = xdr_get_u64(in);
    xdr_get_fixed(in, 3 * 8);
    assert_false(in->is_bad);
    return a;
}

static struct attr take_post_attr(struct xdr_in *in)
{
    assert_int_equal(xdr_get_u32(in), 1);
    return take_attr(in);
}

/* Both halves are there. The size before. */
static uint64_t take_wcc(struct xdr_in *in)
{
    assert_int_equal(xdr_get_u32(in), 1);
    uint64_t size = xdr_get_u64(in);
    xdr_get_fixed(in, 16);
    take_post_attr(in);
    return size;
}

static void take_end(struct xdr_in *in)
{
    assert_false(in->is_bad);
    assert_ptr_equal(in->at, in->end);
}

static void create(struct peer *p, const char *name, uint8_t handle[NFS_HANDLE_SIZE])
{
    arg_handle(p->rig, p->rig->root);
    arg_text(p->rig, name);
    arg_words(p->rig, 1, 0u);
    arg_mode(p->rig, 0644);
    struct xdr_in in = ask(p, NFS_CREATE, NFS_OK);
    assert_int_equal(xdr_get_u32(&in), 1);
    take_handle(&in, handle);
    assert_int_equal(take_post_attr(&in).type, FS_FILE);
    take_wcc(&in);
    take_end(&in);
}

static void say_write(struct peer *p, const uint8_t *handle, uint64_t offset, uint32_t len, int c)
{
    struct rig *r = p->rig;

    arg_handle(r, handle);
    xdr_put_u64(&r->args, offset);
    arg_words(r, 3, len, 0u, len);
    check(xdr_padded(len) <= r->args.size - r->args.len);
    memset(r->args.base + r->args.len, c, xdr_padded(len));
    r->args.len += xdr_padded(len);
    say_call(p, NFS_WRITE);
}

static void hear_written(struct peer *p, uint32_t len)
{
    struct xdr_in in = hear(p, NFS_OK);

    take_wcc(&in);
    assert_int_equal(xdr_get_u32(&in), len);
    assert_int_equal(xdr_get_u32(&in), 2); /* FILE_SYNC */
    xdr_get_u64(&in);
    take_end(&in);
}

static void read_is(struct peer *p, const uint8_t *handle, uint64_t offset, uint32_t count,
                    uint32_t len, int c, bool end)
{
    arg_handle(p->rig, handle);
    xdr_put_u64(&p->rig->args, offset);
    arg_words(p->rig, 1, count);
    struct xdr_in in = ask(p, NFS_READ, NFS_OK);
    take_post_attr(&in);
    assert_int_equal(xdr_get_u32(&in), len);
    assert_int_equal(xdr_get_u32(&in), end);
    struct slice data = xdr_get_opaque(&in, NFS_DATA_MAX);
    assert_int_equal(data.len, len);
    for (uint32_t i = 0; i < len; i++)
        assert_int_equal(((const uint8_t *)data.base)[i], c);
    take_end(&in);
}

/* ---- The rig ---- */

static void mount(struct peer *p)
{
    arg_text(p->rig, "/files");
    say_call_to(p, ONC_MOUNT, 3, MOUNT_MNT);
    run(p->rig, ENOUGH_MS);
    struct xdr_in in = hear(p, NFS_OK);
    take_handle(&in, p->rig->root);
    assert_int_equal(xdr_get_u32(&in), 2);
    assert_int_equal(xdr_get_u32(&in), 1);
}

static void rig_init(struct rig *r, uint64_t seed)
{
    struct sim_config config = {.seed = seed};

    memset(r, 0, sizeof(*r));
    r->backend = (struct nfs_backend){rig_find_export, rig_next, rig_ask, rig_submit, NULL, NULL};
    r->pool = 1;
    r->second_volume = NFS_MEMORY_VOLUME;
    r->sim = sim_create(&config);
    struct sim_host *server = sim_host_create(r->sim, 1), *client = sim_host_create(r->sim, 2);
    r->server_loop = sim_loop_create(server);
    r->client_loop = sim_loop_create(client);
    r->memory = nfs_memory_create(r->server_loop);
    r->arg_bytes = malloc(2 << 20);
    check(r->arg_bytes != NULL);
    r->args = xdr_out(r->arg_bytes, 2 << 20);

    struct nfs_server_config nfs = {.loop = r->server_loop,
                                    .backend = &r->backend,
                                    .connections_max = PEERS - 1,
                                    .memory_max = 8 << 20};
    sim_host_addr(server, 2049, &nfs.listen);
    check(nfs_server_create(&nfs, &r->server, &r->addr) == 0);
}

static struct peer *rig_init_mounted(struct rig *r)
{
    rig_init(r, 1);
    struct peer *p = peer_connect(r, 0);
    mount(p);
    return p;
}

static struct nfs_status rig_status(struct rig *r)
{
    struct nfs_status st;

    nfs_server_status(r->server, &st);
    return st;
}

static void rig_deinit(struct rig *r)
{
    loop_halt(r->server_loop);
    loop_halt(r->client_loop);
    nfs_server_close(r->server);
    nfs_memory_free(r->memory);
    loop_destroy(r->server_loop);
    loop_destroy(r->client_loop);
    sim_destroy(r->sim);
    for (uint32_t i = 0; i < PEERS; i++) {
        free(r->peers[i].said);
        free(r->peers[i].heard);
    }
    free(r->arg_bytes);
}

/* ---- RPC ---- */

static void refusals_of_rpc_say_exactly_why(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1);
    struct peer *p = peer_connect(&r, 0);
    say_call_to(p, 100227, 3, 0);
    say_call_to(p, ONC_NFS, 4, 0);
    say_call_to(p, ONC_NFS, 3, 22);
    say_call_to(p, ONC_MOUNT, 3, 6);
    say_call_to(p, ONC_NFS, 3, NFS_GETATTR);
    const uint32_t rpc_3[] = {htobe32(6), 0, htobe32(3), 0, 0, 0};
    say_record(p, (const uint8_t *)rpc_3, sizeof(rpc_3));
    const uint32_t gss[] = {htobe32(7), 0, htobe32(2), htobe32(ONC_NFS), htobe32(3), 0, htobe32(6),
                            0,          0, 0};
    say_record(p, (const uint8_t *)gss, sizeof(gss));
    const uint32_t bad_sys[] = {htobe32(8), 0, htobe32(2), htobe32(ONC_NFS),
                                htobe32(3), 0, htobe32(1), htobe32(4),
                                0,          0, 0};
    say_record(p, (const uint8_t *)bad_sys, sizeof(bad_sys));
    say_call_to(p, ONC_NFS, 3, NFS_NULL);
    run(&r, ENOUGH_MS);

    hear_words(p, (const uint32_t[]){1, 1, 0, 0, 0, 1}, 6);
    hear_words(p, (const uint32_t[]){2, 1, 0, 0, 0, 2, 3, 3}, 8);
    hear_words(p, (const uint32_t[]){3, 1, 0, 0, 0, 3}, 6);
    hear_words(p, (const uint32_t[]){4, 1, 0, 0, 0, 3}, 6);
    hear_words(p, (const uint32_t[]){5, 1, 0, 0, 0, 4}, 6);
    hear_words(p, (const uint32_t[]){6, 1, 1, 0, 2, 2}, 6);
    hear_words(p, (const uint32_t[]){7, 1, 1, 1, 2}, 5);
    hear_words(p, (const uint32_t[]){8, 1, 1, 1, 1}, 5);
    hear_words(p, (const uint32_t[]){6, 1, 0, 0, 0, 0}, 6);
    rig_deinit(&r);
}

static void what_is_no_call_ends_the_connection(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1);
    struct peer *p = peer_connect(&r, 0);
    say(p, "GET / HTTP/1.1\r\n\r\n", 18); /* a fragment of 1.2 GB */
    run(&r, 100);
    assert_false(p->is_closed);
    run(&r, 80 * 1000);
    assert_true(p->is_closed);
    p = peer_connect(&r, 1);
    say(p, "\x80\0\0\x04quit", 8);
    run(&r, 100);
    assert_true(p->is_closed);
    rig_deinit(&r);
}

static void fragments_of_any_size_are_the_same_call(void **state)
{
    (void)state;
    static const uint32_t sizes[] = {1, 3, 4, 100, 1023, 1024, 1025, 9000, 40000};

    for (size_t i = 0; i < COUNT_OF(sizes); i++) {
        struct rig r;
        uint8_t file[NFS_HANDLE_SIZE];

        rig_init(&r, i);
        struct peer *p = peer_connect(&r, 0);
        r.fragment = sizes[i];
        mount(p);
        create(p, "a", file);
        uint32_t len = sizes[i] < 100 ? 10001 : 300001;
        say_write(p, file, 3, len, 'x');
        run(&r, 1000);
        hear_written(p, len);
        read_is(p, file, 3, len + 1, len, 'x', true);
        rig_deinit(&r);
    }
}

/* ---- Files ---- */

/* Gateways of two versions serve the same clients: whatever one has given out, the other knows. */
static void handles_and_ids_of_clients_are_the_same_in_every_version(void **state)
{
    (void)state;
    static const uint8_t tag[] = {0xdc, 0x35, 0xaa, 0x60, 0x11, 0x14, 0x3a, 0x97,
                                  0x89, 0xe3, 0x7f, 0xb5, 0x7f, 0x7f, 0xd9, 0x6a};
    const struct loop_addr address = {{[10] = 0xff, 0xff, 10, 1, 2, 3}, 800};
    uint8_t handle[NFS_HANDLE_SIZE];
    struct rig r;

    rig_init(&r, 1); /* the secret is all zero */
    nfs_handle_put(r.server, 7, 9, handle);
    assert_memory_equal(handle + 16, tag, sizeof(tag));
    assert_true(nfs_client_id(r.server, &address) == 0xe1676bc2d981fe4d);
    rig_deinit(&r);
}

static void forged_handles_are_refused(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);

    for (int i = 0; i < NFS_HANDLE_SIZE; i++) {
        uint8_t forged[NFS_HANDLE_SIZE];
        memcpy(forged, r.root, sizeof(forged));
        forged[i] ^= 2;
        arg_handle(&r, forged);
        struct xdr_in in = ask(p, NFS_GETATTR, NFS_BADHANDLE);
        take_end(&in);
    }
    xdr_put_opaque(&r.args, r.root, 16);
    ask(p, NFS_GETATTR, NFS_BADHANDLE);
    arg_handle(&r, r.root);
    struct xdr_in in = ask(p, NFS_GETATTR, NFS_OK);
    assert_int_equal(take_attr(&in).type, FS_FOLDER);
    take_end(&in);
    rig_deinit(&r);
}

static void names_are_made_found_moved_and_removed(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE], folder[NFS_HANDLE_SIZE], found[NFS_HANDLE_SIZE];

    create(p, "a", file);
    arg_handle(&r, r.root);
    arg_text(&r, "d");
    arg_mode(&r, 0755);
    struct xdr_in in = ask(p, NFS_MKDIR, NFS_OK);
    xdr_get_u32(&in);
    take_handle(&in, folder);

    arg_handle(&r, r.root);
    arg_text(&r, "a");
    arg_handle(&r, folder);
    arg_text(&r, "b");
    in = ask(p, NFS_RENAME, NFS_OK);
    take_wcc(&in);
    take_wcc(&in);
    take_end(&in);

    arg_handle(&r, file);
    arg_handle(&r, r.root);
    arg_text(&r, "c");
    in = ask(p, NFS_LINK, NFS_OK);
    assert_int_equal(take_post_attr(&in).links, 2);
    take_wcc(&in);
    take_end(&in);

    arg_handle(&r, folder);
    arg_text(&r, "b");
    in = ask(p, NFS_LOOKUP, NFS_OK);
    take_handle(&in, found);
    assert_memory_equal(found, file, sizeof(file));
    assert_int_equal(take_post_attr(&in).type, FS_FILE);
    assert_int_equal(take_post_attr(&in).type, FS_FOLDER);
    take_end(&in);

    arg_handle(&r, r.root);
    arg_text(&r, "d");
    in = ask(p, NFS_RMDIR, NFS_NOTEMPTY);
    take_wcc(&in);
    take_end(&in);
    arg_handle(&r, folder);
    arg_text(&r, "b");
    ask(p, NFS_REMOVE, NFS_OK);
    arg_handle(&r, r.root);
    arg_text(&r, "d");
    ask(p, NFS_RMDIR, NFS_OK);
    arg_handle(&r, folder);
    ask(p, NFS_GETATTR, NFS_STALE);
    rig_deinit(&r);
}

static void links_and_devices_come_back_as_they_were_made(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t link[NFS_HANDLE_SIZE];

    arg_handle(&r, r.root);
    arg_text(&r, "l");
    arg_mode(&r, 0777);
    arg_text(&r, "../there");
    struct xdr_in in = ask(p, NFS_SYMLINK, NFS_OK);
    xdr_get_u32(&in);
    take_handle(&in, link);
    assert_int_equal(take_post_attr(&in).type, FS_LINK);

    arg_handle(&r, link);
    in = ask(p, NFS_READLINK, NFS_OK);
    take_post_attr(&in);
    struct slice text = xdr_get_opaque(&in, 100);
    assert_int_equal(text.len, 8);
    assert_memory_equal(text.base, "../there", 8);
    take_end(&in);

    arg_handle(&r, r.root);
    arg_text(&r, "zero");
    arg_words(&r, 1, 4u);
    arg_mode(&r, 0666);
    arg_words(&r, 2, 1u, 5u);
    in = ask(p, NFS_MKNOD, NFS_OK);
    xdr_get_u32(&in);
    take_handle(&in, link);
    assert_int_equal(take_post_attr(&in).type, FS_CHAR);

    arg_handle(&r, r.root);
    arg_text(&r, "file");
    arg_words(&r, 1, 1u);
    ask(p, NFS_MKNOD, NFS_BADTYPE);
    rig_deinit(&r);
}

static void setattr_keeps_its_guard(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    arg_handle(&r, file);
    arg_mode(&r, 0600);
    arg_words(&r, 3, 1u, 5u, 5u);
    struct xdr_in in = ask(p, NFS_SETATTR, NFS_NOT_SYNC);
    take_wcc(&in);
    take_end(&in);

    arg_handle(&r, file);
    arg_words(&r, 4, 0u, 0u, 0u, 1u);
    xdr_put_u64(&r.args, 1000);
    arg_words(&r, 3, 0u, 0u, 0u);
    in = ask(p, NFS_SETATTR, NFS_OK);
    assert_int_equal(take_wcc(&in), 0);
    take_end(&in);
    read_is(p, file, 990, 100, 10, 0, true);
    read_is(p, file, 1000, 100, 0, 0, true);
    read_is(p, file, 10, 100, 100, 0, false);
    rig_deinit(&r);
}

static void same_exclusive_create_is_the_same_file(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    static const enum nfs_error expected[] = {NFS_OK, NFS_OK, NFS_EXIST};

    for (uint32_t i = 0; i < 3; i++) {
        arg_handle(&r, r.root);
        arg_text(&r, "x");
        arg_words(&r, 3, 2u, 77u, i / 2);
        ask(p, NFS_CREATE, expected[i]);
    }
    arg_handle(&r, r.root);
    arg_text(&r, "x");
    arg_words(&r, 1, 1u);
    arg_mode(&r, 0644);
    ask(p, NFS_CREATE, NFS_EXIST);
    rig_deinit(&r);
}

/* Entries of one reply; the cookie to go on from, or 0 at the end. */
static uint64_t list(struct peer *p, uint64_t cookie, bool plus, uint32_t names_max, uint32_t max,
                     uint32_t *count)
{
    struct rig *r = p->rig;
    bool is_last;

    arg_handle(r, r->root);
    xdr_put_u64(&r->args, cookie);
    xdr_put_u64(&r->args, 0);
    if (plus)
        arg_words(r, 1, names_max);
    arg_words(r, 1, max);
    struct xdr_in in = ask(p, plus ? NFS_READDIRPLUS : NFS_READDIR, NFS_OK);
    assert_true((size_t)(in.end - in.at) <= max);
    assert_int_equal(take_post_attr(&in).type, FS_FOLDER);
    xdr_get_u64(&in);
    while (xdr_get_u32(&in) == 1) {
        uint64_t file = xdr_get_u64(&in);
        xdr_get_opaque(&in, 255);
        cookie = xdr_get_u64(&in);
        ++*count;
        if (!plus)
            continue;
        uint8_t handle[NFS_HANDLE_SIZE];
        assert_int_equal(take_post_attr(&in).file, file);
        assert_int_equal(xdr_get_u32(&in), 1);
        take_handle(&in, handle);
    }
    is_last = xdr_get_u32(&in);
    take_end(&in);
    return is_last ? 0 : cookie;
}

static void folders_are_listed_in_parts_that_the_client_can_take(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    char name[40];

    for (uint32_t i = 0; i < 50; i++) {
        uint8_t file[NFS_HANDLE_SIZE];
        snprintf(name, sizeof(name), "file-with-a-number-%u", i);
        create(p, name, file);
    }
    for (uint32_t plus = 0; plus < 2; plus++) {
        static const uint32_t limits[][2] = {
            {100000, 400}, {100000, 1000}, {90, 8192}, {8192, 1 << 20}};
        for (size_t i = 0; i < COUNT_OF(limits); i++) {
            uint32_t count = 0, calls = 0;
            uint64_t cookie = 0;
            do {
                cookie = list(p, cookie, plus, limits[i][0], limits[i][1], &count);
                assert_true(++calls < 60);
            } while (cookie != 0);
            assert_int_equal(count, 52); /* with . and .. */
        }
    }
    arg_handle(&r, r.root);
    arg_words(&r, 5, 0u, 0u, 0u, 0u, 100u);
    ask(p, NFS_READDIR, NFS_TOOSMALL);
    arg_handle(&r, r.root);
    arg_words(&r, 5, 0u, 0u, 0u, 1u, 8192u);
    ask(p, NFS_READDIR, NFS_BAD_COOKIE);
    rig_deinit(&r);
}

/* A handle opens the file, as LOOKUP's does: that takes the right to search the folder. */
static void who_may_only_read_a_folder_gets_names_and_no_handles(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    arg_handle(&r, r.root);
    arg_mode(&r, 0744);
    arg_words(&r, 1, 0u);
    ask(p, NFS_SETATTR, NFS_OK);
    r.uid = 5;
    arg_handle(&r, r.root);
    arg_words(&r, 6, 0u, 0u, 0u, 0u, 8192u, 8192u);
    struct xdr_in in = ask(p, NFS_READDIRPLUS, NFS_OK);
    take_post_attr(&in);
    xdr_get_u64(&in);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(xdr_get_u32(&in), 1);
        xdr_get_u64(&in);
        xdr_get_opaque(&in, 255);
        xdr_get_u64(&in);
        assert_int_equal(xdr_get_u64(&in), 0); /* neither attributes nor handle */
    }
    assert_int_equal(xdr_get_u64(&in), 1); /* that was all */
    take_end(&in);
    rig_deinit(&r);
}

static void what_describes_the_volume_has_its_fields(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);

    arg_handle(&r, r.root);
    struct xdr_in in = ask(p, NFS_FSINFO, NFS_OK);
    take_post_attr(&in);
    assert_int_equal(xdr_get_u32(&in), NFS_DATA_MAX);
    xdr_get_fixed(&in, 6 * 4 + 8 + 8);
    assert_int_equal(xdr_get_u32(&in), 0x1b);
    take_end(&in);

    arg_handle(&r, r.root);
    in = ask(p, NFS_FSSTAT, NFS_OK);
    take_post_attr(&in);
    uint64_t total = xdr_get_u64(&in);
    assert_true(total >= xdr_get_u64(&in));
    xdr_get_fixed(&in, 4 * 8 + 4);
    take_end(&in);

    arg_handle(&r, r.root);
    in = ask(p, NFS_PATHCONF, NFS_OK);
    take_post_attr(&in);
    xdr_get_u32(&in);
    assert_int_equal(xdr_get_u32(&in), 255);
    xdr_get_fixed(&in, 16);
    take_end(&in);

    arg_handle(&r, r.root);
    arg_words(&r, 1, 0x3fu);
    in = ask(p, NFS_ACCESS, NFS_OK);
    take_post_attr(&in);
    assert_int_equal(xdr_get_u32(&in) & 0x1f, 0x1f);
    take_end(&in);

    arg_handle(&r, r.root);
    arg_words(&r, 3, 0u, 0u, 0u);
    in = ask(p, NFS_COMMIT, NFS_OK);
    take_wcc(&in);
    assert_int_equal(xdr_get_u64(&in), 1);
    take_end(&in);
    rig_deinit(&r);
}

/* ---- Writes ---- */

static void write_is_allowed_then_done_then_reported(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.holds = true;
    say_write(p, file, 4096, NFS_DATA_MAX, 'w');
    run(&r, 2000);
    assert_int_equal(r.held[0].meta->request.op, FS_WRITE_CHECK);
    release(&r);
    assert_int_equal(r.held[0].io->kind, CLIENT_WRITE);
    assert_int_equal(r.held[0].io->len, NFS_DATA_MAX);
    release(&r);
    assert_int_equal(r.held[0].meta->request.op, FS_WRITTEN);
    assert_true(r.held[0].meta->repeats && !r.held[0].meta->changes); /* its reply is not kept */
    assert_int_equal(p->heard_start, p->heard_end);
    release(&r);
    hear_written(p, NFS_DATA_MAX);
    release_all(&r);
    read_is(p, file, 4096, NFS_DATA_MAX, NFS_DATA_MAX, 'w', true);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

/* It would be answered, newer data would be written there, and the first one would come last. */
static void write_that_comes_again_waits_for_its_first(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.holds = true;
    say_write(p, file, 0, 100, 'w');
    run(&r, ENOUGH_MS);
    release(&r);
    assert_int_equal(r.held[0].io->kind, CLIENT_WRITE);
    r.holds = false;

    struct peer *next = peer_connect(&r, 1), *gone = peer_connect(&r, 2);
    say_write(next, file, 100, 200, 'w'); /* behind it */
    run(&r, ENOUGH_MS);
    hear_written(next, 200);
    say_write(next, file, 0, 100, 'w'); /* the gateway may not know that its connection is lost */
    say_write(gone, file, 0, 100, 'w');
    run(&r, ENOUGH_MS);
    assert_int_equal(next->heard_start, next->heard_end);
    loop_conn_close(p->conn);
    p->is_closed = true;
    loop_conn_close(gone->conn);
    gone->is_closed = true;
    run(&r, ENOUGH_MS);
    assert_int_equal(rig_status(&r).connections, 2); /* who waited is waited for by nobody */
    release(&r);
    hear_written(next, 100);
    assert_int_equal(rig_status(&r).connections, 1);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

static void read_shows_no_zeros_that_the_file_never_had(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r), *other = peer_connect(&r, 1);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    say_write(p, file, 0, 10000, 'w');
    run(&r, ENOUGH_MS);
    hear_written(p, 10000);
    r.holds = true;
    arg_handle(&r, file);
    arg_words(&r, 3, 0u, 0u, 9000u);
    say_call(p, NFS_READ);
    run(&r, ENOUGH_MS);
    release(&r);
    assert_int_equal(r.held[0].io->kind, CLIENT_READ);

    r.holds = false;
    arg_handle(&r, file);
    arg_words(&r, 9, 0u, 0u, 0u, 1u, 0u, 5000u, 0u, 0u, 0u); /* its size */
    ask(other, NFS_SETATTR, NFS_OK);
    release_all(&r);
    struct xdr_in in = hear(p, NFS_OK);
    assert_int_equal(take_post_attr(&in).size, 5000);
    assert_int_equal(xdr_get_u32(&in), 5000);
    assert_int_equal(xdr_get_u32(&in), 1);
    struct slice data = xdr_get_opaque(&in, NFS_DATA_MAX);
    assert_int_equal(((const uint8_t *)data.base)[4999], 'w');
    rig_deinit(&r);
}

static void write_is_done_again_when_the_volume_moved_or_the_file_was_cut(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.holds = true;
    say_write(p, file, 0, 5000, 'w');
    run(&r, ENOUGH_MS);
    release(&r);
    refuse(&r, -EKEYREVOKED);
    assert_int_equal(r.held[0].meta->request.op, FS_WRITE_CHECK);
    release(&r);
    release(&r);
    assert_int_equal(r.held[0].meta->request.op, FS_WRITTEN);
    r.held[0].meta->request.cuts++; /* as if somebody had cut the file meanwhile */
    release(&r);
    assert_int_equal(r.held[0].meta->request.op, FS_WRITE_CHECK);
    release_all(&r);
    hear_written(p, 5000);
    rig_deinit(&r);
}

/* Parts of it may be on the disks. */
static void write_that_failed_is_reported_too(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.holds = true;
    say_write(p, file, 4096, 5000, 'w');
    run(&r, ENOUGH_MS);
    release(&r);
    refuse(&r, -ENOSPC);
    assert_int_equal(r.held[0].meta->request.op, FS_NOT_WRITTEN);
    assert_int_equal(r.held[0].meta->request.offset + r.held[0].meta->request.len, 9096);
    release(&r);
    hear(p, NFS_NOSPC);

    say_write(p, file, 0, 100, 'w');
    run(&r, ENOUGH_MS);
    release(&r);
    release(&r);
    struct peer *other = peer_connect(&r, 1);
    r.holds = false;
    arg_handle(&r, r.root);
    arg_text(&r, "a");
    ask(other, NFS_REMOVE, NFS_OK);
    r.holds = true;
    release(&r);
    assert_int_equal(r.held[0].meta->request.op, FS_NOT_WRITTEN);
    release(&r);
    hear(p, NFS_STALE);
    rig_deinit(&r);
}

/* A hard mount gives an error to its program, but sends again what got no answer. */
static void write_through_a_node_whose_map_is_late_is_no_error(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.holds = true;
    say_write(p, file, 0, 100, 'w');
    run(&r, ENOUGH_MS);
    release(&r);
    refuse(&r, -EAGAIN);
    assert_int_equal(r.held[0].meta->request.op, FS_NOT_WRITTEN);
    release_all(&r);
    assert_true(p->is_closed);
    assert_int_equal(p->heard_start, p->heard_end);
    rig_deinit(&r);
}

static void write_that_nobody_can_tell_about_ends_the_connection(void **state)
{
    (void)state;
    static const int results[] = {-EPERM, -ECANCELED, -ETIMEDOUT};

    for (size_t i = 0; i < COUNT_OF(results); i++) {
        struct rig r;
        struct peer *p = rig_init_mounted(&r);
        uint8_t file[NFS_HANDLE_SIZE];

        create(p, "a", file);
        r.holds = true;
        say_write(p, file, 0, 100, 'w');
        run(&r, ENOUGH_MS);
        release(&r);
        refuse(&r, results[i]);
        assert_true(p->is_closed);
        assert_int_equal(p->heard_start, p->heard_end);
        assert_int_equal(rig_status(&r).connections, 0);
        rig_deinit(&r);
    }
}

/* ---- Late copies ---- */

/* A WRITE of 100 bytes has been asked about, and is held. */
static struct nfs_meta *write_is_asked(struct peer *p, const uint8_t *file)
{
    struct rig *r = p->rig;

    r->holds = true;
    say_write(p, file, 0, 100, 'w');
    run(r, ENOUGH_MS);
    assert_int_equal(r->held_count, 1);
    assert_int_equal(r->held[0].meta->request.op, FS_WRITE_CHECK);
    assert_int_not_equal(r->held[0].meta->write, 0);
    return r->held[0].meta;
}

static void bytes_go_under_the_epoch_in_which_they_were_allowed(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    uint32_t number = write_is_asked(p, file)->write;
    release(&r);
    assert_int_equal(r.held[0].io->epoch, 1);
    refuse(&r, -EKEYREVOKED); /* then it is another WRITE to the owner */
    assert_int_equal(r.held[0].meta->request.op, FS_WRITE_CHECK);
    assert_int_equal(r.held[0].meta->write, number + 1);
    release_all(&r);
    hear_written(p, 100);
    rig_deinit(&r);
}

static void late_copy_changes_nothing(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    run(&r, 10000);
    struct nfs_meta *m = write_is_asked(p, file);
    uint32_t number = m->write;
    m->copy_ms = 5000; /* by a connection that is newer than this one */
    release(&r);
    assert_true(p->is_closed);
    assert_int_equal(r.held[0].meta->request.op, FS_GETATTR); /* the owner hears of its end */
    assert_int_equal(r.held[0].meta->write, number);
    release(&r);
    assert_int_equal(r.held_count, 0);
    assert_int_equal(rig_status(&r).connections, 0);

    struct peer *next = peer_connect(&r, 1); /* its client lives, and sends it again */
    write_is_asked(next, file)->copy_ms = 5000;
    release_all(&r);
    hear_written(next, 100);
    rig_deinit(&r);
}

/* A client that did not leave within a moment is still there, and does not lose its connection. */
static void new_owner_is_asked_again_or_the_connection_ends(void **state)
{
    (void)state;
    for (uint32_t waits_s = 0; waits_s < 4; waits_s += 3) {
        struct rig r;
        struct peer *p = rig_init_mounted(&r);
        uint8_t file[NFS_HANDLE_SIZE];
        create(p, "a", file);
        for (uint32_t i = 0; i < 10; i++) { /* it is not quiet */
            run(&r, 1000);
            arg_handle(&r, r.root);
            ask(p, NFS_GETATTR, NFS_OK);
        }
        struct nfs_meta *m = write_is_asked(p, file);
        run(&r, waits_s * 1000);
        m->known_ms = 0;
        release_all(&r);
        assert_int_equal(p->is_closed, waits_s > 0);
        if (!p->is_closed)
            hear_written(p, 100);
        rig_deinit(&r);
    }
}

/* One call is the same at every gateway, from whatever port, and whatever its data are by now. */
static void write_has_a_name_of_its_own(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r), *next = peer_connect(&r, 1);
    uint8_t file[NFS_HANDLE_SIZE];
    uint64_t names[4];

    create(p, "a", file);
    r.holds = true;
    say_write(p, file, 0, 100, 'w');
    run(&r, ENOUGH_MS);
    r.xid--;
    say_write(next, file, 500, 100, 'w');
    run(&r, ENOUGH_MS);
    say_write(next, file, 1000, 100, 'w');
    run(&r, ENOUGH_MS);
    for (uint32_t i = 0; i < 3; i++)
        names[i] = r.held[i].meta->request.cookie;
    assert_true(names[0] != names[1] && names[1] != names[2]);
    release_all(&r);
    r.holds = true;
    r.xid -= 2;
    say_write(next, file, 0, 100, 'v');
    run(&r, ENOUGH_MS);
    assert_int_equal(r.held[0].meta->request.cookie, names[0]);
    release_all(&r);
    rig_deinit(&r);
}

/* Wherever it is when its client goes. */
static void end_of_a_write_is_told_without_its_client(void **state)
{
    (void)state;
    static const struct {
        uint32_t steps; /* that are done before */
        int result;     /* of the next */
        enum fs_op op;  /* with which it is told; 0: it is not */
    } cases[] = {{0, 0, FS_GETATTR},
                 {1, 0, FS_WRITTEN},
                 {1, -EIO, FS_NOT_WRITTEN},
                 {1, -EKEYREVOKED, FS_NOT_WRITTEN},
                 {1, -EPERM, 0}, /* it may not have ended */
                 {0, -ETIMEDOUT, 0}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct rig r;
        struct peer *p = rig_init_mounted(&r);
        uint8_t file[NFS_HANDLE_SIZE];
        create(p, "a", file);
        write_is_asked(p, file);
        for (uint32_t step = 0; step < cases[i].steps; step++)
            release(&r);
        loop_conn_close(p->conn);
        p->is_closed = true;
        run(&r, ENOUGH_MS);
        if (cases[i].result == 0)
            release(&r);
        else
            refuse(&r, cases[i].result);
        assert_int_equal(r.held_count, cases[i].op != 0);
        assert_true(cases[i].op == 0 || r.held[0].meta->request.op == cases[i].op);
        release_all(&r);
        assert_int_equal(rig_status(&r).connections, 0);
        assert_int_equal(rig_status(&r).memory_bytes, 0);
        rig_deinit(&r);
    }
}

/* The file was cut meanwhile, and then it was gone: but some bytes may be somewhere. */
static void write_that_is_refused_later_is_reported_too(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r), *other = peer_connect(&r, 1);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    write_is_asked(p, file);
    release(&r);
    release(&r);
    r.held[0].meta->request.cuts++;
    release(&r);
    assert_int_equal(r.held[0].meta->request.op, FS_WRITE_CHECK);
    r.holds = false;
    arg_handle(&r, r.root);
    arg_text(&r, "a");
    ask(other, NFS_REMOVE, NFS_OK);
    r.holds = true;
    release(&r);
    assert_int_equal(r.held[0].meta->request.op, FS_NOT_WRITTEN);
    release(&r);
    hear(p, NFS_STALE);
    rig_deinit(&r);
}

/* The owner may have forgotten its copies. */
static void write_that_is_too_old_is_not_done(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    write_is_asked(p, file);
    run(&r, 61000);
    release(&r);
    assert_true(p->is_closed);
    assert_int_equal(r.held[0].meta->request.op, FS_GETATTR);
    release_all(&r);

    struct peer *busy = peer_connect(&r, 1);
    r.holds = true;
    for (uint32_t i = 0; i < 1000; i++) { /* most of them stay in the socket */
        arg_handle(&r, r.root);
        say_call(busy, NFS_GETATTR);
    }
    run(&r, 31000);
    assert_false(busy->is_closed);
    release_all(&r);
    run(&r, ENOUGH_MS);
    assert_true(busy->is_closed);
    rig_deinit(&r);
}

/* Some fifty of these fill what is read at once. */
static void say_long_name(struct peer *p, enum nfs_procedure procedure)
{
    char name[201] = {0};

    memset(name, 'n', sizeof(name) - 1);
    arg_handle(p->rig, p->rig->root);
    arg_text(p->rig, name);
    say_call(p, procedure);
}

/* Its client may have gone on elsewhere, and made a file of that name again. */
static void change_that_lay_in_the_socket_for_minutes_is_not_done(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);

    r.holds = true;
    for (uint32_t i = 0; i < 600; i++)
        say_long_name(p, NFS_LOOKUP);
    say_long_name(p, NFS_REMOVE);
    run(&r, ENOUGH_MS);
    for (uint32_t i = 0; i < 600; i++) /* two minutes; old questions do no harm */
        release(&r);
    assert_int_equal(r.held_count, 0);
    assert_true(p->is_closed);
    rig_deinit(&r);
}

static void write_that_was_read_and_found_no_memory_is_not_done_minutes_later(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.holds = true;
    for (uint32_t i = 0; i < 64; i++) {
        arg_handle(&r, r.root);
        say_call(p, NFS_GETATTR);
    }
    say_write(p, file, 0, 100, 'w');
    run(&r, 120 * 1000);
    release(&r);
    assert_true(p->is_closed);
    assert_int_equal(r.held_count, 63);
    release_all(&r);
    rig_deinit(&r);
}

static void write_that_waits_for_memory_keeps_its_connection(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.holds = true;
    for (uint32_t i = 0; i < 3; i++)
        say_write(p, file, (uint64_t)i * 100000, 100000, 'x');
    run(&r, 200 * 1000);
    assert_false(p->is_closed);
    release_all(&r);
    rig_deinit(&r);
}

/* One call comes for each that is answered, and there are always more than one read takes. */
static void backlog_that_moves_is_not_old(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);

    r.holds = true;
    for (uint32_t i = 0; i < 1500; i++) { /* five minutes */
        say_long_name(p, NFS_REMOVE);
        if (i == 200)
            run(&r, ENOUGH_MS);
        if (i >= 200)
            release(&r);
    }
    assert_false(p->is_closed);
    release_all(&r);
    rig_deinit(&r);
}

/* What came meanwhile may be of clients that have gone on elsewhere long ago. */
static void gateway_that_stood_still_does_no_old_writes(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.holds = true;
    sim_loop_hold(r.server_loop, 40 * NS_PER_S);
    struct peer *next = peer_connect(&r, 1);
    say_write(p, file, 0, 100, 'w');
    say_write(next, file, 0, 100, 'w');
    run(&r, 41000);
    assert_int_equal(r.held_count, 0);
    assert_true(p->is_closed && next->is_closed);

    sim_loop_hold(r.server_loop, 5 * NS_PER_S);
    uint64_t now = loop_now(r.server_loop);
    next = peer_connect(&r, 2);
    run(&r, 5000);
    /* A connection is as old as its client takes it to be. */
    assert_in_range(write_is_asked(next, file)->conn_ns, now - 100 * NS_PER_MS,
                    now + 100 * NS_PER_MS);
    release_all(&r);
    hear_written(next, 100);
    rig_deinit(&r);
}

/* The client's kernel sent it again and again to a network that was cut. Meanwhile the client went
 * on elsewhere, and then the volume got a new owner, who knows nothing of that. */
static void write_that_the_network_held_up_is_not_done_after_a_new_owner_began(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    run(&r, 20000);
    write_is_asked(p, file)->known_ms = 1000;
    release(&r);
    assert_true(p->is_closed);
    assert_int_equal(r.held[0].meta->request.op, FS_GETATTR); /* no bytes go */
    release_all(&r);

    struct peer *next = peer_connect(&r, 1); /* nothing on this one is so old */
    run(&r, 2500);
    write_is_asked(next, file)->known_ms = 3500;
    release_all(&r);
    hear_written(next, 100);
    run(&r, 10000); /* quiet, but not since before what the owner knows */
    write_is_asked(next, file)->known_ms = 9000;
    release_all(&r);
    hear_written(next, 100);
    rig_deinit(&r);
}

/* Else there would always be a small one to some of its bytes. */
static void large_write_comes_to_its_turn(void **state)
{
    (void)state;
    for (uint32_t leaves = 0; leaves < 2; leaves++) {
        struct rig r;
        struct peer *p = rig_init_mounted(&r), *large = peer_connect(&r, 1);
        uint8_t file[NFS_HANDLE_SIZE];

        create(p, "a", file);
        write_is_asked(p, file);
        say_write(large, file, 0, 100000, 'l');
        run(&r, ENOUGH_MS);
        say_write(p, file, 4096, 100, 's');
        run(&r, ENOUGH_MS);
        assert_int_equal(r.held_count, 1);
        if (leaves) {
            loop_conn_close(large->conn);
            large->is_closed = true;
            run(&r, ENOUGH_MS);
            assert_int_equal(r.held_count, 2);
            assert_int_equal(r.held[1].meta->request.offset, 4096);
        } else {
            for (uint32_t step = 0; step < 3; step++)
                release(&r);
            assert_int_equal(r.held_count, 1);
            assert_int_equal(r.held[0].meta->request.len, 100000);
        }
        release_all(&r);
        run(&r, ENOUGH_MS);
        assert_int_equal(rig_status(&r).calls_total[NFS_WRITE], leaves ? 2 : 3);
        rig_deinit(&r);
    }
}

static void bytes_that_do_not_fit_their_write_are_garbage(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);

    static const uint32_t lens[][2] = {{4000, 4000}, {1 << 20, 1 << 20}};
    for (size_t i = 0; i < COUNT_OF(lens); i++) {
        arg_handle(&r, r.root);
        xdr_put_u64(&r.args, 0);
        arg_words(&r, 4, lens[i][0], 0u, lens[i][1], 0u);
        uint32_t xid = say_call_to(p, ONC_NFS, 3, NFS_WRITE);
        run(&r, ENOUGH_MS);
        hear_words(p, (const uint32_t[]){xid, 1, 0, 0, 0, 4}, 6);
    }
    rig_deinit(&r);
}

static void values_out_of_range_get_the_error_of_their_procedure(void **state)
{
    static const uint32_t writes[][3] = {{3, 0, 4}, {4, 3, 4}, {2 << 20, 0, 2 << 20}};
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    for (size_t i = 0; i < COUNT_OF(writes); i++) { /* count, how stable, bytes of data */
        arg_handle(&r, file);
        arg_words(&r, 6, 0u, 0u, writes[i][0], writes[i][1], writes[i][2], 0u);
        ask(p, NFS_WRITE, NFS_INVAL);
    }
    arg_handle(&r, file);
    arg_words(&r, 9, 0u, 0u, 0u, 0u, 2u, 0u, 1000000000u, 0u, 0u); /* nanoseconds of atime */
    ask(p, NFS_SETATTR, NFS_INVAL);
    arg_handle(&r, r.root);
    arg_text(&r, "b");
    arg_words(&r, 1, 8u);
    ask(p, NFS_MKNOD, NFS_BADTYPE);
    rig_deinit(&r);
}

/* ---- Once ---- */

static void call_that_is_sent_again_is_executed_once(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    for (uint32_t i = 0; i < 2; i++) {
        arg_handle(&r, r.root);
        arg_text(&r, "a");
        ask(p, NFS_REMOVE, NFS_OK);
        r.xid--;
    }
    assert_int_equal(r.memory->repeated_count, 1);
    r.xid++;
    arg_handle(&r, r.root);
    arg_text(&r, "a");
    ask(p, NFS_REMOVE, NFS_NOENT);
    r.xid--; /* the same xid, and another call */
    arg_handle(&r, r.root);
    arg_text(&r, "b");
    ask(p, NFS_REMOVE, NFS_NOENT);
    assert_int_equal(r.memory->repeated_count, 1);
    rig_deinit(&r);
}

/* ---- Exports ---- */

static void squash_says_who_is_nobody(void **state)
{
    (void)state;
    static const struct {
        enum nfs_squash squash;
        uint32_t uid, seen;
    } cases[] = {
        {NFS_SQUASH_NONE, 0, 0}, {NFS_SQUASH_NONE, 5, 5},    {NFS_SQUASH_ROOT, 0, 65534},
        {NFS_SQUASH_ROOT, 5, 5}, {NFS_SQUASH_ALL, 5, 65534}, {NFS_SQUASH_ALL, 0, 65534},
    };
    struct rig r;
    struct peer *p = rig_init_mounted(&r);

    r.holds = true;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        r.memory->export.squash = cases[i].squash;
        r.uid = cases[i].uid;
        arg_handle(&r, r.root);
        say_call(p, NFS_GETATTR);
        run(&r, ENOUGH_MS);
        assert_int_equal(r.held[0].meta->request.cred.uid, cases[i].seen);
        assert_int_equal(r.held[0].meta->request.cred.gid, cases[i].seen);
        release(&r);
    }
    rig_deinit(&r);
}

static void export_is_judged_at_each_call(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);

    r.memory->export.read_only = true;
    arg_handle(&r, r.root);
    arg_text(&r, "d");
    arg_mode(&r, 0755);
    ask(p, NFS_MKDIR, NFS_ROFS);
    arg_handle(&r, r.root);
    arg_words(&r, 1, 0x3fu);
    struct xdr_in in = ask(p, NFS_ACCESS, NFS_OK);
    take_post_attr(&in);
    assert_int_equal(xdr_get_u32(&in) & 0x1c, 0);

    r.memory->export.any_port = false; /* the client's port is a high one */
    arg_handle(&r, r.root);
    ask(p, NFS_GETATTR, NFS_ACCES);
    arg_text(&r, "/files");
    say_call_to(p, ONC_MOUNT, 3, MOUNT_MNT);
    run(&r, LOOK_MS);
    hear(p, NFS_ACCES);

    r.memory->export.any_port = true;
    r.export_result = -EACCES;
    arg_handle(&r, r.root);
    ask(p, NFS_GETATTR, NFS_ACCES);
    say_call_to(p, ONC_MOUNT, 3, MOUNT_EXPORT);
    run(&r, ENOUGH_MS);
    in = hear(p, 0); /* the list ends at once */
    take_end(&in);
    r.export_result = -ENOENT;
    arg_handle(&r, r.root);
    ask(p, NFS_GETATTR, NFS_STALE);
    rig_deinit(&r);
}

/* Whoever made it through another node a moment ago may mount it here. */
static void export_that_comes_with_the_next_map_is_waited_for(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r), *gone = peer_connect(&r, 1);

    r.export_result = -EACCES;
    arg_text(&r, "/files");
    say_call_to(p, ONC_MOUNT, 3, MOUNT_MNT);
    arg_text(&r, "/files");
    say_call_to(gone, ONC_MOUNT, 3, MOUNT_MNT);
    run(&r, ENOUGH_MS);
    assert_int_equal(p->heard_end, p->heard_start);
    loop_conn_close(gone->conn);
    gone->is_closed = true;
    run(&r, 10);
    r.export_result = 0;
    run(&r, ENOUGH_MS);
    hear(p, NFS_OK);
    rig_deinit(&r);
}

static void make_folder(struct peer *p, const uint8_t *in_folder, const char *name, uint32_t mode,
                        uint8_t handle[NFS_HANDLE_SIZE])
{
    arg_handle(p->rig, in_folder);
    arg_text(p->rig, name);
    arg_mode(p->rig, mode);
    struct xdr_in in = ask(p, NFS_MKDIR, NFS_OK);
    assert_int_equal(xdr_get_u32(&in), 1);
    take_handle(&in, handle);
}

/* The handle, if it was mounted. */
static void mount_says(struct peer *p, const char *path, enum nfs_error error,
                       uint8_t handle[NFS_HANDLE_SIZE])
{
    arg_text(p->rig, path);
    say_call_to(p, ONC_MOUNT, 3, MOUNT_MNT);
    run(p->rig, LOOK_MS);
    struct xdr_in in = hear(p, error);
    if (error == NFS_OK)
        take_handle(&in, handle);
}

static void any_folder_can_be_mounted_by_the_exports_rules(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t outer[NFS_HANDLE_SIZE], inner[NFS_HANDLE_SIZE], mine[NFS_HANDLE_SIZE];
    uint8_t file[NFS_HANDLE_SIZE], got[NFS_HANDLE_SIZE];

    make_folder(p, r.root, "outer", 0755, outer);
    make_folder(p, outer, "in ner", 0755, inner);
    make_folder(p, r.root, "private", 0700, mine);
    make_folder(p, mine, "open", 0777, mine);
    create(p, "file", file);

    mount_says(p, "/files/outer", NFS_OK, got);
    assert_memory_equal(got, outer, sizeof(got));
    mount_says(p, "files//outer/in ner/", NFS_OK, got);
    assert_memory_equal(got, inner, sizeof(got));
    mount_says(p, "/files/outer/none", NFS_NOENT, got);
    mount_says(p, "/files/file", NFS_NOTDIR, got);
    mount_says(p, "/files/file/more", NFS_NOTDIR, got);
    mount_says(p, "/files/private/open", NFS_OK, got);
    r.memory->export.squash = NFS_SQUASH_ALL; /* nobody may enter what is private */
    mount_says(p, "/files/private/open", NFS_ACCES, got);
    r.export_result = -EACCES;
    mount_says(p, "/files/outer", NFS_ACCES, got);
    rig_deinit(&r);
}

/* ---- The log ---- */

struct refusals {
    struct log_sink sink; /* first */
    uint32_t lines;
    char last[512];
};

static void refusals_write(struct log_sink *sink, const char *line, uint32_t len)
{
    struct refusals *l = (struct refusals *)sink;

    check(len < sizeof(l->last));
    if (strstr(line, "mount refused") == NULL)
        return;
    l->lines++;
    memcpy(l->last, line, len);
    l->last[len] = '\0';
}

static uint64_t refusals_wall_us(struct log_sink *sink)
{
    (void)sink;
    return 0;
}

static void refused_mount_is_logged_with_its_reason(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    struct refusals log = {.sink = {refusals_write, refusals_wall_us}};
    uint8_t got[NFS_HANDLE_SIZE];

    log_set(&log.sink, LOG_INFO, "node.1");
    mount_says(p, "/other\nlevel=error", NFS_NOENT, got);
    assert_non_null(strstr(log.last, "no volume has this name\" path=/other?level=error client="));
    mount_says(p, "/files/none", NFS_NOENT, got);
    assert_non_null(strstr(log.last, "no such directory"));
    r.memory->export.any_port = false;
    mount_says(p, "/files", NFS_ACCES, got);
    assert_non_null(strstr(log.last, "--any-port"));
    r.export_result = -EACCES;
    mount_says(p, "/files", NFS_ACCES, got);
    assert_non_null(strstr(log.last, "not exported to this address"));

    for (int i = 0; i < 50; i++) /* a client that tries for ever */
        mount_says(p, "/files", NFS_ACCES, got);
    assert_int_equal(log.lines, 10);
    run(&r, 60 * 1000);
    mount_says(p, "/files", NFS_ACCES, got);
    assert_int_equal(log.lines, 11);
    assert_non_null(strstr(log.last, "left_out=44"));
    log_set(NULL, LOG_INFO, NULL);
    rig_deinit(&r);
}

static void mount_lists_and_finds_volumes_by_name(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    static const struct {
        const char *path;
        enum nfs_error error;
    } cases[] = {{"files", NFS_OK}, {"/files/", NFS_OK},  {"/", NFS_NOENT},
                 {"", NFS_NOENT},   {"/file", NFS_NOENT}, {"/files/d", NFS_NOENT}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        arg_text(&r, cases[i].path);
        say_call_to(p, ONC_MOUNT, 3, MOUNT_MNT);
        run(&r, LOOK_MS);
        hear(p, cases[i].error);
    }
    r.memory->export.any_port = false; /* showmount comes from any port */
    say_call_to(p, ONC_MOUNT, 3, MOUNT_EXPORT);
    run(&r, ENOUGH_MS);
    struct xdr_in in = hear(p, 1);
    struct slice path = xdr_get_opaque(&in, 100);
    assert_int_equal(path.len, 6);
    assert_memory_equal(path.base, "/files", 6);
    assert_int_equal(xdr_get_u64(&in), 0);
    take_end(&in);
    say_call_to(p, ONC_MOUNT, 3, MOUNT_DUMP);
    run(&r, ENOUGH_MS);
    in = hear(p, 0);
    take_end(&in);
    rig_deinit(&r);
}

/* ---- No room ---- */

static void client_waits_for_the_room_of_removed_files(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t old[NFS_HANDLE_SIZE], file[NFS_HANDLE_SIZE];

    create(p, "old", old);
    say_write(p, old, 0, 4096, 'x');
    run(&r, ENOUGH_MS);
    hear_written(p, 4096);
    create(p, "file", file);
    for (int removed = 0; removed < 2; removed++) {
        r.holds = true;
        say_write(p, file, 0, 4096, 'x');
        run(&r, ENOUGH_MS);
        release(&r); /* it may write, */
        refuse(&r, -ENOSPC);
        release_all(&r);
        hear(p, removed ? NFS_JUKEBOX : NFS_NOSPC);
        if (removed)
            break;
        arg_handle(&r, r.root);
        arg_text(&r, "old");
        ask(p, NFS_REMOVE, NFS_OK);
    }
    rig_deinit(&r);
}

/* ---- Portmapper ---- */

static uint32_t ask_port(struct peer *p, uint32_t program, uint32_t transport)
{
    arg_words(p->rig, 4, program, 3u, transport, 0u);
    say_call_to(p, ONC_PORTMAP, 2, PORTMAP_GET);
    run(p->rig, ENOUGH_MS);
    struct xdr_in in = hear_record(p);
    xdr_get_fixed(&in, 6 * 4);
    uint32_t port = xdr_get_u32(&in);
    take_end(&in);
    return port;
}

static void address_is(struct peer *p, const char *known_as, const char *expected)
{
    arg_words(p->rig, 2, (uint32_t)ONC_MOUNT, 3u);
    arg_text(p->rig, "tcp");
    arg_text(p->rig, known_as);
    arg_text(p->rig, "");
    say_call_to(p, ONC_PORTMAP, 4, PORTMAP_GET);
    run(p->rig, ENOUGH_MS);
    struct xdr_in in = hear_record(p);
    xdr_get_fixed(&in, 6 * 4);
    struct slice text = xdr_get_opaque(&in, 100);
    take_end(&in);
    assert_int_equal(text.len, strlen(expected));
    assert_memory_equal(text.base, expected, text.len);
}

static void clients_find_the_port_of_nfs(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);

    assert_int_equal(ask_port(p, ONC_NFS, 6), 2049);
    assert_int_equal(ask_port(p, ONC_MOUNT, 6), 2049);
    assert_int_equal(ask_port(p, ONC_NFS, 17), 0); /* not over UDP */
    assert_int_equal(ask_port(p, ONC_NLM, 6), 2049);
    assert_int_equal(ask_port(p, ONC_NSM, 6), 2049);
    address_is(p, "192.0.2.7.0.111", "192.0.2.7.8.1");
    address_is(p, "fd00::7.0.111", "fd00::7.8.1");
    address_is(p, "no address.0.1", "10.0.0.1.8.1");
    address_is(p, "", "10.0.0.1.8.1");
    rig_deinit(&r);
}

static void datagrams_are_answered_and_never_with_a_long_list(void **state)
{
    (void)state;
    const struct portmap map = {.nfs = {.port = 2049}, .own = {.port = 111}};
    uint8_t reply[1024];
    uint32_t call[14] = {htobe32(5),           0,          htobe32(2),
                         htobe32(ONC_PORTMAP), htobe32(2), htobe32(PORTMAP_GET)};
    const struct slice bytes = {call, sizeof(call)};

    call[10] = htobe32(ONC_MOUNT);
    call[12] = htobe32(6);
    assert_int_equal(portmap_answer((void *)&map, bytes, reply, sizeof(reply)), 28);
    struct xdr_in in = xdr_in((struct slice){reply, 28});
    assert_int_equal(xdr_get_u32(&in), 5);
    xdr_get_fixed(&in, 5 * 4);
    assert_int_equal(xdr_get_u32(&in), 2049);

    assert_int_equal(portmap_answer((void *)&map, (struct slice){call, 44}, reply, 1024), 24);
    assert_int_equal(be32toh(((const uint32_t *)(const void *)reply)[5]), 4); /* GARBAGE_ARGS */
    call[5] = htobe32(PORTMAP_DUMP);
    assert_int_equal(portmap_answer((void *)&map, bytes, reply, sizeof(reply)), 0);
    call[3] = htobe32(ONC_NFS);
    call[4] = htobe32(3);
    assert_int_equal(portmap_answer((void *)&map, bytes, reply, sizeof(reply)), 0);
    assert_int_equal(portmap_answer((void *)&map, (struct slice){call, 3}, reply, 1024), 0);
}

/* ---- Limits ---- */

static void depth_and_memory_are_bounded(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.holds = true;
    for (uint32_t i = 0; i < 100; i++) {
        arg_handle(&r, r.root);
        say_call(p, NFS_GETATTR);
    }
    run(&r, ENOUGH_MS);
    assert_int_equal(r.held_count, 64);
    release(&r);
    assert_int_equal(r.held_count, 64);
    release_all(&r);
    for (uint32_t i = 0; i < 100; i++)
        hear(p, NFS_OK);

    r.holds = true; /* of the large buffers a connection has a share only; others go on */
    for (uint32_t i = 0; i < 5; i++)
        say_write(p, file, i * 100000, 100000, 'x');
    run(&r, 2000);
    assert_int_equal(r.held_count, 2);
    struct peer *other = peer_connect(&r, 1);
    say_write(other, file, 600000, 100000, 'x');
    run(&r, ENOUGH_MS);
    assert_int_equal(r.held_count, 3);
    release_all(&r);
    run(&r, 2000);
    for (uint32_t i = 0; i < 5; i++)
        hear_written(p, 100000);
    hear_written(other, 100000);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

static void calls_that_wait_for_one_pool_leave_memory_to_others(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);

    r.holds = true;
    r.pool = 2;
    for (uint32_t k = 1; k < 3; k++) {
        struct peer *stuck = peer_connect(&r, k);
        for (uint32_t i = 0; i < 60; i++) {
            arg_handle(&r, r.root);
            say_call(stuck, NFS_GETATTR);
        }
    }
    run(&r, ENOUGH_MS);
    assert_in_range(r.held_count, 60, 119); /* the others have no buffer */
    r.holds = false;
    r.pool = 1;
    arg_handle(&r, r.root);
    ask(p, NFS_GETATTR, NFS_OK);
    release_all(&r);
    run(&r, ENOUGH_MS);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

/* Of 100 calls beyond the depth, on a shared connection. The volume ends one call in each period. */
static uint32_t calls_admitted_at(uint64_t period_ms, enum nfs_procedure procedure)
{
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t slow[NFS_HANDLE_SIZE], file[NFS_HANDLE_SIZE];
    uint32_t ended = 0;

    create(p, "a", file);
    nfs_handle_put(r.server, ++r.second_volume, FS_ROOT, slow);
    r.holds = true;
    for (uint32_t i = 0; i < NFS_DEPTH_MAX + 100; i++) {
        arg_handle(&r, slow);
        if (procedure == NFS_REMOVE)
            arg_words(&r, 2, 1, 'a' << 24);
        say_call(p, procedure);
    }
    for (run(&r, ENOUGH_MS); r.held_count > 0; ended++) {
        struct nfs_meta *meta = r.held[0].meta;
        memmove(r.held, r.held + 1, --r.held_count * sizeof(r.held[0]));
        meta->result = -ENOENT;
        meta->done(meta);
        run(&r, period_ms);
    }
    assert_false(p->is_closed);
    rig_deinit(&r);
    return ended - NFS_DEPTH_MAX;
}

static void a_slow_volume_gives_way_but_a_busy_one_does_not(void **state)
{
    (void)state;
    assert_in_range(calls_admitted_at(200, NFS_GETATTR), 4, 9);
    assert_int_equal(calls_admitted_at(40, NFS_GETATTR), 100);
    assert_int_equal(calls_admitted_at(100, NFS_REMOVE), 100);
}

static void a_stalled_volume_gives_way_on_a_shared_connection(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t stalled[NFS_HANDLE_SIZE], file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    nfs_handle_put(r.server, ++r.second_volume, FS_ROOT, stalled);
    r.holds = true;
    for (uint32_t i = 0; i < 100; i++) {
        arg_handle(&r, stalled);
        say_call(p, NFS_GETATTR);
    }
    run(&r, 900);
    assert_int_equal(p->heard_end, p->heard_start); /* it may only be busy */
    run(&r, 900);
    assert_int_equal(r.held_count, NFS_DEPTH_MAX);
    for (uint32_t i = NFS_DEPTH_MAX; i < 100; i++)
        hear(p, NFS_JUKEBOX);

    r.holds = false;
    say_write(p, stalled, 0, 100000, 'x'); /* it may be a retry, so it gets no reply */
    say_write(p, file, 0, 100000, 'y');
    run(&r, 2 * (uint64_t)NFS_WATCH_MS);
    hear_written(p, 100000);
    assert_int_equal(p->heard_end, p->heard_start);
    assert_false(p->is_closed);
    while (r.held_count > 0)
        refuse(&r, -ENOENT);
    run(&r, NFS_WATCH_MS);
    assert_true(p->is_closed); /* so that it is sent again */
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

/* All of a WRITE of 100,000 bytes but the last `later`: peer_go_on() sends them. */
static void begin_write(struct peer *p, const uint8_t *file, uint64_t offset, uint32_t later)
{
    p->is_sending = true;
    say_write(p, file, offset, 100000, 'x');
    p->said_end -= later;
    p->is_sending = false;
    peer_send(p);
}

static void peer_go_on(struct peer *p, uint32_t later)
{
    p->said_end += later;
    peer_send(p);
}

static void who_sends_little_holds_no_memory(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    begin_write(p, file, 0, 97000);
    run(&r, ENOUGH_MS);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    peer_go_on(p, 97000);
    run(&r, ENOUGH_MS);
    hear_written(p, 100000);
    read_is(p, file, 0, 100000, 100000, 'x', true);
    rig_deinit(&r);
}

static void who_sends_slowly_makes_way_when_others_wait(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r), *slow = peer_connect(&r, 1);
    struct peer *also_slow = peer_connect(&r, 2);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    begin_write(slow, file, 0, 50000);
    run(&r, 500);
    begin_write(also_slow, file, 100000, 50000);
    run(&r, 25 * 1000);
    assert_false(slow->is_closed || also_slow->is_closed);
    arg_handle(&r, file);
    ask(p, NFS_GETATTR, NFS_OK); /* who is idle makes room for the next */
    struct peer *other = peer_connect(&r, 3);
    r.holds = true;
    for (uint32_t i = 2; i < 4; i++)
        say_write(p, file, i * 100000, 100000, 'x');
    for (uint32_t i = 4; i < 6; i++)
        say_write(other, file, i * 100000, 100000, 'x');
    run(&r, 2000);
    assert_int_equal(r.held_count, 1); /* the volume has its share: three buffers of five */
    run(&r, 11 * 1000);
    assert_int_equal(r.held_count, 2);
    assert_true(slow->is_closed != also_slow->is_closed);
    release_all(&r);
    rig_deinit(&r);
}

/* Else anybody could keep it from those who may use it, by a WRITE that never comes in whole. */
static void who_takes_no_replies_makes_way_when_others_wait(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    say_write(p, file, 0, 1 << 20, 'x');
    run(&r, 2000);
    hear_written(p, 1 << 20);
    for (uint32_t k = 1; k < PEERS - 1; k++) {
        struct peer *deaf = peer_connect(&r, k);
        deaf->is_deaf = true;
        for (uint32_t i = 0; i < 20; i++) {
            arg_handle(&r, file);
            arg_words(&r, 3, 0u, 0u, 1u << 20);
            say_call(deaf, NFS_READ);
        }
        arg_handle(&r, file);
        ask(p, NFS_GETATTR, NFS_OK);
        run(&r, 500);
    }
    for (uint32_t i = 0; i < 10; i++) { /* who is idle makes room for the next */
        arg_handle(&r, file);
        ask(p, NFS_GETATTR, NFS_OK);
        run(&r, 1000);
    }
    say_write(p, file, 0, 100000, 'y');
    run(&r, 5 * 1000);
    assert_int_equal(p->heard_end, p->heard_start);
    run(&r, 20 * 1000);
    hear_written(p, 100000);
    rig_deinit(&r);
}

static void who_has_no_export_gets_no_memory_for_data(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.memory->export.any_port = false;
    begin_write(p, file, 0, 50000);
    run(&r, ENOUGH_MS);
    hear(p, NFS_ACCES);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

static void client_that_vanishes_gives_everything_back(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    r.holds = true;
    say_write(p, file, 0, 100000, 'x');
    say_write(p, file, 200000, 100, 'x');
    say(p, "\x80\x01\0\0half", 8);
    run(&r, ENOUGH_MS);
    assert_int_equal(r.held_count, 2);
    loop_conn_close(p->conn);
    p->is_closed = true;
    run(&r, ENOUGH_MS);
    assert_int_equal(rig_status(&r).connections, 1); /* until the backend has answered */
    release_all(&r);
    assert_int_equal(rig_status(&r).connections, 0);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    assert_int_equal(rig_status(&r).calls_in_flight, 0);
    rig_deinit(&r);
}

static void idle_client_is_kept_for_minutes_and_a_stuck_one_is_not(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);
    struct peer *stuck = peer_connect(&r, 1);

    say(stuck, "\x80\0\x01\0half", 8);
    run(&r, 50 * 1000);
    assert_false(stuck->is_closed);
    run(&r, 30 * 1000);
    assert_true(stuck->is_closed);
    run(&r, 250 * 1000);
    assert_false(p->is_closed);
    run(&r, 60 * 1000);
    assert_true(p->is_closed);
    rig_deinit(&r);
}

static void idle_client_makes_room_for_the_next(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r);

    for (uint32_t i = 1; i < PEERS - 1; i++) {
        run(&r, 500);
        peer_connect(&r, i);
    }
    run(&r, 1000); /* so long they may just be slow */
    assert_int_equal(rig_status(&r).connections, PEERS - 1);
    r.holds = true;
    arg_handle(&r, r.root);
    say_call(p, NFS_GETATTR);
    run(&r, 8000);
    assert_false(p->is_closed); /* it waits for us */
    assert_true(r.peers[1].is_closed);
    assert_false(r.peers[2].is_closed);
    r.holds = false;
    struct peer *next = peer_connect(&r, PEERS - 1);
    arg_handle(&r, r.root);
    ask(next, NFS_GETATTR, NFS_OK);
    release_all(&r);
    hear(p, NFS_OK);
    rig_deinit(&r);
}

static void on_stopped(struct loop_msg *msg)
{
    container_of(msg, struct rig, stopped_msg)->is_stopped = true;
}

static void stop_answers_what_is_in_flight_then_drops(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 2); /* what is never read resets the connection: here behind the answer */
    struct peer *p = peer_connect(&r, 0);
    mount(p);
    r.holds = true;
    arg_handle(&r, r.root);
    say_call(p, NFS_GETATTR);
    run(&r, ENOUGH_MS);
    r.stopped_msg.run = on_stopped;
    nfs_server_stop(r.server, r.server_loop, &r.stopped_msg);
    arg_handle(&r, r.root);
    say_call(p, NFS_GETATTR);
    run(&r, ENOUGH_MS);
    assert_int_equal(r.held_count, 1);
    assert_false(r.is_stopped);
    release(&r);
    hear(p, NFS_OK);
    assert_true(p->is_closed);
    assert_true(r.is_stopped);
    rig_deinit(&r);
}

static void read_of_a_file_that_is_freed_meanwhile_is_stale(void **state)
{
    (void)state;
    struct rig r;
    struct peer *p = rig_init_mounted(&r), *other = peer_connect(&r, 1);
    uint8_t file[NFS_HANDLE_SIZE];

    create(p, "a", file);
    say_write(p, file, 0, 10000, 'w');
    run(&r, ENOUGH_MS);
    hear_written(p, 10000);
    r.holds = true;
    arg_handle(&r, file);
    arg_words(&r, 3, 0u, 0u, 9000u);
    say_call(p, NFS_READ);
    run(&r, ENOUGH_MS);
    release(&r);
    assert_int_equal(r.held[0].io->kind, CLIENT_READ);

    r.holds = false;
    arg_handle(&r, r.root);
    arg_text(&r, "a");
    ask(other, NFS_REMOVE, NFS_OK);
    nfs_memory_reap(r.memory, INT64_MAX / 2);
    release_all(&r);
    hear(p, NFS_STALE);
    rig_deinit(&r);
}

/* ---- Lock callbacks ---- */

static void say_lock(struct peer *p, enum nlm_procedure procedure, const uint8_t *file,
                     uint32_t pid)
{
    arg_text(p->rig, "cookie");
    if (procedure != NLM_UNLOCK)
        arg_words(p->rig, 2, 1u, 1u); /* blocking, exclusive */
    arg_text(p->rig, "host");
    arg_handle(p->rig, file);
    arg_text(p->rig, "owner");
    arg_words(p->rig, 7, pid, 0u, 0u, 0u, 0u, 0u, 3u);
    say_call_to(p, ONC_NLM, NLM_VERSION, procedure);
    run(p->rig, ENOUGH_MS);
    hear_record(p);
}

static void answer_callback(struct peer *p, uint32_t result)
{
    struct xdr_in call = hear_record(p);

    arg_words(p->rig, 7, xdr_get_u32(&call), 1u, 0u, 0u, 0u, 0u, result);
    say_record(p, p->rig->args.base, p->rig->args.len);
    p->rig->args.len = 0;
    run(p->rig, ENOUGH_MS);
}

static void ignore_reply(struct nfs_meta *m)
{
    assert_int_equal(m->reply.status, 0);
}

/* The gateway takes a lock for a waiter, and sees the reply only five seconds later. */
static bool is_called_after_a_freeze(bool cancels_elsewhere)
{
    struct rig rig, *r = &rig;
    struct peer *p = rig_init_mounted(r), *portmapper = peer_init(r, 1), *lockd = peer_init(r, 2);
    struct loop_listener *listener;
    struct loop_addr at;
    uint8_t file[NFS_HANDLE_SIZE];

    loop_conn_local(p->conn, &at);
    at.port = 111;
    assert_int_equal(loop_listen(r->client_loop, &at, &listener, &at), 0);
    loop_accept(r->client_loop, &portmapper->connect, listener);
    create(p, "locked", file);
    say_lock(p, NLM_LOCK, file, 1);
    say_lock(p, NLM_LOCK, file, 2);
    say_lock(p, NLM_UNLOCK, file, 1);
    loop_accept(r->client_loop, &lockd->connect, listener);
    r->holds = true;
    answer_callback(portmapper, at.port);

    assert_int_equal(r->held_count, 1);
    struct nfs_meta *offer = r->held[0].meta;
    void (*const done)(struct nfs_meta *) = offer->done;
    offer->done = ignore_reply;
    release_all(r);
    if (cancels_elsewhere)
        nfs_memory_sql(r->memory, "DELETE FROM lock_holder");
    run(r, 5000);
    offer->done = done;
    done(offer);
    run(r, ENOUGH_MS);
    const bool is_called = lockd->heard_end > 0;
    loop_listener_close(listener);
    rig_deinit(r);
    return is_called;
}

static void a_frozen_gateway_does_not_grant_a_cancelled_lock(void **state)
{
    (void)state;
    assert_false(is_called_after_a_freeze(true));
}

static void a_frozen_gateway_grants_a_lock_that_still_stands(void **state)
{
    (void)state;
    assert_true(is_called_after_a_freeze(false));
}

/* ---- Reboot notices ---- */

static bool next_of_two(struct nfs_backend *b, uint64_t *volume, char name[META_NAME_MAX])
{
    const uint64_t second = ((struct rig *)b)->second_volume;

    if (*volume == second)
        return false;
    if (!rig_next(b, volume, name))
        *volume = second;
    return true;
}

static void say_reboot(struct peer *p, uint32_t boot)
{
    arg_text(p->rig, "host");
    arg_words(p->rig, 1, boot);
    say_call_to(p, ONC_NSM, 1, NSM_NOTIFY);
}

/* Answers the latest request, which is a revocation in this volume. */
static void finish_revocation(struct rig *r, uint64_t volume, uint64_t boot, int result)
{
    assert_true(r->held_count > 0);
    struct nfs_meta *m = r->held[--r->held_count].meta;

    assert_true(m->volume == volume && m->request.op == FS_LOCK_REVOKE);
    assert_int_equal(m->request.lock.boot, boot);
    m->result = result;
    m->reply.status = 0;
    m->done(m);
    run(r, 2000);
}

static void a_stalled_volume_neither_delays_nor_misses_a_reboot_notice(void **state)
{
    struct rig rig, *r = &rig;

    (void)state;
    rig_init(r, 1);
    r->backend.next = next_of_two;
    r->second_volume = NFS_MEMORY_VOLUME + 1;
    r->holds = true;
    for (uint32_t i = 0; i < 2; i++) {
        struct peer *p = peer_connect(r, i);
        say_reboot(p, 5 + 2 * i);
        run(r, i == 0 ? 700 : 200);
        assert_int_equal(r->held_count, 2);
        finish_revocation(r, r->second_volume, 5 + 2 * i, 0);
        assert_true(p->is_closed && p->heard_end == 0);
    }
    finish_revocation(r, NFS_MEMORY_VOLUME, 5, -ETIMEDOUT);
    assert_true(r->held_count == 1 && r->held[0].meta->request.plus);
    finish_revocation(r, NFS_MEMORY_VOLUME, 7, 0);
    assert_int_equal(r->held_count, 0);
    rig_deinit(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(refusals_of_rpc_say_exactly_why),
        cmocka_unit_test(a_frozen_gateway_does_not_grant_a_cancelled_lock),
        cmocka_unit_test(a_frozen_gateway_grants_a_lock_that_still_stands),
        cmocka_unit_test(a_stalled_volume_neither_delays_nor_misses_a_reboot_notice),
        cmocka_unit_test(what_is_no_call_ends_the_connection),
        cmocka_unit_test(fragments_of_any_size_are_the_same_call),
        cmocka_unit_test(handles_and_ids_of_clients_are_the_same_in_every_version),
        cmocka_unit_test(forged_handles_are_refused),
        cmocka_unit_test(names_are_made_found_moved_and_removed),
        cmocka_unit_test(links_and_devices_come_back_as_they_were_made),
        cmocka_unit_test(setattr_keeps_its_guard),
        cmocka_unit_test(same_exclusive_create_is_the_same_file),
        cmocka_unit_test(folders_are_listed_in_parts_that_the_client_can_take),
        cmocka_unit_test(who_may_only_read_a_folder_gets_names_and_no_handles),
        cmocka_unit_test(what_describes_the_volume_has_its_fields),
        cmocka_unit_test(write_is_allowed_then_done_then_reported),
        cmocka_unit_test(write_that_comes_again_waits_for_its_first),
        cmocka_unit_test(read_of_a_file_that_is_freed_meanwhile_is_stale),
        cmocka_unit_test(read_shows_no_zeros_that_the_file_never_had),
        cmocka_unit_test(write_is_done_again_when_the_volume_moved_or_the_file_was_cut),
        cmocka_unit_test(write_that_failed_is_reported_too),
        cmocka_unit_test(write_through_a_node_whose_map_is_late_is_no_error),
        cmocka_unit_test(write_that_nobody_can_tell_about_ends_the_connection),
        cmocka_unit_test(bytes_go_under_the_epoch_in_which_they_were_allowed),
        cmocka_unit_test(late_copy_changes_nothing),
        cmocka_unit_test(new_owner_is_asked_again_or_the_connection_ends),
        cmocka_unit_test(write_has_a_name_of_its_own),
        cmocka_unit_test(end_of_a_write_is_told_without_its_client),
        cmocka_unit_test(write_that_is_refused_later_is_reported_too),
        cmocka_unit_test(write_that_is_too_old_is_not_done),
        cmocka_unit_test(change_that_lay_in_the_socket_for_minutes_is_not_done),
        cmocka_unit_test(write_that_was_read_and_found_no_memory_is_not_done_minutes_later),
        cmocka_unit_test(backlog_that_moves_is_not_old),
        cmocka_unit_test(write_that_waits_for_memory_keeps_its_connection),
        cmocka_unit_test(gateway_that_stood_still_does_no_old_writes),
        cmocka_unit_test(bytes_that_do_not_fit_their_write_are_garbage),
        cmocka_unit_test(values_out_of_range_get_the_error_of_their_procedure),
        cmocka_unit_test(call_that_is_sent_again_is_executed_once),
        cmocka_unit_test(squash_says_who_is_nobody),
        cmocka_unit_test(export_is_judged_at_each_call),
        cmocka_unit_test(export_that_comes_with_the_next_map_is_waited_for),
        cmocka_unit_test(mount_lists_and_finds_volumes_by_name),
        cmocka_unit_test(any_folder_can_be_mounted_by_the_exports_rules),
        cmocka_unit_test(refused_mount_is_logged_with_its_reason),
        cmocka_unit_test(client_waits_for_the_room_of_removed_files),
        cmocka_unit_test(clients_find_the_port_of_nfs),
        cmocka_unit_test(datagrams_are_answered_and_never_with_a_long_list),
        cmocka_unit_test(depth_and_memory_are_bounded),
        cmocka_unit_test(a_stalled_volume_gives_way_on_a_shared_connection),
        cmocka_unit_test(a_slow_volume_gives_way_but_a_busy_one_does_not),
        cmocka_unit_test(calls_that_wait_for_one_pool_leave_memory_to_others),
        cmocka_unit_test(who_sends_little_holds_no_memory),
        cmocka_unit_test(who_sends_slowly_makes_way_when_others_wait),
        cmocka_unit_test(who_takes_no_replies_makes_way_when_others_wait),
        cmocka_unit_test(who_has_no_export_gets_no_memory_for_data),
        cmocka_unit_test(client_that_vanishes_gives_everything_back),
        cmocka_unit_test(idle_client_is_kept_for_minutes_and_a_stuck_one_is_not),
        cmocka_unit_test(idle_client_makes_room_for_the_next),
        cmocka_unit_test(write_that_the_network_held_up_is_not_done_after_a_new_owner_began),
        cmocka_unit_test(large_write_comes_to_its_turn),
        cmocka_unit_test(stop_answers_what_is_in_flight_then_drops),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
