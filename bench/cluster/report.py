"""The results of bench/run.sh in Markdown: beside a baseline, or alone for the manual."""

from pathlib import Path
from statistics import median
from typing import Any

import chart
import rebuild
import used
from clusters import ROWS, label, table
from setups import Setup

SIDES = ("baseline", "build")
INTRODUCTION = """    bench/run.sh build {options}

{machine}. Three nodes and the client share it; disks are {disks}.
Other programs took {others} cores. Figures are medians of the rounds. CPU time is per operation, for servers and client together.
"""
PAGE_HEAD = """# Benchmarks

![The rates of the tables below](rates.svg)

This page covers block I/O ([method and profile](method.md)). Others have [the comparison with Vitastor](vitastor.md),
[files and objects](files-and-objects.md), [failover, erasure coding and other features](features.md), [large clusters](scale.md)
and [one disk](store.md).
"""
COLUMNS = ["load", "rate", "median µs", "p99 µs", "CPU µs"]
Rounds = list[dict[str, float]]
Cell = dict[str, Rounds]  # by side
Cells = dict[str, dict[str, Cell]]  # by setup and row


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}"


def middle(rounds: Rounds, *names: str) -> float:
    return median(sum(one.get(name, 0) for name in names) for one in rounds)


def cpu(rounds: Rounds) -> str:
    return number(middle(rounds, "nodes_cpu_us", "client_cpu_us"))


def title(setup: str) -> str:
    return "The bare yardstick" if setup == "bare" else Setup.named(setup).title


def heading(setup: str) -> str:
    return f"## {title(setup)}\n"


def unit(row: str) -> str:
    return "IOPS" if ROWS[row][0].startswith("rand") else "MB/s"


def rate(row: str, rounds: Rounds) -> float:
    return middle(rounds, "iops" if unit(row) == "IOPS" else "mb_per_s")


def figures(row: str, rounds: Rounds) -> list[str]:
    return [label(row), f"{number(rate(row, rounds))} {unit(row)}", number(middle(rounds, "median_us")),
            number(middle(rounds, "p99_us")), cpu(rounds)]


def ratio(cell: Cell, *names: str) -> str:
    """Of this build to the baseline in the same round: the median, and the range."""
    ratios = [middle([ours], *names) / middle([theirs], *names) for ours, theirs in zip(cell["build"], cell["baseline"])]
    return f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"


def section(setup: str, rows: dict[str, Cell], sides: dict[str, str]) -> str:
    head, lines = COLUMNS, [figures(row, cell["build"]) for row, cell in rows.items()]
    if all(side in sides and side in cell for cell in rows.values() for side in SIDES):
        baseline = "NBD" if Setup.named(setup).client == "nvme" else sides["baseline"]
        head = head + [f"{what} relative to {baseline}" for what in ("rate", "CPU")]
        for line, cell in zip(lines, rows.values()):
            line += [ratio(cell, "mb_per_s"), ratio(cell, "nodes_cpu_us", "client_cpu_us")]
    return "\n".join([heading(setup), table(head, lines)])


def loads(cells: Cells) -> Cells:
    """Without the aged image, which has a table of its own."""
    others = {setup: {row: cell for row, cell in rows.items() if row != used.ROW} for setup, rows in cells.items()}
    return {setup: rows for setup, rows in others.items() if rows}


def speeds(result: dict[str, Any], with_baseline: bool) -> str:
    sides = {"build": "this build"} | ({"baseline": result["baseline"]} if with_baseline else {})
    parts = [INTRODUCTION.format(**result), *(section(setup, rows, sides) for setup, rows in loads(result["cells"]).items())]
    aged = {title(setup) + (f" ({name})" if with_baseline else ""): rows[used.ROW][side]
            for setup, rows in result["cells"].items() if used.ROW in rows for side, name in sides.items()
            if side in rows[used.ROW]}
    if aged:
        parts.append(used.section(aged))
    if "rebuild" in result:
        parts.append(rebuild.section(result["rebuild"], sides))
    return "\n".join(parts)


def publish(result: dict[str, Any], folder: Path) -> None:
    setups = {setup: rows for setup, rows in loads(result["cells"]).items() if setup != "bare"}
    panels: dict[str, chart.Panel] = {}
    for rows in setups.values():
        for row, cell in rows.items():
            panels.setdefault(unit(row), {}).setdefault(label(row), []).append(rate(row, cell["build"]))
    (folder / "rates.svg").write_text(chart.draw([title(setup) for setup in setups], panels))
    (folder / "README.md").write_text(PAGE_HEAD + "\n" + speeds(result, with_baseline=False))


def profiles(cells: Cells) -> str:
    parts = []
    for setup, rows in cells.items():
        layers = sorted({layer for cell in rows.values() for rounds in cell.values() for layer in rounds[0]}, key=str.lower)
        lines = ([layer, *(" → ".join(number(middle(cell[side], layer)) for side in SIDES if side in cell)
                           for cell in rows.values())]
                 for layer in layers)
        parts += [heading(setup), table(["CPU µs, baseline → this build", *rows], lines)]
    return "\n".join(parts)
