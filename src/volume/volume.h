/*
 * Volumes as gateways see them. A metadata request goes to the node that owns the volume, is
 * executed once, and is answered when it is durable. The bytes of files go straight to the OSDs.
 *
 * Promise: a call ends once. It is sent again under the same request id, to the current owner of
 * the volume, until it is answered or its deadline passes (-ETIMEDOUT: it may have been done). The
 * result of a request that changes something is stored in the same transaction, so a retry finds
 * it: every change is made exactly once, across retries, gateways and owners.
 *
 * Threading: on the gateway's loop. Memory: a call and its buffers belong to the caller until
 * done().
 */

#ifndef VOLUME_VOLUME_H
#define VOLUME_VOLUME_H

#include "client/client.h"

/* Numbers of files, and of contents of S3 objects: they are never used again. */
#define VOLUME_FILES_MAX ((UINT64_C(1) << 36) - 1)

struct volumes; /* of a gateway */

struct volumes_config {
    struct loop *loop;
    struct net *net;
    struct client *client;
    struct meta_access *meta;
};

int volumes_open(const struct volumes_config *config, struct volumes **out);
void volumes_close(struct volumes *v);

struct volume_call {
    uint64_t volume;      /* its id in the map */
    struct slice request; /* fs_request_encode() or bucket_request_encode() */
    /* Of a change to buckets, or 0 (ticket.h). With an empty request: so many are wanted, and the
     * reply is the first of them, a u64; -EPROTO: its owner is of an older version. */
    uint64_t ticket;
    bool changes; /* its result is to be remembered */
    bool repeats; /* it changes something too, but may be done again until it ends; not later */
    bool slow;    /* the owner may take until the deadline */
    /* Under which it is remembered, of a call that its client may send again through any gateway;
     * both 0: under a number that is never used again. */
    uint64_t client, id;
    /* 0, or which of this gateway's WRITEs the request begins or ends; and since when the
     * connection has been there by which it came. */
    uint32_t write;
    uint64_t conn_ns;
    uint8_t *reply; /* room for reply_size bytes */
    uint32_t reply_size;
    uint64_t deadline_ns;
    void (*done)(struct volume_call *c);
    int result; /* 0: reply_len bytes of fs_reply_encode()'s or bucket_reply_encode()'s; -ENOENT: no
                   such volume; -ETIMEDOUT */
    uint32_t reply_len;
    uint64_t owner_epoch; /* of who answered: for verifiers that change with the owner */
    uint32_t owner_node;  /* likewise */
    /* Of a WRITE that begins, UINT32_MAX for none: how long ago the connection began by which a
     * copy came that was done; for how long the owner knows of all copies. */
    uint32_t copy_ms, known_ms;
    /* Private. */
    uint64_t priv[96];
};

void volume_call_start(struct volumes *v, struct volume_call *c);
/* It ends soon with -EINTR, unless it has effects and was sent. Harmless if it is done, or all zero. */
void volume_call_cancel(struct volume_call *c);

/* Bytes of the file or S3 object with this number. A write is durable when it is done. It is
 * refused (-EKEYREVOKED) once its epoch is over: then ask the owner again. */
struct volume_io {
    uint64_t volume, file, offset, len;
    uint32_t epoch; /* that of the owner which allowed it; 0: the newest that is known here */
    /* Not 0: the epoch in which an owner named the file. -ESTALE if the volume has been rolled back since:
     * the number may be another file's by now. */
    uint32_t named_epoch;
    void *buf;
    enum client_op_kind kind; /* CLIENT_READ, CLIENT_WRITE, CLIENT_ZERO */
    void (*done)(struct volume_io *io);
    int result;
    uint64_t priv[48];
};

void volume_io_start(struct volumes *v, struct volume_io *io);
void volume_io_cancel(struct volume_io *io); /* as client_op_cancel(); harmless as above */

#endif /* VOLUME_VOLUME_H */
