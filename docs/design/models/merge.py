#!/usr/bin/env python3
"""The end of a merge (L9): explores every interleaving, with all rules and with each one left out.

An image has three layers and two objects, and both of its snapshots are deleted. Its one PG may split, and its primary may
change once. Two OSDs and the node that asks follow the log with any delay, and a step is committed arbitrarily late, or
twice. A client sends one write, and a write to the middle layer may still be in flight. No layer may be dropped with data.

An object's layers are what every member has: replication is left to pg.py. So a deposed primary's write has no effect.
absent.py has the disks that are not members.
"""

import itertools
from typing import Iterator, NamedTuple, Optional

from mutants import Violation, check_rules

OBJECTS = range(2)
HEAD = 2
USED, LOWER_EMPTY, UPPER_EMPTY, PENDING = range(4)  # reports


class Row(NamedTuple):
    """The replicated state after one log entry. The top two layers are being merged."""

    layers: tuple[int, ...] = (0, 1, HEAD)
    is_moving: bool = False
    primaries: tuple[int, ...] = (0,)  # for each PG

    def pg_of(self, obj: int) -> int:
        return obj % len(self.primaries)


class Round(NamedTuple):
    row: Row
    reports: tuple[int, ...] = ()  # of the first PGs


class Step(NamedTuple):
    pair: tuple[int, ...]  # the lower and the upper layer
    finding: int


class World(NamedTuple):
    data: frozenset[tuple[int, int]]  # layer, object
    write: Optional[tuple[int, int, int]]  # in flight: OSD, layer, object
    may_write: bool = True
    log: tuple[Row, ...] = (Row(),)
    views: tuple[int, ...] = (0, 0)  # each OSD's index in the log
    round: Optional[Round] = None
    step: Optional[Step] = None


def reassign(w: World, primaries: tuple[int, ...]) -> World:
    """A primary serves only from the entry that activates it, and earlier writes have ended by then."""
    views = tuple(len(w.log) if osd == primaries[-1] else view for osd, view in enumerate(w.views))
    return w._replace(log=w.log + (w.log[-1]._replace(primaries=primaries),), views=views, write=None)


def placement_steps(w: World) -> Iterator[World]:
    if w.log[-1].primaries == (0,):
        yield reassign(w, (1,))
        yield reassign(w, (0, 1))


def primary_steps(w: World, osd: int, mutant: str) -> Iterator[World]:
    row, newest = w.log[w.views[osd]], w.log[-1]
    if w.views[osd] + 1 < len(w.log):
        yield w._replace(views=tuple(view + (i == osd) for i, view in enumerate(w.views)))
    for obj in OBJECTS:
        is_locked = w.write is not None and w.write[2] == obj
        if is_locked or row.primaries != newest.primaries or row.primaries[row.pg_of(obj)] != osd:
            continue
        upper, lower = row.layers[-1], row.layers[-2:][0]
        if row.is_moving and (upper, obj) in w.data:
            yield w._replace(data=w.data - {(upper, obj)} | {(lower, obj)})
        if w.may_write and w.write is None:
            goes_down = (row.is_moving and mutant != "new_objects_in_upper") or mutant == "unchecked_layer_is_written"
            yield w._replace(write=(osd, lower if goes_down and (upper, obj) not in w.data else upper, obj), may_write=False)


def report(w: World, asked: Row, pg: int, mutant: str) -> int:
    osd = asked.primaries[pg]
    row = w.log[w.views[osd]]
    if len(row.primaries) != len(asked.primaries) and mutant != "report_of_other_pgs":
        return PENDING
    if row.primaries[pg:pg + 1] != (osd,) or len(row.layers) == 1 or row.layers[-1] != asked.layers[-1]:
        return PENDING
    if row.layers[-2] != asked.layers[-2] and mutant != "report_of_any_lower_layer":
        return PENDING
    seen = set(w.data)
    if w.write is not None and w.write[0] == osd and mutant != "writes_in_flight_ignored":
        seen.add(w.write[1:])
    used = {layer for layer, obj in seen if row.pg_of(obj) == pg}
    if row.is_moving:
        return PENDING if row.layers[-1] in used else UPPER_EMPTY
    return USED if row.layers[-2] in used else LOWER_EMPTY


def asker_steps(w: World, mutant: str) -> Iterator[World]:
    if w.round is None:
        yield from (w._replace(round=Round(row)) for row in w.log if len(row.layers) > 1)
        return
    row, reports = w.round
    if len(reports) < len(row.primaries):
        yield w._replace(round=Round(row, reports + (report(w, row, len(reports), mutant),)))
        return
    kinds = set(reports) - ({PENDING} if mutant == "silent_pg_ignored" else set())
    findings = [min(kinds)] if kinds and (USED in kinds or len(kinds) == 1) and kinds != {PENDING} else []
    yield w._replace(round=None, step=Step(row.layers[-2:], findings[0]) if findings else w.step)


def commit_steps(w: World, mutant: str) -> Iterator[World]:
    row = w.log[-1]
    if w.step is None or len(row.layers) == 1 or w.step.pair[1] != row.layers[-1]:
        return
    if w.step.pair[0] != row.layers[-2] and mutant != "step_of_any_lower_layer":
        return
    if row.is_moving != (w.step.finding == UPPER_EMPTY) and mutant != "step_of_any_phase":
        return
    dropped = {USED: None, LOWER_EMPTY: row.layers[-2], UPPER_EMPTY: row.layers[-1]}[w.step.finding]
    after = row._replace(layers=tuple(layer for layer in row.layers if layer != dropped), is_moving=dropped is None)
    if after != row:
        yield w._replace(log=w.log + (after,))


def steps(w: World, mutant: str) -> Iterator[World]:
    if any(layer not in w.log[-1].layers for layer, _ in w.data):
        raise Violation("a layer was dropped with data")
    if w.write is not None:
        yield w._replace(data=w.data | {w.write[1:]}, write=None)
    yield from placement_steps(w)
    for osd in range(len(w.views)):
        yield from primary_steps(w, osd, mutant)
    yield from asker_steps(w, mutant)
    yield from commit_steps(w, mutant)


def explore(mutant: str) -> int:
    """Returns the number of states."""
    places = [(0, 1), (1, 1), (HEAD, 1)]  # object 0 begins in no layer
    pending = [World(frozenset(data), write) for write in (None, (0, 1, 1))
               for count in range(len(places) + 1) for data in itertools.combinations(places, count)]
    seen = set(pending)
    has_ended = False
    while pending:
        w = pending.pop()
        has_ended |= len(w.log[-1].layers) == 1
        found = set(steps(w, mutant)) - seen
        seen |= found
        pending += found
    assert has_ended
    return len(seen)


MUTANTS = ("new_objects_in_upper", "unchecked_layer_is_written", "writes_in_flight_ignored", "report_of_other_pgs",
           "report_of_any_lower_layer", "silent_pg_ignored", "step_of_any_lower_layer", "step_of_any_phase")


if __name__ == "__main__":
    check_rules(explore, MUTANTS)
