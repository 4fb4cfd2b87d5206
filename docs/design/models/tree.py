#!/usr/bin/env python3
"""The paged index (src/store/paged/README.md): random histories, with all rules and with each one left out.

    tree.py                    some histories, and each mutant from a seed that exposes it
    tree.py FROM TO [MUTANT]   these seeds

A history fills a disk of the old format, and migrates it. Writes, look-ups, listings, checkpoints, PG splits, growth,
damage and power failures then interleave. At the end everything is deleted, which must free every slot.
"""

import sys
from collections import Counter
from itertools import islice
from random import Random
from typing import Callable, Iterator, Optional

from tree_keys import DATA_ROW, LANES, OBJECT, ODD, PGS_MAX, Pool, marker
from tree_pages import PAGE_SIZE, Device, Extent, Key, Pager, PowerFailure, Root, Violation, require
from tree_rows import Rows, account
from tree_store import (BAD_PAGE, SHORT_RING, SUPERBLOCKS, UNKNOWN, Block, Found, Geometry, Object, Record, Store, apply, extents,
                        is_over, lanes, other_layer, pages_max, shared)

MUTANTS = {  # the rule, and a seed
    "no_take": (1, 0), "purge_uncovers_entry": (1, 0),
    "tail_passes_take": (2, 1), "tail_moves_during_checkpoint": (2, 0), "tail_passes_loss": (2, 7),
    "delta_after_cut": (3, 0), "freeze_prepared": (3, 0), "freeze_dedup": (3, 0), "no_copies": (3, 0),
    "taken_entry_stays": (4, 0), "no_marker": (4, 0),
    "one_bitmap": (5, 0), "space_pages_are_free": (5, 0),
    "publish_before_flush": (6, 0), "tail_before_cut": (6, 0), "pages_bypass_log_device": (6, 4),
    "reuse_before_vouched": (7, 0),
    "reader_keeps_old_root": (8, 0),
    "new_cut_after_crash": (9, 0), "take_does_not_refreeze": (9, 0), "start_block_after_copies": (9, 0),
    "take_without_placement": (9, 0),
    "data_takes_quota": (10, 1), "tree_exceeds_quota": (10, 0), "no_merges": (10, 0),
    "no_ring_reserve": (11, 0), "no_reserve_for_frozen": (11, 0), "cut_without_reserve": (11, 0),
    "bad_page_is_empty": (12, 1), "loss_is_forgotten": (12, 0), "repair_before_loss_is_logged": (12, 7),
    "rewritten_page_is_lost": (12, 9), "page_is_named_first": (12, 7), "no_rescue": (12, 4),
    "resolve_whole_lane": (12, 5), "resolve_before_rescue": (12, 4), "resolve_later_losses": (12, 8),
    "bad_row_is_free": (13, 0), "bad_row_stays_valid": (13, 0), "rebuild_forgets_lanes": (13, 0),
    "serve_before_rebuild_is_published": (13, 0), "base_gets_no_marker": (13, 2),
    "repaired_row_lacks_bases": (13, 5), "repaired_row_lacks_lost_slots": (13, 0),
    "migrate_early": (14, 8), "grow_early": (14, 0), "head_leaves_window": (14, 3),
    "lanes_not_reversed": (15, 2), "shared_lane_unfiltered": (15, 0),
    "source_stays_in_tree": (16, 6), "source_in_flight": (16, 85), "freeze_linked": (16, 3), "start_forgets_links": (16, 0),
    "shared_slot_is_freed": (16, 0), "shared_slot_marked_twice": (16, 0), "shared_slot_counts_once": (16, 0),
}
EVENTS = ("dropped record", "resumed checkpoint", "three levels", "full disk", "repair", "rebuild", "short ring", "growth",
          "split undone", "listing", "trim", "interrupted start", "invalid row", "rescue", "start without placement",
          "adoption", "start with shared slots")


