#!/usr/bin/env python3
"""What backups cost in bytes, requests and memory, and their rates beside `image export | zstd` and its reverse.

    bench/cluster/backup.py BUILD_DIR [PART...] [--nodes 1] [--mib 1024] [--runs 200] [--files 100000] [--rounds 3]
                            [--delay-ms 30] [--aging-runs 100] [--aging-writes 100] [--images 300]

Starts a demo in $TMPDIR, and prints a table in Markdown. The parts `writes`, `retention` and `memory` use a repository in
the S3 of a second demo. `rates` times whole commands, with a repository in a directory, and tells the median of
interleaved rounds. `latency` does the same through a relay to the second demo's S3, with and without a delay for each
request: in a fresh repository, after many runs of scattered writes, and with many small images.
Exits 1 if restored data is wrong, or if anything but a rate misses its aim.
"""

import argparse
import contextlib
import dataclasses
import hashlib
import json
import os
import random
import shlex
import shutil
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from slow_link import SlowLink

sys.path.insert(0, str(Path(__file__).parents[2] / "tests" / "process" / "common"))
from nfs_load import CREATE, GUARDED, MODE_ONLY, NFS, WRITE, Call, Client, Reply, opaque  # noqa: E402

MIB, BLOCK, BATCH, SMALL_MIB = 1 << 20, 4096, 100, 64
PARTS = ["rates", "writes", "retention", "memory", "latency"]


class Demo:
    def __init__(self, binary: Path, home: Path) -> None:
        self.folder, self.about = home.parent, json.loads((home / "demo.json").read_text())
        self.node = self.about["nodes"][0]
        self.words = [str(binary), "--dir", self.node["dir"]]

    def __call__(self, *words: object) -> Any:
        return json.loads(subprocess.check_output([*self.words, "-o", "json", *map(str, words)]))

    def shell(self, command: str) -> None:
        subprocess.run(["bash", "-o", "pipefail", "-c", command.replace("SKERRY", shlex.join(self.words))],
                       check=True, cwd=self.folder, stdout=subprocess.DEVNULL)

    def digest(self, image: str) -> bytes:
        words = [*self.words, "image", "export", image, "-"]
        with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as export:
            result = hashlib.sha256()
            while export.stdout and (data := export.stdout.read(MIB)):
                result.update(data)
        return result.digest()

    def check_restored(self, image: str, restored: str = "restored") -> None:
        if self.digest(restored) != self.digest(image):
            sys.exit("the restored image differs")

    def delete(self, image: str) -> None:
        """It waits a while for the purge, which would slow down what is timed next."""
        self("image", "delete", image, "--now", "--yes")
        deadline = time.monotonic() + 30
        while any(job["kind"] == "deletion" for job in self("jobs")) and time.monotonic() < deadline:
            time.sleep(0.2)


