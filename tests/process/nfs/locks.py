"""The client of locks.sh: `stories SKERRY...`, or `model FILE`, which runs until that file is removed.
nfs_rpcbind.sh takes single locks with `hold SERVER HOST BOOT`."""

import itertools
import json
import os
import queue
import random
import socket
import struct
import subprocess
import sys
import threading
import time

from nfs_load import CREATE, LOOKUP, MNT, MODE_ONLY, MOUNT, NFS, Reply, opaque
from nlm import (BLOCKED, CANCEL, DENIED, FAILED, FBIG, GRANT, GRANTED, LOCK, LOCK_MSG, LOCK_RES, NLM, STALE_FH, TEST, UNLOCK,
                 UNLOCK_MSG, UNLOCK_RES, LockModel, arguments)

PORTMAP, NSM = 100000, 100024
GATEWAYS = "10.77.0.201", "10.77.0.202"
xids, ports = itertools.count(random.getrandbits(30)), itertools.count(600 if sys.argv[1] == "model" else 700)


def u32(*values):
    return struct.pack(f">{len(values)}I", *values)


def header(program, version, procedure):
    return u32(next(xids), 0, 2, program, version, procedure, 1, 20, 0, 0, 0, 0, 0, 0, 0)


def send(sock, data):
    sock.sendall(u32(1 << 31 | len(data)) + data)


def receive(sock):
    with sock.makefile("rb") as stream:
        return Reply(stream.read(struct.unpack(">I", stream.read(4))[0] & 0x7FFFFFFF))


class Owner:
    """Retransmits as a kernel does: from the same port, with the same xid."""

    def __init__(self, name, gateway, port=None):
        self.name, self.gateway, self.port = name.encode(), GATEWAYS[gateway], port or next(ports)
        self.sock, self.file, self.boot, self.repeats = None, None, 3, 0
        self.cookie = u32(self.port)

    def call(self, program, procedure, args):
        data, end = header(program, {NLM: 4, NSM: 1}.get(program, 3), procedure) + args, time.monotonic() + 90
        while time.monotonic() < end:
            try:
                if self.sock is None:
                    self.sock = socket.socket()
                    self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    self.sock.settimeout(10)
                    self.sock.bind(("", self.port))
                    self.sock.connect((self.gateway, 2049))
                send(self.sock, data)
                reply = receive(self.sock)
                assert reply.take(24) == data[:4] + u32(1, 0, 0, 0, 0)
                return reply
            except (OSError, struct.error):
                self.sock.close()
                self.sock = None
                self.repeats += 1
                time.sleep(0.05)
        raise TimeoutError

    def open(self, name, volume=b"/home"):
        where = self.call(MOUNT, MNT, opaque(volume)).take(40)[4:] + opaque(name)
        assert self.call(NFS, CREATE, where + u32(0) + MODE_ONLY).u32() == 0
        self.file = self.call(NFS, LOOKUP, where).take(40)[4:]
        return self

    def do(self, procedure, offset=0, length=0, exclusive=True, block=False):
        self.reply = self.call(NLM, procedure, arguments(self, procedure, offset, length, exclusive, block))
        if procedure in (LOCK_MSG, UNLOCK_MSG):
            return None
        assert self.reply.opaque() == self.cookie
        return self.reply.u32()

    def notify(self, boot, port):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.bind(("", port))
            sock.settimeout(0.2)
            sock.connect((self.gateway, 2049))
            for _ in range(300):
                sock.send(header(NSM, 1, 6) + opaque(self.name) + u32(boot))
                try:
                    return sock.recv(100)
                except TimeoutError:
                    continue
        raise TimeoutError


class UdpOwner(Owner):
    """Mounts over TCP and locks over UDP, as macOS does. For the model, each datagram is sent twice."""

    def call(self, program, procedure, args):
        if program != NLM:
            return super().call(program, procedure, args)
        data, end = header(NLM, 4, procedure) + args, time.monotonic() + 90
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.bind(("", self.port))
            sock.settimeout(2)
            sock.connect((self.gateway, 2049))
            while time.monotonic() < end:
                try:
                    for _ in range(2 if sys.argv[1] == "model" else 1):
                        sock.send(data)
                    while (reply := Reply(sock.recv(2000))).take(4) != data[:4]:
                        continue
                    assert reply.take(20) == u32(1, 0, 0, 0, 0)
                    return reply
                except OSError:
                    time.sleep(0.05)
        raise TimeoutError


