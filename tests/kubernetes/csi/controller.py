#!/usr/bin/python3
"""`skerry csi controller` and its gRPC server, against three nodes, with a scoped token: controller.py BUILD_DIR"""

import concurrent.futures
import contextlib
import hmac
import itertools
import signal
import socket
import subprocess

import grpc
from world import DIR, MESSAGES, MIB, Controller, Node, capability, entries, run, run_tests, start_cluster, until
from nvme_dhchap import Dhchap, format_secret  # world has put it on the path

A, B = "a@10.0.0.1", "b@10.0.0.2"
PROBE = "/csi.v1.Identity/Probe"
nodes = [Node(f"n{k}") for k in (1, 2, 3)]
skerry = nodes[0]
start_cluster(nodes)
skerry("pool create single --replicas 1")
csi = Controller()


@contextlib.contextmanager
def frozen(*some):
    for node in some:
        node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for node in some:
            node.process.send_signal(signal.SIGCONT)
        until(skerry.is_whole)


def blank(image):
    answer = skerry.get(f"images/{image}/blank")
    return answer["error"]["code"] if "error" in answer else answer["blank"]


def admitted(volume):
    """The addresses that may use it."""
    if volume.startswith("volume:"):
        return sorted(row["network"] for row in skerry(f"export list {volume.removeprefix('volume:')}"))
    return sorted(row["address"] for row in skerry(f"image show {volume}")["attachments"])


def pages(rpc):
    page = csi(rpc, max_entries=2)
    yield from page.entries
    while page.next_token:
        page = csi(rpc, max_entries=2, starting_token=page.next_token)
        assert 0 < len(page.entries) <= 2
        yield from page.entries


def test_deletion_in_any_order_leaves_nothing_in_the_trash():
    for kind, order in itertools.product(("ext4", "shared"), itertools.permutations(range(3))):
        parent = csi.create("parent", kind)
        snapshot = csi.snapshot(parent, "snap")
        ids = [parent, snapshot, csi.create("child", kind, source=snapshot)]
        for gone in (ids[n] for n in order):
            if gone == snapshot:  # usable to the last
                (listed,) = csi("ListSnapshots", source_volume_id=parent).entries
                assert listed.snapshot.snapshot_id == snapshot == csi.snapshot(parent, "snap")
                csi("DeleteVolume", volume_id=csi.create("late", kind, source=snapshot))
            for _ in range(2):
                csi("DeleteSnapshot", snapshot_id=gone) if gone == snapshot else csi("DeleteVolume", volume_id=gone)
    for listing in ("image list", "volume list", "snapshot list", "trash list", "image list --hidden"):
        until(lambda: skerry(listing) == [])


def test_a_repeated_create_must_match_the_first():
    for kind, other in (("ext4", "shared"), ("shared", "ext4")):
        source = csi.create(f"source-{kind}", kind)
        assert "source's pool" in csi.create("far", kind, source=source, pool="single", code="INVALID_ARGUMENT")
        clone = csi.create(kind, kind, 64, source)
        csi("DeleteVolume", volume_id=source)
        assert csi.create(kind, kind, 64, source) == clone
        assert "size" in csi.create(kind, kind, 128, source, "ALREADY_EXISTS")
        assert "pool" in csi.create(kind, kind, 64, source, "ALREADY_EXISTS", pool="single")
        assert "source" in csi.create(kind, kind, 64, code="ALREADY_EXISTS")
        assert "access mode" in csi.create(kind, other, 64, code="ALREADY_EXISTS")
        csi.create("orphan", kind, source=source, code="NOT_FOUND")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert len(set(pool.map(csi.create, ["é ../?&%" * 14] * 3))) == 1


