"""snapshot_folder.py SKERRY DEMO_JSON: see snapshot_folder.sh."""
import json
import os
import re
import signal
import struct
import subprocess
import sys
import time
from pathlib import Path

from nfs_load import Client, CREATE, GUARDED, MKDIR, NFS, opaque

GETATTR, ACCESS, LINK, READDIRPLUS = 1, 4, 15, 17
NOENT, ACCES, EXIST, ROFS, STALE = 2, 13, 17, 30, 70
with open(sys.argv[2]) as demo:
    nodes = json.load(demo)["nodes"]


def cli(*words):
    return subprocess.check_output([sys.argv[1], "--admin", nodes[0]["admin"], "-o", "json", *words])


def status(function, *arguments):
    try:
        function(*arguments)
    except RuntimeError as error:
        return int(re.search(r"status (\d+)", str(error))[1])
    return 0


def until(condition):
    end = time.monotonic() + 30
    while not (result := condition()):
        assert time.monotonic() < end
        time.sleep(0.05)
    return result


def walk(path):
    handle = root
    for name in path.split("/"):
        handle = client.lookup(handle, name)
    return handle


def inode_and_mtime(handle):
    return struct.unpack(">52xQ8xQ", client.call(NFS, GETATTR, opaque(handle)).take(76))


def listed_handles(folder):
    reply = client.call(NFS, READDIRPLUS, opaque(folder) + struct.pack(">QQII", 0, 0, 32768, 32768))
    reply.attributes()
    reply.take(8)
    while reply.u32():
        inode, name, _, _ = reply.u64(), reply.opaque().decode(), reply.u64(), reply.attributes()
        yield name, inode, reply.opaque() if reply.u32() else None


def device_bytes():
    return [re.search(r"read_bytes: \d+", Path(f"/proc/{node['pid']}/io").read_text())[0] for node in nodes]


def is_read_from_memory(name):
    before = device_bytes()
    time.sleep(0.06)  # longer than the owner's lease
    assert client.read(walk("d/" + name)) == old[name]
    return device_bytes() == before


def snapshot(name):
    cli("snapshot", "create", "volume:home@" + name)
    until(lambda: name in client.names(walk(".snapshot")))


cli("config", "set", "scrub.period", "off")
cli("volume", "create", "home")
cli("export", "add", "home", "127.0.0.1", "--squash", "none", "--any-port")
owner = until(lambda: json.loads(cli("volume", "show", "home"))["owner"])
nodes.sort(key=lambda node: node["name"] == owner)
client = Client([nodes[0]["nfs"]["port"]])
root = client.mount("home")
folder = client.make(MKDIR, root, "d", b"")
old = {str(size): os.urandom(size) for size in (1, 4096, 4097, 300000)}
for name, data in old.items():
    client.write(client.make(CREATE, folder, name, GUARDED), data)

print("look-ups and inline files need no device")
until(lambda: is_read_from_memory("4096"))

print("the folder is hidden, and shows the past")
assert client.names(root) == {"d"} and client.names(walk(".snapshot")) == set()
assert status(walk, "d/.snapshot") == status(walk, ".snapshot/none") == NOENT
snapshot("monday")
for name, data in old.items():
    client.write(walk("d/" + name), b"more", len(data) + 3)
    assert client.read(walk("d/" + name)) == data + b"\0\0\0more"
    assert inode_and_mtime(walk("d/" + name))[0] != inode_and_mtime(walk(".snapshot/monday/d/" + name))[0]
    client.remove(folder, name)
    assert client.read(walk(".snapshot/monday/d/" + name)) == data
assert walk(".snapshot/monday/d/../../..") == root
assert client.mount("home/.snapshot/monday") == walk(".snapshot/monday")
for path in ".snapshot", ".snapshot/monday", ".snapshot/monday/d":
    for name, inode, handle in listed_handles(walk(path)):
        found = walk(path + "/" + name)
        assert handle in (None, found) and inode == inode_and_mtime(found)[0], (path, name)

print("a slash in a snapshot's name is shown as a plus sign")
cli("snapshot", "create", "volume:home@daily/01/02")
assert until(lambda: client.names(walk(".snapshot")) - {"monday"}) == {"daily+01+02"}
assert client.names(walk(".snapshot/daily+01+02")) == {"d"}

print("nothing in it can be changed")
past, file = walk(".snapshot/monday/d"), walk(".snapshot/monday/d/300000")
for change in ((client.write, file, b"x"), (client.cut, file, 0), (client.remove, past, "1"),
               (client.rename, past, "1", "2"), (client.make, MKDIR, walk(".snapshot"), "new", b""),
               (client.call, NFS, LINK, opaque(file) + opaque(root) + opaque(b"link"))):
    assert status(*change) == ROFS, change
assert status(client.make, MKDIR, root, ".snapshot", b"") == status(client.rename, root, "d", ".snapshot") == EXIST
assert client.call(NFS, ACCESS, opaque(file) + struct.pack(">I", 63)).take(92)[-1] == 1 | 32

print("more snapshots than are open at once")
counter = client.make(CREATE, root, "counter", GUARDED)
for i in range(10):
    client.write(counter, b"%d" % i)
    snapshot(f"s{i}")
for i in list(range(10)) * 2:
    assert client.read(walk(f".snapshot/s{i}/counter")) == b"%d" % i

print("a deleted snapshot is stale")
gone, before = walk(".snapshot/s5/counter"), inode_and_mtime(walk(".snapshot"))
cli("snapshot", "delete", "volume:home@s5")
until(lambda: status(client.read, gone) == STALE)
assert inode_and_mtime(walk(".snapshot")) != before

print("it can be switched off")
cli("config", "set", "nfs.snapshot_folder", "off")
until(lambda: status(client.read, file) == STALE)
assert status(walk, ".snapshot") == NOENT and client.read(counter) == b"9"
cli("config", "unset", "nfs.snapshot_folder")
until(lambda: status(walk, ".snapshot") != NOENT)

print("handles outlive the owner, at any gateway")
os.kill(nodes[2]["pid"], signal.SIGKILL)
client = Client([nodes[1]["nfs"]["port"]])
assert client.read(file) == old["300000"] and client.read(counter) == b"9"
assert json.loads(cli("volume", "check", "home"))["sound"]

print("permissions are those of the snapshot")
client.call(NFS, 2, opaque(counter) + struct.pack(">8I", 1, 0o600, 0, 0, 0, 0, 0, 0))  # SETATTR
snapshot("private")
cli("export", "add", "home", "127.0.0.1", "--squash", "all", "--any-port")
until(lambda: status(client.read, walk(".snapshot/private/counter")) == ACCES)
assert client.read(walk(".snapshot/s9/counter")) == b"9"
