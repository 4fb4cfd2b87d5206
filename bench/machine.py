#!/usr/bin/env python3
"""If bench/run.sh misses its aims, is that the machine or the program?

    bench/machine.py BUILD_DIR FIRST_SKERRY [--rounds N] [--seconds N] [ROW ...]

Two yardsticks take turns with `skerry bench` of BUILD_DIR, all with files in memory:

- `bare` (bench/bench_io_bare.c) only passes the bytes. It runs sleeping and polling, with small and large batches, and
  each figure of a round is the best of these: no single run need have all of them.
- FIRST_SKERRY is the program of the first release, which the aims were to improve on. It has no near reads.

Figures are medians of the rounds, with their range.
"""

import argparse
import contextlib
import itertools
import json
import os
import tempfile
from functools import partial
from statistics import median
from typing import Any, Callable, Iterator

import run as bench

MEMORY = "/dev/shm"
IMAGE_BYTES = 256 << 20
ROWS = [row for row in bench.BARS if row != "seqread"]  # bare takes 128 KiB at most
Figures = dict[str, float]
Rounds = list[dict[str, Figures]]  # of a row, by way


@contextlib.contextmanager
def bench_of(options: argparse.Namespace, skerry: str) -> Iterator[Any]:
    settings = argparse.Namespace(skerry=os.path.abspath(skerry), seconds=options.seconds, image_bytes=IMAGE_BYTES,
                                  disk_bytes=3 * IMAGE_BYTES, tls=False)
    with tempfile.TemporaryDirectory(prefix="skerry-bench-", dir=MEMORY) as directory:
        one = bench.Bench(settings, "memory", directory, bench.LoopDevices(directory))
        try:
            one.cluster.cli("image", "create", bench.IMAGE, str(IMAGE_BYTES))
            one.cluster.bench("--fill")
            yield one
        finally:
            one.cluster.stop()


def measure_bare(options: argparse.Namespace, row: str) -> Figures:
    pattern, size, depth = bench.ROWS[row]
    runs = []
    batches = ["32K", "64K", "128K"] if size == 4096 and depth > 1 else ["128K"]
    for wait, batch in itertools.product(("sleep", "poll"), batches):
        client, nodes = bench.run([os.path.join(options.build, "bench", "bench_io_bare"), MEMORY, "--wait", wait,
                                   "--pattern", pattern, "--size", str(size), "--depth", str(depth),
                                   "--batch", batch, "--time", str(options.seconds)]).splitlines()
        runs.append(json.loads(client) | json.loads(nodes))
    return {name: (max if name in bench.MORE_IS_BETTER else min)(one[name] for one in runs) for name in runs[0]}


def measure(options: argparse.Namespace) -> dict[str, Rounds]:
    rows: dict[str, Rounds] = {row: [] for row in options.rows}
    with bench_of(options, options.first) as first, bench_of(options, os.path.join(options.build, "skerry")) as ours:
        ways: list[tuple[str, Callable[[str], Figures]]] = [
            ("bare", partial(measure_bare, options)), ("library", ours.library), ("first", first.far)]
        for _ in range(options.rounds):
            for row, rounds in rows.items():
                rounds.append({way: run(row) for way, run in ways})
            ways.reverse()
    return rows


def describe(values: list[float]) -> str:
    return f"{bench.number(median(values))} ({bench.number(min(values))} to {bench.number(max(values))})"


def tell(rows: dict[str, Rounds]) -> str:
    lines = []
    for row, rounds in rows.items():
        for figure, _, aim in bench.BARS[row]:
            cells = [describe([one[way][figure] for one in rounds]) for way in ("bare", "first", "library")]
            lines.append([bench.title(row), figure, bench.number(aim), *cells])
    return str(bench.table(["work", "figure", "aim", "bare", "first release", "this build"], lines))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("first")
    parser.add_argument("rows", nargs="*", default=ROWS, metavar="ROW")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=1)
    options = parser.parse_intermixed_args()
    for row in set(options.rows) - set(ROWS):
        parser.error(f"{row} is no ROW; rows are {', '.join(ROWS)}")
    if min(options.rounds, options.seconds) < 1:
        parser.error("--rounds and --seconds are at least 1")
    print(tell(measure(options)), json.dumps(bench.machine()), sep="\n")


if __name__ == "__main__":
    main()