def test_parameters_apply_and_a_wrong_one_is_named():
    claim = {"csi.storage.k8s.io/pvc/namespace": "n" * 63, "csi.storage.k8s.io/pvc/name": "c" * 128}
    volume = csi.create("tuned", "xfs", pool="single", iops="500", bytesPerSecond="10M", **claim)
    csi("ControllerModifyVolume", volume_id=volume, mutable_parameters=entries({"burstSeconds": "9"}))
    image = skerry(f"image show {volume}")
    assert image.items() >= {"pool": "single", "iops": 500, "bytes_per_second": 10 * MIB, "burst_seconds": 9,
                             "closed": True, "size_bytes": 300 * MIB}.items() and "claim=ccc" in image["labels"]
    csi.create("few", "shared", maxFiles="99")
    assert skerry("volume show k8s-few").items() >= {"max_files": 99, "size_bytes": 32 * MIB}.items()
    for word, wrong in (("poool", {"poool": "x"}), ("iops", {"iops": "-1"}), ("nowhere", {"pool": "nowhere"}),
                        ("btrfs", {"kind": "btrfs"}), ("ReadWriteOnce", {"kind": "shared", "source": volume}),
                        ("source's pool", {"source": csi.snapshot(volume, "near"), "pool": "default"})):
        assert word in csi.create("wrong", code="INVALID_ARGUMENT", **wrong)
    csi.create("wrong", mib=1 << 42, code="OUT_OF_RANGE")
    csi("CreateVolume", "INVALID_ARGUMENT", name="wrong",
        volume_capabilities=[capability("raw"), capability("shared")])
    csi("ControllerGetVolume", "NOT_FOUND", volume_id="k8s-wrong")


def test_volumes_grow_and_never_shrink():
    for kind in ("raw", "shared"):
        volume = csi.create(f"growing-{kind}", kind)
        for mib in (64, 64, 48):
            reply = csi.expand(volume, mib)
            assert (reply.capacity_bytes, reply.node_expansion_required) == (64 * MIB, kind == "raw")
        assert csi("ControllerGetVolume", volume_id=volume).volume.capacity_bytes == 64 * MIB


def test_an_image_has_one_worker_and_a_shared_volume_many():
    for kind, second in (("raw", "FAILED_PRECONDITION"), ("shared", "OK")):
        volume = csi.create(f"used-{kind}", kind)
        for worker, code in ((A, "OK"), (A, "OK"), (B, second), ("nobody", "NOT_FOUND"), ("c@::/0", "NOT_FOUND")):
            csi.attach(volume, worker, kind, code)
        csi.attach(volume, A, kind, "ALREADY_EXISTS", "SINGLE_NODE_READER_ONLY")
        csi.detach(volume, A)
        csi.attach(volume, B, kind)
        csi.detach(volume, A)
        csi("DeleteVolume", "FAILED_PRECONDITION", volume_id=volume)
        csi.detach(volume, "")
        csi("DeleteVolume", volume_id=volume)
        csi.detach(volume, B)


def test_a_shared_raw_volume_has_two_writers_and_its_copy_many_readers():
    writers, readers, third = "MULTI_NODE_MULTI_WRITER", "MULTI_NODE_READER_ONLY", "c@10.0.0.3"
    volume = csi.create("vm", "raw", mode=writers)
    for worker in (A, B, A):
        csi.attach(volume, worker, "raw", mode=writers)
    assert "live migration" in csi.attach(volume, third, "raw", "FAILED_PRECONDITION", writers)
    kept = skerry(f"image show {volume}")["attachments"][1:]
    csi.detach(volume, A)
    assert skerry(f"image show {volume}")["attachments"] == kept
    csi.attach(volume, third, "raw", "FAILED_PRECONDITION")
    csi.attach(volume, third, "ext4", "INVALID_ARGUMENT", writers)
    csi.attach(volume, third, "raw", mode=writers)
    snapshot = csi.snapshot(volume, "backup")
    assert "ReadWriteOnce" in csi.create("backup", source=snapshot, mode=readers, code="INVALID_ARGUMENT")
    copy = csi.create("backup", "raw", source=snapshot, mode=readers)
    for worker in (A, B, third):
        csi.attach(copy, worker, "raw", mode=readers)
    assert [row["read_only"] for row in skerry(f"image show {copy}")["attachments"]] == [True] * 3


