"""Makes trees of files over NFSv3, and describes trees, there or on a local disk, so that they can be compared."""

import hashlib
import os
import stat
import struct

from nfs4_client import GETXATTR, LISTXATTRS, PUTFH, SETXATTR, Session, words
from nfs_load import CREATE, GUARDED, LOOKUP, MKDIR, NFS, READ, REMOVE, SETATTR, Call, Client, opaque

GETATTR, READLINK, SYMLINK, MKNOD, RMDIR, LINK, READDIRPLUS = 1, 5, 10, 11, 13, 15, 17
FILE, DIRECTORY, BLOCK, CHARACTER, SYMBOLIC, SOCKET, FIFO = range(1, 8)
LOCAL_TYPES = {stat.S_IFREG: FILE, stat.S_IFDIR: DIRECTORY, stat.S_IFBLK: BLOCK, stat.S_IFCHR: CHARACTER,
               stat.S_IFLNK: SYMBOLIC, stat.S_IFSOCK: SOCKET, stat.S_IFIFO: FIFO}
MIB, NO_ATTRIBUTES = 1 << 20, bytes(24)
READ_MAX = 8 * MIB  # of a larger file, only the first and the last MiB are compared


def offsets_to_read(size):
    return range(0, size, MIB) if size <= READ_MAX else (0, size - MIB)


def attributes_of(reply):
    keys = ("type", "mode", "links", "uid", "gid", "size", "used", "major", "minor", "fsid", "inode")
    found = dict(zip(keys, struct.unpack(">5I2Q2I2Q", reply.take(60))))
    for key in "atime", "mtime", "ctime":
        found[key] = reply.u32() * 10**9 + reply.u32()
    return found


def comparable(rows):
    """`rows` has (path, attributes, contents). Hard links show as the first path of the same inode."""
    first, tree = {}, {}
    for path, found, contents in sorted(rows, key=lambda row: row[0]):
        tree[path] = {key: found[key] for key in ("type", "mode", "uid", "gid", "mtime", "major", "minor")} | {
            "contents": contents, "same_as": first.setdefault(found["inode"], path),
            "size": found["size"] if found["type"] == FILE else None}
    return tree