class World:
    def __init__(self, seed: int, mutant: str, events: Counter[str]) -> None:
        self.random, self.mutant, self.events, self.device = Random(seed), mutant, events, Device(has_log_device=seed % 5 == 4)
        self.device.stable = {1: Block(1), **dict.fromkeys(SUPERBLOCKS, Geometry())}
        self.store = Store(self.device, mutant, self.on_trim)
        self.store.start(SUPERBLOCKS[0])
        self.pool = self.store.pool = Pool(reverses_bits=mutant != "lanes_not_reversed")
        self.keys: list[Key] = [(OBJECT, self.pool.lane(n), n, layer) for n in self.random.sample(range(48), 9) for layer in (0, 1)]
        self.history: dict[Key, list[tuple[int, Optional[Object]]]] = {key: [(0, None)] for key in self.keys}  # by ring block
        self.exposed: set[Key] = set()  # they were below a damaged page
        self.forfeited: set[Key] = set()  # an interrupted rebuild may have reused their slots
        self.retries: dict[Key, int] = {}  # the block of a request that its client may repeat
        self.readers: list[Iterator[None]] = []
        self.repairing: Iterator[None] = iter(())
        self.version = 0

    def truth(self, key: Key) -> Optional[Object]:
        return self.history[key][-1][1]

    # ---- Placement ----

    def send_map(self) -> None:
        self.store.pool = self.pool

    def split_pgs(self) -> None:
        """`recover` may bring back any earlier count."""
        pgs = self.random.randint(ODD, PGS_MAX)
        self.events["split undone"] += pgs < self.pool.pgs
        self.pool = self.pool._replace(pgs=pgs)
        self.send_map()

    # ---- Clients ----

    def submit(self, kind: str, key: Key, base: Optional[Object] = None, has_dedup: bool = False) -> bool:
        self.version += 1
        data = Extent(0, 0) if kind in ("write", "prepare") else None
        record = self.store.write(Record(kind, key, self.version, self.random.randrange(3), data, base, has_dedup))
        if record:
            if kind == "purge":
                self.retries.pop(key, None)
            elif has_dedup:
                self.retries[key] = self.store.head.number
            self.history[key].append((self.store.head.number, apply(self.truth(key) or Object(), record._replace(base=base))))
        elif self.store.has_space(self.store.ring_blocks()) and not isinstance(self.store.get(key), str):
            require(data or not self.truth(key), "a deletion was refused")
            self.events["full disk"] += kind == "write"
        return record is not None

    def write(self) -> None:
        key = self.random.choice(self.keys[:self.random.choice((3, len(self.keys), len(self.keys)))])
        old = self.truth(key)
        kinds = ("commit", "rollback") if old and old.prepared else ("write",) * 6 + ("prepare", "delete", "purge")
        self.submit(self.random.choice(kinds), key, has_dedup=self.random.random() < 0.3)

    def merge(self) -> None:
        """It may stop after its first step. Then clients and recovery go on with either layer."""
        lower = self.random.choice(self.keys[::2])
        self.version += 1
        if record := self.store.adopt(lower, self.version):
            self.events["adoption"] += 1
            self.history[lower].append((self.store.head.number, record.base))
            if self.random.random() < 0.5:
                self.store.flush()
                self.submit("delete", other_layer(lower))

    def raise_floors(self) -> None:
        """Nothing is logged, so a start finds the dedup records again."""
        self.retries.clear()
        self.store.dedups.clear()

    def trim(self) -> None:
        s = self.store
        for key in self.keys:
            if (o := self.truth(key)) and not extents([o]) and key not in s.dedups:
                if key in s.ring:
                    s.trimmed.add(key)
                else:
                    self.submit("purge", key)

    def on_trim(self, key: Key) -> None:
        self.history[key].append((self.store.head.number, None))
        self.events["trim"] += 1

    def read(self, key: Key) -> Iterator[None]:
        for found in self.store.lookup(key):
            truth = self.truth(key)
            yield
        self.check_found(key, found, truth)

    def list_pg(self, pg: int, above: int) -> Iterator[None]:
        """Only a key is kept between steps. Whatever does not change meanwhile must be listed."""
        s, pool = self.store, self.pool
        listed: set[Key] = set()
        cursor, end = pool.range_of(pg)
        wanted = {k: len(self.history[k]) for k in self.keys if pool.pg_of(k) == pg and (o := self.truth(k)) and o.version > above}
        while self.pool == pool:
            entries, is_whole = s.pager.entries(s.checkpoint.objects, (cursor, end), above)
            if not is_whole or any(map(s.is_unknown, wanted)):
                return
            keys = [k for k, o in (entries | s.resident()).items() if o and o.version > above and cursor <= k < end]
            if pool.turn() > LANES and self.mutant != "shared_lane_unfiltered":
                keys = [k for k in keys if pool.pg_of(k) == pg]
            if not keys:
                require(all(k in listed or len(self.history[k]) > n for k, n in wanted.items()), "a listing missed an object")
                self.events["listing"] += bool(listed)
                return
            require(pool.pg_of(min(keys)) == pg and self.truth(min(keys)), "a listing has a foreign object")
            listed.add(min(keys))
            cursor = min(keys) + (0,)
            yield

    def step_readers(self) -> None:
        if len(self.readers) < 3:
            key = self.random.choice(self.keys)
            self.readers += [self.read(key), self.list_pg(self.pool.pg_of(key), self.random.randint(0, self.version))]
        self.readers = [r for r in self.readers if not is_over(r)]

    def migrate(self) -> None:
        list(self.store.set_geometry(Geometry(has_tree=True)))

    def resize(self) -> None:
        s = self.store
        if is_over(s.resizing) and (new := s.next_geometry(self.random.random() < 0.1)) != s.geometry:
            s.resizing = s.set_geometry(new)
            next(s.resizing)

    # ---- Faults ----

    def restart(self, last: int, rebuilds: bool = False) -> set[int]:
        """Returns the blocks up to `last` that no longer count. The power may fail again meanwhile."""
        self.device.lose_power(self.random)
        s = self.store = Store(self.device, self.mutant, self.on_trim)
        self.device.writes_left = self.random.choice((-1, -1, -1, 3, self.random.randint(1, 8)))
        lost: set[int] = set()
        try:
            s.start(self.random.choice(SUPERBLOCKS), rebuilds)
        except PowerFailure:
            self.events["interrupted start"] += 1
            if s.rebuilt is not None or (s.end and s.checkpoint.published_in > s.end):
                self.forfeited |= self.exposed
            lost = self.restart(last)
        self.device.writes_left = -1
        return lost | s.dropped | set(range((s.end or last) + 1, last + 1))

    def crash(self, rebuilds: bool = False) -> None:
        s, last = self.store, self.store.head
        acknowledged = max((n for h in self.history.values() for n, _ in h if n <= s.durable.number))
        lost, self.readers, self.repairing = self.restart(last.number, rebuilds), [], iter(())
        self.retries = {key: n for key, n in self.retries.items() if n not in lost}
        require(all(n > acknowledged for n in lost), "an acknowledged write is lost")
        self.history = {key: [[state for state in h if state[0] not in lost][-1]] for key, h in self.history.items()}
        has_rebuilt = self.store.checkpoint.published_in > self.store.end
        self.events.update({"dropped record": len(self.store.dropped), "resumed checkpoint": bool(self.store.frozen),
                            "rebuild": has_rebuilt, "invalid row": None in self.store.checkpoint.rows.values(),
                            "start with shared slots": bool(self.store.linked),
                            "start without placement": bool(self.store.cut and not self.store.pool)})
        self.check(has_fresh_sums=not has_rebuilt and not self.store.doubtful)
        if self.random.random() < 0.5:
            self.send_map()

    def crash_repeatedly(self) -> None:
        """No checkpoint gets as far as its pages."""
        for _ in range(14):
            for _ in range(len(self.store.ring) + (not self.store.cut)):
                self.store.step_checkpoint()
            self.store.flush()
            self.crash()

    def lose_publication(self) -> None:
        """The last block rots before another vouches for it (S12), and free slots have been discarded."""
        s = self.store
        before = self.device.read(s.geometry.place(s.head.number - 1))
        if s.head.number != s.checkpoint.published_in or s.window_end or not isinstance(before, Block):
            return
        if all(n <= before.mark for n in s.latest.values()):
            s.flush()
            self.device.drain()
            for slot in set(range(s.geometry.size)) - s.used - s.geometry.ring() | {s.geometry.place(s.head.number)}:
                self.device.stable[slot] = None
            self.crash()

    def damage(self) -> None:
        pager = Pager(self.device)
        if pages := list(pager.walk(self.store.checkpoint.objects)):
            pointer, _ = self.random.choice(pages)
            self.exposed.update(pager.entries(Root(items=(pointer,)))[0])
            self.device.unreadable.add(pointer.value.slot)

    def damage_row(self) -> None:
        if pages := self.store.checkpoint.row_pages():
            self.device.unreadable.add(self.random.choice(pages).slot)

    def find_losses(self) -> None:
        self.store.pager.entries(self.store.checkpoint.objects)
        self.store.declare_losses()
        self.events["rescue"] += len(self.store.rescues)

    def repair(self, pg: int) -> Iterator[None]:
        """Recovery replaces some unknown objects. The primary has deleted the others meanwhile."""
        self.send_map()
        self.find_losses()
        s, serial, modulus = self.store, self.store.serial, self.pool.modulus(pg)
        found = {key: s.get(key) for key in self.keys if self.pool.pg_of(key) == pg}
        if BAD_PAGE in found.values() or not s.unknown:
            return
        missing = {key: len(self.history[key]) for key in found if found[key] == UNKNOWN}
        for key in missing:
            if self.truth(key) and self.random.random() < 0.7:
                self.events["repair"] += self.submit(self.random.choice(("write", "delete")), key, base=Object())
        yield
        s.flush()
        modulus = min(modulus, LANES) if self.mutant == "resolve_whole_lane" else modulus
        s.resolve(serial, modulus, pg % modulus)
        for key, length in missing.items():
            if len(self.history[key]) == length:
                self.history[key].append((s.head.number, None))

    def step_repair(self) -> None:
        if is_over(self.repairing):
            self.repairing = self.repair(self.pool.pg_of(self.random.choice(self.keys)))
            next(self.repairing, None)

    # ---- What must hold ----

    def check_found(self, key: Key, found: Found, truth: Optional[Object]) -> None:
        if isinstance(found, str):
            require(key in self.exposed if truth else self.exposed, "an undamaged object is unknown")
        else:
            require(found == truth, "wrong object" if found else "an object reads as absent")

    def check(self, has_fresh_sums: bool = False) -> None:
        s, objects = self.store, {}
        noticed = dict(s.pager.bad)  # checking must not help the store to find damage
        for key in self.keys:
            self.check_found(key, found := s.get(key), self.truth(key))
            if isinstance(found, Object):
                objects[key] = found
        pages = list(s.pager.walk(s.checkpoint.objects))
        entries, is_whole = s.pager.entries(s.checkpoint.objects)
        s.pager.bad = noticed
        require(set(shared(objects.values())) <= set(shared(s.ring.values())), "the tree has a shared slot")
        data, metadata = list(set(extents(objects.values()))), [p.value for p, _ in pages] + s.checkpoint.row_pages()
        slots = {e.slot for e in data + metadata}
        require(self.retries.keys() <= s.dedups, "a retry would run twice")
        require(all(self.device.read(e.slot) == e for e in extents(o for k, o in objects.items() if k not in self.forfeited)),
                "data was overwritten")
        require(len(slots) == len(data + metadata) and slots <= s.used, "a slot is free or shared while in use")
        require(slots <= set(range(s.geometry.size)) - s.geometry.ring(), "a slot is out of bounds")
        require(s.geometry.size - s.geometry.ring_blocks - len(s.used - s.pages) >= s.geometry.page_quota()
                or self.mutant == "one_bitmap", "a checkpoint might find no slots")
        require(not is_whole or all(marker(k) in entries or s.is_unknown(marker(k)) for k in entries if k[0] == OBJECT),
                "an entry has no marker")
        require(len(metadata) <= pages_max(s.checkpoint.charge)
                and all(a.child_size + b.child_size > PAGE_SIZE for _, p in pages if p and p.level
                        for a, b in zip(p.items, p.items[1:])), "the tree is too sparse")
        counts = s.tree_lanes() + lanes(s.ring) - lanes(s.taken)
        require(counts >= lanes(objects) if self.exposed else counts == lanes(objects), "a counter is wrong")
        self.events["three levels"] += s.checkpoint.objects.level >= 3
        if has_fresh_sums and not self.exposed:
            rows: Rows = {}
            account(rows, DATA_ROW, 1, data)
            account(rows, s.page_row, 1, metadata)
            require(rows == {key: row for key, row in s.rows_at_start.items() if any(row)}, "a bitmap or sum is wrong")

    def delete_everything(self) -> None:
        s = self.store
        for key in self.keys:
            self.submit("purge", key)
        for _ in range(2):
            s.finish_checkpoint()
        s.settle()
        require(self.exposed or s.doubtful or s.used == {e.slot for e in s.checkpoint.row_pages()}, "a slot has leaked")

    def run(self, merges: int = 0, steps: int = 400) -> None:
        damage = self.random.choice((0, 0, 3))
        weights: dict[Callable[[], None], float] = {
            self.write: 40, self.step_readers: 12, self.split_pgs: 1, self.check: 1, self.lose_publication: 10,
            self.resize: self.random.choice((2, 10)), self.crash: self.random.choice((1, 6)), self.crash_repeatedly: 0.1,
            self.damage: damage, self.damage_row: damage / 2, self.device.unreadable.clear: damage / 2,
            self.step_repair: 2 * damage, self.find_losses: damage, lambda: self.store.step_losses(): 2 * damage,
            lambda: self.store.pin(self.random.choice(self.keys)): 3 * damage, lambda: self.store.pinned.clear(): damage / 3,
            lambda: self.crash(rebuilds=True): damage / 4, lambda: self.store.step_row_repair(): 10 * damage, self.send_map: 3,
            self.raise_floors: self.random.choice((0, 3, 10)), self.trim: 1, self.device.drain: 1,
            lambda: self.store.step_checkpoint(keeps_objects=self.random.random() < 0.1): self.random.choice((3, 30, 80)),
            lambda: self.store.flush(): 8, lambda: self.store.clean(): 1, lambda: self.store.begin_cleaning(): 3,
            self.merge: merges}
        for _ in range(self.random.choice((0, 60))):
            self.write()
        for action in self.random.choices(list(weights), list(weights.values()), k=steps):
            action()
        self.check()
        self.delete_everything()
        self.crash()
        geometry = self.store.geometry
        self.events.update({"short ring": geometry.ring_blocks == SHORT_RING, "growth": geometry.size > Geometry().size})


