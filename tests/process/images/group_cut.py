"""A snapshot of a group of images is a cut: of writes that follow each other, it has all up to one, and none after that.

    group_cut.py SKERRY DEMO_JSON SNAPSHOTS

Each image is written through another node. A writer goes from image to image with blocks that are stamped with their
numbers, and begins a write when the one before is answered. So the highest stamp in a group of snapshots says what each of
the writer's blocks has to hold. Several writers do so at once, each with blocks of its own.
"""

import json
import socket
import struct
import subprocess
import sys
import threading
import time
from urllib.parse import urlparse

IMAGES = ("a", "b", "c")
WRITERS = 4
PLACES = 16 * len(IMAGES)  # of a writer, which goes round and round in them
BLOCK = 4096
OBJECT = 128 << 10
PATIENCE = 120  # seconds


class Wrong(Exception):
    """The cluster did something that it must not."""


class Disk:
    """An export, one request at a time."""

    def __init__(self, node, name):
        url = urlparse(node["nbd"])
        self.line = socket.create_connection((url.hostname, url.port), timeout=PATIENCE)
        self.line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.answers = self.line.makefile("rb")
        self.hear(18)
        self.line.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, len(name)) + name.encode())
        self.hear(10)

    def hear(self, size):
        data = self.answers.read(size)
        if len(data) != size:
            raise Wrong("the node has closed the connection")
        return data

    def request(self, kind, offset, data=b""):
        self.line.sendall(struct.pack(">IHHQQI", 0x25609513, 0, kind, 0, offset, BLOCK) + data)
        error = struct.unpack(">IIQ", self.hear(16))[1]
        if error != 0:
            raise Wrong(f"the node answers with error {error}")

    def read(self, offset):
        self.request(0, offset)
        return self.hear(BLOCK)

    def write(self, offset, data):
        self.request(1, offset, data)

    def close(self):
        self.answers.close()
        self.line.close()


def block_of(stamp):
    return struct.pack(">Q", stamp) * (BLOCK // 8)


def stamp_of(block):
    """Stamps begin with 1: a block that was never written has 0."""
    stamp = struct.unpack_from(">Q", block)[0]
    if block != block_of(stamp):
        raise Wrong(f"a block is torn that begins as write {stamp}")
    return stamp


class Writer(threading.Thread):
    def __init__(self, number, nodes):
        super().__init__(daemon=True)
        self.number = number
        self.disks = [Disk(node, image) for node, image in zip(nodes, IMAGES)]
        self.answered = 0
        self.goes_on = True

    def place_of(self, stamp):
        """Image and offset. Every other writer goes through the images backwards; the next block is in another object."""
        turn, image = divmod(stamp % PLACES, len(IMAGES))
        return -image if self.number % 2 else image, turn * OBJECT + self.number * BLOCK

    def run(self):
        while self.goes_on:
            image, offset = self.place_of(self.answered + 1)
            self.disks[image].write(offset, block_of(self.answered + 1))
            self.answered += 1

    def stamps_in(self, disks):
        return [stamp_of(disks[image].read(offset)) for image, offset in map(self.place_of, range(PLACES))]


def is_prefix(stamps):
    """Each place has the last write that went to it, of those up to the highest."""
    last = max(stamps)
    return stamps == [max(0, last - (last - place) % PLACES) for place in range(PLACES)]


class Group:
    def __init__(self, skerry, nodes):
        self.skerry, self.nodes, self.tries = skerry, nodes, 0
        for image in IMAGES:
            self.command("image", "create", image, "16M").check_returncode()
        self.writers = [Writer(number, nodes) for number in range(WRITERS)]

    def node(self):
        """They take turns."""
        return self.nodes[self.tries % len(self.nodes)]

    def command(self, *words):
        return subprocess.run([self.skerry, "--admin", self.node()["admin"], *words], capture_output=True, text=True,
                              timeout=PATIENCE)

    def answered(self):
        return [writer.answered for writer in self.writers]

    def let_write(self):
        """Until every writer has been to every image again."""
        end = time.monotonic() + PATIENCE
        for writer, before in zip(self.writers, self.answered()):
            while writer.answered <= before + len(IMAGES):
                if not writer.is_alive() or time.monotonic() > end:
                    raise Wrong(f"writer {writer.number} does not go on")
                time.sleep(0.005)

    def snapshot(self, images):
        """Their exports. A busy cluster may refuse; the next try has another name, as that one may be taken after all."""
        end = time.monotonic() + PATIENCE
        while True:
            self.tries += 1
            exports = [f"{image}@s{self.tries}" for image in images]
            done = self.command("snapshot", "create", *exports)
            if done.returncode == 0:
                return exports
            if "try again" not in done.stderr or time.monotonic() > end:
                raise Wrong(done.stderr)
            time.sleep(0.1)

    def stamps_in(self, exports):
        """Of each writer."""
        disks = [Disk(self.node(), export) for export in exports]
        found = [writer.stamps_in(disks) for writer in self.writers]
        for disk in disks:
            disk.close()
        return found


def take_together(group):
    group.let_write()
    before = group.answered()
    exports = group.snapshot(IMAGES)
    after = group.answered()
    found = group.stamps_in(exports)
    for stamps, low, high in zip(found, before, after):
        if not is_prefix(stamps):
            raise Wrong(f"{exports} are no cut: {stamps}")
        if not low <= max(stamps) <= high + 1:
            raise Wrong(f"{exports} end with write {max(stamps)}, and were taken between {low} and {high + 1}")
    return exports, found


def take_one_by_one(group):
    """The check has to notice what is no cut."""
    exports = []
    for image in IMAGES:
        group.let_write()
        exports += group.snapshot([image])
    if any(is_prefix(stamps) for stamps in group.stamps_in(exports)):
        raise Wrong(f"{exports} were taken one by one, and pass for a cut")


def main():
    with open(sys.argv[2], encoding="utf-8") as demo:
        group = Group(sys.argv[1], json.load(demo)["nodes"])
    for writer in group.writers:
        writer.start()
    take_one_by_one(group)
    taken = [take_together(group) for _ in range(int(sys.argv[3]))]
    group.let_write()
    for writer in group.writers:
        writer.goes_on = False
        writer.join()
    for exports, found in taken:
        if group.stamps_in(exports) != found:
            raise Wrong(f"{exports} have changed since they were taken")
    print(f"{len(taken)} snapshots of {len(IMAGES)} images are cuts through {sum(group.answered())} writes; "
          "those taken one by one are not")


if __name__ == "__main__":
    main()
