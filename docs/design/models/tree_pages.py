"""For tree.py: a device with a volatile cache, and a copy-on-write B+tree on it."""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import count
from random import Random
from typing import Any, Callable, Iterable, Iterator, NamedTuple, Optional

Key = tuple[int, ...]
Range = tuple[Key, Key]
EVERYTHING: Range = ((), (99,))
PAGE_SIZE, POINTER_SIZE = 8, 2
checksums = count(1)  # ideal ones: no two contents share a checksum


class Violation(Exception):
    pass


class PowerFailure(Exception):
    pass


def require(condition: object, otherwise: str) -> None:
    if not condition:
        raise Violation(otherwise)


class Device:
    def __init__(self, has_log_device: bool) -> None:
        self.stable: dict[int, Any] = {}
        self.cache: dict[int, Any] = {}
        self.log_device: dict[int, Any] = {}  # durable, and copied to the disk later
        self.has_log_device = has_log_device
        self.unreadable: set[int] = set()
        self.writes_left = -1  # until the power fails

    def read(self, slot: int) -> Any:
        return None if slot in self.unreadable else self.cache.get(slot, self.log_device.get(slot, self.stable.get(slot)))

    def write(self, slot: int, content: object, is_direct: bool = False) -> None:
        (self.log_device if self.has_log_device and not is_direct else self.cache)[slot] = content
        self.unreadable.discard(slot)
        self.writes_left -= 1
        if self.writes_left == 0:
            raise PowerFailure

    def drain(self) -> None:
        self.stable |= self.log_device
        self.log_device = {}

    def flush(self, slots: Iterable[int]) -> None:
        """Covers only these slots, so that no rule is saved by somebody else's flush."""
        for slot in self.cache.keys() & slots:
            self.stable[slot] = self.cache.pop(slot)

    def lose_power(self, random: Random) -> None:
        for slot, content in self.cache.items():
            self.stable[slot] = content if random.random() < 0.8 else random.choice(("torn", self.stable.get(slot)))
        self.cache = {}
        self.drain()


class Extent(NamedTuple):
    slot: int
    checksum: int


class Item(NamedTuple):
    """An entry, or a pointer. A pointer's value is an Extent, or a Page that is not written yet."""
    key: Key  # of a pointer: the lowest below it
    value: Any
    size: int
    newest: int = 0
    child_size: int = 0


class Page(NamedTuple):
    level: int
    items: list[Item]
    checksum: int = 0


class Root(NamedTuple):
    """Acts as a page with at most one pointer."""
    level: int = 1
    items: tuple[Item, ...] = ()


Changes = dict[Key, Optional[Item]]


def with_ends(items: Iterable[Item], end: Key) -> Iterator[tuple[Item, Key]]:
    pointers = list(items)
    return zip(pointers, [p.key for p in pointers[1:]] + [end])


def point_to(level: int, items: list[Item]) -> Item:
    return Item(items[0].key, Page(level, items), POINTER_SIZE, max(i.newest for i in items), sum(i.size for i in items))


def split(level: int, items: list[Item]) -> list[Item]:
    if sum(i.size for i in items) <= PAGE_SIZE:
        return [point_to(level, items)] if items else []
    return split(level, items[:len(items) // 2]) + split(level, items[len(items) // 2:])


@dataclass
class Pager:
    device: Device
    bypasses_log_device: bool = False
    bad: dict[Extent, Range] = field(default_factory=dict)  # never read again; the next checkpoint drops them
    lost: set[Extent] = field(default_factory=set)  # those that are declared lost, and count as empty

    def read(self, pointer: Item, end: Key) -> Optional[Page]:
        if isinstance(pointer.value, Page):
            return pointer.value
        if pointer.value in self.lost:
            return Page(0, [])
        page = self.device.read(pointer.value.slot)
        if isinstance(page, Page) and page.checksum == pointer.value.checksum and pointer.value not in self.bad:
            return page
        self.bad[pointer.value] = (pointer.key, end)
        return None

    def walk(self, parent: Root | Page, within: Range = EVERYTHING, above: int = -1,
             end: Key = EVERYTHING[1]) -> Iterator[tuple[Item, Optional[Page]]]:
        """Reads one page for each step, and skips subtrees that have nothing newer than `above`."""
        for pointer, stop in with_ends(parent.items, end):
            if pointer.key < within[1] and stop > within[0] and pointer.newest > above:
                page = self.read(pointer, stop)
                yield pointer, page
                if page and page.level > 0:
                    yield from self.walk(page, within, above, stop)

    def entries(self, root: Root, within: Range = EVERYTHING, above: int = -1) -> tuple[dict[Key, Any], bool]:
        """The entries, and whether all their pages were readable."""
        pages = [page for _, page in self.walk(root, within, above)]
        return {i.key: i.value for p in pages if p and p.level == 0 for i in p.items if within[0] <= i.key < within[1]}, all(pages)


@dataclass
class Update:
    """Applies a batch of changes to a tree, whose pages stay as they are."""
    pager: Pager
    allocate: Callable[[], int]
    may_merge: bool = True
    written: list[Extent] = field(default_factory=list)
    retired: list[Extent] = field(default_factory=list)
    lost: dict[Extent, Range] = field(default_factory=dict)

    def open(self, pointer: Item, end: Key) -> list[Item]:
        page = self.pager.read(pointer, end)
        if isinstance(pointer.value, Extent):
            self.retired.append(pointer.value)
        if page is None:
            self.lost[pointer.value] = (pointer.key, end)
        return page.items if page else []

    def merge(self, level: int, items: list[Item], end: Key) -> list[Item]:
        """Afterwards no two neighbours fit into one page. Merging two parents makes neighbours of their children."""
        out: list[Item] = []
        for item, stop in with_ends(items, end):
            out.append(item)
            while self.may_merge and level > 0 and len(out) > 1 and out[-2].child_size + out[-1].child_size <= PAGE_SIZE:
                children = self.open(out[-2], out[-1].key) + self.open(out[-1], stop)
                out[-2:] = split(level - 1, self.merge(level - 1, children, stop))
        return out

    def change(self, level: int, items: list[Item], changes: Changes, end: Key) -> list[Item]:
        if level == 0:
            entries: Changes = {**{i.key: i for i in items}, **changes}
            return sorted(i for i in entries.values() if i)
        out = [] if items else split(level - 1, self.change(level - 1, [], changes, end))
        start: Key = ()
        for pointer, stop in with_ends(items, end):
            own = {key: item for key, item in changes.items() if start <= key < stop}
            if own or any(start <= key < stop for key, _ in self.pager.bad.values()):
                out += split(level - 1, self.change(level - 1, self.open(pointer, stop), own, stop))
            else:
                out.append(pointer)
            start = stop
        return self.merge(level, out, end)

    def write(self, pointer: Item) -> Item:
        if isinstance(pointer.value, Extent):
            return pointer
        level, items, _ = pointer.value
        extent = Extent(self.allocate(), next(checksums))
        page = Page(level, [self.write(i) for i in items] if level else items, extent.checksum)
        self.pager.device.write(extent.slot, page, self.pager.bypasses_log_device)
        self.written.append(extent)
        return pointer._replace(value=extent)

    def run(self, root: Root, changes: Changes) -> Root:
        level, end = root.level, EVERYTHING[1]
        items = self.change(level, list(root.items), changes, end)
        while len(items) > 1:
            items, level = self.merge(level + 1, split(level, items), end), level + 1
        while level > 1 and items and items[0].child_size == POINTER_SIZE:
            items, level = self.open(items[0], end), level - 1
        return Root(level, (self.write(items[0]),)) if items else Root()
