#include "cli/cli.h"

#include "cli/access/recovery_key.h"
#include "cli/access/token_cmd.h"
#include "cli/cluster/encryption.h"
#include "cli/cluster/stop.h"
#include "cli/offline/recover_disks.h"
#include "cli/request.h"
#include "cli/volumes/salvage.h"
#include "cli/access/host.h"

/* The options of a command that has only the flags of a route. */
#define CONSENT_OPTIONS(route)      \
    {FLAG_OF(route, "--yes")},      \
    {                               \
        FLAG_OF(route, "--confirm") \
    }
#define ROUTE_OPTIONS(route) ((const struct cli_option[]){{FLAGS_OF(route)}, {NULL, NULL, NULL}})

const struct cli_option cli_globals[] = {
    {"--admin", "PATH",
     "admin socket to use (default: that of --dir, then SKERRY_ADMIN, then the system's)"},
    {"--dir", "DIR",
     "node directory, which also selects the node to query (default /var/lib/skerry)"},
    {"--connect", "URL",
     "manage a remote node: https://HOST:PORT, its [http] listener with `api = on`"},
    {"--token-file", "FILE", "with --connect: file holding a token from `skerry user create`"},
    {"--ca", "FILE",
     "with --connect: CA certificate from `skerry ca show` (default: the system's CAs)"},
    {"-o", "table|json", "output format (default: SKERRY_OUTPUT, or table)"},
    {"--help", NULL, "show the command's help"},
    {"--version", NULL, "show the version"},
    {NULL, NULL, NULL},
};

#define SERVICE_OPTIONS                                                               \
    {"--service", NULL, "enable and start the skerry service"},                       \
    {                                                                                 \
        "--disk", "PATH", "with --service: add this device or file as the first disk" \
    }

/* For encrypted disks (cli/offline/unlock.h). */
#define EXTERNAL_KEY_OPTIONS                                                                  \
    {"--key-dir", "DIR", "directory of external disk keys (default: as in the node file)"},   \
    {                                                                                         \
        "--key-command", "PROGRAM", "program that prints them (default: as in the node file)" \
    }
#define UNLOCK_OPTIONS                                                                       \
    {"--key", "FILE", "the recovery key, to open encrypted disks without a node directory"}, \
        EXTERNAL_KEY_OPTIONS

static const struct cli_option unlock_options[] = {
    UNLOCK_OPTIONS,
    {NULL, NULL, NULL},
};

static const struct cli_option disk_add_options[] = {
    {FLAGS_OF("POST disks")},
    {"--no-encrypt", NULL, "do not encrypt it, whatever the default is"},
    {NULL, NULL, NULL},
};

static const struct cli_option init_options[] = {
    {"--name", "NAME", "the node's name (default: the host name)"},
    {"--listen", "ADDR",
     "cluster address: IP, IP:PORT, or `auto` if the host has only one (default 127.0.0.1:7400, "
     "local only)"},
    SERVICE_OPTIONS,
    {"--replicas", "N", "replicas in the default pool, one per host (default 3)"},
    {"--encrypt", NULL, "with --service: encrypt the disks of all nodes (sets disk.encrypt)"},
    {NULL, NULL, NULL},
};

static const struct cli_option console_options[] = {
    {"--role", "ROLE", "what the link allows: viewer, operator or admin (default)"},
    {"--for", "TIME", "how long the link is valid, such as 30min or 7d (default 12h)"},
    {"--port", "PORT", "the port on every node (default: the current one, or 7490)"},
    {NULL, NULL, NULL},
};

static const struct cli_option console_on_options[] = {
    {"--port", "PORT", "the port on every node (default: the current one, or 7490)"},
    {NULL, NULL, NULL},
};

static const struct cli_option join_options[] = {
    {"--token-file", "FILE", "read the token from this file"},
    {"--refresh", NULL,
     "on a host that has joined before: only learn the nodes' current keys and addresses"},
    {"--name", "NAME", "the node's name (default: the host name)"},
    {"--listen", "ADDR",
     "cluster address: IP or IP:PORT (default: the address that reaches the cluster, port 7400)"},
    SERVICE_OPTIONS,
    {NULL, NULL, NULL},
};

static const struct cli_option node_options[] = {
    {"--config", "FILE", "the node file (default /etc/skerry/node.conf, if it exists)"},
    {"--check", "FILE",
     "validate a node file with its certificates and keys, print its values and exit"},
    {"--listen", "ADDR", "cluster address, IP:PORT (default: as given to init or join)"},
    {"--nbd", "ADDR",
     "NBD listener: IP:PORT (default 127.0.0.1:10809), `unix:/PATH`, both separated by a comma, or "
     "`off`"},
    {"--nvme", "ADDR", "NVMe/TCP listener: IP:PORT (usually port 4420), or `off` (the default)"},
    {"--nfs", "ADDR", "NFS listener: IP:PORT (default 127.0.0.1:2049), or `off`"},
    {"--s3", "ADDR", "S3 listener: IP:PORT (default 127.0.0.1:9000), or `off`"},
    {"--http", "ADDR", "IP:PORT for metrics and health checks (default 127.0.0.1:7480), or `off`"},
    {"--log", "LEVEL", "debug, info, warn or error (default: SKERRY_LOG, or info)"},
    {"--io", "uring|uv|auto",
     "I/O backend; auto (default) falls back to libuv if io_uring is unavailable"},
    {NULL, NULL, NULL},
};

static const struct cli_option operator_options[] = {
    {"--driver-name", "NAME", "the provisioner of its StorageClasses (default csi.skerry.io)"},
    {"--prefix", "PREFIX", "the scope of the CSI driver's tokens (default k8s-)"},
    {"--controller-secret", "NAME", "the CSI controller's Secret (default skerry-csi-controller)"},
    {"--node-secret", "NAME", "the CSI node plugin's Secret (default skerry-csi-node)"},
    {"--max-changes", "N", "exit right after N writes, to step through its work"},
    {"--check-uninstall", NULL, "only check that none of the CSI driver's volumes is attached"},
    {NULL, NULL, NULL},
};

static const struct cli_option operator_agent_options[] = {
    {"--init", NULL, "found or join the cluster, and exit once the node may start"},
    {NULL, NULL, NULL},
};

static const struct cli_option demo_options[] = {
    {"--nodes", "N", "number of nodes (default 3, at most 9)"},
    {"--size", "SIZE", "size of each node's sparse disk file (default 8G)"},
    {"--keep-data", NULL, "keep the directory on exit"},
    {"--io", "uring|uv|auto", "I/O backend of the nodes"},
    {"--encrypt", NULL, "encrypt the disks of a new demo"},
    {NULL, NULL, NULL},
};

static const struct cli_option status_options[] = {
    {"--watch", NULL, "refresh every 2 s"},
    {"--check", NULL,
     "for cron and Nagios: print one line, only if unhealthy; exit 0 (ok), 1 (warning) or 2 (error "
     "or no response)"},
    {NULL, NULL, NULL},
};

static const struct cli_option events_options[] = {
    {"--last", "N", "number of events (default 30)"},
    {NULL, NULL, NULL},
};

