#include "kube/csi/firewall.h"

#include <arpa/inet.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "kube/csi/names.h"
#include "kube/csi/program.h"
#include "meta/map/map.h"

#define TABLE "inet skerry"
#define CHAIN TABLE " pods"

/* Over TCP, Skerry's portmapper also serves NFS. */
enum { PORT_PORTMAPPER = 111, PORT_NFS = 2049, PORT_NVME = 4420 };

static struct {
    pthread_mutex_t lock;
    bool is_guarded[UINT16_MAX + 1];
    uint32_t
        generation; /* of the ruleset, just after our last write; 0: the table is out of date */
} firewall = {.lock = PTHREAD_MUTEX_INITIALIZER,
              .is_guarded = {[PORT_PORTMAPPER] = true, [PORT_NFS] = true, [PORT_NVME] = true}};

/* ---- The rules ---- */

static const char *with_rule(struct csi_call *c, const char *rules, const char *rule)
{
    return csi_format(c, "%s%s\n", rules, rule);
}

/* Returns rules that accept each network of the list, or NULL if one is not valid. */
static const char *exemptions(struct csi_call *c, const char *list, bool is_source)
{
    const char *rules = "";

    for (char *rest = csi_format(c, "%s", list != NULL ? list : "");
         rest != NULL && rest[0] != '\0';) {
        const char *each = strsep(&rest, ",");
        struct map_network network;
        char text[MAP_NETWORK_STR];
        const char *wrong = map_network_parse(each, &network);
        if (wrong != NULL) {
            csi_set_error(c, GRPC_INVALID_ARGUMENT, "\"%.100s\" in %s is not a network: %s", each,
                          is_source ? "--allow-from" : "--allow-to", wrong);
            return NULL;
        }
        map_network_format(&network, text, sizeof(text));
        const char *family = strchr(text, ':') != NULL ? "ip6" : "ip";
        const char *match = is_source ? csi_format(c, "ct original %s saddr", family)
                                      : csi_format(c, "%s daddr", family);
        rules = with_rule(c, rules, csi_format(c, "%s %s accept", match, text));
    }
    return rules;
}

/* Matches TCP, and the UDP that NFSv3's locks may use. Their names would need /etc/protocols. */
static const char *match_ports(struct csi_call *c, const char *ports)
{
    return csi_format(c, "meta l4proto { %d, %d } th dport { %s }", IPPROTO_TCP, IPPROTO_UDP,
                      ports);
}

static const char *guarded_ports(struct csi_call *c)
{
    const char *ports = "";

    for (uint32_t port = 1; port <= UINT16_MAX; port++) {
        if (firewall.is_guarded[port])
            ports = csi_list_with(c, ports, csi_format(c, "%u", port));
    }
    return ports;
}

/* Replies are let through because NAT may give any client one of the guarded ports. A storage node
 * on this host need not be root, and asks portmappers: from a port that exports refuse. */
static const char *all_rules(struct csi_call *c)
{
    const struct csi_config *k = &c->driver->config;
    const char *ports = match_ports(c, guarded_ports(c));
    const char *portmapper = match_ports(c, csi_format(c, "%d", PORT_PORTMAPPER));
    const char *rules = csi_format(c, "%s%s", exemptions(c, k->allow_to, false),
                                   exemptions(c, k->allow_from, true));

    rules = with_rule(c, rules, "ct direction reply accept");
    rules = with_rule(c, rules, csi_format(c, "%s meta iif != 0 ct status snat drop", ports));
    rules =
        with_rule(c, rules, csi_format(c, "%s th sport >= %d accept", portmapper, IPPORT_RESERVED));
    return with_rule(c, rules, csi_format(c, "%s meta skuid != 0 drop", ports));
}

/*
 * nft applies these as one transaction, so no packet meets an empty chain. Source NAT has priority
 * 100. The rules are in the chain's braces because `add rule` would read the sets of all tables,
 * and nft before 1.1.2 crashes on those that a later one has written, such as the host's.
 */
static const char *commands(struct csi_call *c, const char *rules)
{
    return csi_format(c, "add table %s\nadd chain %s { %s }\nflush chain %s\nadd chain %s {\n%s}",
                      TABLE, CHAIN, "type filter hook postrouting priority 200; policy accept;",
                      CHAIN, CHAIN, rules);
}

