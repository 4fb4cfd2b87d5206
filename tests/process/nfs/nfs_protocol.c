/*
 * nfs_protocol VOLUME PORT PORT PID: what RFC 1813 promises a client, and no ordinary one shows, at
 * two gateways. PID is the node that owns the volume, another one: it is killed.
 *
 * Over the raw interface of libnfs, whose XDR is not ours.
 */

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "nfs_client.h"

#include <nfsc/libnfs-raw-mount.h>

enum { FILES = 200, PAGE = 1024 };

struct handle {
    u_int len;
    char bytes[NFS3_FHSIZE];
};

/* Of what the procedures answer, what the tests look at. */
struct answer {
    bool is_here;
    nfsstat3 status;
    struct handle handle;
    char verifier[8];
    fattr3 attr;
    cookie3 cookie; /* of the last entry */
    bool is_end;
    int *seen; /* how often each file was in a list */
};

static uint16_t ports[2]; /* of the gateways */
static struct handle root;

static struct answer client_wait(struct client *c, int queued, struct answer *answer)
{
    nfs_client_wait(c, queued, &answer->is_here);
    return *answer;
}

/* ---- Calls ---- */

static struct answer *answer_begin(int status, void *private)
{
    struct answer *a = private;

    expect(status == RPC_STATUS_SUCCESS);
    a->is_here = true;
    return a;
}

static void keep_handle(struct answer *a, const char *bytes, u_int len)
{
    expect(len <= sizeof(a->handle.bytes));
    a->handle.len = len;
    memcpy(a->handle.bytes, bytes, len);
}

static void keep_attr(struct answer *a, const post_op_attr *attr)
{
    expect(attr->attributes_follow);
    a->attr = attr->post_op_attr_u.attributes;
}

static nfs_fh3 of_handle(struct handle *h)
{
    return (nfs_fh3){{h->len, h->bytes}};
}

static void on_mount(struct rpc_context *rpc, int status, void *data, void *private)
{
    const mountres3 *r = data;
    struct answer *a = answer_begin(status, private);

    (void)rpc;
    expect(r->fhs_status == MNT3_OK);
    keep_handle(a, r->mountres3_u.mountinfo.fhandle.fhandle3_val,
                r->mountres3_u.mountinfo.fhandle.fhandle3_len);
}

static void on_create(struct rpc_context *rpc, int status, void *data, void *private)
{
    const CREATE3res *r = data;
    struct answer *a = answer_begin(status, private);

    (void)rpc;
    a->status = r->status;
    if (r->status != NFS3_OK)
        return;
    expect(r->CREATE3res_u.resok.obj.handle_follows);
    keep_handle(a, r->CREATE3res_u.resok.obj.post_op_fh3_u.handle.data.data_val,
                r->CREATE3res_u.resok.obj.post_op_fh3_u.handle.data.data_len);
    keep_attr(a, &r->CREATE3res_u.resok.obj_attributes);
}

static struct answer create(struct client *c, struct handle *folder, const char *name,
                            createmode3 mode, const char *verifier)
{
    struct answer a = {0};
    CREATE3args args = {{of_handle(folder), (char *)name}, {.mode = mode}};

    if (mode == EXCLUSIVE)
        memcpy(args.how.createhow3_u.verf, verifier, sizeof(args.how.createhow3_u.verf));
    return client_wait(c, rpc_nfs3_create_async(c->rpc, on_create, &args, &a), &a);
}

static void on_mkdir(struct rpc_context *rpc, int status, void *data, void *private)
{
    const MKDIR3res *r = data;
    struct answer *a = answer_begin(status, private);

    (void)rpc;
    expect(r->status == NFS3_OK && r->MKDIR3res_u.resok.obj.handle_follows);
    keep_handle(a, r->MKDIR3res_u.resok.obj.post_op_fh3_u.handle.data.data_val,
                r->MKDIR3res_u.resok.obj.post_op_fh3_u.handle.data.data_len);
}

static struct handle make_folder(struct client *c, const char *name)
{
    struct answer a = {0};
    MKDIR3args args = {.where = {of_handle(&root), (char *)name}};

    return client_wait(c, rpc_nfs3_mkdir_async(c->rpc, on_mkdir, &args, &a), &a).handle;
}

static void on_remove(struct rpc_context *rpc, int status, void *data, void *private)
{
    (void)rpc;
    answer_begin(status, private)->status = ((const REMOVE3res *)data)->status;
}

static nfsstat3 remove_file(struct client *c, struct handle *folder, const char *name)
{
    struct answer a = {0};
    REMOVE3args args = {{of_handle(folder), (char *)name}};

    return client_wait(c, rpc_nfs3_remove_async(c->rpc, on_remove, &args, &a), &a).status;
}

static void on_setattr(struct rpc_context *rpc, int status, void *data, void *private)
{
    const SETATTR3res *r = data;
    struct answer *a = answer_begin(status, private);

    (void)rpc;
    a->status = r->status;
    if (r->status == NFS3_OK)
        keep_attr(a, &r->SETATTR3res_u.resok.obj_wcc.after);
}

