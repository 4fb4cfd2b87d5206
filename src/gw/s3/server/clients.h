/*
 * The list of S3 clients: each open connection that has had a request admitted, with the request's
 * access key and bucket. A connection takes the list's lock only when its key or bucket changes.
 * Any thread may call these functions.
 */

#ifndef GW_S3_SERVER_CLIENTS_H
#define GW_S3_SERVER_CLIENTS_H

#include "gw/s3/s3.h"

struct s3_request;

/* Part of a connection. Begins as zero. */
struct s3_client {
    struct list link; /* in server.clients, if is_listed */
    bool is_listed;
    uint8_t ip[16];
    char key[S3_ACCESS_KEY_SIZE]; /* empty: anonymous */
    char bucket[BUCKET_NAME_MAX + 1];
};

void s3_client_note(struct s3_client *c, const struct s3_request *r);
void s3_client_forget(struct s3_client *c, struct s3_server *s);

void s3_server_each_client(struct s3_server *s, void (*each)(void *arg, const struct s3_client *c),
                           void *arg);

#endif /* GW_S3_SERVER_CLIENTS_H */
