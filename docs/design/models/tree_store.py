"""For tree.py: the store of src/store/paged/README.md. A generator yields wherever other work, or a crash, may intervene."""

from __future__ import annotations

from collections import Counter
from functools import cache
from typing import Any, Callable, Iterable, Iterator, NamedTuple, Optional, Union

from tree_keys import DATA_ROW, OBJECT, PAGE_ROW, Loss, Pool, lost_entries, marker
from tree_pages import EVERYTHING, PAGE_SIZE, Changes, Device, Extent, Item, Key, Pager, Range, Root, Update, checksums, require
from tree_rows import ADDED, FOUND, GROUP, REMOVED, Row, RowPage, RowRepair, Rows, account

BAD_PAGE, UNKNOWN = "bad page", "unknown"  # a loss before and after it is declared
SUPERBLOCKS = (-1, -2)
OLD_RING, SHORT_RING = 72, 40
MEMORY, TURNOVER, SPACE_PAGES = 7, 3, 12  # in objects, slots and pages
SLACK = 4  # ring blocks without a record: for S3, S11, T6 and T7


class Geometry(NamedTuple):
    size: int = 171
    capacity: int = 20  # for data
    has_tree: bool = False
    ring_first: int = 0
    ring_blocks: int = OLD_RING
    ring_base: int = 0

    def place(self, number: int) -> int:
        return (self.ring_first + (number - self.ring_base) % self.ring_blocks) % OLD_RING

    @cache
    def ring(self) -> frozenset[int]:
        return frozenset((self.ring_first + n) % OLD_RING for n in range(self.ring_blocks))

    def page_quota(self) -> int:
        return self.size - self.ring_blocks - self.capacity - TURNOVER


class Object(NamedTuple):
    version: int = 0
    blocks: tuple[Optional[Extent], ...] = (None, None, None)
    prepared: Optional[tuple[int, Optional[Extent]]] = None


class Record(NamedTuple):
    kind: str
    key: Key
    version: int = 0
    block: int = 0
    data: Optional[Extent] = None  # not settled: a start verifies it
    base: Optional[Object] = None  # makes it a full record
    has_dedup: bool = False
    pool: Optional[Pool] = None  # of a TAKE


class Checkpoint(NamedTuple):
    """With the catalog. Both are mirrored, so the model does not damage them."""
    objects: Root = Root()
    rows: dict[Key, Optional[Extent]] = {}  # None: invalid
    pool: Optional[Pool] = None
    lanes: Counter[int] = Counter()
    charge: int = 0
    slots: int = 0  # of data
    unknown: frozenset[Loss] = frozenset()
    published_in: int = 0

    def row_pages(self) -> list[Extent]:
        return [page for page in self.rows.values() if page]


class Block(NamedTuple):
    number: int
    checksum: int = 0
    previous: int = 0
    mark: int = 0  # also vouches for the blocks up to it
    tail: int = 1
    cut: int = 0
    checkpoint: Checkpoint = Checkpoint()
    record: Optional[Record] = None
    drops: frozenset[int] = frozenset()
    losses: tuple[Loss, ...] = ()


Found = Union[Object, str, None]
PURGES = ("purge", "trim")


def apply(old: Optional[Object], r: Record) -> Optional[Object]:
    o = r.base or old
    if o is None or r.kind in PURGES:
        return None
    if r.kind in ("write", "commit"):
        block, data = o.prepared or (r.block, r.data)
        return Object(r.version, o.blocks[:block] + (data,) + o.blocks[block + 1:])
    if r.kind in ("prepare", "rollback"):
        return o._replace(prepared=(r.block, r.data) if r.kind == "prepare" else None)
    return Object(r.version) if r.kind == "delete" else o


def extents(objects: Iterable[Optional[Object]]) -> list[Extent]:
    return [e for o in objects if o for e in (*o.blocks, o.prepared[1] if o.prepared else None) if e]


def shared(objects: Iterable[Optional[Object]]) -> list[Extent]:
    return [e for e, count in Counter(extents(objects)).items() if count > 1]


def other_layer(key: Key) -> Key:
    return (*key[:3], 1 - key[3])


def charge(objects: Iterable[Optional[Object]]) -> int:
    """The size of their entries and markers."""
    return sum(2 + len(extents([o])) for o in objects if o)