def test_a_second_writer_is_admitted_only_while_the_first_is_connected():
    def is_disconnected():
        return not skerry.get("clients") and skerry(f"image show {volume}")["attachments"][0].get("path_state") != "active"

    mode, first, reader = "MULTI_NODE_MULTI_WRITER", "a@127.0.0.1", "r@127.0.0.1"
    volume, other = (csi.create(name, "raw", mode=mode) for name in ("asleep", "awake"))
    for each in (volume, other):
        csi.attach(each, first, "raw", mode=mode)
    nodes[1].connect(volume, first, keep_alive_ms=2000).admin.ends()  # it freezes before its first write
    until(is_disconnected)
    csi.attach(volume, reader, "raw", mode="MULTI_NODE_READER_ONLY")
    with contextlib.closing(nodes[1].connect(other, first)), contextlib.closing(nodes[1].connect(volume, reader)):
        assert "out-of-service" in csi.attach(volume, B, "raw", "FAILED_PRECONDITION", mode)
    with contextlib.closing(nodes[1].connect(volume, first)) as source:
        csi.attach(volume, B, "raw", "FAILED_PRECONDITION", mode)  # its VM runs again
        csi.detach(volume, B)
        assert skerry(f"image show {volume}")["labels"] == "csi-source=none"
        csi.attach(volume, B, "raw", mode=mode)
        assert source.write(bytes(4096)) == 0
    until(is_disconnected)
    csi.attach(volume, B, "raw", mode=mode)  # a retry
    csi.detach(volume, B)
    csi.attach(volume, B, "raw", "FAILED_PRECONDITION", mode)
    csi.detach(volume, first)
    csi.attach(volume, B, "raw", mode=mode)


def test_only_a_connected_source_is_let_in_when_the_destination_is_detached():
    def lockouts():
        return skerry(f"image show {volume}")["locked_out"]

    mode, first, second = "MULTI_NODE_MULTI_WRITER", "a@127.0.0.1", "b@127.0.0.1"
    for is_connected in (True, False):
        volume = csi.create(f"called-off-{is_connected}".lower(), "raw", mode=mode)
        csi.attach(volume, first, "raw", mode=mode)
        with contextlib.closing(nodes[0].connect(volume, first)) as source:
            assert source.write(bytes(4096)) == 0
            csi.attach(volume, second, "raw", mode=mode)
            with contextlib.closing(nodes[1].connect(volume, second)) as destination:
                assert destination.write(bytes(4096)) == 0 and lockouts()
            if not is_connected:
                source.close()
                until(lambda: not skerry.get("clients") and
                      skerry(f"image show {volume}")["attachments"][0]["path_state"] == "vacant")
            csi.detach(volume, second)
            assert bool(lockouts()) != is_connected


def test_access_follows_a_worker_to_its_new_address():
    list_volumes_published_nodes = 10
    for n, (kind, mode) in enumerate((("raw", None), ("shared", None), ("shared", "SINGLE_NODE_WRITER"))):
        volume = csi.create(f"moving{n}", kind)
        for address in ("10.0.0.1", "fd00::7", "fd00::7"):
            csi.attach(volume, f"a@{address}", kind, mode=mode)
            assert admitted(volume) == [address] and csi.published()[volume] == [f"a@{address}"]
        assert csi("ControllerGetVolume", volume_id=volume).status.published_node_ids == ["a@fd00::7", "a@fd00::7/128"]
        csi.attach(volume, "b@fd00::7", kind, "FAILED_PRECONDITION", "SINGLE_NODE_WRITER")
        csi.detach(volume, "a@10.0.0.9")
        csi("DeleteVolume", volume_id=volume)
    assert list_volumes_published_nodes in [each.rpc.type for each in csi("ControllerGetCapabilities").capabilities]


