#!/usr/bin/env python3
"""A volume with something of everything, over NFS, and a listing of all that a client sees of it.

    stored_files.py fill-little|fill|more|show VOLUME PORT

`fill` makes it in an empty volume; `more` changes it here and there; `show` prints a line for each name: its cookie, its
handle, its attributes, and its bytes or what its link says. Two programs that hold the same volume show the same.
"""
import hashlib
import struct
import sys

import nfs_names
from nfs_load import CREATE, GUARDED, LOOKUP, MKDIR, NFS, READ, REMOVE, RENAME, SETATTR, Client, opaque

READLINK, SYMLINK, MKNOD, LINK, READDIRPLUS = 5, 10, 11, 15, 17
FILE, FOLDER, BLOCK, CHAR, SYMBOLIC, SOCKET, FIFO = range(1, 8)
PIECE = 1 << 20

NAMES = [b"a", b"-rf", b"...", b".hidden", b" ", b"two words", b"line\nfeed", b"tab\t'quote\" \\ $(x) `y`", b"%s%n%2F", b"\x01\x7f",
         "Überfluß".encode(), "雪だるま☃".encode(), "e\u0301".encode(), "\u00e9".encode(), b"no UTF-8 \xff\xfe\x80", b"n" * 255]
SIZES = [0, 1, 511, 4095, 4096, 4097, 131071, 131072, 131073]


