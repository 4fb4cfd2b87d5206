/*
 * Divides the request structs and buffer memory of a `struct net`, a loop's RPC endpoint. Each of
 * the two classes of callers, clients and nodes, gets half of the requests and three eighths of the
 * memory. The last quarter is for replies. One channel may hold half of its class's requests.
 */

#ifndef NET_BUDGET_H
#define NET_BUDGET_H

#include <stdint.h>

struct net_budget {
    uint32_t class_requests, channel_requests;
    uint32_t class_bytes, reply_bytes;
};

/* The arguments are those of struct net_config; 0 selects the default. */
struct net_budget net_budget(uint32_t requests_max, uint32_t data_buffers);

#endif /* NET_BUDGET_H */
