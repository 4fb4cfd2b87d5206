#!/usr/bin/env python3
"""The price of an index miss: random 4 KiB I/O on one node, first with its index in memory, then with a small budget.

    bench/cluster/misses.py BUILD_DIR [OBJECTS [BUDGET]]      default: 200,000 objects of one block, and 1M

The disk is a file in $TMPDIR, which needs 4 KiB for each object. Prints a table in Markdown.
"""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

LOADS = (("randread", 1, 5_000), ("randread", 32, 50_000), ("randwrite", 1, 5_000), ("randwrite", 32, 20_000))


class Node:
    def __init__(self, skerry: str, folder: str) -> None:
        self.admin = f"{folder}/admin.sock"
        self.command = [skerry, "--dir", f"{folder}/node", "--admin", self.admin]
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        self.run("init", "--name", "one", "--replicas", "1", "--listen", f"127.0.0.1:{port}")
        Path(folder, "node", "node.conf").write_text("[node]\nbusy_poll = off\n", encoding="ascii")
        self.process = subprocess.Popen([*self.command, "node", "--nbd", "off", "--nfs", "off", "--s3", "off", "--http", "off"],
                                        stderr=subprocess.DEVNULL)

    def run(self, *args: str, tries: int = 1) -> str:
        for _ in range(tries):
            done = subprocess.run([*self.command, "-o", "json", *args], capture_output=True, text=True, check=False)
            if done.returncode == 0:
                return done.stdout
            time.sleep(0.2)
        sys.exit(f"skerry {' '.join(args)}: {done.stdout}{done.stderr}")

    def api(self, path: str, *options: str) -> bytes:
        return subprocess.check_output(["curl", "-fsS", "--unix-socket", self.admin, *options, f"http://localhost/api/v1/{path}"])

    def bench(self, pattern: str, depth: int, ops: int) -> float:
        """Operations per second."""
        answer = self.run("bench", "cold", "--yes", "--stride", "128K", "--pattern", pattern, "--depth", str(depth), "--ops", str(ops))
        return float(json.loads(answer)[pattern.removeprefix("rand")]["iops"])

    def counters(self) -> list[float]:
        """CPU time in µs, misses, page reads and page writes."""
        lines = "\n".join(json.loads(self.api("metrics"))[0]["metrics"]).splitlines()
        values = {line.split("{")[0]: float(line.split()[-1]) for line in lines if line.startswith("skerry_osd_index")}
        ticks = sum(map(int, Path(f"/proc/{self.process.pid}/stat").read_text(encoding="ascii").rsplit(")", 1)[1].split()[11:13]))
        return [ticks * 1e6 / os.sysconf("SC_CLK_TCK"),
                *(values[f"skerry_osd_index_{name}_total"] for name in ("misses", "page_reads", "page_writes"))]


def measure(node: Node, budget: str) -> None:
    node.run("config", "set", "disk.memory", budget)
    node.bench("randwrite", 32, 5_000)  # waits for the checkpoint that a smaller budget needs
    for pattern, depth, ops in LOADS:
        before = node.counters()
        iops = node.bench(pattern, depth, ops)
        cpu, misses, reads, writes = ((now - then) / ops for then, now in zip(before, node.counters()))
        print(f"| {budget} | {pattern}, depth {depth} | {iops:,.0f} | {cpu:.0f} | {100 * misses:.0f} % | {reads:.1f} | {writes:.1f} |",
              flush=True)


def main() -> None:
    if not 2 <= len(sys.argv) <= 4:
        sys.exit(__doc__)
    objects = int(sys.argv[2]) if len(sys.argv) > 2 else 200_000
    with tempfile.TemporaryDirectory(prefix="skerry-misses-") as folder:
        node = Node(str(Path(sys.argv[1], "skerry").resolve()), folder)
        try:
            with open(f"{folder}/disk", "wb") as disk:
                disk.truncate(max(objects << 17, 1 << 30))
            node.run("config", "set", "disk.memory", "4G", tries=100)
            node.api("disks", "--json", json.dumps({"path": f"{folder}/disk", "sparse": True}))
            node.run("image", "create", "cold", str(objects << 17), tries=100)
            node.bench("write", 64, objects)
            print("| `disk.memory` | load | IOPS | node CPU, µs | misses | page reads | page writes |\n|---|---|---|---|---|---|---|")
            measure(node, "4G")
            measure(node, sys.argv[3] if len(sys.argv) > 3 else "1M")
        finally:
            node.process.terminate()
            node.process.wait(30)


main()
