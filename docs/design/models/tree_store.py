"""For tree.py: the store of ../paged-index.md. A generator yields wherever other work, or a crash, may intervene."""

from __future__ import annotations

from collections import Counter
from typing import Any, Callable, Iterable, Iterator, NamedTuple, Optional, Union

from tree_pages import PAGE_SIZE, Changes, Device, Extent, Item, Key, Pager, Range, Root, Update, checksums, require

OBJECT, MARKER, DATA_ROW, PAGE_ROW = range(4)  # a key's first part; an object's others are lane, number and layer
BAD_PAGE, UNKNOWN = "bad page", "unknown"  # a loss before and after it is logged
SUPERBLOCKS = (-1, -2)
OLD_RING, SHORT_RING, GROUP = 72, 40, 32
MEMORY, TURNOVER, SPACE_PAGES = 7, 3, 4  # in objects, slots and pages
SLACK = 4  # ring blocks without a record: for S3, S11, T6 and T7


class Geometry(NamedTuple):
    size: int = 155
    capacity: int = 20  # for data
    has_tree: bool = False
    ring_first: int = 0
    ring_blocks: int = OLD_RING
    ring_base: int = 0

    def place(self, number: int) -> int:
        return (self.ring_first + (number - self.ring_base) % self.ring_blocks) % OLD_RING

    def ring(self) -> set[int]:
        return {(self.ring_first + n) % OLD_RING for n in range(self.ring_blocks)}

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


class Loss(NamedTuple):
    """A LOST record. It replaces any earlier one for that page."""
    page: Extent
    keys: Range
    resolved: frozenset[tuple[int, int]] = frozenset()  # PGs, as modulus and remainder

    def hides(self, key: Key) -> bool:
        return self.keys[0] <= key < self.keys[1] and not (key[0] == OBJECT and any(key[2] % m == r for m, r in self.resolved))


class Checkpoint(NamedTuple):
    """With the catalog. Both are mirrored, so the model does not damage them."""
    objects: Root = Root()
    space: Optional[Root] = Root()  # None: the next start rebuilds it
    layers: Counter[int] = Counter()
    charge: int = 0
    unknown: tuple[Loss, ...] = ()
    published_in: int = 0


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
Rows = dict[Key, tuple[frozenset[int], int]]  # a group's bitmap and sum
INVALID_ROW: tuple[frozenset[int], int] = (frozenset({-1}), 0)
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


def charge(objects: Iterable[Optional[Object]]) -> int:
    """The size of their entries and markers."""
    return sum(2 + len(extents([o])) for o in objects if o)


def pages_max(size: int) -> int:
    """The factor is 4, not 2.2, because an inner page has only four pointers here."""
    return 4 * size // PAGE_SIZE + 2 + SPACE_PAGES


def marker(key: Key) -> Key:
    return (MARKER, key[3], key[1], key[2])


def layers(keys: Iterable[Key]) -> Counter[int]:
    return Counter(key[3] for key in keys)


