"""NFS: what each procedure answers to a client of an export."""

import socket
import struct

from storm_nfs import MOUNT, NFS, ROOT, call, opaque, u32, u64

from interface.program import PATIENCE, Program, wait_until

MOUNT_PROCEDURES = ["NULL", "MNT", "DUMP", "UMNT", "UMNTALL", "EXPORT"]
STATUSES = {0: "done", 1: "PERM", 2: "NOENT", 5: "IO", 13: "ACCES", 17: "EXIST", 20: "NOTDIR", 21: "ISDIR", 22: "INVAL", 30: "ROFS",
            66: "NOTEMPTY", 70: "STALE", 10001: "BADHANDLE", 10004: "NOTSUPP"}
FLAWS = {1: "PROG_UNAVAIL", 2: "PROG_MISMATCH", 3: "PROC_UNAVAIL", 4: "GARBAGE_ARGS", 5: "SYSTEM_ERR"}
SET_NOTHING = u32(0, 0, 0, 0, 0, 0)
ANY_COOKIE = u64(0) + bytes(8)


class Client:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), PATIENCE)

    def ask(self, program: int, procedure: int, args: bytes = b"") -> tuple[str, bytes]:
        """Its status, and what follows that."""
        data = call(1, program, procedure, args, ROOT)
        self.socket.sendall(u32(1 << 31 | len(data)) + data)
        size = struct.unpack(">I", self.read(4))[0] & 0x7FFFFFFF
        answer = self.read(size)
        flaw = struct.unpack(">I", answer[20:24])[0]
        if flaw != 0:
            return FLAWS[flaw], b""
        status = struct.unpack(">I", answer[24:28])[0] if len(answer) > 24 else 0
        return STATUSES.get(status, str(status)), answer[28:]

    def read(self, size: int) -> bytes:
        return self.socket.recv(size, socket.MSG_WAITALL)


def record_calls(program: Program, client: Client, root: bytes) -> None:
    """Each procedure once at least, in an order in which it can succeed."""
    def nfs(number: int, what: str, args: bytes = b"") -> bytes:
        status, rest = client.ask(NFS, number, args)
        program.facts.add("nfs calls", f"{what}: {status}")
        return rest

    nfs(0, "NULL")
    nfs(1, "GETATTR", root)
    nfs(4, "ACCESS", root + u32(63))
    nfs(8, "CREATE", root + opaque(b"file") + u32(0) + SET_NOTHING)
    nfs(8, "CREATE, guarded, of what is there", root + opaque(b"file") + u32(1) + SET_NOTHING)
    file = opaque(nfs(3, "LOOKUP", root + opaque(b"file"))[4:36])
    nfs(3, "LOOKUP of a name that is free", root + opaque(b"none"))
    nfs(7, "WRITE", file + u64(0) + u32(4, 2) + opaque(b"data"))
    nfs(6, "READ", file + u64(0) + u32(4))
    nfs(21, "COMMIT", file + u64(0) + u32(0))
    nfs(2, "SETATTR", file + u32(1, 0o600, 0, 0, 0, 0, 0, 0))
    nfs(9, "MKDIR", root + opaque(b"folder") + SET_NOTHING)
    nfs(10, "SYMLINK", root + opaque(b"link") + SET_NOTHING + opaque(b"file"))
    link = opaque(client.ask(NFS, 3, root + opaque(b"link"))[1][4:36])
    nfs(5, "READLINK", link)
    nfs(11, "MKNOD of a pipe", root + opaque(b"pipe") + u32(7) + SET_NOTHING)
    nfs(15, "LINK", file + root + opaque(b"second"))
    nfs(14, "RENAME", root + opaque(b"second") + root + opaque(b"third"))
    nfs(16, "READDIR", root + ANY_COOKIE + u32(4096))
    nfs(17, "READDIRPLUS", root + ANY_COOKIE + u32(4096, 32768))
    nfs(18, "FSSTAT", root)
    nfs(19, "FSINFO", root)
    nfs(20, "PATHCONF", root)
    nfs(12, "REMOVE", root + opaque(b"file"))
    nfs(13, "RMDIR", root + opaque(b"folder"))


def record(program: Program) -> None:
    program.output("volume", "create", "nfs-files")
    program.output("export", "add", "nfs-files", "127.0.0.1", "--squash", "none", "--any-port")
    client = Client(program.demo["nodes"][0]["nfs"]["port"])
    wait_until(lambda: client.ask(MOUNT, 1, opaque(b"/nfs-files"))[0] == "done", "the export cannot be mounted")
    for number, name in enumerate(MOUNT_PROCEDURES):
        status, _ = client.ask(MOUNT, number, opaque(b"/nfs-files") if name in ("MNT", "UMNT") else b"")
        program.facts.add("nfs mounts", f"{name}: {status if name == 'MNT' or status in FLAWS.values() else 'done'}")
    program.facts.add("nfs mounts", f"MNT of no volume: {client.ask(MOUNT, 1, opaque(b'/none'))[0]}")
    record_calls(program, client, opaque(client.ask(MOUNT, 1, opaque(b"/nfs-files"))[1][4:36]))
    client.socket.close()
