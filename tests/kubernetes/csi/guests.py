"""Workers as emulated guests, on a bridge with three storage nodes. Needs network and PID namespaces of its own."""

import os
import pathlib
import re
import shutil
import socket

from world import DIR, SKERRY, Node, run, spawn, start_cluster, until

ROOT = pathlib.Path(__file__).resolve().parents[3]
FILES = DIR / "files"  # /x in a guest
NFS = "10.96.0.10"  # every node has it, and a guest's route picks one, as kube-proxy would for a Service


def namespace():
    """A new network namespace: the process that holds it, and the command that enters it."""
    holder = str(spawn("namespaces", "unshare", "--net", "sleep", "infinity").pid)
    until(lambda: os.readlink(f"/proc/{holder}/ns/net") != os.readlink("/proc/self/ns/net"))
    return holder, ("nsenter", "--net", "--target", holder)


def plugged_node(k):
    holder, enter = namespace()
    node = Node(f"n{k}", f"10.0.2.1{k}", enter)
    run("ip", "link", "add", f"port{k}", "master", "bridge0", "up", "type", "veth", "peer", "eth0", "netns", holder)
    run(*node.enter, "ip", "-batch", "-",
        input=f"link set lo up\nlink set eth0 up\naddr add {node.address}/24 dev eth0\naddr add {NFS} dev lo\n")
    return node


def start_network():
    assert not run("ip", "route"), "run this in a new network namespace, as tests/tests.toml does"
    run("ip", "-batch", "-", input="link set lo up\nlink add bridge0 address 02:00:00:00:00:02 up type bridge\n"
                                   "addr add 10.0.2.2/24 dev bridge0\n")
    FILES.mkdir()


def start_storage(more_conf=""):
    nodes = [plugged_node(k) for k in (1, 2, 3)]
    start_cluster(nodes, more_conf)
    return nodes


def libraries_of(program):
    loaded = []
    if program == SKERRY:  # which loads libcurl on demand
        known = dict(re.findall(r"(\S+) \(.* => (\S+)", run("/sbin/ldconfig", "-p")))
        loaded.append(known.get("libcurl-gnutls.so.4") or known["libcurl.so.4"])
    return loaded + re.findall(r"(/\S+) \(", run("ldd", program, *loaded))


def copy_programs(root, *names):
    """These programs of the host, with their libraries."""
    for program in (SKERRY if name == "skerry" else shutil.which(name) for name in names):
        libraries = {path: root / path[1:] for path in libraries_of(program)}
        for source, copy in {program: root / "bin" / os.path.basename(program), **libraries}.items():
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, copy)
        run("strip", "--strip-debug", root / "bin" / os.path.basename(program))


class Guest:
    def __init__(self, number, qemu="", options=()):
        self.name, self.address = f"guest{number}", f"10.0.2.{number}"
        self.id = f"{self.name}@{self.address}"
        (DIR / f"{self.name}.sh").write_text("busybox nc -ll -p 22 -e /bin/dash\n")
        spawn(self.name, ROOT / "tests/process/guest.sh", "--seconds", "3000", "--files", FILES, "--tap", "bridge0",
              self.address, "--qemu", f"-pidfile {DIR}/{self.name}.pid {qemu}", *options, DIR / f"{self.name}.sh")

    def sh(self, script, succeeds=True, timeout=180):
        with socket.create_connection((self.address, 22), timeout) as connection:
            connection.sendall(f"(set -e\n{script}\n) </dev/null 2>&1; printf %4d $?; exit\n".encode())
            output = connection.makefile(errors="replace").read()
        assert (output[-4:] == "   0") == succeeds, (script, output)
        return output[:-4].strip()

    def wait_for_boot(self):
        until(lambda: self.sh("echo up", timeout=5), 180)

    def route_nfs(self, node):
        self.sh(f"ip route replace {NFS} via {node.address}")

    def signal(self, number):
        os.kill(int((DIR / f"{self.name}.pid").read_text()), number)

    def save_logs(self):
        (DIR / f"{self.name}.inside.log").write_text(self.sh("dmesg; find /var/log -type f | xargs tail -v -n 400"))
