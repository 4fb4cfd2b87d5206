"""Compares the space in use with the models' live data, and judges each "no space" error.

An extent is anything that takes space: an object, a file, a layer of an image. Its size is an upper bound. It counts
while a model has it, and for GRACE_TICKS more.
"""

import collections
import contextlib
import dataclasses
import time

KIB, MIB = 1 << 10, 1 << 20
DISK_SIZE = 96 * MIB
MAIN_POOLS = "default", "ec"
GRACE_TICKS = 40
DATABASES = 16 * MIB  # of all volumes
MARGIN = 3 * MIB  # usage is reported once a second, and clients write meanwhile

Sample = collections.namedtuple("Sample", "tick time fill free quota_left is_bloated")


@dataclasses.dataclass(eq=False)
class Extent:
    size: int


class Space:
    def __init__(self, soak):
        self.soak, self.monitor, self.journal = soak, soak.monitor, soak.journal
        self.clock, self.holds, self.last_needed, self.bloated_ticks = 0, [], {}, 0
        self.abandoned = []  # extents that may stay until their volume is deleted
        self.samples, self.refusals, self.fill = [], collections.deque(), 0

    def allocate(self, size):
        return self.keep(Extent(size))

    def keep(self, extent):
        self.last_needed[extent] = self.clock
        return extent

    @contextlib.contextmanager
    def held(self, extra=0):
        """The operator keeps dead data from being freed, or needs `extra` bytes for a copy."""
        self.holds.append(extent := self.allocate(extra))
        try:
            yield
        finally:
            self.holds.remove(extent)

    def refused(self, what, size, pool=None):
        """It is judged a few ticks later, when the disks have reported that moment."""
        self.journal.note(f"no space for {what}")
        self.refusals.append((self.monitor.ticks, what, size, pool))

    def justified(self):
        self.clock += not self.soak.nodes.absent() and not self.holds
        for extents in self.abandoned, *(subject.extents() for subject in list(self.soak.subjects)):
            self.last_needed.update(dict.fromkeys(extents, self.clock))
        return DATABASES + sum(extent.size for extent, last in self.last_needed.copy().items() if last + GRACE_TICKS > self.clock)

    def check(self):
        pools, justified = self.monitor.pools, self.justified()
        main = [pools[name] for name in MAIN_POOLS if name in pools and pools[name]["size_bytes"] and not pools[name]["quota_bytes"]]
        if not main:
            return
        stored = sum(pool["stored_bytes"] or 0 for pool in pools.values())
        disks = [osd["free_bytes"] for osd in self.monitor.osds if osd["free_bytes"] is not None and osd["up"]]
        self.fill = max(1 - pool["free_bytes"] / pool["size_bytes"] for pool in main)
        self.bloated_ticks = self.bloated_ticks + 1 if stored > justified else 0
        free = min(disks + [pool["free_bytes"] for pool in main])
        quota_left = {name: pool["quota_bytes"] - (pool["stored_bytes"] or 0) for name, pool in pools.items() if pool["quota_bytes"]}
        self.samples.append(Sample(self.monitor.ticks, time.monotonic(), self.fill, free, quota_left, self.bloated_ticks >= 15))
        self.journal.note(f"{self.fill:.0%} full; {stored // MIB} MiB stored, {justified // MIB} justified; "
                          f"free on the disks: {[size // MIB for size in disks]}")
        if self.bloated_ticks == 15:
            self.journal.finding(f"dead data is not freed: {stored // MIB} MiB are stored, and live or recently deleted data "
                                 f"explains at most {justified // MIB}")
        while self.refusals and self.refusals[0][0] + 4 <= self.monitor.ticks:
            self.judge(*self.refusals.popleft())

    def judge(self, tick, what, size, pool):
        around = [sample for sample in self.samples[-20:] if sample.tick >= tick - 6]
        if any(left <= size + MARGIN and pool in (name, None) for sample in around for name, left in sample.quota_left.items()):
            self.journal.count("explained errors", "pool quota")
        elif (free := min(sample.free for sample in around)) > size + MARGIN:
            self.journal.finding(f"no space, though every disk has {free // MIB} MiB free: {what}")
        elif all(sample.is_bloated for sample in around):
            self.journal.finding("clients get no space in a pool that is full of dead data", what)
        else:
            self.journal.count("explained errors", "full pool")

    def was_short_since(self, tick):
        """May the trash have given way? That takes five minutes with over four fifths in use."""
        relieved = self.samples[0].time
        for sample in self.samples:
            if sample.is_bloated or (sample.fill < 0.77 and not sample.quota_left):
                relieved = sample.time
            elif sample.tick >= tick and sample.time > relieved + 280:
                return True
        return False
