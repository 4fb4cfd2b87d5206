"""The hosts of nfs_loops.sh, each with a loopback address of its own: nfs_loops.py STORY PORT..."""

import random
import select
import signal
import socket
import struct
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import nfs4_client
import nfs_load as nfs
import nlm
from nfs4_client import words

PORTS = [int(port) for port in sys.argv[2:]]
PORTMAP, SEQ_MISORDERED = 100000, 10063


class Host(nfs.Client):
    def __init__(self, number):
        super().__init__(PORTS, f"127.0.1.{number + 1}")
        self.number, self.root = number, self.mount("home")

    def create(self, name):
        return self.make(nfs.CREATE, self.root, name, nfs.GUARDED)


def on_all(work, hosts):
    with ThreadPoolExecutor(len(hosts)) as threads:
        list(threads.map(work, hosts))


def writes(hosts):
    """Overlapping WRITEs of different loops never mix, though each spans several objects."""
    shared, size = hosts[0].create("shared"), 300 << 10

    def work(host):
        own, session = host.create(f"own{host.number}"), nfs4_client.Session(host)
        for i in range(40):
            data = bytes([i]) * 8192
            host.do(session.write_call(0, own, 0, data))
            assert host.read(own) == data
        host.write(shared, bytes([host.number]) * size)

    on_all(work, hosts)
    seen = {host.read(shared) for host in hosts}
    assert len(seen) == 1 and len(set(seen.pop())) == 1


def sessions(hosts):
    """Each connection of a host finds its session as the last has left it. Another loop would adopt it afresh."""
    for host in hosts:
        session = nfs4_client.Session(host)
        old = nfs4_client.call(session.sequence(0))
        host.do(old)
        host.do(nfs4_client.call(session.sequence(0)))
        again = Host(host.number)
        assert again.exchange(old.record)[24:28] == words(SEQ_MISORDERED)
        again.socket.close()


class Owner:
    def __init__(self, host, file):
        self.host, self.file = host, nfs.opaque(file)
        self.name, self.cookie, self.boot = host.source.encode(), words(host.number), 3

    def do(self, procedure, offset=0, length=0, exclusive=True, block=False):
        call = nfs.Call(nlm.NLM, procedure, nlm.arguments(self, procedure, offset, length, exclusive, block), version=4)
        reply = nfs.Reply(self.host.exchange(call.record)[24:])
        assert reply.opaque() == self.cookie
        return reply.u32()


def take_callback(server):
    """As the portmapper and lockd of all hosts. Returns the cookie of a GRANTED call."""
    while True:
        with server.accept()[0] as sock, sock.makefile("rb") as stream:
            call = nfs.Reply(stream.read(struct.unpack(">I", stream.read(4))[0] & 0x7FFFFFFF))
            xid, _, _, program = struct.unpack(">4I24x", call.take(40))
            result = words(111) if program == PORTMAP else words(0, nlm.GRANTED)
            sock.sendall(words(1 << 31 | 24 + len(result), xid, 1, 0, 0, 0, 0) + result)
            if program != PORTMAP:
                return call.opaque()


def locks(hosts):
    """Locks exclude hosts of other loops, and an UNLOCK passes the lock to a host that waits there."""
    file = hosts[0].create("locked")
    owners = [Owner(host, file) for host in hosts[:4]]
    model, dice = nlm.LockModel(owners), random.Random(1)
    for _ in range(200):
        model.step(dice)
    for owner in owners:
        assert owner.do(nlm.UNLOCK) == nlm.GRANTED
    with socket.create_server(("", 111)) as server:
        server.settimeout(60)
        assert owners[0].do(nlm.LOCK) == nlm.GRANTED
        for holder, waiter in zip(owners, owners[1:]):
            assert waiter.do(nlm.LOCK, block=True) == nlm.BLOCKED
            assert holder.do(nlm.UNLOCK) == nlm.GRANTED
            assert take_callback(server) == waiter.cookie
            assert holder.do(nlm.TEST) == nlm.DENIED


def eviction(hosts):
    """The limit holds for all loops together, and a host that is idle makes room, whichever loop has it."""
    idle = [hosts.pop(5), Host(16)]
    while idle:
        for host in hosts:
            host.mount("home")
        for host in idle:
            if select.select([host.socket], [], [], 0.1)[0]:
                assert host.socket.recv(1) == b""
                hosts.append(Host(host.number))
                idle.remove(host)
    assert not any(host.repeats for host in hosts), "a busy host was evicted"


def load(hosts):
    """Until SIGTERM. A change that ran twice, or not at all, would fail."""
    is_over = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: is_over.set())

    def work(host):
        while not is_over.is_set() or not host.repeats:
            name = f"load{host.number}"
            file = host.create(name)
            host.write(file, name.encode() * 1000)
            assert host.read(file) == name.encode() * 1000
            host.remove(host.root, name)

    print("running", flush=True)
    on_all(work, hosts)


STORIES = {story.__name__: story for story in (writes, sessions, locks, eviction, load)}
STORIES[sys.argv[1]]([Host(number) for number in range(16)])
