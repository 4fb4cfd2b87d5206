#include "kube/csi/csi.h"

#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "io/log_stderr.h"
#include "kube/csi/attachment.h"
#include "kube/csi/firewall.h"
#include "kube/csi/mounts.h"
#include "kube/csi/server.h"
#include "kube/rest.h"
#include "meta/map/map.h"

static int bad_option(const char *option, const char *need, struct problem *p)
{
    problem_set(p, PROBLEM_USAGE, "usage", "%s needs %s", option, need);
    problem_action(p, "see skerry help csi");
    return -1;
}

static bool is_inside(const struct map_network *network, const struct sockaddr *address,
                      char text[MAP_NETWORK_STR])
{
    struct loop_addr host = {.port = 1};
    struct map_network parsed;

    if (address == NULL ||
        getnameinfo(address, sizeof(struct sockaddr_in6), text, MAP_NETWORK_STR, NULL, 0,
                    NI_NUMERICHOST) != 0 ||
        map_network_parse(text, &parsed) != NULL)
        return false;
    memcpy(host.ip, parsed.ip, sizeof(host.ip));
    return map_network_has(network, &host);
}

/* A single address stands for itself, since the worker may be behind NAT. */
static bool choose_address(const char *text, char dst[MAP_NETWORK_STR])
{
    struct map_network network;
    struct ifaddrs *all;
    bool is_found = false;

    if (text == NULL || map_network_parse(text, &network) != NULL)
        return false;
    if (network.bits == 128) {
        map_network_format(&network, dst, MAP_NETWORK_STR);
        return true;
    }
    if (getifaddrs(&all) < 0)
        return false;
    for (const struct ifaddrs *a = all; a != NULL && !is_found; a = a->ifa_next)
        is_found = is_inside(&network, a->ifa_addr, dst);
    freeifaddrs(all);
    return is_found;
}

static int configure_node(struct csi_config *k, char address[MAP_NETWORK_STR], struct problem *p)
{
    if (k->name == NULL || k->name[0] == '\0')
        return bad_option("--name", "this worker's name", p);
    if (!choose_address(k->address, address))
        return bad_option("--address", "an IP address, or a network in which this worker has one",
                          p);
    if (k->state == NULL || (mkdir(k->state, 0700) < 0 && errno != EEXIST) ||
        access(k->state, W_OK | X_OK) < 0)
        return bad_option("--state", "a writable directory", p);
    k->address = address;
    return 0;
}

static int configure(struct csi_config *k, char address[MAP_NETWORK_STR], struct problem *p)
{
    k->driver_name = k->driver_name != NULL ? k->driver_name : "csi.skerry.io";
    k->prefix = k->prefix != NULL ? k->prefix : "k8s-";
    if (k->socket == NULL || k->socket[0] == '\0')
        return bad_option("--socket", "a path", p);
    if (k->cluster == NULL || access(k->cluster, X_OK) < 0)
        return bad_option("--cluster", "a directory with the files endpoints, token and ca.crt", p);
    if (!name_is_valid(k->driver_name) || strlen(k->driver_name) > 63)
        return bad_option("--driver-name", "a domain name of at most 63 characters", p);
    if (!name_is_valid(k->prefix) || strlen(k->prefix) > CSI_PREFIX_MAX)
        return bad_option("--prefix", "the start of an image name, of at most 24 characters", p);
    return k->is_node ? configure_node(k, address, p) : 0;
}

/* The plugin starts without NVMe or nftables too: some volumes need neither, and all can be unmounted. */
static int prepare_worker(struct csi_call *c)
{
    struct csi_worker self;

    if (csi_firewall_configure(c) < 0 || csi_worker_parse(c, csi_worker_id(c), &self) < 0)
        return -1;
    if (csi_initiator_load(c) < 0)
        log_warn("csi", "block volumes will not work here: %s", c->text);
    const json_t *ports = csi_adopt_paths(c, self.nqn);
    for (size_t n = 0; n < json_array_size(ports); n++)
        csi_firewall_add_port(json_integer_value(json_array_get(ports, n)));
    csi_firewall_add_port(csi_nfs_port(c));
    return csi_firewall_keep(c);
}

static int serve_node(const struct csi_driver *driver, struct problem *p)
{
    csi_handler *const chores[CSI_CHORES] = {csi_attachments_repair, csi_firewall_keep};
    struct csi_call c;

    csi_call_init(&c, driver, 0);
    const int result = prepare_worker(&c);
    if (result < 0) {
        problem_set(p, PROBLEM_USAGE, "usage", "%.300s", c.text);
        problem_action(p, "see skerry help csi");
    }
    csi_call_deinit(&c);
    return result < 0 ? -1 : csi_serve(driver, chores, p);
}

int csi_run(const struct csi_config *config, struct problem *p)
{
    char endpoints[PATH_MAX], token[PATH_MAX], ca[PATH_MAX], address[MAP_NETWORK_STR];
    struct rest_client cluster = {.endpoints_file = endpoints, .token_file = token, .ca_file = ca};
    struct csi_driver driver = {.config = *config, .cluster = &cluster};
    csi_handler *const no_chores[CSI_CHORES] = {NULL};

    if (configure(&driver.config, address, p) < 0)
        return -1;
    snprintf(endpoints, sizeof(endpoints), "%s/endpoints", config->cluster);
    snprintf(token, sizeof(token), "%s/token", config->cluster);
    snprintf(ca, sizeof(ca), "%s/ca.crt", config->cluster);
    log_set(log_stderr(), LOG_INFO, config->is_node ? config->name : "controller");
    json_object_seed(0); /* before there are threads */
    const int result = config->is_node ? serve_node(&driver, p) : csi_serve(&driver, no_chores, p);
    rest_close(&cluster);
    return result;
}