def crash_at_publication(w: World) -> None:
    """The prepared object stays in the ring, and its old record lies before that of an evicted one."""
    w.submit("prepare", w.keys[0])
    w.submit("write", w.keys[1])
    w.migrate()
    while not w.store.checkpoint.published_in:
        w.store.step_checkpoint()
    w.store.flush()
    w.crash()


def publication_is_lost(w: World) -> None:
    """It has replaced the leaf of the first object."""
    w.migrate()
    for key in w.keys[:2]:
        w.submit("write", key)
        w.store.clean()
        while w.store.checkpoint.published_in < w.store.head.number:
            w.store.step_checkpoint()
    w.lose_publication()


def leaf_returns_after_rebuild(w: World) -> None:
    """The rebuild has freed the slots of its objects."""
    w.migrate()
    first, lost = sorted(w.keys)[:2]
    w.submit("write", lost)
    w.store.finish_checkpoint()
    w.exposed.add(lost)
    w.device.unreadable |= w.store.pages
    w.crash(rebuilds=True)
    w.submit("write", first)
    w.store.flush()
    w.device.unreadable.clear()
    w.crash()


def leaf_returns_after_repair(w: World) -> None:
    """It fails at any step of a checkpoint. Its first two objects share a lane, but not a PG."""
    w.pool, w.keys = Pool(PGS_MAX), [(OBJECT, 0, n, 0) for n in (0, LANES, 2 * LANES)]
    w.history, w.exposed = {key: [(0, None)] for key in w.keys}, set(w.keys)
    w.migrate()
    for key in w.keys[:2]:
        w.submit("write", key)
    w.store.finish_checkpoint()
    w.submit("write", w.keys[2])
    w.store.pin(w.random.choice(w.keys))
    for _ in range(w.random.randrange(5)):
        w.store.step_checkpoint()
    w.device.unreadable.add(w.store.checkpoint.objects.items[0].value.slot)
    list(islice(w.repair(0), w.random.choice((1, None))))
    w.submit("purge", w.random.choice(w.keys))
    list(w.store.job)
    w.store.clean()
    w.device.unreadable.clear()
    w.crash()