def test_workers_swap_addresses():
    for mode, at_first in (("MULTI_NODE_MULTI_WRITER", "OK"), ("MULTI_NODE_READER_ONLY", "ALREADY_EXISTS")):
        volume = csi.create(f"swapped-{at_first}", "shared")
        csi.attach(volume, A, "shared", mode=mode)
        csi.attach(volume, B, "shared")
        csi.attach(volume, "a@10.0.0.2", "shared", at_first, mode)
        csi.attach(volume, "b@10.0.0.1", "shared")
        csi.attach(volume, "a@10.0.0.2", "shared", mode=mode)
        assert csi.published()[volume] == ["a@10.0.0.2", "b@10.0.0.1"]
        csi.detach(volume, A)  # they have swapped back
        assert admitted(volume) == ["10.0.0.1"]


def test_a_worker_keeps_the_address_of_dead_ones_when_they_are_detached():
    volume, dead = csi.create("inherited", "shared"), [f"{letter * 48}@10.0.0.1" for letter in "abcde"]
    for worker in (*dead, A):
        csi.attach(volume, worker, "shared")
    assert "holders" in csi.attach(volume, f"{'f' * 48}@10.0.0.1", "shared", "INVALID_ARGUMENT")
    assert csi.published()[volume] == [A, *dead]
    for worker in dead * 2:
        csi.detach(volume, worker)
    assert csi.published()[volume] == [A]


def test_an_export_without_holders_is_adopted_only_at_its_address():
    volume = csi.create("adopted", "shared")
    for network in ("10.0.0.1", "10.0.0.2", "10.0.0.3"):
        skerry(f"export add k8s-adopted {network} --any-port --squash all")
    assert csi.published()[volume] == []
    csi.attach(volume, A, "shared")
    assert skerry("export list k8s-adopted")[0].items() >= {"holders": "a", "squash": "none"}.items()
    assert skerry("export add k8s-adopted 10.0.0.1 --any-port")["holders"] == "a"
    csi.attach(volume, "a@10.0.0.9", "shared")
    csi.detach(volume, B)
    assert admitted(volume) == ["10.0.0.3", "10.0.0.9"]


def test_a_static_volume_outside_the_prefix_is_listed_while_it_is_published():
    token = DIR / "operator/token"
    scoped, volumes = token.read_text(), {"static": "raw", "volume:static": "shared"}
    for name in ("static", *(f"other{n}" for n in range(10))):  # a whole page of them
        skerry(f"image create {name} 1M")
    skerry("volume create static")
    before = csi.published()
    token.write_text(skerry("user create unscoped --role operator")["token"])
    try:
        assert until(csi.published) == before
        for volume, kind in volumes.items():
            csi.attach(volume, A, kind)
        assert csi.published() == before | dict.fromkeys(volumes, [A])
    finally:
        token.write_text(scoped)


def test_lists_come_in_pages_and_stay_in_the_scope():
    skerry("image create foreign 1M")
    csi("DeleteVolume", volume_id="foreign")
    assert skerry("image show foreign")
    volumes = [csi.create(f"listed{n}", kind) for n, kind in enumerate(["raw", "shared"] * 2)]
    snapshots = {csi.snapshot(volume, f"listed{n}") for n, volume in enumerate(volumes)}
    csi("CreateSnapshot", "ALREADY_EXISTS", source_volume_id=volumes[1], name="listed0")
    assert {entry.volume.volume_id for entry in pages("ListVolumes")} & {*volumes, "foreign"} == set(volumes)
    assert {entry.snapshot.snapshot_id for entry in pages("ListSnapshots")} >= snapshots
    for rpc in ("ListVolumes", "ListSnapshots"):
        assert list(pages(rpc)) == list(csi(rpc).entries)
        csi(rpc, "ABORTED", starting_token="nonsense")
    single = csi("GetCapacity", parameters=entries({"pool": "single"}))
    assert 0 < csi("GetCapacity").available_capacity < single.available_capacity


