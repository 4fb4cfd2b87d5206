#!/usr/bin/env python3
"""Volumes that are larger than their cache, on a demo of three nodes whose disks are files in $TMPDIR.

`objects` and `files` measure a database that is cached, and then with a tenth of it in the cache. `volume.cache` goes no lower
than 1 %, so other volumes are kept in use to take the rest. `sizes` gives time and memory with the default cache; ten million
entries need about 25 GB of disk. Rows are inserted directly into the databases. Prints tables in Markdown.
"""

import argparse
import contextlib
import http.client
import json
import os
import signal
import statistics
import subprocess
import tempfile
import time
import urllib.parse
from pathlib import Path
from typing import Any, Callable, Iterator

import clusters as bench

OBJECT_BYTES, FILE_BYTES, DEPTH, PUT_DEPTH, UNLIMITED = 200, 4000, 64, 32, 10**9
FILLERS_MAX, SHARES = 200, ("1%", "75%")


class Volume:
    """The one volume that is measured, and its cluster."""

    name = ""

    def __init__(self, cluster: bench.Cluster, entries: int) -> None:
        self.cluster, self.entries, self.bytes, self.fillers = cluster, entries, 0, 0

    def show(self) -> Any:
        return json.loads(self.cluster.cli("-o", "json", "volume", "show", self.name))

    def owner(self) -> dict[str, Any]:
        name = self.show()["owner"]
        return next(node for node in self.cluster.nodes if node["name"] == name)

    def fill(self, count: int, *options: int) -> None:
        self.bytes = int(bench.run([tool("bench_volume_fill"), self.cluster.nodes[0]["dir"], self.name, *map(str, (count, *options))]))
        self.cluster.wait_for("the entries", lambda: (self.show().get("files") or 0) >= self.entries)

    def metric(self, name: str, label: str = "", nodes: Any = None) -> float:
        total = 0.0
        for node in nodes or self.cluster.nodes:
            url = urllib.parse.urlsplit(node["metrics"])
            with contextlib.closing(http.client.HTTPConnection(url.netloc)) as connection:
                connection.request("GET", url.path)
                lines = connection.getresponse().read().decode().splitlines()
            total += sum(float(line.split()[-1]) for line in lines if line.startswith("skerry_" + name) and label in line)
        return total

    def osd_reads(self) -> float:
        return self.metric("osd_operation_seconds_count", '"read"')

    def cache_bytes(self) -> float:
        return self.metric("volume_cache_max_bytes", f'volume="{self.name}"')

    def keep_fillers_in_use(self) -> None:
        for number in range(self.fillers):
            self.cluster.get(f"volumes/filler{number}")

    def shrink_cache(self) -> None:
        """To a tenth of the database."""
        self.cluster.cli("config", "set", "volume.cache", SHARES[0])
        while True:
            self.keep_fillers_in_use()
            time.sleep(1.2)
            self.read(1, 0.01)
            excess = self.cache_bytes() / (self.bytes / 10)
            if excess <= 1.03 or self.fillers >= FILLERS_MAX:
                return
            for _ in range(min(max(3, int(0.8 * (excess - 1) * (self.fillers + 3))), FILLERS_MAX - self.fillers)):
                self.cluster.cli("volume", "create", f"filler{self.fillers}")
                self.fillers += 1

    def read(self, depth: int, seconds: float, most: int = UNLIMITED) -> float:
        """Random entries per second."""
        raise NotImplementedError

    def add(self, count: int) -> float:
        """New entries per second: objects, or empty files. Their names lie among the others."""
        raise NotImplementedError

    def warm(self) -> None:
        """Reads until the reads that reach the disks no longer get fewer."""
        last = float("inf")
        while True:
            before = self.osd_reads()
            count = self.read(DEPTH, ARGS.seconds) * ARGS.seconds
            now = (self.osd_reads() - before) / count
            if now > 0.97 * last or now < 0.01:
                return
            last = now

    def check(self) -> tuple[float, float]:
        """Seconds, and reads for each entry."""
        before, begin = self.osd_reads(), time.monotonic()
        self.cluster.cli("volume", "check", self.name)
        return time.monotonic() - begin, (self.osd_reads() - before) / self.entries


