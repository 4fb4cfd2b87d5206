/* NFSv4 in simulated time: sessions that move between gateways, leases, exports, and COMPOUNDs that Linux never sends. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>
#include <stdio.h>

#include "base/log.h"
#include "gw/nfs/v4/internal.h"
#include "tests/nfs4_world.h"

static struct world *w;
static struct user ann, bob; /* on two hosts; both have "file" open */

#define ASK(user, status) assert_int_equal(world_ask(w, &(user).c), status)

static int setup(void **state)
{
    (void)state;
    w = world_create();
    ann.c.uid = bob.c.uid = 0;
    ann.c.speaks_4_2 = true; /* and Bob 4.1 */
    world_mount(w, &ann.c, "ann", 1);
    world_mount(w, &bob.c, "bob", 1);
    return world_open(w, &ann, "file", 0666) != NFS4_OK ||
           world_open(w, &bob, "file", 0666) != NFS4_OK;
}

static int teardown(void **state)
{
    (void)state;
    world_free(w);
    return 0;
}

static uint32_t write_bytes(struct user *u, struct nfs4_stateid stateid, uint32_t len)
{
    v4_begin(&u->c, u->file);
    v4_write(&u->c, stateid, 0, len, 'x');
    return world_ask(w, &u->c);
}

static uint32_t test_lock_stateid(struct user *u)
{
    v4_begin(&u->c, NULL);
    V4_OP(&u->c, NFS4_TEST_STATEID, 1);
    nfs4_stateid_put(&u->c.out, u->lock);
    ASK(*u, NFS4_OK);
    return (uint32_t)xdr_get_u64(v4_result(&w->results, NFS4_TEST_STATEID));
}

/* ---- Sessions ---- */

static void assert_same_reply_everywhere(void)
{
    for (int i = 0; i < 2 * GATEWAYS; i++) {
        w->link = &w->links[i % GATEWAYS];
        ASK(ann, NFS4_OK);
        if (i > 0)
            assert_memory_equal(w->links[0].in, w->links[1].in, w->link->in_len);
    }
}

static void a_retry_gets_the_same_reply_from_any_gateway(void **state)
{
    (void)state;
    v4_begin_in(&ann.c, "files");
    v4_open(&ann.c, "new", FS_GUARDED, 0600);
    V4_OP(&ann.c, NFS4_GETATTR, 1, 1 << FATTR4_CHANGE);
    assert_same_reply_everywhere();

    v4_begin(&ann.c, ann.file);
    v4_lock(&ann.c, ann.open);
    assert_same_reply_everywhere();

    /* This one removes a name on its own path. */
    v4_begin_in(&ann.c, "files");
    V4_OP(&ann.c, NFS4_SAVEFH);
    v4_named(&ann.c, NFS4_LOOKUP, "new");
    V4_OP(&ann.c, NFS4_RESTOREFH);
    v4_named(&ann.c, NFS4_REMOVE, "new");
    assert_same_reply_everywhere();
}

static void forged_sessions_and_misordered_requests_are_refused(void **state)
{
    (void)state;
    for (int i = 0; i < NFS4_SESSION_SIZE; i++) {
        ann.c.session[i] ^= 1;
        v4_begin(&ann.c, NULL);
        ASK(ann, NFS4ERR_BADSESSION);
        ann.c.session[i] ^= 1;
    }
    v4_begin(&ann.c, NULL);
    ASK(ann, NFS4ERR_SEQ_MISORDERED);
    w->link = &w->links[1]; /* it cannot know what was sent elsewhere */
    ASK(ann, NFS4_OK);
    ann.c.sequence -= 2;
    v4_begin(&ann.c, NULL);
    ASK(ann, NFS4ERR_SEQ_MISORDERED);
}

static void a_flood_of_clients_ends_no_session_and_no_lock(void **state)
{
    (void)state;
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    for (uint32_t i = 0; i < NFS4_CLIENTS_MAX; i++) {
        v4_exchange_id(&bob.c, "flood", i);
        ASK(bob, NFS4_OK);
    }
    assert_null(nfs4_client_find(w->servers[0]->v4, ann.c.id));
    assert_int_equal(write_bytes(&ann, ann.lock, 10), NFS4_OK);
    assert_int_equal(world_lock(w, &bob), NFS4ERR_DENIED);
}

static int offered;

static int check_v4(struct nfs_backend *b)
{
    (void)b;
    return offered;
}

static void version_4_is_refused_only_if_it_is_known_to_be_off(void **state)
{
    (void)state;
    w->memory->backend.check_v4 = check_v4;
    offered = -ENOTSUP;
    ASK(ann, V4_RPC_REFUSED);
    assert_int_equal(xdr_get_u64(&w->results), UINT64_C(3) << 32 | 3);
    offered = -EAGAIN;
    ASK(ann, V4_DISCONNECTED);
}

static int advice_count;

static void count_advice(struct log_sink *sink, const char *line, uint32_t len)
{
    (void)sink;
    advice_count += memmem(line, len, "nfsvers=4.1", strlen("nfsvers=4.1")) != NULL;
}

static uint64_t simulated_us(struct log_sink *sink)
{
    (void)sink;
    return sim_now(w->sim) / 1000;
}

static void a_mount_of_version_4_0_is_logged_with_the_option_to_use(void **state)
{
    struct log_sink sink = {count_advice, simulated_us};

    (void)state;
    log_set(&sink, LOG_WARN, "node.1");
    v4_begin_sessionless(&ann.c);
    ann.c.request[V4_COUNT_AT - 1] = 3; /* the minor version */
    ASK(ann, NFS4ERR_MINOR_VERS_MISMATCH);
    assert_int_equal(advice_count, 0);
    ann.c.request[V4_COUNT_AT - 1] = 0;
    for (int i = 0; i < 2 * NFS_REFUSALS_MAX; i++)
        ASK(ann, NFS4ERR_MINOR_VERS_MISMATCH);
    log_set(NULL, LOG_ERROR, NULL);
    assert_int_equal(advice_count, NFS_REFUSALS_MAX);
}

/* ---- Locks ---- */

