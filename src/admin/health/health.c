#include "admin/health/health.h"

#include <strings.h>

#include "base/nearest.h"

const struct health_code health_codes[] = {
    {"NO_QUORUM", STATUS_ERROR,
     "The asked node sees no leader, or no majority of the voters stores changes (`VOTER_STUCK`). "
     "Nothing can be changed: no new client can begin to write, no "
     "image can be made. Clients that write already may go on for a while. What the node shows may "
     "be out of date; one that was started alone shows no state at all.",
     "A majority of the voters is down or cannot be reached, or a leader is being elected, which "
     "takes a second or two.",
     "Start the voters that the message names, or mend the network between them. If their "
     "addresses have changed, set `[net] contacts` in the node file. If a majority is "
     "lost for good, see `skerry help recover`."},
    {"PG_BLOCKED", STATUS_ERROR,
     "Some placement groups accept no writes and no reads, and clients that need them wait. A "
     "group that cannot replace a lost disk because the others are full serves reads, and refuses "
     "writes with \"no space left on device\".",
     "Fewer copies or shards are up than the pool's min_size asks for. Or enough are up, and the "
     "next "
     "primary "
     "is still being activated, which takes some seconds.",
     "Start the nodes that are down: `skerry osd list` shows them. If the message says that they "
     "are being activated, wait. If disks are lost for good, run `skerry osd remove OSD --lost`, "
     "which says what that would cost."},
    {"PG_IN_DOUBT", STATUS_ERROR,
     "Some placement groups serve nothing, because the disks that are up may lack acknowledged "
     "writes that a disk which is down may hold. They wait until it returns or you decide.",
     "A power cut tore a write, and too few disks are left to show that it was never acknowledged. "
     "Or a disk has lost writes: it corrupted them, or was restored from an old image.",
     "Bring back the disks that the message names, and nothing is lost. If you cannot, run "
     "`skerry pool accept-loss POOL --yes`, then check the file systems and databases in that "
     "pool."},
    {"FULL", STATUS_ERROR,
     "Disks refuse new data, and clients see \"no space left on device\". Reads, overwrites in "
     "place and "
     "deletes still work, so `writable` stays yes.",
     "More was written than the disks can hold, or disks are down and the others hold their "
     "copies.",
     "Delete images, files or objects, or add disks with `skerry disk add PATH`. Room comes back "
     "when what was deleted is gone: `skerry status` shows it under room."},
    {"NO_POOL", STATUS_WARN, "Nothing can be stored yet: the pool `default` is missing.",
     "Fewer hosts have a disk than the default pool keeps copies.",
     "Run `skerry disk add PATH` on more hosts. The pool is then made by itself."},
    {"NODE_DOWN", STATUS_WARN,
     "The leader does not hear from a node. After 30 s, another node takes over its vote, if there "
     "is one.",
     "The machine or the node's process is down, or the network between them is cut.",
     "Start the node: `systemctl start skerry` there. Its log says why it ended: `journalctl -u "
     "skerry`. If it is gone for good, run `skerry node remove NODE --lost`."},
    {"NODE_UNREACHABLE", STATUS_WARN,
     "A node is running, but others have been unable to connect to it for 10 s. Recovery and "
     "clients that need its disks may wait. The message names each link, with the address and "
     "port.",
     "A firewall drops incoming connections, a route is missing, or the node advertises an "
     "address that the others cannot reach.",
     "Allow TCP to that port from all nodes: for example `ufw allow 7400/tcp`, or `firewall-cmd "
     "--permanent --add-port=7400/tcp && firewall-cmd --reload`. On that host, `ss -ltn` shows "
     "where the node listens. No restart is needed."},
    {"LINK_MTU", STATUS_WARN,
     "Small packets get from one node to another, but packets as large as the sender's MTU are "
     "lost. Heartbeats pass while writes and recovery hang, and a running node may be shown as "
     "down.",
     "The hosts use jumbo frames, and a switch port, bond, VLAN or tunnel between them has a "
     "lower MTU. A node that appears in every link is the one behind that port.",
     "Raise the MTU on that device, or lower it on all hosts: `ip link set DEVICE mtu 1500`, and"
     " in their network configuration. `ping -M do -s 8972 HOST` tests an MTU of 9000."},
    {"NODE_DIR_FULL", STATUS_WARN,
     "The file system of a node directory has no free inodes, or less than a tenth of its space "
     "free (this threshold is at least 64 MiB and at most 2 GiB). Once it is full, the Raft log "
     "grows into a reserve of 24 to 64 MiB, enough for 6,000 to 16,000 changes. Then the node "
     "stops.",
     "Logs, or sparse files that are used as disks, share the file system.",
     "Free space there: `df -h /var/lib/skerry` and `df -i /var/lib/skerry` show what is left, "
     "and `journalctl --vacuum-size=200M` shrinks the journal. Never delete files in the node "
     "directory. Restart no node until space is free. The reserve refills by itself."},
    {"VOTER_STUCK", STATUS_WARN,
     "A node that has a vote runs, but has stored no change for 10 s. It does not count for the "
     "majority that changes need.",
     "The disk that holds its node directory hangs.",
     "Look at that disk (`dmesg`). Stop no other voter meanwhile. If you stop this node, another "
     "one takes over its vote, if there is one."},
    {"NODE_COPIED", STATUS_WARN,
     "Within the last day, a process said that it was one of the nodes, while that node ran or had "
     "been started since. It was refused, and harmed nothing. It has forgotten what the node voted "
     "for; if it took part, data could be lost.",
     "A node's directory was restored from a backup, or its virtual machine from a snapshot or a "
     "clone.",
     "Delete the copy at the address that the message names. If the node itself is gone, run "
     "`skerry node remove NODE --lost`, and let the host join again; its disks can stay. Then hide "
     "the message with `skerry health mute NODE_COPIED`."},
    {"WRITES_LOST", STATUS_WARN,
     "Within the last day, a host found that writes to an image with `--cache writeback` were "
     "answered from its memory and can no longer be made. Whoever wrote them believes in data that "
     "is not there, and gets an I/O error when it flushes. What was flushed before is safe. The "
     "message names the image, and the node; \"in a client\" means `skerry map`, `skerry vhost`, "
     "`skerry mount` or libskerry.",
     "While the writes were in memory, another client wrote to the image, or it was fenced, "
     "locked, shrunk, rolled back or made read-only. Or their file in `/dev/shm` was damaged. Or "
     "one was to a part of a block that no disk gives back.",
     "Restart the guest or program that wrote them, if it still runs, and check its file system. "
     "Then hide the message with `skerry health mute WRITES_LOST`."},
    {"DATA_UNREADABLE", STATUS_WARN,
     "Within the last day, a client or scrub met a block that no disk gave back. Who reads it "
     "gets an I/O error. The message names all images or volumes that share data with the "
     "damaged one.",
     "Every copy of the block's object is damaged, perhaps in different blocks; or more shards "
     "are than the code has of parity. Or the disks with good ones are down.",
     "Start what is down. Otherwise `skerry image export IMAGE - >/dev/null` names the first such "
     "block; with IMAGE@SNAPSHOT, that of a snapshot, which cannot be mended. Write all 4 KiB of "
     "it anew, from a backup. With a code K+M, write the aligned K times 16 KiB around it at "
     "once, and take from the backup only what cannot be read. In a volume, replace the file or "
     "object. Then hide the message with `skerry health mute DATA_UNREADABLE`; that also hides "
     "further damage to the same images."},
    {"DATA_DIFFERS", STATUS_WARN,
     "Within the last 15 days, scrub found an object whose copies or shards did not agree, and "
     "could not tell for sure which were right. Who reads it may get wrong data without an error. "
     "The message names all images or volumes that share data with the damaged one.",
     "A block was wrong before it got its checksum, as by faulty memory; or one of only two disks "
     "has lost a write. The nodes' logs have an error for each such object, with the disk if it is "
     "known.",
     "Check the data, and that of its snapshots, against a backup or checksums of your own. "
     "Restore it into a new image or volume: the message goes when the old ones are gone. Do so "
     "before `skerry pool convert` or `skerry image copy`, whose copies keep wrong data and not "
     "the warning. Test the hosts' memory. `skerry health mute DATA_DIFFERS --for 15d` hides the "
     "message, and further damage to the same images."},
    {"CLOCK_SKEW", STATUS_WARN,
     "Clocks of nodes are more than a second apart. A node that is 15 minutes off refuses S3 "
     "signatures, and files get wrong times from it. Data is safe: nodes wait by other clocks.",
     "A clock was never set, or the service that keeps it right has stopped.",
     "Set the clock of the node that the message names, and let chrony or systemd-timesyncd keep "
     "it "
     "right; `timedatectl` shows whether one does. The message compares with the clock in the "
     "middle: with two nodes, look at both."},
    {"OSD_DOWN", STATUS_WARN,
     "A disk is not being served. After 10 minutes (osd.out_after), its copies are made on other "
     "disks, if enough "
     "hosts have one.",
     "Its node is down, or the disk is missing, busy, or refused by its node.",
     "Start its node. If that runs, look for `DISK_REFUSED` in its own `skerry status`. If the "
     "disk is gone for good, run `skerry osd replace OSD PATH` where there is a new one, or "
     "`skerry osd remove OSD --lost`."},
    {"OSD_FAILED", STATUS_WARN,
     "A device reported an error on a write or flush. It is no longer used, not even after a "
     "restart.",
     "The device, its cable or its controller is broken.",
     "Put another disk in its place: `skerry osd replace OSD PATH`."},
    {"DISK_REFUSED", STATUS_WARN,
     "The asked node does not serve one of its disks; the message says why. Only this node says "
     "it.",
     "The disk is damaged, belongs to another cluster, was put back to an older state, or is used "
     "by another program.",
     "Read the node's log: `journalctl -u skerry`. Or stop the node and run `skerry store check "
     "PATH`."},
    {"OSD_SLOW", STATUS_WARN,
     "Disks of the asked node wait much longer for one OSD than for the others. It is left out "
     "where enough other copies remain, and used again after 30 s, or later each time it is slow "
     "again. Only a node that has such disks says it.",
     "The disk is about to fail, something else uses it, or the network to its node is slow.",
     "Look at the disk with `smartctl -a` and `iostat -x 1`. If it stays slow, put another "
     "one in its place: `skerry osd replace OSD PATH`."},
    {"CERTIFICATE_EXPIRED", STATUS_WARN,
     "The certificate that the asked node shows to HTTPS and NBD clients has expired, so they "
     "refuse "
     "to connect. Only this node says it.",
     "It was not renewed, the new files cannot be used (the node's log says why), or the node's "
     "clock is ahead.",
     "Replace the files that `[tls]` in the node file names, and try them with `skerry node "
     "--check "
     "FILE`. The node takes them when the next client connects."},
    {"NEARFULL", STATUS_WARN,
     "Disks are at least 85 % full. \"its log\": of single blocks, which the log of a disk holds.",
     "More was written, or disks are down and the others hold their copies.",
     "Add disks with `skerry disk add PATH`, or delete images, before they are full."},
    {"POOL_UNPLACED", STATUS_WARN,
     "A pool keeps its data on disks of one class, or with certain tags, and fewer hosts have one "
     "than it keeps copies. Copies that find no such disk stay where they are, or are missing.",
     "Disks were removed, or have got another class or other tags.",
     "Add such disks with `skerry disk add PATH`, mark others with `skerry osd set OSD --class "
     "WORD`, or change what the pool asks for: `skerry pool set POOL --class none`."},
    {"POOL_QUOTA", STATUS_WARN,
     "A pool holds at least 85 % of what its quota allows. When it is reached, clients see \"no "
     "space "
     "left on device\" for new data; reads, overwrites in place and deletes still work.",
     "More was written to the pool, or its quota was lowered.",
     "Delete images, files or objects in the pool, or raise its quota: `skerry pool set POOL "
     "--quota "
     "SIZE`."},
    {"DRAIN_STUCK", STATUS_WARN,
     "Disks are to be emptied (`skerry osd drain`, `skerry osd out`, `skerry node drain`), and "
     "there is no other place for what they have. It stays there, and clients go on. But if room "
     "is what "
     "lacks, as much moves as fits. While the trash holds images, moves leave a fifth of each disk "
     "free.",
     "Too few other hosts have a disk that the pool takes, or these have no room.",
     "Add disks, let the pool keep fewer copies, or use them again: `skerry osd in OSD`, `skerry "
     "node drain NODE --undo`."},
    {"NO_PARITY", STATUS_WARN,
     "Placement groups of an erasure-coded pool have just enough shards to be read. One more bad "
     "disk or block loses data.",
     "As many disks or nodes are down, or being filled again, as the code has shards of parity.",
     "Start what is down, or replace it. Stop nothing else meanwhile."},
    {"PG_DEGRADED", STATUS_WARN,
     "Placement groups lack a copy, or are making one. Clients do not notice it, but another "
     "failure may stop them.",
     "A disk or node is down, was replaced, or has just come back.",
     "Start what is down. Otherwise wait: `skerry status` says how much is left to copy."},
    {"PAUSED", STATUS_WARN,
     "Recovery, scrub or flatten is paused. Without recovery, lost copies are not made again, and "
     "the next "
     "failure may cost data; without scrub, damage is found late.",
     "Somebody ran `skerry jobs pause`; `skerry events` may say who.",
     "Run `skerry jobs resume` with the name of what is paused."},
    {"COPY_HELD_UP", STATUS_WARN,
     "A copy of an image that was left to the cluster has met an error. It is tried again within a "
     "minute, or when the copy that runs has ended.",
     "Its pool is full or at its quota, disks that it needs are down, or a snapshot that it needs "
     "was deleted.",
     "`skerry jobs` says why. Mend that, or give the copy up: `skerry jobs cancel NAME`."},
    {"JOB_STALLED", STATUS_WARN,
     "A background job makes no progress: a flatten or snapshot deletion for 23 s, a scheduled "
     "snapshot for 45 s, a pool conversion for 20 s (10 minutes if it is in the middle of an "
     "image, or was started without `--background`). Paused jobs do not count.",
     "Disks that it needs are down or full, or a block is unreadable. A conversion also waits "
     "for images that are in use, and stops if its command was interrupted.",
     "Resolve any other check first. `skerry jobs` says what a flatten or conversion waits for: "
     "stop that client, or run `skerry pool convert POOL --resume`. For a schedule, take a "
     "snapshot by hand: the error says why. If the wait is intended, run `skerry health mute "
     "JOB_STALLED`."},
    {"SNAPSHOTS_LATE", STATUS_WARN,
     "An image or volume has a schedule, and its next snapshot is overdue by a quarter of the "
     "period, or by five minutes if that is more.",
     "The cluster has as many snapshots as it can have, disks that the image needs are down, or it "
     "is being made smaller.",
     "Take one by hand: the error says why. `skerry trash purge` frees the snapshots of deleted "
     "images."},
    {"PG_MISPLACED", STATUS_WARN,
     "Placement groups have two copies on one host although other hosts have none, or two shards "
     "in one failure domain. If that fails, two are gone at once.",
     "A host was added or came back a short while ago, or a code has lost one of its hosts.",
     "Wait until a copy has moved. A code needs a failure domain for each shard."},
    {0},
};

