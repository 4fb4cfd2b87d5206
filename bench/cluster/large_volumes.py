#!/usr/bin/env python3
"""Volumes that are larger than their cache, on a demo of three nodes whose disks are files in $TMPDIR. Prints tables in Markdown.

`objects` and `files` measure a database with a tenth of it in the cache, and then with all of it. `volume.cache` goes no lower
than 1 %, so the nodes see a made-up memory limit, in a mount namespace (root). With --baseline, an earlier release takes turns
with the build. `sizes` gives time and memory with the default cache; ten million objects need about 15 GB of disk.
Rows are inserted directly into the databases.
"""

import argparse
import contextlib
import http.client
import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.parse
from pathlib import Path
from typing import Any, Callable, Iterator, Optional, Sequence

import clusters as bench
from clusters import Figures

DEPTH, PUT_DEPTH, PAGE, CACHED_PAGE = 64, 32, 4096, 4416
FOREVER, UNLIMITED = 3600, 10**9
SMALL_SHARE, LARGE_SHARE = "1%", "75%"
FAST, FAST_CPU = f"random reads a second, {DEPTH} in flight", "… µs of the nodes' CPU for each"


class Cluster(bench.Cluster):
    """With `memory`, its nodes take that for their cgroup's limit."""

    def __init__(self, skerry: Path, directory: str, disk_bytes: int, memory: Optional[int]) -> None:
        self.memory = memory
        super().__init__(str(skerry.resolve()), directory, disk_bytes)

    def spawn(self, argv: list[str]) -> int:
        if self.memory is None:
            return super().spawn(argv)
        Path(self.dir, "cgroup/memory").mkdir(parents=True)
        for name in "memory.max", "memory/memory.limit_in_bytes":
            Path(self.dir, "cgroup", name).write_text(str(self.memory), encoding="ascii")
        return super().spawn(["unshare", "-m", "sh", "-c", 'mount --bind "$0/cgroup" /sys/fs/cgroup && exec "$@"', self.dir, *argv])

    def metric(self, name: str, label: str = "", nodes: Optional[list[dict[str, Any]]] = None) -> float:
        total = 0.0
        for node in nodes or self.nodes:
            url = urllib.parse.urlsplit(node["metrics"])
            with contextlib.closing(http.client.HTTPConnection(url.netloc)) as connection:
                connection.request("GET", url.path)
                lines = connection.getresponse().read().decode().splitlines()
            total += sum(float(line.split()[-1]) for line in lines if line.startswith("skerry_" + name) and label in line)
        return total

    def osd_reads(self) -> float:
        return self.metric("osd_operation_seconds_count", '"read"')

    def written_bytes(self) -> int:
        lines = [line for pid in self.pids for line in Path(f"/proc/{pid}/io").read_text(encoding="ascii").splitlines()]
        return sum(int(line.split()[1]) for line in lines if line.startswith("write_bytes:"))


class Volume:
    """The one volume that is measured. Its loads return requests per second."""

    name = ""

    def __init__(self, cluster: Cluster, entries: int, pages_per_read: int) -> None:
        self.cluster, self.entries, self.pages_per_read, self.bytes = cluster, entries, pages_per_read, 0

    def read(self, depth: int, seconds: float, most: int = UNLIMITED) -> float:
        raise NotImplementedError

    def add(self, depth: int, seconds: float, most: int = UNLIMITED) -> float:
        """Objects, or empty files. Their names lie among the others."""
        raise NotImplementedError

    def show(self) -> Any:
        return json.loads(self.cluster.cli("-o", "json", "volume", "show", self.name))

    def owner(self) -> dict[str, Any]:
        name = self.show()["owner"]
        return next(node for node in self.cluster.nodes if node["name"] == name)

    def fill(self, count: int, *options: int) -> None:
        self.bytes = int(bench.run([tool("bench_volume_fill"), self.cluster.nodes[0]["dir"], self.name, *map(str, (count, *options))]))
        self.cluster.wait_for("the entries", lambda: (self.show().get("files") or 0) >= self.entries)

    def cache_bytes(self) -> float:
        return self.cluster.metric("volume_cache_max_bytes", f'volume="{self.name}"')

    def set_cache(self, share: str) -> None:
        self.cluster.cli("config", "set", "volume.cache", share)
        time.sleep(1.2)  # the next cleaning applies it

    def warm(self) -> None:
        """Until a cache is full, or lacks less than 1 % of the pages that reads need."""
        self.read(1, FOREVER, 1)
        pages, room = self.bytes / PAGE, self.cache_bytes() / CACHED_PAGE
        self.read(DEPTH, FOREVER, int((5 * pages if pages < room else 2 * room) / self.pages_per_read))

    def check(self) -> Figures:
        before, begin = self.cluster.osd_reads(), time.monotonic()
        self.cluster.cli("volume", "check", self.name)
        return {"`volume check`, s": time.monotonic() - begin,
                "… its reads for each entry": (self.cluster.osd_reads() - before) / self.entries}

    def take_over(self) -> Figures:
        os.kill(self.owner()["pid"], signal.SIGKILL)
        begin = time.monotonic()
        self.read(1, FOREVER, 1)
        return {"takeover: from SIGKILL to the next reply, ms": (time.monotonic() - begin) * 1e3}