@contextlib.contextmanager
def demo(binary: Path, home: Path, nodes: int, mib: int) -> Iterator[Demo]:
    words = [str(binary), "demo", "--dir", str(home), "--nodes", str(nodes), "--size", f"{mib}M"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout and "ready\n" in process.stdout, "the demo did not start"
            yield Demo(binary, home)
        finally:
            process.terminate()
            process.communicate()


def row(what: str, figure: str, aim: str, is_met: bool) -> bool:
    print(f"| {what} | {figure} | {aim}{'' if is_met else ': missed'} |", flush=True)
    return is_met


def make_block() -> bytes:
    """Half of it compresses."""
    return os.urandom(BLOCK // 2) + b"x" * (BLOCK // 2)


def make_image(b: Demo, name: str, mib: int) -> None:
    with (b.folder / "raw").open("wb") as raw:
        raw.writelines(make_block() for _ in range(mib * MIB // BLOCK))
    b.shell(f"SKERRY image import raw {name} --raw 2>/dev/null && rm raw")


def seconds(work: Callable[[], object]) -> float:
    begin = time.monotonic()
    work()
    return time.monotonic() - begin


def time_round(b: Demo, is_checked: bool) -> tuple[float, ...]:
    b("backup", "target", "add", "near", b.folder / "repo", "--new-key", b.folder / "near.key")
    backup = seconds(lambda: b("backup", "run", "near", "vm"))
    export = seconds(lambda: b.shell("SKERRY image export vm - 2>/dev/null | zstd -qo vm.zst && sync vm.zst"))
    restore = seconds(lambda: b("backup", "restore", "near", "vm", "--as", "restored"))
    if is_checked:
        b.check_restored("vm")
    b.delete("restored")
    piped = seconds(lambda: b.shell("zstd -dc vm.zst | SKERRY image import - piped --raw 2>/dev/null"))
    b("backup", "target", "remove", "near")
    shutil.rmtree(b.folder / "repo")
    b.shell("rm vm.zst near.key")
    b.delete("piped")
    return backup, export, restore, piped


def measure_rates(b: Demo, options: argparse.Namespace) -> None:
    b("jobs", "pause", "scrub")
    backups, exports, restores, imports = zip(*(time_round(b, number == 0) for number in range(options.rounds)))
    for what, ours, piped in ("a full backup", backups, exports), ("a restore", restores, imports):
        ratios = [pipe / our for our, pipe in zip(ours, piped)]
        ratio, rate = statistics.median(ratios), options.mib * MIB / 1e6 / statistics.median(ours)
        spread = f"{min(ratios):.2f} to {max(ratios):.2f}"
        row(what, f"{rate:.0f} MB/s, {ratio:.2f} of the pipe through zstd ({spread})", "0.8", ratio >= 0.8)


def scatter(b: Demo, image: str, blocks: list[int]) -> None:
    (b.folder / "block").write_bytes(make_block())
    writes = " ".join(f"-c 'write -s block {block * BLOCK} {BLOCK}'" for block in blocks)
    b.shell(f"qemu-io -f raw -t writeback {writes} {b.node['nbd']}/{image}")


def add_target(b: Demo, store: Demo, name: str, endpoint: str) -> None:
    store("bucket", "create", name, "--user", "demo")
    (b.folder / "credentials").write_text(
        f"[default]\naws_access_key_id = {store.about['s3_key']}\naws_secret_access_key = {store.about['s3_secret']}\n")
    b("backup", "target", "add", name, f"s3://{name}/site", "--new-key", b.folder / f"{name}.key",
      "--endpoint", endpoint, "--credentials", b.folder / "credentials")


def measure_writes(b: Demo, store: Demo, options: argparse.Namespace) -> bool:
    b("backup", "run", "writes", "vm")
    scatter(b, "vm", random.Random(1).sample(range(options.mib * MIB // BLOCK), 100))
    cost, idle = (b("backup", "run", "writes", "vm")["counters"] for _ in range(2))
    return all([row(f"100 scattered writes of 4 KiB to {options.mib:,} MiB",
                    f"{cost['sent_bytes'] / MIB:.1f} MiB in {cost['requests']} requests", "under 10 MiB and 20 requests",
                    cost["sent_bytes"] < 10 * MIB and cost["requests"] < 20),
                row("no change", f"{idle['chunks']} chunks, in {idle['requests']} requests", "0 chunks", idle["chunks"] == 0)])


def measure_retention(b: Demo, store: Demo, options: argparse.Namespace) -> bool:
    """Five points have more data than one full backup, so this overstates the waste."""
    make_image(b, "small", SMALL_MIB)
    b("backup", "run", "retention", "small")
    full, dice, sizes = b("backup", "target", "show", "retention")["stored_bytes"], random.Random(1), []
    b("backup", "schedule", "retention", "small", "--every", "365d", "--keep", "last=5", "--yes")
    for _ in range(options.runs):
        scatter(b, "small", dice.sample(range(SMALL_MIB * MIB // BLOCK), 10))
        b("backup", "run", "retention")
        sizes.append(b("backup", "target", "show", "retention")["stored_bytes"] / full)
    last = next(bucket["used_bytes"] for bucket in store("bucket", "list") if bucket["name"] == "retention") / full
    b("backup", "restore", "retention", "small", "--as", "restored")
    b.check_restored("small")
    return row(f"{options.runs} runs that keep five, each after 10 such writes to {SMALL_MIB} MiB",
               f"{last:.2f} times a full backup, and at most {max(sizes):.2f} on the way", "2.5", max(last, *sizes) <= 2.5)


def call_all(client: Client, calls: list[Call]) -> list[Reply]:
    """Sends them at once. The replies, each behind its status, come in any order."""
    assert client.socket
    client.socket.sendall(b"".join(call.record for call in calls))
    replies = [Reply(client.receive(struct.unpack(">I", client.receive(4))[0] & 0x7FFFFFFF)) for _ in calls]
    for reply in replies:
        assert struct.unpack(">7I", reply.take(28))[1:] == (1, 0, 0, 0, 0, 0), "an NFS call has failed"
    return replies


def measure_memory(b: Demo, store: Demo, options: argparse.Namespace) -> bool:
    b("volume", "create", "many")
    b("export", "add", "many", "127.0.0.1", "--squash", "none", "--any-port")
    client = Client([b.node["nfs"]["port"]])
    root, data = client.mount("many"), struct.pack(">QII", 0, 2 * BLOCK, 2) + opaque(make_block() + make_block())
    for first in range(0, options.files, BATCH):
        names = (f"file-{number}".encode() for number in range(first, min(first + BATCH, options.files)))
        made = call_all(client, [Call(NFS, CREATE, opaque(root) + opaque(name) + GUARDED + MODE_ONLY) for name in names])
        call_all(client, [Call(NFS, WRITE, opaque(reply.opaque()) + data) for reply in made if reply.u32()])
    cost = b("backup", "run", "memory", "volume:many")["counters"]
    assert cost["chunks"] > options.files, "each file is a chunk of its own"
    return row(f"a volume with {options.files:,} files of 8 KiB", f"{cost['memory_bytes'] / MIB:.0f} MiB of memory", "under 256 MiB",
               cost["memory_bytes"] < 256 * MIB)


@dataclasses.dataclass
class Timing:
    seconds: float
    requests: int
    in_flight: int
    memory_bytes: int


def time_job(b: Demo, link: SlowLink, delay_ms: int, *words: object) -> Timing:
    link.delay, link.peak, begin = delay_ms / 1000, 0, time.monotonic()
    counters = b("backup", *words)["counters"]
    link.delay = 0
    return Timing(time.monotonic() - begin, counters["requests"], link.peak, counters["memory_bytes"])


def delays(options: argparse.Namespace) -> list[int]:
    """The two of each round, which take turns to go first."""
    return [delay for number in range(options.rounds) for delay in (0, options.delay_ms)[::-1 if number % 2 else 1]]


def compare(what: str, timings: list[Timing], options: argparse.Namespace, mib: int = 0) -> None:
    """With `mib` it tells rates, and else times."""
    near, far = ([t for t, delay in zip(timings, delays(options)) if delay == wanted] for wanted in (0, options.delay_ms))
    ratios = [fast.seconds / slow.seconds for fast, slow in zip(near, far)]
    ratio, medians = statistics.median(ratios), [statistics.median(t.seconds for t in each) for each in (near, far)]
    without, delayed = (f"{mib * MIB / 1e6 / median:.0f} MB/s" if mib else f"{median:.1f} s" for median in medians)
    row(what, f"{without}, and {delayed} with {options.delay_ms} ms: {ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f}); "
        f"{far[-1].requests} requests, up to {max(t.in_flight for t in far)} delayed at once",
        "0.7" if mib else "none", not mib or ratio >= 0.7)


def time_image(b: Demo, link: SlowLink, age: str, options: argparse.Namespace) -> list[Timing]:
    """Each restored image is then backed up as a new one, so all its data is uploaded."""
    restores, backups = [], []
    for number, delay in enumerate(delays(options)):
        name = f"restored-{time.monotonic_ns()}"
        restores.append(time_job(b, link, delay, "restore", "latency", "vm", "--as", name))
        if number < 2:
            b.check_restored("vm", name)
        backups.append(time_job(b, link, delay, "run", "latency", name))
        b.delete(name)
        b("backup", "run", "latency")  # This prunes it, which would slow down the next backup.
    compare(f"a backup of {options.mib:,} MiB, {age}", backups, options, options.mib)
    compare(f"a restore of {options.mib:,} MiB, {age}", restores, options, options.mib)
    return restores + backups


def time_small_images(b: Demo, link: SlowLink, options: argparse.Namespace) -> list[Timing]:
    names, timings = [f"small-{number}" for number in range(options.images)], []
    for name in names:
        b("image", "create", name, "1M", "--labels", "small")
    for delay in [0, *delays(options)]:
        for name in names:
            scatter(b, name, [0])
        timings.append(time_job(b, link, delay, "run", "latency", "--label", "small"))
    compare(f"a run of {options.images} images with one write each", timings[1:], options)
    return timings


def measure_latency(b: Demo, store: Demo, options: argparse.Namespace) -> bool:
    link, dice = SlowLink(store.node["s3"]), random.Random(1)
    add_target(b, store, "latency", link.url)
    for site in b, store:
        site("jobs", "pause", "scrub")
    b("backup", "schedule", "latency", "vm", "--every", "365d", "--keep", "last=1", "--yes")
    b("backup", "run", "latency")
    timings = time_image(b, link, "fresh", options)
    for _ in range(options.aging_runs):
        scatter(b, "vm", dice.sample(range(options.mib * MIB // BLOCK), options.aging_writes))
        b("backup", "run", "latency")
    timings += time_image(b, link, f"after {options.aging_runs} runs of {options.aging_writes} writes", options)
    timings += time_small_images(b, link, options) if options.images else []
    peak = max(t.memory_bytes for t in timings)
    return row("the worker's peak memory in these jobs", f"{peak / MIB:.0f} MiB", "512 MiB", peak <= 512 * MIB)


def measure_costs(b: Demo, store: Demo, options: argparse.Namespace) -> bool:
    met = []
    for part, measure in ("writes", measure_writes), ("retention", measure_retention), ("memory", measure_memory):
        if part in options.parts:
            add_target(b, store, part, store.node["s3"])
            met.append(measure(b, store, options))
    if "latency" in options.parts:
        met.append(measure_latency(b, store, options))
    return all(met)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=Path)
    parser.add_argument("parts", nargs="*", default=PARTS, metavar="PART", help=", ".join(PARTS))
    for option, default in [("--nodes", 1), ("--mib", 1024), ("--runs", 200), ("--files", 100000), ("--rounds", 3),
                            ("--delay-ms", 30), ("--aging-runs", 100), ("--aging-writes", 100), ("--images", 300)]:
        parser.add_argument(option, type=int, default=default)
    options = parser.parse_args()
    if not set(options.parts) <= set(PARTS):
        parser.error(f"the parts are {', '.join(PARTS)}")
    if options.delay_ms < 1 or options.rounds < 1:
        parser.error("--delay-ms and --rounds must be at least 1")
    binary, disk_mib = options.build.resolve() / "skerry", 3 * options.mib + options.files // 50 + 1024
    with tempfile.TemporaryDirectory(prefix="skerry-backup-") as name, demo(binary, Path(name) / "site", options.nodes, disk_mib) as b:
        print("| what | measured | aim |\n|---|---|---|", flush=True)
        if {"rates", "writes", "latency"} & set(options.parts):
            make_image(b, "vm", options.mib)
        if "rates" in options.parts:
            measure_rates(b, options)
        if set(options.parts) != {"rates"}:
            with demo(binary, Path(name) / "store", 1, disk_mib) as store:
                if not measure_costs(b, store, options):
                    sys.exit("a cost has missed its aim")


if __name__ == "__main__":
    main()