static void a_lease_is_renewed_at_a_gateway_that_never_saw_the_lock(void **state)
{
    (void)state;
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    w->link = &w->links[1];
    for (int i = 0; i < 5; i++) {
        world_run(w, UINT64_C(1000) * NFS4_LEASE_S);
        v4_begin(&ann.c, NULL);
        ASK(ann, NFS4_OK);
        assert_int_equal(world_lock(w, &bob), NFS4ERR_DENIED);
    }
}

static void a_silent_client_loses_its_lock_to_another_and_cannot_write_under_it(void **state)
{
    (void)state;
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    world_run(w, UINT64_C(1000) * (FS_LEASE_S + 10));
    assert_int_equal(test_lock_stateid(&ann), NFS4_OK); /* nobody has wanted it */
    world_run(w, UINT64_C(1000) * (FS_LEASE_S - 1));
    assert_int_equal(world_lock(w, &bob), NFS4ERR_DENIED);
    world_run(w, 10000);
    assert_int_equal(world_lock(w, &bob), NFS4_OK);
    assert_int_equal(write_bytes(&ann, ann.lock, 10), NFS4ERR_BAD_STATEID);
    assert_int_equal(test_lock_stateid(&ann), NFS4ERR_BAD_STATEID);
}

static void a_rebooted_client_loses_its_locks_within_seconds(void **state)
{
    (void)state;
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    world_mount(w, &ann.c, "ann", 2);
    world_run(w, 6000);
    assert_int_equal(world_lock(w, &bob), NFS4_OK);
}

static void stateids_are_good_only_for_their_client(void **state)
{
    (void)state;
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    assert_int_equal(write_bytes(&bob, ann.open, 10), NFS4ERR_BAD_STATEID);
    v4_begin(&bob.c, bob.file);
    v4_unlock(&bob.c, ann.lock);
    ASK(bob, NFS4ERR_BAD_STATEID);

    v4_begin(&ann.c, ann.file);
    v4_unlock(&ann.c, ann.lock);
    V4_OP(&ann.c, NFS4_FREE_STATEID, 1, 0, 0, 0); /* the current one */
    ASK(ann, NFS4_OK);
    assert_int_equal(test_lock_stateid(&ann), NFS4ERR_BAD_STATEID);
}

static void close_file(struct user *u, struct nfs4_stateid open)
{
    v4_begin(&u->c, u->file);
    v4_close(&u->c, open);
    ASK(*u, NFS4_OK);
}

static void close_releases_the_locks_of_its_open_at_any_gateway(void **state)
{
    (void)state;
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    assert_int_equal(world_open(w, &ann, "file", 0666), NFS4_OK);
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    close_file(&ann, ann.open);
    assert_int_equal(write_bytes(&ann, ann.lock, 10), NFS4ERR_BAD_STATEID);
    assert_int_equal(world_lock(w, &bob), NFS4_OK);
    v4_begin(&bob.c, bob.file);
    v4_unlock(&bob.c, bob.lock);
    ASK(bob, NFS4_OK);
    w->link = &w->links[1];
    bob.open.seqid = 0;
    close_file(&bob, bob.open);
    assert_int_equal(test_lock_stateid(&bob), NFS4ERR_BAD_STATEID);
}

static void close_releases_a_lock_that_was_taken_at_another_gateway(void **state)
{
    static struct v4_link again;
    struct loop_addr first;

    (void)state;
    w->link = &w->links[1];
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    loop_conn_peer(w->links[0].conn, &first);
    v4_link_open(&again, w->client_loop, &first);
    w->link = &again;
    close_file(&ann, ann.open);
    assert_int_equal(world_lock(w, &bob), NFS4_OK);
}

static void a_late_close_spares_the_locks_of_later_opens(void **state)
{
    const struct nfs4_stateid first = ann.open;

    (void)state;
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    /* The first gateway raises the seqid, and the second makes another stateid. */
    for (int i = 0; i < GATEWAYS; i++) {
        assert_int_equal(world_open(w, &ann, "file", 0666), NFS4_OK);
        assert_int_equal(world_lock(w, &ann), NFS4_OK);
        w->link = &w->links[1];
        close_file(&ann, first);
        assert_int_equal(world_lock(w, &bob), NFS4ERR_DENIED);
    }
}

static void close_spares_what_its_lock_owner_holds_under_another_open(void **state)
{
    (void)state;
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    w->link = &w->links[1];
    assert_int_equal(world_open(w, &ann, "file", 0666), NFS4_OK);
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    close_file(&ann, ann.open);
    assert_int_equal(world_lock(w, &bob), NFS4ERR_DENIED);
}

/* ---- Removed files ---- */

static uint32_t open_by_handle(struct user *u, uint32_t share)
{
    v4_begin(&u->c, u->file);
    V4_OP(&u->c, NFS4_OPEN, 0, share, 0, 0, 0, 0, false, 4); /* CLAIM_FH */
    const uint32_t status = world_ask(w, &u->c);
    if (status == NFS4_OK)
        u->open = nfs4_stateid_get(v4_result(&w->results, NFS4_OPEN));
    return status;
}

static uint32_t close_as_linux(struct user *u, struct nfs4_stateid open)
{
    v4_begin(&u->c, u->file);
    V4_OP(&u->c, NFS4_GETATTR, 1, 1 << FATTR4_SIZE);
    v4_close(&u->c, open);
    return world_ask(w, &u->c);
}

static void remove_file(void)
{
    v4_begin_in(&bob.c, "files");
    v4_named(&bob.c, NFS4_REMOVE, "file");
    ASK(bob, NFS4_OK);
}

static uint32_t read_file(struct user *u)
{
    v4_begin(&u->c, u->file);
    v4_read(&u->c, u->open, 0, 10);
    return world_ask(w, &u->c);
}

static void a_removed_file_stays_open_at_any_gateway_until_it_is_closed(void **state)
{
    (void)state;
    close_file(&bob, bob.open);
    remove_file();
    w->link = &w->links[1];
    assert_int_equal(write_bytes(&ann, ann.open, 10), NFS4_OK);
    assert_int_equal(open_by_handle(&bob, NFS4_SHARE_READ), NFS4ERR_STALE);
    assert_int_equal(read_file(&ann), NFS4_OK);
    assert_true(v4_has_read(&w->results, 10, 'x'));
    assert_int_equal(close_as_linux(&ann, ann.open), NFS4_OK);
    assert_int_equal(read_file(&ann), NFS4ERR_STALE);
}

