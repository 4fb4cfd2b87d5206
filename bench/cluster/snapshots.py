#!/usr/bin/env python3
"""What snapshots cost: taking, listing, deleting and merging them, reading through them, and what writers feel.

    bench/cluster/snapshots.py BUILD_DIR [PART...] [--baseline OTHER_BUILD] [--patience SECONDS]

PART: chain layers huge stall many replicas coded beside whole empty small (default: all).

Starts a demo of three nodes for each part, with its files in $TMPDIR, and prints a table in Markdown; the last line is JSON.
Requests go to the admin API without the command line, whose start takes longer than they do. Of what is measured several
times the median is told, and rounds that are compared take turns. Bytes written are those that the kernel counts for the
nodes' processes, so $TMPDIR must be on a disk.

--baseline   a second directory with `skerry`, such as an earlier release: it runs each part too, and gets its own column
--patience   how long merges may take (default: 120); after that, their figures are left out

Exits 1 if a block is wrong.
"""

import argparse
import http.client
import itertools
import json
import math
import os
import random
import shutil
import signal
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlparse

MANY = 1000
CHAIN = 100
CHAIN_BLOCKS = 1024
LAYERS = 10
WRITERS = 4
FOLD_S = 30
IDLE_S = 3  # after which disks no longer yield to their last client
RANDOM_WRITES = 20000
ROUNDS = 3
SMALL_IMAGES = 200
WHOLE_BYTES = 128 << 20
BLOCK = 4096
GIB = 1 << 30


class Api(http.client.HTTPConnection):
    """A node's admin socket."""

    def __init__(self, path: str) -> None:
        super().__init__("skerry", timeout=60)
        self.path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)

    def ask(self, method: str, path: str, body: dict[str, Any] | None = None) -> Any:
        self.request(method, "/api/v1/" + path, json.dumps(body) if body else None, {"Content-Type": "application/json"})
        answer = self.getresponse()
        data = json.loads(answer.read())
        if answer.status >= 300:
            sys.exit(f"{method} {path}: {data['error']['message']}")
        return data


class Demo:
    def __init__(self, build: str, patience_s: float) -> None:
        self.build = build
        self.patience_s = patience_s
        self.dir = tempfile.mkdtemp(prefix="skerry-snapshots-")
        self.process = subprocess.Popen([f"{build}/skerry", "demo", "--dir", f"{self.dir}/demo", "--size", "4G"],
                                        stdout=subprocess.PIPE, text=True)
        assert self.process.stdout is not None
        if "ready\n" not in iter(self.process.stdout.readline, ""):
            sys.exit("the demo did not start")
        self.nodes = json.loads(Path(self.dir, "demo", "demo.json").read_text(encoding="utf-8"))["nodes"]
        self.node = self.nodes[0]
        self.api = Api(self.node["admin"])

    def image(self, name: str, size: int) -> None:
        self.api.ask("POST", "images", {"name": name, "size_bytes": size})

    def snapshot(self, image: str, name: str) -> None:
        self.api.ask("POST", "snapshots", {"name": name, "images": [image]})

    def delete(self, snapshot: str) -> None:
        self.api.ask("DELETE", "snapshots/" + quote(snapshot, safe=""))

    def cli(self, *words: str) -> Any:
        command = [f"{self.build}/skerry", "--dir", self.node["dir"], "-o", "json", *words]
        return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)

    def bench(self, image: str, *options: str) -> Any:
        return self.cli("bench", image, "--yes", *options)

    def is_merging(self) -> bool:
        """Listing the jobs would read the bucket volume, and merges would yield to that."""
        return any(layer["folds"] for layer in self.api.ask("GET", "meta")["layer"])

    def merge(self, *snapshots: str) -> float:
        """Deletes them. Returns the seconds until no merge is left, or NaN if that takes too long."""
        begin = time.monotonic()
        for snapshot in snapshots:
            self.delete(snapshot)
        while self.is_merging():
            if time.monotonic() - begin > self.patience_s:
                return math.nan
            time.sleep(0.02)
        return time.monotonic() - begin

    def bytes_written(self) -> int:
        """By all nodes, to their disks and their Raft logs."""
        lines = [line for node in self.nodes for line in Path(f"/proc/{node['pid']}/io").read_text(encoding="utf-8").splitlines()]
        return sum(int(line.split()[1]) for line in lines if line.startswith("write_bytes:"))

    def stop(self) -> None:
        self.process.send_signal(signal.SIGINT)
        self.process.wait(60)
        shutil.rmtree(self.dir, ignore_errors=True)


