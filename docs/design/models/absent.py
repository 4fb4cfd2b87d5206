#!/usr/bin/env python3
"""Merges and flattens while disks are absent (L10 to L12): explores every interleaving, with all rules and with each one left out.

One PG has one object in two layers, which no client writes to. A merge or a flatten runs, members leave and are recovered layer by
layer, the finding is committed arbitrarily late, and the pool may run out of space. Then a replicated PG loses all its members, and
an erasure-coded one loses its k-th. The object must never read wrong. It may be unreadable only if the job went on with an excuse:
the PG could still survive a fault, or the pool needed space.

A write reaches all members at once. So this leaves out the write to shards that is in flight when one leaves (see L10).
"""

from typing import Iterator, NamedTuple, Optional, TypeVar

from mutants import Violation, check_rules

LOWER, UPPER = range(2)
OLD, NEW = "old", "new"
DEPARTURES_MAX = 3
T = TypeVar("T")

Disk = tuple[Optional[str], ...]  # the object in each layer


class World(NamedTuple):
    k: int  # 1: replicas
    flattens: bool
    disks: tuple[Disk, ...]
    members: frozenset[int]
    left_at: tuple[int, ...]  # for each disk: `departures` when it last left
    departures: int = 0
    finding: Optional[int] = None  # `departures` when the primary said that it had finished
    filled: int = 0  # not 0: the job has ended
    needs_space: bool = False
    is_excused: bool = False
    is_inherited: bool = False
    is_damaged: bool = False

    @property
    def newest(self) -> Disk:
        return self.disks[min(self.members)]

    @property
    def absent(self) -> list[int]:
        return [i for i in range(len(self.disks)) if i not in self.members and not self.is_inherited]


def put(values: tuple[T, ...], index: int, value: T) -> tuple[T, ...]:
    return values[:index] + (value,) + values[index + 1:]


def must_wait(w: World) -> bool:
    return bool(w.absent) and len(w.members) == w.k and not w.needs_space


def go_on(w: World) -> World:
    return w._replace(is_excused=w.is_excused or (bool(w.absent) and not must_wait(w)))


def next_write(w: World) -> Optional[tuple[int, Optional[str]]]:
    if w.flattens:
        return (UPPER, w.newest[LOWER]) if w.newest[UPPER] is None else None
    if w.newest[UPPER] is None:
        return None
    return (UPPER, None) if w.newest[LOWER] == w.newest[UPPER] else (LOWER, w.newest[UPPER])


def job_steps(w: World, mutant: str) -> Iterator[World]:
    write = next_write(w)
    if write is not None and (not must_wait(w) or mutant == "writes_do_not_wait"):
        yield go_on(w)._replace(disks=tuple(put(d, *write) if i in w.members else d for i, d in enumerate(w.disks)))
    if write is None and (not must_wait(w) or mutant == "commit_does_not_wait"):
        yield go_on(w)._replace(finding=w.departures)
    if w.finding == w.departures or (w.finding is not None and mutant == "late_finding_counts"):
        source = LOWER if w.flattens else UPPER  # every disk purges it
        yield w._replace(filled=w.departures + 1, disks=tuple(put(d, source, None) for d in w.disks))


def membership_steps(w: World, mutant: str) -> Iterator[World]:
    if len(w.members) > w.k and w.departures < DEPARTURES_MAX:
        for i in w.members:
            yield w._replace(members=w.members - {i}, departures=w.departures + 1, left_at=put(w.left_at, i, w.departures + 1))
    for i in w.absent:
        differing = [layer for layer in (LOWER, UPPER) if w.disks[i][layer] != w.newest[layer]]
        for layer in differing if mutant == "recovery_in_any_order" else differing[:1]:
            yield w._replace(disks=put(w.disks, i, put(w.disks[i], layer, w.newest[layer])))
        if not differing:
            yield w._replace(members=w.members | {i})


def loss_steps(w: World, mutant: str) -> Iterator[World]:
    for heir in w.absent:
        if w.k == 1:
            is_damaged = w.filled > w.left_at[heir] and mutant != "heir_is_trusted"
            departures = w.departures + (mutant != "finding_outlives_its_primary")
            yield w._replace(members=frozenset({heir}), departures=departures, is_inherited=True, is_damaged=is_damaged)
        elif len(w.members) == w.k:  # the returner's outdated shards become stand-ins (E20)
            is_damaged = any(new not in (None, old) for old, new in zip(w.disks[heir], w.newest))
            yield w._replace(is_inherited=True, is_damaged=is_damaged)


def steps(w: World, mutant: str) -> Iterator[World]:
    if w.is_damaged and not w.is_excused:
        raise Violation("one fault has made data unreadable that nobody wrote to")
    if w.is_damaged:
        return
    if (w.newest[UPPER] or w.newest[LOWER]) != NEW:
        raise Violation("data that nobody wrote to reads wrong")
    yield w._replace(needs_space=True)
    if w.filled == 0:
        yield from job_steps(w, mutant)
    if not w.is_inherited:
        yield from membership_steps(w, mutant)
        yield from loss_steps(w, mutant)


def explore(mutant: str) -> int:
    """Returns the number of states."""
    pending = [World(k, flattens, ((NEW, None) if flattens else (OLD, NEW),) * n, frozenset(range(n)), (0,) * n)
               for k, n in ((1, 2), (1, 3), (2, 3), (2, 4)) for flattens in (False, True)]
    seen = set(pending)
    while pending:
        found = set(steps(pending.pop(), mutant)) - seen
        seen |= found
        pending += found
    assert any(w.filled and w.absent and not w.needs_space for w in seen) and any(w.is_damaged for w in seen)
    return len(seen)


MUTANTS = ("writes_do_not_wait", "commit_does_not_wait", "late_finding_counts", "finding_outlives_its_primary",
           "recovery_in_any_order", "heir_is_trusted")


if __name__ == "__main__":
    check_rules(explore, MUTANTS)
