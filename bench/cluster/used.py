"""The row `used` of bench/run.sh: large reads after random overwrites, at once and after the disks have rested."""

import glob
import os
import re
import time
from pathlib import Path
from statistics import median
from typing import Callable

from clusters import ROWS, Cluster, Figures, run, table

ROW = "used"
REST_SECONDS = 60
Load = Callable[[str], Figures]  # runs a row of ROWS for one round


def device_reads(cluster: Cluster) -> int:
    """As the kernel counts them, after merging. Files have no such counter."""
    disks = [os.path.realpath(path) for node in cluster.nodes for path in glob.glob(f"{node['dir']}/osd/*")]
    return sum(int(Path("/sys/block", os.path.basename(disk), "stat").read_text().split()[0])
               for disk in disks if disk.startswith("/dev/"))


def is_defragmenting(cluster: Cluster) -> bool:
    pages = (run(cluster.on_host(["curl", "-sS", node.get("metrics", "http://127.0.0.1:7480/metrics")], number))
             for number, node in enumerate(cluster.nodes, 1))
    return any(re.search(r"^skerry_osd_defragmenting\S* 1$", page, re.M) for page in pages)


def repeat(load: Load, row: str, size: int) -> None:
    """Until it has transferred so many bytes."""
    while size > 0:
        size -= int(load(row)["operations"]) * ROWS[row][1]


def read(cluster: Cluster, load: Load) -> Figures:
    before = device_reads(cluster)
    figures = load("seqread")
    return figures | {"device_reads": (device_reads(cluster) - before) / figures["operations"]}


def measure(cluster: Cluster, load: Load, image_bytes: int) -> Figures:
    """The figures after the rest, and with a prefix those of before."""
    repeat(load, "seqwrite", image_bytes)
    fresh = read(cluster, load)
    repeat(load, "write-128", image_bytes)
    first = read(cluster, load)
    repeat(load, "seqread", image_bytes - int(first["operations"]) * ROWS[ROW][1])
    begin = time.monotonic()
    while is_defragmenting(cluster) and time.monotonic() < begin + REST_SECONDS:
        time.sleep(0.25)
    figures = {"rest_seconds": time.monotonic() - begin}
    for prefix, stage in (("fresh_", fresh), ("first_", first), ("", read(cluster, load))):
        figures |= {prefix + name: value for name, value in stage.items()}
    return figures


def section(setups: dict[str, list[Figures]]) -> str:
    def stage(rounds: list[Figures], prefix: str) -> str:
        rate = median(one[prefix + "mb_per_s"] / one["fresh_mb_per_s"] for one in rounds)
        return f"{rate:.2f}; {median(one[prefix + 'device_reads'] for one in rounds):.0f}"

    lines = ([name, *(stage(rounds, prefix) for prefix in ("fresh_", "first_", "")),
              f"{median(one['rest_seconds'] for one in rounds):.0f}"] for name, rounds in setups.items())
    return "## Large reads of an aged image\n\n" + table(
        ["relative rate; device reads per 4 MiB", "written in order", "overwritten at random", "defragmented",
         "seconds to defragment"], lines)
