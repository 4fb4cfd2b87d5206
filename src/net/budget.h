/* How a net divides its requests and buffers. Each class of callers gets half of the requests and three
 * eighths of the memory; a quarter is for replies. A connection gets half of its class's requests. */

#ifndef NET_BUDGET_H
#define NET_BUDGET_H

#include <stdint.h>

struct net_budget {
    uint32_t class_requests, conn_requests;
    uint32_t class_bytes, reply_bytes;
};

/* The arguments are those of struct net_config; 0 selects the default. */
struct net_budget net_budget(uint32_t requests_max, uint32_t data_buffers);

#endif /* NET_BUDGET_H */
