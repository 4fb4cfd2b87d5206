"""Starts the servers for bench/nfs/nfs.sh, gives them the same loads in turn, and prints medians as Markdown."""
import argparse
import contextlib
import ctypes
import json
import math
import socket
import statistics
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Callable

GANESHA_CONF = """
NFS_CORE_PARAM { Protocols = 3; NFS_Port = 12049; MNT_Port = 12050; Enable_NLM = false; Enable_RQUOTA = false; }
NFSV4 { Graceless = true; RecoveryRoot = "WORK"; }
NFS_KRB5 { Active_krb5 = false; }
EXPORT { Export_Id = 1; Path = "WORK/export"; Pseudo = /e; Protocols = 3; Access_Type = RW; Squash = None;
         SecType = sys; PrivilegedPort = false; FSAL { Name = VFS; } }
"""
LOADS = [(load, depth) for depth in (1, 32) for load in ("create", "stat", "lookup", "readdirplus", "unlink")]
LOADS += [(load, depth) for depth in (1, 16) for load in ("write", "read")]
NEEDS = {"stat": "create", "lookup": "create", "unlink": "create", "read": "write"}  # the load that makes their files
LISTED_FILES, LARGE_FILE_MIB, IMAGE_MIB, UNLIMITED = 200, 192, 64, 10**9
libc = ctypes.CDLL(None)


def until(what: str, condition: Callable[[], object]) -> None:
    for _ in range(600):
        with contextlib.suppress(OSError):
            if condition():
                return
        time.sleep(0.1)
    raise SystemExit(f"waited in vain for {what}")


def spawn(log: Path, *command: Any) -> int:
    with log.open("a") as out:
        return subprocess.Popen(command, stdout=out, stderr=out, stdin=subprocess.DEVNULL).pid


def cpu_seconds(pid: int) -> float:
    clock = ctypes.c_int()
    libc.clock_getcpuclockid(pid, ctypes.byref(clock))
    return time.clock_gettime(clock.value)


@dataclass(frozen=True)
class Sample:
    operations: float
    seconds: float
    cpu_seconds: float  # of the servers

    def __add__(self, other: "Sample") -> "Sample":
        return Sample(self.operations + other.operations, self.seconds + other.seconds, self.cpu_seconds + other.cpu_seconds)


def median_cpu_us(samples: list[Sample]) -> float:
    return statistics.median(sample.cpu_seconds * 1e6 / sample.operations for sample in samples)


class Mount:
    """One connection of bench_nfs_load."""

    def __init__(self, build: Path, ports: tuple[int, int], path: str, pids: list[int]):
        self.pids = pids
        self.process = subprocess.Popen([str(build / "bench/bench_nfs_load"), *map(str, ports), path],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)

    def run(self, load: str, depth: int = 1, seconds: float = 30, most: int = 1) -> Sample:
        assert self.process.stdout is not None
        before = sum(map(cpu_seconds, self.pids))
        print(load, depth, seconds, most, file=self.process.stdin)
        count, took = map(float, self.process.stdout.readline().split())
        return Sample(count, took, sum(map(cpu_seconds, self.pids)) - before)


class Cluster:
    """A demo with the volume `b`, whose owner is nodes[0]."""

    def __init__(self, build: Path, skerry: Path, folder: Path):
        self.build, self.skerry = build, skerry
        log = folder.with_suffix(".log")
        spawn(log, skerry, "demo", "--dir", folder)
        until("the demo", lambda: "\nready" in log.read_text())
        self.nodes = json.loads((folder / "demo.json").read_text())["nodes"]
        self.cli("volume", "create", "b")
        self.cli("export", "add", "b", "127.0.0.1", "--squash", "none", "--any-port")
        until("an owner", lambda: self.volume()["files"])
        owner = self.volume()["owner"]
        self.nodes.sort(key=lambda node: node["name"] != owner)

    def cli(self, *words: str) -> Any:
        node = self.nodes[1]
        return json.loads(subprocess.check_output([self.skerry, "--dir", node["dir"], "--admin", node["admin"], "-o", "json", *words]))

    def volume(self) -> Any:
        return self.cli("volume", "show", "b")

    def mount(self, node: int) -> Mount:
        port = self.nodes[node]["nfs"]["port"]
        return Mount(self.build, (port, port), "/b", [n["pid"] for n in self.nodes])

    def fill_image(self) -> None:
        self.cli("image", "create", "blocks", f"{IMAGE_MIB}M")
        self.cli("bench", "blocks", "--yes", "--fill")

    def write_blocks(self, depth: int, seconds: float) -> Sample:
        """Random writes of 4 KiB to that image. `skerry bench` takes only whole seconds."""
        pids = ",".join(str(node["pid"]) for node in self.nodes)
        result = self.cli("bench", "blocks", "--yes", "--pattern", "randwrite", "--size", "4K", "--depth", str(depth),
                          "--time", str(math.ceil(seconds)), "--cpu-of", pids)
        return Sample(result["operations"], result["seconds"], result["processes_cpu_us"] * result["operations"] / 1e6)


