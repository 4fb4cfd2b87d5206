#!/usr/bin/env python3
"""What erasure coding costs beside three replicas, with all disks and with one missing.

    bench/cluster/codes.py BUILD_DIR [--rounds N] [--seconds N] [POOL ...]

POOL is K+M, or `replicas`. Each pool gets a cluster of three nodes with as many disks as it has shards: files in memory. The
third node has one of them, and is killed for the second half. Figures are medians of rounds in which the pools take turns:
operations per second, and the nodes' CPU time for each.
"""

import argparse
import os
import re
import signal
import tempfile
from statistics import median
from typing import Any

import clusters as bench

DISK_BYTES = 512 << 20
PGS = 32
ROWS = {
    "random write 4 KiB, depth 32": bench.ROWS["write-32"],
    "sequential write 128 KiB, depth 4": bench.ROWS["seqwrite"],
    "random read 4 KiB, depth 1": bench.ROWS["read-1"],
    "sequential read 4 MiB, depth 4": bench.ROWS["seqread"],
}
Figures = dict[str, Any]


def prepare(cluster: Any, pool: str) -> None:
    disks = 3 if pool == "replicas" else sum(map(int, pool.split("+")))
    for number in range(3, disks):
        node = cluster.nodes[number % 2]["dir"]
        path = os.path.join(node, f"disk{number}")
        with open(path, "wb") as disk:
            disk.write(bytes(DISK_BYTES))
        bench.run([cluster.skerry, "--dir", node, "disk", "add", path])
    shape = ["--replicas", "3"] if pool == "replicas" else ["--ec", pool]
    cluster.cli("pool", "create", bench.CODED, "--domain", "osd", "--pgs", str(PGS), *shape)
    cluster.cli("image", "create", bench.IMAGE, "128M", "--pool", bench.CODED)
    cluster.wait_for("the pool", lambda: bool(cluster.get(f"pools/{bench.CODED}")["pgs_whole"] == PGS))
    cluster.wait_for("rebalancing", lambda: not cluster.get("status")["pgs"]["misplaced"])


def measure_rows(cluster: Any, seconds: int, suffix: str) -> Figures:
    cluster.bench("--fill")  # which also waits until every placement group serves
    return {row + suffix: cluster.bench("--pattern", pattern, "--size", str(size), "--depth", str(depth),
                                        "--time", str(seconds), "--as-writer")
            for row, (pattern, size, depth) in ROWS.items()}


def measure(skerry: str, pool: str, seconds: int) -> Figures:
    with tempfile.TemporaryDirectory(prefix="skerry-bench-", dir="/dev/shm") as directory:
        cluster = bench.Cluster(skerry, directory, DISK_BYTES, bench.write_all_over)
        try:
            prepare(cluster, pool)
            whole = measure_rows(cluster, seconds, "")
            os.kill(cluster.pids.pop(), signal.SIGKILL)
            return whole | measure_rows(cluster, seconds, ", degraded")
        finally:
            cluster.stop()


def cell(rounds: list[Figures], row: str) -> str:
    return "; ".join(f"{median(one[row][name] for one in rounds):,.0f}" for name in ("iops", "processes_cpu_us"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("pools", nargs="*", default=["replicas", "2+1", "4+2", "8+3"], metavar="POOL")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=2)
    options = parser.parse_intermixed_args()
    if min(options.rounds, options.seconds) < 1 or not all(re.fullmatch(r"replicas|\d\d?\+\d", pool) for pool in options.pools):
        parser.error("--rounds and --seconds are at least 1, and a POOL is K+M or replicas")
    skerry = os.path.abspath(os.path.join(options.build, "skerry"))
    figures: dict[str, list[Figures]] = {pool: [] for pool in options.pools}
    for pool in options.pools * options.rounds:
        figures[pool].append(measure(skerry, pool, options.seconds))
    lines = [[row, *(cell(rounds, row) for rounds in figures.values())] for row in figures[options.pools[0]][0]]
    print(bench.table(["operations per second; CPU µs", *figures], lines))


if __name__ == "__main__":
    main()
