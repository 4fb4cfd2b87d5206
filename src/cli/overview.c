/* `skerry --help`: every command on one page, grouped by task. */

#include "cli/cli.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"

enum { NOUN_WIDTH = 18, VERBS_MAX = 400 };

/* A row without a noun is a heading. The verbs come from the table of commands. */
static const struct {
    const char *noun, *text;
} overview[] = {
    {NULL, "Set up a cluster"},
    {"demo", "run a whole cluster on this machine"},
    {"init", "make this machine the first node of a new cluster"},
    {"join", "add this machine to a cluster"},
    {"operator", "run a cluster in Kubernetes"},
    {"token", "join tokens"},
    {"disk", "this machine's drives"},
    {NULL, "Use block devices"},
    {"image", "virtual disks"},
    {"snapshot", "of images and volumes"},
    {"trash", "deleted images"},
    {"client", "who has images open"},
    {"map", "attach an image as a device of this machine"},
    {"unmap", "detach it"},
    {"maps", "list the images that are attached here"},
    {"mount", "attach an image and mount its file system"},
    {"unmount", "unmount and detach it"},
    {"vhost", "serve an image to a VM over vhost-user"},
    {"csi", "the Kubernetes volume driver"},
    {NULL, "Share files and objects"},
    {"volume", "file systems"},
    {"export", "NFS exports"},
    {"bucket", "S3 buckets"},
    {"s3", "S3 credentials"},
    {NULL, "Protect data"},
    {"backup", "restore points outside the cluster"},
    {"standby", "a second site that follows the backups"},
    {"recovery-key", "the key for recovering from the data disks"},
    {NULL, "Monitor"},
    {"console", "open the web console"},
    {"status", "is the cluster writable, and does it survive a failure?"},
    {"health", "what is wrong, and what to do"},
    {"df", "used and free capacity"},
    {"top", "what clients are doing now"},
    {"events", "recent events"},
    {"jobs", "background work"},
    {"bench", "benchmark images"},
    {NULL, "Operate"},
    {"node", "run this machine's node, or manage nodes"},
    {"cluster", "all nodes at once"},
    {"osd", "drives in use"},
    {"pool", "replication and erasure coding"},
    {"config", "cluster settings"},
    {"user", "users of the admin API"},
    {"host", "host keys and client hosts"},
    {"ca", "the cluster's certificates"},
    {NULL, "Diagnose and repair"},
    {"debug", "what requests are waiting for"},
    {"pg", "placement groups, and their drives"},
    {"support-bundle", "collect state and logs for a bug report"},
    {"recover", "rebuild quorum from this node, or the cluster from its disks"},
    {"store", "a drive whose node is stopped"},
    {"meta", "the cluster's raw state"},
    {"version", "print the version"},
};

static void print_noun(const char *noun, const char *text)
{
    char label[NOUN_WIDTH], verbs[VERBS_MAX] = "";

    for (const struct cli_command *cmd = cli_commands; cmd->noun != NULL; cmd++) {
        const size_t len = strlen(verbs);
        if (cmd->verb != NULL && strcmp(cmd->noun, noun) == 0)
            snprintf(verbs + len, sizeof(verbs) - len, "%s %s", len == 0 ? ":" : ",", cmd->verb);
    }
    snprintf(label, sizeof(label), "  %s", noun);
    cli_print_line(label, NOUN_WIDTH, "%s%s", text, verbs);
}

void cli_help_overview(void)
{
    printf("usage: skerry [--admin PATH] [-o table|json] COMMAND ...\n");
    for (size_t i = 0; i < COUNT_OF(overview); i++) {
        if (overview[i].noun == NULL)
            printf("\n%s\n", overview[i].text);
        else
            print_noun(overview[i].noun, overview[i].text);
    }
    printf("\nTo encrypt disks: skerry disk add --encrypt, or the setting disk.encrypt\n"
           "To serve an image over NVMe/TCP: skerry help image attach\n"
           "To upgrade, node by node: skerry osd ok-to-stop NODE, install, restart\n");
    printf("\nA command's arguments and options: skerry help COMMAND [VERB]\n"
           "All commands and global options: skerry help --all\n"
           "To start: skerry demo\n");
}
