#!/usr/bin/env python3
"""The sums of lanes (T17), and the sweep that finds them while checkpoints go on (T18): random histories, with each rule left out.

    sums.py [SEEDS]

A leaf has one lane here, and an entry is its own hash. The model has no log: tree.py shows that bases and frozen objects add up.

A second part explores a resumed recovery (R20). It must judge lapses, and find differences, as one that lists every lane does.
"""

from __future__ import annotations

import sys
from collections import Counter
from itertools import product
from random import Random
from typing import NamedTuple, Optional

LANES, LEAVES, SLOTS = 3, 9, 24
MUTANTS = ("retired_leaf_is_missed", "retired_leaf_counts_twice", "new_leaf_counts", "read_outlives_publication",
           "sweep_begins_in_checkpoint", "sweep_is_not_checked", "partial_sums_are_stored", "lost_leaf_keeps_sum",
           "orphans_count")


class Leaf(NamedTuple):
    lane: int
    cut: int
    hashes: int


class World:
    def __init__(self, seed: int, mutant: str) -> None:
        self.random, self.mutant = Random(seed), mutant
        self.disk = {slot: Leaf(slot % LANES, 0, self.random.getrandbits(40)) for slot in self.random.sample(range(SLOTS), LEAVES)}
        self.tree = dict(self.disk)  # as published
        # A leaf below an inner page that an earlier release lost: the page rows have it, but no pointer does.
        self.orphans = dict([self.tree.popitem()] if seed % 6 == 3 else [])
        self.stored: Optional[Counter[int]] = None  # in its catalog
        self.tainted: set[int] = set()
        self.cut = self.sweeps = 0
        self.is_faulty = seed % 3 == 0
        self.start()

    def start(self) -> None:
        self.next: Optional[dict[int, Leaf]] = None  # the running checkpoint's tree
        self.is_counted = self.stored is not None
        self.sums: Counter[int] = Counter(self.stored)
        self.cursor: Optional[int] = None
        self.reading: Optional[tuple[bool, Optional[Leaf]]] = None

    # ---- Checkpoints ----

    def retire(self, slot: int, leaf: Leaf) -> None:
        is_ahead = self.cursor is not None and slot >= self.cursor
        if is_ahead and self.mutant != "retired_leaf_is_missed":
            self.visit(leaf)

    def rewrite_leaf(self) -> None:
        if self.next is None:
            self.next, self.cut = dict(self.tree), self.cut + 1
        if old := [slot for slot in self.next if slot in self.tree]:
            leaf = self.next.pop(slot := self.random.choice(old))
            self.retire(slot, leaf)
            new = Leaf(leaf.lane, self.cut, self.random.getrandbits(40))
            slot = self.random.choice([s for s in range(SLOTS) if s not in {*self.tree, *self.next, *self.orphans}])
            self.disk[slot] = self.next[slot] = new
            self.sums[leaf.lane] += new.hashes - leaf.hashes

    def publish(self) -> None:
        if self.next is not None:
            self.tree, self.next = self.next, None
            self.stored = Counter(self.sums) if self.is_counted or self.mutant == "partial_sums_are_stored" else None
            if self.mutant != "read_outlives_publication":
                self.reading = None

    def lose_leaf(self) -> None:
        if self.is_faulty and self.next is None and self.tree:
            leaf = self.tree.pop(self.random.choice(list(self.tree)))
            self.reading = None
            if self.mutant != "lost_leaf_keeps_sum":
                self.tainted.add(leaf.lane)

    # ---- The sweep ----

    def visit(self, leaf: Leaf) -> None:
        if leaf.cut <= self.sweep_cut or self.mutant == "new_leaf_counts":
            self.sums[leaf.lane] += leaf.hashes
            self.unseen -= hash(leaf)

    def step_sweep(self) -> Optional[str]:
        if self.cursor is None:
            if not self.is_counted and (self.next is None or self.mutant == "sweep_begins_in_checkpoint"):
                self.cursor, self.sums = 0, Counter()
                self.sweep_cut: int = self.cut
                self.unseen: int = sum(map(hash, self.tree.values()))  # the pointers have this sum
                self.unseen += sum(map(hash, self.orphans.values())) if self.mutant == "orphans_count" else 0
        elif self.cursor == SLOTS:
            self.cursor, self.is_counted = None, self.unseen == 0 or self.mutant == "sweep_is_not_checked"
            self.sweeps += self.is_counted
            return None if self.is_counted or self.is_faulty else "a sweep of a sound tree fails"
        elif self.reading is None:
            is_wrong = self.is_faulty and self.random.random() < 0.03
            is_in_rows = self.cursor in self.tree | self.orphans
            self.reading = is_in_rows, self.disk.get(self.random.randrange(SLOTS) if is_wrong else self.cursor)
        else:
            is_page, leaf = self.reading
            is_retired = self.next is not None and self.cursor not in self.next | self.orphans
            is_retired = is_retired and self.mutant != "retired_leaf_counts_twice"
            if is_page and leaf and not is_retired:
                self.visit(leaf)
            self.cursor, self.reading = self.cursor + 1, None
        return None

    def check(self) -> Optional[str]:
        leaves = (self.tree if self.next is None else self.next).values()
        for lane in set(range(LANES)) - self.tainted if self.is_counted else ():
            if self.sums[lane] != sum(leaf.hashes for leaf in leaves if leaf.lane == lane):
                return "a known sum is wrong"
        return None

    def run(self) -> Optional[str]:
        actions = (self.step_sweep, self.rewrite_leaf, self.publish, self.lose_leaf, self.start)
        for action in self.random.choices(actions, (60, 12, 8, 0.5, 0.7), k=200):
            if failure := action() or self.check():
                return failure
        return None