class Disk:
    """An export, one request at a time."""

    def __init__(self, node: dict[str, str], name: str) -> None:
        url = urlparse(node["nbd"])
        self.line = socket.create_connection((str(url.hostname), int(url.port or 0)))
        self.line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.hear(18)
        self.line.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, len(name)) + name.encode())
        self.hear(10)

    def hear(self, wanted: int) -> bytes:
        heard = b""
        while len(heard) < wanted:
            some = self.line.recv(wanted - len(heard))
            if not some:
                sys.exit("the node has closed the connection")
            heard += some
        return heard

    def request(self, kind: int, offset: int, length: int, data: bytes = b"") -> None:
        self.line.sendall(struct.pack(">IHHQQI", 0x25609513, 0, kind, 0, offset, length) + data)
        if struct.unpack(">II", self.hear(16)[:8])[1] != 0:
            sys.exit("the node answers with an error")

    def read(self, offset: int, length: int) -> bytes:
        self.request(0, offset, length)
        return self.hear(length)

    def write(self, offset: int, data: bytes) -> None:
        self.request(1, offset, len(data), data)

    def close(self) -> None:
        self.line.sendall(struct.pack(">IHHQQI", 0x25609513, 0, 2, 0, 0, 0))
        self.line.close()


def took(act: Callable[[], Any]) -> float:
    """Milliseconds."""
    begin = time.monotonic()
    act()
    return (time.monotonic() - begin) * 1000


def layers_of(demo: Demo) -> int:
    return len(demo.api.ask("GET", "meta")["layer"])


def many(demo: Demo) -> dict[str, float]:
    """A block is written before each, so that there is a layer to fold when it is deleted."""
    demo.image("many", GIB)
    disk, times = Disk(demo.node, "many"), []
    for i in range(MANY):
        disk.write(i * 10 * BLOCK, bytes([1 + i % 255]) * BLOCK)
        times.append(took(lambda: demo.snapshot("many", f"s{i}")))
    listed = [took(lambda: demo.api.ask("GET", "snapshots")) for _ in range(5)]
    begin = time.monotonic()
    for i in range(MANY):
        demo.delete(f"many@s{i}")
    deleted = time.monotonic() - begin
    while layers_of(demo) > 0 and time.monotonic() - begin < FOLD_S:
        time.sleep(0.2)
    folds = (MANY - layers_of(demo)) / (time.monotonic() - begin)
    wrong = sum(disk.read(i * 10 * BLOCK, BLOCK) != bytes([1 + i % 255]) * BLOCK for i in range(MANY))
    if wrong:
        sys.exit(f"{wrong} blocks are wrong after the snapshots were deleted")
    disk.close()
    return {"first_ms": statistics.median(times[:10]), "last_ms": statistics.median(times[-10:]),
            "list_ms": statistics.median(listed), "delete_all_s": deleted, "folds": folds}


