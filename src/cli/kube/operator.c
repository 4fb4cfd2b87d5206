/*
 * `skerry operator` and `operator agent`: run the Kubernetes operator, or its agent in a storage
 * pod (src/kube/operator/).
 */

#include "cli/cli.h"

#include "kube/operator/operator.h"

static const char *value_or(const struct cli *c, const char *option, const char *fallback)
{
    const char *value = cli_value(c, option);

    return value != NULL ? value : fallback;
}

int cli_operator(struct cli *c, struct problem *p)
{
    const char *changes = cli_value(c, "--max-changes");
    struct operator_options options = {
        .driver_name = value_or(c, "--driver-name", "csi.skerry.io"),
        .prefix = value_or(c, "--prefix", "k8s-"),
        .controller_secret = value_or(c, "--controller-secret", "skerry-csi-controller"),
        .node_secret = value_or(c, "--node-secret", "skerry-csi-node")};

    if (cli_value(c, "--check-uninstall") != NULL)
        return operator_check_uninstall(options.driver_name, p);
    if (changes != NULL &&
        cli_parse_count(changes, "--max-changes", 1, UINT32_MAX, &options.changes_max, p) < 0)
        return -1;
    return operator_main(&options, p);
}

int cli_operator_agent(struct cli *c, struct problem *p)
{
    return operator_agent_main(cli_value(c, "--init") != NULL, p);
}
