#!/usr/bin/env python3
"""Is one build faster than another, by a few percent, on a machine whose speed comes and goes?

    bench/compare.py BUILD_DIR OTHER_SKERRY [--rounds N] [--seconds N] [WAY:ROW ...]

Each program gets a cluster as in bench/run.sh, with files in memory, and a client of BUILD_DIR. The two clients take turns of
20 ms, so both meet the same machine. One cluster may be luckier than another, so each round has new ones. Only the clients
are stopped: work that a cluster puts off slows its rival, and shows only in its own CPU time.

WAY is nbd, vhost, or coded (NBD, with the code 2+1); ROW is one of bench/run.sh. Figures are medians of the rounds, first of
OTHER_SKERRY, then of BUILD_DIR. Ratios are of one round each: the median, and the range.
"""

import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from statistics import median
from typing import Any, Iterator

import run as bench

TURN_S = 0.02
LOADS = ["vhost:write-1", "vhost:write-32", "vhost:read-32", "nbd:read-32", "coded:write-32"]
Figures = dict[str, float]


@contextlib.contextmanager
def cluster_of(skerry: str) -> Iterator[Any]:
    with tempfile.TemporaryDirectory(prefix="skerry-bench-", dir="/dev/shm") as directory:
        cluster = bench.Cluster(skerry, directory, 1 << 29, bench.write_all_over)
        try:
            cluster.cli("pool", "create", bench.CODED, "--ec", "2+1", "--pgs", "64")
            for image, pool in ((bench.IMAGE, "default"), (bench.CODED, bench.CODED)):
                cluster.cli("image", "create", image, "128M", "--pool", pool)
                cluster.bench("--fill", image=image)
            cluster.serve(bench.IMAGE)
            yield cluster
        finally:
            cluster.stop()


def client_argv(options: argparse.Namespace, cluster: Any, load: str) -> list[str]:
    way, row = load.split(":")
    pattern, size, depth = bench.ROWS[row]
    if way == "vhost":
        program, target = "vhost", ["--unix", cluster.socket]
    else:
        program, target = "nbd", ["--tcp", cluster.nbd, "--export", bench.CODED if way == "coded" else bench.IMAGE]
    return [os.path.join(options.build, "bench", f"bench_gw_{program}_load"), *target, "--pattern", pattern,
            "--size", str(size), "--depth", str(depth), "--time", str(options.seconds)]


def cpu_us(cluster: Any) -> float:
    return float(bench.Sample([*cluster.pids, cluster.server.pid]).cpu_ns / 1e3)


def measure(options: argparse.Namespace, clusters: list[Any], load: str) -> list[Figures]:
    before = [cpu_us(cluster) for cluster in clusters]
    with contextlib.ExitStack() as stack:
        clients = []
        for cluster in clusters:
            clients.append(stack.enter_context(subprocess.Popen(client_argv(options, cluster, load), stdout=subprocess.PIPE)))
            stack.callback(clients[-1].kill)
        while any(client.poll() is None for client in clients):
            for runs, rests in (clients, clients[::-1]):
                rests.send_signal(signal.SIGSTOP)
                runs.send_signal(signal.SIGCONT)
                time.sleep(TURN_S)
        if any(client.returncode != 0 for client in clients):
            sys.exit(f"FAILED: the client of {load}")
        counts = [json.loads(client.communicate()[0])["operations"] for client in clients]
    return [{"a second": 2 * count / options.seconds, "us of CPU": (cpu_us(cluster) - used) / count}
            for cluster, used, count in zip(clusters, before, counts)]


def describe(rounds: list[list[Figures]], name: str) -> str:
    other, ours = (median(pair[side][name] for pair in rounds) for side in (0, 1))
    ratios = [pair[1][name] / pair[0][name] for pair in rounds]
    return f"{other:8.1f} -> {ours:8.1f} {name}: {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("other")
    parser.add_argument("loads", nargs="*", default=LOADS, metavar="WAY:ROW")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=2)
    options = parser.parse_intermixed_args()
    for load in set(options.loads) - {f"{way}:{row}" for way in ("nbd", "vhost", "coded") for row in bench.ROWS}:
        parser.error(f"{load} is no WAY:ROW; rows are {', '.join(bench.ROWS)}")
    if min(options.rounds, options.seconds) < 1:
        parser.error("--rounds and --seconds are at least 1")
    programs = [os.path.abspath(options.other), os.path.abspath(os.path.join(options.build, "skerry"))]
    figures: dict[str, list[list[Figures]]] = {load: [] for load in options.loads}
    for number in range(options.rounds):
        order = -1 if number % 2 else 1
        with contextlib.ExitStack() as stack:
            clusters = [stack.enter_context(cluster_of(program)) for program in programs[::order]]
            for load, rounds in figures.items():
                rounds.append(measure(options, clusters, load)[::order])
    for load, rounds in figures.items():
        print(f"{load:16}", "   ".join(describe(rounds, name) for name in rounds[0][0]))


if __name__ == "__main__":
    main()
