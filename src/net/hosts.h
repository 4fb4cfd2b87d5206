/*
 * The host keys that this process currently accepts from its peers. One object, which is part of
 * the process's struct net_tls, serves all threads.
 */

#ifndef NET_HOSTS_H
#define NET_HOSTS_H

#include "io/loop.h"
#include "net/host_list.h"

enum { HOSTS_KEYLESS_MAX = 8 };

struct net_hosts {
    atomic_uint generation; /* counts changes of the list */
    atomic_bool is_enforced;
    atomic_bool uses_key; /* all our connections begin with TLS, to prove it */

    /* Private. */
    atomic_flag lock;
    struct host_list list;
    uint8_t own[HOST_FINGERPRINT];
    struct keyless_peer {
        struct loop_addr addr;
        uint64_t until_ns;
    } keyless[HOSTS_KEYLESS_MAX];
};

void net_hosts_set(struct net_hosts *h, const struct host_list *list); /* copies it */
void net_hosts_set_own(struct net_hosts *h, const uint8_t key[HOST_FINGERPRINT]);
void net_hosts_deinit(struct net_hosts *h);

uint32_t net_hosts_find(struct net_hosts *h, const uint8_t key[HOST_FINGERPRINT]); /* or 0 */
bool net_hosts_has_node(struct net_hosts *h, const uint8_t key[HOST_FINGERPRINT]);
bool net_hosts_is_removed_client(struct net_hosts *h, uint32_t host);

/* Addresses that were connected by the shared secret alone in the last seconds. */
void net_hosts_note_keyless(struct net_hosts *h, const struct loop_addr *addr, uint64_t now_ns);
uint32_t net_hosts_keyless(struct net_hosts *h, uint64_t now_ns,
                           struct loop_addr out[HOSTS_KEYLESS_MAX]);

#endif /* NET_HOSTS_H */
