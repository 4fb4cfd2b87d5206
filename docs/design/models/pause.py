#!/usr/bin/env python3
"""Reads at a primary whose clock may stand still (R7): explores every interleaving, with all rules and with each one left out.

The primary has two members, and either may take over alone at any moment: a pause of any length can lie between two steps.
So every lease that the primary has ever got looks live to it. It requests leases up to three times, and requests and grants
are delayed arbitrarily. A client on its machine reads once, and must not miss a write that was acknowledged before.

pg.py has the rest of the protocol, with clocks that keep running.
"""

from typing import Iterator, NamedTuple, Optional

from mutants import Violation, check_rules

MEMBERS = range(2)
ROUNDS = 3


class Read(NamedTuple):
    last_round: int  # that the primary had requested when the read arrived
    follows_write: bool
    answered_since: frozenset[int] = frozenset()  # members whose grants have arrived since


class World(NamedTuple):
    rounds: int = 0
    requests: frozenset[tuple[int, int]] = frozenset()  # under way: member, round
    grants: frozenset[tuple[int, int]] = frozenset()
    leases: tuple[int, ...] = (0, 0)  # the newest round that each member has granted
    successor: Optional[int] = None
    has_written: bool = False
    read: Optional[Read] = None


def lease_steps(w: World, mutant: str) -> Iterator[World]:
    if w.rounds < ROUNDS:
        yield w._replace(rounds=w.rounds + 1, requests=w.requests | {(member, w.rounds + 1) for member in MEMBERS})
    for request in w.requests:
        is_granted = request[0] != w.successor or mutant == "successor_grants"
        yield w._replace(requests=w.requests - {request}, grants=w.grants | {request} if is_granted else w.grants)
    for member, number in w.grants:
        leases = tuple(max(lease, number) if other == member else lease for other, lease in enumerate(w.leases))
        read = w.read and w.read._replace(answered_since=w.read.answered_since | {member})
        yield w._replace(grants=w.grants - {(member, number)}, leases=leases, read=read)


def steps(w: World, mutant: str) -> Iterator[World]:
    yield from lease_steps(w, mutant)
    if w.successor is None:
        yield from (w._replace(successor=member) for member in MEMBERS)
    else:
        yield w._replace(has_written=True)
    if w.read is None:
        yield w._replace(read=Read(w.rounds, w.has_written))


def may_answer(w: World, read: Read, mutant: str) -> bool:
    if mutant == "trusts_clock":
        return True
    if mutant == "new_answer_is_fresh":
        return len(read.answered_since) == len(MEMBERS)
    are_fresh = [lease > read.last_round for lease in w.leases]
    return any(are_fresh) if mutant == "one_member" else all(are_fresh)


def explore(mutant: str) -> int:
    seen, todo, answers = {World()}, [World()], 0
    while todo:
        w = todo.pop()
        if w.read is not None and may_answer(w, w.read, mutant):
            answers += 1
            if w.read.follows_write:
                raise Violation("the old primary answers a read that follows its successor's write")
        new = set(steps(w, mutant)) - seen
        seen |= new
        todo += new
    if answers == 0:
        raise Violation("no read is ever answered")
    return len(seen)


if __name__ == "__main__":
    check_rules(explore, ["trusts_clock", "new_answer_is_fresh", "one_member", "successor_grants"])
