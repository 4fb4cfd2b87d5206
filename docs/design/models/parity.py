#!/usr/bin/env python3
"""Damage to the log (S18 to S20): random histories, with all rules and with each one left out.

    parity.py [SEEDS]

A run has four blocks here, not sixteen. The log does not wrap, and a block's body is one number: that of a write, or 0.
There are no marks and no checkpoints, and a discard is always allowed.
"""

from __future__ import annotations

import sys
from collections import Counter
from random import Random
from typing import Callable, NamedTuple, Optional

RUN, GROUP = 4, 10
MUTANTS = ("adjacent_parity", "short_run", "run_does_not_vouch", "stale_run_is_used", "torn_run_counts", "start_forgets_group",
           "gap_ends_log", "discard_keeps_nonce", "old_log_returns")
EVENTS = ("rebuilt", "rebuilt at the end", "refused", "discarded", "interrupted discard", "torn run")


class Violation(Exception):
    pass


def require(condition: object, why: str) -> None:
    if not condition:
        raise Violation(why)


class Block(NamedTuple):
    number: int
    previous: int = 0
    boot: int = 0
    tail: int = 1
    durable: int = 0
    offset: int = 0  # blocks of its group before it
    parity: int = 0  # 1 + its place in the parity run; 0: it has records
    left: int = 0  # blocks of its parity run after it
    body: int = 0
    nonce: int = 0  # the boot that last discarded a log

    def checksum(self) -> int:
        return hash(self) & 0xffffffff

    def packed(self) -> int:
        return sum(field << 32 * i for i, field in enumerate(self))


def unpack(bits: int) -> Block:
    return Block(*(bits >> 32 * i & 0xffffffff for i in range(len(Block._fields))))


Blocks = dict[int, Block]


