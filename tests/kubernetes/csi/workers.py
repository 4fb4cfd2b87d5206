#!/usr/bin/python3
"""`skerry csi node` on two real kernels, with the kubelet's calls made by the test: workers.py BUILD_DIR"""

import atexit
import contextlib
import os
import re
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

from guests import FILES, NFS, ROOT, Guest, copy_programs, plugged_node, start_network, start_storage
from world import DIR, MIB, Controller, Plugin, capability, run_tests, until

DD = "dd status=none bs=4K count=1"


class Worker(Guest):
    def set_up(self):
        self.wait_for_boot()
        self.route_nfs(nodes[0])
        self.sh("""mv -n /x/lib/*/* /usr/lib/x86_64-linux-gnu; mkdir -p /var/log
                   /x/bin/socat TCP-LISTEN:1000,fork UNIX:/run/csi.sock >/dev/null 2>&1 &""")
        self.plugin = Plugin(f"{self.address}:1000")
        self.restart_plugin()
        atexit.register(self.save_logs)
        assert self.plugin("NodeGetInfo").node_id == self.id

    def restart_plugin(self):
        """Kills it with its children, as the end of its container would."""
        self.sh(f"""while [ -e /run/csi.pid ] && kill -KILL -$(cat /run/csi.pid); do sleep 0.2; done
                    PATH=/x/bin:$PATH setsid skerry csi node --socket /run/csi.sock --cluster /x/viewer --nfs {NFS} \
                        --name {self.name} --address 10.0.2.0/24 --state /var/lib/csi >>/var/log/csi 2>&1 &
                    echo $! >/run/csi.pid""")
        until(lambda: self.plugin("Probe"))


class Use:
    """A volume on a worker. As a context, it is published at `path`."""

    def __init__(self, worker, volume, kind, mode=None):
        self.worker, self.volume, self.kind, self.mode = worker, volume, kind, mode
        self.path, self.staging = f"/mnt/{volume}", f"/mnt/staging {volume}"
        worker.sh(f"mkdir -p '{self.staging}'")
        csi.attach(volume, worker.id, kind, mode=mode)

    def call(self, rpc, code="OK", **fields):
        return self.worker.plugin(rpc, code, volume_id=self.volume, **fields)

    def stage(self, code="OK", **options):
        return self.call("NodeStageVolume", code, staging_target_path=self.staging,
                         volume_capability=capability(self.kind, self.mode), **options)

    def publish(self, code="OK", suffix="", readonly=False):
        self.call("NodePublishVolume", code, staging_target_path=self.staging, target_path=self.path + suffix,
                  volume_capability=capability(self.kind, self.mode), readonly=readonly)

    def unpublish(self, suffix=""):
        self.call("NodeUnpublishVolume", target_path=self.path + suffix)

    def release(self):
        for _ in range(2):
            self.unpublish()
            self.call("NodeUnstageVolume", staging_target_path=self.staging)
        csi.detach(self.volume, self.worker.id)

    def stats(self):
        return self.call("NodeGetVolumeStats", volume_path=self.path)

    def sh(self, script, **options):
        """$V is the volume, and $F a file on it, or the device itself."""
        return self.worker.sh(f"V={self.path}; F=$V{'' if self.kind == 'raw' else '/file'}\n{script}", **options)

    def write(self, text, **options):
        self.sh(f"echo {text} | {DD} of=$F conv=sync,notrunc,fsync", **options)

    def read(self):
        return self.sh(f"{DD} if=$F iflag=direct").strip("\0\n")

    def __enter__(self):
        self.stage()
        self.publish()
        return self

    def __exit__(self, *_):
        self.release()


def new(name, kind, mode=None, **options):
    return Use(a, csi.create(f"{name}-{kind}", kind, mode=mode, **options), kind, mode)


def locked_out(volume):
    return [row["host"].split(":")[-1] for row in nodes[0].get(f"images/{volume}/attachments")["locked_out"]]


def rot(marker):
    """Damages every block on the nodes' disks that begins with it."""
    for node in nodes:
        with open(f"{node.dir}.disk", "r+b", 0) as disk, contextlib.suppress(OSError):  # ENXIO: no more data
            while True:
                at = disk.seek(disk.tell(), os.SEEK_DATA)
                if disk.read(4096).startswith(marker):
                    os.pwrite(disk.fileno(), b"#", at)


