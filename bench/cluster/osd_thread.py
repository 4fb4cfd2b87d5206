#!/usr/bin/env python3
"""Where the thread of an OSD spends its time, and what two OSDs in place of one cost. Needs root and perf.

    bench/cluster/osd_thread.py BUILD_DIR [SETUP...]      one, two; default: both, in turn

Three nodes with block devices in memory, whose copying is not the thread's, as with a real drive; `busy_poll` is off.
"two" has a second OSD in each node, and twice as many operations under way. `perf` looks where the threads of the OSDs
are. Shares are turned into microseconds by what these threads took in the same run. Figures are for an operation of a
client, of all OSDs together, and medians of the rounds.
"""

import collections
import glob
import json
import os
import re
import shutil
import sys
import tempfile
import time
from statistics import median

import clusters as bench
from profiler import layer_of

ROUNDS, SIZE = int(os.environ.get("ROUNDS", 3)), 512 << 20
ROWS = {"write 4 KiB": ("randwrite", "4K", 64), "read 4 KiB": ("randread", "4K", 64),
        "write 128 KiB": ("write", "128K", 16), "read 128 KiB": ("read", "128K", 16)}
PARTS = ("network", "checksums", "store", "osd", "loop")
OF_LAYER = {"kernel: TCP, sending": "network", "kernel: TCP, receiving": "network", "src/net": "network",
            "checksums, erasure coding": "checksums",
            "kernel: disks": "store", "src/store": "store", "src/osd": "osd", "src/meta": "osd"}

Figures = dict[str, dict[tuple[str, str], list[float]]]


def threads(cluster: bench.Cluster) -> dict[str, float]:
    """Of the OSDs: id -> microseconds so far."""
    found = {}
    for task in (task for pid in cluster.pids for task in glob.glob(f"/proc/{pid}/task/*")):
        with open(task + "/comm", encoding="utf-8") as comm, open(task + "/schedstat", encoding="utf-8") as stat:
            if comm.read().startswith("disks."):
                found[os.path.basename(task)] = int(stat.read().split()[0]) / 1000
    return found


def folders(skerry: str) -> dict[str, str]:
    """Function -> folder of src/, by the debug information."""
    text = bench.run(["nm", "-l", "--defined-only", skerry])
    found = re.findall(r" [tT] (\S+)\t.*/src/(?:(\w+)/)?[\w/]+\.[ch]:\d+$", text, re.M)
    return {name.split(".")[0]: "src/" + folder for name, folder in found}


def part(stack: list[tuple[str, str]], of: dict[str, str]) -> str:
    """Tables, lists and copying count for whoever has called them. The rest is the loop: io_uring, sleeping, waking."""
    for start in range(len(stack)):
        layer = layer_of(stack[start:])
        if layer == "Skerry":
            layer = of.get(stack[start][0].split(".")[0], "other")
        if layer not in ("src/base", "libc (mostly copies)", "other"):
            return OF_LAYER.get(layer, "loop")
    return "loop"


def measure(cluster: bench.Cluster, row: str, of: dict[str, str], directory: str) -> dict[str, float]:
    pattern, size, depth = ROWS[row]
    data, before = os.path.join(directory, "perf.data"), threads(cluster)
    depth *= len(before) // len(cluster.pids)
    result = json.loads(bench.run(["perf", "record", "-q", "-o", data, "-e", "cpu-clock", "-F", "2000", "--call-graph", "fp",
                                   "-t", ",".join(before), "--", cluster.skerry, "--dir", cluster.nodes[0]["dir"],
                                   "-o", "json", "bench", bench.IMAGE, "--yes", "--pattern", pattern, "--size", size,
                                   "--depth", str(depth), "--time", "2"]))
    used = [us - before[thread] for thread, us in threads(cluster).items()]
    samples = bench.run(["perf", "script", "-i", data, "-F", "ip,sym,dso"]).split("\n\n")
    stacks = (re.findall(r"^\s*[0-9a-f]+ (.+) \((.+)\)$", sample, re.M) for sample in samples)
    counts = collections.Counter(part(stack, of) for stack in stacks if stack)
    each_us = sum(used) / result["operations"]
    return {**{name: each_us * counts[name] / sum(counts.values()) for name in PARTS},
            "all": each_us, "busiest thread": max(used) / result["operations"]}


def is_placed(cluster: bench.Cluster) -> bool:
    return all(sorted(pg["in_sync"]) == sorted(pg["target"]) for pg in json.loads(cluster.cli("meta", "dump"))["pg"])


def add_second_osds(cluster: bench.Cluster, devices: bench.LoopDevices) -> None:
    for node in cluster.nodes:
        path = os.path.join(node["dir"], "second")
        with open(path, "wb") as f:
            f.truncate(SIZE)
        devices.put_in_place_of(path)
        bench.run([cluster.skerry, "--admin", node["admin"], "disk", "add", os.path.realpath(path)])
    time.sleep(3)
    while not is_placed(cluster):
        time.sleep(0.5)


def run_setup(skerry: str, setup: str, of: dict[str, str], figures: Figures) -> None:
    directory = tempfile.mkdtemp(prefix="skerry-osd-thread-", dir="/dev/shm")
    cluster, devices = None, bench.LoopDevices(directory)

    def prepare(disk: str) -> None:
        devices.put_in_place_of(os.path.realpath(disk))
        with open(os.path.join(os.path.dirname(disk), "..", "node.conf"), "a", encoding="utf-8") as f:
            f.write("[node]\nbusy_poll = off\ndisk_loops = per-disk\n")

    try:
        cluster = bench.Cluster(skerry, directory, SIZE, prepare)
        if setup == "two":
            add_second_osds(cluster, devices)
        cluster.cli("image", "create", bench.IMAGE, "128M")
        cluster.bench("--fill")
        for row in ROWS:
            for name, us in measure(cluster, row, of, directory).items():
                figures[setup][name, row].append(us)
    finally:
        if cluster is not None:
            cluster.stop()
        devices.close()
        shutil.rmtree(directory, ignore_errors=True)


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    skerry = os.path.join(os.path.abspath(sys.argv[1]), "skerry")
    figures: Figures = {setup: collections.defaultdict(list) for setup in sys.argv[2:] or ("one", "two")}
    of = folders(skerry)
    for _ in range(ROUNDS):
        for setup in figures:
            run_setup(skerry, setup, of, figures)
    for setup, by in figures.items():
        print(f"\n| {setup} | " + " | ".join(ROWS) + " |\n" + "|---" * (len(ROWS) + 1) + "|")
        for name in (*PARTS, "all", "busiest thread"):
            print(f"| {name} | " + " | ".join(f"{median(by[name, row]):.1f}" for row in ROWS) + " |")


if __name__ == "__main__":
    main()
