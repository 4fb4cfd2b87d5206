#!/usr/bin/env python3
"""What network loops take from the thread that serves an image, and what they cost in all. Needs root.

    bench/cluster/network_loops.py BUILD_DIR[:LOOPS]...       such as: build:1 build:4

Three hosts with TLS have three OSDs each, and run the first build. Each argument in turn loads one image from the first
host, through libskerry and through `skerry vhost`, with SKERRY_LOOPS set to LOOPS. The figures are CPU microseconds per
operation of the client's busiest thread and of all its threads, without the program that makes the load. They are medians
of the rounds; the ratios are medians of each round's ratio to the first argument.

ROUNDS (3), TIME (2 seconds) and CLIENTS ("lib vhost") come from the environment. The last build needs `ninja benchmarks`.
"""

import collections
import contextlib
import glob
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

import clusters as bench

ROUNDS, TIME = int(os.environ.get("ROUNDS", 3)), os.environ.get("TIME", "2")
CLIENTS = os.environ.get("CLIENTS", "lib vhost").split()
DISK_SIZE = 512 << 20
ROWS = {"read 4 KiB, depth 256": ("randread", "4K", "256"), "write 4 KiB, depth 256": ("randwrite", "4K", "256"),
        "read 128 KiB, depth 32": ("read", "128K", "32"), "write 128 KiB, depth 32": ("write", "128K", "32")}

Figures = dict[tuple[str, str], list[tuple[float, float]]]  # row, argument: the busiest thread and all, of each round


def thread_times(pid: int) -> dict[str, float]:
    """Microseconds so far of each of Skerry's threads in that process."""
    found = {}
    for task in glob.glob(f"/proc/{pid}/task/*"):
        with contextlib.suppress(OSError):  # the thread has ended
            if Path(task, "comm").read_text().startswith("skerry"):
                found[task] = int(Path(task, "schedstat").read_text().split()[0]) / 1000
    return found


def run_load(argv: list[str], server: int = 0) -> tuple[float, float]:
    """Watches the threads of the server, or of the load itself. Those end with it, so they are read all the time."""
    before = thread_times(server)
    times: dict[str, float] = {}
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stdin=subprocess.DEVNULL) as load:
        while load.poll() is None:
            time.sleep(0.02)
            times |= thread_times(server or load.pid)
        output = load.communicate()[0]
    if load.returncode != 0:
        sys.exit(f"FAILED: {' '.join(argv)}")
    each = [(us - before.get(task, 0)) / json.loads(output)["operations"] for task, us in times.items()]
    return max(each), sum(each)


def measure(cluster: bench.Cluster, client: str, row: str, argument: str, programs: str) -> tuple[float, float]:
    build, _, loops = argument.partition(":")
    pattern, size, depth = ROWS[row]
    options = ["--pattern", pattern, "--size", size, "--depth", depth, "--time", TIME]
    env, home = cluster.on_host(["env", f"SKERRY_LOOPS={loops}"]), cluster.nodes[0]["dir"]
    if client == "lib":
        return run_load([*env, f"LD_PRELOAD={os.path.abspath(build)}/libskerry.so.1", f"{programs}/bench_lib_load",
                         "--dir", home, "--image", bench.IMAGE, *options])
    socket = f"{cluster.dir}/vhost.sock"
    server = cluster.spawn([*env, f"{build}/skerry", "--dir", home, "vhost", bench.IMAGE, socket])
    cluster.wait_for("skerry vhost", lambda: os.path.exists(socket), 0.02)
    figures = run_load([f"{programs}/bench_gw_vhost_load", "--unix", socket, *options], server)
    cluster.processes[-1].terminate()
    cluster.processes.pop().wait()
    return figures


def compare(cluster: bench.Cluster, arguments: list[str]) -> None:
    programs = os.path.join(arguments[-1].partition(":")[0], "bench")
    for client in CLIENTS:
        figures: Figures = collections.defaultdict(list)
        for _ in range(ROUNDS):
            for row in ROWS:
                for argument in arguments:
                    figures[row, argument].append(measure(cluster, client, row, argument, programs))
        rows = ([row, *(cell(figures[row, argument], figures[row, arguments[0]]) for argument in arguments)] for row in ROWS)
        print(bench.table([f"{client}: busiest thread; all threads", *arguments], rows), flush=True)


def cell(rounds: list[tuple[float, float]], first: list[tuple[float, float]]) -> str:
    return "; ".join(f"{median(r[i] for r in rounds):.1f}" +
                     ("" if rounds is first else f" ({median(r[i] / f[i] for r, f in zip(rounds, first)):.2f})") for i in (0, 1))


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    with contextlib.ExitStack() as stack:
        directory = tempfile.mkdtemp(prefix="skerry-loops-", dir="/dev/shm")
        stack.callback(shutil.rmtree, directory, ignore_errors=True)
        cluster = bench.Hosts(os.path.abspath(sys.argv[1].partition(":")[0]) + "/skerry", directory, DISK_SIZE, disks=3)
        stack.callback(cluster.stop)
        cluster.cli("image", "create", bench.IMAGE, "128M")
        cluster.bench("--fill")
        compare(cluster, sys.argv[1:])


if __name__ == "__main__":
    main()
