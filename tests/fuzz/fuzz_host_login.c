/* A login reply that is accepted is safe to put in a request, and means the same once it is written and read again. */

#include "base/check.h"
#include "host/login_reply.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void parse(struct slice data)
{
    struct login_reply reply, again;
    struct pack p;

    if (!login_reply_get(data, &reply))
        return;
    check(strncmp(reply.login.url, "http", 4) == 0 && strpbrk(reply.login.token, "\r\n") == NULL);
    pack_init_growing(&p);
    login_reply_put(&p, &reply);
    check(login_reply_get((struct slice){p.base, p.len}, &again));
    check(host_list_admits_same(&reply.nodes, &again.nodes));
    check(nodedir_peers_are_same(&reply.contacts, &again.contacts));
    host_list_free(&again.nodes);
    host_list_free(&reply.nodes);
    pack_deinit(&p);
}

/* The input is tried as a reply, and as pairs of an offset and a byte that alter a valid one. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct login_reply valid = {
        .login = {"https://192.0.2.1:7490", "sha256//AAAA", "skerry_host_1"},
        .contacts = {.count = 1},
        .nodes = {.count = 1, .entries = &(struct host_entry){1, {1}}}};
    uint8_t bytes[256];
    struct pack p;

    parse((struct slice){data, size});
    pack_init(&p, bytes, sizeof(bytes));
    login_reply_put(&p, &valid);
    check(!p.failed);
    for (size_t i = 0; i + 1 < size; i += 2)
        bytes[data[i]] = data[i + 1];
    parse((struct slice){bytes, p.len});
    return 0;
}