class Buckets(Volume):
    name = "s3"

    def __init__(self, cluster: Cluster, entries: int, size: int, prefix: str) -> None:
        super().__init__(cluster, entries, 2)
        demo = json.loads(Path(cluster.dir, "demo", "demo.json").read_text(encoding="utf-8"))
        self.keys = {"AWS_ACCESS_KEY_ID": demo["s3_key"], "AWS_SECRET_ACCESS_KEY": demo["s3_secret"]}
        self.size, self.prefix, self.gateways = size, prefix, cluster.nodes
        self.add_bucket("large", prefix)
        self.fill(entries - 1)
        self.add_bucket("other", "one")

    def start(self, operation: str, bucket: str, prefix: str, depth: int, seconds: float, keys: int) -> subprocess.Popen[bytes]:
        words = [operation, bucket, prefix, self.size, depth, seconds, keys, *(node["s3"].rsplit(":", 1)[1] for node in self.gateways)]
        return subprocess.Popen([tool("bench_gw_s3_load"), *map(str, words)], env=self.keys, stdout=subprocess.PIPE)

    def add_bucket(self, name: str, prefix: str) -> None:
        """With one object."""
        for operation in "mb", "put":
            rate_of(self.start(operation, name, prefix, 1, FOREVER, 1))

    def run(self, operation: str, depth: int, seconds: float, most: int = UNLIMITED) -> float:
        return rate_of(self.start(f"{operation}={most}", "large", self.prefix, depth, seconds, self.entries))

    def read(self, depth: int, seconds: float, most: int = UNLIMITED) -> float:
        return self.run("get", depth, seconds, most)

    def add(self, depth: int, seconds: float, most: int = UNLIMITED) -> float:
        return self.run("insert", depth, seconds, most)

    def other_ms(self) -> float:
        """Of a GET in the bucket `other`, while `large` is read."""
        load = self.start("get", "large", self.prefix, DEPTH, ARGS.seconds + 0.2, self.entries)
        time.sleep(0.1)
        rate = rate_of(self.start("get", "other", "one", 1, ARGS.seconds, 1))
        rate_of(load)
        return 1e3 / rate

    def add_and_watch(self, count: int) -> Figures:
        """A checkpoint stops all requests of the volume."""
        load, longest = self.start(f"insert={count}", "large", self.prefix, PUT_DEPTH, FOREVER, self.entries), 0.0
        while load.poll() is None:
            longest = max(longest, 1 / rate_of(self.start("get=1", "other", "one", 1, FOREVER, 1)))
            time.sleep(0.1)
        return {f"{count:,} new entries, {PUT_DEPTH} in flight: a second": rate_of(load),
                "… the longest GET meanwhile, ms": longest * 1e3}

    def take_over(self) -> Figures:
        owner = self.owner()
        self.gateways = [node for node in self.gateways if node is not owner]
        return super().take_over()


