/*
 * The NFSv3 client of bench/nfs/nfs.sh: one connection to 127.0.0.1, and no cache.
 *
 *   bench_nfs_load NFS_PORT MOUNT_PORT EXPORT
 *
 * It reads lines "LOAD DEPTH SECONDS MOST", and answers each with "OPERATIONS SECONDS".
 */

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include <nfsc/libnfs.h>

#include <nfsc/libnfs-raw.h>

#include <nfsc/libnfs-raw-mount.h>
#include <nfsc/libnfs-raw-nfs.h>

#include "base/check.h"
#include "base/prng.h"

enum { MIB = 1 << 20, SMALL = 4096, FILES_MAX = 50000, DEPTH_MAX = 64, LIST_BYTES = 32768 };

enum load {
    MKDIR,  /* the folder for the next four */
    CREATE, /* CREATE, an UNSTABLE WRITE of 4 KiB, COMMIT */
    STAT,
    LOOKUP,
    UNLINK,
    KEEP, /* the folder, for LIST */
    LIST,
    BIG, /* the file for the next three */
    WRITE,
    READ,
    COMMIT,
    FILLED, /* the root has MOST files of bench_volume_fill */
    FIND,   /* a random one of them */
    INSERT, /* a new name at a random place among them */
    PICK,   /* FIND, and a READ of the whole file */
    LOADS
};

static const char *const names[LOADS] = {"mkdir",  "create",      "stat", "lookup", "unlink",
                                         "keep",   "readdirplus", "big",  "write",  "read",
                                         "commit", "filled",      "find", "insert", "pick"};

struct handle {
    unsigned len;
    char bytes[64];
};

struct job {
    long index, seen;
    int step;
    struct handle found;
    READDIRPLUS3args listing;
};

static struct {
    struct rpc_context *rpc;
    struct prng prng;
    struct handle root, folder, kept, big, files[FILES_MAX];
    long files_count, kept_count, big_mib, serial;
    enum load load;
    long begun, most, busy;
    double end;
    char data[MIB];
} b;

