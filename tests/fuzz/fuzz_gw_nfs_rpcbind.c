/* Any program of the host may answer in the place of rpcbind, or put addresses into its list. */

#include <errno.h>

#include "base/check.h"
#include "gw/nfs/portmap.h"
#include "gw/nfs/rpcbind.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void address_reads_the_same(const struct loop_addr *addr)
{
    uint8_t bytes[128];
    struct xdr_out out = xdr_out(bytes, sizeof(bytes));
    struct loop_addr again;

    portmap_uaddr_put(&out, addr);
    struct xdr_in in = xdr_in((struct slice){bytes, out.len});
    check(portmap_uaddr_parse(xdr_get_opaque(&in, sizeof(bytes)), &again));
    check(loop_addr_equal(addr, &again));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct slice input = {data, size};
    struct rpcbind_entry entry = {.program = ONC_NFS, .version = 3};
    struct loop_addr addr;
    struct xdr_in list;

    if (portmap_uaddr_parse(input, &addr))
        address_reads_the_same(&addr);
    if (onc_reply_parse(input, 0, &list) != 0)
        list = xdr_in(input);
    const int result = rpcbind_list_parse(&list, &entry, 1);
    check(result == 0 || result == -EBADMSG || result == -ENOTSUP);
    if (entry.is_listed)
        address_reads_the_same(&entry.listed);
    return 0;
}