/* An old nft silently ignores the rules in a chain's braces, and so accepts even a wrong one. */
static int write_table(struct csi_call *c)
{
    if (CSI_RUN(c, "nft", "--check", commands(c, "jump missing\n")) == 0)
        return csi_fail(c, GRPC_FAILED_PRECONDITION,
                        "this image's nft is too old: use Debian 12's, or 1.0.7 or later");
    return CSI_RUN(c, "nft", commands(c, all_rules(c)));
}

/* ---- The kernel ---- */

/* The kernel counts the ruleset's transactions, so an unchanged count saves us running nft. Returns
 * 0 if it is unknown. */
static uint32_t ruleset_generation(void)
{
    struct {
        struct nlmsghdr header;
        struct nfgenmsg family;
        struct nlattr attribute; /* the reply's first one */
        uint32_t value;
    } m = {.header = {.nlmsg_len = NLMSG_LENGTH(sizeof(struct nfgenmsg)),
                      .nlmsg_type = NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETGEN,
                      .nlmsg_flags = NLM_F_REQUEST}};
    const int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER);

    if (fd < 0)
        return 0;
    const bool is_known = send(fd, &m, m.header.nlmsg_len, 0) > 0 &&
                          recv(fd, &m, sizeof(m), MSG_DONTWAIT) == sizeof(m) &&
                          m.header.nlmsg_type == (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWGEN) &&
                          m.attribute.nla_type == NFTA_GEN_ID;
    close(fd);
    return is_known ? ntohl(m.value) : 0;
}

static int ensure_locked(struct csi_call *c)
{
    const uint32_t before = ruleset_generation();

    if (before != 0 && before == firewall.generation)
        return 0;
    firewall.generation = 0;
    if (write_table(c) < 0)
        return csi_fail(c, GRPC_FAILED_PRECONDITION,
                        "cannot keep this worker's pods off the storage ports. Use a kernel with "
                        "nftables, or deny pods those ports with a NetworkPolicy and set "
                        "csi.firewall.enabled=false in the chart: %s",
                        csi_format(c, "%s", c->text));
    /* Not read again: the count must differ if another transaction has come next to ours. */
    firewall.generation = before != 0 ? before + 1 : 0;
    return 0;
}

/* ---- Calls ---- */

int csi_firewall_configure(struct csi_call *c)
{
    const struct csi_config *k = &c->driver->config;

    if (exemptions(c, k->allow_to, false) == NULL || exemptions(c, k->allow_from, true) == NULL)
        return -1;
    for (char *rest = csi_format(c, "%s", k->firewall_ports != NULL ? k->firewall_ports : "");
         rest != NULL && rest[0] != '\0';) {
        const char *each = strsep(&rest, ",");
        uint64_t port;
        if (!str_to_u64(each, &port) || port == 0 || port > UINT16_MAX)
            return csi_fail(c, GRPC_INVALID_ARGUMENT,
                            "\"%.100s\" in --firewall-ports is not a port from 1 to 65535", each);
        csi_firewall_add_port((long long)port);
    }
    /* An earlier run may have left the table. Without nftables, there is none. Deleting it can
     * crash nft as `add rule` does, so it is emptied first. */
    if (k->has_no_firewall && CSI_RUN(c, "nft", "flush table " TABLE) == 0) {
        (void)CSI_RUN(c, "nft", "delete table " TABLE);
        log_info("csi", "removed the firewall");
    }
    return 0;
}

void csi_firewall_add_port(long long port)
{
    pthread_mutex_lock(&firewall.lock);
    if (port > 0 && port <= UINT16_MAX && !firewall.is_guarded[port]) {
        firewall.is_guarded[port] = true;
        firewall.generation = 0;
    }
    pthread_mutex_unlock(&firewall.lock);
}

int csi_firewall_ensure(struct csi_call *c)
{
    if (c->driver->config.has_no_firewall)
        return 0;
    csi_step(c, "checking the firewall");
    pthread_mutex_lock(&firewall.lock);
    const int result = ensure_locked(c);
    pthread_mutex_unlock(&firewall.lock);
    return result;
}

int csi_firewall_keep(struct csi_call *c)
{
    static bool was_failing;
    const bool is_failing = csi_firewall_ensure(c) < 0;

    if (is_failing && !was_failing)
        log_error("csi", "%s", c->text);
    else if (was_failing && !is_failing)
        log_info("csi", "the firewall is in place");
    was_failing = is_failing;
    return 0;
}
