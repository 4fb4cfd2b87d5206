"""An nbdkit plugin: disks with a volatile write cache, all on one power switch. Each export name is a disk, in memory.

A cut happens in place of a flush or just after a write, when the caches hold most. It kills the given processes before any
further request is answered. Then each write or discard that no flush has covered is lost, torn or kept, in a random order.
Until the power returns, the requests that the dead have left behind change nothing.

The socket `switch` takes (METHOD, ARGUMENT...) for the methods of Power, and returns their results.
"""

import collections
import mmap
import multiprocessing.connection
import os
import random
import signal
import threading

import nbdkit

API_VERSION = 2
SECTOR = 512
DISK_SIZE = 256 << 20

Change = collections.namedtuple("Change", "offset old new")


class Disk:
    def __init__(self):
        self.data, self.unflushed = mmap.mmap(-1, DISK_SIZE), []

    def put(self, offset, data):
        self.data[offset:offset + len(data)] = data

    def write(self, offset, data):
        self.unflushed.append(Change(offset, self.data[offset:offset + len(data)], data))
        self.put(offset, data)

    def lose_power(self, dice, survival):
        """Returns the fate of each unflushed change."""
        for change in reversed(self.unflushed):
            self.put(change.offset, change.old)
        dice.shuffle(self.unflushed)
        fates = [self.replay(change, dice) if dice.random() < survival else "dropped" for change in self.unflushed]
        self.unflushed = []
        return fates

    def replay(self, change, dice):
        sectors = range(0, len(change.new), SECTOR)
        edge = dice.randrange(len(sectors))
        arrived = dice.choice((sectors, sectors, sectors, sectors[:edge], sectors[edge:], dice.sample(sectors, edge)))
        for at in arrived:
            self.put(change.offset + at, change.new[at:at + SECTOR])
        return "kept" if len(arrived) == len(sectors) else "torn" if arrived else "dropped"


class Power:
    def __init__(self):
        self.lock, self.disks = threading.Lock(), collections.defaultdict(Disk)
        self.is_on, self.obeys_flushes, self.fates = True, True, []
        self.plan, self.request, self.countdown = None, None, 0

    def plan_cut(self, pids, seed, survival, request, count):
        """At the count-th "write" or "flush" from now. `survival` is the share of changes that arrive at least in part."""
        self.plan, self.request, self.countdown = (pids, seed, survival), request, count

    def cut(self):
        """Carries out the plan now, unless that has happened."""
        if not self.plan:
            return
        pids, seed, survival = self.plan
        self.is_on, self.plan, dice = False, None, random.Random(seed)
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        self.fates = [fate for name in sorted(self.disks) for fate in self.disks[name].lose_power(dice, survival)]

    def is_off(self):
        return not self.is_on

    def restore(self):
        """Returns what the cut did."""
        self.is_on = True
        return self.fates

    def ignore_flushes(self):
        self.obeys_flushes = False

    def count(self, request):
        if self.plan and request == self.request:
            self.countdown -= 1
            if self.countdown == 0:
                self.cut()


power = Power()
settings = {}


def serve_switch():
    with multiprocessing.connection.Listener(settings["switch"]) as listener, listener.accept() as line:
        while True:
            try:
                method, *arguments = line.recv()
            except EOFError:
                return
            with power.lock:
                line.send(getattr(power, method)(*arguments))


def config(key, value):
    settings[key] = value


def after_fork():
    threading.Thread(target=serve_switch, daemon=True).start()


def open(_is_read_only):
    with power.lock:
        return power.disks[nbdkit.export_name()]


def get_size(_disk):
    return DISK_SIZE


def pread(disk, buffer, offset, _flags):
    with power.lock:
        buffer[:] = disk.data[offset:offset + len(buffer)]


def pwrite(disk, buffer, offset, _flags):
    with power.lock:
        if power.is_on:
            disk.write(offset, bytes(buffer))
            power.count("write")


def trim(disk, count, offset, flags):
    pwrite(disk, bytes(count), offset, flags)


zero = trim


def flush(disk, _flags):
    with power.lock:
        power.count("flush")
        if power.obeys_flushes:
            disk.unflushed.clear()
