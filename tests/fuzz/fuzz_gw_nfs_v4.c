/*
 * Any operations in a genuine NFSv4.1 or 4.2 session, on a real volume: each request is answered or its
 * connection ends, and no memory stays lent.
 *
 * Most input bytes become one small XDR word. The others stand for what a fuzzer cannot guess.
 */

#include "base/log.h"
#include "tests/nfs4_world.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { INPUT_MAX = 512, BULK_WORDS = 2100 };
enum token {
    BIT = 192,
    RAW = 224,
    ZEROS = 232,
    NAME = 240,
    HANDLE = 246,
    OPEN,
    LOCK,
    SESSION,
    CLIENT,
    ALL_ONES,
    BULK,
    RETRY,
    ON_FILE,
    ON_ROOT
};

static void put_token(struct user *u, uint8_t token)
{
    struct v4_client *c = &u->c;

    if (token < RAW) {
        V4_WORDS(c, token < BIT ? token : 1U << (token - BIT));
    } else if (token < NAME || token == BULK) {
        for (int i = token == BULK ? BULK_WORDS : token - ZEROS;
             i >= 0 && c->out.len < V4_RECORD_MAX / 2; i--)
            V4_WORDS(c, 0);
    } else if (token < HANDLE) {
        v4_text(c, (const char *[]){"file", "files", "a", "1000", "..", "owner"}[token - NAME]);
    } else if (token == HANDLE) {
        xdr_put_opaque(&c->out, u->file, NFS_HANDLE_SIZE);
    } else if (token == OPEN || token == LOCK) {
        nfs4_stateid_put(&c->out, token == OPEN ? u->open : u->lock);
    } else if (token == SESSION) {
        xdr_put_fixed(&c->out, c->session, NFS4_SESSION_SIZE);
    } else {
        xdr_put_u64(&c->out, token == CLIENT ? c->id : UINT64_MAX);
    }
}

/* The operations end where the arguments do. */
static void send_request(struct world *w, struct user *u)
{
    u->c.ops_count = 64;
    world_ask(w, &u->c);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct user u;
    struct world *w = world_create();

    log_set_level(LOG_ERROR);
    u.c.speaks_4_2 = size % 4 != 0;
    world_mount(w, &u.c, "host", 1);
    check(world_open(w, &u, "file", 0666) == NFS4_OK && world_lock(w, &u) == NFS4_OK);
    v4_begin_in(&u.c, "files");
    for (size_t at = 0; at < size && at < INPUT_MAX; at++) {
        const uint8_t token = data[at];
        if (token >= RETRY)
            send_request(w, &u);
        if (token == RETRY) {
            w->link = &w->links[1];
        } else if (token == ON_FILE) {
            v4_begin(&u.c, u.file);
        } else if (token == ON_ROOT) {
            v4_begin_in(&u.c, "files");
        } else if (token >= RAW && token < ZEROS && size - at > 4) {
            xdr_put_fixed(&u.c.out, data + at + 1, 4);
            at += 4;
        } else {
            put_token(&u, token);
        }
    }
    send_request(w, &u);
    world_free(w);
    return 0;
}