class LockManager:
    """This host's portmapper and lockd, on one port."""

    def __init__(self):
        self.calls, self.server = queue.Queue(), socket.create_server(("10.77.0.100", 111))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            sock, (source, _) = self.server.accept()
            try:
                call = receive(sock)
            except (OSError, struct.error):
                continue
            xid, _, _, program, _, procedure = struct.unpack(">6I16x", call.take(40))
            if program == PORTMAP:
                send(sock, u32(xid, 1, 0, 0, 0, 0, 111))
            else:
                self.calls.put((sock, xid, (source, procedure, call.opaque())))

    def expect(self, owner, procedure=GRANT):
        self.sock, self.xid, got = self.calls.get(timeout=60)
        assert got == (owner.gateway, procedure, owner.cookie), got
        return self

    def answer(self, status):
        if status is not None:
            send(self.sock, u32(self.xid, 1, 0, 0, 0, 0, 0, status))
            assert self.sock.recv(1) == b""  # the gateway has acted on it
        self.sock.close()


def cli(*args):
    return json.loads(subprocess.check_output([*sys.argv[2:], "-o", "json", *args]))


def spoil(dice, data):
    at = dice.randrange(len(data) // 4) * 4
    word = u32(dice.choice((0, 1, 7, 1024, 1025, 1 << 31, 2**32 - 1)))
    return dice.choice((data[:at], data + dice.randbytes(5000), data[:at] + word + data[at + 4:]))


def storm(a, b, lockd):
    """What storm_nfs.py cannot send, as it has no network of its own: broken datagrams and replies to callbacks."""
    dice = random.Random(1)
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.bind(("", 901))
        for _ in range(30):
            assert a.do(LOCK) == GRANTED and b.do(LOCK, block=True) == BLOCKED
            for _ in range(30):
                notice = header(NSM, 1, dice.choice((0, 1, 2, 6, 6, 7))) + opaque(dice.randbytes(8)) + u32(5)
                test = header(NLM, 4, TEST) + u32(0, 1) + opaque(b"storm") + a.file + bytes(24)
                sock.sendto(spoil(dice, dice.choice((notice, test))), (a.gateway, 2049))
            assert a.do(UNLOCK) == GRANTED
            lockd.expect(b).sock.sendall(spoil(dice, u32(1 << 31 | 32, lockd.xid, 1, 0, 0, 0, 0, 0, GRANTED)))
            lockd.answer(None)
            assert b.do(UNLOCK) == GRANTED


def blocked_locks(a, b, lockd):
    def offer_to_b():
        assert b.do(UNLOCK) == b.do(LOCK, exclusive=False) == a.do(LOCK, exclusive=False) == GRANTED
        assert b.do(LOCK, block=True) == b.do(LOCK, block=True) == BLOCKED
        assert a.do(UNLOCK) == GRANTED
        return lockd.expect(b)

    for answer, seen in (GRANTED, DENIED), (None, DENIED), (DENIED, GRANTED):
        offer_to_b().answer(answer)
        assert a.do(TEST, exclusive=False) == seen and a.do(TEST) == DENIED, answer
    for procedure in CANCEL, UNLOCK:
        offer_to_b()
        release = threading.Thread(target=b.do, args=(procedure,))
        release.start()
        release.join(0.8)
        assert release.is_alive() and a.do(TEST, exclusive=False) == DENIED, "a callback outlives its lock"
        lockd.answer(GRANTED)
        release.join()
        assert a.do(TEST, exclusive=False) == GRANTED
    offer_to_b()
    assert b.do(LOCK, block=True) == GRANTED  # it asks again, so it no longer waits for the call
    lockd.answer(DENIED)
    assert a.do(LOCK, exclusive=False, block=True) == BLOCKED
    assert a.do(CANCEL, exclusive=False, block=True) == b.do(UNLOCK) == GRANTED
    b.do(LOCK_MSG)
    lockd.expect(b, LOCK_RES).answer(None)
    assert a.do(TEST) == DENIED
    for seen in GRANTED, DENIED:  # the second is a late copy, under another xid
        b.do(UNLOCK_MSG)
        lockd.expect(b, UNLOCK_RES).answer(None)
        assert a.do(TEST) == seen and b.do(LOCK) == GRANTED
    assert b.do(UNLOCK) == GRANTED
    time.sleep(0.3)
    assert lockd.calls.empty() and b.do(TEST) == GRANTED


def stories():
    a, b = Owner("a", 0).open(b"story"), Owner("b", 1).open(b"story")
    lockd = LockManager()
    storm(a, b, lockd)
    assert a.do(LOCK, 10, 5) == GRANTED and b.do(TEST) == DENIED
    assert b.reply.take(100) == u32(1, 7) + opaque(b"7@host") + u32(0, 10, 0, 5)
    assert Owner("a", 1).open(b"story").do(LOCK) == DENIED, "the same owner number at another server address"
    assert b.do(LOCK, 2**64 - 1, 2) == FBIG
    user = Owner("a", 0, port=5000)
    for user.file, status in (a.file, FAILED), (opaque(bytes(32)), STALE_FH):
        assert user.do(UNLOCK) == status

    for boot, port, status in (5, 5000, DENIED), (3, 900, DENIED), (5, 900, GRANTED):
        a.notify(boot, port)
        assert b.do(TEST) == status, (boot, port)
    blocked_locks(a, b, lockd)

    by_udp = UdpOwner("b", 1).open(b"story")
    blocked_locks(a, by_udp, lockd)
    assert by_udp.do(LOCK) == b.do(TEST) == GRANTED and a.do(TEST) == DENIED, "one owner on both transports"
    user = UdpOwner("b", 1, port=5000)
    user.file = b.file
    assert user.do(UNLOCK) == FAILED
    b.call(NSM, 6, opaque(b.name) + u32(5))
    assert a.do(TEST) == GRANTED, "a reboot notice over TCP"

    assert a.do(LOCK, 0, 1) == b.do(LOCK, 1, exclusive=False) == GRANTED
    listed = [(x["host"], x["address"], x["type"], x["last_byte"]) for x in cli("volume", "locks", "home")["locks"]]
    assert listed == [("a", "10.77.0.100", "write", 0), ("b", "10.77.0.100", "read", None)], listed
    cli("snapshot", "create", "volume:home@locked")
    cli("volume", "clone", "home@locked", "copy")
    assert cli("volume", "locks", "copy")["locks"] == []
    second = Owner("a", 0).open(b"second")
    assert second.do(LOCK, 0, 1) == second.do(LOCK, 5, 1) == GRANTED
    newest = cli("volume", "locks", "home")["locks"][-1]["id"]
    assert cli("volume", "locks", "home", "--break-lock", newest, "--yes") == {"broken": 2}
    assert cli("volume", "locks", "home", "--break", "a", "--yes") == {"broken": 1}
    assert b.do(TEST) == GRANTED and a.do(TEST) == DENIED


def model(flag):
    owners = [(Owner if i < 2 else UdpOwner)(f"host{i}", i % 2).open(b"model") for i in range(4)]
    locks, dice, count = LockModel(owners), random.Random(1), 0
    open(flag, "w").close()
    while os.path.exists(flag) or count < 300:
        locks.step(dice)
        count += 1
    assert any(owner.repeats for owner in owners)
    print(f"{count} operations agree with the model")


if sys.argv[1] == "model":
    model(sys.argv[2])
elif sys.argv[1] == "hold":
    holder = Owner(sys.argv[3], 0)
    holder.gateway, holder.boot = sys.argv[2], int(sys.argv[4])
    assert holder.open(holder.name).do(LOCK) == GRANTED
else:
    stories()
