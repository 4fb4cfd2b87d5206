#include "gw/s3/server/clients.h"

#include <stdio.h>

#include "base/text.h"
#include "gw/s3/internal.h"

void s3_client_note(struct s3_client *c, const struct s3_request *r)
{
    struct s3_server *s = r->server;
    const char *key = r->is_authenticated ? r->key.access : "";
    const struct slice bucket = r->target.bucket;

    if (c->is_listed && strcmp(c->key, key) == 0 &&
        (bucket.len == 0 || s3_slice_is(bucket, c->bucket)))
        return;
    pthread_mutex_lock(&s->clients_lock);
    if (!c->is_listed) {
        memcpy(c->ip, http_guest_of(r->connection)->ip, sizeof(c->ip));
        list_init(&c->link);
        list_push(&s->clients, &c->link);
        c->is_listed = true;
    }
    str_copy(c->key, sizeof(c->key), key);
    if (bucket.len > 0)
        snprintf(c->bucket, sizeof(c->bucket), "%.*s", (int)bucket.len, (const char *)bucket.base);
    pthread_mutex_unlock(&s->clients_lock);
}

void s3_client_forget(struct s3_client *c, struct s3_server *s)
{
    if (!c->is_listed)
        return;
    pthread_mutex_lock(&s->clients_lock);
    list_remove(&c->link);
    c->is_listed = false;
    pthread_mutex_unlock(&s->clients_lock);
}

void s3_server_each_client(struct s3_server *s, void (*each)(void *arg, const struct s3_client *c),
                           void *arg)
{
    pthread_mutex_lock(&s->clients_lock);
    list_for_each (pos, &s->clients)
        each(arg, container_of(pos, struct s3_client, link));
    pthread_mutex_unlock(&s->clients_lock);
}
