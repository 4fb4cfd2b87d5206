"""Many clients wait for a dead pool, or give up on it. The clients of other pools must not suffer."""

import contextlib
import re
import socket
import time

import nbd
from actions import active, cluster_action
from journal import Skip
from nfs_load import NFS, Call, opaque
from storm_nfs import GETATTR
from teardown import busy_gauges
from workloads.block_clients import NbdDisk
from workloads.buckets import Bucket
from workloads.images import Image
from workloads.volumes import Volume

GATEWAY_REQUESTS = re.compile(r"(nbd|nfs|s3)_\w+_in_flight")


def abandon_downloads(address, bucket):
    request = bucket.raw_get(address, max(list(bucket.objects), key=lambda key: bucket.latest(key).extent.size, default="key0"))
    for _ in range(12):
        with contextlib.ExitStack() as clients:
            for _ in range(100):
                clients.enter_context(socket.create_connection((address, 9000), timeout=60)).sendall(request)
            time.sleep(0.3)


def queue_calls(healthy, dead):
    """A host has one connection for all its mounts."""
    client = healthy.clients[0]
    client.connect()
    client.socket.sendall(b"".join(Call(NFS, GETATTR, opaque(dead.mounted)).record for _ in range(200)))


@cluster_action()
def crowd_at_dead_pool(soak, dice):
    frail = {type(subject): subject for subject in soak.subjects if subject.pool == "frail"}
    if len(frail) < 3 or not frail[Volume].mounted:
        raise Skip("the pool is not in use")
    with soak.tenants, soak.weather.outage([soak.nodes.frail]):
        address = soak.nodes.addresses[gateway := soak.nodes.pick()]
        abandon_downloads(address, frail[Bucket])
        with contextlib.closing(NbdDisk(address, frail[Image].name)) as disk:
            for _ in range(200):
                disk.handle.aio_pread(nbd.Buffer(128 << 10), 0)
            for kind in Image, Bucket, Volume:
                with soak.journal.guard("beside a dead pool"), dice.choice(active(soak, kind)).use() as subject:
                    subject.move(gateway)
                    begin, refusals = soak.monitor.ticks, subject.repeats
                    if kind is Volume:
                        queue_calls(subject, frail[Volume])
                    subject.verify()
                    assert kind is Image or subject.repeats == refusals, f"{subject.name} is told to try again"
                    assert soak.monitor.ticks < begin + 10, f"{subject.name} is slow"
                    subject.move()
        soak.monitor.until(lambda: all(value < 20 for name, value in busy_gauges(soak).items() if GATEWAY_REQUESTS.search(name)),
                           "requests stay after their clients have left", 20)