def test_one_block_anywhere_makes_an_image_and_its_clones_not_blank():
    skerry("image create wide 100T")
    assert blank("wide") is True
    run("qemu-io", "-f", "raw", "-c", "write 77T 512", f"nbd://{skerry.listener('nbd')}/wide")
    skerry("image clone wide copy --live")
    assert blank("wide") is False and blank("copy") is False


def test_an_image_that_was_discarded_is_blank_whatever_its_clones_hold():
    url = f"nbd://{skerry.listener('nbd')}/wiped"
    skerry("image create wiped 32M")
    run("qemu-io", "-f", "raw", "-c", "write 0 1M", url)
    skerry("image clone wiped kept --live")
    run("qemu-io", "-f", "raw", "-d", "unmap", "-c", "discard 4K 31M", url)
    assert blank("wiped") is False
    run("qemu-io", "-f", "raw", "-d", "unmap", "-c", "discard 0 32M", url)
    assert blank("wiped") is True and blank("kept") is False


def test_bad_requests_are_refused_and_harm_nobody():
    csi.send(PROBE, bytes(65537), "RESOURCE_EXHAUSTED")
    csi.send(PROBE, b"", "RESOURCE_EXHAUSTED", metadata=[(f"key{n}", "x" * 1000) for n in range(17)])
    csi.send(PROBE, b"\xff", "INTERNAL")
    csi.send(PROBE, bytes(1000), "UNIMPLEMENTED", compression=grpc.Compression.Gzip)
    csi("NodeGetInfo", "UNIMPLEMENTED")
    assert "volume_id" in csi("DeleteVolume", "INVALID_ARGUMENT")
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(256)]
        for client in clients:
            client.connect(str(csi.socket))
        csi("Probe", "DEADLINE_EXCEEDED", 0.5)
        for client in clients:
            client.sendall(b"GET / HTTP/1.1\r\n\r\n")  # which ends its connection
        csi("Probe")


def test_calls_beyond_the_limit_are_refused_at_once():
    request = MESSAGES["csi.VolumeId"](volume_id="k8s-none").SerializeToString()
    with frozen(*nodes), contextlib.ExitStack() as stack:
        channels = [stack.enter_context(grpc.insecure_channel(csi.target, [("grpc.use_local_subchannel_pool", 1)]))
                    for _ in range(6)]
        calls = [channel.unary_unary("/csi.v1.Controller/DeleteVolume").future(request, 30)
                 for channel in channels for _ in range(100)]
        until(lambda: sum(call.done() for call in calls) >= 599)
        codes = [call.code().name for call in calls if call.done()]
    assert "RESOURCE_EXHAUSTED" in codes and codes.count("ABORTED") >= 511, set(codes)


def test_a_retry_says_what_the_first_call_waits_for():
    with concurrent.futures.ThreadPoolExecutor() as pool, frozen(*nodes):
        pool.submit(csi.create, "slow")
        text = until(lambda: csi.create("slow", code="ABORTED", timeout=2))
        assert "earlier CreateVolume" in text and "waiting for Skerry to answer GET" in text, text
        until(lambda: "GET /api/v1/" in csi.create("other", code="DEADLINE_EXCEEDED", timeout=2))
    until(lambda: csi.create("slow"))


def test_a_dead_node_is_bypassed_and_its_data_is_not_called_blank():
    safe, lost = csi.create("safe"), csi.create("lost", pool="single")
    (DIR / "operator/endpoints").write_text(" ".join(f"https://{node.listener('http')}" for node in nodes[::-1]))
    csi.process.kill()
    csi.process.wait()
    csi.start()
    nodes[2].kill()
    until(lambda: csi("ControllerGetVolume", volume_id=lost).status.volume_condition.abnormal)
    until(lambda: not csi("ControllerGetVolume", volume_id=safe).status.volume_condition.abnormal)
    assert blank(lost) == "contents_unknown"
    until(lambda: blank(safe) is True)


