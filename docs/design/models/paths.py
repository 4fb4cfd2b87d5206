#!/usr/bin/env python3
"""NVMe paths (R17): explores every interleaving, with all six rules and with each one left out.

1. Each host has one optimized controller for an image; the others are inaccessible.
2. A promotion fences the old controller before it is announced, also on the same node.
3. A controller that has lost the pen is closed and never takes it again.
4. A host's only controller is promoted.
5. A controller reads without the pen and takes it with its first write.
6. Hosts never share the pen.

Each controller carries one write, which may be delayed at any point. The leader may wrongly suspect any node, so a
standby may claim the path at any time. Gateways are not trusted to have a recent map: only the state and the OSD refuse.
"""

from typing import Iterator, NamedTuple, Optional

from mutants import Violation, check_rules

A, B = range(2)  # hosts
STANDBY, DRAINING, ACTIVE, TAKING, SENT, ADMITTED, DONE = range(7)


class Controller(NamedTuple):
    host: int
    node: int
    phase: int = STANDBY
    epoch: int = 0
    is_superseded: bool = False  # its host uses a successor, or another host has overwritten its write


class World(NamedTuple):
    controllers: tuple[Controller, ...]
    epoch: int = 1
    pen: Optional[int] = None  # a controller
    paths: tuple[Optional[int], ...] = (None, None)  # by host
    osd_epoch: int = 1


def put(w: World, i: int, phase: int, epoch: int = 0) -> World:
    changed = w.controllers[i]._replace(phase=phase, epoch=epoch)
    return w._replace(controllers=w.controllers[:i] + (changed,) + w.controllers[i + 1:])


def supersede(w: World, which: set[int]) -> World:
    return w._replace(controllers=tuple(c._replace(is_superseded=c.is_superseded or n in which)
                                        for n, c in enumerate(w.controllers)))


def is_drained(w: World, epoch: int) -> bool:
    return w.osd_epoch >= epoch and not any(c.phase == ADMITTED and c.epoch < epoch for c in w.controllers)


def claim(w: World, i: int, mutant: str) -> World:
    c = w.controllers[i]
    writer = None if w.pen is None else w.controllers[w.pen]
    ends_epoch = writer is not None and (writer.host == c.host or mutant == "promotion_takes_pen")
    if mutant == "promotion_keeps_epoch" or (mutant == "same_node_goes_on" and writer and writer.node == c.node):
        ends_epoch = False
    if ends_epoch:
        if writer and writer.host != c.host:
            raise Violation("a host that only reads took the pen from the writer")
        w = w._replace(epoch=w.epoch + 1, pen=None)
    w = w._replace(paths=tuple(i if host == c.host else p for host, p in enumerate(w.paths)))
    return put(w, i, DRAINING, w.epoch)


def announce(w: World, i: int) -> World:
    host = w.controllers[i].host
    older = {n for n, c in enumerate(w.controllers) if c.host == host and c.phase != STANDBY} - {i, w.paths[host]}
    return put(supersede(w, older if w.paths[host] in (i, None) else set()), i, ACTIVE)


def take_pen(w: World, i: int, mutant: str) -> World:
    if w.paths[w.controllers[i].host] != i and mutant not in ("all_paths_active", "state_trusts_gateway"):
        return put(w, i, DONE)
    epoch = w.epoch if mutant == "hosts_share_pen" else w.epoch + 1
    return put(w._replace(epoch=epoch, pen=i), i, TAKING, epoch)


def controller_steps(w: World, i: int, mutant: str) -> Iterator[World]:
    c = w.controllers[i]
    if c.phase == STANDBY and mutant == "all_paths_active":
        yield announce(w, i)
    elif c.phase == STANDBY and (w.paths[c.host] is None or mutant != "path_is_never_vacated"):
        yield claim(w, i, mutant)
    elif c.phase == DRAINING and (is_drained(w, c.epoch) or mutant == "announced_before_drain"):
        yield announce(w, i)
    elif c.phase == ACTIVE:
        yield take_pen(w, i, mutant)
    elif c.phase == TAKING and is_drained(w, c.epoch):
        yield put(w, i, SENT, c.epoch)
    elif c.phase == SENT and c.epoch == w.osd_epoch:
        yield put(w, i, ADMITTED, c.epoch)
    elif c.phase == SENT:
        yield put(w, i, ACTIVE if mutant == "pen_is_taken_again" and c.is_superseded else DONE)
    elif c.phase == ADMITTED:
        if c.is_superseded:
            raise Violation("a late write landed")
        overwritten = {n for n, o in enumerate(w.controllers) if o.phase in (SENT, ADMITTED)}
        yield put(supersede(w, overwritten), i, DONE)


def steps(w: World, mutant: str) -> set[World]:
    found = {after for i in range(len(w.controllers)) for after in controller_steps(w, i, mutant)}
    if w.osd_epoch < w.epoch:
        found.add(w._replace(osd_epoch=w.osd_epoch + 1))
    if not found and any(c.phase != DONE for c in w.controllers):
        raise Violation("a host's last controller is never promoted")
    return found


def explore(mutant: str) -> int:
    """Returns the number of states."""
    pending = [World((Controller(A, 0), Controller(A, 0), Controller(A, 1), Controller(B, 0)))]
    seen = set(pending)
    while pending:
        found = steps(pending.pop(), mutant) - seen
        seen |= found
        pending += found
    return len(seen)


MUTANTS = {"all_paths_active": 1, "promotion_keeps_epoch": 2, "same_node_goes_on": 2, "announced_before_drain": 2,
           "state_trusts_gateway": 2, "pen_is_taken_again": 3, "path_is_never_vacated": 4, "promotion_takes_pen": 5,
           "hosts_share_pen": 6}


if __name__ == "__main__":
    check_rules(explore, MUTANTS)
