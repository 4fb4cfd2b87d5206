#include "cli/cli.h"

const struct cli_option cli_globals[] = {
    {"--admin", "PATH",
     "the admin socket of the node to ask (default: the one of --dir, then SKERRY_ADMIN, then the "
     "system's)"},
    {"--dir", "DIR",
     "the node directory (default /var/lib/skerry); commands that ask a node ask the one in DIR"},
    {"--connect", "URL",
     "ask a node of another machine: https://HOST:PORT, which is its [http] listen with `api = "
     "on`"},
    {"--token-file", "FILE", "for --connect: has the token that `skerry user create` printed"},
    {"--ca", "FILE",
     "for --connect: what `skerry ca show` prints there (default: the system's authorities)"},
    {"-o", "table|json", "output for people, or the API's JSON (default: SKERRY_OUTPUT, or table)"},
    {"--help", NULL, "show what the command does and which options it takes"},
    {"--version", NULL, "show the version, whatever the command"},
    {NULL, NULL, NULL},
};

#define SERVICE_OPTIONS                                                                   \
    {"--service", NULL, "start the node now and with the system, as the service skerry"}, \
    {                                                                                     \
        "--disk", "PATH", "with --service: give it this device or file as its first disk" \
    }

static const struct cli_option init_options[] = {
    {"--name", "NAME", "the node's name (default: the host name)"},
    {"--listen", "ADDR",
     "IP or IP:PORT for the other nodes, or `auto` if this machine has one address (default "
     "127.0.0.1:7400, which only this machine reaches)"},
    SERVICE_OPTIONS,
    {"--replicas", "N", "copies that the default pool keeps, each on another host (default 3)"},
    {NULL, NULL, NULL},
};

static const struct cli_option ca_rotate_options[] = {
    {"--overlap", "TIME",
     "HTTPS clients see the old one for so long, such as 7d, and can change in time; between nodes "
     "it ends at once (default: they see the new one at once)"},
    {NULL, NULL, NULL},
};

static const struct cli_option user_create_options[] = {
    {"--role", "ROLE",
     "what it may do: `metrics` (read metrics and status), `viewer` (look at everything), "
     "`operator` (also "
     "change what clients use, drain disks and nodes) or `admin`"},
    {"--for", "TIME",
     "the token ends after this time, such as 12h or 90d (default: it does not end)"},
    {"--pool", "POOL", "limit the token to images and volumes in this pool"},
    {"--prefix", "TEXT", "limit it to those whose names start with this"},
    {NULL, NULL, NULL},
};

static const struct cli_option join_options[] = {
    {"--token-file", "FILE", "read the token from this file"},
    {"--name", "NAME", "the node's name (default: the host name)"},
    {"--listen", "ADDR",
     "IP or IP:PORT for the other nodes (default: the address that this machine has there, and "
     "port "
     "7400)"},
    SERVICE_OPTIONS,
    {NULL, NULL, NULL},
};

static const struct cli_option node_options[] = {
    {"--config", "FILE", "the node file (default /etc/skerry/node.conf, if it exists)"},
    {"--check", "FILE",
     "only check this node file, with its certificates and keys, and print its values"},
    {"--listen", "ADDR", "IP:PORT for the other nodes (default: as given to init or join)"},
    {"--nbd", "ADDR",
     "where NBD clients connect: IP:PORT (default 127.0.0.1:10809), `unix:/PATH`, both separated "
     "by a comma, or `off`"},
    {"--nfs", "ADDR", "where NFS clients connect: IP:PORT (default 127.0.0.1:2049), or `off`"},
    {"--s3", "ADDR", "where S3 clients connect: IP:PORT (default 127.0.0.1:9000), or `off`"},
    {"--http", "ADDR", "IP:PORT for metrics and health checks (default 127.0.0.1:7480), or `off`"},
    {"--log", "LEVEL", "debug, info, warn or error (default: SKERRY_LOG, or info)"},
    {"--io", "uring|uv|auto",
     "auto: io_uring, or libuv if the system refuses io_uring (default auto)"},
    {NULL, NULL, NULL},
};

static const struct cli_option demo_options[] = {
    {"--nodes", "N", "number of nodes (default 3, at most 9)"},
    {"--size", "SIZE", "size of each node's sparse disk file (default 8G)"},
    {"--keep-data", NULL, "keep the directory when the demo ends"},
    {"--io", "uring|uv|auto", "the --io option of every node"},
    {NULL, NULL, NULL},
};

static const struct cli_option status_options[] = {
    {"--watch", NULL, "show it again every 2 s, until Ctrl-C"},
    {"--check", NULL,
     "for cron and Nagios: print one line if something is wrong, otherwise nothing, and exit 0: "
     "ok, "
     "1: warnings, 2: errors, or no node answers"},
    {NULL, NULL, NULL},
};

static const struct cli_option health_mute_options[] = {
    {"--for", "TIME", "how long, such as 90min, 2h or 7d (default 1d)"},
    {NULL, NULL, NULL},
};

static const struct cli_option events_options[] = {
    {"--last", "N", "how many to show (default 30)"},
    {NULL, NULL, NULL},
};

static const struct cli_option disk_add_options[] = {
    {"--size", "SIZE",
     "size of the file to create or enlarge (default: use an existing file or device whole)"},
    {"--log", "SSD|self",
     "for a rotating disk: answer its writes from 128 MiB of this partition, or of a new file in "
     "this folder; self: from the disk's own first 128 MiB"},
    {"--log-blocks", "N",
     "number of 4 KiB blocks for the disk's log, from 256 to a quarter of the disk (default: "
     "depends on the disk's size)"},
    {"--yes", NULL, "overwrite the data on the file or device"},
    {NULL, NULL, NULL},
};

#define POOL_OPTIONS                                                                              \
    {"--replicas", "N", "copies to keep, each in another failure domain (1 to 7)"},               \
        {"--min-size", "N",                                                                       \
         "copies that must be up for writes (default 2, with one copy 1; K+1 shards, with one "   \
         "parity K)"},                                                                            \
        {"--domain", "host|osd|N",                                                                \
         "what may have one copy at most: a host, a disk, or all nodes whose location "           \
         "has the same first N parts, such as hall-1/rack-2 (default host)"},                     \
        {"--class", "WORD", "keep data on disks of this class only; none: on all"},               \
        {"--tag", "WORDS", "keep data on disks with all of these tags only (a,b); none: on all"}, \
    {                                                                                             \
        "--quota", "SIZE", "take at most so much data, without copies; none: any"                 \
    }

static const struct cli_option osd_set_options[] = {
    {"--class", "hdd|ssd|nvme|WORD", "what kind of disk it is; auto: what the device says"},
    {"--tag", "WORDS", "its tags, separated by commas; none: it has none"},
    {NULL, NULL, NULL},
};

