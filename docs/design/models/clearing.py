#!/usr/bin/env python3
"""Defragmentation of nearly full flash (S21): what clearing groups achieves and writes, with all rules and with each one left out.

Every block of every object lies at random, and clients have read all objects. Nobody writes meanwhile, and the index costs nothing.
"""

from __future__ import annotations

import sys
from random import Random
from typing import Iterator, NamedTuple

GROUP, GROUPS, OBJECT, RUN_STAYS, RUN_LONG = 1024, 32, 32, 8, 16
TRANSFERS_MAX, WEAR_MAX = 2, 1.75


class Result(NamedTuple):
    transfers: float  # for each object
    wear: float  # blocks written, for each block of data
    moves: float  # for each object
    passes: int


def runs(slots: list[int]) -> Iterator[range]:
    """Of blocks whose slots follow each other."""
    starts = [b for b in range(len(slots)) if b == 0 or slots[b] != slots[b - 1] + 1]
    return map(range, starts, starts[1:] + [len(slots)])


class Disk:
    def __init__(self, fullness: float, mutant: str) -> None:
        slots = Random(1).sample(range(GROUP * GROUPS), GROUP * GROUPS)
        count = int(len(slots) * fullness) // OBJECT
        self.objects = [slots[OBJECT * n:OBJECT * (n + 1)] for n in range(count)]
        self.free: list[set[int]] = [set() for _ in range(GROUPS)]
        for slot in slots[count * OBJECT:]:
            self.free[slot // GROUP].add(slot)
        self.mutant = mutant
        self.written = self.moves = 0

    def move(self, slots: list[int], blocks: list[int], to: list[int]) -> None:
        for block, slot in zip(blocks, to):
            self.free[slot // GROUP].remove(slot)
            self.free[slots[block] // GROUP].add(slots[block])
            slots[block] = slot
        self.written += len(to)
        self.moves += bool(to)

    def long_runs(self, window: set[int]) -> list[int]:
        """Their slots, in the order in which queued objects take them."""
        free = sorted(slot for g in window for slot in self.free[g])
        return [free[i] for r in runs(free) if len(r) >= RUN_LONG for i in r]

    def clear(self) -> set[int]:
        """One pass. Returns its window. Empty groups are left to large writes."""
        others = sorted((g for g in range(GROUPS) if 0 < len(self.free[g]) < GROUP - GROUP // 32),
                        key=lambda g: len(self.free[g]), reverse=self.mutant != "fullest_first")
        window = set(others[:sum(len(self.free[g]) for g in others) * 3 // 4 // GROUP])
        fullest_first = sorted(set(others) - window, key=lambda g: len(self.free[g]))
        for slots in self.objects if self.mutant != "no_clearing" else []:
            blocks = [b for r in runs(slots) if len(r) < RUN_STAYS for b in r if slots[b] // GROUP in window]
            if blocks and self.mutant == "whole_objects":
                blocks = list(range(OBJECT))
            crumbs = (slot for g in (others if self.mutant == "into_the_window" else fullest_first) for slot in self.free[g])
            self.move(slots, blocks, [slot for _, slot in zip(blocks, crumbs)])
        return window

    def defragment(self) -> Result:
        queue, passes = self.objects[:], 0
        while queue:
            window = self.clear()
            places = self.long_runs(window)
            passes += 1
            if len(places) <= len(window) * GROUP // 16:
                break
            while queue and len(places) >= OBJECT:
                self.move(queue.pop(), list(range(OBJECT)), places[:OBJECT])
                del places[:OBJECT]
        count = len(self.objects)
        return Result(sum(len(list(runs(slots))) for slots in self.objects) / count, self.written / count / OBJECT,
                      self.moves / count, passes)


def main() -> int:
    has_passed = True
    cases = [(0.8, ""), (0.85, ""), *((0.8, m) for m in ("no_clearing", "whole_objects", "fullest_first", "into_the_window"))]
    for fullness, mutant in cases:
        r = Disk(fullness, mutant).defragment()
        is_good = r.transfers <= TRANSFERS_MAX and r.wear <= WEAR_MAX
        print(f"{fullness:.0%} {mutant:16}{r.transfers:5.1f} transfers, wear {r.wear:.2f}, {r.moves:.1f} moves, {r.passes} passes")
        has_passed = has_passed and is_good != bool(mutant)
    return int(not has_passed)


if __name__ == "__main__":
    sys.exit(main())
