"""S3 rates of Skerry and of MinIO (from PATH), each as three processes with 2+1 erasure coding on one file system.

The systems take turns in each row; medians are shown. CPU is the time of all three processes for each request.
SIGNED is a PUT whose signature covers its body.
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

ROWS = [(op, 4096, connections) for connections in (1, 32) for op in ("put", "get", "head")]
ROWS += [(op, size, connections) for size, connections in ((1 << 20, 8), (32 << 20, 2)) for op in ("put", "get")]
ROWS += [("signed", 32 << 20, 1), ("list", 0, 1)]


@dataclass
class Server:
    name: str
    ports: list[int]
    access: str
    secret: str
    filled: int = 2500
    written: int = 0
    nodes: list[dict[str, Any]] = field(default_factory=list)
    pids: list[int] = field(default_factory=list)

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

    def cpu_seconds(self) -> float:
        # Linux names a process's CPU clock so (clock_getcpuclockid). It includes the threads that have ended.
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in self.pids)

    def measure(self, turn: int, op: str, size: int, connections: int) -> tuple[float, float]:
        """Requests a second, and microseconds of CPU for each."""
        writes = op in ("put", "signed")
        if op == "list":
            bucket, prefix, keys = "filled", "serial", self.filled
        else:
            bucket, prefix, keys = "bench", f"{turn}-{size}-{connections}", 10**9 if writes else self.written
        before = self.cpu_seconds()
        count, seconds = self.load(op, bucket, prefix, size, connections, ARGS.seconds, keys)
        used = self.cpu_seconds() - before
        if writes:
            self.written = count
        time.sleep(0.1)
        return count / seconds, used * 1e6 / count


def retry(action: Callable[[], Any]) -> Any:
    for _ in range(60):
        try:
            return action()
        except (OSError, ValueError, subprocess.CalledProcessError):
            time.sleep(1)
    return action()


def spawn(stack: ExitStack, argv: list[Any], **env: str) -> int:
    process = subprocess.Popen(argv, env=os.environ | env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    stack.callback(process.wait)
    stack.callback(process.terminate)
    return process.pid


def start_skerry(stack: ExitStack, program: Path, home: Path) -> Server:
    spawn(stack, [program, "demo", "--dir", home, "--size", ARGS.disk])
    demo = retry(lambda: json.loads((home / "demo.json").read_text()))
    ports = [int(node["s3"].rsplit(":", 1)[1]) for node in demo["nodes"]]
    server = Server(home.name, ports, demo["s3_key"], demo["s3_secret"], nodes=demo["nodes"])
    server.pids = [node["pid"] for node in server.nodes]
    to_ec = "volume delete s3 --yes", "pool create ec --ec 2+1", "volume create s3 --buckets --pool ec"
    for command in () if ARGS.replicas else to_ec:
        server.cli(command)
    return server


def start_minio(stack: ExitStack, home: Path) -> Server:
    server = Server("MinIO", [9100, 9101, 9102], "bench", os.urandom(16).hex())
    drives = [f"http://192.0.2.1:{port}{home}/{port}" for port in server.ports]
    for port in server.ports:
        server.pids.append(spawn(
            stack, ["minio", "server", "--quiet", "--address", f":{port}", *drives], HOME=str(home), MINIO_CI_CD="1",
            MINIO_ROOT_USER=server.access, MINIO_ROOT_PASSWORD=server.secret, MINIO_UPDATE="off", MINIO_BROWSER="off"))
    return server


def compare(stack: ExitStack, home: Path) -> None:
    other = start_skerry(stack, ARGS.baseline, home / "baseline") if ARGS.baseline else start_minio(stack, home)
    servers = [other, start_skerry(stack, ARGS.build / "skerry", home / "Skerry")]
    for server in servers:
        server.fill()
    measure(servers, [row for row in ROWS if ARGS.min_size <= row[1] <= ARGS.max_size])


def medians(rounds: list[tuple[float, float]]) -> tuple[float, float]:
    return statistics.median(rate for rate, _ in rounds), statistics.median(cpu for _, cpu in rounds)


def measure(servers: list[Server], rows: list[tuple[str, int, int]]) -> None:
    figures = defaultdict(list)
    for turn in range(ARGS.rounds):
        for row in rows:
            for server in servers[::-1] if turn % 2 else servers:
                figures[row, server.name].append(server.measure(turn, *row))
    first, second = (server.name for server in servers)
    print(f"| request | bytes | in flight | {first}, per second | {second} | ratio | {first}, CPU µs | {second} | ratio |")
    print("|---" * 9 + "|")
    for row in rows:
        (rate, cpu), (new_rate, new_cpu) = medians(figures[row, first]), medians(figures[row, second])
        print(f"| {row[0].upper()} | {row[1]:,} | {row[2]} | {rate:,.1f} | {new_rate:,.1f} | {new_rate / rate:.2f} "
              f"| {cpu:,.0f} | {new_cpu:,.0f} | {new_cpu / cpu:.2f} |", flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("build", type=Path)
parser.add_argument("--rounds", type=int, default=3)
parser.add_argument("--seconds", type=float, default=1.5, help="for each measurement")
parser.add_argument("--replicas", action="store_true", help="give Skerry three replicas")
parser.add_argument("--min-size", type=int, default=0, help="skip the rows with smaller objects")
parser.add_argument("--max-size", type=int, default=1 << 40, help="skip the rows with larger objects")
parser.add_argument("--baseline", type=Path, metavar="SKERRY", help="another skerry program, in place of MinIO")
parser.add_argument("--disk", default="8G", help="the size of each of Skerry's disks")
ARGS = parser.parse_args()
with tempfile.TemporaryDirectory() as folder, ExitStack() as processes:
    compare(processes, Path(folder))
