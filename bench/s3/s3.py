"""S3 rates of Skerry and of MinIO, SeaweedFS or another Skerry, each as three processes with their disks in $TMPDIR.

The systems take turns in each row; medians are shown. CPU is the time of all three processes for each request.
SIGNED is a PUT whose signature covers its body. bench/README.md has the method.
"""

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Callable

PROCESS_TESTS = Path(__file__).resolve().parents[2] / "tests/process"
sys.path.append(str(PROCESS_TESTS / "common"))
from s3_servers import KEY, MINIO_SETTINGS, free_ports, seaweedfs_commands, start_server, stop_server  # noqa: E402

ROWS = [(op, 4096, connections) for connections in (1, 32) for op in ("put", "get", "head")]
ROWS += [(op, size, connections) for size, connections in ((1 << 20, 8), (32 << 20, 2)) for op in ("put", "get")]
ROWS += [("signed", 32 << 20, 1), ("list", 0, 1)]
REQUESTS = sorted({op for op, _, _ in ROWS})


@dataclass
class Server:
    name: str
    ports: list[int]
    access: str
    secret: str
    filled: int = 2500
    written: int = 0
    pids: list[int] = field(default_factory=list)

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


def start_skerry(stack: ExitStack, program: Path, home: Path) -> Server:
    with (home.parent / "log").open("a") as log:
        process = subprocess.Popen([program, "demo", "--dir", home, "--size", ARGS.disk], stdout=subprocess.DEVNULL, stderr=log)
    stack.callback(process.wait)
    stack.callback(process.terminate)
    demo = retry(lambda: json.loads((home / "demo.json").read_text()))
    nodes = demo["nodes"]
    to_ec = "volume delete s3 --yes", "pool create ec --ec 2+1", "volume create s3 --buckets --pool ec"
    for command in () if ARGS.replicas or ARGS.peer == "seaweedfs" else to_ec:
        subprocess.check_output([program, "--admin", nodes[0]["admin"], "-o", "json", *command.split()])
    ports = [int(node["s3"].rsplit(":", 1)[1]) for node in nodes]
    server = Server(home.name, ports, demo["s3_key"], demo["s3_secret"], pids=[node["pid"] for node in nodes])
    server.fill()
    return server


def spawn_peer(stack: ExitStack, command: list[str], settings: dict[str, str], home: Path) -> int:
    if shutil.which(command[0]) is None:
        found = subprocess.run([PROCESS_TESTS / "backup/servers.sh", "run", "printenv", "PATH"], stdout=subprocess.PIPE, text=True)
        if found.returncode != 0:
            sys.exit(f"{command[0]} is not on the PATH")
        os.environ["PATH"] = found.stdout.strip()
    process = start_server(command, settings, home, home.parent / "log")
    stack.callback(stop_server, process)
    return int(process.pid)


def start_minio(stack: ExitStack, home: Path) -> Server:
    server = Server("MinIO", [9100, 9101, 9102], KEY["id"], KEY["secret"])
    home.mkdir()
    drives = [f"http://192.0.2.1:{port}{home}/{port}" for port in server.ports]
    for port in server.ports:
        command = ["minio", "server", "--quiet", "--address", f":{port}", *drives]
        server.pids.append(spawn_peer(stack, command, MINIO_SETTINGS, home))
    server.fill()
    return server


def start_seaweedfs(stack: ExitStack, home: Path) -> Server:
    server = Server("SeaweedFS", free_ports(1), KEY["id"], KEY["secret"])
    homes = [home.with_name(f"{home.name}{number}") for number in range(3)]
    for own in homes:
        (own / "data").mkdir(parents=True)
    for own, command in zip(homes, seaweedfs_commands(homes, server.ports[0])):
        server.pids.append(spawn_peer(stack, command, {}, own))
    server.fill()
    if len({frozenset(path.name for path in own.glob("data/filled_*.idx") if path.stat().st_size) for own in homes}) != 1:
        sys.exit("SeaweedFS does not keep a copy on each of its volume servers")
    return server


PEERS = {"minio": start_minio, "seaweedfs": start_seaweedfs}


def chosen_rows() -> list[tuple[str, int, int]]:
    """With the PUTs whose objects they read."""
    chosen = {(op, size, connections) for op, size, connections in ROWS
              if op in ARGS.requests and ARGS.min_size <= size <= ARGS.max_size and ARGS.depth in (None, connections)}
    chosen |= {("put", size, connections) for op, size, connections in chosen if op in ("get", "head")}
    return [row for row in ROWS if row in chosen]


def compare(stack: ExitStack, home: Path) -> None:
    # Each is filled before the next starts, so that two cannot pick the same free port.
    other = start_skerry(stack, ARGS.baseline, home / "baseline") if ARGS.baseline else PEERS[ARGS.peer](stack, home / ARGS.peer)
    measure([other, start_skerry(stack, ARGS.build / "skerry", home / "Skerry")], chosen_rows())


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
parser.add_argument("--replicas", action="store_true", help="give Skerry three replicas instead of 2+1, as beside SeaweedFS")
parser.add_argument("--requests", nargs="+", choices=REQUESTS, default=REQUESTS, help="only these rows, and the PUTs that they need")
parser.add_argument("--depth", type=int, help="only the rows with so many requests in flight")
parser.add_argument("--min-size", type=int, default=0, help="skip the rows with smaller objects")
parser.add_argument("--max-size", type=int, default=1 << 40, help="skip the rows with larger objects")
others = parser.add_mutually_exclusive_group()
others.add_argument("--peer", choices=list(PEERS), default="minio", help="MinIO with 2+1 (default), or SeaweedFS with three copies")
others.add_argument("--baseline", type=Path, metavar="SKERRY", help="another skerry program, in place of a peer")
parser.add_argument("--disk", default="8G", help="the size of each of Skerry's disks")
ARGS = parser.parse_args()
if not chosen_rows():
    parser.error("no row has such a request, size and depth")
with tempfile.TemporaryDirectory() as folder, ExitStack() as processes:
    servers_log = Path(folder, "log")  # beside their homes
    servers_log.touch()
    try:
        compare(processes, Path(folder))
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"FAILED: {error}\n{servers_log.read_text(errors='replace')[-4000:]}")
