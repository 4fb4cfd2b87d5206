/* `skerry node`: runs a storage node, by passing the command's options to node_main(). */

#include "cli/cli.h"

#include "node/node.h"

int cli_node(struct cli *c, struct problem *p)
{
    const struct node_options options = {.target = c->target,
                                         .listen = cli_value(c, "--listen"),
                                         .nbd = cli_value(c, "--nbd"),
                                         .nvme = cli_value(c, "--nvme"),
                                         .nfs = cli_value(c, "--nfs"),
                                         .s3 = cli_value(c, "--s3"),
                                         .http = cli_value(c, "--http"),
                                         .log = cli_value(c, "--log"),
                                         .io = cli_value(c, "--io"),
                                         .config = cli_value(c, "--config"),
                                         .check = cli_value(c, "--check"),
                                         .is_json = c->json};

    return node_main(&options, p);
}