def start_ganesha(build: Path, work: Path) -> Mount:
    log, conf = work / "ganesha.log", work / "ganesha.conf"
    (work / "export").mkdir()
    conf.write_text(GANESHA_CONF.replace("WORK", str(work)))
    spawn(log, "rpcbind", "-f")
    until("rpcbind", lambda: socket.create_connection(("127.0.0.1", 111)))
    pid = spawn(log, "ganesha.nfsd", "-F", "-f", conf, "-L", log, "-p", work / "ganesha.pid")
    until("nfs-ganesha", lambda: "SERVER INITIALIZED" in log.read_text())
    return Mount(build, (12049, 12050), str(work / "export"), [pid])


def print_row(*cells: object) -> None:
    print("|", " | ".join(map(str, cells)), "|", flush=True)


def print_head(*cells: str) -> None:
    print_row(*cells)
    print("|---" * len(cells) + "|")


def measure(mount: Mount, load: str, depth: int, args: argparse.Namespace) -> Sample:
    if load in ("create", "write"):
        mount.run("mkdir" if load == "create" else "big")
    result = mount.run(load, depth, args.seconds, LARGE_FILE_MIB if load == "write" else UNLIMITED)
    while load == "unlink" and result.seconds < args.seconds:  # it has run out of files
        measure(mount, "create", 32, args)
        result += mount.run(load, depth, args.seconds - result.seconds, UNLIMITED)
    if load in ("create", "unlink"):  # the next load shall not pay for ganesha's dirty pages
        subprocess.run(["sync", "--file-system", args.work], check=True)
    return result


def print_rates(other: str, samples: dict[tuple[str, int], list[list[Sample]]]) -> None:
    print_head("load", "in flight", other, "CPU µs", "at the owner", "CPU µs", "ratio", "at another node", "CPU µs", "ratio")
    for (load, depth), columns in samples.items():
        cells, base = [], 0.0
        for rounds in columns:
            rates = [sample.operations / sample.seconds for sample in rounds]
            rate = statistics.median(rates)
            cells += [f"{rate:,.0f} ±{50 * (max(rates) - min(rates)) / rate:.0f}%", f"{median_cpu_us(rounds):.0f}"]
            cells += [f"{rate / base:.2f}"] if base else []
            base = base or rate
        print_row(load, depth, *cells)


def print_costs(samples: dict[tuple[str, int], list[list[Sample]]], writes: dict[int, list[Sample]]) -> None:
    print("\nCPU time ÷ that of a replicated write of 4 KiB in the baseline:\n")
    print_head("load", "in flight", "the write, CPU µs", "baseline", "at the owner", "at another node")
    for (load, depth), columns in samples.items():
        write = median_cpu_us(writes[depth])
        print_row(load, depth, f"{write:.0f}", *(f"{median_cpu_us(rounds) / write:.2f}" for rounds in columns))


def compare(args: argparse.Namespace, loads: list[tuple[str, int]]) -> None:
    cluster = Cluster(args.build, args.skerry, args.work / "demo")
    baseline = Cluster(args.build, args.baseline, args.work / "baseline") if args.baseline else None
    clusters = [cluster, baseline] if baseline else [cluster]
    mounts = [baseline.mount(0) if baseline else start_ganesha(args.build, args.work), cluster.mount(0), cluster.mount(1)]
    samples: dict[tuple[str, int], list[list[Sample]]] = {row: [[] for _ in mounts] for row in loads}
    writes: dict[int, list[Sample]] = {depth: [] for _, depth in loads}
    if baseline:
        baseline.fill_image()
    for mount in mounts:
        mount.run("mkdir")
        mount.run("create", 32, most=LISTED_FILES)
        mount.run("keep")
    for turn in range(args.rounds):
        for load, depth in loads:
            turns = list(zip(mounts, samples[load, depth]))
            for mount, rounds in turns[turn % 3:] + turns[:turn % 3]:
                rounds.append(measure(mount, load, depth, args))
            until("removed files to be freed", lambda: not any(one.volume().get("freeing_bytes") for one in clusters))
        if baseline:
            for depth, rounds in writes.items():
                rounds.append(baseline.write_blocks(depth, args.seconds))
    print_rates("baseline" if baseline else "nfs-ganesha", samples)
    if baseline:
        print_costs(samples, writes)


def main() -> None:
    names = sorted({load for load, _ in LOADS})
    parser = argparse.ArgumentParser(prog="bench/nfs/nfs.sh")
    parser.add_argument("build", type=Path)
    parser.add_argument("--work", type=Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--skerry", type=Path, help="measure another program than the build's")
    parser.add_argument("--baseline", type=Path, metavar="SKERRY",
                        help="another skerry program, in place of nfs-ganesha; also compares with its replicated write of 4 KiB")
    parser.add_argument("--loads", nargs="+", choices=names, default=names, help="only these, and those that make their files")
    parser.add_argument("--depth", type=int, help="only the loads with so many calls in flight")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=1.5, help="of one load in one round")
    args = parser.parse_args()
    args.skerry = args.skerry or args.build / "skerry"
    chosen = {*args.loads, *(NEEDS.get(load, load) for load in args.loads)}
    loads = [(load, depth) for load, depth in LOADS if load in chosen and args.depth in (None, depth)]
    if not loads:
        parser.error("none of these loads has that depth")
    compare(args, loads)


if __name__ == "__main__":
    main()
