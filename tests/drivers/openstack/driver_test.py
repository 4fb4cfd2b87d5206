"""Each operation of the driver, through Cinder's REST API. openstack.sh has started everything."""

import os
import signal
import socket
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from xmlrpc.client import Fault

import requests

from cloud import (DIR, GLANCE, Disk, act, attach, cinder, connect, create, delete, detach, image_of, read, reserve, show,
                   skerry, take_snapshot, until, volume_type)
from compute import DATA_BYTES, Device, connector_of

GIB = 1 << 30
OLD, NEW = os.urandom(DATA_BYTES), os.urandom(DATA_BYTES)
HOST = {"host": "a", "ip": "192.0.2.1", "nqn": "nqn.2000-01.com.example:a"}


def setUpModule():
    socket.setdefaulttimeout(120)
    until(lambda: cinder("GET", "scheduler-stats/get_pools") and requests.get(GLANCE).ok, 300)


def hosts_of(volume):
    return [attachment["host"] for attachment in image_of(volume)["attachments"]]


def limits_of(volume):
    image = image_of(volume)
    return image["iops"], image["bytes_per_second"]


def manage(name, status="available", pool="default"):
    return create(status, "manageable_volumes", host=f"test@skerry#{pool}", ref={"source-name": name})


def create_multiattach(type_name):
    cinder("POST", "types", {"volume_type": {"name": type_name, "extra_specs": {"multiattach": "<is> True"}}})
    return create(volume_type=type_name)


def signal_first_node(number):
    os.kill(int((DIR / "n1/pid").read_text()), number)


class ControlPlane(unittest.TestCase):
    def test_a_frozen_endpoint_is_skipped(self):
        signal_first_node(signal.SIGSTOP)
        self.addCleanup(signal_first_node, signal.SIGCONT)
        self.assertTrue(image_of(create())["closed"])
        self.assertIn("failed at https://10.77.0.1:7480", (DIR / "cinder.log").read_text())

    def test_pools_and_capacity(self):
        pools = {pool["name"]: pool["capabilities"] for pool in cinder("GET", "scheduler-stats/get_pools?detail=true")}
        for name in ("default", "other"):
            self.assertAlmostEqual(pools[f"test@skerry#{name}"]["total_capacity_gb"],
                                   skerry(f"pool show {name}")["size_bytes"] / GIB, delta=0.05)
            self.assertEqual(image_of(create(volume_type=volume_type(name, name)))["pool"], name)

    def test_qos_follows_size_and_type(self):
        volume = create(volume_type=volume_type("scaled", total_iops_sec_per_gb="100", total_iops_sec_per_gb_min="150",
                                                total_bytes_sec="5000000", burst_seconds="5"))
        self.assertEqual(limits_of(volume), (150, 5000000))
        act(volume, "os-extend", new_size=3)
        self.assertEqual(limits_of(volume), (300, 5000000))
        act(volume, "os-retype", new_type=volume_type("unlimited"))
        self.assertEqual(limits_of(volume), (None, None))

    def test_unenforceable_qos_fails_and_the_volume_can_be_deleted(self):
        volume = create("error", volume_type=volume_type("reads", read_iops_sec="1"))
        self.assertIn("Skerry cannot enforce read_iops_sec", (DIR / "cinder.log").read_text())
        delete(f"volumes/{volume}")

    def test_deleting_what_is_gone_succeeds(self):
        volume = create()
        snapshot, info = take_snapshot(volume), attach(volume, HOST)
        skerry(f"image delete cinder/volume-{volume} --yes")
        detach(info)
        delete(f"snapshots/{snapshot}")
        delete(f"volumes/{volume}")

    def test_manage_and_unmanage(self):
        ref = skerry("image create cinder/legacy 1500M")["ref"]
        skerry("image create foreign 1G")
        of_another_cloud = skerry("image create cinder/east/volume-3f0c2a54-7d1e-4b6a-9c58-0e2f4a6b8d10 1G")["name"]
        skerry("image create cinder/busy 1G")
        skerry("image attach cinder/busy n2")
        listed = cinder("GET", "manageable_volumes?host=test@skerry")
        self.assertEqual([row["reference"]["source-name"] for row in listed if row["safe_to_manage"]], ["cinder/legacy"])
        delete(f"volumes/{manage('cinder/legacy', 'error', 'other')}")
        volume = manage("cinder/legacy")
        image = image_of(volume)
        self.assertEqual((image["ref"], image["size_bytes"], image["closed"], show(volume)["size"]), (ref, 2 * GIB, True, 2))
        for name in ("foreign", "cinder/busy", image["name"], of_another_cloud):
            manage(name, "error")
        act(volume, "os-unmanage", "gone")
        self.assertEqual(skerry(f"image show cinder/unmanaged-{volume}")["ref"], ref)

    def test_setup_refuses_a_token_that_misses_volumes(self):
        create(volume_type=volume_type("scoped"))
        cases = {"viewer": "needs operator", "operator --prefix cinder-": "limited to the prefix",
                 "operator --pool other": "there are volumes in ['default']", "operator --prefix cin": "accepted"}
        tokens = [skerry(f"user create user{n} --role {scope}")["token"] for n, scope in enumerate(cases)]
        output = subprocess.check_output([sys.executable, f"{sys.path[0]}/check_tokens.py", *tokens], text=True)
        for expected, line in zip(cases.values(), output.splitlines(), strict=True):
            self.assertIn(expected, line)

    def test_multiattach_refuses_a_second_writer(self):
        volume = create_multiattach("writers")
        attach(volume, HOST)
        self.assertRaises(AssertionError, connect, reserve(volume, "rw"), {**HOST, "host": "b", "nqn": HOST["nqn"] + "b"})
        self.assertIn("only one instance may write", (DIR / "cinder.log").read_text())
        self.assertEqual(hosts_of(volume), [HOST["nqn"]])

    def test_multiattach_keeps_the_device_for_a_reader_that_is_arriving(self):
        volume = create_multiattach("arriving")
        first, arriving = connect(reserve(volume, "ro"), HOST), reserve(volume, "ro")
        detach(first)
        self.assertEqual(hosts_of(volume), [HOST["nqn"]])
        detach({"attachment_id": arriving})
        delete(f"volumes/{volume}")

    def test_only_hosts_that_cinder_knows_stay_attached(self):
        volume = create()
        skerry(f"image attach cinder/volume-{volume} nqn.2000-01.com.example:forgotten --from 192.0.2.2")
        first, second = attach(volume, HOST), attach(volume, HOST)
        detach(first)
        self.assertEqual(hosts_of(volume), [HOST["nqn"]])
        detach(second)
        self.assertEqual(hosts_of(volume), [])