class World:
    def __init__(self, seed: int, mutant: str, events: Counter[str]) -> None:
        self.random, self.mutant, self.events = Random(seed), mutant, events
        self.log = [Block(1, boot=1)]  # as the running store knows it
        self.disk: Blocks = {1: self.log[0]}
        self.group = self.log[:]
        self.boot, self.durable, self.writes = 1, 1, 0
        self.behind_boot = 0  # in the superblock
        self.registered = 1  # the cluster's incarnation
        self.acknowledged: set[int] = set()

    # ---- Writing ----

    def covers(self, parity: int, member: int, first: int) -> bool:
        return (member - first) // 3 == parity % RUN if self.mutant == "adjacent_parity" else (parity - member) % RUN == 0

    def parity_block(self, before: Block, last: Block, members: list[Block], left: int) -> Block:
        """Its header follows from the group's last block, so it can be rebuilt too."""
        number, body = before.number + 1, 0
        for member in members:
            body ^= member.packed() if self.covers(number, member.number, last.number - last.offset) else 0
        durable = 0 if self.mutant == "run_does_not_vouch" else last.durable
        return last._replace(number=number, previous=before.checksum(), offset=before.offset + 1, parity=before.parity + 1,
                             left=left, body=body, durable=durable)

    def append(self, body: int, ends_group: bool = False) -> None:
        head = self.log[-1]
        last = Block(head.number + 1, head.checksum(), self.boot, head.tail, self.durable, len(self.group), body=body,
                     nonce=head.nonce)
        self.log.append(last)
        self.group.append(last)
        if ends_group or len(self.group) >= GROUP:
            for left in reversed(range(min(RUN, len(self.group)) if self.mutant == "short_run" else RUN)):
                self.log.append(self.parity_block(self.log[-1], last, self.group, left))
            self.group = []

    def write(self) -> None:
        self.writes += 1
        self.append(self.writes)

    def flush(self, share: float = 1) -> None:
        self.disk |= {b.number: b for b in self.log if b.number > self.durable and self.random.random() < share}
        if share == 1:
            self.durable = self.log[-1].number
            self.acknowledged |= {b.body for b in self.log if b.body and not b.parity}

    def rest(self) -> None:
        self.flush()
        self.append(0)
        self.flush()
        self.append(0, ends_group=True)
        self.flush()

    # ---- Starting ----

    def rebuild_member(self, blocks: Blocks, number: int) -> Optional[Block]:
        run = next((blocks[n] for n in sorted(blocks) if n > number and blocks[n].parity
                    and self.covers(n, number, n - blocks[n].offset)), None)
        if run is None or number not in (group := range(run.number - run.offset, run.number - run.parity + 1)):
            return None
        bits = run.body
        for n in group:
            if n != number and self.covers(run.number, n, group.start):
                if n not in blocks:
                    return None
                bits ^= blocks[n].packed()
        return block if (block := unpack(bits)).number == number else None

    def rebuild_parity(self, blocks: Blocks, number: int) -> Optional[Block]:
        before = blocks.get(number - 1)
        last = blocks.get(number - 1 - before.parity) if before else None
        if not before or not last or any(n not in blocks for n in range(last.number - last.offset, last.number)):
            return None
        members = [blocks[n] for n in range(last.number - last.offset, last.number + 1)]
        return self.parity_block(before, last, members, max(0, RUN - 1 - before.parity))

    def rebuild_gap(self, blocks: Blocks, first: int) -> Blocks:
        gap = range(first, min(n for n in blocks if n > first))
        end = gap.stop  # beyond the chain, a torn batch may have left another run
        while end + 1 in blocks and (blocks[end + 1].previous == blocks[end].checksum() or self.mutant == "stale_run_is_used"):
            end += 1
        chained = {n: b for n, b in blocks.items() if n <= end}
        found = blocks | {n: b for n in gap if (b := self.rebuild_member(chained, n))}
        for n in gap:
            if n not in found and (b := self.rebuild_parity(found, n)):
                found[n] = b
        is_whole = all(n in found and found[n + 1].previous == found[n].checksum() for n in reversed(gap))
        return found if is_whole else blocks

    def read_log(self) -> Optional[list[Block]]:
        """None: it is damaged (S12)."""
        blocks = {n: b for n, b in self.disk.items()
                  if b.nonce == self.behind_boot or (b.nonce < self.behind_boot and self.mutant == "old_log_returns")}
        found = set(blocks)
        vouched = max((b.durable for b in blocks.values()), default=0)
        for n in range(max((b.tail for b in blocks.values()), default=1), vouched + 1):
            if n not in blocks:
                blocks = self.rebuild_gap(blocks, n)
        if any(b.body and not b.parity for n, b in blocks.items() if n > vouched and n not in found):
            return None  # an earlier start may have cut these records off
        for end in sorted(blocks.values(), reverse=True):
            if (not end.left or self.mutant == "torn_run_counts") and all(
                    n in blocks and blocks[n].checksum() == blocks[n + 1].previous for n in reversed(range(end.tail, end.number))):
                is_whole = end.number >= vouched or self.mutant == "gap_ends_log"
                return [blocks[n] for n in range(end.tail, end.number + 1)] if is_whole else None
        return None

    def discard_log(self) -> None:
        """The superblock commits it. The power may fail before that."""
        number = max(self.disk, default=0) + 1
        nonce = self.behind_boot if self.mutant == "discard_keeps_nonce" else self.boot
        self.disk[number] = Block(number, boot=self.boot, tail=number, nonce=nonce)
        if self.random.random() < 0.4:
            self.events["interrupted discard"] += 1
            return
        self.behind_boot = self.boot
        self.events["discarded"] += 1

    def start(self, must_open: bool) -> None:
        self.boot += 1
        while (log := self.read_log()) is None:
            require(not must_open, "the disk is refused")
            self.events["refused"] += 1
            self.discard_log()
            self.boot += 1
        if self.behind_boot >= self.registered:  # the cluster hears of it before the new incarnation
            self.acknowledged.clear()
        bodies = {b.body for b in log if b.body and not b.parity}
        require(self.acknowledged <= bodies, "older data is served as current")
        require(log[0].nonce == self.behind_boot, "a discarded log is back")
        self.log, self.durable, self.registered = log, log[-1].number, self.boot
        ended = max((b.number for b in log if b.parity), default=0)
        self.group = [] if self.mutant == "start_forgets_group" else [b for b in log if b.number > ended]
        self.disk |= {b.number: b for b in log}  # the real store moves its tail past what it has rebuilt

    # ---- Faults ----

    def crash(self) -> None:
        self.flush(self.random.choice((0.5, 0.8)))
        self.events["torn run"] += any(b.parity and self.disk.get(b.number) != b for b in self.log)
        self.start(must_open=True)

    def lose_run(self) -> None:
        """Anywhere in the log of a store at rest, its end included."""
        self.rest()
        first = self.random.choice(self.log[self.random.choice((0, -3 * RUN)):]).number
        self.disk = {n: b for n, b in self.disk.items() if not first <= n < first + RUN}
        self.events["rebuilt at the end" if first + 2 * RUN > self.durable else "rebuilt"] += 1
        self.start(must_open=True)

    def lose_more(self) -> None:
        """Any blocks before one that vouches for them. Those after it may be unreadable for a while."""
        self.flush()
        self.write()
        self.flush()
        witness = self.random.choice([b for b in self.log if b.durable >= b.tail] or self.log[-1:])
        first = self.random.randint(witness.tail, max(witness.tail, witness.durable))
        lost = range(first, min(first + self.random.choice((1, 3 * RUN)), witness.number))
        before = self.disk
        self.disk = {n: b for n, b in before.items() if n not in lost}
        is_transient = self.read_log() is None and self.random.random() < 0.5
        if is_transient:
            self.disk = {n: b for n, b in self.disk.items() if n <= witness.number}
            if self.read_log() is not None:  # nothing shows the damage
                self.disk = before
        self.start(must_open=False)
        if is_transient:
            self.disk = before | self.disk

    def run(self) -> None:
        actions: list[Callable[[], None]] = [self.write, self.flush, self.rest, self.crash, self.lose_run, self.lose_more]
        for action in self.random.choices(actions, (20, 6, 1, 4, 2, 1), k=50):
            action()


def explore(seeds: int, mutant: str, events: Counter[str]) -> Optional[str]:
    for seed in range(seeds):
        try:
            World(seed, mutant, events).run()
        except Violation as violation:
            return f"seed {seed}: {violation}"
    return None


def main(seeds: int) -> int:
    events: Counter[str] = Counter()
    failure = explore(seeds, "", events)
    print(failure or f"{seeds} histories hold: " + ", ".join(f"{name} {events[name]}" for name in EVENTS))
    has_passed = failure is None and all(events[name] for name in EVENTS)
    for mutant in MUTANTS:
        failure = explore(1000, mutant, Counter())
        print(f"{mutant:24}{failure or 'NOT DETECTED'}")
        has_passed = has_passed and failure is not None
    return int(not has_passed)


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]) if sys.argv[1:] else 300))
