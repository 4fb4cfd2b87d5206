"""The scenarios of target.sh."""

import contextlib
import os
import pathlib
import signal
import struct
import sys
import time
import traceback
import uuid

import nvme_host as nvme
from nvme_host import HOST, Controller, blocks

demo = nvme.Demo(sys.argv[1])
N1, N2, N3 = demo.portals
OTHER = HOST + "2"
OLD, NEW = b"o" * 4096, b"n" * 4096
scenarios = []


def scenario(function):
    scenarios.append(function)


def refusal(*args, **options):
    try:
        Controller(*args, **options)
    except nvme.Refused as error:
        return error.args[0]


def writer(portal, subsystem, **options):
    controller = Controller(portal, subsystem, **options).promoted()
    assert controller.write(b"w" * 4096) == 0
    return controller


def hold_write(controller):
    """Sends a write except for its last byte. The returned function sends that, and sees that the write fails."""
    capsule = controller.io.capsule(nvme.WRITE, blocks(0, len(OLD)), OLD)
    controller.io.send(capsule[:-1])

    def release(then=lambda: None):
        with contextlib.suppress(ConnectionError):
            controller.io.send(capsule[-1:])
        then()
        controller.io.ends()
        assert not controller.io.done
    return release


def is_stopped(pid):
    """A stop reaches the threads one by one."""
    with contextlib.suppress(OSError):
        return all(") T " in stat.read_text() for stat in pathlib.Path(f"/proc/{pid}/task").glob("*/stat"))


def signal_nodes(number, *nodes):
    for node in nodes:
        os.kill(demo.nodes[node]["pid"], number)
        deadline = time.monotonic() + 1
        while number == signal.SIGSTOP and not is_stopped(demo.nodes[node]["pid"]) and time.monotonic() < deadline:
            time.sleep(0.01)


@scenario
def data_comes_back_in_every_framing():
    subsystem = demo.create("framing")
    for digests, alignment, largest in (0, 4, 4 << 20), (1, 128, 1 << 20), (2, 20, 64 << 10), (3, 4, 128 << 10):
        c = writer(N1, subsystem, digests=digests, alignment=alignment)
        assert 4096 << c.identify(1)[77] >= largest
        for size in 512, 4096, 12800, largest:
            for r2t in False, True:
                data = os.urandom(size)
                assert c.write(data, 1536, r2t=r2t) == 0 and c.read(size, 1536) == data
        c.close()


@scenario
def corrupt_data_is_not_written():
    c = writer(N1, demo.create("corrupt"), digests=3)
    c.io.send(c.io.capsule(nvme.WRITE, blocks(0, 4096), OLD).replace(OLD, NEW))
    assert c.io.wait(c.io.cid).status == nvme.TRANSPORT_ERROR and c.read() == b"w" * 4096


@scenario
def zeroes_deallocate_flush_and_fua():
    c = writer(N2, demo.create("zeroes"))
    c.io.ok(nvme.WRITE, (0, 0, 1 << 30 | 39), NEW * 5)
    c.io.ok(nvme.WRITE_ZEROES, blocks(512, 3584))
    ranges = struct.pack("<" + "4xIQ" * 3, 8, 16, 0, 0, 8, 32)
    assert c.io.call(nvme.DSM, (1, 4), struct.pack("<4xIQ4xIQ", 8, 2**64 - 1, 8, 8)).status == nvme.OUT_OF_RANGE
    c.io.ok(nvme.DSM, (2, 3), ranges)  # only hints
    assert c.read(4096, 8192) == NEW
    c.io.ok(nvme.DSM, (2, 4), ranges.ljust(4096, b"\0"), r2t=True)
    c.io.ok(nvme.FLUSH)
    assert c.read(5 * 4096) == NEW[:512] + bytes(3584) + (NEW + bytes(4096)) * 2