def test_each_kind_is_written_grown_restored_and_cloned():
    for kind in ("ext4", "xfs", "raw", "shared"):
        with new("life", kind) as use:
            use.stage()
            use.publish()
            use.write("first")
            snapshot = csi.snapshot(use.volume, kind)
            use.write("second")
            assert use.stats().usage[0].total <= 300 * MIB and not use.stats().volume_condition.abnormal
            if csi.expand(use.volume, 500).node_expansion_required:
                use.call("NodeExpandVolume", volume_path=use.path, capacity_range={"required_bytes": 500 * MIB})
            assert 400 * MIB < use.stats().usage[0].total <= 500 * MIB, (kind, use.stats())
            for text, source in (("first", snapshot), ("second", use.volume)):
                with new(text, kind, mib=500, source=source) as copy:
                    assert copy.read() == text and copy.stats().usage[0].total > 400 * MIB


def test_access_modes_are_enforced():
    for kind in ("ext4", "raw", "shared"):
        with new("modes", kind) as use:
            use.write("kept")
            use.publish("ALREADY_EXISTS", readonly=True)
            use.unpublish()
            use.publish(readonly=True)
            use.write("lost", succeeds=False)
        with Use(b, use.volume, kind, f"{'MULTI' if kind == 'shared' else 'SINGLE'}_NODE_READER_ONLY") as reader:
            reader.write("lost", succeeds=False)
            assert reader.read() == "kept"
    with new("pod", "ext4", "SINGLE_NODE_SINGLE_WRITER") as use:
        use.publish("FAILED_PRECONDITION", suffix="2")
        use.call("NodeUnstageVolume", "FAILED_PRECONDITION", staging_target_path=use.staging)
    assert "not attached" in use.stage("FAILED_PRECONDITION")
    with new("full", "shared", mib=1) as use:
        assert "No space" in use.sh("dd if=/dev/zero of=$F bs=1M count=3 conv=fsync", succeeds=False)


def test_a_shared_volume_gets_the_newest_nfs_version_that_the_cluster_offers():
    with new("version", "shared") as use:
        assert "vers=4.2" in use.sh("grep $V /proc/mounts")
        use.sh("fallocate -l 1M $F")


def test_mkfs_never_runs_over_data():
    nodes[0]("pool create single --replicas 1")
    with new("damaged", "ext4", pool="single") as use:
        use.write("precious")
    with Use(a, use.volume, "raw") as raw:
        assert "holds ext4" in Use(a, use.volume, "xfs").stage("FAILED_PRECONDITION")
        raw.sh("dd if=$V of=/tmp/start bs=1M count=1; printf unreadable | dd of=$V conv=fsync")
        rot(b"unreadable")
        assert "error" in raw.sh(f"{DD} if=$V iflag=direct", succeeds=False)
        assert "holds data" in use.stage("FAILED_PRECONDITION")
        raw.sh("blkdiscard --force --length 1M $V")
        assert "holds data" in use.stage("FAILED_PRECONDITION")
        raw.sh("dd if=/tmp/start of=$V bs=1M oflag=direct")
    with Use(a, use.volume, "ext4") as use:
        assert use.read() == "precious"


def test_a_hanging_mkfs_is_named_and_an_interrupted_one_starts_over():
    a.sh("""echo '#!/bin/sh
            for device; do :; done; echo unfinished | dd of=$device conv=fsync; rm $0; sleep 999' >/x/bin/mkfs.ext4
            chmod +x /x/bin/mkfs.ext4""")
    use = new("interrupted", "ext4")
    assert "running mkfs.ext4" in use.stage("DEADLINE_EXCEEDED", timeout=12)
    assert "still running mkfs.ext4" in use.stage("ABORTED", timeout=4)
    a.sh("while [ -e /x/bin/mkfs.ext4 ]; do sleep 0.2; done")
    a.restart_plugin()
    with use:
        use.write("fine")