static void an_idle_client_keeps_a_removed_file_and_a_silent_one_loses_it(void **state)
{
    bool has_more = false;

    (void)state;
    remove_file();
    for (int second = 0; second < 4 * FS_LEASE_S; second++) {
        const int64_t now_ns = (int64_t)(loop_wall_ms(w->server_loop) * NS_PER_MS);
        assert_int_equal(fs_opens_tend(w->memory->fs, now_ns, &has_more), 0);
        world_run(w, 1000);
        v4_begin(&ann.c, NULL);
        if (second % 30 == 0 && second <= 2 * FS_LEASE_S)
            ASK(ann, NFS4_OK);
        else
            ann.c.sequence--;
        if (second == 2 * FS_LEASE_S)
            assert_int_equal(read_file(&ann), NFS4_OK);
    }
    assert_int_equal(read_file(&ann), NFS4ERR_STALE);
}

static void opening_and_closing_as_linux_does_cost_no_extra_request(void **state)
{
    (void)state;
    assert_int_equal(close_as_linux(&ann, ann.open), NFS4_OK);
    assert_int_equal(close_as_linux(&bob, bob.open), NFS4_OK);
    w->memory->requests_count = 0;
    assert_int_equal(open_by_handle(&ann, NFS4_SHARE_BOTH), NFS4_OK);
    assert_int_equal(close_as_linux(&ann, ann.open), NFS4_OK);
    assert_int_equal(w->memory->requests_count, 2); /* for the access and the attributes */
    remove_file();
    assert_int_equal(read_file(&ann), NFS4ERR_STALE);
}

static void refused_opens_and_closes_change_nothing(void **state)
{
    const struct nfs4_stateid first = ann.open;

    (void)state;
    close_file(&bob, bob.open);
    w->memory->export.read_only = true;
    assert_int_equal(open_by_handle(&bob, NFS4_SHARE_WRITE), NFS4ERR_ROFS);
    w->memory->export.read_only = false;
    assert_int_equal(open_by_handle(&ann, NFS4_SHARE_READ), NFS4_OK);
    assert_int_equal(close_as_linux(&ann, first), NFS4ERR_OLD_STATEID);
    remove_file();
    assert_int_equal(read_file(&ann), NFS4_OK);
    close_file(&ann, ann.open);
    assert_int_equal(read_file(&ann), NFS4ERR_STALE);
}

/* ---- Files ---- */

static void a_refused_open_truncates_nothing(void **state)
{
    (void)state;
    ann.c.uid = 1000;
    assert_int_equal(world_open(w, &ann, "read-only", 0444), NFS4_OK);
    assert_int_equal(write_bytes(&ann, ann.open, 10), NFS4_OK);
    assert_int_equal(world_open(w, &ann, "read-only", 0444), NFS4ERR_ACCESS);
    v4_begin(&ann.c, ann.file);
    v4_read(&ann.c, ann.open, 0, 100);
    ASK(ann, NFS4_OK);
    assert_true(v4_has_read(&w->results, 10, 'x'));
}

static uint32_t truncate_file(struct user *u, struct nfs4_stateid stateid)
{
    v4_begin(&u->c, u->file);
    V4_OP(&u->c, NFS4_SETATTR);
    nfs4_stateid_put(&u->c.out, stateid);
    V4_WORDS(&u->c, 1, 1 << FATTR4_SIZE, 8, 0, 0);
    return world_ask(w, &u->c);
}

static void a_read_only_file_is_truncated_only_while_open_for_writing(void **state)
{
    (void)state;
    ann.c.uid = 1000;
    assert_int_equal(world_open(w, &ann, "read-only", 0444), NFS4_OK);
    assert_int_equal(truncate_file(&ann, ann.open), NFS4_OK);
    assert_int_equal(truncate_file(&ann, (struct nfs4_stateid){0}), NFS4ERR_ACCESS);
    v4_begin(&ann.c, ann.file);
    V4_OP(&ann.c, NFS4_OPEN_DOWNGRADE);
    nfs4_stateid_put(&ann.c.out, ann.open);
    V4_WORDS(&ann.c, 0, NFS4_SHARE_READ, 0);
    ASK(ann, NFS4_OK);
    assert_int_equal(truncate_file(&ann, ann.open), NFS4ERR_ACCESS);
}

static void one_request_may_read_and_write_several_times(void **state)
{
    (void)state;
    v4_begin(&ann.c, ann.file);
    v4_write(&ann.c, ann.open, 0, 30001, 'a');
    v4_read(&ann.c, ann.open, 0, 101);
    v4_write(&ann.c, ann.open, 0, 3, 'b');
    v4_read(&ann.c, ann.open, 0, 3);
    v4_read(&ann.c, ann.open, 3, 40000);
    V4_OP(&ann.c, NFS4_GETFH);
    v4_read(&ann.c, ann.open, 0, 1);
    ASK(ann, NFS4ERR_REP_TOO_BIG);
    assert_true(v4_has_read(&w->results, 101, 'a'));
    assert_true(v4_has_read(&w->results, 3, 'b'));
    assert_true(v4_has_read(&w->results, 29998, 'a'));
    assert_memory_equal(v4_result(&w->results, NFS4_GETFH)->at + 4, ann.file, NFS_HANDLE_SIZE);
}

static int export_nothing(struct nfs_backend *b, uint64_t volume, const struct loop_addr *client,
                          struct nfs_export *out)
{
    nfs_memory_find_export(b, volume, client, out);
    return -EACCES;
}

static void each_operation_is_checked_against_the_export(void **state)
{
    (void)state;
    assert_int_equal(world_open(w, &ann, "of-root", 0600), NFS4_OK);
    w->memory->export.squash = NFS_SQUASH_ROOT;
    assert_int_equal(write_bytes(&ann, ann.open, 10), NFS4ERR_ACCESS);
    w->memory->export.read_only = true;
    assert_int_equal(write_bytes(&bob, bob.open, 10), NFS4ERR_ROFS);
    assert_int_equal(world_open(w, &bob, "file", 0666), NFS4ERR_ROFS);
    assert_int_equal(world_open(w, &bob, "new", 0666), NFS4ERR_ROFS);
    w->memory->backend.find_export = export_nothing;
    assert_int_equal(write_bytes(&bob, bob.open, 30000), NFS4ERR_ACCESS);
    assert_int_equal(world_lock(w, &bob), NFS4ERR_ACCESS);
    assert_int_equal(world_open(w, &bob, "file", 0666), NFS4ERR_ACCESS);
    bob.file[8] ^= 1;
    assert_int_equal(write_bytes(&bob, bob.open, 30000), NFS4ERR_BADHANDLE);
}