@scenario
def a_deallocated_sector_does_not_change_when_its_neighbours_follow():
    c = writer(N2, demo.create("sectors"))
    assert c.write(NEW * 3) == 0
    for first, count in (1, 3), (0, 1), (4, 16), (20, 4), (32767, 1):
        c.io.ok(nvme.DSM, (0, 4), struct.pack("<4xIQ", count, first))
    assert c.read(3 * 4096) == NEW + bytes(4096) + NEW


@scenario
def every_path_hears_of_a_resize():
    subsystem = demo.create("grown")
    paths = writer(N1, subsystem), Controller(N2, subsystem)
    assert paths[0].id != paths[1].id and paths[0].write(NEW, 16 << 20) == nvme.OUT_OF_RANGE
    demo.cli("image resize grown 32M")
    for c in paths:
        c.await_event(nvme.NAMESPACE_EVENT)
        assert c.log(4, 4096)[0] == 1 and c.identify(0)[:8] == struct.pack("<Q", 65536)
        assert subsystem.endswith(str(uuid.UUID(bytes=bytes(c.identify(3)[4:20]))))
    assert paths[0].write(NEW, 16 << 20) == 0


@scenario
def a_snapshot_is_read_only():
    c = writer(N1, demo.create("snapped"))
    demo.cli("snapshot create snapped@then")
    assert "omit --shared" in demo.cli(f"image attach snapped@then {HOST} --from 127.0.0.1 --shared", fails=True)
    then = Controller(N1, demo.attach("snapped@then")).promoted()
    assert c.write(NEW) == 0 and then.read() == b"w" * 4096
    assert then.identify(0)[99] == 1 and then.write(OLD) == nvme.WRITE_PROTECTED


@scenario
def a_host_sees_only_its_attachments():
    host = HOST + ".private"

    def discover(**options):
        c = Controller(N3, nvme.DISCOVERY, queues=0, **options)
        entries = [c.log(0x70, 1024, 1024 * (n + 1)) for n in range(c.log(0x70, 16)[8])]
        return {(e[256:512].rstrip(b"\0").decode(), (e[512:768].strip().decode(), int(e[32:64]))) for e in entries}

    demo.cli("image create private 16M")
    subsystem = demo.attach("private", host=host)
    assert discover(host=host) == {(subsystem, portal) for portal in demo.portals}
    assert discover(host=host, source="127.0.0.2") == discover(host=host + "x") == set()
    assert refusal(N1, subsystem) == refusal(N1, subsystem, host, source="127.0.0.2") == nvme.INVALID_HOST
    c = writer(N1, subsystem, host=host)
    with contextlib.suppress(nvme.Refused):
        nvme.Queue(N1, source="127.0.0.2").connect(subsystem, host, 2, c.id)
        raise AssertionError("a queue from another address has joined the controller")
    demo.cli(f"image attach private {host} --from 127.0.0.2")
    c.io.ends()
    release = hold_write(writer(N1, subsystem, host=host, source="127.0.0.2"))
    demo.cli(f"image detach private {host}")
    release()
    assert refusal(N1, subsystem, host, source="127.0.0.2") == nvme.INVALID_HOST


@scenario
def a_host_cannot_return_after_a_rollback_or_a_fence():
    for name, command in ("rolled", "snapshot rollback rolled@then --yes"), ("fenced", "image fence fenced"):
        subsystem = demo.create(name)
        first, spare = writer(N1, subsystem), Controller(N2, subsystem)
        demo.cli(f"snapshot create {name}@then")
        then = Controller(N3, demo.attach(f"{name}@then")).promoted()
        release = hold_write(first)
        demo.cli(command)
        assert refusal(N3, subsystem) == nvme.INVALID_HOST
        release()
        spare.io.ends()
        assert Controller(N1, demo.attach(name)).promoted().read() == then.read() == b"w" * 4096
        assert refusal(N3, subsystem) == nvme.INVALID_HOST


