"""The results of bench/run.sh in Markdown, and the aims that they are held against."""

from statistics import median
from typing import Any

import rebuild
import used
from clusters import ROWS, table

CLIENTS = {"lib": "libskerry", "nbd": "NBD", "vhost": "vhost", "nvme": "NVMe/TCP"}
NETWORKS = {"tls": "TLS everywhere", "hosts": "TLS between hosts", "plain": "No TLS", "nine": "Nine OSDs, TLS everywhere"}
SIDES = ("baseline", "build")
# The rate to reach, as a multiple of release 0.2's: the aim over what 0.2 reached, both relative to Vitastor 3.0.8.
AIMS = {
    "lib/tls/3": dict(zip(ROWS, (1.2 / 0.90, 1.5 / 1.17, 1.3 / 1.01, 1.2 / 1.04, 1.3 / 0.97, 1.1 / 0.81, 0.65 / 0.45, 0.7 / 0.37))),
    "lib/plain/3": dict(zip(ROWS, (1.4 / 1.18, 1.7 / 1.52, 1.6 / 1.37, 1.4 / 1.38, 1.5 / 1.33, 1.3 / 1.01, 1.15 / 1.01, 1.2 / 1.02))),
    "nbd/plain/3": {"seqread": 1.0 / 0.69},
}
NVME_AIMS = dict.fromkeys(ROWS, 0.9)  # of the same build's NBD
INTRODUCTION = """# Benchmarks

    bench/run.sh build {options}

{machine}. Three nodes and the client share it; disks are {disks}.
Other programs took {others} cores in user mode. Figures are medians of the rounds. *Gain* is the rate as a multiple of
that of version {baseline} in the same round, with its range. CPU time is per operation, for servers and client together.

See also: [method](method.md), [where the time goes](profile.md), [overheads](overheads.md), [scaling](scaling.md),
[erasure coding](codes.md), [snapshots](snapshots.md), [recovery](recovery.md), [the store alone](store.md),
[placement](placement.md), [NVMe/TCP](nvme.md), [NFS](nfs.md), [S3](s3.md).
"""
COLUMNS = ["load", "rate", "median µs", "p99 µs", "CPU µs"]
Rounds = list[dict[str, float]]
Cell = dict[str, Rounds]  # by side
Cells = dict[str, dict[str, Cell]]  # by setup and row


def is_nvme(setup: str) -> bool:
    return setup.startswith("nvme/")


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}"


def middle(rounds: Rounds, *names: str) -> float:
    return median(sum(one.get(name, 0) for name in names) for one in rounds)


def cpu(rounds: Rounds) -> str:
    return number(middle(rounds, "nodes_cpu_us", "client_cpu_us"))


def heading(setup: str) -> str:
    client, network, pool = setup.split("/")
    return f"## {NETWORKS[network]}: {CLIENTS[client]}, {'three replicas' if pool == '3' else pool}\n"


def figures(row: str, rounds: Rounds) -> list[str]:
    pattern, size, depth = ROWS[row]
    amount = f"{size >> 20} MiB" if size >> 20 else f"{size >> 10} KiB"
    rate, unit = ("iops", "IOPS") if pattern.startswith("rand") else ("mb_per_s", "MB/s")
    note = ", used image" if row == used.ROW else ""
    return [f"{pattern.removeprefix('rand')} {amount}, depth {depth}{note}", f"{number(middle(rounds, rate))} {unit}",
            number(middle(rounds, "median_us")), number(middle(rounds, "p99_us")), cpu(rounds)]


def comparison(rows: dict[str, Cell], aims: dict[str, float], baseline: str) -> str:
    lines = []
    for row, cell in rows.items():
        gains = [ours["mb_per_s"] / theirs["mb_per_s"] for ours, theirs in zip(cell["build"], cell["baseline"])]
        lines.append([*figures(row, cell["build"]), cpu(cell["baseline"]),
                      f"{median(gains):.2f} ({min(gains):.2f} to {max(gains):.2f})"])
        if aims:
            lines[-1].append(f"{aims[row]:.2f}: {'met' if median(gains) >= aims[row] else '**missed**'}" if row in aims else "")
    stages = "\n" + used.section(rows[used.ROW]) if used.ROW in rows else ""
    return table([*COLUMNS, f"CPU µs of {baseline}", "gain"] + (["aim"] if aims else []), lines) + stages


def speeds(result: dict[str, Any]) -> str:
    parts = [INTRODUCTION.format(**result)]
    aims = AIMS if result["baseline"].startswith("0.2") else {}
    for setup, rows in result["cells"].items():
        if setup == "bare":
            parts += ["## The bare yardstick\n", table(COLUMNS, (figures(row, cell["build"]) for row, cell in rows.items()))]
        elif is_nvme(setup):
            parts += [heading(setup), "Gain is relative to NBD on the same cluster.\n", comparison(rows, NVME_AIMS, "NBD")]
        else:
            parts += [heading(setup), comparison(rows, aims.get(setup, {}), result["baseline"])]
    if "rebuild" in result:
        parts.append(rebuild.section(result["rebuild"], result["baseline"]))
    return "\n".join(parts)


def profiles(cells: Cells) -> str:
    parts = []
    for setup, rows in cells.items():
        layers = sorted({layer for cell in rows.values() for side in SIDES for layer in cell[side][0]}, key=str.lower)
        lines = ([layer, *(" → ".join(number(middle(cell[side], layer)) for side in SIDES) for cell in rows.values())]
                 for layer in layers)
        parts += [heading(setup), table(["CPU µs, baseline → this build", *rows], lines)]
    return "\n".join(parts)