def second_loss_during_repair(w: World) -> None:
    """The repaired object's new leaf fails too, before the first range is resolved."""
    w.migrate()
    w.submit("write", w.keys[0])
    repair = w.repair(w.pool.pg_of(w.keys[0]))
    for _ in range(2):
        w.store.finish_checkpoint()
        w.damage()
        w.find_losses()
        next(repair, None)
    w.crash()


def base_outlives_its_marker(w: World) -> None:
    """One leaf had both its entry and its marker."""
    w.migrate()
    w.submit("write", w.keys[0])
    w.store.finish_checkpoint()
    w.submit("write", w.keys[0])
    w.damage()
    list(w.repair(0))
    w.crash(rebuilds=True)


def rows_are_repaired_under_load(w: World) -> None:
    """All rows fail, and sometimes a page of the tree."""
    s = w.store
    w.migrate()
    for key in w.keys[:5]:
        w.submit("write", key)
    s.finish_checkpoint()
    w.device.unreadable |= {page.slot for page in s.checkpoint.row_pages()}
    if w.random.random() < 0.3:
        w.damage()
    actions: list[Callable[[], None]] = [w.write, s.step_checkpoint, s.step_row_repair]
    for action in w.random.choices(actions, (1, 4, 2), k=70):
        action()
    w.device.unreadable.clear()
    w.crash()


