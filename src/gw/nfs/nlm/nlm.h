/*
 * Locks for NFS version 3: the lock protocol (NLM) and the status monitor protocol (NSM), served on
 * the NFS port over TCP and UDP. README.md has the rules.
 */

#ifndef GW_NFS_NLM_NLM_H
#define GW_NFS_NLM_NLM_H

#include "gw/nfs/internal.h"
#include "gw/nfs/nlm/codec.h"

enum {
    NLM_WAITERS_MAX = 1024, /* of a gateway; further clients are not called back, and ask again */
    NLM_HOST_WAITERS_MAX = 256,
};

/* nlm.c */
void nlm_call_run(struct nfs_call *call);
void nlm_call_take_result(struct nfs_call *call);
uint64_t nlm_client_id(const struct loop_addr *address, struct slice name);

/* waiter.c. The request in call.meta says which lock is meant. */
void nlm_waiter_add(const struct nfs_call *call, const struct nlm_args *args);
void nlm_waiter_cancel(const struct nfs_call *call);
bool nlm_waiter_is_calling(const struct nfs_call *call); /* its process, about that file */
void nlm_waiters_wake(const struct nfs_call *call);      /* a lock on its file was released */
void nlm_waiters_on_unlock(struct loop_msg *msg);        /* … on another loop */
void nlm_waiters_cancel_rebooted(struct nfs_server *s, uint64_t client, uint64_t boot);
void nlm_message_send(const struct nfs_call *call, struct slice result);
void nlm_waiters_free(struct nfs_server *s); /* its loop is dead */

/* monitor.c */
void nlm_monitor_add(const struct nfs_call *call); /* its client has got a lock, or waits for one */
void nlm_monitors_free(struct nfs_server *s);      /* its loop is dead */
/* Polls the holder's client once. False: too many are being polled; ask again. */
bool nlm_monitor_probe(struct nfs_server *s, uint64_t volume, const struct fs_lock *holder);

/* sweep.c */
void nlm_sweep_tick(struct nfs_server *s); /* of the server that has `rpcbind` */
void nlm_sweep_free(struct nfs_server *s); /* its loop is dead */

/* nsm.c */
void nsm_call_run(struct nfs_call *call);
void nsm_call_continue(struct nfs_call *call);   /* with the next volume */
void nsm_revocations_free(struct nfs_server *s); /* its loop is dead */

/* udp.c */
int nlm_udp_open(struct nfs_server *s, const struct loop_addr *at,
                 struct nlm_udp **out);                          /* -errno */
int nlm_udp_move(struct nlm_udp *u, const struct loop_addr *at); /* as datagrams_move() */
void nlm_udp_close(struct nlm_udp *u);                           /* all loops are dead */

#endif /* GW_NFS_NLM_NLM_H */