static double now(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static nfs_fh3 fh(struct handle *h)
{
    return (nfs_fh3){{h->len, h->bytes}};
}

static void handle_take(struct handle *h, const post_op_fh3 *from)
{
    h->len = from->post_op_fh3_u.handle.data.data_len;
    check(from->handle_follows && h->len <= sizeof(h->bytes));
    memcpy(h->bytes, from->post_op_fh3_u.handle.data.data_val, h->len);
}

static void job_name(const struct job *j, char *name, size_t size)
{
    long number = b.load == LOOKUP ? j->index % b.files_count : j->index;

    if (b.load == FIND || b.load == INSERT || b.load == PICK)
        number = (long)prng_below(&b.prng, (uint64_t)b.files_count);
    if (b.load == MKDIR || b.load == BIG || b.load == INSERT)
        snprintf(name, size, "file-%07ld.%d.%ld", number, getpid(), b.serial++);
    else
        snprintf(name, size, "file-%07ld", number);
}

static void on_reply(struct rpc_context *rpc, int status, void *result, void *arg);

#define CALL(function, type, ...) \
    rpc_nfs3_##function##_async(b.rpc, on_reply, &(type##3args){__VA_ARGS__}, j)

static int job_send(struct job *j)
{
    const sattr3 mode = {.mode = {1, {0755}}};
    char name[80];

    job_name(j, name, sizeof(name));
    if (b.load == CREATE && j->step == 1)
        return CALL(write, WRITE, fh(&b.files[j->index]), 0, SMALL, UNSTABLE, {SMALL, b.data});
    if (b.load == CREATE && j->step == 2)
        return CALL(commit, COMMIT, fh(&b.files[j->index]), 0, 0);
    if (b.load == PICK && j->step == 1)
        return CALL(read, READ, fh(&j->found), 0, SMALL);
    switch ((int)b.load) {
    case MKDIR:
        return CALL(mkdir, MKDIR, {fh(&b.root), name}, mode);
    case STAT:
        return CALL(getattr, GETATTR, fh(&b.files[j->index % b.files_count]));
    case LOOKUP:
    case FIND:
    case PICK:
        return CALL(lookup, LOOKUP, {fh(&b.folder), name});
    case UNLINK:
        return CALL(remove, REMOVE, {fh(&b.folder), name});
    case LIST:
        return rpc_nfs3_readdirplus_async(b.rpc, on_reply, &j->listing, j);
    case WRITE:
        memcpy(b.data, &j->index, sizeof(j->index));
        return CALL(write, WRITE, fh(&b.big), (uint64_t)j->index * MIB, MIB, UNSTABLE,
                    {MIB, b.data});
    case READ:
        return CALL(read, READ, fh(&b.big), (uint64_t)(j->index % b.big_mib) * MIB, MIB);
    case COMMIT:
        return CALL(commit, COMMIT, fh(&b.big), 0, 0);
    default:
        return CALL(create, CREATE, {fh(&b.folder), name}, {GUARDED, {mode}});
    }
}

static void job_begin(struct job *j)
{
    if (b.begun == b.most || (b.begun > 0 && now() >= b.end))
        return;
    *j = (struct job){
        .index = b.begun++,
        .listing = {.dir = fh(&b.kept), .dircount = LIST_BYTES, .maxcount = LIST_BYTES}};
    b.busy++;
    check(job_send(j) == 0);
}

static bool listing_take(struct job *j, const READDIRPLUS3resok *ok)
{
    for (const entryplus3 *e = ok->reply.entries; e != NULL; e = e->nextentry) {
        j->seen += e->name[0] != '.';
        j->listing.cookie = e->cookie;
    }
    memcpy(j->listing.cookieverf, ok->cookieverf, sizeof(ok->cookieverf));
    check(!ok->reply.eof || j->seen == b.kept_count);
    return ok->reply.eof;
}

static void read_verify(long mib, const READ3resok *ok)
{
    check(ok->count == MIB && memcmp(ok->data.data_val, &mib, sizeof(mib)) == 0);
    check(memcmp(ok->data.data_val + MIB - 64, b.data + MIB - 64, 64) == 0);
}

static bool pick_take(struct job *j, void *result)
{
    if (j->step++ == 0) {
        handle_take(&j->found,
                    &(post_op_fh3){1, {((LOOKUP3res *)result)->LOOKUP3res_u.resok.object}});
        return false;
    }
    check(((READ3res *)result)->READ3res_u.resok.eof);
    return true;
}

/* True: the job is done. */
static bool job_take(struct job *j, void *result)
{
    if (b.load == PICK)
        return pick_take(j, result);
    if (b.load == MKDIR)
        handle_take(&b.folder, &((MKDIR3res *)result)->MKDIR3res_u.resok.obj);
    else if (b.load == BIG || (b.load == CREATE && j->step == 0))
        handle_take(b.load == BIG ? &b.big : &b.files[j->index],
                    &((CREATE3res *)result)->CREATE3res_u.resok.obj);
    else if (b.load == STAT)
        check(((GETATTR3res *)result)->GETATTR3res_u.resok.obj_attributes.size == SMALL);
    else if (b.load == WRITE)
        check(((WRITE3res *)result)->WRITE3res_u.resok.count == MIB);
    else if (b.load == READ)
        read_verify(j->index % b.big_mib, &((READ3res *)result)->READ3res_u.resok);
    else if (b.load == LIST)
        return listing_take(j, &((READDIRPLUS3res *)result)->READDIRPLUS3res_u.resok);
    return b.load != CREATE || ++j->step == 3;
}

static void on_reply(struct rpc_context *rpc, int status, void *result, void *arg)
{
    (void)rpc;
    check(status == RPC_STATUS_SUCCESS && *(nfsstat3 *)result == NFS3_OK);
    if (job_take(arg, result)) {
        b.busy--;
        job_begin(arg);
    } else {
        check(job_send(arg) == 0);
    }
}

static void drain(void)
{
    while (b.busy > 0) {
        struct pollfd p = {.fd = rpc_get_fd(b.rpc), .events = (short)rpc_which_events(b.rpc)};
        check(poll(&p, 1, 30000) == 1 && rpc_service(b.rpc, p.revents) == 0);
    }
}

static long run(enum load load, long depth, double seconds, long most)
{
    static struct job jobs[DEPTH_MAX];

    b.load = load;
    b.begun = 0;
    b.most = most;
    b.end = now() + seconds;
    for (long i = 0; i < depth && i < DEPTH_MAX; i++)
        job_begin(&jobs[i]);
    drain();
    return b.begun;
}

static long perform(enum load load, long depth, double seconds, long most)
{
    switch ((int)load) {
    case KEEP:
        b.kept = b.folder;
        b.kept_count = b.files_count;
        return 0;
    case FILLED:
        b.folder = b.root;
        b.files_count = most;
        return 0;
    case CREATE:
        b.files_count = run(load, depth, seconds, most < FILES_MAX ? most : FILES_MAX);
        return b.files_count;
    case WRITE:
        b.big_mib = run(load, depth, seconds, most);
        run(COMMIT, 1, 1, 1);
        return b.big_mib;
    default:
        return run(load, depth, seconds, load == UNLINK ? b.files_count : most);
    }
}

/* Of a connection, or with `root` of a mount. */
static void on_ready(struct rpc_context *rpc, int status, void *result, void *root)
{
    const mountres3 *mount = result;

    (void)rpc;
    check(status == RPC_STATUS_SUCCESS);
    b.busy = 0;
    if (root == NULL)
        return;
    check(mount->fhs_status == MNT3_OK);
    const fhandle3 *h = &mount->mountres3_u.mountinfo.fhandle;
    handle_take(root, &(post_op_fh3){1, {{{h->fhandle3_len, h->fhandle3_val}}}});
}

static void connect_to(const char *port)
{
    b.rpc = rpc_init_context();
    b.busy = 1;
    check(rpc_connect_async(b.rpc, "127.0.0.1", (int)strtol(port, NULL, 10), on_ready, NULL) == 0);
    drain();
    setsockopt(rpc_get_fd(b.rpc), IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
}

int main(int argc, char **argv)
{
    char word[4][32];

    if (argc != 4) {
        fprintf(stderr, "usage: bench_nfs_load NFS_PORT MOUNT_PORT EXPORT\n");
        return 2;
    }
    prng_init(&b.prng, 1);
    for (size_t i = 0; i < MIB; i++)
        b.data[i] = (char)prng_below(&b.prng, 256);
    connect_to(argv[2]);
    b.busy = 1;
    check(rpc_mount3_mnt_async(b.rpc, on_ready, argv[3], &b.root) == 0);
    drain();
    rpc_destroy_context(b.rpc);
    connect_to(argv[1]);
    while (scanf("%31s %31s %31s %31s", word[0], word[1], word[2], word[3]) == 4) {
        const double begin = now();
        enum load load = MKDIR;
        while (load < LOADS && strcmp(word[0], names[load]) != 0)
            load++;
        check(load < LOADS);
        const long count = perform(load, strtol(word[1], NULL, 10), strtod(word[2], NULL),
                                   strtol(word[3], NULL, 10));
        printf("%ld %.9f\n", count, now() - begin);
        fflush(stdout);
    }
    return 0;
}