/* guard: NULL, or the ctime that the file must have. */
static struct answer set_mode(struct client *c, struct handle *file, u_int mode,
                              const nfstime3 *guard)
{
    struct answer a = {0};
    SETATTR3args args = {.object = of_handle(file)};

    args.new_attributes.mode.set_it = 1;
    args.new_attributes.mode.set_mode3_u.mode = mode;
    args.guard.check = guard != NULL;
    if (guard != NULL)
        args.guard.sattrguard3_u.obj_ctime = *guard;
    return client_wait(c, rpc_nfs3_setattr_async(c->rpc, on_setattr, &args, &a), &a);
}

static void on_write(struct rpc_context *rpc, int status, void *data, void *private)
{
    const WRITE3res *r = data;
    struct answer *a = answer_begin(status, private);

    (void)rpc;
    expect(r->status == NFS3_OK && r->WRITE3res_u.resok.count == 4);
    memcpy(a->verifier, r->WRITE3res_u.resok.verf, sizeof(a->verifier));
}

static struct answer write_unstable(struct client *c, struct handle *file)
{
    struct answer a = {0};
    WRITE3args args = {
        .file = of_handle(file), .count = 4, .stable = UNSTABLE, .data = {4, "data"}};

    return client_wait(c, rpc_nfs3_write_async(c->rpc, on_write, &args, &a), &a);
}

static void on_commit(struct rpc_context *rpc, int status, void *data, void *private)
{
    const COMMIT3res *r = data;
    struct answer *a = answer_begin(status, private);

    (void)rpc;
    expect(r->status == NFS3_OK);
    memcpy(a->verifier, r->COMMIT3res_u.resok.verf, sizeof(a->verifier));
}

static struct answer commit(struct client *c, struct handle *file)
{
    struct answer a = {0};
    COMMIT3args args = {.file = of_handle(file)};

    return client_wait(c, rpc_nfs3_commit_async(c->rpc, on_commit, &args, &a), &a);
}

static void on_readdir(struct rpc_context *rpc, int status, void *data, void *private)
{
    const READDIR3res *r = data;
    struct answer *a = answer_begin(status, private);

    (void)rpc;
    expect(r->status == NFS3_OK);
    a->is_end = r->READDIR3res_u.resok.reply.eof;
    memcpy(a->verifier, r->READDIR3res_u.resok.cookieverf, sizeof(a->verifier));
    for (const entry3 *e = r->READDIR3res_u.resok.reply.entries; e != NULL; e = e->nextentry) {
        int number;
        if (sscanf(e->name, "file%d", &number) == 1)
            a->seen[number]++;
        a->cookie = e->cookie;
    }
}

/* Goes on behind `last`. */
static struct answer list_page(struct client *c, struct handle *folder, const struct answer *last)
{
    struct answer a = {.seen = last->seen, .cookie = last->cookie};
    READDIR3args args = {.dir = of_handle(folder), .cookie = last->cookie, .count = PAGE};

    memcpy(args.cookieverf, last->verifier, sizeof(args.cookieverf));
    return client_wait(c, rpc_nfs3_readdir_async(c->rpc, on_readdir, &args, &a), &a);
}

/* ---- The tests: c[0] and c[1] are at different gateways ---- */

static bool is_same(const struct handle *a, const struct handle *b)
{
    return a->len == b->len && memcmp(a->bytes, b->bytes, a->len) == 0;
}

static void an_exclusive_create_knows_its_retry(struct client c[2])
{
    struct answer first = create(&c[0], &root, "exclusive", EXCLUSIVE, "verify-1");
    struct answer again = create(&c[1], &root, "exclusive", EXCLUSIVE, "verify-1");

    expect(first.status == NFS3_OK && again.status == NFS3_OK);
    expect(is_same(&first.handle, &again.handle));
    expect(create(&c[1], &root, "exclusive", EXCLUSIVE, "verify-2").status == NFS3ERR_EXIST);
    expect(create(&c[1], &root, "exclusive", GUARDED, NULL).status == NFS3ERR_EXIST);
    expect(create(&c[1], &root, "exclusive", UNCHECKED, NULL).status == NFS3_OK);
    expect(set_mode(&c[0], &first.handle, 0600, NULL).status == NFS3_OK);
    expect(create(&c[0], &root, "exclusive", EXCLUSIVE, "verify-1").status == NFS3ERR_EXIST);
}

