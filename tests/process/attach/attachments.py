"""The scenarios of attachments.sh. No client here reconnects, so any disturbance shows as an error."""

import contextlib
import json
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import traceback
from pathlib import Path

import nbd

SKERRY, DIR = sys.argv[1:]
OUTSIDERS = ("10.77.0.100", "10.77.0.101")
BLOCK = 4096
mappings = []  # pidfds


def cli(node, command, code=0):
    done = subprocess.run([SKERRY, "--dir", f"{DIR}/n{node}", "-o", "json", *command.split()],
                          capture_output=True, text=True, timeout=120)
    assert done.returncode == code, (command, done)
    return json.loads(done.stdout or "null") if code == 0 else done.stdout + done.stderr


def hosts(image):
    return [row["host"] for row in cli(2, f"image attachments {image}")["attachments"]]


def negotiate(sock, export):
    client = nbd.NBD()
    client.set_export_name(export)
    client.connect_socket(sock.detach())
    return client


def mapped(node, image, options=""):
    """Returns a client; the mapping's process is then the last of `mappings`."""
    record = cli(node, f"map {image} --attach --socket {DIR}/{image}.{node} {options}")
    sock = socket.socket(socket.AF_UNIX)
    sock.connect(record["socket"])
    pid, _, _ = struct.unpack("3i", sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
    mappings.append(os.pidfd_open(pid))
    return negotiate(sock, record["ref"])


def connected(address, image, node=1):
    return negotiate(socket.create_connection((f"10.77.0.{node}", 10809), source_address=(address, 0)), image)


def write(client, letter):
    client.pwrite(letter * BLOCK, 0)
    client.flush()


def holds(client, letter):
    return client.pread(BLOCK, 0) == letter * BLOCK


def fails(action, *args):
    try:
        action(*args)
    except nbd.Error:
        return True
    return False


def has_ended(process):
    return bool(select.select([process], [], [], 60)[0])


def migration_disturbs_neither_host(image):
    cli(1, f"image set {image} --writers one --cache writeback")
    source = mapped(1, image)
    assert "attached_elsewhere" in cli(2, f"image attach {image}", 6)
    target = mapped(2, image, "--shared")
    write(source, b"a")  # takes the write lease after the target has connected
    mapped(1, image)
    cli(3, f"image attach {image} --shared")
    cli(3, f"image detach {image}")
    write(source, b"b")
    assert holds(target, b"b")
    for _ in range(2):
        cli(1, f"unmap {image} --detach")
        write(target, b"c")
    assert hosts(image) == ["n2"] and holds(target, b"c")


def frozen_host_writes_nothing(image, has_lease=True):
    old = mapped(1, image, "--exclusive")
    process = mappings[-1]
    if has_lease:
        write(old, b"a")
    before = old.pread(BLOCK, 0)
    signal.pidfd_send_signal(process, signal.SIGSTOP)
    old.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(b"z" * BLOCK)), 0)
    new = mapped(2, image, "--exclusive")
    assert hosts(image) == ["n2"]
    cli(2, f"image attach {image} n1 --shared")  # not even this revives the old mapping
    signal.pidfd_send_signal(process, signal.SIGCONT)
    assert fails(write, old, b"z") and has_ended(process)
    assert new.pread(BLOCK, 0) == before
    write(new, b"b")
    assert holds(mapped(1, image), b"b")


def frozen_host_gets_no_lease(image):
    frozen_host_writes_nothing(image, has_lease=False)


def outsiders_share_a_gateway(image):
    first, second = OUTSIDERS
    cli(1, f"image attach {image} {first}")
    assert fails(connected, second, image)
    cli(1, f"image attach {image} {second} --shared")
    source, target = connected(first, image), connected(second, image)
    write(source, b"a")
    write(target, b"b")
    cli(2, f"image detach {image} {first}")
    assert fails(write, source, b"z") and fails(connected, first, image, 3)
    write(target, b"c")
    cli(2, f"image attach {image} {first} --read-only")
    reader = connected(first, image)
    assert reader.is_read_only() and holds(reader, b"c")
    cli(1, f"image detach {image} --all")
    assert fails(write, target, b"z") and fails(holds, reader, b"c")


def closing_is_never_a_surprise(image):
    stranger = connected(OUTSIDERS[0], image)
    write(stranger, b"a")
    assert "without an attachment" in cli(2, f"map {image} --attach --socket {DIR}/unused", 6)
    write(stranger, b"b")
    cli(2, f"image close {image}")
    assert fails(write, stranger, b"z") and fails(connected, OUTSIDERS[0], image)
    assert "closed" in cli(2, f"map {image} --foreground --socket {DIR}/unused", 5)
    assert "closed" in cli(2, f"image set {image} --writers many", 2)
    assert "invalid_host" in cli(2, f"image attach {image} 10.77.0.0/24", 2)
    cli(2, f"image attach {image} 10.77.0.3")
    assert hosts(image) == ["n3"]
    assert "attached" in cli(2, f"image open {image}", 6)
    cli(2, f"image detach {image} n3")
    cli(2, f"image open {image}")
    assert holds(connected(OUTSIDERS[0], image), b"b")


def a_host_that_the_rules_refuse_fences_nobody(image):
    cli(1, f"image allow {image} 10.77.0.1")
    owner = mapped(1, image)
    write(owner, b"a")
    cli(1, f"snapshot create {image}@s")
    for name in (image, f"{image}@s"):
        error = json.loads(cli(2, f"map {name} --attach --exclusive --socket {DIR}/unused", 5))["error"]
        assert (error["code"], error["action"]) == ("not_allowed", f"skerry image allow {image} 10.77.0.2"), error
    assert hosts(image) == ["n1"]
    write(owner, b"b")
    cli(2, error["action"].removeprefix("skerry "))
    assert holds(mapped(2, image, "--exclusive"), b"b")