@scenario
def a_writer_fails_over_after_a_shrink():
    subsystem = demo.create("shrunk")
    first, spare = writer(N1, subsystem), Controller(N2, subsystem)
    demo.cli("image resize shrunk 8M --shrink")
    with contextlib.suppress(ConnectionError):
        for _ in range(10000):  # until the OSDs know of it
            assert first.write(NEW, 4096) == 0
    assert spare.promoted().read() == b"w" * 4096 and spare.write(NEW) == 0
    assert spare.write(NEW, 8 << 20) == nvme.OUT_OF_RANGE


@scenario
def further_attaches_leave_the_writer_alone():
    subsystem = demo.create("again")
    c = writer(N1, subsystem)
    assert demo.attach("again") == demo.attach("again", "--exclusive") == subsystem
    assert "attached_elsewhere" in demo.cli(f"image attach again {OTHER} --from 127.0.0.1", fails=True)
    reader = Controller(N2, demo.attach("again", "--read-only", OTHER), OTHER).promoted()
    assert c.write(NEW) == 0 and reader.write(OLD) == nvme.WRITE_PROTECTED and reader.read() == NEW


@scenario
def a_conversion_waits_for_a_host_that_is_between_paths():
    demo.cli("pool create converted --pgs 4")
    subsystem = demo.create("converted", "--pool converted")
    c = writer(N1, subsystem)
    assert "in_use" in demo.cli("pool convert converted --ec 2+1", fails=True)
    assert c.write(NEW) == 0
    c.close()
    assert HOST in demo.cli("pool convert converted --ec 2+1", fails=True)
    demo.cli(f"image detach converted {HOST}")
    demo.cli("pool convert converted --ec 2+1")
    assert Controller(N2, demo.attach("converted")).promoted().read() == NEW


@scenario
def a_path_outlasts_a_full_pool():
    demo.cli("pool create small --pgs 4 --quota 1M")
    c = writer(N1, demo.create("full", "--pool small"))
    offsets = iter(range(2 << 20, 16 << 20, 16 << 10))

    def write_while(status):
        while (result := c.write(NEW, next(offsets))) == status:
            time.sleep(0.1)
        return result

    assert c.write(NEW * 512) == 0 and write_while(0) == nvme.CAPACITY_EXCEEDED and c.read() == NEW
    demo.cli("pool set small --quota none")
    assert write_while(nvme.CAPACITY_EXCEEDED) == 0


@scenario
def queues_share_the_limits_of_an_image():
    subsystem = demo.create("limited")
    demo.cli("image set limited --iops 50")
    c = Controller(N1, subsystem, queues=4).promoted()
    began = time.monotonic()
    for queue, cid in [(q, q.submit(nvme.READ, blocks(0, 512), size=512)) for q in c.queues * 25]:
        assert queue.wait(cid).status == 0
    assert time.monotonic() - began > 0.9