/* ---- Version 4.2 ---- */

static void version_4_1_gains_nothing_and_4_2_refuses_the_rest(void **state)
{
    static const uint32_t missing[] = {61, 63, 64, 65, 66, 67, 68, 70, 71};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(missing); i++) {
        v4_begin(&ann.c, ann.file);
        V4_OP(&ann.c, missing[i]);
        ASK(ann, NFS4ERR_NOTSUPP);
    }
    v4_begin(&bob.c, bob.file);
    v4_named(&bob.c, NFS4_GETXATTR, "a");
    ASK(bob, NFS4ERR_OP_ILLEGAL);
    for (struct user *u = &ann; u != NULL; u = u == &ann ? &bob : NULL) {
        u->c.uid = 1000;
        v4_begin_in(&u->c, "files");
        V4_OP(&u->c, NFS4_ACCESS, UINT32_MAX);
        V4_OP(&u->c, NFS4_GETATTR, 3, 1 << FATTR4_SUPPORTED_ATTRS, 0, 0);
        ASK(*u, NFS4_OK);
        assert_int_equal(xdr_get_u32(v4_result(&w->results, NFS4_ACCESS)), u == &ann ? 511 : 63);
        assert_int_equal(xdr_get_u32(&w->results), u == &ann ? 511 - 32 : 63 - 32);
        xdr_get_fixed(v4_result(&w->results, NFS4_GETATTR), 24); /* up to the third word */
        assert_int_equal(xdr_get_u32(&w->results) >> FATTR4_XATTR_SUPPORT % 32, u == &ann);
    }
}

static void attributes_change_once_and_only_in_a_writable_export(void **state)
{
    (void)state;
    v4_begin(&ann.c, ann.file);
    v4_set_xattr(&ann.c, NFS4_XATTR_CREATE, "a/b", FS_XATTR_VALUE_MAX, 'v');
    assert_same_reply_everywhere();
    v4_begin(&ann.c, ann.file);
    V4_OP(&ann.c, NFS4_LISTXATTRS, 0, 0, 24);
    v4_named(&ann.c, NFS4_GETXATTR, "a/b");
    V4_OP(&ann.c, NFS4_LISTXATTRS, 0, 0, 23);
    ASK(ann, NFS4ERR_TOOSMALL);
    assert_memory_equal(xdr_get_fixed(v4_result(&w->results, NFS4_LISTXATTRS), 24).base,
                        "\0\0\0\0\0\0\0\1\0\0\0\1\0\0\0\3a/b\0\0\0\0\1", 24);
    assert_int_equal(xdr_get_u32(v4_result(&w->results, NFS4_GETXATTR)), FS_XATTR_VALUE_MAX);
    w->link = &w->links[0]; /* a connection may not skip a request */
    ASK(ann, NFS4ERR_TOOSMALL);
    v4_begin(&ann.c, ann.file);
    v4_named(&ann.c, NFS4_REMOVEXATTR, "a/b");
    assert_same_reply_everywhere();
    v4_begin(&ann.c, ann.file);
    v4_set_xattr(&ann.c, NFS4_XATTR_REPLACE, "a/b", 1, 'v');
    ASK(ann, NFS4ERR_NOXATTR);
    w->memory->export.read_only = true;
    v4_begin(&ann.c, ann.file);
    v4_set_xattr(&ann.c, NFS4_XATTR_EITHER, "a/b", 1, 'v');
    ASK(ann, NFS4ERR_ROFS);
}

/* Linux would count the slot as used although SEQUENCE had failed, and then lose its session. */
static void a_value_beyond_the_size_of_a_request_fails_in_setxattr(void **state)
{
    (void)state;
    for (uint32_t len = FS_XATTR_VALUE_MAX + 1; len < 40000; len *= 3) {
        v4_begin(&ann.c, ann.file);
        v4_set_xattr(&ann.c, NFS4_XATTR_EITHER, "a", len, 'v');
        ASK(ann, NFS4ERR_XATTR2BIG);
    }
}

static void a_punched_range_reads_as_zeros_and_is_found_as_a_hole(void **state)
{
    (void)state;
    v4_begin(&ann.c, ann.file);
    v4_write(&ann.c, ann.open, 0, 20000, 'x');
    v4_on_range(&ann.c, NFS4_DEALLOCATE, ann.open, 5000, UINT64_MAX);
    v4_seek(&ann.c, ann.open, 1, NFS4_CONTENT_HOLE);
    v4_seek(&ann.c, ann.open, 8192, NFS4_CONTENT_DATA);
    v4_on_range(&ann.c, NFS4_ALLOCATE, ann.open, 16384, 8000);
    v4_seek(&ann.c, ann.open, 8192, NFS4_CONTENT_DATA);
    v4_read(&ann.c, ann.open, 0, 5000);
    v4_read(&ann.c, ann.open, 5000, 1000);
    v4_seek(&ann.c, ann.open, 24384, NFS4_CONTENT_HOLE);
    ASK(ann, NFS4ERR_NXIO);
    static const uint64_t found[][2] = {{false, 8192}, {true, 20000}, {false, 16384}};
    for (size_t i = 0; i < COUNT_OF(found); i++) {
        assert_int_equal(xdr_get_bool(v4_result(&w->results, NFS4_SEEK)), found[i][0]);
        assert_int_equal(xdr_get_u64(&w->results), found[i][1]);
    }
    assert_true(v4_has_read(&w->results, 5000, 'x') && v4_has_read(&w->results, 1000, 0));
}

