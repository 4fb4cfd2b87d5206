#!/usr/bin/env python3
"""How evenly NFS and S3 load a gateway's loops, and what an operation costs.

    bench/cluster/gateway_loops.py BUILD_DIR[:LOOPS]...

Each argument gets a demo of three nodes with files in memory, and four loops unless it says otherwise; releases without
that setting ignore it. Sixteen clients use a node that does not own their volume. The demos take turns, ROUNDS times.
The last build needs bench_gw_s3_load. Busy polling is off, since it would count as work.

Prints medians: microseconds of CPU per operation in the gateway (its loops, and S3's threads as workers) and in all nodes, their
ratio to the first argument's, the loops' context switches per operation, and the busiest loop's and worker's share of
all loops and workers.
"""

import collections
import contextlib
import functools
import glob
import io
import json
import os
import struct
import sys
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import Callable

import clusters as bench

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "tests", "process", "common"))
import nfs_load as nfs  # noqa: E402

CLIENTS, KEYS, SECONDS, ROUNDS = 16, 64, 1.5, int(os.environ.get("ROUNDS", 3))
GETATTR, SMALL, MIB = 1, 4096, 1 << 20
# title, procedure, bytes, depth of each client
NFS_ROWS = [("GETATTR", GETATTR, 0, 1), ("GETATTR", GETATTR, 0, 8), ("GETATTR", GETATTR, 0, 32),
            ("READ 4 KiB", nfs.READ, SMALL, 8), ("WRITE 4 KiB", nfs.WRITE, SMALL, 8),
            ("READ 1 MiB", nfs.READ, MIB, 1), ("WRITE 1 MiB", nfs.WRITE, MIB, 1)]
# title, operation of bench_gw_s3_load, bytes
S3_ROWS = [("GET 16 KiB", "get", 16 << 10), ("PUT 16 KiB", "overwrite", 16 << 10), ("GET 1 MiB", "get", MIB),
           ("PUT 1 MiB", "overwrite", MIB)]


