"""Three-node clusters on this machine, their disks and their loads: what the benchmarks share."""

import contextlib
import glob
import http.client
import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path
from statistics import mean
from typing import Any, Callable, Iterable, Optional

# pattern, bytes of an operation, depth
ROWS = {
    "write-1": ("randwrite", 4096, 1),
    "write-32": ("randwrite", 4096, 32),
    "write-128": ("randwrite", 4096, 128),
    "writers-1": ("randwrite", 4096, 1),
    "writers-32": ("randwrite", 4096, 32),
    "writers-128": ("randwrite", 4096, 128),
    "read-1": ("randread", 4096, 1),
    "read-32": ("randread", 4096, 32),
    "read-128": ("randread", 4096, 128),
    "seqwrite": ("write", 128 << 10, 4),
    "seqread": ("read", 4 << 20, 4),
    "used": ("read", 4 << 20, 4),  # after random overwrites: used.py
}
HOSTS = (1, 2, 3)
IMAGE, CODED = "bench", "coded"
LOG_PARTS = 4  # `disk add --log-blocks` accepts up to a quarter of a disk
SPARE_BYTES = 2 << 30  # of memory, for the processes
PrepareDisk = Optional[Callable[[str], None]]
Figures = dict[str, float]


def run(argv: list[str]) -> str:
    result = subprocess.run(argv, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False)
    if result.returncode != 0:
        sys.exit(f"FAILED: {' '.join(argv)}: exit {result.returncode}\n{result.stdout}{result.stderr}")
    return result.stdout


def is_on_every_host(row: str) -> bool:
    """Each host then has a client with the row's depth, and with an image of its own."""
    return row.startswith("writers")


def label(row: str) -> str:
    pattern, size, depth = ROWS[row]
    amount = f"{size >> 20} MiB" if size >> 20 else f"{size >> 10} KiB"
    remark = ", aged image" if row == "used" else " on every host" if is_on_every_host(row) else ""
    return f"{pattern.removeprefix('rand')} {amount}, depth {depth}{remark}"


def table(head: list[str], rows: Iterable[list[str]]) -> str:
    return "".join("| " + " | ".join(row) + " |\n" for row in (head, ["---"] * len(head), *rows))


def cpu_seconds(pids: list[int]) -> float:
    """By the kernel's process clocks, which include threads that have ended."""
    return sum(time.clock_gettime((~pid << 3) | 2) for pid in pids)


def load_options(row: str, seconds: float) -> list[str]:
    """For the programs in bench/block."""
    pattern, size, depth = ROWS[row]
    return ["--pattern", pattern, "--size", str(size), "--depth", str(depth), "--time", str(seconds)]


def tcp_segments(pids: list[int]) -> int:
    """Those received in the network namespaces of `pids`. A large send that the kernel never splits counts once."""
    def received(pid: int) -> int:
        names, values = (line.split() for line in Path(f"/proc/{pid}/net/snmp").read_text().splitlines() if line.startswith("Tcp:"))
        return int(values[names.index("InSegs")])

    return sum(map(received, {os.readlink(f"/proc/{pid}/ns/net"): pid for pid in pids}.values()))


def read_line(client: "subprocess.Popen[bytes]") -> bytes:
    assert client.stdout is not None
    return client.stdout.readline() or sys.exit(f"FAILED: {client.args!r}: exit {client.wait()}")


def combine(clients: list[Figures]) -> Figures:
    """Rates add up, and the latencies are the mean of the clients'."""
    totals = {name: sum(one[name] for one in clients) for name in ("operations", "iops", "mb_per_s")}
    latencies = {name: mean(one[name] for one in clients) for name in ("median_us", "p99_us")}
    cpu_us = sum(one["client_cpu_us"] * one["operations"] for one in clients)
    return totals | latencies | {"client_cpu_us": cpu_us / totals["operations"]}