class Files(Volume):
    """A read is a LOOKUP, and a READ unless the files are empty. The client uses another node than the owner."""

    name = "files"

    def __init__(self, cluster: Cluster, entries: int, size: int) -> None:
        super().__init__(cluster, entries, 1 if size else 2)
        cluster.cli("volume", "create", self.name)
        cluster.cli("export", "add", self.name, "127.0.0.1", "--squash", "none", "--any-port")
        cluster.wait_for("an owner", lambda: bool(self.show().get("files")))
        self.fill(entries, size)
        owner = self.owner()
        port = str(next(node for node in cluster.nodes if node is not owner)["nfs"]["port"])
        self.client = subprocess.Popen([tool("bench_nfs_load"), port, port, "/" + self.name], stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE, bufsize=0)
        cluster.processes.append(self.client)
        self.load = "pick" if size else "find"
        self.run("filled", 1, 1, entries)

    def run(self, load: str, depth: int, seconds: float, most: int) -> float:
        assert self.client.stdin is not None and self.client.stdout is not None
        self.client.stdin.write(f"{load} {depth} {seconds} {most}\n".encode())
        count, took = map(float, self.client.stdout.readline().split())
        return count / max(took, 1e-9)

    def read(self, depth: int, seconds: float, most: int = UNLIMITED) -> float:
        return self.run(self.load, depth, seconds, most)

    def add(self, depth: int, seconds: float, most: int = UNLIMITED) -> float:
        return self.run("insert", depth, seconds, most)


def tool(name: str) -> str:
    return str(ARGS.build.resolve() / "bench" / name)


def rate_of(load: subprocess.Popen[bytes]) -> float:
    output = load.communicate()[0]
    if load.returncode != 0:
        sys.exit("FAILED: the load")
    count, seconds = map(float, output.split())
    return count / seconds


@contextlib.contextmanager
def demo(skerry: Path, disk_bytes: int, memory: Optional[int] = None) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="skerry-large-") as folder:
        cluster = Cluster(skerry, folder, disk_bytes, memory)
        try:
            yield cluster
        finally:
            cluster.stop()


def in_turns(volumes: Sequence[Volume], measure: Callable[[Volume], Figures]) -> list[Figures]:
    """The medians of each volume's rounds."""
    samples: list[list[Figures]] = [[] for _ in volumes]
    for turn in range(ARGS.rounds):
        for volume, own in list(zip(volumes, samples))[::-1 if turn % 2 else 1]:
            own.append(measure(volume))
    return [{row: statistics.median(sample[row] for sample in own) for row in own[0]} for own in samples]


def show(head: list[str], columns: list[Figures]) -> None:
    def text(figure: Optional[float]) -> str:
        return "" if figure is None else f"{figure:,.{0 if figure >= 100 else 1 if figure >= 10 else 2}f}"

    print(bench.table(head, ([row, *(text(column.get(row)) for column in columns)] for row in columns[0])), flush=True)


def ratios(above: Figures, below: Figures) -> Figures:
    return {row: above[row] / below[row] for row in above if below.get(row)}


# ---- A tenth in the cache, and all of it ----

def busy_reads(volume: Volume) -> Figures:
    reads, cpu = volume.cluster.osd_reads(), bench.cpu_seconds(volume.cluster.pids)
    rate = volume.read(DEPTH, ARGS.seconds)
    figures = {FAST: rate, FAST_CPU: (bench.cpu_seconds(volume.cluster.pids) - cpu) * 1e6 / (rate * ARGS.seconds),
               "… reads from the disks for each": (volume.cluster.osd_reads() - reads) / (rate * ARGS.seconds)}
    if isinstance(volume, Buckets):
        figures["… a cached GET in another bucket meanwhile, ms"] = volume.other_ms()
    return figures


def with_cache(volumes: Sequence[Volume], share: str) -> list[Figures]:
    for volume in volumes:
        volume.set_cache(share)
        volume.warm()
    return [{"database ÷ cache": volume.bytes / volume.cache_bytes()} | figures
            for volume, figures in zip(volumes, in_turns(volumes, busy_reads))]


def other_rates(volume: Volume) -> Figures:
    figures = {"random reads a second, 1 in flight": volume.read(1, ARGS.seconds)}
    if isinstance(volume, Buckets):
        figures["listings a second, 1 in flight"] = volume.run("list", 1, ARGS.seconds)
    return figures | {f"new entries a second, {depth} in flight": volume.add(depth, ARGS.seconds) for depth in (1, PUT_DEPTH)}