class Volume:
    """Paths are bytes, from the volume's root."""

    def __init__(self, site, name):
        self.client = Client([site.node["nfs"]["port"]])
        self.root, self.session = self.client.mount(name), None

    def call(self, procedure, arguments):
        return self.client.call(NFS, procedure, arguments)

    def handle(self, path):
        handle = self.root
        for name in filter(None, path.split(b"/")):
            handle = self.call(LOOKUP, opaque(handle) + opaque(name)).opaque()
        return handle

    def place(self, path):
        parent, _, name = path.rpartition(b"/")
        return opaque(self.handle(parent)) + opaque(name)

    def has(self, path):
        return self.client.do(Call(NFS, LOOKUP, self.place(path)), (0, 2)).data[24:28] == bytes(4)

    def stat(self, path):
        return attributes_of(self.call(GETATTR, opaque(self.handle(path))))

    def change(self, path, mode, uid=0, gid=0, time=1_000_000_000):
        handle = opaque(self.handle(path))
        self.call(SETATTR, handle + struct.pack(">9I", 0, 1, uid, 1, gid, 0, 0, 0, 0))
        self.call(SETATTR, handle + struct.pack(">12I", 1, mode, 0, 0, 0, 2, time - 7, 5, 2, time, 123456789, 0))

    def mkdir(self, path):
        self.call(MKDIR, self.place(path) + NO_ATTRIBUTES)
        self.change(path, 0o755)

    def create(self, path, *pieces):
        """Each piece is (offset, data). Returns the handle."""
        reply = self.call(CREATE, self.place(path) + GUARDED + struct.pack(">7I", 1, 0o644, 0, 0, 0, 0, 0))
        reply.u32()
        handle = reply.opaque()
        for offset, data in pieces:
            for at in range(0, len(data), MIB):
                self.client.write(handle, data[at:at + MIB], offset + at)
        return handle

    def symlink(self, path, target):
        self.call(SYMLINK, self.place(path) + NO_ATTRIBUTES + opaque(target))

    def mknod(self, path, kind, *numbers):
        self.call(MKNOD, self.place(path) + struct.pack(f">I24x{len(numbers)}I", kind, *numbers))

    def link(self, path, new):
        self.call(LINK, opaque(self.handle(path)) + self.place(new))

    def call_4_2(self, handle, operation):
        self.session = self.session or Session(self.client, minor_version=2)
        reply = self.client.do(self.session.call(self.session.sequence(0), words(PUTFH) + opaque(handle), operation))
        reply.take(8 + 44 + 8 + 8)  # tag and count, SEQUENCE, PUTFH, opcode and status
        return reply

    def set_xattr(self, path, name, value):
        self.call_4_2(self.handle(path), words(SETXATTR, 0) + opaque(name) + opaque(value))

    def xattrs(self, path):
        handle, found, cookie, is_end = self.handle(path), {}, bytes(8), False
        while not is_end:
            reply = self.call_4_2(handle, words(LISTXATTRS) + cookie + words(1 << 16))
            cookie = reply.take(8)
            for name in [reply.opaque() for _ in range(reply.u32())]:
                found[name] = self.call_4_2(handle, words(GETXATTR) + opaque(name)).opaque()
            is_end = reply.u32()
        return found

    def remove(self, path):
        self.call(RMDIR if self.stat(path)["type"] == DIRECTORY else REMOVE, self.place(path))

    def entries(self, handle):
        """Yields (name, attributes, handle)."""
        cookie, is_end = 0, False
        while not is_end:
            reply = self.call(READDIRPLUS, opaque(handle) + struct.pack(">QQII", cookie, 0, 1 << 16, 1 << 16))
            reply.attributes()
            reply.take(8)
            while reply.u32():
                _, name, cookie, _ = reply.u64(), reply.opaque(), reply.u64(), reply.u32()
                found, _, child = attributes_of(reply), reply.u32(), reply.opaque()
                if name not in (b".", b".."):
                    yield name, found, child
            is_end = reply.u32()

    def names(self, path=b""):
        return {name for name, _, _ in self.entries(self.handle(path))}

    def contents(self, handle, found):
        if found["type"] == SYMBOLIC:
            reply = self.call(READLINK, opaque(handle))
            reply.attributes()
            return reply.opaque()
        digest = hashlib.sha256()
        for offset in offsets_to_read(found["size"] if found["type"] == FILE else 0):
            reply = self.call(READ, opaque(handle) + struct.pack(">QI", offset, MIB))
            reply.attributes()
            reply.take(8)
            digest.update(reply.opaque())
        return digest.digest()

    def tree(self, top):
        rows, pending = [], [(b"", self.stat(top), self.handle(top))]
        while pending:
            path, found, handle = pending.pop()
            rows.append((path, found, self.contents(handle, found)))
            if found["type"] == DIRECTORY:
                pending += [(path + b"/" + name, *rest) for name, *rest in self.entries(handle)]
        return comparable(rows)


def local_rows(path, name, parent):
    """Uses descriptors, as a path may be longer than PATH_MAX."""
    st = os.stat(name, dir_fd=parent, follow_symlinks=False)
    kind, digest = LOCAL_TYPES[stat.S_IFMT(st.st_mode)], hashlib.sha256()
    if kind in (FILE, DIRECTORY):
        fd = os.open(name, os.O_RDONLY, dir_fd=parent)
        for offset in offsets_to_read(st.st_size if kind == FILE else 0):
            digest.update(os.pread(fd, MIB, offset))
        for child in map(os.fsencode, os.listdir(fd) if kind == DIRECTORY else []):
            yield from local_rows(path + b"/" + child, child, fd)
        os.close(fd)
    found = {"type": kind, "mode": stat.S_IMODE(st.st_mode), "uid": st.st_uid, "gid": st.st_gid, "mtime": st.st_mtime_ns,
             "major": os.major(st.st_rdev), "minor": os.minor(st.st_rdev), "inode": st.st_ino, "size": st.st_size}
    yield path, found, os.readlink(name, dir_fd=parent) if kind == SYMBOLIC else digest.digest()


def local_tree(top):
    return comparable(local_rows(b"", os.fsencode(top), None))


def assert_same(tree, expected):
    differing = [path for path in sorted(tree.keys() | expected.keys()) if tree.get(path) != expected.get(path)]
    assert not differing, [(path[-80:], tree.get(path), expected.get(path)) for path in differing[:3]]
