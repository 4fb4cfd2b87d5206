/* What rpcbind says is believed only if it is whole. tests/process/nfs/nfs_rpcbind.sh has the real one. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>
#include <errno.h>

#include "gw/nfs/portmap.h"
#include "gw/nfs/rpcbind.h"

enum { XID = 7 };

static struct loop_addr addr_of(const char *text)
{
    struct loop_addr addr;

    assert_true(loop_addr_parse(text, &addr));
    return addr;
}

static void entry_put(struct xdr_out *out, uint32_t program, uint32_t version, const char *netid,
                      const char *uaddr)
{
    xdr_put_u32(out, 1);
    xdr_put_u32(out, program);
    xdr_put_u32(out, version);
    xdr_put_opaque(out, netid, strlen(netid));
    xdr_put_opaque(out, uaddr, strlen(uaddr));
    xdr_put_opaque(out, "superuser", 9);
}

static int reply_parse(const struct xdr_out *reply, size_t len, uint32_t xid,
                       struct rpcbind_entry *entries, uint32_t count)
{
    struct xdr_in list;
    const int result = onc_reply_parse((struct slice){reply->base + 4, len - 4}, xid, &list);

    return result < 0 ? result : rpcbind_list_parse(&list, entries, count);
}

static void universal_addresses_are_read_or_refused(void **state)
{
    (void)state;
    static const char *const good[][2] = {{"10.0.0.1.8.1", "10.0.0.1:2049"},
                                          {"0.0.0.0.255.255", "0.0.0.0:65535"},
                                          {"::.0.111", "[::]:111"},
                                          {"fd00::7.8.1", "[fd00::7]:2049"}};
    static const char *const bad[] = {
        "",
        "..",
        ".8.1",
        "10.0.0.1",
        "10.0.0.1.8.",
        "10.0.0.1..1",
        "10.0.0.1.256.1",
        "10.0.0.1.8.1x",
        "10.0.0.1.-8.1",
        "10.0.0.1.8.4294967297",
        "/run/rpcbind.sock",
        "1111:1111:1111:1111:1111:1111:1111:1111:1111:1111:1111:1111:1111.8.1"};
    struct loop_addr addr;

    for (size_t i = 0; i < COUNT_OF(good); i++) {
        const struct loop_addr expected = addr_of(good[i][1]);
        assert_true(portmap_uaddr_parse((struct slice){good[i][0], strlen(good[i][0])}, &addr));
        assert_true(loop_addr_equal(&addr, &expected));
    }
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        assert_false(portmap_uaddr_parse((struct slice){bad[i], strlen(bad[i])}, &addr));
}

static void list_counts_only_if_it_is_whole_and_answers_our_call(void **state)
{
    (void)state;
    const struct loop_addr ours = addr_of("10.0.0.1:2049");
    struct rpcbind_entry entries[] = {{.program = ONC_NFS, .version = 3, .ours = ours},
                                      {.program = ONC_MOUNT, .version = 3, .ours = ours},
                                      {.program = ONC_NLM, .version = 4, .ours = ours}};
    uint8_t bytes[1024];
    struct xdr_out reply = xdr_out(bytes, sizeof(bytes));

    onc_reply_begin(&reply, XID);
    entry_put(&reply, ONC_PORTMAP, 3, "local", "/run/rpcbind.sock");
    entry_put(&reply, ONC_NFS, 4, "tcp", "0.0.0.0.8.1");
    entry_put(&reply, ONC_NFS, 3, "tcp6", "::.8.1");
    entry_put(&reply, ONC_NFS, 3, "udp", "0.0.0.0.8.1");
    entry_put(&reply, ONC_MOUNT, 3, "tcp", "0.0.0.0.78.80");
    entry_put(&reply, ONC_NLM, 4, "tcp", "somewhere");
    xdr_put_u32(&reply, 0);

    for (size_t len = 4; len < reply.len; len++)
        assert_int_equal(reply_parse(&reply, len, XID, entries, 3), -EBADMSG);
    assert_int_equal(reply_parse(&reply, reply.len, XID + 1, entries, 3), -EBADMSG);
    assert_int_equal(reply_parse(&reply, reply.len, XID, entries, 3), 0);
    assert_false(entries[0].is_listed);
    assert_true(entries[1].is_listed && entries[1].listed.port == 20048);
    assert_true(entries[2].is_listed && entries[2].listed.port == 0);

    onc_reply_garbage(&reply, XID);
    assert_int_equal(reply_parse(&reply, reply.len, XID, entries, 3), -ENOTSUP);
}

static void portmapper_of_another_node_is_no_rpcbind(void **state)
{
    (void)state;
    const struct portmap map = {.nfs = addr_of("0.0.0.0:2049"), .own = addr_of("0.0.0.0:111")};
    uint8_t bytes[1024];
    struct xdr_out reply = xdr_out(bytes, sizeof(bytes));

    onc_reply_begin(&reply, XID);
    assert_true(portmap_result_put(
        &map, &(struct onc_call){.version = 3, .procedure = PORTMAP_DUMP}, &reply));
    struct rpcbind_entry entry = {.program = ONC_NFS, .version = 3, .ours = map.nfs};
    assert_int_equal(reply_parse(&reply, reply.len, XID, &entry, 1), -ENOTSUP);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(universal_addresses_are_read_or_refused),
        cmocka_unit_test(list_counts_only_if_it_is_whole_and_answers_our_call),
        cmocka_unit_test(portmapper_of_another_node_is_no_rpcbind),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
