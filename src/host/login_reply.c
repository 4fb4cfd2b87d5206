#include "host/login_reply.h"

#include <stdlib.h>
#include <string.h>

#include "base/pool.h"

void login_reply_put(struct pack *p, const struct login_reply *r)
{
    char *keys = host_list_format(&r->nodes);

    pack_array(p, 5);
    pack_str(p, r->login.url);
    pack_str(p, r->login.pin);
    pack_str(p, r->login.token);
    pack_array(p, r->contacts.count);
    for (uint32_t i = 0; i < r->contacts.count; i++) {
        const struct identity_contact *c = &r->contacts.list[i];
        pack_array(p, 3);
        pack_u64(p, c->node);
        pack_bin(p, c->addr.ip, sizeof(c->addr.ip));
        pack_u64(p, c->addr.port);
    }
    pack_str(p, keys);
    free(keys);
}

/* The token goes into a header, and only to a pinned key or over loopback. */
static bool login_is_valid(const struct login *l)
{
    const bool is_pinned = l->pin[0] != '\0';
    const char *scheme = is_pinned ? "https://" : "http://";
    struct loop_addr addr;

    if (strncmp(l->url, scheme, strlen(scheme)) != 0 ||
        !loop_addr_parse(l->url + strlen(scheme), &addr) ||
        l->token[strspn(l->token, "0123456789_abcdefghijklmnopqrstuvwxyz")] != '\0')
        return false;
    return is_pinned ? strncmp(l->pin, "sha256//", strlen("sha256//")) == 0
                     : loop_addr_is_loopback(&addr);
}

bool login_reply_get(struct slice data, struct login_reply *out)
{
    char *keys = mem_zalloc(data.len + 1);
    struct unpack u;

    *out = (struct login_reply){0};
    unpack_init(&u, data);
    unpack_array_exact(&u, 5);
    unpack_text(&u, out->login.url, sizeof(out->login.url));
    unpack_text(&u, out->login.pin, sizeof(out->login.pin));
    unpack_text(&u, out->login.token, sizeof(out->login.token));
    out->contacts.count = unpack_array(&u, IDENTITY_CONTACTS_MAX);
    for (uint32_t i = 0; i < out->contacts.count; i++) {
        struct identity_contact *c = &out->contacts.list[i];
        unpack_array_exact(&u, 3);
        c->node = unpack_u32(&u);
        unpack_bin_exact(&u, c->addr.ip, sizeof(c->addr.ip));
        c->addr.port = (uint16_t)unpack_u64(&u, UINT16_MAX);
    }
    unpack_text(&u, keys, data.len + 1);
    const bool is_valid = !u.failed && unpack_left(&u) == 0 && login_is_valid(&out->login) &&
                          host_list_parse(keys, strlen(keys), &out->nodes);
    free(keys);
    return is_valid;
}
