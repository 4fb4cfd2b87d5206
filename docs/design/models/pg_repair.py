#!/usr/bin/env python3
"""Replication over the paged index: pg_repair.py [SEEDS].

One PG with a fixed primary, in random histories of writes, deletions, lost index pages and members
that leave. It models recovery through a window, repair in place, and inherited ranges. Whatever a
member claims to know of an object must be its last acknowledged state. A second part explores the
rule for tombstones. Every mutant leaves out one rule, and must fail.

pg_recovery.py models epochs, messages and activation.
"""

import itertools
import random
import sys
from collections.abc import Iterator

KEYS = range(5)
State = tuple[int, bool]  # version, and whether the object exists
ABSENT: State = (0, False)
MUTANTS = ['ack_unknown', 'damaged_source', 'resolve_newer', 'any_row',
           'no_inheritance', 'stale_in_range', 'new_damage', 'untracked_behind', 'forget_written']


class Disk:
    def __init__(self) -> None:
        self.objects: dict[int, State] = {}
        self.ranges: list[tuple[range, int]] = []  # keys, and the newest version that was lost

    def in_range(self, key: int) -> bool:
        return any(key in keys for keys, _ in self.ranges)

    def get(self, key: int) -> State | None:
        """None: unknown."""
        return self.objects.get(key, None if self.in_range(key) else ABSENT)

    def put(self, key: int, state: State) -> None:
        self.objects[key] = state
        if state == ABSENT:
            del self.objects[key]


