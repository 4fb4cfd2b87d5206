"""Measure a three-node cluster on this machine, interleaved with the last release, and with Vitastor if it is installed.

A SETUP is CLIENT/NETWORK/POOL, where * matches anything. SETUP:ROW,ROW limits a setup to some rows.

  CLIENT   lib (libskerry), caller (libskerry in its caller's loop), nbd, vhost, nvme;
           the last three are compared with lib instead of a release, if that is measured too
  NETWORK  hosts (default settings, a network namespace for each node), nine (the same with three OSDs on each node),
           nine-loops (that with a loop for each disk), hosts-plain and nine-plain (with `tls = off`),
           tls (`tls = always`, on loopback), plain (loopback)
  POOL     3 (replicas), lead (three replicas, with the primaries on the client's host; writes only), 2+1

The default setups take about twenty minutes; '*' runs all. docs/benchmarks/method.md describes the method.
"""

import argparse
import contextlib
import itertools
import json
import os
import platform
import re
import shlex
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, Callable, NamedTuple

import comparison
import rebuild
import report
import used
import vitastor
from clusters import LOG_PARTS, ROWS, Figures, is_on_every_host, load_options, run
from contender import Contender
from setups import LIBRARIES, NETWORKS, Selection, Setup, is_read, select

ROOT = Path(__file__).resolve().parents[2]
RELEASE = "481e98b6"
DEFAULT_SETUPS = ["lib/hosts/3", "nbd/hosts/3", "nbd/nine/3"]
VITASTOR_SETUPS = ["lib/nine/3:write-1,write-32,write-128,writers-1,writers-32,writers-128,seqwrite,read-1,read-32,seqread",
                   "lib/nine/lead:write-1,write-32,write-128,seqwrite", "lib/nine-loops/3:write-32,write-128"]
DATA_MIB_MIN = 288  # of a disk, which gives it a log of 24 MiB
ALL_ROWS = [*ROWS, rebuild.ROW]
PATTERN_ORDER = ["read", "randread", "write", "randwrite"]  # random writes fragment an image, so they come last
Options = argparse.Namespace


class Turn(NamedTuple):
    """One column of a round."""
    name: str
    side: str
    rows: list[str]
    measure: Callable[[str], Figures]


Starter = Callable[[contextlib.ExitStack], list[Turn]]  # starts one cluster, which the stack removes


def measure_bare(options: Options, row: str) -> Figures:
    program = f"{options.build}/bench/bench_io_bare"
    client, nodes = run([program, "/dev/shm", "--wait", "poll", *load_options(row, options.seconds)]).splitlines()
    return {**json.loads(client), **json.loads(nodes)}


def progress(text: str) -> None:
    print(f"{time.strftime('%T')} {text}", file=sys.stderr, flush=True)