def account(rows: Rows, kind: int, sign: int, changed: Iterable[Extent]) -> None:
    for e in changed:
        slots, total = rows.get((kind, e.slot // GROUP), (frozenset(), 0))
        if (slots, total) != INVALID_ROW:
            rows[kind, e.slot // GROUP] = (slots | {e.slot} if sign > 0 else slots - {e.slot}, total + sign * hash(e))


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
        self.latest: dict[Key, int] = {}  # and of the newest record
        self.takes: list[int] = []  # the blocks of TAKE and LOST records since the last cut
        self.dedups: set[Key] = set()
        self.trimmed: set[Key] = set()
        self.rewritten: set[Extent] = set()  # pages that the running checkpoint has read
        self.in_flight: list[Block] = []
        self.freed: list[tuple[int, int]] = []  # the mark that releases it, and a slot
        self.rebuilt: Optional[Rows] = None
        self.resizing: Iterator[None] = iter(())
        self.window_end: Optional[int] = None
        self.end = 0
        self.dropped: frozenset[int] = frozenset()

    # ---- Starting ----

    def start(self, superblock: int) -> None:
        copies = [g for g in (self.device.read(superblock), *map(self.device.read, SUPERBLOCKS)) if isinstance(g, Geometry)]
        require(copies, "no superblock")
        self.geometry = copies[0]
        list(self.set_geometry(self.geometry))
        log = self.read_log()
        self.head = self.durable = log[-1]
        self.tail, self.cut, self.checkpoint = self.head.tail, 0, self.head.checkpoint
        self.unknown = {loss.page: loss for loss in self.checkpoint.unknown}
        self.end, self.dropped = self.head.number, self.replay(log)
        self.load_space()
        copy_kinds = () if self.mutant == "start_block_after_copies" else ("copy", "trim")
        has_changes = any(b.losses or (b.record and b.record.kind not in copy_kinds) for b in log if b.number > self.head.mark)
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
            self.note_losses(b)
            if (r := b.record) is None or b.number in named:
                continue
            if r.key in dropped.values() or (b.number > self.head.mark and r.data and self.device.read(r.data.slot) != r.data):
                dropped[b.number] = r.key  # S2
                continue
            if r.base or r.kind in PURGES:
                headless.discard(r.key)
            elif r.key not in self.ring:
                headless.add(r.key)
            if r.kind == "take" and r.key in self.ring:
                if self.mutant == "new_cut_after_crash":
                    r = r._replace(kind="copy")
                elif self.mutant != "take_does_not_refreeze":
                    self.freeze(r.key)
            self.index(r, b.number)
            self.acknowledge(b)
        require(not headless, "a delta has no full record")
        return frozenset(dropped)

    def read_space(self) -> Optional[Rows]:
        if self.checkpoint.space is None:
            return None
        rows, is_whole = self.pager.entries(self.checkpoint.space)
        rows |= dict.fromkeys(self.device.unreadable_rows, (frozenset(), 0) if self.mutant == "bad_row_is_free" else INVALID_ROW)
        return rows if is_whole or self.mutant == "bad_bitmap_is_free" else None

    def bases(self) -> dict[Key, Object]:
        """The entries of the published tree that no longer count."""
        return {key: o for key, o in self.taken.items() if key not in self.frozen} | self.removed

    def rebuild(self) -> Rows:
        entries, _ = self.pager.entries(self.checkpoint.objects)
        objects = {key: o for key, o in entries.items() if key[0] == OBJECT} | self.bases()
        stale_markers = entries.keys() - objects.keys() - set(map(marker, objects))
        rows: Rows = {}
        account(rows, DATA_ROW, 1, extents(objects.values()))
        account(rows, self.page_row, 1, (p.value for p, _ in self.pager.walk(self.checkpoint.objects)))
        self.checkpoint = self.checkpoint._replace(space=None, layers=layers(objects),
                                                   charge=charge(objects.values()) + len(stale_markers))
        return rows

    def load_space(self) -> None:
        """Reads no page of the object tree, unless the space tree is too damaged."""
        if (stored := self.read_space()) is not None:
            self.mark_slots(stored)
            if INVALID_ROW not in stored.values() or len(self.used - self.pages) <= self.geometry.capacity:
                return
        self.rebuilt = self.rebuild()
        self.mark_slots(self.rebuilt)

    def mark_slots(self, stored: Rows) -> None:
        rows = dict(stored)
        account(rows, DATA_ROW, -1, extents(self.bases().values()))
        account(rows, DATA_ROW, 1, extents(self.ring.values()))
        self.space_pages = [p.value for p, _ in self.pager.walk(self.checkpoint.space or Root())]
        account(rows, self.page_row, 1, [] if self.mutant == "space_pages_are_free" else self.space_pages)
        self.rows_at_start = rows
        self.used = {slot for row in rows.values() if row != INVALID_ROW for slot in row[0]}
        self.used |= {slot for slot in set(range(self.geometry.size)) - self.geometry.ring()
                      if rows.get((DATA_ROW, slot // GROUP)) == INVALID_ROW}
        self.pages = {slot for key, (slots, _) in rows.items() if key[0] == PAGE_ROW for slot in slots}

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
        self.note_losses(self.head)
        if record:
            self.freed += [(number, e.slot) for e in self.index(record, number)]

    def note_losses(self, b: Block) -> None:
        for loss in b.losses:
            self.unknown[loss.page], self.pager.bad[loss.page] = loss, loss.keys
            self.pager.lost.add(loss.page)
            self.takes += [] if self.mutant == "tail_passes_loss" else [b.number]

    def index(self, r: Record, number: int) -> list[Extent]:
        """Returns what the record replaces."""
        if r.kind == "take" and r.base:
            self.taken[r.key] = r.base
            self.takes.append(number)
        old = self.ring.pop(r.key, None)
        if new := apply(old, r):
            self.ring[r.key] = new
        if r.has_dedup and new:
            self.dedups.add(r.key)
        elif r.base or not new:
            self.dedups.discard(r.key)
        self.trimmed.discard(r.key)
        self.latest[r.key] = number
        return [e for e in extents([old]) if e not in extents([new])]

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
        released = {slot for mark, slot in self.freed if mark <= self.durable.mark}  # S1
        self.used -= released
        self.pages -= released
        self.freed = [f for f in self.freed if f[1] not in released]

    def settle(self) -> None:
        self.flush()
        if self.freed:  # S11
            self.append()
            self.flush()

    def ring_blocks(self) -> int:
        return SHORT_RING if self.window_end else self.geometry.ring_blocks

    def ring_free(self) -> int:
        return self.ring_blocks() - (self.head.number + 1 - self.durable.tail)

    def has_space(self, ring_blocks: int, is_purge: bool = False) -> bool:
        """For a TAKE and a change. Only a purge may take the last object."""
        frozen = 0 if self.mutant == "no_reserve_for_frozen" else len(self.frozen)
        reserve = SLACK + (0 if self.mutant == "no_ring_reserve" else len(self.ring) + frozen + (1 if is_purge else 2))
        end = self.head.number + 3
        return max(end - self.durable.tail + reserve, end - (self.cut or self.head.number + 1) + 2 * reserve) <= ring_blocks

    def copy(self, key: Key) -> None:
        if self.latest[key] > self.durable.number:  # S7
            self.flush()
        if key in self.trimmed:
            self.append(Record("trim", key))
            self.on_trim(key)
        else:
            self.append(Record("copy", key, base=self.ring[key], has_dedup=key in self.dedups))

    def clean(self) -> None:
        if not self.cut and not self.takes:
            self.flush()
            for key in list(self.ring):
                self.copy(key)
            self.flush()
            self.append()
            self.flush()

    # ---- Look-ups and writes ----

    def resident(self) -> dict[Key, Optional[Object]]:
        """What hides the published tree."""
        purged = {} if self.mutant == "purge_uncovers_entry" else dict.fromkeys(self.taken)
        return {**dict.fromkeys(self.removed), **self.frozen, **purged, **self.ring}

    def is_unknown(self, key: Key) -> bool:
        return any(loss.hides(key) for loss in self.unknown.values())

    def log_losses(self) -> None:
        if self.wait_for_space():
            spared = self.pager.lost | (set() if self.mutant == "rewritten_page_is_lost" else self.rewritten)
            pages = [p.value for p, page in self.pager.walk(self.checkpoint.objects) if page is None and p.value not in spared]
            if pages:
                self.append(losses=tuple(Loss(page, self.pager.bad[page]) for page in pages))

    def resolve(self, modulus: int, pg: int) -> None:
        self.append(losses=tuple(loss._replace(resolved=loss.resolved | {(modulus, pg)}) for loss in self.unknown.values()))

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
        yield self.resident().get(key, found or (UNKNOWN if self.is_unknown(key) else None))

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
        return self.checkpoint.charge - charge(self.removed.values()) + charge(self.frozen.values())

    def fits(self, size: int) -> bool:
        return 2 * pages_max(size) <= self.geometry.page_quota()

    def admits(self, old: Optional[Object], new: Optional[Object]) -> bool:
        """Only growth is refused."""
        data = self.used - self.pages - {slot for _, slot in self.freed}
        if len(extents([new])) > len(extents([old])) and len(data) >= self.geometry.capacity and self.mutant != "data_takes_quota":
            return False
        growth = charge([new]) - charge([old])
        total = self.tree_charge() - charge(self.taken.values()) + charge(self.ring.values())
        final_quota = self.geometry._replace(ring_blocks=SHORT_RING).page_quota()
        return growth <= 0 or not self.geometry.has_tree or 2 * pages_max(total + growth) <= final_quota

    def wait_for_space(self, is_purge: bool = False) -> bool:
        """False: retained objects fill the ring."""
        retained = self.dedups | {key for key, o in self.ring.items() if o.prepared}
        if self.geometry.has_tree and len(self.ring.keys() - retained | self.taken.keys()) >= MEMORY:
            self.finish_checkpoint()
        if len(self.used - self.pages) >= self.geometry.capacity + TURNOVER:
            self.settle()
        for _ in range(2):
            if not self.has_space(self.ring_blocks(), is_purge):
                self.finish_checkpoint() if self.geometry.has_tree else self.clean()
        has_space = self.has_space(self.ring_blocks(), is_purge)
        require(has_space or (not is_purge and len(self.ring) > self.ring_blocks() // 3), "a write waits for ever")
        return has_space

    def write(self, r: Record) -> Optional[Record]:
        """Returns the record, with the slot of its data; None if it is refused."""
        if not self.wait_for_space(r.kind in ("purge", "commit", "rollback")):
            return None
        old = self.get(r.key)
        if isinstance(old, str):
            if not r.base or (old == BAD_PAGE and self.mutant != "repair_before_loss_is_logged"):
                return None
            old = None
        if old is None and r.kind != "purge":
            r = r._replace(base=Object())
        if not self.admits(old, apply(old, r)):
            return None
        if r.data:
            r = r._replace(data=(data := Extent(self.allocate(), next(checksums))))
            self.device.write(data.slot, data)
        if old and r.key not in self.ring:
            self.append(Record("copy" if self.mutant == "no_take" else "take", r.key, base=old))
        self.append(r)
        return r

    # ---- Checkpoints ----

    def make_cut(self, number: int) -> None:
        self.cut, self.removed, self.taken, self.takes = number, self.taken, {}, []

    def freeze(self, key: Key) -> None:
        self.frozen[key] = self.ring.pop(key)._replace(prepared=None)  # an entry cannot hold one
        self.dedups.discard(key)
        self.full.pop(key, None)

    def may_freeze(self, key: Key) -> bool:
        return ((self.latest[key] < self.cut or self.mutant == "freeze_after_write")
                and self.latest[key] <= self.durable.number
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
        return changes

    def write_space(self, objects: Update, space: Update) -> Optional[Root]:
        stored = self.read_space()
        if stored is None and self.rebuilt is None:
            return None
        rows = dict(stored or self.rebuilt or {})
        steps = [(-1, self.removed, objects.retired), (1, self.frozen, objects.written)]
        for sign, entries, pages in reversed(steps) if self.mutant == "set_bits_first" else steps:
            account(rows, DATA_ROW, sign, extents(entries.values()))
            account(rows, self.page_row, sign, pages)
        changes: Changes = {key: Item(key, row, 1) for key, row in rows.items()
                            if row == INVALID_ROW or row != (stored or {}).get(key)}
        return space.run(self.checkpoint.space or Root(), changes)

    def run_checkpoint(self) -> Iterator[None]:
        self.flush()
        for key in list(self.ring):
            if key in self.ring and self.may_freeze(key):
                self.freeze(key)
            elif key in self.ring and self.full.get(key, self.cut) < self.cut and self.mutant != "no_copies":
                self.copy(key)
            yield
        require(self.fits(self.tree_charge()), "the tree could not be rewritten")
        objects, space = (Update(self.pager, self.allocate_page, self.mutant != "no_merges") for _ in range(2))
        root = objects.run(self.checkpoint.objects, self.changes())
        self.rewritten = set(objects.retired) - objects.lost.keys()
        yield
        space_root = self.write_space(objects, space)
        require(len(self.pages) <= self.geometry.page_quota(), "pages exceed their quota")
        if self.mutant != "publish_before_flush":
            self.device.flush(e.slot for e in objects.written + space.written)
        if self.needed_tail() < self.cut and self.mutant != "tail_before_cut":
            self.flush()
        yield
        self.publish(root, space_root, objects, space)
        yield
        self.flush()
        yield
        self.settle()

    def publish(self, root: Root, space_root: Optional[Root], objects: Update, space: Update) -> None:
        number = self.head.number + 1
        if self.mutant != "loss_is_forgotten":
            self.unknown = {page: Loss(page, keys) for page, keys in objects.lost.items()} | self.unknown
        counts = self.checkpoint.layers - layers(self.removed) + layers(self.frozen)
        self.checkpoint = Checkpoint(root, space_root, counts, self.tree_charge(), tuple(self.unknown.values()), number)
        if self.mutant == "no_copies":
            self.full = {key: max(n, self.cut) for key, n in self.full.items()}
        self.cut, self.removed, self.frozen, self.rebuilt, self.rewritten = 0, {}, {}, None, set()
        self.append()
        retired = objects.retired + (space.retired if space_root else self.space_pages)
        self.space_pages = [e for e in self.space_pages if e not in retired] + space.written
        self.pager.bad = {e: keys for e, keys in self.pager.bad.items() if e not in retired and keys[0][0] < DATA_ROW}
        self.freed += [(0 if self.mutant == "reuse_before_vouched" else number, e.slot) for e in retired]

    def step_checkpoint(self) -> None:
        if is_over(self.job) and self.geometry.has_tree:
            self.make_cut(self.head.number + 1)
            self.job = self.run_checkpoint()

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
