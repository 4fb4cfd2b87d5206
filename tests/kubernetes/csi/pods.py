#!/usr/bin/python3
"""Pods cannot use their worker's access to its claims: pods.py BUILD_DIR [WORD...]

The worker is the network namespace of the first storage node, as with the chart's defaults. It masquerades a pod, and
has a Service for NFS, as kube-proxy would set them up. visit.py stands in for the kernel's clients.
"""

import pathlib
import shutil
import socket
import subprocess
import sys

from guests import NFS, namespace, start_network, start_storage
from world import DIR, SKERRY, Controller, Plugin, capability, run, run_tests, spawn, until

ROOT, NOBODY = 0, 65534
SERVICE, POD, NAS, NAS6 = "10.96.0.20", "10.244.0.2", "10.0.2.2", "fd00::2"
NAT = f"""table inet kubernetes {{
    chain pods {{ type nat hook prerouting priority -100; ip daddr {SERVICE} dnat ip to 10.0.2.12; }}
    chain host {{ type nat hook output priority -100; ip daddr {SERVICE} dnat ip to 10.0.2.12; }}
    chain out {{ type nat hook postrouting priority 100; iifname pod masquerade; ct status dnat masquerade fully-random; }}
}}"""
NODE_PORT = "table inet ports { chain services { type nat hook prerouting priority -100; tcp dport 32049 redirect to 2049; }; }"
HERE = pathlib.Path(__file__).parent
plugin = None