class DataPath(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        until(lambda: connector_of(101) and connector_of(102), 600)

    def test_snapshot_clone_revert_and_deletion_in_any_order(self):
        volume = create()
        with Disk(volume) as disk:
            disk.write(OLD)
            snapshot = take_snapshot(volume)
            disk.write(NEW)
            clone = create(source_volid=volume)
        restored = create(snapshot_id=snapshot, size=2)
        self.assertEqual(image_of(restored)["size_bytes"], 2 * GIB)
        act(volume, "revert", snapshot_id=snapshot)
        self.assertEqual(read(volume), OLD)
        delete(f"snapshots/{snapshot}")
        delete(f"volumes/{volume}")
        self.assertEqual(read(clone), NEW)
        self.assertEqual(read(restored), OLD)

    def test_extend_while_attached(self):
        volume = create()
        with Disk(volume, multipath=True) as disk:
            self.assertEqual(disk.path_states(), ["live"] * 3)
            act(volume, "os-extend", "in-use", new_size=2)
            self.assertEqual(disk.agent.extend_gib(disk.info), 2)
            disk.write(NEW, offset_gib=1)
            self.assertEqual(disk.read(offset_gib=1), NEW)
        self.assertEqual((disk.path_states(), hosts_of(volume)), ([], []))

    def test_live_migration(self):
        volume = create()
        with Disk(volume, 101, multipath=True) as source:
            source.write(NEW)
            target = Disk(volume, 102, multipath=True)
            self.assertEqual(target.read(), NEW)
            source.write(OLD)
            self.assertEqual(target.read(), OLD)
            target.write(NEW)
        with target:
            self.assertEqual(target.read(), NEW)
            target.write(OLD)
            self.assertEqual(target.path_states(), ["live"] * 3)

    def test_force_detach_fences_the_host(self):
        volume = create()
        disk = Disk(volume)
        disk.write(OLD)
        disk.agent.fail_fast()
        act(volume, "os-force_detach", attachment_id=disk.info["attachment_id"])
        with Disk(volume) as again:  # this must not revive the old device
            self.assertRaisesRegex(Fault, "Errno", disk.write, NEW)
            self.assertEqual(again.read(), OLD)

    def test_multiattach_readers(self):
        volume = create_multiattach("readers")
        with Disk(volume) as disk:
            disk.write(OLD)
        first, *others = [Device(host, connect(reserve(volume, "ro"), connector_of(host))) for host in (101, 101, 102)]
        detach(first.info)
        for reader in others:
            self.assertEqual(reader.read(), OLD)
            self.assertRaisesRegex(Fault, "Errno", reader.write, NEW)
            reader.disconnect()
            detach(reader.info)
        self.assertEqual(hosts_of(volume), [])

    def test_a_host_activates_lvm_and_raid_only_on_its_own_disks(self):
        def claim(disk):
            disk.agent.shell(f"""mkdir -p /etc/skerry/host-disks
                                 touch /etc/skerry/host-disks/uuid.{disk.info['vol_uuid']}
                                 udevadm trigger --action=add --settle {disk.path}*""")

        def found_on(disk):
            seen = disk.agent.shell(f"udevadm settle; lsblk -nro TYPE {disk.path}; vgs -o name; find /dev/disk -printf '%f '")
            return signs & set(seen.split())

        volume, release = create(), "udevadm settle; vgchange -an tenant; mdadm --stop --scan"
        signs = {"lvm", "raid1", "tenant", volume}
        with Disk(volume, 101) as disk:
            claim(disk)
            disk.agent.shell(f"""printf ',16M\\n,8M\\n,4M\\n' | sfdisk -q --lock {disk.path}; udevadm settle
                                 mke2fs -q -U {volume} {disk.path}p3
                                 vgcreate tenant {disk.path}p1; lvcreate -L 4M tenant
                                 mdadm --create /dev/md0 --run --force -l 1 -n 1 {disk.path}p2; {release}""")
        with Disk(volume, 102, multipath=True) as disk:
            until(lambda: "part" in disk.agent.shell(f"lsblk {disk.path}"))
            self.assertEqual(found_on(disk), set())
            claim(disk)
            self.assertEqual(found_on(disk), signs)
            disk.agent.shell(release)

    def test_a_full_pool_fails_writes_until_there_is_space(self):
        def fill(start_mib):
            return disk.agent.shell(f"dd if=/dev/urandom of={disk.path} bs=1M seek={start_mib} count=2 oflag=direct 2>&1 || true")

        self.addCleanup(skerry, "pool set other --quota none")
        with Disk(create(volume_type=volume_type("small", "other")), multipath=True) as disk:
            disk.write(OLD)
            skerry("pool set other --quota 4M")
            self.assertTrue(any("No space left on device" in fill(start) for start in range(2, 200, 2)))
            self.assertEqual((disk.read(), disk.path_states()), (OLD, ["live"] * 3))
            skerry("pool set other --quota none")
            until(lambda: "2+0 records out" in fill(500))

    def test_read_only_volume(self):
        volume = create()
        act(volume, "os-update_readonly_flag", readonly=True)
        with Disk(volume) as disk:
            self.assertRaisesRegex(Fault, "Errno", disk.write, NEW)
            self.assertEqual(disk.read(), bytes(DATA_BYTES))

    def test_copy_from_and_to_an_image(self):
        image = requests.post(GLANCE, json={"disk_format": "raw", "container_format": "bare"}).json()["id"]
        requests.put(f"{GLANCE}/{image}/file", OLD, headers={"Content-Type": "application/octet-stream"}).raise_for_status()
        volume = create(imageRef=image)
        copy = act(volume, "os-volume_upload_image", image_name="copy", disk_format="qcow2")["image_id"]
        (DIR / "copy").write_bytes(requests.get(f"{GLANCE}/{copy}/file").content)
        (DIR / "original").write_bytes(OLD)
        subprocess.run(["qemu-img", "compare", "-q", DIR / "copy", DIR / "original"], check=True)
        self.assertEqual(hosts_of(volume), [])

    def test_an_image_in_cinder_is_cloned(self):
        kind = volume_type("boot")
        volume = create(volume_type=kind)
        with Disk(volume) as disk:
            disk.write(OLD)
        image = act(volume, "os-volume_upload_image", image_name="template", disk_format="raw")["image_id"]
        template = requests.get(f"{GLANCE}/{image}").json()["locations"][0]["url"].removeprefix("cinder://")
        with ThreadPoolExecutor() as pool:
            clones = list(pool.map(lambda size: create(imageRef=image, size=size, volume_type=kind), (1, 2, 3)))
        self.assertEqual({image_of(clone)["source"] for clone in clones}, {image_of(template)["ref"]})
        delete(f"volumes/{template}")
        for clone in clones:
            self.assertEqual(read(clone), OLD)

    def test_retype_to_another_pool(self):
        volume = create(volume_type=volume_type("here"))
        with Disk(volume) as disk:
            disk.write(OLD)
        act(volume, "os-retype", new_type=volume_type("there", "other"), migration_policy="on-demand")
        until(lambda: not skerry(f"image list --prefix cinder/volume-{volume}"))
        self.assertEqual(image_of(volume)["pool"], "other")
        self.assertEqual(read(volume), OLD)


class NodeFailure(unittest.TestCase):
    """Runs last, because the node stays down."""

    def test_io_and_detach_survive_the_node_that_served_them(self):
        until(lambda: connector_of(101), 600)
        volume = create()
        with Disk(volume, multipath=True) as disk:
            disk.write(OLD)
            os.kill(int((DIR / image_of(volume)["writer"] / "pid").read_text()), signal.SIGKILL)
            self.assertEqual(disk.read(), OLD)
            disk.write(NEW)
        self.assertEqual(read(volume), NEW)


unittest.main()
