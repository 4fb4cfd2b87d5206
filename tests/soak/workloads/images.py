"""Images over NBD and NVMe/TCP. The model is their bytes, and those of their snapshots."""

import collections
import contextlib

import nvme_host
from admin import Refused
from journal import Skip
from space import KIB, MIB
from workloads import SECTOR, NoSpace, Subject, agree
from workloads.block_clients import NbdDisk, NvmeDisk

CLIENT = "10.77.0.100"
NVME_HOST = {"host": nvme_host.HOST, "from": CLIENT}

Snapshot = collections.namedtuple("Snapshot", "data layer")


class Image(Subject):
    def __init__(self, soak, pool, role, protocol="nbd", size=MIB):
        super().__init__(soak, "image", pool, role)
        self.protocol, self.data, self.snapshots = protocol, bytearray(size), {}
        self.layer, self.inherited = soak.space.allocate(size), []
        self.disk, self.subsystem, self.opened_in_fault = None, None, False
        self.history = None  # a list collects each new state
        self.trashed_at = None
        self.trimmed = set()  # offsets of sectors that were not written since

    @property
    def path(self):
        return f"images/{self.name}"

    def create(self):
        self.admin("POST", "images", {"name": self.name, "size_bytes": len(self.data), "pool": self.pool})
        return self.enlist()

    def delete(self):
        self.disconnect()
        self.admin("POST", f"{self.path}/delete", {"any_order": True, "now": True})
        self.retire()

    def extents(self):
        return [self.layer, *self.inherited, *(snapshot.layer for snapshot in list(self.snapshots.values()))]

    def disconnect(self):
        if self.disk:
            self.disk.close()
        self.disk = None

    def release(self):
        """Leaves the image unused, and open to the NBD client."""
        self.disconnect()
        if self.subsystem:
            self.admin("POST", f"{self.path}/detach", {"all": True})
            self.admin("DELETE", f"{self.path}/close")
            self.admin("POST", f"{self.path}/admit", {"all": True})  # the NVMe host took over from an NBD host
        self.subsystem = None

    def explains_disconnect(self):
        """A gateway that cannot reach the leader opens images by an old map, and closes NVMe paths."""
        lost_leader = self.protocol == "nvme" and self.soak.nodes.disturbed()
        return super().explains_disconnect() or self.opened_in_fault or lost_leader

    def open(self, export, size):
        try:
            disk = (NvmeDisk if self.protocol == "nvme" else NbdDisk)(self.address, export)
        finally:
            self.opened_in_fault = self.soak.nodes.disturbed()
        if disk.size != size:
            raise ConnectionRefusedError(f"its size is {disk.size} instead of {size}")
        return disk

    def io(self, command, offset, argument):
        def send():
            self.disk = self.disk or self.open(self.subsystem or self.name, len(self.data))
            result = getattr(self.disk, command)(offset, argument)
            self.opened_in_fault &= command == "read"
            return result

        if self.protocol == "nvme" and not self.subsystem:
            self.subsystem = self.admin("POST", f"{self.path}/attach", {**NVME_HOST, "exclusive": True})["nvme"]["nqn"]
        return self.request(f"{self.protocol} {command} {offset}+{argument if command == 'read' else len(argument)}", send)

    def read(self, offset, size, *alternatives):
        found = self.io("read", offset, size)
        agree(f"{self.name} at {offset}", found, self.data[offset:offset + size], *alternatives)
        self.soak.journal.count(self.protocol, "read")
        return found

    def change(self, command, offset, data):
        """Returns whether it was accepted. A trim or a refused write may change any of its sectors."""
        try:
            self.io(command, offset, data)
            self.soak.journal.count(self.protocol, command)
            is_accepted = True
        except NoSpace:
            self.no_space(command, len(data))
            is_accepted = False
        sectors = range(offset, offset + len(data), SECTOR)
        if command == "trim":
            self.trimmed.update(sectors)
            offset, data = self.trimmed_blocks(offset, offset + len(data))
        elif is_accepted:
            self.trimmed.difference_update(sectors)
        self.data[offset:offset + len(data)] = data if is_accepted and command != "trim" else self.read(offset, len(data), data)
        if self.history is not None:
            self.history.append(bytes(self.data))
        return is_accepted

    def trimmed_blocks(self, start, end):
        """A trim may complete an earlier one in its first or last block. Returns the blocks' offset, and their bytes if it does."""
        sectors = range(start - start % (4 * KIB), min(end + -end % (4 * KIB), len(self.data)), SECTOR)
        return sectors.start, b"".join(bytes(SECTOR) if at in self.trimmed else self.data[at:at + SECTOR] for at in sectors)

    def read_snapshot(self, name, *allowed):
        def send():
            with contextlib.closing(self.open(export, len(allowed[0]))) as disk:
                if self.protocol == "nvme":
                    disk.controller.promoted()
                return disk.read(0, disk.size)

        export = snapshot = f"{self.name}@{name}"
        if self.protocol == "nvme":
            export = self.admin("POST", f"snapshots/{snapshot}/attach", NVME_HOST)["nvme"]["nqn"]
        agree(snapshot, found := self.request(f"{self.protocol} read @{name}", send), *allowed)
        if self.protocol == "nvme":
            self.admin("POST", f"snapshots/{snapshot}/detach", {"all": True})
        self.soak.journal.count(self.protocol, "snapshot read")
        return bytes(found)

    def verify(self):
        self.read(0, len(self.data))
        for name, snapshot in self.snapshots.items():
            self.read_snapshot(name, snapshot.data)

    def step(self):
        size = self.dice.choice((SECTOR, 4 * KIB, 4 * KIB, 5 * KIB, 32 * KIB, 96 * KIB, 260 * KIB))
        offset = self.dice.randrange(0, len(self.data) - size + 1, self.dice.choice((SECTOR, 4 * KIB, 4 * KIB)))
        (command,) = self.dice.choices(("read", "write", "burst", "zero", "trim", "verify"), (40, 37, 8, 6, 6, 1))
        if command == "verify":
            self.verify()
        elif command == "read":
            self.read(offset, size)
        else:
            self.change(command, offset, self.payload(size) if command in ("write", "burst") else bytes(size))

    def leave_trash(self, method, suffix="", body=None):
        try:
            self.admin(method, f"trash/{self.name}{suffix}", body)
        except Refused as refusal:
            if refusal.status != 404 or not self.soak.space.was_short_since(self.trashed_at):
                raise
            self.soak.journal.count("explained errors", "trash gave way")
            self.retire()
            raise Skip(f"{self.name} has given way") from None

    def purge(self):
        self.leave_trash("DELETE")
        self.retire()


def purge_trash(soak):
    trashed = [image for image in soak.subjects if image.role == "trash"]
    for image in trashed:
        with contextlib.suppress(Skip), image.use():
            if image.role == "trash":
                image.purge()
    return bool(trashed)
