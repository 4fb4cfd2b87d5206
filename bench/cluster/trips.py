#!/usr/bin/env python3
"""Count the trips between hosts that a write waits for, with and without --lead. Needs root.

    bench/cluster/trips.py BUILD_DIR

A write whose primary is on the writer's host makes two: to the other replicas at once, and back. Otherwise it makes four,
and the primary's host sends two copies of it. So what the other two hosts send tells how many writes took the long way.
"""

import json
import os
import sys
import tempfile
from pathlib import Path

from clusters import IMAGE, Hosts

SIZE, WRITES = 128 << 10, 600


def sent_by_others(cluster: Hosts) -> int:
    """The bytes that the hosts without the writer have sent to other hosts."""
    lines = [line.split() for pid in cluster.pids[1:] for line in Path(f"/proc/{pid}/net/dev").read_text().splitlines()[2:]]
    return sum(int(words[9]) for words in lines if words[0] != "lo:")


def trips(cluster: Hosts) -> float:
    before = sent_by_others(cluster)
    writes: int = cluster.bench("--pattern", "write", "--size", str(SIZE), "--depth", "1", "--ops", str(WRITES))["operations"]
    return 2 + 2 * (sent_by_others(cluster) - before) / (2 * SIZE * writes)


def trips_with_lead(cluster: Hosts, node: str) -> float:
    cluster.cli("pool", "set", "default", "--lead", node)
    cluster.wait_for("the lead", lambda: cluster.is_settled() and not any(
        osd["pgs_primary"] for osd in json.loads(cluster.cli("-o", "json", "osd", "list")) if osd["node"] != node))
    return trips(cluster)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory(prefix="skerry-bench-", dir="/dev/shm") as directory:
        cluster = Hosts(os.path.abspath(f"{sys.argv[1]}/skerry"), directory, 256 << 20, disks=3)
        try:
            cluster.cli("image", "create", IMAGE, "64M")
            print(f"no lead: {trips(cluster):.2f} trips for a write")
            print(f"lead on the writer's host: {trips_with_lead(cluster, 'n1'):.2f}")
            print(f"lead on another host: {trips_with_lead(cluster, 'n2'):.2f}")
        finally:
            cluster.stop()


if __name__ == "__main__":
    main()
