#!/usr/bin/env python3
"""A merge that moves no data, explored exhaustively: with all rules, and with each one left out.

The lower layer of an object *adopts* the slots of the upper one, and then the upper one is deleted. `Group` is the protocol (R19).
`Disk` is one store between a write and its record (S16, S17); tree.py has the rest of the store.
"""

from __future__ import annotations

import sys
from typing import Iterator, NamedTuple, Optional, Union

LOWER, UPPER = 0, 1
OLD, NEW = "old", "new"
ADOPTED, DELETED = 3, 4  # versions


class Layer(NamedTuple):
    version: int
    data: Optional[str]


Replica = tuple[Layer, ...]
BEFORE: Replica = (Layer(1, OLD), Layer(2, NEW))
OUTDATED: Replica = (Layer(1, OLD), Layer(1, OLD))


def put(replica: Replica, index: int, layer: Layer) -> Replica:
    return replica[:index] + (layer,) + replica[index + 1:]


class Group(NamedTuple):
    """Members 0 and 1 are in S. Member 2 is a joiner, whose upper layer is outdated."""
    replicas: tuple[Replica, ...] = (BEFORE, BEFORE, OUTDATED)
    members: frozenset[int] = frozenset((0, 1))
    copied: frozenset[int] = frozenset()  # layers whose writes need the joiner
    sent: int = 0  # the version of the step in flight
    has_data: bool = False  # that step is an ordinary write
    is_active: bool = True

    def store(self, member: int, replica: Replica) -> Group:
        return self._replace(replicas=self.replicas[:member] + (replica,) + self.replicas[member + 1:])

    def lagging(self) -> list[int]:
        index = LOWER if self.sent == ADOPTED else UPPER
        need = self.members | ({2} if index in self.copied else set())
        return [m for m in need if self.replicas[m][index].version < self.sent]

    def deliver(self, member: int, mutant: str) -> Optional[Group]:
        lower, upper = self.replicas[member]
        if self.sent == DELETED:
            return self.store(member, (lower, Layer(DELETED, None)))
        if not self.has_data and upper.version != BEFORE[UPPER].version and mutant != "any_source":
            return None
        lower = Layer(ADOPTED, NEW if self.has_data else upper.data)
        return self.store(member, (lower, Layer(ADOPTED, None) if mutant == "one_step" else upper))

    def activation(self) -> Iterator[Group]:
        """Objects are copied in any order, and a member may die at any time."""
        for member in self.members:
            for index in LOWER, UPPER:
                newest = max((self.replicas[m][index] for m in self.members), key=lambda layer: layer.version)
                yield self.store(member, put(self.replicas[member], index, newest))
            if len(self.members) > 1:
                yield self._replace(members=self.members - {member})

    def successors(self, mutant: str) -> Iterator[Group]:
        if not self.is_active:
            yield from self.activation()
            return
        yield self._replace(is_active=False)
        if self.sent == 0 or (self.sent == DELETED and not self.lagging()):  # the object is not locked
            for index in LOWER, UPPER:
                if index not in self.copied:
                    joiner = put(self.replicas[2], index, self.replicas[0][index])
                    yield self.store(2, joiner)._replace(copied=self.copied | {index})
            if len(self.copied) == 2:
                yield self._replace(members=self.members | {2})
        if self.sent == 0:
            yield self._replace(sent=ADOPTED, has_data=self.copied == {LOWER} and mutant not in ("joiner_adopts", "any_source"))
        elif self.sent == ADOPTED and (not self.lagging() or mutant == "delete_early"):
            yield self._replace(sent=DELETED)
        yield from filter(None, (self.deliver(member, mutant) for member in self.lagging()))

    def violation(self, mutant: str) -> Optional[str]:
        if any((self.replicas[m][UPPER].data or self.replicas[m][LOWER].data) != NEW for m in self.members):
            return "a member has lost acknowledged data"
        if mutant != "any_source" and self.is_active and any(not self.deliver(m, mutant) for m in self.lagging()):
            return "a write waits for a member that cannot apply it"
        return None


class Disk(NamedTuple):
    """One slot, which the upper layer's entry in the tree names. Each record is durable, and below the mark, at once."""
    names: tuple[bool, ...] = (False, True)  # in the index
    logged: tuple[bool, ...] = (False, True)  # as a start would find it
    waiting: frozenset[int] = frozenset()  # applied, not composed
    is_taken: bool = False  # the log has the upper layer's TAKE
    has_adopted: bool = False
    freed_by: Optional[int] = None

    def successors(self, mutant: str) -> Iterator[Disk]:
        if not self.has_adopted:
            yield self._replace(names=(True, True), waiting=frozenset((LOWER, UPPER)), has_adopted=True)
            return
        for index in LOWER, UPPER:
            if self.names[index] and (1 - index not in self.waiting or mutant == "sharers_overtake"):
                names = (self.names[LOWER] and index != LOWER, self.names[UPPER] and index != UPPER)
                yield self._replace(names=names, waiting=self.waiting | {index}, freed_by=None if any(names) else index)
            if index in self.waiting:
                yield self._replace(logged=self.logged[:index] + (self.names[index],) + self.logged[index + 1:],
                                    waiting=self.waiting - {index},
                                    is_taken=self.is_taken or index == UPPER or mutant != "take_comes_late")

    def violation(self, _: str) -> Optional[str]:
        if self.logged[LOWER] and not self.is_taken:
            return "the log and the tree name one slot"
        if self.freed_by is not None and self.freed_by not in self.waiting and any(self.logged):
            return "a start would find a free slot in use"
        return None


def explore(mutant: str) -> tuple[int, Optional[str]]:
    todo: list[Union[Group, Disk]] = [Group(), Disk()]
    seen = set(todo)
    while todo:
        state = todo.pop()
        if violation := state.violation(mutant):
            return len(seen), violation
        for successor in state.successors(mutant):
            if successor not in seen:
                seen.add(successor)
                todo.append(successor)
    return len(seen), None


def main() -> int:
    states, failure = explore("")
    print(failure or f"{states} states hold")
    has_passed = failure is None
    for mutant in "one_step", "delete_early", "any_source", "joiner_adopts", "sharers_overtake", "take_comes_late":
        failure = explore(mutant)[1]
        print(f"{mutant:20}{failure or 'NOT DETECTED'}")
        has_passed = has_passed and failure is not None
    return int(not has_passed)


if __name__ == "__main__":
    sys.exit(main())