def full_disk_migrates_and_grows(w: World) -> None:
    """Its tree exceeds the first quota. The power fails between two superblocks."""
    for key in w.keys:
        w.submit("write", key)
    w.migrate()
    w.store.finish_checkpoint()
    next(w.store.set_geometry(w.store.next_geometry(grows=True)))
    w.submit("write", w.keys[0])
    w.crash()


def crash_after_each_copy(w: World) -> None:
    """The ring is full, and the first start revives the dedup records of frozen objects."""
    s = w.store
    for key in w.keys[:12]:
        w.submit("write", key, has_dedup=True)
    while s.ring_free() > 24:
        w.submit("delete", w.keys[-1])
    w.migrate()
    w.raise_floors()
    while s.ring:
        s.step_checkpoint()
    while s.has_space(s.ring_blocks()):
        w.submit("delete", w.keys[-1])
    while not w.store.checkpoint.published_in:
        require(w.store.head.number < s.head.number + s.ring_blocks(), "the checkpoint never ends")
        w.store.flush()
        w.crash()
        head = w.store.head
        while w.store.head is head:
            w.store.step_checkpoint()
    w.delete_everything()


def migrate_while_cleaning(w: World) -> None:
    """The copies have used up the reserve, and no object can be frozen."""
    for key in w.keys[:12]:
        w.submit("write", key, has_dedup=True)
    while w.store.has_space(w.store.ring_blocks() - 1):
        w.submit("delete", w.keys[-1])
    w.store.flush()
    w.store.begin_cleaning()
    w.migrate()
    w.store.finish_checkpoint()
    w.crash()