static void space_is_changed_only_in_files_and_under_a_valid_stateid(void **state)
{
    (void)state;
    assert_int_equal(world_lock(w, &bob), NFS4_OK);
    for (uint32_t op = NFS4_ALLOCATE; op <= NFS4_DEALLOCATE;
         op += NFS4_DEALLOCATE - NFS4_ALLOCATE) {
        v4_begin_in(&ann.c, "files");
        v4_on_range(&ann.c, op, (struct nfs4_stateid){0}, 0, 1);
        ASK(ann, NFS4ERR_WRONG_TYPE);
        v4_begin(&ann.c, ann.file);
        v4_on_range(&ann.c, op, bob.lock, 0, 1);
        ASK(ann, NFS4ERR_BAD_STATEID);
        v4_begin(&ann.c, ann.file);
        v4_on_range(&ann.c, op, ann.open, UINT64_MAX, 2);
        ASK(ann, NFS4ERR_FBIG);
        w->memory->export.read_only = true;
        v4_begin(&ann.c, ann.file);
        v4_on_range(&ann.c, op, ann.open, 0, 1);
        ASK(ann, NFS4ERR_ROFS);
        w->memory->export.read_only = false;
    }
}

/* ---- COPY, from `source` to Ann's file ---- */

#define MIB       (UINT32_C(1) << 20)
#define GIB       (UINT64_C(1) << 30)
#define ANONYMOUS ((struct nfs4_stateid){0})

static uint8_t source[NFS_HANDLE_SIZE];
static struct nfs4_stateid source_open;
static uint64_t copied;

static void ann_allocates(uint32_t len)
{
    v4_begin(&ann.c, ann.file);
    v4_on_range(&ann.c, NFS4_ALLOCATE, ann.open, 0, len);
    ASK(ann, NFS4_OK);
}

/* The source has `len` bytes of zeros, which count as data. */
static void open_both(uint32_t len, uint32_t source_mode, uint32_t target_mode)
{
    assert_int_equal(world_open(w, &ann, "source", source_mode), NFS4_OK);
    memcpy(source, ann.file, sizeof(source));
    source_open = ann.open;
    if (len > 0)
        ann_allocates(len);
    assert_int_equal(world_open(w, &ann, "target", target_mode), NFS4_OK);
}

static void bob_writes(const uint8_t *file, uint32_t offset, uint32_t len, uint8_t fill)
{
    v4_begin(&bob.c, file);
    v4_write(&bob.c, ANONYMOUS, offset, len, fill);
    ASK(bob, NFS4_OK);
}

static void bob_resizes(const uint8_t *file, uint64_t size)
{
    v4_begin(&bob.c, file);
    V4_OP(&bob.c, NFS4_SETATTR, 0, 0, 0, 0, 1, 1 << FATTR4_SIZE, 8);
    xdr_put_u64(&bob.c.out, size);
    ASK(bob, NFS4_OK);
}

static bool target_has(uint32_t offset, uint32_t len, uint8_t fill)
{
    v4_begin(&bob.c, ann.file);
    v4_read(&bob.c, ANONYMOUS, offset, len);
    ASK(bob, NFS4_OK);
    return v4_has_read(&w->results, len, fill);
}

static struct fs_attr target_attr(void)
{
    struct fs_attr attr = {0};

    v4_begin(&bob.c, ann.file);
    V4_OP(&bob.c, NFS4_GETATTR, 2, 1 << FATTR4_SIZE,
          1 << (FATTR4_MODE - 32) | 1 << (FATTR4_SPACE_USED - 32));
    ASK(bob, NFS4_OK);
    const size_t words = xdr_get_u32(v4_result(&w->results, NFS4_GETATTR));
    xdr_get_fixed(&w->results, 4 * words + 4); /* the bitmap, and the length of the values */
    attr.size = xdr_get_u64(&w->results);
    attr.mode = xdr_get_u32(&w->results);
    attr.used = xdr_get_u64(&w->results);
    return attr;
}

static void begin_with_both(const uint8_t *saved, const uint8_t *current)
{
    v4_begin(&ann.c, saved);
    V4_OP(&ann.c, NFS4_SAVEFH);
    V4_OP(&ann.c, NFS4_PUTFH);
    xdr_put_opaque(&ann.c.out, current, NFS_HANDLE_SIZE);
}

/* Sends Ann's COPY and COMMIT, perhaps once more, and sets `copied`. */
static uint32_t send_copy(void)
{
    const uint32_t status = world_ask(w, &ann.c);

    if (status != NFS4_OK)
        return status;
    assert_int_equal(xdr_get_u32(v4_result(&w->results, NFS4_COPY)), 0);
    copied = xdr_get_u64(&w->results);
    assert_int_equal(xdr_get_u32(&w->results), NFS4_FILE_SYNC);
    const uint64_t verifier = xdr_get_u64(&w->results);
    assert_true(xdr_get_bool(&w->results) && xdr_get_bool(&w->results));
    assert_int_equal(xdr_get_u64(v4_result(&w->results, NFS4_COMMIT)), verifier);
    return status;
}

static void prepare_copy(uint64_t from, uint64_t to, uint64_t len)
{
    begin_with_both(source, ann.file);
    v4_copy(&ann.c, source_open, ann.open, from, to, len);
    V4_OP(&ann.c, NFS4_COMMIT, 0, 0, 0);
}

static uint32_t copy_range(uint64_t from, uint64_t to, uint64_t len)
{
    prepare_copy(from, to, len);
    return send_copy();
}

static void assert_copies(uint64_t from, uint64_t to, uint64_t len, uint64_t count)
{
    assert_int_equal(copy_range(from, to, len), NFS4_OK);
    assert_int_equal(copied, count);
}

static void a_large_copy_is_done_in_several_requests(void **state)
{
    const uint32_t most = NFS4_COPY_PIECES_MAX * MIB, size = most + MIB + 100;

    (void)state;
    open_both(size, 0666, 0666);
    bob_writes(source, MIB - 1000, 3000, 'a');
    bob_writes(source, size - 100, 100, 'b');
    assert_copies(0, 10, size, most);
    assert_int_equal(target_attr().size, most + 10);
    assert_copies(most, most + 10, 0, size - most);
    assert_copies(size, 2 * GIB, 0, 0);
    assert_copies(size - 5, 0, 3, 3);
    assert_int_equal(target_attr().size, size + 10);
    assert_true(target_has(0, 3, 'b') && target_has(3, 1000, 0));
    assert_true(target_has(MIB - 990, 3000, 'a') && target_has(MIB + 2010, 1000, 0));
    assert_true(target_has(size - 90, 100, 'b'));
}