def diff_is_imported_only_while_detached(image):
    cli(1, f"snapshot create {image}@empty")
    write(mapped(1, image), b"a")
    cli(1, f"snapshot create {image}@full")
    cli(1, f"image export {image}@full {DIR}/diff --diff --since empty")
    cli(1, "image create replica 8M")
    cli(1, "snapshot create replica@empty")
    cli(1, "image attach replica")
    assert "attached" in cli(1, f"image import {DIR}/diff replica --diff --trust-base", 6)
    cli(1, "image detach replica")
    cli(1, f"image import {DIR}/diff replica --diff --trust-base")
    assert holds(mapped(2, "replica@full"), b"a") and hosts("replica") == []


def mapping_again_repairs_it_without_the_local_node(image):
    write(mapped(3, image), b"a")
    cli(1, f"snapshot create {image}@a")
    os.kill(int(Path(f"{DIR}/n3/pid").read_text()), signal.SIGKILL)
    signal.pidfd_send_signal(mappings[-1], signal.SIGKILL)
    assert has_ended(mappings[-1])
    write(mapped(3, image), b"b")
    cli(1, f"snapshot rollback {image}@a --yes")
    cli(1, f"image resize {image} 16M")
    client = mapped(3, image)
    assert holds(client, b"a") and client.get_size() == 16 << 20
    cli(3, f"unmap {image} --detach")
    cli(3, "unmap missing --detach")
    assert hosts(image) == [] and cli(3, "maps") == []


def live_clones_of_an_idle_image_miss_no_write(image):
    def attached(clone):
        assert fails(connected, OUTSIDERS[0], clone), "the clone of a closed image is open"
        cli(1, f"image attach {clone} {OUTSIDERS[0]}")
        return connected(OUTSIDERS[0], clone)

    for letter in "ab":
        write(mapped(1, image), letter.encode())
        cli(1, f"unmap {image} --detach")
        for number in "12":  # the second shares the layer of the first
            cli(1, f"image clone {image} idle-{letter}{number} --live")
    for clone in ("a1", "a2", "b1", "b2"):
        assert holds(attached(f"idle-{clone}"), clone[0].encode())
    cli(1, f"bench {image} --pattern write --ops 1 --yes")
    cli(1, f"image clone {image} idle-benched --live")
    assert not holds(attached("idle-benched"), b"b")


def nvme_hosts_are_known_by_nqn(image):
    first, second = "nqn.2000-01.com.example:a", "nqn." + "b" * 219
    for wrong in (first, "n1 --from 10.0.0.1", f"{first} --from 10.0.0.1,", f"{first};x --from ::/0",
                  f"{second}b --from ::/0", f"{first} --from {'10.0.0.1,' * 20}::1"):
        cli(1, f"image attach {image} {wrong}", 2)
    cli(1, f"snapshot create {image}@s")
    cli(1, f"image attach {image}@s n1", 2)
    snapshot = cli(1, f"image attach {image}@s {first} --from ::/0")
    assert not snapshot["closed"] and snapshot["attachments"][0]["snapshot"] == "s"

    live = cli(1, f"image attach {image} {first} --from {OUTSIDERS[0]},fd00::/8")
    assert snapshot["nvme"]["nqn"] != live["nvme"]["nqn"]
    assert cli(2, f"image attachments {image}")["attachments"][1]["nvme"]["nqn"] == live["nvme"]["nqn"]
    assert fails(connected, OUTSIDERS[0], image)
    moved = cli(1, f"image attach {image} {first} --from 10.9.0.0/16")
    assert moved["attachment_id"] == live["attachment_id"] and moved["attachments"][1]["address"] == "10.9.0.0/16"

    assert "attached_elsewhere" in cli(1, f"image attach {image} {second} --from 10.9.0.0/16", 6)
    cli(1, f"image attach {image} {second} --from 10.9.0.0/16 --shared")
    assert hosts(image) == [first, first, second]
    cli(1, f"image attach {image} {second} --from 10.9.0.0/16 --exclusive")
    assert hosts(image) == [first, second]
    cli(1, f"snapshot delete {image}@s")
    assert hosts(image) == [second]
    cli(1, f"image detach {image} {second}")
    assert hosts(image) == []
    assert cli(1, f"image attach {image} {first} --from ::/0")["nvme"]["nqn"] != live["nvme"]["nqn"]


failures = 0
for number, scenario in enumerate((migration_disturbs_neither_host, frozen_host_writes_nothing,
                                   frozen_host_gets_no_lease, outsiders_share_a_gateway, closing_is_never_a_surprise,
                                   diff_is_imported_only_while_detached, nvme_hosts_are_known_by_nqn,
                                   live_clones_of_an_idle_image_miss_no_write, a_host_that_the_rules_refuse_fences_nobody,
                                   mapping_again_repairs_it_without_the_local_node)):
    try:
        scenario(cli(1, f"image create vm{number} 8M")["name"])
        print("ok:", scenario.__name__, flush=True)
    except (AssertionError, nbd.Error):
        traceback.print_exc()
        failures += 1
    finally:
        while mappings:
            pidfd = mappings.pop()
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(pidfd, signal.SIGCONT)
                signal.pidfd_send_signal(pidfd, signal.SIGTERM)
            assert has_ended(pidfd)
sys.exit(failures)
