/*
 * The server's side of one gRPC connection: unary calls over HTTP/2, without compression. Pure: bytes
 * in, requests out; answers in, bytes out. One thread.
 *
 * A request beyond a limit is refused with RESOURCE_EXHAUSTED. Invalid HTTP/2 ends the connection.
 */

#ifndef KUBE_CSI_GRPC_H
#define KUBE_CSI_GRPC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    GRPC_STREAMS_MAX = 128,
    GRPC_HEADERS_MAX = 16 << 10, /* bytes, as HTTP/2 counts them */
    GRPC_REQUEST_MAX = 64 << 10,
    GRPC_TEXT_MAX = 1024, /* of an error, with its terminator */
};

enum grpc_code {
    GRPC_OK = 0,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_DEADLINE_EXCEEDED = 4,
    GRPC_NOT_FOUND = 5,
    GRPC_ALREADY_EXISTS = 6,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_ABORTED = 10,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
    GRPC_UNAUTHENTICATED = 16,
};

struct grpc;

/* Valid during the callback. */
struct grpc_request {
    int32_t stream;
    const char *path;
    uint64_t timeout_ms; /* UINT64_MAX: none */
    const uint8_t *data;
    size_t len;
};

typedef void grpc_handler(void *arg, struct grpc *g, const struct grpc_request *q);

struct grpc *grpc_open(grpc_handler *on_request, void *arg);
void grpc_close(struct grpc *g);

void grpc_receive(struct grpc *g, const uint8_t *data, size_t len);
/* The bytes to send next. They stay the same until grpc_sent(). */
size_t grpc_pending(struct grpc *g, const uint8_t **data);
void grpc_sent(struct grpc *g, size_t len);
bool grpc_is_over(const struct grpc *g);

/* One of these for each request, in the callback or later. Harmless if the client has given up. */
void grpc_reply(struct grpc *g, int32_t stream, const uint8_t *data, size_t len);
void grpc_refuse(struct grpc *g, int32_t stream, enum grpc_code code, const char *text);

#endif /* KUBE_CSI_GRPC_H */