def plug_pod():
    holder, enter = namespace()
    run(*worker, "sysctl", "-w", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
    run(*worker, "ip", "-batch", "-", input=f"""
        link add pod up type veth peer eth0 netns {holder}
        addr add 10.244.0.1/24 dev pod
        addr add fd01::1/64 dev pod nodad
        addr add fd00::11/64 dev eth0 nodad
        route add default via {NAS}\n""")
    run(*enter, "ip", "-batch", "-", input=f"""
        link set eth0 up
        addr add {POD}/24 dev eth0
        addr add fd01::2/64 dev eth0 nodad
        route add default via 10.244.0.1
        route add ::/0 via fd01::1\n""")
    run("ip", "-batch", "-", input=f"addr add {NAS6}/64 dev bridge0 nodad\nroute add {POD} via {nodes[0].address}\n")
    run(*worker, "nft", NAT)
    return enter


def plugin_command(*options):
    """Its PATH has only nft, so it cannot load modules into this machine's kernel."""
    return [*worker, "env", f"PATH={DIR}/bin", SKERRY, "csi", "node", "--socket", DIR / "node.sock", "--state", DIR / "state",
            "--cluster", DIR / "viewer", "--name", "w", "--address", nodes[0].address, "--nfs", NFS, *options]


def stop_plugin():
    if plugin:
        plugin.terminate()
        plugin.wait()


def start_plugin(*options):
    global plugin
    stop_plugin()
    plugin = spawn("plugin", *plugin_command(*options))
    until(lambda: kubelet("Probe"))


def visit(where, uid, *way):
    return run(*where, sys.executable, "-B", HERE / "visit.py", str(uid), *map(str, way))


def outcomes(where, uid, ways):
    return [visit(where, uid, *way) for way in ways]


def test_without_the_plugin_a_pod_passes_for_its_worker():
    """Or the other tests would prove nothing."""
    until(lambda: outcomes(pod, ROOT, REMOTE) == UNGUARDED)
    until(lambda: visit(pod, ROOT, "tcp", NAS6, 2049) == "reached")


def test_nfs_refuses_an_unprivileged_process_even_without_the_firewall():
    assert outcomes(worker, NOBODY, [way for way in REMOTE + LOCAL if way[0] == "nfs"]) == ["refused"] * 3


def test_the_worker_reaches_its_claims():
    start_plugin()
    assert outcomes(worker, ROOT, REMOTE + LOCAL) == ["reached"] * 5


def test_a_masqueraded_pod_does_not():
    assert outcomes(pod, ROOT, REMOTE + LOCAL) == ["dropped"] * 3 + ["refused"] * 2
    assert outcomes(pod, ROOT, [("tcp", NAS6, 2049), ("tcp", NAS, 111)]) == ["dropped"] * 2


def test_an_unprivileged_process_in_the_workers_network_does_not():
    assert outcomes(worker, NOBODY, [*REMOTE, *LOCAL, ("tcp", NAS6, 2049)]) == ["dropped"] * 6


def test_an_unprivileged_storage_node_on_the_worker_reaches_portmappers():
    assert visit(worker, NOBODY, "tcp", NAS, 111) == "reached"


def test_nbd_opens_no_claim_even_to_a_pod_that_it_admits():
    nodes[0]("image create scratch 1M")
    nodes[0]("image allow scratch all")
    until(lambda: visit(pod, ROOT, "nbd", nodes[1].address, 10809, "scratch") == "reached")
    assert visit(pod, ROOT, "nbd", nodes[1].address, 10809, block) == "refused"


def test_other_ports_and_an_nfs_server_in_a_pod_stay_reachable():
    spawn("server", *pod, sys.executable, "-c", "import signal, socket; s = socket.create_server(('', 2049)); signal.pause()")
    until(lambda: visit((), ROOT, "tcp", POD, 2049) == "reached")
    for where in (pod, worker):
        assert visit(where, NOBODY, "tcp", nodes[1].address, 7480) == "reached"


def test_the_firewall_returns_after_a_flush_and_outlives_the_plugin():
    run(*worker, "nft", f"flush ruleset\n{NAT}")
    until(lambda: run(*worker, "nft", "list table inet skerry"), 30)
    stop_plugin()
    assert outcomes(pod, ROOT, REMOTE) == ["dropped"] * 3


def test_exemptions_open_only_what_they_name():
    start_plugin("--allow-to", f"{NAS},fd00::/64", "--firewall-ports", "7480")
    for where in (pod, worker):
        assert outcomes(where, NOBODY, [("tcp", NAS, 2049), ("tcp", NAS6, 2049)]) == ["reached"] * 2
        assert outcomes(where, NOBODY, [REMOTE[0], ("tcp", nodes[1].address, 7480)]) == ["dropped"] * 2
    start_plugin("--allow-from", "10.244.0.0/24")
    assert outcomes(pod, ROOT, [*REMOTE, ("tcp", NAS6, 2049)]) == [*UNGUARDED, "dropped"]
    assert visit(worker, NOBODY, *REMOTE[0]) == "dropped"
    start_plugin("--no-firewall")
    assert visit(worker, NOBODY, *REMOTE[0]) == "refused"


def test_a_node_port_is_guarded_once_it_is_named():
    way = "nfs", nodes[1].address, 32049, "k8s-files"
    start_plugin()
    assert visit(pod, ROOT, *way) == "reached"
    start_plugin("--firewall-ports", "32049")
    assert visit(pod, ROOT, *way) == "dropped"


def test_the_firewall_comes_and_goes_beside_the_sets_of_a_newer_nft():
    stop_plugin()
    run(*worker, "nft", f"flush ruleset\n{NAT}")
    run(*worker, sys.executable, HERE / "newer_set.py")
    start_plugin()
    assert outcomes(pod, ROOT, REMOTE) == ["dropped"] * 3
    start_plugin("--no-firewall")
    assert outcomes(pod, ROOT, REMOTE) == UNGUARDED


def test_secrets_that_an_earlier_plugin_left_readable_are_hidden():
    """A folder stands in for sysfs, in this test's mount namespace."""
    names = "dhchap_secret", "dhchap_ctrl_secret"
    own, other = (DIR / f"class/nvme/nvme{n}" for n in (0, 1))
    for path, host in ((own, row["host"]), (other, "nqn.2026-01.com.example:other")):
        path.mkdir(parents=True)
        (path / "hostnqn").write_text(host)
        (path / "address").write_text(f"traddr={NAS},trsvcid=7480")
        for name in names:
            (path / name).touch(0o600)
    run("mount", "--bind", DIR / "class", "/sys/class")
    try:
        start_plugin()
    finally:
        run("umount", "/sys/class")
    assert [(path / name).stat().st_mode & 0o777 for path in (own, other) for name in names] == [0o200, 0o200, 0o600, 0o600]
    assert visit(worker, NOBODY, "tcp", nodes[1].address, 7480) == "dropped"


def test_wrong_options_are_named():
    for option, value in (("--allow-to", "nas"), ("--allow-from", "10.0.0.1/8"), ("--firewall-ports", "65536")):
        result = subprocess.run(plugin_command(option, value), capture_output=True, text=True, timeout=60)
        assert result.returncode == 2 and option in result.stderr and value in result.stderr, result


def test_a_shared_volume_is_not_mounted_without_nftables_or_if_nft_ignores_the_rules():
    def refusal():
        start_plugin()
        return kubelet("NodeStageVolume", "FAILED_PRECONDITION", volume_id=shared, staging_target_path=f"{DIR}/staging",
                       volume_capability=capability("shared"))

    (DIR / "bin/nft").unlink()
    assert "csi.firewall.enabled" in refusal()
    (DIR / "bin/nft").symlink_to(shutil.which("true"))
    assert "1.0.7" in refusal()


start_network()
nodes = start_storage("[nfs]\nhairpin = on\n")
worker = nodes[0].enter
pod = plug_pod()
run(*nodes[1].enter, "nft", NODE_PORT)
servers = [socket.create_server(("", port), family=socket.AF_INET6, dualstack_ipv6=True) for port in (111, 2049)]
(DIR / "bin").mkdir()
(DIR / "bin/nft").symlink_to(shutil.which("nft"))
csi, kubelet = Controller(), Plugin(f"unix:{DIR}/node.sock")
block, shared = csi.create("block", "raw"), csi.create("files", "shared")
csi.attach(block, f"w@{nodes[0].address}", "raw")
csi.attach(shared, f"w@{nodes[0].address}", "shared")
(row,) = nodes[0].get(f"images/{block}/attachments")["attachments"]
LOCAL, REMOTE = ([("nvme", node.address, 4420, row["nvme"]["nqn"], row["host"]), ("nfs", node.address, 2049, "k8s-files")]
                 for node in nodes[:2])
REMOTE.append(("nfs", SERVICE, 2049, "k8s-files"))
UNGUARDED = ["refused", "reached", "reached"]  # this worker is a node, so NVMe can ask it who is connecting
run_tests(globals())
