"""The row `rebuild` of bench/run.sh: what an NBD client keeps while a node fetches data, and how long that takes.

The third node is killed, an image is overwritten, and the node returns. The client uses another, small image through the
first node. Its rate from when the disk is up until the pool is whole is compared with its rate before the kill.
"""

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from statistics import median
from typing import Iterator

from clusters import IMAGE, ROWS, Cluster, LoopDevices, label, table, write_all_over

ROW, ALONE, LOST = "rebuild", "none", "lost"
LOADS = [ALONE, "write-1", "write-32", "read-32"]
CALM_S = 11  # a placement group takes a member back only if it has had few epochs in ten seconds
Rounds = list[dict[str, float]]
Results = dict[str, dict[str, Rounds]]  # by load and side


class Rebuilder:
    """One build, with its cluster. `stack` removes it."""

    def __init__(self, options: argparse.Namespace, build: str, stack: contextlib.ExitStack) -> None:
        self.options = options
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="skerry-bench-", dir=options.files or "/dev/shm"))
        devices = stack.enter_context(contextlib.closing(LoopDevices(directory)))
        self.cluster = Cluster(f"{build}/skerry", directory, max(6 * options.image_mib, 256) << 20,
                               write_all_over if options.files else devices.put_in_place_of)
        stack.callback(self.cluster.stop)
        self.cluster.cli("image", "create", IMAGE, f"{options.image_mib // 8}M")
        self.cluster.cli("image", "create", LOST, f"{4 * options.image_mib}M")
        self.cluster.bench("--fill")
        self.cluster.wait_for("the pool", self.cluster.is_settled)
        self.settled = time.monotonic()

    def client_bytes(self) -> float:
        with urllib.request.urlopen(self.cluster.nodes[0]["metrics"]) as response:
            return sum(float(line.split()[-1]) for line in response if line.startswith(b"skerry_nbd_request_bytes_total"))

    @contextlib.contextmanager
    def client(self, load: str) -> Iterator[None]:
        if load == ALONE:
            yield
            return
        pattern, size, depth = ROWS[load]
        argv = [f"{self.options.build}/bench/bench_gw_nbd_load", "--tcp", self.cluster.nodes[0]["nbd"].removeprefix("nbd://"),
                "--export", IMAGE, "--pattern", pattern, "--size", str(size), "--depth", str(depth), "--time", "3600"]
        before = self.client_bytes()
        with subprocess.Popen(argv) as process:
            try:
                self.cluster.wait_for("the client", lambda: self.client_bytes() > before + (1 << 20), interval=0.02)
                yield
                if process.poll() is not None:
                    sys.exit("FAILED: the client ended during a rebuild")
            finally:
                process.kill()

    def is_whole(self) -> bool:
        pool = self.cluster.get("pools/default")
        return bool(pool["pgs_whole"] == pool["pg_count"])

    def until_whole(self, seconds_min: float = 0) -> tuple[float, float]:
        """How long it takes, and the client's bytes a second. Asking costs CPU time, so both rates are measured with it."""
        before, begin = self.client_bytes(), time.monotonic()
        self.cluster.wait_for("the pool", lambda: self.is_whole() and time.monotonic() >= begin + seconds_min)
        seconds = time.monotonic() - begin
        return seconds, (self.client_bytes() - before) / seconds

    def kill_third(self) -> None:
        pid = self.cluster.pids.pop()
        os.kill(pid, signal.SIGKILL)
        for process in [process for process in self.cluster.processes if process.pid == pid]:
            process.wait()
            self.cluster.processes.remove(process)

    def measure(self, load: str) -> dict[str, float]:
        with self.client(load):
            _, usual = self.until_whole(2 * self.options.seconds)
        self.kill_third()
        self.cluster.bench("--fill", image=LOST)
        time.sleep(max(3, self.settled + CALM_S - time.monotonic()))  # and OSDs forget that client
        with self.client(load):
            self.cluster.pids.append(self.cluster.spawn(self.cluster.nodes[2]["argv"]))
            self.cluster.wait_for("the third OSD", lambda: bool(self.cluster.get("status")["osds"]["up"] == 3), interval=0.02)
            seconds, rate = self.until_whole()
        self.cluster.wait_for("the pool", self.cluster.is_settled)
        self.settled = time.monotonic()
        return {"seconds": round(seconds, 2), "kept": round(rate / usual, 3) if usual else 0}


def measure(options: argparse.Namespace) -> Results:
    results: Results = {load: {} for load in LOADS}
    with contextlib.ExitStack() as stack:
        builds = {"baseline": options.baseline, "build": options.build}
        turns = [(side, Rebuilder(options, build, stack)) for side, build in builds.items() if build]
        for number in range(options.rounds):
            print(f"round {number + 1} of {options.rounds}: {ROW}", file=sys.stderr, flush=True)
            for load in LOADS:
                for side, rebuilder in turns:
                    results[load].setdefault(side, []).append(rebuilder.measure(load))
            turns.reverse()
    return results


def section(results: Results, sides: dict[str, str]) -> str:
    def cells(load: str, side: str) -> list[str]:
        seconds, alone = (median(one["seconds"] for one in results[name][side]) for name in (load, ALONE))
        kept = median(one["kept"] for one in results[load][side])
        return ["", f"{seconds:.1f} s"] if load == ALONE else [f"{kept:.0%}", f"{seconds:.1f} s ({seconds / alone:.1f} times)"]

    suffixes = [f" ({name})" if len(sides) > 1 else "" for name in sides.values()]
    return "## During a rebuild: NBD, three replicas, no TLS\n\n" + table(
        ["client", *(what + suffix for suffix in suffixes for what in ("share of its usual rate", "rebuild time"))],
        ([load if load == ALONE else label(load), *(cell for side in sides for cell in cells(load, side))] for load in results))