def pages_max(size: int) -> int:
    """The factor is 4, not 2.2, because an inner page has only four pointers here."""
    return 4 * size // PAGE_SIZE + 2 + SPACE_PAGES


def lanes(keys: Iterable[Key]) -> Counter[int]:
    return Counter(key[1] for key in keys)


class Store:
    def __init__(self, device: Device, mutant: str, on_trim: Callable[[Key], None]) -> None:
        self.device, self.mutant, self.on_trim = device, mutant, on_trim
        self.pager = Pager(device, mutant == "pages_bypass_log_device")
        self.page_row = DATA_ROW if mutant == "one_bitmap" else PAGE_ROW
        self.ring: dict[Key, Object] = {}
        self.taken: dict[Key, Object] = {}  # the bases of TAKEs since the last cut
        self.removed: dict[Key, Object] = {}  # and of those before it, until its checkpoint is published
        self.frozen: dict[Key, Object] = {}
        self.full: dict[Key, int] = {}  # the block of the newest acknowledged full record
        self.newest_full: dict[Key, int] = {}  # acknowledged or not
        self.latest: dict[Key, int] = {}  # and of the newest record
        self.takes: list[int] = []  # the blocks of TAKE and LOST records since the last cut
        self.dedups: set[Key] = set()
        self.trimmed: set[Key] = set()
        self.linked: set[Key] = set()  # layers that may share slots (S15)
        self.adopting: set[Key] = set()  # of them, those of an adoption that waits for its turn
        self.rewritten: set[Extent] = set()  # pages that the running checkpoint has read or dropped
        self.pinned: dict[Key, Object] = {}  # entries of the tree that are in use
        self.rescues: dict[Key, Object] = {}  # such entries of lost pages, until their TAKE
        self.notes: list[tuple[Loss, ...]] = []  # blocks of LOST records that wait for space
        self.recounted: set[int] = set()  # lanes that had entries before a rebuild
        self.uncopied = 0  # objects that a start may still have to copy past the cut
        self.in_flight: list[Block] = []
        self.freed: list[tuple[int, int]] = []  # the mark that releases it, and a slot
        self.rebuilt: Optional[Rows] = None
        self.restored: set[Key] = set()  # lost markers that a rebuild has derived
        self.row_repair = RowRepair()
        self.resizing: Iterator[None] = iter(())
        self.window_end: Optional[int] = None
        self.end = 0
        self.dropped: frozenset[int] = frozenset()

    # ---- Starting ----

    def start(self, superblock: int, rebuilds: bool = False) -> None:
        copies = [g for g in (self.device.read(superblock), *map(self.device.read, SUPERBLOCKS)) if isinstance(g, Geometry)]
        require(copies, "no superblock")
        self.geometry = copies[0]
        list(self.set_geometry(self.geometry))
        log = self.read_log()
        self.head = self.durable = log[-1]
        self.tail, self.cut, self.checkpoint = self.head.tail, 0, self.head.checkpoint
        self.pool, self.unknown = self.checkpoint.pool, self.checkpoint.unknown
        self.counters = self.checkpoint  # a rebuild corrects them
        self.serial = max((loss.serial for loss in self.unknown), default=0)
        self.end, self.dropped = self.head.number, self.replay(log)
        if self.mutant != "start_forgets_links":
            self.linked = set(filter(self.shares, self.ring))
        self.load_space(rebuilds)
        copy_kinds = () if self.mutant == "start_block_after_copies" else ("copy", "trim")
        has_changes = any(b.losses or (b.record and not (b.cut and b.record.kind in copy_kinds))
                          for b in log if b.number > self.head.mark)
        if has_changes or self.head.mark < self.checkpoint.published_in:
            self.append(drops=self.dropped)  # S3
            self.flush()
        self.job = self.run_checkpoint() if self.cut else iter(())
        if self.rebuilt is not None and self.mutant != "serve_before_rebuild_is_published":
            self.finish_checkpoint()

    def read_log(self) -> list[Block]:
        found = ((place, self.device.read(place)) for place in self.geometry.ring())
        blocks = {b.number: b for place, b in found if isinstance(b, Block) and self.geometry.place(b.number) == place}
        log: list[Block] = []
        for end in sorted(blocks, reverse=True):  # S5
            run = range(blocks[end].tail, end)
            if all(n in blocks and blocks[n].checksum == blocks[n + 1].previous for n in reversed(run)):
                log = [blocks[n] for n in (*run, end)]
                break
        require(log, "the log is damaged")
        require(self.geometry.has_tree or not (log[-1].cut or log[-1].checkpoint.published_in), "an old release would open a tree")
        return log

    def replay(self, log: list[Block]) -> frozenset[int]:
        named = {n for b in log for n in b.drops}
        dropped: dict[int, Key] = {}
        headless: set[Key] = set()
        for b in log:
            if b.number == self.head.cut and self.mutant != "new_cut_after_crash":
                self.make_cut(b.number)
            self.apply_losses(b.losses)
            self.hold_tail(b)
            if (r := b.record) is None or b.number in named:
                continue
            if r.key in dropped.values() or (b.number > self.head.mark and r.data and self.device.read(r.data.slot) != r.data):
                dropped[b.number] = r.key  # S2
                continue
            if r.base or r.kind in PURGES:
                headless.discard(r.key)
            elif r.key not in self.ring:
                headless.add(r.key)
            self.pool = self.pool or r.pool
            self.uncopied -= r.kind != "take" and self.precedes_cut(r.key)
            if r.kind == "take" and r.key in self.ring:
                if self.mutant == "new_cut_after_crash":
                    r = r._replace(kind="copy")
                elif self.mutant != "take_does_not_refreeze":
                    self.freeze(r.key)
            self.index(r, b.number)
            self.acknowledge(b)
        require(not headless, "a delta has no full record")
        return frozenset(dropped)

    def read_row(self, key: Key) -> Optional[Row]:
        """None: it is bad or invalid."""
        address = self.checkpoint.rows[key]
        if address and isinstance(page := self.device.read(address.slot), RowPage) and page.checksum == address.checksum:
            return page.row
        return None

    def bases(self) -> dict[Key, Object]:
        """The entries of the published tree that no longer count."""
        return {key: o for key, o in self.taken.items() if key not in self.frozen} | self.removed

    def rebuild(self) -> Rows:
        entries, _ = self.pager.entries(self.checkpoint.objects)
        objects = {key: o for key, o in entries.items() if key[0] == OBJECT} | self.bases()
        rows: Rows = {}
        account(rows, DATA_ROW, 1, extents(objects.values()))
        account(rows, self.page_row, 1, (p.value for p, _ in self.pager.walk(self.checkpoint.objects)))
        self.recounted = set() if self.mutant == "rebuild_forgets_lanes" else set(self.counters.lanes)
        self.counters = Checkpoint(lanes=lanes(objects), charge=charge(objects.values()), slots=len(extents(objects.values())))
        sources = objects.keys() & entries if self.mutant == "base_gets_no_marker" else objects
        self.restored = set(filter(self.is_unknown, map(marker, sources)))
        self.unknown = frozenset(loss for loss in self.unknown if loss.modulus)
        return rows

    def load_space(self, rebuilds: bool) -> None:
        """Reads no page of the object tree, unless it rebuilds."""
        stored = {key: row for key in self.checkpoint.rows if (row := self.read_row(key))}
        self.mark_slots(stored, self.checkpoint.rows.keys() - stored.keys())
        if (rebuilds and self.geometry.has_tree) or (self.doubtful and len(self.used - self.pages) > self.geometry.capacity):
            self.rebuilt = self.rebuild()
            self.mark_slots(self.rebuilt, set())
        elif not self.cut:
            self.begin_row_repair()

    def mark_slots(self, stored: Rows, doubtful: set[Key]) -> None:
        """The real store would rebuild after a contradiction, but no fault should cause one."""
        rows = dict(stored)
        account(rows, DATA_ROW, -1, extents(self.bases().values()))
        rows = {key: row for key, row in rows.items() if key not in doubtful}
        in_ring = extents(self.ring.values())
        account(rows, DATA_ROW, 1, in_ring if self.mutant == "shared_slot_marked_twice" else set(in_ring))
        account(rows, self.page_row, 1, [] if self.mutant == "space_pages_are_free" else self.checkpoint.row_pages())
        self.rows_at_start, self.doubtful = rows, doubtful
        self.used = {slot for row in rows.values() for slot in row.bits}
        self.pages = {slot for key, row in rows.items() if key[0] == PAGE_ROW for slot in row.bits}
        require(len(self.used) == sum(row.slots for row in rows.values()), "the rows contradict the log")
        for _, group in () if self.mutant == "bad_row_is_free" else doubtful:
            self.used |= set(range(self.geometry.size)[group * GROUP:][:GROUP]) - self.geometry.ring()
        live = self.counters.slots - len(extents(self.bases().values())) + len(set(in_ring))
        require(len(self.used - self.pages) >= live, "the rows contradict the counters")

    # ---- Repairing invalid rows ----

    def begin_row_repair(self) -> None:
        if invalid := {key: Row() for key, page in self.checkpoint.rows.items() if not page}:
            valid = sum(row.slots for key in self.checkpoint.rows if key[0] == DATA_ROW and (row := self.read_row(key)))
            self.row_repair = RowRepair(invalid, self.counters.slots - valid)
            self.row_repair.note(DATA_ROW, REMOVED, extents(self.taken.values()))

    def step_row_repair(self) -> None:
        """Reads the path to the next leaf. After a failure, the next publication begins another repair."""
        repair = self.row_repair
        if repair.is_complete or not repair.drafts:
            return
        for pointer, page in self.pager.walk(self.checkpoint.objects, (repair.cursor, EVERYTHING[1])):
            if not page or not page.items:
                self.row_repair = RowRepair()
                return
            repair.note(self.page_row, FOUND, [pointer.value])
            if page.level == 0 and page.items[-1].key >= repair.cursor:
                repair.note(DATA_ROW, FOUND, extents(item.value for item in page.items))
                repair.cursor = page.items[-1].key + (0,)
                return
        repair.is_complete = True
        if repair.unseen and self.mutant != "repaired_row_lacks_lost_slots":
            self.row_repair = RowRepair()

    def end_row_repair(self) -> Rows:
        """The new tree still has the bases that were taken since its cut."""
        repair, self.row_repair = self.row_repair, RowRepair()
        if self.mutant != "repaired_row_lacks_bases":
            repair.note(DATA_ROW, ADDED, extents(self.taken.values()))
        return repair.drafts

    # ---- The ring ----

    def needed_tail(self) -> int:
        return min([self.head.number + 1, *self.full.values(), *(b.number for b in self.in_flight)])  # S6

    def append(self, record: Optional[Record] = None, drops: frozenset[int] = frozenset(), losses: tuple[Loss, ...] = ()) -> None:
        number = self.head.number + 1
        if number == self.window_end and self.mutant != "head_leaves_window":
            list(self.resizing)
        require(self.ring_free() > 0, "the ring is full")
        if not self.cut or self.mutant == "tail_moves_during_checkpoint":
            self.tail = min([self.needed_tail(), *([] if self.mutant == "tail_passes_take" else self.takes)])
        self.head = Block(number, next(checksums), self.head.checksum, self.durable.number, self.tail, self.cut,
                          self.checkpoint, record, drops, losses)
        self.device.write(self.geometry.place(number), self.head)
        self.in_flight.append(self.head)
        self.hold_tail(self.head)
        if record:
            self.freed += [(number, e.slot) for e in self.index(record, number)]

    def hold_tail(self, b: Block) -> None:
        if b.losses and self.mutant != "tail_passes_loss":
            self.takes.append(b.number)

    def index(self, r: Record, number: int) -> list[Extent]:
        """Returns what the record replaces."""
        if r.kind == "take" and r.base:
            self.taken[r.key] = r.base
            self.takes.append(number)
            self.row_repair.note(DATA_ROW, REMOVED, extents([r.base]))
        old = self.ring.pop(r.key, None)
        if new := apply(old, r):
            self.ring[r.key] = new
        if r.has_dedup and new:
            self.dedups.add(r.key)
        elif r.base or not new:
            self.dedups.discard(r.key)
        self.trimmed.discard(r.key)
        self.latest[r.key] = number
        if r.base:
            self.newest_full[r.key] = number
        sharer = self.ring.get(other_layer(r.key)) if r.key in self.linked and self.mutant != "shared_slot_is_freed" else None
        return [e for e in extents([old]) if e not in extents([new, sharer])]

    def acknowledge(self, b: Block) -> None:
        if b.record and b.record.kind in PURGES:
            self.full.pop(b.record.key, None)
        elif b.record and b.record.base:
            self.full[b.record.key] = b.number

    def flush(self) -> None:
        for b in self.in_flight:
            self.device.flush([self.geometry.place(b.number), *([b.record.data.slot] if b.record and b.record.data else [])])
            self.acknowledge(b)
        self.in_flight, self.durable = [], self.head
        self.linked = set(filter(self.shares, self.linked)) | self.adopting
        released = {slot for mark, slot in self.freed if mark <= self.durable.mark}  # S1
        self.used -= released
        self.pages -= released
        self.freed = [f for f in self.freed if f[1] not in released]

    def settle(self) -> None:
        self.flush()
        if self.freed or self.durable.mark < self.checkpoint.published_in:  # S11, T7
            self.append()
            self.flush()

    def ring_blocks(self) -> int:
        return SHORT_RING if self.window_end else self.geometry.ring_blocks

    def ring_free(self) -> int:
        return self.ring_blocks() - (self.head.number + 1 - self.durable.tail)

    def has_space(self, ring_blocks: int, is_purge: bool = False) -> bool:
        """For a TAKE and a change. Only a purge may take the last object."""
        reserve = SLACK + (0 if self.mutant == "no_ring_reserve" else len(self.ring) + len(self.frozen) + (1 if is_purge else 2))
        first = SLACK + self.uncopied if self.cut and self.mutant != "no_ring_reserve" else reserve
        end = self.head.number + 3
        return first + max(end - self.durable.tail, end - (self.cut or self.head.number + 1) + reserve) <= ring_blocks

    def await_records(self, key: Key) -> None:
        if self.latest[key] > self.durable.number:  # S7
            self.flush()

    def copy(self, key: Key) -> None:
        self.await_records(key)
        if key in self.trimmed:
            self.append(Record("trim", key))
            self.on_trim(key)
        else:
            self.append(Record("copy", key, base=self.ring[key], has_dedup=key in self.dedups))

    def by_age(self) -> list[Key]:
        return sorted(self.ring, key=lambda key: self.newest_full[key])

    def begin_cleaning(self) -> None:
        """The copies of an old store use its reserve, and it may migrate before the tail has followed."""
        if not self.geometry.has_tree and self.has_space(self.ring_blocks()):
            for key in self.by_age():
                self.copy(key)

    def clean(self) -> None:
        if not self.cut and not self.takes:
            for key in self.by_age():
                self.flush()
                self.copy(key)
            self.flush()
            self.append()
            self.flush()

    # ---- Lost pages ----

    def is_unknown(self, key: Key) -> bool:
        return any(loss.hides(key) for loss in self.unknown)

    def apply_losses(self, losses: Iterable[Loss]) -> None:
        for loss in losses:
            self.serial = max(self.serial, loss.serial)
            self.unknown = frozenset(r for old in self.unknown for r in old.after(loss)) if loss.resolves else self.unknown | {loss}
            if loss.page:
                self.pager.bad[loss.page] = loss.keys
                self.pager.lost.add(loss.page)

    def lose_page(self, page: Extent, keys: Range) -> None:
        """Takes effect at once. The records follow, and only the last one names the page."""
        own = Loss(self.serial + 1, keys, page=page)
        ranges = tuple(lost_entries(self.pool, own.serial, keys, self.recounted.union(self.tree_lanes()))) if self.pool else ()
        self.apply_losses((*ranges, own))
        self.notes += filter(None, [(own,), ranges] if self.mutant == "page_is_named_first" else [ranges, (own,)])
        if self.mutant != "no_rescue":
            self.rescues |= {key: o for key, o in self.pinned.items() if keys[0] <= key < keys[1]}

    def declare_losses(self) -> None:
        for page, keys in list(self.pager.bad.items()):
            if page not in self.pager.lost and (page not in self.rewritten or self.mutant == "rewritten_page_is_lost"):
                self.lose_page(page, keys)

    def step_losses(self) -> None:
        if self.notes or self.rescues:
            self.make_space(is_purge=True)
            self.append(losses=self.notes.pop(0)) if self.notes else self.take(*self.rescues.popitem())

    def resolve(self, serial: int, modulus: int, pg: int) -> None:
        while self.wait_for_space(is_purge=True) and self.rescues and self.mutant != "resolve_before_rescue":
            self.step_losses()
        serial = self.serial if self.mutant == "resolve_later_losses" else serial
        self.append(losses=(Loss(serial, modulus=modulus, remainder=pg, resolves=True),))
        self.apply_losses(self.head.losses)

    # ---- Look-ups and writes ----

    def resident(self) -> dict[Key, Optional[Object]]:
        """What hides the published tree."""
        purged = {} if self.mutant == "purge_uncovers_entry" else dict.fromkeys(self.taken)
        return {**self.pinned, **self.rescues, **dict.fromkeys(self.removed), **self.frozen, **purged, **self.ring}

    def pin(self, key: Key) -> None:
        if key not in self.resident() and isinstance(found := self.get(key), Object):
            self.pinned[key] = found

    def take(self, key: Key, base: Object) -> None:
        self.pinned.pop(key, None)
        self.rescues.pop(key, None)
        pool = None if self.mutant == "take_without_placement" else self.pool
        self.append(Record("copy" if self.mutant == "no_take" else "take", key, base=base, pool=pool))

    def lookup(self, key: Key) -> Iterator[Found]:
        """Yields after each page. The last value is the result."""
        checkpoint = self.checkpoint
        found: Found = None
        for _, page in self.pager.walk(checkpoint.objects, (key, key + (0,))):
            yield None
            if self.checkpoint is not checkpoint and self.mutant != "reader_keeps_old_root":
                yield from self.lookup(key)
                return
            if page is None and self.mutant != "bad_page_is_empty":
                found = BAD_PAGE
            elif page and page.level == 0:
                found = next((i.value for i in page.items if i.key == key), None)
        yield self.resident().get(key, found) or (UNKNOWN if self.is_unknown(key) else None)

    def get(self, key: Key) -> Found:
        return self.ring.get(key) or list(self.lookup(key))[-1]

    def allocate(self) -> int:
        ring = self.geometry.ring()
        slot = next((s for s in reversed(range(self.geometry.size)) if s not in self.used and s not in ring), -1)
        require(slot >= 0, "no slot is free")
        self.used.add(slot)
        return slot

    def allocate_page(self) -> int:
        self.pages.add(slot := self.allocate())
        return slot

    def tree_charge(self) -> int:
        return self.counters.charge - charge(self.removed.values()) + charge(self.frozen.values())

    def tree_lanes(self) -> Counter[int]:
        return self.counters.lanes - lanes(self.removed) + lanes(self.frozen)

    def fits(self, size: int) -> bool:
        return 2 * pages_max(size) <= self.geometry.page_quota()

    def admits(self, old: Optional[Object], new: Optional[Object]) -> bool:
        """Only growth is refused."""
        data = len(self.used - self.pages - {slot for _, slot in self.freed})
        if self.linked and self.mutant != "shared_slot_counts_once":
            data += len(shared(self.ring.values()))
        more = len(extents([new])) - len(extents([old]))
        if more > 0 and data + more > self.geometry.capacity and self.mutant != "data_takes_quota":
            return False
        growth = charge([new]) - charge([old])
        total = self.tree_charge() - charge(self.taken.values()) + charge(self.ring.values())
        final_quota = self.geometry._replace(ring_blocks=SHORT_RING).page_quota()
        return growth <= 0 or not self.geometry.has_tree or 2 * pages_max(total + growth) <= final_quota

    def make_space(self, is_purge: bool) -> bool:
        """False: retained objects fill the ring."""
        retained = self.dedups | self.linked | {key for key, o in self.ring.items() if o.prepared}
        if self.geometry.has_tree and self.pool and len(self.ring.keys() - retained | self.taken.keys()) >= MEMORY:
            self.finish_checkpoint()
        if len(self.used - self.pages) >= self.geometry.capacity + TURNOVER:
            self.settle()
        for _ in range(2):
            if not self.has_space(self.ring_blocks(), is_purge):
                self.finish_checkpoint() if self.geometry.has_tree else self.clean()
        has_space = self.has_space(self.ring_blocks(), is_purge)
        require(has_space or (not is_purge and len(self.ring) > self.ring_blocks() // 3), "a write waits for ever")
        return has_space

    def wait_for_space(self, is_purge: bool) -> bool:
        """Nothing overtakes a LOST record."""
        while (has_space := self.make_space(is_purge)) and self.notes and self.mutant != "repair_before_loss_is_logged":
            self.step_losses()
        return has_space

    def write(self, r: Record) -> Optional[Record]:
        """Returns the record, with the slot of its data; None if it is refused."""
        if not self.wait_for_space(r.kind in ("purge", "commit", "rollback")):
            return None
        old = self.get(r.key)
        if isinstance(old, str):
            if old == BAD_PAGE or not (r.base or r.kind == "purge"):
                return None
            old = None
        if old is None and r.kind != "purge":
            r = r._replace(base=r.base or Object())
        if not self.admits(old, apply(old, r)):
            return None
        if r.data:
            r = r._replace(data=(data := Extent(self.allocate(), next(checksums))))
            self.device.write(data.slot, data)
        if old and r.key not in self.ring:
            self.take(r.key, old)
        if self.precedes_cut(r.key) and self.mutant != "delta_after_cut":
            self.await_records(r.key)
            r = r._replace(base=r.base or old, has_dedup=r.has_dedup or r.key in self.dedups)
        self.append(r)
        return r

    # ---- Shared slots ----

    def shares(self, key: Key) -> bool:
        return bool(shared([self.ring.get(key), self.ring.get(other_layer(key))]))

    def adopt(self, key: Key, version: int) -> Optional[Record]:
        """The object names the slots of its other layer too, which stays as it is. None: it is refused."""
        source = other_layer(key)
        if not self.wait_for_space(is_purge=False):
            return None
        old, lent = self.get(key) or Object(), self.get(source)
        if not isinstance(old, Object) or not isinstance(lent, Object) or old.prepared or lent.prepared or not any(lent.blocks):
            return None
        self.adopting = {key, source}
        self.linked |= self.adopting
        if source not in self.ring and self.mutant != "source_stays_in_tree":
            self.take(source, lent)
        elif source in self.ring and self.mutant != "source_in_flight":
            self.await_records(source)
        if key in self.ring:
            self.await_records(key)
        merged = Object(version, tuple(new or before for new, before in zip(lent.blocks, old.blocks)))
        record = self.write(Record("adopt", key, base=merged, has_dedup=key in self.dedups))
        self.adopting = set()
        return record

    # ---- Checkpoints ----

    def make_cut(self, number: int) -> None:
        self.cut, self.removed, self.taken, self.takes = number, self.taken, {}, []
        self.uncopied = len(self.ring)

    def precedes_cut(self, key: Key) -> bool:
        return key in self.ring and self.newest_full[key] < self.cut

    def freeze(self, key: Key) -> None:
        require(self.pool, "an entry has no placement")
        self.uncopied -= self.mutant == "no_reserve_for_frozen"
        self.frozen[key] = self.ring.pop(key)._replace(prepared=None)  # an entry cannot hold one
        self.row_repair.note(DATA_ROW, ADDED, extents([self.frozen[key]]))
        self.dedups.discard(key)
        self.full.pop(key, None)

    def may_freeze(self, key: Key) -> bool:
        return (self.pool is not None and (key not in self.linked or self.mutant == "freeze_linked")
                and (not self.ring[key].prepared or self.mutant == "freeze_prepared")
                and (key not in self.dedups or self.mutant == "freeze_dedup") and key not in self.trimmed
                and (self.fits(self.tree_charge() + charge([self.ring[key]])) or self.mutant == "tree_exceeds_quota"))

    def changes(self) -> Changes:
        changes: Changes = {}
        for key in () if self.mutant == "taken_entry_stays" else self.removed:
            changes[key] = changes[marker(key)] = None
        for key, o in self.frozen.items():
            changes[key] = Item(key, o, charge([o]) - 1, o.version)
            if key in self.removed:
                changes.pop(marker(key), None)
            elif self.mutant != "no_marker":
                changes[marker(key)] = Item(marker(key), None, 1)
        return {**{key: Item(key, None, 1) for key in self.restored}, **changes}

    def write_rows(self, objects: Update) -> dict[Key, Optional[Extent]]:
        """Reads and replaces only the rows that change, and returns the addresses of all."""
        addresses, changes = (dict(self.checkpoint.rows), {}) if self.rebuilt is None else ({}, dict(self.rebuilt))
        for sign, entries, pages in (-1, self.removed, objects.retired), (1, self.frozen, objects.written):
            account(changes, DATA_ROW, sign, extents(entries.values()))
            account(changes, self.page_row, sign, pages)
        for key, draft in self.end_row_repair().items() if self.row_repair.is_complete else ():
            changes[key] = draft
            del addresses[key]
        for key in [key for key, change in changes.items() if any(change)]:
            if (stored := self.read_row(key) if key in addresses else Row()) is None:
                addresses[key] = addresses[key] if self.mutant == "bad_row_stays_valid" else None
            elif any(row := stored.plus(changes[key])):
                require(len(row.bits) == row.slots, "a row contradicts itself")
                addresses[key] = page = Extent(self.allocate_page(), next(checksums))
                self.device.write(page.slot, RowPage(row, page.checksum), self.pager.bypasses_log_device)
            else:
                del addresses[key]
        return addresses

    def run_checkpoint(self, keeps_objects: bool = False) -> Iterator[None]:
        for key in filter(self.precedes_cut, self.by_age()):
            self.await_records(key)
            if not keeps_objects and self.may_freeze(key):
                self.freeze(key)
            elif self.mutant != "no_copies":
                self.copy(key)
                self.uncopied -= 1
            yield
        require(self.fits(self.tree_charge()), "the tree could not be rewritten")
        objects = Update(self.pager, self.allocate_page, self.mutant != "no_merges")
        root = objects.run(self.checkpoint.objects, self.changes())
        self.row_repair.note(self.page_row, REMOVED, objects.retired)
        self.row_repair.note(self.page_row, ADDED, objects.written)
        for page, keys in objects.lost.items():
            self.lose_page(page, keys)
        self.rewritten = {*objects.retired, *self.pager.bad}
        yield
        counts, unknown = self.tree_lanes(), frozenset() if self.mutant == "loss_is_forgotten" else self.unknown
        slots = self.counters.slots - len(extents(self.removed.values())) + len(extents(self.frozen.values()))
        new = Checkpoint(root, self.write_rows(objects), self.pool if counts else None, counts, self.tree_charge(), slots, unknown)
        require(len(self.pages) <= self.geometry.page_quota(), "pages exceed their quota")
        if self.mutant != "publish_before_flush":
            self.device.flush(e.slot for e in objects.written + new.row_pages())
        if self.needed_tail() < self.cut and self.mutant != "tail_before_cut":
            self.flush()
        yield
        self.publish(new, {*objects.retired, *self.checkpoint.row_pages()} - set(new.row_pages()))
        yield
        self.flush()
        yield
        self.settle()

    def publish(self, new: Checkpoint, retired: set[Extent]) -> None:
        number = self.head.number + 1
        self.checkpoint = self.counters = new._replace(published_in=number)
        if self.mutant == "no_copies":
            self.full = {key: max(n, self.cut) for key, n in self.full.items()}
        self.pager.bad = {page: keys for page, keys in self.pager.bad.items() if page not in self.rewritten}
        self.cut, self.removed, self.frozen, self.rebuilt, self.rewritten, self.restored = 0, {}, {}, None, set(), set()
        if not self.row_repair.drafts:
            self.begin_row_repair()
        self.append()
        self.freed += [(0 if self.mutant == "reuse_before_vouched" else number, e.slot) for e in retired]

    def step_checkpoint(self, keeps_objects: bool = False) -> None:
        if is_over(self.job) and self.geometry.has_tree:
            if self.ring_free() < len(self.ring) + SLACK and self.mutant != "cut_without_reserve":
                self.clean()
            self.make_cut(self.head.number + 1)
            self.job = self.run_checkpoint(keeps_objects)

    def finish_checkpoint(self) -> None:
        if not self.cut:
            list(self.job)
            self.step_checkpoint()
        list(self.job)

    # ---- Migration and growth ----

    def set_geometry(self, new: Geometry) -> Iterator[None]:
        if new.ring_blocks != self.geometry.ring_blocks:
            self.window_end = new.ring_base + new.ring_blocks
        if self.mutant == ("grow_early" if new.size > self.geometry.size else "migrate_early"):
            self.geometry = new
        for copy in SUPERBLOCKS:
            self.device.write(copy, new, is_direct=True)
            yield
            self.device.flush([copy])
        self.geometry, self.window_end = new, None

    def next_geometry(self, grows: bool) -> Geometry:
        g, tail = self.geometry, self.durable.tail
        if not g.has_tree:
            return g._replace(has_tree=True)
        if grows and g.size == Geometry().size:
            return g._replace(size=g.size + 20, capacity=g.capacity + 8)
        if g.ring_blocks == OLD_RING and self.has_space(SHORT_RING):
            return g._replace(ring_first=g.place(tail), ring_blocks=SHORT_RING, ring_base=tail)
        return g


def is_over(job: Iterator[Any]) -> bool:
    """Takes one step, if any is left."""
    return next(job, job) is job
