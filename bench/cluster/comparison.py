"""The results of `bench/run.sh --vitastor` in Markdown: for each group of networks, Skerry's setups beside Vitastor."""

import itertools
from statistics import median
from typing import Any, NamedTuple

from clusters import ROWS, label, table
from report import INTRODUCTION, Cells, Rounds, cpu, middle, number, rate, unit
from setups import CLIENTS, NETWORKS, Setup

PAGE_HEAD = """# Skerry beside Vitastor

Both systems ran on the same hosts and disks, in interleaved rounds ([method](method.md#beside-vitastor)).
"""
LEGEND = """Bold figures are Skerry's rate divided by Vitastor's in the same round. Vitastor {vitastor} does not encrypt.
For reads, its column has the faster of its two ways: from the primary, or from the local replica (marked "local").
"""


class Column(NamedTuple):
    title: str
    rounds: dict[str, Rounds]  # by row


def peer_name(group: str, pool: str) -> str:
    """The key of Vitastor's cells."""
    return f"vitastor/{group}/{pool}"


def peer_pool(setup: Setup) -> str:
    return "3" if setup.pool == "lead" else setup.pool


def columns_of(result: dict[str, Any], setups: list[Setup]) -> list[Column]:
    columns = []
    for side, setup in itertools.product(("build", "baseline"), setups):
        words = [CLIENTS[setup.client], "no TLS" if NETWORKS[setup.network].tls == "off" else "TLS"]
        words += ["`--lead`"] * (setup.pool == "lead") + [result["baseline"]] * (side == "baseline")
        rounds = {row: cell[side] for row, cell in result["cells"][str(setup)].items() if side in cell}
        if rounds and (setup.client, side) != ("nvme", "baseline"):  # that baseline is this build's NBD
            columns.append(Column(", ".join(words), rounds))
    return columns


def best_of_peer(cells: Cells, group: str, pool: str, row: str) -> tuple[Rounds, str]:
    """Vitastor's rounds, and a mark if they are of its local reads."""
    ways = [(cells[peer_name(group, pool)][row]["build"], "")]
    if pool == "3" and row in cells.get(peer_name(group, "local"), {}):
        ways.append((cells[peer_name(group, "local")][row]["build"], " (local)"))
    return max(ways, key=lambda way: rate(row, way[0]))


def relative_rate(row: str, ours: Rounds, theirs: Rounds) -> str:
    ratios = [mine["mb_per_s"] / other["mb_per_s"] for mine, other in zip(ours, theirs)]
    return f"{number(rate(row, ours))} **{median(ratios):.2f}**"


def costs(rounds: Rounds) -> str:
    return f"{number(middle(rounds, 'median_us'))}; {cpu(rounds)}"


def section(result: dict[str, Any], group: str, pool: str, setups: list[Setup]) -> str:
    columns = columns_of(result, setups)
    rate_lines, cost_lines = [], []
    for row in (row for row in ROWS if row in result["cells"].get(peer_name(group, pool), {})):
        theirs, mark = best_of_peer(result["cells"], group, pool, row)
        ours = [column.rounds.get(row) for column in columns]
        rate_lines.append([f"{label(row)}, {unit(row)}", number(rate(row, theirs)) + mark,
                           *(relative_rate(row, rounds, theirs) if rounds else "" for rounds in ours)])
        cost_lines.append([label(row), *(costs(rounds) if rounds else "" for rounds in (theirs, *ours))])
    head = ["Vitastor", *(column.title for column in columns)]
    return "\n".join([f"## {3 * NETWORKS[group].disks} OSDs, {'three replicas' if pool == '3' else pool}\n",
                      table(["rate", *head], rate_lines), table(["median µs; CPU µs", *head], cost_lines)])


def page(result: dict[str, Any], setups: list[Setup]) -> str:
    sections: dict[tuple[str, str], list[Setup]] = {}
    for setup in setups:
        sections.setdefault((setup.group, peer_pool(setup)), []).append(setup)
    return "\n".join([PAGE_HEAD, INTRODUCTION.format(**result), LEGEND.format(**result),
                      *(section(result, group, pool, members) for (group, pool), members in sections.items())])