def merges_under_load(w: World) -> None:
    w.run(merges=25, steps=200)


def shared_slots_are_overwritten(w: World) -> None:
    """Each overwrite takes a slot and frees none, and the disk is full by then."""
    w.migrate()
    for key in w.keys[1:8:2] * 5:
        w.submit("write", key)
    for key in w.keys[:8:2]:
        if record := w.store.adopt(key, w.version):
            w.history[key].append((w.store.head.number, record.base))
    for key in w.keys[8:] * 2 + w.keys[1:8:2] * 5:
        w.submit("write", key)
    w.check()


HISTORIES: tuple[Callable[[World], None], ...] = (
    crash_at_publication, publication_is_lost, leaf_returns_after_rebuild, leaf_returns_after_repair, second_loss_during_repair,
    base_outlives_its_marker, rows_are_repaired_under_load, full_disk_migrates_and_grows, migrate_while_cleaning, World.run,
    crash_after_each_copy, merges_under_load, shared_slots_are_overwritten)


def explore(seeds: range, mutant: str, events: Counter[str]) -> Optional[str]:
    for seed in seeds:
        try:
            for history in HISTORIES:
                history(World(seed, mutant, events))
        except Violation as violation:
            return f"seed {seed}: {violation}"
    return None


def main(args: list[str]) -> int:
    if args and not (len(args) in (2, 3) and all(a.isdecimal() for a in args[:2]) and set(args[2:]) <= MUTANTS.keys()):
        sys.exit(__doc__)
    events: Counter[str] = Counter()
    seeds = range(int(args[0]), int(args[1])) if args else range(16)
    failure = explore(seeds, "".join(args[2:]), events)
    print(failure or f"{len(seeds)} histories hold: " + ", ".join(f"{name} {events[name]}" for name in EVENTS))
    if failure or args:
        return int(failure is not None)
    has_passed = all(events[name] for name in EVENTS)
    for mutant, (rule, seed) in MUTANTS.items():
        failure = explore(range(seed, seed + 100), mutant, Counter())
        print(f"T{rule:<3}{mutant:36}{failure or 'NOT DETECTED'}")
        has_passed = has_passed and failure is not None
    return int(not has_passed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
