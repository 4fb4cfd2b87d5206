"""Starts the servers for bench/nfs/nfs.sh, gives them the same loads in turn, and prints medians as Markdown."""
import argparse
import contextlib
import ctypes
import json
import socket
import statistics
import subprocess
import time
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
LISTED_FILES, LARGE_FILE_MIB, UNLIMITED = 200, 192, 10**9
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


class Mount:
    """One connection of bench_nfs_load."""

    def __init__(self, build: Path, ports: tuple[int, int], path: str, pids: list[int]):
        self.pids = pids
        self.process = subprocess.Popen([str(build / "bench/bench_nfs_load"), *map(str, ports), path],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)

    def run(self, load: str, depth: int = 1, seconds: float = 30, most: int = 1) -> tuple[float, float]:
        """Operations per second, and microseconds of the servers' CPU time for each."""
        assert self.process.stdout is not None
        before = sum(map(cpu_seconds, self.pids))
        print(load, depth, seconds, most, file=self.process.stdin)
        count, took = map(float, self.process.stdout.readline().split())
        return count / took, (sum(map(cpu_seconds, self.pids)) - before) * 1e6 / max(count, 1)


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
        return json.loads(subprocess.check_output([self.skerry, "--admin", self.nodes[1]["admin"], "-o", "json", *words]))

    def volume(self) -> Any:
        return self.cli("volume", "show", "b")

    def mount(self, node: int) -> Mount:
        port = self.nodes[node]["nfs"]["port"]
        return Mount(self.build, (port, port), "/b", [n["pid"] for n in self.nodes])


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


def measure(mount: Mount, load: str, depth: int, args: argparse.Namespace) -> tuple[float, float]:
    if load in ("create", "write"):
        mount.run("mkdir" if load == "create" else "big")
    result = mount.run(load, depth, args.seconds, LARGE_FILE_MIB if load == "write" else UNLIMITED)
    if load in ("create", "unlink"):  # the next load shall not pay for ganesha's dirty pages
        subprocess.run(["sync", "--file-system", args.work], check=True)
    return result


def compare_with_ganesha(args: argparse.Namespace) -> None:
    cluster = Cluster(args.build, args.skerry, args.work / "demo")
    mounts = [start_ganesha(args.build, args.work), cluster.mount(0), cluster.mount(1)]
    samples: dict[tuple[str, int, Mount], list[tuple[float, float]]] = {}
    for mount in mounts:
        mount.run("mkdir")
        mount.run("create", 32, most=LISTED_FILES)
        mount.run("keep")
    for turn in range(args.rounds):
        for load, depth in LOADS:
            for mount in mounts[turn % 3:] + mounts[:turn % 3]:
                samples.setdefault((load, depth, mount), []).append(measure(mount, load, depth, args))
            until("removed files to be freed", lambda: not cluster.volume().get("freeing_bytes"))
    print_head("load", "in flight", "nfs-ganesha", "CPU µs", "at the owner", "CPU µs", "ratio", "at another node",
               "CPU µs", "ratio")
    for load, depth in LOADS:
        cells, base = [], 0.0
        for mount in mounts:
            rates, cpu = zip(*samples[load, depth, mount])
            rate = statistics.median(rates)
            cells += [f"{rate:,.0f} ±{50 * (max(rates) - min(rates)) / rate:.0f}%", f"{statistics.median(cpu):.0f}"]
            cells += [f"{rate / base:.2f}"] if base else []
            base = base or rate
        print_row(load, depth, *cells)


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/nfs/nfs.sh")
    parser.add_argument("build", type=Path)
    parser.add_argument("--work", type=Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--skerry", type=Path, help="measure another program than the build's")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=1.5, help="of one load in one round")
    args = parser.parse_args()
    args.skerry = args.skerry or args.build / "skerry"
    compare_with_ganesha(args)


if __name__ == "__main__":
    main()