def abandon_mkfs(name, after):
    """Worker a runs mkfs.ext4 and then the script `after`, but never mounts the new volume, and loses it."""
    a.sh(f"""echo '#!/bin/sh
             rm $0; mkfs.ext4 "$@"; for V; do :; done; {after}; touch /tmp/{name}; sleep 999' >/x/bin/mkfs.ext4
             chmod +x /x/bin/mkfs.ext4""")
    use = new(name, "ext4")
    with ThreadPoolExecutor() as pool:  # a call whose deadline passes before mkfs has begun never runs it
        staging = pool.submit(use.stage, "UNAVAILABLE", timeout=120)
        a.sh(f"until [ -e /tmp/{name} ]; do sleep 0.2; done")
        a.restart_plugin()
        staging.result()
    csi.detach(use.volume, a.id)
    a.sh("sed -i 's/\"formatting\": true/\"formatting\": false/' /var/lib/csi/*.json")  # a dead worker tidies nothing up
    use.release()
    return use.volume


def assert_is_never_formatted_again(volume):
    with Use(b, volume, "raw") as raw:
        raw.sh(f"{DD} if=/dev/zero of=$V conv=fsync")
    use = Use(b, volume, "ext4")
    assert "holds data" in use.stage("FAILED_PRECONDITION")
    use.release()


def test_another_worker_starts_an_interrupted_mkfs_over_but_not_on_a_clone():
    volume = abandon_mkfs("unfinished", f"{DD} if=/dev/zero of=$V conv=fsync")
    clone = Use(b, csi.create("unfinished-clone", "ext4", source=volume), "ext4")
    assert "holds data" in clone.stage("FAILED_PRECONDITION")
    clone.release()
    with Use(b, volume, "ext4") as use:
        use.write("fine")
    assert_is_never_formatted_again(volume)


def test_another_worker_keeps_what_an_interrupted_mkfs_has_finished():
    """As if a driver of release 0.4 had mounted it meanwhile."""
    volume = abandon_mkfs("finished", "mkdir /tmp/m; mount $V /tmp/m; echo precious >/tmp/m/file; umount /tmp/m")
    with Use(b, volume, "ext4") as use:
        assert use.read() == "precious"
    assert_is_never_formatted_again(volume)


def test_mounts_outlive_the_plugin():
    with new("restart", "ext4") as block, new("restart", "shared") as shared:
        a.sh("kill -KILL $(cat /run/csi.pid)")
        for use in (block, shared):
            use.write("meanwhile")
        a.restart_plugin()
        for use in (block, shared):
            use.stage()
            assert use.read() == "meanwhile" and not use.stats().volume_condition.abnormal
            use.write("afterwards")


def test_volumes_leave_a_frozen_worker_which_writes_nothing_when_it_wakes():
    """Those named `back` are even attached to it again before it wakes."""
    uses = [new(name, kind).__enter__()
            for name, kind in (("moved", "raw"), ("back", "raw"), ("back", "ext4"), ("moved", "shared"))]
    for use in uses:
        use.sh(f"""(exec 3<>$F; flock 3; while echo stale | {DD} of=/dev/fd/3 conv=sync,notrunc oflag=direct; do
                    sleep 1; done; exec 3>&-; : >$V.failed) >/dev/null 2>&1 &""")
        until(lambda: use.read() == "stale")
    with Use(b, uses[3].volume, "shared") as shared:
        shared.sh("flock --nonblock $F true", succeeds=False)
    a.signal(signal.SIGSTOP)
    try:
        for use in uses:
            csi.detach(use.volume, a.id)
            with Use(b, use.volume, use.kind) as successor:
                successor.sh("flock --nonblock $F true")
                successor.write("newer")
            if "back" in use.volume:
                csi.attach(use.volume, a.id, use.kind)
    finally:
        a.signal(signal.SIGCONT)
    for use in uses:
        use.sh("until [ -e $V.failed ]; do sleep 1; done", timeout=60)
        until(lambda: use.stats().volume_condition.abnormal)
        if "back" in use.volume:
            use.publish()
            assert use.read() == "newer"
        use.release()
        with Use(b, use.volume, use.kind) as successor:
            assert successor.read() == "newer"


