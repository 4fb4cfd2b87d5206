/*
 * `skerry csi controller` and `skerry csi node`: run the Kubernetes volume driver (src/kube/csi/).
 */

#include <string.h>

#include "cli/cli.h"
#include "kube/csi/csi.h"

int cli_csi(struct cli *c, struct problem *p)
{
    const struct csi_config config = {.is_node = strcmp(c->command->verb, "node") == 0,
                                      .socket = cli_value(c, "--socket"),
                                      .cluster = cli_value(c, "--cluster"),
                                      .driver_name = cli_value(c, "--driver-name"),
                                      .prefix = cli_value(c, "--prefix"),
                                      .name = cli_value(c, "--name"),
                                      .address = cli_value(c, "--address"),
                                      .state = cli_value(c, "--state"),
                                      .nfs = cli_value(c, "--nfs"),
                                      .has_no_firewall = cli_value(c, "--no-firewall") != NULL,
                                      .firewall_ports = cli_value(c, "--firewall-ports"),
                                      .allow_to = cli_value(c, "--allow-to"),
                                      .allow_from = cli_value(c, "--allow-from")};

    return csi_run(&config, p);
}
