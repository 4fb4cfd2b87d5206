#!/usr/bin/env python3
"""Recovery from the data disks (src/rescue/README.md): random histories, with all rules and with each one left out.

Four disks follow the log with any delay, fill up, and purge what their map says is gone. PGs shrink, grow, change
their primary and split; images come and go. Then the log is lost, some disks are missing, and some copies are damaged.
A merge destroys a listed layer as a purge does, so purges stand for both. Shards and tombstones are left out.

    rescue.py [SEEDS]
"""

import random
import sys
from dataclasses import dataclass, field
from typing import NamedTuple, Optional

DISKS, OBJECTS, STEPS, SKIP = 4, 2, 40, 1000
MUTANTS = ("acts_before_storing", "keeps_old_copy", "takes_any_copy", "ignores_damage", "ignores_missing", "reuses_ids",
           "reuses_epochs", "purges_unknown", "does_not_wait", "missing_keeps_place", "accepts_late_disk")
Key = tuple[int, int]  # image, object
Version = tuple[int, int]  # epoch, counter


class Violation(Exception):
    pass


class Pg(NamedTuple):
    epoch: int
    members: tuple[int, ...]  # the first is the primary


class State(NamedTuple):
    pgs: tuple[Pg, ...] = (Pg(1, (0, 1, 2)),)
    images: frozenset[int] = frozenset({1})
    last_id: int = 1

    def pg_of(self, key: Key) -> Pg:
        return self.pgs[key[1] % len(self.pgs)]

    def is_gone(self, image: int) -> bool:
        return image <= self.last_id and image not in self.images


@dataclass
class Disk:
    copy: Optional[int] = 0  # a revision
    acts: int = 0
    data: dict[Key, Version] = field(default_factory=dict)


def require(holds: bool, what: str) -> None:
    if not holds:
        raise Violation(what)


