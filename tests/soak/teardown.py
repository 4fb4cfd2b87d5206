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
# Buffer pools and caches stay resident once touched. A disk keeps its thread until the node restarts, even if it is removed.
MEMORY_PER_NODE, MEMORY_PER_THREAD, DESCRIPTORS_PER_THREAD = 96 * MIB, 32 * MIB, 6

Usage = collections.namedtuple("Usage", "memory threads descriptors links")


def descriptors_of(pid):
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            yield os.readlink(descriptor)


def usage_of(pid):
    """`links` are the connections between nodes, which are opened on demand. `descriptors` are all others."""
    process, targets = Path(f"/proc/{pid}"), list(descriptors_of(pid))
    rows = [line.split() for table in process.glob("net/tcp*") for line in table.read_text().splitlines()[1:]]
    links = {f"socket:[{row[9]}]" for row in rows if row[3] == "01" and f"{7400:X}" in (row[1][-4:], row[2][-4:])}
    memory = int(re.search(r"RssAnon:\s*(\d+)", (process / "status").read_text())[1]) << 10
    own_links = sum(target in links for target in targets)
    return Usage(memory, targets.count("anon_inode:[eventpoll]"), len(targets) - own_links, own_links)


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
        if refusal.status != 428 or "COMPLIANCE" not in soak.retention_modes:
            raise
    else:
        await_none(soak, "disks still use space",
                   lambda: {osd["name"]: osd["taken_bytes"] for osd in soak.monitor.osds if osd["taken_bytes"]})


def busy_gauges(soak):
    return {f"{row['node']} {name}": float(value) for row in soak.admin.get("metrics")
            for name, value in re.findall(f"^{IDLE_GAUGES}$", "".join(row["metrics"]), re.M) if float(value)}


def excess_usage(soak):
    excess, start = {}, soak.first_usage
    usages = {node: usage_of(pid) for node, pid in soak.nodes.pids.items()}
    soak.journal.note(f"at the start {start}, now {usages}")
    for node, now in usages.items():
        added = max(0, now.threads - start.threads)
        limit = Usage(start.memory + MEMORY_PER_NODE + added * MEMORY_PER_THREAD, start.threads + soak.admin.disks_added[node],
                      start.descriptors + 4 + added * DESCRIPTORS_PER_THREAD, 2 * now.threads * (len(soak.monitor.osds) + len(usages)))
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