def test_a_class_with_authentication_never_attaches_without_it():
    assert "dhchap or none" in csi.create("chap", code="INVALID_ARGUMENT", authentication="yes")
    assert "NFS" in csi.create("chap", "shared", code="INVALID_ARGUMENT", authentication="dhchap")
    volume, worker, key = csi.create("chap", authentication="dhchap"), "w@127.0.0.1", DIR / "operator/dhchap-key"
    assert "authentication" in csi.create("chap", code="ALREADY_EXISTS")
    assert "skerry-csi-dhchap" in csi.attach(volume, worker, "ext4", "FAILED_PRECONDITION")
    key.write_text("short")
    assert "at least 32" in csi.attach(volume, worker, "ext4", "FAILED_PRECONDITION")
    assert not skerry(f"image attachments {volume}")["attachments"]
    key.write_text("k" * 32)
    key.with_name("generated-key").write_text("g" * 32)  # the user's own key takes precedence
    assert csi.attach(volume, worker, "ext4").ByteSize() == 0
    secrets = [format_secret(hmac.digest(b"k" * 32, f"{role} {volume} nqn.2026-01.io.skerry:csi:w".encode(), "sha256"))
               for role in ("host", "controller")]
    assert skerry.connect(volume, worker, authenticate=Dhchap(*secrets)).read() == bytes(4096)
    assert "csi-auth" not in skerry(f"image show {csi.create('chap-copy', source=volume)}")["labels"]


def test_a_worker_that_can_authenticate_must_do_so_from_its_next_attachment():
    def authentication():
        (row,) = skerry(f"image attachments {volume}")["attachments"]
        return row["authentication"]

    volume, plain, marked = csi.create("default", "raw"), "w@127.0.0.1", "w@127.0.0.1/32"
    (DIR / "operator/dhchap-key").unlink(missing_ok=True)
    (DIR / "operator/generated-key").write_text("g" * 32)
    csi.attach(volume, plain, "raw")
    with contextlib.closing(skerry.connect(volume, plain)) as path:
        assert csi.published(marked=True)[volume] == [marked]
        csi.attach(volume, marked, "raw")  # its plugin was upgraded
        assert authentication() == "none" and path.write(bytes(4096)) == 0
    csi.detach(volume, marked)
    for worker in (marked, marked, plain, "w@fd00::7/128"):
        csi.attach(volume, worker, "raw")
        assert authentication() == "mutual"
    csi.detach(volume, marked)
    (DIR / "operator/generated-key").unlink()
    assert "skerry-csi-dhchap" in csi.attach(volume, marked, "raw", "FAILED_PRECONDITION")


def test_an_export_admits_unprivileged_ports_only_if_a_mount_may_need_them():
    volume = csi.create("ports", "shared")
    skerry("export add k8s-ports 10.0.0.2 --any-port --squash none")  # as release 0.5 made them
    for worker in (A, B):
        csi.attach(volume, worker, "shared")
    csi("ControllerPublishVolume", volume_id=volume, node_id="c@10.0.0.3",
        volume_capability=capability("shared") | {"mount": {"mount_flags": ["noatime", "hard,noresvport"]}})
    assert {row["holders"]: row["any_port"] for row in skerry("export list k8s-ports")} == {"a": False, "b": True, "c": True}


def test_a_revoked_token_is_not_taken_for_a_deleted_volume():
    skerry("user delete operator")
    until(lambda: csi("DeleteVolume", "UNAUTHENTICATED", volume_id="k8s-safe"))


def test_its_socket_is_private_until_it_stops():
    assert csi.socket.stat().st_mode & 0o777 == 0o600
    assert b"already in use" in subprocess.run(csi.argv, capture_output=True, timeout=30).stderr
    csi.process.terminate()
    assert csi.process.wait(30) == 0 and not csi.socket.exists()


run_tests(globals())
