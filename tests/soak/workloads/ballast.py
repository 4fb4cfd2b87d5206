"""Cold images, files and objects that keep the cluster as full as the operator wants it."""

import contextlib
import threading
import time

from journal import Skip
from space import MAIN_POOLS, MIB
from workloads.buckets import Bucket
from workloads.images import Image
from workloads.volumes import Volume

LOW = 0.74
IMAGE_SIZE, OBJECT_SIZE = 4 * MIB, 2 * MIB


class Ballast:
    def __init__(self, soak):
        self.soak, self.dice, self.lock = soak, soak.dice("ballast"), threading.RLock()
        self.target, self.may_grow, self.is_full = LOW, True, False
        self.volume = Volume(soak, "ec", "ballast", size_limit=1 << 30, file_limit=1000).create()
        self.bucket = Bucket(soak, "default", "ballast").create()
        self.pieces = []  # each is a subject, with the name of a file or object in it

    @contextlib.contextmanager
    def steady(self):
        """Space that is added meanwhile is meant for something else."""
        before, self.may_grow = self.may_grow, False
        try:
            yield
        finally:
            self.may_grow = before

    def grow(self):
        subject, name = self.dice.choice((self.volume, self.bucket, None, None)), self.soak.name("key")
        if subject not in self.soak.subjects:
            subject = Image(self.soak, self.dice.choice((*MAIN_POOLS, "ec")), "ballast", size=IMAGE_SIZE).create()
        self.is_full = True
        with contextlib.suppress(Skip), subject.use():
            subject.move()
            if subject is self.bucket:
                subject.put(name, OBJECT_SIZE)
            elif subject is self.volume:
                if not subject.make(name):
                    return
                if not subject.write(name, 0, subject.payload(MIB)):
                    subject.remove(name)
                    return
            elif not all(subject.change("write", at, subject.payload(MIB)) for at in range(0, IMAGE_SIZE, MIB)):
                name = None  # it has holes
                subject.layer.size = len(subject.data.rstrip(b"\0"))
            subject.disconnect()
            self.pieces.append((subject, name))
            self.is_full = name is None

    def shed(self, size):
        """Deletes about so much, and does not put it back. Returns whether there was anything to delete."""
        with self.lock:
            self.target, had_some = 0.70, bool(self.pieces)
            while size > 0 and self.pieces:
                size -= self.shrink()
            return had_some

    def make_room(self):
        """Freed space takes seconds to show, so this deletes by an estimate."""
        self.target = 0.70
        with self.steady():
            for tick in range(30):
                if (excess := self.soak.space.fill - 0.76) < 0.03:
                    break
                if tick % 12 == 0:
                    self.shed(excess * self.soak.monitor.pools["default"]["size_bytes"])
                self.soak.monitor.sleep(1)

    def shrink(self):
        subject, name = self.pieces.pop(self.dice.randrange(len(self.pieces)))
        with contextlib.suppress(Skip), subject.use():
            subject.move()
            if isinstance(subject, Image):
                subject.verify()
                subject.delete()
                return IMAGE_SIZE
            subject.read(name)
            subject.remove(name)
        return OBJECT_SIZE if subject is self.bucket else MIB

    def overwrite(self):
        """Works however full the disks are, as these blocks are allocated and no snapshot shares them."""
        if images := [subject for subject, name in self.pieces if isinstance(subject, Image) and name]:
            with self.dice.choice(images).use() as image:
                image.move()
                offset = self.dice.randrange(0, IMAGE_SIZE - 16384, 4096)
                assert image.change("write", offset, image.payload(16384)), f"no space to overwrite {image.name} in pool {image.pool}"
                image.disconnect()

    def step(self):
        self.soak.monitor.sleep(1)
        with self.lock:
            lack = self.target - self.soak.space.fill
            if lack > 0 and self.may_grow and not (self.is_full and self.dice.random() < 0.6):
                for _ in range(4 if self.soak.space.fill < 0.6 else 1):
                    self.grow()
            elif lack < -0.07 and self.pieces and self.may_grow:
                self.shrink()
                time.sleep(1)
            else:
                self.overwrite()
