"""A bad block, a pool that is down and a target that hangs each cost a backup only what they touch."""

import json
import os
import pathlib
import signal
import struct
import time

import sparse
from nfs_load import CREATE, GUARDED, LOOKUP, MKDIR, NFS, READ, Client, opaque
from sites import CHUNK, DIR, KIB, MIB, Site, Store, noise, step, until

KEY, BLOCK = DIR / "key", 4 * KIB
site = Site("one", size="300M")


def flip(block):
    """Changes a bit of the stored block with these contents. Returns the function that undoes that."""
    disk = pathlib.Path(site.node["dir"], "disk")
    (at,) = sparse.blocks(disk, block[:64])
    sparse.flip(disk, [at + 100])
    return lambda: sparse.flip(disk, [at + 100])


def fails(*words):
    done = site.run("-o", "json", *words, text=True)
    assert done.returncode == 8, done
    return json.loads(done.stderr or done.stdout)["error"]


def holes():
    point = site("backup", "list", "off")[-1]
    rows = site("backup", "list", "off", "--point", point["point"])
    found = {row["name"]: [(r["path"], r["offset"], r["length"]) for r in row["unreadable"]["ranges"]]
             for row in rows if row["unreadable"]}
    assert (point["state"] == "partial") == bool(found)
    return found


def without_block(data, offset):
    return data[:offset] + bytes(BLOCK) + data[offset + BLOCK:]


step("a file may end at 16 TiB")
site("backup", "target", "add", "off", DIR / "off", "--new-key", KEY)
site.share("wide")
nfs = Client([site.node["nfs"]["port"]])
nfs.write(nfs.make(CREATE, nfs.mount("wide"), "sparse", GUARDED), b"x", (16 << 40) - 2)
site("backup", "run", "off")
site("volume", "delete", "wide", "--yes")
site("backup", "restore", "off", "volume:wide")
file = nfs.call(NFS, LOOKUP, opaque(nfs.mount("wide")) + opaque(b"sparse")).opaque()
reply = nfs.call(NFS, READ, opaque(file) + struct.pack(">QI", (16 << 40) - 2, 1))
reply.attributes()
reply.take(8)  # the count, and whether the file ends here
assert reply.opaque() == b"x"

step("unreadable blocks are named by path, and all else is backed up")
image, bad, body = noise("vm", MIB), noise("bad", 4 * CHUNK), noise("object", 4 * CHUNK)
site("image", "create", "vm", MIB)
site.write("vm", (0, image))
site.share("home")
nfs.make(MKDIR, nfs.make(MKDIR, nfs.mount("home"), "docs", b""), "old", b"")
site.put_file("home/docs/old/bad", bad)
site.put_file("home/good", noise("good", 2 * CHUNK))
site.s3().create_bucket(Bucket="photos")
site.s3().put_object(Bucket="photos", Key="a/b", Body=body)
repairs = [flip(data[CHUNK + BLOCK:]) for data in (image, bad, body)]
expected = {name: [(path, CHUNK + BLOCK, BLOCK)] for name, path in
            (("vm", None), ("volume:home", "/docs/old/bad"), ("volume:s3", "photos/a/b"))}
for _ in range(2):
    assert fails("backup", "run", "off")["code"] == "backup_unreadable_blocks" and holes() == expected

step("a restore says what it lacks")
error = fails("backup", "restore", "off", "volume:home", "--as", "copy")
assert error["code"] == "backup_unreadable_blocks" and "volume:home" in error["message"], error
assert "docs/old/bad" not in json.dumps(site.state("backup_job")), "viewers can read the messages of jobs"
site("export", "add", "copy", "127.0.0.1", "--squash", "none", "--any-port")
assert site.get_file("copy/good") == noise("good", 2 * CHUNK)
assert site.get_file("copy/docs/old/bad") == without_block(bad, CHUNK + BLOCK)
site("volume", "delete", "copy", "--yes")
for words in ["volume:home", "--path", "docs"], ["bucket:photos"]:
    assert fails("backup", "restore", "off", *words, "--as", "lacking")["code"] == "backup_unreadable_blocks"
