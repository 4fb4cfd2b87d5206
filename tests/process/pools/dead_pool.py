"""The clients of dead_pool.sh: dead_pool.py SKERRY DEMO_DIR"""

import struct
import sys

import nfs4_client
import nfs_load
from waiters import MIB, Outage, read_call, until

GETATTR, DELAY = 1, 10008  # which version 3 calls JUKEBOX
BATCH_MAX = 64  # requests that a volume's database may be in the middle of


def nbd_dead_images_spare_others(outage):
    with outage.nbd_waiters():
        until("reads wait", lambda: outage.metric("nbd_requests_in_flight") >= 2000)
        assert outage.metric("nbd_memory_bytes") <= outage.metric("nbd_memory_max_bytes") * 2 / 3
        disk = outage.nbd("well")
        disk.pwrite(b"y" * 8 * MIB, 0)
        assert disk.pread(8 * MIB, 0) == b"y" * 8 * MIB
        disk.shutdown()
    until("the reads are cancelled", lambda: outage.metric("nbd_memory_bytes") == outage.metric("nbd_connections") == 0, 15)


def s3_dead_pool_spares_others(outage):
    with outage.s3_waiters() as clients:
        refusal = clients[-1].getresponse()
        assert refusal.status == 503 and b"SlowDown" in refusal.read()
        until("two thirds of the slots are taken", lambda: 600 <= outage.metric("s3_requests_in_flight") <= 683, 15)
        assert outage.metric("s3_memory_bytes") <= outage.metric("s3_memory_max_bytes") * 0.7
        assert outage.s3("PUT", "/well/new", b"y" * 4 * MIB) == outage.s3("GET", "/well/new") == 200
    until("the downloads are cancelled", lambda: outage.metric("s3_requests_in_flight") <= BATCH_MAX, 20)
    assert outage.s3("GET", "/well/object") == 200


def answered_before(client, calls, last):
    """Sends all, and returns the statuses of those that are answered before `last`, which must succeed."""
    client.socket.settimeout(20)
    client.socket.sendall(b"".join(call.record for call in [*calls, last]))
    statuses = []
    while True:
        xid, status = struct.unpack_from(">I20xI", client.exchange(b""))
        if xid == last.xid:
            assert status == 0, status
            return statuses
        statuses.append(status)


def nfs_dead_volume_spares_others(outage):
    dead, well = outage.files["dead"], outage.files["well"]
    client = outage.nfs()
    client.read(well)
    with client.socket:
        calls = [nfs_load.Call(nfs_load.NFS, GETATTR, nfs_load.opaque(dead)) for _ in range(200)]
        assert answered_before(client, calls, read_call(well, MIB)) == [DELAY] * (200 - 64)
        with outage.nfs_waiters():
            until("reads wait", lambda: outage.metric("nfs_calls_in_flight") >= 300)
            assert outage.metric("nfs_memory_bytes") <= outage.metric("nfs_memory_max_bytes") * 0.7
            client.write(well, b"y" * MIB)
            assert client.read(well) == b"y" * MIB
    until("the reads are cancelled", lambda: outage.metric("nfs_calls_in_flight") <= BATCH_MAX, 30)


def nfs4_dead_volume_leaves_slots_to_others(outage):
    dead, well = outage.files["dead"], outage.files["well"]
    client = outage.nfs()
    session = nfs4_client.Session(client)
    client.do(session.write_call(0, well, 0, b"z"))
    calls = [session.write_call(slot, dead, slot, b"z") for slot in range(1, nfs4_client.SLOTS)]
    assert answered_before(client, calls, session.write_call(0, well, 0, b"z")) == [DELAY] * (len(calls) - 48)
    # The first copy of a retry may still be written, so its client must not be told to start a new WRITE.
    assert answered_before(client, calls[:1], session.write_call(0, well, 0, b"z")) == []
    large = session.write_call(nfs4_client.SLOTS - 1, dead, 0, bytes(MIB))
    assert answered_before(client, [large], session.write_call(0, well, 0, b"z")) == [DELAY]


def main():
    outage = Outage(*sys.argv[1:])
    for case in (nbd_dead_images_spare_others, s3_dead_pool_spares_others, nfs_dead_volume_spares_others,
                 nfs4_dead_volume_leaves_slots_to_others):
        case(outage)
        print("ok", case.__name__, flush=True)


main()
