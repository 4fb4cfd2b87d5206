"""The results of `bench/run.sh --vitastor` in Markdown: for each group of networks, Skerry's setups beside Vitastor."""

from statistics import median
from typing import Any, NamedTuple

from clusters import ROWS, label, table
from report import INTRODUCTION, Cells, Rounds, cpu, middle, number, rate, ratios, segments, unit
from setups import CLIENTS, NETWORKS, Setup

PAGE_HEAD = """# Skerry beside Vitastor

Both systems ran on the same hosts and disks, in interleaved rounds ([method](method.md#beside-vitastor)).
"""
LEGEND = """Vitastor {vitastor} ran twice: *plain*, which is its default, and *encrypted* with AES-GCM.
Skerry uses TLS between hosts, unless a column says otherwise.
A ratio divides Skerry's rate by the other's in the same round, and is **bold** where Skerry loses.
For reads, Vitastor has the faster of its two ways: from the primary, or from the local replica (marked "local").
"""
MODES = ("plain", "encrypted")  # the sides of Vitastor's cells


class Column(NamedTuple):
    title: str
    rounds: dict[str, Rounds]  # by row
    local_rows: frozenset[str] = frozenset()


def peer_name(group: str, pool: str) -> str:
    """The key of Vitastor's cells."""
    return f"vitastor/{group}/{pool}"


def peer_pool(setup: Setup) -> str:
    return "3" if setup.pool == "lead" else setup.pool


def column_of(result: dict[str, Any], setup: Setup, side: str) -> Column:
    words = [CLIENTS[setup.client]] + ["no TLS"] * (NETWORKS[setup.network].tls == "off") + ["`--lead`"] * (setup.pool == "lead")
    words += [result["baseline"]] if side == "baseline" else ["a loop for each disk"] * setup.has_loop_per_disk
    return Column(", ".join(words), {row: cell[side] for row, cell in result["cells"][str(setup)].items() if side in cell})


def peer_column(cells: Cells, group: str, pool: str, mode: str) -> Column:
    rounds = {row: cell[mode] for row, cell in cells[peer_name(group, pool)].items()}
    local = {row: cell[mode] for row, cell in cells.get(peer_name(group, "local"), {}).items()
             if pool == "3" and rate(row, cell[mode]) > rate(row, rounds[row])}
    return Column(f"Vitastor, {mode}", rounds | local, frozenset(local))


def relative_rates(row: str, ours: Column, others: list[Column]) -> str:
    if row not in ours.rounds:
        return ""
    values = (round(median(ratios(ours.rounds[row], other.rounds[row], "mb_per_s")), 2) for other in others)
    return "; ".join(f"**{value:.2f}**" if value < 1 else f"{value:.2f}" for value in values)


def own_rate(row: str, column: Column) -> str:
    return number(rate(row, column.rounds[row])) + " (local)" * (row in column.local_rows) if row in column.rounds else ""


def costs(row: str, column: Column) -> str:
    rounds = column.rounds.get(row)
    return f"{number(middle(rounds, 'median_us'))}; {cpu(rounds)}; {segments(rounds)}" if rounds else ""


def section(result: dict[str, Any], group: str, pool: str, setups: list[Setup]) -> str:
    peers = [peer_column(result["cells"], group, pool, mode) for mode in MODES]
    ours, released = ([column_of(result, setup, side) for setup in setups] for side in ("build", "baseline"))
    pairs = [(column.title, column, peers) for column in ours]
    pairs += [(f"{column.title} ÷ {result['baseline']}", column, [old]) for column, old in zip(ours, released) if old.rounds]
    columns = [column for column in (*peers, *ours, *released) if column.rounds]
    titles, rows = [column.title for column in columns], [row for row in ROWS if row in peers[0].rounds]
    return "\n".join([
        f"## {3 * NETWORKS[group].disks} OSDs, {'three replicas' if pool == '3' else pool}\n",
        table(["÷ Vitastor: plain; encrypted", *(title for title, _, _ in pairs)],
              ([label(row), *(relative_rates(row, column, others) for _, column, others in pairs)] for row in rows)),
        table(["rate", *titles], ([f"{label(row)}, {unit(row)}", *(own_rate(row, column) for column in columns)] for row in rows)),
        table(["median µs; CPU µs; segments", *titles], ([label(row), *(costs(row, column) for column in columns)] for row in rows))])


def page(result: dict[str, Any], setups: list[Setup]) -> str:
    sections: dict[tuple[str, str], list[Setup]] = {}
    for setup in setups:
        sections.setdefault((setup.group, peer_pool(setup)), []).append(setup)
    return "\n".join([PAGE_HEAD, INTRODUCTION.format(**result), LEGEND.format(**result),
                      *(section(result, group, pool, members) for (group, pool), members in sections.items())])