class Demo(bench.Cluster):
    def __init__(self, variant: str, directory: str, s3_load: str) -> None:
        build, _, loops = variant.partition(":")
        os.environ["SKERRY_LOOPS"] = loops or "4"
        super().__init__(os.path.join(os.path.abspath(build), "skerry"), directory, 3 << 30, lambda _: None)
        self.s3_load = s3_load
        self.files: list[tuple[io.BufferedRWPair, bytes]] = []

    def configure(self, node_dir: str) -> None:
        with open(os.path.join(node_dir, "node.conf"), "a", encoding="utf-8") as f:
            f.write("\n[node]\nbusy_poll = off\n")

    def owner(self, volume: str) -> str:
        return str(json.loads(self.cli("-o", "json", "volume", "show", volume))["owner"] or "")

    def gateway(self, volume: str) -> int:
        """The index of the node after its owner."""
        self.wait_for(volume, lambda: self.owner(volume) != "")
        return int(self.owner(volume)[1:]) % len(self.nodes)

    def fill(self) -> None:
        self.cli("volume", "create", "files")
        self.cli("export", "add", "files", "127.0.0.0/8", "--squash", "none", "--any-port")
        self.nfs_node, self.s3_node = self.gateway("files"), self.gateway("s3")
        for number in range(CLIENTS):
            client = nfs.Client([self.nodes[self.nfs_node]["nfs"]["port"]], f"127.0.1.{number + 1}")
            file = client.make(nfs.CREATE, client.mount("files"), str(number), nfs.GUARDED)
            client.write(file, os.urandom(MIB))
            assert client.socket is not None
            self.files.append((client.socket.makefile("rwb", 64 << 10), file))
        self.load_s3("mb", 0)
        for size in {size for _, _, size in S3_ROWS}:
            self.load_s3("put", size, 60)

    def load_s3(self, operation: str, size: int, seconds: float = SECONDS) -> int:
        keys = json.loads(Path(self.dir, "demo", "demo.json").read_text())
        os.environ.update(AWS_ACCESS_KEY_ID=keys["s3_key"], AWS_SECRET_ACCESS_KEY=keys["s3_secret"])
        words = [operation, "bench", f"of{size}", size, 1 if operation == "mb" else CLIENTS, seconds, KEYS,
                 self.nodes[self.s3_node]["s3"].rsplit(":", 1)[1]]
        return int(bench.run([self.s3_load, *map(str, words)]).split()[0])

    def load_nfs(self, procedure: int, size: int, depth: int) -> int:
        """All clients send, and then all receive. Only WRITEs need a new xid each time."""
        calls, end, data = 0, time.monotonic() + SECONDS, os.urandom(size)
        batches: list[bytes] = []
        while time.monotonic() < end:
            if not batches or procedure == nfs.WRITE:
                batches = [b"".join(record(procedure, file, i * (MIB // depth), data) for i in range(depth))
                           for _, file in self.files]
            for (stream, _), batch in zip(self.files, batches):
                stream.write(batch)
                stream.flush()
            for stream, _ in self.files:
                for _ in range(depth):
                    if stream.read(struct.unpack(">I", stream.read(4))[0] & 0x7FFFFFFF)[24:28] != bytes(4):
                        sys.exit("FAILED: a call was refused")
            calls += depth * CLIENTS
        return calls


def record(procedure: int, file: bytes, offset: int, data: bytes) -> bytes:
    arguments = nfs.opaque(file)
    if procedure != GETATTR:
        arguments += struct.pack(">QI", offset, len(data))
    if procedure == nfs.WRITE:
        arguments += struct.pack(">I", 2) + nfs.opaque(data)
    return bytes(nfs.Call(nfs.NFS, procedure, arguments).record)


def thread_usage(pid: int) -> dict[str, tuple[str, float, int]]:
    """By thread: its name, its microseconds of CPU, and how often it was scheduled."""
    usage = {}
    for task in glob.glob(f"/proc/{pid}/task/*"):
        cpu_ns, _, runs = map(int, Path(task, "schedstat").read_text().split())
        usage[task] = Path(task, "comm").read_text(), cpu_ns / 1000, runs
    return usage


def measure(demo: Demo, node: int, load: Callable[[], int]) -> list[float]:
    before, all_before = thread_usage(demo.pids[node]), bench.cpu_seconds(demo.pids)
    operations = load()
    all_us = (bench.cpu_seconds(demo.pids) - all_before) * 1e6
    used = [(name, us - before[task][1], runs - before[task][2])
            for task, (name, us, runs) in thread_usage(demo.pids[node]).items() if task in before]
    loops = [us for name, us, _ in used if name.startswith("gateway")]
    workers = [us for name, us, _ in used if name.startswith(("MHD", "s3"))]
    loop_runs = sum(runs for name, _, runs in used if name.startswith("gateway"))
    return [(sum(loops) + sum(workers)) / operations, all_us / operations, loop_runs / operations, max(loops) / sum(loops),
            max(workers) / sum(workers) if sum(workers) > sum(loops) / 100 else 0]


def compare(demos: dict[str, Demo]) -> None:
    figures: dict[str, dict[str, list[list[float]]]] = collections.defaultdict(lambda: collections.defaultdict(list))
    for _ in range(ROUNDS):
        for title, procedure, size, depth in NFS_ROWS:
            for variant, demo in demos.items():
                load = functools.partial(demo.load_nfs, procedure, size, depth)
                figures[f"NFS {title}, depth {depth}"][variant].append(measure(demo, demo.nfs_node, load))
        for title, operation, size in S3_ROWS:
            for variant, demo in demos.items():
                load = functools.partial(demo.load_s3, operation, size)
                figures[f"S3 {title}"][variant].append(measure(demo, demo.s3_node, load))
    rows = []
    for title, by_variant in figures.items():
        medians = [[median(column) for column in zip(*rounds)] for rounds in by_variant.values()]
        for variant, (gateway, nodes, runs, loop, worker) in zip(by_variant, medians):
            rows.append([title, variant, f"{gateway:.1f}", f"{gateway / medians[0][0]:.2f}", f"{nodes:.1f}",
                         f"{nodes / medians[0][1]:.2f}", f"{runs:.2f}", f"{loop:.0%}", f"{worker:.0%}" if worker else ""])
    head = ["load", "build", "gateway µs", "ratio", "nodes µs", "ratio", "switches", "busiest loop", "busiest worker"]
    print(bench.table(head, rows))


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    s3_load = os.path.join(sys.argv[-1].partition(":")[0], "bench", "bench_gw_s3_load")
    with contextlib.ExitStack() as stack:
        demos = {}
        for variant in sys.argv[1:]:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="skerry-loops-", dir="/dev/shm"))
            demos[variant] = Demo(variant, directory, s3_load)
            stack.callback(demos[variant].stop)
            demos[variant].fill()
        compare(demos)


if __name__ == "__main__":
    main()
