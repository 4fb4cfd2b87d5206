/*
 * A connection to an NFS gateway over the raw interface of libnfs, whose XDR is not ours, for tests that look at single
 * calls.
 */

#ifndef TESTS_PROCESS_NFS_CLIENT_H
#define TESTS_PROCESS_NFS_CLIENT_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <nfsc/libnfs.h>
#include <nfsc/libnfs-raw.h>
#include <nfsc/libnfs-raw-nfs.h>

#define expect(condition)                                                           \
    do {                                                                            \
        if (!(condition)) {                                                         \
            fprintf(stderr, "%s:%d: not so: %s\n", __FILE__, __LINE__, #condition); \
            exit(1);                                                                \
        }                                                                           \
    } while (0)

struct client {
    struct rpc_context *rpc;
    uint16_t port; /* its own */
};

/* To this port of this host; from that one, or from any if it is 0. */
struct client nfs_client_connect(uint16_t to, uint16_t from);
void nfs_client_close(struct client *c);

/* `queued` is what the function of libnfs has returned; its callback sets `is_here`. */
void nfs_client_wait(struct client *c, int queued, const bool *is_here);

#endif /* TESTS_PROCESS_NFS_CLIENT_H */
