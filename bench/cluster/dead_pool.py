#!/usr/bin/python3
"""What share of their rate do NBD, NFS and S3 clients keep while thousands of requests wait for a dead pool?

    bench/cluster/dead_pool.py BUILD_DIR [--rounds N] [--seconds S]

Rounds without and with waiting requests alternate. Prints the medians, and fails if a load keeps less than half.
"""

import argparse
import functools
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Callable
from urllib.parse import urlsplit

from clusters import Cluster, run, table

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/process/common"))
from waiters import MIB, Outage, until  # noqa: E402

DEPTH = 16
Loads = dict[str, Callable[[], float]]
IN_FLIGHT = {"nbd": "nbd_requests_in_flight", "nfs": "nfs_calls_in_flight", "s3": "s3_requests_in_flight"}


def rate_of(line: str) -> float:
    operations, seconds = map(float, line.split())
    return operations / seconds


def nbd_loads(outage: Outage, programs: Path, seconds: float) -> Loads:
    def load(pattern: str, size: int) -> float:
        options = f"--export well --pattern {pattern} --size {size} --depth {DEPTH} --time {seconds}".split()
        address = urlsplit(outage.node["nbd"]).netloc
        return float(json.loads(run([f"{programs}/bench_gw_nbd_load", "--tcp", address, *options]))["iops"])

    outage.nbd("well").pwrite(b"x" * 16 * MIB, 0)
    return {f"{pattern} {size >> 10} KiB": functools.partial(load, pattern, size)
            for pattern, size in (("randwrite", 4096), ("randread", 4096), ("read", MIB))}


def nfs_loads(outage: Outage, programs: Path, seconds: float) -> Loads:
    port = str(outage.node["nfs"]["port"])
    client = subprocess.Popen([programs / "bench_nfs_load", port, port, "/well"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)

    def load(name: str, depth: int = DEPTH, most: int = 10**9) -> float:
        assert client.stdout is not None
        print(name, depth, seconds, most, file=client.stdin)
        return rate_of(client.stdout.readline())

    def overwrite() -> float:
        rates, end = [], time.monotonic() + seconds
        while time.monotonic() < end:
            rates.append(load("write", most=64))
        return statistics.harmonic_mean(rates)

    load("mkdir", 1, 1)
    load("create", most=100)
    load("big", 1, 1)
    return {"stat": lambda: load("stat"), "write 1024 KiB": overwrite, "read 1024 KiB": lambda: load("read")}


def s3_loads(outage: Outage, programs: Path, seconds: float) -> Loads:
    def load(operation: str, size: int, limit_s: float) -> float:
        words = [operation, "well", f"of{size}", size, DEPTH, limit_s, DEPTH, urlsplit(outage.node["s3"]).port]
        return rate_of(run([f"{programs}/bench_gw_s3_load", *map(str, words)]))

    os.environ.update(AWS_ACCESS_KEY_ID=outage.info["s3_key"], AWS_SECRET_ACCESS_KEY=outage.info["s3_secret"])
    for size in 4096, 4 * MIB:
        load("put", size, 60)
    return {f"{operation} {size >> 10} KiB": functools.partial(load, operation, size, seconds)
            for operation, size in (("overwrite", 4096), ("get", 4096), ("get", 4 * MIB))}


def compare(outage: Outage, protocol: str, loads: Loads, rounds: int) -> list[tuple[str, float, float]]:
    alone, beside = [], []
    for _ in range(rounds):
        alone.append([load() for load in loads.values()])
        with getattr(outage, f"{protocol}_waiters")():
            time.sleep(2)
            assert outage.metric(IN_FLIGHT[protocol]) >= 300, "too few requests wait"
            beside.append([load() for load in loads.values()])
        until("the requests are cancelled", lambda: outage.metric(IN_FLIGHT[protocol]) <= 64)
    return [(f"{protocol} {name}", statistics.median(before), statistics.median(after))
            for name, before, after in zip(loads, zip(*alone), zip(*beside))]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2)
    args = parser.parse_args()
    rows = []
    with tempfile.TemporaryDirectory(prefix="skerry-") as directory:
        cluster = Cluster(str(args.build.resolve() / "skerry"), directory, 1 << 30)
        try:
            outage = Outage(cluster.skerry, f"{directory}/demo")
            for protocol, prepare in ("nbd", nbd_loads), ("nfs", nfs_loads), ("s3", s3_loads):
                rows += compare(outage, protocol, prepare(outage, args.build / "bench", args.seconds), args.rounds)
        finally:
            cluster.stop()
    print(table(["load", "alone, per second", "beside waiting requests", "kept"],
                ([name, f"{alone:.0f}", f"{beside:.0f}", f"{beside / alone:.0%}"] for name, alone, beside in rows)))
    return any(beside < alone / 2 for _, alone, beside in rows)


if __name__ == "__main__":
    sys.exit(main())
