#!/usr/bin/env python3
"""How long a shard takes to be made anew beside a copy, and what each costs in memory.

    bench/cluster/shards.py BUILD_DIR [ROUNDS [DIR]]

Three nodes with files in DIR, or in memory, as in bench/run.sh. While one is dead, an image is written: 1 GiB with three copies, or
2 GiB with the code 2+1. Either way that node lacks 8,192 objects of 128 KiB. The time is from when its disk is up again
until the pool is whole. The two take turns. The last line is JSON, with medians.
"""

import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from statistics import median
from typing import Any, Callable

import clusters as bench

OBJECTS = 8192
POOLS = {"copies": (["--replicas", "3"], "1G"), "shards": (["--ec", "2+1"], "2G")}


def wait_until(holds: Callable[[], bool], interval: float = 0.02) -> None:
    end = time.monotonic() + 120
    while not holds():
        if time.monotonic() > end:
            sys.exit("FAILED: the cluster does not come to rest")
        time.sleep(interval)


def ask(cluster: Any, route: str) -> Any:
    """Without the command line, whose starts would take a fifth of the machine from what is measured."""
    with socket.socket(socket.AF_UNIX) as admin:
        admin.connect(cluster.nodes[0]["admin"])
        admin.sendall(f"GET /api/v1/{route} HTTP/1.0\r\n\r\n".encode())
        with http.client.HTTPResponse(admin) as response:
            response.begin()
            return json.load(response)


def index_bytes(cluster: Any) -> int:
    text = bench.run(["curl", "-sS", cluster.nodes[0]["metrics"]])
    return sum(int(line.split()[-1]) for line in text.splitlines() if line.startswith("skerry_osd_index_bytes"))


def measure(cluster: Any, pool: str) -> dict[str, float]:
    options, size = POOLS[pool]
    cluster.cli("pool", "create", pool, "--pgs", "64", *options)
    cluster.cli("image", "create", pool, size, "--pool", pool)
    wait_until(lambda: bool(ask(cluster, f"pools/{pool}")["pgs_whole"] == 64))
    os.kill(cluster.pids.pop(), signal.SIGKILL)
    before = index_bytes(cluster)
    cluster.bench("--fill", image=pool)
    time.sleep(11)  # no epochs lately
    memory = (index_bytes(cluster) - before) / OBJECTS
    with subprocess.Popen(cluster.nodes[2]["argv"], stdout=cluster.log, stderr=cluster.log) as node:
        try:
            wait_until(lambda: bool(ask(cluster, "status")["osds"]["up"] == 3))
            begin = time.monotonic()
            wait_until(lambda: bool(ask(cluster, f"pools/{pool}")["pgs_whole"] == 64))
            return {"seconds": time.monotonic() - begin, "index_bytes": memory}
        finally:
            node.kill()


def main() -> None:
    skerry = os.path.join(os.path.abspath(sys.argv[1]), "skerry")
    figures: dict[str, list[dict[str, float]]] = {pool: [] for pool in POOLS}
    for pool in list(POOLS) * int(sys.argv[2] if len(sys.argv) > 2 else 3):
        directory = tempfile.mkdtemp(prefix="skerry-bench-", dir=sys.argv[3] if len(sys.argv) > 3 else "/dev/shm")
        cluster = bench.Cluster(skerry, directory, 3 << 29, bench.write_all_over)
        try:
            figures[pool].append(measure(cluster, pool))
        finally:
            cluster.stop()
            shutil.rmtree(directory)
        print(pool, figures[pool][-1], file=sys.stderr)
    print(json.dumps({pool: {name: round(median(one[name] for one in rounds), 2) for name in rounds[0]}
                      for pool, rounds in figures.items()}))


if __name__ == "__main__":
    main()