class Buckets(Volume):
    name = "s3"

    def __init__(self, cluster: bench.Cluster, entries: int, prefix: str) -> None:
        super().__init__(cluster, entries)
        demo = json.loads(Path(cluster.dir, "demo", "demo.json").read_text(encoding="utf-8"))
        self.keys = {"AWS_ACCESS_KEY_ID": demo["s3_key"], "AWS_SECRET_ACCESS_KEY": demo["s3_secret"]}
        self.prefix, self.ports = prefix, [node["s3"].rsplit(":", 1)[1] for node in cluster.nodes]
        self.add_bucket("large", prefix)
        self.fill(entries - 1)

    def start(self, operation: str, bucket: str, prefix: str, depth: int, seconds: float, keys: int) -> subprocess.Popen[bytes]:
        words = [operation, bucket, prefix, OBJECT_BYTES, depth, seconds, keys, *self.ports]
        return subprocess.Popen([tool("bench_gw_s3_load"), *map(str, words)], env=self.keys, stdout=subprocess.PIPE)

    def add_bucket(self, name: str, prefix: str) -> None:
        """With one object."""
        for operation in "mb", "put":
            rate_of(self.start(operation, name, prefix, 1, 60, 1))

    def read(self, depth: int, seconds: float, most: int = UNLIMITED) -> float:
        return rate_of(self.start("get", "large", self.prefix, depth, seconds, self.entries))

    def other_ms(self) -> float:
        """Of a GET in the bucket `other`, while `large` is read."""
        load = self.start("get", "large", self.prefix, DEPTH, ARGS.seconds + 0.2, self.entries)
        time.sleep(0.1)
        rate = rate_of(self.start("get", "other", "one", 1, ARGS.seconds, 1))
        rate_of(load)
        return 1e3 / rate

    def add(self, count: int) -> float:
        return rate_of(self.start(f"insert={count}", "large", self.prefix, PUT_DEPTH, 3600, self.entries))


class Files(Volume):
    name = "files"

    def __init__(self, cluster: bench.Cluster, entries: int, size: int) -> None:
        super().__init__(cluster, entries)
        cluster.cli("volume", "create", self.name)
        cluster.cli("export", "add", self.name, "127.0.0.1", "--squash", "none", "--any-port")
        cluster.wait_for("an owner", lambda: bool(self.show().get("files")))
        self.fill(entries, size)
        owner = self.owner()
        port = str(next(node for node in cluster.nodes if node is not owner)["nfs"]["port"])
        self.client = subprocess.Popen([tool("bench_nfs_load"), port, port, "/" + self.name], stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE, text=True, bufsize=1)
        cluster.processes.append(self.client)  # type: ignore[arg-type]
        self.load = "pick" if size else "find"
        self.run("filled", 1, 1, entries)

    def run(self, load: str, depth: int, seconds: float, most: int) -> float:
        assert self.client.stdout is not None
        print(load, depth, seconds, most, file=self.client.stdin)
        count, took = map(float, self.client.stdout.readline().split())
        return count / max(took, 1e-9)

    def read(self, depth: int, seconds: float, most: int = UNLIMITED) -> float:
        return self.run(self.load, depth, seconds, most)

    def add(self, count: int) -> float:
        return self.run("insert", PUT_DEPTH, 3600, count)


def tool(name: str) -> str:
    return str(ARGS.build.resolve() / "bench" / name)


def rate_of(load: subprocess.Popen[bytes]) -> float:
    output = load.communicate()[0]
    if load.returncode != 0:
        raise SystemExit("FAILED: the load")
    count, seconds = map(float, output.split())
    return count / seconds


def written_bytes(pids: list[int]) -> int:
    lines = [line for pid in pids for line in Path(f"/proc/{pid}/io").read_text(encoding="ascii").splitlines()]
    return sum(int(line.split()[1]) for line in lines if line.startswith("write_bytes:"))


def median_of(measure: Callable[[], float]) -> float:
    return statistics.median(measure() for _ in range(ARGS.rounds))


@contextlib.contextmanager
def demo(disk_bytes: int) -> Iterator[bench.Cluster]:
    with tempfile.TemporaryDirectory(prefix="skerry-large-") as folder:
        cluster = bench.Cluster(str((ARGS.skerry or ARGS.build / "skerry").resolve()), folder, disk_bytes)
        try:
            yield cluster
        finally:
            cluster.stop()


def reads(volume: Volume) -> dict[str, float]:
    volume.warm()
    figures = {"cache, MB": volume.cache_bytes() / 1e6}
    before = volume.osd_reads(), bench.cpu_seconds(volume.cluster.pids)
    rates = [volume.read(DEPTH, ARGS.seconds) for _ in range(ARGS.rounds)]
    count = sum(rates) * ARGS.seconds
    figures[f"random reads a second, {DEPTH} in flight"] = statistics.median(rates)
    figures["… reads from the disks for each"] = (volume.osd_reads() - before[0]) / count
    figures["… µs of the nodes' CPU for each"] = (bench.cpu_seconds(volume.cluster.pids) - before[1]) * 1e6 / count
    if isinstance(volume, Buckets):
        figures["a cached GET in another bucket meanwhile, ms"] = median_of(volume.other_ms)
    return figures