assert site.get_file("home/lacking/old/bad") == without_block(bad, CHUNK + BLOCK)
site("backup", "restore", "off", "volume:home", "--path", "good", "--as", "whole")
for words, exit_code in (["vm"], 8), (["volume:home", "--path", "docs/old/bad"], 8), (["volume:home", "--path", "good"], 0):
    assert site.run("backup", "extract", DIR / "off", "--key", KEY, words[0], "-", *words[1:]).returncode == exit_code

step("so does a worker that continues a bucket behind the object with the unreadable block")
site.s3().put_object(Bucket="photos", Key="z", Body=noise("z", 3 * MIB))
fails("backup", "run", "off")
site("backup", "target", "set", "off", "--rate", "2M")
job = site("backup", "restore", "off", "bucket:photos", "--as", "resumed", "--background")["name"]
until(lambda: any(row["name"] == "resumed" and row["objects"] == 1 for row in site("bucket", "list")))
os.kill(site.freeze_worker(), signal.SIGKILL)
site("backup", "target", "set", "off", "--rate", "none")
until(lambda: int(site.job(job)["due_ms"]) == 0, 30)
assert (site.job(job)["turn"], site.job(job)["code"]) == (2, "backup_unreadable_blocks"), site.job(job)

step("the next run reads them again, although no diff shows a change")
for repair in repairs:
    repair()
site("backup", "run", "off")
assert holes() == {} and site.restored("off", "vm") == image

step("a block that is lost after its backup stays in later points")
site("image", "create", "db", MIB)
site.write("db", (0, data := noise("db", MIB)))
site("backup", "run", "off")
repair = flip(data[2 * BLOCK:])
site("backup", "verify", "off", "--source")
site.write("db", (0, changed := noise("changed", BLOCK)))
assert fails("backup", "run", "off")["code"] == "backup_unreadable_blocks" and holes() == {"db": [(None, 2 * BLOCK, BLOCK)]}
fails("backup", "restore", "off", "db", "--as", "rescued")
assert site.read("rescued") == changed + data[BLOCK:]
repair()
site("backup", "verify", "off", "--source")

step("more ranges than a point lists are all read again")
site("image", "create", "worn", MIB)
site.write("worn", (0, data := noise("worn", MIB)))
repairs = [flip(data[at:]) for at in range(0, 34 * 3 * BLOCK, 3 * BLOCK)]
fails("backup", "run", "off")
assert len(holes()["worn"]) == 32
for repair in repairs:
    repair()
site("backup", "run", "off")
assert holes() == {} and site.restored("off", "worn") == data

step("a directory or a server that hangs holds up no other target")
store = Store()
store.s3.create_bucket(Bucket="backups")
site("backup", "target", "add", "far", "s3://backups/far", *store.options(), "--key", KEY, "--create")
site("backup", "target", "add", "nas", DIR / "nas", "--key", KEY, "--create")
site("backup", "run", "nas", "vm")
os.mkfifo(DIR / f"nas/runs/{2:016x}-00000000.claim.partial")  # opening it blocks, like a hard mount without its server
with store.site.frozen():
    orders = ("run", "nas"), ("run", "far"), ("restore", "far", "vm", "--as", "never")
    hung = [site("backup", *words, "--background")["name"] for words in orders]
    until(lambda: all(site.job(name)["is_running"] for name in hung), 20)
    began = time.monotonic()
    site("backup", "run", "off")
    assert site.restored("off", "vm") == image and time.monotonic() - began < 30
    assert all(site.job(name)["is_running"] for name in hung)

step("a worker that was ended as stuck leaves a failed job")
assert site.run("backup", "work", hung[0], "--stuck").returncode == 0
assert site.job(hung[0])["code"] == "worker_stuck" and int(site.job(hung[0])["due_ms"]) == 0
store.stop()
site.stop()

step("a pool that is down is waited for once, after the others")
site = Site("three", nodes=3, empty=True)
site("pool", "create", "weak", "--replicas", "1")
for number in range(6):
    site("image", "create", f"a{number}", "10G", "--pool", "weak")
site("image", "create", "sound", MIB)
site.write("sound", (0, image))
site("backup", "target", "add", "off", DIR / "three-off", "--key", KEY, "--create")
site.kill(2)
until(lambda: any(not row["up"] for row in site.state("osd")))
began = time.monotonic()
assert fails("backup", "run", "off")["code"] == "backup_partial" and time.monotonic() - began < 75
assert site.contents("off") == ("partial", ["sound"]) and site.restored("off", "sound") == image