def test_a_shared_raw_volume_migrates_and_each_worker_is_fenced_separately():
    mode = "MULTI_NODE_MULTI_WRITER"
    with new("vm", "raw", mode) as source:
        source.write("running")
        with Use(b, source.volume, "raw", mode) as destination:  # a migration that is called off at the last moment
            assert destination.read() == "running"
            source.write("paused")
            assert destination.read() == "paused"
            destination.write("tried")
        assert source.read() == "tried"
        until(lambda: source.sh("blockdev --getro $V").strip() == "0")  # the kernel hears that it may write again
        source.write("resumed")
        with Use(b, source.volume, "raw", mode) as destination:
            assert destination.read() == "resumed"
            destination.write("moved")
            csi.detach(source.volume, a.id)
            source.write("stale", succeeds=False)
            assert destination.read() == "moved"
            destination.write("onward")
            assert destination.read() == "onward"


def test_a_raw_volume_migrates_back_to_a_worker_that_still_has_it_staged():
    mode = "MULTI_NODE_MULTI_WRITER"
    with new("back", "raw", mode) as source, Use(b, source.volume, "raw", mode) as destination:
        source.write("here")
        destination.write("there")
        source.write("stale", succeeds=False)
        source.publish(suffix="2")  # the first pod may still hold writes for the device
        assert locked_out(source.volume) == [a.name]
        source.write("stale", succeeds=False)
        source.unpublish(suffix="2")
        source.unpublish()
        source.publish()
        assert locked_out(source.volume) == [] and source.read() == "there"
        source.write("back")
        assert destination.read() == "back" and locked_out(source.volume) == [b.name]


def test_the_manuals_rules_keep_a_worker_out_of_a_guests_lvm():
    held = "/tmp/plugins/kubernetes.io/csi/volumeDevices/pv/dev/pod"

    def found_with(rules):
        b.sh(f"cat >/etc/udev/rules.d/{rules.name} <<'END'\n{rules.read_text()}END\nudevadm control --reload")
        with Use(b, disk.volume, "raw") as use:  # and a loop device, as the kubelet sets it up
            return use.sh(f"""mount --bind $V {held}; loop=$(losetup --find --show {held}); udevadm settle
                              ls /dev/mapper; vgs --noheadings -o name
                              dmsetup remove_all; losetup --detach $loop; udevadm settle; umount {held}; rm -rf /run/lvm/*""").split()

    with new("lvm", "raw") as disk:
        disk.sh("""vgcreate guest /dev$(findmnt --noheadings --output FSROOT $V)
                   lvcreate --driverloaded n --activate n --zero n --size 4M --name root guest""")
    lvm_filter = re.search("global_filter = .*", (ROOT / "docs/how-to/use-openstack.md").read_text())[0]
    b.sh(f"""modprobe loop; mkdir -p /etc/udev/rules.d; install -D /dev/null {held}
             echo 'devices {{ {lvm_filter} }}' >/etc/lvm/lvm.conf""")
    assert "guest-root" in (found := found_with(ROOT / "deploy/openstack/59-skerry-nvme.rules")), found
    assert (found := found_with(ROOT / "deploy/helm/59-skerry-kubelet.rules")) == ["control"], found


def test_multipath_is_recognised_without_its_parameter():
    parameters, use = "/sys/module/nvme_core/parameters", new("multipath", "raw")
    a.sh(f"modprobe nvme-tcp; mount -t tmpfs none {parameters}")
    try:
        a.restart_plugin()
        assert "built without" in a.sh("cat /var/log/csi")
        assert "built without" in use.stage("FAILED_PRECONDITION")
        a.sh(f"cd {parameters}; echo numa >iopolicy; echo N >multipath")
        assert "nvme_core.multipath=Y" in use.stage("FAILED_PRECONDITION")
        a.sh(f"rm {parameters}/multipath")
        with use:
            use.write("fine")
    finally:
        a.sh(f"umount {parameters}")


def test_a_volume_follows_all_nodes_to_new_nvme_addresses():
    with new("follow", "ext4") as use:
        for node in nodes:
            node.kill()
            node.nvme_port += 1
        until(lambda: "no working NVMe path" in use.stats().volume_condition.message)
        for node in nodes:
            node.start()
        use.write("found", timeout=90)
        assert use.read() == "found"
        assert str(nodes[0].nvme_port) in a.sh("/x/bin/nft list ruleset")
        a.restart_plugin()
        assert str(nodes[0].nvme_port) in a.sh("/x/bin/nft list ruleset")


