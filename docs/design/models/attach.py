#!/usr/bin/env python3
"""Attachments (R16): explores every interleaving, with all rules and with each one left out.

Hosts A and B are attached to one image. Connections open, take the pen and send one write each. An operator
detaches A, and may attach it again. Gateways and the OSD follow the log with any delay, which covers frozen hosts.
"""

from typing import Iterator, NamedTuple, Optional

from mutants import Violation, check_rules

A, B, A_AGAIN = range(3)  # attachment numbers
NEW, OPEN, TAKING, SENT, ADMITTED, DONE = range(6)  # phases of a connection


class Row(NamedTuple):
    """The replicated state after one log entry."""

    epoch: int = 1
    holder: Optional[int] = None
    attached: frozenset[int] = frozenset({A, B})
    pen_epochs: tuple[int, ...] = (0, 0, 0)


class Connection(NamedTuple):
    host: int
    phase: int = NEW
    attachment: int = -1
    epoch: int = 0
    opened: int = 0  # index in the log


class World(NamedTuple):
    connections: tuple[Connection, ...]
    log: tuple[Row, ...] = (Row(),)
    osd_epoch: int = 1
    draining: int = 0  # the epoch that the detach waits for
    acknowledged: bool = False


def is_drained(w: World, epoch: int) -> bool:
    return w.osd_epoch >= epoch and not any(c.phase == ADMITTED and c.epoch < epoch for c in w.connections)


def operator_steps(w: World, mutant: str) -> Iterator[World]:
    row = w.log[-1]
    if A in row.attached:
        row = row._replace(attached=row.attached - {A})
        if (row.holder == A and mutant != "detach_keeps_epoch") or mutant == "detach_fences_all":
            if row.holder == B:
                raise Violation("the detach of A took the pen from B")
            row = row._replace(epoch=row.epoch + 1, holder=None)
        skips_drain = mutant == "drain_only_holder" and w.log[-1].holder != A
        yield w._replace(log=w.log + (row,), draining=row.epoch, acknowledged=skips_drain)
    elif not w.acknowledged and is_drained(w, w.draining):
        yield w._replace(acknowledged=True)
    elif w.acknowledged and A_AGAIN not in row.attached:
        yield w._replace(log=w.log + (row._replace(attached=row.attached | {A_AGAIN}),))


def take_pen(w: World, c: Connection, seen: Row, mutant: str) -> Optional[Row]:
    """The gateway decides by the row that it has seen, the state by the newest."""
    row = w.log[-1]
    oldest = {"any_host_outdates": seen.epoch, "nothing_outdates": 0}.get(mutant, seen.pen_epochs[c.attachment])
    if c.epoch < oldest and c.host == B:
        raise Violation("B's only connection was refused the pen")
    if c.epoch < oldest or c.attachment not in seen.attached or seen.epoch != row.epoch:
        return None
    by_host = mutant == "number_reused" and A_AGAIN in row.attached
    if c.attachment not in row.attached and mutant != "state_trusts_gateway" and not by_host:
        return None
    if row.pen_epochs[c.attachment] > c.epoch:
        raise Violation("a connection writes after its host has moved to a newer one")
    epochs = tuple(row.epoch + 1 if n == c.attachment else e for n, e in enumerate(row.pen_epochs))
    return Row(row.epoch + 1, c.attachment, row.attached, epochs)


def connection_steps(w: World, c: Connection, mutant: str) -> Iterator[tuple[World, Connection]]:
    if c.phase == NEW:
        for number in w.log[-1].attached & ({B} if c.host == B else {A, A_AGAIN}):
            yield w, Connection(c.host, OPEN, number, w.log[-1].epoch, len(w.log) - 1)
    elif c.phase == OPEN:
        for seen in w.log[c.opened:]:
            if row := take_pen(w, c, seen, mutant):
                yield w._replace(log=w.log + (row,)), c._replace(phase=TAKING, epoch=row.epoch, opened=0)
    elif c.phase == TAKING and is_drained(w, c.epoch):
        yield w, c._replace(phase=SENT)
    elif c.phase == SENT and c.epoch == w.osd_epoch:
        yield w, c._replace(phase=ADMITTED)
    elif c.phase == ADMITTED:
        if c.attachment == A and w.acknowledged:
            raise Violation("A wrote after its detach was acknowledged")
        yield w, Connection(c.host, DONE)


def steps(w: World, mutant: str) -> Iterator[World]:
    yield from operator_steps(w, mutant)
    if w.osd_epoch < w.log[-1].epoch:
        yield w._replace(osd_epoch=w.osd_epoch + 1)
    for i, c in enumerate(w.connections):
        for world, changed in connection_steps(w, c, mutant):
            yield world._replace(connections=w.connections[:i] + (changed,) + w.connections[i + 1:])


def explore(mutant: str) -> int:
    """Returns the number of states."""
    pending = [World((Connection(A), Connection(A), Connection(B)))]
    seen = set(pending)
    while pending:
        found = set(steps(pending.pop(), mutant)) - seen
        seen |= found
        pending += found
    return len(seen)


MUTANTS = ("state_trusts_gateway", "number_reused", "detach_keeps_epoch", "detach_fences_all",
           "drain_only_holder", "any_host_outdates", "nothing_outdates")


if __name__ == "__main__":
    check_rules(explore, MUTANTS)
