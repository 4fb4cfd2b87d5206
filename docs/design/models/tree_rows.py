"""For tree.py: the space rows (T5), and their repair (T13)."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Iterable, NamedTuple

from tree_keys import DATA_ROW
from tree_pages import Extent, Key

GROUP = 32  # slots of a row
REMOVED, FOUND, ADDED = -1, 0, 1


class Row(NamedTuple):
    """A space row, or a change to one. Adding and removing a slot both flip its bit."""
    bits: frozenset[int] = frozenset()
    slots: int = 0
    total: int = 0  # of the checksums

    def plus(self, other: Row) -> Row:
        return Row(self.bits ^ other.bits, self.slots + other.slots, self.total + other.total)


class RowPage(NamedTuple):
    row: Row
    checksum: int


Rows = dict[Key, Row]


def account(rows: Rows, kind: int, sign: int, changed: Iterable[Extent]) -> None:
    for e in changed:
        key = (kind, e.slot // GROUP)
        rows[key] = rows.get(key, Row()).plus(Row(frozenset({e.slot}), sign, sign * hash(e)))


@dataclass
class RowRepair:
    """Drafts of the invalid rows follow all changes. A walk of the tree adds the slots that no change has touched."""
    drafts: Rows = field(default_factory=dict)
    unseen: int = 0  # data slots that the counters have beyond the valid rows
    seen: set[tuple[int, int]] = field(default_factory=set)
    cursor: Key = ()
    is_complete: bool = False

    def note(self, kind: int, event: int, extents: Iterable[Extent]) -> None:
        for e in extents:
            if (kind, e.slot // GROUP) in self.drafts:
                was_seen = (kind, e.slot) in self.seen
                self.seen.add((kind, e.slot))
                self.unseen -= not was_seen and event != ADDED and kind == DATA_ROW
                if event != (FOUND if was_seen else REMOVED):
                    account(self.drafts, kind, event or ADDED, [e])