def measure_load(commands: list[list[str]], server_pids: list[int]) -> Figures:
    """Runs programs of bench/block together. Adds the servers' CPU time and the TCP segments of an operation to their figures."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(subprocess.Popen([*argv, "--paused", "1"], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
                   for argv in commands]
        for client in clients:
            stack.callback(client.kill)
        for client in clients:
            read_line(client)
        cpu, segments = cpu_seconds(server_pids), tcp_segments(server_pids)
        for client in clients:
            assert client.stdin is not None
            client.stdin.close()
        figures = combine([json.loads(read_line(client)) for client in clients])
        figures["nodes_cpu_us"] = (cpu_seconds(server_pids) - cpu) * 1e6 / figures["operations"]
        figures["segments"] = (tcp_segments(server_pids) - segments) / figures["operations"]
        for client in clients:
            if client.wait() != 0:
                sys.exit(f"FAILED: {client.args!r}: exit {client.returncode}")
    return {name: round(value, 2) for name, value in figures.items()}


def write_all_over(path: str) -> None:
    """Allocate and write every block, as on a device. Otherwise the first write of each costs several times more."""
    run(["dd", f"if={path}", f"of={path}", "bs=1M", "conv=notrunc,fsync"])


def available_bytes() -> int:
    return int(Path("/proc/meminfo").read_text().partition("MemAvailable:")[2].split()[0]) << 10


class LoopDevices:
    """Write-through block devices over files in memory. A node would copy such a file itself, unlike any real disk."""

    def __init__(self, directory: str) -> None:
        self.directory = directory
        self.devices: list[str] = []

    def put_in_place_of(self, path: str) -> None:
        backing = os.path.join(self.directory, f"loop{len(self.devices)}")
        if available_bytes() < os.path.getsize(path) + SPARE_BYTES:  # the OOM killer could not free these files
            sys.exit("FAILED: the disks do not fit into memory: choose fewer setups, or a smaller --image-mib")
        write_all_over(path)
        os.rename(path, backing)
        self.devices.append(run(["losetup", "--find", "--show", backing]).strip())
        self.set_cache(self.devices[-1], "write through")
        os.symlink(self.devices[-1], path)

    def set_cache(self, device: str, mode: str) -> None:
        Path(f"/sys/block/{os.path.basename(device)}/queue/write_cache").write_text(mode)

    def close(self) -> None:
        for device in self.devices:
            self.set_cache(device, "write back")
            run(["losetup", "--detach", device])


class Namespaces:
    """Hosts 1 to 3: network namespaces with an address each, joined by a bridge in namespace 0."""

    def __init__(self, name: str) -> None:
        self.names = [f"{name}-{number}" for number in range(4)]

    @staticmethod
    def address(number: int) -> str:
        return f"10.77.0.{number}"

    def enter(self, argv: list[str], number: int = 1) -> list[str]:
        return ["nsenter", f"--net=/run/netns/{self.names[number]}", *argv]

    def ip(self, number: int, *commands: str) -> None:
        for command in commands:
            run(self.enter(["ip", *command.split()], number))

    def create(self) -> None:
        for name in self.names:
            run(["ip", "netns", "add", name])
        self.ip(0, "link add bridge0 type bridge", "link set bridge0 up")
        for number in HOSTS:
            self.ip(number, f"link add eth0 type veth peer name port{number} netns {self.names[0]}",
                    f"addr add {self.address(number)}/24 dev eth0", "link set eth0 up", "link set lo up")
            self.ip(0, f"link set port{number} master bridge0 up")
            # Every kernel has Reno. BBR, the default of some, would pace these links with timers.
            run(self.enter(["sh", "-c", "echo reno >/proc/sys/net/ipv4/tcp_congestion_control"], number))

    def close(self) -> None:
        for name in self.names:
            if os.path.exists(f"/run/netns/{name}"):
                run(["ip", "netns", "delete", name])


class Processes:
    """The servers of a cluster, with one log in `directory`."""

    def __init__(self, directory: str) -> None:
        self.dir = directory
        self.log = open(os.path.join(directory, "log"), "a", encoding="utf-8")
        self.processes: list[subprocess.Popen[bytes]] = []

    def spawn(self, argv: list[str]) -> int:
        self.processes.append(subprocess.Popen(argv, stdout=self.log, stderr=self.log, stdin=subprocess.DEVNULL))
        return self.processes[-1].pid

    def wait_for(self, what: str, is_ready: Callable[[], bool], interval: float = 0.1) -> None:
        deadline = time.monotonic() + 120
        while not is_ready():
            if time.monotonic() > deadline or any(process.poll() is not None for process in self.processes):
                sys.exit(f"FAILED: {what} did not become ready\n{Path(self.log.name).read_text()}")
            time.sleep(interval)

    def end_processes(self) -> None:
        while self.processes:
            self.processes[-1].terminate()
            self.processes.pop().wait()

    def stop(self) -> None:
        self.end_processes()
        self.log.close()


class Cluster(Processes):
    """`skerry demo`, on loopback. `prepare_disk` gets the path of each OSD's file while no node uses it."""

    demo_options: tuple[str, ...] = ()

    def __init__(self, skerry: str, directory: str, size: int, prepare_disk: PrepareDisk = None, tls: str = "on") -> None:
        super().__init__(directory)
        self.skerry, self.tls = skerry, tls
        self.nodes: list[dict[str, Any]] = []
        try:
            self.start(size, prepare_disk)
        except BaseException:
            self.stop()
            raise
        self.pids: list[int] = [node["pid"] for node in self.nodes]

    def start(self, size: int, prepare_disk: PrepareDisk) -> None:
        self.start_demo(size)
        if prepare_disk is None:
            return
        self.end_processes()
        for node in self.nodes:
            prepare_disk(*glob.glob(os.path.join(node["dir"], "osd", "*")))
            self.configure(node["dir"])
        self.start_demo(size)

    def start_demo(self, size: int) -> None:
        self.log.truncate(0)
        self.spawn([self.skerry, "demo", "--dir", f"{self.dir}/demo", "--size", str(size), "--keep-data", *self.demo_options])
        self.wait_for("the demo", lambda: "\nready\n" in Path(self.log.name).read_text())
        self.nodes = json.loads(Path(self.dir, "demo", "demo.json").read_text())["nodes"]

    def configure(self, node_dir: str) -> None:
        """Discards would free a loop device's memory."""
        with open(os.path.join(node_dir, "node.conf"), "a", encoding="utf-8") as f:
            f.write(f"\n[disk]\ndiscard = off\n[net]\ntls = {self.tls}\n")

    def is_balanced(self) -> bool:
        counts = [osd["pgs"] for osd in json.loads(self.cli("-o", "json", "osd", "list"))]
        return max(counts) <= 1.25 * min(counts) and self.is_settled()

    def on_host(self, argv: list[str], number: int = 1) -> list[str]:
        """The command that runs `argv` on a node's host."""
        return argv

    def command(self, *words: str, number: int = 1) -> list[str]:
        node = self.nodes[number - 1]
        return self.on_host([self.skerry, "--dir", node["dir"], "--admin", node["admin"], *words], number)

    def cli(self, *words: str) -> str:
        return run(self.command(*words))

    def get(self, route: str) -> Any:
        """Without the command line, whose starts would take a fifth of the machine from what is measured."""
        with socket.socket(socket.AF_UNIX) as admin:
            admin.connect(self.nodes[0]["admin"])
            admin.sendall(f"GET /api/v1/{route} HTTP/1.0\r\n\r\n".encode())
            with http.client.HTTPResponse(admin) as response:
                response.begin()
                return json.load(response)

    def bench(self, *words: str, image: str = IMAGE) -> Any:
        return json.loads(self.cli("-o", "json", "bench", image, "--yes", "--cpu-of", ",".join(map(str, self.pids)), *words))

    def is_settled(self) -> bool:
        pgs = json.loads(subprocess.run(self.command("-o", "json", "status"), capture_output=True, check=False).stdout)["pgs"]
        return bool(0 < pgs["total"] == pgs["whole"] and not pgs["misplaced"])