static const struct cli_option pool_create_options[] = {
    POOL_OPTIONS,
    {"--ec", "K+M",
     "in place of copies, K shards of data and M of parity, such as 2+1 or 4+2: any M may be lost "
     "(16+4 at most)"},
    {"--object-size", "SIZE",
     "so much of an image or file lies on the same disks: a power of two, 4K to 32M (default 128K, "
     "with --ec K times that; 4M suits rotating disks)"},
    {"--pgs", "N", "placement groups (default: by the number of disks)"},
    {NULL, NULL, NULL},
};

static const struct cli_option pool_convert_options[] = {
    {"--ec", "K+M", "to K shards of data and M of parity"},
    {"--replicas", "N", "to so many copies"},
    {"--flatten", NULL, "clones get all the data that they share now"},
    {"--background", NULL,
     "return at once: the cluster moves the images, each when it is not in use"},
    {"--resume", NULL, "go on with the conversion that is under way"},
    {"--unattended", NULL, "one turn of a conversion that is left to the cluster; nodes run this"},
    {"--dry-run", NULL, "only say what it would do, and how much room it needs"},
    {"--cancel", NULL, "give the conversion up: images that have moved already move back"},
    {NULL, NULL, NULL},
};

static const struct cli_option pool_set_options[] = {
    POOL_OPTIONS,
    {"--pgs", "N", "placement groups: twice as many as there are. No data moves for that"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_create_options[] = {
    {"--pool", "POOL", "the pool that keeps its data (default: default)"},
    {"--writers", "turns|one|many",
     "what if a second host comes. turns: it takes over when it writes (default); one: it is "
     "refused; "
     "many: both write, for cluster file systems"},
    {"--labels", "LABELS", "words such as team=web, separated by commas"},
    {"--exist-ok", NULL, "succeed if it already exists as requested"},
    {"--description", "TEXT", "what it is for"},
    {"--access", "read|write", "read: refuse all writes"},
    {"--closed", NULL, "only attached hosts can open it"},
    {"--allow", "RULES", "only these clients can open it, such as 10.0.0.0/8,key:backup=read"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_export_options[] = {
    {"--since", "SNAPSHOT", "only what has changed since then, as rbd export-diff writes it"},
    {"--diff", NULL, "the same of all that there is: for the first of a row of differences"},
    {"--manifest", "FILE", "record length and checksums in this file, for import to verify"},
    {"--yes", NULL, "overwrite the data on a device"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_import_options[] = {
    {"--diff", NULL, "what --since, --diff or rbd export-diff have written"},
    {"--manifest", "FILE", "verify the data, and the base of a diff, against this manifest"},
    {"--size", "SIZE", "make the image larger than its data; not for differences"},
    {"--pool", "POOL", "the pool that keeps the data of a new image (default: default)"},
    {"--raw", NULL, "take a file as it is, though it looks like QCOW2 or compressed"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_copy_options[] = {
    {"--pool", "POOL", "the pool that keeps the copy (default: default)"},
    {"--snapshots", NULL, "with its snapshots, or those up to SNAPSHOT"},
    {"--background", NULL, "return at once: the cluster copies the snapshot (see skerry jobs)"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_list_options[] = {
    {"--label", "LABEL", "only images with this label: team=web, or team for any value"},
    {"--prefix", "TEXT", "only images whose names start with this"},
    {"--pool", "POOL", "only those in this pool"},
    {"--limit", "N", "list one page of at most N, without the space used"},
    {"--after", "NAME", "start after this one, the last of the previous page"},
    {"--no-usage", NULL, "do not ask the disks how much space is used"},
    {"--hidden", NULL, "list deleted images and volumes that clones or snapshots still need"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_allow_options[] = {
    {"--read-only", NULL, "refuse writes"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_deny_options[] = {
    {"--forget", NULL, "only drop what was said of CLIENTS: other rules count for them again"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_set_options[] = {
    {"--writers", "turns|one|many",
     "what if a second host comes. turns: it takes over when it writes; one: it is refused; many: "
     "both "
     "write, for cluster file systems"},
    {"--access", "read|write", "read: refuse all writes, on every node"},
    {"--protect", "on|off", "refuse to delete, shrink or roll it back"},
    {"--cache", "writeback|none",
     "writeback: writes of clients on a node's own host are answered from its memory, and are "
     "durable when they are flushed"},
    {"--labels", "WORDS", "what you find it by, like team=web,env=test; empty: none"},
    {"--description", "TEXT", "what people should know of it; empty: none"},
    {"--iops", "N", "requests a second that clients may make; none: any"},
    {"--bandwidth", "SIZE", "bytes a second that clients may read and write; none: any"},
    {"--burst", "TIME",
     "what they may save up of these limits while they do less, such as 10s (default: none)"},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_create_options[] = {
    {"--size", "SIZE|none", "the most that its files may use"},
    {"--max-files", "N|none", "the most files and directories that it may hold"},
    {"--uid", "UID", "the owner of its root directory (default 0)"},
    {"--gid", "GID", "the group of its root directory (default 0)"},
    {"--mode", "OCTAL", "the permissions of its root directory (default 755)"},
    {"--pool", "POOL", "the pool that keeps its data (default: default)"},
    {"--buckets", NULL,
     "make it hold the S3 buckets instead of files; if there is no such volume, the first S3 key "
     "creates one, `s3`, in the default pool"},
    {"--labels", "LABELS", "words such as team=web, separated by commas"},
    {"--exist-ok", NULL, "succeed if it already exists as requested"},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_set_options[] = {
    {"--size", "SIZE|none", "the most that its files may use"},
    {"--max-files", "N|none", "the most files and directories that it may hold"},
    {"--uid", "UID", "the owner of its root directory"},
    {"--gid", "GID", "the group of its root directory"},
    {"--mode", "OCTAL", "the permissions of its root directory"},
    {"--labels", "A,B=C", "replace its labels"},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_locks_options[] = {
    {"--break", "HOST", "release all locks of this host name, address or client id"},
    {"--yes", NULL, "confirm that the host is off"},
    {NULL, NULL, NULL},
};

static const struct cli_option export_add_options[] = {
    {"--read-only", NULL, "refuse writes"},
    {"--squash", "none|root|all",
     "which users to treat as nobody: none, only root, or all (default root)"},
    {"--anon-uid", "UID", "the user that squashed users become (default 65534)"},
    {"--anon-gid", "GID", "their group (default 65534)"},
    {"--server-groups", NULL,
     "look up users' groups on the node, instead of using the 16 that a client can send"},
    {"--any-port", NULL,
     "also accept clients on ports above 1023, which programs without privileges can use"},
    {NULL, NULL, NULL},
};

static const struct cli_option s3_key_options[] = {
    {"--bucket", "NAMES", "limit it to these buckets, separated by commas; * matches any text"},
    {"--read-only", NULL, "limit it to reading and listing"},
    {NULL, NULL, NULL},
};

static const struct cli_option bucket_set_options[] = {
    {"--quota", "SIZE", "the most that all versions of its objects may take"},
    {"--max-objects", "N", "the most versions of objects that it may hold"},
    {"--versioning", "STATE", "enabled or suspended"},
    {"--object-lock", "LOCK", "on, or a default retention such as governance:30d or compliance:7y"},
    {"--encryption", "AES256", "encrypt new objects by default"},
    {"--acl", "ACL", "private or public-read"},
    {"--ownership", "RULE", "BucketOwnerEnforced, BucketOwnerPreferred or ObjectWriter"},
    {"--block-public", "on|off", "refuse and ignore public ACLs and policies"},
    {"--tags", "JSON", "its tags, as an object"},
    {"--policy", "JSON", "its bucket policy"},
    {"--lifecycle", "JSON", "its lifecycle rules, in the format of the AWS CLI"},
    {NULL, NULL, NULL},
};

static const struct cli_option bucket_create_options[] = {
    {"--user", "USER", "the user who owns it (default: the only user, if there is just one)"},
    {"--pool", "POOL",
     "where its data lies; the pool needs a shard (volume create s3/NAME --buckets)"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_resize_options[] = {
    {"--shrink", NULL, "the new size may be smaller: what is behind it is lost"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_unlock_options[] = {
    {"--force", NULL, "also if a host has it open: that one is cut off"},
    {NULL, NULL, NULL},
};

static const struct cli_option snapshot_schedule_options[] = {
    {"--every", "TIME", "how often, as 1h or 1d; none: no more"},
    {"--keep", "N", "how many of them to keep"},
    {NULL, NULL, NULL},
};

static const struct cli_option pool_accept_loss_options[] = {
    {"--yes", NULL, "confirm that acknowledged writes may be lost"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_delete_options[] = {
    {"--yes", NULL, "confirm that the data may be destroyed"},
    {"--now", NULL, "do not put it in the trash: free its room at once"},
    {"--any-order", NULL, "even if it has snapshots or clones: what clones need stays hidden"},
    {"--keep-snapshots", NULL, "like --any-order, but its snapshots stay and can be cloned"},
    {"--if-unused", NULL, "refuse if it is attached or open"},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_delete_options[] = {
    {"--yes", NULL, "confirm that the data may be destroyed"},
    {"--any-order", NULL, "even if it has snapshots or clones: what clones need stays hidden"},
    {"--keep-snapshots", NULL, "like --any-order, but its snapshots stay and can be cloned"},
    {"--if-unused", NULL, "refuse if it is exported"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_clone_options[] = {
    {"--live", NULL, "clone the source as it is now, without a snapshot, even if it is in use"},
    {"--size", "SIZE", "make it larger than its source"},
    {"--writers", "turns|one|many", "as for image create"},
    {"--labels", "LABELS", "words such as team=web, separated by commas"},
    {"--exist-ok", NULL, "succeed if it already exists as requested"},
    {"--description", "TEXT", "what it is for"},
    {"--access", "read|write", "read: refuse all writes"},
    {"--closed", NULL, "only attached hosts can open it"},
    {"--allow", "RULES", "only these clients can open it, such as 10.0.0.0/8,key:backup=read"},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_clone_options[] = {
    {"--size", "SIZE", "the most that its files may use (default: as its source)"},
    {"--live", NULL, "clone the source as it is now, without a snapshot, even if it is in use"},
    {"--labels", "LABELS", "words such as team=web, separated by commas"},
    {"--exist-ok", NULL, "succeed if it already exists as requested"},
    {NULL, NULL, NULL},
};

static const struct cli_option volume_list_options[] = {
    {"--label", "LABEL", "only volumes with this label"},
    {"--prefix", "TEXT", "only volumes whose names start with this"},
    {"--pool", "POOL", "only those in this pool"},
    {"--limit", "N", "list one page of at most N, without the space used"},
    {"--after", "NAME", "start after this one, the last of the previous page"},
    {NULL, NULL, NULL},
};

static const struct cli_option snapshot_list_options[] = {
    {"--label", "LABEL", "only those of images with this label"},
    {"--prefix", "TEXT", "only those of images whose names start with this"},
    {"--pool", "POOL", "only those in this pool"},
    {"--limit", "N", "list one page of at most N, without the space used"},
    {"--after", "REF", "start after this one, the last of the previous page"},
    {"--no-usage", NULL, "do not ask the disks how much space is used"},
    {NULL, NULL, NULL},
};

static const struct cli_option snapshot_create_options[] = {
    {"--exist-ok", NULL, "succeed if all of them already exist"},
    {NULL, NULL, NULL},
};

static const struct cli_option usage_options[] = {
    {"--no-usage", NULL, "do not ask the disks how much space is used"},
    {NULL, NULL, NULL},
};

static const struct cli_option trash_purge_options[] = {
    {"--all", NULL, "everything that is in the trash"},
    {"--yes", NULL, "confirm that the data may be destroyed"},
    {NULL, NULL, NULL},
};

static const struct cli_option yes_options[] = {
    {"--yes", NULL, "confirm that the data may be destroyed"},
    {NULL, NULL, NULL},
};

static const struct cli_option lost_options[] = {
    {"--lost", NULL, "it will not come back: go on without what only it had"},
    {"--yes", NULL, "confirm that data may be lost"},
    {NULL, NULL, NULL},
};

static const struct cli_option recover_options[] = {
    {"--yes", NULL, "confirm that the other voters are lost"},
    {NULL, NULL, NULL},
};

static const struct cli_option osd_drain_options[] = {
    {"--yes", NULL, "begin although there is no other place for its data yet"},
    {NULL, NULL, NULL},
};

static const struct cli_option osd_out_options[] = {
    {"--yes", NULL, "also if that fills the other disks"},
    {NULL, NULL, NULL},
};

static const struct cli_option node_drain_options[] = {
    {"--undo", NULL, "use the node again"},
    {"--yes", NULL, "begin although there is no other place for its data yet"},
    {NULL, NULL, NULL},
};

static const struct cli_option bench_options[] = {
    {"--pattern", "PATTERN", "read, write, randread, randwrite or randrw (default randread)"},
    {"--reads", "PERCENT", "share of reads in randrw (default 50)"},
    {"--size", "SIZE", "size of an operation (default 4K; with --fill 1M)"},
    {"--stride", "SIZE",
     "distance from the start of one operation to the start of the next (default: no gaps); with "
     "128K, each operation goes to an object of its own"},
    {"--depth", "N", "operations in flight, on all images together (default 1; with --fill 8)"},
    {"--time", "SECONDS", "stop after this time (default 10, unless --ops or --fill is given)"},
    {"--ops", "N", "stop after this number of operations"},
    {"--fill", NULL, "write every image once from beginning to end, then stop"},
    {"--verify", NULL, "stamp every block written, read it back, and check every block read"},
    {"--as-writer", NULL,
     "become the images' only writer first, as a virtual machine does, for near reads; "
     "whoever writes to them now is cut off"},
    {"--cpu-of", "PID,...", "count the CPU time of these processes too, for example of the nodes"},
    {"--yes", NULL, "overwrite the data in the images"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_attach_options[] = {
    {"--read-only", NULL, "let the host read only"},
    {"--shared", NULL, "join other read-write hosts, for a live migration"},
    {"--exclusive", NULL, "detach and fence all other hosts"},
    {NULL, NULL, NULL},
};

static const struct cli_option image_detach_options[] = {
    {"--all", NULL, "detach every host"},
    {NULL, NULL, NULL},
};

static const struct cli_option unmap_options[] = {
    {"--detach", NULL, "also detach the image from this host; safe to repeat"},
    {NULL, NULL, NULL},
};

static const struct cli_option map_options[] = {
    {"--attach", NULL, "attach the image to this host first; safe to repeat"},
    {"--shared", NULL, "with --attach: join other read-write hosts, for a live migration"},
    {"--exclusive", NULL, "with --attach: detach and fence all other hosts"},
    {"--read-only", NULL, "let nobody write to the device"},
    {"--persist", NULL, "map it again whenever this machine starts"},
    {"--socket", "PATH", "serve it at this unix socket, for QEMU, instead of as a device"},
    {"--vhost", NULL, "at the socket, serve a virtual machine, as `skerry vhost` does"},
    {"--foreground", NULL, "serve it until this command is stopped, without systemd"},
    {"--saved", NULL, "for the service: with --foreground, use the options that `map` has saved"},
    {NULL, NULL, NULL},
};

static const struct cli_option vhost_options[] = {
    {"--read-only", NULL, "let the virtual machine write nothing"},
    {"--persist", NULL, "serve it in the background, and again whenever this machine starts"},
    {NULL, NULL, NULL},
};

static const struct cli_option mount_options[] = {
    {"--mkfs", "ext4|xfs", "make this file system first, if the image holds nothing yet"},
    {"--read-only", NULL, "let nobody write to it"},
    {"--persist", NULL, "map the image again whenever this machine starts"},
    {NULL, NULL, NULL},
};

static const struct cli_option store_format_options[] = {
    {"--size", "SIZE", "size of the file to create (an existing file or device is used whole)"},
    {"--osd", "N", "the number of the OSD that the disk belongs to (required)"},
    {"--cluster", "UUID", "the cluster that the disk belongs to (default: a random UUID)"},
    {"--object-size", "SIZE",
     "the largest object to expect, which decides the size of the log (default 128K)"},
    {"--log-blocks", "N",
     "number of blocks for the log, from 256 to a quarter of the disk (default: depends on the "
     "disk's size)"},
    {"--force", NULL, "overwrite existing data"},
    {NULL, NULL, NULL},
};

static const struct cli_option store_dump_options[] = {
    {"--superblock", NULL, "show the copies of the superblock"},
    {"--ring", NULL, "show the log: its blocks and their records"},
    {"--from", "N", "with --ring: start at this block (default: the tail)"},
    {"--count", "N", "with --ring: show this number of blocks (default: up to the last one)"},
    {"--object", "IMAGE/OBJECT", "show one object, given by its numbers, and its records"},
    {"--objects", NULL, "list all objects, one per line"},
    {NULL, NULL, NULL},
};

static const struct cli_option store_export_options[] = {
    {"--output", "FILE", "the file to create, as a raw image with holes (required)"},
    {NULL, NULL, NULL},
};

static const struct cli_option token_create_options[] = {
    {"--for", "TIME", "how long it is good, such as 90min or 7d (default 1d)"},
    {NULL, NULL, NULL},
};

static const struct cli_option help_options[] = {
    {"--all", NULL, "list every command, and the options that all of them take"},
    {"--reference", NULL, "print every command as Markdown"},
    {"--metrics", NULL, "print every metric of a node as Markdown"},
    {"--health", NULL, "print every health code as Markdown"},
    {"--settings", NULL, "print every setting of the cluster as Markdown"},
    {"--completion", NULL, "print what completes commands in bash"},
    {NULL, NULL, NULL},
};

const struct cli_command cli_commands[] = {
    {"demo", NULL, "", 0, 0, demo_options, "run a whole cluster on this machine",
     "Starts N nodes on loopback, with sparse files as disks and without root. Prints commands to "
     "try, and stops all nodes on Ctrl-C. The file demo.json in its directory says where "
     "everything is and how to start each node by hand; the demo never restarts a node that died.",
     cli_demo},
    {"init", NULL, "", 0, 0, init_options,
     "create a new cluster with this node as its first member",
     "Writes the node directory. Other nodes join with tokens of `skerry token create`, or with "
     "the one that this prints unless it starts a service: that has the cluster's secret and does "
     "not end, so keep it like a password. No node has to run for this; start this one with "
     "`skerry node`.",
     cli_init},
    {"join", NULL, "[-|TOKEN]", 0, 1, join_options, "add this node to a cluster",
     "Asks a node named in the token for a node number, then writes the node directory. Start the "
     "node with `skerry node`. With `-`, the token is read from standard input. Prefer that or "
     "--token-file to TOKEN: every user of a machine can see its command lines, and anybody who "
     "has the token can join.",
     cli_join},
    {"node", NULL, "", 0, 0, node_options, "run the node in the foreground",
     "SIGTERM or SIGINT stops it in order, within 10 s; a second signal stops it at once.",
     cli_node},
    {"status", NULL, "", 0, 0, status_options,
     "show whether the cluster is writable and survives another failure",
     "What is wrong comes first, and what to do. Without --check, it exits 0 if a node answered, "
     "whatever the health is. Scripts should read `health`, `writable` and `checks` from the "
     "output "
     "of -o json.",
     cli_status},
    {"health", NULL, "", 0, 0, NULL, "list what is wrong, and what to do about it", NULL,
     cli_health},
    {"health", "explain", "[CODE]", 0, 1, NULL, "explain a health code",
     "Says what it means, why it may be, and what to do. No node has to run for this. Without "
     "CODE, "
     "it lists all codes.",
     cli_health_explain},
    {"health", "mute", "CODE", 1, 1, health_mute_options, "hide a health code for a while",
     "For the whole cluster. It then counts neither for the health, nor for `status --check`, nor "
     "for the metric. If more disks or nodes are affected than now, it shows again; if none are, "
     "it "
     "stays muted whatever comes.",
     cli_health_mute},
    {"health", "unmute", "CODE", 1, 1, NULL, "show a health code again", NULL, cli_health_unmute},
    {"config", "list", "", 0, 0, NULL, "show the settings of the cluster",
     "They hold for all nodes, and change without a restart.", cli_config_list},
    {"config", "get", "NAME", 1, 1, NULL, "print what a setting is",
     "On standard output comes the value alone. Nodes that have another one are named on standard "
     "error.",
     cli_config_get},
    {"config", "set", "NAME VALUE", 2, 2, NULL, "change a setting of the cluster",
     "On all nodes, within a second. Nodes that do not follow are named: their node file may say "
     "something else, or their program may be too old.",
     cli_config_set},
    {"config", "unset", "NAME", 1, 1, NULL, "bring a setting back to its default", NULL,
     cli_config_unset},
    {"config", "explain", "[NAME]", 0, 1, NULL, "explain a setting",
     "Says what it does, what it takes, and its default. No node has to run for this.",
     cli_config_explain},
    {"df", NULL, "", 0, 0, NULL, "show how much is stored in each pool, and how much is left",
     "STORED and LEFT are what clients see; ON DISKS counts every copy. Pools share disks, so what "
     "one of them takes is missing from the others.",
     cli_df},
    {"events", NULL, "", 0, 0, events_options, "show what happened lately",
     "The newest comes last: disks and nodes that were down, problems that came and went, and who "
     "changed what. The cluster keeps the last 500, and as many about images, volumes, snapshots "
     "and buckets. Times are in UTC.",
     cli_events},
    {"jobs", NULL, "", 0, 0, NULL, "show what goes on in the background",
     "Copies that are made, disks and nodes that are emptied, clones that are flattened, images "
     "that are copied, deleted "
     "data, scrub: how far they are, "
     "and how long they take at the present rate.",
     cli_jobs},
    {"top", NULL, "", 0, 0, NULL, "show which clients, images and disks are busiest",
     "On a terminal again every 2 s, until Ctrl-C, otherwise once. Images are block devices: what "
     "NFS "
     "and S3 do is under CLIENTS. US is the mean time of an operation in microseconds. With -o "
     "json, "
     "it prints what was counted since the nodes started.",
     cli_top},
    {"debug", "ops", "", 0, 0, NULL, "show what slow operations of clients wait for",
     "Those that are under way on any node, and those that took longer than the setting ops.slow "
     "lately, the longest "
     "first: how long each waited for its turn at the object, and how long each disk took.",
     cli_debug_ops},
    {"jobs", "pause", "recovery|scrub|flatten", 1, 1, NULL,
     "hold up work in the background in the whole cluster",
     "Recovery is all copying to other disks, also when disks or nodes are emptied; only what "
     "clients cannot go on without is copied all the same. Flatten is what `skerry image flatten` "
     "began. `skerry health` reminds of what is paused.",
     cli_jobs_pause},
    {"jobs", "resume", "recovery|scrub|flatten", 1, 1, NULL, "let paused work go on", NULL,
     cli_jobs_resume},
    {"support-bundle", NULL, "[FILE]", 0, 1, NULL,
     "put what helps to find a fault into one archive",
     "A tar file with the state and settings of the cluster, and the metrics and last log lines of "
     "each node that answers; also if some are down. It has names and addresses, but no keys, "
     "tokens or stored data. By default it is skerry-support-TIME.tar in the current folder.",
     cli_support_bundle},
    {"jobs", "cancel", "NAME", 1, 1, NULL,
     "stop emptying a disk or node, flattening a clone, or copying an image",
     "A clone keeps the copies that it has got. They take room until it is deleted. What there is "
     "of a copy is deleted. NAME is the first word of its line in `skerry jobs`.",
     cli_jobs_cancel},
    {"jobs", "run", "NAME", 1, 1, NULL,
     "one turn of a copy that is left to the cluster; nodes run this", NULL, cli_jobs_run},
    {"token", "create", "", 0, 0, token_create_options, "make a token with which one node can join",
     "`skerry token create | ssh HOST skerry join -` passes it on without showing it. It needs no "
     "running node here.",
     cli_token_create},
    {"token", "revoke", "TOKEN", 1, 1, NULL, "let nobody join with this token any more",
     "For tokens of `token create` that have not been used.", cli_token_revoke},
    {"token", "show", "", 0, 0, NULL, "print the join token that never ends",
     "It has the secret of the cluster itself: anybody who has it can join at any time, and it "
     "cannot "
     "be revoked. Use `token create`, unless many nodes are to join with one token.",
     cli_token_show},
    {"user", "create", "NAME", 1, 1, user_create_options,
     "let somebody use the admin API over HTTPS",
     "Prints his token, which is never shown again. It is needed with --connect, and for what else "
     "asks a node "
     "whose `[http] api` is on. On the node itself, root needs none.",
     cli_user_create},
    {"user", "list", "", 0, 0, NULL, "list the users of the admin API", NULL, cli_user_list},
    {"user", "delete", "NAME", 1, 1, NULL, "end the token of a user at once", NULL,
     cli_user_delete},
    {"ca", "show", "", 0, 0, NULL, "print the certificate of the cluster's authority",
     "For clients that use HTTPS: `skerry ca show > skerry.pem`, then for example "
     "`aws --ca-bundle skerry.pem`. All nodes print the same authority. The certificate is no "
     "secret.",
     cli_ca_show},
    {"ca", "rotate", "", 0, 0, ca_rotate_options,
     "replace the certificates of all nodes, without a stop",
     "After a node was removed or its directory may have been stolen: what is in there gets nobody "
     "in any more. "
     "Waits until all nodes have changed; one that is down, or has joined and was never started, "
     "has "
     "to be started or removed first. Nobody can join meanwhile. HTTPS clients need what "
     "`skerry ca show` prints then, and tokens to join that were made before end.",
     cli_ca_rotate},
    {"disk", "list", "", 0, 0, NULL, "list the block devices of this node's machine",
     "Says which are free to become data disks, and why the others are not. `disk add` takes what "
     "is free without --yes.",
     cli_disk_list},
    {"disk", "add", "PATH", 1, 1, disk_add_options,
     "turn a device or file into a data disk of this node",
     "All space of a file is reserved at once. A file or device that holds data is refused without "
     "--yes. A disk that already belongs to this cluster comes back as the OSD it was, also if it "
     "was down in this node.",
     cli_disk_add},
    {"node", "list", "", 0, 0, NULL, "list the nodes of the cluster", NULL, cli_node_list},
    {"node", "drain", "NODE", 1, 1, node_drain_options, "empty a node that is to leave the cluster",
     "Its data moves to other disks, and its volumes to other nodes. It keeps its vote while there "
     "are not three others. Waits until the others can go on without it; if you interrupt it, the "
     "cluster goes on.",
     cli_node_drain},
    {"node", "remove", "NODE", 1, 1, lost_options, "take a node and its disks out of the cluster",
     "Drain it first, or say --lost if it is dead and will not come back. Another host can then "
     "join "
     "under its name.",
     cli_node_remove},
    {"node", "rename", "NODE NAME", 2, 2, NULL, "give a node another name", NULL, cli_node_rename},
    {"osd", "list", "", 0, 0, NULL, "list the data disks (OSDs) of the cluster", NULL,
     cli_osd_list},
    {"osd", "ok-to-stop", "NAME...", 1, CLI_NAMES_MAX, NULL,
     "ask whether OSDs or nodes can stop without stopping clients",
     "Counts all of them together: name each OSD, or node, that will be down at the same time. "
     "Exits "
     "1 if the answer is no.",
     cli_osd_ok_to_stop},
    {"osd", "drain", "OSD", 1, 1, osd_drain_options,
     "move all data of an OSD to other disks, and wait",
     "If you interrupt it, the cluster goes on.", cli_osd_drain},
    {"osd", "out", "OSD", 1, 1, osd_out_options,
     "move all data of an OSD to other disks, in the background", NULL, cli_osd_out},
    {"osd", "in", "OSD", 1, 1, NULL, "give an OSD the data for its size again", NULL, cli_osd_in},
    {"osd", "reweight", "OSD PERCENT", 2, 2, NULL, "give an OSD less data than its size asks for",
     NULL, cli_osd_reweight},
    {"osd", "set", "OSD", 1, 1, osd_set_options,
     "give an OSD a class or tags, for pools to choose by",
     "A disk has the class that its device says: hdd if it rotates, nvme, or ssd. Pools that ask "
     "for "
     "a class or tags (`skerry pool set`) move their data to disks that have them.",
     cli_osd_set},
    {"osd", "replace", "OSD PATH", 2, 2, disk_add_options,
     "put a new disk in the place of a dead or leaving one",
     "Run it on the node that has the new disk. Adds that as `disk add` does, with the class and "
     "tags "
     "of the old one, waits until it has the data, then removes the old OSD. If you interrupt it "
     "once it copies, the cluster goes on: run it again, or remove the old OSD later.",
     cli_osd_replace},
    {"osd", "remove", "OSD", 1, 1, lost_options, "take an OSD out of the cluster",
     "Drain it first, or say --lost if the disk is dead and will not come back. The contents of "
     "the "
     "disk stay as they are.",
     cli_osd_remove},
    {"pool", "create", "NAME", 1, 1, pool_create_options, "create a pool",
     "Images, volumes and buckets of a pool are kept in its number of copies, or erasure-coded. "
     "The pool `default` is made by itself.",
     cli_pool_create},
    {"pool", "set", "NAME", 1, 1, pool_set_options,
     "change how many copies a pool keeps, and where",
     "Clients go on meanwhile. A higher --min-size counts once every placement group has as many "
     "copies. A pool with few placement groups for its disks doubles them by itself, and with "
     "--pgs at once, up to the setting pool.groups_max.",
     cli_pool_set},
    {"pool", "convert", "NAME", 1, 1, pool_convert_options,
     "change a pool from copies to a code, back, or to another code",
     "Its images and volumes move to a new pool with their snapshots and settings, and that pool "
     "takes the name. Volumes stay in use. An image that is in use is copied, but only moves once "
     "its clients have stopped (exit code 8). The same command goes on where it stopped. Images "
     "in the trash cannot be converted. Runs on a node.",
     cli_pool_convert},
    {"pool", "delete", "NAME", 1, 1, NULL, "delete a pool that has no images and volumes", NULL,
     cli_pool_delete},
    {"pool", "accept-loss", "NAME", 1, 1, pool_accept_loss_options,
     "let placement groups in doubt go on without the disks they wait for",
     "For PG_IN_DOUBT, when those disks cannot be brought back. Writes that only they hold are "
     "lost, "
     "even if they return later. It applies only to the groups that are in doubt now.",
     cli_pool_accept_loss},
    {"pool", "list", "", 0, 0, NULL, "list the pools", NULL, cli_pool_list},
    {"pool", "show", "NAME", 1, 1, NULL, "show one pool and what its numbers mean", NULL,
     cli_pool_show},
    {"image", "create", "NAME SIZE", 2, 2, image_create_options, "create a block device",
     "Images are thin: space is only used once it is written.", cli_image_create},
    {"image", "list", "", 0, 0, image_list_options, "list the images", NULL, cli_image_list},
    {"image", "show", "NAME", 1, 1, usage_options, "show one image", NULL, cli_image_show},
    {"image", "set", "NAME", 1, 1, image_set_options, "change the settings of an image",
     "An image has one writer: when another host, or a client of another node, begins to write, "
     "the connections of the previous writer are closed. Images with a cluster file system (GFS2, "
     "OCFS2, shared LVM, VMFS) need --writers many.",
     cli_image_set},
    {"image", "allow", "IMAGE CLIENTS", 2, 2, image_allow_options,
     "let certain clients open an image, and nobody else",
     "CLIENTS is a network such as 10.0.0.0/8, an address, key:NAME for a client that shows this "
     "key "
     "(see `keys` of [nbd] in skerry.conf), or all. A key counts before an address, and the "
     "smallest "
     "network before larger ones. An image without rules is for everybody.",
     cli_image_allow},
    {"image", "deny", "IMAGE CLIENTS", 2, 2, image_deny_options,
     "keep certain clients from opening an image",
     "Those that have it open are disconnected. Clients that no rule means cannot open it either: "
     "allow them with `skerry image allow IMAGE all`.",
     cli_image_deny},
    {"image", "attach", "NAME [HOST]", 1, 2, image_attach_options,
     "let a host use an image, and close it to others",
     "HOST is a node's name or an IP address; the default is the node that is asked. A second "
     "read-write host needs --shared or --exclusive. Safe to repeat.",
     cli_image_attach},
    {"image", "detach", "NAME [HOST]", 1, 2, image_detach_options,
     "take an image away from a host, and fence that host",
     "Once this succeeds, the host writes nothing more, even if it is frozen and wakes up later. "
     "Other hosts are not disturbed, and the image stays closed. Safe to repeat.",
     cli_image_detach},
    {"image", "attachments", "NAME", 1, 1, NULL, "list the hosts that an image is attached to",
     NULL, cli_image_attachments},
    {"image", "close", "NAME", 1, 1, NULL, "close an image to all but its attached hosts",
     "Clients on other hosts are cut off.", cli_image_close},
    {"image", "open", "NAME", 1, 1, NULL, "let hosts use a closed image without an attachment",
     "Refused while the image is attached.", cli_image_open},
    {"image", "lock", "NAME HOST", 2, 2, NULL, "let only one host open an image",
     "HOST is the IP address that its clients come from. Others are refused until `skerry image "
     "unlock`. Who has the image open already goes on. With --writers one, images are locked and "
     "unlocked by themselves.",
     cli_image_lock},
    {"image", "unlock", "NAME", 1, 1, image_unlock_options, "let other hosts open an image again",
     "With --writers one, it is refused while a host has the image open. With --force, whoever "
     "has it open is cut off, and nothing it wrote is under way when the command ends. It may "
     "connect again: stop its host first.",
     cli_image_unlock},
    {"image", "fence", "NAME", 1, 1, NULL, "cut off all clients that have an image open",
     "Every client that has the image open gets errors from then on, and when the command ends, "
     "none of its writes is still on the way. A client that reconnects may continue: stop a host, "
     "or cut it off, before you fence its images and start their work elsewhere.",
     cli_image_fence},
    {"image", "resize", "NAME SIZE", 2, 2, image_resize_options, "change the size of an image",
     "NBD clients see the new size when they connect again; mapped devices and vhost, at once. "
     "With --shrink, what is behind the new end is "
     "lost, and clients that write are cut off: make the file system in it smaller first.",
     cli_image_resize},
    {"image", "rename", "NAME NEW-NAME", 2, 2, NULL, "give an image another name",
     "Clients that have it open go on, and mappings follow it. NBD clients reconnect by name, "
     "unless they use its ref (id:N) as the export name.",
     cli_image_rename},
    {"image", "clone", "IMAGE@SNAPSHOT NAME", 2, 2, image_clone_options,
     "make an image that begins with a snapshot",
     "It takes no time, and no space until it is written to.", cli_image_clone},
    {"image", "flatten", "IMAGE|volume:NAME", 1, 1, NULL,
     "give a clone all its data, so that its original can be deleted",
     "It is copied in the background, while clients use the clone: see `skerry jobs`. Then the "
     "clone "
     "takes as much room as an image that shares nothing. `skerry jobs cancel IMAGE` gives it up.",
     cli_image_flatten},
    {"image", "export", "IMAGE[@SNAPSHOT] FILE", 2, 2, image_export_options,
     "write an image to a file, a device or a pipe",
     "As a raw image; - is standard output. Only what is there is read, and a new file has holes "
     "for the rest. Export a snapshot: an image that is written to meanwhile is a mixture. Runs "
     "on a node.",
     cli_image_export},
    {"image", "import", "FILE NAME", 2, 2, image_import_options,
     "make an image from a file, a device or a pipe",
     "From a raw image; - is standard input. Holes and zeros take no space. Until all is there, "
     "the image is called NAME.unready. With --diff, a difference to a snapshot changes the image "
     "that has this snapshot. Runs on a node.",
     cli_image_import},
    {"image", "copy", "IMAGE[@SNAPSHOT] NAME", 2, 2, image_copy_options,
     "copy an image, also to another pool",
     "Unlike a clone, a copy shares nothing with the original. Copy a snapshot: an image that is "
     "written to meanwhile is a mixture. Rules, limits and other settings are not copied: "
     "everybody can open the copy. Runs on a node.",
     cli_image_copy},
    {"image", "delete", "NAME", 1, 1, image_delete_options, "delete an image and its data",
     "Its clients are cut off, and its name is free at once. The image and its snapshots stay in "
     "the "
     "trash for a while (setting trash.keep), or until their room is needed. Refused without "
     "--yes, "
     "and with --now also while it has snapshots.",
     cli_image_delete},
    {"trash", "list", "", 0, 0, NULL, "list the deleted images that you can have back", NULL,
     cli_trash_list},
    {"trash", "restore", "NAME [NEW-NAME]", 1, 2, NULL, "have a deleted image back",
     "Its snapshots come with it. NAME is the name that it had, or its number (id:7 if 7 is a name "
     "too). If several had the "
     "name, the one that was "
     "deleted last is meant. Clients have to connect again.",
     cli_trash_restore},
    {"trash", "purge", "[NAME...]", 0, CLI_NAMES_MAX, trash_purge_options,
     "delete images in the trash for good, which frees their room", "Refused without --yes.",
     cli_trash_purge},
    {"client", "list", "[IMAGE]", 0, 1, NULL, "show who has images open",
     "Over NBD, on all nodes: from where, since when, whether it writes, and what it has read and "
     "written. `skerry top` shows rates. While a node does not answer, its own clients are "
     "missing, and "
     "of virtual machines on its host, only those that write are shown, without figures.",
     cli_client_list},
    {"snapshot", "create", "IMAGE@SNAPSHOT...", 1, CLI_NAMES_MAX, snapshot_create_options,
     "keep images and volumes as they are at this moment",
     "Clients go on writing. With several, each needs the same name behind the @, and all are "
     "taken "
     "at one moment. A snapshot of an image can be read as the NBD export IMAGE@SNAPSHOT. A volume "
     "is "
     "named as volume:NAME@SNAPSHOT.",
     cli_snapshot_create},
    {"snapshot", "schedule", "IMAGE|volume:NAME", 1, 1, snapshot_schedule_options,
     "take snapshots of an image or a volume by themselves",
     "They are named by their time, as auto-2026-12-24T0600Z. Those that are more than --keep are "
     "deleted; snapshots that you made never are.",
     cli_snapshot_schedule},
    {"snapshot", "list", "[IMAGE|volume:NAME]", 0, 1, snapshot_list_options, "list the snapshots",
     NULL, cli_snapshot_list},
    {"snapshot", "show", "IMAGE@SNAPSHOT", 1, 1, usage_options, "show one snapshot", NULL,
     cli_snapshot_show},
    {"snapshot", "delete", "IMAGE@SNAPSHOT...", 1, CLI_NAMES_MAX, NULL, "delete snapshots",
     "The image and its other snapshots stay as they are. Space that only these used is freed "
     "in "
     "the background.",
     cli_snapshot_delete},
    {"snapshot", "rollback", "IMAGE@SNAPSHOT", 1, 1, yes_options,
     "make an image what it was when the snapshot was taken",
     "What was written since is lost, and clients that have the image open are cut off: stop them "
     "first. Refused without --yes.",
     cli_snapshot_rollback},
    {"volume", "create", "NAME", 1, 1, volume_create_options, "create a file system",
     "Space is used as files are written; --size reserves none. Nobody can mount it before "
     "`skerry export add`.",
     cli_volume_create},
    {"volume", "list", "", 0, 0, volume_list_options, "list the volumes", NULL, cli_volume_list},
    {"volume", "show", "NAME", 1, 1, NULL, "show one volume and who may mount it",
     "Its owner is the node that keeps its names and attributes; every node serves its files.",
     cli_volume_show},
    {"volume", "clone", "VOLUME@SNAPSHOT NAME", 2, 2, volume_clone_options,
     "make a volume that begins with a snapshot",
     "It takes no time, and no space until files change. Nobody can mount it before `skerry export "
     "add`.",
     cli_volume_clone},
    {"volume", "set", "NAME", 1, 1, volume_set_options,
     "change a volume's limits, labels or root directory",
     "Clients see the limits in `df`, and get \"No space left on device\" beyond them. A limit "
     "below what is in use deletes nothing.",
     cli_volume_set},
    {"volume", "rename", "NAME NEW-NAME", 2, 2, NULL, "rename a volume",
     "Existing mounts keep working; new mounts use the new name.", cli_volume_rename},
    {"volume", "locks", "NAME", 1, 1, volume_locks_options,
     "list file locks, or break those of a dead host",
     "An NFSv3 client keeps its locks until it releases them or reboots. It is not told when they "
     "are broken. `find MOUNT -inum INODE` names a locked file.",
     cli_volume_locks},
    {"volume", "check", "NAME", 1, 1, NULL, "check that the metadata of a volume is consistent",
     "The volume's owner reads every name and the attributes of every file as of one moment, while "
     "clients go on: a few seconds for a million files. Prints what is inconsistent, and then "
     "exits 1. "
     "The contents of files are checked by scrub instead.",
     cli_volume_check},
    {"volume", "delete", "NAME", 1, 1, volume_delete_options,
     "delete a volume, its files and its exports", "Refused without --yes.", cli_volume_delete},
    {"export", "add", "VOLUME NETWORK", 2, 2, export_add_options,
     "let a network mount a volume over NFS",
     "NETWORK is a network such as 10.0.0.0/8 or fd00::/8, or a single address. If a client "
     "belongs to several, the smallest one counts. Adding the same network again replaces its "
     "options.",
     cli_export_add},
    {"export", "list", "[VOLUME]", 0, 1, NULL, "list the networks that may mount volumes", NULL,
     cli_export_list},
    {"export", "remove", "VOLUME NETWORK", 2, 2, NULL, "stop a network from mounting a volume",
     "Clients that have mounted the volume already lose access, too.", cli_export_remove},
    {"s3", "key create", "USER", 1, 1, s3_key_options, "create an S3 access key for a user",
     "Prints the access key id, its secret, and how to use them. The secret is never shown again. "
     "USER may be new, or have keys already. The first key of a cluster creates the volume `s3`, "
     "which holds the buckets.",
     cli_s3_key_create},
    {"s3", "key list", "", 0, 0, NULL, "list the S3 keys, their users, and when they were created",
     NULL, cli_s3_key_list},
    {"s3", "key delete", "KEY", 1, 1, NULL, "delete an S3 access key",
     "Requests signed with it are refused from then on. The user keeps all buckets and objects.",
     cli_s3_key_delete},
    {"s3", "master-key", "", 0, 0, NULL, "export the master key of S3 encryption",
     "Prints the key that protects all SSE-S3 objects, in hexadecimal. Keep it secret.",
     cli_s3_master_key},
    {"bucket", "create", "NAME", 1, 1, bucket_create_options, "create an S3 bucket",
     "S3 clients can create buckets, too.", cli_bucket_create},
    {"bucket", "list", "", 0, 0, NULL, "list the buckets of all users", NULL, cli_bucket_list},
    {"bucket", "show", "NAME", 1, 1, NULL, "show a bucket's usage and settings", NULL,
     cli_bucket_show},
    {"bucket", "set", "NAME", 1, 1, bucket_set_options, "change a bucket's settings",
     "JSON is a file, or the text itself. The value `none` removes a setting. Versioning and "
     "object lock cannot be removed, and nobody can shorten compliance retention.",
     cli_bucket_set},
    {"bucket", "delete", "NAME", 1, 1, NULL, "delete an empty bucket",
     "Refused while it has objects. Unfinished uploads are aborted.", cli_bucket_delete},
    {"map", NULL, "IMAGE[@SNAPSHOT]", 1, 1, map_options, "make an image a device of this machine",
     "Prints which: /dev/nbdN, with the link /dev/skerry/IMAGE. "
     "A process of its own serves it and speaks to all nodes, so that "
     "none "
     "is missed: neither another one nor the one of this machine, whose directory it only reads. "
     "While that process is restarted, the device waits for it, for up to 10 minutes. As root, "
     "with "
     "systemd and a kernel that has an NBD client.",
     cli_map},
    {"vhost", NULL, "IMAGE[@SNAPSHOT] SOCKET", 2, 2, vhost_options,
     "make an image a disk of a virtual machine",
     "Serves it at this unix socket until the command is stopped. QEMU's vhost-user-blk reads and "
     "writes it there, faster than over NBD. Speaks to all nodes, so that none is missed.",
     cli_vhost},
    {"unmap", NULL, "IMAGE|DEVICE|SOCKET", 1, 1, unmap_options, "end what `map` has begun",
     "Refuses if a file system is mounted on the device.", cli_unmap},
    {"maps", NULL, "", 0, 0, NULL, "list the images that are mapped on this machine", NULL,
     cli_maps},
    {"mount", NULL, "IMAGE DIR", 2, 2, mount_options, "mount the file system on an image",
     "Maps the image if necessary.", cli_mount},
    {"unmount", NULL, "DIR", 1, 1, NULL, "unmount an image, and unmap it", NULL, cli_unmount},
    {"bench", NULL, "IMAGE...", 1, CLI_NAMES_MAX, bench_options, "measure how fast images are",
     "Talks to the OSDs directly, as a gateway does. It reads the cluster's secret and addresses "
     "from the node directory (--dir); that node does not have to run. IMAGE may be a pattern such "
     "as 'vm-*'; several images take turns. Anything that writes is refused without --yes. Exits 1 "
     "if an operation failed or a block had the wrong contents.",
     cli_bench},
    {"recover", NULL, "", 0, 0, recover_options,
     "let this node go on alone when most voters are lost for good",
     "For when a majority of the voters will never start again, so that the cluster accepts no "
     "changes. "
     "No node may run in the directory. Without --yes, it only says how much this node knows.",
     cli_recover},
    {"meta", "dump", "", 0, 0, NULL, "print the replicated cluster state as JSON, table by table",
     NULL, cli_meta_dump},
    {"store", "format", "PATH", 1, 1, store_format_options,
     "create an empty store without a cluster",
     "For tests, benchmarks and recovery; to give a cluster a disk, use `skerry disk add`. A file "
     "or device that holds data is refused without --force.",
     cli_store_format},
    {"store", "set-log", "DISK SSD|self|none", 2, 2, NULL,
     "give a disk a log device, another one, or none",
     "Stop its node first. SSD is a partition of 128 MiB or more, or a folder, which several disks "
     "can share. self is only for a disk that was added with --log self. "
     "What the old log device holds is written to the disk, so it must still be there; if it has "
     "another name now, "
     "give that one.",
     cli_store_set_log},
    {"store", "check", "PATH", 1, 1, NULL, "check whether a node would serve a disk",
     "Reads the superblocks, the log, and the data that was being written at the end; writes "
     "nothing. Exits 0 if a node would serve the disk, 1 if it is damaged, 2 if it is not a store "
     "or is in use. Needs as much memory as a node that serves the disk.",
     cli_store_check},
    {"store", "dump", "PATH", 1, 1, store_dump_options, "show the contents of a disk",
     "Writes nothing. Without options, it shows superblocks, log and objects. With -o json, it "
     "prints one object per line, with numbers from 2^63 up as strings.",
     cli_store_dump},
    {"store", "verify", "PATH", 1, 1, NULL, "check a disk, then read and verify all of its data",
     "Writes nothing. Exits 1 if a block is bad or the check finds damage. With -o json, it lists "
     "the first 1000 bad blocks.",
     cli_store_verify},
    {"store", "export", "IMAGE DISK...", 2, CLI_ARGS_MAX, store_export_options,
     "read an image from the disks of a cluster that does not run",
     "Takes names and places from a node directory (--dir), and the data from the disks, without "
     "any node. Take the directory of the node that ran last, and name the disks of all hosts that "
     "are left. Exits 8 if something may be missing, and says what. Needs as much memory as the "
     "nodes that served these disks.",
     cli_store_export},
    {"version", NULL, "", 0, 0, NULL, "print the version", NULL, cli_version},
    {"help", NULL, "[COMMAND [VERB]]", 0, 3, help_options, "list commands by task, or explain one",
     NULL, cli_help},
    {NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, NULL},
};