static void a_small_copy_records_no_reply(void **state)
{
    (void)state;
    open_both(MIB, 0666, 0666);
    bob_writes(source, MIB - 100, 100, 'a');
    const uint32_t recorded = w->memory->done_next;
    assert_copies(0, 0, MIB, MIB);
    assert_int_equal(w->memory->done_next, recorded);
    assert_true(target_has(MIB - 100, 100, 'a'));
}

static void a_copy_skips_holes_and_its_count_fits_into_an_int(void **state)
{
    const uint32_t far = (uint32_t)(GIB + GIB / 2);

    (void)state;
    open_both(0, 0666, 0666);
    bob_writes(source, 0, 4096, 'a');
    bob_writes(source, far, 4096, 'b');
    bob_resizes(source, FS_SIZE_MAX);
    assert_copies(0, 0, 0, 4096);
    assert_copies(4096, 4096, 0, GIB);
    assert_copies(GIB + 4096, GIB + 4096, 0, far - GIB);
    assert_copies(far + 4096, far + 4096, 4 * GIB, GIB);
    assert_int_equal(target_attr().size, far + 4096 + GIB);
    assert_int_equal(target_attr().used, 8192);
    assert_true(target_has(0, 4096, 'a') && target_has(4096, 4096, 0));
    assert_true(target_has(far, 4096, 'b'));
}

static void a_copied_hole_replaces_what_the_target_had(void **state)
{
    (void)state;
    open_both(0, 0666, 0666);
    bob_resizes(source, 4 * GIB);
    bob_writes(ann.file, 0, 20000, 'x');
    assert_copies(4 * GIB - 100, 100, 0, 100);
    assert_true(target_has(0, 100, 'x') && target_has(100, 100, 0) && target_has(200, 19800, 'x'));
    assert_copies(4 * GIB - 40000, 1000, 0, 40000);
    assert_true(target_has(200, 800, 'x') && target_has(1000, 40000, 0));
    assert_int_equal(target_attr().size, 41000);
    assert_int_equal(target_attr().used, 4096);
    bob_resizes(ann.file, 3 * GIB);
    assert_copies(0, 0, 0, GIB);
    assert_true(target_has(0, 1000, 0));
}

static void ask_after_a_resize(struct nfs_backend *b, struct nfs_meta *m)
{
    const struct fs_request resize = {
        .op = FS_SETATTR, .file = m->request.file, .set_mask = FS_SET_SIZE, .set = {.size = MIB}};
    uint8_t bytes[FS_REQUEST_MAX];

    if (m->request.op == FS_SETATTR)
        nfs_memory_execute(w->memory,
                           (struct slice){bytes, fs_request_encode(&resize, bytes, sizeof(bytes))});
    nfs_memory_ask(b, m);
}

static void a_copied_hole_does_not_truncate_a_target_that_grows_meanwhile(void **state)
{
    (void)state;
    open_both(0, 0666, 0666);
    bob_resizes(source, 40000);
    w->memory->backend.ask = ask_after_a_resize;
    assert_copies(0, 0, 0, 40000);
    assert_int_equal(target_attr().size, MIB);
}

/* What the owner recognizes a WRITE by (X3). */
static struct writes_seen {
    uint64_t count, failed_count;
    struct {
        uint64_t id, offset, len;
    } writes[4];
} seen;

static void ask_and_note_writes(struct nfs_backend *b, struct nfs_meta *m)
{
    if (m->request.op == FS_WRITE_CHECK) {
        check(seen.count < COUNT_OF(seen.writes));
        seen.writes[seen.count].id = m->request.cookie;
        seen.writes[seen.count].offset = m->request.offset;
        seen.writes[seen.count++].len = m->request.len;
    }
    seen.failed_count += m->request.op == FS_NOT_WRITTEN;
    nfs_memory_ask(b, m);
}

static void note_writes(void)
{
    memset(&seen, 0, sizeof(seen));
    w->memory->backend.ask = ask_and_note_writes;
}

static void retry_copy_elsewhere(const struct writes_seen *first)
{
    note_writes();
    w->link = &w->links[1];
    assert_int_equal(send_copy(), NFS4_OK);
    w->link = &w->links[0];
    assert_memory_equal(seen.writes, first->writes, sizeof(seen.writes));
}

static void a_retried_copy_makes_the_same_writes_whatever_became_of_its_source(void **state)
{
    (void)state;
    open_both(2 * MIB, 0666, 0666);
    bob_writes(source, 0, 100, 'a');
    note_writes();
    assert_copies(0, 0, 0, (uint64_t)2 * MIB);
    const struct writes_seen first = seen;
    assert_int_equal(first.count, 2);
    assert_int_not_equal(first.writes[0].id, first.writes[1].id);

    bob_writes(source, 2 * MIB, 100, 'b');
    retry_copy_elsewhere(&first);
    assert_int_equal(copied, 2 * MIB);
    assert_int_equal(seen.failed_count, 0);

    bob_resizes(source, MIB);
    retry_copy_elsewhere(&first);
    assert_int_equal(copied, MIB);
    assert_int_equal(seen.failed_count, 1);
    assert_true(target_has(0, 100, 'a') && target_has(MIB, 100, 0));
}

static struct volume_io *held_read;

static void submit_and_hold_a_read(struct nfs_backend *b, struct volume_io *io)
{
    if (held_read == NULL && io->kind == CLIENT_READ && io->offset == MIB)
        held_read = io;
    else
        nfs_memory_submit(b, io);
}

static uint32_t calls_in_flight(void)
{
    struct nfs_status status;

    nfs_server_status(w->servers[0], &status);
    return status.calls_in_flight;
}

/* Of four pieces, the first is written, the second is being read, and the third waits for it. A
 * connection of this world gets two buffers. */
