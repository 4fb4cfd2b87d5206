/* One request to the kernel over netlink. The kernel replies within the call, so nothing blocks. */

#ifndef IO_NETLINK_H
#define IO_NETLINK_H

#include <linux/netlink.h>
#include <stddef.h>
#include <stdint.h>

/* Copies the first `reply_size` bytes of the reply's body. Returns 0 or -errno. */
int netlink_call(int protocol, uint16_t type, void *request, size_t request_size, void *reply,
                 size_t reply_size);

#endif /* IO_NETLINK_H */