const struct health_code *health_code_find(const char *name)
{
    for (const struct health_code *c = health_codes; c->name != NULL; c++) {
        if (strcasecmp(c->name, name) == 0)
            return c;
    }
    return NULL;
}

int health_code_unknown(const char *name, struct problem *p)
{
    struct nearest n = nearest_to(name);

    for (const struct health_code *c = health_codes; c->name != NULL; c++)
        nearest_try(&n, c->name);
    problem_set(p, PROBLEM_NOT_FOUND, "code_not_found", "there is no health code \"%.100s\"", name);
    problem_action(p, "%s%s%ssee all codes with skerry health explain",
                   n.word != NULL ? "did you mean " : "", n.word != NULL ? n.word : "",
                   n.word != NULL ? "? Otherwise, " : "");
    return -1;
}

void health_reference(FILE *out)
{
    fprintf(out,
            "# Health codes\n\n"
            "Printed by `skerry help --health`; `skerry health explain CODE` shows one of them.\n\n"
            "These are the checks that `skerry status` may list. A new, whole cluster lists none. "
            "Nodes and disks that\nhave a number but never started (after an interrupted `join` or "
            "`disk add`) are left out of all counts and\nchecks; `osd list` shows such a disk as "
            "\"never started\".\n\n"
            "`skerry health mute CODE --for 2h` hides one for a while, in the whole cluster. It "
            "then counts neither for\n`health`, nor for `status --check`, nor for the metric. If "
            "more is affected than when it was muted, it shows\nagain.\n");
    for (const struct health_code *c = health_codes; c->name != NULL; c++)
        fprintf(out, "\n## %s\n\n*%s.* %s\n\n- **Why it may be:** %s\n- **What to do:** %s\n",
                c->name, c->severity == STATUS_ERROR ? "Error" : "Warning", c->meaning, c->causes,
                c->action);
}