def chain(demo: Demo) -> dict[str, float]:
    """Every block of every snapshot has what it had then."""
    dice = random.Random(1)
    demo.image("chain", CHAIN_BLOCKS * BLOCK)
    disk, now, then = Disk(demo.node, "chain"), [0] * CHAIN_BLOCKS, []
    for i in range(CHAIN):
        for block in dice.sample(range(CHAIN_BLOCKS), 50):
            now[block] = i + 1
            disk.write(block * BLOCK, bytes([i + 1]) * BLOCK)
        demo.snapshot("chain", f"s{i}")
        then.append(list(now))
    disk.close()
    wrong = 0
    for i, blocks in enumerate(then):
        disk = Disk(demo.node, f"chain@s{i}")
        data = disk.read(0, CHAIN_BLOCKS * BLOCK)
        disk.close()
        wrong += sum(data[k * BLOCK:(k + 1) * BLOCK] != bytes([value]) * BLOCK for k, value in enumerate(blocks))
    return {"blocks": CHAIN * CHAIN_BLOCKS, "wrong": wrong}


def layers(demo: Demo) -> dict[str, float]:
    """All data lie in the lowest layer, and each one above has a block of its own."""
    for name in ("flat", "deep"):
        demo.image(name, GIB // 4)
        demo.bench(name, "--fill")
    disk = Disk(demo.node, "deep")
    for i in range(LAYERS):
        demo.snapshot("deep", f"s{i}")
        disk.write(i * BLOCK, bytes(BLOCK))
    disk.close()
    figures: dict[str, list[float]] = {"flat": [], "deep": []}
    for _ in range(5):
        for name, found in figures.items():
            found.append(demo.bench(name, "--time", "2")["latency_us"]["median"])
    return {f"{name}_us": statistics.median(found) for name, found in figures.items()}


def huge(demo: Demo) -> dict[str, float]:
    demo.image("huge", 1 << 40)
    disk = Disk(demo.node, "huge")
    for i in range(100):
        disk.write(i * 10 * GIB, bytes([1]) * BLOCK)
    disk.close()
    snapshots = [took(lambda: demo.snapshot("huge", f"s{i}")) for i in range(20)]
    clones = [took(lambda: demo.api.ask("POST", f"snapshots/huge%40s{i}/clone", {"name": f"clone{i}"})) for i in range(20)]
    return {"snapshot_ms": statistics.median(snapshots), "clone_ms": statistics.median(clones)}


def write_on(node: dict[str, str], number: int, stop: threading.Event, answered: list[float]) -> None:
    disk, data, i = Disk(node, "busy"), bytes([number + 1]) * BLOCK, 0
    while not stop.is_set():
        disk.write((number * 4096 + i % 4096) * BLOCK, data)
        answered.append(time.monotonic())
        i += 7
    disk.close()


def longest_wait(answered: list[float], begin: float, end: float) -> float:
    """Milliseconds without an answer to any writer, of what overlaps this time."""
    return 1000 * max(after - before for before, after in itertools.pairwise(answered) if before < end and after > begin)


def stall(demo: Demo) -> dict[str, float]:
    """Each snapshot beside as long a time before it."""
    demo.image("busy", GIB // 4)
    answered: list[float] = []
    stop, taken = threading.Event(), []
    writers = [threading.Thread(target=write_on, args=(demo.node, i, stop, answered)) for i in range(WRITERS)]
    for writer in writers:
        writer.start()
    for i in range(101):
        time.sleep(0.1)
        begin = time.monotonic()
        demo.snapshot("busy", f"s{i}")
        taken.append((begin, time.monotonic()))
    stop.set()
    for writer in writers:
        writer.join()
    answered.sort()
    without = [longest_wait(answered, 2 * begin - end - 0.02, begin - 0.02) for begin, end in taken[1:]]
    found = [longest_wait(answered, begin, end) for begin, end in taken[1:]]
    return {"without_ms": statistics.median(without), "median_ms": statistics.median(found), "longest_ms": max(found)}


def write_randomly(demo: Demo, image: str, pool: str, writes: int) -> float:
    """Writes single blocks above a snapshot that has data, and returns the seconds. Nearly each is in an object of its own."""
    demo.cli("image", "create", image, "100G", "--pool", pool)
    demo.bench(image, "--pattern", "randwrite", "--ops", "100")
    demo.snapshot(image, "s")
    return writes / float(demo.bench(image, "--pattern", "randwrite", "--depth", "32", "--ops", str(writes))["iops"])


def merge_against_write(demo: Demo, pool: str) -> dict[str, float]:
    rounds = []
    for i in range(ROUNDS):
        write_s = write_randomly(demo, f"{pool}{i}", pool, RANDOM_WRITES)
        time.sleep(IDLE_S)
        merge_s = demo.merge(f"{pool}{i}@s")
        if math.isnan(merge_s):
            return {"write_s": write_s}
        rounds.append({"write_s": write_s, "merge_s": merge_s, "ratio": merge_s / write_s})
    return sorted(rounds, key=lambda found: found["ratio"])[ROUNDS // 2]


def replicas(demo: Demo) -> dict[str, float]:
    return merge_against_write(demo, "default")


def coded(demo: Demo) -> dict[str, float]:
    demo.cli("pool", "create", "coded", "--ec", "2+1")
    return merge_against_write(demo, "coded")


def beside(demo: Demo) -> dict[str, float]:
    """A writer of another image, before and during a merge that outlasts it."""
    demo.image("other", GIB)
    write_randomly(demo, "merged", "default", 5 * RANDOM_WRITES)
    load = ("other", "--pattern", "randwrite", "--time", "2")
    alone = demo.bench(*load)["latency_us"]["median"]
    demo.delete("merged@s")
    during = demo.bench(*load)["latency_us"]["median"]
    return {"alone_us": alone, "during_us": during if demo.is_merging() else math.nan}


def merge_filled_image(demo: Demo, has_lower_data: bool) -> dict[str, float]:
    demo.image("filled", WHOLE_BYTES)
    if has_lower_data:
        demo.bench("filled", "--fill")
    demo.snapshot("filled", "s")
    demo.bench("filled", "--fill")
    before = demo.bytes_written()
    if before < WHOLE_BYTES:
        sys.exit("the kernel does not count writes to $TMPDIR")
    merge_s = demo.merge("filled@s")
    written = (demo.bytes_written() - before) / len(demo.nodes) / WHOLE_BYTES
    return {} if math.isnan(merge_s) else {"merge_s": merge_s, "written": written}


def whole(demo: Demo) -> dict[str, float]:
    return merge_filled_image(demo, has_lower_data=True)


def empty(demo: Demo) -> dict[str, float]:
    return merge_filled_image(demo, has_lower_data=False)


def small(demo: Demo) -> dict[str, float]:
    """Each snapshot has four random blocks, and so has each image after its last one."""
    dice, take_ms, snapshots = random.Random(1), 0.0, []
    images: dict[str, dict[int, bytes]] = {f"vm{i}": {} for i in range(SMALL_IMAGES)}
    for image, blocks in images.items():
        demo.image(image, 64 << 20)
        disk = Disk(demo.node, image)
        for n in range(MANY // SMALL_IMAGES + 1):
            if n > 0:
                take_ms += took(lambda: demo.snapshot(image, f"s{n}"))
                snapshots.append((n, f"{image}@s{n}"))
            for block in dice.sample(range((64 << 20) // BLOCK), 4):
                blocks[block] = bytes([n + 1]) * BLOCK
                disk.write(block * BLOCK, blocks[block])
        disk.close()
    merge_s = demo.merge(*(name for _, name in sorted(snapshots)))
    for image, blocks in images.items():
        disk = Disk(demo.node, image)
        if any(disk.read(block * BLOCK, BLOCK) != data for block, data in blocks.items()):
            sys.exit(f"a block of {image} is wrong after its snapshots were deleted")
        disk.close()
    return {"take_s": take_ms / 1000, "merge_s": merge_s}


PARTS: dict[str, Callable[[Demo], dict[str, float]]] = {
    part.__name__: part for part in (chain, layers, huge, stall, many, replicas, coded, beside, whole, empty, small)}
ROWS = [
    ("huge", "snapshot_ms", "a snapshot of a 1 TiB image", "ms"),
    ("huge", "clone_ms", "a clone of it", "ms"),
    ("stall", "median_ms", f"pause of {WRITERS} writers during a snapshot, median", "ms"),
    ("stall", "longest_ms", "… longest of 100", "ms"),
    ("stall", "without_ms", "… median in an equal interval without a snapshot", "ms"),
    ("layers", "flat_us", "a 4 KiB read of an image without snapshots", "µs"),
    ("layers", "deep_us", f"… through {LAYERS} snapshots", "µs"),
    ("many", "first_ms", f"one of an image's first snapshots, of {MANY:,}", "ms"),
    ("many", "last_ms", "one of its last", "ms"),
    ("many", "list_ms", "listing them", "ms"),
    ("many", "delete_all_s", "deleting them one by one", "s"),
    ("many", "folds", f"merging them, in the first {FOLD_S} s from the first deletion", "per second"),
    ("small", "take_s", f"taking {MANY:,} small snapshots of {SMALL_IMAGES} images", "s"),
    ("small", "merge_s", "deleting them, until all are merged", "s"),
    ("replicas", "write_s", f"{RANDOM_WRITES:,} random writes at depth 32 after a snapshot, three replicas", "s"),
    ("replicas", "merge_s", "merging them on idle disks", "s"),
    ("replicas", "ratio", "… time to merge ÷ time to write", ""),
    ("coded", "write_s", "the same writes, 2+1", "s"),
    ("coded", "merge_s", "merging them on idle disks", "s"),
    ("coded", "ratio", "… time to merge ÷ time to write", ""),
    ("beside", "alone_us", "a 4 KiB write", "µs"),
    ("beside", "during_us", "… during another image's merge", "µs"),
    ("whole", "merge_s", f"merging {WHOLE_BYTES >> 20} MiB of whole objects", "s"),
    ("whole", "written", "… bytes written ÷ bytes merged, for each replica", ""),
    ("empty", "merge_s", "the same, if the snapshot is empty", "s"),
    ("empty", "written", "… bytes written ÷ bytes merged, for each replica", ""),
]


def measure(build: str, part: str, patience_s: float) -> dict[str, float]:
    demo = Demo(os.path.abspath(build), patience_s)
    try:
        return {key: value for key, value in PARTS[part](demo).items() if not math.isnan(value)}
    finally:
        demo.stop()


def cell(value: float | None, unit: str) -> str:
    if value is None:
        return "not measured"
    return f"{value:.{0 if value >= 100 else 1 if value >= 1 and unit else 2}f} {unit}".strip()


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("build")
    parser.add_argument("parts", nargs="*")
    parser.add_argument("--baseline")
    parser.add_argument("--patience", type=float, default=120)
    options = parser.parse_intermixed_args()
    if any(part not in PARTS for part in options.parts):
        sys.exit(__doc__)
    found: dict[str, dict[str, float]] = {}
    baseline: dict[str, dict[str, float]] = {}
    for part in options.parts or PARTS:
        found[part] = measure(options.build, part, options.patience)
        if options.baseline:
            baseline[part] = measure(options.baseline, part, options.patience)
    print("| operation | cost | baseline |\n|---|---|---|" if baseline else "| operation | cost |\n|---|---|")
    for part, key, what, unit in ROWS:
        if part in found:
            print(f"| {what} | {' | '.join(cell(side[part].get(key), unit) for side in (found, baseline) if side)} |")
    print(json.dumps({"bench": "snapshots", **found, **({"baseline": baseline} if baseline else {})}))
    if "chain" in found and found["chain"]["wrong"]:
        sys.exit(f"{found['chain']['wrong']} blocks of the chain of snapshots are wrong")


if __name__ == "__main__":
    main()
