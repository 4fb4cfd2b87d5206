/*
 * Tells other nodes which user of this machine has connected to their gateways (wire_ident.h).
 * Threading: the control loop.
 */

#ifndef NET_IDENT_SERVICE_H
#define NET_IDENT_SERVICE_H

#include "io/ident.h"
#include "net/rpc.h"

/* Only a request that needs the name service waits, so root's never does. */
enum { IDENT_SERVICE_WAITING_MAX = 32 };

struct ident_service {
    struct loop *loop;
    struct loop_timer timer;
    struct task task;
    uint32_t waiting_count;
    struct ident_waiting {
        struct rpc_request *request;
        struct ident_lookup lookup;
        uint64_t deadline_ns;
    } waiting[IDENT_SERVICE_WAITING_MAX];
};

void ident_service_init(struct ident_service *s, struct loop *loop);
void ident_service_deinit(struct ident_service *s); /* its loop is dead; or `s` is zeroed */

/* False: the request is of another kind. */
bool ident_service_handle(struct ident_service *s, struct rpc_request *req);

#endif /* NET_IDENT_SERVICE_H */