def data_of(name, size):
    """Each 4 KiB say which they are: what is misplaced shows, and all takes little room when compressed."""
    return b"".join((b"%s %d " % (name, i) * 1025)[:4096] for i in range(size // 4096 + 1))[:size]


def attributes(mode=None, uid=None, gid=None, size=None, atime=None, mtime=None):
    """A sattr3; times in nanoseconds."""
    def one(form, value):
        return struct.pack(">I", 0) if value is None else struct.pack(">I" + form, 1, value)

    def time(value):
        return struct.pack(">I", 0) if value is None else struct.pack(">3I", 2, *divmod(value, 10**9))

    return one("I", mode) + one("I", uid) + one("I", gid) + one("Q", size) + time(atime) + time(mtime)


class Volume:
    def __init__(self, name, port):
        self.name, self.port = name, port
        self.client = Client([port])
        self.root = self.client.mount(name)

    def call(self, procedure, *arguments):
        return self.client.call(NFS, procedure, b"".join(arguments))

    def make(self, procedure, folder, name, *how):
        reply = self.call(procedure, opaque(folder), opaque(name), *how)
        reply.u32()
        return reply.opaque()

    def file(self, folder, name, data=b"", **set_to):
        file = self.make(CREATE, folder, name, GUARDED, attributes(mode=0o644))
        self.write(file, data)
        if set_to:
            self.set(file, **set_to)
        return file

    def folder(self, parent, name, **set_to):
        return self.make(MKDIR, parent, name, attributes(**set_to))

    def set(self, file, **to):
        self.call(SETATTR, opaque(file), attributes(**to), struct.pack(">I", 0))

    def write(self, file, data, offset=0):
        for at in range(0, len(data), PIECE):
            self.client.write(file, data[at:at + PIECE], offset + at)

    def find(self, *path):
        file = self.root
        for name in path:
            file = self.call(LOOKUP, opaque(file), opaque(name)).opaque()
        return file

    def link(self, file, folder, name):
        self.call(LINK, opaque(file), opaque(folder), opaque(name))

    def entries(self, folder):
        """(name, cookie, handle, the 84 bytes of its attributes) of each, in the order of the server."""
        cookie, verifier, is_end = 0, bytes(8), False
        while not is_end:
            reply = self.call(READDIRPLUS, opaque(folder), struct.pack(">Q", cookie), verifier, struct.pack(">2I", 65536, 262144))
            reply.attributes()
            verifier = reply.take(8)
            while reply.u32():
                reply.u64()
                name, cookie = reply.opaque(), reply.u64()
                attr = reply.take(84) if reply.u32() else None
                handle = reply.opaque() if reply.u32() else None
                if name not in (b".", b".."):
                    yield name, cookie, handle, attr
            is_end = reply.u32()

    def hash(self, file, size):
        digest, at = hashlib.md5(), 0
        while at < size:
            reply = self.call(READ, opaque(file), struct.pack(">QI", at, PIECE))
            reply.attributes()
            reply.take(8)
            data = reply.opaque()
            digest.update(data)
            at += len(data)
        return digest.hexdigest()

    def text(self, link):
        reply = self.call(READLINK, opaque(link))
        reply.attributes()
        return reply.opaque()


def fill(v, largest, many):
    names = v.folder(v.root, b"names", mode=0o1777)
    for name in NAMES:
        v.file(names, name, name)
    sizes = v.folder(v.root, b"sizes", mode=0o2750, uid=1000, gid=100)
    for size in SIZES:
        v.file(sizes, b"%d" % size, data_of(b"%d" % size, size))
    v.file(sizes, b"largest", data_of(b"largest", largest))

    holes = v.folder(v.root, b"holes")
    sparse = v.file(holes, b"sparse", data_of(b"begin", 5000), size=200 << 20)
    v.write(sparse, data_of(b"middle", 70000), (100 << 20) + 123)
    v.write(v.file(holes, b"behind the end"), b"end", 1 << 20)
    cut = v.file(holes, b"cut and grown", data_of(b"cut", 300000), size=1000)
    v.set(cut, size=250000)
    v.set(v.file(holes, b"as large as they get"), size=16 << 40)  # its bytes are not read

    kinds = v.folder(v.root, b"kinds", mode=0o755)
    for name, text in [(b"short", b"a"), (b"long", b"x/" * 511), (b"odd", b"no \xff\n")]:
        v.make(SYMLINK, kinds, name, attributes(mode=0o777), opaque(text))
    for kind, name, numbers in [(FIFO, b"fifo", b""), (SOCKET, b"socket", b""), (BLOCK, b"block", struct.pack(">2I", 8, 17)),
                                (CHAR, b"char", struct.pack(">2I", 4095, 1048575))]:
        v.make(MKNOD, kinds, name, struct.pack(">I", kind), attributes(mode=0o600), numbers)
    linked = v.file(kinds, b"linked", b"by three names")
    v.link(linked, names, b"second name")
    v.link(linked, v.root, b"third name")

    set_to = v.folder(v.root, b"attributes")
    for mode in (0, 0o4711, 0o2070, 0o7777):
        v.file(set_to, b"mode %o" % mode, mode=mode)
    v.file(set_to, b"owner", uid=2**32 - 2, gid=65534)
    for ns in (0, 1, 999999999, 1234567890123456789, (2**32 - 1) * 10**9):
        v.file(set_to, b"time %d" % ns, atime=ns, mtime=ns // 2)

    nfs_names.make_all(v.name, "many", many, v.port)
    folder = v.find(b"many")
    for i in range(0, many, 10):  # gaps between the cookies
        v.call(REMOVE, opaque(folder), opaque(b"stay-%d" % i))
    for i in range(10):
        folder = v.folder(folder, b"deep")


def more(v):
    """Something of each kind is written, cut, renamed, linked, removed and made anew."""
    v.write(v.find(b"sizes", b"4097"), data_of(b"more", 200000), 4000)
    v.set(v.find(b"sizes", b"largest"), size=100001)
    v.write(v.find(b"holes", b"sparse"), data_of(b"late", 5000), 150 << 20)
    v.link(v.find(b"third name"), v.root, b"fourth name")
    v.call(REMOVE, opaque(v.find(b"kinds")), opaque(b"linked"))
    many = v.find(b"many")
    for i in range(1, 20, 2):
        v.call(RENAME, opaque(many), opaque(b"stay-%d" % i), opaque(v.root), opaque(b"renamed %d" % i))
        v.file(many, b"new %d" % i, b"%d" % i)


def show(v, folder, path=b""):
    for name, cookie, handle, attr in list(v.entries(folder)):
        kind, mode, links, uid, gid, size, used, major, minor, fsid, number = struct.unpack(">5I2Q2I2Q", attr[:60])
        times = "%d.%09d %d.%09d %d.%09d" % struct.unpack(">6I", attr[60:])
        content = v.text(handle) if kind == SYMBOLIC else v.hash(handle, size) if kind == FILE and size <= 1 << 30 else ""
        print(path + name, cookie, handle.hex(), kind, "%o" % mode, links, uid, gid, size, used, major, minor, fsid, number,
              times, content)
        if kind == FOLDER:
            show(v, handle, path + name + b"/")


def main():
    what, name, port = sys.argv[1:]
    volume = Volume(name, int(port))
    if what == "show":
        show(volume, volume.root)
    elif what == "more":
        more(volume)
    elif what == "fill":
        fill(volume, 20000003, 3000)
    elif what == "fill-little":
        fill(volume, 200003, 30)
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main()
