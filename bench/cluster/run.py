"""Measure a three-node cluster on this machine, interleaved with the last release and a bare yardstick.

A SETUP is CLIENT/NETWORK/POOL, where * matches anything:

  CLIENT   lib (libskerry), nbd, vhost, nvme (compared with this build's NBD instead of a release)
  NETWORK  tls (`tls = always`, on loopback), hosts (default settings, a network namespace for each node), plain,
           nine (as tls, with three OSDs on each node)
  POOL     3 (replicas), 2+1

The default setups take about twenty minutes; '*' runs all. docs/benchmarks/method.md describes the method.
"""

import argparse
import contextlib
import fnmatch
import itertools
import json
import os
import platform
import re
import shlex
import signal
import sys
import tempfile
import time
from functools import partial
from pathlib import Path
from typing import Any

import rebuild
import report
import used
from clusters import CODED, IMAGE, ROWS, Cluster, Hosts, LoopDevices, cpu_seconds, run, write_all_over
from profiler import profile

ROOT = Path(__file__).resolve().parents[2]
RELEASE = "d7b88dc7"
IMAGES = {"3": IMAGE, "2+1": CODED}
SETUPS = [f"{client}/{network}/{pool}" for network, pool, client in itertools.product(report.NETWORKS, IMAGES, report.CLIENTS)]
DEFAULT_SETUPS = ["lib/hosts/3", "nbd/hosts/3", "nbd/nine/3"]
ALL_ROWS = [*ROWS, rebuild.ROW]
HOST_NQN = "nqn.2014-08.org.example:bench"
Options = argparse.Namespace
Figures = dict[str, float]


def network_of(setup: str) -> str:
    return setup.split("/")[1]


def load_options(options: Options, row: str) -> list[str]:
    pattern, size, depth = ROWS[row]
    return ["--pattern", pattern, "--size", str(size), "--depth", str(depth), "--time", str(options.seconds)]