class Hosts(Cluster):
    """Each node has a network namespace and an address of its own, and `disks` OSDs with the largest log that they allow."""

    def __init__(self, skerry: str, directory: str, size: int, prepare_disk: PrepareDisk = None, tls: str = "on",
                 disks: int = 1, loops: str = "auto") -> None:
        self.namespaces, self.disks, self.loops = Namespaces(os.path.basename(directory)), disks, loops
        super().__init__(skerry, directory, size, prepare_disk, tls)

    def on_host(self, argv: list[str], number: int = 1) -> list[str]:
        return self.namespaces.enter(argv, number)

    def add_node(self, number: int) -> None:
        home, address = f"{self.dir}/n{number}", Namespaces.address(number)
        enter = ["join", self.cli("token", "show").strip()] if self.nodes else ["init"]
        self.nodes.append({"dir": home, "admin": f"{home}.sock", "nbd": "127.0.0.1:10809"})
        skerry = self.command(number=number)
        run([*skerry, *enter, "--name", f"n{number}", "--listen", f"{address}:7400"])
        self.configure(home)
        self.nodes[-1]["pid"] = self.spawn([
            "env", f"SKERRY_DISK_LOOPS={self.loops}",  # 0.5 would refuse the option
            *skerry, "node", "--nbd", self.nodes[-1]["nbd"], "--nvme", f"{address}:4420"])
        self.wait_for(home, lambda: subprocess.run([*skerry, "node", "list"], capture_output=True, check=False).returncode == 0)

    def start(self, size: int, prepare_disk: PrepareDisk) -> None:
        self.namespaces.create()
        for number in HOSTS:
            self.add_node(number)
        for node in self.nodes:
            for disk in (f"{node['dir']}.disk{number}" for number in range(self.disks)):
                run(["truncate", "--size", str(size), disk])
                if prepare_disk is not None:
                    prepare_disk(disk)
                run([self.skerry, "--admin", node["admin"], "disk", "add", os.path.realpath(disk),
                     "--log-blocks", str(size // 4096 // LOG_PARTS)])
        self.wait_for("the pool", self.is_balanced)
        if self.tls != "off":
            self.wait_for("TLS", lambda: all(os.path.exists(node["dir"] + "/encrypted") for node in self.nodes))

    def stop(self) -> None:
        super().stop()
        self.namespaces.close()