/* The same xid from the same port is the same call, wherever it comes. */
static void a_call_that_comes_again_is_answered_from_its_record(struct client c[2])
{
    enum { XID = 77000 };
    struct client one = nfs_client_connect(ports[0], 0);
    const uint16_t from = one.port;

    rpc_set_next_xid(one.rpc, XID);
    struct answer made = create(&one, &root, "once", GUARDED, NULL);
    expect(made.status == NFS3_OK);
    rpc_set_next_xid(one.rpc, XID);
    expect(create(&one, &root, "once", GUARDED, NULL).status == NFS3_OK);
    nfs_client_close(&one);

    one = nfs_client_connect(ports[1], from);
    rpc_set_next_xid(one.rpc, XID);
    struct answer again = create(&one, &root, "once", GUARDED, NULL);
    expect(again.status == NFS3_OK && is_same(&made.handle, &again.handle));
    expect(create(&one, &root, "once", GUARDED, NULL).status == NFS3ERR_EXIST); /* the next xid */
    expect(remove_file(&one, &root, "once") == NFS3_OK);
    nfs_client_close(&one);

    one = nfs_client_connect(ports[0], from);
    rpc_set_next_xid(one.rpc, XID + 2);
    expect(remove_file(&one, &root, "once") == NFS3_OK);
    expect(remove_file(&one, &root, "once") == NFS3ERR_NOENT);
    nfs_client_close(&one);
    expect(remove_file(&c[1], &root, "once") == NFS3ERR_NOENT);
}

static void a_list_goes_on_at_another_gateway(struct client c[2])
{
    static int seen[2 * FILES];
    struct handle folder = make_folder(&c[0], "list");
    struct answer page = {.seen = seen};
    char name[16];
    int pages = 0;

    for (int i = 0; i < FILES; i++) {
        snprintf(name, sizeof(name), "file%d", i);
        expect(create(&c[0], &folder, name, GUARDED, NULL).status == NFS3_OK);
    }
    while (!page.is_end) {
        page = list_page(&c[pages % 2], &folder, &page);
        /* Those with odd numbers go, from both ends; new ones come. */
        snprintf(name, sizeof(name), "file%d", pages % 2 ? 2 * pages + 1 : FILES - 2 * pages - 1);
        expect(remove_file(&c[0], &folder, name) == NFS3_OK);
        snprintf(name, sizeof(name), "file%d", FILES + pages++);
        expect(create(&c[1], &folder, name, GUARDED, NULL).status == NFS3_OK);
    }
    expect(pages > 4);
    for (int i = 0; i < 2 * FILES; i++)
        expect(i < FILES && i % 2 == 0 ? seen[i] == 1 : seen[i] <= 1);
}

static void a_guarded_setattr_changes_only_what_it_knows(struct client c[2])
{
    struct answer made = create(&c[0], &root, "guarded", GUARDED, NULL);
    struct answer changed = set_mode(&c[1], &made.handle, 0600, &made.attr.ctime);

    expect(changed.status == NFS3_OK && (changed.attr.mode & 0777) == 0600);
    expect(set_mode(&c[0], &made.handle, 0644, &made.attr.ctime).status == NFS3ERR_NOT_SYNC);
    changed = set_mode(&c[0], &made.handle, 0640, &changed.attr.ctime);
    expect(changed.status == NFS3_OK && (changed.attr.mode & 0777) == 0640);
}

static void the_verifier_changes_with_the_owner(struct client c[2], pid_t owner)
{
    struct handle file = create(&c[0], &root, "verifier", GUARDED, NULL).handle;
    struct answer first = write_unstable(&c[0], &file);

    expect(memcmp(commit(&c[1], &file).verifier, first.verifier, 8) == 0);
    expect(memcmp(write_unstable(&c[1], &file).verifier, first.verifier, 8) == 0);
    expect(kill(owner, SIGKILL) == 0);
    struct answer next = commit(&c[0], &file);
    expect(memcmp(next.verifier, first.verifier, 8) != 0);
    /* The new owner may doubt a connection that was silent a while ago, and have it closed (F15). */
    nfs_client_close(&c[1]);
    c[1] = nfs_client_connect(ports[1], 0);
    expect(memcmp(write_unstable(&c[1], &file).verifier, next.verifier, 8) == 0);
}

int main(int argc, char **argv)
{
    if (argc != 5) {
        fprintf(stderr, "usage: nfs_protocol VOLUME PORT PORT PID\n");
        return 2;
    }
    ports[0] = (uint16_t)atoi(argv[2]);
    ports[1] = (uint16_t)atoi(argv[3]);
    struct client c[2] = {nfs_client_connect(ports[0], 0), nfs_client_connect(ports[1], 0)};
    struct answer a = {0};
    root = client_wait(&c[0], rpc_mount3_mnt_async(c[0].rpc, on_mount, argv[1], &a), &a).handle;

    an_exclusive_create_knows_its_retry(c);
    a_call_that_comes_again_is_answered_from_its_record(c);
    a_list_goes_on_at_another_gateway(c);
    a_guarded_setattr_changes_only_what_it_knows(c);
    the_verifier_changes_with_the_owner(c, atoi(argv[4]));
    nfs_client_close(&c[0]);
    nfs_client_close(&c[1]);
    return 0;
}
