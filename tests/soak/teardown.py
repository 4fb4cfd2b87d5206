"""The end of a run: everything is verified and deleted, and then space, memory and descriptors must come back."""

import collections
import contextlib
import os
import re
from pathlib import Path

from admin import Refused
from space import MIB
from workloads.buckets import Bucket
from workloads.images import purge_trash

IDLE_GAUGES = r"skerry_((?:nbd|nvme|nfs|s3)_(?:connections|memory_bytes|paths)|\w+_in_flight|volume_requests_waiting)(?:{.*})? (\S+)"
BUCKET_DATABASE = 6 * MIB
LOG_DEVICE_RING = 128 * MIB

# `mapped` is mostly the buffer pools, which stay resident once touched: up to 64 MiB for each of three gateways.
Usage = collections.namedtuple("Usage", "heap mapped loops descriptors links")
GROWTH_PER_NODE = Usage(96 * MIB, 192 * MIB, 0, 4, 128)
GROWTH_PER_DISK = Usage(16 * MIB, 16 * MIB, 1, 6, 32)
SPARE_LOOP = Usage(0, 0, 0, 2, 0)  # a removed disk's, which the node's next disk takes over


def descriptors_of(pid):
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            yield os.readlink(descriptor)


def memory_of(pid):
    """Resident bytes in malloc's heaps, which it maps without reserving swap (nr), and in other mappings."""
    mappings = re.findall(r"(.*)\nSize:(?s:.*?)\nAnonymous: *(\d+)(?s:.*?)\nVmFlags:(.*)", Path(f"/proc/{pid}/smaps").read_text())
    heap = sum(int(size) for title, size, flags in mappings if "[heap]" in title or "nr" in flags.split())
    return heap << 10, (sum(int(size) for _, size, _ in mappings) - heap) << 10


def usage_of(pid):
    """`links` are the connections between nodes, which are opened on demand. `descriptors` are all others."""
    process, targets = Path(f"/proc/{pid}"), list(descriptors_of(pid))
    rows = [line.split() for table in process.glob("net/tcp*") for line in table.read_text().splitlines()[1:]]
    links = {f"socket:[{row[9]}]" for row in rows if row[3] == "01" and f"{7400:X}" in (row[1][-4:], row[2][-4:])}
    own_links = sum(target in links for target in targets)
    logs = sum(target.endswith(".logdev") for target in targets)  # left out, since only some nodes have one
    heap, mapped = memory_of(pid)
    mapped -= logs * LOG_DEVICE_RING
    return Usage(heap, mapped, targets.count("anon_inode:[eventpoll]"), len(targets) - own_links - logs, own_links)


def save_memory_maps(soak, when):
    for node, pid in soak.nodes.pids.items():
        (soak.folder / f"n{node}-smaps-{when}.log").write_text(Path(f"/proc/{pid}/smaps").read_text())


def await_none(soak, what, leftovers, patience=45):
    """`leftovers` returns amounts by name. Patience lasts while their sum falls."""
    with soak.journal.guard("after all deletions"):
        least, idle = None, 0
        while left := leftovers():
            least, idle = (total, 0) if (total := sum(left.values())) < (least or total + 1) else (least, idle + 1)
            assert idle < patience, f"{what}: {left}"
            soak.monitor.sleep(1)


def delete_everything(soak):
    purge_trash(soak)
    for subject in list(soak.subjects):
        with soak.journal.guard("the last check"), subject.use():
            subject.move()
            subject.verify()
            subject.delete()
    soak.await_propagation()
    # What findings and interrupted actions have left:
    for row in soak.admin.get("buckets"):
        bucket = Bucket(soak, "default", "scratch")
        bucket.name = row["name"]
        with soak.journal.guard("deleting a bucket"):
            bucket.enlist().delete()
    for row in soak.admin.get("images"):
        soak.admin("POST", f"images/{row['ref']}/delete", {"any_order": True, "now": True})
    for row in soak.admin.get("volumes"):
        if row["kind"] == "files":
            soak.admin("POST", f"volumes/{row['ref']}/delete", {"any_order": True})


def disk_usage(soak):
    """Beyond the copy of the state that a recovery key adds."""
    metrics = "".join(line for row in soak.admin.get("metrics") for line in row["metrics"])
    copies = dict(re.findall(r'^skerry_osd_state_copy_bytes{osd="(\d+)"} (\d+)$', metrics, re.M))
    usage = {osd["name"]: (osd["taken_bytes"] or 0) - int(copies.get(osd["name"].removeprefix("osd."), 0))
             for osd in soak.monitor.osds}
    return {name: size for name, size in usage.items() if size}


def check_space(soak):
    def excess():
        return {name: pool["used_bytes"] or 0 for name, pool in soak.monitor.pools.items()
                if pool["stored_bytes"] is None or pool["stored_bytes"] > allowed * (name in with_buckets)}

    with_buckets = {volume["pool"] for volume in soak.admin.get("volumes")}
    allowed = BUCKET_DATABASE + sum(extent.size for extent in soak.space.abandoned)
    await_none(soak, "pools still use space", excess)
    try:
        soak.admin("DELETE", "volumes/s3")
    except Refused as refusal:
        if refusal.status not in (403, 428) or "COMPLIANCE" not in soak.retention_modes:
            raise
    else:
        await_none(soak, "disks still use space", lambda: disk_usage(soak))


def busy_gauges(soak):
    return {f"{row['node']} {name}": float(value) for row in soak.admin.get("metrics")
            for name, value in re.findall(f"^{IDLE_GAUGES}$", "".join(row["metrics"]), re.M) if float(value)}


def excess_usage(soak):
    excess, start = {}, soak.first_usage
    usages = {node: usage_of(pid) for node, pid in soak.nodes.pids.items()}
    soak.journal.note(f"at the start {start}, now {usages}")
    for node, now in usages.items():
        disks = sum(osd["node"] == f"n{node}" for osd in soak.monitor.osds)
        spare = max(soak.monitor.most_disks[f"n{node}"], 2) - disks  # samples may miss the overlap of a replacement
        limit = [first + fixed + (disks - 1) * each + spare * loop
                 for first, fixed, each, loop in zip(start, GROWTH_PER_NODE, GROWTH_PER_DISK, SPARE_LOOP)]
        excess.update({f"n{node} {name} over {most}": value - most
                       for name, value, most in zip(Usage._fields, now, limit) if value > most})
    return excess


def open_removed_disks(soak):
    surplus = collections.Counter(f"n{node}" for node, pid in soak.nodes.pids.items()
                                  for target in set(descriptors_of(pid)) if target.startswith(f"{soak.folder}/disk"))
    return surplus - collections.Counter(osd["node"] for osd in soak.monitor.osds)


def finish(soak):
    with soak.journal.guard("deleting everything"):
        delete_everything(soak)
        check_space(soak)
    await_none(soak, "jobs remain", lambda: {job["text"]: 101 - (job["percent"] or 0) for job in soak.monitor.jobs})
    with soak.journal.guard("after all deletions"), soak.advice.heeding("NEARFULL", "LIFECYCLE_DAY_SHORT", "VOLUME_QUOTA"):
        soak.advice.settle()
    await_none(soak, "requests, buffers or connections remain", lambda: busy_gauges(soak))
    await_none(soak, "removed disks stay open", lambda: open_removed_disks(soak), patience=5)
    save_memory_maps(soak, "end")
    await_none(soak, "memory or descriptors are not given back", lambda: excess_usage(soak), patience=20)