def additions(volume: Volume, count: int) -> dict[str, float]:
    before = written_bytes(volume.cluster.pids)
    return {f"new entries a second, {PUT_DEPTH} in flight": volume.add(count),
            "… KB written to all disks for each": (written_bytes(volume.cluster.pids) - before) / count / 1e3}


def compare(volume: Volume, title: str) -> None:
    """The fillers exist in both columns, so only the setting differs."""
    columns = []
    volume.shrink_cache()
    for share in SHARES:
        volume.cluster.cli("config", "set", "volume.cache", share)
        volume.keep_fillers_in_use()
        time.sleep(1.2)
        figures = reads(volume)
        volume.keep_fillers_in_use()
        figures["`volume check`, s"], figures["… reads for each entry"] = volume.check()
        columns.append(figures)
    for share, figures, count in zip(SHARES, columns, (ARGS.puts // 10, ARGS.puts)):
        volume.cluster.cli("config", "set", "volume.cache", share)
        volume.keep_fillers_in_use()
        figures |= additions(volume, count)
    small, cached = columns
    print(bench.table([f"{volume.entries:,} {title}, {volume.bytes / 1e6:,.0f} MB", "cached", "small cache", "ratio"],
                      ([row, f"{cached[row]:,.2f}", f"{small[row]:,.2f}", f"{small[row] / max(cached[row], 1e-9):.2f}"]
                       for row in cached)), flush=True)


def takeover_ms(volume: Volume) -> float:
    owner = volume.owner()
    if isinstance(volume, Buckets):
        volume.ports = [node["s3"].rsplit(":", 1)[1] for node in volume.cluster.nodes if node is not owner]
    os.kill(owner["pid"], signal.SIGKILL)
    begin = time.monotonic()
    volume.read(1, 0.01, 1)
    return (time.monotonic() - begin) * 1e3


def size_column(kind: str, entries: int) -> dict[str, float]:
    with demo((4 << 30) + entries * 1000) as cluster:
        volume = Buckets(cluster, entries, "serial") if kind == "objects" else Files(cluster, entries, 0)
        figures = {"database, MB": volume.bytes / 1e6, "cache limit, MB": volume.cache_bytes() / 1e6}
        figures[f"random reads a second, {DEPTH} in flight, cold"] = volume.read(DEPTH, ARGS.seconds)
        volume.read(DEPTH, entries / 1e6 * ARGS.warm_seconds)
        figures["… warm"] = median_of(lambda: volume.read(DEPTH, ARGS.seconds))
        figures["… warm, 1 in flight"] = median_of(lambda: volume.read(1, ARGS.seconds))
        figures |= additions(volume, ARGS.puts)
        figures["resident memory of the owner's node, MB"] = volume.metric("process_resident", nodes=[volume.owner()]) / 1e6
        figures["`volume check`, s"] = volume.check()[0]
        figures["takeover: from SIGKILL to the next reply, ms"] = takeover_ms(volume)
        return figures


def main() -> None:
    if "objects" in ARGS.parts:
        with demo(4 << 30) as cluster:
            buckets = Buckets(cluster, ARGS.objects, "scattered")
            buckets.add_bucket("other", "one")
            compare(buckets, f"objects of {OBJECT_BYTES} bytes")
    if "files" in ARGS.parts:
        with demo(4 << 30) as cluster:
            compare(Files(cluster, ARGS.files, FILE_BYTES), f"files of {FILE_BYTES:,} bytes")
    for kind in ("objects", "files") if "sizes" in ARGS.parts else ():
        columns = [size_column(kind, entries) for entries in ARGS.sizes]
        print(bench.table(["", *(f"{entries:,} {kind}" for entries in ARGS.sizes)],
                          ([row, *(f"{column[row]:,.1f}" for column in columns)] for row in columns[0])), flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("build", type=Path)
parser.add_argument("--parts", nargs="+", choices=("objects", "files", "sizes"), default=("objects", "files", "sizes"))
parser.add_argument("--skerry", type=Path, help="measure another program than the build's")
parser.add_argument("--objects", type=int, default=200_000)
parser.add_argument("--files", type=int, default=100_000)
parser.add_argument("--sizes", type=int, nargs="+", default=(1_000_000, 10_000_000))
parser.add_argument("--puts", type=int, default=40_000, help="enough for several checkpoints")
parser.add_argument("--rounds", type=int, default=3)
parser.add_argument("--seconds", type=float, default=2, help="of one load in one round")
parser.add_argument("--warm-seconds", type=float, default=15, help="for each million entries")
ARGS = parser.parse_args()
main()