@scenario
def a_limited_image_asks_for_a_short_backlog():
    c = writer(N1, demo.create("backlog"))
    assert c.identify(0)[46:48] == bytes(2)
    for limits, boundary, depth in ("256K", 32 << 10, 20), ("2M --iops 8", 256 << 10, 20), ("none --iops none", 4 << 20, 128):
        demo.cli(f"image set backlog --bandwidth {limits}")
        c.await_event(nvme.NAMESPACE_EVENT)
        assert c.identify(0)[46:48] == struct.pack("<H", boundary // 512) and c.identify(1)[514] == depth

    def seconds_to_read(offsets):
        began = time.monotonic()
        for offset in offsets:
            c.read(32 << 10, offset << 15)
        return time.monotonic() - began

    # Linux goes on splitting at 32 KiB.
    demo.cli("image set backlog --iops 2")
    assert seconds_to_read(range(64)) < 15 and seconds_to_read(range(16, 0, -2)) > 2


@scenario
def paths_are_listed_and_counted():
    subsystem = demo.create("listed")
    before = demo.metric(0, "nvme_request_bytes_total")
    paths = [writer(N1, subsystem), Controller(N2, subsystem)]
    rows = {(r["node"], r["nvme_path"], r["writer"], r["written_bytes"]) for r in demo.cli("client list listed")}
    assert rows == {("n1", "active", True, 4096), ("n2", "standby", False, 0)}, rows
    assert demo.metric(0, "nvme_request_bytes_total") == before + 4096
    paths += [Controller(N1, subsystem, queues=0) for _ in range(14)]
    assert len({c.id for c in paths}) == 16 and refusal(N1, subsystem) == nvme.BUSY


@scenario
def a_migration_takes_the_lease_with_its_first_write():
    source = writer(N1, demo.create("migrated"))
    target = Controller(N1, demo.attach("migrated", "--shared", OTHER), OTHER).promoted()
    assert source.write(b"s" * 4096) == 0 and target.read() == b"s" * 4096
    release = hold_write(source)
    assert target.write(NEW) == 0
    release()
    demo.cli(f"image detach migrated {HOST}")
    assert target.read() == NEW and target.write(NEW) == 0


@scenario
def late_write_cannot_be_had_with_many_writers():
    demo.cli("image create many 16M --writers many")
    assert "writers" in demo.cli(f"image attach many {HOST} --from 127.0.0.1", fails=True)
    demo.create("single")
    assert "writers" in demo.cli("image set single --writers many", fails=True)


@scenario
def late_write_closes_no_spare_path():
    subsystem = demo.create("spare")
    first, spare = Controller(N1, subsystem).promoted(), Controller(N2, subsystem)
    for _ in range(3):  # round-robin
        assert first.write(NEW) == 0 and spare.write(OLD) == nvme.INACCESSIBLE and not spare.is_active()
    release = hold_write(first)
    first.admin.socket.close()
    assert spare.promoted().write(NEW) == 0
    release()
    assert spare.read() == NEW


@scenario
def late_write_on_the_same_node_is_refused():
    subsystem = demo.create("same")
    first = writer(N1, subsystem)
    release = hold_write(first)
    second = Controller(N1, subsystem)
    assert second.write(NEW) == nvme.INACCESSIBLE
    first.admin.ok(nvme.SET_FEATURES, (0x0F, 100))  # a keep-alive timeout, and then silence
    assert second.promoted().write(NEW) == 0
    release()
    assert second.read() == NEW


@scenario
def late_write_of_a_frozen_node_is_refused():
    subsystem = demo.create("frozen")
    first, spare = writer(N3, subsystem), Controller(N2, subsystem)
    release = hold_write(first)
    signal_nodes(signal.SIGSTOP, 2)
    assert spare.promoted().write(NEW) == 0
    release(lambda: signal_nodes(signal.SIGCONT, 2))
    assert spare.read() == NEW


@scenario
def a_node_without_its_cluster_hangs_up_and_lets_the_host_retry():
    subsystem = demo.create("alone")
    c = writer(N1, subsystem)
    signal_nodes(signal.SIGSTOP, 1, 2)
    hold_write(c)()
    assert refusal(N1, subsystem) == nvme.BUSY
    signal_nodes(signal.SIGCONT, 1, 2)
    assert any(refusal(N1, subsystem) is None for _ in range(20))
    writer(N1, subsystem)


@scenario
def a_standby_takes_over_from_a_killed_node():
    subsystem = demo.create("killed")
    first, spare = writer(N3, subsystem), Controller(N2, subsystem)
    began = time.monotonic()
    signal_nodes(signal.SIGKILL, 2)
    assert spare.promoted().read() == b"w" * 4096 and spare.write(NEW) == 0
    print(f"I/O paused for {time.monotonic() - began:.2f} s")
    first.io.ends()


failures = 0
for run in scenarios:
    if run.__name__ in sys.argv[2:] or not sys.argv[2:]:
        print(run.__name__, flush=True)
        try:
            run()
        except Exception:
            traceback.print_exc()
            failures += 1
            signal_nodes(signal.SIGCONT, 1, 2)
sys.exit(failures)
