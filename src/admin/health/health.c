#include "admin/health/health.h"

#include <strings.h>

#include "base/nearest.h"

const struct health_code health_codes[] = {
    {"NO_QUORUM", STATUS_ERROR,
     "This node sees no leader, or no majority of voters can commit changes (`VOTER_STUCK`). "
     "Metadata is frozen: no image can be created and no new client can start writing. Existing "
     "writers may continue for a while. This node's view may be stale, or empty if it started "
     "alone.",
     "A majority of voters is down or unreachable, or an election is in progress (a second or "
     "two).",
     "Start the listed voters, or repair the network between them. If their addresses changed, set "
     "`[net] contacts` in the node file. If the majority is permanently lost, see `skerry help "
     "recover`."},
    {"PG_BLOCKED", STATUS_ERROR,
     "Some placement groups serve no I/O, and their clients wait. A group with no space to replace "
     "a lost disk still serves reads, and fails writes with \"no space left on device\".",
     "Fewer than min_size replicas or shards are up, or a new primary is still activating (a few "
     "seconds).",
     "Bring back the disks that `skerry osd list` shows as down or locked, or wait if the groups "
     "are activating. "
     "For a permanently lost disk, `skerry osd remove OSD --lost` reports what would be lost. If "
     "space is lacking, add a disk, or delete an image or volume. Deleting files or objects takes "
     "writes: lower `--min-size` with `skerry pool set` until that is done."},
    {"PG_IN_DOUBT", STATUS_ERROR,
     "Some placement groups serve no I/O, because a down disk may hold acknowledged writes that "
     "the others lack. They wait for that disk or for your decision.",
     "A power cut tore a write, and too few disks are left to show that it was never acknowledged. "
     "Or a disk has lost writes: it corrupted them, or was restored from an old image.",
     "Bring back the listed disks, and nothing is lost. If you cannot, run `skerry pool "
     "accept-loss POOL --yes`, then check the file systems and databases in that pool."},
    {"OBJECTS_MISSING", STATUS_ERROR,
     "Some objects of an erasure-coded pool have fewer than K shards on the disks that are up, and "
     "requests for them wait. All other objects are served. The message names the images and "
     "volumes that read them, themselves or in a snapshot. The nodes' logs have the whole list, in "
     "the lines \"an object is missing\" and \"a clone shares missing objects\".",
     "They were written while one disk was away, and another disk went down before the first had "
     "caught up. A write that was in flight at that moment counts too.",
     "Bring back the disk that the advice names, and the objects are repaired. If it is dead, "
     "`skerry pool accept-loss POOL --yes` gives up only these objects: reading them then fails "
     "until they are overwritten, as for DATA_UNREADABLE."},
    {"FULL", STATUS_ERROR,
     "Disks are full, and new data fails with \"no space left on device\". Reads, in-place "
     "overwrites and deletes still work, so `writable` stays yes.",
     "Data has grown, or the data of failed disks was rebuilt on the rest.",
     "Delete data, or add space on each host that has a full disk, with `skerry disk add PATH` or "
     "`skerry osd grow`. If snapshots hold the data, delete "
     "them first. Space is freed in the background; "
     "`skerry status` shows what is pending."},
    {"NO_POOL", STATUS_WARN, "Nothing can be stored yet: the pool `default` is missing.",
     "Fewer hosts have a disk than the default pool has replicas.",
     "Run `skerry disk add PATH` on more hosts. The pool is then created automatically."},
    {"NODE_DOWN", STATUS_WARN,
     "A node has stopped responding to the leader. After 30 s a non-voting node, if any, takes "
     "over its vote.",
     "The host, the process or the network is down.",
     "On that host, run `systemctl start skerry`, and find the cause with `journalctl -u skerry`. "
     "If it is permanently lost, run `skerry node remove NODE --lost`. That gives up any data that "
     "only this node holds, so `skerry status` suggests it only when there is none."},
    {"VOTERS_CROWDED", STATUS_WARN,
     "One failure domain of a pool, such as a rack, holds so many voters that its loss would end "
     "quorum. Writes would then stop, although the data has replicas elsewhere.",
     "The nodes that are up are in fewer than three failure domains. Or the leader has not moved a "
     "vote yet: a node that has failed repeatedly gets none for up to 16 minutes.",
     "Start any node that is down, and finish any upgrade. With two failure domains, join a node "
     "in a third; it needs no disk. To accept the risk, mute this check."},
    {"LISTEN_FAILED", STATUS_WARN,
     "A node cannot open the port that `nbd.port`, `nvme.port`, `nfs.port` or `s3.port` asks for. "
     "Clients can still use the other nodes.",
     "Another program has the port, the port is below 1024 and the node lacks "
     "`CAP_NET_BIND_SERVICE`, or the node's advertised address is not one of its host's.",
     "Stop that program (`ss -ltnp` shows it), or choose another port with `skerry config set`. "
     "The node tries again every 2 s. To give one node another address, set the protocol's "
     "`listen` in its node file."},
    {"NVME_NO_PATH", STATUS_WARN,
     "An NVMe host has lost its last path to an image, so its I/O waits. Only nodes that have been "
     "running since then report this.",
     "All nodes that the host was connected to are down or were removed.",
     "Start one of them, or run `nvme connect-all` on the host with another node's address. If the "
     "host is gone too, run `skerry image detach IMAGE HOST`."},
    {"NVME_ONE_PATH", STATUS_WARN,
     "An NVMe host reaches an image through only one node. Its I/O would wait while that node is "
     "down. `skerry osd ok-to-stop NODE` lists all hosts that depend on a node.",
     "Its other nodes are down, were removed, or were down when it connected. Or the host does not "
     "use multipath, or only one node serves NVMe/TCP.",
     "Start the nodes, or run `nvme connect-all` on the host. Under OpenStack, set "
     "`volume_use_multipath` and live-migrate the instance. If one path is intended, mute this "
     "check."},
    {"NODE_UNREACHABLE", STATUS_WARN,
     "A node is running, but others have been unable to connect to it for 10 s. Recovery and "
     "clients that need its disks may wait. The message names each link, with the address and "
     "port.",
     "A firewall drops or resets new connections, a route is missing, or the node advertises an "
     "address that the others cannot reach.",
     "Allow TCP to that port from all nodes: for example `ufw allow 7400/tcp`, or `firewall-cmd "
     "--permanent --add-port=7400/tcp && firewall-cmd --reload`. On that host, `ss -ltn` shows "
     "where the node listens. No restart is needed."},
    {"LINK_MTU", STATUS_WARN,
     "Small packets get from one node to another, but packets as large as the sender's MTU are "
     "lost. Writes continue without the node behind that link, if enough replicas remain. Its own "
     "clients wait, and it may be shown as down.",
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
    {"NODE_MAY_DEADLOCK", STATUS_WARN,
     "A node's host uses the cluster through a mapped image, NVMe/TCP or NFS, and the node could "
     "not register as an I/O flusher. When memory runs low, the kernel and the node can wait for "
     "each other.",
     "The node was started without CAP_SYS_RESOURCE, or in a user namespace.",
     "Restart it with that capability: use the packaged systemd unit, or give its container "
     "`--user 0 --cap-add SYS_RESOURCE`. A rootless container cannot have it: move the clients to "
     "another host."},
    {"VOTER_STUCK", STATUS_WARN,
     "A voter is running but has been unable to persist changes for 10 s, so it does not count "
     "towards quorum.",
     "The disk under its node directory is hung.",
     "Check that disk (`dmesg`), and stop no other voter. If you stop this node, a non-voting "
     "node, if any, takes over its vote."},
    {"NODE_COPIED", STATUS_WARN,
     "In the last day, a duplicate or stale copy of a node tried to connect. It was rejected and "
     "did no harm. Admitting it could lose data, because it has forgotten the node's votes.",
     "A node directory was restored from a backup, or its VM was cloned or rolled back.",
     "Stop the copy at the listed address, and delete it only if the original runs. If the "
     "original is gone, run `skerry node remove NODE --lost` and rejoin the host with its disks, "
     "keeping any log devices in that directory. Then run `skerry health mute NODE_COPIED`."},
    {"SHARED_SECRET_ACCEPTED", STATUS_WARN,
     "The cluster's shared secret still admits a host without a listed key, so removing a node "
     "does not lock it out.",
     "An upgrade has given the nodes their keys. Mappings and libskerry programs that were started "
     "before it still need the secret.",
     "Start all nodes, restart or migrate those programs, and run `skerry host enforce`. It names "
     "the addresses that still use the secret."},
    {"NODE_TLS_OFF", STATUS_WARN,
     "These nodes check host keys when a connection opens, but then send plain data. Anyone who "
     "can intercept it can read it, or take the connection over.",
     "Their node files have `[net] tls = off`.",
     "Remove the line, and restart the nodes one by one. If their network is isolated, run `skerry "
     "health mute NODE_TLS_OFF`."},
    {"RDMA_UNUSED", STATUS_WARN,
     "These nodes use TCP, although their node files name an RDMA device.",
     "RDMA is not encrypted, so it runs only with `[net] tls = off`. Or the device, the right to "
     "open it, or libibverbs is missing.",
     "On an isolated network, set `tls = off` beside `rdma`, and restart the nodes one by one. To "
     "keep encryption, remove `rdma` instead. For the other causes, follow the message."},
    {"HISTORY_SPLIT", STATUS_WARN,
     "The listed nodes or clients have a cluster state from the other side of a `skerry recover`. "
     "Their connections are refused, so that the two states cannot mix, and their I/O waits.",
     "They kept running during the recovery, lost nodes have come back, or two nodes were "
     "recovered.",
     "Restart the nodes and mappings that have the old state: a node adopts the recovered one "
     "within 20 s, unless its side has had a quorum meanwhile. In that case, each side may have "
     "data that the other lacks. Choose one, and export what you need from the other. Then stop "
     "the other's nodes, run `skerry node remove NODE --lost` for each, and rejoin their hosts."},
    {"WRITES_LOST", STATUS_WARN,
     "In the last day, a host lost cached writes to an image with `--cache writeback`. The "
     "writer's next flush fails with an I/O error; data flushed earlier is safe. The message names "
     "the image and node; \"in a client\" means `skerry map`, `skerry vhost`, `skerry mount` or "
     "libskerry.",
     "While the writes were cached, the image was written by another client, fenced, locked, "
     "shrunk, rolled back or made read-only. Or the cache file in `/dev/shm` was corrupted, or a "
     "partial write hit an unreadable block.",
     "Restart the guest or program and check its file system. Then run `skerry health mute "
     "WRITES_LOST`; the next loss ends the mute."},
    {"DATA_UNREADABLE", STATUS_WARN,
     "In the last day, a client or scrub found a block that no disk could read. Reading it returns "
     "an I/O error. The message lists all images or volumes that share data with the damaged one.",
     "All replicas of the object are damaged, perhaps in different blocks, or more shards than "
     "parity can cover. Or the good disks are down.",
     "Start anything that is down. Otherwise find the first bad block with `skerry image export "
     "IMAGE - >/dev/null`, and rewrite all 4 KiB from a backup. This finds bad blocks in "
     "IMAGE@SNAPSHOT too, but snapshots cannot be repaired. In a K+M EC pool, rewrite the aligned "
     "K times 16 KiB in one write, taking only the unreadable part from the backup. In a volume, "
     "replace the file or object, or see VOLUME_DAMAGED. Then run `skerry health mute "
     "DATA_UNREADABLE`, which also hides "
     "further damage to the same images."},
    {"VOLUME_DAMAGED", STATUS_ERROR,
     "A volume's database has an unreadable or malformed page, or fails its check. Requests that "
     "need the page get I/O errors. If the database does not open, all requests wait.",
     "No disk could read a block (see DATA_UNREADABLE), or a salvage was interrupted.",
     "Start any disk that is down, and run `skerry volume check NAME`: the warning ends if it "
     "passes. Otherwise `skerry volume salvage NAME --dry-run` lists what is lost, and the same "
     "without `--dry-run` rebuilds the database from the rest."},
    {"INDEX_LOST", STATUS_WARN,
     "A damaged index page cannot be repaired, so its objects return I/O errors. Other objects are "
     "served. A returning disk whose replicas of them may be outdated is not recovered, which can "
     "leave the placement group degraded or blocked.",
     "The pool has one replica, the other replicas are down or out of sync, or all have lost the "
     "same page.",
     "Start anything that is down. Otherwise read all of the pool's images and volumes, and note "
     "those that fail. Then run "
     "`skerry pool accept-loss POOL --yes`. The objects then get a returning disk's older data, or "
     "read as never written. Restore those images from a backup."},
    {"DATA_DIFFERS", STATUS_WARN,
     "In the last 15 days, scrub found inconsistent replicas or shards and could not tell which "
     "were right. Reads may silently return wrong data. The message lists all images or volumes "
     "that share data with the damaged one.",
     "A block was corrupted before it was checksummed, for example by bad RAM, or one of only two "
     "disks lost a write. The nodes log each object, and the disk if known.",
     "Verify the data and its snapshots against a backup or your own checksums, and test the "
     "hosts' RAM. Restore into a new image or volume; deleting the old ones clears the warning. Do "
     "this before `skerry pool convert` or `skerry image copy`, which copy bad data without the "
     "warning. `skerry health mute DATA_DIFFERS --for 15d` also hides further damage to the same "
     "images."},
    {"CLOCK_SKEW", STATUS_WARN,
     "Node clocks differ by more than a second. File timestamps will be off, and at 15 minutes a "
     "node rejects S3 signatures. Data is safe: timeouts use monotonic clocks.",
     "Time synchronisation is not set up, or has stopped.",
     "Run chrony or systemd-timesyncd on the listed node, and check with `timedatectl`. Skew is "
     "measured from the median, so with two nodes check both."},
    {"OSD_DOWN", STATUS_WARN,
     "A disk is offline. After 10 minutes (osd.out_after), its data is rebuilt elsewhere if enough "
     "hosts remain.",
     "Its node is down, or the disk is missing, busy, locked, or refused by its node.",
     "If its node is down, start it. Otherwise `skerry osd list` on that node gives the reason. If "
     "the disk is dead, run `skerry osd replace OSD PATH` on the host with the new one."},
    {"OSD_FAILED", STATUS_WARN,
     "A device failed a write or flush. It stays out of service, even after a restart.",
     "The device, its cable or its controller is broken.",
     "Replace it: `skerry osd replace OSD PATH`."},
    {"DISK_REFUSED", STATUS_WARN,
     "This node rejected one of its disks; the message says why. Other nodes do not report this.",
     "The disk is damaged, belongs to another cluster, was restored from an old image, does not "
     "respond, "
     "is in use by another program, or was claimed by another node.",
     "Read the node's log: `journalctl -u skerry`. Or stop the node and run `skerry store check "
     "PATH`."},
    {"DISK_LOCKED", STATUS_WARN,
     "An encrypted disk is down because its node cannot unlock it. Its data is intact.",
     "Its key file is missing or has changed, or the node's `key_command` fails.",
     "Run `skerry osd list` on that node for the error, and restore the key. The node retries by "
     "itself, or at once with `skerry disk add PATH`."},
    {"DISK_KEY_LOST", STATUS_WARN,
     "An encrypted disk still runs, but its external key no longer opens it. It will be locked "
     "when its node restarts. `skerry osd ok-to-stop` and `skerry cluster stop` refuse, "
     "unless this code is muted.",
     "Its key file is missing or has changed, or the node's `key_command` fails. The node's log "
     "has the error.",
     "Do not restart the node. Restore the key, or provide a new one and run `skerry osd rewrap "
     "OSD KEY` on that node, which does not need the old key."},
    {"DISK_KEY_OLD", STATUS_WARN,
     "An encrypted disk still has the cluster's key from before `skerry ca rotate`, so a copy of a "
     "node directory from that time opens it.",
     "The disk has been down since the rotation.",
     "Bring the disk back, and its node rewraps it. If it will not return, remove its OSD, and "
     "erase or destroy the disk."},
    {"DISK_NOT_ENCRYPTED", STATUS_WARN,
     "The setting `disk.encrypt` is on, but some disks hold unencrypted data.",
     "They were added before the setting was turned on, or with `--no-encrypt`.",
     "Replace each with `skerry osd replace OSD PATH`, and erase the old disk. If they are meant "
     "to stay, turn the setting off, and add the other disks with `--encrypt`."},
    {"LOG_DEVICE_IN_RAM", STATUS_WARN,
     "A disk's log device is backed by RAM, so a reboot would make the disk unreadable. One such "
     "disk is named for each node.",
     "The log device was moved to a RAM disk or tmpfs.",
     "Do not reboot. Stop the node, run `skerry store set-log DISK LOG` with a partition or folder "
     "on an SSD, or with `none`, and start the node."},
    {"DISK_LOOP_SATURATED", STATUS_WARN,
     "An event loop that serves disks has used 90 % of a core for a minute, so its disks are "
     "slower than they could be. `skerry_disk_loop_saturated` names the loop.",
     "The load is more than one core can serve. Where cores are few, several disks share a loop.",
     "If the node has idle cores, raise `disk_loops` in its node file, and restart it. Otherwise "
     "give it more CPUs, or add nodes. If the loop has only one disk, add disks. If the speed is "
     "good enough, mute this check."},
    {"DISK_MEMORY_LOW", STATUS_WARN,
     "A disk's memory budget is below its fixed needs, which it takes anyway. Or, for five "
     "minutes, most of its I/O has waited for index reads, or objects in use have exceeded the "
     "budget.",
     "`disk.memory` is set too low, the host or container has little RAM for its disks, or the "
     "load is spread over more data than the budget covers.",
     "Raise it with `skerry config set disk.memory SIZE`, which needs no restart. With `auto`, add "
     "RAM and restart the node. If the speed is good enough, mute this check."},
    {"INDEX_DAMAGED", STATUS_WARN,
     "A page of a disk's index is unreadable. Its objects are repaired from other disks, and their "
     "I/O waits for that. If no disk has them, it fails with an I/O error.",
     "The disk has a bad sector, or something else has written to it. This check remains if the "
     "other replicas are down, or the pool has only one.",
     "Start any node that is down, and check the disk with `smartctl -a`. If no replica can repair "
     "it, follow INDEX_LOST."},
    {"DISK_NOT_MIGRATED", STATUS_WARN,
     "After an upgrade, a disk cannot migrate to the paged format. It works as before, but keeps "
     "its whole index in memory.",
     "It has so many small objects that their index pages would not fit.",
     "Delete data, add disks so that some of it moves away, or enlarge it with `skerry osd grow`. "
     "The migration resumes by itself."},
    {"INDEX_ON_HDD", STATUS_WARN,
     "An HDD of 2 TB or more keeps its index on itself. Once that outgrows `disk.memory`, each "
     "page read is a seek, and random writes can be over twenty times slower.",
     "The disk has no log device on an SSD, or one smaller than 0.1 % of the disk. Virtual disks "
     "are often mistaken for HDDs.",
     "Stop the node, run `skerry store set-log DISK LOG` with an SSD partition or file of 1 % of "
     "the disk's size, and start the node. If it is no HDD, run `skerry osd set OSD --class ssd`. "
     "For sequential loads, mute this check."},
    {"DEFRAG_BLOCKED", STATUS_WARN,
     "An SSD cannot defragment the objects that clients have found fragmented, so large reads of "
     "them stay slow. No data is at risk.",
     "The disk has too little free space, or clearing made no contiguous space of it. Or "
     "`disk.defrag_wear` has not sufficed for a day. The message says which.",
     "For space, delete data or add disks. Otherwise raise `disk.defrag_wear` if the drives' "
     "endurance allows. If large reads are fast enough, mute this check, or run `skerry config set "
     "disk.defrag_wear off`."},
    {"OSD_SLOW", STATUS_WARN,
     "One OSD responds much more slowly than its peers. It is bypassed for 30 s where enough "
     "replicas remain, and for longer each time it recurs. Only nodes that wait for it report "
     "this.",
     "The disk is failing or shared with another workload, or its network is slow.",
     "Check it with `smartctl -a` and `iostat -x 1`. If it stays slow, run `skerry osd replace OSD "
     "PATH`."},
    {"CERTIFICATE_EXPIRED", STATUS_WARN,
     "This node's HTTPS and NBD certificate has expired, so clients refuse to connect. Other nodes "
     "do not report this.",
     "It was not renewed, the new files cannot be used (the node's log says why), or the node's "
     "clock is ahead.",
     "Replace the files named under `[tls]` in the node file, and validate them with `skerry node "
     "--check FILE`. They are loaded on the next connection."},
    {"NEARFULL", STATUS_WARN,
     "Disks are at least 85 % full. \"its log\" means the disk's metadata log, which fills with "
     "scattered single blocks.",
     "Data has grown, or the data of failed disks was rebuilt on the rest.",
     "Add disks with `skerry disk add PATH`, or delete data."},
    {"POOL_UNPLACED", STATUS_WARN,
     "Too few failure domains or hosts have a disk of the class or tags that a pool requires. "
     "Replicas that cannot be "
     "placed stay where they are, or are missing.",
     "Disks were removed, or their class or tags changed.",
     "Add matching disks with `skerry disk add PATH`, reclassify some with `skerry osd set OSD "
     "--class WORD`, or relax the pool: `skerry pool set POOL --class none`."},
    {"POOL_NO_LEAD", STATUS_WARN,
     "A pool's `lead` matches no disk that may hold its data. The pool works, with its primaries "
     "on other disks.",
     "Those disks were drained, removed or down for long, or their location, class or tags "
     "changed.",
     "Add or bring back such a disk, or change the lead: `skerry pool set POOL --lead NAME`, or "
     "`--lead none`."},
    {"POOL_QUOTA", STATUS_WARN,
     "A pool has used at least 85 % of its quota. At the quota, new data fails with \"no space "
     "left on device\"; reads, in-place overwrites and deletes still work.",
     "Data has grown, or the quota was lowered.",
     "Delete data, or raise the quota: `skerry pool set POOL --quota SIZE`."},
    {"WRITES_WAITING", STATUS_WARN,
     "Writes to the listed images wait for space, so their guests stall. Nothing is lost while "
     "they keep running. This affects `skerry map --wait-for-space`, `skerry vhost`, Proxmox VE "
     "and OpenNebula.",
     "The pool is full or at its quota.",
     "Delete data, add a disk, or raise the quota: `skerry pool set POOL --quota SIZE`. The writes "
     "then resume by themselves."},
    {"WRITES_STRANDED", STATUS_WARN,
     "A host may still have unflushed write-back data of the listed images. Until that is "
     "resolved, they cannot be converted, imported into, deleted with `--if-unused`, or set to "
     "`--cache none`.",
     "Their writer was killed, or has been unresponsive for `session.timeout`.",
     "Restart the writer on that host: the warning ends with its first write. If the host has "
     "rebooted or is lost, run `skerry image fence IMAGE`, which discards the data."},
    {"MAPPED_TWICE", STATUS_WARN,
     "Several hosts have mapped the listed images read-write. The next one to write locks the "
     "present writer out, and may act on outdated data that it has cached.",
     "An image was not unmapped before it was mapped elsewhere, which `--writers turns` allows.",
     "Find the hosts with `skerry client list IMAGE`, and unmap it on all but one. `skerry image "
     "set IMAGE --writers one` refuses a second host."},
    {"VOLUME_QUOTA", STATUS_WARN,
     "A volume has used at least 85 % of its `--size` or `--max-files`. At the limit, clients get "
     "\"no space left on device\"; reads, overwrites and deletes still work. The message names "
     "each node's fullest volume.",
     "Data has grown, or the limit was lowered.",
     "Delete files, or raise the limit: `skerry volume set NAME --size SIZE`, or `--max-files N`. "
     "`skerry volume show NAME` shows the usage."},
    {"VOLUME_CACHE_LOW", STATUS_WARN,
     "A volume's database is larger than its share of the cache, and for five minutes "
     "(`health.volume_load`) its requests have kept reading pages from the disks. The message "
     "names each node's worst volume.",
     "The volume has many files or objects, or small ones, which the database holds. Or its owner "
     "has little RAM, or many other volumes.",
     "`skerry config set volume.cache PERCENT` needs no restart. The advice gives a value that "
     "holds the whole database; less is enough if only a part is in use. Otherwise give the volume "
     "a node with more RAM or fewer volumes: `skerry config set volume.balance off`, then `skerry "
     "volume move NAME NODE`. Or spread its data as for VOLUME_BUSY. If the speed is good enough, "
     "mute this check."},
    {"VOLUME_BUSY", STATUS_WARN,
     "One thread on one node runs a volume's database, and for five minutes (`health.volume_load`) "
     "128 or more requests have been waiting for it most of the time. More clients or gateways "
     "would not make it faster.",
     "Many clients change small files or objects in one volume. By default, all buckets are in one "
     "volume. Slow disks or a slow network lower the limit.",
     "Spread files over several volumes. For buckets, run `skerry config set s3.shards COUNT`, "
     "with one shard for each node, and spread the load over new buckets: existing ones do not "
     "move. `skerry bucket show NAME` names a bucket's volume. If the speed is good enough, mute "
     "this check."},
    {"VOLUME_IDS_LOW", STATUS_WARN,
     "A volume has used at least 75 % of its 2^36 IDs. Once they are gone, new files, and S3 "
     "uploads over 2 KiB, fail with \"no space\"; everything else still works.",
     "Each new file, upload or part takes an ID, and deleting it does not return the ID. Clones, "
     "restored backups and pool conversions keep the count.",
     "Copy the files to a new volume, and delete the old one. For buckets, add shards with `skerry "
     "config set s3.shards COUNT`, copy each bucket to a new one that `skerry bucket show` places "
     "in another volume, and delete the old one. The warning ends once the volume has no buckets. "
     "The metric `skerry_volume_ids_left` shows how long you have."},
    {"DRAIN_STUCK", STATUS_WARN,
     "A drain (`skerry osd drain`, `skerry osd out`, `skerry node drain`) has nowhere to put its "
     "data. What fits is moved; the rest stays and is still served. While the trash holds images, "
     "moves leave a fifth of each disk free.",
     "Too few other hosts have an eligible disk with free space.",
     "Add disks, reduce the pool's replicas, or cancel the drain: `skerry osd in OSD`, `skerry "
     "node drain NODE --undo`."},
    {"NO_PARITY", STATUS_WARN,
     "Erasure-coded placement groups have no redundancy left. One more bad disk or block loses "
     "data.",
     "As many disks or nodes are down or rebuilding as the pool has parity shards.",
     "Bring back or replace the disks that are down. Stop nothing else meanwhile."},
    {"PG_DEGRADED", STATUS_WARN,
     "Placement groups are missing or rebuilding a replica. I/O continues, but another failure may "
     "block it.",
     "A disk or node is down, was replaced, or has just come back.",
     "Start anything that is down, then wait. `skerry status` shows recovery progress."},
    {"PAUSED", STATUS_WARN,
     "A kind of background job is paused. Without recovery, the next failure may lose data; "
     "without scrub, corruption is found late.",
     "Somebody ran `skerry jobs pause`; `skerry events` may say who.",
     "Run `skerry jobs resume` with the name of what is paused."},
    {"LIFECYCLE_DAY_SHORT", STATUS_WARN,
     "A day of S3 lifecycle rules is shorter than a real one, so objects are deleted early.",
     "Somebody set `s3.lifecycle_day`, which is meant for test clusters.",
     "Run `skerry config unset s3.lifecycle_day`."},
    {"COPY_HELD_UP", STATUS_WARN,
     "A background image copy failed. It is retried within a minute, or after the current copy.",
     "Its pool is full or at its quota, disks are down, a source snapshot was deleted, or its pool "
     "has lost data.",
     "Fix the cause shown by `skerry jobs`, or run `skerry jobs cancel NAME`."},
    {"JOB_STALLED", STATUS_WARN,
     "A background job has made no progress for 20 s to 10 minutes, depending on its kind: a "
     "flatten, snapshot deletion, scheduled snapshot, pool conversion, image copy or move, CA "
     "rotation, S3 lifecycle pass, or a rebuild or rebalance that does not fit. Paused jobs do not "
     "count.",
     "Disks or nodes that it needs are down or full, or a block is unreadable. A conversion also "
     "waits for images that are in use, and stops if its command was interrupted. While the trash "
     "holds images, rebuilds and moves leave a fifth of each disk free.",
     "Resolve any other check first. `skerry jobs` says what each job waits for: start that node, "
     "stop that client, add disks, empty the trash, or run `skerry pool convert POOL --resume`. "
     "For a schedule, take a snapshot by hand: the error says why. If the wait is intended, run "
     "`skerry health mute JOB_STALLED`."},
    {"JOB_BEHIND", STATUS_WARN,
     "Merging a deleted snapshot takes longer than the interval of its image's schedule, and at "
     "least five minutes. Deleted snapshots pile up, and their space stays in use.",
     "With erasure coding, a merge copies the data. It yields to guests until the image has a "
     "second merge, and then slows them down.",
     "Take snapshots less often, or run `skerry jobs pause schedule` until `skerry jobs` shows no "
     "more merges."},
    {"SNAPSHOTS_LATE", STATUS_WARN,
     "A scheduled snapshot is overdue by a quarter of its interval, and at least five minutes.",
     "The cluster is at its snapshot limit, disks are down, the image is being shrunk, or "
     "schedules are paused.",
     "Take one by hand: the error says why. `skerry trash purge` frees the snapshots of deleted "
     "images."},
    {"BACKUP_LATE", STATUS_WARN,
     "A scheduled backup or verification has failed, has left out a group or unreadable blocks, or "
     "has not succeeded "
     "for two intervals (and at least five minutes beyond one).",
     "The target is unreachable or full, a directory is not mounted on the leader, a pool is down, "
     "runs take longer than their interval, backups are paused, or an image has lost the name or "
     "label by which it was scheduled.",
     "`skerry backup target show TARGET` has the last error. The cluster keeps trying; "
     "`skerry backup run TARGET` tries at once."},
    {"BACKUP_DAMAGED", STATUS_WARN,
     "Some restore points, or data that they need, are missing from their repository, or corrupt.",
     "The target has lost or altered files, somebody has deleted them, or the repository has gone "
     "back to an older copy.",
     "Check the target's storage, then `skerry backup run TARGET`: it uploads the damaged data "
     "again, so the new point is whole. The warning ends when the damaged points expire, when "
     "`skerry backup forget` deletes them, or when `skerry backup verify` finds their files intact "
     "again. `skerry backup restore --salvage` reads what is left of them."},
    {"BACKUP_REPLACED", STATUS_WARN,
     "A backup target holds another repository than when it was added, so its jobs fail.",
     "Another disk is mounted there, or the repository was deleted and created again.",
     "Put the old repository back, and run `skerry backup list TARGET --refresh`. To use the new "
     "one, remove the target and add it again."},
    {"BACKUP_NOT_PRUNED", STATUS_WARN,
     "A backup target has refused deletions that no lock explains, so expired points keep their "
     "space.",
     "Its key may not delete. In S3 that needs `s3:DeleteObject` and `s3:DeleteObjectVersion`.",
     "Give it a key that may with `skerry backup target set`, and run `skerry backup prune "
     "TARGET`. "
     "If the key is append-only on purpose, mute this warning, and do that from time to time."},
    {"BACKUP_TARGET_FLAWED", STATUS_WARN,
     "A voter has tried a backup target, and could not do all that backups and restores need.",
     "The key lacks a permission, as an append-only key does on purpose; the server lacks a "
     "feature; or a directory is not mounted on that voter, or closed to its user.",
     "`skerry backup target show TARGET` names each flaw, and what it needs. Voters try again "
     "within 16 minutes, or at once after `skerry backup target set TARGET`."},
    {"STANDBY_LATE", STATUS_WARN,
     "This cluster is a standby, and its last attempt to follow has failed, or any of its data is "
     "older "
     "than `--max-lag`.",
     "The other site makes no restore points or leaves an image out of them, the target is "
     "unreachable or damaged, or a pool is "
     "full or down.",
     "`skerry backup target show TARGET` has the lag, the stale images and the last error. If the "
     "other site is "
     "lost, `skerry standby promote TARGET`."},
    {"DEMOTED", STATUS_WARN,
     "Images are read-only and volumes are stopped, so that another site can take over.",
     "`skerry standby demote` was run.",
     "Make this cluster the standby of the other with `skerry standby follow TARGET`, or undo the "
     "demotion with `skerry standby promote TARGET`."},
    {"PG_MISPLACED", STATUS_WARN,
     "Placement groups have more replicas or shards in one failure domain than their pool's "
     "`per_domain`, which is usually 1, or two on one host. So one failure would take too many. "
     "The message says if some accept writes in fewer domains than `min_size`.",
     "The pool's failure domain was widened or its `per_domain` lowered, or a host recently "
     "joined, returned or was lost.",
     "Wait for rebalancing. Each replica or shard needs its own host, and a failure domain takes "
     "at most `per_domain` of them: add hosts if there are too few."},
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
    fprintf(out, "# Health codes\n\nGenerated by `skerry help --health`; `skerry health explain "
                 "CODE` shows one.\n\n`skerry status` reports these checks; a healthy cluster has "
                 "none. Nodes and disks that never started (after an\ninterrupted `join` or `disk "
                 "add`) are ignored; `osd list` shows such a disk as \"never started\".\n\n`skerry "
                 "health mute CODE --for 2h` excludes a check from `health`, `status --check` and "
                 "the health metric,\ncluster-wide. It reappears if the problem spreads.\n");
    for (const struct health_code *c = health_codes; c->name != NULL; c++)
        fprintf(out, "\n## %s\n\n*%s.* %s\n\n- **Likely causes:** %s\n- **What to do:** %s\n",
                c->name, c->severity == STATUS_ERROR ? "Error" : "Warning", c->meaning, c->causes,
                c->action);
}