def test_paths_follow_a_replaced_node():
    def paths():
        return set(re.findall(r"traddr=([\d.]+)", a.sh("cat /sys/class/nvme/*/address")))

    until(nodes[0].is_whole)
    with new("replaced", "raw") as use:
        use.write("kept")
        assert paths() == {node.address for node in nodes}
        old, nodes[2] = nodes[2], plugged_node(4)
        nodes[2].set_up(nodes[0])
        until(lambda: nodes[2](f"disk add {nodes[2].dir}.disk --size 512M"))
        old.kill()
        until(lambda: nodes[0](f"node remove {old.name} --lost --yes"))
        until(lambda: paths() == {node.address for node in nodes}, 180)
        assert use.read() == "kept"


def test_workers_authenticate_if_their_kernel_can():
    key = os.urandom(16).hex()
    (DIR / "operator/dhchap-key").write_text(key)
    use = new("chap", "raw", authentication="dhchap")
    assert "skerry-csi-dhchap" in use.stage("FAILED_PRECONDITION")
    a.sh(f"printf wrong{key} >/x/viewer/dhchap-key")
    if os.environ.get("SKERRY_GUEST_DEBIAN") == "13":
        assert "Key was rejected" in use.stage("UNAVAILABLE")
        a.sh(f"printf {key} >/x/viewer/dhchap-key")
        with use:
            use.write("proved")
            a.restart_plugin()
            a.sh("echo 1 >$(grep -l optimized /sys/class/nvme/*/nvme*/ana_state | cut -d/ -f-5)/delete_controller")
            assert use.read() == "proved"
            use.stage()
            assert a.sh("stat -c %a /sys/class/nvme/*/dhchap*").split() == ["200"] * 6
            assert "DHHC" not in a.sh("cat /sys/class/nvme/*/dhchap*", succeeds=False)
            assert a.sh("dmesg").count("controller authenticated") == 4
            assert "DHHC" not in a.sh("cat /var/lib/csi/*")
    else:
        assert "CONFIG_NVME_HOST_AUTH" in use.stage("UNAVAILABLE")  # Linux 6.1 takes the options, but cannot use them
        use.release()
    assert "DHHC" not in a.sh("dmesg; cat /var/log/csi") + "".join(log.read_text() for log in DIR.glob("*.log"))


def test_by_default_a_worker_needs_to_authenticate_or_to_have_a_firewall():
    can_authenticate, key = os.environ.get("SKERRY_GUEST_DEBIAN") == "13", os.urandom(16).hex()
    (DIR / "operator/dhchap-key").write_text(key)
    b.sh(f"printf {key} >/x/viewer/dhchap-key")
    with Use(b, csi.create("earlier", "raw"), "raw") as earlier:
        b.sh("mv /x/bin/nft /x/nft; /x/nft flush ruleset")
        b.id = b.plugin("NodeGetInfo").node_id
        assert b.id.endswith("/32") == can_authenticate
        csi.attach(earlier.volume, b.id, "raw")
        earlier.publish()
        earlier.write("still")
        use = Use(b, csi.create("later", "raw"), "raw")
        if can_authenticate:
            use.stage()
            assert "controller authenticated" in b.sh("dmesg")
        else:
            assert "csi.firewall.enabled" in use.stage("FAILED_PRECONDITION")
        b.sh("mv /x/nft /x/bin/nft")
        with use:
            use.write("fine")


def test_nothing_is_left_on_the_workers():
    for worker in (a, b):
        assert worker.sh("find /sys/class/nvme /var/lib/csi -mindepth 1; sed -n '/ .mnt/p' /proc/mounts") == ""


start_network()
nodes = start_storage()
csi = Controller()
copy_programs(FILES, "skerry", "socat", "nft")
shutil.copytree(DIR / "viewer", FILES / "viewer")
a, b = Worker(101), Worker(102, options=["--udev"])
a.set_up()
b.set_up()
run_tests(globals())