def written(volume: Buckets) -> Figures:
    """From one checkpoint to another. One comes early when the cache shrinks, so this errs on the high side."""
    def checkpoint() -> None:
        volume.set_cache(SMALL_SHARE)
        volume.add(1, FOREVER, 2)
        volume.set_cache(LARGE_SHARE)

    checkpoint()
    volume.warm()
    before = volume.cluster.written_bytes()
    figures = volume.add_and_watch(ARGS.puts)
    checkpoint()
    return figures | {"… KB written to all disks for each": (volume.cluster.written_bytes() - before) / ARGS.puts / 1e3}


def compare(title: str, estimated_bytes: int, make: Callable[[Cluster], Volume]) -> None:
    programs = {"this build": ARGS.build / "skerry"} | ({"baseline": ARGS.baseline} if ARGS.baseline else {})
    with contextlib.ExitStack() as stack:
        volumes = [make(stack.enter_context(demo(program, 4 << 30, 10 * estimated_bytes))) for program in programs.values()]
        small = with_cache(volumes, SMALL_SHARE)
        small[0] |= volumes[0].check()
        cached = with_cache(volumes, LARGE_SHARE)
        for figures, more in zip(cached, in_turns(volumes, other_rates)):
            figures |= more
        if isinstance(volumes[0], Buckets):
            cached[0] |= written(volumes[0])
    title = f"{volumes[0].entries:,} {title}, {volumes[0].bytes / 1e6:,.0f} MB"
    show([title, *(f"{name}: {what}" for name in programs for what in ("small cache", "cached", "ratio"))],
         [column for few, every in zip(small, cached) for column in (few, every, ratios(few, every))])
    del cached[0]["database ÷ cache"]
    show(["cached", *programs, *(["ratio"] if ARGS.baseline else [])], [*cached, *(ratios(cached[0], other) for other in cached[1:])])


# ---- Sizes ----

def size_column(kind: str, entries: int) -> Figures:
    with demo(ARGS.build / "skerry", (4 << 30) + entries * 500) as cluster:
        volume = Buckets(cluster, entries, 64, "serial") if kind == "objects" else Files(cluster, entries, 0)
        figures = {"database, MB": volume.bytes / 1e6, FAST + ", cold": volume.read(DEPTH, ARGS.seconds)}
        volume.warm()
        for depth in DEPTH, 1:
            figures[f"… warm, {depth} in flight"] = statistics.median(volume.read(depth, ARGS.seconds) for _ in range(ARGS.rounds))
        figures["cache limit, MB"] = volume.cache_bytes() / 1e6
        figures["resident memory of the owner's node, MB"] = cluster.metric("process_resident", nodes=[volume.owner()]) / 1e6
        figures |= volume.check()
        figures[f"{ARGS.puts // 5:,} new entries, {PUT_DEPTH} in flight: a second"] = volume.add(PUT_DEPTH, FOREVER, ARGS.puts // 5)
        return figures | volume.take_over()


def main() -> None:
    if "objects" in ARGS.parts:
        compare("objects of 200 bytes", ARGS.objects * 420, lambda cluster: Buckets(cluster, ARGS.objects, 200, "scattered"))
    if "files" in ARGS.parts:
        compare("files of 4,000 bytes", ARGS.files * 4200, lambda cluster: Files(cluster, ARGS.files, 4000))
    for kind, title in (("objects", "objects of 64 bytes"), ("files", "empty files")) if "sizes" in ARGS.parts else ():
        show([title, *(f"{entries:,}" for entries in ARGS.sizes)], [size_column(kind, entries) for entries in ARGS.sizes])


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("build", type=Path)
parser.add_argument("--parts", nargs="+", choices=("objects", "files", "sizes"), default=("objects", "files", "sizes"))
parser.add_argument("--baseline", type=Path, metavar="PROGRAM", help="the skerry of an earlier release")
parser.add_argument("--objects", type=int, default=200_000)
parser.add_argument("--files", type=int, default=20_000)
parser.add_argument("--sizes", type=int, nargs="+", default=(1_000_000, 10_000_000))
parser.add_argument("--puts", type=int, default=50_000, help="enough for two checkpoints; `sizes` makes a fifth of them")
parser.add_argument("--rounds", type=int, default=5)
parser.add_argument("--seconds", type=float, default=1.5, help="of one load in one round")
ARGS = parser.parse_args()
main()
