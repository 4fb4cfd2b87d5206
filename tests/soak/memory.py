"""Gives the disks a small memory budget, reads cold data, and counts the look-ups that miss."""

import contextlib
import time

from admin import BROKEN
from journal import Skip
from workloads.images import Image

BUDGETS = ("auto", "256K", "64K")
OBJECT_SIZE = 128 * 1024


class Memory:
    def __init__(self, soak):
        self.soak, self.dice, self.samples = soak, soak.dice("memory"), {}
        self.budget = soak.options.memory or BUDGETS[soak.options.seed % len(BUDGETS)]

    def set_up(self):
        if self.budget != "auto":
            self.soak.admin("PATCH", "settings/disk.memory", {"value": self.budget})
            self.soak.advice.intended.add("DISK_MEMORY_LOW")

    def sample(self):
        """The counters end with their process."""
        time.sleep(3)
        for node in self.soak.nodes.running():
            with contextlib.suppress(*BROKEN):
                pid = self.soak.nodes.pids.get(node)
                status, osds = self.soak.admin.send(node, "GET", "osds")
                self.samples.update({(pid, osd["id"]): osd["index"] for osd in osds if status == 200 and osd.get("index")})

    def read_cold(self):
        """The other workloads keep to a few objects, which stay in memory under any budget."""
        time.sleep(0.05)
        images = [subject for subject, name in list(self.soak.ballast.pieces) if isinstance(subject, Image) and name]
        if images and not self.soak.clients_pause:
            with contextlib.suppress(Skip), self.dice.choice(images).use() as image:
                image.move()
                for offset in range(self.dice.randrange(0, OBJECT_SIZE, 4096), len(image.data), OBJECT_SIZE):
                    image.read(offset, 4096)
                image.disconnect()

    def report(self):
        hits, misses = (sum(index[key] for index in list(self.samples.values())) for key in ("hits", "misses"))
        return f"disk.memory {self.budget}: {misses / max(hits + misses, 1):.0%} of {hits + misses} look-ups missed"
