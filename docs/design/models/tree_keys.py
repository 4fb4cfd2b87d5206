"""For tree.py: which keys a PG has (T15), and which are unknown (T12)."""

from __future__ import annotations

from typing import Iterable, Iterator, NamedTuple, Optional

from tree_pages import EVERYTHING, Extent, Key, Range

OBJECT, MARKER, DATA_ROW, PAGE_ROW = range(4)  # a key's first part; an object's others are lane, number and layer
ODD, LANES, PGS_MAX = 3, 12, 24  # the pool begins with three PGs, and may outgrow its lanes


def marker(key: Key) -> Key:
    return (MARKER, key[3], key[1], key[2])


class Pool(NamedTuple):
    """The placement of all objects."""
    pgs: int = ODD
    reverses_bits: bool = True

    def lane(self, place: int) -> int:
        return place % ODD * 4 + ((0, 2, 1, 3)[place % 4] if self.reverses_bits else place % 4)

    def turn(self) -> int:
        return ODD << ((self.pgs - 1) // ODD).bit_length()

    def pg_of(self, key: Key) -> int:
        number = key[2] % self.turn()  # as map_pg_of()
        return number if number < self.pgs else number - self.turn() // 2

    def modulus(self, pg: int) -> int:
        half = self.turn() // 2
        return half if self.pgs - half <= pg < half else self.turn()

    def range_of(self, pg: int) -> Range:
        width = max(1, LANES // self.modulus(pg))
        first = self.lane(pg) // width * width
        return (OBJECT, first), (OBJECT, first + width)


class Loss(NamedTuple):
    """A LOST record, and the unknown range that it makes."""
    serial: int
    keys: Range = EVERYTHING
    modulus: int = 0  # with the remainder, a PG; 0: markers
    remainder: int = 0
    page: Optional[Extent] = None  # counts as empty from now on
    resolves: bool = False  # the PG's ranges up to this serial

    def hides(self, key: Key) -> bool:
        return self.keys[0] <= key < self.keys[1] and (key[2] % self.modulus == self.remainder if self.modulus else key[0] == MARKER)

    def after(self, resolution: Loss) -> Iterator[Loss]:
        """If its PG has been split since, the other half of each split stays unknown."""
        modulus = min(self.modulus, resolution.modulus)
        if not modulus or self.serial > resolution.serial or (self.remainder - resolution.remainder) % modulus:
            yield self
            return
        while modulus < resolution.modulus:
            yield self._replace(modulus=2 * modulus, remainder=(resolution.remainder + modulus) % (2 * modulus))
            modulus *= 2


def lost_entries(pool: Pool, serial: int, page: Range, used_lanes: Iterable[int]) -> Iterator[Loss]:
    """A range for each PG that may have had entries in the page."""
    for pg in range(pool.pgs):
        first, end = pool.range_of(pg)
        if first < page[1] and page[0] < end and any(first[1] <= lane < end[1] for lane in used_lanes):
            yield Loss(serial, (max(first, page[0]), min(end, page[1])), pool.modulus(pg), pg)
