"""Spells without faults, in which nothing excuses an error, and dead data must go on time but no sooner."""

import contextlib
import http.client
import socket

from actions import cluster_action
from space import MAIN_POOLS, MIB
from workloads import agree
from workloads.buckets import Bucket
from workloads.volumes import Volume


@contextlib.contextmanager
def calm(soak):
    with soak.weather.lock, soak.ballast.steady():
        soak.ballast.make_room()
        soak.advice.settle()
        yield


@contextlib.contextmanager
def temporary(subject):
    try:
        with subject.create().use():
            yield subject
    finally:
        if subject in subject.soak.subjects:
            subject.delete()


@cluster_action()
def outlast_deleted_object(soak, dice):
    """The object is larger than all buffers on its way, and the download pauses for longer than one pin lasts."""
    with calm(soak), soak.tenants, temporary(Bucket(soak, "ec", "scratch")) as bucket, socket.socket() as client:
        bucket.encryptions.remove("SSE-C")
        bucket.put("key", 12 * MIB)
        version = bucket.latest("key")
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        client.settimeout(60)
        client.connect((bucket.address, 9000))
        client.sendall(bucket.raw_get(bucket.address, "key"))
        with http.client.HTTPResponse(client) as response:
            response.begin()
            bucket.remove("key")
            found = b""
            for _ in range(20):
                soak.space.keep(version.extent)
                soak.monitor.sleep(1)
                found += response.read(32 << 10)
            agree("a slow download", found + response.read(len(version.data)), version.data)
        bucket.done("slow read")


def make_garbage(bucket, volume):
    """3 MiB of each kind."""
    for key in "key0", "key1":
        bucket.put(key, 3 * MIB)
    bucket.put("key0", 1)
    bucket.remove("key1")
    for number in range(6):
        if volume.make(name := f"file{number}") and volume.write(name, 0, volume.payload(MIB)) and number % 2:
            volume.truncate(name, 0)
        elif name in volume.files:
            volume.remove(name)


@cluster_action()
def free_dead_data(soak, dice):
    def stored():
        return soak.monitor.pools[pool]["stored_bytes"]

    pool = dice.choice(MAIN_POOLS)
    with calm(soak), soak.tenants, temporary(Bucket(soak, pool, "scratch")) as bucket, \
            temporary(Volume(soak, pool, "scratch", 16 * MIB, 16)) as volume:
        soak.clients_pause = True
        try:
            soak.monitor.sleep(12)  # for the other clients' garbage to go
            before = stored()
            make_garbage(bucket, volume)
            soak.monitor.sleep(3)
            soak.monitor.until(lambda: stored() < before + 2 * MIB, f"dead data in pool {pool} is not freed within 30 s", 30)
        finally:
            soak.clients_pause = False
