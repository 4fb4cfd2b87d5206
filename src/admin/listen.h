/*
 * The table of client protocols (NBD, NVMe/TCP, NFS and S3), for each of which a cluster setting
 * opens a port on every node's own address (node/clients/listen.h).
 */

#ifndef ADMIN_LISTEN_H
#define ADMIN_LISTEN_H

#include "meta/settings.h"

/* The order is that of a peer report. */
enum listen_kind { LISTEN_NBD, LISTEN_NVME, LISTEN_NFS, LISTEN_S3, LISTEN_KINDS };

struct listen_protocol {
    const char *name; /* its section of the node file, and its key in JSON */
    const char *title;
    enum setting_id setting;
    uint16_t usual_port;
    const char *exposure; /* what an open port lets other hosts do */
};

extern const struct listen_protocol listen_protocols[LISTEN_KINDS];

/* LISTEN_KINDS: this setting opens no protocol. It may be NULL. */
enum listen_kind listen_kind_of(const struct setting *s);

#endif /* ADMIN_LISTEN_H */