static const struct cli_option pool_set_options[] = {
    {FLAGS_OF("PATCH pools/{name}")},
    CONSENT_OPTIONS("PATCH pools/{name}"),
    {"--dry-run", NULL, "change nothing; say how much would move, and warn if it would not fit"},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_salvage_options[] = {
    {"--dry-run", NULL, "list what is lost, and change nothing"},
    {"--owner", "USER", "S3 user for buckets whose owner is lost (default: a new user)"},
    {"--force", NULL, "give up unreadable blocks even though a disk that is down may have them"},
    {NULL, NULL, NULL},
};

static const struct cli_option pool_convert_options[] = {
    {"--ec", "K+M", "convert to K data and M parity shards"},
    {"--replicas", "N", "convert to N replicas"},
    {"--flatten", NULL, "flatten clones while converting"},
    {"--background", NULL, "return at once; the cluster moves each image when it is idle"},
    {"--resume", NULL, "resume an interrupted conversion"},
    {"--unattended", NULL, "internal: run one step of a background conversion"},
    {"--dry-run", NULL, "show the plan and the space it needs"},
    {"--cancel", NULL, "cancel the conversion and move converted images back"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_move_options[] = {
    {FLAGS_OF("POST images/{name}/move")},
    {"--background", NULL, "return at once"},
    {"--cancel", NULL, "cancel the move, and delete what was copied"},
    {"--unattended", NULL, "internal: run one step of the move"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_rename_options[] = {
    {FLAG_OF("PATCH images/{name}", "--force")},
    {NULL, NULL, NULL},
};

static const struct cli_option image_export_options[] = {
    {"--since", "SNAPSHOT",
     "export only the changes since this snapshot, in rbd export-diff format"},
    {"--diff", NULL, "export everything as a diff, to start an incremental chain"},
    {"--manifest", "FILE",
     "record length and checksums in this file, for import to verify (default: beside an exported "
     "file, as NAME.manifest)"},
    {"--yes", NULL, "overwrite the data on a device"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_import_options[] = {
    {"--diff", NULL, "the input is a diff from image export or rbd export-diff"},
    {"--manifest", "FILE",
     "verify the data, and the base of a diff, against this manifest (default: NAME.manifest "
     "beside the file)"},
    {"--ignore-manifest", NULL, "import a file that was changed on purpose after its export"},
    {"--trust-base", NULL, "apply a diff to another snapshot that has the same name and contents"},
    {"--size", "SIZE", "make the image larger than the input; not with --diff"},
    {"--pool", "POOL", "pool for a new image (default: default)"},
    {"--raw", NULL, "treat the input as raw even if it looks like QCOW2 or compressed"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_copy_options[] = {
    {"--pool", "POOL", "destination pool (default: default)"},
    {"--snapshots", NULL, "include its snapshots, up to SNAPSHOT if given"},
    {"--background", NULL, "copy a snapshot as a background job (see skerry jobs)"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_list_options[] = {
    {FLAGS_OF("GET images")},
    {"--hidden", NULL, "list deleted images and volumes that clones or snapshots still need"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_allow_options[] = {
    {"--read-only", NULL, "refuse writes"},
    {FLAGS_OF("POST images/{name}/allow")},
    CONSENT_OPTIONS("POST images/{name}/allow"),
    {NULL, NULL, NULL},
};

static const struct cli_option image_deny_options[] = {
    {"--forget", NULL, "remove the rule for CLIENTS, so that other rules apply"},
    {FLAGS_OF("POST images/{name}/allow")},
    CONSENT_OPTIONS("POST images/{name}/allow"),
    {NULL, NULL, NULL},
};

static const struct cli_option volume_create_options[] = {
    {FLAGS_OF("POST volumes")},
    {FLAG_WITH_HELP("PATCH volumes/{name}/root", "--uid",
                    "the owner of its root directory (default 0)")},
    {FLAG_WITH_HELP("PATCH volumes/{name}/root", "--gid",
                    "the group of its root directory (default 0)")},
    {FLAG_WITH_HELP("PATCH volumes/{name}/root", "--mode",
                    "the permissions of its root directory (default 755)")},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_set_options[] = {
    {FLAGS_OF("PATCH volumes/{name}")},
    {FLAGS_OF("PATCH volumes/{name}/root")},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_locks_options[] = {
    {FLAGS_OF("POST volumes/{name}/break-locks")},
    {"--yes", NULL, "confirm that the host is off, or that the process has ended"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_resize_options[] = {
    {FLAG_OF("PATCH images/{name}", "--shrink")},
    {NULL, NULL, NULL},
};

static const struct cli_option image_unlock_options[] = {
    {"--force", NULL, "fence any host that has it open"},
    {NULL, NULL, NULL},
};

static const struct cli_option snapshot_schedule_options[] = {
    {FLAG_OF("PATCH images/{name}", "--every")},
    {FLAG_OF("PATCH images/{name}", "--keep")},
    CONSENT_OPTIONS("PATCH images/{name}"),
    {NULL, NULL, NULL},
};

static const struct cli_option config_set_options[] = {
    CONSENT_OPTIONS("PATCH settings/{name}"),
    {NULL, NULL, NULL},
};

static const struct cli_option snapshot_rollback_options[] = {
    CONSENT_OPTIONS("POST snapshots/{name}/rollback"),
    {NULL, NULL, NULL},
};

static const struct cli_option backup_schedule_options[] = {
    {FLAGS_OF("POST backup-targets/{name}/schedule")},
    CONSENT_OPTIONS("POST backup-targets/{name}/schedule"),
    {NULL, NULL, NULL},
};

static const struct cli_option bucket_set_options[] = {
    {FLAGS_OF("PATCH buckets/{name}")},
    CONSENT_OPTIONS("PATCH buckets/{name}"),
    {NULL, NULL, NULL},
};

static const struct cli_option export_add_options[] = {
    {FLAGS_OF("POST exports")},
    {"--read-write", NULL, "allow writes again, if the export is read-only"},
    {"--client-groups", NULL, "undo --server-groups"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_delete_options[] = {
    CONSENT_OPTIONS("DELETE images/{name}"),
    {FLAGS_OF("POST images/{name}/delete")},
    {NULL, NULL, NULL},
};

static const struct cli_option s3_key_import_options[] = {
    {"--id", "KEY", "which key to import, if the file has several"},
    {FLAGS_OF("POST s3-keys")},
    {NULL, NULL, NULL},
};

static const struct cli_option bucket_delete_options[] = {
    {"--force", NULL, "delete its objects too; needs --yes"},
    {"--yes", NULL, "confirm that the data may be destroyed"},
    {"--cancel", NULL, "stop the job of --force, and keep the objects that are left"},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_delete_options[] = {
    {"--yes", NULL, "confirm that the data may be destroyed"},
    {FLAG_OF("POST volumes/{name}/delete", "--any-order")},
    {FLAG_OF("POST volumes/{name}/delete", "--keep-snapshots")},
    {FLAG_WITH_HELP("POST volumes/{name}/delete", "--if-unused", "refuse if it is exported")},
    {NULL, NULL, NULL},
};

static const struct cli_option image_clone_options[] = {
    {"--live", NULL, "clone the source as it is now, without a snapshot, even if it is in use"},
    {FLAGS_OF("POST snapshots/{name}/clone")},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_clone_options[] = {
    {FLAG_WITH_HELP("POST snapshots/{name}/clone", "--size",
                    "space quota (default: the source's)")},
    {"--live", NULL, "clone the source as it is now, without a snapshot, even if it is in use"},
    {FLAG_OF("POST snapshots/{name}/clone", "--labels")},
    {FLAG_OF("POST snapshots/{name}/clone", "--exist-ok")},
    {NULL, NULL, NULL},
};

static const struct cli_option trash_purge_options[] = {
    {"--all", NULL, "empty the trash"},
    {"--yes", NULL, "confirm that the data may be destroyed"},
    {NULL, NULL, NULL},
};

static const struct cli_option lost_options[] = {
    {"--lost", NULL, "it is permanently lost: give up any data that only it held"},
    {FLAGS_OF("POST osds/{name}/lost")},
    {NULL, NULL, NULL},
};

static const struct cli_option node_remove_options[] = {
    {"--lost", NULL, "it is permanently lost: give up any data that only it held"},
    {FLAGS_OF("POST osds/{name}/lost")},
    {FLAGS_OF("DELETE nodes/{name}")},
    {NULL, NULL, NULL},
};

static const struct cli_option recover_options[] = {
    {"--yes", NULL, "confirm that the other voters are lost"},
    {"--key", "FILE", "the recovery key, to rebuild the cluster from its data disks"},
    {"--listen", "ADDR", "with --key: this node's cluster address (default: the one that it had)"},
    {"--accept-loss", NULL,
     "with --key: continue although disks are missing or lack a readable copy"},
    EXTERNAL_KEY_OPTIONS,
    {NULL, NULL, NULL},
};

static const struct cli_option osd_drain_options[] = {
    {"--yes", NULL, "start even if its data has nowhere to go yet"},
    {NULL, NULL, NULL},
};

static const struct cli_option osd_out_options[] = {
    {"--yes", NULL, "proceed even if the other disks would fill up"},
    {NULL, NULL, NULL},
};

static const struct cli_option node_drain_options[] = {
    {"--undo", NULL, "return the node to service"},
    {"--yes", NULL, "start even if its data has nowhere to go yet"},
    {NULL, NULL, NULL},
};

static const struct cli_option bench_options[] = {
    {"--pattern", "PATTERN", "read, write, randread, randwrite or randrw (default randread)"},
    {"--reads", "PERCENT", "share of reads in randrw (default 50)"},
    {"--size", "SIZE", "I/O size (default 4K; 1M with --fill)"},
    {"--stride", "SIZE",
     "distance between I/O offsets (default: the I/O size); 128K hits a new object each time"},
    {"--depth", "N", "total queue depth (default 1; 8 with --fill)"},
    {"--time", "SECONDS", "stop after this time (default 10, unless --ops or --fill is given)"},
    {"--ops", "N", "stop after N operations"},
    {"--fill", NULL, "write each image once, sequentially"},
    {"--verify", NULL, "stamp every block written, read it back, and check every block read"},
    {"--as-writer", NULL,
     "take the write lease as a VM does, enabling local reads; disconnects the current writer, but "
     "is refused while a host holds the image (--writers one, image lock)"},
    {"--cpu-of", "PID,...", "include the CPU time of these processes, such as the nodes"},
    {"--yes", NULL, "overwrite the data in the images"},
    {NULL, NULL, NULL},
};

static const struct cli_option unmap_options[] = {
    {"--detach", NULL, "also detach the image from this host; safe to repeat"},
    {NULL, NULL, NULL},
};

static const struct cli_option map_options[] = {
    {"--attach", NULL,
     "attach the image to this host first; safe to repeat; not with --foreground"},
    {"--shared", NULL, "with --attach: join other read-write hosts, for a live migration"},
    {"--exclusive", NULL, "with --attach: detach and fence all other hosts"},
    {"--read-only", NULL, "map read-only"},
    {"--persist", NULL, "restore the mapping at boot"},
    {"--no-probe", NULL, "for a guest's disk: keep udev from activating its LVM and RAID"},
    {"--wait-for-space", NULL,
     "if the pool is full or at its quota, writes wait instead of failing"},
    {"--socket", "PATH", "serve it on this Unix socket, for QEMU, instead of as a device"},
    {"--vhost", NULL, "with --socket: use vhost-user, like `skerry vhost`"},
    {"--foreground", NULL, "run in the foreground, without systemd"},
    {"--saved", NULL, "internal: with --foreground, use the options saved by `map`"},
    {NULL, NULL, NULL},
};

static const struct cli_option vhost_options[] = {
    {"--read-only", NULL, "serve it read-only"},
    {"--persist", NULL, "run in the background, and start at boot"},
    {NULL, NULL, NULL},
};

static const struct cli_option csi_controller_options[] = {
    {"--socket", "PATH", "unix socket to serve (required)"},
    {"--cluster", "DIR", "directory with the files endpoints, token and ca.crt (required)"},
    {"--driver-name", "NAME", "the driver's name in Kubernetes (default csi.skerry.io)"},
    {"--prefix", "TEXT", "start of the names of new images and volumes (default k8s-)"},
    {NULL, NULL, NULL},
};

static const struct cli_option csi_node_options[] = {
    {"--socket", "PATH", "unix socket to serve (required)"},
    {"--cluster", "DIR", "directory with the files endpoints, token and ca.crt (required)"},
    {"--driver-name", "NAME", "the driver's name in Kubernetes (default csi.skerry.io)"},
    {"--name", "NAME", "this worker's name in Kubernetes (required)"},
    {"--address", "IP|NETWORK",
     "this worker's address as Skerry sees it, or a network that contains it (required)"},
    {"--state", "DIR", "directory on the worker for records of staged volumes (required)"},
    {"--nfs", "HOST[:PORT]", "NFS address for shared volumes; it should survive a storage node"},
    {"--firewall-ports", "PORTS", "more ports to keep pods off, besides those of NVMe and NFS"},
    {"--allow-to", "NETWORKS", "other servers, which pods may reach at those ports"},
    {"--allow-from", "NETWORKS", "trusted pods, which may use those ports as this worker"},
    {"--no-firewall", NULL, "do not keep pods off those ports, and remove the nftables table"},
    {NULL, NULL, NULL},
};

static const struct cli_option mount_options[] = {
    {"--mkfs", "ext4|xfs", "create this file system first if the image is empty"},
    {"--read-only", NULL, "mount read-only"},
    {"--persist", NULL, "restore the mapping at boot"},
    {NULL, NULL, NULL},
};

static const struct cli_option store_format_options[] = {
    {"--size", "SIZE", "size of the file to create (an existing file or device is used whole)"},
    {"--osd", "N", "OSD number (required)"},
    {"--cluster", "UUID", "cluster UUID (default: random)"},
    {"--object-size", "SIZE", "largest expected object, used to size the log (default 128K)"},
    {"--log-blocks", "N",
     "metadata log size in blocks, from 256 to a quarter of the disk (default: by disk size)"},
    {"--force", NULL, "overwrite existing data"},
    {NULL, NULL, NULL},
};

static const struct cli_option store_check_options[] = {
    {"--quick", NULL, "check only the index pages that a start reads"},
    UNLOCK_OPTIONS,
    {NULL, NULL, NULL},
};

static const struct cli_option store_dump_options[] = {
    {"--superblock", NULL, "show the copies of the superblock"},
    {"--ring", NULL, "show the log's blocks and records"},
    {"--from", "N", "with --ring: start at this block (default: the tail)"},
    {"--count", "N", "with --ring: number of blocks (default: all the rest)"},
    {"--object", "IMAGE/OBJECT", "show one object and its records, by number"},
    {"--objects", NULL, "list all objects, one per line"},
    UNLOCK_OPTIONS,
    {NULL, NULL, NULL},
};

static const struct cli_option store_scan_options[] = {
    {"--output", "FILE", "scan file to create (required)"},
    UNLOCK_OPTIONS,
    {NULL, NULL, NULL},
};

static const struct cli_option store_export_options[] = {
    {"--output", "FILE", "sparse raw image to create (required)"},
    UNLOCK_OPTIONS,
    {NULL, NULL, NULL},
};

static const struct cli_option backup_extract_options[] = {
    {"--key", "FILE", "the repository's key (required)"},
    {"--list", NULL, "list the restore point, or NAME in it, instead of writing a FILE"},
    {"--path", "PATH",
     "only this file or directory of a volume, or this key or prefix of a bucket"},
    {"--point", "N", "use this restore point"},
    {"--at", "TIME",
     "use the last restore point at or before this time, such as 2030-01-31T12:00:00Z (default: "
     "the newest)"},
    {"--salvage", NULL, "write zeros for data that is missing or damaged, and list it"},
    {"--unlisted", NULL, "also consider restore points that were pruned, but are still locked"},
    {"--endpoint", "URL", "for S3: https://HOST[:PORT] or http://HOST[:PORT]"},
    {"--credentials", "FILE", "for S3: the access key and secret, in the format of AWS"},
    {"--region", "NAME", "for S3: the bucket's region (default us-east-1)"},
    {"--endpoint-ca", "FILE", "for S3: the endpoint's CA certificate (default: the system's CAs)"},
    {"--yes", NULL, "overwrite the data on a device"},
    {NULL, NULL, NULL},
};

static const struct cli_option token_create_options[] = {
    {"--client", NULL, "for a client host, which runs no node and gets no cluster secret"},
    {"--pool", "POOL", "with --client: limit it to this pool"},
    {"--prefix", "PREFIX", "with --client: limit it to names that start with this"},
    {"--read-only", NULL, "with --client: it may only read"},
    {"--for", "TIME", "token lifetime, such as 90min or 7d (default 1d)"},
    {NULL, NULL, NULL},
};

static const struct cli_option help_options[] = {
    {"--all", NULL, "list all commands and global options"},
    {"--reference", NULL, "print every command as Markdown"},
    {"--metrics", NULL, "print every metric as Markdown"},
    {"--health", NULL, "print every health code as Markdown"},
    {"--settings", NULL, "print every cluster setting as Markdown"},
    {"--openapi", NULL, "print the OpenAPI description of the admin API"},
    {"--completion", NULL, "print the bash completion script"},
    {NULL, NULL, NULL},
};

#define CREDENTIALS_OPTION \
    "--credentials", "FILE", "for S3: the access key and secret, in the format of AWS"
#define JOB_OPTIONS(route)        \
    ((const struct cli_option[]){ \
        {FLAGS_OF(route)}, {"--background", NULL, "do not wait for the job"}, {NULL, NULL, NULL}})

static const struct cli_option backup_target_add_options[] = {
    {"--new-key", "FILE", "create a repository, and write its new key to this file"},
    {"--key", "FILE", "the key of an existing repository; with --create, of a new one"},
    {CREDENTIALS_OPTION},
    {FLAGS_OF("POST backup-targets")},
    {NULL, NULL, NULL},
};

static const struct cli_option backup_target_set_options[] = {
    {CREDENTIALS_OPTION},
    {FLAGS_OF("PATCH backup-targets/{name}")},
    {NULL, NULL, NULL},
};

static const struct cli_option backup_forget_options[] = {
    {"--yes", NULL, "confirm that the point is deleted permanently"},
    {"--background", NULL, "do not wait for the job"},
    {NULL, NULL, NULL},
};

static const struct cli_option backup_list_options[] = {
    {"--refresh", NULL, "read the list from the repository first"},
    {"--point", "N", "show what this restore point holds (on a node)"},
    {NULL, NULL, NULL},
};

static const struct cli_option backup_work_options[] = {
    {"--stuck", NULL, "only record that the job's last worker made no progress"},
    {NULL, NULL, NULL},
};

static const struct cli_option standby_demote_options[] = {
    {"--yes", NULL, "confirm that all writers are cut off"},
    {"--background", NULL, "do not wait for the job"},
    {NULL, NULL, NULL},
};

const struct cli_command cli_commands[] = {
    {"demo", NULL, "", 0, 0, demo_options, "run a whole cluster on this machine",
     "Starts nodes on loopback with sparse files as disks, and prints commands to try. Needs no "
     "root. Ctrl-C stops it. Dead nodes are not restarted: demo.json in the demo's directory has "
     "each node's addresses and command line.",
     cli_demo},
    {"init", NULL, "", 0, 0, init_options, "create a cluster with this node as its first member",
     "Creates the node directory; start the node with `skerry node` or --service. Other nodes join "
     "with tokens from `skerry token create`. Without --service, init also prints the permanent "
     "join token, which admits any number of nodes: treat it like a password.",
     cli_init},
    {"join", NULL, "[-|TOKEN]", 0, 1, join_options, "add this node to a cluster",
     "Registers with the cluster and creates the node directory; start the node with `skerry node` "
     "or --service. Pass the token on standard input (`-`) or with --token-file: other local users "
     "can read command lines, and anyone with the token can join.",
     cli_join},
    {"node", NULL, "", 0, 0, node_options, "run the node in the foreground",
     "SIGTERM or SIGINT shuts it down cleanly within 10 s; a second signal stops it at once.",
     cli_node},
    {"operator", NULL, "", 0, 0, operator_options, "run the Kubernetes operator",
     "Manages the SkerryCluster, SkerryPools and SkerryBuckets. The Helm chart starts it.",
     cli_operator},
    {"operator", "agent", "", 0, 0, operator_agent_options,
     "prepare and assist the node in a storage pod", "The operator starts it.", cli_operator_agent},
    {"status", NULL, "", 0, 0, status_options,
     "show whether the cluster is writable and survives another failure",
     "Lists problems first, with what to do. Without --check, exits 0 whenever a node responds. "
     "Scripts should read `health`, `writable` and `checks` from -o json.",
     cli_status},
    {"health", NULL, "", 0, 0, NULL, "list problems and how to fix them", NULL, cli_health},
    {"health", "explain", "[CODE]", 0, 1, NULL, "explain a health code",
     "Shows its meaning, likely causes and remedy, or lists all codes. Works offline.",
     cli_health_explain},
    {"health", "mute", "CODE", 1, 1, ROUTE_OPTIONS("POST health/{name}/mute"),
     "mute a health code temporarily",
     "Excludes it from the cluster's health, `status --check` and the health metric. It reappears "
     "if more disks or nodes become affected, or more writes are lost. A code muted while "
     "inactive stays muted regardless.",
     cli_health_mute},
    {"health", "unmute", "CODE", 1, 1, NULL, "unmute a health code", NULL, cli_health_unmute},
    {"config", "list", "", 0, 0, NULL, "list cluster settings",
     "Settings apply to all nodes and need no restart.", cli_config_list},
    {"config", "get", "NAME", 1, 1, NULL, "print a setting's value",
     "Nodes that use a different value are listed on standard error.", cli_config_get},
    {"config", "set", "NAME VALUE", 2, 2, config_set_options, "change a cluster setting",
     "Takes effect within a second. Lists nodes that override it in their node file or are too old "
     "to know it.",
     cli_config_set},
    {"config", "unset", "NAME", 1, 1, NULL, "reset a setting to its default", NULL,
     cli_config_unset},
    {"config", "explain", "[NAME]", 0, 1, NULL, "explain a setting",
     "Shows its purpose, range and default. Works offline.", cli_config_explain},
    {"df", NULL, "", 0, 0, NULL, "show used and free capacity per pool",
     "STORED and LEFT are usable capacity; ON DISKS is raw. Pools that share disks share their "
     "free space.",
     cli_df},
    {"events", NULL, "", 0, 0, events_options, "show recent events",
     "Lists outages, health changes and who changed what, oldest first, in UTC. The cluster keeps "
     "the last 500, plus 500 about images, volumes, snapshots and buckets. The full record "
     "is the audit log, in each node's journal.",
     cli_events},
    {"jobs", NULL, "", 0, 0, NULL, "show background jobs",
     "Shows the progress of recovery, drains, conversions, flattens, copies and other background "
     "work, and what each job waits for.",
     cli_jobs},
    {"top", NULL, "", 0, 0, NULL, "show the busiest clients, images and disks",
     "Refreshes every 2 s on a terminal, otherwise prints once. NFS and S3 traffic appears under "
     "CLIENTS only. US is mean latency in microseconds. With -o json, prints counters since the "
     "nodes started.",
     cli_top},
    {"debug", "ops", "", 0, 0, NULL, "show what slow operations are waiting for",
     "Lists operations in flight on any node, and recent ones slower than ops.slow, longest first, "
     "with time spent queued on the object and on each disk.",
     cli_debug_ops},
    {"jobs", "pause", "KIND", 1, 1, NULL, "pause background work cluster-wide",
     "KIND is a job's `kind` in `skerry jobs -o json`, such as recovery, scrub or copy, not its "
     "name. Any other word is refused with a list of the kinds. "
     "Pausing recovery also pauses rebalancing and drains, except for data that clients are "
     "blocked on. `skerry health` warns while anything is paused.",
     cli_jobs_pause},
    {"jobs", "resume", "KIND", 1, 1, NULL, "resume paused work", NULL, cli_jobs_resume},
    {"support-bundle", NULL, "[FILE]", 0, 1, NULL, "collect state and logs for a bug report",
     "Writes a tar file (default ./skerry-support-TIME.tar) with cluster state, settings, and the "
     "metrics and recent log of each reachable node. It contains names and addresses, but no keys, "
     "tokens or user data.",
     cli_support_bundle},
    {"jobs", "cancel", "NAME", 1, 1, NULL, "cancel a background job, such as a drain or copy",
     "NAME is the first column of `skerry jobs`. A partial copy is deleted. A partly flattened "
     "clone keeps the space it has used.",
     cli_jobs_cancel},
    {"jobs", "run", "NAME", 1, 1, NULL, "internal: run one step of a background copy", NULL,
     cli_jobs_run},
    {"token", "create", "", 0, 0, token_create_options, "create a single-use join token",
     "Works offline. To pass it on unseen: `skerry token create | ssh HOST skerry join -`.",
     cli_token_create},
    {"token", "list", "", 0, 0, NULL, "list unused join tokens",
     "A token that was created while its node was down or had no quorum appears once that is over. "
     "Tokens that `ca rotate` or `host rekey` has ended stay listed until they expire.",
     cli_token_list},
    {"token", "revoke", "ID|TOKEN|-", 1, 1, NULL, "revoke a join token",
     "Applies to unused tokens from `token create`. The ID is in `token list` and the audit log. "
     "With `-`, it reads the token or ID from standard input.",
     cli_token_revoke},
    {"token", "show", "", 0, 0, NULL, "print the permanent join token",
     "It admits any number of nodes, until this node is removed or rekeyed, or the CA is rotated. "
     "Prefer `token create` "
     "unless many nodes must share one token.",
     cli_token_show},
    {"host", "list", "", 0, 0, NULL, "list nodes and client hosts with their keys", NULL,
     cli_host_list},
    {"host", "set", "NAME", 1, 1, ROUTE_OPTIONS("PATCH hosts/{name}"),
     "change a client host's rights or address", NULL, cli_run_route},
    {"host", "remove", "NAME", 1, 1, NULL, "remove a client host and revoke its key",
     "Its connections are closed, its mappings stop, and its images are detached. For a node, use "
     "`node remove`.",
     cli_host_remove},
    {"host", "rekey", "", 0, 0, NULL, "replace this host's key online",
     "Takes seven seconds. On a node, all nodes must be up. On a client host, add --connect and an "
     "administrator's token.",
     cli_host_rekey},
    {"host", "enforce", "", 0, 0, ROUTE_OPTIONS("POST host-enforcement"),
     "admit only listed keys, after an upgrade",
     "Shows the keys, and refuses while a node is down or a program still uses the shared secret. "
     "It cannot be undone. New clusters start this way.",
     cli_host_enforce},
    {"console", NULL, "", 0, 0, console_options,
     "turn on the web console and print a signed-in link",
     "Every node then serves the console and the admin API on its cluster address, over HTTPS "
     "unless that is loopback. No restart is needed. Each link belongs to a new, temporary user.",
     cli_console},
    {"console", "on", "", 0, 0, console_on_options, "open the console's port on every node",
     "Creates no user and prints no link. Client hosts use the admin API on that port.",
     cli_console_on},
    {"console", "off", "", 0, 0, NULL, "close the console's port on every node",
     "Nodes with `[http] api = on` still serve the console on that port.", cli_console_off},
    {"user", "create", "NAME", 1, 1, ROUTE_OPTIONS("POST users"), "create an admin API user",
     "Prints the user's token once. Use it with --connect or any HTTPS client of a node with "
     "`[http] api` on. Root on a node needs no token.",
     cli_user_create},
    {"user", "list", "", 0, 0, NULL, "list admin API users", NULL, cli_user_list},
    {"user", "delete", "NAME", 1, 1, NULL, "delete a user and revoke their token",
     "The token itself may be given instead of the name.", cli_user_delete},
    {"ca", "show", "", 0, 0, NULL, "print the cluster's CA certificate",
     "It is public, and the same on all nodes. For HTTPS clients: `skerry ca show > skerry.pem`, "
     "then for example `aws --ca-bundle skerry.pem`.",
     cli_ca_show},
    {"ca", "rotate", "", 0, 0, ROUTE_OPTIONS("POST authority"),
     "replace the CA, node certificates and master keys online",
     "Use it to invalidate the credentials of a removed or compromised node. Waits for every node, "
     "so start or remove any that are down or never started. Joins are refused meanwhile, and "
     "earlier join tokens stop working. HTTPS clients need the new `skerry ca show`. Encrypted "
     "disks and S3 objects are then rewrapped. The command waits up to 30 s for that, and names "
     "what is left.",
     cli_ca_rotate},
    {"disk", "list", "", 0, 0, NULL, "list this host's block devices",
     "Shows which are free, and what uses the others. `disk add` accepts free ones without --yes.",
     cli_disk_list},
    {"disk", "add", "PATH", 1, 1, disk_add_options, "add a device or file to this node as an OSD",
     "Files are preallocated. Overwriting existing data needs --yes. A disk that already belongs "
     "to this cluster is reopened as its original OSD.",
     cli_disk_add},
    {"cluster", "stop", "", 0, 0, ROUTE_OPTIONS("POST shutdown"),
     "stop all nodes in order, as before a power cut",
     "No placement group loses a replica or shard, and the cluster resumes by itself when the "
     "nodes start again. Without --yes, it only names the clients that are still connected. Exits "
     "8 unless every node is known to have stopped. The stop continues if you interrupt the "
     "command.",
     cli_cluster_stop},
    {"node", "list", "", 0, 0, NULL, "list nodes", NULL, cli_node_list},
    {"node", "drain", "NODE", 1, 1, node_drain_options, "move all data and volumes off a node",
     "Waits until the node can be removed; the drain continues if you interrupt the command. The "
     "node stays a voter unless there are three others. Clients that still depend on it are "
     "listed, but not waited for.",
     cli_node_drain},
    {"node", "remove", "NODE", 1, 1, node_remove_options,
     "remove a node and its disks from the cluster",
     "Drain it first, or pass --lost if it is permanently dead. Its name can then be reused. "
     "Needs --force while it serves clients, or while its host runs mappings or programs.",
     cli_node_remove},
    {"node", "rename", "NODE NAME", 2, 2, NULL, "rename a node", NULL, cli_node_rename},
    {"osd", "list", "", 0, 0, NULL, "list data disks (OSDs)",
     "Shows each disk's key, device, model and serial number, also while it is down. On a disk's "
     "own node, it also says why.",
     cli_osd_list},
    {"osd", "ok-to-stop", "NAME...", 1, CLI_NAMES_MAX, NULL,
     "check whether OSDs or nodes can stop without blocking clients",
     "Name everything that will be down at the same time. Exits 1 if the answer is no. "
     "The clients of those nodes are listed, but only NVMe hosts affect the answer. "
     "It tries the external keys of those disks, and says no if one would not open again.",
     cli_osd_ok_to_stop},
    {"osd", "drain", "OSD", 1, 1, osd_drain_options, "move all data off an OSD, and wait",
     "The drain continues if you interrupt the command.", cli_osd_drain},
    {"osd", "out", "OSD", 1, 1, osd_out_options, "move all data off an OSD in the background", NULL,
     cli_osd_out},
    {"osd", "in", "OSD", 1, 1, NULL, "restore an OSD to its full weight", NULL, cli_osd_in},
    {"osd", "reweight", "OSD PERCENT", 2, 2, NULL, "reduce an OSD's share of data", NULL,
     cli_osd_reweight},
    {"osd", "set", "OSD", 1, 1, ROUTE_OPTIONS("PATCH osds/{name}"),
     "set an OSD's device class or tags",
     "The class is detected as hdd, ssd or nvme by default. Pools that select a class or tags "
     "(`skerry pool set`) rebalance to match. The tag `encrypted` cannot be set or removed: "
     "encrypted disks have it.",
     cli_osd_set},
    {"osd", "grow", "OSD", 1, 1, ROUTE_OPTIONS("POST osds/{name}/grow"), "enlarge an OSD online",
     "Run it on the OSD's node, after enlarging the device. The OSD's weight rises with its size, "
     "so data moves to it. An OSD cannot shrink.",
     cli_osd_grow},
    {"osd", "rewrap", "OSD KEY", 2, 2, NULL, "change the key that opens an encrypted OSD",
     "Run it on the OSD's node. KEY is the name of an external key, or `cluster`. The OSD stays "
     "up, and its data is not rewritten. Keep the old key until the command has succeeded.",
     cli_osd_rewrap},
    {"osd", "replace", "OSD PATH", 2, 2, disk_add_options, "replace a failed or retiring disk",
     "Run it on the node with the new disk. Adds the disk with the old OSD's class, tags and key "
     "(unless you pass --key-name or --no-encrypt), waits for recovery, then removes the old OSD. "
     "Recovery continues if you interrupt it: rerun the command, or remove the old OSD later.",
     cli_osd_replace},
    {"osd", "remove", "OSD", 1, 1, lost_options, "remove an OSD from the cluster",
     "Drain it first, or pass --lost if it is permanently dead. The disk is not wiped.",
     cli_osd_remove},
    {"pool", "create", "NAME", 1, 1, ROUTE_OPTIONS("POST pools"), "create a pool",
     "A pool replicates or erasure-codes the images, volumes and buckets in it. The pool `default` "
     "is created automatically.",
     cli_pool_create},
    {"pool", "set", "NAME", 1, 1, pool_set_options,
     "change a pool's replication, placement or quota",
     "Works online, and says how much data will move. --teams forms new teams, even if their "
     "number stays. A higher --min-size applies once every placement group has that many replicas. "
     "Placement groups split automatically as disks are added, or now with --pgs, up to "
     "pool.groups_max. Fewer replicas need --yes, unless the pool is empty.",
     cli_pool_set},
    {"pool", "convert", "NAME", 1, 1, pool_convert_options,
     "convert a pool between replication and erasure coding schemes",
     "Moves images and volumes, with snapshots and settings, to a new pool that takes over the "
     "name. Volumes stay online. An image in use is copied but switches only after its clients "
     "stop (exit code 8); rerun to continue. Images in the trash cannot be converted. Run it on a "
     "node.",
     cli_pool_convert},
    {"pool", "delete", "NAME", 1, 1, ROUTE_OPTIONS("DELETE pools/{name}"), "delete an empty pool",
     NULL, cli_run_route},
    {"pool", "accept-loss", "NAME", 1, 1, ROUTE_OPTIONS("POST pools/{name}/accept-loss"),
     "give up the data that only a pool's missing disks have",
     "For PG_IN_DOUBT, when those disks cannot be brought back. Writes that only they hold are "
     "lost, even if they return later. It applies only to the groups that are in doubt now. If "
     "there are none, it gives up the objects of OBJECTS_MISSING, or else those of INDEX_LOST. "
     "Without --yes, it only says what would be lost.",
     cli_pool_accept_loss},
    {"pool", "list", "", 0, 0, NULL, "list pools", NULL, cli_pool_list},
    {"pool", "show", "NAME", 1, 1, NULL, "show a pool's settings and fault tolerance", NULL,
     cli_pool_show},
    {"pg", "list", "", 0, 0, ROUTE_OPTIONS("GET pgs"),
     "list placement groups, with their states and disks",
     "Disks are shown by their OSD numbers. IN SYNC lists those that have the data; in an EC pool, "
     "by shard, with - for a missing one. TARGET shows where the group is to be, if that differs. "
     "DOWN lists those of both that are down.",
     cli_pg_list},
    {"image", "create", "NAME SIZE", 2, 2, ROUTE_OPTIONS("POST images"), "create a block device",
     "Images are thin-provisioned.", cli_image_create},
    {"image", "list", "", 0, 0, image_list_options, "list images", NULL, cli_image_list},
    {"image", "show", "NAME", 1, 1, ROUTE_OPTIONS("GET images/{name}"), "show one image", NULL,
     cli_image_show},
    {"image", "set", "NAME", 1, 1, ROUTE_OPTIONS("PATCH images/{name}"),
     "change an image's settings",
     "By default an image has one writer: a write from another host, or through another node, "
     "disconnects the previous one. Shared disks (GFS2, OCFS2, shared LVM, VMFS) need --writers "
     "many.",
     cli_image_set},
    {"image", "allow", "IMAGE CLIENTS", 2, 2, image_allow_options,
     "let certain clients open an image, and no others",
     "CLIENTS is a network such as 10.0.0.0/8, an address, key:NAME for a TLS key (see [nbd] "
     "`keys` in skerry.conf), user:NAME@NODE or user:UID@NODE for a user of a node, or all. Key "
     "rules take precedence, then user rules, then the most specific network. The first rule "
     "restricts the image: root on a node, mappings and the hosts in nbd.allow then need a rule "
     "too. If one of them has the image open, add --keep-clients, or --yes to disconnect it.",
     cli_image_allow},
    {"image", "deny", "IMAGE CLIENTS", 2, 2, image_deny_options, "deny clients access to an image",
     "Disconnects them. Clients that match no rule are denied too, even after the last rule is "
     "removed; see `skerry image unrestrict`. If this is the first rule, other hosts that have the "
     "image open keep it, unless you add --yes.",
     cli_image_deny},
    {"image", "unrestrict", "IMAGE", 1, 1, NULL, "remove all access rules of an image",
     "Like a new image, it then opens to mappings, to privileged users of a node over loopback, "
     "and to the hosts in nbd.allow. A closed image stays closed.",
     cli_image_unrestrict},
    {"image", "attach", "NAME [HOST]", 1, 2, ROUTE_OPTIONS("POST images/{name}/attach"),
     "let a host use an image, and close it to others",
     "HOST is a node's name, an IP address or an NVMe host's NQN; the default is the node that is "
     "asked. With an NQN, it prints the `nvme connect` commands, and NAME may be IMAGE@SNAP. A "
     "second "
     "read-write host needs --shared or --exclusive. Safe to repeat.",
     cli_image_attach},
    {"image", "detach", "NAME [HOST]", 1, 2, ROUTE_OPTIONS("POST images/{name}/detach"),
     "take an image away from a host, and fence that host",
     "Once this succeeds, the host writes nothing more, even if it is frozen and wakes up later. "
     "Other hosts are not disturbed, and the image stays closed. Safe to repeat.",
     cli_image_detach},
    {"image", "attachments", "NAME", 1, 1, NULL, "list the hosts that an image is attached to",
     NULL, cli_image_attachments},
    {"image", "close", "NAME", 1, 1, NULL, "close an image to all but its attached hosts",
     "Clients on other hosts are disconnected.", cli_image_close},
    {"image", "open", "NAME", 1, 1, NULL, "let hosts use a closed image without an attachment",
     "Refused while the image is attached.", cli_image_open},
    {"image", "lock", "NAME HOST", 2, 2, NULL, "lock an image to one host",
     "HOST is the clients' IP address. Other hosts cannot open the image until `skerry image "
     "unlock`, but existing connections continue. With --writers one, locking is automatic.",
     cli_image_lock},
    {"image", "unlock", "NAME", 1, 1, image_unlock_options, "release an image's lock",
     "With --writers one, an open image needs --force, which fences its clients and waits for "
     "their writes to settle. Their host is locked out until `skerry image admit`. Their unflushed "
     "write-back data is discarded.",
     cli_image_unlock},
    {"image", "fence", "NAME", 1, 1, NULL, "fence all current clients of an image",
     "They get I/O errors from now on, and none of their writes is in flight when the command "
     "returns. Hosts that have written are locked out until they disconnect in order, or until "
     "`skerry image admit`. NVMe hosts are detached. Unflushed write-back data is discarded.",
     cli_image_fence},
    {"image", "admit", "NAME [HOST]", 1, 2, ROUTE_OPTIONS("POST images/{name}/admit"),
     "let a host that has lost an image open it again",
     "Stop the host's old guest or program first, or it may overwrite newer data. HOST is as "
     "`skerry image show` lists it; the default is the node that is asked. Safe to repeat.",
     cli_image_admit},
    {"image", "resize", "NAME SIZE", 2, 2, image_resize_options, "resize an image",
     "Mapped devices and vhost see the new size at once, NBD clients when they reconnect. --shrink "
     "discards data beyond the new size and disconnects writers: shrink the file system first.",
     cli_image_resize},
    {"image", "rename", "NAME NEW-NAME", 2, 2, image_rename_options, "rename an image",
     "Open connections and mappings are unaffected. It is refused while an NBD client that may "
     "write has opened the image by name instead of by its ref (id:N), because that client would "
     "reconnect by the old name.",
     cli_image_rename},
    {"image", "move", "NAME", 1, 1, image_move_options, "move an image to another pool",
     "The cluster copies the image while it is in use, and switches to the copy once no client has "
     "it open. It keeps its name, ref, snapshots and settings. If it is still open after the copy, "
     "the command exits 8, and the move waits: see `skerry jobs`. Run the command again to copy "
     "the latest changes, or to wait for the switch.",
     cli_image_move},
    {"image", "clone", "IMAGE@SNAPSHOT NAME", 2, 2, image_clone_options,
     "create a copy-on-write clone of a snapshot",
     "A clone is instant, and uses no space until written. It inherits its source's access rules, "
     "closure and --writers.",
     cli_image_clone},
    {"image", "flatten", "IMAGE|volume:NAME", 1, 1, NULL, "make a clone independent of its parent",
     "Copies the shared data in the background while the clone stays online; it then uses as much "
     "space as a full copy. See `skerry jobs` and `skerry jobs cancel IMAGE`.",
     cli_image_flatten},
    {"image", "export", "IMAGE[@SNAPSHOT] FILE", 2, 2, image_export_options,
     "export an image to a file, device or pipe",
     "Writes a raw image, sparse if the file is new; - is standard output. The result is of one "
     "point in time, even while a guest writes. Run it on a node or client host.",
     cli_image_export},
    {"image", "import", "FILE NAME", 2, 2, image_import_options,
     "import an image from a file, device or pipe",
     "Reads a raw image; - is standard input. Holes and zeros use no space. The image is named "
     "NAME.unready until complete. With --diff, applies a diff to the image that has its base "
     "snapshot. Run it on a node or client host.",
     cli_image_import},
    {"image", "copy", "IMAGE[@SNAPSHOT] NAME", 2, 2, image_copy_options,
     "copy an image, optionally to another pool",
     "Unlike a clone, a copy shares no data. It is of one point in time, even while a guest "
     "writes. It inherits access rules, closure and --writers, but no limits or other settings. "
     "Run it on a node or client host; --background needs a node.",
     cli_image_copy},
    {"image", "delete", "NAME", 1, 1, image_delete_options, "delete an image",
     "Disconnects its clients and frees its name. The image and its snapshots stay in the trash "
     "for trash.keep, or until the space is needed. Needs --yes. --now alone refuses an image with "
     "snapshots.",
     cli_image_delete},
    {"trash", "list", "", 0, 0, NULL, "list restorable images", NULL, cli_trash_list},
    {"trash", "restore", "NAME [NEW-NAME]", 1, 2, NULL,
     "restore a deleted image with its snapshots",
     "NAME is its former name or its id (id:7 if 7 is also a name). If several had that name, the "
     "last one deleted is restored. Clients must reconnect.",
     cli_trash_restore},
    {"trash", "purge", "[NAME...]", 0, CLI_NAMES_MAX, trash_purge_options,
     "permanently delete images from the trash", "Needs --yes.", cli_trash_purge},
    {"backup", "target add", "NAME URL", 2, 2, backup_target_add_options,
     "add a repository for backups",
     "URL is an absolute directory, which must be mounted on every voter, or s3://BUCKET/PREFIX. "
     "Only the cluster that has created a repository writes to it; others can restore from it.",
     cli_backup_target_add},
    {"backup", "target list", "", 0, 0, NULL, "list backup targets", NULL, cli_backup_target_list},
    {"backup", "target show", "NAME", 1, 1, NULL,
     "show a target's schedules, its standby's lag and last errors", NULL, cli_backup_target_show},
    {"backup", "target set", "NAME", 1, 1, backup_target_set_options,
     "change a target's credentials or rate limit",
     "Every voter then tries the target again, also if nothing was changed.",
     cli_backup_target_set},
    {"backup", "target remove", "NAME", 1, 1, ROUTE_OPTIONS("DELETE backup-targets/{name}"),
     "remove a backup target", "Ends its jobs and forgets its key. The repository is not touched.",
     cli_run_route},
    {"backup", "run", "TARGET [NAME...]", 1, CLI_ARGS_MAX,
     JOB_OPTIONS("POST backup-targets/{name}/run"), "make a restore point now",
     "NAME is an image, or volume:NAME. Without names or options, it backs up what the schedule "
     "does, or else everything. If only some groups fail, the exit code is 8.",
     cli_backup_run},
    {"backup", "schedule", "TARGET [NAME...]", 1, CLI_ARGS_MAX, backup_schedule_options,
     "back up regularly, and expire old points",
     "Needs --every, --keep, and one of names, --label and --all. It replaces the target's "
     "schedule, and needs --yes if that would delete more restore points.",
     cli_backup_schedule},
    {"backup", "list", "TARGET", 1, 1, backup_list_options, "list restore points",
     "Shows them as the target's last job saw them.", cli_backup_list},
    {"backup", "verify", "TARGET", 1, 1, JOB_OPTIONS("POST backup-targets/{name}/verify"),
     "download a repository's data and check it", "The next backup uploads damaged data again.",
     cli_backup_verify},
    {"backup", "prune", "TARGET", 1, 1, JOB_OPTIONS("POST backup-targets/{name}/prune"),
     "free a target's space without making a restore point",
     "Deletes the points that the schedule no longer keeps, and what failed backups have uploaded.",
     cli_backup_prune},
    {"backup", "forget", "TARGET POINT", 2, 2, backup_forget_options, "delete one restore point",
     "Frees the data that no other point needs. A locked point is refused, unless it is damaged.",
     cli_backup_forget},
    {"backup", "browse", "TARGET [NAME [PATH]]", 1, 3,
     ROUTE_OPTIONS("GET backup-targets/{name}/contents"), "list what a restore point holds",
     "NAME is volume:NAME or bucket:NAME, and PATH a directory or prefix in it. In paths, a "
     "backslash is written \\\\, and any byte may be written \\xNN.",
     cli_backup_browse},
    {"backup", "find", "TARGET NAME [PATH]", 2, 3, NULL, "list the restore points that hold a name",
     "NAME is an image, volume:NAME or bucket:NAME, and PATH an exact path or key in it. The "
     "newest point comes first.",
     cli_backup_find},
    {"backup", "restore", "TARGET [NAME...]", 1, CLI_ARGS_MAX,
     JOB_OPTIONS("POST backup-targets/{name}/restore"),
     "restore a file, a bucket, images, volumes or everything",
     "NAME is an image, volume:NAME or bucket:NAME. With --path, a file or directory goes back "
     "into its volume, and objects into a new bucket. Nothing is overwritten, and nothing can be "
     "used before it is complete. Rights that this cluster may have removed since are left out, "
     "unless a NAME asks for them: user:NAME, key:ID, setting:NAME, access:IMAGE or "
     "access:volume:NAME.",
     cli_backup_restore},
    {"backup", "extract", "URL [NAME [FILE]]", 1, 3, backup_extract_options,
     "get an image, files or objects out of a backup, without a cluster",
     "URL is the repository: a directory, or s3://BUCKET/PREFIX. NAME is an image, volume:NAME or "
     "bucket:NAME. FILE is a new file or directory; - is standard output. An image is written raw "
     "and sparse. If anything is skipped, or --salvage finds lost data, the exit code is 8.",
     cli_backup_extract},
    {"backup", "read", "TARGET QUERY", 2, 2, NULL, "internal: answer a query about restore points",
     NULL, cli_backup_read},
    {"backup", "work", "JOB", 1, 1, backup_work_options,
     "internal: make one attempt at a backup job", NULL, cli_backup_work},
    {"backup", "try", "TARGET", 1, 1, NULL, "internal: try a backup target from this node", NULL,
     cli_backup_try},
    {"standby", "follow", "TARGET", 1, 1, JOB_OPTIONS("POST backup-targets/{name}/follow"),
     "keep restoring another cluster's newest point",
     "The data stays hidden until `standby promote`. Waits for the first point; `backup target "
     "show` "
     "has the lag.",
     cli_standby_follow},
    {"standby", "promote", "TARGET", 1, 1, JOB_OPTIONS("POST backup-targets/{name}/promote"),
     "publish the standby's data, so that this cluster takes over",
     "First fetches the newest point, if the repository answers; it needs neither that nor the "
     "other cluster. It also undoes `standby demote`.",
     cli_standby_promote},
    {"standby", "demote", "TARGET", 1, 1, standby_demote_options,
     "stop all writers, and make a final restore point",
     "What is backed up to TARGET becomes read-only, and its volumes and buckets stop. Needs "
     "--yes.",
     cli_standby_demote},
    {"client", "list", "[IMAGE]", 0, 1, NULL, "list clients that have images open",
     "Shows NBD and NVMe/TCP clients, mappings, vhost guests, libskerry programs and tools across "
     "all nodes, with their state and I/O totals; `skerry top` shows rates. Clients that no node "
     "reports have no counters.",
     cli_client_list},
    {"snapshot", "create", "IMAGE@SNAPSHOT...", 1, CLI_NAMES_MAX, ROUTE_OPTIONS("POST snapshots"),
     "snapshot images or volumes",
     "Works online. Several snapshots are taken atomically, and must share the name after the @. "
     "Name a volume as volume:NAME@SNAPSHOT. An image's snapshot is readable as the NBD export "
     "IMAGE@SNAPSHOT.",
     cli_snapshot_create},
    {"snapshot", "schedule", "IMAGE|volume:NAME", 1, 1, snapshot_schedule_options,
     "schedule periodic snapshots",
     "They are named like auto-2026-12-24T0600Z. Only the newest --keep are kept; manual snapshots "
     "and those of a removed schedule are never pruned. A change that deletes snapshots needs "
     "--yes.",
     cli_snapshot_schedule},
    {"snapshot", "list", "[IMAGE|volume:NAME]", 0, 1, ROUTE_OPTIONS("GET snapshots"),
     "list snapshots", NULL, cli_snapshot_list},
    {"snapshot", "show", "IMAGE@SNAPSHOT", 1, 1, ROUTE_OPTIONS("GET snapshots/{name}"),
     "show one snapshot", NULL, cli_snapshot_show},
    {"snapshot", "delete", "IMAGE@SNAPSHOT...", 1, CLI_NAMES_MAX, NULL, "delete snapshots",
     "Space that only they used is freed in the background.", cli_snapshot_delete},
    {"snapshot", "rollback", "IMAGE@SNAPSHOT", 1, 1, snapshot_rollback_options,
     "roll an image back to a snapshot",
     "Discards all later writes, disconnects clients and detaches NVMe hosts, so stop them first. "
     "Needs --yes.",
     cli_snapshot_rollback},
    {"volume", "create", "NAME", 1, 1, volume_create_options, "create a file system",
     "Volumes are thin-provisioned; --size reserves nothing. Allow mounts with `skerry export "
     "add`.",
     cli_volume_create},
    {"volume", "list", "", 0, 0, ROUTE_OPTIONS("GET volumes"), "list volumes", NULL,
     cli_volume_list},
    {"volume", "show", "NAME", 1, 1, NULL, "show a volume and its exports",
     "The owner is the node that manages its metadata; every node serves its files.",
     cli_volume_show},
    {"volume", "clone", "VOLUME@SNAPSHOT NAME", 2, 2, volume_clone_options,
     "create a copy-on-write clone of a volume snapshot",
     "A clone is instant, and uses no space until files change. Allow mounts with `skerry export "
     "add`.",
     cli_volume_clone},
    {"volume", "set", "NAME", 1, 1, volume_set_options,
     "change a volume's limits, labels or root directory",
     "Clients see the limits in `df`, and get \"No space left on device\" beyond them. A limit "
     "below what is in use deletes nothing.",
     cli_volume_set},
    {"volume", "rename", "NAME NEW-NAME", 2, 2, NULL, "rename a volume",
     "Existing mounts keep working; new mounts use the new name.", cli_volume_rename},
    {"volume", "move", "NAME NODE", 2, 2, NULL, "make another node the owner of a volume",
     "No data moves. Its clients pause briefly, and the new owner starts with an empty cache. "
     "Returns once that node serves the volume. The cluster does not even out owners for the next "
     "hour; to keep your choice for longer, turn off the setting volume.balance.",
     cli_volume_move},
    {"volume", "locks", "NAME", 1, 1, volume_locks_options,
     "list file locks, or break those of a dead host or process",
     "An NFSv3 client keeps its locks until it releases them or reboots. It is not told when they "
     "are broken. `find MOUNT -inum INODE` names a locked file.",
     cli_volume_locks},
    {"volume", "check", "NAME", 1, 1, NULL, "check a volume's metadata for consistency",
     "Runs online against a point-in-time view, and takes a few seconds per million files. Prints "
     "any inconsistencies and exits 1. Scrub checks file contents.",
     cli_volume_check},
    {"volume", "salvage", "NAME", 1, 1, volume_salvage_options,
     "rebuild a volume's damaged database from what is readable",
     "Lists the files, objects and settings that are lost, and keeps data that has lost its name. "
     "An intact volume is not changed. The volume's clients wait meanwhile, also for a dry run. If "
     "it is interrupted, run it again. Run it on a node, with about twice the database's size free "
     "in TMPDIR (default /var/tmp).",
     cli_volume_salvage},
    {"volume", "delete", "NAME", 1, 1, volume_delete_options,
     "delete a volume, its files and its exports", "Needs --yes.", cli_volume_delete},
    {"export", "add", "VOLUME NETWORK", 2, 2, export_add_options,
     "export a volume to a network over NFS",
     "NETWORK is an address, or a network such as 10.0.0.0/8 or fd00::/8. The most specific match "
     "applies. Adding a network again replaces its options, but --read-only, --squash all and "
     "--server-groups stay until you lift them.",
     cli_export_add},
    {"export", "list", "[VOLUME]", 0, 1, NULL, "list NFS exports", NULL, cli_export_list},
    {"export", "remove", "VOLUME NETWORK", 2, 2, NULL, "remove an NFS export",
     "Existing mounts lose access too.", cli_export_remove},
    {"s3", "key create", "USER", 1, 1, ROUTE_OPTIONS("POST s3-keys"),
     "create an S3 access key for a user",
     "Prints the key id, the secret (only this once) and usage examples. USER may be new or "
     "existing. The cluster's first key creates the volume `s3` for buckets. Give applications "
     "--preset objects-only.",
     cli_s3_key_create},
    {"s3", "key import", "USER FILE", 2, 2, s3_key_import_options,
     "import an S3 access key with its secret",
     "FILE, or - for standard input, is an AWS credentials file or CSV, lines that set "
     "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or JSON from aws iam, mc admin or "
     "radosgw-admin. A policy or expiry in it is kept, unless an option replaces it.",
     cli_s3_key_import},
    {"s3", "key list", "", 0, 0, NULL, "list S3 access keys", NULL, cli_s3_key_list},
    {"s3", "key show", "KEY", 1, 1, NULL, "show an S3 access key and its policy", NULL,
     cli_s3_key_show},
    {"s3", "key set", "KEY", 1, 1, ROUTE_OPTIONS("PATCH s3-keys/{name}"),
     "change an S3 access key's policy or expiry", "Its secret stays the same.", cli_run_route},
    {"s3", "key delete", "KEY", 1, 1, NULL, "delete an S3 access key",
     "The key stops working. Its user stays, with all its buckets and grants.", cli_s3_key_delete},
    {"s3", "user list", "", 0, 0, NULL, "list S3 users", "A user is created with its first key.",
     cli_s3_user_list},
    {"s3", "user show", "USER", 1, 1, NULL, "show an S3 user's keys and buckets", NULL,
     cli_s3_user_show},
    {"s3", "user delete", "USER", 1, 1, ROUTE_OPTIONS("DELETE s3-users/{name}"),
     "delete an S3 user and its keys",
     "The user must own no buckets. A later user of that name gets none of its objects or grants.",
     cli_run_route},
    {"s3", "user restore", "USER", 1, 1, ROUTE_OPTIONS("POST s3-users/{name}/restore"),
     "bring a deleted S3 user back, without its keys",
     "Use it when a rollback or a restore has brought back that user's buckets. USER is its name, "
     "or NAME~NUMBER as `bucket list` shows it.",
     cli_run_route},
    {"s3", "master-key", "", 0, 0, NULL, "export the master key of S3 encryption",
     "Prints the key that protects all SSE-S3 objects, in hexadecimal. Keep it secret. `ca rotate` "
     "replaces it; -o json also has the former keys.",
     cli_s3_master_key},
    {"bucket", "create", "NAME", 1, 1, ROUTE_OPTIONS("POST buckets"), "create an S3 bucket",
     "S3 clients can create buckets, too.", cli_bucket_create},
    {"bucket", "list", "", 0, 0, NULL, "list the buckets of all users", NULL, cli_bucket_list},
    {"bucket", "show", "NAME", 1, 1, NULL, "show a bucket's usage and settings", NULL,
     cli_bucket_show},
    {"bucket", "set", "NAME", 1, 1, bucket_set_options, "change a bucket's settings",
     "JSON is a file, or the text itself. The value `none` removes a setting. Versioning and "
     "object lock cannot be removed, and nobody can shorten compliance retention. A new rule that "
     "expires objects needs --yes, unless the bucket is empty.",
     cli_bucket_set},
    {"bucket", "delete", "NAME", 1, 1, bucket_delete_options, "delete a bucket",
     "Without --force it must have no objects. With it, a job deletes all versions and then the "
     "bucket, which takes no uploads meanwhile. The job waits for versions under object lock. "
     "Unfinished uploads are aborted.",
     cli_bucket_delete},
    {"map", NULL, "IMAGE[@SNAPSHOT]", 1, 1, map_options, "map an image as a local block device",
     "Prints the device, /dev/nbdN, also linked as /dev/skerry/IMAGE. A separate daemon talks to "
     "all nodes and depends on none, not even the local one, whose directory it only reads. If the "
     "daemon restarts, I/O waits for up to 10 minutes. Needs root, systemd and the kernel's nbd "
     "module.",
     cli_map},
    {"vhost", NULL, "IMAGE[@SNAPSHOT] SOCKET", 2, 2, vhost_options,
     "serve an image to a VM over vhost-user",
     "Serves QEMU's vhost-user-blk on a Unix socket until stopped. It bypasses NBD, and fails over "
     "between nodes by itself.",
     cli_vhost},
    {"unmap", NULL, "IMAGE|DEVICE|SOCKET", 1, 1, unmap_options, "remove a mapping",
     "Refuses if a file system, LVM or RAID holds the device, or its writes wait for space.",
     cli_unmap},
    {"maps", NULL, "", 0, 0, NULL, "list this host's mappings", NULL, cli_maps},
    {"mount", NULL, "IMAGE DIR", 2, 2, mount_options, "mount the file system on an image",
     "Maps the image if necessary.", cli_mount},
    {"unmount", NULL, "DIR", 1, 1, NULL, "unmount an image, and unmap it", NULL, cli_unmount},
    {"csi", "controller", "", 0, 0, csi_controller_options, "serve the CSI controller service",
     "Creates, attaches, expands and snapshots volumes for the Kubernetes sidecars. The Helm chart "
     "runs it.",
     cli_csi},
    {"csi", "node", "", 0, 0, csi_node_options, "serve the CSI node service on a worker",
     "Connects and mounts volumes for the kubelet, which finds a socket in its plugins_registry by "
     "itself. Needs root. Stopping it interrupts no I/O.",
     cli_csi},
    {"bench", NULL, "IMAGE...", 1, CLI_NAMES_MAX, bench_options, "benchmark images",
     "Talks directly to the OSDs, using the credentials in the node directory (--dir); that node "
     "need not be running. IMAGE may be a pattern such as 'vm-*'; I/O alternates between images. "
     "Write workloads need --yes. Exits 1 on an I/O or verification error.",
     cli_bench},
    {"recover", NULL, "[DISK...]", 0, CLI_ARGS_MAX, recover_options,
     "rebuild quorum from this node, or the cluster from its data disks",
     "Use it only if a majority of voters is permanently lost. Stop this node first. Without "
     "--yes, it only reports how current this node's state is. If no node directory is left, pass "
     "--key, this host's disks, and each other host's file from `skerry store scan`.",
     cli_recover},
    {"recovery-key", "create", "FILE", 1, 1, ROUTE_OPTIONS("POST recovery-key"),
     "create the key that recovers the cluster from its data disks",
     "From then on, every data disk keeps a sealed copy of the cluster's state. The cluster cannot "
     "show the key again, so keep FILE away from its hosts.",
     cli_recovery_key_create},
    {"recovery-key", "set", "FILE", 1, 1, ROUTE_OPTIONS("POST recovery-key"),
     "use an existing key as the recovery key",
     "FILE may be the key of a backup target, or another cluster's recovery key.",
     cli_recovery_key_set},
    {"recovery-key", "verify", "FILE", 1, 1, NULL, "check that a saved key is the recovery key",
     NULL, cli_recovery_key_verify},
    {"meta", "dump", "", 0, 0, NULL, "print the replicated cluster state as JSON, table by table",
     NULL, cli_meta_dump},
    {"store", "format", "PATH", 1, 1, store_format_options,
     "create an empty store without a cluster",
     "For tests, benchmarks and recovery; clusters use `skerry disk add`. Overwriting existing "
     "data needs --force.",
     cli_store_format},
    {"store", "set-log", "DISK SSD|self|none", 2, 2, unlock_options,
     "add, replace or remove a disk's log device",
     "Stop the node first. SSD is a partition of at least 128 MiB, or a directory, which disks can "
     "share. self needs a disk added with --log self. The old log device must be present so that "
     "it can be flushed; if it was renamed, pass its new name. Space beyond 128 MiB holds the "
     "disk's index, which moves back to the disk when that log device leaves.",
     cli_store_set_log},
    {"store", "rebuild", "DISK", 1, 1, unlock_options,
     "rewrite a disk's index and recount its space",
     "Stop the node first. Regains the space that a damaged index has cost, and moves the index to "
     "the log device if that has space for it. Reads the whole index twice, which can take days on "
     "a full HDD. It is safe to interrupt.",
     cli_store_rebuild},
    {"store", "check", "PATH", 1, 1, store_check_options, "check a disk offline",
     "Read-only. Checks the superblocks, the log, the index and the most recent writes. Exits 0 if "
     "the disk is sound, 1 if it is damaged, 2 if it is in use or not a store. Needs about as much "
     "memory as serving the disk.",
     cli_store_check},
    {"store", "dump", "PATH", 1, 1, store_dump_options, "dump a disk's metadata",
     "Read-only. Shows superblocks, log and objects by default. With -o json, prints one object "
     "per line, with numbers from 2^63 up as strings.",
     cli_store_dump},
    {"store", "verify", "PATH", 1, 1, unlock_options,
     "check a disk offline and verify all its data",
     "Read-only. Exits 1 on any damage. With -o json, lists the first 1000 bad blocks.",
     cli_store_verify},
    {"store", "export", "IMAGE DISK...", 2, CLI_ARGS_MAX, store_export_options,
     "extract an image from the disks of a stopped cluster",
     "Pass the directory of the node that ran last (--dir) and all surviving disks. Exits 8, with "
     "details, if data may be missing. Needs as much memory as serving those disks.",
     cli_store_export},
    {"store", "scan", "DISK...", 1, CLI_ARGS_MAX, store_scan_options,
     "describe this host's disks for a recovery on another host",
     "The file has each disk's sealed copy of the state, and a list of its images. It needs a "
     "key only for encrypted disks, and reads only the indexes. Scan files may be named as disks, "
     "to merge them.",
     cli_store_scan},
    {"version", NULL, "", 0, 0, NULL, "print the version",
     "A program that was built from a git checkout also names its commit, and says if the "
     "tree was modified.",
     cli_version},
    {"help", NULL, "[COMMAND [VERB]]", 0, 3, help_options, "list commands by task, or explain one",
     NULL, cli_help},
    {NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, NULL},
};
