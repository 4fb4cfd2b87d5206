#!/usr/bin/env python3
"""What backups cost: bytes, requests and memory, and their rates beside `image export | zstd` and its reverse.

    bench/cluster/backup.py BUILD_DIR [--mib 1024] [--files 100000] [--runs 200]

Starts a demo of three nodes with its files and the repository in $TMPDIR, and prints a table in Markdown. The rates
include the second that a job may wait for its worker. Exits 1 if restored data is wrong. A missed aim is only told.
"""

import argparse
import hashlib
import json
import os
import random
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

MIB, BLOCK = 1 << 20, 4096


class Bench:
    def __init__(self, binary: Path, folder: Path, mib: int) -> None:
        self.folder, self.size = folder, mib * MIB
        self.node = json.loads((folder / "demo" / "demo.json").read_text())["nodes"][0]
        self.words = [str(binary), "--dir", self.node["dir"]]

    def __call__(self, *words: object) -> Any:
        return json.loads(subprocess.check_output([*self.words, "-o", "json", *map(str, words)]))

    def shell(self, command: str) -> None:
        subprocess.run(["bash", "-o", "pipefail", "-c", command.replace("SKERRY", shlex.join(self.words))],
                       check=True, cwd=self.folder, stdout=subprocess.DEVNULL)

    def rate(self, work: Callable[[], object]) -> float:
        begin = time.monotonic()
        work()
        return self.size / 1e6 / (time.monotonic() - begin)

    def digest(self, image: str) -> bytes:
        words = [*self.words, "image", "export", image, "-"]
        with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as export:
            result = hashlib.sha256()
            while export.stdout and (data := export.stdout.read(MIB)):
                result.update(data)
        return result.digest()

    def scatter(self, count: int) -> None:
        (self.folder / "block").write_bytes(os.urandom(BLOCK))
        blocks = random.sample(range(self.size // BLOCK), count)
        writes = " ".join(f"-c 'write -s block {block * BLOCK} {BLOCK}'" for block in blocks)
        self.shell(f"qemu-io -f raw {writes} {self.node['nbd']}/vm")


def row(what: str, figure: str, aim: str = "") -> None:
    print(f"| {what} | {figure} | {aim} |", flush=True)


def measure_rates(b: Bench) -> None:
    with (b.folder / "raw").open("wb") as raw:  # half of each block compresses
        for _ in range(b.size // BLOCK):
            raw.write(os.urandom(BLOCK // 2) + b"x" * (BLOCK // 2))
    b.shell("SKERRY image import raw vm --raw 2>/dev/null && rm raw")
    pairs = {
        "full backup": (b.rate(lambda: b("backup", "run", "off", "vm")),
                        b.rate(lambda: b.shell("SKERRY image export vm - 2>/dev/null | zstd -qo vm.zst && sync vm.zst"))),
        "restore": (b.rate(lambda: b("backup", "restore", "off", "vm", "--as", "restored")),
                    b.rate(lambda: b.shell("zstd -dc vm.zst | SKERRY image import - piped --raw 2>/dev/null"))),
    }
    for what, (ours, piped) in pairs.items():
        row(what, f"{ours:.0f} MB/s, {ours / piped:.2f} of the pipe through zstd", "0.8")
    if b.digest("restored") != b.digest("vm"):
        sys.exit("the restored image differs")
    for image in "restored", "piped":
        b("image", "delete", image, "--now", "--yes")


def measure_increments(b: Bench, runs: int) -> None:
    b.scatter(100)
    cost = b("backup", "run", "off", "vm")["counters"]
    row("100 scattered writes of 4 KiB", f"{cost['sent_bytes'] / MIB:.1f} MiB in {cost['requests']} requests", "10 MiB, 20 requests")
    row("no change", f"{b('backup', 'run', 'off', 'vm')['counters']['chunks']} chunks", "0")
    first = b("backup", "target", "show", "off")["stored_bytes"]
    b("backup", "schedule", "off", "vm", "--every", "365d", "--keep", "last=5")
    for _ in range(runs):
        b.scatter(100)
        b("backup", "run", "off")
    stored = sum(path.stat().st_size for path in (b.folder / "repo").rglob("*") if path.is_file())
    row(f"the repository after {runs} runs that keep five", f"{stored / first:.2f} times its size at the start", "2.5")
    b("backup", "schedule", "off", "--every", "none")


def measure_memory(b: Bench, files: int) -> None:
    sys.path.insert(0, str(Path(__file__).parents[2] / "tests" / "process" / "common"))
    from nfs_load import CREATE, GUARDED, Client

    def make(first: int) -> None:
        client = Client([b.node["nfs"]["port"]])
        root = client.mount("many")
        for number in range(first, files, 16):
            client.write(client.make(CREATE, root, f"file-{number}", GUARDED), os.urandom(2 * BLOCK))

    b("volume", "create", "many")
    b("export", "add", "many", "127.0.0.1", "--squash", "none", "--any-port")
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(make, range(16)))
    cost = b("backup", "run", "off", "volume:many")["counters"]
    row(f"a volume with {files:,} files of 8 KiB", f"{cost['memory_bytes'] / MIB:.0f} MiB of memory", "256 MiB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path)
    for option, default in ("--mib", 1024), ("--files", 100000), ("--runs", 200):
        parser.add_argument(option, type=int, default=default)
    options = parser.parse_args()
    binary = options.build.resolve() / "skerry"
    with tempfile.TemporaryDirectory(prefix="skerry-backup-") as name:
        folder = Path(name)
        with subprocess.Popen([binary, "demo", "--dir", folder / "demo"], stdout=subprocess.PIPE, text=True) as demo:
            try:
                assert demo.stdout and "ready\n" in demo.stdout, "the demo did not start"
                b = Bench(binary, folder, options.mib)
                b("backup", "target", "add", "off", folder / "repo", "--new-key", folder / "key")
                print("| what | measured | aim |\n|---|---|---|")
                measure_rates(b)
                measure_increments(b, options.runs)
                measure_memory(b, options.files)
            finally:
                demo.terminate()
                demo.communicate()


if __name__ == "__main__":
    main()
