/*
 * Sets up this node's encryption: TLS with the other nodes, and the certificate for HTTPS clients.
 */

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "gw/certificate.h"
#include "gw/nbd/keys.h"
#include "net/tls.h"
#include "node/internal.h"

/* ---- Other nodes ---- */

int node_encrypt_open(struct node *n, struct problem *p)
{
    struct net_identity *id = &n->net_identity;
    bool always = n->conf.tls == CONF_TLS_ALWAYS;
    int result = net_tls_create(id->cluster, id->secret, always, &id->tls);

    if (result < 0)
        return problem_set(p, PROBLEM_FAILED, "no_tls", "cannot create a certificate: %s",
                           strerror(-result));
    if (n->conf.tls == CONF_TLS_OFF) {
        net_tls_turn_off(id->tls);
        if (nodedir_unset_encrypted(n->conf.dir, p) < 0) /* tools go by the directory */
            return -1;
    } else if (nodedir_is_encrypted(n->conf.dir)) {
        net_tls_demand(id->tls);
    }
    return node_keys_open(n, p) < 0 ? -1 : node_host_keys_open(n, p);
}

static int has_map_on_control(void *arg)
{
    const struct node *n = arg;

    return meta_map(n->meta) != NULL;
}

/* A directory of release 0.1, or a new one, does not say yet that the cluster encrypts. */
void node_demand_tls(struct node *n)
{
    struct problem p;

    if (n->is_encrypted || n->conf.tls == CONF_TLS_OFF ||
        !node_thread_call(&n->control, has_map_on_control, n))
        return;
    n->is_encrypted = true;
    net_tls_demand(n->net_identity.tls);
    if (!nodedir_is_encrypted(n->conf.dir) && nodedir_set_encrypted(n->conf.dir, &p) < 0)
        log_warn("node", "%s: %s", p.message, p.why);
}

/* ---- HTTPS clients ---- */

static void add_host(char *hosts, size_t size, const char *format, const char *host)
{
    size_t len = strlen(hosts);

    if (len > 0 && len + 1 < size)
        hosts[len++] = ',';
    snprintf(hosts + len, size - len, format, host);
}

static void add_addresses(char *hosts, size_t size)
{
    struct ifaddrs *all;

    if (getifaddrs(&all) < 0)
        return;
    for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next) {
        char text[INET6_ADDRSTRLEN];
        const void *addr = i->ifa_addr, *at = NULL;
        if (addr != NULL && i->ifa_addr->sa_family == AF_INET)
            at = &((const struct sockaddr_in *)addr)->sin_addr;
        else if (addr != NULL && i->ifa_addr->sa_family == AF_INET6)
            at = &((const struct sockaddr_in6 *)addr)->sin6_addr;
        if (at != NULL && inet_ntop(i->ifa_addr->sa_family, at, text, sizeof(text)) != NULL)
            add_host(hosts, size, "%s", text);
    }
    freeifaddrs(all);
}

/* By whatever name a client may have come. */
static void list_hosts(const struct node_conf *conf, char *hosts, size_t size)
{
    char name[256] = "", domains[NODE_DOMAINS_MAX];
    char *rest = domains, *domain;

    hosts[0] = '\0';
    gethostname(name, sizeof(name) - 1);
    add_host(hosts, size, "%s", "localhost");
    if (name[0] != '\0')
        add_host(hosts, size, "%s", name);
    if (conf->certificate_names[0] != '\0')
        add_host(hosts, size, "%s", conf->certificate_names);
    str_copy(domains, sizeof(domains), conf->s3_domains);
    while ((domain = strsep(&rest, ", ")) != NULL) {
        if (domain[0] == '\0')
            continue;
        add_host(hosts, size, "%s", domain);
        add_host(hosts, size, "*.%s", domain); /* buckets */
    }
    add_addresses(hosts, size);
}

static bool needs_certificate(const struct node_conf *conf)
{
    return conf->s3_tls || conf->http_tls ||
           (conf->nbd_tls != NBD_TLS_OFF && conf->nbd_keys[0] == '\0');
}

static const char *key_file_of(const struct node_conf *conf)
{
    return conf->certificate_key[0] != '\0' ? conf->certificate_key : conf->certificate;
}

static int no_certificate(const char *why, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, "bad_certificate", "there is no certificate for clients");
    problem_why(p, "%s", why);
    problem_action(p, "check [tls] in the node file; without it, the cluster's CA issues one");
    return -1;
}

/* A wrong line shuts out one client: that does not keep a node from starting. */
static int check_nbd_keys(const struct node_conf *conf, bool is_start, struct problem *p)
{
    struct nbd_key none;
    char why[512] = "[nbd] has `keys`, but `tls` is off: nobody would be asked for one";

    if (conf->nbd_keys[0] == '\0')
        return 0;
    const int result = conf->nbd_tls == NBD_TLS_OFF
                           ? -ENOTSUP
                           : nbd_keys_read(conf->nbd_keys, NULL, &none, why, sizeof(why));
    if (result == -EINVAL && is_start)
        log_warn("node", "%s", why);
    if (result == 0 || (result == -EINVAL && is_start))
        return 0;
    problem_set(p, PROBLEM_FAILED, "nbd_tls_failed", "NBD clients cannot be served with TLS");
    problem_why(p, "%s", why);
    problem_action(p, "check `tls` and `keys` of [nbd] in the node file: the node's user must be "
                      "able to read that file");
    return -1;
}

static int check_keys(const struct node_conf *conf, bool is_start, struct problem *p)
{
    if (needs_certificate(conf) && conf->certificate[0] == '\0' && conf->certificate_key[0] != '\0')
        return no_certificate("[tls] has `key`, but no `certificate`", p);
    return check_nbd_keys(conf, is_start, p);
}

int node_encrypt_check(const struct node_conf *conf, struct problem *p)
{
    char why[512];

    if (needs_certificate(conf) && conf->certificate[0] != '\0' &&
        certificate_check(conf->certificate, key_file_of(conf), why, sizeof(why)) < 0)
        return no_certificate(why, p);
    return check_keys(conf, false, p);
}

int node_certificate_need(struct node *n, struct problem *p)
{
    static char hosts[8192];
    const struct node_conf *conf = &n->conf;
    struct certificate_config config = {
        .cluster = n->identity.cluster,
        .secret = keys_for_clients(&n->rotation.keys, (uint64_t)time(NULL)),
        .hosts = hosts};
    char why[512];

    if (certificate_end_s() != 0)
        return 0;
    if (conf->certificate[0] != '\0') {
        config.file = conf->certificate;
        config.key_file = key_file_of(conf);
    }
    list_hosts(conf, hosts, sizeof(hosts));
    return certificate_open(&config, why, sizeof(why)) == 0 ? 0 : no_certificate(why, p);
}

int node_certificate_open(struct node *n, struct problem *p)
{
    if (check_keys(&n->conf, true, p) < 0)
        return -1;
    return needs_certificate(&n->conf) ? node_certificate_need(n, p) : 0;
}