static void start_a_copy_that_stalls(void)
{
    open_both(4 * MIB, 0666, 0666);
    bob_writes(source, 3 * MIB, 100, 'a');
    note_writes();
    held_read = NULL;
    w->memory->backend.submit = submit_and_hold_a_read;
    prepare_copy(0, 0, 0);
    v4_link_load(w->link, &ann.c);
    v4_link_send(w->link);
    world_run(w, 500);
    assert_non_null(held_read);
    assert_int_equal(calls_in_flight(), 2);
    assert_int_equal(seen.count, 1);
}

static void every_piece_behind_one_that_cannot_be_read_is_a_failed_write(void **state)
{
    (void)state;
    start_a_copy_that_stalls();
    held_read->result = -EIO;
    held_read->done(held_read);
    world_run(w, 500);
    assert_true(v4_link_has_reply(w->link));
    assert_int_equal(v4_status(w->link, &w->results), NFS4_OK);
    assert_int_equal(xdr_get_u32(v4_result(&w->results, NFS4_COPY)), 0);
    assert_int_equal(xdr_get_u64(&w->results), MIB);
    assert_int_equal(seen.count, 4);
    assert_int_equal(seen.failed_count, 3);
    assert_int_equal(target_attr().size, MIB);
}

static void a_copy_stops_with_its_connection_and_its_retry_completes_it(void **state)
{
    (void)state;
    start_a_copy_that_stalls();
    v4_link_close(w->link);
    world_run(w, 500);
    assert_int_equal(calls_in_flight(), 1);
    nfs_memory_submit(&w->memory->backend, held_read);
    world_run(w, 500);
    assert_int_equal(calls_in_flight(), 0);
    assert_int_equal(seen.count, 1);
    note_writes();
    w->link = &w->links[1];
    assert_int_equal(send_copy(), NFS4_OK);
    assert_int_equal(copied, 4 * MIB);
    assert_true(target_has(3 * MIB, 100, 'a'));
}

static void a_copy_ends_short_at_a_quota_and_then_fails(void **state)
{
    (void)state;
    open_both(3 * MIB, 0666, 0666);
    ann_allocates(MIB);
    fs_set_policy(w->memory->fs, &(struct fs_policy){.bytes_max = 4 * MIB + MIB / 2});
    assert_copies(0, 0, 0, MIB);
    assert_int_equal(copy_range(MIB, MIB, 0), NFS_DQUOT);
    assert_int_equal(target_attr().size, MIB);
}

static void a_copy_needs_the_rights_of_a_read_and_a_write(void **state)
{
    (void)state;
    open_both(4096, 0644, 04777);
    bob_resizes(source, 8192);
    ann.c.uid = 1000;
    w->memory->export.read_only = true;
    for (uint64_t from = 0; from <= 8192; from += 4096) /* data, a hole, and nothing */
        assert_int_equal(copy_range(from, 0, 0), NFS4ERR_ROFS);
    w->memory->export.read_only = false;
    assert_int_equal(target_attr().mode, 04777);
    assert_copies(0, 0, 10, 10);
    assert_int_equal(target_attr().mode, 0777);

    ann.c.uid = 0;
    assert_int_equal(world_open(w, &ann, "secret", 0600), NFS4_OK);
    bob_writes(ann.file, 0, 10, 's');
    ann.c.uid = 1000;
    begin_with_both(ann.file, bob.file);
    v4_copy(&ann.c, ANONYMOUS, ANONYMOUS, 0, 0, 0);
    ASK(ann, NFS4ERR_ACCESS);
    begin_with_both(source, ann.file);
    v4_copy(&ann.c, ANONYMOUS, ANONYMOUS, 0, 0, 0);
    ASK(ann, NFS4ERR_ACCESS);
    assert_true(target_has(0, 10, 's'));
}

static void a_copy_needs_the_stateids_of_both_files(void **state)
{
    (void)state;
    open_both(10, 0666, 0666);
    assert_int_equal(world_lock(w, &ann), NFS4_OK);
    const struct {
        struct nfs4_stateid from, to;
        enum nfs4_status status;
    } cases[] = {{ann.open, ann.open, NFS4ERR_BAD_STATEID},
                 {source_open, source_open, NFS4ERR_BAD_STATEID},
                 {ann.lock, ann.open, NFS4ERR_BAD_STATEID},
                 {source_open, ann.lock, NFS4_OK},
                 {ANONYMOUS, ANONYMOUS, NFS4_OK}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin_with_both(source, ann.file);
        v4_copy(&ann.c, cases[i].from, cases[i].to, 0, 0, 0);
        ASK(ann, cases[i].status);
    }
}

static void a_copy_needs_two_files_of_one_volume_and_a_range_that_fits(void **state)
{
    uint8_t folder[NFS_HANDLE_SIZE], foreign[NFS_HANDLE_SIZE];

    (void)state;
    open_both(10, 0666, 0666);
    assert_int_equal(copy_range(11, 0, 0), NFS4ERR_INVAL);
    assert_int_equal(copy_range(5, 0, 6), NFS4ERR_INVAL);
    assert_int_equal(copy_range(5, 0, UINT64_MAX), NFS4ERR_INVAL);
    assert_int_equal(copy_range(UINT64_MAX, 0, 2), NFS4ERR_INVAL);
    assert_int_equal(copy_range(0, FS_SIZE_MAX - 9, 0), NFS4ERR_FBIG);
    assert_int_equal(copy_range(0, UINT64_MAX, 2), NFS4ERR_FBIG);

    nfs_handle_put(w->servers[0], NFS_MEMORY_VOLUME, FS_ROOT, folder);
    nfs_handle_put(w->servers[0], NFS_MEMORY_VOLUME + 1, 2, foreign);
    const struct {
        const uint8_t *from, *to;
        enum nfs4_status status;
    } cases[] = {{source, source, NFS4ERR_INVAL},
                 {folder, ann.file, NFS4ERR_WRONG_TYPE},
                 {source, folder, NFS4ERR_WRONG_TYPE},
                 {foreign, ann.file, NFS4ERR_XDEV}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin_with_both(cases[i].from, cases[i].to);
        v4_copy(&ann.c, ANONYMOUS, ANONYMOUS, 0, 5, 5);
        ASK(ann, cases[i].status);
    }
    v4_begin(&ann.c, ann.file);
    v4_copy(&ann.c, ANONYMOUS, ANONYMOUS, 0, 0, 0);
    ASK(ann, NFS4ERR_NOFILEHANDLE);
    begin_with_both(source, ann.file);
    v4_copy(&ann.c, ANONYMOUS, ANONYMOUS, 0, 0, 0);
    ann.c.out.len -= 4;
    V4_WORDS(&ann.c, 1, 1); /* one source server, by name */
    v4_text(&ann.c, "elsewhere");
    ASK(ann, NFS4ERR_NOTSUPP);
    assert_int_equal(target_attr().size, 0);
}