class Contender:
    """One build, with a cluster and filled images for `setups`, which share a network. `stack` removes them."""

    def __init__(self, options: Options, build: str, setups: list[str], stack: contextlib.ExitStack) -> None:
        self.options, self.build = options, build
        network, pools = network_of(setups[0]), {setup.split("/")[2] for setup in setups}
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="skerry-bench-", dir=options.files or "/dev/shm"))
        devices = stack.enter_context(contextlib.closing(LoopDevices(directory)))
        disks = 3 if network == "nine" else 1
        size = (options.disk_mib or max((5 if any(map(report.is_nvme, setups)) else 3) * options.image_mib // disks, 256)) << 20
        prepare_disk = write_all_over if options.files else devices.put_in_place_of
        self.cluster = (Hosts if network == "hosts" else Cluster)(
            f"{build}/skerry", directory, size, prepare_disk, "always" if network in ("tls", "nine") else "on")
        stack.callback(self.cluster.stop)
        self.cluster.add_disks(disks - 1, size, prepare_disk)
        self.vhost_pids: dict[str, int] = {}
        self.subsystems: dict[str, Any] = {}
        for pool in sorted(pools):
            self.add_image(pool)
            if f"vhost/{network}/{pool}" in setups:
                self.serve_vhost(IMAGES[pool])
            if f"nvme/{network}/{pool}" in setups:
                self.attach_nvme(pool)
        self.cluster.wait_for("the pools", self.cluster.is_settled)

    def add_image(self, pool: str) -> None:
        image = IMAGES[pool]
        if image == CODED:
            self.cluster.cli("pool", "create", CODED, "--ec", pool, "--pgs", "64")
        self.fill(image, pool)

    def fill(self, image: str, pool: str) -> None:
        self.cluster.cli("image", "create", image, f"{self.options.image_mib}M", "--pool", "default" if pool == "3" else CODED)
        self.cluster.bench("--fill", image=image)

    def attach_nvme(self, pool: str) -> None:
        """An attachment closes an image to other clients, so NVMe gets its own."""
        image = f"{IMAGES[pool]}-nvme"
        self.fill(image, pool)
        attached = self.cluster.cli("-o", "json", "image", "attach", image, HOST_NQN, "--from", "::/0")
        self.subsystems[pool] = json.loads(attached)["nvme"]

    def nvme_load(self, pool: str) -> list[str]:
        subsystem = self.subsystems[pool]
        portal = next("{address}:{port}".format(**portal) for portal in subsystem["portals"] if portal["node"] == "n1")
        return [f"{self.options.build}/bench/bench_gw_nvme_load", "--tcp", portal, "--nqn", subsystem["nqn"], "--hostnqn", HOST_NQN]

    def serve_vhost(self, image: str) -> None:
        socket = f"{self.cluster.dir}/{image}.sock"
        self.vhost_pids[image] = self.cluster.spawn(self.cluster.command("vhost", image, socket))
        self.cluster.wait_for("skerry vhost", lambda: os.path.exists(socket))

    def measure(self, setup: str, row: str) -> Figures:
        if row == used.ROW:
            return used.measure(self.cluster, partial(self.measure, setup), self.options.image_mib << 20)
        client, _, pool = setup.split("/")
        image, node, programs = IMAGES[pool], self.cluster.nodes[0], f"{self.options.build}/bench"
        program = self.nvme_load(pool) if client == "nvme" else {
            "lib": ["env", f"LD_PRELOAD={self.build}/libskerry.so.1", f"{programs}/bench_lib_load",
                    "--dir", node["dir"], "--image", image],
            "nbd": [f"{programs}/bench_gw_nbd_load", "--tcp", node["nbd"].removeprefix("nbd://"), "--export", image],
            "vhost": [f"{programs}/bench_gw_vhost_load", "--unix", f"{self.cluster.dir}/{image}.sock"],
        }[client]
        argv = self.cluster.on_host(program + load_options(self.options, row))
        pids = self.cluster.pids + ([self.vhost_pids[image]] if client == "vhost" else [])
        if self.options.profile:
            return profile(argv, pids)
        before = cpu_seconds(pids)
        figures: Figures = json.loads(run(argv))
        return figures | {"nodes_cpu_us": round((cpu_seconds(pids) - before) * 1e6 / figures["operations"], 1)}


def measure_bare(options: Options, row: str) -> Figures:
    program = f"{options.build}/bench/bench_io_bare"
    client, nodes = run([program, "/dev/shm", "--wait", "poll", *load_options(options, row)]).splitlines()
    return {**json.loads(client), **json.loads(nodes)}


def measure_network(options: Options, setups: list[str], cells: report.Cells) -> None:
    with contextlib.ExitStack() as stack:
        released = [setup for setup in setups if not report.is_nvme(setup)]
        ours = Contender(options, options.build, setups, stack)
        theirs = Contender(options, options.baseline, released, stack) if released and options.baseline else ours
        turns = []
        for setup in setups:
            baseline = partial(theirs.measure, setup) if setup in released else partial(ours.measure, setup.replace("nvme", "nbd"))
            turns += [(setup, "baseline", baseline)] if options.baseline else []
            turns.append((setup, "build", partial(ours.measure, setup)))
        if released and network_of(setups[0]) == "plain" and not options.profile:
            turns.append(("bare", "build", partial(measure_bare, options)))
        for number in range(options.rounds):
            print(f"round {number + 1} of {options.rounds}: {' '.join(setups)}", file=sys.stderr, flush=True)
            for row, (setup, side, measure) in itertools.product(options.rows, turns):
                if (setup, row) == ("bare", used.ROW):
                    continue
                cells.setdefault(setup, {}).setdefault(row, {}).setdefault(side, []).append(measure(row))
            turns.reverse()


def others_seconds() -> float:
    """User time of all but us and our finished children, and steal time. System time would include our loop devices."""
    user, nice, *_, steal = map(int, Path("/proc/stat").read_text().split()[1:9])
    return (user + nice + steal) / os.sysconf("SC_CLK_TCK") - os.times().user - os.times().children_user


def describe_machine() -> str:
    model = re.search(r"^model name\s*: (.*)$", Path("/proc/cpuinfo").read_text(), re.M)
    return f"{model[1] if model else platform.machine()}, {os.cpu_count()} cores, Linux {platform.release().split('-')[0]}"


def build_release(build: str) -> str:
    tree = f"{build}/baseline-{RELEASE}"
    if not os.path.exists(f"{tree}/build/build.ninja"):
        print(f"building release {RELEASE} in {tree}", file=sys.stderr, flush=True)
        os.makedirs(tree, exist_ok=True)
        run(["git", "-C", str(ROOT), "archive", "-o", f"{tree}/source.tar", RELEASE])
        run(["tar", "-C", tree, "-xf", f"{tree}/source.tar"])
        run(["cmake", "-G", "Ninja", "-S", tree, "-B", f"{tree}/build", "-DSKERRY_TESTS=OFF"])
    run(["ninja", "-C", f"{tree}/build", "skerry", "libskerry"])
    return f"{tree}/build"


def absolute(path: str) -> str:
    return os.path.abspath(path)


def parse() -> Options:
    parser = argparse.ArgumentParser("bench/run.sh", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=absolute, help="the build directory")
    parser.add_argument("setups", nargs="*", default=DEFAULT_SETUPS, metavar="SETUP", help="default: " + " ".join(DEFAULT_SETUPS))
    parser.add_argument("--baseline", type=absolute, metavar="DIR",
                        help="the build to compare with (default: the last release, unless --publish)")
    parser.add_argument("--rows", type=lambda text: text.split(","), default=ALL_ROWS,
                        help=f"some of {','.join(ALL_ROWS)} (the default)")
    parser.add_argument("--rounds", type=int, default=5, help="default: %(default)s")
    parser.add_argument("--seconds", type=float, default=1.5, help="of each measurement (default: %(default)s)")
    parser.add_argument("--image-mib", type=int, default=256, help="a disk has 3 times that, 5 with nvme (default: %(default)s)")
    parser.add_argument("--disk-mib", type=int, help="give each disk this size instead; all are in RAM")
    parser.add_argument("--files", type=absolute, metavar="DIR", help="use files in DIR as disks, instead of loop devices")
    output = parser.add_mutually_exclusive_group()
    output.add_argument("--profile", action="store_true", help="report where the CPU time goes (needs perf)")
    output.add_argument("--publish", action="store_true", help="write the report to docs/benchmarks")
    options = parser.parse_intermixed_args()
    options.rebuilds = rebuild.ROW in options.rows and not options.profile
    options.rows = [row for row in options.rows if row != rebuild.ROW]
    for name in [row for row in options.rows if row not in ROWS] + [s for s in options.setups if not fnmatch.filter(SETUPS, s)]:
        parser.error(f"unknown row or setup {name}: see --help")
    if options.profile:  # it counts no operations
        options.rows = [row for row in options.rows if row != used.ROW]
    options.setups = [setup for setup in SETUPS if any(fnmatch.fnmatch(setup, pattern) for pattern in options.setups)]
    if options.rounds < 1 or options.seconds <= 0 or options.image_mib < 16:
        parser.error("--rounds and --seconds must be positive, and --image-mib at least 16")
    if os.geteuid() != 0 and (not options.files or fnmatch.filter(options.setups, "*/hosts/*")):
        parser.error("loop devices and namespaces need root; without it, use --files /dev/shm and no `hosts`")
    for build, name in itertools.product((options.build, options.baseline or options.build), ("skerry", "libskerry.so.1")):
        if not os.path.exists(f"{build}/{name}"):
            parser.error(f"{build}/{name} is missing: run `ninja -C {build} all libskerry`")
    return options


def on_terminate(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # a second one would interrupt the cleanup
    sys.exit(130)


def main() -> None:
    options = parse()
    signal.signal(signal.SIGTERM, on_terminate)
    for name in ("SKERRY_ADMIN", "SKERRY_OUTPUT", "SKERRY_LOG"):
        os.environ.pop(name, None)
    if not options.baseline and not options.publish:
        options.baseline = options.build if all(map(report.is_nvme, options.setups)) else build_release(options.build)
    words = [*options.setups, "--rounds", options.rounds, "--seconds", options.seconds, "--image-mib", options.image_mib]
    words += ["--disk-mib", options.disk_mib] if options.disk_mib else []
    words += ["--publish"] if options.publish else []
    if options.rows != list(ROWS) or not options.rebuilds:
        words += ["--rows", ",".join(options.rows + [rebuild.ROW] * options.rebuilds)]
    result: dict[str, Any] = {
        "machine": describe_machine(), "options": shlex.join(map(str, words)), "disks": "files" if options.files else "loop devices",
        "baseline": options.baseline and run([f"{options.baseline}/skerry", "--version"]).split()[1], "cells": {}}
    begin, others = time.monotonic(), others_seconds()
    for _, setups in itertools.groupby(options.setups if options.rows else [], network_of):
        measure_network(options, list(setups), result["cells"])
    if options.rebuilds:
        result["rebuild"] = rebuild.measure(options)
    result["others"] = round(max(0, others_seconds() - others) / (time.monotonic() - begin), 2)
    if options.publish:
        report.publish(result, ROOT / "docs/benchmarks")
    print(report.profiles(result["cells"]) if options.profile else report.speeds(result, with_baseline=bool(options.baseline)))
    print(json.dumps(result))


if __name__ == "__main__":
    main()