def disk_bytes(options: Options, group: Selection) -> int:
    """All clusters of a group get the same disks, since the size of a disk determines that of its log."""
    images = len({(setup.pool, setup.client == "nvme", is_on_every_host(row)) for setup, rows in group.items() for row in rows})
    network = NETWORKS[next(iter(group)).network]
    data_mib = max((2 + images) * options.image_mib // network.disks, DATA_MIB_MIN)
    return int(options.disk_mib or (data_mib * LOG_PARTS // (LOG_PARTS - 1) if network.has_hosts else data_mib)) << 20


def has_release(options: Options, setup: Setup) -> bool:
    """Whether the last release runs beside a setup."""
    if setup.client not in LIBRARIES and setup.library in options.selection:
        return False
    if setup.has_loop_per_disk:  # as 0.5 always has
        return not setup._replace(network=setup.group).is_variant
    return not options.vitastor and not setup.is_variant


def skerry_turns(options: Options, side: str, setups: Selection, size: int, stack: contextlib.ExitStack) -> list[Turn]:
    contender = Contender(options, getattr(options, side), setups, size, stack)
    return [Turn(str(setup), side, rows, partial(contender.measure, setup)) for setup, rows in setups.items()]


def vitastor_turns(options: Options, name: str, group: Selection, mode: str, stack: contextlib.ExitStack) -> list[Turn]:
    pools: dict[str, list[str]] = {}
    for setup, rows in group.items():
        pools.setdefault(comparison.peer_pool(setup), []).extend(rows)
    if reads := [row for row in pools.get("3", []) if is_read(row)]:
        pools["local"] = reads
    peer = vitastor.Vitastor(options, NETWORKS[name].disks, pools, mode == "encrypted", stack)
    return [Turn(comparison.peer_name(name, pool), mode, rows, partial(peer.measure, pool)) for pool, rows in pools.items()]


def starters_of(options: Options, name: str, group: Selection) -> list[Starter]:
    starters: list[Starter] = [partial(vitastor_turns, options, name, group, mode) for mode in comparison.MODES if options.vitastor]
    for network in dict.fromkeys(setup.network for setup in group):
        ours = {setup: rows for setup, rows in group.items() if setup.network == network}
        theirs = {setup: rows for setup, rows in ours.items() if options.baseline and has_release(options, setup)}
        starters += [partial(skerry_turns, options, side, setups, disk_bytes(options, group))
                     for side, setups in (("baseline", theirs), ("build", ours)) if setups]
    return starters


def start_clusters(starters: list[Starter], stack: contextlib.ExitStack) -> list[Turn]:
    """All at once, since a cluster that starts spends most of its time waiting."""
    with ThreadPoolExecutor(len(starters)) as threads:
        starts = [threads.submit(starter, stack.enter_context(contextlib.ExitStack())) for starter in starters]
    return [turn for start in starts for turn in start.result()]


def measure_group(options: Options, name: str, cells: report.Cells) -> None:
    group = {setup: rows for setup, rows in options.selection.items() if setup.group == name}
    with contextlib.ExitStack() as stack:
        progress(f"{name}: starting the clusters")
        turns = start_clusters(starters_of(options, name, group), stack)
        rows = [row for row in ROWS if any(row in turn.rows for turn in turns)]
        if name == "plain" and not options.profile:
            turns.append(Turn("bare", "build", [row for row in rows if row != used.ROW], partial(measure_bare, options)))
        for turn in turns:  # the report lists rows in this order
            for row in (row for row in rows if row in turn.rows):
                cells.setdefault(turn.name, {}).setdefault(row, {})[turn.side] = []
        for row in sorted(rows, key=lambda row: (row == used.ROW, PATTERN_ORDER.index(ROWS[row][0]))):
            progress(f"{name}: {row}")
            for _ in range(options.rounds):
                for turn in (turn for turn in turns if row in turn.rows):
                    cells[turn.name][row][turn.side].append(turn.measure(row))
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
        progress(f"building release {RELEASE} in {tree}")
        os.makedirs(tree, exist_ok=True)
        run(["git", "-C", str(ROOT), "archive", "-o", f"{tree}/source.tar", RELEASE])
        run(["tar", "-C", tree, "-xf", f"{tree}/source.tar"])
        run(["cmake", "-G", "Ninja", "-S", tree, "-B", f"{tree}/build", "-DSKERRY_TESTS=OFF"])
    run(["ninja", "-C", f"{tree}/build", "skerry", "libskerry"])
    return f"{tree}/build"


def absolute(path: str) -> str:
    return os.path.abspath(path)


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("bench/run.sh", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=absolute, help="the build directory")
    parser.add_argument("setups", nargs="*", metavar="SETUP",
                        help=f"default: {' '.join(DEFAULT_SETUPS)}; with --vitastor: {' '.join(VITASTOR_SETUPS)}")
    parser.add_argument("--baseline", type=absolute, metavar="DIR",
                        help="the build to compare with (default: the last release, but none for --publish alone)")
    parser.add_argument("--rows", type=lambda text: text.split(","), help=f"some of {','.join(ALL_ROWS)} (default: all)")
    parser.add_argument("--rounds", type=int, default=5, help="default: %(default)s")
    parser.add_argument("--seconds", type=float, default=1.5, help="of each measurement (default: %(default)s)")
    parser.add_argument("--image-mib", type=int,
                        help="a node's disks hold its images and two more (default: 256, but 128 with --vitastor)")
    parser.add_argument("--disk-mib", type=int, help="give each of Skerry's disks this size instead; all are in RAM")
    parser.add_argument("--files", type=absolute, metavar="DIR", help="use files in DIR as disks, instead of loop devices")
    parser.add_argument("--vitastor", type=absolute, metavar="PREFIX", help="compare with the Vitastor in PREFIX, usually /usr")
    output = parser.add_mutually_exclusive_group()
    output.add_argument("--profile", action="store_true", help="report where the CPU time goes (needs perf)")
    output.add_argument("--publish", action="store_true", help="write the report to docs/benchmarks")
    return parser


def choose_rows(options: Options) -> None:
    """Sets `selection` and `rebuilds`. Raises ValueError if the command line selects nothing, or something unknown."""
    for row in set(options.rows or []) - set(ALL_ROWS):
        raise ValueError(f"unknown row {row}")
    is_load_only = options.profile or options.vitastor  # the other rows are sequences that only Skerry's tables have
    rows = [row for row in options.rows or ALL_ROWS if not is_load_only or row not in (used.ROW, rebuild.ROW)]
    rows = [row for row in rows if not options.profile or not is_on_every_host(row)]  # perf follows one client
    options.rebuilds = rebuild.ROW in rows and not all(":" in setup for setup in options.setups or [""])
    options.selection = select(options.setups or (VITASTOR_SETUPS if options.vitastor else DEFAULT_SETUPS),
                               [row for row in rows if row != rebuild.ROW])
    if not options.selection and not options.rebuilds:
        raise ValueError("these setups have none of these rows")


def parse() -> Options:
    parser = make_parser()
    options = parser.parse_intermixed_args()
    try:
        choose_rows(options)
        options.vitastor = options.vitastor and vitastor.find(options.vitastor)
    except (ValueError, FileNotFoundError) as error:
        parser.error(f"{error}: see --help")
    if options.image_mib is None:
        options.image_mib = 128 if options.vitastor else 256  # its five clusters must fit into memory
    has_hosts = [NETWORKS[setup.network].has_hosts for setup in options.selection]
    if options.rounds < 1 or options.seconds <= 0 or options.image_mib < 16:
        parser.error("--rounds and --seconds must be positive, and --image-mib at least 16")
    if options.vitastor and (options.profile or not all(has_hosts)):
        parser.error("--vitastor goes neither with --profile nor with the networks `tls` and `plain`")
    if os.geteuid() != 0 and (not options.files or any(has_hosts)):
        parser.error("loop devices and namespaces need root; without it, use --files /dev/shm and the network `tls` or `plain`")
    clients = {setup.client for setup in options.selection}
    needed = ["skerry", "libskerry.so.1"] if clients & set(LIBRARIES) else ["skerry"]
    for build, name in itertools.product((options.build, options.baseline or options.build), needed):
        if not os.path.exists(f"{build}/{name}"):
            parser.error(f"{build}/{name} is missing: run `ninja -C {build} all libskerry`")
    return options


def describe_options(options: Options) -> str:
    """The command line that repeats this run, without the paths of this machine."""
    words = [*options.setups, "--rounds", options.rounds, "--seconds", options.seconds, "--image-mib", options.image_mib]
    words += ["--disk-mib", options.disk_mib] if options.disk_mib else []
    words += ["--rows", ",".join(options.rows)] if options.rows else []
    words += ["--vitastor", "/usr"] if options.vitastor else []
    words += ["--publish"] if options.publish else []
    return shlex.join(map(str, words))


def report_result(options: Options, result: dict[str, Any]) -> None:
    folder = ROOT / "docs/benchmarks"
    if options.vitastor:
        text = comparison.page(result, list(options.selection))
        if options.publish:
            (folder / "vitastor.md").write_text(text)
    else:
        text = report.profiles(result["cells"]) if options.profile else report.speeds(result)
        if options.publish:
            report.publish(result, folder)
    print(text)
    print(json.dumps(result))


def on_terminate(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # a second one would interrupt the cleanup
    sys.exit(130)


def main() -> None:
    options = parse()
    signal.signal(signal.SIGTERM, on_terminate)
    for name in ("SKERRY_ADMIN", "SKERRY_OUTPUT", "SKERRY_LOG", "SKERRY_DISK_LOOPS"):
        os.environ.pop(name, None)
    if not options.baseline and (options.vitastor or not options.publish):
        needs_release = options.rebuilds or any(has_release(options, setup) for setup in options.selection)
        options.baseline = build_release(options.build) if needs_release else options.build
    result: dict[str, Any] = {
        "machine": describe_machine(), "options": describe_options(options), "disks": "files" if options.files else "loop devices",
        "baseline": options.baseline and run([f"{options.baseline}/skerry", "--version"]).split()[1],
        "vitastor": options.vitastor and options.vitastor.version, "cells": {}}
    begin, others = time.monotonic(), others_seconds()
    for group in dict.fromkeys(setup.group for setup in options.selection):
        measure_group(options, group, result["cells"])
    if options.rebuilds:
        result["rebuild"] = rebuild.measure(options)
    result["others"] = round(max(0, others_seconds() - others) / (time.monotonic() - begin), 2)
    report_result(options, result)


if __name__ == "__main__":
    main()