def explore(seeds: int, mutant: str) -> tuple[int, Optional[str]]:
    sweeps = 0
    for seed in range(seeds):
        world = World(seed, mutant)
        if failure := world.run():
            return sweeps, f"seed {seed}: {failure}"
        sweeps += world.sweeps
    return sweeps, None


# ---- A resumed recovery ----

ROW = 2  # the joiner's stale row
RESUME_MUTANTS = ("newest_is_filtered", "ours_is_filtered", "first_match_stays", "no_look_below")
Replica = tuple[int, ...]  # versions by key; 0: absent; negative: a tombstone. Keys 0 and 1 share a lane


def newest_of(replica: Replica) -> int:
    return max(abs(version) for version in replica)


def equal_lanes(ours: Replica, theirs: Replica) -> set[int]:
    return {0, 1} - {key // 2 for key, (a, b) in enumerate(zip(ours, theirs)) if max(a, 0) != max(b, 0)}


def listed(replica: Replica, equal: set[int]) -> dict[int, int]:
    return {key: abs(v) for key, v in enumerate(replica) if v < 0 or (v > 0 and key // 2 not in equal)}


def recover(ours: Replica, theirs: Replica, later: Replica, has_sums: bool, mutant: str) -> tuple[str, set[int]]:
    """Returns who has lapsed, or the keys that are copied. Our replica becomes `later` between the passes."""
    equal = equal_lanes(ours, theirs) if has_sums else set()
    has_missed = newest_of(ours) > ROW
    own = listed(ours, equal if has_missed or mutant == "ours_is_filtered" else set()).values()
    own_newest = max(own, default=0) if mutant == "ours_is_filtered" else newest_of(ours)
    newest = max(listed(theirs, equal if mutant == "newest_is_filtered" else set()).values(), default=0)
    own_there, there = (max((v for v in side if v <= ROW), default=0) for side in (own, listed(theirs, equal).values()))
    if newest < own_there or own_newest < there:
        return "joiner" if newest < own_there else "primary", set()
    above = own_there if there > own_there and mutant != "no_look_below" else ROW
    if has_sums and mutant != "first_match_stays":
        equal = equal_lanes(later, theirs)
    keys = {k for k, v in listed(later, equal).items() if v > ROW} | {k for k, v in listed(theirs, equal).items() if v > above}
    return "", {key for key in keys if later[key] != theirs[key]}


def explore_resumptions(mutant: str) -> Optional[str]:
    replicas = list(product((0, 1, 2, 3, -2), (0, 1, 4), (0, 1, 2, 3, 4, -2)))
    for ours, theirs in product(replicas, replicas):
        if newest_of(theirs) <= ROW:  # it was not resumed
            continue
        for later in (ours, ours[:2] + (5,)):
            lapsed, copied = recover(ours, theirs, later, True, mutant)
            wanted = recover(ours, theirs, later, False, "")
            if lapsed != wanted[0] or not copied >= wanted[1]:
                return f"{ours}, then {later}, against {theirs}"
    return None


def main(seeds: int) -> int:
    sweeps, failure = explore(seeds, "")
    print(failure or f"{seeds} histories hold, with {sweeps} complete sweeps")
    has_passed = failure is None and sweeps > 0
    for mutant in MUTANTS:
        failure = explore(1000, mutant)[1]
        print(f"{mutant:30}{failure or 'NOT DETECTED'}")
        has_passed = has_passed and failure is not None
    for mutant in ("", *RESUME_MUTANTS):
        failure = explore_resumptions(mutant)
        print(f"{mutant or 'resumed recoveries':30}{failure or ('NOT DETECTED' if mutant else 'hold')}")
        has_passed = has_passed and (failure is not None) == bool(mutant)
    return int(not has_passed)


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]) if sys.argv[1:] else 300))