class Pg:
    def __init__(self, seed: int, mutant: str) -> None:
        self.random, self.mutant = random.Random(seed), mutant
        self.disks = [Disk() for _ in range(3)]
        self.primary = self.disks[0]
        self.members = list(self.disks)
        self.rows: dict[Disk, int] = {}
        self.epoch = self.version = 0
        self.acknowledged = dict.fromkeys(KEYS, ABSENT)
        self.flying: dict[int, tuple[State, list[Disk]]] = {}
        self.tasks: dict[Disk | None, Iterator[None]] = {}  # repairs by disk; None: recovery
        self.joiner: Disk | None = None
        self.table: dict[int, str] = {}
        self.listed = self.merged = -1

    def stable(self) -> int:
        return min([self.version] + [state[0] - 1 for state, _ in self.flying.values()])

    def write(self, key: int, disk: Disk) -> None:
        old = self.primary.get(key)
        if key in self.flying or old is None:
            return
        self.version += 1
        self.flying[key] = (self.version, self.random.random() < .7), [self.primary]
        self.primary.put(key, self.flying[key][0])
        if self.joiner and key <= self.listed and self.mutant != 'untracked_behind':
            self.table.setdefault(key, 'copied' if key <= self.merged and old[1] else 'differs')

    def deliver(self, key: int, disk: Disk) -> None:
        if key not in self.flying:
            return
        state, acks = self.flying[key]
        need = self.members + [d for d in [self.joiner] if d and self.table.get(key) == 'copied']
        if disk in need and disk.get(key) is not None:
            disk.put(key, state)
        if disk in need and (disk.get(key) is not None or self.mutant == 'ack_unknown'):
            acks.append(disk)
        if all(d in acks for d in need):
            self.acknowledged[key] = self.flying.pop(key)[0]

    def lose_page(self, key: int, disk: Disk) -> None:
        keys = range(key, min(key + 2, len(KEYS)))
        lost = [disk.objects.pop(k, ABSENT)[0] for k in keys if k not in self.flying]
        disk.ranges.append((keys, max(lost, default=0)))

    def shrink(self, key: int, disk: Disk) -> None:
        if disk in self.members[1:]:
            self.members.remove(disk)
            self.rows[disk] = self.stable() if key > 0 else 0
            self.epoch += 1

    def trim(self, key: int, disk: Disk) -> None:
        version, exists = disk.objects.get(key, ABSENT)
        floor = min([self.stable(), *self.rows.values()])
        if not exists and version <= floor and not disk.in_range(key):
            disk.put(key, ABSENT)

    def prune(self, key: int, disk: Disk) -> None:
        is_idle = key not in self.flying or self.mutant == 'forget_written'
        if self.table.get(key) == 'copied' and is_idle:
            del self.table[key]

    def repair(self, disk: Disk) -> Iterator[None]:
        epoch, ranges, source = self.epoch, list(disk.ranges), self.random.choice(self.members)
        is_whole = source is not disk
        for key in [key for keys, _ in ranges for key in keys]:
            state = source.get(key)
            yield
            if epoch != self.epoch:
                return
            is_whole &= not source.in_range(key) or self.mutant == 'damaged_source'
            if state is None:
                is_whole &= self.mutant == 'damaged_source'
            elif disk.get(key) is None and (disk.ranges == ranges or self.mutant == 'resolve_newer'):
                disk.put(key, state)
        if is_whole and (disk.ranges == ranges or self.mutant == 'resolve_newer'):
            disk.ranges = []

    def compare(self, joiner: Disk, trusts: bool) -> Iterator[bool]:
        """Yields False if the joiner must stay out."""
        row = self.rows[joiner]
        theirs = {k: s for k, s in joiner.objects.items() if s[0] > (row if trusts else 0)}
        for key in KEYS:
            ours, self.listed = self.primary.get(key), key
            yield ours is not None or key not in theirs or self.mutant == 'stale_in_range'
            if ours is not None and (ours[0] > row or key in theirs) and ours != theirs.get(key):
                self.table[key] = 'differs'
            self.merged = key
            while 'differs' in self.table.values():
                yield True
                for k in [k for k, how in self.table.items() if how == 'differs']:
                    if k not in self.flying:
                        joiner.put(k, self.primary.get(k) or ABSENT)
                        self.table[k] = 'copied'

    def recover(self, joiner: Disk) -> Iterator[None]:
        ranges, row = list(self.primary.ranges), self.rows[joiner]
        trusts = all(row > 0 and (new <= row or self.mutant == 'any_row') for _, new in ranges)
        self.joiner, self.listed, self.merged = joiner, -1, -1
        if row == 0:
            joiner.ranges = []
        for may_go_on in self.compare(joiner, trusts):
            yield
            if not may_go_on or (ranges != self.primary.ranges and self.mutant != 'new_damage'):
                break
        else:
            joiner.ranges += [] if trusts or self.mutant == 'no_inheritance' else ranges
            self.members.append(joiner)
            del self.rows[joiner]
            self.epoch += 1
        self.joiner, self.table = None, {}

    def advance(self, key: int, disk: Disk) -> None:
        if disk in self.rows and None not in self.tasks:
            self.tasks[None] = self.recover(disk)
            name = None
        elif disk in self.members and disk.ranges and disk not in self.tasks:
            self.tasks[disk] = self.repair(disk)
            name = disk
        else:
            name = disk if key == 0 else None
        if name in self.tasks and next(self.tasks[name], 'end') == 'end':
            del self.tasks[name]

    def holds(self) -> bool:
        steps = [self.write, self.deliver, self.lose_page, self.shrink, self.trim, self.prune,
                 self.advance]
        for step in self.random.choices(steps, [10, 60, 1, 2, 4, 6, 25], k=400):
            step(self.random.choice(KEYS), self.random.choice(self.disks))
            for key in KEYS if step == self.advance else []:
                right = self.acknowledged[key]
                for state in [d.get(key) for d in self.members if key not in self.flying]:
                    if state not in (None, right) and (right[1] or state != ABSENT):
                        return False
        return True


def deletions_survive(waits_for_log: bool) -> bool:
    """After a full stop, a disk returns with an object that a member has deleted and trimmed."""
    for written, deleted, logged, theirs in itertools.product(range(5), repeat=4):
        if not 0 < written < deleted or theirs >= deleted or (waits_for_log and logged < deleted):
            continue
        is_lapse, is_suspect = written <= max(logged, theirs), logged == 0
        if not is_lapse and not is_suspect:
            return False
    return True


def main() -> None:
    seeds = int(sys.argv[1]) if len(sys.argv) > 1 else 2000
    assert deletions_survive(True) and not deletions_survive(False)
    for mutant in [''] + MUTANTS:
        tries = range(5 * seeds if mutant else seeds)
        failure = next((seed for seed in tries if not Pg(seed, mutant).holds()), None)
        print(mutant or 'all rules', 'holds' if failure is None else f'fails with seed {failure}')
        assert (failure is not None) == bool(mutant)


if __name__ == '__main__':
    main()
