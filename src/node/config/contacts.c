#include "node/config/contacts.h"

#include <string.h>

#include "base/log.h"
#include "meta/seeds.h"
#include "node/internal.h"

enum { CONTACT_PAUSE_S = 3 };

static_assert(NODE_CONTACTS_MAX * LOOKUP_ADDRS_MAX <= META_SEEDS_MAX, "all addresses fit");

struct contacts_update {
    struct meta *meta;
    struct meta_seeds seeds;
};

static bool contact_knows(const struct node_contact *c, const struct loop_addr *addr)
{
    for (uint32_t i = 0; i < c->known.count; i++) {
        if (loop_addr_equal(&c->known.addrs[i], addr))
            return true;
    }
    return false;
}

/* Takes the result of a lookup that has ended, and logs what has changed. */
static void contact_collect(struct node_contact *c, const char *host)
{
    const struct lookup_result *result = c->lookup != NULL ? lookup_poll(c->lookup) : NULL;
    char addr[LOOP_ADDR_STR];

    if (result == NULL)
        return;
    for (uint32_t i = 0; i < result->count; i++) {
        loop_addr_format(&result->addrs[i], addr, sizeof(addr));
        if (!contact_knows(c, &result->addrs[i]))
            log_info("node", "contact %s is at %s", host, addr);
    }
    if (result->error == NULL)
        c->known = *result;
    else if (c->known.error == NULL)
        log_warn("node", "cannot resolve contact %s: %s", host, result->error);
    c->known.error = result->error;
    lookup_release(c->lookup);
    c->lookup = NULL;
    c->pause = CONTACT_PAUSE_S;
}

/* Returns whether a leader is heard. */
static int update_on_control(void *arg)
{
    struct contacts_update *u = arg;

    meta_set_seeds(u->meta, &u->seeds);
    return meta_hears_leader(u->meta);
}

static bool contacts_are_equal(const struct node_conf *a, const struct node_conf *b)
{
    bool is_equal = a->contacts_count == b->contacts_count;

    for (uint32_t i = 0; is_equal && i < a->contacts_count; i++)
        is_equal = a->contacts[i].port == b->contacts[i].port &&
                   strcmp(a->contacts[i].host, b->contacts[i].host) == 0;
    return is_equal;
}

/* A file that is invalid or has no contacts may be half written, and changes nothing. */
static void contacts_reread(struct node_conf *conf, const struct node_options *options,
                            struct node_contact contacts[NODE_CONTACTS_MAX])
{
    struct node_conf now;
    struct problem ignored;

    if (node_conf_read(options, &now, &ignored) < 0 || now.contacts_count == 0 ||
        contacts_are_equal(conf, &now))
        return;
    node_contacts_stop(contacts);
    memset(contacts, 0, NODE_CONTACTS_MAX * sizeof(*contacts));
    memcpy(conf->contacts, now.contacts, sizeof(conf->contacts));
    conf->contacts_count = now.contacts_count;
}

bool node_contacts_refresh(struct node *n, const struct node_options *options,
                           struct node_contact contacts[NODE_CONTACTS_MAX])
{
    const struct node_conf *conf = &n->conf;
    struct contacts_update u = {.meta = n->meta};

    for (uint32_t i = 0; i < conf->contacts_count; i++) {
        struct node_contact *c = &contacts[i];
        contact_collect(c, conf->contacts[i].host);
        for (uint32_t k = 0; k < c->known.count; k++) {
            if (!loop_addr_equal(&c->known.addrs[k], &conf->advertise))
                u.seeds.addrs[u.seeds.count++] = c->known.addrs[k];
        }
    }
    if (conf->contacts_count == 0 || node_thread_call(&n->control, update_on_control, &u))
        return false;
    contacts_reread(&n->conf, options, contacts);
    for (uint32_t i = 0; i < conf->contacts_count; i++) {
        struct node_contact *c = &contacts[i];
        if (c->pause > 0)
            c->pause--;
        else if (c->lookup == NULL)
            c->lookup = lookup_start(&conf->contacts[i]);
    }
    return true;
}

void node_contacts_stop(struct node_contact contacts[NODE_CONTACTS_MAX])
{
    for (uint32_t i = 0; i < NODE_CONTACTS_MAX; i++) {
        if (contacts[i].lookup != NULL)
            lookup_release(contacts[i].lookup);
        contacts[i].lookup = NULL;
    }
}
