"""Snapshots are deleted just before a crash, and while its PGs recover. By chance, merges are too short to meet either."""

import contextlib

from actions import active, cluster_action
from actions.hardware import hosts_without_frail, lose_disk
from actions.images import drop_snapshots
from journal import Skip
from space import KIB, MAIN_POOLS
from workloads.images import Image, Snapshot


class Merges:
    """An image of each main pool gets two snapshots, with data above each."""

    def __init__(self, soak, dice):
        self.soak, self.met = soak, []
        self.images = list({image.pool: image for image in active(soak, Image) if image.pool in MAIN_POOLS}.values())
        dice.shuffle(self.images)
        for image in self.images:
            with image.use():
                drop_snapshots(image, 0)
                for _ in range(2):
                    soak.admin("POST", "snapshots", {"name": (name := soak.name("s")), "images": [image.name], "exist_ok": True})
                    image.snapshots[name] = Snapshot(bytes(image.data), soak.space.allocate(image.layer.size))
                    image.change("write", 4 * KIB, image.payload(400 * KIB))

    def start(self):
        for image in self.images:
            with contextlib.suppress(Skip), image.use():
                drop_snapshots(image, max(len(image.snapshots) - 1, 0))
        self.met.append(any(job["kind"] == "merge" for job in self.soak.admin.get("jobs")))

    def verify(self):
        self.soak.advice.settle()
        for image in self.images:
            with contextlib.suppress(Skip), image.use():
                image.verify()
        if not all(self.met):
            raise Skip("the merges had ended already")


@cluster_action()
def merge_in_crash(soak, dice):
    merges = Merges(soak, dice)
    with soak.weather.outage(hosts_without_frail(soak, dice), merges.start):
        pass
    merges.start()
    merges.verify()


@cluster_action()
def merge_in_rebuild(soak, dice):
    merges = Merges(soak, dice)
    lose_disk(soak, dice, merges.start)
    merges.verify()
