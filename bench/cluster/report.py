"""The results of bench/run.sh in Markdown: each setup beside a baseline, beside libskerry, or alone."""

from pathlib import Path
from statistics import median
from typing import Any

import chart
import rebuild
import used
from clusters import ROWS, label, table
from setups import LIBRARIES, Setup

SIDES = ("baseline", "build")
INTRODUCTION = """    bench/run.sh build {options}

{machine}. Three nodes and the client share it; disks are {disks}.
Other programs took {others} cores. Figures are medians of the rounds.
CPU time and TCP segments are per operation, for servers and clients together.
"""
PAGE_HEAD = """# Benchmarks

![The rates of the tables below](rates.svg)

This page covers block I/O ([method and profile](method.md)). Others have [the comparison with Vitastor](vitastor.md),
[files and objects](files-and-objects.md), [failover, erasure coding and other features](features.md), [large clusters](scale.md)
and [one disk](store.md).
"""
COLUMNS = ["load", "rate", "median µs", "p99 µs", "CPU µs", "segments"]
Rounds = list[dict[str, float]]
Cell = dict[str, Rounds]  # by side
Cells = dict[str, dict[str, Cell]]  # by setup and row


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}"


def middle(rounds: Rounds, *names: str) -> float:
    return median(sum(one.get(name, 0) for name in names) for one in rounds)


def cpu(rounds: Rounds) -> str:
    return number(middle(rounds, "nodes_cpu_us", "client_cpu_us"))


def segments(rounds: Rounds) -> str:
    return f"{middle(rounds, 'segments'):.1f}" if "segments" in rounds[0] else ""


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
            number(middle(rounds, "p99_us")), cpu(rounds), segments(rounds)]


def ratios(ours: Rounds, theirs: Rounds, *names: str) -> list[float]:
    """Of each round."""
    return [middle([mine], *names) / middle([other], *names) for mine, other in zip(ours, theirs)]


def median_and_range(values: list[float]) -> str:
    return f"{median(values):.2f} ({min(values):.2f} to {max(values):.2f})"


def reference_of(result: dict[str, Any], name: str) -> tuple[str, dict[str, Rounds]]:
    """The title of what a setup is compared with, and its rounds by row."""
    cells: Cells = result["cells"]
    if name != "bare" and (setup := Setup.named(name)).client not in LIBRARIES and str(setup.library) in cells:
        return "libskerry", {row: cell["build"] for row, cell in cells[str(setup.library)].items()}
    return result["baseline"], {row: cell["baseline"] for row, cell in cells[name].items() if "baseline" in cell}


def section(result: dict[str, Any], setup: str, rows: dict[str, Cell]) -> str:
    head, lines = COLUMNS, [figures(row, cell["build"]) for row, cell in rows.items()]
    name, reference = reference_of(result, setup)
    if reference:
        head = head + [f"{what} relative to {name}" for what in ("rate", "CPU")]
        for line, (row, cell) in zip(lines, rows.items()):
            line += [median_and_range(ratios(cell["build"], reference[row], *names)) if row in reference else ""
                     for names in (["mb_per_s"], ["nodes_cpu_us", "client_cpu_us"])]
    return "\n".join([heading(setup), table(head, lines)])


def loads(cells: Cells) -> Cells:
    """Without the aged image, which has a table of its own."""
    others = {setup: {row: cell for row, cell in rows.items() if row != used.ROW} for setup, rows in cells.items()}
    return {setup: rows for setup, rows in others.items() if rows}


def speeds(result: dict[str, Any]) -> str:
    with_baseline = bool(result["baseline"])
    sides = {"build": "this build"} | ({"baseline": result["baseline"]} if with_baseline else {})
    parts = [INTRODUCTION.format(**result), *(section(result, setup, rows) for setup, rows in loads(result["cells"]).items())]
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
            if all(row in others for others in setups.values()):
                panels.setdefault(unit(row), {}).setdefault(label(row), []).append(rate(row, cell["build"]))
    (folder / "rates.svg").write_text(chart.draw([title(setup) for setup in setups], panels))
    (folder / "README.md").write_text(PAGE_HEAD + "\n" + speeds(result))


def profiles(cells: Cells) -> str:
    parts = []
    for setup, rows in cells.items():
        layers = sorted({layer for cell in rows.values() for rounds in cell.values() for layer in rounds[0]}, key=str.lower)
        lines = ([layer, *(" → ".join(number(middle(cell[side], layer)) for side in SIDES if side in cell)
                           for cell in rows.values())]
                 for layer in layers)
        parts += [heading(setup), table(["CPU µs, baseline → this build", *rows], lines)]
    return "\n".join(parts)
