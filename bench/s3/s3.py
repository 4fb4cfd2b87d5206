"""S3 rates of Skerry and of MinIO (from PATH), each as three processes with 2+1 erasure coding on one file system.

The systems take turns in each row; medians are shown.
"""

import argparse
import json
import os
import statistics
import subprocess
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Callable

ROWS = [(op, size, connections) for size, connections in ((4096, 1), (4096, 32), (1 << 20, 8), (32 << 20, 2))
        for op in ("put", "get")] + [("list", 0, 1)]


@dataclass
class Server:
    name: str
    ports: list[int]
    access: str
    secret: str
    filled: int = 2500
    written: int = 0
    nodes: list[dict[str, Any]] = field(default_factory=list)

    def cli(self, command: str) -> Any:
        argv = [ARGS.build / "skerry", "--admin", self.nodes[0]["admin"], "-o", "json", *command.split()]
        return json.loads(subprocess.check_output(argv))

    def fill(self) -> None:
        for bucket in "bench", "filled":
            retry(lambda: self.load("mb", bucket, "-", 0, 1, 60, 1))
        retry(lambda: self.load("put", "filled", "serial", 64, 32, 600, self.filled))

    def load(self, *words: object) -> tuple[int, float]:
        keys = {"AWS_ACCESS_KEY_ID": self.access, "AWS_SECRET_ACCESS_KEY": self.secret}
        program = ARGS.build / "bench/bench_gw_s3_load"
        count, seconds = subprocess.check_output([program, *map(str, [*words, *self.ports])], env=keys).split()
        return int(count), float(seconds)

    def rate(self, turn: int, op: str, size: int, connections: int) -> float:
        if op == "list":
            bucket, prefix, keys = "filled", "serial", self.filled
        else:
            bucket, prefix, keys = "bench", f"{turn}-{size}-{connections}", 10**9 if op == "put" else self.written
        self.written, seconds = self.load(op, bucket, prefix, size, connections, ARGS.seconds, keys)
        time.sleep(0.1)
        return self.written / seconds


def retry(action: Callable[[], Any]) -> Any:
    for _ in range(60):
        try:
            return action()
        except (OSError, ValueError, subprocess.CalledProcessError):
            time.sleep(1)
    return action()


def spawn(stack: ExitStack, argv: list[Any], **env: str) -> None:
    process = subprocess.Popen(argv, env=os.environ | env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    stack.callback(process.wait)
    stack.callback(process.terminate)


def start_skerry(stack: ExitStack, home: Path) -> Server:
    spawn(stack, [ARGS.build / "skerry", "demo", "--dir", home, "--size", "8G"])
    demo = retry(lambda: json.loads((home / "demo.json").read_text()))
    ports = [int(node["s3"].rsplit(":", 1)[1]) for node in demo["nodes"]]
    server = Server(home.name, ports, demo["s3_key"], demo["s3_secret"], nodes=demo["nodes"])
    to_ec = "volume delete s3 --yes", "pool create ec --ec 2+1", "volume create s3 --buckets --pool ec"
    for command in () if ARGS.replicas else to_ec:
        server.cli(command)
    return server


def start_minio(stack: ExitStack, home: Path) -> Server:
    server = Server("MinIO", [9100, 9101, 9102], "bench", os.urandom(16).hex())
    drives = [f"http://192.0.2.1:{port}{home}/{port}" for port in server.ports]
    for port in server.ports:
        spawn(stack, ["minio", "server", "--quiet", "--address", f":{port}", *drives], HOME=str(home), MINIO_CI_CD="1",
              MINIO_ROOT_USER=server.access, MINIO_ROOT_PASSWORD=server.secret, MINIO_UPDATE="off", MINIO_BROWSER="off")
    return server


def compare(stack: ExitStack, home: Path) -> None:
    servers = [start_minio(stack, home), start_skerry(stack, home / "Skerry")]
    for server in servers:
        server.fill()
    measure(servers, [row for row in ROWS if row[1] >= ARGS.min_size])


def measure(servers: list[Server], rows: list[tuple[str, int, int]]) -> None:
    rates = defaultdict(list)
    for turn in range(ARGS.rounds):
        for row in rows:
            for server in servers[::-1] if turn % 2 else servers:
                rates[row, server.name].append(server.rate(turn, *row))
    print(f"| request | bytes | in flight | {servers[0].name}, per second | {servers[1].name} | ratio |\n|---|---|---|---|---|---|")
    for row in rows:
        first, second = (statistics.median(rates[row, server.name]) for server in servers)
        print(f"| {row[0].upper()} | {row[1]:,} | {row[2]} | {first:,.1f} | {second:,.1f} | {second / first:.2f} |", flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("build", type=Path)
parser.add_argument("--rounds", type=int, default=3)
parser.add_argument("--seconds", type=float, default=1.5, help="for each measurement")
parser.add_argument("--replicas", action="store_true", help="give Skerry three replicas")
parser.add_argument("--min-size", type=int, default=0, help="skip the rows with smaller objects")
ARGS = parser.parse_args()
with tempfile.TemporaryDirectory() as folder, ExitStack() as processes:
    compare(processes, Path(folder))