class World:
    def __init__(self, seed: int, mutant: str) -> None:
        self.rng, self.mutant = random.Random(seed), mutant
        self.log, self.disks = [State()], [Disk() for _ in range(DISKS)]
        self.acknowledged: dict[Key, Version] = {}
        self.counter = 0

    # ---- The running cluster ----

    def change_pg(self) -> None:
        state, rng = self.log[-1], self.rng
        number = rng.randrange(len(state.pgs))
        old = state.pgs[number]
        members, disk = list(old.members), rng.randrange(DISKS)
        if disk in members and len(members) > 1:
            members.remove(disk)
            members += [disk] if rng.random() < 0.3 else []  # another primary, or a smaller set
        elif disk not in members and self.disks[disk].acts == len(self.log) - 1:
            source, data = self.disks[members[0]].data, self.disks[disk].data
            data.update({key: version for key, version in source.items() if key[1] % len(state.pgs) == number})
            members.append(disk)
        pgs = state.pgs[:number] + (Pg(old.epoch + 1, tuple(members)),) + state.pgs[number + 1:]
        self.log.append(state._replace(pgs=pgs * 2 if len(pgs) == 1 and rng.random() < 0.2 else pgs))

    def change_images(self) -> None:
        state = self.log[-1]
        if len(state.images) > 1 and self.rng.random() < 0.5:
            self.log.append(state._replace(images=state.images - {self.rng.choice(sorted(state.images))}))
        else:
            self.log.append(state._replace(images=state.images | {state.last_id + 1}, last_id=state.last_id + 1))

    def follow(self) -> None:
        number = self.rng.randrange(DISKS)
        disk, is_full = self.disks[number], self.rng.random() < 0.05
        if self.mutant == "acts_before_storing":
            disk.copy = disk.acts
        elif not is_full:
            disk.copy = len(self.log) - 1
        elif self.mutant != "keeps_old_copy":
            disk.copy = None
        if is_full or self.rng.random() < 0.9:  # or it stops between the two
            disk.acts = len(self.log) - 1
            state = self.log[disk.acts]
            disk.data = {key: version for key, version in disk.data.items()
                         if not state.is_gone(key[0]) and number in state.pg_of(key).members}

    def write(self) -> None:
        key = self.rng.choice(sorted(self.log[-1].images)), self.rng.randrange(OBJECTS)
        pg = self.log[-1].pg_of(key)
        view = self.log[self.disks[pg.members[0]].acts]  # only the primary has to know
        if view.pg_of(key) == pg and key[0] in view.images:
            self.counter += 1
            self.acknowledged[key] = pg.epoch, self.counter
            for member in pg.members:
                self.disks[member].data[key] = self.acknowledged[key]

    def run(self) -> None:
        for step in self.rng.choices([self.change_pg, self.change_images, self.follow, self.write], [2, 1, 6, 5], k=STEPS):
            step()

    # ---- The recovery ----

    def rebuild(self, old: State, scanned: list[int]) -> State:
        unknown = {key[0] for d in scanned for key in self.disks[d].data if key[0] > old.last_id}
        pgs = []
        for pg in old.pgs:
            present = tuple(m for m in pg.members if m in scanned or self.mutant == "missing_keeps_place")
            pgs.append(Pg(pg.epoch + (1 if self.mutant == "reuses_epochs" else SKIP), present or pg.members))
        return State(tuple(pgs), old.images | (set() if self.mutant == "purges_unknown" else unknown),
                     old.last_id + (0 if self.mutant == "reuses_ids" else SKIP))

    def activate(self, new: State, key: Key, scanned: list[int]) -> Optional[Version]:
        """The newest version among the participants wins."""
        members = [m for m in new.pg_of(key).members if m in scanned]
        if self.mutant == "does_not_wait":
            members = members[-1:]
        return max((self.disks[m].data[key] for m in members if key in self.disks[m].data), default=None)

    def check_late_disk(self, number: int, new: State, origin: int, served: dict[Key, Optional[Version]]) -> None:
        disk = self.disks[number]
        if disk.copy is None or (disk.copy > origin and self.mutant != "accepts_late_disk"):
            return  # nothing is promised of a full disk, and one that is ahead is refused
        for key, version in served.items():  # a member that was absent is trusted up to its row
            if version is not None and number in new.pg_of(key).members:
                require(disk.data.get(key, (0, 0)) >= version, "a stale disk passes for complete")
        require(disk.acts <= origin, "a disk that knows more is purged by an older state")

    def recover(self) -> bool:
        """Whether the recovery called itself exact."""
        scanned = [d for d in range(DISKS) if self.rng.random() < 0.85]
        stamps = {d: copy for d in scanned if (copy := self.disks[d].copy) is not None}
        readable = [stamp for stamp in stamps.values() if self.rng.random() < 0.7]
        if not readable:
            return False
        revision = readable[0] if self.mutant == "takes_any_copy" else max(readable)
        require(revision >= max(readable), "an older copy is chosen")
        is_exact = (len(stamps) == (len(scanned) if self.mutant == "ignores_missing" else DISKS) and
                    (revision == max(stamps.values()) or self.mutant == "ignores_damage"))
        old = self.log[revision]
        new = self.rebuild(old, scanned)
        served = {key: self.activate(new, key, scanned) for key in self.acknowledged if key[0] in new.images}
        for number, disk in enumerate(self.disks):
            for key, version in disk.data.items():
                require(key[0] <= new.last_id, "an ID is given twice")
                require(version[0] < new.pg_of(key).epoch, "an old write outranks new ones")
                if number in scanned:
                    require(key[0] in new.images or old.is_gone(key[0]), "unknown data is purged")
                    if number in old.pg_of(key).members and key in served:
                        require((served[key] or (0, 0)) >= version, "a stale replica wins")
            if number not in scanned:
                self.check_late_disk(number, new, max(stamps.values()), served)
        for key, version in self.acknowledged.items():
            if is_exact and not old.is_gone(key[0]):
                require(key[0] in old.images and served[key] == version, "an exact recovery loses a write")
        return is_exact


def explore(mutant: str, seeds: int) -> Optional[str]:
    exact = 0
    for seed in range(seeds):
        world = World(seed, mutant)
        world.run()
        try:
            exact += world.recover()
        except Violation as violation:
            return f"seed {seed}: {violation}"
    return None if exact > seeds // 10 else "too few recoveries are exact"


def main() -> int:
    seeds = int(sys.argv[1]) if len(sys.argv) > 1 else 3000
    violation = explore("", seeds)
    print(f"all rules: {violation or 'holds'}")
    missed = 0
    for mutant in MUTANTS:
        caught = explore(mutant, seeds)
        print(f"{mutant}: {caught or 'NOT CAUGHT'}")
        missed += caught is None
    return 1 if violation or missed else 0


if __name__ == "__main__":
    sys.exit(main())