/* ---- Directories ---- */

/* One entry fits into each reply. `directory` NULL: the root. */
static void assert_listing(const char *directory, const char *expected)
{
    char names[128] = "";
    uint32_t cookie = 0;

    do {
        v4_begin(&ann.c, NULL);
        V4_OP(&ann.c, NFS4_PUTROOTFH);
        if (directory != NULL)
            v4_named(&ann.c, NFS4_LOOKUP, directory);
        V4_OP(&ann.c, NFS4_READDIR, 0, cookie, 0, 0, 0, 50, 0);
        ASK(ann, NFS4_OK);
        xdr_get_u64(v4_result(&w->results, NFS4_READDIR));
        while (xdr_get_bool(&w->results)) {
            cookie = (uint32_t)xdr_get_u64(&w->results);
            const struct slice name = xdr_get_opaque(&w->results, 8);
            const size_t len = strlen(names);
            snprintf(names + len, sizeof(names) - len, "%.*s ", (int)name.len,
                     (const char *)name.base);
            assert_int_equal(xdr_get_u64(&w->results), 0); /* no attributes */
        }
    } while (!xdr_get_bool(&w->results));
    assert_string_equal(names, expected);
}

static bool next_of_many(struct nfs_backend *b, uint64_t *volume, char name[META_NAME_MAX])
{
    static const char *const names[NFS_MEMORY_VOLUME] = {
        "team/hidden", "secret/x", "team/a", "teams", "team/b/c", "team/../d", "files"};

    (void)b;
    return *volume < COUNT_OF(names) && str_copy(name, META_NAME_MAX, names[(*volume)++]);
}

static int export_most(struct nfs_backend *b, uint64_t volume, const struct loop_addr *client,
                       struct nfs_export *out)
{
    nfs_memory_find_export(b, volume, client, out);
    return volume > 2 ? 0 : -EACCES;
}

static void the_root_tree_shows_only_what_the_client_may_mount(void **state)
{
    (void)state;
    w->memory->backend.next = next_of_many;
    w->memory->backend.find_export = export_most;
    assert_int_equal(world_open(w, &ann, "second", 0666), NFS4_OK);
    assert_listing(NULL, "team teams files ");
    assert_listing("team", "a b ");
    assert_listing("files", "file second ");
    v4_begin_in(&ann.c, "secret");
    ASK(ann, NFS4ERR_ACCESS);
    v4_begin_in(&ann.c, "tea");
    ASK(ann, NFS4ERR_NOENT);
    v4_begin_in(&ann.c, "team");
    v4_named(&ann.c, NFS4_LOOKUP, "a");
    V4_OP(&ann.c, NFS4_LOOKUPP);
    v4_named(&ann.c, NFS4_LOOKUP, "b");
    v4_named(&ann.c, NFS4_REMOVE, "c");
    ASK(ann, NFS4ERR_ROFS);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_retry_gets_the_same_reply_from_any_gateway),
        TEST(forged_sessions_and_misordered_requests_are_refused),
        TEST(a_flood_of_clients_ends_no_session_and_no_lock),
        TEST(version_4_is_refused_only_if_it_is_known_to_be_off),
        TEST(a_mount_of_version_4_0_is_logged_with_the_option_to_use),
        TEST(a_lease_is_renewed_at_a_gateway_that_never_saw_the_lock),
        TEST(a_silent_client_loses_its_lock_to_another_and_cannot_write_under_it),
        TEST(a_rebooted_client_loses_its_locks_within_seconds),
        TEST(stateids_are_good_only_for_their_client),
        TEST(close_releases_the_locks_of_its_open_at_any_gateway),
        TEST(close_releases_a_lock_that_was_taken_at_another_gateway),
        TEST(a_late_close_spares_the_locks_of_later_opens),
        TEST(close_spares_what_its_lock_owner_holds_under_another_open),
        TEST(a_removed_file_stays_open_at_any_gateway_until_it_is_closed),
        TEST(an_idle_client_keeps_a_removed_file_and_a_silent_one_loses_it),
        TEST(opening_and_closing_as_linux_does_cost_no_extra_request),
        TEST(refused_opens_and_closes_change_nothing),
        TEST(a_refused_open_truncates_nothing),
        TEST(a_read_only_file_is_truncated_only_while_open_for_writing),
        TEST(one_request_may_read_and_write_several_times),
        TEST(each_operation_is_checked_against_the_export),
        TEST(version_4_1_gains_nothing_and_4_2_refuses_the_rest),
        TEST(attributes_change_once_and_only_in_a_writable_export),
        TEST(a_value_beyond_the_size_of_a_request_fails_in_setxattr),
        TEST(a_punched_range_reads_as_zeros_and_is_found_as_a_hole),
        TEST(space_is_changed_only_in_files_and_under_a_valid_stateid),
        TEST(a_large_copy_is_done_in_several_requests),
        TEST(a_small_copy_records_no_reply),
        TEST(a_copy_skips_holes_and_its_count_fits_into_an_int),
        TEST(a_copied_hole_replaces_what_the_target_had),
        TEST(a_copied_hole_does_not_truncate_a_target_that_grows_meanwhile),
        TEST(a_retried_copy_makes_the_same_writes_whatever_became_of_its_source),
        TEST(every_piece_behind_one_that_cannot_be_read_is_a_failed_write),
        TEST(a_copy_stops_with_its_connection_and_its_retry_completes_it),
        TEST(a_copy_ends_short_at_a_quota_and_then_fails),
        TEST(a_copy_needs_the_rights_of_a_read_and_a_write),
        TEST(a_copy_needs_the_stateids_of_both_files),
        TEST(a_copy_needs_two_files_of_one_volume_and_a_range_that_fits),
        TEST(the_root_tree_shows_only_what_the_client_may_mount),
    };

    log_set_level(LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
