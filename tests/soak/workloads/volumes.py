"""File systems, over NFSv3 and NFSv4.2 in turn. The model is their files' bytes and labels, their snapshots and their quotas."""

import collections
import math
import time

from space import KIB, MIB
from workloads import NoSpace, Subject, agree
from workloads.images import CLIENT
from workloads.nfs_clients import STALE, Nfs3, Nfs4, Status

BLOCK, FILE_MAX, WRITE_MAX = 4 * KIB, 512 * KIB, 200 * KIB

File = collections.namedtuple("File", "data extent label", defaults=[None])


def written_bytes(data):
    return BLOCK * sum(data.count(0, at, at + BLOCK) < BLOCK for at in range(0, len(data) - BLOCK, BLOCK))


class Volume(Subject):
    def __init__(self, soak, pool, role, size_limit=MIB, file_limit=7):
        super().__init__(soak, "volume", pool, role)
        self.files, self.snapshots, self.shared = {}, {}, {}  # `shared` has an extent for each snapshot and origin
        self.size_limit, self.file_limit = size_limit, file_limit
        self.clients, self.mounted = [Nfs3(self), Nfs4(self)], None
        self.client, self.writing_since, self.has_lost_open = self.clients[0], None, False
        self.written_at = dict.fromkeys(self.clients, time.monotonic())

    @property
    def path(self):
        return f"volumes/{self.name}"

    @property
    def root(self):
        self.mounted = self.mounted or self.clients[0].mount(self.name)
        return self.mounted

    def create(self):
        self.admin("POST", "volumes", {"name": self.name, "pool": self.pool, **self.limits()})
        return self.export()

    def limits(self):
        return {"size_bytes": self.size_limit, "max_files": self.file_limit}

    def export(self):
        self.admin("POST", "exports", {"volume": self.name, "network": CLIENT, "squash": "none", "any_port": True})
        self.soak.await_propagation()
        return self.enlist()

    def delete(self):
        self.admin("POST", f"{self.path}/delete", {"any_order": True})
        self.retire()

    def extents(self):
        return [file.extent for file in list(self.files.values())] + list(self.shared.values())

    def disconnect(self):
        for client in self.clients:
            client.close()

    def used_at_most(self):
        return BLOCK + sum(math.ceil(len(file.data) / BLOCK) * BLOCK + 2 * len(file.label or b"") for file in self.files.values())

    def refused(self, what, size, is_at_quota=False):
        if is_at_quota or self.used_at_most() + size + 2 * BLOCK > self.size_limit:
            self.soak.journal.count("explained errors", "volume quota")
        else:
            self.no_space(what, size)

    def done(self, what):
        self.soak.journal.count(self.client.protocol, what)

    def handle(self, name):
        return self.client.lookup(self.root, name)

    def store(self, name, data):
        extent = self.files[name].extent
        extent.size = max(extent.size, len(data))
        self.files[name] = self.files[name]._replace(data=data)

    def make(self, name):
        is_at_quota = len(self.files) + 1 >= self.file_limit
        try:
            self.client.create(self.root, name)
        except NoSpace:
            self.refused("create", 0, is_at_quota)
            return False
        assert not is_at_quota, f"{self.name} exceeds its limit of {self.file_limit} files"
        self.files[name] = File(b"", self.soak.space.allocate(0))
        self.done("create")
        return True

    def explains_disconnect(self):
        """A new owner cannot tell whether a connection's next WRITE is a late duplicate, so it has to be sent again."""
        return super().explains_disconnect() or (self.writing_since and self.soak.nodes.owners_changed(self.writing_since))

    def send_write(self, send, name, *arguments):
        self.writing_since, begin = self.written_at[self.client], time.monotonic()
        try:
            send(self.handle(name), *arguments)
            self.written_at[self.client] = begin
        finally:
            self.writing_since = None

    def write(self, name, offset, data):
        old = self.files[name].data
        new = old[:offset].ljust(offset, b"\0") + data + old[offset + len(data):]
        self.soak.journal.note(f"{self.name}: write to {name} at {offset}")
        try:
            self.send_write(self.client.write, name, data, offset)
        except NoSpace:
            self.refused("write", len(data))
            found = self.client.read(self.handle(name))
            size = min(max(len(found), len(old)), len(new))
            agree(f"{self.name}/{name} after a refused write", found, old.ljust(size, b"\0"), new[:size])
            self.store(name, found)
            return False
        self.store(name, new)
        if len(new) > len(old) + BLOCK and self.used_at_most() > self.size_limit:
            used = sum(written_bytes(file.data) for file in self.files.values())
            assert used <= self.size_limit, f"{self.name} has grown to {used} bytes under a quota of {self.size_limit}"
        self.done("write")
        return True

    def write_somewhere(self, name):
        size = self.dice.choice((100, BLOCK, 5000, 64 * KIB, WRITE_MAX, WRITE_MAX))
        offset = self.dice.choice((0, len(self.files[name].data), self.dice.randrange(FILE_MAX)))
        self.write(name, min(offset, FILE_MAX - size), self.payload(size))

    def resize(self, name):
        self.truncate(name, self.dice.choice((0, 3000, self.dice.randrange(FILE_MAX))))

    def truncate(self, name, size):
        old = self.files[name].data
        self.soak.journal.note(f"{self.name}: truncate {name} from {len(old)} to {size}")
        try:
            self.client.cut(self.handle(name), size)
        except NoSpace:
            if size <= len(old) and not self.shared:
                raise
            self.refused("truncate", 0)
            return
        self.store(name, old[:size].ljust(size, b"\0"))
        self.done("truncate")

    def some_range(self):
        offset = self.dice.randrange(FILE_MAX)
        return offset, self.dice.randrange(FILE_MAX - offset) + 1

    def allocate(self, name):
        self.client, (offset, size) = self.clients[1], self.some_range()
        self.soak.journal.note(f"{self.name}: allocate {size} bytes of {name} at {offset}")
        try:
            self.client.allocate(self.handle(name), offset, size)
        except NoSpace:
            self.refused("allocate", offset + size)
            return
        self.store(name, self.files[name].data.ljust(offset + size, b"\0"))
        self.done("allocate")

    def punch(self, name):
        self.client, (offset, size), old = self.clients[1], self.some_range(), self.files[name].data
        new = old[:offset] + bytes(len(old[offset:offset + size])) + old[offset + size:]
        self.soak.journal.note(f"{self.name}: punch {size} bytes of {name} at {offset}")
        try:
            self.send_write(self.client.punch, name, offset, size)
        except NoSpace:
            self.no_space("punch", 2 * BLOCK)
            found = self.client.read(self.handle(name))
            agree(f"{self.name}/{name} after a refused punch", found, old, new)
            new = found
        self.store(name, new)
        if offset < len(new):
            hole = new[offset:self.client.next_data(self.handle(name), offset)]
            assert not any(hole), f"{self.name}/{name} has data in the hole at {offset}"
        self.done("punch")

    def relabel(self, name):
        self.client, file = self.clients[1], self.files[name]
        label = None if file.label and self.dice.random() < 0.3 else self.payload(self.dice.choice((10, BLOCK)))
        try:
            self.client.set_label(self.handle(name), label)
        except NoSpace:
            self.refused("extended attribute", BLOCK)
            return
        self.files[name] = file._replace(label=label)
        self.done("extended attribute")

    def rename(self, name):
        self.soak.journal.note(f"{self.name}: rename {name} to {(to := self.some_name())}")
        try:
            self.client.rename(self.root, name, to)
        except NoSpace:
            self.no_space("rename")
            return
        self.files[to] = self.files.pop(name)
        self.done("rename")

    def remove(self, name):
        self.client.remove(self.root, name)
        del self.files[name]
        self.done("remove")

    def remove_while_open(self, name):
        """An open that is a moment old is lost when the volume's database is closed, as for lack of space. That is rare."""
        holder, file, data, begin = self.clients[1], self.handle(name), self.files[name].data, time.monotonic()
        stateid = holder.open_file(self.root, name)
        self.remove(name)
        try:
            agree(f"{self.name}/{name} after its removal", holder.read(file), data)
            self.done("read of a removed file")
            self.has_lost_open = False
        except Status as error:
            assert error.status == STALE and (self.soak.nodes.owners_changed(begin) or not self.has_lost_open), error
            self.has_lost_open = True
        holder.close_file(file, stateid)

    def read(self, name):
        agree(f"{self.name}/{name}", self.client.read(self.handle(name)), self.files[name].data)
        self.done("read")

    def verify_folder(self, what, folder, files):
        names = self.clients[0].names(folder)
        assert names == set(files), f"{what} lists {sorted(names)} instead of {sorted(files)}"
        for name, file in files.items():
            handle = self.client.lookup(folder, name)
            agree(f"{what}/{name}", self.client.read(handle), file.data)
            assert self.clients[1].label(handle) == file.label, f"{what}/{name} has a wrong extended attribute"

    def verify(self):
        self.verify_folder(self.name, self.root, self.files)
        for name, files in self.snapshots.items():
            self.verify_folder(f"{self.name}@{name}", self.client.lookup(self.handle(".snapshot"), name), files)
            self.done("snapshot read")

    def some_name(self):
        return f"file{self.dice.randrange(8)}"

    def step(self):
        self.client, name = self.dice.choice(self.clients), self.some_name()
        weights = {self.write_somewhere: 12, self.read: 8, self.resize: 2, self.rename: 1, self.remove: 0.5,
                   self.remove_while_open: 0.5, self.punch: 2, self.allocate: 1, self.relabel: 2}
        (step,) = self.dice.choices(list(weights), weights.values())
        step = step if name in self.files else self.make
        self.soak.journal.note(f"{self.name}: {step.__name__} {name}")
        step(name)
        if self.dice.random() < 0.02:
            self.verify()
